//! Sets, maps and counters as JSON, and their updates.

use std::{collections::BTreeMap, str::FromStr};

use bytes::Bytes;
use dynamo_wire::{Fetched, Typed, v1::UpdateRequest};
use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

use crate::{Data, bytes_to_json, read_result};

/// A value as a member of an object. Its name is the mode.
pub fn typed(value: &Typed) -> (&'static str, Value) {
    match value {
        Typed::Set(members) => ("set", members.iter().map(|member| bytes_to_json(member)).collect()),
        Typed::Map(entries) => ("map", entries.iter().map(|(name, value)| (name, bytes_to_json(value))).collect()),
        Typed::Counter(sum) => ("counter", sum.to_string().into()),
    }
}

/// What a fetch has found.
pub fn fetched(key: &[u8], bucket: &str, fetched: &Fetched) -> Value {
    read_result(key, bucket, typed(&fetched.value), &fetched.context)
}

/// A whole number, with or without quotes.
pub struct Whole<T>(pub T);

impl<'de, T: FromStr> Deserialize<'de> for Whole<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let number = Data::deserialize(input).ok().and_then(|Data(digits)| str::from_utf8(&digits).ok()?.parse().ok());
        let bits = 8 * size_of::<T>();
        number.map(Self).ok_or_else(|| Error::custom(format_args!("expected a whole number that fits {bits} bits")))
    }
}

/// An update, such as `{"put": {"book": "2"}, "remove": ["pen"], "context": "..."}`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
pub struct Changes {
    add: Vec<Data>,
    put: BTreeMap<String, Data>,
    remove: Vec<Data>,
    increment: Option<Whole<i64>>,
    clear: bool,
    /// As a get has printed it.
    pub context: Option<String>,
}

impl Changes {
    /// Reads an update that has about `names_max` names at most. Each takes far more memory than its text, so they are
    /// counted first.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(json: &[u8], names_max: usize) -> Result<Self, String> {
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err("it is no JSON object in UTF-8".to_owned());
        }
        // A short text can't have too many names, so most updates skip the count.
        if json.len() > names_max && count_commas(json) > names_max {
            return Err("it has far more names than limits.entries_max".to_owned());
        }
        serde_json::from_slice(json).map_err(|error| format!("{:.300}", error.to_string()))
    }

    /// The request, without the context.
    pub fn into_request(self, bucket: String, key: Bytes) -> UpdateRequest {
        UpdateRequest {
            bucket,
            key,
            add: self.add.into_iter().map(|Data(member)| member).collect(),
            put: self.put.into_iter().map(|(name, Data(value))| (name, value)).collect(),
            remove: self.remove.into_iter().map(|Data(name)| name).collect(),
            increment: self.increment.map(|Whole(amount)| amount),
            clear: self.clear,
            ..UpdateRequest::default()
        }
    }
}

/// Counts the commas outside of strings.
fn count_commas(json: &[u8]) -> usize {
    let mut bytes = json.iter();
    let mut is_quoted = false;
    let mut commas = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            b',' if !is_quoted => commas += 1,
            _ => {}
        }
    }
    commas
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_counted_and_the_commas_in_them_are_not() {
        assert!(Changes::parse(br#"{"add": ["a,\",,,", "\\", ",,,"]}"#, 2).is_ok());
        assert!(Changes::parse(br#"{"add": ["\\", 2, 3, 4]}"#, 2).is_err());
    }

    #[test]
    fn no_body_causes_a_panic() {
        dynamo_test_support::fuzz::with_random_bytes(500, |rubbish| {
            for begin in ["", "{", r#"{"increment":"#, r#"{"put":{"a":{"base64":""#] {
                let _ = Changes::parse(&[begin.as_bytes(), rubbish].concat(), 10);
            }
        });
    }
}
