//! Regions with their replicators: streams, a region that stays away, and the API's refusals. The simulator has the
//! random faults.

mod completeness;
mod deletion;
mod expiry;
mod rejoin;
mod relay;
mod settings;
mod standby;

use std::{
    array,
    task::{Context, Waker},
};

use bytes::Bytes;
use dynamo_dynamodb_server::{Backend, BoxFuture, regions};
use dynamo_item::{Action, Error, Request, transaction::Step};
use dynamo_table_layer::regions::{
    Event,
    calls::{LinkCall, LocalCall},
    receiving::AdmitAll,
    replicator::{ReplicatorHost, Route, Settings, replicate},
};
use dynamo_table_layer::{DatabaseError, definition::Definition};
use futures_util::FutureExt;
use parking_lot::Mutex;

use crate::{
    memory::START_SECONDS,
    recovery::log_bytes,
    streams::{follow, follower, item, streamed, values},
    support::{Json, Node, json, key, with},
};

const NAMES: [&str; 3] = ["eu", "us", "ap"];
const DAY_MS: u64 = 24 * 3600 * 1000;

#[derive(Default)]
struct Faults {
    /// The links that fail.
    cuts: Vec<(&'static str, &'static str)>,
    /// The region whose replicator is about to restart.
    restart: Option<&'static str>,
    /// The region whose heartbeats are those of a release before 0.5.
    too_old: Option<&'static str>,
}

struct Side<'a> {
    name: &'static str,
    own: &'a Node,
    all: &'a [Node],
    faults: &'a Mutex<Faults>,
}

impl ReplicatorHost for Side<'_> {
    fn local(&self, _: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>> {
        let response = regions::serve_local(&self.own.api.database, self.own.memory(), call);
        response.map(|response| response.map_err(|error| error.to_string())).boxed()
    }

    fn remote(&self, region: &str, mut call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>> {
        if self.faults.lock().cuts.contains(&(self.name, region)) {
            return async { Err("it is cut".to_owned()) }.boxed();
        }
        if let LinkCall::Heartbeat(heartbeat) = &mut call
            && self.faults.lock().too_old == Some(self.name)
        {
            for table in heartbeat.0.tables.iter_mut().flatten() {
                table.setting_times = None;
            }
        }
        let other = &self.all[NAMES.iter().position(|name| *name == region).unwrap()];
        let response = regions::serve_link(&other.api, other.memory(), call, &AdmitAll, &drop);
        response.map(|response| response.map_err(|error| error.to_string())).boxed()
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

    fn log(&self, _: &str) {}
}

fn update(verb: &str, region: &str) -> Json {
    json!({"ReplicaUpdates": [{verb: {"RegionName": region}}]})
}

/// Cuts eu and us apart.
fn cut(faults: &Mutex<Faults>) {
    faults.lock().cuts = vec![("eu", "us"), ("us", "eu")];
}

fn status(node: &Node) -> regions::RegionStatus {
    node.run(|database, backend| regions::status(database, backend).boxed()).unwrap()
}

fn switch_ttl(node: &Node, is_on: bool) {
    node.ok("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": is_on, "AttributeName": "until"}}));
}

/// Notes that the table was given a policy, and ignores it.
fn ignore_policy(node: &Node) {
    fn note(table: &mut Definition) -> Result<(), DatabaseError> {
        table.extensions.has_ignored_policy = true;
        Ok(())
    }
    node.run(|database, backend| database.catalog.change(backend, "things", &note).boxed()).unwrap();
}

/// An item that expires so many seconds after the start of the test. Two regions take 16 seconds to set up.
fn lease(name: &str, seconds: i64) -> Json {
    with(key(name, 0), json!({"until": {"N": START_SECONDS.saturating_add_signed(seconds).to_string()}}))
}

/// Runs a test with the table in the first regions. It gets the faults, and a function that lets seconds pass.
fn in_regions<const N: usize>(test: impl FnOnce([&Node; N], &Mutex<Faults>, &mut dyn FnMut(u64))) {
    let all = array::from_fn(|at| if at == 0 { streamed("NEW_IMAGE").0 } else { Node::empty() });
    all[0].put(item("old", 0, 1));
    linked(all, |all: [&Node; N], faults, pass| {
        for (at, name) in NAMES[1..N].iter().enumerate() {
            all[0].ok("UpdateTable", update("Create", name));
            pass(12);
            let replicas = all[0].ok("DescribeTable", json!({}))["Table"]["Replicas"].take();
            assert!((0..=at).all(|other| replicas[other]["ReplicaStatus"] == "ACTIVE"), "{replicas}");
        }
        test(all, faults, pass);
    });
}

/// Runs a test with these clusters as linked regions, which share no table yet.
fn linked<const N: usize>(all: [Node; N], test: impl FnOnce([&Node; N], &Mutex<Faults>, &mut dyn FnMut(u64))) {
    let faults = &Mutex::default();
    let sides: [Side; N] = array::from_fn(|at| Side { name: NAMES[at], own: &all[at], all: &all, faults });
    let links = |own| NAMES[..N].iter().filter(move |name| **name != own).map(|&name| (name.into(), name.into()));
    let settings = sides.each_ref().map(|side| Settings::new(side.name.into(), links(side.name).collect()));
    let start = |at: usize| replicate(&settings[at], &sides[at]).boxed();
    let mut loops: [_; N] = array::from_fn(|at| (start(at), all[at].api.database.run_delivery(all[at].memory())));
    let mut pass = |seconds: u64| {
        for _ in 0..seconds * 4 {
            for (at, (replicator, indexes)) in loops.iter_mut().enumerate() {
                if faults.lock().restart.take_if(|name| *name == NAMES[at]).is_some() {
                    *replicator = start(at);
                }
                // With two links it has so many loops that one poll reaches only two of them.
                for _ in 0..if N > 2 { 25 } else { 1 } {
                    assert!(replicator.poll_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
                }
                all[at].go_on(indexes, 250);
            }
        }
    };
    pass(4);
    test(all.each_ref(), faults, &mut pass);
}

#[test]
fn a_stream_has_the_writes_of_all_regions_and_none_that_changed_nothing() {
    in_regions(|[eu, us], _, pass| {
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
fn an_encrypted_table_gets_a_replica_only_on_encrypted_volumes() {
    let mut all = [streamed("NEW_IMAGE").0, Node::empty(), Node::empty()];
    all[0].api.declared.volumes_encrypted = true;
    all[1].api.declared.volumes_encrypted = true;
    linked(all, |[eu, us, ap], _, pass| {
        eu.ok("UpdateTable", json!({"SSESpecification": {"Enabled": true}}));
        for region in ["us", "ap"] {
            eu.ok("UpdateTable", update("Create", region));
            pass(12);
        }
        assert_eq!(us.ok("DescribeTable", json!({}))["Table"]["SSEDescription"]["Status"], "ENABLED");
        assert_eq!(ap.ok("ListTables", json!({}))["TableNames"], json!([]));
        let refused = eu.ok("DescribeTable", json!({}))["Table"]["Replicas"][1].take();
        assert_eq!(refused["ReplicaStatus"], "CREATION_FAILED");
        assert!(refused["ReplicaStatusDescription"].as_str().unwrap().contains("ap does not declare"), "{refused}");
    });
}

#[test]
fn a_region_before_0_5_is_refused_with_advice_and_sends_its_writes_after_its_upgrade() {
    in_regions(|[eu, us], faults, pass| {
        faults.lock().too_old = Some("us");
        pass(3);
        us.put(item("old", 0, 2));
        pass(15);
        assert_eq!(eu.get(key("old", 0)), item("old", 0, 1));
        let problem = status(us).site.unwrap().links[0].tables[0].problem.clone().unwrap();
        assert!(problem.contains("upgrade the nodes and the replicator of us to 0.5"), "{problem}");
        faults.lock().too_old = None;
        pass(5);
        assert_eq!(eu.get(key("old", 0)), item("old", 0, 2));
    });
}

#[test]
fn a_region_that_stays_away_fills_no_disk_and_holds_up_no_write_and_then_catches_up() {
    in_regions(|[eu, us], faults, pass| {
        cut(faults);
        eu.state().log_bytes_max = Some(1 << 20);
        eu.ok("DeleteItem", json!({"Key": key("old", 0)}));
        let large = |sort| with(key("large", sort), json!({"fill": {"S": "x".repeat(300_000)}}));
        for sort in 0..8 {
            eu.put(large(sort));
        }
        pass(2);
        assert!(log_bytes(eu) > 2 << 20);
        pass(60);
        assert!(log_bytes(eu) < 1 << 20);
        // Longer than a tombstone stays when all regions have it.
        for node in [eu, us] {
            node.state().now_ms += 7 * DAY_MS;
        }
        pass(15);
        faults.lock().cuts.clear();
        pass(15);
        for node in [eu, us] {
            assert_eq!((node.get(key("old", 0)), node.get(key("large", 7))), (Json::Null, large(7)));
        }
    });
}

#[test]
fn a_transaction_whose_lock_ends_days_later_loses_to_a_write_in_between() {
    in_regions(|[eu, us], _, pass| {
        let unlocks = |request: &Request| match &request.action {
            Action::Transact(step) => matches!(**step, Step::Unlock { .. }),
            _ => false,
        };
        eu.state().sabotage = Some((unlocks, Error::NoMajority, false));
        let puts = ["old", "new"].map(|name| json!({"Put": {"TableName": "things", "Item": item(name, 0, 2)}}));
        eu.ok("TransactWriteItems", json!({"TransactItems": puts}));
        pass(1);
        us.put(item("old", 0, 3));
        // The rounds would promise more than both times.
        for node in [eu, us] {
            node.state().now_ms += 2 * DAY_MS;
        }
        pass(15);
        eu.state().sabotage = None;
        pass(15);
        for node in [eu, us] {
            assert_eq!([node.get(key("old", 0)), node.get(key("new", 0))], [item("old", 0, 3), item("new", 0, 2)]);
        }
    });
}

#[test]
fn a_sender_notices_older_disks_in_a_region_that_cannot_notice_them_itself() {
    in_regions(|[eu, us], faults, pass| {
        faults.lock().cuts = vec![("us", "eu")];
        pass(2);
        let snapshot = us.state().items.clone();
        eu.put(item("old", 0, 2));
        pass(15);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 2));
        us.state().items = snapshot;
        faults.lock().restart = Some("us");
        pass(15);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 2));
    });
}

#[test]
fn a_comparison_waits_for_the_writes_of_a_third_region() {
    in_regions(|[eu, _, ap], faults, pass| {
        let differences =
            || status(eu).site.unwrap().link("us").unwrap().tables[0].check.as_ref().map(|check| check.differences);
        faults.lock().cuts = vec![("ap", "us")];
        ap.put(item("old", 0, 2));
        pass(2);
        eu.run(|database, backend| regions::apply_admin_event(database, backend, "things", &Event::Check).boxed())
            .unwrap();
        pass(50);
        assert_eq!(differences(), None);
        faults.lock().cuts.clear();
        pass(40);
        assert_eq!(differences(), Some(0));
    });
}

#[test]
fn wrong_updates_are_refused_and_a_region_that_disassociates_keeps_its_table() {
    in_regions(|[eu, us], _, pass| {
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

#[test]
fn both_regions_delete_the_entries_of_a_backlog_bit_by_bit() {
    in_regions(|regions @ [eu, _], _, pass| {
        for number in 0..1200 {
            eu.put(item(&format!("key-{}", number % 12), number, 1));
        }
        let sizes = Vec::from_iter((0..25).map(|_| {
            pass(1);
            regions.map(log_bytes)
        }));
        for at in 0..2 {
            let full = sizes.iter().map(|both| both[at]).max().unwrap();
            assert!(sizes.windows(2).all(|pair| pair[0][at] < pair[1][at] + full / 2), "{sizes:?}");
            assert!(sizes[24][at] < full / 4, "{sizes:?}");
        }
    });
}

#[test]
fn one_of_two_replicators_works_and_the_other_takes_over_when_it_stalls() {
    let all = [Node::empty(), Node::empty()];
    let faults = &Mutex::default();
    let side = Side { name: "eu", own: &all[0], all: &all, faults };
    let settings = [1, 2].map(|number| Settings { process: Some(number), ..Settings::new("eu".into(), [].into()) });
    let mut replicators = settings.each_ref().map(|settings| replicate(settings, &side).boxed());
    let mut indexes = all[0].api.database.run_delivery(all[0].memory());
    // The processes that have reported in each of these seconds.
    let mut reporters = |running: &[usize], seconds: u64| {
        let mut seen = Vec::new();
        for _ in 0..seconds * 4 {
            for at in running {
                assert!(replicators[*at].poll_unpin(&mut Context::from_waker(Waker::noop())).is_pending());
                seen.extend(status(&all[0]).site.and_then(|site| site.process));
            }
            all[0].go_on(&mut indexes, 250);
        }
        seen.dedup();
        seen
    };
    assert_eq!(reporters(&[0, 1], 30), [1]);
    assert_eq!(reporters(&[1], 6), [1]);
    assert_eq!(reporters(&[1], 5), [1, 2]);
    assert_eq!(reporters(&[0, 1], 30), [2], "the first one wakes, and stands by");
    assert_eq!(reporters(&[0], 11), [2, 1]);
}
