//! Exports and imports a table through the DynamoDB API, so within the rights and limits of an access key.

use std::{
    sync::{
        Arc, Once,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use dynamo_client::Stored;
use dynamo_dynamodb_client::{
    DynamoDb,
    retry::{RetryContext, RetryMode},
    types::{DescribeTable, GetItem, Scan, TableDescription},
};
use dynamo_dynamodb_http::{Api, CallError, now_ms};
use dynamo_dynamodb_server::{
    ApiError, Operation,
    portable::{self, ItemFormat, settings},
};
use dynamo_import_export::{
    Name,
    definitions::TableDefinition,
    item_format,
    store::{Store, StoreResults},
};
use dynamo_terminal::{failure::Failure, progress::Progress};
use dynamo_wire::v1::{
    Coverage, CreateDatasetResponse, Dataset, DescribeDatasetsResponse, DynamoDbTable, Record, ScanRequest,
    ScanResponse,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::create;

/// The segments of a Scan, which stand in for the partitions.
const SEGMENTS: u32 = 16;
/// For each batch of an import.
const PUTS_AT_ONCE: usize = 8;

/// A client that waits through limits and outages. Clones share their progress.
#[derive(Clone)]
pub struct ApiStore {
    api: Api,
    timeout: Duration,
    progress: Progress,
    /// When the server has last given any call a final answer.
    last_progress_ms: Arc<AtomicU64>,
}

impl DynamoDb for ApiStore {
    type Error = CallError;

    /// The call has to be harmless if it is made twice.
    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, CallError> {
        // A later line of an import may have the key of a lost write.
        let mode = RetryMode::Idempotent { can_renew: false, awaits_lost_write: operation == Operation::PutItem };
        let result = self.api.repeat(self, mode, operation, parameters).await;
        if !result.as_ref().is_err_and(|CallError(error)| error.is_transient()) {
            self.last_progress_ms.store(now_ms(), Ordering::Relaxed);
        }
        result
    }
}

impl RetryContext for ApiStore {
    fn now_ms(&self) -> u64 {
        self.api.now_ms()
    }

    async fn sleep(&self, ms: u64) {
        self.api.sleep(ms).await;
    }

    fn random(&self) -> u64 {
        self.api.random()
    }

    fn timeout_ms(&self) -> u64 {
        self.timeout.as_millis() as u64
    }

    fn last_progress_ms(&self) -> u64 {
        self.last_progress_ms.load(Ordering::Relaxed)
    }

    fn on_wait(&self, why: &str) {
        self.progress.waiting(why);
    }
}

impl ApiStore {
    /// A call fails after `timeout` in which no call has got a final response.
    pub fn new(api: Api, timeout: Duration, progress: &Progress) -> Self {
        Self { api, timeout, progress: progress.clone(), last_progress_ms: Arc::default() }
    }

    async fn dataset(&self, mut table: TableDescription) -> Result<Dataset, Failure> {
        self.api.add_ttl_and_tags(&mut table).await?;
        self.api.add_policy(&mut table).await?;
        let settings = settings::read(table.name(), &table.to_json(), &mut Vec::new()).map_err(Failure::usage)?;
        let definition = portable::definition_in(&settings).map_err(unreadable)?;
        Ok(DynamoDbTable { name: table.name().to_owned(), id: id_of(&table), definition, regions: Vec::new() }.into())
    }

    /// The outer error concerns all items.
    async fn put(
        &self,
        table: &Keyed<'_>,
        record: Record,
        keep_existing: bool,
    ) -> Result<Result<Stored, Failure>, Failure> {
        let mut line = Vec::new();
        table.format.to_json(&record.values[0], &mut line).map_err(unreadable)?;
        let mut put: Value = serde_json::from_slice(&line).expect("it was written as JSON");
        put["TableName"] = table.name.into();
        if keep_existing {
            put["Expected"] = json!({ &table.keys[0]: { "Exists": false } });
        }
        loop {
            match self.call(Operation::PutItem, &put).await {
                Ok(_) => return Ok(Ok(Stored::Written)),
                Err(error) if error.is("ValidationException") => return Ok(Err(error.into())),
                Err(error) if error.is("ConditionalCheckFailedException") => {
                    if let Some(stored) = self.compare(table, &put["Item"], &record).await? {
                        return Ok(Ok(stored));
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Whether an item that exists is the record. `None` if it was deleted meanwhile.
    async fn compare(&self, table: &Keyed<'_>, item: &Value, record: &Record) -> Result<Option<Stored>, Failure> {
        static NOTED: Once = Once::new();
        let key: Value = table.keys.iter().map(|name| (name, item[name].clone())).collect();
        let get = GetItem { table_name: table.name.to_owned(), key, consistent_read: true };
        let found = match self.send(&get).await {
            Err(error) if error.is("AccessDeniedException") => {
                NOTED.call_once(|| {
                    self.progress.note("note: the access key may not read, so each existing item counts as different")
                });
                return Ok(Some(Stored::Kept));
            }
            response => response?,
        };
        let found = found.map(|item| table.record(&item)).transpose()?;
        Ok(found.map(|found| if found.values == record.values { Stored::Written } else { Stored::Kept }))
    }
}

#[async_trait]
impl Store for ApiStore {
    async fn describe(&self, name: &Name, _: Coverage) -> Result<DescribeDatasetsResponse, Failure> {
        let datasets = match self.api.find_table(&DescribeTable::new(name.parts().1)).await? {
            Some(table) => vec![self.dataset(table).await?],
            None => Vec::new(),
        };
        let cluster = self.api.urls().next().map(|url| url.authority().to_owned()).unwrap_or_default();
        Ok(DescribeDatasetsResponse { cluster, partitions: SEGMENTS, datasets, ..Default::default() })
    }

    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Failure> {
        let mut given = definition_of(&dataset);
        settings::rename_in_policy(&mut given, dataset.name());
        let table = TableDefinition::of(&given, Some(dataset.name()), &mut Vec::new()).map_err(Failure::usage)?;
        create::create(&self.api, &table).await?;
        let dataset = self.dataset(self.api.describe_table(&table.name).await?).await?;
        Ok(CreateDatasetResponse { dataset: Some(dataset), created: true })
    }

    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Failure> {
        let table = Keyed::of(&request.datasets[0])?;
        let mut scan = Scan::segment(table.name, request.partition as usize, SEGMENTS as usize);
        if !request.after.is_empty() {
            let damaged = |_| Failure::usage("the saved position is damaged");
            scan.exclusive_start_key = Some(serde_json::from_slice(&request.after).map_err(damaged)?);
        }
        let page = self.send(&scan).await?;
        let mut records = page.items.iter().map(|item| table.record(item)).collect::<Result<Vec<_>, _>>()?;
        records.retain(|record| record.key.starts_with(&request.prefix));
        let next = page.last_evaluated_key.as_ref().map(Value::to_string).unwrap_or_default();

        Ok(ScanResponse { records, next: next.into(), ..ScanResponse::default() })
    }

    async fn store(&self, dataset: &Dataset, records: Vec<Record>, keep_existing: bool) -> StoreResults {
        let table = Keyed::of(dataset)?;
        stream::iter(records)
            .map(|record| self.put(&table, record, keep_existing))
            .buffered(PUTS_AT_ONCE)
            .try_collect()
            .await
    }

    async fn confirm(&self, dataset: &Dataset) -> Result<(), Failure> {
        let found = self.describe_table(dataset.name()).await?;
        if dataset.dynamodb_table().is_some_and(|table| table.id == id_of(&found)) {
            return Ok(());
        }
        Err(Failure::usage(format!("the table {} was deleted, and another one has its name", dataset.name())))
    }
}

/// A table's name and key.
struct Keyed<'a> {
    name: &'a str,
    keys: Vec<String>,
    format: ItemFormat,
}

impl<'a> Keyed<'a> {
    fn of(dataset: &'a Dataset) -> Result<Self, Failure> {
        let format = item_format(dataset)?.expect("the API has only tables");
        let table = TableDescription::from_json(definition_of(dataset)).map_err(CallError)?;
        Ok(Self { name: dataset.name(), keys: table.key_names(), format })
    }

    fn record(&self, item: &Value) -> Result<Record, Failure> {
        let (key, value) = self.format.from_json(format!("{{\"Item\":{item}}}").as_bytes()).map_err(unreadable)?;
        Ok(Record { key: key.partition_key, sort_key: key.sort_key, values: vec![value], ..Record::default() })
    }
}

fn definition_of(dataset: &Dataset) -> Value {
    dataset.dynamodb_table().and_then(|table| table.definition.parse().ok()).unwrap_or_default()
}

fn id_of(table: &TableDescription) -> u64 {
    xxh3_64(table.table_id.as_bytes())
}

fn unreadable(error: ApiError) -> Failure {
    Failure::usage(format!("this command can't read the table: {}. Use a newer `dynamo`", error.message()))
}
