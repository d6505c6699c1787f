//! Checks the streams of the server in its tests and in the simulator. It reads all shards, parents before their
//! children. Unlike the reader of programs, it has no clock and makes no calls: its caller decides when each call is
//! made and how it fails.

use std::collections::{BTreeMap, VecDeque};

use dynamo_dynamodb_client::stream::{Bookmark, Parents, ShardCursor, ShardReader, Start, StreamProblem};
use dynamo_dynamodb_server::Operation;
use serde_json::{Value as Json, json};

/// What the follower's caller does next.
#[derive(Debug, PartialEq)]
pub enum NextStep {
    /// It makes this call. After a failure that may pass, it simply asks for the next step again.
    Call(Operation, Json),
    /// It pauses, because no shard had anything new.
    Pause,
    /// It stops: the stream was switched off, and all its records are read.
    End,
}

/// Follows one stream.
pub struct Follower {
    bookmark: Bookmark,
    start: Start,
    /// The streams or shards on the pages so far, while they are being listed.
    listing: Option<Vec<Json>>,
    parents: Parents,
    is_disabled: bool,
    readers: BTreeMap<String, ShardReader>,
    /// The shards that this round has still to read.
    round: VecDeque<String>,
    /// Whether the last round has got anything. Otherwise the caller pauses before the next one.
    has_progressed: bool,
}

impl Follower {
    /// `start` counts only if the bookmark is new.
    pub fn new(bookmark: Bookmark, start: Start) -> Self {
        Self {
            bookmark,
            start,
            listing: Some(Vec::new()),
            parents: Parents::new(),
            is_disabled: false,
            readers: BTreeMap::new(),
            round: VecDeque::new(),
            has_progressed: true,
        }
    }

    /// It lies after all records that [`Follower::on_response`] has returned.
    pub fn bookmark(&self) -> &Bookmark {
        &self.bookmark
    }

    /// The next step. A call stays the same until it is answered.
    pub fn next_step(&mut self) -> NextStep {
        let Bookmark { table, stream, .. } = &self.bookmark;
        if let Some(listed) = &self.listing {
            let last = |name: &str| listed.last().map(|value| value[name].clone());
            if stream.is_empty() {
                let call = json!({ "TableName": table, "ExclusiveStartStreamArn": last("StreamArn") });
                return NextStep::Call(Operation::ListStreams, call);
            }
            let call = json!({ "StreamArn": stream, "ExclusiveStartShardId": last("ShardId") });
            return NextStep::Call(Operation::DescribeStream, call);
        }
        let Some(shard) = self.round.front() else { return self.begin_round() };
        let (operation, call) = self.readers[shard].call(stream, shard);
        NextStep::Call(operation, call)
    }

    /// A round reads one page of each shard that is ready.
    fn begin_round(&mut self) -> NextStep {
        for (shard, cursor) in self.bookmark.ready(&self.parents) {
            self.readers.entry(shard.clone()).or_insert_with(|| ShardReader { cursor: cursor.clone(), iterator: None });
            self.round.push_back(shard.clone());
        }
        if self.round.is_empty() && self.is_disabled {
            return NextStep::End;
        }
        if self.round.is_empty() {
            // No shard is ready, so the stream must have new ones.
            self.listing = Some(Vec::new());
        }
        if std::mem::take(&mut self.has_progressed) { self.next_step() } else { NextStep::Pause }
    }

    /// Takes the response to the last call, and returns its records. An error is a name and a message.
    pub fn on_response(&mut self, response: Result<Json, (&str, &str)>) -> Result<Vec<Json>, StreamProblem> {
        let Some(listed) = &mut self.listing else { return self.on_page(response) };
        let mut reply = response.map_err(|(_, message)| StreamProblem::Refused(message.to_owned()))?;
        let list = |list: &mut Json| list.as_array_mut().map(std::mem::take).unwrap_or_default();
        if self.bookmark.stream.is_empty() {
            listed.extend(list(&mut reply["Streams"]));
            if reply["LastEvaluatedStreamArn"].is_null() {
                let newest =
                    std::mem::take(listed).pop().and_then(|value| value["StreamArn"].as_str().map(str::to_owned));
                self.bookmark.stream = newest.ok_or_else(|| StreamProblem::Refused("no stream".to_owned()))?;
            }
            return Ok(Vec::new());
        }
        let description = &mut reply["StreamDescription"];
        // The status of the first page counts, because shards may be added between two pages until the stream ends.
        self.is_disabled |= listed.is_empty() && description["StreamStatus"] == "DISABLED";
        listed.extend(list(&mut description["Shards"]));
        if description["LastEvaluatedShardId"].is_null() {
            let listed = self.listing.take().unwrap_or_default();
            // The bookmark stays as it is if records were missed.
            let mut bookmark = self.bookmark.clone();
            let (parents, has_missed) = bookmark.on_shards(&listed, self.start);
            if has_missed {
                return Err(StreamProblem::Missed);
            }
            self.readers.retain(|shard, _| parents.contains_key(shard));
            self.bookmark = bookmark;
            self.parents = parents;
            self.round.clear();
        }
        Ok(Vec::new())
    }

    fn on_page(&mut self, response: Result<Json, (&str, &str)>) -> Result<Vec<Json>, StreamProblem> {
        let Some(shard) = self.round.front().cloned() else { return Ok(Vec::new()) };
        let reader = self.readers.get_mut(&shard).expect("each shard of a round has a reader");
        let had_iterator = reader.iterator.is_some();
        let records = reader.on_response(response)?;
        self.has_progressed |= !records.is_empty() || !had_iterator || reader.iterator.is_none();
        self.bookmark.advance(&shard, reader.cursor.clone());
        self.round.pop_front();
        if reader.cursor == ShardCursor::Done {
            // The next listing has the shard's children.
            self.readers.remove(&shard);
            self.listing = Some(Vec::new());
        }
        Ok(records)
    }
}
