//! An open database of fjall: its keyspaces, and how a batch gets into them.
//!
//! One keyspace holds all spaces. The first byte of a key tells them apart. So a batch of small records touches one
//! memtable and one tree. Only [large values](super::large_values) have a second keyspace.
//!
//! The engine relies on these facts from fjall's source (3.1):
//!
//! - A batch commit ends with a `write(2)` of the whole batch (`PersistMode::Buffer`), unless journals are persisted
//!   manually. We keep this default, so a kill -9 after `commit` loses nothing.
//! - `persist(SyncData)` runs `fdatasync` while it holds the journal lock, so every commit would wait. We sync the
//!   journal through our own file handle instead ([`super::journal`]), and commits go on meanwhile.
//! - After a failed journal write, the database refuses all further writes, but still reads. The only way back is to
//!   drop every handle and open it again.
//! - When a memtable is full, a worker syncs the journal while it holds the journal lock. Beyond 64 MB it also creates
//!   the next journal. Commits wait for as long, which causes most of the latency at p99.9. Our own frequent syncs
//!   leave the worker less to do.
//! - All changes of a batch get one sequence number, so a batch must not change a key twice.
//! - While four memtables wait to be flushed, a commit sleeps in steps of 100 ms, even if a full disk has stopped the
//!   flusher for good. The committing thread would hang. So we wait before the commit, where we can notice this and
//!   give up.

use std::{
    io::ErrorKind,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch, PersistMode, Snapshot,
    compaction::Leveled,
    config::{BlockSizePolicy, CompressionPolicy, PartitioningPolicy},
};
use parking_lot::Mutex;

use super::{
    Batch, Change, EngineError, FjallSettings, Space, barrier,
    checkpoint::FilterFactory,
    compaction::{self, MergeState},
    gaps::{Gaps, Watch},
    gradual_sync::GradualSync,
    journal::JournalSync,
    journal_check,
    large_tree::LevelLocks,
    large_values::{self, LargeValues},
    new_journal, presence,
    scan_window::RecentMemtables,
    space_needs, stored_settings,
    view::View,
};
use crate::disk::free_bytes;

const KEYSPACE: &str = "records";
/// A key below all spaces. It belongs to none of them, so no read finds it.
pub(super) const LOWEST_KEY: [u8; 1] = [0];
/// The same above all spaces. Our flushes have both keys, so their files span all keys. [`super::steps`] needs that.
const HIGHEST_KEY: [u8; 1] = [0xff];
/// Only level 1 of a [large tree](super::large_tree) has this key. Its file is then beyond the range of level 2, so
/// fjall can't merge it, and never empties the level.
pub(super) const COMPACTION_BARRIER_KEY: [u8; 2] = [0xff, 0xff];
/// The key that [`OpenDatabase::mark_end`] writes. It belongs to no space either.
const MARK_KEY: [u8; 2] = [0, 2];
const MEMTABLE_BYTES_MIN: u64 = 1 << 20;
/// The length of a new journal.
const JOURNAL_BYTES: u64 = 64 << 20;
/// fjall itself sleeps at 4. A flush that was already requested can still add one after our check.
const FLUSHES_WAITING_MAX: usize = 2;
/// fjall slows commits down from 20 runs on, and stops them at 30.
const LEVEL_0_RUNS_MAX: usize = 24;
/// With more runs than this, merges count as late. Background work then leaves the remaining runs to clients' writes.
const LEVEL_0_RUNS_FOR_BACKGROUND: usize = 17;
/// This many flushed memtables are merged at once, together with all tables that they overlap. For random keys, these
/// are all tables. A higher number means that each record is rewritten less often, but a read checks the filters of
/// more tables. 12 takes 3 % less CPU than 8, and 20 gains nothing more.
pub(super) const LEVEL_0_RUNS_MERGED: u8 = 12;
/// What an opening writes beside its flush, with a wide margin.
pub(super) const OPENING_BYTES: u64 = 2 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The handles of an open database, and our state that lasts only while it is open.
pub(super) struct OpenDatabase {
    // Fields are dropped in this order. The handles must go before the database, whose drop waits for its threads.
    pub gradual_sync: GradualSync,
    pub records: Keyspace,
    pub large_values: Option<LargeValues>,
    pub memtables: RecentMemtables,
    pub gaps: Mutex<Gaps>,
    pub journal: JournalSync,
    /// Held during a commit.
    committing: Mutex<()>,
    /// The batch that is being committed has at least this sequence number. `u64::MAX` if there is none.
    committing_from: AtomicU64,
    pub merges: Arc<MergeState>,
    pub levels: LevelLocks,
    /// See [`FjallSettings::table_bytes`].
    pub table_bytes: u64,
    pub database: Database,
}

/// The strategy of fjall's own merges.
fn strategy(table_bytes: u64) -> Arc<Leveled> {
    Arc::new(Leveled::default().with_l0_threshold(LEVEL_0_RUNS_MERGED).with_table_target_size(table_bytes))
}

/// For a new keyspace without compression.
fn plain_options(memtable_bytes: u64) -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .max_memtable_size(memtable_bytes)
        .compaction_strategy(strategy(space_needs::TABLE_BYTES))
        .data_block_compression_policy(CompressionPolicy::disabled())
}

/// For a new keyspace with compression. [`stored_settings`] gives an older keyspace the same options.
pub(super) fn compressed_options(memtable_bytes: u64) -> KeyspaceCreateOptions {
    plain_options(memtable_bytes)
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        .data_block_size_policy(BlockSizePolicy::all(stored_settings::COMPRESSED_BLOCK_BYTES))
        .filter_block_partitioning_policy(PartitioningPolicy::new(stored_settings::PARTITIONED_LEVELS))
        .index_block_partitioning_policy(PartitioningPolicy::new(stored_settings::PARTITIONED_LEVELS))
}

impl OpenDatabase {
    /// fjall uses `expect` on what it reads from disk. Such a panic means a damaged file, and must not end the node.
    pub(super) fn new(settings: &FjallSettings) -> Result<OpenDatabase, EngineError> {
        let path = settings.path.display();
        std::panic::catch_unwind(|| OpenDatabase::open(settings))
            .unwrap_or_else(|_| Err(EngineError::Damaged(format!("the files in {path} make no sense to the engine"))))
    }

    fn open(settings: &FjallSettings) -> Result<OpenDatabase, EngineError> {
        let path = &settings.path;
        let damaged = |error| damaged_at(path, engine_error(error));
        let memtable_bytes = settings.memtable_bytes.max(MEMTABLE_BYTES_MIN);

        // These steps work on the files, so they come before fjall opens them.
        if settings.must_exist {
            presence::check(path)?;
        }
        let existed = journal_check::repair(path)?;
        // A node with a full disk has to start all the same. fjall reports damage by itself.
        let has_new_settings = stored_settings::set(path, memtable_bytes, settings.compressed)
            .inspect_err(|error| tracing::warn!(%error, "the engine keeps its settings until the next start"))
            .is_ok();
        if let Err(error) = stored_settings::while_closed(path, |_| barrier::put_on_closed(settings)) {
            tracing::warn!(%error, "the engine's next merge may have too little room");
        }

        let merges = Arc::<MergeState>::default();
        let database = open_fjall(settings, merges.clone()).map_err(damaged)?;
        let records = open_records(&database, settings, memtable_bytes)?;
        if !existed {
            // With these the last level spans all keys, so a step can bring each file into it.
            write_outermost_keys(&records)?;
        }

        // The next two steps flush a memtable. If that can't be done now, they are left to a later opening.
        let may_flush = flushes_left(&records).is_some();
        if existed && may_flush && free_bytes(path)? > database.write_buffer_size() + OPENING_BYTES {
            new_journal::begin_new_journal(path, &records).map_err(damaged)?;
        }
        let may_convert = settings.compressed && may_flush && has_new_settings && has_room_to_flush(settings)?;
        let large_values = if may_convert || presence::has_large_values(path) || database.keyspace_count() > 1 {
            let large_values = LargeValues::open(&database, &records, path, memtable_bytes);
            Some(large_values.map_err(|error| damaged_at(path, error))?)
        } else {
            None
        };

        let mut folders = vec![path.clone(), records.path().join("tables")];
        if let Some(large) = &large_values {
            folders.extend(["tables", "blobs"].map(|name| large.keyspace.path().join(name)));
        }
        Ok(OpenDatabase {
            // A quarter of the handles is for followed files, in up to four folders.
            gradual_sync: GradualSync::follow(folders, settings.files_open_max / 16)?,
            records,
            large_values,
            memtables: RecentMemtables::default(),
            gaps: Mutex::default(),
            journal: JournalSync::new(path),
            committing: Mutex::default(),
            committing_from: AtomicU64::new(u64::MAX),
            merges,
            levels: LevelLocks::default(),
            table_bytes: settings.table_bytes,
            database,
        })
    }

    pub(super) fn keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        std::iter::once(&self.records).chain(self.large_values.iter().map(|large| &large.keyspace))
    }

    pub(super) fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let tagged = [&[space as u8], key].concat();
        let (Some(large), Space::Data) = (&self.large_values, space) else {
            return Ok(self.records.get(&tagged).map_err(engine_error)?.map(Bytes::from));
        };
        if let Some(value) = large.get_if_likely(&tagged) {
            return Ok(Some(value));
        }
        match self.records.get(&tagged).map_err(engine_error)? {
            Some(stored) if large_values::may_be_stub(&tagged, &stored) => match large.get(&tagged)? {
                Some(value) => Ok(Some(value)),
                // A commit may have come between the two reads. A snapshot shows both keyspaces at one moment.
                None => View::take(self).get(self, space, key),
            },
            stored => Ok(stored.map(Bytes::from)),
        }
    }

    /// A snapshot that has each batch whole, or not at all.
    pub(super) fn snapshot(&self) -> Snapshot {
        let snapshot = self.database.snapshot();
        // The end of a flush takes a sequence number, too, and publishes it at once. That uncovers a batch with a lower
        // number, which may be only half in the memtable. So this waits for the end of that commit.
        if self.committing_from.load(Ordering::SeqCst) < snapshot.seqno() {
            drop(self.committing.lock());
        }
        snapshot
    }

    /// Begins to collect the keys that commits store, for a read that notes [gaps](super::gaps).
    pub(super) fn watch(&self) -> Watch {
        let _no_commit = self.committing.lock();
        self.gaps.lock().watch()
    }

    pub(super) fn commit(&self, batch: Batch) -> Result<(), EngineError> {
        if self.journal.failed() {
            return Err(EngineError::Broken);
        }
        let _appending = self.journal.prepare(batch.bytes());
        self.wait_for_flushes()?;

        let mut write_batch =
            OwnedWriteBatch::with_capacity(self.database.clone(), batch.len()).durability(Some(PersistMode::Buffer));
        let with_tag = |change: Change| (tagged(change.space, &change.key), change.value);
        let mut changes: Vec<_> = batch.into_changes().into_iter().map(with_tag).collect();
        if let Some(large) = &self.large_values {
            large.separate(&mut changes, &mut write_batch);
        }
        self.memtables.remember_active(&self.records);

        let _committing = self.committing.lock();
        // No gap may cover a key once it is visible.
        let stored_keys = changes.iter().filter(|(_, value)| value.is_some()).map(|(key, _)| key);
        self.gaps.lock().on_storing(stored_keys);
        for (key, value) in changes {
            match value {
                Some(value) => write_batch.insert(&self.records, key, value),
                None => write_batch.remove(&self.records, key),
            }
        }

        self.committing_from.store(self.database.supervisor.seqno.get(), Ordering::SeqCst);
        let committed = write_batch.commit();
        self.committing_from.store(u64::MAX, Ordering::SeqCst);
        committed.map_err(engine_error)
    }

    /// Flushes a memtable, even an empty one. fjall then also deletes the files that no snapshot needs any more.
    pub(super) fn flush(&self, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.flush_with(keyspace, None)
    }

    /// The same with one more key that belongs to no space.
    pub(super) fn flush_with(&self, keyspace: &Keyspace, key: Option<&[u8]>) -> Result<(), EngineError> {
        if self.journal.failed() {
            return Err(EngineError::Broken);
        }
        let appending = self.journal.prepare(0);
        self.wait_for_flushes()?;
        if let Some(key) = key {
            keyspace.insert(key, []).map_err(engine_error)?;
        }
        begin_flush(keyspace)?;
        // Commits go on while the flush runs.
        drop(appending);
        wait_for_flush(&self.database, keyspace)
    }

    /// Flushes the records, and merges until fjall's strategy finds nothing more to do. No commit may be under way.
    pub(super) fn settle(&self) -> Result<(), EngineError> {
        let OpenDatabase { database, records, .. } = self;
        records.rotate_memtable().map_err(engine_error)?;
        wait_for_flush(database, records)?;
        loop {
            let before = records.tree.current_version().id();
            compaction::merge(database, records, records.config.compaction_strategy.clone())?;
            while database.active_compactions() > 0 {
                std::thread::sleep(POLL_INTERVAL / 8);
            }
            if records.tree.current_version().id() == before {
                return Ok(());
            }
        }
    }

    /// Writes a new number behind all batches, durably. No commit may be under way.
    pub(super) fn mark_end(&self) -> Result<u64, EngineError> {
        let mark = self.database.supervisor.seqno.get();
        self.wait_for_flushes()?;
        self.records.insert(MARK_KEY, mark.to_le_bytes()).map_err(engine_error)?;
        self.journal.sync()?;
        Ok(mark)
    }

    pub(super) fn has_mark(&self, mark: u64) -> Result<bool, EngineError> {
        Ok(self.records.get(MARK_KEY).map_err(engine_error)?.is_some_and(|found| *found == mark.to_le_bytes()))
    }

    /// Fails if a thread of fjall has died, or a write has failed.
    pub(super) fn check(&self) -> Result<(), EngineError> {
        for keyspace in self.keyspaces() {
            // This panics if a dead thread has poisoned the tree's lock. The caller turns the panic into an error.
            drop(keyspace.tree.current_version());
        }
        check_writable(&self.database)
    }

    /// Whether a snapshot is in use.
    pub(super) fn has_open_snapshots(&self) -> bool {
        self.database.supervisor.snapshot_tracker.open_snapshots() > 0
    }

    /// True one flush before commits have to wait, because a memtable may become full at any time.
    pub(super) fn is_behind(&self) -> bool {
        self.keyspaces().any(|keyspace| flushes_left(keyspace).is_none_or(|left| left == 0))
    }

    /// Whether level 0 is nearly full while a merge is under way. Without a merge, waiting would not help: only the
    /// next flush begins one.
    pub(super) fn are_merges_late(&self) -> bool {
        let is_merging = self.database.active_compactions() + self.merges.running.load(Ordering::Acquire) > 0;
        is_merging && self.keyspaces().any(|keyspace| keyspace.tree.l0_run_count() > LEVEL_0_RUNS_FOR_BACKGROUND)
    }

    /// Waits while flushes or compactions are behind. The module's documentation says why this is not left to fjall.
    fn wait_for_flushes(&self) -> Result<(), EngineError> {
        while let Some(keyspace) = self.keyspaces().find(|keyspace| flushes_left(keyspace).is_none()) {
            check_writable(&self.database)?;
            // fjall looks for a compaction only after a flush. If the levels were busy then, none would come any more.
            if keyspace.tree.l0_run_count() > LEVEL_0_RUNS_MAX {
                compaction::merge(&self.database, keyspace, keyspace.config.compaction_strategy.clone())?;
                compaction::relieve_level_0(self, keyspace)?;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

fn open_fjall(settings: &FjallSettings, merges: Arc<MergeState>) -> fjall::Result<Database> {
    let filters = Arc::new(FilterFactory { merges, folder: settings.path.clone(), floor_bytes: settings.floor_bytes });
    Database::builder(&settings.path)
        .cache_size(settings.cache_bytes)
        .max_journaling_size(settings.journal_bytes_max.max(JOURNAL_BYTES))
        .max_cached_files(Some((settings.files_open_max / 2).max(8)))
        .worker_threads(settings.worker_threads.max(1))
        // `journal_check` can't check a compressed journal.
        .journal_compression(CompressionType::None)
        .with_compaction_filter_factories(Arc::new(move |_| Some(filters.clone())))
        .open()
}

/// Opens the keyspace of the records. Only a new database may lack it.
fn open_records(database: &Database, settings: &FjallSettings, memtable_bytes: u64) -> Result<Keyspace, EngineError> {
    let path = &settings.path;
    if settings.must_exist && !database.keyspace_exists(KEYSPACE) {
        let what = format!("the engine's list of trees in {} lacks {KEYSPACE:?}", path.display());
        return Err(EngineError::Damaged(what));
    }
    let base_options = if settings.compressed { compressed_options } else { plain_options };
    let options = || base_options(memtable_bytes).compaction_strategy(strategy(settings.table_bytes));
    let records = database.keyspace(KEYSPACE, options).map_err(|error| damaged_at(path, engine_error(error)))?;
    if !settings.must_exist {
        // fjall syncs the content of the tree's folder, but not the entry that names the folder.
        dynamo_files::sync_name(records.path())?;
    }
    Ok(records)
}

/// Whether the disk has room for a flush and a whole journal. The keyspace for large values is created only then.
fn has_room_to_flush(settings: &FjallSettings) -> Result<bool, EngineError> {
    let for_journal_and_table = JOURNAL_BYTES + 2 * settings.memtable_bytes;
    Ok(free_bytes(&settings.path)? > for_journal_and_table)
}

/// How many more memtables can be flushed before commits have to wait. None if they have to wait now.
fn flushes_left(keyspace: &Keyspace) -> Option<usize> {
    let memtables_left = FLUSHES_WAITING_MAX.checked_sub(keyspace.sealed_memtable_count())?;
    let runs_left = LEVEL_0_RUNS_MAX.checked_sub(keyspace.tree.l0_run_count())?;
    Some(memtables_left.min(runs_left))
}

/// This is the only way to ask whether the database still takes writes. It writes nothing if the buffer is empty.
fn check_writable(database: &Database) -> Result<(), EngineError> {
    database.persist(PersistMode::Buffer).map_err(engine_error)
}

/// Writes two keys, and flushes the memtable with them. Nothing else may append to the journal meanwhile.
fn begin_flush(keyspace: &Keyspace) -> Result<(), EngineError> {
    write_outermost_keys(keyspace)?;
    keyspace.rotate_memtable().map_err(engine_error)?;
    Ok(())
}

fn write_outermost_keys(keyspace: &Keyspace) -> Result<(), EngineError> {
    keyspace.insert(LOWEST_KEY, []).map_err(engine_error)?;
    keyspace.insert(HIGHEST_KEY, []).map_err(engine_error)
}

/// As [`OpenDatabase::flush`], while the database is being opened.
pub(super) fn flush(database: &Database, keyspace: &Keyspace) -> Result<(), EngineError> {
    begin_flush(keyspace)?;
    wait_for_flush(database, keyspace)
}

/// Waits until the memtables that are sealed now are flushed. fjall's own call would wait forever after a failed flush.
fn wait_for_flush(database: &Database, keyspace: &Keyspace) -> Result<(), EngineError> {
    // Memtables are numbered without gaps, and flushed in order. Later ones may wait all the time, so they don't count.
    let first_later_id = keyspace.tree.active_memtable().id();
    let sealed_later = || keyspace.tree.active_memtable().id() - first_later_id;
    while keyspace.sealed_memtable_count() as u64 > sealed_later() {
        check_writable(database)?;
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// The key in fjall: the space's tag, and then the key.
pub(super) fn tagged(space: Space, key: &[u8]) -> Bytes {
    [&[space as u8], key].concat().into()
}

/// Names the folder in an error of an opening. A missing or short file then counts as damage.
fn damaged_at(path: &Path, error: EngineError) -> EngineError {
    match error {
        EngineError::Damaged(what) => EngineError::Damaged(format!("{what} (in {})", path.display())),
        EngineError::Io(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => {
            EngineError::Damaged(format!("a file is missing or cut short: {error} (in {})", path.display()))
        }
        other => other,
    }
}

pub(super) fn engine_error(error: fjall::Error) -> EngineError {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => error.into(),
        fjall::Error::Poisoned => EngineError::Broken,
        fjall::Error::Locked => EngineError::InUse,
        other => EngineError::Damaged(other.to_string()),
    }
}
