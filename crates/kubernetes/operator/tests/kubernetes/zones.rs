//! Tests zones whose machines take none of the cluster's pods, and the zones of a resource that is created again.

use dynamo_crd::{DynamoCluster, status::ConditionKind};
use k8s_openapi::api::core::v1::Node;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PropagationPolicy},
};
use serde_json::json;

use crate::support::{
    World, eventually,
    plane::{machine, machines},
};

/// Creates machines in a zone that are reserved for the control plane.
async fn control_plane(world: &World, zone: &str) {
    machines(&world.plane.admin(), zone).await;
    let taint = json!([{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]);
    let patch = Patch::Merge(json!({"spec": {"taints": taint}}));
    for number in 0..3 {
        let machines = Api::<Node>::all(world.plane.admin());
        let name = machine(&world.plane.admin(), &format!("{zone}{number}"));
        machines.patch(&name, &PatchParams::default(), &patch).await.unwrap();
    }
}

/// The zones in the status, each with the label of its machines.
async fn recorded(world: &World) -> Vec<(String, String)> {
    let zones = world.resource().await.status.unwrap_or_default().zones;
    zones.into_iter().map(|zone| (zone.name, zone.node_label_value)).collect()
}

/// The zone label that each StatefulSet's pods require.
async fn zone_selectors(world: &World) -> Vec<(String, Option<String>)> {
    let label = |set: &k8s_openapi::api::apps::v1::StatefulSet| {
        let pod = set.spec.as_ref()?.template.spec.as_ref()?;
        pod.node_selector.as_ref()?.get("topology.kubernetes.io/zone").cloned()
    };
    world.sets().await.iter().map(|set| (set.name_any(), label(set))).collect()
}

fn in_abc() -> Vec<(String, String)> {
    ["a", "b", "c"].map(|zone| (zone.to_owned(), zone.to_owned())).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_control_plane_that_takes_no_pods_is_no_zone() {
    let world = World::start().await;
    control_plane(&world, "also").await;
    let _operator = world.operator().await;
    world.create(4, json!({"zones": []})).await;
    world.settles_at(4).await;
    assert_eq!(recorded(&world).await, in_abc());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_that_could_never_start_does_so_elsewhere_once_its_zone_is_taken_out() {
    let world = World::start().await;
    control_plane(&world, "d").await;
    let _operator = world.operator().await;
    world.create(4, json!({"zones": [{"name": "a"}, {"name": "b"}, {"name": "c"}, {"name": "d"}]})).await;
    let mut reported = String::new();
    eventually("it is told", async || {
        let Some((true, reason, message)) = world.condition(ConditionKind::Degraded).await else { return false };
        reported = message;
        reason == "ZoneClosed"
    })
    .await;
    assert!(reported.starts_with("no machine in zone d takes this cluster's pods"), "{reported}");

    world.edit(json!({"zones": [{"name": "a"}, {"name": "b"}, {"name": "c"}]})).await;
    world.settles_at(4).await;
    let names: Vec<String> = world.sets().await.iter().map(ResourceExt::name_any).collect();
    assert_eq!(names, ["c-a", "c-b", "c-c"]);
    world.rests().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resource_that_is_made_again_keeps_its_zones() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let again = async || world.create(3, json!({"zones": [], "image": "example.com/node:one"})).await;
    again().await;
    world.settles_at(3).await;
    let before = zone_selectors(&world).await;
    assert_eq!(before[0], ("c-a".to_owned(), Some("a".to_owned())));

    let orphan = DeleteParams { propagation_policy: Some(PropagationPolicy::Orphan), ..DeleteParams::default() };
    world.api::<DynamoCluster>().delete("c", &orphan).await.unwrap();
    eventually("the resource is gone", async || world.api::<DynamoCluster>().get_opt("c").await.unwrap().is_none())
        .await;
    again().await;
    world.settles_at(3).await;
    assert_eq!(recorded(&world).await, in_abc());
    world.edit(json!({"image": "example.com/node:two"})).await;
    eventually("all are made anew", async || {
        let image = |pod: &k8s_openapi::api::core::v1::Pod| pod.spec.as_ref()?.containers[0].image.clone();
        let pods = world.pods().await;
        pods.len() == 3 && pods.iter().all(|pod| image(pod).as_deref() == Some("example.com/node:two"))
    })
    .await;
    world.settles_at(3).await;
    assert_eq!(zone_selectors(&world).await, before);
}
