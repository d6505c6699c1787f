//! Reads one shard of a stream, which may be of any server. It makes no calls itself.

use dynamo_dynamodb_server::{Operation, streams::ShardIterator};
use serde_json::{Value as Json, json};

use super::{ShardCursor, Start};

/// Why a reader can't go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamProblem {
    /// Records that it has not read were deleted because of their age.
    Missed,
    /// A call was refused, with this message.
    Refused(String),
}

/// The reader of one shard.
#[derive(Debug, Clone)]
pub struct ShardReader {
    /// It lies after all records that [`ShardReader::on_response`] has returned.
    pub cursor: ShardCursor,
    /// The iterator for that position, if it has one.
    pub iterator: Option<String>,
}

impl ShardReader {
    /// The next call. It stays the same until it is answered.
    pub fn call(&self, stream: &str, shard: &str) -> (Operation, Json) {
        if let Some(iterator) = &self.iterator {
            return (Operation::GetRecords, json!({ "ShardIterator": iterator }));
        }
        let (kind, number) = match &self.cursor {
            ShardCursor::Before(number) => ("AT_SEQUENCE_NUMBER", Some(number)),
            ShardCursor::After(number) => ("AFTER_SEQUENCE_NUMBER", Some(number)),
            ShardCursor::At(Start::Oldest) => ("TRIM_HORIZON", None),
            ShardCursor::At(Start::Now) | ShardCursor::Done => ("LATEST", None),
        };
        let mut call = json!({ "StreamArn": stream, "ShardId": shard, "ShardIteratorType": kind });
        if let Some(number) = number {
            call["SequenceNumber"] = number.as_str().into();
        }
        (Operation::GetShardIterator, call)
    }

    /// Whether the stream is one of ours. Only then does an empty page mean that no record follows yet.
    pub fn is_ours(&self) -> bool {
        self.iterator.as_deref().and_then(ShardIterator::parse).is_some()
    }

    /// Takes the response to the last call, and returns its records. An error is a name and a message.
    pub fn on_response(&mut self, response: Result<Json, (&str, &str)>) -> Result<Vec<Json>, StreamProblem> {
        let mut reply = match response {
            Ok(response) => response,
            Err(("ExpiredIteratorException", _)) => {
                self.iterator = None;
                return Ok(Vec::new());
            }
            Err(("TrimmedDataAccessException", _)) => return Err(StreamProblem::Missed),
            Err((_, message)) => return Err(StreamProblem::Refused(message.to_owned())),
        };
        let text = |value: &Json| value.as_str().map(str::to_owned);
        self.iterator = text(&reply["NextShardIterator"]).or_else(|| text(&reply["ShardIterator"]));
        let records = reply["Records"].as_array_mut().map(std::mem::take).unwrap_or_default();
        let Some(iterator) = &self.iterator else {
            self.cursor = ShardCursor::Done;
            return Ok(records);
        };

        // Our iterators name their position, also before the first record.
        let last_number = match ShardIterator::parse(iterator) {
            Some(ours) if !ours.is_horizon => Some(ours.after.to_string()),
            _ => records.last().and_then(|record| text(&record["dynamodb"]["SequenceNumber"])),
        };
        if let Some(number) = last_number {
            self.cursor = ShardCursor::After(number);
        }
        Ok(records)
    }
}
