//! The StatefulSet of a zone. The planner decides how many pods it has, and which of them may be recreated.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator_planner::quantity;
use k8s_openapi::{
    api::{
        apps::v1::{
            RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy,
            StatefulSetSpec, StatefulSetUpdateStrategy,
        },
        core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements},
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{LabelSelector, ObjectMeta},
        util::intstr::IntOrString,
    },
};

use super::{DATA, LABEL_TEMPLATE, PlacedZone, RenderInputs, claim_metadata, pod, template};

/// Renders a zone's StatefulSet. Pods from the number `partition` on may be recreated, and new volumes get
/// `storage_bytes`.
pub fn stateful_set(
    inputs: &RenderInputs<'_>,
    zone: &PlacedZone,
    replicas: u32,
    partition: u32,
    storage_bytes: u64,
) -> StatefulSet {
    let cluster = inputs.resource();
    let labels = names::zone_labels(&cluster, &zone.name);
    let mut metadata = inputs.metadata(names::stateful_set(&cluster, &zone.name));
    metadata.labels = Some(labels.clone().into_iter().chain([(LABEL_TEMPLATE.to_owned(), template(inputs))]).collect());
    StatefulSet {
        metadata,
        spec: Some(StatefulSetSpec {
            replicas: Some(signed(replicas)),
            // Nodes find each other by themselves. Starting all at once is fastest, and none waits for one that is
            // stuck.
            pod_management_policy: Some("Parallel".to_owned()),
            service_name: Some(names::nodes_service(&cluster)),
            selector: LabelSelector { match_labels: Some(selector(&cluster, &labels)), ..LabelSelector::default() },
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(RollingUpdateStatefulSetStrategy {
                    partition: Some(signed(partition)),
                    // Newer releases of Kubernetes otherwise delete several old pods at once.
                    max_unavailable: Some(IntOrString::Int(1)),
                }),
            }),
            // The operator deletes a disk only with a proof of decommission.
            persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Retain".to_owned()),
                when_scaled: Some("Retain".to_owned()),
            }),
            revision_history_limit: Some(10),
            template: pod::pods(inputs, zone, &labels),
            volume_claim_templates: Some(vec![claim(inputs, &labels, zone, size(inputs.cluster, storage_bytes))]),
            ..StatefulSetSpec::default()
        }),
        ..StatefulSet::default()
    }
}

/// The claim of a pod, as a StatefulSet of this zone would create it.
pub fn claim_of(inputs: &RenderInputs<'_>, zone: &PlacedZone, pod: &str, bytes: u64) -> PersistentVolumeClaim {
    let labels = names::zone_labels(&inputs.resource(), &zone.name);
    let mut claim = claim(inputs, &labels, zone, size(inputs.cluster, bytes));
    claim.metadata.name = Some(names::volume_claim(pod));
    claim
}

/// The labels that select this StatefulSet's pods. They can't change later.
fn selector(cluster: &str, labels: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let zone = labels.get_key_value(names::LABEL_ZONE).map(|(key, zone)| (key.clone(), zone.clone()));
    names::selector(cluster).into_iter().chain(zone).collect()
}

fn claim(
    inputs: &RenderInputs<'_>,
    labels: &BTreeMap<String, String>,
    zone: &PlacedZone,
    size: Quantity,
) -> PersistentVolumeClaim {
    let storage = &inputs.cluster.spec.storage;
    let requests = BTreeMap::from([("storage".to_owned(), size)]);
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(DATA.to_owned()),
            labels: Some(storage.labels.clone().into_iter().chain(labels.clone()).collect()),
            annotations: Some(claim_metadata::annotations(storage)),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements { requests: Some(requests), limits: None }),
            storage_class_name: zone.storage_class.clone(),
            volume_mode: Some("Filesystem".to_owned()),
            ..PersistentVolumeClaimSpec::default()
        }),
        ..PersistentVolumeClaim::default()
    }
}

/// A size as the resource spells it, if it occurs there, because people search for what they wrote.
pub fn size(cluster: &DynamoCluster, bytes: u64) -> Quantity {
    let storage = &cluster.spec.storage;
    let zones = cluster.spec.zones.iter().filter_map(|zone| zone.storage.as_ref()?.size.as_ref());
    let spelled = zones
        .chain([&storage.size])
        .chain(&storage.max_size)
        .find(|text| dynamo_crd::quantity::bytes(text) == Ok(bytes));
    Quantity(spelled.cloned().unwrap_or_else(|| quantity(bytes)))
}

fn signed(number: u32) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::render::samples::Sample;

    #[test]
    fn a_size_is_spelled_as_the_resource_spells_it() {
        let zones = json!([{"name": "a"}, {"name": "b", "storage": {"size": "0.5Ti"}}]);
        let sample = Sample::of(json!({"storage": {"size": "10G"}, "zones": zones}));
        let of = |bytes| size(&sample.cluster, bytes).0;
        assert_eq!([of(10_000_000_000), of(1 << 39), of(20 << 30)], ["10G", "0.5Ti", "20Gi"]);
        let set = stateful_set(&sample.inputs(), &sample.zones[0], 1, 0, 10_000_000_000);
        let claim = set.spec.unwrap().volume_claim_templates.unwrap().remove(0).spec.unwrap();
        assert_eq!(claim.resources.unwrap().requests.unwrap()["storage"].0, "10G");
    }

    #[test]
    fn sizes_are_written_as_kubernetes_would() {
        for (bytes, text) in
            [(0, "0"), (1, "1"), (1 << 30, "1Gi"), (3 << 29, "1536Mi"), (10_000_000_000, "9765625Ki"), (7 << 60, "7Ei")]
        {
            assert_eq!(quantity(bytes), text);
            assert_eq!(dynamo_crd::quantity::bytes(text), Ok(bytes));
        }
    }
}
