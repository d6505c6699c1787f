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

    // Each record changes its item, and begins with the image that the record before it has left.
    let mut replayed = BTreeMap::new();
    for record in stream.records.iter().map(|record| &record["dynamodb"]) {
        let old = &record["OldImage"];
        let new = &record["NewImage"];
        if old == new {
            return Some(format!("{record} changes nothing"));
        }
        if let Some(before) = replayed.insert(record["Keys"]["k"].to_string(), new)
            && before != old
        {
            return Some(format!("{record} follows {before}"));
        }
    }

    if let Some(item) = missing_put(clients) {
        return Some(format!("no record has the acknowledged {item}"));
    }

    let Some(items) = scan["Items"].as_array() else { return Some("the table can't be read".into()) };
    // The table may have changed since its stream was switched off.
    if stream.disabled_us.is_some() {
        return None;
    }
    let table = BTreeMap::from_iter(items.iter().map(|item| (item["k"].to_string(), item)));
    for (key, last) in replayed {
        if last != table.get(&key).copied().unwrap_or(&Json::Null) {
            return Some(format!("the stream ends with {last} for {key}, and the table has {:?}", table.get(&key)));
        }
    }
    None
}

/// The item of a put that has no record, although it was acknowledged while the stream was on.
fn missing_put(clients: &ApiClients) -> Option<&Json> {
    let stream = &clients.stream;
    let from_us = stream.complete_from_us().unwrap_or(u64::MAX);
    let until_us = stream.disabled_us.unwrap_or(u64::MAX);
    stream.puts.iter().find_map(|(number, item)| {
        let put = &clients.calls[*number];
        let is_due =
            matches!(put.outcome, TableCallOutcome::Done(_)) && put.began_us >= from_us && put.ended_us < until_us;
        let is_missing = is_due && stream.records.iter().all(|record| record["dynamodb"]["NewImage"] != *item);
        is_missing.then_some(item)
    })
}
