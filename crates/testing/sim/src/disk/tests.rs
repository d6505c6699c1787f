use std::collections::BTreeSet;

use super::*;
use crate::rng::Purpose;

fn disk() -> SimDisk {
    SimDisk::with_buffers(1 << 10, false)
}

fn batch(key: &'static str, value: &'static str) -> Batch {
    let mut batch = Batch::new();
    batch.put(Space::Data, Bytes::from(key), Bytes::from(value));
    batch
}

fn put(disk: &SimDisk, key: &'static str, value: &'static str) -> Result<(), EngineError> {
    disk.commit(batch(key, value))
}

fn value(disk: &SimDisk, key: &str) -> Option<Bytes> {
    disk.get(Space::Data, key.as_bytes()).unwrap()
}

#[test]
fn a_power_cut_loses_a_suffix_of_what_was_not_synced_and_nothing_else() {
    let mut seen = BTreeSet::new();
    for seed in 0..100 {
        let disk = disk();
        put(&disk, "a", "1").unwrap();
        disk.begin_sync();
        put(&disk, "b", "1").unwrap();
        disk.end_sync().unwrap();
        put(&disk, "a", "2").unwrap();
        let lost = disk.lose_power(&mut Rng::new(seed, Purpose::Disk, 0));
        let (a, b) = [(Some("2"), Some("1")), (Some("1"), Some("1")), (Some("1"), None)][lost as usize];
        assert_eq!((value(&disk, "a"), value(&disk, "b")), (a.map(Bytes::from), b.map(Bytes::from)));
        seen.insert(lost);
    }
    assert_eq!(seen.len(), 3);
}

#[test]
fn the_death_of_the_process_loses_only_what_waits_for_a_sync() {
    let disk = disk();
    put(&disk, "a", "1").unwrap();
    let mut waiting = batch("b", "1");
    waiting.set_needs_sync();
    disk.commit(waiting).unwrap();
    disk.process_ends();
    assert_eq!((value(&disk, "a"), value(&disk, "b")), (Some(Bytes::from("1")), None));
}

#[test]
fn a_full_disk_refuses_and_breaks_until_it_is_opened_again() {
    let disk = disk();
    disk.set_full(true);
    assert!(matches!(put(&disk, "a", "1"), Err(EngineError::NoSpace)));
    disk.set_full(false);
    assert!(matches!(put(&disk, "a", "1"), Err(EngineError::Broken)));
    disk.reopen().unwrap();
    put(&disk, "a", "1").unwrap();
    disk.set_failing(true);
    assert!(disk.sync().is_err() && disk.reopen().is_err());
    disk.restore(disk.image());
    assert_eq!(value(&disk, "a"), None);
}

#[test]
fn an_image_has_what_was_durable_and_comes_back_whole() {
    let disk = disk();
    // These fill several segments, so that the image has sorted files too.
    for _ in 0..300 {
        put(&disk, "a", "1").unwrap();
        disk.sync().unwrap();
    }
    put(&disk, "a", "2").unwrap();
    let image = disk.image();
    assert!(image.files.flushed.number > 100);
    put(&disk, "b", "1").unwrap();
    disk.restore(image);
    assert_eq!((value(&disk, "a"), value(&disk, "b")), (Some(Bytes::from("1")), None));
}
