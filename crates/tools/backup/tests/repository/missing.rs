//! The commands in a place whose listing lacks manifests.

use dynamo_backup::{CreateOptions, Error, PruneOptions, RestoreOptions, State};
use dynamo_test_long::long;

use crate::{cluster::Memory, keep_last, named, store::TestLocation};

fn forgetting(count: usize) -> PruneOptions {
    PruneOptions { forget_missing: true, ..keep_last(count) }
}

/// The backups a to e. Only d is full, and b has no part of its own.
async fn five_backups() -> (TestLocation, Memory) {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 60);
    for (id, changed) in [("a", 0..0), ("b", 0..0), ("c", 55..70), ("d", 0..0), ("e", 0..5)] {
        cluster.fill("carts", changed, id);
        location.repository().create(&cluster, &CreateOptions { full: id == "d", ..named(id) }).await.unwrap();
    }
    (location, cluster)
}

async fn delete(location: &TestLocation, objects: &[String]) {
    for object in objects {
        location.files.delete(object).await.unwrap();
    }
}

async fn put_back(location: &TestLocation, from: &TestLocation, objects: &[String]) {
    for object in objects {
        location.files.put(object, from.files.get(object).await.unwrap().unwrap()).await.unwrap();
    }
}

/// As release 0.2 leaves it.
async fn without_ledger(location: &TestLocation) -> TestLocation {
    let test_location = location.copy();
    delete(&test_location, &test_location.names("ledger").await).await;
    test_location
}

#[tokio::test]
async fn with_parts_and_no_manifests_nothing_is_deleted() {
    let (whole, _) = five_backups().await;
    for location in [without_ledger(&whole).await, whole] {
        delete(&location, &location.names("manifests").await).await;
        let before = location.names("").await;
        for rules in [keep_last(7), forgetting(7)] {
            let refused = location.much_later().prune(&rules).await.unwrap_err();
            assert!(matches!(&refused, Error::Damaged(why) if why.contains("nothing was deleted")), "{refused}");
            assert_eq!(location.names("").await, before);
        }
    }
}

#[tokio::test]
async fn whichever_manifests_are_missing_their_backups_are_whole_when_they_come_back() {
    let (whole, _) = five_backups().await;
    let manifests = whole.names("manifests").await;
    for (chosen, has_ledger) in (1..31).flat_map(|chosen| [(chosen, true), (chosen, false)]) {
        // Without a ledger, the oldest backups can vanish without a trace: later ones use all their parts.
        if !has_ledger && chosen & 1 == 1 {
            continue;
        }
        let location = if has_ledger { whole.copy() } else { without_ledger(&whole).await };
        let hidden = Vec::from_iter((0..5).filter(|at| chosen >> at & 1 == 1).map(|at| manifests[at].clone()));
        delete(&location, &hidden).await;
        for _ in 0..2 {
            let pruned = location.much_later().prune(&keep_last(1)).await;
            assert!(pruned.as_ref().map_or(true, |pruned| pruned.problem.is_some()), "{hidden:?}: {pruned:?}");
            assert_eq!(location.names("parts").await, whole.names("parts").await, "{hidden:?}");
        }
        put_back(&location, &whole, &hidden).await;
        assert!(location.states().await.iter().all(|state| *state == State::Good));
    }
}

#[tokio::test]
async fn a_backup_that_is_made_meanwhile_prunes_no_data_and_stays_the_newest() {
    let (whole, cluster) = five_backups().await;
    let location = whole.copy();
    let manifests = whole.names("manifests").await;
    delete(&location, &manifests).await;
    let created = location.back_up(&cluster, "new").await;
    let pruned = location.repository().prune(&keep_last(7)).await.unwrap();
    assert_eq!((pruned.missing.len(), pruned.objects), (5, 0));
    put_back(&location, &whole, &manifests).await;
    assert_eq!(location.states().await, [State::Good; 6]);
    assert_eq!(location.repository().prune(&keep_last(1)).await.unwrap().kept[0].id, "new");
    assert_eq!(location.part_bytes().await, created.backup.stored_bytes);
}

#[tokio::test]
async fn a_backup_beside_missing_ones_without_receipts_stays_the_newest() {
    let (whole, cluster) = five_backups().await;
    let manifests = whole.names("manifests").await;
    for missing in [&manifests[..], &manifests[2..]] {
        let location = without_ledger(&whole).await;
        delete(&location, missing).await;
        location.back_up(&cluster, "new").await;
        put_back(&location, &whole, missing).await;
        assert_eq!(location.repository().prune(&keep_last(1)).await.unwrap().kept[0].id, "new");
    }
}

#[tokio::test]
async fn verify_names_a_missing_backup_and_no_restore_falls_back_to_an_older_one() {
    let (whole, cluster) = five_backups().await;
    for (at, id) in [(1, "b"), (4, "e")] {
        let location = whole.copy();
        delete(&location, &location.names("manifests").await[at..=at]).await;
        let verified = location.repository().verify(None, &|_| ()).await.unwrap();
        assert_eq!(Vec::from_iter(verified.damage.iter().map(|damage| &damage.backup)), [id]);
        match location.restore(&RestoreOptions::default()).await {
            Ok(content) => assert!(id == "b" && content == cluster.content()),
            Err(refused) => assert!(id == "e" && refused.to_string().contains("--backup d"), "{refused}"),
        }
        assert!(!location.content("d").await.is_empty());
        location.repository().prune(&forgetting(7)).await.unwrap();
        assert!(location.repository().verify(None, &|_| ()).await.unwrap().damage.is_empty());
        location.restore(&RestoreOptions::default()).await.unwrap();
    }
}

#[tokio::test]
async fn a_location_with_only_the_marker_of_an_archive_takes_a_backup() {
    let location = TestLocation::new();
    location.files.put("archive/FORMAT", "dynamo-backup 1\n".into()).await.unwrap();
    location.back_up(&Memory::shop(2, 1), "first").await;
}

#[tokio::test]
async fn the_user_can_give_up_a_missing_backup() {
    let (whole, cluster) = five_backups().await;
    for location in [without_ledger(&whole).await, whole] {
        delete(&location, &location.names("manifests").await[1..3]).await;
        assert!(location.repository().prune(&forgetting(7)).await.unwrap().freed_bytes > 0);
        assert_eq!(location.repository().prune(&keep_last(7)).await.unwrap().problem, None);
        assert_eq!(location.states().await, [State::Good; 3]);
        assert_eq!(location.content("e").await, cluster.content());
    }
}

#[long]
#[tokio::test]
async fn the_next_prune_finishes_one_that_crashed_anywhere() {
    let (whole, _) = five_backups().await;
    for (whole, rules) in [(without_ledger(&whole).await, keep_last(1)), (whole, keep_last(1))] {
        for operations in 0.. {
            let location = whole.copy();
            let (repository, gate) = location.stopping_after(operations);
            let has_crashed = gate.stops(repository.prune(&rules)).await;
            assert_eq!(location.later().prune(&rules).await.unwrap().problem, None);
            let left = location.read_only().list().await.unwrap();
            assert_eq!(location.part_bytes().await, left[0].summary.as_ref().unwrap().stored_bytes);
            if !has_crashed {
                break;
            }
        }
    }
}
