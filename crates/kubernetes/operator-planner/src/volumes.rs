//! Grows volumes while they are in use: to the size of the spec, and beyond it when they run short of space.
//!
//! The volumes of a zone have one size. The claims and the StatefulSet record how far they have grown, so the spec is
//! never edited.
//!
//! A claim can ask for a larger volume, but a StatefulSet's claim template can't be changed. So the planner first
//! grows the claims. Then it deletes the StatefulSet with its pods kept, and creates it again. If the operator
//! crashes in between, the next plan creates the missing StatefulSet around the pods.

use crate::{
    action::{Action, Plan},
    inputs::Inputs,
    memory::Fact,
    names::PodId,
    observed::{ClaimView, Observed, SetView},
    wanted::Wanted,
    why::Why,
    zones::{Shape, Zone},
};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// The room that a node keeps for merges, beside its reserve and a sixteenth of its files.
const MERGES_BYTES: u64 = 192 * MIB;
/// A volume grows when less than this part of it is free, beside what the node keeps. That covers the sixteenth, and
/// the writes during a slow resize.
const FREE_PERCENT: u64 = 25;
/// By how much it grows. Some providers resize a volume only a few times a day, so the steps are large.
const STEP_PERCENT: u64 = 50;
/// How long a volume must have had its size until its node's free space is taken to be of that size.
const REPORTED_S: u64 = 30;

/// Decides on the size of each zone's volumes. Each zone has the size of the spec before.
pub fn decide(inputs: Inputs<'_>, shape: &mut Shape) {
    let Inputs { wanted, observed, .. } = inputs;
    for zone in &mut shape.zones {
        let claims = || observed.claims_of(&zone.set).filter(|(_, claim)| claim.is_in_use());
        let largest = claims().map(|(_, claim)| claim.size_bytes).max();
        let Some(max_bytes) = wanted.storage.max_bytes else {
            zone.new_volume_bytes = zone.storage_bytes.max(largest.unwrap_or(0));
            continue;
        };
        // The StatefulSet remembers the size while a zone's only claim is replaced. A new zone follows the others.
        let of_set = observed.sets.get(&zone.set).map(|set| set.storage_bytes);
        let of_others = || observed.sets.values().map(|set| set.storage_bytes).max();
        let present = largest.max(of_set).or_else(of_others);
        let needed = claims().filter_map(|(pod, claim)| needed_bytes(inputs, pod, claim)).max();
        zone.storage_bytes = zone.storage_bytes.max(present.max(needed).unwrap_or(0).min(max_bytes));
        zone.new_volume_bytes = zone.storage_bytes;
    }
}

/// The size to which a volume should grow, without regard to the limit. `None`: it has enough space, or is growing.
fn needed_bytes(inputs: Inputs<'_>, pod: &PodId, claim: &ClaimView) -> Option<u64> {
    let observed = inputs.observed;
    let size = claim.capacity_bytes;
    let node = observed.node(pod).filter(|node| node.up && observed.is_member(pod))?;
    let has_reported = node.data_bytes > 0 || node.free_bytes > 0;
    if !has_reported || size < claim.size_bytes || inputs.age_s(&Fact::Capacity(claim.uid.clone(), size)) < REPORTED_S {
        return None;
    }
    let kept = inputs.wanted.storage.reserve_bytes.saturating_add(MERGES_BYTES);
    let lacking = (size / 100 * FREE_PERCENT).saturating_add(kept).checked_sub(node.free_bytes)?;
    let grown = size.saturating_add(lacking.max(size / 100 * STEP_PERCENT));
    let unit = if grown < 4 * GIB { MIB } else { GIB };
    Some(grown.div_ceil(unit).saturating_mul(unit))
}

/// Plans the growth of volumes.
pub fn plan(inputs: Inputs<'_>, shape: &Shape, plan: &mut Plan) {
    let Inputs { wanted, observed, .. } = inputs;
    let cannot_grow = observed.expandable == Some(false);
    let mut small = Vec::new();
    let mut resizing = Vec::new();
    let mut at_limit = Vec::new();
    for (pod, claim) in observed.claims.iter().filter(|(pod, claim)| shape.runs(pod) && !claim.deleting) {
        let Some(zone) = shape.zone(&pod.set) else { continue };
        // A claim without a volume can't be resized yet. In a zone that moves, the successors get the size.
        if observed.unbound.contains(pod) || (cannot_grow && zone.step.is_some()) {
            continue;
        }
        if claim.size_bytes < zone.storage_bytes {
            small.push((pod, claim, zone.storage_bytes));
        } else if claim.capacity_bytes < claim.size_bytes {
            resizing.push(pod.clone());
        } else if needed_bytes(inputs, pod, claim).is_some() {
            at_limit.push(pod.clone());
        }
    }

    if let Some(max_bytes) = wanted.storage.max_bytes
        && !at_limit.is_empty()
    {
        plan.wait(Why::VolumesAtLimit { pods: at_limit, max_bytes });
    }
    if !resizing.is_empty() {
        plan.wait(Why::VolumesResize { pods: resizing });
    }
    let pods: Vec<PodId> = small.iter().map(|(pod, ..)| (*pod).clone()).collect();
    if pods.is_empty() {
        recreate_sets(wanted, observed, shape, plan);
    } else if cannot_grow {
        plan.wait(Why::VolumesCannotGrow { pods });
    } else {
        plan.wait(Why::VolumesGrow { pods });
        for (pod, claim, to_bytes) in small {
            plan.act(Action::GrowClaim { pod: pod.clone(), version: claim.version.clone(), to_bytes });
        }
    }
}

/// Whether a StatefulSet's claim template would make claims that no growth can mend.
pub fn makes_wrong_claims(wanted: &Wanted, zone: &Zone, view: &SetView) -> bool {
    let is_too_large = wanted.storage.max_bytes.is_some_and(|max_bytes| view.storage_bytes > max_bytes);
    is_too_large || view.storage_class != zone.storage_class
}

/// Whether all pods of a StatefulSet have the present template, and would come back from it.
pub fn is_rolled_out(wanted: &Wanted, observed: &Observed, set: &str, view: &SetView) -> bool {
    let is_updated = observed.pods_of(set).all(|(_, pod)| pod.template == wanted.template && !pod.deleting);
    view.rolled && is_updated && view.template == wanted.template
}

/// Deletes StatefulSets with another claim template, or with seeds that a move takes away, so that they are created
/// again. A new StatefulSet has no memory of an earlier template, so this waits until no rollout is under way.
fn recreate_sets(wanted: &Wanted, observed: &Observed, shape: &Shape, plan: &mut Plan) {
    for (set, view) in &observed.sets {
        let Some(zone) = shape.zone(set) else { continue };
        let loses_seed = view.has_fixed_seeds && (zone.step.is_some() || view.start > 0);
        let makes_other_claims = view.storage_bytes < zone.storage_bytes || makes_wrong_claims(wanted, zone, view);
        // Only a finished move has shown that the new claims get a volume. Until then a lost disk gets the former kind.
        let needs_other_claims = zone.step.is_none() && makes_other_claims;
        if !loses_seed && !needs_other_claims {
            continue;
        }
        if !is_rolled_out(wanted, observed, set, view) || observed.slot.current.is_some() {
            // The move says what it waits for.
            if zone.step.is_none() {
                plan.wait(Why::GrowthWaitsForRollout { set: set.clone() });
            }
        } else if !plan.touches(set) {
            plan.act(Action::recreate_set(set, view));
        }
    }
}
