//! The work behind `dynamo copy`. docs/using/MOVE.md describes it for users.
//!
//! A scan copies the items. Meanwhile the stream tells which keys change, and only these keys are stored. After the
//! scan, each of them is read again, and put or deleted in the target. So repeated or reordered records do no harm.
//!
//! - `end`: the calls to the source or the target, within a budget
//! - `keys`: sorted keys on disk
//! - `state`: the folder from which a copy resumes
//! - `plan`: what is refused, asked and created before the first item
//! - `table`: the scan, the stream and the refreshing of one table
//! - `check`: compares both sides
//! - `cut_over`: makes the target ready for the application

mod check;
mod cut_over;
mod end;
mod keys;
mod plan;
mod state;
mod table;

use std::{convert::Infallible, time::Duration};

use futures_util::{StreamExt, TryStreamExt, future::try_join_all, stream};
use tokio::time::{Instant, sleep};

pub use self::{
    cut_over::cut_over,
    end::{Budget, End},
    plan::{Plan, Wishes},
    state::{Folder, TableState},
    table::TableCopy,
};
use crate::{failure::Failure, progress::Progress};

/// How long the source has to get no write before the cut.
pub const QUIET: Duration = Duration::from_secs(10);
const SCANS_AT_ONCE: usize = 2;
const POLL: Duration = Duration::from_millis(50);

/// When the command ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// When both sides were found equal.
    Once,
    /// Never.
    Follow,
    /// When the source gets no more writes, and the target has all.
    Finish,
}

/// What all tables of a run share.
pub struct Run {
    pub source: End,
    pub target: End,
    pub folder: Folder,
    pub progress: Progress,
    pub goal: Goal,
    /// Whether the user has asked for a comparison.
    pub compares: bool,
    /// How long the writers have to stop.
    pub patience: Duration,
}

impl Run {
    /// Copies until the goal is reached.
    pub async fn copy(&self, tables: &[TableCopy<'_>]) -> Result<(), Failure> {
        let reach = async {
            stream::iter(tables).map(Ok).try_for_each_concurrent(SCANS_AT_ONCE, TableCopy::scan).await?;
            tokio::select! {
                Err(failure) = self.keep_compared(tables) => Err(failure),
                reached = self.until_reached(tables) => reached,
            }
        };
        tokio::select! {
            Err(failure) = try_join_all(tables.iter().map(TableCopy::keep_up)) => Err(failure),
            reached = reach => reached,
        }
    }

    /// Compares each table that is in doubt. The quiet seconds before a cut are enough to compare small tables, too.
    async fn keep_compared(&self, tables: &[TableCopy<'_>]) -> Result<Infallible, Failure> {
        loop {
            let is_due = |table: &&TableCopy<'_>| self.goal == Goal::Finish && !table.is_compared_now();
            match tables.iter().find(|table| table.is_in_doubt()).or_else(|| tables.iter().find(is_due)) {
                Some(table) => check::until_equal(table).await?,
                None => sleep(POLL).await,
            }
        }
    }

    async fn until_reached(&self, tables: &[TableCopy<'_>]) -> Result<(), Failure> {
        let mut began = Instant::now();
        loop {
            sleep(POLL).await;
            if self.goal == Goal::Follow || tables.iter().any(TableCopy::is_in_doubt) {
                began = Instant::now();
                continue;
            }
            let Some(busy) = tables.iter().find(|table| self.goal == Goal::Finish && !table.is_quiet()) else {
                return Ok(());
            };
            if began.elapsed() > QUIET && busy.since_last_write() < QUIET / 2 {
                let why = format!("{} still gets writes at the source", busy.name);
                if began.elapsed() > self.patience {
                    return Err(Failure::unavailable(format!("{why}, so nothing was cut over. Stop its writers")));
                }
                self.progress.waiting(why);
            }
        }
    }
}

/// Waits until something holds.
async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(POLL).await;
    }
}
