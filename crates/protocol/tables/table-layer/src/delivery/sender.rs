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
    Destination, FeedId, Work,
    access::{Entries, LogAccess, PAGE_BYTES},
    feed::{Feed, Sending},
    shipping::{Packer, ShipmentsByTarget, Target, send},
    waiting::collect_until_silent,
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
/// The pause of a feed after a failed round.
const RETRY_MS: u64 = 500;
/// The pause after probes, and after a reading of the catalog.
const LOOP_PAUSE_MS: u64 = 200;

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
    /// The targets for which the entries have shipments, also those that are down.
    targets: BTreeSet<Target>,
}

/// The result of a round.
struct RoundResult {
    /// How long the sender should pause.
    pause_ms: u64,
    /// Whether all partitions have responded in time.
    has_all_responses: bool,
}

/// The result of a round's writes.
struct WriteResults {
    /// The targets that may lack their shipments.
    failures: BTreeMap<Target, DatabaseError>,
    has_all_responses: bool,
}

/// How much a round may read.
struct ReadBudget {
    used_bytes: AtomicUsize,
    /// The size of one log's page. Few logs get large pages, because a target stores a position for each log in each
    /// write.
    page_bytes: usize,
}

impl ReadBudget {
    fn new(logs: usize) -> ReadBudget {
        ReadBudget {
            used_bytes: AtomicUsize::new(0),
            page_bytes: (ROUND_BYTES / logs).clamp(PAGE_BYTES, ROUND_BYTES / 2),
        }
    }

    fn is_left(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) < ROUND_BYTES
    }
}

impl<S: TableSchema> Work<'_, S> {
    /// The sender's main loop. It never ends.
    pub async fn deliver(&self) {
        let mut timeout_ms = *TIMEOUT_MS.start();
        let mut timeout_changed_ms = 0;
        loop {
            self.delivery.has_changes.wait().await;
            let mut pause_ms = 0;
            let mut has_all_responses = true;
            let full = self.backend.full_partitions();
            for uses_reserve in [false, true] {
                let is_chosen = |partition| full.contains(&partition) == uses_reserve;
                let result = self.round(timeout_ms, uses_reserve, &is_chosen).await;
                pause_ms = pause_ms.max(result.pause_ms);
                has_all_responses &= result.has_all_responses;
            }

            let now_ms = self.backend.now_ms();
            if !has_all_responses || now_ms >= timeout_changed_ms + CALM_MS {
                let wanted_ms = if has_all_responses { timeout_ms / 2 } else { timeout_ms * 2 };
                timeout_ms = wanted_ms.clamp(*TIMEOUT_MS.start(), *TIMEOUT_MS.end());
                timeout_changed_ms = now_ms;
            }
            if pause_ms > 0 {
                self.backend.sleep(pause_ms).await;
            }
        }
    }

    /// Reads a page from each log that is due in the chosen partitions, and sends each target its shipments.
    async fn round(
        &self,
        timeout_ms: u64,
        uses_reserve: bool,
        is_chosen: &(dyn Fn(u16) -> bool + Sync),
    ) -> RoundResult {
        let (due, down) = self.due_feeds(uses_reserve, is_chosen);
        if due.is_empty() {
            return RoundResult { pause_ms: 0, has_all_responses: true };
        }
        let due_count = due.len();
        let budget = ReadBudget::new(due_count);
        let began_ms = self.backend.now_ms();

        let reads = stream::iter(due).take_while(|_| ready(budget.is_left()));
        let reads = reads.map(|id| self.read(id, &down, &budget)).buffer_unordered(CONCURRENCY).boxed();
        let (read_results, has_read_all) = collect_until_silent(self.backend, timeout_ms, reads).await;
        let mut has_more = read_results.len() < due_count;
        let mut feed_rounds: Vec<_> = read_results.into_iter().flatten().collect();

        let mut by_target = ShipmentsByTarget::new();
        for (target, shipment) in feed_rounds.iter_mut().flat_map(|feed_round| feed_round.shipments.drain(..)) {
            by_target.entry(target).or_default().push(shipment);
        }
        // The copy for a new index waits while the logs are behind, so a long pause would slow it down.
        let is_filling = feed_rounds.iter().any(|feed_round| feed_round.sending.table.definition.is_filling());
        let pause_factor = if by_target.len() >= MANY_WRITES && !is_filling { PAUSE_FACTOR } else { 0 };
        let WriteResults { failures, has_all_responses } = self.write(by_target, timeout_ms, uses_reserve).await;

        let mut entries = 0;
        for feed_round in feed_rounds {
            entries += feed_round.entries as u64;
            has_more |= feed_round.has_more;
            let FeedRound { id, ballot, mut sending, end, targets: mut missed, .. } = feed_round;
            missed.retain(|target| down.contains(target) || failures.contains_key(target));
            sending.advance(end, &down, &missed);
            self.with_feed(id, ballot, |feed| feed.end_round(sending));
        }
        self.mark_down(failures, uses_reserve);
        // The next round finds out whether anything is left.
        self.delivery.has_changes.raise();

        let round_ms = self.backend.now_ms() - began_ms;
        let pause_max_ms = (pause_factor * round_ms).clamp(PAUSE_MAX_MS, BUSY_PAUSE_MAX_MS);
        let pause_ms = if has_more { 0 } else { (entries * PAUSE_PER_ENTRY_MS).min(pause_max_ms) };
        RoundResult { pause_ms, has_all_responses: has_read_all && has_all_responses }
    }

    /// Sends each target its shipments.
    async fn write(&self, by_target: ShipmentsByTarget, timeout_ms: u64, uses_reserve: bool) -> WriteResults {
        // A target counts as timed out until it has responded.
        let mut failures: BTreeMap<_, DatabaseError> =
            by_target.keys().map(|target| (*target, Error::TimedOut.into())).collect();
        let write = |(target, shipments): (Target, _)| async move {
            (target, send(self.backend, target.partition, shipments, uses_reserve).await)
        };
        let writes = stream::iter(by_target).map(write).buffer_unordered(WRITES_IN_FLIGHT).boxed();
        let (results, has_all_responses) = collect_until_silent(self.backend, timeout_ms, writes).await;
        for (target, result) in results {
            match result {
                Ok(()) => failures.remove(&target),
                Err(error) => failures.insert(target, error),
            };
        }
        WriteResults { failures, has_all_responses }
    }

    /// Leaves the failed targets out of the next rounds, and wakes the loops that bring them back.
    fn mark_down(&self, failures: BTreeMap<Target, DatabaseError>, uses_reserve: bool) {
        if failures.is_empty() {
            return;
        }
        // A newer definition has the children of a closed shard.
        if failures.values().any(|error| *error == Error::ShardClosed.into()) {
            self.delivery.has_stale_catalog.raise();
        }
        let failures = failures.into_iter().map(|(target, error)| (Destination { target, uses_reserve }, error));
        self.delivery.state.lock().down.extend(failures);
        self.delivery.has_failure.raise();
    }

    /// The feeds of the chosen partitions that have work, the longest waiting first, and the targets that are down for
    /// them.
    fn due_feeds(&self, uses_reserve: bool, is_chosen: &dyn Fn(u16) -> bool) -> (Vec<FeedId>, BTreeSet<Target>) {
        let now_ms = self.backend.now_ms();
        let state = self.delivery.state.lock();
        let down = state.down.keys().filter(|destination| destination.uses_reserve == uses_reserve);
        let down = down.map(|destination| destination.target).collect();
        let chosen = state.feeds.iter().filter(|((partition, _), _)| is_chosen(*partition));
        let due = chosen.filter(|(_, feed)| feed.retry_ms <= now_ms && feed.has_work(&down));
        let mut due: Vec<_> = due.map(|(id, feed)| (feed.round_began_ms, *id)).collect();
        due.sort_unstable();
        (due.into_iter().map(|(_, id)| id).collect(), down)
    }

    /// Changes a feed, unless it has ended.
    pub(super) fn with_feed<T>(&self, id: FeedId, ballot: Ballot, change: impl FnOnce(&mut Feed<S>) -> T) -> Option<T> {
        self.delivery.state.lock().feeds.get_mut(&id).filter(|feed| feed.ballot == ballot).map(change)
    }

    /// Reads one feed's part in a round. `None` if the feed has ended or failed, or its table is unknown.
    async fn read(&self, id: FeedId, down: &BTreeSet<Target>, budget: &ReadBudget) -> Option<FeedRound<S>> {
        let now_ms = self.backend.now_ms();
        let (ballot, sending, needs_head) = {
            let mut state = self.delivery.state.lock();
            let feed = state.feeds.get_mut(&id)?;
            feed.round_began_ms = now_ms;
            // Only a successful end of the round takes this back, because the round may stop waiting for this read.
            feed.retry_ms = now_ms + RETRY_MS;
            let sending = if feed.is_outdated { None } else { feed.sending.clone() };
            (feed.ballot, sending, std::mem::take(&mut feed.needs_head))
        };
        let feed_round = async {
            let Some((sending, last)) = self.prepare(id, ballot, sending, needs_head).await? else { return Ok(None) };
            self.pack(id, ballot, sending, last, down, budget).await.map(Some)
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
        needs_head: bool,
    ) -> Result<Option<(Sending<S>, u64)>> {
        let access = |table| LogAccess::as_leader(self.backend, ballot, partition, table);
        let is_new = sending.is_none();
        let (sending, stored) = match sending {
            Some(sending) if needs_head => {
                let stored = access(sending.table.id).state().await?;
                (sending, Some(stored))
            }
            Some(sending) => (sending, None),
            None => {
                let Some(table) = self.catalog.pick(|table| table.id.log() == log).pop() else {
                    self.with_feed(id, ballot, |feed| feed.sending = None);
                    self.delivery.has_stale_catalog.raise();
                    return Ok(None);
                };
                let stored = access(table.id).subscribe(&table.definition).await?;
                (Sending::new(table, &stored), Some(stored))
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

    /// Reads a page of the log, and turns it into the shipments that the targets lack.
    async fn pack(
        &self,
        id @ (partition, _): FeedId,
        ballot: Ballot,
        sending: Sending<S>,
        last: u64,
        down: &BTreeSet<Target>,
        budget: &ReadBudget,
    ) -> Result<FeedRound<S>> {
        let access = LogAccess::as_leader(self.backend, ballot, partition, sending.table.id);
        // Only the archiver reads a log without other consumers.
        let after = if sending.consumers.is_empty() { last } else { sending.start(down) };
        let mut page = access.entries(after, last, None, budget.page_bytes).await?;
        // Other reads have used up the budget meanwhile. This page is dropped, because packing may multiply its size.
        if !budget.is_left() {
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
                    if !down.contains(&target) {
                        shipments.push((target, shipment));
                    }
                }
            }
        }

        let shipped: usize = shipments.iter().map(|(_, shipment)| shipment.bytes() + ENTRY_BYTES).sum();
        budget.used_bytes.fetch_add(page.bytes + shipped, Ordering::Relaxed);
        Ok(FeedRound {
            id,
            ballot,
            sending,
            end: page.end,
            entries: page.list.len(),
            has_more: page.end < last,
            shipments,
            targets,
        })
    }

    /// Asks the targets that are down whether they take writes again.
    pub async fn probe_targets(&self) {
        loop {
            self.delivery.has_failure.wait().await;
            let down: Vec<_> = self.delivery.state.lock().down.keys().copied().collect();
            let probe = |destination: Destination| async move {
                let Destination { target, uses_reserve } = destination;
                (destination, send(self.backend, target.partition, Vec::new(), uses_reserve).await)
            };
            let mut results = stream::iter(down).map(probe).buffer_unordered(WRITES_IN_FLIGHT).boxed();
            while let Some((destination, result)) = results.next().await {
                let mut state = self.delivery.state.lock();
                match result {
                    Ok(()) => {
                        state.down.remove(&destination);
                        self.delivery.has_changes.raise();
                    }
                    Err(error) => {
                        state.down.insert(destination, error);
                        self.delivery.has_failure.raise();
                    }
                }
            }
            self.backend.sleep(LOOP_PAUSE_MS).await;
        }
    }

    /// Reads the catalog when a new table or a new shard is needed before the next survey has found it.
    pub async fn learn_tables(&self) {
        loop {
            self.delivery.has_stale_catalog.wait().await;
            let tables = self.catalog.read_all(self.backend).await.unwrap_or_default();
            let versions: BTreeMap<_, _> = tables.iter().map(|table| (table.id.log(), table.version)).collect();
            for ((_, log), feed) in &mut self.delivery.state.lock().feeds {
                let used_version = feed.sending.as_ref().map(|sending| sending.table.version);
                if versions.get(log).is_some_and(|version| used_version != Some(*version)) {
                    feed.retry_ms = 0;
                    feed.is_outdated = true;
                }
            }
            self.delivery.has_changes.raise();
            self.backend.sleep(LOOP_PAUSE_MS).await;
        }
    }
}
