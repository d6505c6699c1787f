//! The engine on disk, built on fjall. This module has its public calls, and opens, reopens and closes the
//! [database](super::database).

use std::{
    path::PathBuf,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::{
    Batch, Compacted, Engine, EngineError, EngineReader, EngineStats, FileStats, InOrder, Pace, Page, Scan, Snapshot,
    Space, SpaceBudget, SpaceNeeds, barrier,
    compaction::Compaction,
    database::{OPENING_BYTES, OpenDatabase, catching_panics},
    disk::free_bytes,
    early_steps::early_step,
    files::Files,
    large_tree, runs, space_needs,
    workers::Running,
};

/// Sizes of the engine on disk.
#[derive(Clone, Debug)]
pub struct FjallSettings {
    /// Folder of the database.
    pub path: PathBuf,
    /// Block cache, bytes.
    pub cache_bytes: u64,
    /// A write buffer is flushed when it reaches this size, bytes. Up to three may wait in memory beside the next one.
    pub buffer_bytes: u64,
    /// How many files may be open, roughly. Half are tables that are read, of which fjall by itself keeps up to 900
    /// open. A quarter are files that are followed while they grow. The rest is for files that are written. Several
    /// nodes may share a machine, and a process may often open only 1,024 files.
    pub files_open_max: usize,
    /// The database was created before. If it is missing or incomplete, opening it fails instead of creating a new
    /// one.
    pub must_exist: bool,
    /// A sync had failed when the database was last open. Its log is then rewritten before anything is appended to it.
    pub sync_failed_before: bool,
    /// Nothing was committed since [`FjallEngine::empty_log`], so the files of the log may be missing.
    pub was_log_emptied: bool,
    /// The caller has noted durably that writes are lost. The opening then cuts a damaged log.
    pub accepts_loss: bool,
    /// Compresses files, and keeps large values apart. An existing database is converted if the disk has room. A store
    /// always sets it. Without it, tests and models get a database with one plain tree, as in the formats 2 and 3.
    pub compressed: bool,
    /// An automatic merge fails if less than this is free, bytes.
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
            buffer_bytes: 32 << 20,
            files_open_max: 512,
            must_exist: false,
            sync_failed_before: false,
            was_log_emptied: false,
            accepts_loss: false,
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
    /// For the next opening.
    settings: Mutex<FjallSettings>,
    /// `None` once closed. Each read holds the read lock for one call. Only reopening and closing take the write lock.
    open: RwLock<Option<Running>>,
    /// Our merges hold this for reading. They have handles of the database without the lock on `open`, so closing waits
    /// here for them.
    compacting: RwLock<()>,
    /// Counts reopenings.
    generation: AtomicU64,
}

impl FjallEngine {
    /// Opens or creates the database in `settings.path`.
    ///
    /// The log's end is cut back to its last complete batch. The caller's own counters show whether the last sync had
    /// covered more.
    ///
    /// # Errors
    /// [`EngineError::LogDamaged`] unless [`FjallSettings::accepts_loss`] is set, other damage, or a failing disk.
    pub fn open(settings: FjallSettings) -> Result<FjallEngine, EngineError> {
        let running = Running::start(OpenDatabase::new(&settings)?)?;
        // At a later opening the caller knows its last commit, and so notices any loss.
        let settings = FjallSettings {
            must_exist: true,
            sync_failed_before: false,
            was_log_emptied: false,
            accepts_loss: true,
            ..settings
        };
        Ok(FjallEngine(Arc::new(Shared {
            open: RwLock::new(Some(running)),
            settings: Mutex::new(settings),
            compacting: RwLock::default(),
            generation: AtomicU64::new(0),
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
        // An opening deletes the stray files before it flushes.
        (OPENING_BYTES + self.space_needs().flush_bytes).saturating_sub(self.stray_bytes())
    }

    /// Checks that the engine takes writes. Without this call only a commit finds out that a flush has failed.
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

    /// Flushes the buffers, and returns when no automatic merge is due. Models of large stores use it, so that their
    /// writes do not outrun the merges.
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

    /// Whether a second buffer waits for its flush. Commits will have to wait too, unless the writes slow down.
    pub fn are_flushes_late(&self) -> bool {
        self.with(|open| Ok(open.write_path.frozen() > 1)).unwrap_or(false)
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

    /// Gives back the space of the log's segments that have no batch. If the others have `worth_bytes`, it flushes the
    /// buffers first.
    ///
    /// # Errors
    /// The disk failed.
    pub fn shrink_log(&self, worth_bytes: u64) -> Result<(), EngineError> {
        self.with(|open| {
            if open.write_path.log().segment_bytes() >= worth_bytes {
                open.empty_buffers()?;
            }
            open.write_path.clear_free_segments()
        })
    }

    /// Flushes all buffers, so that the sorted files have everything. No commit may be under way.
    ///
    /// # Errors
    /// The disk has no room for that, or failed. The log then still has what the files lack.
    pub fn empty_log(&self) -> Result<(), EngineError> {
        let path = self.0.settings.lock().path.clone();
        self.with(|open| {
            if free_bytes(&path)? < OPENING_BYTES + open.write_path.buffered_bytes() {
                return Err(EngineError::NoSpace);
            }
            open.empty_buffers()
        })
    }

    /// Opens a healthy engine again, which deletes unfinished files. Its content stays the same. Reads and commits wait
    /// meanwhile, and snapshots end.
    ///
    /// # Errors
    /// The disk failed, or the log is damaged. The engine then needs [`Engine::reopen`].
    pub fn reload(&self) -> Result<(), EngineError> {
        let mut current = self.0.open.write();
        let write_path = &current.as_ref().ok_or(EngineError::Broken)?.open.write_path;
        // The callers keep their state, so no batch may be missing afterwards.
        write_path.sync()?;
        let last = write_path.last();
        self.open_again(&mut current)?;
        if current.as_ref().is_some_and(|running| running.open.write_path.last() == last) {
            return Ok(());
        }
        self.drop_database(&mut current);
        Err(EngineError::Damaged("the log has lost its last batches".into()))
    }

    fn open_again(&self, current: &mut Option<Running>) -> Result<(), EngineError> {
        let mut settings = self.0.settings.lock();
        // If this opening fails, the next one has to rewrite the log.
        settings.sync_failed_before |=
            current.as_ref().is_some_and(|running| running.open.write_path.log().has_failed());
        self.drop_database(current);
        *current = Some(Running::start(OpenDatabase::new(&settings)?)?);
        settings.sync_failed_before = false;
        Ok(())
    }

    fn drop_database(&self, current: &mut Option<Running>) {
        self.0.generation.fetch_add(1, Ordering::AcqRel);
        if let Some(running) = current.take() {
            running.open.merges.is_closing.store(true, Ordering::Release);
            // This waits until our merges have stopped, and have dropped their handles.
            drop(self.0.compacting.write());
        }
    }

    /// Runs one call on the database. It fails if the database is closed.
    fn with<T>(&self, act: impl FnOnce(&Arc<OpenDatabase>) -> Result<T, EngineError>) -> Result<T, EngineError> {
        catching_panics(|| act(&self.0.open.read().as_ref().ok_or(EngineError::Broken)?.open))
    }
}

/// A snapshot. Its reads fail once the engine was opened again, because its files are gone then.
struct FjallView {
    engine: FjallEngine,
    snapshot: Snapshot<Files>,
}

impl EngineReader for FjallView {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine.with(|_| self.snapshot.get(space, key))
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.range(scan, &[], false)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.engine.with(|open| open.write_path.range_in(&self.snapshot, &scan, from, backward))
    }
}

impl EngineReader for FjallEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.with(|open| open.write_path.get(space, key))
    }

    fn scan(&self, scan: Scan<'_>) -> Result<Page, EngineError> {
        self.range(scan, &[], false)
    }

    fn range(&self, scan: Scan<'_>, from: &[u8], backward: bool) -> Result<Page, EngineError> {
        self.with(|open| open.write_path.range(&scan, from, backward))
    }
}

impl Engine for FjallEngine {
    fn commit_in_order(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        self.with(|open| open.commit(batch, in_order))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.with(|open| open.write_path.sync())
    }

    fn is_behind(&self) -> bool {
        self.with(|open| Ok(open.is_behind())).unwrap_or(true)
    }

    fn snapshot(&self, prefix: &[u8]) -> Result<Box<dyn EngineReader>, EngineError> {
        let snapshot = self.with(|open| Ok(open.write_path.snapshot(prefix)))?;
        Ok(Box::new(FjallView { engine: self.clone(), snapshot }))
    }

    fn reopen(&self) -> Result<(), EngineError> {
        self.open_again(&mut self.0.open.write())
    }

    fn stats(&self) -> EngineStats {
        let stats = |open: &Arc<OpenDatabase>| {
            let files = FileStats::of(open);
            let bytes = files.table_bytes + files.blob_bytes + open.write_path.log().files().bytes();
            EngineStats { bytes, flushes_waiting: open.write_path.frozen() }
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

    /// lsm-tree holds this lock while it stores a new list of files. A slow disk makes that take many seconds.
    #[test]
    fn no_call_of_a_request_takes_the_lock_of_a_tree() {
        let dir = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(FjallSettings { compressed: true, ..FjallSettings::new(dir.path()) }).unwrap();
        let batch = |key: &'static str, bytes: usize| {
            let mut batch = Batch::new();
            batch.put(Space::Data, key.into(), vec![7; bytes].into());
            batch.delete(Space::Hints, key.into());
            batch
        };
        engine.commit(batch("large", 50_000)).and_then(|()| engine.commit(batch("small", 5))).unwrap();
        engine.settle().unwrap();

        let open = engine.with(|open| Ok(open.clone())).unwrap();
        let _locks = Vec::from_iter(open.keyspaces().map(|keyspace| keyspace.tree.get_version_history_lock()));
        let (sender, ended) = std::sync::mpsc::channel();
        let caller = engine.clone();
        std::thread::spawn(move || {
            for _ in 0..2 {
                caller.commit(batch("new", 9_000)).and_then(|()| caller.sync()).and_then(|()| caller.check()).unwrap();
            }
            let _ = (caller.space_needs(), caller.stray_bytes(), caller.are_merges_late(), caller.is_behind());
            let entries = caller.snapshot(b"").unwrap().scan(Scan::all(Space::Data, b"")).unwrap().entries.len();
            sender.send((entries, caller.get(Space::Data, b"large").unwrap().map(|value| value.len()))).unwrap();
        });
        assert_eq!(ended.recv_timeout(std::time::Duration::from_secs(60)), Ok((3, Some(50_000))));
    }

    #[test]
    fn after_a_panic_in_a_merge_commits_fail_until_the_engine_is_opened_again() {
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
            panic!("as a merge may");
        });
        dying.join().unwrap_err();
        assert!(engine.get(Space::Data, b"key").unwrap().is_some() && engine.settle().is_err());
        assert!(matches!((commit(), engine.check()), (Err(EngineError::Broken), Err(EngineError::Broken))));
        engine.reopen().unwrap();
        assert!(engine.get(Space::Data, b"key").unwrap().is_some() && commit().is_ok());
    }
}
