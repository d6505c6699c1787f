//! Moves tables between two servers while they are in use. docs/using/MOVE.md describes it for users.
//!
//! A scan copies the items. Meanwhile the stream tells which keys change, and only these keys are stored. After the
//! scan, each of them is *refreshed*: read again, and put or deleted in the target. So repeated or reordered records do
//! no harm.
//!
//! | module | subject |
//! | --- | --- |
//! | `end` | the calls to the source or the target, within a budget |
//! | `state` | what the folder stores |
//! | `items` | keys and digests that are the same for all servers |
//! | `expiry` | tells expiries from the writes of clients |
//! | `plan` | what is refused, asked and created before the first item |
//! | `table` | follows the stream of one table |
//! | `transfer` | the scan and the refreshing |
//! | `writer` | guards each write to the target |
//! | `compare` | compares the items of both sides |
//! | `definition` | compares their indexes, streams and TTL |
//! | `proof` | shows that the target has all writes |
//! | `cut` | makes the target ready for the application |
//! | `late` | finds writes to an old table after its cut |
//! | `export` | saves items that the copy is about to replace |

mod compare;
mod cut;
mod definition;
mod end;
mod expiry;
mod export;
mod items;
mod late;
mod plan;
mod proof;
mod state;
mod table;
mod transfer;
mod writer;

use std::{future::pending, rc::Rc};

use dynamo_dynamodb_client::{
    Error, Result,
    host::{Host, LocalBoxFuture, race},
};
use dynamo_wire::COPY_TAG as TAG;
use futures_util::{
    FutureExt, StreamExt, TryStreamExt,
    future::{join_all, try_join_all},
    stream,
};

pub use self::{
    end::{End, Role},
    plan::{Plan, TableNames},
    state::{Proof, TableState},
    table::{Phase, TableCopy},
};
use crate::host::Folder;

/// How long the source has to get no write before the cut. That shows forgotten writers, and proves nothing.
pub const QUIET_MS: u64 = 10_000;
/// How many tables are scanned at once.
const SCANS_AT_ONCE: usize = 2;
/// How long [`Move::halt`] waits for the writes that are under way.
const HALT_MS: u64 = 20_000;
/// The pause between two checkpoints.
const SAVING_MS: u64 = 1000;

/// When a run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// When both sides were found equal.
    Once,
    /// Never.
    Follow,
    /// When the cut is proven and made.
    Finish,
}

/// What the user has asked for.
#[derive(Debug, Clone)]
pub struct Settings {
    /// When the run ends.
    pub goal: Goal,
    /// What the cut relies on if the source gives no watermark.
    pub fallback: Proof,
    /// Whether the writers have stayed stopped since an earlier run began to finish. Its proof then still counts.
    pub is_still_stopped: bool,
    /// Whether it compares all items again.
    pub compares: bool,
    /// The target has the changes before this time.
    pub since_ms: Option<u64>,
    /// How many parts of a table it scans at once.
    pub segments: usize,
    /// Whether the target's indexes, stream and TTL may differ from the source's.
    pub keeps_definition: bool,
    /// Whether a way back replaces late writes, once it has saved them.
    pub overwrites_late_writes: bool,
}

/// What all tables of a run share.
pub struct Run {
    host: Rc<dyn Host>,
    source: End,
    target: End,
    folder: Rc<dyn Folder>,
    settings: Settings,
    began_ms: u64,
}

/// The tables of a run, when both ends are prepared.
pub struct Move<'a> {
    run: &'a Run,
    /// In the order in which they were named.
    pub tables: Vec<TableCopy<'a>>,
}

impl Run {
    /// No other process may use the folder any more.
    pub fn new(source: End, target: End, folder: Rc<dyn Folder>, settings: Settings) -> Self {
        assert!(settings.segments > 0, "a scan has at least one segment");
        assert_ne!(settings.fallback, Proof::Watermark, "the fallback is for a source without watermarks");
        let host = source.client.host.clone();
        Self { began_ms: host.now_ms(), host, source, target, folder, settings }
    }

    /// Inspects both ends, and changes nothing. `forward` is the folder of the move whose way back this is.
    pub async fn plan(&self, tables: &[TableNames], forward: Option<&dyn Folder>) -> Result<Vec<Plan>> {
        for (number, TableNames { source, target }) in tables.iter().enumerate() {
            if tables[..number].iter().any(|earlier| earlier.source == *source || earlier.target == *target) {
                return Err(Error::Usage(format!("--table {source}: a table is named twice")));
            }
        }
        let plans = try_join_all(tables.iter().map(|names| Plan::make(self, names, forward))).await?;
        let repeats_cut =
            self.settings.goal == Goal::Finish && !self.settings.compares && plans.iter().all(Plan::is_finished);
        if let Some(Plan { name, .. }) = plans.iter().find(|plan| plan.is_finished() && !repeats_cut) {
            let why = format!(
                "the copy of {name} was finished, and its target may be in use. Only --finish alone can be repeated"
            );
            return Err(Error::Usage(why));
        }
        for name in TableState::unfinished(&*self.folder)? {
            if tables.iter().all(|names| names.source != name) {
                self.host.note(&format!("warning: the copy of {name} is not finished, and nothing follows it now"));
            }
        }
        Ok(plans)
    }

    /// Creates the targets and the streams. The user has agreed to each [`Plan::questions`].
    pub async fn prepare(&self, plans: Vec<Plan>) -> Result<Move<'_>> {
        let mut tables = Vec::new();
        for mut plan in plans {
            if !plan.is_finished() {
                plan.carry_out(self).await?;
            }
            tables.push(TableCopy::new(self, plan)?);
        }
        Ok(Move { run: self, tables })
    }
}

impl Move<'_> {
    /// Whether the tables are cut over.
    pub fn is_finished(&self) -> bool {
        self.tables.iter().all(|table| table.state().finished_ms.is_some())
    }

    /// Works until the goal is reached. Call [`Move::save`] afterwards, also after a failure or a stop.
    pub fn run(&self) -> LocalBoxFuture<'_, Result<()>> {
        // Boxed here, so that its code is compiled once, and not in each program.
        Box::pin(self.work())
    }

    async fn work(&self) -> Result<()> {
        if self.is_finished() {
            return cut::confirm(self).await;
        }
        let keep_up = async {
            try_join_all(self.tables.iter().map(TableCopy::keep_up)).await?;
            pending().await
        };
        let proofs = beside(race(self.keep_saved(), keep_up), self.reach_goal()).await?;
        // From here on, no item is written to the target.
        match proofs {
            Some(proofs) => cut::make(self, &proofs).await,
            None => Ok(()),
        }
    }

    /// Returns the proof of each table, if the goal is the cut.
    async fn reach_goal(&self) -> Result<Option<Vec<Proof>>> {
        stream::iter(&self.tables).map(Ok).try_for_each_concurrent(SCANS_AT_ONCE, transfer::scan).await?;
        let reach = async {
            match self.run.settings.goal {
                Goal::Follow => pending().await,
                Goal::Finish => proof::prove(self).await.map(Some),
                Goal::Once => {
                    self.run.host.until(|| !self.tables.iter().any(TableCopy::is_in_doubt)).await;
                    // A way back may have held keys back for a late write.
                    join_all(self.tables.iter().map(|table| table.queue.until_refreshed())).await;
                    try_join_all(self.tables.iter().map(definition::until_indexed)).await?;
                    Ok(None)
                }
            }
        };
        beside(compare::keep_compared(self), reach).await
    }

    async fn keep_saved(&self) -> Result<!> {
        loop {
            self.run.host.sleep(SAVING_MS).await;
            self.save()?;
        }
    }

    /// Lets no further write begin, and waits a while for those under way. [`Move::run`] has to go on meanwhile.
    pub async fn halt(&self) {
        let host = &self.run.host;
        for table in &self.tables {
            table.writer.is_halted.set(true);
        }
        let busy = || self.tables.iter().filter(|table| table.writer.in_flight.get() > 0);
        host.within(HALT_MS, host.until(|| busy().next().is_none())).await;
        // These writes may still arrive, so the next run has to recheck their keys.
        for table in busy() {
            table.state.borrow_mut().lost_write_ms = host.wall_ms();
        }
    }

    /// Stores how far all tables are.
    pub fn save(&self) -> Result<()> {
        self.run.folder.commit(self.tables.iter().map(TableCopy::checkpoint).collect())
    }
}

/// The result of some work, unless the background work that it needs fails first.
fn beside<'a, T: 'a>(
    background: impl Future<Output = Result<!>> + 'a,
    work: impl Future<Output = Result<T>> + 'a,
) -> LocalBoxFuture<'a, Result<T>> {
    race(background.map(|Err(error)| Err(error)), work)
}
