//! `dynamo tasks`: the background work of the nodes, with its progress.

use clap::Args;
use dynamo_client::Client;
use dynamo_wire::v1::{ListTasksResponse, Task};
use futures_util::future::join_all;
use serde_json::{Value, json};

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
        let (mut lists, mut silent) = (Vec::new(), Vec::new());
        let ask = async |(name, address): (String, String)| (name, client.tasks(&address).await);
        for (name, answer) in join_all(self.addresses(&client).await?.into_iter().map(ask)).await {
            match answer {
                Ok(Some(list)) => lists.push(list),
                Ok(None) => silent.push((name, "its release can't list its tasks; upgrade it".to_owned())),
                Err(error) => silent.push((name, error.message)),
            }
        }
        if let ([], Some((name, why))) = (&lists[..], silent.first()) {
            return Err(Failure::unavailable(format!("{name} has not listed its tasks: {why}")));
        }
        if self.output.json() {
            let silent: Vec<Value> = silent.iter().map(|(name, why)| json!({ "id": name, "error": why })).collect();
            let nodes: Vec<Value> = lists.iter().map(document).collect();
            return output::document(&json!({ "nodes": nodes, "not_listed": silent }));
        }
        let rows = lists.iter().flat_map(|list| list.tasks.iter().map(|task| row(&list.node, task))).collect();
        output::print_table(&output::table(&["NODE", "TASK", "TABLE", "STATE", "PROGRESS"], &[], rows))?;
        let all = lists.iter().flat_map(|list| list.tasks.iter().map(move |task| (&list.node, task)));
        for (node, task) in all.filter(|(_, task)| task.state == "failing") {
            output::line(format!("{node}: {} fails: {}", format!("{} {}", task.kind, task.table).trim(), task.note))?;
        }
        silent.iter().try_for_each(|(name, why)| output::line(format!("{name} is not listed: {why}")))
    }

    /// The name and the address of each node to ask.
    async fn addresses(&self, client: &Client) -> Result<Vec<(String, String)>, Failure> {
        if self.endpoint.via_endpoint {
            return Ok(self.endpoint.config()?.endpoints.into_iter().map(|its| (its.clone(), its)).collect());
        }
        let known = client.status().await?.nodes;
        if let Some(unknown) = self.nodes.iter().find(|name| known.iter().all(|node| node.name != **name)) {
            return Err(Failure::usage(format!("the cluster has no node {unknown}: `dynamo status` lists its nodes")));
        }
        let wanted = known.into_iter().filter(|node| self.nodes.is_empty() || self.nodes.contains(&node.name));
        Ok(wanted.map(|node| (node.name, node.client_address)).collect())
    }
}

fn row(node: &str, task: &Task) -> Vec<String> {
    let Task { kind, table, state, done, left, unit, note } = task;
    let progress = match (done, left) {
        (0, 0) if state == "working" && !note.is_empty() => note.clone(),
        (0, 0) => "-".to_owned(),
        (0, left) => format!("{left} {unit} left"),
        (done, left) => format!("{done} of {} {unit}", done + left),
    };
    let table = if table.is_empty() { "-" } else { table };
    vec![node.to_owned(), kind.clone(), table.to_owned(), state.clone(), progress]
}

fn document(list: &ListTasksResponse) -> Value {
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let task = |Task { kind, table, state, done, left, unit, note }: &Task| {
        json!({
            "kind": kind,
            "table": text(table),
            "state": state,
            "done": done,
            "left": left,
            "unit": text(unit),
            "note": text(note),
        })
    };
    json!({ "id": list.node, "tasks": list.tasks.iter().map(task).collect::<Value>() })
}
