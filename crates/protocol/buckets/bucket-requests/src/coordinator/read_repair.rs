//! Read repair (§5): after a get, each replica that answered with a stale state gets the merged one.
//!
//! [`dynamo_quorum::Get`] finds the stale replicas. The coordinator does not wait for their replies, because the next
//! read repeats a lost repair.

use dynamo_peer_link::Class;
use dynamo_quorum::Found;
use dynamo_ring::NodeId;
use dynamo_wire::v1::ReplicaRequest;

use super::target::Target;
use crate::{Host, Observation, Waiter};

/// Sends `state` to a stale replica, under the epoch in which it was read.
pub(super) fn send(target: &Target, to: NodeId, state: Found, epoch: u64, host: &mut impl Host) {
    host.observe(Observation::Repair { to });
    if to == host.me() {
        return host.submit(target.merge_here(state, None, false, epoch), Waiter::Repair);
    }
    // No request has the number 0, so the acknowledgement is dropped.
    let request = ReplicaRequest { id: 0, epoch, request: Some(target.merge_there(state, None, false)) };
    let _ = host.send(to, Class::Foreground, request);
}
