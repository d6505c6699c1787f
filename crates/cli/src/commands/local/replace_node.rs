//! `dynamo local replace-node`: starts a node again with an empty disk, and waits until the other replicas have filled
//! it.

use clap::Args;
use dynamo_client::{Client, Config, Routing};
use dynamo_local_cluster::{
    control::{self, Reply, Request},
    layout::Layout,
};
use dynamo_text::counted_ungrouped;
use dynamo_wire::v1::ProgressResponse;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Duration;

use super::{Dir, members::connect};
use crate::{
    change::watch,
    failure::{Exit, Failure},
    hints, output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo local replace-node node-2

This simulates a machine that is lost with its disk and replaced under the same name. The directory that the node had \
is kept under another name. The other nodes have to be up and have all their data. If the command is interrupted, the \
same command goes on where it was.";

/// How long to wait until the other nodes have heard that the node is complete.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(5);

const BAR: &str = "{spinner} {prefix}\n  [{bar:40}] {pos} of {len} partitions";

/// Restarts a node of the running cluster with an empty disk
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// node-1 and so on
    id: String,
    #[command(flatten)]
    dir: Dir,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let layout = Layout::existing(&self.dir.dir)?;
        let id = self.id;
        // If an earlier run was interrupted, the node is not complete yet, so there is nothing to check.
        if let Reply::Done(_) = control::request_any(&layout, &Request::Find(id.clone())).await? {
            check_others(&connect(&layout, &id).await?, &id, &layout).await?;
        }

        let row = control::ask(&layout, &Request::Replace(id.clone())).await?;
        output::line(format!("{id} serves with an empty disk: pid {}, {}. Now it is filled.", row.pid, row.endpoint))?;

        // Asks the node itself. The others may not have heard yet that its disk is empty.
        let config = Config { tls: layout.caller(), routing: Routing::Server, ..Config::new(vec![row.endpoint]) };
        let own_client = Client::connect(config).await?;
        let partitions = wait_until_filled(&own_client, &id, &layout).await?;

        let others = connect(&layout, &id).await?;
        let version = own_client.ring_changes().progress().await?.version;
        wait_for_gossip(&others, &id, version).await;
        control::ask(&layout, &Request::Refilled(id.clone())).await?;
        output::line(match partitions {
            0 => format!("{id} is full."),
            partitions => format!("{id} is filled: it has its part of {partitions} partitions again."),
        })
    }
}

/// Checks that all other members are up. If one is down and this node's disk is emptied, data that only these two had
/// would be lost.
async fn check_others(client: &Client, id: &str, layout: &Layout) -> Result<(), Failure> {
    let refuse = |why: String| Err(Failure::unavailable(format!("nothing was changed: {why}")));
    // Only members count. A node that has left is about to stop, and has handed over its data.
    let ring = client.describe_ring().await?;
    let is_member = ring.members.iter().any(|node| node.name == id);
    if is_member && (ring.replicas == 1 || ring.members.len() == 1) {
        return refuse(format!(
            "no other node has what {id} has (N is {}, and the ring has {}), so there is nothing to fill it from. To \
             begin with no data at all, stop the cluster and use another --dir",
            ring.replicas,
            counted_ungrouped(ring.members.len() as u32, "node"),
        ));
    }

    let not_up: Vec<&str> = ring
        .members
        .iter()
        .filter(|node| node.name != id && node.state != "up")
        .map(|node| node.name.as_str())
        .collect();
    if !not_up.is_empty() {
        return refuse(format!(
            "{} not up, and may hold the only copy of something. Bring it back first",
            with_verb(&not_up)
        ));
    }

    let progress = client.ring_changes().progress().await?;
    if let Some(change) = progress.change {
        return refuse(format!(
            "the ring is changing ({}). Try again when it is settled: `{} ring status --watch`",
            change.what,
            hints::program()
        ));
    }
    if progress.refilling > 0 {
        let dynamo = hints::program();
        let dir = layout.to_copy();
        return refuse(format!(
            "a node is being filled still. Try again when `{dynamo} ring status` says nothing of it. If that does not \
             end because {id} is missing, take it out with `{dynamo} node remove {id}` and \
             `{dynamo} local remove-node {id} --dir {dir}`, and add another"
        ));
    }
    Ok(())
}

/// "a is", or "a, b are".
fn with_verb(names: &[&str]) -> String {
    format!("{} {}", names.join(", "), if names.len() == 1 { "is" } else { "are" })
}

/// Waits until the node is complete, and the ring has admitted its disk. Returns the number of partitions that were
/// filled.
async fn wait_until_filled(client: &Client, id: &str, layout: &Layout) -> Result<u64, Failure> {
    let style = ProgressStyle::with_template(BAR).expect("the template is valid").progress_chars("=> ");
    // Draws only on a terminal.
    let bar = ProgressBar::new(0).with_style(style).with_prefix(format!("{id} is filled from the other replicas"));
    bar.enable_steady_tick(Duration::from_millis(100));
    // The node reports only what is left, so the highest number stands for the whole.
    let mut partitions = 0;
    let result = watch::poll(client, |response| {
        let refilling = u64::from(response.ok()?.refilling);
        partitions = partitions.max(refilling);
        bar.set_length(partitions);
        bar.set_position(partitions - refilling);
        (refilling == 0).then_some(())
    })
    .await;
    bar.finish_and_clear();
    if result?.is_none() {
        let dynamo = hints::program();
        let dir = layout.to_copy();
        dynamo_output::errln!(
            "\nStopped waiting. The node is still being filled. To wait again, run\n  {dynamo} local replace-node {id} \
             --dir {dir}"
        );
        return Err(Failure::Silent(Exit::Unavailable));
    }
    Ok(partitions)
}

/// Gives the other nodes a moment to hear that the node is complete, so that `dynamo ring status` shows it. The node
/// is complete in any case.
async fn wait_for_gossip(others: &Client, id: &str, version: u64) {
    let knows_it_is_full = |response: &ProgressResponse| {
        response.version >= version && response.refilling == 0 && !response.behind.iter().any(|node| node == id)
    };
    let polling = watch::poll(others, |response| response.is_ok_and(knows_it_is_full).then_some(()));
    let _ = tokio::time::timeout(GOSSIP_TIMEOUT, polling).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_of_the_bar_is_valid() {
        assert!(ProgressStyle::with_template(BAR).is_ok());
    }
}
