//! The clusters that are measured. This module starts, loads and stops them.
//!
//! - [`ours`]: this project's nodes
//! - [`peers`]: other stores, through their own scripts
//! - [`check`]: whether acknowledged writes have survived a crash
//! - [`cgroups`]: limits for each node's memory and CPU
//! - [`machines`]: a network namespace and a disk for each node, which can get faults
//! - [`paused`]: stops a store's processes between its slices
//!
//! Only one store gets requests at a time. Between two of its slices, a store is paused. Between two runs, our nodes
//! are stopped. A peer is only paused, because its JVM would have to warm up again after each start.

pub mod cgroups;
pub mod check;
pub mod machines;
pub mod ours;
pub mod paused;
pub mod peers;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use bytes::Bytes;
use dynamo_client::Routing;
use dynamo_history::ledger::Ledger;

use self::{cgroups::MemoryLimit, check::Checked, ours::Durability, peers::Peer};
use crate::{
    costs::CompilersFirst,
    drivers::{
        Connected, Interface,
        ours::{Bucket, Contexts},
    },
    workload::{Load, SharedLoad, draw::Values},
};

/// A store's name and promise, as in the rows.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Label {
    /// For example `dynamo`, `dynamo-tls`, `cassandra` or `etcd`.
    pub store: String,
    /// When a write is acknowledged.
    pub durability: String,
}

impl std::fmt::Display for Label {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.store, self.durability)
    }
}

/// The cluster of a store.
enum Kind {
    Ours { settings: ours::Settings, cluster: Option<Box<ours::Cluster>> },
    Peer(peers::Cluster),
}

/// The content of a loaded store.
struct Loaded {
    ledger: Arc<Ledger>,
    contexts: Contexts,
    values: Values,
}

/// A store that is measured.
pub struct Store {
    label: Label,
    kind: Kind,
    loaded: Option<Loaded>,
    driver: Option<Connected>,
    /// Its nodes were just started, and have no records in memory yet.
    is_cold: bool,
    /// What its values are cut from. None means random bytes.
    pub text: Option<Bytes>,
}

impl Store {
    /// This project's store with these settings.
    pub fn ours(settings: ours::Settings) -> Self {
        let tls = if settings.tls { "-tls" } else { "" };
        let routing = if settings.routing == Routing::Server { "-server-driven" } else { "" };
        let build = if settings.before.is_some() { "-before" } else { "" };
        let store = format!("{}{tls}{routing}{build}", settings.interface.store());
        let label = Label { store, durability: settings.durability.name().to_owned() };
        Self::new(label, Kind::Ours { settings, cluster: None })
    }

    fn new(label: Label, kind: Kind) -> Self {
        Self { label, kind, loaded: None, driver: None, is_cold: false, text: None }
    }

    /// A peer.
    ///
    /// # Errors
    /// Its script was not found.
    pub fn peer(peer: Peer) -> Result<Self> {
        let store = peer.name();
        let durability = peer.durability();
        let label = Label { store: store.to_owned(), durability: durability.to_owned() };
        Ok(Self::new(label, Kind::Peer(peers::Cluster::find(peer)?)))
    }

    /// The store's name and promise.
    pub fn label(&self) -> &Label {
        &self.label
    }

    /// Limits the memory of each node, with its page cache. Call it before the store is loaded.
    ///
    /// # Errors
    /// Those of [`MemoryLimit::make`].
    pub fn limit_memory(&mut self, mib: u64) -> Result<()> {
        match &mut self.kind {
            Kind::Ours { settings, .. } => settings.memory = Some(Arc::new(MemoryLimit::make(settings.nodes, mib)?)),
            Kind::Peer(cluster) => cluster.limit_memory(MemoryLimit::make(ours::REPLICATION, mib)?),
        }
        Ok(())
    }

    /// Switches plain Cassandra to lightweight transactions, and returns how long it has to warm up for them. The store
    /// keeps its keys. Any other store stays as it is, and gives `None`.
    pub fn begin_transactions(&mut self) -> Option<Duration> {
        let Kind::Peer(cluster) = &mut self.kind else { return None };
        let warmup = cluster.begin_transactions()?;
        self.label.store = cluster.peer().name().to_owned();
        self.driver = None;
        Some(warmup)
    }

    /// Whether it is this project's store, and the load goes to a table.
    pub fn has_tables(&self) -> bool {
        let Kind::Ours { settings, .. } = &self.kind else { return false };
        matches!(settings.interface, Interface::Client(Bucket::Table) | Interface::Api(_))
    }

    /// The processes of its nodes.
    pub fn pids(&self) -> Vec<u32> {
        match &self.kind {
            Kind::Ours { cluster, .. } => cluster.as_ref().map(|cluster| cluster.pids()).unwrap_or_default(),
            Kind::Peer(cluster) => cluster.pids(),
        }
    }

    /// Whether the store has the keys of a load. Our stores do not count as loaded after [`Store::crash`].
    pub fn is_loaded(&self) -> bool {
        self.loaded.is_some()
    }

    /// Loads the store with all keys and values of this size, and nothing else. Returns how long the store has to warm
    /// up before it is measured.
    ///
    /// # Errors
    /// The store can't be started, or does not accept the keys.
    pub async fn load(&mut self, load: Load, done: impl Fn() + Clone + Send + 'static) -> Result<Duration> {
        let warmup = self.start_empty(load).await?;
        let _compilers = CompilersFirst::of(&self.pids());
        self.connect(load).await?.preload(done).await?;
        Ok(warmup)
    }

    /// Starts the store without keys. Returns how long it has to warm up.
    ///
    /// # Errors
    /// The store can't be started.
    async fn start_empty(&mut self, load: Load) -> Result<Duration> {
        let ledger = Arc::new(Ledger::new(load.keys));
        self.driver = None;
        let size = load.value_bytes;
        let values = self.text.clone().map_or_else(|| Values::new(size), |text| Values::of_text(size, text));
        self.loaded = Some(Loaded { ledger, contexts: Contexts::new(load.keys), values });
        let warmup = match &mut self.kind {
            Kind::Ours { settings, cluster } => {
                // The old cluster and its files go first.
                *cluster = None;
                *cluster = Some(Box::new(ours::Cluster::make(settings.clone())?));
                Duration::ZERO
            }
            Kind::Peer(cluster) => cluster.renew().await?,
        };
        let shared = self.connect(load).await?;
        check::with_retries(|| shared.driver.create()).await?;
        Ok(warmup)
    }

    /// Starts the store if needed, and connects to it for this load.
    ///
    /// # Errors
    /// The store can't be started.
    pub async fn connect(&mut self, load: Load) -> Result<Arc<SharedLoad<Connected>>> {
        let loaded = self.loaded.as_ref().expect("it is loaded before it is asked");
        match &mut self.kind {
            Kind::Ours { cluster: Some(cluster), .. } => cluster.resume(),
            Kind::Ours { cluster: None, .. } => {}
            Kind::Peer(cluster) => cluster.resume(),
        }
        if let Kind::Ours { cluster: Some(cluster), .. } = &mut self.kind
            && !cluster.is_running()
        {
            cluster.start().await?;
            self.driver = None;
            self.is_cold = true;
        }

        let driver = match (&self.driver, &self.kind) {
            (Some(driver), _) => driver.clone(),
            (None, Kind::Peer(cluster)) => cluster.connect(&loaded.ledger).await?,
            (None, Kind::Ours { cluster, .. }) => {
                let cluster = cluster.as_ref().expect("it is made when it is loaded");
                cluster.connect(loaded.contexts.clone()).await?
            }
        };
        self.driver = Some(driver.clone());
        let ledger = loaded.ledger.clone();
        let values = loaded.values.clone();
        Ok(Arc::new(SharedLoad { driver, ledger, values, load }))
    }

    /// Brings a store into the state that it has after a long run, by reading each key from each replica. This is only
    /// for our stores, because they are started again for each run.
    ///
    /// # Errors
    /// A key can't be read.
    pub async fn warm(&mut self, shared: &SharedLoad<Connected>) -> Result<()> {
        if self.is_cold
            && let Connected::Ours(driver) = &shared.driver
        {
            self.is_cold = false;
            check::read_all_replicas(driver, shared.load.keys).await?;
        }
        Ok(())
    }

    /// Kills all of our nodes at once, as `kill -9` does, starts them again, and checks a sample of the acknowledged
    /// writes. Does nothing for a peer.
    ///
    /// # Errors
    /// The nodes do not start again, or do not answer.
    pub async fn crash(&mut self, load: Load, sample: u64) -> Result<Option<Checked>> {
        let Kind::Ours { cluster: Some(cluster), .. } = &mut self.kind else { return Ok(None) };
        ensure!(cluster.is_running(), "{} has ended by itself", self.label);
        cluster.kill().await;
        let shared = self.connect(load).await?;
        let checked = check::check(&shared.driver, &shared.ledger, sample).await?;
        self.loaded = None;
        Ok(Some(checked))
    }

    /// Closes the connections. The next load opens new ones.
    pub fn disconnect(&mut self) {
        self.driver = None;
    }

    /// Pauses all processes until the next request, so that they do not disturb the other stores.
    ///
    /// # Errors
    /// A process has ended.
    pub fn pause(&mut self) -> Result<()> {
        self.driver = None;
        match &mut self.kind {
            Kind::Ours { cluster: Some(cluster), .. } => cluster.pause(),
            Kind::Ours { cluster: None, .. } => Ok(()),
            Kind::Peer(cluster) => cluster.pause(),
        }
    }

    /// Ends the store's run. Our nodes are stopped and keep their data. A peer is paused.
    ///
    /// # Errors
    /// A peer's process has ended.
    pub async fn rest(&mut self) -> Result<()> {
        self.driver = None;
        match &mut self.kind {
            Kind::Ours { cluster: Some(cluster), .. } => {
                cluster.stop().await;
                Ok(())
            }
            Kind::Ours { cluster: None, .. } => Ok(()),
            Kind::Peer(cluster) => cluster.pause(),
        }
    }

    /// What a reader has to know about a peer's promises.
    pub fn promises(&self) -> Option<&'static str> {
        match &self.kind {
            Kind::Ours { .. } => None,
            Kind::Peer(cluster) => Some(cluster.peer().promises()),
        }
    }
}

/// All stores: one of ours for each durability, further ones with TLS and with another build if requested, and then
/// the peers.
///
/// # Errors
/// A peer was not found, or two peers can't run at the same time.
pub fn all(
    settings: &ours::Settings,
    durabilities: &[Durability],
    with_tls: &[Durability],
    before: Option<&Path>,
    peers: &[Peer],
) -> Result<Vec<Store>> {
    peers::check(peers)?;
    let mut stores = Vec::new();
    for &durability in durabilities {
        let plain = ours::Settings { durability, tls: false, ..settings.clone() };
        let mut variants = vec![plain.clone()];
        if with_tls.contains(&durability) {
            variants.push(ours::Settings { tls: true, ..plain.clone() });
        }
        if let Some(program) = before {
            variants.push(ours::Settings { before: Some(program.to_owned()), ..plain });
        }
        for variant in variants {
            // Our clusters run at the same time, so each needs its own port.
            let port = variant.port + stores.len() as u16;
            stores.push(Store::ours(ours::Settings { port, ..variant }));
        }
    }
    for &peer in peers {
        stores.push(Store::peer(peer)?);
    }
    Ok(stores)
}
