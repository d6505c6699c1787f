//! Edits of StatefulSets by kubectl's own commands, such as `kubectl rollout restart`.
//!
//! Such an edit restarts no pod, and the operator undoes it within a second. But kubectl says "restarted" all the
//! same. So for some minutes the operator reports which command to use instead.

use std::collections::BTreeMap;

use dynamo_operator_planner::Why;
use k8s_openapi::api::apps::v1::StatefulSet;

use crate::observe::owns_template;

/// How long an edit that was undone is reported.
const REPORTED_S: u64 = 600;
/// What `kubectl rollout restart` writes into the template.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";

/// The recent edits, by StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Edited(BTreeMap<String, Edit>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Edit {
    is_restart: bool,
    observed_s: u64,
}

impl Edited {
    /// Notes the present edits, and returns what to report.
    pub fn update<'a>(&mut self, sets: impl Iterator<Item = (&'a String, &'a StatefulSet)>, now_s: u64) -> Vec<Why> {
        for (name, set) in sets {
            if set.metadata.managed_fields.iter().flatten().any(owns_template) {
                self.0.insert(name.clone(), Edit { is_restart: is_restart(set), observed_s: now_s });
            }
        }
        self.0.retain(|_, edit| now_s < edit.observed_s + REPORTED_S);
        self.0.iter().map(|(set, edit)| Why::SetEdited { set: set.clone(), restart: edit.is_restart }).collect()
    }
}

/// Whether the last edit was a restart: the last manager that wrote to the template set kubectl's annotation for it.
fn is_restart(set: &StatefulSet) -> bool {
    let others = set.metadata.managed_fields.iter().flatten().filter(|entry| owns_template(entry));
    let last = others.max_by_key(|entry| entry.time.as_ref().map(|time| time.0.as_second()));
    let fields = last.and_then(|entry| entry.fields_v1.as_ref());
    fields.is_some_and(|fields| fields.0.to_string().contains(RESTARTED))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn set(manager: &str, template: &Value) -> StatefulSet {
        let entry = json!({"manager": manager, "operation": "Update", "time": "2026-01-01T00:00:00Z",
            "fieldsV1": {"f:spec": {"f:template": template}}});
        serde_json::from_value(json!({"metadata": {"name": "c-a", "managedFields": [entry]}})).unwrap()
    }

    #[test]
    fn who_restarts_a_statefulset_is_told_what_to_use_for_some_minutes() {
        let restarted = json!({"f:metadata": {"f:annotations": {format!("f:{RESTARTED}"): {}}}});
        let name = "c-a".to_owned();
        let mut edited = Edited::default();
        let ours = set("dynamo-operator", &json!({}));
        assert_eq!(edited.update([(&name, &ours)].into_iter(), 1), []);
        let foreign = set("kubectl-rollout", &restarted);
        let why = Why::SetEdited { set: name.clone(), restart: true };
        assert_eq!(edited.update([(&name, &foreign)].into_iter(), 1), std::slice::from_ref(&why));
        assert!(why.to_string().contains("`kubectl dynamo restart`") && why.is_notice(), "{why}");
        // The operator undid the edit.
        assert_eq!(edited.update([(&name, &ours)].into_iter(), 500), [why]);
        assert_eq!(edited.update([(&name, &ours)].into_iter(), 601), []);
        let image = set("kubectl-set", &json!({"f:spec": {}}));
        assert_eq!(
            edited.update([(&name, &image)].into_iter(), 601),
            [Why::SetEdited { set: name.clone(), restart: false }]
        );
    }
}
