//! Decides on a cluster's zones, and how many nodes each has.

use std::{collections::BTreeSet, ops::Range};

use crate::{
    action::{Action, Plan},
    founding,
    inputs::Inputs,
    moves::{self, Step},
    names::PodId,
    observed::{HostView, Observed},
    volumes,
    wanted::{Wanted, ZoneWanted},
    why::Why,
};

/// The wanted shape of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    /// The cluster's name.
    pub cluster: String,
    /// The zones that are in use.
    pub zones: Vec<Zone>,
}

/// A zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    /// The zone's name, without that of the cluster.
    pub name: String,
    /// The name of its StatefulSet.
    pub set: String,
    /// The weight of each of its nodes.
    pub weight: u32,
    /// How many nodes it has.
    pub count: u32,
    /// The size to which each volume grows.
    pub storage_bytes: u64,
    /// The size of a successor's volume. It is larger if a present volume is.
    pub new_volume_bytes: u64,
    /// The storage class of its volumes. `None`: any.
    pub storage_class: Option<String>,
    /// The numbers of the pods that are wanted in the ring.
    pub members: Range<u32>,
    /// The numbers of the pods that are to run: the members, and one more while a successor or a scout starts.
    pub pods: Range<u32>,
    /// How far its move is, if one of its pods has to move.
    pub(crate) step: Option<Step>,
    /// A pod that is to run, but not on the claim that it has. `members` and `pods` end before it.
    pub obstacle: Option<PodId>,
}

impl Shape {
    /// The zone of a StatefulSet. `None`: the cluster does not use that zone any more.
    pub fn zone(&self, set: &str) -> Option<&Zone> {
        self.zones.iter().find(|zone| zone.set == set)
    }

    /// The numbers of the pods that a StatefulSet is to run.
    pub fn pods(&self, set: &str) -> Range<u32> {
        self.zone(set).map_or(0..0, |zone| zone.pods.clone())
    }

    /// Whether a pod is to run.
    pub fn runs(&self, pod: &PodId) -> bool {
        self.pods(&pod.set).contains(&pod.ordinal)
    }

    /// Whether a pod is wanted in the ring.
    pub fn wants(&self, pod: &PodId) -> bool {
        self.zone(&pod.set).is_some_and(|zone| zone.members.contains(&pod.ordinal))
    }

    /// The names of all StatefulSets: first those of the zones, then those of which anything is left.
    pub fn sets(&self, observed: &Observed) -> Vec<String> {
        let mut sets: Vec<String> = self.zones.iter().map(|zone| zone.set.clone()).collect();
        let mut others: BTreeSet<&String> = observed.sets.keys().collect();
        others.extend(observed.pods.keys().map(|pod| &pod.set));
        others.extend(observed.claims.keys().map(|pod| &pod.set));
        others.extend(observed.ring.iter().flat_map(|ring| ring.members.keys()).map(|pod| &pod.set));
        let founders = founding::unstarted_zones(observed).map(|zone| set_of(&self.cluster, zone)).collect::<Vec<_>>();
        others.extend(&founders);
        for set in others {
            if !sets.contains(set) {
                sets.push(set.clone());
            }
        }
        sets
    }
}

/// Decides on the zones. `None`: there are none yet.
pub(crate) fn decide(inputs: Inputs<'_>, plan: &mut Plan) -> Option<Shape> {
    let Inputs { wanted, observed, .. } = inputs;
    let zones_wanted = match &wanted.zones {
        Some(zones) => zones.clone(),
        None => {
            let names = discovered(&wanted.cluster, observed);
            let zone = |name| ZoneWanted { name, weight: 1, storage_bytes: None, storage_class: None };
            names.into_iter().map(zone).collect()
        }
    };
    if zones_wanted.is_empty() {
        plan.wait(Why::NoZone);
        return None;
    }
    let names: Vec<String> = zones_wanted.iter().map(|zone| zone.name.clone()).collect();
    report_machines(wanted, observed, &names, plan);
    if observed.recorded_zones != names {
        plan.act(Action::RecordZones(names));
    }

    // The nodes are spread evenly, and the first zones get those that are left over.
    let node_count = |position: usize| {
        let position = position as u32;
        let zones = zones_wanted.len() as u32;
        wanted.replicas / zones + u32::from(position < wanted.replicas % zones)
    };
    let zone = |(position, zone): (usize, &ZoneWanted)| Zone {
        set: set_of(&wanted.cluster, &zone.name),
        name: zone.name.clone(),
        weight: zone.weight,
        count: node_count(position),
        storage_bytes: zone.storage_bytes.unwrap_or(wanted.storage.size_bytes),
        storage_class: zone.storage_class.clone().or(wanted.storage.class.clone()),
        // `volumes` and `moves` decide on the rest.
        new_volume_bytes: 0,
        members: 0..0,
        pods: 0..0,
        step: None,
        obstacle: None,
    };
    let zones = zones_wanted.iter().enumerate().map(zone).collect();
    let mut shape = Shape { cluster: wanted.cluster.clone(), zones };
    volumes::decide(inputs, &mut shape);
    moves::decide(inputs, &mut shape);
    Some(shape)
}

/// The name of a zone's StatefulSet.
fn set_of(cluster: &str, zone: &str) -> String {
    format!("{cluster}-{zone}")
}

/// The zones of a cluster whose spec names none. Normally these are the zones that its status records.
pub fn discovered(cluster: &str, observed: &Observed) -> Vec<String> {
    if !observed.recorded_zones.is_empty() {
        return observed.recorded_zones.clone();
    }

    // The record is lost if the resource was deleted without its objects, and created again. The zones are then those
    // with a StatefulSet, a pod or a volume in use.
    let pods = observed.pods.iter().filter(|(_, pod)| !pod.deleting).map(|(pod, _)| pod);
    let claims = observed.claims.iter().filter(|(_, claim)| claim.is_in_use());
    let of_set = |pod: &PodId| pod.set.strip_prefix(&format!("{cluster}-")).map(str::to_owned);
    let mut zones: BTreeSet<String> = observed.sets.values().map(|set| set.zone.clone()).collect();
    zones.extend(pods.filter_map(of_set));
    zones.extend(claims.filter_map(|(pod, _)| of_set(pod)));
    if observed.sets.is_empty() {
        // Pods and volumes may be missing, too.
        zones.extend(observed.founders.iter().flat_map(|founders| founders.zones.keys().cloned()));
    }

    // A new cluster takes the zones of the machines that take its pods, because the first ring begins only when all
    // members have started.
    if zones.is_empty() && observed.founders.is_none() {
        zones = of_hosts(observed, is_open);
        if zones.is_empty() {
            // Their pool may be scaled to zero, and an autoscaler acts only on pods that wait.
            zones = of_hosts(observed, |_| true);
        }
    }
    zones.into_iter().collect()
}

fn is_open(host: &HostView) -> bool {
    !host.closed
}

/// The zones of the machines that `counts` accepts.
fn of_hosts(observed: &Observed, counts: impl Fn(&HostView) -> bool) -> BTreeSet<String> {
    let hosts = observed.hosts.iter().flat_map(|hosts| hosts.values()).filter(|host| counts(host));
    hosts.filter_map(|host| host.zone.clone()).collect()
}

/// Reports where the machines and the volumes do not fit the zones.
fn report_machines(wanted: &Wanted, observed: &Observed, names: &[String], plan: &mut Plan) {
    let is_wanted = |pod: &&PodId| names.iter().any(|name| set_of(&wanted.cluster, name) == pod.set);
    let elsewhere: Vec<PodId> = observed.elsewhere.iter().filter(is_wanted).cloned().collect();
    if !elsewhere.is_empty() {
        plan.wait(Why::VolumesElsewhere { pods: elsewhere });
    }
    if observed.hosts.is_none() {
        return;
    }
    let with_machines = of_hosts(observed, |_| true);
    let open = of_hosts(observed, is_open);
    // If a zone's only machine is cordoned while its pods keep running, nothing is missing yet.
    let runs = |zone: &str| observed.pods_of(&set_of(&wanted.cluster, zone)).any(|(_, pod)| pod.host.is_some());
    for zone in names.iter().filter(|name| !open.contains(*name)) {
        if !with_machines.contains(zone) {
            plan.wait(Why::NoHostIn { zone: zone.clone() });
        } else if !runs(zone) {
            plan.wait(Why::ZoneClosed { zone: zone.clone() });
        }
    }
    if wanted.zones.is_none() {
        for zone in open.into_iter().filter(|zone| !names.contains(zone)) {
            plan.wait(Why::NewZone { zone });
        }
    }
}
