//! The canonical encoding of a sibling set, for the disk, the network and digests. Equal sets have equal bytes.
//!
//! A set is `format u8 | causality | count | siblings`. Its parts are:
//! - Causality: `count | (actor, counter)* | count | dot*`.
//! - Actor: the node id (16 bytes, big-endian), then incarnation and key epoch as varints.
//! - Dot: the actor's index in the vector plus one, or 0 and the whole actor if the vector does not have it. The
//!   counter follows.
//! - Sibling: `dot | timestamp (8 bytes, big-endian) | payload`. The payload is 0 for a tombstone, or 1, the length and
//!   the value.
//!
//! A set has format 2 if it has one of these payloads, and format 1 otherwise:
//! - Entry: `2 | length | length of the name | name | value`.
//! - Share: `3 | total (8 bytes, big-endian)`.
//! - Removal: `4 | causality | count | (length | name)*`.
//!
//! It has format 3 if it has a baseline: `5 | the dot of the share | total (8 bytes, big-endian)`.
//!
//! Counts, lengths and counters are varints, too: LEB128 in the shortest form.
//!
//! Decoding accepts only what encoding produces, copies no value, and never panics.

use std::fmt;

use bytes::Bytes;
use dynamo_byte_reader::{Reader, Unreadable, put_bytes, put_varint};
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    baseline::Baseline,
    causality::Causality,
    clock::Timestamp,
    dot::{Actor, COUNTER_MAX, Dot},
    siblings::{Payload, Sibling, SiblingSet},
    types::{Entry, Removal},
};

/// The newest format of a sibling set. It is the first byte.
pub const FORMAT: u8 = 3;
/// This format has no baselines.
const FORMAT_TYPED: u8 = 2;
/// This format has only values and tombstones.
const FORMAT_PLAIN: u8 = 1;

// The kinds of payloads.
const TOMBSTONE: u8 = 0;
const VALUE: u8 = 1;
const ENTRY: u8 = 2;
const SHARE: u8 = 3;
const REMOVAL: u8 = 4;
const BASELINE: u8 = 5;

/// The fewest bytes of an actor with its counter, of a sibling, and of a dot. They limit what a count may claim.
const ENTRY_BYTES_MIN: usize = 19;
const SIBLING_BYTES_MIN: usize = 11;
const DOT_BYTES_MIN: usize = 2;
/// The usual size of a sibling without its value, and of an actor with its counter. They only size buffers.
const SIBLING_BYTES_ESTIMATE: usize = 48;
const ACTOR_BYTES_ESTIMATE: usize = 32;

/// Why bytes can't be decoded as a state. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecodeError {
    /// They end too early.
    Truncated,
    /// They go on after the end.
    TrailingBytes,
    /// They were written by a newer version.
    NewerFormat {
        /// The format found.
        found: u8,
    },
    /// They are not in canonical form, and how: unsorted, a dot that nothing covers, or a number with more bytes than
    /// it needs.
    NotCanonical(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the encoded state ends too early"),
            Self::TrailingBytes => f.write_str("the encoded state has bytes after its end"),
            Self::NewerFormat { found } => {
                write!(f, "the state has format {found}, this version reads up to {FORMAT}: upgrade this node")
            }
            Self::NotCanonical(what) => write!(f, "the encoded state is damaged: {what}"),
        }
    }
}

impl std::error::Error for DecodeError {}

impl From<Unreadable> for DecodeError {
    fn from(unreadable: Unreadable) -> Self {
        match unreadable {
            Unreadable::Truncated => Self::Truncated,
            Unreadable::TrailingBytes => Self::TrailingBytes,
            Unreadable::NotCanonical(what) => Self::NotCanonical(what),
        }
    }
}

impl SiblingSet {
    /// The canonical encoding (§4.4): equal sets have equal bytes.
    ///
    /// ```
    /// use bytes::Bytes;
    /// use dynamo_version::{DecodeError, SiblingSet};
    ///
    /// let encoded = SiblingSet::new().encode();
    /// assert_eq!(SiblingSet::decode(encoded.clone()), Ok(SiblingSet::new()));
    /// assert_eq!(SiblingSet::decode(encoded.slice(1..)), Err(DecodeError::NotCanonical("format 0")));
    /// assert_eq!(SiblingSet::decode(Bytes::new()), Err(DecodeError::Truncated));
    /// ```
    pub fn encode(&self) -> Bytes {
        let sibling_bytes: usize =
            self.siblings.iter().map(|sibling| SIBLING_BYTES_ESTIMATE + sibling.payload.len()).sum();
        let mut out = Vec::with_capacity(8 + self.causality.encoded_len() + sibling_bytes);
        self.encode_into(&mut out);
        Bytes::from(out)
    }

    /// Appends the canonical encoding.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        // A set has the oldest format that can hold it. Each payload that needs a newer one raises this byte.
        let format_at = out.len();
        out.push(FORMAT_PLAIN);
        self.causality.encode_into(out);
        put_varint(out, self.siblings.len() as u64);
        for Sibling { dot, timestamp, payload } in &self.siblings {
            self.causality.put_dot(out, dot);
            out.extend_from_slice(&timestamp.0.to_be_bytes());
            match payload {
                Payload::Tombstone => out.push(TOMBSTONE),
                Payload::Value(value) => {
                    out.push(VALUE);
                    put_bytes(out, value);
                }
                Payload::Entry(Entry(packed)) => {
                    out[format_at] = out[format_at].max(FORMAT_TYPED);
                    out.push(ENTRY);
                    put_bytes(out, packed);
                }
                Payload::Share(total) => {
                    out[format_at] = out[format_at].max(FORMAT_TYPED);
                    out.push(SHARE);
                    out.extend_from_slice(&total.to_be_bytes());
                }
                Payload::Removal(removal) => {
                    out[format_at] = out[format_at].max(FORMAT_TYPED);
                    out.push(REMOVAL);
                    removal.encode_into(out);
                }
                Payload::Baseline(baseline) => {
                    out[format_at] = FORMAT;
                    out.push(BASELINE);
                    baseline.encode_into(&self.causality, out);
                }
            }
        }
    }

    /// Reads an encoding. Values are slices of it, not copies. Never panics, whatever the bytes.
    ///
    /// # Errors
    /// The bytes are not what [`SiblingSet::encode`] gives, or a newer version wrote them.
    pub fn decode(encoded: Bytes) -> Result<Self, DecodeError> {
        let mut input = Input::new(&encoded);
        match input.u8()? {
            FORMAT_PLAIN..=FORMAT => {}
            0 => return Err(DecodeError::NotCanonical("format 0")),
            found => return Err(DecodeError::NewerFormat { found }),
        }

        // Filled in place, because a set is some hundred bytes to move.
        let mut set = SiblingSet::new();
        set.causality.fill_from(&mut input)?;
        let count = input.count(SIBLING_BYTES_MIN)?;
        if count > 1 {
            // The room for one more saves a reallocation when the caller adds a sibling.
            set.siblings.reserve_exact(count + 1);
        }
        for _ in 0..count {
            let sibling = set.read_sibling(&mut input, &encoded)?;
            if set.siblings.last().is_some_and(|last| last.dot >= sibling.dot) {
                return Err(DecodeError::NotCanonical("siblings out of order"));
            }
            set.siblings.push(sibling);
        }
        input.end()?;

        if count == 0 && !set.causality.is_empty() {
            // No write leaves such a state. If it were accepted, a key with acknowledged writes would seem never
            // written.
            return Err(DecodeError::NotCanonical("a written key without a version"));
        }
        // Otherwise one set would have several encodings, and several digests.
        if encoded[0] > FORMAT_PLAIN && set.siblings.iter().all(|sibling| sibling.payload.format() < encoded[0]) {
            return Err(DecodeError::NotCanonical("a newer format than it needs"));
        }
        Ok(set)
    }

    /// The digest of an encoding. Equal sets have equal digests. 0 is never a digest: it stands for "never written".
    /// XXH3 with 64 bits protects against accidents, not against people who look for two sets with one digest.
    pub fn digest(encoded: &[u8]) -> u64 {
        xxh3_64(encoded).max(1)
    }

    /// Reads the next sibling from `input`, which is a part of `encoded`. The first byte of that is the format.
    #[inline]
    fn read_sibling(&self, input: &mut Input<'_>, encoded: &Bytes) -> Result<Sibling, DecodeError> {
        let dot = self.causality.read_dot(input)?;
        if !self.causality.covers(&dot) {
            return Err(DecodeError::NotCanonical("a sibling that its causality does not cover"));
        }
        let timestamp = Timestamp(input.u64()?);
        let payload = match input.u8()? {
            TOMBSTONE => Payload::Tombstone,
            VALUE => Payload::Value(encoded.slice_ref(input.bytes()?)),
            ENTRY if encoded[0] >= FORMAT_TYPED => {
                let packed = input.bytes()?;
                // Checks the length of the name, on which `Entry` relies later.
                Input::new(packed).bytes()?;
                Payload::Entry(Entry(encoded.slice_ref(packed)))
            }
            SHARE if encoded[0] >= FORMAT_TYPED => Payload::Share(input.u64()?.cast_signed()),
            REMOVAL if encoded[0] >= FORMAT_TYPED => Payload::Removal(Removal::decode_from(input, encoded)?),
            BASELINE if encoded[0] == FORMAT => {
                Payload::Baseline(Box::new(Baseline::decode_from(&self.causality, input)?))
            }
            _ => return Err(DecodeError::NotCanonical("a payload of unknown kind")),
        };
        Ok(Sibling { dot, timestamp, payload })
    }
}

impl Removal {
    #[cold]
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.seen.encode_into(out);
        put_varint(out, self.names.len() as u64);
        for name in &self.names {
            put_bytes(out, name);
        }
    }

    #[cold]
    fn decode_from(input: &mut Input<'_>, encoded: &Bytes) -> Result<Box<Self>, DecodeError> {
        let seen = Causality::decode_from(input)?;
        let mut names = Vec::<Bytes>::new();
        for _ in 0..input.count(1)? {
            let name = encoded.slice_ref(input.bytes()?);
            if names.last().is_some_and(|last| *last >= name) {
                return Err(DecodeError::NotCanonical("removed names out of order"));
            }
            names.push(name);
        }
        Ok(Box::new(Self { names, seen }))
    }
}

impl Baseline {
    pub(crate) fn encode_into(&self, causality: &Causality, out: &mut Vec<u8>) {
        causality.put_dot(out, &self.share);
        out.extend_from_slice(&self.total.to_be_bytes());
    }

    pub(crate) fn decode_from(causality: &Causality, input: &mut Input<'_>) -> Result<Self, DecodeError> {
        Ok(Self { share: causality.read_dot(input)?, total: input.u64()?.cast_signed() })
    }
}

impl Payload {
    /// The oldest format that has it.
    fn format(&self) -> u8 {
        match self {
            Payload::Value(_) | Payload::Tombstone => FORMAT_PLAIN,
            Payload::Entry(_) | Payload::Share(_) | Payload::Removal(_) => FORMAT_TYPED,
            Payload::Baseline(_) => FORMAT,
        }
    }

    /// Bytes of the value or the entry; 0 for anything else.
    pub fn len(&self) -> usize {
        match self {
            Payload::Value(bytes) | Payload::Entry(Entry(bytes)) => bytes.len(),
            Payload::Tombstone | Payload::Share(_) | Payload::Removal(_) | Payload::Baseline(_) => 0,
        }
    }

    /// Whether it holds no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Causality {
    /// About how long the encoding is.
    pub(crate) fn encoded_len(&self) -> usize {
        4 + (self.vector.len() + self.detached.len()) * ACTOR_BYTES_ESTIMATE
    }

    pub(crate) fn encode_into(&self, out: &mut Vec<u8>) {
        put_varint(out, self.vector.len() as u64);
        for (actor, counter) in &self.vector {
            put_actor(out, actor);
            put_varint(out, *counter);
        }
        put_varint(out, self.detached.len() as u64);
        for dot in &self.detached {
            self.put_dot(out, dot);
        }
    }

    pub(crate) fn decode_from(input: &mut Input<'_>) -> Result<Self, DecodeError> {
        let mut causality = Causality::default();
        causality.fill_from(input)?;
        Ok(causality)
    }

    /// Decodes into an empty history.
    fn fill_from(&mut self, input: &mut Input<'_>) -> Result<(), DecodeError> {
        for _ in 0..input.count(ENTRY_BYTES_MIN)? {
            let actor = read_actor(input)?;
            self.vector.push((actor, read_counter(input)?));
        }
        // The vector is looked up by index and by binary search below, so its order is checked first.
        if !self.is_normal() {
            return Err(DecodeError::NotCanonical("a version vector out of order"));
        }

        let detached_count = input.count(DOT_BYTES_MIN)?;
        if detached_count == 0 {
            return Ok(());
        }
        for _ in 0..detached_count {
            let dot = self.read_dot(input)?;
            self.detached.push(dot);
        }
        if !self.is_normal() {
            return Err(DecodeError::NotCanonical("detached dots out of order"));
        }
        Ok(())
    }

    /// Writes the actor's index in the vector plus one, or `0` and the actor. Then writes the counter.
    fn put_dot(&self, out: &mut Vec<u8>, dot: &Dot) {
        match self.index_of(&dot.actor) {
            Some(index) => put_varint(out, index as u64 + 1),
            None => {
                out.push(0);
                put_actor(out, &dot.actor);
            }
        }
        put_varint(out, dot.counter);
    }

    #[inline]
    fn read_dot(&self, input: &mut Input<'_>) -> Result<Dot, DecodeError> {
        let actor = match input.varint()? {
            0 => {
                let actor = read_actor(input)?;
                if self.counter(&actor) > 0 {
                    return Err(DecodeError::NotCanonical("an actor spelled out that the vector has"));
                }
                actor
            }
            index => {
                let index = usize::try_from(index - 1).unwrap_or(usize::MAX);
                let (actor, _) = self.vector.get(index).ok_or(DecodeError::NotCanonical("a dot of no actor"))?;
                *actor
            }
        };
        Ok(Dot { actor, counter: read_counter(input)? })
    }
}

fn put_actor(out: &mut Vec<u8>, actor: &Actor) {
    out.extend_from_slice(&actor.node.to_be_bytes());
    put_varint(out, actor.incarnation);
    put_varint(out, actor.key_epoch);
}

pub(crate) type Input<'a> = Reader<'a, DecodeError>;

#[inline]
fn read_actor(input: &mut Input<'_>) -> Result<Actor, DecodeError> {
    Ok(Actor { node: input.u128()?, incarnation: input.varint()?, key_epoch: input.varint()? })
}

#[inline]
fn read_counter(input: &mut Input<'_>) -> Result<u64, DecodeError> {
    match input.varint()? {
        0 => Err(DecodeError::NotCanonical("a counter of 0")),
        counter if counter > COUNTER_MAX => Err(DecodeError::NotCanonical("a counter that no node reaches")),
        counter => Ok(counter),
    }
}
