//! The background work of the nodes. Each node lists only its own, so each gets a request.

use dynamo_client::Client;
use dynamo_terminal::failure::Failure;
use dynamo_wire::v1::{ListTasksResponse, Task};
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::non_empty;

/// Whose tasks to list.
pub enum Nodes {
    /// All nodes, each at its own address.
    All,
    /// The nodes with these names, each at its own address.
    Named(Vec<String>),
    /// The nodes behind these endpoints, for a caller that can't reach the nodes' own addresses.
    Endpoints(Vec<String>),
}

/// The tasks of some nodes.
#[derive(Default)]
pub struct TaskReport {
    /// One for each node that has answered.
    pub lists: Vec<ListTasksResponse>,
    /// The nodes that have sent none.
    pub unlisted: Vec<UnlistedNode>,
}

/// A node that has not listed its tasks.
pub struct UnlistedNode {
    /// Its name, or its endpoint.
    pub name: String,
    /// The reason, for a user.
    pub why: String,
}

struct Target {
    name: String,
    /// Empty if no node knows it.
    address: String,
}

impl TaskReport {
    /// A node that does not respond is part of the report, and no failure.
    pub async fn read(client: &Client, nodes: Nodes) -> Result<Self, Failure> {
        let mut report = Self::default();
        let mut requests = Vec::new();
        for Target { name, address } in targets(client, nodes).await? {
            if address.is_empty() {
                report.unlisted.push(UnlistedNode { name, why: "no node knows its address; start it".to_owned() });
            } else {
                requests.push(async move { (name, client.tasks(&address).await) });
            }
        }

        for (name, response) in join_all(requests).await {
            match response {
                Ok(list) => report.lists.extend(list),
                Err(error) => report.unlisted.push(UnlistedNode { name, why: error.message }),
            }
        }
        Ok(report)
    }

    /// The report, for programs.
    pub fn document(&self) -> Value {
        let unlisted = Value::from_iter(self.unlisted.iter().map(|node| json!({ "id": node.name, "error": node.why })));
        json!({ "nodes": Value::from_iter(self.lists.iter().map(list_document)), "not_listed": unlisted })
    }
}

async fn targets(client: &Client, nodes: Nodes) -> Result<Vec<Target>, Failure> {
    let members = match nodes {
        Nodes::Endpoints(endpoints) => {
            return Ok(endpoints.into_iter().map(|address| Target { name: address.clone(), address }).collect());
        }
        Nodes::All => client.status().await?.nodes,
        Nodes::Named(names) => {
            let mut members = client.status().await?.nodes;
            if let Some(unknown) = names.iter().find(|name| members.iter().all(|node| node.name != **name)) {
                let why = format!("the cluster has no node {unknown}: `dynamo status` lists its nodes");
                return Err(Failure::usage(why));
            }
            members.retain(|node| names.contains(&node.name));
            members
        }
    };
    Ok(members.into_iter().map(|node| Target { name: node.name, address: node.client_address }).collect())
}

fn list_document(list: &ListTasksResponse) -> Value {
    json!({ "id": list.node, "tasks": Value::from_iter(list.tasks.iter().map(task_document)) })
}

fn task_document(Task { kind, table, state, done, left, unit, note, seconds_left }: &Task) -> Value {
    json!({
        "kind": kind,
        "table": non_empty(table),
        "state": state,
        "done": done,
        "left": left,
        "unit": non_empty(unit),
        "note": non_empty(note),
        "seconds_left": (*seconds_left > 0).then_some(seconds_left),
    })
}
