//! Brings files down from the highest level as soon as that is cheap.
//!
//! fjall lets that level grow to twelve files, and rewrites all of it with each merge of level 0. With small memtables,
//! that is about nine times for each record. A restore or a refill writes in key order, so its files cover
//! little of the next level, and gain nothing by waiting.
//!
//! A file that also has the scattered writes of clients covers much, and stays. So we merge level 0 just before fjall
//! would, into small files. Then little stays with those writes.
//!
//! The marker of a deleted key has few bytes, but costs a merge about as much as a small record. The level would hold
//! 70 million of them. So their steps are judged by entries.

use std::{rc::Rc, sync::Arc};

use fjall::AbstractTree;
use lsm_tree::compaction::Leveled;

use super::{
    EngineError,
    checkpoint::MovedKeys,
    compaction::{LAST_LEVEL, Run},
    database::{LEVEL_0_RUNS_MERGED, Open},
    large_tree::needs_drains,
    room::level_sizes,
    steps::{Step, chosen_step},
};

/// A step is cheap if it writes at most this many times what it brings down.
const COST_MAX: u64 = 3;
const LEVEL_0_FILES: u8 = LEVEL_0_RUNS_MERGED - 1;
/// The small files have at least this part of the usual size.
const SMALL_PART: u64 = 8;
/// A step of markers is cheap if it reads at most this many entries for each. That counts the marker and its value.
const ENTRIES_FOR_A_MARKER_MAX: u64 = 5;
/// A step writes files of this part of the tree, but of at most the usual size, and of at least that part of it.
const TREE_PART: u64 = 128;
const LEAST_PART: u64 = 4;

/// The highest level, with the merge into it if that is due, or else with its next step if that is cheap.
pub(super) fn early_step(open: &Open) -> Option<(u8, Step)> {
    let sizes = level_sizes(&open.records.tree);
    let top = (1..LAST_LEVEL).find(|level| sizes[usize::from(*level)] > 0)?;
    // A compaction barrier stays on. And beside another merge, fjall might choose a larger step than this one.
    if sizes[usize::from(top) + 1] == 0 || open.database.active_compactions() > 0 {
        return None;
    }
    if open.records.tree.level_table_count(0) >= Some(LEVEL_0_FILES.into()) {
        // With smaller files the level would be over its limit, and the strategy would not choose level 0.
        let file_bytes = (sizes[usize::from(top)] / u64::from(LEVEL_0_FILES - 1)).max(open.table_bytes / SMALL_PART);
        let bytes = sizes[0] + sizes[usize::from(top)];
        let strategy = with_limit(LEVEL_0_FILES, file_bytes);
        let step = Step { strategy, bytes, upper_bytes: sizes[0], files: Vec::new() };
        return (file_bytes < open.table_bytes && !needs_drains(open)).then_some((top, step));
    }
    let cheap = cheap_file(open, top).unwrap_or_default();
    // The strategy takes a step only if the level has a new file's worth for each file of level 0.
    let wanted = if cheap.has_markers && !needs_drains(open) { 0 } else { sizes.iter().sum::<u64>() / TREE_PART };
    let file_bytes = wanted.clamp(open.table_bytes / LEAST_PART, open.table_bytes);
    // It offers only its smallest step. If that is a poor one, it has to go first.
    let step = chosen_step(&open.records, top, with_limit(1, file_bytes))?;
    (step.bytes <= cheap.step_bytes.max(COST_MAX * step.upper_bytes)).then_some((top, step))
}

#[derive(Default)]
struct CheapFile {
    step_bytes: u64,
    /// Whether it is cheap for its markers.
    has_markers: bool,
}

/// Of the level's files whose step is cheap, the one with the largest step.
fn cheap_file(open: &Open, level: u8) -> Option<CheapFile> {
    let version = open.records.tree.current_version();
    let upper = version.level(level.into())?.first_run()?;
    let lower = version.level((level + 1).into())?.first_run()?;
    let cheap = upper.iter().filter_map(|file| {
        let merged = || lower.get_overlapping(&file.metadata.key_range).iter().chain([file]);
        let step_bytes = merged().map(|its| its.metadata.file_size).sum();
        let entries: u64 = merged().map(|its| its.metadata.item_count).sum();
        let has_markers = entries <= ENTRIES_FOR_A_MARKER_MAX * file.tombstone_count();
        let is_cheap = has_markers || step_bytes <= COST_MAX * file.metadata.file_size;
        is_cheap.then_some(CheapFile { step_bytes, has_markers })
    });
    cheap.max_by_key(|file| file.step_bytes)
}

/// Gives level 0 and the highest level a limit of so many files, and the deeper levels none.
fn with_limit(files: u8, file_bytes: u64) -> Leveled {
    Leveled::default().with_l0_threshold(files).with_table_target_size(file_bytes).with_level_ratio_policy(vec![1e6])
}

impl Run {
    /// Returns whether it has merged files.
    pub(super) fn take_early_step(self: &Rc<Run>) -> Result<bool, EngineError> {
        let Some((top, step)) = early_step(&self.open) else { return Ok(false) };
        let Some(_locked) = self.open.levels.try_lock(top..=top + 1) else { return Ok(false) };
        // After a flush, the same strategy may merge level 0 instead.
        let upper_levels: u64 = level_sizes(&self.open.records.tree)[..=usize::from(top)].iter().sum();
        if 2 * step.bytes.max(upper_levels) > self.allowance.ample() {
            return Ok(false);
        }
        self.merge(&self.open.records, 0, Arc::new(step.strategy), &MovedKeys::default())
    }
}
