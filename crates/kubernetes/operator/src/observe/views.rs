//! Turns objects of Kubernetes into the views that the planner works with.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_crd::{
    PodOverrides,
    names::{LABEL_NODE_ZONE, LABEL_ZONE, dns_safe},
    quantity,
};
use dynamo_operator_planner::{ClaimView, HostView, PodId, PodView, SetView, record::RecordError};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod},
};
use kube::{Resource, ResourceExt};

use super::machines;
use crate::render::{CONTAINER, DATA, LABEL_TEMPLATE, seeds};

/// The claim's annotation that says why its disk is not needed any more.
pub const ANNOTATION_LEFT: &str = "dynamo-k8s.io/left";
/// The taint by which a person says that a machine is off.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The machine labels by which volumes are tied to a single machine.
const MACHINE_LABELS: [&str; 2] = ["kubernetes.io/hostname", "topology.topolvm.io/node"];
/// The template's name in the view of a StatefulSet whose template a user has edited by hand. No wanted template
/// has this name, so the operator corrects it.
const EDITED: &str = "edited-by-hand";

/// The view of a machine, for a cluster with these pods. The zone is spelled as in object names.
pub fn host_view(machine: &Node, pods: &PodOverrides, now_s: u64) -> HostView {
    let taints = machine.spec.as_ref().and_then(|spec| spec.taints.as_ref());
    HostView {
        zone: machine.labels().get(LABEL_NODE_ZONE).map(|zone| dns_safe(zone)),
        out_of_service: taints.is_some_and(|taints| taints.iter().any(|taint| taint.key == OUT_OF_SERVICE)),
        closed: !machines::takes(machine, pods, now_s),
        not_ready: machines::unreadiness(machine).is_some(),
    }
}

/// The view of a StatefulSet.
pub fn set_view(set: &StatefulSet) -> SetView {
    let spec = set.spec.clone().unwrap_or_default();
    let status = set.status.clone().unwrap_or_default();
    let rolling = spec.update_strategy.and_then(|strategy| strategy.rolling_update);
    let generation = set.meta().generation.unwrap_or_default();
    // The status says nothing about a spec that the controller has not seen yet.
    let is_current = status.observed_generation.is_some_and(|observed| observed >= generation);
    let label = |name: &str| set.labels().get(name).cloned().unwrap_or_default();
    let start = unsigned(spec.ordinals.and_then(|ordinals| ordinals.start).unwrap_or(0));
    let partition = unsigned(rolling.and_then(|rolling| rolling.partition).unwrap_or(0));
    let claim = spec.volume_claim_templates.iter().flatten().next();
    SetView {
        uid: set.uid().unwrap_or_default(),
        version: set.resource_version().unwrap_or_default(),
        generation: generation.unsigned_abs(),
        zone: label(LABEL_ZONE),
        start,
        replicas: unsigned(spec.replicas.unwrap_or(1)),
        partition: SetView::partition_from_spec(start, partition),
        template: if is_edited(set) { EDITED.to_owned() } else { label(LABEL_TEMPLATE) },
        storage_bytes: claim.map(claim_bytes).unwrap_or_default(),
        storage_class: claim.and_then(class_of),
        has_fixed_seeds: spec.template.spec.as_ref().is_some_and(seeds::are_fixed),
        is_current,
        // From then on, pods that restart are created from the present template.
        rolled: is_current && status.current_revision.is_some() && status.current_revision == status.update_revision,
    }
}

/// Whether another manager wrote to the template. The template can't be compared with a newly rendered one: the
/// operator may have been upgraded since, and that must restart no pod.
fn is_edited(set: &StatefulSet) -> bool {
    set.managed_fields().iter().any(owns_template)
}

/// Whether a manager other than this operator has written to the template.
pub fn owns_template(entry: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry) -> bool {
    let ours = entry.manager.as_deref() == Some(dynamo_crd::names::FIELD_MANAGER);
    let template = |fields: &serde_json::Value| fields.pointer("/f:spec/f:template").is_some();
    !ours
        && entry.subresource.as_deref().unwrap_or_default().is_empty()
        && entry.fields_v1.as_ref().is_some_and(|fields| template(&fields.0))
}

/// The view of a pod.
pub fn pod_view(pod: &Pod) -> PodView {
    PodView {
        uid: pod.uid().unwrap_or_default(),
        host: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        ready: is_ready(pod),
        template: pod.labels().get(LABEL_TEMPLATE).cloned().unwrap_or_default(),
        deleting: pod.meta().deletion_timestamp.is_some(),
    }
}

/// Whether the kubelet last reported the node's container as ready. If a machine is out of reach, Kubernetes marks its
/// pods as not ready, and leaves what the kubelet said of their containers.
pub fn has_started(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    is_ready(pod) || containers.any(|container| container.name == CONTAINER && container.ready)
}

/// Whether the kubelet reports the pod as ready.
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.into_iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Whether the node's process was killed for exceeding the memory limit, since the pod was created. Sidecars have
/// limits of their own, and do not count.
pub fn was_out_of_memory(pod: &Pod) -> bool {
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let states = containers
        .filter(|container| container.name == CONTAINER)
        .flat_map(|container| [&container.state, &container.last_state]);
    let ends = states.filter_map(|state| state.as_ref()?.terminated.as_ref()?.reason.as_deref());
    ends.into_iter().any(|reason| reason == "OOMKilled")
}

/// The pod that a claim is for.
///
/// # Errors
/// The claim does not belong to a StatefulSet's pod.
pub fn pod_of_claim(claim: &str) -> Result<PodId, RecordError> {
    claim.strip_prefix(&format!("{DATA}-")).unwrap_or_default().parse()
}

/// The view of a claim.
///
/// # Errors
/// Its mark can't be read.
pub fn claim_view(
    claim: &PersistentVolumeClaim,
    volumes: Option<&BTreeMap<String, std::sync::Arc<PersistentVolume>>>,
    machines: &Machines,
) -> Result<ClaimView, RecordError> {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    let volume = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref());
    let volume = volume.and_then(|name| volumes?.get(name));
    Ok(ClaimView {
        uid: claim.uid().unwrap_or_default(),
        version: claim.resource_version().unwrap_or_default(),
        size_bytes: claim_bytes(claim),
        capacity_bytes: capacity_bytes(claim),
        storage_class: class_of(claim),
        mark: claim.annotations().get(ANNOTATION_LEFT).map(|mark| mark.parse()).transpose()?,
        deleting: claim.meta().deletion_timestamp.is_some(),
        lost: phase == Some("Lost"),
        pinned_to: volume.and_then(|volume| pinned_to(volume, machines)),
    })
}

/// The names of machines, by the values of their labels.
#[derive(Debug, Clone, Default)]
pub struct Machines(BTreeMap<String, String>);

impl Machines {
    /// Collects the names of these machines.
    pub fn of<'a>(machines: impl Iterator<Item = &'a Node>) -> Machines {
        let pairs = machines.flat_map(|machine| {
            let labels = MACHINE_LABELS.iter().filter_map(|label| machine.labels().get(*label).cloned());
            labels.map(|label| (label, machine.name_any())).collect::<Vec<_>>()
        });
        Machines(pairs.collect())
    }

    /// The machine's name, or the label's value if the machine is gone.
    fn name(&self, label_value: &str) -> String {
        self.0.get(label_value).cloned().unwrap_or_else(|| label_value.to_owned())
    }
}

/// The zone labels of the machines that reach a volume, as far as they are known. Empty if none is known. `None`:
/// every machine reaches it.
pub fn zone_labels_of(
    volume: &PersistentVolume,
    machines: &BTreeMap<String, std::sync::Arc<Node>>,
) -> Option<BTreeSet<String>> {
    let affinity = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
    let rules = affinity.node_selector_terms.iter().flat_map(|term| term.match_expressions.iter().flatten());
    let of_zones = rules.filter(|rule| rule.key == LABEL_NODE_ZONE && rule.operator == "In");
    let labels: BTreeSet<String> = of_zones.flat_map(|rule| rule.values.iter().flatten().cloned()).collect();
    if !labels.is_empty() {
        return Some(labels);
    }
    // Volume drivers name machines, or zones by labels of their own.
    let reached = machines.values().filter(|machine| machines::reaches(machine, volume));
    Some(reached.filter_map(|machine| machine.labels().get(LABEL_NODE_ZONE).cloned()).collect())
}

/// The only machine that can reach a volume, if there is only one.
fn pinned_to(volume: &PersistentVolume, machines: &Machines) -> Option<String> {
    let affinity = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
    // Terms are alternatives, so with two of them other machines may reach it.
    let [term] = affinity.node_selector_terms.as_slice() else { return None };
    let by_label = term.match_expressions.iter().flatten().filter(|rule| MACHINE_LABELS.contains(&rule.key.as_str()));
    let by_name = term.match_fields.iter().flatten().filter(|rule| rule.key == "metadata.name");
    by_label.chain(by_name).filter(|rule| rule.operator == "In").find_map(|rule| match rule.values.as_deref() {
        Some([one]) => Some(machines.name(one)),
        _ => None,
    })
}

fn claim_bytes(claim: &PersistentVolumeClaim) -> u64 {
    let resources = claim.spec.as_ref().and_then(|spec| spec.resources.as_ref());
    let size = resources.and_then(|resources| resources.requests.as_ref()?.get("storage"));
    size.and_then(|size| quantity::bytes(&size.0).ok()).unwrap_or_default()
}

fn capacity_bytes(claim: &PersistentVolumeClaim) -> u64 {
    let size = claim.status.as_ref().and_then(|status| status.capacity.as_ref()?.get("storage"));
    size.and_then(|size| quantity::bytes(&size.0).ok()).unwrap_or_default()
}

fn class_of(claim: &PersistentVolumeClaim) -> Option<String> {
    claim.spec.as_ref()?.storage_class_name.clone()
}

fn unsigned(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(json: serde_json::Value) -> StatefulSet {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_statefulset_is_rolled_when_pods_come_back_from_the_present_template() {
        let with = |observed: i64, update: &str| {
            set(json!({"metadata": {"generation": 3}, "status": {"replicas": 1, "observedGeneration": observed,
                "currentRevision": "one", "updateRevision": update}}))
        };
        assert!(set_view(&with(3, "one")).rolled);
        assert!(!set_view(&with(2, "one")).rolled, "its controller has not seen the latest yet");
        assert!(!set_view(&with(3, "two")).rolled);
        assert!(set_view(&with(3, "two")).is_current && !set_view(&with(2, "two")).is_current);
        assert!(!set_view(&set(json!({"metadata": {"generation": 1}}))).rolled);
    }

    #[test]
    fn a_machine_is_off_by_the_taint_that_says_so_and_by_no_other() {
        let view = |machine: Node| host_view(&machine, &PodOverrides::default(), 0);
        let tainted = |keys: &[&str]| {
            let taints: Vec<_> = keys.iter().map(|key| json!({"key": key, "effect": "NoExecute"})).collect();
            let machine =
                json!({"metadata": {"labels": {"topology.kubernetes.io/zone": "EU_1"}}, "spec": {"taints": taints}});
            view(serde_json::from_value(machine).unwrap())
        };
        // Taints that Kubernetes sets on a machine that does not answer or is being drained. The machine may come
        // back.
        let kubernetes = [
            "node.kubernetes.io/unreachable",
            "node.kubernetes.io/not-ready",
            "node.kubernetes.io/unschedulable",
            "example.com/out-of-service",
        ];
        assert!(!tainted(&kubernetes).out_of_service);
        assert!(tainted(&["node.kubernetes.io/unreachable", "node.kubernetes.io/out-of-service"]).out_of_service);
        assert_eq!(tainted(&[]), HostView { zone: Some(dns_safe("EU_1")), ..HostView::default() });
        assert_eq!(view(Node::default()), HostView::default());
    }

    #[test]
    fn a_template_that_somebody_else_wrote_to_is_not_what_it_says() {
        let with = |manager: &str, subresource: &str, field: &str| {
            set(json!({"metadata": {"labels": {"dynamo-k8s.io/template": "one"}, "managedFields": [
                {"manager": manager, "operation": "Update", "subresource": subresource, "fieldsType": "FieldsV1",
                 "fieldsV1": {"f:spec": {field: {}}}}]}}))
        };
        assert_eq!(set_view(&with("dynamo-operator", "", "f:template")).template, "one");
        assert_eq!(set_view(&with("kubectl-edit", "", "f:replicas")).template, "one");
        assert_eq!(set_view(&with("kubectl-rollout", "", "f:template")).template, EDITED);
    }

    #[test]
    fn a_pod_that_was_killed_for_lack_of_memory_is_told_by_how_its_process_ended() {
        let ended = |reason: &str| json!({"terminated": {"reason": reason, "exitCode": 137}});
        let pod = |container: serde_json::Value| {
            let mut status = json!({"name": "node", "image": "", "imageID": "", "ready": true, "restartCount": 1});
            status.as_object_mut().unwrap().extend(container.as_object().unwrap().clone());
            serde_json::from_value::<Pod>(json!({"status": {"containerStatuses": [status]}})).unwrap()
        };
        let running = json!({"running": {}});
        assert!(was_out_of_memory(&pod(json!({"state": running, "lastState": ended("OOMKilled")}))));
        assert!(was_out_of_memory(&pod(json!({"state": ended("OOMKilled")}))));
        assert!(!was_out_of_memory(&pod(json!({"state": running, "lastState": ended("Error")}))));
        assert!(!was_out_of_memory(&pod(json!({"name": "logs", "state": ended("OOMKilled")}))));
        assert!(!was_out_of_memory(&Pod::default()));
    }

    fn volume(terms: serde_json::Value) -> PersistentVolume {
        let affinity = json!({"required": {"nodeSelectorTerms": terms}});
        serde_json::from_value(json!({"spec": {"nodeAffinity": affinity}})).unwrap()
    }

    #[test]
    fn a_volume_is_tied_to_the_machine_that_its_affinity_names() {
        let machine = json!({"metadata": {"name": "worker", "labels": {"kubernetes.io/hostname": "worker.example"}}});
        let machines: Node = serde_json::from_value(machine).unwrap();
        let machines = Machines::of([machines].iter());
        let rule = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
        let on = |key: &str, values: &[&str]| json!([{"matchExpressions": [rule(key, values)]}]);
        let pinned = |terms| pinned_to(&volume(terms), &machines);
        assert_eq!(pinned(on("kubernetes.io/hostname", &["worker.example"])).as_deref(), Some("worker"));
        assert_eq!(pinned(on("kubernetes.io/hostname", &["left"])).as_deref(), Some("left"));
        assert_eq!(pinned(on("kubernetes.io/hostname", &["one", "other"])), None);
        assert_eq!(pinned(on("topology.kubernetes.io/zone", &["a"])), None);
        assert_eq!(pinned(json!([{"matchExpressions": []}, {"matchExpressions": []}])), None);
    }

    #[test]
    fn a_claim_is_for_the_pod_that_its_name_ends_with() {
        assert_eq!(pod_of_claim("data-c-a-1").unwrap(), PodId::new("c-a", 1));
        for other in ["c-a-1", "data-", "data-c"] {
            assert!(pod_of_claim(other).is_err(), "{other}");
        }
    }
}
