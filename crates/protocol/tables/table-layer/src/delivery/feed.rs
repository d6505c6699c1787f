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

/// Entries that come within this time share an [`Arrival`].
const ARRIVAL_MS: u64 = 100;
const ARRIVALS_MAX: usize = 1024;

pub(super) struct Feed<S> {
    pub ballot: Ballot,
    /// `None` until the cursors are read.
    pub sending: Option<Sending<S>>,
    /// The log as it was last seen.
    pub stored: LogState,
    /// The last entry that is known to be chosen.
    pub last: u64,
    /// When the undelivered entries came, the oldest first. Only the reported lag needs this.
    arrivals: VecDeque<Arrival>,
    /// Whether the log may have more entries than `last` says.
    pub needs_head: bool,
    /// Whether the table's definition has changed since `sending` was made.
    pub is_outdated: bool,
    /// Whether there was news since the last trimming.
    pub is_used: bool,
    /// When its last round began. The feed that has waited longest is next.
    pub round_began_ms: u64,
    /// It takes part in no round before this time.
    pub retry_ms: u64,
    /// Why its last round has failed.
    pub problem: Option<DatabaseError>,
}

/// A run of entries that came at about the same time.
struct Arrival {
    /// The position of the last one.
    last: u64,
    /// When the feed noticed the first one.
    at_ms: u64,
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
        Feed {
            ballot,
            sending: None,
            stored: LogState::default(),
            last: 0,
            arrivals: VecDeque::new(),
            needs_head: false,
            is_outdated: false,
            is_used: false,
            round_began_ms: 0,
            retry_ms: 0,
            problem: None,
        }
    }

    pub fn on_logged(&mut self, last: u64, now_ms: u64) {
        self.is_used = true;
        if last <= self.last {
            return;
        }
        self.last = last;
        let is_full = self.arrivals.len() >= ARRIVALS_MAX;
        match self.arrivals.back_mut() {
            Some(newest) if is_full || now_ms < newest.at_ms + ARRIVAL_MS => newest.last = last,
            _ => self.arrivals.push_back(Arrival { last, at_ms: now_ms }),
        }
    }

    /// A census has found entries in the log.
    pub fn on_found(&mut self) {
        self.is_used = true;
        // Only an idle feed has to read the head. A busy one is notified of the next write anyway.
        self.needs_head |= self.sending.as_ref().is_some_and(|sending| sending.read >= self.last);
    }

    pub fn has_work(&self, down: &BTreeSet<Target>) -> bool {
        self.needs_head
            || self.is_outdated
            || self.sending.as_ref().is_none_or(|sending| sending.start(down) < self.last)
    }

    pub fn end_round(&mut self, sending: Sending<S>) {
        let confirmed = sending.confirmed();
        while self.arrivals.pop_front_if(|arrival| arrival.last <= confirmed).is_some() {}
        self.sending = Some(sending);
        self.retry_ms = 0;
        self.problem = None;
    }

    /// How many entries a target may lack.
    pub fn backlog(&self) -> u64 {
        self.last.saturating_sub(self.sending.as_ref().map_or(0, Sending::confirmed))
    }

    /// How long the oldest of these entries has waited.
    pub fn lag_ms(&self, now_ms: u64) -> u64 {
        self.arrivals.front().map_or(0, |oldest| now_ms.saturating_sub(oldest.at_ms))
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

    /// Where the next round reads from: the lowest position among the targets that are not down.
    pub fn start(&self, down: &BTreeSet<Target>) -> u64 {
        let reachable = self.owed.iter().filter(|(target, _)| !down.contains(target));
        reachable.map(|(_, position)| *position).fold(self.read, u64::min)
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
        // A target that has caught up with the others needs no position of its own.
        self.owed.retain(|target, position| {
            if !down.contains(target) && !missed.contains(target) {
                *position = end.max(*position);
            }
            *position < self.read
        });
    }
}
