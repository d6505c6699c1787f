//! Whether a condition or filter holds for an item.

use std::cmp::Ordering;

use dynamo_item::{enum_codec, struct_codec};

use super::Path;
use crate::value::{Document, Literal, Type, Value, number};

/// Steps in postfix order. A condition without steps always holds.
#[derive(Debug, Default)]
pub(crate) struct Condition(pub Vec<Step>);

#[derive(Debug, Clone)]
pub(crate) enum Step {
    Test { operator: Operator, operands: Vec<Operand> },
    And,
    Or,
    Not,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Between,
    In,
    Exists,
    NotExists,
    HasType,
    BeginsWith,
    Contains,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Operand {
    Path(Path),
    Literal(Literal),
    Size(Path),
}

struct_codec!(Condition { 0 });
enum_codec!(Step { 1 => Test { operator, operands }, 2 => And, 3 => Or, 4 => Not });
enum_codec!(Operand { 1 => Path(path), 2 => Literal(literal), 3 => Size(path) });
enum_codec!(Operator {
    1 => Equal, 2 => NotEqual, 3 => Less, 4 => LessOrEqual, 5 => Greater, 6 => GreaterOrEqual, 7 => Between, 8 => In,
    9 => Exists, 10 => NotExists, 11 => HasType, 12 => BeginsWith, 13 => Contains,
});

impl Condition {
    /// A malformed condition does not hold.
    pub fn holds(&self, item: &Document) -> bool {
        self.0.is_empty() || self.evaluate(item) == Some(true)
    }

    /// `None` if the steps are malformed.
    fn evaluate(&self, item: &Document) -> Option<bool> {
        let mut stack: Vec<bool> = Vec::new();
        for step in &self.0 {
            let truth = match step {
                Step::Test { operator, operands } => test(*operator, operands, item)?,
                Step::And => stack.pop()? & stack.pop()?,
                Step::Or => stack.pop()? | stack.pop()?,
                Step::Not => !stack.pop()?,
            };
            stack.push(truth);
        }
        let result = stack.pop();
        if stack.is_empty() { result } else { None }
    }

    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let operands = self.0.iter().flat_map(|step| match step {
            Step::Test { operands, .. } => &operands[..],
            _ => &[],
        });
        operands.filter_map(Operand::path)
    }
}

/// A test that confines an attribute to a range. Only `BETWEEN` has two different values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyTest<'a> {
    pub attribute: &'a [u8],
    pub operator: Operator,
    pub low: &'a Literal,
    pub high: &'a Literal,
}

impl<'a> KeyTest<'a> {
    /// `None` unless the test compares a top-level attribute with values, and holds for one range of them.
    pub fn new(operator: Operator, operands: &'a [Operand]) -> Option<Self> {
        match operands {
            [value @ Operand::Literal(_), subject] => Self::comparing(subject, operator.mirrored()?, value, value),
            [subject, value] => Self::comparing(subject, operator, value, value),
            [subject, low, high] => Self::comparing(subject, operator, low, high),
            _ => None,
        }
    }

    pub fn comparing(subject: &'a Operand, operator: Operator, low: &'a Operand, high: &'a Operand) -> Option<Self> {
        let (Operand::Path(path), Operand::Literal(low), Operand::Literal(high)) = (subject, low, high) else {
            return None;
        };
        let is_range = matches!(operator, Operator::Between | Operator::BeginsWith) || operator.mirrored().is_some();
        (is_range && path.0.len() == 1).then(|| KeyTest { attribute: path.attribute(), operator, low, high })
    }
}

impl Operator {
    /// The comparison with its sides swapped, if it gives a range.
    fn mirrored(self) -> Option<Operator> {
        match self {
            Operator::Equal => Some(Operator::Equal),
            Operator::Less => Some(Operator::Greater),
            Operator::LessOrEqual => Some(Operator::GreaterOrEqual),
            Operator::Greater => Some(Operator::Less),
            Operator::GreaterOrEqual => Some(Operator::LessOrEqual),
            _ => None,
        }
    }
}

impl Operand {
    pub fn path(&self) -> Option<&Path> {
        match self {
            Operand::Path(path) | Operand::Size(path) => Some(path),
            Operand::Literal(_) => None,
        }
    }

    /// A computed value lives in `scratch`.
    fn value<'a>(&'a self, item: &'a Document, scratch: &'a mut Vec<u8>) -> Option<Value<'a>> {
        match self {
            Operand::Path(path) => path.find(item),
            Operand::Literal(literal) => Some(literal.value()),
            Operand::Size(path) => {
                *scratch = number::payload_of(size(path.find(item)?)? as u64);
                Some(Value { kind: Type::Number, payload: scratch })
            }
        }
    }
}

/// The result of the function `size`, for the types that have one.
pub(super) fn size(value: Value<'_>) -> Option<usize> {
    match value.kind {
        Type::String => Some(value.payload.iter().map(utf16_units).sum()),
        Type::Binary => Some(value.payload.len()),
        Type::Map => Some(value.entries().count()),
        Type::Number | Type::Bool | Type::Null => None,
        Type::List | Type::StringSet | Type::NumberSet | Type::BinarySet => Some(value.elements().count()),
    }
}

/// DynamoDB measures strings in UTF-16. This is what one byte of UTF-8 adds to that length.
fn utf16_units(byte: &u8) -> usize {
    let begins_character = byte & 0xc0 != 0x80;
    // A character of four bytes needs a surrogate pair.
    let begins_pair = *byte >= 0xf0;
    usize::from(begins_character) + usize::from(begins_pair)
}

/// Whether one test holds. `None` if it has the wrong number of operands.
fn test(operator: Operator, operands: &[Operand], item: &Document) -> Option<bool> {
    let (first, others) = operands.split_first()?;
    let mut scratch = Vec::new();
    let subject = first.value(item, &mut scratch);
    // A comparison with a missing value is false.
    let holds = |operator: Operator, other: &Operand| {
        subject.zip(other.value(item, &mut Vec::new())).is_some_and(|(left, right)| relates(operator, left, right))
    };
    Some(match (operator, others) {
        (Operator::Exists, []) => subject.is_some(),
        (Operator::NotExists, []) => subject.is_none(),
        (Operator::NotEqual, [other]) => !holds(Operator::Equal, other),
        (Operator::Between, [low, high]) => holds(Operator::GreaterOrEqual, low) && holds(Operator::LessOrEqual, high),
        (Operator::In, _) => others.iter().any(|other| holds(Operator::Equal, other)),
        (_, [other]) => holds(operator, other),
        _ => return None,
    })
}

/// Whether two values stand in the operator's relation. Payloads sort as their values do.
fn relates(operator: Operator, left: Value<'_>, right: Value<'_>) -> bool {
    let comparable = left.kind == right.kind && left.kind.is_ordered();
    let are_sequences = comparable && left.kind != Type::Number;
    let order = |fits: fn(Ordering) -> bool| comparable && fits(left.payload.cmp(right.payload));
    match operator {
        Operator::Equal => left == right,
        Operator::Less => order(Ordering::is_lt),
        Operator::LessOrEqual => order(Ordering::is_le),
        Operator::Greater => order(Ordering::is_gt),
        Operator::GreaterOrEqual => order(Ordering::is_ge),
        Operator::HasType => right.kind == Type::String && right.payload == left.kind.name().as_bytes(),
        Operator::BeginsWith => are_sequences && left.payload.starts_with(right.payload),
        Operator::Contains if are_sequences => memchr::memmem::find(left.payload, right.payload).is_some(),
        Operator::Contains => left.elements().any(|element| element == right),
        _ => false,
    }
}
