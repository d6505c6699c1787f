//! The members of the first ring: decided once, and recorded in an object that is never rewritten.
//!
//! Every node computes the first ring from its configuration. Two nodes that were told different members would found
//! two clusters. The members can't be computed again later, because the spec may have changed since.

use crate::{
    action::{Action, Plan},
    observed::{Founders, Observed},
    wanted::Wanted,
    why::Why,
    zones::Shape,
};

/// Whether the founders are recorded. If they are not, this plans the record, or reports that it was lost.
///
/// With a declared identity, volumes need no record. Each has its ring, or a note of the first one, and its node
/// refuses other founders. Pods that run have been told founders already, which the new record might contradict.
pub fn is_founded(wanted: &Wanted, observed: &Observed, shape: &Shape, plan: &mut Plan) -> bool {
    if observed.founders.is_some() {
        return true;
    }
    if (!observed.claims.is_empty() && !wanted.has_identity) || !observed.pods.is_empty() {
        plan.wait(Why::FoundersLost);
        return false;
    }
    let zones = shape.zones.iter().filter(|zone| zone.count > 0);
    plan.act(Action::CreateFounders(Founders { zones: zones.map(|zone| (zone.name.clone(), zone.count)).collect() }));
    false
}

/// The founders' zones, as long as no founder has ever started: no node answers, and there is neither a pod nor a
/// volume. These zones are needed whatever the spec says by now, because the first ring can't begin without its
/// members. They then leave by a ring change. Rewriting the record instead could let two operators found two
/// clusters, one by each record.
pub fn unstarted_zones(observed: &Observed) -> impl Iterator<Item = &String> {
    let has_started = observed.ring.is_some() || !observed.claims.is_empty() || !observed.pods.is_empty();
    let founders = if has_started { None } else { observed.founders.as_ref() };
    founders.into_iter().flat_map(|founders| founders.zones.keys())
}

/// Lets founders start in another zone, if no machine of their own zone ever took them and the spec has dropped that
/// zone since. Their StatefulSet is deleted, and created again without the zone's node selector. Once they have
/// started, the first ring begins, and they leave it by a ring change. This stops no process and loses no data: none
/// of these pods ever ran, and their disks stay.
pub fn untie_stranded(observed: &Observed, shape: &Shape, plan: &mut Plan) {
    let Some(founders) = &observed.founders else { return };
    let is_member = |set: &String| {
        let ring = observed.ring.as_ref();
        ring.is_none_or(|ring| ring.members.keys().any(|pod| pod.set == *set))
    };
    for (set, view) in observed.sets.iter().filter(|(set, _)| observed.stranded.contains(*set)) {
        let founded = founders.zones.contains_key(&view.zone) && is_member(set);
        if founded && shape.zone(set).is_none() && !plan.touches(set) {
            plan.act(Action::delete_set(set, view));
        }
    }
}
