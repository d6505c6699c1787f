//! What `Query`, `Scan` and `SELECT` share: filter, projection, and where a page ends.
//!
//! The operation fetches items in their order, and gives them to a [`Page`] until that is full. The page writes the
//! response as it goes, and counts the capacity units.

use bytes::Bytes;
use dynamo_admission::{Demand, Direction};
use dynamo_item::{Item, Key, PageSize, TableId};
use dynamo_policy::Action;
use dynamo_table_layer::backend::Backend;

use super::{
    capacity::{Consumed, Detail},
    global::GlobalRead,
    input::{Clauses, Input},
};
use crate::{
    access::{ItemAccess, Keys, Shown},
    api::{Context, PageReport},
    definition::Table,
    error::{ApiError, Result, ensure, refuse},
    expression::{Condition, Placeholders, Projection},
    limits::Need,
    parameters::{check_name, one_of},
    partiql::Columns,
    schema::{Index, MISMATCH},
    value::{Document, JsonWriter},
};

/// A page ends with the item that reaches this size, before the filter.
const SIZE_MAX: usize = 1 << 20;
/// Or this many bytes of JSON, which only tiny values reach first.
const JSON_BYTES_MAX: usize = 3 << 20;
/// Items in one response of a partition. A page of tiny items takes several.
const FETCH_MAX: usize = 4096;
/// Stored items are larger than DynamoDB counts. Without this margin, a page would end with many small requests.
const FETCH_MARGIN_BYTES: usize = 32 << 10;
/// A filter can take a second for a page. Other calls get the thread after this time.
const YIELD_AFTER_MS: u64 = 4;
pub(super) const WRONG_START: &str = "The provided starting key is invalid: ";

/// What a read returns of the items that it finds.
pub(super) struct Selection {
    pub filter: Condition,
    pub projection: Option<Projection>,
    /// A statement has these instead of a projection.
    pub columns: Option<Columns>,
    pub only_counts: bool,
    /// Whether an index also shows the attributes that it does not project.
    pub all_attributes: bool,
    /// The most items to read, before the filter.
    pub limit: usize,
    pub consistent: bool,
    pub detail: Detail,
}

impl Selection {
    /// The input has passed [`Input::check_limit`].
    pub fn parse<'a>(
        input: &'a Input,
        legacy_filter: Option<&Clauses>,
        placeholders: &mut Placeholders<'a>,
    ) -> Result<Self> {
        let choices = ["SPECIFIC_ATTRIBUTES", "COUNT", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES"];
        let select = one_of(input.select.as_deref(), "select", &choices)?;
        if let Some(name) = &input.index_name {
            check_name(name, "indexName")?;
        }
        let filter = match &input.filter_expression {
            Some(text) => placeholders.condition("FilterExpression", text)?,
            None => input.legacy_condition(legacy_filter)?,
        };
        let projection = input.projection(placeholders)?;
        check_select(select, input).map_err(ApiError::detected)?;
        Ok(Selection {
            filter,
            projection,
            columns: None,
            only_counts: select == Some("COUNT"),
            all_attributes: select == Some("ALL_ATTRIBUTES"),
            limit: input.limit.map_or(usize::MAX, |limit| limit as usize),
            consistent: input.is_consistent(),
            detail: Detail::parse(input.return_consumed_capacity.as_deref())?,
        })
    }

    /// What the policies judge of a `Query` or a `Scan`.
    pub fn access<'a>(&'a self, action: Action, index: Option<&'a str>, keys: Keys<'a>) -> ItemAccess<'a> {
        let shown = match &self.projection {
            Some(projection) => Shown::Projection(projection),
            None if self.only_counts => Shown::Count,
            None if index.is_some() && !self.all_attributes => Shown::Entries,
            None => Shown::Items,
        };
        ItemAccess { index, condition: Some(&self.filter), shown, ..ItemAccess::new(action, keys, self.detail) }
    }

    /// The attributes that it returns by name.
    pub fn attributes(&self) -> impl Iterator<Item = &[u8]> {
        let projected = self.projection.iter().flat_map(Projection::attributes);
        let in_columns = self.columns.iter().flat_map(Columns::attributes);
        projected.chain(in_columns)
    }
}

/// Refuses a `Select` that does not fit the projection or the index.
fn check_select(select: Option<&str>, input: &Input) -> Result<()> {
    let expression = input.projection_expression.as_ref().map(|_| "ProjectionExpression");
    match (select, expression.or(input.attributes_to_get.as_ref().map(|_| "AttributesToGet"))) {
        (Some("SPECIFIC_ATTRIBUTES"), None) => {
            refuse!("Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES")
        }
        (Some("SPECIFIC_ATTRIBUTES"), Some(_)) => Ok(()),
        (Some("COUNT"), Some(given)) => refuse!("Cannot specify the {given} when choosing to get only the Count"),
        (Some(select), Some(given)) => refuse!("Cannot specify the {given} when choosing to get {select}"),
        (Some("ALL_PROJECTED_ATTRIBUTES"), None) if input.index_name.is_none() => {
            refuse!("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName")
        }
        _ => Ok(()),
    }
}

/// A response that is being filled.
pub(super) struct Page<'a> {
    pub table: &'a Table,
    /// Set for a local index. The items are then those of the table.
    pub index: Option<&'a Index>,
    pub index_number: Option<u8>,
    /// Set for a global index. The items are then its entries.
    pub global: Option<GlobalRead<'a>>,
    selection: &'a Selection,
    json: JsonWriter,
    /// The items before the filter.
    scanned: usize,
    /// The items that have passed it.
    matched: usize,
    /// The size of the whole items that were read.
    read_size: usize,
    /// The same since the last [`Page::charge`], and of an index only what it projects.
    charged_size: usize,
    consumed: Consumed,
    /// The item that has filled the page.
    last: Option<Document>,
    /// The time that the items have taken.
    busy_ms: u64,
    /// How much of it had passed when the page last let other work run.
    yielded_at_ms: u64,
}

impl<'a> Page<'a> {
    pub fn new(table: &'a Table, index_name: Option<&str>, selection: &'a Selection) -> Result<Self> {
        let is_named = |index: &Index| index_name.is_some_and(|name| index.name == name);
        let (index_number, index) = (0..).zip(&table.schema.indexes).find(|(_, index)| is_named(index)).unzip();
        let global = match index_name {
            Some(name) if index.is_none() => Some(GlobalRead::new(table, name, selection)?),
            _ => None,
        };
        let mut json = JsonWriter::object();
        if !selection.only_counts {
            json.key("Items").open(b'[');
        }
        Ok(Page {
            table,
            index,
            index_number,
            global,
            selection,
            json,
            scanned: 0,
            matched: 0,
            read_size: 0,
            charged_size: 0,
            consumed: Consumed::default(),
            last: None,
            busy_ms: 0,
            yielded_at_ms: 0,
        })
    }

    /// Reserves the units of a page. Call it before the first request.
    pub fn take_units(&self, context: &Context<'_>) -> Result<()> {
        // A call that fails is reported with its index, too.
        context.report.lock().page = Some(PageReport { index: self.index_name(), ..PageReport::default() });
        let global = self.global.map(|global| global.consumer.index);
        context.reserve_units(&[Need { table: self.table, global, direction: Direction::Read, demand: Demand::Page }])
    }

    fn index_name(&self) -> Option<Bytes> {
        self.index.map(|index| &index.name).or(self.global.map(|global| &global.index.name)).cloned()
    }

    /// The table that has the items to read.
    pub fn source(&self) -> TableId {
        self.global.map_or(self.table.id, |global| global.consumer.id)
    }

    /// The attributes of `LastEvaluatedKey`.
    fn key_names(&self) -> impl Iterator<Item = &[u8]> {
        let in_index = self.global.iter().flat_map(|global| global.index.key_attributes());
        let in_index = in_index.chain(self.index.map(|index| &index.sort));
        self.table.schema.key_attributes().chain(in_index).map(|part| &part.name[..])
    }

    /// The key in `ExclusiveStartKey`, as [`Page::source`] has it.
    pub fn start_key(&self, start: &Document) -> Result<Key> {
        let has_only_keys = start.root().entries().all(|(name, _)| self.key_names().any(|known| known == name));
        if let Some(global) = self.global {
            return match global.index.entry_key(&self.table.schema, start) {
                Some(key) if has_only_keys => Ok(key),
                _ => refuse!("The provided starting key is invalid"),
            };
        }
        ensure!(has_only_keys, "{WRONG_START}{MISMATCH}");
        self.table.schema.key_in(start).map_err(|error| error.prefixed(WRONG_START))
    }

    pub fn is_consistent(&self) -> bool {
        self.selection.consistent
    }

    pub fn is_full(&self) -> bool {
        self.last.is_some()
    }

    /// How much to ask a partition for.
    pub fn room(&self) -> PageSize {
        let items = (self.selection.limit - self.scanned).min(FETCH_MAX) as u32;
        PageSize { items, bytes: (SIZE_MAX.saturating_sub(self.read_size) + FETCH_MARGIN_BYTES) as u32 }
    }

    /// Takes items until the page is full.
    pub async fn extend(&mut self, items: Vec<(Key, Item)>, backend: &dyn Backend) -> Result<()> {
        let Selection { filter, projection, columns, only_counts, .. } = self.selection;
        if filter.0.is_empty() && projection.is_none() && columns.is_none() && !only_counts {
            // Base64 and the names of types add about half.
            self.json.reserve(items.iter().map(|(_, item)| item.value.len()).sum::<usize>() * 3 / 2);
        }
        let mut before_ms = backend.now_ms();
        for (_, item) in items {
            let item = Document::open(item.value)?;
            self.read_size += item.size();
            if let Some(index) = self.index {
                // A scan of a local index also meets items that are not in it.
                if let Some(entry) = index.entry(&item) {
                    self.evaluate(&item, &entry)?;
                }
            } else {
                self.evaluate(&item, &item)?;
            }
            let now_ms = backend.now_ms();
            self.busy_ms += now_ms - before_ms;
            before_ms = now_ms;

            let is_large = self.read_size >= SIZE_MAX || self.json.written_bytes() >= JSON_BYTES_MAX;
            if is_large || self.scanned == self.selection.limit {
                self.last = Some(item);
                break;
            }
            if self.busy_ms >= self.yielded_at_ms + YIELD_AFTER_MS {
                backend.sleep(0).await;
                self.yielded_at_ms = self.busy_ms;
                before_ms = backend.now_ms();
            }
        }
        Ok(())
    }

    /// Counts an item, and writes it if it passes the filter. `entry` is what the index has of it.
    fn evaluate(&mut self, item: &Document, entry: &Document) -> Result<()> {
        self.scanned += 1;
        self.charged_size += entry.size();
        if !self.selection.filter.holds(item) {
            return Ok(());
        }
        self.matched += 1;
        if let Some(projection) = &self.selection.projection {
            self.json.document(&projection.apply(item));
        } else if let Some(columns) = &self.selection.columns {
            self.json.document(&columns.apply(item)?);
        } else if !self.selection.only_counts {
            self.json.document(if self.selection.all_attributes { item } else { entry });
        }
        Ok(())
    }

    /// The response of a `Query` or a `Scan`.
    pub fn finish(self, context: &Context<'_>) -> Bytes {
        let matched = self.matched;
        let scanned = self.scanned;
        self.finish_with(context, |json, last_key| {
            json.key("Count").plain(&matched).key("ScannedCount").plain(&scanned);
            if let Some(key) = last_key {
                json.key("LastEvaluatedKey").document(&key);
            }
        })
    }

    /// `add` writes what follows the items. It gets the last key of a full page.
    pub fn finish_with(mut self, context: &Context<'_>, add: impl FnOnce(&mut JsonWriter, Option<Document>)) -> Bytes {
        if !self.selection.only_counts {
            self.json.close(b']');
        }
        let last_key = self.last.as_ref().map(|last| Projection::of_attributes(self.key_names()).apply(last));
        add(&mut self.json, last_key);
        self.charge();

        // Without a filter, the bytes tell the work. The time would only add what other processes have taken.
        let filter_ms = if self.selection.filter.0.is_empty() { 0 } else { self.busy_ms };
        let report = PageReport { index: self.index_name(), scanned: Some(self.scanned), filter_ms };
        context.report.lock().page = Some(report);
        self.consumed.finish(context, self.table, self.selection.detail, self.json)
    }

    /// Counts what has been read as one `Query` or `Scan`.
    pub fn charge(&mut self) {
        let global = self.global.map(|global| (self.table.schema.indexes.len() + global.consumer.index) as u8);
        let size = std::mem::take(&mut self.charged_size);
        self.consumed.add_read(global.or(self.index_number), size, self.selection.consistent);
    }
}
