//! Coordinates a put, a delete or an update (§4.5): checks it, and forwards it to a replica or replicates it from here.
//!
//! This module decides where a write is coordinated. `forward` and `replicate` carry that out.

use std::mem::take;

use bytes::Bytes;
use dynamo_quorum::{Candidate, NodeState, Put};
use dynamo_ring::NodeId;
use dynamo_version::{Context, Mode, Payload};
use dynamo_wire::v1::{
    DeleteRequest, ErrorCode, ForwardedPut, ForwardedUpdate, PutRequest, UpdateRequest, replica_request::Request,
};
use smallvec::SmallVec;

use super::{
    Event, Progress,
    forward::{self, Forward},
    replicate::{Minting, Replication, WriterContext, memory_for, put_settings},
    request::Call,
    retry,
    target::Target,
};
use crate::{
    Host, NodeContext, Observation, Refused,
    errors::{bad_context, not_enough},
    memory::UNCOUNTED_BYTES,
    preference_list::{Candidates, candidates, use_reserves},
    types,
};

/// Room for what a state has beside its values.
const VERSION_BYTES: usize = 512;

/// A write from a client or a peer.
pub(super) struct WriteRequest {
    pub bucket: String,
    pub key: Bytes,
    change: Change,
    pub context: Bytes,
    pub w: u32,
    /// The write was forwarded before. This node then coordinates it, even if another node is better placed, so that a
    /// write can't go in circles.
    forwarded: bool,
}

enum Change {
    Put(Bytes),
    Delete,
    /// Its bucket, key and context are taken out.
    Update {
        update: Box<UpdateRequest>,
        restores: bool,
    },
}

/// A write, over all its attempts.
pub(super) struct Write {
    pub request: WriteRequest,
    state: State,
}

#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each request")]
enum State {
    /// No node has a version of the write yet.
    Waiting {
        due_us: u64,
    },
    Forwarding(Forward),
    Replicating(Replication),
}

/// What follows a step of a write.
pub(super) enum Next {
    /// The write stays in its state, or ends.
    Stay(Progress),
    /// An epoch switch came before the version. The write begins again at this time.
    BeginAgain { due_us: u64 },
    /// The write has no version, and begins again once there is memory for it.
    AwaitMemory,
    /// No replica took the forwarded write. These replicas have reported a full disk.
    CoordinateHere { full: SmallVec<NodeId, 4> },
}

impl Write {
    pub fn new(request: WriteRequest) -> Self {
        Self { request, state: State::Waiting { due_us: 0 } }
    }

    pub fn next_time(&self) -> Option<u64> {
        match &self.state {
            State::Waiting { due_us } => Some(*due_us),
            State::Forwarding(forward) => Some(forward.deadline_us),
            State::Replicating(replication) => replication.next_time(),
        }
    }

    pub fn awaited(&self) -> Vec<NodeId> {
        match &self.state {
            State::Waiting { .. } => Vec::new(),
            State::Forwarding(forward) => Vec::from_iter(forward.awaited()),
            State::Replicating(replication) => replication.awaited().collect(),
        }
    }

    pub fn step<H: Host>(&mut self, event: Event<'_>, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let next = match &mut self.state {
            State::Waiting { .. } if matches!(event, Event::Time) => return self.attempt(&[], call, host),
            State::Waiting { .. } => return Progress::Pending,
            State::Forwarding(forward) => forward.step(event, &self.request, call, host),
            State::Replicating(replication) => replication.step(event, self.request.w, call, host),
        };
        self.transition(next, call, host)
    }

    fn transition<H: Host>(&mut self, next: Next, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        match next {
            Next::Stay(progress) => progress,
            Next::BeginAgain { due_us } => {
                self.state = State::Waiting { due_us };
                Progress::Pending
            }
            Next::AwaitMemory => match retry::for_memory(call, host) {
                Some(due_us) if self.request.may_wait() => self.transition(Next::BeginAgain { due_us }, call, host),
                _ => call.fail(Refused::no_memory(), host),
            },
            Next::CoordinateHere { .. } if !is_member(host) => call.fail(no_member(host), host),
            Next::CoordinateHere { full } => {
                // The write must not be forwarded again, and it gets a whole deadline here.
                self.request.forwarded = true;
                call.deadline_us = host.now_us() + host.settings().deadline_us;
                self.attempt(&full, call, host)
            }
        }
    }

    /// Begins an attempt.
    ///
    /// `full` lists replicas that have just reported a full disk, which gossip may not know yet. If the other nodes are
    /// too few, the client learns that nothing was written. Otherwise this node would create a version first, and
    /// these replicas would then refuse it.
    pub fn attempt<H: Host>(&mut self, full: &[NodeId], call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        // After a wait for memory, this reserves all that the request has needed before.
        if !call.memory.reserve(0, host) {
            return self.transition(Next::AwaitMemory, call, host);
        }
        call.next_attempt();
        match self.route(full, call, host) {
            Ok(next) => self.transition(next, call, host),
            Err(refused) => call.fail(refused, host),
        }
    }

    /// Checks the write against the present ring, and then forwards it or begins to mint its version.
    fn route<H: Host>(&mut self, full: &[NodeId], call: &mut Call<H::Caller>, host: &mut H) -> Result<Next, Refused> {
        let request = &self.request;
        let me = host.me();
        let target = Target::new(&request.bucket, &request.key, host)?;
        let settings = put_settings(&target.bucket, request.w, host.settings().deadline_us, host)?;
        let mut minting = request.check(&target, host)?;
        let context = request.open_context(&target, &mut minting, host)?;
        let deletes = minting.deletes();
        let mut candidates = write_candidates(&target, full, deletes, host);

        let is_writable_replica = |candidate: &Candidate| candidate.node == me && forward::can_coordinate(candidate);
        if !candidates.iter().any(is_writable_replica) {
            // A node that has left the ring also forwards writes that were forwarded to it. Their senders have not
            // heard yet that it left.
            if (!request.forwarded || !is_member(host)) && candidates.iter().any(forward::can_coordinate) {
                let mut forward = Forward::new(&candidates, host);
                let next = forward.send(request, call, host);
                self.state = State::Forwarding(forward);
                return Ok(next);
            }
            if !is_member(host) {
                return Err(no_member(host));
            }
        }

        // This node coordinates.
        if deletes {
            use_reserves(&mut candidates, full);
        }
        let quorum = Put::new(me, &candidates, settings, true, host.now_us()).map_err(|error| {
            host.observe(Observation::WriteFailed(&error));
            not_enough(&error)
        })?;
        let expected_bytes = host.known_size(&target.record) + request.bytes() + VERSION_BYTES;
        if !call.memory.reserve(memory_for(expected_bytes, host), host) {
            return Ok(Next::AwaitMemory);
        }
        self.state = State::Replicating(Replication::mint(target, quorum, &candidates, minting, context, call, host));
        Ok(Next::Stay(Progress::Pending))
    }
}

/// The nodes that may coordinate a write, or store it. The replicas in `full` take no writes.
#[inline]
fn write_candidates(target: &Target, full: &[NodeId], deletes: bool, host: &mut impl Host) -> Candidates {
    let mut candidates = candidates(host, target.record.partition(), target.bucket.strict);
    for candidate in candidates.iter_mut().filter(|candidate| full.contains(&candidate.node)) {
        candidate.state = NodeState::ReadOnly;
    }
    // A deletion may use a disk's reserve. But a replica with room goes first as the coordinator, because the others
    // may take nothing at all.
    if deletes && !candidates.iter().any(forward::can_coordinate) {
        use_reserves(&mut candidates, full);
    }
    candidates
}

#[cold]
fn without_shares() -> Refused {
    let message = "the context is from before the cluster's upgrade, and does not say how much of the counter was \
                   read: nothing was deleted; get the key again";
    Refused::new(ErrorCode::BadContext, message)
}

fn is_member(node: &impl NodeContext) -> bool {
    node.ring().member(node.me()).is_some()
}

/// The error of a node that has left the ring or has not joined yet. It can't keep hints for replicas that are down,
/// because no node would accept them.
fn no_member(host: &mut impl Host) -> Refused {
    host.observe(Observation::NoMember);
    let message = "this node is no member of the ring and keeps no write for homes that do not answer: nothing was \
                   written; ask a member";
    Refused::new(ErrorCode::NotReady, message)
}

impl WriteRequest {
    /// `restores` says that the update writes a key back.
    pub fn of_update(mut update: Box<UpdateRequest>, restores: bool) -> Self {
        let bucket = take(&mut update.bucket);
        let key = take(&mut update.key);
        let context = take(&mut update.context);
        Self { bucket, key, context, w: update.w, change: Change::Update { update, restores }, forwarded: false }
    }

    pub fn of_forwarded_update(update: Box<UpdateRequest>, restores: bool) -> Self {
        Self { forwarded: true, ..Self::of_update(update, restores) }
    }

    /// The bytes that it adds to the record.
    fn bytes(&self) -> usize {
        match &self.change {
            Change::Put(value) => value.len(),
            Change::Delete => 0,
            Change::Update { update, .. } => update.written_bytes(),
        }
    }

    /// Whether the write may wait for memory. A client's listener counts its value meanwhile. Nothing counts that of a
    /// peer, so only a small one may wait.
    fn may_wait(&self) -> bool {
        !self.forwarded || self.bytes() <= UNCOUNTED_BYTES
    }

    /// The message that makes a replica coordinate it.
    pub fn for_replica(&self) -> Request {
        let bucket = self.bucket.clone();
        let key = self.key.clone();
        let context = self.context.clone();
        let w = self.w;
        let (value, tombstone) = match &self.change {
            Change::Put(value) => (value.clone(), false),
            Change::Delete => (Bytes::new(), true),
            Change::Update { update, restores } => {
                let update = Some(Box::new(UpdateRequest { bucket, key, context, ..(**update).clone() }));
                return Request::Update(ForwardedUpdate { update, restores: *restores });
            }
        };
        Request::Put(ForwardedPut { bucket, key, value, tombstone, context, w })
    }

    /// Checks that the change fits the bucket.
    fn check(&self, Target { bucket, .. }: &Target, node: &impl NodeContext) -> Result<Minting, Refused> {
        match &self.change {
            Change::Update { update, restores } => {
                let limit = types::check(update, *restores, bucket, node.settings())?;
                Ok(Minting::Update(Box::new(types::changes(update)), limit))
            }
            _ if bucket.data_type.is_some() => Err(types::wrong_mode(bucket)),
            Change::Put(value) => {
                node.settings().check_value(value.len())?;
                bucket.check_takes_values()?;
                Ok(Minting::Version(Payload::Value(value.clone())))
            }
            Change::Delete if self.context.is_empty() && bucket.mode == Mode::Siblings => Err(Refused::new(
                ErrorCode::BadContext,
                "a delete in a bucket that keeps siblings needs the context of a get, or it would hide versions that \
                 nobody read: nothing was deleted; get the key first",
            )),
            Change::Delete => Ok(Minting::Version(Payload::Tombstone)),
        }
    }

    /// Checks the seal of the client's context. An update that clears its key also gets the context's baselines.
    #[inline]
    fn open_context(
        &self,
        target: &Target,
        minting: &mut Minting,
        node: &impl NodeContext,
    ) -> Result<WriterContext, Refused> {
        let Context { seen, latest, baselines } = if self.context.is_empty() {
            Context::default()
        } else {
            let opened = node.contexts().open_with_baselines(target.bucket.stored_name(), &self.key, &self.context);
            opened.map_err(|error| bad_context(&error))?
        };
        if let Minting::Update(update, _) = minting
            && update.clears
        {
            // The deletion of a counter has to leave baselines (BUCKETS.md, "Sets, maps and counters", rule 14).
            if baselines.is_none() && !seen.is_empty() && types::has_baselines(&target.bucket, node) {
                return Err(without_shares());
            }
            update.baselines = baselines.unwrap_or_default();
        }
        Ok(WriterContext { seen, latest })
    }
}

impl From<PutRequest> for WriteRequest {
    fn from(PutRequest { bucket, key, value, context, w }: PutRequest) -> Self {
        Self { bucket, key, change: Change::Put(value), context, w, forwarded: false }
    }
}

impl From<DeleteRequest> for WriteRequest {
    fn from(DeleteRequest { bucket, key, context, w }: DeleteRequest) -> Self {
        Self { bucket, key, change: Change::Delete, context, w, forwarded: false }
    }
}

impl From<ForwardedPut> for WriteRequest {
    fn from(ForwardedPut { bucket, key, value, tombstone, context, w }: ForwardedPut) -> Self {
        let change = if tombstone { Change::Delete } else { Change::Put(value) };
        Self { bucket, key, change, context, w, forwarded: true }
    }
}
