//! Converts items between plain JSON and DynamoDB JSON. A number keeps all its digits, because it stays a text.

use std::fmt::{self, Write};

use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, Visitor},
};
use serde_json::{Map, Value, json, value::RawValue};

use crate::{import::TYPES, line::without_line};

/// DynamoDB's limit.
const DEPTH_MAX: usize = 32;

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
    let mut item = members(json, 0)?;
    for (_, value) in item.iter_mut().filter(|(name, value)| is_binary(name) && value["S"].is_string()) {
        *value = json!({ "B": value["S"] });
    }
    Ok(item.into())
}

/// Reads any value in plain JSON.
pub fn value(json: &str) -> Result<Value, String> {
    typed(serde_json::from_str(json).map_err(|error| error.to_string())?, 0)
}

fn members(json: &[u8], depth: usize) -> Result<Map<String, Value>, String> {
    let Members(members) = serde_json::from_slice(json).map_err(|error| without_line(&error.to_string()))?;
    members.into_iter().map(|(name, value)| Ok((name, typed(value, depth + 1)?))).collect()
}

fn typed(value: &RawValue, depth: usize) -> Result<Value, String> {
    let (text, invalid) = (value.get(), |error: serde_json::Error| without_line(&error.to_string()));
    Ok(match text.as_bytes()[0] {
        _ if depth > DEPTH_MAX => return Err(format!("it has more than {DEPTH_MAX} levels")),
        b'{' => json!({ "M": members(text.as_bytes(), depth)? }),
        b'[' => {
            let elements: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            json!({ "L": elements.into_iter().map(|its| typed(its, depth + 1)).collect::<Result<Value, _>>()? })
        }
        b'"' => json!({ "S": serde_json::from_str::<String>(text).map_err(invalid)? }),
        b't' | b'f' => json!({ "BOOL": text == "true" }),
        b'n' => json!({ "NULL": true }),
        _ => json!({ "N": text }),
    })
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
    let (as_given, shape) = (cell.parse::<Value>().ok()?, if kind == "M" { "M" } else { "L" });
    let converted = value(&cell).ok()?.get_mut(shape)?.take();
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
