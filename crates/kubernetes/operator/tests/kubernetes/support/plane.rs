//! Gives each test a namespace and machines in three zones, and runs one or more operators for it.

use std::{
    borrow::Borrow,
    collections::BTreeMap,
    fmt::Debug,
    ops::Deref,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dynamo_crd::{DynamoCluster, backup_definitions, declared_definitions, definition, status::ConditionKind};
use dynamo_operator::{
    context::Clock,
    operator,
    settings::{Invocation, Settings},
};
use dynamo_test_apiserver::{ADMIN, ControlPlane, Controllers, Shared};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, Namespace, Node, PersistentVolumeClaim, Pod},
        storage::v1::StorageClass,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client, Config, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams},
    client::ClientBuilder,
    core::NamespaceResourceScope,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{
    task::{JoinHandle, JoinSet},
    time::sleep,
};
use tower::util::MapRequestLayer;

use super::{
    faults::{FaultLayer, Faults},
    kubelet::Kubelet,
    rights, scope,
    stub::Cluster,
    tls::Tls,
};

/// The namespace and the name of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Id {
    pub namespace: String,
    pub name: String,
}

impl Id {
    pub fn new(namespace: &str, name: &str) -> Id {
        Id { namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

/// The operator's user. It has exactly the rights that the manifests give.
pub const OPERATOR: &str = "operator";
/// The user of a second operator.
pub const SECOND: &str = "second";
/// How many times as fast as in reality the operators' clocks run.
pub const SPEED: u32 = 8;

/// It only turns a hang into a failure. In `deaths`, one wait spans dozens of starts of the operator.
pub const TIMEOUT: Duration = Duration::from_secs(600);
const ASK_EVERY: Duration = Duration::from_millis(250);

pub struct World {
    pub plane: ControlPlane,
    pub cluster: Arc<Cluster>,
    /// That of the operators' clocks.
    pub speed: u32,
    home: Namespaced,
    _kubelet: Kubelet,
    _certificates: JoinSet<()>,
}

/// An administrator's client for one namespace. A [`World`] is one for that of its cluster.
pub struct Namespaced(Client, String);

impl Namespaced {
    pub fn new(admin: Client, namespace: &str) -> Namespaced {
        Namespaced(admin, namespace.to_owned())
    }

    pub fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.0.clone(), &self.1)
    }
}

impl Deref for World {
    type Target = Namespaced;

    fn deref(&self) -> &Namespaced {
        &self.home
    }
}

/// Without kubelets, the excluded controllers would consider every machine dead.
pub const CONTROLLERS: Controllers = Controllers::AllBut(&[
    "node-lifecycle-controller",
    "pod-garbage-collector-controller",
    "taint-eviction-controller",
]);

/// A namespace in a control plane where no controller runs.
pub async fn without_controllers() -> ControlPlane {
    static PLANE: Shared = Shared::new(Controllers::None, &[OPERATOR]);
    PLANE.join(prepare).await
}

/// Adds the custom resource definitions, a storage class and the operators' rights to a control plane.
pub async fn prepare(admin: Client) {
    let put = PostParams::default();
    for definition in backup_definitions().into_iter().chain(declared_definitions()).map(from).chain([definition()]) {
        Api::<CustomResourceDefinition>::all(admin.clone()).create(&put, &definition).await.unwrap();
    }
    let namespace: Namespace = from(json!({"metadata": {"name": "dynamo-system"}}));
    Api::all(admin.clone()).create(&put, &namespace).await.unwrap();
    let class: StorageClass = from(json!({"metadata": {"name": "static"}, "provisioner": "test/none",
        "allowVolumeExpansion": true}));
    Api::<StorageClass>::all(admin.clone()).create(&put, &class).await.unwrap();
    rights::grant(&admin, &[OPERATOR, SECOND]).await;
    let clusters = Api::<DynamoCluster>::all(admin.clone());
    eventually("the resource is served", async || clusters.list(&ListParams::default()).await.is_ok()).await;
}

/// The full name of a machine of this client's test, such as `a0`.
pub fn machine(client: &Client, name: &str) -> String {
    format!("{name}.{}", client.default_namespace())
}

/// Creates three machines in a zone.
pub async fn machines(admin: &Client, zone: &str) {
    for number in 0..3 {
        let name = machine(admin, &format!("{zone}{number}"));
        let labels = json!({"topology.kubernetes.io/zone": zone, "kubernetes.io/hostname": name,
            scope::LABEL: admin.default_namespace()});
        let node: Node = from(json!({"metadata": {"name": name, "labels": labels}}));
        Api::<Node>::all(admin.clone()).create(&PostParams::default(), &node).await.unwrap();
    }
}

/// A DynamoCluster with three zones and without TLS. `more` sets the other keys.
pub fn resource(name: &str, replicas: u32, more: &Value) -> DynamoCluster {
    let mut spec = json!({
        "replicas": replicas,
        "zones": [{"name": "a"}, {"name": "b"}, {"name": "c"}],
        "tls": {"mode": "Plaintext"},
        "storage": {"size": "1Gi", "storageClassName": "static"},
    });
    for (key, value) in more.as_object().cloned().unwrap_or_default() {
        spec[key] = value;
    }
    if spec["tls"]["mode"] == "Plaintext" {
        spec["clients"]["anonymous"] = json!(true);
    }
    from(json!({
        "apiVersion": "dynamo-k8s.io/v1alpha1", "kind": "DynamoCluster", "metadata": {"name": name}, "spec": spec,
    }))
}

/// Waits until something holds.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let began = tokio::time::Instant::now();
    while !holds().await {
        assert!(began.elapsed() < TIMEOUT, "it does not come to be: {what}");
        sleep(ASK_EVERY).await;
    }
}

/// A running operator. It is stopped when this is dropped.
pub struct Operator(JoinHandle<()>);

impl Drop for Operator {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A client that sees no objects of other tests, and whose requests fail like this.
fn scoped(mut config: Config, faults: &Arc<Faults>) -> Client {
    config.default_retry = false;
    let namespace = config.default_namespace.clone();
    let scope = MapRequestLayer::new(move |request| scope::narrow(&namespace, request));
    ClientBuilder::try_from(config).unwrap().with_layer(&FaultLayer(Arc::clone(faults))).with_layer(&scope).build()
}

/// Plays the kubelets of a cluster.
pub async fn kubelet(plane: &ControlPlane, cluster: &Arc<Cluster>) -> Kubelet {
    let client = scoped(plane.config(ADMIN, Some("system:masters")).await, &Faults::each(0));
    Kubelet::start(client, vec![Arc::clone(cluster)]).0
}

static PLANE: Shared = Shared::new(CONTROLLERS, &[OPERATOR]);

impl World {
    /// Joins the shared control plane. The log has all writes, and what the operator reads.
    pub async fn start() -> World {
        World::with(PLANE.join(prepare).await, None).await
    }

    /// The same with nodes that use certificates of the operator's authority.
    pub async fn secured() -> World {
        World::with(PLANE.join(prepare).await, Some(Arc::default())).await
    }

    /// Starts a control plane of its own, for a test that changes which kinds are served.
    pub async fn alone() -> World {
        World::with(ControlPlane::prepared(CONTROLLERS, &[OPERATOR], prepare).await, None).await
    }

    async fn with(plane: ControlPlane, tls: Option<Arc<Tls>>) -> World {
        let id = Id::new(plane.namespace(), "c");
        for zone in ["a", "b", "c"] {
            machines(&plane.admin(), zone).await;
        }
        let mut certificates = JoinSet::new();
        if let Some(tls) = &tls {
            certificates.spawn(Arc::clone(tls).run(plane.admin(), id.clone()));
        }
        let cluster = Cluster::shown(id, (1, dynamo_test_support::ports::reserve().port()), (3, SPEED), tls);
        let kubelet = kubelet(&plane, &cluster).await;
        let home = Namespaced::new(plane.admin(), plane.namespace());
        World { plane, cluster, speed: SPEED, home, _kubelet: kubelet, _certificates: certificates }
    }

    pub fn namespace(&self) -> &str {
        self.plane.namespace()
    }

    /// Starts an operator with the rights of an installation.
    pub async fn operator(&self) -> Operator {
        self.operate(self.client(OPERATOR, None, &Arc::new(Faults::default())).await)
    }

    pub fn operate(&self, client: Client) -> Operator {
        self.operate_as(client, self.settings())
    }

    /// Starts an operator with other settings.
    pub fn operate_as(&self, client: Client, settings: Settings) -> Operator {
        Operator(tokio::spawn(operator::work(client, settings, Clock::fast(self.speed))))
    }

    pub fn settings(&self) -> Settings {
        let port = self.cluster.port.to_string();
        let arguments = ["dynamo-operator", "--node-port", &port, "--image-repository", "example.com/node"];
        Settings {
            namespace: self.namespace().to_owned(),
            ..<Invocation as clap::Parser>::parse_from(arguments).settings
        }
    }

    /// A client of this user whose requests fail like this.
    pub async fn client(&self, user: &str, group: Option<&str>, faults: &Arc<Faults>) -> Client {
        scoped(self.plane.config(user, group).await, faults)
    }

    /// Creates the resource. For keys that `more` does not set, see [`resource`].
    pub async fn create(&self, replicas: u32, more: Value) -> DynamoCluster {
        let cluster = resource(&self.cluster.id.name, replicas, &more);
        self.api().create(&PostParams::default(), &cluster).await.unwrap()
    }

    pub async fn edit(&self, spec: Value) {
        let patch = Patch::Merge(json!({"spec": spec}));
        self.api::<DynamoCluster>().patch(&self.cluster.id.name, &PatchParams::default(), &patch).await.unwrap();
    }

    pub async fn resource(&self) -> DynamoCluster {
        self.api().get(&self.cluster.id.name).await.unwrap()
    }

    /// Whether the status says that a condition holds, and why.
    pub async fn condition(&self, kind: ConditionKind) -> Option<(bool, String, String)> {
        let status = self.resource().await.status?;
        let condition = status.condition(kind)?;
        Some((condition.status == "True", condition.reason.clone(), condition.message.clone()))
    }

    pub async fn pods(&self) -> Vec<Pod> {
        self.all().await
    }

    pub async fn sets(&self) -> Vec<StatefulSet> {
        self.all().await
    }

    pub async fn claims(&self) -> Vec<PersistentVolumeClaim> {
        self.all().await
    }

    pub async fn config_map(&self, name: &str) -> Option<ConfigMap> {
        self.api().get_opt(name).await.unwrap()
    }

    async fn all<K>(&self) -> Vec<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
    {
        let listed = self.api::<K>().list(&ListParams::default().labels("dynamo-k8s.io/cluster")).await;
        let mut items = listed.unwrap().items;
        items.sort_by_key(ResourceExt::name_any);
        items
    }

    /// Waits until there are exactly so many members, pods and disks, and nothing is under way.
    pub async fn settles_at(&self, replicas: usize) {
        let what = format!("{replicas} nodes, and nothing else");
        let began = tokio::time::Instant::now();
        loop {
            let found = self.what_is_not(replicas).await;
            let Some(why) = found else { return };
            if began.elapsed() >= TIMEOUT {
                let status = serde_json::to_string_pretty(&self.resource().await.status).unwrap();
                panic!("it does not come to be: {what}: {why}\n{status}");
            }
            sleep(ASK_EVERY).await;
        }
    }

    /// Waits until no operator has written anything for longer than it pauses between two reconciles of a settled
    /// cluster.
    pub async fn rests(&self) {
        let mut mark = self.plane.mark();
        let mut since = tokio::time::Instant::now();
        eventually("nobody writes any more", async || {
            let written = self.plane.writes_since(std::mem::replace(&mut mark, self.plane.mark()));
            if !written.of(OPERATOR).is_empty() || !written.of(SECOND).is_empty() {
                since = tokio::time::Instant::now();
            }
            since.elapsed() > Duration::from_secs(60) / self.speed + 2 * ASK_EVERY
        })
        .await;
    }

    /// Checks that the operator writes nothing in so many looks. It looks at a settled cluster once a minute.
    pub async fn is_left_alone(&self, looks: u64) {
        self.rests().await;
        let requests = || self.cluster.requests.load(Ordering::Relaxed);
        let mark = self.plane.mark();
        let before = requests();
        sleep(Duration::from_secs(60 * looks) / self.speed).await;
        eventually("the operator goes on looking", async || requests() >= before + looks).await;
        let written = self.plane.writes_since(mark).of(OPERATOR);
        assert!(written.is_empty(), "a settled cluster was written to:\n{written}");
    }

    async fn what_is_not(&self, replicas: usize) -> Option<String> {
        let slot = format!("{}-turn", self.cluster.id.name);
        let slot = self.config_map(&slot).await.and_then(|map| map.data).unwrap_or_default();
        let pods = self.pods().await;
        let claims = self.claims().await;
        what_is_not(&self.cluster, replicas, (&pods, claims.len()), &slot, &self.resource().await)
    }
}

/// Why the cluster does not have so many members, pods and disks yet, or what is still under way.
pub fn what_is_not(
    cluster: &Cluster,
    replicas: usize,
    (pods, claims): (&[impl Borrow<Pod>], usize),
    slot: &BTreeMap<String, String>,
    resource: &DynamoCluster,
) -> Option<String> {
    let members = cluster.members();
    let ready = pods.iter().filter(|pod| dynamo_operator::observe::is_ready((*pod).borrow())).count();
    if members.len() != replicas || pods.len() != replicas || ready != replicas || claims != replicas {
        return Some(format!(
            "{} members, {} pods of which {ready} are ready, {claims} claims",
            members.len(),
            pods.len()
        ));
    }
    if slot.contains_key("work") || cluster.is_moving() {
        return Some(format!("turn {slot:?}"));
    }
    let status = resource.status.clone().unwrap_or_default();
    let holds = |kind| status.condition(kind).is_some_and(|condition: &_| condition.status == "True");
    let settled = status.observed_generation == resource.metadata.generation
        && holds(ConditionKind::Available)
        && holds(ConditionKind::RingSettled)
        && !holds(ConditionKind::Progressing);
    (!settled).then(|| format!("{:?}", status.conditions))
}

pub fn from<K: DeserializeOwned>(document: Value) -> K {
    serde_json::from_value(document).unwrap()
}
