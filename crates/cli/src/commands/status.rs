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
node whose disk is full or failing refuses writes, and serves reads, until that is mended: no restart is needed.

Sick nodes and bad links are named below the table, with the evidence (\"health_problems\"). The exit code is 0 \
whenever a node has answered, whatever it reports.";

/// A clock that is off by less gets no note.
const NOTICEABLE_SKEW_S: u64 = 2;
/// A quicker disk gets no note.
const NOTICEABLE_DISK_MS: u64 = 250;
/// The text names so many sick nodes and bad links. A cut between two zones has a link for each pair of their nodes.
const PROBLEMS_MAX: usize = 10;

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
        let problems = &status.health_problems;
        let rows = status.nodes.iter().map(|node| row(node, live.contains(&node.id), problems)).collect();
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
    for line in health_lines(&status.health_problems) {
        output::line(line)?;
    }
    for line in status.nodes.iter().filter_map(disk_line) {
        output::line(line)?;
    }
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
fn row(node: &v1::NodeStatus, live: bool, problems: &[v1::HealthProblem]) -> Vec<String> {
    // Gossip carries the incarnation with the first statistics, so there are none yet.
    if node.incarnation == 0 && !live {
        let cells = [&node.name, &node.zone, &node.state, "-", "-", "-", "-", &node.client_address];
        return cells.map(str::to_owned).to_vec();
    }
    let count_cell = |value: u64| format!("{}{value}", if live { "" } else { "~" });
    let bytes = output::bytes_for_people;
    let disk = match node.disk.as_str() {
        "ok" if node.strained => format!("strained ({})", bytes(node.disk_bytes)),
        "ok" => format!("ok ({})", bytes(node.disk_bytes)),
        other => format!("{other} ({}, {} free)", bytes(node.disk_bytes), bytes(node.disk_free_bytes)),
    };
    vec![
        node.name.clone(),
        node.zone.clone(),
        state_cell(node, problems),
        count_cell(node.keys),
        count_cell(node.hints),
        disk,
        node.ring_epoch.to_string(),
        node.client_address.clone(),
    ]
}

/// A node's state, and what is wrong with its health.
fn state_cell(node: &v1::NodeStatus, problems: &[v1::HealthProblem]) -> String {
    // Sick nodes come before links.
    let Some(problem) = problems.iter().find(|problem| problem.nodes.contains(&node.name)) else {
        return node.state.clone();
    };
    let trouble = match problem.sick_node() {
        Some(_) if problem.demoted => "sick, demoted",
        Some(_) => "sick",
        None => "bad link",
    };
    format!("{} ({trouble})", node.state)
}

/// The sick nodes and the bad links. Those that have the same effect and advice share these lines.
fn health_lines(problems: &[v1::HealthProblem]) -> Vec<String> {
    let (named, others) = problems.split_at(problems.len().min(PROBLEMS_MAX));
    let mut lines = Vec::new();
    for alike in named.chunk_by(|one, next| one.effect == next.effect && one.advice == next.advice) {
        lines.push(String::new());
        lines.extend(alike.iter().map(|problem| format!("warning: {}.", problem.summary)));
        lines.extend([format!("  {}.", alike[0].effect), format!("  {}.", alike[0].advice)]);
    }
    if !others.is_empty() {
        lines.push(format!("`-o json` has {} more.", others.len()));
    }
    if !problems.is_empty() {
        lines.push("See docs/operating/FAILURES.md#sick-nodes-and-bad-links".to_owned());
    }
    lines
}

/// `None` while a node's disk keeps up. If all disks are slow, no node is sick, and only these lines show it.
fn disk_line(node: &v1::NodeStatus) -> Option<String> {
    let name = &node.name;
    let latency_ms = node.disk_latency_us / 1000;
    let strain = "its store is behind its writes, so expiry and other bulk work may slow down";
    match (latency_ms >= NOTICEABLE_DISK_MS, node.strained) {
        (true, true) => Some(format!("The disk of {name} takes {latency_ms} ms for a write, and {strain}")),
        (true, false) => Some(format!("The disk of {name} takes {latency_ms} ms for a write")),
        (false, true) => Some(format!("{name} is strained: {strain}")),
        (false, false) => None,
    }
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
        assert_eq!(row(&full, true, &[])[5], "full (2.0 KiB, 1.0 KiB free)");
        assert_eq!(row(&v1::NodeStatus { disk: "ok".into(), ..full }, true, &[])[5], "ok (2.0 KiB)");
    }

    #[test]
    fn a_disk_that_hangs_is_not_shown_as_ok() {
        let well = v1::NodeStatus { name: "n1".into(), disk: "ok".into(), disk_latency_us: 900, ..Default::default() };
        assert_eq!(disk_line(&well), None);
        let hung = v1::NodeStatus { strained: true, disk_latency_us: 22_000_000, ..well };
        assert!(row(&hung, true, &[])[5].starts_with("strained ("));
        assert!(disk_line(&hung).unwrap().starts_with("The disk of n1 takes 22000 ms for a write, and its store"));
    }

    #[test]
    fn bad_links_share_their_advice_and_mark_both_ends() {
        let link = |number| v1::HealthProblem {
            kind: v1::HealthProblem::BAD_LINK.into(),
            nodes: vec!["n0".into(), format!("n{number}")],
            summary: format!("link {number}"),
            effect: "Effect".into(),
            advice: "Advice".into(),
            ..Default::default()
        };
        let links = Vec::from_iter((1..=12).map(link));
        let lines = health_lines(&links);
        assert_eq!(lines[10..14], ["warning: link 10.", "  Effect.", "  Advice.", "`-o json` has 2 more."]);
        assert!(health_lines(&[]).is_empty());

        let state = |name: &str| {
            state_cell(&v1::NodeStatus { name: name.into(), state: "up".into(), ..Default::default() }, &links)
        };
        assert_eq!(["n0", "n12", "n13"].map(state), ["up (bad link)", "up (bad link)", "up"]);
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
        assert_eq!((&row(&node, true, &[])[3], &row(&node, false, &[])[3]), (&"12".to_owned(), &"~12".to_owned()));
    }

    #[test]
    fn a_node_that_was_never_heard_of_has_no_figures() {
        let node = v1::NodeStatus { state: "down".into(), disk: "ok".into(), ..Default::default() };
        assert_eq!(row(&node, false, &[])[2..7], ["down", "-", "-", "-", "-"]);
    }
}
