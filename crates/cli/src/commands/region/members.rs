//! `dynamo region add` and `remove`: changes the regions of a table.

use clap::Args;
use dynamo_client::Records;
use dynamo_dynamodb::{Operation, regions::RegionStatus};
use dynamo_wire::v1::{RegionOrder, region_order::Order};
use indicatif::ProgressBar;
use serde_json::json;
use tokio::time::sleep;

use super::{POLL, check_replicator, chosen, connect, describe, status::state};
use crate::{confirm, failure::Failure, output, replicator::region_name, tables::find::ApiEndpoint};

/// Copies a table to another region, and keeps both equal from then on
#[derive(Debug, Args)]
pub struct Add {
    /// The region. This cluster needs a link to it
    #[arg(value_parser = region_name)]
    region: String,
    /// The table
    #[arg(long, value_name = "NAME")]
    table: String,
    /// Do not wait until the region serves the table
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
}

/// Removes another region from a table
#[derive(Debug, Args)]
pub struct Remove {
    /// The region. It sends its last writes, and then deletes its table
    #[arg(value_parser = region_name)]
    region: String,
    /// The table [default with --force: all]
    #[arg(long, value_name = "NAME", required_unless_present = "force")]
    table: Option<String>,
    /// Do not ask the region. Its unsent writes never arrive, and it keeps a separate table if it comes back
    #[arg(long)]
    force: bool,
    /// Do not wait until the region has left
    #[arg(long, conflicts_with = "force")]
    no_wait: bool,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
}

async fn update(endpoint: &ApiEndpoint, table: &str, (verb, region): (&str, &str)) -> Result<(), Failure> {
    let parameters = json!({ "TableName": table, "ReplicaUpdates": [{ verb: { "RegionName": region } }] });
    endpoint.api().await?.call(Operation::UpdateTable, &parameters).await?;
    Ok(())
}

/// Waits while a replica has this status. Returns the next one, and why it could not be added.
async fn outlast(
    records: &Records,
    (table, region): (&str, &str),
    passing: &str,
) -> Result<Option<(String, String)>, Failure> {
    let spinner = ProgressBar::new_spinner();
    loop {
        let status = describe(records).await?;
        let Some(found) = status.tables.iter().find(|its| its.name == table) else { return Ok(None) };
        if found.regions.get(region).is_none_or(|now| now != passing) {
            spinner.finish_and_clear();
            return Ok(found
                .regions
                .get(region)
                .map(|now| (now.clone(), found.failures.get(region).cloned().unwrap_or_default())));
        }
        check_replicator(&status)?;
        let link = status.site.as_ref().and_then(|site| site.link(region));
        let flow = link.and_then(|link| link.tables.iter().find(|flow| flow.table == table));
        let problem = link.and_then(|link| link.problem.clone()).or(flow.and_then(|flow| flow.problem.clone()));
        spinner.set_message(format!("{table} in {region}: {}", problem.or(flow.map(state)).unwrap_or_default()));
        sleep(POLL).await;
    }
}

impl Add {
    pub async fn run(self) -> Result<(), Failure> {
        let (records, Self { region, table, .. }) = (connect(&self.endpoint.cluster).await?, &self);
        update(&self.endpoint, table, ("Create", region)).await?;
        if self.no_wait {
            return output::line(format!(
                "{table} is being copied to {region}. `dynamo region status` shows how far it is."
            ));
        }
        match outlast(&records, (table, region), "CREATING").await? {
            Some((status, _)) if status == "ACTIVE" => output::line(format!("{region} serves {table}")),
            Some((_, why)) if !why.is_empty() => Err(Failure::usage(why)),
            _ => Err(Failure::unavailable(format!("{region} was removed from {table} before it had its copy"))),
        }
    }
}

/// Whether this region was deleting a table that it shared with only one other region.
fn holds_last_copy(status: &RegionStatus, name: &str) -> bool {
    let Some(site) = &status.site else { return false };
    let table = status.tables.iter().find(|table| table.name == name && table.received.len() == 1);
    table.and_then(|table| table.regions.get(&site.region)).is_some_and(|own| own == "DELETING")
}

impl Remove {
    pub async fn run(self) -> Result<(), Failure> {
        let (records, region) = (connect(&self.endpoint.cluster).await?, &self.region);
        if let Some(table) = self.table.as_ref().filter(|_| !self.force) {
            confirm::ask(&format!("{region} stops serving {table}, and deletes its copy. Go on?"), self.yes)?;
            update(&self.endpoint, table, ("Delete", region)).await?;
            if self.no_wait {
                return output::line(format!("{region} is leaving {table}"));
            }
            outlast(&records, (table, region), "DELETING").await?;
            return output::line(format!("{region} has left {table}"));
        }
        let status = describe(&records).await?;
        if status.site.as_ref().is_some_and(|site| site.region == *region) {
            return Err(Failure::usage(format!(
                "{region} is this region: nothing was changed. Remove it from another one"
            )));
        }
        let tables =
            chosen(&status, self.table.as_deref())?.into_iter().filter(|table| table.regions.contains_key(region));
        let names = Vec::from_iter(tables.map(|table| table.name.as_str()));
        if names.is_empty() {
            return Err(Failure::usage(format!("no such table has the region {region}: nothing was changed")));
        }
        let question =
            format!("The writes of {region} to {} that have not arrived yet never will. Remove it?", names.join(", "));
        confirm::ask(&question, self.yes)?;
        for table in names {
            records
                .order_regions(RegionOrder { table: table.to_owned(), order: Some(Order::Remove(region.clone())) })
                .await?;
            output::line(format!("{region} is removed from {table}"))?;
            if holds_last_copy(&status, table) {
                dynamo_output::errln!(
                    "note: {table} was being deleted here. This is its last copy now, so it stays if it was complete. \
                     Delete it again if you do not need it"
                );
            }
        }
        Ok(())
    }
}
