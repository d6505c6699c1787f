//! Commands that crash or stand still at each operation on the store, while others run.

use std::pin::pin;

use dynamo_backup::{CreateOptions, Error, PruneOptions, Refusal, State};
use dynamo_test_long::long;

use crate::{assert_refused, cluster::Memory, from, keep_last, named, store::Place};

/// A place with the backup "old", and a cluster that has changed since.
async fn after_one_backup() -> (Place, Memory) {
    let (place, cluster) = (Place::new(), Memory::shop(2, 50));
    place.back_up(&cluster, "old").await;
    cluster.fill("carts", 40..90, "second");
    (place, cluster)
}

fn full(id: &str) -> CreateOptions {
    CreateOptions { full: true, ..named(id) }
}

async fn assert_intact(place: &Place) {
    let verified = place.read_only().verify(None, &drop).await.unwrap();
    assert!(verified.damage.is_empty(), "{verified:?}");
}

#[long]
#[tokio::test]
async fn a_backup_that_crashes_anywhere_is_resumed_with_the_writes_since() {
    let mut fewest_keys = u64::MAX;
    for operations in 0.. {
        let (place, cluster) = after_one_backup().await;
        let (repository, gate) = place.stopping_after(operations);
        if !gate.stops(repository.create(&cluster, &named("crashed"))).await {
            break;
        }
        assert_intact(&place).await;
        cluster.fill("carts", 60..65, "third");
        cluster.erase("carts", 65..70);
        let created = place.later().create(&cluster, &named("next")).await.unwrap();
        if created.resumed {
            fewest_keys = fewest_keys.min(created.changed_keys);
        }
        place.much_later().prune(&keep_last(1)).await.unwrap();
        assert_eq!(place.content("next").await, cluster.content());
        assert_eq!(place.part_bytes().await, created.backup.stored_bytes);
        place.much_later().prune(&keep_last(1)).await.unwrap();
        assert_eq!(place.names("").await.len(), place.names("parts").await.len() + 3);
    }
    assert!(fewest_keys < 45);
}

#[tokio::test]
async fn half_a_backup_is_refused_and_its_id_takes_over_its_lock() {
    let (place, cluster) = (Place::new(), Memory::shop(4, 1000));
    let (repository, gate) = place.stopping_after(90);
    assert!(gate.stops(repository.create(&cluster, &full("a"))).await);
    assert_eq!(place.states().await, [State::Unfinished]);
    assert_refused(place.restore(&from("a")).await, Refusal::Incomplete, "unfinished");
    let calls = cluster.0.lock().calls;
    assert!(matches!(place.repository().create(&cluster, &named("b")).await, Err(Error::Busy(_))));
    assert_eq!(cluster.0.lock().calls, calls);

    let abandoned = place.copy();
    let forget = PruneOptions { forget_missing: true, ..keep_last(1) };
    assert_eq!(abandoned.later().prune(&forget).await.unwrap().objects, 0);
    assert!(abandoned.much_later().prune(&keep_last(1)).await.unwrap().warnings[0].contains("nothing was deleted"));
    assert_eq!(abandoned.much_later().prune(&forget).await.unwrap().abandoned, ["a"]);
    abandoned.much_later().prune(&keep_last(1)).await.unwrap();
    assert_eq!(abandoned.names("").await, ["FORMAT"]);

    let created = place.repository().create(&cluster, &full("a")).await.unwrap();
    assert!(created.resumed && created.changed_keys < 700, "{created:?}");
    assert_eq!(place.content("a").await, cluster.content());
}

#[tokio::test]
async fn a_backup_that_is_cancelled_anywhere_can_remove_its_lock() {
    for operations in 0.. {
        let place = Place::new();
        let (repository, gate) = place.stopping_after(operations);
        if !gate.stops(repository.create(&Memory::shop(1, 5), &named("a"))).await {
            break;
        }
        gate.open();
        repository.unlock().await;
        assert!(place.names("locks").await.is_empty());
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_lock_of_an_ended_process_is_taken_over_only_on_its_machine() {
    let (place, cluster) = after_one_backup().await;
    let (repository, gate) = place.stopping_after(10);
    assert!(gate.stops(repository.create(&cluster, &named("a"))).await);
    let lock = place.names("locks").await.pop().unwrap();
    for (fields, is_taken_over) in [(&["start"][..], true), (&["start", "scope"], false)] {
        let place = place.copy();
        let change = |content: &mut Vec<u8>| {
            let mut json: serde_json::Value = serde_json::from_slice(content).unwrap();
            fields.iter().for_each(|field| json["process"][field] = "other".into());
            *content = json.to_string().into();
        };
        place.edit(&lock, change).await;
        assert_eq!(place.repository().create(&cluster, &named("b")).await.is_ok(), is_taken_over);
    }
}

#[long]
#[tokio::test]
async fn prune_at_any_point_of_a_running_backup_does_not_disturb_it() {
    let (place, cluster) = after_one_backup().await;
    // The next backup builds on this one, which `prune` removes.
    cluster.0.lock().partial = true;
    place.back_up(&cluster, "partial").await;
    cluster.0.lock().partial = false;
    cluster.fill("carts", 0..10, "third");
    for operations in 0.. {
        let (place, options) = (place.copy(), named("new"));
        let (repository, gate) = place.stopping_after(operations);
        let mut backup = pin!(repository.create(&cluster, &options));
        if !gate.stops(&mut backup).await {
            break;
        }
        assert!(place.repository().prune(&keep_last(0)).await.unwrap().removed.contains(&"partial".into()));
        gate.open();
        backup.await.unwrap();
        assert_eq!(place.content("new").await, cluster.content());
    }
}

#[long]
#[tokio::test]
async fn a_paused_backup_whose_lock_expires_fails_or_is_whole() {
    let (place, cluster) = after_one_backup().await;
    for operations in 0.. {
        let (place, options) = (place.copy(), named("paused"));
        let (repository, gate) = place.stopping_after(operations);
        let mut backup = pin!(repository.create(&cluster, &options));
        if !gate.stops(&mut backup).await {
            break;
        }
        place.later().create(&cluster, &full("other")).await.unwrap();
        place.later().prune(&keep_last(1)).await.unwrap();
        gate.open();
        let result = backup.await;
        assert!(matches!(result, Ok(_) | Err(Error::Busy(_))), "{result:?}");
        place.back_up(&cluster, "next").await;
        assert_intact(&place).await;
        assert_eq!(place.later().prune(&keep_last(1)).await.unwrap().problem, None, "after {operations}");
    }
}

#[long]
#[tokio::test]
async fn a_prune_that_stands_still_anywhere_deletes_nothing_that_a_later_backup_uses() {
    let (place, cluster) = after_one_backup().await;
    place.repository().create(&cluster, &full("kept")).await.unwrap();
    cluster.fill("carts", 80..200, "third");
    let (crashed, gate) = place.stopping_after(35);
    assert!(gate.stops(crashed.create(&cluster, &named("crashed"))).await);
    gate.open();
    crashed.unlock().await;
    for operations in 0.. {
        let (mut place, rules) = (place.copy(), keep_last(1));
        place.limits.run_expiry = std::time::Duration::ZERO;
        let (repository, gate) = place.stopping_after(operations);
        let mut prune = pin!(repository.prune(&rules));
        if !gate.stops(&mut prune).await {
            break;
        }
        assert_intact(&place).await;
        place.back_up(&cluster, "new").await;
        gate.open();
        assert_eq!(prune.await.unwrap().problem, None);
        assert_eq!(place.content("new").await, cluster.content());
    }
}

#[tokio::test]
async fn a_backup_fails_if_a_part_disappears_while_it_runs() {
    let (place, cluster) = after_one_backup().await;
    let (old_parts, options) = (place.names("parts").await, named("new"));
    let (repository, gate) = place.stopping_after(16);
    let mut backup = pin!(repository.create(&cluster, &options));
    assert!(gate.stops(&mut backup).await);
    for object in old_parts.iter().filter(|object| object.ends_with("values")) {
        place.files.delete(object).await.unwrap();
    }
    gate.open();
    assert!(backup.await.unwrap_err().to_string().contains("lifecycle rule"));
    place.back_up(&cluster, "new").await;
    assert_eq!(place.content("new").await, cluster.content());
}
