//! Rewrites the engine's files without what was deleted. fjall by itself compacts only as far as new writes push it.
//!
//! Each keyspace is merged from the top, one level into the next. Only neighbouring levels can be merged safely beside
//! fjall's own compactions, and only a merge into the last level removes the markers of deleted keys. Each merge is
//! atomic, so a crash costs only the one that was under way. fjall can't merge a part of a level for us, so the last
//! merge needs room for all live data.
//!
//! fjall's `major_compact` would do this in one call. But it stops all other compactions, so writes would soon have to
//! wait, and it can't be slowed down or stopped. Here a compaction filter that keeps everything serves as a checkpoint.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use fjall::{
    AbstractTree, CompressionType, Database, Keyspace,
    compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict},
};
use lsm_tree::compaction::{CompactionStrategy, PullDown};

use super::{
    EngineError,
    database::{LEVEL_0_RUNS_MERGED, Open, engine_error},
};

const LAST_LEVEL: u8 = 6;
/// The work between two checkpoints.
const SLICE: Duration = Duration::from_millis(5);
/// The clock is read after this many entries.
const ENTRIES_AT_ONCE: u64 = 16;
const WAIT: Duration = Duration::from_millis(20);
/// Each flush that waits for a snapshot's end leaves a small file, so they are seldom.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(30);
/// With this many runs in level 0, fjall's own compactions are held up by ours.
const CROWDED: usize = LEVEL_0_RUNS_MERGED as usize + 3;
/// What was written during a long merge is brought down by further passes. Each is shorter than the one before.
const PASSES_MAX: usize = 8;

/// What a compaction does after a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// It rests for so many times as long as it has worked, and goes on.
    Rest(u32),
    /// It asks again soon. It goes on all the same if writes would have to wait for it.
    Pause,
    /// It ends with [`EngineError::GaveUp`].
    Stop,
}

/// What the threads that merge share with the others.
#[derive(Default)]
pub(super) struct Merging {
    /// Our compaction has to stop, and drop its handles.
    pub is_closing: AtomicBool,
    /// One of our merges, or one of fjall's, has ended.
    pub has_ended: AtomicBool,
    /// Our compaction is in a merge below level 1.
    is_deep: AtomicBool,
    /// Level 0 was merged into level 1 meanwhile.
    has_relieved: AtomicBool,
}

/// The engine's files, without the journals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// Bytes of the sorted files. A compaction rewrites all of them.
    pub table_bytes: u64,
    /// Bytes of the files with large values. A compaction rewrites only the files with many dead values.
    pub blob_bytes: u64,
    /// What a compaction would save apart from recent deletions, roughly: by compressing files that were written before
    /// the conversion, and by rewriting blob files that fjall does not get to.
    pub avoidable_bytes: u64,
    /// It changes with each flush.
    pub flushes: u64,
    /// Whether the database was converted.
    pub is_compressed: bool,
}

pub(super) fn files(open: &Open) -> Files {
    let mut files = Files { is_compressed: open.large_values.is_some(), ..Files::default() };
    for keyspace in open.keyspaces() {
        let version = keyspace.tree.current_version();
        files.table_bytes += version.iter_levels().map(|level| level.size()).sum::<u64>();
        files.flushes += keyspace.tree.active_memtable().id();
        files.blob_bytes += version.blob_files.on_disk_size();
    }
    if let Some(large) = &open.large_values {
        let version = open.records.tree.current_version();
        let plain = version.iter_tables().map(|table| &table.metadata);
        let plain = plain.filter(|table| table.data_block_compression == CompressionType::None);
        let dead = Some(large.keyspace.fragmented_blob_bytes()).filter(|dead| *dead > files.blob_bytes / 2);
        files.avoidable_bytes = plain.map(|table| table.file_size).sum::<u64>() / 2 + dead.unwrap_or(0);
    }
    files
}

/// Runs one compaction of fjall's on this thread. It does nothing if its files are in another one.
pub(super) fn merge(
    database: &Database,
    keyspace: &Keyspace,
    strategy: Arc<dyn CompactionStrategy>,
) -> Result<(), EngineError> {
    let unseen_below = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
    keyspace.tree.compact(strategy, unseen_below).map_err(|error| engine_error(error.into()))
}

/// Makes room in level 0 if our compaction keeps fjall from it. fjall merges level 0 into the highest level with files,
/// and that one is busy. So this gives it a higher one.
pub(super) fn relieve(open: &Open, keyspace: &Keyspace) -> Result<(), EngineError> {
    if keyspace.tree.l0_run_count() < CROWDED || !open.merging.is_deep.load(Ordering::Acquire) {
        return Ok(());
    }
    open.merging.has_relieved.store(true, Ordering::Release);
    merge(&open.database, keyspace, Arc::new(PullDown(0, 1)))
}

/// Compacts all keyspaces. `pace` gets the progress in percent. After an error, unfinished files stay until the
/// database is opened again.
pub(super) fn compact(open: &Arc<Open>, pace: impl Fn(u8) -> Pace + 'static) -> Result<(), EngineError> {
    let planned = open.keyspaces().map(planned_entries).sum::<u64>().max(1);
    let run = Rc::new(Run { open: open.clone(), pace: Box::new(pace), planned, state: RefCell::default() });
    // The large values go first. They free the most, and need the least room.
    let keyspaces: Vec<_> = open.keyspaces().collect();
    keyspaces.into_iter().rev().try_for_each(|keyspace| run.compact(keyspace))
}

/// The entries that all merges of a keyspace will write, if each marker removes one.
fn planned_entries(keyspace: &Keyspace) -> u64 {
    let (version, mut above) = (keyspace.tree.current_version(), 0u64);
    let merged = version.iter_levels().map(|level| {
        let tables = level.iter().flat_map(|run| run.iter());
        above += tables.map(|table| table.metadata.item_count - table.tombstone_count()).sum::<u64>();
        above
    });
    let markers = keyspace.tree.tombstone_count();
    merged.skip(1).map(|entries| entries.saturating_sub(markers)).sum()
}

struct Run {
    open: Arc<Open>,
    pace: Box<dyn Fn(u8) -> Pace>,
    planned: u64,
    state: RefCell<RunState>,
}

#[derive(Default)]
struct RunState {
    entries: u64,
    /// Why a checkpoint has ended the merge.
    ended_by: Option<EngineError>,
}

impl Run {
    fn compact(self: &Rc<Run>, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.release(keyspace)?;
        let mut down_to = LAST_LEVEL;
        for _ in 0..PASSES_MAX {
            (0..down_to).try_for_each(|level| self.merge_level(keyspace, level, level + 1))?;
            if !self.open.merging.has_relieved.swap(false, Ordering::AcqRel) {
                break;
            }
            down_to = LAST_LEVEL - 1;
        }
        // One merge finds the dead values, and each further one rewrites some of their files.
        let mut before = u64::MAX;
        while let dead = keyspace.fragmented_blob_bytes()
            && (1..before).contains(&dead)
        {
            before = dead;
            self.merge_level(keyspace, LAST_LEVEL, LAST_LEVEL)?;
        }
        Ok(())
    }

    fn merge_level(self: &Rc<Run>, keyspace: &Keyspace, upper: u8, lower: u8) -> Result<(), EngineError> {
        while keyspace.tree.level_table_count(upper.into()) > Some(0) {
            let (run, merged, mut began) = (self.clone(), keyspace.clone(), Instant::now());
            CHECKPOINT.set(Some(Box::new(move || run.checkpoint(&merged, upper, &mut began))));
            WAS_STARTED.set(false);
            self.open.merging.is_deep.store(upper > 1, Ordering::Release);
            let result = merge(&self.open.database, keyspace, Arc::new(PullDown(upper, lower)));
            self.open.merging.is_deep.store(false, Ordering::Release);
            CHECKPOINT.set(None);
            result.map_err(|error| self.state.borrow_mut().ended_by.take().unwrap_or(error))?;
            if WAS_STARTED.get() {
                return self.release(keyspace);
            }
            self.wait(WAIT)?;
        }
        Ok(())
    }

    /// Flushes the keyspace, and waits until no snapshot is older. The files that were replaced are then deleted.
    fn release(&self, keyspace: &Keyspace) -> Result<(), EngineError> {
        let supervisor = &self.open.database.supervisor;
        let (now, mut wait) = (supervisor.seqno.get(), WAIT);
        loop {
            self.open.flush(keyspace)?;
            if supervisor.snapshot_tracker.get_seqno_safe_to_gc() >= now {
                return Ok(());
            }
            self.wait(wait)?;
            wait = (4 * wait).min(FLUSH_WAIT_MAX);
        }
    }

    fn wait(&self, time: Duration) -> Result<(), EngineError> {
        let began = Instant::now();
        while began.elapsed() < time {
            self.pace()?;
            std::thread::sleep(WAIT);
        }
        Ok(())
    }

    fn pace(&self) -> Result<Pace, EngineError> {
        let percent = (self.state.borrow().entries * 100 / self.planned).min(99) as u8;
        let pace = if self.open.merging.is_closing.load(Ordering::Acquire) { Pace::Stop } else { (self.pace)(percent) };
        if pace == Pace::Stop { Err(EngineError::GaveUp) } else { Ok(pace) }
    }

    /// Returns whether the merge goes on.
    fn checkpoint(&self, keyspace: &Keyspace, upper: u8, began: &mut Instant) -> bool {
        self.state.borrow_mut().entries += ENTRIES_AT_ONCE;
        let worked = began.elapsed();
        if worked >= SLICE {
            let rested = self.rest(keyspace, upper, worked);
            self.state.borrow_mut().ended_by = rested.err();
            *began = Instant::now();
        }
        self.state.borrow().ended_by.is_none()
    }

    fn rest(&self, keyspace: &Keyspace, upper: u8, worked: Duration) -> Result<(), EngineError> {
        loop {
            let pace = self.pace()?;
            // Merges at the top are short, and end first.
            if upper <= 1 && keyspace.tree.l0_run_count() >= CROWDED {
                return Ok(());
            }
            relieve(&self.open, keyspace)?;
            match pace {
                Pace::Rest(times) => {
                    std::thread::sleep(worked.min(20 * SLICE) * times);
                    return Ok(());
                }
                _ => std::thread::sleep(WAIT),
            }
        }
    }
}

thread_local! {
    /// Set while this thread is in one of our merges, and outside the checkpoint itself.
    static CHECKPOINT: RefCell<Option<Box<dyn FnMut() -> bool>>> = const { RefCell::new(None) };
    /// fjall has begun a merge on this thread. It does not say whether it has declined one.
    static WAS_STARTED: Cell<bool> = const { Cell::new(false) };
}

/// fjall makes a filter for each merge, on the thread that merges.
pub(super) struct Checkpoints(pub Arc<Merging>);

/// fjall calls it only for keys that stay. So a long run of deleted keys has no checkpoint.
struct Counting(u64, Arc<Merging>);

impl Factory for Checkpoints {
    fn name(&self) -> &str {
        "checkpoints"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        WAS_STARTED.set(true);
        Box::new(Counting(0, self.0.clone()))
    }
}

impl CompactionFilter for Counting {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.0 += 1;
        if self.0.is_multiple_of(ENTRIES_AT_ONCE)
            && let Some(mut checkpoint) = CHECKPOINT.take()
        {
            if !checkpoint() {
                return Err(std::io::Error::other("the compaction was stopped").into());
            }
            CHECKPOINT.set(Some(checkpoint));
        }
        Ok(Verdict::Keep)
    }

    fn finish(self: Box<Self>) {
        self.1.has_ended.store(true, Ordering::Release);
    }
}
