//! Calls of the DynamoDB API, from their signed request to their response, through three [`Replicas`].

use std::{future::ready, time::Duration};

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Api, Backend, BoxFuture, Call, CallEnvironment, Operation, Rights,
    attempt::{ATTEMPT_HEADER, CallAttempt, INVOCATION_HEADER},
    signature::{Secret, Signed},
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

/// A request as an SDK sends it.
pub type SignedCall = (Parts, Bytes);

/// The API of the first replica, with one table.
pub struct Table {
    /// Where the items are.
    pub replicas: Mutex<Replicas>,
    api: Api,
    secret: Secret,
    rights: Rights,
}

fn key(number: u64) -> String {
    format!(r#""p":{{"S":"session:{number:016x}"}}"#)
}

impl Table {
    /// Creates a table with this many items of 1 KiB.
    pub fn with_items(items: u64) -> Table {
        let table = Table {
            replicas: Mutex::default(),
            api: Api::default(),
            secret: Secret::new("secret".into()),
            rights: Rights::all(),
        };
        let definition = r#""BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"p","KeyType":"HASH"}],
            "AttributeDefinitions":[{"AttributeName":"p","AttributeType":"S"}]"#;
        table.call(&table.signed("CreateTable", definition));
        for number in 0..items {
            table.call(&table.put_item(number, 'a'));
        }
        table.replicas.lock().wait(1_500_000);
        table
    }

    /// A `PutItem` whose value repeats this letter.
    pub fn put_item(&self, number: u64, letter: char) -> SignedCall {
        let value = letter.to_string().repeat(VALUE_BYTES);
        self.signed("PutItem", &format!(r#""Item":{{{},"v":{{"S":"{value}"}}}}"#, key(number)))
    }

    /// A consistent `GetItem`.
    pub fn get_item(&self, number: u64) -> SignedCall {
        self.signed("GetItem", &format!(r#""ConsistentRead":true,"Key":{{{}}}"#, key(number)))
    }

    /// A `Scan` of the whole table.
    pub fn scan(&self, is_consistent: bool) -> SignedCall {
        self.signed("Scan", &format!(r#""ConsistentRead":{is_consistent}"#))
    }

    fn signed(&self, operation: &str, fields: &str) -> SignedCall {
        let target = format!("DynamoDB_20120810.{operation}");
        let body = format!(r#"{{"TableName":"table",{fields}}}"#);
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
        signed.verify(head, body, &self.secret, START_US / 1000).expect("with this secret");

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
