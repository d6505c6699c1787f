//! A manifest describes one backup completely: a line with a checksum, a line of JSON, and a frame with the segments.
//! Checkpoints have the same encoding.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use dynamo_ring::PartitionCount;
use prost::Message;
use serde::{Deserialize, Serialize};

use super::{
    Corruption, MAGIC, VERSION, VERSION_WITH_TYPES, first_line,
    frame::{Frame, sha256},
    part::{Hashing, Part},
    require,
    segment::{Layer, POSITIONS, Point, Segment},
    summary::{Settings, Summary},
};

#[derive(Clone)]
pub struct Manifest {
    pub summary: Summary,
    pub groups: Vec<Group>,
}

/// The records of datasets that are scanned together.
#[derive(Clone, Message)]
pub struct Group {
    #[prost(string, tag = "1")]
    pub name: String,
    /// Of the digests in its parts.
    #[prost(fixed64, tag = "2")]
    pub seed: u64,
    #[prost(message, repeated, tag = "3")]
    pub segments: Vec<Segment>,
    /// One more than in the backup that it was built on. It decides which of the shared parts a run reads back.
    #[prost(uint64, tag = "4")]
    pub generation: u64,
}

/// The manifest's line of JSON.
#[derive(Serialize, Deserialize)]
pub struct Header {
    pub backup: Summary,
    body: Frame,
}

#[derive(Message)]
struct Body {
    #[prost(message, repeated, tag = "1")]
    groups: Vec<Group>,
}

impl Group {
    pub fn layers(&self) -> Vec<&Layer> {
        self.segments.iter().flat_map(|segment| &segment.layers).collect()
    }

    /// Whether the segments run from the first position to the last without a gap.
    pub fn covers_all_keys(&self) -> bool {
        let mut end = &Point::at(0);
        for segment in &self.segments {
            if segment.from != *end {
                return false;
            }
            end = &segment.to;
        }
        *end == Point::at(POSITIONS)
    }
}

impl Header {
    /// Where the header is, and its checksum. The manifest's first line is enough for this.
    pub fn locate(start: &[u8]) -> Result<(Range<usize>, &str), Corruption> {
        let (words, offset) = first_line(start)?;
        let [length, checksum] = words[..] else { return Err(Corruption::Malformed) };
        let length: u32 = length.parse().map_err(|_| Corruption::Malformed)?;
        Ok((offset..offset + length as usize, checksum))
    }

    /// The header, and the bytes behind it.
    pub fn decode(start: &[u8]) -> Result<(Self, &[u8]), Corruption> {
        let (range, checksum) = Self::locate(start)?;
        let json = start.get(range.clone()).filter(|json| sha256(json) == checksum).ok_or(Corruption::Checksum)?;
        let header: Self = serde_json::from_slice(json).map_err(|_| Corruption::Malformed)?;
        require(PartitionCount::try_from(header.backup.partitions).is_ok())?;
        Ok((header, &start[range.end..]))
    }
}

impl Manifest {
    pub fn encode(self) -> Bytes {
        let has_types = self.summary.datasets.iter().any(|dataset| matches!(dataset.settings, Settings::Typed { .. }));
        let version = if has_types { VERSION_WITH_TYPES } else { VERSION };
        let (body, packed) = Frame::pack(&Body { groups: self.groups });
        let json = serde_json::to_string(&Header { backup: self.summary, body }).expect("a summary is JSON") + "\n";
        let line = format!("{MAGIC} {version} {} {}\n", json.len(), sha256(json.as_bytes()));
        [line.as_bytes(), json.as_bytes(), &packed].concat().into()
    }

    /// Decodes a checkpoint, which may have any segments.
    pub fn decode_checkpoint(object: &[u8]) -> Result<Self, Corruption> {
        let (Header { backup: summary, body }, packed) = Header::decode(object)?;
        let Body { groups } = body.unpack(packed)?;
        require(groups.iter().flat_map(|group| &group.segments).all(|segment| segment.is_valid(summary.partitions)))?;
        Ok(Self { summary, groups })
    }

    /// Decodes a manifest, which has to cover all keys of all its datasets.
    pub fn decode(object: &[u8]) -> Result<Self, Corruption> {
        let manifest = Self::decode_checkpoint(object)?;
        let needed = BTreeSet::from_iter(manifest.summary.datasets.iter().map(|dataset| dataset.group()));
        require(manifest.groups.iter().map(|group| &group.name).eq(&needed))?;
        require(manifest.groups.iter().all(Group::covers_all_keys))?;
        Ok(manifest)
    }

    /// Each part once.
    pub fn parts(&self) -> Vec<&Part> {
        let layers = self.groups.iter().flat_map(Group::layers);
        BTreeMap::from_iter(layers.map(|layer| (&layer.part.name, &layer.part))).into_values().collect()
    }

    pub fn hashing(&self, group: &Group) -> Hashing {
        Hashing { seed: group.seed, partitions: self.summary.partitions }
    }
}
