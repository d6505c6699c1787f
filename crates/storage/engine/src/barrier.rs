//! The *compaction barrier*, which keeps fjall's merges small on a nearly full disk.
//!
//! fjall merges level 0 into the highest level with files, and counts the limits of all levels from there. With a few
//! files in level 1, it therefore leaves the deeper levels alone. These files are the barrier. Only
//! [our compactions](super::compaction) then bring data down.

use std::sync::Arc;

use fjall::{AbstractTree, AnyTree, CompressionType};
use lsm_tree::{Config, SeqNo, SequenceNumberCounter, compaction::PullDown, config::CompressionPolicy};

use super::{
    EngineError, FjallSettings,
    compaction::merge,
    database::OpenDatabase,
    disk::free_bytes,
    file_stats::level_sizes,
    presence,
    space_needs::{bytes_in, merge_bytes, step_bytes},
};

/// More than fjall's next merges take, however large the store is.
const MERGE_BYTES_MAX: u64 = 16 << 30;

/// Puts a barrier on the records, if that helps and `room` is enough for it.
pub(super) fn put_on(open: &OpenDatabase, room: u64) -> Result<(), EngineError> {
    let room_after_flush = room.saturating_sub(open.database.write_buffer_size());
    if open.database.active_compactions() > 0 || !is_worthwhile(&open.records.tree, room_after_flush) {
        return Ok(());
    }
    // After the flush, level 0 has at least one file for level 1.
    open.flush(&open.records)?;
    merge(&open.database, &open.records, Arc::new(PullDown(0, 1)))
}

fn is_worthwhile(tree: &AnyTree, room: u64) -> bool {
    let levels = level_sizes(tree);
    let has_barrier = levels[1] > 0;
    let fits = levels[0] < room;
    // The store keeps room for one step anyway, so a merge of that size needs no barrier.
    let next_merge_is_large = merge_bytes(&levels) > levels[0] + step_bytes(tree);
    !has_barrier && fits && next_merge_is_large
}

/// Puts a barrier on the records of a closed database, if fjall's next merge has no room. fjall begins that merge as it
/// opens, so [`put_on`] would come too late.
pub(super) fn put_on_closed(settings: &FjallSettings) -> lsm_tree::Result<()> {
    let Some(folder) = presence::tree_of_records(&settings.path) else { return Ok(()) };
    let room = || free_bytes(&folder).map(|free| free.saturating_sub(settings.floor_bytes));
    // In the usual case any merge fits, and the tree need not be opened.
    if room()? > bytes_in(&folder.join("tables"), Vec::new()).min(MERGE_BYTES_MAX) {
        return Ok(());
    }

    let compression = if settings.compressed { CompressionType::Lz4 } else { CompressionType::None };
    let config = Config::new(&folder, SequenceNumberCounter::default(), SequenceNumberCounter::default());
    let tree = config.data_block_compression_policy(CompressionPolicy::all(compression)).open()?;
    let levels = level_sizes(&tree);
    // The opening has deleted unfinished files, so there may be more room now.
    let room = room()?;
    let fits = levels[0] > 0 && levels[0] < room;
    if fits && levels[1] == 0 && merge_bytes(&levels) > room {
        tree.compact(Arc::new(PullDown(0, 1)), SeqNo::MAX)?;
    }
    Ok(())
}
