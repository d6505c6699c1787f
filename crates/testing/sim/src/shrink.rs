//! Makes a failing run smaller. It removes faults, clients and operations as long as the same checker still fails.

use crate::{
    campaign::words_of,
    history::Violation,
    plan::Plan,
    run::{Telling, Variant, run},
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
        shrinker.faults();
        shrinker.edits();
        shrinker.deeds();
        shrinker.backups();
        shrinker.operations();
        shrinker.table_requests();
        shrinker.calls();
        shrinker.regions();
        shrinker.end_sooner();
        shrinker.shorter_faults();
        if shrinker.size() == before || shrinker.spent() {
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
    fn size(&self) -> (usize, usize, u32) {
        let plan = &self.best.plan;
        let deeds = plan.kubernetes.as_ref().map_or(0, |kubernetes| kubernetes.deeds.len());
        (plan.faults.len() + plan.edits.len() + plan.backups.len() + deeds, plan.operations(), plan.run_ms)
    }

    fn spent(&self) -> bool {
        self.best.runs >= self.runs_max
    }

    /// Keeps a smaller plan if the same checker still fails.
    fn keeps(&mut self, plan: Plan) -> bool {
        if self.spent() {
            return false;
        }
        self.best.runs += 1;
        let outcome = std::panic::catch_unwind(|| run(&plan, Telling::No, self.variant).violation);
        let violation = outcome.unwrap_or_else(|panic| Some(Violation::new("panic", None, words_of(&*panic))));
        match violation {
            Some(violation) if violation.checker == self.best.violation.checker => {
                self.best = Shrunk { plan, violation, runs: self.best.runs };
                true
            }
            _ => false,
        }
    }

    fn faults(&mut self) {
        self.chunks(|plan| plan.faults.len(), |plan, from, to| drop(plan.faults.drain(from..to)));
    }

    fn edits(&mut self) {
        self.chunks(|plan| plan.edits.len(), |plan, from, to| drop(plan.edits.drain(from..to)));
    }

    fn backups(&mut self) {
        self.chunks(|plan| plan.backups.len(), |plan, from, to| drop(plan.backups.drain(from..to)));
    }

    fn deeds(&mut self) {
        let count = |plan: &Plan| plan.kubernetes.as_ref().map_or(0, |kubernetes| kubernetes.deeds.len());
        self.chunks(count, |plan, from, to| {
            if let Some(kubernetes) = &mut plan.kubernetes {
                kubernetes.deeds.drain(from..to);
            }
        });
    }

    fn operations(&mut self) {
        for client in 0..self.best.plan.clients.len() {
            let mut without = self.best.plan.clone();
            without.clients[client].clear();
            if self.best.plan.clients[client].is_empty() || self.keeps(without) {
                continue;
            }
            self.chunks(|plan| plan.clients[client].len(), |plan, from, to| drop(plan.clients[client].drain(from..to)));
        }
    }

    fn table_requests(&mut self) {
        let count = |plan: &Plan| plan.table.as_ref().map_or(0, |table| table.requests.len());
        self.chunks(count, |plan, from, to| {
            if let Some(table) = &mut plan.table {
                table.requests.drain(from..to);
            }
        });
    }

    fn calls(&mut self) {
        self.chunks(|plan| plan.calls.len(), |plan, from, to| drop(plan.calls.drain(from..to)));
    }

    fn regions(&mut self) {
        for other in 0..self.best.plan.regions.as_ref().map_or(0, |regions| regions.others.len()) {
            self.chunks(
                |plan| plan.regions.as_ref().map_or(0, |regions| regions.others[other].faults.len()),
                |plan, from, to| {
                    plan.regions.iter_mut().for_each(|regions| drop(regions.others[other].faults.drain(from..to)))
                },
            );
        }
        self.chunks(
            |plan| plan.regions.as_ref().map_or(0, |regions| regions.acts.len()),
            |plan, from, to| plan.regions.iter_mut().for_each(|regions| drop(regions.acts.drain(from..to))),
        );
    }

    /// Removes parts of a list, large ones first.
    fn chunks(&mut self, length: impl Fn(&Plan) -> usize, take: impl Fn(&mut Plan, usize, usize)) {
        let mut chunk = length(&self.best.plan);
        while chunk > 0 && !self.spent() {
            let mut from = 0;
            while from < length(&self.best.plan) {
                let to = (from + chunk).min(length(&self.best.plan));
                let mut without = self.best.plan.clone();
                take(&mut without, from, to);
                if !self.keeps(without) {
                    from = to;
                }
                if self.spent() {
                    return;
                }
            }
            chunk /= 2;
        }
    }

    /// Ends the run soon after the last planned event.
    fn end_sooner(&mut self) {
        let mut plan = self.best.plan.clone();
        let last = plan.clients.iter().flatten().map(|op| op.at_ms).chain(plan.faults.iter().map(|fault| fault.at_ms));
        let deeds = plan.kubernetes.iter().flat_map(|kubernetes| &kubernetes.deeds).map(|deed| deed.at_ms);
        let requests = plan.table.iter().flat_map(|table| &table.requests).map(|request| request.at_ms);
        let last = last.chain(plan.backups.iter().map(|backup| backup.at_ms));
        let last = last.chain(plan.calls.iter().map(|call| call.at_ms));
        let last = last.chain(plan.regions.iter().flat_map(|regions| &regions.acts).map(|act| act.at_ms));
        let last = last.chain(plan.edits.iter().map(|edit| edit.at_ms)).chain(deeds).chain(requests).max();
        plan.run_ms = plan.run_ms.min(last.unwrap_or(0) + 2_000);
        if plan.run_ms < self.best.plan.run_ms {
            self.keeps(plan);
        }
    }

    fn shorter_faults(&mut self) {
        for fault in 0..self.best.plan.faults.len() {
            while self.best.plan.faults[fault].for_ms > 100 && !self.spent() {
                let mut plan = self.best.plan.clone();
                plan.faults[fault].for_ms /= 2;
                if !self.keeps(plan) {
                    break;
                }
            }
        }
    }
}
