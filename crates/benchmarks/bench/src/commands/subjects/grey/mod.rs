//! `dynamo-bench grey`: what clients get while a node, a link or all disks are sick but not dead.
//!
//! Each run starts three empty nodes on [`Machines`], and fills them. Then the load begins, and soon the fault. The
//! measured time begins `--grace` seconds later. At the end the fault is lifted, all nodes are killed and started
//! again, and each key is checked. A lost write fails the command. A missed goal is only reported.
//!
//! - [`faults`]: the faults, and how each is made
//! - [`contender`]: a store's cluster
//! - [`clients`]: the loads
//! - [`lag`]: how late an index and a stream are
//! - [`row`]: the results, and the goals

mod clients;
mod contender;
mod faults;
mod lag;
mod row;

use std::{sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use clap::value_parser;
use dynamo_load_generator::Window;
use dynamo_output::errln;
use tokio::time::sleep_until;

use self::{
    clients::Clients,
    contender::{Contender, EtcdRole, Kind},
    faults::{Fault, Healing, Severity},
    row::{Events, Others, Row},
};
use super::{Lab, Subject, at_least};
use crate::stores::{
    cgroups::CpuShare,
    machines::{Machines, isolation},
    ours::REPLICATION,
    peers::{self, Peer},
};

const NODES: usize = REPLICATION;
/// With the usual period of 100 ms, a node that has used its share would stand still for longer than its p99.
const HEALTHY_CPU_PERIOD: Duration = Duration::from_millis(10);

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// The faults. `dead` runs first if another one is compared with it [default: all]
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FAULT,...")]
    faults: Vec<Fault>,
    /// The stores. The script in DYNAMO_PEERS (docs/bench/peers) starts etcd
    #[arg(long, value_enum, value_delimiter = ',', default_value = "table", value_name = "STORE,...")]
    stores: Vec<Kind>,
    /// How often `dead` and the faults that are compared with it run. The machine's speed may change between two runs
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = at_least(1))]
    rounds: u64,
    /// Seconds of load before the fault
    #[arg(long, default_value_t = 3, value_name = "S", value_parser = at_least(0))]
    warmup: u64,
    /// Seconds from the fault's beginning until the measured time
    #[arg(long, default_value_t = 20, value_name = "S", value_parser = at_least(0))]
    grace: u64,
    /// Measured seconds
    #[arg(long, default_value_t = 30, value_name = "S", value_parser = at_least(1))]
    seconds: u64,
    /// Measured seconds of `none`
    #[arg(long, default_value_t = 600, value_name = "S", value_parser = at_least(1))]
    none_seconds: u64,
    /// Measured seconds of `disks1500-heavy`, in which a flush takes half a minute
    #[arg(long, default_value_t = 120, value_name = "S", value_parser = at_least(1))]
    heavy_seconds: u64,
    /// Clients of each healthy node
    #[arg(long, default_value_t = 16, value_name = "N", value_parser = at_least(1))]
    clients: u64,
    /// Clients of the sick node
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = at_least(1))]
    sick_clients: u64,
    /// Share of reads
    #[arg(long, default_value_t = 50, value_name = "PERCENT", value_parser = value_parser!(u32).range(0..100))]
    reads: u32,
    /// Keys for the clients of each node
    #[arg(long, default_value_t = 3000, value_name = "N", value_parser = at_least(1))]
    keys: u64,
    /// A client gives up a call after this time
    #[arg(long, default_value_t = 10, value_name = "S", value_parser = value_parser!(u64).range(1..30))]
    timeout: u64,
    /// What a healthy node may use of one core [default: a quarter of all cores]
    #[arg(long, value_name = "PERCENT", value_parser = at_least(10))]
    node_cpu: Option<u64>,
    /// The size of each node's disk. `large-items` writes several GiB
    #[arg(long, default_value_t = 16, value_name = "GIB", value_parser = at_least(1))]
    disk_gib: u64,
    /// Which member of etcd gets the fault
    #[arg(long, value_enum, default_value = "leader", value_name = "ROLE")]
    etcd_sick: EtcdRole,
    #[command(flatten)]
    severity: Severity,
}

impl Flags {
    /// The faults in the order in which they run.
    fn faults(&self) -> Vec<Fault> {
        let chosen = if self.faults.is_empty() { Fault::all() } else { self.faults.clone() };
        let (mut round, others): (Vec<_>, Vec<_>) = chosen.into_iter().partition(|fault| fault.has_sick_node());
        if !round.is_empty() {
            round.retain(|fault| *fault != Fault::Dead);
            round.insert(0, Fault::Dead);
        }
        [round.repeat(self.rounds as usize), others].concat()
    }

    /// Without a limit, a dead node would leave its CPU to the others, which it can't do on machines of their own.
    fn healthy_share(&self) -> CpuShare {
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        CpuShare { percent: self.node_cpu.unwrap_or(25 * cores), period: HEALTHY_CPU_PERIOD }
    }

    fn window(&self, fault: Fault) -> Window {
        let seconds = match fault {
            Fault::None => self.none_seconds,
            Fault::Disks1500Heavy => self.heavy_seconds,
            _ => self.seconds,
        };
        Window::starting_now(Duration::from_secs(self.warmup + self.grace), Duration::from_secs(seconds))
    }
}

/// Runs the subject in a copy of this program that has namespaces of its own.
pub(super) async fn run(subject: Subject<Flags>) -> Result<()> {
    if isolation::is_inside() {
        return isolation::run_inside(subject.run("grey", measure)).await;
    }
    // The copy has no network to fetch it from.
    if subject.flags.stores.contains(&Kind::Etcd) {
        peers::Cluster::find(Peer::Etcd)?.fetch().await?;
    }
    let status = isolation::run_copy().await?;
    ensure!(status.success(), "the measurement has failed ({status}). The rows until then are kept");
    Ok(())
}

async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for &kind in &flags.stores {
        let mut dead = None;
        for fault in flags.faults().into_iter().filter(|fault| fault.applies_to(kind)) {
            errln!("{}, {}: starting and filling the nodes", kind.name(), fault.name());
            let row = Box::pin(run_one(lab, flags, kind, fault, dead)).await?;
            errln!("{row}");
            lab.report(serde_json::to_value(&row)?)?;
            ensure!(row.lost_keys == 0, "{} has LOST acknowledged writes of {} keys", kind.name(), row.lost_keys);
            if fault == Fault::Dead {
                dead = Some(row.others);
            }
        }
    }
    Ok(())
}

async fn run_one(lab: &Lab, flags: &Flags, kind: Kind, fault: Fault, dead: Option<Others>) -> Result<Row> {
    let settings = lab.settings();
    let machines = Arc::new(Machines::make(NODES, &settings.dir, flags.disk_gib, flags.healthy_share())?);
    let mut store = Contender::start(kind, fault, flags, settings, machines.clone()).await?;
    let sick = store.choose_sick(flags.etcd_sick).await?;
    let clients = Clients::connect(&store, fault, sick, flags).await?;
    let lag_probe = lag::Probe::prepare(&store, fault, sick).await?;

    let window = flags.window(fault);
    let fault_begins = window.began + Duration::from_secs(flags.warmup);
    // After Ctrl-C this is dropped before the store, whose nodes can't end while they wait for a disk.
    let healing = Healing(&machines);
    let inflicted = async {
        sleep_until(fault_begins.into()).await;
        errln!("{}, {}: begins, and ends after {} s", kind.name(), fault.name(), (window.to - fault_begins).as_secs());
        fault.inflict(&flags.severity, &machines, &store, sick).await
    };
    let count_at = async |moment: std::time::Instant| {
        sleep_until(moment.into()).await;
        store.counters().await
    };
    let measured = async {
        let lag = async { Some(lag_probe?.run(window).await) };
        tokio::join!(clients.run(window), lag, count_at(window.began), count_at(window.from), count_at(window.to))
    };
    let (results, lag, at_start, at_from, at_end) = tokio::select! {
        Err(error) = inflicted => return Err(error),
        measured = measured => measured,
    };
    drop(healing);

    let events = Events::between(&at_from, &at_end, kind);
    let earlier = Events::between(&at_start, &at_from, kind);
    let checked = store.crash_and_check().await?;
    let run = row::Run { kind, fault, sick, seconds: (window.to - window.from).as_secs(), dead };
    Ok(Row::new(run, results?, lag, [earlier, events], &checked))
}
