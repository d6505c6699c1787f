//! The calls about the stream of the table `tagged`, and what the reader of `dynamo watch` has seen of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb_client::stream::{Bookmark, Start, StreamProblem};
use dynamo_dynamodb_server::{ApiError, Operation};
use dynamo_test_follower::{Follower, NextStep};
use serde_json::{Value as Json, json};

use crate::{
    api_plan::{ApiCall, CallKind, TAGGED},
    coverage::cover,
    index_client,
    rng::Rng,
};

/// The reader gives a call up after this time. Its node may have crashed.
const TIMEOUT_US: u64 = 1_500_000;

pub struct StreamClient {
    follower: Follower,
    open: Option<OpenCall>,
    /// In the order in which the reader got them.
    pub records: Vec<Json>,
    /// Whether the reader's last step was to pause, or to stop at the stream's end.
    pub is_idle: bool,
    pub has_ended: bool,
    pub problem: Option<StreamProblem>,
    /// The item of each `PutItem`, by call. No two are equal.
    pub puts: BTreeMap<usize, Json>,
    /// For each stream's ARN: when a client first heard that it is enabled.
    enabled_us: BTreeMap<String, u64>,
    /// When a client first tried to switch a stream off.
    pub disabled_us: Option<u64>,
    ends: ShardEnds,
}

/// The call for which the reader waits.
struct OpenCall {
    number: usize,
    began_us: u64,
}

/// Compares where the reader's shards end with where the catalog says so. It is only for the coverage.
#[derive(Default)]
struct ShardEnds {
    /// The sequence number in the iterator of the reader's open call, if that has one.
    reads_after: Option<String>,
    /// By the stream's ARN and the shard's number: the position of the last record.
    listed: BTreeMap<(String, u32), u64>,
    read: BTreeMap<(String, u32), u64>,
}

impl ShardEnds {
    fn on_call(&mut self, body: &Json) {
        self.reads_after = body["ShardIterator"].as_str().and_then(|text| text.rsplit('|').nth(3)).map(str::to_owned);
    }

    fn on_response(&mut self, stream: &str, response: &Json) {
        // A sequence number has a 1, seven digits of the shard's number, and the position.
        let parse = |sequence: &str| {
            let shard = sequence.get(1..8)?.parse::<u32>().ok()?;
            Some(((stream.to_owned(), shard), sequence.get(8..)?.parse::<u64>().ok()?))
        };
        let shards = response["StreamDescription"]["Shards"].as_array().into_iter().flatten();
        let listed = shards.filter_map(|shard| shard["SequenceNumberRange"]["EndingSequenceNumber"].as_str());
        self.listed.extend(listed.filter_map(parse));
        if response["NextShardIterator"].is_null()
            && let Some(records) = response["Records"].as_array()
        {
            let last = records.last().and_then(|record| record["dynamodb"]["SequenceNumber"].as_str());
            self.read.extend(last.or(self.reads_after.as_deref()).and_then(parse));
        }
        for (shard, last) in self.read.extract_if(.., |shard, _| self.listed.contains_key(shard)) {
            if last < self.listed[&shard] {
                cover!("stream.ended_below_end");
            }
        }
    }
}

impl Default for StreamClient {
    fn default() -> Self {
        Self {
            follower: Follower::new(Bookmark::new(TAGGED), Start::Oldest),
            open: None,
            records: Vec::new(),
            is_idle: false,
            has_ended: false,
            problem: None,
            puts: BTreeMap::new(),
            enabled_us: BTreeMap::new(),
            disabled_us: None,
            ends: ShardEnds::default(),
        }
    }
}

impl StreamClient {
    pub fn note_write(&mut self, number: usize, body: &Json) {
        if let Some(item) = body.get("Item") {
            self.puts.insert(number, item.clone());
        }
    }

    /// From when on the reader's stream must have each write.
    pub fn complete_from_us(&self) -> Option<u64> {
        self.enabled_us.get(&self.follower.bookmark().stream).copied()
    }

    /// `None` if the reader makes no call now.
    pub fn compose(&mut self, number: usize, call: ApiCall, rng: &mut Rng, now_us: u64) -> Option<(Operation, Json)> {
        let enabled = json!({ "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" });
        match call.what {
            CallKind::CreateStreamed => {
                let (operation, mut body) =
                    index_client::compose(ApiCall { what: CallKind::CreateTagged, ..call }, rng);
                body["StreamSpecification"] = enabled;
                Some((operation, body))
            }
            CallKind::EnableStream => Some((Operation::UpdateTable, json!({ "StreamSpecification": enabled }))),
            CallKind::DisableStream => {
                self.disabled_us.get_or_insert(now_us);
                Some((Operation::UpdateTable, json!({ "StreamSpecification": { "StreamEnabled": false } })))
            }
            _ => self.next_read(number, rng, now_us),
        }
    }

    /// The reader's next call, unless it has failed, waits for a response, pauses or has ended.
    fn next_read(&mut self, number: usize, rng: &mut Rng, now_us: u64) -> Option<(Operation, Json)> {
        let is_waiting = self.open.as_ref().is_some_and(|open| now_us < open.began_us + TIMEOUT_US);
        if self.problem.is_some() || is_waiting {
            return None;
        }

        let step = self.follower.next_step();
        self.open = None;
        self.is_idle = step == NextStep::Pause;
        self.has_ended = step == NextStep::End;
        let NextStep::Call(operation, mut body) = step else { return None };
        if operation == Operation::GetRecords {
            body["Limit"] = (*rng.pick(&[2, 1000])).into();
        }
        self.open = Some(OpenCall { number, began_us: now_us });
        self.ends.on_call(&body);
        Some((operation, body))
    }

    /// Takes the result of any call about the table. Each description shows whether its stream is enabled.
    pub fn on_response(&mut self, number: usize, result: &Result<Bytes, ApiError>, now_us: u64) {
        let response =
            result.as_ref().map(|response| serde_json::from_slice::<Json>(response).expect("an answer is JSON"));
        for table in response.iter().flat_map(|response| [&response["Table"], &response["TableDescription"]]) {
            if table["TableStatus"] == "ACTIVE"
                && let Some(arn) = table["LatestStreamArn"].as_str()
            {
                self.enabled_us.entry(arn.to_owned()).or_insert(now_us);
            }
        }

        // After a transient error the reader repeats its call.
        let is_readers_call = self.open.take_if(|open| open.number == number).is_some();
        if !is_readers_call || result.as_ref().is_err_and(ApiError::is_retryable) {
            return;
        }
        if let Ok(reply) = &response {
            self.ends.on_response(&self.follower.bookmark().stream, reply);
        }
        match self.follower.on_response(response.map_err(|error| (error.name(), error.message()))) {
            Ok(records) => self.records.extend(records),
            // The table or its stream does not exist yet.
            Err(_) if self.follower.bookmark().stream.is_empty() => {}
            Err(problem) => self.problem = Some(problem),
        }
    }
}
