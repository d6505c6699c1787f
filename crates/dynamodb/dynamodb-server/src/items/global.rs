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

/// The names for a message.
fn comma_list<'a>(names: impl Iterator<Item = &'a [u8]>) -> String {
    let mut names: Vec<_> = names.map(text).collect();
    names.dedup();
    names.join(", ")
}

impl<'a> GlobalRead<'a> {
    /// Finds the index, and refuses a selection that it can't serve.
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
        let missing = read.unprojected(selection.attributes());
        ensure!(missing.is_empty(), "{INVALID} Global secondary index {name} does not project [{missing}]");
        Ok(read)
    }

    /// Those of the attributes that the index does not have, for a message.
    fn unprojected<'b>(&self, attributes: impl Iterator<Item = &'b [u8]>) -> String {
        comma_list(attributes.filter(|name| !self.index.has_attribute(name)))
    }

    /// Only for a `Query`. The filter of a `Scan` takes an attribute that is not projected for missing.
    pub fn check_filter(&self, filter: &Condition) -> Result<()> {
        let name = text(&self.index.name);
        let missing = self.unprojected(filter.paths().map(Path::attribute));
        ensure!(
            missing.is_empty(),
            "{INVALID} Secondary index {name} does not project one or more filter attributes: [{missing}]"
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

    /// The range of entries for a key condition. Each partition attribute needs `=`. The sort attributes are named from
    /// the left, and all but the last with `=`.
    pub fn range(&self, tests: &[KeyTest<'_>], backward: bool, size: PageSize) -> Result<Query> {
        let last_named = self.index.sort.iter().rposition(|attribute| test_of(tests, attribute).is_some());
        let named = &self.index.sort[..last_named.map_or(0, |last| last + 1)];
        self.check_shape(tests, named)?;

        let mut partition_key = Vec::new();
        for attribute in &self.index.partition {
            let test = valid_test(tests, attribute, KeyAttribute::check_partition_key)?;
            push_part(&test.low.payload, &mut partition_key);
        }
        let mut query =
            Query { partition_key: partition_key.into(), index: None, from: Bytes::new(), until: None, backward, size };
        let Some((last, equal)) = named.split_last() else { return Ok(query) };

        let mut prefix = Vec::new();
        for attribute in equal {
            let test = valid_test(tests, attribute, KeyAttribute::check_sort_key)?;
            push_part(&test.low.payload, &mut prefix);
        }
        let (from, until) = bounds(valid_test(tests, last, KeyAttribute::check_sort_key)?, true)?;
        query.from = [&prefix, &from[..]].concat().into();
        query.until = match until {
            Some(until) => Some([&prefix, &until[..]].concat().into()),
            // A prefix ends with 00 00, so 00 01 comes after all keys that begin with it.
            None => prefix.split_last().map(|(_, rest)| [rest, &[1]].concat().into()),
        };
        Ok(query)
    }

    /// Refuses tests that give no single range, in DynamoDB's words. `named` are the sort attributes up to the last one
    /// that has a test.
    fn check_shape(&self, tests: &[KeyTest<'_>], named: &[KeyAttribute]) -> Result<()> {
        const MISSED: &str = "Query condition missed key schema element:";
        const EQUAL: &str = "must have equality conditions specified in the query";
        let GlobalIndex { partition, sort, .. } = self.index;
        let operator = |attribute: &KeyAttribute| test_of(tests, attribute).map(|test| test.operator);
        let without_equality = |attributes: &[KeyAttribute]| {
            let unequal = attributes.iter().filter(|attribute| operator(attribute) != Some(Operator::Equal));
            comma_list(unequal.map(|attribute| &attribute.name[..]))
        };

        let given = tests.len();
        let defined = partition.len() + sort.len();
        ensure!(
            given <= defined,
            "The number of query conditions ({given}) exceeds the number of key attributes defined in the schema \
             ({defined})"
        );

        let missing = without_equality(partition);
        if !missing.is_empty() {
            ensure!(partition.len() == 1 && sort.len() <= 1, "HASH key attributes {missing} {EQUAL}");
            ensure!(operator(&partition[0]).is_some(), "{MISSED} {missing}");
            refuse!("{UNSUPPORTED}");
        }

        let is_foreign =
            |test: &KeyTest<'_>| self.index.key_attributes().all(|attribute| attribute.name != test.attribute);
        if tests.iter().any(is_foreign)
            && let Some(missed) = sort.iter().find(|attribute| operator(attribute).is_none())
        {
            refuse!("{MISSED} {}", text(&missed.name));
        }

        let Some((last, before)) = named.split_last() else { return Ok(()) };
        let missing = without_equality(before);
        let last = text(&last.name);
        ensure!(
            missing.is_empty(),
            "RANGE key attributes {missing} {EQUAL} because a condition is present on key attribute {last}"
        );
        Ok(())
    }
}

fn test_of<'t, 'a>(tests: &'t [KeyTest<'a>], attribute: &KeyAttribute) -> Option<&'t KeyTest<'a>> {
    tests.iter().find(|test| test.attribute == attribute.name)
}

/// The test of an attribute that is known to have one, if its values have the right type and pass `check`.
fn valid_test<'t, 'a>(
    tests: &'t [KeyTest<'a>],
    attribute: &KeyAttribute,
    check: fn(&KeyAttribute, &[u8]) -> Result<()>,
) -> Result<&'t KeyTest<'a>> {
    let test = test_of(tests, attribute).expect("the shape is checked");
    ensure!(test.low.kind == attribute.kind, "{INVALID} Condition parameter type does not match schema type");
    check(attribute, &test.low.payload)?;
    check(attribute, &test.high.payload)?;
    Ok(test)
}
