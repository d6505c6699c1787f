//! Runs the API's exports and imports beside the archiver's rounds: one of each at a time, the oldest first.

mod export;
mod files;
mod import;
mod lines;

use std::{collections::BTreeMap, sync::Arc};

use dynamo_archiver::{Contents, JOB_RETRY};
use dynamo_client::Records;
use dynamo_table_layer::archive::{
    orders::Orders,
    transfer::{Transfer, TransferOutcome, TransferState, Work, touches},
};
use dynamo_text::counted;
use dynamo_wire::v1::DynamoDbTable;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::Instant};

use super::{Archive, ArchiveOptions};
use crate::{
    Error,
    location::{self, bucket::S3Bucket},
};

/// Why an attempt has ended early.
enum Stop {
    /// A later one may succeed.
    Transient(String),
    /// The `FailureCode`, and the message.
    Final(&'static str, String),
}

/// A failure of the archive or of the cluster.
impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged(why) | Error::Refused(_, why) => Self::Final("ArchiveUnusable", why),
            other => Self::Transient(other.to_string()),
        }
    }
}

/// A failure in the client's bucket.
impl From<location::Error> for Stop {
    fn from(error: location::Error) -> Self {
        error.for_client().map_or_else(|| Self::Transient(error.to_string()), |(code, why)| Self::Final(code, why))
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
struct TrackedTransfer {
    order: Transfer,
    state: Arc<Mutex<TransferState>>,
    attempt: JoinSet<Result<(), Stop>>,
    not_before: Instant,
}

/// The transfers of one session of the archiver.
pub(super) struct Transfers {
    archive: Archive,
    cluster: Records,
    options: ArchiveOptions,
    /// By their IDs.
    transfers: BTreeMap<String, TrackedTransfer>,
}

impl dynamo_archiver::Transfers for Transfers {
    fn are_idle(&self) -> bool {
        self.transfers.values().all(|transfer| transfer.attempt.is_empty())
    }

    fn states(&mut self) -> Vec<(String, TransferState)> {
        for transfer in self.transfers.values_mut() {
            transfer.reap(&self.options);
        }
        let states = self.transfers.values().map(|transfer| (&transfer.order, transfer.state.lock().clone()));
        states.filter(|(order, state)| order.state != *state).map(|(order, state)| (order.id.clone(), state)).collect()
    }

    fn follow(&mut self, orders: &Orders, contents: &Contents) {
        let Some(transfers) = &orders.transfers else { return };
        self.transfers.retain(|id, _| transfers.iter().any(|order| order.id == *id));
        for order in transfers {
            let new = || TrackedTransfer {
                order: order.clone(),
                state: Arc::new(Mutex::new(order.state.clone())),
                attempt: JoinSet::new(),
                not_before: Instant::now(),
            };
            self.transfers.entry(order.id.clone()).or_insert_with(new).order.state = order.state.clone();
        }
        self.start_attempts(orders, contents);
    }
}

impl Transfers {
    pub fn new(archive: Archive, cluster: Records, options: ArchiveOptions) -> Self {
        Self { archive, cluster, options, transfers: BTreeMap::new() }
    }

    /// One export and one import run at a time.
    fn start_attempts(&mut self, orders: &Orders, contents: &Contents) {
        let running = || self.transfers.values().filter(|transfer| !transfer.attempt.is_empty());
        let mut export_runs = running().any(|transfer| transfer.order.is_export());
        let mut import_runs = running().any(|transfer| !transfer.order.is_export());
        for transfer in self.transfers.values_mut() {
            let kind_runs = if transfer.order.is_export() { &mut export_runs } else { &mut import_runs };
            let has_ended = transfer.state.lock().outcome.is_some();
            if *kind_runs || has_ended || Instant::now() < transfer.not_before {
                continue;
            }
            let job = Job {
                order: transfer.order.clone(),
                state: transfer.state.clone(),
                archive: self.archive.clone(),
                cluster: self.cluster.clone(),
                s3: self.options.s3.clone(),
            };
            match transfer.order.work.clone() {
                Work::Export(export) => {
                    let Some(plan) = export::Plan::find(contents, orders, transfer.order.table_id, export).transpose()
                    else {
                        continue;
                    };
                    transfer.attempt.spawn(async move { Box::pin(plan?.run(&job)).await });
                }
                Work::Import(import) => {
                    let Some(table) = orders.tables.iter().find(|table| table.id == transfer.order.table_id) else {
                        continue;
                    };
                    let table = DynamoDbTable {
                        name: table.name.clone(),
                        id: table.id,
                        definition: table.template.clone(),
                        ..DynamoDbTable::default()
                    };
                    transfer.attempt.spawn(import::run(job, import, table));
                }
            }
            *kind_runs = true;
        }
    }
}

impl TrackedTransfer {
    /// Takes the result of the attempt, if it has ended.
    fn reap(&mut self, options: &ArchiveOptions) {
        let Some(joined) = self.attempt.try_join_next() else { return };
        // A panic fails only this transfer. Otherwise one bad object would end the archiver after each start.
        let result = joined.unwrap_or_else(|panic| Err(Stop::Final("InternalServerError", panic.to_string())));
        let news = match &result {
            Ok(()) => format!("has ended, with {}", counted(self.state.lock().errors, "bad record")),
            Err(Stop::Transient(why)) => format!("waits, and will go on: {why}"),
            Err(Stop::Final(_, why)) => format!("has failed: {why}"),
        };
        let kind = if self.order.is_export() { "export" } else { "import" };
        (options.log)(format!("the {kind} {} of the table {} {news}", self.order.id, self.order.table));

        self.state.lock().outcome = match result {
            Ok(()) => Some(TransferOutcome::Finished),
            Err(Stop::Transient(_)) => None,
            Err(Stop::Final(code, why)) => Some(TransferOutcome::Failed(code.to_owned(), why)),
        };
        self.not_before = Instant::now() + JOB_RETRY;
    }
}
