//! What the folder of a copy stores. docs/internals/FORMATS.md lists its keys.
//!
//! All is in one [`Folder`], so a position is never on disk without the keys and digests in front of it.

use dynamo_dynamodb_client::{Error, Result, stream::Position};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::host::{Entry, Folder};

/// The first byte of the key of a table's state. Its name follows.
const STATE: u8 = 0;

/// What a cut relies on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Proof {
    /// The source has said where its stream has all writes, and the copy has read up to there.
    Watermark,
    /// The copy has switched the stream off, and has read each shard to its end.
    ClosedStream,
    /// A whole comparison has begun after the last write.
    Comparison,
    /// The stream has shown nothing new. That is no proof.
    Silence,
}

/// How far the copy of one table is. Release 0.4.0 has only the members up to `finished_ms`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableState {
    /// The value of the target's tag.
    pub(super) mark: String,
    /// The table's name at the target.
    pub target: String,
    /// The identities of both tables. That of the target is empty until it has the tag.
    pub(super) source_id: String,
    pub(super) target_id: String,
    /// The target has the changes before this time, or gets them from the scan.
    pub(super) since_ms: u64,
    pub(super) segments: Vec<Segment>,
    pub(super) position: Position,
    /// How many items the scan has copied.
    pub scanned: u64,
    /// How many keys were refreshed.
    pub refreshed: u64,
    /// Whether the two sides may differ although no key waits.
    pub(super) is_in_doubt: bool,
    /// Whether that is because of a gap in the stream, so that differences are to be expected.
    pub(super) has_gap: bool,
    /// The last comparison that has found both sides equal.
    pub compared: Option<Compared>,
    /// When the cut was made.
    pub finished_ms: Option<u64>,

    /// What that cut has relied on.
    pub proof: Option<Proof>,
    /// For a cut by comparison: when the writers had stopped. The stream may show older records only after the cut.
    pub(super) stopped_ms: u64,
    /// Where the records that the copy has caused end in the target's stream, if the target can tell.
    pub trigger_start: Option<String>,
    /// The expired items that the last comparison has found on only one side.
    pub expired: u64,
    /// How long its scans have taken, and what they have read at the source.
    pub(super) compared_in_ms: u64,
    pub(super) compared_bytes: u64,
    /// Whether it was [final](Comparison::is_final).
    pub(super) is_compared_finally: bool,
    /// The comparison that is under way.
    pub(super) comparison: Option<Comparison>,
    /// Whether the source has its stream only for this copy, so that its view type does not matter.
    pub(super) owns_stream: bool,
    /// The view type of the source's stream, from before a cut switches that off.
    pub(super) closed_view: Option<String>,
    /// When the cut has switched it off.
    pub(super) closed_ms: Option<u64>,
    /// The source's indexes that the target has lacked from the start. The copy does not add them.
    pub(super) left_out_indexes: Vec<String>,
    /// When a write to the target has last got no response.
    pub(super) lost_write_ms: u64,
    /// The possible losses that each end has reported so far.
    pub(super) source_losses: u64,
    pub(super) target_losses: u64,
    /// Set if this copy is the way back of a move.
    pub(super) old_table: Option<OldTable>,
}

/// The result of a comparison. It is stored as a pair.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(from = "[u64; 2]", into = "[u64; 2]")]
pub struct Compared {
    /// When it ended.
    pub time_ms: u64,
    /// How many items both sides had.
    pub items: u64,
}

impl From<[u64; 2]> for Compared {
    fn from([time_ms, items]: [u64; 2]) -> Self {
        Self { time_ms, items }
    }
}

impl From<Compared> for [u64; 2] {
    fn from(compared: Compared) -> Self {
        [compared.time_ms, compared.items]
    }
}

/// How far one part of a scan is. It is stored as null, as its last key, or as `true`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub(super) enum Segment {
    New,
    After(Value),
    Done,
}

impl From<Value> for Segment {
    fn from(stored: Value) -> Self {
        match stored {
            Value::Null => Self::New,
            Value::Bool(_) => Self::Done,
            key => Self::After(key),
        }
    }
}

impl From<Segment> for Value {
    fn from(segment: Segment) -> Self {
        match segment {
            Segment::New => Self::Null,
            Segment::After(key) => key,
            Segment::Done => true.into(),
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Comparison {
    /// A random number. The digests of other comparisons do not count.
    pub id: u64,
    /// Whether it began after the writers had stopped, and the stream has shown no write since.
    pub is_final: bool,
    pub source: Vec<Segment>,
    pub target: Vec<Segment>,
    /// What it has read at the source.
    pub items: u64,
    pub bytes: u64,
    pub worked_ms: u64,
}

/// How far the stream of a move's old table is checked for late writes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct OldTable {
    pub position: Position,
    /// Whether the stream has missed a time since the cut.
    pub has_gap: bool,
    /// See [`TableState::stopped_ms`].
    pub stopped_ms: u64,
}

impl TableState {
    /// The state of the copy of a source's table.
    pub fn load(folder: &dyn Folder, table: &str) -> Result<Option<Self>> {
        folder.get(&[&[STATE], table.as_bytes()].concat())?.map(|json| decode(&json)).transpose()
    }

    pub(super) fn entry(&self, table: &str) -> Entry {
        let value = serde_json::to_vec(self).expect("plain data can be written");
        Entry { key: [&[STATE], table.as_bytes()].concat(), value }
    }

    /// The tables whose copy has begun and is not cut over.
    pub(super) fn unfinished(folder: &dyn Folder) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for Entry { key, value } in folder.range(&[STATE], &[STATE + 1], usize::MAX)? {
            if decode::<Self>(&value)?.finished_ms.is_none() {
                names.push(String::from_utf8_lossy(&key[1..]).into_owned());
            }
        }
        Ok(names)
    }

    /// The source of a finished copy.
    pub(super) fn as_old_table(&self) -> OldTable {
        assert!(self.finished_ms.is_some(), "only a cut leaves an old table");
        OldTable { position: self.position.clone(), has_gap: false, stopped_ms: self.stopped_ms }
    }

    /// The source may have been written since the comparisons began.
    pub(super) fn on_write(&mut self) {
        self.is_compared_finally = false;
        if let Some(comparison) = &mut self.comparison {
            comparison.is_final = false;
        }
    }

    /// Any item may differ, also one that the comparison under way has passed.
    pub(super) fn doubt_all(&mut self) {
        self.is_in_doubt = true;
        self.is_compared_finally = false;
        self.comparison = None;
    }

    pub(super) fn on_gap(&mut self) {
        self.doubt_all();
        self.has_gap = true;
    }
}

pub(super) fn decode<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T> {
    serde_json::from_slice(json).map_err(|_| damaged())
}

pub(super) fn damaged() -> Error {
    Error::Usage("the folder of --state is damaged. To go on without it, name a new one, and add --since 0".to_owned())
}

/// What a [`KeySpace`] holds. This is the first byte of its keys.
#[derive(Clone, Copy)]
pub(super) enum SpaceKind {
    /// The keys that wait for their refresh, behind their round.
    Waiting = 1,
    /// What comparisons have seen of each key.
    Sightings = 2,
    /// What a way back has left in the old table.
    Written = 3,
    /// The keys with a late write.
    Late = 4,
    /// The keys of writes that may still arrive.
    Rechecks = 5,
}

/// The entries of one kind and one table.
pub(super) struct KeySpace<'a> {
    folder: &'a dyn Folder,
    prefix: Vec<u8>,
}

impl<'a> KeySpace<'a> {
    pub fn new(folder: &'a dyn Folder, kind: SpaceKind, table: &str) -> Self {
        Self { folder, prefix: [&[kind as u8], table.as_bytes(), &[0]].concat() }
    }

    fn prefixed(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix, key].concat()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.folder.get(&self.prefixed(key))
    }

    pub fn put(&self, key: &[u8], value: &[u8]) -> Result<()> {
        self.folder.set(self.prefixed(key), Some(value))
    }

    pub fn remove(&self, key: &[u8]) -> Result<()> {
        self.folder.set(self.prefixed(key), None)
    }

    /// Up to so many entries behind a key. No key begins with the byte 255.
    pub fn page(&self, after: &[u8], most: usize) -> Result<Vec<Entry>> {
        let mut entries = self.folder.range(&self.prefixed(after), &self.prefixed(&[u8::MAX]), most)?;
        for entry in &mut entries {
            entry.key.drain(..self.prefix.len());
        }
        Ok(entries)
    }
}
