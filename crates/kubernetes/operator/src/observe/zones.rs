//! The zones of a cluster, and the machines that belong to each.
//!
//! The zones come from the first source that has any: the spec, the status, the existing objects, and, for a new
//! cluster, the machines. The planner uses the same order.
//!
//! The label that selects a zone's machines is chosen once. If the resource is created again, the operator recovers the
//! label from the objects that it rendered before, or from the location of the volumes.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_crd::{
    DynamoCluster, Zone,
    names::{self, LABEL_NODE_ZONE, dns_safe},
    quantity::QuantityError,
};
use dynamo_operator_planner::{HostView, Observed, PodId, zones};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Pod, PodSpec},
};
use kube::ResourceExt;

use crate::{observe::Objects, render::PlacedZone};

/// The inputs for finding out where each zone is.
pub struct PlacementInputs<'a> {
    /// The cluster whose zones are placed.
    pub cluster: &'a DynamoCluster,
    /// The cluster's objects in Kubernetes, as they were observed.
    pub objects: &'a Objects,
    /// The pods whose volumes are tied to some machines, with the zone labels of the machines there, as far as these
    /// are known.
    pub volumes: BTreeMap<PodId, BTreeSet<String>>,
    /// The zone labels of the machines, by the zone's name. Empty if the operator may not see machines.
    pub labels: BTreeMap<String, String>,
}

impl PlacementInputs<'_> {
    /// The cluster's zones, in the order in which they are filled.
    ///
    /// # Errors
    /// A size in the spec is invalid.
    pub fn zones(&self, observed: &Observed) -> Result<Vec<PlacedZone>, QuantityError> {
        let named = &self.cluster.spec.zones;
        if !named.is_empty() {
            return named.iter().map(|zone| Ok(self.with_tie(self.zone_of_spec(zone)?))).collect();
        }
        let names = zones::discovered(&self.cluster.name_any(), observed);
        names.iter().map(|name| self.zone(name)).collect()
    }

    /// A zone of which only the name is known.
    ///
    /// # Errors
    /// A size in the spec is invalid.
    pub fn zone(&self, name: &str) -> Result<PlacedZone, QuantityError> {
        let mut zone = self.zone_of_spec(&Zone::named(name))?;
        zone.label_value = self.label_value(name);
        Ok(self.with_tie(zone))
    }

    /// Decides whether the zone's pods are *tied* to it, so that they run only on its machines. They are not as long as
    /// one of them has a volume outside. Such a pod has to run where its volume is.
    fn with_tie(&self, mut zone: PlacedZone) -> PlacedZone {
        let set = names::stateful_set(&self.cluster.name_any(), &zone.name);
        let is_unknown = |(pod, labels): (&PodId, &BTreeSet<String>)| pod.set == set && labels.is_empty();
        // If it is not known where a volume is, its pod goes on as it runs now.
        let may_be_outside =
            !self.pod_specs(&set).is_empty() && !self.is_tied(&set) && self.volumes.iter().any(is_unknown);
        zone.is_tied = !may_be_outside && self.elsewhere(&zone).is_empty();
        zone
    }

    /// The pods whose volumes are outside of the zone, if their StatefulSet is not tied to it.
    pub fn elsewhere(&self, zone: &PlacedZone) -> BTreeSet<PodId> {
        let set = names::stateful_set(&self.cluster.name_any(), &zone.name);
        let Some(label) = &zone.label_value else { return BTreeSet::new() };
        if self.is_tied(&set) {
            return BTreeSet::new();
        }
        let is_outside = |labels: &BTreeSet<String>| !labels.is_empty() && !labels.contains(label);
        let outside = self.volumes.iter().filter(|(pod, labels)| pod.set == set && is_outside(labels));
        outside.map(|(pod, _)| pod.clone()).collect()
    }

    /// Whether the pods of a StatefulSet have to run in its zone, as they were last rendered.
    fn is_tied(&self, set: &str) -> bool {
        self.pod_specs(set).into_iter().next().is_some_and(|pod| required_zone_label(pod).is_some())
    }

    /// The pod specs of a StatefulSet: its template's, if it exists, and those of its pods.
    fn pod_specs(&self, set: &str) -> Vec<&PodSpec> {
        let pods = self.objects.pods.iter().filter(|(pod, _)| pod.set == set).filter_map(|(_, pod)| pod.spec.as_ref());
        self.objects.sets.get(set).and_then(|set| pod_spec(set)).into_iter().chain(pods).collect()
    }

    fn zone_of_spec(&self, zone: &Zone) -> Result<PlacedZone, QuantityError> {
        let spec = &self.cluster.spec;
        Ok(PlacedZone {
            name: dns_safe(&zone.name),
            label_value: zone.label_value().map(str::to_owned),
            is_tied: true,
            weight: zone.weight,
            storage_bytes: spec.volume_bytes(zone)?,
            storage_class: spec.storage_class(zone).map(str::to_owned),
            seed: 0,
        })
    }

    /// A zone that its nodes are leaving. If no machine ever took a pod of this zone, its pods may run
    /// anywhere, because they have to start before they can leave.
    ///
    /// # Errors
    /// A size in the spec is invalid.
    pub fn former_zone(&self, name: &str) -> Result<PlacedZone, QuantityError> {
        let mut zone = self.zone(name)?;
        if self.never_ran(&names::stateful_set(&self.cluster.name_any(), name)) {
            zone.label_value = None;
        }
        Ok(zone)
    }

    /// StatefulSets whose pods must run in their zone, but never got a machine or a volume there.
    pub fn stranded(&self) -> BTreeSet<String> {
        let is_tied = |set: &StatefulSet| pod_spec(set).is_some_and(|pod| required_zone_label(pod).is_some());
        let stranded = self.objects.sets.iter().filter(|(name, set)| is_tied(set) && self.never_ran(name));
        stranded.map(|(name, _)| name.clone()).collect()
    }

    fn never_ran(&self, set: &str) -> bool {
        let has_machine = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
        let mut pods = self.objects.pods.iter().filter(|(pod, _)| pod.set == set);
        !pods.any(|(_, pod)| has_machine(pod)) && !self.volumes.keys().any(|pod| pod.set == set)
    }

    /// The zone's machine label. Status records an empty text if the zone's pods may run on any machine. Older
    /// releases also recorded that for a resource that was created again, so the objects that were rendered before
    /// are asked, too.
    fn label_value(&self, name: &str) -> Option<String> {
        let recorded = self.cluster.status.iter().flat_map(|status| &status.zones).find(|zone| zone.name == name);
        let recorded = recorded.map(|zone| zone.node_label_value.clone());
        if let Some(value) = recorded.clone().filter(|value| !value.is_empty()) {
            return Some(value);
        }

        let set = names::stateful_set(&self.cluster.name_any(), name);
        let rendered = self.pod_specs(&set);
        if let Some(value) = rendered.iter().find_map(|pod| required_zone_label(pod)) {
            return Some(value);
        }
        if recorded.is_some() || !rendered.is_empty() {
            return None;
        }

        // Nothing was rendered for this zone yet. Its volumes tell the label, or else its machines, or else its name.
        let volumes = self.volumes.iter().filter(|(pod, _)| pod.set == set).flat_map(|(_, labels)| labels);
        Some(volumes.chain(self.labels.get(name)).next().cloned().unwrap_or_else(|| name.to_owned()))
    }
}

/// The number of a zone's lowest member. Without a ring, its StatefulSet or its claims tell.
pub fn seed(observed: &Observed, set: &str) -> u32 {
    let member = observed.ring.iter().flat_map(|ring| ring.members.keys()).find(|pod| pod.set == set);
    let with_disk = || observed.claims_of(set).find(|(_, claim)| claim.is_in_use()).map(|(pod, _)| pod);
    let start = || observed.sets.get(set).map_or(0, |set| set.start);
    member.or_else(with_disk).map_or_else(start, |pod| pod.ordinal)
}

fn pod_spec(set: &StatefulSet) -> Option<&PodSpec> {
    set.spec.as_ref()?.template.spec.as_ref()
}

/// The zone label that a pod requires of its machine. `render/pod.rs` writes it as a node selector, and a person may
/// have moved it to the node affinity.
fn required_zone_label(pod: &PodSpec) -> Option<String> {
    let selected = pod.node_selector.as_ref().and_then(|labels| labels.get(LABEL_NODE_ZONE)).cloned();
    selected.or_else(|| {
        let affinity = pod.affinity.as_ref()?.node_affinity.as_ref()?;
        let terms = &affinity.required_during_scheduling_ignored_during_execution.as_ref()?.node_selector_terms;
        let mut rules = terms.iter().flat_map(|term| term.match_expressions.iter().flatten());
        rules.find(|rule| rule.key == LABEL_NODE_ZONE && rule.operator == "In")?.values.as_ref()?.first().cloned()
    })
}

/// Gives each machine the name of the zone that asks for its label. A zone without a label gets an imaginary machine,
/// which stands for any.
pub fn hosts(mut hosts: BTreeMap<String, HostView>, cluster: &DynamoCluster) -> BTreeMap<String, HostView> {
    let zone_by_label: BTreeMap<String, String> = cluster
        .spec
        .zones
        .iter()
        .filter_map(|zone| Some((dns_safe(zone.label_value()?), dns_safe(&zone.name))))
        .collect();
    for host in hosts.values_mut() {
        if let Some(name) = host.zone.as_ref().and_then(|zone| zone_by_label.get(zone)) {
            host.zone = Some(name.clone());
        }
    }
    if !hosts.is_empty() {
        let closed = hosts.values().all(|host| host.closed);
        for zone in cluster.spec.zones.iter().filter(|zone| zone.label_value().is_none()) {
            // No real machine has a name like this.
            let any = HostView { zone: Some(dns_safe(&zone.name)), closed, ..HostView::default() };
            hosts.insert(format!("(any machine for {})", zone.name), any);
        }
    }
    hosts
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dynamo_crd::{DynamoClusterSpec, status::ZoneStatus};
    use serde_json::{Value, json};

    use super::*;
    use crate::render::{samples::Sample, stateful_set};

    fn cluster(zones: Vec<Zone>) -> DynamoCluster {
        DynamoCluster::new("c", DynamoClusterSpec { zones, ..DynamoClusterSpec::default() })
    }

    fn host(zone: &str) -> HostView {
        HostView { zone: Some(dns_safe(zone)), ..HostView::default() }
    }

    #[test]
    fn machines_stand_in_the_zone_that_asks_for_their_label() {
        let mut east = Zone::named("east");
        east.node_label_value = Some("EU_1".into());
        let found = hosts([("one".to_owned(), host("EU_1"))].into(), &cluster(vec![east]));
        assert_eq!(found["one"].zone.as_deref(), Some("east"));
    }

    #[test]
    fn a_zone_without_a_label_has_a_machine_wherever_there_is_one() {
        let mut any = Zone::named("a");
        any.node_label_value = Some(String::new());
        let spec = cluster(vec![any]);
        let of = |closed: bool| {
            let found = hosts([("one".to_owned(), HostView { closed, ..HostView::default() })].into(), &spec);
            found.values().find(|host| host.zone.as_deref() == Some("a")).map(|host| host.closed)
        };
        assert_eq!((of(false), of(true)), (Some(false), Some(true)));
        assert!(hosts(BTreeMap::new(), &spec).is_empty());
    }

    fn placement<'a>(cluster: &'a DynamoCluster, objects: &'a Objects) -> PlacementInputs<'a> {
        PlacementInputs { cluster, objects, volumes: BTreeMap::new(), labels: BTreeMap::new() }
    }

    #[test]
    fn zones_are_those_of_the_machines_at_the_founding_and_the_recorded_ones_from_then_on() {
        let spec = cluster(vec![]);
        let objects = Objects::default();
        let labels = [("b".to_owned(), "b".to_owned()), (dns_safe("EU_1"), "EU_1".to_owned())].into();
        let placement = PlacementInputs { labels, ..placement(&spec, &objects) };
        let closed = HostView { closed: true, ..host("control-plane") };
        let hosts = [("one", host("b")), ("two", host("EU_1")), ("three", host("b")), ("four", closed)];
        let hosts = hosts.map(|(name, host)| (name.to_owned(), host)).into();
        let mut observed = Observed { hosts: Some(hosts), ..Observed::default() };
        let found = placement.zones(&observed).unwrap();
        let names: Vec<_> = found.iter().map(|zone| (zone.name.clone(), zone.label_value.clone())).collect();
        assert_eq!(names, [("b".into(), Some("b".into())), (dns_safe("EU_1"), Some("EU_1".into()))]);
        observed.recorded_zones = vec!["b".to_owned()];
        assert_eq!(placement.zones(&observed).unwrap().len(), 1);
    }

    /// A zone for which every source gives another value, so that the test sees which one was used.
    fn pod_specs(label: &str) -> (DynamoCluster, Arc<StatefulSet>, Arc<Pod>) {
        let sample = Sample::of(json!({"zones": [{"name": "east", "nodeLabelValue": label}]}));
        let set = stateful_set(&sample.inputs(), &sample.zones[0], 1, 0, 1 << 30);
        let mut pod = Pod { spec: set.spec.clone().unwrap().template.spec, ..Pod::default() };
        pod.spec.as_mut().unwrap().node_name = Some("one".to_owned());
        // The resource was deleted without its objects and created again, and names no zones.
        let mut cluster = sample.cluster;
        cluster.spec.zones.clear();
        (cluster, Arc::new(set), Arc::new(pod))
    }

    #[test]
    fn a_zone_keeps_its_label_whatever_of_it_is_left() {
        let id = PodId::new("shop-east", 0);
        for (label, expected) in [("EU_1", Some("EU_1")), ("", None)] {
            let (mut cluster, set, pod) = pod_specs(label);
            let sets = BTreeMap::from([("shop-east".to_owned(), set)]);
            let pods = BTreeMap::from([(id.clone(), pod)]);
            let of = |cluster: &DynamoCluster, objects: Objects| {
                placement(cluster, &objects).zone("east").unwrap().label_value
            };
            assert_eq!(of(&cluster, Objects { sets: sets.clone(), ..Objects::default() }).as_deref(), expected);
            assert_eq!(of(&cluster, Objects { pods, ..Objects::default() }).as_deref(), expected);
            // An older release recorded this when the resource was created again.
            let recorded =
                ZoneStatus { name: "east".to_owned(), node_label_value: String::new(), replicas: 0, ready_replicas: 0 };
            cluster.status.get_or_insert_default().zones = vec![recorded];
            assert_eq!(of(&cluster, Objects { sets, ..Objects::default() }).as_deref(), expected);
        }
        let (cluster, ..) = pod_specs("EU_1");
        let objects = Objects::default();
        let volumes = BTreeMap::from([(id, BTreeSet::from(["EU_1".to_owned()]))]);
        let zone = PlacementInputs { volumes, ..placement(&cluster, &objects) }.zone("east").unwrap();
        assert_eq!(zone.label_value.as_deref(), Some("EU_1"));
    }

    /// A node could not start in its zone and started elsewhere. Then its zone was named again.
    #[test]
    fn who_has_a_volume_outside_of_its_zone_runs_where_it_is() {
        let id = PodId::new("shop-east", 0);
        let placed = |rendered_for: &str, labels: &[&str]| {
            let (mut cluster, set, _) = pod_specs(rendered_for);
            cluster.spec.zones = vec![Zone::named("east")];
            let objects = Objects { sets: [("shop-east".to_owned(), set)].into(), ..Objects::default() };
            let labels = labels.iter().map(|label| (*label).to_owned()).collect();
            let placement = PlacementInputs { volumes: [(id.clone(), labels)].into(), ..placement(&cluster, &objects) };
            let zone = placement.zones(&Observed::default()).unwrap().remove(0);
            (zone.is_tied, placement.elsewhere(&zone).len())
        };
        assert_eq!(placed("", &["west"]), (false, 1));
        assert_eq!(placed("", &["west", "east"]), (true, 0), "it is reached from both");
        assert_eq!(placed("", &[]), (false, 0), "nobody knows where it is");
        assert_eq!(placed("east", &[]), (true, 0));
        assert_eq!(placed("east", &["west"]), (true, 0), "a machine's label that changes restarts nobody");
    }

    #[test]
    fn a_zone_is_read_from_the_affinity_as_well() {
        let (cluster, set, _) = pod_specs("EU_1");
        let mut moved = serde_json::to_value(&*set).unwrap();
        let pod = &mut moved["spec"]["template"]["spec"];
        let rule = json!({"key": LABEL_NODE_ZONE, "operator": "In", "values": [pod["nodeSelector"][LABEL_NODE_ZONE]]});
        pod["nodeSelector"] = Value::Null;
        pod["affinity"]["nodeAffinity"] = json!({"requiredDuringSchedulingIgnoredDuringExecution":
            {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}});
        let set = Arc::new(serde_json::from_value(moved).unwrap());
        let objects = Objects { sets: [("shop-east".to_owned(), set)].into(), ..Objects::default() };
        assert_eq!(placement(&cluster, &objects).zone("east").unwrap().label_value.as_deref(), Some("EU_1"));
    }

    #[test]
    fn a_zone_that_is_left_and_was_never_entered_is_anywhere() {
        let (cluster, set, pod) = pod_specs("EU_1");
        let id = PodId::new("shop-east", 0);
        let mut waiting = Pod::clone(&pod);
        waiting.spec.as_mut().unwrap().node_name = None;
        let objects = |pod: Arc<Pod>| Objects {
            sets: [("shop-east".to_owned(), set.clone())].into(),
            pods: [(id.clone(), pod)].into(),
            ..Objects::default()
        };
        let never = objects(Arc::new(waiting));
        let once = objects(pod);
        assert_eq!(placement(&cluster, &never).former_zone("east").unwrap().label_value, None);
        assert_eq!(placement(&cluster, &never).stranded(), BTreeSet::from(["shop-east".to_owned()]));
        assert_eq!(placement(&cluster, &once).former_zone("east").unwrap().label_value.as_deref(), Some("EU_1"));
        assert!(placement(&cluster, &once).stranded().is_empty());
        // It has a volume there, and will find it again.
        let volumes = BTreeMap::from([(id.clone(), BTreeSet::new())]);
        let bound = PlacementInputs { volumes, ..placement(&cluster, &never) };
        assert!(bound.stranded().is_empty() && bound.former_zone("east").unwrap().label_value.is_some());
    }
}
