//! Table 2 (§6.4): compares clients that know the ring with clients behind a load balancer. The first send each
//! request to a replica of the key, the others to any node. Such a node forwards a write to a replica. It coordinates a
//! read by itself.

use anyhow::Result;
use dynamo_client::Routing;
use dynamo_load_generator::Tally;
use plotters::prelude::SeriesLabelPosition;
use serde::{Deserialize, Serialize};

use super::{
    Output, Results,
    measured::{COLUMNS, Latencies, Measured, Rate},
};
use crate::{
    commands::session::rotated,
    paper::published::TABLE2,
    plots::{self, Curve, Frame},
    show,
    stores::ours::Settings,
};

/// Client- against server-driven coordination, at a constant rate of requests (loads real nodes)
#[derive(Debug, Clone, clap::Args)]
pub struct Command {
    #[command(flatten)]
    pub measured: Measured,
    #[command(flatten)]
    pub rate: Rate,
    /// More than three, which are all of them homes of every key
    #[arg(long, default_value_t = 6, value_name = "N", value_parser = clap::value_parser!(u32).range(4..=60))]
    pub nodes: u32,
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// `table2`
    pub figure: String,
    /// `client` or `server`
    pub coordination: String,
    /// When a write was acknowledged.
    pub durability: String,
    /// The number of nodes.
    pub nodes: u32,
    /// The size of each value.
    pub value_bytes: u32,
    /// The share of reads among all requests.
    pub read_percent: u32,
    /// The number of keys, all written before.
    pub keys: u64,
    /// The requests that were due in a second.
    pub offered_per_s: u32,
    /// The round, counted from 1.
    pub round: u32,
    /// Requests that were due.
    pub due: u64,
    /// Measured from the moment when a request was due.
    #[serde(flatten)]
    pub latencies: Latencies,
    /// The CPU time of all servers together.
    pub server_us_per_op: f64,
    /// Requests that failed, and reads that found nothing.
    pub errors: u64,
    /// Requests that were given up. They count as reads.
    pub unanswered: u64,
}

/// In the paper's order.
const KINDS: [(&str, Routing); 2] = [("server", Routing::Server), ("client", Routing::Coordinator)];

impl Command {
    /// Measures, draws the plot, and saves the rows.
    pub async fn run(&self, output: &Output) -> Result<Results> {
        let settings =
            |(_, routing)| Settings { routing, nodes: self.nodes as usize, ..self.measured.loading.launch.settings() };
        let mut session = self.measured.session(KINDS.map(settings)).await?;
        let mut rows = Vec::new();
        let mut totals = [Tally::default(), Tally::default()];

        for round in 0..self.measured.loading.rounds {
            for store in rotated(KINDS.len(), round) {
                let rate = f64::from(self.rate.per_s);
                let result = session.open(store, self.measured.cell(1), round, rate, 1).await?;
                totals[store].add(&result.tally);
                rows.push(Row {
                    figure: "table2".to_owned(),
                    coordination: KINDS[store].0.to_owned(),
                    durability: session.stores[store].label().durability.clone(),
                    nodes: self.nodes,
                    value_bytes: self.measured.value_bytes,
                    read_percent: self.measured.reads,
                    keys: self.measured.keys.count,
                    offered_per_s: self.rate.per_s,
                    round: round + 1,
                    due: result.due,
                    latencies: Latencies::of(&result.tally),
                    server_us_per_op: (result.usage.server_us_per_op * 10.0).round() / 10.0,
                    errors: result.tally.errors(),
                    unanswered: result.unanswered,
                });
            }
        }

        session.end().await?;
        draw(output, &totals)?;
        Results::save(output, &rows, text(&rows, &totals))
    }
}

/// The results of all rounds together, with the paper's below.
fn text(rows: &[Row], totals: &[Tally; 2]) -> String {
    let line = |coordination: &str, whose: &str, figures: [String; 4], errors: &str| {
        let mut line = vec![coordination.to_owned(), whose.to_owned()];
        line.extend(figures);
        line.push(errors.to_owned());
        line
    };

    let ours = totals.each_ref().map(Latencies::of);
    let mut lines = Vec::new();
    for (index, (kind, _)) in KINDS.into_iter().enumerate() {
        let of_kind = rows.iter().filter(|row| row.coordination == kind);
        let errors: u64 = of_kind.map(|row| row.errors + row.unanswered).sum();
        let coordination = format!("{kind}-driven");
        lines.push(line(&coordination, "ours", ours[index].columns(), &errors.to_string()));
        lines.push(line(&coordination, "paper", TABLE2[index].columns(), "-"));
    }
    for (whose, [server, client]) in [("ours", ours), ("paper", TABLE2)] {
        let quotients = [
            server.read_mean_ms / client.read_mean_ms,
            server.read_p999_ms / client.read_p999_ms,
            server.write_mean_ms / client.write_mean_ms,
            server.write_p999_ms / client.write_p999_ms,
        ];
        lines.push(line("server/client", whose, quotients.map(|quotient| format!("{quotient:.2}")), "-"));
    }
    show::table(&format!("COORDINATION|WHOSE|{COLUMNS}|ERRORS"), lines.into_iter())
        + "\nLatency counts from when a request was due. What compares with the paper is the quotient\n"
}

/// Draws the distributions from which the table's means come.
fn draw(output: &Output, totals: &[Tally; 2]) -> Result<()> {
    let mut curves = Vec::new();
    for (index, (kind, _)) in KINDS.into_iter().enumerate() {
        for (what, latencies, paper_ms) in [
            ("reads", &totals[index].reads, TABLE2[index].read_p999_ms),
            ("writes", &totals[index].writes, TABLE2[index].write_p999_ms),
        ] {
            let colour = curves.len() / 2;
            let name = format!("{what}, {kind}-driven");
            curves.push(Curve { name: name.clone(), points: plots::nines(latencies), colour, dashed: false });
            // The paper has only the 99.9th percentile, which is at three nines.
            let points = vec![(3.0, paper_ms)];
            curves.push(Curve { name: format!("{name}, the paper"), points, colour, dashed: true });
        }
    }
    let frame = Frame {
        title: "Client- against server-driven coordination (table 2)",
        x_label: "quantile",
        y_label: "latency, ms",
        legend: SeriesLabelPosition::UpperLeft,
    };
    plots::logarithmic(&output.plot("table2"), frame, plots::x_max(&curves), &curves, plots::quantile_name)
}

#[cfg(test)]
mod tests {
    use dynamo_load_generator::Completion;

    use super::*;

    fn tally(read_us: u64, write_us: u64) -> Tally {
        let mut tally = Tally::default();
        tally.count(&Ok(Completion::Read), read_us);
        tally.count(&Ok(Completion::Written), write_us);
        tally
    }

    #[test]
    fn the_table_has_ours_the_papers_and_both_quotients() {
        let text = text(&[], &[tally(3000, 8000), tally(1000, 4000)]);
        let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(lines[1], ["server-driven", "ours", "3.00", "3.00", "8.00", "8.00", "0"], "{text}");
        assert_eq!(lines[2], ["server-driven", "paper", "3.90", "68.90", "4.02", "68.50", "-"], "{text}");
        assert_eq!(lines[4], ["client-driven", "paper", "1.55", "30.40", "1.90", "30.40", "-"], "{text}");
        assert_eq!(lines[5], ["server/client", "ours", "3.00", "3.00", "2.00", "2.00", "-"], "{text}");
        assert_eq!(lines[6], ["server/client", "paper", "2.52", "2.27", "2.12", "2.25", "-"], "{text}");
    }
}
