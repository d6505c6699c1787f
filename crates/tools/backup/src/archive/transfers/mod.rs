//! Runs the API's exports and imports beside the archiver's rounds: one of each at a time, the oldest first.

mod export;
mod files;
mod import;
mod lines;

use std::{collections::BTreeMap, sync::Arc};

use dynamo_client::Records;
use dynamo_dynamodb_server::recovery::Orders;
use dynamo_table_layer::archive::transfer::{Transfer, TransferOutcome, TransferState, Work, touches};
use dynamo_text::counted;
use dynamo_wire::v1::DynamoDbTable;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::Instant};

use super::{Archive, Archiver, contents::Contents, jobs::RETRY};
use crate::{
    Error,
    location::{self, bucket::S3Bucket},
};

/// Why an attempt has ended early.
enum Stop {
    /// A later one may succeed.
    Passing(String),
    /// The `FailureCode`, and the message.
    Final(&'static str, String),
}

/// A failure of the archive or of the cluster.
impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged(why) | Error::Refused(_, why) => Self::Final("ArchiveUnusable", why),
            other => Self::Passing(other.to_string()),
        }
    }
}

/// A failure in the client's folder.
impl From<location::Error> for Stop {
    fn from(error: location::Error) -> Self {
        error.for_client().map_or_else(|| Self::Passing(error.to_string()), |(code, why)| Self::Final(code, why))
    }
}

/// What an attempt needs.
struct Job {
    order: Transfer,
    state: Arc<Mutex<TransferState>>,
    archive: Archive,
    cluster: Records,
    s3: location::Options,
}

impl Job {
    /// Opens the client's bucket.
    async fn open(&self, kms_key: Option<String>) -> Result<S3Bucket, Stop> {
        let Transfer { bucket, prefix, .. } = &self.order;
        // The archive may have moved since the call has checked this.
        if touches(&self.archive.outer.location.to_string(), bucket, prefix) {
            return Err(Stop::Final("S3AccessDenied", "the prefix overlaps the cluster's backups".to_owned()));
        }
        let options = location::Options { kms_key, ..self.s3.clone() };
        Ok(S3Bucket::open(bucket, prefix, &options).await?)
    }
}

/// A transfer in the orders. Dropping it cancels its attempt.
struct Followed {
    order: Transfer,
    state: Arc<Mutex<TransferState>>,
    attempt: JoinSet<Result<(), Stop>>,
    not_before: Instant,
}

pub(super) struct Transfers<'a> {
    archiver: &'a Archiver,
    archive: Archive,
    /// By their IDs.
    followed: BTreeMap<String, Followed>,
}

impl<'a> Transfers<'a> {
    pub fn new(archiver: &'a Archiver, archive: Archive) -> Self {
        Self { archiver, archive, followed: BTreeMap::new() }
    }

    pub fn are_idle(&self) -> bool {
        self.followed.values().all(|followed| followed.attempt.is_empty())
    }

    /// The states that the cluster does not have yet.
    pub fn states(&mut self) -> Vec<(String, TransferState)> {
        self.followed.values_mut().for_each(|followed| followed.reap(self.archiver));
        let states = self.followed.values().map(|followed| (&followed.order, followed.state.lock().clone()));
        states.filter(|(order, state)| order.state != *state).map(|(order, state)| (order.id.clone(), state)).collect()
    }

    pub fn follow(&mut self, orders: &Orders, contents: &Contents) {
        let Some(transfers) = &orders.transfers else { return };
        self.followed.retain(|id, _| transfers.iter().any(|order| order.id == *id));
        for order in transfers {
            let new = || Followed {
                order: order.clone(),
                state: Arc::new(Mutex::new(order.state.clone())),
                attempt: JoinSet::new(),
                not_before: Instant::now(),
            };
            self.followed.entry(order.id.clone()).or_insert_with(new).order.state = order.state.clone();
        }
        let running = self.followed.values().filter(|followed| !followed.attempt.is_empty());
        let mut busy = Vec::from_iter(running.map(|followed| followed.order.is_export()));
        for followed in self.followed.values_mut() {
            if busy.contains(&followed.order.is_export())
                || followed.state.lock().outcome.is_some()
                || Instant::now() < followed.not_before
            {
                continue;
            }
            let job = Job {
                order: followed.order.clone(),
                state: followed.state.clone(),
                archive: self.archive.clone(),
                cluster: self.archiver.cluster.clone(),
                s3: self.archiver.options.s3.clone(),
            };
            match followed.order.work.clone() {
                Work::Export(export) => {
                    let Some(plan) = export::Plan::find(contents, orders, followed.order.table_id, export).transpose()
                    else {
                        continue;
                    };
                    followed.attempt.spawn(async move { Box::pin(plan?.run(&job)).await });
                }
                Work::Import(import) => {
                    let Some(table) = orders.tables.iter().find(|table| table.id == followed.order.table_id) else {
                        continue;
                    };
                    let table = DynamoDbTable {
                        name: table.name.clone(),
                        id: table.id,
                        definition: table.template.clone(),
                        ..DynamoDbTable::default()
                    };
                    followed.attempt.spawn(import::run(job, import, table));
                }
            }
            busy.push(followed.order.is_export());
        }
    }
}

impl Followed {
    fn reap(&mut self, archiver: &Archiver) {
        let Some(ended) = self.attempt.try_join_next() else { return };
        // A panic fails only this transfer. Otherwise one bad object would end the archiver after each start.
        let (news, outcome) =
            match ended.unwrap_or_else(|panic| Err(Stop::Final("InternalServerError", panic.to_string()))) {
                Ok(()) => (
                    format!("has ended, with {}", counted(self.state.lock().errors, "bad record")),
                    Some(TransferOutcome::Finished),
                ),
                Err(Stop::Passing(why)) => (format!("waits, and will go on: {why}"), None),
                Err(Stop::Final(code, why)) => {
                    (format!("has failed: {why}"), Some(TransferOutcome::Failed(code.to_owned(), why)))
                }
            };
        let kind = if self.order.is_export() { "export" } else { "import" };
        (archiver.options.tell)(format!("the {kind} {} of the table {} {news}", self.order.id, self.order.table));
        self.state.lock().outcome = outcome;
        self.not_before = Instant::now() + RETRY;
    }
}
