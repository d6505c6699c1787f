//! Converts the items of one table between the stored format and DynamoDB JSON, and makes writes of them.

use std::{collections::BTreeMap, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_item::{Error, IndexKey, Key, Mutation, Response};
use dynamo_table_layer::{TableSchema, definition::Definition};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{
    error::{ApiError, Result, ensure},
    expression::{Condition, Operand, Operator, Path, Step},
    parameters::parse,
    program::{Change, Program, ReturnOptions, Written},
    schema::{ItemSource, KeyAttribute, Schema, index_keys},
    tables::{self, template},
    value::{Document, ITEM_SIZE_MAX, JsonWriter, TOO_LARGE, Type, Value, number::Number, text},
};

/// The keys and local indexes of a table. Clones are cheap.
#[derive(Clone)]
pub struct ItemFormat {
    schema: Arc<Schema>,
}

/// A line of DynamoDB's export format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Line {
    item: Document,
}

impl ItemFormat {
    pub(crate) fn new(definition: &Definition) -> Result<Self> {
        Ok(Self { schema: Arc::new(Schema::of(definition).ok_or(Error::NewerFormat)?) })
    }

    /// Reads and checks a definition.
    pub fn of_definition(definition: &str) -> Result<Self> {
        Self::new(&template::read(definition)?)
    }

    /// Checks the parameters of `CreateTable`, as a node would. They may have a `TimeToLiveSpecification`.
    pub fn of_new_table(parameters: &str) -> Result<Self> {
        Self::new(&tables::check_new(parameters.as_bytes())?)
    }

    /// Reads `{"Item": {...}}`, with the checks of `PutItem`. Returns the item's key, and the item as it is stored.
    pub fn from_json(&self, json: &[u8]) -> Result<(Key, Bytes)> {
        let Line { item } = parse(json).map_err(|error| naming_attribute(error, json))?;
        Ok((self.check(&item)?.0, item.bytes().clone()))
    }

    /// Appends a stored item as `{"Item":{...}}`. Returns its size by DynamoDB's way to count.
    pub fn to_json(&self, value: &Bytes, out: &mut Vec<u8>) -> Result<usize> {
        item_to_json(value, out)
    }

    /// The write that stores an item with its index keys. Give the response to [`ItemFormat::is_kept`].
    pub fn put(&self, key: &Key, value: Bytes, keep_existing: bool) -> Result<Mutation> {
        let index_keys = self.check_stored(key, &value)?;
        let mut condition = Condition::default();
        if keep_existing {
            let operands = vec![Operand::Path(Path::of_attribute(&self.schema.partition.name))];
            condition.0.push(Step::Test { operator: Operator::NotExists, operands });
        }
        let wanted = ReturnOptions { item_on_failure: keep_existing, ..ReturnOptions::default() };
        Program { condition, wanted, indexes: Vec::new(), change: Change::Put { value, index_keys } }.to_mutation(&[])
    }

    /// Checks an item that comes in the stored format. Returns its keys in local indexes.
    pub(crate) fn check_stored(&self, key: &Key, value: &Bytes) -> Result<Vec<IndexKey>> {
        let item = Document::open(value.clone()).ok().filter(|item| is_canonical(item.root()));
        let item = item.ok_or_else(|| ApiError::validation("the item is damaged, or in a later release's format"))?;
        let (own_key, index_keys) = self.check(&item)?;
        ensure!(own_key == *key, "the item {} came under another key", self.show_key(&own_key));
        Ok(index_keys)
    }

    /// Whether a [`put`](ItemFormat::put) of `value` has left a different item in place.
    pub fn is_kept(response: Response, value: &Bytes) -> Result<bool> {
        match Written::from_response(Ok(response)) {
            Ok(_) => Ok(false),
            Err(error) => error.item().map(|item| item.bytes() != value).ok_or(error),
        }
    }

    /// A table may have items that one of its global indexes leaves out. A copy must take them too.
    fn check(&self, item: &Document) -> Result<(Key, Vec<IndexKey>)> {
        let key = self.schema.key_of_item(item)?;
        ensure!(item.size() <= ITEM_SIZE_MAX, "{TOO_LARGE} of 400 KB");
        let index_keys = index_keys(&self.schema.indexes, item, &key.sort_key, ItemSource::Put)?;
        Ok((key, index_keys))
    }

    /// Why a global index leaves out a stored item that has attributes of its key.
    pub fn misfit(&self, value: &Bytes) -> Option<ApiError> {
        let item = self.schema.globals.first().and_then(|_| Document::open(value.clone()).ok())?;
        self.schema.globals.iter().find_map(|index| index.check(&item, ItemSource::Put, |_| true).err())
    }

    /// A key for a message, such as `user="ann", order=7`.
    pub fn show_key(&self, key: &Key) -> String {
        let parts = self.schema.key_attributes().zip([&key.partition_key, &key.sort_key]);
        Vec::from_iter(parts.map(|(attribute, payload)| show_attribute(attribute, payload))).join(", ")
    }

    /// The key attributes for a message, such as `user:S, order:N`.
    pub fn show_schema(&self) -> String {
        Vec::from_iter(self.schema.key_attributes().map(|key| format!("{}:{}", text(&key.name), key.kind))).join(", ")
    }

    /// Whether both tables have the same key attributes. Their indexes may differ.
    pub fn is_compatible(&self, other: &ItemFormat) -> bool {
        let [own, others] = [self, other].map(|format| format.schema.key_attributes().map(|key| (&key.name, key.kind)));
        own.eq(others)
    }

    /// Whether partition keys are stored as users write them, so that a prefix can select them. Numbers are not.
    pub fn has_prefixes(&self) -> bool {
        self.schema.partition.kind != Type::Number
    }
}

/// [`ItemFormat::to_json`], for an item whose table may be unknown.
pub fn item_to_json(value: &Bytes, out: &mut Vec<u8>) -> Result<usize> {
    let item = Document::open(value.clone())?;
    let mut json = JsonWriter::object();
    json.key("Item").document(&item);
    out.extend_from_slice(&json.finish());
    Ok(item.size())
}

/// A column says little about a line that a reader has made from another form.
fn naming_attribute(error: ApiError, json: &[u8]) -> ApiError {
    if error.message() == TOO_LARGE {
        return ApiError::validation(format!("{TOO_LARGE} of 400 KB"));
    }
    let line: BTreeMap<String, BTreeMap<String, &RawValue>> = serde_json::from_slice(json).unwrap_or_default();
    // The message comes from the named attribute itself, because another one may have caused `error`.
    let own_error = |(name, value): (&String, &&RawValue)| {
        let alone = format!("{{{}:{value}}}", serde_json::Value::from(name.as_str()));
        let error = parse::<Document>(alone.as_bytes()).err()?;
        let why = error.message().rsplit_once(" at line ").map_or(error.message(), |(why, _)| why);
        Some(ApiError::validation(format!("{why}, in the attribute \"{name:.255}\"")))
    };
    line.get("Item").into_iter().flatten().find_map(own_error).unwrap_or(error)
}

/// Whether the API could have made these bytes. Expressions rely on the order, and responses on valid UTF-8.
fn is_canonical(value: Value<'_>) -> bool {
    match value.kind {
        Type::String => str::from_utf8(value.payload).is_ok(),
        Type::Number | Type::Binary => true,
        Type::Bool => matches!(value.payload, [0 | 1]),
        Type::Null => value.payload.is_empty(),
        Type::List => value.elements().all(is_canonical),
        Type::StringSet | Type::NumberSet | Type::BinarySet => {
            value.elements().is_sorted_by(|one, next| one.payload < next.payload) && value.elements().all(is_canonical)
        }
        Type::Map => {
            value.entries().is_sorted_by(|one, next| one.0 < next.0)
                && value.entries().all(|(name, inner)| str::from_utf8(name).is_ok() && is_canonical(inner))
        }
    }
}

fn show_attribute(attribute: &KeyAttribute, payload: &[u8]) -> String {
    let name = text(&attribute.name);
    match (attribute.kind, Number::decode(payload)) {
        (Type::String, _) => format!("{name}={:?}", text(payload)),
        (Type::Number, Some(number)) => {
            let mut digits = Vec::new();
            number.print(&mut digits);
            format!("{name}={}", text(&digits))
        }
        _ => format!("{name}=base64:{}", STANDARD.encode(payload)),
    }
}
