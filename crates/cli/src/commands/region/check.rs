//! `dynamo region check` and `repair`: compares the regions of tables, and has them copied again.

use std::ops::ControlFlow;

use clap::Args;
use dynamo_dynamodb_server::regions::{ProblemKind, RegionStatus, TableRegions};
use dynamo_table_layer::regions::records::{Check as Comparison, FlowState};
use dynamo_terminal::progress::counted;
use dynamo_wire::v1::{RegionOrder, region_order::Order};
use serde_json::{Value, json};

use super::{check_replicator, chosen, connect, describe, status::state, waiting};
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

/// The result for one table and one other region.
struct Compared {
    table: String,
    region: String,
    check: Comparison,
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
        let results = waiting::until(&records, |status| self.results(status, &tables)).await?;
        self.show(&results)?;
        if results.iter().all(|result| result.check.differences == 0) {
            Ok(())
        } else {
            Err(Failure::Silent(Exit::General))
        }
    }

    /// The comparisons that have begun after the tables were as in `before`, or else what they wait for.
    fn results(
        &self,
        status: &RegionStatus,
        before: &[&TableRegions],
    ) -> Result<ControlFlow<Vec<Compared>, String>, Failure> {
        let named = status.tables.iter().filter(|table| self.table.as_ref().is_none_or(|name| table.name == *name));
        for table in named {
            let fatal = [ProblemKind::Split, ProblemKind::LinkDown, ProblemKind::ReplicaSplit];
            if let Some(problem) = status.problems_of(table).iter().find(|problem| fatal.contains(&problem.reason)) {
                return Err(Failure::unavailable(format!("{} can't be compared now. {}", table.name, problem.message)));
            }
        }
        let mut results = Vec::new();
        for TableRegions { name, checks, .. } in before {
            let gone = || Failure::unavailable(format!("{name} has lost its other regions, and was not compared"));
            let table = status.table(name).ok_or_else(gone)?;
            for region in table.others(status.region()) {
                let flow = status.flow(name, region);
                if let Some(check) = flow.and_then(|flow| flow.check.clone()).filter(|check| check.number > *checks) {
                    results.push(Compared { table: name.clone(), region: region.clone(), check });
                    continue;
                }
                let progress = match flow {
                    Some(flow) if let Some(items) = flow.checking => format!("{} read", counted(items, "item")),
                    Some(flow) if flow.state != FlowState::Sending => state(flow),
                    _ => format!("not begun, and {}", waiting::incoming(table)),
                };
                let progress = format!("the comparison of {name} with {region}: {progress}");
                return Ok(ControlFlow::Continue(waiting::obstacle_or(status, table, progress)));
            }
        }
        Ok(ControlFlow::Break(results))
    }

    fn show(&self, results: &[Compared]) -> Result<(), Failure> {
        if self.output.json() {
            let result = |Compared { table, region, check }: &Compared| {
                json!({
                    "table": table, "region": region, "items": check.items, "differences": check.differences,
                    "cut_short": check.is_cut_short, "examples": check.examples,
                })
            };
            return output::document(&json!({ "checks": Value::from_iter(results.iter().map(result)) }));
        }
        for Compared { table, region, check: Comparison { items, differences, is_cut_short, examples, .. } } in results
        {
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
