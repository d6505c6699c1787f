//! The checker `atomic`: a complete replica has all items of a write or none of them.
//!
//! Clients move amounts between the accounts of a partition, each time in one write. So the accounts add up to 0.

use bytes::Bytes;
use dynamo_item::{Action, Key, LogPosition, Mutation, PageSize, Request, Response, TableId};
use dynamo_store::tables::{Detail, TableOutcome};

use crate::{rng::Rng, table_client::number_in};

const ACCOUNTS: u8 = 6;

fn request(partition: u16, action: Action) -> Request {
    Request { partition, table: TableId::of_bucket("bank"), consistent: true, action }
}

/// A write that moves an amount between two accounts.
pub fn transfer(partition: u16, rng: &mut Rng) -> Request {
    let accounts = rng.some_of(ACCOUNTS, 2);
    let amount = rng.between(1, 1 << 32) as i64;
    let key = |account: u8| Key { partition_key: format!("account-{account}").into(), sort_key: Bytes::new() };
    let writes = vec![(key(accounts[0]), Mutation::Add(-amount)), (key(accounts[1]), Mutation::Add(amount))];
    request(partition, Action::WriteMany(writes))
}

/// Reads all accounts.
pub fn audit(partition: u16) -> Request {
    request(partition, Action::Scan { after: None, size: PageSize { items: u32::MAX, bytes: u32::MAX } })
}

/// The sum of the accounts that an audit of one disk has found, if it is not 0 although the replica is complete.
pub fn imbalance(TableOutcome { state, detail }: &TableOutcome) -> Option<i64> {
    let Detail::Served { result: Ok(Response::Page { items, .. }), .. } = detail else { return None };
    let sum = items.iter().map(|(_, item)| number_in(&item.value)).sum();
    let is_complete = state.complete == state.applied && state.complete != LogPosition::default();
    (is_complete && sum != 0).then_some(sum)
}
