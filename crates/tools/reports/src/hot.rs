//! The busiest keys of a cluster, from the counts that its nodes have made for some seconds.

use std::collections::BTreeMap;

use dynamo_json::bytes_to_json;
use dynamo_wire::v1::{HotKey, HotKeysResponse, MissingNode, Ranking};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::non_empty;

/// A warning names at most this many nodes.
const NAMED_NODES_MAX: usize = 5;

/// For how long the nodes have counted.
pub fn seconds(report: &HotKeysResponse) -> f64 {
    f64::from(report.duration_ms) / 1000.0
}

/// When the nodes began to count, in whole seconds.
pub fn began(report: &HotKeysResponse) -> Timestamp {
    Timestamp::from_second((report.began_ms / 1000) as i64).unwrap_or_default()
}

/// Whether even the highest count is below its error, so that the order of the keys means nothing.
pub fn is_even(ranking: &Ranking) -> bool {
    ranking.keys.first().is_none_or(|first| first.count <= first.error)
}

/// One sentence for each reason, so that a lost zone does not push the keys off the screen.
pub fn warnings(missing: &[MissingNode]) -> Vec<String> {
    let mut names_by_reason = BTreeMap::<&str, Vec<&str>>::new();
    for node in missing {
        names_by_reason.entry(&node.why).or_default().push(&node.name);
    }

    let mut sentences = Vec::new();
    for (why, names) in names_by_reason {
        let (named, others) = names.split_at(names.len().min(NAMED_NODES_MAX));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        sentences.push(format!("The requests that reached {}{more} are missing: {why}.", named.join(", ")));
    }
    sentences
}

/// The report for programs, and for the console.
pub fn document(report: &HotKeysResponse) -> Value {
    let rate = |count: u64| count as f64 / seconds(report);
    let key = |key: &HotKey| {
        json!({
            "dataset": key.dataset,
            "dynamodb": key.dynamodb,
            "index": non_empty(&key.index),
            "key": if key.key.is_empty() { Value::Null } else { bytes_to_json(&key.key) },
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
