//! [`Maintenance`] holds the parts and routes between them. It has no protocol state of its own.
//!
//! This file creates the parts and answers queries. `events` passes the driver's events to the parts. `wiring` passes
//! the results of one part to the next. `losses` has all that concerns possible losses, and `rates` the background
//! rate.

mod events;
mod losses;
mod rates;
mod wiring;

use std::sync::Arc;

use bytes::Bytes;
use dynamo_gossip::Founding;
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};
use dynamo_transfer::{BackgroundBudget, BudgetState, Watch};

use crate::{
    cluster::{NodeView, Peers},
    consensus::{
        admission::Admission,
        adoption::Adoption,
        buckets::BucketChanges,
        registry::{self, Registry},
        spread::Spread,
        voters::VoterChoice,
    },
    loss::{LossWatch, Provenance},
    outbox::Outbox,
    repair::{
        anti_entropy::AntiEntropy, completeness::Completeness, jobs::Jobs, scrub::Scrub, throttle::PeerRequestQueue,
    },
    settings::Settings,
    stale_disk::{
        quarantine::Quarantine,
        rollback::{Found, RollbackDetector, Started, Superseded},
    },
    tombstones::{CollectStatus, caller::Rounds, participant::Participant, removal::Removal},
    topology::{
        handed_off::HandedOffPartitions, handover::Handover, join_leave::ChangeDriver, release::Release,
        report::Report, step_tracker::StepProgress,
    },
};

/// What the disk holds for maintenance.
#[derive(Debug, Clone, Default)]
pub struct StoredState {
    /// For the register.
    pub register: registry::StoredRegister,
    /// The value under [`COMPLETE_KEY`](crate::COMPLETE_KEY).
    pub complete: Option<Bytes>,
    /// By partition: the oldest epoch that the store accepts.
    pub fences: Vec<u64>,
}

/// The maintenance of one node.
pub struct Maintenance {
    me: NodeId,
    incarnation: u64,
    peers: Peers,
    outbox: Outbox,
    /// The rate that all background work shares.
    budget: BackgroundBudget,

    // Consensus.
    registry: Registry,
    adoption: Adoption,
    spread: Spread,
    admission: Admission,
    voter_choice: VoterChoice,
    bucket_changes: BucketChanges,
    founding: Founding,

    // Topology.
    change_driver: ChangeDriver,
    handover: Handover,
    handed_off: HandedOffPartitions,
    release: Release,

    // Repair.
    anti_entropy: AntiEntropy,
    completeness: Completeness,
    jobs: Jobs,
    peer_requests: PeerRequestQueue,
    scrub: Scrub,

    // Tombstones.
    rounds: Rounds,
    participant: Participant,
    removal: Removal,

    // Stale disks.
    rollback: RollbackDetector,
    quarantine: Quarantine,
    losses: LossWatch,
}

impl Maintenance {
    /// Maintenance with what the disk holds. `first` is the ring configuration that the configuration file makes.
    ///
    /// # Errors
    /// The disk holds something that can't be used. The text says what.
    pub fn new(
        me: NodeId,
        incarnation: u64,
        first: &RingConfig,
        kept: &StoredState,
        settings: Settings,
        (now, random): (u64, u64),
    ) -> Result<Maintenance, String> {
        let registry = Registry::new(me, incarnation, first, &kept.register)?;
        let ring_config = registry.ring_config().clone();
        let ring = ring_config.ring();
        let mut maintenance = Maintenance {
            me,
            incarnation,
            peers: Peers::new(ring),
            outbox: Outbox::new(random),
            budget: BackgroundBudget::new(settings.budget, now),
            registry,
            adoption: Adoption::new(&kept.fences),
            spread: Spread::default(),
            admission: Admission::default(),
            voter_choice: VoterChoice::default(),
            bucket_changes: BucketChanges::default(),
            founding: Founding::default(),
            change_driver: ChangeDriver::new(&settings),
            handover: Handover::new(&kept.fences, ring.epoch()),
            handed_off: HandedOffPartitions::new(settings.forget_max),
            release: Release::default(),
            anti_entropy: AntiEntropy::new(me, settings.schedule, now, random),
            completeness: Completeness::new(kept.complete.as_deref(), incarnation, ring.partitions().get() as usize),
            jobs: Jobs::new(&settings, random as u32),
            peer_requests: PeerRequestQueue::default(),
            scrub: Scrub::default(),
            rounds: Rounds::new(&settings, now),
            participant: Participant::new(random),
            removal: Removal::default(),
            rollback: RollbackDetector::default(),
            quarantine: Quarantine::default(),
            losses: LossWatch::default(),
        };
        maintenance.begin_step();
        maintenance.anti_entropy.schedule_ring(&maintenance.view(), now);
        Ok(maintenance)
    }

    /// Says which start of its disk this is, and what it found there. Call this before anything else.
    ///
    /// # Errors
    /// What the disk holds is damaged. The text says so.
    pub fn started(&mut self, started: Started, found: Found<'_>, now: u64) -> Result<(), String> {
        self.rollback = RollbackDetector::new(started, found, now)?;
        self.quarantine = Quarantine::of(started.incarnation, found.empty, found.clear, now);
        self.losses = LossWatch::new(self.me, started.incarnation, found, now)?;
        self.registry.set_younger_than_cluster(found.replaces);
        self.update_vote();
        Ok(())
    }

    /// Take a new view for each call of a part, because the call before may have changed what it shows.
    fn view(&self) -> NodeView {
        NodeView {
            me: self.me,
            incarnation: self.incarnation,
            version: self.version(),
            ring_config: self.ring_config().clone(),
            known: self.known().clone(),
            adopting: self.adoption.is_busy(),
            proposing: self.registry.is_changing(),
            verified: self.rollback.is_verified(),
            quarantined: self.is_quarantined(),
        }
    }

    /// What holds between any two events (RING.md, "Stale disks"). All of it follows from this node's own steps.
    fn assert_invariants(&self) {
        let is_verified = self.rollback.is_verified();
        assert!(is_verified || !self.mints(), "only a verified disk mints under its incarnation");
        assert!(is_verified || !self.may_vote(), "only a verified disk votes");
        assert!(!is_verified || self.superseded().is_none(), "an old copy is never verified again");
        assert!(!self.is_to_be_emptied() || !self.may_vote(), "a disk that has to be emptied does not vote");
    }

    /// The version of the register that this node knows.
    pub fn version(&self) -> u64 {
        self.registry.known().version()
    }

    /// The ring configuration that requests use.
    pub fn ring_config(&self) -> &Arc<RingConfig> {
        self.registry.ring_config()
    }

    /// The newest value known to be chosen.
    pub fn known(&self) -> &Value {
        self.registry.known()
    }

    /// Whether this node's disk is verified and admitted. It then votes, unless it is one of the
    /// [non-voters](Maintenance::non_voters).
    pub fn may_vote(&self) -> bool {
        self.registry.may_vote()
    }

    /// The members that the present version does not name as voters.
    pub fn non_voters(&self) -> impl Iterator<Item = NodeId> {
        let voters = self.known().voters();
        let members = self.ring_config().ring().members().iter().map(|member| member.id);
        members.filter(|id| voters.binary_search_by_key(id, |voter| voter.id).is_err())
    }

    /// Handed-off partitions: this node has records of them and is no replica of them.
    pub fn handed_off(&self) -> usize {
        self.handed_off.len()
    }

    /// By partition: whether this node is complete and knows it. Complete means that it has everything that it
    /// acknowledged in any incarnation.
    pub fn complete(&self) -> &[bool] {
        self.completeness.flags(self.rollback.is_verified())
    }

    /// The same, as the disk says. It may not yet be known whether the disk is an old copy of itself.
    pub fn complete_if_newest(&self) -> &[bool] {
        self.completeness.flags(true)
    }

    /// How many of this node's partitions are not filled yet. It stays at 1 or more until a replaced disk counts as
    /// refilled and is admitted. Losing another disk before that may lose writes, or the register's majority.
    pub fn refilling(&self) -> usize {
        let is_recovering = self.provenance() == Provenance::Refilling || self.awaits_admission();
        self.completeness.refilling().max(is_recovering.into())
    }

    /// Whether this member's disk may be a replacement that is not admitted yet. That is no longer worth waiting for
    /// once the majority is lost: the possible loss then says what to do.
    fn awaits_admission(&self) -> bool {
        self.provenance() != Provenance::Original
            && !self.registry.is_admitted()
            && self.ring_config().ring().member(self.me).is_some()
            && !self.losses.open().is_some_and(|loss| loss.ring)
    }

    /// How far the present step has come, from what the nodes reported. `None` if there is no step.
    pub fn progress(&self, name: impl Fn(NodeId) -> String) -> Option<StepProgress> {
        self.change_driver.progress(&self.view(), &self.peers, &self.handover, name)
    }

    /// This node's part in the present step.
    pub fn report(&self) -> Report {
        self.handover.report(&self.view(), &self.handed_off, &self.completeness)
    }

    /// Whether the old replicas of the present step were asked to seal.
    pub fn is_sealing(&self) -> bool {
        self.handover.is_sealing()
    }

    /// Whether there is something to do. Then maintenance has to be told the time more often.
    pub fn is_busy(&self) -> bool {
        let filling = self.handover.step().is_some() || self.refilling() > 0 || !self.handed_off.is_empty();
        let deciding = self.registry.is_changing() || self.registry.is_reading() || self.adoption.is_busy();
        let collecting = self.rounds.is_calling() || self.participant.is_listing() || !self.removal.is_done();
        let has_work = !self.jobs.is_empty() || !self.peer_requests.is_empty() || !self.bucket_changes.is_idle();
        filling || deciding || collecting || has_work
    }

    /// How many damaged records were found since the start, and how many passes over the disk were completed.
    pub fn scrubbing(&self) -> (u64, u64) {
        self.scrub.statistics()
    }

    /// The partitions that the scrubber has read. `None` between two passes.
    pub fn scrub_position(&self) -> Option<u16> {
        self.scrub.position()
    }

    /// The longest time for which two replicas of some partition have not been known to be equal, in microseconds.
    pub fn stalest_us(&self, now: u64) -> u64 {
        self.anti_entropy.stalest_us(now)
    }

    /// What the driver waits for before the next call of [`Maintenance::on_foreground`].
    pub fn foreground_watch(&self) -> Watch {
        self.budget.watch()
    }

    /// What background work may do at present, and what it does.
    pub fn budget(&self, now: u64) -> BudgetState {
        self.budget.state(now)
    }

    /// The state of tombstone collection.
    pub fn collecting(&self) -> CollectStatus {
        self.rounds.status(&self.removal)
    }

    /// Whether it is known that this node's disk is no old copy, as far as the members that answer remember.
    pub fn is_verified(&self) -> bool {
        self.rollback.is_verified()
    }

    /// Whether versions may be named after this node's incarnation.
    pub fn mints(&self) -> bool {
        self.rollback.mints()
    }

    /// Set if this node's disk is an old copy. Then it has to begin a new incarnation.
    pub fn superseded(&self) -> Option<&Superseded> {
        self.rollback.superseded()
    }

    /// Whether this disk's records may be older than what was collected since. Until it is known that they are not,
    /// this node serves no request of a newer epoch than its own, and hands on no hints.
    pub fn is_quarantined(&self) -> bool {
        !self.rollback.is_verified() || self.quarantine.is_suspect()
    }

    /// Whether something was collected since this disk was written, or a recovery has forgotten it. Then it has to be
    /// emptied, and to begin a new incarnation.
    pub fn is_to_be_emptied(&self) -> bool {
        self.quarantine.is_to_be_emptied() || self.losses.is_forgotten()
    }
}
