//! Runs [`FairQueue`]: holds the calls that wait, gives them their decisions, and measures the delay in the node's
//! queues.
//!
//! A call ends within a step of a request, which must not begin another request. So a waiting call is only woken there.
//! The requests of sessions have no task to wake, and the queue's own task begins them.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dynamo_admission::{Claim, Cost, Delays, FairQueue, Intent, Kind, QueuePermit, TICK_US};
use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    time::sleep,
};

use super::{ListenerKind, Permit, Refusal};
use crate::{config::Config, local_node::LocalNode, memory::NodeMemory, net::budget::Budget};

/// A call waits for this share of `timeouts.request_ms`. With the request itself, that is below a client's timeout.
const TIMEOUT_PERCENT: u64 = 80;
/// The node measures its delay for this long after a peer has needed it.
const MEASURE_FOR_PEER_US: u64 = 1_000_000;
/// The delay that counts while the store is too busy to take a probe.
const FULL_STORE_DELAY_US: u64 = 1_000_000;

type Decision = Result<Permit, Refusal>;
type Begin = Box<dyn FnOnce(&Arc<LocalNode>, Decision) + Send>;

/// A call that waits for its turn.
pub(super) struct Waiter {
    permit: Permit,
    next: Next,
}

/// A decision that the queue's own task has to deliver.
struct Deferred {
    begin: Begin,
    decision: Decision,
}

/// Where the decision about a waiting call goes.
pub(super) enum Next {
    /// To the task that waits in [`admit`](super::admit).
    Wake(oneshot::Sender<Decision>),
    /// To a function, which the queue's own task runs.
    Run(Begin),
}

/// The memory in which the calls of each listener wait. A session needs none, because it stops reading.
struct WaitingRoom {
    grpc_bytes: usize,
    http_bytes: usize,
    dynamodb_bytes: usize,
}

impl WaitingRoom {
    fn bytes_for(&self, listener: ListenerKind) -> usize {
        match listener {
            ListenerKind::Grpc => self.grpc_bytes,
            ListenerKind::Http => self.http_bytes,
            ListenerKind::DynamoDb => self.dynamodb_bytes,
            ListenerKind::Frames | ListenerKind::Tls | ListenerKind::Inside => usize::MAX,
        }
    }
}

/// The admission queue of a node.
pub(super) struct Queue {
    pub fair_queue: Mutex<FairQueue<Waiter>>,
    room: WaitingRoom,
    /// It has no limit of its own. Each entry was a waiting call, and those are limited.
    deferred: mpsc::UnboundedSender<Deferred>,
    /// The other end of `deferred`, until [`run_queue`] takes it.
    inbox: Mutex<Option<mpsc::UnboundedReceiver<Deferred>>>,
    /// Wakes the task that measures the delay.
    wake: Notify,
    /// Until this time a peer under load needs this node's delay.
    measure_until_us: AtomicU64,
    /// The longest time that an admitted call has waited for memory since the last tick.
    memory_wait_us: AtomicU64,
}

/// Lets a call that can't begin yet enter the queue. It holds the queue's lock, so use it at once.
pub(super) struct QueueEntrance<'a> {
    queue: &'a Queue,
    fair_queue: MutexGuard<'a, FairQueue<Waiter>>,
    claim: Claim,
}

impl Queue {
    pub fn new(config: &Config, memory: &NodeMemory) -> Self {
        let timeout_us = config.timeouts.request_ms * 1000 * TIMEOUT_PERCENT / 100;
        let (deferred, inbox) = mpsc::unbounded_channel();
        Self {
            fair_queue: Mutex::new(FairQueue::new(timeout_us, config.limits.inflight.div_ceil(2))),
            room: WaitingRoom {
                grpc_bytes: memory.for_calls_bytes(),
                http_bytes: Budget::for_bodies(config.limits.http_memory_mib),
                dynamodb_bytes: Budget::for_bodies(config.dynamodb.memory_mib),
            },
            deferred,
            inbox: Mutex::new(Some(inbox)),
            wake: Notify::new(),
            measure_until_us: AtomicU64::new(0),
            memory_wait_us: AtomicU64::new(0),
        }
    }

    /// Returns `None` if the call may begin now.
    pub fn arrive(&self, permit: &Permit, intent: &Intent<'_>) -> Option<QueueEntrance<'_>> {
        // Administration and changes of definitions have no cost, and never wait here.
        if intent.cost == Cost::NONE {
            return None;
        }
        debug_assert!(intent.kind != Kind::Change, "a change of a definition never waits for a turn");
        let principal = permit.principal();
        let now_us = permit.admitted_us();
        let mut claim = Claim::new(&principal.caller, intent, self.room.bytes_for(principal.listener));

        let mut fair_queue = self.fair_queue.lock();
        let was_pressed = fair_queue.is_pressed(now_us);
        let queue_permit = fair_queue.try_begin(now_us, &mut claim);
        if !was_pressed && (queue_permit.is_none() || fair_queue.is_pressed(now_us)) {
            // An idle node measures and reports nothing. Both begin with this call.
            self.wake.notify_one();
            permit.node().front.report_due.notify_one();
        }
        let Some(queue_permit) = queue_permit else { return Some(QueueEntrance { queue: self, fair_queue, claim }) };
        drop(fair_queue);

        permit.hold_queue_permit(queue_permit, now_us);
        None
    }

    /// A call has ended.
    pub fn finish(&self, now_us: u64, queue_permit: QueuePermit, cost: Cost) {
        let mut fair_queue = self.fair_queue.lock();
        fair_queue.finish(now_us, queue_permit, cost);
        self.begin_next(fair_queue, now_us);
    }

    /// An admitted call has waited for memory. That is a queue behind the listener, too.
    pub fn note_memory_wait(&self, us: u64) {
        self.memory_wait_us.fetch_max(us, Ordering::Relaxed);
    }

    /// A peer needs this node's delay.
    pub fn note_peer_under_load(&self, now_us: u64) {
        if self.measure_until_us.swap(now_us + MEASURE_FOR_PEER_US, Ordering::Relaxed) <= now_us {
            self.wake.notify_one();
        }
    }

    /// Begins all waiting calls for which the window has room.
    fn begin_next(&self, mut fair_queue: MutexGuard<'_, FairQueue<Waiter>>, now_us: u64) {
        let admitted: SmallVec<_, 4> = std::iter::from_fn(|| fair_queue.admit_next()).collect();
        drop(fair_queue);

        for (Waiter { permit, next }, queue_permit) in admitted {
            permit.hold_queue_permit(queue_permit, now_us);
            self.decide(next, Ok(permit));
        }
    }

    fn refuse(&self, Waiter { permit, next }: Waiter, refusal: Refusal) {
        permit.note_refusal(&refusal);
        self.decide(next, Err(refusal));
    }

    fn decide(&self, next: Next, decision: Decision) {
        let deferred = match next {
            Next::Run(begin) => Deferred { begin, decision },
            Next::Wake(waiting) => match waiting.send(decision) {
                Ok(()) => return,
                // Its client has left. Dropping the permit here would begin the next call, and so on, without end.
                Err(decision) => Deferred { begin: Box::new(|_, decision| drop(decision)), decision },
            },
        };
        // This fails only after the queue's task has stopped.
        let _ = self.deferred.send(deferred);
    }

    /// Whether this node or a peer is under load.
    fn needs_delay(&self, now_us: u64) -> bool {
        self.fair_queue.lock().is_pressed(now_us) || now_us < self.measure_until_us.load(Ordering::Relaxed)
    }
}

impl QueueEntrance<'_> {
    /// Queues the call, or refuses it at once if the queue has no room for it.
    pub fn wait(mut self, permit: Permit, next: Next) {
        let queued = self.fair_queue.wait(permit.admitted_us(), self.claim, Waiter { permit, next });
        drop(self.fair_queue);
        if let Err(waiter) = queued {
            self.queue.refuse(waiter, Refusal::Overloaded);
        }
    }
}

/// Runs the queue until `stop` turns true. It rests while the window is not in use.
pub async fn run_queue(node: Arc<LocalNode>, mut stop: watch::Receiver<bool>) {
    let queue = &node.front.queue;
    let mut inbox = queue.inbox.lock().take().expect("a node runs its queue once");
    tokio::select! {
        () = deliver_deferred(&node, &mut inbox) => {}
        () = run_ticks(&node) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }

    // Each waiting call gets a refusal, so that its client knows that nothing was written.
    let waiting = queue.fair_queue.lock().close();
    for waiter in waiting {
        queue.refuse(waiter, Refusal::Stopping);
    }
    inbox.close();
    deliver_deferred(&node, &mut inbox).await;
}

/// Returns when the inbox is closed and empty.
async fn deliver_deferred(node: &Arc<LocalNode>, inbox: &mut mpsc::UnboundedReceiver<Deferred>) {
    while let Some(Deferred { begin, decision }) = inbox.recv().await {
        begin(node, decision);
    }
}

/// Gives the fair queue the delay at each tick, and carries out what it then decides.
async fn run_ticks(node: &Arc<LocalNode>) {
    let queue = &node.front.queue;
    let mut probe = DelayProbe::default();
    loop {
        if !queue.needs_delay(node.clock.now_us()) {
            node.front.usage.sample(0, 0);
            queue.fair_queue.lock().reset_delay();
            probe = DelayProbe::default();
            queue.wake.notified().await;
        }
        let probe_delay_us = probe.measure_for_one_tick(node).await;

        let now_us = node.clock.now_us();
        let queues_us = probe_delay_us.max(queue.memory_wait_us.swap(0, Ordering::Relaxed));
        let delays = Delays { queues_us, disk_us: node.store.disk_us() };
        let mut fair_queue = queue.fair_queue.lock();
        let timed_out = fair_queue.tick(now_us, delays);
        node.front.usage.sample(fair_queue.waiting(), fair_queue.delay_us());
        queue.begin_next(fair_queue, now_us);
        for waiter in timed_out {
            queue.refuse(waiter, Refusal::Overloaded);
        }
    }
}

/// Measures the delay: the time that a probe takes through the store's queues, and back through that of the runtime.
#[derive(Default)]
struct DelayProbe {
    /// Ends when the store has dropped the probe. At most one probe is under way.
    under_way: Option<oneshot::Receiver<()>>,
    sent_us: u64,
}

impl DelayProbe {
    /// Takes one tick, and returns the delay. A probe that is still under way counts with its age.
    async fn measure_for_one_tick(&mut self, node: &LocalNode) -> u64 {
        let mut tick = std::pin::pin!(sleep(Duration::from_micros(TICK_US)));
        if self.under_way.is_none() {
            let (probe, returned) = oneshot::channel::<()>();
            self.sent_us = node.clock.now_us();
            if node.store.probe(Arc::new(probe)).is_ok() {
                self.under_way = Some(returned);
            }
        }
        let Some(returned) = &mut self.under_way else {
            tick.await;
            return FULL_STORE_DELAY_US;
        };

        let has_returned = tokio::select! {
            biased;
            _ = returned => true,
            () = &mut tick => false,
        };
        let delay_us = node.clock.now_us() - self.sent_us;
        if has_returned {
            self.under_way = None;
            tick.await;
        }
        delay_us
    }
}
