//! `kubectl dynamo`, a kubectl plugin to look at DynamoClusters and to operate them.
//!
//! It reads the resource's status, and writes commands into the resource's spec. So it needs only rights on the
//! DynamoCluster, and it never changes the ring itself: that is the operator's task. To read and write keys, it
//! forwards a port and runs the command `dynamo`.
//!
//! - `args`: the command line.
//! - `target`: which cluster is meant.
//! - `show`: what the status says.
//! - `freshness`: whether the status is old.
//! - `maintenance`: commands for the operator.
//! - `backup`: backups that the operator runs.
//! - `declared`: tables, access keys and triggers.
//! - `forward`: the forwarded port.
//! - `passthrough`: commands that `dynamo` carries out.
//! - `credentials`: the certificate that `dynamo` shows.
//! - `dynamodb`: what `dynamo` needs for tables.
//! - `complete`: completions for the shell.

#![forbid(unsafe_code)]

mod args;
mod backup;
mod complete;
mod credentials;
mod declared;
mod dynamodb;
mod failure;
mod forward;
mod freshness;
mod maintenance;
mod passthrough;
mod show;
mod target;

use std::{
    io::{self, Write},
    process::ExitCode,
};

use clap::CommandFactory;
use dynamo_crd::{DynamoAccessKey, DynamoRole, DynamoTable, DynamoTrigger};

use args::{Cli, Command};
use failure::Failure;
use target::Target;

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse_line(std::env::args_os()).unwrap_or_else(|error| error.exit());
    dynamo_output::finish(run(cli).await.unwrap_or_else(Failure::report))
}

async fn run(cli: Cli) -> Result<ExitCode, Failure> {
    match &cli.command {
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Cli::command(), "kubectl-dynamo", &mut script);
            io::stdout().lock().write_all(&script)?;
            return Ok(ExitCode::SUCCESS);
        }
        Command::Complete { arguments } => {
            io::stdout().lock().write_all(complete::completions(arguments).as_bytes())?;
            return Ok(ExitCode::SUCCESS);
        }
        _ => {}
    }
    let target = Target::find(&cli.target).await?;
    match cli.command {
        Command::Status(output) => show::status(&target, output.json()).await?,
        Command::Plan(output) => show::plan(&target, output.json()).await?,
        Command::Why(output) => show::why(&target, output.json()).await?,
        Command::Restart { anyway, sure } => maintenance::restart(&target, anyway, &sure).await?,
        Command::Replace { nodes, sure } => maintenance::give_up(&target, &nodes, &[], &sure).await?,
        Command::Move { nodes, sure } => maintenance::give_up(&target, &[], &nodes, &sure).await?,
        Command::Drain { machine, sure } => maintenance::drain(&target, &machine, &sure).await?,
        Command::AcceptLoss { id, sure } => maintenance::accept_loss(&target, id.as_deref(), &sure).await?,
        Command::Cancel => maintenance::cancel(&target).await?,
        Command::Rotate { sealing_key: true, .. } => maintenance::rotate_sealing_key(&target).await?,
        Command::Rotate { authority, sure, .. } => maintenance::rotate(&target, authority, &sure).await?,
        Command::Pause { plan_only } => maintenance::pause(&target, plan_only).await?,
        Command::Resume => maintenance::resume(&target).await?,
        Command::Hibernate(sure) => maintenance::hibernate(&target, &sure).await?,
        Command::Wake => maintenance::wake(&target).await?,
        Command::Tables(output) => declared::list::<DynamoTable>(&target, output.json()).await?,
        Command::Triggers(output) => declared::list::<DynamoTrigger>(&target, output.json()).await?,
        Command::Keys(output) => declared::list::<DynamoAccessKey>(&target, output.json()).await?,
        Command::Roles(output) => declared::list::<DynamoRole>(&target, output.json()).await?,
        Command::Backups(output) => backup::list(&target, output.json()).await?,
        Command::Backup(backup) if backup.arguments.is_empty() => backup.run(&target).await?,
        Command::Backup(backup) => return passthrough::run(&target, "backup", &backup.arguments).await,
        Command::Forward { port } => forward::until_interrupted(&target, port).await?,
        Command::Ring { arguments } => return passthrough::run(&target, "ring", &arguments).await,
        Command::Table { arguments } => return passthrough::run(&target, "table", &arguments).await,
        Command::Policy { arguments } => return passthrough::run(&target, "policy", &arguments).await,
        Command::Region { arguments } => return passthrough::run(&target, "region", &arguments).await,
        Command::Sql { arguments } => return passthrough::run(&target, "sql", &arguments).await,
        Command::Watch { arguments } => return passthrough::run(&target, "watch", &arguments).await,
        Command::Get { arguments } => return passthrough::run(&target, "get", &arguments).await,
        Command::Put { arguments } => return passthrough::run(&target, "put", &arguments).await,
        Command::Delete { arguments } => return passthrough::run(&target, "delete", &arguments).await,
        Command::List { arguments } => return passthrough::run(&target, "list", &arguments).await,
        Command::Export { arguments } => return passthrough::run(&target, "export", &arguments).await,
        Command::Import { arguments } => return passthrough::run(&target, "import", &arguments).await,
        Command::Bucket { arguments } => return passthrough::run(&target, "bucket", &arguments).await,
        Command::Nodes { arguments } => return passthrough::run(&target, "status", &arguments).await,
        Command::Tasks { arguments } => return passthrough::run(&target, "tasks", &arguments).await,
        Command::Console { arguments } => return passthrough::run(&target, "console", &arguments).await,
        Command::Hot { arguments } => return passthrough::run(&target, "hot", &arguments).await,
        Command::Bench { arguments } => return passthrough::run(&target, "bench", &arguments).await,
        Command::Completion { .. } | Command::Complete { .. } => {}
    }
    Ok(ExitCode::SUCCESS)
}
