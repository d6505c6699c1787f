//! The cluster of one store on its machines, filled with keys.
//!
//! The clients of each node write keys of their own. A write that has failed may appear at any time, so it makes the
//! check of its key more lenient. This way the failures at a sick node do not weaken the check of the others' writes.

use std::{ops::Range, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use clap::ValueEnum;
use dynamo_history::ledger::Ledger;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::{Flags, NODES, faults::Fault};
use crate::{
    commands::subjects::items::indexes_and_stream,
    drivers::{
        Connected, Interface,
        dynamodb::{self, Calls, DynamoDb, api::Api},
        etcd::{Etcd, Reads},
        grpc::Grpc,
        ours::{Bucket, Contexts},
    },
    metrics::Metrics,
    stores::{
        check::{Checked, check, with_retries},
        machines::Machines,
        ours::{self, Settings},
        peers::{self, Peer},
    },
    workload::{Load, SharedLoad, draw::Values},
};

const VALUE_BYTES: usize = 1024;
const LARGE_VALUE_BYTES: usize = 400_000;
const HEAVY_VALUE_BYTES: usize = 20_000;
/// The keys of a node's clients if the values are large, and in `disks1500-heavy`.
const LARGE_KEYS: u64 = 32;
const HEAVY_KEYS: u64 = 1000;
/// A node that flaps answers within this time.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// PutItem and consistent GetItem of the DynamoDB API
    Table,
    /// A bucket with strict quorums, through gRPC
    Strict,
    /// A bucket with sloppy quorums, through gRPC
    Sloppy,
    /// Puts and linearizable reads
    Etcd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum EtcdRole {
    Leader,
    Follower,
}

impl Kind {
    /// The store's name in the rows.
    pub fn name(self) -> &'static str {
        self.interface().map_or(Peer::Etcd.name(), Interface::store)
    }

    /// `None` for etcd.
    fn interface(self) -> Option<Interface> {
        match self {
            Self::Table => Some(Interface::Api(Calls::Plain)),
            Self::Strict => Some(Interface::Client(Bucket::Strict)),
            Self::Sloppy => Some(Interface::Client(Bucket::Default)),
            Self::Etcd => None,
        }
    }
}

/// What it takes to connect to one node.
#[derive(Clone)]
pub struct NodeAccess {
    pub address: String,
    kind: Kind,
    contexts: Contexts,
}

impl NodeAccess {
    /// A client that asks only this node, and repeats no call.
    pub async fn connect(&self) -> Result<Connected> {
        Ok(match self.kind.interface() {
            Some(Interface::Api(calls)) => Connected::DynamoDb(DynamoDb::new(Api::new([self.address.clone()]), calls)),
            Some(Interface::Client(bucket)) => {
                Connected::Grpc(Grpc::connect(&self.address, bucket, self.contexts.clone()).await?)
            }
            None => Connected::Etcd(Etcd::connect(&[&self.address], Reads::Linearizable).await?),
        })
    }
}

/// What a node has counted since its start.
#[derive(Debug, Clone, Copy)]
pub struct Counters {
    pub elections: u64,
    pub demotions: u64,
}

enum Cluster {
    Ours(Box<ours::Cluster>),
    Etcd(peers::Cluster),
}

pub struct Contender {
    pub kind: Kind,
    cluster: Cluster,
    contexts: Contexts,
    pub ledger: Arc<Ledger>,
    pub values: Values,
    /// The load that has filled it.
    pub filling: Load,
}

impl Contender {
    /// Starts an empty cluster, and writes each key.
    pub async fn start(
        kind: Kind,
        fault: Fault,
        flags: &Flags,
        mut settings: Settings,
        machines: Arc<Machines>,
    ) -> Result<Self> {
        if fault == Fault::IdleConnections {
            let limit = flags.severity.idle_connections / 2;
            settings.sets.extend(["dynamodb", "limits"].map(|section| format!("{section}.connections={limit}")));
        }
        let cluster = if let Some(interface) = kind.interface() {
            let mut cluster = ours::Cluster::make(Settings { interface, machines: Some(machines), ..settings })?;
            cluster.start().await?;
            Cluster::Ours(Box::new(cluster))
        } else {
            let mut cluster = peers::Cluster::find(Peer::Etcd)?;
            cluster.run_on(machines);
            cluster.renew().await?;
            Cluster::Etcd(cluster)
        };

        let (value_bytes, keys_of_node) = match fault {
            Fault::LargeItems => (LARGE_VALUE_BYTES, LARGE_KEYS),
            Fault::Disks1500Heavy => (HEAVY_VALUE_BYTES, HEAVY_KEYS),
            _ => (VALUE_BYTES, flags.keys),
        };
        // One range for each node's clients, and one that stays idle.
        let keys = (NODES as u64 + 1) * keys_of_node;
        let store = Self {
            kind,
            cluster,
            contexts: Contexts::new(keys),
            ledger: Arc::new(Ledger::new(keys)),
            values: Values::new(value_bytes),
            filling: Load { keys, value_bytes, read_percent: 0, clients: NODES },
        };
        if fault == Fault::LargeItems {
            let derived = indexes_and_stream(&[("p", "S"), ("s", "N")], ["p", "s"]);
            Api::new([store.access(0).address]).create(dynamodb::TABLE, true, derived).await?;
        }
        store.fill().await?;
        Ok(store)
    }

    async fn fill(&self) -> Result<()> {
        let driver = self.connect_to_all().await?;
        with_retries(|| driver.create()).await?;
        let load = SharedLoad { driver, ledger: self.ledger.clone(), values: self.values.clone(), load: self.filling };
        Arc::new(load).preload(|| {}).await
    }

    async fn connect_to_all(&self) -> Result<Connected> {
        match &self.cluster {
            Cluster::Ours(cluster) => cluster.connect(self.contexts.clone()).await,
            Cluster::Etcd(cluster) => cluster.connect(&self.ledger).await,
        }
    }

    /// The keys that the clients of this node read and write.
    pub fn keys_of(&self, node: usize) -> Range<u64> {
        let each = self.filling.keys / (NODES as u64 + 1);
        node as u64 * each..(node as u64 + 1) * each
    }

    /// Keys that exist, and that no client writes.
    pub fn idle_keys(&self) -> Range<u64> {
        self.keys_of(NODES)
    }

    pub fn access(&self, node: usize) -> NodeAccess {
        let mut addresses = match &self.cluster {
            Cluster::Ours(cluster) if self.kind == Kind::Table => cluster.api_addresses(),
            Cluster::Ours(cluster) => cluster.endpoints(),
            Cluster::Etcd(cluster) => cluster.addresses(),
        };
        NodeAccess { address: addresses.swap_remove(node), kind: self.kind, contexts: self.contexts.clone() }
    }

    /// The node that gets the fault. Each of ours leads a third of the partitions, so any will do.
    pub async fn choose_sick(&self, role: EtcdRole) -> Result<usize> {
        if self.kind != Kind::Etcd {
            return Ok(NODES - 1);
        }
        for node in 0..NODES {
            if self.metrics(node).await?.sum("etcd_server_is_leader")? > 0.0 {
                return Ok(if role == EtcdRole::Leader { node } else { (node + 1) % NODES });
            }
        }
        anyhow::bail!("etcd has no leader before the fault")
    }

    /// The port that has only metrics and probes, if the store has one.
    pub fn metrics_port(&self) -> Option<u16> {
        let Cluster::Ours(cluster) = &self.cluster else { return None };
        cluster.http_address(0).rsplit_once(':')?.1.parse().ok()
    }

    async fn metrics(&self, node: usize) -> Result<Metrics> {
        let address = match &self.cluster {
            Cluster::Ours(cluster) => cluster.http_address(node),
            Cluster::Etcd(_) => self.access(node).address,
        };
        timeout(METRICS_TIMEOUT, Metrics::read(address)).await?
    }

    /// For each node its counters, or `None` if it does not answer.
    pub async fn counters(&self) -> Vec<Option<Counters>> {
        let elections = match self.cluster {
            Cluster::Ours(_) => "dynamo_table_elections_total",
            Cluster::Etcd(_) => "etcd_server_leader_changes_seen_total",
        };
        let read = async |node| {
            let metrics = self.metrics(node).await.ok()?;
            Some(Counters {
                elections: metrics.sum(elections).ok()? as u64,
                demotions: metrics.sum("dynamo_peer_demotions_total").ok()? as u64,
            })
        };
        join_all((0..NODES).map(read)).await
    }

    /// The process of a node, while all nodes run.
    pub fn pid(&self, node: usize) -> Result<u32> {
        let pids = match &self.cluster {
            Cluster::Ours(cluster) => cluster.pids(),
            Cluster::Etcd(cluster) => cluster.pids(),
        };
        Ok(<[u32; NODES]>::try_from(pids).ok().context("a node has ended before the fault")?[node])
    }

    pub async fn kill_one(&self, node: usize) -> Result<()> {
        match &self.cluster {
            Cluster::Ours(cluster) => cluster.kill_one(node).await,
            Cluster::Etcd(cluster) => cluster.kill_one(node)?,
        }
        Ok(())
    }

    /// Kills all nodes with `kill -9`, starts them again, and checks each key.
    pub async fn crash_and_check(&mut self) -> Result<Checked> {
        match &mut self.cluster {
            Cluster::Ours(cluster) => {
                cluster.kill().await;
                cluster.start().await?;
            }
            Cluster::Etcd(cluster) => cluster.crash().await?,
        }
        check(&self.connect_to_all().await?, &self.ledger, self.filling.keys).await
    }
}
