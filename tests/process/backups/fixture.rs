//! Each version restores the backups of earlier ones. `fixtures/make` has written the backups that are restored here.

use dynamo_test_cluster::{
    backups::{small_cluster, values},
    released::api::Api,
    user::User,
};
use dynamo_test_support::files::copy_folder;
use serde_json::json;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/process/backups/fixtures");

#[test]
fn a_backup_of_format_1_is_restored() {
    let cluster = small_cluster();
    let user = User::new().at(&cluster);
    // A restore writes a lock, so it gets a copy.
    copy_folder(format!("{FIXTURES}/format-1").as_ref(), &user.path("backups"));
    assert_eq!(user.backups("backups"), ["first good", "second good"]);
    assert_eq!(user.json("backup prune backups --keep-last 2")["objects"], 0);
    user.ok("backup verify backups");
    user.ok("backup restore --from backups --verify");
    user.ok("backup restore --from backups --backup first --bucket default --as earlier");

    for (bucket, key, expected) in [
        ("default", "cart", &["book", "tea"][..]),
        ("default", "empty", &[""]),
        ("default", "zażółć", &["漢字"]),
        ("default", "deleted", &[]),
        ("default", "added", &["later"]),
        ("earlier", "deleted", &["soon"]),
        ("earlier", "added", &[]),
        ("sessions", "alice", &["second"]),
        ("accounts", "alice", &["42"]),
    ] {
        assert_eq!(values(&cluster, bucket, key), expected, "{bucket} {key}");
    }
    assert_eq!(user.json("get --key-base64 /wA=")["values"], json!([{ "base64": "AP/+" }]));
    let sessions = json!({ "name": "sessions", "mode": "last-write-wins", "r": 1, "w": 1, "strict": true });
    assert_eq!(user.json("bucket describe sessions"), sessions);
    assert_eq!(user.ok("put alice --bucket accounts --add 1").trim(), "43");

    let api = Api::of_cluster(&cluster);
    let ttl = api.call(0, "DescribeTimeToLive", &json!({ "TableName": "Music" }));
    assert_eq!(ttl["TimeToLiveDescription"], json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": "Expires" }));
    let by_plays = json!({
        "TableName": "Music", "IndexName": "ByPlays", "ConsistentRead": true,
        "KeyConditionExpression": "Artist = :a", "ExpressionAttributeValues": { ":a": { "S": "Miles" } },
    });
    let song = |name, plays| {
        json!({
            "Artist": { "S": "Miles" },
            "Song": { "S": name }, "Plays": { "N": plays }, "Cover": { "B": "/wA=" },
        })
    };
    assert_eq!(api.call(0, "Query", &by_plays)["Items"], json!([song("So What", "9"), song("All Blues", "10")]));
}
