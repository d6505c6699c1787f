//! The compaction filter, which is our only way into a merge that is under way. It keeps every key of the data.
//!
//! In our own merges it calls a checkpoint, and moves the large values whose files are to go. In fjall's merges it
//! watches the free space, and ends the merge before the disk is full. That is a last resort, because fjall then
//! refuses writes until it is opened again. [`super::room`] keeps it from happening.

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

use super::{compaction::Merging, database::COMPACTION_BARRIER_KEY, large_values};
use crate::disk::free_bytes;

/// The work between two checkpoints.
pub(super) const SLICE: Duration = Duration::from_millis(5);
/// The clock is read after this many entries.
pub(super) const ENTRIES_AT_ONCE: u64 = 16;

/// The keys whose values a merge writes into new blob files. It has only their hashes, so it may have a few more.
#[derive(Clone, Default)]
pub(super) struct MovedKeys(Arc<HashSet<u64>>);

impl MovedKeys {
    pub(super) fn add(&mut self, key: &[u8]) {
        Arc::make_mut(&mut self.0).insert(xxh3_64(key));
    }

    fn has(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(&xxh3_64(key))
    }
}

/// What one of our merges changes.
#[derive(Default)]
pub(super) struct Edits {
    pub moved: MovedKeys,
    pub drops_barrier_key: bool,
}

thread_local! {
    /// Set while this thread is in one of our merges, and outside the checkpoint itself.
    static CHECKPOINT: RefCell<Option<Box<dyn FnMut() -> bool>>> = const { RefCell::new(None) };
    /// Set until fjall begins our merge. It does not say whether it has declined one.
    static EDITS: Cell<Option<Edits>> = const { Cell::new(None) };
}

/// Runs `merge` with a checkpoint, which returns whether the merge goes on. Also returns whether fjall has begun it.
pub(super) fn watched<T>(
    checkpoint: impl FnMut() -> bool + 'static,
    edits: Edits,
    merge: impl FnOnce() -> T,
) -> (T, bool) {
    CHECKPOINT.set(Some(Box::new(checkpoint)));
    EDITS.set(Some(edits));
    let _end = EndOfWatch;
    let result = merge();
    (result, EDITS.take().is_none())
}

/// The checkpoint has a handle of the database, so it must not outlive a merge that panics.
struct EndOfWatch;

impl Drop for EndOfWatch {
    fn drop(&mut self) {
        CHECKPOINT.set(None);
    }
}

/// fjall makes a filter for each merge, on the thread that merges.
#[derive(Clone)]
pub(super) struct Checkpoints {
    pub merging: Arc<Merging>,
    pub folder: PathBuf,
    /// See [`FjallSettings::floor_bytes`](super::FjallSettings::floor_bytes).
    pub floor_bytes: u64,
}

/// fjall calls it only for keys that stay. So a long run of deleted keys has no checkpoint.
struct Filter {
    shared: Checkpoints,
    edits: Edits,
    entries: u64,
    probed: Instant,
}

impl Factory for Checkpoints {
    fn name(&self) -> &str {
        "checkpoints"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let edits = EDITS.take().unwrap_or_default();
        Box::new(Filter { shared: self.clone(), edits, entries: 0, probed: Instant::now() })
    }
}

impl Filter {
    fn check(&mut self) -> io::Result<()> {
        if let Some(mut checkpoint) = CHECKPOINT.take() {
            if !checkpoint() {
                return Err(io::Error::other("the compaction was stopped"));
            }
            CHECKPOINT.set(Some(checkpoint));
        } else if self.probed.elapsed() >= SLICE {
            self.probed = Instant::now();
            if free_bytes(&self.shared.folder).is_ok_and(|free| free < self.shared.floor_bytes) {
                return Err(io::Error::new(
                    io::ErrorKind::StorageFull,
                    "the merge was stopped: the disk is nearly full",
                ));
            }
        }
        Ok(())
    }
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.entries += 1;
        if self.entries.is_multiple_of(ENTRIES_AT_ONCE) {
            self.check()?;
        }
        if self.edits.drops_barrier_key && **item.key() == COMPACTION_BARRIER_KEY {
            return Ok(Verdict::Destroy);
        }
        if !self.edits.moved.has(item.key()) {
            return Ok(Verdict::Keep);
        }
        // A damaged value stays in its file until the node has mended the record.
        match large_values::found(item.value().map(Some).map_err(fjall::Error::from)) {
            Ok(value) => Ok(value.map_or(Verdict::Keep, |value| Verdict::ReplaceValue(value.into()))),
            Err(error) => Err(io::Error::other(error).into()),
        }
    }

    fn finish(self: Box<Self>) {
        self.shared.merging.entries.fetch_add(self.entries, Ordering::Relaxed);
        self.shared.merging.has_ended.store(true, Ordering::Release);
    }
}
