//! The present step of a ring change, as each node computes it from the ring configuration: which partitions move, from
//! which nodes, to which (§4.9).

use std::collections::BTreeSet;

use dynamo_ring::{NodeId, ring_config::RingConfig};

/// A partition whose preference list differs between the settled ring and the next one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Affected {
    /// A partition that the change concerns.
    pub partition: u16,
    /// Its replicas now.
    pub old: Vec<NodeId>,
    /// The replicas that may have what was acknowledged. Nodes that are down for good are left out.
    pub sources: Vec<NodeId>,
    /// Its replicas after the step that are no replicas of it now.
    pub gained: Vec<NodeId>,
    /// Whether an administrator has accepted a loss. Then incomplete replicas count as sources, and the sources that
    /// are left are enough, however few.
    pub accept_loss: bool,
}

/// A step of a ring change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The register's version to which the step belongs. Under another version it is another step, even over the same
    /// tokens.
    pub version: u64,
    /// The settled ring's epoch.
    pub epoch: u64,
    /// The affected partitions.
    pub affected: Vec<Affected>,
    /// Whether the items of tables have to move, too.
    pub tables: bool,
}

impl Step {
    /// The step that is under way in a ring configuration, if there is one.
    pub fn of(version: u64, ring_config: &RingConfig) -> Option<Step> {
        let ring = ring_config.ring();
        let next = ring_config.next_ring()?;
        let change = ring_config.change()?;
        let mut affected = Vec::new();
        for partition in ring.partitions().iter() {
            let old = ring.preference_list(partition);
            let new = next.preference_list(partition);
            let gained: Vec<NodeId> = new.iter().copied().filter(|id| !old.contains(id)).collect();
            if gained.is_empty() && old.iter().all(|id| new.contains(id)) {
                continue;
            }
            let sources = old.iter().copied().filter(|id| !change.lost.contains(id)).collect();
            affected.push(Affected {
                partition: partition.0,
                old: old.to_vec(),
                sources,
                gained,
                accept_loss: change.accept_loss,
            });
        }
        Some(Step { version, epoch: ring.epoch(), affected, tables: ring_config.has_tables() })
    }

    /// The affected partitions of which this node is a replica now.
    pub fn of_replica(&self, me: NodeId) -> impl Iterator<Item = &Affected> {
        self.affected.iter().filter(move |affected| affected.old.contains(&me))
    }

    /// The partitions that this node gains.
    pub fn gained_by(&self, me: NodeId) -> impl Iterator<Item = &Affected> {
        self.affected.iter().filter(move |affected| affected.gained.contains(&me))
    }

    /// The nodes that have to report: all sources and all gaining nodes.
    pub fn involved(&self) -> BTreeSet<NodeId> {
        self.affected.iter().flat_map(|affected| affected.sources.iter().chain(&affected.gained)).copied().collect()
    }

    /// How many copies of partitions the step makes.
    pub fn copies(&self) -> usize {
        self.affected.iter().map(|affected| affected.gained.len()).sum()
    }
}

impl Affected {
    /// From how many complete old replicas a gaining node must have everything that they ever acknowledged. `needed` is
    /// max(R, N - R + 1), the largest over the buckets.
    pub fn needed(&self, needed: usize) -> usize {
        let lost = self.old.len() - self.sources.len();
        if self.accept_loss { needed.min(self.sources.len()) } else { sources_needed(needed, self.old.len(), lost) }
    }
}

/// From how many of `replicas` old replicas everything must be copied if `lost` of them are down for good. One lost
/// replica is allowed even where all would be needed (W = 1, or R = 1). Otherwise no node could ever be replaced there.
/// With a second lost replica, what W nodes acknowledged may be nowhere else.
pub fn sources_needed(needed: usize, replicas: usize, lost: usize) -> usize {
    needed.min(if lost == 0 { replicas } else { replicas.saturating_sub(1).max(1) })
}

/// How many copies of partitions the remaining steps of a configuration's change make.
pub fn copies(ring_config: &RingConfig) -> usize {
    let mut ring_config = ring_config.clone();
    let mut copies = 0;
    while let (Some(step), Some(next)) = (Step::of(0, &ring_config), ring_config.switch_epoch()) {
        copies += step.copies();
        ring_config = next;
    }
    copies
}
