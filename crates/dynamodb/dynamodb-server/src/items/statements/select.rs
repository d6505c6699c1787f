//! A `SELECT` is a `Query` for each range of keys that its `WHERE` clause allows. If the clause leaves the partition
//! key open, it is a `Scan`. Either way the whole clause is the filter.

use std::cmp::Ordering;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_item::{Query, codec::Codec};

use super::StatementInput;
use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, Result, ensure},
    expression::{Condition, Operator, Step},
    items::{
        capacity::Detail,
        page::{Page, Selection},
        query::{is_empty, range, read_ranges, skip_past, sort_attribute, start_position},
        scan::read_partitions,
        transact::hash_of,
    },
    partiql::{
        OrderTerm, Statement, Verb,
        keys::{Branch, branches, check_type},
    },
    schema::KeyAttribute,
    value::{Document, text},
};

pub(super) async fn select(
    context: &Context<'_>,
    table: &Table,
    statement: Statement,
    input: &StatementInput,
    detail: Detail,
) -> Result<Bytes> {
    let Statement { index, condition: filter, verb: Verb::Select { columns, order }, .. } = statement else {
        unreachable!("the caller has checked the verb");
    };
    check_index(table, index.as_deref(), input.is_consistent())?;
    let selection = Selection {
        filter,
        projection: None,
        columns,
        only_counts: false,
        all_attributes: false,
        limit: input.limit.map_or(usize::MAX, |limit| limit as usize),
        consistent: input.is_consistent(),
        detail,
    };

    let mut page = Page::new(table, index.as_deref(), &selection)?;
    let plan = Plan::new(&selection.filter, &order, &page)?;
    let start = input.next_token.as_deref().map(|token| read_token(token, input)).transpose()?;
    let is_one_item = index.is_none() && plan.as_ref().is_some_and(|plan| plan.has_one_key);

    page.take_units(context)?;
    match plan {
        Some(plan) => plan.read(context, start.as_ref(), &mut page).await?,
        None => read_partitions(context, 0..context.backend.partitions().get(), start.as_ref(), &mut page).await?,
    }
    Ok(page.finish_with(context, |json, last_key| {
        // DynamoDB reads one item as `GetItem` does, so no page follows even if it has reached the limit.
        if let Some(key) = last_key
            && !is_one_item
        {
            let token = [&fingerprint(input), &key.bytes()[..]].concat();
            json.key("NextToken").string(STANDARD.encode(token).as_bytes());
            json.key("LastEvaluatedKey").document(&key);
        }
    }))
}

/// The refusals that DynamoDB words differently for a statement.
fn check_index(table: &Table, name: Option<&str>, is_consistent: bool) -> Result<()> {
    let Some(name) = name else { return Ok(()) };
    if table.schema.indexes.iter().any(|local| local.name == name) {
        return Ok(());
    }
    let global = table.schema.globals.iter().find(|global| global.name == name);
    let global = global.ok_or_else(|| ApiError::validation("The table does not have the specified index"))?;
    ensure!(
        global.partition.len() == 1 && global.sort.len() <= 1,
        "PartiQL statements cannot be executed on tables with multi-attribute HASH keys or multi-attribute RANGE keys."
    );
    ensure!(!is_consistent, "Strongly consistent read is not supported on Global Secondary Indexes");
    Ok(())
}

/// A `NextToken` begins with this hash of its statement. The last key follows. It holds no state of a node.
fn fingerprint(input: &StatementInput) -> [u8; 16] {
    let mut request = Vec::new();
    Bytes::copy_from_slice(input.text().as_bytes()).put(&mut request);
    for value in input.values().unwrap_or_default() {
        value.put(&mut request);
    }
    hash_of(&request).to_be_bytes()
}

/// The last key in a `NextToken`.
fn read_token(token: &str, input: &StatementInput) -> Result<Document> {
    let bytes = STANDARD.decode(token).unwrap_or_default();
    let parts =
        bytes.split_first_chunk().and_then(|(hash, key)| Some((hash, Document::open(key.to_vec().into()).ok()?)));
    let (hash, key) = parts.ok_or_else(|| ApiError::validation("Invalid NextToken"))?;
    ensure!(*hash == fingerprint(input), "NextToken does not match request");
    Ok(key)
}

/// Ranges that share no key, in the order of reading.
struct Plan {
    ranges: Vec<Query>,
    /// Whether the highest partition key comes first.
    is_descending: bool,
    /// Whether the statement names one value for each attribute of the key.
    has_one_key: bool,
}

impl Plan {
    /// `None` if the statement needs a scan.
    fn new(condition: &Condition, order: &[OrderTerm], page: &Page<'_>) -> Result<Option<Plan>> {
        let (partition, sort) = match page.global {
            Some(global) => (&global.index.partition[0], global.index.sort.first()),
            None => (&page.table.schema.partition, sort_attribute(page)),
        };
        for OrderTerm { attribute, .. } in order {
            let is_key = [Some(partition), sort].iter().flatten().any(|key| key.name == attribute);
            ensure!(is_key, "Attribute {} in ORDER BY clause must be part of the primary key", text(attribute));
        }
        let is_descending =
            |key: &KeyAttribute| order.iter().find(|term| term.attribute == key.name).map(|term| term.is_descending);
        // DynamoDB reads backward if the clause names only the partition key.
        let backward = !order.is_empty() && sort.and_then(is_descending) != Some(false);

        let branches = branches(condition, partition, sort)?;
        let mut ranges = Vec::new();
        for branch in &branches {
            let Some(range) = range_of(branch, partition, sort, page, backward)? else {
                let needs = "Must have at least one non-optional hash key condition in WHERE clause";
                ensure!(order.is_empty(), "{needs} when using ORDER BY clause.");
                return Ok(None);
            };
            ranges.push(range);
        }

        let has_several_keys = ranges.iter().any(|range| range.partition_key != ranges[0].partition_key);
        let (mut ranges, have_overlapped) = join_overlapping(ranges);
        ensure!(
            !have_overlapped || branches.iter().any(|branch| branch.may_overlap),
            "Overlapping conditions with range keys are not supported in where clause"
        );
        ensure!(
            !has_several_keys || order.is_empty() || is_descending(partition).is_some(),
            "Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause."
        );
        let has_or = condition.0.iter().any(|step| matches!(step, Step::Or));
        if let Some(global) = page.global
            && !has_or
        {
            global.check_filter(condition)?;
        }

        let is_descending = is_descending(partition) == Some(true);
        ranges.sort_by(|one, other| {
            directed(one.partition_key.cmp(&other.partition_key), is_descending)
                .then(directed(one.from.cmp(&other.from), backward))
        });
        let has_one_key = match &branches[..] {
            [branch] => sort.is_none() || branch.sort.iter().any(|test| test.operator == Operator::Equal),
            _ => false,
        };
        Ok(Some(Plan { ranges, is_descending, has_one_key }))
    }

    async fn read(mut self, context: &Context<'_>, start: Option<&Document>, page: &mut Page<'_>) -> Result<()> {
        if let Some(start) = start {
            // Drops what the earlier pages have read.
            let start = start_position(start, page)?;
            self.ranges.retain_mut(|range| {
                let order = directed(range.partition_key.cmp(&start.partition_key), self.is_descending);
                if order.is_eq() {
                    skip_past(&start.sort_key, range);
                }
                order.is_ge() && !is_empty(range)
            });
        }
        read_ranges(context, self.ranges, page).await
    }
}

fn directed(order: Ordering, is_reversed: bool) -> Ordering {
    if is_reversed { order.reverse() } else { order }
}

/// The range in which all tests of a branch hold. `None` if the branch leaves the partition key open.
fn range_of(
    branch: &Branch<'_>,
    partition: &KeyAttribute,
    sort: Option<&KeyAttribute>,
    page: &Page<'_>,
    backward: bool,
) -> Result<Option<Query>> {
    let Some(equality) = branch.partition else { return Ok(None) };
    check_type(partition, equality.low.kind)?;
    let mut whole = range(&[equality], page, backward)?;
    let Some(sort) = sort else { return Ok(Some(whole)) };
    for test in &branch.sort {
        check_type(sort, test.low.kind)?;
        let Query { from, until, .. } = range(&[equality, *test], page, backward)?;
        whole.from = whole.from.max(from);
        // A missing bound is no limit.
        whole.until = whole.until.into_iter().chain(until).min();
    }
    Ok(Some(whole))
}

/// Joins the ranges that overlap, and returns whether any did.
fn join_overlapping(mut ranges: Vec<Query>) -> (Vec<Query>, bool) {
    ranges.retain(|range| !is_empty(range));
    ranges.sort_by(|one, other| (&one.partition_key, &one.from).cmp(&(&other.partition_key, &other.from)));
    let before = ranges.len();
    ranges.dedup_by(|next, kept| {
        let reaches = kept.until.as_ref().is_none_or(|until| next.from < until);
        let overlaps = reaches && next.partition_key == kept.partition_key;
        if overlaps {
            // If either range has no end, the joined one has none.
            kept.until = kept.until.take().zip(next.until.take()).map(|(one, other)| one.max(other));
        }
        overlaps
    });
    let have_overlapped = ranges.len() < before;
    (ranges, have_overlapped)
}
