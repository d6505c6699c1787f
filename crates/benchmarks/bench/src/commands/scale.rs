//! `dynamo-bench scale`: how the cost grows with the number of nodes and of keys. It starts real nodes on this
//! machine. The metadata of up to a thousand nodes is computed in virtual time instead.

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use super::{
    flags::{Loading, Output},
    on_own_thread,
    session::Session,
};
use crate::{
    cell::Cell,
    rows::append,
    scale::metadata::{self, Gossiped, Planned, Written},
    show::{self, Format},
    stores::{
        Store,
        ours::{REPLICATION, Settings},
    },
    usage::{Snapshot, Usage, until_quiet},
    workload::tally::{Tally, quantile_ms},
};

/// Clients for each node, so that each node has the same load. If a few clients were spread over many nodes, hardly
/// any two writes would share a sync, and hardly any two messages a packet.
const CLIENTS_EACH: u32 = 16;
/// The value size for tests with many keys.
const SMALL_BYTES: usize = 100;
/// The share of the machine that other processes may use while nodes settle.
const QUIET_PERCENT: f64 = 10.0;

const EXAMPLES: &str = "\
Examples:
  dynamo-bench scale                             # all of it
  dynamo-bench scale nodes --rate 150            # each node has the same to do, however many there are
  dynamo-bench scale metadata                    # computed, the same on every machine
  dynamo-bench scale memory startup --keys 100000,1000000

Appends rows to OUT/scale.jsonl.";

/// What it costs to have more nodes, and more keys
#[derive(Debug, Args)]
#[command(
    after_help = EXAMPLES,
    mut_arg("rounds", |arg| arg.default_value("1")),
)]
pub struct Command {
    /// What to measure [default: all of it]
    #[arg(value_enum)]
    what: Vec<What>,
    /// Sizes of clusters for `nodes`, with N = 3
    #[arg(long, value_delimiter = ',', default_value = "3,5,9,15", value_name = "N,...",
          value_parser = clap::value_parser!(u32).range(3..=60))]
    nodes: Vec<u32>,
    /// Requests a second for each node of `nodes`, whenever they are due [default: 16 clients for each node, as fast as
    /// they can]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    rate: Option<u32>,
    /// Keys for `memory` and `startup`, each number in turn; for `nodes` the first of them
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000,10000000", value_name = "N,...",
          value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    keys: Vec<u64>,
    #[command(flatten)]
    loading: Loading,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    /// Operations a second, and for a second of CPU, by nodes
    Nodes,
    /// Resident memory of a node, by keys
    Memory,
    /// Seconds until a node is ready again, by keys
    Startup,
    /// What nodes know of each other and send for it: 10, 100 and 1,000 of them, in virtual time
    Metadata,
}

/// One result, or some that belong together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
enum Row {
    Nodes(Loaded),
    Memory { round: u32, keys: u64, value_bytes: usize, rss_mib_a_node: f64 },
    Startup { round: u32, keys: u64, value_bytes: usize, stopped_s: f64, killed_s: f64 },
    Gossip(Gossiped),
    Ring(Planned),
    Context(Written),
}

/// A closed loop with this many clients, or a constant rate of requests for each node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Loaded {
    round: u32,
    nodes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    offered_a_node: Option<u32>,
    keys: u64,
    ops_per_s: f64,
    /// Operations for each second of CPU time of all nodes together.
    ops_per_cpu_s: f64,
    p99_ms: f64,
    rss_mib_a_node: f64,
    errors: u64,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A node failed, or lost acknowledged writes. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        let asks = |what| self.what.is_empty() || self.what.contains(&what);
        let mut rows = Vec::new();
        if asks(What::Nodes) {
            self.by_nodes(&mut rows).await?;
        }
        if asks(What::Memory) || asks(What::Startup) {
            for round in 1..=self.loading.rounds {
                for &keys in &self.keys {
                    self.by_keys(&mut rows, round, keys, (asks(What::Memory), asks(What::Startup))).await?;
                }
            }
        }
        if asks(What::Metadata) {
            for row in on_own_thread(computed).await? {
                self.keep(&mut rows, row)?;
            }
        }
        match self.output.output {
            Format::Json => show::print(&serde_json::to_string_pretty(&rows)?),
            Format::Text => show::print(&text(&rows)),
        }
    }

    fn keep(&self, rows: &mut Vec<Row>, row: Row) -> Result<()> {
        append(&self.output.out.join("scale.jsonl"), &row)?;
        rows.push(row);
        Ok(())
    }

    fn session(&self, keys: u64, nodes: &[u32]) -> Session {
        let settings = |&nodes: &u32| Settings { nodes: nodes as usize, ..self.loading.launch.settings() };
        Session::new(self.loading.clone(), keys, None, nodes.iter().map(settings).map(Store::ours).collect())
    }

    /// Measures each cluster size once in every round.
    async fn by_nodes(&self, rows: &mut Vec<Row>) -> Result<()> {
        let keys = self.keys[0];
        let mut session = self.session(keys, &self.nodes);
        session.fill(cell(REPLICATION as u32).value_bytes).await?;
        for round in 0..self.loading.rounds {
            for (store, &nodes) in self.nodes.iter().enumerate() {
                let cell = cell(nodes);
                let (tally, usage, ops_per_s) = self.ask(&mut session, store, cell, round).await?;
                let row = Loaded {
                    round: round + 1,
                    nodes,
                    clients: self.rate.is_none().then_some(cell.clients),
                    offered_a_node: self.rate,
                    keys,
                    ops_per_s: ops_per_s.round(),
                    ops_per_cpu_s: (1e6 / usage.server_us_per_op).round(),
                    p99_ms: quantile_ms(&tally.all(), 0.99),
                    rss_mib_a_node: (usage.rss_mib / f64::from(nodes)).round(),
                    errors: tally.errors(),
                };
                self.keep(rows, Row::Nodes(row))?;
            }
        }
        session.end().await
    }

    /// One run of one cluster size: latencies, resources, and operations a second.
    async fn ask(&self, session: &mut Session, store: usize, cell: Cell, round: u32) -> Result<(Tally, Usage, f64)> {
        let Some(rate) = self.rate else {
            let outcome = session.closed(store, cell, round).await?;
            let rate = outcome.rate();
            return Ok((outcome.tally, outcome.usage, rate));
        };
        let offered = f64::from(rate * self.nodes[store]);
        let arrived = session.open(store, cell, round, offered, 1).await?;
        let answered = arrived.tally.operations() - arrived.unanswered;
        Ok((arrived.tally, arrived.usage, answered as f64 / self.loading.seconds as f64))
    }

    /// Measures three nodes that have just stored this many keys. Each node has all of them.
    async fn by_keys(&self, rows: &mut Vec<Row>, round: u32, keys: u64, (memory, startup): (bool, bool)) -> Result<()> {
        let mut session = self.session(keys, &[REPLICATION as u32]);
        let value_bytes = SMALL_BYTES;
        session.fill_one(0, session.load(Cell { value_bytes, ..cell(REPLICATION as u32) })).await?;
        let pids = session.stores[0].pids();
        if !self.loading.busy {
            // The nodes still flush and compact the newest writes.
            until_quiet(&pids, QUIET_PERCENT, |waits| session.say(waits)).await;
        }
        if memory {
            let now = Snapshot::take(&pids);
            let rss_mib_a_node = (now.since(&now, 1).rss_mib / REPLICATION as f64).round();
            self.keep(rows, Row::Memory { round, keys, value_bytes, rss_mib_a_node })?;
        }
        if startup {
            let nodes = session.stores[0].nodes().context("they are loaded")?;
            nodes.stop_one(2).await?;
            let stopped_s = nodes.time_start(2).await?.as_secs_f64();
            nodes.kill_one(1).await?;
            let killed_s = nodes.time_start(1).await?.as_secs_f64();
            let [stopped_s, killed_s] = [stopped_s, killed_s].map(|seconds| (seconds * 100.0).round() / 100.0);
            self.keep(rows, Row::Startup { round, keys, value_bytes, stopped_s, killed_s })?;
        }
        session.end().await
    }
}

/// The combination for this many nodes.
fn cell(nodes: u32) -> Cell {
    Cell { value_bytes: 1024, read_percent: 50, clients: (CLIENTS_EACH * nodes) as usize }
}

/// These results do not depend on the machine.
fn computed() -> Vec<Row> {
    let gossip = [(10, 21), (100, 5), (1000, 1)].map(|(nodes, runs)| Row::Gossip(metadata::gossip(nodes, runs)));
    let rings = [(10, 256), (100, 4096), (1000, 32768)];
    let ring = rings.map(|(nodes, partitions)| Row::Ring(metadata::ring(nodes, partitions)));
    let keys = [(1, 1), (3, 1), (3, 3), (5, 1), (10, 1), (50, 1)];
    let context = keys.map(|(actors, siblings)| Row::Context(metadata::context(actors, siblings)));
    gossip.into_iter().chain(ring).chain(context).collect()
}

/// One table for each kind of result.
fn text(rows: &[Row]) -> String {
    let mut tables: Vec<(&str, Vec<Vec<String>>)> = Vec::new();
    for (header, line) in rows.iter().map(line) {
        match tables.iter_mut().find(|(known, _)| *known == header) {
            Some((_, lines)) => lines.push(line),
            None => tables.push((header, vec![line])),
        }
    }
    let tables: Vec<String> =
        tables.into_iter().map(|(header, lines)| show::table(header, lines.into_iter())).collect();
    tables.join("\n")
}

fn line(row: &Row) -> (&'static str, Vec<String>) {
    let kib = |bytes: usize| format!("{:.1}", bytes as f64 / 1024.0);
    let most = |(median, most): (u64, u64)| format!("{median} ({most})");
    match row {
        Row::Nodes(of) => (
            "NODES|ROUND|LOAD|KEYS|OPS/S|OPS/CPU S|P99 MS|MIB A NODE|ERRORS",
            vec![
                of.nodes.to_string(),
                of.round.to_string(),
                match (of.offered_a_node, of.clients) {
                    (Some(rate), _) => format!("{rate}/s a node"),
                    (None, clients) => format!("{} clients", clients.unwrap_or_default()),
                },
                of.keys.to_string(),
                of.ops_per_s.to_string(),
                of.ops_per_cpu_s.to_string(),
                format!("{:.2}", of.p99_ms),
                of.rss_mib_a_node.to_string(),
                of.errors.to_string(),
            ],
        ),
        Row::Memory { round, keys, rss_mib_a_node, .. } => {
            ("KEYS|ROUND|MIB A NODE", vec![keys.to_string(), round.to_string(), rss_mib_a_node.to_string()])
        }
        Row::Startup { round, keys, stopped_s, killed_s, .. } => (
            "KEYS|ROUND|READY S AFTER A STOP|AFTER KILL -9",
            vec![keys.to_string(), round.to_string(), format!("{stopped_s:.2}"), format!("{killed_s:.2}")],
        ),
        Row::Gossip(of) => (
            "NODES|ROUNDS UNTIL STRANGERS KNOW ALL (MOST)|UNTIL NEWS IS EVERYWHERE (MOST)|QUIET BYTES/S A NODE|BUSY \
             BYTES/S A NODE|KIB OF ALL LINES",
            vec![
                of.nodes.to_string(),
                most(of.rounds_strangers),
                most(of.rounds_news),
                of.bytes_per_s.to_string(),
                of.busy_bytes_per_s.to_string(),
                kib(of.lines_bytes),
            ],
        ),
        Row::Ring(of) => (
            "NODES|PARTITIONS|RING KIB|WITH A NODE THAT JOINS KIB|STEPS",
            vec![
                of.nodes.to_string(),
                of.partitions.to_string(),
                kib(of.settled_bytes),
                kib(of.joining_bytes),
                of.steps.to_string(),
            ],
        ),
        Row::Context(of) => (
            "ACTORS|SIBLINGS|CONTEXT B|BESIDE THE VALUES B",
            vec![
                of.actors.to_string(),
                of.siblings.to_string(),
                of.context_bytes.to_string(),
                of.beside_bytes.to_string(),
            ],
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_a_table_of_its_own_and_each_row_a_line() {
        let memory = |keys| Row::Memory { round: 1, keys, value_bytes: 100, rss_mib_a_node: 77.0 };
        let rows = [memory(10), memory(20), Row::Ring(metadata::ring(10, 256))];
        let text = text(&rows);
        let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!((&lines[1][..], &lines[2][..]), (&["10", "1", "77"][..], &["20", "1", "77"][..]), "{text}");
        assert_eq!((lines.len(), lines[5][..2].concat()), (6, "10256".to_owned()), "{text}");
        for row in rows {
            let json = serde_json::to_string(&row).unwrap();
            assert_eq!(serde_json::from_str::<Row>(&json).unwrap(), row, "{json}");
        }
    }

    #[test]
    fn what_is_sent_in_quiet_times_grows_with_the_nodes_that_a_digest_names() {
        let [few, more] = [5, 20].map(|nodes| metadata::gossip(nodes, 2));
        assert!(more.bytes_per_s > 2 * few.bytes_per_s && more.lines_bytes > 3 * few.lines_bytes, "{few:?} {more:?}");
        assert_eq!(few, metadata::gossip(5, 2), "the same again");
    }
}
