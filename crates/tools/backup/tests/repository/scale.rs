//! The work of a backup and of a restore grows only with its data, and a backup uses all nodes.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, mpsc},
    time::Duration,
};

use dynamo_backup::{Counts, CreateOptions, Limits, Winner};
use dynamo_test_long::long;
use dynamo_wire::v1::Record;
use tokio::time::timeout;

use crate::{
    cluster::{Memory, table},
    from,
    store::TestLocation,
};

/// Half of the items have one partition key.
fn orders(partitions: u32, numbers: Range<u32>) -> Memory {
    let cluster = Memory::new("shop", partitions);
    cluster.add(table("orders", "id"));
    for number in numbers {
        let key = (number % 2 * number).to_string().into();
        let record = Record { key, sort_key: number.to_string().into(), values: vec!["v".into()], ..Record::default() };
        cluster.0.lock().set("@orders", record);
    }
    cluster
}

#[tokio::test]
async fn a_comparison_scans_each_item_of_a_table_once_however_little_memory_it_has() {
    let source = orders(4, 0..2_000);
    let location = TestLocation::new();
    location.back_up(&source, "a").await;
    let repository = location.read_only().with_limits(Limits { compare_bytes: 20_000, ..Limits::default() });
    for partitions in [1, 4, 32] {
        let target = orders(partitions, 300..2_500);
        let restore = repository.plan_restore(&target, &from("a")).await.unwrap();
        assert_eq!(restore.plan().datasets[0].counts, Counts { unchanged: 1_700, changed: 0, deleted: 300, new: 500 });
        assert_eq!(target.0.lock().scanned, 2_200);
        restore.apply(&target, Some(Winner::Backup), true).await.unwrap();
        assert_eq!(target.content(), source.content());
        assert_eq!(target.0.lock().writes, 800);
    }
}

#[tokio::test]
async fn a_restore_shows_life_after_each_batch_of_a_part() {
    let repository = TestLocation::new().repository().with_limits(Limits::default());
    let options = CreateOptions { id: Some("a".into()), ..CreateOptions::default() };
    repository.create(&orders(1, 0..5_000), &options).await.unwrap();
    let target = Arc::new(orders(1, 0..0));
    let watched = target.clone();
    let (sender, written) = mpsc::channel();
    let repository = repository.on_progress(move |_| sender.send(watched.0.lock().writes).unwrap());
    let restore = repository.plan_restore(&*target, &from("a")).await.unwrap();
    restore.apply(&*target, Some(Winner::Backup), false).await.unwrap();
    assert_eq!(BTreeSet::from_iter(written.try_iter()), [0, 2_048, 4_096, 5_000].into());
}

#[long]
#[tokio::test]
async fn a_comparison_scans_each_of_two_million_items_in_a_partition_once() {
    let cluster = orders(1, 0..2_000_000);
    cluster.0.lock().page_bytes = 16 << 10;
    let repository = TestLocation::new().repository().with_limits(Limits::default());
    repository.create(&cluster, &CreateOptions { id: Some("a".into()), ..CreateOptions::default() }).await.unwrap();
    cluster.0.lock().scanned = 0;
    let restore = repository.plan_restore(&cluster, &from("a")).await.unwrap();
    assert_eq!(restore.plan().datasets[0].counts, Counts { unchanged: 2_000_000, ..Counts::default() });
    assert_eq!(cluster.0.lock().scanned, 2_000_000);
}

#[tokio::test(start_paused = true)]
async fn a_backup_asks_two_partitions_for_each_node_at_once_as_far_as_its_memory_allows() {
    let cluster = Memory::shop(64, 0);
    for (nodes, memory_mib, lanes) in [(0, 1024, 4), (3, 1024, 6), (100, 1024, 16), (24, 4096, 48), (24, 100, 4)] {
        let repository = TestLocation::new()
            .repository()
            .with_limits(Limits { memory_bytes: memory_mib << 20, ..Limits::default() });
        cluster.0.lock().description.nodes = nodes;
        cluster.0.lock().is_frozen = true;
        // The paused clock moves only when all lanes wait.
        timeout(Duration::from_secs(60), repository.create(&cluster, &CreateOptions::default())).await.unwrap_err();
        assert_eq!(BTreeSet::from_iter(cluster.0.lock().asked.drain(..)).len(), lanes);
    }
}
