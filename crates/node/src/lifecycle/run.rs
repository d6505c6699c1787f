//! Runs a node from its start to its stop: takes its ports and its disk, and acts on the verdict about that disk.
//!
//! `assembly` builds the node's parts, and `serve` runs them.

use std::sync::Arc;

use anyhow::Context;
use dynamo_maintenance::start::{Start, Verdict};
use dynamo_ring::NodeId;
use tokio::{net::TcpListener, sync::watch};

use super::{
    assembly::{Assembly, Credentials},
    disk::{begins_incarnation, note_new_store, open_store, started},
    identity::{self, DataDirectory, HighestKnown},
    serve::Listeners,
};
use crate::{
    config::{Config, EngineKind},
    front::dynamodb,
    losses::GIVEN_UP_FOLDER,
    net::listen::listen,
    store::LocalStore,
    system::clock::Clock,
    telemetry::exposition::Metrics,
    tls,
};

/// A temporary incarnation has this bit set. No incarnation of a disk has.
const TEMPORARY_INCARNATION_BIT: u64 = 1 << 63;

/// Why a node has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// It was told to stop.
    Stopped,
    /// Its disk was an old copy, older than the last collection of tombstones, or forgotten. The disk has a new
    /// incarnation now, and the node has to be run again.
    AsAnOldCopy,
}

/// Runs a node until `stop` turns true, and then stops it in order: it accepts no new requests, finishes those in
/// flight, and closes the engine. A node whose disk turns out to be an old copy stops in the same way.
///
/// # Errors
/// The node could not start, for example because a port is in use or the data directory belongs to another node. Or
/// the engine could not be closed.
pub async fn run(config: Config, stop: watch::Receiver<bool>) -> anyhow::Result<Ended> {
    let sockets = Sockets::bind(&config).await?;
    run_on(config, sockets, stop).await
}

/// Like [`run`], on ports that are bound already. So the system can choose them.
///
/// # Errors
/// As [`run`].
pub async fn run_on(config: Config, sockets: Sockets, mut stop: watch::Receiver<bool>) -> anyhow::Result<Ended> {
    let me = config.this_node();
    let id = config.cluster.node_id(&me.name);
    let Sockets { client, peer, http, dynamodb } = sockets;
    let dynamodb = dynamodb.map(|socket| dynamodb::Listener::new(&config, socket)).transpose()?;
    let roles = dynamodb.as_ref().map(dynamodb::Listener::directory).unwrap_or_default();
    let listeners = Listeners { client, peer, http, dynamodb };

    // This locks the data directory until the node has stopped.
    let mut directory = open_directory(&config, &me.name, id)?;
    let (tls, signer) = tls::open(&config, &mut stop).await?.unzip();
    let (store, start) = open_disk(&config, &mut directory, id).await?;

    // The parts register their metrics, so the recorder comes first.
    let metrics = Metrics::install();
    let mut assembly = Assembly::new(
        &config,
        &me,
        id,
        &directory.identity,
        store.clone(),
        start,
        Credentials { tls, directory: roles },
    )?;
    assembly.signer = signer.flatten();
    let outcome = assembly.serve(&config, listeners, metrics, stop).await;

    // The store is closed after a failure too, and before a verdict deletes or moves it.
    tokio::task::spawn_blocking(move || store.close()).await.context("closing the store")?;
    apply_verdict(outcome?, &mut directory, &me.name)
}

fn open_directory(config: &Config, name: &str, id: NodeId) -> anyhow::Result<DataDirectory> {
    let data_dir = &config.node.data_dir;
    let mut directory = identity::open(data_dir, config.cluster.founding_name(), name, id, Clock::wall_ms())?;
    for folder in [directory.store(), data_dir.join(GIVEN_UP_FOLDER)] {
        // A volume may belong to another user, or have no permissions. The node works there all the same.
        if let Err(error) = dynamo_process::privacy::close_folder(&folder) {
            tracing::warn!(folder = %folder.display(), %error, "other users can read this folder: close it with chmod");
        }
    }
    if config.storage.engine == EngineKind::Memory {
        directory.identity = directory.identity.after_amnesia();
    }
    Ok(directory)
}

/// Opens the store, after it has emptied a retired disk. Also returns what maintenance has to know about this start.
async fn open_disk(
    config: &Config,
    directory: &mut DataDirectory,
    id: NodeId,
) -> anyhow::Result<(Arc<LocalStore>, Start)> {
    let retired =
        directory.retire(config.retired(), Clock::wall_ms()).context("emptying a disk that left its cluster")?;
    directory.remove_discarded().context("removing what is left of a store that was discarded")?;
    note_new_store(&config.node.data_dir, &directory.store())?;

    let temporary_incarnation = rand::random::<u64>() | TEMPORARY_INCARNATION_BIT;
    let (store, found) = open_store(config, directory.store(), id, temporary_incarnation).await?;
    let born = retired.is_some() || begins_incarnation(config, directory, &store, &found)?;

    let started = started(config, &directory.identity, &found);
    // A disk that is younger than its cluster has taken the place of another one.
    let founded_ms = config.cluster.founded_ms;
    let replaces = founded_ms != 0 && started.incarnation > founded_ms;
    let start = Start { started, temporary_incarnation, born, empty: found.new, replaces, wall_ms: Clock::wall_ms() };
    Ok((Arc::new(store), start))
}

/// Gives the disk a new incarnation, if rollback detection has ended the old one. The store must be closed.
fn apply_verdict(verdict: Verdict, directory: &mut DataDirectory, name: &str) -> anyhow::Result<Ended> {
    match verdict {
        Verdict::Superseded(superseded) => {
            let known = HighestKnown { incarnation: superseded.newest_incarnation, boot: superseded.mark.boot };
            directory.begin_incarnation(Clock::wall_ms(), known)?;
            tracing::error!(
                target: "dynamo_node::server",
                node = name,
                life = directory.identity.incarnation,
                "{superseded}: it may have forgotten what it acknowledged and promised, so it goes on as a new disk in \
                 place of the old one; what it lacks is fetched from the replicas, and strict reads are refused here \
                 until then; if another process runs on the newer copy, stop one of them"
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Outlived => {
            directory.begin_incarnation(Clock::wall_ms(), HighestKnown::default())?;
            directory.discard_store().context("emptying a disk that is older than the last tombstone collection")?;
            tracing::error!(
                target: "dynamo_node::server",
                node = name,
                life = directory.identity.incarnation,
                "tombstones were collected since this disk was written, so it could bring back deleted keys: it was \
                 emptied, and goes on as a new disk in place of the old one; all that it had, and more, is fetched \
                 from the replicas, and strict reads are refused here until then"
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Forgotten => {
            let kept = directory.quarantine_store().context("setting aside the store of a forgotten ring change")?;
            directory.begin_incarnation(Clock::wall_ms(), HighestKnown::default())?;
            tracing::error!(
                target: "dynamo_node::server",
                node = name,
                life = directory.identity.incarnation,
                "the members have lost most of their disks, and went on without this node: it starts empty, and can \
                 join again; `dynamo status` shows whether writes may be lost; its old store stays in {} until you \
                 delete it",
                kept.display()
            );
            Ok(Ended::AsAnOldCopy)
        }
        Verdict::Pending | Verdict::Verified => {
            tracing::info!(target: "dynamo_node::server", node = name, "stopped");
            Ok(Ended::Stopped)
        }
    }
}

/// The ports of a node.
pub struct Sockets {
    /// For clients.
    pub client: TcpListener,
    /// For peers.
    pub peer: TcpListener,
    /// For metrics and probes.
    pub http: TcpListener,
    /// For the DynamoDB API, if it is on.
    pub dynamodb: Option<TcpListener>,
}

impl Sockets {
    async fn bind(config: &Config) -> anyhow::Result<Self> {
        let node = &config.node;
        Ok(Self {
            client: listen("node.client_listen", &node.client_listen).await?,
            peer: listen("node.peer_listen", &node.peer_listen).await?,
            http: listen("node.http_listen", &node.http_listen).await?,
            dynamodb: match &config.dynamodb.listen {
                Some(address) => Some(listen("dynamodb.listen", address).await?),
                None => None,
            },
        })
    }
}
