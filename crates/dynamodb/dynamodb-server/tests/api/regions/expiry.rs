//! Regions disagree on whether an item has expired.

use dynamo_dynamodb_server::regions::serve_link;
use dynamo_item::region::Version;
use dynamo_table_layer::regions::{
    calls::{Batch, LinkCall},
    receiving::AdmitAll,
};
use dynamo_test_long::long;
use futures_util::FutureExt;

use super::{DAY_MS, cut, in_regions, lease, status, switch_ttl};
use crate::{
    streams::{follow, follower, item},
    support::{Json, Node, json, key},
};

/// What the stream has behind the record of the first item.
fn events(node: &Node) -> Json {
    follow(node, &mut follower()).unwrap().0[1..].iter().map(|record| record["eventName"].clone()).collect()
}

#[test]
fn a_clock_that_is_ahead_deletes_nothing_elsewhere_and_its_correction_brings_the_items_back() {
    in_regions(|[eu, us], faults, pass| {
        switch_ttl(eu, true);
        let session = lease("session", 7 * 86_400);
        eu.put(session.clone());
        pass(4);
        us.state().clock_error_ms = 30 * DAY_MS;
        pass(25);
        assert_eq!(us.get(key("session", 0)), Json::Null);
        assert_eq!(eu.get(key("session", 0)), session);
        assert_eq!(events(eu), json!(["INSERT"]));

        us.state().clock_error_ms = 0;
        pass(15);
        assert_eq!(us.get(key("session", 0)), session);
        assert_eq!(status(us).site.unwrap().links[0].tables[0].ahead_ms.div_ceil(DAY_MS), 30);

        cut(faults);
        us.put(item("both", 0, 1));
        pass(1);
        eu.put(item("both", 0, 2));
        faults.lock().cuts.clear();
        pass(5);
        for node in [eu, us] {
            assert_eq!(node.get(key("both", 0)), item("both", 0, 2));
        }
    });
}

#[test]
fn a_clock_that_is_behind_brings_no_expired_item_back() {
    for (behind_ms, in_us) in [(3_600_000_u64, json!(["INSERT"])), (4500, json!(["INSERT", "REMOVE"]))] {
        in_regions(|[eu, us], _, pass| {
            eu.state().clock_error_ms = behind_ms;
            switch_ttl(eu, true);
            pass(4);
            eu.put(lease("session", 35 + behind_ms.cast_signed() / 1000));
            pass(30);
            assert_eq!(events(eu), json!(["INSERT", "REMOVE"]));
            assert_eq!(events(us), in_us);
        });
    }
}

#[test]
fn a_region_gets_back_the_items_that_it_has_expired_after_another_one_switched_ttl_off() {
    in_regions(|[eu, us], faults, pass| {
        switch_ttl(eu, true);
        let session = lease("session", 35);
        eu.put(session.clone());
        pass(4);
        cut(faults);
        switch_ttl(eu, false);
        pass(25);
        assert_eq!(us.get(key("session", 0)), Json::Null);
        faults.lock().cuts.clear();
        pass(15);
        assert_eq!(us.get(key("session", 0)), session);
        assert_eq!(events(eu), json!(["INSERT"]));
    });
}

#[test]
fn a_revival_whose_tombstone_is_gone_brings_the_item_back_by_a_copy() {
    in_regions(|[_, us], _, pass| {
        pass(30);
        let table = us.run(|database, backend| database.catalog.read(backend, "things").boxed()).unwrap().unwrap();
        let membership = &table.definition.global.as_ref().unwrap().membership;
        let taken = us.state().items.iter_mut().filter(|(id, _)| id.1 == table.id).find_map(|(_, all)| all.pop_first());
        let (stored_key, stored) = taken.unwrap();
        let mut revival = Version::of_item(stored_key, stored);
        revival.write_timestamp.kept_us += 1;
        let name = ("things".to_owned(), membership.id);
        let call = LinkCall::Receive(vec![Batch {
            table: name,
            generation: membership.generation(),
            versions: vec![revival],
        }]);
        us.run(|_, backend| serve_link(&us.api, backend, call, &AdmitAll, &drop)).unwrap();
        assert_eq!(us.get(key("old", 0)), Json::Null, "it lies below the low watermark");
        pass(15);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 1));
    });
}

#[long]
#[test]
fn a_new_leader_also_drops_the_old_tombstones_that_its_first_pass_has_left_out() {
    in_regions(|regions @ [eu, _], _, pass| {
        let table = eu.run(|database, backend| database.catalog.read(backend, "things").boxed()).unwrap().unwrap();
        let tombstones = |node: &Node| -> usize {
            node.state().items.iter().filter(|(id, _)| id.1 == table.id.tombstones()).map(|(_, all)| all.len()).sum()
        };
        for sort in 0..5000 {
            eu.put(key("a", sort));
            eu.ok("DeleteItem", json!({"Key": key("a", sort)}));
        }
        pass(30);
        assert_eq!(tombstones(eu), 5000);
        for node in regions {
            node.state().now_ms += 2 * DAY_MS;
        }
        assert!((0..200).any(|_| {
            eu.state().ballot.number += 1;
            pass(5);
            tombstones(eu) < 5000
        }));
        pass(20);
        assert_eq!(tombstones(eu), 0);
    });
}
