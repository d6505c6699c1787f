//! Turns a call about items into requests to the policies: one for each partition key, and for each kind of value that
//! a write returns.
//!
//! The keys that are judged must be those that the operation then uses. So [`Keys`] has a variant for each way in which
//! an operation finds its keys, and calls the operation's own function. A key that can't be found counts as all keys.

use std::borrow::Cow;

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_policy::{Action, CallKey, Facts, Values};

use super::resource_of;
use crate::{
    Operation,
    api::Context,
    definition::Table,
    error::Result,
    expression::{Condition, KeyTest, Operator, Path, Projection, Update},
    items::Detail,
    partiql::{Columns, keys},
    program::{ReturnOptions, ReturnValues},
    schema::{KeyAttribute, Schema},
    value::{Document, Type, Value, number::Number, text},
};

/// What a call, or one item of a batch or a transaction, does with a table.
#[derive(Clone, Copy)]
pub(crate) struct ItemAccess<'a> {
    pub action: Action,
    pub keys: Keys<'a>,
    pub index: Option<&'a str>,
    /// Its condition, its filter or its `WHERE` clause.
    pub condition: Option<&'a Condition>,
    pub update: Option<&'a Update>,
    /// What a read returns.
    pub shown: Shown<'a>,
    /// What a write returns, if it can return anything.
    pub returned: Option<ReturnOptions>,
    pub detail: Detail,
}

/// Where an access has its partition keys.
#[derive(Clone, Copy)]
pub(crate) enum Keys<'a> {
    /// In an item, or in a key.
    In(&'a Document),
    /// In the key condition of a `Query`.
    Tested(&'a [KeyTest<'a>]),
    /// In the equalities of a statement about one item.
    Equal(&'a Condition),
    /// In the branches of a `SELECT` that may read many items.
    Ranges(&'a Condition),
    /// It reads them all.
    All,
}

/// What a read returns of an item.
#[derive(Clone, Copy)]
pub(crate) enum Shown<'a> {
    /// The access is no read.
    Nothing,
    Count,
    Projection(&'a Projection),
    Columns(&'a Columns),
    /// All that an index projects.
    Entries,
    Items,
}

impl<'a> ItemAccess<'a> {
    /// An access that has no expressions, and returns nothing.
    pub fn new(action: Action, keys: Keys<'a>, detail: Detail) -> Self {
        Self { action, keys, index: None, condition: None, update: None, shown: Shown::Nothing, returned: None, detail }
    }

    /// A read of one item.
    pub fn get(action: Action, key: &'a Document, projection: Option<&'a Projection>, detail: Detail) -> Self {
        Self { shown: projection.map_or(Shown::Items, Shown::Projection), ..Self::new(action, Keys::In(key), detail) }
    }

    pub fn is_write(&self) -> bool {
        matches!(self.shown, Shown::Nothing) && self.action != Action::ConditionCheckItem
    }

    /// Calls `judge` at least once: with each partition key, and with `None` if the access may reach any.
    fn for_each_key(&self, schema: &Schema, mut judge: impl FnMut(Option<Value<'_>>) -> Result<()>) -> Result<()> {
        let global = self.index.and_then(|name| schema.globals.iter().find(|index| index.name == name));
        let partition: &KeyAttribute = global.map_or(&schema.partition, |index| &index.partition[0]);
        let mut judge = |key: Option<Value<'_>>| judge(key.filter(|key| key.kind == partition.kind));
        match self.keys {
            Keys::In(document) => judge(document.root().get(&partition.name)),
            Keys::Tested(tests) => {
                let equality = tests.iter().find(|test| test.attribute == partition.name);
                judge(equality.filter(|test| test.operator == Operator::Equal).map(|test| test.low.value()))
            }
            Keys::Equal(condition) => {
                judge(keys::key_values(condition, schema).ok().flatten().map(|values| values[0].value()))
            }
            Keys::Ranges(condition) => match keys::branches(condition, partition, None) {
                Ok(branches) if !branches.is_empty() => {
                    branches.iter().try_for_each(|branch| judge(branch.partition.map(|test| test.low.value())))
                }
                _ => judge(None),
            },
            Keys::All => judge(None),
        }
    }

    /// The attributes that it names, at the top of an item. A read with pages also names the keys of its table and its
    /// index, because its order and its cursors tell their values.
    fn attributes(&self, schema: Option<&'a Schema>) -> Vec<&'a [u8]> {
        let mut names = Vec::new();
        if let (Keys::Tested(_) | Keys::Ranges(_) | Keys::All, Some(schema)) = (self.keys, schema) {
            let is_read = |name: &[u8]| self.index.is_some_and(|index| index.as_bytes() == name);
            let local = schema.indexes.iter().filter(|index| is_read(&index.name)).map(|index| &index.sort);
            let global = schema.globals.iter().filter(|index| is_read(&index.name));
            let global = global.flat_map(|index| index.partition.iter().chain(&index.sort));
            let keys = [&schema.partition].into_iter().chain(&schema.sort).chain(local).chain(global);
            names.extend(keys.map(|key| &key.name[..]));
        }
        match self.keys {
            Keys::In(document) => names.extend(document.root().entries().map(|(name, _)| name)),
            Keys::Tested(tests) => names.extend(tests.iter().map(|test| test.attribute)),
            Keys::Equal(_) | Keys::Ranges(_) | Keys::All => {}
        }
        names.extend(self.condition.into_iter().flat_map(Condition::paths).map(Path::attribute));
        names.extend(self.update.into_iter().flat_map(Update::attributes));
        match self.shown {
            Shown::Projection(projection) => names.extend(projection.attributes()),
            Shown::Columns(columns) => names.extend(columns.attributes()),
            Shown::Nothing | Shown::Count | Shown::Entries | Shown::Items => {}
        }
        names
    }
}

/// One request to the policies.
struct ItemFacts<'a> {
    operation: Operation,
    access: &'a ItemAccess<'a>,
    /// `None` if there is no such table.
    schema: Option<&'a Schema>,
    key: Option<Value<'a>>,
    returned: Option<ReturnValues>,
}

impl Facts for ItemFacts<'_> {
    fn values(&self, key: CallKey) -> Values<'_> {
        use Operation::{ExecuteTransaction, TransactGetItems, TransactWriteItems};
        let access = self.access;
        let is_select = access.action == Action::PartiQLSelect;
        match key {
            CallKey::LeadingKeys if self.schema.is_none() && !matches!(access.keys, Keys::All) => Values::Unknown,
            CallKey::FullTableScan if self.schema.is_none() && is_select => Values::Unknown,
            CallKey::LeadingKeys => self.key.and_then(key_text).map_or(Values::Absent, Values::One),
            CallKey::FullTableScan => is_select.then_some(if self.key.is_none() { "true" } else { "false" }).into(),
            CallKey::Attributes if self.returns_whole_items() => Values::Absent,
            CallKey::Attributes => Values::Many(access.attributes(self.schema).into_iter().map(text).collect()),
            CallKey::Select => match access.shown {
                Shown::Nothing => None,
                Shown::Count => Some("COUNT"),
                Shown::Projection(_) | Shown::Columns(_) => Some("SPECIFIC_ATTRIBUTES"),
                Shown::Entries => Some("ALL_PROJECTED_ATTRIBUTES"),
                Shown::Items => Some("ALL_ATTRIBUTES"),
            }
            .into(),
            CallKey::ReturnValues => self.returned.map(name_of).into(),
            CallKey::ReturnConsumedCapacity => Some(access.detail.name()).into(),
            CallKey::EnclosingOperation => {
                let is_transaction =
                    matches!(self.operation, TransactGetItems | TransactWriteItems | ExecuteTransaction);
                is_transaction.then(|| self.operation.name()).into()
            }
        }
    }
}

impl ItemFacts<'_> {
    fn returns_whole_items(&self) -> bool {
        matches!(self.access.shown, Shown::Entries | Shown::Items)
            || matches!(self.returned, Some(ReturnValues::AllOld | ReturnValues::AllNew))
    }
}

/// A key as a policy spells it: a number in its shortest form, and binary data in Base64.
fn key_text(key: Value<'_>) -> Option<Cow<'_, str>> {
    match key.kind {
        Type::String => std::str::from_utf8(key.payload).ok().map(Cow::from),
        Type::Number => {
            let mut digits = Vec::new();
            Number::decode(key.payload)?.print(&mut digits);
            String::from_utf8(digits).ok().map(Cow::from)
        }
        _ => Some(STANDARD.encode(key.payload).into()),
    }
}

fn name_of(values: ReturnValues) -> &'static str {
    match values {
        ReturnValues::None => "NONE",
        ReturnValues::AllOld => "ALL_OLD",
        ReturnValues::UpdatedOld => "UPDATED_OLD",
        ReturnValues::AllNew => "ALL_NEW",
        ReturnValues::UpdatedNew => "UPDATED_NEW",
    }
}

impl Context<'_> {
    /// Refuses an access that the caller may not make. `table` is `None` if there is none of this name.
    pub fn authorize_items(&self, name: &str, table: Option<&Table>, access: &ItemAccess<'_>) -> Result<()> {
        if self.is_administrator() {
            return Ok(());
        }
        let path = access.index.map_or(Cow::from(name), |index| format!("{name}/index/{index}").into());
        let (resource, attached) = resource_of(&path, table);
        let schema = table.map(|table| &table.schema);
        let judge = |key: Option<Value<'_>>| {
            let returned = access.returned.map(|options| options.values);
            let facts = ItemFacts { operation: self.call.operation, access, schema, key, returned };
            self.judge(access.action, resource, &facts, attached)?;
            // A failed condition then returns the whole item, as `ALL_OLD` does.
            if access.returned.is_some_and(|options| options.item_on_failure) {
                let facts = ItemFacts { returned: Some(ReturnValues::AllOld), ..facts };
                self.judge(access.action, resource, &facts, attached)?;
            }
            Ok(())
        };
        match schema {
            Some(schema) => access.for_each_key(schema, judge),
            None => judge(None),
        }
    }
}
