//! Opens the store, and finds out whether its disk begins a new incarnation.

use std::path::{Path, PathBuf};

use anyhow::Context;
use dynamo_engine::MemoryEngine;
use dynamo_files::{Readers, write_atomically};
use dynamo_maintenance::Started;
use dynamo_ring::NodeId;
use dynamo_store::{DataDir, Durability as StoreDurability, Identity as Minting, Opened, Settings as StoreSettings};

use crate::{
    config::{Config, DurabilityKind, EngineKind},
    lifecycle::identity::{DataDirectory, HighestKnown, Identity},
    store::LocalStore,
    system::{clock::Clock, files_open::FilesOpen},
};

/// The file that names the release which has created the store. Releases before 0.6.0 have written none.
const CREATED_BY: &str = "created-by";

/// Notes this release if the store does not exist yet. Call this before the store is opened, so that no crash leaves
/// a new store without the note.
pub fn note_new_store(data_dir: &Path, store: &Path) -> anyhow::Result<()> {
    if store.exists() {
        return Ok(());
    }
    let path = data_dir.join(CREATED_BY);
    let release = concat!(env!("CARGO_PKG_VERSION"), "\n");
    write_atomically(&path, release.as_bytes(), Readers::Owner)
        .with_context(|| format!("{} can't be written", path.display()))
}

/// Whether a release whose clusters have ids has created the store.
pub fn has_new_disk(data_dir: &Path) -> bool {
    data_dir.join(CREATED_BY).exists()
}

/// Opens the store, and returns what was found. New versions get this incarnation at first.
pub async fn open_store(
    config: &Config,
    store_dir: PathBuf,
    id: NodeId,
    incarnation: u64,
) -> anyhow::Result<(LocalStore, Opened)> {
    let storage = &config.storage;
    let settings = StoreSettings {
        durability: match storage.durability {
            DurabilityKind::Fsync => StoreDurability::Fsync,
            DurabilityKind::OneFsync => StoreDurability::OneFsync,
            DurabilityKind::Interval => StoreDurability::Interval { ms: storage.interval_ms },
        },
        cache_bytes: storage.cache_mib << 20,
        records_bytes: storage.records_mib << 20,
        buffer_bytes: storage.memtable_mib << 20,
        reserve_bytes: storage.reserve_mib << 20,
        hints_bytes_max: storage.hints_max_mib << 20,
        siblings_max: config.limits.siblings_max,
        siblings_bytes_max: match config.limits.siblings_mib {
            0 => usize::MAX,
            mib => (mib as usize) << 20,
        },
        read_threads: storage.readers,
        shards: config.runtime.shards(),
        files_open_max: FilesOpen::here().engine,
        ..StoreSettings::default()
    };

    let minting = Minting { node: id.0, incarnation };
    let engine = storage.engine;
    let dir = config.node.data_dir.clone();
    tracing::info!(target: "dynamo_node::server", "opening the store, which may take a minute after a crash");
    let opened = tokio::task::spawn_blocking(move || match engine {
        EngineKind::Fjall => LocalStore::open(DataDir::take(store_dir)?, settings, minting),
        EngineKind::Memory => {
            LocalStore::in_memory(MemoryEngine::new(), settings, minting, dynamo_store::disk_probe(&dir))
        }
    });
    let (store, found) = opened.await.context("opening the store")??;
    tracing::info!(
        target: "dynamo_node::server",
        new = found.new,
        clean = found.clean,
        commit = found.commit,
        "the store is open"
    );
    Ok((store, found))
}

/// Whether the disk's incarnation begins with this start. It does on a new disk, and on one whose store is gone or has
/// lost durable writes: then the disk gets a new incarnation.
pub fn begins_incarnation(
    config: &Config,
    directory: &mut DataDirectory,
    store: &LocalStore,
    found: &Opened,
) -> anyhow::Result<bool> {
    let is_first_start = directory.identity.boot == 1;
    if config.storage.engine == EngineKind::Memory {
        return Ok(is_first_start);
    }
    let is_store_gone = found.new && !is_first_start;
    if found.lost_tail || is_store_gone {
        directory.begin_incarnation(Clock::wall_ms(), HighestKnown::default())?;
        store.loss_is_known().context("the loss of durable writes can't be noted")?;
    }

    if is_store_gone {
        let incarnation = directory.identity.incarnation;
        tracing::warn!(
            target: "dynamo_node::server",
            life = incarnation,
            "there is no store beside this disk's identity: it goes on as a new disk"
        );
    } else if found.lost_tail {
        tracing::error!(
            target: "dynamo_node::server",
            life = directory.identity.incarnation,
            "this disk has lost writes that were durable: it goes on as a new disk in place of the old one; what it \
             lacks is fetched from the replicas, and strict reads are refused here until then; check the disk"
        );
    }
    Ok(is_first_start || found.lost_tail || is_store_gone)
}

/// How this start is identified to other nodes.
pub fn started(config: &Config, identity: &Identity, found: &Opened) -> Started {
    let Identity { incarnation, boot, .. } = *identity;
    let nonce = rand::random();
    match config.storage.engine {
        EngineKind::Fjall => Started { incarnation, boot, nonce, found: found.commit, durable: found.commit },
        // An engine in memory has no durable data, so none can be missing.
        EngineKind::Memory => Started { incarnation, boot, nonce, found: u64::MAX, durable: 0 },
    }
}
