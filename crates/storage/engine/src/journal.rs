//! Works on fjall's journal files directly: syncs them without fjall's lock, checks them before fjall opens them, and
//! rewrites a journal whose sync failed.
//!
//! It relies on these facts of fjall 3.1, which tests check:
//!
//! - Journals are named `<number>.jnl`, in the database folder. The highest number is the active one.
//! - A journal is fully synced before its successor is created. That happens at a length of at least 64,000,000 bytes.
//! - A batch is `Start(1, count, seqno)`, `count` entries, `End(3, xxh3, "FJL\x03")`.
//! - A new journal has its full length from the start, filled with zeroes.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufReader, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use parking_lot::{Mutex, MutexGuard};
use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
};
use tracing::{debug, warn};
use xxhash_rust::xxh3::Xxh3;

use super::{EngineError, preallocate::Preallocator};

/// fjall starts a new journal only beyond this length. So a shorter journal that has a successor was truncated.
pub(super) const SEALED_LENGTH_MIN: u64 = 64_000_000;
pub(super) const MAGIC: [u8; 4] = [b'F', b'J', b'L', 3];

/// Stands for the journal's number before the first sync.
const NONE: u64 = u64::MAX;
/// Syncs of more bytes gain less from prepared blocks than it costs to write the journal twice.
const PREPARED_SYNC_BYTES_MAX: u64 = 24 << 10;
/// The usual size of a sync is an average over about this many.
const SYNCS_AVERAGED: u64 = 16;

/// Syncs the active journal through its own file handle.
///
/// fjall's own `persist` would hold the journal's lock for the whole `fdatasync`, and no commit could go on meanwhile.
pub(super) struct JournalSync {
    folder: PathBuf,
    active: Mutex<Option<Active>>,
    /// The active journal's number, readable without waiting for the lock on `active`. It lags for a moment after a
    /// new journal was started.
    active_id: AtomicU64,
    preallocator: Mutex<Option<Preallocator>>,
    unsynced_bytes: AtomicU64,
    usual_sync_bytes: AtomicU64,
    failed: AtomicBool,
}

/// The journal to which fjall appends, or did until a moment ago.
struct Active {
    /// The journal's folder. Each sync looks for one name in it, and a handle is faster than resolving the whole path.
    folder: File,
    id: u64,
    file: File,
    /// The name of the journal's successor.
    next: String,
}

impl Active {
    fn newest(folder: &Path) -> io::Result<Active> {
        let id = numbers(folder)?.pop().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        Ok(Active { file: File::open(path_of(folder, id))?, folder: File::open(folder)?, id, next: name_of(id + 1) })
    }

    /// Switches to the successor. Returns false if there is none.
    fn advance(&mut self) -> io::Result<bool> {
        match rustix::fs::openat(&self.folder, &self.next, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
            Ok(next) => {
                self.id += 1;
                self.file = next.into();
                self.next = name_of(self.id + 1);
                Ok(true)
            }
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

impl JournalSync {
    pub(super) fn new(folder: &Path) -> JournalSync {
        JournalSync {
            folder: folder.to_path_buf(),
            active: Mutex::new(None),
            active_id: AtomicU64::new(NONE),
            preallocator: Mutex::new(None),
            unsynced_bytes: AtomicU64::new(0),
            usual_sync_bytes: AtomicU64::new(0),
            failed: AtomicBool::new(false),
        }
    }

    /// True after a sync has failed. The kernel may then treat pages as clean that never reached the disk. The journal
    /// must be rewritten before anything is appended behind that gap.
    pub(super) fn failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }

    #[cfg(test)]
    pub(super) fn fail(&self) {
        self.failed.store(true, Ordering::Release);
    }

    /// Prepares disk blocks for this many bytes. The caller appends them before it drops the returned guard.
    pub(super) fn prepare(&self, bytes: usize) -> MutexGuard<'_, Option<Preallocator>> {
        let mut preallocator = self.preallocator.lock();
        self.unsynced_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let id = self.active_id.load(Ordering::Relaxed);
        if id != NONE
            && let Err(error) = self.prepare_one(id, &mut preallocator, bytes as u64)
        {
            // Without preparation, syncs only take longer. If the disk is full, the batch itself will fail.
            debug!(%error, journal = id, "the journal could not be prepared");
            *preallocator = None;
        }
        preallocator
    }

    fn prepare_one(&self, id: u64, preallocator: &mut Option<Preallocator>, bytes: u64) -> io::Result<()> {
        if preallocator.as_ref().is_none_or(|preallocator| preallocator.id != id) {
            *preallocator = Some(Preallocator::open(&path_of(&self.folder, id), id)?);
        }
        let Some(preallocator) = preallocator else { return Ok(()) };
        if self.usual_sync_bytes.load(Ordering::Relaxed) > PREPARED_SYNC_BYTES_MAX {
            preallocator.skip(bytes);
            return Ok(());
        }
        preallocator.prepare(bytes)
    }

    /// When this returns, everything is durable that was written to any journal before the call.
    pub(super) fn sync(&self) -> Result<(), EngineError> {
        if self.failed() {
            return Err(EngineError::Broken);
        }
        self.sync_active().map_err(|error| {
            self.failed.store(true, Ordering::Release);
            error.into()
        })
    }

    fn sync_active(&self) -> io::Result<()> {
        let mut active = self.active.lock();
        let usual = &self.usual_sync_bytes;
        let now = self.unsynced_bytes.swap(0, Ordering::Relaxed);
        usual.store((usual.load(Ordering::Relaxed) * (SYNCS_AVERAGED - 1) + now) / SYNCS_AVERAGED, Ordering::Relaxed);
        let active = match &mut *active {
            Some(active) => active,
            none => none.insert(Active::newest(&self.folder)?),
        };
        loop {
            self.active_id.store(active.id, Ordering::Relaxed);
            rustix::fs::fdatasync(&active.file)?;
            // If there is a successor, fjall synced this journal before it created it. The data to sync may be in the
            // successor.
            if !active.advance()? {
                return Ok(());
            }
        }
    }
}

fn name_of(id: u64) -> String {
    format!("{id}.jnl")
}

fn path_of(folder: &Path, id: u64) -> PathBuf {
    folder.join(name_of(id))
}

/// The path of the newest journal.
pub(super) fn newest(folder: &Path) -> io::Result<Option<PathBuf>> {
    Ok(numbers(folder)?.pop().map(|id| path_of(folder, id)))
}

/// The disk space that the newest journal takes. The part that is not written yet takes none.
pub(super) fn newest_bytes(folder: &Path) -> u64 {
    let file = newest(folder).ok().flatten().and_then(|path| path.metadata().ok());
    file.map_or(0, |file| file.blocks() * 512)
}

/// Whether any journal in a folder has a complete batch.
pub(super) fn holds_batches(folder: &Path) -> io::Result<bool> {
    for id in numbers(folder)? {
        if check(&path_of(folder, id))?.good > 0 {
            return Ok(true);
        }
    }
    Ok(false)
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

/// What a check of a journal found.
#[derive(Debug, PartialEq, Eq)]
struct Checked {
    /// The end of the last complete batch.
    good: u64,
    /// The file's length.
    length: u64,
    /// True if nothing, or only zeroes, follow the last complete batch.
    clean: bool,
}

/// Checks all journals before fjall reads them, and cuts the newest one behind its last complete batch. Returns
/// whether there are any journals.
///
/// fjall alone would fail to open a journal whose last batch was partly written when the power failed. At some kinds
/// of damage it would silently drop the rest of an older journal. So damage is handled here:
///
/// - In the newest journal it is cut off. The caller's counters show whether anything promised was there.
/// - In an older journal it is an error, because newer batches would be applied over the gap.
pub(super) fn mend(folder: &Path) -> Result<bool, EngineError> {
    if !folder.exists() {
        return Ok(false);
    }
    let ids = numbers(folder)?;
    for (index, &id) in ids.iter().enumerate() {
        let path = path_of(folder, id);
        let checked = check(&path)?;
        let newest = index + 1 == ids.len();
        if newest && !checked.clean {
            cut(&path, &checked)?;
        } else if !newest && (!checked.clean || checked.length < SEALED_LENGTH_MIN) {
            return Err(EngineError::Damaged(format!(
                "journal {} is damaged or cut at byte {} of {}, and newer journals follow it",
                path.display(),
                checked.good,
                checked.length
            )));
        }
    }
    Ok(!ids.is_empty())
}

fn cut(path: &Path, checked: &Checked) -> io::Result<()> {
    warn!(journal = %path.display(), from = checked.good, length = checked.length, "cutting an unfinished end off the \
        journal");
    let file = OpenOptions::new().write(true).open(path)?;
    file.set_len(checked.good)?;
    file.sync_all()
}

fn check(path: &Path) -> io::Result<Checked> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut reader = Counted { inner: BufReader::with_capacity(256 << 10, file), position: 0, length };
    let mut good = 0;
    let mut buffer = Vec::new();
    while read_batch(&mut reader, &mut buffer)? {
        good = reader.position;
    }
    let clean = only_zeroes(path, good)?;
    Ok(Checked { good, length, clean })
}

fn only_zeroes(path: &Path, from: u64) -> io::Result<bool> {
    use std::io::Seek;
    let mut file = File::open(path)?;
    file.seek(io::SeekFrom::Start(from))?;
    // A comparison of slices is fast without optimisation, too. The store stands still meanwhile.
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

struct Counted<R> {
    inner: R,
    position: u64,
    length: u64,
}

impl<R: Read> Counted<R> {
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
fn read_batch(reader: &mut Counted<impl Read>, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let mut start = [0; 13];
    if !reader.fill(&mut start)? || start[0] != 1 {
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
    let mut end = [0; 13];
    Ok(reader.fill(&mut end)? && end[0] == 3 && end[1..9] == hash.digest().to_le_bytes() && end[9..] == MAGIC)
}

fn read_entry(reader: &mut Counted<impl Read>, buffer: &mut Vec<u8>) -> io::Result<bool> {
    let mut more = |buffer: &mut Vec<u8>, bytes: usize| {
        // A damaged length must not cause a larger allocation than the file could fill.
        if bytes as u64 > reader.length - reader.position {
            return Ok(false);
        }
        let from = buffer.len();
        buffer.resize(from + bytes, 0);
        reader.fill(&mut buffer[from..])
    };
    if !more(buffer, 1)? {
        return Ok(false);
    }
    match buffer[0] {
        // tag, value type, compression, keyspace u64, key length u16, value length u32, stored length u32
        2 => {
            if !more(buffer, 20)? {
                return Ok(false);
            }
            let key = u16::from_le_bytes([buffer[11], buffer[12]]);
            let stored = u32::from_le_bytes(buffer[17..21].try_into().expect("four bytes"));
            more(buffer, usize::from(key) + stored as usize)
        }
        4 => more(buffer, 8),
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
    let good = check(&path)?.good;
    let fresh = folder.join(format!("{id}.jnl-rewritten"));
    let mut to = File::create(&fresh)?;
    io::copy(&mut File::open(&path)?.take(good), &mut to)?;
    to.sync_all()?;
    fs::rename(&fresh, &path)?;
    File::open(folder)?.sync_all()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{
        super::{Batch, Engine, FjallEngine, FjallSettings, Reading, Space},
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
        assert!(after.clean && after.good > before.good, "{before:?} {after:?}");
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
        mend(dir.path()).unwrap();
        let file = OpenOptions::new().write(true).open(path_of(dir.path(), 0)).unwrap();
        let good = check(&path_of(dir.path(), 0)).unwrap().good;
        std::os::unix::fs::FileExt::write_all_at(&file, &[0xAA], good - 30).unwrap();
        let error = mend(dir.path()).unwrap_err().to_string();
        assert!(error.contains("0.jnl"), "{error}");
        file.set_len(0).unwrap();
        let error = mend(dir.path()).unwrap_err().to_string();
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
