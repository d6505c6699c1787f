//! The regions of a table. Each region stores them in the table's definition, and merges what the others report. So no
//! region is a master (REGIONS.md, rules 5, "Generations", and 6, "Events").
//!
//! A [`Membership`] only grows, so all regions reach the same one in any order of messages. This module decides no
//! consequences for the table itself: `split` does.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::{TableId, region::Generation};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The most regions of a table, and of a cluster with its links.
pub const REGIONS_MAX: usize = 5;

/// Refuses a text that can't name a region.
///
/// # Errors
/// What a name has to look like.
pub fn check_region_name(name: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if name == "local" {
        return Err("`local` stands for whichever cluster answers, so a region needs another name".to_owned());
    }
    if !is_plain || !(1..=32).contains(&name.len()) || name.trim_matches('-') != name {
        return Err("a region's name has 1 to 32 small letters, digits and inner hyphens, such as eu-west-1".to_owned());
    }
    Ok(())
}

/// How far a region is in one of its incarnations. It never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    /// It waits for the copies of the others.
    Joining,
    /// It has had them.
    Open,
    /// It closes its table, sends its last writes, and deletes the table.
    Deleting,
    /// It sends the writes so far, and keeps a separate table.
    Detaching,
    /// It is no member any more.
    Left,
}

/// A region's part in a table. Of two, the higher one is newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// How often it has joined.
    #[serde(rename = "life")]
    pub incarnation: u32,
    /// How far it is.
    pub stage: Stage,
}

/// What all regions of a table come to agree on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Membership {
    /// A random number. It tells the table from others of its name.
    pub id: u64,
    /// By name, with the regions that have left.
    pub members: BTreeMap<String, Member>,
    /// A random number for each time that a region has asked for new copies.
    pub restarts: BTreeSet<u64>,
}

/// The part of a definition about regions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Global {
    /// This region's name.
    pub region: String,
    /// The table's regions, as far as this one knows them.
    pub membership: Membership,
    /// Whether this region has had the copies of all others. Until then clients can't use the table.
    pub is_filled: bool,
    /// Set once this region has sent its last writes, or no region takes them any more: how it leaves.
    pub drained: Option<Stage>,
    /// [`Backend::losses`](crate::Backend::losses) at this region's last restart.
    pub losses: u64,
    /// When the indexes, the TTL or the billing last changed, in any region.
    pub settings_us: u64,
    /// Whether a `Disassociate` is refused here. Deletion protection is another setting.
    #[serde(rename = "is_protected")]
    pub disassociation_protection_enabled: bool,
    /// How often an administrator has asked for a comparison.
    pub checks: u64,
    /// The regions that could not be added, each with the reason.
    pub failures: BTreeMap<String, String>,
    /// The settings that a client has given for other regions. They have no effect.
    pub overrides: BTreeMap<String, serde_json::Map<String, serde_json::Value>>,
}

/// Something that changes a table's regions. Each may be repeated, and may arrive late.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// All regions copy their items to each other, unless the generation with this hash has ended anyway.
    Restart(Option<u64>),
    /// The named region has reported this membership.
    #[serde(rename = "Hear")]
    MergeMembership(String, Membership),
    /// The named region is no member any more. It is not asked.
    Remove(String),
    /// The named region has no such table, and was to leave in this incarnation or has never opened. With a reason, it
    /// can't join.
    Gone(String, u32, Option<String>),
    /// The others have all writes of this region, and its copies under the generation with this hash.
    Drained(u64),
    /// The others know that this region has left.
    Released,
    /// An administrator wants the regions compared.
    Check,
    /// This region's disks have gone back too far in this incarnation.
    OldDisks(u32),
}

impl Event {
    /// What the audit log says.
    pub fn summary(&self) -> String {
        match self {
            Event::Restart(_) => "copy again".to_owned(),
            Event::MergeMembership(region, _) => format!("take the regions from {region}"),
            Event::Remove(region) | Event::Gone(region, ..) => format!("remove {region}"),
            Event::Drained(_) | Event::Released => "leave".to_owned(),
            Event::Check => "check".to_owned(),
            Event::OldDisks(_) => "close because of old disks".to_owned(),
        }
    }
}

impl Membership {
    /// Grows with each region that joins, leaves or restarts.
    pub fn generation(&self) -> Generation {
        // Each join and each departure of a region raises its count.
        let events = |member: &Member| 2 * u64::from(member.incarnation) + u64::from(member.stage == Stage::Left);
        let incarnations = Vec::from_iter(self.members.iter().map(|(name, member)| (name, events(member))));
        let text = serde_json::to_vec(&(self.id, &incarnations, &self.restarts)).expect("lists are JSON");
        let size = incarnations.iter().map(|(_, events)| events).sum::<u64>() + self.restarts.len() as u64;
        Generation { size, hash: xxh3_64(&text) }
    }

    /// The regions that have not left.
    pub fn present(&self) -> impl Iterator<Item = (&str, Member)> {
        let present = self.members.iter().filter(|(_, member)| member.stage != Stage::Left);
        present.map(|(name, member)| (name.as_str(), *member))
    }

    /// The stage of a region. One that never joined counts as one that has left.
    pub fn stage_of(&self, region: &str) -> Stage {
        self.members.get(region).map_or(Stage::Left, |member| member.stage)
    }

    /// How often a region has joined.
    pub fn incarnation_of(&self, region: &str) -> u32 {
        self.members.get(region).map_or(0, |member| member.incarnation)
    }

    /// Moves a region on, unless it is further.
    pub fn advance(&mut self, region: &str, stage: Stage) {
        if let Some(member) = self.members.get_mut(region) {
            member.stage = member.stage.max(stage);
        }
    }

    /// Begins a region's next incarnation.
    pub fn join(&mut self, region: &str, stage: Stage) {
        let incarnation = self.incarnation_of(region).saturating_add(1);
        self.members.insert(region.to_owned(), Member { incarnation, stage });
    }
}

impl Member {
    /// The cursor of the link to this region.
    pub fn link(self, region: &str) -> TableId {
        TableId::of_link(xxh3_64(format!("{region}/{}", self.incarnation).as_bytes()))
    }
}

impl Global {
    /// That of a table which has had no other regions so far.
    pub fn first(region: &str, id: u64, losses: u64) -> Global {
        let mut membership = Membership { id, members: BTreeMap::new(), restarts: BTreeSet::new() };
        membership.join(region, Stage::Open);
        Global { is_filled: true, ..Global::empty(region, membership, losses) }
    }

    /// That of a table which the other regions have still to fill.
    pub fn empty(region: &str, membership: Membership, losses: u64) -> Global {
        Global {
            region: region.to_owned(),
            membership,
            is_filled: false,
            drained: None,
            losses,
            settings_us: 0,
            disassociation_protection_enabled: true,
            checks: 0,
            failures: BTreeMap::new(),
            overrides: BTreeMap::new(),
        }
    }

    /// This region's part.
    pub fn own(&self) -> Member {
        self.membership.members[&self.region]
    }

    /// This region's stage.
    pub fn stage(&self) -> Stage {
        self.membership.stage_of(&self.region)
    }

    /// The other regions that have not left.
    pub fn others(&self) -> impl Iterator<Item = (&str, Member)> {
        self.membership.present().filter(|(name, _)| *name != self.region)
    }

    /// Whether there is no other region.
    pub fn is_alone(&self) -> bool {
        self.others().next().is_none()
    }

    /// Whether this region has closed the table, and will delete it.
    pub fn is_deleting(&self) -> bool {
        self.drained.unwrap_or(self.stage()) == Stage::Deleting
    }

    /// Whether clients can use the table in this region.
    pub fn is_open(&self) -> bool {
        self.is_filled && !self.is_deleting()
    }

    /// Whether this region takes reports from a region that has this membership. It takes none from one that has left.
    pub fn listens_to(&self, region: &str, theirs: &Membership) -> bool {
        if theirs.id != self.membership.id {
            return false;
        }
        let Some(claimed) = theirs.members.get(region) else { return false };
        self.membership.members.get(region).is_none_or(|known| *known < Member { stage: Stage::Left, ..*claimed })
    }

    /// Whether this region has gone back to before a join. A new member opens only after the copies of all others, so
    /// each of them has known it.
    pub fn has_forgotten_member(&self, region: &str, theirs: &Membership) -> bool {
        let incarnation = |name: &str| self.membership.members.get(name).map(|member| member.incarnation);
        let lists_this_region =
            theirs.present().any(|(name, member)| name == self.region && Some(member.incarnation) == incarnation(name));
        let has_unknown_member = theirs
            .present()
            .any(|(name, member)| member.stage == Stage::Open && Some(member.incarnation) > incarnation(name));
        self.listens_to(region, theirs) && lists_this_region && has_unknown_member
    }

    /// Merges the membership that another region has reported.
    fn merge(&mut self, region: &str, theirs: &Membership) {
        let incarnation =
            |membership: &Membership| membership.members.get(&self.region).map(|member| member.incarnation);
        if !self.listens_to(region, theirs) {
            return;
        }
        // Being removed does not undo a deletion, as long as the other region keeps the table.
        let own = self.own();
        let is_removed = theirs.members.get(&self.region) >= Some(&Member { stage: Stage::Left, ..own });
        if is_removed && own.stage == Stage::Deleting && theirs.stage_of(region) == Stage::Open {
            self.drained = Some(Stage::Deleting);
        }
        // This region was removed and added again, and has missed the deletions in between.
        if incarnation(theirs) > incarnation(&self.membership) {
            self.membership.advance(&self.region, Stage::Left);
            return;
        }

        for (name, member) in &theirs.members {
            let known = self.membership.members.entry(name.clone()).or_insert(*member);
            *known = (*known).max(*member);
        }
        self.membership.restarts.extend(&theirs.restarts);
    }

    /// Applies an event to the membership. `random` names a restart.
    pub fn apply(&mut self, event: &Event, random: u64) {
        let generation = self.membership.generation().hash;
        let stage = self.stage();
        match event {
            Event::Restart(expected) if expected.is_none_or(|expected| expected == generation) => {
                self.membership.restarts.insert(random);
            }
            Event::MergeMembership(region, theirs) => self.merge(region, theirs),
            Event::Remove(region) if *region != self.region => {
                self.membership.advance(region, Stage::Left);
                self.failures.remove(region);
                // The deletion was meant for one of several copies, and this is the last one now.
                if self.is_deleting() && self.is_alone() {
                    self.drained = Some(Stage::Detaching);
                    self.membership.advance(&self.region, Stage::Left);
                }
            }
            Event::Gone(region, incarnation, why) => {
                let is_same_attempt = |member: &Member| {
                    member.incarnation == *incarnation && !matches!(member.stage, Stage::Open | Stage::Left)
                };
                if self.membership.members.get(region).is_some_and(is_same_attempt) {
                    self.membership.advance(region, Stage::Left);
                    if let Some(why) = why {
                        self.failures.insert(region.clone(), why.clone());
                    }
                }
            }
            Event::Drained(expected)
                if *expected == generation && matches!(stage, Stage::Deleting | Stage::Detaching) =>
            {
                self.drained = Some(stage);
                self.membership.advance(&self.region, Stage::Left);
            }
            Event::Released if stage == Stage::Left => self.part_with_all(),
            Event::Check => self.checks += 1,
            Event::Restart(_) | Event::Remove(_) | Event::Drained(_) | Event::Released | Event::OldDisks(_) => {}
        }
    }

    /// Makes this a table of its own. Its generation rises, which opens closed partitions.
    pub fn separate(&mut self, id: u64) {
        self.part_with_all();
        self.membership.join(&self.region, Stage::Open);
        self.membership.id = id;
        self.drained = None;
        assert!(self.is_alone() && !self.is_deleting(), "a separate table has no other region, and stays");
    }

    fn part_with_all(&mut self) {
        for member in self.membership.members.values_mut() {
            member.stage = Stage::Left;
        }
    }
}
