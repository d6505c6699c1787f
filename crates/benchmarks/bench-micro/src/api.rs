//! Calls of the DynamoDB API, from their signed request to their response, through three [`Replicas`].

use std::{future::ready, ops::Range, time::Duration};

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Api, Backend, BoxFuture, Call, CallEnvironment, Operation, Rights,
    attempt::{ATTEMPT_HEADER, CallAttempt, INVOCATION_HEADER},
    signature::{Secret, Service, Signed},
};
use dynamo_item::{Error, Request, Response, WallClock};
use dynamo_ring::PartitionCount;
use dynamo_table_layer::{DatabaseError, backend::Feature, streams::StreamLimits};
use futures_util::FutureExt;
use http::request::Parts;
use parking_lot::Mutex;

use crate::{
    parts::VALUE_BYTES,
    replicas::{self, Replicas, START_US},
};

const TABLE: &str = r#""TableName":"table""#;

/// A request as an SDK sends it.
pub type SignedCall = (Parts, Bytes);

/// The API of the first replica, with one table.
pub struct Table {
    /// Where the items are.
    pub replicas: Mutex<Replicas>,
    api: Api,
    secret: Secret,
    rights: Rights,
    extra: Extra,
}

fn list(elements: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(elements).join(","))
}

/// What a table has besides its items.
#[derive(Clone, Copy)]
pub enum Extra {
    /// Nothing.
    None,
    /// A sort key. All items then have one partition key.
    SortKey,
    /// A stream. Each write is logged, as it is for an index or for recovery. Nothing delivers the log here.
    Stream,
}

impl Table {
    /// Creates a table with this many items of 1 KiB.
    pub fn with_items(items: u64, extra: Extra) -> Table {
        let table = Table {
            replicas: Mutex::default(),
            api: Api::default(),
            secret: Secret::new("secret".into()),
            rights: Rights::all(),
            extra,
        };
        let keys: &[_] = if let Extra::SortKey = extra { &[("g", "HASH"), ("p", "RANGE")] } else { &[("p", "HASH")] };
        let schema =
            list(keys.iter().map(|(name, kind)| format!(r#"{{"AttributeName":"{name}","KeyType":"{kind}"}}"#)));
        let types = list(keys.iter().map(|(name, _)| format!(r#"{{"AttributeName":"{name}","AttributeType":"S"}}"#)));
        let mut definition =
            format!(r#"{TABLE},"BillingMode":"PAY_PER_REQUEST","KeySchema":{schema},"AttributeDefinitions":{types}"#);
        if let Extra::Stream = extra {
            definition += r#","StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_AND_OLD_IMAGES"}"#;
        }
        table.call(&table.signed("CreateTable", &definition));
        for number in 0..items {
            table.call(&table.put_item(number, 'a'));
        }
        table.replicas.lock().wait(1_500_000);
        table
    }

    fn key(&self, number: u64) -> String {
        let group = if let Extra::SortKey = self.extra { r#""g":{"S":"all"},"# } else { "" };
        format!(r#"{group}"p":{{"S":"session:{number:016x}"}}"#)
    }

    /// An item whose value repeats this letter.
    fn item(&self, number: u64, letter: char) -> String {
        format!(r#""Item":{{{},"v":{{"S":"{}"}}}}"#, self.key(number), letter.to_string().repeat(VALUE_BYTES))
    }

    /// A `PutItem` whose value repeats this letter.
    pub fn put_item(&self, number: u64, letter: char) -> SignedCall {
        self.signed("PutItem", &format!("{TABLE},{}", self.item(number, letter)))
    }

    /// An `UpdateItem` that adds 1 to the attribute `n`.
    pub fn update_item(&self, number: u64) -> SignedCall {
        let update = r#""UpdateExpression":"ADD n :one","ExpressionAttributeValues":{":one":{"N":"1"}}"#;
        self.signed("UpdateItem", &format!(r#"{TABLE},"Key":{{{}}},{update}"#, self.key(number)))
    }

    /// A `DeleteItem`.
    pub fn delete_item(&self, number: u64) -> SignedCall {
        self.signed("DeleteItem", &format!(r#"{TABLE},"Key":{{{}}}"#, self.key(number)))
    }

    /// A `BatchWriteItem` that puts these items.
    pub fn batch_write(&self, numbers: Range<u64>, letter: char) -> SignedCall {
        let puts = list(numbers.map(|number| format!(r#"{{"PutRequest":{{{}}}}}"#, self.item(number, letter))));
        self.signed("BatchWriteItem", &format!(r#""RequestItems":{{"table":{puts}}}"#))
    }

    /// A `TransactWriteItems` that puts these items. It has a token, as the SDKs send it.
    pub fn transact_write(&self, numbers: Range<u64>, letter: char) -> SignedCall {
        let token = numbers.start;
        let puts = list(numbers.map(|number| format!(r#"{{"Put":{{{TABLE},{}}}}}"#, self.item(number, letter))));
        self.signed("TransactWriteItems", &format!(r#""ClientRequestToken":"t{token}","TransactItems":{puts}"#))
    }

    /// A consistent `Query` of all items of a table with a sort key.
    pub fn query(&self) -> SignedCall {
        let condition = r#""KeyConditionExpression":"g = :g","ExpressionAttributeValues":{":g":{"S":"all"}}"#;
        self.signed("Query", &format!(r#"{TABLE},"ConsistentRead":true,{condition}"#))
    }

    /// A consistent `GetItem`.
    pub fn get_item(&self, number: u64) -> SignedCall {
        self.signed("GetItem", &format!(r#"{TABLE},"ConsistentRead":true,"Key":{{{}}}"#, self.key(number)))
    }

    /// A `Scan` of the whole table.
    pub fn scan(&self, is_consistent: bool) -> SignedCall {
        self.signed("Scan", &format!(r#"{TABLE},"ConsistentRead":{is_consistent}"#))
    }

    fn signed(&self, operation: &str, fields: &str) -> SignedCall {
        let target = format!("DynamoDB_20120810.{operation}");
        let body = format!("{{{fields}}}");
        let headers = self.secret.sign("key", "host", &target, body.as_bytes(), Duration::from_micros(START_US));
        let request = http::Request::post("/").header(&INVOCATION_HEADER, "call").header(&ATTEMPT_HEADER, "attempt=1");
        let request = request.header("user-agent", "aws-sdk-go-v2/1");
        let request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        request.body(body.into()).expect("the headers are valid").into_parts()
    }

    /// Checks the signature, and returns the response.
    pub fn call(&self, (head, body): &SignedCall) -> Bytes {
        let target = head.headers["x-amz-target"].to_str().expect("it is text");
        let operation = Operation::from_target(target).expect("the API has it");
        let signed = Signed::parse(head).expect("it is signed");
        signed.verify(Service::DynamoDb, head, body, &self.secret, START_US / 1000).expect("with this secret");

        let attempt = CallAttempt::of(operation, &head.headers, &signed, "key", body);
        let setting = &CallEnvironment { attempt, ..CallEnvironment::of_region(signed.region()) };
        let call = Call { operation, body: body.clone(), rights: &self.rights, meter: None, setting };
        self.api.call(self, call).now_or_never().expect("nothing waits").result.expect("all replicas are up")
    }
}

impl Backend for Table {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(ready(self.replicas.lock().request(request)))
    }

    fn activate(&self, _: Feature) -> BoxFuture<'_, Result<(), DatabaseError>> {
        Box::pin(ready(Ok(())))
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        Box::pin(ready(Ok(true)))
    }

    fn partitions(&self) -> PartitionCount {
        replicas::partitions()
    }

    fn losses(&self) -> u64 {
        0
    }

    fn awaits_acceptance(&self) -> bool {
        false
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.replicas.lock().wait(ms * 1000) })
    }

    fn now_ms(&self) -> u64 {
        self.replicas.lock().now / 1000
    }

    fn wall_clock(&self) -> WallClock {
        WallClock::certain(START_US + self.replicas.lock().now)
    }

    fn is_full(&self, _: u16) -> bool {
        false
    }

    fn stream_limits(&self) -> StreamLimits {
        StreamLimits::default()
    }

    fn random(&self) -> u64 {
        self.replicas.lock().requests
    }
}
