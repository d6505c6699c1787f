//! `dynamo-bench trouble`: sends requests at a constant rate while one of three nodes has a fault. The paper promises
//! that writes are always accepted and that answers come in time (§2.2, §4.5). This shows whether that holds.

mod report;

use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;

use self::report::Row;
use super::{
    flags::{Beside, Output},
    latency::maxima,
    session::{Session, TIMEOUT},
};
use crate::{
    cell::{Cell, Cells},
    rows::append,
    show::{self, Format},
    trouble::{
        course::{Doing, Done, Fault, Times},
        disk::SlowDisk,
        network::Detour,
        seconds::{Seconds, Summary},
    },
    workload::open::{self, Arrived, Offer},
};

/// The most requests under way at once. A paused node has many.
const IN_FLIGHT: usize = 8192;

const EXAMPLES: &str = "\
Each fault is a run of its own: as many seconds before it, during it (but for `join`, which takes what it takes) and \
    after it. How it is done:

  pause         SIGSTOP, then SIGCONT
  slow-disk     writes a second of the node's process, by the blkio controller of control groups v1; as root
  slow-network  others reach the node through this program, which holds back what they send and are answered; ours only
  kill          kill -9; started again when the time is up
  rejoin        kill -9; after a time without it, which is not `before`, it is started again, and that is the fault
  join          a fourth node starts and joins the ring; ours only

What can't be done on this machine, or to a peer, is said and left out.

Examples:
  dynamo-bench trouble
  dynamo-bench trouble --faults kill,rejoin --rate 3000 --rounds 3
  DYNAMO_PEERS=docs/bench/peers dynamo-bench trouble --peers cassandra

Appends a row a run to OUT/trouble.jsonl, and draws OUT/trouble-FAULT.svg of this run.";

/// Latency and failed requests while a node is killed, paused, slow, comes back or joins
#[derive(Debug, Args)]
#[command(
    after_help = EXAMPLES,
    mut_arg("durability", |arg| arg.default_value("fsync")),
    mut_arg("rounds", |arg| arg.default_value("1")),
    mut_arg("seconds", |arg| arg.default_value("30").help("Measured seconds before, during and after a fault, each"))
)]
pub struct Command {
    /// What happens, in this order
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "pause,slow-disk,slow-network,kill,rejoin,join",
        value_name = "FAULT,..."
    )]
    faults: Vec<Fault>,
    /// Size of values, share of reads, and clients that find out the most a store can do
    #[arg(long, default_value = "1024:50:128", value_name = "VALUE:READS:CLIENTS")]
    cell: Cells,
    /// Arrivals, in percent of each store's own maximum, which is measured first
    #[arg(long, default_value_t = 50, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=200))]
    percent: u32,
    /// Arrivals a second, the same for all stores, in place of a share
    #[arg(
        long,
        conflicts_with = "percent",
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=10_000_000)
    )]
    rate: Option<u32>,
    /// Writes a second of a slow disk; a sync is some three
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    disk_writes: u32,
    /// Milliseconds that a slow network takes, each way
    #[arg(long, default_value_t = 20, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    delay_ms: u64,
    #[command(flatten)]
    beside: Beside,
    #[command(flatten)]
    output: Output,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A store failed, or lost acknowledged writes. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        let [cell] = self.cell.0[..] else { bail!("--cell: one combination, as in 1024:50:128") };
        let mut session = self.beside.session()?;
        session.fill(cell.value_bytes).await?;
        let rates: Vec<f64> = match self.rate {
            Some(rate) => vec![f64::from(rate); session.stores.len()],
            None => {
                let maxima = maxima(&mut session, cell).await?;
                maxima.iter().map(|most| most * f64::from(self.percent) / 100.0).collect()
            }
        };
        let mut rows = Vec::new();
        for round in 0..self.beside.loading.rounds {
            for &fault in &self.faults {
                for (store, &rate) in rates.iter().enumerate() {
                    rows.extend(self.turn(&mut session, cell, store, fault, (round, rate)).await?);
                }
            }
        }
        session.end().await?;
        report::draw(&self.output.out, &rows)?;
        match self.output.output {
            Format::Json => show::print(&serde_json::to_string_pretty(&rows)?),
            Format::Text => show::print(&report::text(&rows)),
        }
    }

    /// Makes a run, and saves and prints the result. None if this store can't have the fault.
    async fn turn(
        &self,
        session: &mut Session,
        cell: Cell,
        store: usize,
        fault: Fault,
        (round, rate): (u32, f64),
    ) -> Result<Option<Row>> {
        let label = session.stores[store].label().clone();
        let Some((arrived, done)) = self.measure(session, cell, store, fault, (round, rate)).await? else {
            return Ok(None);
        };
        let row = Row {
            store: label.store.clone(),
            durability: label.durability.clone(),
            fault: fault.name().to_owned(),
            round: round + 1,
            value_bytes: cell.value_bytes,
            read_percent: cell.read_percent,
            keys: self.beside.keys.count,
            offered_per_s: rate.round(),
            percent_of_maximum: self.rate.is_none().then_some(self.percent),
            summary: Summary::of(&arrived.slices, &done),
            seconds: Seconds::of(&arrived.slices),
        };
        append(&self.output.out.join("trouble.jsonl"), &row)?;
        session.say(row.to_string());
        Ok(Some(row))
    }

    /// Makes a run, and repeats it if other processes disturbed it.
    async fn measure(
        &self,
        session: &mut Session,
        cell: Cell,
        store: usize,
        fault: Fault,
        (round, rate): (u32, f64),
    ) -> Result<Option<(Arrived, Done)>> {
        let load = session.load(Cell { clients: IN_FLIGHT, ..cell });
        let part = Duration::from_secs(self.beside.loading.seconds);
        let times = Times { warmup: session.warmup(round), part };
        let mut tries = 1;
        loop {
            self.as_before(session, store, cell).await?;
            let mut doing = match self.prepare(session, store, fault).await {
                Ok(doing) => doing,
                Err(why) => {
                    session.say(format!("{}: no {}: {why:#}", session.stores[store].label(), fault.name()));
                    return Ok(None);
                }
            };
            let measured = part * fault.parts();
            let what = format!("{}, {rate:.0} requests/s", fault.name());
            let asking = session.ready(store, load, round, measured.as_secs(), &what).await?;
            let offer = Offer {
                rate,
                warmup: times.warmup,
                measured,
                slices: measured.as_secs() as u32,
                timeout: TIMEOUT,
                servers: session.stores[store].pids(),
                seed: u64::from(round) + 1,
            };
            let (arrived, done) =
                tokio::try_join!(open::run(asking, &offer), doing.carry_out(&mut session.stores[store], times))?;
            session.tell_errors(store, arrived.tally.example.as_deref());
            session.crash(store, load).await?;
            if !session.disturbed_again(store, done.other_percent, &mut tries) {
                return Ok(Some((arrived, done)));
            }
        }
    }

    /// Undoes what the previous run has changed: killed nodes, an additional node, or a JVM that was just started.
    async fn as_before(&self, session: &mut Session, store: usize, cell: Cell) -> Result<()> {
        let load = session.load(cell);
        if !session.stores[store].is_loaded() {
            session.renew(store, load).await?;
        }
        let heat = session.stores[store].cools();
        session.heat(store, load, heat).await
    }

    /// Prepares the fault while the store is stopped.
    ///
    /// # Errors
    /// The fault is not possible here.
    async fn prepare(&self, session: &mut Session, store: usize, fault: Fault) -> Result<Doing> {
        let nodes = session.stores[store].nodes();
        let ways = nodes.map(|nodes| nodes.detour(fault == Fault::SlowNetwork)).transpose()?;
        let ours = ways.context("its scripts have no way to do it");
        Ok(match fault {
            Fault::Pause => Doing::Pause,
            Fault::Kill => Doing::Kill,
            Fault::Rejoin => Doing::Rejoin,
            Fault::SlowDisk => Doing::SlowDisk(SlowDisk::make(self.disk_writes)?),
            Fault::SlowNetwork => Doing::SlowNetwork(Detour::open(&ours?).await?, Duration::from_millis(self.delay_ms)),
            Fault::Join => ours.map(|_| Doing::Join)?,
        })
    }
}
