//! The format of the history's files.
//!
//! ```text
//! block     length (u32) | checksum (u64) | content
//! tail      blocks, each with: partition | log position | transition, ...
//! segment   a block with the locations of all frames, and a block for each frame, with: transition, ...
//! ```
//!
//! The version is the seed of the checksums. So a release takes the files of another version for damaged ones.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::{LogPosition, codec::Codec, struct_codec};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::HistoryFiles;

const VERSION: u64 = 1;
const HEAD_BYTES: usize = 12;
/// A greater length is damage. No batch and no list of frames comes near it.
pub(super) const BLOCK_BYTES_MAX: usize = 64 << 20;

/// Some consecutive transitions of one partition.
#[derive(Clone)]
pub(super) struct Frame {
    /// The replica's `complete` at the change before the first of them.
    pub since: LogPosition,
    pub transitions: Vec<u8>,
}

/// Where a frame is in its segment.
pub(super) struct FrameLocation {
    pub partition: u16,
    pub since: LogPosition,
    /// In the file it counts from the end of the first block.
    pub offset: u64,
}

struct_codec!(FrameLocation { partition, since, offset });

pub(super) fn put_block(content: &[u8], out: &mut Vec<u8>) {
    out.reserve(HEAD_BYTES + content.len());
    (content.len() as u32, xxh3_64_with_seed(content, VERSION)).put(out);
    out.extend_from_slice(content);
}

/// Takes the next block from the input, and returns its content. `None` if it is torn or damaged.
pub(super) fn take_block(input: &mut Bytes) -> Option<Bytes> {
    let (length, checksum) = <(u32, u64)>::take(input)?;
    let is_whole = xxh3_64_with_seed(input.get(..length as usize)?, VERSION) == checksum;
    is_whole.then(|| input.split_to(length as usize))
}

pub(super) fn read_block(files: &dyn HistoryFiles, file: u64, offset: u64) -> Option<Bytes> {
    let length = u32::decode(files.read(file, offset, size_of::<u32>())?)? as usize;
    if length > BLOCK_BYTES_MAX {
        return None;
    }
    take_block(&mut files.read(file, offset, HEAD_BYTES + length)?)
}

pub(super) fn encode_segment(frames: &BTreeMap<u16, Vec<Frame>>) -> Vec<u8> {
    let all = || frames.iter().flat_map(|(partition, frames)| frames.iter().map(|frame| (*partition, frame)));
    let mut locations = Vec::new();
    let mut offset = 0;
    for (partition, frame) in all() {
        locations.push(FrameLocation { partition, since: frame.since, offset: offset as u64 });
        offset += HEAD_BYTES + frame.transitions.len();
    }
    let mut segment = Vec::new();
    put_block(&locations.encode(), &mut segment);
    segment.reserve(offset);
    for (_, frame) in all() {
        put_block(&frame.transitions, &mut segment);
    }
    segment
}

/// The frames of a segment, each with its offset in the file. A damaged segment has none.
pub(super) fn read_locations(files: &dyn HistoryFiles, segment: u64) -> Vec<FrameLocation> {
    let block = read_block(files, segment, 0).unwrap_or_default();
    let start = (HEAD_BYTES + block.len()) as u64;
    let locations = Vec::<FrameLocation>::decode(block).unwrap_or_default();
    locations.into_iter().map(|location| FrameLocation { offset: start + location.offset, ..location }).collect()
}
