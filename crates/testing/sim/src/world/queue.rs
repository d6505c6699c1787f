//! The event queue. It is ordered by time. Events of the same time come in the order in which they were scheduled.

use std::{cmp::Reverse, collections::BinaryHeap};

/// Future events. The heap has small keys, and the events themselves do not move.
pub struct Queue<E> {
    heap: BinaryHeap<Reverse<Key>>,
    events: Vec<Option<E>>,
    /// The slots of `events` that are empty.
    free: Vec<u32>,
    sequence: u64,
}

/// Keys compare by their fields, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    at: u64,
    sequence: u64,
    /// The index of the event in `events`.
    slot: u32,
}

impl<E> Queue<E> {
    pub fn new() -> Self {
        Self { heap: BinaryHeap::new(), events: Vec::new(), free: Vec::new(), sequence: 0 }
    }

    pub fn push(&mut self, at: u64, event: E) {
        let slot = match self.free.pop() {
            Some(slot) => {
                self.events[slot as usize] = Some(event);
                slot
            }
            None => {
                self.events.push(Some(event));
                (self.events.len() - 1) as u32
            }
        };
        self.sequence += 1;
        self.heap.push(Reverse(Key { at, sequence: self.sequence, slot }));
    }

    /// The next event and its time, if that is not after `until`.
    pub fn pop(&mut self, until: u64) -> Option<(u64, E)> {
        let Reverse(Key { at, .. }) = self.heap.peek()?;
        if *at > until {
            return None;
        }
        let Reverse(Key { at, slot, .. }) = self.heap.pop()?;
        self.free.push(slot);
        Some((at, self.events[slot as usize].take().expect("each key has its event")))
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.heap.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_come_by_time_and_then_in_the_order_of_scheduling() {
        let mut queue = Queue::new();
        for (at, event) in [(5, "c"), (1, "a"), (5, "d"), (2, "b")] {
            queue.push(at, event);
        }
        let mut seen = Vec::new();
        while let Some((_, event)) = queue.pop(5) {
            queue.push(9, "later");
            seen.push(event);
        }
        assert_eq!(seen, ["a", "b", "c", "d"]);
        assert_eq!(queue.len(), 4);
        assert_eq!(queue.pop(8), None);
    }
}
