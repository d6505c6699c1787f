//! `dynamo table`: lists, describes, creates, changes, restores and deletes DynamoDB tables.

mod apply;
mod create;
mod delete;
mod features;
mod restore;
mod show;
mod update;

use clap::{Args, Subcommand};

use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  dynamo table create Users --partition-key id:S
  dynamo table create --from template.yaml
  dynamo table apply --from template.yaml
  dynamo table list
  dynamo table describe Users

These commands call the DynamoDB API. If the cluster has access keys, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.";

/// Lists, creates, changes, restores and deletes DynamoDB tables
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    List(show::List),
    Describe(show::Describe),
    Create(create::Command),
    Apply(apply::Command),
    Update(update::Command),
    Restore(restore::Command),
    Truncate(delete::Truncate),
    Delete(delete::Command),
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::List(command) => command.run().await,
            Action::Describe(command) => command.run().await,
            Action::Create(command) => command.run().await,
            Action::Apply(command) => command.run().await,
            Action::Truncate(command) => command.run().await,
            Action::Update(command) => command.run().await,
            Action::Restore(command) => command.run().await,
            Action::Delete(command) => command.run().await,
        }
    }
}
