//! `dynamo region`: the regions of global tables, and the links between them.

mod check;
mod members;
mod rejoin;
mod saving;
mod status;
mod waiting;

use std::time::Duration;

use clap::{Args, Subcommand};
use dynamo_client::{Client, Code, Records};
use dynamo_dynamodb_server::regions::{RegionStatus, TableRegions};
use dynamo_reports::regions::{describe, parse};

use crate::{args, failure::Failure, progress::Progress, timeout::Timeout};

const TIMEOUT: Duration = Duration::from_secs(10);

const EXAMPLES: &str = "\
Examples:
  dynamo region add us-east-1 --table Orders      # copies the table there, under writes
  dynamo region status
  dynamo region check                             # compares the regions of all global tables
  dynamo region remove us-east-1 --table Orders   # it sends its last writes, and deletes its table
  dynamo region remove us-east-1 --force          # it is gone for good
  dynamo region rejoin                            # after a restore, old disks or a forced removal

A cluster becomes a region with spec.region, `dynamo local --region` or `dynamo replicate`.";

/// Adds, compares, rejoins and removes the regions of global tables
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Status(status::Command),
    Check(check::Check),
    Repair(check::Repair),
    Add(members::Add),
    Remove(members::Remove),
    Rejoin(rejoin::Rejoin),
    Keep(rejoin::Keep),
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Status(command) => command.run().await,
            Action::Check(command) => command.run().await,
            Action::Repair(command) => command.run().await,
            Action::Rejoin(command) => command.run().await,
            Action::Keep(command) => command.run().await,
            Action::Add(command) => command.run().await,
            Action::Remove(command) => command.run().await,
        }
    }
}

async fn connect(endpoint: &args::Endpoint) -> Result<Records, Failure> {
    Ok(Timeout { patience: TIMEOUT }.records(&endpoint.connect().await?, &Progress::default()))
}

/// The warnings for a restore that writes to some tables.
pub async fn restore_warnings(client: &Client, tables: &[&str]) -> Vec<String> {
    if tables.is_empty() {
        return Vec::new();
    }
    warnings_for(tables, global_tables(client).await)
}

fn warnings_for(tables: &[&str], global: Result<Vec<(String, Vec<String>)>, Failure>) -> Vec<String> {
    let reaches = |(table, regions): (String, Vec<String>)| {
        format!("{table} is a global table: the restore's writes also replace its items in {}", regions.join(", "))
    };
    match global {
        Ok(global) => global.into_iter().filter(|(name, _)| tables.contains(&name.as_str())).map(reaches).collect(),
        Err(failure) => vec![format!(
            "the cluster does not tell which tables are global ({}): the restore's writes to such a table also replace \
             its items in the other regions",
            failure.message()
        )],
    }
}

/// The global tables of a cluster, each with its other regions.
pub async fn global_tables(client: &Client) -> Result<Vec<(String, Vec<String>)>, Failure> {
    let status = match client.records().with_patience(TIMEOUT).describe_regions().await {
        // The nodes run a release without regions.
        Err(error) if error.code == Code::InvalidArgument => RegionStatus::default(),
        response => parse(&response?)?,
    };
    let others = |table: &TableRegions| (table.name.clone(), Vec::from_iter(table.others(status.region()).cloned()));
    Ok(status.tables.iter().map(others).filter(|(_, others)| !others.is_empty()).collect())
}

/// The named table, or else all with other regions.
fn chosen<'a>(status: &'a RegionStatus, name: Option<&str>) -> Result<Vec<&'a TableRegions>, Failure> {
    let is_global = |table: &&TableRegions| table.regions.len() > table.failures.len() + 1;
    let tables = Vec::from_iter(
        status.tables.iter().filter(is_global).filter(|table| name.is_none_or(|name| table.name == name)),
    );
    if !tables.is_empty() {
        return Ok(tables);
    }
    let mut named = status.tables.iter().filter(|table| name.is_none_or(|name| table.name == name));
    if let Some(why) = named.find_map(|table| Some(table.split?.explain(&table.name))) {
        return Err(Failure::usage(format!("nothing was done: {why}")));
    }
    let what = name.map_or("no table".to_owned(), |name| format!("no table {name}"));
    Err(Failure::usage(format!(
        "this cluster has {what} with other regions: nothing was done. `dynamo region add` adds one"
    )))
}

/// Fails unless the replicator reports.
fn check_replicator(status: &RegionStatus) -> Result<(), Failure> {
    if status.site.as_ref().is_some_and(|site| site.is_alive(status.now_ms)) {
        return Ok(());
    }
    Err(Failure::unavailable("this region's replicator does not report: start it. The cluster keeps the writes for it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_warns_of_other_regions_unless_the_cluster_says_that_there_are_none() {
        let global = || Ok(vec![("Orders".to_owned(), vec!["us".to_owned()])]);
        assert!(warnings_for(&["Carts"], global()).is_empty());
        assert!(warnings_for(&["Orders"], global())[0].ends_with("its items in us"));
        assert!(warnings_for(&["Carts"], Err(Failure::unavailable("busy")))[0].contains("does not tell"));
    }
}
