//! The reading threads. Each takes a request and answers it, which may wait for the disk.
//!
//! Few threads are best while the data is in memory. A disk is much faster with many reads at once. So a thread starts
//! helpers while reads are slow and requests wait.
//!
//! A request that meets many deleted keys moves to one further thread, so that it holds up no others. That thread
//! works on its requests in rotation, and remembers where the deleted keys are ([`ReadEffort`]).

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dynamo_engine::ReadEffort;
use flume::{Receiver, Sender};

use super::{Completion, OpOutcome, Read, ReadRequest, Shared};
use crate::{error::StoreError, reads::serve};

/// The helpers of one reading thread.
const HELPERS_MAX: usize = 7;
/// A helper ends if it gets no request for this long.
const HELPER_IDLE: Duration = Duration::from_millis(100);
/// Writes into a range can undo what an attempt has learnt. The last attempt has no limit.
const ATTEMPTS_MAX: usize = 10_000;

pub(super) struct Reader<C> {
    pub shared: Arc<Shared>,
    pub requests: Receiver<ReadRequest<C>>,
    /// The other end of `requests`. There is one `Close` for each reading thread, so a helper puts it back.
    pub requeue: Sender<ReadRequest<C>>,
    /// The queue of the thread for long reads.
    pub long: Sender<(Read, C)>,
}

impl<C: Completion> Reader<C> {
    /// Serves requests until the store is closed. This is not left to the runtime's threads, which would then wait for
    /// the engine's locks and files. Measured, that costs 12 percent if half of the requests are writes.
    pub(super) fn run(self) {
        let helpers = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            while self.requests.recv().is_ok_and(|request| self.handle(request)) {
                let is_behind = self.shared.live.engine.is_cold() && !self.requests.is_empty();
                if is_behind && helpers.load(Ordering::Relaxed) < HELPERS_MAX {
                    helpers.fetch_add(1, Ordering::Relaxed);
                    let help = || {
                        self.help();
                        helpers.fetch_sub(1, Ordering::Relaxed);
                    };
                    if std::thread::Builder::new().name("store-read".into()).spawn_scoped(scope, help).is_err() {
                        helpers.fetch_sub(1, Ordering::Relaxed);
                    }
                }
            }
        });
    }

    fn help(&self) {
        while self.shared.live.engine.is_cold()
            && let Ok(request) = self.requests.recv_timeout(HELPER_IDLE)
        {
            if !self.handle(request) {
                let _ = self.requeue.send(ReadRequest::Close);
                return;
            }
        }
    }

    /// Returns false if the store is being closed.
    fn handle(&self, request: ReadRequest<C>) -> bool {
        let shared = &*self.shared;
        match request {
            ReadRequest::Read(read, completion) => match ReadEffort::Short.attempt(|| read_now(shared, &read)) {
                Some(result) => completion.done(result),
                None => {
                    shared.live.counters.long_reads.fetch_add(1, Ordering::Relaxed);
                    // If that queue is full, this thread waits, and `reads` fills up behind it.
                    if let Err(flume::SendError((read, completion))) = self.long.send((read, completion)) {
                        completion.done(read_now(shared, &read));
                    }
                }
            },
            ReadRequest::Prefetch(storage_key) => shared.live.engine.read_ahead(&storage_key),
            ReadRequest::Probe(probe) => drop(probe),
            ReadRequest::Close => return false,
        }
        true
    }
}

/// The thread for long reads. It makes one attempt at each request in turn, and ends when all other reading threads
/// have ended and their requests are served.
pub(super) fn run_long<C: Completion>(shared: Arc<Shared>, requests: Receiver<(Read, C)>) {
    let new = |(read, completion)| LongRead { read, completion, attempt: 1 };
    let mut begun = VecDeque::new();
    loop {
        let room = shared.settings.queue_ops.saturating_sub(begun.len());
        begun.extend(requests.try_iter().take(room).map(new));
        let Some(mut long_read) = begun.pop_front().or_else(|| requests.recv().ok().map(new)) else { return };

        let read = || read_now(&shared, &long_read.read);
        let result = if long_read.attempt < ATTEMPTS_MAX { ReadEffort::Long.attempt(read) } else { Some(read()) };
        match result {
            Some(result) => long_read.completion.done(result),
            None => {
                long_read.attempt += 1;
                begun.push_back(long_read);
            }
        }
    }
}

struct LongRead<C> {
    read: Read,
    completion: C,
    /// The number of the next attempt.
    attempt: usize,
}

fn read_now(shared: &Shared, read: &Read) -> Result<OpOutcome, StoreError> {
    serve(&*shared.live.engine, &shared.live, read)
}
