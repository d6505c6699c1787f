//! Gaps: ranges of keys that are known to be empty. A read jumps over a gap instead of passing its deleted keys.
//!
//! A queue's consumer asks for the first item again and again, behind all that it has deleted. With a gap this costs
//! the same however many these are, and needs no compaction. Gaps are kept in memory, and reads find them again after
//! a restart.
//!
//! **A gap has no key in any snapshot from its `since` on.** Two rules keep this true:
//!
//! 1. A commit splits the gaps at the keys that it stores, before these become visible.
//! 2. A read that notes gaps begins a [`Watch`] before it takes its snapshot, and while no commit to its lanes is
//!    under way. Its gaps are split at all keys that were stored since then.

use std::{
    collections::BTreeMap,
    ops::{Bound, Range},
    sync::{Arc, Weak},
};

use bytes::Bytes;
use parking_lot::Mutex;

/// Beyond this, the half of the gaps that was used least recently is forgotten. It suffices for 20,000 queues.
const BYTES_MAX: usize = 4 << 20;
/// What a gap takes beside its two keys, roughly.
const OVERHEAD_BYTES: usize = 128;

/// The keys that were stored since a read began.
pub(super) type Watch = Arc<Mutex<Vec<Bytes>>>;

/// The least key that is greater than this one.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

#[derive(Default)]
pub(super) struct Gaps {
    /// By their first key. They do not overlap.
    gaps: BTreeMap<Bytes, Gap>,
    bytes: usize,
    watches: Vec<Weak<Mutex<Vec<Bytes>>>>,
    /// Counts the jumps. It is the clock for [`Gap::last_use`].
    uses: u64,
}

#[derive(Clone)]
struct Gap {
    /// The first key behind the gap.
    end: Bytes,
    /// The number of the first batch after which the gap is known to be empty.
    since: u64,
    last_use: u64,
}

impl Gaps {
    /// Begins to collect the keys that are stored.
    pub(super) fn watch(&mut self) -> Watch {
        let watch = Watch::default();
        self.watches.retain(|watch| watch.strong_count() > 0);
        self.watches.push(Arc::downgrade(&watch));
        watch
    }

    /// Whether [`Gaps::on_storing`] has anything to do.
    pub(super) fn is_in_use(&self) -> bool {
        !self.gaps.is_empty() || !self.watches.is_empty()
    }

    /// Splits the gaps at a key of a commit. Call it before the key becomes visible.
    pub(super) fn on_storing(&mut self, key: &[u8]) {
        self.watches.retain(|watch| {
            let Some(watch) = watch.upgrade() else { return false };
            watch.lock().push(Bytes::copy_from_slice(key));
            true
        });
        self.split(key);
    }

    /// Notes that a snapshot, which was taken during the watch, has no key in this range.
    pub(super) fn note(&mut self, empty: Range<Bytes>, snapshot: u64, watch: &Watch) {
        let mut start = empty.start;
        let mut gap = Gap { end: empty.end, since: snapshot, last_use: self.uses };
        if start >= gap.end {
            return;
        }

        // The new gap absorbs all that it touches. Their union is known to be empty only from the latest snapshot on.
        while let Some((first, other)) = self.gaps.range(..=gap.end.clone()).next_back()
            && other.end >= start
        {
            let first = first.clone();
            let other = self.remove(&first);
            gap.end = gap.end.max(other.end);
            gap.since = gap.since.max(other.since);
            start = start.min(first);
        }
        self.insert(start, gap);
        // The snapshot did not see the keys that were stored since the watch began.
        for key in watch.lock().iter() {
            self.split(key);
        }
    }

    /// If the range begins in a gap, shortens it to what lies behind, and returns true. With `backward`, it begins at
    /// its end.
    pub(super) fn jump(&mut self, range: &mut Range<Bytes>, backward: bool, snapshot: u64) -> bool {
        let up_to = if backward { Bound::Excluded(&range.end[..]) } else { Bound::Included(&range.start[..]) };
        let found = self.gaps.range_mut::<[u8], _>((Bound::Unbounded, up_to)).next_back();
        let Some((start, gap)) = found.filter(|(_, gap)| gap.since <= snapshot) else { return false };
        if !backward && gap.end > range.start {
            range.start = gap.end.clone();
        } else if backward && gap.end >= range.end {
            range.end = start.clone();
        } else {
            return false;
        }
        self.uses += 1;
        gap.last_use = self.uses;
        true
    }

    /// Takes a key out of the gap that covers it, if there is one.
    fn split(&mut self, key: &[u8]) {
        let found = self.gaps.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        let Some(start) = found.filter(|(_, gap)| *gap.end > *key).map(|(start, _)| start.clone()) else { return };
        let gap = self.remove(&start);
        self.insert(start, Gap { end: Bytes::copy_from_slice(key), ..gap });
        self.insert(successor(key), gap);
    }

    fn insert(&mut self, start: Bytes, gap: Gap) {
        if start >= gap.end {
            return;
        }
        if self.bytes > BYTES_MAX {
            self.forget_half();
        }
        self.bytes += bytes_of(&start, &gap);
        let replaced = self.gaps.insert(start, gap);
        assert!(replaced.is_none(), "gaps do not overlap");
    }

    fn remove(&mut self, start: &Bytes) -> Gap {
        let gap = self.gaps.remove(start).expect("it was just found");
        self.bytes -= bytes_of(start, &gap);
        gap
    }

    fn forget_half(&mut self) {
        let mut by_use: Vec<_> = self.gaps.iter().map(|(start, gap)| (gap.last_use, start.clone())).collect();
        by_use.sort_by_key(|(last_use, _)| *last_use);
        for (_, start) in &by_use[..by_use.len() / 2] {
            self.remove(start);
        }
    }
}

fn bytes_of(start: &Bytes, gap: &Gap) -> usize {
    start.len() + gap.end.len() + OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(start: &'static str, end: &'static str) -> Range<Bytes> {
        Bytes::from(start)..Bytes::from(end)
    }

    fn note(gaps: &mut Gaps, empty: Range<Bytes>, snapshot: u64) {
        let watch = gaps.watch();
        gaps.note(empty, snapshot, &watch);
    }

    fn jumped(gaps: &mut Gaps, mut range: Range<Bytes>, backward: bool, snapshot: u64) -> Range<Bytes> {
        gaps.jump(&mut range, backward, snapshot);
        range
    }

    #[test]
    fn a_read_jumps_over_a_gap_unless_its_snapshot_is_older() {
        let mut gaps = Gaps::default();
        note(&mut gaps, range("c", "f"), 10);
        assert_eq!(jumped(&mut gaps, range("c", "z"), false, 10), range("f", "z"));
        assert_eq!(jumped(&mut gaps, range("a", "f"), true, 10), range("a", "c"));
        for (outside, backward) in [(range("b", "z"), false), (range("f", "z"), false), (range("a", "g"), true)] {
            assert_eq!(jumped(&mut gaps, outside.clone(), backward, 10), outside);
        }
        assert_eq!(jumped(&mut gaps, range("c", "z"), false, 9), range("c", "z"));
    }

    #[test]
    fn gaps_that_touch_become_one_that_holds_from_the_later_snapshot_on() {
        let mut gaps = Gaps::default();
        note(&mut gaps, range("a", "c"), 30);
        note(&mut gaps, range("e", "g"), 10);
        note(&mut gaps, range("c", "f"), 20);
        assert_eq!(jumped(&mut gaps, range("a", "z"), false, 30), range("g", "z"));
        assert_eq!(jumped(&mut gaps, range("a", "z"), false, 29), range("a", "z"));
    }

    #[test]
    fn a_key_splits_a_gap_even_if_it_is_stored_before_the_gap_is_noted() {
        let mut gaps = Gaps::default();
        let watch = gaps.watch();
        gaps.on_storing(b"c");
        gaps.note(range("a", "z"), 1, &watch);
        gaps.on_storing(b"m");
        assert_eq!(jumped(&mut gaps, range("a", "zz"), false, 9), range("c", "zz"));
        assert_eq!(jumped(&mut gaps, range("c", "zz"), false, 9), range("c", "zz"));
        assert_eq!(jumped(&mut gaps, range("c\0", "zz"), false, 9), range("m", "zz"));
        assert_eq!(jumped(&mut gaps, range("a", "z"), true, 9), range("a", "m\0"));
    }

    #[test]
    fn memory_is_bounded_and_a_gap_in_use_stays() {
        let mut gaps = Gaps::default();
        note(&mut gaps, range("b", "c"), 1);
        note(&mut gaps, range("a", "a\x7f"), 1);
        for number in 0..100_000 {
            assert_eq!(jumped(&mut gaps, range("a", "z"), false, 1).start, "a\x7f");
            gaps.on_storing(format!("b{number:06}").as_bytes());
        }
        assert!(gaps.bytes < BYTES_MAX + 1024 && gaps.gaps.len() > 10_000, "{}", gaps.bytes);
    }
}
