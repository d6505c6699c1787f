//! The histories of an archive. A *history* is an unbroken life of one cluster, in which time only goes forward.
//!
//! A new one begins when another cluster takes the location over, after a rollback of all disks, after a possible loss,
//! and when the logs' clocks are set back. A restore takes all its tables from one history.

use std::{collections::BTreeMap, ops::Range};

use super::{
    Ending,
    format::{End, RecoveryWindow},
};
use crate::cluster::ClusterIdentity;

#[derive(Debug, Clone)]
pub(super) struct History {
    /// From 1 on.
    pub number: u32,
    pub cluster: ClusterIdentity,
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
pub(super) fn number(windows: &mut [RecoveryWindow]) -> Vec<u64> {
    let mut numbered = Vec::new();
    let mut highest = 0;
    let mut rest = windows;
    while let Some(first) = rest.first() {
        let mut known = first.history;
        let belongs = |window: &&RecoveryWindow| {
            let fits = window.cluster == first.cluster && window.losses <= first.losses;
            let fits = fits && (window.history == 0 || known == 0 || window.history == known);
            known = if fits { known.max(window.history) } else { known };
            fits
        };
        let length = rest.iter().take_while(belongs).count();
        let (run, later) = rest.split_at_mut(length);
        let number = if known == 0 { highest + 1 } else { known };
        for window in run.iter_mut().filter(|window| window.history == 0) {
            window.history = number;
            numbered.push(window.id);
        }
        highest = highest.max(number);
        rest = later;
    }
    numbered
}

/// The oldest first.
pub(super) fn of(windows: &[RecoveryWindow]) -> Vec<History> {
    let mut found = BTreeMap::new();
    for window @ RecoveryWindow { history: number, losses, first_segment, end, .. } in windows {
        let cluster = window.identity();
        let segments = *first_segment..u64::MAX;
        let new = History { number: *number, cluster, losses: *losses, segments, ending: None };
        let history = found.entry(*number).or_insert(new);
        history.ending = history.ending.or(end.map(|end| end.reason).filter(|reason| reason.ends_history()));
    }
    let mut histories = Vec::from_iter(found.into_values());
    for at in 1..histories.len() {
        let next = histories[at].clone();
        let history = &mut histories[at - 1];
        history.segments.end = next.segments.start.max(history.segments.start);
        history.ending = match history.ending {
            _ if next.cluster != history.cluster => Some(Ending::OtherCluster),
            None if next.losses > history.losses => Some(Ending::Loss),
            known => known.or(Some(Ending::Rollback)),
        };
    }
    histories
}

/// Ends the windows with their histories. A replaced archiver may have stored one again before it has noticed.
pub(super) fn end_windows(windows: &mut [RecoveryWindow]) {
    for History { number, segments, ending, .. } in of(windows) {
        let late = windows.iter_mut().filter(|window| window.history == number && window.end_segment() > segments.end);
        late.for_each(|window| window.end = ending.map(|reason| End { segment: segments.end, reason }));
    }
}
