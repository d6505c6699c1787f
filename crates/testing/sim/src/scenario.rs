//! Scenarios. Each makes a certain kind of plan from a seed.

use crate::{
    plan::Plan,
    rng::{Purpose, Rng},
    scenarios,
};

/// A kind of run.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// The name by which the command line and the tests choose it.
    pub name: &'static str,
    /// What it is for.
    pub about: &'static str,
    pub(crate) plan: fn(seed: u64, shape: &mut Rng) -> Plan,
}

impl Scenario {
    /// Those that take turns. The large ones run only by name.
    pub fn all() -> &'static [Self] {
        scenarios::ALL
    }

    /// All that can be named.
    pub fn with_large() -> impl Iterator<Item = &'static Self> {
        Self::all().iter().chain(scenarios::LARGE)
    }

    /// The one with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::with_large().find(|scenario| scenario.name == name)
    }

    /// The scenario of a seed if none was requested. Scenarios take turns.
    pub fn of_seed(seed: u64) -> &'static Self {
        &Self::all()[seed as usize % Self::all().len()]
    }

    /// Makes the plan for a seed.
    pub fn plan(&self, seed: u64) -> Plan {
        let mut plan = (self.plan)(seed, &mut Rng::new(seed, Purpose::Shape, 0));
        plan.scenario = self.name.to_owned();
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan.edits.sort_by_key(|edit| edit.at_ms);
        if let Some(kubernetes) = &mut plan.kubernetes {
            kubernetes.events.sort_by_key(|event| event.at_ms);
        }
        plan
    }
}
