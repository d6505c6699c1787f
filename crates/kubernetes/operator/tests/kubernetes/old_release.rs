//! Tests that the operator leaves a cluster of a release before 0.5 alone.

use dynamo_crd::{DynamoBackup, DynamoCluster, DynamoTable};
use k8s_openapi::api::{batch::v1::Job, core::v1::Pod};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::{
    backups::s3,
    support::{World, plane::OPERATOR},
};

#[tokio::test]
async fn no_cluster_is_founded_with_an_old_release() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({"version": "0.4.0"})).await;
    assert!(world.reports::<DynamoCluster>("c", "Degraded", "NodesTooOld").await.contains("0.5.0 or later"));
    assert!(world.sets().await.is_empty() && world.config_map("c-founders").await.is_none());
    world.edit(json!({"version": "0.5.0"})).await;
    world.settles_at(3).await;
}

#[tokio::test]
async fn a_cluster_with_an_old_node_gets_only_the_advice_to_go_to_0_5() {
    let world = World::secured().await;
    let operator = world.operator().await;
    world.create(3, json!({"version": "0.5.0", "tls": {"mode": "OperatorCA"}})).await;
    world.settles_at(3).await;
    world.rests().await;
    drop(operator);

    // The upgrade from 0.4.0 has not reached one node.
    let set_image = async |tag: &str| {
        let containers = json!([{"name": "node", "image": format!("example.com/node:{tag}")}]);
        let patch = Patch::Strategic(json!({"spec": {"containers": containers}}));
        world.api::<Pod>().patch("c-a-0", &PatchParams::default(), &patch).await.unwrap();
    };
    set_image("0.4.0").await;
    let status = Patch::Merge(json!({"status": {"image": "example.com/node:0.4.0"}}));
    world.api::<DynamoCluster>().patch_status("c", &PatchParams::default(), &status).await.unwrap();
    world.edit(json!({"replicas": 6, "version": "0.6.0"})).await;
    world.add::<DynamoBackup>("b", json!({"cluster": "c", "destination": s3("c")})).await;
    let table = json!({"cluster": "c", "attributeDefinitions": [{"attributeName": "id", "attributeType": "S"}],
        "keySchema": [{"attributeName": "id", "keyType": "HASH"}]});
    world.add::<DynamoTable>("users", table).await;

    let mark = world.plane.mark();
    let _operator = world.operator().await;
    for advice in [
        world.reports::<DynamoCluster>("c", "Stalled", "NodesTooOld").await,
        world.reports::<DynamoBackup>("b", "Stalled", "NodesTooOld").await,
        world.reports::<DynamoTable>("users", "Stalled", "NodesTooOld").await,
    ] {
        assert!(advice.contains("0.4.0") && advice.contains("Go to 0.5 first"), "{advice}");
    }
    let written = world.plane.writes_since(mark).of(OPERATOR).to_string();
    assert!(written.lines().all(|write| write.contains("status") || write.contains("events")), "{written}");
    assert!(!world.has::<Job>("b-backup").await);

    set_image("0.5.0").await;
    world.settles_at(6).await;
}
