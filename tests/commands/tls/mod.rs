//! TLS between real processes: which callers are accepted, and what happens when certificates, authorities and tokens
//! change in a running cluster (docs/operating/SECURITY.md).

mod local;
mod roles;
mod rotation;
mod signer;
mod tokens;
mod unauthenticated_callers;

use std::process::Output;

use dynamo_test_cluster::nodes::Nodes;

/// Checks that a command has failed with this code and message.
fn refused(output: &Output, code: i32, says: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(says), "{stderr:?} does not say {says:?}");
    assert!(!stderr.contains("panicked"), "{stderr}");
}

/// The problem with a node's certificate or tokens, as the first node reports it.
fn problem_of(nodes: &Nodes, name: &str) -> Option<String> {
    let status = nodes.json(&["status", "--endpoint", &nodes.endpoint("node-1")])?;
    let rows = status["nodes"].as_array().unwrap();
    let row = rows.iter().find(|row| row["id"] == name)?;
    Some(row["certificate_problem"].as_str().unwrap().to_owned())
}

/// Checks that a command has failed, with any code.
fn fails(output: &Output) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && !stderr.contains("panicked") && !stderr.is_empty(), "{output:?}");
}
