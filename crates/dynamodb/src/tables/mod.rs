//! The operations on tables. They always read the newest definition, never the cache.

mod describe;
mod input;
mod keys;
mod settings;
pub(crate) mod template;

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{Condition, Count, TableId};
use futures_util::future::BoxFuture;
use serde_json::{Value as Json, json};

use self::input::Input;
use crate::{
    Backend, Operation,
    api::Context,
    catalog::{self, Catalog},
    definition::{Definition, Table},
    error::{ApiError, ErrorKind, Result, ensure},
    parameters::{all, check_name, parse, table_name, within},
    rights::Access,
};

/// Each node keeps all definitions in memory.
const TABLES_MAX: u64 = 2500;
/// How often a change begins again because another one came between.
const ATTEMPTS_MAX: usize = 16;

pub(crate) async fn run(context: &mut Context<'_>) -> Result<Bytes> {
    let input: &Input = &parse(&context.call.body)?;
    let answer = match context.call.operation {
        Operation::CreateTable => create(context, input).await?,
        Operation::DeleteTable => delete(context, input).await?,
        Operation::ListTables => list(context, input).await?,
        Operation::DescribeTable => {
            let table = find(context, input, Access::Describe).await?;
            let count = describe::count(context.backend, &table).await;
            json!({ "Table": describe::table(&table, count, &context.call) })
        }
        Operation::UpdateTable => {
            let wall_ms = context.backend.wall_ms();
            let table = change(context, input, &move |input, table| settings::update(input, table, wall_ms)).await?;
            let count = describe::count(context.backend, &table).await;
            json!({ "TableDescription": describe::table(&table, count, &context.call) })
        }
        Operation::UpdateTimeToLive => {
            let (enabled, attribute) = input.time_to_live()?;
            change(context, input, &settings::time_to_live).await?;
            json!({ "TimeToLiveSpecification": { "Enabled": enabled, "AttributeName": attribute } })
        }
        Operation::DescribeTimeToLive => describe::time_to_live(&*find(context, input, Access::Describe).await?),
        Operation::TagResource => change(context, input, &settings::tag).await.map(|_| json!({}))?,
        Operation::UntagResource => change(context, input, &settings::untag).await.map(|_| json!({}))?,
        Operation::ListTagsOfResource => describe::tags(&*find(context, input, Access::Describe).await?),
        Operation::DescribeContinuousBackups => {
            find(context, input, Access::Describe).await.map(|_| describe::backups())?
        }
        Operation::UpdateContinuousBackups => {
            find(context, input, Access::Manage).await?;
            input.check_supported().map(|()| describe::backups())?
        }
        Operation::DescribeLimits => describe::limits(),
        Operation::DescribeEndpoints => {
            json!({ "Endpoints": [{ "Address": context.call.host, "CachePeriodInMinutes": 1440 }] })
        }
        other => unreachable!("{other:?} is about items"),
    };
    Ok(answer.to_string().into())
}

fn find<'a>(context: &'a mut Context<'_>, input: &'a Input, access: Access) -> BoxFuture<'a, Result<Arc<Table>>> {
    Box::pin(async move {
        let name = input.name(context.call.operation)?;
        context.call.rights.check(access, name)?;
        let table = context.catalog.read(context.backend, name).await?.ok_or_else(|| match context.call.operation {
            Operation::DescribeContinuousBackups | Operation::UpdateContinuousBackups => {
                ApiError::new(ErrorKind::TableNotFound, format!("Table not found: {name}"))
            }
            _ => ApiError::new(ErrorKind::NotFound, format!("Requested resource not found: Table: {name} not found")),
        })?;
        context.used = vec![table.name.clone()];
        Ok(table)
    })
}

async fn change(
    context: &mut Context<'_>,
    input: &Input,
    edit: &(dyn Fn(&Input, &mut Definition) -> Result<()> + Sync),
) -> Result<Arc<Table>> {
    for _ in 0..ATTEMPTS_MAX {
        let table = find(context, input, Access::Manage).await?;
        if table.definition.deleting {
            let deletes = context.call.operation == Operation::DeleteTable;
            return if deletes { Ok(table) } else { Err(being_deleted(&table.name)) };
        }
        let (mut definition, unchanged) = (table.definition.clone(), Condition::Version(table.version));
        edit(input, &mut definition)?;
        if let Some(changed) = context.catalog.write(context.backend, &table.name, &definition, unchanged).await? {
            return Ok(changed);
        }
    }
    Err(contended())
}

async fn create(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let name = table_name(input.table_name.as_deref())?;
    context.call.rights.check(Access::Manage, name)?;
    let (table, true) = find_or_create(context.backend, context.catalog, name, define(input)?).await? else {
        return Err(ApiError::new(ErrorKind::InUse, format!("Table already exists: {name}")));
    };
    context.used.push(table.name.clone());
    Ok(json!({ "TableDescription": describe::table(&table, Count::default(), &context.call) }))
}

fn define(input: &Input) -> Result<Definition> {
    input.check_supported()?;
    all(settings::check_billing(input).into_iter().chain(keys::check_members(input)))?;
    let mut definition = keys::define(input)?;
    settings::initial(input, &mut definition).map(|()| definition)
}

/// The table of this name, and whether it is new.
pub(crate) async fn find_or_create(
    backend: &dyn Backend,
    catalog: &Catalog,
    name: &str,
    definition: Definition,
) -> Result<(Arc<Table>, bool)> {
    let id = TableId::from_random(backend.random()).0;
    let definition = Definition { id, created_ms: backend.wall_ms(), ..definition };
    backend.activate().await?;
    for _ in 0..ATTEMPTS_MAX {
        if let Some(old) = catalog.read(backend, name).await? {
            if !old.definition.deleting {
                return Ok((old, false));
            }
            catalog::finish_deletion(backend, &old).await.map_err(|_| being_deleted(name))?;
        }
        if catalog::count(backend).await? >= TABLES_MAX {
            let message = format!("a cluster has at most {TABLES_MAX} tables: nothing was created; delete one first");
            return Err(ApiError::new(ErrorKind::LimitExceeded, message));
        }
        if let Some(table) = catalog.write(backend, name, &definition, Condition::Absent).await? {
            return Ok((table, true));
        }
    }
    Err(contended())
}

async fn delete(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let table = change(context, input, &begin_deletion).await?;
    // The deletion is decided. If a partition is down, the table stays DELETING until a janitor finishes the work.
    catalog::finish_deletion(context.backend, &table).await.ok();
    Ok(json!({ "TableDescription": describe::table(&table, Count::default(), &context.call) }))
}

fn begin_deletion(_: &Input, definition: &mut Definition) -> Result<()> {
    ensure!(
        !definition.deletion_protection,
        "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first."
    );
    definition.deleting = true;
    Ok(())
}

async fn list(context: &Context<'_>, input: &Input) -> Result<Json> {
    let limit = within(input.limit, "limit", 1..=100)?.unwrap_or(100) as usize;
    input.exclusive_start_table_name.iter().try_for_each(|name| check_name(name, "exclusiveStartTableName"))?;
    let (mut names, mut after) = (Vec::new(), input.exclusive_start_table_name.clone().unwrap_or_default());
    let mut has_more = context.backend.are_tables_active().await?;
    while has_more && names.len() <= limit {
        let (entries, end) = catalog::entries(context.backend, &after).await?;
        for (name, _) in entries {
            names.extend(context.call.rights.allow(Access::Describe, &name).then(|| name.clone()));
            after = name;
        }
        has_more = !end;
    }
    if names.len() > limit {
        return Ok(json!({ "TableNames": names[..limit], "LastEvaluatedTableName": names[limit - 1] }));
    }
    Ok(json!({ "TableNames": names }))
}

fn being_deleted(name: &str) -> ApiError {
    let message = format!("Attempt to change a resource which is still in use: Table is being deleted: {name}");
    ApiError::new(ErrorKind::InUse, message)
}

fn contended() -> ApiError {
    ApiError::throttling("many calls are changing this table at once: this one has changed nothing; try again")
}
