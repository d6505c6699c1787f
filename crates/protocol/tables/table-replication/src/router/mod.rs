//! [`Tables`] takes the driver's events, and passes each to the coordinator or to a partition's replica.
//!
//! This file takes clients' requests, the store's results and the time. `messages` takes what peers send, `relay`
//! passes their requests on, `exchange` talks to maintenance, `load` to the other shards, and `status` answers queries.

mod exchange;
mod load;
mod messages;
mod relay;
mod status;

use std::{collections::BTreeMap, sync::Arc};

use dynamo_health::Advice;
use dynamo_item::{Action, Ballot, Error, LogPosition, Request};
use dynamo_ring::{Partition, ring_config::RingConfig};
use dynamo_store::{
    StoreError,
    tables::{Detail, ReplicaState, TableOutcome},
};

pub use self::status::Summary;
pub(crate) use self::{exchange::ItemReport, load::Load};
use crate::{
    ClockReading, Settings,
    background::{Budget, DelayedRead},
    coordinator::Coordinator,
    effect::Effect,
    emptiness::{EmptyPartitions, NodeViews, Searches},
    message::{ReplicaView, ReplicationRequest, ReplicationResponse},
    node::{Node, PendingIo, PendingRequest, ReplyTo, Waiter},
    peers::SILENCE_US,
    replica::Replica,
    scrubber::Scrubber,
};

/// How often all replicas are visited.
const TICK_US: u64 = 50_000;
/// The shorter tick while requests wait for their next attempt.
const TICK_WAITING_US: u64 = 5_000;
/// A call ends after this time, even if its peer answers others.
const CALL_US: u64 = 10_000_000;
/// What one step of [`Replica::clean_up`] counts for in the rate of background work.
const CLEANUP_BYTES: usize = 64 << 10;

/// The tables of one shard. Only the [`Driver`](crate::driver::Driver) gives them events.
///
/// `now` is a monotonic clock in microseconds.
pub(crate) struct Tables {
    node: Node,
    /// `None` while the cluster does not use tables.
    config: Option<Arc<RingConfig>>,
    replicas: BTreeMap<u16, Replica>,
    coordinator: Coordinator,
    searches: Searches,
    scrubber: Scrubber,
    /// Paces the deletion of handed-off items and of stale undo records.
    cleanup_budget: Budget,
    visited_at: u64,
    /// When a replica was last seen to be behind.
    behind_at: u64,
}

impl Tables {
    /// Tables with what the disk has. They do nothing before their first exchange with maintenance.
    pub fn new(settings: Settings, shard: usize, on_disk: &[(u16, ReplicaState)], now: u64) -> Tables {
        let node = Node::new(settings, shard, now);
        let own = on_disk.iter().filter(|(partition, _)| node.has(*partition));
        let replicas = own.map(|&(partition, state)| (partition, Replica::new(partition, state))).collect();
        Tables {
            node,
            config: None,
            replicas,
            coordinator: Coordinator::default(),
            searches: Searches::default(),
            scrubber: Scrubber::default(),
            cleanup_budget: Budget::default(),
            visited_at: now,
            behind_at: now,
        }
    }

    /// The next effect for the driver. If there is none, the work that waits inside the node goes on until it makes
    /// one.
    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        let Tables { node, config, replicas, coordinator, .. } = self;
        while node.effects.is_empty() {
            if let Some((request, served)) = node.served.pop_front() {
                coordinator.on_served(request, node.me(), served, node);
            } else if let Some(DelayedRead { partition, read, waiter, .. }) = node.copies.pop_delayed(node.now) {
                node.read(partition, read, waiter);
            } else if !coordinator.resume(config.as_ref()?.ring(), replicas, node) {
                // Catching up comes last, when no client's request is due.
                let partition = node.copies.pop()?;
                replicas.get_mut(&partition)?.compare_next_chunk(node);
            }
        }
        node.effects.pop_front()
    }

    /// A client's request, or with a ballot that of a leader's task. [`Effect::Reply`] returns `caller`.
    pub(crate) fn begin(&mut self, caller: u64, request: Request, leader: Option<Ballot>, now: u64) {
        self.set_time(now);
        let Some(config) = &self.config else { return self.refuse(caller, Error::NotReady) };
        if !config.ring().partitions().contains(Partition(request.partition)) || !request.is_valid() {
            return self.refuse(caller, Error::Invalid);
        }
        match request.action {
            Action::FindEmpty(run) => self.searches.begin(caller, &request, run, config.ring(), &mut self.node),
            _ => self.coordinator.begin(caller, request, leader, &mut self.node),
        }
    }

    fn refuse(&mut self, caller: u64, error: Error) {
        self.node.effects.push_back(Effect::Reply { caller, result: Err(error), attempts: None });
    }

    /// The operating system has an [`Effect::Submit`]. The calls must come in the order of the operations.
    pub(crate) fn on_applied(&mut self, io_id: u64, outcome: &TableOutcome, now: u64) {
        self.set_time(now);
        // Only a client's write goes on before it is durable.
        let Some(PendingIo { partition, waiter, .. }) = self.node.pending_io.get_mut(&io_id) else { return };
        let Waiter::Write { ballot, unapplied } = waiter else { return };
        if let Some(write) = unapplied.take()
            && let Some(replica) = self.replicas.get_mut(partition)
        {
            replica.on_written(*ballot, write, outcome, &mut self.node);
        }
    }

    /// An [`Effect::Submit`] or an [`Effect::Read`] is over.
    pub(crate) fn on_stored(&mut self, io_id: u64, result: Result<TableOutcome, StoreError>, now: u64) {
        self.set_time(now);
        let Some(pending) = self.node.end_io(io_id) else { return };
        let detail = result.as_ref().ok().map(|outcome| &outcome.detail);
        match pending.waiter {
            Waiter::Scrub => self.scrubber.on_page(detail),
            Waiter::Emptiness { run, reply_to } => {
                let empty = if let Some(Detail::Empty(empty)) = detail { empty.clone() } else { Vec::new() };
                let found = EmptyPartitions { run, reply_to, epoch: self.epoch(), empty };
                return self.node.effects.push_back(Effect::Views(Box::new(found)));
            }
            _ => {}
        }

        let Some(replica) = self.replicas.get_mut(&pending.partition) else { return };
        // Only an operation shows what is durable. A read does not.
        if let Ok(outcome) = &result
            && pending.submitted.is_some()
        {
            replica.on_durable(io_id, outcome.state);
        }
        let has_cleaned_up = matches!(pending.waiter, Waiter::Cleanup)
            && result.as_ref().is_ok_and(|outcome| matches!(outcome.detail, Detail::Done | Detail::Forgot { .. }));
        replica.on_stored(pending.waiter, result, &mut self.node);
        replica.assert_invariants(&self.node);

        // After a step that has worked, the next one follows at once if the rate allows it.
        if has_cleaned_up && self.cleanup_budget.has_room() {
            self.cleanup_budget.charge(CLEANUP_BYTES);
            self.clean_up();
        }
    }

    fn epoch(&self) -> u64 {
        self.config.as_ref().map_or(0, |config| config.ring().epoch())
    }

    /// Adds the views of this shard's replicas, unless it has another ring than the shard that has asked the store.
    pub(crate) fn add_views(&mut self, found: &EmptyPartitions, views: &mut Vec<ReplicaView>, now: u64) {
        self.set_time(now);
        if self.epoch() != found.epoch {
            return;
        }
        // The store's list and the replicas are both in the order of the partitions.
        let mut empty = found.empty.iter().peekable();
        for (partition, replica) in self.replicas.range(found.run.iter()) {
            while empty.next_if(|(listed, _)| listed < partition).is_some() {}
            let empty_at = empty.next_if(|(listed, _)| listed == partition).map(|(_, position)| *position);
            views.push(replica.view(empty_at, &self.node));
        }
    }

    /// Answers a search with the views of all shards.
    pub(crate) fn on_views(&mut self, reply_to: ReplyTo, views: NodeViews) {
        match reply_to {
            ReplyTo::Here(search) => self.searches.on_response(search, Some(views), &mut self.node),
            ReplyTo::Peer(reply_id) => {
                let NodeViews { epoch, views } = views;
                self.node.respond(reply_id, ReplicationResponse::Emptiness { epoch, views });
            }
        }
    }

    /// Removes a partition of this shard from `empty` if the node has already shown a later state of it. For the
    /// shard's other partitions in `empty`, it notes their positions as shown.
    pub(crate) fn retain_fresh(&mut self, empty: &mut Vec<(u16, LogPosition)>) {
        empty.retain(|&(partition, chosen)| !self.node.has(partition) || self.coordinator.may_show(partition, chosen));
    }

    /// Time has passed. Call this every [`Tables::tick_us`].
    pub(crate) fn on_time(&mut self, now: u64) {
        self.set_time(now);
        let now = self.node.now;
        let Some(config) = &self.config else { return };
        self.coordinator.expire(config.ring(), &mut self.node);
        self.searches.expire(&mut self.node);

        // The rest is not due at each of the shorter ticks.
        if now < self.visited_at + TICK_US - TICK_WAITING_US {
            return;
        }
        let since_last_visit_us = now - self.visited_at;
        self.visited_at = now;
        if since_last_visit_us > SILENCE_US / 2 {
            self.node.peers.restart_timeouts(now);
        }
        self.watch_peers(now);
        self.node.watch_disk();
        self.node.idempotency_records.expire(now);
        self.visit_replicas();
        self.scrubber.on_time(&self.replicas, &mut self.node);
        if self.replicas.values().any(|replica| replica.has_replica_behind(&self.node)) {
            self.behind_at = now;
        }
        self.clean_up();
    }

    /// Ends the calls that will get no response, and sends the pings that are due.
    fn watch_peers(&mut self, now: u64) {
        for peer in self.node.peers.silent(now) {
            self.node.peers.set_down(peer);
            self.end_calls(|call| call.to == peer, true);
        }
        let timeout = CALL_US.max(self.node.result_timeout_us());
        // The calls are in the order of their beginnings.
        while let Some((id, _)) = self.node.calls.first_key_value().filter(|(_, call)| now >= call.since + timeout) {
            self.end_call(*id, true);
        }
        for peer in self.node.peers.begin_pings(now) {
            self.node.call(peer, 0, ReplicationRequest::WallPing, PendingRequest::Ping);
        }
    }

    /// Deletes from one partition at a time, because a deletion holds up the writes behind it. Each tick begins a step,
    /// and further ones follow within the background rate.
    fn clean_up(&mut self) {
        if let Some(replica) = self.replicas.values_mut().find(|replica| replica.needs_cleanup(&self.node)) {
            replica.clean_up(&mut self.node);
        }
    }

    /// The time until the next [`Driver::on_time`](crate::driver::Driver::on_time).
    pub fn tick_us(&self) -> u64 {
        if self.coordinator.is_waiting() { TICK_WAITING_US } else { TICK_US }
    }

    /// Tells the machine the time since 1970. Call this at the start, and before each [`Tables::exchange`].
    pub(crate) fn set_wall_clock(&mut self, reading: ClockReading, now: u64) {
        self.node.clocks.on_reading(reading, now);
        self.node.clocks.update_median(self.node.peers.neighbours());
    }

    /// Takes the advice of the health monitor. The replicas act on it at the next tick.
    pub(crate) fn set_advice(&mut self, advice: Advice) {
        self.node.set_advice(advice);
    }

    fn visit_replicas(&mut self) {
        for replica in self.replicas.values_mut() {
            replica.on_time(&mut self.node);
            replica.assert_invariants(&self.node);
        }
    }

    fn set_time(&mut self, now: u64) {
        self.node.now = self.node.now.max(now);
    }
}
