//! Tests that no example is open: the manifests, the charts, and the blocks of code in the manual.

use std::{
    fs,
    path::{Path, PathBuf},
};

use dynamo_crd::{Access, ClientAuth, DynamoCluster};
use serde::Deserialize;
use serde_json::Value;

/// Settings that open a cluster, in small letters. A manifest, a patch and helm's `--set` all have them in this form,
/// once quotes and spaces are removed.
const OPENINGS: [&str; 5] =
    ["anonymous:true", "clientauth:none", "mode:plaintext", "networkpolicies:false", "auth:none"];

/// The files below a path of the repository that have this extension.
fn files(path: &Path, extension: &str) -> Vec<PathBuf> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path(), extension)).collect();
    }
    if path.extension().is_some_and(|found| found == extension) { vec![path.to_owned()] } else { Vec::new() }
}

fn examples(extension: &str) -> Vec<(PathBuf, String)> {
    let top = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let places = ["README.md", "manifests", "charts", "docs/examples", "docs/operating", "docs/using"];
    let found = places.into_iter().flat_map(|place| files(&top.join(place), extension));
    found.map(|file| (file.clone(), fs::read_to_string(file).unwrap())).collect()
}

fn opening_in(code: &str) -> Option<&'static str> {
    let code = code.to_lowercase().replace(['"', '\'', '\\', ' '], "").replace('=', ":");
    OPENINGS.into_iter().find(|opening| code.contains(opening))
}

#[test]
fn each_cluster_in_a_manifest_demands_credentials_that_are_not_in_the_manifest() {
    let mut clusters = 0;
    for (file, text) in examples("yaml").into_iter().filter(|(_, text)| !text.contains("{{")) {
        let file = file.display();
        for document in serde_yaml::Deserializer::from_str(&text) {
            // CloudFormation's tags are no JSON.
            let Ok(document) = Value::deserialize(document) else { break };
            assert_ne!(document["kind"], "Secret", "{file}: all readers would share these credentials");
            if document["kind"] == "DynamoCluster" {
                let cluster: DynamoCluster = serde_json::from_value(document).unwrap();
                assert_eq!(cluster.access(), Access::Closed, "{file}");
                assert_ne!(cluster.spec.required_auth(), ClientAuth::None, "{file}");
                assert!(cluster.spec.network_policies, "{file}");
                clusters += 1;
            }
        }
    }
    assert!(clusters >= 8, "only {clusters} examples were found");
}

#[test]
fn no_chart_and_no_block_of_the_manual_opens_a_cluster() {
    // The chart of definitions describes the settings.
    for (file, text) in examples("yaml").into_iter().filter(|(file, _)| !file.ends_with("crds.yaml")) {
        assert_eq!(opening_in(&text), None, "{}", file.display());
    }
    let mut blocks = 0;
    // The way for an old cluster to stay open is no example to copy.
    for (file, text) in examples("md").into_iter().filter(|(file, _)| !file.ends_with("UPGRADE.md")) {
        for block in text.split("```").skip(1).step_by(2) {
            assert_eq!(opening_in(block), None, "{}: {block}", file.display());
            blocks += 1;
        }
    }
    assert!(blocks >= 50, "only {blocks} blocks were found");
}

#[test]
fn an_opening_is_found_in_each_notation() {
    for code in ["tls: {mode: Plaintext}", r#"-p '{"clients": {"anonymous": true}}'"#, "--set tls.clientAuth=None"] {
        assert!(opening_in(code).is_some(), "{code}");
    }
}
