//! Knows which connections of a port have no call under way, and closes the one that has been idle longest.
//!
//! A connection is idle from when it is accepted, and from the end of each call. So one that stops within a handshake
//! or a header is idle, and pings change nothing. A response that waits for its client counts as a call.
//!
//! The port only *chooses* a connection. The connection's own task closes it, at its next read that finds nothing. If
//! bytes have arrived or a call has begun by then, the connection is spared.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use http_body_util::{BodyExt, combinators::MapErr};
use hyper::body::Body;
use metrics::{Counter, counter, describe_counter};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::connection_limit::is_log_due;

/// A connection that has been idle for less stays. Its client is probably about to send a call, which would cross the
/// close. New clients would also close each other's connections before any has sent one.
pub const IDLE_MIN: Duration = Duration::from_secs(1);

/// The connections of one port that may be idle.
pub struct IdleConnections {
    port: &'static str,
    /// Each by a time since which it has at most been idle, and its number. Calls do not update this, so that they need
    /// no shared lock: [`IdleConnections::choose`] corrects the entries that it meets. Lock it before a [`State`].
    list: Mutex<BTreeMap<(Instant, u64), Arc<Activity>>>,
    next_number: AtomicU64,
    /// Wakes the port when a chosen connection is spared.
    spared: Notify,
    closed: Counter,
    last_logged: Mutex<Option<std::time::Instant>>,
}

/// The result of a search for an idle connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Choice {
    /// One will close, or be spared.
    Chosen,
    /// None will have been idle for [`IDLE_MIN`] before this time.
    NotBefore(Instant),
    /// Each has a call under way.
    AllBusy,
}

impl IdleConnections {
    /// Registers the metric.
    pub fn new(port: &'static str) -> Arc<Self> {
        describe_counter!("dynamo_connections_evicted_total", "Idle connections closed to make room for new ones");
        Arc::new(Self {
            port,
            list: Mutex::default(),
            next_number: AtomicU64::new(0),
            spared: Notify::new(),
            closed: counter!("dynamo_connections_evicted_total", "port" => port),
            last_logged: Mutex::new(None),
        })
    }

    /// Adds a new connection. Call [`Activity::forget`] when it has ended.
    pub fn add(self: &Arc<Self>) -> Arc<Activity> {
        let state = State { calls: 0, idle_since: Instant::now(), listed_at: None, phase: Phase::Open, reader: None };
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let activity = Arc::new(Activity { port: self.clone(), number, state: Mutex::new(state) });
        activity.enlist();
        activity
    }

    /// Tells the connection that has been idle longest to close.
    pub fn choose(&self) -> Choice {
        let now = Instant::now();
        let mut list = self.list.lock();
        while let Some(first) = list.first_entry() {
            let (listed_at, number) = *first.key();
            if now < listed_at + IDLE_MIN {
                return Choice::NotBefore(listed_at + IDLE_MIN);
            }

            let activity = first.remove();
            let mut state = activity.state.lock();
            state.listed_at = None;
            if state.calls > 0 {
                // The end of its last call lists it again.
                continue;
            }
            if state.idle_since > listed_at {
                state.listed_at = Some(state.idle_since);
                list.insert((state.idle_since, number), activity.clone());
                continue;
            }
            state.phase = Phase::Chosen;
            if let Some(reader) = state.reader.take() {
                reader.wake();
            }
            return Choice::Chosen;
        }
        Choice::AllBusy
    }

    /// Waits until a chosen connection is spared.
    pub async fn spared(&self) {
        self.spared.notified().await;
    }

    fn report_closed(&self, idle: Duration) {
        self.closed.increment(1);
        if is_log_due(&self.last_logged) {
            tracing::warn!(
                target: "dynamo_node::connections",
                port = self.port,
                idle_s = idle.as_secs(),
                "the port has its limit of connections, so new ones replace those that have been idle longest (not \
                 each is logged): no call was under way; if clients need them all, raise limits.connections or \
                 dynamodb.connections"
            );
        }
    }
}

/// Counts the calls of one connection.
pub struct Activity {
    port: Arc<IdleConnections>,
    number: u64,
    state: Mutex<State>,
}

struct State {
    calls: usize,
    idle_since: Instant,
    /// Its time in the port's list, if it is there. Only an open connection is.
    listed_at: Option<Instant>,
    phase: Phase,
    /// The task that waits for bytes.
    reader: Option<Waker>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    /// The port wants its place. It has no call.
    Chosen,
    Closed,
}

impl Activity {
    /// Keeps the connection open until the result is dropped.
    pub fn call(self: &Arc<Self>) -> CallUnderWay {
        self.begin_call();
        CallUnderWay(self.clone())
    }

    /// Keeps the connection open until [`Activity::end_call`].
    pub fn begin_call(&self) {
        let mut state = self.state.lock();
        state.calls += 1;
        if state.phase == Phase::Chosen {
            state.phase = Phase::Open;
            self.port.spared.notify_one();
        }
    }

    /// Ends a call of [`Activity::begin_call`].
    pub fn end_call(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.calls = state.calls.checked_sub(1).expect("a call ends only after it has begun");
        if state.calls > 0 {
            return;
        }
        state.idle_since = Instant::now();
        if state.listed_at.is_none() {
            drop(state);
            self.enlist();
        }
    }

    /// Bytes have arrived. If the connection is chosen, they may be a call that has not begun yet.
    pub fn note_bytes(self: &Arc<Self>) {
        let is_chosen = self.state.lock().phase == Phase::Chosen;
        if is_chosen {
            drop(self.call());
        }
    }

    /// Whether the connection has to end now. Ask only if there is nothing to read.
    pub fn poll_closed(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        match state.phase {
            Phase::Open => {
                if !state.reader.as_ref().is_some_and(|reader| reader.will_wake(cx.waker())) {
                    state.reader = Some(cx.waker().clone());
                }
                Poll::Pending
            }
            Phase::Chosen => {
                assert_eq!(state.calls, 0, "a connection with a call under way is not closed");
                state.phase = Phase::Closed;
                self.port.report_closed(state.idle_since.elapsed());
                Poll::Ready(())
            }
            Phase::Closed => Poll::Ready(()),
        }
    }

    /// The connection has ended. Its calls may go on.
    pub fn forget(&self) {
        let mut list = self.port.list.lock();
        let mut state = self.state.lock();
        state.phase = Phase::Closed;
        if let Some(listed_at) = state.listed_at.take() {
            list.remove(&(listed_at, self.number));
        }
    }

    fn enlist(self: &Arc<Self>) {
        let mut list = self.port.list.lock();
        let mut state = self.state.lock();
        if state.phase == Phase::Open && state.listed_at.is_none() {
            state.listed_at = Some(state.idle_since);
            list.insert((state.idle_since, self.number), self.clone());
        }
    }
}

impl fmt::Debug for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {} of the port {}", self.number, self.port.port)
    }
}

/// A call of a connection. Dropping it ends the call.
pub struct CallUnderWay(Arc<Activity>);

impl Drop for CallUnderWay {
    fn drop(&mut self) {
        self.0.end_call();
    }
}

/// The same body of a response. The call ends when the server drops it.
pub fn until_sent<B: Body>(body: B, call: Option<CallUnderWay>) -> MapErr<B, impl FnMut(B::Error) -> B::Error> {
    body.map_err(move |error| {
        let _ends_with_the_body = &call;
        error
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn is_closed(activity: &Activity) -> bool {
        activity.poll_closed(&Context::from_waker(Waker::noop())).is_ready()
    }

    #[tokio::test(start_paused = true)]
    async fn connections_close_in_the_order_of_their_last_calls_and_none_during_a_call() {
        let port = IdleConnections::new("test");
        let [busy, used, silent] = [(); 3].map(|()| port.add());
        let call = busy.call();
        assert_eq!(port.choose(), Choice::NotBefore(Instant::now() + IDLE_MIN));
        advance(IDLE_MIN).await;
        drop(used.call());
        advance(IDLE_MIN).await;

        for expected in [[false, false, true], [false, true, true]] {
            assert_eq!(port.choose(), Choice::Chosen);
            assert_eq!([&busy, &used, &silent].map(|activity| is_closed(activity)), expected);
        }
        assert_eq!(port.choose(), Choice::AllBusy);
        drop(call);
        assert_eq!(port.choose(), Choice::NotBefore(Instant::now() + IDLE_MIN));
        advance(IDLE_MIN).await;
        assert!(port.choose() == Choice::Chosen && is_closed(&busy));
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_spare_a_chosen_connection_but_do_not_make_another_one_less_idle() {
        let port = IdleConnections::new("test");
        let activity = port.add();
        advance(IDLE_MIN).await;
        activity.note_bytes();
        assert_eq!(port.choose(), Choice::Chosen);

        activity.note_bytes();
        port.spared().await;
        assert!(!is_closed(&activity));
        assert_eq!(port.choose(), Choice::NotBefore(Instant::now() + IDLE_MIN));
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_outlives_its_connection_leaves_nothing_in_the_list() {
        let port = IdleConnections::new("test");
        let activity = port.add();
        let call = activity.call();
        activity.forget();
        drop(call);
        assert_eq!(port.choose(), Choice::AllBusy);
    }
}
