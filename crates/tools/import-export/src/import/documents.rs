//! Finds the items in the JSON that AWS's tools read and write: a bare item, the response to a Scan or Query, and a
//! request to BatchWriteItem. It also takes an item in plain JSON. Each item becomes a line `{"Item": ...}`. Only its
//! table can tell whether it is valid.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::value::RawValue;

use super::declared::Declared;
use crate::{input::Text, line::without_line, plain};

/// What one JSON object of the input holds.
pub enum Document {
    /// One line of an export, or something that is no record.
    Line(Text),
    /// A response to a Scan or Query. `missing` of the items that it counts are not in it.
    Page { items: Vec<Text>, is_last: bool, missing: u64 },
    /// A request to BatchWriteItem: the items of each table.
    Writes(Vec<(String, Vec<Text>)>),
}

/// An item as a line. It takes much less memory than a `Value`, and a response may hold a whole table.
#[derive(Deserialize)]
#[serde(from = "Box<RawValue>")]
struct ItemLine(Bytes);

impl ItemLine {
    fn is_put_request(&self) -> bool {
        matches!(serde_json::from_slice(&self.0), Ok(Wrapped::Item(WriteRequest::PutRequest { .. })))
    }
}

impl From<Box<RawValue>> for ItemLine {
    fn from(item: Box<RawValue>) -> Self {
        Self(line_of(item.get().as_bytes()))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScanPage {
    items: Vec<ItemLine>,
    count: Option<u64>,
    /// Some SDKs give the last page an empty one.
    last_evaluated_key: Option<BTreeMap<String, IgnoredAny>>,
    /// The AWS CLI writes this with `--max-items`.
    next_token: Option<IgnoredAny>,
}

impl From<ScanPage> for Document {
    fn from(ScanPage { items, count, last_evaluated_key, next_token }: ScanPage) -> Self {
        // Where the AWS CLI has cut a page, it still counts all of it.
        let count = if next_token.is_some() { 0 } else { count.unwrap_or(0) };
        Self::Page {
            is_last: next_token.is_none() && last_evaluated_key.is_none_or(|key| key.is_empty()),
            missing: count.saturating_sub(items.len() as u64),
            items: items.into_iter().map(|item| Ok(item.0)).collect(),
        }
    }
}

#[derive(Deserialize)]
enum WriteRequest {
    PutRequest {
        #[serde(rename = "Item")]
        item: ItemLine,
    },
    DeleteRequest(IgnoredAny),
}

#[derive(Deserialize)]
enum Wrapped {
    Item(WriteRequest),
}

type RequestItems = BTreeMap<String, Vec<WriteRequest>>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchWrite {
    request_items: RequestItems,
}

impl Document {
    /// Plain JSON counts as an item only if it has the key of the `declared` table.
    pub fn of(text: Text, declared: Option<&Declared>) -> Self {
        let json = text.as_deref().unwrap_or_default();
        if !json.trim_ascii_start().starts_with(b"{") {
            return Self::Line(text);
        }
        if let Some(item) = single_item(json, declared) {
            return Self::Line(match item {
                SingleItem::AsGiven => text,
                SingleItem::Converted(line) => line,
            });
        }
        if let Ok(page) = serde_json::from_slice::<ScanPage>(json)
            // A table may have the name `Items`, too.
            && !page.items.first().is_some_and(ItemLine::is_put_request)
        {
            return page.into();
        }

        // A request comes with or without its member `RequestItems` around the tables.
        let whole_request = || serde_json::from_slice(json).map(|BatchWrite { request_items }| request_items);
        match serde_json::from_slice(json).or_else(|_| whole_request()) {
            Ok(tables) => Self::of_writes(tables),
            // The reader of lines would stop at the first attribute of plain JSON, and blame that.
            Err(_) if declared.is_some() && !json.starts_with(br#"{"Item":"#) => {
                let invalid = |why: serde_json::Error| format!("it is not JSON: {}", without_line(&why.to_string()));
                Self::Line(serde_json::from_slice::<IgnoredAny>(json).map_err(invalid).and(text))
            }
            Err(_) => Self::Line(text),
        }
    }

    fn of_writes(tables: RequestItems) -> Self {
        let item = |write| match write {
            WriteRequest::PutRequest { item } => Ok(item.0),
            WriteRequest::DeleteRequest(_) => Err("it is a DeleteRequest, and an import deletes no keys".to_owned()),
        };
        Self::Writes(
            tables.into_iter().map(|(table, writes)| (table, writes.into_iter().map(item).collect())).collect(),
        )
    }
}

/// A JSON object that is one record.
enum SingleItem {
    /// It is a line of an export already, or it is empty.
    AsGiven,
    Converted(Text),
}

/// `None` unless the object is one item, in plain JSON or in DynamoDB JSON.
fn single_item(json: &[u8], declared: Option<&Declared>) -> Option<SingleItem> {
    let members: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
    // The key decides first, because any other attribute may look like DynamoDB JSON.
    if let Some(declared) = declared
        && has_key(&members, declared, is_plain_key)
    {
        let item = plain::item(json, |name| declared.type_of(name) == Some("B"));
        return Some(SingleItem::Converted(item.map(|item| line_of(item.to_string().as_bytes()))));
    }

    // In DynamoDB JSON, each value is an object.
    if !members.values().all(|value| value.get().starts_with('{')) {
        return None;
    }
    // A lone member `Item` wraps an item, unless it is the table's key.
    let has_typed_key = declared.is_some_and(|declared| has_key(&members, declared, plain::looks_typed));
    if members.is_empty() || (members.keys().eq(["Item"]) && !has_typed_key) {
        Some(SingleItem::AsGiven)
    } else if members.values().any(|value| plain::looks_typed(value)) {
        Some(SingleItem::Converted(Ok(line_of(json))))
    } else {
        None
    }
}

/// Whether the object has all attributes of the table's key, each in this form.
fn has_key(members: &BTreeMap<String, &RawValue>, declared: &Declared, has_form: fn(&RawValue) -> bool) -> bool {
    declared.key_names().all(|key| members.get(key).is_some_and(|value| has_form(value)))
}

fn is_plain_key(value: &RawValue) -> bool {
    !value.get().starts_with(['{', '[']) || plain::value(value.get()).is_ok_and(|typed| typed.get("B").is_some())
}

fn line_of(item: &[u8]) -> Bytes {
    [br#"{"Item":"#, item, b"}"].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::TypedName;

    #[test]
    fn plain_json_with_a_trailing_comma_is_refused_for_that() {
        let declared = Declared::of_keys(&[TypedName::new("id", "S")]);
        let Document::Line(Err(why)) = Document::of(Ok(r#"{"id":"a",}"#.into()), declared.as_ref()) else { panic!() };
        assert_eq!(why, "it is not JSON: key must be a string at column 11");
    }

    #[test]
    fn no_document_causes_a_panic() {
        let declared = Declared::of_keys(&[TypedName::new("a", "S")]);
        dynamo_test_support::fuzz::with_random_bytes(500, |rubbish| {
            for begin in ["{", r#"{"a":"","b":"#, r#"{"a":{"S":"#, r#"{"Items":["#, r#"{"T":[{"PutRequest":{"Item":"#] {
                let _ = Document::of(Ok([begin.as_bytes(), rubbish].concat().into()), declared.as_ref());
            }
        });
    }
}
