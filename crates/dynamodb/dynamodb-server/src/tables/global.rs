//! Checks the definition of a global index, and applies `GlobalSecondaryIndexUpdates`.

use dynamo_table_layer::definition::{
    Definition, Extensions, GLOBAL_INDEXES_MAX, GlobalIndexDefinition, TypedAttribute,
};

use super::{
    input::{IndexInput, IndexUpdate, Input, Throughput},
    keys,
    settings::merged,
};
use crate::{
    Backend,
    error::{ApiError, ErrorKind, INVALID, Result, ensure, refuse},
    parameters::{check_all, duplicate},
};

/// The most attributes in the partition key of an index, and in its sort key.
const ATTRIBUTES_MAX: usize = 4;
/// The most elements in the `KeySchema` of an index.
pub(super) const KEYS_MAX: i64 = 2 * ATTRIBUTES_MAX as i64;
/// The most `NonKeyAttributes` of all indexes of a table.
const PROJECTED_MAX: usize = 100;

/// Whether the table has an index of either kind with this name.
pub(super) fn is_taken(name: &str, table: &Definition) -> bool {
    table.indexes.iter().any(|index| index.name == name) || table.global_indexes.iter().any(|index| index.name == name)
}

/// An index that has no table yet. The input has passed [`keys::check_global_index`].
pub(super) fn define(index: &IndexInput, input: &Input) -> Result<GlobalIndexDefinition> {
    let elements = index.key_schema.as_deref().unwrap_or_default();
    let is_hash: Vec<bool> = elements.iter().map(|element| element.key_type.as_deref() == Some("HASH")).collect();
    let mut names: Vec<String> = elements.iter().map(keys::name_of).collect();
    ensure!(is_hash.first() == Some(&true), "Invalid KeySchema: The first KeySchemaElement is not a HASH key type");
    if duplicate(&names).is_some() {
        ensure!(is_hash == [true, false], "The KeySchema contains multiple key attributes with the same name");
        refuse!("Both the Hash Key and the Range Key element in the KeySchema have the same name");
    }
    let is_ordered = is_hash.is_sorted_by(|one, next| one >= next);
    ensure!(is_ordered, "{INVALID} All HASH key attributes must precede RANGE key attributes in the KeySchema");

    let defined: Vec<String> =
        input.attribute_definitions.iter().flat_map(|all| all.iter()).map(keys::name_of).collect();
    ensure!(names.len() <= defined.len(), "Invalid KeySchema: Some index key attribute have no definition");
    let [used, defined] = [&names, &defined].map(|names| Vec::from_iter(names.iter().map(String::as_str)));
    keys::check_defined(&used, &defined)?;

    let sort_key = names.split_off(is_hash.partition_point(|is_hash| *is_hash));
    for (kind, attributes) in [("HASH", &names), ("RANGE", &sort_key)] {
        let fits = attributes.len() <= ATTRIBUTES_MAX;
        ensure!(fits, "{INVALID} The KeySchema exceeds the maximum allowed number of {kind} key attributes");
    }
    let name = index.index_name.clone().unwrap_or_default();
    let projected = keys::projected(index)?;
    let mut definition =
        GlobalIndexDefinition { name, partition_key: names, sort_key, projected, ..Default::default() };
    set_throughput(index, &mut definition.extensions);
    Ok(definition)
}

fn set_throughput(index: &IndexInput, extensions: &mut Extensions) {
    let provisioned = index.provisioned_throughput.as_ref().and_then(Throughput::both);
    extensions.provisioned = provisioned.or(extensions.provisioned);
    extensions.on_demand = merged(&index.on_demand_throughput, extensions.on_demand);
    extensions.warm = merged(&index.warm_throughput, extensions.warm);
}

/// Refuses a table with too many indexes, or with too many projected attributes in them.
pub(super) fn check_limits(table: &Definition) -> Result<()> {
    ensure!(
        table.global_indexes.len() <= GLOBAL_INDEXES_MAX,
        "{INVALID} GlobalSecondaryIndex count exceeds the per-table limit of {GLOBAL_INDEXES_MAX}"
    );
    let local = table.indexes.iter().map(|index| &index.projected);
    let global = table.global_indexes.iter().map(|index| &index.projected);
    let projected: usize = local.chain(global).flatten().map(Vec::len).sum();
    ensure!(
        projected <= PROJECTED_MAX,
        "{INVALID} Number of projected attributes in all indexes exceeds limit of {PROJECTED_MAX}, number of \
         projected attributes:{projected}"
    );
    Ok(())
}

/// An index has a provisioned throughput exactly if its table has one.
pub(super) fn check_billing(table: &Definition) -> Result<()> {
    for GlobalIndexDefinition { name, extensions, .. } in &table.global_indexes {
        match (table.extensions.provisioned, extensions.provisioned) {
            (Some(_), None) => refuse!("{INVALID} ProvisionedThroughput must be specified for index: {name}"),
            (None, Some(_)) => refuse!(
                "{INVALID} ProvisionedThroughput should not be specified for index: {name} when BillingMode is \
                 PAY_PER_REQUEST"
            ),
            _ => {}
        }
    }
    Ok(())
}

pub(super) fn updates(input: &Input) -> &[IndexUpdate] {
    input.global_secondary_index_updates.as_deref().unwrap_or_default()
}

/// The checks of `GlobalSecondaryIndexUpdates` that need no definition.
fn check_updates(input: &Input) -> Result<()> {
    let mut checks = keys::check_definitions(input);
    let mut names = Vec::new();
    for (number, IndexUpdate { create, update, delete }) in (1..).zip(updates(input)) {
        let path = |kind: &str| format!("globalSecondaryIndexUpdates.{number}.member.{kind}");
        if let Some(index) = create {
            checks.extend(keys::check_global_index(index, &path("create")));
        }
        for (kind, index) in [("update", update), ("delete", delete)] {
            if let Some(index) = index {
                checks.extend(keys::check_name_and_throughput(index, &path(kind)));
            }
        }
        ensure!(
            create.is_some() || update.is_some() || delete.is_some(),
            "{INVALID} One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, \
             GlobalSecondaryIndexUpdate.Delete must not be null"
        );
        names.extend([create, update, delete].into_iter().flatten().filter_map(|index| index.index_name.as_deref()));
    }
    check_all(checks)?;
    if let Some(name) = duplicate(&names) {
        refuse!("{INVALID} Only one global secondary index update per index is allowed simultaneously. Index: {name}");
    }
    if updates(input).iter().flat_map(|update| [&update.create, &update.delete]).flatten().count() > 1 {
        let message =
            "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table";
        return Err(ApiError::new(ErrorKind::LimitExceeded, message));
    }
    Ok(())
}

/// Applies `GlobalSecondaryIndexUpdates` to a definition.
pub(super) fn update(input: &Input, table: &mut Definition, backend: &dyn Backend) -> Result<()> {
    check_updates(input)?;
    let find = |index: &IndexInput, table: &Definition| {
        let name = index.index_name.as_deref().unwrap_or_default();
        table.global_indexes.iter().position(|known| known.name == name).ok_or_else(|| {
            let table = input.table_name.as_deref().unwrap_or_default();
            ApiError::new(ErrorKind::NotFound, format!("Requested resource not found: Index {name} for table {table}"))
        })
    };
    for IndexUpdate { create, update, delete } in updates(input) {
        if let Some(index) = update {
            let position = find(index, table)?;
            set_throughput(index, &mut table.global_indexes[position].extensions);
        }
        if let Some(index) = delete {
            let deleted = table.global_indexes.remove(find(index, table)?);
            // Its tables still need their drop markers.
            table.retired.extend(deleted.serving.into_iter().chain(deleted.filling));
        }
        if let Some(index) = create {
            let mut index = define(index, input)?;
            ensure!(!is_taken(&index.name, table), "Attempting to create an index which already exists");
            add_attributes(&index, input, table)?;
            index.refill(backend.random(), backend.losses());
            table.global_indexes.push(index);
            check_limits(table)?;
        }
    }
    keys::drop_unused_attributes(table);
    Ok(())
}

/// Takes the definitions of a new index's key attributes. Those of other attributes are ignored.
fn add_attributes(index: &GlobalIndexDefinition, input: &Input, table: &mut Definition) -> Result<()> {
    for attribute in input.attribute_definitions.as_deref().unwrap_or_default() {
        let name = keys::name_of(attribute);
        let kind = attribute.attribute_type.clone().unwrap_or_default();
        if !index.partition_key.contains(&name) && !index.sort_key.contains(&name) {
            continue;
        }
        match table.attribute(&name) {
            Some(TypedAttribute { kind: known, .. }) => ensure!(
                *known == kind,
                "{INVALID} Attributes cannot be redefined. {name} has the type {known}, and is defined again as \
                 {kind}: nothing was changed; define it as {known}, or give the index another attribute"
            ),
            None => table.attributes.push(TypedAttribute { name, kind }),
        }
    }
    Ok(())
}
