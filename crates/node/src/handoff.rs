//! Hinted handoff (§4.6): delivers the hints that this node keeps. Each home that hints are kept for has one
//! `transfer::Delivery`.
//!
//! One task owns all deliveries. The engine, the background links and gossip report to it. It reads hints, sends them
//! over the target's background link, and deletes each one after the target has confirmed it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dynamo_quorum::Refusal as Refused;
use dynamo_ring::NodeId;
use dynamo_storage::{Op, Outcome, Read, RecordKey, StoreError};
use dynamo_transfer::{Delivery, DeliverySettings, Effect, Effects, HintMeta, Refusal};
use dynamo_version::Mode;
use dynamo_wire::v1::{ReplicaReply, ReplicaRequest, ReplicaWrite, replica_reply::Reply, replica_request};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};

use crate::{
    coordinator::Coordinator,
    net::link::Class,
    store::{Done, HandoffAsk},
};

/// The longest pause between two checks of the deliveries' timers.
const TICK: Duration = Duration::from_millis(200);

/// An event for the task.
pub enum HandoffNews {
    /// The engine has finished an operation.
    Engine {
        /// The home that the hints are for.
        target: NodeId,
        /// The operation.
        what: HandoffAsk,
        /// Its result.
        result: Result<Outcome, StoreError>,
    },
    /// A node has answered.
    Reply(ReplicaReply),
    /// A node can now be reached, or no longer.
    Reachable(NodeId, bool),
    /// The ring has changed. Hints for nodes that have left it go to other nodes.
    Ring,
}

/// Sends events to the task. The queue needs no bound of its own: it holds at most the results of the task's own
/// operations (a page and a window for each target), and a few state changes. A stored hint only marks its target.
#[derive(Clone)]
pub struct HandoffEvents {
    news: mpsc::UnboundedSender<HandoffNews>,
    stored: Arc<(Mutex<BTreeSet<NodeId>>, Notify)>,
    /// The share of background work that hints get.
    pub pace: Arc<Pace>,
}

/// The share of background work that hints get (§6.5). The maintenance task divides background work into slices. This
/// task keeps to its share.
pub struct Pace {
    /// Whether there are hints that can be delivered now.
    wanted: AtomicBool,
    /// Bytes that were sent since the maintenance task last asked.
    moved: AtomicU64,
    /// Bytes per second for all targets together.
    rate: AtomicU64,
}

impl Pace {
    /// Sets the rate for hints, if there are any. `part` gets the number of bytes that were sent since the last call,
    /// and returns the new rate.
    pub fn set(&self, part: impl FnOnce(u64) -> u64) {
        let moved = self.moved.swap(0, Ordering::Relaxed);
        if moved > 0 || self.wanted.load(Ordering::Relaxed) {
            self.rate.store(part(moved), Ordering::Relaxed);
        }
    }
}

/// The receiving end.
pub struct HandoffInbox {
    news: mpsc::UnboundedReceiver<HandoffNews>,
    stored: Arc<(Mutex<BTreeSet<NodeId>>, Notify)>,
    pace: Arc<Pace>,
}

/// Both ends of the task's queue.
pub fn channel() -> (HandoffEvents, HandoffInbox) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let stored = Arc::new((Mutex::new(BTreeSet::new()), Notify::new()));
    // Until the maintenance task sets a rate, only the rate of each target applies.
    let pace = Pace { wanted: AtomicBool::new(false), moved: AtomicU64::new(0), rate: AtomicU64::new(u64::MAX) };
    let pace = Arc::new(pace);
    let inbox = HandoffInbox { news: receiver, stored: stored.clone(), pace: pace.clone() };
    (HandoffEvents { news: sender, stored, pace }, inbox)
}

impl HandoffEvents {
    /// A hint for `target` was stored.
    pub fn hint_stored(&self, target: NodeId) {
        if self.stored.0.lock().insert(target) {
            self.stored.1.notify_one();
        }
    }

    /// The ring has changed.
    pub fn ring_changed(&self) {
        self.send(HandoffNews::Ring);
    }

    /// Reports an event. It is dropped if the task has ended.
    pub fn send(&self, news: HandoffNews) {
        let _ = self.news.send(news);
    }
}

/// The task.
pub struct Handoff {
    coordinator: Arc<Coordinator>,
    inbox: HandoffInbox,
    settings: DeliverySettings,
    deliveries: BTreeMap<NodeId, Delivery>,
    reachable: BTreeSet<NodeId>,
    /// Hints that were sent, by the number of their request: the target, the key, the digest, and the node that got
    /// it. That is the target, or a home that replaces it.
    sent: HashMap<u64, (NodeId, Bytes, u64, NodeId)>,
    next_id: u64,
    /// The rate for each target, in bytes per second.
    rate: u64,
}

impl Handoff {
    /// Starts with the hints in the store.
    pub fn new(coordinator: Arc<Coordinator>, inbox: HandoffInbox, settings: DeliverySettings) -> Self {
        let now = coordinator.clock.now_us();
        let held = coordinator.store.counters().hints_by_target();
        let deliveries = held.keys().map(|target| (*target, Delivery::new(*target, settings, now))).collect();
        let (reachable, sent) = (BTreeSet::new(), HashMap::new());
        let rate = settings.bytes_per_s;
        Self { coordinator, inbox, settings, deliveries, reachable, sent, next_id: 1, rate }
    }

    /// Delivers until `stop` turns true.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                Some(news) = self.inbox.news.recv() => self.take(news),
                () = self.inbox.stored.1.notified() => self.take_stored(),
                () = tokio::time::sleep(TICK) => {}
            }
            self.on_time();
        }
    }

    /// Hints belong to a key, not to a node for ever. So hints for a node that has left the ring can be delivered to
    /// other homes.
    fn look_for_gone(&mut self) {
        let view = self.coordinator.cluster.view();
        let gone: Vec<NodeId> =
            self.deliveries.keys().copied().filter(|target| view.ring.member(*target).is_none()).collect();
        drop(view);
        for target in gone {
            self.drive(target, |delivery, now, _, effects| delivery.on_target_up(now, effects));
        }
    }

    fn take_stored(&mut self) {
        let targets = std::mem::take(&mut *self.inbox.stored.0.lock());
        for target in targets {
            let new = !self.deliveries.contains_key(&target);
            let gone = self.coordinator.cluster.view().ring.member(target).is_none();
            let up = gone || self.reachable.contains(&target);
            self.drive(target, |delivery, now, _, effects| {
                delivery.on_hint_stored(now, effects);
                if new && up {
                    delivery.on_target_up(now, effects);
                }
            });
        }
    }

    fn on_time(&mut self) {
        let now = self.coordinator.clock.now_us();
        self.keep_pace(now);
        let due = |delivery: &Delivery| delivery.next_time().is_some_and(|next| next <= now);
        let targets: Vec<_> = self.deliveries.iter().filter(|(_, delivery)| due(delivery)).map(|(id, _)| *id).collect();
        for target in targets {
            self.drive(target, |delivery, now, random, effects| delivery.on_time(now, random, effects));
        }
    }

    /// Divides the share for hints among the targets that can be reached.
    fn keep_pace(&mut self, now: u64) {
        let view = self.coordinator.cluster.view();
        let can = |target: &NodeId| self.reachable.contains(target) || view.ring.member(*target).is_none();
        let active = |(target, delivery): &(&NodeId, &Delivery)| !delivery.is_idle() && can(target);
        let count = self.deliveries.iter().filter(active).count() as u64;
        drop(view);
        let pace = &self.inbox.pace;
        pace.wanted.store(count > 0, Ordering::Relaxed);
        let part = pace.rate.load(Ordering::Relaxed) / count.max(1);
        let rate = part.clamp(1, self.settings.bytes_per_s);
        if rate != self.rate {
            self.rate = rate;
            self.deliveries.values_mut().for_each(|delivery| delivery.set_rate(rate, now));
        }
    }

    fn take(&mut self, news: HandoffNews) {
        match news {
            HandoffNews::Reachable(target, true) => {
                self.reachable.insert(target);
                if self.deliveries.contains_key(&target) {
                    self.drive(target, |delivery, now, _, effects| delivery.on_target_up(now, effects));
                }
            }
            HandoffNews::Reachable(target, false) => {
                self.reachable.remove(&target);
                self.lost(target);
                if let Some(delivery) = self.deliveries.get_mut(&target) {
                    delivery.on_target_down();
                }
                // The peer's links may have ended because it has left the ring. Its hints then go to other nodes, and
                // no other event would start that.
                self.look_for_gone();
            }
            HandoffNews::Reply(reply) => self.replied(reply),
            HandoffNews::Ring => self.look_for_gone(),
            HandoffNews::Engine { target, what, result } => self.engine_done(target, what, result),
        }
    }

    fn replied(&mut self, reply: ReplicaReply) {
        let Some((target, key, digest, _)) = self.sent.remove(&reply.id) else { return };
        let refusal = match reply.reply {
            Some(Reply::Ack(_)) => {
                return self
                    .drive(target, |delivery, now, _, effects| delivery.on_confirmed(&key, digest, now, effects));
            }
            Some(Reply::Refusal(refusal)) => refusal_of(crate::coordinator::refusal_of_wire(&refusal)),
            _ => Refusal::Invalid,
        };
        self.drive(target, |delivery, now, random, effects| delivery.on_refused(&key, refusal, now, random, effects));
    }

    fn engine_done(&mut self, target: NodeId, what: HandoffAsk, result: Result<Outcome, StoreError>) {
        match (what, result) {
            (HandoffAsk::Page, Ok(Outcome::Hints { entries, end })) => {
                let page = entries
                    .into_iter()
                    .map(|hint| HintMeta { key: hint.key.as_bytes().clone(), digest: hint.digest, bytes: hint.bytes })
                    .collect();
                self.drive(target, |delivery, now, _, effects| delivery.on_page(page, end, now, effects));
            }
            (HandoffAsk::Page, _) => {
                self.drive(target, |delivery, now, random, effects| delivery.on_page_failed(now, random, effects));
            }
            (HandoffAsk::Hint(key, epoch), Ok(Outcome::State(Some((set, digest))))) => {
                self.send(target, &key, epoch, set, digest);
            }
            // The hint is gone already, or it is a note of a record that is gone. There is nothing to deliver.
            (HandoffAsk::Hint(key, _), Ok(_)) => self.forget(target, key, 0, HandoffAsk::Forget),
            (HandoffAsk::Kept(key, digest), Ok(_)) => {
                let key = key.as_bytes().clone();
                self.drive(target, |delivery, now, _, effects| delivery.on_confirmed(&key, digest, now, effects));
            }
            (HandoffAsk::Kept(key, _), Err(error)) => {
                tracing::debug!(%target, %error, "a hint for a home of ours could not be taken in");
                self.refuse(target, key.as_bytes(), Refusal::Overloaded);
            }
            (HandoffAsk::Forget(key), _) => {
                self.drive(target, |delivery, now, _, effects| delivery.on_dropped(key.as_bytes(), true, now, effects));
            }
            (HandoffAsk::Hint(key, _), Err(error)) => {
                let refusal = match error {
                    StoreError::Overloaded | StoreError::Closed => Refusal::Overloaded,
                    _ => Refusal::Corrupt,
                };
                tracing::warn!(%target, %error, "a hint can't be read");
                self.refuse(target, key.as_bytes(), refusal);
            }
            (HandoffAsk::Drop(key), result) => {
                let dropped = matches!(result, Ok(Outcome::HintDropped(true)));
                if dropped {
                    self.coordinator.metrics.hints_delivered.increment(1);
                }
                self.drive(target, |delivery, now, _, effects| {
                    delivery.on_dropped(key.as_bytes(), dropped, now, effects)
                });
            }
        }
    }

    fn refuse(&mut self, target: NodeId, key: &[u8], refusal: Refusal) {
        self.drive(target, |delivery, now, random, effects| delivery.on_refused(key, refusal, now, random, effects));
    }

    /// Sends a hint under the epoch in which it was read. After this node has adopted a newer ring, the hint may be
    /// older than the last tombstone collection.
    fn send(&mut self, target: NodeId, record: &RecordKey, epoch: u64, set: Bytes, digest: u64) {
        if self.coordinator.cluster.is_in_doubt() {
            // The hint may be older than the last tombstone collection.
            return self.refuse(target, record.as_bytes(), Refusal::Overloaded);
        }
        let parts = record.parts();
        let bucket = String::from_utf8_lossy(&parts.bucket).into_owned();
        let last_write_wins =
            self.coordinator.buckets.get(&bucket).is_ok_and(|bucket| bucket.mode == Mode::LastWriteWins);
        let bytes = set.len() as u64;
        // This node deletes its hint after the confirmation. So the target's copy has to be as durable as this one
        // (§6.1).
        let write =
            ReplicaWrite { bucket, key: parts.key, set, digest, last_write_wins, hint_for: Bytes::new(), sync: true };
        let id = self.next_id;
        self.next_id += 1;
        let Some(to) = self.heir(target, record) else {
            return self.refuse(target, record.as_bytes(), Refusal::Unreachable);
        };
        let view = self.coordinator.cluster.view();
        if to == self.coordinator.cluster.me {
            let ReplicaWrite { set, digest, .. } = write;
            let mode = if last_write_wins { Mode::LastWriteWins } else { Mode::Siblings };
            let op = Op::Merge { key: record.clone(), set, digest, mode, hint_for: None, epoch, sync: true };
            let done = self.done(target, HandoffAsk::Kept(record.clone(), digest));
            if let Err((done, busy)) = self.coordinator.store.submit(op, done) {
                done.not_taken(busy);
            }
            return;
        }
        let request = ReplicaRequest { id, epoch, request: Some(replica_request::Request::Write(write)) };
        let links = view.peer(to).and_then(|peer| peer.links.as_ref());
        match links.map(|links| links.of(Class::Background).send(request)) {
            Some(Ok(())) => {
                self.inbox.pace.moved.fetch_add(bytes, Ordering::Relaxed);
                self.sent.insert(id, (target, record.as_bytes().clone(), digest, to));
            }
            _ => self.refuse(target, record.as_bytes(), Refusal::Unreachable),
        }
    }

    /// The node that gets a hint. This is the target, if it is still a home of the key. Otherwise it is another home
    /// that can be reached, and this node first if it is one. The remaining homes get the write by comparing.
    fn heir(&self, target: NodeId, record: &RecordKey) -> Option<NodeId> {
        let view = self.coordinator.cluster.view();
        let homes = view.ring.preference_list(record.partition());
        if homes.contains(&target) {
            return Some(target);
        }
        let me = self.coordinator.cluster.me;
        let open = |id: &NodeId| {
            let links = view.peer(*id).and_then(|peer| peer.links.as_ref());
            links.is_some_and(|links| links.of(Class::Background).is_open())
        };
        homes.contains(&me).then_some(me).or_else(|| homes.iter().copied().find(open))
    }

    /// A peer will not answer any more. Hints that were sent to it in place of their target are scheduled again, with
    /// those of the target.
    fn lost(&mut self, peer: NodeId) {
        let lost: Vec<(NodeId, Bytes)> =
            self.sent.extract_if(|_, (.., to)| *to == peer).map(|(_, (target, key, ..))| (target, key)).collect();
        for (target, key) in lost {
            if target != peer {
                self.refuse(target, &key, Refusal::Unreachable);
            }
        }
    }

    fn drive(&mut self, target: NodeId, step: impl FnOnce(&mut Delivery, u64, u64, &mut Effects)) {
        let now = self.coordinator.clock.now_us();
        let settings = DeliverySettings { bytes_per_s: self.rate, ..self.settings };
        let delivery = self.deliveries.entry(target).or_insert_with(|| Delivery::new(target, settings, now));
        let mut effects = Effects::new();
        step(delivery, now, rand::random(), &mut effects);
        for effect in effects {
            self.carry_out(target, effect);
        }
    }

    fn carry_out(&self, target: NodeId, effect: Effect) {
        let decode = |key: &[u8]| RecordKey::decode(key).expect("it came from the store");
        match effect {
            Effect::ReadPage { after, limit } => {
                let after = after.map(|key| decode(&key));
                self.read(Read::HintPage { target, after, limit }, target, HandoffAsk::Page);
            }
            Effect::Send { key, .. } => {
                let key = decode(&key);
                let epoch = self.coordinator.cluster.view().ring.epoch();
                self.read(Read::Hint { target, key: key.clone() }, target, HandoffAsk::Hint(key, epoch));
            }
            Effect::Drop { key, digest } => {
                self.forget(target, decode(&key), digest, HandoffAsk::Drop);
            }
            Effect::Idle => {}
        }
    }

    fn forget(&self, target: NodeId, key: RecordKey, digest: u64, what: impl FnOnce(RecordKey) -> HandoffAsk) {
        let done = self.done(target, what(key.clone()));
        if let Err((done, busy)) = self.coordinator.store.submit(Op::DropHint { target, key, digest }, done) {
            done.not_taken(busy);
        }
    }

    fn read(&self, read: Read, target: NodeId, what: HandoffAsk) {
        if let Err((done, busy)) = self.coordinator.store.read(read, self.done(target, what)) {
            done.not_taken(busy);
        }
    }

    fn done(&self, target: NodeId, what: HandoffAsk) -> Done {
        Done::Handoff { events: self.coordinator.handoff.clone(), target, what }
    }
}

fn refusal_of(refusal: Refused) -> Refusal {
    match refusal {
        Refused::Unreachable | Refused::Stopping => Refusal::Unreachable,
        Refused::DiskFull | Refused::DiskFailing => Refusal::DiskFull,
        // Only reads are refused because a node is being filled.
        Refused::Overloaded | Refused::HintsFull | Refused::Refilling => Refusal::Overloaded,
        Refused::Sealed => Refusal::Sealed,
        // The target's own copy is damaged. It may be repaired when the hint is sent again.
        Refused::Corrupt | Refused::Invalid => Refusal::Invalid,
    }
}
