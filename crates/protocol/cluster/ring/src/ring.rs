//! The ring as a value: which node owns which token at one epoch, with every partition's walk computed beforehand
//! (§4.2, 4.3).
//!
//! A ring never changes: another epoch is another value. A look-up on the request path is an index into a table.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use crate::{
    error::RingError,
    id::NodeId,
    planner,
    position::{Partition, PartitionCount},
    walk,
};

/// The largest N.
pub const REPLICAS_MAX: u8 = 16;
const NAME_BYTES_MAX: usize = 253;
const WEIGHT_MAX: u32 = 1_000_000;

/// A node of the ring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Identifies the node, also if its address changes.
    pub id: NodeId,
    /// Its stable name, 1 to 253 bytes; no other member has it.
    pub name: String,
    /// The zone in which it is, 1 to 253 bytes. A zone is what is likely to fail as one, such as a rack or a data
    /// centre (§4.3).
    pub zone: String,
    /// Its share of the load, relative to others; 1 to 1,000,000. A node of weight 2 gets about twice the tokens of one
    /// of weight 1.
    pub weight: u32,
}

/// Q partitions with one token each, at one epoch (§4.2; §6.2, strategy 3).
///
/// A ring is a value: code that holds one sees one epoch. A look-up is an index into a table. The [crate's
/// documentation](crate) has an example.
#[derive(Clone, PartialEq, Eq)]
pub struct Ring {
    epoch: u64,
    partitions: PartitionCount,
    n: u8,
    /// Sorted by id.
    members: Vec<Member>,
    /// By partition: the index in `members` of the token's owner.
    owners: Vec<u16>,
    /// By partition, `width` each: its walk.
    walks: Vec<u16>,
    width: usize,
}

impl Ring {
    /// The first ring of a cluster, at epoch 1. It is the same on every node, whatever the order of `members`. Every
    /// member owns at least one token.
    ///
    /// # Errors
    /// - `n` is 0 or above [`REPLICAS_MAX`].
    /// - There are no members, more members than partitions, or two members with the same id or name.
    /// - A name, zone or weight is outside the bounds that [`Member`] gives.
    pub fn bootstrap(n: u8, partitions: PartitionCount, mut members: Vec<Member>) -> Result<Ring, RingError> {
        members.sort_by_key(|member| member.id);
        check_members(n, partitions, &members)?;
        let owners = planner::assign(&members, partitions, n);
        Ring::from_parts(1, partitions, n, members, owners)
    }

    /// Checks the parts, and computes all walks. `members` are sorted by id, and `owners` are indices of them.
    pub(crate) fn from_parts(
        epoch: u64,
        partitions: PartitionCount,
        n: u8,
        members: Vec<Member>,
        owners: Vec<u16>,
    ) -> Result<Ring, RingError> {
        check_members(n, partitions, &members)?;
        let are_members = owners.iter().all(|owner| usize::from(*owner) < members.len());
        if owners.len() != partitions.get() as usize || !are_members {
            return Err(RingError::Malformed("tokens without an owner"));
        }

        // A member without a token is in no walk.
        let owning: BTreeSet<u16> = owners.iter().copied().collect();
        let width = owning.len().min(usize::from(n) + walk::FALLBACKS);
        let walks = walk::walks(&owners, &members, width);
        let ring = Ring { epoch, partitions, n, members, owners, walks, width };
        ring.check()?;
        Ok(ring)
    }

    /// The ring of the next epoch, with these members and owners.
    ///
    /// # Errors
    /// As for [`Ring::bootstrap`], or an owner is no member.
    pub fn next_epoch(&self, mut members: Vec<Member>, owner: impl Fn(Partition) -> NodeId) -> Result<Ring, RingError> {
        let epoch = self.epoch.checked_add(1).ok_or(RingError::Malformed("the last epoch"))?;
        members.sort_by_key(|member| member.id);
        let mut owners = Vec::with_capacity(self.owners.len());
        for partition in self.partitions.iter() {
            let index = members.binary_search_by_key(&owner(partition), |member| member.id);
            owners.push(index.map_err(|_| RingError::Malformed("tokens without an owner"))? as u16);
        }
        Ring::from_parts(epoch, self.partitions, self.n, members, owners)
    }

    /// The epoch of this ring. The first ring has 1, and each later one a higher number.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Q.
    pub fn partitions(&self) -> PartitionCount {
        self.partitions
    }

    /// N, the number of replicas that each key should have. [`Ring::replicas`] says how many it has.
    pub fn n(&self) -> u8 {
        self.n
    }

    /// All members, sorted by id.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The member with this id, if there is one.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.index(id).map(|index| &self.members[index])
    }

    /// Whether both are members in the same zone.
    pub fn share_zone(&self, one: NodeId, other: NodeId) -> bool {
        self.member(one).zip(self.member(other)).is_some_and(|(one, other)| one.zone == other.zone)
    }

    /// The owner of a partition's token. It is the first replica, and coordinates the partition's writes while it is up
    /// (§4.5).
    ///
    /// # Panics
    /// As [`Ring::walk_ids`].
    pub fn owner(&self, partition: Partition) -> &Member {
        &self.members[usize::from(self.owners[usize::from(partition.0)])]
    }

    /// By partition, clockwise: the index of the token's owner in [`Ring::members`].
    pub fn owners(&self) -> &[u16] {
        &self.owners
    }

    /// The walk of a partition as indices of [`Ring::members`]: the replicas first, then up to
    /// [`FALLBACKS`](crate::FALLBACKS) fallbacks.
    ///
    /// # Panics
    /// If the ring does not have this partition, because the caller took it from another ring.
    pub fn walk_ids(&self, partition: Partition) -> &[u16] {
        let start = usize::from(partition.0) * self.width;
        &self.walks[start..start + self.width]
    }

    /// The walk of a partition (§4.3, 4.6): its [`replicas`](Ring::replicas) in order of preference, then the fallbacks
    /// in the order in which they replace replicas.
    ///
    /// # Panics
    /// As [`Ring::walk_ids`].
    pub fn walk(&self, partition: Partition) -> impl Iterator<Item = &Member> {
        self.walk_ids(partition).iter().map(|index| &self.members[usize::from(*index)])
    }

    /// How many nodes of each walk are replicas: N, or the number of nodes that own a token if that is less.
    pub fn replicas(&self) -> usize {
        self.width.min(usize::from(self.n))
    }

    /// The nodes that store a partition, in order of preference (§4.3). These are the first [`Ring::replicas`] of its
    /// walk, with no node twice, in as many zones as possible.
    ///
    /// # Panics
    /// As [`Ring::walk_ids`].
    pub fn preference_list(&self, partition: Partition) -> SmallVec<NodeId, 8> {
        self.walk(partition).take(self.replicas()).map(|member| member.id).collect()
    }

    /// Whether a node is on a partition's preference list.
    ///
    /// # Panics
    /// As [`Ring::walk_ids`].
    pub fn is_replica(&self, partition: Partition, id: NodeId) -> bool {
        self.walk(partition).take(self.replicas()).any(|member| member.id == id)
    }

    /// Checks what holds at every epoch: every preference list has N distinct nodes in min(N, zones) zones, or all that
    /// there are among the nodes that own a token. Every ring that was made or decoded has passed this.
    ///
    /// # Errors
    /// [`RingError::Spread`], with the first partition for which it does not hold.
    pub fn check(&self) -> Result<(), RingError> {
        let zone_of = |index: &u16| self.members[usize::from(*index)].zone.as_str();
        let owning: BTreeSet<u16> = self.owners.iter().copied().collect();
        let owning_zones: BTreeSet<&str> = owning.iter().map(zone_of).collect();
        let nodes_expected = owning.len().min(usize::from(self.n));
        let zones_expected = owning_zones.len().min(usize::from(self.n));

        for partition in self.partitions.iter() {
            let replicas = &self.walk_ids(partition)[..self.replicas()];
            let nodes: BTreeSet<u16> = replicas.iter().copied().collect();
            let zones: BTreeSet<&str> = replicas.iter().map(zone_of).collect();
            if nodes.len() != nodes_expected || zones.len() != zones_expected {
                return Err(RingError::Spread { partition: partition.0 });
            }
        }
        Ok(())
    }

    fn index(&self, id: NodeId) -> Option<usize> {
        self.members.binary_search_by_key(&id, |member| member.id).ok()
    }
}

impl std::fmt::Debug for Ring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Ring { epoch, partitions, n, members, .. } = self;
        f.debug_struct("Ring")
            .field("epoch", epoch)
            .field("partitions", partitions)
            .field("n", n)
            .field("members", members)
            .finish_non_exhaustive()
    }
}

/// Checks that these members, which are sorted by id, can form a ring.
pub(crate) fn check_members(n: u8, partitions: PartitionCount, members: &[Member]) -> Result<(), RingError> {
    if !(1..=REPLICAS_MAX).contains(&n) {
        return Err(RingError::Replicas(n));
    }
    if members.is_empty() {
        return Err(RingError::NoMembers);
    }
    if members.len() > partitions.get() as usize || members.len() > usize::from(u16::MAX) {
        return Err(RingError::TooManyMembers { members: members.len(), partitions: partitions.get() });
    }
    if let Some(member) = members.iter().find(|member| !(1..=WEIGHT_MAX).contains(&member.weight)) {
        return Err(RingError::BadWeight { name: member.name.clone(), weight: member.weight });
    }
    check_names(members)
}

/// Checks that names and zones are within bounds, that no name or id comes twice, and that members are sorted by id.
pub(crate) fn check_names(members: &[Member]) -> Result<(), RingError> {
    let mut names = BTreeSet::new();
    for member in members {
        for name in [&member.name, &member.zone] {
            if name.is_empty() || name.len() > NAME_BYTES_MAX {
                return Err(RingError::BadName(name.clone()));
            }
        }
        if !names.insert(&member.name) {
            return Err(RingError::DuplicateName(member.name.clone()));
        }
    }
    match members.windows(2).find(|pair| pair[0].id >= pair[1].id) {
        Some(pair) if pair[0].id == pair[1].id => Err(RingError::DuplicateId(pair[0].id)),
        Some(_) => Err(RingError::Malformed("members out of order")),
        None => Ok(()),
    }
}
