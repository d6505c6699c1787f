//! `dynamo table restore`: the cluster's archiver does the work, so the user needs no keys for the archive.

use std::time::Duration;

use clap::Args;
use dynamo_dynamodb_client::{DynamoDb, types::RestoreTableToPointInTime};
use dynamo_dynamodb_http::Api;
use serde_json::json;

use super::show;
use crate::{
    args,
    failure::Failure,
    moment::{self, Moment},
    output,
    progress::{Progress, counted},
    tables::find::ApiEndpoint,
};

const EXAMPLES: &str = "\
Examples:
  dynamo table restore Orders --to OrdersBefore --at 2027-01-15T08:00:00Z
  dynamo table restore Orders --to Orders --at '2027-01-15 09:00:00 +0100'   # after it was deleted

The table must have had recovery at that time (`dynamo table update --recovery`). `dynamo table describe` shows the \
times. The new table has the indexes, and no stream, TTL or recovery. The restore goes on if this command ends.";

const PAUSE: Duration = Duration::from_millis(500);

/// Restores a table's state at a time into a new table
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The table
    name: String,
    /// The name of the new table
    #[arg(long, value_name = "NAME")]
    to: String,
    /// A time with its zone, seconds since 1970, or latest
    #[arg(long, value_name = "TIME", value_parser = moment::parse)]
    at: Moment,
    /// End as soon as the restore has begun
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { name, to, at: Moment(at), .. } = &self;
        let api = self.endpoint.api().await?;
        let restore = RestoreTableToPointInTime {
            source_table_name: name.clone(),
            target_table_name: to.clone(),
            restore_date_time: at.map(|at| at.as_microsecond() as f64 / 1e6),
            use_latest_restorable_time: at.is_none().then_some(true),
        };
        let begun = api.send(&restore).await?.table_description;
        let time = show::time(begun.restore_summary.restore_date_time).unwrap_or_default();
        let progress = Progress::default();
        let items = if self.no_wait { Ok(None) } else { self.wait(&api, &progress).await.map(Some) };
        progress.finish();
        match (items?, self.output.json()) {
            (items, true) => output::document(&json!({ "table": to, "source": name, "time": time, "items": items })),
            (None, false) => output::line(format!("The table {to} is being restored. It is active when it is whole.")),
            (Some(items), false) => {
                output::line(format!("restored {name} at {time} into {to}: {}", counted(items, "item")))
            }
        }
    }

    /// Returns the number of items.
    async fn wait(&self, api: &Api, progress: &Progress) -> Result<u64, Failure> {
        let to = &self.to;
        let mut counted = 0;
        progress.stage(format!("restoring {to}"));
        loop {
            let unknown = |error| Failure::from(error).and("The restore may go on: see `dynamo table describe`");
            let table = api.describe_table(to).await.map_err(unknown)?;
            let items = table.item_count;
            progress.add(items.saturating_sub(counted), 0);
            counted = counted.max(items);
            match table.table_status.as_str() {
                "ACTIVE" if !table.counts_are_incomplete => return Ok(items),
                "ARCHIVED" => {
                    let why = &table.archival_summary.archival_reason;
                    return Err(Failure::unavailable(format!(
                        "the restore has failed: {why}. The table {to} serves nothing: delete it"
                    )));
                }
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}
