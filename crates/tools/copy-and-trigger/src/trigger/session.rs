//! One process of a trigger, from when it gets the lease until it stops or loses it.

use std::{
    cell::{Cell, RefCell},
    future::pending,
};

use dynamo_dynamodb_client::{
    Error, Result, Rule,
    host::{LocalBoxFuture, race, unless},
    stream::{Bookmark, Position, Start, StreamReader, label},
    types::TableDescription,
};
use tokio::sync::Semaphore;

use super::{
    CLUSTER, LEASE_MS, Lease, Trigger,
    delivery::deliver_shard,
    handler::{Event, Verdict},
    store::{Report, Store},
};

/// The holder begins no call later than this after its last renewal began.
const HELD_MS: u64 = 8000;
const _: () = assert!(HELD_MS < LEASE_MS);
const RENEWAL_MS: u64 = 2000;
/// The pause between two checks of whether the position has moved.
const SAVING_MS: u64 = 100;
const COUNTING_MS: u64 = 5000;
const NO_STREAM_PAUSE_MS: u64 = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Delivering,
    /// The process was told to stop, or has lost the lease. It begins no call, and waits for those under way.
    Draining,
}

pub(super) struct Session<'a> {
    pub trigger: &'a Trigger,
    pub store: &'a Store,
    reader: StreamReader<'a>,
    /// Where it begins if it has no position.
    start: Start,
    stage: Cell<Stage>,
    held_until_ms: Cell<u64>,
    /// Rises with each write of the state.
    beat: Cell<u64>,
    permits: Semaphore,
    /// When each call that is under way began.
    calls_ms: RefCell<Vec<u64>>,
    longest_call_ms: Cell<u64>,
    /// A gap that is not stored yet.
    gap: Cell<Option<&'static str>>,
    pub delivered: Cell<u64>,
    dead_letters: Cell<u64>,
}

impl<'a> Session<'a> {
    pub fn new(trigger: &'a Trigger, store: &'a Store, Lease { began_ms, before }: Lease) -> Self {
        let settings = &trigger.settings;
        let position = trigger.known_position.borrow().clone();
        let is_new = position.is_none() && settings.start_after.is_none();
        // This process knows a position, and the stored state has none.
        let is_deleted = position.is_some() && before.position.is_none();
        let first = || Position::new(Bookmark::new(&settings.table), trigger.host.wall_ms());
        Self {
            trigger,
            store,
            reader: StreamReader::new(&store.client, position.unwrap_or_else(first), settings.start_after.as_ref()),
            start: if is_new { settings.start } else { Start::Oldest },
            stage: Cell::new(Stage::Delivering),
            held_until_ms: Cell::new(began_ms + HELD_MS),
            beat: Cell::new(before.beat + 1),
            permits: Semaphore::new(settings.concurrency),
            calls_ms: RefCell::default(),
            longest_call_ms: Cell::new(0),
            gap: Cell::new(is_deleted.then_some("the trigger's state was deleted, with any dead letters")),
            delivered: Cell::new(before.delivered),
            dead_letters: Cell::new(before.dead_letters),
        }
    }

    /// Delivers until `stop`, until the lease is lost, or until a call to the cluster fails.
    pub async fn run(&self, stop: impl Future) -> Result<()> {
        let Trigger { host, problems, handler, .. } = self.trigger;
        if let wait_ms @ 1.. = self.grace_left_ms() {
            host.note(&format!("waiting {}s, so that the handler can end earlier calls", wait_ms.div_ceil(1000)));
        }
        let work = self.work();
        let Some(Err(error)) = unless(self.drain(stop), work).await else {
            // The next process waits for abandoned calls only if it finds the lease held.
            let releases = self.grace_left_ms() == 0;
            let saved = host.within(RENEWAL_MS, self.save(self.report(), releases)).await;
            let late = "the last position was not stored in time, so the next process repeats some records";
            return saved.unwrap_or_else(|| Err(Error::Unavailable(late.to_owned())));
        };
        // A failure of the reader has dropped these calls.
        if let Some(began_ms) = self.calls_ms.borrow().last() {
            self.trigger.await_abandoned_calls((began_ms + handler.timeout_ms).saturating_sub(host.now_ms()));
        }
        problems.parts.borrow_mut().clear();
        problems.set(CLUSTER, &error.to_string());
        // If this fails too, the stored position is only older.
        host.within(RENEWAL_MS, self.save(self.report(), false)).await;
        Err(error)
    }

    fn work(&self) -> LocalBoxFuture<'_, Result<!>> {
        let keep_state = async {
            let failed = race(self.keep_lease(), self.count_dead_letters()).await;
            self.finish_calls().await;
            failed
        };
        race(keep_state, self.deliver())
    }

    async fn drain(&self, stop: impl Future) {
        let host = &self.trigger.host;
        stop.await;
        if !self.calls_ms.borrow().is_empty() && host.keeps(Rule::StopFinishesCalls) {
            host.note("stopping when the handler has answered");
            self.finish_calls().await;
        }
    }

    async fn finish_calls(&self) {
        self.stage.set(Stage::Draining);
        self.trigger.host.until(|| self.calls_ms.borrow().is_empty()).await;
    }

    fn grace_left_ms(&self) -> u64 {
        self.trigger.abandoned_until_ms.get().saturating_sub(self.trigger.host.now_ms())
    }

    /// The calls that are under way count too.
    fn longest_call_ms(&self) -> u64 {
        let oldest_ms = self.calls_ms.borrow().first().map_or(0, |began_ms| self.trigger.host.now_ms() - began_ms);
        self.longest_call_ms.get().max(oldest_ms)
    }

    /// Calls the handler when this process may, and the limit of concurrent calls allows it.
    pub async fn invoke(&self, events: &[Event], on_timeout: impl Fn(&str)) -> Verdict {
        let Trigger { host, handler, abandoned_until_ms, settings, .. } = self.trigger;
        host.sleep_until(abandoned_until_ms.get()).await;
        let _permit = self.permits.acquire().await;
        if self.stage.get() == Stage::Draining {
            return pending().await;
        }
        let began_ms = host.now_ms();
        if began_ms >= self.held_until_ms.get() {
            return Verdict::Away("the lease has run out".to_owned());
        }
        assert!(self.calls_ms.borrow().len() < settings.concurrency, "each call has a permit");
        self.calls_ms.borrow_mut().push(began_ms);
        let verdict = handler.invoke(&**host, events, on_timeout).await;
        if verdict == Verdict::Handled {
            self.longest_call_ms.update(|longest_ms| longest_ms.max(host.now_ms() - began_ms));
        }
        let mut calls_ms = self.calls_ms.borrow_mut();
        let own = calls_ms.binary_search(&began_ms).expect("calls are listed in the order in which they began");
        calls_ms.remove(own);
        verdict
    }

    fn report(&self) -> Report {
        let Trigger { host, problems, handler, .. } = self.trigger;
        if let Some(why) = self.reader.take_gap()
            && host.keeps(Rule::GapIsReported)
        {
            host.note(&format!("the handler has MISSED records: {why}"));
            self.gap.set(Some(why));
        }
        Report {
            position: self.reader.position(),
            gap: self.gap.get(),
            problem: problems.first(),
            handler: handler.client.redacted_address(),
            delivered: self.delivered.get(),
            dead_letters: self.dead_letters.get(),
            longest_call_ms: self.longest_call_ms().max(self.grace_left_ms()),
        }
    }

    async fn save(&self, report: Report, releases: bool) -> Result<()> {
        self.beat.update(|beat| beat + 1);
        self.store.save(&self.trigger.holder, self.beat.get(), &report, releases).await?;
        self.gap.set(None);
        if report.position.bookmark.is_fixed() {
            self.trigger.known_position.replace(Some(report.position));
        }
        Ok(())
    }

    /// Stores the position when it has moved, and in time to keep the lease.
    async fn keep_lease(&self) -> Result<!> {
        let Trigger { host, problems, settings, handler, .. } = self.trigger;
        let mut saved: Option<Bookmark> = None;
        let mut is_announced = false;
        loop {
            let began_ms = host.now_ms();
            let left_ms = self.held_until_ms.get().saturating_sub(began_ms);
            let report = self.report();
            if saved.as_ref() != Some(&report.position.bookmark) || left_ms <= HELD_MS - RENEWAL_MS {
                let bookmark = saved.insert(report.position.bookmark.clone());
                let late = || Error::Unavailable("the lease could not be renewed in time".to_owned());
                host.within(left_ms, self.save(report, false)).await.ok_or_else(late)??;
                self.held_until_ms.set(began_ms + HELD_MS);
                problems.age();
                if bookmark.is_fixed() && !is_announced {
                    is_announced = true;
                    host.note(&format!(
                        "sending the changes of {} to {}",
                        settings.table,
                        handler.client.redacted_address()
                    ));
                }
            }
            host.sleep(SAVING_MS).await;
        }
    }

    async fn count_dead_letters(&self) -> Result<!> {
        loop {
            self.dead_letters.set(self.store.count_dead_letters().await?);
            self.trigger.host.sleep(COUNTING_MS).await;
        }
    }

    /// Reads the position's stream to its end, and then the table's next one.
    async fn deliver(&self) -> Result<!> {
        let Trigger { host, problems, settings, .. } = self.trigger;
        let mut start = self.start;
        loop {
            let table = match self.trigger.describe(self.store).await {
                Err(error) if error.is_not_found() => None,
                described => Some(described?),
            };
            let newest = table.as_ref().and_then(TableDescription::stream);
            let needs_stream = self.reader.stream().is_empty() || self.reader.end().is_some();
            let is_skipped_to = |stream| settings.start_after.as_ref().is_some_and(|start| start.is_in(stream));
            match newest {
                Some(stream) if needs_stream || is_skipped_to(stream) => {
                    // The description may be stale.
                    if self.reader.end().is_some() && label(stream) == label(&self.reader.stream()) {
                        host.sleep(NO_STREAM_PAUSE_MS).await;
                    }
                    self.reader.switch_to(stream);
                }
                None if needs_stream => {
                    problems.set("stream", &format!("the table {} has no stream", settings.table));
                    host.sleep(NO_STREAM_PAUSE_MS).await;
                    continue;
                }
                _ => {}
            }
            problems.clear("stream");
            let region = table.as_ref().and_then(TableDescription::cluster_region);
            self.reader.run(start, |shard| deliver_shard(self, shard, region)).await?;
            // The next stream is read from its beginning, so that none of its records is missed.
            start = Start::Oldest;
        }
    }
}
