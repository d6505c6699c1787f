//! Rewrites the engine's files without what was deleted. fjall by itself compacts only as far as new writes push it.
//!
//! Each keyspace is merged from the top, one level into the next. Only neighbouring levels can be merged safely beside
//! fjall's own compactions, and only a merge into the last level removes the markers of deleted keys. Each merge is
//! atomic, so a crash costs only the one that was under way. A merge begins only if the disk has room for it. Levels
//! that are too large for that are merged [in steps](super::steps), and so is a [large tree](super::large_tree).
//!
//! fjall's `major_compact` would do this in one call. But it stops all other compactions, so writes would soon have to
//! wait, and it can't be slowed down or stopped. Here [a compaction filter](super::checkpoint) serves as a checkpoint.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use fjall::{AbstractTree, CompressionType, Database, Keyspace};
use lsm_tree::compaction::{CompactionStrategy, MoveDown, PullDown};

use super::{
    EngineError,
    checkpoint::{ENTRIES_AT_ONCE, Edits, MovedKeys, SLICE, watched},
    database::{LEVEL_0_RUNS_MERGED, Open, engine_error},
    large_tree,
    large_values::DEAD_SHARE,
    room::{TABLE_BYTES, level_sizes},
};

pub(super) const LAST_LEVEL: u8 = 6;
pub(super) const WAIT: Duration = Duration::from_millis(20);
/// Deleted files give their space back [gradually](super::gradual_sync). Some of it comes within this time.
const FREEING: Duration = Duration::from_millis(100);
/// Each flush that waits for a snapshot's end leaves a small file, so they are seldom.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(30);
/// With this many runs in level 0, fjall's own compactions are held up by ours.
const CROWDED: usize = LEVEL_0_RUNS_MERGED as usize + 3;
/// What was written during a long merge is brought down by further passes. Each is shorter than the one before.
const PASSES_MAX: usize = 8;
/// A level counts as merged if steps have left no more entries than this, or than a quarter.
const LEFT_ENTRIES_MAX: u64 = 512;

/// The disk space that a compaction may use.
pub struct Allowance {
    /// Asks for the free space.
    pub free: Box<dyn Fn() -> u64>,
    /// No merge is planned to leave less than this.
    pub floor_bytes: u64,
    /// Only a small merge may leave less than this, because writes are refused meanwhile.
    pub reserve_bytes: u64,
    /// The share of the data that is not deleted, roughly.
    pub live_share: f64,
    /// A blob file is rewritten if this share of it is dead.
    pub dead_share: f64,
}

impl Default for Allowance {
    /// For a disk without an end.
    fn default() -> Allowance {
        let free = Box::new(|| 1 << 60);
        Allowance { free, floor_bytes: 0, reserve_bytes: 0, live_share: 1.0, dead_share: DEAD_SHARE }
    }
}

impl Allowance {
    fn room(&self) -> u64 {
        (self.free)().saturating_sub(self.floor_bytes)
    }

    /// What a merge may take if smaller ones would do as well.
    pub(super) fn ample(&self) -> u64 {
        let spare = (self.free)().saturating_sub(self.reserve_bytes.max(self.floor_bytes));
        (spare / 4 * 3).max((self.room() / 2).min(TABLE_BYTES))
    }
}

/// How a compaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compacted {
    /// It has merged everything.
    Fully,
    /// It has done what it had room for.
    Partly {
        /// The room for its next merge, beside [`Allowance::floor_bytes`].
        needs_bytes: u64,
    },
}

/// What a compaction does after a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// It rests for so many times as long as it has worked, and goes on.
    Rest(u32),
    /// It asks again soon. It goes on all the same if writes would have to wait for it.
    Pause,
    /// It ends with [`EngineError::GaveUp`].
    Stop,
}

/// What the threads that merge share with the others.
#[derive(Default)]
pub(super) struct Merging {
    /// Our compaction has to stop, and drop its handles.
    pub is_closing: AtomicBool,
    /// One of our merges, or one of fjall's, has ended.
    pub has_ended: AtomicBool,
    /// The values that finished merges have written.
    pub entries: AtomicU64,
    /// How often a level had [several runs](super::runs), and was merged into one.
    pub joined_levels: AtomicU64,
    /// Our merges that are under way.
    pub running: AtomicUsize,
    /// Those below level 1.
    deep: AtomicUsize,
    /// Level 0 was merged into level 1 meanwhile.
    has_relieved: AtomicBool,
}

/// The engine's files, without the journals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// Bytes of the sorted files. A compaction rewrites all of them.
    pub table_bytes: u64,
    /// Bytes of the files with large values. A compaction rewrites only the files with many dead values.
    pub blob_bytes: u64,
    /// The part of [`Files::table_bytes`] that has the keys of the large values.
    pub blob_key_bytes: u64,
    /// The part of [`Files::blob_bytes`] that merges have found to be dead.
    pub dead_blob_bytes: u64,
    /// What a compaction would save by compressing files that were written before the conversion, roughly.
    pub avoidable_bytes: u64,
    /// The sorted files of the records in each level.
    pub by_level: [usize; LAST_LEVEL as usize + 1],
    /// It changes with each flush.
    pub flushes: u64,
    /// Whether the database was converted.
    pub is_compressed: bool,
}

pub(super) fn files(open: &Open) -> Files {
    let mut files = Files { is_compressed: open.large_values.is_some(), ..Files::default() };
    files.by_level = std::array::from_fn(|level| open.records.tree.level_table_count(level).unwrap_or(0));
    for keyspace in open.keyspaces() {
        let version = keyspace.tree.current_version();
        files.table_bytes += version.iter_levels().map(|level| level.size()).sum::<u64>();
        files.flushes += keyspace.tree.active_memtable().id();
        files.blob_bytes += version.blob_files.on_disk_size();
    }
    if let Some(large) = &open.large_values {
        let version = open.records.tree.current_version();
        let plain = version.iter_tables().map(|table| &table.metadata);
        let plain = plain.filter(|table| table.data_block_compression == CompressionType::None);
        files.avoidable_bytes = plain.map(|table| table.file_size).sum::<u64>() / 2;
        files.blob_key_bytes = level_sizes(&large.keyspace.tree).iter().sum();
        files.dead_blob_bytes = large.keyspace.fragmented_blob_bytes();
    }
    files
}

/// Runs one compaction of fjall's on this thread. It does nothing if its files are in another one.
pub(super) fn merge(
    database: &Database,
    keyspace: &Keyspace,
    strategy: Arc<dyn CompactionStrategy>,
) -> Result<(), EngineError> {
    let unseen_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
    keyspace.tree.compact(strategy, unseen_below).map_err(|error| engine_error(error.into()))
}

/// Makes room in level 0 if our compaction keeps fjall from it. fjall merges level 0 into the highest level with files,
/// and that one is busy. So this gives it a higher one.
pub(super) fn relieve(open: &Open, keyspace: &Keyspace) -> Result<(), EngineError> {
    if keyspace.tree.l0_run_count() < CROWDED || open.merging.deep.load(Ordering::Acquire) == 0 {
        return Ok(());
    }
    open.merging.has_relieved.store(true, Ordering::Release);
    merge(&open.database, keyspace, Arc::new(PullDown(0, 1)))
}

/// The entries that all merges of a keyspace will write, if each marker removes one.
fn planned_entries(keyspace: &Keyspace) -> u64 {
    let version = keyspace.tree.current_version();
    let mut above = 0u64;
    let merged = version.iter_levels().map(|level| {
        let tables = level.iter().flat_map(|run| run.iter());
        above += tables.map(|table| table.metadata.item_count - table.tombstone_count()).sum::<u64>();
        above
    });
    let markers = keyspace.tree.tombstone_count();
    merged.skip(1).map(|entries| entries.saturating_sub(markers)).sum()
}

/// The entries of a level.
fn entries_in(keyspace: &Keyspace, level: u8) -> u64 {
    let version = keyspace.tree.current_version();
    let runs = version.level(level.into()).into_iter().flat_map(|level| level.iter());
    runs.flat_map(|run| run.iter()).map(|table| table.metadata.item_count).sum()
}

/// One compaction. After an error, unfinished files stay until the database is opened again.
pub(super) struct Run {
    pub open: Arc<Open>,
    pub allowance: Allowance,
    /// It gets the progress in percent.
    pace: Box<dyn Fn(u8) -> Pace>,
    planned: Cell<u64>,
    state: RefCell<RunState>,
}

#[derive(Default)]
struct RunState {
    entries: u64,
    /// Why a checkpoint has ended the merge.
    ended_by: Option<EngineError>,
}

/// The calls that return an `Option<u64>` return the room that they have lacked, if they have left something undone.
impl Run {
    pub(super) fn new(open: Arc<Open>, allowance: Allowance, pace: impl Fn(u8) -> Pace + 'static) -> Rc<Run> {
        let planned = Cell::new(open.keyspaces().map(planned_entries).sum());
        Rc::new(Run { open, allowance, pace: Box::new(pace), planned, state: RefCell::default() })
    }

    /// Compacts all keyspaces.
    pub(super) fn compact(self: &Rc<Run>) -> Result<Compacted, EngineError> {
        let mut lacked = Vec::new();
        // The large values go first. They free the most, and need the least room.
        if let Some(large) = &self.open.large_values {
            lacked.extend(self.merge_all_levels(&large.keyspace)?);
            lacked.extend(self.rewrite_blob_files(&large.keyspace)?);
        }
        let mut lacked_for_records = None;
        if large_tree::is_large(&self.open) {
            lacked_for_records = self.compact_large_tree()?;
        }
        // A tree that has become small gets fjall's small files back.
        if !large_tree::is_large(&self.open) {
            let _all = self.lock(1..=LAST_LEVEL)?;
            lacked_for_records = self.merge_all_levels(&self.open.records)?;
        }
        lacked.extend(lacked_for_records);
        Ok(lacked.into_iter().min().map_or(Compacted::Fully, |needs_bytes| Compacted::Partly { needs_bytes }))
    }

    /// Only rewrites the blob files that are known to be stale.
    pub(super) fn collect(self: &Rc<Run>) -> Result<(), EngineError> {
        self.open.large_values.iter().try_for_each(|large| self.rewrite_blob_files(&large.keyspace).map(|_| ()))
    }

    fn merge_all_levels(self: &Rc<Run>, keyspace: &Keyspace) -> Result<Option<u64>, EngineError> {
        // The plan can't see the markers in the memtable.
        let of_others = self.planned.get().saturating_sub(planned_entries(keyspace));
        self.release(keyspace)?;
        self.planned.set(of_others + planned_entries(keyspace));
        let mut lacked = self.pass(keyspace, LAST_LEVEL)?;
        if lacked.is_some() {
            // The deeper merges may have made room, or have emptied a level.
            lacked = self.pass(keyspace, LAST_LEVEL)?;
        }
        for _ in 1..PASSES_MAX {
            if !self.open.merging.has_relieved.swap(false, Ordering::AcqRel) {
                break;
            }
            self.pass(keyspace, LAST_LEVEL - 1)?;
        }
        Ok(lacked)
    }

    fn pass(self: &Rc<Run>, keyspace: &Keyspace, down_to: u8) -> Result<Option<u64>, EngineError> {
        let lacked: Vec<_> = (0..down_to).map(|level| self.empty_level(keyspace, level)).collect::<Result<_, _>>()?;
        Ok(lacked.into_iter().flatten().min())
    }

    /// Brings a level into the next one, in the cheapest way that the disk has room for.
    fn empty_level(self: &Rc<Run>, keyspace: &Keyspace, level: u8) -> Result<Option<u64>, EngineError> {
        let sizes = || <[u64; 2]>::try_from(&level_sizes(&keyspace.tree)[level.into()..][..2]).expect("two levels");
        let [upper, lower] = sizes();
        if level <= 1 && lower > 0 || level == 0 || upper == 0 || upper + lower <= self.allowance.ample() {
            return self.merge_levels(keyspace, level, level + 1);
        }
        if lower == 0 && level + 1 < LAST_LEVEL {
            while matches!(sizes(), [upper, 0] if upper > 0) {
                self.merge(keyspace, level, Arc::new(MoveDown(level, level + 1)), &MovedKeys::default())?;
                self.wait(WAIT)?;
            }
            return Ok(None);
        }
        let before = entries_in(keyspace, level);
        let lacked = if lower == 0 { None } else { self.merge_in_steps(keyspace, level)? };
        if lower > 0 && entries_in(keyspace, level) <= LEFT_ENTRIES_MAX.max(before / 4) {
            return Ok(None);
        }
        // The last way is a guess, and the checkpoints stop a wrong one. A merge writes only what is not deleted.
        let bytes = (sizes().iter().sum::<u64>() as f64 * self.allowance.live_share) as u64;
        if self.has_room(bytes)? {
            return self.pull_down(keyspace, level, level + 1).map(|()| None);
        }
        Ok(Some(lacked.unwrap_or(bytes).min(bytes)))
    }

    /// Merges two whole levels, if the disk has room for a copy of both.
    pub(super) fn merge_levels(
        self: &Rc<Run>,
        keyspace: &Keyspace,
        upper: u8,
        lower: u8,
    ) -> Result<Option<u64>, EngineError> {
        let sizes = level_sizes(&keyspace.tree);
        let bytes = sizes[usize::from(upper)] + sizes[usize::from(lower)];
        if sizes[usize::from(upper)] > 0 && !self.has_room(bytes)? {
            return Ok(Some(bytes));
        }
        self.pull_down(keyspace, upper, lower).map(|()| None)
    }

    fn pull_down(self: &Rc<Run>, keyspace: &Keyspace, upper: u8, lower: u8) -> Result<(), EngineError> {
        if self.merge_whole(keyspace, upper, lower)? { self.release(keyspace) } else { Ok(()) }
    }

    /// Returns false if the upper level is empty. The old files stay until the next flush.
    pub(super) fn merge_whole(self: &Rc<Run>, keyspace: &Keyspace, upper: u8, lower: u8) -> Result<bool, EngineError> {
        while keyspace.tree.level_table_count(upper.into()) > Some(0) {
            if self.merge(keyspace, upper, Arc::new(PullDown(upper, lower)), &MovedKeys::default())? {
                return Ok(true);
            }
            self.wait(WAIT)?;
        }
        Ok(false)
    }

    /// Rewrites a level, which may be empty. The values of these keys go into new blob files.
    pub(super) fn merge_level_in_place(
        self: &Rc<Run>,
        keyspace: &Keyspace,
        level: u8,
        moved: &MovedKeys,
    ) -> Result<(), EngineError> {
        while !self.merge(keyspace, level, Arc::new(PullDown(level, level)), moved)? {
            self.wait(WAIT)?;
        }
        Ok(())
    }

    /// Returns whether fjall has merged. It declines files that are in another merge.
    pub(super) fn merge(
        self: &Rc<Run>,
        keyspace: &Keyspace,
        upper: u8,
        strategy: Arc<dyn CompactionStrategy>,
        moved: &MovedKeys,
    ) -> Result<bool, EngineError> {
        self.join_runs(keyspace)?;
        self.merge_unchecked(keyspace, upper, strategy, moved)
    }

    /// The same for a strategy that copes with [several runs](super::runs) in a level.
    pub(super) fn merge_unchecked(
        self: &Rc<Run>,
        keyspace: &Keyspace,
        upper: u8,
        strategy: Arc<dyn CompactionStrategy>,
        moved: &MovedKeys,
    ) -> Result<bool, EngineError> {
        self.pace()?;
        let run = self.clone();
        let merged = keyspace.clone();
        let mut began = Instant::now();
        self.open.merging.deep.fetch_add(usize::from(upper > 1), Ordering::AcqRel);
        let checkpoint = move || run.checkpoint(&merged, upper, &mut began);
        let edits = Edits { moved: moved.clone(), drops_barrier_key: upper > 0 };
        self.open.merging.running.fetch_add(1, Ordering::AcqRel);
        let (result, has_begun) = watched(checkpoint, edits, || merge(&self.open.database, keyspace, strategy));
        self.open.merging.running.fetch_sub(1, Ordering::AcqRel);
        self.open.merging.deep.fetch_sub(usize::from(upper > 1), Ordering::AcqRel);
        result.map_err(|error| self.state.borrow_mut().ended_by.take().unwrap_or(error))?;
        Ok(has_begun)
    }

    /// Whether a merge may write this much. It waits while space is still coming back.
    pub(super) fn has_room(&self, bytes: u64) -> Result<bool, EngineError> {
        let mut room = self.allowance.room();
        while room < bytes {
            self.wait(FREEING)?;
            if std::mem::replace(&mut room, self.allowance.room()) >= room {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Flushes the keyspace, and waits until no snapshot is older. The files that were replaced are then deleted.
    pub(super) fn release(&self, keyspace: &Keyspace) -> Result<(), EngineError> {
        let supervisor = &self.open.database.supervisor;
        let now = supervisor.seqno.get();
        let mut wait = WAIT;
        loop {
            self.open.flush(keyspace)?;
            if supervisor.snapshot_tracker.get_seqno_safe_to_gc() >= now {
                return Ok(());
            }
            self.wait(wait)?;
            wait = (4 * wait).min(FLUSH_WAIT_MAX);
        }
    }

    pub(super) fn wait(&self, time: Duration) -> Result<(), EngineError> {
        let began = Instant::now();
        while began.elapsed() < time {
            self.pace()?;
            std::thread::sleep(WAIT);
        }
        Ok(())
    }

    pub(super) fn pace(&self) -> Result<Pace, EngineError> {
        let percent = (self.state.borrow().entries * 100 / self.planned.get().max(1)).min(99) as u8;
        let pace = if self.open.merging.is_closing.load(Ordering::Acquire) { Pace::Stop } else { (self.pace)(percent) };
        if pace == Pace::Stop { Err(EngineError::GaveUp) } else { Ok(pace) }
    }

    /// Returns whether the merge goes on.
    fn checkpoint(&self, keyspace: &Keyspace, upper: u8, began: &mut Instant) -> bool {
        self.state.borrow_mut().entries += ENTRIES_AT_ONCE;
        let worked = began.elapsed();
        if worked >= SLICE {
            let rested = self.rest(keyspace, upper, worked);
            self.state.borrow_mut().ended_by = rested.err();
            *began = Instant::now();
        }
        self.state.borrow().ended_by.is_none()
    }

    fn rest(&self, keyspace: &Keyspace, upper: u8, worked: Duration) -> Result<(), EngineError> {
        loop {
            let pace = self.pace()?;
            // Merges at the top are short, and end first.
            if upper <= 1 && keyspace.tree.l0_run_count() >= CROWDED {
                return Ok(());
            }
            relieve(&self.open, keyspace)?;
            match pace {
                Pace::Rest(times) => {
                    std::thread::sleep(worked.min(20 * SLICE) * times);
                    return Ok(());
                }
                _ => std::thread::sleep(WAIT),
            }
        }
    }
}
