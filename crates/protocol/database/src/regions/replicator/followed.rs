//! What the replicator remembers about one table under one generation.

use std::collections::BTreeMap;

use dynamo_item::{
    TableId,
    log::Copying,
    region::{Generation, LinkProgress, Round, Rounded},
};

use super::flow::{CopyState, Flow, LogEnd, PendingReport, Sent, Since};
use crate::regions::{
    Event, Stage, Watermark,
    calls::{Found, GlobalName, Shared, Surveyed},
    records::{FlowReport, FlowState, Peer, Progress, SKEW_MAX_MS, Site},
};

/// A clock that goes back by more than this was wrong.
const CORRECTION_US: u64 = 60_000_000;

pub(super) struct Followed {
    pub table: Surveyed,
    pub generation: Generation,
    pub parts: Vec<Part>,
    pub flows: BTreeMap<String, Flow>,
    pub began_ms: u64,
    /// Why all regions have to copy again.
    restart: Option<&'static str>,
    /// When all partitions last had a round, and when those did whose cursors could move.
    round_ms: u64,
    confirmed_ms: u64,
    /// The highest time that a log has given to a write.
    logged_us: u64,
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
    /// Its last round: the promise, and the log's position then.
    promised_us: u64,
    marked: u64,
    /// Whether that position is behind all writes that have to arrive before this region leaves.
    is_sealed: bool,
}

impl Followed {
    pub fn new(table: Surveyed, partitions: u32, now_ms: u64) -> Self {
        let flow =
            |link: TableId| Flow { link: link.0, parts: vec![Sent::default(); partitions as usize], ..Flow::default() };
        let flows = table.global.others().map(|(region, its)| (region.to_owned(), flow(its.link(region)))).collect();
        let generation = table.global.membership.generation();
        let parts = vec![Part::default(); partitions as usize];
        Self {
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

    /// The reports of all links between all regions. The lowest one is the floor (rule 3).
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
        promise_us: u64,
        peers: &[Peer],
    ) -> Vec<(u16, Round)> {
        // The partitions stay closed under the generation before.
        if self.table.global.stage() == Stage::Left {
            return Vec::new();
        }
        let take = |at_ms: &mut u64, pause_ms| (now_ms >= *at_ms + pause_ms).then(|| *at_ms = now_ms).is_some();
        let (is_full, confirms) = (take(&mut self.round_ms, every_ms), take(&mut self.confirmed_ms, confirm_ms));
        let floor_us = self.reports_us(peers).into_iter().min().unwrap_or(0);
        let (closes, mut rounds) = (self.table.global.is_deleting(), Vec::new());
        for (at, part) in self.parts.iter().enumerate() {
            let wish = |flow: &Flow| (flow.parts[at].position, flow.parts[at].copy == CopyState::Done);
            let has_news =
                confirms && self.flows.values().any(|flow| !flow.is_broken && flow.parts[at].stored != wish(flow));
            if is_full || has_news || part.promised_us == 0 || self.is_leaving() && !part.is_sealed {
                let link = |flow: &Flow| LinkProgress {
                    link: TableId(flow.link),
                    position: wish(flow).0,
                    is_copied: wish(flow).1,
                };
                // The first round raises nothing. So it shows what the partition had, even if it is repeated.
                let promise_us = part.found_us.map_or(0, |_| promise_us.max(part.promised_us + 1));
                let links = self.flows.values().map(link).collect();
                rounds.push((at as u16, Round { generation: self.generation, links, promise_us, floor_us, closes }));
            }
        }
        rounds
    }

    /// `seals` says that this region was leaving when the round began.
    pub fn on_rounded(&mut self, partition: u16, (round, seals): (&Round, bool), rounded: &Rounded, now_ms: u64) {
        let at = usize::from(partition);
        let Rounded { found, state, has_locks } = rounded;
        let part = &mut self.parts[at];
        if found.generation != self.generation {
            return self.restart = Some("a partition knows events that the catalog has lost");
        }
        if found.promised_us < part.promised_us {
            return self.restart = Some("a partition has gone back to older disks");
        }
        let is_first = part.found_us.is_none();
        part.found_us.get_or_insert(found.promised_us);
        part.noted = found.noted;
        part.marked = state.head.last;
        self.logged_us = self.logged_us.max(state.head.clock_us);
        part.promised_us = found.promised_us.max(round.promise_us);
        part.is_sealed = seals && round.promise_us > 0 && !(round.closes && *has_locks);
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

    /// Takes what a round could promise now. Promises from a clock that was ahead would keep all new origins ahead.
    /// A new generation drops these promises, and its copies bring back the items that have expired too early.
    pub fn on_clock(&mut self, promise_us: u64) {
        if promise_us > 0 && self.parts.iter().any(|part| part.promised_us > promise_us + CORRECTION_US) {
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

    fn promised_us(&self) -> u64 {
        self.parts.iter().map(|part| part.promised_us).min().unwrap_or(0)
    }

    /// A link reports a promise once it has copied, and has sent the entries from before that promise (rule 5).
    pub fn review(&mut self) {
        let promised_us = self.promised_us();
        for flow in self.flows.values_mut().filter(|flow| !flow.is_broken) {
            assert_eq!(flow.parts.len(), self.parts.len());
            for sent in &mut flow.parts {
                if let Some(end) = sent.next_end.take_if(|end| sent.position >= end.position) {
                    sent.complete_us = Some(end.us);
                }
            }
            if flow.pending.is_none() && promised_us > flow.delivered_us {
                let positions = self.parts.iter().map(|part| part.marked).collect();
                let is_sealed = self.parts.iter().all(|part| part.is_sealed);
                flow.pending = Some(PendingReport { promised_us, positions, is_sealed });
            }
            let has_copied = flow.has_copied();
            let has = |marks: &[u64]| flow.parts.iter().zip(marks).all(|(sent, mark)| sent.position >= *mark);
            if let Some(report) = flow.pending.take_if(|report| has_copied && has(&report.positions)) {
                assert!(report.promised_us > flow.delivered_us, "a link's reports rise");
                flow.delivered_us = report.promised_us;
                flow.is_drained = report.is_sealed;
            }
        }
    }

    /// What this region has to decide now, with the reason.
    pub fn event(&self) -> Option<(Event, &'static str)> {
        let (generation, flows) = (self.generation.hash, || self.flows.values());
        let held_us = flows().filter_map(|flow| flow.held_us).max().unwrap_or(0);
        let restart = match self.restart {
            _ if self.table.global.stage() == Stage::Left => {
                return flows().all(|flow| flow.is_released).then_some((Event::Released, "this region has left"));
            }
            None if self.parts.iter().any(|part| part.found_us.is_some_and(|us| us < held_us)) => {
                Some("another region holds a report that this one has forgotten")
            }
            None if flows().any(|flow| flow.is_broken && flow.is_agreed) => {
                Some("a log has dropped writes that another region lacks")
            }
            restart => restart,
        };
        let is_drained = self.is_leaving() && flows().all(|flow| flow.is_drained);
        let drained =
            is_drained.then_some((Event::Drained(generation), "the other regions have all writes of this one"));
        restart.map(|why| (Event::Restart(Some(generation)), why)).or(drained)
    }

    /// What a greeting says about the table. `None` if the region is no member.
    pub fn shared_with(&self, region: &str, round_ms: u64) -> Option<Shared> {
        let Surveyed { name, global, template, setting_times, view, .. } = &self.table;
        let flow = self.flows.get(region)?;
        let progress = Progress {
            generation: self.generation.hash,
            promised_us: flow.held_us.map_or(0, |_| self.promised_us()),
            delivered_us: self.flows.iter().map(|(to, flow)| (to.clone(), flow.delivered_us)).collect(),
            greetings: flow.greetings,
            watermark: Some(Watermark { us: flow.complete_us().filter(|_| self.restart.is_none()), round_ms }),
        };
        Some(Shared {
            name: name.clone(),
            membership: global.membership.clone(),
            is_filled: global.is_filled,
            settings: (global.settings_us, template.clone()),
            setting_times: setting_times.clone(),
            view: *view,
            progress,
        })
    }

    /// Takes a region's reply. `None` says that the link has failed.
    pub fn on_found(&mut self, region: &str, found: Option<Found>) -> Option<Event> {
        let (global, flow) = (&self.table.global, self.flows.get_mut(region)?);
        (flow.is_agreed, flow.refusal) = (false, None);
        let member = global.membership.members[region];
        let (why, is_stranger) = match found? {
            Found::Failure(why) => {
                flow.refusal = Some(why);
                return None;
            }
            Found::Nothing => (format!("{region} has no such table, and this region can't fill one"), false),
            Found::Stranger(why) => (why, true),
            Found::Member(theirs, held) => {
                flow.is_agreed = theirs.generation() == self.generation;
                flow.is_released = theirs.members.get(&global.region) >= global.membership.members.get(&global.region);
                if flow.is_agreed {
                    let held = if held.generation == self.generation.hash { held } else { Progress::default() };
                    flow.held_us.get_or_insert(held.promised_us);
                    if held.greetings < flow.greetings {
                        self.restart = Some("another region has forgotten what this one has sent");
                    }
                    flow.greetings = flow.greetings.max(held.greetings);
                }
                let (event, mut heard) = (Event::Hear(region.to_owned(), theirs), global.clone());
                heard.apply(&event, 0);
                return (heard != *global).then_some(event);
            }
        };
        (flow.is_released, flow.refusal) = (true, Some(why.clone()));
        match member.stage {
            Stage::Joining if is_stranger => Some(Event::Gone(region.to_owned(), member.life, Some(why))),
            Stage::Deleting | Stage::Detaching => Some(Event::Gone(region.to_owned(), member.life, None)),
            _ => None,
        }
    }

    /// Without the last comparison.
    pub fn report(&self, region: &str, cluster_ms: u64, now_ms: u64) -> Option<FlowReport> {
        let flow = self.flows.get(region)?;
        let (table, id) = self.name();
        let ahead_ms = (self.logged_us / 1000).saturating_sub(cluster_ms);
        let known = || flow.parts.iter().zip(&self.parts).filter(|(_, part)| part.found_us.is_some());
        // A partition that has not answered may have any of the inherited entries, and a copy may replace dropped ones.
        let inherited = flow.inherited.filter(|_| known().count() < self.parts.len() || flow.replaces_dropped());
        let oldest = known().filter_map(|(sent, _)| sent.since).chain(inherited).min();
        let copied = flow.parts.iter().filter(|sent| sent.copy == CopyState::Done).count();
        let state = match () {
            () if self.is_leaving() => FlowState::Leaving,
            () if flow.is_broken => FlowState::Overflowed,
            () if copied == flow.parts.len() => FlowState::Sending,
            () if self.table.awaits_acceptance => FlowState::AwaitsAcceptance,
            () => FlowState::Copying,
        };
        Some(FlowReport {
            table,
            id,
            state,
            problem: flow.refusal.clone().or_else(|| flow.problem.clone()),
            lag_ms: oldest.map_or(0, |since| since.age_ms(now_ms)),
            ahead_ms: if ahead_ms > SKEW_MAX_MS { ahead_ms } else { 0 },
            backlog: known().map(|(sent, part)| part.last.saturating_sub(sent.position)).sum(),
            has_gap: flow.is_broken || flow.replaces_dropped(),
            copied_percent: (100 * copied / flow.parts.len()) as u8,
            copied_items: flow.copied_items,
            checking: flow.checking,
            check: None,
        })
    }
}
