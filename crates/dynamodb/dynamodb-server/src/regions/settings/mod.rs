//! The part of a definition that all regions share: indexes, TTL and billing (REGIONS.md, rule 7, "Settings"). Each
//! setting has its own time, and its last writer wins. Each region builds its own indexes.

mod parts;

use std::collections::BTreeSet;

use dynamo_table_layer::{
    definition::{Definition, Extensions, GlobalIndexDefinition, IndexDefinition, TypedAttribute},
    regions::{
        SettingTimes,
        calls::{DatedTemplate, Shared},
    },
};
use serde::{Deserialize, Serialize};

use self::parts::Parts;
use crate::{
    Backend,
    error::{Result, ensure},
    tables::template,
};

/// The settings as one region has them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SharedSettings {
    pub template: String,
    pub times: SettingTimes,
    /// The time of the whole template. It dates the settings of a table that has no other times.
    whole_us: u64,
}

impl SharedSettings {
    /// Those of a definition. Deletion protection, tags and the policy belong to each region.
    pub fn of(definition: &Definition) -> Self {
        let shared = Definition {
            deletion_protection_enabled: false,
            tags: Default::default(),
            policy: None,
            ..definition.clone()
        };
        let whole_us = definition.global.as_ref().map_or(0, |global| global.settings_us);
        let times = definition.extensions.setting_times.clone().unwrap_or(SettingTimes::all_at(whole_us));
        Self { template: template::write(&shared), times, whole_us }
    }

    /// Those in another region's heartbeat.
    pub fn sent_in(shared: &Shared) -> Self {
        let DatedTemplate { time_us: whole_us, template } = shared.settings.clone();
        Self { template, times: shared.setting_times.clone().unwrap_or(SettingTimes::all_at(whole_us)), whole_us }
    }

    /// Stores the times in a definition, without the values.
    pub fn store_times(&self, definition: &mut Definition) {
        definition.global.as_mut().expect("only a global table shares settings").settings_us = self.whole_us;
        definition.extensions.setting_times = Some(self.times.clone());
    }

    /// The one that wins as a whole.
    fn newer<'a>(&'a self, other: &'a Self) -> &'a Self {
        if (other.whole_us, &other.template) > (self.whole_us, &self.template) { other } else { self }
    }

    /// Takes the later value of each setting. Both regions come to the same result.
    fn merge(&self, other: &Self) -> Result<Self> {
        let own = parts::split(&self.template)?;
        let theirs = parts::split(&other.template)?;
        let mut winners = Parts::new();
        for name in own.keys().chain(theirs.keys()) {
            // In a tie the higher text wins.
            let rank = |times: &SettingTimes, parts: &Parts| (times.of(name), parts.get(name).map(ToString::to_string));
            let winner = if rank(&other.times, &theirs) > rank(&self.times, &own) { &theirs } else { &own };
            if let Some(value) = winner.get(name) {
                winners.insert(name.clone(), value.clone());
            }
        }
        let mut times = self.times.clone();
        times.unite(&other.times);
        let newer = self.newer(other);
        let template = template::write(&parts::join(&winners, &times, &newer.template)?);

        // A setting that had to give way has changed. Its new time is too early to beat a later change by a client.
        for name in differing(&winners, &parts::split(&template)?) {
            times.touch(&name, 0);
        }
        // A merged template that neither region had must beat both as a whole.
        let whole_us = if template == newer.template { newer.whole_us } else { newer.whole_us.saturating_add(1) };
        let whole_us = whole_us.max(times.newest_us());
        Ok(Self { template, times, whole_us })
    }
}

/// The names of the settings that differ.
fn differing(one: &Parts, other: &Parts) -> BTreeSet<String> {
    one.keys().chain(other.keys()).filter(|name| one.get(*name) != other.get(*name)).cloned().collect()
}

/// Makes a client's edit, and dates each setting that the other regions have to follow.
pub(crate) fn edit(
    definition: &mut Definition,
    backend: &dyn Backend,
    edit: impl FnOnce(&mut Definition) -> Result<()>,
) -> Result<()> {
    if definition.global.is_none() {
        return edit(definition);
    }
    let before = SharedSettings::of(definition);
    edit(definition)?;
    let mut after = SharedSettings::of(definition);
    if after.template == before.template {
        return Ok(());
    }
    for name in differing(&parts::split(&before.template)?, &parts::split(&after.template)?) {
        after.times.touch(&name, backend.wall_clock().us);
    }
    after.whole_us = after.times.newest_us().max(before.whole_us.saturating_add(1));
    after.store_times(definition);
    Ok(())
}

/// Takes the settings that are newer in another region. Returns the names of those whose values have changed, or
/// `None` if the definition stays as it is.
pub(super) fn take_newer(
    table: &mut Definition,
    shared: &Shared,
    backend: &dyn Backend,
) -> Result<Option<BTreeSet<String>>> {
    let own = SharedSettings::of(table);
    let theirs = SharedSettings::sent_in(shared);
    if own == theirs {
        return Ok(None);
    }
    let fits = has_same_keys(&template::read(&theirs.template)?, table);
    ensure!(fits, "the table {} has other keys here: nothing was changed", shared.name);
    let merged = own.merge(&theirs)?;
    if merged == own {
        return Ok(None);
    }
    assert!(merged.whole_us >= own.whole_us, "the time of the settings never falls");
    adopt(table, &template::read(&merged.template)?, backend);
    merged.store_times(table);
    Ok(Some(differing(&parts::split(&own.template)?, &parts::split(&merged.template)?)))
}

/// Whether a table can take these settings. Its keys and local indexes never change.
fn has_same_keys(wanted: &Definition, table: &Definition) -> bool {
    let local_indexes = |definition: &Definition| {
        let shape = |index: &IndexDefinition| {
            (index.name.clone(), types(definition, [&index.sort_key]), index.projected.clone())
        };
        Vec::from_iter(definition.indexes.iter().map(shape))
    };
    wanted.keys() == table.keys() && local_indexes(wanted) == local_indexes(table)
}

/// These attributes, each with its type.
fn types<'a>(table: &Definition, names: impl IntoIterator<Item = &'a String>) -> Vec<TypedAttribute> {
    names.into_iter().filter_map(|name| table.attribute(name).cloned()).collect()
}

/// Gives a table the wanted settings. A global index keeps its tables only if its entries would be the same.
fn adopt(table: &mut Definition, wanted: &Definition, backend: &dyn Backend) {
    // Without `..`, so that the compiler asks whether regions share a new setting.
    let Definition {
        attributes,
        ttl_attribute,
        extensions,
        global_indexes,
        // These never change.
        partition_key: _,
        sort_key: _,
        indexes: _,
        // These belong to each region.
        id: _,
        created_ms: _,
        deleting: _,
        deletion_protection_enabled: _,
        tags: _,
        policy: _,
        retired: _,
        streams: _,
        former_stream_ms: _,
        recovery_days: _,
        restore: _,
        global: _,
    } = wanted;

    let shape = |of: &Definition, index: &GlobalIndexDefinition| {
        (index.name.clone(), types(of, &index.partition_key), types(of, &index.sort_key), index.projected.clone())
    };
    let mut old = std::mem::take(&mut table.global_indexes);
    for mut index in global_indexes.iter().cloned() {
        match old.iter().position(|own| shape(table, own) == shape(wanted, &index)) {
            Some(position) => index = GlobalIndexDefinition { extensions: index.extensions, ..old.remove(position) },
            None => {
                index.refill(backend.random(), backend.losses());
            }
        }
        table.global_indexes.push(index);
    }
    table.retired.extend(old.into_iter().flat_map(|index| [index.serving, index.filling]).flatten());

    table.extensions = Extensions {
        provisioned: extensions.provisioned,
        on_demand: extensions.on_demand,
        warm: extensions.warm,
        class: extensions.class.clone(),
        // No template has these, so they are reset. The caller then stores the merged times.
        setting_times: extensions.setting_times.clone(),
        // These four belong to each region.
        has_ignored_policy: table.extensions.has_ignored_policy,
        encryption: table.extensions.encryption.take(),
        on_demand_since_ms: table.extensions.on_demand_since_ms,
        replica: std::mem::take(&mut table.extensions.replica),
    };
    table.attributes = attributes.clone();
    table.ttl_attribute = ttl_attribute.clone();
}
