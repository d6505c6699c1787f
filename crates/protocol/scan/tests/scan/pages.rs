//! Where pages end, what they leave out, and what happens to bad input.

use dynamo_item::{Error, Item, Key, LogPosition, Response, TableId, cursor::cursor_of};
use dynamo_scan::TableScan;
use dynamo_store::tables::key_at;
use dynamo_wire::{
    KNOWN_MAX, fingerprint,
    v1::{Coverage, ErrorCode},
};

use super::*;

/// Each key is on one node only. The fallbacks have theirs as hints for all three replicas.
fn scattered(keys: usize) -> Scene {
    let mut scene = Scene::new();
    for key in 0..keys {
        let hint_for = (key % 5 >= 3).then_some(key % 3);
        scene.store(key % 5, hint_for, record_key(SLOPPY, &format!("k{key}")), state(1, &["v"]));
    }
    scene
}

/// The records of all pages in one, and the cursors between them.
fn all_pages(scene: &mut Scene, mut request: ScanRequest) -> (ScanResponse, Vec<Bytes>) {
    let mut all = ScanResponse::default();
    let mut cursors = Vec::new();
    loop {
        let page = scene.page(request.clone()).unwrap();
        assert!(
            page.records.iter().skip(1).map(|record| record.bytes()).sum::<usize>() < scene.limits.page_bytes as usize
        );
        all.records.extend(page.records);
        if page.next.is_empty() {
            return (all, cursors);
        }
        assert!(page.next > request.after);
        cursors.push(page.next.clone());
        request.after = page.next;
    }
}

#[test]
fn pages_of_any_size_have_each_key_once_and_each_cursor_splits_them() {
    let mut scene = scattered(60);
    let whole = scene.page(request(&[SLOPPY])).unwrap().records;
    assert_eq!(whole.len(), 60);
    for page_bytes in [1, 100, 700] {
        scene.limits.page_bytes = page_bytes;
        let (all, cursors) = all_pages(&mut scene, request(&[SLOPPY]));
        assert_eq!(all.records, whole);
        for cursor in cursors {
            let (head, _) = all_pages(&mut scene, ScanRequest { until: cursor.clone(), ..request(&[SLOPPY]) });
            let (tail, _) = all_pages(&mut scene, ScanRequest { after: cursor, ..request(&[SLOPPY]) });
            assert_eq!([head.records, tail.records].concat(), whole);
        }
    }
}

#[test]
fn a_page_ends_after_a_few_reads_even_if_it_is_empty() {
    let mut scene = scattered(60);
    scene.limits = Limits { page_bytes: 100, reads: 2 };
    let (all, cursors) = all_pages(&mut scene, ScanRequest { prefix: "k59".into(), ..request(&[SLOPPY]) });
    assert_eq!(shown(&all), ["k59=v"]);
    assert!(cursors.len() > 2);
}

#[test]
fn known_records_are_not_sent_again() {
    let mut scene = scattered(10);
    let first = scene.page(ScanRequest { without_values: true, ..request(&[SLOPPY]) }).unwrap().records;
    for record in &first {
        assert!(
            record.values.is_empty() && scene.cluster.contexts().open(SLOPPY, &record.key, &record.context).is_ok()
        );
    }
    scene.store(0, None, record_key(SLOPPY, "k1"), state(1, &["v", "w"]));
    scene.store(0, None, record_key(SLOPPY, "k2"), state(1, &["v", ""]));
    let known = first.iter().map(|record| fingerprint(SLOPPY, record.digest)).collect();
    let page = scene.page(ScanRequest { known, ..request(&[SLOPPY]) }).unwrap();
    assert_eq!(shown(&page), ["k1=w"]);
    for (index, record) in first.iter().enumerate() {
        assert_eq!(page.is_unchanged(index), record.key != "k1" && record.key != "k2");
    }
}

#[test]
fn a_table_is_read_up_to_the_cursor_and_eventually_only_with_best_effort() {
    let mut keys = ["a", "b\0", "\0\u{1}"].map(|key| Key { partition_key: key.into(), sort_key: key.into() });
    keys.sort_by_key(cursor_of);
    assert!(keys.iter().all(|key| key_at(&cursor_of(key)).as_ref() == Some(key)));
    let begin = |coverage: Coverage| {
        let request = ScanRequest { coverage: coverage.into(), until: cursor_of(&keys[1]), ..request(&["table"]) };
        TableScan::new(request, TableId(1), Limits::default(), &Scene::new().cluster).unwrap()
    };
    assert_eq!(begin(Coverage::Unspecified).on_result(Err(Error::NoMajority)), Some(Err(Error::NoMajority)));
    let mut scan = begin(Coverage::BestEffort);
    assert!(scan.request().consistent && scan.on_result(Err(Error::NoMajority)).is_none());
    assert!(!scan.request().consistent);
    let items = keys.map(|key| (key, Item::new(LogPosition::default(), "v".into())));
    let page = scan.on_result(Ok(Response::Page { items: items.into(), end: false })).unwrap().unwrap();
    assert_eq!((page.records.len(), page.partial, page.next.len()), (2, true, 0));
}

#[test]
fn a_request_that_makes_no_sense_is_refused() {
    let mut scene = Scene::new();
    let good = || request(&[SLOPPY]);
    for bad in [
        request(&[]),
        request(&[SLOPPY, ""]),
        request(&[SLOPPY, "table"]),
        ScanRequest { partition: 16, ..good() },
        ScanRequest { partition: 1 << 16, ..good() },
        ScanRequest { coverage: 9, ..good() },
        ScanRequest { known: vec![0; KNOWN_MAX + 1], ..good() },
        ScanRequest { until: vec![0; 70_000].into(), ..good() },
        ScanRequest { partition: 4, after: record_key(SLOPPY, "a").as_bytes().clone(), ..good() },
    ] {
        assert_eq!(scene.page(bad).unwrap_err().code, ErrorCode::InvalidArgument);
    }
    assert_eq!(scene.page(request(&["other"])).unwrap_err().code, ErrorCode::UnknownBucket);
}

#[test]
fn damaged_messages_and_cursors_cause_no_panic() {
    let mut scene = scattered(5);
    scene.page(request(&[SLOPPY])).unwrap();
    let asked = scene.asked.clone();
    let epoch = scene.cluster.ring().epoch();
    for (at, byte) in (0..120).flat_map(|at| [0, 1, 3, 0xFF].map(|byte| (at, byte))) {
        let damage = |bytes: &[u8]| -> Vec<u8> {
            (0..).zip(bytes).map(|(place, old)| if place == at { byte } else { *old }).collect()
        };
        for (number, (node, wanted)) in (1..).zip(asked.clone()) {
            let bytes = damage(&NodeScanRequest { epoch, partition: PARTITION.0, wanted }.encode());
            key_at(&bytes[at.min(bytes.len())..]);
            if let Some(peer_request) = NodeScanRequest::decode(bytes.into()) {
                scene.ask(node, peer_request, |_| {});
            }
            let page = scene.page_with(ScanRequest { scan: 0, ..request(&[SLOPPY]) }, |scene, response| {
                if scene.asked.len() == number {
                    *response = damage(response);
                }
            });
            assert!(page.iter().flat_map(|page| &page.records).all(|record| record.values == ["v"]));
        }
    }
}
