//! `dynamo region`: the regions of global tables, and the links between them.

mod check;
mod members;
pub mod status;

use std::time::Duration;

use clap::{Args, Subcommand};
use dynamo_client::{Client, Code, Records};
use dynamo_dynamodb::regions::{RegionStatus, TableRegions};

use crate::{args, failure::Failure};

/// The pause between two looks while a command waits.
const POLL: Duration = Duration::from_millis(500);

const PATIENCE: Duration = Duration::from_secs(10);

const EXAMPLES: &str = "\
Examples:
  dynamo region add us-east-1 --table Orders      # copies the table there, under writes
  dynamo region status
  dynamo region check                             # compares the regions of all global tables
  dynamo region remove us-east-1 --table Orders   # it sends its last writes, and deletes its table
  dynamo region remove us-east-1 --force          # it is gone for good

A cluster becomes a region with spec.region, `dynamo local --region` or `dynamo replicate`.";

/// Adds, compares and removes the regions of global tables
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
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Status(command) => command.run().await,
            Action::Check(command) => command.run().await,
            Action::Repair(command) => command.run().await,
            Action::Add(command) => command.run().await,
            Action::Remove(command) => command.run().await,
        }
    }
}

async fn connect(endpoint: &args::Endpoint) -> Result<Records, Failure> {
    Ok(endpoint.connect().await?.records().with_patience(PATIENCE))
}

async fn describe(records: &Records) -> Result<RegionStatus, Failure> {
    parse(&records.describe_regions().await?)
}

fn parse(json: &[u8]) -> Result<RegionStatus, Failure> {
    let unreadable =
        |why| Failure::unavailable(format!("the answer about regions can't be read ({why}): upgrade this command"));
    serde_json::from_slice(json).map_err(unreadable)
}

/// The warnings for a restore that writes to some tables.
pub async fn restore_warnings(client: &Client, tables: &[&str]) -> Vec<String> {
    if tables.is_empty() {
        return Vec::new();
    }
    let reaches = |(table, regions): (String, Vec<String>)| {
        format!("{table} is a global table: the restore's writes also replace its items in {}", regions.join(", "))
    };
    match global_tables(client).await {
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
    let status = match client.records().with_patience(PATIENCE).describe_regions().await {
        // The nodes run a release without regions.
        Err(error) if error.code == Code::InvalidArgument => RegionStatus::default(),
        answer => parse(&answer?)?,
    };
    let own = status.site.map(|site| site.region).unwrap_or_default();
    let others = |table: TableRegions| {
        let others = table.regions.into_keys().filter(|region| *region != own && !table.failures.contains_key(region));
        (table.name, Vec::from_iter(others))
    };
    Ok(status.tables.into_iter().map(others).filter(|(_, others)| !others.is_empty()).collect())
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
    let what = name.map_or("no table".to_owned(), |name| format!("no table {name}"));
    Err(Failure::usage(format!(
        "this cluster has {what} with other regions: nothing was done. `dynamo region add` adds one"
    )))
}

/// Fails unless the replicator reports.
fn check_replicator(status: &RegionStatus) -> Result<(), Failure> {
    match status.site.as_ref().is_some_and(|site| site.is_alive(status.now_ms)) {
        true => Ok(()),
        false => Err(Failure::unavailable(
            "this region's replicator does not report: start it. The cluster keeps the writes for it",
        )),
    }
}
