//! Decides whether the scheduler could place the cluster's pods on a machine (a Kubernetes node).
//!
//! A new cluster uses only the zones of such machines, because a founding member in another zone would never start.
//! Temporary conditions, such as a recent restart or memory pressure, do not exclude a machine.

use dynamo_crd::PodOverrides;
use k8s_openapi::api::core::v1::{
    Affinity, Node, NodeCondition, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume, Taint,
    Toleration,
};
use kube::ResourceExt;

/// A machine that has not been ready for longer than this does not count.
const NOT_READY_S: u64 = 300;
/// Taints that Kubernetes sets and removes by itself. A cordoned machine is recognized by its spec instead.
const TRANSIENT_TAINTS: [&str; 8] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/pid-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.cloudprovider.kubernetes.io/uninitialized",
];

/// Whether pods with these overrides can run on a machine.
pub fn takes(machine: &Node, pods: &PodOverrides, now_s: u64) -> bool {
    is_open(machine, now_s) && suits(machine, pods)
}

/// Whether a machine is neither cordoned nor off.
pub fn is_open(machine: &Node, now_s: u64) -> bool {
    let cordoned = machine.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
    !cordoned && !is_off(machine, now_s)
}

/// Whether a machine's labels and taints fit pods with these overrides.
pub fn suits(machine: &Node, pods: &PodOverrides) -> bool {
    let taints = machine.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    let tolerated = |taint: &Taint| {
        let is_harmless = taint.effect == "PreferNoSchedule" || TRANSIENT_TAINTS.contains(&taint.key.as_str());
        is_harmless || pods.tolerations.iter().any(|toleration| tolerates(toleration, taint))
    };
    let selected = pods.node_selector.iter().all(|(key, value)| machine.labels().get(key) == Some(value));
    selected && is_among(machine, required_nodes(pods.affinity.as_ref())) && taints.into_iter().all(tolerated)
}

/// Whether a machine can mount a volume.
pub fn reaches(machine: &Node, volume: &PersistentVolume) -> bool {
    is_among(machine, volume.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref()))
}

/// The condition `Ready`, unless it is true. A machine without this condition is new.
pub fn unreadiness(machine: &Node) -> Option<&NodeCondition> {
    let mut conditions = machine.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.find(|condition| condition.type_ == "Ready" && condition.status != "True")
}

/// Whether a machine has not been ready for long.
fn is_off(machine: &Node, now_s: u64) -> bool {
    let since = unreadiness(machine).and_then(|ready| ready.last_transition_time.as_ref());
    let since_s = since.and_then(|since| u64::try_from(since.0.as_second()).ok());
    since_s.is_some_and(|since| now_s.saturating_sub(since) > NOT_READY_S)
}

/// Whether a toleration is for a taint that Kubernetes sets and removes by itself.
pub fn is_transient(toleration: &Toleration) -> bool {
    toleration.key.as_deref().is_some_and(|key| TRANSIENT_TAINTS.contains(&key))
}

/// Whether a toleration matches a taint, by the scheduler's rules.
fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let non_empty = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let exists = toleration.operator.as_deref() == Some("Exists");
    let same_value = exists || non_empty(&toleration.value) == non_empty(&taint.value);
    let same_key = match non_empty(&toleration.key) {
        Some(key) => key == taint.key,
        None => exists,
    };
    same_key && same_value && non_empty(&toleration.effect).is_none_or(|effect| effect == taint.effect)
}

/// The machines that an affinity requires. `None`: any.
pub fn required_nodes(affinity: Option<&Affinity>) -> Option<&NodeSelector> {
    affinity?.node_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_ref()
}

fn is_among(machine: &Node, required: Option<&NodeSelector>) -> bool {
    // One matching term is enough, and an empty term matches nothing.
    required.is_none_or(|required| required.node_selector_terms.iter().any(|term| matches(machine, term)))
}

/// Whether a machine has the labels and the name that a term asks for.
fn matches(machine: &Node, term: &NodeSelectorTerm) -> bool {
    let labels = machine.labels();
    let name = machine.name_any();
    let mut by_label = term.match_expressions.iter().flatten().peekable();
    let mut by_name = term.match_fields.iter().flatten().peekable();
    let is_empty = by_label.peek().is_none() && by_name.peek().is_none();
    !is_empty && by_label.all(|rule| holds(rule, labels.get(&rule.key))) && by_name.all(|rule| holds(rule, Some(&name)))
}

fn holds(rule: &NodeSelectorRequirement, found: Option<&String>) -> bool {
    let values = rule.values.as_deref().unwrap_or_default();
    let compared = || Some((found?.parse::<i64>().ok()?, values.first()?.parse::<i64>().ok()?));
    match rule.operator.as_str() {
        "In" => found.is_some_and(|value| values.contains(value)),
        "NotIn" => found.is_none_or(|value| !values.contains(value)),
        "Exists" => found.is_some(),
        "DoesNotExist" => found.is_none(),
        "Gt" => compared().is_some_and(|(found, value)| found > value),
        "Lt" => compared().is_some_and(|(found, value)| found < value),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW_S: u64 = 1_800_000_000;

    fn is_taken(machine: Value, pods: Value) -> bool {
        takes(&serde_json::from_value(machine).unwrap(), &serde_json::from_value(pods).unwrap(), NOW_S)
    }

    fn tainted(taint: Value) -> Value {
        json!({"spec": {"taints": [taint]}})
    }

    #[test]
    fn a_tainted_machine_takes_those_who_tolerate_it() {
        let control_plane = tainted(json!({"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}));
        let tolerating = |toleration: Value| json!({"tolerations": [toleration]});
        assert!(!is_taken(control_plane.clone(), json!({})));
        for (toleration, expected) in [
            (json!({"operator": "Exists"}), true),
            (json!({"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}), true),
            (json!({"key": "node-role.kubernetes.io/control-plane"}), true),
            (json!({"key": "node-role.kubernetes.io/control-plane", "value": "x"}), false),
            (json!({"key": "node-role.kubernetes.io/control-plane", "effect": "NoExecute"}), false),
            (json!({"key": "other", "operator": "Exists"}), false),
        ] {
            assert_eq!(is_taken(control_plane.clone(), tolerating(toleration.clone())), expected, "{toleration}");
        }
        assert!(is_taken(tainted(json!({"key": "busy", "effect": "PreferNoSchedule"})), json!({})));
        assert!(is_taken(tainted(json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"})), json!({})));
    }

    #[test]
    fn a_machine_that_is_cordoned_or_off_for_long_takes_nobody() {
        let ready = |status: &str, ago_s: i64| {
            let at = k8s_openapi::jiff::Timestamp::from_second(NOW_S as i64 - ago_s).unwrap();
            let condition = json!({"type": "Ready", "status": status, "lastTransitionTime": at.to_string()});
            json!({"status": {"conditions": [condition]}})
        };
        assert!(!is_taken(json!({"spec": {"unschedulable": true}}), json!({"tolerations": [{"operator": "Exists"}]})));
        assert!(is_taken(json!({}), json!({})));
        assert!(is_taken(ready("True", 9999), json!({})));
        assert!(is_taken(ready("Unknown", 60), json!({})), "it may only be restarting");
        assert!(!is_taken(ready("Unknown", 9999), json!({})));
        assert!(!is_taken(ready("False", 9999), json!({})));
    }

    #[test]
    fn a_machine_has_to_have_the_labels_that_are_asked_for() {
        let machine = json!({"metadata": {"name": "one", "labels": {"arch": "arm64", "cores": "8"}}});
        let selector = |value: &str| json!({"nodeSelector": {"arch": value}});
        assert!(is_taken(machine.clone(), selector("arm64")) && !is_taken(machine.clone(), selector("amd64")));
        let affine = |term: Value| {
            let required = json!({"nodeSelectorTerms": [{"matchExpressions": [
                {"key": "arch", "operator": "In", "values": ["s390x"]},
            ]}, term]});
            json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}})
        };
        let rule = |key: &str, operator: &str, values: &[&str]| {
            let expression = json!({"key": key, "operator": operator, "values": values});
            json!({"matchExpressions": [expression]})
        };
        for (term, expected) in [
            (rule("arch", "In", &["amd64", "arm64"]), true),
            (rule("arch", "NotIn", &["arm64"]), false),
            (rule("gpu", "NotIn", &["yes"]), true),
            (rule("gpu", "Exists", &[]), false),
            (rule("gpu", "DoesNotExist", &[]), true),
            (rule("cores", "Gt", &["4"]), true),
            (rule("cores", "Lt", &["4"]), false),
            (json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["one"]}]}), true),
            (json!({}), false),
        ] {
            assert_eq!(is_taken(machine.clone(), affine(term.clone())), expected, "{term}");
        }
    }
}
