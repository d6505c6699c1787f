//! Brings files down from the highest level as soon as that is cheap.
//!
//! fjall lets that level grow to twelve files, and rewrites all of it with each merge of level 0. With small memtables,
//! that is about nine times for each record. A restore, a refill or a purge writes in key order, so its files cover
//! little of the next level, and gain nothing by waiting.

use std::{rc::Rc, sync::Arc};

use lsm_tree::compaction::Leveled;

use super::{
    EngineError,
    checkpoint::MovedKeys,
    compaction::{LAST_LEVEL, Run},
    database::Open,
    room::level_sizes,
    steps::{Step, chosen_step},
};

/// A step is cheap if it writes at most this many times what it brings down.
const COST_MAX: u64 = 3;

/// The highest level, and its next step if that is cheap.
pub(super) fn early_step(open: &Open) -> Option<(u8, Step)> {
    let sizes = level_sizes(&open.records.tree);
    let top = (1..LAST_LEVEL).find(|level| sizes[usize::from(*level)] > 0)?;
    // A lid stays on. And beside another merge, fjall might choose a larger step than this one.
    if sizes[usize::from(top) + 1] == 0 || open.database.active_compactions() > 0 {
        return None;
    }
    // This gives the level a limit of one file, and the deeper ones none.
    let strategy = Leveled::default().with_l0_threshold(1).with_level_ratio_policy(vec![1e6]);
    let step = chosen_step(&open.records, top, strategy.with_table_target_size(open.table_bytes))?;
    (step.bytes <= COST_MAX * step.upper_bytes).then_some((top, step))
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
