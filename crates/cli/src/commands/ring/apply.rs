//! `dynamo ring apply`: makes a ring change, and waits for it.

use std::path::PathBuf;

use clap::Args;

use crate::{
    args,
    change::{
        confirm::Question,
        edits::Edits,
        file,
        flow::{self, ApplyFlags, Change},
        risks::AcceptedRisks,
    },
    failure::Failure,
    output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo ring apply --join node-6
  dynamo ring apply --join node-6 --leave node-1 --yes
  dynamo ring apply --plan plan.yaml --no-wait

The command shows the plan and asks for confirmation. --yes skips the question, and is required without a terminal. \
The change then goes on by itself, whatever becomes of this command: Ctrl-C stops the waiting only. One change is \
under way at a time.

Exit code 0 means that the ring is settled (with --no-wait: that the change has begun).";

/// Makes a change of the ring
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    edits: Edits,
    /// What `dynamo ring plan --out` kept; refused when the ring has changed since
    #[arg(long, value_name = "FILE", conflicts_with_all = ["Edits", "AcceptedRisks"], value_parser = args::path())]
    plan: Option<PathBuf>,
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
        let change = self.change()?;
        let client = self.endpoint.connect().await?;
        let applied = flow::make(&client, change, &self.flags, self.output.json()).await?;
        if self.output.json() { output::document(&applied.document()) } else { Ok(()) }
    }

    fn change(&self) -> Result<Change, Failure> {
        let question = Question::Apply;
        if let Some(path) = &self.plan {
            let file::SavedPlan { version, risks, edits } = file::read(path)?;
            return Ok(Change { edits, risks, planned_version: Some(version), question });
        }
        let edits = self.edits.list();
        if edits.is_empty() {
            return Err(Failure::usage("say what is to change, for example --join node-6. Nothing was changed"));
        }
        Ok(Change { edits, risks: self.risks, planned_version: None, question })
    }
}
