//! The task that drives hinted handoff, [`dynamo_bucket_requests::Handoff`]. The engine, the background links and
//! gossip send their events to it.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dynamo_bucket_requests::{
    Handoff,
    hinted_handoff::{Event, TICK_US},
};
use dynamo_ring::NodeId;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};

use crate::{config::HandoffConfig, local_node::LocalNode, requests::NodeHost};

/// Sends events to the task. The queue needs no bound of its own: it holds at most the results of the task's own
/// operations (a page and a window for each target), and a few state changes. A stored hint only marks its target.
#[derive(Clone)]
pub struct HandoffQueue {
    events: mpsc::UnboundedSender<Event>,
    stored: Arc<StoredHints>,
    /// The share of background work that hints get.
    pub pace: Arc<Pace>,
}

/// The targets that have got hints since the task last checked. A set, so that a flood of hints fills no queue.
#[derive(Default)]
struct StoredHints {
    targets: Mutex<BTreeSet<NodeId>>,
    changed: Notify,
}

/// The share of background work that hints get (§6.5). The maintenance task divides the budget among the classes. This
/// task keeps to its share.
pub struct Pace {
    /// Whether there are hints that can be delivered now.
    has_deliverable: AtomicBool,
    /// Bytes that were sent since the maintenance task last asked.
    sent_bytes: AtomicU64,
    /// Bytes per second for all targets together.
    rate: AtomicU64,
}

impl Pace {
    /// Sets the rate for hints, if there are any. `new_rate` gets the bytes that were sent since the last call.
    pub fn set(&self, new_rate: impl FnOnce(u64) -> u64) {
        let sent_bytes = self.sent_bytes.swap(0, Ordering::Relaxed);
        if sent_bytes > 0 || self.has_deliverable.load(Ordering::Relaxed) {
            self.rate.store(new_rate(sent_bytes), Ordering::Relaxed);
        }
    }
}

/// The receiving end.
pub struct HandoffInbox {
    events: mpsc::UnboundedReceiver<Event>,
    stored: Arc<StoredHints>,
    pace: Arc<Pace>,
}

/// Both ends of the task's queue.
pub fn channel() -> (HandoffQueue, HandoffInbox) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let stored = Arc::new(StoredHints::default());
    // Until the maintenance task sets a rate, only the rate of each target applies.
    let pace =
        Pace { has_deliverable: AtomicBool::new(false), sent_bytes: AtomicU64::new(0), rate: AtomicU64::new(u64::MAX) };
    let pace = Arc::new(pace);
    let inbox = HandoffInbox { events: receiver, stored: stored.clone(), pace: pace.clone() };
    (HandoffQueue { events: sender, stored, pace }, inbox)
}

impl HandoffQueue {
    /// Reports an event. It is dropped if the task has ended.
    pub fn send(&self, event: Event) {
        match event {
            Event::Stored(target) => {
                if self.stored.targets.lock().insert(target) {
                    self.stored.changed.notify_one();
                }
            }
            event => {
                let _ = self.events.send(event);
            }
        }
    }
}

/// Delivers hints until `stop` turns true.
pub async fn run(
    node: Arc<LocalNode>,
    mut inbox: HandoffInbox,
    config: HandoffConfig,
    mut stop: watch::Receiver<bool>,
) {
    let targets = node.store.counters().hints_by_target();
    let mut handoff = Handoff::new(targets.keys().copied(), config.window, config.bytes_per_s, &NodeHost::new(&node));
    loop {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => return,
            Some(event) = inbox.events.recv() => handoff.on_event(event, &mut NodeHost::new(&node)),
            () = inbox.stored.changed.notified() => {
                let targets = std::mem::take(&mut *inbox.stored.targets.lock());
                for target in targets {
                    handoff.on_event(Event::Stored(target), &mut NodeHost::new(&node));
                }
            }
            () = tokio::time::sleep(Duration::from_micros(TICK_US)) => {}
        }

        let host = &mut NodeHost::new(&node);
        let pace = &inbox.pace;
        pace.sent_bytes.fetch_add(handoff.take_sent_bytes(), Ordering::Relaxed);
        pace.has_deliverable.store(handoff.active(host) > 0, Ordering::Relaxed);
        handoff.set_share(pace.rate.load(Ordering::Relaxed), host);
        handoff.on_time(host);
    }
}
