//! Tests `apply` against a real API server: which fields it fills in, who owns which field, and what it refuses.

#[path = "../../src/render/samples.rs"]
#[allow(dead_code, reason = "the unit tests use the rest")]
mod samples;

use std::collections::BTreeSet;

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator::{
    apply::{APPLIED, ApplyError, Changed, Live, apply_all, difference, mounted_by},
    render::{
        Kind, PlacedZone, Release, RenderInputs, Rendered, budget, config_map_name, objects, stateful_set, template,
    },
};
use dynamo_test_apiserver::{ControlPlane, Mark, Writes};
use k8s_openapi::api::{
    apps::v1::{ControllerRevision, StatefulSet},
    core::v1::{ConfigMap, Namespace, PersistentVolumeClaim, Pod, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
};
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams},
    core::NamespaceResourceScope,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::samples::Sample;
use crate::support::{
    OPERATOR,
    plane::{from, without_controllers},
};

struct World {
    plane: ControlPlane,
    admin: Client,
    operator: Client,
}

/// The present objects, read from the API server.
struct Fresh {
    objects: Vec<(Kind, Value)>,
    sets: Vec<StatefulSet>,
    claims: Vec<PersistentVolumeClaim>,
}

impl Live for Fresh {
    fn get(&self, kind: Kind, _: &str, name: &str) -> Option<Value> {
        let found = self.objects.iter().find(|(of, object)| *of == kind && object["metadata"]["name"] == name);
        found.map(|(_, object)| object.clone())
    }

    fn of(&self, kind: Kind, _: &str, _: &str) -> Vec<Value> {
        self.objects.iter().filter(|(of, _)| *of == kind).map(|(_, object)| object.clone()).collect()
    }

    fn mounted(&self, _: &str, _: &str) -> BTreeSet<String> {
        let pods = self.sets.iter().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        pods.flat_map(mounted_by).collect()
    }

    fn claims(&self, _: &str, _: &str) -> Vec<PersistentVolumeClaim> {
        self.claims.clone()
    }
}

impl World {
    async fn start() -> World {
        let plane = without_controllers().await;
        World { admin: plane.admin(), operator: plane.user(OPERATOR, None).await, plane }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        Api::default_namespaced(self.admin.clone())
    }

    /// Lets the namespace enforce Pod Security, and creates a cluster `shop` in it.
    async fn found(&self, spec: Value) -> Sample {
        let namespace = self.plane.namespace();
        let label = Patch::Merge(json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}));
        Api::<Namespace>::all(self.admin.clone()).patch(namespace, &PatchParams::default(), &label).await.unwrap();
        let mut sample = Sample::named(namespace, "shop", spec);
        self.store(&mut sample).await;
        sample
    }

    async fn store(&self, sample: &mut Sample) {
        sample.cluster.metadata.uid = None;
        sample.cluster = self.api().create(&PostParams::default(), &sample.cluster).await.unwrap();
    }

    async fn fresh(&self, sample: &Sample) -> Fresh {
        let namespace = sample.cluster.namespace().unwrap();
        let selector = format!("{}={}", names::LABEL_CLUSTER, sample.cluster.name_any());
        let params = ListParams::default().labels(&selector);
        let mut objects = Vec::new();
        for kind in [Kind::ConfigMap, Kind::ServiceAccount, Kind::Service, Kind::NetworkPolicy] {
            let api: Api<DynamicObject> = Api::namespaced_with(self.admin.clone(), &namespace, &kind.resource());
            let found = api.list(&params).await.unwrap().items;
            objects.extend(found.into_iter().map(|object| (kind, serde_json::to_value(object).unwrap())));
        }
        let sets = self.api::<StatefulSet>().list(&params).await.unwrap().items;
        let claims = self.api::<PersistentVolumeClaim>().list(&params).await.unwrap().items;
        Fresh { objects, sets, claims }
    }

    /// Runs one pass of the operator.
    async fn pass(&self, sample: &Sample) -> Result<Changed, ApplyError> {
        let live = self.fresh(sample).await;
        let inputs = RenderInputs { service_monitors: false, ..sample.inputs() };
        let applied = apply_all(&self.operator, &live, &inputs).await;
        applied.failed.into_iter().next().map_or(Ok(applied.changed), Err)
    }

    /// Checks that another pass writes nothing, by the API server's own record.
    async fn is_settled(&self, sample: &Sample) {
        let mark = self.plane.mark();
        let changed = self.pass(sample).await.unwrap();
        assert!(changed.is_empty(), "{changed:?}");
        let writes = self.writes_since(mark);
        assert!(writes.is_empty(), "{writes}");
    }

    fn writes_since(&self, mark: Mark) -> Writes {
        self.plane.writes_since(mark).of(OPERATOR)
    }

    async fn edit<K>(&self, name: &str, patch: Value)
    where
        K: kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + DeserializeOwned,
    {
        let api = self.api::<K>();
        api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    }
}

#[tokio::test]
async fn what_is_rendered_is_written_once_and_put_back_when_somebody_changes_it() {
    let world = World::start().await;
    let mut sample = world.found(json!({"clients": {"serviceAnnotations": {"theirs": "before"}}})).await;

    let changed = world.pass(&sample).await.unwrap();
    assert_eq!((changed.applied.len(), changed.deleted.len()), (6, 0), "{changed:?}");
    world.is_settled(&sample).await;

    // A user edits the objects by hand.
    let selector = json!({"spec": {"selector": {"only": "some"}}});
    world.edit::<Service>("shop", selector).await;
    world.edit::<Service>("shop-nodes", json!({"spec": {"publishNotReadyAddresses": false}})).await;
    world.edit::<ServiceAccount>("shop-node", json!({"automountServiceAccountToken": true})).await;
    world.edit::<NetworkPolicy>("shop", json!({"spec": {"ingress": [{}]}})).await;
    let config = config_map_name("shop", &template(&sample.inputs()));
    world.api::<ConfigMap>().delete(&config, &DeleteParams::default()).await.unwrap();
    let changed = world.pass(&sample).await.unwrap();
    assert_eq!(changed.applied.len(), 5, "{changed:?}");
    let service = world.api::<Service>().get("shop").await.unwrap();
    assert_eq!(service.spec.unwrap().selector.unwrap(), names::selector("shop"));
    let policy = world.api::<NetworkPolicy>().get("shop").await.unwrap();
    assert_eq!(policy.spec.unwrap().ingress.unwrap().len(), 2);
    world.is_settled(&sample).await;

    // What others add stays.
    world.edit::<Service>("shop", json!({"metadata": {"labels": {"team": "x"}, "annotations": {"a": "b"}}})).await;
    world.is_settled(&sample).await;

    // Fields that are not rendered any more are removed, and what others added still stays.
    sample.cluster.spec.clients.service_annotations.clear();
    assert_eq!(world.pass(&sample).await.unwrap().applied.len(), 1);
    let service = world.api::<Service>().get("shop").await.unwrap();
    assert!(!service.annotations().contains_key("theirs") && service.annotations().contains_key("a"));
    assert_eq!(service.labels()["team"], "x");
    world.is_settled(&sample).await;

    // An object that is not wanted any more is deleted.
    sample.cluster.spec.network_policies = false;
    let changed = world.pass(&sample).await.unwrap();
    assert_eq!((changed.applied.len(), changed.deleted.len()), (0, 1), "{changed:?}");
    world.is_settled(&sample).await;
}

#[tokio::test]
async fn what_belongs_to_others_is_left_and_told() {
    let world = World::start().await;
    let sample = world.found(json!({})).await;
    let foreign: Service = from(json!({
        "metadata": {"name": "shop"}, "spec": {"selector": {"app": "theirs"}, "ports": [{"port": 80}]},
    }));
    world.api().create(&PostParams::default(), &foreign).await.unwrap();
    // It has the cluster's label, but this operator did not make it.
    let labelled: ConfigMap = from(json!({"metadata": {"name": "notes", "labels": names::labels("shop")}}));
    world.api().create(&PostParams::default(), &labelled).await.unwrap();

    let error = world.pass(&sample).await.unwrap_err();
    assert!(error.to_string().contains("services shop"), "{error}");
    let service = world.api::<Service>().get("shop").await.unwrap();
    assert_eq!(service.spec.unwrap().selector.unwrap()["app"], "theirs");
    assert!(!service.metadata.annotations.unwrap_or_default().contains_key(APPLIED));
    world.api::<ConfigMap>().get("notes").await.unwrap();
    // The other objects were applied all the same.
    world.api::<NetworkPolicy>().get("shop").await.unwrap();
    world.api::<Service>().get("shop-nodes").await.unwrap();

    // A resource does not take over objects of another one that exists.
    let other = Sample::named(world.plane.namespace(), "shop", json!({}));
    let Err(ApplyError::NotOurs { .. }) = world.pass(&other).await else { panic!("another's objects were taken over") };

    let nobody = world.plane.user("nobody", None).await;
    let live = Fresh { objects: vec![], sets: vec![], claims: vec![] };
    let error = apply_all(&nobody, &live, &sample.inputs()).await.failed[0].to_string();
    let namespace = format!("namespace {:?}", world.plane.namespace());
    for part in ["cannot get resource \"configmaps\"", &namespace, "give the operator's ServiceAccount"] {
        assert!(error.contains(part), "{part} in: {error}");
    }
}

#[tokio::test]
async fn what_a_resource_left_behind_is_taken_up_by_the_next_of_its_name() {
    let world = World::start().await;
    let sample = world.found(json!({})).await;
    world.pass(&sample).await.unwrap();
    let uids = async || {
        let found = world.fresh(&sample).await.objects;
        found.into_iter().map(|(_, object)| object["metadata"]["uid"].clone()).collect::<Vec<_>>()
    };
    let before = uids().await;
    // One object has no owner, and another controller took one. The owner of the others is about to be deleted.
    world.edit::<Service>("shop", json!({"metadata": {"ownerReferences": []}})).await;
    let foreign = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "shop", "controller": true,
        "uid": "9a2b3c4d-0000-4000-8000-000000000000"}]);
    world.edit::<NetworkPolicy>("shop", json!({"metadata": {"ownerReferences": foreign}})).await;
    world.api::<DynamoCluster>().delete("shop", &DeleteParams::default()).await.unwrap();
    let mut again = Sample::named(world.plane.namespace(), "shop", json!({}));
    world.store(&mut again).await;

    let Err(ApplyError::NotOurs { resource, .. }) = world.pass(&again).await else { panic!("another's was taken up") };
    assert_eq!(resource, "networkpolicies");
    let uid = again.cluster.uid().unwrap();
    for (kind, object) in world.fresh(&again).await.objects {
        let owners = object["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
        let taken = owners.len() == 1 && owners[0]["uid"] == *uid;
        assert_eq!(taken, kind != Kind::NetworkPolicy, "{object}");
    }
    assert_eq!(uids().await, before);
    world.edit::<NetworkPolicy>("shop", json!({"metadata": {"ownerReferences": []}})).await;
    // The first pass takes it over, and the second one corrects it.
    world.pass(&again).await.unwrap();
    world.pass(&again).await.unwrap();
    world.is_settled(&again).await;
}

#[tokio::test]
async fn a_former_configuration_stays_while_a_pod_may_come_back_that_reads_it() {
    let world = World::start().await;
    let mut sample = world.found(json!({})).await;
    world.pass(&sample).await.unwrap();
    let zone = sample.zones[0].clone();
    let set = stateful_set(&sample.inputs(), &zone, 1, 0, zone.storage_bytes);
    let revision: ControllerRevision = from(json!({
        "metadata": {"name": "shop-a-1", "labels": names::zone_labels("shop", "a")},
        "revision": 1,
        "data": {"spec": {"template": set.spec.as_ref().unwrap().template}},
    }));
    let set = world.api::<StatefulSet>().create(&PostParams::default(), &set).await.unwrap();
    world.is_settled(&sample).await;
    world.api::<ControllerRevision>().create(&PostParams::default(), &revision).await.unwrap();

    sample.cluster.spec.slo.p99_ms = 20;
    let changed = world.pass(&sample).await.unwrap();
    assert_eq!((changed.applied.len(), changed.deleted.len()), (1, 0), "{changed:?}");
    world.is_settled(&sample).await;
    // The StatefulSet has moved on, but one of its revisions still refers to the old configuration.
    world.api::<StatefulSet>().delete(&set.name_any(), &DeleteParams::default()).await.unwrap();
    world.is_settled(&sample).await;
    world.api::<ControllerRevision>().delete("shop-a-1", &DeleteParams::default()).await.unwrap();
    let changed = world.pass(&sample).await.unwrap();
    assert_eq!((changed.applied.len(), changed.deleted.len()), (0, 1), "{changed:?}");
    let left = world.fresh(&sample).await.of(Kind::ConfigMap, "shop", "shop").len();
    assert_eq!(left, 2, "the present configuration and the seeds");
}

#[tokio::test]
async fn claims_go_with_the_resource_exactly_while_they_are_to() {
    let world = World::start().await;
    let mut sample = world.found(json!({})).await;
    let another =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "9a2b3c4d-0000-4000-8000-000000000000"});
    let claim: PersistentVolumeClaim = from(json!({
        "metadata": {"name": "data-shop-a-0", "labels": names::zone_labels("shop", "a"), "ownerReferences": [another]},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }));
    world.api().create(&PostParams::default(), &claim).await.unwrap();
    world.pass(&sample).await.unwrap();
    let owners = async || {
        let claim = world.api::<PersistentVolumeClaim>().get("data-shop-a-0").await.unwrap();
        claim.owner_references().iter().map(|owner| owner.kind.clone()).collect::<Vec<_>>()
    };
    assert_eq!(owners().await, ["ConfigMap"]);
    sample.cluster.spec.storage.reclaim.on_delete = dynamo_crd::ReclaimPolicy::Delete;
    world.pass(&sample).await.unwrap();
    assert_eq!(owners().await, ["ConfigMap", "DynamoCluster"]);
    world.is_settled(&sample).await;
    sample.cluster.spec.storage.reclaim.on_delete = dynamo_crd::ReclaimPolicy::Retain;
    world.pass(&sample).await.unwrap();
    assert_eq!(owners().await, ["ConfigMap"]);
    world.is_settled(&sample).await;
}

#[tokio::test]
async fn everything_that_is_rendered_is_taken_under_pod_security_restricted() {
    let _running = without_controllers().await;
    let strict = PatchParams::apply("test").force().validation_strict();
    for (name, mut sample) in samples::all() {
        let world = World::start().await;
        let namespace = world.plane.namespace().to_owned();
        world.found(json!({})).await;
        sample.cluster.metadata.namespace = Some(namespace.clone());
        for Rendered { kind, name: object, object: document } in objects(&sample.inputs()) {
            if kind == Kind::ServiceMonitor {
                continue;
            }
            let api: Api<DynamicObject> = Api::namespaced_with(world.admin.clone(), &namespace, &kind.resource());
            let taken = api.patch(&object, &strict, &Patch::Apply(document)).await;
            taken.unwrap_or_else(|error| panic!("{name}: {object}: {error}"));
        }
        for zone in &sample.zones {
            let set = stateful_set(&sample.inputs(), zone, 1, dynamo_operator_planner::PARKED, zone.storage_bytes);
            let called = set.name_any();
            let sets = world.api::<StatefulSet>();
            let taken = sets.patch(&called, &strict, &Patch::Apply(&set)).await;
            let taken = taken.unwrap_or_else(|error| panic!("{name}: {called}: {error}"));
            let mut wanted = json!(set);
            let taken = json!(taken);
            let rolling = |set: &Value| set["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"].clone();
            if rolling(&taken).is_null() {
                // An API server drops this field if it never lets a StatefulSet restart several pods at once.
                assert_eq!(rolling(&wanted), 1);
                wanted["spec"]["updateStrategy"]["rollingUpdate"].as_object_mut().unwrap().remove("maxUnavailable");
            }
            let differs = difference(Kind::ServiceAccount, &from(wanted), &from(taken));
            assert_eq!(differs, None, "{name}: {called}");
            // Creates a pod as the StatefulSet's controller would, so that Pod Security checks it.
            let template = set.spec.unwrap().template;
            let mut pod = Pod { metadata: template.metadata.unwrap(), spec: template.spec, ..Pod::default() };
            pod.metadata.name = Some(format!("{called}-0"));
            let data = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data"}});
            let spec = pod.spec.as_mut().unwrap();
            spec.volumes.get_or_insert_default().push(from(data));
            spec.priority_class_name = None;
            let taken = world.api::<Pod>().create(&PostParams::default(), &pod).await;
            taken.unwrap_or_else(|error| panic!("{name}: a pod of {called}: {error}"));
        }
    }
}
