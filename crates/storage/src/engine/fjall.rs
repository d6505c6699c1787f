//! The engine on disk, built on fjall.
//!
//! One fjall keyspace holds all spaces. The first byte of a key tells them apart. So a batch touches one memtable and
//! one tree, memory has one bound, and no idle keyspace keeps old journals alive.
//!
//! The engine relies on these facts from fjall's source (3.1):
//!
//! - A batch commit ends with a `write(2)` of the whole batch (`PersistMode::Buffer`), unless journals are persisted
//!   manually. We keep this default, so a kill -9 after `commit` loses nothing.
//! - `persist(SyncData)` runs `fdatasync` while it holds the journal lock, so every commit would wait. We sync the
//!   journal through our own file handle instead ([`super::journal`]), and commits go on meanwhile.
//! - After a failed journal write, the database refuses all further writes, but still reads. The only way back is to
//!   drop every handle and open it again. [`FjallEngine::reopen`] does this.
//! - When a memtable is full, a worker syncs the journal while it holds the journal lock. Beyond 64 MB it also creates
//!   the next journal. Commits wait for as long, which causes most of the latency at p99.9. Our own frequent syncs
//!   leave the worker less to do.
//! - All changes of a batch get one sequence number, so a batch must not change a key twice.
//! - While four memtables wait to be flushed, a commit sleeps in steps of 100 ms, even if a full disk has stopped the
//!   flusher for good. The committing thread would hang. So [`FjallEngine`] waits before the commit, where it can
//!   notice this and give up.

use std::{
    ops::Bound,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions, PersistMode, Readable, compaction::Leveled};
use parking_lot::RwLock;

use super::{
    Batch, Engine, EngineError, EngineStats, Page, Reading, Scan, Space,
    gradual_sync::GradualSync,
    journal::{self, JournalSync},
    new_journal, presence, stored_settings,
};
use crate::{
    directory::sync_folder,
    space::{SpaceProbe, disk_probe},
};

/// One keyspace for all spaces. See the module's documentation.
const KEYSPACE: &str = "records";
/// fjall itself sleeps at 4. A flush that was already requested can still add one after our check.
const FLUSHES_WAITING_MAX: usize = 2;
/// fjall slows commits down from 20 runs on, and stops them at 30.
const LEVEL_0_RUNS_MAX: usize = 24;
/// This many flushed memtables are merged at once, together with all tables that they overlap. For random keys, these
/// are all tables. A higher number means that each record is rewritten less often, but a read checks the filters of
/// more tables. 12 takes 3 % less CPU than 8, and 20 gains nothing more.
const LEVEL_0_RUNS_MERGED: u8 = 12;
const PRESSURE_POLL: Duration = Duration::from_millis(2);

/// Sizes of the engine on disk.
#[derive(Clone, Debug)]
pub struct FjallSettings {
    /// Folder of the database.
    pub path: PathBuf,
    /// Block cache, bytes.
    pub cache_bytes: u64,
    /// A memtable is flushed when it reaches this size, bytes. Up to three more may wait in memory.
    pub memtable_bytes: u64,
    /// When journals exceed this size, memtables are flushed so that old journals can be deleted. Bytes, at least 64
    /// MiB.
    pub journal_bytes_max: u64,
    /// Threads that flush and compact. One of them only flushes, so that a flush never waits for a long compaction.
    /// When this thread picks up a compaction, it puts it back. With only one other thread, and that one busy, it
    /// would do this in a loop. So use three. A lower priority for them starves flushes when the machine is busy.
    pub worker_threads: usize,
    /// How many files may be open, roughly. Half are tables that are read, of which fjall by itself keeps up to 900
    /// open. A quarter are files that are followed while they grow. The rest is for files that are written. Several
    /// nodes may share a machine, and a process may often open only 1,024 files.
    pub files_open_max: usize,
    /// The database was created before. If it is missing or incomplete, opening it fails instead of creating a new
    /// one.
    pub must_exist: bool,
    /// A sync had failed when the database was last open. Its journal is then rewritten before anything is appended to
    /// it.
    pub sync_failed_before: bool,
}

impl FjallSettings {
    /// Defaults for several nodes on one small machine.
    pub fn new(path: impl Into<PathBuf>) -> FjallSettings {
        FjallSettings {
            path: path.into(),
            cache_bytes: 64 << 20,
            memtable_bytes: 32 << 20,
            journal_bytes_max: 256 << 20,
            worker_threads: 3,
            files_open_max: 512,
            must_exist: false,
            sync_failed_before: false,
        }
    }
}

struct Open {
    // Fields are dropped in this order. The handles must go before the database, whose drop waits for its threads.
    _gradual_sync: GradualSync,
    keyspace: Keyspace,
    journal: JournalSync,
    database: Database,
}

/// The engine on disk. See the module's documentation.
pub struct FjallEngine {
    settings: FjallSettings,
    shared: Arc<Shared>,
    /// A sync has failed, and the journal was not rewritten since.
    to_rewrite: AtomicBool,
}

struct Shared {
    /// `None` once closed. Each read holds the read lock for one call. Only `reopen` and `close` take the write lock.
    open: RwLock<Option<Open>>,
    /// Counts reopenings. A snapshot from before a reopening can't be used any more.
    generation: AtomicU64,
}

impl FjallEngine {
    /// Opens or creates the database in `settings.path`.
    ///
    /// If a journal's end is damaged, it is first cut back to its last complete batch, because fjall refuses some such
    /// journals. The caller's own counters show whether anything was lost by that.
    pub fn open(mut settings: FjallSettings) -> Result<FjallEngine, EngineError> {
        if settings.sync_failed_before {
            journal::rewrite_active(&settings.path)?;
        }
        let open = open(&settings)?;
        settings.must_exist = true;
        let shared = Shared { open: RwLock::new(Some(open)), generation: AtomicU64::new(0) };
        Ok(FjallEngine { settings, shared: Arc::new(shared), to_rewrite: AtomicBool::new(false) })
    }

    /// Acts as if the disk had refused an `fdatasync`.
    #[cfg(test)]
    pub(super) fn fail_sync(&self) {
        self.shared.open.read().as_ref().expect("open").journal.fail();
    }
}

impl Shared {
    fn with<T>(&self, act: impl FnOnce(&Open) -> Result<T, EngineError>) -> Result<T, EngineError> {
        match &*self.open.read() {
            Some(open) => act(open),
            None => Err(EngineError::Broken),
        }
    }
}

/// fjall uses `expect` on what it reads from disk. Such a panic means a damaged file, and must not end the node.
fn open(settings: &FjallSettings) -> Result<Open, EngineError> {
    std::panic::catch_unwind(AssertUnwindSafe(|| open_checked(settings))).unwrap_or_else(|_| {
        Err(EngineError::Damaged(format!("the files in {} make no sense to the engine", settings.path.display())))
    })
}

fn open_checked(settings: &FjallSettings) -> Result<Open, EngineError> {
    if settings.must_exist {
        presence::check(&settings.path)?;
    }
    let was_there = journal::mend(&settings.path)?;
    let memtable_bytes = settings.memtable_bytes.max(1 << 20);
    // A node with a full disk has to start all the same. fjall reports damage by itself.
    if let Err(error) = stored_settings::set_memtable_size(&settings.path, memtable_bytes) {
        tracing::warn!(%error, "the size of memtables could not be set: it may stay as it was until the next start");
    }
    let database = Database::builder(&settings.path)
        .cache_size(settings.cache_bytes)
        .max_journaling_size(settings.journal_bytes_max.max(64 << 20))
        .max_cached_files(Some((settings.files_open_max / 2).max(8)))
        .worker_threads(settings.worker_threads.max(1))
        .open()
        .map_err(|error| damaged_at(&settings.path, error))?;
    if settings.must_exist && !database.keyspace_exists(KEYSPACE) {
        let what = format!("the engine's list of trees in {} lacks {KEYSPACE:?}", settings.path.display());
        return Err(EngineError::Damaged(what));
    }
    let keyspace = database
        .keyspace(KEYSPACE, || {
            let merging = Leveled::default().with_l0_threshold(LEVEL_0_RUNS_MERGED);
            KeyspaceCreateOptions::default().max_memtable_size(memtable_bytes).compaction_strategy(Arc::new(merging))
        })
        .map_err(|error| damaged_at(&settings.path, error))?;
    if !settings.must_exist {
        // fjall syncs the content of the tree's folder, but not the entry that names the folder.
        sync_folder(keyspace.path())?;
    }
    let gradual_sync =
        GradualSync::follow([settings.path.clone(), keyspace.path().join("tables")], settings.files_open_max / 8)?;
    let open = Open { _gradual_sync: gradual_sync, keyspace, journal: JournalSync::new(&settings.path), database };
    if was_there && open.may_flush(settings)? {
        new_journal::begin_new_journal(&settings.path, &open.keyspace)
            .map_err(|error| damaged_at(&settings.path, error))?;
    }
    Ok(open)
}

impl Open {
    /// Whether the disk has room for a flush. If a flush runs out of space, the database must be opened again. So on a
    /// full disk an existing database is only read.
    fn may_flush(&self, settings: &FjallSettings) -> Result<bool, EngineError> {
        let free = disk_probe(&settings.path).free_bytes()?;
        let for_journal_and_table = (64 << 20) + 2 * settings.memtable_bytes;
        Ok(free > for_journal_and_table && self.flushes_left().is_some())
    }

    /// How many more memtables can be flushed before commits have to wait. None if they have to wait now.
    fn flushes_left(&self) -> Option<usize> {
        let waiting = FLUSHES_WAITING_MAX.checked_sub(self.keyspace.sealed_memtable_count())?;
        Some(waiting.min(LEVEL_0_RUNS_MAX.checked_sub(self.keyspace.tree.l0_run_count())?))
    }

    /// Waits while flushes or compactions are behind. The module's documentation says why this is not left to fjall.
    fn wait_for_flushes(&self) -> Result<(), EngineError> {
        while self.flushes_left().is_none() {
            // This is the only way to ask whether the database still takes writes. It writes nothing if the buffer is
            // empty.
            self.database.persist(PersistMode::Buffer).map_err(engine_error)?;
            std::thread::sleep(PRESSURE_POLL);
        }
        Ok(())
    }
}

fn tagged(space: Space, key: &[u8]) -> Vec<u8> {
    let mut tagged = Vec::with_capacity(1 + key.len());
    tagged.push(space as u8);
    tagged.extend_from_slice(key);
    tagged
}

fn collect(iter: impl Iterator<Item = fjall::Guard>, scan: &Scan<'_>) -> Result<Page, EngineError> {
    let mut page = Page::default();
    let mut bytes = 0;
    for guard in iter {
        if page.entries.len() >= scan.limit || (bytes >= scan.bytes_max && !page.entries.is_empty()) {
            return Ok(page);
        }
        let (key, value) = guard.into_inner().map_err(engine_error)?;
        bytes += key.len() + value.len();
        page.entries.push((Bytes::from(key).slice(1..), value.into()));
    }
    page.end = true;
    Ok(page)
}

fn collect_from(
    snapshot: &fjall::Snapshot,
    keyspace: &Keyspace,
    scan: &Scan<'_>,
    from: &[u8],
    backward: bool,
) -> Result<Page, EngineError> {
    let ((start, end), from) = (range_of(scan), tagged(scan.space, from));
    let start = match (&start, &end) {
        (_, Bound::Excluded(end)) if *end <= from => return Ok(Page { entries: Vec::new(), end: true }),
        (Bound::Included(first) | Bound::Excluded(first), _) if *first >= from => start,
        _ => Bound::Included(from),
    };
    let entries = snapshot.range(keyspace, (start, end));
    if backward { collect(entries.rev(), scan) } else { collect(entries, scan) }
}

/// The range of a scan in tagged keys: those that begin with the prefix, are greater than `after` and less than
/// `until`.
fn range_of(scan: &Scan<'_>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let prefix = tagged(scan.space, scan.prefix);
    let mut end = end_of_prefix(&prefix);
    if let Some(until) = scan.until {
        end = end.min(tagged(scan.space, until));
    }
    let after = scan.after.filter(|after| *after >= scan.prefix).map(|after| tagged(scan.space, after));
    // A start behind the end would be an invalid range. Such a scan is empty.
    if after.as_ref().unwrap_or(&prefix) >= &end {
        return (Bound::Included(end.clone()), Bound::Excluded(end));
    }
    (after.map_or(Bound::Included(prefix), Bound::Excluded), Bound::Excluded(end))
}

/// The first key behind all that begin with `prefix`. It exists because the tag byte is never 0xFF.
fn end_of_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while end.last() == Some(&u8::MAX) {
        end.pop();
    }
    *end.last_mut().expect("a tag byte is below 0xFF") += 1;
    end
}

/// A snapshot that holds no handle of the database. A handle that outlives a reopening would keep the old journal
/// writer alive. Dropping that writer would flush old bytes into a file that is in use again.
struct FjallView {
    shared: Arc<Shared>,
    generation: u64,
    snapshot: fjall::Snapshot,
}

impl FjallView {
    fn with<T>(&self, act: impl FnOnce(&Open) -> Result<T, EngineError>) -> Result<T, EngineError> {
        self.shared.with(|open| {
            if self.shared.generation.load(Ordering::Acquire) == self.generation {
                act(open)
            } else {
                Err(EngineError::Broken)
            }
        })
    }
}

impl Reading for FjallView {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.with(|open| {
            Ok(self.snapshot.get(&open.keyspace, tagged(space, key)).map_err(engine_error)?.map(Bytes::from))
        })
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.with(|open| collect(self.snapshot.range(&open.keyspace, range_of(&scan)), &scan))
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.with(|open| collect_from(&self.snapshot, &open.keyspace, &scan, from, backward))
    }
}

impl Reading for FjallEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.shared.with(|open| Ok(open.keyspace.get(tagged(space, key)).map_err(engine_error)?.map(Bytes::from)))
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        // Reads through a snapshot, because fjall's plain range can see half of a batch that is being applied.
        self.shared.with(|open| collect(open.database.snapshot().range(&open.keyspace, range_of(&scan)), &scan))
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.shared.with(|open| collect_from(&open.database.snapshot(), &open.keyspace, &scan, from, backward))
    }
}

impl Engine for FjallEngine {
    fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        self.shared.with(|open| {
            if open.journal.failed() {
                return Err(EngineError::Broken);
            }
            open.wait_for_flushes()?;
            let _alone = open.journal.prepare(batch.bytes());
            let mut writing = fjall::OwnedWriteBatch::with_capacity(open.database.clone(), batch.len())
                .durability(Some(PersistMode::Buffer));
            for change in batch.into_changes() {
                let key = tagged(change.space, &change.key);
                match change.value {
                    Some(value) => writing.insert(&open.keyspace, key, value),
                    None => writing.remove(&open.keyspace, key),
                }
            }
            writing.commit().map_err(engine_error)
        })
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.shared.with(|open| open.journal.sync())
    }

    fn is_behind(&self) -> bool {
        // Reports it one flush early, because a memtable may become full at any time.
        self.shared.open.read().as_ref().is_none_or(|open| open.flushes_left().is_none_or(|left| left == 0))
    }

    fn snapshot(&self) -> Result<Box<dyn Reading>, EngineError> {
        self.shared.with(|open| {
            let generation = self.shared.generation.load(Ordering::Acquire);
            let view = FjallView { shared: self.shared.clone(), generation, snapshot: open.database.snapshot() };
            Ok(Box::new(view) as Box<dyn Reading>)
        })
    }

    fn reopen(&self) -> Result<(), EngineError> {
        let mut slot = self.shared.open.write();
        if slot.as_ref().is_some_and(|open| open.journal.failed()) {
            self.to_rewrite.store(true, Ordering::Release);
        }
        *slot = None;
        self.shared.generation.fetch_add(1, Ordering::AcqRel);
        // If the rewrite fails, the next attempt has to do it.
        if self.to_rewrite.load(Ordering::Acquire) {
            journal::rewrite_active(&self.settings.path)?;
            self.to_rewrite.store(false, Ordering::Release);
        }
        *slot = Some(open(&self.settings)?);
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        match &*self.shared.open.read() {
            Some(open) => EngineStats {
                bytes: open.database.disk_space().unwrap_or(0),
                flushes_waiting: open.keyspace.sealed_memtable_count(),
                journals: open.database.journal_count(),
            },
            None => EngineStats::default(),
        }
    }

    fn close(&self) {
        *self.shared.open.write() = None;
    }
}

fn damaged_at(path: &Path, error: fjall::Error) -> EngineError {
    match engine_error(error) {
        EngineError::Damaged(what) => EngineError::Damaged(format!("{what} (in {})", path.display())),
        EngineError::Io(error)
            if error.kind() == std::io::ErrorKind::NotFound || error.kind() == std::io::ErrorKind::UnexpectedEof =>
        {
            EngineError::Damaged(format!("a file is missing or cut short: {error} (in {})", path.display()))
        }
        other => other,
    }
}

fn engine_error(error: fjall::Error) -> EngineError {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => error.into(),
        fjall::Error::Poisoned => EngineError::Broken,
        fjall::Error::Locked => EngineError::InUse,
        other => EngineError::Damaged(other.to_string()),
    }
}
