//! An open database: the [write path](super::write_path), and fjall's keyspaces below it.
//!
//! One keyspace holds all spaces. The first byte of a key tells them apart. Only [large values](super::large_values)
//! have a second keyspace.
//!
//! fjall opens the keyspaces, and its lsm-tree writes and merges their files. Nothing goes through fjall's journal, its
//! memtables or its snapshots.

use std::{
    io::ErrorKind,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions,
    compaction::Leveled,
    config::{BlockSizePolicy, CompressionPolicy, PartitioningPolicy},
};
use lsm_tree::{SeqNo, compaction::CompactionStrategy};
use parking_lot::Mutex;

use super::{
    Batch, EngineError, FjallSettings, InOrder, LastRecord, Recovery, SEGMENTS, WritePath, barrier,
    checkpoint::FilterFactory,
    compaction::MergeState,
    disk::free_bytes,
    files::Files,
    flush::FLUSHED_KEY,
    gradual_sync::GradualSync,
    large_tree::LevelLocks,
    large_values::{self, LargeFiles},
    log::{self, DiskLog},
    old_journal, presence, space_needs, stored_settings,
    tree_files::TreeFiles,
    workers::Workers,
};

const KEYSPACE: &str = "records";
const BUFFER_BYTES_MIN: u64 = 1 << 20;
/// With more runs in level 0, flushes wait for a merge. Commits then wait once all buffers are full.
pub(super) const LEVEL_0_RUNS_MAX: usize = 24;
/// With more runs than this, merges count as late. Background work then leaves the remaining runs to clients' writes.
const LEVEL_0_RUNS_FOR_BACKGROUND: usize = 17;
/// This many flushed buffers are merged at once, together with all tables that they overlap. For random keys, these
/// are all tables. A higher number means that each record is rewritten less often, but a read checks the filters of
/// more tables. 12 takes 3 % less CPU than 8, and 20 gains nothing more.
pub(super) const LEVEL_0_RUNS_MERGED: u8 = 12;
/// What an opening or a flush writes beside the buffers, with a wide margin.
pub(super) const OPENING_BYTES: u64 = 2 << 20;
/// The keyspace for large values is added only if the disk has this much room beside two buffers.
const CONVERSION_BYTES: u64 = 64 << 20;
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The handles of an open database, and our state that lasts only while it is open.
pub(super) struct OpenDatabase {
    // Fields are dropped in this order. The database comes last, because it holds the lock on the folder.
    pub write_path: WritePath<DiskLog, Files>,
    /// The sets of files that newer ones have replaced, oldest first. The lock also orders the replacements.
    pub replaced: Mutex<Vec<Arc<Files>>>,
    pub gradual_sync: GradualSync,
    pub records: Keyspace,
    pub large_values: Option<Keyspace>,
    pub workers: Workers,
    /// Held during a flush.
    pub flushing: Mutex<()>,
    /// The flushes since the opening.
    pub flushes: AtomicU64,
    /// A flush or an automatic merge has failed.
    has_failed: AtomicBool,
    pub merges: Arc<MergeState>,
    pub levels: LevelLocks,
    /// See [`FjallSettings::table_bytes`].
    pub table_bytes: u64,
    pub database: Database,
}

/// The strategy of the automatic merges.
fn strategy(table_bytes: u64) -> Arc<Leveled> {
    Arc::new(Leveled::default().with_l0_threshold(LEVEL_0_RUNS_MERGED).with_table_target_size(table_bytes))
}

/// For a new keyspace without compression.
fn plain_options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .compaction_strategy(strategy(space_needs::TABLE_BYTES))
        .data_block_compression_policy(CompressionPolicy::disabled())
}

/// For a new keyspace with compression. [`stored_settings`] gives an older keyspace the same options.
pub(super) fn compressed_options() -> KeyspaceCreateOptions {
    plain_options()
        .data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4))
        .data_block_size_policy(BlockSizePolicy::all(stored_settings::COMPRESSED_BLOCK_BYTES))
        .filter_block_partitioning_policy(PartitioningPolicy::new(stored_settings::PARTITIONED_LEVELS))
        .index_block_partitioning_policy(PartitioningPolicy::new(stored_settings::PARTITIONED_LEVELS))
}

impl OpenDatabase {
    /// fjall uses `expect` on what it reads from disk. Such a panic means a damaged file, and must not end the node.
    pub(super) fn new(settings: &FjallSettings) -> Result<OpenDatabase, EngineError> {
        let senseless = || EngineError::Damaged("the files make no sense to the engine".into());
        let opened = catch_unwind(|| OpenDatabase::open(settings)).unwrap_or_else(|_| Err(senseless()));
        opened.map_err(|error| damaged_at(&settings.path, error))
    }

    fn open(settings: &FjallSettings) -> Result<OpenDatabase, EngineError> {
        let path = &settings.path;
        let buffer_bytes = settings.buffer_bytes.max(BUFFER_BYTES_MIN);

        // These steps work on the files, so they come before fjall opens them.
        if settings.must_exist {
            presence::check(path)?;
        }
        old_journal::repair(path)?;
        // A node with a full disk has to start all the same. fjall reports damage by itself.
        let has_new_settings = stored_settings::set(path, settings.compressed)
            .inspect_err(|error| tracing::warn!(%error, "the engine keeps its settings until the next start"))
            .is_ok();

        let merges = Arc::<MergeState>::default();
        let database = open_fjall(settings, merges.clone())?;
        let records = open_records(&database, settings)?;
        let has_room = free_bytes(path)? > CONVERSION_BYTES + 2 * buffer_bytes;
        let may_convert = settings.compressed && has_new_settings && has_room;
        let has_large_values = may_convert || presence::has_large_values(path) || database.keyspace_count() > 1;
        // fjall takes its sequence number from the keyspaces only if it finds a journal.
        old_journal::restore_sequence(&database)?;
        let large_values = if has_large_values { Some(large_values::open(&database, path)?) } else { None };
        old_journal::empty(&database, path)?;

        let mut folders = vec![records.path().join("tables")];
        if let Some(large) = &large_values {
            folders.extend(["tables", "blobs"].map(|name| large.path().join(name)));
        }
        let files = Files {
            serial: 0,
            records: Arc::new(TreeFiles::of(&records)),
            large: large_values.as_ref().map(LargeFiles::of),
        };
        let open = OpenDatabase {
            write_path: open_write_path(settings, files, buffer_bytes)?,
            replaced: Mutex::default(),
            // A quarter of the handles is for followed files, and for the log.
            gradual_sync: GradualSync::follow(folders, settings.files_open_max / 16)?,
            records,
            large_values,
            workers: Workers::default(),
            flushing: Mutex::default(),
            flushes: AtomicU64::new(0),
            has_failed: AtomicBool::new(false),
            merges,
            levels: LevelLocks::default(),
            table_bytes: settings.table_bytes,
            database,
        };
        if let Err(error) = barrier::put_on_before_merges(&open, settings) {
            tracing::warn!(%error, "the engine's next merge may have too little room");
        }
        Ok(open)
    }

    pub(super) fn keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        std::iter::once(&self.records).chain(&self.large_values)
    }

    /// Commits a batch. It waits first if all buffers are full.
    pub(super) fn commit(&self, batch: Batch, in_order: &mut dyn InOrder) -> Result<(), EngineError> {
        while !self.freeze_if_full()? {
            self.workers.wait_for_flushes(|| self.is_behind() && self.check().is_ok());
        }
        self.write_path.commit(batch, in_order)?;
        // This commit has succeeded. The next commit or sync meets the same error.
        let _ = self.freeze_if_full();
        Ok(())
    }

    /// Returns whether the active buffer has room then.
    fn freeze_if_full(&self) -> Result<bool, EngineError> {
        self.check()?;
        if !self.write_path.is_full() {
            return Ok(true);
        }
        let has_frozen = self.write_path.freeze_if_full()?;
        self.workers.on_frozen();
        Ok(has_frozen)
    }

    /// Runs one merge on this thread. lsm-tree declines it without an error if one of its files is in another merge.
    pub(super) fn merge(&self, keyspace: &Keyspace, strategy: Arc<dyn CompactionStrategy>) -> Result<(), EngineError> {
        // No reader needs a key's older versions: a snapshot has the old files themselves.
        keyspace.tree.compact(strategy, SeqNo::MAX)?;
        self.publish(keyspace);
        Ok(())
    }

    /// Makes the merge that lsm-tree's strategy chooses, if any. After an error the database takes no more commits.
    pub(super) fn merge_automatically(&self, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.merges.automatic.fetch_add(1, Ordering::AcqRel);
        let merged = self.failing_on_error(|| self.merge(keyspace, keyspace.config.compaction_strategy.clone()));
        self.merges.automatic.fetch_sub(1, Ordering::AcqRel);
        merged
    }

    /// Whether an automatic merge is under way.
    pub(super) fn is_merging_automatically(&self) -> bool {
        self.merges.automatic.load(Ordering::Acquire) > 0
    }

    /// Flushes the buffers, and merges until the strategy finds nothing more to do for the records.
    pub(super) fn settle(&self) -> Result<(), EngineError> {
        self.empty_buffers()?;
        loop {
            let before = self.records.tree.current_version().id();
            self.merge(&self.records, self.records.config.compaction_strategy.clone())?;
            while self.is_merging_automatically() {
                std::thread::sleep(POLL_INTERVAL / 8);
            }
            if self.records.tree.current_version().id() == before {
                return Ok(());
            }
        }
    }

    /// Runs work on which commits depend. After an error or a panic, the database refuses them.
    pub(super) fn failing_on_error(&self, work: impl FnOnce() -> Result<(), EngineError>) -> Result<(), EngineError> {
        catching_panics(work).inspect_err(|error| {
            if !self.has_failed.swap(true, Ordering::AcqRel) && !self.merges.is_closing.load(Ordering::Acquire) {
                tracing::error!(%error, "a flush or a merge has failed. The log still has all writes");
            }
            self.workers.on_flushed();
        })
    }

    /// Fails if a flush, an automatic merge or the log has failed.
    pub(super) fn check(&self) -> Result<(), EngineError> {
        let has_failed = self.has_failed.load(Ordering::Acquire) || self.write_path.log().has_failed();
        if has_failed { Err(EngineError::Broken) } else { Ok(()) }
    }

    /// Whether commits have to wait as soon as the active buffer is full.
    pub(super) fn is_behind(&self) -> bool {
        self.write_path.frozen() + 1 == SEGMENTS
    }

    /// Whether level 0 is nearly full while a merge is under way. Without a merge, waiting would not help: only the
    /// next flush begins one.
    pub(super) fn are_merges_late(&self) -> bool {
        let is_merging = self.is_merging_automatically() || self.merges.running.load(Ordering::Acquire) > 0;
        is_merging && self.write_path.files().level_0_runs() > LEVEL_0_RUNS_FOR_BACKGROUND
    }
}

/// If a thread panics while it holds a lock of lsm-tree, each later call that takes it panics, too. The caller's thread
/// must live on, and open the engine again.
pub(super) fn catching_panics<T>(act: impl FnOnce() -> Result<T, EngineError>) -> Result<T, EngineError> {
    catch_unwind(AssertUnwindSafe(act)).unwrap_or(Err(EngineError::Broken))
}

fn open_fjall(settings: &FjallSettings, merges: Arc<MergeState>) -> fjall::Result<Database> {
    let filters = Arc::new(FilterFactory { merges, folder: settings.path.clone(), floor_bytes: settings.floor_bytes });
    Database::builder(&settings.path)
        .cache_size(settings.cache_bytes)
        .max_cached_files(Some((settings.files_open_max / 2).max(10)))
        .worker_threads_unchecked(0)
        .with_compaction_filter_factories(Arc::new(move |_| Some(filters.clone())))
        .open()
}

/// Opens the keyspace of the records. Only a new database may lack it.
fn open_records(database: &Database, settings: &FjallSettings) -> Result<Keyspace, EngineError> {
    if settings.must_exist && !database.keyspace_exists(KEYSPACE) {
        return Err(EngineError::Damaged(format!("the engine's list of trees lacks {KEYSPACE:?}")));
    }
    let base_options = if settings.compressed { compressed_options } else { plain_options };
    let records = database.keyspace(KEYSPACE, || base_options().compaction_strategy(strategy(settings.table_bytes)))?;
    if !settings.must_exist {
        // fjall syncs the content of the tree's folder, but not the entry that names the folder.
        dynamo_files::sync_name(records.path())?;
    }
    Ok(records)
}

/// Opens the log, and replays what the files lack.
fn open_write_path(
    settings: &FjallSettings,
    files: Files,
    buffer_bytes: u64,
) -> Result<WritePath<DiskLog, Files>, EngineError> {
    let senseless = || EngineError::Damaged("the files name no record of the log".into());
    let flushed = files.records.get(&FLUSHED_KEY)?.map(|stored| LastRecord::decode(&stored).ok_or_else(senseless));
    let flushed = flushed.transpose()?.unwrap_or_default();
    let unfinished_flush =
        files.large.as_ref().map(|large| large.unfinished_flush(&files.records)).transpose()?.flatten();
    let recovery = Recovery {
        flushed,
        required: unfinished_flush.unwrap_or(0),
        accepts_loss: settings.accepts_loss,
        rewrites: settings.sync_failed_before,
    };
    if settings.was_log_emptied {
        log::create_unless_whole(&settings.path)?;
    }
    let log = DiskLog::open(&settings.path, flushed.number > 0)?;
    let write_path = WritePath::open(log, Arc::new(files), recovery, buffer_bytes)?;
    // The large values have this buffer already. If it were active, a key that is deleted now would leave it without a
    // tombstone, and its large value would stay.
    if unfinished_flush == Some(write_path.last()) {
        assert!(write_path.freeze()?, "a buffer that was frozen before has a free segment behind it");
    }
    Ok(write_path)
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

impl From<fjall::Error> for EngineError {
    fn from(error: fjall::Error) -> EngineError {
        match error {
            fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => error.into(),
            fjall::Error::Poisoned => EngineError::Broken,
            fjall::Error::Locked => EngineError::InUse,
            other => EngineError::Damaged(other.to_string()),
        }
    }
}

impl From<lsm_tree::Error> for EngineError {
    fn from(error: lsm_tree::Error) -> EngineError {
        fjall::Error::from(error).into()
    }
}
