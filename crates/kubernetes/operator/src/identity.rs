//! Brings back volumes that have outlived their namespace, and with it all records of their cluster.
//!
//! A disk has its cluster's name, which ends with a part of the first resource's uid: the *identity*. `spec.identity`
//! gives a new resource that name. It also says that the cluster exists already. So no backup is restored over the
//! volumes, and empty ones are a possible loss. They never pass for a new cluster that displaces the old one's backups.

use dynamo_crd::{DynamoCluster, ReclaimPolicy, names};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::{dependent, observe::Observation, render::CONTAINER, status::ReportedError};

/// The nodes' name for the cluster, if the spec declares it.
pub(crate) fn declared_name(cluster: &DynamoCluster) -> Option<String> {
    let identity = cluster.spec.identity.as_ref()?;
    Some(names::cluster_name(&cluster.namespace().unwrap_or_default(), &cluster.name_any(), identity))
}

/// The problem if the volumes, the spec and the recorded name do not agree.
pub(crate) fn error(cluster: &DynamoCluster, observation: &Observation) -> Option<ReportedError> {
    let name = &observation.cluster_name;
    let delete = delete_resource(cluster);
    let has_served = cluster.status.as_ref().is_some_and(|status| status.ring.is_some());

    // A node that does not start because its volume belongs to another cluster.
    let refusing = observation.objects.pods.iter().find_map(|(pod, object)| Some((pod, name_on_disk(object)?)));
    if let Some((pod, on_disk)) = refusing
        && on_disk != *name
    {
        let identity = on_disk.rsplit('/').next().unwrap_or_default();
        let only_identity_differs =
            on_disk == names::cluster_name(&cluster.namespace().unwrap_or_default(), &cluster.name_any(), identity);
        let advice = match (only_identity_differs, has_served) {
            (true, false) => format!("{delete}, and apply it with spec.identity: \"{identity}\""),
            (true, true) => "other nodes have founded a new cluster, so see docs/operating/FAILURES.md".to_owned(),
            (false, _) => "bind it in the namespace and under the name that it had".to_owned(),
        };
        let message = format!("the volume of {pod} belongs to cluster {on_disk}, and is unchanged: {advice}");
        return Some(dependent::reported_error("VolumeOfAnotherCluster", message));
    }

    let declared = declared_name(cluster)?;
    if declared == *name {
        return None;
    }
    let advice = if has_served { "remove spec.identity".to_owned() } else { format!("{delete}, and apply it again") };
    let message = format!("spec.identity asks for {declared}, but the cluster was founded as {name}: {advice}");
    Some(dependent::reported_error("IdentityDiffers", message))
}

/// The advice to delete the resource without its volumes.
fn delete_resource(cluster: &DynamoCluster) -> String {
    let first = match cluster.spec.storage.reclaim.on_delete {
        ReclaimPolicy::Delete => "set storage.reclaim.onDelete to Retain, wait a minute, ",
        ReclaimPolicy::Retain => "",
    };
    format!("{first}run `kubectl delete dc {}`", cluster.name_any())
}

/// The cluster name that a node has refused on its disk. All releases then exit with the same sentence in their log,
/// which the kubelet keeps as the termination message.
fn name_on_disk(pod: &Pod) -> Option<String> {
    let node =
        pod.status.as_ref()?.container_statuses.iter().flatten().find(|container| container.name == CONTAINER)?;
    if node.ready {
        return None;
    }
    let terminated = node.state.iter().chain(&node.last_state).find_map(|state| state.terminated.as_ref())?;
    let log = terminated.message.as_ref()?;
    let (_, rest) = log.rsplit_once("holds the data of node ")?.1.split_once(" of cluster ")?;
    // A log in JSON escapes the quotes.
    Some(rest.split(',').next()?.trim_matches(['"', '\\']).to_owned())
}
