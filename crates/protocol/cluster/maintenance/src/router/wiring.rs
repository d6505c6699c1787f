//! Passes the results of one part to the parts that depend on them. The order of the calls is the order of the effects.

use dynamo_gossip::Founding;
use dynamo_ring::{ClusterId, Ring, register::Value, ring_config::RingConfig};
use dynamo_transfer::{ComparisonOutcome, Ended, Purpose, ScheduleEffect, ScheduleEffects};

use crate::{
    consensus::{registry::RegistryEffect, spread},
    effect::{ChangeError, Effect, StoreRequest},
    input::DriverContext,
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{PendingIo, PendingRequest},
    repair::{
        jobs::{Job, JobEffect, Why},
        throttle::{self, Incoming, Pass},
    },
    router::Maintenance,
    topology::step_tracker::Decision,
};

/// The number of maintenance's own requests. Administrators' requests have others.
pub(super) const OWN_REQUEST: u64 = u64::MAX;

/// The number of the quarantine's own request to the register.
const QUARANTINE_REQUEST: u64 = u64::MAX - 1;

/// The number of the request that changes the buckets.
const BUCKETS_REQUEST: u64 = u64::MAX - 2;

/// The number under which this node asks itself for its vote, because a node has no link to itself.
const OWN_CALL: u64 = u64::MAX;

impl Maintenance {
    /// Continues everything that can continue.
    pub(super) fn advance(&mut self, at: &DriverContext<'_>) {
        self.drive_step(at);
        self.drive_bucket_changes(at);
        self.begin_jobs(at);
        let deleting = self.handed_off.delete_next(&self.view(), &self.peers, &mut self.slices, at, &mut self.outbox);
        if let Some(partition) = deleting {
            self.participant.forgets(partition);
        }
        self.collect_tombstones(at);
        self.answer_waiting(at);
        let granted = throttle::grant(&mut self.slices, &mut self.jobs, self.handover.is_sealing(), at.now);
        self.job_effects(granted, at);
    }

    /// Proposes what a part wants as the next ring configuration, if it wants one.
    pub(super) fn propose_own(&mut self, proposal: Option<RingConfig>, at: &DriverContext<'_>) {
        if let Some(ring_config) = proposal {
            self.propose(OWN_REQUEST, self.version(), ring_config, at);
        }
    }

    pub(super) fn propose(&mut self, request: u64, expected: u64, ring_config: RingConfig, at: &DriverContext<'_>) {
        if self.version() == 1 && self.founding == Founding::Unknown {
            // A first change without an id would leave a new cluster without one for ever.
            let why = "this node has not heard of most first members yet: nothing was changed".to_owned();
            return self
                .registered(vec![RegistryEffect::Done { request, result: Err(ChangeError::NoMajority(why)) }], at);
        }
        let ring_config = self.founded_if_due(ring_config, at);
        let begins = ring_config.change().is_some_and(|change| change.id > expected);
        let ring_config = match ring_config.clone().with_incarnations(|id| self.rollback.newest_incarnation(id)) {
            Ok(ring_config) => ring_config,
            Err(error) if begins => {
                let result = Err(ChangeError::Refused(error.to_string()));
                return self.outbox.push(Effect::Done { request, result });
            }
            // The change has begun already. Its end must not depend on what this node remembers.
            Err(_) => ring_config,
        };
        let mut out = Vec::new();
        self.registry.change(request, expected, ring_config, at.now, &mut out);
        self.registered(out, at);
    }

    /// The first change of a new cluster also founds it, whatever that change is.
    pub(super) fn founded_if_due(&self, ring_config: RingConfig, at: &DriverContext<'_>) -> RingConfig {
        if self.version() == 1 && self.founding == Founding::Due {
            ring_config.founded(ClusterId::from_random(at.random))
        } else {
            ring_config
        }
    }

    pub(super) fn drive_bucket_changes(&mut self, at: &DriverContext<'_>) {
        if self.bucket_changes.is_idle() {
            return;
        }
        let node = self.view();
        let base = self.founded_if_due(node.ring_config.as_ref().clone(), at);
        if let Some(ring_config) = self.bucket_changes.proposal(&node, &self.peers, &base, at.now) {
            self.propose(BUCKETS_REQUEST, node.version, ring_config, at);
        }
        self.bucket_changes.advance(&self.view(), &self.peers, at.now, &mut self.outbox);
    }

    pub(super) fn registered(&mut self, mut out: Vec<RegistryEffect>, at: &DriverContext<'_>) {
        let mut next = 0;
        while next < out.len() {
            let effect = out[next].clone();
            next += 1;
            match effect {
                RegistryEffect::Vote(request) if request.to.id == self.me => {
                    self.registry.on_vote(OWN_CALL, request, &mut out);
                }
                RegistryEffect::Voted { call: OWN_CALL, reply } => {
                    self.registry.on_voted(reply, at.now, at.random, &mut out);
                }
                RegistryEffect::Vote(request) => {
                    self.outbox.ask(request.to.id, PendingRequest::Vote, MaintenanceRequest::Vote(request))
                }
                RegistryEffect::Voted { call, reply } => {
                    self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Vote(reply) });
                }
                RegistryEffect::Attest(to) => {
                    let request = MaintenanceRequest::Attest { incarnation: self.incarnation };
                    self.outbox.ask(to, PendingRequest::Attest, request);
                }
                RegistryEffect::Attested { call, incarnation } => {
                    self.outbox
                        .push(Effect::Response { call, response: MaintenanceResponse::Attested { incarnation } });
                }
                RegistryEffect::Put { write, key, value } => {
                    self.outbox.store(PendingIo::Registry(write), StoreRequest::Put { key, value });
                }
                RegistryEffect::QuorumRead { request, result } => {
                    self.outbox.push(Effect::QuorumRead { request, result })
                }
                RegistryEffect::Learnt(value) => self.learn(value, at),
                RegistryEffect::Done { request, result } => {
                    self.spread.on_proposed(result.is_ok());
                    match (request, result) {
                        (OWN_REQUEST, _) | (QUARANTINE_REQUEST, Err(_)) => {}
                        (QUARANTINE_REQUEST, Ok(version)) => self.quarantine.is_newest(version),
                        (BUCKETS_REQUEST, result) => {
                            self.bucket_changes.on_proposed(&self.view(), &self.peers, result, at.now);
                        }
                        (request, result) => self.outbox.push(Effect::Done { request, result }),
                    }
                }
            }
        }
    }

    /// A value is chosen. Its adoption begins if the quarantine allows it.
    pub(super) fn learn(&mut self, value: Value, at: &DriverContext<'_>) {
        let Some((value, ring_config)) = self.adoption.offer(value, self.registry.known(), at.now) else { return };
        if value.is_recovered_since(self.version()) {
            self.losses.on_recovered_ring(&self.view(), &ring_config, &mut self.outbox);
        }
        if !self.losses.is_forgotten() && self.quarantine.may_adopt(&self.view(), &value, &ring_config) {
            self.losses.on_next_ring(&self.view(), ring_config.ring(), at.now, &mut self.outbox);
            self.adoption.begin(&self.view(), value, &ring_config, &mut self.outbox);
        } else {
            self.update_vote();
        }
    }

    /// The write of a chosen value has ended. If the value is durable, all parts go by it.
    pub(super) fn adopt(&mut self, kept: bool, at: &DriverContext<'_>) {
        let Some((value, next)) = self.adoption.on_value_stored(kept, at.now) else { return };
        let before = self.ring_config().clone();
        if self.registry.on_known(value) == Ok(true) {
            self.adopted(before.ring(), at);
        }
        if let Some(next) = next {
            self.learn(next, at);
        }
    }

    fn adopted(&mut self, before: &Ring, at: &DriverContext<'_>) {
        let epoch = self.ring_config().ring().epoch();
        let switched = epoch != before.epoch();
        self.outbox.push(Effect::Adopt { version: self.version(), ring_config: self.ring_config().clone() });
        if switched {
            self.handover.on_epoch_switch();
            let filled = |partition| self.handover.has_filled(partition, self.peers.needed());
            self.completeness.switch_epoch(&self.view(), before, filled, &mut self.outbox);
            let mut out = Vec::new();
            self.jobs.on_epoch(epoch, &mut out);
            self.job_effects(out, at);
        }
        self.handed_off.on_new_ring();
        self.losses.on_new_ring(&self.view(), at.now, &mut self.outbox);
        self.begin_step();
        if switched {
            self.anti_entropy.schedule_ring(&self.view(), at.now);
        }
        self.spread.tell(&mut self.peers, self.registry.known(), &mut self.outbox);
    }

    pub(super) fn begin_step(&mut self) {
        self.handover.begin_step(&self.view());
        self.change_driver.on_new_step();
        self.completeness.plan_refills(&self.view());
    }

    fn drive_step(&mut self, at: &DriverContext<'_>) {
        if !self.change_driver.is_active(&self.view(), &self.peers, &self.handover, at.now) {
            return;
        }
        self.change_driver.on_report(self.me, self.report());
        let (decision, proposal) = self.change_driver.decide(&self.view(), &self.peers, &self.handover, at.now);
        self.propose_own(proposal, at);
        if decision == Decision::Seal {
            self.seal(self.version(), at.now);
        }
        self.change_driver.poll(&self.view(), &self.peers, &self.handover, &decision, at.now, &mut self.outbox);
    }

    pub(super) fn seal(&mut self, version: u64, now: u64) {
        self.handover.seal(&self.view(), version, !self.adoption.backs_off(now), &mut self.outbox);
    }

    /// Begins comparisons that are due, as many as are allowed at once.
    fn begin_jobs(&mut self, at: &DriverContext<'_>) {
        if self.adoption.is_busy() || (!self.handover.is_sealing() && self.jobs.is_full()) {
            return;
        }
        let mut jobs = self.handover.due(&self.peers, at.now);
        jobs.extend(self.completeness.due(&self.peers, at.now));
        jobs.extend(self.handed_off.due_pushes(&self.view(), &self.peers, at.now));
        for job in jobs {
            self.begin(job, at);
        }
    }

    /// Begins a comparison. Returns whether it did.
    fn begin(&mut self, job: Job, at: &DriverContext<'_>) -> bool {
        if !self.jobs.has_room(job, self.handover.is_sealing()) || self.handed_off.is_deleting(job.partition) {
            return false;
        }
        match job.why {
            Why::Fill => self.handover.on_begun(job),
            Why::Refill => self.completeness.on_begun(job),
            Why::HandedOff | Why::AntiEntropy => {}
        }
        let epoch = self.ring_config().ring().epoch();
        let mut out = Vec::new();
        self.jobs.begin(job, epoch, at.trees, at.now, &mut out);
        self.job_effects(out, at);
        true
    }

    /// A comparison has ended.
    fn job_ended(&mut self, job: Job, outcome: ComparisonOutcome, at: &DriverContext<'_>) {
        if let Ended::Refused { epoch, .. } = outcome.ended
            && epoch > self.ring_config().ring().epoch()
        {
            spread::pull_from(job.peer, self.version(), &mut self.outbox);
        }
        match job.why {
            Why::Fill => self.handover.on_ended(job, &outcome, at.now),
            Why::Refill => {
                self.completeness.refilled(&self.view(), &self.peers, job, outcome.ended, at, &mut self.outbox)
            }
            Why::HandedOff => self.handed_off.handed_over(job, outcome.ended, at.now),
            Why::AntiEntropy => self.replicas_compared(job, outcome.ended, at),
        }
    }

    pub(super) fn job_effects(&mut self, out: Vec<JobEffect>, at: &DriverContext<'_>) {
        for effect in out {
            match effect {
                JobEffect::Request { to, job, request } => {
                    self.outbox.ask(to, PendingRequest::Compare(job), MaintenanceRequest::Compare(request));
                }
                JobEffect::Response { call, response } => {
                    throttle::charge_response(&mut self.slices, &self.handover, &response, at.now);
                    self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Compare(response) });
                }
                JobEffect::Store { owner, what } => self.outbox.store(PendingIo::Job(owner), what),
                JobEffect::Ended { job, outcome, left } => {
                    self.slices.give_back(job.why.class(), left);
                    self.job_ended(job, outcome, at);
                }
            }
        }
    }

    pub(super) fn scheduled(&mut self, out: ScheduleEffects, at: &DriverContext<'_>) {
        for effect in out {
            match effect {
                ScheduleEffect::Request { peer, request } => {
                    self.outbox.ask(peer, PendingRequest::Roots, MaintenanceRequest::Roots(request));
                }
                ScheduleEffect::Compare { partition, peer } => {
                    let job = Job { partition, peer, purpose: Purpose::Both, why: Why::AntiEntropy };
                    if !self.begin(job, at) {
                        // There is no room now. The comparison begins some other time, like one that failed.
                        self.replicas_compared(job, Ended::Unreachable, at);
                    }
                }
            }
        }
    }

    fn replicas_compared(&mut self, job: Job, ended: Ended, at: &DriverContext<'_>) {
        let due = self.anti_entropy.replicas_compared(job, ended, at);
        self.scheduled(due, at);
    }

    fn answer_waiting(&mut self, at: &DriverContext<'_>) {
        let mut pass = Pass::default();
        while let Some(incoming) =
            self.waiting.next_ready(&self.view(), &self.handover, &mut self.slices, &mut pass, at.now, &mut self.outbox)
        {
            self.answer_comparison(incoming, at);
        }
    }

    pub(super) fn answer_comparison(&mut self, incoming: Incoming, at: &DriverContext<'_>) {
        let node = &self.view();
        let complete = self.completeness.has(node, incoming.partition());
        let sealed = self.handover.gives_all(node, incoming.partition(), complete);
        throttle::charge_push(&mut self.slices, &self.handover, &incoming, at.now);
        let out = self.jobs.serve(node, incoming, sealed, complete, at.trees);
        self.job_effects(out, at);
    }

    fn collect_tombstones(&mut self, at: &DriverContext<'_>) {
        let barrier = self.rounds.call_round(
            &self.view(),
            &self.peers,
            &mut self.participant,
            &mut self.removal,
            at,
            &mut self.outbox,
        );
        self.propose_own(barrier, at);
        let node = &self.view();
        if let Some(listing) = self.participant.listing() {
            listing.read_next_page(node, &mut self.slices, at, &mut self.outbox);
        }
        self.removal.advance(node, at, &mut self.outbox);
    }

    pub(super) fn detect_rollback(&mut self, at: &DriverContext<'_>) {
        let others = self.quarantine.other_members(&self.view());
        let away = others.iter().any(|id| !self.peers.reachable().contains(id));
        self.rollback.set_urgent(away && self.ring_config().has_tables());
        self.rollback.flush_marks(at, &mut self.outbox);
        if self.rollback.verify(&others, at.now) {
            self.verdict_changed(at);
        }
        self.rollback.announce(&others, at, &mut self.outbox);
    }

    pub(super) fn review_quarantine(&mut self, at: &DriverContext<'_>) {
        if !self.rollback.is_verified() || self.quarantine.is_to_be_emptied() {
            return;
        }
        if let Some(value) = self.quarantine.take_withheld() {
            self.learn(value, at);
        }
        if let Some(same) = self.quarantine.review(&self.view(), &self.peers, at, &mut self.outbox) {
            self.propose(QUARANTINE_REQUEST, self.version(), same, at);
        }
    }

    /// Rollback detection has verified the disk, or has found that it is an old copy.
    pub(super) fn verdict_changed(&mut self, at: &DriverContext<'_>) {
        self.update_vote();
        if let Some(by) = self.rollback.superseded().map(|superseded| superseded.by) {
            self.losses.on_superseded(&self.view(), by, at.now, &mut self.outbox);
        }
        self.watch_for_losses(at);
        self.completeness.publish(self.rollback.is_verified(), &mut self.outbox);
    }

    /// Only a verified disk that may keep its records votes.
    pub(super) fn update_vote(&mut self) {
        self.registry.hold(!self.rollback.is_verified() || self.is_to_be_emptied());
    }
}
