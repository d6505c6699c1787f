//! A segment is a range of the key space. Its layers name the parts, and their records in this range.

use std::ops::Range;

use dynamo_ring::Position;
use prost::Message;

use super::{
    frame::{compress, decompress},
    part::Part,
};

/// The number of positions. A key's position is the top 32 bits of its MD5.
pub const POSITIONS: u64 = 1 << 32;

pub fn position_of(key: &[u8]) -> u64 {
    (Position::of(key).0 >> 96) as u64
}

/// The number of positions in each partition.
pub fn width(partitions: u32) -> u64 {
    POSITIONS / u64::from(partitions)
}

/// A point between two records, in the order of a scan.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Point {
    /// The first position of a partition.
    #[prost(uint64, tag = "1")]
    pub position: u64,
    /// Empty at the partition's start. It is no `Bytes`, which would keep the cursor's whole page in memory.
    #[prost(bytes = "vec", tag = "2")]
    pub cursor: Vec<u8>,
}

impl Point {
    pub fn at(position: u64) -> Self {
        Self { position, cursor: Vec::new() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Segment {
    #[prost(message, required, tag = "1")]
    pub from: Point,
    #[prost(message, required, tag = "2")]
    pub to: Point,
    /// Each key is live in at most one of them.
    #[prost(message, repeated, tag = "3")]
    pub layers: Vec<Layer>,
}

impl Segment {
    /// The positions that its keys can have.
    pub fn positions(&self, partitions: u32) -> Range<u64> {
        // A segment that ends at a cursor reaches into that partition.
        let end = if self.to.cursor.is_empty() { self.to.position } else { self.to.position + width(partitions) };
        self.from.position..end
    }

    pub fn records(&self) -> u64 {
        self.layers.iter().map(|layer| u64::from(layer.records)).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.layers.iter().map(|layer| layer.bytes).sum()
    }

    pub fn is_valid(&self, partitions: u32) -> bool {
        let is_aligned = [&self.from, &self.to].iter().all(|point| point.position.is_multiple_of(width(partitions)));
        is_aligned && self.from < self.to && self.to <= Point::at(POSITIONS) && self.layers.iter().all(Layer::is_valid)
    }
}

/// The live records of a part: those that belong to the segment.
#[derive(Clone, PartialEq, Message)]
pub struct Layer {
    #[prost(message, required, tag = "1")]
    pub part: Part,
    /// A bit for each record of the part, compressed. Empty if all are live.
    #[prost(bytes = "vec", tag = "2")]
    bitmap: Vec<u8>,
    #[prost(uint32, tag = "3")]
    pub records: u32,
    /// Of the live records' keys and values.
    #[prost(uint64, tag = "4")]
    pub bytes: u64,
}

impl Layer {
    pub fn whole(part: Part) -> Self {
        Self { bitmap: Vec::new(), records: part.records, bytes: part.bytes, part }
    }

    /// `live` has the distinct numbers of the live records.
    pub fn new(part: Part, live: &[usize], bytes: u64) -> Self {
        if live.len() == part.records as usize {
            return Self::whole(part);
        }
        let mut bits = vec![0; part.records.div_ceil(8) as usize];
        for number in live {
            bits[number / 8] |= 1 << (number % 8);
        }
        Self { part, bitmap: compress(&bits), records: live.len() as u32, bytes }
    }

    /// The numbers of the live records, in ascending order.
    pub fn live(&self) -> Vec<usize> {
        let bits = self.bits().expect("the manifest was checked when it was read");
        (0..self.part.records as usize).filter(|number| bits[number / 8] >> (number % 8) & 1 == 1).collect()
    }

    /// The plain bitmap. `None` if it is damaged.
    fn bits(&self) -> Option<Vec<u8>> {
        let length = self.part.records.div_ceil(8) as usize;
        if self.bitmap.is_empty() { Some(vec![u8::MAX; length]) } else { decompress(&self.bitmap, length).ok() }
    }

    fn is_valid(&self) -> bool {
        self.part.is_valid() && self.bytes <= self.part.bytes && self.bits().is_some()
    }
}
