//! What a restore chooses, refuses and reports. `histories` checks the data that it writes.

use dynamo_backup::{Counts, Refusal, RestoreOptions, Winner};
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_wire::v1::{Bucket, BucketMode, NodeStatus};
use serde_json::{Value, json};

use crate::{
    assert_refused,
    cluster::{Memory, bucket, table},
    from, only,
    store::TestLocation,
};

async fn saved(cluster: &Memory) -> TestLocation {
    let location = TestLocation::new();
    location.back_up(cluster, "a").await;
    location
}

#[tokio::test]
async fn a_restore_over_data_shows_the_differences_and_needs_a_winner() {
    let cluster = Memory::shop(4, 100);
    let location = saved(&cluster).await;
    cluster.erase("carts", 0..3);
    cluster.fill("carts", 95..107, "second");
    let restore = location.read_only().plan_restore(&cluster, &from("a")).await.unwrap();
    assert_eq!(restore.plan().datasets[0].counts, Counts { unchanged: 92, changed: 5, deleted: 3, new: 7 });
    assert_refused(restore.apply(&cluster, None, false).await, Refusal::NotEmpty, "--winner");
    assert_eq!(cluster.0.lock().writes, 0);
    let restored = restore.apply(&cluster, Some(Winner::Cluster), false).await.unwrap();
    assert_eq!((restored.keys, restored.kept, restored.deleted), (3, 5, 0));
    assert!(!restore.check(&cluster, Some(Winner::Backup), false).await.unwrap().matches);
    let restored = restore.apply(&cluster, Some(Winner::Backup), true).await.unwrap();
    assert_eq!((restored.keys, restored.kept, restored.deleted), (5, 0, 7));
}

#[tokio::test]
async fn an_interrupted_restore_writes_only_the_rest() {
    let cluster = Memory::shop(4, 200);
    let target = Memory::new("new", 16);
    let location = saved(&cluster).await;
    for fails_from in [Some(5), None] {
        target.0.lock().fails_from = fails_from;
        let restore = location.read_only().plan_restore(&target, &from("a")).await.unwrap();
        assert_eq!(restore.apply(&target, Some(Winner::Backup), false).await.is_ok(), fails_from.is_none());
        assert!(!target.content().is_empty());
    }
    assert_eq!(target.content(), cluster.content());
    assert_eq!(target.0.lock().writes, 200);
}

#[tokio::test]
async fn one_bucket_is_restored_under_another_name_with_its_settings() {
    let cluster = Memory::shop(4, 30);
    let users = Bucket { name: "users".into(), mode: BucketMode::LastWriteWins.into(), r: 1, w: 3, strict: true };
    cluster.add(users.clone());
    cluster.fill("users", 0..10, "user");
    let location = saved(&cluster).await;
    let renamed = RestoreOptions { rename: Some("old".into()), ..from("a") };
    assert_refused(location.restore(&renamed).await, Refusal::BadOption, "exactly one");
    let options = RestoreOptions { selection: only("users"), ..renamed };
    let restore = location.read_only().plan_restore(&cluster, &options).await.unwrap();
    assert_eq!(restore.apply(&cluster, None, true).await.unwrap().keys, 10);
    assert!(restore.check(&cluster, None, true).await.unwrap().matches);
    assert_eq!(cluster.0.lock().description.datasets[2], Bucket { name: "old".into(), ..users }.into());
    assert_eq!(cluster.content().len(), 50);
}

#[tokio::test]
async fn the_default_is_the_newest_backup_that_has_the_bucket_and_a_partial_one_has_to_be_named() {
    let cluster = Memory::shop(4, 10);
    let newest = RestoreOptions::default();
    cluster.0.lock().partial = true;
    let location = saved(&cluster).await;
    assert_refused(location.restore(&newest).await, Refusal::Incomplete, "--backup a");
    assert_eq!(location.content("a").await.len(), 10);
    for (id, keys, partial) in [("z", 20, false), ("y", 30, false), ("x", 40, true)] {
        cluster.fill("carts", 0..keys, "first");
        cluster.0.lock().partial = partial;
        location.back_up(&cluster, id).await;
    }
    assert_refused(
        location.restore(&newest).await,
        Refusal::Incomplete,
        "--backup x, or take the older one with --backup y",
    );
    cluster.0.lock().partial = false;
    location.back_up(&cluster, "u").await;
    cluster.0.lock().remove("carts");
    location.back_up(&cluster, "w").await;
    assert_eq!(location.restore(&RestoreOptions { selection: only("carts"), ..newest }).await.unwrap().len(), 40);
    let misspelt = RestoreOptions { selection: only("cart"), ..from("y") };
    assert_refused(location.restore(&misspelt).await, Refusal::NoSuchBackup, "it has bucket carts");
    assert_refused(location.restore(&from("v")).await, Refusal::NoSuchBackup, "no backup v");
}

#[tokio::test]
async fn a_target_that_does_not_fit_is_refused_in_the_plan() {
    let cluster = Memory::shop(4, 100);
    cluster.add(table("orders", "id"));
    let location = saved(&cluster).await;
    let targets = [(); 4].map(|()| Memory::new("new", 2));
    targets[0].add(Bucket::table("carts"));
    targets[1].add(table("orders", "number"));
    targets[2].0.lock().description.key_bytes_max = 5;
    targets[3].0.lock().description.value_bytes_max = 7;
    for (target, words) in targets.iter().zip(["mode table", "number", "limits.key_bytes", "limits.value_bytes"]) {
        assert_refused(location.repository().plan_restore(target, &from("a")).await, Refusal::Conflict, words);
    }
    assert!(location.names("locks").await.is_empty());
    let node = NodeStatus { name: "n1".into(), disk_free_bytes: 1000, ..NodeStatus::default() };
    let with_nodes = |count| RestoreOptions { nodes: vec![node.clone(); count], ..from("a") };
    assert_refused(location.restore(&with_nodes(3)).await, Refusal::NoSpace, "n1");
    location.restore(&with_nodes(6)).await.unwrap();
}

#[tokio::test]
async fn a_refused_key_is_named_and_does_not_stop_the_others() {
    let location = saved(&Memory::shop(4, 101)).await;
    let target = Memory::new("new", 2);
    target.add(Bucket { w: 1, ..bucket("carts") });
    let restore = location.read_only().plan_restore(&target, &from("a")).await.unwrap();
    assert!(restore.plan().warnings[0].contains("keeps its settings"));
    target.0.lock().description.value_bytes_max = 8;
    assert!(restore.apply(&target, None, false).await.unwrap_err().to_string().contains("key-100 in the bucket carts"));
    assert_eq!(target.content().len(), 100);
}

#[tokio::test]
async fn a_copy_has_no_ttl_and_only_items_whose_ttl_has_passed_may_be_missing_afterwards() {
    let cluster = Memory::new("shop", 2);
    let mut sessions = table("sessions", "id");
    let mut definition: Value = serde_json::from_str(&sessions.definition).unwrap();
    definition["TimeToLiveSpecification"] = json!({ "Enabled": true, "AttributeName": "until" });
    sessions.definition = definition.to_string();
    let format = ItemFormat::of_definition(&sessions.definition).unwrap();
    cluster.add(sessions);
    let keys = ["1000000000", "99000000000"].map(|until| {
        let item = json!({ "Item": { "id": { "S": until }, "until": { "N": until } } });
        let (key, value) = format.from_json(item.to_string().as_bytes()).unwrap();
        cluster.set("@sessions", key.partition_key.clone(), vec![value]);
        key.partition_key
    });
    let repository = saved(&cluster).await.read_only();
    let target = Memory::new("new", 4);
    let no_ttl = RestoreOptions { no_ttl: true, ..from("a") };
    assert!(!repository.plan_restore(&target, &no_ttl).await.unwrap().plan().datasets[0].expires);
    assert_refused(repository.plan_restore(&cluster, &no_ttl).await, Refusal::Conflict, "--no-ttl");
    let copy = RestoreOptions { rename: Some("copy".into()), ..from("a") };
    repository.plan_restore(&cluster, &copy).await.unwrap().apply(&cluster, None, false).await.unwrap();
    assert!(!repository.plan_restore(&cluster, &copy).await.unwrap().plan().datasets[0].expires);
    let restore = repository.plan_restore(&target, &from("a")).await.unwrap();
    restore.apply(&target, None, false).await.unwrap();
    for (key, matches) in keys.into_iter().zip([true, false]) {
        target.set("@sessions", key, Vec::new());
        let checked = restore.check(&target, None, false).await.unwrap();
        assert_eq!((checked.matches, checked.warnings.len()), (matches, 1));
    }
}
