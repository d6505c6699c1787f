//! Writes to tables.

use bytes::Bytes;
use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_item::{Action, Ballot, Condition, Decision, Evaluated, IndexKey, Item, Key, Mutation, TableId};
use dynamo_store::tables::TableOp;

pub const TABLE: TableId = TableId(7);
pub const FIRST: Ballot = Ballot { epoch: 1, number: 1 };

/// The program is the new value, and the item's key in index 0.
pub fn evaluate(program: &Bytes, _: Option<&Item>) -> Evaluated {
    let index_keys = vec![IndexKey { index: 0, order: program.clone() }];
    Evaluated { decision: Decision::Put { value: program.clone(), index_keys }, response: Bytes::new() }
}

pub fn key(partition_key: &[u8], sort_key: &[u8]) -> Key {
    Key { partition_key: Bytes::copy_from_slice(partition_key), sort_key: Bytes::copy_from_slice(sort_key) }
}

pub fn write(table: TableId, key: Key, value: Option<&[u8]>) -> TableOp {
    let mutation = value.map_or(Mutation::Delete(Condition::Always), |value| Mutation::Program(value.to_vec().into()));
    TableOp::Write {
        ballot: FIRST,
        table,
        action: Action::Write { key, mutation },
        evaluate,
        uses_reserve: false,
        clock: Default::default(),
    }
}

pub fn stored(engine: &impl EngineReader, space: Space) -> Vec<(Bytes, Bytes)> {
    let limit = usize::MAX;
    let bytes_max = usize::MAX;
    engine.scan(Scan { space, prefix: &[], after: None, until: None, limit, bytes_max }).unwrap().entries
}
