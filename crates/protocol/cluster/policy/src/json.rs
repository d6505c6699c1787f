//! Reads the JSON of a policy.

use std::{collections::BTreeSet, fmt};

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

/// Refuses an object that has a member twice. A parser would keep only the last one, and so drop a condition.
pub(crate) fn parse(text: &str) -> Result<Json, String> {
    let parsed = serde_json::from_str::<Distinct>(text).and_then(|Distinct| serde_json::from_str(text));
    parsed.map_err(|error| {
        // Editors and web pages put in signs that look like others, or like none.
        let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
        match line[line.floor_char_boundary(error.column().saturating_sub(1))..].chars().next() {
            Some(sign) if error.is_syntax() => {
                format!("it is no valid JSON: {error}, which has {sign:?} (U+{:04X})", u32::from(sign))
            }
            _ => format!("it is no valid JSON: {error}"),
        }
    })
}

/// The members of an object, which must all be known.
pub(crate) fn members<'a>(value: &'a Json, what: &str, known: &[&str]) -> Result<&'a Map<String, Json>, String> {
    let members = object(value, what)?;
    match members.keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(format!("{name:.80} is not supported in {what}: it may have {}", known.join(", "))),
        None => Ok(members),
    }
}

pub(crate) fn object<'a>(value: &'a Json, what: &str) -> Result<&'a Map<String, Json>, String> {
    value.as_object().ok_or_else(|| format!("{what} is no object"))
}

/// IAM takes a single value for a list of one.
pub(crate) fn one_or_many<'a>(value: &'a Json, name: &str) -> Result<&'a [Json], String> {
    match value {
        Json::Array(values) if values.is_empty() => Err(format!("{name:.80} is an empty list")),
        Json::Array(values) => Ok(values),
        single => Ok(std::slice::from_ref(single)),
    }
}

pub(crate) fn strings<'a>(value: &'a Json, name: &str) -> Result<Vec<&'a str>, String> {
    let texts: Option<_> = one_or_many(value, name)?.iter().map(Json::as_str).collect();
    texts.ok_or_else(|| format!("{name} is no string, and no list of strings"))
}

/// Any JSON value whose objects have distinct members.
struct Distinct;

impl<'de> Deserialize<'de> for Distinct {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Distinct)
    }
}

macro_rules! accept {
    ($($method:ident($($value:ty)?))*) => {
        $(fn $method<E>(self $(, _: $value)?) -> Result<Self, E> {
            Ok(self)
        })*
    };
}

impl<'de> Visitor<'de> for Distinct {
    type Value = Distinct;

    accept! { visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_str(&str) visit_unit() }

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Distinct>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, Distinct)) = object.next_entry::<String, Distinct>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format!("an object has {name:.80} twice")));
            }
        }
        Ok(self)
    }
}
