//! Replicates a write that this node coordinates (§4.5, 4.6): creates the version, sends it to the other replicas, and
//! keeps hints for the replicas that miss it.
//!
//! The order matters for safety. First the version gets its dot and reaches this node's operating system. Then it goes
//! to the other replicas, while this node's own `fsync` is still running.
//!
//! A write keeps its version in later attempts. A second version could come back as a sibling of a value that had
//! replaced the first. [`Resend`] says what may be sent again (BUCKETS.md, "Quorums and hints").

use bytes::Bytes;
use dynamo_quorum::{Candidate, Found, NotEnough, Put, PutEffect, PutEffects, PutSettings, Refusal, Resend};
use dynamo_ring::NodeId;
use dynamo_store::{Applied, Op, Read, StoreError};
use dynamo_version::{Causality, Dot, Payload, Size, Timestamp, Update};
use smallvec::SmallVec;

use super::{
    Event, Progress,
    request::Call,
    retry,
    target::{Target, quorum},
    timeline::TimelineStep,
    write::Next,
};
use crate::{
    ClientResponse, Host, NodeContext, Observation, Refused, Waiter,
    buckets::BucketSettings,
    errors::{not_enough, refusal_of_store, refused_by_store, retry_abandoned},
    memory::when_sent,
    preference_list::{candidates, use_reserves},
    waiter::Written,
};

/// What the store is to make.
pub(super) enum Minting {
    Version(Payload),
    /// With the key's limits.
    Update(Box<Update>, Size),
}

impl Minting {
    #[inline]
    pub fn deletes(&self) -> bool {
        match self {
            Self::Version(payload) => matches!(payload, Payload::Tombstone),
            Self::Update(update, _) => update.deletes(),
        }
    }
}

/// The causal history that the writer has seen, from its context.
pub(super) struct WriterContext {
    pub seen: Causality,
    /// The latest timestamp in that history.
    pub latest: Timestamp,
}

/// A write that this node coordinates, from the creation of its version on.
pub(super) struct Replication {
    target: Target,
    quorum: Put,
    /// The epoch under which the write was last sent, and the key's replicas in it.
    epoch: u64,
    replicas: SmallVec<NodeId, 4>,
    began_us: u64,
    deletes: bool,
    /// Empty while the stage is [`Stage::Minting`].
    version: Version,
    stage: Stage,
}

#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each write")]
enum Stage {
    /// The store creates the version.
    Minting(WriterContext),
    /// The replicas get the version, for the first time or `again`.
    Sending { again: bool },
    /// The `last` attempt has failed. The next one waits for its time.
    Waiting { due_us: u64, last: NotEnough },
    /// The store reads this node's record, to be sent under `epoch`.
    Reading { epoch: u64, last: NotEnough },
}

#[derive(Default)]
struct Version {
    /// The key's state with this version, and its digest.
    set: Bytes,
    digest: u64,
    dot: Option<Dot>,
    /// For the client: the number of values, and the sealed context.
    siblings: u32,
    context: Bytes,
}

impl Version {
    fn state(&self) -> Found {
        Found { encoded: self.set.clone(), digest: self.digest }
    }
}

impl Replication {
    /// Lets the store create the version.
    pub fn mint<H: Host>(
        target: Target,
        quorum: Put,
        candidates: &[Candidate],
        minting: Minting,
        context: WriterContext,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Self {
        let hint_for = quorum.local_hint();
        let sync = quorum.local_sync();
        if hint_for.is_some() {
            host.observe(Observation::FallbackCoordinates);
        }

        let key = target.record.clone();
        let epoch = host.ring().epoch();
        let wall_ms = host.wall_ms();
        let began_us = host.now_us();
        let deletes = minting.deletes();
        let op = match minting {
            Minting::Version(payload) => Op::Write {
                key,
                context: context.seen.clone(),
                context_ts: context.latest,
                payload,
                mode: target.bucket.mode,
                wall_ms,
                hint_for,
                epoch,
                sync,
            },
            Minting::Update(mut update, limit) => {
                update.seen = context.seen.clone();
                update.seen_latest = context.latest;
                Op::Update { key, update, limit, wall_ms, hint_for, epoch, sync }
            }
        };
        call.record_step(TimelineStep::Mint { hint_for }, host);
        host.submit(op, Waiter::Mint(call.attempt(), Written::new(host, sync, hint_for)));

        Self {
            target,
            quorum,
            epoch,
            replicas: replicas(candidates),
            began_us,
            deletes,
            version: Version::default(),
            stage: Stage::Minting(context),
        }
    }

    pub fn awaited(&self) -> impl Iterator<Item = NodeId> {
        self.quorum.awaited()
    }

    pub fn next_time(&self) -> Option<u64> {
        match self.stage {
            Stage::Minting(_) | Stage::Sending { .. } => self.quorum.next_time(),
            Stage::Waiting { due_us, .. } => Some(due_us),
            Stage::Reading { .. } => None,
        }
    }

    /// `w` is the W that the client asked for.
    pub fn step<H: Host>(&mut self, event: Event<'_>, w: u32, call: &mut Call<H::Caller>, host: &mut H) -> Next {
        Next::Stay(match (&self.stage, event) {
            (Stage::Minting(_), Event::NotStored(error)) => return not_minted(error, call, host),
            (Stage::Minting(_) | Stage::Sending { .. }, event) => self.step_quorum(event, call, host),
            (&Stage::Waiting { last, .. }, Event::Time) => self.resend(last, w, call, host),
            (Stage::Waiting { .. }, _) => Progress::Pending,
            (&Stage::Reading { epoch, last }, event) => self.on_record_read(event, epoch, last, w, call, host),
        })
    }

    /// Passes an event to the quorum, and carries out its effects.
    fn step_quorum<H: Host>(&mut self, event: Event<'_>, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let effects = &mut PutEffects::new();
        let now = host.now_us();
        match event {
            Event::Growing { bytes, granted } => {
                call.memory.note(&self.target.record, bytes, host);
                granted.set(call.memory.reserve(memory_for(bytes, host), host));
            }
            Event::Minted(applied) => {
                // Only now may the version leave this node (BUCKETS.md, "What a crash may take").
                self.on_minted(applied, host);
                self.quorum.start(now, effects);
            }
            Event::Acked { from, durable } => self.quorum.on_ack(from, durable, now, effects),
            Event::Refused { from, refusal } => self.quorum.on_refusal(from, refusal, now, effects),
            Event::NotStored(error) => self.quorum.on_refusal(host.me(), refusal_of_store(error), now, effects),
            Event::Time => self.quorum.on_time(now, effects),
            Event::State { .. } | Event::Coordinated { .. } => {}
        }
        self.carry_out(effects, call, host)
    }

    /// Keeps the version that the store has made, and seals the context for the client.
    fn on_minted(&mut self, applied: &Applied, host: &mut impl Host) {
        let Stage::Minting(WriterContext { seen, latest }) = &mut self.stage else { return };
        // An update gets no context. It would not cover the entries that the update has replaced.
        let context = if self.target.bucket.data_type.is_some() {
            Bytes::new()
        } else {
            if let Some(dot) = applied.dot {
                seen.insert(dot);
            }
            // A write with this context needs a later timestamp than this one.
            let latest = applied.timestamp.max(*latest);
            let context = host.contexts().seal(self.target.bucket.stored_name(), &self.target.key, seen, latest);
            host.observe(Observation::Minted { siblings: applied.siblings, context_bytes: context.len() });
            context.into()
        };

        self.version = Version {
            set: applied.set.clone(),
            digest: applied.digest,
            dot: applied.dot,
            siblings: applied.values as u32,
            context,
        };
        self.stage = Stage::Sending { again: false };
    }

    fn carry_out<H: Host>(&mut self, effects: &mut PutEffects, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let mut next = 0;
        let mut progress = Progress::Pending;
        let mut retry = None;
        // An effect may add further ones.
        while let Some(&effect) = effects.get(next) {
            next += 1;
            match effect {
                PutEffect::Send { to, hint_for, sync } => {
                    if let Err(refusal) = self.send(to, hint_for, sync, call, host) {
                        self.quorum.on_refusal(to, refusal, host.now_us(), effects);
                    }
                }
                PutEffect::KeepHint { hint_for } => self.keep_hint(hint_for, call, host),
                PutEffect::Acknowledge { acks, hinted } => {
                    host.observe(Observation::Acknowledged { took_us: host.now_us() - self.began_us, acks, hinted });
                    let context = std::mem::take(&mut self.version.context);
                    let siblings = self.version.siblings;
                    call.answer(Ok(ClientResponse::Written { context, siblings }), host);
                    // A slow replica must not keep other requests waiting. The host bounds what it queues for each.
                    call.memory.release();
                }
                PutEffect::Fail(error) => {
                    // The store has the write already, or it is in the store's queue.
                    let last = NotEnough { begun: true, ..error };
                    // Only a write that has its version can be sent again.
                    if matches!(self.stage, Stage::Sending { .. }) {
                        retry = retry::after_failure(&last, call, host).map(|due_us| (due_us, last));
                    }
                    if retry.is_none() {
                        host.observe(Observation::WriteFailed(&last));
                        call.answer(Err(not_enough(&last)), host);
                    }
                }
                PutEffect::Finished => progress = Progress::Ended,
            }
        }
        let Some((due_us, last)) = retry else { return progress };
        self.stage = Stage::Waiting { due_us, last };
        Progress::Pending
    }

    fn send<H: Host>(
        &self,
        to: NodeId,
        hint_for: Option<NodeId>,
        sync: bool,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Result<(), Refusal> {
        host.observe(Observation::WriteSent { to, hint_for, sync });
        call.record_step(TimelineStep::Write { to, hint_for }, host);
        if to != host.me() {
            return call.send(to, self.epoch, self.target.merge_there(self.version.state(), hint_for, sync), host);
        }
        let op = self.target.merge_here(self.version.state(), hint_for, sync, self.epoch);
        host.submit(op, Waiter::Write(call.attempt(), Written::new(host, sync, hint_for)));
        Ok(())
    }

    /// Keeps a hint for `replica`, which misses the write (§4.6). If this node's own record has the write, a note that
    /// refers to it is enough. A coordinator that is no replica has no such record, only its hint for another replica,
    /// so it keeps a copy. A repeated write keeps a copy too: by now the partition may have moved to other nodes. A
    /// node never keeps a hint for itself.
    fn keep_hint<H: Host>(&self, replica: NodeId, call: &mut Call<H::Caller>, host: &mut H) {
        if replica == host.me() {
            return;
        }
        let copy = self.quorum.local_hint().is_some() || matches!(self.stage, Stage::Sending { again: true });
        host.observe(Observation::KeepsHint { replica, copy });
        call.record_step(TimelineStep::KeepHint(replica), host);
        let op = if copy {
            self.target.merge_here(self.version.state(), Some(replica), false, self.epoch)
        } else {
            Op::KeepHint { target: replica, key: self.target.record.clone() }
        };
        host.submit(op, Waiter::KeptHint(replica));
    }

    /// Decides what the next attempt may send. It must not bring back a key whose tombstone was collected meanwhile.
    fn resend<H: Host>(&mut self, last: NotEnough, w: u32, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        let epoch = host.ring().epoch();
        let replicas = host.ring().preference_list(self.target.record.partition());
        match Resend::of((self.epoch, &self.replicas), (epoch, &replicas), host.me()) {
            Resend::AsMade => self.send_again(last, w, call, host),
            Resend::FromRecord => {
                call.next_attempt();
                let key = self.target.record.clone();
                let mode = self.target.bucket.mode;
                // The highest epoch passes every fence.
                let read = Read::State { key, hints: SmallVec::new(), mode, epoch: u64::MAX, digest_only: false };
                host.read(read, Waiter::Read(call.attempt()));
                self.stage = Stage::Reading { epoch, last };
                Progress::Pending
            }
            Resend::Nothing => {
                let why = "this node can't tell whether the version was written over since; read the key";
                call.fail(retry_abandoned(&last, why), host)
            }
        }
    }

    /// This node has read its own record under `epoch`. The write goes on if that record still covers its version.
    fn on_record_read<H: Host>(
        &mut self,
        event: Event<'_>,
        epoch: u64,
        last: NotEnough,
        w: u32,
        call: &mut Call<H::Caller>,
        host: &mut H,
    ) -> Progress {
        let why = match event {
            // A stream to a peer has ended, which does not concern this read.
            Event::Refused { from, .. } if from != host.me() => return Progress::Pending,
            // What was read under one epoch must not be sent under a later one: it may have been collected since.
            Event::State { .. } if epoch != host.ring().epoch() => match retry::after_seal(call, host) {
                Some(due_us) => {
                    self.stage = Stage::Waiting { due_us, last };
                    return Progress::Pending;
                }
                None => "the ring has changed once more; read the key",
            },
            Event::State { state: Some((set, digest)), .. } if Resend::knows(&set, self.version.dot) => {
                self.version.set = set;
                self.version.digest = digest;
                return self.send_again(last, w, call, host);
            }
            Event::Time => "this node's disk did not answer in time; read the key",
            _ => "this node's own record does not have the version any more; read the key",
        };
        call.fail(retry_abandoned(&last, why), host)
    }

    /// Sends the version to the replicas of the present ring.
    fn send_again<H: Host>(&mut self, last: NotEnough, w: u32, call: &mut Call<H::Caller>, host: &mut H) -> Progress {
        call.next_attempt();
        host.observe(Observation::Resent { from_record: matches!(self.stage, Stage::Reading { .. }) });
        let bucket = &self.target.bucket;
        let now = host.now_us();
        let mut candidates = candidates(host, self.target.record.partition(), bucket.strict);
        if self.deletes {
            use_reserves(&mut candidates, &[]);
        }
        let quorum = put_settings(bucket, w, call.deadline_us.saturating_sub(now), host).and_then(|settings| {
            Put::again(host.me(), &candidates, settings, last.holding, now).map_err(|error| not_enough(&error))
        });
        self.quorum = match quorum {
            Ok(quorum) => quorum,
            Err(refused) => return call.fail(retry_abandoned(&last, &refused.message), host),
        };

        self.epoch = host.ring().epoch();
        self.replicas = replicas(&candidates);
        self.stage = Stage::Sending { again: true };
        let effects = &mut PutEffects::new();
        self.quorum.start(now, effects);
        self.carry_out(effects, call, host)
    }
}

/// The store has returned no version that could be sent. The write begins again if the obstacle will pass.
fn not_minted<H: Host>(error: &StoreError, call: &mut Call<H::Caller>, host: &mut H) -> Next {
    if matches!(error, StoreError::NoMemory) {
        return Next::AwaitMemory;
    }
    if matches!(error, StoreError::Sealed { .. })
        && let Some(due_us) = retry::after_seal(call, host)
    {
        return Next::BeginAgain { due_us };
    }
    host.observe(Observation::NotMinted);
    Next::Stay(call.fail(refused_by_store(error), host))
}

/// The memory of a write whose state has this size.
#[inline]
pub(super) fn memory_for(state_bytes: usize, node: &impl NodeContext) -> usize {
    when_sent(state_bytes, node.ring().replicas().saturating_sub(1))
}

/// The quorum of an attempt that may take `deadline_us`. `w` is the W that the client asked for.
pub(super) fn put_settings(
    bucket: &BucketSettings,
    w: u32,
    deadline_us: u64,
    node: &impl NodeContext,
) -> Result<PutSettings, Refused> {
    Ok(PutSettings {
        w: quorum('W', w, bucket.w, node.ring().n())?,
        sloppy: !bucket.strict,
        durability: node.settings().durability,
        replica_timeout_us: node.settings().replica_us,
        deadline_us: deadline_us + node.grace_us(),
    })
}

fn replicas(candidates: &[Candidate]) -> SmallVec<NodeId, 4> {
    candidates.iter().filter(|candidate| candidate.replica).map(|candidate| candidate.node).collect()
}
