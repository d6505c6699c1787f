//! `dynamo region add` and `remove`: changes the regions of a table.

use std::ops::ControlFlow;

use clap::Args;
use dynamo_client::Records;
use dynamo_dynamodb_client::{DynamoDb, types::UpdateTable};
use dynamo_dynamodb_server::regions::{RegionStatus, TableRegions};
use dynamo_reports::regions::time;
use dynamo_table_layer::regions::records::FlowState;
use dynamo_wire::v1::{RegionOrder, region_order::Order};

use super::{chosen, connect, describe, status::state, waiting};
use crate::{confirm, failure::Failure, output, region_flags::region_name, tables::find::ApiEndpoint};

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
    /// Do not ask the region. Its unsent writes never arrive, and its table is split if it comes back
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

/// Waits while a replica has the status `transitional`. Returns the table's regions then, unless it has no other one.
async fn wait_while(
    records: &Records,
    name: &str,
    region: &str,
    transitional: &str,
) -> Result<Option<TableRegions>, Failure> {
    let judge = |status: &RegionStatus| {
        let Some(table) = status.table(name) else { return Ok(ControlFlow::Break(None)) };
        if let Some(split) = table.split {
            return Err(Failure::unavailable(split.explain(name)));
        }
        if table.regions.get(region).is_none_or(|replica| replica != transitional) {
            return Ok(ControlFlow::Break(Some(table.clone())));
        }
        let progress = match status.flow(name, region).filter(|flow| flow.state != FlowState::Sending) {
            Some(flow) if let Some(why) = &flow.problem => format!("{}, {why}", state(flow)),
            Some(flow) => state(flow),
            None if transitional == "DELETING" => {
                "it sends its last writes. See `dynamo region status` there".to_owned()
            }
            None => "it opens when it has all copies. See `dynamo region status` there".to_owned(),
        };
        Ok(ControlFlow::Continue(waiting::obstacle_or(status, table, format!("{name} in {region}: {progress}"))))
    };
    waiting::until(records, judge).await
}

impl Add {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { region, table, .. } = &self;
        let records = connect(&self.endpoint.cluster).await?;
        self.endpoint.api().await?.send(&UpdateTable::create_replica(table, region)).await?;
        if self.no_wait {
            return output::line(format!(
                "{table} is being copied to {region}. `dynamo region status` shows how far it is."
            ));
        }
        match wait_while(&records, table, region, "CREATING").await? {
            Some(current) if current.regions.get(region).is_some_and(|status| status == "ACTIVE") => {
                dynamo_output::errln!(
                    "note: recovery, deletion protection and tags are not copied. Set them in {region}"
                );
                output::line(format!("{region} serves {table}"))
            }
            Some(ref current) if let Some(why) = current.failures.get(region) => Err(Failure::usage(why)),
            _ => Err(Failure::unavailable(format!("{region} was removed from {table} before it had its copy"))),
        }
    }
}

/// What a forced removal gives up of one table.
fn loss(status: &RegionStatus, table: &TableRegions, region: &str) -> String {
    let name = &table.name;
    let is_last = table.others(status.region()).eq([region]);
    let until = table.received.get(region).and_then(|received| received.until_ms()).and_then(time);
    match (table.regions.get(status.region()).map(String::as_str), until) {
        (Some("CREATING"), _) if is_last => format!(
            "{name} MAY LACK ANY ITEM, because its copy from {region} is not complete. It stays closed until you \
             accept that with `dynamo region keep`."
        ),
        (Some("DELETING"), _) if is_last => {
            format!("{name} was being deleted here. It stays as the last copy: delete it again if you do not need it.")
        }
        (_, Some(until)) => format!("{name} may lack the writes of {region} after {until}."),
        (_, None) => format!("{name} may lack any write of {region}."),
    }
}

impl Remove {
    pub async fn run(self) -> Result<(), Failure> {
        let records = connect(&self.endpoint.cluster).await?;
        match &self.table {
            Some(table) if !self.force => self.leave(&records, table).await,
            _ => self.remove_by_force(&records).await,
        }
    }

    /// Asks the region to send its last writes, and to delete its table.
    async fn leave(&self, records: &Records, table: &str) -> Result<(), Failure> {
        let region = &self.region;
        confirm::ask(&format!("{region} stops serving {table}, and deletes its copy. Go on?"), self.yes)?;
        self.endpoint.api().await?.send(&UpdateTable::delete_replica(table, region)).await?;
        if self.no_wait {
            return output::line(format!("{region} is leaving {table}"));
        }
        wait_while(records, table, region, "DELETING").await?;
        output::line(format!("{region} has left {table}"))
    }

    /// Drops the region without asking it, and shows first what is lost by that.
    async fn remove_by_force(&self, records: &Records) -> Result<(), Failure> {
        let region = &self.region;
        let status = describe(records).await?;
        if status.region() == region {
            return Err(Failure::usage(format!(
                "{region} is this region: nothing was changed. Remove it from another one"
            )));
        }
        let tables =
            chosen(&status, self.table.as_deref())?.into_iter().filter(|table| table.regions.contains_key(region));
        let names = Vec::from_iter(tables.clone().map(|table| table.name.as_str()));
        if names.is_empty() {
            return Err(Failure::usage(format!("no such table has the region {region}: nothing was changed")));
        }

        for table in tables {
            dynamo_output::errln!("note: {}", loss(&status, table, region));
        }
        let question =
            format!("The writes of {region} to {} that have not arrived yet never will. Remove it?", names.join(", "));
        confirm::ask(&question, self.yes)?;

        for table in names {
            let order = RegionOrder { table: table.to_owned(), order: Some(Order::Remove(region.clone())) };
            records.order_regions(order).await?;
            output::line(format!("{region} is removed from {table}"))?;
        }
        Ok(())
    }
}
