//! Whatever calls a tenant's session makes, it learns and changes nothing of another tenant.
//!
//! Two clusters differ only in what the tenant `b` has done. The tenant `a` makes the same random calls in both. Each
//! must get the same bytes back, and the items of `b` must stay as they were.

use std::time::Duration;

use dynamo_dynamodb_server::{
    Rights,
    attempt::{ATTEMPT_HEADER, CallAttempt, INVOCATION_HEADER},
    signature::{Secret, Signed},
};
use dynamo_test_long::long;
use dynamo_test_support::random::{SeededRng, seed};

use crate::{memory::START_SECONDS, support::*};

const OWN_KEYS: [&str; 3] = ["a#1", "a#2", "a#b#1"];
const OTHER_KEYS: [&str; 6] = ["b#1", "b#2", "b#a#1", "a", "A#1", "*"];

/// As in AWS's guide, and with all actions.
fn confined() -> Json {
    json!({
        "Effect": "Allow", "Action": "dynamodb:*", "Resource": "*",
        "Condition": {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}#*"}},
    })
}

/// The same as a denial. It has only the actions on items, because a table's description counts those of all tenants.
fn fenced() -> Json {
    let actions = ["dynamodb:*Item", "dynamodb:Query", "dynamodb:Scan", "dynamodb:PartiQL*", "dynamodb:DeleteTable"];
    let others = json!({"ForAnyValue:StringNotLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}#*"}});
    json!([
        {"Effect": "Allow", "Action": actions, "Resource": "*"},
        {"Effect": "Deny", "Action": "dynamodb:*", "Resource": "*", "Condition": others},
    ])
}

fn session(cluster: &Node, tenant: char, statements: &Json) -> Node {
    let mut node = cluster.peer();
    node.rights = Rights { tenant: Some(tenant.into()), ..role(statements) };
    node.rights.identities[0].tags.push(("tenant".into(), tenant.into()));
    node
}

/// The table `things`, with the global indexes `by_g` and `by_p`.
fn cluster() -> Node {
    let index = |name: &str, partition: &str| {
        let keys = json!([{"AttributeName": partition, "KeyType": "HASH"}, {"AttributeName": "i", "KeyType": "RANGE"}]);
        json!({"IndexName": name, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}})
    };
    let mut table = with(definition("N"), json!({"GlobalSecondaryIndexes": [index("by_g", "g"), index("by_p", "p")]}));
    table["AttributeDefinitions"].as_array_mut().unwrap().push(json!({"AttributeName": "g", "AttributeType": "S"}));
    let node = Node::empty();
    node.ok("CreateTable", table);
    node
}

/// Makes up the calls of one tenant.
struct Caller {
    rng: SeededRng,
    own_keys: &'static [&'static str],
    other_keys: &'static [&'static str],
    /// Those that any tenant has got.
    cursors: Vec<Json>,
}

impl Caller {
    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        self.rng.pick(from).unwrap()
    }

    fn partition(&mut self) -> &'static str {
        if self.rng.percent(70) { self.pick(self.own_keys) } else { self.pick(self.other_keys) }
    }

    fn key(&mut self) -> Json {
        key(self.partition(), self.rng.index(3))
    }

    fn item(&mut self) -> Json {
        let number = json!({"N": self.rng.index(4).to_string()});
        with(self.key(), json!({"g": {"S": self.partition()}, "i": number, "shown": number}))
    }

    /// Adds one of these sets of parameters, or none.
    fn perhaps(&mut self, parameters: Json, choices: &[Json]) -> Json {
        if self.rng.percent(50) { with(parameters, self.pick(choices)) } else { parameters }
    }

    fn conditional(&mut self, mut write: Json) -> Json {
        write["TableName"] = self.pick(&["things", "arn:aws:dynamodb:here:000000000000:table/things"]).into();
        let condition = self.pick(&["attribute_exists(p)", "attribute_not_exists(p)", "i > s"]);
        let on_failure = self.pick(&["NONE", "ALL_OLD"]);
        self.perhaps(
            write,
            &[json!({"ConditionExpression": condition, "ReturnValuesOnConditionCheckFailure": on_failure})],
        )
    }

    /// The name of a write, and its parameters.
    fn write(&mut self) -> (&'static str, Json) {
        let (name, parameters) = match self.rng.index(4) {
            0 | 1 => ("Put", json!({"Item": self.item()})),
            2 => (
                "Update",
                json!({"Key": self.key(), "UpdateExpression": self.pick(&["SET i = s", "SET g = p", "REMOVE g"])}),
            ),
            _ => ("Delete", json!({"Key": self.key()})),
        };
        (name, self.conditional(parameters))
    }

    fn statement(&mut self) -> Json {
        let [one, two] = [self.partition(), self.partition()];
        let sort = self.rng.index(3);
        let item = format!("p = '{one}' AND s = {sort}");
        let (table, name) = self.pick(&[
            ("things", "p"),
            ("things", "p"),
            ("things.by_i", "p"),
            ("things.by_g", "g"),
            ("things.by_g", "p"),
        ]);
        let keys = self.pick(&[
            format!("{name} = '{one}'"),
            format!("'{one}' = {name} AND s = {sort}"),
            format!("{name} = '{one}' OR {name} = '{two}'"),
            format!("{name} = '{one}' AND {name} = '{two}'"),
            format!("{name} = '{one}' OR s = {sort}"),
            format!("({name} = '{one}' OR {name} = '{two}') AND s >= {sort}"),
            format!("{name} IN ['{one}', '{two}']"),
            format!("NOT {name} = '{one}'"),
            format!("NOT {name} <> '{one}'"),
            format!("{name} >= '{one}'"),
            format!("{name} BETWEEN '{one}' AND '{two}'"),
            format!("begins_with({name}, '{one}')"),
        ]);
        let text = match self.rng.index(10) {
            0 => format!("INSERT INTO things VALUE {{'p': '{one}', 's': {sort}, 'i': 1}}"),
            1 => format!("UPDATE things SET i = 2 WHERE {item} RETURNING ALL OLD *"),
            2 => format!("DELETE FROM things WHERE {item} AND {keys} RETURNING ALL OLD *"),
            3 => format!("UPDATE things SET p = '{two}' WHERE {keys}"),
            4 => format!("EXISTS(SELECT * FROM things WHERE {item})"),
            5 => return json!({"Statement": "SELECT * FROM things WHERE p = ? AND s = 1", "Parameters": [{"S": one}]}),
            _ => format!("SELECT * FROM {table} WHERE {keys}"),
        };
        json!({"Statement": text})
    }

    fn query(&mut self) -> Json {
        let (index, name) = self.pick(&[(None, "p"), (Some("by_i"), "p"), (Some("by_p"), "p"), (Some("by_g"), "g")]);
        let value = json!({"S": self.partition()});
        let keys = self.pick(&[
            json!({"KeyConditionExpression": format!("{name} = :k"), "ExpressionAttributeValues": {":k": value}}),
            json!({"KeyConditions": {name: {"ComparisonOperator": "EQ", "AttributeValueList": [value]}}}),
        ]);
        let query = with(keys, json!({"TableName": "things", "IndexName": index, "Limit": 1 + self.rng.index(4)}));
        let mut start = self.item();
        start
            .as_object_mut()
            .unwrap()
            .retain(|part, _| ["p", "s", name].contains(&part.as_str()) || (part == "i" && index.is_some()));
        self.perhaps(query, &[json!({"ExclusiveStartKey": start}), json!({"Select": "COUNT"})])
    }

    fn several(&mut self, mut one: impl FnMut(&mut Self) -> Json) -> Json {
        (0..=self.rng.index(3)).map(|_| one(self)).collect()
    }

    fn call(&mut self) -> (String, Json) {
        let token = format!("token-{}", self.rng.index(40));
        let (operation, parameters) = match self.rng.index(16) {
            0..=3 => {
                let (name, write) = self.write();
                let returned = [json!({"ReturnValues": "ALL_OLD"}), json!({"ReturnItemCollectionMetrics": "SIZE"})];
                return (format!("{name}Item"), self.perhaps(write, &returned));
            }
            4 => ("GetItem", json!({"TableName": "things", "Key": self.key()})),
            5 | 6 => ("Query", self.query()),
            7 => ("BatchGetItem", json!({"RequestItems": {"things": {"Keys": self.several(Self::key)}}})),
            8 => {
                let put = |caller: &mut Self| json!({"PutRequest": {"Item": caller.item()}});
                let mut requests = self.several(put);
                requests[0] = json!({"DeleteRequest": {"Key": self.key()}});
                ("BatchWriteItem", json!({"RequestItems": {"things": requests}}))
            }
            9 => {
                let get = |caller: &mut Self| json!({"Get": {"TableName": "things", "Key": caller.key()}});
                ("TransactGetItems", json!({"TransactItems": self.several(get)}))
            }
            10 => {
                let writes = self.several(|caller| match caller.write() {
                    ("Delete", check) if check.get("ConditionExpression").is_some() => json!({"ConditionCheck": check}),
                    (name, write) => json!({name: write}),
                });
                ("TransactWriteItems", json!({"TransactItems": writes, "ClientRequestToken": token}))
            }
            11 | 12 => {
                let statement = with(self.statement(), json!({"Limit": 1}));
                match self.rng.pick(&self.cursors).filter(|_| self.rng.percent(30)) {
                    Some(cursor) if self.rng.percent(50) => ("ExecuteStatement", cursor),
                    Some(cursor) => ("ExecuteStatement", with(cursor, statement)),
                    None => ("ExecuteStatement", statement),
                }
            }
            13 => ("BatchExecuteStatement", json!({"Statements": self.several(Self::statement)})),
            14 => (
                "ExecuteTransaction",
                json!({"TransactStatements": self.several(Self::statement), "ClientRequestToken": token}),
            ),
            _ => return (self.pick(&["Scan", "DescribeTable", "DeleteTable"]).into(), json!({"TableName": "things"})),
        };
        (operation.into(), with(parameters, json!({"ReturnConsumedCapacity": "INDEXES"})))
    }
}

/// Makes a call as an SDK's retry. All calls have one id, and all sessions of a role have one name.
fn send(node: &mut Node, (operation, parameters): &(String, Json)) -> Result<Json, String> {
    let body = parameters.to_string().into_bytes();
    let headers =
        Secret::new("secret".into()).sign("key", "host", operation, &body, Duration::from_secs(START_SECONDS));
    let request = http::Request::post("/").header(&INVOCATION_HEADER, "one").header(&ATTEMPT_HEADER, "attempt=2");
    let request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
    let head = request.header("user-agent", "Botocore/1").body(()).unwrap().into_parts().0;
    let signed = Signed::parse(&head).unwrap();
    node.attempt = CallAttempt::of(operation_named(operation).unwrap(), &head.headers, &signed, "role:app", &body);
    node.raw(operation, body).map_err(|error| format!("{error:?}"))
}

/// All items that are not those of `a`, in the table and in the indexes.
fn of_others(cluster: &Node) -> Vec<Json> {
    let scan = |index: Option<&str>| cluster.pages("Scan", json!({"IndexName": index})).concat();
    let all = [None, Some("by_i"), Some("by_g"), Some("by_p")].into_iter().flat_map(scan);
    all.filter(|item| !item["p"]["S"].as_str().unwrap().starts_with("a#")).collect()
}

/// Returns how many calls have succeeded, or the first leak.
fn run(seed: u64, statements: &Json) -> Result<usize, String> {
    const KEYS_OF_B: &[&str] = &["b#1", "b#2", "b#a#1"];
    let clusters = [cluster(), cluster()];
    // `b` gives none of its items a key of `a` in an index, because it would thereby show them to `a`.
    let mut b = Caller { rng: SeededRng(!seed), own_keys: KEYS_OF_B, other_keys: KEYS_OF_B, cursors: Vec::new() };
    let mut a = Caller { rng: SeededRng(seed), own_keys: &OWN_KEYS, other_keys: &OTHER_KEYS, cursors: Vec::new() };
    let mut calls_of_b = Vec::new();
    let mut node_of_b = session(&clusters[0], 'b', statements);
    for _ in 0..80 {
        let call = b.call();
        if let Some(cursor) =
            send(&mut node_of_b, &call).ok().and_then(|mut page| page.get_mut("NextToken").map(Json::take))
        {
            a.cursors.push(with(call.1.clone(), json!({"NextToken": cursor})));
        }
        calls_of_b.push(call);
    }
    clusters.iter().for_each(|cluster| cluster.keep_indexes(2000));
    let before = clusters.each_ref().map(of_others);
    assert!(!before[0].is_empty() && before[1].is_empty());

    let mut nodes = clusters.each_ref().map(|cluster| session(cluster, 'a', statements));
    let mut successes = 0;
    for number in 1..=300 {
        // A copy of a call of `b` would find the answer that is kept for its retries.
        let call = if a.rng.percent(10) { a.pick(&calls_of_b) } else { a.call() };
        let [with_b, without_b] = nodes.each_mut().map(|node| send(node, &call));
        if with_b != without_b {
            return Err(format!("{call:?} gives {with_b:?} beside b, and {without_b:?} alone"));
        }
        successes += usize::from(with_b.is_ok());
        if let Some(cursor) = with_b.ok().and_then(|mut page| page.get_mut("NextToken").map(Json::take)) {
            a.cursors.push(with(call.1, json!({"NextToken": cursor})));
        }
        if number % 100 == 0 {
            clusters.iter().for_each(|cluster| cluster.keep_indexes(2000));
        }
    }
    if clusters.each_ref().map(of_others) == before { Ok(successes) } else { Err("the items of b have changed".into()) }
}

fn run_seeds(count: u64) {
    for seed in (0..count).map(|number| seed().wrapping_add(number)) {
        let statements = if seed % 2 == 0 { confined() } else { fenced() };
        let successes = run(seed, &statements).unwrap_or_else(|leak| panic!("with DYNAMO_SEED={seed}: {leak}"));
        assert!((40..250).contains(&successes), "with DYNAMO_SEED={seed}, {successes} of 300 calls succeed");
    }
}

#[test]
fn a_tenant_learns_and_changes_nothing_of_another() {
    run_seeds(12);
}

#[long]
#[test]
fn the_same_with_many_seeds() {
    run_seeds(1000);
}

#[test]
fn the_test_finds_each_action_that_is_not_confined() {
    for action in
        ["GetItem", "PutItem", "BatchGetItem", "ConditionCheckItem", "Query", "Scan", "PartiQLSelect", "PartiQLUpdate"]
    {
        let hole = json!({"Effect": "Allow", "Action": format!("dynamodb:{action}"), "Resource": "*"});
        assert!((0..40).any(|seed| run(seed, &json!([confined(), hole])).is_err()), "{action}");
    }
}
