//! The API's calls about backups, recovery, exports and imports. The archiver carries them out, so a call only checks
//! its request against what the archiver has reported, and leaves an order.

mod backups;
mod continuous;
mod orders;
mod restore;
mod transfers;

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::Condition;
use dynamo_table_layer::{
    archive::mailbox::{self, ArchiverState, ArchiverWanted},
    streams::approximate_now_ms,
};
use serde::Deserialize;
use serde_json::value::RawValue;

pub use self::orders::{is_archiver_silent, release, report};
pub(crate) use self::{
    backups::check_no_backup_runs,
    continuous::DAYS_MAX,
    restore::{check_restored, describe_restore},
};
use crate::{
    Backend, Operation,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, refuse},
    parameters::{parse, table_name},
};

/// How long a call waits for an archiver that has had nothing to do so far.
const ARCHIVER_WAIT_MS: u64 = 4000;
const ARCHIVER_POLL_MS: u64 = 100;

/// The parameters of all these operations.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    table_name: Option<String>,
    point_in_time_recovery_specification: Option<Specification>,

    backup_name: Option<String>,
    backup_arn: Option<String>,
    backup_type: Option<String>,
    limit: Option<i64>,
    exclusive_start_backup_arn: Option<String>,
    time_range_lower_bound: Option<f64>,
    time_range_upper_bound: Option<f64>,

    source_table_name: Option<String>,
    source_table_arn: Option<String>,
    target_table_name: Option<String>,
    use_latest_restorable_time: Option<bool>,
    restore_date_time: Option<f64>,
    billing_mode_override: Option<Box<RawValue>>,
    global_secondary_index_override: Option<Box<RawValue>>,
    local_secondary_index_override: Option<Box<RawValue>>,
    provisioned_throughput_override: Option<Box<RawValue>>,
    on_demand_throughput_override: Option<Box<RawValue>>,
    #[serde(rename = "SSESpecificationOverride")]
    sse_specification_override: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Specification {
    point_in_time_recovery_enabled: Option<bool>,
    recovery_period_in_days: Option<i64>,
}

pub(crate) async fn run(context: &mut Context<'_>) -> Result<Bytes> {
    if context.call.operation >= Operation::ExportTableToPointInTime {
        return Ok(transfers::run(context).await?.to_string().into());
    }
    let input: &Input = &parse(&context.call.body)?;
    let response = match context.call.operation {
        Operation::DescribeContinuousBackups => continuous::describe(context, input).await?,
        Operation::UpdateContinuousBackups => continuous::update(context, input).await?,
        Operation::RestoreTableToPointInTime => restore::to_time(context, input).await?,
        Operation::RestoreTableFromBackup => restore::from_backup(context, input).await?,
        Operation::CreateBackup => backups::create(context, input).await?,
        Operation::DescribeBackup => backups::describe(context, input).await?,
        Operation::DeleteBackup => backups::delete(context, input).await?,
        _ => backups::list(context, input).await?,
    };
    Ok(response.to_string().into())
}

/// An error whose type only these calls have.
fn error(name: &'static str, message: String) -> ApiError {
    ApiError::new(ErrorKind::Recovery(name), message)
}

fn no_table(name: &str) -> ApiError {
    ApiError::new(ErrorKind::TableNotFound, format!("Table not found: {name}"))
}

/// The newest definition of the table in `TableName`, if the caller may make the call.
async fn find_table(context: &mut Context<'_>, input: &Input) -> Result<Arc<Table>> {
    let name = table_name(input.table_name.as_deref())?;
    let table = context.catalog.read(context.backend, name).await?;
    context.authorize_with(context.call.operation.action(), name, table.as_deref())?;
    let table = table.ok_or_else(|| no_table(name))?;
    context.used_tables = vec![table.name.clone()];
    Ok(table)
}

/// The archiver's last report, even an old one.
async fn archiver(backend: &dyn Backend) -> Result<Option<ArchiverState>> {
    Ok(mailbox::get(backend, "").await?.map(|(state, _)| state))
}

async fn is_archiver_alive(backend: &dyn Backend) -> Result<bool> {
    Ok(archiver(backend).await?.is_some_and(|state| state.is_alive(approximate_now_ms(backend))))
}

/// Refuses a call that no archiver would carry out.
async fn require_archiver(backend: &dyn Backend) -> Result<()> {
    for waited_ms in (0..ARCHIVER_WAIT_MS).step_by(ARCHIVER_POLL_MS as usize) {
        if is_archiver_alive(backend).await? {
            return Ok(());
        }
        // An archiver without work does not report until a call knocks.
        if waited_ms == 0 {
            mailbox::put(backend, &ArchiverWanted {}, Condition::Always).await?;
        }
        backend.sleep(ARCHIVER_POLL_MS).await;
    }
    mailbox::delete(backend, &ArchiverWanted {}).await?;
    refuse!(
        "this call needs an archiver, and the cluster has none: nothing was changed; set spec.archive in its \
         DynamoBackupSchedule, or run `dynamo backup archive --to URL`, see \
         docs/operating/BACKUP.md#recovery-to-any-second"
    )
}

/// A time as the API shows it.
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
