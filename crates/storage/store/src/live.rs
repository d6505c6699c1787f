//! The state that all reads use: the engine, and what is kept in memory beside it. The [`Core`](crate::Core)
//! changes it, and any number of threads read it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use dynamo_engine::{Engine, EngineError};
use parking_lot::Mutex;

use crate::{
    counters::Counters,
    fences::Fences,
    per_partition::PerPartition,
    tables::{history::History, state::TableStates},
    trees::Trees,
};

pub(crate) struct Live {
    pub engine: Arc<dyn Engine>,
    pub counters: Counters,
    pub trees: Trees,
    pub fences: Fences,
    pub tables: TableStates,
    pub history: Mutex<History>,
    /// How many hints were stored in this run for keys of each partition. If the number is the same in two reads, none
    /// came.
    pub hinted: PerPartition<AtomicU64>,
    /// A commit or a sync has failed. Nothing is applied until the engine is reopened.
    pub broken: AtomicBool,
    /// How often it was reopened. A sync says nothing about a commit from before that.
    pub reopenings: AtomicU64,
}

impl Live {
    /// Makes everything that is committed durable. Returns the last commit that this covers.
    pub fn sync(&self) -> Result<u64, EngineError> {
        // Read before the sync, so that the sync covers all commits up to here.
        let commit = self.counters.commits();
        // An applying thread reopens a broken engine, even if there is nothing to commit.
        self.engine.sync().inspect_err(|_| self.broken.store(true, Ordering::Release))?;
        // Two threads may sync at once, and the one that began first may end last.
        let commit = self.counters.synced.fetch_max(commit, Ordering::AcqRel).max(commit);
        self.counters.syncs.fetch_add(1, Ordering::Relaxed);
        Ok(commit)
    }
}
