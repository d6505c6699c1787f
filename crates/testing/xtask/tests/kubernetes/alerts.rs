//! Tests the chart's alerts with promtool.

use std::{collections::BTreeSet, process::Command};

use dynamo_test_support::tools;
use serde_json::Value;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../charts/dynamo-operator/alerts");

#[test]
fn each_alert_fires_when_it_should_and_not_before() {
    let folders = [vec![tools::cache("dynamo-promtool")], tools::search_path()].concat();
    let promtool = tools::find("promtool", &folders, "kubernetes");
    let output =
        Command::new(promtool).args(["test", "rules", "rules_test.yaml"]).current_dir(FOLDER).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}

fn read(file: &str) -> Value {
    serde_yaml::from_str(&std::fs::read_to_string(format!("{FOLDER}/{file}")).unwrap()).unwrap()
}

#[test]
fn every_alert_is_tested() {
    let rules = read("rules.yaml");
    let tests = read("rules_test.yaml");
    let groups = rules["groups"].as_array().unwrap().iter();
    let alerts =
        groups.flat_map(|group| group["rules"].as_array().unwrap()).map(|rule| rule["alert"].as_str().unwrap());
    let fired = tests["tests"].as_array().unwrap().iter().flat_map(|test| test["alert_rule_test"].as_array().unwrap());
    let fired = fired.filter(|test| !test["exp_alerts"].as_array().unwrap().is_empty());
    let fired: BTreeSet<&str> = fired.map(|test| test["alertname"].as_str().unwrap()).collect();
    assert_eq!(alerts.collect::<BTreeSet<_>>(), fired);
}
