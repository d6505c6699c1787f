//! The rules that are ours: where we are stricter than AWS, the lists, and the bounds.

use dynamo_policy::{
    Action::{self, *},
    CallKey, Facts, Identity, Policy, PolicyKind, Request, Resource, ResourceKind, TableLists, Values,
};
use serde_json::{Value, json};

struct Given<'a>(&'a [(CallKey, &'a str)]);

impl Facts for Given<'_> {
    fn values(&self, key: CallKey) -> Values<'_> {
        self.0.iter().find(|(other, _)| *other == key).map(|(_, value)| *value).into()
    }
}

fn policy(statements: &Value, kind: PolicyKind) -> Policy {
    Policy::parse(&json!({"Version": "2012-10-17", "Statement": statements}).to_string(), kind).unwrap()
}

fn holder(policy: Policy) -> Identity {
    Identity { name: "role/app".into(), policies: vec![policy.into()], ..Identity::default() }
}

fn may(identity: &Identity, action: Action, path: &str, facts: &[(CallKey, &str)], attached: Option<&Policy>) -> bool {
    let resource = Resource::new(ResourceKind::Table, path);
    identity.decide(&Request { action, resource, facts: &Given(facts) }, attached).is_ok()
}

#[test]
fn a_tag_is_text_and_a_missing_one_matches_nothing() {
    let keys = json!({"ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/Tenant}#*"}});
    let statement = json!({"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": keys});
    let mut identity = holder(policy(&statement, PolicyKind::Identity));
    let gets = |identity: &Identity, key| may(identity, GetItem, "orders", &[(CallKey::LeadingKeys, key)], None);
    assert!(!gets(&identity, "#1"));
    identity.tags.push(("tenant".into(), "a*".into()));
    assert!(gets(&identity, "a*#1") && !gets(&identity, "ab#1"));
}

#[test]
fn a_missing_tag_opens_nothing_that_a_negation_leaves_out() {
    let keys = json!({"ForAllValues:StringNotEquals": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/rival}"}});
    for statement in [
        json!({"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": keys}),
        json!({"Effect": "Allow", "Action": "*",
            "NotResource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/rival}"}),
    ] {
        let mut identity = holder(policy(&statement, PolicyKind::Identity));
        let gets = |identity: &Identity| may(identity, GetItem, "orders", &[(CallKey::LeadingKeys, "a")], None);
        assert!(!gets(&identity), "{statement}");
        identity.tags.push(("rival".into(), "b".into()));
        assert!(gets(&identity), "{statement}");
    }
}

#[test]
fn a_denial_of_some_keys_covers_each_call_that_reaches_all() {
    let keys = json!({"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "secret"}});
    let statements = json!([
        {"Effect": "Allow", "Action": "*", "Resource": "*"},
        {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": keys},
    ]);
    let identity = holder(policy(&statements, PolicyKind::Identity));
    for action in [Scan, PartiQLSelect, GetRecords, ExportTableToPointInTime, RestoreTableFromBackup, DeleteTable] {
        assert!(!may(&identity, action, "orders", &[], None), "{action:?}");
    }
    assert!(may(&identity, DescribeTable, "orders", &[], None));
    assert!(may(&identity, Query, "orders", &[(CallKey::LeadingKeys, "open")], None));
}

#[test]
fn a_bound_also_narrows_what_a_table_allows() {
    let open = policy(&json!({"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*"}), PolicyKind::Table);
    let mut identity = holder(TableLists::default().policy());
    assert!(may(&identity, Scan, "orders", &[], Some(&open)));
    assert!(!may(&identity, GetRecords, "orders/stream/1", &[], Some(&open)));
    let gets = json!({"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*"});
    identity.bounds.push(policy(&gets, PolicyKind::Session).into());
    assert!(!may(&identity, Scan, "orders", &[], Some(&open)) && may(&identity, GetItem, "orders", &[], Some(&open)));
    assert!(!may(&identity, GetItem, "orders", &[], None), "a session's policy only narrows");
}

#[test]
fn a_name_in_a_list_covers_its_table_with_its_parts_and_no_other() {
    let lists = TableLists { read: vec!["orders".into()], write: vec!["o*".into()], manage: Vec::new() };
    let identity = holder(lists.policy());
    let reads = |path| may(&identity, Query, path, &[], None);
    assert!(reads("orders") && reads("orders/index/by-day") && !reads("orders2") && !reads("order"));
    let returns_old = |path| may(&identity, PutItem, path, &[(CallKey::ReturnValues, "ALL_OLD")], None);
    assert!(returns_old("orders") && !returns_old("other") && may(&identity, PutItem, "other", &[], None));
}

#[test]
fn a_tables_denial_holds_in_whichever_region_the_table_is() {
    let arn = "arn:aws:dynamodb:us-east-1:*:table/orders";
    let guard = policy(&json!({"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": arn}), PolicyKind::Table);
    for region in [None, Some("eu")] {
        let resource = Resource { kind: ResourceKind::Table, path: "orders", region };
        let request = Request { action: DeleteItem, resource, facts: &Given(&[]) };
        assert!(holder(Policy::allowing_all()).decide(&request, Some(&guard)).is_err());
    }
}
