//! The compaction filter, which is our only way into a merge that is under way. It keeps every key of the data.
//!
//! In our own merges the filter calls a *checkpoint*: a function that can slow the merge down or stop it. It also moves
//! large values out of the blob files that are to be deleted.
//!
//! In an automatic merge the filter watches the free space, and ends the merge before the disk is full. That is a last
//! resort, because the engine then refuses writes until it is opened again. [`super::space_needs`] keeps it from
//! happening. The filter also ends such a merge when the engine is closed.

use std::{
    cell::{Cell, RefCell},
    collections::HashSet,
    io,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};
use xxhash_rust::xxh3::xxh3_64;

use super::{compaction::MergeState, large_tree::COMPACTION_BARRIER_KEY, large_values};
use crate::disk::free_bytes;

/// The work between two checkpoints.
pub(super) const WORK_SLICE: Duration = Duration::from_millis(5);
/// The clock is read after this many entries.
pub(super) const ENTRIES_PER_CHECK: u64 = 16;

/// The keys whose values a merge writes into new blob files. It has only their hashes, so it may have a few more.
#[derive(Clone, Default)]
pub(super) struct RelocatedKeys(Arc<HashSet<u64>>);

impl RelocatedKeys {
    pub(super) fn add(&mut self, key: &[u8]) {
        Arc::make_mut(&mut self.0).insert(xxh3_64(key));
    }

    fn contains(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(&xxh3_64(key))
    }
}

/// What the filter changes in one of our merges.
#[derive(Default)]
pub(super) struct MergeEdits {
    pub relocated: RelocatedKeys,
    /// Whether the merge drops [`COMPACTION_BARRIER_KEY`], which must not sink below level 1.
    pub drops_barrier_key: bool,
}

thread_local! {
    /// Set while this thread is in one of our merges, and outside the checkpoint itself.
    static CHECKPOINT: RefCell<Option<Box<dyn FnMut() -> bool>>> = const { RefCell::new(None) };
    /// Set until fjall makes the filter for our merge. This is the only sign that fjall has not declined the merge.
    static EDITS: Cell<Option<MergeEdits>> = const { Cell::new(None) };
}

/// Runs `merge` with a checkpoint, which returns whether the merge goes on. Also returns whether fjall has begun it.
pub(super) fn with_checkpoint<T>(
    checkpoint: impl FnMut() -> bool + 'static,
    edits: MergeEdits,
    merge: impl FnOnce() -> T,
) -> (T, bool) {
    CHECKPOINT.set(Some(Box::new(checkpoint)));
    EDITS.set(Some(edits));
    let _clear = ClearCheckpoint;
    let result = merge();
    (result, EDITS.take().is_none())
}

/// The checkpoint has a handle of the database, so it must not outlive a merge that panics.
struct ClearCheckpoint;

impl Drop for ClearCheckpoint {
    fn drop(&mut self) {
        CHECKPOINT.set(None);
    }
}

/// fjall makes a filter for each merge, on the thread that merges.
#[derive(Clone)]
pub(super) struct FilterFactory {
    pub merges: Arc<MergeState>,
    pub folder: PathBuf,
    /// See [`FjallSettings::floor_bytes`](super::FjallSettings::floor_bytes).
    pub floor_bytes: u64,
}

/// fjall calls it only for keys that stay. So a long run of deleted keys has no checkpoint.
struct Filter {
    factory: FilterFactory,
    edits: MergeEdits,
    entries: u64,
    probed_at: Instant,
}

impl Factory for FilterFactory {
    fn name(&self) -> &str {
        "checkpoints"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let edits = EDITS.take().unwrap_or_default();
        Box::new(Filter { factory: self.clone(), edits, entries: 0, probed_at: Instant::now() })
    }
}

impl Filter {
    /// An error ends the merge.
    fn check(&mut self) -> io::Result<()> {
        // The checkpoint is taken out while it runs, because it may begin another merge on this thread.
        if let Some(mut checkpoint) = CHECKPOINT.take() {
            if !checkpoint() {
                return Err(io::Error::other("the compaction was stopped"));
            }
            CHECKPOINT.set(Some(checkpoint));
            return Ok(());
        }

        if self.factory.merges.is_closing.load(Ordering::Acquire) {
            return Err(io::Error::other("the engine is closing"));
        }
        if self.probed_at.elapsed() >= WORK_SLICE {
            self.probed_at = Instant::now();
            if free_bytes(&self.factory.folder).is_ok_and(|free| free < self.factory.floor_bytes) {
                let message = "the merge was stopped: the disk is nearly full";
                return Err(io::Error::new(io::ErrorKind::StorageFull, message));
            }
        }
        Ok(())
    }
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.entries += 1;
        if self.entries.is_multiple_of(ENTRIES_PER_CHECK) {
            self.check()?;
        }
        if self.edits.drops_barrier_key && **item.key() == COMPACTION_BARRIER_KEY {
            return Ok(Verdict::Destroy);
        }
        if !self.edits.relocated.contains(item.key()) {
            return Ok(Verdict::Keep);
        }
        // A damaged value stays in its file until the node has mended the record.
        match large_values::unless_damaged(item.value().map(|value| Some(value.into())).map_err(Into::into)) {
            // lsm-tree writes a replaced value into a new blob file.
            Ok(Some(value)) => Ok(Verdict::ReplaceValue(value.into())),
            Ok(None) => Ok(Verdict::Keep),
            Err(error) => Err(io::Error::other(error).into()),
        }
    }

    fn finish(self: Box<Self>) {
        self.factory.merges.entries.fetch_add(self.entries, Ordering::Relaxed);
    }
}
