//! Passes the results of one part to the parts that depend on them. The order of the calls is the order of the effects.

use dynamo_gossip::Founding;
use dynamo_ring::{ClusterId, Ring, register::Value, ring_config::RingConfig};
use dynamo_transfer::{ComparisonOutcome, Ended, Purpose, ScheduleEffect, ScheduleEffects};

use crate::{
    consensus::{adoption::Learning, registry::RegistryEffect, spread},
    effect::{ChangeError, Effect, StoreRequest},
    input::DriverContext,
    loss::{Provenance, is_on_other_chain},
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{PendingIo, PendingRequest},
    repair::{
        jobs::{Job, JobEffect, JobReason},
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
    /// Lets each part do what an event may have made possible.
    pub(super) fn advance(&mut self, context: &DriverContext<'_>) {
        self.drive_step(context);
        self.drive_bucket_changes(context);
        self.begin_jobs(context);
        let deleting =
            self.handed_off.delete_next(&self.view(), &self.peers, &mut self.budget, context, &mut self.outbox);
        if let Some(partition) = deleting {
            self.participant.on_deleting(partition);
        }

        self.collect_tombstones(context);
        self.respond_to_waiting(context);
        let granted = throttle::grant(&mut self.budget, &mut self.jobs, self.handover.is_sealing(), context.now);
        self.carry_out_jobs(granted, context);
        self.assert_invariants();
    }

    /// Proposes what a part wants as the next ring configuration, if it wants one.
    pub(super) fn propose_own(&mut self, proposal: Option<RingConfig>, context: &DriverContext<'_>) {
        if let Some(ring_config) = proposal {
            self.propose(OWN_REQUEST, self.version(), ring_config, context);
        }
    }

    /// Asks the register to make `ring_config` its value after version `expected`.
    pub(super) fn propose(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        context: &DriverContext<'_>,
    ) {
        if self.version() == 1 && self.founding == Founding::Unknown {
            // A first change without an id would leave a new cluster without one for ever.
            let why = "this node has not heard of most first members yet: nothing was changed".to_owned();
            let failed = RegistryEffect::Done { request, result: Err(ChangeError::NoMajority(why)) };
            return self.carry_out_registry(vec![failed], context);
        }

        let ring_config = self.founded_if_due(ring_config, context);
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

        let voters = self.voter_choice.voters(&self.view(), &ring_config);
        let mut out = Vec::new();
        self.registry.change(request, expected, ring_config, voters, context.now, &mut out);
        self.carry_out_registry(out, context);
    }

    /// Proposes other voters if that is due. Only a node that is sure of its past does, because emptied founders that
    /// attest each other must not begin a second chain of values by themselves.
    pub(super) fn review_voters(&mut self, context: &DriverContext<'_>) {
        let is_intact = matches!(self.provenance(), Provenance::Original | Provenance::Refilled);
        if is_intact && self.may_vote() && self.losses.open().is_none() {
            let proposal = self.voter_choice.proposal(&self.view(), &self.peers, context.now);
            self.propose_own(proposal, context);
        }
    }

    /// The first change of a new cluster also founds it, whatever that change is.
    pub(super) fn founded_if_due(&self, ring_config: RingConfig, context: &DriverContext<'_>) -> RingConfig {
        if self.version() == 1 && self.founding == Founding::Due {
            ring_config.founded(ClusterId::from_random(context.random))
        } else {
            ring_config
        }
    }

    pub(super) fn drive_bucket_changes(&mut self, context: &DriverContext<'_>) {
        if self.bucket_changes.is_idle() {
            return;
        }
        let node = self.view();
        let base = self.founded_if_due(node.ring_config.as_ref().clone(), context);
        if let Some(ring_config) = self.bucket_changes.proposal(&node, &self.peers, &base, context.now) {
            self.propose(BUCKETS_REQUEST, node.version, ring_config, context);
        }
        self.bucket_changes.advance(&self.view(), &self.peers, context.now, &mut self.outbox);
    }

    /// Carries out the registry's effects. This node's requests to itself add further ones to the list.
    pub(super) fn carry_out_registry(&mut self, mut out: Vec<RegistryEffect>, context: &DriverContext<'_>) {
        let mut next = 0;
        while next < out.len() {
            let effect = out[next].clone();
            next += 1;
            match effect {
                RegistryEffect::Vote(request) if request.to.id == self.me => {
                    self.registry.on_vote(OWN_CALL, request, &mut out);
                }
                RegistryEffect::Voted { call: OWN_CALL, reply } => {
                    self.registry.on_voted(reply, context.now, context.random, &mut out);
                }
                RegistryEffect::Vote(request) => {
                    self.outbox.request(request.to.id, PendingRequest::Vote, MaintenanceRequest::Vote(request))
                }
                RegistryEffect::Voted { call, reply } => {
                    self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Vote(reply) });
                }
                RegistryEffect::Attest(to) => {
                    let request = MaintenanceRequest::Attest { incarnation: self.incarnation };
                    self.outbox.request(to, PendingRequest::Attest, request);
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
                RegistryEffect::Learnt(value) => self.learn(value, context),
                RegistryEffect::Done { request, result } => {
                    self.on_proposal_ended(request, result, context.now);
                }
            }
        }
    }

    fn on_proposal_ended(&mut self, request: u64, result: Result<u64, ChangeError>, now: u64) {
        self.spread.on_proposed(result.is_ok());
        match (request, result) {
            // These parts propose again if they still have to.
            (OWN_REQUEST, _) | (QUARANTINE_REQUEST, Err(_)) => {}
            (QUARANTINE_REQUEST, Ok(version)) => self.quarantine.on_newest(version),
            (BUCKETS_REQUEST, result) => self.bucket_changes.on_proposed(&self.view(), &self.peers, result, now),
            (request, result) => self.outbox.push(Effect::Done { request, result }),
        }
    }

    /// A value is chosen. Its adoption begins if the quarantine allows it.
    pub(super) fn learn(&mut self, value: Value, context: &DriverContext<'_>) {
        let Some((value, ring_config)) = self.adoption.offer(value, self.registry.known(), context.now) else { return };
        if value.is_recovered_since(self.version()) || is_on_other_chain(&self.view(), &ring_config) {
            self.losses.on_recovered_ring(&self.view(), &ring_config, &mut self.outbox);
        }
        if !self.losses.is_forgotten() && self.quarantine.may_adopt(&self.view(), &value, &ring_config) {
            self.losses.on_next_ring(&self.view(), ring_config.ring(), context.now, &mut self.outbox);
            self.adoption.begin(&self.view(), value, &ring_config, &mut self.outbox);
        } else {
            // The disk may have to be emptied now.
            self.update_vote();
        }
    }

    /// The write of a chosen value has ended. If the value is durable, all parts use it from now on.
    pub(super) fn adopt(&mut self, is_durable: bool, context: &DriverContext<'_>) {
        let Some(Learning { value, next }) = self.adoption.on_value_stored(is_durable, context.now) else { return };
        let before = self.ring_config().clone();
        if self.registry.on_known(value) == Ok(true) {
            self.adopted(before.ring(), context);
        }
        if let Some(next) = next {
            self.learn(next, context);
        }
    }

    fn adopted(&mut self, before: &Ring, context: &DriverContext<'_>) {
        let epoch = self.ring_config().ring().epoch();
        let switched = epoch != before.epoch();
        self.outbox.push(Effect::Adopt { version: self.version(), ring_config: self.ring_config().clone() });
        if switched {
            self.handover.on_epoch_switch();
            // The fills of the step that has ended say which partitions are complete. `begin_step` drops them.
            let filled = |partition| self.handover.has_filled(partition, self.peers.needed());
            self.completeness.switch_epoch(&self.view(), before, filled, &mut self.outbox);
            let mut out = Vec::new();
            self.jobs.on_epoch(epoch, &mut out);
            self.carry_out_jobs(out, context);
        }

        self.handed_off.on_new_ring();
        self.losses.on_new_ring(&self.view(), context.now, &mut self.outbox);
        self.begin_step();
        if switched {
            self.anti_entropy.schedule_ring(&self.view(), context.now);
        }
        self.spread.push(&mut self.peers, self.registry.known(), &mut self.outbox);
    }

    /// Works out this node's part in the present ring configuration.
    pub(super) fn begin_step(&mut self) {
        self.handover.begin_step(&self.view());
        self.change_driver.on_new_step();
        self.completeness.plan_refills(&self.view());
    }

    /// Continues the present step of a ring change, if this node drives or watches it.
    fn drive_step(&mut self, context: &DriverContext<'_>) {
        if !self.change_driver.is_active(&self.view(), &self.peers, &self.handover, context.now) {
            return;
        }
        self.change_driver.on_report(self.me, self.report());
        let (decision, proposal) = self.change_driver.decide(&self.view(), &self.peers, &self.handover, context.now);
        self.propose_own(proposal, context);
        if decision == Decision::Seal {
            self.seal(self.version(), context.now);
        }
        self.change_driver.poll(&self.view(), &self.peers, &self.handover, &decision, context.now, &mut self.outbox);
    }

    pub(super) fn seal(&mut self, version: u64, now: u64) {
        self.handover.seal(&self.view(), version, !self.adoption.backs_off(now), &mut self.outbox);
    }

    /// Begins comparisons that are due, as many as are allowed at once.
    fn begin_jobs(&mut self, context: &DriverContext<'_>) {
        if self.adoption.is_busy() || (!self.handover.is_sealing() && self.jobs.is_full()) {
            return;
        }
        let mut jobs = self.handover.due(&self.peers, context.now);
        jobs.extend(self.completeness.due(&self.peers, context.now));
        jobs.extend(self.handed_off.due_pushes(&self.view(), &self.peers, context.now));
        for job in jobs {
            self.begin(job, context);
        }
    }

    /// Begins a comparison. Returns whether it did.
    fn begin(&mut self, job: Job, context: &DriverContext<'_>) -> bool {
        // What is compared during a deletion may be gone the next moment.
        if !self.jobs.has_room(job, self.handover.is_sealing()) || self.handed_off.is_deleting(job.partition) {
            return false;
        }
        match job.reason {
            JobReason::Fill => self.handover.on_begun(job),
            JobReason::Refill => self.completeness.on_begun(job),
            JobReason::HandedOff | JobReason::AntiEntropy => {}
        }
        let epoch = self.ring_config().ring().epoch();
        let mut out = Vec::new();
        self.jobs.begin(job, epoch, context.trees, context.now, &mut out);
        self.carry_out_jobs(out, context);
        true
    }

    /// A comparison has ended.
    fn job_ended(&mut self, job: Job, outcome: ComparisonOutcome, context: &DriverContext<'_>) {
        if let Ended::Refused { epoch, .. } = outcome.ended
            && epoch > self.ring_config().ring().epoch()
        {
            spread::pull_from(job.peer, self.version(), &mut self.outbox);
        }
        match job.reason {
            JobReason::Fill => self.handover.on_ended(job, &outcome, context.now),
            JobReason::Refill => {
                self.completeness.on_ended(&self.view(), &self.peers, job, outcome.ended, context, &mut self.outbox)
            }
            JobReason::HandedOff => self.handed_off.on_push_ended(job, outcome.ended, context.now),
            JobReason::AntiEntropy => self.replicas_compared(job, outcome.ended, context),
        }
    }

    pub(super) fn carry_out_jobs(&mut self, out: Vec<JobEffect>, context: &DriverContext<'_>) {
        for effect in out {
            match effect {
                JobEffect::Request { to, job, request } => {
                    self.outbox.request(to, PendingRequest::Compare(job), MaintenanceRequest::Compare(request));
                }
                JobEffect::Response { call, response } => {
                    throttle::charge_response(&mut self.budget, &self.handover, &response, context.now);
                    self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Compare(response) });
                }
                JobEffect::Store { owner, what } => self.outbox.store(PendingIo::Job(owner), what),
                JobEffect::Ended { job, outcome, left } => {
                    self.budget.give_back(job.reason.class(), left);
                    self.job_ended(job, outcome, context);
                }
            }
        }
    }

    /// Carries out what anti-entropy finds due.
    pub(super) fn carry_out_schedule(&mut self, out: ScheduleEffects, context: &DriverContext<'_>) {
        for effect in out {
            match effect {
                ScheduleEffect::Request { peer, request } => {
                    self.outbox.request(peer, PendingRequest::Roots, MaintenanceRequest::Roots(request));
                }
                ScheduleEffect::Compare { partition, peer } => {
                    let job = Job { partition, peer, purpose: Purpose::Both, reason: JobReason::AntiEntropy };
                    if !self.begin(job, context) {
                        // There is no room now. The comparison begins some other time, like one that failed.
                        self.replicas_compared(job, Ended::Unreachable, context);
                    }
                }
            }
        }
    }

    fn replicas_compared(&mut self, job: Job, ended: Ended, context: &DriverContext<'_>) {
        let due = self.anti_entropy.replicas_compared(job, ended, context);
        self.carry_out_schedule(due, context);
    }

    fn respond_to_waiting(&mut self, context: &DriverContext<'_>) {
        let mut pass = Pass::default();
        while let Some(incoming) = self.peer_requests.next_ready(
            &self.view(),
            &self.handover,
            &mut self.budget,
            &mut pass,
            context.now,
            &mut self.outbox,
        ) {
            self.respond_to_comparison(incoming, context);
        }
    }

    pub(super) fn respond_to_comparison(&mut self, incoming: Incoming, context: &DriverContext<'_>) {
        let node = &self.view();
        let complete = self.completeness.has(node, incoming.partition());
        let sealed = self.handover.gives_all(node, incoming.partition(), complete);
        throttle::charge_push(&mut self.budget, &self.handover, &incoming, context.now);
        let out = self.jobs.serve(node, incoming, sealed, complete, context.trees);
        self.carry_out_jobs(out, context);
    }

    fn collect_tombstones(&mut self, context: &DriverContext<'_>) {
        let barrier = self.rounds.call_round(
            &self.view(),
            &self.peers,
            &mut self.participant,
            &mut self.removal,
            context,
            &mut self.outbox,
        );
        self.propose_own(barrier, context);
        let node = &self.view();
        if let Some(listing) = self.participant.listing() {
            listing.read_next_page(node, &mut self.budget, context, &mut self.outbox);
        }
        self.removal.advance(node, context, &mut self.outbox);
    }

    pub(super) fn detect_rollback(&mut self, context: &DriverContext<'_>) {
        let others = self.quarantine.other_members(&self.view());
        let away = others.iter().any(|id| !self.peers.reachable().contains(id));
        self.rollback.set_urgent(away && self.ring_config().has_tables());
        self.rollback.flush_marks(context, &mut self.outbox);
        if self.rollback.verify(&others, context.now) {
            self.verdict_changed(context);
        }
        self.rollback.announce(&others, context, &mut self.outbox);
    }

    pub(super) fn review_quarantine(&mut self, context: &DriverContext<'_>) {
        if !self.rollback.is_verified() || self.quarantine.is_to_be_emptied() {
            return;
        }
        if let Some(value) = self.quarantine.take_withheld() {
            self.learn(value, context);
        }
        if let Some(same) = self.quarantine.review(&self.view(), &self.peers, context, &mut self.outbox) {
            self.propose(QUARANTINE_REQUEST, self.version(), same, context);
        }
    }

    /// Rollback detection has verified the disk, or has found that it is an old copy.
    pub(super) fn verdict_changed(&mut self, context: &DriverContext<'_>) {
        self.update_vote();
        if let Some(by) = self.rollback.superseded().map(|superseded| superseded.by) {
            self.losses.on_superseded(&self.view(), by, context.now, &mut self.outbox);
        }
        self.watch_for_losses(context);
        self.completeness.publish(self.rollback.is_verified(), &mut self.outbox);
    }

    /// Only a verified disk that may keep its records votes.
    pub(super) fn update_vote(&mut self) {
        self.registry.hold(!self.rollback.is_verified() || self.is_to_be_emptied());
    }
}
