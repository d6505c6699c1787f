//! The compacting thread. It gives the space of deleted data back, and converts the directory to compressed files.
//!
//! It decides when a compaction is worth its cost, and whether the disk has room for it. The node program decides when
//! it is this node's turn. The engine does the work ([`FjallEngine::compact`]).

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tracing::{info, warn};

use super::{Shared, peak::Peak};
use crate::{
    counters::DiskState,
    directory::{COMPRESSED_FORMAT, DataDir},
    engine::{EngineError, Files, FjallEngine, Pace},
    space::{SpaceProbe, disk_probe},
};

const TICK: Duration = Duration::from_millis(100);
/// A compaction has to free at least this much, and a sixteenth of what it rewrites.
const WORTH_BYTES: u64 = 32 << 20;
const WORTH_PART: u64 = 16;
/// It waits while deletions free this much within [`Settings::compaction_delay`](super::Settings::compaction_delay),
/// but only for so many delays.
const DELETING_BYTES: u64 = 1 << 20;
const DELAYS_MAX: u32 = 60;
/// A new store below this size is converted without waiting for its turn. Opening it again takes only a moment.
const SMALL_BYTES: u64 = 64 << 20;
/// A conversion waits this many ticks of its turn for a moment in which no snapshot is in use.
const CONVERSION_TICKS_MAX: u32 = 50;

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
    /// Whether the directory was converted to compressed files.
    pub is_compressed: bool,
    /// It wants the turn for that conversion, during which the store answers nothing.
    pub converts: bool,
}

/// What the thread shares with the node program.
#[derive(Default)]
pub(super) struct Control {
    pub status: Mutex<CompactionStatus>,
    pub has_turn: AtomicBool,
    pub may_compress: AtomicBool,
    /// A compaction has left unfinished files, which only a reopening deletes. So a full disk must not prevent that.
    pub has_leftovers: AtomicBool,
}

/// The room for one compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Headroom {
    /// It begins only with this much free.
    needs: u64,
    /// It stops if less than this is left.
    floor: u64,
}

impl Headroom {
    /// `live` and `deleted` are bytes of records, before compression.
    fn for_compacting(files: Files, live: u64, deleted: u64, reserve: u64) -> Headroom {
        // One merge rewrites all sorted files, or less than half of the blob files.
        let rewritten = u128::from(files.table_bytes.max(files.blob_bytes / 2));
        let copy = (rewritten * u128::from(live) / u128::from(live + deleted).max(1)) as u64;
        // A small copy may use the reserve, so that a full disk gets its space back. A large one leaves it, because
        // writes would be refused for long.
        let floor = if copy <= reserve / 2 { reserve / 8 } else { reserve };
        Headroom { needs: copy + floor + reserve / 8, floor }
    }
}

pub(super) struct Compactor {
    shared: Arc<Shared>,
    engine: FjallEngine,
    pub(super) directory: Arc<DataDir>,
    peak: Peak,
    /// Whether the store was created when it was opened.
    is_new: bool,
    /// How often the conversion had to wait since its last rest.
    conversion_ticks: u32,
    /// The avoidable bytes that the last compaction has left.
    residue: u64,
    /// More than was free at the start of a compaction that failed. The estimate of its room may have been too low.
    too_little: u64,
    /// When deletions last freed much, and what was deleted by then.
    deleting: (Instant, u64),
    worth_since: Option<Instant>,
    /// When [`Files::flushes`] last changed, and to what.
    flushed: (Instant, u64),
    /// Nothing is tried before this, after a failure.
    rests_until: Instant,
}

impl Compactor {
    pub(super) fn new(shared: Arc<Shared>, engine: FjallEngine, directory: Arc<DataDir>, is_new: bool) -> Compactor {
        let (peak, now) = (Peak::load(directory.path()), Instant::now());
        shared.compaction.status.lock().is_compressed = engine.files().is_compressed;
        Compactor {
            shared,
            engine,
            directory,
            peak,
            is_new,
            conversion_ticks: 0,
            residue: 0,
            too_little: 0,
            deleting: (now, 0),
            worth_since: None,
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
        let (control, counters) = (&shared.compaction, &shared.live.counters);
        let (files, live) = (self.engine.files(), counters.bytes() + counters.hint_bytes());
        let deleted = self.peak.above(live);
        self.residue = self.residue.min(files.avoidable_bytes);
        let reclaimable = deleted + files.avoidable_bytes - self.residue;
        let mut space = Headroom::for_compacting(files, live, deleted, shared.settings.reserve_bytes);
        space.needs = (space.needs + shared.settings.memtable_bytes)
            .max(self.too_little.min(files.table_bytes + files.blob_bytes + space.floor));
        {
            let mut status = control.status.lock();
            (status.reclaimable_bytes, status.needs_bytes, status.percent) = (reclaimable, space.needs, 0);
            status.is_compressed |= files.is_compressed;
        }
        let is_due = self.is_due(reclaimable >= WORTH_BYTES.max(files.table_bytes / WORTH_PART), deleted);
        let rests = Instant::now() < self.rests_until || shared.live.broken.load(Ordering::Acquire);
        let may_compress = control.may_compress.load(Ordering::Acquire) || self.directory.format() == COMPRESSED_FORMAT;
        let converts = !rests && may_compress && !files.is_compressed && self.has_room_to_convert();
        control.status.lock().converts = converts;
        if rests {
            return Ok(CompactionPhase::Idle);
        }
        self.delete_replaced_files(files.flushes)?;
        let has_turn = control.has_turn.load(Ordering::Acquire);
        if converts {
            let needs_turn = !self.is_new || files.table_bytes >= SMALL_BYTES;
            if (has_turn || !needs_turn) && self.compress()? {
                // It keeps the turn, if the old files are worth a compaction.
                return self.look();
            }
            return Ok(if needs_turn { CompactionPhase::Waiting } else { CompactionPhase::Idle });
        }
        match (is_due, counters.disk_free() >= space.needs, has_turn) {
            (true, true, true) => self.compact(files, deleted, space).map(|()| CompactionPhase::Idle),
            (true, true, false) => Ok(CompactionPhase::Waiting),
            (true, false, _) => Ok(CompactionPhase::NoRoom),
            (false, ..) => Ok(CompactionPhase::Idle),
        }
    }

    /// A compaction in the middle of a deletion would copy what is about to go.
    fn is_due(&mut self, is_worth_it: bool, deleted: u64) -> bool {
        let (now, delay) = (Instant::now(), self.shared.settings.compaction_delay);
        if deleted >= self.deleting.1 + DELETING_BYTES {
            self.deleting = (now, deleted);
        }
        self.deleting.1 = self.deleting.1.min(deleted);
        self.worth_since = is_worth_it.then(|| self.worth_since.unwrap_or(now));
        self.worth_since.is_some_and(|since| now - self.deleting.0 >= delay || now - since >= delay * DELAYS_MAX)
    }

    fn has_room_to_convert(&self) -> bool {
        self.shared.live.counters.disk() == DiskState::Ok && self.engine.has_room_to_flush()
    }

    /// Returns whether the store is converted.
    fn compress(&mut self) -> Result<bool, EngineError> {
        self.directory.raise_format(COMPRESSED_FORMAT)?;
        let is_compressed = self.engine.compress().inspect_err(|_| self.on_reload_failed())?;
        self.conversion_ticks += 1;
        if is_compressed {
            info!("the store compresses its files from now on; release 0.2.0 can't open it any more");
        } else if self.conversion_ticks == CONVERSION_TICKS_MAX {
            // A long read must not keep the turn from other nodes.
            self.conversion_ticks = 0;
            self.rests_until = Instant::now() + self.shared.settings.compaction_delay * 12;
        }
        Ok(is_compressed)
    }

    fn compact(&mut self, before: Files, deleted: u64, space: Headroom) -> Result<(), EngineError> {
        let (shared, began) = (self.shared.clone(), Instant::now());
        shared.compaction.status.lock().phase = CompactionPhase::Running;
        info!(deleted_bytes = deleted, "a compaction begins");
        self.too_little = shared.live.counters.disk_free() / 4 * 5;
        // The applying thread checks the free space, too, but not while it waits for a flush.
        let directory = self.directory.clone();
        let free = move || disk_probe(directory.path()).free_bytes().unwrap_or(u64::MAX);
        let compacted = self.engine.compact(move |percent| pace(&shared, percent, free(), space.floor));
        if compacted.is_err() && !self.shared.closing.load(Ordering::SeqCst) {
            self.engine.reload().inspect_err(|_| self.on_reload_failed())?;
        }
        compacted?;
        let after = self.engine.files();
        let freed = (before.table_bytes + before.blob_bytes).saturating_sub(after.table_bytes + after.blob_bytes);
        info!(freed_bytes = freed, seconds = began.elapsed().as_secs(), "the compaction has ended");
        self.peak.lower(deleted);
        (self.residue, self.too_little, self.worth_since) = (after.avoidable_bytes, 0, None);
        let mut status = self.shared.compaction.status.lock();
        (status.completed, status.reclaimed_bytes) = (status.completed + 1, status.reclaimed_bytes + freed);
        status.reclaimable_bytes = 0;
        Ok(())
    }

    /// The applying thread then opens the engine again, and finds out whether commits are missing.
    fn on_reload_failed(&self) {
        self.shared.update_high_water(|state| state.sync_failed = true);
        self.shared.compaction.has_leftovers.store(true, Ordering::Release);
        self.shared.live.broken.store(true, Ordering::Release);
    }

    /// A store that gets few writes would keep replaced files for hours.
    fn delete_replaced_files(&mut self, flushes: u64) -> Result<(), EngineError> {
        if self.flushed.1 != flushes {
            self.flushed = (Instant::now(), flushes);
        }
        let (settings, free) = (&self.shared.settings, self.shared.live.counters.disk_free());
        if self.flushed.0.elapsed() < 2 * settings.compaction_delay || free < 2 * settings.memtable_bytes {
            return Ok(());
        }
        self.engine.delete_replaced_files()
    }

    fn on_failed(&mut self, error: &EngineError) -> CompactionPhase {
        if !self.shared.closing.load(Ordering::SeqCst) {
            let wait = self.shared.settings.compaction_delay * DELAYS_MAX;
            warn!(%error, ?wait, "a compaction ended early: the disk failed or filled up. Nothing is lost");
            self.rests_until = Instant::now() + wait;
            self.shared.compaction.status.lock().failed += 1;
        }
        CompactionPhase::Idle
    }
}

/// A compaction takes at most half of a core, and a quarter while writes wait.
fn pace(shared: &Shared, percent: u8, free: u64, floor: u64) -> Pace {
    let has_turn = shared.compaction.has_turn.load(Ordering::Acquire);
    let mut status = shared.compaction.status.lock();
    status.percent = percent;
    status.phase = if has_turn { CompactionPhase::Running } else { CompactionPhase::Waiting };
    if shared.closing.load(Ordering::SeqCst) || free.min(shared.live.counters.disk_free()) < floor {
        Pace::Stop
    } else if has_turn {
        Pace::Rest(if shared.queued_bytes.load(Ordering::Relaxed) > 0 { 3 } else { 1 })
    } else {
        Pace::Pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_needs_room_for_the_live_data_and_only_a_small_one_uses_the_reserve() {
        const MIB: u64 = 1 << 20;
        let space = |table_mib, blob_mib, live, deleted| {
            let files = Files { table_bytes: table_mib * MIB, blob_bytes: blob_mib * MIB, ..Files::default() };
            let Headroom { needs, floor } = Headroom::for_compacting(files, live * MIB, deleted * MIB, 256 * MIB);
            (needs / MIB, floor / MIB)
        };
        assert_eq!(space(10_000, 0, 0, 20_000), (64, 32), "everything was deleted");
        assert_eq!(space(10_000, 0, 15_000, 5_000), (7_500 + 288, 256));
        assert_eq!(space(100, 10_000, 10_000, 10_000), (2_500 + 288, 256));
        assert_eq!(space(0, 0, 0, 0), (64, 32));
    }
}
