//! Observes Kubernetes and the ring for the planner. Nothing is written or decided here.
//!
//! - `views`: single objects, as the planner needs them.
//! - `founding`: what was decided when the cluster was founded.
//! - `nodes`: what the nodes say about the ring.
//! - `wanted`: what the resource asks for.
//! - `zones`: the cluster's zones, and where its volumes are.
//! - `machines`: which machines take the cluster's pods.
//! - `misfits`: which pods could not start again where they are.
//! - `memory`: whether a node's memory limit is enough.
//! - `clash`: whether another cluster uses the same names.

mod clash;
mod founding;
mod machines;
mod memory;
mod misfits;
mod nodes;
#[cfg(test)]
mod read_back;
mod views;
mod wanted;
mod zones;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

use dynamo_crd::{DynamoCluster, names, quantity::QuantityError};
use dynamo_operator_planner::{
    ClaimView, Founders, HostView, Misfit, Observed, PodId, Wanted,
    disruption_slot::SlotRecord,
    record::{self, RecordError},
};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, Node, PersistentVolumeClaim, Pod},
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use kube::{Resource, ResourceExt};

use crate::{
    authority::{AuthorityError, ClientAuthentication},
    backups::{archiver, restore::Record},
    caches::Missing,
    context::{ClusterId, Context, id_of},
    old_release::{self, TooOld},
    render::{CONTAINER, PlacedZone, Release, RenderInputs, retired},
    ring::{ForeignMemberError, Nodes, RingResponse, Security, Target},
};

pub use views::{ANNOTATION_LEFT, host_view, is_ready, owns_template, pod_of_claim};

/// The founders' annotation with the nodes' name for their cluster.
pub const ANNOTATION_NAME: &str = "dynamo-k8s.io/cluster-name";
/// The founders' annotation with the release that the cluster was founded with.
pub const ANNOTATION_VERSION: &str = "dynamo-k8s.io/version";
/// The founders' annotation with the uid of the resource that they were recorded for.
pub const ANNOTATION_UID: &str = "dynamo-k8s.io/founded-for";

/// One observation of a cluster.
#[derive(Debug)]
pub struct Observation {
    /// When the observation began. Nothing that was decided by it is sent more than five seconds later.
    pub started_at: Instant,
    /// What the resource asks for.
    pub wanted: Wanted,
    /// What exists.
    pub observed: Observed,
    /// The zones, in the order in which they are filled.
    pub zones: Vec<PlacedZone>,
    /// Zones that the cluster is leaving.
    pub former_zones: Vec<PlacedZone>,
    /// The nodes' name for their cluster.
    pub cluster_name: String,
    /// This operator's release, with the version that the cluster was founded with.
    pub release: Release,
    /// The founders. Empty if they are not recorded yet.
    pub founders: Founders,
    /// What the founders' record says about a restore.
    pub restore: Record,
    /// What the nodes answered about the ring, and which node answered.
    pub ring: Option<RingResponse>,
    /// The nodes that can be asked.
    pub targets: Vec<Target>,
    /// The cluster's certificate authorities.
    pub authority: crate::authority::ObservedAuthorities,
    /// How to connect to the nodes.
    pub security: Security,
    /// The objects that all this was read from.
    pub objects: Objects,
}

/// The objects of a cluster, as the caches have them.
#[derive(Debug, Default)]
pub struct Objects {
    /// StatefulSets by name.
    pub sets: BTreeMap<String, Arc<StatefulSet>>,
    /// Pods.
    pub pods: BTreeMap<PodId, Arc<Pod>>,
    /// Claims by the pods that they are for.
    pub claims: BTreeMap<PodId, Arc<PersistentVolumeClaim>>,
    /// The record of the first ring's members.
    pub founders: Option<Arc<ConfigMap>>,
    /// The record of the disruption slot.
    pub slot: Option<Arc<ConfigMap>>,
    /// The list of incarnations that left.
    pub retired: Option<Arc<ConfigMap>>,
    /// The disruption budget.
    pub budget: Option<Arc<PodDisruptionBudget>>,
}

/// Why a cluster could not be observed. Nothing was done.
#[derive(Debug, thiserror::Error)]
pub enum ObserveError {
    /// The objects of a kind are not known.
    #[error(transparent)]
    Missing(#[from] Missing),
    /// A record can't be read.
    #[error("{object}: {source}")]
    Record {
        /// The object with the record.
        object: String,
        /// What is wrong with it.
        source: RecordError,
    },
    /// The ring has a member that is no pod.
    #[error(transparent)]
    ForeignNode(#[from] ForeignMemberError),
    /// A size in the spec is invalid.
    #[error(transparent)]
    Size(#[from] QuantityError),
    /// Another cluster uses a name that this one needs.
    #[error("{0}; nothing was done")]
    Clash(names::Clash),
    /// The nodes are, or would be, of a release that this operator does not manage.
    #[error(transparent)]
    TooOld(#[from] TooOld),
    /// Certificates can't be read.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
}

impl Observation {
    /// What the cluster's objects are rendered from, with nothing that an API server may lack.
    pub fn inputs<'a>(&'a self, cluster: &'a DynamoCluster) -> RenderInputs<'a> {
        RenderInputs {
            cluster,
            name: &self.cluster_name,
            zones: &self.zones,
            founders: &self.founders,
            release: &self.release,
            service_monitors: false,
            traffic_distribution: false,
            restoring: self.restore == Record::Pending,
        }
    }

    /// The nodes that could be asked at the time of this observation.
    pub fn nodes<'a>(&self, context: &'a Context, cluster: &DynamoCluster) -> Nodes<'a> {
        context.rings.nodes(id_of(cluster), self.targets.clone(), self.security.clone())
    }

    /// A zone by its name, whether it is wanted or being left.
    pub fn zone(&self, zone: &str) -> Option<&PlacedZone> {
        self.zones.iter().chain(&self.former_zones).find(|placed| placed.name == zone)
    }
}

/// Observes a cluster, from the caches and by asking its nodes.
///
/// # Errors
/// The cluster can't be observed. The error says why.
pub async fn observe(context: &Context, cluster: &DynamoCluster) -> Result<Observation, ObserveError> {
    let started_at = Instant::now();
    let id = id_of(cluster);
    let (namespace, name) = &id;
    context.caches.are_known(namespace)?;
    let objects = cached_objects(context, &id, cluster);
    old_release::check_running(images(&objects))?;

    let mut observed = observe_kubernetes(context, cluster, &objects)?;
    // Only a cluster that is about to hibernate waits for its archiver, and asking costs requests.
    if cluster.spec.maintenance.hibernate && observed.sets.values().any(|set| set.replicas > 0) {
        observed.archiver = archiver::of_cluster(context, cluster).await;
    }

    let placement = placement_inputs(context, cluster, &objects);
    observed.stranded = placement.stranded();
    let mut zones = placement.zones(&observed)?;
    observed.elsewhere = zones.iter().flat_map(|zone| placement.elsewhere(zone)).collect();
    if let Some(clash) = clash::with_an_older(cluster, &zones, context.caches.clusters.within(namespace).into_iter()) {
        return Err(ObserveError::Clash(clash));
    }

    // The ConfigMap may exist and not count, if an earlier cluster of this name has left it.
    let is_founded = observed.founders.is_some();
    let founders_record = if is_founded { objects.founders.as_deref() } else { None };
    let cluster_name = founding::cluster_name(cluster, founders_record);
    let release = founding::release(context, cluster, founders_record);
    old_release::check_wanted(&release.image(&cluster.spec))?;
    if old_release::asks_for_0_5(cluster) && crate::declared::has_policies(context, &id) {
        return Err(old_release::TooOld::WantedWithPolicies.into());
    }

    let authority = context.authority.observe(cluster).await?;
    let wall_s = context.clock.now_s();
    observed.authorities = context.authority.observed(cluster, &authority, wall_s);
    let founded_as = is_founded.then_some(cluster_name.as_str());
    let (targets, security) = match context.authority.credentials(cluster, founded_as, &authority, wall_s).await? {
        ClientAuthentication::Tls(credentials) => {
            (nodes::targets(&id, &objects.pods), Some(credentials.config.clone()))
        }
        ClientAuthentication::Plaintext => (nodes::targets(&id, &objects.pods), None),
        // Without a certificate the operator asks no node: the nodes would refuse plaintext.
        ClientAuthentication::NotYet => (Vec::new(), None),
    };
    let nodes = context.rings.nodes(id.clone(), targets.clone(), security.clone());
    let ring = nodes::observe_ring(&nodes, &mut observed).await?;

    let mut former_zones = Vec::new();
    for zone in zones_in_use(name, &observed) {
        if zones.iter().all(|wanted| wanted.name != zone) {
            former_zones.push(placement.former_zone(&zone)?);
        }
    }

    for zone in &mut zones {
        zone.seed = zones::seed(&observed, &names::stateful_set(name, &zone.name));
    }
    observed.misfits = observe_misfits(context, cluster, &objects, &observed, zones.iter().chain(&former_zones));

    let founders = observed.founders.clone().unwrap_or_default();
    let wanted = wanted::wanted(&RenderInputs {
        cluster,
        name: &cluster_name,
        zones: &zones,
        founders: &founders,
        release: &release,
        service_monitors: false,
        traffic_distribution: false,
        restoring: false,
    })?;
    Ok(Observation {
        started_at,
        wanted,
        observed,
        zones,
        former_zones,
        cluster_name,
        release,
        founders,
        restore: Record::of(context, cluster, founders_record),
        ring,
        targets,
        authority,
        security,
        objects,
    })
}

fn observe_misfits<'a>(
    context: &Context,
    cluster: &DynamoCluster,
    objects: &Objects,
    observed: &Observed,
    zones: impl Iterator<Item = &'a PlacedZone>,
) -> BTreeMap<PodId, Misfit> {
    let machines = context.caches.machines.all();
    let volumes = context.caches.volumes.all();
    let inputs = misfits::MisfitInputs {
        spec: &cluster.spec.pod_template,
        machines: machines.as_ref(),
        volumes: volumes.as_ref(),
        now_s: context.clock.now_s(),
    };
    let by_set = zones.map(|zone| (names::stateful_set(&cluster.name_any(), &zone.name), zone));
    inputs.misfits(objects, observed, &by_set.collect())
}

fn placement_inputs<'a>(
    context: &Context,
    cluster: &'a DynamoCluster,
    objects: &'a Objects,
) -> zones::PlacementInputs<'a> {
    let machines = context.caches.machines.all().unwrap_or_default();
    let volumes = context.caches.volumes.all();
    let volume_labels = |(pod, claim): (&PodId, &Arc<PersistentVolumeClaim>)| {
        let name = claim.spec.as_ref()?.volume_name.as_ref().filter(|name| !name.is_empty())?;
        let volume_labels = match volumes.as_ref().and_then(|volumes| volumes.get(name)) {
            Some(volume) => views::zone_labels_of(volume, &machines)?,
            // The volume exists, and the operator can't see where it is.
            None => BTreeSet::new(),
        };
        Some((pod.clone(), volume_labels))
    };
    zones::PlacementInputs {
        cluster,
        objects,
        volumes: objects.claims.iter().filter_map(volume_labels).collect(),
        labels: machines.values().filter_map(zone_label).collect(),
    }
}

/// The images of the nodes in all pods and StatefulSets.
fn images(objects: &Objects) -> impl Iterator<Item = &String> {
    let of_sets = objects.sets.values().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
    let pods = objects.pods.values().filter_map(|pod| pod.spec.as_ref()).chain(of_sets);
    let nodes = pods.flat_map(|pod| &pod.containers).filter(|container| container.name == CONTAINER);
    nodes.filter_map(|node| node.image.as_ref())
}

/// The name of a machine's zone, and the label that it is made from.
fn zone_label(machine: &Arc<Node>) -> Option<(String, String)> {
    let label = machine.labels().get(names::LABEL_NODE_ZONE)?;
    Some((names::dns_safe(label), label.clone()))
}

/// All zones that have anything of the cluster, or should have.
fn zones_in_use(cluster: &str, observed: &Observed) -> BTreeSet<String> {
    let zone_of = |pod: &PodId| pod.set.strip_prefix(&format!("{cluster}-")).map(str::to_owned);
    let members = observed.ring.iter().flat_map(|ring| ring.members.keys());
    let mut zones: BTreeSet<String> = observed.sets.values().map(|set| set.zone.clone()).collect();
    zones.extend(observed.pods.keys().filter_map(zone_of));
    zones.extend(observed.claims.keys().filter_map(zone_of));
    zones.extend(members.filter_map(zone_of));
    // The founders' zones need their StatefulSets before anything else exists there.
    if let Some(founders) = &observed.founders {
        zones.extend(founders.zones.keys().cloned());
    }
    zones
}

fn cached_objects(context: &Context, id: &ClusterId, cluster: &DynamoCluster) -> Objects {
    let (namespace, name) = id;
    let caches = &context.caches;
    // If the names of two clusters overlap (`a` with zone `b-c`, `a-b` with zone `c`), each sees only its own
    // StatefulSets.
    let mut sets = caches.sets.of(namespace, name);
    // A StatefulSet that is being deleted has no controller any more.
    sets.retain(|_, set| belongs(&**set, cluster) && set.meta().deletion_timestamp.is_none());

    let mut pods = BTreeMap::new();
    for (pod, object) in caches.pods.of(namespace, name) {
        // A pod that a user gave this label is no node.
        if let Some(id) = pod.parse::<PodId>().ok().filter(|id| id.set.starts_with(&format!("{name}-"))) {
            pods.insert(id, object);
        }
    }

    let mut claims = BTreeMap::new();
    for (claim, object) in caches.claims.of(namespace, name) {
        if let Ok(pod) = pod_of_claim(&claim) {
            claims.insert(pod, object);
        }
    }

    let config_map = |map_name: String| caches.config_maps.get(namespace, &map_name);
    Objects {
        sets,
        pods,
        claims,
        founders: config_map(names::founders(name)),
        slot: config_map(slot_name(name)),
        retired: config_map(retired::config_map_name(name)),
        budget: caches.budgets.get(namespace, &names::disruption_budget(name)),
    }
}

/// The name of the ConfigMap that records the slot.
pub fn slot_name(cluster: &str) -> String {
    format!("{cluster}-turn")
}

/// Whether an object belongs to this resource. An object without a controller counts, too: it was orphaned, and is
/// taken over.
pub fn belongs<K: kube::Resource>(object: &K, cluster: &DynamoCluster) -> bool {
    let controller = object.meta().owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
    controller.is_none_or(|owner| Some(&owner.uid) == cluster.meta().uid.as_ref())
}

/// The part of the observed state that comes from the caches.
fn observe_kubernetes(context: &Context, cluster: &DynamoCluster, objects: &Objects) -> Result<Observed, ObserveError> {
    let caches = &context.caches;
    let machines = caches.machines.all();
    let volumes = caches.volumes.all();
    let machine_names = views::Machines::of(machines.iter().flat_map(BTreeMap::values).map(|machine| &**machine));
    let mut claims = BTreeMap::new();
    for (pod, claim) in &objects.claims {
        let view = views::claim_view(claim, volumes.as_ref(), &machine_names);
        claims.insert(pod.clone(), view.map_err(|source| record_error("claim", &**claim, source))?);
    }

    let hosts = machines.map(|machines| {
        let pods = &cluster.spec.pod_template;
        let now_s = context.clock.now_s();
        let views = machines.iter().map(|(name, machine)| (name.clone(), host_view(machine, pods, now_s)));
        zones::hosts(views.collect::<BTreeMap<String, HostView>>(), cluster)
    });

    let status = cluster.status.as_ref();
    let pods: BTreeMap<PodId, _> =
        objects.pods.iter().map(|(pod, object)| (pod.clone(), views::pod_view(object))).collect();
    let mut founders = None;
    if let Some(record) = objects.founders.as_deref()
        && !founding::is_left_over(record, cluster, objects)
        && !founding::is_mistaken(context, record, cluster)
    {
        let parsed = record::founders_of_data(&data(record));
        founders = Some(parsed.map_err(|source| record_error("ConfigMap", record, source))?);
    }

    let pods_where = |holds: fn(&Pod) -> bool| {
        objects.pods.iter().filter(|(_, object)| holds(object)).map(|(pod, _)| pod.clone()).collect()
    };
    Ok(Observed {
        now_s: context.clock.now_s(),
        founders,
        recorded_zones: status.iter().flat_map(|status| &status.zones).map(|zone| zone.name.clone()).collect(),
        hosts,
        sets: objects.sets.iter().map(|(name, set)| (name.clone(), views::set_view(set))).collect(),
        out_of_memory: pods_where(views::was_out_of_memory),
        unstarted: pods_where(|pod| !views::has_started(pod)),
        pods,
        unbound: objects.claims.iter().filter(|(_, claim)| !is_bound(claim)).map(|(pod, _)| pod.clone()).collect(),
        expandable: expandable(context, &claims),
        claims,
        slot: slot(objects.slot.as_deref())?,
        budget: objects.budget.as_deref().and_then(min_available),
        retired: retired_incarnations(objects.retired.as_deref())?,
        ..Observed::default()
    })
}

fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound")
}

fn record_error<K: ResourceExt>(kind: &str, object: &K, source: RecordError) -> ObserveError {
    ObserveError::Record { object: format!("{kind} {}", object.name_any()), source }
}

/// A ConfigMap's data.
pub fn data(object: &ConfigMap) -> record::Data {
    object.data.clone().unwrap_or_default()
}

/// Reads the slot from its ConfigMap.
///
/// # Errors
/// A user has edited the ConfigMap so that it can't be read.
pub fn slot(object: Option<&ConfigMap>) -> Result<SlotRecord, ObserveError> {
    let Some(object) = object else { return Ok(SlotRecord::default()) };
    let read = record::slot_of_data(&data(object));
    let (last, current) = read.map_err(|source| record_error("ConfigMap", object, source))?;
    Ok(SlotRecord { version: object.resource_version(), last, current })
}

fn retired_incarnations(object: Option<&ConfigMap>) -> Result<BTreeMap<PodId, u64>, ObserveError> {
    let Some(object) = object else { return Ok(BTreeMap::new()) };
    let data = data(object);
    let read = retired::incarnations(&data).map(|(pod, incarnation)| {
        let pod: PodId = pod.parse().map_err(|source| record_error("ConfigMap", object, source))?;
        // An incarnation that can't be read counts as none that left. The next write of the list corrects it.
        Ok((pod, incarnation.parse().unwrap_or_default()))
    });
    read.collect()
}

/// The `minAvailable` of a budget, if it is a plain number.
fn min_available(budget: &PodDisruptionBudget) -> Option<u32> {
    match budget.spec.as_ref()?.min_available.as_ref()? {
        IntOrString::Int(number) => u32::try_from(*number).ok(),
        IntOrString::String(_) => None,
    }
}

/// Whether the storage classes of all claims in use let volumes grow. `None`: that is not known.
fn expandable(context: &Context, claims: &BTreeMap<PodId, ClaimView>) -> Option<bool> {
    let classes = context.caches.classes.all()?;
    let in_use = claims.values().filter(|claim| claim.is_in_use());
    let used: BTreeSet<&String> = in_use.filter_map(|claim| claim.storage_class.as_ref()).collect();
    if used.is_empty() {
        return None;
    }
    Some(used.into_iter().all(|name| classes.get(name).is_some_and(|class| class.allow_volume_expansion == Some(true))))
}
