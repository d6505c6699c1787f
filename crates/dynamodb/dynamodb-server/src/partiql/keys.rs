//! What a `WHERE` clause says about keys: the one item of a write, or the ranges of a `SELECT`.
//!
//! The whole clause is still tested on each of these items.

use crate::{
    error::{Result, ensure},
    expression::{Condition, KeyTest, Operand, Operator, Step},
    schema::{KeyAttribute, Schema},
    value::{Document, Literal, Type, sort_map, text, write_bytes},
};

/// The most ranges of one `SELECT`.
const BRANCHES_MAX: usize = 1024;
/// Further tests of the sort key in one branch only filter.
const SORT_TESTS_MAX: usize = 8;
const TOO_MANY: &str = "Too many decomposed read operations for a given query.";

/// Refuses a type that no key can have.
pub(crate) fn check_scalar(attribute: &KeyAttribute, kind: Type) -> Result<()> {
    let name = text(&attribute.name);
    ensure!(kind.is_ordered(), "Key value must be of type S, N, or B. Key name: {name}, Key type: {kind}");
    Ok(())
}

/// Refuses a type that this key can't have.
pub(crate) fn check_type(attribute: &KeyAttribute, kind: Type) -> Result<()> {
    check_scalar(attribute, kind)?;
    ensure!(kind == attribute.kind, "{}", wrong_type(attribute));
    Ok(())
}

pub(crate) fn wrong_type(attribute: &KeyAttribute) -> String {
    format!("Key attribute's data type should match its data type in table's schema: Key {}", text(&attribute.name))
}

/// The equalities that hold wherever the condition does.
fn equalities(condition: &Condition) -> Vec<KeyTest<'_>> {
    // The steps are in postfix order. For each subexpression, the stack has the equalities that it implies.
    let mut stack: Vec<Vec<KeyTest<'_>>> = Vec::new();
    for step in &condition.0 {
        let mut pop = || stack.pop().unwrap_or_default();
        let holding = match step {
            Step::Test { operator: Operator::Equal, operands } => {
                Vec::from_iter(KeyTest::new(Operator::Equal, operands))
            }
            Step::Test { .. } => Vec::new(),
            Step::And => [pop(), pop()].concat(),
            Step::Or => {
                pop();
                pop();
                Vec::new()
            }
            Step::Not => {
                pop();
                Vec::new()
            }
        };
        stack.push(holding);
    }
    stack.pop().unwrap_or_default()
}

/// The value that the condition demands for each attribute of the table's key. `None` if it leaves one open.
pub(crate) fn key_values<'a>(condition: &'a Condition, schema: &Schema) -> Result<Option<Vec<&'a Literal>>> {
    let equalities = equalities(condition);
    let mut values = Vec::new();
    for KeyAttribute { name, .. } in schema.key_attributes() {
        let mut demanded = equalities.iter().filter(|test| test.attribute == name).map(|test| test.low);
        let Some(value) = demanded.next() else { return Ok(None) };
        ensure!(
            demanded.all(|other| other == value),
            "Multiple conditions on same key {}. Only single item Update/Insert/Delete are supported",
            text(name)
        );
        values.push(value);
    }
    Ok(Some(values))
}

/// Whether the condition has nothing but equalities of key attributes.
pub(crate) fn is_only_about_key(condition: &Condition, schema: &Schema) -> bool {
    let is_key = |test: &KeyTest<'_>| schema.key_attributes().any(|attribute| attribute.name == test.attribute);
    let key_equalities = equalities(condition).into_iter().filter(is_key).count();
    // Such a condition has one step for each test, and an `AND` between each two.
    2 * key_equalities == condition.0.len() + 1
}

/// The key with these [values](key_values).
pub(crate) fn key_document(values: &[&Literal], schema: &Schema) -> Result<Document> {
    let mut out = Document::begin(64);
    let start = out.len();
    for (attribute, value) in schema.key_attributes().zip(values) {
        write_bytes(&attribute.name, &mut out);
        value.value().write(&mut out);
    }
    sort_map(start, &mut out);
    Document::finish(out)
}

/// One way in which an item can match. The item then passes all of these tests.
#[derive(Clone, Default)]
pub(crate) struct Branch<'a> {
    /// An equality of the partition key.
    pub partition: Option<KeyTest<'a>>,
    pub sort: Vec<KeyTest<'a>>,
    /// DynamoDB refuses ranges that overlap, unless a key has several tests, or the sort key one that gives no range.
    pub may_overlap: bool,
}

impl<'a> Branch<'a> {
    /// Whether it says nothing about the key.
    fn is_open(&self) -> bool {
        self.partition.is_none() && self.sort.is_empty()
    }

    /// The branch of the items that match both.
    fn and(&self, other: &Branch<'a>) -> Branch<'a> {
        let mut sort = self.sort.clone();
        sort.extend(other.sort.iter().filter(|test| !self.sort.contains(test)));
        let differ = self.partition.zip(other.partition).is_some_and(|(one, other)| one != other);
        let may_overlap = self.may_overlap || other.may_overlap || differ || sort.len() > 1;
        sort.truncate(SORT_TESTS_MAX);
        Branch { partition: self.partition.or(other.partition), sort, may_overlap }
    }
}

/// The branches of a condition: its disjunctive normal form, with only the tests of keys. Each item that matches the
/// condition passes the tests of at least one branch.
pub(crate) fn branches<'a>(
    condition: &'a Condition,
    partition: &KeyAttribute,
    sort: Option<&KeyAttribute>,
) -> Result<Vec<Branch<'a>>> {
    let mut stack: Vec<Vec<Branch<'a>>> = Vec::new();
    for step in &condition.0 {
        let mut pop = || stack.pop().unwrap_or_default();
        let branches = match step {
            Step::Test { operator, operands } => branches_of_test(*operator, operands, partition, sort),
            Step::Not => open_branch(&pop()),
            Step::And => {
                let right = pop();
                let left = pop();
                ensure!(left.len() * right.len() <= BRANCHES_MAX, "{TOO_MANY}");
                left.iter().flat_map(|one| right.iter().map(|other| one.and(other))).collect()
            }
            Step::Or => {
                let right = pop();
                let left = pop();
                let both = [left, right].concat();
                if both.iter().all(Branch::is_open) { open_branch(&both) } else { both }
            }
        };
        stack.push(branches);
        ensure!(stack.iter().map(Vec::len).sum::<usize>() <= BRANCHES_MAX, "{TOO_MANY}");
    }
    Ok(stack.pop().unwrap_or_else(|| open_branch(&[])))
}

/// One branch without tests, in place of branches whose tests say nothing any more.
fn open_branch<'a>(replaced: &[Branch<'_>]) -> Vec<Branch<'a>> {
    let may_overlap = replaced.iter().any(|branch| branch.may_overlap || !branch.sort.is_empty());
    vec![Branch { may_overlap, ..Branch::default() }]
}

/// The branches of one test. `IN` has one for each of its values.
fn branches_of_test<'a>(
    operator: Operator,
    operands: &'a [Operand],
    partition: &KeyAttribute,
    sort: Option<&KeyAttribute>,
) -> Vec<Branch<'a>> {
    let is_sort = |name: &[u8]| sort.is_some_and(|sort| sort.name == name);
    let branch_of = |test: Option<KeyTest<'a>>| match test? {
        test if test.attribute == partition.name && test.operator == Operator::Equal => {
            Some(Branch { partition: Some(test), ..Branch::default() })
        }
        test => is_sort(test.attribute).then(|| Branch { sort: vec![test], ..Branch::default() }),
    };
    let branches: Option<Vec<_>> = match (operator, operands) {
        (Operator::In, [subject, choices @ ..]) => choices
            .iter()
            .map(|choice| branch_of(KeyTest::comparing(subject, Operator::Equal, choice, choice)))
            .collect(),
        _ => branch_of(KeyTest::new(operator, operands)).map(|branch| vec![branch]),
    };
    let may_overlap = || operands.iter().filter_map(Operand::path).any(|path| is_sort(path.attribute()));
    branches.unwrap_or_else(|| vec![Branch { may_overlap: may_overlap(), ..Branch::default() }])
}
