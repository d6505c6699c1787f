//! Why pods do not start, or keep crashing. This module collects the reports of the scheduler, the kubelet and the
//! volume provisioner, for people on call. No decision depends on it.
//!
//! Details that change all the time (how often something was tried, how long it waits) are left out, so that the
//! status does not have to be written again and again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_crd::{
    DynamoCluster, names,
    status::{NodeState, NodeStatus},
};
use dynamo_operator_planner::{PodId, pluralize};
use k8s_openapi::{
    api::{
        core::v1::{ContainerState, ContainerStateWaiting, ContainerStatus, PersistentVolumeClaim, Pod},
        storage::v1::StorageClass,
    },
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::ResourceExt;

use super::ReportedError;
use crate::observe::is_ready;

/// How long the scheduler must have searched for a machine before this is reported. Before that it may still find
/// one.
const SEARCHED_S: i64 = 20;
/// How often a container must have ended before this is reported.
const RESTARTS_MIN: i32 = 3;
const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// What hinders these pods. `classes` are the existing storage classes, or `None` if this operator may not read them.
pub fn pod_problems(
    cluster: &DynamoCluster,
    pods: &BTreeMap<PodId, Arc<Pod>>,
    claims: &BTreeMap<PodId, Arc<PersistentVolumeClaim>>,
    classes: Option<&BTreeMap<String, Arc<StorageClass>>>,
    wall_s: u64,
) -> Vec<ReportedError> {
    // A cause that several pods share is reported once.
    let mut pods_by_problem: BTreeMap<PodProblem, Vec<&PodId>> = BTreeMap::new();
    let mut without_volume = BTreeSet::new();
    for (pod, claim) in claims {
        if let Some(problem) = classes.and_then(|classes| without_class(claim, classes)) {
            pods_by_problem.entry(problem).or_default().push(pod);
            without_volume.insert(pod);
        }
    }
    for (pod, object) in pods {
        // If a pod's volume can't be created, the pod has no machine for that reason. That is not reported as well.
        if without_volume.contains(pod) || is_ready(object) {
            continue;
        }
        if let Some(problem) = of_pod(object, wall_s) {
            pods_by_problem.entry(problem).or_default().push(pod);
        }
    }
    pods_by_problem.into_iter().map(|(problem, pods)| problem.describe(cluster, &pods)).collect()
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum PodProblem {
    /// The claim's storage class does not exist. `None`: the default one.
    NoClass(Option<String>),
    /// The pod is unschedulable, for this reason.
    NoMachine(String),
    /// This image can't be pulled.
    NoImage(String),
    /// A container can't be created, for this reason.
    NotCreated(String),
    /// A container exits again and again, in this way.
    Crashes(String),
}

impl PodProblem {
    fn describe(self, cluster: &DynamoCluster, pods: &[&PodId]) -> ReportedError {
        let names = dynamo_operator_planner::listed(pods);
        let first = pods.first().expect("a problem has at least one pod");
        let (reason, message) = match self {
            PodProblem::NoClass(Some(class)) => (
                "StorageClassMissing",
                format!(
                    "{} to be of StorageClass {class}, which is not there: create it, or {}",
                    pluralize(pods.len(), &format!("the volume of {names} is"), &format!("the volumes of {names} are")),
                    class_advice(cluster, pods)
                ),
            ),
            PodProblem::NoClass(None) => (
                "StorageClassMissing",
                format!(
                    "{} to be of the default StorageClass, and none is the default: mark one",
                    pluralize(pods.len(), &format!("the volume of {names} is"), &format!("the volumes of {names} are"))
                ),
            ),
            PodProblem::NoMachine(why) => (
                "PodUnschedulable",
                format!("no machine takes {names}: {why}; kubectl describe pod {first} has the details"),
            ),
            PodProblem::NoImage(image) => (
                "ImageNotPulled",
                format!(
                    "the image {image} of {names} can't be pulled: correct spec.image or its pull secret; kubectl \
                     describe pod {first} says why"
                ),
            ),
            PodProblem::NotCreated(why) => ("PodNotStarted", format!("a container of {names} can't be made: {why}")),
            PodProblem::Crashes(how) => (
                "PodEndsAgain",
                format!(
                    "{names} {} again and again ({how}): kubectl logs {first} --all-containers --previous says why",
                    pluralize(pods.len(), "starts and ends", "start and end")
                ),
            ),
        };
        ReportedError { reason: reason.to_owned(), message }
    }
}

/// How to get another storage class. A claim keeps its class. The operator replaces those of nodes that are no members
/// yet. The advice names only claims without a volume.
fn class_advice(cluster: &DynamoCluster, pods: &[&PodId]) -> String {
    let advice = "correct storageClassName in the spec";
    let is_member =
        |node: &NodeStatus| node.state != NodeState::Starting && pods.iter().any(|pod| pod.to_string() == node.name);
    if cluster.status.as_ref().is_some_and(|status| status.ring.is_some() && !status.nodes.iter().any(is_member)) {
        return advice.to_owned();
    }
    // A StatefulSet does not watch claims, so it makes a new one only for a new pod.
    let objects = pods.iter().map(|pod| format!("pvc/{} pod/{pod}", names::volume_claim(&pod.to_string())));
    format!("{advice}, and then run `kubectl delete {}`", Vec::from_iter(objects).join(" "))
}

fn without_class(claim: &PersistentVolumeClaim, classes: &BTreeMap<String, Arc<StorageClass>>) -> Option<PodProblem> {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    let spec = claim.spec.as_ref()?;
    if phase == Some("Bound") || spec.volume_name.as_ref().is_some_and(|name| !name.is_empty()) {
        return None;
    }
    let class_exists = match spec.storage_class_name.as_deref() {
        // The user creates and binds this volume by hand.
        Some("") => true,
        Some(class) => classes.contains_key(class),
        None => classes
            .values()
            .any(|class| class.annotations().get(DEFAULT_CLASS).is_some_and(|default| default == "true")),
    };
    (!class_exists).then(|| PodProblem::NoClass(spec.storage_class_name.clone()))
}

fn of_pod(pod: &Pod, wall_s: u64) -> Option<PodProblem> {
    let status = pod.status.as_ref()?;
    let unscheduled = status.conditions.iter().flatten().find(|condition| {
        condition.type_ == "PodScheduled"
            && condition.status == "False"
            && condition.reason.as_deref() == Some("Unschedulable")
    });
    if let Some(condition) = unscheduled {
        let now = i64::try_from(wall_s).unwrap_or(i64::MAX);
        let since = |Time(since): &Time| since.as_second();
        let searched = condition.last_transition_time.as_ref().is_some_and(|time| now - since(time) >= SEARCHED_S);
        let message = condition.message.as_deref().unwrap_or("the scheduler does not say why");
        // The rest is about pods that might be evicted for this one, and repeats the reasons.
        let why = message.split(" preemption:").next().unwrap_or_default().trim_end_matches('.');
        return searched.then(|| PodProblem::NoMachine(why.to_owned()));
    }
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    containers.into_iter().find_map(of_container)
}

fn of_container(container: &ContainerStatus) -> Option<PodProblem> {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    let reason = waiting.and_then(|waiting| waiting.reason.as_deref()).unwrap_or_default();
    match reason {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" | "RegistryUnavailable" => {
            Some(PodProblem::NoImage(container.image.clone()))
        }
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            Some(PodProblem::NotCreated(message_of(waiting).unwrap_or_else(|| reason.to_owned())))
        }
        _ => last_exit(container, reason).map(PodProblem::Crashes),
    }
}

fn message_of(waiting: Option<&ContainerStateWaiting>) -> Option<String> {
    waiting.and_then(|waiting| waiting.message.clone())
}

/// How a container last ended, if it ends again and again.
fn last_exit(container: &ContainerStatus, waiting_reason: &str) -> Option<String> {
    let runs = container.state.as_ref().is_some_and(|ContainerState { running, .. }| running.is_some());
    if waiting_reason != "CrashLoopBackOff" && !(runs && container.restart_count >= RESTARTS_MIN) {
        return None;
    }
    let last = container.last_state.as_ref()?.terminated.as_ref()?;
    let reason = last.reason.as_deref().filter(|reason| *reason != "Error").map(|reason| format!("{reason}, "));
    Some(format!("{}exit code {}", reason.unwrap_or_default(), last.exit_code))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: u64 = 1_700_000_100;

    fn cluster() -> DynamoCluster {
        DynamoCluster::new("c", Default::default())
    }

    fn pod(status: Value) -> Arc<Pod> {
        Arc::new(serde_json::from_value(json!({"metadata": {"name": "x"}, "status": status})).unwrap())
    }

    fn claim(class: Value, phase: &str) -> Arc<PersistentVolumeClaim> {
        let claim = json!({"spec": {"storageClassName": class}, "status": {"phase": phase}});
        Arc::new(serde_json::from_value(claim).unwrap())
    }

    fn class(name: &str, default: bool) -> BTreeMap<String, Arc<StorageClass>> {
        let annotations = json!({DEFAULT_CLASS: default.to_string()});
        let class = json!({"metadata": {"name": name, "annotations": annotations}, "provisioner": "p"});
        [(name.to_owned(), Arc::new(serde_json::from_value(class).unwrap()))].into()
    }

    fn describe(pods: &[(&str, Arc<Pod>)]) -> Vec<(String, String)> {
        let pods = pods.iter().map(|(name, pod)| (name.parse().unwrap(), pod.clone())).collect();
        reported(pod_problems(&cluster(), &pods, &BTreeMap::new(), Some(&BTreeMap::new()), NOW))
    }

    fn reported(errors: Vec<ReportedError>) -> Vec<(String, String)> {
        errors.into_iter().map(|error| (error.reason, error.message)).collect()
    }

    fn unscheduled(since: &str) -> Arc<Pod> {
        let message =
            "0/4 nodes are available: 4 node(s) didn't match Pod's node affinity/selector. preemption: 0/4 nodes.";
        pod(json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": message, "lastTransitionTime": since}]}))
    }

    fn container(state: Value, last: Value, restarts: u32) -> Arc<Pod> {
        pod(json!({"containerStatuses": [{"name": "node", "image": "example.com/node:x", "imageID": "", "ready": false,
            "restartCount": restarts, "state": state, "lastState": last}]}))
    }

    #[test]
    fn what_the_scheduler_says_is_told_once_of_all_that_it_is_true_of_and_not_at_once() {
        let long = unscheduled("2023-11-14T22:14:00Z");
        let found =
            describe(&[("c-a-0", long.clone()), ("c-b-0", long), ("c-c-0", unscheduled("2023-11-14T22:14:59Z"))]);
        let [(reason, message)] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!(reason, "PodUnschedulable");
        assert!(message.starts_with("no machine takes c-a-0 and c-b-0: 0/4 nodes are available"), "{message}");
        assert!(
            message.contains("affinity/selector; kubectl describe pod c-a-0") && !message.contains("preemption"),
            "{message}"
        );
    }

    #[test]
    fn an_image_that_cannot_be_pulled_is_named_in_the_same_words_however_often_it_is_tried() {
        let waiting = |reason: &str, message: &str| {
            container(json!({"waiting": {"reason": reason, "message": message}}), json!({}), 0)
        };
        let first = describe(&[("c-a-0", waiting("ErrImagePull", "not found"))]);
        assert_eq!(first[0].0, "ImageNotPulled");
        assert!(first[0].1.contains("example.com/node:x of c-a-0"), "{first:?}");
        assert_eq!(first, describe(&[("c-a-0", waiting("ImagePullBackOff", "Back-off pulling image"))]));
        assert_eq!(describe(&[("c-a-0", waiting("ContainerCreating", ""))]), []);
        let made = describe(&[("c-a-0", waiting("CreateContainerConfigError", "secret \"tokens\" not found"))]);
        assert!(made[0].1.contains("secret \"tokens\" not found"), "{made:?}");
    }

    #[test]
    fn who_ends_again_and_again_is_told_with_how_it_ended_whether_it_waits_or_runs() {
        let last = json!({"terminated": {"exitCode": 2, "reason": "Error"}});
        let waiting_reason = json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s"}});
        let found = describe(&[("c-a-0", container(waiting_reason, last.clone(), 4))]);
        assert!(found[0].0 == "PodEndsAgain" && found[0].1.contains("(exit code 2)"), "{found:?}");
        let runs = json!({"running": {"startedAt": "2023-11-14T22:14:59Z"}});
        assert_eq!(found, describe(&[("c-a-0", container(runs.clone(), last.clone(), 5))]));
        assert_eq!(describe(&[("c-a-0", container(runs, last, 1))]), [], "once is no habit");
        let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        let found = describe(&[("c-a-0", container(json!({"waiting": {"reason": "CrashLoopBackOff"}}), killed, 4))]);
        assert!(found[0].1.contains("OOMKilled, exit code 137"), "{found:?}");
    }

    #[test]
    fn a_class_that_is_not_there_is_told_and_not_what_follows_from_it() {
        let pods: BTreeMap<_, _> = [("c-a-0".parse().unwrap(), unscheduled("2023-11-14T22:14:00Z"))].into();
        let pod_problems = |class: Value, phase: &str, classes: Option<BTreeMap<String, Arc<StorageClass>>>| {
            reported(pod_problems(
                &cluster(),
                &pods,
                &[("c-a-0".parse().unwrap(), claim(class, phase))].into(),
                classes.as_ref(),
                NOW,
            ))
        };
        let found = pod_problems(json!("fast"), "Pending", Some(class("slow", true)));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].0 == "StorageClassMissing" && found[0].1.contains("StorageClass fast"), "{found:?}");
        let found = pod_problems(Value::Null, "Pending", Some(class("slow", false)));
        assert!(found[0].1.contains("none is the default"), "{found:?}");
        for (class_name, phase, classes) in [
            (json!("slow"), "Pending", Some(class("slow", false))),
            (Value::Null, "Pending", Some(class("slow", true))),
            (json!("fast"), "Bound", Some(BTreeMap::new())),
            (json!("fast"), "Pending", None),
        ] {
            assert_eq!(pod_problems(class_name, phase, classes)[0].0, "PodUnschedulable");
        }
    }

    #[test]
    fn a_ready_pod_has_no_problem() {
        let ready = pod(json!({"conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"name": "node", "image": "i", "imageID": "", "ready": true, "restartCount": 9,
                "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 1}}}]}));
        assert_eq!(describe(&[("c-a-0", ready)]), []);
    }
}
