//! Checks and repairs fjall's journals while the database is closed.
//!
//! It relies on the format of fjall 3.1, which a test checks. Numbers are little-endian.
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
    path::Path,
};

use tracing::warn;
use xxhash_rust::xxh3::Xxh3;

use super::{
    EngineError,
    journal::{SEALED_LENGTH_MIN, numbers, path_of},
};

pub(super) const START_TAG: u8 = 1;
pub(super) const ITEM_TAG: u8 = 2;
pub(super) const END_TAG: u8 = 3;
const CLEAR_TAG: u8 = 4;
pub(super) const MAGIC: [u8; 4] = [b'F', b'J', b'L', 3];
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

/// Checks all journals before fjall reads them, and cuts the newest one behind its last complete batch. Returns
/// whether there are any journals.
///
/// fjall alone would fail to open a journal whose last batch was partly written when the power failed. At some kinds
/// of damage it would silently drop the rest of an older journal. So damage is handled here:
///
/// - In the newest journal it is cut off. The caller's counters show whether anything promised was there.
/// - In an older journal it is an error, because newer batches would be applied over the gap.
pub(super) fn repair(folder: &Path) -> Result<bool, EngineError> {
    if !folder.exists() {
        return Ok(false);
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
    Ok(!ids.is_empty())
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
    let file = OpenOptions::new().write(true).open(path)?;
    file.set_len(state.valid_bytes)?;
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

/// Copies the active journal to a new file, and replaces the old one by it.
///
/// After a failed `fdatasync` the kernel may forget that pages still have to be written. If the journal just went on
/// behind them, it could have a gap. A later recovery would stop there, and lose acknowledged writes behind it.
pub(super) fn rewrite_active(folder: &Path) -> Result<(), EngineError> {
    let Some(id) = numbers(folder)?.pop() else { return Ok(()) };
    let path = path_of(folder, id);
    let valid_bytes = check(&path)?.valid_bytes;
    let rewritten = folder.join(format!("{id}.jnl-rewritten"));
    let mut copy = File::create(&rewritten)?;
    io::copy(&mut File::open(&path)?.take(valid_bytes), &mut copy)?;
    copy.sync_all()?;
    fs::rename(&rewritten, &path)?;
    File::open(folder)?.sync_all()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{
        super::{Batch, Engine, EngineReader, FjallEngine, FjallSettings, Space},
        *,
    };

    fn put(engine: &FjallEngine, key: u32, value: Bytes) {
        let mut batch = Batch::new();
        batch.put(Space::Data, Bytes::copy_from_slice(&key.to_be_bytes()), value);
        engine.commit(batch).unwrap();
    }

    fn open(path: &Path) -> FjallEngine {
        FjallEngine::open(FjallSettings { memtable_bytes: 1 << 20, ..FjallSettings::new(path) }).unwrap()
    }

    /// Checks our understanding of fjall's format: its journal is complete up to its last batch.
    #[test]
    fn a_journal_of_fjall_is_found_whole() {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        let before = check(&path_of(dir.path(), 0)).unwrap();
        put(&engine, 1, Bytes::from_static(b"value"));
        let after = check(&path_of(dir.path(), 0)).unwrap();
        assert!(after.is_clean && after.valid_bytes > before.valid_bytes, "{before:?} {after:?}");
    }

    #[test]
    fn syncing_follows_fjall_to_its_next_journal() {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        let value = Bytes::from(vec![7; 1 << 20]);
        for key in 0..80 {
            put(&engine, key, value.clone());
            engine.sync().unwrap();
        }
        assert!(*numbers(dir.path()).unwrap().last().unwrap() > 0, "80 MiB do not fit into one journal");
        engine.reopen().unwrap();
        put(&engine, 80, value.clone());
        engine.sync().unwrap();
        for key in 0..81u32 {
            assert_eq!(engine.get(Space::Data, &key.to_be_bytes()).unwrap().as_ref(), Some(&value));
        }
    }

    #[test]
    fn damage_in_a_journal_that_has_a_successor_is_an_error_naming_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        (0..50).for_each(|key| put(&engine, key, Bytes::from_static(b"value")));
        engine.close();
        File::create(path_of(dir.path(), 1)).unwrap();
        repair(dir.path()).unwrap();
        let file = OpenOptions::new().write(true).open(path_of(dir.path(), 0)).unwrap();
        let valid_bytes = check(&path_of(dir.path(), 0)).unwrap().valid_bytes;
        std::os::unix::fs::FileExt::write_all_at(&file, &[0xAA], valid_bytes - 30).unwrap();
        let error = repair(dir.path()).unwrap_err().to_string();
        assert!(error.contains("0.jnl"), "{error}");
        file.set_len(0).unwrap();
        let error = repair(dir.path()).unwrap_err().to_string();
        assert!(error.contains("0.jnl"), "{error}");
    }

    #[test]
    fn a_rewritten_journal_holds_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        (0..50).for_each(|key| put(&engine, key, Bytes::from_static(b"value")));
        engine.fail_sync();
        assert!(matches!(engine.sync(), Err(EngineError::Broken)));
        assert!(matches!(engine.commit(Batch::new()), Err(EngineError::Broken)));
        engine.reopen().unwrap();
        put(&engine, 50, Bytes::from_static(b"value"));
        engine.sync().unwrap();
        engine.reopen().unwrap();
        assert!((0..51u32).all(|key| engine.get(Space::Data, &key.to_be_bytes()).unwrap().is_some()));
    }

    #[test]
    fn a_journal_that_can_not_be_rewritten_is_not_opened_without() {
        let dir = tempfile::tempdir().unwrap();
        let engine = open(dir.path());
        let value = Bytes::from_static(b"value");
        put(&engine, 1, value.clone());
        engine.fail_sync();
        // A folder blocks the name of the new file.
        let obstacle = dir.path().join("0.jnl-rewritten");
        fs::create_dir(&obstacle).unwrap();
        for _ in 0..2 {
            assert!(engine.reopen().is_err());
        }
        fs::remove_dir(&obstacle).unwrap();
        engine.reopen().unwrap();
        assert_eq!(engine.get(Space::Data, &1u32.to_be_bytes()).unwrap(), Some(value));
    }
}
