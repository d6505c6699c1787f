//! The driver of [`Tables`]: it gives the machine an event, and has a [`Host`] carry out all effects of that event.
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
//! | [`Tables::tick_us`] has passed, or [`Host::tick_now`] was called | [`Driver::on_time`] |
//! | maintenance has had a tick, or has adopted a ring | [`Driver::exchange`] |
//! | the health monitor's advice has changed | [`Driver::set_advice`] |
//!
//! The driver does not encode messages, so that a host with threads can do that outside of its lock.

use dynamo_health::Advice;
use dynamo_item::{Ballot, Error, Request, Response, log::Logged};
use dynamo_maintenance::Maintenance;
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::NodeId;
use dynamo_store::{
    OpOutcome, StoreError,
    tables::{Detail, TableOp, TableOutcome, TableRead},
};
use slab::Slab;

use crate::{
    Attempts, ClockReading, Event, Fitness, Tables,
    effect::Effect,
    message::{ReplicationRequest, ReplicationResponse},
};

/// What the tables need from the program that runs them. A host lives for one call of the [`Driver`].
///
/// No method waits, and none calls the driver. So a host can hold a lock on the driver during the call. Requests on one
/// stream, and operations of the store, must stay in the order of the calls.
///
/// `Caller` says where the result of a client's request goes, and `ReplyPermit` where the response to a peer goes.
pub trait Host<Caller, ReplyPermit> {
    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// Asks for a call of [`Driver::on_time`] before the planned one, because a request has begun to wait.
    fn tick_now(&mut self);

    /// Queues a request on the stream of its [class](ReplicationRequest::class), and never sends it twice. The host
    /// later reports the response, or else the end of the stream.
    ///
    /// # Errors
    /// The peer will never get the request.
    fn send(&mut self, to: NodeId, call: u64, request: ReplicationRequest) -> Result<(), Unsent>;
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

/// A node's [`Tables`], and the clients and peers that wait for them. The machine has no effect left between two calls.
pub struct Driver<Caller, ReplyPermit> {
    machine: Tables,
    callers: Slab<Caller>,
    peer_requests: Slab<PeerRequest<ReplyPermit>>,
}

/// A peer's request that has no response yet.
struct PeerRequest<ReplyPermit> {
    /// The peer's number for the request.
    call: u64,
    permit: ReplyPermit,
}

/// Whether [`Driver::on_applied`] needs this outcome. Only a client's write goes on before it is durable, so a host
/// can spare itself the call for all other operations.
pub fn is_needed_when_applied(outcome: &TableOutcome) -> bool {
    !matches!(outcome.detail, Detail::Done)
}

impl<Caller, ReplyPermit> Driver<Caller, ReplyPermit> {
    /// The machine does nothing until [`Driver::exchange`] finds tables in the ring configuration.
    pub fn new(machine: Tables) -> Self {
        Self { machine, callers: Slab::new(), peer_requests: Slab::new() }
    }

    /// The machine, to read its state.
    pub fn machine(&self) -> &Tables {
        &self.machine
    }

    /// The number of requests of peers that have no response yet.
    pub fn open_peer_requests(&self) -> usize {
        self.peer_requests.len()
    }

    /// Tells the machine the time since 1970. Call this at the start, and before each [`Driver::exchange`].
    pub fn set_wall_clock(&mut self, reading: ClockReading, read_at_us: u64) {
        self.machine.set_wall_clock(reading, read_at_us);
    }

    /// Tells the machine which nodes to avoid, and how long the disks take.
    pub fn set_advice(&mut self, advice: Advice) {
        self.machine.set_advice(advice);
    }

    /// Begins a request. With a `leader`, this node serves the request itself, and it fails with [`Error::NotReady`]
    /// unless the node leads the partition under that ballot.
    pub fn begin(
        &mut self,
        caller: Caller,
        request: Request,
        leader: Option<Ballot>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        let caller = self.callers.insert(caller) as u64;
        self.step(host, |machine, now| machine.begin(caller, request, leader, now));
    }

    /// A peer has sent a request with the number `call`. `None` is a request that can't be decoded.
    pub fn on_request(
        &mut self,
        from: NodeId,
        call: u64,
        request: Option<ReplicationRequest>,
        permit: ReplyPermit,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        let Some(request) = request else { return host.respond(permit, call, ReplicationResponse::Refused) };
        let reply_id = self.peer_requests.insert(PeerRequest { call, permit }) as u64;
        self.step(host, |machine, now| machine.on_request(from, reply_id, request, now));
    }

    /// A peer has answered a request of [`Host::send`]. `None` is a response that can't be decoded.
    pub fn on_response(
        &mut self,
        call: u64,
        response: Option<ReplicationResponse>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        self.step(host, |machine, now| machine.on_response(call, response, now));
    }

    /// A stream to a peer has ended. No response will come to what was sent on it.
    pub fn on_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost, host: &mut impl Host<Caller, ReplyPermit>) {
        self.step(host, |machine, now| machine.on_stream_end(peer, class, lost, now));
    }

    /// The operating system has an operation of [`Host::submit`]. The calls must come in the order of the operations.
    pub fn on_applied(&mut self, io_id: u64, outcome: &TableOutcome, host: &mut impl Host<Caller, ReplyPermit>) {
        self.step(host, |machine, now| machine.on_applied(io_id, outcome, now));
    }

    /// The store has finished an operation of [`Host::submit`], or a read of [`Host::read`].
    pub fn on_stored(
        &mut self,
        io_id: u64,
        result: Result<OpOutcome, StoreError>,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        self.step(host, |machine, now| machine.on_stored(io_id, result.map(table_outcome), now));
    }

    /// Time has passed. The next call is due after [`Tables::tick_us`].
    pub fn on_time(&mut self, host: &mut impl Host<Caller, ReplyPermit>) {
        self.step(host, Tables::on_time);
    }

    /// Takes the ring configuration and the verdict on the disk from maintenance, and tells it how far a ring change
    /// is.
    pub fn exchange(
        &mut self,
        maintenance: &mut Maintenance,
        fitness: Fitness,
        host: &mut impl Host<Caller, ReplyPermit>,
    ) {
        self.step(host, |machine, now| machine.exchange(maintenance, fitness, now));
    }

    fn step(&mut self, host: &mut impl Host<Caller, ReplyPermit>, event: impl FnOnce(&mut Tables, u64)) {
        let now = host.now_us();
        let planned_tick_us = self.machine.tick_us();
        event(&mut self.machine, now);

        // An effect that fails or ends at once is the machine's next event, and may add further effects.
        while let Some(effect) = self.machine.next_effect() {
            self.carry_out(effect, now, host);
        }

        if self.machine.tick_us() < planned_tick_us {
            host.tick_now();
        }
    }

    fn carry_out(&mut self, effect: Effect, now: u64, host: &mut impl Host<Caller, ReplyPermit>) {
        match effect {
            Effect::Request { to, call, request } => {
                if host.send(to, call, request).is_err() {
                    self.machine.on_unsent(call, now);
                }
            }
            Effect::Response { reply_id, response } => {
                let open = self.peer_requests.try_remove(reply_id as usize);
                let PeerRequest { call, permit } = open.expect("each request of a peer gets one response");
                host.respond(permit, call, response);
            }
            Effect::Submit { io_id, partition, op } => {
                if let Err(error) = host.submit(io_id, partition, op) {
                    self.machine.on_stored(io_id, Err(error), now);
                }
            }
            Effect::Read { io_id, partition, read } => {
                if let Some(result) = host.read(io_id, partition, read) {
                    self.machine.on_stored(io_id, result.map(table_outcome), now);
                }
            }
            Effect::Reply { caller, result, attempts } => {
                let caller = self.callers.try_remove(caller as usize).expect("each request of a client gets one reply");
                host.reply(caller, result, attempts);
            }
            Effect::Logged(logged) => host.wake_log_sender(logged),
            Effect::Observe(partition, event) => host.observe(partition, event),
        }
    }
}

fn table_outcome(outcome: OpOutcome) -> TableOutcome {
    let OpOutcome::Table(outcome) = outcome else { unreachable!("an operation on a table has a table's outcome") };
    *outcome
}
