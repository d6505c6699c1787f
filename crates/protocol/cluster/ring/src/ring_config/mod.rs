//! The ring configuration, which the register holds (§4.9): the settled ring, the disks of its members, the change
//! under way, the cluster's id and its buckets.
//!
//! A change is a list of steps. Each step moves a few tokens at once. It ends with an *epoch switch*, which replaces
//! the settled ring by that of the next epoch. A [`RingConfig`] is an immutable value: each method returns the one that
//! comes after it, and the register makes sure that only one does. This module does not know when a step may switch the
//! epoch.

mod encode;
mod encode_buckets;
mod error;
mod voters;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use encode::RING_CONFIG_FORMAT;
pub use error::RingConfigError;
pub use voters::{ZONES_MIN, non_voters};

use crate::{
    buckets::BucketTable,
    id::{ClusterId, NodeId},
    position::Partition,
    register::Voter,
    ring::{Member, Ring},
};

/// The largest Q of a ring with tables. The store keeps their items under the partition numbers above.
pub const TABLE_PARTITIONS_MAX: u32 = 1 << 15;

/// A token that gets another owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Move {
    /// The partition of the token.
    pub partition: Partition,
    /// The new owner.
    pub to: NodeId,
}

/// Tokens that change owners together, with one epoch switch.
pub type Moves = Vec<Move>;

/// A node that will not return in this incarnation: it left, was removed, or lost its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gone {
    /// The node that is no member any more.
    pub id: NodeId,
    /// The incarnation of its disk.
    pub incarnation: u64,
}

/// The last epoch switch that moved nothing and was made to collect tombstones. After it no node accepts what was sent
/// in an older epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Barrier {
    /// The epoch that it began. 0 means that there was none yet.
    pub epoch: u64,
    /// The round of collection for which it was made, by the number that its caller drew.
    pub round: u64,
}

/// What a change is to achieve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposed {
    /// A description for people: "node-6 joins".
    pub description: String,
    /// The members after the change.
    pub members: Vec<Member>,
    /// The steps, in order.
    pub steps: Vec<Moves>,
    /// Members that are down for good. They are not asked for what they have.
    pub lost: Vec<NodeId>,
    /// An administrator has accepted the loss of writes that only those members, or incomplete replicas, had.
    pub accept_loss: bool,
    /// The incarnation of each node that joins or leaves.
    pub incarnations: BTreeMap<NodeId, u64>,
}

/// A change under way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RingChange {
    /// The register's version at which the change began.
    pub id: u64,
    /// A description for people: "node-6 joins".
    pub description: String,
    /// The members after the change.
    pub members: Vec<Member>,
    /// The steps that are left, the next one first. There is at least one.
    pub steps: Vec<Moves>,
    /// The steps that undo what was done, the last one first.
    pub undo: Vec<Moves>,
    /// The members before the change began.
    pub original_members: Vec<Member>,
    /// Members that are down for good.
    pub lost: Vec<NodeId>,
    /// An administrator has accepted the loss of writes that only those members, or incomplete replicas, had.
    pub accept_loss: bool,
    /// The incarnation of each node that joins or leaves.
    pub incarnations: BTreeMap<NodeId, u64>,
    /// Whether the change is being taken back.
    pub cancelled: bool,
}

/// What the cluster has begun to use. Each feature needs a newer format, and stays on for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Features {
    tables: bool,
    logs: bool,
    deletes_buckets: bool,
    types: bool,
    regions: bool,
}

/// The ring configuration: the register's payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RingConfig {
    ring: Ring,
    /// The incarnation of each member's disk. Missing are the members that the configuration file named and whose first
    /// disk is not known to be lost. They vote under incarnation 0.
    incarnations: BTreeMap<NodeId, u64>,
    gone: BTreeSet<Gone>,
    change: Option<RingChange>,
    barrier: Barrier,
    leavers: BTreeSet<NodeId>,
    features: Features,
    /// Only a configuration with buckets has one.
    id: Option<ClusterId>,
    buckets: Option<Arc<BucketTable>>,
}

impl RingConfig {
    /// A cluster's first ring configuration, with the ring that the configuration file makes.
    pub fn first(ring: Ring) -> RingConfig {
        RingConfig {
            ring,
            incarnations: BTreeMap::new(),
            gone: BTreeSet::new(),
            change: None,
            barrier: Barrier::default(),
            leavers: BTreeSet::new(),
            features: Features::default(),
            id: None,
            buckets: None,
        }
    }

    /// The cluster's id. There is none before its first change, and none if a release before 0.6.0 has founded it.
    pub fn id(&self) -> Option<ClusterId> {
        self.id
    }

    /// Founds a new cluster: gives it an id and an empty table of buckets, unless it has a table.
    #[must_use]
    pub fn founded(self, id: ClusterId) -> RingConfig {
        if self.buckets.is_some() {
            return self;
        }
        RingConfig { id: Some(id), buckets: Some(Arc::default()), ..self }
    }

    /// The buckets on which the members have agreed. `None` while each node has a table of its own.
    pub fn buckets(&self) -> Option<&BucketTable> {
        self.buckets.as_deref()
    }

    /// Replaces the buckets. Every node must know this format: an older one can't read the result.
    #[must_use]
    pub fn with_buckets(&self, buckets: BucketTable) -> RingConfig {
        let types = self.features.types || buckets.iter().any(|bucket| bucket.mode.is_typed());
        RingConfig { buckets: Some(Arc::new(buckets)), ..self.with_features(Features { types, ..self.features }) }
    }

    /// The settled ring.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// Whether the cluster uses tables. Once it does, it always will.
    pub fn has_tables(&self) -> bool {
        self.features.tables
    }

    /// Switches tables on. Every node must know them: an older one can't read the result. `None` if the ring has more
    /// than [`TABLE_PARTITIONS_MAX`] partitions.
    pub fn with_tables(&self) -> Option<RingConfig> {
        if self.ring.partitions().get() > TABLE_PARTITIONS_MAX {
            return None;
        }
        Some(self.with_features(Features { tables: true, ..self.features }))
    }

    /// Whether tables may have logs, and other writes of several records that must stay whole. This too stays so.
    pub fn has_logs(&self) -> bool {
        self.features.logs
    }

    /// As [`RingConfig::with_tables`], with logs.
    pub fn with_logs(&self) -> Option<RingConfig> {
        let mut next = self.with_tables()?;
        next.features.logs = true;
        Some(next)
    }

    /// Whether tables may have several regions. This too stays so.
    pub fn has_regions(&self) -> bool {
        self.features.regions
    }

    /// As [`RingConfig::with_logs`], with regions.
    pub fn with_regions(&self) -> Option<RingConfig> {
        let mut next = self.with_logs()?;
        next.features.regions = true;
        Some(next)
    }

    /// Whether the cluster may have deleted a bucket. Once this is true, it stays so.
    pub fn deletes_buckets(&self) -> bool {
        self.features.deletes_buckets
    }

    /// Switches the deletion of buckets on. Every node must know it: an older one can't read the result.
    #[must_use]
    pub fn with_bucket_deletion(&self) -> RingConfig {
        self.with_features(Features { deletes_buckets: true, ..self.features })
    }

    /// Whether the cluster may have sets, maps or counters. Once this is true, it stays so.
    pub fn has_types(&self) -> bool {
        self.features.types
    }

    /// Switches sets, maps and counters on. Every node must know them: an older one can't read the result.
    #[must_use]
    pub fn with_types(&self) -> RingConfig {
        self.with_features(Features { types: true, ..self.features })
    }

    fn with_features(&self, features: Features) -> RingConfig {
        RingConfig { features, ..self.clone() }
    }

    /// The change that is under way.
    pub fn change(&self) -> Option<&RingChange> {
        self.change.as_ref()
    }

    /// Incarnations of nodes that must not return.
    pub fn gone(&self) -> &BTreeSet<Gone> {
        &self.gone
    }

    /// The last epoch switch that was made to collect tombstones.
    pub fn last_barrier(&self) -> Barrier {
        self.barrier
    }

    /// Nodes that are no members and may still hold something for others: hints, or records that they have not handed
    /// over. A node is released when it says that it holds nothing, or when an administrator says that it is lost.
    pub fn leavers(&self) -> &BTreeSet<NodeId> {
        &self.leavers
    }

    /// Whether other nodes may still accept data from a node. They may if it is a member, is to become one, or has left
    /// and hands over. The data of any other node may be older than what was collected since.
    pub fn takes_from(&self, id: NodeId) -> bool {
        self.ring.member(id).is_some()
            || self.leavers.contains(&id)
            || self.change.as_ref().is_some_and(|change| contains(&change.members, id))
    }

    /// The same owners at the next epoch, for round `round` of collection. None while a change is under way, or while a
    /// node that left still holds something.
    pub fn raise_barrier(&self, round: u64) -> Option<RingConfig> {
        if self.change.is_some() || !self.leavers.is_empty() {
            return None;
        }
        let ring = self.same_owners();
        let barrier = Barrier { epoch: ring.epoch(), round };
        Some(RingConfig { ring, barrier, ..self.clone() })
    }

    /// Releases leavers that hold nothing for others any more, or never will deliver it. `None` if none of these nodes
    /// is a leaver.
    pub fn release(&self, ids: &[NodeId]) -> Option<RingConfig> {
        let mut next = self.clone();
        next.leavers.retain(|id| !ids.contains(id));
        (next != *self).then_some(next)
    }

    /// The disk that is recorded for a member, whether that member votes or not. A founder's first has incarnation 0.
    pub fn disk_of(&self, id: NodeId) -> Option<Voter> {
        self.ring.member(id).map(|_| Voter { id, incarnation: self.incarnations.get(&id).copied().unwrap_or(0) })
    }

    /// Whether a node is or was a member, on this disk or a later one.
    pub fn remembers(&self, Voter { id, incarnation }: Voter) -> bool {
        // The members that a cancelled change restores were members before it began.
        let was_member = |change: &RingChange| {
            contains(&change.original_members, id) || (change.cancelled && contains(&change.members, id))
        };
        self.ring.member(id).is_some()
            || self.change.as_ref().is_some_and(was_member)
            || self.gone.iter().any(|gone| gone.id == id && gone.incarnation >= incarnation)
    }

    /// The ring that the next step makes, at the next epoch. None without a change.
    pub fn next_ring(&self) -> Option<Ring> {
        let change = self.change.as_ref()?;
        Some(self.ring_after_step(change).expect("`check_steps` has passed"))
    }

    /// Begins a change. `version` is the version of the register's value that will hold the result.
    ///
    /// # Errors
    /// A change is under way, nothing would change, or a step makes no ring.
    pub fn begin(&self, version: u64, proposed: Proposed) -> Result<RingConfig, RingConfigError> {
        if let Some(change) = &self.change {
            return Err(RingConfigError::UnderWay { id: change.id, what: change.description.clone() });
        }
        let Proposed { description: what, mut members, steps, lost, accept_loss, incarnations } = proposed;
        members.sort_by_key(|member| member.id);
        if steps.is_empty() {
            return Err(RingConfigError::Nothing);
        }
        for member in &members {
            let incarnation = incarnations.get(&member.id).copied();
            if incarnation.is_some_and(|incarnation| self.gone.contains(&Gone { id: member.id, incarnation })) {
                return Err(RingConfigError::Returned(member.name.clone()));
            }
        }

        let change = RingChange {
            id: version,
            description: what,
            members,
            steps,
            undo: Vec::new(),
            original_members: self.ring.members().to_vec(),
            lost,
            accept_loss,
            incarnations,
            cancelled: false,
        };
        let next = RingConfig { change: Some(change), ..self.clone() };
        next.check_steps()?;
        Ok(next)
    }

    /// Computes the ring of each step of the change now, so that no step can fail to make a ring later.
    fn check_steps(&self) -> Result<(), RingConfigError> {
        let mut config = self.clone();
        while let Some(change) = &config.change {
            config.ring_after_step(change)?;
            config = config.switch_epoch().expect("there is a change");
        }
        Ok(())
    }

    /// Fills in incarnations that the node which began the change did not know. It may have started a moment ago and
    /// know some nodes by configuration only. `newest` returns the newest incarnation that is remembered of a node, and
    /// 0 if there is none. An incarnation that is not recorded when its node goes could come back.
    ///
    /// # Errors
    /// The incarnation of a node that joins or leaves is still not known, or that of a node that joins must not return.
    pub fn with_incarnations(mut self, newest: impl Fn(NodeId) -> u64) -> Result<RingConfig, RingConfigError> {
        let Some(change) = &mut self.change else { return Ok(self) };
        for (id, incarnation) in &mut change.incarnations {
            let member = change.members.iter().chain(&change.original_members).find(|member| member.id == *id);
            let name = || member.map_or_else(|| id.to_string(), |member| member.name.clone());
            if *incarnation == 0 {
                *incarnation = newest(*id);
            }
            if contains(&change.members, *id) && self.gone.contains(&Gone { id: *id, incarnation: *incarnation }) {
                return Err(RingConfigError::Returned(name()));
            }
            // A node that is down for good may never have started at all.
            if *incarnation == 0 && !change.lost.contains(id) {
                return Err(RingConfigError::UnknownIncarnation(name()));
            }
        }
        Ok(self)
    }

    /// The step is done: its ring becomes the settled one. None without a change.
    pub fn switch_epoch(&self) -> Option<RingConfig> {
        let mut change = self.change.clone()?;
        let mut next = RingConfig { ring: self.next_ring()?, change: None, ..self.clone() };
        assert_eq!(next.ring.epoch(), self.ring.epoch() + 1, "a step makes ring e + 1 of ring e");

        let moves = change.steps.remove(0);
        let undo = moves.iter().map(|&Move { partition, .. }| Move { partition, to: self.ring.owner(partition).id });
        change.undo.insert(0, undo.collect());
        let is_last_step = change.steps.is_empty();

        // A node may own nothing between two steps. If the change is taken back, it votes again under the incarnation
        // that it had.
        let original_members = if change.cancelled { &change.members } else { &change.original_members };
        let may_return = |id: NodeId| !is_last_step && contains(original_members, id);
        next.incarnations.retain(|id, _| next.ring.member(*id).is_some() || may_return(*id));

        // A node that joins gets its vote with its first token.
        for member in next.ring.members() {
            if !change.cancelled
                && self.ring.member(member.id).is_none()
                && let Some(incarnation) = change.incarnations.get(&member.id)
            {
                next.incarnations.insert(member.id, *incarnation);
            }
        }

        if is_last_step {
            next.record_departures(&change, &self.incarnations);
        } else {
            next.change = Some(change);
        }
        next.leavers.retain(|id| next.ring.member(*id).is_none());
        Some(next)
    }

    /// Bars the disks of the members that a finished change has taken out. Those that are not lost become leavers.
    fn record_departures(&mut self, change: &RingChange, old_incarnations: &BTreeMap<NodeId, u64>) {
        for &Member { id, .. } in &change.original_members {
            if contains(&change.members, id) {
                continue;
            }
            if let Some(&incarnation) = change.incarnations.get(&id).or(old_incarnations.get(&id)) {
                self.gone.insert(Gone { id, incarnation });
            }
            if !change.lost.contains(&id) {
                self.leavers.insert(id);
            }
        }
    }

    /// The step is not done, and the replicas that sealed for it serve again. This gives the same owners at the next
    /// epoch, with the same step ahead. None without a change.
    pub fn unseal(&self) -> Option<RingConfig> {
        self.change.is_some().then(|| self.renew())
    }

    /// The same owners at the next epoch. A node that has raised its fences for that epoch then serves again.
    #[must_use]
    pub fn renew(&self) -> RingConfig {
        RingConfig { ring: self.same_owners(), ..self.clone() }
    }

    /// Takes the change back. The present step is dropped, at the next epoch, and the steps that were done are to be
    /// undone.
    ///
    /// # Errors
    /// There is no change, or it is already being taken back.
    pub fn cancel(&self) -> Result<RingConfig, RingConfigError> {
        let change = self.change.as_ref().ok_or(RingConfigError::NoChange)?;
        if change.cancelled {
            return Err(RingConfigError::Cancelled(change.id));
        }
        let reversal = RingChange {
            description: format!("{} (taken back)", change.description),
            members: change.original_members.clone(),
            steps: change.undo.clone(),
            undo: Vec::new(),
            original_members: self.ring.members().to_vec(),
            cancelled: true,
            ..change.clone()
        };
        // The nodes that were to join may have copied something by now.
        let joining = change.members.iter().map(|member| member.id).filter(|id| self.ring.member(*id).is_none());
        let leavers = self.leavers.iter().copied().chain(joining).collect();
        let change = (!reversal.steps.is_empty()).then_some(reversal);
        Ok(RingConfig { ring: self.same_owners(), change, leavers, ..self.clone() })
    }

    /// A member's disk was emptied and has been filled again. The member votes under its new incarnation, and the old
    /// one must not return.
    ///
    /// # Errors
    /// The node is no member, or its new incarnation must not return.
    pub fn admit(&self, id: NodeId, old: Option<u64>, incarnation: u64) -> Result<RingConfig, RingConfigError> {
        let member = self.ring.member(id).ok_or(RingConfigError::NoMember(id))?;
        if self.gone.contains(&Gone { id, incarnation }) {
            return Err(RingConfigError::Returned(member.name.clone()));
        }
        let mut next = self.clone();
        let replaced = next.incarnations.insert(id, incarnation).or(old);
        if let Some(replaced) = replaced
            && replaced != incarnation
        {
            next.gone.insert(Gone { id, incarnation: replaced });
        }
        if let Some(in_change) = next.change.as_mut().and_then(|change| change.incarnations.get_mut(&id)) {
            *in_change = incarnation;
        }
        Ok(next)
    }

    /// A node that is to join has got another disk. It will vote under the new incarnation. `None` if the node is a
    /// member already, does not join, or has no newer disk.
    pub fn with_joiner(&self, id: NodeId, incarnation: u64) -> Option<RingConfig> {
        let change = self.change.as_ref()?;
        let is_joining = !change.cancelled && self.ring.member(id).is_none() && contains(&change.members, id);
        let old = *change.incarnations.get(&id)?;
        if !is_joining || old >= incarnation {
            return None;
        }

        let mut next = self.clone();
        next.change.as_mut()?.incarnations.insert(id, incarnation);
        next.gone.insert(Gone { id, incarnation: old });
        Some(next)
    }

    fn same_owners(&self) -> Ring {
        let ring = &self.ring;
        ring.next_epoch(ring.members().to_vec(), |partition| ring.owner(partition).id).expect("the same ring as before")
    }

    /// The ring after the next step. Its members are the nodes that own a token by then. After the last step they are
    /// all members that the change wants.
    fn ring_after_step(&self, change: &RingChange) -> Result<Ring, RingConfigError> {
        let moves = change.steps.first().ok_or(RingConfigError::Malformed("a change without steps"))?;
        let new_owners: BTreeMap<Partition, NodeId> = moves.iter().map(|moved| (moved.partition, moved.to)).collect();
        if !new_owners.keys().all(|partition| self.ring.partitions().contains(*partition)) {
            return Err(RingConfigError::Malformed("a token that the ring does not have"));
        }
        let owner = |partition: Partition| new_owners.get(&partition).copied().unwrap_or(self.ring.owner(partition).id);

        // The change's members come last, so a node gets its new zone and weight in the first step.
        let mut members: BTreeMap<NodeId, &Member> =
            self.ring.members().iter().chain(&change.members).map(|member| (member.id, member)).collect();
        if change.steps.len() == 1 {
            members.retain(|id, _| contains(&change.members, *id));
        } else {
            let owning: BTreeSet<NodeId> = self.ring.partitions().iter().map(owner).collect();
            members.retain(|id, _| owning.contains(id));
        }
        let members = members.into_values().cloned().collect();
        self.ring.next_epoch(members, owner).map_err(RingConfigError::Ring)
    }
}

fn contains(members: &[Member], id: NodeId) -> bool {
    members.iter().any(|member| member.id == id)
}
