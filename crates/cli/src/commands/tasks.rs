//! `dynamo tasks`: the background work of the nodes, with its progress.

use clap::Args;
use dynamo_client::Client;
use dynamo_wire::v1::{ListTasksResponse, Task};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::region::status::span;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo tasks                # of all nodes
  dynamo tasks node-2
  dynamo tasks -o json | jq '.nodes[].tasks[] | select(.state == \"failing\")'

Each node is asked at its own address. With --via-endpoint only the node behind the endpoint is asked. A node repeats \
a failing task by itself.";

/// Lists the nodes' background work and its progress
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The nodes to ask [default: all]
    #[arg(conflicts_with = "via_endpoint")]
    nodes: Vec<String>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let only =
            self.endpoint.via_endpoint.then(|| self.endpoint.config()).transpose()?.map(|config| config.endpoints);
        let (lists, silent) = ask(&client, addresses(&client, only, &self.nodes).await?).await;
        if let ([], Some((name, why))) = (&lists[..], silent.first()) {
            return Err(Failure::unavailable(format!("{name} has not listed its tasks: {why}")));
        }
        if self.output.json() {
            return output::document(&of_nodes(&lists, &silent));
        }
        let rows = lists.iter().flat_map(|list| list.tasks.iter().map(|task| row(&list.node, task))).collect();
        output::print_table(&output::table(&["NODE", "TASK", "TABLE", "STATE", "PROGRESS", "TIME LEFT"], &[], rows))?;
        let all = lists.iter().flat_map(|list| list.tasks.iter().map(move |task| (&list.node, task)));
        for (node, task) in all.filter(|(_, task)| task.state == "failing") {
            output::line(format!("{node}: {} fails: {}", format!("{} {}", task.kind, task.table).trim(), task.note))?;
        }
        silent.iter().try_for_each(|(name, why)| output::line(format!("{name} is not listed: {why}")))
    }
}

/// The name and the address of each node to ask: the `only` endpoints, or the nodes with these names, or else all.
async fn addresses(
    client: &Client,
    only: Option<Vec<String>>,
    names: &[String],
) -> Result<Vec<(String, String)>, Failure> {
    if let Some(endpoints) = only {
        return Ok(endpoints.into_iter().map(|its| (its.clone(), its)).collect());
    }
    let known = client.status().await?.nodes;
    if let Some(unknown) = names.iter().find(|name| known.iter().all(|node| node.name != **name)) {
        return Err(Failure::usage(format!("the cluster has no node {unknown}: `dynamo status` lists its nodes")));
    }
    let wanted = known.into_iter().filter(|node| names.is_empty() || names.contains(&node.name));
    Ok(wanted.map(|node| (node.name, node.client_address)).collect())
}

/// The lists, and the nodes that have sent none, each with the reason.
async fn ask(client: &Client, addresses: Vec<(String, String)>) -> (Vec<ListTasksResponse>, Vec<(String, String)>) {
    let mut lists = Vec::new();
    let mut silent = Vec::new();
    let (unheard, addresses): (Vec<_>, Vec<_>) = addresses.into_iter().partition(|(_, address)| address.is_empty());
    silent.extend(unheard.into_iter().map(|(name, _)| (name, "no node knows its address; start it".to_owned())));
    let ask = async |(name, address): (String, String)| (name, client.tasks(&address).await);
    for (name, response) in join_all(addresses.into_iter().map(ask)).await {
        match response {
            Ok(list) => lists.extend(list),
            Err(error) => silent.push((name, error.message)),
        }
    }
    (lists, silent)
}

/// The command's JSON, for the console.
pub async fn of_all(client: &Client, only: Option<Vec<String>>) -> Result<Value, Failure> {
    let (lists, silent) = ask(client, addresses(client, only, &[]).await?).await;
    Ok(of_nodes(&lists, &silent))
}

fn of_nodes(lists: &[ListTasksResponse], silent: &[(String, String)]) -> Value {
    let silent = Value::from_iter(silent.iter().map(|(name, why)| json!({ "id": name, "error": why })));
    json!({ "nodes": Value::from_iter(lists.iter().map(document)), "not_listed": silent })
}

fn row(node: &str, task: &Task) -> Vec<String> {
    let Task { kind, table, state, done, left, unit, note, seconds_left } = task;
    let progress = match (done, left) {
        (0, 0) if state == "working" && !note.is_empty() => note.clone(),
        (0, 0) => "-".to_owned(),
        (0, left) => format!("{left} {unit} left"),
        (done, left) => format!("{done} of {} {unit}", done + left),
    };
    let is_held_up = state == "working" && *left > 0 && !note.is_empty();
    let progress = if is_held_up { format!("{progress}, {note}") } else { progress };
    let table = if table.is_empty() { "-" } else { table };
    let time_left = if *seconds_left == 0 { String::new() } else { span(seconds_left.saturating_mul(1000)) };
    vec![node.to_owned(), kind.clone(), table.to_owned(), state.clone(), progress, time_left]
}

fn document(list: &ListTasksResponse) -> Value {
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let task = |Task { kind, table, state, done, left, unit, note, seconds_left }: &Task| {
        json!({
            "kind": kind,
            "table": text(table),
            "state": state,
            "done": done,
            "left": left,
            "unit": text(unit),
            "note": text(note),
            "seconds_left": (*seconds_left > 0).then_some(seconds_left),
        })
    };
    json!({ "id": list.node, "tasks": list.tasks.iter().map(task).collect::<Value>() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_note_beside_the_progress() {
        let task = Task { state: "working".into(), left: 7, unit: "items".into(), ..Task::default() };
        assert_eq!(row("node-1", &task)[4], "7 items left");
        assert_eq!(row("node-1", &Task { note: "slowed down".into(), ..task })[4], "7 items left, slowed down");
    }
}
