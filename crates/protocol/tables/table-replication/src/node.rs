//! What all partitions of a shard share: the time, the peers, the open calls and store operations, and the effects.
//!
//! A replica does all its I/O through the [`Node`]. With each call it leaves a [`PendingRequest`], and with each
//! operation of the store a [`Waiter`]. These say where the result goes.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dynamo_health::Advice;
use dynamo_item::{Ballot, Evaluate, IsDeletion, PartitionRun};
use dynamo_maintenance::loss::PossibleLoss;
use dynamo_peer_link::Class;
use dynamo_ring::NodeId;
use dynamo_store::{
    DiskState,
    tables::{Change, TableOp, TableRead},
};
use smallvec::SmallVec;

use crate::{
    Event,
    background::CopyQueue,
    clocks::Clocks,
    effect::Effect,
    idempotency::IdempotencyRecords,
    message::{Health, Moment, PartitionRequest, ReplicationRequest, ReplicationResponse, Served},
    peers::{Peers, SILENCE_US},
    replica_group::ReplicaGroup,
};

/// What a write counts for in a peer's backlog, besides its bytes. So the backlog also bounds the number of writes.
const WRITE_BYTES: usize = 8 << 10;
/// A demoted leader has this long to hear of its demotion and to hand its partitions over.
const DEPOSE_AFTER_US: u64 = 4_000_000;
/// Timeouts follow the disks up to this time for a sync. With slower disks, no write ends within its deadline.
const SYNC_MAX_US: u64 = 2_500_000;
/// A store counts as healthy while it stands still for so many syncs. If all its write buffers are full, a
/// commit waits for a flush, which takes about fourteen.
const PAUSE_SYNCS: u64 = 16;

/// What does not change while a node runs.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// This node.
    pub me: NodeId,
    /// The incarnation of its disk.
    pub incarnation: u64,
    /// A random number that names this start.
    pub nonce: u64,
    /// The time for a whole request.
    pub deadline_us: u64,
    /// How long a jump of the wall clock has to last before the node believes it.
    pub clock_jump_us: u64,
    /// The number of machines that share the partitions. Each has those with one remainder.
    pub shards: usize,
    /// The most unfinished requests of clients.
    pub in_flight: usize,
    /// The memory for [idempotency records](crate::idempotency).
    pub idempotency_record_bytes: usize,
    /// Runs the programs in writes.
    pub evaluate: Evaluate,
    /// Tells the programs that may use a disk's reserve.
    pub is_deletion: IsDeletion,
}

/// Whether a node is fit to lead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fitness {
    /// It has started, and is not about to stop.
    pub serving: bool,
    /// Its disk takes writes.
    pub writable: bool,
    /// Its disk takes not even deletions.
    pub exhausted: bool,
}

impl Fitness {
    /// The fitness of a node with a disk in this state.
    pub fn new(serving: bool, disk: DiskState, exhausted: bool) -> Self {
        Self { serving, writable: disk == DiskState::Ok, exhausted }
    }
}

/// Where the result of a client's request goes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ReplyTo {
    /// To this node's coordinator, for its request with this number.
    Here(u64),
    /// To the peer that has forwarded it.
    Peer(u64),
}

/// What waits for a peer's response. The numbers come from [`Node::next_id`], so that a late response counts nowhere
/// else.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PendingRequest {
    Ping,
    /// A `Forward` or a `Relay`.
    Forward {
        request: u64,
        /// The replica that is to serve it.
        to: NodeId,
    },
    /// A `Forward` for another coordinator.
    Relay {
        reply_id: u64,
    },
    Emptiness {
        search: u64,
    },
    /// A `Poll` or a `Prepare`.
    Vote {
        election: u64,
    },
    /// A `Follow` or an `Append`.
    Stream {
        ballot: Ballot,
        stream: u64,
    },
    Probe {
        ballot: Ballot,
        stream: u64,
        round: u64,
    },
    Seal {
        ballot: Ballot,
    },
    CatchUp {
        session: u64,
    },
    Recall {
        ballot: Ballot,
        id: u128,
    },
    /// The sender ignores the response.
    Nothing,
}

/// What waits for the store.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Waiter {
    /// A candidate's own promise, or the beginning of its leadership.
    Election {
        election: u64,
    },
    /// A peer waits for the status.
    Status {
        reply_id: u64,
    },
    /// A client's write at the leader. `unapplied` is taken out when the store has applied it.
    Write {
        ballot: Ballot,
        unapplied: Option<UnappliedWrite>,
    },
    LeaderRead {
        ballot: Ballot,
        reply_to: ReplyTo,
        round: u64,
    },
    FollowerRead {
        session: u64,
        reply_to: ReplyTo,
    },
    Emptiness {
        run: PartitionRun,
        reply_to: ReplyTo,
    },
    /// A follower waits for the leader's tree or records.
    Source {
        ballot: Ballot,
        reply_id: u64,
        wanted: SourceRequest,
    },
    /// A follower stores the beginning of the leader's stream.
    Follow {
        session: u64,
        reply_id: u64,
    },
    /// A follower stores one of the leader's writes.
    Append {
        session: u64,
        reply_id: u64,
    },
    CatchUp {
        session: u64,
    },
    /// A leader stores its own seal.
    Seal {
        ballot: Ballot,
    },
    /// The read before the first step of a deletion.
    BeforeCleanup,
    Cleanup,
    Scrub,
}

/// A client's write that waits in the store's queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnappliedWrite {
    /// Orders it among the leader's writes and consistent reads.
    pub number: u64,
    pub reply_to: ReplyTo,
}

/// What a follower that catches up wants from its leader.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SourceRequest {
    Outline { unless_root: u64 },
    Changes { is_paced: bool },
}

/// A request to a peer that has no response yet.
pub(crate) struct Call {
    pub to: NodeId,
    pub class: Class,
    pub partition: u16,
    pub pending: PendingRequest,
    pub since: u64,
    /// What it counts for in the peer's backlog.
    bytes: usize,
}

/// An operation or a read of the store that has not finished.
pub(crate) struct PendingIo {
    pub partition: u16,
    pub waiter: Waiter,
    /// For an operation: when it was submitted. `None` for a read.
    pub submitted: Option<u64>,
}

#[derive(Clone, Copy)]
struct OldestOperation {
    io_id: u64,
    /// Since when no older one is open.
    since: u64,
}

pub(crate) struct Node {
    pub settings: Settings,
    /// The remainder of this shard's partitions, and of the numbers of its calls and store operations.
    pub shard: usize,
    pub now: u64,
    pub started_at: u64,
    pub clocks: Clocks,
    /// Whether the cluster has logs, so that writes get times.
    pub has_logs: bool,
    pub fitness: Fitness,
    /// Whether rollback detection has found that the disk is no old copy.
    pub verified: bool,
    /// Whether the ring change has asked the old replicas to seal.
    pub sealing: bool,
    /// The members that may run on old copies of their disks, for all that this node knows.
    pub doubted: BTreeSet<NodeId>,
    /// The peers to which a stream has ended since the last exchange with maintenance. They may come back on other
    /// disks.
    pub disconnected: BTreeSet<NodeId>,
    pub loss: Option<Arc<PossibleLoss>>,
    /// Whether a loss was ever accepted. This node may catch up with it only afterwards.
    pub had_loss: bool,
    /// A number that grows with each possible loss.
    pub extent_of_losses: u64,
    advice: Advice,
    /// Since when each demoted node has been so.
    demoted_since: BTreeMap<NodeId, u64>,
    /// The operation that has waited longest for the store.
    oldest_operation: Option<OldestOperation>,
    /// Whether the store stands still, while those of the peers go on.
    pub stalled: bool,
    pub is_other_shard_stalled: bool,
    pub peers: Peers,
    pub copies: CopyQueue,
    pub idempotency_records: IdempotencyRecords,
    pub calls: BTreeMap<u64, Call>,
    pub pending_io: BTreeMap<u64, PendingIo>,
    /// The results for this node's coordinator.
    pub served: VecDeque<(u64, Served)>,
    pub effects: VecDeque<Effect>,
    counter: u64,
}

impl Node {
    pub fn new(settings: Settings, shard: usize, now: u64) -> Node {
        Node {
            settings,
            shard,
            now,
            started_at: now,
            clocks: Clocks::new(settings.clock_jump_us),
            has_logs: false,
            fitness: Fitness::default(),
            verified: false,
            sealing: false,
            doubted: BTreeSet::new(),
            disconnected: BTreeSet::new(),
            loss: None,
            had_loss: false,
            extent_of_losses: 0,
            advice: Advice::default(),
            demoted_since: BTreeMap::new(),
            oldest_operation: None,
            stalled: false,
            is_other_shard_stalled: false,
            peers: Peers::default(),
            copies: CopyQueue::new(settings.shards),
            idempotency_records: IdempotencyRecords::new(settings.idempotency_record_bytes / settings.shards),
            calls: BTreeMap::new(),
            pending_io: BTreeMap::new(),
            served: VecDeque::new(),
            effects: VecDeque::new(),
            counter: shard as u64,
        }
    }

    pub fn me(&self) -> NodeId {
        self.settings.me
    }

    /// Whether a partition belongs to this shard.
    pub fn has(&self, partition: u16) -> bool {
        usize::from(partition) % self.settings.shards == self.shard
    }

    pub fn clock(&self) -> Moment {
        Moment { nonce: self.settings.nonce, us: self.now }
    }

    /// Whether a write has to wait for its time, because a neighbour that runs has not sent its clock yet.
    pub fn awaits_clocks(&self) -> bool {
        let is_awaited = |node: &NodeId| !self.clocks.has_answered(*node) && !self.peers.is_down(*node);
        self.has_logs && self.clocks.is_unsure() && self.peers.neighbours().iter().any(is_awaited)
    }

    /// A number above all earlier ones, which no other shard has.
    pub fn next_id(&mut self) -> u64 {
        self.counter += self.settings.shards as u64;
        self.counter
    }

    /// A time between `us` and twice as much, which differs between nodes and between calls.
    pub fn jitter(&mut self, us: u64) -> u64 {
        us + (scramble(self.next_id() ^ self.settings.nonce) >> 32) % us
    }

    /// Whether too few of the replicas have room for other writes than deletions.
    pub fn are_most_full(&self, group: &ReplicaGroup) -> bool {
        group.all.iter().filter(|replica| self.health(**replica) != Health::ReadOnly).count() < group.majority()
    }

    /// The health of a peer, or of this node.
    pub fn health(&self, of: NodeId) -> Health {
        if of != self.me() {
            self.peers.health(of)
        } else if !self.verified || self.stalled || self.is_other_shard_stalled {
            Health::Absent
        } else if !self.fitness.writable {
            Health::ReadOnly
        } else if !self.fitness.serving || self.is_demoted() {
            Health::Unwilling
        } else {
            Health::Ready
        }
    }

    pub fn is_absent(&self, node: NodeId) -> bool {
        self.health(node) == Health::Absent
    }

    pub fn set_advice(&mut self, advice: Advice) {
        self.demoted_since.retain(|node, _| advice.demoted.contains(node));
        for node in &advice.demoted {
            self.demoted_since.entry(*node).or_insert(self.now);
        }
        self.advice = advice;
    }

    pub fn is_demoted(&self) -> bool {
        self.advice.demoted.contains(&self.me())
    }

    /// Whether the other replicas may elect a successor of this leader without its consent (rule 15).
    pub fn may_depose(&self, leader: NodeId) -> bool {
        leader != self.me() && self.demoted_since.get(&leader).is_some_and(|since| self.now >= since + DEPOSE_AFTER_US)
    }

    /// Whether requests should wait for this node only if they have to (rule 15).
    pub fn avoids(&self, node: NodeId) -> bool {
        self.advice.avoided.contains(&node) || self.advice.demoted.contains(&node)
    }

    pub fn avoids_any(&self) -> bool {
        !self.advice.avoided.is_empty() || !self.advice.demoted.is_empty()
    }

    /// How long an operation takes to become durable on most disks: it waits for the running sync, and then for its
    /// own. Each timeout that covers such a step adds this (rule 16).
    pub fn durable_after_us(&self) -> u64 {
        2 * self.advice.usual_disk_us.min(SYNC_MAX_US)
    }

    /// How long a request waits for its result. No attempt begins after the deadline itself (rules 7 and 16).
    pub fn result_timeout_us(&self) -> u64 {
        self.settings.deadline_us + self.advice.grace_us
    }

    /// Notes whether the store stands still. The node then reports itself as absent, so that other replicas take over.
    /// A store with a long queue is only busy, and so is one that is no slower than the others (rule 16).
    pub fn watch_disk(&mut self) {
        let oldest = self.operations().next().map(|(io_id, _)| io_id);
        if oldest != self.oldest_operation.map(|operation| operation.io_id) {
            self.oldest_operation = oldest.map(|io_id| OldestOperation { io_id, since: self.now });
        }
        let timeout_us = SILENCE_US.max(PAUSE_SYNCS * self.advice.usual_disk_us.min(SYNC_MAX_US));
        self.stalled = self.oldest_operation.is_some_and(|operation| self.now >= operation.since + timeout_us);
    }

    /// Whether an operation has waited for the store for half a second.
    pub fn is_store_slow(&self) -> bool {
        self.operations().next().is_some_and(|(_, submitted)| self.now >= submitted + SILENCE_US / 4)
    }

    /// The I/O ids of the open operations and when they were submitted, the oldest first.
    fn operations(&self) -> impl Iterator<Item = (u64, u64)> {
        self.pending_io.iter().filter_map(|(io_id, pending)| Some((*io_id, pending.submitted?)))
    }

    /// Sends a request to a peer. Its response, or its loss, comes back with `pending`.
    pub fn call(&mut self, to: NodeId, partition: u16, request: ReplicationRequest, pending: PendingRequest) {
        self.call_each(&[(to, pending)], partition, request);
    }

    /// The same for several peers.
    pub fn call_each(&mut self, peers: &[(NodeId, PendingRequest)], partition: u16, request: ReplicationRequest) {
        let bytes = match &request {
            ReplicationRequest::Replica {
                request: PartitionRequest::Append { changes, .. } | PartitionRequest::AppendOnce { changes, .. },
                ..
            } => WRITE_BYTES + changes.iter().map(Change::bytes).sum::<usize>(),
            _ => 0,
        };
        let mut calls = SmallVec::new();
        for &(to, pending) in peers {
            // Pings do not count as use, so that a peer which shares no partition is forgotten at last.
            if !matches!(pending, PendingRequest::Ping) {
                self.peers.on_call(to, bytes, self.now);
            }
            if matches!(pending, PendingRequest::CatchUp { .. }) {
                self.copies.running += 1;
            }
            let call = self.next_id();
            self.calls.insert(call, Call { to, class: request.class(), partition, pending, since: self.now, bytes });
            calls.push((to, call));
        }
        self.effects.push_back(Effect::Request { calls, request });
    }

    /// Sends a request to another replica of the partition.
    pub fn call_replica(&mut self, to: NodeId, partition: u16, request: PartitionRequest, pending: PendingRequest) {
        self.call(to, partition, ReplicationRequest::Replica { partition, request }, pending);
    }

    pub fn close_call(&mut self, call: u64) -> Option<Call> {
        let call = self.calls.remove(&call)?;
        self.peers.on_call_closed(call.to, call.bytes, self.now - call.since);
        if matches!(call.pending, PendingRequest::CatchUp { .. }) {
            self.copies.running -= 1;
        }
        Some(call)
    }

    pub fn respond(&mut self, reply_id: u64, response: ReplicationResponse) {
        self.effects.push_back(Effect::Response { reply_id, response });
    }

    /// Passes the result of a client's request to its coordinator.
    pub fn finish(&mut self, reply_to: ReplyTo, served: Served) {
        match reply_to {
            ReplyTo::Here(request) => self.served.push_back((request, served)),
            ReplyTo::Peer(reply_id) => self.respond(reply_id, ReplicationResponse::Served(served)),
        }
    }

    pub fn submit(&mut self, partition: u16, op: TableOp, waiter: Waiter) {
        let io_id = self.begin_io(PendingIo { partition, waiter, submitted: Some(self.now) });
        self.effects.push_back(Effect::Submit { io_id, partition, op });
    }

    pub fn read(&mut self, partition: u16, read: TableRead, waiter: Waiter) {
        let io_id = self.begin_io(PendingIo { partition, waiter, submitted: None });
        self.effects.push_back(Effect::Read { io_id, partition, read });
    }

    fn begin_io(&mut self, pending: PendingIo) -> u64 {
        if matches!(pending.waiter, Waiter::CatchUp { .. }) {
            self.copies.running += 1;
        }
        let number = self.next_id();
        self.pending_io.insert(number, pending);
        number
    }

    pub fn end_io(&mut self, io_id: u64) -> Option<PendingIo> {
        let pending = self.pending_io.remove(&io_id)?;
        if matches!(pending.waiter, Waiter::CatchUp { .. }) {
            self.copies.running -= 1;
        }
        Some(pending)
    }

    pub fn observe(&mut self, partition: u16, event: Event) {
        self.effects.push_back(Effect::Observe(partition, event));
    }
}

/// Spreads a number over the high bits, by Fibonacci hashing. This crate has no source of random numbers but the nonce.
pub(crate) fn scramble(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
