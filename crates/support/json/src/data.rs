//! Any bytes as JSON, in both directions.

use std::fmt;

use base64::{
    DecodeError, Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig, general_purpose::STANDARD},
};
use bytes::Bytes;
use serde::{
    Deserialize, Deserializer,
    de::{Error, IgnoredAny, MapAccess, Visitor},
};
use serde_json::{Value, json};

/// Bytes as JSON: a string if they are UTF-8, otherwise `{"base64": "..."}`.
pub fn bytes_to_json(bytes: &[u8]) -> Value {
    match str::from_utf8(bytes) {
        Ok(text) => Value::from(text),
        Err(_) => json!({ "base64": STANDARD.encode(bytes) }),
    }
}

/// Reads base64 with and without padding, and also in the URL-safe alphabet.
///
/// # Errors
/// The text is no base64.
pub fn from_base64(text: &[u8]) -> Result<Bytes, DecodeError> {
    let padding = GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let to_standard = |byte: &u8| match byte {
        b'-' => b'+',
        b'_' => b'/',
        other => *other,
    };
    let standard: Vec<u8> = text.trim_ascii().iter().map(to_standard).collect();
    GeneralPurpose::new(&alphabet::STANDARD, padding).decode(standard).map(Bytes::from)
}

/// A key or a value: the opposite of [`bytes_to_json`]. A whole number stands for its digits.
pub struct Data(pub Bytes);

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(DataVisitor).map(Data)
    }
}

struct DataVisitor;

impl<'de> Visitor<'de> for DataVisitor {
    type Value = Bytes;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(r#"a string or {"base64": "..."}"#)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Bytes, E> {
        Ok(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Bytes, E> {
        Ok(number.to_string().into())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Bytes, E> {
        Ok(number.to_string().into())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<Bytes, E> {
        Err(E::custom("a fraction or a very large number has to be in quotes"))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<Bytes, A::Error> {
        // The only valid object is `{"base64": "..."}`.
        let other_object = || A::Error::custom("a JSON object has to be written as a string (in jq: tojson)");
        input.next_key::<String>()?.filter(|name| name == "base64").ok_or_else(other_object)?;
        let text: String = input.next_value()?;
        if input.next_key::<IgnoredAny>()?.is_some() {
            return Err(other_object());
        }
        from_base64(text.as_bytes()).map_err(|_| Error::custom("invalid base64"))
    }
}
