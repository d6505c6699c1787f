//! Checks the voters of the register: with three zones or more, no zone has half of them.
//!
//! The first value and a recovered one may break that rule. A cluster has settled only when it keeps the rule, and no
//! change of such a value breaks it again.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{Ring, register::Value};

use crate::{
    coverage::cover,
    world::{Kernel, index_of},
};

/// The voters of one version.
pub struct Voters {
    version: u64,
    /// The nodes that vote.
    pub nodes: Vec<u8>,
    /// A zone that has half of them or more, although the ring has three zones.
    pub ruling_zone: Option<String>,
}

impl Voters {
    pub fn of_first(ring: &Ring) -> Self {
        Self::new(1, ring, ring.members().iter().map(|member| index_of(member.id)).collect())
    }

    fn new(version: u64, ring: &Ring, nodes: Vec<u8>) -> Self {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in ring.members() {
            *votes.entry(&member.zone).or_default() += usize::from(nodes.contains(&index_of(member.id)));
        }
        let ruling = votes.iter().find(|(_, votes)| has_three_zones(ring) && 2 * **votes >= nodes.len());
        Self { version, ruling_zone: ruling.map(|(zone, _)| (*zone).to_owned()), nodes }
    }
}

pub fn has_three_zones(ring: &Ring) -> bool {
    BTreeSet::from_iter(ring.members().iter().map(|member| &member.zone)).len() >= 3
}

/// Checks and records the voters of a value that a node has adopted. `ring` is the one in it.
pub fn check_voters(kernel: &mut Kernel, value: &Value, ring: &Ring) {
    let version = value.version();
    if version <= kernel.voters.version {
        return;
    }
    let voters = Voters::new(version, ring, value.voters().iter().map(|voter| index_of(voter.id)).collect());
    if voters.nodes.len() < ring.members().len() {
        cover!("ring.non_voter");
    }
    let follows_balanced = version == kernel.voters.version + 1 && kernel.voters.ruling_zone.is_none();
    if let Some(zone) = voters.ruling_zone.as_ref().filter(|_| follows_balanced) {
        kernel.report_violation("voters", format!("version {version} gives {zone} half of the voters"));
    }
    kernel.voters = voters;
}
