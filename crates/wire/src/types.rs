//! The values of sets, maps and counters, and their form in messages and backups.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use bytes::Bytes;
use prost::Message;

use crate::v1::{
    Bucket, FetchResponse, TypedValue, UpdateRequest,
    typed_value::{Entries, Members, Value},
};

/// A mode whose keys have one merged value. The number is that of the mode in messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataType {
    /// An add wins over a concurrent removal.
    Set = 4,
    /// The same for names. The newest put wins each name's value.
    Map = 5,
    /// All increments count.
    Counter = 6,
}

impl DataType {
    /// A bucket of this mode, with majorities and sloppy quorums.
    pub fn bucket(self, name: impl Into<String>) -> Bucket {
        Bucket { name: name.into(), mode: self as i32, ..Bucket::default() }
    }
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.bucket("").mode_name())
    }
}

impl Bucket {
    /// Whether it holds sets, maps or counters. [`Bucket::mode()`] returns `Unspecified` then.
    pub fn data_type(&self) -> Option<DataType> {
        [DataType::Set, DataType::Map, DataType::Counter].into_iter().find(|known| *known as i32 == self.mode)
    }
}

/// The merged value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Typed {
    /// Its members.
    Set(BTreeSet<Bytes>),
    /// Its names with their values.
    Map(BTreeMap<String, Bytes>),
    /// Concurrent increments can take the sum beyond 64 bits.
    Counter(i128),
}

impl Typed {
    /// The mode of the buckets that hold such values.
    pub fn data_type(&self) -> DataType {
        match self {
            Self::Set(_) => DataType::Set,
            Self::Map(_) => DataType::Map,
            Self::Counter(_) => DataType::Counter,
        }
    }

    /// The value of a [`Record`](crate::v1::Record). Equal values have equal bytes.
    pub fn encode(self) -> Bytes {
        self.into_message().encode_to_vec().into()
    }

    /// The opposite of [`Typed::encode`].
    pub fn decode(encoded: Bytes) -> Option<Self> {
        Self::from_message(TypedValue::decode(encoded).ok()?)
    }

    fn into_message(self) -> TypedValue {
        let value = match self {
            Self::Set(members) => Value::Set(Members { members: members.into_iter().collect() }),
            Self::Map(entries) => Value::Map(Entries { entries }),
            Self::Counter(sum) => Value::Counter(sum.to_string()),
        };
        TypedValue { value: Some(value) }
    }

    fn from_message(message: TypedValue) -> Option<Self> {
        Some(match message.value? {
            Value::Set(Members { members }) => Self::Set(members.into_iter().collect()),
            Value::Map(Entries { entries }) => Self::Map(entries),
            Value::Counter(digits) => Self::Counter(digits.parse().ok()?),
        })
    }
}

/// What a read finds of a set, a map or a counter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fetched {
    /// Empty, or 0, if the key does not exist.
    pub value: Typed,
    /// For an update that removes what was read.
    pub context: Bytes,
    /// A set or a map exists while it has entries, and a counter until it is cleared.
    pub exists: bool,
}

impl Fetched {
    /// `None` for a type that this release does not know.
    pub fn from_response(FetchResponse { value, context, exists }: FetchResponse) -> Option<Self> {
        Some(Self { value: Typed::from_message(value?)?, context, exists })
    }

    /// The answer to a client.
    pub fn into_response(self) -> FetchResponse {
        FetchResponse { value: Some(self.value.into_message()), context: self.context, exists: self.exists }
    }
}

impl UpdateRequest {
    /// The bytes of the names and values that it writes.
    pub fn written_bytes(&self) -> usize {
        self.put.iter().map(|(name, value)| name.len() + value.len()).chain(self.add.iter().map(Bytes::len)).sum()
    }

    /// The size of the message.
    pub fn message_bytes(&self) -> usize {
        self.encoded_len()
    }
}
