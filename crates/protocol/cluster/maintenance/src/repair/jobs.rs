//! Keeps track of comparisons, both those that this node began and those that peers began with it. It knows which
//! request, response and disk operation belongs to which comparison.
//!
//! The comparison itself is `dynamo_transfer`'s. Other parts decide when one is due, and `throttle` grants its bytes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_merkle::LeafRead;
use dynamo_ring::{NodeId, Partition};
use dynamo_transfer::{
    Class, Comparison, ComparisonEffect, ComparisonEffects, ComparisonOutcome, ComparisonSettings, MergeRefusal,
    PartitionView, Purpose, ResponderEffect, ResponderEffects, StoreFailed, SyncRequest, SyncRequestBody,
    SyncResponder,
};

use crate::{
    cluster::NodeView,
    effect::{StoreDone, StoreRequest},
    input::{Trees, with_tree},
    repair::throttle::Incoming,
    settings::Settings,
};

/// The most comparisons at once with sources that are sealed.
const JOBS_SEALED_MAX: usize = 256;

/// The same with one source. A source answers as many requests of one peer.
const JOBS_SEALED_PER_PEER_MAX: usize = 64;

/// Why this node compares a partition with a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobReason {
    /// A step of a ring change gives the partition to this node.
    Fill,
    /// This node's disk was emptied.
    Refill,
    /// The partition is handed off: this node is no replica of it any more.
    HandedOff,
    /// Replicas compare all the time.
    AntiEntropy,
}

impl JobReason {
    /// The class of background work whose share the comparison uses.
    pub fn class(self) -> Class {
        if self == JobReason::AntiEntropy { Class::AntiEntropy } else { Class::Transfers }
    }
}

/// A comparison that this node began with another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Job {
    /// The partition whose records are compared.
    pub partition: u16,
    /// The other node in the comparison.
    pub peer: NodeId,
    /// Which way data moves.
    pub purpose: Purpose,
    /// The reason for it.
    pub reason: JobReason,
}

/// The kind of a disk operation. Each kind has its own I/O ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IoKind {
    /// A leaf's keys.
    Leaf,
    /// States.
    Records,
    /// A page.
    Page,
    /// A merge.
    Merge,
}

/// The comparison to which a disk operation belongs. `io_id` is that comparison's own number for the operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The comparison `job`, which this node began.
    Initiator { job: u32, kind: IoKind, io_id: u32 },
    /// A comparison that a peer began.
    Responder { kind: IoKind, io_id: u32 },
}

/// What maintenance has to do for the comparisons.
#[derive(Debug, Clone, PartialEq)]
pub enum JobEffect {
    /// Ask the peer. The response belongs to comparison `job`.
    Request {
        /// The other node in the comparison.
        to: NodeId,
        /// The number of the comparison that sends this.
        job: u32,
        /// What the peer is asked.
        request: SyncRequest,
    },
    /// Answer a peer.
    Response {
        /// The driver's number of the request.
        call: u64,
        /// What to send back to the peer.
        response: dynamo_transfer::SyncResponse,
    },
    /// Do this with the store.
    Store {
        /// The comparison to which the operation belongs.
        owner: Owner,
        /// What the store is asked to read or write.
        what: StoreRequest,
    },
    /// A comparison has ended.
    Ended {
        /// The comparison that has ended.
        job: Job,
        /// How it ended.
        outcome: ComparisonOutcome,
        /// Bytes that it was granted and did not move.
        left: u64,
    },
}

/// A comparison that this node began, while it runs.
struct Running {
    job: Job,
    epoch: u64,
    comparison: Comparison,
    /// Whether it has something to move, and waits for a grant of bytes.
    awaiting_grant: bool,
}

impl Running {
    /// Passes a result of the store to the comparison. A result of another kind than expected counts as a failure.
    fn on_stored(
        &mut self,
        kind: IoKind,
        io_id: u32,
        done: StoreDone,
        trees: &dyn Trees,
        now: u64,
        out: &mut ComparisonEffects,
    ) {
        let comparison = &mut self.comparison;
        with_tree(trees, self.job.partition, |tree| match (kind, done) {
            (IoKind::Leaf, StoreDone::Leaf { entries, end }) => {
                comparison.on_leaf(io_id, Ok((entries, end)), now, out);
            }
            (IoKind::Leaf, _) => comparison.on_leaf(io_id, Err(StoreFailed), now, out),
            (IoKind::Records, StoreDone::Records(states)) => {
                comparison.on_records(io_id, Ok(states), tree, now, out);
            }
            (IoKind::Records | IoKind::Page, _) => comparison.on_records(io_id, Err(StoreFailed), tree, now, out),
            (IoKind::Merge, StoreDone::Merged(merged)) => comparison.on_merged(io_id, merged, tree, now, out),
            (IoKind::Merge, _) => comparison.on_merged(io_id, Err(MergeRefusal::Failed), tree, now, out),
        });
    }
}

/// All comparisons of a node.
pub struct Jobs {
    settings: ComparisonSettings,
    running: BTreeMap<u32, Running>,
    next: u32,
    jobs_max: usize,
    jobs_per_peer_max: usize,
    responder: SyncResponder,
}

impl Jobs {
    /// No comparisons yet. `first` makes the names of this run's comparisons differ from those before a restart.
    pub fn new(settings: &Settings, first: u32) -> Jobs {
        Jobs {
            settings: settings.comparison,
            running: BTreeMap::new(),
            next: first,
            jobs_max: settings.jobs_max,
            jobs_per_peer_max: settings.jobs_per_peer_max,
            responder: SyncResponder::new(settings.responder),
        }
    }

    /// Whether as many comparisons run as may while nothing is sealed.
    pub fn is_full(&self) -> bool {
        self.len() >= self.jobs_max
    }

    /// Whether a comparison may begin now. `sealing` says that the sources of the present step are sealed.
    pub fn has_room(&self, job: Job, sealing: bool) -> bool {
        // Clients wait while the sources are sealed, so all these comparisons run at once. There is next to nothing
        // left to move.
        let (jobs_max, jobs_per_peer_max) = if sealing && job.reason == JobReason::Fill {
            (JOBS_SEALED_MAX, JOBS_SEALED_PER_PEER_MAX)
        } else {
            (self.jobs_max, self.jobs_per_peer_max)
        };
        self.len() < jobs_max && self.with_peer(job.peer) < jobs_per_peer_max && !self.has(job.partition, job.peer)
    }

    /// How many comparisons are under way.
    pub fn len(&self) -> usize {
        self.running.len()
    }

    /// Whether no comparison is under way.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// How many comparisons are under way with a peer.
    pub fn with_peer(&self, peer: NodeId) -> usize {
        self.running.values().filter(|running| running.job.peer == peer).count()
    }

    /// Whether this partition is being compared with this peer.
    pub fn has(&self, partition: u16, peer: NodeId) -> bool {
        self.running.values().any(|running| (running.job.partition, running.job.peer) == (partition, peer))
    }

    /// Begins a comparison.
    pub fn begin(&mut self, job: Job, epoch: u64, trees: &dyn Trees, now: u64, effects: &mut Vec<JobEffect>) {
        let id = self.next;
        self.next = self.next.wrapping_add(1);
        let mut comparison = Comparison::new(id, job.partition, epoch, job.purpose, self.settings);
        let mut out = ComparisonEffects::new();
        with_tree(trees, job.partition, |tree| comparison.start(tree, now, &mut out));
        self.running.insert(id, Running { job, epoch, comparison, awaiting_grant: false });
        self.carry_out(id, out, effects);
    }

    /// Comparisons that have something to move and no budget left, the most urgent first. Give each some with
    /// [`Jobs::grant`].
    pub fn awaiting_grant(&self) -> Vec<(u32, JobReason)> {
        let mut awaiting_grant: Vec<(u32, JobReason)> = self
            .running
            .iter()
            .filter(|(_, running)| running.awaiting_grant)
            .map(|(id, running)| (*id, running.job.reason))
            .collect();
        awaiting_grant.sort_by_key(|(id, reason)| (*reason, *id));
        awaiting_grant
    }

    /// A comparison may move this many more bytes.
    pub fn grant(&mut self, id: u32, bytes: u64, now: u64, effects: &mut Vec<JobEffect>) {
        self.step(id, effects, |running, out| {
            running.awaiting_grant = false;
            running.comparison.grant(bytes, now, out);
        });
    }

    /// A peer's response to a comparison's request. None means that there will be none.
    pub fn on_response(
        &mut self,
        id: u32,
        response: Option<dynamo_transfer::SyncResponse>,
        trees: &dyn Trees,
        now: u64,
        effects: &mut Vec<JobEffect>,
    ) {
        self.step(id, effects, |running, out| match response {
            Some(response) => {
                with_tree(trees, running.job.partition, |tree| running.comparison.on_reply(response, tree, now, out));
            }
            None => running.comparison.on_lost(out),
        });
    }

    /// Answers a peer, from the partition's tree if this node serves the partition to that peer.
    pub(crate) fn serve(
        &mut self,
        node: &NodeView,
        incoming: Incoming,
        sealed: bool,
        complete: bool,
        trees: &dyn Trees,
    ) -> Vec<JobEffect> {
        let Incoming { from, call, request } = incoming;
        let ring = node.ring_config.ring();
        let partition = request.call.partition;
        let exists = u32::from(partition) < ring.partitions().get();
        // A node outside of the ring may push records that are older than what was collected since it left.
        let is_push = matches!(request.body, SyncRequestBody::Push(_));
        let is_allowed = !is_push || node.ring_config.takes_from(from);
        let serves = exists && is_allowed && ring.is_replica(Partition(partition), node.me);

        // Without a tree, the responder refuses the request.
        let view = PartitionView { epoch: ring.epoch(), sealed, is_complete: complete, tree: None };
        let mut out = Vec::new();
        if serves {
            with_tree(trees, partition, |tree| {
                self.on_request(from, call, request, PartitionView { tree: Some(tree), ..view }, &mut out);
            });
        } else {
            self.on_request(from, call, request, view, &mut out);
        }
        out
    }

    /// A peer's request. `view` is the partition as it is at this node.
    pub fn on_request(
        &mut self,
        from: NodeId,
        call: u64,
        request: SyncRequest,
        view: PartitionView<'_>,
        effects: &mut Vec<JobEffect>,
    ) {
        let mut out = ResponderEffects::new();
        let epoch = view.epoch;
        let sealed = view.sealed;
        let complete = view.is_complete;
        let sync_call = request.call;
        if self.responder.on_request(from, call, request, view, &mut out).is_err() {
            // The request makes no sense, so nothing is done. The asking side gives up the comparison.
            let reply = dynamo_transfer::SyncResponseBody::Refused(dynamo_transfer::Refused::Failed);
            let response =
                dynamo_transfer::SyncResponse { call: sync_call, epoch, sealed, is_complete: complete, body: reply };
            effects.push(JobEffect::Response { call, response });
        }
        carry_out_responder(out, effects);
    }

    /// The store has done what was asked for `owner`.
    pub fn on_stored(
        &mut self,
        owner: Owner,
        done: StoreDone,
        trees: &dyn Trees,
        now: u64,
        effects: &mut Vec<JobEffect>,
    ) {
        match owner {
            Owner::Initiator { job, kind, io_id } => {
                self.step(job, effects, |running, out| running.on_stored(kind, io_id, done, trees, now, out))
            }
            Owner::Responder { kind, io_id } => self.on_responder_stored(kind, io_id, done, effects),
        }
    }

    fn on_responder_stored(&mut self, kind: IoKind, io_id: u32, done: StoreDone, effects: &mut Vec<JobEffect>) {
        let mut out = ResponderEffects::new();
        let responder = &mut self.responder;
        match (kind, done) {
            (IoKind::Leaf, StoreDone::Leaf { entries, end }) => {
                responder.on_leaf(io_id, Ok((entries, end)), &mut out);
            }
            (IoKind::Leaf, _) => responder.on_leaf(io_id, Err(StoreFailed), &mut out),
            (IoKind::Records, StoreDone::Records(states)) => responder.on_records(io_id, Ok(states), &mut out),
            (IoKind::Records, _) => responder.on_records(io_id, Err(StoreFailed), &mut out),
            (IoKind::Page, StoreDone::Page(page)) => responder.on_page(io_id, Ok(page), &mut out),
            (IoKind::Page, _) => responder.on_page(io_id, Err(StoreFailed), &mut out),
            (IoKind::Merge, StoreDone::Merged(merged)) => responder.on_merged(io_id, merged, &mut out),
            (IoKind::Merge, _) => responder.on_merged(io_id, Err(MergeRefusal::Failed), &mut out),
        }
        carry_out_responder(out, effects);
    }

    /// The epoch switched. Comparisons of an older epoch end.
    pub fn on_epoch(&mut self, epoch: u64, effects: &mut Vec<JobEffect>) {
        for id in self.ids() {
            self.step(id, effects, |running, out| running.comparison.on_epoch(epoch, out));
        }
    }

    /// Some nodes can't be reached any more. Comparisons with them end.
    pub fn on_reachable(&mut self, reachable: &BTreeSet<NodeId>, effects: &mut Vec<JobEffect>) {
        for id in self.ids() {
            self.step(id, effects, |running, out| {
                if !reachable.contains(&running.job.peer) {
                    running.comparison.on_lost(out);
                }
            });
        }
    }

    /// Time has passed.
    pub fn on_time(&mut self, now: u64, effects: &mut Vec<JobEffect>) {
        for id in self.ids() {
            self.step(id, effects, |running, out| running.comparison.on_time(now, out));
        }
    }

    fn ids(&self) -> Vec<u32> {
        self.running.keys().copied().collect()
    }

    /// Gives a running comparison an event, and carries out its effects.
    fn step(&mut self, id: u32, effects: &mut Vec<JobEffect>, step: impl FnOnce(&mut Running, &mut ComparisonEffects)) {
        let Some(running) = self.running.get_mut(&id) else { return };
        let mut out = ComparisonEffects::new();
        step(running, &mut out);
        self.carry_out(id, out, effects);
    }

    fn carry_out(&mut self, id: u32, out: ComparisonEffects, effects: &mut Vec<JobEffect>) {
        for effect in out {
            let Some(running) = self.running.get_mut(&id) else { return };
            let Job { partition, peer, .. } = running.job;
            match effect {
                ComparisonEffect::Request(request) => effects.push(JobEffect::Request { to: peer, job: id, request }),
                ComparisonEffect::ReadLeaf(read) => {
                    let owner = Owner::Initiator { job: id, kind: IoKind::Leaf, io_id: read.io_id };
                    effects.push(JobEffect::Store { owner, what: leaf_request(partition, read) });
                }
                ComparisonEffect::ReadRecords { io_id, keys, bytes_max } => {
                    let keys = keys.into_iter().map(|key| Bytes::from(key.into_vec())).collect();
                    let what = StoreRequest::Records { partition, keys, bytes_max: bytes_max as usize };
                    let owner = Owner::Initiator { job: id, kind: IoKind::Records, io_id };
                    effects.push(JobEffect::Store { owner, what });
                }
                ComparisonEffect::Merge { io_id, records } => {
                    let epoch = running.epoch;
                    let what = StoreRequest::Merge { partition, epoch, records };
                    let owner = Owner::Initiator { job: id, kind: IoKind::Merge, io_id };
                    effects.push(JobEffect::Store { owner, what });
                }
                ComparisonEffect::NeedsBudget => running.awaiting_grant = true,
                ComparisonEffect::Finished(outcome) => {
                    let job = running.job;
                    let left = running.comparison.budget_left();
                    self.running.remove(&id);
                    effects.push(JobEffect::Ended { job, outcome, left });
                }
            }
        }
    }
}

/// Translates the effects of the comparisons that peers began.
fn carry_out_responder(out: ResponderEffects, effects: &mut Vec<JobEffect>) {
    for effect in out {
        effects.push(match effect {
            ResponderEffect::Reply { call_id, response, .. } => JobEffect::Response { call: call_id, response },
            ResponderEffect::ReadLeaf { partition, read } => JobEffect::Store {
                owner: Owner::Responder { kind: IoKind::Leaf, io_id: read.io_id },
                what: leaf_request(partition, read),
            },
            ResponderEffect::ReadRecords { io_id, partition, keys, bytes_max } => {
                let keys = keys.into_iter().map(|key| Bytes::from(key.into_vec())).collect();
                let what = StoreRequest::Records { partition, keys, bytes_max: bytes_max as usize };
                JobEffect::Store { owner: Owner::Responder { kind: IoKind::Records, io_id }, what }
            }
            ResponderEffect::ReadPage { io_id, partition, after, bytes_max } => {
                let after = after.map(|key| Bytes::from(key.into_vec()));
                let what = StoreRequest::Page { partition, after, bytes_max: bytes_max as usize };
                JobEffect::Store { owner: Owner::Responder { kind: IoKind::Page, io_id }, what }
            }
            ResponderEffect::Merge { io_id, partition, epoch, records } => {
                let what = StoreRequest::Merge { partition, epoch, records };
                JobEffect::Store { owner: Owner::Responder { kind: IoKind::Merge, io_id }, what }
            }
        });
    }
}

fn leaf_request(partition: u16, read: LeafRead) -> StoreRequest {
    let LeafRead { leaf, after, entries_max, bytes_max, .. } = read;
    StoreRequest::Leaf { partition, leaf, after: after.map(|key| Bytes::from(key.into_vec())), entries_max, bytes_max }
}
