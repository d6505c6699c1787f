//! A request in flight, and the news that moves it on.

use std::cell::Cell;

use bytes::Bytes;
use dynamo_peer_link::{Class, Lost};
use dynamo_quorum::Refusal;
use dynamo_ring::{NodeId, Position};
use dynamo_store::{Applied, StoreError};
use dynamo_wire::v1::{FetchRequest, ForwardedResult, GetRequest, ReplicaRequest, UpdateRequest, replica_request};

use super::{
    get::{Get, Purpose},
    timeline::{Deed, Timeline},
    write::{Write, WriteRequest},
};
use crate::{ClientRequest, ClientResult, Host, Observation, Refused, memory::Claim};

/// The host's number for a request, below 2^[`RequestId::BITS`]. The host does not use it again while a reply to the
/// earlier request can still arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

impl RequestId {
    /// A message's number has 8 more bits for the attempt. Its top bit marks the messages of maintenance.
    pub const BITS: u32 = 55;
}

/// One attempt of a request. Attempts count from 1, so a message with the number 0 belongs to no request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt(u64);

impl Attempt {
    pub(super) fn of_message(id: u64) -> Self {
        Self(id)
    }

    /// Tells the request what happened to this attempt.
    pub(crate) fn tell(self, event: Event<'_>, host: &mut impl Host) {
        host.step(RequestId(self.0 >> u8::BITS), News { attempt: Some(self), event });
    }
}

/// Something that happened to a request.
#[derive(Debug)]
pub struct News<'a> {
    /// `None` if it concerns any attempt.
    attempt: Option<Attempt>,
    event: Event<'a>,
}

impl News<'_> {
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
        reply.map_or_else(|refusal| Self::Refused { from, refusal }, |state| Self::State { from, state })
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
    /// The request waits for news.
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
            ClientRequest::Update(update)
                if update.context.is_empty() && (update.clear || !update.remove.is_empty()) =>
            {
                let get = GetRequest { bucket: update.bucket.clone(), key: update.key.clone(), r: update.r };
                Kind::Get(Get::new(get, Purpose::Update(update)))
            }
            ClientRequest::Update(update) => Kind::Write(Write::new(WriteRequest::of_update(update, false, false))),
            ClientRequest::Restore(update) => Kind::Write(Write::new(WriteRequest::of_update(update, true, false))),
            ClientRequest::ForwardedUpdate { update, restores } => {
                Kind::Write(Write::new(WriteRequest::of_update(update, restores, true)))
            }
        };
        let caller = Some(caller);
        let timeline = wants_timeline.then(Box::default);
        let id = RequestId(0);
        let memory = Claim::default();
        Self { call: Call { id, attempts: 0, began_us: 0, deadline_us: 0, memory, caller, timeline }, kind }
    }

    /// Makes the first attempt. The host calls this before any step.
    pub fn start(&mut self, id: RequestId, host: &mut impl Host<Caller = C>) -> Progress {
        assert!(id.0 >> RequestId::BITS == 0, "the id of a request is too large");
        self.call.id = id;
        self.call.began_us = host.now_us();
        self.call.deadline_us = self.call.began_us + host.settings().deadline_us;
        let progress = match &mut self.kind {
            Kind::Get(get) => match get.attempt(&mut self.call, host) {
                Progress::Ended => get.ready_update().map_or(Progress::Ended, |update| self.write(update, host)),
                pending => pending,
            },
            Kind::Write(write) => write.attempt(&[], &mut self.call, host),
        };
        if self.call.has_timeline() && progress == Progress::Ended {
            self.explain(host);
        }
        progress
    }

    /// Takes news. News of an earlier attempt changes nothing, nor does [`News::time`] before its time.
    pub fn step(&mut self, news: News<'_>, host: &mut impl Host<Caller = C>) -> Progress {
        let late = news.attempt.is_some_and(|attempt| attempt != self.call.attempt());
        let early = matches!(news.event, Event::Time) && host.now_us() < self.next_time();
        if late || early {
            return Progress::Pending;
        }
        // The end of a stream is told to all requests, also to those that do not use it.
        let sender = news.event.sender(host.me());
        let was_open = self.call.caller.is_some();
        if self.call.has_timeline() && (news.attempt.is_some() || sender.is_some_and(|id| self.awaited().contains(&id)))
        {
            self.call.heard(&news.event, host);
        }
        let progress = match &mut self.kind {
            Kind::Get(get) => match get.step(news.event, &mut self.call, host) {
                Progress::Ended => get.ready_update().map_or(Progress::Ended, |update| self.write(update, host)),
                pending => pending,
            },
            Kind::Write(write) => write.step(news.event, &mut self.call, host),
        };
        if was_open && self.call.caller.is_none() && host.now_us() - self.call.began_us >= host.settings().slow_us {
            self.report_slow(sender, host);
        }
        if self.call.has_timeline() && progress == Progress::Ended {
            self.explain(host);
        }
        progress
    }

    /// Turns the get into the update that it has read for.
    #[cold]
    fn write(&mut self, update: Box<UpdateRequest>, host: &mut impl Host<Caller = C>) -> Progress {
        let mut write = Write::new(WriteRequest::of_update(update, false, false));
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
        let late = &Some(self.awaited()).filter(|silent| !silent.is_empty()).unwrap_or(Vec::from_iter(last_sender));
        let partition = host.ring().partitions().partition_of(Position::of(key)).0;
        host.observe(Observation::Slow {
            operation,
            bucket,
            partition,
            took_us: host.now_us() - self.call.began_us,
            late,
        });
    }

    #[cold]
    fn explain(&mut self, host: &mut impl Host<Caller = C>) {
        let Some((mut timeline, caller)) = self.call.timeline.take().zip(self.call.caller.take()) else { return };
        timeline.gave_up(&self.awaited(), host);
        host.explain(caller, timeline.response.expect("a request has an answer when it ends"), timeline.events);
    }

    /// When the request next needs [`News::time`].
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

    /// Whether there are numbers left for a retry. One retry takes at most three: it may read and forward first.
    pub fn has_attempts_left(&self) -> bool {
        self.attempts <= u8::MAX - 3
    }

    /// How long the request has lasted. `None` if it may not wait for memory any more.
    pub fn patient_for_us<H: Host<Caller = C>>(&self, host: &H) -> Option<u64> {
        let caller = self.caller.as_ref()?;
        let passed_us = host.now_us() - self.began_us;
        let is_answered = self.timeline.as_ref().is_some_and(|timeline| timeline.response.is_some());
        (!is_answered && passed_us < H::timeout_us(caller)).then_some(passed_us)
    }

    pub fn has_timeline(&self) -> bool {
        self.timeline.is_some()
    }

    /// Adds to the timeline, if there is one.
    #[inline]
    pub fn did(&mut self, deed: Deed, host: &impl Host) {
        if let Some(timeline) = &mut self.timeline {
            timeline.did(deed, host);
        }
    }

    /// The same for a reply.
    #[inline]
    pub fn heard(&mut self, event: &Event<'_>, host: &impl Host) {
        if let Some(timeline) = &mut self.timeline {
            timeline.heard(event, host);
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
        host.send(to, Class::Foreground, request).map_err(|_| {
            self.heard(&Event::Refused { from: to, refusal: Refusal::Unreachable }, host);
            Refusal::Unreachable
        })
    }

    pub fn answer(&mut self, response: ClientResult, host: &mut impl Host<Caller = C>) {
        if let Some(timeline) = &mut self.timeline {
            timeline.answered(response, host);
        } else if let Some(caller) = self.caller.take() {
            host.answer(caller, response);
        }
    }

    /// Ends the request with an error.
    pub fn fail(&mut self, refused: Refused, host: &mut impl Host<Caller = C>) -> Progress {
        self.answer(Err(refused), host);
        Progress::Ended
    }
}
