//! Converts items between plain JSON and DynamoDB JSON. A number keeps all its digits, because it stays a text.
//!
//! In input, `{"$set": [...]}` is a set, and `{"$binary": "BASE64"}` or a `Buffer` of Node.js a binary value.

use std::fmt::{self, Write};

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

/// The members of an object, each name once.
struct Members<'a>(Vec<(String, &'a RawValue)>);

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

/// Reads an item in plain JSON. The attributes for which `is_binary` holds are in base64.
pub fn item(json: &[u8], is_binary: impl Fn(&str) -> bool) -> Result<Value, String> {
    let mut item = members(json, 0, &mut 0)?;
    for (_, value) in item.iter_mut().filter(|(name, value)| is_binary(name) && value["S"].is_string()) {
        *value = json!({ "B": value["S"] });
    }
    Ok(item.into())
}

/// Whether an item has this attribute as DynamoDB JSON would.
pub fn has_typed(json: &str, attribute: &str) -> bool {
    let inner = |json| serde_json::from_str(json).map(|Members(members)| members).unwrap_or_default();
    inner(json).iter().any(|(name, value)| {
        name == attribute && matches!(&inner(value.get())[..], [(kind, _)] if TYPES.contains(&kind.as_str()))
    })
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

fn members(json: &[u8], depth: usize, values: &mut usize) -> Result<Map<String, Value>, String> {
    if json.len() > TEXT_BYTES_MAX {
        return Err(TOO_LARGE.to_owned());
    }
    let Members(members) = serde_json::from_slice(json).map_err(|error| without_line(&error.to_string()))?;
    members.into_iter().map(|(name, value)| Ok((name, typed(value, depth + 1, values)?))).collect()
}

fn typed(value: &RawValue, depth: usize, values: &mut usize) -> Result<Value, String> {
    *values += 1;
    let (text, invalid) = (value.get(), |error: serde_json::Error| without_line(&error.to_string()));
    Ok(match text.as_bytes()[0] {
        _ if depth > DEPTH_MAX => return Err(format!("it has more than {DEPTH_MAX} levels")),
        _ if *values > VALUES_MAX => return Err(TOO_LARGE.to_owned()),
        b'{' => {
            let members = members(text.as_bytes(), depth, values)?;
            unwrapped(&members).unwrap_or_else(|| Value::from_iter([("M", members)]))
        }
        b'[' => {
            let elements: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            let list: Result<Value, _> = elements.into_iter().map(|its| typed(its, depth + 1, values)).collect();
            Value::from_iter([("L", list?)])
        }
        b'"' => json!({ "S": serde_json::from_str::<String>(text).map_err(invalid)? }),
        b't' | b'f' => json!({ "BOOL": text == "true" }),
        b'n' => json!({ "NULL": true }),
        _ => json!({ "N": text }),
    })
}

/// The set or the binary value for which a map stands.
fn unwrapped(map: &Map<String, Value>) -> Option<Value> {
    if map.len() == 2 && map.get("type")?["S"] == "Buffer" {
        let bytes: Option<Vec<u8>> =
            map.get("data")?["L"].as_array()?.iter().map(|byte| byte["N"].as_str()?.parse().ok()).collect();
        return Some(json!({ "B": STANDARD.encode(bytes?) }));
    }
    let (name, inner) = map.iter().next().filter(|_| map.len() == 1)?;
    if name == "$binary" {
        return Some(json!({ "B": inner["S"].as_str()? }));
    }
    let members = inner["L"].as_array().filter(|members| name == "$set" && !members.is_empty())?;
    ["S", "N", "B"].into_iter().find_map(|kind| {
        let members: Option<Value> = members.iter().map(|its| its.get(kind).cloned()).collect();
        Some(json!({ format!("{kind}S"): members? }))
    })
}

/// The first attribute, besides the keys, in which any value is like this.
fn attribute_with<'a>(item: &'a Value, is_key: &dyn Fn(&str) -> bool, holds: fn(&Value) -> bool) -> Option<&'a String> {
    fn has(value: &Value, holds: fn(&Value) -> bool) -> bool {
        let mut inner =
            value["L"].as_array().into_iter().flatten().chain(value["M"].as_object().into_iter().flat_map(Map::values));
        holds(value) || inner.any(|its| has(its, holds))
    }
    item.as_object()?.iter().find(|(name, value)| !is_key(name) && has(value, holds)).map(|(name, _)| name)
}

fn is_set_or_binary(value: &Value) -> bool {
    ["B", "SS", "NS", "BS"].iter().any(|kind| value.get(kind).is_some())
}

/// What to tell the user if the plain JSON from which this item was read may have meant something else.
pub fn doubt(item: &Value, is_key: &dyn Fn(&str) -> bool) -> Option<String> {
    if let Some(name) = attribute_with(item, is_key, |value| is_typed(&value["M"])) {
        return Some(format!(
            "{name:?} looks like DynamoDB JSON, but is taken as a plain map, because the key has no type"
        ));
    }
    let name = attribute_with(item, is_key, is_set_or_binary)?;
    Some(format!(
        "$set, $binary or a Buffer in {name:?} is taken as a set or a binary value. For a map, use DynamoDB JSON"
    ))
}

/// What to tell the user if [`print()`] loses a type of this item.
pub fn loss(item: &Value, keys: &[String]) -> Option<String> {
    let is_lost = |value: &Value| is_set_or_binary(value) || value["M"].as_object().and_then(unwrapped).is_some();
    let name = attribute_with(item, &|name| keys.iter().any(|key| key == name), is_lost)?;
    Some(format!("plain JSON does not keep the type of {name:?}. To write the item back as it is, add --typed"))
}

/// Whether a value looks like DynamoDB JSON, such as `{"N": "1"}`.
pub fn is_typed(value: &Value) -> bool {
    value.as_object().is_some_and(|its| its.len() == 1 && TYPES.iter().any(|kind| its.contains_key(*kind)))
}

/// Reads a cell with a map, a list or a set. Its elements are plain, or typed as AWS's console writes them.
pub(crate) fn collection(kind: &str, cell: &str) -> Option<Value> {
    let is_set = kind.len() == 2;
    let in_braces = cell.trim().strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).filter(|_| is_set);
    let cell = in_braces.map_or(cell.to_owned(), |members| format!("[{members}]"));
    let converted = value(&cell).ok()?.get_mut(if kind == "M" { "M" } else { "L" })?.take();
    let as_given: Value = cell.parse().ok()?;
    let is_given_typed = match &as_given {
        Value::Object(members) => members.values().all(is_typed),
        other => other.as_array()?.iter().all(is_typed),
    };
    let inner = if is_given_typed { as_given } else { converted };
    if !is_set {
        return Some(json!({ kind: inner }));
    }
    let member = |its: &Value| its.as_object()?.values().next().filter(|text| text.is_string()).cloned();
    Some(json!({ kind: inner.as_array()?.iter().map(member).collect::<Option<Value>>()? }))
}

/// Whether a text is a number as JSON writes it. A postal code such as 0150 is none.
pub fn is_number(text: &[u8]) -> bool {
    matches!(text, [b'-' | b'0'..=b'9', ..]) && serde_json::from_slice::<&RawValue>(text).is_ok()
}

/// An item as plain JSON, with the attributes `first` in front. Sets become lists, and binary values base64.
pub fn print(item: &Value, first: &[String]) -> String {
    let mut members = Vec::from_iter(item.as_object().into_iter().flatten());
    members.sort_by_key(|(name, _)| first.iter().position(|own| own == *name).unwrap_or(first.len()));
    let mut text = "{".to_owned();
    for (at, (name, value)) in members.into_iter().enumerate() {
        let _ = write!(text, "{}{}:{}", if at > 0 { "," } else { "" }, json!(name), print_value(value));
    }
    text + "}"
}

/// The same for one value.
pub fn print_value(value: &Value) -> String {
    let Some((kind, inner)) = value.as_object().and_then(|its| its.iter().next()) else { return "null".to_owned() };
    let list = |each: &dyn Fn(&Value) -> String| {
        format!("[{}]", Vec::from_iter(inner.as_array().into_iter().flatten().map(each)).join(","))
    };
    let digits = |number: &Value| number.as_str().unwrap_or("null").to_owned();
    match kind.as_str() {
        "N" => digits(inner),
        "NS" => list(&digits),
        "L" => list(&print_value),
        "M" => print(inner, &[]),
        "NULL" => "null".to_owned(),
        _ => inner.to_string(),
    }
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
        assert_eq!(print(&typed, &["id".to_owned()]), text);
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
            cells.iter().for_each(|cell| assert_eq!(collection(kind, cell), Some(json!({ kind: inner })), "{cell}"));
        }
        assert_eq!([collection("M", "[]"), collection("L", "a"), collection("SS", "[[]]")], [None, None, None]);
    }
}
