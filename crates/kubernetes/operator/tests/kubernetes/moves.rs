//! Tests a move with the real StatefulSet controller, whose pod numbers and partition it relies on.

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::support::{World, eventually, plane::machine};

async fn pod_names(world: &World) -> String {
    Vec::from_iter(world.pods().await.iter().map(ResourceExt::name_any)).join(" ")
}

async fn waits_for(world: &World, words: &str) {
    eventually(words, async || {
        json!(world.resource().await.status.map(|status| status.plan)).to_string().contains(words)
    })
    .await;
}

fn pool_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_selector.as_ref()?.get("pool").map(String::as_str)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_edit_moves_local_volumes_to_another_pool_and_class_once_the_pool_exists() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(4, json!({})).await;
    world.settles_at(4).await;
    let before = Vec::from_iter(world.pods().await.iter().map(ResourceExt::uid));

    let storage = json!({"storageClassName": "fast"});
    world.edit(json!({"podTemplate": {"nodeSelector": {"pool": "new"}}, "storage": storage})).await;
    waits_for(&world, "no node stops before c-a-2 is ready").await;
    let waiting = "c-a-0 c-a-1 c-a-2 c-b-0 c-b-1 c-c-0 c-c-1";
    eventually("each zone has a successor", async || pod_names(&world).await == waiting).await;
    for pod in world.pods().await {
        assert_eq!(pool_of(&pod), if before.contains(&pod.uid()) { None } else { Some("new") }, "{}", pod.name_any());
    }

    // An old pod comes back from its old revision, and so on the machine of its volume.
    world.discard::<Pod>("c-a-1").await;
    eventually("c-a-1 is back", async || {
        let pod = world.api::<Pod>().get_opt("c-a-1").await.unwrap();
        pod.is_some_and(|pod| !before.contains(&pod.uid()) && pool_of(&pod).is_none())
    })
    .await;

    let admin = world.plane.admin();
    let machines: Api<Node> = Api::all(admin.clone());
    for name in ["a2", "b2", "c2"] {
        let label = Patch::Merge(json!({"metadata": {"labels": {"pool": "new"}}}));
        machines.patch(&machine(&admin, name), &PatchParams::default(), &label).await.unwrap();
    }
    eventually("all have moved", async || pod_names(&world).await == "c-a-2 c-a-3 c-b-1 c-c-1").await;
    world.settles_at(4).await;
    assert!(world.pods().await.iter().all(|pod| pool_of(pod) == Some("new")));

    eventually("claims and StatefulSets have the new class", async || {
        let objects = json!([world.claims().await, world.sets().await]).to_string();
        objects.matches(r#""storageClassName":"fast""#).count() == 4 + 3 && !objects.contains(r#""static""#)
    })
    .await;
    world.rests().await;
    assert_eq!(pod_names(&world).await, "c-a-2 c-a-3 c-b-1 c-c-1");
    let seeds = world.config_map("c-seeds").await.unwrap().data.unwrap().remove("seeds").unwrap();
    assert!(["c-a-2.", "c-b-1.", "c-c-1."].iter().all(|pod| seeds.contains(pod)), "{seeds}");
}
