//! What the status says about the writes that a region lacks.

use dynamo_item::{Action, Error, Request, region::RegionStep, transaction::Step};
use dynamo_table_layer::{regions::Completeness, streams::approximate_now_ms};

use super::{DAY_MS, cut, in_regions, status};
use crate::{
    streams::item,
    support::{Node, json, key},
};

fn from_eu(us: &Node) -> Completeness {
    status(us).tables[0].received["eu"]
}

fn lag_ms(eu: &Node) -> u64 {
    status(eu).site.unwrap().links[0].tables[0].lag_ms
}

#[test]
fn an_outage_shows_on_both_sides_through_restarts_and_until_the_copy_has_arrived() {
    in_regions(|[eu, us], faults, pass| {
        assert!(matches!(from_eu(us), Completeness::Current(_)));
        cut(faults);
        let written_ms = approximate_now_ms(us.memory());
        eu.put(item("old", 0, 2));
        pass(85);
        for name in ["eu", "us"] {
            faults.lock().restart = Some(name);
            pass(3);
        }
        assert!(matches!(from_eu(us), Completeness::Behind(ms) if (written_ms - 20_000..written_ms).contains(&ms)));
        assert!((85_000..95_000).contains(&lag_ms(eu)), "{}", lag_ms(eu));

        // The log drops the write, and the copy does not get through.
        for node in [eu, us] {
            node.state().now_ms += 3 * DAY_MS;
        }
        pass(75);
        let receives = |request: &Request| match &request.action {
            Action::Region(step) => matches!(**step, RegionStep::Receive { .. }),
            _ => false,
        };
        us.state().sabotage = Some((receives, Error::NoMajority, false));
        faults.lock().cuts.clear();
        pass(15);
        assert_eq!(from_eu(us), Completeness::Unknown);
        assert!(lag_ms(eu) > 3 * DAY_MS);

        us.state().sabotage = None;
        pass(15);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 2));
        assert!(matches!(from_eu(us), Completeness::Current(_)));
        assert_eq!(lag_ms(eu), 0);
    });
}

#[test]
fn neither_the_senders_clock_nor_a_lock_makes_a_region_look_complete() {
    in_regions(|[eu, us], _, pass| {
        eu.state().clock_error_ms = 3000;
        let unlocks = |request: &Request| match &request.action {
            Action::Transact(step) => matches!(**step, Step::Unlock { .. }),
            _ => false,
        };
        eu.state().sabotage = Some((unlocks, Error::NoMajority, false));
        let puts = ["old", "new"].map(|name| json!({"Put": {"TableName": "things", "Item": item(name, 0, 2)}}));
        eu.ok("TransactWriteItems", json!({"TransactItems": puts}));
        let written_ms = approximate_now_ms(us.memory());
        pass(30);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 1));
        assert!(from_eu(us).until_ms().unwrap() <= written_ms);
        eu.state().sabotage = None;
        pass(25);
        assert!(from_eu(us).until_ms().unwrap() > written_ms);
    });
}
