//! A model of AWS's habits, in front of the simulated cluster. They come from its documents and from public reports.
//!
//! It throttles, leaves batches unprocessed, shows stale descriptions, and answers with empty bodies. Its streams have
//! long runs of empty pages, children that are listed late, iterators that expire, and records that are trimmed. It
//! knows none of our own parameters.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
};

use dynamo_dynamodb_client::{
    Error, Result,
    host::Host,
    json::{list, text},
};
use dynamo_dynamodb_server::Operation::{self, *};
use serde_json::{Value, json};

use super::stage::Stage;
use crate::{coverage::cover, rng::Rng};

const STALE_MS: u64 = 3000;
const ITERATOR_MS: u64 = 10_000;
/// A reader that has backed off takes this long for an empty page. One that needs more of them goes in circles.
const EMPTY_PAGE_MS: u64 = 2000;
const EMPTY_PAGES_MAX: u64 = 1000;
/// AWS throttles a shard beyond five calls a second.
const CALL_PAUSE_MIN_MS: u64 = 200;
/// AWS never joins shards. So the model gives an empty child to each shard that our cluster has ended without one.
const EMPTY_CHILD: &str = "-empty";

pub struct Aws {
    /// How many of a thousand calls are throttled, and how many get no body.
    throttled: u32,
    empty_bodies: u32,
    /// How many empty pages lie in front of hidden records, and how late a hidden child is listed.
    empty_pages: u32,
    child_delay_ms: u64,
    /// Records and shards are hidden if they appear from this time on, for two seconds.
    pub hides_from_ms: Cell<u64>,
    /// The first records from this time on are trimmed.
    trims_at_ms: Cell<u64>,
    state: RefCell<AwsState>,
}

#[derive(Default)]
struct AwsState {
    iterators: Vec<AwsIterator>,
    /// The empty pages that it has given in front of hidden records.
    hiding_pages: u64,
    /// By stream and shard: from when it is listed.
    listed_ms: BTreeMap<String, u64>,
    /// The ids of the trimmed records.
    trimmed: BTreeSet<String>,
    /// The connections that were refused such records. AWS trims only after a day, which the copy notices by itself.
    refused: BTreeSet<u64>,
    /// By connection, stream and shard.
    last_page_ms: BTreeMap<String, u64>,
    /// The responses since the last change of a table, and those from before it, by call.
    descriptions: BTreeMap<String, Result<Value>>,
    stale: BTreeMap<String, Result<Value>>,
    stale_until_ms: u64,
}

#[derive(Clone)]
struct AwsIterator {
    stream: String,
    shard: String,
    /// The cluster's own. An empty child has none.
    inner: Value,
    is_horizon: bool,
    /// `None` unless it stands in front of hidden records.
    empty_pages_left: Option<u32>,
    issued_ms: u64,
}

fn refusal<T>(name: &str) -> Result<T> {
    Err(Error::Api { name: name.to_owned(), message: name.to_owned() })
}

impl Aws {
    pub fn new(rng: &mut Rng) -> Self {
        Self {
            throttled: *rng.pick(&[0, 20, 150]),
            empty_bodies: *rng.pick(&[0, 0, 20]),
            empty_pages: *rng.pick(&[0, 5, 70, 70, 150]),
            child_delay_ms: *rng.pick(&[0, 0, 2_000, 30_000, 75_000]),
            hides_from_ms: Cell::new(u64::MAX / 2),
            trims_at_ms: Cell::new(if rng.permille(200) { rng.between(8_000, 25_000) } else { u64::MAX }),
            state: RefCell::default(),
        }
    }

    pub fn is_trimmed(&self, record: &Value) -> bool {
        self.state.borrow().trimmed.contains(text(&record["eventID"]))
    }

    /// For how long its empty pages may have held up a reader. An expired iterator makes the reader repeat them.
    pub fn delay_ms(&self) -> u64 {
        self.state.borrow().hiding_pages.min(EMPTY_PAGES_MAX) * EMPTY_PAGE_MS
    }

    /// Whether something is hidden that was made at this time since 1970.
    fn hides(&self, stage: &Stage, made_ms: u64) -> bool {
        let from_ms = self.hides_from_ms.get() + stage.wall_ms() - stage.now_ms();
        (from_ms / 1000 * 1000..from_ms + 2000).contains(&made_ms)
    }

    /// Answers a call as AWS would. Null stands for an empty body.
    pub async fn serve(&self, stage: &Stage, connection: u64, operation: Operation, mut call: Value) -> Result<Value> {
        for own in ["ReturnWatermark", "ReturnCluster", "AllowIndexKeyViolations"] {
            assert!(call[own].take().is_null() || own == "ReturnCluster", "{own} is sent to AWS");
        }
        if stage.permille(self.throttled) {
            return refusal(stage.pick(&["ThrottlingException", "LimitExceededException"]));
        }
        let response = match operation {
            DescribeTable | DescribeTimeToLive | ListTagsOfResource => self.describe(stage, operation, &call).await,
            CreateTable | UpdateTable | UpdateTimeToLive | TagResource | UntagResource => {
                self.change(stage, operation, &call).await
            }
            BatchGetItem | BatchWriteItem => self.batch(stage, operation, call).await,
            DescribeStream => self.describe_stream(stage, text(&call["StreamArn"])).await,
            GetShardIterator => self.iterator(stage, &call).await,
            GetRecords => self.records(stage, connection, &call).await,
            _ => stage.call(operation, &call).await,
        }?;
        let is_empty = matches!(operation, TagResource | UntagResource) || stage.permille(self.empty_bodies);
        Ok(if is_empty { Value::Null } else { response })
    }

    /// For a while after a change, often answers with the description from before it.
    async fn describe(&self, stage: &Stage, operation: Operation, call: &Value) -> Result<Value> {
        let request = format!("{operation:?}{call}");
        let stale_until_ms = self.state.borrow().stale_until_ms;
        if let Some(stale) = self.state.borrow().stale.get(&request)
            && stage.now_ms() < stale_until_ms
            && stage.permille(600)
        {
            cover!("aws.stale");
            return stale.clone();
        }
        let response = stage.call(operation, call).await;
        let mut state = self.state.borrow_mut();
        if state.stale_until_ms == stale_until_ms {
            state.descriptions.insert(request, response.clone());
        }
        response
    }

    async fn change(&self, stage: &Stage, operation: Operation, call: &Value) -> Result<Value> {
        let response = stage.call(operation, call).await?;
        let mut state = self.state.borrow_mut();
        state.stale = std::mem::take(&mut state.descriptions);
        state.stale_until_ms = stage.now_ms() + STALE_MS;
        Ok(response)
    }

    /// A table was changed behind the model's back.
    pub fn forget_descriptions(&self) {
        self.state.borrow_mut().descriptions.clear();
    }

    /// Sometimes leaves the second half of a batch unprocessed.
    async fn batch(&self, stage: &Stage, operation: Operation, mut call: Value) -> Result<Value> {
        fn list_in(part: &mut Value, operation: Operation) -> &mut Value {
            if operation == BatchGetItem { &mut part["Keys"] } else { part }
        }
        let table =
            call["RequestItems"].as_object().and_then(|all| all.keys().next().cloned()).expect("it has a table");
        let requested = list_in(&mut call["RequestItems"][&table], operation).as_array_mut().expect("it has a list");
        let processed = if stage.permille(2 * self.throttled) { requested.len().div_ceil(2) } else { requested.len() };
        let left = requested.split_off(processed);

        let mut response = stage.call(operation, &call).await?;
        let member = if operation == BatchGetItem { "UnprocessedKeys" } else { "UnprocessedItems" };
        let unprocessed = list_in(&mut response[member][&table], operation);
        *unprocessed = list(unprocessed).cloned().chain(left).collect();
        Ok(response)
    }

    /// It calls a stream `DISABLED` only when it lists all shards. A cut by the closed stream relies on that.
    async fn describe_stream(&self, stage: &Stage, stream: &str) -> Result<Value> {
        let mut call = json!({ "StreamArn": stream });
        let mut page = stage.call(DescribeStream, &call).await?["StreamDescription"].take();
        let mut status = page["StreamStatus"].take();
        let mut shards = Vec::from_iter(list(&page["Shards"]).cloned());
        while !page["LastEvaluatedShardId"].is_null() {
            call["ExclusiveStartShardId"] = page["LastEvaluatedShardId"].take();
            page = stage.call(DescribeStream, &call).await?["StreamDescription"].take();
            shards.extend(list(&page["Shards"]).cloned());
        }

        let mut listed = Vec::new();
        for shard in &shards {
            let id = text(&shard["ShardId"]);
            if stage.now_ms() < self.listed_from_ms(stage, stream, shard) {
                cover!("aws.child_late");
                if status == "DISABLED" {
                    status = "DISABLING".into();
                }
                continue;
            }
            let mut shown = shard.clone();
            shown["SequenceNumberRange"]["StartingSequenceNumber"] = "1".into();
            listed.push(shown);
            let is_closed = !shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null();
            if is_closed && shards.iter().all(|child| child["ParentShardId"] != id) {
                listed.push(json!({ "ShardId": format!("{id}{EMPTY_CHILD}"), "ParentShardId": id }));
            }
        }
        Ok(json!({ "StreamDescription": { "StreamStatus": status, "Shards": listed } }))
    }

    /// From when a shard is listed. This is decided when the model first sees it. No child is listed before its parent.
    fn listed_from_ms(&self, stage: &Stage, stream: &str, shard: &Value) -> u64 {
        let id = text(&shard["ShardId"]);
        let made_ms = id.split('-').nth(1).and_then(|ms| ms.parse().ok()).expect("an id has a time");
        let listed_ms = &mut self.state.borrow_mut().listed_ms;
        let parent_ms = listed_ms.get(&format!("{stream}{}", text(&shard["ParentShardId"]))).copied();
        *listed_ms.entry(format!("{stream}{id}")).or_insert_with(|| {
            let Some(parent_ms) = parent_ms else { return 0 };
            let is_late = self.hides(stage, made_ms) && stage.permille(700);
            if is_late { parent_ms.max(stage.now_ms() + self.child_delay_ms) } else { parent_ms }
        })
    }

    /// Registers an iterator. The caller gets its number.
    fn issue(&self, stage: &Stage, iterator: AwsIterator) -> String {
        let iterators = &mut self.state.borrow_mut().iterators;
        iterators.push(AwsIterator { issued_ms: stage.now_ms(), ..iterator });
        (iterators.len() - 1).to_string()
    }

    async fn iterator(&self, stage: &Stage, call: &Value) -> Result<Value> {
        let shard = text(&call["ShardId"]).to_owned();
        let inner = if shard.ends_with(EMPTY_CHILD) {
            Value::Null
        } else {
            stage.call(GetShardIterator, call).await?["ShardIterator"].take()
        };
        let stream = text(&call["StreamArn"]).to_owned();
        let is_horizon = call["ShardIteratorType"] == "TRIM_HORIZON";
        let iterator = AwsIterator { stream, shard, inner, is_horizon, empty_pages_left: None, issued_ms: 0 };
        Ok(json!({ "ShardIterator": self.issue(stage, iterator) }))
    }

    /// Answers `GetRecords`.
    async fn records(&self, stage: &Stage, connection: u64, call: &Value) -> Result<Value> {
        let number: usize = text(&call["ShardIterator"]).parse().expect("the model has issued it");
        let iterator = self.state.borrow().iterators[number].clone();
        let reader = format!("{connection}{}{}", iterator.stream, iterator.shard);
        let before_ms = self.state.borrow_mut().last_page_ms.insert(reader, stage.now_ms());
        assert!(before_ms.is_none_or(|ms| ms + CALL_PAUSE_MIN_MS <= stage.now_ms()), "a shard is read too often");
        if stage.now_ms() > iterator.issued_ms + ITERATOR_MS || stage.permille(2) {
            cover!("aws.iterator_expired");
            if iterator.empty_pages_left.is_some() {
                cover!("aws.empty_pages_repeated");
            }
            return refusal("ExpiredIteratorException");
        }

        let empty_page = |empty_pages_left| {
            let next = self.issue(stage, AwsIterator { empty_pages_left, ..iterator.clone() });
            Ok(json!({ "Records": [], "NextShardIterator": next }))
        };
        if let Some(left @ 1..) = iterator.empty_pages_left {
            self.state.borrow_mut().hiding_pages += 1;
            return empty_page(Some(left - 1));
        }

        // An empty child has no records, and ends only with its stream.
        if iterator.inner.is_null() {
            let stream = stage.call(DescribeStream, &json!({ "StreamArn": iterator.stream, "Limit": 1 })).await?;
            let has_ended = stream["StreamDescription"]["StreamStatus"] == "DISABLED";
            return if has_ended { Ok(json!({ "Records": [] })) } else { empty_page(None) };
        }

        let mut page = stage.call(GetRecords, &json!({ "ShardIterator": iterator.inner })).await?;
        let made_ms = |record: &Value| 1000 * record["dynamodb"]["ApproximateCreationDateTime"].as_u64().unwrap_or(0);
        if iterator.empty_pages_left.is_none() && list(&page["Records"]).any(|value| self.hides(stage, made_ms(value)))
        {
            cover!("aws.empty_pages");
            return empty_page(Some(self.empty_pages));
        }

        let records = page["Records"].as_array_mut().expect("a page has a list");
        self.trim(stage, connection, iterator.is_horizon, records)?;
        if let Some(next) = page.get_mut("NextShardIterator") {
            *next = self.issue(stage, AwsIterator { inner: next.take(), empty_pages_left: None, ..iterator }).into();
        }
        Ok(page)
    }

    /// Drops the trimmed records of a page. A reader is refused unless it begins at the horizon and was refused before.
    fn trim(&self, stage: &Stage, connection: u64, is_horizon: bool, records: &mut Vec<Value>) -> Result<()> {
        if !records.is_empty() && stage.now_ms() >= self.trims_at_ms.get() {
            self.trims_at_ms.set(u64::MAX);
            self.state.borrow_mut().trimmed.extend(records.iter().map(|record| text(&record["eventID"]).to_owned()));
        }
        let Some(last) = records.iter().rposition(|record| self.is_trimmed(record)) else { return Ok(()) };
        // A shard loses its oldest records first.
        let mut state = self.state.borrow_mut();
        state.trimmed.extend(records.drain(..=last).map(|record| text(&record["eventID"]).to_owned()));
        if state.refused.insert(connection) || !is_horizon { refusal("TrimmedDataAccessException") } else { Ok(()) }
    }
}
