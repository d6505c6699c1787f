//! The records of one shard that are read, and that the position has not passed yet.
//!
//! Each item has a fixed *lane*. A lane settles its records in their order, and lanes do not wait for each other. A
//! lane that is stuck stops the reading once the backlog is full. That bounds memory, and what a restart repeats.

use std::collections::VecDeque;

use super::{
    Settings,
    handler::{BODY_BYTES_MAX, Event, fitting},
};

/// With several lanes, the backlog has room for so many batches of each, and for this many records at least. That
/// keeps the lanes busy although the items are spread unevenly.
const BATCHES_AHEAD: usize = 2;
const RECORDS_AHEAD: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Waiting,
    Handled,
    DeadLetter,
}

struct QueuedRecord {
    event: Event,
    lane: usize,
    fate: Fate,
    /// When its batching window ends.
    due_ms: u64,
}

/// What a lane does next.
pub(super) enum LaneStep {
    Send(Vec<Event>),
    /// It waits for more records, at most for this time.
    Wait(Option<u64>),
    End,
}

pub(super) struct Backlog<'a> {
    settings: &'a Settings,
    /// In the order of the shard. The first one is waiting.
    records: VecDeque<QueuedRecord>,
    bytes: usize,
    pub has_ended: bool,
}

impl<'a> Backlog<'a> {
    pub fn new(settings: &'a Settings) -> Self {
        Self { settings, records: VecDeque::new(), bytes: 0, has_ended: false }
    }

    pub fn push(&mut self, event: Event, lane: usize, now_ms: u64) {
        assert!(lane < self.settings.lanes, "the lane exists");
        assert!(!self.has_ended, "no record follows the end of a shard");
        self.bytes += event.json.len();
        self.records.push_back(QueuedRecord {
            event,
            lane,
            fate: Fate::Waiting,
            due_ms: now_ms + self.settings.window_ms,
        });
    }

    pub fn is_full(&self) -> bool {
        let Settings { lanes, batch_size, .. } = *self.settings;
        let most = if lanes == 1 { batch_size } else { RECORDS_AHEAD.max(BATCHES_AHEAD * lanes * batch_size) };
        self.records.len() >= most || self.bytes >= lanes * BODY_BYTES_MAX
    }

    /// The oldest record that is not settled.
    pub fn oldest(&self) -> Option<&Event> {
        let oldest = self.records.front()?;
        assert_eq!(oldest.fate, Fate::Waiting, "settled records leave the front of the backlog");
        Some(&oldest.event)
    }

    pub fn next_step(&self, lane: usize, now_ms: u64) -> LaneStep {
        let waiting = self.records.iter().filter(|record| record.lane == lane && record.fate == Fate::Waiting);
        let Some(first) = waiting.clone().next() else {
            return if self.has_ended { LaneStep::End } else { LaneStep::Wait(None) };
        };
        let mut batch = Vec::from_iter(waiting.take(self.settings.batch_size).map(|record| record.event.clone()));
        let count = fitting(&batch);
        let is_whole = count == self.settings.batch_size || count < batch.len();
        // No further record can come until this lane has sent the oldest one, so waiting would not fill its batch.
        let holds_up_reading = self.is_full() && self.records[0].lane == lane;
        if is_whole || holds_up_reading || self.has_ended || first.due_ms <= now_ms {
            batch.truncate(count);
            return LaneStep::Send(batch);
        }
        LaneStep::Wait(Some(first.due_ms - now_ms))
    }

    /// Settles the oldest records of a lane. Returns how many handled records the position can pass now.
    pub fn settle(&mut self, lane: usize, events: &[Event], fate: Fate) -> u64 {
        assert_ne!(fate, Fate::Waiting, "a settled record no longer waits");
        let mut waiting = self.records.iter_mut().filter(|record| record.lane == lane && record.fate == Fate::Waiting);
        for event in events {
            let record = waiting.next().expect("a record is settled once");
            assert_eq!(record.event.sequence, event.sequence, "a lane keeps its order");
            record.fate = fate;
        }
        let mut handled = 0;
        while let Some(record) = self.records.pop_front_if(|record| record.fate != Fate::Waiting) {
            self.bytes -= record.event.json.len();
            handled += u64::from(record.fate == Fate::Handled);
        }
        handled
    }
}
