//! One shard: a machine, and the clients and peers that wait for it.

use std::sync::atomic::{AtomicUsize, Ordering};

use dynamo_item::LogPosition;
use dynamo_store::{OpOutcome, tables::TableOutcome};
use slab::Slab;

use super::Host;
use crate::{effect::Effect, emptiness::EmptyPartitions, message::OutgoingRequest, router::Tables};

pub(super) struct Shard<Caller, ReplyPermit> {
    pub machine: Tables,
    callers: Slab<Caller>,
    peer_requests: Slab<PeerRequest<ReplyPermit>>,
}

/// A peer's request that has no response yet.
struct PeerRequest<ReplyPermit> {
    /// The peer's number for the request.
    call: u64,
    permit: ReplyPermit,
}

/// An effect that needs all shards. The driver carries it out after it has unlocked this one.
pub(super) enum AcrossShards<Caller> {
    /// See [`Effect::Views`].
    Views(Box<EmptyPartitions>),
    /// See [`Effect::FoundEmpty`].
    Reply { caller: Caller, empty: Vec<(u16, LogPosition)> },
}

impl<Caller, ReplyPermit> Shard<Caller, ReplyPermit> {
    pub fn new(machine: Tables) -> Self {
        Self { machine, callers: Slab::new(), peer_requests: Slab::new() }
    }

    /// Returns the number by which the machine knows the caller.
    pub fn add_caller(&mut self, caller: Caller) -> u64 {
        self.callers.insert(caller) as u64
    }

    /// Returns the number by which the machine knows the request.
    pub fn add_peer_request(&mut self, call: u64, permit: ReplyPermit) -> u64 {
        self.peer_requests.insert(PeerRequest { call, permit }) as u64
    }

    pub fn open_peer_requests(&self) -> usize {
        self.peer_requests.len()
    }

    /// An effect that fails or ends at once is the machine's next event, and may add further effects.
    pub fn carry_out_effects(
        &mut self,
        now: u64,
        in_flight: &AtomicUsize,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) -> Vec<AcrossShards<Caller>> {
        let Shard { machine, callers, peer_requests } = self;
        let mut take_caller = |caller: u64| {
            in_flight.fetch_sub(1, Ordering::Relaxed);
            callers.try_remove(caller as usize).expect("each request of a client gets one reply")
        };

        let mut across_shards = Vec::new();
        while let Some(effect) = machine.next_effect() {
            match effect {
                Effect::Request { calls, request } => {
                    let outgoing = OutgoingRequest::from(request);
                    for (to, call) in calls {
                        if host.send(to, call, &outgoing).is_err() {
                            machine.on_unsent(call, now);
                        }
                    }
                }
                Effect::Response { reply_id, response } => {
                    let open = peer_requests.try_remove(reply_id as usize);
                    let PeerRequest { call, permit } = open.expect("each request of a peer gets one response");
                    host.respond(permit, call, response);
                }
                Effect::Submit { io_id, partition, op } => {
                    if let Err(error) = host.submit(io_id, partition, op) {
                        machine.on_stored(io_id, Err(error), now);
                    }
                }
                Effect::Read { io_id, partition, read } => {
                    if let Some(result) = host.read(io_id, partition, read) {
                        machine.on_stored(io_id, result.map(table_outcome), now);
                    }
                }
                Effect::Reply { caller, result, attempts } => host.reply(take_caller(caller), result, attempts),
                Effect::Views(found) => across_shards.push(AcrossShards::Views(found)),
                Effect::FoundEmpty { caller, empty } => {
                    across_shards.push(AcrossShards::Reply { caller: take_caller(caller), empty });
                }
                Effect::Logged(logged) => host.wake_log_sender(logged),
                Effect::Observe(partition, event) => host.observe(partition, event),
            }
        }
        across_shards
    }
}

pub(super) fn table_outcome(outcome: OpOutcome) -> TableOutcome {
    let OpOutcome::Table(outcome) = outcome else { unreachable!("an operation on a table has a table's outcome") };
    *outcome
}
