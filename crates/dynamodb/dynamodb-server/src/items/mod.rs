//! The operations on items. Each checks its parameters first, then looks up the table, and then asks the partitions.

mod batch;
mod capacity;
mod global;
mod input;
mod page;
mod query;
mod scan;
mod single;
mod statements;
mod transact;

pub(crate) use self::{
    batch::{batch_get, batch_write},
    capacity::Detail,
    query::query,
    scan::scan,
    single::{get, write},
    statements::{execute, execute_batch, execute_transaction},
    transact::{transact_get, transact_write},
};
