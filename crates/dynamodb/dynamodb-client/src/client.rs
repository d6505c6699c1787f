//! A client for calls that are harmless if they are made twice. It waits through throttling, outages and expired keys.

use std::rc::Rc;

use dynamo_dynamodb_server::Operation;
use futures_util::TryFutureExt;
use serde_json::{Value, json};

use crate::{
    DynamoDb, Error, Result, Rule,
    host::{Host, LocalBoxFuture, Transport},
    json::{item_bytes, list, take_list},
    response,
    retry::{self, Backoff, RetryContext, RetryMode},
};

/// The most items of a `BatchWriteItem`.
pub const BATCH_ITEMS: usize = 25;
/// As JSON they take much more, and a request has at most 16 MiB.
const BATCH_BYTES: usize = 1 << 20;

/// A client of one server.
pub struct Client {
    /// What the client needs of the process in which it runs.
    pub host: Rc<dyn Host>,
    /// The way to the server.
    pub transport: Box<dyn Transport>,
    /// How long it repeats a call without progress.
    pub timeout_ms: u64,
    /// Gets the cause of a long wait.
    pub on_wait: Box<dyn Fn(&str)>,
}

impl DynamoDb for Client {
    type Error = Error;

    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        self.repeat(operation, parameters, &|| {}).await
    }
}

impl RetryContext for Client {
    fn now_ms(&self) -> u64 {
        self.host.now_ms()
    }

    fn sleep(&self, ms: u64) -> impl Future<Output = ()> {
        self.host.sleep(ms)
    }

    fn random(&self) -> u64 {
        self.host.random()
    }

    fn timeout_ms(&self) -> u64 {
        self.timeout_ms
    }

    fn on_wait(&self, why: &str) {
        (self.on_wait)(why);
    }
}

impl Client {
    /// Makes a call once.
    pub(crate) async fn attempt(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        let response = self.transport.send(operation, parameters).await?;
        if !self.host.keeps(Rule::EmptyResponseFails) && response.body.is_empty() {
            return Ok(json!({}));
        }
        response::success(response::parse(operation, &response, "the server")?)
    }

    /// Calls `on_unsure` after each attempt that may still take effect. The future is boxed, so that those of its many
    /// callers stay small.
    fn repeat<'a>(
        &'a self,
        operation: Operation,
        parameters: &'a Value,
        on_unsure: &'a dyn Fn(),
    ) -> LocalBoxFuture<'a, Result<Value>> {
        let mode = RetryMode::Idempotent {
            can_renew: self.transport.can_renew(),
            awaits_lost_write: operation == Operation::BatchWriteItem && self.host.keeps(Rule::LostWriteIsAwaited),
        };
        let attempt = move || {
            self.attempt(operation, parameters).inspect_err(move |error| {
                if error.is_unsure() {
                    on_unsure();
                }
            })
        };
        Box::pin(retry::repeat(self, mode, operation, attempt))
    }

    /// Makes up to [`BATCH_ITEMS`] requests of a `BatchWriteItem`. `call` has its further parameters. After a failure,
    /// `requests` has those that may not be done. `on_lost` gets the requests of each attempt that may still arrive.
    pub async fn write(
        &self,
        table: &str,
        requests: &mut Vec<Value>,
        mut call: Value,
        on_lost: &dyn Fn(&Value),
    ) -> Result<()> {
        assert!(requests.len() <= BATCH_ITEMS, "the API refuses a larger batch");
        let attempt = async |left: &mut Vec<Value>| {
            let count = fitting_requests(left);
            call["RequestItems"][table] = left.drain(..count).collect();
            let on_unsure = || list(&call["RequestItems"][table]).for_each(on_lost);
            let result = self.repeat(Operation::BatchWriteItem, &call, &on_unsure).await;
            match result {
                Ok(mut response) => {
                    left.extend(take_list(&mut response["UnprocessedItems"][table]));
                    Ok(())
                }
                Err(error) => {
                    left.extend(take_list(&mut call["RequestItems"][table]));
                    Err(error)
                }
            }
        };
        self.until_processed(requests, attempt).await
    }

    /// Repeats a batch with what it has left unprocessed.
    pub async fn until_processed(
        &self,
        left: &mut Vec<Value>,
        mut attempt: impl AsyncFnMut(&mut Vec<Value>) -> Result<()>,
    ) -> Result<()> {
        let mut backoff = Backoff::new(self);
        while !left.is_empty() {
            let before = left.len();
            attempt(left).await?;
            if left.len() < before {
                backoff.on_progress();
            }
            if !left.is_empty() {
                let why = "items stay unprocessed: the table is throttled, or partly away";
                backoff.pause(Error::Unavailable(why.to_owned()), 0).await?;
            }
        }
        Ok(())
    }
}

/// How many of the first requests go into one call. That is at least one, however large it is.
fn fitting_requests(requests: &[Value]) -> usize {
    let mut bytes = 0;
    for (count, request) in requests.iter().enumerate() {
        if bytes >= BATCH_BYTES {
            return count;
        }
        bytes += item_bytes(&request["PutRequest"]["Item"]);
    }
    requests.len()
}
