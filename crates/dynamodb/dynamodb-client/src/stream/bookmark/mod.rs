//! How far a reader of a stream is in each shard, and which shards it may read next. The stream may be of any server.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use dynamo_dynamodb_server::streams::{Sequence, Share, Watermark, shard_number};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// Where a reader without a bookmark begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Start {
    /// At the oldest record that the stream has.
    Oldest,
    /// At the next change.
    Now,
}

/// How far a reader is. `dynamo watch`, `copy` and `trigger` store it as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bookmark {
    /// The table's name.
    pub table: String,
    /// The stream's ARN. Empty until it is found.
    pub stream: String,
    /// Empty until the stream was described.
    shards: BTreeMap<String, ShardCursor>,
}

/// How far a reader is in one shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ShardCursor {
    /// It has not begun. Records that are trimmed meanwhile do not count as missed.
    At(Start),
    /// In front of the record with this sequence number.
    Before(String),
    /// Behind the record with this sequence number.
    After(String),
    /// It has read the whole shard.
    Done,
}

/// The parent of each shard that a stream lists.
pub type Parents = BTreeMap<String, Option<String>>;

impl ShardCursor {
    fn is_begun(&self) -> bool {
        matches!(self, Self::Before(_) | Self::After(_))
    }

    /// How much of one of our shards lies in front of it.
    fn share(&self) -> Share {
        let position = |number: &str| Sequence::parse(number).map_or(0, |sequence| sequence.position);
        match self {
            Self::At(_) => Share::Nothing,
            Self::Before(number) => Share::UpTo(position(number).saturating_sub(1)),
            Self::After(number) => Share::UpTo(position(number)),
            Self::Done => Share::All,
        }
    }

    /// The start of a shard, for a reader that needs all its records. Our shards begin with an unused number.
    /// Another server's first number is that of a record.
    fn start_of(shard: &Json) -> Self {
        let number = shard["SequenceNumberRange"]["StartingSequenceNumber"].as_str().unwrap_or_default();
        match Sequence::parse(number).filter(|sequence| sequence.position == 0 && sequence.to_string() == number) {
            Some(_) => Self::After(number.to_owned()),
            None => Self::At(Start::Oldest),
        }
    }
}

impl Bookmark {
    /// That of a reader that has read nothing.
    pub fn new(table: &str) -> Self {
        Self::in_stream(table, "")
    }

    /// The same if the stream is known.
    pub fn in_stream(table: &str, stream: &str) -> Self {
        Self { table: table.to_owned(), stream: stream.to_owned(), shards: BTreeMap::new() }
    }

    /// Whether a reader that resumes here gets each change from now on.
    pub fn is_fixed(&self) -> bool {
        !self.shards.is_empty() && self.shards.values().all(|cursor| *cursor != ShardCursor::At(Start::Now))
    }

    /// Moves the cursor of a shard, unless the stream no longer lists that shard.
    pub fn advance(&mut self, shard: &str, cursor: ShardCursor) {
        if let Some(known) = self.shards.get_mut(shard) {
            *known = cursor;
        }
    }

    /// Whether the reader has read this whole shard.
    pub fn is_done(&self, shard: &str) -> bool {
        self.shards.get(shard) == Some(&ShardCursor::Done)
    }

    /// Whether it lies at a watermark or after it, in all shards.
    pub fn has_reached(&self, watermark: &Watermark) -> bool {
        let is_passed = |(id, cursor): (&String, &ShardCursor)| {
            shard_number(id).is_some_and(|number| cursor.share() >= watermark.share_of(number))
        };
        // A listing that has a shard also has all earlier ones, unless they are trimmed.
        let knows_all = self.shards.keys().any(|id| shard_number(id) >= Some(watermark.last_shard()));
        watermark.is_in(&self.stream) && knows_all && self.shards.iter().all(is_passed)
    }

    /// Moves it forward to a watermark of its stream. Give the same shards to [`Bookmark::on_shards`] next. Returns
    /// whether a shard is gone that may have had unread records after the watermark.
    pub fn skip_to(&mut self, watermark: &Watermark, listed: &[Json]) -> bool {
        if !watermark.is_in(&self.stream) || self.has_reached(watermark) {
            return false;
        }
        let ids = listed.iter().filter_map(|shard| shard["ShardId"].as_str());
        let listed = BTreeMap::from_iter(ids.filter_map(|id| Some((shard_number(id)?, id))));
        self.shards.retain(|id, _| shard_number(id).is_none_or(|shard| watermark.share_of(shard) != Share::All));
        for (&shard, &id) in &listed {
            let cursor = match watermark.share_of(shard) {
                Share::Nothing => continue,
                Share::UpTo(position) => ShardCursor::After(Sequence { shard, position }.to_string()),
                Share::All => ShardCursor::Done,
            };
            if self.shards.get(id).is_none_or(|known| known.share() < cursor.share()) {
                self.shards.insert(id.to_owned(), cursor);
            }
        }
        watermark.ends().iter().any(|end| !listed.contains_key(&end.shard))
    }

    /// The unfinished shards whose parents are finished.
    pub fn ready<'a>(&'a self, parents: &'a Parents) -> impl Iterator<Item = (&'a String, &'a ShardCursor)> {
        let is_done = |shard: &String| self.shards.get(shard).is_none_or(|cursor| *cursor == ShardCursor::Done);
        let may_begin =
            move |shard: &String| parents.get(shard).is_some_and(|parent| parent.as_ref().is_none_or(is_done));
        self.shards.iter().filter(move |(shard, _)| !is_done(shard) && may_begin(shard))
    }

    /// Takes all shards that `DescribeStream` lists. `start` counts only the first time. Also returns whether a shard
    /// has gone before it was read to its end.
    pub fn on_shards(&mut self, listed: &[Json], start: Start) -> (Parents, bool) {
        let text = |value: &Json| value.as_str().map(str::to_owned);
        let id = |shard: &Json| text(&shard["ShardId"]).unwrap_or_default();
        let parents = Parents::from_iter(listed.iter().map(|shard| (id(shard), text(&shard["ParentShardId"]))));
        let known = std::mem::take(&mut self.shards);
        let mut has_missed = known.iter().any(|(id, cursor)| cursor.is_begun() && !parents.contains_key(id));

        for shard in listed {
            let id = id(shard);
            let is_closed = !shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null();
            let parent = parents[&id].as_ref();
            let is_parent_begun = parent.and_then(|parent| self.shards.get(parent)).is_some_and(ShardCursor::is_begun);
            let cursor = match known.get(&id) {
                // The parent's records are older, and they were not trimmed.
                Some(ShardCursor::At(Start::Oldest)) if is_parent_begun => ShardCursor::start_of(shard),
                Some(cursor) => cursor.clone(),
                None if known.is_empty() && start == Start::Now && is_closed => ShardCursor::Done,
                None if known.is_empty() => ShardCursor::At(start),
                None => {
                    // A parent that this reader has never seen was trimmed with all its records.
                    has_missed |=
                        parent.is_some_and(|parent| !known.contains_key(parent) && !parents.contains_key(parent));
                    ShardCursor::start_of(shard)
                }
            };
            self.shards.insert(id, cursor);
        }
        (parents, has_missed)
    }
}
