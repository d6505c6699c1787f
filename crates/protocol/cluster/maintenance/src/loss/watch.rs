//! One node's watch for losses. It asks the other nodes about their disks in rounds, and stores what follows (RING.md,
//! "Possible losses").
//!
//! Only a node on a replaced disk asks again and again, and only until it is refilled and has its vote. Otherwise a
//! node asks a peer when their connection opens, and when its ledger has changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_item::{codec::Codec, struct_codec};
use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};

use super::{
    census::{Census, DiskReport, Provenance},
    forgotten::Forgotten,
    ledger::{DiskId, Entry, Ledger, PossibleLoss},
};
use crate::{
    cluster::{NodeView, Peers},
    consensus::registry::Registry,
    effect::{ChangeError, Effect, StoreRequest},
    message::MaintenanceRequest,
    outbox::{Outbox, PendingIo, PendingRequest},
    stale_disk::rollback::{Found, RollbackDetector},
};

/// The key under which the store keeps the ledger, and what this node knows about its own disk.
pub const LOSSES_KEY: &str = "losses";
const FORMAT: u8 = 1;

/// The time from one round to the next, in microseconds.
const ROUND_US: u64 = 200_000;
/// A round ends without the responses that take longer than this, in microseconds.
const TIMEOUT_US: u64 = 1_000_000;

/// All of this is one value on disk. So a node never counts as refilled without the losses that it has found.
#[derive(Default)]
struct Stored {
    incarnation: u64,
    provenance: Provenance,
    /// The members that had not noted a start in which other nodes relied on this disk. Only they could know that it is
    /// an old copy.
    unheard: Vec<NodeId>,
    ledger: Ledger,
}

struct_codec!(Stored { incarnation, provenance, unheard, ledger });

impl Stored {
    fn from_disk(bytes: &Bytes) -> Result<Stored, &'static str> {
        let Some((FORMAT, stored)) = <(u8, Stored)>::decode(bytes.clone()) else {
            return Err(
                "what this disk has recorded about lost disks can't be read: nothing was changed; run the version that \
                 wrote it, or move the data directory away and let the node be rebuilt from its replicas",
            );
        };
        Ok(stored)
    }
}

/// What the other parts of maintenance know about disks.
pub(crate) struct DiskFacts<'a> {
    pub registry: &'a Registry,
    pub rollback: &'a RollbackDetector,
    /// Whether this node has the records of all its partitions.
    pub has_records: bool,
}

/// One round of requests about the peers' disks.
struct Round {
    version: u64,
    until: u64,
    /// Whether this node had all its records and items when the round began.
    filled: bool,
    waits_for: BTreeSet<NodeId>,
    reports: BTreeMap<NodeId, DiskReport>,
}

#[derive(Default)]
pub(crate) struct LossWatch {
    stored: Stored,
    /// Whether `stored` has changed since it was last given to the store.
    unwritten: bool,
    /// The ledger's open loss.
    open: Option<Arc<PossibleLoss>>,
    /// The wall clock at the start.
    started_wall_ms: u64,
    /// The monotonic clock at the start.
    started_at: u64,
    /// Whether the disk's incarnation begins with this start. There is no old copy of it then.
    born: bool,
    /// Whether the configuration or a peer knows another disk of this node.
    had_other: bool,
    /// The peers that have answered since the start.
    answered: BTreeSet<NodeId>,
    /// The peers that have this node's ledger.
    have_ledger: BTreeSet<NodeId>,
    /// The peers whose disks are known to be no old copies, since their connections opened.
    trusted: BTreeSet<NodeId>,
    /// Whether this node has the items of all its partitions, under the present ring configuration.
    has_items: bool,
    /// Whether a round has found this node's ring configuration recent enough.
    was_current: bool,
    /// The lost partitions that have other replicas in the ring that this node is adopting.
    moved: Vec<u16>,
    forgotten: Option<Forgotten>,
    /// Whether the last round has found that the register has no majority.
    lacks_majority: bool,
    /// Whether the last round has found a majority of voters on intact disks.
    has_intact_majority: bool,
    /// One ring configuration of each epoch in which this disk may have served tables without being intact. It may have
    /// been outdated, and a partition's former replicas are a leader's majority if they have all lost their disks.
    served: BTreeMap<u64, Arc<RingConfig>>,
    round: Option<Round>,
    next_round: u64,
}

impl LossWatch {
    /// The state at a start, from what the disk holds.
    ///
    /// # Errors
    /// What the disk holds is damaged, or belongs to a newer version. The text says so.
    pub(crate) fn new(me: NodeId, incarnation: u64, found: Found<'_>, now: u64) -> Result<Self, String> {
        let mut stored = match found.losses {
            Some(bytes) => Stored::from_disk(bytes)?,
            None => Stored { incarnation, ..Stored::default() },
        };

        let unwritten = stored.incarnation != incarnation;
        if unwritten {
            // A new incarnation begins on this disk. The old copy may have served between its report and its stop.
            let earlier = DiskId { node: me, incarnation: stored.incarnation };
            stored.ledger.prolong(earlier, DiskId { node: me, incarnation }, found.wall_ms);
            stored = Stored { incarnation, provenance: Provenance::Refilling, unheard: Vec::new(), ..stored };
        }
        Ok(Self {
            open: stored.ledger.open().map(Arc::new),
            stored,
            unwritten,
            started_wall_ms: found.wall_ms,
            started_at: now,
            born: found.born,
            had_other: found.replaces,
            ..Self::default()
        })
    }

    pub(crate) fn open(&self) -> Option<&Arc<PossibleLoss>> {
        self.open.as_ref()
    }

    pub(crate) fn accepted(&self) -> u64 {
        self.stored.ledger.accepted()
    }

    pub(crate) fn extent(&self) -> u64 {
        self.stored.ledger.extent()
    }

    pub(crate) fn provenance(&self) -> Provenance {
        self.stored.provenance
    }

    pub(crate) fn knows_its_ring(&self) -> bool {
        self.was_current || self.stored.provenance != Provenance::Refilling
    }

    /// Whether the register is known to have no majority.
    pub(crate) fn lacks_majority(&self) -> bool {
        self.lacks_majority
    }

    /// Whether a majority of the voters is known to have intact disks. Only a replaced disk finds that out.
    pub(crate) fn has_intact_majority(&self) -> bool {
        self.has_intact_majority
    }

    /// Whether each peer that answers has this node's ledger.
    pub(crate) fn is_spread(&self, peers: &Peers) -> bool {
        peers.reachable().is_subset(&self.have_ledger)
    }

    /// Whether a peer may run on an old copy of its disk, for all that this node knows.
    pub(crate) fn doubts(&self, peer: NodeId) -> bool {
        !self.trusted.contains(&peer)
    }

    pub(crate) fn distrust(&mut self, peer: NodeId) {
        self.trusted.remove(&peer);
    }

    /// The tables report whether this node has all its items. They have just taken the verdict on the disk, so a
    /// forgotten disk takes no more writes.
    pub(crate) fn on_items(&mut self, has_items: bool) {
        if let Some(forgotten) = &mut self.forgotten {
            forgotten.serves_tables = false;
        }
        self.has_items = has_items;
    }

    /// This node is about to adopt a ring. If its disk has no vote yet, that ring may be older than the disk, even if
    /// the node has just sealed for it. Lost replicas have then served partitions that had moved, and the new replicas
    /// lack those writes.
    ///
    /// The loss is stored before the ring, so that a crash can't hide it.
    pub(crate) fn on_next_ring(&mut self, node: &NodeView, next: &Ring, now: u64, out: &mut Outbox) {
        let config = &node.ring_config;
        let replaced = matches!(self.stored.provenance, Provenance::Refilling | Provenance::Refilled);
        let admitted = config.disk_of(node.me).is_some_and(|voter| voter.incarnation == node.incarnation);
        if !replaced || admitted || !config.has_tables() {
            return;
        }
        let has_moved = |partition: &u16| {
            let [old, new] = [config.ring(), next].map(|ring| ring.preference_list(Partition(*partition)));
            old.contains(&node.me) && BTreeSet::from_iter(old) != BTreeSet::from_iter(new)
        };
        let moved: Vec<u16> = self.stored.ledger.partitions(own_disk(node)).filter(has_moved).collect();
        if moved != self.moved {
            self.moved = moved;
            self.record_moved(node, now, out);
        }
    }

    /// This node has heard of a ring from after a recovery, or from another chain. If that has forgotten its disk, it
    /// takes no more writes, and records the loss of those that it took. After a crash it finds the same again, because
    /// it adopts nothing.
    pub(crate) fn on_recovered_ring(&mut self, node: &NodeView, recovered: &RingConfig, out: &mut Outbox) {
        if self.forgotten.is_none()
            && let Some(forgotten) = Forgotten::by(recovered, node)
        {
            self.forgotten = Some(forgotten);
            // An epoch floor above its own ring makes the store refuse every write.
            let epoch = node.ring_config.ring().epoch() + 1;
            out.store(PendingIo::Unawaited, StoreRequest::Fence { partitions: Vec::new(), epoch, watermark: epoch });
        }
    }

    pub(crate) fn is_forgotten(&self) -> bool {
        self.forgotten.is_some()
    }

    /// Whether the ledger would outlast this disk. `None` unless the disk is forgotten.
    pub(crate) fn members_have_ledger(&self, peers: &Peers) -> Option<bool> {
        let Forgotten { members, unrecorded, .. } = self.forgotten.as_ref()?;
        Some(unrecorded.is_empty() && self.is_spread(peers) && !self.have_ledger.is_disjoint(members))
    }

    /// Makes a new entry, because the disk's first one has an earlier time, and may be accepted.
    fn record_moved(&mut self, node: &NodeView, now: u64, out: &mut Outbox) {
        let entry = Entry { noticed_ms: self.wall_ms(now), partitions: self.moved.clone(), ..Entry::default() };
        self.record(DiskId { node: node.me, incarnation: entry.noticed_ms }, &entry, out);
    }

    pub(crate) fn on_new_ring(&mut self, node: &NodeView, now: u64, out: &mut Outbox) {
        // The tables have used the old ring until now, so the loss lasts until now too.
        self.record_moved(node, now, out);
        self.moved.clear();
        self.has_items = false;
        self.lacks_majority = false;
        self.note_served(node);
    }

    /// Remembers the ring configuration, if this disk serves tables under it without being intact.
    fn note_served(&mut self, node: &NodeView) {
        let config = &node.ring_config;
        if matches!(self.stored.provenance, Provenance::Original | Provenance::Refilled) {
            self.served.clear();
        } else if config.has_tables() && config.disk_of(node.me).is_some() {
            self.served.entry(config.ring().epoch()).or_insert_with(|| config.clone());
        }
    }

    /// A peer whose connection has closed may come back on another disk.
    pub(crate) fn on_reachable(&mut self, reachable: &BTreeSet<NodeId>) {
        self.have_ledger.retain(|id| reachable.contains(id));
        self.trusted.retain(|id| reachable.contains(id));
    }

    /// A peer asks about this node's disk. `None` while the disk may be an old copy.
    pub(crate) fn on_request(
        &mut self,
        node: &NodeView,
        facts: &DiskFacts<'_>,
        from: NodeId,
        theirs: &DiskReport,
        out: &mut Outbox,
    ) -> Option<DiskReport> {
        self.merge(&theirs.ledger);
        self.review(node, facts, theirs.provenance == Provenance::Refilling, out);
        if !node.verified {
            return None;
        }
        Some(DiskReport {
            other_disk: facts.rollback.other_incarnation(from, theirs.incarnation),
            noted: facts.rollback.is_noted_by(from) && self.stored.unheard.is_empty(),
            ..self.report(node, facts)
        })
    }

    /// A peer has answered, or will not.
    pub(crate) fn on_response(&mut self, from: NodeId, report: Option<DiskReport>) {
        if let Some(report) = &report {
            self.merge(&report.ledger);
            self.had_other |= report.other_disk.is_some();
            self.answered.insert(from);
            if report.ledger == self.stored.ledger {
                self.have_ledger.insert(from);
            }
            if report.noted {
                self.trusted.insert(from);
            }
        }
        if let Some(round) = &mut self.round
            && round.waits_for.remove(&from)
            && let Some(report) = report
        {
            round.reports.insert(from, report);
        }
    }

    /// Case 3: a member has found that this disk is an old copy. If other nodes have relied on the disk before that
    /// member heard of it, they may have dropped writes that only the newer copy and that member had.
    pub(crate) fn on_superseded(&mut self, node: &NodeView, by: NodeId, now: u64, out: &mut Outbox) {
        if self.stored.unheard.contains(&by) {
            self.record_own_disk(node, now, out);
        }
    }

    /// This disk is about to be emptied. With one replica it may have taken writes alone, also for partitions that have
    /// moved on since it was written. The next disk will not know these partitions.
    pub(crate) fn on_outlived(&mut self, node: &NodeView, now: u64, out: &mut Outbox) {
        if node.ring_config.ring().replicas() == 1 {
            self.record_own_disk(node, now, out);
        }
    }

    fn record_own_disk(&mut self, node: &NodeView, now: u64, out: &mut Outbox) {
        let ring = node.ring_config.ring();
        let replicas = ring.partitions().iter().filter(|partition| ring.is_replica(*partition, node.me));
        let partitions: Vec<u16> = replicas.map(|partition| partition.0).collect();
        let entry = Entry { noticed_ms: self.wall_ms(now), partitions, ..Entry::default() };
        self.record(own_disk(node), &entry, out);
    }

    fn record(&mut self, disk: DiskId, entry: &Entry, out: &mut Outbox) {
        if !entry.partitions.is_empty() && self.stored.ledger.add(disk, entry) {
            self.ledger_changed();
            self.store(None, out);
        }
    }

    /// An administrator accepts the loss with this name. [`Effect::Done`] follows.
    pub(crate) fn accept(&mut self, request: u64, id: &str, out: &mut Outbox) {
        if let Some(open) = self.open.as_ref().filter(|open| open.id != id) {
            let why = format!(
                "the cluster reports {}, and not {id}: nothing was accepted; more may be lost than you have \
                 seen, so look at `dynamo status` again",
                open.id
            );
            return out.push(Effect::Done { request, result: Err(ChangeError::Refused(why)) });
        }
        self.stored.ledger.accept_all();
        self.ledger_changed();
        self.store(Some(request), out);
    }

    /// The value is durable, or could not be written.
    pub(crate) fn on_stored(&mut self, request: Option<u64>, is_durable: bool, version: u64, out: &mut Outbox) {
        self.unwritten |= !is_durable;
        if let Some(request) = request {
            let result = if is_durable { Ok(version) } else { Err(ChangeError::Unknown) };
            out.push(Effect::Done { request, result });
        }
    }

    /// Updates what this node knows about its own disk, and stores it. `relied_on` says that a peer is being refilled.
    pub(crate) fn review(&mut self, node: &NodeView, facts: &DiskFacts<'_>, relied_on: bool, out: &mut Outbox) {
        self.set_provenance(self.next_provenance(node, facts));
        self.note_served(node);

        // Replicas of buckets merge, so there an old copy does harm only as the source of a refill.
        let serves = node.verified && !self.born && (relied_on || node.ring_config.has_tables());
        // A member stays unheard until it has noted this start.
        let counts = |id: &NodeId| (serves || self.stored.unheard.contains(id)) && !facts.rollback.is_noted_by(*id);
        let unheard: Vec<NodeId> = other_members(node).filter(counts).collect();
        self.unwritten |= unheard != self.stored.unheard;
        self.stored.unheard = unheard;
        if self.unwritten {
            self.store(None, out);
        }
    }

    fn next_provenance(&self, node: &NodeView, facts: &DiskFacts<'_>) -> Provenance {
        let replaced = self.had_other || facts.registry.to_admit().is_some();
        match (self.stored.provenance, node.ring_config.disk_of(node.me)) {
            // A node that joins again under its old name owes nothing.
            (Provenance::Refilling, None) => Provenance::Unknown,
            (known @ (Provenance::Refilling | Provenance::Refilled), _) | (known, None) => known,
            // The register has this very disk as the member's.
            (_, Some(voter)) if voter.incarnation == node.incarnation => Provenance::Original,
            _ if replaced => Provenance::Refilling,
            // No member remembers another disk of this node.
            _ if other_members(node).all(|id| self.answered.contains(&id)) => Provenance::Original,
            (known, _) => known,
        }
    }

    /// Ends the round if it is over, and begins the next if one is due. Returns the ring configuration that gives the
    /// register a majority again, if it is time to propose that.
    pub(crate) fn on_time(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        facts: &DiskFacts<'_>,
        now: u64,
        out: &mut Outbox,
    ) -> Option<RingConfig> {
        // A forgotten disk records its loss only when it takes no more writes.
        if let Some(forgotten) = self.forgotten.as_mut().filter(|forgotten| !forgotten.serves_tables) {
            self.moved = std::mem::take(&mut forgotten.unrecorded);
            self.record_moved(node, now, out);
        }

        let ended = self.round.take_if(|round| round.waits_for.is_empty() || now >= round.until);
        let recovery = ended.and_then(|round| self.evaluate_round(node, facts, round, now));
        self.review(node, facts, false, out);
        if self.round.is_none() && now >= self.next_round {
            self.begin_round(node, peers, facts, now, out);
        }
        recovery
    }

    /// Whether this node has to look for losses: its disk replaces another, and is not refilled yet or has no vote.
    fn must_search(&self, node: &NodeView, facts: &DiskFacts<'_>) -> bool {
        let lacks_vote = self.stored.provenance == Provenance::Refilled && facts.registry.to_admit().is_some();
        node.verified && (self.stored.provenance == Provenance::Refilling || lacks_vote)
    }

    fn begin_round(&mut self, node: &NodeView, peers: &Peers, facts: &DiskFacts<'_>, now: u64, out: &mut Outbox) {
        let searches = self.must_search(node, facts);
        let is_member = |id: NodeId| node.ring_config.ring().member(id).is_some();
        let has_update = |id: &NodeId| {
            !self.have_ledger.contains(id) || (is_member(node.me) && is_member(*id) && !self.trusted.contains(id))
        };
        let is_due = |id: &NodeId| (searches || has_update(id)) && !out.is_open(*id, PendingRequest::Disk);
        let waits_for: BTreeSet<NodeId> = peers.reachable().iter().copied().filter(is_due).collect();
        if waits_for.is_empty() && !searches {
            return;
        }

        for id in &waits_for {
            out.request(*id, PendingRequest::Disk, MaintenanceRequest::Disk(self.report(node, facts)));
        }
        let filled = facts.has_records && (self.has_items || !node.ring_config.has_tables());
        let version = node.version;
        let until = now.saturating_add(TIMEOUT_US);
        self.round = Some(Round { version, until, filled, waits_for, reports: BTreeMap::new() });
        self.next_round = now.saturating_add(ROUND_US);
    }

    /// Records the losses that a finished round shows. Returns the recovery to propose, if one is due.
    fn evaluate_round(
        &mut self,
        node: &NodeView,
        facts: &DiskFacts<'_>,
        Round { version, filled, mut reports, .. }: Round,
        now: u64,
    ) -> Option<RingConfig> {
        if !self.must_search(node, facts) || version != node.version {
            return None;
        }

        reports.insert(node.me, self.report(node, facts));
        let census = Census { config: &node.ring_config, voters: node.known.voters(), reports: &reports };
        self.has_intact_majority = census.has_intact_majority();
        if census.is_current(version) {
            self.was_current = true;
            self.lacks_majority = census.lost_voters().is_some();
            for (disk, entry) in census.findings(self.served.values().map(Arc::as_ref), self.wall_ms(now)) {
                if self.stored.ledger.add(disk, &entry) {
                    self.ledger_changed();
                }
            }
            // The disk counts as refilled only together with its findings. One write stores both.
            if filled && census.settles(node.me) {
                self.set_provenance(Provenance::Refilled);
            }
        }

        if node.proposing {
            return None;
        }
        let earlier = |id, incarnation| facts.rollback.other_incarnation(id, incarnation);
        census.recovery(version, &self.stored.ledger, earlier)
    }

    fn report(&self, node: &NodeView, facts: &DiskFacts<'_>) -> DiskReport {
        DiskReport {
            version: node.version,
            incarnation: node.incarnation,
            voter: facts.registry.voter().incarnation,
            provenance: self.stored.provenance,
            other_disk: None,
            noted: false,
            ledger: self.stored.ledger.clone(),
        }
    }

    fn set_provenance(&mut self, provenance: Provenance) {
        if self.stored.provenance != provenance {
            self.stored.provenance = provenance;
            self.unwritten = true;
        }
    }

    fn merge(&mut self, ledger: &Ledger) {
        if self.stored.ledger.merge(ledger) {
            self.ledger_changed();
        }
    }

    fn ledger_changed(&mut self) {
        self.open = self.stored.ledger.open().map(Arc::new);
        self.unwritten = true;
        self.have_ledger.clear();
    }

    fn store(&mut self, request: Option<u64>, out: &mut Outbox) {
        self.unwritten = false;
        let mut value = vec![FORMAT];
        self.stored.put(&mut value);
        out.store(PendingIo::Losses(request), StoreRequest::Put { key: LOSSES_KEY, value: value.into() });
    }

    fn wall_ms(&self, now: u64) -> u64 {
        self.started_wall_ms + now.saturating_sub(self.started_at) / 1000
    }
}

fn own_disk(node: &NodeView) -> DiskId {
    DiskId { node: node.me, incarnation: node.incarnation }
}

fn other_members(node: &NodeView) -> impl Iterator<Item = NodeId> {
    node.ring_config.ring().members().iter().map(|member| member.id).filter(|id| *id != node.me)
}
