//! A *feed* is what a leader remembers about the delivery of one log. It is only in memory, and ends with the ballot.
//! The next feed begins at the stored cursors.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dynamo_item::{Ballot, log::LogState};

use super::shipping::Target;
use crate::{
    DatabaseError,
    definition::{Consumer, Table},
};

/// Entries that come within this time share a mark.
const MARK_MS: u64 = 100;
const MARKS_MAX: usize = 1024;

pub(super) struct Feed<S> {
    pub ballot: Ballot,
    /// `None` until the cursors are read.
    pub sending: Option<Sending<S>>,
    /// The log as it was last seen.
    pub stored: LogState,
    /// The last entry that is known to be chosen.
    pub last: u64,
    /// Positions, each with the time at which the first entry behind the mark before it was noticed.
    marks: VecDeque<(u64, u64)>,
    /// Whether the log may have more entries than `last` says.
    pub is_unsure: bool,
    /// Whether the table's definition has changed since `sending` was made.
    pub is_outdated: bool,
    /// Whether there was news since the last trimming.
    pub is_used: bool,
    /// When its last turn began. The feed that has waited longest is next.
    pub turn_ms: u64,
    /// It gets no turn before this time.
    pub retry_ms: u64,
    /// Why its last turn has failed.
    pub problem: Option<DatabaseError>,
}

/// Which target has which entries.
///
/// Invariant: a target has all its shipments up to [`Sending::position_of`].
pub(super) struct Sending<S> {
    pub table: Arc<Table<S>>,
    /// Each with the position of its cursor when the feed began.
    pub consumers: Arc<[(Consumer, u64)]>,
    /// The position of all targets that are not in `owed`.
    read: u64,
    /// The targets that have missed a shipment. Their positions are below `read`.
    owed: BTreeMap<Target, u64>,
}

impl<S> Clone for Sending<S> {
    fn clone(&self) -> Self {
        Sending { table: self.table.clone(), consumers: self.consumers.clone(), owed: self.owed.clone(), ..*self }
    }
}

impl<S> Feed<S> {
    pub fn new(ballot: Ballot) -> Self {
        let (sending, stored, last, marks, is_unsure, is_outdated) = Default::default();
        let (is_used, turn_ms, retry_ms, problem) = Default::default();
        Feed { ballot, sending, stored, last, marks, is_unsure, is_outdated, is_used, turn_ms, retry_ms, problem }
    }

    pub fn on_logged(&mut self, last: u64, now_ms: u64) {
        self.is_used = true;
        if last <= self.last {
            return;
        }
        self.last = last;
        let is_full = self.marks.len() >= MARKS_MAX;
        match self.marks.back_mut() {
            Some((position, at_ms)) if is_full || now_ms < *at_ms + MARK_MS => *position = last,
            _ => self.marks.push_back((last, now_ms)),
        }
    }

    pub fn on_found(&mut self) {
        self.is_used = true;
        // A busy feed hears of the next write anyway.
        self.is_unsure |= self.sending.as_ref().is_some_and(|sending| sending.read >= self.last);
    }

    pub fn wants_turn(&self, down: &BTreeSet<Target>) -> bool {
        self.is_unsure
            || self.is_outdated
            || self.sending.as_ref().is_none_or(|sending| sending.start(down) < self.last)
    }

    pub fn end_turn(&mut self, sending: Sending<S>) {
        let confirmed = sending.confirmed();
        while self.marks.pop_front_if(|(position, _)| *position <= confirmed).is_some() {}
        self.sending = Some(sending);
        self.retry_ms = 0;
        self.problem = None;
    }

    /// The entries that a target may lack, and how long the first one has waited.
    pub fn backlog(&self, now_ms: u64) -> (u64, u64) {
        let left = self.last.saturating_sub(self.sending.as_ref().map_or(0, Sending::confirmed));
        (left, self.marks.front().map_or(0, |(_, at_ms)| now_ms.saturating_sub(*at_ms)))
    }
}

impl<S> Sending<S> {
    /// Begins at the cursors of the table's consumers.
    pub fn new(table: Arc<Table<S>>, stored: &LogState) -> Self {
        let with_cursor = |consumer: Consumer| Some((consumer, stored.cursor(consumer.id)?.position));
        let consumers: Arc<[_]> = table.definition.consumers().filter_map(with_cursor).collect();
        let read = consumers.iter().map(|(_, position)| *position).min().unwrap_or(stored.head.last);
        Sending { table, consumers, read, owed: BTreeMap::new() }
    }

    pub fn position_of(&self, target: Target) -> u64 {
        self.owed.get(&target).copied().unwrap_or(self.read)
    }

    /// The position that all targets have.
    pub fn confirmed(&self) -> u64 {
        self.owed.values().copied().fold(self.read, u64::min)
    }

    /// The position that all targets have that are not down.
    pub fn start(&self, down: &BTreeSet<Target>) -> u64 {
        self.owed.iter().filter(|(target, _)| !down.contains(target)).map(|(_, at)| *at).fold(self.read, u64::min)
    }

    pub fn owed_targets(&self) -> impl Iterator<Item = Target> {
        self.owed.keys().copied()
    }

    /// The entries from [`Sending::start`] to `end` have been sent to the targets that were not down. Those in `missed`
    /// should have got something, and may not have.
    pub fn advance(&mut self, end: u64, down: &BTreeSet<Target>, missed: &BTreeSet<Target>) {
        for target in missed {
            self.owed.entry(*target).or_insert(self.read);
        }
        self.read = self.read.max(end);
        self.owed.retain(|target, position| {
            if !down.contains(target) && !missed.contains(target) {
                *position = end.max(*position);
            }
            *position < self.read
        });
    }
}
