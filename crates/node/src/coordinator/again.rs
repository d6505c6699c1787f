//! Tries requests again after a short obstacle, without the client noticing.
//!
//! There are two such obstacles. One is an epoch switch (§4.9): a partition that moves is sealed for some
//! milliseconds. Its homes accept nothing of the old epoch any more, and the new epoch has not arrived yet. The other
//! is broken streams to peers: a node that was paused finds all of them broken, and opens them again.
//!
//! A write that already has its version keeps it. A second version could come back as a sibling of a value that had
//! replaced the first. [`Resend`] says what may be sent again.

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use dynamo_quorum::{NotEnough, Put, Refusal, Resend};
use dynamo_ring::NodeId;
use dynamo_storage::{Outcome, Read, RecordKey};
use dynamo_version::Dot;
use dynamo_wire::v1::GetRequest;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::{Coordinator, answers::cut_short, put::Write};
use crate::{
    cluster::{View, buckets::BucketSettings},
    coordinator::reply::ReplyTo,
    store::Done,
};

/// The shortest pause before the next attempt, in microseconds. Later pauses last a quarter of the time that has
/// passed.
const PAUSE_US: u64 = 10_000;

/// On a machine that is not overloaded, a broken stream is open again after this time.
const REOPEN_US: u64 = 1_000_000;

/// A request that is tried again.
pub(super) enum Once {
    Get(GetRequest),
    /// A write that has no version yet.
    Write(Write),
    Made(Box<Made>),
}

/// A write with its version.
pub(super) struct Made {
    pub record: RecordKey,
    pub bucket: Arc<BucketSettings>,
    pub key: Bytes,
    pub set: Bytes,
    pub digest: u64,
    pub dot: Option<Dot>,
    pub siblings: u32,
    /// The sealed context for the client.
    pub context: Bytes,
    pub w: u32,
    pub began_us: u64,
    /// The epoch in which it was sent, and the key's homes at that time.
    pub epoch: u64,
    pub homes: SmallVec<[NodeId; 4]>,
    /// The result of the last attempt.
    pub last: NotEnough,
}

struct Waiting {
    what: Once,
    reply: ReplyTo,
    due_us: u64,
    /// The deadline of the request.
    until_us: u64,
}

/// Requests that wait for their next attempt. Their number is bounded by that of the requests in flight, because each
/// of them was one.
#[derive(Default)]
pub(super) struct Again(Mutex<Vec<Waiting>>);

impl Again {
    pub(super) fn len(&self) -> usize {
        self.0.lock().len()
    }
}

impl Coordinator {
    /// Whether the obstacle that kept a request from its quorum lasts only a moment.
    pub(super) fn is_passing(&self, error: &NotEnough) -> bool {
        let broke_us = self.broke_us.load(Ordering::Relaxed);
        let broke = || broke_us != 0 && self.clock.now_us() <= broke_us + REOPEN_US;
        let opening = || self.cluster.view().peers().iter().any(|peer| peer.is_to_be_connected());
        let turning = error.refusals.count(Refusal::Sealed) > 0;
        turning || (error.refusals.count(Refusal::Unreachable) > 0 && (broke() || opening()))
    }

    /// Whether there is time for another attempt.
    pub(super) fn may_try_again(&self, until_us: u64) -> bool {
        self.clock.now_us() + PAUSE_US < until_us
    }

    /// Schedules another attempt. The caller may hold an entry's lock.
    pub(super) fn try_again(&self, what: Once, reply: ReplyTo, until_us: u64) {
        self.metrics.tried_again.increment(1);
        let now = self.clock.now_us();
        let passed = now.saturating_sub(until_us.saturating_sub(self.times.deadline_us));
        let due_us = (now + PAUSE_US.max(passed / 4)).min(until_us.saturating_sub(PAUSE_US));
        self.again.0.lock().push(Waiting { what, reply, due_us, until_us });
        self.ticker.wake();
    }

    /// Starts the attempts that are due. The caller must not hold an entry's lock.
    pub(super) fn begin_again(self: &Arc<Self>, now: u64) {
        if self.again.0.lock().is_empty() {
            return;
        }
        let due: Vec<Waiting> = self.again.0.lock().extract_if(.., |waiting| waiting.due_us <= now).collect();
        for Waiting { what, reply, until_us, .. } in due {
            match what {
                Once::Get(get) => self.get_until(get, reply, until_us),
                Once::Write(write) => self.write_until(write, reply, until_us),
                Once::Made(made) => self.resend(made, reply, until_us),
            }
        }
    }

    fn resend(self: &Arc<Self>, mut made: Box<Made>, reply: ReplyTo, until_us: u64) {
        // The decision, the read and the send all use one view: what is read now must not be sent under a later epoch.
        let view = Arc::clone(&self.cluster.view());
        let (homes, me) = (view.ring.preference_list(made.record.partition()), self.cluster.me);
        match Resend::of((made.epoch, &made.homes), (view.ring.epoch(), &homes), me) {
            Resend::AsMade => self.replicate(&view, *made, reply, until_us),
            Resend::Nothing => {
                let why = "this node can't tell whether the version was written over since; read the key";
                self.refuse(cut_short(&made.last, why), reply);
            }
            Resend::FromRecord => {
                let (done, read) = oneshot::channel();
                let (key, mode) = (made.record.clone(), made.bucket.mode);
                let hints = SmallVec::new();
                self.read(Read::State { key, hints, mode, epoch: u64::MAX, digest_only: false }, Done::Task(done));
                let coordinator = self.clone();
                // Runs in a task, because this function must not wait. Epoch switches are rare.
                self.runtime.spawn(async move {
                    match read.await {
                        Ok(Ok(Outcome::State(Some((set, digest))))) if Resend::knows(&set, made.dot) => {
                            (made.set, made.digest) = (set, digest);
                            coordinator.replicate(&view, *made, reply, until_us);
                        }
                        _ => {
                            let why = "this node's own record does not have the version any more; read the key";
                            coordinator.refuse(cut_short(&made.last, why), reply);
                        }
                    }
                });
            }
        }
    }

    /// Starts another attempt at a write that has its version, with the current view.
    fn replicate(self: &Arc<Self>, view: &View, made: Made, reply: ReplyTo, until_us: u64) {
        let now = self.clock.now_us();
        let settings = self.put_settings(view, &made.bucket, made.w, until_us.saturating_sub(now));
        let candidates = view.candidates(made.record.partition(), made.bucket.strict);
        let holding = made.last.holding;
        let machine = settings.and_then(|settings| {
            Put::again(self.cluster.me, &candidates, settings, holding, now)
                .map_err(|error| super::answers::not_enough(&error))
        });
        match machine {
            Ok(machine) => self.go_on(view, machine, &candidates, made, (reply, until_us)),
            Err(refused) => self.refuse(cut_short(&made.last, &refused.message), reply),
        }
    }
}
