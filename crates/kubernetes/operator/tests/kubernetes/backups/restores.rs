//! Tests `spec.bootstrap`.

use dynamo_crd::{DynamoBackup, DynamoBackupSchedule as Schedule, DynamoCluster, names, status::ConditionKind};
use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{PersistentVolumeClaim, Service},
};

use super::*;
use crate::support::OPERATOR;

fn bootstrap(path: &str) -> Value {
    json!({"bootstrap": {"restoreFrom": {"source": s3(path)}}})
}

impl World {
    /// Whether the clients' Service leads to the nodes, and whether the cluster is `Available`.
    async fn is_open(&self) -> (bool, bool) {
        let selector = self.api::<Service>().get("c").await.unwrap().spec.unwrap().selector;
        (selector == Some(names::selector("c")), self.condition(ConditionKind::Available).await.unwrap().0)
    }

    async fn restore_reports(&self, reason: &str) -> String {
        self.reports::<DynamoCluster>("c", "Restored", reason).await
    }

    async fn delete_cluster(&self) {
        self.discard::<DynamoCluster>("c").await;
        eventually("the pods are gone", async || self.pods().await.is_empty()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_is_closed_until_it_is_restored_and_is_never_restored_again() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.create(3, bootstrap("typo")).await;
    world.add::<DynamoBackup>("same", json!({"cluster": "c", "destination": s3("c/")})).await;
    world.add::<DynamoBackup>("other", json!({"cluster": "c", "destination": s3("other")})).await;
    world.fail(&world.job_pod("c-restore").await, "there is no backup").await;
    assert!(world.restore_reports("RestoreFailed").await.contains("there is no backup"));
    world.edit(json!({"bootstrap": null})).await;
    world.restore_reports("RestoreIncomplete").await;
    assert_eq!(world.is_open().await, (false, false));

    world.edit(bootstrap("c")).await;
    let pod = world.job_pod("c-restore").await;
    assert!(has_argument(&pod, "--from=s3://backups/c") && has_argument(&pod, "--at=latest"));
    world.reports::<DynamoBackup>("same", "Complete", "ClusterNotReady").await;
    world.succeed(&pod).await;
    world.restore_reports("Restored").await;
    assert_eq!(world.is_open().await, (true, true));
    assert!(has_argument(&world.job_pod("same").await, "--new-cluster"));
    assert!(!has_argument(&world.job_pod("other").await, "--new-cluster"));

    // The resource, its status and its Job are lost. The disks stay.
    let mark = world.plane.mark();
    world.delete_cluster().await;
    world.create(3, bootstrap("another")).await;
    world.settles_at(3).await;
    assert_eq!(world.resource().await.status.unwrap().restore.unwrap().keys, Some(60_000));
    let jobs = world.plane.writes_since(mark).of(OPERATOR).that(|write| write.resource == "jobs");
    assert!(jobs.that(|write| write.verb == "create").is_empty(), "{jobs}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recreated_cluster_is_restored_only_if_its_disks_are_gone() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    world.delete_cluster().await;
    world.create(3, bootstrap("c")).await;
    world.settles_at(3).await;
    world.restore_reports("RestoreSkipped").await;
    assert!(!world.has::<Job>("c-restore").await);

    world.delete_cluster().await;
    for claim in world.claims().await {
        world.discard::<PersistentVolumeClaim>(&claim.name_any()).await;
    }
    eventually("the disks are gone", async || world.claims().await.is_empty()).await;
    world.create(3, bootstrap("c")).await;
    world.restore_reports("Restoring").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_passes_its_choices_shows_its_warning_and_is_backed_up_at_once() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    let spec = json!({"cluster": "c", "schedule": "0 0 29 2 *", "destination": s3("c"), "retention": {"keepLast": 1}});
    world.add::<Schedule>("rarely", spec).await;
    let from = json!({"source": s3("c"), "time": "latest", "history": 2, "allowPartial": true, "ignoreClocks": true});
    world.create(3, json!({"bootstrap": {"restoreFrom": from}})).await;
    let pod = world.job_pod("c-restore").await;
    assert!(["--history=2", "--allow-partial", "--ignore-clocks"].iter().all(|flag| has_argument(&pod, flag)));
    assert!(!has_argument(&pod, "--if-any"));
    world.succeed_with(&pod, json!({"warning": "the archive is newer"})).await;
    assert!(world.restore_reports("Restored").await.ends_with("warning: the archive is newer"));
    assert_eq!(world.resource().await.status.unwrap().restore.unwrap().warning.unwrap(), "the archive is newer");

    let pod = world.job_pod("rarely").await;
    assert!(has_argument(&pod, "--new-cluster") && !has_argument(&pod, "--keep-last=1"));
    world.succeed(&pod).await;
    world.reports::<Schedule>("rarely", "BackedUp", "Completed").await;
    world.rests().await;
    assert_eq!(world.api::<DynamoBackup>().list(&ListParams::default()).await.unwrap().items.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_optional_restore_opens_an_empty_cluster_only_if_the_source_is_empty() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.create(3, json!({"bootstrap": {"restoreFrom": {"source": s3("c"), "optional": true}}})).await;
    let pod = world.job_pod("c-restore").await;
    assert!(has_argument(&pod, "--if-any") && !has_argument(&pod, "--allow-partial"));
    world.fail(&pod, "the store does not answer").await;
    world.restore_reports("RestoreFailed").await;
    assert_eq!(world.is_open().await, (false, false));

    world.discard::<Job>("c-restore").await;
    world.succeed_with(&world.job_pod("c-restore").await, json!({"backup": "", "empty": true, "keys": 0})).await;
    world.restore_reports("NothingToRestore").await;
    assert_eq!(world.is_open().await, (true, true));
    world.add::<DynamoBackup>("first", json!({"cluster": "c", "destination": s3("c")})).await;
    assert!(!has_argument(&world.job_pod("first").await, "--new-cluster"), "it could displace another's backups");
}
