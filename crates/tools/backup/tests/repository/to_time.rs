//! Restores to a time. The tests write the archive as FORMATS.md describes it. `tests/recovery` has real archivers.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use bytes::Bytes;
use dynamo_backup::{
    Counts, CreateOptions, Limits, Refusal, Repository, Selection, Winner,
    archive::{Newest, RecoverOptions, Recovery},
};
use dynamo_item::{Key, TableId, codec::Codec};
use dynamo_table_layer::archive::{Archived, LogSegment, Run, WindowSegment};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use crate::{
    assert_refused,
    cluster::{Content, Memory, table},
    damage::sha256,
    named, only,
    store::TestLocation,
};

const TABLES: [&str; 2] = ["orders", "users"];

/// A cluster with two tables and a bucket, and its archive. Each table has a base of its own.
struct Archiving {
    location: TestLocation,
    cluster: Memory,
    now: Timestamp,
    segments: u64,
    /// Of both tables' logs. They get the same changes.
    position: u64,
}

fn sealed(body: &[u8]) -> Bytes {
    [format!("dynamo-backup 1 {} {}\n", body.len(), sha256(body)).as_bytes(), body].concat().into()
}

/// In the cluster in memory, two tables can't have the same key.
fn key_of(table: &str, number: u32) -> Bytes {
    format!("{table}-{number}").into()
}

impl Archiving {
    /// It begins so many seconds ago, with 100 items in each table, and with the backup `before`.
    async fn since(seconds: i64) -> Self {
        let location = TestLocation::new();
        let cluster = Memory::shop(4, 10);
        let now = Timestamp::now() - SignedDuration::from_secs(seconds);
        for name in TABLES {
            cluster.add(table(name, "id"));
            (0..100).for_each(|number| cluster.set(&format!("@{name}"), key_of(name, number), vec!["base".into()]));
        }
        location.back_up(&cluster, "before").await;
        let bases = Repository::new(location.files.child("archive")).with_limits(location.limits);
        for (id, name) in TABLES.into_iter().enumerate() {
            let selection = Selection { tables: vec![name.to_owned()], buckets: Vec::new() };
            bases.create(&cluster, &CreateOptions { selection, ..named(&format!("base-{name}")) }).await.unwrap();
            let base = json!({
                "backup": format!("base-{name}"), "first_piece": 0, "positions": [0], "from_us": now.as_microsecond(),
            });
            let window = json!({
                "id": id, "history": 1, "cluster": "shop", "partitions": 4, "losses": 0, "table": name, "table_id": id,
                "table_created_ms": 0, "definition": table(name, "id").definition, "keep_seconds": 86_400,
                "first_piece": 0, "bases": [base], "end": null,
            });
            let object = format!("archive/spans/{id:016x}.span");
            location.files.put(&object, sealed(window.to_string().as_bytes())).await.unwrap();
        }
        Self { location, cluster, now, segments: 0, position: 0 }
    }

    /// A second in which both tables get this value for some keys, or lose them.
    async fn round(&mut self, keys: Range<u32>, value: Option<&str>) {
        self.now += SignedDuration::from_secs(1);
        let until_us = self.now.as_microsecond() as u64;
        let after = self.position;
        self.position += keys.len() as u64;
        let value = value.map(|value| Bytes::from(value.to_owned()));
        let mut windows = Vec::new();
        for (id, name) in (0..).zip(TABLES) {
            let mut changes = Vec::new();
            for (position, number) in (after + 1..).zip(keys.clone()) {
                self.cluster.set(&format!("@{name}"), key_of(name, number), Vec::from_iter(value.clone()));
                let key = Key { partition_key: key_of(name, number), sort_key: Bytes::new() };
                changes.push(Archived { position, time_us: until_us, key, value: value.clone() });
            }
            let runs = vec![Run { partition: 0, after, last: self.position, changes }];
            windows.push(WindowSegment { window: TableId(id), positions: self.position, runs });
        }
        let plain = LogSegment { until_us, windows }.encode();
        let head = (self.segments, plain.len() as u32).encode();
        let body = [&head[..], &zstd::bulk::compress(&plain, 1).unwrap()].concat();
        let object = format!("archive/pieces/{:012}-{until_us}-{:016x}.piece", self.segments, 0);
        self.location.files.put(&object, sealed(&body)).await.unwrap();
        self.segments += 1;
    }

    /// Changes, deletes and creates items, some of them twice. Each table ends with 130 items.
    async fn with_changes() -> Self {
        let mut archiving = Self::since(30).await;
        archiving.round(50..150, Some("first")).await;
        archiving.round(0..10, None).await;
        archiving.round(130..160, None).await;
        archiving.round(90..140, Some("second")).await;
        archiving
    }

    async fn plan(&self, target: &Memory, time: Option<Timestamp>, limits: Limits) -> Recovery {
        let options = RecoverOptions { time, tables: TABLES.map(String::from).into(), ..RecoverOptions::default() };
        self.location.read_only().with_limits(limits).archive().plan_recovery(target, &options).await.unwrap()
    }
}

fn items(cluster: &Memory) -> Content {
    BTreeMap::from_iter(cluster.content().into_iter().filter(|((name, ..), _)| name.starts_with('@')))
}

/// The default, and room for 20 changed items and a few of the cluster's keys.
fn all_limits() -> [Limits; 2] {
    [Limits::default(), Limits { memory_bytes: 7_000, compare_bytes: 2_000, ..Limits::default() }]
}

#[tokio::test]
async fn a_live_table_gets_only_its_final_difference_however_little_memory_the_restore_has() {
    for limits in all_limits() {
        let mut archiving = Archiving::with_changes().await;
        let time = archiving.now;
        let then = items(&archiving.cluster);
        // Items of the base and of the log are changed and deleted. The new ones had been deleted before the time.
        archiving.round(48..51, Some("later")).await;
        archiving.round(20..21, None).await;
        archiving.round(100..101, None).await;
        archiving.round(0..2, Some("later")).await;
        archiving.round(145..147, Some("later")).await;
        let cluster = &archiving.cluster;
        let recovery = archiving.plan(cluster, Some(time), limits).await;
        for (dataset, table) in recovery.plan().datasets.iter().zip(&recovery.plan().tables) {
            assert_eq!(dataset.counts, Counts { unchanged: 125, changed: 3, deleted: 2, new: 4 });
            assert_eq!(table.changes, 190);
        }
        assert_refused(recovery.apply(cluster, None, false).await, Refusal::NotEmpty, "--winner");

        let restored = recovery.apply(cluster, Some(Winner::Cluster), false).await.unwrap();
        assert_eq!((restored.keys, restored.kept, restored.deleted), (4, 6, 0));
        assert!(!recovery.check(cluster, Some(Winner::Backup), false).await.unwrap().matches);
        let restored = recovery.apply(cluster, Some(Winner::Backup), false).await.unwrap();
        assert_eq!((restored.keys, restored.unchanged, restored.deleted), (6, 254, 0));
        assert_eq!(items(cluster).len(), then.len() + 8);
        assert!(recovery.check(cluster, Some(Winner::Backup), false).await.unwrap().matches);
        let restored = recovery.apply(cluster, Some(Winner::Backup), true).await.unwrap();
        assert_eq!((restored.keys, restored.deleted), (0, 8));
        assert_eq!(items(cluster), then);
        assert_eq!(cluster.0.lock().writes, 18);
    }
}

#[tokio::test]
async fn an_empty_target_gets_each_item_once_wherever_the_restore_is_interrupted() {
    let archiving = Archiving::with_changes().await;
    for (limits, partitions) in all_limits().into_iter().zip([16, 2]) {
        // Each step goes about twice as far, until the first attempt gets through.
        for call in (0..).map(|step| (1 << step) + step) {
            let target = Memory::new("new", partitions);
            target.0.lock().fails_from = Some(call);
            let first = archiving.plan(&target, None, limits).await.apply(&target, None, false).await;
            if first.is_ok() {
                assert_eq!(target.0.lock().asked.len(), 0, "a new table is not scanned");
            }
            target.0.lock().fails_from = None;
            archiving.plan(&target, None, limits).await.apply(&target, Some(Winner::Backup), false).await.unwrap();
            assert_eq!(items(&target), items(&archiving.cluster));
            assert_eq!(target.0.lock().writes, 260);
            if first.is_ok() {
                break;
            }
        }
    }
}

#[tokio::test]
async fn the_new_keys_of_a_bucket_stay_in_the_cluster_that_may_have_written_them_before_the_time() {
    let mut archiving = Archiving::since(0).await;
    archiving.cluster.fill("carts", 10..12, "first");
    archiving.round(0..0, None).await;
    let other = Memory::shop(4, 12);
    other.0.lock().description.cluster = "other".into();
    let archive = archiving.location.read_only().archive();
    for (cluster, delete_new, deleted) in [(&archiving.cluster, true, 0), (&other, false, 0), (&other, true, 2)] {
        let recovery = archive.plan_recovery(cluster, &RecoverOptions::default()).await.unwrap();
        assert_eq!(recovery.plan().others.as_ref().unwrap().datasets[0].counts.new, 2);
        assert_eq!(recovery.apply(cluster, Some(Winner::Backup), delete_new).await.unwrap().deleted, deleted);
        assert!(recovery.check(cluster, Some(Winner::Backup), delete_new).await.unwrap().matches);
    }
}

#[tokio::test]
async fn buckets_do_not_come_from_an_older_backup_unasked_if_the_newest_is_partial_or_has_only_some() {
    let mut archiving = Archiving::since(0).await;
    archiving.round(0..0, None).await;
    let archive = archiving.location.read_only().archive();
    let bucket = CreateOptions { selection: only("carts"), ..named("bucket") };
    archiving.location.repository().create(&archiving.cluster, &bucket).await.unwrap();
    let planned = archive.plan_recovery(&Memory::new("new", 2), &RecoverOptions::default()).await;
    assert_refused(planned, Refusal::Incomplete, "the backup bucket has a newer state of the bucket carts");
    archiving.cluster.0.lock().partial = true;
    archiving.location.back_up(&archiving.cluster, "rescue").await;
    let planned = archive.plan_recovery(&Memory::new("new", 2), &RecoverOptions::default()).await;
    assert_refused(planned, Refusal::Incomplete, "--backup rescue, or take the older one with --backup before");
}

#[tokio::test]
async fn the_latest_state_is_in_the_archive_unless_a_backup_of_its_tables_began_after_its_end() {
    let everything = Selection::default();
    let mut current = Archiving::since(0).await;
    current.round(0..1, None).await;
    let archive = current.location.read_only().archive();
    assert!(matches!(archive.newest(&everything).await.unwrap(), Newest::Archive(_)));
    assert_eq!(archive.newest(&only("carts")).await.unwrap(), Newest::NoArchive);

    let mut stopped = Archiving::since(3600).await;
    stopped.round(0..1, None).await;
    let archive = stopped.location.read_only().archive();
    assert_eq!(archive.newest(&everything).await.unwrap(), Newest::Backup);
    let bucket = CreateOptions { selection: only("carts"), ..named("bucket") };
    stopped.location.repository().create(&stopped.cluster, &bucket).await.unwrap();
    assert!(matches!(archive.newest(&everything).await.unwrap(), Newest::Archive(_)));
    let planned = archive.plan_recovery(&stopped.cluster, &RecoverOptions::default()).await;
    assert_refused(planned, Refusal::Incomplete, "the backup before has a newer state of the DynamoDB table orders");
}

#[tokio::test(start_paused = true)]
async fn a_restore_waits_for_a_past_time_that_the_archiver_is_about_to_store_and_for_no_other() {
    let mut archiving = Archiving::since(10).await;
    archiving.round(0..1, None).await;
    let archive = archiving.location.read_only().archive();
    let target = Memory::new("new", 2);
    let at = |time| RecoverOptions { time: Some(time), tables: vec!["orders".into()], ..RecoverOptions::default() };
    let options = at(archiving.now + SignedDuration::from_secs(1));
    let (recovery, ()) = tokio::join!(archive.plan_recovery(&target, &options), async {
        // The paused clock moves only when the restore waits.
        tokio::time::sleep(Duration::from_secs(5)).await;
        archiving.round(1..3, None).await;
    });
    assert_eq!(recovery.unwrap().plan().datasets[0].counts.deleted, 97);

    let future = at(Timestamp::now() + SignedDuration::from_hours(1));
    assert_refused(archive.plan_recovery(&target, &future).await, Refusal::NoSuchBackup, "can be restored from");
    let mut stopped = Archiving::since(3600).await;
    stopped.round(0..1, None).await;
    let stopped = stopped.location.read_only().archive();
    assert_refused(stopped.plan_recovery(&target, &options).await, Refusal::NoSuchBackup, "can be restored from");
}
