//! `dynamo status`: the cluster as one of its nodes sees it (§4.8.3: failure detection is local).

use clap::Args;
use dynamo_client::Routing;
use dynamo_reports::status::{document, partitions_without_majority, refresh};
use dynamo_wire::v1;

use super::accept_loss;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo status
  dynamo status --endpoint 127.0.0.1:7402          # as the third node sees it
  dynamo status -o json | jq '[.nodes[].hints] | add'

Each node judges by itself which others are up: two nodes may disagree for some seconds. A node that has just \
started shows the others as unknown, until they answer or count as down. Figures are each node's own; those of a node \
that can't be asked are the last that gossip carried, marked ~ (\"live\": false). DISK is what the records take; a \
node whose disk is full or failing refuses writes, and serves reads, until that is mended: no restart is needed.";

/// A clock that is off by less gets no note.
const NOTICEABLE_SKEW_S: u64 = 2;

/// Shows the nodes as the asked one sees them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let (config, client) = self.endpoint.reach(Routing::Coordinator).await?;
        let mut status = client.status().await?;
        let live = refresh(&mut status, &config).await;
        let ring = client.ring();
        let without_majority = partitions_without_majority(&ring, &status);
        if self.output.json() {
            let mut document = document(&status, &live);
            document["partitions_without_majority"] = without_majority.into();
            return output::document(&document);
        }

        let v1::StatusResponse { cluster, ring_epoch, asked, .. } = &status;
        output::line(format!("Cluster {cluster}, ring epoch {ring_epoch}, as {asked} sees it"))?;
        let rows = status.nodes.iter().map(|node| row(node, live.contains(&node.id))).collect();
        let header = ["ID", "ZONE", "STATE", "KEYS", "HINTS", "DISK", "EPOCH", "ENDPOINT"];
        output::print_table(&output::table(&header, &["KEYS", "HINTS", "EPOCH"], rows))?;
        if without_majority > 0 {
            output::line(format!(
                "\n{without_majority} of {} partitions have no majority of their homes. There, tables and strict \
                 buckets take no writes and no consistent reads. Start the nodes that are down.",
                ring.partitions().get()
            ))?;
        }
        print_notes(&status)
    }
}

/// Prints what needs the user's attention, below the table.
fn print_notes(status: &v1::StatusResponse) -> Result<(), Failure> {
    for node in status.nodes.iter().filter(|node| !node.certificate_problem.is_empty()) {
        output::line(format!("{}: {}", node.name, node.certificate_problem))?;
    }
    for line in status.nodes.iter().filter_map(clock_line) {
        output::line(line)?;
    }
    for line in status.nodes.iter().filter_map(compaction_line) {
        output::line(line)?;
    }
    if let Some(loss) = &status.possible_loss {
        output::line(format!("\n{}\n{}", accept_loss::describe(loss), accept_loss::advice(loss)))?;
    }
    for node in status.nodes.iter().filter(|node| !node.given_up_files.is_empty()) {
        let files = node.given_up_files.join("\n  ");
        output::line(format!(
            "\n{} has saved items that it had to give up, for `dynamo import`. Some may be outdated:\n  {files}",
            node.name
        ))?;
    }
    Ok(())
}

/// `live` says whether the statistics are the node's own, and not those that gossip has carried.
fn row(node: &v1::NodeStatus, live: bool) -> Vec<String> {
    // Gossip carries the incarnation with the first statistics, so there are none yet.
    if node.incarnation == 0 && !live {
        let cells = [&node.name, &node.zone, &node.state, "-", "-", "-", "-", &node.client_address];
        return cells.map(str::to_owned).to_vec();
    }
    let count_cell = |value: u64| format!("{}{value}", if live { "" } else { "~" });
    let bytes = output::bytes_for_people;
    let disk = match node.disk.as_str() {
        "ok" => format!("ok ({})", bytes(node.disk_bytes)),
        other => format!("{other} ({}, {} free)", bytes(node.disk_bytes), bytes(node.disk_free_bytes)),
    };
    vec![
        node.name.clone(),
        node.zone.clone(),
        node.state.clone(),
        count_cell(node.keys),
        count_cell(node.hints),
        disk,
        node.ring_epoch.to_string(),
        node.client_address.clone(),
    ]
}

/// `None` while a node's clock agrees with the others.
fn clock_line(node: &v1::NodeStatus) -> Option<String> {
    let seconds = node.clock_skew_s.unsigned_abs();
    if seconds < NOTICEABLE_SKEW_S {
        return None;
    }
    let side = if node.clock_skew_s > 0 { "ahead of" } else { "behind" };
    Some(format!(
        "The clock of {} is {:#} {side} the cluster's time. Correct it, see docs/operating/FAILURES.md#wrong-clocks",
        node.name,
        jiff::SignedDuration::from_secs(seconds as i64)
    ))
}

/// What a node's compaction does. `None` while it has nothing to do.
fn compaction_line(node: &v1::NodeStatus) -> Option<String> {
    let compaction = node.compaction.as_ref()?;
    let bytes = output::bytes_for_people;
    let activity = match compaction.phase.as_str() {
        "running" => format!("compacts its files ({} %)", compaction.percent),
        "waiting" if compaction.waits_for.is_empty() => "waits for its turn to compact its files".to_owned(),
        "waiting" => format!("waits for its turn to compact its files, after {}", compaction.waits_for),
        "no-room" => format!(
            "can't compact its files: that needs {} of free space, and it has {}; nothing is lost; grow its volume",
            bytes(compaction.needs_bytes),
            bytes(node.disk_free_bytes)
        ),
        _ => return None,
    };
    let gain = match compaction.reclaimable_bytes {
        0 => String::new(),
        reclaimable => format!(". Deleted data takes about {}", bytes(reclaimable)),
    };
    Some(format!("{} {activity}{gain}", node.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_not_well_says_how_much_is_free() {
        let full =
            v1::NodeStatus { disk: "full".into(), disk_bytes: 2048, disk_free_bytes: 1024, ..Default::default() };
        assert_eq!(row(&full, true)[5], "full (2.0 KiB, 1.0 KiB free)");
        assert_eq!(row(&v1::NodeStatus { disk: "ok".into(), ..full }, true)[5], "ok (2.0 KiB)");
    }

    #[test]
    fn only_a_node_with_a_compaction_to_do_gets_a_line() {
        let node = v1::NodeStatus { name: "n1".into(), disk_free_bytes: 1024, ..Default::default() };
        assert_eq!(compaction_line(&node), None);
        let line = |phase: &str, waits_for: &str, reclaimable_bytes| {
            let phase = phase.to_owned();
            let waits_for = waits_for.to_owned();
            let compaction = v1::Compaction {
                phase,
                waits_for,
                reclaimable_bytes,
                needs_bytes: 4096,
                percent: 40,
                ..Default::default()
            };
            compaction_line(&v1::NodeStatus { compaction: Some(compaction), ..node.clone() })
        };
        assert_eq!(line("idle", "", 2048), None);
        assert_eq!(
            line("running", "", 2048).unwrap(),
            "n1 compacts its files (40 %). Deleted data takes about 2.0 KiB"
        );
        assert_eq!(line("waiting", "n2", 0).unwrap(), "n1 waits for its turn to compact its files, after n2");
        let no_room = line("no-room", "", 2048).unwrap();
        assert!(no_room.contains("needs 4.0 KiB of free space, and it has 1.0 KiB") && no_room.contains("grow"));
    }

    #[test]
    fn figures_that_gossip_carried_are_marked() {
        let node = v1::NodeStatus { keys: 12, incarnation: 1, ..Default::default() };
        assert_eq!((&row(&node, true)[3], &row(&node, false)[3]), (&"12".to_owned(), &"~12".to_owned()));
    }

    #[test]
    fn a_node_that_was_never_heard_of_has_no_figures() {
        let node = v1::NodeStatus { state: "down".into(), disk: "ok".into(), ..Default::default() };
        assert_eq!(row(&node, false)[2..7], ["down", "-", "-", "-", "-"]);
    }
}
