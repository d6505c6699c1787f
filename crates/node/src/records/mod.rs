//! Reads and writes many keys at once, for listings, exports, imports, backups and restores (`records.proto`).
//! [`dynamo_scan`] decides which nodes a page needs, and how a record is stored. This module gives it peers, the store
//! and the tables.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `service` | the calls of clients, and how many of them may be open |
//! | `datasets` | finds, describes and creates buckets and DynamoDB tables |
//! | `pages`, `listing` | one page of a scan, and a stream of keys that is made of pages |
//! | `store` | writes records |
//! | `deletion` | finishes the deletion of a bucket |
//! | `streams` | reads the streams of DynamoDB tables |
//! | `archive` | answers the archiver |
//! | `peers`, `replica` | asks other nodes, and answers them |
//! | `throttle` | makes scans yield to requests |
//! | `observe` | metrics |

mod archive;
mod datasets;
mod deletion;
mod listing;
mod observe;
mod pages;
mod peers;
mod replica;
mod service;
mod store;
mod streams;
mod throttle;

use std::sync::Arc;

use dynamo_bucket_requests::Refused;
use dynamo_scan::Surveys;
use dynamo_wire::v1::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub use self::{
    datasets::api_refusal, listing::Listing, peers::RESPONSE_TIME, replica::peer_service, service::routes,
    throttle::Throttle,
};
use self::{observe::RecordMetrics, peers::Peers, store::Window};
use crate::{
    cluster::membership::Membership,
    config::Config,
    dynamodb::NodeApi,
    local_node::LocalNode,
    net::{calls::PeerCalls, link::StreamIdentity},
};

/// How many pages a node coordinates at once. Further ones wait. Each takes a few MiB.
const PAGES: usize = 8;

/// This node's part in scans and stores.
pub struct NodeRecords {
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    dynamodb: Arc<NodeApi>,
    peers: Peers,
    surveys: Mutex<Surveys>,
    pages: Semaphore,
    /// Scans of buckets leave half of the store's reading threads to requests. Further reads wait.
    reads: Semaphore,
    window: Window,
    deletion: Mutex<Option<deletion::Deletion>>,
    metrics: RecordMetrics,
}

impl NodeRecords {
    /// Registers the metrics. `identity` is what this node says about itself to its peers.
    pub fn new(
        node: Arc<LocalNode>,
        membership: Arc<Membership>,
        dynamodb: Arc<NodeApi>,
        identity: StreamIdentity,
        config: &Config,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            peers: Peers(PeerCalls::new(identity, membership.clone())),
            membership,
            dynamodb,
            surveys: Mutex::default(),
            pages: Semaphore::new(PAGES),
            reads: Semaphore::new((config.storage.readers / 2).max(1)),
            window: Window::new(&config.limits),
            deletion: Mutex::default(),
            metrics: RecordMetrics::new(),
        })
    }

    /// A node that drains still takes gets and puts. It takes no long work, which would keep it from stopping.
    fn check_serving(&self) -> Result<(), Refused> {
        let why = "the node is starting or stopping: nothing was read or written; ask another node";
        if self.node.tables.is_serving() { Ok(()) } else { Err(Refused::new(ErrorCode::NotReady, why)) }
    }
}

fn invalid(what: &str, advice: &str) -> Refused {
    Refused::new(ErrorCode::InvalidArgument, format!("{what}: nothing was read or written; {advice}"))
}

fn overloaded() -> Refused {
    let why = "the node is busy with other listings, backups or restores: nothing was read or written; try again later";
    Refused::new(ErrorCode::Overloaded, why)
}
