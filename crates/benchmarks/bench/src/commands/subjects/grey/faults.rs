//! The faults, and how each is made. They are the same for each store.

use std::{future::pending, time::Duration};

use anyhow::Result;
use clap::{ValueEnum, value_parser};
use futures_util::{StreamExt, stream};
use tokio::time::sleep;

use super::{
    NODES,
    contender::{Contender, Kind},
};
use crate::{
    commands::subjects::at_least,
    drivers::dynamodb::http::Endpoint,
    stores::{
        cgroups::CpuShare,
        machines::{Machines, disk::Speed},
        paused::Paused,
    },
};

/// The period of a CPU limit in Kubernetes.
const SICK_CPU_PERIOD: Duration = Duration::from_millis(100);
/// A node closes a connection after two idle minutes, so the crowd is replaced before.
const CROWD_STAYS: Duration = Duration::from_secs(100);
const CONNECTS_AT_ONCE: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    /// Full load, and no fault
    None,
    /// One node is killed: the reference for a sick node
    Dead,
    /// All disks take 1.5 s for a sync
    Disks1500,
    /// The same while 96 clients put values of 20 KB, so that the stores flush and merge
    Disks1500Heavy,
    /// All disks take 0.7 s for a sync
    Disks700,
    /// No packet passes between two nodes
    Cut,
    /// The same in one direction
    CutOneWay,
    /// One node has 5 % of a core
    SlowCpu,
    /// One node takes 300 ms for a sync
    SlowDisk,
    /// One node loses 20 % of its packets, in each direction
    Loss,
    /// One node is stopped for 3 s of every 6
    Flap,
    /// One node's disk hangs
    HungDisk,
    /// One node has twice as many idle connections as its port takes
    IdleConnections,
    /// 32 clients put items of 400 KB into a table with two indexes and a stream
    LargeItems,
}

/// How bad the faults are.
#[derive(Debug, clap::Args)]
pub struct Severity {
    /// What the node of `slow-cpu` may use of one core
    #[arg(long, default_value_t = 5, value_name = "PERCENT", value_parser = at_least(1))]
    slow_cpu: u64,
    /// The time of a sync in `slow-disk`
    #[arg(long, default_value_t = 300, value_name = "MS", value_parser = at_least(1))]
    slow_sync_ms: u64,
    /// The packets that `loss` drops
    #[arg(long, default_value_t = 20, value_name = "PERCENT", value_parser = value_parser!(u8).range(1..=100))]
    loss: u8,
    /// For how long the node of `flap` stands still, and then runs
    #[arg(long, default_value_t = 3000, value_name = "MS", value_parser = at_least(1))]
    flap_ms: u64,
    /// The connections of `idle-connections`. Our ports are set to take half as many
    #[arg(long, default_value_t = 2000, value_name = "N", value_parser = at_least(128))]
    pub idle_connections: u64,
}

impl Fault {
    pub fn all() -> Vec<Self> {
        Self::value_variants().to_vec()
    }

    pub fn name(self) -> String {
        self.to_possible_value().expect("no fault is hidden").get_name().to_owned()
    }

    /// Whether one node is sick or dead, and the others are healthy.
    pub fn has_sick_node(self) -> bool {
        matches!(self, Self::Dead | Self::SlowCpu | Self::SlowDisk | Self::Loss | Self::Flap | Self::HungDisk)
    }

    pub fn applies_to(self, kind: Kind) -> bool {
        self != Self::LargeItems || kind == Kind::Table
    }

    /// Makes the fault, and keeps it up until the future is dropped and the machines are healed. A cut link is that
    /// between `sick` and the next node.
    pub async fn inflict(self, severity: &Severity, machines: &Machines, store: &Contender, sick: usize) -> Result<!> {
        let slow_syncs = |ms| Speed::SlowSyncs(Duration::from_millis(ms));
        let next = (sick + 1) % NODES;
        match self {
            Self::None | Self::LargeItems => {}
            Self::Dead => store.kill_one(sick).await?,
            Self::Disks1500 | Self::Disks1500Heavy => {
                machines.disks.iter().for_each(|disk| disk.set_speed(slow_syncs(1500)))
            }
            Self::Disks700 => machines.disks.iter().for_each(|disk| disk.set_speed(slow_syncs(700))),
            Self::Cut => {
                machines.network.cut(sick, next)?;
                machines.network.cut(next, sick)?;
            }
            Self::CutOneWay => machines.network.cut(sick, next)?,
            Self::SlowCpu => {
                machines.cpu.set(sick, CpuShare { percent: severity.slow_cpu, period: SICK_CPU_PERIOD })?;
            }
            Self::SlowDisk => machines.disks[sick].set_speed(slow_syncs(severity.slow_sync_ms)),
            Self::Loss => machines.network.lose(sick, severity.loss, store.metrics_port())?,
            Self::Flap => return flap(store.pid(sick)?, Duration::from_millis(severity.flap_ms)).await,
            Self::HungDisk => machines.disks[sick].set_speed(Speed::Hung),
            Self::IdleConnections => loop {
                let _crowd = idle_connections(store.access(sick).address, severity.idle_connections).await;
                sleep(CROWD_STAYS).await;
            },
        }
        pending().await
    }
}

async fn flap(pid: u32, half_period: Duration) -> Result<!> {
    loop {
        let paused = Paused::pause(pid)?;
        sleep(half_period).await;
        drop(paused);
        sleep(half_period).await;
    }
}

/// Clients that make one request each and then freeze, as functions do between their invocations.
async fn idle_connections(address: String, count: u64) -> Vec<Endpoint> {
    let connect = async |_| {
        let client = Endpoint::new(address.clone());
        // Any response leaves the connection open, and a full port may refuse it.
        let _ = client.get("/").await;
        client
    };
    stream::iter(0..count).map(connect).buffer_unordered(CONNECTS_AT_ONCE).collect().await
}

/// Heals the machines when it is dropped.
pub struct Healing<'a>(pub &'a Machines);

impl Drop for Healing<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.0.heal() {
            dynamo_output::errln!("{error:#}");
        }
    }
}
