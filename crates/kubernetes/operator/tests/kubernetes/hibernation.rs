//! Tests hibernation with the real StatefulSet controller.

use dynamo_crd::{DynamoCluster, status::ConditionKind};
use kube::ResourceExt;
use serde_json::json;

use crate::support::World;

#[tokio::test]
async fn a_cluster_sleeps_and_another_operator_wakes_it_on_the_same_disks() {
    let world = World::secured().await;
    let operator = world.operator().await;
    world.create(4, json!({"tls": {}})).await;
    world.settles_at(4).await;
    let disks = async || Vec::from_iter(world.claims().await.iter().map(ResourceExt::uid));
    let before = (disks().await, world.cluster.changes());

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    world.reports::<DynamoCluster>("c", "Available", "Hibernated").await;
    assert!(world.pods().await.is_empty());
    assert!(!world.condition(ConditionKind::Degraded).await.unwrap().0);
    drop(operator);
    let _successor = world.operator().await;
    world.rests().await;
    assert!(world.pods().await.is_empty());

    world.edit(json!({"maintenance": {"hibernate": false}})).await;
    world.settles_at(4).await;
    assert_eq!((disks().await, world.cluster.changes()), before);
}
