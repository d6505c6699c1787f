//! Merges a level into the next one in *steps*, if the disk has no room for a copy of both.
//!
//! fjall can't merge a range that we choose. But its strategy `Leveled` finds the smallest merge of a level that is
//! over its limit: some files of the level, with the files below them. So a step is a `Leveled` by which only this
//! level is over its limit. We ask it for its choice first, and run it only if that fits.
//!
//! A step can't take a part of a file. A few files of tombstones would each cover most of the next level, so the level
//! is first split into narrow files. A file at either end stays if it has keys outside of the next level's range.

use std::{path::PathBuf, rc::Rc, sync::Arc};

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::{Choice, CompactionStrategy, Leveled};

use super::{
    EngineError,
    checkpoint::RelocatedKeys,
    compaction::{Compaction, LAST_LEVEL, RETRY_INTERVAL, Shortfall},
    file_stats::{level_bytes, level_sizes},
    space_needs::{TABLE_BYTES, WINDOW_TABLES},
};

/// A level is split into this many files. One merge can't make more than [`WINDOW_TABLES`].
pub(super) const SPLIT_FILES: u64 = WINDOW_TABLES - 2;
/// A step writes files of such a size that their level would have this many. Later steps are then small.
const FILES_IN_LEVEL: u64 = 64;
const TABLE_BYTES_MIN: u64 = 1 << 20;

/// The least size that any step asks for. It matters only for the tiny files of models.
pub(super) const FILE_BYTES_MIN: u64 = 1024;

/// A `Leveled` by which only `level` is over its limit. Level 1 must have files, because it counts the levels from the
/// highest one that has any. That one's limit can't be chosen.
fn over_limit(level: u8, table_bytes: u64) -> Leveled {
    // The limit of each level, relative to that of level 1.
    let limit = |other: u8| match other {
        1 => 1.0,
        _ if other == level => 1e-20,
        _ => 1e10,
    };
    let ratios = (2..=LAST_LEVEL).map(|other| limit(other) / limit(other - 1)).collect();
    Leveled::default().with_l0_threshold(u8::MAX).with_table_target_size(table_bytes).with_level_ratio_policy(ratios)
}

/// A merge of some files of a level into the next one.
pub(super) struct Step {
    pub strategy: Leveled,
    /// The room that it needs. It is 0 if it only moves files.
    pub bytes: u64,
    /// The part of that which comes from the upper level.
    pub upper_bytes: u64,
    /// The files that it replaces.
    pub replaced: Vec<ReplacedFile>,
}

pub(super) struct ReplacedFile {
    pub path: PathBuf,
    pub bytes: u64,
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
            Some(Step { strategy, bytes: 0, upper_bytes: 0, replaced: Vec::new() })
        }
        Choice::Merge(input) if input.dest_level == level + 1 => {
            let upper_ids = version.level(level.into())?.list_ids();
            let mut step = Step { strategy, bytes: 0, upper_bytes: 0, replaced: Vec::new() };
            for table in version.iter_tables().filter(|table| input.table_ids.contains(&table.id())) {
                let bytes = table.metadata.file_size;
                step.bytes += bytes;
                if upper_ids.contains(&table.id()) {
                    step.upper_bytes += bytes;
                }
                step.replaced.push(ReplacedFile { path: table.path.to_path_buf(), bytes });
            }
            Some(step)
        }
        _ => None,
    }
}

/// The smallest step from a level. Its files are larger than `table_bytes` only if the step is too wide for these.
fn next_step(keyspace: &Keyspace, level: u8, mut table_bytes: u64) -> Option<Step> {
    loop {
        let step = smallest_step(keyspace, level, table_bytes);
        if step.is_some() || WINDOW_TABLES * table_bytes >= level_bytes(keyspace, level + 1) {
            return step;
        }
        table_bytes *= 2;
    }
}

impl Compaction {
    /// Takes all steps from a level that have room.
    pub(super) fn merge_in_steps(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        level: u8,
    ) -> Result<Shortfall, EngineError> {
        assert!(level > 1, "steps begin below the compaction barrier");
        self.put_barrier_on(keyspace)?;
        self.split(keyspace, level)?;
        let lower = level_bytes(keyspace, level + 1);
        self.take_steps(keyspace, level, (lower / FILES_IN_LEVEL).clamp(TABLE_BYTES_MIN, TABLE_BYTES))
    }

    fn take_steps(
        self: &Rc<Compaction>,
        keyspace: &Keyspace,
        level: u8,
        table_bytes: u64,
    ) -> Result<Shortfall, EngineError> {
        let upper_files = || keyspace.tree.level_table_count(level.into());
        // The files that steps have replaced. A snapshot may still have them.
        let mut replaced_bytes = 0;
        let mut shortfall = None;
        while let Some(Step { strategy, bytes, .. }) = next_step(keyspace, level, table_bytes) {
            if replaced_bytes > 0 && replaced_bytes + bytes > self.allowance.ample() {
                self.delete_replaced()?;
                replaced_bytes = 0;
            }
            if !self.has_room_below(bytes)? {
                shortfall = Some(bytes);
                break;
            }
            let files_before = upper_files();
            if self.merge(keyspace, level, Arc::new(strategy), &RelocatedKeys::default())? {
                replaced_bytes += bytes;
            } else if upper_files() == files_before {
                // fjall has neither merged nor moved a file, so another merge holds them.
                self.wait(RETRY_INTERVAL)?;
            }
        }
        if replaced_bytes > 0 {
            self.delete_replaced()?;
        }
        Ok(shortfall)
    }

    /// Gives level 1 a file, which [`over_limit`] needs.
    fn put_barrier_on(self: &Rc<Compaction>, keyspace: &Keyspace) -> Result<(), EngineError> {
        if keyspace.tree.level_table_count(1) > Some(0) {
            return Ok(());
        }
        self.open.flush(keyspace)?;
        self.merge_levels(keyspace, 0, 1)?;
        Ok(())
    }

    /// Rewrites a level as narrow files. Only a step into the level can do that, so it brings a flush down to the level
    /// above. That flush has the lowest and the highest key, so this step takes the whole level.
    fn split(self: &Rc<Compaction>, keyspace: &Keyspace, level: u8) -> Result<(), EngineError> {
        let sizes = level_sizes(&keyspace.tree);
        let at = usize::from(level);
        let has_wide_files = keyspace.tree.level_table_count(at) < Some(SPLIT_FILES as usize / 2);
        if level < 3 || !has_wide_files || !self.has_room(sizes[..=at].iter().sum())? {
            return Ok(());
        }
        for upper in 1..level - 1 {
            self.merge_levels(keyspace, upper, upper + 1)?;
        }
        self.put_barrier_on(keyspace)?;
        self.take_steps(keyspace, level - 1, (sizes[at] / SPLIT_FILES).max(FILE_BYTES_MIN))?;
        Ok(())
    }
}
