//! Delivers the logs of all partitions that the node leads.
//!
//! The sender works in *rounds*. It reads the new entries of many logs, and then sends each target one write with its
//! shipments from all of them. A target that fails is left out of the next rounds, until a probe succeeds. The feeds
//! that owe it something then read their logs again.
//!
//! A partition whose disks are full takes only deletions, and these free nothing until its log is trimmed. Such
//! partitions have rounds of their own, whose writes may use the targets' reserve.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    sync::atomic::{AtomicUsize, Ordering},
};

use dynamo_item::{Ballot, Error, log::Shipment};
use futures_util::{StreamExt, stream};

use super::{
    FeedId, Work,
    access::{Entries, LogAccess, PAGE_BYTES, Way},
    feed::{Feed, Sending},
    shipping::{Cargo, Packer, Target, send},
    waiting::while_answered,
};
use crate::{DatabaseError, TableSchema, backend::CONCURRENCY, error::Result};

/// A round begins to read no further log once it holds this much. An entry counts for `ENTRY_BYTES` more.
const ROUND_BYTES: usize = 8 << 20;
const ENTRY_BYTES: usize = 256;
const WRITES_IN_FLIGHT: usize = 128;
/// After a round the sender pauses this long for each entry. So a single write is sent at once, and many share writes.
const PAUSE_PER_ENTRY_MS: u64 = 2;
const PAUSE_MAX_MS: u64 = 30;
/// A write costs much more than a further shipment in it. So after a round with many writes, the pause may be this many
/// times as long as the round. Rounds are slow while the nodes are busy, and then get larger and cheaper.
const PAUSE_FACTOR: u64 = 4;
const MANY_WRITES: usize = 32;
const BUSY_PAUSE_MAX_MS: u64 = 1000;
/// A round goes on without the partitions that stay silent this long. The time doubles with each round that does so,
/// or a target that is only slow would never get anything. It halves after `CALM_MS` without such a round.
const TIMEOUT_MS: std::ops::RangeInclusive<u64> = 200..=6400;
const CALM_MS: u64 = 10_000;
/// The pause of a feed after a failed turn.
const RETRY_MS: u64 = 500;
/// The pause after probes, and after a reading of the catalog.
const AGAIN_MS: u64 = 200;

/// A feed's part in a round.
struct FeedRound<S> {
    id: FeedId,
    ballot: Ballot,
    sending: Sending<S>,
    /// The last position that was read.
    end: u64,
    entries: usize,
    /// Whether the log had more than one page.
    has_more: bool,
    shipments: Vec<(Target, Shipment)>,
    targets: BTreeSet<Target>,
}

/// How much a round reads.
struct Room {
    taken: AtomicUsize,
    /// Of one log. Few logs get large pages, because a target stores a position for each log in each write.
    page_bytes: usize,
}

impl Room {
    fn new(logs: usize) -> Room {
        Room { taken: AtomicUsize::new(0), page_bytes: (ROUND_BYTES / logs).clamp(PAGE_BYTES, ROUND_BYTES / 2) }
    }

    fn is_left(&self) -> bool {
        self.taken.load(Ordering::Relaxed) < ROUND_BYTES
    }
}

impl<S: TableSchema> Work<'_, S> {
    pub async fn deliver(&self) {
        let mut timeout_ms = *TIMEOUT_MS.start();
        let mut changed_ms = 0;
        loop {
            self.delivery.has_news.wait().await;
            let mut pause_ms = 0;
            let mut was_answered = true;
            let full = self.backend.full_partitions();
            for uses_reserve in [false, true] {
                let is_chosen = |partition| full.contains(&partition) == uses_reserve;
                let (its_pause_ms, its_answered) = self.round(timeout_ms, uses_reserve, &is_chosen).await;
                pause_ms = pause_ms.max(its_pause_ms);
                was_answered = was_answered && its_answered;
            }
            let now_ms = self.backend.now_ms();
            if !was_answered || now_ms >= changed_ms + CALM_MS {
                let wanted_ms = if was_answered { timeout_ms / 2 } else { timeout_ms * 2 };
                timeout_ms = wanted_ms.clamp(*TIMEOUT_MS.start(), *TIMEOUT_MS.end());
                changed_ms = now_ms;
            }
            if pause_ms > 0 {
                self.backend.sleep(pause_ms).await;
            }
        }
    }

    /// Returns how long to pause, and whether all partitions have answered.
    async fn round(
        &self,
        timeout_ms: u64,
        uses_reserve: bool,
        is_chosen: &(dyn Fn(u16) -> bool + Sync),
    ) -> (u64, bool) {
        let (due, down) = self.due(uses_reserve, is_chosen);
        if due.is_empty() {
            return (0, true);
        }
        let room = Room::new(due.len());
        let wanted = due.len();
        let began_ms = self.backend.now_ms();
        let reads = stream::iter(due).take_while(|_| ready(room.is_left()));
        let reads = reads.map(|id| self.read(id, &down, &room)).buffer_unordered(CONCURRENCY).boxed();
        let (feed_rounds, all_read) = while_answered(self.backend, timeout_ms, reads).await;
        let mut has_more = feed_rounds.len() < wanted;
        let (mut turns, mut cargo): (Vec<_>, _) = (feed_rounds.into_iter().flatten().collect(), Cargo::new());
        for (target, shipment) in turns.iter_mut().flat_map(|feed_round| feed_round.shipments.drain(..)) {
            cargo.entry(target).or_default().push(shipment);
        }

        // The copy for a new index waits while the logs are behind.
        let is_filling = turns.iter().any(|feed_round| feed_round.sending.table.definition.filling().next().is_some());
        let factor = if cargo.len() >= MANY_WRITES && !is_filling { PAUSE_FACTOR } else { 0 };
        let mut failures: BTreeMap<_, DatabaseError> =
            cargo.keys().map(|target| (*target, Error::TimedOut.into())).collect();
        let send = |(target, all): (Target, _)| async move {
            (target, send(self.backend, target.partition, all, uses_reserve).await)
        };
        let writes = stream::iter(cargo).map(send).buffer_unordered(WRITES_IN_FLIGHT).boxed();
        let (results, all_sent) = while_answered(self.backend, timeout_ms, writes).await;
        for (target, result) in results {
            failures.remove(&target);
            failures.extend(result.err().map(|error| (target, error)));
        }

        let mut entries = 0;
        for FeedRound { id, ballot, mut sending, end, mut targets, entries: read, has_more: is_cut, .. } in turns {
            targets.retain(|target| down.contains(target) || failures.contains_key(target));
            sending.advance(end, &down, &targets);
            self.with_feed(id, ballot, |feed| feed.end_turn(sending));
            entries = entries + read as u64;
            has_more = has_more || is_cut;
        }
        if failures.values().any(|why| *why == Error::ShardClosed.into()) {
            self.delivery.has_stranger.raise();
        }
        if !failures.is_empty() {
            self.delivery
                .state
                .lock()
                .down
                .extend(failures.into_iter().map(|(target, why)| ((target, uses_reserve), why)));
            self.delivery.has_failure.raise();
        }
        self.delivery.has_news.raise();
        let longest_ms = (factor * (self.backend.now_ms() - began_ms)).clamp(PAUSE_MAX_MS, BUSY_PAUSE_MAX_MS);
        (if has_more { 0 } else { (entries * PAUSE_PER_ENTRY_MS).min(longest_ms) }, all_read && all_sent)
    }

    /// The feeds of the chosen partitions that have something to do, and the targets that are down for them.
    fn due(&self, uses_reserve: bool, is_chosen: &dyn Fn(u16) -> bool) -> (Vec<FeedId>, BTreeSet<Target>) {
        let now_ms = self.backend.now_ms();
        let state = self.delivery.state.lock();
        let down = state.down.keys().filter(|(_, its)| *its == uses_reserve).map(|(target, _)| *target).collect();
        let chosen = state.feeds.iter().filter(|((partition, _), _)| is_chosen(*partition));
        let due = chosen.filter(|(_, feed)| feed.retry_ms <= now_ms && feed.wants_turn(&down));
        let mut due: Vec<_> = due.map(|(id, feed)| (feed.turn_ms, *id)).collect();
        due.sort_unstable();
        (due.into_iter().map(|(_, id)| id).collect(), down)
    }

    /// Changes a feed, unless it has ended.
    pub(super) fn with_feed<T>(&self, id: FeedId, ballot: Ballot, change: impl FnOnce(&mut Feed<S>) -> T) -> Option<T> {
        self.delivery.state.lock().feeds.get_mut(&id).filter(|feed| feed.ballot == ballot).map(change)
    }

    async fn read(&self, id: FeedId, down: &BTreeSet<Target>, room: &Room) -> Option<FeedRound<S>> {
        let now_ms = self.backend.now_ms();
        let (ballot, sending, is_unsure) = {
            let mut state = self.delivery.state.lock();
            let feed = state.feeds.get_mut(&id)?;
            // Only the end of the turn takes this back, because the round may not wait for it.
            feed.turn_ms = now_ms;
            feed.retry_ms = now_ms + RETRY_MS;
            let sending = feed.sending.clone().filter(|_| !feed.is_outdated);
            (feed.ballot, sending, std::mem::take(&mut feed.is_unsure))
        };
        let feed_round = async {
            let Some((sending, last)) = self.prepare(id, ballot, sending, is_unsure).await? else { return Ok(None) };
            self.pack(id, ballot, sending, last, down, room).await.map(Some)
        };
        feed_round.await.unwrap_or_else(|problem| {
            self.with_feed(id, ballot, |feed| feed.problem = Some(problem));
            None
        })
    }

    /// Reads the log's head and cursors, if the feed needs them. Returns where it stands, and the log's last position.
    async fn prepare(
        &self,
        id @ (partition, log): FeedId,
        ballot: Ballot,
        sending: Option<Sending<S>>,
        is_unsure: bool,
    ) -> Result<Option<(Sending<S>, u64)>> {
        let access = |table| LogAccess { way: Way::Leading(self.backend, ballot), partition, table };
        let (sending, stored, is_new) = match sending {
            Some(sending) if is_unsure => (sending.clone(), Some(access(sending.table.id).state().await?), false),
            Some(sending) => (sending, None, false),
            None => {
                let Some(table) = self.catalog.pick(|table| table.id.log() == log).pop() else {
                    self.with_feed(id, ballot, |feed| feed.sending = None);
                    self.delivery.has_stranger.raise();
                    return Ok(None);
                };
                let stored = access(table.id).subscribe(&table.definition).await?;
                (Sending::new(table, &stored), Some(stored), true)
            }
        };
        let now_ms = self.backend.now_ms();
        Ok(self.with_feed(id, ballot, |feed| {
            if let Some(stored) = stored {
                feed.on_logged(stored.head.last, now_ms);
                feed.stored = stored;
            }
            if is_new {
                feed.sending = Some(sending.clone());
                feed.is_outdated = false;
            }
            (sending, feed.last)
        }))
    }

    async fn pack(
        &self,
        id @ (partition, _): FeedId,
        ballot: Ballot,
        sending: Sending<S>,
        last: u64,
        down: &BTreeSet<Target>,
        room: &Room,
    ) -> Result<FeedRound<S>> {
        let access = LogAccess { way: Way::Leading(self.backend, ballot), partition, table: sending.table.id };
        // Only the archiver reads a log without other consumers.
        let after = if sending.consumers.is_empty() { last } else { sending.start(down) };
        let mut page = access.entries(after, last, None, room.page_bytes).await?;
        // The reads that were under way when the round got full. Packing may multiply their size.
        if !room.is_left() {
            page = Entries { end: sending.start(down), ..Entries::default() };
        }
        let mut shipments = Vec::new();
        let mut targets = BTreeSet::new();
        let partitions = self.backend.partitions();
        for &(consumer, first) in sending.consumers.iter() {
            let packer = Packer { table: &sending.table, partitions, consumer, from: partition };
            let entries = page.list.iter().filter(|(position, _)| *position > first);
            for (target, shipment) in entries.flat_map(|(position, entry)| packer.pack(*position, entry)) {
                if shipment.position > sending.position_of(target) {
                    targets.insert(target);
                    shipments.extend((!down.contains(&target)).then_some((target, shipment)));
                }
            }
        }
        let shipped: usize = shipments.iter().map(|(_, shipment)| shipment.bytes() + ENTRY_BYTES).sum();
        room.taken.fetch_add(page.bytes + shipped, Ordering::Relaxed);
        let end = page.end;
        let entries = page.list.len();
        Ok(FeedRound { id, ballot, sending, end, entries, has_more: end < last, shipments, targets })
    }

    /// Asks the targets that are down whether they take writes again.
    pub async fn probe_targets(&self) {
        loop {
            self.delivery.has_failure.wait().await;
            let down: Vec<_> = self.delivery.state.lock().down.keys().copied().collect();
            let probe = |way: (Target, bool)| async move {
                (way, send(self.backend, way.0.partition, Vec::new(), way.1).await)
            };
            let mut results = stream::iter(down).map(probe).buffer_unordered(WRITES_IN_FLIGHT).boxed();
            while let Some((way, result)) = results.next().await {
                let mut state = self.delivery.state.lock();
                state.down.remove(&way);
                state.down.extend(result.clone().err().map(|error| (way, error)));
                if result.is_ok() { self.delivery.has_news.raise() } else { self.delivery.has_failure.raise() }
            }
            self.backend.sleep(AGAIN_MS).await;
        }
    }

    /// Reads the catalog when a new table or a new shard is needed before the next survey has found it.
    pub async fn learn_tables(&self) {
        loop {
            self.delivery.has_stranger.wait().await;
            let known = self.catalog.read_all(self.backend).await.unwrap_or_default();
            let versions: BTreeMap<_, _> = known.iter().map(|table| (table.id.log(), table.version)).collect();
            for ((_, log), feed) in &mut self.delivery.state.lock().feeds {
                let used = feed.sending.as_ref().map(|sending| sending.table.version);
                if versions.get(log).is_some_and(|version| used != Some(*version)) {
                    feed.retry_ms = 0;
                    feed.is_outdated = true;
                }
            }
            self.delivery.has_news.raise();
            self.backend.sleep(AGAIN_MS).await;
        }
    }
}
