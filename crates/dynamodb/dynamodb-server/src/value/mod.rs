//! The stored format of items. It is released: change it only under a new format number.
//!
//! ```text
//! item    format (1) | map
//! value   type u8 | length | payload
//! map     (length | name | value)*     sorted by name
//! list    value*
//! set     value*                       sorted by payload
//! length  LEB128
//! ```
//!
//! The payload of a string or binary is its bytes, that of a boolean 0 or 1, and that of a null empty. Numbers have a
//! module of their own. Equal values have equal bytes, and the payloads of scalars sort as DynamoDB sorts the scalars.
//! So the code works on these bytes directly, and never builds a tree.

mod from_json;
pub(crate) mod number;
mod to_json;

use std::sync::LazyLock;

use base64::engine::{Simd, general_purpose::PAD};
use bytes::Bytes;
use dynamo_item::{Error, codec::Codec};

pub use self::to_json::{is_whole_json, whole_json};
pub(crate) use self::{
    from_json::{sort_map, sort_set},
    to_json::JsonWriter,
};
use crate::error::{ApiError, Result};

const FORMAT: u8 = 1;
/// The limit for an item, by DynamoDB's way to count.
pub(crate) const ITEM_SIZE_MAX: usize = 400 << 10;
/// An item with more stored bytes is certainly over [`ITEM_SIZE_MAX`].
pub(crate) const STORED_BYTES_MAX: usize = 4 * ITEM_SIZE_MAX;
/// The deepest level of a value. An item's attributes are on level 1.
pub(crate) const LEVEL_MAX: usize = 32;
/// For binary values, with the processor's vector instructions.
static BASE64: LazyLock<Simd> = LazyLock::new(|| Simd::standard(PAD));
pub(crate) const TOO_LARGE: &str = "Item size has exceeded the maximum allowed size";
pub(crate) const TOO_DEEP: &str = "Nesting Levels have exceeded supported limits";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    String = 1,
    Number,
    Binary,
    Bool,
    Null,
    StringSet,
    NumberSet,
    BinarySet,
    List,
    Map,
}

const TYPES: [(Type, &str); 10] = [
    (Type::String, "S"),
    (Type::Number, "N"),
    (Type::Binary, "B"),
    (Type::Bool, "BOOL"),
    (Type::Null, "NULL"),
    (Type::StringSet, "SS"),
    (Type::NumberSet, "NS"),
    (Type::BinarySet, "BS"),
    (Type::List, "L"),
    (Type::Map, "M"),
];

impl Type {
    fn from_byte(byte: u8) -> Option<Type> {
        TYPES.get(usize::from(byte).checked_sub(1)?).map(|(kind, _)| *kind)
    }

    pub fn from_name(name: &[u8]) -> Option<Type> {
        TYPES.iter().find(|(_, known)| known.as_bytes() == name).map(|(kind, _)| *kind)
    }

    pub fn name(self) -> &'static str {
        TYPES[self as usize - 1].1
    }

    /// Whether values of this type have an order. Only they can be keys and members of sets.
    pub fn is_ordered(self) -> bool {
        matches!(self, Type::String | Type::Number | Type::Binary)
    }

    /// The type of a set's members.
    fn member(self) -> Option<Type> {
        match self {
            Type::StringSet => Some(Type::String),
            Type::NumberSet => Some(Type::Number),
            Type::BinarySet => Some(Type::Binary),
            _ => None,
        }
    }

    pub fn is_set(self) -> bool {
        self.member().is_some()
    }
}

impl std::fmt::Display for Type {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.name())
    }
}

impl Codec for Type {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        u8::take(input).and_then(Type::from_byte)
    }
}

/// A value inside a [`Document`] or a [`Literal`]. Both have checked its structure and depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Value<'a> {
    pub kind: Type,
    pub payload: &'a [u8],
}

impl<'a> Value<'a> {
    /// The elements of a list or set.
    pub fn elements(self) -> impl Iterator<Item = Value<'a>> {
        let mut rest = if self.kind == Type::List || self.kind.is_set() { self.payload } else { &[] };
        std::iter::from_fn(move || take_value(&mut rest))
    }

    /// The names and values of a map.
    pub fn entries(self) -> impl Iterator<Item = (&'a [u8], Value<'a>)> {
        let mut rest = if self.kind == Type::Map { self.payload } else { &[] };
        std::iter::from_fn(move || Some((take_bytes(&mut rest)?, take_value(&mut rest)?)))
    }

    /// The value with this name in a map.
    pub fn get(self, name: &[u8]) -> Option<Value<'a>> {
        self.entries().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    pub fn write(self, out: &mut Vec<u8>) {
        out.push(self.kind as u8);
        write_bytes(self.payload, out);
    }

    /// The size by DynamoDB's way to count. `None` if the value is malformed or too deep.
    fn measure(self, level: usize) -> Option<usize> {
        if level > LEVEL_MAX {
            return None;
        }
        // A list or a map counts for 3 bytes, and for 1 more with each element. The item itself and sets don't.
        let (mut size, size_per_element) = match self.kind {
            Type::String | Type::Binary => return Some(self.payload.len()),
            Type::Number => return number::size(self.payload),
            Type::Bool | Type::Null => return Some(1),
            Type::List | Type::Map if level > 0 => (3, 1),
            _ => (0, 0),
        };
        let member_kind = self.kind.member();
        // The members of a set are on the level of the set.
        let element_level = if member_kind.is_some() { level } else { level + 1 };

        let mut rest = self.payload;
        while !rest.is_empty() {
            if self.kind == Type::Map {
                size += take_bytes(&mut rest)?.len();
            }
            let element = take_value(&mut rest)?;
            if member_kind.is_some_and(|kind| kind != element.kind) {
                return None;
            }
            size += size_per_element + element.measure(element_level)?;
        }
        Some(size)
    }
}

/// Takes a length, and that many bytes. A length has at most four bytes of seven bits.
fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut length = 0;
    for shift in [0, 7, 14, 21] {
        let byte = *rest.split_off_first()?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return rest.split_off(..length);
        }
    }
    None
}

fn take_value<'a>(rest: &mut &'a [u8]) -> Option<Value<'a>> {
    Some(Value { kind: Type::from_byte(*rest.split_off_first()?)?, payload: take_bytes(rest)? })
}

fn write_length(mut length: usize, out: &mut Vec<u8>) {
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
}

/// Writes a name or a payload, with its length.
pub(crate) fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_length(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Makes a value of the payload that begins at `start`, by putting type and length before it.
pub(crate) fn wrap(kind: Type, start: usize, out: &mut Vec<u8>) {
    let end = out.len();
    out.push(kind as u8);
    write_length(end - start, out);
    let header_bytes = out.len() - end;
    out[start..].rotate_right(header_bytes);
}

/// A value that stands in a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Literal {
    pub kind: Type,
    pub payload: Bytes,
}

impl Literal {
    /// Takes one value in the stored format, which is to stand on this level.
    pub fn from_written(out: Vec<u8>, level: usize) -> Result<Literal> {
        let bytes = Bytes::from(out);
        let value = take_value(&mut &bytes[..]).filter(|value| value.measure(level).is_some());
        let value = value.ok_or_else(|| ApiError::validation(TOO_DEEP))?;
        Ok(Literal { kind: value.kind, payload: bytes.slice_ref(value.payload) })
    }

    pub fn value(&self) -> Value<'_> {
        Value { kind: self.kind, payload: &self.payload }
    }
}

impl Codec for Literal {
    fn put(&self, out: &mut Vec<u8>) {
        self.kind.put(out);
        self.payload.put(out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        let (kind, payload) = Codec::take(input)?;
        let literal = Literal { kind, payload };
        // It comes from a peer, and the code that reads values relies on their structure.
        literal.value().measure(1)?;
        Some(literal)
    }
}

/// An item, a key or a part of an item, in the stored format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Document {
    bytes: Bytes,
    size: usize,
}

impl Document {
    pub const EMPTY: Document = Document { bytes: Bytes::from_static(&[FORMAT]), size: 0 };

    /// Checks stored bytes.
    pub fn open(bytes: Bytes) -> Result<Document, Error> {
        let size = bytes.strip_prefix(&[FORMAT]).and_then(|payload| Value { kind: Type::Map, payload }.measure(0));
        Ok(Document { size: size.ok_or(Error::NewerFormat)?, bytes })
    }

    /// A buffer to which the caller appends the entries of a map, for [`Document::finish`].
    pub fn begin(capacity: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(capacity);
        out.push(FORMAT);
        out
    }

    /// The caller has written valid values, so only their depth can be wrong.
    pub fn finish(out: Vec<u8>) -> Result<Document> {
        Document::open(out.into()).map_err(|_| ApiError::validation(TOO_DEEP))
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The size by DynamoDB's way to count.
    pub fn size(&self) -> usize {
        self.size
    }

    /// The attributes, as a map.
    pub fn root(&self) -> Value<'_> {
        Value { kind: Type::Map, payload: &self.bytes[1..] }
    }
}

/// A name, for a message.
pub(crate) fn text(bytes: &[u8]) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}
