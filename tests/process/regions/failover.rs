//! An application that signs for us-east-1 changes only its endpoint, to that of eu.

use dynamo_test_cluster::{
    api::{call_at, headers},
    backups::until,
    http,
    nodes::Nodes,
    user::User,
};
use serde_json::{Value, json};

use super::{put, until_link};

const ARN: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/Orders";

fn start(name: &str) -> (Nodes, User) {
    let mut nodes = Nodes::prepare_with(1, &json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" } }));
    nodes.replace_with(name);
    nodes.start_all();
    let user = User::new().with("DYNAMO_ENDPOINT", &nodes.endpoint("node-1")).with_keys("dummy", "dummy");
    (nodes, user)
}

#[test]
fn an_application_and_a_copy_work_with_another_endpoint_whether_their_region_lives_or_not() {
    let (eu_nodes, eu) = start("eu");
    let (us_nodes, us) = start("us");
    let _from_eu = eu.start(&format!("replicate --region eu --link us-east-1={}", us_nodes.endpoint("node-1")));
    let _from_us = us.start(&format!("replicate --region us-east-1 --link eu={}", eu_nodes.endpoint("node-1")));
    us.ok("table create Orders --partition-key id:S --stream --protect");
    put(&us, "first", 1);
    until_link(&us, None);
    us.ok("region add eu --table Orders");
    let received = || eu.json("region status")["tables"][0]["received"][0].take();
    until("eu is current", || received()["state"] == "current");
    let series = r#"dynamo_region_incomplete{from="us-east-1",table="Orders"} 0"#;
    until("its metrics agree", || {
        http::get(&eu_nodes.http_address("node-1"), "/metrics").unwrap().body.contains(series)
    });
    let is_audit = |line: &str| ["bulk", "Regions/Link", "Orders"].iter().all(|word| line.contains(word));
    until("its audit log has the link", || eu_nodes.log("node-1").lines().any(is_audit));

    let address = eu_nodes.dynamodb_address("node-1");
    let call = |operation: &str, parameters: Value| -> Value {
        let response = call_at(&address, operation, &parameters);
        serde_json::from_str(&response.body).unwrap()
    };
    let own_stream = eu.json("table describe Orders")["Table"]["LatestStreamLabel"].take();
    let describe = || {
        let table = call("DescribeTable", json!({ "TableName": "Orders" }))["Table"].take();
        assert_eq!(table["TableStatus"], "ACTIVE");
        assert_eq!(table["LatestStreamLabel"], own_stream);
        assert_eq!(table["Replicas"][0]["RegionName"], "eu");
        table
    };
    // The policy of the region that receives a call decides, and the other one does not know the caller.
    let denial = json!({ "Statement": { "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*" } });
    let lock = json!({ "ResourceArn": ARN, "Policy": denial.to_string(), "ConfirmRemoveSelfResourceAccess": true });
    assert!(call_at(&us_nodes.dynamodb_address("node-1"), "PutResourcePolicy", &lock).body.contains("RevisionId"));
    until("Terraform sees the protection of us-east-1", || describe()["DeletionProtectionEnabled"] == true);
    let own_arn = ARN.replace("us-east-1", "eu");
    let no_tags = denial.to_string().replace(r#""Action":"*""#, r#""Action":"dynamodb:TagResource""#);
    let guard = json!({ "ResourceArn": own_arn, "Policy": no_tags });
    let own_call = |operation: &str, parameters: &Value| {
        let signed = headers(operation).into_iter().map(|(name, value)| (name, value.replace("us-east-1", "eu")));
        http::post(&address, signed.collect::<Vec<_>>(), parameters.to_string()).unwrap().body
    };
    assert!(own_call("PutResourcePolicy", &guard).contains("RevisionId"));
    let tag = json!({ "ResourceArn": ARN, "Tags": [{ "Key": "team", "Value": "shop" }] });
    assert!(call("TagResource", tag.clone()).to_string().contains("the table's policy denies it"));
    assert!(own_call("DeleteResourcePolicy", &json!({ "ResourceArn": own_arn })).contains("RevisionId"));

    us_nodes.kill("node-1");
    describe();
    assert_eq!(call("ListTagsOfResource", json!({ "ResourceArn": ARN }))["Tags"], json!([]));
    assert!(call("TagResource", tag).to_string().contains("us-east-1"));
    assert!(call("DeleteTable", json!({ "TableName": ARN })).to_string().contains("this cluster is eu"));
    assert!(received()["complete_until"].is_string());

    // A copy tags its target.
    eu.ok("table create Saved --partition-key id:S");
    eu.ok("put --table Saved second {}");
    eu.ok("delete --table Orders first");
    let ends = format!("--from http://{address} --to http://{address} --to-region us-east-1");
    eu.ok(&format!("copy --table Saved=Orders {ends} --state move --keep-definition --yes"));
    assert!(eu.ok("get --table Orders second").contains("second"));
}
