//! What the replicator remembers about one table under one generation.

use std::collections::BTreeMap;

use dynamo_item::{
    TableId,
    log::Copying,
    region::{Generation, LinkProgress, Round, Rounded},
};

use super::{
    disk_age::DiskAge,
    flow::{CopyState, Flow, LogEnd, PendingReport, Sent, Since},
};
use crate::regions::{
    Event, Stage, StoredLowWatermarks,
    calls::{GlobalName, Surveyed},
    records::{Peer, Site},
};

/// A clock that goes back by more than this was wrong.
const CORRECTION_US: u64 = 60_000_000;

pub(super) struct Followed {
    pub table: Surveyed,
    pub generation: Generation,
    pub parts: Vec<Part>,
    pub flows: BTreeMap<String, Flow>,
    pub began_ms: u64,
    pub disk_age: DiskAge,
    /// What the other regions remember, and this region's own low watermark among that.
    pub low_watermarks: StoredLowWatermarks,
    pub own_low_watermark_us: u64,
    /// Why all regions have to copy again.
    pub restart: Option<&'static str>,
    /// When all partitions last had a round, and when those did whose cursors could move.
    round_ms: u64,
    confirmed_ms: u64,
    /// The highest time that a log has given to a write.
    pub logged_us: u64,
}

/// One partition.
#[derive(Clone, Copy, Default)]
pub(super) struct Part {
    /// What it had promised before this replicator came. `None` until it is known to have the generation.
    pub found_us: Option<u64>,
    /// See [`Fence::noted`](dynamo_item::region::Fence::noted).
    pub noted: u64,
    /// The last position that its log is known to have, and the node that has said so.
    pub last: u64,
    pub node: Option<usize>,
    /// Its last round: the closed timestamp, and the log's position then.
    closed_us: u64,
    marked: u64,
    /// Whether that position is behind all writes that have to arrive before this region leaves.
    is_sealed: bool,
}

impl Followed {
    pub fn new(table: Surveyed, partitions: u32, now_ms: u64) -> Self {
        let flow =
            |link: TableId| Flow { link: link.0, parts: vec![Sent::default(); partitions as usize], ..Flow::default() };
        let flows =
            table.global.others().map(|(region, member)| (region.to_owned(), flow(member.link(region)))).collect();
        let generation = table.global.membership.generation();
        let parts = vec![Part::default(); partitions as usize];
        Self {
            disk_age: DiskAge::new(table.age_rule, partitions),
            low_watermarks: StoredLowWatermarks::default(),
            own_low_watermark_us: 0,
            table,
            generation,
            parts,
            flows,
            began_ms: now_ms,
            restart: None,
            round_ms: now_ms,
            confirmed_ms: now_ms,
            logged_us: 0,
        }
    }

    /// Takes over the lags from the last stored report, so that neither a restart nor a new generation lowers them.
    pub fn inherit(&mut self, site: &Site, cluster_ms: u64, now_ms: u64) {
        let id = self.table.global.membership.id;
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

    pub fn name(&self) -> GlobalName {
        (self.table.name.clone(), self.table.global.membership.id)
    }

    pub fn is_leaving(&self) -> bool {
        self.table.global.stage() > Stage::Open
    }

    /// Up to when another region has delivered its writes to a third one, or to this one.
    pub fn reported_us(&self, peers: &[Peer], from: &str, to: &str) -> u64 {
        let under = (self.table.global.membership.id, self.generation.hash);
        peers.iter().find(|peer| peer.region == from).map_or(0, |peer| peer.delivered_us(under, to))
    }

    /// The reports of all links between all regions. The lowest one is the low watermark (rule 3).
    pub fn reports_us(&self, peers: &[Peer]) -> Vec<u64> {
        let regions = || self.table.global.membership.present().map(|(region, _)| region);
        let from_other =
            |from| regions().filter(move |to| *to != from).map(move |to| self.reported_us(peers, from, to));
        let others = self.flows.keys().map(String::as_str).flat_map(from_other);
        self.flows.values().map(|flow| flow.delivered_us).chain(others).collect()
    }

    /// The rounds that are due. All partitions get one every `every_ms`, and those with news every `confirm_ms`.
    pub fn rounds(
        &mut self,
        now_ms: u64,
        [every_ms, confirm_ms]: [u64; 2],
        closed_timestamp_us: u64,
        peers: &[Peer],
    ) -> Vec<(u16, Round)> {
        // The partitions stay closed under the generation before.
        if self.table.global.stage() == Stage::Left {
            return Vec::new();
        }
        let take = |at_ms: &mut u64, pause_ms| (now_ms >= *at_ms + pause_ms).then(|| *at_ms = now_ms).is_some();
        let is_full = take(&mut self.round_ms, every_ms);
        let confirms = take(&mut self.confirmed_ms, confirm_ms);
        let low_watermark_us = self.reports_us(peers).into_iter().min().unwrap_or(0);
        let mut rounds = Vec::new();
        for (partition, part) in (0..=u16::MAX).zip(&self.parts) {
            let has_moved = |flow: &Flow| {
                let sent = &flow.parts[usize::from(partition)];
                !flow.is_broken && sent.stored != (sent.position, sent.copy == CopyState::Done)
            };
            let has_news = confirms && self.flows.values().any(has_moved);
            let is_unknown = part.closed_us == 0 || !self.disk_age.has_shown(partition, self.own_low_watermark_us);
            if !(is_full || has_news || is_unknown || self.is_leaving() && !part.is_sealed) {
                continue;
            }
            let mut round = self.probe(partition);
            // The first round raises nothing. So it shows what the partition had, even if it is repeated.
            round.closed_timestamp_us = part.found_us.map_or(0, |_| closed_timestamp_us.max(part.closed_us + 1));
            if self.disk_age.may_raise(partition, low_watermark_us, self.own_low_watermark_us) {
                round.low_watermark_us = low_watermark_us;
            }
            rounds.push((partition, round));
        }
        rounds
    }

    /// How many entries of a log all links have passed since its last round.
    pub fn passed_entries(&self, partition: u16) -> u64 {
        let links = || self.flows.values().map(|flow| &flow.parts[usize::from(partition)]);
        let passed = links().map(|sent| sent.position).min().unwrap_or(0);
        let stored = links().map(|sent| sent.stored.0).min().unwrap_or(0);
        passed.saturating_sub(stored)
    }

    /// A round that raises neither the closed timestamp nor the low watermark.
    pub fn probe(&self, partition: u16) -> Round {
        let link = |flow: &Flow| {
            let sent = &flow.parts[usize::from(partition)];
            LinkProgress { link: TableId(flow.link), position: sent.position, is_copied: sent.copy == CopyState::Done }
        };
        let links = self.flows.values().map(link).collect();
        Round { generation: self.generation, links, closes: self.table.global.is_deleting(), ..Round::default() }
    }

    pub fn hear_low_watermarks(&mut self, low_watermarks: &StoredLowWatermarks) {
        let global = &self.table.global;
        self.low_watermarks.unite(low_watermarks, &global.membership);
        self.own_low_watermark_us = self.low_watermarks.of(&global.region, global.own());
    }

    /// Whether a partition has this generation, and has shown that its disks are recent.
    pub fn may_send(&self, partition: u16) -> bool {
        self.parts[usize::from(partition)].found_us.is_some()
            && self.disk_age.may_send(partition, self.own_low_watermark_us)
    }

    /// An empty region remembers no low watermark, and would pass on the items of old disks. So its copy and its
    /// entries wait until all regions have told theirs. It could not open without them anyway.
    pub fn may_send_to(&self, region: &str, peers: &[Peer]) -> bool {
        let under = (self.table.global.membership.id, self.generation.hash);
        let is_filled = peers.iter().any(|peer| peer.region == region && peer.is_filled(under));
        is_filled || self.flows.values().all(|flow| flow.has_replied)
    }

    pub fn may_copy_to(&self, region: &str, peers: &[Peer]) -> bool {
        !self.table.awaits_acceptance && self.may_send_to(region, peers)
    }

    /// `seals` says that this region was leaving when the round began.
    pub fn on_rounded(&mut self, partition: u16, (round, seals): (&Round, bool), rounded: &Rounded, now_ms: u64) {
        let at = usize::from(partition);
        let Rounded { found, state, has_locks } = rounded;
        let part = &mut self.parts[at];
        if found.generation != self.generation {
            return self.restart = Some("a partition knows events that the catalog has lost");
        }
        if found.closed_us < part.closed_us {
            return self.restart = Some("a partition has gone back to older disks");
        }
        let is_first = part.found_us.is_none();
        part.found_us.get_or_insert(found.closed_us);
        part.noted = found.noted;
        part.marked = state.head.last;
        self.logged_us = self.logged_us.max(state.head.clock_us);
        part.closed_us = found.closed_us.max(round.closed_timestamp_us);
        part.is_sealed = seals && round.closed_timestamp_us > 0 && !(round.closes && *has_locks);
        for flow in self.flows.values_mut() {
            if is_first {
                flow.parts[at].since = flow.inherited;
            }
            let Some(cursor) = state.cursor(TableId(flow.link)) else {
                flow.is_broken = true;
                continue;
            };
            let sent = &mut flow.parts[at];
            sent.stored = (cursor.position, matches!(cursor.copying, Copying::Ended(_)));
            sent.position = sent.position.max(cursor.position);
            if sent.stored.1 {
                sent.copy = CopyState::Done;
            }
        }
        self.on_grown(partition, state.head.last, now_ms);
    }

    /// A log has all writes up to `last` that were acknowledged before these times of the other regions.
    pub fn on_log_end(&mut self, partition: u16, last: u64, clocks_us: &BTreeMap<String, u64>, now_ms: u64) {
        // The positions of a log that has gone back prove nothing.
        if self.restart.is_some() || self.parts[usize::from(partition)].found_us.is_none() {
            return;
        }
        for (region, flow) in &mut self.flows {
            let sent = &mut flow.parts[usize::from(partition)];
            sent.next_end = sent.next_end.or(clocks_us.get(region).map(|us| LogEnd { position: last, us: *us }));
        }
        self.on_grown(partition, last, now_ms);
    }

    /// Takes what a round could closed timestamp now. Promises from a clock that was ahead would keep all new write
    /// timestamps ahead. A new generation drops these promises, and its copies bring back the items that have expired
    /// too early.
    pub fn on_clock(&mut self, closed_timestamp_us: u64) {
        if closed_timestamp_us > 0 && self.parts.iter().any(|part| part.closed_us > closed_timestamp_us + CORRECTION_US)
        {
            self.restart = Some("this region's clock has gone back");
        }
    }

    pub fn on_grown(&mut self, partition: u16, last: u64, now_ms: u64) {
        let Some(part) = self.parts.get_mut(usize::from(partition)) else { return };
        part.last = part.last.max(last);
        for sent in self.flows.values_mut().map(|flow| &mut flow.parts[usize::from(partition)]) {
            sent.since = (sent.position < part.last).then(|| sent.since.unwrap_or(Since::age(0, now_ms)));
        }
    }

    pub fn closed_us(&self) -> u64 {
        self.parts.iter().map(|part| part.closed_us).min().unwrap_or(0)
    }

    /// A link reports a closed timestamp once it has copied, and has sent the entries from before that closed timestamp
    /// (rule 5).
    pub fn review(&mut self) {
        let closed_us = self.closed_us();
        for flow in self.flows.values_mut().filter(|flow| !flow.is_broken) {
            assert_eq!(flow.parts.len(), self.parts.len());
            for sent in &mut flow.parts {
                if let Some(end) = sent.next_end.take_if(|end| sent.position >= end.position) {
                    sent.complete_us = Some(end.us);
                }
            }
            if flow.pending.is_none() && closed_us > flow.delivered_us {
                let positions = self.parts.iter().map(|part| part.marked).collect();
                let is_sealed = self.parts.iter().all(|part| part.is_sealed);
                flow.pending = Some(PendingReport { closed_us, positions, is_sealed });
            }
            let has_copied = flow.has_copied();
            let has = |marks: &[u64]| flow.parts.iter().zip(marks).all(|(sent, mark)| sent.position >= *mark);
            if let Some(report) = flow.pending.take_if(|report| has_copied && has(&report.positions)) {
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
            return Some((
                Event::OldDisks(global.own().incarnation),
                "its disks are too old, so it is closed until it rejoins",
            ));
        }
        if let Some(why) = self.restart_cause() {
            return Some((Event::Restart(Some(self.generation.hash)), why));
        }
        // The last whole copy stays until another region has opened its own.
        let has_heir =
            !global.is_filled || peers.iter().any(|peer| peer.is_filled((global.membership.id, self.generation.hash)));
        // A link without news is drained at once, also if its region is gone.
        let is_drained =
            self.is_leaving() && has_heir && self.flows.values().all(|flow| flow.is_drained && flow.confirms_leaving);
        is_drained.then_some((Event::Drained(self.generation.hash), "the other regions have all writes of this one"))
    }

    fn restart_cause(&self) -> Option<&'static str> {
        let held_us = self.flows.values().filter_map(|flow| flow.held_us).max().unwrap_or(0);
        match self.restart {
            None if self.parts.iter().any(|part| part.found_us.is_some_and(|us| us < held_us)) => {
                Some("another region holds a report that this one has forgotten")
            }
            None if self.flows.values().any(|flow| flow.is_broken && flow.is_agreed) => {
                Some("a log has dropped writes that another region lacks")
            }
            restart => restart,
        }
    }
}
