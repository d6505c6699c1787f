//! The reading threads. Each takes a request and answers it, which may wait for the disk.
//!
//! Few threads are best while the data is in memory. A disk is much faster with many reads at once. So a thread starts
//! helpers while reads are slow and requests wait.
//!
//! A request that meets many deleted keys moves to one further thread, so that it holds up no others. That thread
//! works on its requests in turns, and remembers where the deleted keys are ([`Effort`]).

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dynamo_engine::Effort;
use flume::{Receiver, Sender};

use super::{Completion, OpOutcome, Read, ReadRequest, Shared};
use crate::{error::StoreError, reads::answer};

/// The helpers of one reading thread.
const HELPERS_MAX: usize = 7;
/// A helper ends if it gets no request for this long.
const HELPER_IDLE: Duration = Duration::from_millis(100);
/// Writes into a range can undo what an attempt has learnt. The last attempt has no limit.
const ATTEMPTS_MAX: usize = 10_000;

pub(super) struct Reader<C> {
    pub shared: Arc<Shared>,
    pub requests: Receiver<ReadRequest<C>>,
    /// The other end of `requests`. A helper hands back the order to close.
    pub again: Sender<ReadRequest<C>>,
    pub long: Sender<(Read, C)>,
}

impl<C: Completion> Reader<C> {
    /// Answers requests from the engine. On the runtime's threads instead, reads alone gained 4 percent, and half
    /// reads lost 12: these threads then wait for the engine's locks and files.
    pub(super) fn run(self) {
        let helpers = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            while self.requests.recv().is_ok_and(|request| self.answer(request)) {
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
            if !self.answer(request) {
                let _ = self.again.send(ReadRequest::Close);
                return;
            }
        }
    }

    /// Returns false if the store is being closed.
    fn answer(&self, request: ReadRequest<C>) -> bool {
        let shared = &*self.shared;
        match request {
            ReadRequest::Read(read, completion) => match Effort::Short.attempt(|| read_now(shared, &read)) {
                Some(result) => completion.done(result),
                None => {
                    shared.live.counters.long_reads.fetch_add(1, Ordering::Relaxed);
                    // If that queue is full, this thread waits, and `reads` fills up behind it.
                    if let Err(flume::SendError((read, completion))) = self.long.send((read, completion)) {
                        completion.done(read_now(shared, &read));
                    }
                }
            },
            ReadRequest::Prefetch(storage_keys) => {
                storage_keys.iter().for_each(|storage_key| shared.live.engine.read_ahead(storage_key))
            }
            ReadRequest::Probe(probe) => drop(probe),
            ReadRequest::Close => return false,
        }
        true
    }
}

/// Ends when all other reading threads have ended, and their requests are answered.
pub(super) fn run_long<C: Completion>(shared: Arc<Shared>, requests: Receiver<(Read, C)>) {
    let mut begun = VecDeque::new();
    loop {
        let room = shared.settings.queue_ops.saturating_sub(begun.len());
        begun.extend(requests.try_iter().take(room).map(|request| (request, 1)));
        let Some(((read, completion), attempt)) = begun.pop_front().or_else(|| Some((requests.recv().ok()?, 1))) else {
            return;
        };
        let response = || read_now(&shared, &read);
        match if attempt < ATTEMPTS_MAX { Effort::Long.attempt(response) } else { Some(response()) } {
            Some(result) => completion.done(result),
            None => begun.push_back(((read, completion), attempt + 1)),
        }
    }
}

fn read_now(shared: &Shared, read: &Read) -> Result<OpOutcome, StoreError> {
    answer(&*shared.live.engine, &shared.live, read)
}
