//! Writes the records of a `Store` call with ordinary requests, many at a time.
//!
//! Records of one partition go in groups. A bucket's group shares the read that comes before each write, and the items
//! of a DynamoDB table share one write. A record for which that fails goes on its own.

use std::{collections::HashSet, sync::Arc, time::Duration};

use dynamo_admission::{Cost, Direction, Intent, Kind as Work};
use dynamo_bucket_requests::{ClientRequest, ClientResponse, Refused};
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_item::{Action, Condition, Error, Key, Mutation, Request, Response, TableId, partition_of};
use dynamo_scan::{Restore, RestoreStep, Stored, Vacancy, record_key_of};
use dynamo_store::RecordKey;
use dynamo_table_layer::transactions::request_past_locks;
use dynamo_wire::v1::{
    Dataset, DeleteRequest, ErrorCode, GetRequest, Record, StoreRequest, StoreResponse, WriteRequest,
    dataset::Kind,
    store_response,
    write_request::{self, Change},
};
use futures_util::future::join_all;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, sleep, timeout},
};

use super::{
    NodeRecords,
    datasets::{api_refusal, unknown_kind},
    invalid, overloaded,
};
use crate::{
    config::LimitsConfig,
    front::{self, Permit},
    requests::{self, NodeHost, reply::failure, table_refusal},
};

/// The most records in a call.
pub(super) const RECORDS_MAX: usize = 1000;
/// Records that have not begun after this time are refused, so that the caller gets a response before it gives up.
const CALL_TIME: Duration = Duration::from_secs(30);
/// A bucket's group with fewer records is not worth a request to each replica.
const SHARED_READ_MIN: usize = 8;
/// Clients may write meanwhile, so an older response is not used.
const SHARED_READ_TIME: Duration = Duration::from_millis(500);

type StoreResult = Result<Stored, Refused>;

/// Limits the records that all calls together have in flight. Further ones wait.
pub(super) struct Window {
    permits: Semaphore,
    size: usize,
}

impl Window {
    /// More would be faster still, but a client's write waits behind them.
    const PERMITS_MAX: usize = 1024;
    /// A larger record takes several permits.
    const PERMIT_BYTES: usize = 4 << 10;
    /// While a node is strained, one window of records passes in this time. At full speed a restore would fill that
    /// node's write buffers, and the writes of clients would wait for a merge.
    const STRAINED_PAUSE: Duration = Duration::from_secs(2);
    /// A pause ends this soon after the strain.
    const STRAINED_POLL: Duration = Duration::from_millis(50);

    /// Leaves most of the node's requests to its other clients.
    pub fn new(limits: &LimitsConfig) -> Self {
        let size = (limits.inflight / 4).clamp(1, Self::PERMITS_MAX);
        Self { permits: Semaphore::new(size), size }
    }

    /// Waits for a group's turn.
    async fn enter(&self, permits: usize, must_slow_down: impl Fn() -> bool) -> SemaphorePermit<'_> {
        let permits = self.permits.acquire_many(permits as u32).await.expect("nothing closes the semaphore");
        let until = Instant::now() + Self::STRAINED_PAUSE;
        while must_slow_down() && Instant::now() < until {
            sleep(Self::STRAINED_POLL).await;
        }
        permits
    }

    fn permits_for(&self, record: &Record) -> usize {
        record.bytes().div_ceil(Self::PERMIT_BYTES).clamp(1, self.size)
    }

    /// Divides sorted records into groups. Each takes a quarter of the permits at most, or is one record.
    fn groups(&self, located: Vec<Located>) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for located_record in located {
            let permits = self.permits_for(&located_record.record);
            match groups.last_mut() {
                Some(last) if last.partition == located_record.partition && last.permits + permits <= self.size / 4 => {
                    last.permits += permits;
                    last.records.push(located_record);
                }
                _ => groups.push(Group { partition: located_record.partition, permits, records: vec![located_record] }),
            }
        }
        groups
    }
}

/// A record, and where it goes.
struct Located {
    /// Its index in the call.
    index: usize,
    partition: u16,
    /// Where the replicas of a bucket store it.
    stored_as: Option<RecordKey>,
    record: Record,
}

/// Records of one partition that are stored together.
struct Group {
    partition: u16,
    permits: usize,
    records: Vec<Located>,
}

/// What all groups of one call share.
struct StoreCall<'a> {
    permit: &'a Permit,
    dataset: &'a str,
    target: Target,
    keep_existing: bool,
    /// No group begins after this time.
    deadline: Instant,
}

/// Where the records of a call go.
enum Target {
    Bucket(Arc<str>),
    /// A bucket of the mode `table`.
    Table(Arc<str>),
    DynamoDb(TableId, ItemFormat),
}

impl NodeRecords {
    /// Writes records. Each has a result of its own.
    pub async fn store(&self, permit: &Permit, request: StoreRequest) -> Result<StoreResponse, Refused> {
        let StoreRequest { dataset, records, keep_existing } = request;
        let name = dataset.as_ref().map_or("", Dataset::name).to_owned();
        permit.note_bulk(&name);
        self.check_serving()?;
        check_batch(&records)?;
        let target = match dataset.and_then(|dataset| dataset.kind).ok_or_else(unknown_kind)? {
            Kind::Bucket(bucket) => {
                let is_table = self.find_bucket(&bucket.name).await?.table;
                let name = bucket.name.into();
                if is_table { Target::Table(name) } else { Target::Bucket(name) }
            }
            Kind::DynamodbTable(table) => {
                Target::DynamoDb(TableId(table.id), self.open_table(&table, Direction::Write).await?)
            }
        };

        let call = StoreCall { permit, dataset: &name, target, keep_existing, deadline: Instant::now() + CALL_TIME };
        let groups = self.window.groups(self.locate_and_sort(&call.target, records)?);
        let results_by_group = join_all(groups.into_iter().map(|group| self.store_group(&call, group))).await;

        // The caller gets the results in the order of its records.
        let mut results: Vec<_> = results_by_group.into_iter().flatten().collect();
        results.sort_unstable_by_key(|(index, _)| *index);
        let written = results.iter().filter(|(_, result)| *result == Ok(Stored::Written));
        self.metrics.stored.increment(written.count() as u64);
        Ok(StoreResponse { results: results.into_iter().map(|(_, result)| result_to_wire(result)).collect() })
    }

    fn locate_and_sort(&self, to: &Target, records: Vec<Record>) -> Result<Vec<Located>, Refused> {
        let node = NodeHost::new(&self.node);
        let partitions = self.node.cluster.view().ring().partitions();
        let bucket = if let Target::Bucket(name) = to { Some(self.node.buckets.get(name)?) } else { None };
        let locate = |(index, record): (usize, Record)| {
            let stored_as = bucket.as_ref().and_then(|bucket| record_key_of(bucket, &record.key, &node));
            Located { index, partition: partition_of(partitions, &record.key), stored_as, record }
        };
        let mut located: Vec<_> = records.into_iter().enumerate().map(locate).collect();
        located.sort_by(|one, other| (one.partition, &one.stored_as).cmp(&(other.partition, &other.stored_as)));
        Ok(located)
    }

    /// Returns the result of each record, with its index in the call.
    async fn store_group(&self, call: &StoreCall<'_>, group: Group) -> Vec<(usize, StoreResult)> {
        // A group that is too late is refused at once.
        let must_slow_down = || self.membership.strained().is_some() && Instant::now() < call.deadline;
        let _permits = self.window.enter(group.permits, must_slow_down).await;
        let indexes: Vec<_> = group.records.iter().map(|located| located.index).collect();

        // Each group is admitted, as a batch of the same caller would be. It keeps its permit until all its records are
        // done.
        let bytes = group.records.iter().map(|located| located.record.bytes()).sum();
        let cost = Cost::of(group.records.len(), 0, bytes);
        let intent = Intent { cost, ..Intent::new("store", Work::Bulk, call.dataset) };
        let admitted = front::admit(&self.node, call.permit.principal(), intent).await.map_err(Refused::from);
        let shared_step = match &admitted {
            Ok(_) => self.run_shared_step(call, &group).await,
            Err(refused) => Err(refused.clone()),
        };

        let results = match shared_step {
            Ok(succeeded) => {
                let records = group.records.into_iter().map(|located| located.record).enumerate();
                let store = |(at, record)| self.store_record(call, record, succeeded.get(at) == Some(&true));
                join_all(records.map(store)).await
            }
            Err(refused) => vec![Err(refused); indexes.len()],
        };
        assert_eq!(results.len(), indexes.len(), "each record has one result");
        self.node.scans.note_store();
        indexes.into_iter().zip(results).collect()
    }

    /// Does what the records of a group can share. Returns for each whether that has succeeded, or nothing.
    async fn run_shared_step(&self, call: &StoreCall<'_>, group: &Group) -> Result<Vec<bool>, Refused> {
        self.check_serving()?;
        if Instant::now() > call.deadline {
            return Err(overloaded());
        }
        match &call.target {
            Target::Bucket(_) => Ok(self.find_vacant(group).await),
            Target::Table(_) => Ok(Vec::new()),
            Target::DynamoDb(table, format) => self.store_items(*table, format, group, call.keep_existing).await,
        }
    }

    /// For each record, whether its key is vacant. Empty if the replicas were not asked.
    async fn find_vacant(&self, group: &Group) -> Vec<bool> {
        let keys: Option<Vec<_>> = group.records.iter().map(|located| located.stored_as.clone()).collect();
        let keys = keys.filter(|keys| keys.len() >= SHARED_READ_MIN);
        let Some((vacancy, requests)) = keys.and_then(|keys| Vacancy::new(&keys, &NodeHost::new(&self.node))) else {
            return Vec::new();
        };
        let responses = join_all(requests.into_iter().map(|(to, request)| self.request_from(to, request)));
        timeout(SHARED_READ_TIME, responses).await.map_or(Vec::new(), |responses| vacancy.vacant(&responses))
    }

    /// Writes the items at once. Returns for each whether it was written, or nothing if they have to go one by one.
    async fn store_items(
        &self,
        table: TableId,
        format: &ItemFormat,
        group: &Group,
        keep_existing: bool,
    ) -> Result<Vec<bool>, Refused> {
        let writes = group.records.iter().map(|located| item_write(format, &located.record, keep_existing).ok());
        let writes: Option<Vec<_>> = writes.collect();
        let Some(writes) = writes.filter(|writes| writes.len() > 1) else {
            return Ok(Vec::new());
        };
        let request =
            Request { partition: group.partition, table, consistent: true, action: Action::WriteMany(writes) };
        match request_past_locks(&*self.dynamodb, request).await {
            Ok(Response::WrittenMany(applied)) => Ok(applied),
            // With their log entries they are too large for one write, or the error concerns only one of them.
            Ok(_) | Err(Error::Invalid | Error::Damaged | Error::NewerFormat) => Ok(Vec::new()),
            Err(error) => Err(table_refusal(error)),
        }
    }

    /// `shared_succeeded` tells whether the shared step of the record's group has succeeded for it.
    async fn store_record(&self, call: &StoreCall<'_>, record: Record, shared_succeeded: bool) -> StoreResult {
        let StoreCall { permit, keep_existing, .. } = *call;
        match &call.target {
            Target::Bucket(bucket) => {
                self.store_in_bucket(permit, bucket, record, keep_existing, shared_succeeded).await
            }
            Target::Table(bucket) => self.store_in_table(permit, bucket, record, keep_existing).await,
            Target::DynamoDb(..) if shared_succeeded => Ok(Stored::Written),
            Target::DynamoDb(table, format) => self.store_item(*table, format, record, keep_existing).await,
        }
    }

    async fn store_in_bucket(
        &self,
        permit: &Permit,
        bucket: &str,
        record: Record,
        keep_existing: bool,
        is_vacant: bool,
    ) -> StoreResult {
        let mut restore = Restore::new(bucket, record, keep_existing, &NodeHost::new(&self.node))?;
        // The group's read has found nothing, so the record needs no read of its own.
        let mut response = is_vacant.then(Restore::nothing_found);
        loop {
            response = match restore.step(response) {
                RestoreStep::Request(request) => Some(requests::call(&self.node, permit.clone(), request).await),
                RestoreStep::Done(stored) => return stored,
            };
        }
    }

    async fn store_in_table(&self, permit: &Permit, bucket: &str, record: Record, keep_existing: bool) -> StoreResult {
        check_one_value(&record)?;
        let Record { key, sort_key, values, .. } = record;
        if !sort_key.is_empty() {
            return Err(invalid("the record has a sort key, and a bucket has none", "store it in a DynamoDB table"));
        }
        if values.is_empty() && !keep_existing {
            // A bucket that is being deleted takes only plain deletes.
            let delete = DeleteRequest { bucket: bucket.to_owned(), key, ..DeleteRequest::default() };
            requests::call(&self.node, permit.clone(), ClientRequest::Delete(delete)).await?;
            return Ok(Stored::Written);
        }

        let change = Some(values.first().cloned().map_or(Change::Delete(true), Change::Put));
        let condition = keep_existing.then_some(write_request::Condition::IfAbsent(true));
        let write = WriteRequest { bucket: bucket.to_owned(), key: key.clone(), change, condition };
        if requests::write(&self.node, permit.clone(), write).await?.applied {
            return Ok(Stored::Written);
        }

        // The key exists. If it has this very value, the record does not count as kept.
        let get = ClientRequest::Get(GetRequest { bucket: bucket.to_owned(), key, r: 0 });
        Ok(match requests::call(&self.node, permit.clone(), get).await? {
            ClientResponse::Get(found) if found.values == values => Stored::Equal,
            _ => Stored::Kept,
        })
    }

    async fn store_item(
        &self,
        table: TableId,
        format: &ItemFormat,
        record: Record,
        keep_existing: bool,
    ) -> StoreResult {
        let (key, mutation) = item_write(format, &record, keep_existing)?;
        let partition = partition_of(self.node.cluster.view().ring().partitions(), &key.partition_key);
        let request = Request { partition, table, consistent: true, action: Action::Write { key, mutation } };
        let response = request_past_locks(&*self.dynamodb, request).await.map_err(table_refusal)?;
        let kept = match record.values.first() {
            Some(value) => ItemFormat::is_kept(response, value).map_err(api_refusal)?,
            None => matches!(response, Response::Written { version: Some(_), .. }),
        };
        Ok(if kept { Stored::Kept } else { Stored::Written })
    }
}

fn check_one_value(record: &Record) -> Result<(), Refused> {
    if record.values.len() <= 1 {
        return Ok(());
    }
    let what = format!("the record has {} values, and a table keeps only one", record.values.len());
    Err(invalid(&what, "store it in a bucket that keeps siblings"))
}

fn item_write(format: &ItemFormat, record: &Record, keep_existing: bool) -> Result<(Key, Mutation), Refused> {
    check_one_value(record)?;
    let key = Key { partition_key: record.key.clone(), sort_key: record.sort_key.clone() };
    let mutation = match record.values.first() {
        Some(value) => format.put(&key, value.clone(), keep_existing).map_err(api_refusal)?,
        None => Mutation::Delete(if keep_existing { Condition::Absent } else { Condition::Always }),
    };
    Ok((key, mutation))
}

fn check_batch(records: &[Record]) -> Result<(), Refused> {
    if records.len() > RECORDS_MAX {
        return Err(invalid(&format!("the call has more than {RECORDS_MAX} records"), "make several calls"));
    }
    let keys: HashSet<_> = records.iter().map(|record| (&record.key[..], &record.sort_key[..])).collect();
    if keys.len() < records.len() {
        return Err(invalid("two records of the call have the same key", "store one after the other"));
    }
    Ok(())
}

fn result_to_wire(result: StoreResult) -> store_response::Result {
    // The dataset existed when the call began. A replica may not have heard of it yet, so the caller should try again.
    // If it was deleted, that call fails as a whole.
    let as_retryable = |refused: Refused| match refused.code {
        ErrorCode::UnknownBucket => Refused::new(ErrorCode::NotReady, refused.message),
        _ => refused,
    };
    store_response::Result { kept: result == Ok(Stored::Kept), failure: result.err().map(as_retryable).map(failure) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn records_wait_for_the_end_of_a_strain_but_a_window_passes_every_two_seconds() {
        let window = Window::new(&LimitsConfig::default());
        for (strained_ms, two_windows_ms) in [(0, 0), (300, 300), (60_000, 4000)] {
            let began = Instant::now();
            let is_strained = || began.elapsed().as_millis() < strained_ms;
            join_all((0..8).map(async |_| drop(window.enter(window.size / 4, is_strained).await))).await;
            assert_eq!(began.elapsed().as_millis(), two_windows_ms);
        }
    }
}
