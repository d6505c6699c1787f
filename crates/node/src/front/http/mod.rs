//! The listener for buckets over HTTP with JSON (docs/using/BUCKETS.md#http). `openapi.yaml` describes the calls.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `transport` | connections, and the memory and time of responses |
//! | `route` | what a method and a URL ask for |
//! | `guard` | who may ask |
//! | `calls` | turns that into requests, and their results into JSON |
//! | `problem` | errors and their statuses |

mod calls;
mod guard;
mod problem;
mod route;
mod transport;

use std::{sync::Arc, time::Duration};

use metrics::{Counter, counter, describe_counter};
use tokio::sync::Semaphore;

use crate::{
    local_node::LocalNode,
    net::{budget::Budget, graceful_close::GracefulClose},
    records::NodeRecords,
};

const OPENAPI: &str = include_str!("../../../openapi.yaml");
const REQUESTS: &str = "dynamo_http_requests_total";
/// The most listings at a time. Each holds up to two pages of keys.
const LISTINGS: usize = 16;

/// What the requests share.
pub struct HttpApi {
    node: Arc<LocalNode>,
    records: Arc<NodeRecords>,
    closing: GracefulClose,
    transfer: Duration,
    budget: Budget,
    listings: Semaphore,
    succeeded: Counter,
}

impl HttpApi {
    /// `transfer` is the time for a body, and for a response.
    pub fn new(
        node: Arc<LocalNode>,
        records: Arc<NodeRecords>,
        closing: GracefulClose,
        transfer: Duration,
    ) -> Arc<Self> {
        describe_counter!(REQUESTS, "Requests to the HTTP API of buckets, by status");
        let budget = Budget::new((node.limits.http_memory_mib as usize) << 20);
        let listings = Semaphore::new(LISTINGS);
        let succeeded = counter!(REQUESTS, "status" => "200");
        Arc::new(Self { node, records, closing, transfer, budget, listings, succeeded })
    }
}
