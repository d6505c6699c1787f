//! Compares what an application sees of both tables beside their items: the indexes, the stream and TTL.
//!
//! The copy adds the global indexes that the source gains. The cut adds the stream and TTL. All other differences are
//! *conflicts*, which only the user can resolve.

use dynamo_dynamodb_client::{
    Error, Result, Rule,
    definition::{Changed, Definition, Diff, Index, KeyAttribute, diff},
    json::{text, value_bytes},
    types::{TableDescription, UpdateTable},
};
use dynamo_dynamodb_server::portable::settings;
use dynamo_text::escape_controls;
use serde_json::Value;

use super::{Goal, Run, TableCopy, TableState, end::STALE_MS};

const INDEX_PAUSE_MS: u64 = 1000;
const PARTITION_KEY_BYTES_MAX: usize = 2048;
const SORT_KEY_BYTES_MAX: usize = 1024;

/// The parameters of a `CreateTable` for a table like the source, without its stream and its other regions.
pub(super) fn to_create(source: &TableDescription, name: &str, notes: &mut Vec<String>) -> Result<Value> {
    const LEFT_OUT: [&str; 4] = ["Replicas", "GlobalTableVersion", "StreamSpecification", "Cluster"];
    let mut given = source.to_json();
    if let Some(members) = given.as_object_mut() {
        members.retain(|member, _| !LEFT_OUT.contains(&member.as_str()));
    }
    if let Some(Value::Array(indexes)) = given.get_mut("GlobalSecondaryIndexes") {
        indexes.retain(|index| index["IndexStatus"] != "DELETING");
    }
    settings::rename_in_policy(&mut given, name);
    settings::read(name, &given, notes).map_err(Error::Usage)
}

/// Both tables at about one time.
pub(super) struct Definitions {
    pub source: TableDescription,
    pub target: TableDescription,
    pub source_ttl: Option<String>,
    pub target_ttl: Option<String>,
    /// How the target differs from the source.
    diff: Diff,
}

impl Definitions {
    pub async fn of(run: &Run, source: TableDescription, target: TableDescription) -> Result<Self> {
        let source_ttl = run.source.ttl(source.name()).await?;
        let target_ttl = run.target.ttl(target.name()).await?;
        let current = Definition { ttl: target_ttl.clone(), ..Definition::of(&target) };
        let wanted = Definition { ttl: source_ttl.clone(), ..Definition::of(&source) };
        Ok(Self { diff: diff(&current, &wanted), source, target, source_ttl, target_ttl })
    }

    /// The source's indexes whose names the target lacks.
    pub fn missing_indexes(&self) -> impl Iterator<Item = &Index> {
        self.diff.added_indexes.iter().filter(|index| named(&self.diff.removed_indexes, &index.name).is_none())
    }

    /// The attribute by which the target deletes items, if the source does not.
    fn own_ttl(&self) -> Option<&str> {
        self.diff.ttl.as_ref()?.from.as_deref()
    }

    /// Each continues the sentence "The target's table".
    fn conflicts(&self, state: &TableState) -> Vec<String> {
        let mut conflicts = Vec::new();
        for index in self.missing_indexes().filter(|index| !is_added_by_copy(index, state)) {
            conflicts.push(format!("lacks the index {}", index.name));
        }
        for index in &self.diff.removed_indexes {
            let name = &index.name;
            conflicts.push(match named(&self.diff.added_indexes, name) {
                Some(wanted) => format!("has the index {name} {}, not {}", index.shape(), wanted.shape()),
                None => format!("has the index {name}, which the source lacks"),
            });
        }
        // The cut may have switched the source's stream off. A stream that the copy made for itself does not count.
        if let Some(Changed { from: Some(view), to }) = &self.diff.stream
            && let Some(wanted) = to.as_ref().or(state.closed_view.as_ref())
            && view != wanted
            && !(state.owns_stream && wanted == "KEYS_ONLY")
        {
            conflicts.push(format!("has a stream with {view}, not {wanted}"));
        }
        if let Some(attribute) = self.own_ttl() {
            conflicts.push(format!("deletes items by the TTL attribute {attribute}, which the source does not"));
        }
        conflicts
    }

    /// Refuses the conflicts that keep the run from its goal.
    pub fn refuse_conflicts(&self, run: &Run, state: &TableState) -> Result<()> {
        let conflicts = self.conflicts(state);
        let is_accepted = run.settings.keeps_definition || !run.host.keeps(Rule::DefinitionsAreCompared);
        if conflicts.is_empty() || is_accepted || run.settings.goal != Goal::Finish && self.own_ttl().is_none() {
            return Ok(());
        }
        Err(Error::Usage(format!(
            "the target's table {} {}. Change that table, or accept the difference with --keep-definition",
            state.target,
            escape_controls(&conflicts.join(", and "))
        )))
    }

    /// The same, and warns of the other conflicts.
    pub fn judge(&self, run: &Run, state: &TableState) -> Result<()> {
        self.refuse_conflicts(run, state)?;
        for conflict in self.conflicts(state) {
            run.host.note(&format!("warning: the target's table {} {}", state.target, escape_controls(&conflict)));
        }
        Ok(())
    }

    /// An index of the target that does not answer queries yet, or is being deleted.
    fn busy_index(&self) -> Option<&str> {
        let busy = self.target.indexes().find(|index| index.is_being_created() || index.is_being_deleted());
        busy.map(|index| index.index_name.as_str())
    }

    /// An index that the target is still to get, or to fill.
    pub fn pending_index(&self, table: &TableCopy<'_>) -> Option<&str> {
        let missing = self.missing_indexes().find(|index| is_added_by_copy(index, &table.state()));
        if !table.run.host.keeps(Rule::DefinitionsAreCompared) {
            return None;
        }
        self.busy_index().or(missing.map(|index| index.name.as_str()))
    }
}

fn named<'a>(indexes: &'a [Index], name: &str) -> Option<&'a Index> {
    indexes.iter().find(|index| index.name == name)
}

fn is_added_by_copy(index: &Index, state: &TableState) -> bool {
    index.is_global && !state.left_out_indexes.contains(&index.name)
}

/// Adds one missing index to the target, if that can take one now.
pub(super) async fn add_next_index(table: &TableCopy<'_>, found: &Definitions) -> Result<()> {
    let Run { host, target, .. } = table.run;
    let Some(name) = found.pending_index(table) else { return Ok(()) };
    if found.busy_index().is_some() || !table.is_scanned() || host.now_ms() < table.indexes_settle_ms.get() {
        return Ok(());
    }
    let mut index = named(&found.diff.added_indexes, name).expect("a pending index is busy or missing").clone();
    index.throughput = index.throughput.billed_like(Definition::of(&found.target).throughput);
    let request = UpdateTable::create_index(&table.target, &index);

    table.indexes_settle_ms.set(host.now_ms() + STALE_MS);
    host.note(&format!("adding the index {} to the target's table {}", escape_controls(name), table.target));
    let has_index = async || Ok(target.describe(&table.target, "").await?.index(name).is_some());
    let added = target.unless_made(target.update_table(&request).await, has_index).await;
    added.map_err(|error| error.and("Delete the target's indexes that the source lacks, or add this one yourself"))
}

/// Waits until the target has filled all its indexes. Fails on a conflict.
pub(super) async fn until_indexed(table: &TableCopy<'_>) -> Result<()> {
    let host = &table.run.host;
    loop {
        host.sleep_until(table.indexes_settle_ms.get()).await;
        let found = table.check_ends().await?;
        let Some(index) = found.pending_index(table) else { return Ok(()) };
        host.waiting(&format!("the index {} of {} is not ready at the target", escape_controls(index), table.target));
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
    let source = Definition::of(&found.source);
    let is_unfit = |index: &&Index| index.is_global && index.key.0.iter().any(|key| !fits(item, key));
    let unfit = Vec::from_iter(source.indexes.iter().filter(is_unfit));
    if let Some(index) = unfit.iter().find(|index| named(&found.diff.added_indexes, &index.name).is_none()) {
        let name = index.name.as_str();
        table.state.borrow_mut().left_out_indexes.retain(|index| index != name);
        table.save()?;
        host.note(&format!(
            "note: the item {} does not fit the index {}. The target gets that index after its items",
            table.items.show_key(item),
            escape_controls(name)
        ));
        let request = UpdateTable::delete_index(&table.target, name);
        let is_deleted = async || Ok(Definition::of(&target.describe(&table.target, "").await?).index(name).is_none());
        target.unless_made(target.update_table(&request).await, is_deleted).await?;
    }
    table.indexes_settle_ms.set(host.now_ms() + STALE_MS);
    Ok(!unfit.is_empty())
}

/// Whether an index with this key attribute takes the item. It does if the item lacks the attribute.
fn fits(item: &Value, key: &KeyAttribute) -> bool {
    let Some(value) = item.get(&key.name) else { return true };
    let bytes_max = if key.is_partition_key() { PARTITION_KEY_BYTES_MAX } else { SORT_KEY_BYTES_MAX };
    // The text is also empty if the value has another type.
    !text(&value[&key.attribute_type]).is_empty() && value_bytes(value) <= bytes_max
}
