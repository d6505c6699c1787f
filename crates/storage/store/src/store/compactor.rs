//! The compacting thread. It gives the space of deleted data back.
//!
//! It decides when a compaction is worth its cost. The node program decides when it is this node's turn. The engine
//! does the work, as far as the disk has room ([`FjallEngine::compact`]).
//!
//! Writes depend on three other jobs, so these do not wait for the node's turn: rewriting stale blob files, shrinking
//! the log, and keeping the automatic merges small.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use dynamo_engine::{Compacted, EngineError, FileStats, FjallEngine, Pace};
use parking_lot::Mutex;
use tracing::{info, warn};

use super::{
    Shared,
    deletions::{DELAYS_MAX, Deletions, Need},
    headroom::{Headroom, book_keeping_bytes},
    peak::Peak,
};
use crate::{counters::DiskState, directory::DataDir};

const TICK: Duration = Duration::from_millis(100);
/// A compaction has to free at least this much, and a sixteenth of what it rewrites.
const WORTH_BYTES: u64 = 32 << 20;
const WORTH_DIVISOR: u64 = 16;
/// The same when space is short.
const WORTH_BYTES_WHEN_SHORT: u64 = 1 << 20;
const WORTH_DIVISOR_WHEN_SHORT: u64 = 256;
/// When space is short, a blob file is rewritten once this share of it is dead.
const DEAD_SHARE_WHEN_SHORT: f64 = 0.03;
/// A store with less data than this can do nothing about a full disk.
const TINY_BYTES: u64 = 4 << 20;

/// Where a store is with its compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CompactionPhase {
    /// None is needed, or deletions are still under way.
    #[default]
    Idle,
    /// The disk has too little room for it.
    NoRoom,
    /// It waits for its turn.
    Waiting,
    /// It runs.
    Running,
}

/// The compactions that a store starts by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionStatus {
    /// What the compaction is doing at present.
    pub phase: CompactionPhase,
    /// What a compaction would free, roughly.
    pub reclaimable_bytes: u64,
    /// The free space that it needs.
    pub needs_bytes: u64,
    /// How far it has come.
    pub percent: u8,
    /// Compactions since the store was opened.
    pub completed: u64,
    /// Those that have ended early, because the disk failed or filled up. They have lost nothing.
    pub failed: u64,
    /// What they have freed.
    pub reclaimed_bytes: u64,
    /// Whether the store has all of the newest format. If the disk had no room for that, the next opening adds it.
    pub is_compressed: bool,
}

/// What the thread shares with the node program.
#[derive(Default)]
pub(super) struct Control {
    pub status: Mutex<CompactionStatus>,
    /// Whether the node program has given this node the compaction turn.
    pub has_turn: AtomicBool,
    /// The bytes of all batches of this run.
    pub written_bytes: AtomicU64,
}

/// A compaction that had too little room. The next one waits for more room, or for more deletions.
#[derive(Clone, Copy, Default)]
struct Unfinished {
    needs_bytes: u64,
    /// What was deleted by then.
    deleted: u64,
}

/// The store and its disk at one tick.
#[derive(Clone, Copy)]
struct Usage {
    files: FileStats,
    headroom: Headroom,
    /// The bytes of all records and hints.
    live_bytes: u64,
    /// How far that is below its [`Peak`].
    deleted_bytes: u64,
}

impl Usage {
    /// What a compaction has to free to be worth its cost.
    fn worth_bytes(&self) -> u64 {
        if self.headroom.is_short() {
            WORTH_BYTES_WHEN_SHORT.max(self.files.table_bytes / WORTH_DIVISOR_WHEN_SHORT)
        } else {
            WORTH_BYTES.max(self.files.table_bytes / WORTH_DIVISOR)
        }
    }

    fn need(&self, reclaimable_bytes: u64) -> Need {
        if reclaimable_bytes < self.worth_bytes() {
            Need::None
        } else if self.headroom.is_short() || self.deleted_bytes > 3 * self.live_bytes {
            Need::Urgent
        } else {
            Need::Worthwhile
        }
    }
}

fn bytes_on_disk(files: FileStats) -> u64 {
    files.table_bytes + files.blob_bytes
}

pub(super) struct Compactor {
    shared: Arc<Shared>,
    engine: FjallEngine,
    /// Keeps the directory locked while this thread runs.
    _directory: Arc<DataDir>,
    peak: Peak,
    /// The avoidable bytes that the last compaction has left.
    avoidable_residue: u64,
    /// The dead bytes in blob files that were not worth a rewrite.
    blob_residue: u64,
    unfinished: Option<Unfinished>,
    /// [`Control::written_bytes`] when the last compaction of this run began.
    written_before: Option<u64>,
    deletions: Deletions,
    /// Nothing is tried before this, after a failure.
    paused_until: Instant,
}

impl Compactor {
    pub(super) fn new(shared: Arc<Shared>, engine: FjallEngine, directory: Arc<DataDir>) -> Compactor {
        let peak = Peak::load(directory.path());
        let now = Instant::now();
        shared.compaction.status.lock().is_compressed = engine.files().is_compressed;
        let deletions = Deletions::new(shared.settings.compaction_delay, now);
        Compactor {
            shared,
            engine,
            _directory: directory,
            peak,
            avoidable_residue: 0,
            blob_residue: 0,
            unfinished: None,
            written_before: None,
            deletions,
            paused_until: now,
        }
    }

    pub(super) fn run(mut self) {
        while !self.shared.closing.load(Ordering::SeqCst) {
            let phase = self.tick().unwrap_or_else(|error| self.on_failed(&error));
            if phase != CompactionPhase::Waiting {
                self.shared.compaction.has_turn.store(false, Ordering::Release);
            }
            self.shared.compaction.status.lock().phase = phase;
            std::thread::park_timeout(TICK);
        }
    }

    /// Updates the status, does the jobs that need no turn, and compacts if that is due and possible.
    fn tick(&mut self) -> Result<CompactionPhase, EngineError> {
        let usage = self.measure()?;
        let Usage { files, headroom, deleted_bytes, .. } = usage;
        self.avoidable_residue = self.avoidable_residue.min(files.avoidable_bytes);
        let reclaimable_bytes = deleted_bytes + files.avoidable_bytes - self.avoidable_residue;

        // After enough new writes or deletions, the room that the last compaction has lacked says nothing any more.
        let is_under_pressure = self.is_under_pressure(files, headroom);
        self.unfinished
            .take_if(|unfinished| is_under_pressure || deleted_bytes >= unfinished.deleted + usage.worth_bytes());
        // Each job begins with a flush, and has to stay above the floor of the plans.
        let bytes_to_begin =
            book_keeping_bytes(self.shared.settings.reserve_bytes) / 4 * 3 + headroom.needs.flush_bytes;
        let needs_bytes = bytes_to_begin.max(self.unfinished.unwrap_or_default().needs_bytes);
        {
            let mut status = self.shared.compaction.status.lock();
            status.reclaimable_bytes = reclaimable_bytes;
            status.needs_bytes = needs_bytes;
            status.percent = 0;
            status.is_compressed |= files.is_compressed;
        }

        let is_allowed = self.deletions.allow_compaction(usage.need(reclaimable_bytes), deleted_bytes, Instant::now());
        let must_finish = self.unfinished.is_some() && headroom.is_short();
        let is_due = is_allowed || is_under_pressure || must_finish;
        if Instant::now() < self.paused_until || self.shared.live.broken.load(Ordering::Acquire) {
            return Ok(CompactionPhase::Idle);
        }
        if headroom.free >= bytes_to_begin {
            self.free_space_without_turn(files, headroom)?;
        }

        if !is_due {
            Ok(CompactionPhase::Idle)
        } else if headroom.free < needs_bytes {
            Ok(CompactionPhase::NoRoom)
        } else if !self.shared.compaction.has_turn.load(Ordering::Acquire) {
            Ok(CompactionPhase::Waiting)
        } else {
            self.compact(usage)?;
            Ok(CompactionPhase::Idle)
        }
    }

    fn measure(&mut self) -> Result<Usage, EngineError> {
        let counters = &self.shared.live.counters;
        let files = self.engine.files();
        let live_bytes = counters.bytes() + counters.hint_bytes();
        let headroom = self.shared.headroom()?;
        Ok(Usage { files, headroom, live_bytes, deleted_bytes: self.peak.update(live_bytes) })
    }

    /// Whether space is short, and a quarter of the reserve was written since the last compaction began. The store need
    /// not have shrunk: overwritten values take space, and so do the old values that deletions leave in tables' logs.
    fn is_under_pressure(&self, files: FileStats, headroom: Headroom) -> bool {
        let written = self.shared.compaction.written_bytes.load(Ordering::Relaxed);
        let was_written = self.written_before.is_none_or(|before| written - before >= self.quarter_of_reserve());
        let has_data = bytes_on_disk(files) + headroom.needs.flush_bytes >= TINY_BYTES;
        headroom.is_short() && has_data && was_written
    }

    fn quarter_of_reserve(&self) -> u64 {
        (self.shared.settings.reserve_bytes / 4).max(WORTH_BYTES_WHEN_SHORT)
    }

    fn compact(&mut self, usage: Usage) -> Result<(), EngineError> {
        let Usage { files: before, headroom, live_bytes, deleted_bytes } = usage;
        let began = Instant::now();
        self.shared.compaction.status.lock().phase = CompactionPhase::Running;
        self.written_before = Some(self.shared.compaction.written_bytes.load(Ordering::Relaxed));
        info!(deleted_bytes, "a compaction begins");

        let mut allowance = self.shared.allowance();
        allowance.live_share = live_bytes as f64 / (live_bytes + deleted_bytes).max(1) as f64;
        if headroom.is_short() {
            allowance.dead_share = DEAD_SHARE_WHEN_SHORT;
        }
        let floor_bytes = allowance.floor_bytes;
        let shared = self.shared.clone();
        let compact = || self.engine.compact(allowance, move |percent| pace(&shared, percent));
        let result = self.shared.run_merge(&self.engine, compact);
        let after = self.engine.files();

        let lacking_bytes = match result {
            Ok(Compacted::Fully) => None,
            Ok(Compacted::Partly { needs_bytes }) => Some(needs_bytes + floor_bytes),
            // The free space was probably too small. The next attempt waits for a quarter more, or for room for a copy.
            Err(_) => Some((headroom.free / 4 * 5).min(bytes_on_disk(before) + floor_bytes)),
        };
        self.unfinished = lacking_bytes.map(|needs_bytes| Unfinished { needs_bytes, deleted: deleted_bytes });
        let is_whole = result? == Compacted::Fully;

        let freed_bytes = bytes_on_disk(before).saturating_sub(bytes_on_disk(after));
        info!(freed_bytes, seconds = began.elapsed().as_secs(), is_whole, "the compaction has ended");
        self.blob_residue = after.dead_blob_bytes;
        let mut status = self.shared.compaction.status.lock();
        status.completed += 1;
        status.reclaimed_bytes += freed_bytes;
        if is_whole {
            self.peak.lower(deleted_bytes);
            self.deletions.on_compacted();
            self.avoidable_residue = after.avoidable_bytes;
            status.reclaimable_bytes = 0;
        }
        Ok(())
    }

    /// The jobs that do not wait for the node's turn.
    fn free_space_without_turn(&mut self, files: FileStats, headroom: Headroom) -> Result<(), EngineError> {
        if headroom.is_short() {
            let room = headroom.free.saturating_sub(self.shared.merge_floor_bytes());
            self.shared.run_merge(&self.engine, || self.engine.keep_merges_small(room))?;
        }
        if headroom.is_short() && headroom.free >= self.engine.reopening_bytes() {
            // A flush needs room itself, so it happens only if it frees much space.
            let is_full = self.shared.live.counters.disk() == DiskState::Full;
            let worth = if is_full { (2 * self.quarter_of_reserve()).max(TINY_BYTES) } else { u64::MAX };
            self.engine.shrink_log(worth)?;
        }
        self.rewrite_blob_files(files)
    }

    /// Rewrites stale blob files, once that is worth a rewrite of all their keys.
    fn rewrite_blob_files(&mut self, files: FileStats) -> Result<(), EngineError> {
        self.blob_residue = self.blob_residue.min(files.dead_blob_bytes);
        let worth = WORTH_BYTES.max(files.blob_bytes / WORTH_DIVISOR).max(4 * files.blob_key_bytes);
        if files.dead_blob_bytes - self.blob_residue < worth {
            return Ok(());
        }
        let Compactor { shared, engine, .. } = self;
        let result = shared.run_merge(engine, || engine.rewrite_blob_files(shared.allowance(), shared.full_pace()));
        self.blob_residue = self.engine.files().dead_blob_bytes;
        result
    }

    fn on_failed(&mut self, error: &EngineError) -> CompactionPhase {
        if !self.shared.closing.load(Ordering::SeqCst) {
            // Lack of space is urgent, so the next attempt comes soon. After any other error it can wait.
            let is_lack_of_space = matches!(error, EngineError::GaveUp | EngineError::NoSpace | EngineError::Broken);
            let wait = self.shared.settings.compaction_delay * if is_lack_of_space { 2 } else { DELAYS_MAX };
            warn!(%error, ?wait, "a compaction ended early: the disk failed or filled up. Nothing is lost");
            self.paused_until = Instant::now() + wait;
            self.shared.compaction.status.lock().failed += 1;
        }
        CompactionPhase::Idle
    }
}

/// A compaction takes at most half of a core, and a quarter while writes wait. On a full disk the writes wait for
/// the compaction, so it does not rest.
fn pace(shared: &Shared, percent: u8) -> Pace {
    let has_turn = shared.compaction.has_turn.load(Ordering::Acquire);
    {
        let mut status = shared.compaction.status.lock();
        status.percent = percent;
        status.phase = if has_turn { CompactionPhase::Running } else { CompactionPhase::Waiting };
    }
    if shared.must_stop_merging() {
        Pace::Stop
    } else if !has_turn {
        Pace::Pause
    } else if shared.live.counters.disk() == DiskState::Full {
        Pace::Rest(0)
    } else if shared.queued_bytes.load(Ordering::Relaxed) > 0 {
        Pace::Rest(3)
    } else {
        Pace::Rest(1)
    }
}
