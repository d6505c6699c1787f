//! Encodes recovery windows and log segments. Each object begins with the line `dynamo-backup 1 LENGTH SHA256`.
//! A recovery window that release 0.3.0 would misread has the version 3.

use bytes::Bytes;
use dynamo_archiver::{Ending, LogSegmentName, RecoveryWindow};
use dynamo_item::codec::Codec;
use dynamo_table_layer::archive::LogSegment;

use crate::format::{
    Corruption, MAGIC, VERSION, VERSION_WITH_HISTORIES, first_line_up_to,
    frame::{compress, decompress, sha256},
};

/// The beginning of the IDs of the backups that the archiver makes by itself.
pub const BASE: &str = "base-";

/// What comes before a compressed segment: its number, and its plain length.
const SEGMENT_HEAD_BYTES: usize = 8 + 4;

/// Puts the first line, with the length and the checksum, before a body.
fn seal(version: u32, body: &[u8]) -> Bytes {
    [format!("{MAGIC} {version} {} {}\n", body.len(), sha256(body)).as_bytes(), body].concat().into()
}

/// Checks the first line, and returns the body.
fn unseal(object: &[u8]) -> Result<&[u8], Corruption> {
    let (words, offset) = first_line_up_to(object, VERSION_WITH_HISTORIES)?;
    let [_, checksum] = words[..] else { return Err(Corruption::Malformed) };
    object.get(offset..).filter(|body| sha256(body) == checksum).ok_or(Corruption::Checksum)
}

pub fn encode_window(window: &RecoveryWindow) -> Bytes {
    let has_new_end = window.end.is_some_and(|end| matches!(end.reason, Ending::Rollback | Ending::Clock));
    let needs_new_version = window.history > 1 || !window.uncertainties.is_empty() || has_new_end;
    let version = if needs_new_version { VERSION_WITH_HISTORIES } else { VERSION };
    seal(version, (serde_json::to_string(window).expect("a recovery window is JSON") + "\n").as_bytes())
}

pub fn decode_window(object: &[u8]) -> Result<RecoveryWindow, Corruption> {
    serde_json::from_slice(unseal(object)?).map_err(|_| Corruption::Malformed)
}

/// The body is the number, the plain length as a `u32`, and the compressed segment.
pub fn pack_segment(name: LogSegmentName, segment: &LogSegment) -> Bytes {
    let plain = segment.encode();
    seal(VERSION, &[&(name.number, plain.len() as u32).encode()[..], &compress(&plain)].concat())
}

pub fn unpack_segment(name: LogSegmentName, object: &[u8]) -> Result<LogSegment, Corruption> {
    let (head, packed) = unseal(object)?.split_at_checked(SEGMENT_HEAD_BYTES).ok_or(Corruption::Malformed)?;
    let (number, plain_bytes) = <(u64, u32)>::decode(Bytes::copy_from_slice(head)).ok_or(Corruption::Malformed)?;
    let segment = LogSegment::decode(decompress(packed, plain_bytes as usize)?.into());
    match segment {
        // An object that was stored under another name counts as damaged.
        Some(segment) if number == name.number && segment.until_us == name.until_us => Ok(segment),
        _ => Err(Corruption::Malformed),
    }
}
