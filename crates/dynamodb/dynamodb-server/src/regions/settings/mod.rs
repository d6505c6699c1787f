//! The part of a definition that all regions share: indexes, TTL and billing (rule 7). Each setting has its own time,
//! and its last writer wins. Each region builds its own indexes.

mod parts;

use std::collections::BTreeSet;

use dynamo_table_layer::{
    definition::{Billing, Definition, GlobalIndexDefinition},
    regions::{SettingTimes, calls::Shared},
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
    pub fn of(definition: &Definition) -> Self {
        let shared = Definition { deletion_protection: false, tags: Default::default(), ..definition.clone() };
        let whole_us = definition.global.as_ref().map_or(0, |global| global.settings_us);
        let times = definition.billing.setting_times.clone().unwrap_or(SettingTimes::all_at(whole_us));
        Self { template: template::write(&shared), times, whole_us }
    }

    pub fn sent_in(shared: &Shared) -> Self {
        let (whole_us, template) = shared.settings.clone();
        Self { template, times: shared.setting_times.clone().unwrap_or(SettingTimes::all_at(whole_us)), whole_us }
    }

    /// Stores the times alone.
    pub fn date(&self, definition: &mut Definition) {
        definition.global.as_mut().expect("only a global table shares settings").settings_us = self.whole_us;
        definition.billing.setting_times = Some(self.times.clone());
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
            let rank = |times: &SettingTimes, parts: &Parts| (times.of(name), parts.get(name).map(ToString::to_string));
            let winner = if rank(&other.times, &theirs) > rank(&self.times, &own) { &theirs } else { &own };
            winners.extend(winner.get(name).map(|value| (name.clone(), value.clone())));
        }
        let mut times = self.times.clone();
        times.unite(&other.times);
        let newer = self.newer(other);
        let template = template::write(&parts::join(&winners, &times, &newer.template)?);

        // A setting that had to give way has changed. Its new time is too early to beat a later change by a client.
        for name in differing(&winners, &parts::split(&template)?) {
            times.touch(&name, 0);
        }
        let whole_us = newer.whole_us.saturating_add((template != newer.template).into()).max(times.newest_us());
        Ok(Self { template, times, whole_us })
    }
}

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
    after.date(definition);
    Ok(())
}

/// Takes the settings that are newer in another region. Returns the names of those whose values have changed, or
/// `None` if the definition stays as it is.
pub(super) fn hear(table: &mut Definition, shared: &Shared, backend: &dyn Backend) -> Result<Option<BTreeSet<String>>> {
    let own = SharedSettings::of(table);
    let theirs = SharedSettings::sent_in(shared);
    if own == theirs {
        return Ok(None);
    }
    let fits = fit(&template::read(&theirs.template)?, table);
    ensure!(fits, "the table {} has other keys here: nothing was changed", shared.name);
    let merged = own.merge(&theirs)?;
    if merged == own {
        return Ok(None);
    }
    assert!(merged.whole_us >= own.whole_us, "the time of the settings never falls");
    adopt(table, &template::read(&merged.template)?, backend);
    merged.date(table);
    Ok(Some(differing(&parts::split(&own.template)?, &parts::split(&merged.template)?)))
}

/// Whether a table can take these settings. Its keys and local indexes never change.
fn fit(wanted: &Definition, table: &Definition) -> bool {
    let fixed = |definition: &Definition| {
        let indexes = definition
            .indexes
            .iter()
            .map(|index| (index.name.clone(), types(definition, [&index.sort_key]), index.projected.clone()));
        (definition.keys(), Vec::from_iter(indexes))
    };
    fixed(wanted) == fixed(table)
}

fn types<'a>(table: &Definition, names: impl IntoIterator<Item = &'a String>) -> Vec<(String, String)> {
    names.into_iter().filter_map(|name| table.attributes.iter().find(|(own, _)| own == name).cloned()).collect()
}

/// A global index stays only if its entries would be the same.
fn adopt(table: &mut Definition, wanted: &Definition, backend: &dyn Backend) {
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
    table.billing = Billing {
        encryption: table.billing.encryption.take(),
        on_demand_since_ms: table.billing.on_demand_since_ms,
        replica: std::mem::take(&mut table.billing.replica),
        ..wanted.billing.clone()
    };
    table.attributes = wanted.attributes.clone();
    table.ttl_attribute = wanted.ttl_attribute.clone();
}
