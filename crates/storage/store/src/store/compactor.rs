//! The compacting thread. It gives the space of deleted data back.
//!
//! It decides when a compaction is worth its cost. The node program decides when it is this node's turn. The engine
//! does the work, as far as the disk has room ([`FjallEngine::compact`]).
//!
//! Writes depend on three other jobs, so these do not wait for the node's turn: rewriting stale blob files, deleting
//! replaced files and journals, and keeping the engine's own merges small.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use dynamo_engine::{Allowance, Compacted, EngineError, Files, FjallEngine, Pace};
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
const WORTH_PART: u64 = 16;
/// The same when space is short.
const WORTH_BYTES_WHEN_SHORT: u64 = 1 << 20;
const WORTH_PART_WHEN_SHORT: u64 = 256;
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
    /// Where it is.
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

pub(super) struct Compactor {
    shared: Arc<Shared>,
    engine: FjallEngine,
    pub(super) directory: Arc<DataDir>,
    peak: Peak,
    /// The avoidable bytes that the last compaction has left.
    residue: u64,
    /// The dead bytes in blob files that were not worth a rewrite.
    blob_residue: u64,
    unfinished: Option<Unfinished>,
    /// [`Control::written_bytes`] when the last compaction of this run began.
    written_before: Option<u64>,
    deletions: Deletions,
    /// When [`Files::flushes`] last changed, and to what.
    flushed: (Instant, u64),
    /// Nothing is tried before this, after a failure.
    rests_until: Instant,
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
            directory,
            peak,
            residue: 0,
            blob_residue: 0,
            unfinished: None,
            written_before: None,
            deletions,
            flushed: (now, 0),
            rests_until: now,
        }
    }

    pub(super) fn run(mut self) {
        while !self.shared.closing.load(Ordering::SeqCst) {
            let phase = self.look().unwrap_or_else(|error| self.on_failed(&error));
            if phase != CompactionPhase::Waiting {
                self.shared.compaction.has_turn.store(false, Ordering::Release);
            }
            self.shared.compaction.status.lock().phase = phase;
            std::thread::park_timeout(TICK);
        }
    }

    fn look(&mut self) -> Result<CompactionPhase, EngineError> {
        let shared = self.shared.clone();
        let control = &shared.compaction;
        let counters = &shared.live.counters;
        let files = self.engine.files();
        let live = counters.bytes() + counters.hint_bytes();
        let headroom = shared.headroom()?;
        let deleted = self.peak.above(live);
        self.residue = self.residue.min(files.avoidable_bytes);
        let reclaimable = deleted + files.avoidable_bytes - self.residue;
        let worth = match headroom.is_short() {
            true => WORTH_BYTES_WHEN_SHORT.max(files.table_bytes / WORTH_PART_WHEN_SHORT),
            false => WORTH_BYTES.max(files.table_bytes / WORTH_PART),
        };
        let is_pressed = self.is_pressed(files, headroom);
        self.unfinished.take_if(|unfinished| is_pressed || deleted >= unfinished.deleted + worth);
        let to_begin = book_keeping_bytes(shared.settings.reserve_bytes) / 4 * 3 + headroom.needs.flush_bytes;
        let needs = to_begin.max(self.unfinished.unwrap_or_default().needs_bytes);
        {
            let mut status = control.status.lock();
            status.reclaimable_bytes = reclaimable;
            status.needs_bytes = needs;
            status.percent = 0;
            status.is_compressed |= files.is_compressed;
        }
        let is_unfinished = self.unfinished.is_some() && headroom.is_short();
        let need = if reclaimable < worth {
            Need::None
        } else if headroom.is_short() || deleted > 3 * live {
            Need::Urgent
        } else {
            Need::Worthwhile
        };
        let is_due = self.deletions.allow_compaction(need, deleted, Instant::now()) || is_pressed || is_unfinished;
        let rests = Instant::now() < self.rests_until || shared.live.broken.load(Ordering::Acquire);
        if rests {
            return Ok(CompactionPhase::Idle);
        }
        if headroom.free >= to_begin {
            self.tidy(files, headroom)?;
        }
        let has_turn = control.has_turn.load(Ordering::Acquire);
        match (is_due, headroom.free >= needs, has_turn) {
            (true, true, true) => self.compact(files, (live, deleted), headroom).map(|()| CompactionPhase::Idle),
            (true, true, false) => Ok(CompactionPhase::Waiting),
            (true, false, _) => Ok(CompactionPhase::NoRoom),
            (false, ..) => Ok(CompactionPhase::Idle),
        }
    }

    /// Whether space is short, and a quarter of the reserve was written since the last compaction began. The store need
    /// not have shrunk: overwritten values take space, and so do the old values that deletions leave in tables' logs.
    fn is_pressed(&self, files: Files, headroom: Headroom) -> bool {
        let written = self.shared.compaction.written_bytes.load(Ordering::Relaxed);
        let was_written = self.written_before.is_none_or(|before| written - before >= self.quarter_of_reserve());
        let has_data = files.table_bytes + files.blob_bytes + headroom.needs.flush_bytes >= TINY_BYTES;
        headroom.is_short() && has_data && was_written
    }

    fn quarter_of_reserve(&self) -> u64 {
        (self.shared.settings.reserve_bytes / 4).max(WORTH_BYTES_WHEN_SHORT)
    }

    fn compact(&mut self, before: Files, (live, deleted): (u64, u64), headroom: Headroom) -> Result<(), EngineError> {
        let shared = self.shared.clone();
        let began = Instant::now();
        shared.compaction.status.lock().phase = CompactionPhase::Running;
        self.written_before = Some(shared.compaction.written_bytes.load(Ordering::Relaxed));
        info!(deleted_bytes = deleted, "a compaction begins");
        let mut allowance =
            Allowance { live_share: live as f64 / (live + deleted).max(1) as f64, ..shared.allowance() };
        if headroom.is_short() {
            allowance.dead_share = DEAD_SHARE_WHEN_SHORT;
        }
        let kept = allowance.floor_bytes;
        let compact = || self.engine.compact(allowance, move |percent| pace(&shared, percent));
        let compacted = self.shared.merging(&self.engine, compact);
        let after = self.engine.files();
        self.unfinished = match compacted {
            Ok(Compacted::Fully) => None,
            Ok(Compacted::Partly { needs_bytes }) => Some(needs_bytes + kept),
            // The free space was too small.
            Err(_) => Some((headroom.free / 4 * 5).min(before.table_bytes + before.blob_bytes + kept)),
        }
        .map(|needs_bytes| Unfinished { needs_bytes, deleted });
        let is_whole = compacted? == Compacted::Fully;
        let freed = (before.table_bytes + before.blob_bytes).saturating_sub(after.table_bytes + after.blob_bytes);
        info!(freed_bytes = freed, seconds = began.elapsed().as_secs(), is_whole, "the compaction has ended");
        self.blob_residue = after.dead_blob_bytes;
        let mut status = self.shared.compaction.status.lock();
        status.completed += 1;
        status.reclaimed_bytes += freed;
        if is_whole {
            self.peak.lower(deleted);
            self.deletions.on_compacted();
            self.residue = after.avoidable_bytes;
            status.reclaimable_bytes = 0;
        }
        Ok(())
    }

    /// The jobs that do not wait for the node's turn.
    fn tidy(&mut self, files: Files, headroom: Headroom) -> Result<(), EngineError> {
        if self.flushed.1 != files.flushes {
            self.flushed = (Instant::now(), files.flushes);
        }
        // A store that gets few writes would keep replaced files for hours.
        if headroom.is_short() || self.flushed.0.elapsed() >= 2 * self.shared.settings.compaction_delay {
            self.engine.delete_replaced_files()?;
        }
        if headroom.is_short() {
            let room = headroom.free.saturating_sub(self.shared.floor());
            self.shared.merging(&self.engine, || self.engine.keep_merges_small(room))?;
        }
        if headroom.is_short() && headroom.free >= self.engine.reopening_bytes() {
            // Requests wait during a reload, so it happens only if it frees much space.
            let is_full = self.shared.live.counters.disk() == DiskState::Full;
            let worth = if is_full { (2 * self.quarter_of_reserve()).max(TINY_BYTES) } else { u64::MAX };
            self.engine.delete_journals(worth).inspect_err(|_| self.shared.on_reload_failed())?;
        }
        self.collect(files)
    }

    /// Rewrites stale blob files, once that is worth a rewrite of all their keys.
    fn collect(&mut self, files: Files) -> Result<(), EngineError> {
        self.blob_residue = self.blob_residue.min(files.dead_blob_bytes);
        let worth = WORTH_BYTES.max(files.blob_bytes / WORTH_PART).max(4 * files.blob_key_bytes);
        if files.dead_blob_bytes - self.blob_residue < worth {
            return Ok(());
        }
        let Compactor { shared, engine, .. } = self;
        let collected = shared.merging(engine, || engine.collect(shared.allowance(), shared.without_rest()));
        self.blob_residue = self.engine.files().dead_blob_bytes;
        collected
    }

    fn on_failed(&mut self, error: &EngineError) -> CompactionPhase {
        if !self.shared.closing.load(Ordering::SeqCst) {
            // A full disk stays full until the next try.
            let is_of_space = matches!(error, EngineError::GaveUp | EngineError::NoSpace | EngineError::Broken);
            let wait = self.shared.settings.compaction_delay * if is_of_space { 2 } else { DELAYS_MAX };
            warn!(%error, ?wait, "a compaction ended early: the disk failed or filled up. Nothing is lost");
            self.rests_until = Instant::now() + wait;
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
    } else if has_turn && shared.live.counters.disk() == DiskState::Full {
        Pace::Rest(0)
    } else if has_turn {
        Pace::Rest(if shared.queued_bytes.load(Ordering::Relaxed) > 0 { 3 } else { 1 })
    } else {
        Pace::Pause
    }
}
