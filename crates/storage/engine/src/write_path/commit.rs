//! Commits a batch: gives it its place in the log, and puts its changes into the active buffer.
//!
//! Threads take turns only for the log. A commit locks its lanes during its turn, and fills them afterwards. So each
//! lane gets its batches in the order of the log, and readers see all of a batch or nothing.

use std::sync::atomic::Ordering;

use parking_lot::RwLockWriteGuard;
use smallvec::SmallVec;

use super::{
    Memory, SortedFiles, WritePath,
    buffer::{Buffers, tagged},
    lanes::lane_of,
};
use crate::{Batch, Change, EngineError, InOrder, LogFiles};

/// With its tag, the longest key that the sorted files take.
const KEY_BYTES_MAX: usize = u16::MAX as usize - 1;

/// The lanes of a batch, in ascending order.
type Locked<'a> = SmallVec<(usize, RwLockWriteGuard<'a, Buffers>), 16>;

/// For some deletions of a batch, by their index: the key was created since its lane's freeze with this number. Unless
/// another freeze comes, it never reaches the sorted files. That is the life of most locks, and of a queue's items.
type ShortLived = SmallVec<(usize, u64), 8>;

impl<L: LogFiles, S: SortedFiles> WritePath<L, S> {
    /// See [`Engine::commit_in_order`](crate::Engine::commit_in_order). It takes the batch even if the buffer is full.
    ///
    /// # Errors
    /// The log has failed, now or earlier.
    pub fn commit(&self, mut batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        // This may read the disk, so it comes before the locks.
        let short_lived = self.memory.find_short_lived(&batch);
        let turn = self.committing.lock();
        in_order.complete(&mut batch);
        assert!(batch.changes().iter().all(|change| change.key.len() <= KEY_BYTES_MAX), "a key is too long");
        let number = self.log.append(&batch)?;
        let lanes = self.memory.lock_lanes(number, &batch);
        in_order.on_logged();
        drop(turn);
        self.memory.fill(lanes, batch, &short_lived);
        Ok(())
    }
}

impl<S: SortedFiles> Memory<S> {
    /// Puts a batch from the log into the active buffer.
    pub(super) fn replay(&self, number: u64, batch: Batch) {
        let short_lived = self.find_short_lived(&batch);
        self.fill(self.lock_lanes(number, &batch), batch, &short_lived);
    }

    fn find_short_lived(&self, batch: &Batch) -> ShortLived {
        let deletions = batch.changes().iter().enumerate().filter(|(_, change)| change.value.is_none());
        deletions.filter_map(|(index, change)| Some((index, self.created_since_freeze(change)?))).collect()
    }

    /// The number of the lane's last freeze, if only the active buffer has the key.
    fn created_since_freeze(&self, Change { space, key, .. }: &Change) -> Option<u64> {
        let lane = self.lanes[lane_of(*space, key)].read();
        let key = tagged(*space, key);
        let freezes = lane.freezes;
        lane.active.get(&key)?;
        if let Some(older) = lane.frozen.iter().rev().find_map(|buffer| buffer.get(&key)) {
            return older.is_none().then_some(freezes);
        }
        drop(lane);
        // If the lookup fails, a needless tombstone does no harm.
        matches!(self.files().contains(&key), Ok(false)).then_some(freezes)
    }

    fn lock_lanes(&self, number: u64, batch: &Batch) -> Locked<'_> {
        let mut lanes: SmallVec<usize, 32> = batch.changes().iter().map(Change::lane).collect();
        lanes.sort_unstable();
        lanes.dedup();
        let locked = lanes.into_iter().map(|lane| (lane, self.lanes[lane].write())).collect();
        let before = self.last.swap(number, Ordering::Relaxed);
        assert_eq!(number, before + 1, "the buffers get each batch of the log, in its order");
        locked
    }

    /// Changes each lane, and unlocks it.
    fn fill(&self, lanes: Locked<'_>, batch: Batch, short_lived: &ShortLived) {
        let mut changes = batch.into_changes();
        let mut by_lane: SmallVec<(usize, usize), 32> = changes.iter().map(Change::lane).zip(0..).collect();
        by_lane.sort_unstable();

        let mut gaps = self.gaps.lock();
        if gaps.is_in_use() {
            for change in changes.iter().filter(|change| change.value.is_some()) {
                gaps.on_storing(&tagged(change.space, &change.key));
            }
        }
        drop(gaps);

        for (indexes, (number, mut lane)) in by_lane.chunk_by(|one, next| one.0 == next.0).zip(lanes) {
            assert_eq!(indexes[0].0, number, "each lane of the batch is locked");
            let mut grown = 0;
            for &(_, index) in indexes {
                let Change { space, key, value } = &mut changes[index];
                let key = tagged(*space, key);
                let is_short_lived = value.is_none() && short_lived.binary_search(&(index, lane.freezes)).is_ok();
                grown += if is_short_lived { lane.active.forget(&key) } else { lane.active.set(key, value.take()) };
            }
            // While the lane is locked, so that a freeze counts these bytes with their buffer.
            self.active_bytes.fetch_add(grown, Ordering::Relaxed);
        }
    }
}

impl Change {
    fn lane(&self) -> usize {
        lane_of(self.space, &self.key)
    }
}
