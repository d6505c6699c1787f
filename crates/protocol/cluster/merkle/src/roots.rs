//! The first step of a comparison, for many partitions at once: which of them have other roots at the peer? (§4.7)
//!
//! Between replicas that agree this is the only step. It costs ten bytes a partition there, and a few bytes back. A
//! root does not depend on the tree's shape.
//!
//! The root of a partition that is being written mostly differs by writes under way. The exchange that follows finds
//! these differences gone, or finds keys that the driver need not fetch any more.

use crate::PeerError;

/// The roots of many partitions at one replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Roots {
    /// Tells the response to these roots from other responses.
    pub round: u32,
    /// The ring's epoch at the sender.
    pub epoch: u64,
    /// Partition and root, in order of partitions.
    pub roots: Vec<(u16, u64)>,
}

/// The response to [`Roots`]. Partitions that it does not name agree, if the epochs do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RootsResponse {
    /// The round that is answered.
    pub round: u32,
    /// The ring's epoch at the sender. If it is not that of the request, the response says nothing about any partition.
    pub epoch: u64,
    /// Partitions that have another root, in order.
    pub differing: Vec<u16>,
    /// Partitions that the sender does not serve, in order.
    pub refused: Vec<u16>,
}

impl Roots {
    /// Makes the response of a replica at epoch `epoch`. `root_of` gives the root of each partition that the replica
    /// serves.
    pub fn respond(&self, epoch: u64, mut root_of: impl FnMut(u16) -> Option<u64>) -> RootsResponse {
        let mut response = RootsResponse { round: self.round, epoch, differing: Vec::new(), refused: Vec::new() };
        if epoch != self.epoch {
            return response;
        }
        for &(partition, root) in &self.roots {
            match root_of(partition) {
                Some(mine) if mine == root => {}
                Some(_) => response.differing.push(partition),
                None => response.refused.push(partition),
            }
        }
        response
    }
}

impl RootsResponse {
    /// The partitions to exchange next; none if the epochs differ. Fails if this cannot be a response to `request`,
    /// because it names partitions that were not asked for, twice, or out of order.
    pub fn differing_of(&self, request: &Roots) -> Result<&[u16], PeerError> {
        if self.round != request.round {
            return Err(PeerError::NotAsked);
        }
        if self.epoch != request.epoch {
            return Ok(&[]);
        }
        let in_order = |list: &[u16]| list.is_sorted_by(|one, next| one < next);
        let was_requested =
            |partition: &u16| request.roots.binary_search_by_key(partition, |&(partition, _)| partition).is_ok();
        if !in_order(&self.differing) || !in_order(&self.refused) {
            return Err(PeerError::Unsorted);
        }
        if !self.differing.iter().chain(&self.refused).all(was_requested) {
            return Err(PeerError::NotAsked);
        }
        if self.refused.iter().any(|partition| self.differing.binary_search(partition).is_ok()) {
            return Err(PeerError::Contradiction);
        }
        Ok(&self.differing)
    }
}
