//! Faults of a single node while the store gets requests. It is the last of the store's three nodes.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::{Kind, Store, ours};

impl Store {
    /// The node's process.
    ///
    /// # Errors
    /// The node does not run.
    pub fn victim(&self) -> Result<u32> {
        let pid = match &self.kind {
            Kind::Ours { cluster, .. } => cluster.as_ref().and_then(|cluster| cluster.victim()),
            Kind::Peer(cluster) => cluster.pids().last().copied(),
        };
        pid.with_context(|| format!("{} does not run", self.label))
    }

    /// Kills the node with `kill -9`, and waits until it is gone.
    ///
    /// # Errors
    /// The node can't be killed.
    pub async fn kill_victim(&mut self) -> Result<()> {
        match &mut self.kind {
            Kind::Ours { cluster: Some(cluster), .. } => cluster.kill_one(ours::VICTIM).await,
            Kind::Ours { .. } => bail!("{} does not run", self.label),
            Kind::Peer(cluster) => cluster.kill_victim().await,
        }
    }

    /// Starts the node again, and does not wait until it is ready.
    ///
    /// # Errors
    /// The node can't be started.
    pub fn start_victim(&mut self) -> Result<()> {
        match &mut self.kind {
            Kind::Ours { cluster: Some(cluster), .. } => cluster.start_one(ours::VICTIM),
            Kind::Ours { .. } => bail!("{} does not run", self.label),
            Kind::Peer(cluster) => cluster.start_victim(),
        }
    }

    /// This project's cluster. None for a peer, or before the store is loaded.
    pub fn nodes(&mut self) -> Option<&mut ours::Cluster> {
        match &mut self.kind {
            Kind::Ours { cluster, .. } => cluster.as_deref_mut(),
            Kind::Peer(_) => None,
        }
    }

    /// How long the store has to warm up again, because a JVM was started during a measurement. Reported only once.
    pub fn cools(&mut self) -> Duration {
        match &mut self.kind {
            Kind::Ours { .. } => Duration::ZERO,
            Kind::Peer(cluster) => cluster.cools(),
        }
    }
}
