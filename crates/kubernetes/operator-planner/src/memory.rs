//! The operator's timers: how long this process has observed each state.
//!
//! This memory is lost when the process ends. That is safe: the next operator counts from zero, and so waits longer.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    names::{PodId, Uid},
    observed::Observed,
    refused::Refused,
};

/// When each fact was first observed, and which writes were refused.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Memory {
    since: BTreeMap<Fact, u64>,
    pub(crate) refused: Refused,
}

/// Something that may be true for a while.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    /// This disruption slot is under way.
    Slot(u64),
    /// This machine is gone for good.
    HostGone(String),
    /// A StatefulSet has this pod, but its node is no member of the ring.
    Unjoined(PodId),
    /// This pod is ready, but the other members do not reach its node.
    Silent(PodId),
    /// The volume of this claim has so many bytes.
    Capacity(Uid, u64),
}

impl Memory {
    /// Records what is true now. Call it before each plan.
    pub fn observe(&mut self, observed: &Observed) {
        let slot = observed.slot.current.iter().map(|slot| Fact::Slot(slot.id));
        let pinned = observed.claims.values().filter_map(|claim| claim.pinned_to.clone());
        let gone = pinned.filter(|host| observed.is_gone(host)).map(Fact::HostGone);
        let mut facts: BTreeSet<Fact> = slot.chain(gone).chain(unjoined(observed)).collect();
        facts.extend(observed.claims.values().map(|claim| Fact::Capacity(claim.uid.clone(), claim.capacity_bytes)));
        if let Some(ring) = &observed.ring {
            let silent = ring.members.keys().filter(|pod| !ring.is_up(pod) && observed.is_ready(pod));
            facts.extend(silent.cloned().map(Fact::Silent));
        }
        self.since.retain(|fact, _| facts.contains(fact));
        for fact in facts {
            self.since.entry(fact).or_insert(observed.now_s);
        }
        self.forget_effective_refusals(observed);
    }

    /// For how many seconds the fact has been true. 0 if it is not.
    pub fn age(&self, fact: &Fact, now_s: u64) -> u64 {
        self.since.get(fact).map_or(0, |since| now_s.saturating_sub(*since))
    }
}

fn unjoined(observed: &Observed) -> Vec<Fact> {
    let Some(ring) = &observed.ring else { return Vec::new() };
    let mut facts = Vec::new();
    for (set, view) in &observed.sets {
        let pods = PodId::each(set, view.ordinals());
        facts.extend(pods.filter(|pod| !ring.members.contains_key(pod)).map(Fact::Unjoined));
    }
    facts
}
