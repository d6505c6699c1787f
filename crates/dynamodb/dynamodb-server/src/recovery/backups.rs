//! `CreateBackup`, `DescribeBackup`, `ListBackups` and `DeleteBackup`.

use dynamo_item::{Condition, LogPosition};
use dynamo_policy::{Action, ResourceKind};
use dynamo_table_layer::{
    archive::mailbox::{self, BackupStage, OrderedBackup, RestoreSource},
    streams::approximate_now_ms,
};
use serde_json::{Value as Json, json};

use super::{
    Input, check_restored, continuous::restorable_ranges, error, find_table, is_archiver_alive, require_archiver,
    seconds,
};
use crate::{
    Backend,
    api::Context,
    arn::{ArnScope, name_in_arn},
    error::{ApiError, ErrorKind, Result, refuse},
    parameters::{check_name, one_of, required, table_name, within},
    streams::names::view_name,
    tables::{describe::uuid, encryption, template},
};

/// The archiver gets all of them in the response to each report.
const BACKUPS_MAX: usize = 10_000;
/// The nodes' readings of the cluster's time differ by less than this. A backup's time is so much after the call's
/// arrival, and its response as much again, so the backup has each write before the call and none after it.
pub(super) const SPREAD_MS: u64 = 100;
/// How long the call waits for the backup of a table without recovery, which has a later state.
const WAIT_MS: u64 = 5000;

pub(super) fn arn(scope: ArnScope<'_>, table: &str, id: &str) -> String {
    format!("{}/backup/{id}", scope.table_arn(table))
}

/// The table's name and the backup's ID.
fn parse_arn(arn: &str) -> Result<(&str, &str)> {
    let Some(parts) = name_in_arn(arn).and_then(|rest| rest.split_once("/backup/")) else {
        refuse!("Invalid Backup ARN");
    };
    Ok(parts)
}

/// All backups that are not deleted, the oldest first.
async fn list_backups(backend: &dyn Backend) -> Result<Vec<OrderedBackup>> {
    if !backend.are_tables_active().await? {
        return Ok(Vec::new());
    }
    let backups = mailbox::list::<OrderedBackup>(backend, "").await?.into_iter().map(|(backup, _)| backup);
    Ok(backups.filter(|backup| backup.stage != BackupStage::Deleted).collect())
}

/// The backup in `BackupArn`, and the version of its record.
pub(super) async fn find(context: &Context<'_>, input: &Input) -> Result<(OrderedBackup, LogPosition)> {
    let arn = required(input.backup_arn.as_deref(), "backupArn")?;
    let (table, id) = parse_arn(arn)?;
    let backend = context.backend;
    context.authorize(context.call.operation.action(), &format!("{table}/backup/{id}")).await?;
    let found =
        if backend.are_tables_active().await? { mailbox::get::<OrderedBackup>(backend, id).await? } else { None };
    match found.filter(|(backup, _)| backup.table == table) {
        Some((backup, version)) if backup.stage != BackupStage::Deleted => Ok((backup, version)),
        deleted => {
            let failure = deleted.and_then(|(backup, _)| backup.failure);
            let why = failure.map(|why| format!(". It has failed: {why}")).unwrap_or_default();
            Err(error("BackupNotFoundException", format!("Backup not found: {arn}{why}")))
        }
    }
}

pub(super) fn in_use(backup: &OrderedBackup, doing: &str) -> ApiError {
    let message = format!("the backup {} is being {doing}: nothing was changed; try again later", backup.name);
    error("BackupInUseException", message)
}

/// A backup may need the table after its call has returned, so a deletion has to wait for it.
pub(crate) async fn check_no_backup_runs(backend: &dyn Backend, table: &str) -> Result<()> {
    let is_running = |backup: &OrderedBackup| backup.table == table && backup.stage == BackupStage::Creating;
    if backend.are_tables_active().await?
        && is_archiver_alive(backend).await?
        && list_backups(backend).await?.iter().any(is_running)
    {
        let message = format!("Attempt to change a resource which is still in use: Table is being backed up: {table}");
        return Err(ApiError::new(ErrorKind::InUse, message));
    }
    Ok(())
}

pub(super) async fn create(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = required(input.backup_name.as_deref(), "backupName")?;
    check_name(name, "backupName")?;
    let backend = context.backend;
    let table = find_table(context, input).await?;
    if table.definition.deleting || !table.definition.is_open() || check_restored(&table).is_err() {
        return Err(error("TableInUseException", format!("Table is being created or deleted: {}", table.name)));
    }
    require_archiver(backend).await?;
    if list_backups(backend).await?.len() >= BACKUPS_MAX {
        let message = format!("a cluster has at most {BACKUPS_MAX} backups: nothing was created; delete one first");
        return Err(ApiError::new(ErrorKind::LimitExceeded, message));
    }

    let ranges = restorable_ranges(backend, &table.name).await?;
    let is_archived = ranges.iter().any(|known| known.range.table_id == table.id.0 && known.is_growing());
    let created_ms = approximate_now_ms(backend) + SPREAD_MS;
    let mut backup = OrderedBackup {
        id: format!("{created_ms:014}-{:08x}", backend.random() as u32),
        name: name.to_owned(),
        table: table.name.to_string(),
        table_id: table.id.0,
        table_created_ms: table.definition.created_ms,
        template: template::write(&table.definition),
        created_ms,
        stage: BackupStage::Creating,
        failure: None,
        encryption: table.definition.extensions.encryption.clone(),
        stream: table.definition.stream().map(|stream| stream.view),
    };
    mailbox::put(backend, &backup, Condition::Absent).await?;

    // The response waits until the backup's time has passed on all nodes.
    let until_ms = backend.now_ms() + if is_archived { 0 } else { WAIT_MS };
    loop {
        backend.sleep(2 * SPREAD_MS).await;
        // The order is stored, so a failure to read it does not fail the call.
        let Ok(Some((newest, _))) = mailbox::get::<OrderedBackup>(backend, &backup.id).await else { break };
        backup.created_ms = newest.created_ms;
        if newest.stage != BackupStage::Creating || backend.now_ms() >= until_ms {
            break;
        }
    }
    Ok(json!({ "BackupDetails": details(&backup, context.arn_scope()) }))
}

pub(super) async fn describe(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let (backup, _) = find(context, input).await?;
    Ok(description(&backup, context))
}

pub(super) async fn delete(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let backend = context.backend;
    let (backup, version) = find(context, input).await?;
    let source = RestoreSource::Backup(backup.id.clone());
    let tables = context.catalog.read_all(backend).await?;
    let mut restores = tables.iter().filter_map(|table| table.definition.restore.as_ref());
    if restores.any(|restore| restore.source == source && !restore.is_done && restore.failure.is_none()) {
        return Err(in_use(&backup, "restored"));
    }
    let deleted = OrderedBackup { stage: BackupStage::Deleted, ..backup.clone() };
    if backup.stage == BackupStage::Creating || !mailbox::put(backend, &deleted, Condition::Version(version)).await? {
        return Err(in_use(&backup, "created"));
    }
    Ok(description(&deleted, context))
}

pub(super) async fn list(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let limit = within(input.limit, "limit", 1..=100)?.unwrap_or(100) as usize;
    let kind = one_of(input.backup_type.as_deref(), "backupType", &["USER", "SYSTEM", "AWS_BACKUP", "ALL"])?;
    // All our backups have the type `USER`.
    let lists_ours = matches!(kind, None | Some("USER" | "ALL"));
    let only_table = input.table_name.as_deref().map(|name| table_name(Some(name))).transpose()?;
    let after = input.exclusive_start_backup_arn.as_deref().map(parse_arn).transpose()?.map(|(_, id)| id);
    let times = input.time_range_lower_bound.unwrap_or(0.0)..input.time_range_upper_bound.unwrap_or(f64::MAX);

    context.authorize_other(ResourceKind::Table, &format!("{}/backup/*", only_table.unwrap_or("*")))?;
    let backups = list_backups(context.backend).await?;
    let scope = context.arn_scope();
    let mut shown = backups.iter().filter(|backup| {
        lists_ours
            && only_table.is_none_or(|name| name == backup.table)
            && times.contains(&seconds(backup.created_ms))
            && after < Some(&backup.id)
            && context.may(Action::DescribeBackup, &format!("{}/backup/{}", backup.table, backup.id))
    });
    let summary = |backup| with_table(details(backup, scope), backup, scope);
    let summaries = Vec::from_iter(shown.by_ref().take(limit).map(summary));
    let mut response = json!({ "BackupSummaries": summaries });
    if shown.next().is_some() {
        response["LastEvaluatedBackupArn"] = summaries[limit - 1]["BackupArn"].clone();
    }
    Ok(response)
}

/// Adds the members that name the backup's table.
fn with_table(mut object: Json, backup: &OrderedBackup, scope: ArnScope<'_>) -> Json {
    object["TableName"] = backup.table.as_str().into();
    object["TableId"] = uuid(backup.table_id).into();
    object["TableArn"] = scope.table_arn(&backup.table).into();
    object
}

fn details(backup: &OrderedBackup, scope: ArnScope<'_>) -> Json {
    let (status, bytes) = match backup.stage {
        BackupStage::Creating => ("CREATING", 0),
        BackupStage::Available { bytes, .. } => ("AVAILABLE", bytes),
        BackupStage::Deleted => ("DELETED", 0),
    };
    json!({
        "BackupArn": arn(scope, &backup.table, &backup.id),
        "BackupName": backup.name,
        "BackupStatus": status,
        "BackupType": "USER",
        "BackupSizeBytes": bytes,
        "BackupCreationDateTime": seconds(backup.created_ms),
    })
}

fn description(backup: &OrderedBackup, context: &Context<'_>) -> Json {
    let scope = context.arn_scope();
    let settings: Json = serde_json::from_str(&backup.template).unwrap_or_default();
    let (items, bytes) = match backup.stage {
        BackupStage::Available { items, bytes } => (items, bytes),
        BackupStage::Creating | BackupStage::Deleted => (0, 0),
    };
    let no_throughput = json!({ "ReadCapacityUnits": 0, "WriteCapacityUnits": 0 });
    let source = json!({
        "KeySchema": settings["KeySchema"],
        "BillingMode": settings["BillingMode"],
        "ProvisionedThroughput": settings.get("ProvisionedThroughput").unwrap_or(&no_throughput),
        "TableCreationDateTime": seconds(backup.table_created_ms),
        "ItemCount": items,
        "TableSizeBytes": bytes,
    });

    let indexes = ["LocalSecondaryIndexes", "GlobalSecondaryIndexes"].into_iter();
    let mut features = Json::from_iter(indexes.filter_map(|name| Some((name, settings.get(name)?.clone()))));
    if let Some(name) = settings["TimeToLiveSpecification"].get("AttributeName") {
        features["TimeToLiveDescription"] = json!({ "TimeToLiveStatus": "ENABLED", "AttributeName": name });
    }
    if let Some(view) = backup.stream {
        features["StreamDescription"] = json!({ "StreamEnabled": true, "StreamViewType": view_name(view) });
    }
    if let Some(shown) = encryption::describe(backup.encryption.as_ref(), context) {
        features["SSEDescription"] = shown;
    }
    json!({ "BackupDescription": {
        "BackupDetails": details(backup, scope),
        "SourceTableDetails": with_table(source, backup, scope),
        "SourceTableFeatureDetails": features,
    } })
}
