//! Rewrites the engine's files without what was deleted. Automatic merges go only as far as new writes push them.
//!
//! Each keyspace is merged from the top, one level into the next. Only neighbouring levels can be merged safely beside
//! the automatic merges, and only a merge into the last level removes tombstones. Each merge is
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

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::{CompactionStrategy, MoveDown, PullDown};

use super::{
    EngineError,
    checkpoint::{ENTRIES_PER_CHECK, MergeEdits, RelocatedKeys, WORK_SLICE, with_checkpoint},
    database::{LEVEL_0_RUNS_MERGED, OpenDatabase},
    file_stats::{level_bytes, level_sizes, tables_in},
    large_tree,
    large_values::DEAD_SHARE,
    space_needs::{SpaceNeeds, TABLE_BYTES},
};

pub(super) const LAST_LEVEL: u8 = 6;
/// How long to wait if fjall has declined a merge, or a level is locked.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// Deleted files give their space back [gradually](super::gradual_sync). Some of it comes within this time.
const FREEING_TIME: Duration = Duration::from_millis(100);
/// With this many runs in level 0, the automatic merges are held up by ours.
const LEVEL_0_RUNS_CROWDED: usize = LEVEL_0_RUNS_MERGED as usize + 3;
/// What was written during a long merge is brought down by further passes. Each is shorter than the one before.
const PASSES_MAX: usize = 8;
/// A level counts as merged if steps have left no more entries than this, or than a quarter.
const LEFT_ENTRIES_MAX: u64 = 512;

/// `Some` if work was left undone for lack of space. The number is the room that the next merge needs.
pub(super) type Shortfall = Option<u64>;

/// The disk space that a compaction may use.
pub struct SpaceBudget {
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

impl Default for SpaceBudget {
    /// For a disk with unlimited space.
    fn default() -> SpaceBudget {
        SpaceBudget {
            free: Box::new(|| 1 << 60),
            floor_bytes: 0,
            reserve_bytes: 0,
            live_share: 1.0,
            dead_share: DEAD_SHARE,
        }
    }
}

impl SpaceBudget {
    /// The most that a merge may write.
    fn room(&self) -> u64 {
        (self.free)().saturating_sub(self.floor_bytes)
    }

    /// What a merge may write if smaller merges would do as well.
    pub(super) fn ample(&self) -> u64 {
        let above_reserve = (self.free)().saturating_sub(self.reserve_bytes.max(self.floor_bytes));
        // A merge of about one file may use the reserve.
        let small_merge = (self.room() / 2).min(TABLE_BYTES);
        (above_reserve / 4 * 3).max(small_merge)
    }
}

/// How a compaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compacted {
    /// It has merged everything.
    Fully,
    /// It has done what it had room for.
    Partly {
        /// The room for its next merge, beside [`SpaceBudget::floor_bytes`].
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
pub(super) struct MergeState {
    /// All merges have to stop, and drop their handles.
    pub is_closing: AtomicBool,
    /// The automatic merges that are under way.
    pub automatic: AtomicUsize,
    /// The values that finished merges have written.
    pub entries: AtomicU64,
    /// How often a level had [several runs](super::runs), and was merged into one.
    pub joined_levels: AtomicU64,
    /// Our merges that are under way.
    pub running: AtomicUsize,
    /// Those of them that take files from below level 1.
    running_deep: AtomicUsize,
    /// Level 0 was merged into level 1 meanwhile.
    has_relieved: AtomicBool,
}

/// Empties level 0 if our compaction keeps the automatic merges from doing so. They merge level 0 into the highest
/// level with files, and our compaction holds that level. So this merges level 0 into level 1.
pub(super) fn relieve_level_0(open: &OpenDatabase, keyspace: &Keyspace) -> Result<(), EngineError> {
    if keyspace.tree.l0_run_count() < LEVEL_0_RUNS_CROWDED || open.merges.running_deep.load(Ordering::Acquire) == 0 {
        return Ok(());
    }
    open.merges.has_relieved.store(true, Ordering::Release);
    open.merge(keyspace, Arc::new(PullDown(0, 1)))
}

/// Estimates the entries that all merges of a keyspace will write. It assumes that each tombstone removes one.
fn planned_entries(keyspace: &Keyspace) -> u64 {
    let tombstones = keyspace.tree.tombstone_count();
    let mut values_so_far = 0;
    let mut planned = 0;
    for level in 0..=LAST_LEVEL {
        for table in tables_in(keyspace, level) {
            values_so_far += table.metadata.item_count - table.tombstone_count();
        }
        // The merge into a level writes its values, and those of all levels above it.
        if level > 0 {
            planned += values_so_far.saturating_sub(tombstones);
        }
    }
    planned
}

/// The entries of a level.
fn entries_in(keyspace: &Keyspace, level: u8) -> u64 {
    tables_in(keyspace, level).iter().map(|table| table.metadata.item_count).sum()
}

/// One compaction. After an error, unfinished files stay until the database is opened again.
///
/// It is shared through an [`Rc`], because the checkpoint of each merge needs a handle of it.
pub(super) struct Compaction {
    pub open: Arc<OpenDatabase>,
    pub allowance: SpaceBudget,
    /// Gets the progress in percent, and says how to go on.
    pace: Box<dyn Fn(u8) -> Pace>,
    /// The entries that all merges will write, roughly.
    planned: Cell<u64>,
    progress: RefCell<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The entries that were written so far.
    entries: u64,
    /// Why a checkpoint has ended the merge.
    ended_by: Option<EngineError>,
}

impl Compaction {
    pub(super) fn new(
        open: Arc<OpenDatabase>,
        allowance: SpaceBudget,
        pace: impl Fn(u8) -> Pace + 'static,
    ) -> Rc<Compaction> {
        let planned = Cell::new(open.keyspaces().map(planned_entries).sum());
        Rc::new(Compaction { open, allowance, pace: Box::new(pace), planned, progress: RefCell::default() })
    }

    /// Compacts all keyspaces.
    pub(super) fn compact(self: &Rc<Compaction>) -> Result<Compacted, EngineError> {
        let mut shortfalls = Vec::new();
        // The large values go first. They free the most, and need the least room.
        if let Some(large) = &self.open.large_values {
            shortfalls.extend(self.merge_all_levels(large)?);
            shortfalls.extend(self.rewrite_blob_files(large)?);
        }

        let mut shortfall_of_records = None;
        if large_tree::is_large(&self.open) {
            shortfall_of_records = self.compact_large_tree()?;
        }
        // A tree that has become small gets fjall's small files back.
        if !large_tree::is_large(&self.open) {
            let _all = self.lock(1..=LAST_LEVEL)?;
            shortfall_of_records = self.merge_all_levels(&self.open.records)?;
        }
        shortfalls.extend(shortfall_of_records);
        Ok(match shortfalls.into_iter().min() {
            None => Compacted::Fully,
            Some(needs_bytes) => Compacted::Partly { needs_bytes },
        })
    }

    /// Only rewrites the blob files that are known to be stale.
    pub(super) fn rewrite_blob_files_only(self: &Rc<Compaction>) -> Result<(), EngineError> {
        if let Some(large) = &self.open.large_values {
            self.rewrite_blob_files(large)?;
        }
        Ok(())
    }

    fn merge_all_levels(self: &Rc<Compaction>, keyspace: &Keyspace) -> Result<Shortfall, EngineError> {
        // The estimate could not see the tombstones in the buffers, so it is made again after a flush.
        let planned_for_others = self.planned.get().saturating_sub(planned_entries(keyspace));
        self.open.flush(keyspace)?;
        self.delete_replaced()?;
        self.planned.set(planned_for_others + planned_entries(keyspace));

        let mut shortfall = self.pass(keyspace, LAST_LEVEL)?;
        if shortfall.is_some() {
            // The deeper merges may have made room, or have emptied a level.
            shortfall = self.pass(keyspace, LAST_LEVEL)?;
        }

        // If level 0 was relieved meanwhile, new files are in level 1. These passes bring them down, but do not
        // rewrite the last level again.
        for _ in 1..PASSES_MAX {
            if !self.open.merges.has_relieved.swap(false, Ordering::AcqRel) {
                break;
            }
            self.pass(keyspace, LAST_LEVEL - 1)?;
        }
        Ok(shortfall)
    }

    /// Merges each level into the next one, from level 0 on.
    fn pass(self: &Rc<Compaction>, keyspace: &Keyspace, down_to: u8) -> Result<Shortfall, EngineError> {
        let mut shortfalls = Vec::new();
        for level in 0..down_to {
            shortfalls.extend(self.empty_level(keyspace, level)?);
        }
        Ok(shortfalls.into_iter().min())
    }

    /// Brings a level into the next one, in the cheapest way that the disk has room for.
    fn empty_level(self: &Rc<Compaction>, keyspace: &Keyspace, level: u8) -> Result<Shortfall, EngineError> {
        let sizes = || {
            let all = level_sizes(&keyspace.tree);
            (all[usize::from(level)], all[usize::from(level) + 1])
        };
        let (upper, lower) = sizes();

        // The first way: one merge of both levels. Steps can only begin below level 1.
        let is_top = level == 0 || (level == 1 && lower > 0);
        if is_top || upper == 0 || upper + lower <= self.allowance.ample() {
            return self.merge_levels(keyspace, level, level + 1);
        }

        // The second way: moving the files, which needs no room. Not into the last level, where tombstones must go.
        if lower == 0 && level + 1 < LAST_LEVEL {
            while matches!(sizes(), (upper, 0) if upper > 0) {
                self.merge(keyspace, level, Arc::new(MoveDown(level, level + 1)), &RelocatedKeys::default())?;
                self.wait(RETRY_INTERVAL)?;
            }
            return Ok(None);
        }

        // The third way: steps of a few files.
        let mut shortfall = None;
        if lower > 0 {
            let entries_before = entries_in(keyspace, level);
            shortfall = self.merge_in_steps(keyspace, level)?;
            if entries_in(keyspace, level) <= LEFT_ENTRIES_MAX.max(entries_before / 4) {
                return Ok(None);
            }
        }

        // The last way: one merge after all, since it writes only what is not deleted. That amount is a guess, and the
        // checkpoints stop the merge if the guess was wrong.
        let (upper, lower) = sizes();
        let bytes = ((upper + lower) as f64 * self.allowance.live_share) as u64;
        if self.has_room_below(bytes)? {
            self.pull_down(keyspace, level, level + 1)?;
            return Ok(None);
        }
        Ok(Some(shortfall.unwrap_or(bytes).min(bytes)))
    }

    /// Merges two whole levels, if the disk has room for a copy of both.
    pub(super) fn merge_levels(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        upper: u8,
        lower: u8,
    ) -> Result<Shortfall, EngineError> {
        let upper_bytes = level_bytes(keyspace, upper);
        let bytes = upper_bytes + level_bytes(keyspace, lower);
        let has_room = if upper == 0 { Self::has_room } else { Self::has_room_below };
        if upper_bytes > 0 && !has_room(self, bytes)? {
            return Ok(Some(bytes));
        }
        self.pull_down(keyspace, upper, lower)?;
        Ok(None)
    }

    /// Merges two whole levels without a look at the free space, and deletes their old files.
    fn pull_down(self: &Rc<Compaction>, keyspace: &Keyspace, upper: u8, lower: u8) -> Result<(), EngineError> {
        if self.merge_whole_level(keyspace, upper, lower)? {
            self.delete_replaced()?;
        }
        Ok(())
    }

    /// Returns false if the upper level is empty.
    pub(super) fn merge_whole_level(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        upper: u8,
        lower: u8,
    ) -> Result<bool, EngineError> {
        assert_eq!(lower, upper + 1, "only neighbouring levels can be merged beside the automatic merges");
        while keyspace.tree.level_table_count(upper.into()) > Some(0) {
            if self.merge(keyspace, upper, Arc::new(PullDown(upper, lower)), &RelocatedKeys::default())? {
                return Ok(true);
            }
            self.wait(RETRY_INTERVAL)?;
        }
        Ok(false)
    }

    /// Rewrites a level, which may be empty. The values of these keys go into new blob files.
    pub(super) fn merge_level_in_place(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        level: u8,
        relocated: &RelocatedKeys,
    ) -> Result<(), EngineError> {
        while !self.merge(keyspace, level, Arc::new(PullDown(level, level)), relocated)? {
            self.wait(RETRY_INTERVAL)?;
        }
        Ok(())
    }

    /// Runs one merge that takes files from level `upper`. Returns false if fjall has declined it, because one of the
    /// files is in another merge.
    pub(super) fn merge(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        upper: u8,
        strategy: Arc<dyn CompactionStrategy>,
        relocated: &RelocatedKeys,
    ) -> Result<bool, EngineError> {
        self.join_runs(keyspace)?;
        self.merge_unchecked(keyspace, upper, strategy, relocated)
    }

    /// The same for a strategy that copes with [several runs](super::runs) in a level.
    pub(super) fn merge_unchecked(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        upper: u8,
        strategy: Arc<dyn CompactionStrategy>,
        relocated: &RelocatedKeys,
    ) -> Result<bool, EngineError> {
        self.pace()?;
        let compaction = self.clone();
        let merged_keyspace = keyspace.clone();
        let mut slice_began = Instant::now();
        let checkpoint = move || compaction.checkpoint(&merged_keyspace, upper, &mut slice_began);
        let edits = MergeEdits { relocated: relocated.clone(), drops_barrier_key: upper > 0 };

        let merges = &self.open.merges;
        let deep = usize::from(upper > 1);
        merges.running_deep.fetch_add(deep, Ordering::AcqRel);
        merges.running.fetch_add(1, Ordering::AcqRel);
        let (result, has_begun) = with_checkpoint(checkpoint, edits, || self.open.merge(keyspace, strategy));
        merges.running.fetch_sub(1, Ordering::AcqRel);
        merges.running_deep.fetch_sub(deep, Ordering::AcqRel);

        // If the checkpoint has ended the merge, fjall only reports an I/O error. The checkpoint knows the reason.
        result.map_err(|error| self.progress.borrow_mut().ended_by.take().unwrap_or(error))?;
        Ok(has_begun)
    }

    /// Whether a merge may write this much, and still leaves room for a flush.
    pub(super) fn has_room(&self, bytes: u64) -> Result<bool, EngineError> {
        self.wait_for_room(bytes + self.open.write_path.buffered_bytes())
    }

    /// The same for a merge below level 0. It also leaves room for the automatic merges that may begin meanwhile.
    pub(super) fn has_room_below(&self, bytes: u64) -> Result<bool, EngineError> {
        let needs = SpaceNeeds::of(&self.open);
        self.has_room(bytes + if needs.is_merge_near { needs.merge_bytes } else { 0 })
    }

    /// Returns false if the room is too small, and no more space is coming back.
    fn wait_for_room(&self, bytes: u64) -> Result<bool, EngineError> {
        let mut room = self.allowance.room();
        while room < bytes {
            self.wait(FREEING_TIME)?;
            let room_before = room;
            room = self.allowance.room();
            if room <= room_before {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits until no snapshot has the files that were replaced so far, and deletes them.
    pub(super) fn delete_replaced(&self) -> Result<(), EngineError> {
        let present = self.open.write_path.files().serial;
        while self.open.delete_replaced_files().is_some_and(|in_use| in_use < present) {
            self.wait(RETRY_INTERVAL)?;
        }
        Ok(())
    }

    /// Sleeps, unless the compaction is stopped meanwhile.
    pub(super) fn wait(&self, time: Duration) -> Result<(), EngineError> {
        let began = Instant::now();
        while began.elapsed() < time {
            self.pace()?;
            std::thread::sleep(RETRY_INTERVAL);
        }
        Ok(())
    }

    /// Reports the progress, and asks how to go on. [`Pace::Stop`] becomes an error.
    pub(super) fn pace(&self) -> Result<Pace, EngineError> {
        if self.open.merges.is_closing.load(Ordering::Acquire) {
            return Err(EngineError::GaveUp);
        }
        let percent = (self.progress.borrow().entries * 100 / self.planned.get().max(1)).min(99) as u8;
        match (self.pace)(percent) {
            Pace::Stop => Err(EngineError::GaveUp),
            pace => Ok(pace),
        }
    }

    /// The filter calls this during a merge. It rests after each slice of work, and returns whether the merge goes on.
    fn checkpoint(&self, keyspace: &Keyspace, upper: u8, began: &mut Instant) -> bool {
        self.progress.borrow_mut().entries += ENTRIES_PER_CHECK;
        let worked = began.elapsed();
        if worked >= WORK_SLICE {
            let rested = self.rest(keyspace, upper, worked);
            self.progress.borrow_mut().ended_by = rested.err();
            *began = Instant::now();
        }
        self.progress.borrow().ended_by.is_none()
    }

    fn rest(&self, keyspace: &Keyspace, upper: u8, worked: Duration) -> Result<(), EngineError> {
        loop {
            let pace = self.pace()?;
            // A merge at the top holds the levels that relief would need. It is short, so it ends without a rest.
            if upper <= 1 && keyspace.tree.l0_run_count() >= LEVEL_0_RUNS_CROWDED {
                return Ok(());
            }
            relieve_level_0(&self.open, keyspace)?;
            if let Pace::Rest(times) = pace {
                // A run of deleted keys has no checkpoint, so a slice can be very long.
                std::thread::sleep(worked.min(20 * WORK_SLICE) * times);
                return Ok(());
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }
}
