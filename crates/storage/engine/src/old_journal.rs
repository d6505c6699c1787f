//! Empties fjall's journals. Releases up to 0.5 have committed through them, so they may have a store's newest batches.
//!
//! An opening checks and repairs the journals, lets fjall replay them, and flushes the result. Only then does it delete
//! their content, so a crash at any point loses nothing.
//!
//! Journals are named `<number>.jnl`, and the highest number is the active one. It relies on their format in fjall 3.1,
//! which a test checks. Numbers are little-endian.
//!
//! ```text
//! batch   start | entry, ... | end
//! start   1 | count of entries u32 | sequence number u64
//! entry   2 | value type u8 | compression u8 | keyspace u64 | key length u16 | value length u32 | stored length u32
//!           | key | value
//!         4 | keyspace u64                      this clears a keyspace
//! end     3 | XXH3 of the entries u64 | "FJL" 03
//! ```
//!
//! Only zeroes follow the last batch.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufReader, Read, Seek},
    path::{Path, PathBuf},
};

use fjall::{AbstractTree, Database, Keyspace};
use lsm_tree::SeqNo;
use tracing::warn;
use xxhash_rust::xxh3::Xxh3;

use super::EngineError;

/// fjall starts a new journal only beyond this length. So a shorter journal that has a successor was truncated.
const SEALED_LENGTH_MIN: u64 = 64_000_000;
const START_TAG: u8 = 1;
const ITEM_TAG: u8 = 2;
const END_TAG: u8 = 3;
const CLEAR_TAG: u8 = 4;
const MAGIC: [u8; 4] = [b'F', b'J', b'L', 3];
/// The length of a batch's start, and also of its end.
const FRAME_BYTES: usize = 13;
/// The bytes of an item between its tag and its key.
const ITEM_HEAD_BYTES: usize = 20;

/// What a check of a journal found.
#[derive(Debug, PartialEq, Eq)]
struct JournalState {
    /// The end of the last complete batch.
    valid_bytes: u64,
    /// The file's length.
    length: u64,
    /// True if nothing, or only zeroes, follow the last complete batch.
    is_clean: bool,
}

/// Checks all journals before fjall reads them, and cuts the newest one behind its last complete batch.
///
/// fjall alone would fail to open a journal whose last batch was partly written when the power failed. At some kinds
/// of damage it would silently drop the rest of an older journal. So damage is handled here:
///
/// - In the newest journal it is cut off. The caller's counters show whether anything promised was there.
/// - In an older journal it is an error, because newer batches would be applied over the gap.
pub(super) fn repair(folder: &Path) -> Result<(), EngineError> {
    if !folder.exists() {
        return Ok(());
    }
    let ids = numbers(folder)?;
    for (index, &id) in ids.iter().enumerate() {
        let path = path_of(folder, id);
        let state = check(&path)?;
        let is_newest = index + 1 == ids.len();
        if is_newest && !state.is_clean {
            cut(&path, &state)?;
        } else if !is_newest && (!state.is_clean || state.length < SEALED_LENGTH_MIN) {
            return Err(EngineError::Damaged(format!(
                "journal {} is damaged or cut at byte {} of {}, and newer journals follow it",
                path.display(),
                state.valid_bytes,
                state.length
            )));
        }
    }
    Ok(())
}

fn keyspaces(database: &Database) -> fjall::Result<Vec<Keyspace>> {
    database.list_keyspace_names().iter().map(|name| database.keyspace(name, Default::default)).collect()
}

/// Makes the next sequence number higher than all in the keyspaces. Otherwise a merge would let old values win.
pub(super) fn restore_sequence(database: &Database) -> Result<(), EngineError> {
    for highest in keyspaces(database)?.iter().filter_map(|keyspace| keyspace.tree.get_highest_seqno()) {
        database.supervisor.seqno.fetch_max(highest + 1);
    }
    Ok(())
}

/// Flushes what fjall has replayed, and then deletes it from the journals. The active journal stays as an empty file,
/// because fjall would create another one.
pub(super) fn empty(database: &Database, folder: &Path) -> Result<(), EngineError> {
    for keyspace in keyspaces(database)? {
        keyspace.tree.flush_active_memtable(SeqNo::MAX)?;
    }
    let mut ids = numbers(folder)?;
    let Some(active) = ids.pop().map(|id| path_of(folder, id)) else { return Ok(()) };
    for id in ids {
        fs::remove_file(path_of(folder, id))?;
        dynamo_files::sync_name(&active)?;
    }
    if active.metadata()?.len() > 0 {
        shorten(&active, 0)?;
    }
    Ok(())
}

fn path_of(folder: &Path, id: u64) -> PathBuf {
    folder.join(format!("{id}.jnl"))
}

/// Numbers of the journals in a folder, ascending.
fn numbers(folder: &Path) -> io::Result<Vec<u64>> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if let Some(id) = name.to_str().and_then(|name| name.strip_suffix(".jnl")).and_then(|id| id.parse().ok()) {
            ids.push(id);
        }
    }
    ids.sort_unstable();
    Ok(ids)
}

/// Whether any journal in a folder has a complete batch.
pub(super) fn holds_batches(folder: &Path) -> io::Result<bool> {
    for id in numbers(folder)? {
        if check(&path_of(folder, id))?.valid_bytes > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

fn cut(path: &Path, state: &JournalState) -> io::Result<()> {
    warn!(
        journal = %path.display(),
        from = state.valid_bytes,
        length = state.length,
        "cutting an unfinished end off the journal"
    );
    shorten(path, state.valid_bytes)
}

fn shorten(path: &Path, length: u64) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    file.set_len(length)?;
    file.sync_all()
}

fn check(path: &Path) -> io::Result<JournalState> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut reader = CountingReader { inner: BufReader::with_capacity(256 << 10, file), position: 0, length };
    let mut valid_bytes = 0;
    let mut buffer = Vec::new();
    while read_batch(&mut reader, &mut buffer)? {
        valid_bytes = reader.position;
    }
    let is_clean = only_zeroes(path, valid_bytes)?;
    Ok(JournalState { valid_bytes, length, is_clean })
}

fn only_zeroes(path: &Path, from: u64) -> io::Result<bool> {
    let mut file = File::open(path)?;
    file.seek(io::SeekFrom::Start(from))?;
    // The store stands still meanwhile. A comparison of slices is fast even in a build without optimisation.
    let mut buffer = vec![0; 1 << 20];
    let zeroes = vec![0; 1 << 20];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(true),
            read if buffer[..read] != zeroes[..read] => return Ok(false),
            _ => {}
        }
    }
}

struct CountingReader<R> {
    inner: R,
    position: u64,
    length: u64,
}

impl<R: Read> CountingReader<R> {
    /// Reads so many bytes to the end of `buffer`. Returns false at the end of the file.
    fn append(&mut self, buffer: &mut Vec<u8>, bytes: usize) -> io::Result<bool> {
        // A damaged length must not cause a larger allocation than the file could fill.
        if bytes as u64 > self.length - self.position {
            return Ok(false);
        }
        let start = buffer.len();
        buffer.resize(start + bytes, 0);
        self.fill(&mut buffer[start..])
    }

    /// Fills `into`. Returns false at the end of the file.
    fn fill(&mut self, into: &mut [u8]) -> io::Result<bool> {
        match self.inner.read_exact(into) {
            Ok(()) => {
                self.position += into.len() as u64;
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Reads one batch. Returns false if there is no complete one here.
fn read_batch(reader: &mut CountingReader<impl Read>, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let mut start = [0; FRAME_BYTES];
    if !reader.fill(&mut start)? || start[0] != START_TAG {
        return Ok(false);
    }
    let count = u32::from_le_bytes(start[1..5].try_into().expect("four bytes"));
    let mut hash = Xxh3::new();
    for _ in 0..count {
        buffer.clear();
        if !read_entry(reader, buffer)? {
            return Ok(false);
        }
        hash.update(buffer);
    }
    let mut end = [0; FRAME_BYTES];
    if !reader.fill(&mut end)? {
        return Ok(false);
    }
    Ok(end[0] == END_TAG && end[1..9] == hash.digest().to_le_bytes() && end[9..] == MAGIC)
}

/// Reads one entry into an empty buffer. Returns false if there is no complete one here.
fn read_entry(reader: &mut CountingReader<impl Read>, entry: &mut Vec<u8>) -> io::Result<bool> {
    if !reader.append(entry, 1)? {
        return Ok(false);
    }
    match entry[0] {
        ITEM_TAG => {
            if !reader.append(entry, ITEM_HEAD_BYTES)? {
                return Ok(false);
            }
            let key_length = u16::from_le_bytes([entry[11], entry[12]]);
            let stored_length = u32::from_le_bytes(entry[17..21].try_into().expect("four bytes"));
            reader.append(entry, usize::from(key_length) + stored_length as usize)
        }
        CLEAR_TAG => reader.append(entry, size_of::<u64>()),
        _ => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use fjall::CompressionType;

    use super::*;
    use crate::{EngineReader, FjallEngine, FjallSettings, Space};

    /// A database as a killed node of an earlier release has left it. Returns the end of its journal.
    fn with_journal(folder: &Path, keys: u8) -> u64 {
        let database = Database::builder(folder).journal_compression(CompressionType::None).open().unwrap();
        let records = database.keyspace("records", Default::default).unwrap();
        (0..keys).for_each(|key| records.insert([Space::Data as u8, key], "value").unwrap());
        drop((records, database));
        let state = check(&path_of(folder, 0)).unwrap();
        assert!(state.is_clean && state.valid_bytes > 0, "{state:?}");
        state.valid_bytes
    }

    #[test]
    fn a_journal_goes_into_the_files_without_its_unfinished_end() {
        let dir = tempfile::tempdir().unwrap();
        let end = with_journal(dir.path(), 50);
        let journal = path_of(dir.path(), 0);
        OpenOptions::new().write(true).open(&journal).unwrap().write_all_at(&[START_TAG, 9, 0, 0, 0, 7], end).unwrap();
        for _ in 0..2 {
            let engine = FjallEngine::open(FjallSettings::new(dir.path())).unwrap();
            assert!((0..50).all(|key| engine.get(Space::Data, &[key]).unwrap().is_some()));
            assert_eq!(journal.metadata().unwrap().len(), 0);
        }
    }

    #[test]
    fn damage_in_a_journal_that_has_a_successor_is_an_error_naming_it() {
        let dir = tempfile::tempdir().unwrap();
        let end = with_journal(dir.path(), 50);
        File::create(path_of(dir.path(), 1)).unwrap();
        repair(dir.path()).unwrap();
        let file = OpenOptions::new().write(true).open(path_of(dir.path(), 0)).unwrap();
        file.write_all_at(&[0xAA], end - 30).unwrap();
        let error = repair(dir.path()).unwrap_err().to_string();
        assert!(error.contains("0.jnl"), "{error}");
        file.set_len(0).unwrap();
        let error = repair(dir.path()).unwrap_err().to_string();
        assert!(error.contains("0.jnl"), "{error}");
    }
}
