//! Reads all shards of a stream at once, each after its parent, for `dynamo copy` and `dynamo trigger`. It goes on
//! behind records that were trimmed, and notes the gap. Its user stores the [`Position`].

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dynamo_dynamodb::{
    Operation,
    streams::{Bookmark, Parents, Place, ShardReader, Start, StreamProblem},
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    api::{Api, CallError, Insistence},
    description::{list, text},
};
use crate::failure::Failure;

/// The pause after a shard has had nothing new. AWS allows five calls a second.
const PAUSE: Duration = Duration::from_millis(200);
const LISTING_PAUSE: Duration = Duration::from_secs(10);
/// For how long a closed shard is expected to get a child.
const CHILD_MS: u64 = 60_000;
/// AWS gives empty pages for the stretches of a shard that have no records. So a reader asks without a pause, and only
/// so many empty pages in a row, or this long without a record, count as the shard's present end. Both are guesses.
const EMPTY_PAGES: u32 = 500;
const EMPTY_MS: u64 = 8000;
/// A record of this age lies at the present end.
const FRESH_MS: u64 = 10_000;

/// The time by this machine's clock.
pub fn now_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default()
}

/// When a record was made. Some emulators give a text. A record without a time is new.
pub fn time_ms(record: &Value) -> u64 {
    let time = &record["dynamodb"]["ApproximateCreationDateTime"];
    let in_text = || text(time).parse::<Timestamp>().or_else(|_| format!("{}Z", text(time)).parse()).ok();
    let seconds = time.as_f64().or_else(|| Some(in_text()?.as_second() as f64));
    seconds.map_or_else(now_ms, |seconds| (seconds * 1000.0) as u64)
}

/// How far a stream is handled.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    pub bookmark: Bookmark,
    /// All records before about this time are handled.
    pub complete_ms: u64,
    /// For the shards of another server that were read to their present end. They spare the empty pages up to there.
    iterators: BTreeMap<String, String>,
}

impl Position {
    /// For a reader that has just begun.
    pub fn new(bookmark: Bookmark, complete_ms: u64) -> Self {
        Self { bookmark, complete_ms, iterators: BTreeMap::new() }
    }
}

/// The reader of one table's streams.
pub struct Reading<'a> {
    api: &'a Api,
    how: &'a Insistence,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    position: Position,
    /// [`Position::complete_ms`] of each shard that is being read, or whose children are not yet.
    times: BTreeMap<String, u64>,
    gap: Option<&'static str>,
}

/// One shard, while it is read.
pub struct Shard<'a> {
    reading: &'a Reading<'a>,
    pub id: String,
    /// The stream's ARN.
    pub stream: String,
    reader: ShardReader,
    /// Whether the iterator is of an earlier run, and not yet proven.
    is_inherited: bool,
    /// Until it is at the present end: the empty pages in a row, and when they began.
    search: Option<(u32, u64)>,
    is_idle: bool,
    /// All records before this time were returned.
    read_ms: u64,
}

const TRIMMED: &str = "the stream has deleted old records before they were read";

impl<'a> Reading<'a> {
    pub fn new(api: &'a Api, how: &'a Insistence, position: Position) -> Self {
        Self { api, how, state: RefCell::new(State { position, ..State::default() }) }
    }

    /// The position, and why it has passed over records since the last call. Store both together.
    pub fn take_position(&self) -> (Position, Option<&'static str>) {
        let mut state = self.state.borrow_mut();
        (state.position.clone(), state.gap.take())
    }

    /// See [`Position::complete_ms`].
    pub fn complete_ms(&self) -> u64 {
        self.state.borrow().position.complete_ms
    }

    /// The ARN of the stream that it reads. It is empty before the first one.
    pub fn stream(&self) -> String {
        self.state.borrow().position.bookmark.stream.clone()
    }

    /// Goes on with this stream. The changes between two streams are in neither.
    pub fn switch_to(&self, stream: &str) {
        let State { position, times, gap } = &mut *self.state.borrow_mut();
        if position.bookmark.stream == stream {
            return;
        }
        if !position.bookmark.stream.is_empty() {
            *gap = Some("the table has a new stream: it was switched off and on, restored, or may have lost writes");
        }
        *position = Position::new(Bookmark::in_stream(&position.bookmark.table, stream), position.complete_ms);
        times.clear();
    }

    /// Gives each shard to `each`, which reads it to its end. Returns when the stream has ended or is gone.
    pub async fn run(
        &'a self,
        start: Start,
        each: impl AsyncFn(Shard<'a>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let (mut work, mut running, mut pause) = (FuturesUnordered::new(), BTreeSet::new(), Duration::ZERO);
        loop {
            let listing = async {
                sleep(pause).await;
                self.list().await
            };
            let listed = tokio::select! {
                listed = listing => listed,
                Some(ended) = work.next() => {
                    let id: Result<String, Failure> = ended;
                    running.remove(&id?);
                    pause = Duration::ZERO;
                    continue;
                }
            };
            let (shards, has_ended) = match listed {
                // Records that were read already are still handled.
                Err(error) if error.is("ResourceNotFoundException") => (Vec::new(), true),
                listed => listed?,
            };
            for shard in self.begin(&self.on_shards(&shards, start), &mut running) {
                let (id, reading) = (shard.id.clone(), each(shard));
                work.push(async move { reading.await.map(|()| id) });
            }
            if running.is_empty() && has_ended {
                return Ok(());
            }
            let awaits_children = running.is_empty() || self.state.borrow().times.len() > running.len();
            pause = if awaits_children { PAUSE } else { LISTING_PAUSE };
        }
    }

    /// All shards, and whether the stream has ended.
    async fn list(&self) -> Result<(Vec<Value>, bool), CallError> {
        let (mut call, mut shards, mut has_ended) = (json!({ "StreamArn": self.stream() }), Vec::new(), None);
        loop {
            let page = self.api.insist(self.how, Operation::DescribeStream, &call).await?["StreamDescription"].take();
            // The status of the first page counts, because shards may be added between two pages.
            let has_ended = *has_ended.get_or_insert(page["StreamStatus"] == "DISABLED");
            shards.extend(list(&page["Shards"]).cloned());
            if page["LastEvaluatedShardId"].is_null() {
                return Ok((shards, has_ended));
            }
            call["ExclusiveStartShardId"] = page["LastEvaluatedShardId"].clone();
        }
    }

    fn on_shards(&self, shards: &[Value], start: Start) -> Parents {
        if shards.is_empty() {
            return Parents::new();
        }
        let State { position, gap, .. } = &mut *self.state.borrow_mut();
        let (parents, has_missed) = position.bookmark.on_shards(shards, start);
        *gap = gap.or(has_missed.then_some(TRIMMED));
        position.iterators.retain(|shard, _| parents.contains_key(shard));
        parents
    }

    /// The shards that can begin now.
    fn begin(&'a self, parents: &Parents, running: &mut BTreeSet<String>) -> Vec<Shard<'a>> {
        let State { position, times, .. } = &mut *self.state.borrow_mut();
        let mut shards = Vec::new();
        for (id, place) in position.bookmark.ready(parents) {
            // A parent that is no longer listed may still have records in memory.
            if parents[id].as_ref().is_some_and(|parent| running.contains(parent)) || !running.insert(id.clone()) {
                continue;
            }
            let reader = ShardReader { place: place.clone(), iterator: position.iterators.get(id).cloned() };
            let is_inherited = reader.iterator.is_some();
            times.insert(id.clone(), position.complete_ms);
            shards.push(Shard {
                reading: self,
                id: id.clone(),
                stream: position.bookmark.stream.clone(),
                reader,
                is_inherited,
                search: Some((0, now_ms())),
                is_idle: false,
                read_ms: position.complete_ms,
            });
        }
        let has_child = |id: &String| parents.values().any(|parent| parent.as_ref() == Some(id));
        times.retain(|id, time_ms| running.contains(id) || (!has_child(id) && now_ms() < *time_ms + CHILD_MS));
        shards
    }
}

impl Shard<'_> {
    /// The next page, which may be empty. `None`: the shard has ended. Call [`Shard::advance`] after each.
    pub async fn next(&mut self) -> Result<Option<Vec<Value>>, Failure> {
        if self.reader.place == Place::Done {
            return Ok(None);
        }
        if std::mem::take(&mut self.is_idle) {
            sleep(PAUSE).await;
        }
        let (Reading { api, how, state }, began_ms) = (self.reading, now_ms());
        let (operation, call) = self.reader.call(&self.stream, &self.id);
        let answer = match std::mem::take(&mut self.is_inherited) {
            true => api.call_once(None, operation, &call).await.map_err(|_| None),
            false => api.insist(how, operation, &call).await.map_err(Some),
        };
        let read = match answer {
            Ok(answer) => self.reader.on_answer(Ok(answer)),
            Err(None) => self.reader.on_answer(Err(("ExpiredIteratorException", ""))),
            // The next listing says what is left.
            Err(Some(error)) if error.is("ResourceNotFoundException") => {
                sleep(PAUSE).await;
                return Ok(None);
            }
            Err(Some(CallError::Refused { name, message })) => match self.reader.on_answer(Err((&name, &message))) {
                Err(StreamProblem::Refused(_)) => return Err(CallError::Refused { name, message }.into()),
                read => read,
            },
            Err(Some(error)) => return Err(error.into()),
        };
        let Ok(records) = read else {
            state.borrow_mut().gap = Some(TRIMMED);
            // A shard that is gone refuses this, too.
            let place =
                if call["ShardIteratorType"] == "TRIM_HORIZON" { Place::Done } else { Place::At(Start::Oldest) };
            self.reader = ShardReader { place, iterator: None };
            return Ok(Some(Vec::new()));
        };
        if let Some(last) = records.last() {
            self.read_ms = time_ms(last).min(began_ms);
            self.search = (self.read_ms + FRESH_MS < began_ms).then(|| (0, now_ms()));
        } else if operation == Operation::GetShardIterator {
            self.search = Some((0, now_ms()));
        } else if self.reader.iterator.is_some() {
            let goes_on = |(pages, since_ms): &(u32, u64)| *pages < EMPTY_PAGES && began_ms < since_ms + EMPTY_MS;
            let search = self.search.filter(|search| goes_on(search) && !self.reader.is_ours());
            (self.search, self.is_idle) = (search.map(|(pages, since_ms)| (pages + 1, since_ms)), search.is_none());
            self.read_ms = if self.is_idle { began_ms } else { self.read_ms };
        }
        Ok(Some(records))
    }

    /// Moves the position behind the records that [`Shard::next`] has returned, or else up to the first one that is
    /// not handled yet, which has this sequence number and time.
    pub fn advance(&self, waiting: Option<(&str, u64)>) {
        let State { position, times, .. } = &mut *self.reading.state.borrow_mut();
        let (place, time_ms) = match waiting {
            Some((number, time_ms)) => (Place::Before(number.to_owned()), time_ms),
            None => (self.reader.place.clone(), self.read_ms),
        };
        position.bookmark.advance(&self.id, place);
        let is_kept = waiting.is_none() && self.search.is_none() && !self.reader.is_ours();
        match self.reader.iterator.clone().filter(|_| is_kept) {
            Some(iterator) => position.iterators.insert(self.id.clone(), iterator),
            None => position.iterators.remove(&self.id),
        };
        times.insert(self.id.clone(), time_ms);
        position.complete_ms = times.values().copied().fold(time_ms, u64::min);
    }
}
