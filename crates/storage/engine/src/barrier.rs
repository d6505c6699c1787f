//! The *compaction barrier*, which keeps the automatic merges small on a nearly full disk.
//!
//! These merge level 0 into the highest level with files, and count the limits of all levels from there. With a few
//! files in level 1, they therefore leave the deeper levels alone. These files are the barrier. Only
//! [our compactions](super::compaction) then bring data down.

use std::sync::Arc;

use lsm_tree::compaction::PullDown;

use super::{
    EngineError, FjallSettings,
    database::OpenDatabase,
    disk::free_bytes,
    space_needs::{merge_bytes, step_bytes},
    tree_files::TreeFiles,
};

/// Puts a barrier on the records, if that helps and `room` is enough for it.
pub(super) fn put_on(open: &OpenDatabase, room: u64) -> Result<(), EngineError> {
    let room_after_flush = room.saturating_sub(open.write_path.buffered_bytes());
    if open.is_merging_automatically() || !is_worthwhile(&open.write_path.files().records, room_after_flush) {
        return Ok(());
    }
    // After the flush, level 0 has at least one file for level 1.
    open.flush(&open.records)?;
    open.merge(&open.records, Arc::new(PullDown(0, 1)))
}

fn is_worthwhile(tree: &TreeFiles, room: u64) -> bool {
    let levels = tree.level_sizes();
    let has_barrier = levels[1] > 0;
    let fits = levels[0] < room;
    // The store keeps room for one step anyway, so a merge of that size needs no barrier.
    let next_merge_is_large = merge_bytes(&levels) > levels[0] + step_bytes(tree);
    !has_barrier && fits && next_merge_is_large
}

/// Puts a barrier on the records of a database that was just opened, if its next automatic merge has no room. That
/// merge begins with the threads, so [`put_on`] would come too late.
pub(super) fn put_on_before_merges(open: &OpenDatabase, settings: &FjallSettings) -> Result<(), EngineError> {
    let levels = open.write_path.files().records.level_sizes();
    let room = free_bytes(&settings.path)?.saturating_sub(settings.floor_bytes);
    let fits = levels[0] > 0 && levels[0] < room;
    if fits && levels[1] == 0 && merge_bytes(&levels) > room {
        open.merge(&open.records, Arc::new(PullDown(0, 1)))?;
    }
    Ok(())
}
