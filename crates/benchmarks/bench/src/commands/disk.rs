//! `dynamo-bench disk`: measures stores that have more data than memory, and records where their time goes.
//!
//! Filling such a store takes minutes. So, unlike `compare`, this fills each store once. At the end it crashes each
//! store of ours, and checks that no acknowledged write is lost.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use serde::Serialize;

use super::{
    flags::{Comparison, Output},
    session::Session,
};
use crate::{
    cell::Cells,
    costs::Counter,
    drivers::Interface,
    rows::{self, append},
    show::{self, Format},
    stores::peers::Peer,
    usage::until_settled,
    workload::{Load, measure::RunResult},
};

const EXAMPLES: &str = "\
Each node runs in a control group of its own, so this needs root. Each node holds all keys. By default their values are
twice as large as its memory.

Examples:
  DYNAMO_PEERS=docs/bench/peers dynamo-bench disk --peers cassandra
  dynamo-bench disk --memory-mib 4096 --keys 8388608 --cells 1024:95:32
  dynamo-bench disk --api --text Packages --keys 2097152 --cells 1024:50:32 --peers cassandra,cassandra-lwt

These two peers share one cluster. Ours is measured beside each of them.

Appends a row a run to OUT/disk.jsonl.";

/// Throughput with more data than memory, and where the time goes
#[derive(Debug, clap::Args)]
#[command(
    after_help = EXAMPLES,
    mut_arg("durability", |arg| arg.default_value("fsync")),
    mut_arg("count", |arg| arg.default_value("262144"))
)]
pub struct Command {
    /// Memory of each node, with its page cache
    #[arg(long, default_value_t = 1024, value_name = "MIB")]
    #[arg(value_parser = clap::value_parser!(u64).range(64..=1 << 24))]
    memory_mib: u64,
    /// Which combinations, all with one size of values
    #[arg(long, default_value = "8192:100:32,8192:50:32", value_name = "VALUE:READS:CLIENTS,...")]
    cells: Cells,
    /// Use PutItem and consistent GetItem of the DynamoDB API instead of a bucket
    #[arg(long)]
    api: bool,
    /// Cut the values from this file, such as Debian's package index [default: random bytes]
    #[arg(long, value_name = "FILE")]
    text: Option<PathBuf>,
    /// Replace this many random values after filling a store, so that its merges have their steady cost
    #[arg(long, default_value_t = 0, value_name = "N")]
    overwrite: u64,
    /// Parts of a run, in each of which the stores take turns
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    slices: u32,
    /// The most seconds that a store gets to finish its compactions after it was filled
    #[arg(long, default_value_t = 300, value_name = "S", value_parser = clap::value_parser!(u64).range(0..=86_400))]
    settle: u64,
    #[command(flatten)]
    comparison: Comparison,
    #[command(flatten)]
    output: Output,
}

/// The result of a run. Sizes are those of one node, and costs those of all nodes together.
#[derive(Debug, Serialize)]
struct Row {
    #[serde(flatten)]
    run: rows::Row,
    memory_mib: u64,
    values_mib: u64,
    /// Whether the store had finished its compactions before the first run.
    settled: bool,
    user_us_per_op: f64,
    system_us_per_op: f64,
    disk_reads_per_op: f64,
    disk_read_kib_per_op: f64,
    disk_written_kib_per_op: f64,
    us_per_disk_read: f64,
    iowait_percent: f64,
    /// The kinds of threads that took at least 1 % of the servers' CPU time.
    thread_percents: BTreeMap<String, f64>,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// Memory can't be limited, or a store failed or lost acknowledged writes. The rows until then are kept.
    pub async fn run(mut self) -> Result<()> {
        let first = self.cells.0[0];
        let one_size = self.cells.0.iter().all(|cell| cell.value_bytes == first.value_bytes);
        ensure!(one_size, "--cells: all need the same size of values, because the stores are filled once");
        let only_cassandra = self.comparison.peers.iter().all(|peer| peer.is_cassandra());
        ensure!(only_cassandra, "--peers: only Cassandra's script can limit memory");
        // Cassandra with and without transactions is one cluster, so it is started and filled once.
        let repeats_with_transactions =
            [Peer::Cassandra, Peer::CassandraLwt].iter().all(|peer| self.comparison.peers.contains(peer));
        if repeats_with_transactions {
            self.comparison.peers.retain(|peer| *peer != Peer::CassandraLwt);
        }

        let source = self.read_text(first.value_bytes)?;
        let interface = Interface::plain(self.api);
        let mut session = self.comparison.session_through(interface)?;
        for store in &mut session.stores {
            store.text.clone_from(&source);
            store.limit_memory(self.memory_mib)?;
        }

        let load = session.load_for(first);
        let mut settled = Vec::new();
        for store in 0..session.stores.len() {
            session.fill_one(store, load).await?;
            session.overwrite(store, load, self.overwrite).await?;
            settled.push(until_settled(&session.stores[store].pids(), Duration::from_secs(self.settle)).await);
            session.stores[store].pause()?;
        }

        let mut rows = self.measure(&mut session, &settled).await?;
        if repeats_with_transactions {
            switch_to_transactions(&mut session, load).await?;
            rows.extend(self.measure(&mut session, &settled).await?);
        }

        // This leaves the peers alone.
        for store in 0..session.stores.len() {
            session.crash(store, load).await?;
        }
        session.end().await?;
        match self.output.output {
            Format::Json => show::print(&serde_json::to_string_pretty(&rows)?),
            Format::Text => show::print(&text(&rows)),
        }
    }

    /// Runs each combination on all stores. `settled` has an entry for each store.
    async fn measure(&self, session: &mut Session, settled: &[bool]) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        for &cell in &self.cells.0 {
            for round in 0..self.comparison.loading.rounds {
                for (store, outcome) in session.in_slices(cell, round, self.slices).await?.iter().enumerate() {
                    let label = session.stores[store].label();
                    session.log(format!("round {}: {label}, {cell}: {:.0} operations/s", round + 1, outcome.rate()));
                    let row = self.row(rows::Row::of(label, cell, outcome), outcome, settled[store]);
                    append(&self.output.out.join("disk.jsonl"), &row)?;
                    rows.push(row);
                }
            }
        }
        Ok(rows)
    }

    /// The file of `--text`, from which the values are cut.
    fn read_text(&self, value_bytes: usize) -> Result<Option<Bytes>> {
        let Some(path) = &self.text else { return Ok(None) };
        let text = std::fs::read(path).with_context(|| format!("--text: {} can't be read", path.display()))?;
        // Neighbouring values would otherwise share their text, and compress better than real ones.
        ensure!(text.len() >= 1000 * value_bytes, "--text: the file needs at least {} bytes", 1000 * value_bytes);
        Ok(Some(text.into()))
    }

    fn row(&self, run: rows::Row, RunResult { costs, tally, .. }: &RunResult, settled: bool) -> Row {
        let divided = |amount: f64, by: f64| if by > 0.0 { (100.0 * amount / by).round() / 100.0 } else { 0.0 };
        let per_op = |counter: Counter, scale: f64| divided(costs.of(&counter) * scale, tally.operations() as f64);
        let threads = costs.thread_percents().into_iter().filter(|(_, percent)| *percent >= 1.0);
        Row {
            memory_mib: self.memory_mib,
            values_mib: (self.comparison.keys.count * run.value_bytes as u64) >> 20,
            run,
            settled,
            user_us_per_op: per_op(Counter::User, 1e6),
            system_us_per_op: per_op(Counter::System, 1e6),
            disk_reads_per_op: per_op(Counter::DiskReads, 1.0),
            disk_read_kib_per_op: per_op(Counter::DiskReadBytes, 1.0 / 1024.0),
            disk_written_kib_per_op: per_op(Counter::DiskWrittenBytes, 1.0 / 1024.0),
            us_per_disk_read: divided(1e6 * costs.of(&Counter::DiskReadTime), costs.of(&Counter::DiskReads)),
            iowait_percent: divided(100.0 * costs.of(&Counter::IoWait), costs.of(&Counter::Cores)),
            thread_percents: threads.map(|(kind, percent)| (kind, percent.round())).collect(),
        }
    }
}

/// Lets the store that is plain Cassandra use lightweight transactions from now on, and warms its JVM up for them.
async fn switch_to_transactions(session: &mut Session, load: Load) -> Result<()> {
    for store in 0..session.stores.len() {
        if let Some(warmup) = session.stores[store].begin_transactions() {
            session.heat(store, load, warmup).await?;
            session.stores[store].pause()?;
        }
    }
    Ok(())
}

/// A column of the table for people.
struct Column {
    title: &'static str,
    cell: fn(&Row) -> String,
}

const COLUMNS: [Column; 10] = [
    Column { title: "STORE", cell: |row| row.run.label().to_string() },
    Column { title: "LOAD", cell: |row| row.run.cell().to_string() },
    Column { title: "OPS/S", cell: |row| format!("{:.1}", row.run.ops_per_s) },
    Column { title: "P99 MS", cell: |row| format!("{:.1}", row.run.p99_ms) },
    Column { title: "USER US/OP", cell: |row| format!("{:.1}", row.user_us_per_op) },
    Column { title: "SYSTEM US/OP", cell: |row| format!("{:.1}", row.system_us_per_op) },
    Column { title: "DISK READS/OP", cell: |row| format!("{:.1}", row.disk_reads_per_op) },
    Column { title: "KIB READ/OP", cell: |row| format!("{:.1}", row.disk_read_kib_per_op) },
    Column { title: "IOWAIT %", cell: |row| format!("{:.1}", row.iowait_percent) },
    Column { title: "ERRORS", cell: |row| row.run.errors.to_string() },
];

fn text(rows: &[Row]) -> String {
    let header = COLUMNS.map(|column| column.title).join("|");
    let line = |row: &Row| COLUMNS.iter().map(|column| (column.cell)(row)).collect();
    show::table(&header, rows.iter().map(line))
}
