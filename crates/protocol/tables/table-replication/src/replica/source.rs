//! The leader's side of catching up (TABLES.md, "Replication", rule 2): it answers a follower's requests from its
//! store, within its background rate.

use dynamo_item::Ballot;
use dynamo_store::{
    StoreError,
    tables::{Detail, TableOutcome, TableRead},
};

use super::Replica;
use crate::{
    Event,
    background::{DelayedRead, TRANSITION_BYTES},
    message::ReplicationResponse,
    node::{Node, SourceRequest, Waiter},
};

impl Replica {
    /// Reads records or history. Unless clients wait for the follower, the read waits for the background rate.
    pub(super) fn read_for_follower(&mut self, ballot: Ballot, reply_id: u64, read: TableRead, node: &mut Node) {
        let is_paced = self.leading(ballot).is_some_and(|leader| leader.has_majority(|other| other.in_sync));
        let waiter = Waiter::Source { ballot, reply_id, wanted: SourceRequest::Changes { is_paced } };
        if is_paced {
            node.copies.delay(DelayedRead { partition: self.partition, read, waiter, since: node.now });
        } else {
            node.read(self.partition, read, waiter);
        }
    }

    /// The response for a follower. What the leader has read counts only if it still led afterwards.
    pub(super) fn response_for_follower(
        &self,
        ballot: Ballot,
        wanted: SourceRequest,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) -> ReplicationResponse {
        let read = result.ok().filter(|read| read.state.leading && read.state.promised == ballot);
        let Some(TableOutcome { state, detail }) = read else { return ReplicationResponse::Refused };
        let at = state.applied;
        match (wanted, detail) {
            (SourceRequest::Outline { unless_root }, Detail::Leaves { root, leaves, extent }) => {
                ReplicationResponse::Outline { leaves: (root != unless_root).then_some(leaves), at, extent }
            }
            (SourceRequest::Changes { is_paced }, Detail::History(page)) => {
                if is_paced {
                    node.copies.budget.charge(page.transitions.len() * TRANSITION_BYTES);
                }
                ReplicationResponse::History(page)
            }
            (SourceRequest::Changes { is_paced }, Detail::Difference { difference, read }) => {
                if is_paced {
                    node.copies.budget.charge(read.bytes as usize);
                }
                node.observe(self.partition, Event::Read(read.items));
                ReplicationResponse::Difference { difference, at }
            }
            _ => ReplicationResponse::Refused,
        }
    }
}
