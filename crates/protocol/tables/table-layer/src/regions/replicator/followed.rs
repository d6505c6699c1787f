//! What the replicator remembers about one table under one generation, and what it concludes from that.
//!
//! This is plain state without calls. The loops feed it the results of rounds and heartbeats, and ask it which rounds
//! are due, which partitions may send, and which [`Event`] the region has to store.

use std::collections::BTreeMap;

use dynamo_item::{
    TableId,
    log::Copying,
    region::{Generation, LinkProgress, Round, RoundResponse},
};

use super::{
    disk_age::DiskAge,
    flow::{CopyState, Flow, LogEnd, PendingReport, Since},
    reasons,
};
use crate::regions::{
    Event, Member, Stage, StoredLowWatermarks,
    calls::{GlobalName, Surveyed},
    records::{Peer, Site},
};

/// A clock that goes back by more than this was wrong.
const CORRECTION_US: u64 = 60_000_000;

/// A table that the replicator follows.
pub(super) struct Followed {
    pub table: Surveyed,
    pub generation: Generation,
    pub partitions: Vec<PartitionState>,
    /// By the other region's name.
    pub flows: BTreeMap<String, Flow>,
    /// When the replicator began to follow this generation.
    pub began_ms: u64,
    pub disk_age: DiskAge,
    /// The stored low watermarks that the other regions remember.
    pub low_watermarks: StoredLowWatermarks,
    /// This region's own one among them.
    pub own_low_watermark_us: u64,
    /// Why all regions have to copy again.
    pub restart: Option<&'static str>,
    /// When all partitions last had a round.
    full_round_ms: u64,
    /// When the partitions whose cursors could move last had one.
    cursor_round_ms: u64,
    /// The highest time that a log has given to a write.
    pub logged_us: u64,
}

/// One partition.
#[derive(Clone, Copy, Default)]
pub(super) struct PartitionState {
    /// Its closed timestamp before this replicator came. `None` until it is known to have the generation.
    pub found_us: Option<u64>,
    /// See [`Fence::start_position`](dynamo_item::region::Fence::start_position).
    pub noted: u64,
    /// The last position that its log is known to have.
    pub last: u64,
    /// The node that has last reported a write to it, and so probably leads it.
    pub node: Option<usize>,
    /// The closed timestamp after its last round.
    closed_us: u64,
    /// The log's last position at that round.
    round_position: u64,
    /// Whether that position is after all writes that have to arrive before this region leaves.
    is_sealed: bool,
}

/// The times between rounds.
#[derive(Clone, Copy)]
pub(super) struct RoundPeriods {
    /// For all partitions.
    pub full_ms: u64,
    /// For those whose cursors can move.
    pub cursors_ms: u64,
}

impl Followed {
    pub fn new(table: Surveyed, partitions: u32, now_ms: u64) -> Self {
        let new_flow =
            |(region, member): (&str, Member)| (region.to_owned(), Flow::new(member.link(region), partitions));
        Self {
            generation: table.global.membership.generation(),
            partitions: vec![PartitionState::default(); partitions as usize],
            flows: table.global.others().map(new_flow).collect(),
            began_ms: now_ms,
            disk_age: DiskAge::new(table.age_rule, partitions),
            low_watermarks: StoredLowWatermarks::default(),
            own_low_watermark_us: 0,
            restart: None,
            full_round_ms: now_ms,
            cursor_round_ms: now_ms,
            logged_us: 0,
            table,
        }
    }

    /// Takes over the lags from the last stored report, so that neither a restart nor a new generation lowers them.
    pub fn inherit(&mut self, site: &Site, cluster_ms: u64, now_ms: u64) {
        let id = self.membership_id();
        let silence_ms = cluster_ms.saturating_sub(site.seen_ms);
        for (region, flow) in &mut self.flows {
            let report = site.link(region).and_then(|link| link.tables.iter().find(|report| report.id == id));
            flow.inherited = report.map(|report| Since::age(report.lag_ms + silence_ms, now_ms));
            flow.was_broken = report.is_some_and(|report| report.has_gap);
        }
    }

    pub fn id(&self) -> TableId {
        TableId(self.table.id)
    }

    pub fn membership_id(&self) -> u64 {
        self.table.global.membership.id
    }

    pub fn name(&self) -> GlobalName {
        (self.table.name.clone(), self.membership_id())
    }

    /// The key of this table and generation in a [`Peer`]'s reports.
    fn report_key(&self) -> (u64, u64) {
        (self.membership_id(), self.generation.hash)
    }

    pub fn is_leaving(&self) -> bool {
        self.table.global.stage() > Stage::Open
    }

    /// Up to when another region has delivered its writes to a third one, or to this one.
    pub fn reported_us(&self, peers: &[Peer], from: &str, to: &str) -> u64 {
        peers.iter().find(|peer| peer.region == from).map_or(0, |peer| peer.delivered_us(self.report_key(), to))
    }

    /// The reports of all links between all regions. The lowest one is the low watermark (REGIONS.md, rule 3,
    /// "Tombstones").
    pub fn reports_us(&self, peers: &[Peer]) -> Vec<u64> {
        let mut reports_us: Vec<_> = self.flows.values().map(|flow| flow.delivered_us).collect();
        for from in self.flows.keys() {
            for (to, _) in self.table.global.membership.present() {
                if to != from {
                    reports_us.push(self.reported_us(peers, from, to));
                }
            }
        }
        reports_us
    }

    /// The rounds that are due, each with its partition.
    pub fn rounds(
        &mut self,
        now_ms: u64,
        periods: RoundPeriods,
        closed_timestamp_us: u64,
        peers: &[Peer],
    ) -> Vec<(u16, Round)> {
        // The partitions stay closed under the generation before.
        if self.table.global.stage() == Stage::Left {
            return Vec::new();
        }
        let is_full_round = restart_if_elapsed(&mut self.full_round_ms, periods.full_ms, now_ms);
        let is_cursor_round = restart_if_elapsed(&mut self.cursor_round_ms, periods.cursors_ms, now_ms);
        let low_watermark_us = self.reports_us(peers).into_iter().min().unwrap_or(0);

        let mut rounds = Vec::new();
        for (partition, state) in (0..=u16::MAX).zip(&self.partitions) {
            let has_moved = |flow: &Flow| !flow.is_broken && flow.partitions[usize::from(partition)].has_moved();
            let moves_cursors = is_cursor_round && self.flows.values().any(has_moved);
            let is_unknown = state.closed_us == 0 || !self.disk_age.has_shown(partition, self.own_low_watermark_us);
            let needs_seal = self.is_leaving() && !state.is_sealed;
            if !(is_full_round || moves_cursors || is_unknown || needs_seal) {
                continue;
            }

            let mut round = self.probe(partition);
            // The first round raises nothing. So it shows what the partition had, even if it is repeated.
            if state.found_us.is_some() {
                round.closed_timestamp_us = closed_timestamp_us.max(state.closed_us + 1);
            }
            if self.disk_age.may_raise(partition, low_watermark_us, self.own_low_watermark_us) {
                round.low_watermark_us = low_watermark_us;
            }
            rounds.push((partition, round));
        }
        rounds
    }

    /// How many entries of a log all links have passed since its last round.
    pub fn passed_entries(&self, partition: u16) -> u64 {
        let links = || self.flows.values().map(|flow| &flow.partitions[usize::from(partition)]);
        let passed = links().map(|sent| sent.position).min().unwrap_or(0);
        let stored = links().map(|sent| sent.stored_position).min().unwrap_or(0);
        passed.saturating_sub(stored)
    }

    /// A round that raises neither the closed timestamp nor the low watermark.
    pub fn probe(&self, partition: u16) -> Round {
        let link = |flow: &Flow| {
            let sent = &flow.partitions[usize::from(partition)];
            LinkProgress { link: flow.link, position: sent.position, is_copied: sent.is_copied() }
        };
        let links = self.flows.values().map(link).collect();
        Round { generation: self.generation, links, closes: self.table.global.is_deleting(), ..Round::default() }
    }

    pub fn merge_low_watermarks(&mut self, low_watermarks: &StoredLowWatermarks) {
        let global = &self.table.global;
        self.low_watermarks.unite(low_watermarks, &global.membership);
        self.own_low_watermark_us = self.low_watermarks.of(&global.region, global.own());
    }

    /// Whether a partition has this generation, and has shown that its disks are recent.
    pub fn may_send(&self, partition: u16) -> bool {
        self.partitions[usize::from(partition)].found_us.is_some()
            && self.disk_age.may_send(partition, self.own_low_watermark_us)
    }

    /// Whether the link to a region may send. An empty region remembers no low watermark, and would pass on the items
    /// of old disks. So its copy and its entries wait until all regions have replied with theirs. It could not open
    /// without them anyway.
    pub fn may_send_to(&self, region: &str, peers: &[Peer]) -> bool {
        let is_filled = peers.iter().any(|peer| peer.region == region && peer.is_filled(self.report_key()));
        is_filled || self.flows.values().all(|flow| flow.has_replied)
    }

    pub fn may_copy_to(&self, region: &str, peers: &[Peer]) -> bool {
        !self.table.awaits_acceptance && self.may_send_to(region, peers)
    }

    /// Takes the result of a round. `was_leaving` says that this region was leaving when the round began.
    pub fn on_rounded(
        &mut self,
        partition: u16,
        round: &Round,
        was_leaving: bool,
        response: &RoundResponse,
        now_ms: u64,
    ) {
        let index = usize::from(partition);
        let RoundResponse { found, state: log, has_locks } = response;
        let state = &mut self.partitions[index];
        if found.generation != self.generation {
            self.restart = Some("a partition knows events that the catalog has lost");
            return;
        }
        if found.closed_us < state.closed_us {
            self.restart = Some(reasons::OLDER_DISKS);
            return;
        }

        let is_first = state.found_us.is_none();
        state.found_us.get_or_insert(found.closed_us);
        state.noted = found.start_position;
        state.round_position = log.head.last;
        state.closed_us = found.closed_us.max(round.closed_timestamp_us);
        // A closed partition still gets the writes of its locks.
        state.is_sealed = was_leaving && round.closed_timestamp_us > 0 && !(round.closes && *has_locks);
        self.logged_us = self.logged_us.max(log.head.clock_us);

        for flow in self.flows.values_mut() {
            let sent = &mut flow.partitions[index];
            if is_first {
                sent.since = flow.inherited;
            }
            let Some(cursor) = log.cursor(flow.link) else {
                flow.is_broken = true;
                continue;
            };
            sent.stored_position = cursor.position;
            sent.is_copy_stored = matches!(cursor.copying, Copying::Ended(_));
            // Another replicator may have come further.
            sent.position = sent.position.max(cursor.position);
            if sent.is_copy_stored {
                sent.copy = CopyState::Done;
            }
        }
        self.on_grown(partition, log.head.last, now_ms);
    }

    /// A log has all writes up to `last` that were acknowledged before these times of the other regions.
    pub fn on_log_end(&mut self, partition: u16, last: u64, clocks_us: &BTreeMap<String, u64>, now_ms: u64) {
        // The positions of a log that has gone back prove nothing.
        if self.restart.is_some() || self.partitions[usize::from(partition)].found_us.is_none() {
            return;
        }
        for (region, flow) in &mut self.flows {
            let sent = &mut flow.partitions[usize::from(partition)];
            if let Some(&us) = clocks_us.get(region) {
                sent.next_end.get_or_insert(LogEnd { position: last, us });
            }
        }
        self.on_grown(partition, last, now_ms);
    }

    /// Takes the closed timestamp that a round could store now, and restarts if the stored ones are far ahead of it.
    /// They would keep all new write timestamps ahead. A new generation drops them, and its copies bring back the items
    /// that have expired too early.
    pub fn on_clock(&mut self, closed_timestamp_us: u64) {
        let is_ahead = |state: &PartitionState| state.closed_us > closed_timestamp_us + CORRECTION_US;
        if closed_timestamp_us > 0 && self.partitions.iter().any(is_ahead) {
            self.restart = Some(reasons::CLOCK_WENT_BACK);
        }
    }

    /// A partition's log has reached this position.
    pub fn on_grown(&mut self, partition: u16, last: u64, now_ms: u64) {
        let Some(state) = self.partitions.get_mut(usize::from(partition)) else { return };
        state.last = state.last.max(last);
        for sent in self.flows.values_mut().map(|flow| &mut flow.partitions[usize::from(partition)]) {
            if sent.position < state.last {
                sent.since.get_or_insert(Since::age(0, now_ms));
            } else {
                sent.since = None;
            }
        }
    }

    /// The closed timestamp that all partitions have.
    pub fn closed_us(&self) -> u64 {
        self.partitions.iter().map(|state| state.closed_us).min().unwrap_or(0)
    }

    /// Updates the links' reports and watermarks. A link reports a closed timestamp once it has copied, and has sent
    /// the entries from before that closed timestamp (REGIONS.md, rule 5, "Generations").
    pub fn review(&mut self) {
        let closed_us = self.closed_us();
        for flow in self.flows.values_mut().filter(|flow| !flow.is_broken) {
            assert_eq!(flow.partitions.len(), self.partitions.len(), "a flow covers all partitions");
            for sent in &mut flow.partitions {
                if let Some(end) = sent.next_end.take_if(|end| sent.position >= end.position) {
                    sent.complete_us = Some(end.us);
                }
            }

            if flow.pending.is_none() && closed_us > flow.delivered_us {
                let positions = self.partitions.iter().map(|state| state.round_position).collect();
                let is_sealed = self.partitions.iter().all(|state| state.is_sealed);
                flow.pending = Some(PendingReport { closed_us, positions, is_sealed });
            }

            let has_copied = flow.has_copied();
            let has_reached = |positions: &[u64]| {
                flow.partitions.iter().zip(positions).all(|(sent, position)| sent.position >= *position)
            };
            if let Some(report) = flow.pending.take_if(|report| has_copied && has_reached(&report.positions)) {
                assert!(report.closed_us > flow.delivered_us, "a link's reports rise");
                flow.delivered_us = report.closed_us;
                flow.is_drained = report.is_sealed;
            }
        }
    }

    /// What this region has to decide now, with the reason.
    pub fn event(&self, peers: &[Peer]) -> Option<(Event, &'static str)> {
        let global = &self.table.global;
        if global.stage() == Stage::Left {
            let is_released = self.flows.values().all(|flow| flow.is_released);
            return is_released.then_some((Event::Released, "this region has left"));
        }
        if self.disk_age.is_too_old {
            let event = Event::OldDisks(global.own().incarnation);
            return Some((event, "its disks are too old, so it is closed until it rejoins"));
        }
        if let Some(why) = self.restart_cause() {
            return Some((Event::Restart(Some(self.generation.hash)), why));
        }
        // The last whole copy stays until another region has opened its own.
        let has_heir = !global.is_filled || peers.iter().any(|peer| peer.is_filled(self.report_key()));
        // A link without news is drained at once, also if its region is gone.
        let is_drained =
            self.is_leaving() && has_heir && self.flows.values().all(|flow| flow.is_drained && flow.confirms_leaving);
        is_drained.then_some((Event::Drained(self.generation.hash), reasons::DRAINED))
    }

    /// Why all regions have to copy again, if they have to (REGIONS.md, rule 6, "Events").
    fn restart_cause(&self) -> Option<&'static str> {
        if self.restart.is_some() {
            return self.restart;
        }
        let held_us = self.flows.values().filter_map(|flow| flow.held_us).max().unwrap_or(0);
        if self.partitions.iter().any(|state| state.found_us.is_some_and(|us| us < held_us)) {
            return Some(reasons::REPORT_FORGOTTEN);
        }
        if self.flows.values().any(|flow| flow.is_broken && flow.is_agreed) {
            return Some(reasons::WRITES_DROPPED);
        }
        None
    }
}

/// Whether a period has passed since `began_ms`. If so, the next one begins now.
fn restart_if_elapsed(began_ms: &mut u64, period_ms: u64, now_ms: u64) -> bool {
    let has_elapsed = now_ms >= *began_ms + period_ms;
    if has_elapsed {
        *began_ms = now_ms;
    }
    has_elapsed
}
