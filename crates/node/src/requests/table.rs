//! The table of requests in flight. It finds a request by its number. It is divided into shards, so that replies on
//! different threads do not wait for each other.
//!
//! Each entry gets the next generation of its shard, which is a part of its number. So a late reply finds no request,
//! instead of a later one in the same slot.

use std::sync::atomic::{AtomicUsize, Ordering};

use dynamo_bucket_requests::{Progress, RequestId};
use parking_lot::{Mutex, MutexGuard};
use slab::Slab;

const SHARDS: usize = 16;
/// An id has the generation in its upper bits, then 4 bits for the shard, then the slot.
const SLOT_BITS: u32 = 28;
const GENERATION_SHIFT: u32 = SLOT_BITS + SHARDS.ilog2();
const GENERATION_BITS: u32 = RequestId::BITS - GENERATION_SHIFT;

struct Slot<T> {
    generation: u32,
    entry: T,
}

struct Shard<T> {
    slots: Slab<Slot<T>>,
    generation: u32,
}

/// The table. A step holds the lock of the entry's shard, so it must not wait.
pub struct Table<T> {
    shards: Vec<Mutex<Shard<T>>>,
    next_shard: AtomicUsize,
    len: AtomicUsize,
}

impl<T> Table<T> {
    pub fn new() -> Self {
        let shard = || Mutex::new(Shard { slots: Slab::new(), generation: 0 });
        Self {
            shards: (0..SHARDS).map(|_| shard()).collect(),
            next_shard: AtomicUsize::new(0),
            len: AtomicUsize::new(0),
        }
    }

    /// The number of requests in flight.
    pub fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    /// Adds an entry, and runs its first step before any other thread can see it.
    pub fn insert(&self, entry: T, first_step: impl FnOnce(RequestId, &mut T) -> Progress) {
        let index = self.next_shard.fetch_add(1, Ordering::Relaxed) % SHARDS;
        self.len.fetch_add(1, Ordering::Relaxed);

        let mut shard = self.shards[index].lock();
        shard.generation = (shard.generation + 1) & ((1 << GENERATION_BITS) - 1);
        let generation = shard.generation;
        let slot = shard.slots.insert(Slot { generation, entry });
        debug_assert!(slot < 1 << SLOT_BITS, "the limit of requests in flight keeps the slot within its bits");
        let id = RequestId(u64::from(generation) << GENERATION_SHIFT | (index as u64) << SLOT_BITS | slot as u64);
        if first_step(id, &mut shard.slots[slot].entry) == Progress::Ended {
            self.remove(shard, slot);
        }
    }

    /// Runs `step` on the entry, if it still exists. Removes the entry if it has ended.
    pub fn step(&self, RequestId(id): RequestId, step: impl FnOnce(&mut T) -> Progress) {
        let mut shard = self.shards[(id >> SLOT_BITS) as usize % SHARDS].lock();
        let slot = id as usize & ((1 << SLOT_BITS) - 1);
        let Some(found) = shard.slots.get_mut(slot) else { return };
        if u64::from(found.generation) == id >> GENERATION_SHIFT && step(&mut found.entry) == Progress::Ended {
            self.remove(shard, slot);
        }
    }

    /// The entry's memory is freed outside of the lock.
    fn remove(&self, mut shard: MutexGuard<'_, Shard<T>>, slot: usize) {
        let ended = shard.slots.remove(slot);
        drop(shard);
        drop(ended);
        self.len.fetch_sub(1, Ordering::Relaxed);
    }

    /// Runs `step` on every entry, shard by shard, and removes those that have ended.
    pub fn sweep(&self, mut step: impl FnMut(&mut T) -> Progress) {
        for shard in &self.shards {
            let slots = &mut shard.lock().slots;
            let before = slots.len();
            slots.retain(|_, slot| step(&mut slot.entry) == Progress::Pending);
            self.len.fetch_sub(before - slots.len(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn insert(table: &Table<u32>, entry: u32) -> RequestId {
        let mut given = None;
        table.insert(entry, |id, _| {
            given = Some(id);
            Progress::Pending
        });
        given.expect("the first step has run")
    }

    #[test]
    fn a_request_that_ends_in_its_first_step_is_not_kept() {
        let table = Table::new();
        table.insert(1, |_, _| Progress::Ended);
        assert_eq!(table.len(), 0);
        table.sweep(|entry| panic!("kept {entry}"));
    }

    #[test]
    fn a_late_reply_does_not_reach_the_request_that_took_the_slot() {
        let table = Table::new();
        let ids: Vec<_> = (0..64).map(|n| insert(&table, n)).collect();
        for id in &ids {
            table.step(*id, |_| Progress::Ended);
        }
        assert_eq!(table.len(), 0);
        for n in 0..64 {
            insert(&table, n + 100);
        }
        for id in ids {
            table.step(id, |entry| panic!("reached {entry}"));
        }
    }

    #[test]
    fn a_sweep_sees_every_request_and_removes_the_ended() {
        let table = Table::new();
        for n in 0..100 {
            insert(&table, n);
        }
        let mut seen = Vec::new();
        table.sweep(|entry| {
            seen.push(*entry);
            if *entry % 2 == 0 { Progress::Ended } else { Progress::Pending }
        });
        seen.sort_unstable();
        assert_eq!(seen, (0..100).collect::<Vec<_>>());
        assert_eq!(table.len(), 50);
    }

    #[test]
    fn unknown_numbers_are_ignored() {
        let table = Table::<()>::new();
        for id in [0, u64::MAX, 1 << 63, 0xffff_ffff] {
            table.step(RequestId(id), |()| Progress::Ended);
        }
        assert_eq!(table.len(), 0);
    }
}
