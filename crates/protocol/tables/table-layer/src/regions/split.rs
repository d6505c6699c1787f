//! A *split* table has had other regions, and can't show that it is current (REGIONS.md, rule 10, "Splits"). It is a
//! separate table with a new membership, so it neither sends nor receives. Only a person ends that: the table rejoins,
//! or is kept as it is.
//!
//! This module also decides what becomes of a table whose region leaves, or whose last other region does.

use serde::{Deserialize, Serialize};

use super::{Event, Global, Stage};
use crate::{
    Backend,
    definition::Definition,
    streams::{View, approximate_now_ms},
};

/// Why a table has split.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SplitCause {
    /// Another region has removed this one. The table serves.
    Removed,
    /// It was restored, or created again. The table serves.
    Restored,
    /// Its disks may have items whose deletions the other regions have forgotten. The table is closed.
    OldDisks,
    /// No region is left that could complete its copy. The table is closed.
    Partial,
}

/// The state of a split table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// Why.
    pub cause: SplitCause,
    /// Since when, by this region's clock.
    pub since_ms: u64,
    /// All regions that it has had, with this one.
    pub regions: Vec<String>,
    /// That of the stream which a rejoin has ended.
    pub view: Option<View>,
}

/// The items that a table had before it rejoined. They stay until a person has saved what differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerCopy {
    /// The number in their [`TableId`](dynamo_item::TableId).
    pub id: u64,
    /// See [`Split::cause`].
    pub cause: SplitCause,
    /// See [`Split::since_ms`].
    pub since_ms: u64,
}

/// What only this region knows about its replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaState {
    /// It counts only once the table has a [`Global`]. Until then the cluster is none of its regions.
    pub split: Option<Split>,
    /// The oldest first.
    pub former: Vec<FormerCopy>,
    /// Whether another region has asked for its deletion, and no client of this one.
    pub is_dismissed: bool,
    /// Whether the other regions have created it again, without the settings that belong to each region.
    pub is_rebuilt: bool,
}

impl ReplicaState {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Definition {
    /// Set while the table is split.
    pub fn split(&self) -> Option<&Split> {
        self.global.as_ref().filter(|global| global.is_alone()).and(self.extensions.replica.split.as_ref())
    }

    /// What a backup records: all regions of the table, or none if it has only this one.
    pub fn region_names(&self) -> Vec<String> {
        match self.global.as_ref().filter(|global| !global.is_alone()) {
            Some(global) => global.membership.present().map(|(region, _)| region.to_owned()).collect(),
            None => self.extensions.replica.split.iter().flat_map(|split| split.regions.clone()).collect(),
        }
    }

    /// Records that the table stands in for a global one with these regions, unless a person has decided its regions.
    pub fn note_restored(&mut self, regions: Vec<String>, now_ms: u64) {
        let split = &mut self.extensions.replica.split;
        if self.global.is_none() {
            *split = Some(Split { cause: SplitCause::Restored, since_ms: now_ms, regions, view: None });
        } else if let Some(split) = split
            && split.cause == SplitCause::Restored
        {
            // The restore's writes must not count as newer than those of the other regions.
            split.since_ms = now_ms;
        }
    }

    /// Whether [`Definition::split_restored`] is due in this region.
    pub fn is_restored_into(&self, region: &str) -> bool {
        self.global.is_none() && self.region_names().iter().any(|name| name == region)
    }

    /// Makes a restored table a split one, if it was restored into one of its regions. Its writes then get write
    /// timestamps.
    pub fn split_restored(&mut self, region: &str, backend: &dyn Backend) {
        if !self.is_restored_into(region) {
            return;
        }
        let mut global = Global::first(region, backend.random(), backend.losses());
        for other in self.region_names().iter().filter(|name| *name != region) {
            global.membership.join(other, Stage::Left);
        }
        self.global = Some(global);
    }

    /// Splits the table from its regions. A table that lacks a part of its copy stays closed, whatever the cause is.
    pub fn split_off(&mut self, cause: SplitCause, backend: &dyn Backend) {
        let global = self.global.as_mut().expect("only a table with regions splits");
        let cause = if global.is_filled { cause } else { SplitCause::Partial };
        let regions = global.membership.members.keys().cloned().collect();
        global.separate(backend.random());
        global.is_filled = matches!(cause, SplitCause::Removed | SplitCause::Restored);
        self.extensions.replica.is_dismissed = false;
        self.extensions.replica.split =
            Some(Split { cause, since_ms: approximate_now_ms(backend), regions, view: None });
        assert!(self.split().is_some(), "a separate table counts as split");
    }

    /// Changes the table's regions. [`Definition::settle_regions`] has to follow.
    pub fn apply_event(&mut self, event: &Event, backend: &dyn Backend) {
        let Some(global) = &mut self.global else { return };
        let before = global.own();
        // The low watermarks don't show old disks if all members that this region remembers have gone back with it, or
        // were emptied. A member that it has forgotten does.
        let has_gone_back =
            matches!(event, Event::MergeMembership(region, theirs) if global.has_forgotten_member(region, theirs));
        global.apply(event, backend.random());
        // A client of this region sets the stage directly. So an event that does so comes from another region.
        self.extensions.replica.is_dismissed |= before.stage <= Stage::Open && global.is_deleting();

        let has_old_disks = *event == Event::OldDisks(before.incarnation) && !global.is_alone();
        if (has_gone_back && global.is_filled) || has_old_disks {
            self.split_off(SplitCause::OldDisks, backend);
        } else if has_gone_back && self.extensions.replica.former.is_empty() {
            // Its copy so far may come from old disks. The other regions create it again.
            self.delete();
        }
    }

    fn delete(&mut self) {
        self.deleting = true;
        for stream in &mut self.streams {
            stream.disable();
        }
    }

    /// Ends what nothing holds up any more: this region's wait for copies, or its leaving.
    pub fn settle_regions(&mut self, backend: &dyn Backend) {
        let Some(global) = &mut self.global else { return };
        let replica = &mut self.extensions.replica;
        global.failures.retain(|region, _| global.membership.stage_of(region) == Stage::Left);
        global.overrides.retain(|region, _| global.membership.stage_of(region) != Stage::Left);

        // Regions that remove each other at the same time would delete all copies.
        let is_last = global.others().all(|(_, member)| member.stage == Stage::Deleting);
        if replica.is_dismissed && global.stage() == Stage::Deleting && is_last {
            self.split_off(SplitCause::Removed, backend);
            return;
        }

        let is_removed = global.stage() == Stage::Left && global.drained.is_none();
        if !is_removed && !global.is_alone() {
            return;
        }
        // The last other region has left, so no further copy will come.
        if global.stage() <= Stage::Open {
            global.membership.advance(&global.region, Stage::Open);
            if !global.is_filled && replica.split.is_none() {
                self.split_off(SplitCause::Partial, backend);
            }
            return;
        }

        // A table that has never opened has no writes of its own. Another region can't give up a former copy.
        let is_unwanted =
            (global.is_deleting() && !self.deletion_protection_enabled) || (is_removed && !global.is_filled);
        if is_unwanted && replica.former.is_empty() {
            self.delete();
        } else if is_removed || global.is_deleting() || !global.is_filled {
            self.split_off(SplitCause::Removed, backend);
        } else {
            // This region has detached itself, and keeps an ordinary table.
            global.separate(backend.random());
            replica.is_dismissed = false;
        }
    }
}
