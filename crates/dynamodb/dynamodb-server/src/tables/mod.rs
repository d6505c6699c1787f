//! The operations on tables. They always read the newest definition, never the cache.
//!
//! | module | subject |
//! | --- | --- |
//! | `input` | the parameters of all these operations |
//! | `keys`, `global` | checks the keys and the indexes, and defines them |
//! | `settings`, `encryption` | the parts of a definition that can change |
//! | `policy` | the table's `ResourcePolicy` |
//! | `describe` | the responses |
//! | `template` | a definition as backups, exports and other regions get it |
//! | `absent_features` | the responses about features that the store does not have |

mod absent_features;
pub(crate) mod describe;
pub(crate) mod encryption;
mod global;
mod input;
mod keys;
mod policy;
mod settings;
pub(crate) mod template;

use std::sync::Arc;

use bytes::Bytes;
use dynamo_policy::{Action, ResourceKind};
use dynamo_table_layer::{
    backend::Feature, catalog, definition::Definition, delivery::catch_up_index, mailbox, regions::records::Site,
    streams,
};
use futures_util::future::BoxFuture;
use serde_json::{Value as Json, json};

use self::{describe::Counts, input::Input};
pub(crate) use self::{
    input::is_reserved_tag,
    settings::{TABLE_CLASSES, add_stream},
};
use crate::{
    Declarations, Operation,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure},
    parameters::{check_all, check_name, parse, table_name, within},
    recovery,
    regions::{self, replicas::ReplicaRequests},
};

pub(crate) async fn run(context: &mut Context<'_>) -> Result<Bytes> {
    let input: &Input = &parse(&context.call.body)?;
    let response = match context.call.operation {
        Operation::CreateTable => create(context, input).await?,
        Operation::DeleteTable => delete(context, input).await?,
        Operation::ListTables => list(context, input).await?,
        Operation::DescribeTable => describe_table(context, input).await?,
        Operation::UpdateTable => update(context, input).await?,
        Operation::UpdateTimeToLive => {
            let (enabled, attribute) = input.time_to_live()?;
            change(context, input, &settings::time_to_live).await?;
            json!({ "TimeToLiveSpecification": { "Enabled": enabled, "AttributeName": attribute } })
        }
        Operation::DescribeTimeToLive => describe::time_to_live(&*find(context, input).await?),
        Operation::TagResource => {
            input.check_call()?;
            change(context, input, &settings::tag).await?;
            json!({})
        }
        Operation::UntagResource => {
            change(context, input, &settings::untag).await?;
            json!({})
        }
        Operation::ListTagsOfResource if input.stream_arn().is_none() => describe::tags(&*find(context, input).await?),
        Operation::GetResourcePolicy => policy::get(context, input).await?,
        Operation::PutResourcePolicy => policy::put(context, input).await?,
        Operation::DeleteResourcePolicy => policy::delete(context, input).await?,
        Operation::DescribeLimits => {
            context.authorize_other(ResourceKind::Cluster, "")?;
            describe::limits()
        }
        Operation::DescribeEndpoints => {
            context.authorize_other(ResourceKind::Cluster, "")?;
            json!({ "Endpoints": [{ "Address": context.call.setting.host, "CachePeriodInMinutes": 1440 }] })
        }
        _ => absent_features::describe(context, input).await?,
    };
    Ok(response.to_string().into())
}

async fn describe_table(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let table = find(context, input).await?;
    // The sizes of the indexes are reads of them too.
    if let Some(wait_ms) = context.delivery_ms {
        for index in Vec::from_iter(table.definition.index_tables()) {
            catch_up_index(context.backend, &table, index, wait_ms).await;
        }
    }
    let counts = describe::count(context.backend, &table).await;
    let mut description = describe::table(&table, &counts, context);
    if input.return_cluster == Some(true) {
        let region = mailbox::get::<Site>(context.backend, "").await?.map(|(site, _)| site.region);
        description["Cluster"] = json!({ "PossibleLosses": context.backend.losses(), "Region": region });
    }
    Ok(json!({ "Table": description }))
}

/// The table that the call names, if the caller may make the call.
fn find<'a>(context: &'a mut Context<'_>, input: &'a Input) -> BoxFuture<'a, Result<Arc<Table>>> {
    Box::pin(async move {
        let name = input.name(context.call.operation)?;
        let table = context.catalog.read(context.backend, name).await?;
        context.authorize_with(context.call.operation.action(), name, table.as_deref())?;
        require_table(context, name, table)
    })
}

async fn allowed_name<'a>(context: &Context<'_>, input: &'a Input) -> Result<&'a str> {
    let name = input.name(context.call.operation)?;
    context.authorize(context.call.operation.action(), name).await?;
    Ok(name)
}

/// Fails if the table is missing, and otherwise notes that the call has used it.
fn require_table(context: &mut Context<'_>, name: &str, table: Option<Arc<Table>>) -> Result<Arc<Table>> {
    let missing =
        || ApiError::new(ErrorKind::NotFound, format!("Requested resource not found: Table: {name} not found"));
    let table = table.ok_or_else(missing)?;
    context.used_tables = vec![table.name.clone()];
    Ok(table)
}

/// Edits the definition of the table that the call names. The edit may run several times.
async fn change(
    context: &mut Context<'_>,
    input: &Input,
    edit: &(dyn Fn(&Input, &mut Definition) -> Result<()> + Sync),
) -> Result<Arc<Table>> {
    let name = allowed_name(context, input).await?;
    let backend = context.backend;
    let dated_edit = |definition: &mut Definition| {
        regions::settings::edit(definition, backend, |definition| edit(input, definition))
    };
    let changed = context.catalog.change(backend, name, &dated_edit).await?;
    require_table(context, name, changed)
}

/// How the message begins if `CreateTable` finds the table. The error's name does not tell, since it has other causes.
pub const TABLE_EXISTS: &str = "Table already exists";

async fn create(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = table_name(input.table_name.as_deref())?;
    context.authorize_creation(Action::CreateTable, name).await?;
    if input.tags.as_deref().is_some_and(|tags| !tags.is_empty()) {
        context.authorize_with(Action::TagResource, name, None)?;
    }
    if let Some(text) = input.resource_policy() {
        context.authorize_with(Action::PutResourcePolicy, name, None)?;
        policy::checked(text, name, context.declared)?;
    }
    let mut definition = define(input, context.call.setting.allow_unused_attributes)?;
    let view = input.view()?;
    input.check_call_in(context.declared)?;
    settings::settle_limits(input, &mut definition)?;
    let (table, is_new) = context.catalog.find_or_create(context.backend, name, definition, view).await?;
    if !is_new {
        return Err(ApiError::new(ErrorKind::InUse, format!("{TABLE_EXISTS}: {name}")));
    }
    context.used_tables.push(table.name.clone());
    Ok(json!({ "TableDescription": describe::table(&table, &Counts::default(), context) }))
}

/// Applies the checks of `CreateTable` to its parameters, and those of `UpdateTimeToLive` if they have its own.
pub(crate) fn check_new(parameters: &[u8]) -> Result<Definition> {
    let input: Input = parse(parameters)?;
    table_name(input.table_name.as_deref())?;
    input.view()?;
    input.check_call()?;
    if input.time_to_live_specification.is_some() {
        input.time_to_live()?;
    }
    let mut definition = define(&input, false)?;
    settings::settle_limits(&input, &mut definition)?;
    Ok(definition)
}

/// Settings of `CreateTable` that come with a restore or an import.
pub(crate) struct GivenSettings(Input);

impl GivenSettings {
    /// Applies the checks that need no other settings.
    pub fn read(parameters: &[u8], declared: &Declarations) -> Result<Self> {
        let input: Input = parse(parameters)?;
        input.check_call_in(declared)?;
        Ok(Self(input))
    }

    /// Completes a definition that was read from a template with these settings. A template has no encryption.
    pub fn complete(&self, definition: &mut Definition) -> Result<()> {
        if let Some(specification) = &self.0.sse_specification {
            definition.extensions.encryption = specification.wanted()?;
        }
        settings::settle_limits(&self.0, definition)
    }
}

/// The definition of a new table, without its ids and its stream.
fn define(input: &Input, allow_unused_attributes: bool) -> Result<Definition> {
    check_all(settings::check_billing(input).into_iter().chain(keys::check_members(input)))?;
    let mut definition = keys::define(input, allow_unused_attributes)?;
    settings::initial(input, &mut definition)?;
    definition.policy = input.resource_policy().map(policy::initial).transpose()?;
    Ok(definition)
}

async fn update(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    if let Some(mut requests) = ReplicaRequests::read(&context.call.body, context.declared)? {
        let backend = context.backend;
        let table = find(context, input).await?;
        for action in requests.actions() {
            context.authorize_with(action, &table.name, Some(&table))?;
        }
        requests.check(backend, &table).await?;
        let table = change(context, input, &|_, definition| requests.apply(definition, backend)).await?;
        return Ok(json!({ "TableDescription": describe::table(&table, &Counts::default(), context) }));
    }
    input.check_call_in(context.declared)?;

    let backend = context.backend;
    let updates = global::updates(input);
    let view = input.view()?;
    let is_plain = updates.is_empty() && view.is_none();
    let before = if is_plain { None } else { Some(find(context, input).await?) };
    let needs_logs = view.is_some() || updates.iter().any(|update| update.create.is_some());
    if let Some(before) = &before
        && needs_logs
    {
        // Activation changes the ring configuration for ever, so the edit is tried on a copy first.
        settings::update(input, &mut before.definition.clone(), backend)?;
        backend.activate(Feature::Logs).await?;
    }

    let stream = if let Some(view) = view { Some(streams::prepare(backend, view).await?) } else { None };
    let edit = |input: &Input, definition: &mut Definition| {
        settings::update(input, definition, backend)?;
        if let Some(stream) = &stream {
            add_stream(stream, definition);
        }
        Ok(())
    };
    let mut table = change(context, input, &edit).await?;
    // If a partition is down, background tasks finish the work.
    if input.stream_specification.is_some()
        && let Ok(Some(settled)) = streams::settle(context.catalog, backend, table.clone()).await
    {
        table = settled;
    }
    if !table.definition.retired.is_empty() {
        context.catalog.finish_retirement(backend, &table).await.ok();
    }

    let mut description = describe::table(&table, &describe::count(backend, &table).await, context);
    let deleted = updates.iter().find_map(|update| update.delete.as_ref()?.index_name.as_ref());
    if let Some(before) = &before
        && let Some(index) = before.definition.global_indexes.iter().find(|index| Some(&index.name) == deleted)
    {
        describe::add_deleted(index, &mut description);
    }
    if let Some(limits) = &input.on_demand_throughput {
        describe::add_removed_limits(limits, &mut description);
    }
    Ok(json!({ "TableDescription": description }))
}

async fn delete(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = allowed_name(context, input).await?;
    recovery::check_no_backup_runs(context.backend, name).await?;
    let deleted = context.catalog.delete(context.backend, name, begin_deletion).await?;
    let table = require_table(context, name, deleted)?;
    Ok(json!({ "TableDescription": describe::table(&table, &Counts::default(), context) }))
}

/// Returns whether the table goes at once.
fn begin_deletion(definition: &mut Definition) -> Result<bool> {
    ensure!(
        !definition.deletion_protection_enabled,
        "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first."
    );
    ensure!(
        definition.extensions.replica.former.is_empty(),
        "the table still has its copy from before a rejoin, which may be the last one: nothing was deleted; let \
         `dynamo region rejoin` save it first, after `dynamo region keep` if no other region is left"
    );
    Ok(!regions::replicas::leave(definition))
}

async fn list(context: &Context<'_>, input: &Input) -> Result<Json> {
    context.authorize_other(ResourceKind::Table, "*")?;
    let limit = within(input.limit, "limit", 1..=100)?.unwrap_or(100) as usize;
    if let Some(name) = &input.exclusive_start_table_name {
        check_name(name, "exclusiveStartTableName")?;
    }

    let mut names = Vec::new();
    let mut after = input.exclusive_start_table_name.clone().unwrap_or_default();
    let mut has_more = context.backend.are_tables_active().await?;
    // One name beyond the limit shows that another page follows.
    while has_more && names.len() <= limit {
        let (entries, end) = catalog::entries(context.backend, &after).await?;
        for (name, _) in entries {
            if context.may(Action::DescribeTable, &name) {
                names.push(name.clone());
            }
            after = name;
        }
        has_more = !end;
    }
    if names.len() > limit {
        return Ok(json!({ "TableNames": names[..limit], "LastEvaluatedTableName": names[limit - 1] }));
    }
    Ok(json!({ "TableNames": names }))
}
