//! What a backup costs, and what it refuses.

use bytes::Bytes;
use dynamo_backup::{CreateOptions, Limits, Refusal, RestoreOptions, State, Traffic};
use dynamo_test_long::long;
use dynamo_wire::{
    fingerprint,
    v1::{Bucket, Coverage, PossibleLoss, Record},
};
use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};

use crate::{
    assert_refused,
    cluster::{Memory, bucket, table},
    from, keep_last, named, only,
    store::TestLocation,
};

fn write_noise(cluster: &Memory, key: u32, random: &mut StdRng) {
    let mut value = vec![0; 1024];
    random.fill_bytes(&mut value);
    cluster.set("carts", format!("key-{key}"), vec![value.into()]);
}

#[test]
fn digests_and_fingerprints_keep_their_released_values() {
    let digest = |key: &'static str, sort_key: &'static str, values: &[&str], seed| {
        let values = values.iter().map(|value| Bytes::from(value.to_string())).collect();
        Record { key: key.into(), sort_key: sort_key.into(), values, ..Record::default() }.compute_digest(seed)
    };
    let found = [
        digest("key", "", &["value"], 0),
        digest("key", "sort", &["", "b"], 7),
        digest("key", "", &[&"long".repeat(300)], u64::MAX),
        fingerprint("carts", 42),
    ];
    assert_eq!(found, [0xafa2_95be_5670_31e1, 0xe506_2007_06f4_a120, 0x50e6_e203_59f1_6e79, 0xbd64_6769_9539_ed18]);
}

/// Each partition has 4 MiB, as with 1 GiB in 256 partitions.
#[long]
#[tokio::test]
async fn after_one_percent_has_changed_less_than_three_percent_travel_besides_what_is_read_back() {
    let mut location = TestLocation::new();
    let cluster = Memory::shop(8, 0);
    let mut random = StdRng::seed_from_u64(1);
    location.limits = Limits::default();
    cluster.0.lock().page_bytes = 1 << 20;
    (0..32_768).for_each(|key| write_noise(&cluster, key, &mut random));
    let full = location.back_up(&cluster, "a").await;
    (0..328).for_each(|key| write_noise(&cluster, key, &mut random));
    let next = location.back_up(&cluster, "b").await;
    println!("{} bytes: first {:?}, then {:?}", full.backup.bytes(), full.traffic, next.traffic);
    let Traffic { written_bytes, read_bytes, sent_bytes, received_bytes } = next.traffic;
    let read_bytes = read_bytes.checked_sub(full.backup.stored_bytes).expect("a small backup is read back whole");
    assert!((written_bytes + read_bytes).max(sent_bytes + received_bytes) * 100 < 3 * full.backup.bytes());
    assert_eq!((next.changed_keys, next.backup.keys(), next.based_on.as_deref()), (328, 32_768, Some("a")));
}

#[long]
#[tokio::test]
async fn a_year_of_daily_backups_stays_bounded() {
    let mut location = TestLocation::new();
    let cluster = Memory::shop(1, 0);
    let mut random = StdRng::seed_from_u64(2);
    location.limits = Limits::default();
    cluster.0.lock().page_bytes = 1 << 20;
    (0..400).for_each(|key| write_noise(&cluster, key, &mut random));
    let full = location.back_up(&cluster, "full").await.backup;
    let mut stored_keys = 0;
    let mut most_bytes = 0;
    for day in 0..365 {
        (0..4).for_each(|_| write_noise(&cluster, random.random_range(0..400), &mut random));
        stored_keys += location.back_up(&cluster, &day.to_string()).await.changed_keys;
        location.repository().prune(&keep_last(1)).await.unwrap();
        most_bytes = most_bytes.max(location.part_bytes().await);
        assert!(location.names("parts").await.len() <= 16);
    }
    println!("{stored_keys} keys stored for {} changes; at most {most_bytes} of {} bytes", 4 * 365, full.stored_bytes);
    assert!(most_bytes < 2 * full.stored_bytes && stored_keys < 5 * 4 * 365);
    assert_eq!(location.content("364").await, cluster.content());
}

#[tokio::test]
async fn small_data_needs_few_objects_and_unchanged_data_none() {
    let mut location = TestLocation::new();
    let cluster = Memory::shop(256, 1000);
    location.limits = Limits::default();
    (0..30).for_each(|number| drop(cluster.add(bucket(&format!("{number:064}")))));
    cluster.add(table("empty", "id"));
    location.back_up(&cluster, "a").await;
    assert_eq!(location.names("").await.len(), 11);
    assert_eq!(location.back_up(&cluster, "b").await.changed_keys, 0);
    assert_eq!(location.names("").await.len(), 13);
    let full = location.repository().create(&cluster, &CreateOptions { full: true, ..named("c") }).await.unwrap();
    assert_eq!((full.changed_keys, full.based_on), (1000, None));
}

#[tokio::test]
async fn a_backup_of_one_bucket_does_not_make_the_next_one_of_all_expensive() {
    let location = TestLocation::new();
    let cluster = Memory::shop(4, 200);
    cluster.add(bucket("small"));
    cluster.fill("small", 0..5, "first");
    location.back_up(&cluster, "a").await;
    location.repository().create(&cluster, &CreateOptions { selection: only("small"), ..named("b") }).await.unwrap();
    assert_refused(location.restore(&RestoreOptions::default()).await, Refusal::Incomplete, "has only bucket small");
    assert_eq!(location.back_up(&cluster, "c").await.changed_keys, 0);
}

#[tokio::test]
async fn a_dataset_that_is_deleted_meanwhile_is_left_out() {
    for doomed in ["brief", "@brief"] {
        for call in 1.. {
            let location = TestLocation::new();
            let cluster = Memory::shop(4, 30);
            cluster.add(bucket("brief"));
            cluster.add(table("brief", "id"));
            cluster.fill(doomed, 0..30, "doomed");
            cluster.0.lock().deletes_at = Some((call, doomed));
            let created = location.back_up(&cluster, "a").await;
            if cluster.0.lock().calls < call {
                break;
            }
            assert!(created.warnings[0].contains("brief") && created.backup.keys() == 30, "{created:?}");
            assert_eq!(location.content("a").await, cluster.content());
        }
    }
}

#[tokio::test]
async fn the_same_id_reports_the_finished_backup_unless_that_holds_other_data() {
    let location = TestLocation::new();
    let cluster = Memory::shop(4, 10);
    let first = location.back_up(&cluster, "a").await;
    let again = location.back_up(&cluster, "a").await;
    assert!(again.already_finished && again.backup == first.backup);
    cluster.add(bucket("other"));
    let other = CreateOptions { selection: only("other"), ..named("a") };
    assert_refused(location.repository().create(&cluster, &other).await, Refusal::BadOption, "holds other data");
}

#[tokio::test]
async fn wrong_options_and_foreign_folders_are_refused_before_anything_is_written() {
    let location = TestLocation::new();
    let cluster = Memory::shop(4, 10);
    let repository = location.repository();
    for id in ["", "a/b", "..", &"a".repeat(101)] {
        assert_refused(repository.create(&cluster, &named(id)).await, Refusal::BadOption, "no ID");
    }
    let misspelt = CreateOptions { selection: only("cart"), ..named("a") };
    assert_refused(repository.create(&cluster, &misspelt).await, Refusal::BadOption, "it has bucket carts");
    location.files.put("FORMAT", "2\n".into()).await.unwrap();
    assert_refused(repository.create(&cluster, &named("a")).await, Refusal::NoRepository, "other files");
    assert_refused(repository.list().await, Refusal::NoRepository, "no backups");
    assert_refused(repository.prune(&keep_last(1)).await, Refusal::NoRepository, "no backups");
    assert_refused(location.restore(&from("a")).await, Refusal::NoRepository, "no backups");
    assert_eq!(location.names("").await, ["FORMAT"]);
}

#[tokio::test]
async fn a_newer_format_is_refused() {
    let location = TestLocation::new();
    let cluster = Memory::shop(4, 10);
    location.back_up(&cluster, "a").await;
    for object in ["FORMAT", &location.names("manifests").await[0]] {
        let test_location = location.copy();
        test_location.edit(object, |content| content["dynamo-backup ".len()] = b'3').await;
        assert_refused(test_location.repository().create(&cluster, &named("b")).await, Refusal::NewerFormat, "upgrade");
        assert_refused(test_location.repository().verify(None, &drop).await, Refusal::NewerFormat, "upgrade");
        assert_refused(test_location.repository().prune(&keep_last(1)).await, Refusal::NewerFormat, "upgrade");
        assert_refused(test_location.restore(&from("a")).await, Refusal::NewerFormat, "format 3");
    }
}

#[tokio::test]
async fn another_cluster_has_to_be_accepted_once() {
    let location = TestLocation::new();
    let other = Memory::shop(8, 20);
    other.0.lock().description.cluster = "other".into();
    location.back_up(&Memory::shop(4, 10), "a").await;
    assert_refused(location.repository().create(&other, &named("b")).await, Refusal::OtherCluster, "--new-cluster");
    location.repository().create(&other, &CreateOptions { new_cluster: true, ..named("b") }).await.unwrap();
    location.back_up(&other, "c").await;
    assert_eq!(location.repository().prune(&keep_last(1)).await.unwrap().removed, ["b"]);
    assert_eq!(location.states().await, [State::Good; 2]);
}

#[tokio::test]
async fn a_backup_of_a_sloppy_bucket_is_partial_while_a_node_is_down_and_displaces_no_good_one() {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 10);
    cluster.add(Bucket { strict: true, ..bucket("strict") });
    location.back_up(&cluster, "good").await;
    cluster.fill("carts", 10..20, "second");
    cluster.0.lock().missing_nodes = vec!["n3".to_owned()];
    let created = location.back_up(&cluster, "a").await;
    assert!(created.warnings[0].contains("n3 did not answer") && created.backup.partial_buckets == ["carts"]);
    assert!(location.back_up(&cluster, "a").await.already_finished);
    location.repository().prune(&keep_last(1)).await.unwrap();
    assert_eq!(location.states().await, [State::Good, State::Partial]);

    // It still has more than the good one.
    for (bucket, warnings) in [("carts", 1), ("strict", 0)] {
        let options = RestoreOptions { selection: only(bucket), ..RestoreOptions::default() };
        let restore = location.read_only().plan_restore(&cluster, &options).await.unwrap();
        assert_eq!((restore.plan().backup.id.as_str(), restore.plan().warnings.len()), ("a", warnings));
    }
    let strict = CreateOptions { selection: only("strict"), ..named("b") };
    assert!(!location.repository().create(&cluster, &strict).await.unwrap().backup.partial);
}

#[tokio::test]
async fn a_cluster_of_the_same_name_is_another_unless_it_has_the_same_id() {
    let shop = |id: &str, keys| {
        let cluster = Memory::shop(4, keys);
        cluster.0.lock().description.cluster_id = id.to_owned();
        cluster
    };
    // A cluster that an earlier release has founded has no id.
    for (first, second) in [("01", "02"), ("", "02"), ("01", "")] {
        let location = TestLocation::new();
        let emptied = shop(second, 0);
        location.back_up(&shop(first, 10), "a").await;
        assert_eq!(location.back_up(&shop(first, 10), "b").await.changed_keys, 0);
        for id in ["b", "c"] {
            assert_refused(
                location.repository().create(&emptied, &named(id)).await,
                Refusal::OtherCluster,
                "--new-cluster",
            );
        }
        location.repository().create(&emptied, &CreateOptions { new_cluster: true, ..named("c") }).await.unwrap();
        location.back_up(&emptied, "d").await;
        let mut removed = location.repository().prune(&keep_last(1)).await.unwrap().removed;
        removed.sort();
        assert_eq!(removed, ["a", "c"], "the last backup of the first cluster stays");
    }
}

#[tokio::test]
async fn a_cluster_of_the_same_name_goes_on_in_the_location_once_its_loss_is_accepted() {
    let location = TestLocation::new();
    let emptied = Memory::shop(4, 0);
    let other = Memory::new("other", 4);
    location.back_up(&Memory::shop(4, 10), "a").await;
    for cluster in [&emptied, &other] {
        let description = &mut cluster.0.lock().description;
        description.cluster_id = "02".to_owned();
        description.has_accepted_loss = true;
    }
    assert_refused(location.repository().create(&other, &named("b")).await, Refusal::OtherCluster, "--new-cluster");
    location.back_up(&emptied, "b").await;
    assert!(location.repository().prune(&keep_last(1)).await.unwrap().removed.is_empty());
}

#[tokio::test]
async fn a_cluster_that_reports_a_possible_loss_gets_no_backup_that_counts_as_good() {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 10);
    let report = |partitions| {
        let loss = PossibleLoss { id: "loss-1".to_owned(), partitions, ..PossibleLoss::default() };
        cluster.0.lock().description.possible_loss = Some(loss);
    };
    report(Vec::new());
    assert!(!location.back_up(&cluster, "only-votes-are-lost").await.backup.partial);
    report(vec![1]);
    assert_refused(location.repository().create(&cluster, &named("a")).await, Refusal::Incomplete, "loss-1");
    let anyway = CreateOptions { coverage: Coverage::BestEffort, ..named("b") };
    let created = location.repository().create(&cluster, &anyway).await.unwrap();
    assert!(created.backup.partial && created.warnings[0].contains("loss-1"), "{:?}", created.warnings);
}
