//! Passes each event from the driver to the part that it concerns.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_gossip::Founding;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_transfer::Class;

use crate::{
    BucketChange, TableReport,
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
    pub fn on_time(&mut self, at: &DriverContext<'_>, effects: &mut Effects) {
        let mut out = Vec::new();
        self.registry.on_time(at.now, at.random, &mut out);
        self.registered(out, at);
        self.detect_rollback(at);
        self.review_quarantine(at);
        self.watch_for_losses(at);
        let mut out = Vec::new();
        self.jobs.on_time(at.now, &mut out);
        self.job_effects(out, at);
        if let Some(value) = self.adoption.retry(at.now) {
            self.learn(value, at);
        }
        if !self.adoption.backs_off(at.now) {
            self.spread.pull(&self.view(), &self.peers, at, &mut self.outbox);
        }
        let due = self.anti_entropy.compare_replicas(&self.view(), at);
        self.scheduled(due, at);
        self.scrub.read_next_page(&self.view(), &mut self.slices, at, &mut self.outbox);
        self.handed_off.scan(&self.view(), &self.handover, at);
        self.completeness.complete_unreplicated(&self.view(), &self.peers, &mut self.outbox);
        let admissible = self.completeness.refilling() == 0 && !self.losses.lacks_majority();
        let admission = self.admission.proposal(&self.view(), &self.registry, admissible, at.now);
        self.propose_own(admission, at);
        self.release.ask_to_be_released(&self.view(), &self.handed_off, at, &mut self.outbox);
        let renewal = self.adoption.recover_fenced_ring(&self.view(), at.now);
        self.propose_own(renewal, at);
        self.bucket_changes.poll(&self.view(), &self.peers, &mut self.outbox);
        self.advance(at);
        self.outbox.flush(effects);
    }

    /// A request of another node. [`Effect::Response`] returns `call`, at most once.
    pub fn on_request(
        &mut self,
        from: NodeId,
        call: u64,
        request: MaintenanceRequest,
        at: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        let mut out = Vec::new();
        match request {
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
            MaintenanceRequest::Attest { incarnation } => self.registry.on_attest(from, call, incarnation, &mut out),
            MaintenanceRequest::Pull { version } => {
                let newer = (self.version() > version).then(|| self.known().clone());
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Newer(newer) });
            }
            MaintenanceRequest::Tell(value) => {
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
                self.seal(version, at.now);
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Report(self.report()) });
            }
            MaintenanceRequest::Compare(request) => {
                self.anti_entropy.on_asked(request.call.partition, from);
                let incoming = Incoming { from, call, request };
                let admitted = self.waiting.admit(
                    &self.view(),
                    &self.handover,
                    &mut self.slices,
                    incoming,
                    at.now,
                    &mut self.outbox,
                );
                if let Some(incoming) = admitted {
                    self.answer_comparison(incoming, at);
                }
            }
            MaintenanceRequest::Roots(request) => {
                let reply = self.anti_entropy.answer(from, &request, at.trees);
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Roots(reply) });
            }
            MaintenanceRequest::Round(request) => {
                let reply = self.rounds.take_part(
                    &self.view(),
                    &mut self.participant,
                    &mut self.removal,
                    request,
                    at.now,
                    &mut self.outbox,
                );
                self.outbox.push(Effect::Response { call, response: MaintenanceResponse::Round(reply) });
            }
            MaintenanceRequest::Held(items) => listing::asked_what_is_held(&self.view(), call, items, &mut self.outbox),
            MaintenanceRequest::Collect(items) => {
                removal::asked_to_collect(&self.view(), from, call, items, &mut self.outbox)
            }
            MaintenanceRequest::Disk(theirs) => self.report_disk(from, call, &theirs),
        }
        self.registered(out, at);
        self.advance(at);
        self.outbox.flush(effects);
    }

    /// The response to an [`Effect::Request`]. `None` means that there will be none.
    pub fn on_response(
        &mut self,
        call: u64,
        response: Option<MaintenanceResponse>,
        at: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        let Some((from, pending)) = self.outbox.answered(call) else { return };
        let mut out = Vec::new();
        match (pending, response) {
            (PendingRequest::Compare(job), response) => {
                let reply = if let Some(MaintenanceResponse::Compare(answer)) = response { Some(answer) } else { None };
                let mut out = Vec::new();
                self.jobs.on_response(job, reply, at.trees, at.now, &mut out);
                self.job_effects(out, at);
            }
            (PendingRequest::Roots, Some(MaintenanceResponse::Roots(reply))) => {
                let due = self.anti_entropy.roots_answered(from, reply, at);
                self.scheduled(due, at);
            }
            (PendingRequest::Vote, Some(MaintenanceResponse::Vote(reply))) => {
                self.registry.on_voted(reply, at.now, at.random, &mut out)
            }
            (PendingRequest::Attest, Some(MaintenanceResponse::Attested { incarnation })) => {
                self.registry.on_attested(from, incarnation, &mut out);
            }
            (PendingRequest::Boot, Some(MaintenanceResponse::BootNoted { mark, newest_incarnation })) => {
                let others = self.quarantine.other_members(&self.view());
                if self.rollback.on_boot_noted(from, mark, newest_incarnation, at.now, &others) {
                    self.verdict_changed(at);
                }
            }
            (PendingRequest::Newer, Some(MaintenanceResponse::Newer(Some(value)))) => {
                self.registry.on_chosen(value, &mut out)
            }
            (PendingRequest::Report, Some(MaintenanceResponse::Report(report))) => {
                self.peers.set_version(from, report.version);
                self.quarantine.heard(from, report.version);
                self.bucket_changes.on_report(from, report.version);
                self.change_driver.on_report(from, report);
            }
            (PendingRequest::Round, Some(MaintenanceResponse::Round(reply))) => {
                self.rounds.round_replied(from, reply, at)
            }
            (PendingRequest::Held(round), response) => {
                let held = if let Some(MaintenanceResponse::Held { version, same }) = response {
                    Some((version, same))
                } else {
                    None
                };
                if let Some(listing) = self.participant.listing_of(round) {
                    listing.held(from, held);
                }
            }
            (PendingRequest::Collect, Some(MaintenanceResponse::Collected { changed })) => {
                self.removal.swept(from, Some(changed))
            }
            (PendingRequest::Collect, _) => self.removal.swept(from, None),
            (PendingRequest::Disk, response) => {
                let report = if let Some(MaintenanceResponse::Disk(report)) = response { Some(report) } else { None };
                if let Some(earlier) = report.as_ref().and_then(|report| report.other_disk) {
                    self.registry.on_earlier_disk(earlier, &mut out);
                }
                let is_behind = report.as_ref().is_some_and(|report| report.version < self.version());
                self.losses.on_response(from, report);
                // Only lost disks may have known that this node has joined. Then no member asks it for its ring.
                if is_behind && self.losses.open().is_some() {
                    spread::tell_to(from, self.registry.known(), &mut self.outbox);
                }
                self.watch_for_losses(at);
            }
            _ => {}
        }
        self.registered(out, at);
        self.advance(at);
        self.outbox.flush(effects);
    }

    /// The store has done what [`Effect::Store`] asked for.
    pub fn on_stored(&mut self, io_id: u64, done: StoreDone, at: &DriverContext<'_>, effects: &mut Effects) {
        let Some(owner) = self.outbox.stored(io_id) else { return };
        let kept = done == StoreDone::Kept;
        match owner {
            PendingIo::Registry(write) => {
                let mut out = Vec::new();
                self.registry.on_kept(write, kept, at.now, &mut out);
                self.registered(out, at);
            }
            PendingIo::LearntFence => self.adoption.on_fenced(kept, at.now, &mut self.outbox),
            PendingIo::LearntValue => self.adopt(kept, at),
            PendingIo::Sealed(epoch, partitions) => {
                self.adoption.on_seal_written(kept, at.now);
                if kept {
                    self.handover.on_sealed(&self.view(), epoch, partitions);
                }
            }
            // After a failure this is stored again with its next change.
            PendingIo::Complete | PendingIo::Fenced => {}
            PendingIo::Marks => self.rollback.marks_kept(kept, &mut self.outbox),
            PendingIo::Clear => self.quarantine.clear_kept(kept),
            PendingIo::Nonces => self.rollback.nonces_kept(kept),
            PendingIo::Losses(request) => self.losses.on_stored(request, kept, self.version(), &mut self.outbox),
            PendingIo::Job(owner) => {
                let mut out = Vec::new();
                self.jobs.on_stored(owner, done, at.trees, at.now, &mut out);
                self.job_effects(out, at);
            }
            PendingIo::Forgot(partition) => self.handed_off.forgot(&self.view(), &self.handover, partition, done, at),
            PendingIo::Round(pending) => self.round_stored(pending, done, at),
            PendingIo::Release => self.propose_own(release::proposal(&self.view(), &self.handed_off, &done, at), at),
            PendingIo::Scrubbed => {
                for key in self.scrub.scrubbed(&self.view(), &mut self.slices, done, at) {
                    self.scrub.mend(&self.view(), &mut self.completeness, key, &mut self.outbox);
                }
            }
        }
        self.advance(at);
        self.outbox.flush(effects);
    }

    fn round_stored(&mut self, pending: RoundIo, done: StoreDone, at: &DriverContext<'_>) {
        let node = &self.view();
        match pending {
            RoundIo::Page(round) => {
                let page = listing::page(done, &mut self.slices);
                if let Some(listing) = self.participant.listing_of(round) {
                    listing.listed(node, page, &mut self.outbox);
                }
            }
            RoundIo::Held { call, version, partition, digests } => {
                listing::held_here(node, call, (version, partition, digests), done, &mut self.outbox);
            }
            RoundIo::Promise(round) => self.participant.promised(node, &self.handed_off, round, done, at),
            RoundIo::Passed(round) => self.participant.passed(node, &self.handed_off, round, done, at),
            RoundIo::Removed(call) => self.removal.removed(node, call, done, &mut self.outbox),
        }
    }

    /// Asks for a change: `ring_config` is to be the register's value after version `expected`. [`Effect::Done`] tells
    /// the result.
    pub fn change(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        at: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.propose(request, expected, ring_config, at);
        self.outbox.flush(effects);
    }

    /// Asks for a change of the buckets. [`Effect::BucketsChanged`] tells the result.
    pub fn change_buckets(
        &mut self,
        request: u64,
        change: BucketChange,
        at: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.bucket_changes.begin(&self.view(), &self.peers, request, change, at.now);
        self.drive_bucket_changes(at);
        self.outbox.flush(effects);
    }

    /// Gossip says whether the first change founds a new cluster.
    pub fn on_founding(&mut self, founding: Founding) {
        self.founding = founding;
    }

    /// Asks whether the ring by which this node goes is the newest. [`Effect::QuorumRead`] tells the result within some
    /// two seconds.
    pub fn quorum_read(&mut self, request: u64, at: &DriverContext<'_>, effects: &mut Effects) {
        let mut out = Vec::new();
        self.registry.quorum_read(request, at.now, &mut out);
        self.registered(out, at);
        self.outbox.flush(effects);
    }

    /// Says which nodes answer now, and how many old replicas a step needs: max(R, N - R + 1), the largest over the
    /// buckets.
    pub fn on_reachable(
        &mut self,
        reachable: BTreeSet<NodeId>,
        needed: usize,
        at: &DriverContext<'_>,
        effects: &mut Effects,
    ) {
        self.anti_entropy.on_reachable(self.peers.reachable(), &reachable);
        self.losses.on_reachable(&reachable);
        self.peers.set_reachable(reachable, needed);
        let mut out = Vec::new();
        self.jobs.on_reachable(self.peers.reachable(), &mut out);
        self.job_effects(out, at);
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

    /// Another node goes by a newer ring than this one.
    pub fn pull_from(&mut self, from: NodeId, effects: &mut Effects) {
        spread::pull_from(from, self.version(), &mut self.outbox);
        self.outbox.flush(effects);
    }

    /// Another node goes by an older ring than this one.
    pub fn tell_to(&mut self, to: NodeId, effects: &mut Effects) {
        spread::tell_to(to, self.registry.known(), &mut self.outbox);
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

    /// Reports how the foreground fares (§6.5): its 99th percentile latency since the last call, in microseconds. None
    /// if there were no requests.
    pub fn on_foreground(&mut self, p99_us: Option<u64>, now: u64) {
        self.slices.on_sample(p99_us, None, now);
    }

    /// Says how long a round trip to the most distant zone takes.
    pub fn on_distance(&mut self, round_trip_us: u64) {
        self.slices.on_distance(round_trip_us);
    }

    /// Says how far the items of tables have moved under the present ring configuration, and for which partitions a
    /// leader has filled this disk.
    pub fn on_tables(&mut self, report: TableReport, with_items: BTreeSet<u16>) {
        self.handover.on_tables(report, with_items);
    }

    /// This many bytes of items were copied since the last call, and there are more to copy. Returns how many bytes may
    /// be copied in a second.
    pub fn items_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.slices.paced_items(Class::Transfers, bytes, now)
    }

    /// The same for handed-off items that were deleted.
    pub fn items_deleted(&mut self, bytes: u64, now: u64) -> u64 {
        self.slices.paced_items(Class::Forget, bytes, now)
    }

    /// Says how much this node stores, and how much the fullest member does. An empty disk is about to get as much.
    pub fn on_stored_bytes(&mut self, own: u64, fullest: u64, now: u64) {
        self.scrub.stored_bytes = own;
        self.slices.require(own.max(fullest) / crate::deadlines::REFILL_S, now);
    }

    /// Says whether the store's merges are late. Background work then nearly rests.
    pub fn on_merges(&mut self, are_late: bool, now: u64) {
        self.slices.on_merges(are_late, now);
    }

    /// What this node stores.
    pub fn stored_bytes(&self) -> u64 {
        self.scrub.stored_bytes
    }

    /// The scrubber of tables has read this many bytes, and found this many damaged items. Returns how many bytes both
    /// scrubbers may read in a second.
    pub fn items_scrubbed(&mut self, bytes: u64, damaged: u64, now: u64) -> u64 {
        self.scrub.damaged += damaged;
        self.slices.paced(Class::Scrub, bytes, now)
    }

    /// This many bytes of hints were delivered since the last call, and there are more to deliver. Returns how many
    /// bytes may be delivered in a second.
    pub fn hints_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.slices.paced(Class::Hints, bytes, now)
    }

    /// The same for the bytes that scans have read.
    pub fn scans_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.slices.paced(Class::Scans, bytes, now)
    }
}
