//! Reads one shard, at the pace that its server allows.

use std::cell::RefCell;

use dynamo_dynamodb_server::Operation;
use serde_json::Value;

use super::{Position, ReaderState, ShardCursor, ShardReader, Start, StreamReader, TRIMMED, time_ms};
use crate::{DynamoDb, Result};

/// The least time between two pages of another server. Lambda asks as often, and AWS bills each call.
pub const PAGE_PAUSE_MS: u64 = 250;
/// The pause after an empty page at the present end: in our clusters, and at most at another server.
const OWN_IDLE_MS: u64 = 200;
const IDLE_MAX_MS: u64 = 2000;
/// AWS gives empty pages for the parts of a shard that have no records. They count as the present end after this
/// time, or in a thorough search after so many in a row. Both numbers are guesses.
const USUAL_MS: u64 = 8000;
const THOROUGH_PAGES: u32 = 100;
/// A record of this age lies at the present end.
const FRESH_MS: u64 = 10_000;

/// One shard, while it is read.
pub struct Shard<'a> {
    owner: &'a StreamReader<'a>,
    /// The shard's id.
    pub id: String,
    /// The stream's ARN.
    pub stream: String,
    cursor: RefCell<Cursor>,
}

struct Cursor {
    reader: ShardReader,
    /// Whether the iterator is of an earlier run, so that the server may not know it.
    is_inherited: bool,
    pace: Pace,
    next_call_ms: u64,
    /// All records before this time seem to be returned.
    read_ms: u64,
    /// The last [`ReaderState::thorough_until_ms`] that it has seen.
    thorough_until_ms: u64,
}

/// Where the reader seems to be in the shard of another server.
#[derive(Clone, Copy)]
enum Pace {
    Searching { empty_pages: u32, since_ms: Option<u64> },
    AtEnd { pause_ms: u64 },
}

const NEW_SEARCH: Pace = Pace::Searching { empty_pages: 0, since_ms: None };

impl<'a> Shard<'a> {
    pub(super) fn new(owner: &'a StreamReader<'a>, position: &Position, id: &str, start: &ShardCursor) -> Self {
        let iterator = position.iterators.get(id).cloned();
        let cursor = Cursor {
            is_inherited: iterator.is_some(),
            reader: ShardReader { cursor: start.clone(), iterator },
            pace: NEW_SEARCH,
            next_call_ms: 0,
            read_ms: position.complete_ms,
            thorough_until_ms: 0,
        };
        Self { owner, id: id.to_owned(), stream: position.bookmark.stream.clone(), cursor: cursor.into() }
    }

    /// The next page, which may be empty. `None`: the shard has ended.
    pub async fn next(&self) -> Result<Option<Vec<Value>>> {
        if self.cursor.borrow().reader.cursor == ShardCursor::Done {
            return Ok(None);
        }
        let host = &self.owner.client.host;
        let next_call_ms = self.cursor.borrow().next_call_ms;
        host.sleep_until(next_call_ms).await;
        let requested_ms = host.wall_ms();
        let (operation, call) = self.cursor.borrow().reader.call(&self.stream, &self.id);
        let client = self.owner.client;
        let is_inherited = std::mem::take(&mut self.cursor.borrow_mut().is_inherited);
        let response = if is_inherited {
            // Some emulators answer an iterator that they have forgotten with the status 500, which no retry mends.
            match client.attempt(operation, &call).await {
                Err(error) if error.is_throttled() => client.call(operation, &call).await,
                response => response,
            }
        } else {
            client.call(operation, &call).await
        };
        match response {
            Ok(response) => return Ok(Some(self.on_page(operation, response, requested_ms))),
            Err(error) if is_inherited || error.is("ExpiredIteratorException") => {
                self.cursor.borrow_mut().reader.iterator = None;
            }
            Err(error) if error.is("TrimmedDataAccessException") => {
                self.owner.state.borrow_mut().gap = Some(TRIMMED);
                // A shard that is gone refuses its oldest record, too.
                let is_gone = call["ShardIteratorType"] == "TRIM_HORIZON";
                let cursor = if is_gone { ShardCursor::Done } else { ShardCursor::At(Start::Oldest) };
                self.cursor.borrow_mut().reader = ShardReader { cursor, iterator: None };
            }
            // The position stays, and the next listing says what is left.
            Err(error) if error.is_not_found() => {
                host.sleep(PAGE_PAUSE_MS).await;
                return Ok(None);
            }
            Err(error) => return Err(error),
        }
        self.cursor.borrow_mut().next_call_ms = host.now_ms() + PAGE_PAUSE_MS;
        Ok(Some(Vec::new()))
    }

    fn on_page(&self, operation: Operation, response: Value, requested_ms: u64) -> Vec<Value> {
        let mut cursor = self.cursor.borrow_mut();
        let mut state = self.owner.state.borrow_mut();
        let records = cursor.reader.on_response(Ok(response)).expect("only an error is a problem");
        let is_open = cursor.reader.iterator.is_some();
        let is_ours = cursor.reader.is_ours();
        if is_open {
            state.is_ours = Some(is_ours);
        }
        if cursor.thorough_until_ms != state.thorough_until_ms || operation == Operation::GetShardIterator {
            cursor.thorough_until_ms = state.thorough_until_ms;
            cursor.pace = NEW_SEARCH;
        }
        let pause_ms = match records.last() {
            Some(last) => {
                cursor.on_record(time_ms(last).unwrap_or(requested_ms), requested_ms);
                if is_ours { 0 } else { PAGE_PAUSE_MS }
            }
            None if operation == Operation::GetShardIterator || !is_open => 0,
            None if is_ours => {
                cursor.read_ms = requested_ms;
                OWN_IDLE_MS
            }
            // A closed shard has an end, so an empty page before that is only a gap between records.
            None if state.closed.contains(&self.id) => PAGE_PAUSE_MS,
            None => cursor.on_empty_page(requested_ms),
        };
        cursor.next_call_ms = self.owner.client.host.now_ms() + pause_ms;
        records
    }

    /// Moves the position behind all records that [`Shard::next`] has returned.
    pub fn pass_all(&self) {
        let Cursor { reader, read_ms, .. } = &*self.cursor.borrow();
        // Our iterators say no more than the cursor does.
        let iterator = if reader.is_ours() { None } else { reader.iterator.clone() };
        self.advance(reader.cursor.clone(), *read_ms, iterator);
    }

    /// Moves the position in front of the record with this sequence number and time.
    pub fn pass_until(&self, sequence: &str, time_ms: u64) {
        self.advance(ShardCursor::Before(sequence.to_owned()), time_ms, None);
    }

    fn advance(&self, cursor: ShardCursor, time_ms: u64, iterator: Option<String>) {
        let ReaderState { position, times, .. } = &mut *self.owner.state.borrow_mut();
        assert_eq!(position.bookmark.stream, self.stream, "the reader switches streams only between two runs");
        position.bookmark.advance(&self.id, cursor);
        match iterator {
            Some(iterator) => position.iterators.insert(self.id.clone(), iterator),
            None => position.iterators.remove(&self.id),
        };
        times.insert(self.id.clone(), time_ms);
        position.complete_ms = times.values().copied().fold(time_ms, u64::min);
    }
}

impl Cursor {
    fn is_thorough(&self) -> bool {
        self.read_ms < self.thorough_until_ms
    }

    fn on_record(&mut self, created_ms: u64, requested_ms: u64) {
        self.read_ms = created_ms.min(requested_ms);
        let is_fresh = requested_ms < self.read_ms + FRESH_MS && !self.is_thorough();
        self.pace = if is_fresh { Pace::AtEnd { pause_ms: PAGE_PAUSE_MS } } else { NEW_SEARCH };
    }

    /// Returns the pause before the next page.
    fn on_empty_page(&mut self, requested_ms: u64) -> u64 {
        let pause_ms = match self.pace {
            Pace::Searching { empty_pages, since_ms } => {
                let since_ms = since_ms.unwrap_or(requested_ms);
                let goes_on =
                    if self.is_thorough() { empty_pages < THOROUGH_PAGES } else { requested_ms < since_ms + USUAL_MS };
                if goes_on {
                    self.pace = Pace::Searching { empty_pages: empty_pages + 1, since_ms: Some(since_ms) };
                    return PAGE_PAUSE_MS;
                }
                PAGE_PAUSE_MS
            }
            Pace::AtEnd { pause_ms } => pause_ms,
        };
        self.read_ms = requested_ms;
        if self.is_thorough() {
            return PAGE_PAUSE_MS;
        }
        self.pace = Pace::AtEnd { pause_ms: IDLE_MAX_MS.min(pause_ms + PAGE_PAUSE_MS / 2) };
        pause_ms
    }
}
