//! Restores to a time into the cluster that the archive is from, while its table has a stream.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::site::{Items, Site, items, take_turn};

/// Each record of the stream, as its kind and its key. The last write shows when the stream has all earlier ones.
fn records(site: &Site, last: &str) -> Vec<String> {
    site.put("orders", &items([last]));
    let mut records = Vec::new();
    site.nodes.until("the stream has the last write", || {
        let lines = site.user().ok("watch --table orders --from oldest --until-idle");
        let show = |line: &str| {
            let record: Value = line.parse().unwrap();
            format!("{} {}", record["eventName"], record["dynamodb"]["Keys"]["k"]["S"]).replace('"', "")
        };
        records = Vec::from_iter(lines.lines().map(show));
        records.contains(&format!("INSERT {last}"))
    });
    records.sort();
    records
}

#[test]
fn a_restore_to_a_moment_ago_streams_only_the_difference_and_deletes_only_on_request() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    let user = site.user();
    site.create("orders");
    site.put("orders", &items(0..20));
    user.ok("put early value");
    user.ok("backup create --to b");
    // With its default of 10 seconds, the archiver does not have a time that has just passed.
    let mut archiver = user.start("backup archive --to b --all-tables");
    archiver.wait_for_output("can be restored from");
    site.put("orders", &Items::from_iter((10..40).map(|key| (key.to_string(), 1))));
    site.delete("orders", &items(0..5));
    user.ok("put late value");
    let then = site.scan("orders");
    let time = Timestamp::now();
    let restore = format!("backup restore --from b --at {time}");
    let by_api = user.start(&format!("table restore orders --to by-api --at {time}"));
    assert_eq!(user.json(&format!("{restore} --dry-run"))["datasets"][0]["counts"]["unchanged"], 35);
    by_api.ends(0, "");
    assert_eq!(site.scan("by-api"), then);

    site.put("orders", &items(["30", "new"]));
    site.delete("orders", &items([7]));
    let stream = json!({ "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" });
    site.call("UpdateTable", "orders", json!({ "StreamSpecification": stream }));
    site.nodes.until("the stream is on", || {
        site.call("DescribeTable", "orders", json!({}))["Table"]["TableStatus"] == "ACTIVE"
    });
    let plan = user.json(&format!("{restore} --dry-run"));
    assert_eq!(plan["datasets"][0]["counts"], json!({ "unchanged": 33, "changed": 1, "deleted": 1, "new": 1 }));
    user.refused(&restore, "1 key changed, 1 deleted, 2 new. Nothing was changed");

    let restored = &user.json(&format!("{restore} --winner backup --verify"))["restored"];
    assert_eq!((&restored["keys"], &restored["deleted"]), (&json!(2), &json!(0)));
    assert_eq!(records(&site, "end"), ["INSERT 7", "INSERT end", "MODIFY 30"]);

    let said = user.ok(&format!("{restore} --winner backup --delete-new --verify"));
    assert!(said.contains("Deleted 2 new keys") && said.contains("These new keys stay"), "{said}");
    assert_eq!(site.scan("orders"), then);
    assert_eq!(user.ok("get late").trim(), "value");
    let all = ["INSERT 7", "INSERT end", "INSERT last", "MODIFY 30", "REMOVE end", "REMOVE new"];
    assert_eq!(records(&site, "last"), all);
}
