//! `dynamo local remove-node`: lets a node leave the ring and hand over its data, and then stops it.

use clap::Args;
use dynamo_client::Client;
use dynamo_local_cluster::{
    control::{self, Reply, Request},
    layout::Layout,
};
use dynamo_wire::v1::{LeaveEdit, RingEdit, ring_edit::Edit};

use super::{
    Dir,
    members::{connect, is_member},
};
use crate::{
    change::{
        confirm::Question,
        decommission_proof,
        flow::{self, ApplyFlags, Change},
        risks::AcceptedRisks,
    },
    failure::{Exit, Failure},
    hints, output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo local remove-node node-1

The node has to run: it hands over all that it has. It is stopped once its receipt confirms that this is safe. Its \
directory is kept under another name. If the command is interrupted, the same command goes on where it was.";

/// Takes a node of the running cluster out of the ring, and stops it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// node-1 and so on
    id: String,
    /// Accept fewer nodes, or fewer zones, than N
    #[arg(long)]
    allow_fewer_than_n: bool,
    #[command(flatten)]
    dir: Dir,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let layout = Layout::existing(&self.dir.dir)?;
        let id = self.id;
        let found = control::request_any(&layout, &Request::Find(id.clone())).await?;
        if let Reply::Left(dir) = found {
            return output::line(format!("{id} has left before; its files are in {dir}"));
        }

        let client = connect(&layout, &id).await?;
        let is_member = is_member(&client, &id).await?;
        if is_member {
            let edits = vec![RingEdit { edit: Some(Edit::Leave(LeaveEdit { node: id.clone() })) }];
            let risks = AcceptedRisks { allow_fewer_than_n: self.allow_fewer_than_n, ..AcceptedRisks::default() };
            let change = Change { edits, risks, planned_version: None, question: Question::Apply };
            flow::make(&client, change, &ApplyFlags::unattended(), false).await?;
        }

        // A node that is no member needs no proof of decommission. It never was a member, has reported before that it
        // holds nothing, or was removed as lost. It may not even run. The exception is a node that tombstone collection
        // still waits for: tombstones are kept until it has given its proof.
        if is_member || client.ring_changes().progress().await?.collecting_waits_for.contains(&id) {
            check_proof(&client, &id, &layout).await?;
        }
        match control::request_any(&layout, &Request::Remove(id.clone())).await? {
            Reply::Left(dir) => output::line(format!("{id} was stopped; its files are kept in {dir}")),
            other => {
                Err(Failure::unavailable(format!("`dynamo local` answered {other:?} when {id} was to be removed")))
            }
        }
    }
}

async fn check_proof(client: &Client, id: &str, layout: &Layout) -> Result<(), Failure> {
    let proof = decommission_proof::wait_for(client, id).await?;
    output::line(decommission_proof::text(&proof))?;
    if proof.complete {
        return Ok(());
    }
    let dynamo = hints::program();
    let dir = layout.to_copy();
    dynamo_output::errln!(
        "It was not stopped. Go on later with\n  {dynamo} local remove-node {id} --dir {dir}\nIf it can't be started \
         any more, first give up the data that it may hold for other nodes, with\n  {dynamo} node remove {id}"
    );
    Err(Failure::Silent(Exit::General))
}
