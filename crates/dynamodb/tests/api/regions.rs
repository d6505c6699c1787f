//! Two regions with their replicators: streams, a region that stays away, and the API's refusals. The simulator has the
//! faults.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    task::{Context, Waker},
};

use bytes::Bytes;
use dynamo_database::regions::{
    calls::{LinkCall, LocalCall},
    replicator::{Route, Settings, Surroundings, replicate},
};
use dynamo_dynamodb::{Backend, BoxFuture, regions};
use futures_util::FutureExt;

use crate::{
    recovery::log_bytes,
    streams::{follow, follower, item, streamed, values},
    support::{Json, Node, json, key, with},
};

struct Side<'a> {
    own: &'a Node,
    other: &'a Node,
    is_cut: &'a AtomicBool,
}

impl Surroundings for Side<'_> {
    fn local(&self, _: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>> {
        let answer = regions::serve_local(&self.own.api.database, self.own.memory(), call);
        answer.map(|answer| answer.map_err(|error| error.to_string())).boxed()
    }

    fn remote(&self, _: &str, call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>> {
        if self.is_cut.load(Ordering::Relaxed) {
            return async { Err("it is cut".to_owned()) }.boxed();
        }
        let answer = regions::serve_link(&self.other.api, self.other.memory(), call, &drop);
        answer.map(|answer| answer.map_err(|error| error.to_string())).boxed()
    }

    fn nodes(&self) -> usize {
        1
    }

    fn expires_ms(&self, _: &str) -> Option<u64> {
        None
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        self.own.memory().sleep(ms)
    }

    fn now_ms(&self) -> u64 {
        self.own.memory().now_ms()
    }

    fn tell(&self, _: &str) {}
}

fn update(verb: &str, region: &str) -> Json {
    json!({"ReplicaUpdates": [{verb: {"RegionName": region}}]})
}

/// Runs a test with the table in `eu` and `us`. It gets the switch of the cut, and a function that lets seconds pass.
fn in_two_regions(test: impl FnOnce([&Node; 2], &AtomicBool, &mut dyn FnMut(u64))) {
    let (eu, us, is_cut) = (streamed("NEW_IMAGE").0, Node::empty(), &AtomicBool::new(false));
    let setting = |own: &str, other: &str| Settings::new(own.into(), [(other.into(), other.into())].into());
    let (settings, nodes) = ([setting("eu", "us"), setting("us", "eu")], [&eu, &us]);
    let sides = [0, 1].map(|at| Side { own: nodes[at], other: nodes[1 - at], is_cut });
    let indexes = |at: usize| nodes[at].api.database.keep_indexes(nodes[at].memory());
    let mut loops = [0, 1].map(|at| (replicate(&settings[at], &sides[at]).boxed(), indexes(at)));
    let mut pass = |seconds: u64| {
        for _ in 0..seconds * 4 {
            for (node, (replicator, indexes)) in nodes.iter().zip(&mut loops) {
                assert!(replicator.poll_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
                node.go_on(indexes, 250);
            }
        }
    };
    eu.put(item("old", 0, 1));
    pass(4);
    eu.ok("UpdateTable", update("Create", "us"));
    pass(12);
    assert_eq!(eu.ok("DescribeTable", json!({}))["Table"]["Replicas"][0]["ReplicaStatus"], "ACTIVE");
    test(nodes, is_cut, &mut pass);
}

#[test]
fn a_stream_has_the_writes_of_all_regions_and_none_that_changed_nothing() {
    in_two_regions(|[eu, us], _, pass| {
        for (node, value) in [(eu, 2), (us, 3), (eu, 3)] {
            node.put(item("old", 0, value));
            node.ok("DeleteItem", json!({"Key": key("missing", 0)}));
            pass(2);
        }
        for node in [eu, us] {
            assert_eq!(values(&follow(node, &mut follower()).unwrap().0), [1, 2, 3]);
        }
    });
}

#[test]
fn a_region_that_stays_away_fills_no_disk_and_holds_up_no_write_and_then_catches_up() {
    in_two_regions(|[eu, us], is_cut, pass| {
        is_cut.store(true, Ordering::Relaxed);
        eu.state().log_bytes_max = Some(1 << 20);
        eu.ok("DeleteItem", json!({"Key": key("old", 0)}));
        let large = |sort| with(key("large", sort), json!({"fill": {"S": "x".repeat(300_000)}}));
        (0..8).for_each(|sort| eu.put(large(sort)));
        pass(2);
        assert!(log_bytes(eu) > 2 << 20);
        pass(60);
        assert!(log_bytes(eu) < 1 << 20);
        // Longer than a tombstone stays when all regions have it.
        for node in [eu, us] {
            node.state().now_ms += 7 * 24 * 3600 * 1000;
        }
        pass(15);
        is_cut.store(false, Ordering::Relaxed);
        pass(15);
        for node in [eu, us] {
            assert_eq!((node.get(key("old", 0)), node.get(key("large", 7))), (Json::Null, large(7)));
        }
    });
}

#[test]
fn wrong_updates_are_refused_and_a_region_that_disassociates_keeps_its_table() {
    in_two_regions(|[eu, us], _, pass| {
        for (parameters, words) in [
            (update("Create", "ap"), "no link to ap"),
            (update("Create", "us"), "already exists"),
            (update("Create", "No Name"), "small letters"),
            (update("Delete", "ap"), "was not found"),
            (update("Delete", "eu"), "DeleteTable"),
            (update("Disassociate", "eu"), "protected"),
            (with(update("Create", "ap"), json!({"MultiRegionConsistency": "STRONG"})), "not supported"),
        ] {
            eu.refuses("UpdateTable", parameters, words);
        }
        us.ok("UpdateTable", json!({"DisassociationProtectionEnabled": false}));
        us.put(item("last", 0, 2));
        us.ok("UpdateTable", update("Disassociate", "us"));
        pass(15);
        us.put(item("separate", 0, 3));
        pass(2);
        assert_eq!((eu.get(key("last", 0)), eu.get(key("separate", 0))), (item("last", 0, 2), Json::Null));
        for node in [eu, us] {
            assert_eq!(node.ok("DescribeTable", json!({}))["Table"]["Replicas"], Json::Null);
        }
    });
}
