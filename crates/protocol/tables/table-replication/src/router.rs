//! [`Tables`] takes the driver's events, and passes each to the coordinator or to a partition's replica.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_item::{Action, Ballot, Error, Leadership, PartitionRun, Request, WallClock};
use dynamo_maintenance::{Maintenance, TableReport};
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::{NodeId, Partition, ring_config::RingConfig};
use dynamo_store::{
    StoreError,
    tables::{Detail, ReplicaState, TableOutcome, TableRead},
};

use crate::{
    ClockReading, Event, Fitness, Settings,
    background::{Budget, DelayedRead},
    coordinator::Coordinator,
    effect::Effect,
    emptiness::Searches,
    message::{Health, ReplicationRequest, ReplicationResponse, Served},
    node::{Call, Node, PendingIo, PendingRequest, ReplyTo, Waiter},
    peers::SILENCE_US,
    replica::Replica,
    replica_group::ReplicaGroup,
    scrubber::Scrubber,
};

/// How often all replicas are visited, and how often requests that wait for a leader.
const TICK_US: u64 = 50_000;
const TICK_WAITING_US: u64 = 5_000;
/// A call ends after this time, even if its peer answers others.
const CALL_US: u64 = 10_000_000;
/// A node keeps its history for this long after it has last seen a replica behind. It sees only some of them.
const HISTORY_US: u64 = 60_000_000;
/// What one step of [`Replica::tidy`] counts for in the rate of background work.
const TIDY_BYTES: usize = 64 << 10;

/// The tables of one node. Only the [`Driver`](crate::driver::Driver) gives them events.
///
/// `now` is a monotonic clock in microseconds.
pub struct Tables {
    node: Node,
    /// `None` while the cluster does not use tables.
    config: Option<Arc<RingConfig>>,
    replicas: BTreeMap<u16, Replica>,
    coordinator: Coordinator,
    searches: Searches,
    scrubber: Scrubber,
    tidying: Budget,
    visited_at: u64,
    /// When a replica was last seen to be behind.
    behind_at: u64,
}

/// A node's part in the tables, in partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// Those that it leads.
    pub led: Vec<u16>,
    /// Those that it leads, and that another replica could take over. A node that stops waits until there are none.
    pub transferable: usize,
    /// Its own partitions in which it has not caught up since its start or since it missed writes.
    pub behind: usize,
    /// Of these, the ones that it tells its peers about: it has never been caught up, or not for some seconds.
    pub lagging: usize,
    /// Those that it is still copying as their future replica.
    pub arriving: usize,
    /// An estimate of the bytes that it has still to compare or copy to catch up, unless a history spares that.
    pub bytes_to_compare: u64,
    /// An estimate of the bytes that the scrubber's pass has still to read.
    pub bytes_to_scrub: u64,
    /// Whether the store should keep a long history, because a replica may be behind.
    pub needs_history: bool,
    /// Whether a write has waited for the store for half a second.
    pub is_store_slow: bool,
    /// Its own partitions in which it knows no leader.
    pub leaderless: usize,
    /// Its own partitions in which it last heard that the disk of a replica is full or failing.
    pub short_of_disks: usize,
    /// Those in which it has handed off items or stale undo records to delete.
    pub untidy: usize,
    /// How far this machine's wall clock is ahead of the cluster's time.
    pub clock_skew_ms: i64,
    /// For how long after a write the node has room for its idempotency record.
    pub retry_window_us: u64,
}

impl Tables {
    /// Tables with what the disk has. They do nothing before their first exchange with maintenance.
    pub fn new(settings: Settings, on_disk: Vec<(u16, ReplicaState)>, now: u64) -> Tables {
        let replicas =
            on_disk.into_iter().map(|(partition, state)| (partition, Replica::new(partition, state))).collect();
        let (config, coordinator, searches, scrubber, tidying) = Default::default();
        Tables {
            node: Node::new(settings, now),
            config,
            replicas,
            coordinator,
            searches,
            scrubber,
            tidying,
            visited_at: now,
            behind_at: now,
        }
    }

    /// The next thing to do.
    pub(crate) fn next_effect(&mut self) -> Option<Effect> {
        let Tables { node, config, replicas, coordinator, .. } = self;
        while node.effects.is_empty() {
            if let Some((request, served)) = node.served.pop_front() {
                coordinator.on_served(request, node.me(), served, node);
            } else if let Some(DelayedRead { partition, read, waiter, .. }) = node.copies.pop_delayed(node.now) {
                node.read(partition, read, waiter);
            } else if !coordinator.resume(config.as_ref()?.ring(), replicas, node) {
                replicas.get_mut(&node.copies.pop()?)?.compare_next_chunk(node);
            }
        }
        node.effects.pop_front()
    }

    /// Takes the ring configuration and the verdict on the disk from maintenance, and tells it how far a ring change
    /// is. Call this after each [`Maintenance::on_time`], and when maintenance has adopted a configuration.
    pub(crate) fn exchange(&mut self, maintenance: &mut Maintenance, fitness: Fitness, now: u64) {
        let config = maintenance.ring_config().clone();
        if !config.has_tables() {
            return;
        }
        self.set_time(now);
        let node = &mut self.node;
        let is_over = maintenance.superseded().is_some() || maintenance.is_to_be_emptied();
        node.verified = maintenance.is_verified() && maintenance.knows_its_ring() && !is_over;
        let sealing = maintenance.is_sealing();
        let changed = (node.fitness, node.sealing) != (fitness, sealing);
        node.fitness = fitness;
        node.sealing = sealing;
        std::mem::take(&mut node.disconnected).into_iter().for_each(|peer| maintenance.doubt(peer));
        node.doubted = maintenance.doubted().collect();
        node.loss = maintenance.possible_loss().cloned();
        node.has_logs = config.has_logs();
        node.had_loss = maintenance.accepted_losses() > 0;
        if node.extent_of_losses != maintenance.extent_of_losses() {
            // Even chosen writes may be gone.
            node.idempotency_records.clear();
            node.extent_of_losses = maintenance.extent_of_losses();
        }
        node.copies.budget.pace(node.now, |bytes| maintenance.items_moved(bytes, node.now));
        self.tidying.pace(node.now, |bytes| maintenance.items_deleted(bytes, node.now));
        self.scrubber.pace(maintenance, node.now);
        if self.adopt(&config) || changed {
            self.visit_replicas();
        }
        maintenance.on_items(self.replicas.values().all(|replica| !replica.is_blank_replica(&self.node)));
        if config.change().is_some() {
            let mut report = TableReport::default();
            self.replicas.values().for_each(|replica| replica.report(&mut report, &self.node));
            let filled = self.replicas.iter().filter(|(_, replica)| replica.is_voter(&self.node));
            maintenance.on_tables(report, filled.map(|(partition, _)| *partition).collect());
        }
    }

    /// Returns whether the configuration is a new one.
    fn adopt(&mut self, config: &Arc<RingConfig>) -> bool {
        if self.config.replace(config.clone()).is_some_and(|before| Arc::ptr_eq(&before, config)) {
            return false;
        }
        let me = self.node.me();
        let next_ring = config.next_ring();
        let mut neighbours = BTreeSet::new();
        for partition in config.ring().partitions().iter() {
            let group = ReplicaGroup::new(config, next_ring.as_ref(), partition);
            if group.keeps(me) {
                neighbours.extend(group.participants().filter(|node| *node != me));
                self.replicas.entry(partition.0).or_insert_with(|| Replica::new(partition.0, ReplicaState::default()));
            }
            if let Some(replica) = self.replicas.get_mut(&partition.0) {
                replica.adopt(group, &mut self.node);
            }
        }
        // The median clock needs three nodes, also with one replica, or at a node without partitions.
        for member in config.ring().members().iter().filter(|member| member.id != me) {
            if neighbours.len() < 2 {
                neighbours.insert(member.id);
            }
        }
        self.node.clocks.settle(&neighbours);
        self.node.peers.set_neighbours(neighbours, self.node.now);
        true
    }

    /// A client's request, or with a ballot that of a leader's task. [`Effect::Reply`] returns `caller`.
    pub(crate) fn begin(&mut self, caller: u64, request: Request, leader: Option<Ballot>, now: u64) {
        self.set_time(now);
        let exists = |config: &RingConfig| config.ring().partitions().contains(Partition(request.partition));
        let error = match &self.config {
            None => Error::NotReady,
            Some(config) if !exists(config) || !request.is_valid() => Error::Invalid,
            Some(_) if self.in_flight() >= self.node.settings.in_flight => Error::Overloaded,
            Some(config) => {
                return match request.action {
                    Action::FindEmpty(run) => self.searches.begin(caller, &request, run, config.ring(), &mut self.node),
                    _ => self.coordinator.begin(caller, request, leader, &mut self.node),
                };
            }
        };
        self.node.effects.push_back(Effect::Reply { caller, result: Err(error), attempts: None });
    }

    /// A peer's request. [`Effect::Response`] returns `reply_id`.
    pub(crate) fn on_request(&mut self, from: NodeId, reply_id: u64, request: ReplicationRequest, now: u64) {
        self.set_time(now);
        let node = &mut self.node;
        node.peers.on_request(from, node.now);
        let response = match request {
            ReplicationRequest::WallPing => {
                let wall_ms = node.clocks.own_ms(node.now);
                ReplicationResponse::WallPong { clock: node.clock(), health: node.health(node.me()), wall_ms }
            }
            ReplicationRequest::Forward { request, at_least, before, promised } => {
                let witness = promised.map(|promised| (from, promised));
                let in_time = before.is_some_and(|before| before.nonce == node.settings.nonce && node.now < before.us);
                ReplicationResponse::Served(match self.replicas.get_mut(&request.partition) {
                    None => Served::retry(None),
                    Some(_) if !request.is_valid() => Served::failed(Error::Invalid),
                    Some(_) if request.is_write() && !in_time => {
                        node.observe(request.partition, Event::RefusedLate);
                        Served::Late(node.clock())
                    }
                    Some(replica) if request.is_eventual() && before.is_some() && !replica.is_in_touch(node) => {
                        Served::retry(replica.leader(node))
                    }
                    Some(replica) => {
                        // The coordinator may have heard of a write before a distant leader has told this replica.
                        replica.learn_chosen(at_least);
                        return replica.serve(request, at_least, witness, ReplyTo::Peer(reply_id), node);
                    }
                })
            }
            ReplicationRequest::Emptiness { table, run } => {
                let waiter = Waiter::Emptiness { run, reply_to: ReplyTo::Peer(reply_id) };
                return node.read(run.first, TableRead::Emptiness { table, run }, waiter);
            }
            ReplicationRequest::Replica { partition, request } => match self.replicas.get_mut(&partition) {
                Some(replica) if node.verified => {
                    replica.on_request(from, reply_id, request, node);
                    return replica.assert_invariants(node);
                }
                _ => ReplicationResponse::Refused,
            },
        };
        node.answer(reply_id, response);
    }

    /// The response to an [`Effect::Request`]. `None` if it can't be read.
    pub(crate) fn on_response(&mut self, call: u64, response: Option<ReplicationResponse>, now: u64) {
        self.set_time(now);
        let Some(call) = self.node.close_call(call) else { return };
        if call.class == Class::Foreground {
            self.node.peers.on_heard(call.to, self.node.now);
        }
        self.answered(&call, response, true);
    }

    /// The request of an [`Effect::Request`] was not sent, because the stream is closed or its queue is full.
    pub(crate) fn on_unsent(&mut self, call: u64, now: u64) {
        self.set_time(now);
        let Some(call) = self.node.close_call(call) else { return };
        if call.class == Class::Foreground {
            self.node.peers.set_down(call.to);
        }
        self.answered(&call, None, false);
    }

    /// A stream to a peer has ended. No response will come to what was sent on it.
    pub(crate) fn on_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost, now: u64) {
        self.set_time(now);
        self.node.disconnected.insert(peer);
        self.node.doubted.insert(peer);
        let was_up = class == Class::Foreground && !self.node.peers.is_down(peer);
        if was_up {
            self.node.peers.set_down(peer);
        }
        self.end_calls(|call| call.to == peer && call.class == class, lost != Lost::Ended);
        if was_up {
            self.visit_replicas();
        }
    }

    fn end_calls(&mut self, which: impl Fn(&Call) -> bool, maybe_begun: bool) {
        let ended: Vec<u64> = self.node.calls.iter().filter(|(_, call)| which(call)).map(|(id, _)| *id).collect();
        for id in ended {
            if let Some(call) = self.node.close_call(id) {
                self.answered(&call, None, maybe_begun);
            }
        }
    }

    fn answered(&mut self, call: &Call, response: Option<ReplicationResponse>, maybe_begun: bool) {
        let node = &mut self.node;
        let replica = self.replicas.get_mut(&call.partition);
        match (call.pending, response) {
            (PendingRequest::Ping, Some(ReplicationResponse::WallPong { clock, health, wall_ms })) => {
                node.peers.on_clock(call.to, clock, node.now);
                node.peers.on_ping_ended(call.to, health);
                node.clocks.on_heard(call.to, wall_ms, call.since, node.now);
                if node.clocks.is_unsure() {
                    node.clocks.settle(node.peers.neighbours());
                }
            }
            (PendingRequest::Ping, _) => node.peers.on_ping_ended(call.to, Health::Absent),
            (PendingRequest::Forward { request }, Some(ReplicationResponse::Served(served))) => {
                if let (Some(replica), Served::Done { chosen, .. }) = (replica, &served) {
                    replica.learn_chosen(*chosen);
                }
                self.coordinator.on_served(request, call.to, served, node);
            }
            (PendingRequest::Forward { request }, _) => self.coordinator.on_lost(request, maybe_begun, node),
            (PendingRequest::Emptiness { search }, Some(ReplicationResponse::Emptiness { epoch, views })) => {
                self.searches.on_response(search, Some((epoch, views)), &mut self.coordinator, node);
            }
            (PendingRequest::Emptiness { search }, _) => {
                self.searches.on_response(search, None, &mut self.coordinator, node)
            }
            (pending, response) => {
                if let Some(replica) = replica {
                    replica.on_response(call.to, pending, response, node);
                    replica.assert_invariants(node);
                }
            }
        }
    }

    /// The operating system has an [`Effect::Submit`]. The calls must come in the order of the operations.
    pub(crate) fn on_applied(&mut self, io_id: u64, outcome: &TableOutcome, now: u64) {
        self.set_time(now);
        if let Some(PendingIo { partition, waiter: Waiter::Write { ballot, unapplied }, .. }) =
            self.node.pending_io.get_mut(&io_id)
            && let (Some(replica), Some(write)) = (self.replicas.get_mut(partition), unapplied.take())
        {
            replica.on_written(*ballot, write, outcome, &mut self.node);
        }
    }

    /// An [`Effect::Submit`] or an [`Effect::Read`] is over.
    pub(crate) fn on_stored(&mut self, number: u64, result: Result<TableOutcome, StoreError>, now: u64) {
        self.set_time(now);
        let Some(pending) = self.node.end_io(number) else { return };
        let detail = result.as_ref().ok().map(|outcome| &outcome.detail);
        match pending.waiter {
            Waiter::Scrub => self.scrubber.on_page(detail),
            Waiter::Emptiness { run, reply_to } => return self.tell_emptiness(run, reply_to, detail),
            _ => {}
        }
        let Some(replica) = self.replicas.get_mut(&pending.partition) else { return };
        if let (Ok(outcome), Some(_)) = (&result, pending.submitted) {
            replica.on_durable(number, outcome.state);
        }
        let has_tidied = matches!(pending.waiter, Waiter::Tidy)
            && result.as_ref().is_ok_and(|outcome| matches!(outcome.detail, Detail::Done | Detail::Forgot { .. }));
        replica.on_stored(pending.waiter, result, &mut self.node);
        replica.assert_invariants(&self.node);
        if has_tidied && self.tidying.has_room() {
            self.tidying.charge(TIDY_BYTES);
            self.tidy();
        }
    }

    fn tell_emptiness(&mut self, run: PartitionRun, reply_to: ReplyTo, detail: Option<&Detail>) {
        let mut empty = if let Some(Detail::Empty(empty)) = detail { &empty[..] } else { &[] }.iter().peekable();
        let views = Vec::from_iter(self.replicas.range(run.iter()).map(|(partition, replica)| {
            while empty.next_if(|(its, _)| its < partition).is_some() {}
            replica.view(empty.next_if(|(its, _)| its == partition).map(|(_, position)| *position), &self.node)
        }));
        let node = &mut self.node;
        let epoch = self.config.as_ref().map_or(0, |config| config.ring().epoch());
        match reply_to {
            ReplyTo::Here(search) => {
                self.searches.on_response(search, Some((epoch, views)), &mut self.coordinator, node)
            }
            ReplyTo::Peer(reply_id) => node.answer(reply_id, ReplicationResponse::Emptiness { epoch, views }),
        }
    }

    /// Time has passed. Call this every [`Tables::tick_us`].
    pub(crate) fn on_time(&mut self, now: u64) {
        self.set_time(now);
        let now = self.node.now;
        let Some(config) = &self.config else { return };
        self.coordinator.expire(config.ring(), &mut self.node);
        self.searches.expire(&mut self.coordinator, &mut self.node);
        if now < self.visited_at + TICK_US - TICK_WAITING_US {
            return;
        }
        if now - std::mem::replace(&mut self.visited_at, now) > SILENCE_US / 2 {
            self.node.peers.forgive(now);
        }
        for peer in self.node.peers.silent(now) {
            self.node.peers.set_down(peer);
            self.end_calls(|call| call.to == peer, true);
        }
        let timeout = CALL_US.max(self.node.settings.deadline_us);
        self.end_calls(|call| now >= call.since + timeout, true);
        for peer in self.node.peers.due(now) {
            self.node.call(peer, 0, ReplicationRequest::WallPing, PendingRequest::Ping);
        }
        self.node.watch_disk();
        self.node.idempotency_records.expire(now);
        self.visit_replicas();
        self.scrubber.on_time(&self.replicas, &mut self.node);
        if self.replicas.values().any(|replica| replica.has_replica_behind(&self.node)) {
            self.behind_at = now;
        }
        self.tidy();
    }

    /// One partition at a time, because a deletion holds up the writes behind it. Each tick begins a step, and further
    /// ones follow within the background rate.
    fn tidy(&mut self) {
        if let Some(replica) = self.replicas.values_mut().find(|replica| replica.is_untidy(&self.node)) {
            replica.tidy(&mut self.node);
        }
    }

    /// The time until the next [`Driver::on_time`](crate::driver::Driver::on_time).
    pub fn tick_us(&self) -> u64 {
        if self.coordinator.is_waiting() { TICK_WAITING_US } else { TICK_US }
    }

    /// The number of unfinished requests of clients.
    pub fn in_flight(&self) -> usize {
        self.coordinator.in_flight() + self.searches.in_flight()
    }

    /// This node's part in the tables.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary {
            clock_skew_ms: self.node.clocks.skew_ms(),
            bytes_to_scrub: self.scrubber.bytes_left,
            retry_window_us: self.node.idempotency_records.window_us(self.node.now),
            needs_history: self.node.now < self.behind_at + HISTORY_US,
            is_store_slow: self.node.is_store_slow(),
            ..Summary::default()
        };
        self.replicas.values().for_each(|replica| replica.summarize(&mut summary, &self.node));
        summary
    }

    /// The partitions that this node leads and serves, in ascending order.
    pub fn leaderships(&self) -> Vec<Leadership> {
        self.replicas.values().filter_map(Replica::leadership).collect()
    }

    /// One of them.
    pub fn leadership(&self, partition: u16) -> Option<Leadership> {
        self.replicas.get(&partition)?.leadership()
    }

    /// Those of them that take only deletions, because most of their replicas' disks are full.
    pub fn full_partitions(&self) -> Vec<u16> {
        self.replicas
            .iter()
            .filter(|(_, replica)| replica.leads_full_replicas(&self.node))
            .map(|(its, _)| *its)
            .collect()
    }

    /// Whether most replicas of any partition have full disks. This node knows only the disks of its neighbours.
    pub fn is_full(&self, partition: u16) -> bool {
        let replicas = self.config.as_ref().map(|config| ReplicaGroup::new(config, None, Partition(partition)));
        replicas.is_some_and(|group| self.node.are_most_full(&group))
    }

    /// Tells the machine the time since 1970. Call this at the start, and before each [`Tables::exchange`].
    pub(crate) fn set_wall_clock(&mut self, reading: ClockReading, now: u64) {
        self.node.clocks.on_reading(reading, now);
        self.node.clocks.settle(self.node.peers.neighbours());
    }

    /// The cluster's time. Only it dates and expires data.
    pub fn wall_clock(&self, now: u64) -> WallClock {
        self.node.clocks.read(now)
    }

    /// While the scrubber is in a pass: the partitions that it has read, and all that it has to read.
    pub fn scrubbed(&self) -> Option<(usize, usize)> {
        self.scrubber.position().map(|at| (self.replicas.range(..at).count(), self.replicas.len()))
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
