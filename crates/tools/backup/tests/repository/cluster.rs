//! A cluster in memory that keeps the contract of `records.proto`.

use std::{collections::BTreeMap, collections::HashMap, ops::Bound, ops::Range};

use async_trait::async_trait;
use bytes::Bytes;
use dynamo_backup::Cluster;
use dynamo_client::{Code, Error, Stored};
use dynamo_dynamodb_server::portable::with_keys;
use dynamo_wire::{KNOWN_MAX, fingerprint, v1::*};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The values by dataset, key and sort key. The name of a DynamoDB table begins with `@`.
pub type Content = BTreeMap<(String, Bytes, Bytes), Vec<Bytes>>;

pub struct Memory(pub Mutex<State>);

#[derive(Default)]
pub struct State {
    pub description: DescribeDatasetsResponse,
    /// By partition and cursor.
    records: BTreeMap<(u32, Bytes), (String, Record)>,
    pub page_bytes: usize,
    pub partial: bool,
    /// Pages of buckets name these.
    pub missing_nodes: Vec<String>,
    pub writes: u64,
    /// The records that scans have returned.
    pub scanned: u64,
    /// No scan gets a response.
    pub is_frozen: bool,
    /// The partition of each scan so far.
    pub asked: Vec<u32>,
    /// Scans and stores so far.
    pub calls: u64,
    pub fails_from: Option<u64>,
    /// A dataset that is deleted just before the call with this number.
    pub deletes_at: Option<(u64, &'static str)>,
}

pub fn bucket(name: &str) -> Bucket {
    Bucket { name: name.to_owned(), mode: BucketMode::Siblings.into(), r: 2, w: 2, strict: false }
}

pub fn table(name: &str, key: &str) -> DynamoDbTable {
    DynamoDbTable {
        name: name.to_owned(),
        id: 0,
        regions: Vec::new(),
        definition: with_keys(&[(key.into(), "S".into())]).unwrap(),
    }
}

fn name_of(dataset: &Dataset) -> String {
    format!("{}{}", if dataset.bucket().is_some() { "" } else { "@" }, dataset.name())
}

impl Memory {
    pub fn new(name: &str, partitions: u32) -> Self {
        let description = DescribeDatasetsResponse {
            cluster: name.to_owned(),
            partitions,
            replicas: 3,
            key_bytes_max: 2048,
            value_bytes_max: 1 << 20,
            ..DescribeDatasetsResponse::default()
        };
        Self(Mutex::new(State { description, page_bytes: 100, ..State::default() }))
    }

    /// The cluster "shop" with the bucket "carts".
    pub fn shop(partitions: u32, keys: u32) -> Self {
        let cluster = Self::new("shop", partitions);
        cluster.add(bucket("carts"));
        cluster.fill("carts", 0..keys, "first");
        cluster
    }

    pub fn add(&self, dataset: impl Into<Dataset>) -> CreateDatasetResponse {
        let mut dataset = dataset.into();
        let mut state = self.0.lock();
        if let Some(found) = state.description.datasets.iter().find(|own| name_of(own) == name_of(&dataset)) {
            return CreateDatasetResponse { dataset: Some(found.clone()), created: false };
        }
        if let Some(dataset::Kind::DynamodbTable(table)) = &mut dataset.kind {
            table.id = rand::random();
        }
        state.description.datasets.push(dataset.clone());
        CreateDatasetResponse { dataset: Some(dataset), created: true }
    }

    /// No values delete the key.
    pub fn set(&self, dataset: &str, key: impl Into<Bytes>, values: Vec<Bytes>) {
        self.0.lock().set(dataset, Record { key: key.into(), values, ..Record::default() });
    }

    pub fn fill(&self, dataset: &str, keys: Range<u32>, value: &str) {
        keys.for_each(|key| self.set(dataset, format!("key-{key}"), vec![format!("{value}-{key}").into()]));
    }

    pub fn erase(&self, dataset: &str, keys: Range<u32>) {
        keys.for_each(|key| self.set(dataset, format!("key-{key}"), Vec::new()));
    }

    pub fn content(&self) -> Content {
        let state = self.0.lock();
        state.records.values().cloned().map(|(name, own)| ((name, own.key, own.sort_key), own.values)).collect()
    }
}

impl State {
    /// The order of buckets mixes them, and depends on the number of partitions.
    fn place(&self, dataset: &str, record: &Record) -> (u32, Bytes) {
        let partitions = self.description.partitions;
        let partition = dynamo_item::partition_of(partitions.try_into().unwrap(), &record.key);
        if self.description.datasets.iter().any(|own| own.is_table() && name_of(own) == dataset) {
            let key = dynamo_item::Key { partition_key: record.key.clone(), sort_key: record.sort_key.clone() };
            return (partition.into(), dynamo_item::cursor::cursor_of(&key));
        }
        let hash = xxh3_64_with_seed(&record.key, partitions.into()).to_be_bytes();
        (partition.into(), [&hash[..], dataset.as_bytes(), b"/", &record.sort_key].concat().into())
    }

    pub fn set(&mut self, dataset: &str, record: Record) {
        let place = self.place(dataset, &record);
        if record.values.is_empty() {
            self.records.remove(&place);
        } else {
            self.records.insert(place, (dataset.to_owned(), Record { context: Bytes::new(), ..record }));
        }
    }

    pub fn remove(&mut self, dataset: &str) {
        self.description.datasets.retain(|own| name_of(own) != dataset);
        self.records.retain(|_, (own, _)| own != dataset);
    }

    fn begin_call(&mut self, datasets: &[Dataset]) -> Result<(), Error> {
        self.calls += 1;
        if let Some((_, dataset)) = self.deletes_at.filter(|(call, _)| *call == self.calls) {
            self.remove(dataset);
        }
        if self.fails_from.is_some_and(|call| self.calls >= call) {
            return Err(Error::new(Code::Unreachable, "no node answers"));
        }
        let exist = datasets.iter().all(|dataset| self.description.datasets.contains(dataset));
        if exist { Ok(()) } else { Err(Error::new(Code::UnknownBucket, "no such bucket")) }
    }
}

fn context_of(record: &Record) -> Bytes {
    record.compute_digest(0).to_string().into()
}

#[async_trait]
impl Cluster for Memory {
    async fn describe(&self, _: Coverage) -> Result<DescribeDatasetsResponse, Error> {
        Ok(self.0.lock().description.clone())
    }

    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Error> {
        Ok(self.add(dataset))
    }

    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Error> {
        let ScanRequest { datasets, partition, after, until, known, .. } = request;
        self.0.lock().asked.push(partition);
        if self.0.lock().is_frozen {
            std::future::pending::<()>().await;
        }
        let mut state = self.0.lock();
        state.begin_call(&datasets)?;
        assert!(datasets.len() == 1 || (datasets.len() > 1 && !datasets.iter().any(Dataset::is_table)));
        assert!(known.len() <= KNOWN_MAX && partition < state.description.partitions);
        let names = Vec::from_iter(datasets.iter().map(name_of));
        let mut unchanged = vec![0; known.len().div_ceil(8)];
        let known: HashMap<u64, usize> = known.into_iter().zip(0..).collect();
        let end = if until.is_empty() { (partition + 1, Bytes::new()) } else { (partition, until.clone()) };
        let range = (Bound::Excluded((partition, after)), Bound::Included(end));
        let mut page = ScanResponse { partial: state.partial, ..ScanResponse::default() };
        let mut read = 0;
        let mut sent = 0;
        for ((_, cursor), (name, record)) in state.records.range(range) {
            let Some(dataset) = names.iter().position(|own| own == name) else { continue };
            let record =
                Record { dataset: dataset as u32, digest: record.compute_digest(request.seed), ..record.clone() };
            read += record.bytes();
            if let Some(index) = known.get(&fingerprint(datasets[dataset].name(), record.digest)) {
                unchanged[index / 8] |= 1 << (index % 8);
            } else if request.without_values {
                page.records.push(Record { context: context_of(&record), values: Vec::new(), ..record });
            } else {
                sent += record.bytes();
                page.records.push(record);
            }
            if (sent >= state.page_bytes || read >= 8 * state.page_bytes) && *cursor != until {
                page.next = cursor.clone();
                break;
            }
        }
        if !datasets[0].is_table() {
            page.missing_nodes = state.missing_nodes.clone();
        }
        state.scanned += page.records.len() as u64;
        Ok(ScanResponse { unchanged: unchanged.into(), ..page })
    }

    async fn store(
        &self,
        dataset: &Dataset,
        records: Vec<Record>,
        keep_existing: bool,
    ) -> Result<Vec<Result<Stored, Error>>, Error> {
        let name = name_of(dataset);
        let mut state = self.0.lock();
        state.begin_call(std::slice::from_ref(dataset))?;
        let results = records.into_iter().map(|record| {
            if record.values.iter().any(|value| value.len() as u64 > state.description.value_bytes_max) {
                return Err(Error::new(Code::InvalidArgument, "too large"));
            }
            match state.records.get(&state.place(&name, &record)) {
                Some(_) if keep_existing => return Ok(Stored::Kept),
                // Tables have no contexts.
                Some((_, present)) if !dataset.is_table() => assert_eq!(record.context, context_of(present)),
                _ => {}
            }
            state.writes += 1;
            state.set(&name, record);
            Ok(Stored::Written)
        });
        Ok(results.collect())
    }
}
