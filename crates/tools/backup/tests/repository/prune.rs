//! Which backups and files `prune` keeps.

use std::time::Duration;

use dynamo_backup::{CreateOptions, PruneOptions, State};

use crate::{
    cluster::{Memory, bucket},
    from, keep_last, named, only,
    store::TestLocation,
};

/// The backups a, b and c, which share no part.
async fn three_backups() -> (TestLocation, Memory) {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 0);
    for id in ["a", "b", "c"] {
        cluster.fill("carts", 0..20, id);
        location.back_up(&cluster, id).await;
    }
    (location, cluster)
}

#[tokio::test]
async fn any_rule_keeps_a_backup_and_a_dry_run_tells_the_same() {
    let (location, _) = three_backups().await;
    let cases: [(_, _, &[&str]); 4] =
        [(None, None, &[]), (Some(1), Some(3600), &[]), (Some(2), Some(0), &["a"]), (None, Some(0), &["a", "b"])];
    for (keep_last, seconds, removed) in cases {
        let test_location = location.copy();
        let before = location.part_bytes().await;
        let rules = PruneOptions {
            keep_last,
            keep_within: seconds.map(Duration::from_secs),
            dry_run: true,
            forget_missing: false,
        };
        let foretold = test_location.read_only().prune(&rules).await.unwrap();
        let pruned = test_location.repository().prune(&PruneOptions { dry_run: false, ..rules }).await.unwrap();
        assert_eq!(pruned.removed, removed);
        assert_eq!(pruned.freed_bytes, before - test_location.part_bytes().await);
        assert_eq!(format!("{foretold:?}"), format!("{pruned:?}"));
    }
}

#[tokio::test]
async fn the_last_good_backup_of_each_dataset_stays_whatever_the_rules_say() {
    let (location, cluster) = three_backups().await;
    let old = location.names("parts").await;
    cluster.fill("carts", 0..20, "d");
    location.back_up(&cluster, "damaged").await;
    location.files.delete(location.names("parts").await.iter().find(|new| !old.contains(new)).unwrap()).await.unwrap();
    cluster.0.lock().partial = true;
    location.back_up(&cluster, "partial").await;
    cluster.0.lock().partial = false;
    cluster.add(bucket("users"));
    location
        .repository()
        .create(&cluster, &CreateOptions { selection: only("users"), ..named("users") })
        .await
        .unwrap();
    assert_eq!(location.repository().prune(&keep_last(3)).await.unwrap().removed, ["a"]);
    let pruned = location.repository().prune(&keep_last(0)).await.unwrap();
    assert_eq!(pruned.removed, ["b", "damaged", "partial"]);
    assert_eq!(pruned.kept[0].reason, "the last good backup of bucket carts in cluster shop");
    assert_eq!(location.states().await, [State::Good; 2]);
}

#[tokio::test]
async fn foreign_files_stay() {
    let (location, _) = three_backups().await;
    let foreign = [
        "notes.txt",
        "ledger/2024.finished",
        "locks/my.lock",
        "runs/1.checkpoint",
        "parts/wheel-1.values",
        "parts/copy/0123456789abcdef-1.values",
        "other/parts/0123456789abcdef-1.values",
        "manifests/._a.0123456789abcdef.manifest",
    ];
    for name in foreign {
        location.files.put(name, "mine".into()).await.unwrap();
    }
    assert!(location.much_later().prune(&keep_last(1)).await.unwrap().objects > 0);
    let left = location.names("").await;
    assert!(foreign.iter().all(|name| left.iter().any(|own| own == name)), "{left:?}");
}

#[tokio::test]
async fn a_backup_stays_while_it_is_restored() {
    let (location, _) = three_backups().await;
    let target = Memory::new("new", 4);
    let restore = location.repository().plan_restore(&target, &from("a")).await.unwrap();
    assert_eq!(location.repository().prune(&keep_last(1)).await.unwrap().removed, ["b"]);
    assert_eq!(restore.apply(&target, None, false).await.unwrap().keys, 20);
    restore.close().await;
    assert_eq!(location.repository().prune(&keep_last(1)).await.unwrap().removed, ["a"]);
}
