//! Tests the archiver of a schedule. The real Deployment controller creates its pod.

use dynamo_crd::{DynamoBackupSchedule as Schedule, DynamoCluster};
use dynamo_wire::v1::SuspendRequest;
use k8s_openapi::api::apps::v1::Deployment;

use super::*;
use crate::declared::Engine;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_field_runs_one_archiver_and_removing_it_ends_the_archive() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.add_account().await;
    let never = "0 0 29 2 *";
    let job = own_settings();
    let spec = |name| json!({"cluster": "c", "schedule": never, "destination": s3(name), "archive": {}, "job": job});
    world.add::<Schedule>("first", spec("first")).await;
    world.reports::<Schedule>("first", "Archiving", "ClusterNotFound").await;
    world.create(3, json!({})).await;
    let pod = world.pod_of("first-archiver", "--keep=35d").await;
    assert!(has_argument(&pod, "--all-tables") && !has_argument(&pod, "--new-cluster"));
    assert_own_settings(&pod);
    eventually("it has its credentials", async || world.has::<Secret>("first-archiver-credentials").await).await;

    let report = json!({"error": "the bucket does not exist"}).to_string();
    world.set_state(&pod, "Running", json!({"terminated": {"exitCode": 2, "message": report}})).await;
    assert!(world.reports::<Schedule>("first", "Archiving", "ArchiverFailed").await.contains("bucket does not exist"));
    world.change::<Schedule>("first", json!({"spec": {"archive": {"keep": "7d"}}})).await;
    world.set_state(&world.pod_of("first-archiver", "--keep=7d").await, "Running", json!({"running": {}})).await;
    world.reports::<Schedule>("first", "Archiving", "Running").await;

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    world.reports::<Schedule>("first", "Archiving", "ClusterNotReady").await;
    assert!(!world.has::<Deployment>("first-archiver").await);
    world.edit(json!({"maintenance": {"hibernate": false}})).await;
    eventually("the archiver is back", async || world.has::<Deployment>("first-archiver").await).await;

    world.change::<Deployment>("first-archiver", json!({"metadata": {"ownerReferences": null}})).await;
    eventually("an archiver without an owner is replaced", async || {
        let found = world.api::<Deployment>().get_opt("first-archiver").await.unwrap();
        found.is_some_and(|found| !found.owner_references().is_empty())
    })
    .await;

    world.add::<Schedule>("second", spec("second")).await;
    assert!(world.reports::<Schedule>("second", "Archiving", "OtherArchiver").await.contains("schedule first"));
    assert!(!world.has::<Deployment>("second-archiver").await);
    world.discard::<Schedule>("second").await;

    world.change::<Schedule>("first", json!({"spec": {"archive": null}})).await;
    let pod = world.job_pod("first-archive-end").await;
    assert!(has_argument(&pod, "--end") && has_argument(&pod, "--to=s3://backups/first"));
    assert!(!world.has::<Deployment>("first-archiver").await);
    world.succeed(&pod).await;
    eventually("the condition goes", async || {
        let status = world.api::<Schedule>().get("first").await.unwrap().status.unwrap();
        status.conditions.iter().all(|condition| condition.type_ != "Archiving")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hibernation_refuses_clients_and_waits_for_the_archiver_before_the_nodes_stop() {
    let mut world = World::start().await;
    // The wait for the archiver has a limit, which a busy machine must not reach.
    world.speed = 2;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.add_keys().await;
    world.create(3, json!({"dynamodb": {}})).await;
    let spec = json!({"cluster": "c", "schedule": "0 0 29 2 *", "destination": s3("c"), "archive": {}});
    world.add::<Schedule>("first", spec).await;
    let pod = world.pod_of("first-archiver", "archive").await.name_any();
    world.change::<Pod>(&pod, json!({"metadata": {"finalizers": ["example.com/last-round"]}})).await;
    world.settles_at(3).await;
    eventually("clients are served", async || engine.serves_clients().await).await;

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    let is_ending = async || world.api::<Pod>().get(&pod).await.unwrap().metadata.deletion_timestamp.is_some();
    eventually("the archiver is told to stop", is_ending).await;
    assert!(!engine.serves_clients().await, "a client could write after the last round");
    assert!(world.sets().await.iter().all(|set| set.spec.as_ref().unwrap().replicas == Some(1)));
    world.change::<Pod>(&pod, json!({"metadata": {"finalizers": null}})).await;
    world.reports::<DynamoCluster>("c", "Available", "Hibernated").await;
    assert!(!world.has::<Deployment>("first-archiver").await);

    engine.client.clone().suspend(SuspendRequest { seconds: 0 }).await.unwrap();
    assert!(engine.serves_clients().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archiver_whose_pod_runs_is_not_healthy_while_a_table_waits_for_it() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.add_keys().await;
    world.create(3, json!({"dynamodb": {}})).await;
    let spec = json!({"cluster": "c", "schedule": "0 0 29 2 *", "destination": s3("c"), "archive": {}});
    world.add::<Schedule>("first", spec).await;
    let pod = world.pod_of("first-archiver", "archive").await;
    assert_eq!(json!(pod)["spec"]["tolerations"][0]["tolerationSeconds"], 10);
    world.set_state(&pod, "Running", json!({"running": {}})).await;
    world.reports::<Schedule>("first", "Archiving", "Running").await;

    let table = json!({"TableName": "Orders", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]});
    engine.call("CreateTable", table).await.unwrap();
    assert!(world.reports::<Schedule>("first", "Archiving", "ArchiverSilent").await.contains("first-archiver"));
}
