//! A node's store without threads. It drives `dynamo_store::Core` over a simulated disk, as
//! `store/src/store/{open,writer,syncer}.rs` do with threads.
//!
//! Operations that wait for one shard are applied as one batch and committed. Those that must be durable wait for a
//! sync, which covers what was committed before it began.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_bucket_requests::Waiter;
use dynamo_engine::{Engine, EngineReader, Space};
use dynamo_merkle::{Shape as TreeShape, Tree};
use dynamo_ring::{NodeId, Partition};
use dynamo_store::{
    Applied, Core, CoreSettings, DiskState, Durability, HighWater, HintCount, Identity, Op, OpOutcome, OpenFacts,
    Opened, Read, RecordKey, Room, StoreError,
    record::Record,
    tables::{ReplicaState, TableOutcome},
};
use dynamo_table_replication::driver::is_needed_when_applied;
use dynamo_version::SiblingSet;

use super::Done;
use crate::{
    coverage::cover,
    disk::SimDisk,
    history::WriteId,
    known_bad::{BadTable, KnownBad},
    message::ReplyStream,
    plan::{DurabilityPlan, Plan},
    world::{EPOCH_MS, Kernel, id_of},
};

const BATCH_OPS_MAX: usize = 512;
/// How often free space is checked, microseconds.
const PROBE_US: u64 = 100_000;
const REOPEN_MIN_US: u64 = 500_000;
const REOPEN_MAX_US: u64 = 30_000_000;
/// The number of checks (each 100 ms) between two syncs on which no operation waits.
const BACKGROUND_SYNC_POLLS: u32 = 10;
/// The age at which the known-bad variant collects tombstones, milliseconds.
const TOMBSTONE_AGE_MS: u64 = 3_000;
/// A tree with few leaves, so that some have several of the few keys of a run.
const TREE_SHAPE: TreeShape = TreeShape::new(2).unwrap();
/// The nodes' histories differ: one has many pages, one is often too short, and one has everything.
const HISTORY_BYTES: [u64; 3] = [64 << 10, 4 << 10, 1 << 20];
/// So few that each run has to reuse them.
const LEAF_NOTES: u16 = 12;

/// What the store has done.
pub enum StoreEvent {
    /// A request's version is minted, and the operating system has it.
    Applied {
        waiter: Waiter<ReplyStream>,
        write: WriteId,
        applied: Applied,
    },
    /// The operating system has a client's write to a table.
    TableApplied {
        io_id: u64,
        outcome: Box<TableOutcome>,
    },
    Done {
        done: Done,
        result: Result<OpOutcome, StoreError>,
    },
}

/// A sync under way.
struct OpenSync {
    /// The operations that end with it.
    waiting: Vec<(Done, OpOutcome)>,
    /// The last commit when it began.
    commit: u64,
}

/// The operations that wait for one shard.
#[derive(Default)]
struct ShardQueue {
    ops: Vec<(Op, Done)>,
    /// Whether a call of `apply` is scheduled.
    is_due: bool,
}

/// The store of one node. An operation passes through `waiting`, and if it must be durable through `unsynced` and
/// `syncing`.
pub struct Store {
    disk: Arc<SimDisk>,
    core: Core,
    durability: DurabilityPlan,
    known_bad: Option<KnownBad>,
    high_water: HighWater,
    waiting: Vec<ShardQueue>,
    /// The operations that are committed, and wait for the next sync.
    unsynced: Vec<(Done, OpOutcome)>,
    syncing: Option<OpenSync>,
    /// The last commit with a hint whose sender waits for a sync.
    hint_commit: u64,
    room: Room,
    probed_us: u64,
    reopen_at_us: u64,
    reopen_wait_us: u64,
}

impl Store {
    pub fn open(
        disk: Arc<SimDisk>,
        plan: &Plan,
        me: u8,
        incarnation: u64,
        found: Option<HighWater>,
        kernel: &mut Kernel,
    ) -> Result<(Self, Opened), StoreError> {
        let settings = CoreSettings {
            identity: Identity { node: id_of(me).0, incarnation },
            hints_bytes_max: plan.cluster.hints_bytes_max,
            siblings_max: plan.cluster.siblings_max.into(),
            tree_shape: TREE_SHAPE,
            leaf_notes: LEAF_NOTES,
        };
        let facts = found.map_or(OpenFacts::Missing, OpenFacts::Found);
        let (mut core, opened) = Core::open(disk.clone(), settings, facts)?;
        core.keep_history_in(disk.history.clone());
        core.limit_history(HISTORY_BYTES[usize::from(me) % HISTORY_BYTES.len()]);
        if !opened.clean || opened.lost_tail {
            cover!("store.opened_unclean");
        } else if !opened.new {
            cover!("store.opened_clean");
        }
        if opened.lost_tail {
            cover!("store.lost_tail");
        }
        let start = usize::from(me) + kernel.boots[usize::from(me)] as usize;
        let shards = 1 + start % (1 + usize::from(plan.cluster.more_shards));
        let store = Self {
            disk,
            high_water: core.high_water(),
            core,
            durability: plan.cluster.durability,
            known_bad: kernel.known_bad,
            waiting: (0..shards).map(|_| ShardQueue::default()).collect(),
            unsynced: Vec::new(),
            syncing: None,
            hint_commit: 0,
            room: Room::Everything,
            probed_us: 0,
            reopen_at_us: 0,
            reopen_wait_us: REOPEN_MIN_US,
        };
        Ok((store, opened))
    }

    /// The node has begun another incarnation, because the disk had lost durable data.
    pub fn loss_is_known(&mut self) {
        self.high_water.lost = false;
    }

    /// From now on, mints dots under another incarnation.
    pub fn set_incarnation(&mut self, incarnation: u64) {
        self.core.set_incarnation(incarnation);
    }

    /// The last durable commit.
    pub fn durable(&self) -> u64 {
        self.high_water.commit
    }

    pub fn shards(&self) -> usize {
        self.waiting.len()
    }

    /// Takes an operation. Returns its shard if the caller has to schedule `apply` for that.
    pub fn submit(&mut self, op: Op, done: Done) -> Option<usize> {
        let shard = op.shard(self.shards());
        let queue = &mut self.waiting[shard];
        queue.ops.push((op, done));
        (!std::mem::replace(&mut queue.is_due, true)).then_some(shard)
    }

    /// Applies the operations that wait for a shard, unless they have to wait for a flush.
    pub fn apply(&mut self, shard: usize, kernel: &mut Kernel) -> Vec<StoreEvent> {
        self.waiting[shard].is_due = false;
        if self.disk.are_buffers_full() {
            return Vec::new();
        }
        self.check_disk(kernel.now);
        let mut waiting = std::mem::take(&mut self.waiting[shard].ops);
        if waiting.len() > 1 {
            cover!("store.batched");
        }
        let mut events = Vec::with_capacity(waiting.len() * 2);
        let batch_ops_max = if self.known_bad == Some(KnownBad::NoKeyEpochs) { 1 } else { BATCH_OPS_MAX };
        while !waiting.is_empty() {
            let rest = waiting.split_off(waiting.len().min(batch_ops_max));
            self.apply_batch(shard, waiting, kernel.now, &mut events);
            waiting = rest;
        }
        if self.known_bad == Some(KnownBad::TombstonesByAge) {
            self.collect_by_age(kernel.now);
        }
        events
    }

    /// Applies operations in one commit. Those that the disk can't take are refused first.
    fn apply_batch(&mut self, shard: usize, waiting: Vec<(Op, Done)>, now: u64, events: &mut Vec<StoreEvent>) {
        let refused = self.refusal();
        let mut ops = Vec::with_capacity(waiting.len());
        let mut dones = Vec::with_capacity(waiting.len());
        for (op, done) in waiting {
            if let Some(error) = &refused
                && (self.core.is_broken() || op.room_needed() > self.room)
            {
                events.push(StoreEvent::Done { done, result: Err(error.clone()) });
                continue;
            }
            let acked_early = match op {
                Op::Table(..) => self.known_bad == Some(KnownBad::Table(BadTable::NotSynced)),
                _ => self.known_bad == Some(KnownBad::AckBeforeDisk),
            };
            dones.push((done, op.waits_for_sync(durability(self.durability)) && !acked_early));
            ops.push(op);
        }

        let is_hint = |op: &Op| matches!(op, Op::Merge { hint_for: Some(_), .. } | Op::Write { hint_for: Some(_), .. });
        let hint = ops.iter().zip(&dones).position(|(op, (_, sync))| *sync && is_hint(op));
        let results = self.apply_to_core(shard, ops);
        if hint.is_some_and(|at| results[at].is_ok()) {
            self.hint_commit = self.core.counters().commits();
        }

        // If the engine has failed, no operation of the batch counts as successful.
        let failure = if self.core.is_broken() { self.on_engine_failure(&results, now) } else { None };
        for ((done, sync), result) in dones.into_iter().zip(results) {
            let result = match &failure {
                Some(error) => result.and(Err(error.clone())),
                None => result,
            };
            self.report_result(done, sync, result, events);
        }
        self.high_water.epochs_end = self.core.high_water().epochs_end;
    }

    /// A known-bad variant forgets the key epochs that the batch has used.
    fn apply_to_core(&mut self, shard: usize, ops: Vec<Op>) -> Vec<Result<OpOutcome, StoreError>> {
        if ops.is_empty() {
            return Vec::new();
        }
        #[cfg(feature = "known-bad")]
        if self.known_bad == Some(KnownBad::NoKeyEpochs) {
            let before = self.core.epochs_mut().clone();
            let results = self.core.apply_in(shard, ops);
            *self.core.epochs_mut() = before;
            return results;
        }
        self.core.apply_in(shard, ops)
    }

    /// Reports an operation's result at once, or keeps it for the next sync.
    fn report_result(
        &mut self,
        done: Done,
        sync: bool,
        result: Result<OpOutcome, StoreError>,
        events: &mut Vec<StoreEvent>,
    ) {
        if let (Ok(OpOutcome::Applied(applied)), Done::Request { waiter, mints: Some(write) }) = (&result, &done) {
            events.push(StoreEvent::Applied { waiter: waiter.clone(), write: *write, applied: applied.clone() });
        }
        if let (Ok(OpOutcome::Table(outcome)), Done::Table { io_id }) = (&result, &done)
            && is_needed_when_applied(outcome)
        {
            events.push(StoreEvent::TableApplied { io_id: *io_id, outcome: outcome.clone() });
        }
        match result {
            Ok(outcome) if sync => self.unsynced.push((done, outcome)),
            result => {
                match &result {
                    Err(StoreError::HintsFull { .. }) => cover!("store.hints_full"),
                    Err(StoreError::Update(_)) => cover!("types.key_full"),
                    Err(StoreError::Sealed { .. }) => cover!("store.sealed"),
                    Err(StoreError::TooManySiblings { .. }) => cover!("put.too_many_siblings"),
                    _ => {}
                }
                events.push(StoreEvent::Done { done, result });
            }
        }
    }

    /// The error for operations that the disk can't take now.
    fn refusal(&self) -> Option<StoreError> {
        match (self.room < Room::Everything, self.core.is_broken()) {
            (true, _) => Some(StoreError::DiskFull),
            (false, true) => Some(StoreError::DiskFailing("writes are off after an earlier error".into())),
            (false, false) => None,
        }
    }

    /// The engine has failed. Returns the error for the operations in the batch.
    fn on_engine_failure(&mut self, results: &[Result<OpOutcome, StoreError>], now: u64) -> Option<StoreError> {
        if results.is_empty() {
            return None;
        }
        self.reopen_at_us = now + self.reopen_wait_us;
        let short_of_space = self.disk.is_full();
        if short_of_space {
            cover!("disk.full");
            self.room = Room::BookKeeping;
        }
        Some(StoreError::InDoubt(if short_of_space { "no space left" } else { "the disk failed" }.into()))
    }

    /// What the applying thread does every 100 ms: it checks free space, and reopens a broken engine.
    pub fn check_disk(&mut self, now: u64) {
        if now >= self.probed_us + PROBE_US {
            self.probed_us = now;
            self.room = self.disk.room();
        }
        if self.core.is_broken() && self.room == Room::Everything && now >= self.reopen_at_us {
            self.reopen(now);
        }
    }

    fn reopen(&mut self, now: u64) {
        if self.core.reopen().is_err() {
            self.reopen_wait_us = (self.reopen_wait_us * 2).min(REOPEN_MAX_US);
            self.reopen_at_us = now + self.reopen_wait_us;
            return;
        }
        cover!("disk.reopened");
        self.reopen_wait_us = REOPEN_MIN_US;
        self.high_water.epochs_end = self.core.high_water().epochs_end;
    }

    pub fn wants_sync(&self) -> bool {
        !self.unsynced.is_empty()
    }

    /// Whether the version of this write is made here, and waits for a sync.
    pub fn awaits_sync(&self, write: WriteId) -> bool {
        let being_synced = self.syncing.iter().flat_map(|sync| &sync.waiting);
        let mut waiting = self.unsynced.iter().chain(being_synced);
        waiting.any(|(done, _)| matches!(done, Done::Request { mints, .. } if *mints == Some(write)))
    }

    /// Whether a sync is due on which no operation waits.
    pub fn wants_background_sync(&self, polls: u32) -> bool {
        let due = self.durability == DurabilityPlan::Interval || polls.is_multiple_of(BACKGROUND_SYNC_POLLS);
        due && self.core.counters().commits() > self.high_water.commit
    }

    /// Begins a sync. Returns false if one is under way.
    pub fn begin_sync(&mut self) -> bool {
        if self.syncing.is_some() {
            return false;
        }
        self.disk.begin_sync();
        self.syncing =
            Some(OpenSync { waiting: std::mem::take(&mut self.unsynced), commit: self.core.counters().commits() });
        true
    }

    /// Ends the sync. It covers what was committed when it began. `Core::sync` can't be used for this, because it
    /// takes no virtual time.
    pub fn synced(&mut self) -> Vec<StoreEvent> {
        let Some(OpenSync { waiting, commit }) = self.syncing.take() else { return Vec::new() };
        let result = match self.disk.end_sync() {
            Ok(()) => {
                self.high_water.commit = commit;
                Ok(())
            }
            Err(error) => {
                cover!("disk.sync_failed");
                if (self.high_water.commit + 1..=commit).contains(&self.hint_commit) {
                    cover!("handoff.hint_not_synced");
                }
                // This sync fails, too. It tells the core that the engine has to be reopened.
                let second_sync = self.core.sync();
                assert!(second_sync.is_err(), "the disk took a sync right after one that failed");
                Err(StoreError::InDoubt(error.to_string()))
            }
        };
        let to_event = |(done, outcome)| StoreEvent::Done { done, result: result.clone().map(|()| outcome) };
        waiting.into_iter().map(to_event).collect()
    }

    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    pub fn disk_state(&self) -> DiskState {
        match (self.room < Room::Everything, self.core.is_broken()) {
            (true, _) => DiskState::Full,
            (false, true) => DiskState::Failing,
            (false, false) => DiskState::Ok,
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.core.is_broken() || self.room == Room::BookKeeping
    }

    pub fn read(&self, read: &Read) -> Result<OpOutcome, StoreError> {
        self.core.read(read)
    }

    pub fn core(&self) -> &Core {
        &self.core
    }

    pub fn table_states(&self) -> Vec<(u16, ReplicaState)> {
        self.core.table_states()
    }

    /// Only for the coverage and a known-bad variant: a record as the disk has it.
    pub fn record(&self, storage_key: &[u8]) -> Option<Bytes> {
        Some(Record::decode(storage_key, self.disk.get(Space::Data, storage_key).ok()??).ok()?.set)
    }

    pub fn hints_held(&self) -> u64 {
        self.core.counters().hints()
    }

    pub fn hints_by_target(&self) -> Arc<BTreeMap<NodeId, HintCount>> {
        self.core.counters().hints_by_target()
    }

    pub fn waiting(&self) -> usize {
        let queued: usize = self.waiting.iter().map(|queue| queue.ops.len()).sum();
        queued + self.unsynced.len() + self.syncing.as_ref().map_or(0, |sync| sync.waiting.len())
    }

    pub fn high_water(&self) -> HighWater {
        self.high_water
    }

    /// The lowest epoch for which this node still takes requests as a replica of the partition.
    pub fn fence(&self, partition: Partition) -> u64 {
        self.core.fence(partition)
    }

    /// A partition's hash tree, as of the last commit.
    pub fn with_tree<T>(&self, partition: Partition, read: impl FnOnce(&Tree) -> T) -> T {
        self.core.with_tree(partition, read)
    }

    /// Only for a known-bad variant: a tree that lacks every third key.
    pub fn tree_without_some(&self, partition: Partition) -> Tree {
        let mut tree = self.with_tree(partition, Tree::clone);
        for (storage_key, bytes) in self.disk.records() {
            let (Ok(key), Ok(record)) = (RecordKey::decode(&storage_key), Record::decode(&storage_key, bytes)) else {
                continue;
            };
            if key.partition() == partition && key.tree_hash() % 3 == 0 {
                tree.apply(key.tree_hash(), Some(record.digest), None);
            }
        }
        tree
    }

    /// Closes the store in order.
    pub fn close(self) -> HighWater {
        let clean = !self.core.is_broken() && self.disk.sync().is_ok();
        let commit = if clean { self.core.counters().commits() } else { self.high_water.commit };
        HighWater { clean, commit, ..self.high_water }
    }

    /// Only for a known-bad variant: removes a record, whatever it has. The record is damaged first, so that `Mend`
    /// removes it.
    pub fn forget(&mut self, key: &RecordKey) {
        if self.disk.damage(key.as_bytes()) {
            self.core.apply(vec![Op::Mend { key: key.clone() }]);
        }
    }

    /// Only for a known-bad variant: removes all old tombstones, whether or not the other replicas have them.
    fn collect_by_age(&mut self, now: u64) {
        let horizon = (EPOCH_MS + now / 1000).saturating_sub(TOMBSTONE_AGE_MS);
        for (storage_key, bytes) in self.disk.records() {
            let Ok(record) = Record::decode(&storage_key, bytes) else { continue };
            let Ok(set) = SiblingSet::decode(record.set) else { continue };
            if set.is_deleted()
                && set.max_timestamp().wall_ms() < horizon
                && let Ok(key) = RecordKey::decode(&storage_key)
            {
                self.forget(&key);
            }
        }
    }
}

fn durability(plan: DurabilityPlan) -> Durability {
    match plan {
        DurabilityPlan::Fsync => Durability::Fsync,
        DurabilityPlan::OneFsync => Durability::OneFsync,
        DurabilityPlan::Interval => Durability::Interval { ms: 100 },
    }
}
