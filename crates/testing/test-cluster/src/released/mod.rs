//! What the tests of compatibility share. `tests/released` runs the last release, and `tests/recorded` reads
//! what earlier ones have left.

pub mod api;
pub mod fixtures;
pub mod folders;
pub mod handler;
pub mod other_cluster;
pub mod sample;
pub mod types;

use std::path::PathBuf;

use dynamo_test_support::tools;
use serde_json::{Value, json};

use crate::cluster::TIMEOUT;

/// The `dynamo` of the last release, 0.5.0. `.ci/released` has the commit, too.
pub fn program() -> PathBuf {
    let folder = tools::named("DYNAMO_RELEASED").unwrap_or_else(|| tools::cache("dynamo-released/22297eaf"));
    tools::find("dynamo", &[folder], "released")
}

/// For nodes with the DynamoDB API, of which no request may fail. Neither a busy machine nor a test that holds up a
/// store makes a request time out, or a node count as down.
pub fn long_timeout_settings() -> Value {
    let ms = TIMEOUT.as_secs() * 1000;
    json!({
        "dynamodb": { "listen": "$DYNAMODB", "auth": "none" },
        "timeouts": { "request_ms": ms, "drain_ms": ms / 4 },
        "gossip": { "interval_ms": 200, "down_after_ms": ms },
        "background": { "compare_ms": 500 },
    })
}
