//! Tests of the DynamoDB API, with real local clusters and the AWS SDKs.
//!
//! The first run installs the SDKs under `~/.cache`, which needs `python3`, `npm` and their registries. If that fails,
//! the tests print that they did not run. With `DYNAMO_REQUIRE_SDKS=1`, that is a failure.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

#[allow(dead_code, reason = "tests/process uses the rest")]
#[path = "../process/cluster.rs"]
mod cluster;
mod conformance;
mod examples;
mod harness;
#[path = "../process/http.rs"]
mod http;
#[path = "../support/minio.rs"]
mod minio;
mod port;
#[path = "../support/processes.rs"]
mod processes;
mod sdk;
