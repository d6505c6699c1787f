//! `dynamo-bench items`: measures table buckets and the DynamoDB API, with items of 1 KiB.
//!
//! Each kind of request has a cluster of its own, so none pays for the compactions of another.

use anyhow::{Result, ensure};
use clap::ValueEnum;
use dynamo_client::Routing;

use super::{
    flags::{Keys, Loading, Output},
    session::Session,
};
use crate::{
    cell::Cell,
    drivers::{
        Interface,
        dynamodb::{Calls, QUERY_ITEMS},
        ours::Bucket,
    },
    rows::{Row, append},
    show::{self, Format},
    stores::{Store, ours::Settings},
};

const EXAMPLES: &str = "\
Examples:
  dynamo-bench items writes
  dynamo-bench items query --keys 10000

Appends its rows to OUT/items.jsonl.";

/// Speed of table buckets and of the DynamoDB API
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// What to measure
    #[arg(value_enum)]
    subject: Subject,
    /// Clients that send requests at the same time
    #[arg(long, default_value_t = 32, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    clients: u16,
    /// Parts of a run. The stores take turns in each
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    slices: u32,
    #[command(flatten)]
    keys: Keys,
    #[command(flatten)]
    loading: Loading,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Subject {
    /// A strict put, and a conditional write: routed by the client, sent to any node, and as PutItem
    Writes,
    /// GetItem, and a Query of 100 items, which counts as one operation
    Query,
}

impl Subject {
    fn clusters(self) -> Vec<(Interface, Routing)> {
        let api = |calls| (Interface::Api(calls), Routing::Coordinator);
        match self {
            Self::Writes => vec![
                (Interface::Client(Bucket::Strict), Routing::Coordinator),
                (Interface::Client(Bucket::Table), Routing::Coordinator),
                // Nodes forward these writes as often as those of the API. The rest is HTTP, JSON and the signature.
                (Interface::Client(Bucket::Table), Routing::Server),
                api(Calls::Conditional),
            ],
            Self::Query => vec![api(Calls::Plain), api(Calls::Query)],
        }
    }

    fn read_percent(self) -> u32 {
        match self {
            Self::Writes => 0,
            Self::Query => 100,
        }
    }
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A store failed, or lost acknowledged writes. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        ensure!(self.keys.count.is_multiple_of(QUERY_ITEMS), "--keys: give a multiple of {QUERY_ITEMS}");
        let mut session = Session::new(self.loading.clone(), self.keys.count, None, self.stores());
        let cell = Cell { value_bytes: 1024, read_percent: self.subject.read_percent(), clients: self.clients.into() };
        let report = self.measure(&mut session, cell).await?;
        for store in 0..session.stores.len() {
            session.crash(store, session.load_for(cell)).await?;
        }
        session.end().await?;
        show::print(&report)
    }

    fn stores(&self) -> Vec<Store> {
        let mut stores = Vec::new();
        for (port, (interface, routing)) in (self.loading.launch.port..).zip(self.subject.clusters()) {
            stores.push(Store::ours(Settings { port, interface, routing, ..self.loading.launch.settings() }));
        }
        stores
    }

    async fn measure(&self, session: &mut Session, cell: Cell) -> Result<String> {
        for store in 0..session.stores.len() {
            session.fill_one(store, session.load_for(cell)).await?;
            session.stores[store].pause()?;
        }
        let mut rows = Vec::new();
        for round in 0..self.loading.rounds {
            let outcomes = session.in_slices(cell, round, self.slices).await?;
            for (store, outcome) in session.stores.iter().zip(&outcomes) {
                let row = Row::of(store.label(), cell, outcome);
                append(&self.output.out.join("items.jsonl"), &row)?;
                rows.push(row);
            }
        }
        Ok(match self.output.output {
            Format::Json => serde_json::to_string_pretty(&rows)?,
            Format::Text => show::compared(&rows, &[]),
        })
    }
}
