//! `dynamo hot`: names the busiest keys of the whole cluster.

use std::{collections::BTreeMap, time::Duration};

use clap::Args;
use dynamo_wire::v1::{HotKey, HotKeysResponse, MissingNode, Ranking};
use jiff::Timestamp;
use serde_json::{Value, json};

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

fn seconds(report: &HotKeysResponse) -> f64 {
    f64::from(report.duration_ms) / 1000.0
}

fn began(report: &HotKeysResponse) -> Timestamp {
    Timestamp::from_second((report.began_ms / 1000) as i64).unwrap_or_default()
}

/// Whether even the highest count is below its error, so that the order of the keys means nothing.
fn is_even(ranking: &Ranking) -> bool {
    ranking.keys.first().is_none_or(|first| first.count <= first.error)
}

/// One sentence for each reason, so that a lost zone does not push the keys off the screen.
fn warnings(missing: &[MissingNode]) -> Vec<String> {
    const NAMED: usize = 5;
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    missing.iter().for_each(|node| by_reason.entry(&node.why).or_default().push(node.name.as_str()));
    let sentence = |(why, names): (_, Vec<_>)| {
        let (named, others) = names.split_at(names.len().min(NAMED));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        format!("The requests that reached {}{more} are missing: {why}.", named.join(", "))
    };
    by_reason.into_iter().map(sentence).collect()
}

fn print(report: &HotKeysResponse) -> Result<(), Failure> {
    let seconds = seconds(report);
    let nodes = counted(report.counted.len() as u64, "node");
    output::line(format!("Counted for {seconds} s from {}, on {nodes}.", began(report)))?;
    warnings(&report.missing).into_iter().try_for_each(output::line)?;
    if report.rankings.iter().all(|ranking| ranking.total == 0) {
        return output::line("No read or write was counted. Count again while your application runs.");
    }
    for ranking @ Ranking { measure, total, keys, others_at_most } in &report.rankings {
        let rate = |count: u64| match count as f64 / seconds {
            rate if measure == "bytes" => output::bytes_for_people(rate as u64),
            rate => format!("{rate:.1}"),
        };
        output::line(format!("\nAll {measure}: {} a second", rate(*total)))?;
        if is_even(ranking) {
            let most = keys.iter().map(|key| key.count + key.error).fold(*others_at_most, u64::max);
            if most > 0 {
                output::line(format!("No key stands out: none has more than {} a second.", rate(most)))?;
            }
            continue;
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
        let first = format!("{}/S", measure.to_uppercase());
        let header = [&first, "ERROR", "SHARE", "DATASET", "PARTITION", "HOMES", "KEY"];
        let numbers = [&first, "ERROR", "SHARE", "PARTITION"];
        output::print_table(&output::table(&header, &numbers, keys.iter().map(row).collect()))?;
    }
    if report.rankings.iter().flat_map(|ranking| &ranking.keys).any(|key| key.key.is_empty()) {
        output::line("\nThe keys of buckets need the role `list`, and those of DynamoDB tables the role `backup`.")?;
    }
    Ok(())
}

fn dataset(key: &HotKey) -> String {
    match (key.dynamodb, key.index.as_str()) {
        (false, _) => format!("bucket/{}", key.dataset),
        (true, "") => format!("table/{}", key.dataset),
        (true, index) => format!("table/{}/index/{index}", key.dataset),
    }
}

/// The report for programs, and for the console.
pub fn document(report: &HotKeysResponse) -> Value {
    let rate = |count: u64| count as f64 / seconds(report);
    let key = |key: &HotKey| {
        json!({
            "dataset": key.dataset,
            "dynamodb": key.dynamodb,
            "index": Some(&key.index).filter(|name| !name.is_empty()),
            "key": (!key.key.is_empty()).then(|| output::bytes_to_json(&key.key)),
            "partition": key.partition,
            "homes": key.homes,
            "per_s": rate(key.count),
            "error_per_s": rate(key.error),
        })
    };
    let missing: Value = report.missing.iter().map(|node| json!({ "id": node.name, "error": node.why })).collect();
    let mut document =
        json!({ "began": began(report), "seconds": seconds(report), "counted": report.counted, "missing": missing });
    document["warnings"] = warnings(&report.missing).into();
    for ranking in &report.rankings {
        document[&ranking.measure] = json!({
            "per_s": rate(ranking.total),
            "even": is_even(ranking),
            "others_at_most_per_s": rate(ranking.others_at_most),
            "keys": ranking.keys.iter().map(key).collect::<Value>(),
        });
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_nodes_with_one_reason_share_a_sentence() {
        let node = |at| MissingNode { name: format!("n{at}"), why: if at == 2 { "old" } else { "silent" }.into() };
        let expected = [
            "The requests that reached n2 are missing: old.",
            "The requests that reached n1, n3, n4, n5, n6 and 93 more are missing: silent.",
        ];
        assert_eq!(warnings(&Vec::from_iter((1..100).map(node))), expected);
    }
}
