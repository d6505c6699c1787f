//! `dynamo node`: lets nodes join and leave the ring (§4.9). Each command makes one ring change.

use clap::{Args, Subcommand};
use dynamo_client::Client;
use dynamo_wire::v1::{ReceiptResponse, ReplaceEdit, RingEdit, ring_edit::Edit};
use serde_json::json;

use crate::{
    args,
    change::{
        confirm::Question,
        decommission_proof, edits,
        flow::{self, AppliedChange, ApplyFlags, Change},
        risks::AcceptedRisks,
    },
    failure::{Exit, Failure},
    output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo node join node-6              # it runs, and has found the others through its seeds
  dynamo node join node-6 node-7:2     # one change, node-7 with weight 2
  dynamo node leave node-1             # it is up, and hands over what it has
  dynamo node replace node-2 --with node-8
  dynamo node remove node-3            # it will never return: filled from the other replicas
  dynamo node remove node-3 node-4 --accept-loss    # what only these two had is lost
  dynamo node receipt node-1 && echo node-1 may be switched off

Each command shows its plan and asks for confirmation. --yes skips the question. A change continues by itself once it \
has begun: Ctrl-C stops the waiting only. `dynamo ring plan` shows more of it beforehand, `dynamo ring cancel` takes \
it back.";

/// Brings nodes into the ring and out of it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Adds running nodes to the ring
    #[command(after_help = EXAMPLES)]
    Join {
        /// The nodes' names; a weight overrides the configured one
        #[arg(required = true, value_name = "NODE[:WEIGHT]")]
        nodes: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Takes running members out of the ring; they hand over their data
    #[command(after_help = EXAMPLES)]
    Leave {
        /// Their names
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Replaces a member that is down with a new node
    #[command(after_help = EXAMPLES)]
    Replace {
        /// The member that is down
        #[arg(value_name = "OLD")]
        node: String,
        /// The node that takes its place
        #[arg(long, value_name = "NEW")]
        with: String,
        #[command(flatten)]
        common: Common,
    },
    /// Takes members out that will never return
    #[command(after_help = EXAMPLES)]
    Remove {
        /// Their names
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Says whether a node may be switched off for good: exit code 0 only then
    #[command(after_help = EXAMPLES)]
    Receipt {
        /// Its name
        node: String,
        #[command(flatten)]
        endpoint: args::Endpoint,
        #[command(flatten)]
        output: args::Output,
    },
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    risks: AcceptedRisks,
    #[command(flatten)]
    flags: ApplyFlags,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Join { nodes, common } => {
                common.make_and_print(edits::each(&nodes, edits::join)?, Question::Apply).await
            }
            Action::Leave { nodes, common } => common.leave(&nodes).await,
            Action::Replace { node, with, common } => {
                let edit = RingEdit { edit: Some(Edit::Replace(ReplaceEdit { node, with })) };
                common.make_and_print(vec![edit], Question::Apply).await
            }
            Action::Remove { nodes, common } => {
                let edits = edits::each(&nodes, edits::remove)?;
                common.make_and_print(edits, Question::Names(nodes)).await
            }
            Action::Receipt { node, endpoint, output } => {
                let proof = endpoint.connect().await?.ring_changes().receipt(&node).await?;
                if output.json() {
                    output::document(&decommission_proof::document(&proof))?;
                } else {
                    output::line(decommission_proof::text(&proof))?;
                }
                check_complete(&[proof])
            }
        }
    }
}

impl Common {
    async fn make(&self, client: &Client, edits: Vec<RingEdit>, question: Question) -> Result<AppliedChange, Failure> {
        let change = Change { edits, risks: self.risks, planned_version: None, question };
        flow::make(client, change, &self.flags, self.output.json()).await
    }

    async fn make_and_print(&self, edits: Vec<RingEdit>, question: Question) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let applied = self.make(&client, edits, question).await?;
        if self.output.json() { output::document(&applied.document()) } else { Ok(()) }
    }

    /// Shows the proofs of decommission at the end, because the user needs them before switching off the nodes.
    async fn leave(&self, nodes: &[String]) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let applied = self.make(&client, edits::each(nodes, edits::leave)?, Question::Apply).await?;
        let mut proofs = Vec::new();
        if self.flags.waits() {
            for node in nodes {
                proofs.push(decommission_proof::wait_for(&client, node).await?);
            }
        }
        if self.output.json() {
            let mut document = applied.document();
            document["receipts"] = json!(proofs.iter().map(decommission_proof::document).collect::<Vec<_>>());
            output::document(&document)?;
        } else {
            for proof in &proofs {
                output::line(decommission_proof::text(proof))?;
            }
        }
        check_complete(&proofs)
    }
}

/// Scripts switch a node off only after exit code 0.
fn check_complete(proofs: &[ReceiptResponse]) -> Result<(), Failure> {
    if proofs.iter().all(|proof| proof.complete) { Ok(()) } else { Err(Failure::Silent(Exit::General)) }
}
