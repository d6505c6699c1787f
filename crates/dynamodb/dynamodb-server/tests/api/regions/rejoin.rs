//! Tables that split, and the two ways out.

use dynamo_dynamodb_server::{
    portable,
    regions::{ProblemKind, RejoinCall},
};
use dynamo_item::{codec::Codec, log::LogAction};
use dynamo_table_layer::regions::{
    SplitCause,
    former::{DifferenceKind, DifferenceKind::*, Differences, FormerCursor},
};

use super::{deletion::remove_by_force, *};

fn call(node: &Node, call: RejoinCall) -> Result<Bytes, String> {
    node.run(|database, backend| regions::serve_rejoin(database, backend, "things", call))
        .map_err(|why| why.to_string())
}

/// The replicators run while the node waits for the other regions.
fn beside<T>(mut future: BoxFuture<'_, T>, pass: &mut dyn FnMut(u64)) -> T {
    loop {
        match (&mut future).now_or_never() {
            Some(result) => return result,
            None => pass(1),
        }
    }
}

fn begin(node: &Node, pass: &mut dyn FnMut(u64)) -> Result<Bytes, String> {
    let call = regions::serve_rejoin(&node.api.database, node.memory(), "things", RejoinCall::Begin { from: None });
    beside(call, pass).map_err(|why| why.to_string())
}

/// Returns the items that differ, and deletes the former copies.
fn save(node: &Node) -> Vec<(DifferenceKind, Json)> {
    let mut saved = Vec::new();
    for former in status(node).tables[0].former.clone() {
        let mut next = Some(FormerCursor::default());
        while let Some(cursor) = next {
            let page = Differences::decode(call(node, RejoinCall::Compare { former, cursor }).unwrap()).unwrap();
            for difference in page.list {
                let mut line = Vec::new();
                portable::item_to_json(&difference.value, &mut line).unwrap();
                saved.push((difference.kind, serde_json::from_slice::<Json>(&line).unwrap()["Item"].take()));
            }
            next = page.next;
        }
        call(node, RejoinCall::Release(former)).unwrap();
    }
    saved.sort_by_key(|(kind, _)| *kind);
    saved
}

fn rejoin(node: &Node, pass: &mut dyn FnMut(u64)) -> Vec<(DifferenceKind, Json)> {
    begin(node, pass).unwrap();
    pass(15);
    assert_eq!(first_problem(node), Some(ProblemKind::RejoinUnfinished));
    save(node)
}

fn cause(node: &Node) -> Option<SplitCause> {
    Some(status(node).tables.first()?.split?.cause)
}

fn first_problem(node: &Node) -> Option<ProblemKind> {
    status(node).problems().first().map(|problem| problem.reason)
}

fn delete(node: &Node, name: &str) {
    node.ok("DeleteItem", json!({"Key": key(name, 0)}));
}

fn backed_up(node: &Node) -> portable::PortableTable {
    node.run(|_, backend| portable::tables(backend).boxed()).unwrap().remove(0)
}

fn wipe(node: &Node) {
    node.state().items.clear();
    node.api.database.catalog.forget("things");
}

/// Lets us go back to a snapshot, after eu has deleted the item `old` and so much time has passed.
fn go_back([eu, us]: [&Node; 2], by_ms: u64, pass: &mut dyn FnMut(u64)) {
    let snapshot = us.state().items.clone();
    delete(eu, "old");
    pass(15);
    for node in [eu, us] {
        node.state().now_ms += by_ms;
    }
    pass(150);
    us.state().items = snapshot;
}

#[test]
fn old_disks_bring_no_item_back_and_stay_closed_until_they_rejoin() {
    // The first snapshot is from before the table's first floor.
    for (age_s, restarts) in [(0, true), (30, true), (30, false)] {
        in_regions(|[eu, us], faults, pass| {
            pass(age_s);
            go_back([eu, us], 3 * DAY_MS, pass);
            faults.lock().restart = restarts.then_some("us");
            pass(30);
            assert_eq!(eu.get(key("old", 0)), Json::Null);
            assert_eq!((cause(us), first_problem(eu)), (Some(SplitCause::OldDisks), Some(ProblemKind::ReplicaSplit)));
            us.refuses("GetItem", json!({"Key": key("old", 0)}), "dynamo region rejoin");

            assert_eq!(rejoin(us, pass), [(Missing, item("old", 0, 1))]);
            for node in [eu, us] {
                assert_eq!((node.get(key("old", 0)), first_problem(node)), (Json::Null, None));
            }
        });
    }
}

#[test]
fn a_rejoin_does_not_hide_an_ignored_policy() {
    in_regions(|[eu, us], _, pass| {
        ignore_policy(us);
        pass(30);
        go_back([eu, us], 3 * DAY_MS, pass);
        pass(30);
        rejoin(us, pass);
        let is_ignored = |node: &Node| node.ok("DescribeTable", json!({}))["Table"]["ResourcePolicyIsIgnored"].take();
        assert_eq!([is_ignored(eu), is_ignored(us)], [Json::Null, json!(true)]);
    });
}

#[test]
fn disks_that_are_only_hours_old_catch_up_by_themselves() {
    in_regions(|[eu, us], _, pass| {
        pass(30);
        go_back([eu, us], DAY_MS / 3, pass);
        pass(30);
        for node in [eu, us] {
            assert_eq!((node.get(key("old", 0)), first_problem(node)), (Json::Null, None));
        }
    });
}

#[test]
fn a_removed_region_rejoins_with_its_own_settings_and_saves_each_kind_of_difference() {
    in_regions(|[eu, us], faults, pass| {
        eu.put(item("same", 0, 1));
        us.ok("UpdateTable", json!({"DeletionProtectionEnabled": true}));
        assert!(begin(us, pass).unwrap_err().contains("needs no rejoin"));
        cut(faults);
        us.put(item("unsent", 0, 2));
        us.put(item("both", 0, 3));
        delete(us, "old");
        pass(10);
        eu.put(item("both", 0, 4));
        remove_by_force(eu, "us");
        assert!(begin(us, pass).unwrap_err().contains("eu: it is cut"));
        faults.lock().cuts.clear();
        pass(5);
        assert_eq!(cause(us), Some(SplitCause::Removed));
        switch_ttl(us, true);

        let expected = [(Newer, item("unsent", 0, 2)), (Replaced, item("both", 0, 3)), (Deleted, item("old", 0, 1))];
        assert_eq!(rejoin(us, pass), expected);
        let table = us.ok("DescribeTable", json!({}))["Table"].take();
        assert_eq!(table["DeletionProtectionEnabled"], true);
        assert_eq!(table["StreamSpecification"]["StreamViewType"], "NEW_IMAGE");
        for node in [eu, us] {
            assert!(!backed_up(node).definition.contains("TimeToLive"));
            assert_eq!((node.get(key("both", 0)), node.get(key("unsent", 0))), (item("both", 0, 4), Json::Null));
        }
    });
}

#[test]
fn a_restored_table_is_reported_on_both_sides_and_only_its_later_writes_count_as_newer() {
    for knows_regions in [true, false] {
        in_regions(|[eu, us], faults, pass| {
            let mut backup = backed_up(us);
            assert_eq!(backup.regions, ["eu", "us"]);
            backup.regions.retain(|_| knows_regions);
            eu.put(item("old", 0, 2));
            wipe(us);
            for regions in [&[][..], &backup.regions] {
                beside(
                    portable::create(&us.api.database, us.memory(), "things", &backup.definition, regions).boxed(),
                    &mut |_| {},
                )
                .unwrap();
                us.put(item("old", 0, 1));
            }
            cut(faults);
            pass(5);
            assert_eq!(cause(us).is_some(), knows_regions);
            faults.lock().cuts.clear();
            pass(15);
            assert_eq!((cause(us), first_problem(eu)), (Some(SplitCause::Restored), Some(ProblemKind::ReplicaSplit)));
            us.put(item("new", 0, 3));
            assert_eq!(rejoin(us, pass), [(Newer, item("new", 0, 3)), (Replaced, item("old", 0, 1))]);
        });
    }
}

#[test]
fn a_rejoin_that_loses_its_source_stays_closed_and_keeps_the_former_copy() {
    in_regions(|[eu, us], faults, pass| {
        remove_by_force(eu, "us");
        pass(5);
        // Large items take several pages.
        for sort in 0..12 {
            us.put(with(key("large", sort), json!({"fill": {"S": "x".repeat(300_000)}})));
        }
        begin(us, pass).unwrap();
        cut(faults);
        remove_by_force(us, "eu");
        pass(5);
        assert!(cause(us) == Some(SplitCause::Partial) && backed_up(us).is_closed);
        us.refuses("Scan", json!({}), "may lack any item");
        us.refuses("UpdateTable", update("Create", "eu"), "may lack any item");
        us.refuses("DeleteTable", json!({}), "may be the last one");
        call(us, RejoinCall::Keep).unwrap();
        assert_eq!(save(us).len(), 13);
        us.put(item("new", 0, 2));
    });
}

#[test]
fn two_rebuilt_regions_do_not_complete_each_other() {
    in_regions(|[eu, us, ap], faults, pass| {
        let copies = |request: &Request| matches!(request.action, Action::PastLocks(_));
        eu.state().sabotage = Some((copies, Error::NoMajority, false));
        wipe(us);
        wipe(ap);
        pass(15);
        assert_eq!(status(us).tables[0].lacks, ["recovery", "deletion protection"]);
        faults.lock().cuts = vec![("eu", "us"), ("eu", "ap"), ("us", "eu"), ("ap", "eu")];
        remove_by_force(us, "eu");
        pass(30);
        assert!(backed_up(us).is_closed && backed_up(ap).is_closed);
        assert!([cause(us), cause(ap)].contains(&Some(SplitCause::Partial)));
    });
}

#[test]
fn regions_that_have_removed_each_other_by_force_are_told_the_way_out() {
    in_regions(|[eu, us], _, pass| {
        remove_by_force(eu, "us");
        remove_by_force(us, "eu");
        us.put(item("of-us", 0, 2));
        eu.ok("UpdateTable", update("Create", "us"));
        pass(5);
        assert!(status(eu).tables[0].failures["us"].contains("`dynamo region rejoin --table things` in us"));
        assert_eq!(rejoin(us, pass), [(Newer, item("of-us", 0, 2))]);
        assert_eq!(first_problem(eu), None);
    });
}

#[test]
fn regions_that_ask_each_other_to_leave_keep_a_copy() {
    in_regions(|[eu, us], _, pass| {
        for (node, other) in [(eu, "us"), (us, "eu")] {
            // Both calls have passed their request about the protection.
            let dismiss = |definition: &mut dynamo_table_layer::definition::Definition| {
                definition
                    .global
                    .as_mut()
                    .unwrap()
                    .membership
                    .advance(other, dynamo_table_layer::regions::Stage::Deleting);
                Ok::<_, dynamo_table_layer::DatabaseError>(())
            };
            beside(node.api.database.catalog.change(node.memory(), "things", &dismiss).boxed(), &mut |_| {}).unwrap();
        }
        pass(30);
        assert_eq!([eu, us].map(|node| node.get(key("old", 0))), [item("old", 0, 1), item("old", 0, 1)]);
    });
}

#[test]
fn the_only_whole_copy_leaves_only_after_another_region_has_opened() {
    in_regions(|[eu, us], _, pass| {
        wipe(us);
        eu.ok("DeleteTable", json!({}));
        pass(40);
        eu.refuses("DescribeTable", json!({}), "not found");
        assert_eq!(us.get(key("old", 0)), item("old", 0, 1));
    });
}

#[test]
fn old_disks_do_not_create_the_table_again_in_a_region_that_has_left() {
    in_regions(|[eu, us], faults, pass| {
        let snapshot = us.state().items.clone();
        eu.ok("DeleteTable", json!({}));
        pass(20);
        us.state().items = snapshot;
        faults.lock().restart = Some("us");
        pass(15);
        eu.refuses("DescribeTable", json!({}), "not found");
        assert!(status(us).problems()[0].message.contains("region remove eu --table things --force"));
        remove_by_force(us, "eu");
        us.ok("UpdateTable", update("Create", "eu"));
        pass(15);
        assert_eq!(eu.get(key("old", 0)), item("old", 0, 1));
    });
}

#[test]
fn a_rejoin_whose_source_deletes_the_table_names_the_way_out() {
    in_regions(|[eu, us], _, pass| {
        remove_by_force(eu, "us");
        pass(5);
        begin(us, pass).unwrap();
        eu.ok("DeleteTable", json!({}));
        pass(5);
        assert!(status(us).problems()[0].message.contains("remove eu by force"));
        remove_by_force(us, "eu");
        assert!(status(us).problems()[0].message.contains("before the last rejoin is intact"));
    });
}

#[test]
fn an_empty_region_does_not_carry_the_items_of_old_disks_to_a_healthy_one() {
    let drops_cursor = |request: &Request| match &request.action {
        Action::Log(action) => matches!(**action, LogAction::Unsubscribe(_)),
        _ => false,
    };
    for (has_joined_later, is_in_log) in [(false, false), (true, false), (false, true)] {
        in_regions(|[eu, us, ap], faults, pass| {
            if has_joined_later {
                ap.ok("DeleteTable", json!({}));
            }
            pass(30);
            if is_in_log {
                us.put(item("old", 0, 2));
                // The replicator is quicker than the task that drops the cursors of old entries.
                us.state().sabotage = Some((drops_cursor, Error::NoMajority, false));
            }
            let snapshot = us.state().items.clone();
            pass(2);
            delete(eu, "old");
            if has_joined_later {
                eu.ok("UpdateTable", update("Create", "ap"));
            }
            pass(15);
            for node in [eu, us, ap] {
                node.state().now_ms += 3 * DAY_MS;
            }
            pass(150);

            faults.lock().cuts = vec![("ap", "us"), ("ap", "eu"), ("us", "ap"), ("eu", "ap")];
            us.state().items = snapshot;
            wipe(eu);
            for region in ["us", "eu"] {
                faults.lock().restart = Some(region);
                pass(1);
            }
            pass(40);
            faults.lock().cuts.clear();
            pass(20);
            assert_eq!((ap.get(key("old", 0)), cause(us)), (Json::Null, Some(SplitCause::OldDisks)));
        });
    }
}
