//! What all parts of one operator share: clients, caches, settings, and what it remembers of each cluster.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use dynamo_crd::DynamoCluster;
use dynamo_operator_planner::{Memory, PodId};
use kube::{Api, Client, ResourceExt};

use crate::{
    authority::{Authority, Serving, Watched},
    caches::Caches,
    edited::Edited,
    events::Recorder,
    gauges::Gauges,
    render::Release,
    ring::NodeConnector,
    rivals::Rivals,
    settings::Settings,
};

/// The first minor version of Kubernetes that knows a Service's `trafficDistribution`.
const TRAFFIC_DISTRIBUTION_MINOR: u32 = 31;

/// The shared parts of one operator.
pub struct Context {
    /// The client for the API server. It never repeats a write that failed, because a late write may be wrong.
    pub client: Client,
    /// The caches of objects in the API server.
    pub caches: Caches,
    /// The settings that the operator was started with.
    pub settings: Settings,
    /// The node release that this operator deploys.
    pub release: Release,
    /// Maintains the clusters' certificates.
    pub authority: Authority,
    /// The certificate of the signer's own port. Every cluster is told its authority.
    pub serving: Arc<Serving>,
    /// Sends Kubernetes events.
    pub recorder: Recorder,
    /// Asks the nodes.
    pub rings: NodeConnector,
    /// The operator's clock.
    pub clock: Clock,
    /// Whether the API server knows the Prometheus operator's ServiceMonitor.
    pub service_monitors: AtomicBool,
    /// Whether it knows a Service's `trafficDistribution`.
    pub traffic_distribution: AtomicBool,
    /// What is remembered of each cluster. Losing it is safe.
    pub memories: Memories,
    /// The gauges of the resources.
    pub gauges: Gauges,
}

impl Context {
    /// Creates the context of an operator that starts.
    pub fn new(client: Client, caches: Caches, settings: Settings, clock: Clock) -> Context {
        let release = settings.release();
        let rings = NodeConnector::new(settings.node_port);
        let memories = Memories::default();
        let service_monitors = AtomicBool::new(false);
        let serving = Serving::new(client.clone(), &settings.namespace, &settings.signer_host());
        let watched = Watched { secrets: caches.secrets.clone(), config_maps: caches.config_maps.clone() };
        let authority = Authority::new(client.clone(), serving.clone()).watching(watched);
        let recorder = Recorder::new(client.clone(), &settings.identity);
        Context {
            client,
            caches,
            settings,
            release,
            authority,
            serving,
            recorder,
            rings,
            clock,
            service_monitors,
            traffic_distribution: AtomicBool::new(false),
            memories,
            gauges: Gauges::default(),
        }
    }

    /// Asks the API server whether this very resource exists and is not being deleted. A cache would report its
    /// deletion late. An object that is written for a deleted resource may outlive it, or be deleted although
    /// a user wanted to keep it.
    ///
    /// # Errors
    /// The API server refuses, or was not reached.
    pub async fn is_wanted(&self, cluster: &DynamoCluster) -> Result<bool, kube::Error> {
        is_wanted(&self.client, cluster).await
    }

    /// Forgets a cluster whose resource is gone.
    pub fn forget(&self, id: &ClusterId) {
        if let Some(uid) = self.memories.forget(id) {
            self.authority.forget(&uid);
        }
        self.rings.forget(id);
    }

    /// Finds out which optional kinds the API server knows.
    pub async fn discover_kinds(&self) {
        if let Ok(version) = self.client.apiserver_version().await {
            let minor = version.minor.trim_end_matches('+').parse::<u32>();
            self.traffic_distribution
                .store(minor.is_ok_and(|minor| minor >= TRAFFIC_DISTRIBUTION_MINOR), Ordering::Relaxed);
        }

        let served = match self.client.list_api_group_resources("monitoring.coreos.com/v1").await {
            Ok(list) => list.resources.iter().any(|resource| resource.kind == "ServiceMonitor"),
            Err(kube::Error::Api(status)) if status.is_not_found() => false,
            // Without a response, the last result stays.
            Err(_) => return,
        };
        self.service_monitors.store(served, Ordering::Relaxed);
    }
}

/// See [`Context::is_wanted`].
///
/// # Errors
/// The API server refuses, or was not reached.
pub async fn is_wanted(client: &Client, cluster: &DynamoCluster) -> Result<bool, kube::Error> {
    let (namespace, name) = id_of(cluster);
    let found = Api::<DynamoCluster>::namespaced(client.clone(), &namespace).get_opt(&name).await?;
    Ok(found.is_some_and(|found| found.uid() == cluster.uid() && found.metadata.deletion_timestamp.is_none()))
}

/// A clock that starts at the wall clock's time, and does not jump after that.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    wall: Duration,
    since: Instant,
    speed: u32,
}

impl Clock {
    /// Starts the clock.
    pub fn start() -> Clock {
        Clock::fast(1)
    }

    /// A clock that runs `speed` times as fast, for tests that wait for something. Limits on how old an observation
    /// may be use real time, so such a test proves nothing about two operators that sleep with a write in hand.
    pub fn fast(speed: u32) -> Clock {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Clock { wall, since: Instant::now(), speed: speed.max(1) }
    }

    /// The time in seconds.
    pub fn now_s(&self) -> u64 {
        (self.wall + self.since.elapsed() * self.speed).as_secs()
    }

    /// The real duration of a pause by this clock.
    pub fn pause(&self, pause: Duration) -> Duration {
        pause / self.speed
    }
}

/// A cluster's namespace and name.
pub type ClusterId = (String, String);

/// The namespace and name of a resource.
pub fn id_of(cluster: &DynamoCluster) -> ClusterId {
    (cluster.namespace().unwrap_or_default(), cluster.name_any())
}

/// What is remembered of each cluster: since when something has been so, and how many reconciles in a row have failed.
#[derive(Debug, Default)]
pub struct Memories {
    clusters: Mutex<BTreeMap<ClusterId, ClusterMemory>>,
}

#[derive(Debug, Default)]
struct ClusterMemory {
    /// The resource's uid. A resource that was created again starts with an empty memory.
    uid: String,
    /// The spec's generation. An edit may have done what a refusal asked for, so refusals are forgotten then.
    generation: Option<i64>,
    planner: Memory,
    rivals: Rivals,
    edited: Edited,
    /// Pods that StatefulSets should have but that do not exist, and since when.
    missing_since: BTreeMap<PodId, u64>,
    /// How many reconciles have failed in a row.
    failures: u32,
}

impl Memories {
    /// Runs `action` on the planner's memory of a cluster.
    pub fn with<T>(&self, cluster: &DynamoCluster, action: impl FnOnce(&mut Memory) -> T) -> T {
        self.with_entry(cluster, |entry| action(&mut entry.planner))
    }

    /// Runs `action` on what is known of other installations that reconcile this cluster.
    pub fn rivals<T>(&self, cluster: &DynamoCluster, action: impl FnOnce(&mut Rivals) -> T) -> T {
        self.with_entry(cluster, |entry| action(&mut entry.rivals))
    }

    /// Runs `action` on the recent edits with kubectl.
    pub fn edited<T>(&self, cluster: &DynamoCluster, action: impl FnOnce(&mut Edited) -> T) -> T {
        self.with_entry(cluster, |entry| action(&mut entry.edited))
    }

    /// Notes which pods are missing now, and returns for how many seconds each has been.
    pub fn missing_for_s(&self, cluster: &DynamoCluster, pods: Vec<PodId>, now_s: u64) -> BTreeMap<PodId, u64> {
        self.with_entry(cluster, |entry| {
            let before = std::mem::take(&mut entry.missing_since);
            let mut durations_s = BTreeMap::new();
            for pod in pods {
                let since_s = before.get(&pod).copied().unwrap_or(now_s);
                entry.missing_since.insert(pod.clone(), since_s);
                durations_s.insert(pod, now_s.saturating_sub(since_s));
            }
            durations_s
        })
    }

    /// Notes a failed reconcile, and returns how many have failed in a row.
    pub fn failed(&self, cluster: &DynamoCluster) -> u32 {
        self.with_entry(cluster, |entry| {
            entry.failures = entry.failures.saturating_add(1);
            entry.failures
        })
    }

    /// Notes a reconcile that succeeded.
    pub fn succeeded(&self, cluster: &DynamoCluster) {
        self.with_entry(cluster, |entry| entry.failures = 0);
    }

    /// Forgets a cluster whose resource is gone, and returns the resource's uid.
    pub fn forget(&self, id: &ClusterId) -> Option<String> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner).remove(id).map(|entry| entry.uid)
    }

    fn with_entry<T>(&self, cluster: &DynamoCluster, action: impl FnOnce(&mut ClusterMemory) -> T) -> T {
        let mut all = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = all.entry(id_of(cluster)).or_default();
        let uid = cluster.uid().unwrap_or_default();
        if entry.uid != uid {
            *entry = ClusterMemory { uid, ..ClusterMemory::default() };
        }
        if entry.generation != cluster.metadata.generation {
            entry.generation = cluster.metadata.generation;
            entry.planner.forget_refusals();
        }
        action(entry)
    }
}
