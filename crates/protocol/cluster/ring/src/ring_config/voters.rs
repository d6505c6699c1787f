//! Which members vote on the register (docs/internals/RING.md, "Voters").
//!
//! With three zones or more, no zone has half of the voters. So the other zones are a majority when one is lost.
//!
//! This module has only the rule. The voters of a version are those that its [`Value`](crate::register::Value) names.

use std::collections::BTreeMap;

use super::RingConfig;
use crate::{id::NodeId, register::Voter, ring::Member};

/// With fewer zones, no choice of voters survives the loss of each zone.
pub const ZONES_MIN: usize = 3;

/// The members that should not vote. Only a zone with half of the members or more has any: it keeps one voter fewer
/// than all other zones have together. Its members with the first names vote.
pub fn non_voters(members: &[Member]) -> Vec<NodeId> {
    let mut zones: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in members {
        zones.entry(&member.zone).or_default().push(member);
    }
    if zones.len() < ZONES_MIN {
        return Vec::new();
    }

    let mut largest = zones.into_values().max_by_key(Vec::len).expect("there are zones");
    let in_other_zones = members.len() - largest.len();
    largest.sort_by_key(|member| (&member.name, member.id));
    largest.iter().skip(in_other_zones - 1).map(|member| member.id).collect()
}

impl RingConfig {
    /// The disks of all members of the settled ring, sorted.
    pub fn member_disks(&self) -> Vec<Voter> {
        self.ring.members().iter().filter_map(|member| self.disk_of(member.id)).collect()
    }

    /// The disks of the members that should vote on the next version, sorted.
    pub fn balanced_voters(&self) -> Vec<Voter> {
        let non_voters = non_voters(self.ring.members());
        let mut voters = self.member_disks();
        voters.retain(|voter| !non_voters.contains(&voter.id));
        voters
    }
}
