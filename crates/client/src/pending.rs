//! The requests of one session: the queue of those that are to be sent, and those that have no answer yet.
//!
//! A request is queued, then sent, then answered. Its caller may stop waiting at any time. If it does so before the
//! request was sent, the request is removed. So a request that is reported as "not sent" is never sent later.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use dynamo_wire::v1::{SessionRequest, session_request::Request, session_response::Response};
use parking_lot::Mutex;
use slab::Slab;
use tokio::sync::oneshot;

/// How a request ended.
#[derive(Debug)]
pub(crate) enum RequestOutcome {
    /// The node has answered. `None` if this client does not know the kind of answer.
    Answered(Option<Response>),
    /// The connection ended first.
    Closed {
        /// The reason, for users.
        why: Arc<str>,
        /// Whether the node may have begun the request.
        may_have_begun: bool,
    },
}

struct Entry {
    /// Distinguishes the request from earlier ones in the same slot.
    generation: u32,
    caller: oneshot::Sender<RequestOutcome>,
    /// The request, until it is sent.
    request: Option<Request>,
}

#[derive(Default)]
struct Table {
    entries: Slab<Entry>,
    generation: u32,
    /// The ids of the requests that are to be sent. Some may belong to callers that have stopped waiting: see
    /// [`Table::abandon`].
    queue: VecDeque<u64>,
    /// Wakes the task that sends, if it has nothing to send.
    send_task: Option<Waker>,
    /// The first request has woken the task that sends, and the task has not yet let other callers add theirs.
    must_yield: bool,
    /// Set once the session is closed: why it takes no more requests.
    closed: Option<Arc<str>>,
}

/// The queue may hold this many ids of abandoned requests, besides a share that grows with the waiting ones.
const STALE_IDS_ALLOWED: usize = 64;

impl Table {
    fn enqueue(&mut self, caller: oneshot::Sender<RequestOutcome>, request: Request) -> u64 {
        self.generation = self.generation.wrapping_add(1);
        let generation = self.generation;
        let index = self.entries.insert(Entry { generation, caller, request: Some(request) });
        let id = u64::from(generation) << 32 | index as u64;
        self.queue.push_back(id);
        id
    }

    fn get_mut(&mut self, id: u64) -> Option<&mut Entry> {
        self.entries.get_mut(index_of(id)).filter(|entry| entry.generation == generation_of(id))
    }

    fn remove(&mut self, id: u64) -> Option<Entry> {
        self.get_mut(id)?;
        Some(self.entries.remove(index_of(id)))
    }

    /// The same for a caller that has stopped waiting. While a node accepts nothing, many callers may come and go.
    /// This keeps the queue bounded by the number of those that still wait.
    fn abandon(&mut self, id: u64) -> Option<Entry> {
        let entry = self.remove(id)?;
        if self.queue.len() > STALE_IDS_ALLOWED + 2 * self.entries.len() {
            let entries = &self.entries;
            let is_waiting =
                |id: &u64| entries.get(index_of(*id)).is_some_and(|entry| entry.generation == generation_of(*id));
            self.queue.retain(is_waiting);
        }
        Some(entry)
    }
}

/// A request's id has its index in the slab in the low 32 bits, and its generation in the high ones.
fn index_of(id: u64) -> usize {
    id as u32 as usize
}

fn generation_of(id: u64) -> u32 {
    (id >> 32) as u32
}

/// The requests of a session. Callers are woken, and removed requests are dropped, only after the lock is released.
pub(crate) struct Pending {
    table: Mutex<Table>,
    open: AtomicBool,
}

impl Pending {
    pub(crate) fn new() -> Self {
        Self { table: Mutex::default(), open: AtomicBool::new(true) }
    }

    /// Queues a request. Returns a handle to wait for its outcome, or why the session is closed.
    pub(crate) fn enqueue(&self, request: Request) -> Result<Waiting<'_>, Arc<str>> {
        let (caller, outcome) = oneshot::channel();
        let (id, send_task) = {
            let mut table = self.table.lock();
            if let Some(why) = &table.closed {
                return Err(why.clone());
            }
            let send_task = table.send_task.take();
            table.must_yield |= send_task.is_some();
            (table.enqueue(caller, request), send_task)
        };
        if let Some(send_task) = send_task {
            send_task.wake();
        }
        Ok(Waiting { pending: self, id, outcome })
    }

    /// The next request whose caller still waits. It counts as sent from now on. `None` once the session is closed.
    ///
    /// Answers that arrive together wake their callers together. The runtime runs the task that was woken last first,
    /// and after the first caller's next request that is the sending task. So this function yields once, and the new
    /// requests of all these callers go out in one write.
    pub(crate) fn poll_next(&self, cx: &mut Context<'_>) -> Poll<Option<SessionRequest>> {
        let mut table = self.table.lock();
        if table.closed.is_some() {
            return Poll::Ready(None);
        }
        if std::mem::take(&mut table.must_yield) {
            drop(table);
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        while let Some(id) = table.queue.pop_front() {
            if let Some(request) = table.get_mut(id).and_then(|entry| entry.request.take()) {
                return Poll::Ready(Some(SessionRequest { id, request: Some(request) }));
            }
        }
        table.send_task = Some(cx.waker().clone());
        Poll::Pending
    }

    /// The node has answered. The answer is dropped if its request is unknown, was answered before, or has no caller
    /// any more.
    pub(crate) fn answered(&self, id: u64, response: Option<Response>) {
        let entry = self.table.lock().remove(id);
        if let Some(entry) = entry {
            let _ = entry.caller.send(RequestOutcome::Answered(response));
        }
    }

    /// The connection broke. All callers get an error, and the session takes no more requests.
    pub(crate) fn close(&self, why: &str) {
        self.end(why, true);
    }

    /// The same, after the node has said that it has answered every request that it had begun.
    pub(crate) fn close_answered(&self, why: &str) {
        self.end(why, false);
    }

    fn end(&self, why: &str, may_have_begun: bool) {
        let why: Arc<str> = why.into();
        let Table { entries, send_task, .. } = {
            let mut table = self.table.lock();
            if table.closed.is_some() {
                return;
            }
            self.open.store(false, Ordering::Relaxed);
            std::mem::replace(&mut *table, Table { closed: Some(why.clone()), ..Table::default() })
        };
        for (_, entry) in entries {
            let was_sent = entry.request.is_none();
            let outcome = RequestOutcome::Closed { why: why.clone(), may_have_begun: was_sent && may_have_begun };
            let _ = entry.caller.send(outcome);
        }
        // The sending task then finds that the session is closed.
        if let Some(send_task) = send_task {
            send_task.wake();
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.open.load(Ordering::Relaxed)
    }

    /// The number of requests without an answer.
    pub(crate) fn len(&self) -> usize {
        self.table.lock().entries.len()
    }
}

/// A caller that waits. When this is dropped, the request is removed.
pub(crate) struct Waiting<'a> {
    pending: &'a Pending,
    id: u64,
    pub(crate) outcome: oneshot::Receiver<RequestOutcome>,
}

impl Waiting<'_> {
    /// Takes the request back. Returns false if it was sent already, or has ended.
    pub(crate) fn take_back(&self) -> bool {
        let mut table = self.pending.table.lock();
        let unsent = table.get_mut(self.id).is_some_and(|entry| entry.request.is_some());
        let entry = if unsent { table.abandon(self.id) } else { None };
        drop(table);
        entry.is_some()
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        // If the request has ended, its entry was removed together with the outcome.
        if !self.outcome.is_terminated() {
            // The entry is dropped after the lock is released.
            let entry = self.pending.table.lock().abandon(self.id);
            drop(entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_wire::v1::GetRequest;
    use futures_util::{FutureExt, future::poll_fn};

    use super::*;

    fn request() -> Request {
        Request::Get(GetRequest::default())
    }

    fn enqueue(pending: &Pending) -> Waiting<'_> {
        pending.enqueue(request()).unwrap()
    }

    /// The numbers of the requests that can be sent now.
    fn send(pending: &Pending) -> Vec<u64> {
        let next = || poll_fn(|cx| pending.poll_next(cx)).now_or_never().flatten();
        std::iter::from_fn(next).map(|request| request.id).collect()
    }

    fn closed(outcome: RequestOutcome) -> (String, bool) {
        match outcome {
            RequestOutcome::Closed { why, may_have_begun } => (why.to_string(), may_have_begun),
            RequestOutcome::Answered(_) => panic!("answered"),
        }
    }

    #[test]
    fn a_caller_that_leaves_before_its_request_is_sent_takes_it_along() {
        let pending = Pending::new();
        let first = enqueue(&pending);
        let second = enqueue(&pending);
        let third = enqueue(&pending);
        let last = enqueue(&pending);
        assert!(second.take_back());
        drop(third);
        // This request reuses the slot of a removed one.
        let later = enqueue(&pending);
        assert_eq!(send(&pending), [first.id, last.id, later.id]);
        assert!(!first.take_back() && !second.take_back());
        drop((first, second, last, later));
        assert_eq!(pending.len(), 0);
    }

    #[test]
    fn those_who_come_and_leave_while_nothing_is_sent_leave_no_queue() {
        let pending = Pending::new();
        let stays = enqueue(&pending);
        for _ in 0..10_000 {
            drop(enqueue(&pending));
        }
        assert!(pending.table.lock().queue.len() <= STALE_IDS_ALLOWED + 3);
        assert_eq!(send(&pending), [stays.id]);
    }

    #[test]
    fn whoever_sends_lets_others_ask_first_once() {
        let pending = Pending::new();
        assert!(send(&pending).is_empty());
        let first = enqueue(&pending);
        assert!(send(&pending).is_empty());
        let second = enqueue(&pending);
        assert_eq!(send(&pending), [first.id, second.id]);
    }

    #[tokio::test]
    async fn whoever_sends_is_woken_by_a_request_and_by_the_end() {
        let pending = Pending::new();
        let next = || poll_fn(|cx| pending.poll_next(cx));
        let (sent, waiting) = tokio::join!(next(), async { enqueue(&pending) });
        assert_eq!(sent.unwrap().id, waiting.id);
        let (sent, ()) = tokio::join!(next(), async { pending.close("over") });
        assert_eq!(sent, None);
    }

    #[tokio::test]
    async fn those_who_wait_when_the_connection_ends_hear_whether_they_were_sent() {
        let pending = Pending::new();
        let mut sent = enqueue(&pending);
        assert_eq!(send(&pending), [sent.id]);
        let mut queued = enqueue(&pending);
        pending.close("reset");
        pending.close("again");
        assert_eq!(closed((&mut queued.outcome).await.unwrap()), ("reset".to_owned(), false));
        assert_eq!(closed((&mut sent.outcome).await.unwrap()), ("reset".to_owned(), true));
        assert!(send(&pending).is_empty() && !queued.take_back());
        assert_eq!(pending.enqueue(request()).map(|_| ()).unwrap_err().as_ref(), "reset");
        assert_eq!((pending.is_open(), pending.len()), (false, 0));
    }

    #[tokio::test]
    async fn when_all_that_was_begun_is_answered_nobody_who_waits_is_in_doubt() {
        let pending = Pending::new();
        let mut sent = enqueue(&pending);
        assert_eq!(send(&pending), [sent.id]);
        let mut queued = enqueue(&pending);
        pending.close_answered("it stops");
        pending.close("reset");
        assert_eq!(closed((&mut queued.outcome).await.unwrap()), ("it stops".to_owned(), false));
        assert_eq!(closed((&mut sent.outcome).await.unwrap()), ("it stops".to_owned(), false));
        assert!(!pending.is_open());
    }

    #[tokio::test]
    async fn the_second_answer_to_a_request_and_one_to_nobody_are_dropped() {
        let pending = Pending::new();
        let mut waiting = enqueue(&pending);
        pending.answered(waiting.id + 1, None);
        pending.answered(waiting.id, None);
        let later = enqueue(&pending);
        pending.answered(waiting.id, None);
        assert!(matches!((&mut waiting.outcome).await.unwrap(), RequestOutcome::Answered(None)));
        assert_eq!((index_of(later.id), pending.len()), (index_of(waiting.id), 1));
    }
}
