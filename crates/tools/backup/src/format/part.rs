//! A part is a list of records in two immutable objects: the values, and an index.
//!
//! Both name all keys, so that each can tell what the loss of the other affects. The index has two frames. An
//! incremental backup reads only the first one, which has no keys.

use std::collections::HashMap;

use bytes::Bytes;
use dynamo_wire::v1::Record;
use prost::Message;

use super::{
    Corruption,
    frame::Frame,
    names, require,
    segment::{position_of, width},
};

/// How a manifest describes a part.
#[derive(Clone, PartialEq, Message)]
pub struct Part {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint32, tag = "2")]
    pub records: u32,
    /// Of all keys and values.
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    #[prost(message, required, tag = "4")]
    pub values: Frame,
    #[prost(message, required, tag = "5")]
    pub digests: Frame,
    #[prost(message, required, tag = "6")]
    pub keys: Frame,
}

/// The content of a part's first object.
#[derive(Message)]
pub struct Values {
    #[prost(string, repeated, tag = "1")]
    pub names: Vec<String>,
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<Row>,
}

#[derive(Clone, Message)]
pub struct Row {
    /// An index into the names.
    #[prost(uint32, tag = "1")]
    dataset: u32,
    #[prost(bytes = "bytes", tag = "2")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    sort_key: Bytes,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    values: Vec<Bytes>,
}

/// The names of datasets, and four columns with an element for each record.
#[derive(PartialEq, Message)]
pub struct Digests {
    #[prost(string, repeated, tag = "1")]
    pub names: Vec<String>,
    #[prost(uint32, repeated, tag = "2")]
    pub datasets: Vec<u32>,
    #[prost(uint32, repeated, tag = "3")]
    pub partitions: Vec<u32>,
    #[prost(fixed64, repeated, tag = "4")]
    pub digests: Vec<u64>,
    #[prost(uint32, repeated, tag = "5")]
    pub bytes: Vec<u32>,
}

/// Three more columns.
#[derive(PartialEq, Message)]
pub struct Keys {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub sort_keys: Vec<Bytes>,
    #[prost(uint32, repeated, tag = "3")]
    pub largest_value_bytes: Vec<u32>,
}

/// The content of a part's second object.
#[derive(Default, PartialEq)]
pub struct Index {
    pub digests: Digests,
    pub keys: Keys,
}

/// What an index depends on, besides the values.
#[derive(Clone, Copy)]
pub struct Hashing {
    pub seed: u64,
    pub partitions: u32,
}

impl Row {
    pub fn to_record(&self) -> Record {
        let Self { key, sort_key, values, .. } = self.clone();
        Record { key, sort_key, values, ..Record::default() }
    }
}

impl Values {
    /// [`Record::dataset`] is an index into `names`. The part keeps only the names that it uses.
    pub fn new(names: &[String], records: Vec<Record>) -> Self {
        let mut part = Self::default();
        let mut numbers = HashMap::new();
        for Record { dataset, key, sort_key, values, .. } in records {
            let dataset = *numbers.entry(dataset).or_insert_with(|| {
                part.names.push(names[dataset as usize].clone());
                part.names.len() as u32 - 1
            });
            part.rows.push(Row { dataset, key, sort_key, values });
        }
        part
    }

    /// Computes the index.
    pub fn index(&self, hashing: Hashing) -> Index {
        let Index { mut digests, mut keys } = Index::default();
        digests.names = self.names.clone();
        for row in &self.rows {
            let record = row.to_record();
            digests.datasets.push(row.dataset);
            digests.partitions.push((position_of(&record.key) / width(hashing.partitions)) as u32);
            digests.digests.push(record.compute_digest(hashing.seed));
            digests.bytes.push(record.bytes() as u32);
            keys.largest_value_bytes.push(record.values.iter().map(Bytes::len).max().unwrap_or(0) as u32);
            keys.keys.push(record.key);
            keys.sort_keys.push(record.sort_key);
        }
        Index { digests, keys }
    }
}

impl Part {
    /// The part, and the content of its [`Part::objects`].
    pub fn pack(name: String, values: &Values, index: &Index) -> (Self, [Bytes; 2]) {
        let records = values.rows.len() as u32;
        let bytes = index.digests.bytes.iter().copied().map(u64::from).sum();
        let (values, packed_values) = Frame::pack(values);
        let (digests, packed_digests) = Frame::pack(&index.digests);
        let (keys, packed_keys) = Frame::pack(&index.keys);
        let content = [packed_values.into(), [packed_digests, packed_keys].concat().into()];
        (Self { name, records, bytes, values, digests, keys }, content)
    }

    /// The names and sizes of the values and of the index.
    pub fn objects(&self) -> [(String, u64); 2] {
        [(names::values(&self.name), self.values.bytes), (names::index(&self.name), self.index_bytes())]
    }

    fn index_bytes(&self) -> u64 {
        self.digests.bytes + self.keys.bytes
    }

    pub fn stored_bytes(&self) -> u64 {
        self.values.bytes + self.index_bytes()
    }

    /// Whether the numbers are plausible. It reads no object.
    pub fn is_valid(&self) -> bool {
        let has_frames = [&self.values, &self.digests, &self.keys].into_iter().all(Frame::is_valid);
        // A digest takes 8 bytes. So the counts can't make a reader allocate more than the frames would.
        let fits = self.bytes <= self.values.plain_bytes && u64::from(self.records) * 8 <= self.digests.plain_bytes;
        has_frames && fits && names::run_of(&self.name).is_some()
    }

    pub fn unpack_values(&self, object: &[u8]) -> Result<Values, Corruption> {
        check_size(object.len() as u64, self.values.bytes)?;
        let values: Values = self.values.unpack(object)?;
        require(values.rows.len() == self.records as usize)?;
        require(values.rows.iter().all(|row| (row.dataset as usize) < values.names.len() && !row.values.is_empty()))?;
        Ok(values)
    }

    pub fn unpack_digests(&self, frame: &[u8]) -> Result<Digests, Corruption> {
        let columns: Digests = self.digests.unpack(frame)?;
        let Digests { names, datasets, partitions, digests, bytes } = &columns;
        require([datasets.len(), partitions.len(), digests.len(), bytes.len()] == [self.records as usize; 4])?;
        require(datasets.iter().all(|dataset| (*dataset as usize) < names.len()))?;
        Ok(columns)
    }

    pub fn unpack_index(&self, object: &[u8]) -> Result<Index, Corruption> {
        check_size(object.len() as u64, self.index_bytes())?;
        let (digests, keys) = object.split_at(self.digests.bytes as usize);
        let keys: Keys = self.keys.unpack(keys)?;
        require([keys.keys.len(), keys.sort_keys.len(), keys.largest_value_bytes.len()] == [self.records as usize; 3])?;
        Ok(Index { digests: self.unpack_digests(digests)?, keys })
    }
}

pub fn check_size(found: u64, expected: u64) -> Result<(), Corruption> {
    if found == expected { Ok(()) } else { Err(Corruption::Size { found, expected }) }
}
