//! `dynamo ring plan`: shows what a ring change would do.

use std::path::PathBuf;

use clap::Args;
use dynamo_wire::v1::PlanRequest;

use crate::{
    args,
    change::{
        edits::{self, Edits},
        file, preview,
        risks::AcceptedRisks,
    },
    failure::Failure,
    hints, output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo ring plan --join node-6 --join node-7:2
  dynamo ring plan --leave node-1
  dynamo ring plan --replace node-2=node-8     # node-2 is down for good, node-8 is no member
  dynamo ring plan --weight node-3=2 --out plan.yaml
  dynamo ring apply --plan plan.yaml

All edits together are one change. Nothing is changed by a plan. TOKENS and REPLICAS are before->after; FAIR is the \
number of replicas that a node would have if its share matched its weight exactly.";

/// Shows what a change of the ring would do, without making it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    edits: Edits,
    #[command(flatten)]
    risks: AcceptedRisks,
    /// Keep the edits and the version that they were planned on in this file
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    out: Option<PathBuf>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let edits = self.edits.list();
        if edits.is_empty() {
            return Err(Failure::usage("say what is to change, for example --join node-6. Nothing was changed"));
        }

        let risks = self.risks;
        let AcceptedRisks { allow_fewer_than_n, accept_loss } = risks;
        let request = PlanRequest { edits: edits.clone(), allow_fewer_than_n, accept_loss };
        let plan = self.endpoint.connect().await?.ring_changes().plan(request).await?;
        let flags = edits::flags(&edits);
        if let Some(path) = &self.out {
            file::write(path, &file::SavedPlan { version: plan.version, risks, edits })?;
        }

        if self.output.json() {
            return output::document(&preview::document(&plan));
        }
        preview::print(&plan)?;
        let apply = self.endpoint.command("ring apply");
        match &self.out {
            Some(path) => output::line(format!("\nKept. Apply it with\n  {apply} --plan {}", hints::shell_quote(path))),
            None if plan.blocked_by.is_empty() => {
                output::line(format!("\nApply it with\n  {apply} {flags}{}", risks.flags()))
            }
            None => Ok(()),
        }
    }
}
