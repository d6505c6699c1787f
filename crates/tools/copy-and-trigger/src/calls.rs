//! Calls that are harmless if they are made twice. They wait through throttling, outages and expired keys.

use std::rc::Rc;

use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use crate::{
    Error, Result, Rule,
    description::{item_bytes, list, take_list},
    host::{Host, HttpResponse, LocalBoxFuture, Server},
};

/// After this time, a write without a response has usually arrived or is lost for good.
pub const LOST_WRITE_MS: u64 = 5000;
/// The most items of a `BatchWriteItem`.
pub const BATCH_ITEMS: usize = 25;
/// As JSON they take much more, and a request has at most 16 MiB.
const BATCH_BYTES: usize = 1 << 20;
const PAUSE_MIN_MS: u64 = 20;
const PAUSE_MAX_MS: u64 = 2000;
/// A shorter wait is not worth a note.
const SILENT_MS: u64 = 1000;

/// The JSON of a response, which may be an error of the API. `server` names its sender in messages.
pub fn parse(operation: Operation, response: &HttpResponse, server: &str) -> Result<Value> {
    let status = response.status;
    let is_success = (200..300).contains(&status);
    let body = response.body.trim_ascii();
    if is_success && body.is_empty() && matches!(operation, Operation::TagResource | Operation::UntagResource) {
        return Ok(json!({}));
    }
    let response: Value = serde_json::from_slice(body).unwrap_or_default();
    let is_of_api = response.is_object() && response.get("error").is_none();
    if is_of_api && (response["__type"].is_string() || is_success && has_content(operation, &response)) {
        return Ok(response);
    }
    let is_cut_short = is_of_api || response.is_null() && matches!(body, [] | [b'{', ..]);
    Err(match status {
        429 | 500.. => Error::Unavailable(format!("{server} answers with the status {status}")),
        _ if is_success && is_cut_short => Error::Unavailable(format!("{server} gives an incomplete answer")),
        _ => Error::Usage(format!("{server} is no DynamoDB API: check the endpoint")),
    })
}

/// Without its content, a response would look like the end of a table or a shard, or like missing items.
fn has_content(operation: Operation, response: &Value) -> bool {
    let has = |member: &str| !response[member].is_null();
    match operation {
        Operation::Scan | Operation::Query => has("Items") || has("Count"),
        Operation::BatchGetItem => has("Responses"),
        Operation::DescribeTable => has("Table"),
        Operation::DescribeTimeToLive => has("TimeToLiveDescription"),
        Operation::DescribeContinuousBackups => has("ContinuousBackupsDescription"),
        Operation::DescribeStream => has("StreamDescription"),
        Operation::GetShardIterator => has("ShardIterator"),
        Operation::GetRecords => has("Records"),
        _ => true,
    }
}

/// Turns a response that is an error of the API into [`Error::Api`].
pub fn success(response: Value) -> Result<Value> {
    let Some(kind) = response["__type"].as_str() else { return Ok(response) };
    let name = kind.rsplit('#').next().unwrap_or(kind);
    let message = response["message"].as_str().or(response["Message"].as_str()).unwrap_or(name);
    Err(Error::Api { name: name.to_owned(), message: message.to_owned() })
}

/// A client of one server.
pub struct Client {
    /// Its process.
    pub host: Rc<dyn Host>,
    /// The server.
    pub server: Box<dyn Server>,
    /// How long it repeats a call without progress.
    pub timeout_ms: u64,
    /// Hears why it waits.
    pub on_wait: Box<dyn Fn(&str)>,
}

impl Client {
    pub(crate) async fn attempt(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        let response = self.server.send(operation, parameters).await?;
        if !self.host.keeps(Rule::EmptyAnswerFails) && response.body.is_empty() {
            return Ok(json!({}));
        }
        success(parse(operation, &response, "the server")?)
    }

    /// Makes a call, and repeats it while that may help.
    pub fn call<'a>(&'a self, operation: Operation, parameters: &'a Value) -> LocalBoxFuture<'a, Result<Value>> {
        Box::pin(self.repeat(operation, parameters, &|| {}))
    }

    /// `on_unsure` hears of each attempt that may still take effect.
    async fn repeat(&self, operation: Operation, parameters: &Value, on_unsure: &dyn Fn()) -> Result<Value> {
        let mut backoff = Backoff::new(self);
        loop {
            let error = match self.attempt(operation, parameters).await {
                Err(error) if error.is_transient() || error.is_expired() && self.server.can_renew() => error,
                ended => return ended,
            };
            if error.is_unsure() {
                on_unsure();
            }
            let least_ms = match operation {
                // Otherwise the lost attempt could overwrite what the caller writes next.
                Operation::BatchWriteItem if error.is_unsure() && self.host.keeps(Rule::LostWriteIsAwaited) => {
                    LOST_WRITE_MS
                }
                Operation::GetRecords => crate::stream::PAGE_PAUSE_MS,
                _ => 0,
            };
            backoff.pause(error, least_ms).await?;
        }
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
        assert!(requests.len() <= BATCH_ITEMS);
        let attempt = async |left: &mut Vec<Value>| {
            let mut bytes = 0;
            let fits = |request: &&Value| {
                let has_room = bytes < BATCH_BYTES;
                bytes += item_bytes(&request["PutRequest"]["Item"]);
                has_room
            };
            let count = left.iter().take_while(fits).count();
            call["RequestItems"][table] = left.drain(..count).collect();
            let on_unsure = || list(&call["RequestItems"][table]).for_each(on_lost);
            let mut response = self.repeat(Operation::BatchWriteItem, &call, &on_unsure).await;
            left.extend(match &mut response {
                Ok(reply) => take_list(&mut reply["UnprocessedItems"][table]),
                Err(_) => take_list(&mut call["RequestItems"][table]),
            });
            response.map(drop)
        };
        self.until_processed(requests, attempt).await
    }

    /// Repeats a batch with what it has left unprocessed.
    pub(crate) async fn until_processed(
        &self,
        left: &mut Vec<Value>,
        mut attempt: impl AsyncFnMut(&mut Vec<Value>) -> Result<()>,
    ) -> Result<()> {
        let mut backoff = Backoff::new(self);
        while !left.is_empty() {
            let before = left.len();
            attempt(left).await?;
            if left.len() < before {
                backoff.since_ms = self.host.now_ms();
            }
            if !left.is_empty() {
                let why = "items stay unprocessed: the table is throttled, or partly away";
                backoff.pause(Error::Unavailable(why.to_owned()), 0).await?;
            }
        }
        Ok(())
    }
}

/// The growing pauses of one wait for a server.
pub(crate) struct Backoff<'a> {
    client: &'a Client,
    /// When the wait began, or last made progress.
    since_ms: u64,
    pause_ms: u64,
}

impl<'a> Backoff<'a> {
    pub fn new(client: &'a Client) -> Self {
        Self { client, since_ms: client.host.now_ms(), pause_ms: PAUSE_MIN_MS }
    }

    /// Pauses because of an error. Returns that error when the client's timeout is over.
    pub async fn pause(&mut self, error: Error, least_ms: u64) -> Result<()> {
        let Client { host, timeout_ms, on_wait, .. } = self.client;
        let waited_ms = host.now_ms() - self.since_ms;
        if waited_ms > *timeout_ms {
            return Err(error);
        }
        if waited_ms >= SILENT_MS {
            on_wait(&error.to_string());
        }
        host.sleep(least_ms.max(self.pause_ms / 2 + host.random() % self.pause_ms)).await;
        self.pause_ms = PAUSE_MAX_MS.min(2 * self.pause_ms);
        Ok(())
    }
}

/// The request of a `BatchWriteItem` that puts an item. Unlike `json!`, it does not copy the item.
pub fn put_request(item: Value) -> Value {
    let mut request = json!({});
    request["PutRequest"]["Item"] = item;
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(operation: Operation, status: u16, body: &'static str) -> Result<Value> {
        success(parse(operation, &HttpResponse { status, body: body.into() }, "it")?)
    }

    #[test]
    fn only_the_calls_about_tags_succeed_without_content() {
        assert_eq!(read(Operation::TagResource, 200, ""), Ok(json!({})));
        assert_eq!(read(Operation::UntagResource, 200, "\n"), Ok(json!({})));
        for operation in [Operation::Scan, Operation::BatchGetItem, Operation::GetRecords, Operation::GetShardIterator]
        {
            for body in ["", "{}", r#"{"Records": [{"#] {
                assert!(read(operation, 200, body).unwrap_err().is_transient(), "{operation:?} {body}");
            }
        }
        assert!(read(Operation::BatchWriteItem, 200, "").unwrap_err().is_unsure());
        assert!(!read(Operation::TagResource, 404, "").unwrap_err().is_transient());
        assert!(!read(Operation::Scan, 200, "<html>").unwrap_err().is_transient());
    }

    #[test]
    fn a_conflict_between_regions_is_repeated() {
        let error = read(Operation::BatchWriteItem, 400, r#"{"__type": "a#ReplicatedWriteConflictException"}"#);
        assert!(error.is_err_and(|error| error.is_transient() && !error.is_unsure()));
    }
}
