//! The homes of one partition under one ring configuration, and which of them are a quorum.

use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};
use smallvec::SmallVec;

pub(crate) type Nodes = SmallVec<[NodeId; 8]>;

#[derive(Debug, Clone, Default)]
pub(crate) struct Homes {
    pub epoch: u64,
    /// In the order of preference.
    pub all: Nodes,
    /// The homes after the present step of a ring change, if they are others.
    pub next: Option<Nodes>,
    /// The nodes that an administrator has declared down for good. They take no part.
    lost: Vec<NodeId>,
    accept_loss: bool,
}

pub(crate) fn same_nodes(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

impl Homes {
    pub fn new(config: &RingConfig, next_ring: Option<&Ring>, partition: Partition) -> Homes {
        let all = config.ring().preference_list(partition);
        let next = next_ring.map(|ring| ring.preference_list(partition)).filter(|next| !same_nodes(next, &all));
        let (lost, accept_loss) =
            config.change().map(|change| (change.lost.clone(), change.accept_loss)).unwrap_or_default();
        Homes { epoch: config.ring().epoch(), all, next, lost, accept_loss }
    }

    pub fn majority(&self) -> usize {
        self.all.len() / 2 + 1
    }

    /// The homes that are not lost.
    pub fn present(&self) -> impl Iterator<Item = NodeId> {
        self.all.iter().copied().filter(|node| !self.lost.contains(node))
    }

    pub fn is_present(&self, node: NodeId) -> bool {
        self.present().any(|home| home == node)
    }

    /// The next homes that are not lost.
    fn next_present(&self) -> impl Iterator<Item = NodeId> {
        self.next.iter().flatten().copied().filter(|node| !self.lost.contains(node))
    }

    /// The nodes that become homes with the next ring. They follow the leader, but do not count towards a quorum.
    fn learners(&self) -> impl Iterator<Item = NodeId> {
        self.next_present().filter(|node| !self.all.contains(node))
    }

    /// The nodes that get the leader's writes.
    pub fn replicas(&self) -> impl Iterator<Item = NodeId> {
        self.present().chain(self.learners())
    }

    /// Whether the node has to keep the partition's items.
    pub fn keeps(&self, node: NodeId) -> bool {
        self.all.iter().chain(self.next.iter().flatten()).any(|home| *home == node)
    }

    /// Whether the homes that agree know of every majority that there was. `vote` is `None` for a home that does not
    /// agree, and otherwise says whether its disk is a voter.
    pub fn is_sound_quorum(&self, vote: impl Fn(NodeId) -> Option<bool>) -> bool {
        let voters = self.present().filter(|home| vote(*home) == Some(true)).count();
        // With an even N, half of the homes meet each majority. They are enough while another home can't vote.
        let excused = self.all.iter().any(|home| self.lost.contains(home) || vote(*home) == Some(false));
        2 * voters + usize::from(excused) > self.all.len()
    }

    /// As [`Homes::is_sound_quorum`], or all homes agree: then no disk knows more. This is how a partition begins, and
    /// how it goes on after most of its disks were lost.
    pub fn is_quorum(&self, vote: impl Fn(NodeId) -> Option<bool>) -> bool {
        let given_up = |home: &NodeId| self.accept_loss && self.lost.contains(home);
        self.is_sound_quorum(&vote) || self.all.iter().all(|home| given_up(home) || vote(*home).is_some())
    }

    /// Whether the learners, and a majority of the next homes, all have something.
    pub fn next_homes_have(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let Some(next) = &self.next else { return false };
        let needed = (next.len() / 2 + 1).min(self.next_present().count());
        self.learners().all(&has) && self.next_present().filter(|node| has(*node)).count() >= needed
    }
}
