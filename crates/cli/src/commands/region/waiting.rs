//! Waits for the replicators, and says for what. Without a terminal, that is a line every ten seconds.

use std::{ops::ControlFlow, time::Duration};

use dynamo_client::Records;
use dynamo_dynamodb_server::regions::{ProblemKind, RegionStatus, TableRegions};
use tokio::time::sleep;

use super::{check_replicator, describe, status::printable};
use crate::{failure::Failure, progress::Progress};

const POLL: Duration = Duration::from_millis(500);

/// Reads the status until `judge` has a result. Until then `judge` says what the command waits for.
pub(super) async fn until<T>(
    records: &Records,
    mut judge: impl FnMut(&RegionStatus) -> Result<ControlFlow<T, String>, Failure>,
) -> Result<T, Failure> {
    let progress = Progress::default();
    progress.stage("waiting");
    loop {
        let status = describe(records).await?;
        match judge(&status)? {
            ControlFlow::Break(result) => return Ok(result),
            ControlFlow::Continue(what) => progress.describe(printable(&format!("waiting: {what}"))),
        }
        check_replicator(&status)?;
        sleep(POLL).await;
    }
}

/// What holds a table up, if this region knows of anything, and otherwise the progress.
pub(super) fn obstacle_or(status: &RegionStatus, table: &TableRegions, progress: String) -> String {
    let harmless =
        [ProblemKind::ItemsDiffer, ProblemKind::ClockSkew, ProblemKind::RejoinUnfinished, ProblemKind::Replicating];
    let obstacle = status.problems_of(table).into_iter().find(|problem| !harmless.contains(&problem.reason));
    obstacle.map_or(progress, |problem| problem.message)
}

/// How far the copies from the other regions are.
pub(super) fn incoming(table: &TableRegions) -> String {
    let share = |region: &String| match table.received_percent.get(region) {
        Some(percent) => format!("{percent} % of the copy from {region}"),
        None => format!("no report from the replicator of {region} yet"),
    };
    format!("{} has {}", table.name, Vec::from_iter(table.received.keys().map(share)).join(", and "))
}
