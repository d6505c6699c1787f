//! `Query`: a key condition is one range of bytes in one partition.
//!
//! An item's *order* is the bytes by which it sorts under its partition key: its sort key, or its key in an index.

use bytes::Bytes;
use dynamo_item::{Action, Item, Key, PageSize, Query, Request, TableId, partition_of};
use dynamo_table_layer::{backend::ResponseExt, transactions::request_past_locks};
use futures_util::{StreamExt, stream};

use super::{
    global::GlobalRead,
    input::Input,
    page::{Page, Selection, WRONG_START},
};
use crate::{
    access::Keys,
    api::Context,
    error::{ApiError, INVALID, Result, ensure, refuse},
    expression::{Condition, KeyTest, Operand, Operator, Step, legacy},
    parameters::check_all,
    schema::{KeyAttribute, escaped, index_order},
    value::{Document, text},
};

pub(super) const UNSUPPORTED: &str = "Query key condition not supported";
/// Of several ranges, this many are begun at once, each up to the item that reaches [`AHEAD_BYTES`].
const RANGES_AHEAD: usize = 8;
const AHEAD_BYTES: u32 = 32 << 10;

pub(crate) async fn query(context: &mut Context<'_>) -> Result<Bytes> {
    let input: Input = context.input()?;
    check_all([input.check_limit(), input.check_has_name()])?;
    let (selection, key_condition) = parse_expressions(&input)?;
    let tests = key_tests(&key_condition, input.key_condition_expression.is_some())?;
    let access = selection.access(dynamo_policy::Action::Query, input.index_name.as_deref(), Keys::Tested(&tests));
    let table = context.table(input.table_name.as_deref(), [access]).await?;
    let mut page = Page::new(&table, input.index_name.as_deref(), &selection)?;
    let backward = input.scan_index_forward == Some(false);
    let mut range = range(&tests, &page, backward)?;
    check_filter(&selection.filter, &page)?;
    if let Some(start) = &input.exclusive_start_key {
        let has_sort_test = tests.len() > page.global.map_or(1, |global| global.index.partition.len());
        resume_after(start, &page, has_sort_test, &mut range)?;
    }

    page.take_units(context)?;
    read_range(context, range, &mut page).await?;
    Ok(page.finish(context))
}

/// Reads until the range ends or the page is full.
async fn read_range(context: &Context<'_>, range: Query, page: &mut Page<'_>) -> Result<()> {
    let reader = RangeReader::new(context, page);
    let first = reader.begin(Query { size: page.room(), ..range }).await?;
    reader.finish(first, page).await
}

/// As [`read_range`], for several in their order. It fetches the beginnings of the next ones meanwhile.
pub(super) async fn read_ranges(context: &Context<'_>, mut ranges: Vec<Query>, page: &mut Page<'_>) -> Result<()> {
    if ranges.len() == 1 {
        return read_range(context, ranges.remove(0), page).await;
    }
    let reader = RangeReader::new(context, page);
    let size = PageSize { bytes: AHEAD_BYTES, ..page.room() };
    let begin = move |range| reader.begin(Query { size, ..range });
    let mut beginnings = stream::iter(ranges).map(begin).buffered(RANGES_AHEAD).enumerate().boxed();
    while !page.is_full()
        && let Some((index, first)) = beginnings.next().await
    {
        // Each range is charged as a `Query` of its own.
        if index > 0 {
            page.charge();
        }
        reader.finish(first?, page).await?;
    }
    Ok(())
}

/// Fetches the items of ranges for one page.
#[derive(Clone, Copy)]
struct RangeReader<'a> {
    context: &'a Context<'a>,
    global: Option<GlobalRead<'a>>,
    table: TableId,
    consistent: bool,
}

/// Items from the beginning of a range.
struct Fetched {
    items: Vec<(Key, Item)>,
    /// What is left of the range.
    rest: Option<Query>,
}

impl<'a> RangeReader<'a> {
    fn new(context: &'a Context<'a>, page: &Page<'a>) -> Self {
        RangeReader { context, global: page.global, table: page.source(), consistent: page.is_consistent() }
    }

    /// The first fetch of a range. A global index first gets the writes that the read should see.
    async fn begin(self, range: Query) -> Result<Fetched> {
        if let Some(global) = self.global {
            global.catch_up(self.context, Some(&range.partition_key)).await;
        }
        self.fetch(range).await
    }

    async fn fetch(self, mut range: Query) -> Result<Fetched> {
        if is_empty(&range) {
            return Ok(Fetched { items: Vec::new(), rest: None });
        }
        let backend = self.context.backend;
        let action = Action::Query(range.clone());
        let partition = partition_of(backend.partitions(), &range.partition_key);
        let request = Request { partition, table: self.table, consistent: self.consistent, action };
        let (items, end) = request_past_locks(backend, request).await.page()?;
        match items.last() {
            Some((key, item)) if !end => {
                skip_past(&order_of(key, item, range.index)?, &mut range);
                Ok(Fetched { items, rest: Some(range) })
            }
            _ => Ok(Fetched { items, rest: None }),
        }
    }

    /// Gives the page what was fetched, and fetches more until the range ends or the page is full.
    async fn finish(self, mut fetched: Fetched, page: &mut Page<'_>) -> Result<()> {
        loop {
            page.extend(fetched.items, self.context.backend).await?;
            match fetched.rest {
                Some(range) if !page.is_full() => fetched = self.fetch(Query { size: page.room(), ..range }).await?,
                _ => return Ok(()),
            }
        }
    }
}

/// The selection and the key condition.
fn parse_expressions(input: &Input) -> Result<(Selection, Condition)> {
    let mut placeholders = input.placeholders()?;
    let selection = Selection::parse(input, input.query_filter.as_ref(), &mut placeholders)?;
    let key_condition = match (&input.key_condition_expression, &input.key_conditions) {
        (Some(text), _) => placeholders.condition("KeyConditionExpression", text)?,
        (None, Some(clauses)) => legacy::condition(clauses, None)?,
        _ => refuse!("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request."),
    };
    placeholders.finish()?;
    Ok((selection, key_condition))
}

/// The tests of a key condition. They may only be joined by `AND`, and each attribute may have one.
fn key_tests(condition: &Condition, is_expression: bool) -> Result<Vec<KeyTest<'_>>> {
    let mut tests: Vec<KeyTest<'_>> = Vec::with_capacity(2);
    for step in &condition.0 {
        if let Some(name) = forbidden_operator(step) {
            ensure!(is_expression, "Attempted conditional constraint is not an indexable operation");
            refuse!("Invalid operator used in KeyConditionExpression: {name}");
        }
        let Step::Test { operator, operands } = step else { continue };
        let test = key_test(*operator, operands)?;
        let is_new = tests.iter().all(|other| other.attribute != test.attribute);
        ensure!(is_new, "KeyConditionExpressions must only contain one condition per key");
        tests.push(test);
    }
    Ok(tests)
}

fn forbidden_operator(step: &Step) -> Option<&'static str> {
    match step {
        Step::Or => Some("OR"),
        Step::Not => Some("NOT"),
        Step::Test { operator: Operator::NotEqual, .. } => Some("<>"),
        Step::Test { operator: Operator::In, .. } => Some("IN"),
        Step::Test { operator: Operator::Exists, .. } => Some("attribute_exists"),
        Step::Test { operator: Operator::NotExists, .. } => Some("attribute_not_exists"),
        Step::Test { operator: Operator::HasType, .. } => Some("attribute_type"),
        Step::Test { operator: Operator::Contains, .. } => Some("contains"),
        Step::And | Step::Test { .. } => None,
    }
}

fn key_test(operator: Operator, operands: &[Operand]) -> Result<KeyTest<'_>> {
    let is_nested = operands.iter().any(|operand| matches!(operand, Operand::Path(path) if path.0.len() > 1));
    ensure!(!is_nested, "KeyConditionExpressions cannot have conditions on nested attributes");
    KeyTest::new(operator, operands).ok_or_else(|| ApiError::validation(UNSUPPORTED))
}

pub(super) fn sort_attribute<'a>(page: &Page<'a>) -> Option<&'a KeyAttribute> {
    page.index.map(|index| &index.sort).or(page.table.schema.sort.as_ref())
}

/// The range of the page's table or index in which all tests hold.
pub(super) fn range(tests: &[KeyTest<'_>], page: &Page<'_>, backward: bool) -> Result<Query> {
    if let Some(global) = page.global {
        return global.range(tests, backward, page.room());
    }
    let test_of = |attribute: &KeyAttribute| {
        let Some(test) = tests.iter().find(|test| test.attribute == attribute.name) else {
            refuse!("Query condition missed key schema element: {}", text(&attribute.name));
        };
        ensure!(test.low.kind == attribute.kind, "{INVALID} Condition parameter type does not match schema type");
        Ok(test)
    };

    let partition = test_of(&page.table.schema.partition)?;
    ensure!(partition.operator == Operator::Equal, "{UNSUPPORTED}");
    let partition_key = partition.low.payload.clone();
    page.table.schema.partition.check_partition_key(&partition_key)?;

    let (from, until) = match (tests.len(), sort_attribute(page)) {
        (1, _) => (Bytes::new(), None),
        (2, Some(sort)) => {
            let test = test_of(sort)?;
            sort.check_sort_key(&test.low.payload)?;
            sort.check_sort_key(&test.high.payload)?;
            bounds(test, page.index.is_some())?
        }
        _ => refuse!("{UNSUPPORTED}"),
    };
    Ok(Query { partition_key, index: page.index_number, from, until, backward, size: page.room() })
}

/// The orders for which a test holds: the lower bound, which is included, and the upper one, which is not.
pub(super) fn bounds(test: &KeyTest<'_>, in_index: bool) -> Result<(Bytes, Option<Bytes>)> {
    // In an index, the escaped value is followed by 00 00 and the item's key. So 00 01 comes after all its items.
    let (first, after_last): (Bytes, Bytes) = if in_index {
        (escaped(&test.low.payload).into(), [&escaped(&test.high.payload)[..], &[0, 1]].concat().into())
    } else {
        (test.low.payload.clone(), successor(&test.high.payload))
    };
    Ok(match test.operator {
        Operator::Equal | Operator::Between => (first, Some(after_last)),
        Operator::Less => (Bytes::new(), Some(first)),
        Operator::LessOrEqual => (Bytes::new(), Some(after_last)),
        Operator::Greater => (after_last, None),
        Operator::GreaterOrEqual => (first, None),
        Operator::BeginsWith => {
            // The first order without the prefix: its last byte below 0xff, plus one.
            let raised = first.iter().rposition(|byte| *byte != 0xff);
            let until = raised.map(|index| [&first[..index], &[first[index] + 1]].concat().into());
            (first, until)
        }
        _ => refuse!("{UNSUPPORTED}"),
    })
}

pub(super) fn is_empty(range: &Query) -> bool {
    range.until.as_ref().is_some_and(|until| range.from >= until)
}

/// The lowest order after this one.
fn successor(order: &[u8]) -> Bytes {
    [order, &[0]].concat().into()
}

/// Refuses a filter about an attribute of the key that the query uses.
fn check_filter(filter: &Condition, page: &Page<'_>) -> Result<()> {
    let check = |key: &KeyAttribute| {
        ensure!(
            filter.paths().all(|path| path.attribute() != key.name),
            "Filter Expression can only contain non-primary key attributes: Primary key attribute: {}",
            text(&key.name)
        );
        Ok(())
    };
    let Some(global) = page.global else {
        check(&page.table.schema.partition)?;
        return sort_attribute(page).map_or(Ok(()), check);
    };
    for key in global.index.key_attributes() {
        check(key)?;
    }
    global.check_filter(filter)
}

/// Where a start key stands. The sort key is its order in the table or the index.
pub(super) fn start_position(start: &Document, page: &Page<'_>) -> Result<Key> {
    let mut key = page.start_key(start)?;
    if let Some(index) = page.index {
        let payload = index.sort.payload_in(start).map_err(|error| error.prefixed(WRONG_START))?;
        key.sort_key = index_order(&payload, &key.sort_key);
    }
    Ok(key)
}

/// Shortens the range to what follows `ExclusiveStartKey`, which must lie in it.
fn resume_after(start: &Document, page: &Page<'_>, has_sort_test: bool, range: &mut Query) -> Result<()> {
    let Key { partition_key, sort_key: order } = start_position(start, page)?;
    let is_inside = range.from <= order && range.until.as_ref().is_none_or(|until| order < until);
    ensure!(is_inside, "The provided starting key does not match the range key predicate");
    if partition_key != range.partition_key {
        ensure!(!has_sort_test, "The query can return at most one row and cannot be restarted");
        refuse!("The provided starting key is outside query boundaries based on provided conditions");
    }
    skip_past(&order, range);
    Ok(())
}

fn order_of(key: &Key, item: &Item, index: Option<u8>) -> Result<Bytes> {
    let Some(index) = index else { return Ok(key.sort_key.clone()) };
    let index_key = item.index_keys.iter().find(|index_key| index_key.index == index);
    index_key.map(|index_key| index_key.order.clone()).ok_or_else(ApiError::strange_response)
}

/// Shortens the range to what comes after this order, in the direction of reading.
pub(super) fn skip_past(order: &Bytes, range: &mut Query) {
    if range.backward {
        range.until = range.until.take().into_iter().chain([order.clone()]).min();
    } else {
        range.from = successor(order).max(range.from.clone());
    }
}
