//! How the store shares out the free space of its disk. From the top:
//!
//! | part | for |
//! | --- | --- |
//! | the rest | all writes |
//! | the reserve, less its end | deletions |
//! | what the engine [needs](SpaceNeeds) | flushes, merges, and the steps of a compaction |
//! | the end of the reserve | elections and ring changes |
//!
//! So a compaction still has room when the store refuses writes, and also when it refuses deletions.

use std::io;

use dynamo_engine::SpaceNeeds;

use super::Shared;
use crate::space::Room;

/// The end of the reserve is an eighth of it, but no more than this.
const BOOK_KEEPING_BYTES_MAX: u64 = 32 << 20;

/// The end of a reserve, which only the node's book-keeping may use.
pub(super) fn book_keeping_bytes(reserve_bytes: u64) -> u64 {
    (reserve_bytes / 8).min(BOOK_KEEPING_BYTES_MAX)
}

/// The free space at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Headroom {
    pub free: u64,
    reserve: u64,
    pub needs: SpaceNeeds,
    /// What merges have taken already, and will give back. It is measured only if space is short.
    pub stray: u64,
    /// A compaction should begin this long before writes are refused.
    lead: u64,
}

impl Shared {
    pub(super) fn headroom(&self) -> io::Result<Headroom> {
        let reserve = self.settings.reserve_bytes;
        let lead = 2 * self.settings.buffer_bytes;
        let needs = self.on_disk.as_ref().map(|engine| engine.space_needs()).unwrap_or_default();
        let mut headroom = Headroom { free: self.probe.lock().free_bytes()?, reserve, needs, stray: 0, lead };
        // This lists the engine's folders, so it is done only when it matters.
        if headroom.is_short()
            && let Some(engine) = &self.on_disk
        {
            headroom.stray = engine.stray_bytes();
        }
        Ok(headroom)
    }
}

impl Headroom {
    /// The room for a flush, and for what a merge of this size has not taken yet.
    fn for_engine(&self, merge_bytes: u64) -> u64 {
        self.needs.flush_bytes + merge_bytes.saturating_sub(self.stray)
    }

    /// Writes are refused with less free space than this.
    pub fn reserved(&self) -> u64 {
        self.reserve + self.for_engine(self.needs.merge_bytes.max(self.needs.step_bytes))
    }

    /// Writes resume only with a little more, so that the state does not flip back and forth.
    pub fn is_full(&self, was_full: bool) -> bool {
        self.free < self.reserved() + if was_full { self.reserve / 8 } else { 0 }
    }

    /// Whether the disk is full, or soon will be.
    pub fn is_short(&self) -> bool {
        self.free < self.reserved() + self.reserve / 8 + self.lead
    }

    /// What a full disk has room for. Deletions wait for a compaction that needs the room. Without one they may take
    /// it, because only they can make another one worthwhile.
    pub fn room_when_full(&self, is_compacting: bool) -> Room {
        let SpaceNeeds { merge_bytes, is_merge_near, step_bytes, .. } = self.needs;
        let merge = if is_merge_near { merge_bytes } else { 0 };
        let step = if is_compacting { step_bytes } else { 0 };
        let kept = book_keeping_bytes(self.reserve) + self.for_engine(merge.max(step));
        if self.free >= kept { Room::Deletions } else { Room::BookKeeping }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_leave_the_engine_its_room_and_deletions_leave_what_it_is_about_to_use() {
        let needs = SpaceNeeds { flush_bytes: 10, merge_bytes: 500, is_merge_near: false, step_bytes: 200 };
        let with = |free, stray| Headroom { free, reserve: 256, needs, stray, lead: 64 };
        assert!(with(765, 0).is_full(false) && !with(766, 0).is_full(false) && with(766, 0).is_full(true));
        assert!(!with(466, 300).is_full(false), "a merge that is under way does not count twice");
        assert!(with(861, 0).is_short() && !with(862, 0).is_short());
        let least = |headroom: Headroom, is_compacting| {
            (0..).find(|free| Headroom { free: *free, ..headroom }.room_when_full(is_compacting) == Room::Deletions)
        };
        assert_eq!((least(with(0, 0), false), least(with(0, 0), true)), (Some(42), Some(242)));
        assert_eq!(
            least(Headroom { needs: SpaceNeeds { is_merge_near: true, ..needs }, ..with(0, 0) }, false),
            Some(542)
        );
    }
}
