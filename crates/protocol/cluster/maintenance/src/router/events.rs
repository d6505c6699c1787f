//! Passes each event from the driver to the part that it concerns. An event ends by handing the parts' effects to the
//! driver.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_gossip::Founding;
use dynamo_ring::{NodeId, ring_config::RingConfig};

use crate::{
    BucketChange, TableReport, VoterSupport,
    consensus::spread,
    effect::{Effect, Effects, StoreDone},
    input::DriverContext,
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{PendingIo, PendingRequest},
    repair::throttle::Incoming,
    router::Maintenance,
    tombstones::{RoundIo, listing, removal},
    topology::release,
};

impl Maintenance {
    /// Time has passed. Call this some ten times a second, and more often while a change is under way.
    pub fn on_time(&mut self, context: &DriverContext<'_>, effects: &mut Effects) {
        // The register, and the verdict on this disk. The other parts depend on both.
        let mut out = Vec::new();
        self.registry.on_time(context.now, context.random, &mut out);
        self.carry_out_registry(out, context);
        self.detect_rollback(context);
        self.review_quarantine(context);
        self.watch_for_losses(context);

        // Comparisons under way, and newer ring configurations.
        let mut out = Vec::new();
        self.jobs.on_time(context.now, &mut out);
        self.carry_out_jobs(out, context);
        if let Some(value) = self.adoption.retry(context.now) {
            self.learn(value, context);
        }
        if !self.adoption.backs_off(context.now) {
            self.spread.pull(&self.view(), &self.peers, context, &mut self.outbox);
        }

        // Background work that begins by itself.
        let due = self.anti_entropy.due_work(&self.view(), context);
        self.carry_out_schedule(due, context);
        self.scrub.read_next_page(&self.view(), &mut self.budget, context, &mut self.outbox);
        self.handed_off.scan(&self.view(), &self.handover, context);
        self.completeness.complete_unreplicated(&self.view(), &self.peers, &mut self.outbox);

        // The changes of the register that this node proposes for itself.
        let admissible = self.completeness.refilling() == 0 && !self.losses.lacks_majority();
        let voters_are_intact = self.losses.has_intact_majority();
        let admission =
            self.admission.proposal(&self.view(), &self.registry, admissible, voters_are_intact, context.now);
        self.propose_own(admission, context);
        self.release.ask_to_be_released(&self.view(), &self.handed_off, context, &mut self.outbox);
        let renewal = self.adoption.recover_fenced_ring(&self.view(), context.now);
        self.propose_own(renewal, context);
        self.review_voters(context);
        self.bucket_changes.poll(&self.view(), &self.peers, &mut self.outbox);

        self.advance(context);
        self.outbox.flush(effects);
    }

    /// A request of another node. [`Effect::Response`] returns `call`, at most once.
    pub fn on_request(
        &mut self,
        from: NodeId,
        call: u64,
        request: MaintenanceRequest,
        context: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        // The registry's effects.
        let mut out = Vec::new();
        match request {
            // Even an old copy proves that a founder has had another disk. Emptied founders would attest each other
            // while this node waits for its verdict.
            MaintenanceRequest::Attest { incarnation } if self.registry.knows_other_disk(from, incarnation) => {
                self.registry.on_attest(from, call, incarnation, &mut out)
            }
            // An old copy must not answer these requests, and this disk may be one. It does answer requests that help
            // other nodes to learn about themselves.
            MaintenanceRequest::Vote(_) | MaintenanceRequest::Attest { .. } | MaintenanceRequest::Seal { .. }
                if !self.rollback.is_verified() =>
            {
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Unable });
            }
            // The records of this disk may be older than what was collected since, and no node must get such records
            // from it.
            MaintenanceRequest::Compare(_) | MaintenanceRequest::Round(_) if self.is_quarantined() => {
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Unable });
            }
            MaintenanceRequest::Boot(started) => self.rollback.on_peer_boot(from, call, started, &mut self.outbox),
            MaintenanceRequest::Vote(request) => self.registry.on_vote(call, request, &mut out),
            MaintenanceRequest::Attest { incarnation } => {
                // A founder stops asking once it is attested, so only its boots may have told this node its first disk.
                let first = self.rollback.other_incarnation(from, incarnation).unwrap_or(incarnation);
                self.registry.on_attest(from, call, first, &mut out)
            }
            MaintenanceRequest::Pull { version } => {
                let newer = (self.version() > version).then(|| self.known().clone());
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Newer(newer) });
            }
            MaintenanceRequest::Announce(value) => {
                let newer = self.known().is_newer(&value).then(|| self.known().clone());
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Newer(newer) });
                self.registry.on_chosen(value, &mut out);
            }
            MaintenanceRequest::Report { version } => {
                self.peers.set_version(from, version);
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Report(self.report()) });
            }
            MaintenanceRequest::Seal { version } => {
                self.peers.set_version(from, version);
                self.seal(version, context.now);
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Report(self.report()) });
            }
            MaintenanceRequest::Compare(request) => {
                self.anti_entropy.on_peer_compares(request.call.partition, from);
                let incoming = Incoming { from, call, request };
                let admitted = self.peer_requests.admit(
                    &self.view(),
                    &self.handover,
                    &mut self.budget,
                    incoming,
                    context.now,
                    &mut self.outbox,
                );
                if let Some(incoming) = admitted {
                    self.respond_to_comparison(incoming, context);
                }
            }
            MaintenanceRequest::Roots(request) => {
                let reply = self.anti_entropy.respond(from, &request, context.trees);
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Roots(reply) });
            }
            MaintenanceRequest::Round(request) => {
                let reply = self.rounds.take_part(
                    &self.view(),
                    &mut self.participant,
                    &mut self.removal,
                    request,
                    context.now,
                    &mut self.outbox,
                );
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Round(reply) });
            }
            MaintenanceRequest::Held(items) => listing::on_held_request(&self.view(), call, items, &mut self.outbox),
            MaintenanceRequest::Collect(items) => {
                removal::on_collect_request(&self.view(), from, call, items, &mut self.outbox)
            }
            MaintenanceRequest::Disk(theirs) => self.report_disk(from, call, &theirs),
        }
        self.carry_out_registry(out, context);
        self.advance(context);
        self.outbox.flush(effects);
    }

    /// The response to an [`Effect::Request`]. `None` means that there will be none.
    pub fn on_response(
        &mut self,
        call: u64,
        response: Option<MaintenanceResponse>,
        context: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        let Some((from, pending)) = self.outbox.close_request(call) else { return };
        let mut out = Vec::new();
        match (pending, response) {
            (PendingRequest::Compare(job), response) => {
                let response = match response {
                    Some(MaintenanceResponse::Compare(response)) => Some(response),
                    _ => None,
                };
                let mut out = Vec::new();
                self.jobs.on_response(job, response, context.trees, context.now, &mut out);
                self.carry_out_jobs(out, context);
            }
            (PendingRequest::Roots, Some(MaintenanceResponse::Roots(reply))) => {
                let due = self.anti_entropy.on_roots_reply(from, reply, context);
                self.carry_out_schedule(due, context);
            }
            (PendingRequest::Vote, Some(MaintenanceResponse::Vote(reply))) => {
                self.registry.on_voted(reply, context.now, context.random, &mut out)
            }
            (PendingRequest::Attest, Some(MaintenanceResponse::Attested { incarnation })) => {
                self.registry.on_attested(from, incarnation, &mut out);
            }
            (PendingRequest::Boot, Some(MaintenanceResponse::BootNoted { mark, newest_incarnation })) => {
                let others = self.quarantine.other_members(&self.view());
                if self.rollback.on_boot_noted(from, mark, newest_incarnation, context.now, &others) {
                    self.verdict_changed(context);
                }
            }
            (PendingRequest::Newer, Some(MaintenanceResponse::Newer(Some(value)))) => {
                self.registry.on_chosen(value, &mut out)
            }
            (PendingRequest::Report, Some(MaintenanceResponse::Report(report))) => {
                self.peers.set_version(from, report.version);
                self.quarantine.on_report(from, report.version);
                self.bucket_changes.on_report(from, report.version);
                self.change_driver.on_report(from, report);
            }
            (PendingRequest::Round, Some(MaintenanceResponse::Round(reply))) => {
                self.rounds.on_reply(from, reply, context)
            }
            (PendingRequest::Held(round), response) => {
                if let Some(listing) = self.participant.listing_of(round) {
                    listing.on_held_response(from, response);
                }
            }
            (PendingRequest::Collect, Some(MaintenanceResponse::Collected { changed })) => {
                self.removal.on_swept(from, Some(changed))
            }
            (PendingRequest::Collect, _) => self.removal.on_swept(from, None),
            (PendingRequest::Disk, Some(MaintenanceResponse::Disk(report))) => {
                self.on_disk_report(from, Some(report), &mut out, context)
            }
            (PendingRequest::Disk, _) => self.on_disk_report(from, None, &mut out, context),
            // The other parts repeat a request that got no usable response.
            _ => {}
        }
        self.carry_out_registry(out, context);
        self.advance(context);
        self.outbox.flush(effects);
    }

    /// The store has done what [`Effect::Store`] asked for.
    pub fn on_stored(&mut self, io_id: u64, done: StoreDone, context: &DriverContext<'_>, effects: &mut Effects) {
        let Some(owner) = self.outbox.close_io(io_id) else { return };
        let is_durable = done == StoreDone::Durable;
        match owner {
            PendingIo::Registry(write) => {
                let mut out = Vec::new();
                self.registry.on_stored(write, is_durable, context.now, &mut out);
                self.carry_out_registry(out, context);
            }
            PendingIo::LearntFence => self.adoption.on_fenced(is_durable, context.now, &mut self.outbox),
            PendingIo::LearntValue => self.adopt(is_durable, context),
            PendingIo::Sealed { epoch, partitions } => {
                self.adoption.on_seal_written(is_durable, context.now);
                if is_durable {
                    self.handover.on_sealed(&self.view(), epoch, partitions);
                }
            }
            // After a failure the flags are stored again with their next change.
            PendingIo::Complete | PendingIo::Unawaited => {}
            PendingIo::Marks => self.rollback.on_marks_stored(is_durable, &mut self.outbox),
            PendingIo::Clear => self.quarantine.on_clear_stored(is_durable),
            PendingIo::Nonces => self.rollback.on_nonce_stored(is_durable),
            PendingIo::Losses(request) => self.losses.on_stored(request, is_durable, self.version(), &mut self.outbox),
            PendingIo::Job(owner) => {
                let mut out = Vec::new();
                self.jobs.on_stored(owner, done, context.trees, context.now, &mut out);
                self.carry_out_jobs(out, context);
            }
            PendingIo::Forgot(partition) => {
                self.handed_off.on_deleted(&self.view(), &self.handover, partition, done, context)
            }
            PendingIo::Round(pending) => self.round_stored(pending, done, context),
            PendingIo::Release => {
                self.propose_own(release::proposal(&self.view(), &self.handed_off, &done, context), context)
            }
            PendingIo::Scrubbed => {
                for key in self.scrub.on_page(&self.view(), &mut self.budget, done, context) {
                    self.scrub.mend(&self.view(), &mut self.completeness, key, &mut self.outbox);
                }
            }
        }
        self.advance(context);
        self.outbox.flush(effects);
    }

    fn round_stored(&mut self, pending: RoundIo, done: StoreDone, context: &DriverContext<'_>) {
        let node = &self.view();
        match pending {
            RoundIo::Page(round) => {
                let page = listing::page(done, &mut self.budget);
                if let Some(listing) = self.participant.listing_of(round) {
                    listing.on_page(node, page, &mut self.outbox);
                }
            }
            RoundIo::Held(query) => listing::on_digests_read(node, query, done, &mut self.outbox),
            RoundIo::Promise(round) => {
                self.participant.on_hints_before_barrier(node, &self.handed_off, round, done, context)
            }
            RoundIo::Passed(round) => {
                self.participant.on_hints_after_barrier(node, &self.handed_off, round, done, context)
            }
            RoundIo::Removed(call) => self.removal.on_removed(node, call, done, &mut self.outbox),
        }
    }

    /// Asks for a change: `ring_config` is to be the register's value after version `expected`. [`Effect::Done`] tells
    /// the result.
    pub fn change(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        context: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.propose(request, expected, ring_config, context);
        self.outbox.flush(effects);
    }

    /// Asks for a change of the buckets. [`Effect::BucketsChanged`] tells the result.
    pub fn change_buckets(
        &mut self,
        request: u64,
        change: BucketChange,
        context: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.bucket_changes.begin(&self.view(), &self.peers, request, change, context.now);
        self.drive_bucket_changes(context);
        self.outbox.flush(effects);
    }

    /// Gossip says whether the first change founds a new cluster.
    pub fn on_founding(&mut self, founding: Founding) {
        self.founding = founding;
    }

    /// Gossip says whether the members' releases allow members without a vote.
    pub fn on_voter_support(&mut self, support: VoterSupport) {
        self.voter_choice.set_support(support);
    }

    /// Asks whether the ring that this node has adopted is the newest. [`Effect::QuorumRead`] tells the result within
    /// some two seconds.
    pub fn quorum_read(&mut self, request: u64, context: &DriverContext<'_>, effects: &mut Effects) {
        let mut out = Vec::new();
        self.registry.quorum_read(request, context.now, &mut out);
        self.carry_out_registry(out, context);
        self.outbox.flush(effects);
    }

    /// Says which nodes answer now, which are demoted, and how many old replicas a step needs: max(R, N - R + 1), the
    /// largest over the buckets.
    pub fn on_reachable(
        &mut self,
        reachable: BTreeSet<NodeId>,
        demoted: &BTreeSet<NodeId>,
        needed: usize,
        context: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.anti_entropy.on_reachable(self.me, self.peers.reachable(), &reachable, demoted);
        self.losses.on_reachable(&reachable);
        self.peers.set_reachable(reachable, needed);
        let mut out = Vec::new();
        self.jobs.on_reachable(self.peers.reachable(), &mut out);
        self.carry_out_jobs(out, context);
        self.outbox.flush(effects);
    }

    /// Gossip says which version of the register a node has.
    pub fn on_version(&mut self, of: NodeId, version: u64) {
        self.peers.set_version(of, version);
    }

    /// A user watches the step. Until that time this node asks the nodes that take part, even if another node drives
    /// the step.
    pub fn watch(&mut self, until: u64) {
        self.change_driver.watch(until);
    }

    /// Another node has a newer ring than this one.
    pub fn pull_from(&mut self, from: NodeId, effects: &mut Effects) {
        spread::pull_from(from, self.version(), &mut self.outbox);
        self.outbox.flush(effects);
    }

    /// Another node has an older ring than this one.
    pub fn send_ring_to(&mut self, to: NodeId, effects: &mut Effects) {
        spread::send_ring_to(to, self.registry.known(), &mut self.outbox);
        self.outbox.flush(effects);
    }

    /// A record is damaged. The node removes it, and gets it again from the other replicas. If there are no other
    /// replicas the record stays, because a person may still make use of what is left.
    pub fn damaged(&mut self, key: Bytes, effects: &mut Effects) {
        self.scrub.mend(&self.view(), &mut self.completeness, key, &mut self.outbox);
        self.outbox.flush(effects);
    }

    /// This much is durable on this node's disk by now.
    pub fn on_durable(&mut self, durable: u64) {
        self.rollback.on_durable(durable);
    }

    /// Says how far the items of tables have moved under the present ring configuration, and for which partitions a
    /// leader has filled this disk.
    pub fn on_tables(&mut self, report: TableReport, with_items: BTreeSet<u16>) {
        self.handover.on_tables(report, with_items);
    }
}
