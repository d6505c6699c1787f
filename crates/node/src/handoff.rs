//! The task that drives hinted handoff, [`dynamo_bucket_requests::Handoff`]. The engine, the background links and gossip send
//! their events to it.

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
    news: mpsc::UnboundedSender<Event>,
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
    news: mpsc::UnboundedReceiver<Event>,
    stored: Arc<(Mutex<BTreeSet<NodeId>>, Notify)>,
    pace: Arc<Pace>,
}

/// Both ends of the task's queue.
pub fn channel() -> (HandoffQueue, HandoffInbox) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let stored = Arc::new((Mutex::new(BTreeSet::new()), Notify::new()));
    // Until the maintenance task sets a rate, only the rate of each target applies.
    let pace = Pace { wanted: AtomicBool::new(false), moved: AtomicU64::new(0), rate: AtomicU64::new(u64::MAX) };
    let pace = Arc::new(pace);
    let inbox = HandoffInbox { news: receiver, stored: stored.clone(), pace: pace.clone() };
    (HandoffQueue { news: sender, stored, pace }, inbox)
}

impl HandoffQueue {
    /// Reports an event. It is dropped if the task has ended.
    pub fn send(&self, event: Event) {
        match event {
            Event::Stored(target) => {
                if self.stored.0.lock().insert(target) {
                    self.stored.1.notify_one();
                }
            }
            event => drop(self.news.send(event)),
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
            Some(event) = inbox.news.recv() => handoff.on_event(event, &mut NodeHost::new(&node)),
            () = inbox.stored.1.notified() => {
                let targets = std::mem::take(&mut *inbox.stored.0.lock());
                for target in targets {
                    handoff.on_event(Event::Stored(target), &mut NodeHost::new(&node));
                }
            }
            () = tokio::time::sleep(Duration::from_micros(TICK_US)) => {}
        }
        let host = &mut NodeHost::new(&node);
        let pace = &inbox.pace;
        pace.moved.fetch_add(handoff.take_sent_bytes(), Ordering::Relaxed);
        pace.wanted.store(handoff.active(host) > 0, Ordering::Relaxed);
        handoff.set_share(pace.rate.load(Ordering::Relaxed), host);
        handoff.on_time(host);
    }
}
