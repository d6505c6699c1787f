//! Tests features that depend on the Kubernetes cluster: volumes that can grow, ServiceMonitors, and a horizontal pod
//! autoscaler.

use dynamo_crd::status::ConditionKind;
use k8s_openapi::{
    api::{
        autoscaling::v2::HorizontalPodAutoscaler, core::v1::PersistentVolumeClaim, core::v1::Pod,
        storage::v1::StorageClass,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::json;

use crate::support::{OPERATOR, World, eventually, plane::from};

fn size(claim: &PersistentVolumeClaim) -> String {
    claim.spec.as_ref().unwrap().resources.as_ref().unwrap().requests.as_ref().unwrap()["storage"].0.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_of_a_class_that_does_not_let_them_grow_stay_as_they_are_until_it_does() {
    let world = World::start().await;
    let classes = Api::<StorageClass>::all(world.plane.admin());
    let rigid: StorageClass = from(json!({"metadata": {"name": "rigid"}, "provisioner": "test/none"}));
    classes.create(&PostParams::default(), &rigid).await.unwrap();
    let _operator = world.operator().await;
    world.create(3, json!({"storage": {"size": "1Gi", "storageClassName": "rigid"}})).await;
    world.settles_at(3).await;
    world.rests().await;
    let mark = world.plane.mark();
    world.edit(json!({"storage": {"size": "2Gi"}})).await;
    let mut reported = String::new();
    eventually("it is told", async || {
        let condition = world.condition(ConditionKind::Degraded).await;
        let Some((true, reason, message)) = condition else { return false };
        reported = message;
        reason == "VolumesCannotGrow"
    })
    .await;
    assert!(reported.contains("allowVolumeExpansion"), "{reported}");
    // The API server would refuse this, so the operator does not try it.
    let claim_writes =
        world.plane.writes_since(mark).of(OPERATOR).that(|write| write.resource == "persistentvolumeclaims");
    assert!(claim_writes.is_empty(), "{claim_writes}");
    assert!(world.claims().await.iter().all(|claim| size(claim) == "1Gi"));

    let allow = Patch::Merge(json!({"allowVolumeExpansion": true}));
    classes.patch("rigid", &PatchParams::default(), &allow).await.unwrap();
    eventually("they grow", async || {
        world.claims().await.iter().all(|claim| ["2Gi", "2147483648"].contains(&size(claim).as_str()))
    })
    .await;
    world.settles_at(3).await;
    eventually("it is no longer told", async || {
        world.condition(ConditionKind::Degraded).await.is_some_and(|(holds, ..)| !holds)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_monitor_is_made_where_that_kind_is_served() {
    let world = World::alone().await;
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("monitoring.coreos.com", "v1", "ServiceMonitor"));
    let monitors: Api<DynamicObject> = Api::namespaced_with(world.plane.admin(), world.namespace(), &kind);
    {
        let _operator = world.operator().await;
        world.create(3, json!({"serviceMonitor": true})).await;
        world.settles_at(3).await;
    }
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let definition: CustomResourceDefinition = from(json!({
        "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
        "spec": {
            "group": "monitoring.coreos.com",
            "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    }));
    Api::<CustomResourceDefinition>::all(world.plane.admin())
        .create(&PostParams::default(), &definition)
        .await
        .unwrap();
    eventually("the kind is served", async || monitors.list(&ListParams::default()).await.is_ok()).await;
    let _operator = world.operator().await;
    eventually("it is made", async || monitors.get_opt("c").await.unwrap().is_some()).await;
    let monitor = monitors.get("c").await.unwrap();
    assert_eq!(monitor.labels()["dynamo-k8s.io/cluster"], "c");
    assert!(monitor.data["spec"]["endpoints"].as_array().is_some_and(|ports| !ports.is_empty()), "{monitor:?}");
    // It is created only once.
    world.rests().await;
    world.edit(json!({"serviceMonitor": false})).await;
    eventually("it goes where it is not wanted any more", async || monitors.get_opt("c").await.unwrap().is_none())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scaler_finds_the_pods_by_the_selector_and_scales_the_resource() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    let status = world.resource().await.status.unwrap();
    let foreign_node: Pod =
        from(json!({"metadata": {"name": "stranger", "labels": {"app.kubernetes.io/name": "dynamo"}},
        "spec": {"containers": [{"name": "one", "image": "one"}]}}));
    world.api().create(&PostParams::default(), &foreign_node).await.unwrap();
    let selected = ListParams::default().labels(&status.selector);
    let mut selected: Vec<String> =
        world.api::<Pod>().list(&selected).await.unwrap().iter().map(ResourceExt::name_any).collect();
    selected.sort();
    assert_eq!(selected, ["c-a-0", "c-b-0", "c-c-0"], "by {}", status.selector);
    assert_eq!(status.replicas, 3);

    // This is a real autoscaler. It has no metrics, so it only keeps to its bounds.
    let scaler: HorizontalPodAutoscaler = from(json!({"metadata": {"name": "c"}, "spec": {
        "scaleTargetRef": {"apiVersion": "dynamo-k8s.io/v1alpha1", "kind": "DynamoCluster", "name": "c"},
        "minReplicas": 4, "maxReplicas": 6,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu",
            "target": {"type": "Utilization", "averageUtilization": 50}}}],
    }}));
    let scalers = world.api::<HorizontalPodAutoscaler>();
    scalers.create(&PostParams::default(), &scaler).await.unwrap();
    world.settles_at(4).await;
    assert_eq!(world.resource().await.spec.replicas, Some(4));
    let mut reported = String::new();
    eventually("it looks for figures of the pods that are selected", async || {
        let status = scalers.get("c").await.unwrap().status.unwrap_or_default();
        let conditions = status.conditions.unwrap_or_default();
        reported = format!("{conditions:?}");
        status.current_replicas == Some(4)
            && conditions
                .iter()
                .any(|one| one.type_ == "ScalingActive" && one.reason.as_deref() == Some("FailedGetResourceMetric"))
    })
    .await;
    assert!(!reported.contains("InvalidSelector"), "{reported}");
}
