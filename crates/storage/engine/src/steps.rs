//! Merges a level into the next one in *steps*, if the disk has no room for a copy of both.
//!
//! fjall can't merge a range that we choose. But its strategy `Leveled` finds the smallest merge of a level that is
//! over its limit: some files of the level, with the files below them. So a step is a `Leveled` by which only this
//! level is over its limit. We ask it for its choice first, and run it only if that fits.
//!
//! A step can't take a part of a file. A few files of markers would each cover most of the next level, so the level is
//! first split into narrow files. A file at either end stays if it has keys outside of the next level's range.

use std::{path::PathBuf, rc::Rc, sync::Arc};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::{Choice, CompactionStrategy, Leveled};

use super::{
    EngineError,
    checkpoint::MovedKeys,
    compaction::{LAST_LEVEL, Run, WAIT},
    room::{TABLE_BYTES, WINDOW_TABLES, level_sizes},
};

/// A level is split into this many files. One merge can't make more than [`WINDOW_TABLES`].
pub(super) const PIECES: u64 = WINDOW_TABLES - 2;
/// A step writes files of this part of their level, so that later steps are small.
const TABLE_PART: u64 = 64;
const TABLE_BYTES_MIN: u64 = 1 << 20;

/// A `Leveled` by which only `level` is over its limit. Level 1 must have files, because it counts the levels from the
/// highest one that has any. That one's limit can't be chosen.
fn over_limit(level: u8, table_bytes: u64) -> Leveled {
    let limit = |its: u8| match its {
        1 => 1.0,
        _ if its == level => 1e-20,
        _ => 1e10,
    };
    let ratios = (2..=LAST_LEVEL).map(|its| limit(its) / limit(its - 1)).collect();
    Leveled::default().with_l0_threshold(u8::MAX).with_table_target_size(table_bytes).with_level_ratio_policy(ratios)
}

/// A merge of some files of a level into the next one.
pub(super) struct Step {
    pub strategy: Leveled,
    /// The room that it needs. It is 0 if it only moves files.
    pub bytes: u64,
    /// The part of that which comes from the upper level.
    pub upper_bytes: u64,
    /// The files that it replaces, with their sizes.
    pub files: Vec<(PathBuf, u64)>,
}

impl Step {
    /// The same step with larger files.
    pub(super) fn with_files_of(self, table_bytes: u64) -> Step {
        Step { strategy: self.strategy.with_table_target_size(table_bytes), ..self }
    }
}

/// The smallest step from a level that writes files of this size.
pub(super) fn smallest_step(keyspace: &Keyspace, level: u8, table_bytes: u64) -> Option<Step> {
    chosen_step(keyspace, level, over_limit(level, table_bytes))
}

/// What the strategy would do next, if that is a step from this level.
pub(super) fn chosen_step(keyspace: &Keyspace, level: u8, strategy: Leveled) -> Option<Step> {
    let version = keyspace.tree.current_version();
    #[expect(clippy::default_trait_access, reason = "lsm-tree does not export the type")]
    match strategy.choose(&version, keyspace.tree.tree_config(), &Default::default()) {
        Choice::Move(input) if input.dest_level == level + 1 => {
            Some(Step { strategy, bytes: 0, upper_bytes: 0, files: Vec::new() })
        }
        Choice::Merge(input) if input.dest_level == level + 1 => {
            let tables = || version.iter_tables().filter(|table| input.table_ids.contains(&table.id()));
            let files = Vec::from_iter(tables().map(|table| (table.path.to_path_buf(), table.metadata.file_size)));
            let upper = version.level(level.into())?.list_ids();
            let upper_bytes =
                tables().filter(|table| upper.contains(&table.id())).map(|table| table.metadata.file_size).sum();
            Some(Step { strategy, bytes: files.iter().map(|(_, bytes)| bytes).sum(), upper_bytes, files })
        }
        _ => None,
    }
}

/// The smallest step from a level. Its files are larger than `table_bytes` only if the step is too wide for these.
fn next_step(keyspace: &Keyspace, level: u8, mut table_bytes: u64) -> Option<Step> {
    loop {
        let step = smallest_step(keyspace, level, table_bytes);
        if step.is_some() || WINDOW_TABLES * table_bytes >= level_sizes(&keyspace.tree)[usize::from(level) + 1] {
            return step;
        }
        table_bytes *= 2;
    }
}

impl Run {
    /// Takes all steps from a level below level 1 that have room. Returns the room for the next one, if there is one.
    pub(super) fn merge_in_steps(self: &Rc<Run>, keyspace: &Keyspace, level: u8) -> Result<Option<u64>, EngineError> {
        self.put_barrier_on(keyspace)?;
        self.split(keyspace, level)?;
        let lower = level_sizes(&keyspace.tree)[usize::from(level) + 1];
        self.take_steps(keyspace, level, (lower / TABLE_PART).clamp(TABLE_BYTES_MIN, TABLE_BYTES))
    }

    fn take_steps(
        self: &Rc<Run>,
        keyspace: &Keyspace,
        level: u8,
        table_bytes: u64,
    ) -> Result<Option<u64>, EngineError> {
        let tables = || keyspace.tree.level_table_count(level.into());
        // The files that steps have replaced. They go at a flush, which costs as much as a small step.
        let mut replaced = 0;
        let mut lacked = None;
        while let Some(Step { strategy, bytes, .. }) = next_step(keyspace, level, table_bytes) {
            if replaced > 0 && replaced + bytes > self.allowance.ample() {
                self.release(keyspace)?;
                replaced = 0;
            }
            if !self.has_room(bytes)? {
                lacked = Some(bytes);
                break;
            }
            let before = tables();
            if self.merge(keyspace, level, Arc::new(strategy), &MovedKeys::default())? {
                replaced += bytes;
            } else if tables() == before {
                self.wait(WAIT)?;
            }
        }
        if replaced > 0 {
            self.release(keyspace)?;
        }
        Ok(lacked)
    }

    fn put_barrier_on(self: &Rc<Run>, keyspace: &Keyspace) -> Result<(), EngineError> {
        if keyspace.tree.level_table_count(1) > Some(0) {
            return Ok(());
        }
        self.release(keyspace)?;
        self.merge_levels(keyspace, 0, 1).map(|_| ())
    }

    /// Rewrites a level as narrow files. Only a step into the level can do that, so it brings a flush down to the level
    /// above. Each of our flushes has the lowest and the highest key, so this step takes the whole level.
    fn split(self: &Rc<Run>, keyspace: &Keyspace, level: u8) -> Result<(), EngineError> {
        let sizes = level_sizes(&keyspace.tree);
        let at = usize::from(level);
        let is_wide = keyspace.tree.level_table_count(at) < Some(PIECES as usize / 2);
        if level < 3 || !is_wide || !self.has_room(sizes[..=at].iter().sum())? {
            return Ok(());
        }
        for upper in 1..level - 1 {
            self.merge_levels(keyspace, upper, upper + 1)?;
        }
        self.put_barrier_on(keyspace)?;
        self.take_steps(keyspace, level - 1, (sizes[at] / PIECES).max(1024)).map(|_| ())
    }
}
