//! `dynamo hot`: names the busiest keys of the whole cluster.

use std::time::Duration;

use clap::Args;
use dynamo_reports::hot::{began, document, is_even, seconds, warnings};
use dynamo_wire::v1::{HotKey, HotKeysResponse, Ranking};

use crate::{
    args,
    failure::Failure,
    output,
    progress::{counted, spinner},
};

const EXAMPLES: &str = "\
Examples:
  dynamo hot
  dynamo hot --table Orders --duration 30s --top 25
  dynamo hot -o json | jq '.writes.keys[0]'

The nodes count only while this runs. A key's true rate is at least the shown one, and at most ERROR more. For a \
DynamoDB table or a global index, the key is the partition key.

With TLS, the keys of buckets need the role `list`, and those of DynamoDB tables the role `backup`. Other readers see \
only the dataset and the partition.";

/// Names the keys with the most reads, writes and bytes
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// How long to count, up to a minute
    #[arg(long, default_value = "8s", value_parser = crate::timeout::seconds)]
    duration: Duration,
    /// How many keys to name in each ranking
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=256), value_name = "KEYS")]
    top: u32,
    /// Count only this DynamoDB table and its indexes
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let spinner = spinner(format!("counting for {:?}", self.duration));
        let table = self.table.as_deref().unwrap_or_default();
        let report = client.hot_keys_of_table(table, self.duration, self.top).await;
        spinner.finish_and_clear();
        let report = report?;
        let keys = || report.rankings.iter().flat_map(|ranking| &ranking.keys);
        if self.table.is_some() && keys().any(|key| !key.dynamodb || key.dataset != table) {
            dynamo_output::errln!("note: some nodes have a release that can't count only one table");
        } else if self.table.is_some() && keys().next().is_none() {
            dynamo_output::errln!("note: no call has named the table {table}. `dynamo table list` shows the tables");
        }
        if self.output.json() { output::document(&document(&report)) } else { print(&report) }
    }
}

fn print(report: &HotKeysResponse) -> Result<(), Failure> {
    let seconds = seconds(report);
    let nodes = counted(report.counted.len() as u64, "node");
    output::line(format!("Counted for {seconds} s from {}, on {nodes}.", began(report)))?;
    for warning in warnings(&report.missing) {
        output::line(warning)?;
    }
    if report.rankings.iter().all(|ranking| ranking.total == 0) {
        return output::line("No read or write was counted. Count again while your application runs.");
    }
    for ranking in &report.rankings {
        print_ranking(ranking, seconds)?;
    }
    if report.rankings.iter().flat_map(|ranking| &ranking.keys).any(|key| key.key.is_empty()) {
        output::line("\nThe keys of buckets need the role `list`, and those of DynamoDB tables the role `backup`.")?;
    }
    Ok(())
}

/// Prints the busiest keys by one measure: reads, writes or bytes.
fn print_ranking(ranking: &Ranking, seconds: f64) -> Result<(), Failure> {
    let Ranking { measure, total, keys, others_at_most } = ranking;
    let rate = |count: u64| match count as f64 / seconds {
        rate if measure == "bytes" => output::bytes_for_people(rate as u64),
        rate => format!("{rate:.1}"),
    };
    output::line(format!("\nAll {measure}: {} a second", rate(*total)))?;
    if is_even(ranking) {
        // The bound of any key: those that are named, with their errors, and all others.
        let most = keys.iter().map(|key| key.count + key.error).fold(*others_at_most, u64::max);
        if most > 0 {
            output::line(format!("No key stands out: none has more than {} a second.", rate(most)))?;
        }
        return Ok(());
    }

    let row = |key: &HotKey| {
        let share = format!("{:.1}%", 100.0 * key.count as f64 / *total as f64);
        let name = if key.key.is_empty() { "(hidden)".into() } else { output::key_line(&key.key).into_owned() };
        vec![
            rate(key.count),
            rate(key.error),
            share,
            dataset(key),
            key.partition.to_string(),
            key.homes.join(","),
            name,
        ]
    };
    let rate_header = format!("{}/S", measure.to_uppercase());
    let header = [&rate_header, "ERROR", "SHARE", "DATASET", "PARTITION", "HOMES", "KEY"];
    let numbers = [&rate_header, "ERROR", "SHARE", "PARTITION"];
    output::print_table(&output::table(&header, &numbers, keys.iter().map(row).collect()))
}

fn dataset(key: &HotKey) -> String {
    match (key.dynamodb, key.index.as_str()) {
        (false, _) => format!("bucket/{}", key.dataset),
        (true, "") => format!("table/{}", key.dataset),
        (true, index) => format!("table/{}/index/{index}", key.dataset),
    }
}
