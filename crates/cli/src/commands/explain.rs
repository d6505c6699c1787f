//! Prints the timeline of a get, a put or an update with `--explain`.

use dynamo_client::Explained;
use dynamo_wire::v1::{Explanation, TimelineEvent};
use serde_json::{Value, json};

use crate::{args, failure::Failure, output};

/// Returns the request's result, and for a JSON document the value of its key `explain`. As text, the timeline goes to
/// standard error, so that the usual output stays as it is.
pub fn report<T>(explained: Explained<T>, format: args::Output) -> Result<(T, Option<Value>), Failure> {
    let Explained { result, explanation, .. } = explained;
    if !format.json() {
        if !explanation.events.is_empty() {
            dynamo_output::errln!("{}\n", text(&explanation));
        }
        return Ok((result?, None));
    }

    let document = document(&explanation);
    if let Err(error) = &result {
        // The request's error decides the exit code, even if the output can't be written.
        let _ = output::document(&json!({ "error": error.message, "explain": document }));
    }
    Ok((result?, Some(document)))
}

/// `None` for an event that concerns no node.
fn role(explanation: &Explanation, event: &TimelineEvent) -> Option<&'static str> {
    if event.node.is_empty() {
        return None;
    }
    Some(if explanation.homes.contains(&event.node) { "home" } else { "fallback" })
}

fn text(explanation: &Explanation) -> String {
    let row = |event: &TimelineEvent| {
        let ms = format!("{:.2}", event.at_us as f64 / 1000.0);
        let role = role(explanation, event).unwrap_or_default();
        vec![ms, event.node.clone(), role.to_owned(), event.note.clone()]
    };
    let Explanation { node, partition, homes: replicas, events, .. } = explanation;
    let mut table = output::table(&["MS", "NODE", "AS", "EVENT"], &["MS"], events.iter().map(row).collect());
    let replica_nodes = replicas.join(", ");
    let table = output::trimmed(table.force_no_tty());
    format!("The request went to {node}. Partition {partition} has the homes {replica_nodes}.\n{table}")
}

fn document(explanation: &Explanation) -> Value {
    let event = |event: &TimelineEvent| {
        let node = Some(&event.node).filter(|name| !name.is_empty());
        let role = role(explanation, event);
        json!({ "at_us": event.at_us, "kind": event.kind, "node": node, "role": role, "note": event.note })
    };
    let Explanation { node, partition, homes: replicas, events, .. } = explanation;
    let events: Value = events.iter().map(event).collect();
    json!({ "node": node, "partition": partition, "homes": replicas, "events": events })
}
