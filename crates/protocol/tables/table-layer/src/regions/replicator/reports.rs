//! What the replicator tells the other regions and its own cluster about one table, and what it makes of the replies.

use super::{followed::Followed, reasons};
use crate::regions::{
    Event, Membership, Stage, Watermark,
    calls::{DatedTemplate, Found, Shared, Surveyed},
    records::{FlowReport, FlowState, Progress, SKEW_MAX_MS},
};

impl Followed {
    /// What a heartbeat says about the table. `None` if the region is no member.
    pub fn shared_with(&self, region: &str, round_ms: u64) -> Option<Shared> {
        let Surveyed { name, global, template, setting_times, view, wants_encryption, .. } = &self.table;
        let flow = self.flows.get(region)?;
        let mut low_watermarks = self.low_watermarks.clone();
        low_watermarks.raise(&global.region, global.own(), self.disk_age.stored_us());
        // The positions of a region that has to restart prove nothing.
        let complete_us = if self.restart.is_some() { None } else { flow.complete_us() };
        let progress = Progress {
            generation: self.generation.hash,
            // The closed timestamp waits for the one that the other region holds, which shows whether disks have gone
            // back.
            closed_us: if flow.held_us.is_some() { self.closed_us() } else { 0 },
            delivered_us: self.flows.iter().map(|(to, flow)| (to.clone(), flow.delivered_us)).collect(),
            heartbeats: flow.heartbeats,
            watermark: Some(Watermark { us: complete_us, round_ms }),
            copied_percent: Some(flow.copied_percent()),
            is_partial: !global.is_filled,
            low_watermarks,
        };
        Some(Shared {
            name: name.clone(),
            membership: global.membership.clone(),
            is_filled: global.is_filled,
            settings: DatedTemplate { time_us: global.settings_us, template: template.clone() },
            setting_times: Some(setting_times.clone()),
            view: *view,
            wants_encryption: *wants_encryption,
            progress,
        })
    }

    /// Takes a region's reply, or `None` if the link has failed. Returns the event that this region has to store.
    pub fn on_found(&mut self, region: &str, found: Option<Found>) -> Option<Event> {
        if let Some(Found::Member(_, held)) = &found {
            self.merge_low_watermarks(&held.low_watermarks);
        }
        let flow = self.flows.get_mut(region)?;
        flow.is_agreed = false;
        flow.confirms_leaving = false;
        flow.is_split = matches!(found, Some(Found::SeparateTable(_)));
        flow.refusal = None;
        match found? {
            Found::Member(theirs, held) => self.on_member(region, theirs, held),
            Found::SeparateTable(why) => self.on_table_missing(region, why),
            Found::Nothing => {
                let why = format!(
                    "{region} has no such table, and this region can't fill one: unless a third region does, remove \
                     {region} by force"
                );
                self.on_table_missing(region, why)
            }
            Found::Failure(why) => {
                flow.refusal = Some(why);
                None
            }
        }
    }

    /// The region has the table with this membership, and held this report of ours.
    fn on_member(&mut self, region: &str, theirs: Membership, held: Progress) -> Option<Event> {
        let global = &self.table.global;
        let flow = self.flows.get_mut(region)?;
        flow.has_replied = true;
        flow.is_agreed = theirs.generation() == self.generation;
        flow.is_released = theirs.members.get(&global.region) >= global.membership.members.get(&global.region);
        if flow.is_agreed {
            flow.confirms_leaving = theirs.stage_of(&global.region) > Stage::Open;
            let held = if held.generation == self.generation.hash { held } else { Progress::default() };
            flow.held_us.get_or_insert(held.closed_us);
            if held.heartbeats < flow.heartbeats {
                self.restart = Some(reasons::WRITES_FORGOTTEN);
            }
            flow.heartbeats = flow.heartbeats.max(held.heartbeats);
        }

        // The event costs a write to the catalog, so it is stored only if it changes something.
        let event = Event::MergeMembership(region.to_owned(), theirs);
        let mut merged = global.clone();
        merged.apply(&event, 0);
        (merged != *global).then_some(event)
    }

    /// The region has no table of this name, or a separate one.
    fn on_table_missing(&mut self, region: &str, why: String) -> Option<Event> {
        let flow = self.flows.get_mut(region)?;
        flow.is_released = true;
        flow.refusal = Some(why.clone());
        let member = self.table.global.membership.members[region];
        match member.stage {
            Stage::Joining if flow.is_split => Some(Event::Gone(region.to_owned(), member.incarnation, Some(why))),
            Stage::Deleting | Stage::Detaching => Some(Event::Gone(region.to_owned(), member.incarnation, None)),
            Stage::Joining | Stage::Open | Stage::Left => None,
        }
    }

    /// What the link to a region does for the table. The caller adds the last comparison.
    pub fn report(&self, region: &str, cluster_ms: u64, now_ms: u64) -> Option<FlowReport> {
        let flow = self.flows.get(region)?;
        let (table, id) = self.name();
        let ahead_ms = (self.logged_us / 1000).saturating_sub(cluster_ms);
        let known = || flow.partitions.iter().zip(&self.partitions).filter(|(_, state)| state.found_us.is_some());
        // A partition that has not answered may have any of the inherited entries, and a copy may replace dropped ones.
        let may_have_inherited = known().count() < self.partitions.len() || flow.replaces_dropped();
        let inherited = if may_have_inherited { flow.inherited } else { None };
        let oldest = known().filter_map(|(sent, _)| sent.since).chain(inherited).min();
        let state = if self.is_leaving() {
            FlowState::Leaving
        } else if flow.is_broken {
            FlowState::Overflowed
        } else if flow.has_copied() {
            FlowState::Sending
        } else if self.table.awaits_acceptance {
            FlowState::AwaitsAcceptance
        } else {
            FlowState::Copying
        };
        Some(FlowReport {
            table,
            id,
            state,
            problem: flow.refusal.clone().or_else(|| flow.problem.clone()),
            is_split: flow.is_split,
            lag_ms: oldest.map_or(0, |since| since.age_ms(now_ms)),
            ahead_ms: if ahead_ms > SKEW_MAX_MS { ahead_ms } else { 0 },
            backlog: known().map(|(sent, state)| state.last.saturating_sub(sent.position)).sum(),
            has_gap: flow.is_broken || flow.replaces_dropped(),
            copied_percent: flow.copied_percent(),
            copied_items: flow.copied_items,
            checking: flow.checking,
            check: None,
        })
    }
}
