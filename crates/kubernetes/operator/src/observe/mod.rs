//! Observes Kubernetes and the ring for the planner. Nothing is written or decided here.
//!
//! - `clash`: whether another cluster uses the same names.
//! - `views`: single objects, as the planner needs them.
//! - `machines`: which machines take the cluster's pods.
//! - `memory`: whether a node's memory limit is enough.
//! - `zones`: the cluster's zones, and where its volumes are.
//! - `wanted`: what the resource asks for.

mod clash;
mod machines;
mod memory;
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
    Founders, HostView, Observed, PodId, Wanted, certificates,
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
use kube::ResourceExt;

use crate::{
    authority::{AuthorityError, Shown},
    backups::{archiver, restore::Record},
    caches::Missing,
    context::{ClusterId, Context, id_of},
    identity, losses,
    old_release::{self, TooOld},
    render::{CONTAINER, PlacedZone, Release, RenderInputs, retired},
    ring::{ForeignMemberError, RingResponse, Security, Target, by_own_word, ring_view},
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
pub struct Seen {
    /// When the observation began. Nothing that was decided by it is sent more than five seconds later.
    pub taken: Instant,
    /// What the resource asks for.
    pub wanted: Wanted,
    /// What exists.
    pub observed: Observed,
    /// The zones, in the order in which they are filled.
    pub zones: Vec<PlacedZone>,
    /// Zones that the cluster is leaving.
    pub former: Vec<PlacedZone>,
    /// The nodes' name for their cluster.
    pub name: String,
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
    pub authority: crate::authority::Seen,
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

impl Seen {
    /// What the cluster's objects are rendered from, with nothing that an API server may lack.
    pub fn inputs<'a>(&'a self, cluster: &'a DynamoCluster) -> RenderInputs<'a> {
        let zones = &self.zones;
        let founders = &self.founders;
        let release = &self.release;
        let restoring = self.restore == Record::Pending;
        RenderInputs {
            cluster,
            name: &self.name,
            zones,
            founders,
            release,
            service_monitors: false,
            traffic_distribution: false,
            restoring,
        }
    }

    /// A zone by its name, whether it is wanted or being left.
    pub fn place(&self, zone: &str) -> Option<&PlacedZone> {
        self.zones.iter().chain(&self.former).find(|placed| placed.name == zone)
    }
}

/// Observes a cluster, from the caches and by asking its nodes.
///
/// # Errors
/// The cluster can't be observed. The error says why.
pub async fn observe(context: &Context, cluster: &DynamoCluster) -> Result<Seen, ObserveError> {
    let taken = Instant::now();
    let id = id_of(cluster);
    context.caches.are_known(&id.0)?;
    let objects = objects(context, &id, cluster)?;
    old_release::check_running(images(&objects))?;
    let mut observed = of_kubernetes(context, &id, cluster, &objects)?;
    if cluster.spec.maintenance.hibernate && observed.sets.values().any(|set| set.replicas > 0) {
        observed.archiver = archiver::of_cluster(context, cluster).await;
    }
    let places = places(context, cluster, &objects);
    observed.stranded = places.stranded();
    let zones = places.zones(&observed)?;
    observed.elsewhere = zones.iter().flat_map(|zone| places.elsewhere(zone)).collect();
    let others = context.caches.clusters.within(&id.0);
    if let Some(clash) = clash::with_an_older(cluster, &zones, others.into_iter()) {
        return Err(ObserveError::Clash(clash));
    }
    let is_founded = observed.founders.is_some();
    let (name, release) = decided_once(context, cluster, objects.founders.as_deref().filter(|_| is_founded));
    old_release::check_wanted(&release.image(&cluster.spec))?;
    let founders = observed.founders.clone().unwrap_or_default();
    let authority = context.authority.reconcile(cluster).await?;
    let wall_s = context.clock.now_s();
    observed.authorities = context.authority.observed(cluster, &authority, wall_s);
    let called = is_founded.then_some(name.as_str());
    let shown = context.authority.credentials((cluster, called), &authority, wall_s).await?;
    let security: Security = match &shown {
        Shown::Tls(credentials) => Some(credentials.config.clone()),
        Shown::Plaintext | Shown::NotYet => None,
    };
    // Without a certificate the operator asks no node: the nodes would refuse plaintext.
    let targets = match shown {
        Shown::NotYet => Vec::new(),
        Shown::Plaintext | Shown::Tls(_) => targets(&id, &objects.pods),
    };
    let ring = ask(context, &id, (&targets, &security), &mut observed).await?;
    let is_former = |zone: &&String| zones.iter().all(|placed| placed.name != **zone);
    let former: BTreeSet<String> = leaving(&id.1, &observed).iter().filter(is_former).cloned().collect();
    let former = former.iter().map(|zone| places.former_place(zone)).collect::<Result<_, _>>()?;
    let wanted = {
        let inputs = RenderInputs {
            cluster,
            name: &name,
            zones: &zones,
            founders: &founders,
            release: &release,
            service_monitors: false,
            traffic_distribution: false,
            restoring: false,
        };
        wanted::wanted(&inputs)?
    };
    Ok(Seen {
        taken,
        wanted,
        observed,
        zones,
        former,
        name,
        release,
        founders,
        restore: Record::of(context, cluster, objects.founders.as_deref().filter(|_| is_founded)),
        ring,
        targets,
        authority,
        security,
        objects,
    })
}

fn places<'a>(context: &Context, cluster: &'a DynamoCluster, objects: &'a Objects) -> zones::PlacementInputs<'a> {
    let machines = context.caches.machines.all().unwrap_or_default();
    let volumes = context.caches.volumes.all();
    let place = |(pod, claim): (&PodId, &Arc<PersistentVolumeClaim>)| {
        let name = claim.spec.as_ref()?.volume_name.as_ref().filter(|name| !name.is_empty())?;
        let place = match volumes.as_ref().and_then(|volumes| volumes.get(name)) {
            Some(volume) => views::place_of(volume, &machines)?,
            // The volume's place can't be seen, but the volume exists.
            None => BTreeSet::new(),
        };
        Some((pod.clone(), place))
    };
    zones::PlacementInputs {
        cluster,
        objects,
        volumes: objects.claims.iter().filter_map(place).collect(),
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

fn zone_label(machine: &Arc<Node>) -> Option<(String, String)> {
    let label = machine.labels().get(names::LABEL_NODE_ZONE)?;
    Some((names::dns_safe(label), label.clone()))
}

/// All zones that have anything of the cluster, or should have.
fn leaving(cluster: &str, observed: &Observed) -> BTreeSet<String> {
    let of = |pod: &PodId| pod.set.strip_prefix(&format!("{cluster}-")).map(str::to_owned);
    let members = observed.ring.iter().flat_map(|ring| ring.members.keys());
    let pods = observed.pods.keys().chain(observed.claims.keys()).chain(members).filter_map(of);
    // The founders' zones need their StatefulSets before anything else exists there.
    let founders = observed.founders.iter().flat_map(|founders| founders.zones.keys().cloned());
    observed.sets.values().map(|set| set.zone.clone()).chain(pods).chain(founders).collect()
}

fn objects(context: &Context, id: &ClusterId, cluster: &DynamoCluster) -> Result<Objects, ObserveError> {
    let (namespace, name) = id;
    let caches = &context.caches;
    // If the names of two clusters overlap (`a` with zone `b-c`, `a-b` with zone `c`), each sees only its own
    // StatefulSets.
    let mut sets = caches.sets.of(namespace, name);
    // A StatefulSet that is being deleted has no controller any more.
    sets.retain(|_, set| belongs(&**set, cluster) && set.meta().deletion_timestamp.is_none());
    let mut pods = BTreeMap::new();
    for (pod, object) in caches.pods.of(namespace, name) {
        // A pod that somebody else gave this label is no node.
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
    let config_map = |named: String| caches.config_maps.get(namespace, &named);
    Ok(Objects {
        sets,
        pods,
        claims,
        founders: config_map(names::founders(name)),
        slot: config_map(slot_name(name)),
        retired: config_map(retired::config_map_name(name)),
        budget: caches.budgets.get(namespace, &names::disruption_budget(name)),
    })
}

/// The name of the ConfigMap that records the slot.
pub fn slot_name(cluster: &str) -> String {
    format!("{cluster}-turn")
}

/// Whether an object belongs to this resource. An object without a controller counts, too: it was orphaned, and is
/// taken over.
pub fn belongs<K: kube::Resource>(object: &K, cluster: &DynamoCluster) -> bool {
    let owners = object.meta().owner_references.iter().flatten();
    let controller = owners.into_iter().find(|owner| owner.controller == Some(true));
    controller.is_none_or(|owner| Some(&owner.uid) == cluster.meta().uid.as_ref())
}

use kube::Resource as _;

fn of_kubernetes(
    context: &Context,
    id: &ClusterId,
    cluster: &DynamoCluster,
    objects: &Objects,
) -> Result<Observed, ObserveError> {
    let caches = &context.caches;
    let machines = caches.machines.all();
    let volumes = caches.volumes.all();
    let named = views::Machines::of(machines.iter().flat_map(BTreeMap::values).map(|machine| &**machine));
    let mut claims = BTreeMap::new();
    for (pod, claim) in &objects.claims {
        let view = views::claim_view(claim, volumes.as_ref(), &named);
        claims.insert(pod.clone(), view.map_err(|source| of_object("claim", &**claim, source))?);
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
    let founders = objects.founders.as_deref().filter(|founders| {
        !is_of_the_past(founders, cluster, &pods, &claims) && !is_mistaken(context, founders, cluster)
    });
    let founders = founders.map(|founders| {
        let read = record::founders_of_data(&data(founders));
        read.map_err(|source| of_object("ConfigMap", founders, source))
    });
    let out_of_memory = objects.pods.iter().filter(|(_, pod)| views::was_out_of_memory(pod));
    Ok(Observed {
        now_s: context.clock.now_s(),
        founders: founders.transpose()?,
        recorded_zones: status
            .map_or_else(Vec::new, |status| status.zones.iter().map(|zone| zone.name.clone()).collect()),
        hosts,
        sets: objects.sets.iter().map(|(name, set)| (name.clone(), views::set_view(set))).collect(),
        out_of_memory: out_of_memory.map(|(pod, _)| pod.clone()).collect(),
        unstarted: objects
            .pods
            .iter()
            .filter(|(_, pod)| !views::has_started(pod))
            .map(|(pod, _)| pod.clone())
            .collect(),
        pods,
        unbound: objects.claims.iter().filter(|(_, claim)| !is_bound(claim)).map(|(pod, _)| pod.clone()).collect(),
        claims,
        slot: slot(objects.slot.as_deref())?,
        budget: objects.budget.as_deref().and_then(min_available),
        retired: retired_incarnations(objects.retired.as_deref())?,
        expandable: expandable(context, id, objects),
        ..Observed::default()
    })
}

fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound")
}

/// Whether the founders were recorded for an earlier resource, of whose nodes nothing is left. The next cluster of
/// this name then gets founders of its own.
fn is_of_the_past(
    founders: &ConfigMap,
    cluster: &DynamoCluster,
    pods: &BTreeMap<PodId, dynamo_operator_planner::PodView>,
    claims: &BTreeMap<PodId, dynamo_operator_planner::ClaimView>,
) -> bool {
    let other = founders.annotations().get(ANNOTATION_UID).is_some_and(|uid| Some(uid) != cluster.meta().uid.as_ref());
    other && pods.is_empty() && claims.is_empty()
}

/// Whether an earlier resource has recorded the founders under another name than the declared one, and its nodes have
/// never formed a ring. They could not start on the volumes.
///
/// This must not turn true once the resource has used the recorded name, because the nodes' configuration is immutable.
/// So it does not wait for the earlier pods to go. The planner does.
fn is_mistaken(context: &Context, founders: &ConfigMap, cluster: &DynamoCluster) -> bool {
    let written = |key: &str| founders.annotations().get(key);
    let (Some(declared), Some(recorded)) = (identity::declared_name(cluster), written(ANNOTATION_NAME)) else {
        return false;
    };
    let is_earlier = written(ANNOTATION_UID).is_some_and(|uid| Some(uid) != cluster.meta().uid.as_ref());
    let is_used = cluster.status.as_ref().is_some_and(|status| status.cluster_name.as_ref() == Some(recorded));
    is_earlier && declared != *recorded && !is_used && !losses::has_had_a_ring(context, cluster, recorded)
}

fn of_object<K: ResourceExt>(kind: &str, object: &K, source: RecordError) -> ObserveError {
    ObserveError::Record { object: format!("{kind} {}", object.name_any()), source }
}

/// A ConfigMap's data.
pub fn data(object: &ConfigMap) -> record::Data {
    object.data.clone().unwrap_or_default()
}

/// Reads the slot from its ConfigMap.
///
/// # Errors
/// Somebody has edited the ConfigMap so that it can't be read.
pub fn slot(object: Option<&ConfigMap>) -> Result<SlotRecord, ObserveError> {
    let Some(object) = object else { return Ok(SlotRecord::default()) };
    let read = record::slot_of_data(&data(object));
    let (last, current) = read.map_err(|source| of_object("ConfigMap", object, source))?;
    Ok(SlotRecord { version: object.resource_version(), last, current })
}

fn retired_incarnations(object: Option<&ConfigMap>) -> Result<BTreeMap<PodId, u64>, ObserveError> {
    let Some(object) = object else { return Ok(BTreeMap::new()) };
    let data = data(object);
    let read = retired::incarnations(&data).map(|(pod, incarnation)| {
        let pod: PodId = pod.parse().map_err(|source| of_object("ConfigMap", object, source))?;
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

/// Whether the storage classes of all claims let volumes grow.
fn expandable(context: &Context, (namespace, _): &ClusterId, objects: &Objects) -> Option<bool> {
    let classes = context.caches.classes.all()?;
    tracing::trace!(%namespace, "looking at storage classes");
    let named = objects.claims.values().filter_map(|claim| claim.spec.as_ref()?.storage_class_name.clone());
    let named: BTreeSet<String> = named.collect();
    let grows = |class: &String| classes.get(class).is_some_and(|class| class.allow_volume_expansion == Some(true));
    (!named.is_empty()).then(|| named.iter().all(grows))
}

/// What was decided when the cluster was founded: the nodes' name for it, and the release of its nodes if the spec
/// names none.
fn decided_once(context: &Context, cluster: &DynamoCluster, founders: Option<&ConfigMap>) -> (String, Release) {
    let of_status =
        |read: fn(&dynamo_crd::DynamoClusterStatus) -> Option<String>| cluster.status.as_ref().and_then(read);
    let written = |key: &str| founders.and_then(|founders| founders.annotations().get(key).cloned());
    let name = written(ANNOTATION_NAME).or_else(|| identity::declared_name(cluster));
    let name = name.or_else(|| of_status(|status| status.cluster_name.clone()));
    let mut release = context.release.clone();
    if let Some(version) = written(ANNOTATION_VERSION).or_else(|| of_status(|status| status.version.clone())) {
        release.version = version;
    }
    (name.unwrap_or_else(|| new_name(cluster)), release)
}

/// The nodes' name for a new cluster. It contains the resource's uid, so two clusters that have the same name one
/// after the other stay apart.
fn new_name(cluster: &DynamoCluster) -> String {
    let (namespace, name) = id_of(cluster);
    names::inner(&namespace, &name, &cluster.uid().unwrap_or_default())
}

fn targets((namespace, cluster): &ClusterId, pods: &BTreeMap<PodId, Arc<Pod>>) -> Vec<Target> {
    let target = |(pod, object): (&PodId, &Arc<Pod>)| {
        let address = object.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
        let host = names::host(cluster, namespace, &pod.to_string());
        Some(Target { pod: pod.clone(), uid: object.uid()?, address, host, ready: is_ready(object) })
    };
    pods.iter().filter_map(target).collect()
}

/// Asks the nodes for the ring. Then asks those that the ring does not involve what data they still have. The order
/// matters: a proof of decommission must not be older than the ring by which it is judged.
async fn ask(
    context: &Context,
    id: &ClusterId,
    (targets, security): (&[Target], &Security),
    observed: &mut Observed,
) -> Result<Option<RingResponse>, ObserveError> {
    let nodes = context.rings.nodes(id.clone(), targets.to_vec(), security.clone());
    let Some(heard) = nodes.view().await else { return Ok(None) };
    let sets = observed.sets.iter().flat_map(|(set, view)| (0..view.replicas).map(|ordinal| PodId::new(set, ordinal)));
    let known = observed.pods.keys().chain(observed.claims.keys()).chain(observed.retired.keys()).cloned().chain(sets);
    let ring = ring_view(&heard.view, &known.collect())?;
    let foreign_nodes: Vec<PodId> = observed.pods.keys().filter(|pod| !ring.concerns(pod)).cloned().collect();
    if ring.confirmed && !foreign_nodes.is_empty() {
        observed.proofs = nodes.proofs(&foreign_nodes).await;
    }
    observed.ring = Some(ring);
    if certificates::rests_on_nodes(observed) {
        let own = nodes.loaded().await;
        if let Some(ring) = &mut observed.ring {
            by_own_word(ring, own);
        }
    }
    Ok(Some(heard))
}
