//! Brings files down from the highest level as soon as that is cheap.
//!
//! fjall lets that level grow to twelve files, and rewrites all of it with each merge of level 0. With small memtables,
//! that is about nine times for each record. A restore or a refill writes in key order, so its files cover
//! little of the next level, and gain nothing by waiting.
//!
//! A file that also has the scattered writes of clients covers much, and stays. So we merge level 0 just before fjall
//! would, into small files. Then little stays with those writes.
//!
//! The tombstone of a deleted key has few bytes, but costs a merge about as much as a small record. The level would
//! hold 70 million of them. So their steps are judged by entries.

use std::{rc::Rc, sync::Arc};

use fjall::AbstractTree;
use lsm_tree::compaction::Leveled;

use super::{
    EngineError,
    checkpoint::RelocatedKeys,
    compaction::{Compaction, LAST_LEVEL},
    database::{LEVEL_0_RUNS_MERGED, OpenDatabase},
    file_stats::level_sizes,
    large_tree::needs_drains,
    steps::{Step, chosen_step},
};

/// A step is cheap if it writes at most this many times what it brings down.
const COST_MAX: u64 = 3;
/// We merge level 0 when it has this many files: one fewer than fjall waits for.
const LEVEL_0_FILES_DUE: u8 = LEVEL_0_RUNS_MERGED - 1;
/// That merge writes files of at least the usual size divided by this.
const SMALL_FILE_DIVISOR: u64 = 8;
/// A step of tombstones is cheap if it reads at most this many entries for each. The tombstone and its value count.
const ENTRIES_PER_TOMBSTONE_MAX: u64 = 5;
/// A step writes files of such a size that the tree would have this many. They are at most of the usual size.
const FILES_IN_TREE: u64 = 128;
/// They have at least the usual size divided by this.
const STEP_FILE_DIVISOR: u64 = 4;

/// A merge that is worth making now.
pub(super) struct EarlyStep {
    /// The highest level below level 0 that has files.
    top_level: u8,
    step: Step,
}

/// The merge of level 0 if that is due, or else the next step from the highest level if that is cheap.
pub(super) fn early_step(open: &OpenDatabase) -> Option<EarlyStep> {
    let sizes = level_sizes(&open.records.tree);
    let top_level = (1..LAST_LEVEL).find(|level| sizes[usize::from(*level)] > 0)?;
    // An empty level below means that the top is a compaction barrier, which has to stay.
    let is_barrier = sizes[usize::from(top_level) + 1] == 0;
    // Beside another merge, fjall might choose a larger step than the one that is judged here.
    if is_barrier || open.is_merging_automatically() {
        return None;
    }

    let step = if open.records.tree.level_table_count(0) >= Some(LEVEL_0_FILES_DUE.into()) {
        merge_of_level_0(open, sizes[0], sizes[usize::from(top_level)])?
    } else {
        cheap_step(open, top_level, sizes.iter().sum())?
    };
    Some(EarlyStep { top_level, step })
}

/// The merge of level 0 into small files. `None` if fjall's own merge would do as well.
fn merge_of_level_0(open: &OpenDatabase, level_0_bytes: u64, top_bytes: u64) -> Option<Step> {
    // With smaller files the top level would be over its limit, and the strategy would not choose level 0.
    let file_bytes = (top_bytes / u64::from(LEVEL_0_FILES_DUE - 1)).max(open.table_bytes / SMALL_FILE_DIVISOR);
    if file_bytes >= open.table_bytes || needs_drains(open) {
        return None;
    }
    Some(Step {
        strategy: with_limit(LEVEL_0_FILES_DUE, file_bytes),
        bytes: level_0_bytes + top_bytes,
        upper_bytes: level_0_bytes,
        replaced: Vec::new(),
    })
}

/// The next step from the top level, if it is cheap or leads to a cheap one.
fn cheap_step(open: &OpenDatabase, top_level: u8, tree_bytes: u64) -> Option<Step> {
    let cheap = cheap_file(open, top_level).unwrap_or_default();
    // The strategy takes a step only if the level has a new file's worth for each file of level 0. Tombstones have few
    // bytes, so their step asks for the smallest files.
    let wanted = if cheap.is_cheap_for_tombstones && !needs_drains(open) { 0 } else { tree_bytes / FILES_IN_TREE };
    let file_bytes = wanted.clamp(open.table_bytes / STEP_FILE_DIVISOR, open.table_bytes);

    // The strategy offers only its smallest step. Even a poor one has to go first, if a cheap file waits behind it.
    let step = chosen_step(&open.records, top_level, with_limit(1, file_bytes))?;
    (step.bytes <= cheap.step_bytes.max(COST_MAX * step.upper_bytes)).then_some(step)
}

#[derive(Default)]
struct CheapFile {
    /// The bytes of the file, and of those that it overlaps in the next level.
    step_bytes: u64,
    is_cheap_for_tombstones: bool,
}

/// Of the level's files whose step is cheap, the one with the largest step.
fn cheap_file(open: &OpenDatabase, level: u8) -> Option<CheapFile> {
    let version = open.records.tree.current_version();
    let upper = version.level(level.into())?.first_run()?;
    let lower = version.level((level + 1).into())?.first_run()?;
    let cheap = upper.iter().filter_map(|file| {
        let merged = || lower.get_overlapping(&file.metadata.key_range).iter().chain([file]);
        let step_bytes = merged().map(|table| table.metadata.file_size).sum();
        let entries: u64 = merged().map(|table| table.metadata.item_count).sum();
        let is_cheap_for_tombstones = entries <= ENTRIES_PER_TOMBSTONE_MAX * file.tombstone_count();
        let is_cheap = is_cheap_for_tombstones || step_bytes <= COST_MAX * file.metadata.file_size;
        is_cheap.then_some(CheapFile { step_bytes, is_cheap_for_tombstones })
    });
    cheap.max_by_key(|file| file.step_bytes)
}

/// Gives level 0 and the highest level a limit of so many files, and the deeper levels none.
fn with_limit(files: u8, file_bytes: u64) -> Leveled {
    Leveled::default().with_l0_threshold(files).with_table_target_size(file_bytes).with_level_ratio_policy(vec![1e6])
}

impl Compaction {
    /// Returns whether it has merged files.
    pub(super) fn take_early_step(self: &Rc<Compaction>) -> Result<bool, EngineError> {
        let Some(EarlyStep { top_level: top, step }) = early_step(&self.open) else { return Ok(false) };
        let Some(_locked) = self.open.levels.try_lock(top..=top + 1) else { return Ok(false) };
        // After a flush, the same strategy may merge level 0 instead.
        let upper_levels: u64 = level_sizes(&self.open.records.tree)[..=usize::from(top)].iter().sum();
        if 2 * step.bytes.max(upper_levels) > self.allowance.ample() {
            return Ok(false);
        }
        self.merge(&self.open.records, 0, Arc::new(step.strategy), &RelocatedKeys::default())
    }
}
