//! The driver of a node's tables: it gives a state machine an event, and has a [`Host`] carry out all effects of that
//! event.
//!
//! The node, the simulator, the tests and the benchmarks all run this driver. Each implements [`Host`], and calls in
//! when something happens:
//!
//! | what happens | what the host calls |
//! | --- | --- |
//! | a client or a background task sends a request | [`Driver::begin`] |
//! | a peer sends a request or a response | [`Driver::on_request`], [`Driver::on_response`] |
//! | a stream to a peer ends | [`Driver::on_stream_end`] |
//! | the store has applied or finished an operation | [`Driver::on_applied`], [`Driver::on_stored`] |
//! | [`Driver::tick_us`] has passed, or [`Host::tick_now`] was called | [`Driver::on_time`] |
//! | maintenance has had a tick, or has adopted a ring | [`Driver::exchange`] |
//! | the health monitor's advice has changed | [`Driver::set_advice`] |
//!
//! The partitions are dealt out to [*shards*](crate::Settings::shards). Each shard is a whole machine with its own
//! lock, and pings the peers by itself. So threads with events for different shards do not wait for each other. No call
//! holds two of these locks at once. Peers need not have the same number of shards.

mod queries;
mod shard;

use std::sync::atomic::{AtomicUsize, Ordering};

use dynamo_health::Advice;
use dynamo_item::{Ballot, Error, LogPosition, Request, Response, log::Logged};
use dynamo_maintenance::Maintenance;
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::NodeId;
use dynamo_store::{
    OpOutcome, StoreError,
    tables::{Detail, ReplicaState, TableOp, TableOutcome, TableRead},
};
use parking_lot::Mutex;

use self::shard::{AcrossShards, Shard, table_outcome};
use crate::{
    Attempts, ClockReading, Event, Fitness, Settings,
    emptiness::{EmptyPartitions, NodeViews},
    message::{OutgoingRequest, ReplicationRequest, ReplicationResponse},
    router::{ItemReport, Load, Tables},
};

/// What the tables need from the program that runs them. A host lives for one call of the [`Driver`].
///
/// No method waits, and none calls the driver, because a shard is locked meanwhile. Requests on one stream, and the
/// store's operations on one partition, must stay in the order of the calls.
///
/// `Caller` says where the result of a client's request goes, and `ReplyPermit` where the response to a peer goes.
pub trait Host<Caller, ReplyPermit> {
    /// Reads a monotonic clock, in microseconds. A reading from before the call could let a late write begin.
    fn now_us(&mut self) -> u64;
    /// Asks for a call of [`Driver::on_time`] before the planned one, because a request has begun to wait.
    fn tick_now(&mut self);

    /// Queues a request on the stream of its [class](ReplicationRequest::class), and never sends it twice. The host
    /// later reports the response, or else the end of the stream.
    ///
    /// # Errors
    /// The peer will never get the request.
    fn send(&mut self, to: NodeId, call: u64, outgoing: &OutgoingRequest) -> Result<(), Unsent>;
    /// Answers the peer's request with the number `call`. The response may be lost with its stream.
    fn respond(&mut self, permit: ReplyPermit, call: u64, response: ReplicationResponse);

    /// Queues an operation of the store. The host later calls [`Driver::on_applied`] if the operating system has the
    /// operation, and then [`Driver::on_stored`] when it is durable or has failed.
    ///
    /// # Errors
    /// The store's queue has not taken the operation. The host reports nothing more about it.
    fn submit(&mut self, io_id: u64, partition: u16, op: TableOp) -> Result<(), StoreError>;
    /// Reads the store. Returns the result if it is known at once: the item is in memory, or the queue is full.
    /// Otherwise the host later calls [`Driver::on_stored`].
    fn read(&mut self, io_id: u64, partition: u16, read: TableRead) -> Option<Result<OpOutcome, StoreError>>;

    /// Answers a client, once for each request. There are no `attempts` if the request went to no replica, or is that
    /// of a leader's task.
    fn reply(&mut self, caller: Caller, result: Result<Response, Error>, attempts: Option<Attempts>);
    /// Wakes the sender of a change log.
    fn wake_log_sender(&mut self, logged: Logged);
    /// Reports what has happened in a partition, for metrics, logs and traces.
    fn observe(&mut self, partition: u16, event: Event);
}

/// A node's tables, and the clients and peers that wait for them. No machine has an effect left between two calls.
pub struct Driver<Caller, ReplyPermit> {
    shards: Box<[Mutex<Shard<Caller, ReplyPermit>>]>,
    /// The unfinished requests of clients in all shards, and their limit.
    in_flight: AtomicUsize,
    in_flight_max: usize,
}

/// Whether [`Driver::on_applied`] needs this outcome. Only a client's write goes on before it is durable, so a host
/// can spare itself the call for all other operations.
pub fn is_needed_when_applied(outcome: &TableOutcome) -> bool {
    !matches!(outcome.detail, Detail::Done)
}

impl<Caller, ReplyPermit> Driver<Caller, ReplyPermit> {
    /// Tables with what the disk has. They do nothing until [`Driver::exchange`] finds tables in the ring
    /// configuration. `now` is the time of [`Host::now_us`].
    pub fn new(settings: Settings, on_disk: &[(u16, ReplicaState)], now: u64) -> Self {
        assert!(settings.shards > 0, "a node has a shard");
        let shard = |index| Mutex::new(Shard::new(Tables::new(settings, index, on_disk, now)));
        Self {
            shards: (0..settings.shards).map(shard).collect(),
            in_flight: AtomicUsize::new(0),
            in_flight_max: settings.in_flight,
        }
    }

    /// Tells the machines the time since 1970. Call this at the start, and before each [`Driver::exchange`].
    pub fn set_wall_clock(&self, reading: ClockReading, read_at_us: u64) {
        for shard in &self.shards {
            shard.lock().machine.set_wall_clock(reading, read_at_us);
        }
    }

    /// Tells the machines which nodes to avoid, and how long the disks take.
    pub fn set_advice(&self, advice: &Advice) {
        for shard in &self.shards {
            shard.lock().machine.set_advice(advice.clone());
        }
    }

    /// Begins a request. With a `leader`, this node serves the request itself, and it fails with [`Error::NotReady`]
    /// unless the node leads the partition under that ballot.
    pub fn begin(
        &self,
        caller: Caller,
        request: Request,
        leader: Option<Ballot>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        if self.in_flight.fetch_add(1, Ordering::Relaxed) >= self.in_flight_max {
            self.in_flight.fetch_sub(1, Ordering::Relaxed);
            return host.reply(caller, Err(Error::Overloaded), None);
        }
        self.step(request.partition.into(), host, |shard, now| {
            let caller = shard.add_caller(caller);
            shard.machine.begin(caller, request, leader, now);
        });
    }

    /// A peer has sent a request with the number `call`. `None` is a request that can't be decoded.
    pub fn on_request(
        &self,
        from: NodeId,
        call: u64,
        request: Option<ReplicationRequest>,
        permit: ReplyPermit,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        let Some(request) = request else { return host.respond(permit, call, ReplicationResponse::Refused) };
        // Any shard can answer a request that concerns no single partition.
        self.step(request.partition().map_or(call, u64::from), host, |shard, now| {
            let reply_id = shard.add_peer_request(call, permit);
            shard.machine.on_request(from, reply_id, request, now);
        });
    }

    /// A peer has answered a request of [`Host::send`]. `None` is a response that can't be decoded.
    pub fn on_response(
        &self,
        call: u64,
        response: Option<ReplicationResponse>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        self.step(call, host, |shard, now| shard.machine.on_response(call, response, now));
    }

    /// A stream to a peer has ended. No response will come to what was sent on it.
    pub fn on_stream_end(&self, peer: NodeId, class: Class, lost: Lost, host: &mut impl Host<Caller, ReplyPermit>) {
        self.step_all(host, |machine, now| machine.on_stream_end(peer, class, lost, now));
    }

    /// The operating system has an operation of [`Host::submit`]. The calls for one partition must come in the order of
    /// its operations.
    pub fn on_applied(&self, io_id: u64, outcome: &TableOutcome, host: &mut impl Host<Caller, ReplyPermit>) {
        self.step(io_id, host, |shard, now| shard.machine.on_applied(io_id, outcome, now));
    }

    /// The store has finished an operation of [`Host::submit`], or a read of [`Host::read`].
    pub fn on_stored(
        &self,
        io_id: u64,
        result: Result<OpOutcome, StoreError>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        self.step(io_id, host, |shard, now| shard.machine.on_stored(io_id, result.map(table_outcome), now));
    }

    /// Time has passed. The next call is due after [`Driver::tick_us`].
    pub fn on_time(&self, host: &mut impl Host<Caller, ReplyPermit>) {
        let loads = Vec::from_iter(self.shards.iter().map(|shard| shard.lock().machine.load()));
        self.step_all(host, |machine, now| {
            machine.share(&loads);
            machine.on_time(now);
        });
    }

    /// Takes the ring configuration and the verdict on the disk from maintenance, and tells it how far a ring change
    /// is.
    pub fn exchange(&self, maintenance: &mut Maintenance, fitness: Fitness, host: &mut impl Host<Caller, ReplyPermit>) {
        if !maintenance.ring_config().has_tables() {
            return;
        }
        let loads: Vec<Load> = self.shards.iter().map(|shard| shard.lock().machine.load()).collect();
        let mut report = ItemReport::default();
        self.step_all(host, |machine, now| machine.exchange(maintenance, fitness, &loads, &mut report, now));
        report.give_to(maintenance);
    }

    /// The shard of a partition, of a call or of an I/O id.
    fn shard(&self, number: u64) -> &Mutex<Shard<Caller, ReplyPermit>> {
        &self.shards[number as usize % self.shards.len()]
    }

    fn step_all(&self, host: &mut impl Host<Caller, ReplyPermit>, mut event: impl FnMut(&mut Tables, u64)) {
        for index in 0..self.shards.len() as u64 {
            self.step(index, host, |shard, now| event(&mut shard.machine, now));
        }
    }

    /// Gives an event to the shard of this number, and carries out all that follows from it.
    fn step(
        &self,
        number: u64,
        host: &mut impl Host<Caller, ReplyPermit>,
        event: impl FnOnce(&mut Shard<Caller, ReplyPermit>, u64),
    ) {
        let mut shard = self.shard(number).lock();
        let now = host.now_us();
        let planned_tick_us = shard.machine.tick_us();
        event(&mut shard, now);
        let across_shards = shard.carry_out_effects(now, &self.in_flight, host);
        if shard.machine.tick_us() < planned_tick_us {
            host.tick_now();
        }
        drop(shard);

        for work in across_shards {
            match work {
                AcrossShards::Views(found) => self.respond_with_views(number, &found, host),
                AcrossShards::Reply { caller, empty } => self.reply_to_search(caller, empty, host),
            }
        }
    }

    /// Answers a [search](crate::emptiness) with the views of the replicas in all shards.
    fn respond_with_views(&self, number: u64, found: &EmptyPartitions, host: &mut impl Host<Caller, ReplyPermit>) {
        let mut views = NodeViews { epoch: found.epoch, views: Vec::new() };
        for shard in &self.shards {
            shard.lock().machine.add_views(found, &mut views.views, host.now_us());
        }
        self.step(number, host, |shard, _| shard.machine.on_views(found.reply_to, views));
    }

    /// Tells the client which partitions a search has found empty. It leaves a partition out if this node has already
    /// shown a later state of it.
    fn reply_to_search(
        &self,
        caller: Caller,
        mut empty: Vec<(u16, LogPosition)>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        for shard in &self.shards {
            shard.lock().machine.retain_fresh(&mut empty);
        }
        let partitions = empty.into_iter().map(|(partition, _)| partition).collect();
        host.reply(caller, Ok(Response::Empty(partitions)), None);
    }
}
