//! Counts the capacity units of a call, and writes `ConsumedCapacity` and `ItemCollectionMetrics`.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_admission::Direction;
use dynamo_item::{Action, partition_of};
use dynamo_table_layer::{
    backend::{ResponseExt, eventual},
    definition::{GLOBAL_INDEXES_MAX, INDEXES_MAX},
};

use crate::{
    Backend,
    api::Context,
    definition::Table,
    error::Result,
    expression::Projection,
    parameters::one_of,
    value::{Document, JsonWriter},
};

/// The parameter `ReturnConsumedCapacity`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    None,
    Total,
    Indexes,
}

impl Detail {
    pub fn parse(parameter: Option<&str>) -> Result<Detail> {
        Ok(match one_of(parameter, "returnConsumedCapacity", &["INDEXES", "TOTAL", "NONE"])? {
            Some("INDEXES") => Detail::Indexes,
            Some("TOTAL") => Detail::Total,
            _ => Detail::None,
        })
    }
}

/// Halves of capacity units: first for a table, then for each of its local indexes, then for each global one.
#[derive(Default, Clone, Copy)]
pub(super) struct Consumed {
    halves: [u32; 1 + INDEXES_MAX + GLOBAL_INDEXES_MAX],
    /// A call either reads or writes.
    is_write: bool,
}

impl Consumed {
    pub fn add_read(&mut self, index: Option<u8>, size: usize, consistent: bool) {
        let halves = (size.div_ceil(4096).max(1) as u32) << u8::from(consistent);
        self.halves[index.map_or(0, |index| usize::from(index) + 1)] += halves;
    }

    pub fn add_write(&mut self, units: &[u32]) {
        self.is_write = true;
        self.halves.iter_mut().zip(units).for_each(|(halves, units)| *halves += 2 * units);
    }

    pub fn add(&mut self, more: &Consumed) {
        self.is_write |= more.is_write;
        self.halves.iter_mut().zip(more.halves).for_each(|(halves, more)| *halves += more);
    }

    /// Adds what a plain request would have used. A transaction reads or writes the table twice, and its indexes once.
    pub fn add_transacted(&mut self, plain: &Consumed) {
        self.add(plain);
        self.halves[0] += plain.halves[0];
    }

    fn charge(&self, context: &Context<'_>, table: &Table) {
        let direction = if self.is_write { Direction::Write } else { Direction::Read };
        let (own, global) = self.halves.split_at(1 + table.schema.indexes.len());
        let global = global.iter().enumerate().map(|(number, halves)| (Some(number), *halves));
        let parts = [(None, own.iter().sum())].into_iter().chain(global).filter(|(_, halves)| *halves > 0);
        parts.for_each(|(global, halves)| context.charge(table, global, direction, halves));
    }

    /// Charges a call about one table, and ends its response.
    pub fn finish(&self, context: &Context<'_>, table: &Table, detail: Detail, mut json: JsonWriter) -> Bytes {
        self.charge(context, table);
        if detail != Detail::None {
            self.write(table, detail, None, json.key("ConsumedCapacity"));
        }
        json.finish()
    }

    /// With a `kind`, the sums stand under that name too.
    fn write(&self, table: &Table, detail: Detail, kind: Kind, json: &mut JsonWriter) {
        open_with_units(self.halves.iter().sum(), kind, json).key("TableName").string(table.name.as_bytes());
        if detail == Detail::Indexes {
            open_with_units(self.halves[0], kind, json.key("Table")).close(b'}');
            let (local, global) = self.halves[1..].split_at(table.schema.indexes.len());
            write_indexes(
                "LocalSecondaryIndexes",
                table.schema.indexes.iter().map(|index| &index.name).zip(local),
                kind,
                json,
            );
            write_indexes(
                "GlobalSecondaryIndexes",
                table.schema.globals.iter().map(|index| &index.name).zip(global),
                kind,
                json,
            );
        }
        json.close(b'}');
    }
}

/// What a call has used of each of its tables, in the order of their first use.
#[derive(Default)]
pub(super) struct ConsumedByTable(Vec<(Arc<Table>, Consumed)>);

impl ConsumedByTable {
    pub fn of(&mut self, table: &Arc<Table>) -> &mut Consumed {
        let at = self.0.iter().position(|(known, _)| known.id == table.id).unwrap_or_else(|| {
            self.0.push((table.clone(), Consumed::default()));
            self.0.len() - 1
        });
        &mut self.0[at].1
    }

    /// Charges the call, and ends its response.
    pub fn finish(&self, context: &Context<'_>, detail: Detail, kind: Kind, mut json: JsonWriter) -> Bytes {
        self.0.iter().for_each(|(table, sum)| sum.charge(context, table));
        if detail != Detail::None && !self.0.is_empty() {
            json.key("ConsumedCapacity").open(b'[');
            self.0.iter().for_each(|(table, sum)| sum.write(table, detail, kind, &mut json));
            json.close(b']');
        }
        json.finish()
    }
}

fn write_indexes<'a>(
    key: &'static str,
    all: impl Iterator<Item = (&'a Bytes, &'a u32)>,
    kind: Kind,
    json: &mut JsonWriter,
) {
    let mut used = all.filter(|(_, halves)| **halves > 0).peekable();
    if used.peek().is_some() {
        json.key(key).open(b'{');
        for (name, halves) in used {
            open_with_units(*halves, kind, json.name(name)).close(b'}');
        }
        json.close(b'}');
    }
}

/// `ReadCapacityUnits` or `WriteCapacityUnits`.
type Kind = Option<&'static str>;

fn open_with_units(halves: u32, kind: Kind, json: &mut JsonWriter) -> &mut JsonWriter {
    let add = |json: &mut JsonWriter, key| _ = json.key(key).plain(&format_args!("{}.{}", halves / 2, halves % 2 * 5));
    add(json.open(b'{'), "CapacityUnits");
    kind.into_iter().for_each(|kind| add(json, kind));
    json
}

/// The size of the items with one partition key. It is at most that of the table in their partition.
pub(super) struct Collection {
    key: Document,
    gigabytes_max: u64,
}

impl Collection {
    pub fn is_wanted(parameter: Option<&str>) -> Result<bool> {
        Ok(one_of(parameter, "returnItemCollectionMetrics", &["SIZE", "NONE"])? == Some("SIZE"))
    }

    /// Only tables with local indexes have these metrics. The write has happened, so a failure just leaves them out.
    pub async fn measure(backend: &dyn Backend, table: &Table, item: &Document) -> Option<Collection> {
        table.schema.indexes.first()?;
        let attribute = &table.schema.partition;
        let partition = partition_of(backend.partitions(), &attribute.payload_in(item).ok()?);
        let count = backend.request(eventual(partition, table.id, Action::Count)).await.count().ok()?;
        let key = Projection::of_attributes([&attribute.name[..]].into_iter()).apply(item);
        Some(Collection { key, gigabytes_max: (count.bytes >> 30) + 1 })
    }

    /// Adds the metrics for several items. Each comes with its table, and with the name that the call gives that.
    pub async fn write_all(backend: &dyn Backend, mut items: Vec<(&str, &Table, &Document)>, json: &mut JsonWriter) {
        items.retain(|(_, table, _)| !table.schema.indexes.is_empty());
        if items.is_empty() {
            return;
        }
        items.sort_by_key(|(name, ..)| *name);
        json.key("ItemCollectionMetrics").open(b'{');
        for same in items.chunk_by(|one, next| one.0 == next.0).collect::<Vec<_>>() {
            let mut seen = Vec::new();
            json.name(same[0].0.as_bytes()).open(b'[');
            for (_, table, item) in same {
                let key = item.root().get(&table.schema.partition.name);
                if !seen.contains(&key) {
                    let Some(collection) = Collection::measure(backend, table, item).await else { break };
                    collection.write(json);
                    seen.push(key);
                }
            }
            json.close(b']');
        }
        json.close(b'}');
    }

    pub fn write(&self, json: &mut JsonWriter) {
        json.open(b'{').key("ItemCollectionKey").document(&self.key);
        json.key("SizeEstimateRangeGB").plain(&format_args!("[0.0,{}.0]", self.gigabytes_max)).close(b'}');
    }
}
