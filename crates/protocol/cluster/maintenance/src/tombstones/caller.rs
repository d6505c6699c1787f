//! The *caller* of a collection round: the member that asks all others, stage by stage, and raises the barrier in
//! between. The steps are those of BUCKETS.md, "Tombstones".
//!
//! Nothing here is stored. If the caller fails, its round has done nothing, or has switched the epoch in vain.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{NodeId, ring_config::RingConfig};

use crate::{
    cluster::{NodeView, Peers},
    input::DriverContext,
    message::MaintenanceRequest,
    outbox::{Outbox, PendingRequest},
    settings::Settings,
    tombstones::{
        CollectStatus, RoundReply, RoundRequest, Stage, Statistics, participant::Participant, removal::Removal,
    },
};

/// How long a member may be silent, or the register undecided, before a round is given up, in microseconds.
const TIMEOUT_US: u64 = 15_000_000;
/// How often the node looks again whether all members are there, in microseconds.
const CHECK_US: u64 = 5_000_000;
/// How soon the next round may follow one that had no room for everything, in microseconds.
const MORE_US: u64 = 60_000_000;

/// A round under way.
#[derive(Debug)]
struct Caller {
    round: u64,
    version: u64,
    stage: Stage,
    /// Whether the register has been asked to switch the epoch.
    switching: bool,
    /// The members that have finished the present stage.
    replies: BTreeMap<NodeId, RoundReply>,
    /// The run of each member's process that first replied in this round.
    boots: BTreeMap<NodeId, u64>,
    next_request: u64,
    /// When each member last replied.
    replied_at: BTreeMap<NodeId, u64>,
    /// When the present stage, or the epoch switch, began.
    since: u64,
    /// First the partitions in which something was found, then those of them that are free of hints, then those that
    /// stayed so.
    partitions: BTreeSet<u16>,
    /// Whether an owner has found more than fits into a round.
    more: bool,
}

/// What the caller does next.
enum Next {
    Request,
    Stage(Stage),
    SwitchEpoch,
    /// The round ends: nothing was found, or everything is done.
    End,
    /// The round is given up because of these nodes.
    GiveUp(BTreeSet<NodeId>),
}

impl Caller {
    fn new(round: u64, version: u64, now: u64) -> Caller {
        Caller {
            round,
            version,
            stage: Stage::Open,
            switching: false,
            replies: BTreeMap::new(),
            boots: BTreeMap::new(),
            next_request: 0,
            replied_at: BTreeMap::new(),
            since: now,
            partitions: BTreeSet::new(),
            more: false,
        }
    }

    /// The present stage in words, for people.
    fn stage(&self) -> &'static str {
        match self.stage {
            Stage::Open => "asking who is there",
            Stage::List => "finding what all homes have alike",
            Stage::Promise if self.switching => "turning the epoch",
            Stage::Promise => "asking for hints",
            Stage::Passed => "asking for hints again",
            Stage::Collect => "removing",
        }
    }

    /// Takes a reply, if it belongs to this stage. Returns false if the member's process was restarted: everything that
    /// it said is void.
    fn on_reply(&mut self, from: NodeId, reply: RoundReply, now: u64) -> bool {
        self.replied_at.insert(from, now);
        if reply.round != self.round || reply.stage != self.stage {
            return true;
        }
        if *self.boots.entry(from).or_insert(reply.boot) != reply.boot {
            return false;
        }
        // What has passed the barrier may be removed under any later version.
        if reply.done && (reply.version == self.version || self.stage == Stage::Collect) {
            self.replies.insert(from, reply);
        }
        true
    }

    fn begin(&mut self, stage: Stage, now: u64) {
        self.stage = stage;
        self.next_request = 0;
        self.since = now;
        self.replies.clear();
    }

    /// The partitions that all members have named.
    fn common(&self) -> BTreeSet<u16> {
        let mut common = self.partitions.clone();
        for reply in self.replies.values() {
            common.retain(|partition| reply.partitions.contains(partition));
        }
        common
    }

    /// Whether a member has not replied for too long in this stage.
    fn is_silent(&self, member: NodeId, now: u64) -> bool {
        let replied_at = self.replied_at.get(&member).copied().unwrap_or(0);
        now.saturating_sub(replied_at.max(self.since)) > TIMEOUT_US
    }

    /// Decides what follows. A stage ends only when every member has finished it.
    fn next(&mut self, members: &[NodeId], now: u64) -> Next {
        let missing = || members.iter().filter(|id| !self.replies.contains_key(id));
        if let Some(silent) = missing().find(|id| self.is_silent(**id, now)) {
            return Next::GiveUp([*silent].into());
        }
        if missing().next().is_some() {
            return Next::Request;
        }

        match self.stage {
            Stage::Open => Next::Stage(Stage::List),
            Stage::List => {
                self.partitions = self.replies.values().flat_map(|reply| reply.partitions.iter().copied()).collect();
                self.more = self.replies.values().any(|reply| reply.more);
                // With nothing to collect the round ends here, so an idle cluster never switches its epoch.
                if self.partitions.is_empty() { Next::End } else { Next::Stage(Stage::Promise) }
            }
            Stage::Promise | Stage::Passed => {
                let common = self.common();
                if common.is_empty() {
                    let lacks = |reply: &RoundReply| !self.partitions.is_subset(&reply.partitions);
                    let holders = self.replies.iter().filter(|(_, reply)| lacks(reply)).map(|(id, _)| *id);
                    return Next::GiveUp(holders.collect());
                }
                self.partitions = common;
                if self.stage == Stage::Promise { Next::SwitchEpoch } else { Next::Stage(Stage::Collect) }
            }
            Stage::Collect => Next::End,
        }
    }

    fn request(&self) -> RoundRequest {
        let partitions = if self.stage == Stage::Collect { self.partitions.clone() } else { BTreeSet::new() };
        RoundRequest { round: self.round, version: self.version, stage: self.stage, partitions }
    }
}

/// Calls rounds of collection, if this node leads.
#[derive(Default)]
pub(crate) struct Rounds {
    collect_every_us: u64,
    request_interval_us: u64,
    caller: Option<Caller>,
    not_before: u64,
    rounds: u64,
    given_up: u64,
    given_up_at: &'static str,
    waiting_for: BTreeSet<NodeId>,
}

impl Rounds {
    pub(crate) fn new(settings: &Settings, now: u64) -> Self {
        let Settings { collect_every_us, request_interval_us, .. } = *settings;
        Self {
            collect_every_us,
            request_interval_us,
            not_before: now.saturating_add(collect_every_us),
            ..Self::default()
        }
    }

    pub(crate) fn is_calling(&self) -> bool {
        self.caller.is_some()
    }

    /// The state of tombstone collection.
    pub(crate) fn status(&self, removal: &Removal) -> CollectStatus {
        CollectStatus {
            statistics: Statistics { rounds: self.rounds, given_up: self.given_up, ..removal.statistics() },
            stage: self.caller.as_ref().map_or("", Caller::stage),
            given_up_at: self.given_up_at,
            waiting_for: self.waiting_for.clone(),
        }
    }

    /// Has this node take part in a stage. A new round postpones this node's next call, whichever node called it.
    pub(crate) fn take_part(
        &mut self,
        node: &NodeView,
        participant: &mut Participant,
        removal: &mut Removal,
        request: RoundRequest,
        now: u64,
        out: &mut Outbox,
    ) -> RoundReply {
        let before = participant.round();
        let reply = participant.on_request(node, removal, request, out);
        if participant.round() != before {
            self.not_before = now.saturating_add(self.collect_every_us);
        }
        reply
    }

    /// Begins a round when it is time, and continues the one that is under way. Returns the barrier to propose.
    pub(crate) fn call_round(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        participant: &mut Participant,
        removal: &mut Removal,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) -> Option<RingConfig> {
        let Some(mut caller) = self.caller.take() else {
            self.begin_round_if_due(node, peers, context);
            return None;
        };
        let members: Vec<NodeId> = node.ring_config.ring().members().iter().map(|member| member.id).collect();
        if caller.switching {
            self.wait_for_switch(node, caller, context);
            return None;
        }
        // Any other change of the register voids the round, unless only the removal is left.
        if caller.stage != Stage::Collect && (node.version != caller.version || node.adopting) {
            self.give_up_round(&caller, BTreeSet::new(), context.now);
            return None;
        }

        // This node is a member too, and has no link to itself.
        let own = self.take_part(node, participant, removal, caller.request(), context.now, out);
        caller.on_reply(node.me, own, context.now);
        match caller.next(&members, context.now) {
            Next::Request => self.ask_members(node, peers, &mut caller, &members, context, out),
            Next::Stage(stage) => {
                caller.begin(stage, context.now);
                self.ask_members(node, peers, &mut caller, &members, context, out);
            }
            Next::SwitchEpoch => return self.raise_barrier(node, caller, &members, context.now),
            Next::End => {
                self.end_round(&caller, context.now);
                return None;
            }
            Next::GiveUp(on) => {
                self.give_up_round(&caller, on, context.now);
                return None;
            }
        }
        self.caller = Some(caller);
        None
    }

    /// Step 4. Returns the ring configuration with this round's barrier.
    fn raise_barrier(
        &mut self,
        node: &NodeView,
        mut caller: Caller,
        members: &[NodeId],
        now: u64,
    ) -> Option<RingConfig> {
        assert_eq!(caller.stage, Stage::Promise, "the barrier follows the promises");
        assert!(
            members.iter().all(|id| caller.replies.contains_key(id)),
            "every member has promised before the barrier"
        );
        // Another proposal of this node would void the round.
        let barrier = if node.proposing { None } else { node.ring_config.raise_barrier(caller.round) };
        if barrier.is_none() {
            self.give_up_round(&caller, BTreeSet::new(), now);
            return None;
        }
        caller.switching = true;
        caller.since = now;
        self.caller = Some(caller);
        barrier
    }

    fn end_round(&mut self, caller: &Caller, now: u64) {
        if caller.stage == Stage::Collect {
            self.rounds += 1;
        }
        self.waiting_for.clear();
        let every = self.collect_every_us;
        let pause = if caller.more { every.min(MORE_US) } else { every };
        self.not_before = now.saturating_add(pause);
    }

    fn begin_round_if_due(&mut self, node: &NodeView, peers: &Peers, context: &DriverContext<'_>) {
        let due = self.collect_every_us > 0 && context.now >= self.not_before;
        if !due || !peers.leads(node) || node.quarantined {
            return;
        }
        let ring_config = &node.ring_config;
        if ring_config.change().is_some() || node.proposing || node.adopting {
            return;
        }

        // A member that is down, or a node that has left and is not released, may hold an older state.
        let alive = peers.alive(node.me);
        let absent = ring_config.ring().members().iter().map(|member| member.id).filter(|id| !alive.contains(id));
        self.waiting_for = absent.chain(ring_config.leavers().iter().copied()).collect();
        if self.waiting_for.is_empty() {
            self.caller = Some(Caller::new(context.random, node.version, context.now));
        } else {
            self.not_before = context.now.saturating_add(CHECK_US.min(self.collect_every_us));
        }
    }

    /// Waits for the epoch switch. The barrier is up once the register has this round's own switch: then all members
    /// had promised before any node adopted it.
    fn wait_for_switch(&mut self, node: &NodeView, mut caller: Caller, context: &DriverContext<'_>) {
        let version = node.version;
        if version == caller.version {
            if context.now.saturating_sub(caller.since) > TIMEOUT_US {
                return self.give_up_round(&caller, BTreeSet::new(), context.now);
            }
        } else if version == caller.version + 1 && node.ring_config.last_barrier().round == caller.round {
            caller.version = version;
            caller.switching = false;
            caller.begin(Stage::Passed, context.now);
        } else {
            return self.give_up_round(&caller, BTreeSet::new(), context.now);
        }
        self.caller = Some(caller);
    }

    fn ask_members(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        caller: &mut Caller,
        members: &[NodeId],
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) {
        if context.now < caller.next_request {
            return;
        }
        caller.next_request = context.now.saturating_add(self.request_interval_us);
        for id in members {
            let is_missing = *id != node.me && !caller.replies.contains_key(id);
            if is_missing && !out.is_open(*id, PendingRequest::Round) && peers.reachable().contains(id) {
                out.request(*id, PendingRequest::Round, MaintenanceRequest::Round(caller.request()));
            }
        }
    }

    pub(crate) fn on_reply(&mut self, from: NodeId, reply: RoundReply, context: &DriverContext<'_>) {
        let Some(mut caller) = self.caller.take() else { return };
        if caller.on_reply(from, reply, context.now) {
            self.caller = Some(caller);
        } else {
            self.give_up_round(&caller, [from].into(), context.now);
        }
    }

    fn give_up_round(&mut self, caller: &Caller, on: BTreeSet<NodeId>, now: u64) {
        self.given_up += 1;
        self.given_up_at = caller.stage();
        self.waiting_for = on;
        let every = self.collect_every_us;
        // The epoch was switched in vain, or everything was read, so the next round does not follow soon.
        let pause = if caller.stage >= Stage::Passed { every } else { every.min(MORE_US.max(every / 10)) };
        self.not_before = now.saturating_add(pause);
    }
}
