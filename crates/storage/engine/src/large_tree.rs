//! Keeps a large tree of records below about a thousand files.
//!
//! After each merge, lsm-tree compares each file of a level with all others, under the lock that every flush needs.
//! fjall writes files of one size, so its levels would get too many. In a *large tree* it therefore merges only into
//! levels 1 and 2, under [a compaction barrier](super::barrier). We keep the deeper levels far below its limits, and
//! merge them [in steps](super::steps) whose files grow with their level. Nothing about this is stored.
//!
//! A level that is over its limit is *drained*: all of it goes into the next one. Stopping at the limit would double
//! the writes, because fjall chooses the smallest step, which then moves the least.

use std::{ops::RangeInclusive, rc::Rc, sync::Arc};

use bytes::Bytes;
use fjall::AbstractTree;
use parking_lot::{Mutex, MutexGuard};

use super::{
    EngineError,
    checkpoint::RelocatedKeys,
    compaction::{Compaction, LAST_LEVEL, RETRY_INTERVAL, Shortfall},
    database::OpenDatabase,
    file_stats::{level_bytes, level_sizes, tables_in},
    flush::outermost_keys,
    steps::{FILE_BYTES_MIN, SPLIT_FILES, Step, smallest_step},
};

/// Only level 1 of a large tree has this key. Its file is then beyond the range of level 2, so no automatic merge can
/// take it, and the level is never emptied.
pub(super) const COMPACTION_BARRIER_KEY: [u8; 2] = [0xff, 0xff];
/// The files of the last level. A tree is large once fjall would need more for it.
const LAST_LEVEL_FILES: u64 = 384;
/// The files of levels 4 and 5. One step can't take that many, so a few stray keys don't rewrite a whole level.
const MIDDLE_LEVEL_FILES: u64 = 96;
/// Files that are appended to the last level are up to this many times as large as fjall's.
const APPENDED_FILE_FACTOR: u64 = 48;
/// The limit of level 2, in fjall's files. fjall's own limit is 120.
const LEVEL_2_FILES: u64 = 80;
/// Each level's limit is the next one's divided by this. A higher ratio saves space, and costs writes.
const LEVEL_RATIO: u64 = 4;
/// A step takes at least a few files of the lower level, so it can shrink them only by this factor.
const SHRINK_FACTOR_MAX: u64 = 8;
/// A step's width follows the size of its files. A compaction doubles that so often to reach a wide file of tombstones.
const WIDENINGS: u8 = 2;

/// A level with more files than this was written by an earlier release.
const OLD_STORE_FILES: u64 = 4 * LAST_LEVEL_FILES;

/// A drain has its two levels to itself. Each lock holds the bytes that the level's last drain has left in it.
#[derive(Default)]
pub(super) struct LevelLocks([Mutex<u64>; LAST_LEVEL as usize + 1]);

type LockedLevels<'a> = Vec<MutexGuard<'a, u64>>;

impl LevelLocks {
    pub(super) fn try_lock(&self, levels: RangeInclusive<u8>) -> Option<LockedLevels<'_>> {
        levels.map(|level| self.0[usize::from(level)].try_lock()).collect()
    }
}

pub(super) fn is_large(open: &OpenDatabase) -> bool {
    level_sizes(&open.records.tree).iter().sum::<u64>() > LAST_LEVEL_FILES * open.table_bytes
}

/// Whether the deeper levels are ours to merge. A tree that has shrunk may still have files that are too large for
/// fjall's own merges.
pub(super) fn needs_drains(open: &OpenDatabase) -> bool {
    let has_large_file = || largest_file(open, LAST_LEVEL) > SHRINK_FACTOR_MAX * open.table_bytes;
    is_large(open) || has_large_file()
}

fn has_barrier_key(open: &OpenDatabase) -> bool {
    let version = open.records.tree.current_version();
    version
        .level(1)
        .is_some_and(|level| !level.is_empty() && **level.aggregate_key_range().max() == COMPACTION_BARRIER_KEY)
}

fn largest_file(open: &OpenDatabase, level: u8) -> u64 {
    tables_in(&open.records, level).iter().map(|table| table.metadata.file_size).max().unwrap_or(0)
}

/// The bytes that a level may have before it is drained.
fn limit_of(level: u8, last_level_bytes: u64, table_bytes: u64) -> u64 {
    let level_2_limit = LEVEL_2_FILES * table_bytes;
    if level == 2 {
        return level_2_limit;
    }
    let limit = last_level_bytes / LEVEL_RATIO.pow((LAST_LEVEL - level).into());
    // A level that would hold little more than level 2 has no use. Files only pass through it.
    if limit < level_2_limit / 2 * 3 { 0 } else { limit }
}

/// The size of the files that a step from this level should write.
fn file_bytes(open: &OpenDatabase, level: u8) -> u64 {
    let sizes = level_sizes(&open.records.tree);
    let lower_bytes = sizes[usize::from(level) + 1];
    let both_bytes = sizes[usize::from(level)] + lower_bytes;
    let lower_files = open.records.tree.level_table_count(usize::from(level) + 1).unwrap_or(0) as u64;
    let wanted = match level + 1 {
        // fjall tries each window of up to 50 new files' worth. That takes long among the small files of an old store.
        _ if lower_files > OLD_STORE_FILES => lower_bytes / OLD_STORE_FILES,
        LAST_LEVEL => (both_bytes / LAST_LEVEL_FILES).max(open.table_bytes),
        // One step must be able to split all of level 3.
        3 => both_bytes / SPLIT_FILES,
        _ => both_bytes / MIDDLE_LEVEL_FILES,
    };
    wanted.max(largest_file(open, level + 1) / SHRINK_FACTOR_MAX).max(FILE_BYTES_MIN)
}

/// The next step of a drain. If there is none with files of the usual size, it doubles that size `widenings` times.
fn next_step(open: &OpenDatabase, level: u8, widenings: u8) -> Option<Step> {
    let usual_bytes = file_bytes(open, level);
    let mut sizes = (0..=widenings).map(|doublings| usual_bytes << doublings);
    let (step, mut wanted_bytes) =
        sizes.find_map(|bytes| Some((smallest_step(&open.records, level, bytes)?, bytes)))?;

    let mostly_appends = level + 1 == LAST_LEVEL && step.upper_bytes > step.bytes / 3 * 2;
    if mostly_appends {
        // A fill in key order never rewrites these files, so they get the size that a larger store will need.
        let for_larger_store = APPENDED_FILE_FACTOR * open.table_bytes;
        wanted_bytes = wanted_bytes.max(for_larger_store.min(step.bytes / 12).min(3 * largest_file(open, LAST_LEVEL)));
    }

    // The files get equal sizes, with a margin of 2 %. A small last one would later take a whole step for itself.
    let files = (step.bytes / wanted_bytes).max(1);
    let equal_bytes = (step.bytes / files / 50 * 51).max(wanted_bytes);
    Some(step.with_files_of(equal_bytes))
}

impl Compaction {
    /// Drains one level that is over its limit, unless other threads have all of these. Returns whether it did.
    pub(super) fn drain_due_level(self: &Rc<Compaction>) -> Result<bool, EngineError> {
        if !needs_drains(&self.open) {
            return Ok(false);
        }
        self.keep_barrier()?;
        for level in (2..LAST_LEVEL).rev() {
            let Some(mut locked) = self.open.levels.try_lock(level..=level + 1) else { continue };
            let sizes = level_sizes(&self.open.records.tree);
            let limit = limit_of(level, sizes[usize::from(LAST_LEVEL)], self.open.table_bytes);
            // What the last drain could not move must not make the level due again at once.
            let left_by_last_drain = *locked[0];
            if sizes[usize::from(level)] > limit.max(left_by_last_drain + limit / 4) {
                // The other thread may need as much.
                self.drain(level, &mut locked, 0, |bytes| Ok(2 * bytes <= self.allowance.ample()))?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Drains all levels, as far as there is room.
    pub(super) fn compact_large_tree(self: &Rc<Compaction>) -> Result<Shortfall, EngineError> {
        let mut shortfalls = Vec::new();
        // The first drain keeps the merge of the top short. The second one takes the top. The third one takes a flush
        // that spans all keys, and so splits level 3 into narrow files.
        for (round, level) in [2, 2, 2, 3, 4, 5].into_iter().enumerate() {
            let mut locked = self.lock(level..=level + 1)?;
            if level == 2 && round > 0 {
                let _top = self.lock(1..=1)?;
                shortfalls.extend(self.renew_barrier()?);
            }
            shortfalls.extend(self.drain(level, &mut locked, WIDENINGS, |bytes| self.has_room_below(bytes))?);
        }
        self.delete_replaced()?;
        Ok(shortfalls.into_iter().min())
    }

    /// Waits for the drains that use these levels.
    pub(super) fn lock(&self, levels: RangeInclusive<u8>) -> Result<LockedLevels<'_>, EngineError> {
        let mut locked = Vec::new();
        for level in levels {
            let lock = &self.open.levels.0[usize::from(level)];
            let guard = loop {
                if let Some(guard) = lock.try_lock_for(RETRY_INTERVAL) {
                    break guard;
                }
                self.pace()?;
            };
            locked.push(guard);
        }
        Ok(locked)
    }

    /// Merges a level into the next one in steps, while `fits` says that they have room.
    ///
    /// A file stays if it spans too much of the next level, or has keys outside of that level's range.
    fn drain(
        self: &Rc<Compaction>,
        level: u8,
        locked: &mut LockedLevels<'_>,
        widenings: u8,
        fits: impl Fn(u64) -> Result<bool, EngineError>,
    ) -> Result<Shortfall, EngineError> {
        let records = &self.open.records;
        assert_eq!(locked.len(), 2, "a drain has both of its levels to itself");
        let mut shortfall = None;
        self.keep_barrier()?;
        // fjall may add files meanwhile, so the level need not ever be empty.
        for _ in 0..2 * records.tree.level_table_count(level.into()).unwrap_or(0) {
            let Some(step) = next_step(&self.open, level, widenings) else { break };
            if !fits(step.bytes)? {
                // The files that earlier steps have replaced may make the room.
                self.delete_replaced()?;
                if !fits(step.bytes)? {
                    shortfall = Some(step.bytes);
                    break;
                }
            }
            let large_files = step.replaced.into_iter().filter(|file| file.bytes > 2 * self.open.table_bytes);
            let paths: Vec<_> = large_files.map(|file| file.path).collect();
            self.open.gradual_sync.expect_deletion(&paths);
            self.merge(records, level, Arc::new(step.strategy), &RelocatedKeys::default())?;
        }
        *locked[0] = level_bytes(records, level);
        self.keep_barrier()?;
        Ok(shortfall)
    }

    /// Puts the compaction barrier on, if it is missing. Levels 1 and 2 must have files. fjall would move all of level
    /// 1 into an empty level 2, and so take the compaction barrier off.
    fn keep_barrier(self: &Rc<Compaction>) -> Result<(), EngineError> {
        let Some(_top) = self.open.levels.try_lock(1..=1) else { return Ok(()) };
        let sizes = level_sizes(&self.open.records.tree);
        let is_in_place = has_barrier_key(&self.open) && sizes[2] > 0;
        if is_in_place || !self.has_room(sizes[0] + sizes[1])? {
            return Ok(());
        }
        if sizes[2] > 0 {
            self.flush_barrier_key()?;
            return self.merge_top(0);
        }
        self.renew_barrier()?;
        Ok(())
    }

    /// Brings all writes so far into level 2, with the lowest and the highest key, and leaves a new compaction barrier.
    fn renew_barrier(self: &Rc<Compaction>) -> Result<Shortfall, EngineError> {
        let records = &self.open.records;
        let bytes = 2 * level_sizes(&records.tree)[..=2].iter().sum::<u64>();
        if !self.has_room(bytes)? {
            return Ok(Some(bytes));
        }
        self.open.flush(records)?;
        self.merge_top(0)?;
        // Automatic merges follow each flush. So the flush for the new compaction barrier comes while the old one is
        // still on.
        self.flush_barrier_key()?;
        self.merge_top(1)?;
        self.merge_top(0)?;
        Ok(None)
    }

    fn flush_barrier_key(&self) -> Result<(), EngineError> {
        let mut keys = outermost_keys();
        keys.insert(&COMPACTION_BARRIER_KEY, Bytes::new());
        self.open.flush_with(&self.open.records, keys)
    }

    fn merge_top(self: &Rc<Compaction>, upper: u8) -> Result<(), EngineError> {
        self.merge_whole_level(&self.open.records, upper, upper + 1)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terabyte_uses_all_levels_and_stays_below_the_limits_of_fjall() {
        let limits = |files| [2, 3, 4, 5].map(|level| limit_of(level, files, 1));
        assert_eq!(limits(400), [80, 0, 0, 0]);
        assert_eq!(limits(2_000), [80, 0, 125, 500]);
        assert_eq!(limits(16_000), [80, 250, 1_000, 4_000]);
    }
}
