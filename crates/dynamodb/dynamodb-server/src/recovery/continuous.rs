//! `DescribeContinuousBackups` and `UpdateContinuousBackups`, and the times to which a table can be restored.

use dynamo_table_layer::{
    archive::mailbox::{self, RestorableRange},
    backend::Feature,
    definition::Definition,
    streams::approximate_now_ms,
};
use serde_json::{Value as Json, json};

use super::{Input, archiver, backups::SPREAD_MS, find_table, is_archiver_alive, no_table, require_archiver, seconds};
use crate::{
    Backend,
    api::Context,
    definition::Table,
    error::{ApiError, Result},
    parameters::{required, within},
};

/// The longest recovery period, and the default.
pub(crate) const DAYS_MAX: i64 = 35;
/// How long a call waits for the archiver's next round: for two of them, and less than SDKs wait for a response.
const ROUND_WAIT_MS: u64 = 20_000;
const ROUND_PAUSE_MS: u64 = 500;

/// A restorable range, with its end at present. Both its ends are whole milliseconds, so that a client can pass them
/// back.
pub(super) struct KnownRange {
    pub range: RestorableRange,
    pub until_us: u64,
}

impl KnownRange {
    /// Whether the archiver still adds to it.
    pub fn is_growing(&self) -> bool {
        self.range.until_us.is_none()
    }
}

/// The restorable ranges of all tables that have had this name, the oldest first.
pub(super) async fn restorable_ranges(backend: &dyn Backend, name: &str) -> Result<Vec<KnownRange>> {
    let archived_us = archiver(backend).await?.and_then(|state| state.until_us);
    let mut ranges = Vec::new();
    for (range, _) in mailbox::list::<RestorableRange>(backend, &format!("{name}/")).await? {
        let Some(until_us) = range.until_us.or(archived_us) else { continue };
        let from_us = range.from_us.next_multiple_of(1000);
        let until_us = until_us / 1000 * 1000;
        if from_us <= until_us {
            ranges.push(KnownRange { range: RestorableRange { from_us, ..range }, until_us });
        }
    }
    ranges.sort_by_key(|known| known.range.history);
    Ok(ranges)
}

/// The same. If a time has passed and the archiver is about to store it, this waits for that.
pub(super) async fn ranges_reaching(
    backend: &dyn Backend,
    name: &str,
    time_us: Option<u64>,
) -> Result<Vec<KnownRange>> {
    let past_us = time_us.filter(|us| us / 1000 <= approximate_now_ms(backend) + SPREAD_MS);
    let is_behind = |known: &KnownRange| known.is_growing() && past_us > Some(known.until_us);
    let mut waited_ms = 0;
    loop {
        let ranges = restorable_ranges(backend, name).await?;
        if waited_ms >= ROUND_WAIT_MS || !ranges.iter().any(is_behind) || !is_archiver_alive(backend).await? {
            return Ok(ranges);
        }
        backend.sleep(ROUND_PAUSE_MS).await;
        waited_ms += ROUND_PAUSE_MS;
    }
}

pub(super) async fn describe(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let table = find_table(context, input).await?;
    description(context.backend, &table).await
}

pub(super) async fn update(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let backend = context.backend;
    let table = find_table(context, input).await?;
    let path = "pointInTimeRecoverySpecification";
    let wanted = required(input.point_in_time_recovery_specification.as_ref(), path)?;
    let is_on = required(wanted.point_in_time_recovery_enabled, &format!("{path}.pointInTimeRecoveryEnabled"))?;
    let days = within(wanted.recovery_period_in_days, &format!("{path}.recoveryPeriodInDays"), 1..=DAYS_MAX)?;
    let days = is_on.then_some(days.unwrap_or(DAYS_MAX) as u8);
    if days == table.definition.recovery_days {
        return description(backend, &table).await;
    }

    if is_on {
        require_archiver(backend).await?;
        backend.activate(Feature::Logs).await?;
    }
    let edit = |definition: &mut Definition| {
        definition.recovery_days = days;
        Ok::<_, ApiError>(())
    };
    let changed = context.catalog.change(backend, &table.name, &edit).await?.ok_or_else(|| no_table(&table.name))?;
    description(backend, &changed).await
}

async fn description(backend: &dyn Backend, table: &Table) -> Result<Json> {
    let days = table.definition.recovery_days;
    let status = |is_on: bool| if is_on { "ENABLED" } else { "DISABLED" };
    let mut recovery = json!({ "PointInTimeRecoveryStatus": status(days.is_some()) });
    if let Some(days) = days {
        recovery["RecoveryPeriodInDays"] = days.into();
        let ranges = restorable_ranges(backend, &table.name).await?;
        let newest = ranges.iter().rfind(|known| known.range.table_id == table.id.0);
        if let Some(KnownRange { range, until_us }) = newest
            && !range.is_abandoned
        {
            recovery["EarliestRestorableDateTime"] = seconds(range.from_us / 1000).into();
            recovery["LatestRestorableDateTime"] = seconds(until_us / 1000).into();
        }
    }
    let has_archiver = days.is_some() || is_archiver_alive(backend).await?;
    Ok(json!({ "ContinuousBackupsDescription": {
        "ContinuousBackupsStatus": status(has_archiver),
        "PointInTimeRecoveryDescription": recovery,
    } }))
}
