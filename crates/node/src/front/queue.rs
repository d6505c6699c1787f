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

use dynamo_admission::{Claim, Cost, FairQueue, Intent, Seat, TICK_US};
use futures_util::future::OptionFuture;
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
const ASKED_US: u64 = 1_000_000;

type Decision = Result<Permit, Refusal>;
type Waiter = (Permit, Next);
type Begin = Box<dyn FnOnce(&Arc<LocalNode>, Decision) + Send>;

/// Where the decision about a waiting call goes.
pub(super) enum Next {
    Wake(oneshot::Sender<Decision>),
    Run(Begin),
}

pub(super) struct Queue {
    pub queue: Mutex<FairQueue<Waiter>>,
    /// The memory in which the calls of gRPC, HTTP and the DynamoDB API wait. A session just stops reading.
    room_bytes: [usize; 3],
    /// It has no limit of its own. Each entry was a waiting call, and those are limited.
    decided: mpsc::UnboundedSender<(Begin, Decision)>,
    inbox: Mutex<Option<mpsc::UnboundedReceiver<(Begin, Decision)>>>,
    wake: Notify,
    asked_until_us: AtomicU64,
    /// The longest time that an admitted call has waited for memory since the last tick.
    memory_wait_us: AtomicU64,
}

/// The right of a call to wait. It holds up all other calls, so use it at once.
pub(super) struct QueuePermit<'a> {
    queue: &'a Queue,
    fair_queue: MutexGuard<'a, FairQueue<Waiter>>,
    claim: Claim,
}

impl Queue {
    pub fn new(config: &Config, memory: &NodeMemory) -> Self {
        let timeout_us = config.timeouts.request_ms * 10 * TIMEOUT_PERCENT;
        let [http, dynamodb] = [config.limits.http_memory_mib, config.dynamodb.memory_mib].map(Budget::for_bodies);
        let (decided, inbox) = mpsc::unbounded_channel();
        let (wake, asked_until_us, memory_wait_us) = Default::default();
        Self {
            queue: Mutex::new(FairQueue::new(timeout_us, config.limits.inflight.div_ceil(2))),
            room_bytes: [memory.for_calls_bytes(), http, dynamodb],
            decided,
            inbox: Mutex::new(Some(inbox)),
            wake,
            asked_until_us,
            memory_wait_us,
        }
    }

    /// Returns `None` if the call may begin now.
    pub fn arrive(&self, permit: &Permit, intent: &Intent<'_>) -> Option<QueuePermit<'_>> {
        if intent.cost == Cost::NONE {
            return None;
        }
        let principal = permit.principal();
        let now_us = permit.admitted_us();
        let room_bytes = match principal.listener {
            ListenerKind::Grpc => self.room_bytes[0],
            ListenerKind::Http => self.room_bytes[1],
            ListenerKind::DynamoDb => self.room_bytes[2],
            ListenerKind::Frames | ListenerKind::Tls | ListenerKind::Inside => usize::MAX,
        };
        let mut claim = Claim::new(&principal.caller, intent, room_bytes);
        let mut queue = self.queue.lock();
        let was_pressed = queue.is_pressed(now_us);
        let seat = queue.try_begin(now_us, &mut claim);
        if !was_pressed && (seat.is_none() || queue.is_pressed(now_us)) {
            self.wake.notify_one();
            permit.node().front.has_news.notify_one();
        }
        let Some(seat) = seat else { return Some(QueuePermit { queue: self, fair_queue: queue, claim }) };
        drop(queue);
        permit.take_seat(seat, now_us);
        None
    }

    /// A call has ended.
    pub fn finish(&self, now_us: u64, seat: Seat, cost: Cost) {
        let mut queue = self.queue.lock();
        queue.finish(now_us, seat, cost);
        self.begin_next(queue, now_us);
    }

    /// An admitted call has waited for memory. That is a queue behind the listener, too.
    pub fn note_memory_wait(&self, us: u64) {
        self.memory_wait_us.fetch_max(us, Ordering::Relaxed);
    }

    /// A peer needs this node's delay.
    pub fn note_asked(&self, now_us: u64) {
        if self.asked_until_us.swap(now_us + ASKED_US, Ordering::Relaxed) <= now_us {
            self.wake.notify_one();
        }
    }

    fn begin_next(&self, mut queue: MutexGuard<'_, FairQueue<Waiter>>, now_us: u64) {
        let begun: SmallVec<[_; 4]> = std::iter::from_fn(|| queue.next_turn()).collect();
        drop(queue);
        for ((permit, next), seat) in begun {
            permit.take_seat(seat, now_us);
            self.decide(next, Ok(permit));
        }
    }

    fn refuse(&self, (permit, next): Waiter, refusal: Refusal) {
        permit.note_refusal(&refusal);
        self.decide(next, Err(refusal));
    }

    fn decide(&self, next: Next, decision: Decision) {
        let later: (Begin, _) = match next {
            Next::Run(begin) => (begin, decision),
            Next::Wake(waiting) => match waiting.send(decision) {
                Ok(()) => return,
                // Its client has left. Dropping the permit here would begin the next call, and so on, without end.
                Err(decision) => (Box::new(|_, decision| drop(decision)), decision),
            },
        };
        drop(self.decided.send(later));
    }
}

impl QueuePermit<'_> {
    pub fn wait(mut self, permit: Permit, next: Next) {
        let refused = self.fair_queue.wait(permit.admitted_us(), self.claim, (permit, next)).err();
        drop(self.fair_queue);
        refused.into_iter().for_each(|waiter| self.queue.refuse(waiter, Refusal::Overloaded));
    }
}

/// Runs the queue until `stop` turns true. It rests while the window is not in use.
pub async fn run_queue(node: Arc<LocalNode>, mut stop: watch::Receiver<bool>) {
    let queue = &node.front.queue;
    let mut inbox = queue.inbox.lock().take().expect("a node runs its queue once");
    let begin = async {
        while let Some((begin, decision)) = inbox.recv().await {
            begin(&node, decision);
        }
    };
    tokio::select! {
        () = begin => {}
        () = tick(&node) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
    let waiting = queue.queue.lock().close();
    waiting.into_iter().for_each(|waiter| queue.refuse(waiter, Refusal::Stopping));
    inbox.close();
    while let Some((begin, decision)) = inbox.recv().await {
        begin(&node, decision);
    }
}

/// The delay is the time that a probe takes through the store's queues, and back through the queue of the runtime.
async fn tick(node: &Arc<LocalNode>) {
    let queue = &node.front.queue;
    let mut probe = None;
    let mut sent_us = 0;
    loop {
        let now_us = node.clock.now_us();
        let is_needed = queue.queue.lock().is_pressed(now_us) || now_us < queue.asked_until_us.load(Ordering::Relaxed);
        if !is_needed {
            node.front.usage.sample(0, 0);
            queue.queue.lock().rest();
            probe = None;
            queue.wake.notified().await;
        }
        let mut pause = std::pin::pin!(sleep(Duration::from_micros(TICK_US)));
        let mut delay_us = None;
        if probe.is_none() {
            let (sent, back) = oneshot::channel::<()>();
            sent_us = node.clock.now_us();
            probe = node.store.probe(Arc::new(sent)).is_ok().then_some(back);
        }
        let is_full = probe.is_none();
        tokio::select! {
                    biased;
                    Some(_) = OptionFuture::from(probe.as_mut()) => {
                        probe = None;
        delay_us = Some(node.clock.now_us() - sent_us);
                        pause.await;
                    }
                    () = &mut pause => {}
                }
        let now_us = node.clock.now_us();
        let delay_us = if is_full { ASKED_US } else { delay_us.unwrap_or(now_us - sent_us) };
        let mut fair_queue = queue.queue.lock();
        let late = fair_queue.tick(now_us, delay_us.max(queue.memory_wait_us.swap(0, Ordering::Relaxed)));
        node.front.usage.sample(fair_queue.waiting(), fair_queue.delay_us());
        queue.begin_next(fair_queue, now_us);
        late.into_iter().for_each(|waiter| queue.refuse(waiter, Refusal::Overloaded));
    }
}
