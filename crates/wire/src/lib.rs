//! The messages and services of clients, nodes and the operator, generated from `proto/`.
//!
//! This crate decides nothing. The crates that use the messages (`node`, `client`) convert them to the types of the
//! protocol crates. Byte fields are [`bytes::Bytes`], so that a value is not copied between socket and engine.

mod buckets;
mod health;
mod records;
mod tables;
mod types;

pub use buckets::generation_name;
pub use records::{KNOWN_MAX, fingerprint};
pub use tables::{CONTEXT_OF_ITEM, CONTEXT_OF_NO_ITEM, is_table_context};
pub use types::{DataType, Fetched, Typed};

/// The newest version of the protocol between nodes that this release knows. Two nodes use the newest version that
/// both know.
pub const PEER_PROTOCOL: u32 = 12;
/// The first version whose ring configuration may have the buckets and the cluster's id.
pub const PEER_PROTOCOL_AGREED_BUCKETS: u32 = 12;
/// The first version whose nodes answer a [`v1::HealthProbe`].
pub const PEER_PROTOCOL_HEALTH: u32 = 12;
/// The first version that knows members without a vote on the ring.
pub const PEER_PROTOCOL_NON_VOTERS: u32 = 12;
/// The oldest version that this release knows. Each release knows the newest version of the release before, so that
/// nodes can be upgraded one by one.
pub const PEER_PROTOCOL_LOWEST: u32 = 11;
/// Metadata key that carries the name of an [`v1::ErrorCode`] beside a gRPC status.
pub const CODE_METADATA: &str = "dynamo-code";
/// Metadata key for the name of a cluster. Peers send it when they open a stream. A client sends the name of its
/// cluster, once it knows it, with each call and each session. A node answers a session with its own.
pub const CLUSTER_METADATA: &str = "dynamo-cluster";
/// With this header, the DynamoDB port of a node on loopback tells a caller on its machine where its clients' port is.
pub const ENDPOINT_HEADER: &str = "x-dynamo-endpoint";
/// Each response of a demoted node's DynamoDB port has this header. A client that knows other nodes should go there.
pub const DEMOTED_HEADER: &str = "x-dynamo-demoted";
/// Metadata key of a replica stream: the sender's node id.
pub const NODE_METADATA: &str = "dynamo-node";
/// Metadata key of a replica stream: the id of the node that the sender expects.
pub const TARGET_METADATA: &str = "dynamo-target";
/// Metadata key of a replica stream: the epoch and a digest of the sender's ring.
pub const RING_METADATA: &str = "dynamo-ring";
/// Metadata key of a replica stream: the sender's [`PEER_PROTOCOL`]. In the answer: the version that both use.
pub const PROTOCOL_METADATA: &str = "dynamo-protocol";
/// Metadata key of a replica stream: the sender's [`PEER_PROTOCOL_LOWEST`].
pub const PROTOCOL_LOWEST_METADATA: &str = "dynamo-protocol-lowest";
/// The path that opens a client's session.
pub const SESSION_PATH: &str = "/dynamo.v1.Kv/Session";
/// The path that opens a connection between two nodes.
pub const EXCHANGE_PATH: &str = "/dynamo.v1.Replica/Exchange";
/// Name of the bucket that always exists.
pub const DEFAULT_BUCKET: &str = "default";
/// The tag of a table while `dynamo copy` fills it.
pub const COPY_TAG: &str = "dynamo-k8s.io/copy";
/// The flag that a backup's or an archiver's refusal names if its location has another cluster's data. The operator
/// gets only the text of that refusal, and knows it by this flag.
pub const NEW_CLUSTER_FLAG: &str = "--new-cluster";
/// The triggers of a table keep their state in the table whose name has this end.
pub const TRIGGERS_SUFFIX: &str = ".triggers";

/// Package `dynamo.v1`.
#[allow(missing_docs, clippy::all, clippy::pedantic)]
pub mod v1 {
    include!("../generated/v1.rs");
}

/// The compiled descriptors, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("../generated/descriptors.bin");
