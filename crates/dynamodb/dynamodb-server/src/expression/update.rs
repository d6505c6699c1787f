//! Applies an update to an item. All actions read the item as it was before, and list indexes refer to that, too.

use std::borrow::Cow;

use dynamo_item::{enum_codec, struct_codec};

use super::{Path, Projection, path::children};
use crate::{
    error::{ApiError, Result, ensure, refuse},
    value::{Document, ITEM_SIZE_MAX, Literal, STORED_BYTES_MAX, Type, Value, number::Number, wrap},
};

const TOO_LARGE: &str = "Item size to update has exceeded the maximum allowed size";
const WRONG_PATH: &str = "The document path provided in the update expression is invalid for update";
pub(super) const WRONG_TYPE: &str = "An operand in the update expression has an incorrect data type";
const MISSING: &str = "The provided expression refers to an attribute that does not exist in the item";

/// Actions, sorted by their paths.
#[derive(Debug, Default)]
pub(crate) struct Update(Vec<(Path, Action)>);

#[derive(Debug)]
pub(crate) enum Action {
    /// A formula in postfix order.
    Set(Vec<Term>),
    Remove,
    Add(Literal),
    Delete(Literal),
}

#[derive(Debug)]
pub(crate) enum Term {
    Path(Path),
    Literal(Literal),
    Plus,
    Minus,
    ListAppend,
    IfNotExists,
}

struct_codec!(Update { 0 });
enum_codec!(Action { 1 => Set(formula), 2 => Remove, 3 => Add(literal), 4 => Delete(literal) });
enum_codec!(Term { 1 => Path(path), 2 => Literal(literal), 3 => Plus, 4 => Minus, 5 => ListAppend, 6 => IfNotExists });

/// A value that an action has found or made.
struct Computed<'a> {
    kind: Type,
    payload: Cow<'a, [u8]>,
}

/// What an action does to an item.
struct Edit<'a> {
    path: &'a Path,
    /// `None` removes the value.
    new: Option<Computed<'a>>,
}

impl<'a> Computed<'a> {
    fn borrowed(value: Value<'a>) -> Self {
        Computed { kind: value.kind, payload: value.payload.into() }
    }

    fn owned(kind: Type, payload: Vec<u8>) -> Self {
        Computed { kind, payload: payload.into() }
    }

    fn value(&self) -> Value<'_> {
        Value { kind: self.kind, payload: &self.payload }
    }
}

impl Update {
    pub fn new(mut actions: Vec<(Path, Action)>) -> Result<Update> {
        actions.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        for pair in actions.windows(2) {
            pair[0].0.check_apart(&pair[1].0)?;
        }
        Ok(Update(actions))
    }

    pub fn changes(&self, attribute: &[u8]) -> bool {
        self.0.iter().any(|(path, _)| path.attribute() == attribute)
    }

    /// The attributes that it changes or reads.
    pub fn attributes(&self) -> impl Iterator<Item = &[u8]> {
        let formulas =
            self.0.iter().flat_map(|(_, action)| if let Action::Set(terms) = action { &terms[..] } else { &[] });
        let read = formulas.filter_map(|term| if let Term::Path(path) = term { Some(path) } else { None });
        self.0.iter().map(|(path, _)| path).chain(read).map(Path::attribute)
    }

    /// Such an update does nothing to a missing item, whatever its paths are.
    pub fn only_removes(&self) -> bool {
        !self.0.is_empty() && self.0.iter().all(|(_, action)| matches!(action, Action::Remove | Action::Delete(_)))
    }

    /// The parts of an item that the update names.
    pub fn parts_of(&self, item: &Document) -> Result<Document> {
        Ok(Projection::new(self.0.iter().map(|(path, _)| path.clone()).collect())?.apply(item))
    }

    /// The updated item. It first computes all new values from the old item, and then writes the result in one pass.
    pub fn apply(&self, item: &Document) -> Result<Document> {
        let mut edits = Vec::with_capacity(self.0.len());
        let mut bytes = 0;
        for (path, action) in &self.0 {
            let new = action.new_value(path, item)?;
            bytes += new.as_ref().map_or(0, |new| new.payload.len());
            ensure!(bytes <= STORED_BYTES_MAX, "{TOO_LARGE}");
            edits.push(Edit { path, new });
        }
        let mut out = Document::begin(item.bytes().len() + bytes + 64);
        merge(item.root(), &edits, 0, &mut out)?;
        let updated = Document::finish(out)?;
        ensure!(updated.size() <= ITEM_SIZE_MAX, "{TOO_LARGE}");
        Ok(updated)
    }
}

impl Action {
    /// The value that the action gives its path. `None` removes it.
    fn new_value<'a>(&'a self, path: &Path, item: &'a Document) -> Result<Option<Computed<'a>>> {
        match self {
            Action::Set(formula) => calculate(formula, item).map(Some),
            Action::Remove => Ok(None),
            Action::Add(literal) => match path.find(item) {
                None => Ok(Some(Computed::borrowed(literal.value()))),
                Some(old) if old.kind.is_set() => change_set(old, literal.value(), true),
                // Only `AttributeUpdates` can add a list.
                Some(old) if old.kind == Type::List => append(old, literal.value()).map(Some),
                Some(old) => sum(number(old)?, number(literal.value())?).map(Some),
            },
            Action::Delete(literal) => match path.find(item) {
                None => Ok(None),
                Some(old) => change_set(old, literal.value(), false),
            },
        }
    }
}

/// Evaluates a formula on a stack.
fn calculate<'a>(formula: &'a [Term], item: &'a Document) -> Result<Computed<'a>> {
    // An error counts only if its value is used, which `if_not_exists` decides later.
    let mut stack: Vec<Result<Computed<'a>>> = Vec::new();
    for term in formula {
        let result = match term {
            Term::Path(path) => path.find(item).map(Computed::borrowed).ok_or_else(|| ApiError::validation(MISSING)),
            Term::Literal(literal) => Ok(Computed::borrowed(literal.value())),
            function => {
                let (Some(right), Some(left)) = (stack.pop(), stack.pop()) else { refuse!("{MISSING}") };
                call(function, left, right)
            }
        };
        stack.push(result);
    }
    stack.pop().unwrap_or_else(|| Err(ApiError::validation(MISSING)))
}

fn call<'a>(function: &Term, left: Result<Computed<'a>>, right: Result<Computed<'a>>) -> Result<Computed<'a>> {
    if matches!(function, Term::IfNotExists) {
        return left.or(right);
    }
    let left = left?;
    let right = right?;
    match function {
        Term::Plus => sum(number(left.value())?, number(right.value())?),
        Term::Minus => sum(number(left.value())?, number(right.value())?.negated()),
        _ => append(left.value(), right.value()),
    }
}

fn number(value: Value<'_>) -> Result<Number> {
    match Number::decode(value.payload) {
        Some(number) if value.kind == Type::Number => Ok(number),
        _ => refuse!("{WRONG_TYPE}"),
    }
}

fn sum(left: Number, right: Number) -> Result<Computed<'static>> {
    Ok(Computed::owned(Type::Number, left.plus(right)?.payload()))
}

fn append(left: Value<'_>, right: Value<'_>) -> Result<Computed<'static>> {
    ensure!(left.kind == Type::List && right.kind == Type::List, "{WRONG_TYPE}");
    ensure!(left.payload.len() + right.payload.len() <= STORED_BYTES_MAX, "{TOO_LARGE}");
    Ok(Computed::owned(Type::List, [left.payload, right.payload].concat()))
}

/// Adds or deletes members. A set without members ceases to exist.
fn change_set(set: Value<'_>, members: Value<'_>, add: bool) -> Result<Option<Computed<'static>>> {
    ensure!(set.kind == members.kind && set.kind.is_set(), "{WRONG_TYPE}");
    let mut old = set.elements().peekable();
    let mut out = Vec::with_capacity(set.payload.len() + members.payload.len());
    // Both sets are sorted, so this is a merge.
    for member in members.elements() {
        while let Some(kept) = old.next_if(|old| old.payload < member.payload) {
            kept.write(&mut out);
        }
        // An equal old member goes in both cases.
        old.next_if(|old| old.payload == member.payload);
        if add {
            member.write(&mut out);
        }
    }
    for kept in old {
        kept.write(&mut out);
    }
    Ok((!out.is_empty()).then(|| Computed::owned(set.kind, out)))
}

/// Writes the payload of `value` with the edits, whose paths all lead through it.
fn merge(value: Value<'_>, edits: &[Edit<'_>], depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let mut old = children(value).peekable();
    for inside in edits.chunk_by(|one, next| one.path.segment_at(depth) == next.path.segment_at(depth)) {
        let Edit { path, new } = &inside[0];
        let Some(segment) = path.segment_at(depth).filter(|segment| segment.container() == value.kind) else {
            refuse!("{WRONG_PATH}");
        };
        // Copies the children before the edited one.
        while let Some((kept_segment, kept)) = old.next_if(|(other, _)| *other < segment) {
            kept_segment.write(out);
            kept.write(out);
        }

        let replaced = old.next_if(|(other, _)| *other == segment);
        if path.0.len() > depth + 1 {
            // The edits lie deeper, and an update creates no parents.
            let Some((_, child)) = replaced else { refuse!("{WRONG_PATH}") };
            segment.write(out);
            let start = out.len();
            merge(child, inside, depth + 1, out)?;
            wrap(child.kind, start, out);
        } else if let Some(new) = new {
            segment.write(out);
            new.value().write(out);
        }
    }
    for (segment, kept) in old {
        segment.write(out);
        kept.write(out);
    }
    Ok(())
}
