//! Delivers the records of one shard, in order for each item. A batch that fails holds up no other shard.
//!
//! The position passes a record only when the handler has taken it, no filter wants it, or it is a dead letter.

use std::cell::RefCell;

use dynamo_dynamodb_client::{Result, Rule, stream::Shard};
use dynamo_text::counted;
use futures_util::future::{try_join, try_join_all};
use serde_json::Value;
use tokio::sync::Notify;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Trigger,
    backlog::{Backlog, Fate, LaneStep},
    handler::{Event, Verdict},
    session::Session,
};

const PAUSE_MIN_MS: u64 = 100;
const PAUSE_MAX_MS: u64 = 10_000;

struct Delivery<'a> {
    session: &'a Session<'a>,
    shard: Shard<'a>,
    backlog: RefCell<Backlog<'a>>,
    /// Wakes the reader and the lanes when the backlog has changed.
    changed: Notify,
}

/// A batch, or the part of one that is left to send.
struct BatchPart<'a> {
    events: &'a [Event],
    /// How often its first record has failed.
    failures: u64,
}

/// Returns when all records of the shard are settled.
pub(super) async fn deliver_shard(session: &Session<'_>, shard: Shard<'_>, region: Option<&str>) -> Result<()> {
    let settings = &session.trigger.settings;
    let delivery = Delivery { session, shard, backlog: Backlog::new(settings).into(), changed: Notify::new() };
    let lanes = (0..settings.lanes).map(|lane| delivery.run_lane(lane));
    try_join(delivery.read(region), try_join_all(lanes)).await?;
    assert!(delivery.backlog.borrow().oldest().is_none(), "a child begins only when its parent is settled");
    Ok(())
}

impl Delivery<'_> {
    async fn read(&self, region: Option<&str>) -> Result<()> {
        let Trigger { host, settings, .. } = self.session.trigger;
        while let Some(records) = self.shard.next().await? {
            for mut record in records {
                Event::reshape(&mut record, &self.shard.stream, region);
                if settings.filters.is_empty() || settings.filters.iter().any(|pattern| pattern.matches(&record)) {
                    let event = Event::of(&record, host.wall_ms());
                    self.backlog.borrow_mut().push(event, self.lane_of(&record), host.now_ms());
                }
            }
            self.on_change();
            while self.backlog.borrow().is_full() {
                self.changed.notified().await;
            }
        }
        self.backlog.borrow_mut().has_ended = true;
        self.changed.notify_waiters();
        Ok(())
    }

    fn lane_of(&self, record: &Value) -> usize {
        let Trigger { host, settings, .. } = self.session.trigger;
        // A sum, because the attributes of a key may come in any order.
        let attributes = record["dynamodb"]["Keys"].as_object().into_iter().flatten();
        let hashes = attributes.map(|(name, value)| xxh3_64(format!("{name}{value}").as_bytes()));
        let hash = if host.keeps(Rule::OneLaneForAnItem) { hashes.fold(0, u64::wrapping_add) } else { host.random() };
        (hash % settings.lanes as u64) as usize
    }

    /// Moves the position in front of the oldest record that is not settled, and wakes the reader and the lanes.
    fn on_change(&self) {
        match self.backlog.borrow().oldest() {
            Some(event) if self.session.trigger.host.keeps(Rule::PositionWaits) => {
                self.shard.pass_until(&event.sequence, event.time_ms)
            }
            _ => self.shard.pass_all(),
        }
        self.changed.notify_waiters();
    }

    async fn run_lane(&self, lane: usize) -> Result<()> {
        let host = &self.session.trigger.host;
        loop {
            let step = self.backlog.borrow().next_step(lane, host.now_ms());
            match step {
                LaneStep::Send(batch) => self.send(lane, &batch).await?,
                LaneStep::Wait(Some(ms)) => _ = host.within(ms, self.changed.notified()).await,
                LaneStep::Wait(None) => self.changed.notified().await,
                LaneStep::End => return Ok(()),
            }
        }
    }

    /// Returns when each record of the batch is handled or a dead letter.
    async fn send(&self, lane: usize, batch: &[Event]) -> Result<()> {
        let Trigger { host, settings, problems, .. } = self.session.trigger;
        let name = format!("{} {lane}", self.shard.id);
        let mut pause_ms = PAUSE_MIN_MS;
        // This is a stack: the last part is sent next.
        let mut parts = vec![BatchPart { events: batch, failures: 0 }];
        while let Some(BatchPart { events, mut failures }) = parts.pop() {
            let is_old = |event: &&Event| settings.age_ms.is_some_and(|age_ms| event.time_ms + age_ms < host.wall_ms());
            let (old, events) = events.split_at(events.iter().take_while(is_old).count());
            self.discard(lane, old, "they are older than MaximumRecordAgeInSeconds").await?;
            if events.is_empty() {
                continue;
            }
            let verdict = self.session.invoke(events, |why| problems.set(&name, why)).await;
            let (handled, events) = events.split_at(verdict.handled_of(events.len()));
            if !handled.is_empty() {
                self.settle(lane, handled, Fate::Handled);
                failures = 0;
                pause_ms = PAUSE_MIN_MS;
            }
            let why = match verdict {
                Verdict::Handled => continue,
                Verdict::Failed { .. } if settings.bisects && events.len() > 1 => {
                    let (first, second) = events.split_at(events.len() / 2);
                    parts.extend([second, first].map(|events| BatchPart { events, failures }));
                    continue;
                }
                Verdict::Failed { why, .. } if settings.retries.is_some_and(|retries| failures >= retries) => {
                    self.discard(lane, events, &why).await?;
                    pause_ms = PAUSE_MIN_MS;
                    continue;
                }
                Verdict::Failed { why, .. } => {
                    failures += 1;
                    why
                }
                Verdict::Away(why) => why,
            };
            parts.push(BatchPart { events, failures });
            problems.set(&name, &why);
            host.sleep(pause_ms).await;
            pause_ms = PAUSE_MAX_MS.min(2 * pause_ms);
        }
        problems.clear(&name);
        Ok(())
    }

    async fn discard(&self, lane: usize, events: &[Event], why: &str) -> Result<()> {
        let host = &self.session.trigger.host;
        if events.is_empty() {
            return Ok(());
        }
        if host.keeps(Rule::DeadLetterIsStored) {
            self.session.store.add_dead_letters(events, why).await?;
        }
        host.note(&format!("stored {}: {why}", counted(events.len() as u64, "dead letter")));
        self.settle(lane, events, Fate::DeadLetter);
        Ok(())
    }

    fn settle(&self, lane: usize, events: &[Event], fate: Fate) {
        // A record counts when the position passes it, so a repeated one counts once.
        let passed = self.backlog.borrow_mut().settle(lane, events, fate);
        self.session.delivered.update(|delivered| delivered + passed);
        self.on_change();
    }
}
