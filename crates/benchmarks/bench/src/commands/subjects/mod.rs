//! Commands that each measure one feature on a running cluster. They share [`testbed`], and the loads of [`items`].

mod absence;
mod backup;
mod changes;
mod deep;
mod expiry;
mod failover;
mod features;
mod items;
mod moves;
mod neighbours;
mod regions;
mod ring;
mod small_scans;
mod space;
mod testbed;
mod threads;
mod wide;
mod witness;
mod writes;

use std::{cell::RefCell, path::PathBuf};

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
    /// What the nodes read so that one of them catches up with many writes to few keys
    Absence(Subject<absence::Flags>),
    /// Backups to S3 and a restore, and what clients notice of them; needs curl and MinIO
    Backup(Subject<backup::Flags>),
    /// CPU and lag of a stream and of the archive
    Changes(Subject<changes::Flags>),
    /// CPU for each item of a large table: import, restarts, a lost disk, a join, backup, deletion, restore and index
    Deep(Subject<deep::Flags>),
    /// The backlog of expiry at half of the highest rate of puts
    Expiry(Subject<expiry::Flags>),
    /// How long writes to a table pause when a node is killed, frozen or stopped
    Failover(Subject<failover::Signals>),
    /// CPU of global indexes and transactions, and an index's lag
    Features(Subject<features::Flags>),
    /// How long a sixth node takes to join, and what clients notice of it
    Join(Subject<ring::Join>),
    /// The idle cost of many tables with an archiver
    ManyTables(Subject<wide::ManyTables>),
    /// The latency of a quiet table beside a busy one
    Neighbours(Subject<neighbours::Flags>),
    /// A copy beside an import, its memory and its cut, and the lag of a trigger
    Moves(Subject<moves::Flags>),
    /// CPU and lag of a global table, and how fast its backlog drains
    Regions(Subject<regions::Flags>),
    /// CPU of a Scan of ten items beside that of a GetItem
    SmallScans(Subject<small_scans::Flags>),
    /// How soon the disk space of removed data is free
    Space(Subject<space::Freeing>),
    /// Disk space for items of real text
    Text(Subject<space::Text>),
    /// The share of a node's CPU that its busiest thread takes
    Threads(Subject<threads::Flags>),
    /// The cost of each join while a ring with tables grows
    Wide(Subject<wide::Growth>),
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
    /// The program `dynamo`, for subjects that call it [default: beside this program]
    #[arg(long, value_name = "PROGRAM")]
    dynamo: Option<PathBuf>,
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
            Self::Absence(subject) => subject.run("absence", absence::measure).await,
            Self::Backup(subject) => subject.run("backup", backup::measure).await,
            Self::Changes(subject) => subject.run("changes", changes::measure).await,
            Self::Deep(subject) => subject.run("deep", deep::measure).await,
            Self::Expiry(subject) => subject.run("expiry", expiry::measure).await,
            Self::Failover(subject) => subject.run("failover", failover::signals).await,
            Self::Features(subject) => subject.run("features", features::measure).await,
            Self::Join(subject) => subject.run("join", ring::join).await,
            Self::ManyTables(subject) => subject.run("many-tables", wide::many_tables).await,
            Self::Neighbours(subject) => subject.run("neighbours", neighbours::measure).await,
            Self::Moves(subject) => subject.run("moves", moves::measure).await,
            Self::Regions(subject) => subject.run("regions", regions::measure).await,
            Self::SmallScans(subject) => subject.run("small-scans", small_scans::measure).await,
            Self::Space(subject) => subject.run("space", space::freeing).await,
            Self::Text(subject) => subject.run("text", space::text).await,
            Self::Threads(subject) => subject.run("threads", threads::measure).await,
            Self::Wide(subject) => subject.run("wide", wide::grow).await,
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
