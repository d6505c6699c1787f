//! What the API asks of the limits of keys and tables, and what it tells a listener about a call.

use dynamo_admission::{Demand, Direction, Kind, Limit, LimitId};
use dynamo_dynamodb_server::{Meter, Operation, TableLimits};
use parking_lot::Mutex;

use crate::support::*;

/// Each demand takes one from `left`, whichever limit it is for.
pub struct Counted {
    setting: TableLimits,
    of_key: Option<u64>,
    left: Mutex<usize>,
}

impl Meter for Counted {
    fn table_limits(&self) -> TableLimits {
        self.setting
    }

    fn key_limit(&self, direction: Direction) -> Option<Limit> {
        self.of_key.map(|units| Limit { id: LimitId(direction as u64), units })
    }

    fn grant_limit(&self, _: Direction) -> Option<Limit> {
        None
    }

    fn take(&self, demands: &[(Limit, Demand)]) -> Result<(), usize> {
        let mut left = self.left.lock();
        *left = left.checked_sub(demands.len()).ok_or(demands.len() - 1)?;
        Ok(())
    }
}

fn limited(billing: &Json, setting: TableLimits, of_key: Option<u64>, left: usize) -> Node {
    let mut node = Node::empty();
    node.ok("CreateTable", with(definition("N"), billing.clone()));
    node.meter = Some(Counted { setting, of_key, left: left.into() });
    node
}

fn provisioned() -> Json {
    json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}})
}

fn on_demand(units: i64) -> Json {
    json!({"OnDemandThroughput": {"MaxReadRequestUnits": units, "MaxWriteRequestUnits": units}})
}

/// Each call that uses units, and whether it writes.
fn calls() -> Vec<(&'static str, Json, bool)> {
    let item = key("a", 1);
    let table = json!({"TableName": "things"});
    let keyed = json!({"Key": item});
    let put = json!({"Item": item});
    let query = json!({"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": {"S": "a"}}});
    let insert = json!({"Statement": "INSERT INTO things VALUE {'p': 'a', 's': 1}"});
    vec![
        ("PutItem", put.clone(), true),
        ("UpdateItem", keyed.clone(), true),
        ("DeleteItem", keyed.clone(), true),
        ("BatchWriteItem", json!({"RequestItems": {"things": [{"PutRequest": put}]}}), true),
        ("TransactWriteItems", json!({"TransactItems": [{"Put": with(put, table.clone())}]}), true),
        ("ExecuteTransaction", json!({"TransactStatements": [insert]}), true),
        ("ExecuteStatement", insert, true),
        ("ExecuteStatement", json!({"Statement": "SELECT * FROM things"}), false),
        ("ExecuteStatement", json!({"Statement": "select * from \"things\" where p = 'a' and s = 1"}), false),
        ("GetItem", keyed.clone(), false),
        ("BatchGetItem", json!({"RequestItems": {"things": {"Keys": [item]}}}), false),
        ("TransactGetItems", json!({"TransactItems": [{"Get": with(keyed, table)}]}), false),
        ("Query", query, false),
        ("Scan", json!({}), false),
    ]
}

#[test]
fn each_call_at_a_limit_gets_the_error_and_the_reason_of_aws_and_writes_nothing() {
    for (billing, of_key, name, member, reason) in [
        (provisioned(), None, "ProvisionedThroughputExceededException", "ThrottlingReasons", "ProvisionedThroughput"),
        (on_demand(5), None, "ThrottlingException", "throttlingReasons", "MaxOnDemandThroughput"),
        (json!({}), Some(5), "RequestLimitExceeded", "ThrottlingReasons", "AccountLimit"),
    ] {
        let mut node = limited(&billing, TableLimits::All, of_key, 0);
        for (operation, parameters, writes) in calls() {
            let error = node.refuses(operation, parameters, name);
            let reason = format!("Table{}{reason}Exceeded", if writes { "Write" } else { "Read" });
            let arn = node.ok("DescribeTable", json!({}))["Table"]["TableArn"].take();
            let reasons = parsed(str::from_utf8(&error.to_json()).unwrap())[member].take();
            assert_eq!((error.status(), reasons), (400, json!([{"reason": reason, "resource": arn}])), "{operation}");
        }
        node.meter = None;
        assert_eq!(node.ok("Scan", json!({}))["Count"], 0);
    }
}

#[test]
fn a_stored_throughput_limits_only_what_the_cluster_has_switched_on() {
    for (billing, setting, limits) in [
        (provisioned(), TableLimits::Ignore, false),
        (on_demand(5), TableLimits::Ignore, false),
        (provisioned(), TableLimits::default(), false),
        (on_demand(5), TableLimits::default(), true),
        (on_demand(-1), TableLimits::All, false),
        (json!({}), TableLimits::All, false),
    ] {
        let result = limited(&billing, setting, None, 0).call("PutItem", json!({"Item": key("a", 1)}));
        assert_eq!(result.is_err(), limits, "{billing} with {setting:?}");
    }
}

#[test]
fn a_batch_leaves_unprocessed_what_its_limit_does_not_allow() {
    let mut node = limited(&provisioned(), TableLimits::All, None, 2);
    let puts = Vec::from_iter((0..5).map(|sort| json!({"PutRequest": {"Item": key("a", sort)}})));
    let response = node.ok("BatchWriteItem", json!({"RequestItems": {"things": puts}}));
    assert_eq!(response["UnprocessedItems"]["things"], json!(puts[2..]));
    node.meter = Some(Counted { setting: TableLimits::All, of_key: None, left: 1.into() });
    let select = |sort| json!({"Statement": format!("SELECT * FROM things WHERE p = 'a' AND s = {sort}")});
    let response = node.ok("BatchExecuteStatement", json!({"Statements": [select(0), select(1)]}));
    assert_eq!(response["Responses"][1]["Error"]["Code"], "ProvisionedThroughputExceeded");
    node.meter = None;
    assert_eq!(node.ok("Scan", json!({}))["Count"], 2);
}

#[test]
fn a_listener_learns_the_table_and_the_sort_of_work_from_any_call() {
    for (name, mut parameters, writes) in calls() {
        let operation = Operation::from_target(&format!("DynamoDB_20120810.{name}")).unwrap();
        if !name.starts_with(['B', 'T', 'E']) {
            parameters["TableName"] = "arn:aws:dynamodb:here:000000000000:table/things".into();
        }
        for body in [parameters.to_string(), format!("{parameters:#}")] {
            let (kind, table) = operation.preview(body.as_bytes());
            assert_eq!((kind == Kind::Write, kind.is_data(), table), (writes, true, "things"), "{name} {body}");
            for cut in 0..body.len() {
                operation.preview(&body.as_bytes()[..cut]);
            }
        }
    }
}
