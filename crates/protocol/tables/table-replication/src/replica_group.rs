//! The replicas of one partition under one ring configuration, and which of them are a quorum.

use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};
use smallvec::SmallVec;

use crate::message::Status;

pub(crate) type Nodes = SmallVec<NodeId, 8>;

/// How a replica that agrees counts in a quorum (TABLES.md, "Replication", rule 8).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vote {
    /// Its disk remembers all promises and writes that it has confirmed.
    Voter,
    /// Its disk may have forgotten some.
    Blank,
}

impl Vote {
    pub fn of(status: &Status) -> Vote {
        if status.blank.is_none() { Vote::Voter } else { Vote::Blank }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ReplicaGroup {
    pub epoch: u64,
    /// In the order of preference.
    pub all: Nodes,
    /// The replicas after the present step of a ring change, if they are others.
    pub next: Option<Nodes>,
    /// The nodes that an administrator has declared down for good. They take no part.
    lost: Vec<NodeId>,
    /// Whether the administrator has accepted the loss of what only these nodes had.
    accept_loss: bool,
}

pub(crate) fn same_nodes(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

impl ReplicaGroup {
    pub fn new(config: &RingConfig, next_ring: Option<&Ring>, partition: Partition) -> ReplicaGroup {
        let all = config.ring().preference_list(partition);
        let next = next_ring.map(|ring| ring.preference_list(partition)).filter(|next| !same_nodes(next, &all));
        let (lost, accept_loss) =
            config.change().map(|change| (change.lost.clone(), change.accept_loss)).unwrap_or_default();
        ReplicaGroup { epoch: config.ring().epoch(), all, next, lost, accept_loss }
    }

    pub fn majority(&self) -> usize {
        self.all.len() / 2 + 1
    }

    /// The replicas that are not lost.
    pub fn present(&self) -> impl Iterator<Item = NodeId> {
        self.all.iter().copied().filter(|node| !self.lost.contains(node))
    }

    pub fn is_present(&self, node: NodeId) -> bool {
        self.present().any(|replica| replica == node)
    }

    /// The next replicas that are not lost.
    fn next_present(&self) -> impl Iterator<Item = NodeId> {
        self.next.iter().flatten().copied().filter(|node| !self.lost.contains(node))
    }

    /// The nodes that become replicas with the next ring. They follow the leader, but do not count towards a quorum.
    fn learners(&self) -> impl Iterator<Item = NodeId> {
        self.next_present().filter(|node| !self.all.contains(node))
    }

    /// The nodes that get the leader's writes.
    pub fn participants(&self) -> impl Iterator<Item = NodeId> {
        self.present().chain(self.learners())
    }

    /// Whether the node has to keep the partition's items.
    pub fn keeps(&self, node: NodeId) -> bool {
        self.all.iter().chain(self.next.iter().flatten()).any(|replica| *replica == node)
    }

    /// Whether the voters that agree overlap each majority that there was. `vote` is `None` for a replica that does not
    /// agree.
    pub fn is_sound_quorum(&self, vote: impl Fn(NodeId) -> Option<Vote>) -> bool {
        let voters = self.present().filter(|replica| vote(*replica) == Some(Vote::Voter)).count();
        // With an even N, half of the replicas meet each majority. They are enough while another replica can't vote.
        let excused = self.all.iter().any(|replica| self.lost.contains(replica) || vote(*replica) == Some(Vote::Blank));
        2 * voters + usize::from(excused) > self.all.len()
    }

    /// As [`ReplicaGroup::is_sound_quorum`], or all replicas agree: then no disk knows more. This is how a partition
    /// begins, and how it goes on after most of its disks were lost.
    pub fn is_quorum(&self, vote: impl Fn(NodeId) -> Option<Vote>) -> bool {
        let given_up = |replica: &NodeId| self.accept_loss && self.lost.contains(replica);
        self.is_sound_quorum(&vote) || self.all.iter().all(|replica| given_up(replica) || vote(*replica).is_some())
    }

    /// Whether `has` is true for all learners, and for a majority of the next replicas (rule 9).
    pub fn next_replicas_have(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let Some(next) = &self.next else { return false };
        let needed = (next.len() / 2 + 1).min(self.next_present().count());
        self.learners().all(&has) && self.next_present().filter(|node| has(*node)).count() >= needed
    }
}
