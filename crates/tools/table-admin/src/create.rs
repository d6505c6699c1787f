//! Creates tables from their definitions, and writes the items that belong to these.

use dynamo_dynamodb_client::{
    DynamoDb,
    definition::Key,
    types::{DescribeTable, UpdateContinuousBackups, UpdateTimeToLive},
};
use dynamo_dynamodb_http::{Api, TIMEOUT};
use dynamo_dynamodb_server::Operation;
use dynamo_import_export::{Name, definitions::TableDefinition, import::Import, store::Stores};
use dynamo_terminal::{
    failure::Failure,
    progress::{Progress, counted},
};

use crate::{changes, store::ApiStore};

/// Which tables of some definitions exist.
#[derive(Default)]
pub struct Comparison<'a> {
    /// The tables that do not exist yet.
    pub missing: Vec<&'a TableDefinition>,
    /// A sentence for each difference of a table that exists.
    pub differences: Vec<String>,
}

/// Fails if a table exists with another key.
pub async fn compare<'a>(api: &Api, tables: &'a [TableDefinition]) -> Result<Comparison<'a>, Failure> {
    let mut comparison = Comparison::default();
    for table in tables {
        let Some(found) = api.find_table(&DescribeTable::new(&table.name)).await? else {
            comparison.missing.push(table);
            continue;
        };
        let name = &table.name;
        let existing = Key::of_table(&found);
        let wanted = &table.definition.key;
        if existing != *wanted {
            return Err(Failure::usage(format!(
                "nothing was created: the table {name} exists with the key {existing}, not {wanted}. Choose another \
                 name, or delete it first"
            )));
        }
        for change in changes::between(api, found, table).await? {
            let remedy = if change.calls.is_empty() { "Only a new table can" } else { "`dynamo table apply` would" };
            comparison.differences.push(format!("the table {name} exists, and differs. {remedy} {}", change.sentence));
        }
    }
    Ok(comparison)
}

/// Creates a table with all its settings.
pub async fn create(api: &Api, table: &TableDefinition) -> Result<(), Failure> {
    let name = &table.name;
    let mut settings = table.settings.as_object().cloned().unwrap_or_default();
    // These two have calls of their own.
    settings.remove("TimeToLiveSpecification");
    settings.remove("PointInTimeRecoverySpecification");
    api.call(Operation::CreateTable, &settings.into()).await?;
    if let Some(attribute) = &table.definition.ttl {
        let unfinished = format!("The table {name} exists, and has no TTL yet: use `dynamo table update`");
        let switched = api.send(&UpdateTimeToLive::enable(name, attribute)).await;
        switched.map_err(|error| Failure::from(error).and(&unfinished))?;
    }
    if let Some(days) = table.definition.recovery_days {
        let unfinished = format!("The table {name} exists, but is empty and has no recovery: delete it, and try again");
        let switched = api.send(&UpdateContinuousBackups::enable(name, Some(days))).await;
        switched.map_err(|error| Failure::from(error).and(&unfinished))?;
    }
    Ok(())
}

/// Reads all items of a definition, and returns their number.
pub async fn check_items(table: &TableDefinition, progress: &Progress) -> Result<u64, Failure> {
    progress.stage(format!("checking the items of {}", table.name));
    let checked = match &table.bad_item {
        Some(why) => Err(Failure::usage(why)),
        None if table.items.is_empty() => Ok(0),
        None => Import::check_seed(table, progress).await,
    };
    checked.map_err(|failure| failure.and("Nothing was created. Correct that, or leave the items out with --no-items"))
}

/// Writes the items of a definition.
pub async fn fill(api: &Api, table: &TableDefinition, progress: &Progress) -> Result<(), Failure> {
    let import = Import::of_seed(table.items.clone(), Some(Name::Table(table.name.clone())));
    let unfinished = format!("The table {} lacks some of its items: delete it, and create it again", table.name);
    let store = ApiStore::new(api.clone(), TIMEOUT, progress);
    seed(&import, &store, progress).await.map_err(|failure| failure.and(&unfinished))?;
    Ok(())
}

/// Runs the import of a seed, which has to take each item. Returns where they went, and their number.
pub async fn seed(import: &Import, stores: &dyn Stores, progress: &Progress) -> Result<(Name, u64), Failure> {
    let imported = import.run(stores, progress).await?;
    imported.result?;
    match imported.counts.failures {
        0 => Ok((imported.name, imported.counts.keys)),
        failures => Err(Failure::usage(format!("the {} has refused {}", imported.name, counted(failures, "item")))),
    }
}
