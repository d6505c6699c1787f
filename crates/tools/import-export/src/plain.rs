//! Converts items between plain JSON and DynamoDB JSON, without loss. A number keeps all its digits, because it stays a
//! text. A *wrapper* says what JSON has no type for:
//!
//! ```text
//! {"$set": [...]}          a set
//! {"$binary": "BASE64"}    a binary value. A `Buffer` of Node.js is read as one, too
//! {"$map": {...}}          a map that would be taken for a wrapper
//! {"$string": "..."}       a string where an index expects a binary key, so that it is not taken for base64
//! ```
//!
//! The console's `plain.js` has the same format.

use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, Visitor},
};
use serde_json::{Map, Value, json, value::RawValue};

use crate::{import::TYPES, line::without_line};

/// DynamoDB's limit.
const DEPTH_MAX: usize = 32;
/// No item of 400 KB has more values, or a longer text.
const VALUES_MAX: usize = 400 << 10;
pub(crate) const TEXT_BYTES_MAX: usize = 32 << 20;
const TOO_LARGE: &str = "it is larger than the limit of 400 KB for an item";
const SET: &str = "$set";
const BINARY: &str = "$binary";
const MAP: &str = "$map";
const STRING: &str = "$string";

type Member<'a> = (String, &'a RawValue);

/// The members of an object, sorted by name, and each name once.
struct Members<'a>(Vec<Member<'a>>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        self.0.sort_by(|one, other| one.0.cmp(&other.0));
        match self.0.windows(2).find(|two| two[0].0 == two[1].0) {
            Some(two) => Err(A::Error::custom(format!("the attribute {:?} comes twice", two[0].0))),
            None => Ok(self),
        }
    }
}

/// Reads an item in plain JSON. A string is base64 in the attributes for which `is_binary` holds.
pub fn item(json: &[u8], is_binary: impl Fn(&str) -> bool) -> Result<Value, String> {
    let mut value_count = 0;
    let attribute = |(name, given): Member<'_>| {
        let value = typed(given, 1, &mut value_count)?;
        let is_base64 = given.get().starts_with('"') && is_binary(&name);
        Ok((name, if is_base64 { json!({ "B": value["S"] }) } else { value }))
    };
    members(json)?.into_iter().map(attribute).collect()
}

/// Whether an item has this attribute as DynamoDB JSON would.
pub fn has_typed(json: &str, attribute: &str) -> bool {
    members(json.as_bytes()).is_ok_and(|all| all.iter().any(|(name, value)| name == attribute && looks_typed(value)))
}

/// Whether an item has attributes, and each of them as DynamoDB JSON would.
pub fn has_only_typed(json: &str) -> bool {
    members(json.as_bytes()).is_ok_and(|all| !all.is_empty() && all.iter().all(|(_, value)| looks_typed(value)))
}

/// As [`is_typed`], for a value that is not parsed yet.
pub(crate) fn looks_typed(value: &RawValue) -> bool {
    matches!(members(value.get().as_bytes()).as_deref(), Ok([(kind, _)]) if TYPES.contains(&kind.as_str()))
}

/// Reads an item in DynamoDB JSON. Its table checks the values.
pub fn typed_item(json: &str) -> Result<Value, String> {
    if json.len() > TEXT_BYTES_MAX || json.matches(',').count() > VALUES_MAX {
        return Err(TOO_LARGE.to_owned());
    }
    serde_json::from_str(json).and_then(|Members(_)| json.parse()).map_err(|error| without_line(&error.to_string()))
}

/// Reads any value in plain JSON.
pub fn value(json: &str) -> Result<Value, String> {
    typed(serde_json::from_str(json).map_err(|error| error.to_string())?, 0, &mut 0)
}

fn members(json: &[u8]) -> Result<Vec<Member<'_>>, String> {
    if json.len() > TEXT_BYTES_MAX {
        return Err(TOO_LARGE.to_owned());
    }
    serde_json::from_slice(json).map(|Members(members)| members).map_err(|error| without_line(&error.to_string()))
}

/// Converts a value at this depth of its item. `value_count` counts the values of the whole item.
fn typed(value: &RawValue, depth: usize, value_count: &mut usize) -> Result<Value, String> {
    *value_count += 1;
    if depth > DEPTH_MAX {
        return Err(format!("it has more than {DEPTH_MAX} levels"));
    }
    if *value_count > VALUES_MAX {
        return Err(TOO_LARGE.to_owned());
    }

    let text = value.get();
    let invalid = |error: serde_json::Error| without_line(&error.to_string());
    Ok(match text.as_bytes()[0] {
        b'{' => typed_object(members(text.as_bytes())?, depth, value_count)?,
        b'[' => {
            let elements: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            let list: Result<Value, _> =
                elements.into_iter().map(|value| typed(value, depth + 1, value_count)).collect();
            Value::from_iter([("L", list?)])
        }
        b'"' => json!({ "S": serde_json::from_str::<String>(text).map_err(invalid)? }),
        b't' | b'f' => json!({ "BOOL": text == "true" }),
        b'n' => json!({ "NULL": true }),
        _ => json!({ "N": text }),
    })
}

/// Converts an object. A wrapper is no level of the item, and one with the wrong content is an ordinary map.
fn typed_object(object: Vec<Member<'_>>, depth: usize, value_count: &mut usize) -> Result<Value, String> {
    let unwrapped = match &object[..] {
        [(name, inner)] if name == SET => set(inner, value_count),
        [(name, inner)] if name == STRING => string(inner).map(|text| json!({ "S": text })),
        _ => binary(&object).map(|base64| json!({ "B": base64 })),
    };
    if let Some(value) = unwrapped {
        return Ok(value);
    }
    let entries = match &object[..] {
        [(name, inner)] if name == MAP && inner.get().starts_with('{') => members(inner.get().as_bytes())?,
        _ => object,
    };
    let entries = entries.into_iter().map(|(name, value)| Ok((name, typed(value, depth + 1, value_count)?)));
    Ok(Value::from_iter([("M", entries.collect::<Result<Map<_, _>, String>>()?)]))
}

fn string(value: &RawValue) -> Option<String> {
    serde_json::from_str(value.get()).ok()
}

/// The base64 of the binary value for which an object stands.
fn binary(object: &[Member<'_>]) -> Option<String> {
    match object {
        [(name, base64)] if name == BINARY => string(base64),
        [(first, bytes), (second, kind)] if first == "data" && second == "type" && string(kind)? == "Buffer" => {
            Some(STANDARD.encode(serde_json::from_str::<Vec<u8>>(bytes.get()).ok()?))
        }
        _ => None,
    }
}

/// The set of these elements, if they have one type that a set can hold.
fn set(list: &RawValue, value_count: &mut usize) -> Option<Value> {
    let elements: Vec<&RawValue> = serde_json::from_str(list.get()).ok()?;
    if *value_count + elements.len() > VALUES_MAX {
        return None;
    }
    let (kind, read): (_, fn(&RawValue) -> Option<String>) = match elements.first()?.get().as_bytes()[0] {
        b'"' => ("SS", string),
        b'{' => ("BS", |element| binary(&members(element.get().as_bytes()).ok()?)),
        _ => ("NS", |element| is_number(element.get().as_bytes()).then(|| element.get().to_owned())),
    };
    let texts = elements.into_iter().map(read).collect::<Option<Vec<_>>>()?;
    *value_count += texts.len();
    Some(json!({ kind: texts }))
}

/// Whether a value looks like DynamoDB JSON, such as `{"N": "1"}`.
pub fn is_typed(value: &Value) -> bool {
    value.as_object().is_some_and(|members| members.len() == 1 && TYPES.iter().any(|kind| members.contains_key(*kind)))
}

/// Reads a cell with a map, a list or a set. With `may_be_typed`, it may be as AWS's console writes it.
pub(crate) fn collection(kind: &str, cell: &str, may_be_typed: bool) -> Option<Value> {
    let is_set = kind.len() == 2;
    // A set may also be in braces: `{"a", "b"}`.
    let cell = match cell.trim().strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        Some(members) if is_set => format!("[{members}]"),
        _ => cell.to_owned(),
    };

    let converted = value(&cell).ok()?.get_mut(if kind == "M" { "M" } else { "L" })?.take();
    let as_given: Value = cell.parse().ok()?;
    let is_given_typed = match &as_given {
        Value::Object(members) => members.values().all(is_typed),
        other => other.as_array()?.iter().all(is_typed),
    };
    let inner = if may_be_typed && is_given_typed { as_given } else { converted };
    if !is_set {
        return Some(json!({ kind: inner }));
    }

    // A set lists its members without their types.
    let member = |value: &Value| value.as_object()?.values().next().filter(|text| text.is_string()).cloned();
    Some(json!({ kind: inner.as_array()?.iter().map(member).collect::<Option<Value>>()? }))
}

/// Whether a text is a number as JSON writes it. A postal code such as 0150 is none.
pub fn is_number(text: &[u8]) -> bool {
    matches!(text, [b'-' | b'0'..=b'9', ..]) && serde_json::from_slice::<&RawValue>(text).is_ok()
}

/// An item as plain JSON, with the attributes `first` in front. [`item()`] reads it back, with the same `is_binary`.
pub fn print(item: &Value, first: &[String], is_binary: impl Fn(&str) -> bool) -> String {
    let mut attributes = Vec::from_iter(item.as_object().into_iter().flatten());
    attributes.sort_by_key(|(name, _)| first.iter().position(|wanted| wanted == *name).unwrap_or(first.len()));
    object(attributes.into_iter().map(|(name, value)| match value.get("S") {
        Some(text) if is_binary(name) => (name.as_str(), object([(STRING, text.to_string())])),
        _ => (name.as_str(), print_value(value)),
    }))
}

fn print_value(value: &Value) -> String {
    match kind_and_content(value) {
        ("B", base64) => object([(BINARY, base64.to_string())]),
        ("BS", all) => object([(SET, list(all, |base64| object([(BINARY, base64.to_string())])))]),
        ("SS" | "NS", _) => object([(SET, print_bare(value))]),
        _ => print_bare(value),
    }
}

/// A value whose type the reader knows. A set is a list then, and a binary value its base64.
pub fn print_bare(value: &Value) -> String {
    let digits = |number: &Value| number.as_str().unwrap_or("null").to_owned();
    match kind_and_content(value) {
        ("N", number) => digits(number),
        ("NS", all) => list(all, digits),
        ("L", all) => list(all, print_value),
        ("M", Value::Object(entries)) => {
            let map = object(entries.iter().map(|(name, value)| (name.as_str(), print_value(value))));
            if looks_like_wrapper(entries) { object([(MAP, map)]) } else { map }
        }
        ("NULL", _) => "null".to_owned(),
        (_, content) => content.to_string(),
    }
}

fn looks_like_wrapper(entries: &Map<String, Value>) -> bool {
    match entries.len() {
        1 => [SET, BINARY, MAP, STRING].iter().any(|name| entries.contains_key(*name)),
        2 => entries.contains_key("data") && entries.get("type").is_some_and(|kind| kind["S"] == "Buffer"),
        _ => false,
    }
}

fn kind_and_content(value: &Value) -> (&str, &Value) {
    let typed = value.as_object().and_then(|typed| typed.iter().next());
    typed.map_or(("NULL", value), |(kind, content)| (kind.as_str(), content))
}

/// The values are JSON already.
fn object<'a>(members: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let members = members.into_iter().map(|(name, value)| format!("{}:{value}", json!(name)));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

fn list(elements: &Value, print: impl Fn(&Value) -> String) -> String {
    format!("[{}]", Vec::from_iter(elements.as_array().into_iter().flatten().map(print)).join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_comes_back_with_all_its_digits() {
        let text = r#"{"id":"AA==","a":[12345678901234567890.5,null,true],"m":{"S":"é\n"},"z":-1e-130}"#;
        let typed = item(text.as_bytes(), |name| name == "id").unwrap();
        assert_eq!(typed["id"], json!({ "B": "AA==" }));
        assert_eq!(typed["a"]["L"][0], json!({ "N": "12345678901234567890.5" }));
        assert_eq!(print(&typed, &["id".to_owned()], |_| false), text.replace(r#""AA==""#, r#"{"$binary":"AA=="}"#));
    }

    #[test]
    fn a_wrapper_says_what_json_has_no_type_for() {
        for (text, typed) in [
            (r#"{"$set":["a"]}"#, json!({ "SS": ["a"] })),
            (r#"{"$set":[1.5]}"#, json!({ "NS": ["1.5"] })),
            (r#"{"$set":[{"$binary":"AA=="}]}"#, json!({ "BS": ["AA=="] })),
            (r#"{"$map":{"$set":["a"]}}"#, json!({ "M": { "$set": { "L": [{ "S": "a" }] } } })),
            (r#"{"$string":"AA=="}"#, json!({ "S": "AA==" })),
        ] {
            let text = format!(r#"{{"v":{text}}}"#);
            assert_eq!(item(text.as_bytes(), |_| true).unwrap()["v"], typed);
            assert_eq!(print(&json!({ "v": typed }), &[], |_| true), text);
        }
        assert_eq!(value(r#"{"$set":5}"#).unwrap(), json!({ "M": { "$set": { "N": "5" } } }));
    }

    #[test]
    fn what_would_lose_a_value_or_the_stack_is_refused() {
        let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(5000), "]".repeat(5000));
        for (text, says) in [(r#"{"m":{"a":1,"b":2,"a":3}}"#, "\"a\" comes twice"), (&deep, "levels"), ("[]", "object")]
        {
            assert!(item(text.as_bytes(), |_| false).unwrap_err().contains(says), "{says}");
        }
    }

    #[test]
    fn a_cell_has_its_collection_plain_or_typed() {
        for (kind, cells, inner) in [
            ("M", &[r#"{"n": 1}"#, r#"{ "n" : { "N" : "1" } }"#][..], json!({ "n": { "N": "1" } })),
            ("L", &[r#"["a"]"#, r#"[{"S":"a"}]"#], json!([{ "S": "a" }])),
            ("NS", &["[1, 2.50]", r#"{ "1", "2.50" }"#], json!(["1", "2.50"])),
        ] {
            cells
                .iter()
                .for_each(|cell| assert_eq!(collection(kind, cell, true), Some(json!({ kind: inner })), "{cell}"));
        }
        for (kind, cell) in [("M", "[]"), ("L", "a"), ("SS", "[[]]")] {
            assert_eq!(collection(kind, cell, true), None);
        }
    }
}
