//! Writes records back through the real request path.

use dynamo_bucket_requests::{Availability, ClientRequest, ClientResponse};
use dynamo_ring::Position;
use dynamo_scan::{Restore, RestoreStep, Stored, Vacancy};
use dynamo_wire::{
    Typed,
    v1::{ErrorCode, GetRequest, Record},
};

use super::*;

impl Scene {
    fn record(&self, values: &[&'static str]) -> Record {
        let fits =
            |key: &String| self.cluster.ring().partitions().partition_of(Position::of(key.as_bytes())) == PARTITION;
        let key = (0..1000).map(|key| key.to_string()).find(fits).unwrap().into();
        Record { key, values: values.iter().copied().map(Bytes::from).collect(), ..Record::default() }
    }

    fn call(&mut self, request: ClientRequest) -> Option<dynamo_bucket_requests::ClientResult> {
        self.cluster.begin(self.index(0), request);
        Some(self.cluster.run().expect("the request has an answer"))
    }

    /// Returns the result, and the key's values afterwards.
    fn restore(&mut self, record: Record, keep_existing: bool) -> (Stored, String) {
        let get = ClientRequest::Get(GetRequest { bucket: STRICT.into(), key: record.key.clone(), r: 0 });
        let mut restore = Restore::new(STRICT, record, keep_existing, &self.cluster).unwrap();
        let mut response = None;
        let stored = loop {
            match restore.step(response) {
                RestoreStep::Request(request) => response = self.call(request),
                RestoreStep::Done(result) => break result.unwrap(),
            }
        };
        let Some(Ok(ClientResponse::Get(mut found))) = self.call(get) else { panic!("the key can't be read") };
        found.values.sort();
        (stored, String::from_utf8(found.values.concat()).unwrap())
    }
}

#[test]
fn a_record_replaces_what_the_key_has_also_while_a_replica_is_down() {
    let mut scene = Scene::new();
    for (availability, connected) in [(Availability::Up, true), (Availability::Down, false)] {
        scene.node(2).connected = connected;
        scene.node(2).availability = availability;
        for values in [&[][..], &["a"], &["b", "c"], &["b", "c"], &[], &["a"]] {
            assert_eq!(scene.restore(scene.record(values), false), (Stored::Written, values.concat()));
        }
    }
}

#[test]
fn an_existing_key_is_kept_and_half_a_record_is_completed() {
    let mut scene = Scene::new();
    for (values, stored, after) in [
        (&["b"][..], Stored::Written, "b"),
        (&["c", "b", "a"], Stored::Written, "abc"),
        (&["a", "b", "c"], Stored::Equal, "abc"),
        (&["a", "d"], Stored::Kept, "abc"),
        (&[], Stored::Kept, "abc"),
    ] {
        assert_eq!(scene.restore(scene.record(values), true), (stored, after.to_owned()));
    }
}

#[test]
fn the_context_of_a_scan_deletes_only_what_the_scan_has_seen() {
    let mut scene = Scene::new();
    scene.restore(scene.record(&["a"]), false);
    let listed = scene.page(ScanRequest { without_values: true, ..request(&[STRICT]) }).unwrap().records.remove(0);
    scene.restore(scene.record(&["a", "b"]), true);
    assert_eq!(scene.restore(listed, false), (Stored::Written, "b".to_owned()));
}

#[test]
fn a_record_that_does_not_fit_its_bucket_is_refused_whole() {
    let mut scene = Scene::new();
    scene.cluster.settings.value_bytes = 3;
    for (bucket, record) in [
        (SLOPPY, scene.record(&["a", "long"])),
        (LATEST, scene.record(&["a", "b"])),
        (SLOPPY, Record { sort_key: "s".into(), ..scene.record(&["a"]) }),
    ] {
        assert_eq!(Restore::new(bucket, record, false, &scene.cluster).unwrap_err().code, ErrorCode::InvalidArgument);
    }
}

impl Scene {
    /// `None` if the replicas are not asked.
    fn vacant(&mut self, keys: &[RecordKey], silent: Option<usize>) -> Option<Vec<bool>> {
        let (vacancy, requests) = Vacancy::new(keys, &self.cluster)?;
        let ask = |(to, request)| {
            let node = (0..3).find(|node| self.id(*node) == to).expect("only replicas are asked");
            let (answer, ..) = self.ask(node, request, |_| {});
            (to, (silent != Some(node)).then_some(answer))
        };
        Some(vacancy.vacant(&Vec::from_iter(requests.into_iter().map(ask))))
    }
}

#[test]
fn a_key_is_vacant_only_if_each_replica_says_that_it_has_no_record() {
    let mut scene = Scene::new();
    let mut keys = ["a", "b", "c", "d", "e"].map(|key| record_key(STRICT, key));
    keys.sort();
    assert_eq!(scene.vacant(&keys, None), Some(vec![true; 5]));
    scene.store(2, None, keys[0].clone(), state(1, &["on one replica"]));
    scene.store(1, None, keys[4].clone(), state(1, &[""]));
    assert_eq!(scene.vacant(&keys, None), Some(vec![false, true, true, true, false]));
    assert_eq!(scene.vacant(&keys, Some(1)), Some(vec![false; 5]));
    scene.store(1, None, keys[2].clone(), state(1, &["v".repeat(40_000).leak()]));
    assert_eq!(scene.vacant(&keys, None), Some(vec![false, true, false, false, false]), "a replica has stopped early");
    scene.node(2).availability = Availability::Down;
    assert_eq!(scene.vacant(&keys, None), None);
}

/// Neither restore has read what the other one wrote. The known-bad variant writes the counter as an increment.
#[test]
fn a_counter_that_is_restored_twice_counts_once() {
    for (as_increment, sum) in [(false, 7), (true, 14)] {
        let mut scene = Scene::new();
        for _ in 0..2 {
            let record = Record { values: vec![Typed::Counter(7).encode()], ..scene.record(&[]) };
            let step =
                Restore::new(COUNTERS, record, false, &scene.cluster).unwrap().step(Some(Restore::nothing_found()));
            let RestoreStep::Request(ClientRequest::Restore(mut update)) = step else { panic!("{step:?}") };
            if as_increment {
                update.increment = Some(7);
                update.put = [].into();
            }
            scene.call(ClientRequest::Restore(update)).unwrap().unwrap();
        }
        assert_eq!(scene.page(request(&[COUNTERS])).unwrap().records[0].values, [Typed::Counter(sum).encode()]);
        assert!(Restore::new(COUNTERS, scene.record(&["7"]), false, &scene.cluster).is_err());
    }
}
