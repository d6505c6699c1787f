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
        in_doubt: bool,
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
    /// The numbers of the requests that are to be sent. Some may belong to callers that have stopped waiting: see
    /// [`Table::leave`].
    queue: VecDeque<u64>,
    /// Wakes the task that sends, if it has nothing to send.
    sender: Option<Waker>,
    /// The first request has woken the task that sends, and the task has not yet let other callers add theirs.
    gathers: bool,
    /// Set once the session is closed: why it takes no more requests.
    closed: Option<Arc<str>>,
}

/// Up to this many outdated numbers may stay in the queue.
const QUEUE_UNTIDY: usize = 64;

impl Table {
    fn enter(&mut self, caller: oneshot::Sender<RequestOutcome>, request: Request) -> u64 {
        self.generation = self.generation.wrapping_add(1);
        let generation = self.generation;
        let place = self.entries.insert(Entry { generation, caller, request: Some(request) });
        let id = u64::from(generation) << 32 | place as u64;
        self.queue.push_back(id);
        id
    }

    fn get_mut(&mut self, id: u64) -> Option<&mut Entry> {
        self.entries.get_mut(place_of(id)).filter(|entry| entry.generation == generation_of(id))
    }

    fn remove(&mut self, id: u64) -> Option<Entry> {
        self.get_mut(id)?;
        Some(self.entries.remove(place_of(id)))
    }

    /// The same for a caller that has stopped waiting. While a node accepts nothing, many callers may come and go.
    /// This keeps the queue bounded by the number of those that still wait.
    fn leave(&mut self, id: u64) -> Option<Entry> {
        let left = self.remove(id)?;
        if self.queue.len() > QUEUE_UNTIDY + 2 * self.entries.len() {
            let entries = &self.entries;
            let waits =
                |id: &u64| entries.get(place_of(*id)).is_some_and(|entry| entry.generation == generation_of(*id));
            self.queue.retain(waits);
        }
        Some(left)
    }
}

fn place_of(id: u64) -> usize {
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

    /// Queues a request. Returns the place for its answer, or why the session is closed.
    pub(crate) fn enter(&self, request: Request) -> Result<Waiting<'_>, Arc<str>> {
        let (caller, outcome) = oneshot::channel();
        let (id, sender) = {
            let mut table = self.table.lock();
            if let Some(why) = &table.closed {
                return Err(why.clone());
            }
            let sender = table.sender.take();
            table.gathers |= sender.is_some();
            (table.enter(caller, request), sender)
        };
        if let Some(sender) = sender {
            sender.wake();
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
        if std::mem::take(&mut table.gathers) {
            drop(table);
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        while let Some(id) = table.queue.pop_front() {
            if let Some(request) = table.get_mut(id).and_then(|entry| entry.request.take()) {
                return Poll::Ready(Some(SessionRequest { id, request: Some(request) }));
            }
        }
        table.sender = Some(cx.waker().clone());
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

    fn end(&self, why: &str, in_doubt: bool) {
        let why: Arc<str> = why.into();
        let Table { entries, sender, .. } = {
            let mut table = self.table.lock();
            if table.closed.is_some() {
                return;
            }
            self.open.store(false, Ordering::Relaxed);
            std::mem::replace(&mut *table, Table { closed: Some(why.clone()), ..Table::default() })
        };
        for (_, Entry { caller, request, .. }) in entries {
            let _ = caller.send(RequestOutcome::Closed { why: why.clone(), in_doubt: request.is_none() && in_doubt });
        }
        // The sending task then finds that the session is closed.
        if let Some(sender) = sender {
            sender.wake();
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
        let left = if unsent { table.leave(self.id) } else { None };
        drop(table);
        left.is_some()
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        // If the request has ended, its entry was removed together with the outcome.
        if !self.outcome.is_terminated() {
            let left = self.pending.table.lock().leave(self.id);
            drop(left);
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

    fn enter(pending: &Pending) -> Waiting<'_> {
        pending.enter(request()).unwrap()
    }

    /// The numbers of the requests that can be sent now.
    fn send(pending: &Pending) -> Vec<u64> {
        let next = || poll_fn(|cx| pending.poll_next(cx)).now_or_never().flatten();
        std::iter::from_fn(next).map(|request| request.id).collect()
    }

    fn closed(outcome: RequestOutcome) -> (String, bool) {
        match outcome {
            RequestOutcome::Closed { why, in_doubt } => (why.to_string(), in_doubt),
            RequestOutcome::Answered(_) => panic!("answered"),
        }
    }

    #[test]
    fn a_caller_that_leaves_before_its_request_is_sent_takes_it_along() {
        let pending = Pending::new();
        let first = enter(&pending);
        let second = enter(&pending);
        let third = enter(&pending);
        let last = enter(&pending);
        assert!(second.take_back());
        drop(third);
        // This request reuses the slot of a removed one.
        let later = enter(&pending);
        assert_eq!(send(&pending), [first.id, last.id, later.id]);
        assert!(!first.take_back() && !second.take_back());
        drop((first, second, last, later));
        assert_eq!(pending.len(), 0);
    }

    #[test]
    fn those_who_come_and_leave_while_nothing_is_sent_leave_no_queue() {
        let pending = Pending::new();
        let stays = enter(&pending);
        (0..10_000).for_each(|_| drop(enter(&pending)));
        assert!(pending.table.lock().queue.len() <= QUEUE_UNTIDY + 3);
        assert_eq!(send(&pending), [stays.id]);
    }

    #[test]
    fn whoever_sends_lets_others_ask_first_once() {
        let pending = Pending::new();
        assert!(send(&pending).is_empty());
        let first = enter(&pending);
        assert!(send(&pending).is_empty());
        let second = enter(&pending);
        assert_eq!(send(&pending), [first.id, second.id]);
    }

    #[tokio::test]
    async fn whoever_sends_is_woken_by_a_request_and_by_the_end() {
        let pending = Pending::new();
        let next = || poll_fn(|cx| pending.poll_next(cx));
        let (sent, waiting) = tokio::join!(next(), async { enter(&pending) });
        assert_eq!(sent.unwrap().id, waiting.id);
        let (sent, ()) = tokio::join!(next(), async { pending.close("over") });
        assert_eq!(sent, None);
    }

    #[tokio::test]
    async fn those_who_wait_when_the_connection_ends_hear_whether_they_were_sent() {
        let pending = Pending::new();
        let mut sent = enter(&pending);
        assert_eq!(send(&pending), [sent.id]);
        let mut queued = enter(&pending);
        pending.close("reset");
        pending.close("again");
        assert_eq!(closed((&mut queued.outcome).await.unwrap()), ("reset".to_owned(), false));
        assert_eq!(closed((&mut sent.outcome).await.unwrap()), ("reset".to_owned(), true));
        assert!(send(&pending).is_empty() && !queued.take_back());
        assert_eq!(pending.enter(request()).map(|_| ()).unwrap_err().as_ref(), "reset");
        assert_eq!((pending.is_open(), pending.len()), (false, 0));
    }

    #[tokio::test]
    async fn when_all_that_was_begun_is_answered_nobody_who_waits_is_in_doubt() {
        let pending = Pending::new();
        let mut sent = enter(&pending);
        assert_eq!(send(&pending), [sent.id]);
        let mut queued = enter(&pending);
        pending.close_answered("it stops");
        pending.close("reset");
        assert_eq!(closed((&mut queued.outcome).await.unwrap()), ("it stops".to_owned(), false));
        assert_eq!(closed((&mut sent.outcome).await.unwrap()), ("it stops".to_owned(), false));
        assert!(!pending.is_open());
    }

    #[tokio::test]
    async fn the_second_answer_to_a_request_and_one_to_nobody_are_dropped() {
        let pending = Pending::new();
        let mut waiting = enter(&pending);
        pending.answered(waiting.id + 1, None);
        pending.answered(waiting.id, None);
        let later = enter(&pending);
        pending.answered(waiting.id, None);
        assert!(matches!((&mut waiting.outcome).await.unwrap(), RequestOutcome::Answered(None)));
        assert_eq!((place_of(later.id), pending.len()), (place_of(waiting.id), 1));
    }
}
