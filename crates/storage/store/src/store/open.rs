//! Opens a store's files, and closes it in order.

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize},
    },
    time::Duration,
};

use dynamo_engine::{Engine, EngineError, FjallEngine, FjallSettings, MemoryEngine, RecordCache, clear_unfinished};
use dynamo_merkle::Shape;
use parking_lot::Mutex;
use tracing::{error, info, warn};
use xxhash_rust::xxh3::xxh3_64;

use super::{Completion, Durability, Identity, Shared, Store, headroom::book_keeping_bytes, threads::spawn};
use crate::{
    core::{Core, CoreSettings, LEAF_NOTES, OpenFacts, Opened, SHARDS_MAX, check_shape},
    directory::{DIRECTORY_FORMAT, DataDir, FORMAT_WITHOUT_LOG},
    error::StoreError,
    highwater::{HighWater, HighWaterFile},
    record,
    space::{SpaceProbe, disk_probe},
    tables::history::HistoryFolder,
};

/// Sizes, limits and durability of a store.
#[derive(Clone, Debug)]
pub struct Settings {
    /// When an operation counts as done.
    pub durability: Durability,
    /// Block cache of the engine, bytes.
    pub cache_bytes: u64,
    /// Size of the records that are kept in memory in front of the engine, bytes.
    pub records_bytes: u64,
    /// A write buffer is flushed when it reaches this size, bytes. A few may wait in memory.
    pub buffer_bytes: u64,
    /// Writes are refused while fewer bytes than this are free on the disk, beside what the engine needs for its
    /// flushes and merges. Deletions and compactions may use them.
    pub reserve_bytes: u64,
    /// The store refuses hints beyond this many bytes.
    pub hints_bytes_max: u64,
    /// If a key has this many siblings, a write that replaces none of them is refused.
    pub siblings_max: usize,
    /// A client's write is refused if it makes a key's siblings grow beyond this many bytes. A hint with siblings may
    /// have a quarter of it.
    pub siblings_bytes_max: usize,
    /// The shape of the hash trees (§4.7), the same at all nodes. It must not be deeper than
    /// [`TREE_DEPTH_MAX`](crate::TREE_DEPTH_MAX). If it has changed, the store rebuilds its trees when it is opened.
    pub tree_shape: Shape,
    /// How many operations may wait for a shard, and also how many requests.
    pub queue_ops: usize,
    /// How many bytes of operations may wait.
    pub queue_bytes: usize,
    /// The most operations in one batch.
    pub batch_ops_max: usize,
    /// The most bytes in one batch, roughly.
    pub batch_bytes_max: usize,
    /// Threads that answer requests.
    pub read_threads: usize,
    /// Threads that apply operations, at most [`SHARDS_MAX`]. See [`Op::shard`](crate::Op::shard).
    pub shards: usize,
    /// How many files the engine may have open, roughly.
    pub files_open_max: usize,
    /// A compaction begins when deletions have paused for this long.
    pub compaction_delay: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            durability: Durability::Fsync,
            cache_bytes: 64 << 20,
            records_bytes: 128 << 20,
            buffer_bytes: 32 << 20,
            reserve_bytes: 256 << 20,
            hints_bytes_max: 1 << 30,
            siblings_max: 1000,
            siblings_bytes_max: usize::MAX,
            tree_shape: Shape::default(),
            queue_ops: 4096,
            queue_bytes: 64 << 20,
            batch_ops_max: 512,
            batch_bytes_max: 2 << 20,
            read_threads: 2,
            shards: 1,
            files_open_max: 512,
            compaction_delay: Duration::from_secs(5),
        }
    }
}

impl Settings {
    fn check(&self) -> Result<(), StoreError> {
        let sizes = [self.queue_ops, self.queue_bytes, self.batch_ops_max, self.batch_bytes_max, self.read_threads];
        if sizes.contains(&0) {
            return Err(StoreError::Settings(
                "queue_ops, queue_bytes, batch_ops_max, batch_bytes_max and read_threads must be at least 1".into(),
            ));
        }
        if self.batch_ops_max as u64 > crate::epochs::BLOCK {
            return Err(StoreError::Settings("batch_ops_max must not exceed 65536".into()));
        }
        if !(1..=SHARDS_MAX).contains(&self.shards) {
            return Err(StoreError::Settings(format!("a store has 1 to {SHARDS_MAX} shards")));
        }
        check_shape(self.tree_shape)
    }
}

impl<C: Completion> Store<C> {
    /// Opens or creates the store in a directory, and converts an older one. It asks the file system for free space.
    ///
    /// # Errors
    /// Damaged or missing files, an unusable disk, or invalid settings. No data was changed, except that the log's
    /// unfinished end was cut off.
    pub fn open(dir: DataDir, settings: Settings, identity: Identity) -> Result<(Store<C>, Opened), StoreError> {
        let probe = disk_probe(dir.path());
        Store::open_with_probe(dir, settings, identity, probe)
    }

    /// As [`Store::open`], with another source for the free space.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open_with_probe(
        mut dir: DataDir,
        settings: Settings,
        identity: Identity,
        probe: impl SpaceProbe,
    ) -> Result<(Store<C>, Opened), StoreError> {
        settings.check()?;
        let (mut file, mut high_water) = open_high_water(&dir)?;
        if high_water.is_none() {
            // The file is written when the first opening ends. Without it, that opening may have been interrupted.
            clear_unfinished(&dir.engine_path()).map_err(|error| StoreError::opening(dir.path(), error))?;
        }
        // An older release must refuse the directory before the engine writes a file that it can't read.
        dir.raise_format(FORMAT_WITHOUT_LOG)?;
        let mut engine = open_engine(&dir, &settings, identity, high_water);
        if let Err(damage @ EngineError::LogDamaged { .. }) = &engine {
            error!(%damage, "the store has lost durable writes. The node gets them from its replicas: check this disk");
            // The loss is noted before its evidence is cut off.
            let state = high_water.insert(HighWater { lost: true, ..file.last() });
            file.write(*state).and_then(|()| file.sync()).map_err(|error| StoreError::unusable(dir.path(), &error))?;
            engine = open_engine(&dir, &settings, identity, high_water);
        }
        let engine = engine.map_err(|error| StoreError::opening(dir.path(), error))?;
        dir.raise_format(DIRECTORY_FORMAT)?;

        let cached = Arc::new(RecordCache::new(engine.clone(), settings.records_bytes).keeping_only(record::is_intact));
        let on_disk = OnDisk { directory: Arc::new(dir), engine, high_water_file: file, high_water };
        start(cached, Some(on_disk), settings, identity, Box::new(probe))
    }

    /// Opens a store over an engine in memory. All data is lost with the engine.
    ///
    /// # Errors
    /// Invalid settings.
    pub fn in_memory(
        engine: MemoryEngine,
        settings: Settings,
        identity: Identity,
        probe: impl SpaceProbe,
    ) -> Result<(Store<C>, Opened), StoreError> {
        settings.check()?;
        start(Arc::new(engine), None, settings, identity, Box::new(probe))
    }
}

fn open_engine(
    dir: &DataDir,
    settings: &Settings,
    identity: Identity,
    high_water: Option<HighWater>,
) -> Result<FjallEngine, EngineError> {
    FjallEngine::open(FjallSettings {
        cache_bytes: settings.cache_bytes,
        buffer_bytes: staggered(settings.buffer_bytes, identity.node),
        files_open_max: settings.files_open_max,
        must_exist: high_water.is_some(),
        sync_failed_before: high_water.is_some_and(|state| state.sync_failed),
        was_log_emptied: dir.is_log_empty(),
        accepts_loss: high_water.is_some_and(|state| state.lost),
        compressed: true,
        floor_bytes: book_keeping_bytes(settings.reserve_bytes) / 4,
        ..FjallSettings::new(dir.engine_path())
    })
}

/// Makes each node's write buffers up to a quarter smaller, depending on its id. All replicas of a partition get the
/// same writes. With equal buffers they would all flush and merge tables at the same moments, and no quorum could avoid
/// the busy ones.
fn staggered(buffer_bytes: u64, node: u128) -> u64 {
    buffer_bytes - buffer_bytes / 1024 * (xxh3_64(&node.to_be_bytes()) % 256)
}

fn open_high_water(dir: &DataDir) -> Result<(HighWaterFile, Option<HighWater>), StoreError> {
    let path = dir.high_water_path();
    HighWaterFile::open(&path).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => {
            StoreError::Damaged { path: dir.path().to_path_buf(), what: format!("{}: {error}", path.display()) }
        }
        _ => StoreError::unusable(path, &error),
    })
}

/// What only a store on disk has.
struct OnDisk {
    directory: Arc<DataDir>,
    engine: FjallEngine,
    high_water_file: HighWaterFile,
    /// What that file said at the opening.
    high_water: Option<HighWater>,
}

/// Opens the core over the engine, and starts the threads.
fn start<C: Completion>(
    engine: Arc<dyn Engine>,
    on_disk: Option<OnDisk>,
    settings: Settings,
    identity: Identity,
    probe: Box<dyn SpaceProbe>,
) -> Result<(Store<C>, Opened), StoreError> {
    let (location, facts) = match &on_disk {
        Some(disk) => {
            (disk.directory.path().to_path_buf(), disk.high_water.map_or(OpenFacts::Missing, OpenFacts::Found))
        }
        None => (PathBuf::from("(memory)"), OpenFacts::NoFile),
    };
    let core_settings = CoreSettings {
        identity,
        hints_bytes_max: settings.hints_bytes_max,
        siblings_max: settings.siblings_max,
        tree_shape: settings.tree_shape,
        leaf_notes: LEAF_NOTES,
    };
    let (mut core, opened) =
        Core::try_open(engine, core_settings, facts).map_err(|error| StoreError::opening(&location, error))?;

    let mut high_water = None;
    let mut directory = None;
    let mut fjall_engine = None;
    if let Some(mut disk) = on_disk {
        core.keep_history_in(Arc::new(HistoryFolder::new(disk.directory.history_path())));
        // This removes the mark of a clean end. That has to be durable before the store takes any operation.
        let written = disk.high_water_file.write(core.high_water()).and_then(|()| disk.high_water_file.sync());
        written.map_err(|error| StoreError::unusable(&location, &error))?;
        high_water = Some(Mutex::new(disk.high_water_file));
        directory = Some(disk.directory);
        fjall_engine = Some(disk.engine);
    }

    let shared = Arc::new(Shared {
        live: core.live().clone(),
        core,
        health: Mutex::default(),
        queued_bytes: AtomicUsize::new(0),
        submitting: AtomicUsize::new(0),
        closing: AtomicBool::new(false),
        keeps_history: AtomicBool::new(true),
        history_bytes: AtomicU64::new(0),
        are_merges_late: AtomicBool::new(false),
        are_flushes_late: AtomicBool::new(false),
        sync_us: AtomicU64::new(0),
        opened_at: std::time::Instant::now(),
        syncs: Mutex::default(),
        commits: (0..settings.shards).map(|_| Mutex::default()).collect(),
        sync_turn: Default::default(),
        applying: Default::default(),
        unsynced_bytes: Mutex::new(0),
        unsynced_taken: parking_lot::Condvar::new(),
        high_water,
        compaction: Default::default(),
        probe: Mutex::new(probe),
        on_disk: fjall_engine,
        settings,
    });
    let store = spawn(shared, directory).map_err(|error| StoreError::unusable(&location, &error))?;
    Ok((store, opened))
}

/// Called when all threads have ended. Marks the end as clean if nothing has failed.
pub(super) fn finish(shared: &Shared, directory: Option<&DataDir>) {
    shared.live.history.lock().write_tail();
    let commit = shared.live.counters.commits();
    let clean = !shared.core.is_broken() && shared.live.engine.sync().is_ok();
    if clean {
        shared.update_high_water(|state| {
            state.commit = commit;
            state.clean = true;
        });
        if let Some(file) = &shared.high_water
            && let Err(error) = file.lock().sync()
        {
            warn!(%error, "the clean-shutdown marker could not be synced");
        }
        // This comes last, because a slow disk may need longer for it than the process has left.
        if let (Some(engine), Some(directory)) = (&shared.on_disk, directory) {
            empty_log(engine, directory);
        }
    }
    shared.live.engine.close();
    info!(commit, clean, "store closed");
}

/// Lets the next opening do without the log. That is faster, and the release before this one can open the store.
fn empty_log(engine: &FjallEngine, directory: &DataDir) {
    let emptied = engine.empty_log().map_err(|error| error.to_string());
    if let Err(error) = emptied.and_then(|()| directory.lower_format().map_err(|error| error.to_string())) {
        warn!(
            error,
            "the log could not be emptied. Nothing is lost, but release 0.5 can't open this store. To go back, make \
             room on the disk, start this release and stop it again"
        );
    }
}
