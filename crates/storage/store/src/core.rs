//! The decisions of a store, without its threads. A [`Core`] turns operations into one batch, commits the batch, and
//! then updates what it keeps in memory.
//!
//! The applying threads of a [`Store`](crate::Store) drive it. A simulator drives the same code on one thread, over an
//! engine of its own. There is no clock, random number, queue or thread here, and nothing watches the free space.
//!
//! Each [shard](Op::shard) plans and commits one batch at a time. Different shards change different keys, and share
//! only the [ledger](crate::ledger).

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use dynamo_engine::{Batch, Engine, EngineError, Scan, Space};
use dynamo_merkle::{Shape, Tree};
use dynamo_ring::Partition;
use parking_lot::Mutex;
use tracing::{error, info, warn};

use crate::{
    counters::{self, Counters, Totals},
    epochs::{self, Epochs},
    error::StoreError,
    fences::Fences,
    highwater::HighWater,
    ledger::{Entry, Ledger},
    live::Live,
    per_partition::PerPartition,
    plan::{Bounds, PlanSettings, Planned, Planner, Sweeps},
    reads,
    store::{Identity, Op, OpOutcome, Read},
    tables::{
        HistoryFiles, HistoryInMemory, ReplicaState,
        history::{self, History},
        state::TableStates,
    },
    trees::{
        TREE_DEPTH_MAX, Trees,
        load::{self, Loaded},
        notes::Notes,
    },
};

/// Identity, bounds and shape of a [`Core`].
#[derive(Clone, Copy, Debug)]
pub struct CoreSettings {
    /// The node and incarnation in whose name dots are minted.
    pub identity: Identity,
    /// The store refuses hints beyond this many bytes.
    pub hints_bytes_max: u64,
    /// If a key has this many siblings, a write that replaces none of them is refused.
    pub siblings_max: usize,
    /// The shape of the hash trees, the same at all nodes. It must not be deeper than [`TREE_DEPTH_MAX`].
    pub tree_shape: Shape,
    /// How many notes of changed leaves the store keeps before it stores their pages. Use [`LEAF_NOTES`], or a small
    /// number in tests that should reach the reuse of slots.
    pub leaf_notes: u16,
}

/// With this many notes, an opening reads about 3 MB of them. A node with a million keys in 256 partitions then stores
/// one page of leaves every eighth batch, if a batch has four writes.
pub const LEAF_NOTES: u16 = 32_768;

/// The most shards of a store.
pub const SHARDS_MAX: usize = 8;

/// What is known about the last run from the file beside the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenFacts {
    /// This store keeps no such file. Then no start but the first counts as one after a clean end.
    NoFile,
    /// The file belongs here, but was missing or empty. Either the store is new, or the file was lost.
    Missing,
    /// The file's content.
    Found(HighWater),
}

impl OpenFacts {
    fn high_water(self) -> Option<HighWater> {
        match self {
            OpenFacts::Found(state) => Some(state),
            OpenFacts::NoFile | OpenFacts::Missing => None,
        }
    }
}

/// What the store found when it was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The store was created now.
    pub new: bool,
    /// The last run ended in order. If not, the store mints no more dots under the key epochs that records remember.
    pub clean: bool,
    /// Durable commits are missing: the engine's last commit is older than the one in the high-water file. This is
    /// also true if an earlier opening found it, and [`Store::loss_is_known`](crate::Store::loss_is_known) was not
    /// called since. The node must not rely on what it acknowledged or promised. Its replicas have the data.
    pub lost_tail: bool,
    /// The last commit that the engine has.
    pub commit: u64,
    /// The last commit that was known to be durable.
    pub high_water: u64,
    /// See [`Epochs::watermark`].
    pub epoch_watermark: u64,
    /// How many hash trees were rebuilt from the records, because their stored leaves could not be used.
    pub trees_rebuilt: usize,
}

/// A batch that failed.
pub(crate) struct Uncommitted {
    pub error: EngineError,
    /// The engine had the batch already when it failed. The batch may be there after the engine is reopened.
    pub may_be_stored: bool,
}

impl From<EngineError> for Uncommitted {
    fn from(error: EngineError) -> Uncommitted {
        Uncommitted { error, may_be_stored: false }
    }
}

impl Uncommitted {
    /// The error for the operations in the batch.
    pub fn to_store_error(&self) -> StoreError {
        if self.may_be_stored { StoreError::in_doubt(&self.error) } else { StoreError::running(&self.error) }
    }
}

/// A store without threads. See the module's documentation.
pub struct Core {
    live: Arc<Live>,
    settings: CoreSettings,
    /// It takes the place of the one in `settings`.
    incarnation: AtomicU64,
    /// A shard locks its own during a batch, and a reopening locks all.
    shards: [Mutex<Sweeps>; SHARDS_MAX],
    ledger: Mutex<Ledger>,
    /// Only the first shard takes key epochs.
    epochs: Mutex<Epochs>,
    /// The engine was reopened, but the state in memory was not, or not completely, loaded from it.
    is_stale: AtomicBool,
    /// See [`Opened::lost_tail`].
    lost_tail: AtomicBool,
}

impl Core {
    /// Loads the engine's state, finds out what happened to it since the last run, and reserves key epochs durably.
    ///
    /// # Errors
    /// Damaged book-keeping, a failing engine, or trees that are too deep.
    pub fn open(
        engine: Arc<dyn Engine>,
        settings: CoreSettings,
        found: OpenFacts,
    ) -> Result<(Core, Opened), StoreError> {
        check_shape(settings.tree_shape)?;
        Core::try_open(engine, settings, found).map_err(|error| StoreError::opening(Path::new("(engine)"), error))
    }

    pub(crate) fn try_open(
        engine: Arc<dyn Engine>,
        settings: CoreSettings,
        facts: OpenFacts,
    ) -> Result<(Core, Opened), EngineError> {
        let found = Totals::load(&*engine)?;
        let mut epochs = Epochs::load(&*engine, facts.high_water().map_or(0, |known| known.epochs_end))?;
        let is_new = match facts {
            OpenFacts::Missing => is_untouched(&*engine)?,
            OpenFacts::NoFile => found.commit == 0,
            OpenFacts::Found(_) => false,
        };
        let mut opened = examine(&found, facts, is_new, &mut epochs);

        let fences = Fences::load(&*engine)?;
        let loaded = load::load(&*engine, settings.tree_shape, settings.leaf_notes)?;
        let trees = Trees::new(settings.tree_shape);
        let tables = TableStates::new();
        tables.load(&*engine)?;
        let mut history = History::open(Arc::new(HistoryInMemory::default()), tables.all());
        history.set_limit(history::limit_bytes(0, u64::MAX, false));
        let live = Arc::new(Live {
            engine,
            counters: Counters::default(),
            trees,
            fences,
            tables,
            history: history.into(),
            hinted: PerPartition::new(),
            broken: AtomicBool::new(false),
            reopenings: AtomicU64::new(0),
        });
        // The numbers of lost commits are not used again.
        let totals = Totals { commit: found.commit.max(opened.high_water), ..found };
        let core = Core {
            live,
            settings,
            incarnation: settings.identity.incarnation.into(),
            shards: Default::default(),
            ledger: Mutex::new(Ledger { totals, notes: Notes::new(settings.leaf_notes) }),
            epochs: Mutex::new(epochs),
            is_stale: false.into(),
            lost_tail: opened.lost_tail.into(),
        };

        // This commit also invalidates the mark of a clean end.
        core.reserve_block(1, Batch::new())?;
        opened.trees_rebuilt = core.install_trees(loaded)?;
        core.live.sync()?;
        if opened.lost_tail && facts == OpenFacts::Missing {
            warn!("the file HIGHWATER is missing, so the store can't prove that it has all durable commits");
        } else if opened.lost_tail {
            let Opened { commit: last, high_water: durable, .. } = opened;
            warn!(last, durable, "the store has lost durable commits: its folder engine/log is damaged or out of date");
        } else {
            info!(?opened, "store opened");
        }
        Ok((core, opened))
    }

    /// Plans the operations as one batch and commits it, without a sync. Operations for which [`Op::waits_for_sync`]
    /// is true count as done only after the next [`Core::sync`]. Results come in the order of the operations.
    ///
    /// If the engine fails, all operations fail that were not refused before. Everything after that fails, too, until
    /// [`Core::reopen`].
    pub fn apply(&mut self, ops: Vec<Op>) -> Vec<Result<OpOutcome, StoreError>> {
        self.apply_in(0, ops)
    }

    /// The same for the operations of one shard.
    pub fn apply_in(&mut self, shard: usize, ops: Vec<Op>) -> Vec<Result<OpOutcome, StoreError>> {
        let count = ops.len();
        let writes = ops.iter().filter(|op| op.mints()).count();
        let mut results = Vec::with_capacity(count);
        let reserved = self.try_reserve(writes).map_err(Uncommitted::from);
        let unbounded =
            Bounds { siblings_bytes_max: usize::MAX, results_bytes_max: usize::MAX, reserve: &mut |_, _| true };
        if let Err(failed) = reserved.and_then(|_| self.try_apply(shard, ops.into_iter(), unbounded, &mut results)) {
            let error = failed.to_store_error();
            results.resize_with(count, || Err(error.clone()));
            for result in results.iter_mut().filter(|result| result.is_ok()) {
                *result = Err(error.clone());
            }
        }
        self.live.history.lock().write_tail();
        results
    }

    /// As [`Core::apply`], but the caller has reserved key epochs. Pushes the results of planning, which are valid
    /// only if this call succeeds. Takes no further operations once the batch is full. Returns the bytes that were
    /// committed.
    pub(crate) fn try_apply(
        &self,
        shard: usize,
        ops: impl ExactSizeIterator<Item = Op>,
        bounds: Bounds<'_>,
        results: &mut Vec<Result<OpOutcome, StoreError>>,
    ) -> Result<usize, Uncommitted> {
        let sweeps = &mut *self.shards[shard].lock();
        self.check_not_broken()?;
        let live = &*self.live;
        let settings = PlanSettings {
            node: self.settings.identity.node,
            incarnation: self.incarnation.load(Ordering::Acquire),
            hints_bytes_max: self.settings.hints_bytes_max,
            siblings_max: self.settings.siblings_max,
        };
        let totals = self.ledger.lock().totals.clone();
        let bounds = Bounds { reserve: bounds.reserve, ..bounds };
        let mut planner = Planner::new(live, settings, &totals, &self.epochs, sweeps, bounds, ops.len());
        for op in ops {
            let result = planner.add(op);
            if matches!(result, Err(StoreError::Corrupt { .. })) {
                live.counters.corrupt.fetch_add(1, Ordering::Relaxed);
            }
            results.push(result);
            if planner.is_full() {
                break;
            }
        }
        let (batch, planned) = planner.finish(totals);
        if batch.is_empty() && planned.leaves.changed().next().is_none() {
            return Ok(0);
        }

        let bytes = batch.bytes();
        let committed = self.commit(batch, &planned);
        // Counted even after a failure, because the engine may have the batch when it is reopened.
        for partition in planned.hinted {
            self.live.hinted.get_or(partition, AtomicU64::default).fetch_add(1, Ordering::AcqRel);
        }
        committed.map_err(|error| Uncommitted { error, may_be_stored: true })?;
        // Only now does the record cache have the unlocked items.
        for partition in planned.unlocked {
            live.tables.lock(partition).is_unlocking = false;
        }
        Ok(bytes)
    }

    /// Reserves key epochs durably if too few are left for this many [`Op::Write`]s in one batch. Returns whether it
    /// did. [`Core::apply`] calls it by itself. Call it earlier to choose the time of the sync.
    ///
    /// # Errors
    /// The engine failed.
    pub fn reserve(&mut self, writes: usize) -> Result<bool, StoreError> {
        self.try_reserve(writes).map_err(|error| StoreError::running(&error))
    }

    pub(crate) fn try_reserve(&self, writes: usize) -> Result<bool, EngineError> {
        if writes == 0 || writes as u64 <= self.epochs.lock().left() {
            return Ok(false);
        }
        let _no_reopening = self.shards[0].lock();
        self.check_not_broken()?;
        self.reserve_block(writes as u64, Batch::new())?;
        Ok(true)
    }

    /// Makes everything that was committed durable.
    ///
    /// # Errors
    /// The engine failed. No operation that waits for this sync may count as done.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.live.sync().map_err(|error| StoreError::in_doubt(&error))?;
        Ok(())
    }

    /// Reopens the engine after a failure, and loads its state. Returns true if commits were lost. The store then
    /// mints no more dots under the key epochs that records remember.
    ///
    /// # Errors
    /// The engine failed again.
    pub fn reopen(&mut self) -> Result<bool, StoreError> {
        self.try_reopen().map_err(|error| StoreError::running(&error))
    }

    pub(crate) fn try_reopen(&self) -> Result<bool, EngineError> {
        self.live.broken.store(true, Ordering::Release);
        let mut shards = self.shards.each_ref().map(Mutex::lock);
        for sweeps in &mut shards {
            **sweeps = Sweeps::default();
        }
        self.live.reopenings.fetch_add(1, Ordering::SeqCst);
        let engine = self.live.engine.clone();
        self.live.tables.stop_leading();
        engine.reopen()?;
        self.live.tables.load(&*engine)?;
        let found = Totals::load(&*engine)?;
        let committed = self.ledger.lock().totals.commit;
        let commit = found.commit;
        // If the engine has lost commits that were durable, the next opening has to report it.
        let synced = self.live.counters.synced.fetch_min(commit, Ordering::AcqRel);
        self.lost_tail.fetch_or(commit < synced, Ordering::Relaxed);
        if commit < committed {
            error!(committed, found = commit, "the engine lost commits while it was opened again");
            self.epochs.lock().raise_watermark();
        }
        // If the engine has the last commit that is known here, it matches the state in memory.
        if commit != committed || self.is_stale.load(Ordering::Relaxed) {
            self.is_stale.store(true, Ordering::Relaxed);
            self.reload_state(&*engine, found)?;
            self.is_stale.store(false, Ordering::Relaxed);
        }
        self.live.broken.store(false, Ordering::Release);
        info!(commit, "the engine is open again");
        Ok(commit < committed)
    }

    /// Replaces the state in memory by the engine's.
    fn reload_state(&self, engine: &dyn Engine, found: Totals) -> Result<(), EngineError> {
        let mut batch = Batch::new();
        self.live.fences.restore(engine, &mut batch)?;
        let loaded = load::load(engine, self.settings.tree_shape, self.settings.leaf_notes)?;
        // Commit numbers never go back, because each names one batch only.
        let mut ledger = self.ledger.lock();
        ledger.totals = Totals { commit: found.commit.max(ledger.totals.commit), ..found };
        drop(ledger);
        // A raised watermark and the fences must be durable before anything relies on them.
        self.reserve_block(1, batch)?;
        self.install_trees(loaded)?;
        Ok(())
    }

    /// Answers a request.
    ///
    /// # Errors
    /// Damaged records, refusals and engine errors; never "not found", which is a response.
    pub fn read(&self, read: &Read) -> Result<OpOutcome, StoreError> {
        reads::serve(&*self.live.engine, &self.live, read)
    }

    /// Reads a partition's hash tree as of the last commit. The tree is locked meanwhile, so `read` should be short.
    pub fn with_tree<T>(&self, partition: Partition, read: impl FnOnce(&Tree) -> T) -> T {
        self.live.trees.with(partition, read)
    }

    /// The lowest epoch for which this node still takes requests as a replica of the partition. 0 at first.
    pub fn fence(&self, partition: Partition) -> u64 {
        self.live.fences.of(partition)
    }

    /// What the disk has of tables, by partition.
    pub fn table_states(&self) -> Vec<(u16, ReplicaState)> {
        self.live.tables.all()
    }

    /// Continues the history of the tables in these files. Call it right after the opening, and then set a limit.
    pub fn keep_history_in(&mut self, files: Arc<dyn HistoryFiles>) {
        *self.live.history.lock() = History::open(files, self.table_states());
    }

    /// Sets the size of the history. Each call deletes only a part of the excess.
    pub fn limit_history(&self, bytes: u64) {
        self.live.history.lock().set_limit(bytes);
    }

    /// Live statistics.
    pub fn counters(&self) -> &Counters {
        &self.live.counters
    }

    /// From the next batch on, mints dots under another incarnation. The node calls it when it finds that its disk is
    /// an old copy.
    pub fn set_incarnation(&self, incarnation: u64) {
        self.incarnation.store(incarnation, Ordering::Release);
    }

    /// True after a commit or a sync has failed. All operations fail until [`Core::reopen`] succeeds.
    pub fn is_broken(&self) -> bool {
        self.live.broken.load(Ordering::Acquire)
    }

    /// What to keep beside the engine after a sync. Pass it as [`OpenFacts::Found`] at the next opening.
    pub fn high_water(&self) -> HighWater {
        HighWater {
            commit: self.live.counters.synced(),
            epochs_end: self.epochs.lock().end(),
            clean: false,
            sync_failed: false,
            lost: self.lost_tail.load(Ordering::Relaxed),
        }
    }

    /// Only for the known-bad variants: it lets them take key epochs twice.
    #[cfg(feature = "known-bad")]
    pub fn epochs_mut(&mut self) -> &mut Epochs {
        self.epochs.get_mut()
    }

    pub(crate) fn live(&self) -> &Arc<Live> {
        &self.live
    }

    fn check_not_broken(&self) -> Result<(), EngineError> {
        if self.is_broken() { Err(EngineError::Broken) } else { Ok(()) }
    }

    fn commit(&self, batch: Batch, planned: &Planned) -> Result<(), EngineError> {
        let committed = self.live.engine.commit_in_order(batch, &mut Entry::new(&self.live, &self.ledger, planned));
        committed.inspect_err(|_| self.live.broken.store(true, Ordering::Release))
    }

    /// Commits a batch that changes no record.
    fn commit_book_keeping(&self, batch: Batch) -> Result<(), EngineError> {
        self.commit(batch, &Planned::default())
    }

    /// Reserves key epochs for at least this many writes. They are durable before the first is used.
    fn reserve_block(&self, writes: u64, mut batch: Batch) -> Result<(), EngineError> {
        let next = self.epochs.lock().reserve(writes, &mut batch);
        self.commit_book_keeping(batch)?;
        self.live.sync()?;
        assert!(next.left() >= writes, "the block has a key epoch for each write");
        *self.epochs.lock() = next;
        Ok(())
    }

    /// Replaces the trees in memory by those from the disk, and rebuilds those that could not be read. Returns how
    /// many were rebuilt.
    fn install_trees(&self, loaded: Loaded) -> Result<usize, EngineError> {
        let Loaded { trees, damaged, notes, is_complete } = loaded;
        let known = |partition: &Partition| trees.contains_key(partition) || damaged.contains(partition);
        for gone in self.live.trees.occupied().into_iter().filter(|partition| !known(partition)) {
            self.live.trees.install(gone, Tree::new(self.settings.tree_shape));
        }
        for (partition, tree) in trees {
            self.live.trees.install(partition, tree);
        }
        for &partition in &damaged {
            warn!(partition = partition.0, "the hash tree's leaves cannot be used: it is built anew from the records");
            let tree = load::build(&*self.live.engine, self.settings.tree_shape, partition)?;
            self.live.trees.install(partition, tree);
        }
        self.ledger.lock().notes = notes;
        if !is_complete || !damaged.is_empty() {
            self.store_all_leaves()?;
        }
        Ok(damaged.len())
    }

    /// Stores all leaves in pages. If this is interrupted, the next opening rebuilds all trees.
    fn store_all_leaves(&self) -> Result<(), EngineError> {
        let CoreSettings { tree_shape, leaf_notes, .. } = self.settings;
        let engine = self.live.engine.clone();
        let mut batch = Batch::new();
        load::unmark(&mut batch);
        self.commit_book_keeping(batch)?;
        for partition in load::occupied(&*engine)? {
            // Works on a copy, so that readers of the tree do not wait for the engine.
            let tree = self.live.trees.with(partition, Tree::clone);
            let mut batch = Batch::new();
            load::replace(&*engine, partition, &tree, &mut batch)?;
            self.commit_book_keeping(batch)?;
        }
        let mut batch = Batch::new();
        load::mark(&*engine, tree_shape, leaf_notes, &mut batch)?;
        self.commit_book_keeping(batch)?;
        self.ledger.lock().notes = Notes::new(leaf_notes);
        Ok(())
    }
}

pub(crate) fn check_shape(shape: Shape) -> Result<(), StoreError> {
    if shape.depth() <= TREE_DEPTH_MAX {
        return Ok(());
    }
    Err(StoreError::Settings(format!(
        "a hash tree may have up to {TREE_DEPTH_MAX} levels, not {}: keys are ordered by 16 bits of their hash",
        shape.depth()
    )))
}

/// True if the engine has nothing but what an opening writes by itself. Then an earlier first opening was interrupted.
fn is_untouched(engine: &dyn Engine) -> Result<bool, EngineError> {
    let first = |space, limit| engine.scan(Scan { limit, ..Scan::all(space, &[]) }).map(|page| page.entries);
    if !first(Space::Data, 1)?.is_empty() || !first(Space::Hints, 1)?.is_empty() {
        return Ok(false);
    }
    let written_by_opening = [counters::TOTALS_KEY, epochs::KEY, load::MARK_KEY];
    let meta = first(Space::Meta, written_by_opening.len() + 1)?;
    Ok(meta.iter().all(|(key, _)| written_by_opening.contains(&&key[..])))
}

/// Compares the engine's state with what it should have.
fn examine(found: &Totals, facts: OpenFacts, new: bool, epochs: &mut Epochs) -> Opened {
    let known = facts.high_water();
    let high_water = known.map_or(0, |known| known.commit);
    let lost_before = known.is_some_and(|known| known.lost);
    // Without its high-water file, an engine that is in use can't prove that it has everything.
    let lost_tail = lost_before || found.commit < high_water || (facts == OpenFacts::Missing && !new);
    let clean = new || known.is_some_and(|known| known.clean && known.commit == found.commit);
    if !clean || lost_tail {
        epochs.raise_watermark();
    }
    Opened {
        new,
        clean,
        lost_tail,
        commit: found.commit,
        high_water,
        epoch_watermark: epochs.watermark(),
        trees_rebuilt: 0,
    }
}
