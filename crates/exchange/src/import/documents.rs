//! Finds the items in the JSON that AWS's tools read and write: a bare item, the answer to a Scan or Query, and a
//! request to BatchWriteItem. Each item becomes a line `{"Item": ...}`. Only its table can tell whether it is valid.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;

use crate::input::Text;

const TYPES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "M", "L", "SS", "NS", "BS"];

/// What one JSON object of the input holds.
pub enum Document {
    /// One line of an export, or something that is no record.
    Line(Text),
    /// An answer to a Scan or Query.
    Page { items: Vec<Text>, is_last: bool },
    /// A request to BatchWriteItem.
    Writes { table: String, items: Vec<Text> },
}

/// An item as a line. It takes much less memory than a `Value`, and an answer may hold a whole table.
#[derive(Deserialize)]
#[serde(from = "Value")]
struct ItemLine(Bytes);

impl From<Value> for ItemLine {
    fn from(item: Value) -> Self {
        Self(line_of(item.to_string().as_bytes()))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScanPage {
    items: Vec<ItemLine>,
    last_evaluated_key: Option<IgnoredAny>,
    /// The AWS CLI writes this with `--max-items`.
    next_token: Option<IgnoredAny>,
}

#[derive(Deserialize)]
enum WriteRequest {
    PutRequest {
        #[serde(rename = "Item")]
        item: ItemLine,
    },
    DeleteRequest(IgnoredAny),
}

type RequestItems = BTreeMap<String, Vec<WriteRequest>>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchWrite {
    request_items: RequestItems,
}

impl Document {
    pub fn of(text: Text) -> Self {
        // Files that were joined with `cat` have byte order marks in the middle.
        let json = text.as_deref().unwrap_or_default();
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        if !json.trim_ascii_start().starts_with(b"{") {
            return Self::Line(text);
        }
        if let Ok(members) = serde_json::from_slice::<BTreeMap<String, BTreeMap<String, IgnoredAny>>>(json) {
            let is_typed =
                |value: &BTreeMap<String, _>| value.len() == 1 && TYPES.iter().any(|its| value.contains_key(*its));
            if members.keys().eq(["Item"]) || members.is_empty() {
                return Self::Line(text);
            } else if members.values().any(is_typed) {
                return Self::Line(Ok(line_of(json)));
            }
        }
        if let Ok(ScanPage { items, last_evaluated_key, next_token }) = serde_json::from_slice(json)
            // A table may have the name `Items`, too.
            && !items.first().is_some_and(|item| item.0.starts_with(br#"{"Item":{"PutRequest":{"Item":"#))
        {
            let items = items.into_iter().map(|item| Ok(item.0)).collect();
            return Self::Page { items, is_last: last_evaluated_key.or(next_token).is_none() };
        }
        let whole = || serde_json::from_slice(json).map(|BatchWrite { request_items }| request_items);
        serde_json::from_slice(json).or_else(|_| whole()).map_or_else(|_| Self::Line(text.clone()), Self::of_writes)
    }

    fn of_writes(mut tables: RequestItems) -> Self {
        let names = Vec::from_iter(tables.keys().map(String::as_str)).join(", ");
        let Some((table, writes)) = tables.pop_first().filter(|_| tables.is_empty()) else {
            return Self::Line(Err(format!("it has to write to one table, not to [{names}]: make a file for each")));
        };
        let items = writes.into_iter().map(|write| match write {
            WriteRequest::PutRequest { item } => Ok(item.0),
            WriteRequest::DeleteRequest(_) => Err("it is a DeleteRequest, and an import deletes no keys".to_owned()),
        });
        Self::Writes { table, items: items.collect() }
    }
}

fn line_of(item: &[u8]) -> Bytes {
    [br#"{"Item":"#, item, b"}"].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_document_causes_a_panic() {
        bolero::check!().with_iterations(500).for_each(|rubbish: &[u8]| {
            for begin in ["{", r#"{"a":{"S":"#, r#"{"Items":["#, r#"{"T":[{"PutRequest":{"Item":"#] {
                let _ = Document::of(Ok([begin.as_bytes(), rubbish].concat().into()));
            }
        });
    }
}
