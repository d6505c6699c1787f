//! The three inputs of a plan, as the subjects pass them around.

use crate::{
    disruption_slot::{DisruptionSlot, Kind},
    memory::{Fact, Memory},
    names::PodId,
    observed::Observed,
    wanted::Wanted,
};

/// What a plan is made from.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    pub wanted: &'a Wanted,
    pub observed: &'a Observed,
    pub memory: &'a Memory,
}

impl Inputs<'_> {
    /// For how many seconds this operator has observed a fact.
    pub fn age_s(self, fact: &Fact) -> u64 {
        self.memory.age(fact, self.observed.now_s)
    }

    /// For how many seconds this operator has observed a disruption slot.
    pub fn slot_age_s(self, slot: &DisruptionSlot) -> u64 {
        self.age_s(&Fact::Slot(slot.id))
    }

    /// Whether work of this kind on a pod was refused a moment ago.
    pub fn is_refused(self, kind: Kind, pod: &PodId) -> bool {
        self.memory.is_refused(kind, Some(pod), self.observed.now_s)
    }
}
