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
    limits::READ_UNIT_BYTES,
    parameters::one_of,
    value::{Document, JsonWriter},
};

/// The parameter `ReturnConsumedCapacity`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    None,
    Total,
    Indexes,
}

impl Detail {
    pub fn name(self) -> &'static str {
        match self {
            Detail::None => "NONE",
            Detail::Total => "TOTAL",
            Detail::Indexes => "INDEXES",
        }
    }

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
    /// `index` counts the local indexes, and then the global ones. An eventually consistent read costs half.
    pub fn add_read(&mut self, index: Option<u8>, size: usize, consistent: bool) {
        let halves = (size.div_ceil(READ_UNIT_BYTES).max(1) as u32) << u8::from(consistent);
        self.halves[index.map_or(0, |index| usize::from(index) + 1)] += halves;
    }

    /// `units` are as in [`Written::units`](crate::program::Written::units).
    pub fn add_write(&mut self, units: &[u32]) {
        self.is_write = true;
        for (halves, units) in self.halves.iter_mut().zip(units) {
            *halves += 2 * units;
        }
    }

    pub fn add(&mut self, more: &Consumed) {
        self.is_write |= more.is_write;
        for (halves, more) in self.halves.iter_mut().zip(more.halves) {
            *halves += more;
        }
    }

    /// Adds what a plain request would have used. A transaction reads or writes the table twice, and its indexes once.
    pub fn add_transacted(&mut self, plain: &Consumed) {
        self.add(plain);
        self.halves[0] += plain.halves[0];
    }

    fn charge(&self, context: &Context<'_>, table: &Table) {
        let direction = if self.is_write { Direction::Write } else { Direction::Read };
        // Local indexes use the capacity of their table.
        let (of_table, of_globals) = self.halves.split_at(1 + table.schema.indexes.len());
        let table_halves = of_table.iter().sum();
        if table_halves > 0 {
            context.charge(table, None, direction, table_halves);
        }
        for (number, &halves) in of_globals.iter().enumerate() {
            if halves > 0 {
                context.charge(table, Some(number), direction, halves);
            }
        }
    }

    /// Charges a call about one table, and ends its response.
    pub fn finish(&self, context: &Context<'_>, table: &Table, detail: Detail, mut json: JsonWriter) -> Bytes {
        self.charge(context, table);
        if detail != Detail::None {
            self.write(table, detail, None, json.key("ConsumedCapacity"));
        }
        json.finish()
    }

    /// Writes one `ConsumedCapacity`.
    fn write(&self, table: &Table, detail: Detail, units_key: UnitsKey, json: &mut JsonWriter) {
        open_with_units(self.halves.iter().sum(), units_key, json).key("TableName").string(table.name.as_bytes());
        if detail == Detail::Indexes {
            open_with_units(self.halves[0], units_key, json.key("Table")).close(b'}');
            let (local, global) = self.halves[1..].split_at(table.schema.indexes.len());
            let local = table.schema.indexes.iter().map(|index| &index.name).zip(local);
            let global = table.schema.globals.iter().map(|index| &index.name).zip(global);
            write_indexes("LocalSecondaryIndexes", local, units_key, json);
            write_indexes("GlobalSecondaryIndexes", global, units_key, json);
        }
        json.close(b'}');
    }
}

/// What a call has used of each of its tables, in the order of their first use.
#[derive(Default)]
pub(super) struct ConsumedByTable(Vec<(Arc<Table>, Consumed)>);

impl ConsumedByTable {
    pub fn of(&mut self, table: &Arc<Table>) -> &mut Consumed {
        let index = self.0.iter().position(|(known, _)| known.id == table.id).unwrap_or_else(|| {
            self.0.push((table.clone(), Consumed::default()));
            self.0.len() - 1
        });
        &mut self.0[index].1
    }

    /// Charges the call, and ends its response.
    pub fn finish(&self, context: &Context<'_>, detail: Detail, units_key: UnitsKey, mut json: JsonWriter) -> Bytes {
        for (table, consumed) in &self.0 {
            consumed.charge(context, table);
        }
        if detail != Detail::None && !self.0.is_empty() {
            json.key("ConsumedCapacity").open(b'[');
            for (table, consumed) in &self.0 {
                consumed.write(table, detail, units_key, &mut json);
            }
            json.close(b']');
        }
        json.finish()
    }
}

fn write_indexes<'a>(
    key: &'static str,
    all: impl Iterator<Item = (&'a Bytes, &'a u32)>,
    units_key: UnitsKey,
    json: &mut JsonWriter,
) {
    let mut used = all.filter(|(_, halves)| **halves > 0).peekable();
    if used.peek().is_some() {
        json.key(key).open(b'{');
        for (name, halves) in used {
            open_with_units(*halves, units_key, json.name(name)).close(b'}');
        }
        json.close(b'}');
    }
}

/// `ReadCapacityUnits` or `WriteCapacityUnits`, under which a transaction's response repeats each sum.
type UnitsKey = Option<&'static str>;

/// Opens an object, and writes these units into it.
fn open_with_units(halves: u32, units_key: UnitsKey, json: &mut JsonWriter) -> &mut JsonWriter {
    json.open(b'{');
    for key in std::iter::once("CapacityUnits").chain(units_key) {
        json.key(key).plain(&format_args!("{}.{}", halves / 2, halves % 2 * 5));
    }
    json
}

/// An *item collection*: the items with one partition key. Its size is only estimated, as at most that of the table in
/// their partition.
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
        if table.schema.indexes.is_empty() {
            return None;
        }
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
        for of_table in items.chunk_by(|one, next| one.0 == next.0).collect::<Vec<_>>() {
            let mut seen = Vec::new();
            json.name(of_table[0].0.as_bytes()).open(b'[');
            for (_, table, item) in of_table {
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
