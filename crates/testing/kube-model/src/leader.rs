//! The process of an operator. It sees Kubernetes through a cache that may be old, asks the nodes, plans, and sends
//! one write after the other. It may be slow, and may die between any two writes.

use std::collections::VecDeque;

use dynamo_operator_planner::{
    Action, ClaimView, Memory, Observed, PodView, RingView, SetView, Wanted, disruption_slot::VALID_S, plan,
};

use crate::{ChangeResult, RingReport, Store, World, kube::Kube};

/// An operator's process.
#[derive(Debug, Clone)]
pub struct Operator {
    /// The planner's memory.
    pub memory: Memory,
    /// Kubernetes as the watches last reported it.
    pub cache: Kube,
    /// The spec as the watches last reported it.
    pub spec: Wanted,
    /// It does nothing before this time.
    pub asleep_until: u64,
    /// When it began to ask the nodes for the ring, as long as there is no response.
    reading_since: Option<u64>,
    pending: Option<Pending>,
}

/// The actions of a plan that are not carried out yet.
#[derive(Debug, Clone)]
struct Pending {
    actions: VecDeque<Action>,
    observed_at: u64,
    /// When it read the disruption slot for the next action.
    checked_at: Option<u64>,
}

impl Operator {
    /// An operator that has just started.
    pub fn new(spec: Wanted) -> Operator {
        let memory = Memory::default();
        let cache = Kube::default();
        Operator { memory, cache, spec, asleep_until: 0, reading_since: None, pending: None }
    }
}

impl<S: Store> World<S> {
    /// What the operator with the number `at` observes, with the nodes' last response.
    pub fn observe(&self, operator: usize) -> Observed {
        self.observed(operator, self.nodes.ring_report(operator, self.now).unwrap_or_default())
    }

    fn observed(&self, operator: usize, mut report: RingReport) -> Observed {
        let kube = &self.operators[operator].cache;
        if let Some(ring) = &mut report.ring {
            self.report_space(ring);
        }
        let set = |(name, set): (&String, &crate::Set)| {
            let view = SetView {
                uid: set.uid.clone(),
                version: set.version.clone(),
                generation: set.generation,
                zone: set.zone.clone(),
                start: set.start,
                replicas: set.replicas,
                partition: set.first_updated(),
                template: set.template.clone(),
                storage_bytes: set.storage_bytes,
                storage_class: set.class.clone(),
                has_fixed_seeds: false,
                is_current: set.status.generation >= set.generation,
                rolled: set.rolled(),
            };
            (name.clone(), view)
        };
        let pods = kube.pods.iter().map(|(id, pod)| {
            let view = PodView {
                uid: pod.uid.clone(),
                host: pod.host.clone(),
                ready: pod.ready,
                template: pod.template.clone(),
                deleting: pod.gone_at.is_some(),
            };
            (id.clone(), view)
        });
        let claims = kube.claims.iter().map(|(id, claim)| {
            let view = ClaimView {
                uid: claim.uid.clone(),
                version: claim.version.clone(),
                size_bytes: claim.size_bytes,
                capacity_bytes: claim.capacity_bytes,
                storage_class: claim.class.clone(),
                mark: claim.mark,
                deleting: claim.deleting,
                lost: false,
                pinned_to: if claim.is_local() { claim.host.clone() } else { None },
            };
            (id.clone(), view)
        });
        let stranded = kube.sets.keys().filter(|set| !kube.anywhere.contains(*set) && kube.never_ran(set));
        Observed {
            now_s: self.now,
            founders: kube.founders.clone(),
            recorded_zones: kube.zones.clone(),
            hosts: Some(kube.hosts.clone()),
            sets: kube.sets.iter().map(set).collect(),
            stranded: stranded.cloned().collect(),
            elsewhere: kube.sets.keys().flat_map(|set| kube.elsewhere(set)).cloned().collect(),
            misfits: kube.misfits(&self.operators[operator].spec.template),
            out_of_memory: kube.out_of_memory.clone(),
            pods: pods.collect(),
            claims: claims.collect(),
            unbound: kube.claims.iter().filter(|(_, claim)| claim.host.is_none()).map(|(pod, _)| pod.clone()).collect(),
            slot: kube.slot.clone(),
            budget: kube.budget,
            retired: kube.retired.clone(),
            expandable: Some(!kube.cannot_expand),
            ring: report.ring,
            proofs: report.proofs,
            ..Observed::default()
        }
    }

    /// Lets the nodes report [`World::data_bytes`], and the rest of their volumes as free.
    fn report_space(&self, ring: &mut RingView) {
        if self.data_bytes == 0 {
            return;
        }
        for (pod, node) in &mut ring.nodes {
            let capacity_bytes = self.kube.claims.get(pod).map_or(0, |claim| claim.capacity_bytes);
            node.data_bytes = if ring.members.contains_key(pod) { self.data_bytes } else { 0 };
            node.free_bytes = capacity_bytes.saturating_sub(node.data_bytes);
        }
    }

    /// Runs one step of one operator.
    pub fn lead(&mut self, operator: usize) {
        if self.operators[operator].asleep_until > self.now {
            return;
        }
        if self.operator_faults.disturbs_operator(&mut self.rng) {
            match self.rng.below(4) {
                0 => {
                    // It dies, and is back at once or after a while.
                    let for_s = self.rng.below(15);
                    self.dies(operator, for_s);
                }
                1 => self.operators[operator].asleep_until = self.now + self.rng.below(25),
                _ => {}
            }
            return;
        }

        match self.nodes.change_result(operator, self.now) {
            ChangeResult::Waits => return,
            ChangeResult::Failed => self.operators[operator].pending = None,
            ChangeResult::Done => {}
        }
        // The view of Kubernetes must not be newer than the nodes' answer, so the cache stands still while the
        // operator waits for that.
        let is_reading_ring = self.operators[operator].reading_since.is_some();
        if !is_reading_ring && (!self.operator_faults.rough || self.rng.percent(70)) {
            self.refresh(operator);
        }
        if self.operators[operator].pending.is_none() && !self.plan(operator) {
            return;
        }

        let writes_max = if self.operator_faults.rough { self.rng.below(4) } else { 100 };
        for _ in 0..writes_max {
            if !self.carry_out_next(operator) {
                break;
            }
        }
        let idle = |pending: &Pending| pending.actions.is_empty();
        if self.operators[operator].pending.as_ref().is_some_and(idle) {
            self.operators[operator].pending = None;
        }
    }

    /// Lets an operator die, and restart after so many seconds.
    pub fn dies(&mut self, operator: usize, for_s: u64) {
        self.operators[operator] = Operator::new(self.wanted.clone());
        self.deaths += 1;
        self.nodes.forget(operator);
        self.operators[operator].asleep_until = self.now + for_s;
        self.refresh(operator);
    }

    /// Observes, and plans what to do next. Returns false as long as the nodes have not answered.
    fn plan(&mut self, operator: usize) -> bool {
        let observed_at = match self.operators[operator].reading_since {
            Some(since) => since,
            None => {
                self.nodes.begin_ring_read(operator, self.now);
                self.now
            }
        };
        let Some(report) = self.nodes.ring_report(operator, self.now) else {
            self.operators[operator].reading_since = Some(observed_at);
            return false;
        };
        let mut observed = self.observed(operator, report);
        if let Some(bad) = self.bad {
            bad.distort(&self.operators[operator].spec, &mut observed);
        }
        let leader = &mut self.operators[operator];
        leader.reading_since = None;
        leader.memory.observe(&observed);
        let planned = plan(&leader.spec, &observed, &leader.memory);
        let stops_all = planned.actions.iter().any(|action| matches!(action, Action::StopSet { .. }));
        assert!(leader.spec.maintenance.hibernate || !stops_all, "pods stop, and the spec does not ask for it");
        let spec = leader.spec.clone();
        self.judge_leaves(&spec, &observed, &planned.actions);
        let actions = planned.actions.into();
        self.operators[operator].pending = Some(Pending { actions, observed_at, checked_at: None });
        true
    }

    /// Lets the watches of an operator catch up.
    pub fn refresh(&mut self, operator: usize) {
        self.operators[operator].cache = self.kube.clone();
        self.operators[operator].spec = self.wanted.clone();
    }

    /// Handles a write that is refused for good, or was a moment ago. The rest of the plan goes on, except for
    /// actions that need it.
    fn refuse(&mut self, operator: usize, action: &Action) {
        let slot = self.kube.slot.current.clone();
        let now = self.now;
        let leader = &mut self.operators[operator];
        if !leader.memory.is_backing_off(action, now) {
            leader.memory.refuse(action, slot.as_ref(), ("Refused", "a quota is used up".to_owned()), now);
            self.log.push(format!("{now:>5} {action:?} refused"));
        }
        if let Some(pending) = &mut leader.pending {
            pending.actions.retain(|later| !later.needs(action));
        }
    }

    /// Carries out the next action. Returns false if nothing more happens in this step.
    fn carry_out_next(&mut self, operator: usize) -> bool {
        let now = self.now;
        let Some(pending) = &mut self.operators[operator].pending else { return false };
        let Some(action) = pending.actions.front().cloned() else { return false };
        if now > pending.observed_at + VALID_S {
            return self.abandon_plan(operator);
        }

        // An action under the disruption slot takes two steps: a read of the slot, and the write soon after it.
        if let Some(slot_id) = action.under() {
            match pending.checked_at {
                None => {
                    let holds_slot = self.kube.slot.current.as_ref().is_some_and(|slot| slot.id == slot_id);
                    if !holds_slot {
                        return self.abandon_plan(operator);
                    }
                    pending.checked_at = Some(now);
                    return !self.operator_faults.rough;
                }
                Some(checked) if now > checked + VALID_S => return self.abandon_plan(operator),
                Some(_) => pending.checked_at = None,
            }
        }

        pending.actions.pop_front();
        if (self.refuses)(&action) || self.operators[operator].memory.is_backing_off(&action, now) {
            self.refuse(operator, &action);
            return true;
        }

        // A connection breaks either before the write or after it. The operator can't tell which.
        let connection_breaks = self.operator_faults.rough && self.rng.percent(5);
        if connection_breaks && self.rng.percent(50) {
            return self.abandon_plan(operator);
        }
        let result = self.write_by(operator, &action);
        if connection_breaks {
            return self.abandon_plan(operator);
        }

        if result.is_err() {
            if !matches!(action, Action::ChangeRing { .. } | Action::CancelChange { .. }) {
                return self.abandon_plan(operator);
            }
            self.refuse(operator, &action);
        }
        self.nodes.change_result(operator, now) == ChangeResult::Done
    }

    /// Drops the remaining actions, so that the operator observes and plans again. Always returns false.
    fn abandon_plan(&mut self, operator: usize) -> bool {
        self.operators[operator].pending = None;
        false
    }
}
