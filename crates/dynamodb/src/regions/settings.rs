//! The part of a definition that all regions share: indexes, TTL and billing. It travels as one template, and its last
//! writer wins. Each region builds its own indexes.

use dynamo_database::definition::{Billing, Definition, GlobalIndexDefinition};

use crate::{Backend, error::Result, tables::template};

pub(super) fn shared(definition: &Definition) -> String {
    template::write(&Definition { deletion_protection: false, tags: Default::default(), ..definition.clone() })
}

/// Makes a client's edit, and dates it if the other regions have to follow.
pub(crate) fn edit(
    definition: &mut Definition,
    backend: &dyn Backend,
    edit: impl FnOnce(&mut Definition) -> Result<()>,
) -> Result<()> {
    let before = definition.global.as_ref().map(|_| shared(definition));
    edit(definition)?;
    let is_changed = before.is_some_and(|before| before != shared(definition));
    if let Some(global) = definition.global.as_mut().filter(|_| is_changed) {
        global.settings_us = backend.wall_clock().us.max(global.settings_us + 1);
    }
    Ok(())
}

/// Whether another region's settings win.
pub(super) fn are_newer((us, template): &(u64, String), definition: &Definition) -> bool {
    let own_us = definition.global.as_ref().map_or(0, |global| global.settings_us);
    *us > own_us || *us == own_us && *template > shared(definition)
}

/// Whether a table can take these settings. Its keys and local indexes never change.
pub(super) fn fit(wanted: &Definition, table: &Definition) -> bool {
    let fixed = |its: &Definition| {
        let indexes = its
            .indexes
            .iter()
            .map(|index| (index.name.clone(), types(its, [&index.sort_key]), index.projected.clone()));
        (its.keys(), Vec::from_iter(indexes))
    };
    fixed(wanted) == fixed(table)
}

fn types<'a>(table: &Definition, names: impl IntoIterator<Item = &'a String>) -> Vec<(String, String)> {
    names.into_iter().filter_map(|name| table.attributes.iter().find(|(own, _)| own == name).cloned()).collect()
}

/// Takes another region's settings. A global index stays only if its entries would be the same.
pub(super) fn adopt(table: &mut Definition, wanted: &Definition, us: u64, backend: &dyn Backend) {
    let shape = |of: &Definition, index: &GlobalIndexDefinition| {
        (index.name.clone(), types(of, &index.partition_key), types(of, &index.sort_key), index.projected.clone())
    };
    let mut old = std::mem::take(&mut table.global_indexes);
    for mut index in wanted.global_indexes.iter().cloned() {
        match old.iter().position(|own| shape(table, own) == shape(wanted, &index)) {
            Some(at) => index = GlobalIndexDefinition { billing: index.billing, ..old.remove(at) },
            None => drop(index.refill(backend.random(), backend.losses())),
        }
        table.global_indexes.push(index);
    }
    table.retired.extend(old.into_iter().flat_map(|index| [index.serving, index.filling]).flatten());
    let (encryption, on_demand_since_ms) = (table.billing.encryption.take(), table.billing.on_demand_since_ms);
    table.billing = Billing { encryption, on_demand_since_ms, ..wanted.billing.clone() };
    (table.attributes, table.ttl_attribute) = (wanted.attributes.clone(), wanted.ttl_attribute.clone());
    table.global.iter_mut().for_each(|global| global.settings_us = us);
}
