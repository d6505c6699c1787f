//! Reads attribute values from JSON straight into the stored format, and checks them on the way.

use std::fmt;

use base64::Engine;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor,
};

use super::{
    BASE64, Document, LEVEL_MAX, Literal, STORED_BYTES_MAX, TOO_DEEP, TOO_LARGE, Type, Value, number::Number, wrap,
    write_bytes,
};
use crate::{
    error::{INVALID, Result, ensure, refuse},
    parameters::to_serde,
};

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let mut out = Document::begin(128);
        Reader { out: &mut out, part: Part::Document, level: 0 }.deserialize(input)?;
        for_serde(Document::finish(out))
    }
}

impl<'de> Deserialize<'de> for Literal {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let mut out = Vec::new();
        Reader { out: &mut out, part: Part::Value, level: 1 }.deserialize(input)?;
        for_serde(Literal::from_written(out, 1))
    }
}

/// Passes an API error through serde.
fn for_serde<T, E: Error>(result: Result<T>) -> Result<T, E> {
    result.map_err(|error| to_serde(&error.message))
}

/// What comes next in `{"name": {"SS": ["member"]}}`.
#[derive(Clone, Copy)]
enum Part {
    Document,
    Name,
    Value,
    TypeName,
    Payload(Type),
    Member(Type),
}

/// Appends one part to `out`. The result is the type that it has read, if any.
struct Reader<'a> {
    out: &'a mut Vec<u8>,
    part: Part,
    level: usize,
}

impl Reader<'_> {
    fn inner(&mut self, part: Part) -> Reader<'_> {
        let level = if matches!(part, Part::Value) { self.level + 1 } else { self.level };
        Reader { out: self.out, part, level }
    }

    /// Reads an object such as `{"S": "text"}`. It must have exactly one type.
    fn read_value<'de, A: MapAccess<'de>>(mut self, mut input: A) -> Result<Option<Type>, A::Error> {
        let mut types = 0;
        while let Some(kind) = input.next_key_seed(self.inner(Part::TypeName))? {
            let Some(kind) = kind else {
                // A member that names no type is ignored.
                input.next_value::<IgnoredAny>()?;
                continue;
            };
            if input.next_value_seed(self.inner(Part::Payload(kind)))?.is_some() {
                types += 1;
            }
        }
        for_serde(check_one_type(types).map(|()| None))
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Option<Type>;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Option<Type>, D::Error> {
        if self.level > LEVEL_MAX {
            return Err(to_serde(TOO_DEEP));
        }
        if self.out.len() > STORED_BYTES_MAX {
            return Err(to_serde(TOO_LARGE));
        }
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Option<Type>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part {
            Part::Payload(kind) | Part::Member(kind) => write!(formatter, "the JSON form of the type {kind}"),
            _ => formatter.write_str("an object"),
        }
    }

    fn visit_unit<E: Error>(self) -> Result<Option<Type>, E> {
        match self.part {
            // Some clients send the types that a value does not have as null.
            Part::Payload(_) => Ok(None),
            _ => for_serde(check_one_type(0).map(|()| None)),
        }
    }

    fn visit_bool<E: Error>(self, truth: bool) -> Result<Option<Type>, E> {
        let (kind, payload): (_, &[u8]) = match self.part {
            Part::Payload(Type::Bool) => (Type::Bool, &[u8::from(truth)]),
            Part::Payload(Type::Null) if truth => (Type::Null, &[]),
            Part::Payload(Type::Null) => {
                return Err(to_serde(&format!("{INVALID} Null attribute value types must have the value of true")));
            }
            _ => return Err(E::invalid_type(Unexpected::Bool(truth), &self)),
        };
        Value { kind, payload }.write(self.out);
        Ok(Some(kind))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<Type>, E> {
        let kind = match self.part {
            Part::TypeName => return Ok(Type::from_name(text.as_bytes())),
            Part::Name if text.is_empty() => return Err(to_serde("Empty attribute name")),
            Part::Name => {
                write_bytes(text.as_bytes(), self.out);
                return Ok(None);
            }
            Part::Payload(kind) | Part::Member(kind) if kind.is_ordered() => kind,
            _ => return Err(E::invalid_type(Unexpected::Other("string"), &self)),
        };
        let start = self.out.len();
        self.out.reserve(text.len() + 8);
        match kind {
            Type::Number => for_serde::<_, E>(Number::parse(text))?.encode(self.out),
            Type::Binary => BASE64.decode_vec(text, self.out).map_err(|_| E::custom("invalid Base64"))?,
            _ => self.out.extend_from_slice(text.as_bytes()),
        }
        wrap(kind, start, self.out);
        Ok(Some(kind))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut input: A) -> Result<Option<Type>, A::Error> {
        let kind = match self.part {
            Part::Payload(kind) if kind == Type::List || kind.is_set() => kind,
            _ => return Err(Error::invalid_type(Unexpected::Seq, &self)),
        };
        let start = self.out.len();
        let element = kind.member().map_or(Part::Value, Part::Member);
        while input.next_element_seed(self.inner(element))?.is_some() {}
        if kind.is_set() {
            for_serde::<_, A::Error>(sort_set(kind, start, self.out))?;
        }
        wrap(kind, start, self.out);
        Ok(Some(kind))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut input: A) -> Result<Option<Type>, A::Error> {
        match self.part {
            Part::Value => return self.read_value(input),
            Part::Document | Part::Payload(Type::Map) => {}
            _ => return Err(Error::invalid_type(Unexpected::Map, &self)),
        }
        let start = self.out.len();
        while input.next_key_seed(self.inner(Part::Name))?.is_some() {
            input.next_value_seed(self.inner(Part::Value))?;
        }
        sort_map(start, self.out);
        if !matches!(self.part, Part::Document) {
            wrap(Type::Map, start, self.out);
        }
        Ok(Some(Type::Map))
    }
}

fn check_one_type(types: usize) -> Result<()> {
    let fault = if types == 0 { "is empty" } else { "has more than one datatypes set" };
    ensure!(types == 1, "Supplied AttributeValue {fault}, must contain exactly one of the supported datatypes");
    Ok(())
}

/// Sorts the members that begin at `start`.
pub(crate) fn sort_set(kind: Type, start: usize, out: &mut Vec<u8>) -> Result<()> {
    let unsorted = out.split_off(start);
    let mut members: Vec<_> = Value { kind, payload: &unsorted }.elements().collect();
    if members.is_empty() {
        match kind {
            Type::StringSet => refuse!("{INVALID} An string set  may not be empty"),
            Type::NumberSet => refuse!("{INVALID} An number set  may not be empty"),
            _ => refuse!("{INVALID} Binary sets should not be empty"),
        }
    }
    members.sort_unstable_by_key(|member| member.payload);
    ensure!(members.windows(2).all(|pair| pair[0] != pair[1]), "{INVALID} Input collection contains duplicates.");
    for member in members {
        member.write(out);
    }
    Ok(())
}

/// Sorts the entries that begin at `start`. Of two with one name, the later one counts.
pub(crate) fn sort_map(start: usize, out: &mut Vec<u8>) {
    let map = Value { kind: Type::Map, payload: &out[start..] };
    if map.entries().is_sorted_by(|one, next| one.0 < next.0) {
        return;
    }
    let unsorted = out.split_off(start);
    let mut entries: Vec<_> = Value { kind: Type::Map, payload: &unsorted }.entries().collect();
    // The sort is stable, so the last of each name is the later one.
    entries.sort_by_key(|(name, _)| *name);
    for (name, value) in entries.chunk_by(|one, next| one.0 == next.0).filter_map(<[_]>::last) {
        write_bytes(name, out);
        value.write(out);
    }
}
