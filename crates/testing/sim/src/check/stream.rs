//! A stream has each change once and in order, so replaying it gives the table.

use std::collections::BTreeMap;

use dynamo_history::tables::TableCallOutcome;
use serde_json::Value as Json;

use crate::api_client::ApiClients;

/// Takes the scan of the table at the end of the run, after the reader has caught up.
pub fn check_stream(clients: &ApiClients, scan: &Json) -> Option<String> {
    let stream = &clients.stream;
    if let Some(problem) = &stream.problem {
        return Some(format!("the reader fails: {problem:?}"));
    }
    let mut replayed = BTreeMap::new();
    for record in stream.records.iter().map(|record| &record["dynamodb"]) {
        let key = record["Keys"]["k"].to_string();
        let old = &record["OldImage"];
        let new = &record["NewImage"];
        match replayed.insert(key, new) {
            _ if old == new => return Some(format!("{record} changes nothing")),
            Some(before) if before != old => return Some(format!("{record} follows {before}")),
            _ => {}
        }
    }
    let from_us = stream.complete_from_us().unwrap_or(u64::MAX);
    let until_us = stream.disabled_us.unwrap_or(u64::MAX);
    let missing = stream.puts.iter().find(|(number, item)| {
        let put = &clients.calls[**number];
        let is_due =
            matches!(put.outcome, TableCallOutcome::Done(_)) && put.began_us >= from_us && put.ended_us < until_us;
        is_due && stream.records.iter().all(|record| record["dynamodb"]["NewImage"] != **item)
    });
    if let Some((_, item)) = missing {
        return Some(format!("no record has the acknowledged {item}"));
    }
    let Some(items) = scan["Items"].as_array() else { return Some("the table can't be read".into()) };
    let table = BTreeMap::from_iter(items.iter().map(|item| (item["k"].to_string(), item)));
    let differs = |(key, last): &(&String, &&Json)| **last != table.get(*key).copied().unwrap_or(&Json::Null);
    let wrong = replayed.iter().find(differs).filter(|_| stream.disabled_us.is_none());
    wrong.map(|(key, last)| format!("the stream ends with {last} for {key}, and the table has {:?}", table.get(key)))
}
