//! The copy of one table: its scan, the keys that its stream names, and their refreshing.
//!
//! Keys wait in rounds. New ones join the open round, and only closed rounds are refreshed, one after the other. So no
//! two writes of one key are under way at once, and a key that changes during its refresh is read again.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    convert::Infallible,
    time::Duration,
};

use bytes::Bytes;
use dynamo_dynamodb::{
    portable::{ItemFormat, with_keys},
    streams::Start,
};
use futures_util::{StreamExt, TryStreamExt, future::try_join_all, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    Goal, POLL, Plan, QUIET, Run,
    check::Digests,
    end::{BATCH_ITEMS, Pages},
    plan::mark_in,
    state::TableState,
    until,
};
use crate::{
    failure::Failure,
    tables::{
        api::LATE_WRITE,
        cells::{self, inert},
        reading::{Reading, Shard, now_ms, time_ms},
    },
};

/// How many batches each segment of the scan writes at once, and how many the refreshing.
const SCAN_BATCHES: usize = 4;
const REFRESH_BATCHES: usize = 16;
/// How often it looks whether both tables are still the same, and the target still its own.
const GUARD_PAUSE: Duration = Duration::from_secs(15);
/// AWS keeps records for 24 hours, and does not always say that some are gone.
const RETENTION_MS: u64 = 23 * 3_600_000;

/// The copy of one table.
pub struct TableCopy<'a> {
    pub(super) run: &'a Run,
    pub name: String,
    /// The source's own estimate.
    pub expected_items: u64,
    pub(super) key_names: Vec<String>,
    format: ItemFormat,
    pub(super) state: RefCell<TableState>,
    reading: Reading<'a>,
    has_stream: bool,
    /// The open round.
    round: Cell<u64>,
    /// The keys that waited at this time are refreshed.
    refreshed_at: Cell<Instant>,
    /// The target has the changes before this time.
    complete_ms: Cell<u64>,
    last_write: Cell<Instant>,
    /// Until then, writes of an earlier run may still arrive at the target.
    settled: Instant,
    /// How many gaps this run has met.
    pub(super) gaps: Cell<u64>,
    /// The comparison that is under way.
    pub(super) digests: RefCell<Option<Digests>>,
    pub(super) is_compared: Cell<bool>,
    /// How many items this run has found different without a cause.
    pub unexplained: Cell<u64>,
}

impl<'a> TableCopy<'a> {
    pub fn new(run: &'a Run, Plan { name, mut state, source, is_resumed, .. }: Plan) -> Result<Self, Failure> {
        let key_names = source.key_names();
        let keys = Vec::from_iter(key_names.iter().map(|key| (key.clone(), source.type_of(key).to_owned())));
        let format = with_keys(&keys).and_then(|definition| ItemFormat::of_definition(&definition));
        let (now, has_stream) = (Instant::now(), source.stream().is_some());
        // Without a stream, nothing says what has changed since the last run.
        state.has_gap |= is_resumed && (!has_stream || state.position.bookmark.stream.is_empty());
        state.is_in_doubt |= run.compares || run.goal == Goal::Once || state.has_gap;
        Ok(Self {
            run,
            expected_items: source.0["ItemCount"].as_u64().unwrap_or_default(),
            key_names,
            format: format.map_err(|error| Failure::usage(format!("the key of {name}: {}", error.message())))?,
            reading: Reading::new(&run.source.streams, &run.source.how, state.position.clone()),
            has_stream,
            round: Cell::new(run.folder.rounds(&name, 0)?.map_or(0, |(_, last)| last + 1)),
            refreshed_at: Cell::new(now),
            complete_ms: Cell::new(0),
            last_write: Cell::new(now),
            settled: if is_resumed { now + LATE_WRITE } else { now },
            gaps: Cell::new(0),
            digests: RefCell::default(),
            is_compared: Cell::new(false),
            unexplained: Cell::new(0),
            state: RefCell::new(state),
            name,
        })
    }

    /// The state to store.
    pub fn state(&self) -> TableState {
        let ((position, gap), mut state) = (self.reading.take_position(), self.state.borrow_mut());
        let is_too_old = state.position.complete_ms.max(state.since_ms) + RETENTION_MS < now_ms();
        let gap = gap.or((is_too_old && self.has_stream && !state.has_gap).then_some("the copy is a day behind"));
        if let Some(why) = gap {
            self.run.progress.note(format_args!("warning: {}: {why}. Both sides will be compared", self.name));
            (state.is_in_doubt, state.has_gap) = (true, true);
            self.gaps.set(self.gaps.get() + 1);
        }
        state.position = position;
        state.clone()
    }

    pub fn is_in_doubt(&self) -> bool {
        self.state().is_in_doubt
    }

    /// Whether it has done all that a single copy does.
    pub fn is_done(&self) -> bool {
        self.run.goal == Goal::Once && !self.is_in_doubt()
    }

    /// Whether this run has found both sides equal.
    pub fn is_compared_now(&self) -> bool {
        self.is_compared.get()
    }

    pub fn is_scanned(&self) -> bool {
        self.state.borrow().segments.iter().all(|segment| *segment == true)
    }

    /// How many items the comparison under way has read.
    pub fn comparing(&self) -> Option<u64> {
        self.digests.borrow().as_ref().map(Digests::items)
    }

    /// How far the target is behind. `None`: that is not known yet.
    pub fn lag_ms(&self) -> Option<u64> {
        let complete_ms = self.complete_ms.get();
        (complete_ms > self.state.borrow().since_ms).then(|| now_ms().saturating_sub(complete_ms))
    }

    pub(super) fn since_last_write(&self) -> Duration {
        self.last_write.get().elapsed()
    }

    /// Whether the target has a stretch of [`QUIET`] without a write, and all before it.
    pub(super) fn is_quiet(&self) -> bool {
        self.lag_ms().is_some_and(|lag_ms| self.since_last_write() >= QUIET + Duration::from_millis(lag_ms))
    }

    /// Waits until the target has the changes before this time, and all keys that wait now.
    pub(super) async fn catch_up(&self, time_ms: u64) {
        until(|| !self.has_stream || self.reading.complete_ms() >= time_ms).await;
        let now = Instant::now();
        until(|| self.refreshed_at.get() >= now).await;
    }

    /// An item's key and content, in a form that is the same whichever server has written the JSON.
    pub(super) fn canonical(&self, item: &Value) -> Result<(Vec<u8>, Bytes), Failure> {
        let (key, content) = self.format.from_json(format!(r#"{{"Item":{item}}}"#).as_bytes()).map_err(|error| {
            let (key, why) = (self.show_key(item), inert(error.message()));
            Failure::usage(format!("the item {key} of {} can't be read: {why}", self.name))
        })?;
        // With both lengths, no key is the start of another one.
        let lengths = [&key.partition_key, &key.sort_key].map(|part| (part.len() as u16).to_be_bytes());
        Ok(([lengths.as_flattened(), &key.partition_key, &key.sort_key].concat(), content))
    }

    pub(super) fn key_of(&self, item: &Value) -> Value {
        Value::Object(self.key_names.iter().map(|name| (name.clone(), item[name].clone())).collect())
    }

    pub(super) fn show_key(&self, item: &Value) -> String {
        cells::json(&self.key_of(item), &self.key_names, false)
    }

    /// Lets a key be read again.
    pub(super) fn add(&self, key: &[u8], json: &[u8]) -> Result<(), Failure> {
        self.run.folder.add(&self.name, self.round.get(), key, json)
    }

    async fn write(&self, requests: Vec<Value>) -> Result<(), Failure> {
        let key_of = |request: &Value| {
            self.show_key(request["PutRequest"].get("Item").unwrap_or(&request["DeleteRequest"]["Key"]))
        };
        let target = self.state.borrow().target.clone();
        self.run.target.write(&target, requests, key_of).await
    }

    /// Copies all items that it has not copied yet.
    pub(super) async fn scan(&self) -> Result<(), Failure> {
        let segments = self.state.borrow().segments.clone();
        let copy = async |(segment, after): (usize, &Value)| {
            let mut pages = Pages::new(&self.name, (segment, segments.len()), after.clone());
            while self.state.borrow().segments[segment] != true {
                let items = self.run.source.scan(&mut pages).await?;
                let count = items.len() as u64;
                let batches = stream::iter(items).map(put).chunks(BATCH_ITEMS).map(Ok);
                batches.try_for_each_concurrent(SCAN_BATCHES, |batch| self.write(batch)).await?;
                let mut state = self.state.borrow_mut();
                state.segments[segment] = if pages.after().is_null() { true.into() } else { pages.after().clone() };
                state.scanned += count;
            }
            Ok(())
        };
        try_join_all(segments.iter().enumerate().map(copy)).await.map(drop)
    }

    /// Follows the stream, and refreshes its keys once the scan has ended.
    pub(super) async fn keep_up(&self) -> Result<Infallible, Failure> {
        tokio::select! {
            failed = self.follow() => failed,
            failed = self.refresh() => failed,
        }
    }

    /// Returns the source's stream, unless a table was replaced, or the target is no longer this copy's.
    pub(super) async fn guard(&self) -> Result<Option<String>, Failure> {
        let (Run { source, target, .. }, state) = (self.run, self.state.borrow().clone());
        let found = target.describe(&state.target, &state.target_id).await?;
        if mark_in(&target.tags(&found).await?) != Some(&state.mark) {
            return Err(Failure::usage(format!("the target's table {} has lost this copy's tag", state.target)));
        }
        let stream = source.describe(&self.name, &state.source_id).await?.stream().map(str::to_owned);
        if self.has_stream && stream.is_none() {
            return Err(Failure::usage(format!("the stream of {} was switched off at the source", self.name)));
        }
        Ok(stream.filter(|_| self.has_stream))
    }

    async fn follow(&self) -> Result<Infallible, Failure> {
        loop {
            let stream = self.guard().await?;
            stream.iter().for_each(|stream| self.reading.switch_to(stream));
            let until_replaced = async {
                loop {
                    sleep(GUARD_PAUSE).await;
                    if self.guard().await? != stream {
                        return Ok::<_, Failure>(());
                    }
                }
            };
            tokio::select! {
                ended = self.reading.run(Start::Oldest, |shard| self.note_keys(shard)), if stream.is_some() => ended?,
                replaced = until_replaced => replaced?,
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn note_keys(&self, mut shard: Shard<'_>) -> Result<(), Failure> {
        let since_ms = self.state.borrow().since_ms;
        while let Some(records) = shard.next().await? {
            for record in records.iter().filter(|record| time_ms(record) >= since_ms) {
                let key = &record["dynamodb"]["Keys"];
                self.add(&self.canonical(key)?.0, key.to_string().as_bytes())?;
                // Items go on expiring after the writers have stopped.
                if record["userIdentity"].is_null() {
                    self.last_write.set(Instant::now());
                }
            }
            shard.advance(None);
        }
        Ok(())
    }

    async fn refresh(&self) -> Result<Infallible, Failure> {
        until(|| self.is_scanned() && Instant::now() >= self.settled).await;
        let (folder, mut first) = (&self.run.folder, 0);
        loop {
            let (began, complete_ms, open) = (Instant::now(), self.reading.complete_ms(), self.round.get() + 1);
            self.round.set(open);
            while let Some((round, _)) = folder.rounds(&self.name, first)?.filter(|(round, _)| *round < open) {
                let mut keys: Vec<(Vec<u8>, Value)> = Vec::new();
                loop {
                    let after = keys.pop().map(|(key, _)| key).unwrap_or_default();
                    keys = folder.waiting(&self.name, round, &after, 4 * REFRESH_BATCHES * BATCH_ITEMS)?;
                    if keys.is_empty() {
                        break;
                    }
                    let batches = stream::iter(keys.chunks(BATCH_ITEMS)).map(Ok);
                    batches.try_for_each_concurrent(REFRESH_BATCHES, |batch| self.refresh_batch(round, batch)).await?;
                }
                first = round + 1;
            }
            self.refreshed_at.set(began);
            self.complete_ms.set(complete_ms);
            sleep(2 * POLL).await;
        }
    }

    async fn refresh_batch(&self, round: u64, keys: &[(Vec<u8>, Value)]) -> Result<(), Failure> {
        let mut found = BTreeMap::new();
        for item in self.run.source.get(&self.name, keys.iter().map(|(_, key)| key.clone()).collect()).await? {
            found.insert(self.canonical(&self.key_of(&item))?.0, item);
        }
        let delete = |key: &Value| json!({ "DeleteRequest": { "Key": key } });
        self.write(keys.iter().map(|(key, json)| found.remove(key).map_or_else(|| delete(json), put)).collect())
            .await?;
        for (key, _) in keys {
            self.run.folder.remove(&self.name, round, key)?;
            let noted = self.digests.borrow().as_ref().map(|digests| digests.note_refresh(key));
            noted.transpose().map_err(|why| self.run.folder.failure(why))?;
        }
        self.state.borrow_mut().refreshed += keys.len() as u64;
        Ok(())
    }
}

fn put(item: Value) -> Value {
    let mut request = json!({});
    request["PutRequest"]["Item"] = item;
    request
}
