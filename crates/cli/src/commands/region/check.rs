//! `dynamo region check` and `repair`: compares the regions of tables, and has them copied again.

use clap::Args;
use dynamo_database::regions::records::Check as Comparison;
use dynamo_terminal::progress::counted;
use dynamo_wire::v1::{RegionOrder, region_order::Order};
use indicatif::ProgressBar;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{POLL, check_replicator, chosen, connect, describe, status::state};
use crate::{
    args, confirm,
    failure::{Exit, Failure},
    output,
};

const CHECK_HELP: &str = "\
The replicator reads all items on both sides, while clients go on writing. An item counts as different only if it \
stays so after all writes have arrived. It also does this once a day. The exit code is 1 if items differ.";

/// Compares global tables with their other regions
#[derive(Debug, Args)]
#[command(after_help = CHECK_HELP)]
pub struct Check {
    /// The table [default: all]
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

/// Makes all regions of a table copy their items to each other again
#[derive(Debug, Args)]
pub struct Repair {
    /// The table
    #[arg(long, value_name = "NAME")]
    table: String,
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
}

impl Check {
    pub async fn run(self) -> Result<(), Failure> {
        let records = connect(&self.endpoint).await?;
        let before = describe(&records).await?;
        let tables = chosen(&before, self.table.as_deref())?;
        check_replicator(&before)?;
        for table in &tables {
            records.order_regions(RegionOrder { table: table.name.clone(), order: Some(Order::Check(true)) }).await?;
        }
        let spinner = ProgressBar::new_spinner();
        let results = loop {
            let (status, mut results, mut waits) = (describe(&records).await?, Vec::new(), None);
            check_replicator(&status)?;
            let site = status.site.unwrap_or_default();
            for (table, now) in
                tables.iter().filter_map(|its| Some((its, status.tables.iter().find(|now| now.name == its.name)?)))
            {
                for region in now.regions.keys().filter(|its| **its != site.region && !now.failures.contains_key(*its))
                {
                    let link = site.link(region);
                    if let Some(why) = link.and_then(|link| link.problem.as_ref()) {
                        return Err(Failure::unavailable(format!(
                            "{} can't be compared with {region} now: {why}",
                            table.name
                        )));
                    }
                    let flow = link.and_then(|link| link.tables.iter().find(|flow| flow.table == table.name));
                    match flow.and_then(|flow| flow.check.clone()).filter(|check| check.number > table.checks) {
                        Some(check) => results.push((table.name.clone(), region.clone(), check)),
                        None => {
                            let progress = flow.map(|flow| {
                                flow.checking
                                    .map_or_else(|| state(flow), |items| format!("{} read", counted(items, "item")))
                            });
                            waits.get_or_insert(format!(
                                "{} with {region}: {}",
                                table.name,
                                progress.unwrap_or_default()
                            ));
                        }
                    }
                }
            }
            let Some(waits) = waits else { break results };
            spinner.set_message(waits);
            sleep(POLL).await;
        };
        spinner.finish_and_clear();
        self.show(&results)?;
        if results.iter().all(|(.., check)| check.differences == 0) {
            Ok(())
        } else {
            Err(Failure::Silent(Exit::NotFound))
        }
    }

    fn show(&self, results: &[(String, String, Comparison)]) -> Result<(), Failure> {
        if self.output.json() {
            let result = |(table, region, check): &(String, String, Comparison)| {
                json!({
                    "table": table, "region": region, "items": check.items, "differences": check.differences,
                    "cut_short": check.is_cut_short, "examples": check.examples,
                })
            };
            return output::document(&json!({ "checks": Value::from_iter(results.iter().map(result)) }));
        }
        for (table, region, Comparison { items, differences, is_cut_short, examples, .. }) in results {
            output::line(match differences {
                0 => format!("{table} is equal to {region}: {}", counted(*items, "item")),
                _ => format!(
                    "{table} DIFFERS from {region} in {}{}, such as:\n  {}\nCopy it again with `{}`",
                    if *is_cut_short { "at least " } else { "" },
                    counted(*differences, "item"),
                    examples.join("\n  "),
                    self.endpoint.command(&format!("region repair --table {table}")),
                ),
            })?;
        }
        Ok(())
    }
}

impl Repair {
    pub async fn run(self) -> Result<(), Failure> {
        let records = connect(&self.endpoint).await?;
        chosen(&describe(&records).await?, Some(&self.table))?;
        let question = "Each region gets each item that another one has, so an item that only one region has failed to \
                        delete comes back everywhere. Copy the table?";
        confirm::ask(question, self.yes)?;
        records.order_regions(RegionOrder { table: self.table.clone(), order: Some(Order::Repair(true)) }).await?;
        output::line(format!(
            "The regions copy {} again, while it serves. `dynamo region status` shows how far they are.",
            self.table
        ))
    }
}
