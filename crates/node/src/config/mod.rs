//! The node's configuration: defaults, then a YAML file, then the environment, then flags.
//!
//! Each source can set every key. `storage: {durability: interval}` in the file is
//! `DYNAMO_NODE__STORAGE__DURABILITY=interval` in the environment and `--set storage.durability=interval` as a flag.
//! Unknown keys are refused in all of them.
//!
//! No other module of the node uses YAML. `load` merges the sources, and `check` validates the result. `identity`
//! determines which node this is, `keys` lists all keys, and `tls` and `dynamodb` are those sections.

mod addresses;
mod check;
mod dynamodb;
mod files;
mod identity;
mod keys;
mod load;
mod sizes;
mod tls;

use std::{fmt, path::PathBuf};

use dynamo_ring::NodeId;
pub use dynamodb::{DynamoDbAuth, DynamoDbConfig};
pub use files::read;
pub use load::{ENV_PREFIX, Setting, is_setting, load};
use serde::{Deserialize, Serialize};
pub use sizes::DerivedValue;
pub use tls::{ClientAuth, TlsConfig, TlsMode};

/// The whole configuration. `docs/reference/CONFIGURATION.md` describes each key for users.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields, default, expecting = "sections such as `cluster:` and `node:`")]
pub struct Config {
    /// The cluster that the node belongs to.
    pub cluster: ClusterConfig,
    /// The node itself.
    pub node: NodeConfig,
    /// Its engine.
    pub storage: StorageConfig,
    /// Encryption and authentication.
    pub tls: TlsConfig,
    /// Limits on client requests.
    pub limits: LimitsConfig,
    /// How long things may take.
    pub timeouts: TimeoutsConfig,
    /// Membership and failure detection.
    pub gossip: GossipConfig,
    /// Hinted handoff.
    pub handoff: HandoffConfig,
    /// Background work.
    pub background: BackgroundConfig,
    /// Deleted keys.
    pub tombstones: TombstonesConfig,
    /// Logs.
    pub log: LogConfig,
    /// Threads.
    pub runtime: RuntimeConfig,
    /// The DynamoDB API.
    pub dynamodb: DynamoDbConfig,
}

/// Same on all nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct ClusterConfig {
    /// A unique name. It keeps the nodes and disks of different clusters apart.
    pub name: String,
    /// The key that seals contexts against forgery. The default is derived from the name, and detects only damage.
    pub secret: Option<String>,
    /// N, home replicas of each key.
    pub replication: u8,
    /// Q, a power of two; fixed at creation.
    pub partitions: u32,
    /// The members of the first ring, without nodes that join later. Never change it once the cluster exists.
    pub members: Vec<MemberConfig>,
    /// Addresses (host:port of peers' ports) to ask when no member answers.
    pub seeds: Vec<String>,
    /// `node.retired` of several nodes, for a configuration that they share.
    pub retired: Vec<Retired>,
    /// The name that the cluster was founded with, if it has another one now.
    pub founded_as: Option<String>,
    /// A time by which all first members had their disks, in milliseconds since the Unix epoch. A first member with a
    /// younger disk then knows that it has lost one, even if no other disk remembers that. 0: not known.
    pub founded_ms: u64,
}

impl ClusterConfig {
    /// The name that disks store and that node ids are derived from. It never changes.
    pub fn founding_name(&self) -> &str {
        self.founded_as.as_deref().unwrap_or(&self.name)
    }

    /// The id of the node with this name.
    pub fn node_id(&self, name: &str) -> NodeId {
        NodeId::initial(self.founding_name(), name)
    }
}

/// An incarnation of a disk that left the cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a life like {name: a, life: 1}")]
pub struct Retired {
    /// The name of the node.
    pub name: String,
    /// The last incarnation that left.
    pub life: u64,
}

/// A member of the first ring.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a member like {name: a, zone: z, address: \"a:8400\"}")]
pub struct MemberConfig {
    /// Its stable name.
    pub name: String,
    /// Its zone.
    pub zone: String,
    /// Where its peers reach it, host:port; a stable DNS name rather than an IP address.
    pub address: String,
    /// Its address for clients, until it advertises one itself.
    #[serde(default)]
    pub client_address: String,
    /// Its share of the load.
    #[serde(default = "one")]
    pub weight: u32,
}

fn one() -> u32 {
    1
}

/// This node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct NodeConfig {
    /// Its name in the cluster.
    pub name: String,
    /// Its zone. If `cluster.members` lists this node, the two must agree.
    pub zone: String,
    /// Its share of the load when it joins. The first members get theirs from `cluster.members`.
    pub weight: u32,
    /// Where its data and identity are.
    pub data_dir: PathBuf,
    /// For clients (and admin, health, reflection), host:port. `[::]` is all addresses, `0.0.0.0` all of IPv4.
    pub client_listen: String,
    /// For peers, host:port.
    pub peer_listen: String,
    /// For /metrics, /healthz and /readyz, host:port.
    pub http_listen: String,
    /// The address advertised to clients. Default: the one in `cluster.members`, or else `client_listen`. The host of
    /// the peer address replaces `[::]` or `0.0.0.0`.
    pub advertise_client: Option<String>,
    /// The address advertised to peers. Default: the one in `cluster.members`, or else `peer_listen`.
    pub advertise_peer: Option<String>,
    /// The last incarnation of this node's disk that left the cluster, or 0. At its start, the node empties a disk of
    /// this or an older incarnation.
    pub retired: u64,
}

/// Which engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EngineKind {
    /// On disk.
    Fjall,
    /// Nothing outlives the process.
    Memory,
}

/// What an acknowledgement promises (§6.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DurabilityKind {
    /// W replicas have it on stable storage.
    Fsync,
    /// One replica has it on stable storage, and the others in the operating system's buffers.
    OneFsync,
    /// The replicas have it in buffers, which they sync at an interval.
    Interval,
}

/// The engine.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct StorageConfig {
    /// Which engine.
    pub engine: EngineKind,
    /// What an acknowledgement promises. Same on all nodes.
    pub durability: DurabilityKind,
    /// With `interval`: milliseconds between syncs.
    pub interval_ms: u64,
    /// MiB of block cache. 0 derives it from the memory limit.
    pub cache_mib: u64,
    /// MiB of the record cache in front of the engine. 0 derives it from the memory limit.
    pub records_mib: u64,
    /// MiB of one write buffer. 0 derives it from the memory limit.
    pub memtable_mib: u64,
    /// MiB to keep free beside the engine's needs. With less, the node refuses writes, but not reads or deletions.
    pub reserve_mib: u64,
    /// MiB of hints for other nodes. Above that, the node refuses hints and still takes other writes.
    pub hints_max_mib: u64,
    /// The number of reading threads. 0 derives it from the processor limit.
    pub readers: usize,
}

/// `limits.memory_mib` without a memory limit.
pub(crate) const MEMORY_MIB: u64 = 1024;

/// Limits on client requests.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct LimitsConfig {
    /// Bytes of a key.
    pub key_bytes: usize,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// Siblings of a key, above which a write without their context is refused.
    pub siblings_max: usize,
    /// Entries of a set or a map, above which an update that adds more is refused.
    pub entries_max: usize,
    /// MiB that the siblings of a key may take together. 0 follows the memory limit, and means any size without one.
    pub siblings_mib: u64,
    /// MiB for the records and messages of requests in flight, without those of the DynamoDB API. 0 follows the memory
    /// limit.
    pub memory_mib: u64,
    /// MiB for the bodies and answers of the HTTP API.
    pub http_memory_mib: u64,
    /// Bytes of one message from a client.
    pub message_bytes: usize,
    /// Items of a batch.
    pub batch_items: usize,
    /// Connections of clients; one more is closed at once.
    pub connections: usize,
    /// Unanswered requests of one session, or of one connection of HTTP/2.
    pub session_inflight: usize,
    /// Unfinished requests of the node.
    pub inflight: usize,
}

/// How long things may take, milliseconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct TimeoutsConfig {
    /// A request, in all.
    pub request_ms: u64,
    /// How long the coordinator waits for a replica before it also asks another node.
    pub replica_ms: u64,
    /// Connecting to a peer.
    pub connect_ms: u64,
    /// How long a read waits before it asks one more replica. 0 uses the observed p95.
    pub hedge_ms: u64,
    /// Finishing requests at shutdown.
    pub drain_ms: u64,
    /// Receiving the body of a request to the HTTP API, and sending its response. Also a pause in a large gRPC message.
    pub http_transfer_ms: u64,
    /// How long a jump of the wall clock has to last before the node believes it.
    pub clock_jump_ms: u64,
}

/// Membership and failure detection.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct GossipConfig {
    /// Milliseconds between rounds.
    pub interval_ms: u64,
    /// Milliseconds until a silent suspect counts as down. A starting node that no peer answers takes no requests for
    /// the same time, but for five seconds at most.
    pub down_after_ms: u64,
}

/// Hinted handoff.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct HandoffConfig {
    /// Bytes per second to one returning node.
    pub bytes_per_s: u64,
    /// Hints to one node under way at once.
    pub window: usize,
}

/// Background work: partition transfers, anti-entropy and scans.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct BackgroundConfig {
    /// Bytes per second at least, even if client requests are slow.
    pub rate_min_bytes_per_s: u64,
    /// Bytes per second, at most.
    pub rate_max_bytes_per_s: u64,
    /// The foreground's 99th percentile above which background work slows down, milliseconds.
    pub p99_target_ms: u64,
    /// The acceptable 99th percentile, in percent of its value while background work rests.
    pub p99_bearable_percent: u64,
    /// Milliseconds between anti-entropy checks with another home.
    pub compare_ms: u64,
}

/// Deleted keys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct TombstonesConfig {
    /// The least number of seconds between collection rounds. 0 turns collection off.
    pub collect_every_s: u64,
}

/// Logs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct LogConfig {
    /// How they look.
    pub format: LogFormat,
    /// error, warn, info, debug, trace; or a filter as `tracing` takes it.
    pub level: String,
    /// A request that takes this long is logged. 0 logs none.
    pub slow_request_ms: u64,
    /// Whether the log has the lines of the audit log.
    pub audit: bool,
}

/// How logs look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Threads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields, default, expecting = "a section of keys")]
pub struct RuntimeConfig {
    /// The number of threads that serve requests. 0 means one for each processor, within the processor limit.
    pub threads: usize,
    /// For trying out several sites on one machine: each message to or from another zone takes this much longer.
    pub zone_delay_ms: u64,
}

impl RuntimeConfig {
    /// Into how many shards the tables and the store divide their partitions. Each has a thread that applies writes,
    /// and about half of a write's time is spent there.
    pub fn shards(&self) -> usize {
        // A power of two gives each shard as many partitions.
        1 << (self.threads / 2).clamp(1, dynamo_store::SHARDS_MAX).ilog2()
    }
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            name: "dynamo".into(),
            secret: None,
            replication: 3,
            partitions: 256,
            members: vec![],
            seeds: vec![],
            retired: vec![],
            founded_as: None,
            founded_ms: 0,
        }
    }
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            name: String::new(),
            zone: String::new(),
            weight: 1,
            data_dir: "/var/lib/dynamo".into(),
            client_listen: "[::]:7400".into(),
            peer_listen: "[::]:8400".into(),
            http_listen: "[::]:9400".into(),
            advertise_client: None,
            advertise_peer: None,
            retired: 0,
        }
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            engine: EngineKind::Fjall,
            durability: DurabilityKind::Fsync,
            interval_ms: 100,
            cache_mib: 0,
            records_mib: 0,
            memtable_mib: 0,
            reserve_mib: 256,
            hints_max_mib: 1024,
            readers: 0,
        }
    }
}

impl LimitsConfig {
    /// `memory_mib`, or its default if that was not derived.
    pub(crate) fn request_mib(&self) -> u64 {
        if self.memory_mib == 0 { MEMORY_MIB } else { self.memory_mib }
    }
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            key_bytes: 2048,
            value_bytes: 1 << 20,
            siblings_max: 100,
            entries_max: 1000,
            siblings_mib: 0,
            memory_mib: 0,
            http_memory_mib: 64,
            message_bytes: 16 << 20,
            batch_items: 1000,
            connections: 15_000,
            session_inflight: 1024,
            inflight: 20_000,
        }
    }
}

impl Default for TimeoutsConfig {
    fn default() -> Self {
        Self {
            request_ms: 5000,
            replica_ms: 500,
            connect_ms: 1000,
            hedge_ms: 0,
            drain_ms: 5000,
            http_transfer_ms: 30_000,
            clock_jump_ms: 600_000,
        }
    }
}

impl Default for GossipConfig {
    fn default() -> Self {
        Self { interval_ms: 1000, down_after_ms: 5000 }
    }
}

impl Default for HandoffConfig {
    fn default() -> Self {
        Self { bytes_per_s: 16 << 20, window: 64 }
    }
}

impl Default for BackgroundConfig {
    fn default() -> Self {
        let limits = dynamo_maintenance::Limits::default();
        Self {
            rate_min_bytes_per_s: limits.rate_min_bytes_per_s,
            rate_max_bytes_per_s: limits.rate_max_bytes_per_s,
            p99_target_ms: limits.p99_target_ms,
            p99_bearable_percent: limits.p99_bearable_percent.into(),
            compare_ms: limits.compare_ms,
        }
    }
}

impl Default for TombstonesConfig {
    fn default() -> Self {
        Self { collect_every_s: 3600 }
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { format: LogFormat::Text, level: "info".into(), slow_request_ms: 250, audit: true }
    }
}

/// A configuration that can't be used: what is wrong, where it came from, what to do. The node was not started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// One sentence each; at least one.
    pub problems: Vec<String>,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the configuration can't be used:")?;
        self.problems.iter().try_for_each(|problem| write!(f, "\n  - {problem}"))
    }
}

impl std::error::Error for ConfigError {}

impl From<String> for ConfigError {
    fn from(problem: String) -> Self {
        Self { problems: vec![problem] }
    }
}

/// What is shown of a secret.
const HIDDEN: &str = "(hidden)";

impl Config {
    /// The last incarnation of this node's disk that left the cluster, or 0.
    pub fn retired(&self) -> u64 {
        let shared = self.cluster.retired.iter().filter(|retired| retired.name == self.node.name);
        shared.map(|retired| retired.life).fold(self.node.retired, u64::max)
    }

    /// As YAML, the secret hidden.
    pub fn to_yaml(&self) -> String {
        let mut shown = self.clone();
        shown.cluster.secret = shown.cluster.secret.map(|_| HIDDEN.into());
        to_yaml(&shown)
    }
}

/// Reads a small YAML document of the node's own (its identity).
///
/// # Errors
/// What is wrong with it, with line and column.
pub(crate) fn from_yaml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_yaml::from_str(text).map_err(|error| error.to_string())
}

/// Writes a small YAML document.
pub(crate) fn to_yaml<T: Serialize>(document: &T) -> String {
    serde_yaml::to_string(document).expect("plain data can be written")
}
