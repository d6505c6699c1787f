//! Makes the conditions `Reconciling` and `Stalled`, which tools such as helm and Flux read for all resources.
//!
//! Such a tool gives up on a stalled resource, and may roll its release back. But many problems pass by themselves:
//! objects come in any order, and a corrected spec takes a while to replace a broken pod. So a resource is stalled
//! only when one problem has lasted under one generation of its spec. The condition `Reconciling` has the time.

use dynamo_crd::status::readiness::{RECONCILING, STALLED};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{
    dependent::{Conditions, find, seconds},
    status::time,
};

/// How long a problem that needs a person has to last.
pub const TIMEOUT_S: u64 = 120;

impl Conditions<'_> {
    /// The condition of a resource that is not as its spec says because of `unmet`. It stalls after `timeout_s`, and
    /// never if that is `None`, which means that the problem passes by itself.
    pub fn unready(&self, unmet: &Condition, timeout_s: Option<u64>) -> Condition {
        let former = |kind| find(self.before, kind).filter(|former| former.observed_generation == self.generation);
        let same_problem = former(RECONCILING).filter(|former| former.reason == unmet.reason);
        let since_s = same_problem.map_or(self.now_s, |former| seconds(&former.last_transition_time));
        // A stalled resource stays so until its spec changes or it becomes ready.
        let make = |kind| self.make(kind, Some(true), &unmet.reason, &unmet.message);
        match timeout_s {
            Some(timeout_s) if former(STALLED).is_some() || self.now_s >= since_s + timeout_s => make(STALLED),
            _ => Condition { last_transition_time: time(since_s), ..make(RECONCILING) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_stalls_when_one_problem_has_lasted_under_one_spec() {
        let mut before = Vec::new();
        let mut reconcile = |now_s, generation, reason, timeout_s| {
            let conditions = Conditions { before: &before, generation: Some(generation), now_s };
            before = vec![conditions.unready(&conditions.make("Ready", Some(false), reason, ""), timeout_s)];
            before[0].type_.clone()
        };
        assert_eq!(reconcile(0, 1, "Starting", None), RECONCILING);
        assert_eq!(reconcile(1000, 1, "Starting", None), RECONCILING);
        assert_eq!(reconcile(1001, 1, "Broken", Some(10)), RECONCILING);
        assert_eq!(reconcile(1010, 1, "Broken", Some(10)), RECONCILING);
        assert_eq!(reconcile(1011, 1, "Broken", Some(10)), STALLED);
        assert_eq!(reconcile(1012, 1, "BrokenOtherwise", Some(10)), STALLED);
        assert_eq!(reconcile(1013, 2, "BrokenOtherwise", Some(10)), RECONCILING, "the edit may correct it");
        assert_eq!(reconcile(1023, 2, "BrokenOtherwise", Some(10)), STALLED);
        assert_eq!(reconcile(1024, 2, "Starting", None), RECONCILING);
    }
}
