//! What the replicator tells the other regions and its own cluster about one table, and what it makes of the replies.

use super::followed::Followed;
use crate::regions::{
    Event, Stage, Watermark,
    calls::{Found, Shared, Surveyed},
    records::{FlowReport, FlowState, Progress, SKEW_MAX_MS},
};

impl Followed {
    /// What a heartbeat says about the table. `None` if the region is no member.
    pub fn shared_with(&self, region: &str, round_ms: u64) -> Option<Shared> {
        let Surveyed { name, global, template, setting_times, view, wants_encryption, .. } = &self.table;
        let flow = self.flows.get(region)?;
        let mut low_watermarks = self.low_watermarks.clone();
        low_watermarks.raise(&global.region, global.own(), self.disk_age.stored_us());
        let progress = Progress {
            generation: self.generation.hash,
            closed_us: flow.held_us.map_or(0, |_| self.closed_us()),
            delivered_us: self.flows.iter().map(|(to, flow)| (to.clone(), flow.delivered_us)).collect(),
            heartbeats: flow.heartbeats,
            watermark: Some(Watermark { us: flow.complete_us().filter(|_| self.restart.is_none()), round_ms }),
            copied_percent: Some(flow.copied_percent()),
            is_partial: !global.is_filled,
            low_watermarks,
        };
        Some(Shared {
            name: name.clone(),
            membership: global.membership.clone(),
            is_filled: global.is_filled,
            settings: (global.settings_us, template.clone()),
            setting_times: Some(setting_times.clone()),
            view: *view,
            wants_encryption: *wants_encryption,
            progress,
        })
    }

    /// Takes a region's reply. `None` says that the link has failed.
    pub fn on_found(&mut self, region: &str, found: Option<Found>) -> Option<Event> {
        if let Some(Found::Member(_, held)) = &found {
            self.hear_low_watermarks(&held.low_watermarks);
        }
        let global = &self.table.global;
        let flow = self.flows.get_mut(region)?;
        flow.is_agreed = false;
        flow.confirms_leaving = false;
        flow.is_split = matches!(found, Some(Found::Stranger(_)));
        flow.refusal = None;
        let member = global.membership.members[region];
        let (why, is_stranger) = match found? {
            Found::Failure(why) => {
                flow.refusal = Some(why);
                return None;
            }
            Found::Nothing => (
                format!(
                    "{region} has no such table, and this region can't fill one: unless a third region does, remove \
                     {region} by force"
                ),
                false,
            ),
            Found::Stranger(why) => (why, true),
            Found::Member(theirs, held) => {
                flow.has_replied = true;
                flow.is_agreed = theirs.generation() == self.generation;
                flow.is_released = theirs.members.get(&global.region) >= global.membership.members.get(&global.region);
                if flow.is_agreed {
                    flow.confirms_leaving = theirs.stage_of(&global.region) > Stage::Open;
                    let held = if held.generation == self.generation.hash { held } else { Progress::default() };
                    flow.held_us.get_or_insert(held.closed_us);
                    if held.heartbeats < flow.heartbeats {
                        self.restart = Some("another region has forgotten what this one has sent");
                    }
                    flow.heartbeats = flow.heartbeats.max(held.heartbeats);
                }
                let event = Event::Hear(region.to_owned(), theirs);
                let mut heard = global.clone();
                heard.apply(&event, 0);
                return (heard != *global).then_some(event);
            }
        };
        flow.is_released = true;
        flow.refusal = Some(why.clone());
        match member.stage {
            Stage::Joining if is_stranger => Some(Event::Gone(region.to_owned(), member.incarnation, Some(why))),
            Stage::Deleting | Stage::Detaching => Some(Event::Gone(region.to_owned(), member.incarnation, None)),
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
        let state = match () {
            () if self.is_leaving() => FlowState::Leaving,
            () if flow.is_broken => FlowState::Overflowed,
            () if flow.has_copied() => FlowState::Sending,
            () if self.table.awaits_acceptance => FlowState::AwaitsAcceptance,
            () => FlowState::Copying,
        };
        Some(FlowReport {
            table,
            id,
            state,
            problem: flow.refusal.clone().or_else(|| flow.problem.clone()),
            is_split: flow.is_split,
            lag_ms: oldest.map_or(0, |since| since.age_ms(now_ms)),
            ahead_ms: if ahead_ms > SKEW_MAX_MS { ahead_ms } else { 0 },
            backlog: known().map(|(sent, part)| part.last.saturating_sub(sent.position)).sum(),
            has_gap: flow.is_broken || flow.replaces_dropped(),
            copied_percent: flow.copied_percent(),
            copied_items: flow.copied_items,
            checking: flow.checking,
            check: None,
        })
    }
}
