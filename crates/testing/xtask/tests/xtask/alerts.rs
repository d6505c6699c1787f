//! Tests the chart's alerts with promtool, which is looked for in `DYNAMO_PROMTOOL` and on the PATH. (Debian's
//! package prometheus has it.) Without promtool the test prints that and does nothing. With
//! `DYNAMO_REQUIRE_PROMTOOL=1` it fails instead.

use std::{collections::BTreeSet, env, path::PathBuf, process::Command};

use serde_json::Value;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../charts/dynamo-operator/alerts");

fn promtool() -> Option<PathBuf> {
    let named = env::var_os("DYNAMO_PROMTOOL").filter(|value| !value.is_empty()).map(PathBuf::from);
    let path = env::var_os("PATH").unwrap_or_default();
    named.or_else(|| env::split_paths(&path).map(|folder| folder.join("promtool")).find(|file| file.is_file()))
}

#[test]
fn each_alert_fires_when_it_should_and_not_before() {
    let Some(promtool) = promtool() else {
        let required = env::var("DYNAMO_REQUIRE_PROMTOOL").is_ok_and(|value| value == "1");
        assert!(!required, "promtool is not found, and DYNAMO_REQUIRE_PROMTOOL is 1");
        eprintln!("NOT RUN: each alert fires when it should: promtool is neither in DYNAMO_PROMTOOL nor on the PATH");
        return;
    };
    let output =
        Command::new(promtool).args(["test", "rules", "rules_test.yaml"]).current_dir(FOLDER).output().unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

fn read(file: &str) -> Value {
    serde_yaml::from_str(&std::fs::read_to_string(format!("{FOLDER}/{file}")).unwrap()).unwrap()
}

#[test]
fn every_alert_is_tested() {
    let (rules, tests) = (read("rules.yaml"), read("rules_test.yaml"));
    let groups = rules["groups"].as_array().unwrap().iter();
    let alerts =
        groups.flat_map(|group| group["rules"].as_array().unwrap()).map(|rule| rule["alert"].as_str().unwrap());
    let fired = tests["tests"].as_array().unwrap().iter().flat_map(|test| test["alert_rule_test"].as_array().unwrap());
    let fired = fired.filter(|test| !test["exp_alerts"].as_array().unwrap().is_empty());
    let fired: BTreeSet<&str> = fired.map(|test| test["alertname"].as_str().unwrap()).collect();
    assert_eq!(alerts.collect::<BTreeSet<_>>(), fired);
}
