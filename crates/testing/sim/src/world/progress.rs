//! The part of the checker `progress` that looks at the nodes, while the faults still last.

use super::{World, id_of};
use crate::{
    api_plan::TAGGED,
    progress_plan::ProgressPlan,
    scenarios::grey::{CATCH_UP_MS, QUIET_MS},
};

impl World {
    /// Runs until the end of the plan's promises, and checks them there.
    pub(super) fn check_progress(&mut self) {
        let shape = self.kernel.shape.clone();
        let Some(promise) = &shape.plan.progress else { return };
        let until_us = promise.until_us(shape.plan.run_ms);
        // A run that was cut short has no time with promises.
        if until_us <= u64::from(promise.from_ms) * 1000 {
            return;
        }
        let healthy = Vec::from_iter((0..shape.nodes()).filter(|node| promise.sick != Some(*node)));

        let mut found = None;
        if shape.plan.calls_table(TAGGED) {
            self.run_until(shape.plan.run_us().saturating_sub(u64::from(QUIET_MS - CATCH_UP_MS) * 1000));
            found = healthy.iter().find_map(|node| self.lagging_index_or_stream(*node));
        }
        self.run_until(until_us.max(self.kernel.now));
        if let Some(what) = found.or_else(|| healthy.iter().find_map(|node| self.wrong_verdict(*node, promise))) {
            self.kernel.report_violation("progress", what);
        }
    }

    /// What this node's clients miss in the indexes or in the stream, some seconds after the last write.
    fn lagging_index_or_stream(&mut self, node: u8) -> Option<String> {
        self.reader = Some(node);
        let wrong = self.compare_indexes().or_else(|| self.check_stream().map(|violation| violation.to_string()));
        self.reader = None;
        // After the faults, any cluster would catch up.
        let is_late = self.kernel.now >= self.kernel.shape.plan.run_us();
        let wrong = wrong.or_else(|| is_late.then(|| "the stream's reader does not come to its end".to_owned()));
        wrong.map(|what| format!("at node-{node}, {what}"))
    }

    fn wrong_verdict(&self, node: u8, promise: &ProgressPlan) -> Option<String> {
        let verdict = self.hosts[usize::from(node)].node.as_ref()?.verdict();
        if let Some(sick) = promise.sick
            && self.kernel.is_on(sick)
            && !verdict.is_demoted(id_of(sick))
        {
            return Some(format!("node-{node} has not demoted node-{sick}: {verdict:?}"));
        }
        let (one, other) = promise.bad_link?;
        let ends = [(id_of(one), id_of(other)), (id_of(other), id_of(one))];
        let is_named = verdict.bad_links.iter().any(|link| ends.contains(&(link.witness, link.peer)));
        (!is_named).then(|| format!("node-{node} does not name the link between node-{one} and node-{other}"))
    }
}
