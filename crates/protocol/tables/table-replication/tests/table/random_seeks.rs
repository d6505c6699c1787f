//! Where a pass goes on in a large partition key.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_item::random_seek::{Probe, RandomSeek};

#[test]
fn random_seeks_reach_each_tenth_of_keys_with_long_common_parts() {
    let group = |name| (0..500).map(move |number| format!("{name}#2026-01-01T00:00:00.{number:06}").into());
    let keys: Vec<Bytes> = [Bytes::new()].into_iter().chain(group("invoice")).chain(group("order")).collect();
    let land = |seed: u64| {
        let mut random_seek = RandomSeek::new(Bytes::new(), seed);
        while let Some(Probe { from, until, backward }) = random_seek.probe() {
            let mut range = keys.iter().filter(|key| **key >= from && until.as_ref().is_none_or(|end| *key < end));
            random_seek.on_found(if backward { range.next_back() } else { range.next() }.unwrap().clone());
        }
        keys.binary_search(&random_seek.into_key()).unwrap().saturating_sub(1) / 100
    };
    assert_eq!(BTreeSet::from_iter((0..200).map(land)).len(), 10);
}
