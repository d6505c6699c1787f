//! Commands that crash or stand still at each operation on the store, while others run.

use std::pin::pin;

use dynamo_backup::{CreateOptions, Error, PruneOptions, Refusal, State};
use dynamo_test_long::long;

use crate::{assert_refused, cluster::Memory, from, keep_last, named, store::TestLocation};

/// A place with the backup "old", and a cluster that has changed since.
async fn after_one_backup() -> (TestLocation, Memory) {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 50);
    location.back_up(&cluster, "old").await;
    cluster.fill("carts", 40..90, "second");
    (location, cluster)
}

fn full(id: &str) -> CreateOptions {
    CreateOptions { full: true, ..named(id) }
}

async fn assert_intact(location: &TestLocation) {
    let verified = location.read_only().verify(None, &drop).await.unwrap();
    assert!(verified.damage.is_empty(), "{verified:?}");
}

#[long]
#[tokio::test]
async fn a_backup_that_crashes_anywhere_is_resumed_with_the_writes_since() {
    let mut fewest_keys = u64::MAX;
    for operations in 0.. {
        let (location, cluster) = after_one_backup().await;
        let (repository, gate) = location.stopping_after(operations);
        if !gate.stops(repository.create(&cluster, &named("crashed"))).await {
            break;
        }
        assert_intact(&location).await;
        cluster.fill("carts", 60..65, "third");
        cluster.erase("carts", 65..70);
        let created = location.later().create(&cluster, &named("next")).await.unwrap();
        if created.resumed {
            fewest_keys = fewest_keys.min(created.changed_keys);
        }
        location.much_later().prune(&keep_last(1)).await.unwrap();
        assert_eq!(location.content("next").await, cluster.content());
        assert_eq!(location.part_bytes().await, created.backup.stored_bytes);
        location.much_later().prune(&keep_last(1)).await.unwrap();
        assert_eq!(location.names("").await.len(), location.names("parts").await.len() + 3);
    }
    assert!(fewest_keys < 45);
}

#[tokio::test]
async fn half_a_backup_is_refused_and_its_id_takes_over_its_lock() {
    let location = TestLocation::new();
    let cluster = Memory::shop(4, 1000);
    let (repository, gate) = location.stopping_after(90);
    assert!(gate.stops(repository.create(&cluster, &full("a"))).await);
    assert_eq!(location.states().await, [State::Unfinished]);
    assert_refused(location.restore(&from("a")).await, Refusal::Incomplete, "unfinished");
    let calls = cluster.0.lock().calls;
    assert!(matches!(location.repository().create(&cluster, &named("b")).await, Err(Error::Busy(_))));
    assert_eq!(cluster.0.lock().calls, calls);

    let abandoned = location.copy();
    let forget = PruneOptions { forget_missing: true, ..keep_last(1) };
    assert_eq!(abandoned.later().prune(&forget).await.unwrap().objects, 0);
    assert!(abandoned.much_later().prune(&keep_last(1)).await.unwrap().warnings[0].contains("nothing was deleted"));
    assert_eq!(abandoned.much_later().prune(&forget).await.unwrap().abandoned, ["a"]);
    abandoned.much_later().prune(&keep_last(1)).await.unwrap();
    assert_eq!(abandoned.names("").await, ["FORMAT"]);

    let created = location.repository().create(&cluster, &full("a")).await.unwrap();
    assert!(created.resumed && created.changed_keys < 700, "{created:?}");
    assert_eq!(location.content("a").await, cluster.content());
}

#[tokio::test]
async fn a_backup_that_is_cancelled_anywhere_can_remove_its_lock() {
    for operations in 0.. {
        let location = TestLocation::new();
        let (repository, gate) = location.stopping_after(operations);
        if !gate.stops(repository.create(&Memory::shop(1, 5), &named("a"))).await {
            break;
        }
        gate.open();
        repository.unlock().await;
        assert!(location.names("locks").await.is_empty());
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_lock_of_an_ended_process_is_taken_over_only_on_its_machine() {
    let (location, cluster) = after_one_backup().await;
    let (repository, gate) = location.stopping_after(10);
    assert!(gate.stops(repository.create(&cluster, &named("a"))).await);
    let lock = location.names("locks").await.pop().unwrap();
    for (fields, is_taken_over) in [(&["start"][..], true), (&["start", "scope"], false)] {
        let test_location = location.copy();
        let change = |content: &mut Vec<u8>| {
            let mut json: serde_json::Value = serde_json::from_slice(content).unwrap();
            fields.iter().for_each(|field| json["process"][field] = "other".into());
            *content = json.to_string().into();
        };
        test_location.edit(&lock, change).await;
        assert_eq!(test_location.repository().create(&cluster, &named("b")).await.is_ok(), is_taken_over);
    }
}

#[long]
#[tokio::test]
async fn prune_at_any_point_of_a_running_backup_does_not_disturb_it() {
    let (location, cluster) = after_one_backup().await;
    // The next backup builds on this one, which `prune` removes.
    cluster.0.lock().partial = true;
    location.back_up(&cluster, "partial").await;
    cluster.0.lock().partial = false;
    cluster.fill("carts", 0..10, "third");
    for operations in 0.. {
        let test_location = location.copy();
        let options = named("new");
        let (repository, gate) = test_location.stopping_after(operations);
        let mut backup = pin!(repository.create(&cluster, &options));
        if !gate.stops(&mut backup).await {
            break;
        }
        assert!(test_location.repository().prune(&keep_last(0)).await.unwrap().removed.contains(&"partial".into()));
        gate.open();
        backup.await.unwrap();
        assert_eq!(test_location.content("new").await, cluster.content());
    }
}

#[long]
#[tokio::test]
async fn a_paused_backup_whose_lock_expires_fails_or_is_whole() {
    let (location, cluster) = after_one_backup().await;
    for operations in 0.. {
        let test_location = location.copy();
        let options = named("paused");
        let (repository, gate) = test_location.stopping_after(operations);
        let mut backup = pin!(repository.create(&cluster, &options));
        if !gate.stops(&mut backup).await {
            break;
        }
        test_location.later().create(&cluster, &full("other")).await.unwrap();
        test_location.later().prune(&keep_last(1)).await.unwrap();
        gate.open();
        let result = backup.await;
        assert!(matches!(result, Ok(_) | Err(Error::Busy(_))), "{result:?}");
        test_location.back_up(&cluster, "next").await;
        assert_intact(&test_location).await;
        assert_eq!(test_location.later().prune(&keep_last(1)).await.unwrap().problem, None, "after {operations}");
    }
}

#[long]
#[tokio::test]
async fn a_prune_that_stands_still_anywhere_deletes_nothing_that_a_later_backup_uses() {
    let (location, cluster) = after_one_backup().await;
    location.repository().create(&cluster, &full("kept")).await.unwrap();
    cluster.fill("carts", 80..200, "third");
    let (crashed, gate) = location.stopping_after(35);
    assert!(gate.stops(crashed.create(&cluster, &named("crashed"))).await);
    gate.open();
    crashed.unlock().await;
    for operations in 0.. {
        let mut test_location = location.copy();
        let rules = keep_last(1);
        test_location.limits.run_expiry = std::time::Duration::ZERO;
        let (repository, gate) = test_location.stopping_after(operations);
        let mut prune = pin!(repository.prune(&rules));
        if !gate.stops(&mut prune).await {
            break;
        }
        assert_intact(&test_location).await;
        test_location.back_up(&cluster, "new").await;
        gate.open();
        assert_eq!(prune.await.unwrap().problem, None);
        assert_eq!(test_location.content("new").await, cluster.content());
    }
}

#[tokio::test]
async fn a_backup_fails_if_a_part_disappears_while_it_runs() {
    let (location, cluster) = after_one_backup().await;
    let old_parts = location.names("parts").await;
    let options = named("new");
    let (repository, gate) = location.stopping_after(16);
    let mut backup = pin!(repository.create(&cluster, &options));
    assert!(gate.stops(&mut backup).await);
    for object in old_parts.iter().filter(|object| object.ends_with("values")) {
        location.files.delete(object).await.unwrap();
    }
    gate.open();
    assert!(backup.await.unwrap_err().to_string().contains("lifecycle rule"));
    location.back_up(&cluster, "new").await;
    assert_eq!(location.content("new").await, cluster.content());
}
