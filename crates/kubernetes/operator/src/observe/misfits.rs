//! Finds the pods that could not start again where they are, if they were created from the spec now.
//!
//! It follows the scheduler's rules for labels, taints and volumes. It does not know whether a machine has room: the
//! planner finds that out with a pod.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{PodOverrides, names::LABEL_NODE_ZONE};
use dynamo_operator_planner::{Mark, Misfit, Observed, PodId};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use kube::ResourceExt;

use super::{Objects, machines};
use crate::render::{ANNOTATION_PLACEMENT, PlacedZone, placement};

/// What the misfits are found from.
pub struct MisfitInputs<'a> {
    /// What the spec says about pods.
    pub spec: &'a PodOverrides,
    /// The machines. `None`: the operator may not read them.
    pub machines: Option<&'a BTreeMap<String, Arc<Node>>>,
    /// The volumes, likewise.
    pub volumes: Option<&'a BTreeMap<String, Arc<PersistentVolume>>>,
    /// The wall clock, in seconds.
    pub now_s: u64,
}

impl MisfitInputs<'_> {
    /// The misfits among the pods that have a volume. `zones` are those of the StatefulSets.
    pub fn misfits(
        &self,
        objects: &Objects,
        observed: &Observed,
        zones: &BTreeMap<String, &PlacedZone>,
    ) -> BTreeMap<PodId, Misfit> {
        let mut misfits = BTreeMap::new();
        for (id, claim) in &objects.claims {
            let name = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()).filter(|name| !name.is_empty());
            let Some(name) = name else { continue };
            let pod = objects.pods.get(id).map(Arc::as_ref);
            let misfit = match (self.machines, self.volumes.and_then(|volumes| volumes.get(name)), pod) {
                (Some(machines), Some(volume), _) => {
                    let zone = zones.get(&id.set).filter(|zone| zone.is_tied);
                    self.among(machines, volume, pod, zone.and_then(|zone| zone.label_value.as_ref()))
                }
                (_, _, Some(pod)) => self.may_exclude(pod).then_some(Misfit::Volume),
                // The volume may be from before the last edit. It has no data, so a new one costs nothing.
                _ if observed.claims[id].mark == Some(Mark::NeverJoined) => Some(Misfit::Volume),
                _ => None,
            };
            misfits.extend(misfit.map(|misfit| (id.clone(), misfit)));
        }
        misfits
    }

    fn among(
        &self,
        machines: &BTreeMap<String, Arc<Node>>,
        volume: &PersistentVolume,
        pod: Option<&Pod>,
        zone_label: Option<&String>,
    ) -> Option<Misfit> {
        let mut suitable: Vec<&Node> =
            machines.values().map(Arc::as_ref).filter(|machine| machines::reaches(machine, volume)).collect();
        if suitable.is_empty() {
            // Its machines are gone, whatever the spec says.
            return None;
        }
        let spec = self.as_admitted(pod);
        suitable.retain(|machine| {
            let is_in_zone = zone_label.is_none() || machine.labels().get(LABEL_NODE_ZONE) == zone_label;
            is_in_zone && machines::suits(machine, &spec)
        });
        if suitable.is_empty() {
            return Some(Misfit::Volume);
        }
        suitable.retain(|machine| machines::is_open(machine, self.now_s));
        if suitable.is_empty() {
            return Some(Misfit::Closed);
        }
        let host = pod?.spec.as_ref()?.node_name.as_ref()?;
        suitable.iter().all(|machine| machine.name_any() != *host).then_some(Misfit::Machine)
    }

    /// The spec with the tolerations that admission plugins would add. A pod shows them, unless it was created with
    /// tolerations that the spec may have lost since.
    fn as_admitted(&self, pod: Option<&Pod>) -> PodOverrides {
        let mut spec = self.spec.clone();
        if let Some(pod) = pod
            && !self.was_placed_otherwise(pod)
        {
            spec.tolerations.extend(pod.spec.iter().flat_map(|pod| pod.tolerations.iter().flatten().cloned()));
        }
        spec
    }

    fn was_placed_otherwise(&self, pod: &Pod) -> bool {
        pod.annotations().get(ANNOTATION_PLACEMENT).is_some_and(|former| Some(former) != placement(self.spec).as_ref())
    }

    /// Whether the spec asks more of a machine than a pod did. Without seeing the machine, that may exclude it.
    fn may_exclude(&self, pod: &Pod) -> bool {
        let Some(present) = &pod.spec else { return false };
        if pod.annotations().get(ANNOTATION_PLACEMENT) == placement(self.spec).as_ref() {
            return false;
        }
        let selected = present.node_selector.clone().unwrap_or_default();
        let selects_more = self.spec.node_selector.iter().any(|(key, value)| selected.get(key) != Some(value));
        let required = machines::required_nodes(self.spec.affinity.as_ref());
        let requires_other = required.is_some() && required != machines::required_nodes(present.affinity.as_ref());
        let mut tolerations = present.tolerations.iter().flatten();
        let tolerates_less = self.was_placed_otherwise(pod)
            && tolerations.any(|former| !machines::is_transient(former) && !self.spec.tolerations.contains(former));
        selects_more || requires_other || tolerates_less
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::render::{samples::Sample, stateful_set};

    fn parsed<T: serde::de::DeserializeOwned>(json: Value) -> T {
        serde_json::from_value(json).unwrap()
    }

    /// A pod of zone a that was rendered from this `podTemplate`, on the machine `old`.
    fn pod(template: &Value) -> Pod {
        let sample = Sample::of(json!({"podTemplate": template}));
        let template = stateful_set(&sample.inputs(), &sample.zones[0], 1, 0, 1 << 30).spec.unwrap().template;
        let mut pod = Pod { metadata: template.metadata.unwrap(), spec: template.spec, status: None };
        pod.spec.as_mut().unwrap().node_name = Some("old".to_owned());
        pod
    }

    /// The misfit of a pod whose volume needs this label, among the machines `old` and `new` of zone a, and `far`.
    fn misfit(pod: &Pod, spec: &Value, volume_needs: (&str, &str), spec_of_old: &Value) -> Option<Misfit> {
        let machine = |name: &str, zone: &str, spec: &Value| {
            let labels = json!({"pool": name, LABEL_NODE_ZONE: zone});
            (name.to_owned(), Arc::new(parsed(json!({"metadata": {"name": name, "labels": labels}, "spec": spec}))))
        };
        let machines =
            [machine("old", "a", spec_of_old), machine("new", "a", &json!({})), machine("far", "b", &json!({}))];
        let rule = json!({"key": volume_needs.0, "operator": "In", "values": [volume_needs.1]});
        let affinity = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}});
        let volume = parsed(json!({"spec": {"nodeAffinity": affinity}}));
        let inputs = MisfitInputs { spec: &parsed(spec.clone()), machines: None, volumes: None, now_s: 0 };
        inputs.among(&machines.into(), &volume, Some(pod), Some(&"a".to_owned()))
    }

    const LOCAL: (&str, &str) = ("pool", "old");
    const ZONAL: (&str, &str) = (LABEL_NODE_ZONE, "a");

    #[test]
    fn a_local_volume_has_to_move_and_a_zonal_one_follows() {
        let pod = pod(&json!({}));
        let cordoned = json!({"unschedulable": true});
        for (pool, machine, local, zonal) in [
            ("old", &json!({}), None, None),
            ("new", &json!({}), Some(Misfit::Volume), Some(Misfit::Machine)),
            ("far", &json!({}), Some(Misfit::Volume), Some(Misfit::Volume)),
            ("missing", &json!({}), Some(Misfit::Volume), Some(Misfit::Volume)),
            ("old", &cordoned, Some(Misfit::Closed), Some(Misfit::Closed)),
            ("new", &cordoned, Some(Misfit::Volume), Some(Misfit::Machine)),
        ] {
            let spec = json!({"nodeSelector": {"pool": pool}});
            assert_eq!(misfit(&pod, &spec, LOCAL, machine), local, "{pool} {machine}");
            assert_eq!(misfit(&pod, &spec, ZONAL, machine), zonal, "{pool} {machine}");
        }
        assert_eq!(misfit(&pod, &json!({}), ("pool", "deleted"), &json!({})), None);
    }

    #[test]
    fn a_toleration_that_a_webhook_adds_counts_and_one_that_the_spec_has_lost_does_not() {
        let tainted = json!({"taints": [{"key": "db", "effect": "NoSchedule"}]});
        let tolerations = json!([{"key": "db", "operator": "Exists"}]);
        let mut injected = pod(&json!({}));
        injected.spec.as_mut().unwrap().tolerations = parsed(tolerations.clone());
        assert_eq!(misfit(&injected, &json!({}), LOCAL, &tainted), None);
        let rendered = pod(&json!({"tolerations": tolerations}));
        assert_eq!(misfit(&rendered, &json!({}), LOCAL, &tainted), Some(Misfit::Volume));
    }

    #[test]
    fn without_rights_on_machines_only_a_stricter_spec_moves_a_pod() {
        let selector = |pool: &str| json!({"nodeSelector": {"pool": pool}});
        let toleration = json!({"tolerations": [{"key": "db"}]});
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "Exists"}]}]});
        let affinity = json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}});
        let none = json!({});
        for (before, after, expected) in [
            (&selector("old"), &selector("new"), true),
            (&selector("old"), &selector("old"), false),
            (&selector("old"), &none, false),
            (&none, &affinity, true),
            (&affinity, &affinity, false),
            (&none, &toleration, false),
            (&toleration, &none, true),
        ] {
            let inputs = MisfitInputs { spec: &parsed(after.clone()), machines: None, volumes: None, now_s: 0 };
            assert_eq!(inputs.may_exclude(&pod(before)), expected, "{before} to {after}");
        }
    }
}
