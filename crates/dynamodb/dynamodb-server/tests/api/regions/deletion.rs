//! Deletions of a table that meet a forced removal, or name another region.

use dynamo_dynamodb_server::regions;
use dynamo_table_layer::regions::Event;
use futures_util::FutureExt;

use super::{cut, in_regions, status, update};
use crate::{
    streams::item,
    support::{Node, json, key},
};

pub(super) fn remove_by_force(node: &Node, region: &str) {
    let event = Event::Remove(region.to_owned());
    node.run(|database, backend| regions::apply_admin_event(database, backend, "things", &event).boxed()).unwrap();
}

#[test]
fn a_table_stays_deleted_when_its_region_hears_that_it_was_removed() {
    in_regions(|[eu, us], faults, pass| {
        cut(faults);
        remove_by_force(eu, "us");
        us.ok("DeleteTable", json!({}));
        faults.lock().cuts.clear();
        pass(20);
        us.refuses("DescribeTable", json!({}), "not found");
        assert_eq!(eu.get(key("old", 0)), item("old", 0, 1));
    });
}

#[test]
fn removing_the_last_other_region_by_force_keeps_a_copy_that_was_being_deleted() {
    in_regions(|[_, us], faults, pass| {
        cut(faults);
        us.ok("DeleteTable", json!({}));
        pass(5);
        remove_by_force(us, "eu");
        pass(10);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 1));
        us.put(item("new", 0, 2));
        us.ok("DeleteTable", json!({}));
        us.refuses("DescribeTable", json!({}), "not found");
    });
}

#[test]
fn the_arn_of_a_linked_regions_table_changes_no_table_here() {
    in_regions(|[eu, _], _, _| {
        let arn = |region: &str| format!("arn:aws:dynamodb:{region}:000000000000:table/things");
        let refusal = "names a table in us, and this cluster is eu";
        eu.refuses("DeleteTable", json!({"TableName": arn("us")}), refusal);
        eu.refuses("UpdateTable", json!({"TableName": arn("us"), "DeletionProtectionEnabled": false}), refusal);
        eu.refuses("UntagResource", json!({"ResourceArn": arn("us"), "TagKeys": ["team"]}), refusal);
        // An application that has failed over may still have that ARN.
        eu.ok("PutItem", json!({"TableName": arn("us"), "Item": item("new", 0, 2)}));
        eu.ok("DeleteTable", json!({"TableName": arn("eu")}));
    });
}

#[test]
fn a_removed_region_does_not_create_a_deleted_table_again() {
    in_regions(|[eu, us], faults, pass| {
        cut(faults);
        eu.ok("DeleteTable", json!({}));
        remove_by_force(us, "eu");
        us.ok("DeleteTable", json!({}));
        faults.lock().cuts.clear();
        pass(10);
        us.refuses("DescribeTable", json!({}), "not found");
    });
}

#[test]
fn a_region_that_has_removed_the_other_one_and_deleted_its_table_can_be_added_again() {
    in_regions(|[eu, us], faults, pass| {
        cut(faults);
        remove_by_force(us, "eu");
        us.ok("DeleteTable", json!({}));
        faults.lock().cuts.clear();
        pass(10);
        assert!(status(eu).problems()[0].message.contains("`dynamo region remove us --table things --force`"));
        remove_by_force(eu, "us");
        eu.ok("UpdateTable", update("Create", "us"));
        pass(25);
        assert_eq!(us.get(key("old", 0)), item("old", 0, 1));
        assert_eq!(status(eu).problems(), []);
    });
}
