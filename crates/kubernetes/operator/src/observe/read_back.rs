//! Tests that the operator reads back from rendered objects what it wrote into them.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::names;
use dynamo_operator_planner::PodId;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::ResourceExt;

use super::{Objects, min_available, retired_incarnations, views, zones::PlacementInputs};
use crate::render::{budget, retired, samples, stateful_set, template};

/// An object as the API server returns it, with numbers and quantities in its form.
fn round_trip<K: serde::Serialize + serde::de::DeserializeOwned>(object: &K) -> K {
    serde_json::from_value(serde_json::to_value(object).unwrap()).unwrap()
}

#[test]
fn a_zone_is_read_back_from_its_statefulset_its_pods_and_its_claims() {
    for (name, sample) in samples::all() {
        let inputs = sample.inputs();
        let cluster = sample.cluster.name_any();
        for (index, zone) in sample.zones.iter().enumerate() {
            let replicas = 3 + index as u32;
            let partition = 1 + index as u32;
            let bytes = zone.storage_bytes + 4096;
            let set = round_trip(&stateful_set(&inputs, zone, replicas, partition, bytes));
            let view = views::set_view(&set);
            assert_eq!((view.replicas, view.partition, view.storage_bytes), (replicas, partition, bytes), "{name}");
            assert_eq!((&view.zone, &view.template), (&zone.name, &template(&inputs)), "{name}");

            let spec = set.spec.clone().unwrap();
            let id = PodId::new(&names::stateful_set(&cluster, &zone.name), 0);
            let mut pod = Pod { metadata: spec.template.metadata.unwrap(), spec: spec.template.spec, status: None };
            pod.metadata.name = Some(id.to_string());
            assert_eq!((pod.name_any().parse(), views::pod_view(&pod).template), (Ok(id.clone()), view.template));
            let claim: PersistentVolumeClaim = spec.volume_claim_templates.unwrap().remove(0);
            assert_eq!(views::pod_of_claim(&format!("{}-{id}", claim.name_any())), Ok(id.clone()));
            assert_eq!(views::claim_view(&claim, None, &views::Machines::default()).unwrap().size_bytes, bytes);

            // Read the zone's label from the StatefulSet alone, and from a pod alone.
            let of_set = Objects { sets: [(set.name_any(), Arc::new(set))].into(), ..Objects::default() };
            let of_pod = Objects { pods: [(id, Arc::new(pod))].into(), ..Objects::default() };
            for objects in [of_set, of_pod] {
                let volumes = BTreeMap::new();
                let labels = BTreeMap::new();
                let placement = PlacementInputs { cluster: &sample.cluster, objects: &objects, volumes, labels };
                assert_eq!(placement.zone(&zone.name).unwrap().label_value, zone.label_value, "{name}");
            }
        }
    }
}

#[test]
fn numbers_and_incarnations_are_read_back_from_their_records() {
    let (_, sample) = samples::all().remove(0);
    assert_eq!(min_available(&round_trip(&budget(&sample.inputs(), 5))), Some(5));
    let incarnations = BTreeMap::from([(PodId::new("shop-a", 2), 7)]);
    let map = ConfigMap { data: Some(retired::data(&incarnations)), ..ConfigMap::default() };
    assert_eq!(retired_incarnations(Some(&round_trip(&map))).unwrap(), incarnations);
}
