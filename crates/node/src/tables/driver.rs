//! Carries out the effects of the tables' state machine with this node's links and store.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{Error, Response, TableId, log::Logged};
use dynamo_store::{
    Busy, Op, OpOutcome, Read, StoreError,
    tables::{TableOutcome, TableRead},
};
use dynamo_table_replication::{Attempts, Effect, Tables, message::ReplicationResponse};
use dynamo_wire::v1::ReplicaReply;
use slab::Slab;
use smallvec::SmallVec;
use tokio::sync::mpsc::OwnedPermit;

use super::{Trip, replies::counted_reply};
use crate::{local_node::LocalNode, store::Done};

/// The machine, and where its responses go.
pub(super) struct Driver {
    pub machine: Tables,
    pub callers: Slab<Caller>,
    /// For each open request of a peer: the peer's number for it, and the response's place in the stream.
    pub places: Slab<(u64, OwnedPermit<ReplicaReply>)>,
}

pub(super) type Reply = Box<dyn FnOnce(Result<Response, Error>, Trip) + Send>;

pub(super) struct Caller {
    pub reply: Reply,
    pub write: bool,
    pub partition: u16,
    pub began_us: u64,
    /// Whether the request counts in the latencies.
    pub measured: bool,
    /// The key of a read, while hot keys are counted.
    pub sampled: Option<(TableId, Bytes)>,
}

/// What is done after the lock is released, because it may take long and its order does not matter.
enum Later {
    Reply(Caller, Result<Response, Error>, Option<Attempts>),
    Response((u64, OwnedPermit<ReplicaReply>), ReplicationResponse),
    Logged(Logged),
}

/// Runs one step, and all its effects.
pub(super) fn drive(node: &Arc<LocalNode>, step: impl FnOnce(&mut Driver, u64)) {
    let mut later = SmallVec::<[Later; 2]>::new();
    let mut driver = node.tables.driver.lock();
    let now = node.clock.now_us();
    let tick_us = driver.machine.tick_us();
    step(&mut driver, now);
    while let Some(effect) = driver.machine.next_effect() {
        later.extend(driver.carry_out(effect, node, now));
    }
    if driver.machine.tick_us() < tick_us {
        node.tables.hurry.notify_one();
    }
    drop(driver);
    for later in later {
        match later {
            Later::Reply(Caller { reply, write, partition, began_us, measured, sampled }, result, attempts) => {
                let took_us = now - began_us;
                match (&result, measured) {
                    (Ok(Response::Counts(_) | Response::Empty(_)) | Err(_), _) | (_, false) => {}
                    (Ok(_), true) if write => node.metrics.put(took_us),
                    (Ok(_), true) => node.metrics.got(took_us),
                }
                if let (Some(key), Ok(response)) = (&sampled, &result) {
                    node.sampler.count_response(key, response);
                }
                reply(result, Trip { partition, took_us, attempts });
            }
            Later::Response((call, permit), response) => drop(permit.send(counted_reply(node, call, response))),
            Later::Logged(logged) => node.tables.database.on_logged(logged, now / 1000),
        }
    }
}

/// The store has finished an operation or a read.
pub fn on_stored(node: &Arc<LocalNode>, io_id: u64, result: Result<OpOutcome, StoreError>) {
    drive(node, |driver, now| driver.machine.on_stored(io_id, result.map(table_outcome), now));
}

fn table_outcome(outcome: OpOutcome) -> TableOutcome {
    let OpOutcome::Table(outcome) = outcome else { unreachable!("the store answers in kind") };
    *outcome
}

impl Driver {
    pub fn new(machine: Tables) -> Self {
        Self { machine, callers: Slab::new(), places: Slab::new() }
    }

    fn carry_out(&mut self, effect: Effect, node: &Arc<LocalNode>, now: u64) -> Option<Later> {
        match effect {
            Effect::Request { to, call, request: peer_request } => {
                let view = node.cluster.view();
                let request = peer_request.to_wire(call, view.ring().epoch());
                if view.link(to, peer_request.class()).is_none_or(|link| link.send(request).is_err()) {
                    self.machine.on_unsent(call, now);
                }
            }
            Effect::Response {
                reply_id,
                response:
                    response @ (ReplicationResponse::Served(_)
                    | ReplicationResponse::Difference { .. }
                    | ReplicationResponse::History(_)),
            } => {
                return Some(Later::Response(self.places.try_remove(reply_id as usize)?, response));
            }
            Effect::Response { reply_id, response } => {
                let (call, permit) = self.places.try_remove(reply_id as usize)?;
                permit.send(response.to_wire(call));
            }
            Effect::Submit { io_id, partition, op } => {
                let taken = node.store.submit(Op::Table(partition, op), Done::Table(node.clone(), io_id));
                self.check_taken(io_id, taken, now);
            }
            Effect::Read { io_id, partition, read } => {
                let is_of_bucket = matches!(&read, TableRead::Serve(request) if request.table.is_bucket());
                let done = if is_of_bucket { Done::ItemOfBucket } else { Done::Table };
                let read = Read::Table(partition, Box::new(read));
                match node.store.at_hand(&read) {
                    Some(result) => self.machine.on_stored(io_id, result.map(table_outcome), now),
                    None => self.check_taken(io_id, node.store.read(read, done(node.clone(), io_id)), now),
                }
            }
            Effect::Reply { caller, result, attempts } => {
                return Some(Later::Reply(self.callers.try_remove(caller as usize)?, result, attempts));
            }
            Effect::Logged(logged) => return Some(Later::Logged(logged)),
            Effect::Observe(partition, event) => node.tables.metrics.observe(partition, event),
        }
        None
    }

    fn check_taken(&mut self, io_id: u64, taken: Result<(), (Done, Busy)>, now: u64) {
        if let Err((_, busy)) = taken {
            self.machine.on_stored(io_id, Err(crate::store::error_of(busy)), now);
        }
    }
}
