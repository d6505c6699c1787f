//! The stored records of one segment, as a scan names them to the nodes.
//!
//! This is also where parts are compacted. A part that is not worth keeping is left out, so the nodes send its records
//! again, and they go into the new part.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use dynamo_wire::{KNOWN_MAX, fingerprint, v1::ScanResponse};

use super::writer::Writer;
use crate::{
    error::Result,
    format::{
        part::{Digests, Part},
        segment::Layer,
    },
};

/// The most layers in a segment, with the new one.
const LAYERS_MAX: usize = 8;

/// A record that is live in an earlier part.
pub(super) struct KnownRecord {
    fingerprint: u64,
    partition: u32,
    /// Indexes into [`KnownRecords::parts`] and into that part.
    part: usize,
    row: usize,
    /// An index into the group's datasets.
    pub dataset: usize,
    pub bytes: u64,
}

#[derive(Default)]
pub(super) struct KnownRecords {
    parts: Vec<Part>,
    /// By partition: the records that no page has confirmed yet.
    unconfirmed: HashMap<u32, Vec<KnownRecord>>,
}

impl KnownRecords {
    /// Reads the digests of those records that belong to the named datasets.
    pub async fn read(writer: &Writer<'_>, layers: &[Layer], datasets: &[String]) -> Result<Self> {
        // Two segments that were joined can share a part.
        let mut live_rows = BTreeMap::new();
        for layer in layers {
            let (_, rows) = live_rows.entry(&layer.part.name).or_insert((&layer.part, Vec::new()));
            rows.extend(layer.live());
        }
        let mut known = Self::default();
        let mut seen = HashSet::new();
        let mut kept = Vec::new();
        for (_, (part, rows)) in live_rows {
            let Some(digests) = writer.read_digests(part).await? else { continue };
            let mut records = records_of(&digests, known.parts.len(), &rows, datasets);
            // A key must be live only once.
            records.retain(|record| seen.insert(record.fingerprint));
            known.parts.push(part.clone());
            // A part of which less than half is live is stored again.
            if 2 * bytes_of(&records) >= part.bytes {
                kept.push(records);
            }
        }
        drop_smallest(&mut kept);
        assert!(kept.len() < LAYERS_MAX, "the segment has room for its new layer");
        for record in kept.into_iter().flatten() {
            known.unconfirmed.entry(record.partition).or_default().push(record);
        }
        Ok(known)
    }

    /// What the next request for this partition names as known.
    pub fn fingerprints(&self, partition: u32) -> Vec<u64> {
        let records = self.unconfirmed.get(&partition).into_iter().flatten();
        records.take(KNOWN_MAX).map(|record| record.fingerprint).collect()
    }

    /// Removes and returns the records that a page confirms. Its request had the present
    /// [`KnownRecords::fingerprints`].
    pub fn confirm(&mut self, partition: u32, page: &ScanResponse) -> Vec<KnownRecord> {
        let mut is_unchanged = (0..KNOWN_MAX).map(|index| page.is_unchanged(index));
        let Some(records) = self.unconfirmed.get_mut(&partition) else { return Vec::new() };
        records.extract_if(.., |_| is_unchanged.next() == Some(true)).collect()
    }

    /// The layers in which exactly these records are live.
    pub fn layers(&self, mut records: Vec<KnownRecord>) -> Vec<Layer> {
        records.sort_by_key(|record| record.part);
        let layers = records.chunk_by(|one, next| one.part == next.part).map(|records| {
            let live = Vec::from_iter(records.iter().map(|record| record.row));
            Layer::new(self.parts[records[0].part].clone(), &live, bytes_of(records))
        });
        layers.collect()
    }
}

/// These rows of a part, as far as they belong to the named datasets.
fn records_of(columns: &Digests, part: usize, rows: &[usize], datasets: &[String]) -> Vec<KnownRecord> {
    // For each dataset of the part: its index in the group.
    let dataset_indexes =
        Vec::from_iter(columns.names.iter().map(|name| datasets.iter().position(|dataset| dataset == name)));
    let records = rows.iter().filter_map(|&row| {
        let dataset = dataset_indexes[*columns.datasets.get(row)? as usize]?;
        let fingerprint = fingerprint(&datasets[dataset], columns.digests[row]);
        Some(KnownRecord {
            fingerprint,
            partition: columns.partitions[row],
            part,
            row,
            dataset,
            bytes: columns.bytes[row].into(),
        })
    });
    records.collect()
}

pub(super) fn bytes_of(records: &[KnownRecord]) -> u64 {
    records.iter().map(|record| record.bytes).sum()
}

/// Makes room for a new layer. Layers of a similar size go together, so a record is rewritten only a few times.
fn drop_smallest(layers: &mut Vec<Vec<KnownRecord>>) {
    layers.sort_by_cached_key(|records| Reverse(bytes_of(records)));
    if layers.len() < LAYERS_MAX {
        return;
    }
    let mut dropped: u64 = layers.drain(LAYERS_MAX - 2..).map(|records| bytes_of(&records)).sum();
    while let Some(records) = layers.pop_if(|records| bytes_of(records) <= dropped) {
        dropped += bytes_of(&records);
    }
}
