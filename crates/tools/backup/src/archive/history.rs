//! The histories of an archive. A *history* is an unbroken life of one cluster, in which time only goes forward.
//!
//! A new one begins when another cluster takes the location over, after a rollback of all disks, after a possible loss,
//! and when the logs' clocks are set back. A restore takes all its tables from one history.

use std::{collections::BTreeMap, ops::Range};

use super::{
    Ending,
    format::{End, Span},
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

/// Gives a history to each span of release 0.3.0, and returns the ids of these. The spans are in the order of their
/// beginnings. That release began a history with another cluster and with a possible loss.
pub(super) fn number(spans: &mut [Span]) -> Vec<u64> {
    let (mut numbered, mut highest, mut rest) = (Vec::new(), 0, spans);
    while let Some(first) = rest.first() {
        let mut known = first.history;
        let belongs = |span: &&Span| {
            let fits = span.cluster == first.cluster && span.losses <= first.losses;
            let fits = fits && (span.history == 0 || known == 0 || span.history == known);
            known = if fits { known.max(span.history) } else { known };
            fits
        };
        let length = rest.iter().take_while(belongs).count();
        let (run, later) = rest.split_at_mut(length);
        let number = if known == 0 { highest + 1 } else { known };
        for span in run.iter_mut().filter(|span| span.history == 0) {
            span.history = number;
            numbered.push(span.id);
        }
        (highest, rest) = (highest.max(number), later);
    }
    numbered
}

/// The oldest first.
pub(super) fn of(spans: &[Span]) -> Vec<History> {
    let mut found = BTreeMap::new();
    for span @ Span { history: number, losses, first_segment, end, .. } in spans {
        let cluster = span.identity();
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

/// Ends the spans with their histories. A replaced archiver may have stored one again before it has noticed.
pub(super) fn end_spans(spans: &mut [Span]) {
    for History { number, segments, ending, .. } in of(spans) {
        let late = spans.iter_mut().filter(|span| span.history == number && span.end_segment() > segments.end);
        late.for_each(|span| span.end = ending.map(|reason| End { segment: segments.end, reason }));
    }
}
