//! A write (§4.5, 4.6): the client is acknowledged once W distinct nodes have it, and the machine goes on until every
//! replica is settled.
//!
//! Each replica has a *slot*. A slot is settled if the replica has the write, if a fallback holds a hint for the
//! replica, or if the coordinator itself notes what the replica misses ([`PutEffect::KeepHint`]). If a replica is down,
//! refuses or stays silent, its slot goes to the next fallback of the walk. So no replica misses the write without a
//! node that knows of it.
//!
//! The machine does not carry the written state. The driver has it and sends it.
//!
//! This file handles what comes in. `select` picks the *targets*, which are the nodes that may get the write. `slots`
//! replaces missing replicas, `durable` picks the node for the one durable copy, and `outcome` answers the client.

mod durable;
mod outcome;
mod select;
mod slots;
mod target;

use dynamo_ring::NodeId;
use smallvec::SmallVec;

use self::{
    outcome::Outcome,
    target::{Phase, SyncState, Target},
};
use crate::{Candidate, Durability, NEVER, NotEnough, PutSettings, Refusal, Refusals};

/// What the driver has to do for a [`Put`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PutEffect {
    /// Send the write to a node. Report the result with [`Put::on_ack`] or [`Put::on_refusal`]. A node is sent the
    /// write at most twice, the second time to make it durable.
    Send {
        /// The receiver, possibly the coordinator itself.
        to: NodeId,
        /// The replica for which the receiver keeps a hint (§4.6). None if the receiver is a replica itself.
        hint_for: Option<NodeId>,
        /// Whether the write must be on stable storage before the receiver acknowledges it (§6.1).
        sync: bool,
    },
    /// Tell the client that the write is safe: W nodes have it. This comes at most once, and never with `Fail`.
    Acknowledge {
        /// Distinct nodes that have it and count, at least W.
        acks: u8,
        /// How many of these are fallbacks that hold it as a hint.
        hinted: u8,
    },
    /// Tell the client that the write failed, and why.
    Fail(NotEnough),
    /// No other node can keep a hint. The coordinator notes that this replica misses the write, and makes sure that it
    /// has something to deliver, even if it is no replica of the key itself. This never counts toward W.
    KeepHint {
        /// The replica that is to get the write later.
        hint_for: NodeId,
    },
    /// Always the last effect. The machine may be dropped.
    Finished,
}

/// Effects in the order in which to carry them out. Up to 8 are kept without an allocation.
pub type PutEffects = SmallVec<PutEffect, 8>;

/// One write (§4.5, 4.6).
///
/// Times are microseconds of the driver's monotonic clock, below `u64::MAX`.
///
/// ```
/// use dynamo_quorum::{Candidate, Durability, NodeState, Put, PutEffect, PutEffects, PutSettings};
/// use dynamo_ring::NodeId;
///
/// let candidate = |node, replica, state| Candidate { node: NodeId(node), replica, state, latency_us: 0 };
/// // Node 1 is a replica and coordinates, replica 3 is down, and 4 is the first fallback of the walk.
/// let walk = [
///     candidate(1, true, NodeState::Up),
///     candidate(2, true, NodeState::Up),
///     candidate(3, true, NodeState::Down),
///     candidate(4, false, NodeState::Up),
/// ];
/// let settings = PutSettings {
///     w: 2,
///     sloppy: true,
///     durability: Durability::AllDurable,
///     replica_timeout_us: 500_000,
///     deadline_us: 5_000_000,
/// };
/// let mut put = Put::new(NodeId(1), &walk, settings, true, 0)?;
/// // The driver mints the version and writes its own copy; then it has something to send.
/// let mut effects = PutEffects::new();
/// put.start(100, &mut effects);
/// let send = |to, hint_for| PutEffect::Send { to: NodeId(to), hint_for, sync: true };
/// assert_eq!(effects[..], [send(2, None), send(4, Some(NodeId(3)))]);
///
/// effects.clear();
/// put.on_ack(NodeId(1), true, 200, &mut effects);
/// put.on_ack(NodeId(4), true, 300, &mut effects);
/// assert_eq!(effects[..], [PutEffect::Acknowledge { acks: 2, hinted: 1 }]);
/// // It goes on until replica 2 has the write, too.
/// effects.clear();
/// put.on_ack(NodeId(2), true, 400, &mut effects);
/// assert_eq!(effects[..], [PutEffect::Finished]);
/// # Ok::<(), dynamo_quorum::NotEnough>(())
/// ```
#[derive(Debug)]
pub struct Put {
    /// The replicas in walk order, then the coordinator if it writes a copy and is no replica, then the usable
    /// fallbacks in walk order. Each node once.
    targets: SmallVec<Target, 16>,
    deadline: u64,
    replica_timeout: u64,
    refusals: Refusals,
    /// One bit for each slot that is settled.
    settled: u32,
    /// How many of the first targets are replicas, and how many of these could take writes when the write began.
    replica_count: u8,
    replicas_alive: u8,
    w: u8,
    sloppy: bool,
    durability: Durability,
    outcome: Outcome,
    started: bool,
    finished: bool,
    /// Index of the coordinator, if the driver writes the coordinator's own copy.
    local: Option<u8>,
    /// Set if an earlier attempt made the version: how many nodes that attempt knew to have it.
    held_before: Option<u8>,
}

impl Put {
    /// The nodes that were asked, and have not replied.
    pub fn awaited(&self) -> impl Iterator<Item = NodeId> {
        self.targets.iter().filter(|target| target.phase == Phase::InFlight).map(|target| target.node)
    }

    /// Prepares a write by coordinator `me` over the ring's walk. With `local` the driver writes the coordinator's own
    /// copy before [`Put::start`], because that mints the version. [`Put::local_hint`] and [`Put::local_sync`] say how.
    /// The driver reports the result by `on_ack(me, ..)` or `on_refusal(me, ..)`, as for any other node. The
    /// coordinator need not be in the walk then.
    ///
    /// `now` is when the request's time begins to run.
    ///
    /// # Errors
    /// Too few nodes are alive to meet W. The caller learns this before a version is minted in vain.
    ///
    /// # Panics
    /// With more than 32 replicas: a ring has at most [`REPLICAS_MAX`](dynamo_ring::REPLICAS_MAX).
    pub fn new(
        me: NodeId,
        candidates: &[Candidate],
        settings: PutSettings,
        local: bool,
        now: u64,
    ) -> Result<Put, NotEnough> {
        Put::prepare(me, candidates, settings, local, None, now)
    }

    /// Prepares another attempt at a write that has its version, after the ring's epoch switched during an earlier
    /// attempt. Nothing is minted, so the coordinator's own copy is sent like any other, wherever the walk has it.
    /// `holding` nodes were known to have the write by then, so a failure of this attempt never says that nothing was
    /// written.
    ///
    /// # Errors
    /// As [`Put::new`].
    ///
    /// # Panics
    /// As [`Put::new`].
    pub fn again(
        me: NodeId,
        candidates: &[Candidate],
        settings: PutSettings,
        holding: u8,
        now: u64,
    ) -> Result<Put, NotEnough> {
        Put::prepare(me, candidates, settings, false, Some(holding), now)
    }

    fn prepare(
        me: NodeId,
        candidates: &[Candidate],
        settings: PutSettings,
        local: bool,
        held_before: Option<u8>,
        now: u64,
    ) -> Result<Put, NotEnough> {
        let mut put = Put {
            targets: SmallVec::new(),
            deadline: now.saturating_add(settings.deadline_us),
            replica_timeout: settings.replica_timeout_us,
            refusals: Refusals::default(),
            settled: 0,
            replica_count: 0,
            replicas_alive: 0,
            w: settings.w.max(1),
            sloppy: settings.sloppy,
            durability: settings.durability,
            outcome: Outcome::Open,
            started: false,
            finished: false,
            local: None,
            held_before,
        };
        put.select_replicas(me, candidates, local);
        put.select_fallbacks(me, candidates, local);

        let fallbacks = put.targets.len() - usize::from(put.replica_count);
        let reachable = usize::from(put.replicas_alive) + if put.sloppy { fallbacks } else { 0 };
        if put.w > put.replica_count || reachable < usize::from(put.w) {
            return Err(put.not_enough(false));
        }
        if put.durability == Durability::OneDurable {
            put.choose_first_durable();
        }
        Ok(put)
    }

    /// The replica for which the coordinator's own copy is a hint. None if the coordinator is a replica itself, or if
    /// the driver does not write the copy.
    pub fn local_hint(&self) -> Option<NodeId> {
        let index = usize::from(self.local?);
        self.hint_for(index)
    }

    /// Whether the coordinator's own copy must be on stable storage before it is reported.
    pub fn local_sync(&self) -> bool {
        match self.durability {
            Durability::AllDurable => true,
            Durability::OneDurable => {
                self.local.is_some_and(|index| self.targets[usize::from(index)].sync == SyncState::Requested)
            }
            Durability::Buffered => false,
        }
    }

    /// Sends the write out. Call it once, when the coordinator has the state to send. A second call does nothing.
    pub fn start(&mut self, now: u64, effects: &mut PutEffects) {
        if self.started || self.finished {
            return;
        }
        self.started = true;
        for index in 0..usize::from(self.replica_count) {
            if self.targets[index].phase == Phase::Idle {
                let sync = self.targets[index].sync == SyncState::Requested;
                self.send(index, sync, now, effects);
            }
        }

        // The driver has begun the coordinator's own write already. Its timeout runs from now, like the others.
        if let Some(index) = self.local {
            let due = now.saturating_add(self.replica_timeout);
            let target = &mut self.targets[usize::from(index)];
            if target.phase == Phase::InFlight {
                target.due = due;
            }
        }

        for slot in 0..self.replica_count {
            if matches!(self.targets[usize::from(slot)].phase, Phase::Absent | Phase::Refused) {
                self.reassign_slot(slot, now, effects);
            }
        }
        self.decide(now, effects);
    }

    /// A node has the write. `durable` says whether it is on stable storage there. Duplicates, late acknowledgements
    /// and those of nodes that were never asked do no harm. Under [`Durability::AllDurable`] an acknowledgement that is
    /// not durable counts as a refusal.
    pub fn on_ack(&mut self, from: NodeId, durable: bool, now: u64, effects: &mut PutEffects) {
        let Some(index) = self.index_if_sent(from) else { return };
        if !durable && self.durability == Durability::AllDurable {
            // This is less than was asked for, so it does not count. The node runs with other settings.
            self.handle_refusal(index, now, effects);
            return self.decide(now, effects);
        }

        let target = &mut self.targets[index];
        if durable {
            target.sync = SyncState::Done;
            target.due = NEVER;
        }
        if target.phase != Phase::Acked {
            target.phase = Phase::Acked;
            target.due = NEVER;
            if !durable && target.sync == SyncState::Requested {
                target.sync = SyncState::Failed;
            }
            if !target.spare {
                self.settled |= 1 << target.slot;
            }
        }
        self.seek_durable(now, effects);
        self.decide(now, effects);
    }

    /// A node did not take the write, or its response will never come. A node that acknowledged before still counts.
    pub fn on_refusal(&mut self, from: NodeId, refusal: Refusal, now: u64, effects: &mut PutEffects) {
        let Some(index) = self.index_if_sent(from) else { return };
        self.refusals.add(refusal);
        self.handle_refusal(index, now, effects);
        self.seek_durable(now, effects);
        self.decide(now, effects);
    }

    /// Time has passed; see [`Put::next_time`]. A call that is too early does nothing. Nodes that are silent for too
    /// long are replaced. At the deadline the machine ends, whatever it has.
    pub fn on_time(&mut self, now: u64, effects: &mut PutEffects) {
        if self.finished {
            return;
        }
        if now < self.deadline {
            for index in 0..self.targets.len() {
                if self.targets[index].due <= now {
                    self.handle_timeout(index, now, effects);
                }
            }
            self.seek_durable(now, effects);
        }
        self.decide(now, effects);
    }

    /// When to call [`Put::on_time`] next, in microseconds. None once the machine has finished.
    pub fn next_time(&self) -> Option<u64> {
        if self.finished {
            return None;
        }
        self.targets.iter().map(|target| target.due).chain([self.deadline]).min()
    }

    /// Whether [`PutEffect::Finished`] was pushed.
    pub fn is_finished(&self) -> bool {
        self.finished
    }

    /// Sends the write to a target. `sync` asks it for the one durable copy of `OneDurable`.
    fn send(&mut self, index: usize, sync: bool, now: u64, effects: &mut PutEffects) {
        let hint_for = self.hint_for(index);
        let due = now.saturating_add(self.replica_timeout);
        let target = &mut self.targets[index];
        target.due = due;
        if sync {
            target.sync = SyncState::Requested;
        }
        if target.phase == Phase::Idle {
            target.phase = Phase::InFlight;
        }
        let sync = sync || self.durability == Durability::AllDurable;
        effects.push(PutEffect::Send { to: target.node, hint_for, sync });
    }

    /// The index of a node that was asked. An acknowledgement after a refusal counts, because the node says that it has
    /// the write.
    fn index_if_sent(&self, from: NodeId) -> Option<usize> {
        let index = self.position(from)?;
        let was_sent = !matches!(self.targets[index].phase, Phase::Absent | Phase::Idle);
        (was_sent && !self.finished).then_some(index)
    }

    fn position(&self, node: NodeId) -> Option<usize> {
        self.targets.iter().position(|target| target.node == node)
    }

    fn replicas(&self) -> &[Target] {
        &self.targets[..usize::from(self.replica_count)]
    }

    /// The index of the first fallback that was not asked yet.
    fn next_idle_fallback(&self) -> Option<usize> {
        (usize::from(self.replica_count)..self.targets.len()).find(|&index| self.targets[index].phase == Phase::Idle)
    }
}
