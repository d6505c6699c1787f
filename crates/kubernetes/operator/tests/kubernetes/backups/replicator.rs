//! Tests the replicator of a region. The real Deployment controller creates its pod.

use dynamo_crd::DynamoCluster;
use k8s_openapi::api::apps::v1::Deployment;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_region_has_a_replicator_and_a_standby_while_it_is_awake() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let link = |name: &str| json!({"name": name, "endpoint": format!("{name}.example.com:7400"), "secretName": name});
    world.create(3, json!({"region": {"name": "eu", "links": [link("us")]}})).await;
    let pod = world.pod_of("c-replicator", "--link=us=us.example.com:7400").await;
    assert!(has_argument(&pod, "--region=eu") && has_argument(&pod, "--credentials=us=/etc/dynamo/links/us"));
    assert!(world.has::<Secret>("c-replicator-credentials").await);
    assert!(world.reports::<DynamoCluster>("c", "Degraded", "SecretNotFound").await.contains("Secret us"));

    world.add_secret("us", json!({"ca.crt": "authority", "token": "secret"})).await;
    world.edit(json!({"region": {"links": [link("us"), link("ap")]}})).await;
    let pod = world.pod_of("c-replicator", "--link=ap=ap.example.com:7400").await;
    world.set_state(&pod, "Running", json!({"terminated": {"exitCode": 2, "message": "no such flag"}})).await;
    assert!(world.reports::<DynamoCluster>("c", "Degraded", "ReplicatorFailed").await.contains("no such flag"));

    world.set_state(&pod, "Running", json!({"terminated": null, "running": {}})).await;
    world.reports::<DynamoCluster>("c", "Ready", "ReplicatorSilent").await;
    let deployment = async || json!(world.api::<Deployment>().get_opt("c-replicator").await.unwrap());
    assert_eq!(deployment().await["spec"]["replicas"], 2);
    world.edit(json!({"region": {"standby": false}})).await;
    eventually("the standby goes", async || deployment().await["spec"]["replicas"] == 1).await;

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    world.reports::<DynamoCluster>("c", "Available", "Hibernated").await;
    assert!(!world.has::<Deployment>("c-replicator").await);
    world.edit(json!({"maintenance": {"hibernate": false}})).await;
    eventually("it is back", async || world.has::<Deployment>("c-replicator").await).await;

    world.edit(json!({"region": null})).await;
    eventually("its credentials go", async || !world.has::<Secret>("c-replicator-credentials").await).await;
    assert!(!world.has::<Deployment>("c-replicator").await);
}
