//! Regions change their shared settings at the same time.

use dynamo_table_layer::regions::SettingTimes;

use super::{cut, ignore_policy, in_regions, switch_ttl};
use crate::support::{Json, Node, json, key, with};

fn add_index(node: &Node, name: &str, kind: &str) {
    let keys = [json!({"AttributeName": "g", "KeyType": "HASH"})];
    let index = json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}});
    let attributes = [json!({"AttributeName": "g", "AttributeType": kind})];
    node.ok(
        "UpdateTable",
        json!({"AttributeDefinitions": attributes, "GlobalSecondaryIndexUpdates": [{"Create": index}]}),
    );
}

fn described(node: &Node) -> Json {
    node.ok("DescribeTable", json!({}))["Table"].take()
}

fn indexes(node: &Node) -> Json {
    described(node)["GlobalSecondaryIndexes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|value| value["IndexName"].clone())
        .collect()
}

#[test]
fn a_changed_limit_undoes_no_other_setting_and_deletes_no_item() {
    in_regions(|[eu, us], faults, pass| {
        switch_ttl(eu, true);
        pass(4);
        cut(faults);
        switch_ttl(eu, false);
        add_index(eu, "by_g", "S");
        let overdue = super::lease("overdue", -1000);
        eu.put(overdue.clone());
        pass(2);
        us.ok("UpdateTable", json!({"OnDemandThroughput": {"MaxReadRequestUnits": 50}}));
        faults.lock().cuts.clear();
        pass(20);
        for node in [eu, us] {
            assert_eq!(
                node.ok("DescribeTimeToLive", json!({}))["TimeToLiveDescription"]["TimeToLiveStatus"],
                "DISABLED"
            );
            assert_eq!(indexes(node), json!(["by_g"]));
            assert_eq!(described(node)["OnDemandThroughput"]["MaxReadRequestUnits"], 50);
            assert_eq!(node.get(key("overdue", 0)), overdue);
        }
    });
}

#[test]
fn the_settings_of_another_region_do_not_hide_an_ignored_policy() {
    in_regions(|[eu, us], _, pass| {
        ignore_policy(eu);
        add_index(us, "by_g", "S");
        pass(20);
        assert_eq!(indexes(eu), json!(["by_g"]));
        assert_eq!(described(eu)["ResourcePolicyIsIgnored"], true);
        assert_eq!(described(us)["ResourcePolicyIsIgnored"], Json::Null);
    });
}

#[test]
fn two_new_indexes_both_stay_unless_they_give_an_attribute_two_types() {
    for (kind, expected) in [("S", json!(["later", "sooner"])), ("N", json!(["sooner"]))] {
        in_regions(|[eu, us], faults, pass| {
            cut(faults);
            add_index(eu, "sooner", "S");
            pass(1);
            add_index(us, "later", kind);
            faults.lock().cuts.clear();
            pass(8);
            assert_eq!([&indexes(eu), &indexes(us)], [&expected; 2]);
        });
    }
}

#[test]
fn a_new_index_follows_another_regions_billing_mode_and_a_later_limit_does_not_undo_its_deletion() {
    in_regions(|[eu, us], faults, pass| {
        let units = |read: u64| json!({"ProvisionedThroughput": {"ReadCapacityUnits": read, "WriteCapacityUnits": 1}});
        add_index(eu, "by_g", "S");
        us.ok("UpdateTable", with(units(7), json!({"BillingMode": "PROVISIONED"})));
        pass(8);
        for node in [eu, us] {
            assert_eq!(described(node)["GlobalSecondaryIndexes"][0]["ProvisionedThroughput"]["ReadCapacityUnits"], 7);
        }

        cut(faults);
        let index = json!({"IndexName": "by_g"});
        eu.ok("UpdateTable", json!({"GlobalSecondaryIndexUpdates": [{"Delete": index}]}));
        pass(1);
        us.ok("UpdateTable", json!({"GlobalSecondaryIndexUpdates": [{"Update": with(index, units(9))}]}));
        faults.lock().cuts.clear();
        pass(8);
        assert_eq!([indexes(eu), indexes(us)], [json!([]), json!([])]);
    });
}

#[test]
fn the_times_of_many_deleted_indexes_take_bounded_room_and_never_fall() {
    let mut times = SettingTimes::all_at(0);
    for us in 1..=2000 {
        times.touch(&format!("index-{us}"), us);
    }
    assert_eq!(json!(times)["changed_us"].as_object().unwrap().len(), 512);
    assert!((1..=2000).all(|us| times.of(&format!("index-{us}")) == us.max(2000 - 512)));
}
