//! Missing and damaged objects.

use aws_lc_rs::digest::{SHA256, digest};
use dynamo_backup::{CreateOptions, Error, RestoreOptions, Selection, State, Winner};
use dynamo_test_long::long;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{
    cluster::{Memory, table},
    from, keep_last, named,
    store::TestLocation,
};

/// Only the backup "b", which uses some of the records of an earlier one.
async fn incremental() -> (TestLocation, Memory) {
    let location = TestLocation::new();
    let cluster = Memory::shop(2, 60);
    location.back_up(&cluster, "a").await;
    cluster.fill("carts", 50..70, "second");
    location.back_up(&cluster, "b").await;
    location.repository().prune(&keep_last(1)).await.unwrap();
    (location, cluster)
}

const HARMS: usize = 6;

async fn harmed(location: &TestLocation, object: &str, harm: usize) -> TestLocation {
    let test_location = location.copy();
    match harm {
        0 => test_location.edit(object, |content| content[5] ^= 1).await,
        1 => test_location.edit(object, |content| *content.last_mut().unwrap() ^= 1).await,
        2 => test_location.edit(object, |content| content.truncate(content.len() / 2)).await,
        3 => test_location.edit(object, |content| content.push(0)).await,
        4 => test_location.edit(object, Vec::clear).await,
        _ => test_location.files.delete(object).await.unwrap(),
    }
    test_location
}

#[long]
#[tokio::test]
async fn verify_names_exactly_the_keys_that_a_damaged_part_loses_and_the_next_backup_is_whole() {
    let (location, cluster) = incremental().await;
    let mut named_keys = 0;
    for object in location.names("parts").await {
        for harm in 0..HARMS {
            let test_location = harmed(&location, &object, harm).await;
            let affected = Mutex::new(Vec::new());
            let is_lost = object.ends_with("values");
            let planned = test_location.read_only().plan_restore(&Memory::new("new", 1), &from("b")).await;
            assert_eq!(matches!(planned, Err(Error::Damaged(_))), is_lost);
            let verified = test_location.repository().verify(None, &|key| affected.lock().push(key)).await.unwrap();
            let affected = affected.into_inner();
            let mut rest = cluster.content();
            let [damage] = &verified.damage[..] else { panic!("{verified:?}") };
            assert_eq!((&damage.object, damage.keys, damage.lost), (&object, affected.len() as u64, is_lost));
            named_keys += affected.len();
            rest.retain(|(_, key, _), _| !affected.iter().any(|own| own.lost && *key == own.key));
            assert_eq!(test_location.restore(&RestoreOptions { skip_damaged: true, ..from("b") }).await.unwrap(), rest);

            assert_eq!(test_location.back_up(&cluster, "c").await.warnings.len(), 1);
            assert_eq!(test_location.states().await, [State::Damaged, State::Good]);
            assert_eq!(test_location.content("c").await, cluster.content());
        }
    }
    assert_eq!(named_keys, 2 * HARMS * 70);
}

#[tokio::test]
async fn a_backup_finds_a_flipped_bit_in_what_it_shares_and_stores_those_keys_again() {
    let (location, cluster) = incremental().await;
    for object in location.names("parts").await {
        let test_location = harmed(&location, &object, 1).await;
        assert!(test_location.back_up(&cluster, "c").await.warnings[0].contains(&object));
        assert_eq!(test_location.states().await, [State::Damaged, State::Good]);
        assert!(test_location.read_only().verify(Some("c"), &drop).await.unwrap().damage.is_empty());
        assert_eq!(test_location.content("c").await, cluster.content());
    }
}

#[tokio::test]
async fn seven_large_backups_read_each_shared_part_whatever_other_backups_come_between_them() {
    let mut location = TestLocation::new();
    location.limits.recheck_bytes = 0;
    let cluster = Memory::shop(2, 1000);
    cluster.add(table("small", "id"));
    location.back_up(&cluster, "first").await;
    let damaged = Vec::from_iter(location.names("parts").await.into_iter().filter(|name| name.ends_with("values")));
    for object in &damaged {
        location.edit(object, |content| content[5] ^= 1).await;
    }
    let small = Selection { tables: vec!["small".to_owned()], buckets: Vec::new() };
    for run in 0..7 {
        location.back_up(&cluster, &format!("large-{run}")).await;
        let found = location.names("damaged").await.len();
        assert!(run > 0 || (1..damaged.len() * 2 / 3).contains(&found), "{found} of {}", damaged.len());
        for _ in 0..6 {
            let options = CreateOptions { selection: small.clone(), ..CreateOptions::default() };
            location.repository().create(&cluster, &options).await.unwrap();
        }
    }
    assert_eq!(location.content("large-6").await, cluster.content());
}

#[tokio::test]
async fn a_damaged_manifest_stops_prune_but_not_the_next_backup() {
    let (location, cluster) = incremental().await;
    for harm in 0..HARMS - 1 {
        let test_location = harmed(&location, &location.names("manifests").await[0], harm).await;
        assert!(matches!(test_location.restore(&from("b")).await, Err(Error::Damaged(_))));
        assert!(!test_location.read_only().verify(None, &drop).await.unwrap().damage[0].named);
        test_location.back_up(&cluster, "c").await;
        test_location.back_up(&cluster, "d").await;
        let before = test_location.names("").await;
        assert!(matches!(test_location.repository().prune(&keep_last(1)).await, Err(Error::Damaged(_))));
        assert_eq!(test_location.names("").await, before);
        assert_eq!(test_location.states().await, [State::Unreadable, State::Good, State::Good]);
        assert_eq!(test_location.content("d").await, cluster.content());
    }
}

#[tokio::test]
async fn a_restore_does_not_fall_back_to_an_older_backup_by_itself() {
    let (location, cluster) = incremental().await;
    let old = location.names("").await;
    cluster.fill("carts", 0..1, "third");
    location.back_up(&cluster, "c").await;
    for ending in ["values", "manifest"] {
        let new = location.names("").await.into_iter().find(|name| name.ends_with(ending) && !old.contains(name));
        let test_location = harmed(&location, &new.unwrap(), 2).await;
        assert!(matches!(test_location.restore(&RestoreOptions::default()).await, Err(Error::Damaged(_))));
        assert_eq!(test_location.content("b").await.len(), 70);
    }
}

#[long]
#[tokio::test]
async fn a_damaged_marker_lock_or_checkpoint_does_no_harm() {
    let (location, cluster) = incremental().await;
    cluster.fill("carts", 70..200, "third");
    let (repository, gate) = location.stopping_after(35);
    assert!(gate.stops(repository.create(&cluster, &named("c"))).await);
    for object in [vec!["FORMAT".to_owned()], location.names("locks").await, location.names("runs").await].concat() {
        for harm in 0..HARMS {
            let test_location = harmed(&location, &object, harm).await;
            test_location.later().create(&cluster, &named("c")).await.unwrap();
            test_location.later().prune(&keep_last(1)).await.unwrap();
            assert_eq!(test_location.content("c").await, cluster.content());
        }
    }
}

#[tokio::test]
async fn damage_is_recorded_where_possible_and_forgotten_when_the_part_is_put_back() {
    let (location, _) = incremental().await;
    let object = &location.names("parts").await[1];
    let test_location = harmed(&location, object, 0).await;
    assert!(test_location.read_only().verify(None, &drop).await.unwrap().warnings[0].contains("--full"));
    assert!(test_location.repository().verify(None, &drop).await.unwrap().warnings.is_empty());
    let location = harmed(&test_location, object, 0).await;
    assert_eq!(location.states().await, [State::Damaged]);
    location.repository().verify(None, &drop).await.unwrap();
    assert_eq!(location.states().await, [State::Good]);
}

#[tokio::test]
async fn the_keys_of_a_wholly_lost_part_are_counted_and_never_deleted_as_new() {
    let (location, cluster) = incremental().await;
    for object in &location.names("parts").await[..2] {
        location.files.delete(object).await.unwrap();
    }
    let damage = location.read_only().verify(None, &drop).await.unwrap().damage;
    let options = RestoreOptions { skip_damaged: true, ..from("b") };
    assert_eq!(location.restore(&options).await.unwrap().len() as u64, 70 - damage[0].keys);
    let restore = location.read_only().plan_restore(&cluster, &options).await.unwrap();
    assert!(matches!(restore.apply(&cluster, Some(Winner::Backup), true).await, Err(Error::Damaged(_))));
    assert_eq!(cluster.content().len(), 70);
}

pub fn sha256(bytes: &[u8]) -> String {
    String::from_iter(digest(&SHA256, bytes).as_ref().iter().map(|own| format!("{own:02x}")))
}

/// Changes a manifest's body and gives it the right checksums, as FORMATS.md describes them.
fn rewrite(manifest: &mut Vec<u8>, change: impl FnOnce(&mut Vec<u8>)) {
    let lines = Vec::from_iter(manifest.splitn(3, |byte| *byte == b'\n'));
    let mut header: serde_json::Value = serde_json::from_slice(lines[1]).unwrap();
    let mut plain = zstd::decode_all(lines[2]).unwrap();
    change(&mut plain);
    let body = zstd::bulk::compress(&plain, 1).unwrap();
    header["body"] = serde_json::json!({ "bytes": body.len(), "plain_bytes": plain.len(), "sha256": sha256(&body) });
    header["added_later"] = true.into();
    let header = format!("{header}\n");
    *manifest =
        [format!("dynamo-backup 1 {} {}\n{header}", header.len(), sha256(header.as_bytes())).into(), body].concat();
}

#[long]
#[tokio::test]
async fn rubbish_in_a_manifest_causes_no_panic_even_with_right_checksums() {
    let (location, cluster) = incremental().await;
    let mut random = StdRng::seed_from_u64(3);
    let object = &location.names("manifests").await[0];
    location.edit(object, |manifest| rewrite(manifest, |_| ())).await;
    assert_eq!(location.content("b").await, cluster.content());
    for round in 0..300 {
        let test_location = location.copy();
        let mut spoil = |bytes: &mut Vec<u8>| {
            let at = random.random_range(0..bytes.len());
            bytes[at] ^= random.random_range(1..=u8::MAX);
        };
        let is_sealed = round % 3 > 0;
        test_location.edit(object, |manifest| if is_sealed { rewrite(manifest, spoil) } else { spoil(manifest) }).await;
        let verified = test_location.read_only().verify(None, &drop).await;
        assert!(is_sealed || !verified.is_ok_and(|verified| verified.damage.is_empty()));
        let _ = test_location.read_only().plan_restore(&cluster, &from("b")).await;
        let _ = test_location.repository().create(&cluster, &named("c")).await;
    }
}
