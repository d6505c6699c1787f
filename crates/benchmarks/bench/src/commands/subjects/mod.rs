//! Commands that each measure one feature on a running cluster. They share [`testbed`], and the loads of [`items`].

mod contention;
mod deep;
mod features;
mod grey;
mod items;
mod neighbours;
mod sessions;
mod small_scans;
mod testbed;
mod witness;
mod writes;

use std::cell::RefCell;

use anyhow::Result;
use clap::{Args, builder::RangedU64ValueParser};
use serde_json::Value;

use super::flags::{Launch, Output};
use crate::{
    rows::append,
    show::{self, Format},
};

/// Each appends its rows to OUT/COMMAND.jsonl.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The latency of plain calls beside transactions on their item, and beside costly filters
    Contention(Subject<contention::Flags>),
    /// CPU for each item of a large table: import, restarts, a lost disk, a join, backup, deletion, restore and index
    Deep(Subject<deep::Flags>),
    /// CPU of global indexes and transactions, and an index's lag
    Features(Subject<features::Flags>),
    /// What clients get while a node, a link or all disks are sick. It needs root
    Grey(Subject<grey::Flags>),
    /// The latency of a quiet table beside a busy one
    Neighbours(Subject<neighbours::Flags>),
    /// CPU of a GetItem by a tenant's session, beside that of one by a plain key
    Sessions(Subject<sessions::Flags>),
    /// CPU of a Scan of ten items beside that of a GetItem
    SmallScans(Subject<small_scans::Flags>),
    /// CPU of a put with two indexes and a stream, and of a transaction within one partition key
    Writes(Subject<writes::Flags>),
}

#[derive(Debug, Args)]
pub struct Subject<F: Args> {
    #[command(flatten)]
    flags: F,
    #[command(flatten)]
    lab: Lab,
}

/// The flags of all subjects, and the rows so far.
#[derive(Debug, Args)]
struct Lab {
    /// Longest wait for the nodes' background work, each time
    #[arg(long, default_value_t = 240, value_name = "S")]
    settle: u32,
    #[command(flatten)]
    launch: Launch,
    #[command(flatten)]
    output: Output,
    #[arg(skip)]
    name: &'static str,
    #[arg(skip)]
    rows: RefCell<Vec<Value>>,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// The store failed, or gave a wrong answer. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        match self {
            Self::Contention(subject) => subject.run("contention", contention::measure).await,
            Self::Deep(subject) => subject.run("deep", deep::measure).await,
            Self::Features(subject) => subject.run("features", features::measure).await,
            Self::Grey(subject) => grey::run(subject).await,
            Self::Neighbours(subject) => subject.run("neighbours", neighbours::measure).await,
            Self::Sessions(subject) => subject.run("sessions", sessions::measure).await,
            Self::SmallScans(subject) => subject.run("small-scans", small_scans::measure).await,
            Self::Writes(subject) => subject.run("writes", writes::measure).await,
        }
    }
}

impl<F: Args> Subject<F> {
    async fn run(self, name: &'static str, measure: impl AsyncFn(&Lab, &F) -> Result<()>) -> Result<()> {
        let lab = Lab { name, ..self.lab };
        Box::pin(measure(&lab, &self.flags)).await?;
        if lab.output.output == Format::Json { show::print(&serde_json::to_string_pretty(&lab.rows)?) } else { Ok(()) }
    }
}

impl Lab {
    /// Saves and shows a row.
    fn report(&self, row: Value) -> Result<()> {
        append(&self.output.out.join(format!("{}.jsonl", self.name)), &row)?;
        if self.output.output == Format::Text {
            show::print(&row.to_string())?;
        }
        self.rows.borrow_mut().push(row);
        Ok(())
    }
}

fn at_least(least: u64) -> RangedU64ValueParser {
    (least..=100_000_000).into()
}
