//! The histories of an archive. A *history* is an unbroken life of one cluster, in which time only goes forward.
//!
//! A new one begins when another cluster takes the location over, after a rollback of all disks, after a possible loss,
//! and when the logs' clocks are set back. A restore takes all its tables from one history.

use std::{collections::BTreeMap, fmt, ops::Range};

use crate::{End, Ending, RecoveryWindow};

/// Which cluster a backup or an archive is of. Two are the same only if name and id are.
///
/// A cluster that an earlier release has founded never gets an id, and each later one has one. So a missing id is
/// compared like any other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterIdentity {
    /// The cluster's name.
    pub name: String,
    /// Tells it from other clusters of that name.
    pub id: Option<String>,
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.id {
            Some(id) => write!(f, "{} with the id {id}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// An unbroken life of one cluster. It is not stored, but follows from its recovery windows.
#[derive(Debug, Clone)]
pub struct History {
    /// From 1 on.
    pub number: u32,
    /// The cluster that it is of.
    pub cluster: ClusterIdentity,
    /// The cluster's count of possible losses when it began.
    pub losses: u64,
    /// Up to the first one of the next history.
    pub segments: Range<u64>,
    /// Why it can't go on.
    pub ending: Option<Ending>,
}

impl History {
    /// Whether the next history does not descend from this one's end.
    pub fn is_abandoned(&self) -> bool {
        matches!(self.ending, Some(Ending::OtherCluster | Ending::Rollback))
    }
}

/// Gives a history to each window of release 0.3.0, and returns the ids of these. The recovery windows are in the order
/// of their beginnings. That release began a history with another cluster and with a possible loss.
pub(crate) fn number(windows: &mut [RecoveryWindow]) -> Vec<u64> {
    let mut numbered = Vec::new();
    let mut highest = 0;
    let mut rest = windows;
    while !rest.is_empty() {
        let FirstHistory { length, known_number } = first_history(rest);
        let (members, later) = rest.split_at_mut(length);
        let number = known_number.unwrap_or(highest + 1);
        for window in members.iter_mut().filter(|window| window.history == 0) {
            window.history = number;
            numbered.push(window.id);
        }
        highest = highest.max(number);
        rest = later;
    }
    numbered
}

/// The windows at the start of a list that belong to one history.
struct FirstHistory {
    length: usize,
    /// `None` if none of them names its history.
    known_number: Option<u32>,
}

fn first_history(windows: &[RecoveryWindow]) -> FirstHistory {
    let first = &windows[0];
    let mut history = FirstHistory { length: 0, known_number: None };
    for window in windows {
        let own_number = (window.history != 0).then_some(window.history);
        let has_other_number = own_number.zip(history.known_number).is_some_and(|(own, known)| own != known);
        if window.cluster != first.cluster || window.losses > first.losses || has_other_number {
            break;
        }
        history.length += 1;
        history.known_number = history.known_number.or(own_number);
    }
    history
}

/// The histories of these windows, the oldest first.
pub(crate) fn of(windows: &[RecoveryWindow]) -> Vec<History> {
    let mut by_number = BTreeMap::new();
    for window in windows {
        let history = by_number.entry(window.history).or_insert_with(|| History {
            number: window.history,
            cluster: window.identity(),
            losses: window.losses,
            segments: window.first_segment..u64::MAX,
            ending: None,
        });
        if let Some(end) = window.end
            && end.reason.ends_history()
        {
            history.ending.get_or_insert(end.reason);
        }
    }

    // A history ends where the next one begins. If no window says why, the next history shows it.
    let mut histories = Vec::from_iter(by_number.into_values());
    for index in 1..histories.len() {
        let next = histories[index].clone();
        let history = &mut histories[index - 1];
        history.segments.end = next.segments.start.max(history.segments.start);
        history.ending = Some(match history.ending {
            _ if next.cluster != history.cluster => Ending::OtherCluster,
            Some(known) => known,
            None if next.losses > history.losses => Ending::Loss,
            None => Ending::Rollback,
        });
    }
    histories
}

/// Ends the windows with their histories. A replaced archiver may have stored one again before it has noticed.
pub(crate) fn end_windows(windows: &mut [RecoveryWindow]) {
    for History { number, segments, ending, .. } in of(windows) {
        for window in windows.iter_mut() {
            if window.history == number && window.end_segment() > segments.end {
                window.end = ending.map(|reason| End { segment: segments.end, reason });
            }
        }
    }
}
