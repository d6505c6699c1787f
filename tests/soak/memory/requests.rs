//! The data of the test, and the valid requests that make a node hold the most memory.

use std::sync::LazyLock;

use bytes::Bytes;
use dynamo_ring::{PartitionCount, Position};
use dynamo_wire::v1::{
    BatchGetRequest, BatchPutRequest, Bucket, GetRequest, PutRequest, Record, ScanRequest, StatusRequest, StoreRequest,
    admin_client::AdminClient, batch_get_response, batch_put_response, kv_client::KvClient,
    records_client::RecordsClient, session_request::Request,
};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

use super::listeners::{Listeners, Reply, failed};

const MIB: usize = 1 << 20;
/// Their siblings are noise, and control characters.
pub const WIDE_KEYS: [&str; 2] = ["noise", "controls"];
/// The keys with one value of 1 MiB, in each of two buckets. They fill a node's caches.
pub const KEYS: usize = 160;
/// Items of 400 KB: first text, then control characters, then numbers that take 45 times their size as JSON.
pub const ITEMS: usize = 100;
const FIRST_CONTROLS: usize = 50;
const FIRST_NUMBERS: usize = 75;

static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
    let mut noise = vec![0; 40 * MIB];
    StdRng::seed_from_u64(1).fill_bytes(&mut noise);
    noise.into()
});

/// Each number has another value.
pub fn noise(number: usize) -> Bytes {
    NOISE.slice(number % 39 * MIB + number / 39 % MIB..).slice(..MIB)
}

/// They take 23 of the 25 MiB that a node allows, which leaves room for a put that is repeated.
pub fn siblings(key: &str) -> Vec<Bytes> {
    let values = [0..8, 8..16, 16..20, 20..22, 22..23].map(|mib| NOISE.slice(mib.start * MIB..mib.end * MIB));
    values.map(|value| if key == "noise" { value } else { value.iter().map(|byte| byte % 8).collect() }).into()
}

fn key(number: usize) -> Value {
    json!({"k": {"S": (number % ITEMS).to_string()}})
}

pub fn put_item(number: usize) -> String {
    let text = |spell: fn(u8) -> u8| {
        Value::from(String::from_utf8(noise(number)[..400_000].iter().map(|byte| spell(*byte)).collect()).unwrap())
    };
    let value = match number {
        ..FIRST_CONTROLS => format!(r#"{{"S":{}}}"#, text(|byte| b'a' + byte % 26)),
        FIRST_CONTROLS..FIRST_NUMBERS => format!(r#"{{"S":{}}}"#, text(|byte| byte % 8)),
        _ => format!(r#"{{"L":[{}]}}"#, vec![r#"{"N":"1E125"}"#; 100_000].join(",")),
    };
    format!(r#"{{"TableName":"things","Item":{{"k":{{"S":"{number}"}},"v":{value}}}}}"#)
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    HttpGet,
    HttpPut,
    HttpPutBesideSiblings,
    GrpcGet,
    GrpcBatchGet,
    GrpcBatchPut,
    GrpcScan,
    GrpcStore,
    GrpcStatus,
    SessionGets,
    SessionGetsOfTable,
    SessionPuts,
    FailingChecks,
    TransactUpdates,
    TransactGets,
    UpdateWithOldItem,
    BatchGetItem,
    BatchWriteItem,
    BatchSelect,
    Scan,
    GetRecords,
}

/// Each kind, with the number of clients that send it at once.
pub const KINDS: [(Kind, usize); 21] = [
    (Kind::HttpGet, 64),
    (Kind::HttpPut, 64),
    (Kind::HttpPutBesideSiblings, 32),
    (Kind::GrpcGet, 64),
    (Kind::GrpcBatchGet, 8),
    (Kind::GrpcBatchPut, 32),
    (Kind::GrpcScan, 32),
    (Kind::GrpcStore, 16),
    (Kind::GrpcStatus, 64),
    (Kind::SessionGets, 8),
    (Kind::SessionGetsOfTable, 8),
    (Kind::SessionPuts, 8),
    (Kind::FailingChecks, 45),
    (Kind::TransactUpdates, 45),
    (Kind::TransactGets, 16),
    (Kind::UpdateWithOldItem, 64),
    (Kind::BatchGetItem, 32),
    (Kind::BatchWriteItem, 16),
    (Kind::BatchSelect, 4),
    (Kind::Scan, 64),
    (Kind::GetRecords, 64),
];

fn get(bucket: &str, key: impl ToString) -> GetRequest {
    GetRequest { bucket: bucket.into(), key: key.to_string().into(), r: 0 }
}

/// A put to the bucket `last` or `table`, which keep no siblings.
fn put(number: usize) -> PutRequest {
    let bucket = ["last", "table"][number % 2].into();
    let key = (number / 2 % KEYS).to_string().into();
    PutRequest { bucket, key, value: noise(number), ..PutRequest::default() }
}

/// A batch is served if one of its parts is.
fn any_of<'a>(failures: impl Iterator<Item = Option<&'a dynamo_wire::v1::Failure>>) -> Reply {
    let failures: Option<Vec<_>> = Vec::from_iter(failures.map(|failure| failure.map(failed))).into_iter().collect();
    failures.map_or(Ok(String::new()), |failures| Err(failures[0]))
}

impl Kind {
    /// Sends one request. `number` chooses its keys.
    pub async fn send(self, listeners: &Listeners, number: usize) -> Reply {
        let wide = WIDE_KEYS[number % 2];
        let spread = move |at: usize| (number + at) % KEYS;
        let kv = |channel| KvClient::new(channel).max_decoding_message_size(usize::MAX);
        let records = |channel| RecordsClient::new(channel).max_decoding_message_size(usize::MAX);
        match self {
            Self::HttpGet => listeners.http("GET", "default", wide, b"").await,
            Self::HttpPut => listeners.http("PUT", "last", &spread(0).to_string(), &noise(number)).await,
            Self::HttpPutBesideSiblings => listeners.http("PUT", "default", wide, b"small").await,
            Self::GrpcGet => {
                let get = GetRequest { r: 3, ..get("default", wide) };
                listeners.grpc(async |channel| kv(channel).get(get).await).await.map(|_| String::new())
            }
            Self::GrpcBatchGet => {
                let gets = (0..1000).map(|at| get(["last", "table"][number % 2], spread(at))).collect();
                let response =
                    listeners.grpc(async |channel| kv(channel).batch_get(BatchGetRequest { gets }).await).await?;
                any_of(response.results.iter().map(|part| match &part.result {
                    Some(batch_get_response::result::Result::Failure(failure)) => Some(failure),
                    _ => None,
                }))
            }
            Self::GrpcBatchPut => {
                let puts = (number..number + 15).map(put).collect();
                let response =
                    listeners.grpc(async |channel| kv(channel).batch_put(BatchPutRequest { puts }).await).await?;
                any_of(response.results.iter().map(|part| match &part.result {
                    Some(batch_put_response::result::Result::Failure(failure)) => Some(failure),
                    _ => None,
                }))
            }
            Self::GrpcScan => {
                let partition =
                    PartitionCount::try_from(64).unwrap().partition_of(Position::of(wide.as_bytes())).0.into();
                let datasets = vec![Bucket { name: "default".into(), ..Bucket::default() }.into()];
                let scan = ScanRequest { scan: number as u64, datasets, partition, ..ScanRequest::default() };
                listeners.grpc(async |channel| records(channel).scan(scan).await).await.map(|_| String::new())
            }
            Self::GrpcStore => {
                // The key has these values, so the call reads it and writes nothing.
                let record = Record { key: "noise".into(), values: siblings("noise"), ..Record::default() };
                let dataset = Some(Bucket { name: "default".into(), ..Bucket::default() }.into());
                let store = StoreRequest { dataset, records: vec![record], keep_existing: true };
                let response = listeners.grpc(async |channel| records(channel).store(store).await).await?;
                any_of(response.results.iter().map(|part| part.failure.as_ref()))
            }
            Self::GrpcStatus => {
                let status = async |channel| AdminClient::new(channel).status(StatusRequest::default()).await;
                listeners.grpc(status).await.map(|_| String::new())
            }
            Self::SessionGets => {
                let one = |at| if at % 100 == 0 { get("default", wide) } else { get("last", spread(at)) };
                listeners.session((0..500).map(one).map(Request::Get)).await
            }
            Self::SessionGetsOfTable => {
                listeners.session((0..500).map(|at| Request::Get(get("table", spread(at))))).await
            }
            Self::SessionPuts => listeners.session((number..number + 24).map(put).map(Request::Put)).await,
            Self::GetRecords => read_stream(listeners, number).await,
            _ => {
                let (operation, body) = self.call_of_api(number);
                listeners.dynamodb(operation, &body).await
            }
        }
    }

    fn call_of_api(self, number: usize) -> (&'static str, String) {
        let on = |number: usize, mut parameters: Value| {
            parameters["TableName"] = "things".into();
            parameters["Key"] = key(number);
            parameters
        };
        let update = json!({"UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}});
        let transaction = |items: Vec<Value>| json!({ "TransactItems": items });
        let (operation, body) = match self {
            Self::FailingChecks => {
                let mut check = json!({"ConditionExpression": "attribute_not_exists(k)"});
                check["ReturnValuesOnConditionCheckFailure"] = "ALL_OLD".into();
                let checks = (0..ITEMS).map(|at| json!({"ConditionCheck": on(number + at, check.clone())}));
                ("TransactWriteItems", transaction(checks.collect()))
            }
            Self::TransactUpdates => {
                let updates = (0..10).map(|at| json!({"Update": on((number + at) % FIRST_NUMBERS, update.clone())}));
                ("TransactWriteItems", transaction(updates.collect()))
            }
            Self::TransactGets => (
                "TransactGetItems",
                transaction((0..10).map(|at| json!({"Get": on(number + at, json!({}))})).collect()),
            ),
            Self::UpdateWithOldItem => {
                let mut update = on(number, update);
                update["ReturnValues"] = "ALL_OLD".into();
                ("UpdateItem", update)
            }
            Self::BatchGetItem => {
                let keys = Vec::from_iter((number..number + ITEMS).map(key));
                ("BatchGetItem", json!({"RequestItems": {"things": {"Keys": keys, "ConsistentRead": true}}}))
            }
            Self::BatchWriteItem => {
                static BODY: LazyLock<String> = LazyLock::new(|| {
                    let puts = (0..25).map(|at| put_item(at).replacen(r#""TableName":"things","#, "", 1));
                    let puts = Vec::from_iter(puts.map(|put| format!(r#"{{"PutRequest":{put}}}"#))).join(",");
                    format!(r#"{{"RequestItems":{{"things":[{puts}]}}}}"#)
                });
                return ("BatchWriteItem", BODY.clone());
            }
            Self::BatchSelect => {
                let first = number % 4 * 25;
                let select = |at| json!({"Statement": format!("SELECT * FROM things WHERE k = '{at}'")});
                ("BatchExecuteStatement", json!({"Statements": Vec::from_iter((first..first + 25).map(select))}))
            }
            _ => ("Scan", json!({"TableName": "things", "TotalSegments": 16, "Segment": number % 16})),
        };
        (operation, body.to_string())
    }
}

async fn read_stream(listeners: &Listeners, number: usize) -> Reply {
    let quick = Listeners { stalls: false, ..listeners.clone() };
    let call = async |operation, body: Value| {
        quick.streams(operation, &body.to_string()).await.map(|response| response.parse::<Value>().unwrap())
    };
    let arn = call("ListStreams", json!({"TableName": "things"})).await?["Streams"][0]["StreamArn"].take();
    let shards = call("DescribeStream", json!({"StreamArn": arn})).await?["StreamDescription"]["Shards"].take();
    let shards = shards.as_array().filter(|shards| !shards.is_empty()).ok_or("no shards")?;
    let shard = &shards[number % shards.len()]["ShardId"];
    let start = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
    listeners.streams("GetRecords", &call("GetShardIterator", start).await?.to_string()).await
}
