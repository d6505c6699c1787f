//! Stands between the JSON parser and the type that it fills, and checks the name of each field on its way.
//!
//! The value of a field that has no fields of its own goes straight from the parser to its type. So items and
//! expressions are read as fast as without the check.

use std::fmt;

use serde::{
    de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor, value::BorrowedStrDeserializer},
    forward_to_deserialize_any,
};
use serde_json::value::RawValue;

use super::{Field, Rule};
use crate::parameters::to_serde;

/// What the objects at one place of a request may hold.
#[derive(Clone, Copy)]
struct Shape {
    fields: &'static [Field],
    /// Whether the fields are those of the map's values.
    is_map: bool,
}

/// One of serde's deserializers, visitors, seeds or sequences, at a place with this shape.
pub(super) struct Checked<T> {
    inner: T,
    shape: Shape,
}

impl<T> Checked<T> {
    pub fn object(inner: T, fields: &'static [Field]) -> Self {
        Self { inner, shape: Shape { fields, is_map: false } }
    }
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Checked<D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(Checked { inner: visitor, shape: self.shape })
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_option(Checked { inner: visitor, shape: self.shape })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Checked<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(Checked { inner: input, shape: self.shape })
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Checked<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.inner.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, input: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(Checked { inner: input, shape: self.shape })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, input: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Checked { inner: input, shape: self.shape })
    }

    fn visit_map<A: MapAccess<'de>>(self, input: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(CheckedMembers { inner: input, shape: self.shape, of_value: None })
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Checked<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_element_seed(Checked { inner: seed, shape: self.shape })
    }
}

/// The members of one object.
struct CheckedMembers<A> {
    inner: A,
    shape: Shape,
    /// The shape of the value that comes next, if that has fields.
    of_value: Option<Shape>,
}

impl<'de, A: MapAccess<'de>> CheckedMembers<A> {
    /// The name of the next field that the operation gets to see.
    fn next_field(&mut self) -> Result<Option<&'static str>, A::Error> {
        while let Some(found) = self.inner.next_key_seed(Lookup(self.shape.fields))? {
            let (name, rule) = match found {
                Ok(field) => *field,
                Err(name) => {
                    check_unknown(&name, self.inner.next_value()?)?;
                    continue;
                }
            };
            self.of_value = match rule {
                Rule::Obeyed | Rule::Harmless(_) => None,
                Rule::Object(fields) => Some(Shape { fields, is_map: false }),
                Rule::Map(fields) => Some(Shape { fields, is_map: true }),
                Rule::Refused(advice) => {
                    check_refused(name, advice, self.inner.next_value()?)?;
                    continue;
                }
            };
            return Ok(Some(name));
        }
        Ok(None)
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for CheckedMembers<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        if self.shape.is_map {
            self.of_value = Some(Shape { is_map: false, ..self.shape });
            return self.inner.next_key_seed(seed);
        }
        self.next_field()?.map(|name| seed.deserialize(BorrowedStrDeserializer::new(name))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        match self.of_value {
            Some(shape) => self.inner.next_value_seed(Checked { inner: seed, shape }),
            None => self.inner.next_value_seed(seed),
        }
    }
}

/// Only null is sure to ask for nothing. An empty list could also mean "none of them".
#[cold]
fn check_unknown<E: Error>(name: &str, value: &RawValue) -> Result<(), E> {
    if value.get() == "null" {
        return Ok(());
    }
    Err(to_serde(&format!(
        "this release knows no parameter {name} at this place of the call: nothing was read or written; correct it or \
         leave it out, see docs/using/DIFFERENCES.md#parameters"
    )))
}

/// Tools send an empty value for a feature that they do not use.
#[cold]
fn check_refused<E: Error>(name: &str, advice: &str, value: &RawValue) -> Result<(), E> {
    let is_empty = match value.get().as_bytes() {
        b"null" | b"\"\"" => true,
        [b'[' | b'{', inside @ .., _] => inside.trim_ascii().is_empty(),
        _ => false,
    };
    if is_empty {
        return Ok(());
    }
    Err(to_serde(&format!("the parameter {name} is not supported: nothing was read or written; {advice}")))
}

/// Reads a member's name. Returns its field, or the beginning of the name if there is none.
struct Lookup(&'static [Field]);

impl<'de> DeserializeSeed<'de> for Lookup {
    type Value = Result<&'static Field, String>;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Self::Value, D::Error> {
        input.deserialize_str(self)
    }
}

impl Visitor<'_> for Lookup {
    type Value = Result<&'static Field, String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the name of a parameter")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.iter().find(|(known, _)| *known == name).ok_or_else(|| format!("{name:.64}")))
    }
}
