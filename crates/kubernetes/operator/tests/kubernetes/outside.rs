//! Tests the settings that are for others than the nodes: a Service, further names, and the metadata of claims.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use kube::ResourceExt;
use serde_json::json;

use crate::support::{World, eventually};

#[tokio::test]
async fn they_come_and_go_without_a_restart() {
    let world = World::secured().await;
    let _operator = world.operator().await;
    let storage = json!({"size": "1Gi", "storageClassName": "static", "labels": {"team": "shop"}});
    world.create(3, json!({"tls": {}, "dynamodb": {}, "storage": storage})).await;
    world.settles_at(3).await;
    let lives = async || Vec::from_iter(world.pods().await.iter().map(ResourceExt::uid));
    let before = lives().await;
    assert!(world.claims().await.iter().all(|claim| claim.labels()["team"] == "shop"));
    world.change::<PersistentVolumeClaim>("data-c-a-0", json!({"metadata": {"labels": {"by": "hand"}}})).await;

    let ranges = json!(["192.0.2.0/24"]);
    world
        .edit(json!({
            "dynamodb": {"service": {"type": "LoadBalancer", "nodePort": 30800, "loadBalancerSourceRanges": ranges}},
            "tls": {"extraNames": ["db.example.com"]},
            "storage": {"labels": {"team": null}, "annotations": {"backup": "no"}},
        }))
        .await;
    let follows = |claim: &PersistentVolumeClaim| {
        claim.annotations().contains_key("backup") && !claim.labels().contains_key("team")
    };
    eventually("the claims follow", async || world.claims().await.iter().all(follows)).await;
    assert_eq!(world.claims().await[0].labels()["by"], "hand");
    eventually("the Service is there", async || world.has::<Service>("c-dynamodb").await).await;
    let service = json!(world.api::<Service>().get("c-dynamodb").await.unwrap().spec);
    let port =
        json!({"name": "dynamodb", "port": 8000, "targetPort": "dynamodb", "nodePort": 30800, "protocol": "TCP"});
    assert_eq!((&service["ports"], &service["loadBalancerSourceRanges"]), (&json!([port]), &ranges));
    let hosts = async || world.config_map("c-trust").await.unwrap().data.unwrap().remove("signer.hosts");
    let own = format!("c-dynamodb.{}.svc", world.namespace());
    let lists = |hosts: String| hosts.starts_with("db.example.com\n") && hosts.contains(&own);
    eventually("the nodes are told their names", async || hosts().await.is_some_and(lists)).await;

    world.edit(json!({"dynamodb": {"service": null}, "tls": {"extraNames": null}})).await;
    eventually("both are gone", async || !world.has::<Service>("c-dynamodb").await && hosts().await.is_none()).await;
    world.rests().await;
    assert_eq!(lives().await, before);
}
