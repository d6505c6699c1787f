//! Reads all shards of a stream at once, each after its parent. The reader goes on behind records that were trimmed,
//! and notes the gap. Its user stores the [`Position`].
//!
//! An empty page does not show that no record follows. Only a watermark or the stream's end proves that.

mod bookmark;
mod shard;
mod shard_reader;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    future::pending,
};

use dynamo_dynamodb_server::streams::Watermark;
use futures_util::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::shard::PAGE_PAUSE_MS;
pub use self::{
    bookmark::{Bookmark, Parents, ShardCursor, Start},
    shard::Shard,
    shard_reader::{ShardReader, StreamProblem},
};
use crate::{Client, DynamoDb, Error, Result, Rule, host::race, json::text, types::DescribeStream};

/// The pauses between two listings: while a shard is awaited, and otherwise. AWS allows ten calls a second.
const LISTING_SOON_MS: u64 = 250;
const LISTING_MS: u64 = 10_000;
/// For how long a closed shard without a child holds [`Position::complete_ms`] back.
const CHILD_MS: u64 = 60_000;
/// How long a write usually takes at most to appear in the stream.
const DELAY_MS: u64 = 2000;

const TRIMMED: &str = "the stream has deleted old records before they were read";
const REPLACED: &str = "the table has a new stream: it was switched off and on, restored, or may have lost writes";

/// When a record was made. Some emulators give a text.
pub fn time_ms(record: &Value) -> Option<u64> {
    let time = &record["dynamodb"]["ApproximateCreationDateTime"];
    let in_text = || text(time).parse::<Timestamp>().or_else(|_| format!("{}Z", text(time)).parse()).ok();
    let seconds = time.as_f64().or_else(|| Some(in_text()?.as_second() as f64))?;
    Some((seconds * 1000.0) as u64)
}

/// The end of a stream's ARN: the time at which it began. The rest depends on the region that a call is signed for.
pub fn label(stream: &str) -> &str {
    stream.rsplit('/').next().unwrap_or_default()
}

/// Asks a cluster of ours where an enabled stream has all acknowledged writes. Other servers give `None`.
pub async fn watermark(client: &Client, stream: &str) -> Result<Option<Watermark>> {
    let request = DescribeStream { return_watermark: Some(true), ..DescribeStream::brief(stream) };
    match client.send(&request).await {
        Err(error) if error.is_not_found() => Ok(None),
        response => Ok(response?.stream_description.watermark.and_then(|text| text.parse().ok())),
    }
}

/// How far a stream is handled.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    /// The stream, and the cursor of each shard.
    pub bookmark: Bookmark,
    /// All records before about this time seem to be handled. This gives the lag, and proves nothing.
    pub complete_ms: u64,
    /// For the shards of another server. They spare the empty pages since the last record.
    iterators: BTreeMap<String, String>,
}

impl Position {
    /// A position without iterators.
    pub fn new(bookmark: Bookmark, complete_ms: u64) -> Self {
        Self { bookmark, complete_ms, iterators: BTreeMap::new() }
    }
}

/// Why [`StreamReader::run`] has returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamEnd {
    /// The stream is switched off, and each shard was read to its end.
    Closed,
    /// The server does not know the stream.
    Gone,
}

/// How many empty pages [`StreamReader::catch_up`] reads, if the server gives no watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Search {
    /// As many as come in some seconds.
    Usual,
    /// For a caller that would raise a false alarm, or miss a true one, because of an unread record.
    Thorough,
}

/// What shows that a reader has caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaughtUp {
    /// It has passed a watermark.
    Proven,
    /// No shard has had anything new.
    Silent,
    /// Nothing: the stream has ended, or was replaced.
    Interrupted,
}

/// The reader of one table's streams.
pub struct StreamReader<'a> {
    client: &'a Client,
    /// It skips the records up to here.
    start_after: Option<&'a Watermark>,
    state: RefCell<ReaderState>,
}

#[derive(Default)]
struct ReaderState {
    position: Position,
    /// [`Position::complete_ms`] of each shard that is being read, or whose children are not yet.
    times: BTreeMap<String, u64>,
    /// The shards that have an end in the last listing.
    closed: BTreeSet<String>,
    /// Those of another server that have no child there, and since when.
    childless: BTreeMap<String, u64>,
    /// When that listing began.
    listed_ms: Option<u64>,
    gap: Option<&'static str>,
    /// Whether the server is one of ours. The first iterator shows that.
    is_ours: Option<bool>,
    /// Each shard searches thoroughly until it is complete up to this time.
    thorough_until_ms: u64,
    end: Option<StreamEnd>,
}

/// All pages of `DescribeStream`.
struct Listing {
    began_ms: u64,
    shards: Vec<Value>,
    end: Option<StreamEnd>,
}

enum ReaderEvent {
    Listed(Listing),
    ShardEnded(String),
}

impl<'a> StreamReader<'a> {
    /// It skips the records up to `start_after`. It makes no call before [`StreamReader::run`].
    pub fn new(client: &'a Client, position: Position, start_after: Option<&'a Watermark>) -> Self {
        Self { client, start_after, state: RefCell::new(ReaderState { position, ..ReaderState::default() }) }
    }

    /// Call [`StreamReader::take_gap`] first, and store both together.
    pub fn position(&self) -> Position {
        let state = self.state.borrow();
        assert_eq!(state.gap, None, "a position is never stored without the gap in front of it");
        state.position.clone()
    }

    /// Why it has passed over records since the last call.
    pub fn take_gap(&self) -> Option<&'static str> {
        self.state.borrow_mut().gap.take()
    }

    /// See [`Position::complete_ms`].
    pub fn complete_ms(&self) -> u64 {
        self.state.borrow().position.complete_ms
    }

    /// The ARN of the stream that it reads. It is empty before the first one.
    pub fn stream(&self) -> String {
        self.state.borrow().position.bookmark.stream.clone()
    }

    /// Whether the stream is known to be in one of our clusters, which give watermarks.
    pub fn is_ours(&self) -> bool {
        self.state.borrow().is_ours == Some(true)
    }

    /// `None` while the stream may have more records.
    pub fn end(&self) -> Option<StreamEnd> {
        self.state.borrow().end
    }

    /// Whether a listing from this time or later shows a child for each closed shard.
    pub fn has_all_children(&self, since_ms: u64) -> bool {
        let state = self.state.borrow();
        state.listed_ms >= Some(since_ms) && state.childless.is_empty()
    }

    /// Goes on with this stream. The changes between two streams are in neither.
    pub fn switch_to(&self, stream: &str) {
        let mut state = self.state.borrow_mut();
        let before = &state.position.bookmark;
        if label(&before.stream) == label(stream) {
            return;
        }
        let is_skipped = self.start_after.is_some_and(|start| start.is_in(stream));
        let gap = if before.stream.is_empty() || is_skipped { state.gap } else { Some(REPLACED) };
        let position = Position::new(Bookmark::in_stream(&before.table, stream), state.position.complete_ms);
        *state = ReaderState { position, gap, ..ReaderState::default() };
    }

    /// A new watermark of the stream, if its server gives them.
    pub async fn watermark(&self) -> Result<Option<Watermark>> {
        let is_known = || self.state.borrow().is_ours.is_some();
        // The stream of another server may have no shard to read for a while.
        let is_foreign = || !self.state.borrow().childless.is_empty();
        self.client.host.until(|| is_known() || is_foreign() || self.end().is_some()).await;
        if self.is_ours() { watermark(self.client, &self.stream()).await } else { Ok(None) }
    }

    /// Lets all shards of a closed stream read at full rate.
    pub fn search_to_end(&self) {
        self.state.borrow_mut().thorough_until_ms = u64::MAX;
    }

    /// Waits until the records of all earlier writes are handled, as far as the server can tell.
    pub async fn catch_up(&self, search: Search) -> Result<CaughtUp> {
        let host = &self.client.host;
        let watermark = if host.keeps(Rule::CutNeedsProof) { self.watermark().await? } else { None };
        let stream = self.stream();
        let is_interrupted = || {
            let is_of_another = watermark.as_ref().is_some_and(|watermark| !watermark.is_in(&stream));
            is_of_another || self.end().is_some() || self.stream() != stream
        };
        let mut time_ms = host.wall_ms();
        if search == Search::Thorough {
            time_ms += DELAY_MS;
            let mut state = self.state.borrow_mut();
            state.thorough_until_ms = time_ms.max(state.thorough_until_ms);
        }
        let is_reached = || match &watermark {
            Some(watermark) => self.state.borrow().position.bookmark.has_reached(watermark),
            None => self.complete_ms() >= time_ms,
        };
        host.until(|| is_interrupted() || is_reached()).await;
        Ok(match watermark {
            _ if is_interrupted() => CaughtUp::Interrupted,
            Some(_) => CaughtUp::Proven,
            None => CaughtUp::Silent,
        })
    }

    /// Gives each shard to `each`, which reads it to its end. `start` counts only for a new position.
    pub async fn run<E: From<Error>>(
        &'a self,
        start: Start,
        each: impl AsyncFn(Shard<'a>) -> Result<(), E>,
    ) -> Result<StreamEnd, E> {
        let host = &self.client.host;
        let mut work = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        let mut listing_due_ms = 0;
        loop {
            let listed = async {
                host.sleep_until(listing_due_ms).await;
                self.list().await.map(ReaderEvent::Listed).map_err(E::from)
            };
            let ended = async {
                match work.next().await {
                    Some(ended) => ended,
                    None => pending().await,
                }
            };
            let listing = match race(listed, ended).await? {
                ReaderEvent::Listed(listing) => listing,
                ReaderEvent::ShardEnded(id) => {
                    assert!(running.remove(&id), "only a shard that is being read can end");
                    // Its children can begin now. AWS limits the listings, and our clusters do not.
                    listing_due_ms =
                        if self.is_ours() { 0 } else { listing_due_ms.min(host.now_ms() + LISTING_SOON_MS) };
                    continue;
                }
            };
            let parents = self.on_listing(&listing, start);
            for shard in self.begin_shards(&parents, &mut running) {
                let id = shard.id.clone();
                let reading = each(shard);
                work.push(async move { reading.await.map(|()| ReaderEvent::ShardEnded(id)) });
            }
            let mut state = self.state.borrow_mut();
            state.await_children(&listing, &parents, &running);
            state.end = listing.end.filter(|_| running.is_empty());
            if let Some(end) = state.end {
                return Ok(end);
            }
            let is_awaiting = running.is_empty() || state.times.len() > running.len();
            listing_due_ms = host.now_ms() + if is_awaiting { LISTING_SOON_MS } else { LISTING_MS };
        }
    }

    async fn list(&self) -> Result<Listing> {
        let mut request = DescribeStream { stream_arn: self.stream(), ..DescribeStream::default() };
        let mut listing = Listing { began_ms: self.client.host.now_ms(), shards: Vec::new(), end: None };
        loop {
            let page = match self.client.send(&request).await {
                Err(error) if error.is_not_found() => {
                    return Ok(Listing { shards: Vec::new(), end: Some(StreamEnd::Gone), ..listing });
                }
                response => response?.stream_description,
            };
            // The status of the first page counts, because shards may be added between two pages.
            if listing.shards.is_empty() && page.stream_status == "DISABLED" {
                listing.end = Some(if page.shards.is_empty() { StreamEnd::Gone } else { StreamEnd::Closed });
            }
            listing.shards.extend(page.shards);
            if page.last_evaluated_shard_id.is_none() {
                return Ok(listing);
            }
            request.exclusive_start_shard_id = page.last_evaluated_shard_id;
        }
    }

    fn on_listing(&self, listing: &Listing, start: Start) -> Parents {
        if listing.shards.is_empty() {
            return Parents::new();
        }
        let ReaderState { position, gap, .. } = &mut *self.state.borrow_mut();
        let is_start_gone = self.start_after.is_some_and(|start| position.bookmark.skip_to(start, &listing.shards));
        let (mut parents, has_missed) = position.bookmark.on_shards(&listing.shards, start);
        if has_missed || is_start_gone {
            gap.get_or_insert(TRIMMED);
        }
        position.iterators.retain(|shard, _| parents.contains_key(shard));
        if !self.client.host.keeps(Rule::ParentsFirst) {
            parents.values_mut().for_each(|parent| *parent = None);
        }
        parents
    }

    /// The shards that can begin now.
    fn begin_shards(&'a self, parents: &Parents, running: &mut BTreeSet<String>) -> Vec<Shard<'a>> {
        let ReaderState { position, times, .. } = &mut *self.state.borrow_mut();
        // A shard that is no longer listed may still have records in memory, and may be the ancestor of any other.
        if running.iter().any(|id| !parents.contains_key(id)) {
            return Vec::new();
        }
        let mut shards = Vec::new();
        for (id, cursor) in position.bookmark.ready(parents) {
            assert_ne!(*cursor, ShardCursor::Done);
            if running.insert(id.clone()) {
                times.insert(id.clone(), position.complete_ms);
                shards.push(Shard::new(self, position, id, cursor));
            }
        }
        shards
    }
}

impl ReaderState {
    /// AWS lists a child some time after its parent has closed. Our clusters list both in one step.
    fn await_children(&mut self, listing: &Listing, parents: &Parents, running: &BTreeSet<String>) {
        let with_child = BTreeSet::from_iter(parents.values().flatten().map(String::as_str));
        let before = std::mem::take(&mut self.childless);
        self.times.retain(|id, _| running.contains(id));
        self.listed_ms = Some(listing.began_ms);
        // Our streams always have a shard to read, whose iterator tells whose they are.
        let is_foreign = self.is_ours.map_or(running.is_empty(), |is_ours| !is_ours);
        let has_end = |shard: &&Value| !shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null();
        self.closed = listing.shards.iter().filter(has_end).map(|shard| text(&shard["ShardId"]).to_owned()).collect();
        if listing.end.is_some() || self.is_ours == Some(true) {
            return;
        }
        for id in parents.keys().map(String::as_str) {
            if with_child.contains(id) || !(self.closed.contains(id) || self.position.bookmark.is_done(id)) {
                continue;
            }
            let since_ms = before.get(id).copied().unwrap_or(listing.began_ms);
            if listing.began_ms < since_ms + CHILD_MS {
                self.times.entry(id.to_owned()).or_insert(self.position.complete_ms);
            }
            if is_foreign {
                self.childless.insert(id.to_owned(), since_ms);
            } else {
                self.listed_ms = None;
            }
        }
    }
}
