//! Replaces certificates and their authority while clients are working. Each phase begins when all nodes report that
//! they have loaded the files of the last one.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_test_cluster::{
    load::Load,
    nodes::Nodes,
    pki::{self, Authority, Pki, Validity, fingerprint},
};
use serde_json::json;

use super::fails;

/// What a node reports about its certificate.
#[derive(Debug, Clone, PartialEq)]
pub struct Said {
    pub certificate: String,
    pub signed_by: String,
    pub trusted: Vec<String>,
}

/// What each node reports. None if a node does not answer.
pub fn said(nodes: &Nodes) -> Option<BTreeMap<String, Said>> {
    let status = nodes.json(&["status"])?;
    let rows = status["nodes"].as_array().unwrap();
    let of = |row: &serde_json::Value| {
        let text = |key: &str| row[key].as_str().unwrap().to_owned();
        let trusted = row["trusted"].as_array().unwrap().iter();
        let trusted = trusted.map(|authority| authority.as_str().unwrap().to_owned()).collect();
        let said = Said { certificate: text("certificate"), signed_by: text("certificate_signed_by"), trusted };
        // For a node that is down, there are only old facts from gossip.
        (row["live"] == true).then(|| (text("id"), said))
    };
    rows.iter().map(of).collect()
}

/// Waits until all nodes report, and returns the reports.
pub fn all_say(nodes: &Nodes) -> BTreeMap<String, Said> {
    let mut all = BTreeMap::new();
    nodes.until("all say what they show", || {
        all = said(nodes).unwrap_or_default();
        all.len() == nodes.running().len() && all.values().all(|said| !said.certificate.is_empty())
    });
    all
}

/// Waits until this is true for the reports of all nodes.
pub fn until_said(nodes: &Nodes, what: &str, holds: impl Fn(&Said) -> bool) {
    nodes.until(what, || said(nodes).is_some_and(|said| said.values().all(&holds)));
}

#[test]
fn certificates_and_their_authority_are_replaced_under_load_and_nothing_fails() {
    let old = Authority::new("old");
    let new = Authority::new("new");
    let pki = Pki::new(3, &old);
    let nodes = Nodes::start_for(3, &pki.settings(&json!({})), Some(pki.caller("boss")));
    let before: BTreeSet<String> = all_say(&nodes).into_values().map(|said| said.certificate).collect();
    assert_eq!(before.len(), 3);
    let load = Load::begin(&nodes);

    pki.renew(3, &old);
    until_said(&nodes, "other certificates", |said| !before.contains(&said.certificate));
    load.go_on(200);

    pki.trust(&[&old, &new]);
    until_said(&nodes, "both are trusted", |said| said.trusted.len() == 2 && said.signed_by == fingerprint(&old));
    load.go_on(200);
    pki.renew(3, &new);
    until_said(&nodes, "the new one has signed", |said| said.signed_by == fingerprint(&new));
    load.go_on(200);
    pki.trust(&[&new]);
    until_said(&nodes, "the new one alone is trusted", |said| said.trusted == [fingerprint(&new)]);
    load.go_on(200);
    assert!(load.failed().is_empty(), "{:?}", load.failed());

    // Existing connections go on. New ones use the new authority.
    nodes.kill("node-2");
    nodes.restart("node-2");
    load.go_on(100);
    load.end(&nodes);
    pki.give("past", old.sign(&pki::admin(), Validity::Now));
    fails(&nodes.run_as(Some(&pki.caller("past")), &["status"]));
    nodes.ok(&["status"]);
}
