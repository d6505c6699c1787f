//! The objects that the archive has besides its backups. Each begins with the line `dynamo-backup 1 LENGTH SHA256`.

use bytes::Bytes;
use dynamo_database::archive::{Mark, Piece};
use dynamo_item::codec::Codec;
use serde::{Deserialize, Serialize};

use crate::format::{
    Flaw, MAGIC, VERSION, first_line,
    frame::{compress, decompress, sha256},
};

pub const SPANS: &str = "spans";
pub const PIECES: &str = "pieces";
/// The beginning of the IDs of the backups that the archiver makes by itself.
pub const BASE: &str = "base-";

/// An unbroken part of one table's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The number of its cursors in the table's logs.
    pub id: u64,
    pub cluster: String,
    pub partitions: u32,
    /// The cluster's count of possible losses when it began.
    pub losses: u64,
    pub table: String,
    pub table_id: u64,
    pub table_created_ms: u64,
    /// The table's last definition.
    pub definition: String,
    /// How far back it has to reach.
    pub keep_seconds: u64,
    pub first_piece: u64,
    /// The oldest first. Those whose backups are gone do not count.
    pub bases: Vec<Base>,
    pub end: Option<End>,
}

/// A backup from which a replay can begin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    pub backup: String,
    /// The piece that follows `positions`. Both are from before the backup began.
    pub first_piece: u64,
    pub positions: Mark,
    /// The backup has no change with a later time.
    pub from_us: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The first piece without the span.
    pub piece: u64,
    pub reason: Ending,
}

/// Why the archive has stopped following a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// The table was deleted.
    Deleted,
    /// Its recovery was switched off.
    SwitchedOff,
    /// The cluster has dropped changes that the archiver had not fetched.
    Overflow,
    /// The cluster has reported a possible loss.
    Loss,
    /// Another cluster has taken the location over.
    OtherCluster,
    /// A piece or a backup is missing or damaged. No span is stored with this.
    Damage,
}

impl std::fmt::Display for Ending {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Deleted => "the table was deleted",
            Self::SwitchedOff => "recovery was switched off",
            Self::Overflow => "the archiver or its storage was away for too long",
            Self::Loss => "the cluster reported a possible loss",
            Self::OtherCluster => "another cluster took over",
            Self::Damage => "a piece of the archive is missing",
        })
    }
}

/// Two archivers may have written the same number. Then either piece continues the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PieceName {
    pub number: u64,
    /// See [`Piece::until_us`].
    pub until_us: u64,
    /// A random number.
    pub run: u64,
}

fn seal(body: &[u8]) -> Bytes {
    [format!("{MAGIC} {VERSION} {} {}\n", body.len(), sha256(body)).as_bytes(), body].concat().into()
}

fn unseal(object: &[u8]) -> Result<&[u8], Flaw> {
    let (words, offset) = first_line(object)?;
    let [_, checksum] = words[..] else { return Err(Flaw::Malformed) };
    object.get(offset..).filter(|body| sha256(body) == checksum).ok_or(Flaw::Checksum)
}

impl Span {
    pub fn object(&self) -> String {
        format!("{SPANS}/{:016x}.span", self.id)
    }

    pub fn is_object(object: &str) -> bool {
        let stem = object.strip_prefix(SPANS).and_then(|rest| rest.strip_prefix('/')?.strip_suffix(".span"));
        stem.is_some_and(|stem| stem.len() == 16 && u64::from_str_radix(stem, 16).is_ok())
    }

    pub fn encode(&self) -> Bytes {
        seal((serde_json::to_string(self).expect("a span is JSON") + "\n").as_bytes())
    }

    pub fn decode(object: &[u8]) -> Result<Self, Flaw> {
        serde_json::from_slice(unseal(object)?).map_err(|_| Flaw::Malformed)
    }

    /// The first piece that does not have it.
    pub fn end_piece(&self) -> u64 {
        self.end.map_or(u64::MAX, |end| end.piece)
    }
}

impl PieceName {
    pub fn object(self) -> String {
        format!("{PIECES}/{:012}-{}-{:016x}.piece", self.number, self.until_us, self.run)
    }

    pub fn parse(object: &str) -> Option<Self> {
        let stem = object.strip_prefix(PIECES)?.strip_prefix('/')?.strip_suffix(".piece")?;
        let [number, until_us, run] = Vec::from_iter(stem.split('-'))[..] else { return None };
        let (number, until_us) = (number.parse().ok()?, until_us.parse().ok()?);
        Some(Self { number, until_us, run: u64::from_str_radix(run, 16).ok()? }).filter(|name| name.object() == object)
    }

    /// The body is the number, the plain length as a `u32`, and the compressed piece.
    pub fn pack(self, piece: &Piece) -> Bytes {
        let plain = piece.encode();
        seal(&[&(self.number, plain.len() as u32).encode()[..], &compress(&plain)].concat())
    }

    pub fn unpack(self, object: &[u8]) -> Result<Piece, Flaw> {
        let (head, packed) = unseal(object)?.split_at_checked(12).ok_or(Flaw::Malformed)?;
        let (number, plain_bytes) = <(u64, u32)>::decode(Bytes::copy_from_slice(head)).ok_or(Flaw::Malformed)?;
        let piece = Piece::decode(decompress(packed, plain_bytes as usize)?.into());
        piece.filter(|piece| (number, piece.until_us) == (self.number, self.until_us)).ok_or(Flaw::Malformed)
    }
}
