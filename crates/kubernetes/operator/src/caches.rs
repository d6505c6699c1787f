//! Caches of the objects in the API server, which watches keep up to date. There is one cache for each kind, and all
//! parts of the operator share it.
//!
//! A cache may be old. So a write that is based on it names the version that was seen. Only objects with a cluster's
//! label are kept. Machines, volumes and storage classes are kept whole, but not watched at all if the operator is
//! limited to some namespaces.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::{Arc, Mutex, PoisonError},
};

use dynamo_crd::{
    DynamoAccessKey, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoRole, DynamoTable, DynamoTrigger,
    PodOverrides, names::LABEL_CLUSTER,
};
use futures_util::{StreamExt, pin_mut};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, Node, PersistentVolume, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
    storage::v1::StorageClass,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{
    Api, Client, Resource, ResourceExt,
    core::{ClusterResourceScope, DeserializeGuard, NamespaceResourceScope},
    runtime::{
        WatchStreamExt,
        reflector::{self, ObjectRef, Store, store::Writer},
        watcher,
    },
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::{sync::mpsc, task::JoinSet};

use crate::{
    apply::{Live, mounted_by},
    observe::host_view,
    render,
    settings::Settings,
};

/// How many clusters may wait for a reconcile. If the queue is full, the watch that would add one waits.
const QUEUE_CAPACITY: usize = 1024;

/// The cache of one kind. Clones share the same content.
#[derive(Clone)]
pub struct Cache<K: Kind> {
    scopes: Vec<Scope<K>>,
}

/// What a kind needs to be cached.
pub trait Kind: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static {}

impl<K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static> Kind for K {}

/// The part of a cache that one watch feeds.
#[derive(Clone)]
struct Scope<K: Kind> {
    /// The namespace that is watched. `None`: all of them.
    namespace: Option<String>,
    store: Store<K>,
    status: SharedStatus,
}

/// Why a cache can't be relied on. `None`: it can. Its watch sets this.
type SharedStatus = Arc<Mutex<Option<Missing>>>;

/// A kind whose objects are not known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    /// The API server has not listed them yet.
    #[error("the API server has not listed {0} yet: nothing was done")]
    NotListed(String),
    /// The operator lacks the right to list them.
    #[error("{0}: nothing was done; give the operator's ServiceAccount that right")]
    Forbidden(String),
}

impl<K: Kind> Cache<K> {
    fn none() -> Cache<K> {
        Cache { scopes: Vec::new() }
    }

    /// The object of this name, if it has some cluster's label.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        self.scope(namespace)?.store.get(&ObjectRef::new(name).within(namespace))
    }

    /// All objects with this cluster's label, by name.
    pub fn of(&self, namespace: &str, cluster: &str) -> BTreeMap<String, Arc<K>> {
        let Some(scope) = self.scope(namespace) else { return BTreeMap::new() };
        let belongs = |object: &K| {
            object.meta().namespace.as_deref() == Some(namespace)
                && object.labels().get(LABEL_CLUSTER).is_some_and(|name| name == cluster)
        };
        scope.store.state_filter(belongs).into_iter().map(|object| (object.name_any(), object)).collect()
    }

    /// All objects in a namespace.
    pub fn within(&self, namespace: &str) -> Vec<Arc<K>> {
        let Some(scope) = self.scope(namespace) else { return Vec::new() };
        scope.store.state_filter(|object: &K| object.meta().namespace.as_deref() == Some(namespace))
    }

    /// All objects in the namespaces where they are known.
    pub fn everywhere(&self) -> Vec<Arc<K>> {
        self.scopes.iter().filter(|scope| scope.missing().is_none()).flat_map(|scope| scope.store.state()).collect()
    }

    /// All objects by name, for a kind that is in no namespace. `None`: the operator can't see them.
    pub fn all(&self) -> Option<BTreeMap<String, Arc<K>>> {
        let [scope] = self.scopes.as_slice() else { return None };
        if scope.missing().is_some() {
            return None;
        }
        Some(scope.store.state().into_iter().map(|object| (object.name_any(), object)).collect())
    }

    /// Whether the operator manages this namespace.
    pub fn watches(&self, namespace: &str) -> bool {
        self.scope(namespace).is_some()
    }

    /// Whether the objects in this namespace are known.
    ///
    /// # Errors
    /// The reason why they are not.
    pub fn is_known(&self, namespace: &str) -> Result<(), Missing> {
        match self.scope(namespace).and_then(Scope::missing) {
            Some(missing) => Err(missing),
            None => Ok(()),
        }
    }

    fn scope(&self, namespace: &str) -> Option<&Scope<K>> {
        self.scopes.iter().find(|scope| scope.namespace.as_deref().is_none_or(|name| name == namespace))
    }
}

impl<K: Kind> Scope<K> {
    fn missing(&self) -> Option<Missing> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The caches of all kinds.
pub struct Caches {
    /// The resources themselves.
    pub clusters: Cache<DynamoCluster>,
    /// Backups. No cluster depends on this kind or on the next five, which may not be installed yet.
    pub backups: Cache<DynamoBackup>,
    /// Schedules of backups.
    pub schedules: Cache<DynamoBackupSchedule>,
    /// Tables.
    pub tables: Cache<DynamoTable>,
    /// Access keys.
    pub keys: Cache<DynamoAccessKey>,
    /// Roles.
    pub roles: Cache<DynamoRole>,
    /// Triggers.
    pub triggers: Cache<DynamoTrigger>,
    /// StatefulSets: one for each zone.
    pub sets: Cache<StatefulSet>,
    /// The nodes' pods.
    pub pods: Cache<Pod>,
    /// The pods' volume claims.
    pub claims: Cache<PersistentVolumeClaim>,
    /// Configuration, and the operator's records.
    pub config_maps: Cache<ConfigMap>,
    /// Keys.
    pub secrets: Cache<Secret>,
    /// Services for clients and for nodes.
    pub services: Cache<Service>,
    /// The nodes' ServiceAccounts.
    pub accounts: Cache<ServiceAccount>,
    /// Disruption budgets: one for each cluster.
    pub budgets: Cache<PodDisruptionBudget>,
    /// Network policies.
    pub policies: Cache<NetworkPolicy>,
    /// Machines.
    pub machines: Cache<Node>,
    /// The volumes that claims are bound to.
    pub volumes: Cache<PersistentVolume>,
    /// Storage classes, which say whether volumes can grow.
    pub classes: Cache<StorageClass>,
}

/// The watches that feed the caches. They end when this is dropped.
pub struct Watches {
    client: Client,
    tasks: JoinSet<()>,
    /// The namespaces that are watched. `None`: all of them.
    scopes: Vec<Option<String>>,
    /// The sending end of each scope's queue.
    triggers: Vec<mpsc::Sender<ObjectRef<DynamoCluster>>>,
    queues: Vec<Queue>,
}

/// The clusters of one namespace, or of all, that wait for a reconcile.
pub struct Queue {
    /// The cache of these clusters.
    pub store: Store<DynamoCluster>,
    /// A cluster arrives here when it or one of its objects changes.
    pub triggers: mpsc::Receiver<ObjectRef<DynamoCluster>>,
}

impl Caches {
    /// Starts the watches.
    pub fn start(client: &Client, settings: &Settings) -> (Caches, Watches) {
        let scopes = settings.scopes();
        let (triggers, receivers): (Vec<_>, Vec<_>) = scopes.iter().map(|_| mpsc::channel(QUEUE_CAPACITY)).unzip();
        let mut watches =
            Watches { client: client.clone(), tasks: JoinSet::new(), scopes, triggers, queues: Vec::new() };
        let clusters =
            watches.watch(None, ManagedFields::Keep, |cluster: &DynamoCluster| Some(ObjectRef::from_obj(cluster)));
        let stores = clusters.scopes.iter().map(|scope| scope.store.clone());
        watches.queues = stores.zip(receivers).map(|(store, triggers)| Queue { store, triggers }).collect();

        let sees_machines = settings.sees_machines();
        let machines = if sees_machines { watches.watch_machines(&clusters) } else { Cache::none() };
        let caches = Caches {
            backups: watches.watch_dependents(),
            schedules: watches.watch_dependents(),
            tables: watches.watch_dependents(),
            keys: watches.watch_dependents(),
            roles: watches.watch_dependents(),
            triggers: watches.watch_dependents(),
            sets: watches.watch_owned(ManagedFields::Keep),
            pods: watches.watch_owned(ManagedFields::Strip),
            claims: watches.watch_owned(ManagedFields::Keep),
            config_maps: watches.watch_owned(ManagedFields::Keep),
            secrets: watches.watch_owned(ManagedFields::Keep),
            services: watches.watch_owned(ManagedFields::Keep),
            accounts: watches.watch_owned(ManagedFields::Keep),
            budgets: watches.watch_owned(ManagedFields::Keep),
            policies: watches.watch_owned(ManagedFields::Keep),
            machines,
            volumes: if sees_machines { watches.watch_passively() } else { Cache::none() },
            classes: if sees_machines { watches.watch_passively() } else { Cache::none() },
            clusters,
        };
        (caches, watches)
    }

    /// Checks that all kinds are listed on which the decisions about a cluster of this namespace depend.
    ///
    /// # Errors
    /// The kind that is not known.
    pub fn are_known(&self, namespace: &str) -> Result<(), Missing> {
        self.sets.is_known(namespace)?;
        self.pods.is_known(namespace)?;
        self.claims.is_known(namespace)?;
        self.config_maps.is_known(namespace)?;
        self.secrets.is_known(namespace)?;
        self.services.is_known(namespace)?;
        self.accounts.is_known(namespace)?;
        self.budgets.is_known(namespace)?;
        self.policies.is_known(namespace)
    }
}

impl Live for Caches {
    fn get(&self, kind: render::Kind, namespace: &str, name: &str) -> Option<Value> {
        match kind {
            render::Kind::ConfigMap => self.config_maps.get(namespace, name).map(to_json),
            render::Kind::ServiceAccount => self.accounts.get(namespace, name).map(to_json),
            render::Kind::Service => self.services.get(namespace, name).map(to_json),
            render::Kind::NetworkPolicy => self.policies.get(namespace, name).map(to_json),
            render::Kind::ServiceMonitor => None,
        }
    }

    fn of(&self, kind: render::Kind, namespace: &str, cluster: &str) -> Vec<Value> {
        match kind {
            render::Kind::ConfigMap => all_to_json(self.config_maps.of(namespace, cluster)),
            render::Kind::ServiceAccount => all_to_json(self.accounts.of(namespace, cluster)),
            render::Kind::Service => all_to_json(self.services.of(namespace, cluster)),
            render::Kind::NetworkPolicy => all_to_json(self.policies.of(namespace, cluster)),
            render::Kind::ServiceMonitor => Vec::new(),
        }
    }

    fn mounted(&self, namespace: &str, cluster: &str) -> BTreeSet<String> {
        let sets = self.sets.of(namespace, cluster);
        let sets = sets.values().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        let pods = self.pods.of(namespace, cluster);
        let pods = pods.values().filter_map(|pod| pod.spec.as_ref());
        sets.chain(pods).flat_map(mounted_by).collect()
    }

    fn claims(&self, namespace: &str, cluster: &str) -> Vec<PersistentVolumeClaim> {
        self.claims.of(namespace, cluster).into_values().map(Arc::unwrap_or_clone).collect()
    }
}

fn to_json<K: Serialize>(object: Arc<K>) -> Value {
    serde_json::to_value(&*object).expect("what was read can be written")
}

fn all_to_json<K: Serialize>(objects: BTreeMap<String, Arc<K>>) -> Vec<Value> {
    objects.into_values().map(to_json).collect()
}

impl Watches {
    /// Takes the queues, one for each watched namespace. Only the first call gets them.
    pub fn queues(&mut self) -> Vec<Queue> {
        std::mem::take(&mut self.queues)
    }

    /// Watches a kind whose objects each belong to the cluster that their label names.
    fn watch_owned<K: Kind + Resource<Scope = NamespaceResourceScope>>(&mut self, fields: ManagedFields) -> Cache<K> {
        self.watch(Some(LABEL_CLUSTER), fields, |object: &K| {
            let cluster = object.labels().get(LABEL_CLUSTER)?;
            let namespace = object.meta().namespace.as_ref()?;
            Some(ObjectRef::new(cluster).within(namespace))
        })
    }

    /// Watches a resource that names a cluster. It triggers nothing, because its own loop polls the cache.
    fn watch_dependents<K: Kind + Resource<Scope = NamespaceResourceScope>>(&mut self) -> Cache<K> {
        self.watch(None, ManagedFields::Strip, |_| None)
    }

    /// Starts one watch for each scope. A change of an object triggers a reconcile of the cluster `cluster_of` it.
    fn watch<K: Kind + Resource<Scope = NamespaceResourceScope>>(
        &mut self,
        label_selector: Option<&'static str>,
        managed_fields: ManagedFields,
        cluster_of: impl Fn(&K) -> Option<ObjectRef<DynamoCluster>> + Copy + Send + Sync + 'static,
    ) -> Cache<K> {
        let mut scopes = Vec::new();
        for (namespace, trigger) in self.scopes.clone().into_iter().zip(self.triggers.clone()) {
            let api = match &namespace {
                Some(namespace) => Api::namespaced(self.client.clone(), namespace),
                None => Api::all(self.client.clone()),
            };
            let affected: AffectedClusters<K> = Box::new(move |object| cluster_of(object).into_iter().collect());
            let watch = Watch { status: not_listed::<K>(), label_selector, managed_fields, affected, trigger };
            scopes.push(self.spawn(api, namespace, watch));
        }
        Cache { scopes }
    }

    /// Watches the machines. If one comes, goes, or gets the out-of-service taint, all clusters are reconciled.
    fn watch_machines(&mut self, clusters: &Cache<DynamoCluster>) -> Cache<Node> {
        let stores: Vec<_> = clusters.scopes.iter().map(|scope| scope.store.clone()).collect();
        let last_views = Mutex::new(BTreeMap::new());
        self.watch_cluster_wide(Box::new(move |machine: &Node| {
            // A change that leaves this view as it is triggers nothing. A cluster sees it at its next reconcile.
            let view = (host_view(machine, &PodOverrides::default(), 0), machine.meta().deletion_timestamp.is_some());
            let before =
                last_views.lock().unwrap_or_else(PoisonError::into_inner).insert(machine.name_any(), view.clone());
            if before == Some(view) {
                return Vec::new();
            }
            stores.iter().flat_map(|store| store.state()).map(|cluster| ObjectRef::from_obj(&*cluster)).collect()
        }))
    }

    /// Watches a kind that is in no namespace, and triggers nothing.
    fn watch_passively<K: Kind + Resource<Scope = ClusterResourceScope>>(&mut self) -> Cache<K> {
        self.watch_cluster_wide(Box::new(|_: &K| Vec::new()))
    }

    fn watch_cluster_wide<K: Kind + Resource<Scope = ClusterResourceScope>>(
        &mut self,
        affected: AffectedClusters<K>,
    ) -> Cache<K> {
        // Only an operator for all namespaces watches these kinds, and it has a single queue.
        let Some(trigger) = self.triggers.first().cloned() else { return Cache::none() };
        let api = Api::all(self.client.clone());
        let watch = Watch {
            status: not_listed::<K>(),
            label_selector: None,
            managed_fields: ManagedFields::Strip,
            affected,
            trigger,
        };
        Cache { scopes: vec![self.spawn(api, None, watch)] }
    }

    fn spawn<K: Kind>(
        &mut self,
        api: Api<DeserializeGuard<K>>,
        namespace: Option<String>,
        watch: Watch<K>,
    ) -> Scope<K> {
        let (store, writer) = reflector::store();
        let status = Arc::clone(&watch.status);
        self.tasks.spawn(watch.run(api, writer));
        Scope { namespace, store, status }
    }
}

/// The status of a cache before its first list.
fn not_listed<K: Kind>() -> SharedStatus {
    Arc::new(Mutex::new(Some(Missing::NotListed(K::plural(&()).into_owned()))))
}

/// Whether cached objects keep their `managedFields`, the list of who wrote which field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ManagedFields {
    Keep,
    Strip,
}

/// The clusters to reconcile when an object changes.
type AffectedClusters<K> = Box<dyn Fn(&K) -> Vec<ObjectRef<DynamoCluster>> + Send + Sync>;

/// The task that feeds one [`Scope`].
struct Watch<K: Kind> {
    status: SharedStatus,
    label_selector: Option<&'static str>,
    managed_fields: ManagedFields,
    affected: AffectedClusters<K>,
    trigger: mpsc::Sender<ObjectRef<DynamoCluster>>,
}

/// An object that can't be read counts as absent. So no namespace can hide the objects of all others.
fn readable<K: Kind>(event: watcher::Event<DeserializeGuard<K>>, store: &Store<K>) -> Option<watcher::Event<K>> {
    use watcher::Event::*;
    let is_listed = matches!(event, InitApply(_));
    match event {
        Init => Some(Init),
        InitDone => Some(InitDone),
        InitApply(DeserializeGuard(Ok(object))) => Some(InitApply(object)),
        Apply(DeserializeGuard(Ok(object))) => Some(Apply(object)),
        Delete(DeserializeGuard(Ok(object))) => Some(Delete(object)),
        InitApply(DeserializeGuard(Err(invalid)))
        | Apply(DeserializeGuard(Err(invalid)))
        | Delete(DeserializeGuard(Err(invalid))) => {
            let (kind, ObjectMeta { namespace, name, .. }) = (K::kind(&()), invalid.metadata);
            tracing::warn!(%kind, namespace, name, error = invalid.error, "an object can't be read, and is ignored");
            let mut former = ObjectRef::new(&name?);
            former.namespace = namespace;
            store.get(&former).filter(|_| !is_listed).map(|former| Delete(Arc::unwrap_or_clone(former)))
        }
    }
}

impl<K: Kind> Watch<K> {
    async fn run(self, api: Api<DeserializeGuard<K>>, mut writer: Writer<K>) {
        let mut config = watcher::Config::default();
        if let Some(selector) = self.label_selector {
            config = config.labels(selector);
        }
        let managed_fields = self.managed_fields;
        let strip = move |object: &mut DeserializeGuard<K>| {
            if managed_fields == ManagedFields::Strip {
                object.managed_fields_mut().clear();
            }
        };

        let events = watcher(api, config).default_backoff().modify(strip);
        pin_mut!(events);
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => {
                    if let Some(event) = readable(event, &writer.as_reader()) {
                        self.on_event(&mut writer, &event).await;
                    }
                }
                Err(error) => self.on_error(&error),
            }
        }
    }

    async fn on_event(&self, writer: &mut Writer<K>, event: &watcher::Event<K>) {
        writer.apply_watcher_event(event);
        let affected = match event {
            watcher::Event::Apply(object) | watcher::Event::Delete(object) => (self.affected)(object),
            // The store shows the objects of a list only once that is complete.
            watcher::Event::InitApply(_) | watcher::Event::Init => return,
            watcher::Event::InitDone => {
                let all = writer.as_reader().state();
                let mut all: Vec<_> = all.iter().flat_map(|object| (self.affected)(object)).collect();
                all.sort_by_key(ToString::to_string);
                all.dedup();
                all
            }
        };
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) = None;
        for cluster in affected {
            // If the receiver is gone, the operator is about to end.
            let _ = self.trigger.send(cluster).await;
        }
    }

    /// Handles an error of a watch. If the operator lost the permission to list, the cache is marked as unknown. After
    /// any other error it stays in use, because writes name the versions that they are based on.
    fn on_error(&self, error: &watcher::Error) {
        let kind = K::plural(&());
        let status = match error {
            watcher::Error::InitialListFailed(kube::Error::Api(status))
            | watcher::Error::WatchStartFailed(kube::Error::Api(status))
            | watcher::Error::WatchFailed(kube::Error::Api(status))
            | watcher::Error::WatchError(status) => Some(status),
            _ => None,
        };
        if status.is_some_and(|status| status.is_not_found()) {
            tracing::warn!(%kind, "the API server does not know this kind: install the definitions of this release");
        } else {
            tracing::warn!(%kind, %error, "a watch failed and is begun again");
        }
        if let Some(status) = status.filter(|status| status.is_forbidden()) {
            let missing = Missing::Forbidden(status.message.clone());
            *self.status.lock().unwrap_or_else(PoisonError::into_inner) = Some(missing);
        }
    }
}
