//! Forwards a write to a replica (§4.5, 6.4): a replica coordinates each write if one is up.
//!
//! Only a replica can continue from the dots that it has created for the key. A fallback would have to begin a new key
//! epoch for each write. Reads are not forwarded: any node can collect the responses with as many hops.

use dynamo_quorum::{Candidate, NodeState, Refusal};
use dynamo_ring::NodeId;
use dynamo_wire::v1::ErrorCode;
use smallvec::SmallVec;

use super::{
    Event, Progress,
    request::Call,
    timeline::TimelineStep,
    write::{Next, WriteRequest},
};
use crate::{Host, Observation, Refused, client::forwarded_response, preference_list::LAST_RESORT_US};

/// A write that a replica coordinates for this node.
pub(super) struct Forward {
    /// The replica that has the write now, followed by those to try next.
    replicas: SmallVec<NodeId, 4>,
    /// Replicas that have reported a full disk.
    full: SmallVec<NodeId, 4>,
    pub deadline_us: u64,
}

/// Whether a node is a replica that can write.
pub(super) fn can_coordinate(candidate: &Candidate) -> bool {
    candidate.replica && candidate.state == NodeState::Up
}

impl Forward {
    /// The replicas are tried in the order of the preference list, those in this node's zone first and suspects last.
    pub fn new(candidates: &[Candidate], host: &mut impl Host) -> Self {
        host.observe(Observation::Forwarded);
        let mut replicas: SmallVec<&Candidate, 4> =
            candidates.iter().filter(|replica| can_coordinate(replica)).collect();
        // `false` sorts first, and the sort is stable.
        replicas.sort_by_key(|replica| {
            (replica.latency_us == LAST_RESORT_US, !host.ring().share_zone(replica.node, host.me()))
        });
        let deadline_us = host.now_us() + host.settings().deadline_us + host.grace_us();
        Self { replicas: replicas.iter().map(|replica| replica.node).collect(), full: SmallVec::new(), deadline_us }
    }

    /// The replica that has the write, until it has replied.
    pub fn awaited(&self) -> Option<NodeId> {
        self.replicas.first().copied()
    }

    /// Sends the write to the first replica that can be reached. If none can, this node coordinates as a fallback
    /// (§4.6).
    pub fn send<H: Host>(&mut self, write: &WriteRequest, call: &mut Call<H::Caller>, host: &mut H) -> Next {
        while let Some(&replica) = self.replicas.first() {
            call.record_step(TimelineStep::Forward(replica), host);
            if call.send(replica, host.ring().epoch(), write.for_replica(), host).is_ok() {
                return Next::Stay(Progress::Pending);
            }
            self.replicas.remove(0);
        }
        Next::CoordinateHere { full: std::mem::take(&mut self.full) }
    }

    pub fn step<H: Host>(
        &mut self,
        event: Event<'_>,
        write: &WriteRequest,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Next {
        let replica = self.replicas[0];
        let is_silent = matches!(event, Event::Time);
        // The write goes to the next replica only if this one has certainly written nothing.
        let response = match event {
            Event::Coordinated { from, result } if from == replica => match forwarded_response(result) {
                Err(Refused { code: ErrorCode::NotReady, .. }) => return self.try_next(write, call, host),
                Err(Refused { code: ErrorCode::DiskFull, .. }) => {
                    self.full.push(replica);
                    return self.try_next(write, call, host);
                }
                reply => reply,
            },
            Event::Refused { from, refusal: Refusal::Unreachable } if from == replica => Err(replica_lost()),
            Event::Refused { from, .. } if from == replica => return self.try_next(write, call, host),
            Event::Time => Err(replica_lost()),
            _ => return Next::Stay(Progress::Pending),
        };

        // A silent replica stays in the list, so that the timeline and the report of a slow request name it.
        self.replicas.truncate(if is_silent { 1 } else { 0 });
        call.answer(response, host);
        Next::Stay(Progress::Ended)
    }

    /// The replica has written nothing, and another one may be able to.
    fn try_next<H: Host>(&mut self, write: &WriteRequest, call: &mut Call<H::Caller>, host: &mut H) -> Next {
        host.observe(Observation::ForwardRefused);
        self.replicas.remove(0);
        self.send(write, call, host)
    }
}

/// A lost replica may have written, so the client has to decide. If this node chose a second coordinator instead, one
/// write could get two versions.
fn replica_lost() -> Refused {
    let message = "the node that coordinated the write was lost before it answered: the write may or may not have \
                   happened; read the key, or write it again";
    Refused::new(ErrorCode::CoordinatorLost, message)
}
