//! Random policies and requests get the same verdict from iam-simulate, an evaluator of IAM from npm.

use std::{collections::BTreeMap, process::Command};

use dynamo_policy::{Action, CallKey, Facts, Identity, Policy, PolicyKind, Request, Resource, ResourceKind, Values};
use dynamo_test_cluster::sdk::{installed, ok, run};
use dynamo_test_support::{files::repository, random::seed};
use serde_json::Value;

const SIMULATOR: &str = "@cloud-copilot/iam-simulate@0.1.173";
const CASES: usize = 20_000;

/// A line of policies.mjs.
struct Case(Value);

impl Facts for Case {
    fn values(&self, key: CallKey) -> Values<'_> {
        let (_, name) = CallKey::ALL.into_iter().find(|(other, _)| *other == key).unwrap();
        match &self.0["context"][name] {
            Value::Array(values) => Values::Many(values.iter().map(|value| value.as_str().unwrap().into()).collect()),
            value => value.as_str().into(),
        }
    }
}

impl Case {
    fn policy(&self, name: &str, kind: PolicyKind) -> Option<Policy> {
        self.0.get(name).map(|policy| Policy::parse(&policy.to_string(), kind).unwrap())
    }

    fn is_allowed_here(&self) -> bool {
        let tenant = self.0["context"]["aws:PrincipalTag/tenant"].as_str();
        let identity = Identity {
            name: "role/app".to_owned(),
            policies: Vec::from_iter(self.policy("identity", PolicyKind::Identity).map(Into::into)),
            bounds: Vec::from_iter(self.policy("session", PolicyKind::Session).map(Into::into)),
            tags: Vec::from_iter(tenant.map(|value| ("tenant".to_owned(), value.to_owned()))),
        };
        let action = Action::parse(self.0["action"].as_str().unwrap()).unwrap();
        let resource = Resource::new(ResourceKind::Table, self.0["path"].as_str().unwrap());
        identity
            .decide(&Request { action, resource, facts: self }, self.policy("attached", PolicyKind::Table).as_ref())
            .is_ok()
    }

    fn negates_a_missing_tag(&self) -> bool {
        let policies = ["identity", "session", "attached"].into_iter();
        let statements = policies.filter_map(|name| self.0[name]["Statement"].as_array()).flatten();
        let mut elements = statements.flat_map(|one| [one, &one["Condition"]]).filter_map(Value::as_object).flatten();
        self.0["context"]["aws:PrincipalTag/tenant"].is_null()
            && elements.any(|(name, value)| name.contains("Not") && value.to_string().contains("${"))
    }

    /// The rule of docs/using/POLICIES.md by which we may refuse what AWS allows.
    fn stricter_rule(&self) -> Option<&'static str> {
        let text = self.0.to_string();
        let tests_nothing = |key: &str| text.contains(key) && self.0["context"][key].is_null();
        if tests_nothing("dynamodb:LeadingKeys") || tests_nothing("dynamodb:Attributes") {
            Some("refused, because it names no key or no attribute")
        } else if self.0.get("session").and(self.0.get("attached")).is_some() {
            Some("refused, because a session's policy also narrows that of a table")
        } else if self.negates_a_missing_tag() {
            Some("refused, because a negation names a missing tag")
        } else {
            None
        }
    }
}

#[test]
fn random_policies_get_the_same_verdicts_as_from_iam_simulate_unless_we_are_stricter() {
    let folder = installed("iam-simulate", SIMULATOR, |folder| {
        let install = ["install", "--prefix", ".", "--ignore-scripts", "--no-audit", "--no-fund", SIMULATOR];
        run(Command::new("npm").args(install).current_dir(folder)).map(drop)
    });
    let mut node = Command::new("node");
    node.arg(repository("tests/conformance/policies.mjs"))
        .args([seed() % (1 << 50), CASES as u64].map(|number| number.to_string()));
    let mut counts = BTreeMap::<&str, usize>::new();
    for line in ok(node.current_dir(folder)).lines() {
        let case = Case(serde_json::from_str(line).unwrap());
        let outcome = match (case.0["verdict"] == "Allowed", case.is_allowed_here(), case.stricter_rule()) {
            (true, true, _) => "allowed by both",
            (false, false, _) => "refused by both",
            (true, false, Some(rule)) => rule,
            _ => {
                println!("our verdict differs: {line}");
                "different"
            }
        };
        *counts.entry(outcome).or_default() += 1;
    }
    println!("{counts:#?}");
    assert_eq!(counts.get("different"), None, "with DYNAMO_SEED={}", seed());
    assert_eq!(counts.values().sum::<usize>(), CASES);
    assert!(counts["allowed by both"] > CASES / 10 && counts["refused by both"] > CASES / 10);
}
