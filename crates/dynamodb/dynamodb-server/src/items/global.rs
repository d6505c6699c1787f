//! What is special about a `Query` or a `Scan` of a global index: what it refuses, and keys of several attributes.

use bytes::Bytes;
use dynamo_item::{PageSize, Query};
use dynamo_table_layer::{definition::Consumer, delivery::catch_up_index};

use super::{
    page::Selection,
    query::{UNSUPPORTED, bounds},
};
use crate::{
    api::Context,
    definition::Table,
    error::{INVALID, Result, ensure, refuse},
    expression::{Condition, KeyTest, Operator, Path},
    global_index::{GlobalIndex, push_part},
    schema::KeyAttribute,
    value::text,
};

/// A global index that can be read.
#[derive(Clone, Copy)]
pub(super) struct GlobalRead<'a> {
    table: &'a Table,
    pub index: &'a GlobalIndex,
    pub consumer: Consumer,
}

fn listed<'a>(names: impl Iterator<Item = &'a [u8]>) -> String {
    let mut names: Vec<_> = names.map(text).collect();
    names.dedup();
    names.join(", ")
}

impl<'a> GlobalRead<'a> {
    pub fn new(table: &'a Table, name: &str, selection: &Selection) -> Result<Self> {
        let Some(number) = table.schema.globals.iter().position(|index| index.name == name) else {
            refuse!("The table does not have the specified index: {name}");
        };
        ensure!(!selection.consistent, "Consistent reads are not supported on global secondary indexes");
        let serving = table.definition.global_indexes[number].serving;
        let Some(consumer) = table.definition.index_tables().find(|consumer| Some(consumer.id.0) == serving) else {
            refuse!("Cannot read from backfilling global secondary index: {name}");
        };
        let read = GlobalRead { table, index: &table.schema.globals[number], consumer };
        ensure!(
            !selection.all_attributes || read.index.projection.is_none(),
            "{INVALID} Select type ALL_ATTRIBUTES is not supported for global secondary index {name} because its \
             projection type is not ALL"
        );
        let lacking = read.lacking(selection.attributes());
        ensure!(lacking.is_empty(), "{INVALID} Global secondary index {name} does not project [{lacking}]");
        Ok(read)
    }

    fn lacking<'b>(&self, attributes: impl Iterator<Item = &'b [u8]>) -> String {
        listed(attributes.filter(|name| !self.index.has_attribute(name)))
    }

    /// Only for a `Query`. The filter of a `Scan` takes an attribute that is not projected for missing.
    pub fn check_filter(&self, filter: &Condition) -> Result<()> {
        let name = text(&self.index.name);
        let lacking = self.lacking(filter.paths().map(Path::attribute));
        ensure!(
            lacking.is_empty(),
            "{INVALID} Secondary index {name} does not project one or more filter attributes: [{lacking}]"
        );
        Ok(())
    }

    /// Brings this node's last writes into the index, or all writes.
    pub async fn catch_up(&self, context: &Context<'_>, partition_key: Option<&[u8]>) {
        if let Some(wait_ms) = context.delivery_ms {
            return Box::pin(catch_up_index(context.backend, self.table, self.consumer, wait_ms)).await;
        }
        context.own_writes.deliver(context.backend, self.table, self.consumer, partition_key).await;
    }

    /// Each partition attribute needs `=`. The sort attributes are named from the left, and all but the last with `=`.
    pub fn range(&self, tests: &[KeyTest<'_>], backward: bool, size: PageSize) -> Result<Query> {
        let test_of = |attribute: &KeyAttribute| tests.iter().find(|test| test.attribute == attribute.name);
        let named =
            self.index.sort.iter().rposition(|attribute| test_of(attribute).is_some()).map_or(0, |last| last + 1);
        self.check_shape(tests, &self.index.sort[..named])?;
        let checked = |attribute: &KeyAttribute, check: fn(&KeyAttribute, &[u8]) -> Result<()>| {
            let test = test_of(attribute).expect("the shape is checked");
            ensure!(test.low.kind == attribute.kind, "{INVALID} Condition parameter type does not match schema type");
            check(attribute, &test.low.payload).and(check(attribute, &test.high.payload)).map(|()| test)
        };
        let mut partition_key = Vec::new();
        let mut prefix = Vec::new();
        for attribute in &self.index.partition {
            push_part(&checked(attribute, KeyAttribute::check_partition_key)?.low.payload, &mut partition_key);
        }
        let mut from = Bytes::new();
        let mut until = None;
        if let Some((last, equal)) = self.index.sort[..named].split_last() {
            for attribute in equal {
                push_part(&checked(attribute, KeyAttribute::check_sort_key)?.low.payload, &mut prefix);
            }
            let (first, behind) = bounds(checked(last, KeyAttribute::check_sort_key)?, true)?;
            let behind_prefix = prefix.split_last().map(|(_, rest)| [rest, &[1]].concat());
            until = behind.map(|behind| [&prefix, &behind[..]].concat()).or(behind_prefix).map(Bytes::from);
            from = [&prefix, &first[..]].concat().into();
        }
        Ok(Query { partition_key: partition_key.into(), index: None, from, until, backward, size })
    }

    /// `named` are the sort attributes up to the last one that has a test.
    fn check_shape(&self, tests: &[KeyTest<'_>], named: &[KeyAttribute]) -> Result<()> {
        const MISSED: &str = "Query condition missed key schema element:";
        const EQUAL: &str = "must have equality conditions specified in the query";
        let GlobalIndex { partition, sort, .. } = self.index;
        let operator = |attribute: &KeyAttribute| {
            tests.iter().find(|test| test.attribute == attribute.name).map(|test| test.operator)
        };
        let unequal = |attributes: &[KeyAttribute]| {
            listed(
                attributes
                    .iter()
                    .filter(|attribute| operator(attribute) != Some(Operator::Equal))
                    .map(|attribute| &attribute.name[..]),
            )
        };
        let given = tests.len();
        let defined = partition.len() + sort.len();
        ensure!(
            given <= defined,
            "The number of query conditions ({given}) exceeds the number of key attributes defined in the schema \
             ({defined})"
        );
        let lacking = unequal(partition);
        if !lacking.is_empty() {
            ensure!(partition.len() == 1 && sort.len() <= 1, "HASH key attributes {lacking} {EQUAL}");
            ensure!(operator(&partition[0]).is_some(), "{MISSED} {lacking}");
            refuse!("{UNSUPPORTED}");
        }
        let is_foreign =
            |test: &KeyTest<'_>| self.index.key_attributes().all(|attribute| attribute.name != test.attribute);
        if let Some(missed) =
            sort.iter().find(|attribute| operator(attribute).is_none()).filter(|_| tests.iter().any(is_foreign))
        {
            refuse!("{MISSED} {}", text(&missed.name));
        }
        let Some((last, before)) = named.split_last() else { return Ok(()) };
        let lacking = unequal(before);
        let last = text(&last.name);
        ensure!(
            lacking.is_empty(),
            "RANGE key attributes {lacking} {EQUAL} because a condition is present on key attribute {last}"
        );
        Ok(())
    }
}
