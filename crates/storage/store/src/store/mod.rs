//! The store: runs a [`Core`](crate::Core) on threads, with group commit. Callers never wait: they pass a
//! [`Completion`], which the store calls when an operation is done.
//!
//! The threads:
//!
//! - One for each shard applies operations: it makes one batch of all that wait, and commits it.
//! - One syncs the disk. Meanwhile more batches are applied, and the next sync covers them all. If the disk is fast
//!   and every operation waits for it, the applying threads take turns to sync for all.
//! - A few read, and more while reads wait for the disk. One more takes the reads that meet many deleted keys.
//! - One makes the high-water file durable.
//! - One compacts the files after many deletions, and when the disk is nearly full.
//!
//! What happens when a queue is full:
//!
//! - `ops` and `reads` are limited in number, and `ops` also in bytes. A full queue returns the completion with
//!   [`Busy`].
//! - The batches between the applying and the syncing thread are limited in bytes. Beyond that, an applying thread
//!   waits for the disk, and `ops` fills up behind it. Their number has no limit, because reads wait for the applying
//!   threads, and many small batches gather during a slow sync.

mod compactor;
mod deletions;
mod disk_health;
mod headroom;
mod merges;
mod op;
mod open;
mod outcome;
mod peak;
mod read;
mod reader;
mod sync_turn;
mod syncer;
mod threads;
mod writer;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    thread::{JoinHandle, Thread},
    time::{Duration, Instant},
};

use bytes::Bytes;
pub use compactor::{CompactionPhase, CompactionStatus};
use dynamo_engine::{EngineReader, EngineStats, FjallEngine, RecordCacheStats, Space};
use dynamo_merkle::Tree;
use dynamo_ring::Partition;
use flume::{Sender, TrySendError};
pub use op::Op;
pub use open::Settings;
pub use outcome::{Applied, Busy, Completion, HintEntry, Hinted, OpOutcome, RecordFound, ScanEntry};
use parking_lot::{Condvar, Mutex};
pub use read::Read;

use self::{disk_health::DiskHealth, sync_turn::SyncTurn};
use crate::{
    Core,
    counters::Counters,
    directory::DataDir,
    error::StoreError,
    highwater::HighWaterFile,
    key::ENCODED_BYTES_MAX,
    live::Live,
    reads::{serve, serve_from_memory},
    space::SpaceProbe,
    stopwatch::Stopwatch,
    tables::ReplicaState,
};

/// Behind so many requests, a prefetch would come too late.
const PREFETCHES_MAX: usize = 256;

/// When an operation counts as done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Always after `fdatasync`.
    Fsync,
    /// After `fdatasync` if the operation says `sync`. Otherwise once the operating system has the data (§6.1).
    OneFsync,
    /// Once the operating system has the data. The disk is synced at this interval.
    Interval {
        /// Milliseconds between syncs.
        ms: u64,
    },
}

impl Durability {
    /// How often to sync data for which no operation waits.
    fn background(self) -> Duration {
        match self {
            Durability::Interval { ms } => Duration::from_millis(ms.max(1)),
            // For deleted hints, and for writes that `OneFsync` does not sync at once.
            Durability::Fsync | Durability::OneFsync => Duration::from_millis(200),
        }
    }
}

/// The node and incarnation in whose name this store mints dots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's id.
    pub node: u128,
    /// The incarnation of the node's disk. An emptied disk has a new one.
    pub incarnation: u64,
}

/// What the threads share.
struct Shared {
    core: Core,
    live: Arc<Live>,
    settings: Settings,
    health: Mutex<DiskHealth>,
    /// Bytes of operations that wait.
    queued_bytes: AtomicUsize,
    /// Calls of `send` that may have read `closing` as false, and have not queued their message yet.
    submitting: AtomicUsize,
    closing: AtomicBool,
    /// See [`Store::keep_history`].
    keeps_history: AtomicBool,
    /// The check of the disk updates this and the next two fields, so that a caller never waits for a lock.
    history_bytes: AtomicU64,
    are_merges_late: AtomicBool,
    are_flushes_late: AtomicBool,
    /// How long a sync took recently, microseconds.
    sync_us: AtomicU64,
    /// The zero of the stopwatches' clock.
    opened_at: Instant,
    syncs: Mutex<Stopwatch>,
    /// One for each shard.
    commits: Box<[Mutex<Stopwatch>]>,
    sync_turn: SyncTurn,
    /// The applying thread of each shard. It does not wait on its queue, so that the submitter chooses when to wake it.
    applying: OnceLock<Box<[Thread]>>,
    /// The bytes of the batches that the syncing thread has not taken yet, and the signal that it has taken them.
    unsynced_bytes: Mutex<usize>,
    unsynced_taken: Condvar,
    high_water: Option<Mutex<HighWaterFile>>,
    compaction: compactor::Control,
    probe: Mutex<Box<dyn SpaceProbe>>,
    /// The engine, unless it is in memory.
    on_disk: Option<FjallEngine>,
}

impl Shared {
    fn wake(&self, shard: usize) {
        self.applying.get().expect("the store is open")[shard].unpark();
    }
}

#[expect(clippy::large_enum_variant, reason = "almost every command is an operation")]
enum Command<C> {
    Op(Op, C),
    Probe(Probe),
    Close,
}

enum ReadRequest<C> {
    Read(Read, C),
    /// Brings a record into memory, for an operation that waits.
    Prefetch(Bytes),
    Probe(Probe),
    Close,
}

/// Measures a queue's delay: its owner notices when the store drops it. See [`Store::probe`].
type Probe = Arc<dyn Send + Sync>;

/// A node's store. All methods take `&self`; share it in an `Arc`.
pub struct Store<C: Completion> {
    shared: Arc<Shared>,
    /// One queue for each shard.
    ops: Vec<Sender<Command<C>>>,
    reads: Sender<ReadRequest<C>>,
    threads: Mutex<Option<Threads>>,
}

struct Threads {
    writers: Vec<JoinHandle<()>>,
    syncer: JoinHandle<()>,
    readers: Vec<JoinHandle<()>>,
    long_reader: JoinHandle<()>,
    /// Those that rest between their jobs, and end when the store is closing.
    background: Vec<JoinHandle<()>>,
    // Dropped last, when no thread uses the directory any more.
    directory: Option<Arc<DataDir>>,
}

impl<C: Completion> Store<C> {
    /// Queues a change. The store calls the completion exactly once, unless this call returns it.
    ///
    /// # Errors
    /// Returns the completion, and why the operation was not taken. Nothing was done.
    pub fn submit(&self, op: Op, completion: C) -> Result<(), (C, Busy)> {
        let shard = op.shard(self.shards());
        self.submit_quietly(op, completion).inspect(|()| self.shared.wake(shard))
    }

    /// The number of shards. [`Op::shard`] deals the operations out to them.
    pub fn shards(&self) -> usize {
        self.ops.len()
    }

    /// Wakes a shard's applying thread, if operations wait for it.
    pub fn wake(&self, shard: usize) {
        if !self.ops[shard].is_empty() {
            self.shared.wake(shard);
        }
    }

    /// As [`Store::submit`], but the operation may wait until [`Store::wake`] is called. So more can join its batch.
    ///
    /// # Errors
    /// As for [`Store::submit`].
    pub fn submit_quietly(&self, op: Op, completion: C) -> Result<(), (C, Busy)> {
        let bytes = op.bytes();
        // The applying thread would wait for the disk once for each record.
        if self.shared.live.engine.is_cold() {
            self.prefetch(&op);
        }
        let queue = &self.ops[op.shard(self.shards())];
        self.send(queue, Command::Op(op, completion), bytes).map_err(|(command, busy)| match command {
            Command::Op(_, completion) => (completion, busy),
            Command::Probe(_) | Command::Close => unreachable!("only operations are sent here"),
        })
    }

    /// Asks the reading threads to bring the records of an operation into the cache, if they have time for that.
    fn prefetch(&self, op: &Op) {
        let engine = &self.shared.live.engine;
        // A disk is faster with many reads at once, so each key may go to another thread.
        op.for_each_key_to_read(|storage_key| {
            // A storage key may come from a peer, and is checked only when the operation is applied.
            if storage_key.len() <= ENCODED_BYTES_MAX
                && self.reads.len() < PREFETCHES_MAX
                && engine.cached(Space::Data, &storage_key).is_none()
            {
                let _ = self.reads.try_send(ReadRequest::Prefetch(storage_key));
            }
        });
    }

    /// Queues a request.
    ///
    /// # Errors
    /// As for [`Store::submit`].
    pub fn read(&self, read: Read, completion: C) -> Result<(), (C, Busy)> {
        self.send(&self.reads, ReadRequest::Read(read, completion), 0).map_err(|(request, busy)| match request {
            ReadRequest::Read(_, completion) => (completion, busy),
            ReadRequest::Prefetch(_) | ReadRequest::Probe(_) | ReadRequest::Close => {
                unreachable!("only reads are sent here")
            }
        })
    }

    /// Measures the delay in the queues: the store drops `probe` when it has begun all that waits in them now.
    ///
    /// # Errors
    /// A queue is full, or the store is closed.
    pub fn probe(&self, probe: Probe) -> Result<(), Busy> {
        for (shard, queue) in self.ops.iter().enumerate() {
            self.send(queue, Command::Probe(probe.clone()), 0).map_err(|(_, busy)| busy)?;
            self.shared.wake(shard);
        }
        self.send(&self.reads, ReadRequest::Probe(probe), 0).map_err(|(_, busy)| busy)
    }

    /// Answers a request at once if the record is in memory. Returns None otherwise: then use [`Store::read`]. Never
    /// waits.
    pub fn read_from_memory(&self, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
        serve_from_memory(&self.shared.live, read)
    }

    /// Answers a request on the caller's thread, which may wait for the disk. Use it in tests, at startup, and on
    /// threads of your own.
    ///
    /// # Errors
    /// Damaged records and disk errors; never "not found", which is a response.
    pub fn read_now(&self, read: &Read) -> Result<OpOutcome, StoreError> {
        serve(&*self.shared.live.engine, &self.shared.live, read)
    }

    /// As [`Store::read_now`], from a view that [`Store::snapshot`] gave. The fences are the present ones.
    ///
    /// # Errors
    /// As for [`Store::read_now`].
    pub fn read_from(&self, view: &dyn EngineReader, read: &Read) -> Result<OpOutcome, StoreError> {
        serve(view, &self.shared.live, read)
    }

    /// Reads a partition's hash tree (§4.7) as of the last commit. The applying thread waits meanwhile, so `read`
    /// should be short.
    pub fn with_tree<T>(&self, partition: Partition, read: impl FnOnce(&Tree) -> T) -> T {
        self.shared.live.trees.with(partition, read)
    }

    /// The lowest ring epoch for which this node still takes requests as a replica of the partition (see
    /// [`Op::Fence`]). 0 at first.
    pub fn fence(&self, partition: Partition) -> u64 {
        self.shared.live.fences.of(partition)
    }

    /// A view of everything stored, which later changes do not affect. [`Store::read_from`] answers requests from it.
    /// Do not keep it for hours, because the engine keeps old files for it.
    ///
    /// # Errors
    /// The store is closed.
    pub fn snapshot(&self) -> Result<Box<dyn EngineReader>, StoreError> {
        self.shared.live.engine.snapshot(&[]).map_err(|error| StoreError::running(&error))
    }

    /// What the disk has of tables, by partition.
    pub fn table_states(&self) -> Vec<(u16, ReplicaState)> {
        self.shared.live.tables.all()
    }

    /// Live statistics.
    pub fn counters(&self) -> &Counters {
        &self.shared.live.counters
    }

    /// Says whether a replica of tables may be behind. The history of changes then grows, up to 1 % of the disk.
    pub fn keep_history(&self, is_wanted: bool) {
        self.shared.keeps_history.store(is_wanted, Ordering::Relaxed);
    }

    /// The size of that history.
    pub fn history_bytes(&self) -> u64 {
        self.shared.history_bytes.load(Ordering::Relaxed)
    }

    /// See [`FjallEngine::are_merges_late`]. Never waits.
    pub fn are_merges_late(&self) -> bool {
        self.shared.are_merges_late.load(Ordering::Relaxed)
    }

    /// See [`FjallEngine::are_flushes_late`]. Never waits.
    pub fn are_flushes_late(&self) -> bool {
        self.shared.are_flushes_late.load(Ordering::Relaxed)
    }

    /// How long the disk takes at present for a sync or a commit. 0 if it is idle. Never waits for the disk.
    pub fn disk_us(&self) -> u64 {
        let now = self.shared.now_us();
        let sync_us = self.shared.syncs.lock().present_us(now);
        self.shared.commits.iter().map(|commits| commits.lock().present_us(now)).fold(sync_us, u64::max)
    }

    /// Statistics of the record cache. Never waits.
    pub fn record_cache_stats(&self) -> RecordCacheStats {
        self.shared.live.engine.cache_stats()
    }

    /// Statistics of the engine.
    pub fn engine_stats(&self) -> EngineStats {
        self.shared.live.engine.stats()
    }

    /// The compactions that the store starts by itself. Never waits.
    pub fn compaction(&self) -> CompactionStatus {
        *self.shared.compaction.status.lock()
    }

    /// Gives the store the turn to compact, or takes it away, which pauses a compaction. The turn ends with the
    /// compaction.
    pub fn allow_compaction(&self, allowed: bool) {
        self.shared.compaction.has_turn.store(allowed, Ordering::Release);
    }

    /// From the next batch on, mints dots under another incarnation. The node calls it when it finds that its disk is
    /// an old copy.
    pub fn set_incarnation(&self, incarnation: u64) {
        self.shared.core.set_incarnation(incarnation);
    }

    /// Confirms that the node has reacted durably to [`Opened::lost_tail`](crate::Opened::lost_tail). The next opening
    /// does not report it again.
    ///
    /// # Errors
    /// The confirmation could not be written: the next opening reports the loss again.
    pub fn loss_is_known(&self) -> std::io::Result<()> {
        self.shared.update_high_water(|state| state.lost = false);
        self.shared.high_water.as_ref().map_or(Ok(()), |file| file.lock().sync())
    }

    /// Closes the store: finishes the operations that were taken, syncs, marks the end as clean, and releases the
    /// directory. New operations are refused at once. This call waits for the disk, so do not make it on an async
    /// runtime's thread. A second call does nothing.
    pub fn close(&self) {
        let Some(threads) = self.threads.lock().take() else { return };
        self.shared.closing.store(true, Ordering::SeqCst);
        // After this wait nothing more is queued, so `Close` is the last message.
        while self.shared.submitting.load(Ordering::SeqCst) > 0 {
            std::thread::yield_now();
        }

        // No join fails, because a panic ends the process.
        for background in threads.background {
            background.thread().unpark();
            let _ = background.join();
        }
        for _ in &threads.readers {
            let _ = self.reads.send(ReadRequest::Close);
        }
        for (shard, queue) in self.ops.iter().enumerate() {
            let _ = queue.send(Command::Close);
            self.shared.wake(shard);
        }
        for thread in threads.readers.into_iter().chain(threads.writers).chain([threads.long_reader, threads.syncer]) {
            let _ = thread.join();
        }
        open::finish(&self.shared, threads.directory.as_deref());
    }

    /// Queues a message that takes so many bytes, or returns it.
    fn send<T>(&self, queue: &Sender<T>, message: T, bytes: usize) -> Result<(), (T, Busy)> {
        let shared = &*self.shared;
        // An operation that is larger than the whole queue is taken once nothing else waits. If it was always refused,
        // the replicas of a record with many large siblings could never become equal.
        let is_full = |queued: usize| queued > 0 && queued + bytes > shared.settings.queue_bytes;
        shared.submitting.fetch_add(1, Ordering::SeqCst);
        let sent = if shared.closing.load(Ordering::SeqCst) {
            Err((message, Busy::Closed))
        } else if bytes > 0 && is_full(shared.queued_bytes.load(Ordering::Relaxed)) {
            Err((message, Busy::Full))
        } else {
            shared.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
            queue.try_send(message).map_err(|error| {
                shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
                match error {
                    TrySendError::Full(message) => (message, Busy::Full),
                    TrySendError::Disconnected(message) => (message, Busy::Closed),
                }
            })
        };
        shared.submitting.fetch_sub(1, Ordering::SeqCst);
        sent
    }
}

impl<C: Completion> Drop for Store<C> {
    fn drop(&mut self) {
        self.close();
    }
}
