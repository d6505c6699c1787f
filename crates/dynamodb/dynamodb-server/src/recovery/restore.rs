//! `RestoreTableToPointInTime` and `RestoreTableFromBackup`. Both create a table that waits for the archiver.
//!
//! The call finds the source, applies the client's overrides to its template, and creates the new table with a
//! [`Restore`] in its definition. Clients can't use the table until the archiver has filled it.

use std::collections::BTreeMap;

use dynamo_policy::Action;
use dynamo_table_layer::{
    archive::{
        self,
        mailbox::{BackupStage, Restore, RestoreSource},
    },
    backend::Feature,
    definition::{Definition, Encryption},
};
use serde_json::{Map, Value as Json, json};

use super::{
    Input, backups,
    continuous::{KnownRange, ranges_reaching},
    error, no_table, require_archiver, seconds,
};
use crate::{
    Backend, Declarations,
    api::Context,
    arn::ArnScope,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    parameters::{check_name, required, table_name},
    streams::names::label,
    table_status::CREATING,
    tables::{GivenSettings, describe, template},
};

/// No valid setting is as long.
const OVERRIDE_BYTES_MAX: usize = 256 << 10;

/// Refuses a call about the items of a table that is not restored yet.
pub(crate) fn check_restored(table: &Table) -> Result<()> {
    let Some(restore) = table.definition.restore.as_ref().filter(|restore| !restore.is_done) else { return Ok(()) };
    let state = match &restore.failure {
        Some(why) => format!("was not restored: {why}"),
        None if restore.import().is_some() => "is being imported".to_owned(),
        None => "is being restored".to_owned(),
    };
    Err(ApiError::new(ErrorKind::NotFound, format!("Requested resource not found: the table {} {state}", table.name)))
}

/// Adds to the description of a restored table. DynamoDB has no status for a failed restore, so that shows as the
/// one other status with a reason.
pub(crate) fn describe_restore(table: &Table, scope: ArnScope<'_>, description: &mut Json) {
    let Some(restore) = &table.definition.restore else { return };
    if !restore.is_done && !table.definition.deleting {
        description["TableStatus"] = if restore.failure.is_some() { "ARCHIVED" } else { CREATING }.into();
    }
    if restore.import().is_some() {
        return;
    }
    description["RestoreSummary"] = json!({
        "SourceTableArn": scope.table_arn(&restore.table),
        "RestoreDateTime": seconds(restore.time_us / 1000),
        "RestoreInProgress": !restore.is_done && restore.failure.is_none(),
    });
    if let RestoreSource::Backup(id) = &restore.source {
        description["RestoreSummary"]["SourceBackupArn"] = backups::arn(scope, &restore.table, id).into();
    }
    if let Some(why) = &restore.failure {
        description["ArchivalSummary"] = json!({ "ArchivalReason": why });
    }
}

pub(super) async fn from_backup(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let overrides = &Overrides::read(input, context.declared)?;
    let target = target(context, input, Action::RestoreIntoFromBackup).await?;
    let (backup, _) = backups::find(context, input).await?;
    if backup.stage == BackupStage::Creating {
        return Err(backups::in_use(&backup, "created"));
    }
    let source = RestoreSource::Backup(backup.id);
    let time_us = backup.created_ms * 1000;
    let restore = Restore { table: backup.table, source, time_us, is_done: false, failure: None };
    create(context, target, define(&backup.template, backup.encryption, overrides, restore)?).await
}

pub(super) async fn to_time(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let overrides = &Overrides::read(input, context.declared)?;
    let backend = context.backend;
    let target = target(context, input, Action::RestoreIntoFromTime).await?;
    let name = table_name(input.source_table_name.as_deref().or(input.source_table_arn.as_deref()))?;
    if let Some(arn) = &input.source_table_arn {
        let is_same = table_name(Some(arn))? == name;
        ensure!(is_same, "Invalid Request: SourceTableName and SourceTableArn name different tables; give only one");
    }
    context.authorize(Action::RestoreTableToPointInTime, name).await?;
    let wanted_us = input.restore_date_time.map(|seconds| (seconds * 1e6).round() as u64);
    let has_one = wanted_us.is_some() != (input.use_latest_restorable_time == Some(true));
    ensure!(has_one, "Invalid Request: give either a RestoreDateTime, or UseLatestRestorableTime");

    let table = context.catalog.read(backend, name).await?;
    let mut ranges =
        if backend.are_tables_active().await? { ranges_reaching(backend, name, wanted_us).await? } else { Vec::new() };
    let found = match wanted_us {
        Some(time_us) => range_with(&ranges, time_us)?,
        None => {
            if let Some(table) = &table {
                check_is_no_replacement(backend, table, &ranges).await?;
                // The latest state of a table is never that of an earlier one with its name.
                ranges.retain(|known| known.range.table_id == table.id.0);
            }
            ranges.iter().rfind(|known| !known.range.is_abandoned)
        }
    };
    let Some(KnownRange { range, until_us }) = found else {
        return Err(not_restorable(name, table.is_some(), &ranges));
    };

    let source = RestoreSource::RecoveryWindow(range.window);
    let time_us = wanted_us.unwrap_or(*until_us);
    let restore = Restore { table: name.to_owned(), source, time_us, is_done: false, failure: None };
    create(context, target, define(&range.template, range.encryption.clone(), overrides, restore)?).await
}

/// The newest range that has this time without a clock uncertainty. It fails if only ranges with one have the time.
fn range_with(ranges: &[KnownRange], time_us: u64) -> Result<Option<&KnownRange>> {
    let mut uncertain_from_us = None;
    for known in ranges.iter().rev().filter(|known| (known.range.from_us..=known.until_us).contains(&time_us)) {
        let mut uncertainties = known.range.uncertainties.iter();
        match uncertainties.find(|(from_us, until_us)| (*from_us..=*until_us).contains(&time_us)) {
            Some((from_us, _)) => uncertain_from_us = uncertain_from_us.or(Some(*from_us)),
            None => return Ok(Some(known)),
        }
    }
    let Some(from_us) = uncertain_from_us else { return Ok(None) };
    let message = format!(
        "the cluster's clocks were wrong or did not agree at this time, from {}Z on: nothing was created; choose \
         another time, or see docs/operating/FAILURES.md#wrong-clocks",
        label(from_us / 1000)
    );
    Err(error("InvalidRestoreTimeException", message))
}

/// The error for a time that none of a table's ranges has.
fn not_restorable(name: &str, table_exists: bool, ranges: &[KnownRange]) -> ApiError {
    if !ranges.is_empty() {
        let show =
            |known: &KnownRange| format!("{}Z to {}Z", label(known.range.from_us / 1000), label(known.until_us / 1000));
        let ranges = Vec::from_iter(ranges.iter().map(show)).join(", ");
        let message = format!("the archive lacks this time: nothing was created; {name} can be restored from {ranges}");
        return error("InvalidRestoreTimeException", message);
    }
    if !table_exists {
        return no_table(name);
    }
    let message = format!(
        "the archive has nothing of the table {name}: nothing was created; switch its recovery on with \
         UpdateContinuousBackups, and wait until DescribeContinuousBackups shows its times"
    );
    error("PointInTimeRecoveryUnavailableException", message)
}

/// Refuses to restore the latest state of an empty table that has replaced a deleted one. The operator creates a
/// declared table again as soon as it is deleted, and its user wants the one before it.
async fn check_is_no_replacement(backend: &dyn Backend, table: &Table, ranges: &[KnownRange]) -> Result<()> {
    let earlier = ranges.iter().rfind(|known| known.range.table_id != table.id.0 && !known.range.is_abandoned);
    let Some(KnownRange { until_us, .. }) = earlier else { return Ok(()) };
    if archive::count(backend, table.id).await?.items > 0 {
        return Ok(());
    }
    let message = format!(
        "the table {} is empty, and has replaced one that was deleted: nothing was created; for the last state of the \
         deleted one, give the RestoreDateTime {}Z",
        table.name,
        label(until_us / 1000)
    );
    Err(error("InvalidRestoreTimeException", message))
}

/// The new table's name. The caller needs the rights to restore into it, and to put any item there.
async fn target<'a>(context: &Context<'_>, input: &'a Input, action: Action) -> Result<&'a str> {
    let name = required(input.target_table_name.as_deref(), "targetTableName")?;
    check_name(name, "targetTableName")?;
    context.authorize_creation(action, name).await?;
    context.authorize_with(Action::PutItem, name, None)?;
    Ok(name)
}

/// The settings that a call gives its new table, under their names in `CreateTable`.
struct Overrides {
    members: Map<String, Json>,
    checked: GivenSettings,
}

impl Overrides {
    fn read(input: &Input, declared: &Declarations) -> Result<Self> {
        let mut members = Map::new();
        for (name, given) in [
            ("BillingMode", &input.billing_mode_override),
            ("ProvisionedThroughput", &input.provisioned_throughput_override),
            ("OnDemandThroughput", &input.on_demand_throughput_override),
            ("GlobalSecondaryIndexes", &input.global_secondary_index_override),
            ("LocalSecondaryIndexes", &input.local_secondary_index_override),
            ("SSESpecification", &input.sse_specification_override),
        ] {
            let Some(text) = given.as_ref().map(|raw| raw.get()) else { continue };
            let value = if text.len() <= OVERRIDE_BYTES_MAX { serde_json::from_str::<Json>(text).ok() } else { None };
            let Some(value) = value else { refuse!("the override of {name} is too large") };
            members.insert(name.to_owned(), value);
        }
        let checked = GivenSettings::read(json!(members).to_string().as_bytes(), declared)?;
        // A template has no encryption, so only `checked` applies it.
        members.remove("SSESpecification");
        Ok(Self { members, checked })
    }
}

/// The new table's definition: the source's template with the overrides. As on AWS, it has no TTL, no tags, no
/// policy and no deletion protection.
fn define(
    template: &str,
    inherited: Option<Encryption>,
    overrides: &Overrides,
    restore: Restore,
) -> Result<Definition> {
    let Ok(Json::Object(mut settings)) = serde_json::from_str(template) else {
        return Err(ApiError::strange_response());
    };
    for (name, value) in &overrides.members {
        // An empty list of indexes asks for none, but `CreateTable` would refuse it.
        if *value == json!([]) {
            settings.remove(name);
        } else {
            settings.insert(name.clone(), value.clone());
        }
    }
    let mut settings = Json::Object(settings);
    if overrides.members.get("BillingMode").is_some_and(|mode| mode == "PAY_PER_REQUEST") {
        drop_throughput(&mut settings, overrides);
    }
    drop_unused_attributes(&mut settings);

    let mut definition = template::read(&settings.to_string())?;
    definition.extensions.encryption = inherited;
    overrides.checked.complete(&mut definition)?;
    Ok(Definition {
        ttl_attribute: None,
        tags: BTreeMap::new(),
        policy: None,
        deletion_protection_enabled: false,
        restore: Some(restore),
        ..definition
    })
}

/// Removes the source's own provisioned throughput.
fn drop_throughput(settings: &mut Json, overrides: &Overrides) {
    let remove = |owner: &mut Json| {
        if let Some(members) = owner.as_object_mut() {
            members.remove("ProvisionedThroughput");
        }
    };
    if !overrides.members.contains_key("ProvisionedThroughput") {
        remove(settings);
    }
    if !overrides.members.contains_key("GlobalSecondaryIndexes")
        && let Some(Json::Array(indexes)) = settings.get_mut("GlobalSecondaryIndexes")
    {
        for index in indexes {
            remove(index);
        }
    }
}

/// Removes the definitions of attributes that were keys only of indexes which the overrides have dropped.
fn drop_unused_attributes(settings: &mut Json) {
    let list = |list: &Json| list.as_array().cloned().unwrap_or_default();
    let owners =
        [vec![settings.clone()], list(&settings["GlobalSecondaryIndexes"]), list(&settings["LocalSecondaryIndexes"])];
    let keys = Vec::from_iter(owners.iter().flatten().flat_map(|owner| list(&owner["KeySchema"])));
    let is_used = |attribute: &Json| keys.iter().any(|key| key["AttributeName"] == attribute["AttributeName"]);
    settings["AttributeDefinitions"] = list(&settings["AttributeDefinitions"]).into_iter().filter(is_used).collect();
}

async fn create(context: &mut Context<'_>, name: &str, definition: Definition) -> Result<Json> {
    let backend = context.backend;
    require_archiver(backend).await?;
    backend.activate(Feature::Logs).await?;
    let wanted = definition.clone();
    let (table, is_new) = context.catalog.find_or_create(backend, name, definition, None).await?;
    // A client may time out while its call waits for the archiver. Its retry then finds that call's restore under way.
    if !is_new && !is_same_restore(&table.definition, &wanted) {
        return Err(error("TableAlreadyExistsException", format!("Table already exists: {name}")));
    }
    context.used_tables = vec![table.name.clone()];
    Ok(json!({ "TableDescription": describe::table(&table, &describe::Counts::default(), context) }))
}

fn is_same_restore(stored: &Definition, wanted: &Definition) -> bool {
    stored.restore == wanted.restore
        && stored.extensions.encryption == wanted.extensions.encryption
        && template::write(stored) == template::write(wanted)
}
