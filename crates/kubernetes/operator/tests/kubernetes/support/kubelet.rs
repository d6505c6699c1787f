//! Plays the kubelets, the scheduler and a volume provisioner. Pods get an address and a machine of their zone, if
//! there is one. Claims get a volume that is tied to this machine. Pods that are being deleted disappear.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use dynamo_operator::observe::ANNOTATION_NAME;
use dynamo_operator_planner::{PodId, record};
use futures_util::{StreamExt, pin_mut, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolume, PersistentVolumeClaim, Pod, Taint};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions},
    core::NamespaceResourceScope,
    runtime::{
        WatchStreamExt,
        reflector::{self, ObjectRef, Store},
        watcher,
    },
};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::{task::JoinSet, time::sleep};

use super::{
    plane::{Id, from, machine},
    scope,
    stub::Cluster,
    tls::Tls,
};

const EVERY: Duration = Duration::from_millis(150);
/// How many clusters are handled at once.
const AT_ONCE: usize = 16;

/// Caches of the pods and of what they need. With a hundred clusters, the API server can't be asked for everything in
/// each round.
#[derive(Clone)]
pub struct Watched {
    pub pods: Store<Pod>,
    pub claims: Store<PersistentVolumeClaim>,
    pub maps: Store<ConfigMap>,
    pub machines: Store<Node>,
}

/// The running tasks. They end when this is dropped.
pub struct Kubelet {
    _tasks: JoinSet<()>,
}

impl Kubelet {
    /// Starts to play the kubelets for these clusters. Also returns the caches.
    pub fn start(client: Client, clusters: Vec<Arc<Cluster>>) -> (Kubelet, Watched) {
        let mut tasks = JoinSet::new();
        let labels = Some("dynamo-k8s.io/cluster");
        let watched = Watched {
            pods: hear(&client, labels, &mut tasks),
            claims: hear(&client, labels, &mut tasks),
            maps: hear(&client, labels, &mut tasks),
            machines: hear(&client, None, &mut tasks),
        };
        let machine = Machine { client, watched: watched.clone() };
        tasks.spawn(async move {
            loop {
                let pods = by_namespace(&machine.watched.pods);
                let all: Vec<_> = clusters.iter().map(|cluster| (cluster, of(&pods, &cluster.id))).collect();
                let rounds = stream::iter(all);
                rounds.for_each_concurrent(AT_ONCE, |(cluster, pods)| machine.round(cluster, pods)).await;
                sleep(EVERY).await;
            }
        });
        (Kubelet { _tasks: tasks }, watched)
    }
}

/// Watches all objects of a kind, or those with this label, as long as the tasks run.
pub fn hear<K>(client: &Client, labels: Option<&str>, tasks: &mut JoinSet<()>) -> Store<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let (store, mut writer) = reflector::store();
    let config = labels.map_or_else(watcher::Config::default, |labels| watcher::Config::default().labels(labels));
    let events = watcher(Api::<K>::all(client.clone()), config).default_backoff();
    tasks.spawn(async move {
        pin_mut!(events);
        while let Some(event) = events.next().await {
            // A watch that failed starts again.
            let _ = event.map(|event| writer.apply_watcher_event(&event));
        }
    });
    store
}

/// The objects in a cache by namespace.
pub fn by_namespace<K>(store: &Store<K>) -> BTreeMap<String, Vec<Arc<K>>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    let mut found: BTreeMap<String, Vec<Arc<K>>> = BTreeMap::new();
    for object in store.state() {
        found.entry(object.namespace().unwrap_or_default()).or_default().push(object);
    }
    found
}

/// The pods of one cluster. A namespace may have several clusters.
fn of(pods: &BTreeMap<String, Vec<Arc<Pod>>>, id: &Id) -> Vec<Arc<Pod>> {
    let is_its = |pod: &&Arc<Pod>| pod.labels().get("dynamo-k8s.io/cluster") == Some(&id.name);
    pods.get(&id.namespace).into_iter().flatten().filter(is_its).cloned().collect()
}

struct Machine {
    client: Client,
    watched: Watched,
}

impl Machine {
    fn api<K>(&self, cluster: &Cluster) -> Api<K>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::namespaced(self.client.clone(), &cluster.id.namespace)
    }

    fn map(&self, cluster: &Cluster, name: &str) -> Option<Arc<ConfigMap>> {
        let name = ObjectRef::new(&format!("{}-{name}", cluster.id.name)).within(&cluster.id.namespace);
        self.watched.maps.get(&name)
    }

    /// Runs one round for a cluster. What fails is tried again in the next one.
    async fn round(&self, cluster: &Arc<Cluster>, pods: Vec<Arc<Pod>>) {
        if let Some(founders) = self.map(cluster, "founders") {
            cluster.found(&record::founders_of_data(&founders.data.clone().unwrap_or_default()).unwrap());
        }
        let retired = self.map(cluster, "retired").and_then(|map| map.data.clone()).unwrap_or_default();
        let names: Vec<PodId> = pods.iter().filter_map(|pod| pod.name_any().parse().ok()).collect();
        cluster.only(&names);
        for pod in pods {
            let Ok(id) = pod.name_any().parse::<PodId>() else { continue };
            if pod.meta().deletion_timestamp.is_some() {
                cluster.stop(&id);
                let preconditions = Some(Preconditions { uid: pod.uid(), resource_version: None });
                let now = DeleteParams { grace_period_seconds: Some(0), preconditions, ..DeleteParams::default() };
                let _ = self.api::<Pod>(cluster).delete(&pod.name_any(), &now).await;
            } else {
                let retired = retired.get(&id.to_string()).and_then(|incarnation| incarnation.parse().ok());
                let _ = self.run(cluster, &id, &pod, retired).await;
            }
        }
    }

    async fn run(
        &self,
        cluster: &Arc<Cluster>,
        id: &PodId,
        pod: &Pod,
        retired: Option<u64>,
    ) -> Result<(), kube::Error> {
        let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
        let Some(machine) = machine else {
            let Some(machine) = self.room_for(id, pod) else { return Ok(()) };
            let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod.name_any()},
                "target": {"apiVersion": "v1", "kind": "Node", "name": machine}});
            let pods = self.api::<Pod>(cluster);
            let put = PostParams::default();
            let bound: Result<serde_json::Value, _> =
                pods.create_subresource("binding", &pod.name_any(), &put, &binding).await;
            return bound.map(drop);
        };
        let name = ObjectRef::new(&format!("data-{id}")).within(&cluster.id.namespace);
        let Some(claim) = self.watched.claims.get(&name) else { return Ok(()) };
        if claim.status.as_ref().and_then(|status| status.phase.as_deref()) != Some("Bound") {
            return self.provide(cluster, &claim, &machine).await;
        }
        let image = pod.spec.iter().flat_map(|spec| &spec.containers).find_map(|container| container.image.clone());
        if image.is_some_and(|image| image.contains("bad")) || claim.meta().deletion_timestamp.is_some() {
            return Ok(());
        }
        let Some(founders) = self.map(cluster, "founders") else { return Ok(()) };
        cluster.call_it(&founders.annotations()[ANNOTATION_NAME]);
        let Some(address) = cluster.start(id, &claim.uid().unwrap_or_default(), retired).await else {
            return Ok(());
        };
        let lacks_certificate =
            |tls: &Arc<Tls>| tls.all().get(&pod.name_any()).is_none_or(|has| has.signed_by.is_none());
        if dynamo_operator::observe::is_ready(pod) || cluster.tls.as_ref().is_some_and(lacks_certificate) {
            return Ok(());
        }
        let ready = json!([{"type": "Ready", "status": "True"}, {"type": "ContainersReady", "status": "True"}]);
        let status = json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": ready});
        let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid()}, "status": status}));
        self.api::<Pod>(cluster).patch_status(&pod.name_any(), &PatchParams::default(), &patch).await.map(drop)
    }

    /// A machine that takes the pod: one of the zone that the pod asks for, or any.
    fn room_for(&self, id: &PodId, pod: &Pod) -> Option<String> {
        let selector = pod.spec.as_ref().and_then(|spec| spec.node_selector.as_ref());
        let zone = selector.and_then(|labels| labels.get("topology.kubernetes.io/zone"));
        // The API server itself marks a new machine as not ready. This does not count.
        let is_off = |taint: &Taint| taint.effect == "NoExecute" || !taint.key.starts_with("node.kubernetes.io/");
        let takes = |name: &String| {
            let machine = self.watched.machines.get(&ObjectRef::new(name));
            machine.is_some_and(|machine| {
                let is_selected =
                    selector.into_iter().flatten().all(|(key, value)| machine.labels().get(key) == Some(value));
                is_selected && !machine.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).any(is_off)
            })
        };
        let Some(zone) = zone else {
            return self.watched.machines.state().iter().map(|machine| machine.name_any()).find(takes);
        };
        (0..3).map(|offset| machine(&self.client, &format!("{zone}{}", (id.ordinal + offset) % 3))).find(takes)
    }

    /// Creates a volume on this machine. The real controller binds it to the claim. The class `missing` has none.
    async fn provide(
        &self,
        cluster: &Cluster,
        claim: &PersistentVolumeClaim,
        machine: &str,
    ) -> Result<(), kube::Error> {
        let uid = claim.uid().unwrap_or_default();
        let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone());
        if class.as_deref() == Some("missing") {
            return Ok(());
        }
        let rule = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]});
        let volume: PersistentVolume = from(json!({
            "metadata": {"name": format!("pv-{uid}"), "labels": {scope::LABEL: cluster.id.namespace}},
            "spec": {
                "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": class,
                "persistentVolumeReclaimPolicy": "Retain", "hostPath": {"path": "/nowhere"},
                "claimRef": {"namespace": cluster.id.namespace, "name": claim.name_any(), "uid": uid},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}},
            },
        }));
        let volumes = Api::<PersistentVolume>::all(self.client.clone());
        match volumes.create(&PostParams::default(), &volume).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            made => made.map(drop),
        }
    }
}
