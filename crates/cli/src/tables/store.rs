//! Exports and imports a table through the DynamoDB API, so within the rights and limits of an access key.

use std::{
    sync::{Arc, Once},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use backon::{ExponentialBuilder, Retryable};
use dynamo_client::Stored;
use dynamo_copy_and_trigger::{Error, calls::LOST_WRITE_MS};
use dynamo_dynamodb_server::{
    ApiError, Operation,
    portable::{self, ItemFormat, settings},
};
use dynamo_wire::v1::{
    Coverage, CreateDatasetResponse, Dataset, DescribeDatasetsResponse, DynamoDbTable, Record, ScanRequest,
    ScanResponse,
};
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    api::{Api, CallError},
    create,
    description::{self, Description, list, text},
    find::{self, ApiEndpoint},
};
use crate::{
    exchange::{
        Name,
        definitions::TableDefinition,
        item_format,
        store::{Store, StoreResults, Stores},
    },
    failure::Failure,
    progress::Progress,
    timeout::Timeout,
};

/// The segments of a Scan, which stand in for the partitions.
const SEGMENTS: u32 = 16;
/// For each batch of an import.
const PUTS_AT_ONCE: usize = 8;

/// Takes the API for a table if the user has named it, and else the clients' port.
pub struct Listeners<'a> {
    pub endpoint: &'a ApiEndpoint,
    pub timeout: Timeout,
    pub progress: &'a Progress,
}

#[async_trait(?Send)]
impl Stores for Listeners<'_> {
    async fn open(&self, name: &Name) -> Result<Arc<dyn Store>, Failure> {
        let is_table = matches!(name, Name::Table(_));
        if is_table && let Some(api) = self.endpoint.named_api().await? {
            return Ok(Arc::new(ApiStore::new(api, self.timeout.patience, self.progress)));
        }
        if self.endpoint.is_only_api() {
            return Err(Failure::usage(format!(
                "the DynamoDB API has no {name}: nothing was read or written. Add --table, or give --endpoint"
            )));
        }
        let is_url = self.endpoint.cluster.config()?.wants_tls;
        let client = self.endpoint.cluster.connect().await.map_err(|failure| {
            if is_table || !is_url { failure } else { failure.and("For a DynamoDB table, add --table") }
        })?;
        if is_table {
            find::note_unused_key(find::TO_USE_THE_KEY);
        }
        Ok(Arc::new(self.timeout.records(&client, self.progress)))
    }
}

/// A client that waits through limits and outages. Clones share their progress.
#[derive(Clone)]
pub struct ApiStore {
    api: Api,
    timeout: Duration,
    progress: Progress,
    /// When any call last succeeded. Under a low limit, a single call may be refused for long.
    succeeded: Arc<Mutex<Instant>>,
}

impl ApiStore {
    pub fn new(api: Api, timeout: Duration, progress: &Progress) -> Self {
        Self { api, timeout, progress: progress.clone(), succeeded: Arc::new(Mutex::new(Instant::now())) }
    }

    /// Makes a call that is harmless if it is made twice.
    pub async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, CallError> {
        let began = Instant::now();
        let waited = || began.max(*self.succeeded.lock()).elapsed();
        let pauses = ExponentialBuilder::new()
            .with_min_delay(Duration::from_millis(20))
            .with_max_delay(Duration::from_secs(1))
            .with_jitter()
            .without_max_times();
        let result = (|| self.api.call_once(None, operation, parameters))
            .retry(pauses)
            .when(|CallError(error)| error.is_transient() && waited() < self.timeout)
            .adjust(|CallError(error), pause| match error {
                // Otherwise the lost attempt could overwrite a later line with its key.
                Error::Unavailable(_) if operation == Operation::PutItem => Some(Duration::from_millis(LOST_WRITE_MS)),
                _ => pause,
            })
            .notify(|CallError(error), _| {
                if began.elapsed() >= Duration::from_secs(1) {
                    self.progress.waiting(error)
                }
            })
            .await;
        if !result.as_ref().is_err_and(|CallError(error)| error.is_transient()) {
            *self.succeeded.lock() = Instant::now();
        }
        result
    }

    async fn dataset(&self, mut table: Description) -> Result<Dataset, Failure> {
        description::complete(&self.api, &mut table).await?;
        let settings = settings::read(table.name(), &table.0, &mut Vec::new()).map_err(Failure::usage)?;
        let definition = portable::definition_in(&settings).map_err(unreadable)?;
        Ok(DynamoDbTable { name: table.name().to_owned(), id: id_of(&table.0), definition, regions: Vec::new() }.into())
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
        let response = match self
            .call(Operation::GetItem, &json!({ "TableName": table.name, "Key": key, "ConsistentRead": true }))
            .await
        {
            Err(error) if error.is("AccessDeniedException") => {
                NOTED.call_once(|| {
                    self.progress.note("note: the access key may not read, so each existing item counts as different")
                });
                return Ok(Some(Stored::Kept));
            }
            reply => reply?,
        };
        let found = response.get("Item").map(|item| table.record(item)).transpose()?;
        Ok(found.map(|found| if found.values == record.values { Stored::Written } else { Stored::Kept }))
    }
}

#[async_trait]
impl Store for ApiStore {
    async fn describe(&self, name: &Name, _: Coverage) -> Result<DescribeDatasetsResponse, Failure> {
        let datasets = match description::find(&self.api, name.parts().1).await? {
            Some(table) => vec![self.dataset(table).await?],
            None => Vec::new(),
        };
        let cluster = self.api.urls().next().map(|url| url.authority().to_owned()).unwrap_or_default();
        Ok(DescribeDatasetsResponse { cluster, partitions: SEGMENTS, datasets, ..Default::default() })
    }

    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Failure> {
        let table = TableDefinition::of(&definition_of(&dataset), Some(dataset.name()), &mut Vec::new())
            .map_err(Failure::usage)?;
        create::create(&self.api, &table).await?;
        let dataset = self.dataset(description::of(&self.api, &table.name).await?).await?;
        Ok(CreateDatasetResponse { dataset: Some(dataset), created: true })
    }

    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Failure> {
        let table = Keyed::of(&request.datasets[0])?;
        let mut scan = json!({ "TableName": table.name, "ConsistentRead": true, "TotalSegments": SEGMENTS });
        scan["Segment"] = request.partition.into();
        if !request.after.is_empty() {
            scan["ExclusiveStartKey"] =
                serde_json::from_slice(&request.after).map_err(|_| Failure::usage("the saved position is damaged"))?;
        }
        let page = self.call(Operation::Scan, &scan).await?;
        let mut records = list(&page["Items"]).map(|item| table.record(item)).collect::<Result<Vec<_>, _>>()?;
        records.retain(|record| record.key.starts_with(&request.prefix));
        let next = page.get("LastEvaluatedKey").map(Value::to_string).unwrap_or_default();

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
        let response = self.call(Operation::DescribeTable, &json!({ "TableName": dataset.name() })).await?;
        if dataset.dynamodb_table().is_some_and(|table| table.id == id_of(&response["Table"])) {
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
        Ok(Self { name: dataset.name(), keys: Description(definition_of(dataset)).key_names(), format })
    }

    fn record(&self, item: &Value) -> Result<Record, Failure> {
        let (key, value) = self.format.from_json(format!("{{\"Item\":{item}}}").as_bytes()).map_err(unreadable)?;
        Ok(Record { key: key.partition_key, sort_key: key.sort_key, values: vec![value], ..Record::default() })
    }
}

fn definition_of(dataset: &Dataset) -> Value {
    dataset.dynamodb_table().and_then(|table| table.definition.parse().ok()).unwrap_or_default()
}

fn id_of(description: &Value) -> u64 {
    xxh3_64(text(&description["TableId"]).as_bytes())
}

fn unreadable(error: ApiError) -> Failure {
    Failure::usage(format!("this command can't read the table: {}. Use a newer `dynamo`", error.message()))
}
