//! Writes the records of a `Store` call with ordinary requests, many at a time.
//!
//! Records of one partition go in groups. A bucket's group shares the read that comes before each write, and the items
//! of a DynamoDB table share one write. A record for which that fails goes on its own.

use std::{collections::HashSet, sync::Arc, time::Duration};

use dynamo_admission::{Access, Cost, Intent, Kind as Work};
use dynamo_bucket_requests::{ClientRequest, ClientResponse, Refused};
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_item::{Action, Condition, Error, Key, Mutation, Request, Response, TableId, partition_of};
use dynamo_scan::{Restore, RestoreStep, Stored, Vacancy, place_of};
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
    sync::Semaphore,
    time::{Instant, timeout},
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
/// Clients may write meanwhile, so an older answer is not used.
const SHARED_READ_TIME: Duration = Duration::from_millis(500);

type StoreResult = Result<Stored, Refused>;

/// Limits the records that all calls together have in flight. Further ones wait.
pub(super) struct Window {
    places: Semaphore,
    size: usize,
}

impl Window {
    /// More would be faster still, but a client's write waits behind them.
    const PLACES: usize = 1024;
    /// A larger record takes several places.
    const PLACE_BYTES: usize = 4 << 10;

    /// Leaves most of the node's requests to its other clients.
    pub fn new(limits: &LimitsConfig) -> Self {
        let size = (limits.inflight / 4).clamp(1, Self::PLACES);
        Self { places: Semaphore::new(size), size }
    }

    fn places_for(&self, record: &Record) -> usize {
        record.bytes().div_ceil(Self::PLACE_BYTES).clamp(1, self.size)
    }

    /// Divides sorted records into groups. Each takes a quarter of the places at most, or is one record.
    fn groups(&self, placed: Vec<Placed>) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for one in placed {
            let places = self.places_for(&one.record);
            match groups.last_mut() {
                Some(last) if last.partition == one.partition && last.places + places <= self.size / 4 => {
                    last.places += places;
                    last.records.push(one);
                }
                _ => groups.push(Group { partition: one.partition, places, records: vec![one] }),
            }
        }
        groups
    }
}

struct Placed {
    /// Its place in the call.
    number: usize,
    partition: u16,
    /// Where the replicas of a bucket store it.
    stored_as: Option<RecordKey>,
    record: Record,
}

struct Group {
    partition: u16,
    places: usize,
    records: Vec<Placed>,
}

/// Where the records of a call go.
enum Target {
    Bucket(Permit, Arc<str>),
    Table(Permit, Arc<str>),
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
            Kind::Bucket(bucket) => match self.find_bucket(&bucket.name).await?.table {
                true => Target::Table(permit.clone(), bucket.name.into()),
                false => Target::Bucket(permit.clone(), bucket.name.into()),
            },
            Kind::DynamodbTable(table) => {
                Target::DynamoDb(TableId(table.id), self.open_table(&table, Access::Write).await?)
            }
        };
        let until = Instant::now() + CALL_TIME;
        let groups = self.window.groups(self.in_order(&target, records)?);
        let stored = join_all(
            groups.into_iter().map(|group| self.store_group((permit, &name), &target, group, keep_existing, until)),
        );
        let mut results: Vec<_> = stored.await.into_iter().flatten().collect();
        results.sort_unstable_by_key(|(number, _)| *number);
        let written = results.iter().filter(|(_, result)| *result == Ok(Stored::Written));
        self.metrics.stored.increment(written.count() as u64);
        Ok(StoreResponse { results: results.into_iter().map(|(_, result)| result_to_wire(result)).collect() })
    }

    fn in_order(&self, to: &Target, records: Vec<Record>) -> Result<Vec<Placed>, Refused> {
        let node = NodeHost::new(&self.node);
        let partitions = self.node.cluster.view().ring().partitions();
        let bucket = if let Target::Bucket(_, name) = to { Some(self.node.buckets.get(name)?) } else { None };
        let place = |(number, record): (usize, Record)| {
            let stored_as = bucket.as_ref().and_then(|bucket| place_of(bucket, &record.key, &node));
            Placed { number, partition: partition_of(partitions, &record.key), stored_as, record }
        };
        let mut placed: Vec<_> = records.into_iter().enumerate().map(place).collect();
        placed.sort_by(|one, other| (one.partition, &one.stored_as).cmp(&(other.partition, &other.stored_as)));
        Ok(placed)
    }

    /// Each group takes a turn, as a batch of the same caller would.
    async fn store_group(
        &self,
        (permit, name): (&Permit, &str),
        to: &Target,
        group: Group,
        keep: bool,
        until: Instant,
    ) -> Vec<(usize, StoreResult)> {
        let _places = self.window.places.acquire_many(group.places as u32).await;
        let numbers: Vec<_> = group.records.iter().map(|placed| placed.number).collect();
        let cost = Cost::of(group.records.len(), 0, group.records.iter().map(|placed| placed.record.bytes()).sum());
        let turn =
            front::admit(&self.node, permit.principal(), Intent { cost, ..Intent::new("store", Work::Bulk, name) });
        let turn = turn.await.map_err(Refused::from);
        let shared = match (turn.as_ref().map_err(Refused::clone).and(self.check_serving()), to) {
            (Err(refused), _) => Err(refused),
            _ if Instant::now() > until => Err(overloaded()),
            (_, Target::Bucket(..)) => Ok(self.find_vacant(&group).await),
            (_, Target::DynamoDb(table, format)) => self.store_items(*table, format, &group, keep).await,
            (_, Target::Table(..)) => Ok(Vec::new()),
        };
        let store = |(at, Placed { record, .. })| {
            let shared = shared.as_ref().map(|shared| shared.get(at) == Some(&true)).map_err(Refused::clone);
            async move { self.store_record(to, record, keep, shared?).await }
        };
        let results = join_all(group.records.into_iter().enumerate().map(store)).await;
        self.node.scans.note_store();
        numbers.into_iter().zip(results).collect()
    }

    /// For each record, whether its key is vacant. Empty if the replicas were not asked.
    async fn find_vacant(&self, group: &Group) -> Vec<bool> {
        let keys: Option<Vec<_>> = group.records.iter().map(|placed| placed.stored_as.clone()).collect();
        let keys = keys.filter(|keys| keys.len() >= SHARED_READ_MIN);
        let Some((vacancy, requests)) = keys.and_then(|keys| Vacancy::new(&keys, &NodeHost::new(&self.node))) else {
            return Vec::new();
        };
        let responses = join_all(requests.into_iter().map(|(to, request)| self.ask(to, request)));
        timeout(SHARED_READ_TIME, responses).await.map_or(Vec::new(), |responses| vacancy.vacant(&responses))
    }

    /// Writes the items at once. Returns for each whether it was written, or nothing if they have to go one by one.
    async fn store_items(
        &self,
        table: TableId,
        format: &ItemFormat,
        group: &Group,
        keep: bool,
    ) -> Result<Vec<bool>, Refused> {
        let writes = group.records.iter().map(|placed| item_write(format, &placed.record, keep).ok());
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

    /// `shared` tells whether the step of the record's group has succeeded for it.
    async fn store_record(&self, to: &Target, record: Record, keep: bool, shared: bool) -> StoreResult {
        match to {
            Target::Bucket(permit, bucket) => self.store_in_bucket(permit, bucket, record, keep, shared).await,
            Target::Table(permit, bucket) => self.store_in_table(permit, bucket, record, keep).await,
            Target::DynamoDb(..) if shared => Ok(Stored::Written),
            Target::DynamoDb(table, format) => self.store_item(*table, format, record, keep).await,
        }
    }

    async fn store_in_bucket(
        &self,
        permit: &Permit,
        bucket: &str,
        record: Record,
        keep: bool,
        is_vacant: bool,
    ) -> StoreResult {
        let mut restore = Restore::new(bucket, record, keep, &NodeHost::new(&self.node))?;
        let mut response = is_vacant.then(Restore::nothing_found);
        loop {
            response = match restore.step(response) {
                RestoreStep::Request(request) => Some(requests::call(&self.node, permit.clone(), request).await),
                RestoreStep::Done(stored) => return stored,
            };
        }
    }

    async fn store_in_table(&self, permit: &Permit, bucket: &str, record: Record, keep: bool) -> StoreResult {
        check_one_value(&record)?;
        let Record { key, sort_key, values, .. } = record;
        if !sort_key.is_empty() {
            return Err(invalid("the record has a sort key, and a bucket has none", "store it in a DynamoDB table"));
        }
        if values.is_empty() && !keep {
            // A bucket that is being deleted takes only plain deletes.
            let delete = DeleteRequest { bucket: bucket.to_owned(), key, ..DeleteRequest::default() };
            return requests::call(&self.node, permit.clone(), ClientRequest::Delete(delete))
                .await
                .map(|_| Stored::Written);
        }
        let change = Some(values.first().cloned().map_or(Change::Delete(true), Change::Put));
        let condition = keep.then_some(write_request::Condition::IfAbsent(true));
        let write = WriteRequest { bucket: bucket.to_owned(), key: key.clone(), change, condition };
        if requests::write(&self.node, permit.clone(), write).await?.applied {
            return Ok(Stored::Written);
        }
        let get = ClientRequest::Get(GetRequest { bucket: bucket.to_owned(), key, r: 0 });
        Ok(match requests::call(&self.node, permit.clone(), get).await? {
            ClientResponse::Get(found) if found.values == values => Stored::Equal,
            _ => Stored::Kept,
        })
    }

    async fn store_item(&self, table: TableId, format: &ItemFormat, record: Record, keep: bool) -> StoreResult {
        let (key, mutation) = item_write(format, &record, keep)?;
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

fn item_write(format: &ItemFormat, record: &Record, keep: bool) -> Result<(Key, Mutation), Refused> {
    check_one_value(record)?;
    let key = Key { partition_key: record.key.clone(), sort_key: record.sort_key.clone() };
    let mutation = match record.values.first() {
        Some(value) => format.put(&key, value.clone(), keep).map_err(api_refusal)?,
        None => Mutation::Delete(if keep { Condition::Absent } else { Condition::Always }),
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
    let passing = |refused: Refused| match refused.code {
        ErrorCode::UnknownBucket => Refused::new(ErrorCode::NotReady, refused.message),
        _ => refused,
    };
    store_response::Result { kept: result == Ok(Stored::Kept), failure: result.err().map(passing).map(failure) }
}
