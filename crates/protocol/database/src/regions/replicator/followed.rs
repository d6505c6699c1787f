//! What the replicator remembers about one table under one generation. A *flow* is one link's part in that.

use std::collections::BTreeMap;

use dynamo_item::{
    Key, TableId,
    log::Copying,
    region::{Generation, LinkProgress, Round, Rounded},
};

use crate::regions::{
    Event, Stage,
    calls::{Found, GlobalName, Shared, Surveyed},
    records::{FlowReport, FlowState, Peer, Progress},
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

#[derive(Default)]
pub(super) struct Flow {
    pub link: u64,
    pub parts: Vec<Sent>,
    /// Whether the other region has this generation.
    pub is_agreed: bool,
    /// Whether a log has lost entries that it needs.
    pub is_broken: bool,
    /// Why the other region has refused the last greeting, and why the last sending has failed.
    refusal: Option<String>,
    pub problem: Option<String>,
    pub retry_ms: u64,
    pub copied_items: u64,
    pub checking: Option<u64>,
    /// The promise that the other region held before this replicator made any.
    held_us: Option<u64>,
    /// The highest [`Progress::greetings`] that the other region has shown.
    greetings: u64,
    /// The next report: its time, the positions that it needs, and whether all of them are sealed.
    pending: Option<(u64, Vec<u64>, bool)>,
    pub delivered_us: u64,
    is_drained: bool,
    /// Whether the other region knows that this one has left.
    is_released: bool,
}

/// What the other region has of one partition.
#[derive(Clone, Default)]
pub(super) struct Sent {
    pub position: u64,
    /// Since when the next entry has waited.
    pub since_ms: Option<u64>,
    pub copy: CopyState,
    /// The cursor, as it was last seen.
    stored: (u64, bool),
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum CopyState {
    /// The next page has tombstones or items, behind this key.
    Due(bool, Option<Key>),
    Running,
    Done,
}

impl Default for CopyState {
    fn default() -> Self {
        CopyState::Due(false, None)
    }
}

impl Flow {
    /// Whether sending may succeed.
    pub fn is_ready(&self, now_ms: u64) -> bool {
        self.is_agreed && !self.is_broken && self.retry_ms <= now_ms
    }

    fn has_copied(&self) -> bool {
        self.parts.iter().all(|sent| sent.copy == CopyState::Done)
    }
}

impl Followed {
    pub fn new(table: Surveyed, partitions: u32, now_ms: u64) -> Self {
        let flow =
            |link: TableId| Flow { link: link.0, parts: vec![Sent::default(); partitions as usize], ..Flow::default() };
        let flows = table.global.others().map(|(region, its)| (region.to_owned(), flow(its.link(region)))).collect();
        let (generation, parts) = (table.global.membership.generation(), vec![Part::default(); partitions as usize]);
        Self {
            table,
            generation,
            parts,
            flows,
            began_ms: now_ms,
            restart: None,
            round_ms: now_ms,
            confirmed_ms: now_ms,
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
        let (at, Rounded { found, state, has_locks }) = (usize::from(partition), rounded);
        let part = &mut self.parts[at];
        if found.generation != self.generation {
            return self.restart = Some("a partition knows events that the catalog has lost");
        }
        if found.promised_us < part.promised_us {
            return self.restart = Some("a partition has gone back to older disks");
        }
        part.found_us.get_or_insert(found.promised_us);
        (part.noted, part.marked) = (found.noted, state.head.last);
        part.promised_us = found.promised_us.max(round.promise_us);
        part.is_sealed = seals && round.promise_us > 0 && !(round.closes && *has_locks);
        for flow in self.flows.values_mut() {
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
            sent.since_ms = (sent.position < part.last).then(|| sent.since_ms.unwrap_or(now_ms));
        }
    }

    fn promised_us(&self) -> u64 {
        self.parts.iter().map(|part| part.promised_us).min().unwrap_or(0)
    }

    /// A link reports a promise once it has copied, and has sent the entries from before that promise (rule 5).
    pub fn review(&mut self) {
        let (promised_us, parts) = (self.promised_us(), &self.parts);
        for flow in self.flows.values_mut().filter(|flow| !flow.is_broken) {
            if flow.pending.is_none() && promised_us > flow.delivered_us {
                let is_sealed = parts.iter().all(|part| part.is_sealed);
                flow.pending = Some((promised_us, parts.iter().map(|part| part.marked).collect(), is_sealed));
            }
            let has_copied = flow.has_copied();
            let has = |marks: &[u64]| flow.parts.iter().zip(marks).all(|(sent, mark)| sent.position >= *mark);
            if let Some((us, _, is_sealed)) = flow.pending.take_if(|(_, marks, _)| has_copied && has(marks)) {
                (flow.delivered_us, flow.is_drained) = (us, is_sealed);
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
    pub fn shared_with(&self, region: &str) -> Option<Shared> {
        let Surveyed { name, global, template, setting_times, view, .. } = &self.table;
        let flow = self.flows.get(region)?;
        let progress = Progress {
            generation: self.generation.hash,
            promised_us: flow.held_us.map_or(0, |_| self.promised_us()),
            delivered_us: self.flows.iter().map(|(to, flow)| (to.clone(), flow.delivered_us)).collect(),
            greetings: flow.greetings,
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
    pub fn report(&self, region: &str, now_ms: u64) -> Option<FlowReport> {
        let (flow, (table, id)) = (self.flows.get(region)?, self.name());
        let known = || flow.parts.iter().zip(&self.parts).filter(|(_, part)| part.found_us.is_some());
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
            lag_ms: known().filter_map(|(sent, _)| sent.since_ms).min().map_or(0, |ms| now_ms.saturating_sub(ms)),
            backlog: known().map(|(sent, part)| part.last.saturating_sub(sent.position)).sum(),
            copied_percent: (100 * copied / flow.parts.len()) as u8,
            copied_items: flow.copied_items,
            checking: flow.checking,
            check: None,
        })
    }
}
