//! A client that reads all shards of a table's stream, parents before their children. It makes no calls itself:
//! `dynamo watch` and the simulator carry them.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::names::ShardIterator;
use crate::Operation;

/// Where a follower without a bookmark begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Start {
    /// At the oldest record that the stream has.
    Oldest,
    /// At the next change.
    Now,
}

/// How far a follower is. `dynamo watch` stores it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bookmark {
    /// The table's name.
    pub table: String,
    /// The stream's ARN. Empty until it is found.
    pub stream: String,
    /// Empty until the stream was described.
    shards: BTreeMap<String, Place>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Place {
    At(Start),
    /// Behind the record with this sequence number.
    After(String),
    Done,
}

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

/// Why a follower can't go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamProblem {
    /// The table has no stream.
    NoStream,
    /// Records that it has not read were deleted because of their age.
    Missed,
    /// A call was refused, with this message.
    Refused(String),
}

/// Follows one stream.
pub struct Follower {
    bookmark: Bookmark,
    start: Start,
    /// The streams or shards on the pages so far, while they are being listed.
    listing: Option<Vec<Json>>,
    /// The parent of each listed shard.
    parents: BTreeMap<String, Option<String>>,
    is_disabled: bool,
    iterators: BTreeMap<String, String>,
    /// The shards that this round has still to read.
    round: VecDeque<String>,
    has_progressed: bool,
}

impl Bookmark {
    /// That of a follower that has read nothing.
    pub fn new(table: &str) -> Self {
        Self { table: table.to_owned(), stream: String::new(), shards: BTreeMap::new() }
    }

    /// Whether a follower that resumes here gets each change from now on.
    pub fn is_fixed(&self) -> bool {
        !self.shards.is_empty() && self.shards.values().all(|place| *place != Place::At(Start::Now))
    }
}

impl Follower {
    /// `start` counts only if the bookmark is new.
    pub fn new(bookmark: Bookmark, start: Start) -> Self {
        let (parents, is_disabled, iterators, round) = Default::default();
        Self {
            bookmark,
            start,
            listing: Some(Vec::new()),
            parents,
            is_disabled,
            iterators,
            round,
            has_progressed: true,
        }
    }

    /// It lies behind all records that [`Follower::on_answer`] has returned.
    pub fn bookmark(&self) -> &Bookmark {
        &self.bookmark
    }

    /// The next step. A call stays the same until it is answered.
    pub fn next_step(&mut self) -> NextStep {
        let Bookmark { table, stream, shards } = &self.bookmark;
        if let Some(listed) = &self.listing {
            let last = |name: &str| listed.last().map(|its| its[name].clone());
            return match stream.is_empty() {
                true => NextStep::Call(
                    Operation::ListStreams,
                    json!({ "TableName": table, "ExclusiveStartStreamArn": last("StreamArn") }),
                ),
                false => NextStep::Call(
                    Operation::DescribeStream,
                    json!({ "StreamArn": stream, "ExclusiveStartShardId": last("ShardId") }),
                ),
            };
        }
        let Some(shard) = self.round.front() else { return self.begin_round() };
        if let Some(iterator) = self.iterators.get(shard) {
            return NextStep::Call(Operation::GetRecords, json!({ "ShardIterator": iterator }));
        }
        let (kind, number) = match &shards[shard] {
            Place::After(number) => ("AFTER_SEQUENCE_NUMBER", Some(number)),
            Place::At(Start::Oldest) => ("TRIM_HORIZON", None),
            Place::At(Start::Now) | Place::Done => ("LATEST", None),
        };
        let call =
            json!({ "StreamArn": stream, "ShardId": shard, "ShardIteratorType": kind, "SequenceNumber": number });
        NextStep::Call(Operation::GetShardIterator, call)
    }

    fn begin_round(&mut self) -> NextStep {
        let is_done = |shard: &String| self.bookmark.shards.get(shard).is_none_or(|place| *place == Place::Done);
        let ready =
            self.parents.iter().filter(|(shard, parent)| !is_done(shard) && parent.as_ref().is_none_or(is_done));
        self.round = ready.map(|(shard, _)| shard.clone()).collect();
        if self.round.is_empty() && self.is_disabled {
            return NextStep::End;
        }
        self.listing = self.round.is_empty().then(Vec::new);
        if std::mem::take(&mut self.has_progressed) { self.next_step() } else { NextStep::Pause }
    }

    /// Takes the answer to the last call, and returns its records. An error is a name and a message.
    pub fn on_answer(&mut self, answer: Result<Json, (&str, &str)>) -> Result<Vec<Json>, StreamProblem> {
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(("ExpiredIteratorException", _)) => {
                self.iterators.clear();
                return Ok(Vec::new());
            }
            Err(("TrimmedDataAccessException", _)) => return Err(StreamProblem::Missed),
            Err((_, message)) => return Err(StreamProblem::Refused(message.to_owned())),
        };
        let list = |list: &mut Json| list.as_array_mut().map(std::mem::take).unwrap_or_default();
        let Some(listed) = &mut self.listing else {
            let records = list(&mut answer["Records"]);
            self.on_position(&answer, !records.is_empty());
            return Ok(records);
        };
        if self.bookmark.stream.is_empty() {
            listed.extend(list(&mut answer["Streams"]));
            if answer["LastEvaluatedStreamArn"].is_null() {
                let newest = std::mem::take(listed).pop().and_then(|its| text(&its["StreamArn"]));
                self.bookmark.stream = newest.ok_or(StreamProblem::NoStream)?;
            }
            return Ok(Vec::new());
        }
        let description = &mut answer["StreamDescription"];
        // The status of the first page counts, because shards may be added between two pages until the stream ends.
        self.is_disabled |= listed.is_empty() && description["StreamStatus"] == "DISABLED";
        listed.extend(list(&mut description["Shards"]));
        if description["LastEvaluatedShardId"].is_null() {
            let listed = self.listing.take().unwrap_or_default();
            self.on_shards(&listed)?;
        }
        Ok(Vec::new())
    }

    fn on_shards(&mut self, listed: &[Json]) -> Result<(), StreamProblem> {
        let (known, mut places) = (&self.bookmark.shards, BTreeMap::new());
        self.parents.clear();
        for shard in listed {
            let (id, parent) = (text(&shard["ShardId"]).unwrap_or_default(), text(&shard["ParentShardId"]));
            let range = &shard["SequenceNumberRange"];
            let is_known = |parent: &String| known.contains_key(parent) || places.contains_key(parent);
            let place = match known.get(&id) {
                Some(place) => place.clone(),
                None if !known.is_empty() && !parent.as_ref().is_none_or(is_known) => {
                    return Err(StreamProblem::Missed);
                }
                None if !known.is_empty() => Place::After(text(&range["StartingSequenceNumber"]).unwrap_or_default()),
                None if self.start == Start::Now && !range["EndingSequenceNumber"].is_null() => Place::Done,
                None => Place::At(self.start),
            };
            places.insert(id.clone(), place);
            self.parents.insert(id, parent);
        }
        if known.iter().any(|(id, place)| matches!(place, Place::After(_)) && !places.contains_key(id)) {
            return Err(StreamProblem::Missed);
        }
        self.bookmark.shards = places;
        self.round.clear();
        Ok(())
    }

    fn on_position(&mut self, answer: &Json, has_records: bool) {
        let Some(shard) = self.round.pop_front() else { return };
        let iterator = text(&answer["NextShardIterator"]).or_else(|| text(&answer["ShardIterator"]));
        self.has_progressed |= has_records || answer["NextShardIterator"].is_null();
        match iterator.as_deref().and_then(ShardIterator::parse) {
            // It has no fixed place before its first records.
            Some(ShardIterator { is_horizon: true, .. }) => {}
            Some(its) => _ = self.bookmark.shards.insert(shard.clone(), Place::After(its.after.to_string())),
            None => _ = self.bookmark.shards.insert(shard.clone(), Place::Done),
        }
        match iterator {
            Some(iterator) => _ = self.iterators.insert(shard, iterator),
            None => {
                self.iterators.remove(&shard);
                self.listing = Some(Vec::new());
            }
        }
    }
}

fn text(value: &Json) -> Option<String> {
    value.as_str().map(str::to_owned)
}
