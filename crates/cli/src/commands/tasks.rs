//! `dynamo tasks`: the background work of the nodes, with its progress.

use clap::Args;
use dynamo_reports::tasks::{Nodes, TaskReport, UnlistedNode};
use dynamo_wire::v1::{ListTasksResponse, Task};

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
        let nodes = if self.endpoint.via_endpoint {
            Nodes::Endpoints(self.endpoint.config()?.endpoints)
        } else if self.nodes.is_empty() {
            Nodes::All
        } else {
            Nodes::Named(self.nodes)
        };
        let report = TaskReport::read(&client, nodes).await?;
        if report.lists.is_empty()
            && let Some(UnlistedNode { name, why }) = report.unlisted.first()
        {
            return Err(Failure::unavailable(format!("{name} has not listed its tasks: {why}")));
        }
        if self.output.json() { output::document(&report.document()) } else { print(&report) }
    }
}

fn print(report: &TaskReport) -> Result<(), Failure> {
    let rows = report.lists.iter().flat_map(|list| list.tasks.iter().map(|task| row(&list.node, task))).collect();
    output::print_table(&output::table(&["NODE", "TASK", "TABLE", "STATE", "PROGRESS", "TIME LEFT"], &[], rows))?;

    for ListTasksResponse { node, tasks, .. } in &report.lists {
        for task in tasks.iter().filter(|task| task.state == "failing") {
            let name = format!("{} {}", task.kind, task.table);
            output::line(format!("{node}: {} fails: {}", name.trim(), task.note))?;
        }
    }
    for UnlistedNode { name, why } in &report.unlisted {
        output::line(format!("{name} is not listed: {why}"))?;
    }
    Ok(())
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
    let time_left =
        if *seconds_left == 0 { String::new() } else { output::duration(seconds_left.saturating_mul(1000)) };
    vec![node.to_owned(), kind.clone(), table.to_owned(), state.clone(), progress, time_left]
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
