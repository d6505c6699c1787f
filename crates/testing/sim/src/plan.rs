//! A whole run as data: the cluster, the clients' operations and the faults, each with its time. A run depends only on
//! its plan, which includes the seed. Saved as YAML, a plan can be replayed.

pub use dynamo_history::Bucket as BucketPlan;
use dynamo_history::Terms;
use serde::{Deserialize, Serialize};

use crate::{
    api_plan::ApiCall,
    backup_plan::PlannedBackup,
    consumer_plan::ConsumerPlan,
    edit::TimedEdit,
    fault::{Fault, TimedFault},
    kubernetes::KubernetesPlan,
    progress_plan::ProgressPlan,
    region_plan::{Act, ActKind, RegionsPlan},
    table_plan::TablePlan,
};

/// The plan of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The scenario that made it.
    pub scenario: String,
    /// The seed for all random numbers of the run itself, such as latencies, losses and the choices of gossip.
    pub seed: u64,
    /// The nodes at the start, and their settings.
    pub cluster: ClusterPlan,
    /// The network between them without faults.
    pub network: NetworkPlan,
    /// The buckets. Keys are assigned to them in turn.
    pub buckets: Vec<BucketPlan>,
    /// Whether the buckets hold maps, counters and sets in turn, instead of plain values.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub typed: bool,
    /// How many keys there are.
    pub keys: u16,
    /// Bytes of a value, at least 8, because the value contains the write's number.
    pub value_bytes: u32,
    /// When clients stop and all faults end, milliseconds.
    pub run_ms: u32,
    /// How long it may then take until all replicas are equal, milliseconds.
    pub settle_ms: u32,
    /// The operations of each client.
    pub clients: Vec<Vec<PlannedOp>>,
    /// What goes wrong, and when.
    pub faults: Vec<TimedFault>,
    /// The ring changes that administrators ask for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<TimedEdit>,
    /// The operators that manage the cluster in Kubernetes. None: the nodes run without Kubernetes.
    #[serde(rename = "tending", default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesPlan>,
    /// The requests to a table. None: tables stay switched off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<TablePlan>,
    /// The calls of the DynamoDB API. With any, the nodes also run their background tasks. They need `table`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<ApiCall>,
    /// The backups and their restores.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<PlannedBackup>,
    /// Set if the cluster is a region. It needs `table`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<RegionsPlan>,
    /// A copy or a trigger. It needs `table`, and no `regions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumer: Option<ConsumerPlan>,
    /// What the cluster promises during its faults, besides safety.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<ProgressPlan>,
}

/// The nodes of a run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterPlan {
    /// The number of nodes.
    pub nodes: u8,
    /// How many of them, counted from the last, are not on the first ring. They have empty disks, and may join.
    #[serde(default)]
    pub spares: u8,
    /// The number of zones.
    pub zones: u8,
    /// N, the number of replicas of each key.
    pub replication: u8,
    /// Q, the number of partitions.
    pub partitions: u32,
    /// What an acknowledgement promises (§6.1).
    pub durability: DurabilityPlan,
    /// Bytes of hints that a node may hold.
    pub hints_bytes_max: u64,
    /// The number of siblings from which on blind writes are refused.
    pub siblings_max: u16,
    /// The shortest time between two collections of tombstones, milliseconds. 0: there are none. A real node waits an
    /// hour by default, but a run lasts only minutes.
    #[serde(default = "collect_every_ms")]
    pub collect_every_ms: u32,
    /// How often a node is asked whether its ring is the newest, milliseconds. The nodes take turns. 0: never.
    #[serde(rename = "looks_every_ms", default)]
    pub quorum_read_every_ms: u32,
    /// Whether the nodes have `cluster.founded_ms`, so that each knows if its disk is younger than the cluster.
    #[serde(default)]
    pub knows_founding: bool,
    /// The size of a write buffer.
    #[serde(default = "buffer_bytes")]
    pub buffer_bytes: u32,
    /// Whether a flush takes time, so that commits may have to wait for one.
    #[serde(default)]
    pub slow_flushes: bool,
    /// A node has up to so many shards more than one. Their number changes with each of its starts.
    #[serde(default)]
    pub more_shards: u8,
}

/// The default. It is so small that most runs use each segment of the log again.
pub fn buffer_bytes() -> u32 {
    16 << 10
}

/// The default for plans that do not set it.
pub fn collect_every_ms() -> u32 {
    10_000
}

/// What an acknowledgement promises (§6.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DurabilityPlan {
    /// W durable copies.
    Fsync,
    /// W copies, one of them durable.
    OneFsync,
    /// W copies that the operating systems have. They are synced every 100 ms.
    Interval,
}

/// The network without faults.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetworkPlan {
    /// The shortest time for one direction, microseconds.
    pub latency_us: u32,
    /// The mean of the random time that is added, microseconds.
    pub jitter_us: u32,
    /// What is added between two zones, microseconds.
    #[serde(default)]
    pub zone_us: u32,
}

/// A planned operation of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedOp {
    /// When it begins, milliseconds. It begins later if the client's previous operation takes longer.
    pub at_ms: u32,
    /// The key's number in the run.
    pub key: u16,
    /// The kind of operation.
    pub what: OpKind,
    /// The first node that is asked. None: a replica, as a client does that knows the ring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<u8>,
}

/// What a client does to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OpKind {
    /// Reads the key, and keeps the context.
    Get,
    /// Writes with the context from before, if the client has one.
    Put,
    /// Writes without a context.
    BlindPut,
    /// Reads, and then replaces what it read. This adds an element to a set, or sets a register's next value.
    Update,
    /// Reads, and then deletes what it read.
    Delete,
}

impl Plan {
    /// Whether a node's wall clock is wrong at some time.
    pub(crate) fn has_wrong_clock(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, Fault::Clock { .. }))
    }

    /// Keeps the table, and removes the requests of its own clients.
    pub(crate) fn clear_table_requests(&mut self) {
        if let Some(table) = &mut self.table {
            table.requests.clear();
        }
    }

    /// Whether it has calls about this DynamoDB table.
    pub fn calls_table(&self, table: &str) -> bool {
        self.calls.iter().any(|call| call.what.table() == table)
    }

    /// Whether its nodes deliver logs to indexes and streams.
    pub fn has_indexes(&self) -> bool {
        self.calls_table(crate::api_plan::TAGGED) || self.regions.is_some() || self.consumer.is_some()
    }

    /// When all faults end and clients stop, microseconds.
    pub fn run_us(&self) -> u64 {
        u64::from(self.run_ms) * 1000
    }

    /// The bucket of a key.
    pub fn bucket_of(&self, key: usize) -> usize {
        key % self.buckets.len()
    }

    /// R and W of a bucket.
    pub fn quorums(&self, bucket: usize) -> (u8, u8) {
        self.buckets[bucket].quorums(self.cluster.replication)
    }

    /// The number of operations of all clients.
    pub fn operations(&self) -> usize {
        let requests = self.table.as_ref().map_or(0, |table| table.requests.len());
        self.clients.iter().map(Vec::len).sum::<usize>()
            + requests
            + self.calls.len()
            + self.regions.as_ref().map_or(0, |regions| regions.acts.len())
    }

    /// Whether a lost disk or a power failure may take acknowledged writes with it, by the promised durability. Such a
    /// loss is then no violation.
    pub fn may_lose(&self) -> bool {
        let cut = |fault: &TimedFault| matches!(fault.what, Fault::Crash { power: true, .. });
        self.cluster.durability == DurabilityPlan::Interval && self.faults.iter().any(cut)
    }

    /// What the cluster promises to its clients.
    pub fn terms(&self) -> Terms {
        let ClusterPlan { nodes, replication, siblings_max, .. } = self.cluster;
        let buckets = self.buckets.clone();
        let may_lose = self.may_lose();
        // A cut turns one side into two. A node that comes back from any other fault has missed the writes of that
        // time.
        let apart = (1 + self.faults.len() + self.edits.len()).min(nodes.into()) as u8;
        Terms { keys: self.keys, buckets, replication, nodes, siblings_max, apart, may_lose }
    }

    /// The plan as YAML.
    ///
    /// # Panics
    /// Never: plain data can be written.
    pub fn to_yaml(&self) -> String {
        serde_yaml::to_string(self).expect("plain data can be written")
    }

    /// Reads a plan from YAML.
    ///
    /// # Errors
    /// What is wrong with it, with line and column.
    pub fn from_yaml(text: &str) -> Result<Self, String> {
        let plan: Self = serde_yaml::from_str(text).map_err(|error| error.to_string())?;
        plan.check()?;
        Ok(plan)
    }

    /// Checks what a run relies on.
    fn check(&self) -> Result<(), String> {
        self.check_sizes()?;
        self.check_clients()?;
        self.check_regions()?;
        self.check_backups()?;
        self.check_events()
    }

    fn check_sizes(&self) -> Result<(), String> {
        let ClusterPlan { nodes, spares, zones, .. } = self.cluster;
        if nodes > 64 || nodes <= spares || zones == 0 || self.buckets.is_empty() || self.keys == 0 {
            return Err("a run has 1 to 64 nodes, a zone, a bucket and a key".into());
        }
        if self.value_bytes < 8 || self.clients.len() > 64 {
            return Err("values have at least 8 bytes, and there are at most 64 clients".into());
        }
        Ok(())
    }

    fn check_clients(&self) -> Result<(), String> {
        let exists = |node: u8| node < self.cluster.nodes;
        let mut operations = self.clients.iter().flatten();
        if operations.any(|op| op.key >= self.keys || op.via.is_some_and(|node| !exists(node))) {
            return Err("an operation on a key or at a node that there is not".into());
        }
        if let Some(TablePlan { items, requests, .. }) = &self.table
            && (items % 2 == 1 || requests.iter().any(|request| request.item >= *items || !exists(request.via)))
        {
            return Err("a table needs an even number of items, and requests to items and nodes that exist".into());
        }
        if self.calls.iter().any(|call| self.table.is_none() || !exists(call.via)) {
            return Err("a call of the API needs a table, and a node that exists".into());
        }
        if self.consumer.is_some() && (self.table.is_none() || self.regions.is_some()) {
            return Err("a copy or a trigger needs a table, and no regions".into());
        }
        Ok(())
    }

    fn check_regions(&self) -> Result<(), String> {
        let Some(RegionsPlan { others, acts, .. }) = &self.regions else { return Ok(()) };
        for other in others {
            other.check()?;
        }
        // Region 0 is the plan's own cluster, which is never replaced.
        let is_wrong =
            |act: &Act| usize::from(act.region) > others.len() || (act.region == 0 && act.what == ActKind::Destroy);
        if self.table.is_none() || acts.iter().any(is_wrong) {
            return Err("a region needs a table, and an act needs a region that exists".into());
        }
        Ok(())
    }

    fn check_backups(&self) -> Result<(), String> {
        let has_source = |backup: &PlannedBackup| match backup.buckets.iter().max() {
            Some(last) => usize::from(*last) < self.buckets.len(),
            None => self.table.is_some(),
        };
        if !self.backups.iter().all(has_source) {
            return Err("a backup names a bucket or a table that does not exist".into());
        }
        Ok(())
    }

    /// Checks the ring changes, the events in Kubernetes and the faults.
    fn check_events(&self) -> Result<(), String> {
        let nodes = self.cluster.nodes;
        if self.edits.iter().any(|edit| edit.via >= nodes || !edit.edit.fits(nodes)) {
            return Err("an edit of a node that there is not".into());
        }
        if let Some(KubernetesPlan { operators, events }) = &self.kubernetes
            && (*operators == 0 || events.iter().any(|timed| !timed.event.fits(nodes, *operators)))
        {
            return Err("a deed that concerns a node or an operator that there is not".into());
        }
        let endpoints = nodes + self.clients.len() as u8;
        if self.faults.iter().any(|fault| !fault.what.fits(nodes, endpoints)) {
            return Err("a fault of a node that there is not".into());
        }
        Ok(())
    }
}
