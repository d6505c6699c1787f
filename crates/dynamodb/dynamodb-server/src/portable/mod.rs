//! Tables and items on their way into and out of backups and exports.
//!
//! A definition is a JSON text here: the parameters of `CreateTable` without the table's name, and
//! `TimeToLiveSpecification`. It says nothing about its cluster, so tables with equal settings have equal texts. Items
//! travel in the stored format. The caller checks rights.

mod item;
pub mod settings;

use dynamo_admission::Direction;
use dynamo_item::{Item, Key};
use dynamo_policy::Policy;
use dynamo_table_layer::{catalog, definition::Definition, regions::check_region_name, streams::approximate_now_ms};
use serde_json::{Value, json};

pub use self::item::{ItemFormat, item_to_json};
use crate::{
    Backend, Database,
    definition::Table,
    error::{ApiError, ErrorKind, Result},
    parameters::check_name,
    tables::template,
    value::text,
};

/// A table of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortableTable {
    /// The `TableName` by which clients know it.
    pub name: String,
    /// The number in its [`TableId`](dynamo_item::TableId).
    pub id: u64,
    /// Its keys, indexes and settings.
    pub definition: String,
    /// All its regions, if it is a global table.
    pub regions: Vec<String>,
    /// Whether this region has closed it. It may then lack items, or have outdated ones.
    pub is_closed: bool,
    /// Whether a restore or an import has yet to fill it, or has failed to.
    pub is_unfilled: bool,
}

impl PortableTable {
    fn of(table: &Table) -> Self {
        Self {
            name: table.name.to_string(),
            id: table.id.0,
            definition: template::write(&table.definition),
            regions: table.definition.region_names(),
            is_closed: !table.definition.is_open(),
            is_unfilled: crate::recovery::check_restored(table).is_err(),
        }
    }
}

/// The table that an item of the catalog defines, unless it is being deleted or a later release has defined it.
pub fn table_in(key: &Key, entry: &Item) -> Option<PortableTable> {
    let table = Table::open(&text(&key.sort_key), entry).ok()?;
    (!table.definition.deleting).then(|| PortableTable::of(&table))
}

/// All tables by name, without those that are being deleted. Fails if a later release has defined one of them.
pub async fn tables(backend: &dyn Backend) -> Result<Vec<PortableTable>> {
    let mut tables = Vec::new();
    let mut after = String::new();
    let mut has_more = backend.are_tables_active().await?;
    while has_more {
        let (entries, end) = catalog::entries(backend, &after).await?;
        for (name, entry) in entries {
            let table = Table::open(&name, &entry);
            let table = table.map_err(|error| ApiError::from(error).prefixed(&format!("table {name}: ")))?;
            if !table.definition.deleting {
                tables.push(PortableTable::of(&table));
            }
            after = name;
        }
        has_more = !end;
    }
    Ok(tables)
}

/// Creates a table unless it exists, and says whether it is new. An existing table keeps its indexes and settings.
/// Fails with `ResourceInUseException` if that table has other keys. With `regions`, the table has just been restored
/// from a global one.
pub async fn create(
    database: &Database,
    backend: &dyn Backend,
    name: &str,
    definition: &str,
    regions: &[String],
) -> Result<(PortableTable, bool)> {
    check_name(name, "tableName")?;
    regions.iter().try_for_each(|region| check_region_name(region)).map_err(ApiError::validation)?;
    let mut definition = template::read(definition)?;
    if let Some(policy) = &mut definition.policy {
        policy.text = Policy::text_for_copy(&policy.text, name);
    }
    let wanted = ItemFormat::new(&definition)?;
    let (table, created) = database.catalog.find_or_create(backend, name, definition, None).await?;
    let found = ItemFormat::new(&table.definition)?;
    if !found.is_compatible(&wanted) {
        let found = found.show_schema();
        let wanted = wanted.show_schema();
        let message = format!(
            "the table {name} exists with the key {found}, not {wanted}: nothing was changed; use another name, or \
             delete the table first"
        );
        return Err(ApiError::new(ErrorKind::InUse, message));
    }
    crate::regions::check_open(&table)?;
    if !regions.is_empty() {
        let note = |definition: &mut Definition| {
            definition.note_restored(regions.to_vec(), approximate_now_ms(backend));
            Ok::<_, ApiError>(())
        };
        database.catalog.change(backend, name, &note).await?;
    }
    Ok((PortableTable::of(&table), created))
}

/// The format of a table's items. Fails with `ResourceNotFoundException` unless the table exists with this id. A
/// closed table can only be read.
pub async fn open(
    database: &Database,
    backend: &dyn Backend,
    name: &str,
    id: u64,
    direction: Direction,
) -> Result<ItemFormat> {
    check_name(name, "tableName")?;
    // The cache may be stale, so it counts only if it shows the table as the caller expects it.
    let cached = database.catalog.cached(name, backend.now_ms());
    let table = match cached {
        Some(table) if table.id.0 == id && table.definition.is_open() => Some(table),
        _ => database.catalog.read(backend, name).await?,
    };
    match table.filter(|table| table.id.0 == id && !table.definition.deleting) {
        Some(table) if direction == Direction::Read => ItemFormat::new(&table.definition),
        Some(table) => crate::regions::check_open(&table).and_then(|()| ItemFormat::new(&table.definition)),
        None => Err(ApiError::new(ErrorKind::NotFound, format!("the table {name} was deleted"))),
    }
}

/// The definition in the result of [`settings::read`].
pub fn definition_in(settings: &Value) -> Result<String> {
    let kept = settings::members(settings).filter(|(name, _)| template::MEMBERS.contains(&name.as_str()));
    Ok(template::write(&template::read(
        &Value::from_iter(kept.map(|(name, value)| (name, value.clone()))).to_string(),
    )?))
}

/// The same definition with expiry switched off.
pub fn without_ttl(definition: &str) -> Result<String> {
    Ok(template::write(&Definition { ttl_attribute: None, ..template::read(definition)? }))
}

/// The definition of a table that has only keys: the name and type of the partition key, then those of the sort key.
pub fn with_keys(keys: &[(String, String)]) -> Result<String> {
    let attributes = keys.iter().map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind }));
    let roles = keys.iter().zip(["HASH", "RANGE"]);
    let schema = roles.map(|((name, _), role)| json!({ "AttributeName": name, "KeyType": role }));
    let definition = json!({
        "AttributeDefinitions": Vec::from_iter(attributes),
        "KeySchema": Vec::from_iter(schema),
        "BillingMode": "PAY_PER_REQUEST",
    });
    Ok(template::write(&template::read(&definition.to_string())?))
}
