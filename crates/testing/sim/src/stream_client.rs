//! The calls about the stream of the table `tagged`, and what the reader of `dynamo watch` has seen of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb::{
    ApiError, Operation,
    streams::{Bookmark, Follower, NextStep, Start, StreamProblem},
};
use serde_json::{Value as Json, json};

use crate::{
    api_plan::{ApiCall, CallKind, TAGGED},
    chance::Chance,
    index_client,
};

/// The reader gives a call up after this time. Its node may have crashed.
const PATIENCE_US: u64 = 1_500_000;

pub struct StreamClient {
    follower: Follower,
    /// The reader's open call, and when it began.
    open: Option<(usize, u64)>,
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
}

impl Default for StreamClient {
    fn default() -> Self {
        let follower = Follower::new(Bookmark::new(TAGGED), Start::Oldest);
        let (open, records, is_idle, has_ended, problem, puts, enabled_us, disabled_us) = Default::default();
        Self { follower, open, records, is_idle, has_ended, problem, puts, enabled_us, disabled_us }
    }
}

impl StreamClient {
    pub fn note_write(&mut self, number: usize, body: &Json) {
        self.puts.extend(body.get("Item").map(|item| (number, item.clone())));
    }

    /// From when on the reader's stream must have each write.
    pub fn complete_from_us(&self) -> Option<u64> {
        self.enabled_us.get(&self.follower.bookmark().stream).copied()
    }

    /// `None` if the reader makes no call now.
    pub fn compose(
        &mut self,
        number: usize,
        call: ApiCall,
        chance: &mut Chance,
        now_us: u64,
    ) -> Option<(Operation, Json)> {
        let enabled = json!({ "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" });
        match call.what {
            CallKind::CreateStreamed => {
                let (operation, mut body) =
                    index_client::compose(ApiCall { what: CallKind::CreateTagged, ..call }, chance);
                body["StreamSpecification"] = enabled;
                Some((operation, body))
            }
            CallKind::EnableStream => Some((Operation::UpdateTable, json!({ "StreamSpecification": enabled }))),
            CallKind::DisableStream => {
                self.disabled_us.get_or_insert(now_us);
                Some((Operation::UpdateTable, json!({ "StreamSpecification": { "StreamEnabled": false } })))
            }
            _ if self.problem.is_some() || self.open.is_some_and(|(_, since_us)| now_us < since_us + PATIENCE_US) => {
                None
            }
            _ => {
                let step = self.follower.next_step();
                (self.open, self.is_idle, self.has_ended) = (None, step == NextStep::Pause, step == NextStep::End);
                let NextStep::Call(operation, mut body) = step else { return None };
                if operation == Operation::GetRecords {
                    body["Limit"] = (*chance.pick(&[2, 1000])).into();
                }
                self.open = Some((number, now_us));
                Some((operation, body))
            }
        }
    }

    pub fn answer(&mut self, number: usize, result: &Result<Bytes, ApiError>, now_us: u64) {
        let answer = result.as_ref().map(|answer| serde_json::from_slice::<Json>(answer).expect("an answer is JSON"));
        for table in answer.iter().flat_map(|answer| [&answer["Table"], &answer["TableDescription"]]) {
            if let Some(arn) = table["LatestStreamArn"].as_str().filter(|_| table["TableStatus"] == "ACTIVE") {
                self.enabled_us.entry(arn.to_owned()).or_insert(now_us);
            }
        }
        if self.open.take_if(|(open, _)| *open == number).is_none() || result.as_ref().is_err_and(ApiError::may_pass) {
            return;
        }
        match self.follower.on_answer(answer.map_err(|error| (error.name(), error.message()))) {
            Ok(records) => self.records.extend(records),
            // The table or its stream does not exist yet.
            Err(_) if self.follower.bookmark().stream.is_empty() => {}
            Err(problem) => self.problem = Some(problem),
        }
    }
}
