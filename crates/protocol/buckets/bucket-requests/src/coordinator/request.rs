//! A request in flight, and the events that move it on.
//!
//! A [`Request`] is a get or a write, together with a [`Call`]: the part that both have in common. This module drops
//! the events of earlier attempts, and passes the others on.

use std::cell::Cell;

use bytes::Bytes;
use dynamo_peer_link::{Class, Lost};
use dynamo_quorum::Refusal;
use dynamo_ring::{NodeId, Position};
use dynamo_store::{Applied, StoreError};
use dynamo_wire::v1::{FetchRequest, ForwardedResult, GetRequest, ReplicaRequest, UpdateRequest, replica_request};

use super::{
    get::{Get, Purpose},
    timeline::{Timeline, TimelineStep},
    write::{Write, WriteRequest},
};
use crate::{ClientRequest, ClientResult, Host, Observation, Refused, memory::Claim};

/// One retry takes at most so many numbers of attempts: it may read and forward first.
const ATTEMPTS_PER_RETRY_MAX: u8 = 3;

/// The host's number for a request, below 2^[`RequestId::BITS`]. The host does not use it again while a reply to the
/// earlier request can still arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

impl RequestId {
    /// A message's number has 8 more bits for the attempt. Its top bit marks the messages of maintenance.
    pub const BITS: u32 = 55;
}

/// One attempt of a request: the request's id, and the attempt's count in the low 8 bits. It is the number of the
/// attempt's messages. Attempts count from 1, so a message with the number 0 belongs to no request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt(u64);

impl Attempt {
    pub(super) fn of_message(id: u64) -> Self {
        Self(id)
    }

    /// Passes an event of this attempt to its request.
    pub(crate) fn deliver(self, event: Event<'_>, host: &mut impl Host) {
        host.step(RequestId(self.0 >> u8::BITS), RequestEvent { attempt: Some(self), event });
    }
}

/// Something that happened to a request.
#[derive(Debug)]
pub struct RequestEvent<'a> {
    /// `None` if it concerns any attempt.
    attempt: Option<Attempt>,
    event: Event<'a>,
}

impl RequestEvent<'_> {
    /// The time of [`Request::next_time`] has come.
    pub fn time() -> Self {
        Self { attempt: None, event: Event::Time }
    }

    /// The foreground stream to `peer` has ended. The peer will not reply to anything that was sent so far.
    pub fn peer_lost(peer: NodeId, lost: Lost) -> Self {
        // A peer that closed the stream in order has begun none of these requests.
        let refusal = if lost == Lost::Ended { Refusal::Stopping } else { Refusal::Unreachable };
        Self { attempt: None, event: Event::Refused { from: peer, refusal } }
    }
}

/// A replica's versions of a key, and their digest. The bytes are empty if only the digest was asked for. `None` if the
/// replica has no record.
pub(crate) type ReplicaState = Option<(Bytes, u64)>;

#[derive(Debug)]
pub(crate) enum Event<'a> {
    Time,
    /// The store is about to make a version, whose state has this size. It does so only if the request grants it.
    Growing {
        bytes: usize,
        granted: &'a Cell<bool>,
    },
    /// The version has its dot, and this node's operating system has it.
    Minted(&'a Applied),
    /// This node's store has failed to write.
    NotStored(&'a StoreError),
    /// A replica has the write.
    Acked {
        from: NodeId,
        durable: bool,
    },
    /// A replica has answered a read.
    State {
        from: NodeId,
        state: ReplicaState,
    },
    /// A replica has refused, or will not answer.
    Refused {
        from: NodeId,
        refusal: Refusal,
    },
    /// A replica has answered a forwarded write.
    Coordinated {
        from: NodeId,
        result: ForwardedResult,
    },
}

impl Event<'_> {
    /// A replica's reply to a read.
    pub fn of_read(from: NodeId, reply: Result<ReplicaState, Refusal>) -> Self {
        match reply {
            Ok(state) => Self::State { from, state },
            Err(refusal) => Self::Refused { from, refusal },
        }
    }

    /// The node that the event comes from.
    pub(super) fn sender(&self, me: NodeId) -> Option<NodeId> {
        match *self {
            Self::Time => None,
            Self::Growing { .. } | Self::Minted(_) | Self::NotStored(_) => Some(me),
            Self::Acked { from, .. }
            | Self::State { from, .. }
            | Self::Refused { from, .. }
            | Self::Coordinated { from, .. } => Some(from),
        }
    }
}

/// Whether the host still has to keep a request. A request may go on after its response, to repair and to keep hints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum Progress {
    /// The request waits for an event.
    Pending,
    /// The request can be dropped.
    Ended,
}

/// A request that this node coordinates. `C` is [`Host::Caller`].
pub struct Request<C> {
    call: Call<C>,
    kind: Kind,
}

#[allow(clippy::large_enum_variant, reason = "a box would cost an allocation for each request")]
enum Kind {
    Get(Get),
    Write(Write),
}

impl<C> Request<C> {
    pub(super) fn new(request: ClientRequest, wants_timeline: bool, caller: C) -> Self {
        let kind = match request {
            ClientRequest::Get(get) => Kind::Get(Get::new(get, Purpose::Values)),
            ClientRequest::Put(put) => Kind::Write(Write::new(put.into())),
            ClientRequest::Delete(delete) => Kind::Write(Write::new(delete.into())),
            ClientRequest::Forwarded(put) => Kind::Write(Write::new(put.into())),
            ClientRequest::Fetch(FetchRequest { bucket, key, r }) => {
                Kind::Get(Get::new(GetRequest { bucket, key, r }, Purpose::Fetch))
            }
            // A removal needs a context, which only a read gives (BUCKETS.md, "Sets, maps and counters", rule 7).
            ClientRequest::Update(update)
                if update.context.is_empty() && (update.clear || !update.remove.is_empty()) =>
            {
                let get = GetRequest { bucket: update.bucket.clone(), key: update.key.clone(), r: update.r };
                Kind::Get(Get::new(get, Purpose::Update(update)))
            }
            ClientRequest::Update(update) => Kind::Write(Write::new(WriteRequest::of_update(update, false))),
            ClientRequest::Restore(update) => Kind::Write(Write::new(WriteRequest::of_update(update, true))),
            ClientRequest::ForwardedUpdate { update, restores } => {
                Kind::Write(Write::new(WriteRequest::of_forwarded_update(update, restores)))
            }
        };
        // `start` sets the id and the times.
        let call = Call {
            id: RequestId(0),
            attempts: 0,
            began_us: 0,
            deadline_us: 0,
            memory: Claim::default(),
            caller: Some(caller),
            timeline: wants_timeline.then(Box::default),
        };
        Self { call, kind }
    }

    /// Makes the first attempt. The host calls this before any step.
    pub fn start(&mut self, id: RequestId, host: &mut impl Host<Caller = C>) -> Progress {
        assert!(id.0 >> RequestId::BITS == 0, "the id of a request is too large");
        self.call.id = id;
        self.call.began_us = host.now_us();
        self.call.deadline_us = self.call.began_us + host.settings().deadline_us;

        let progress = match &mut self.kind {
            Kind::Get(get) => match get.attempt(&mut self.call, host) {
                Progress::Ended => get.ready_update().map_or(Progress::Ended, |update| self.begin_update(update, host)),
                pending => pending,
            },
            Kind::Write(write) => write.attempt(&[], &mut self.call, host),
        };
        if self.call.has_timeline() && progress == Progress::Ended {
            self.explain(host);
        }
        progress
    }

    /// Takes an event. One of an earlier attempt changes nothing, nor does [`RequestEvent::time`] before its time.
    pub fn step(&mut self, event: RequestEvent<'_>, host: &mut impl Host<Caller = C>) -> Progress {
        let late = event.attempt.is_some_and(|attempt| attempt != self.call.attempt());
        let early = matches!(event.event, Event::Time) && host.now_us() < self.next_time();
        if late || early {
            return Progress::Pending;
        }

        let sender = event.event.sender(host.me());
        // All requests hear of the end of a stream. A timeline shows it only if its request waits for that peer.
        if self.call.has_timeline()
            && (event.attempt.is_some() || sender.is_some_and(|id| self.awaited().contains(&id)))
        {
            self.call.record_event(&event.event, host);
        }

        let was_open = self.call.caller.is_some();
        let progress = match &mut self.kind {
            Kind::Get(get) => match get.step(event.event, &mut self.call, host) {
                Progress::Ended => get.ready_update().map_or(Progress::Ended, |update| self.begin_update(update, host)),
                pending => pending,
            },
            Kind::Write(write) => write.step(event.event, &mut self.call, host),
        };

        let has_just_answered = was_open && self.call.caller.is_none();
        if has_just_answered && host.now_us() - self.call.began_us >= host.settings().slow_us {
            self.report_slow(sender, host);
        }
        if self.call.has_timeline() && progress == Progress::Ended {
            self.explain(host);
        }
        progress
    }

    /// Turns the get into the update that it has read for.
    #[cold]
    fn begin_update(&mut self, update: Box<UpdateRequest>, host: &mut impl Host<Caller = C>) -> Progress {
        let mut write = Write::new(WriteRequest::of_update(update, false));
        let progress = write.attempt(&[], &mut self.call, host);
        self.kind = Kind::Write(write);
        progress
    }

    /// The nodes whose replies are missing.
    fn awaited(&self) -> Vec<NodeId> {
        match &self.kind {
            Kind::Get(get) => get.awaited(),
            Kind::Write(write) => write.awaited(),
        }
    }

    #[cold]
    fn report_slow(&self, last_sender: Option<NodeId>, host: &mut impl Host) {
        let (operation, bucket, key) = match &self.kind {
            Kind::Get(Get { request, .. }) => ("get", &request.bucket, &request.key),
            Kind::Write(Write { request, .. }) => ("put", &request.bucket, &request.key),
        };
        // A node that stood in for a silent one has replied last, and is not to blame.
        let mut late = self.awaited();
        if late.is_empty() {
            late.extend(last_sender);
        }
        let partition = host.ring().partitions().partition_of(Position::of(key)).0;
        host.observe(Observation::Slow {
            operation,
            bucket,
            partition,
            took_us: host.now_us() - self.call.began_us,
            late: &late,
        });
    }

    /// Answers a caller that has asked for a timeline. That waits for the request's end, to include the late replies.
    #[cold]
    fn explain(&mut self, host: &mut impl Host<Caller = C>) {
        let Some((mut timeline, caller)) = self.call.timeline.take().zip(self.call.caller.take()) else { return };
        timeline.record_silence(&self.awaited(), host);
        host.explain(caller, timeline.response.expect("a request has an answer when it ends"), timeline.events);
    }

    /// When the request next needs [`RequestEvent::time`].
    pub fn next_time(&self) -> u64 {
        let next = match &self.kind {
            Kind::Get(get) => get.next_time(),
            Kind::Write(write) => write.next_time(),
        };
        next.unwrap_or(self.call.deadline_us)
    }
}

/// What every kind of request has: its number, its deadline, and a caller that is answered once.
pub(super) struct Call<C> {
    id: RequestId,
    attempts: u8,
    began_us: u64,
    /// No attempt is scheduled after this time.
    pub deadline_us: u64,
    pub memory: Claim,
    caller: Option<C>,
    timeline: Option<Box<Timeline>>,
}

impl<C> Call<C> {
    pub fn attempt(&self) -> Attempt {
        Attempt(self.id.0 << u8::BITS | u64::from(self.attempts))
    }

    /// From now on, replies to earlier messages are ignored.
    pub fn next_attempt(&mut self) {
        self.attempts += 1;
    }

    /// Whether there are numbers left for a retry.
    pub fn has_attempts_left(&self) -> bool {
        self.attempts <= u8::MAX - ATTEMPTS_PER_RETRY_MAX
    }

    /// How long the request has lasted. `None` if it may not wait for memory any more.
    pub fn waiting_time_us<H: Host<Caller = C>>(&self, host: &H) -> Option<u64> {
        let caller = self.caller.as_ref()?;
        let passed_us = host.now_us() - self.began_us;
        let is_answered = self.timeline.as_ref().is_some_and(|timeline| timeline.response.is_some());
        (!is_answered && passed_us < H::timeout_us(caller)).then_some(passed_us)
    }

    pub fn has_timeline(&self) -> bool {
        self.timeline.is_some()
    }

    /// Adds a step of the coordinator to the timeline, if there is one.
    #[inline]
    pub fn record_step(&mut self, step: TimelineStep, host: &impl Host) {
        if let Some(timeline) = &mut self.timeline {
            timeline.record_step(step, host);
        }
    }

    /// Adds a reply to the timeline, if there is one.
    #[inline]
    pub fn record_event(&mut self, event: &Event<'_>, host: &impl Host) {
        if let Some(timeline) = &mut self.timeline {
            timeline.record_event(event, host);
        }
    }

    /// Sends a message of the present attempt to a peer.
    pub fn send(
        &mut self,
        to: NodeId,
        epoch: u64,
        request: replica_request::Request,
        host: &mut impl Host,
    ) -> Result<(), Refusal> {
        let request = ReplicaRequest { id: self.attempt().0, epoch, request: Some(request) };
        if host.send(to, Class::Foreground, request).is_err() {
            self.record_event(&Event::Refused { from: to, refusal: Refusal::Unreachable }, host);
            return Err(Refusal::Unreachable);
        }
        Ok(())
    }

    /// Answers the caller, unless it has its response already.
    pub fn answer(&mut self, response: ClientResult, host: &mut impl Host<Caller = C>) {
        if let Some(timeline) = &mut self.timeline {
            timeline.record_response(response, host);
        } else if let Some(caller) = self.caller.take() {
            host.respond(caller, response);
        }
    }

    /// Ends the request with an error.
    pub fn fail(&mut self, refused: Refused, host: &mut impl Host<Caller = C>) -> Progress {
        self.answer(Err(refused), host);
        Progress::Ended
    }
}
