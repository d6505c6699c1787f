//! The DynamoDB API, without network, disk or clock.
//!
//! [`Api::call`] turns the JSON body of a call into requests to partitions, sends them through a [`Backend`], and
//! writes the JSON response. A write travels as a small program, which the partition's leader runs with [`evaluate`].
//! `dynamo_table_layer` has the catalog, and the work that no client waits for.
//!
//! | module | subject |
//! | --- | --- |
//! | [`fields`] | which fields of a request are obeyed, refused or harmless |
//! | `access` | the requests that a call makes of the policies, and the refusal |
//! | `arn` | ARNs and their account |
//! | `value` | the stored format of items and numbers, from and to JSON |
//! | `expression` | conditions, updates and projections, from expressions and from the older parameters |
//! | `partiql` | statements, which become the same conditions and updates |
//! | `schema` | the keys of items in a table and in its local indexes |
//! | `global_index` | the entries of items in global indexes |
//! | `preview` | what a listener can tell about a call without parsing it |
//! | [`attempt`] | which calls are retries of each other |
//! | `limits` | the limits of keys and tables that a call has to keep |
//! | `program` | a write as the leader runs it |
//! | `items`, `tables`, [`streams`], [`recovery`] | the operations |
//! | [`regions`] | the replicas of global tables |
//! | [`portable`] | tables and items on their way into and out of backups and exports |
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod access;
mod api;
mod arn;
pub mod attempt;
mod definition;
mod error;
mod expression;
pub mod fields;
mod global_index;
mod items;
mod key_name;
mod limits;
mod operation;
mod parameters;
mod partiql;
pub mod portable;
mod preview;
mod program;
pub mod recovery;
pub mod regions;
mod schema;
pub mod signature;
pub mod streams;
pub mod table_status;
mod tables;
mod value;

pub use api::{Api, Call, CallEnvironment, CallOutcome, Declarations, PageReport, Report};
pub use definition::Database;
pub use dynamo_admission::Rights;
pub use dynamo_policy::DEFAULT_ACCOUNT;
pub use dynamo_table_layer::Backend;
pub use error::ApiError;
pub use futures_util::future::BoxFuture;
pub use key_name::KeySpace;
pub use limits::{LimitKind, Meter, TableLimits};
pub use operation::Operation;
pub use partiql::{StatementOutline, is_select};
pub use program::{evaluate, is_deletion};
pub use tables::TABLE_EXISTS;
pub use value::{is_whole_json, number::sortable_number, whole_json};
