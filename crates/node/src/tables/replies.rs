//! Counts the memory of what a replica of tables has read. A read that finds none is dropped, and its coordinator asks
//! again. The results of writes can't be dropped, so the listeners reserve memory for them.

use dynamo_item::{Error, Response};
use dynamo_store::{OpOutcome, StoreError, tables::Detail};
use dynamo_table_replication::message::{ReplicationResponse, Served};
use dynamo_wire::v1::{ReplicaReply, replica_reply::Reply};

use crate::local_node::LocalNode;

/// Counts an item while the leader holds it back for a majority.
pub fn counted_item(node: &LocalNode, mut outcome: OpOutcome) -> Result<OpOutcome, StoreError> {
    if let OpOutcome::Table(read) = &mut outcome
        && let Detail::Served { result: Ok(Response::Item(Some(item))), .. } = &mut read.detail
        && !node.memory.hold_reply(&mut item.value)
    {
        return Err(StoreError::Overloaded);
    }
    Ok(outcome)
}

/// Encodes the response to a peer's `call`, and counts it until it is sent.
pub(super) fn counted_reply(node: &LocalNode, call: u64, response: ReplicationResponse) -> ReplicaReply {
    let is_read = matches!(
        response,
        ReplicationResponse::Served(Served::Done { result: Ok(Response::Item(_) | Response::Page { .. }), .. })
    );
    let mut reply = response.to_wire(call);
    drop(response);
    if is_read
        && let Some(Reply::Table(message)) = &mut reply.reply
        && !node.memory.hold_reply(&mut message.body)
    {
        return ReplicationResponse::Served(Served::Retry { leader: None, why: Error::Overloaded }).to_wire(call);
    }
    reply
}
