//! `dynamo accept-loss`: ends the report of a possible loss. Also has the words in which `dynamo status` shows one.

use std::time::Duration;

use clap::Args;
use dynamo_client::Client;
use dynamo_reports::status::loss_document;
use dynamo_wire::v1::PossibleLoss;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{args, confirm, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo status                             # shows the loss
  dynamo accept-loss                        # shows it again, and asks
  dynamo accept-loss loss-1a2b3c4d --yes    # only if no other disk was lost since

A cluster reports a possible loss when more disks were lost or rolled back than its replicas can bear. It goes on \
serving what is left. Backups wait until you accept the loss, so that they displace no good one. Accepting recovers no \
data: restore a backup first, if you need to.";

/// How long the command waits until the ring can change again.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Accepts that writes may be lost, after too many disks were
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The loss, as `dynamo status` names it [default: the one that is reported now]
    id: Option<String>,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let Some(loss) = client.status().await?.possible_loss else {
            return self.finish(None, true, "The cluster reports no possible loss: nothing was changed.".to_owned());
        };
        if let Some(id) = self.id.as_ref().filter(|id| **id != loss.id) {
            return Err(Failure::usage(format!(
                "the cluster reports {}, and not {id}: nothing was accepted; look at `dynamo status` again",
                loss.id
            )));
        }

        if !self.output.json() {
            output::line(describe(&loss))?;
        }
        warn_of_global_tables(&client).await;
        confirm::ask("Accept the loss? Backups then go on, and prune those from before it.", self.yes)?;
        client.accept_loss(&loss.id).await?;

        let ring_works = !loss.ring_frozen || has_majority(&client).await;
        let ring = match (loss.ring_frozen, ring_works) {
            (false, _) => "",
            (true, true) => " The ring can change again.",
            (true, false) => " The ring can change again as soon as all members are up.",
        };
        self.finish(Some(&loss), ring_works, format!("Accepted {}.{ring}", loss.id))
    }

    fn finish(&self, accepted: Option<&PossibleLoss>, ring_works: bool, sentence: String) -> Result<(), Failure> {
        if self.output.json() {
            return output::document(&json!({ "accepted": accepted.map(loss_document), "ring_frozen": !ring_works }));
        }
        output::line(sentence)
    }
}

async fn warn_of_global_tables(client: &Client) {
    let global = match super::region::global_tables(client).await {
        Ok(tables) => Vec::from_iter(tables.into_iter().map(|(table, _)| table)),
        Err(_) => vec!["its global tables, if it has any,".to_owned()],
    };
    if !global.is_empty() {
        dynamo_output::errln!(
            "warning: accepting lets this region copy {} to the other regions. A table whose disks are too old for \
             that closes instead. See `dynamo region status` afterwards.",
            global.join(", ")
        );
    }
}

/// Waits until a majority of the members confirms the ring. That takes all members, so it gives up if one is down.
async fn has_majority(client: &Client) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        match client.ring_changes().view(true).await {
            Ok(view) if view.confirmed => return true,
            Ok(view) if view.nodes.iter().any(|node| node.member && node.state == "down") => return false,
            _ => sleep(POLL_INTERVAL).await,
        }
    }
    false
}

/// A loss for people, in a few lines.
pub fn describe(loss: &PossibleLoss) -> String {
    let mut lines = format!("POSSIBLE LOSS {}: {}.", loss.id, loss.summary);
    if !loss.partitions.is_empty() {
        lines += &format!("\nPartitions: {}", ranges(&loss.partitions));
    }
    lines
}

/// What to do about a loss.
pub fn advice(loss: &PossibleLoss) -> &'static str {
    if loss.partitions.is_empty() {
        "Run `dynamo accept-loss`, which gives the new disks their votes."
    } else {
        "The cluster serves what is left, and backups wait. Restore what you need, then run `dynamo accept-loss`."
    }
}

/// The first ranges of ascending numbers, such as `0-3, 7`.
fn ranges(numbers: &[u32]) -> String {
    const SHOWN: usize = 12;
    let runs = numbers.chunk_by(|one, next| one + 1 == *next);
    let mut ranges: Vec<String> = runs
        .map(|run| if let [first, .., last] = run { format!("{first}-{last}") } else { run[0].to_string() })
        .collect();
    if ranges.len() > SHOWN {
        ranges.truncate(SHOWN);
        ranges.push("and more (-o json lists all)".to_owned());
    }
    ranges.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_shown_as_ranges_and_a_long_list_is_cut() {
        assert_eq!(ranges(&[0, 1, 2, 5, 7, 8]), "0-2, 5, 7-8");
        assert!(ranges(&Vec::from_iter((0..100).step_by(2))).ends_with("20, 22, and more (-o json lists all)"));
    }
}
