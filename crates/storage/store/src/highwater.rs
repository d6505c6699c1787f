//! The high-water file: records beside the engine which commit was the last durable one.
//!
//! An engine may open without an error although its log has lost its end. So each batch has a commit number, and
//! after every sync the store writes the number that was reached to this file. The write goes to the page cache: it
//! survives a kill -9, and is synced about once a second. If an opening finds a lower number in the engine,
//! something is lost that was promised. The file also says whether the store was closed in order, and whether a sync
//! had failed.
//!
//! The file has two slots with a checksum each, which are written in turn. So an interrupted write loses the last
//! update only, and not the file. A slot has these fields, little-endian:
//!
//! ```text
//! magic u32 | sequence u32 | commit u64 | end of the key epochs u64 | flags u8 | 7 zeroes | XXH3 of all that u64
//! ```

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use xxhash_rust::xxh3::xxh3_64;

use crate::directory::read_small;

const SLOT_BYTES: usize = 40;
const MAGIC: u32 = 0x4859_4431;
/// The bits of the flags.
const CLEAN: u8 = 1;
const SYNC_FAILED: u8 = 2;
const LOST: u8 = 4;

/// The content of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HighWater {
    /// The highest commit known to be durable.
    pub commit: u64,
    /// Key epochs below this may have been used. The engine stores this number, too, but its log may lose its end.
    pub epochs_end: u64,
    /// The store was closed in order at exactly this commit.
    pub clean: bool,
    /// A sync failed, and the log was not rewritten since.
    pub sync_failed: bool,
    /// An opening found durable commits missing, and the node has not confirmed yet that it has reacted.
    pub lost: bool,
}

/// The open file.
#[derive(Debug)]
pub struct HighWaterFile {
    file: File,
    path: PathBuf,
    sequence: u32,
    last: HighWater,
}

impl HighWaterFile {
    /// Opens the file, and returns its content. `None` means that there was none, so this store is new.
    pub fn open(path: &Path) -> io::Result<(HighWaterFile, Option<HighWater>)> {
        let file = OpenOptions::new().create(true).truncate(false).read(true).write(true).open(path)?;
        let bytes = read_small(path)?;
        let slots = bytes.as_chunks::<SLOT_BYTES>().0.iter();
        let newest = slots.filter_map(|slot| decode(slot)).max_by_key(|(sequence, _)| *sequence);
        // A crash before the first write leaves an empty file, which counts as none. Any other content is damage.
        if newest.is_none() && !bytes.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "no slot of the high-water file is whole"));
        }
        let (sequence, last) = newest.unwrap_or_default();
        let found = newest.map(|(_, state)| state);
        Ok((HighWaterFile { file, path: path.to_path_buf(), sequence, last }, found))
    }

    /// The state that was last written or found.
    pub fn last(&self) -> HighWater {
        self.last
    }

    /// Writes a new state to the page cache.
    pub fn write(&mut self, state: HighWater) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let slot = u64::from(self.sequence % 2) * SLOT_BYTES as u64;
        self.file.write_all_at(&encode(self.sequence, state), slot)?;
        self.last = state;
        Ok(())
    }

    /// Another handle, for a thread that syncs while this one is written.
    pub fn handle(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Makes the file durable.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_all()?;
        dynamo_files::sync_name(&self.path)
    }
}

fn encode(sequence: u32, state: HighWater) -> [u8; SLOT_BYTES] {
    let mut slot = [0; SLOT_BYTES];
    slot[..4].copy_from_slice(&MAGIC.to_le_bytes());
    slot[4..8].copy_from_slice(&sequence.to_le_bytes());
    slot[8..16].copy_from_slice(&state.commit.to_le_bytes());
    slot[16..24].copy_from_slice(&state.epochs_end.to_le_bytes());
    for (flag, is_set) in [(CLEAN, state.clean), (SYNC_FAILED, state.sync_failed), (LOST, state.lost)] {
        if is_set {
            slot[24] |= flag;
        }
    }
    let check = xxh3_64(&slot[..32]);
    slot[32..].copy_from_slice(&check.to_le_bytes());
    slot
}

/// A slot's sequence number and state. `None` if it is damaged.
fn decode(slot: &[u8]) -> Option<(u32, HighWater)> {
    let check = u64::from_le_bytes(slot[32..40].try_into().ok()?);
    if slot[..4] != MAGIC.to_le_bytes() || xxh3_64(&slot[..32]) != check {
        return None;
    }
    let sequence = u32::from_le_bytes(slot[4..8].try_into().ok()?);
    let commit = u64::from_le_bytes(slot[8..16].try_into().ok()?);
    let epochs_end = u64::from_le_bytes(slot[16..24].try_into().ok()?);
    let has = |flag: u8| slot[24] & flag != 0;
    Some((
        sequence,
        HighWater { commit, epochs_end, clean: has(CLEAN), sync_failed: has(SYNC_FAILED), lost: has(LOST) },
    ))
}
