//! Which nodes a page reads, and which it can do without.

use std::sync::Arc;

use dynamo_bucket_requests::Availability;
use dynamo_engine::{Batch, Engine, MemoryEngine, Space};
use dynamo_store::{Core, CoreSettings, Identity, LEAF_NOTES, OpenFacts};
use dynamo_wire::v1::{Coverage, ErrorCode};

use super::*;

fn with(coverage: Coverage) -> ScanRequest {
    ScanRequest { coverage: coverage.into(), ..request(&[SLOPPY]) }
}

fn fetch(scene: &Scene) -> NodeScanRequest {
    let wanted = ScanRequestKind::Fetch(vec![record_key(SLOPPY, "a").as_bytes().clone()]);
    NodeScanRequest { epoch: scene.cluster.ring().epoch(), partition: PARTITION.0, wanted }
}

fn pass_barrier(scene: &mut Scene) {
    scene.cluster.ring_config = scene.cluster.ring_config.raise_barrier(1).unwrap();
}

#[test]
fn a_page_merges_replicas_hints_and_former_replicas_by_the_mode_of_each_bucket() {
    let mut scene = Scene::new();
    for (bucket, key) in [(SLOPPY, "siblings"), (LATEST, "latest")] {
        scene.store(0, None, record_key(bucket, key), state(1, &["z"]));
        scene.store(2, None, record_key(bucket, key), state(2, &["x", "y"]));
    }
    scene.store(0, None, record_key(SLOPPY, "deleted"), state(1, &["old"]));
    scene.store(3, Some(0), record_key(SLOPPY, "deleted"), state(1, &["old", ""]));
    scene.store(4, None, record_key(SLOPPY, "surrendered"), state(1, &["v"]));
    scene.store(0, None, record_key(STRICT, "elsewhere"), state(1, &["v"]));
    let page = scene.page(request(&[SLOPPY, LATEST])).unwrap();
    assert_eq!(shown(&page), ["latest=y", "siblings=y,z", "surrendered=v"]);
}

#[test]
fn a_hint_is_found_whenever_it_is_delivered() {
    for (holder, moment) in [1, 3].into_iter().flat_map(|holder| (1..12).map(move |moment| (holder, moment))) {
        let mut scene = Scene::new();
        let key = record_key(SLOPPY, "a");
        let set = state(1, &["v"]);
        scene.store(holder, Some(0), key.clone(), set.clone());
        let page = scene.page_with(request(&[SLOPPY]), |scene, _| {
            if scene.asked.len() == moment {
                scene.store(0, None, key.clone(), set.clone());
                let target = scene.id(0);
                let digest = SiblingSet::digest(&set);
                scene.apply(holder, Op::DropHint { target, key: key.clone(), digest });
            }
        });
        assert_eq!(shown(&page.unwrap()), ["a=v"], "node {holder} delivers after answer {moment}");
    }
}

#[test]
fn a_state_travels_once_and_equal_replicas_read_nothing() {
    let mut scene = Scene::new();
    for (replicas, expected) in [(1..3, (0, 1)), (0..1, (2, 0))] {
        for replica in replicas {
            scene.store(replica, None, record_key(STRICT, "a"), state(1, &["v"]));
        }
        let mut same = 0;
        let page = scene.page_with(request(&[STRICT]), |_, response| {
            same += usize::from(NodeScanResponse::Same.encode() == *response)
        });
        assert_eq!(shown(&page.unwrap()), ["a=v"]);
        let fetches = scene.asked.iter().filter(|(_, wanted)| matches!(wanted, ScanRequestKind::Fetch(_))).count();
        assert_eq!((same, fetches), expected);
        assert!(!scene.was_asked(3) && !scene.was_asked(4));
    }
}

#[test]
fn the_coverage_decides_how_many_nodes_may_be_missing() {
    let mut scene = Scene::new();
    scene.node(1).connected = false;
    let page = scene.page(ScanRequest { scan: 2, ..request(&[SLOPPY]) }).unwrap();
    assert_eq!((page.partial, page.missing_nodes), (false, vec![format!("n{}", scene.id(1).0)]));
    assert!(scene.page(ScanRequest { scan: 2, ..with(Coverage::AllNodes) }).is_err());
    scene.node(4).connected = false;
    assert_eq!(scene.page(request(&[SLOPPY])).unwrap_err().code, ErrorCode::NotEnoughReplicas);
    assert!(!scene.page(request(&[STRICT])).unwrap().partial);
    assert!(scene.page(with(Coverage::BestEffort)).unwrap().partial);
    for replica in 0..3 {
        scene.node(replica).connected = false;
    }
    assert!(scene.page(with(Coverage::BestEffort)).is_err());
}

#[test]
fn a_survey_holds_for_one_scan_and_one_epoch() {
    let mut scene = Scene::new();
    let surveys = |scene: &mut Scene, scan| {
        scene.page(ScanRequest { scan, ..request(&[SLOPPY]) }).unwrap();
        scene.was_asked(4)
    };
    assert_eq!([1, 2, 1, 0, 0].map(|scan| surveys(&mut scene, scan)), [true, true, false, true, true]);
    pass_barrier(&mut scene);
    assert!(surveys(&mut scene, 1));
    for fallback in 3..5 {
        scene.node(fallback).connected = false;
    }
    assert!(scene.page(with(Coverage::AllNodes)).is_ok());
}

#[test]
fn a_silent_node_costs_one_timeout_and_is_asked_again_when_it_is_needed() {
    let mut scene = Scene::new();
    scene.node(1).connected = false;
    for _ in 0..5 {
        scene.page(request(&[SLOPPY])).unwrap();
    }
    assert_eq!(scene.cluster.now_us, TIMEOUT_US);
    scene.node(1).connected = true;
    scene.node(2).availability = Availability::Down;
    assert!(scene.page(request(&[SLOPPY])).unwrap().missing_nodes.is_empty());
    scene.page(ScanRequest { scan: 2, ..request(&[SLOPPY]) }).unwrap();
    assert!(!scene.was_asked(2));
}

#[test]
fn a_node_notices_a_seal_or_a_barrier_during_its_read() {
    let mut scene = Scene::new();
    let request = fetch(&scene);
    let epoch = scene.cluster.ring().epoch() + 1;
    let seal = Op::Fence { partitions: vec![PARTITION], epoch, watermark: 0 };
    let (response, _) = scene.ask(1, request.clone(), |scene| scene.apply(1, seal));
    assert!(matches!(response, NodeScanResponse::Found(found) if !found.complete));
    assert_eq!(scene.ask(2, request, pass_barrier).0, NodeScanResponse::OtherEpoch(epoch));
    let page = scene.page_with(with(Coverage::BestEffort), |scene, _| pass_barrier(scene));
    assert_eq!(page.unwrap_err().code, ErrorCode::NotReady);
}

#[test]
fn a_damaged_record_comes_from_another_replica_although_the_trees_are_equal() {
    let mut scene = Scene::new();
    let engine = Arc::new(MemoryEngine::new());
    let key = record_key(SLOPPY, "a");
    let identity = Identity { node: 1, incarnation: 1 };
    let tree_shape = Default::default();
    let settings = CoreSettings { identity, hints_bytes_max: 0, siblings_max: 1, tree_shape, leaf_notes: LEAF_NOTES };
    scene.node(0).store = Core::open(engine.clone(), settings, OpenFacts::NoFile).unwrap().0;
    for replica in 0..3 {
        scene.store(replica, None, key.clone(), state(1, &["v"]));
    }
    let mut damage = Batch::new();
    damage.put(Space::Data, key.as_bytes().clone(), Bytes::new());
    engine.commit(damage).unwrap();
    let page = scene.page(request(&[SLOPPY])).unwrap();
    assert_eq!((shown(&page), page.missing_nodes.len()), (vec!["a=v".to_owned()], 1));
    assert_eq!(scene.ask(0, fetch(&scene), |_| {}).1, [key]);
}
