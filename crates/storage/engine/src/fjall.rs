//! The engine on disk, built on fjall. This module has its public calls, and opens, reopens and closes the
//! [database](super::database).

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::{
    Batch, Compacted, Engine, EngineError, EngineReader, EngineStats, FileStats, Pace, Page, Scan, Space, SpaceBudget,
    SpaceNeeds, barrier,
    compaction::Compaction,
    database::{OPENING_BYTES, OpenDatabase},
    early_steps::early_step,
    journal, journal_check, large_tree, runs, space_needs,
    view::View,
};

/// A reload first waits up to ten seconds for fjall's merges to end. Closing would wait for them, too, but reads stop
/// during that.
const QUIET_POLLS: usize = 1000;
const QUIET_POLL: Duration = Duration::from_millis(10);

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
    /// Compresses files, and keeps large values apart. An existing database is converted if the disk has room. A store
    /// always sets it. Without it, tests and models get a database with one plain tree, as in the formats 2 and 3.
    pub compressed: bool,
    /// A merge that fjall has begun by itself fails if less than this is free, bytes.
    pub floor_bytes: u64,
    /// The size of the sorted files that fjall writes. Only models change it: tiny files stand for a large store. It
    /// must stay the same for a database.
    pub table_bytes: u64,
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
            compressed: false,
            floor_bytes: 0,
            table_bytes: space_needs::TABLE_BYTES,
        }
    }
}

/// The engine on disk. Its clones are the same engine.
#[derive(Clone)]
pub struct FjallEngine(Arc<Shared>);

struct Shared {
    settings: Mutex<FjallSettings>,
    /// `None` once closed. Each read holds the read lock for one call. Only reopening and closing take the write lock.
    open: RwLock<Option<Arc<OpenDatabase>>>,
    /// Our merges hold this for reading. They have handles of the database without the lock on `open`, so closing waits
    /// here for them.
    compacting: RwLock<()>,
    /// Counts reopenings. A snapshot from before a reopening can't be used any more.
    generation: AtomicU64,
    /// A sync has failed, and the journal was not rewritten since.
    must_rewrite_journal: AtomicBool,
}

impl FjallEngine {
    /// Opens or creates the database in `settings.path`.
    ///
    /// If a journal's end is damaged, it is first cut back to its last complete batch, because fjall refuses some such
    /// journals. The caller's own counters show whether anything was lost by that.
    pub fn open(settings: FjallSettings) -> Result<FjallEngine, EngineError> {
        if settings.sync_failed_before {
            journal_check::rewrite_active(&settings.path)?;
        }
        Ok(FjallEngine(Arc::new(Shared {
            open: RwLock::new(Some(Arc::new(OpenDatabase::new(&settings)?))),
            settings: Mutex::new(FjallSettings { must_exist: true, ..settings }),
            compacting: RwLock::default(),
            generation: AtomicU64::new(0),
            must_rewrite_journal: AtomicBool::new(false),
        })))
    }

    /// The sizes of the files. All are 0 while the engine is closed.
    pub fn files(&self) -> FileStats {
        self.with(|open| Ok(FileStats::of(open))).unwrap_or_default()
    }

    /// The free space that the engine needs. All is 0 while the engine is closed.
    pub fn space_needs(&self) -> SpaceNeeds {
        self.with(|open| Ok(SpaceNeeds::of(open))).unwrap_or_default()
    }

    /// The bytes of files that merges are writing, have replaced, or have left unfinished. It lists the folders.
    pub fn stray_bytes(&self) -> u64 {
        self.with(|open| Ok(space_needs::stray_bytes(open))).unwrap_or_default()
    }

    /// The free space that [`Engine::reopen`] needs. If a reopening fails, reads fail too.
    pub fn reopening_bytes(&self) -> u64 {
        let rewrites_journal = self.with(|open| Ok(open.journal.failed())).unwrap_or(false);
        let journal_bytes = if rewrites_journal { journal::newest_bytes(&self.path()) } else { 0 };
        // An opening deletes the stray files before it flushes.
        (OPENING_BYTES + self.space_needs().flush_bytes).saturating_sub(self.stray_bytes()) + journal_bytes
    }

    /// Checks that the engine takes writes. Without this call only a commit finds out that a thread of it has died.
    ///
    /// # Errors
    /// The engine needs [`Engine::reopen`].
    pub fn check(&self) -> Result<(), EngineError> {
        self.with(|open| open.check())
    }

    /// Rewrites the files without what was deleted, as far as there is room, and returns when the old ones are gone.
    /// Reads and commits go on meanwhile. `pace` is asked every few milliseconds, with the progress in percent.
    ///
    /// # Errors
    /// It was stopped, or the disk failed. Nothing is lost. Unfinished files stay until [`FjallEngine::reload`].
    pub fn compact(
        &self,
        allowance: SpaceBudget,
        pace: impl Fn(u8) -> Pace + 'static,
    ) -> Result<Compacted, EngineError> {
        self.with_compaction(allowance, pace, Compaction::compact)
    }

    /// The part of [`FjallEngine::compact`] that rewrites the blob files with [`FileStats::dead_blob_bytes`]. Nothing
    /// else gives back the space of a file that still has live values.
    ///
    /// # Errors
    /// As for [`FjallEngine::compact`].
    pub fn rewrite_blob_files(
        &self,
        allowance: SpaceBudget,
        pace: impl Fn(u8) -> Pace + 'static,
    ) -> Result<(), EngineError> {
        self.with_compaction(allowance, pace, Compaction::rewrite_blob_files_only)
    }

    /// Whether [`FjallEngine::drain`] may have work.
    pub fn needs_drains(&self) -> bool {
        self.with(|open| {
            let has_overlap = open.keyspaces().any(|keyspace| runs::overlapping_level(keyspace).is_some());
            Ok(has_overlap || large_tree::needs_drains(open) || early_step(open).is_some())
        })
        .unwrap_or(false)
    }

    /// Merges one full level of a large store into the next, or else some files for which that is cheap. Returns false
    /// if nothing is due. Two threads should repeat this, or else the files multiply.
    ///
    /// # Errors
    /// As for [`FjallEngine::compact`].
    pub fn drain(&self, allowance: SpaceBudget, pace: impl Fn(u8) -> Pace + 'static) -> Result<bool, EngineError> {
        self.with_compaction(allowance, pace, |compaction| {
            for keyspace in compaction.open.keyspaces() {
                if compaction.join_runs(keyspace)? {
                    return Ok(true);
                }
            }
            Ok(compaction.drain_due_level()? || compaction.take_early_step()?)
        })
    }

    /// Flushes the records, and returns when fjall has no more merges to make. Models of large stores use it, so that
    /// their writes do not outrun the merges.
    ///
    /// # Errors
    /// The disk failed.
    pub fn settle(&self) -> Result<(), EngineError> {
        self.with(|open| open.settle())
    }

    /// Whether all commits will soon have to wait for a merge, unless the writes slow down.
    pub fn are_merges_late(&self) -> bool {
        self.with(|open| Ok(open.are_merges_late())).unwrap_or(false)
    }

    /// The values that merges have rewritten since the engine was opened.
    pub fn merged_entries(&self) -> u64 {
        self.with(|open| Ok(open.merges.entries.load(Ordering::Relaxed))).unwrap_or(0)
    }

    /// How often the files of a level below level 0 have overlapped since the engine was opened, or do now.
    pub fn overlaps(&self) -> u64 {
        self.with(|open| {
            let present = open.keyspaces().filter_map(runs::overlapping_level).count() as u64;
            Ok(present + open.merges.joined_levels.load(Ordering::Relaxed))
        })
        .unwrap_or(0)
    }

    /// Counts how often the engine was opened again or closed. That ends all merges, and deletes their files.
    pub fn generation(&self) -> u64 {
        self.0.generation.load(Ordering::Acquire)
    }

    /// Runs one of our compactions on this thread. It does not hold the lock on the database, so closing can stop it.
    fn with_compaction<T>(
        &self,
        allowance: SpaceBudget,
        pace: impl Fn(u8) -> Pace + 'static,
        act: impl FnOnce(&Rc<Compaction>) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let (open, _compacting) = self.with(|open| Ok((open.clone(), self.0.compacting.read())))?;
        catching_panics(move || act(&Compaction::new(open, allowance, pace)))
    }

    /// Makes [`SpaceNeeds::merge_bytes`] smaller, if it can with this much room. Until the next compaction, overwritten
    /// data then keeps its space.
    ///
    /// # Errors
    /// The disk failed.
    pub fn keep_merges_small(&self, room_bytes: u64) -> Result<(), EngineError> {
        self.with(|open| barrier::put_on(open, room_bytes))
    }

    /// Deletes the old journals, by flushing what they have. If the newest one has `worth_bytes`, it goes too, by a
    /// reload: fjall itself begins a new one only after 64 MB.
    ///
    /// # Errors
    /// As for [`FjallEngine::reload`].
    pub fn delete_journals(&self, worth_bytes: u64) -> Result<(), EngineError> {
        let is_worth_a_reload = journal::newest_bytes(&self.path()) >= worth_bytes;
        // A reload would end the snapshots. The second check is under the lock, and the first one saves its wait.
        let has_reloaded = is_worth_a_reload
            && !self.with(|open| Ok(open.has_open_snapshots()))?
            && self.reload_unless(OpenDatabase::has_open_snapshots)?;
        self.with(|open| {
            if has_reloaded || open.database.journal_count() > 1 {
                for keyspace in open.keyspaces() {
                    open.flush(keyspace)?;
                }
            }
            Ok(())
        })
    }

    fn path(&self) -> PathBuf {
        self.0.settings.lock().path.clone()
    }

    /// Deletes the files that fjall's merges have replaced. fjall itself does that only when it flushes a memtable.
    ///
    /// # Errors
    /// The disk failed.
    pub fn delete_replaced_files(&self) -> Result<(), EngineError> {
        self.with(|open| {
            let is_quiet = open.database.active_compactions() == 0 && !open.has_open_snapshots();
            if is_quiet && open.merges.has_ended.swap(false, Ordering::AcqRel) {
                open.flush(&open.records)?;
            }
            Ok(())
        })
    }

    /// Opens a healthy engine again, which deletes unfinished files. Its content stays the same. Reads and commits wait
    /// meanwhile, and snapshots end.
    ///
    /// # Errors
    /// The disk failed, or a journal is damaged. The engine then needs [`Engine::reopen`].
    pub fn reload(&self) -> Result<(), EngineError> {
        self.reload_unless(|_| false)?;
        Ok(())
    }

    /// Returns whether it has reloaded.
    fn reload_unless(&self, must_stay: impl Fn(&OpenDatabase) -> bool) -> Result<bool, EngineError> {
        for _ in 0..QUIET_POLLS {
            if self.with(|open| Ok(open.database.active_compactions() == 0))? {
                break;
            }
            std::thread::sleep(QUIET_POLL);
        }

        let mut current = self.0.open.write();
        let open = current.as_ref().ok_or(EngineError::Broken)?;
        if must_stay(open) {
            return Ok(false);
        }
        // The callers keep their state, so no batch may be missing afterwards. A mark behind all of them proves that.
        let mark = open.mark_end()?;
        self.open_again(&mut current)?;
        if current.as_ref().is_some_and(|open| open.has_mark(mark).unwrap_or(false)) {
            return Ok(true);
        }
        self.drop_database(&mut current);
        Err(EngineError::Damaged("the journal has lost its last batches".into()))
    }

    fn open_again(&self, current: &mut Option<Arc<OpenDatabase>>) -> Result<(), EngineError> {
        if current.as_ref().is_some_and(|open| open.journal.failed()) {
            self.0.must_rewrite_journal.store(true, Ordering::Release);
        }
        self.drop_database(current);
        let settings = self.0.settings.lock().clone();
        // If the rewrite fails, the next attempt has to do it.
        if self.0.must_rewrite_journal.load(Ordering::Acquire) {
            journal_check::rewrite_active(&settings.path)?;
            self.0.must_rewrite_journal.store(false, Ordering::Release);
        }
        *current = Some(Arc::new(OpenDatabase::new(&settings)?));
        Ok(())
    }

    fn drop_database(&self, current: &mut Option<Arc<OpenDatabase>>) {
        self.0.generation.fetch_add(1, Ordering::AcqRel);
        if let Some(open) = current.take() {
            open.merges.is_closing.store(true, Ordering::Release);
            // This waits until our merges have stopped, and have dropped their handles.
            drop(self.0.compacting.write());
        }
    }

    /// Runs one call on the database. It fails if the database is closed.
    fn with<T>(&self, act: impl FnOnce(&Arc<OpenDatabase>) -> Result<T, EngineError>) -> Result<T, EngineError> {
        catching_panics(|| self.0.open.read().as_ref().ok_or(EngineError::Broken).and_then(act))
    }

    /// Acts as if the disk had refused an `fdatasync`.
    #[cfg(test)]
    pub(super) fn fail_sync(&self) {
        self.0.open.read().as_ref().expect("open").journal.fail();
    }
}

/// If a thread of fjall panics while it holds a lock, each later call panics, too. The caller's thread must live on,
/// and open the engine again.
fn catching_panics<T>(act: impl FnOnce() -> Result<T, EngineError>) -> Result<T, EngineError> {
    catch_unwind(AssertUnwindSafe(act)).unwrap_or(Err(EngineError::Broken))
}

/// A snapshot. Its reads fail once the engine was opened again.
struct FjallView {
    engine: FjallEngine,
    generation: u64,
    view: View,
}

impl FjallView {
    fn with<T>(&self, act: impl FnOnce(&OpenDatabase) -> Result<T, EngineError>) -> Result<T, EngineError> {
        let is_current = || self.engine.0.generation.load(Ordering::Acquire) == self.generation;
        self.engine.with(|open| if is_current() { act(open) } else { Err(EngineError::Broken) })
    }
}

impl EngineReader for FjallView {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.with(|open| self.view.get(open, space, key))
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.range(scan, &[], false)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.with(|open| self.view.range(open, &scan, from, backward))
    }
}

impl EngineReader for FjallEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.with(|open| open.get(space, key))
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.range(scan, &[], false)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        // Reads through a snapshot, because fjall's plain range can see half of a batch that is being applied.
        self.with(|open| View::take(open).range(open, &scan, from, backward))
    }
}

impl Engine for FjallEngine {
    fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        self.with(|open| open.commit(batch))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.with(|open| open.journal.sync())
    }

    fn is_behind(&self) -> bool {
        self.with(|open| Ok(open.is_behind())).unwrap_or(true)
    }

    fn snapshot(&self) -> Result<Box<dyn EngineReader>, EngineError> {
        self.with(|open| {
            let generation = self.0.generation.load(Ordering::Acquire);
            Ok(Box::new(FjallView { engine: self.clone(), generation, view: View::take(open) })
                as Box<dyn EngineReader>)
        })
    }

    fn reopen(&self) -> Result<(), EngineError> {
        self.open_again(&mut self.0.open.write())
    }

    fn stats(&self) -> EngineStats {
        let stats = |open: &Arc<OpenDatabase>| EngineStats {
            bytes: open.database.disk_space().unwrap_or(0),
            flushes_waiting: open.keyspaces().map(|keyspace| keyspace.sealed_memtable_count()).sum(),
            journals: open.database.journal_count(),
        };
        self.with(|open| Ok(stats(open))).unwrap_or_default()
    }

    fn close(&self) {
        self.drop_database(&mut self.0.open.write());
    }
}

#[cfg(test)]
mod tests {
    use fjall::AbstractTree;

    use super::*;

    #[test]
    fn after_a_panic_in_fjall_calls_fail_until_the_engine_is_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(FjallSettings::new(dir.path())).unwrap();
        let commit = || {
            let mut batch = Batch::new();
            batch.put(Space::Data, "key".into(), "value".into());
            engine.commit(batch)
        };
        commit().unwrap();
        let records = engine.with(|open| Ok(open.records.clone())).unwrap();
        let dying = std::thread::spawn(move || {
            let _held = records.tree.get_version_history_lock();
            panic!("as a thread of fjall may");
        });
        dying.join().unwrap_err();
        assert!(matches!((commit(), engine.check()), (Err(EngineError::Broken), Err(EngineError::Broken))));
        engine.reopen().unwrap();
        assert!(engine.get(Space::Data, b"key").unwrap().is_some() && commit().is_ok());
    }
}
