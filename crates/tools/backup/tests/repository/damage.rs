//! Missing and damaged objects.

use aws_lc_rs::digest::{SHA256, digest};
use dynamo_backup::{CreateOptions, Error, RestoreOptions, Selection, State, Winner};
use dynamo_test_long::long;
use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};

use crate::{
    cluster::{Memory, table},
    from, keep_last, named,
    store::Place,
};

/// Only the backup "b", which uses some of the records of an earlier one.
async fn incremental() -> (Place, Memory) {
    let (place, cluster) = (Place::new(), Memory::shop(2, 60));
    place.back_up(&cluster, "a").await;
    cluster.fill("carts", 50..70, "second");
    place.back_up(&cluster, "b").await;
    place.repository().prune(&keep_last(1)).await.unwrap();
    (place, cluster)
}

const HARMS: usize = 6;

async fn harmed(place: &Place, object: &str, harm: usize) -> Place {
    let place = place.copy();
    match harm {
        0 => place.edit(object, |content| content[5] ^= 1).await,
        1 => place.edit(object, |content| *content.last_mut().unwrap() ^= 1).await,
        2 => place.edit(object, |content| content.truncate(content.len() / 2)).await,
        3 => place.edit(object, |content| content.push(0)).await,
        4 => place.edit(object, Vec::clear).await,
        _ => place.files.delete(object).await.unwrap(),
    }
    place
}

#[long]
#[tokio::test]
async fn verify_names_exactly_the_keys_that_a_damaged_part_loses_and_the_next_backup_is_whole() {
    let (place, cluster) = incremental().await;
    let mut named_keys = 0;
    for object in place.names("parts").await {
        for harm in 0..HARMS {
            let (place, affected) = (harmed(&place, &object, harm).await, Mutex::new(Vec::new()));
            let is_lost = object.ends_with("values");
            let planned = place.read_only().plan_restore(&Memory::new("new", 1), &from("b")).await;
            assert_eq!(matches!(planned, Err(Error::Damaged(_))), is_lost);
            let verified = place.repository().verify(None, &|key| affected.lock().push(key)).await.unwrap();
            let (affected, mut rest) = (affected.into_inner(), cluster.content());
            let [damage] = &verified.damage[..] else { panic!("{verified:?}") };
            assert_eq!((&damage.object, damage.keys, damage.lost), (&object, affected.len() as u64, is_lost));
            named_keys += affected.len();
            rest.retain(|(_, key, _), _| !affected.iter().any(|own| own.lost && *key == own.key));
            assert_eq!(place.restore(&RestoreOptions { skip_damaged: true, ..from("b") }).await.unwrap(), rest);

            assert_eq!(place.back_up(&cluster, "c").await.warnings.len(), 1);
            assert_eq!(place.states().await, [State::Damaged, State::Good]);
            assert_eq!(place.content("c").await, cluster.content());
        }
    }
    assert_eq!(named_keys, 2 * HARMS * 70);
}

#[tokio::test]
async fn a_backup_finds_a_flipped_bit_in_what_it_shares_and_stores_those_keys_again() {
    let (place, cluster) = incremental().await;
    for object in place.names("parts").await {
        let place = harmed(&place, &object, 1).await;
        assert!(place.back_up(&cluster, "c").await.warnings[0].contains(&object));
        assert_eq!(place.states().await, [State::Damaged, State::Good]);
        assert!(place.read_only().verify(Some("c"), &drop).await.unwrap().damage.is_empty());
        assert_eq!(place.content("c").await, cluster.content());
    }
}

#[tokio::test]
async fn seven_large_backups_read_each_shared_part_whatever_other_backups_come_between_them() {
    let mut place = Place::new();
    place.limits.recheck_bytes = 0;
    let cluster = Memory::shop(2, 1000);
    cluster.add(table("small", "id"));
    place.back_up(&cluster, "first").await;
    let damaged = Vec::from_iter(place.names("parts").await.into_iter().filter(|name| name.ends_with("values")));
    for object in &damaged {
        place.edit(object, |content| content[5] ^= 1).await;
    }
    let small = Selection { tables: vec!["small".to_owned()], buckets: Vec::new() };
    for run in 0..7 {
        place.back_up(&cluster, &format!("large-{run}")).await;
        let found = place.names("damaged").await.len();
        assert!(run > 0 || (1..damaged.len() * 2 / 3).contains(&found), "{found} of {}", damaged.len());
        for _ in 0..6 {
            let options = CreateOptions { selection: small.clone(), ..CreateOptions::default() };
            place.repository().create(&cluster, &options).await.unwrap();
        }
    }
    assert_eq!(place.content("large-6").await, cluster.content());
}

#[tokio::test]
async fn a_damaged_manifest_stops_prune_but_not_the_next_backup() {
    let (place, cluster) = incremental().await;
    for harm in 0..HARMS - 1 {
        let place = harmed(&place, &place.names("manifests").await[0], harm).await;
        assert!(matches!(place.restore(&from("b")).await, Err(Error::Damaged(_))));
        assert!(!place.read_only().verify(None, &drop).await.unwrap().damage[0].named);
        place.back_up(&cluster, "c").await;
        place.back_up(&cluster, "d").await;
        let before = place.names("").await;
        assert!(matches!(place.repository().prune(&keep_last(1)).await, Err(Error::Damaged(_))));
        assert_eq!(place.names("").await, before);
        assert_eq!(place.states().await, [State::Unreadable, State::Good, State::Good]);
        assert_eq!(place.content("d").await, cluster.content());
    }
}

#[tokio::test]
async fn a_restore_does_not_fall_back_to_an_older_backup_by_itself() {
    let (place, cluster) = incremental().await;
    let old = place.names("").await;
    cluster.fill("carts", 0..1, "third");
    place.back_up(&cluster, "c").await;
    for ending in ["values", "manifest"] {
        let new = place.names("").await.into_iter().find(|name| name.ends_with(ending) && !old.contains(name));
        let place = harmed(&place, &new.unwrap(), 2).await;
        assert!(matches!(place.restore(&RestoreOptions::default()).await, Err(Error::Damaged(_))));
        assert_eq!(place.content("b").await.len(), 70);
    }
}

#[long]
#[tokio::test]
async fn a_damaged_marker_lock_or_checkpoint_does_no_harm() {
    let (place, cluster) = incremental().await;
    cluster.fill("carts", 70..200, "third");
    let (repository, gate) = place.stopping_after(35);
    assert!(gate.stops(repository.create(&cluster, &named("c"))).await);
    for object in [vec!["FORMAT".to_owned()], place.names("locks").await, place.names("runs").await].concat() {
        for harm in 0..HARMS {
            let place = harmed(&place, &object, harm).await;
            place.later().create(&cluster, &named("c")).await.unwrap();
            place.later().prune(&keep_last(1)).await.unwrap();
            assert_eq!(place.content("c").await, cluster.content());
        }
    }
}

#[tokio::test]
async fn damage_is_recorded_where_possible_and_forgotten_when_the_part_is_put_back() {
    let (place, _) = incremental().await;
    let object = &place.names("parts").await[1];
    let place = harmed(&place, object, 0).await;
    assert!(place.read_only().verify(None, &drop).await.unwrap().warnings[0].contains("--full"));
    assert!(place.repository().verify(None, &drop).await.unwrap().warnings.is_empty());
    let place = harmed(&place, object, 0).await;
    assert_eq!(place.states().await, [State::Damaged]);
    place.repository().verify(None, &drop).await.unwrap();
    assert_eq!(place.states().await, [State::Good]);
}

#[tokio::test]
async fn the_keys_of_a_wholly_lost_part_are_counted_and_never_deleted_as_new() {
    let (place, cluster) = incremental().await;
    for object in &place.names("parts").await[..2] {
        place.files.delete(object).await.unwrap();
    }
    let damage = place.read_only().verify(None, &drop).await.unwrap().damage;
    let options = RestoreOptions { skip_damaged: true, ..from("b") };
    assert_eq!(place.restore(&options).await.unwrap().len() as u64, 70 - damage[0].keys);
    let restore = place.read_only().plan_restore(&cluster, &options).await.unwrap();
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
    let ((place, cluster), mut random) = (incremental().await, StdRng::seed_from_u64(3));
    let object = &place.names("manifests").await[0];
    place.edit(object, |manifest| rewrite(manifest, |_| ())).await;
    assert_eq!(place.content("b").await, cluster.content());
    for round in 0..300 {
        let place = place.copy();
        let mut spoil = |bytes: &mut Vec<u8>| {
            let at = random.random_range(0..bytes.len());
            bytes[at] ^= random.random_range(1..=u8::MAX);
        };
        let is_sealed = round % 3 > 0;
        place.edit(object, |manifest| if is_sealed { rewrite(manifest, spoil) } else { spoil(manifest) }).await;
        let verified = place.read_only().verify(None, &drop).await;
        assert!(is_sealed || !verified.is_ok_and(|verified| verified.damage.is_empty()));
        let _ = place.read_only().plan_restore(&cluster, &from("b")).await;
        let _ = place.repository().create(&cluster, &named("c")).await;
    }
}
