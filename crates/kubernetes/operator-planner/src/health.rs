//! Keeps the planner from leaving a range to sick nodes, or to nodes with a bad link between them.
//!
//! The *working replicas* of a range are the most that are complete, not sick, and well linked with each other. With a
//! cut between A and B, those of A, B and C are two, and C is one of them in any case. So A or B may stop, and C may
//! not. A node that is sick or down is never among them, so this rule never keeps it from being restarted or replaced.

use std::collections::BTreeSet;

use crate::{names::PodId, observed::RingView};

/// Whether a range keeps `needed` working replicas while these nodes are away, or all that it has if it has fewer.
pub fn keeps_working(ring: &RingView, replicas: &[PodId], needed: usize, away: &BTreeSet<PodId>) -> bool {
    let mut sound = Vec::from_iter(replicas.iter().filter(|pod| ring.is_complete(pod) && !ring.nodes[*pod].sick));
    let working_now = most_well_linked(ring, &sound);
    sound.retain(|pod| !away.contains(*pod));
    most_well_linked(ring, &sound) >= needed.min(working_now)
}

/// The size of the largest subset of `pods` that has no bad link within it.
fn most_well_linked(ring: &RingView, pods: &[&PodId]) -> usize {
    let Some((first, others)) = pods.split_first() else { return 0 };
    let bad_links = &ring.nodes[*first].bad_links;
    if bad_links.is_empty() {
        return 1 + most_well_linked(ring, others);
    }
    let well_linked = Vec::from_iter(others.iter().copied().filter(|other| !bad_links.contains(*other)));
    most_well_linked(ring, others).max(1 + most_well_linked(ring, &well_linked))
}
