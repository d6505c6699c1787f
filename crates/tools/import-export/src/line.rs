//! One line of an export, in both directions.
//!
//! ```text
//! {"export":{...}}                                   the header
//! {"key":"k","values":["text",{"base64":"/w=="}]}    a key of a bucket
//! {"key":"k","map":{"book":"2"}}                     the same with a "set", a "map" or a "counter"
//! {"Item":{"id":{"S":"k"}}}                          an item, as DynamoDB exports it
//! {"end":{"keys":2}}                                 shows that the export was not cut short
//! ```

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_json::bytes_to_json;
use dynamo_json::{Data, Whole};
use dynamo_wire::{DataType, Typed, v1::Record};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::manifest::{INCREMENTAL, ION};

/// How records become lines.
#[derive(Clone)]
pub enum Encoding {
    /// The keys of a bucket, with all their values.
    Keys,
    /// Sets, maps or counters.
    Typed,
    /// The keys of a bucket without siblings, as items with the attributes `key` and `value`.
    Pairs,
    /// The items of a DynamoDB table.
    Items(ItemFormat),
}

impl Encoding {
    /// Appends a record's line. Returns its size, for an item by DynamoDB's way to count.
    pub fn write(&self, record: &Record, out: &mut Vec<u8>) -> Result<usize, String> {
        let line = match (self, &record.values[..]) {
            (Self::Keys, values) => {
                let values = values.iter().map(|value| bytes_to_json(value)).collect();
                Value::from_iter([("key", bytes_to_json(&record.key)), ("values", values)])
            }
            (Self::Typed, [value]) => {
                let value = Typed::decode(value.clone()).ok_or("its type is newer than this command")?;
                Value::from_iter([("key", bytes_to_json(&record.key)), dynamo_json::typed(&value)])
            }
            (Self::Pairs, [value]) => {
                // All keys of a DynamoDB table have one type, and only B can hold every key.
                let binary = |bytes: &[u8]| json!({ "B": STANDARD.encode(bytes) });
                let value = str::from_utf8(value).map_or_else(|_| binary(value), |text| json!({ "S": text }));
                json!({ "Item": { "key": binary(&record.key), "value": value } })
            }
            (Self::Items(format), [item]) => {
                let size = format.to_json(item, out).map_err(|_| "its format is newer than this command")?;
                out.push(b'\n');
                return Ok(size);
            }
            _ => return Err("it has siblings, and an item has one value".to_owned()),
        };
        serde_json::to_writer(&mut *out, &line).expect("a vector takes any JSON");
        out.push(b'\n');
        Ok(record.bytes())
    }
}

/// The last line.
pub fn end(keys: u64) -> String {
    format!("{}\n", json!({ "end": { "keys": keys } }))
}

/// What a line holds.
pub enum Line {
    Header(Value),
    End {
        keys: u64,
    },
    /// `dynamo get -o json` also names the bucket.
    Key {
        record: Record,
        bucket: Option<String>,
        data_type: Option<DataType>,
    },
    /// Only its table or bucket can tell whether it is valid.
    Item,
}

/// The members that any kind of line can have.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Members {
    key: Option<Data>,
    values: Option<Vec<Data>>,
    value: Option<Data>,
    set: Option<Vec<Data>>,
    map: Option<BTreeMap<String, Data>>,
    counter: Option<Whole<i128>>,
    bucket: Option<String>,
    #[serde(rename = "context")]
    _context: Option<IgnoredAny>,
    #[serde(rename = "version")]
    _version: Option<IgnoredAny>,
    #[serde(rename = "Item")]
    item: Option<IgnoredAny>,
    export: Option<Value>,
    end: Option<End>,
}

#[derive(Deserialize)]
struct End {
    keys: u64,
}

const SHAPE: &str = r#"a record looks like {"key": "k", "values": ["v"]}"#;
const SEVERAL: &str = r#"it has more than one of "values", "set", "map" and "counter""#;

impl Line {
    pub fn read(text: &[u8]) -> Result<Self, String> {
        match text.trim_ascii_start() {
            [b'{', ..] => {}
            other if other.starts_with(b"$ion_") => return Err(ION.to_owned()),
            other => {
                let begin = String::from_utf8_lossy(&other[..other.len().min(30)]);
                return Err(format!("{begin:?} does not begin a JSON object: {SHAPE}, and CSV needs --table"));
            }
        }

        let Members { key, values, value, set, map, counter, bucket, item, export, end, .. } =
            serde_json::from_slice(text).map_err(|error| explain(text, &error))?;
        let values = match (values, value) {
            (Some(_), Some(_)) => return Err("it has both \"value\" and \"values\"".to_owned()),
            (values, value) => values.or(value.map(|value| vec![value])),
        };
        let (data_type, values) = match (typed(set, map, counter)?, values) {
            (Some(_), Some(_)) => return Err(SEVERAL.to_owned()),
            (Some(typed), None) => (Some(typed.data_type()), Some(vec![Data(typed.encode())])),
            (None, values) => (None, values),
        };

        match (key, values, item, export, end) {
            (Some(key), Some(values), None, None, None) => {
                Ok(Self::Key { record: record(key, values)?, bucket, data_type })
            }
            (None, None, Some(_), None, None) => Ok(Self::Item),
            (None, None, None, Some(header), None) => Ok(Self::Header(header)),
            (None, None, None, None, Some(End { keys })) => Ok(Self::End { keys }),
            _ => Err(format!("it is no record: {SHAPE}")),
        }
    }
}

/// The set, map or counter of a line, if it has one.
fn typed(
    set: Option<Vec<Data>>,
    map: Option<BTreeMap<String, Data>>,
    counter: Option<Whole<i128>>,
) -> Result<Option<Typed>, String> {
    if set.as_ref().is_some_and(Vec::is_empty) || map.as_ref().is_some_and(BTreeMap::is_empty) {
        return Err("it has no entries, and an import deletes no keys".to_owned());
    }
    Ok(Some(match (set, map, counter) {
        (None, None, None) => return Ok(None),
        (Some(members), None, None) => Typed::Set(members.into_iter().map(|member| member.0).collect()),
        (None, Some(entries), None) => Typed::Map(entries.into_iter().map(|(name, value)| (name, value.0)).collect()),
        (None, None, Some(Whole(sum))) => Typed::Counter(sum),
        _ => return Err(SEVERAL.to_owned()),
    }))
}

fn record(key: Data, values: Vec<Data>) -> Result<Record, String> {
    if values.is_empty() {
        return Err("\"values\" is empty, and an import deletes no keys".to_owned());
    }
    let mut values: Vec<Bytes> = values.into_iter().map(|value| value.0).collect();
    values.sort();
    values.dedup();
    Ok(Record { key: key.0, values, ..Record::default() })
}

/// Reads a line of [`Encoding::Pairs`].
pub fn read_pair(text: &[u8]) -> Option<Record> {
    #[derive(Deserialize)]
    enum Attribute {
        S(String),
        B(String),
    }
    let mut line: BTreeMap<String, BTreeMap<String, Attribute>> = serde_json::from_slice(text).ok()?;
    let mut item = line.remove("Item").filter(|item| item.len() == 2)?;
    let mut bytes = |name: &str| match item.remove(name)? {
        Attribute::S(text) => Some(Bytes::from(text)),
        Attribute::B(text) => STANDARD.decode(text).ok().map(Bytes::from),
    };
    Some(Record { key: bytes("key")?, values: vec![bytes("value")?], ..Record::default() })
}

/// Whether it is a JSON object that is not meant as a line of any export.
pub fn is_foreign(text: &[u8]) -> bool {
    serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(text).is_ok_and(|names| {
        let has = |name: &str| names.contains_key(name);
        !(["key", "Item", "export", "end"].into_iter().any(has) || (has("Keys") && has("Metadata")))
    })
}

/// Why a line in another encoding is refused.
pub const NOT_UTF8: &str = "it is not valid UTF-8: save the file as UTF-8";

/// Whether a line is in another encoding. One that is only cut short within a character is not.
pub fn is_misencoded(text: &[u8]) -> bool {
    str::from_utf8(text).is_err_and(|error| error.error_len().is_some())
}

/// Explains why a line is no record. It names the formats that users may take for this one.
fn explain(text: &[u8], error: &serde_json::Error) -> String {
    if is_misencoded(text) {
        return NOT_UTF8.to_owned();
    }
    let names: BTreeMap<String, IgnoredAny> = match serde_json::from_slice(text) {
        Ok(names) => names,
        Err(error) if error.is_eof() => return "the JSON is cut short".to_owned(),
        Err(_) if text.windows(3).any(|three| three == b"}\r{") => {
            return "the lines end with CR alone: save the file with LF or CRLF".to_owned();
        }
        Err(error) => return format!("invalid JSON: {}", without_line(&error.to_string())),
    };
    let has = |name: &str| names.contains_key(name);
    if has("Keys") && has("Metadata") {
        INCREMENTAL.to_owned()
    } else if !is_foreign(text) {
        without_line(&error.to_string())
    } else {
        "it has neither \"key\" nor \"Item\": for the items of a DynamoDB table, add --table NAME. To store whole JSON \
         documents in a bucket, use `dynamo load --key-field`"
            .to_owned()
    }
}

/// A message of serde_json without its line, which counts from the record's start. The message may quote a large value.
pub fn without_line(message: &str) -> String {
    match message.rsplit_once(" at line ") {
        Some((what, _)) if what.ends_with("hex escape") => "a string has half of a \\u surrogate pair".to_owned(),
        Some((what, position)) if position.starts_with("1 column") => {
            format!("{what:.300} at {}", &position["1 ".len()..])
        }
        Some((what, _)) => format!("{what:.300}"),
        None => format!("{message:.300}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_come_back_as_they_were() {
        dynamo_test_support::fuzz::with_random_bytes(500, |bytes| {
            let (key, value) = bytes.split_at(bytes.len() / 3);
            let written = Record { key: key.to_vec().into(), values: vec![value.to_vec().into()], ..Record::default() };
            let mut keys = Vec::new();
            let mut pairs = Vec::new();
            Encoding::Keys.write(&written, &mut keys).unwrap();
            Encoding::Pairs.write(&written, &mut pairs).unwrap();
            assert!(matches!(Line::read(&keys), Ok(Line::Key { record, .. }) if record == written));
            assert_eq!(read_pair(&pairs), Some(written));
        });
    }

    #[test]
    fn no_line_causes_a_panic() {
        dynamo_test_support::fuzz::with_random_bytes(500, |rubbish| {
            for begin in ["", "{", r#"{"key":""#, r#"{"key":"k","values":[{"base64":""#] {
                let _ = Line::read(&[begin.as_bytes(), rubbish].concat());
            }
        });
    }
}
