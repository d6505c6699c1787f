//! Makes a failing run smaller. It removes faults, clients and operations as long as the same checker still fails.

use crate::{
    campaign::panic_message,
    history::Violation,
    plan::Plan,
    run::{TraceMode, Variant, run},
};

/// A failing run that was made smaller.
#[derive(Debug, Clone)]
pub struct Shrunk {
    /// The smallest plan that was found.
    pub plan: Plan,
    /// The violation that it still shows.
    pub violation: Violation,
    /// How many runs this took.
    pub runs: u32,
}

/// Removes from a failing plan what the failure does not need, with at most `runs_max` runs.
pub fn shrink(plan: &Plan, violation: &Violation, variant: Option<Variant>, runs_max: u32) -> Shrunk {
    let best = Shrunk { plan: plan.clone(), violation: violation.clone(), runs: 0 };
    let mut shrinker = Shrinker { best, variant, runs_max };
    loop {
        let before = shrinker.size();
        shrinker.shrink_list(|plan| Some(&mut plan.faults));
        shrinker.shrink_list(|plan| Some(&mut plan.edits));
        shrinker.shrink_list(|plan| Some(&mut plan.kubernetes.as_mut()?.events));
        shrinker.shrink_list(|plan| Some(&mut plan.backups));
        shrinker.shrink_clients();
        shrinker.shrink_list(|plan| Some(&mut plan.table.as_mut()?.requests));
        shrinker.shrink_list(|plan| Some(&mut plan.calls));
        shrinker.shrink_regions();
        shrinker.end_sooner();
        shrinker.shorten_faults();
        if shrinker.size() == before || shrinker.is_out_of_runs() {
            return shrinker.best;
        }
    }
}

struct Shrinker {
    best: Shrunk,
    variant: Option<Variant>,
    runs_max: u32,
}

impl Shrinker {
    /// Three measures of the plan, to see whether a pass has made it smaller.
    fn size(&self) -> (usize, usize, u32) {
        let plan = &self.best.plan;
        let events = plan.kubernetes.as_ref().map_or(0, |kubernetes| kubernetes.events.len());
        (plan.faults.len() + plan.edits.len() + plan.backups.len() + events, plan.operations(), plan.run_ms)
    }

    fn is_out_of_runs(&self) -> bool {
        self.best.runs >= self.runs_max
    }

    /// Keeps a smaller plan if the same checker still fails.
    fn try_plan(&mut self, plan: Plan) -> bool {
        if self.is_out_of_runs() {
            return false;
        }
        self.best.runs += 1;
        let outcome = std::panic::catch_unwind(|| run(&plan, TraceMode::No, self.variant).violation);
        let violation = outcome.unwrap_or_else(|panic| Some(Violation::new("panic", None, panic_message(&*panic))));
        match violation {
            Some(violation) if violation.checker == self.best.violation.checker => {
                self.best = Shrunk { plan, violation, runs: self.best.runs };
                true
            }
            _ => false,
        }
    }

    /// Removes all operations of each client, or else as many as possible.
    fn shrink_clients(&mut self) {
        for client in 0..self.best.plan.clients.len() {
            let mut without = self.best.plan.clone();
            without.clients[client].clear();
            if self.best.plan.clients[client].is_empty() || self.try_plan(without) {
                continue;
            }
            self.shrink_list(|plan| Some(&mut plan.clients[client]));
        }
    }

    fn shrink_regions(&mut self) {
        let others = self.best.plan.regions.as_ref().map_or(0, |regions| regions.others.len());
        for other in 0..others {
            self.shrink_list(|plan| Some(&mut plan.regions.as_mut()?.others[other].faults));
        }
        self.shrink_list(|plan| Some(&mut plan.regions.as_mut()?.acts));
    }

    /// Removes parts of one of the plan's lists: first all of it, then halves, then quarters, and so on.
    fn shrink_list<T>(&mut self, list_in: impl Fn(&mut Plan) -> Option<&mut Vec<T>>) {
        let length = |plan: &mut Plan| list_in(plan).map_or(0, |list| list.len());
        let mut chunk = length(&mut self.best.plan);
        while chunk > 0 {
            let mut from = 0;
            while from < length(&mut self.best.plan) && !self.is_out_of_runs() {
                let to = (from + chunk).min(length(&mut self.best.plan));
                let mut without = self.best.plan.clone();
                list_in(&mut without).expect("the list has entries").drain(from..to);
                // After a removal, the next part has moved to `from`.
                if !self.try_plan(without) {
                    from = to;
                }
            }
            chunk /= 2;
        }
    }

    /// Ends the run soon after the last planned event.
    fn end_sooner(&mut self) {
        let mut plan = self.best.plan.clone();
        let mut times_ms = Vec::from_iter(plan.clients.iter().flatten().map(|op| op.at_ms));
        times_ms.extend(plan.faults.iter().map(|fault| fault.at_ms));
        times_ms.extend(plan.backups.iter().map(|backup| backup.at_ms));
        times_ms.extend(plan.calls.iter().map(|call| call.at_ms));
        times_ms.extend(plan.edits.iter().map(|edit| edit.at_ms));
        times_ms.extend(plan.regions.iter().flat_map(|regions| &regions.acts).map(|act| act.at_ms));
        times_ms.extend(plan.kubernetes.iter().flat_map(|kubernetes| &kubernetes.events).map(|event| event.at_ms));
        times_ms.extend(plan.table.iter().flat_map(|table| &table.requests).map(|request| request.at_ms));

        let last = times_ms.into_iter().max();
        plan.run_ms = plan.run_ms.min(last.unwrap_or(0) + 2_000);
        if plan.run_ms < self.best.plan.run_ms {
            self.try_plan(plan);
        }
    }

    /// Halves the duration of each fault as often as possible.
    fn shorten_faults(&mut self) {
        for fault in 0..self.best.plan.faults.len() {
            while self.best.plan.faults[fault].for_ms > 100 && !self.is_out_of_runs() {
                let mut plan = self.best.plan.clone();
                plan.faults[fault].for_ms /= 2;
                if !self.try_plan(plan) {
                    break;
                }
            }
        }
    }
}
