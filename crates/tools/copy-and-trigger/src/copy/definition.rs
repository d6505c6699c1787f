//! Compares what an application sees of both tables beside their items: the indexes, the stream and TTL.
//!
//! The copy adds the global indexes that the source gains. The cut adds the stream and TTL. All other differences are
//! *conflicts*, which only the user can resolve.

use dynamo_dynamodb_server::portable::settings;
use dynamo_text::inert;
use serde_json::{Value, json};

use super::{Goal, Run, TableCopy, TableState, end::STALE_MS};
use crate::{
    Error, Result, Rule,
    description::{Description, list, text, value_bytes},
};

const INDEX_PAUSE_MS: u64 = 1000;
const PARTITION_KEY_BYTES_MAX: usize = 2048;
const SORT_KEY_BYTES_MAX: usize = 1024;

/// The parameters of a `CreateTable` for a table like the source, without its stream and its other regions.
pub(super) fn to_create(source: &Description, name: &str, notes: &mut Vec<String>) -> Result<Value> {
    const LEFT_OUT: [&str; 4] = ["Replicas", "GlobalTableVersion", "StreamSpecification", "Cluster"];
    let mut given = source.0.as_object().cloned().unwrap_or_default();
    given.retain(|member, _| !LEFT_OUT.contains(&member.as_str()));
    if let Some(Value::Array(indexes)) = given.get_mut("GlobalSecondaryIndexes") {
        indexes.retain(is_staying);
    }
    settings::read(name, &given.into(), notes).map_err(Error::Usage)
}

fn is_staying(index: &Value) -> bool {
    index["IndexStatus"] != "DELETING"
}

fn name_of(index: &Value) -> &str {
    text(&index["IndexName"])
}

/// Both tables at about one time.
pub(super) struct Definitions {
    pub source: Description,
    pub target: Description,
    pub source_ttl: Option<String>,
    pub target_ttl: Option<String>,
}

impl Definitions {
    pub async fn of(run: &Run, source: Description, target: Description) -> Result<Self> {
        let source_ttl = run.source.ttl(source.name()).await?;
        let target_ttl = run.target.ttl(target.name()).await?;
        Ok(Self { source, target, source_ttl, target_ttl })
    }

    pub fn missing_indexes(&self) -> impl Iterator<Item = &str> {
        let wanted = self.source.indexes().filter(|index| is_staying(index)).map(name_of);
        wanted.filter(|name| !self.target.index(name).is_some_and(is_staying))
    }

    fn is_added_by_copy(&self, index: &str, state: &TableState) -> bool {
        self.source.is_global_index(index) && state.left_out_indexes.iter().all(|name| name != index)
    }

    fn has_own_ttl(&self) -> bool {
        self.target_ttl.is_some() && self.target_ttl != self.source_ttl
    }

    /// Each continues the sentence "The target's table".
    fn conflicts(&self, state: &TableState) -> Vec<String> {
        let Self { source, target, .. } = self;
        let left_out = self.missing_indexes().filter(|index| !self.is_added_by_copy(index, state));
        let mut conflicts = Vec::from_iter(left_out.map(|index| format!("lacks the index {index}")));
        for index in target.indexes().filter(|index| is_staying(index)) {
            let name = name_of(index);
            let shape = target.shape_of(index);
            match source.index(name).filter(|index| is_staying(index)).map(|index| source.shape_of(index)) {
                None => conflicts.push(format!("has the index {name}, which the source lacks")),
                Some(wanted) if wanted != shape => {
                    conflicts.push(format!("has the index {name} {shape}, not {wanted}"))
                }
                Some(_) => {}
            }
        }
        if let Some((view, wanted)) = target.view().zip(source.view().or(state.closed_view.as_deref()))
            && view != wanted
            && !(state.owns_stream && wanted == "KEYS_ONLY")
        {
            conflicts.push(format!("has a stream with {view}, not {wanted}"));
        }
        if let Some(attribute) = self.target_ttl.as_ref().filter(|_| self.has_own_ttl()) {
            conflicts.push(format!("deletes items by the TTL attribute {attribute}, which the source does not"));
        }
        conflicts
    }

    /// Refuses the conflicts that keep the run from its goal.
    pub fn refuse_conflicts(&self, run: &Run, state: &TableState) -> Result<()> {
        let conflicts = self.conflicts(state);
        let is_accepted = run.settings.keeps_definition || !run.host.keeps(Rule::DefinitionsAreCompared);
        if conflicts.is_empty() || is_accepted || run.settings.goal != Goal::Finish && !self.has_own_ttl() {
            return Ok(());
        }
        Err(Error::Usage(format!(
            "the target's table {} {}. Change that table, or accept the difference with --keep-definition",
            state.target,
            inert(&conflicts.join(", and "))
        )))
    }

    /// The same, and warns of the other conflicts.
    pub fn judge(&self, run: &Run, state: &TableState) -> Result<()> {
        self.refuse_conflicts(run, state)?;
        for conflict in self.conflicts(state) {
            run.host.tell(&format!("warning: the target's table {} {}", state.target, inert(&conflict)));
        }
        Ok(())
    }

    /// An index of the target that does not answer queries yet, or is being deleted.
    fn busy_index(&self) -> Option<&str> {
        self.target.indexes().find(|index| ["CREATING", "DELETING"].contains(&text(&index["IndexStatus"]))).map(name_of)
    }

    /// An index that the target is still to get, or to fill.
    pub fn pending_index(&self, table: &TableCopy<'_>) -> Option<&str> {
        let missing = self.missing_indexes().find(|index| self.is_added_by_copy(index, &table.state()));
        self.busy_index().or(missing).filter(|_| table.run.host.keeps(Rule::DefinitionsAreCompared))
    }
}

/// Adds one missing index to the target, if that can take one now.
pub(super) async fn add_next_index(table: &TableCopy<'_>, found: &Definitions) -> Result<()> {
    let Run { host, target, .. } = table.run;
    let Some(name) = found.pending_index(table) else { return Ok(()) };
    if found.busy_index().is_some() || !table.is_scanned() || host.now_ms() < table.indexes_settle_ms.get() {
        return Ok(());
    }
    // The index is billed as its table is.
    let mut wanted = found.source.clone();
    for member in ["BillingModeSummary", "ProvisionedThroughput"] {
        wanted.0[member] = found.target.0[member].clone();
    }
    let wanted = Description(to_create(&wanted, &table.target, &mut Vec::new())?);
    let index = wanted.index(name).expect("the source has a missing index");
    let is_key = |value: &&Value| list(&index["KeySchema"]).any(|key| key["AttributeName"] == value["AttributeName"]);
    let call = json!({
        "TableName": table.target,
        "AttributeDefinitions": Vec::from_iter(list(&wanted.0["AttributeDefinitions"]).filter(is_key)),
        "GlobalSecondaryIndexUpdates": [{ "Create": index }],
    });
    table.indexes_settle_ms.set(host.now_ms() + STALE_MS);
    host.tell(&format!("adding the index {} to the target's table {}", inert(name), table.target));
    let has_index = async || Ok(target.describe(&table.target, "").await?.index(name).is_some());
    let added = target.unless_made(target.update_table(&call).await, has_index).await;
    added.map_err(|error| error.and("Delete the target's indexes that the source lacks, or add this one yourself"))
}

/// Waits until the target has filled all its indexes. Fails on a conflict.
pub(super) async fn until_indexed(table: &TableCopy<'_>) -> Result<()> {
    let host = &table.run.host;
    loop {
        host.sleep_until(table.indexes_settle_ms.get()).await;
        let found = table.check_ends().await?;
        let Some(index) = found.pending_index(table) else { return Ok(()) };
        host.waiting(&format!("the index {} of {} is not ready at the target", inert(index), table.target));
        add_next_index(table, &found).await?;
        host.sleep(INDEX_PAUSE_MS).await;
    }
}

/// Makes room for an item that the target has refused. Returns false if no index of both tables is the cause.
///
/// An item is legal although it does not fit an index that was added after it. AWS takes such an item only in that
/// order. So this deletes the index, and [`add_next_index`] adds it again.
pub(super) async fn delete_unfit_index(table: &TableCopy<'_>, item: &Value) -> Result<bool> {
    let Run { host, target, .. } = table.run;
    let _alone = table.index_deletion.lock().await;
    let found = table.check_ends().await?;
    let is_unfit = |key: &Value| {
        let name = text(&key["AttributeName"]);
        let bytes_max = if key["KeyType"] == "HASH" { PARTITION_KEY_BYTES_MAX } else { SORT_KEY_BYTES_MAX };
        let kind = found.source.type_of(name);
        item.get(name).is_some_and(|value| text(&value[kind]).is_empty() || value_bytes(value) > bytes_max)
    };
    let indexes = list(&found.source.0["GlobalSecondaryIndexes"]);
    let unfit = Vec::from_iter(indexes.filter(|index| list(&index["KeySchema"]).any(is_unfit)));
    let is_at_target = |index: &&&Value| {
        let own = found.target.index(name_of(index)).filter(|own| is_staying(own));
        own.is_some_and(|own| found.target.shape_of(own) == found.source.shape_of(index))
    };
    if let Some(name) = unfit.iter().find(is_at_target).map(|index| name_of(index)) {
        table.state.borrow_mut().left_out_indexes.retain(|index| index != name);
        table.save()?;
        host.tell(&format!(
            "note: the item {} does not fit the index {}. The target gets that index after its items",
            table.items.show_key(item),
            inert(name)
        ));
        let updates = json!([{ "Delete": { "IndexName": name } }]);
        let call = json!({ "TableName": table.target, "GlobalSecondaryIndexUpdates": updates });
        let is_deleted = async || Ok(!target.describe(&table.target, "").await?.index(name).is_some_and(is_staying));
        target.unless_made(target.update_table(&call).await, is_deleted).await?;
    }
    table.indexes_settle_ms.set(host.now_ms() + STALE_MS);
    Ok(!unfit.is_empty())
}
