//! What the operator observed of Kubernetes and of the ring.
//!
//! The objects of Kubernetes come from watches and may be old. So every write that matters names the version that it
//! was planned on. The ring is asked for again before each plan.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use crate::{
    action::PARKED,
    certificates::Authorities,
    disruption_slot::SlotRecord,
    names::{PodId, Uid, Version, listed},
};

/// Everything that was observed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Observed {
    /// The time in seconds. It starts at the wall clock's time when the operator started, and is counted from there
    /// by a clock that does not jump.
    pub now_s: u64,
    /// The members of the first ring.
    pub founders: Option<Founders>,
    /// The zones that the resource's status records. Empty if the status was lost.
    pub recorded_zones: Vec<String>,
    /// Machines by name. `None` if the operator may not read them.
    pub hosts: Option<BTreeMap<String, HostView>>,
    /// StatefulSets by name.
    pub sets: BTreeMap<String, SetView>,
    /// StatefulSets whose pods must run in their zone, but never got a machine or a volume there.
    pub stranded: BTreeSet<String>,
    /// Pods whose volumes are outside of their zone, in StatefulSets that are not tied to it. Such a StatefulSet
    /// stays untied as long as it has one of these pods: tied to the zone, the pod would find no machine that reaches
    /// its volume.
    pub elsewhere: BTreeSet<PodId>,
    /// The pods that could not simply start again where they are, if they were created from the spec now.
    pub misfits: BTreeMap<PodId, Misfit>,
    /// Pods.
    pub pods: BTreeMap<PodId, PodView>,
    /// Pods whose process was killed for exceeding the memory limit, since the pod was created.
    pub out_of_memory: BTreeSet<PodId>,
    /// Pods whose kubelet has not reported their node as ready. A pod that is only out of reach is not among them.
    pub unstarted: BTreeSet<PodId>,
    /// Claims, by the pod that they are for.
    pub claims: BTreeMap<PodId, ClaimView>,
    /// Claims that have no volume yet. The API server refuses to resize them until they have one.
    pub unbound: BTreeSet<PodId>,
    /// The disruption slot that is under way, and the object that records it.
    pub slot: SlotRecord,
    /// The disruption budget's `minAvailable`. `None`: there is no budget, or it is written in another way.
    pub budget: Option<u32>,
    /// The last incarnation of each pod's disk that left, as the nodes' configuration lists it now. A node that finds
    /// this incarnation or an earlier one on its disk empties the disk before it starts.
    pub retired: BTreeMap<PodId, u64>,
    /// Whether the storage class lets volumes grow. `None` if the class can't be read.
    pub expandable: Option<bool>,
    /// The ring. `None`: no node answers.
    pub ring: Option<RingView>,
    /// What the nodes that are to be removed say about the data that they still have, by pod.
    pub proofs: BTreeMap<PodId, ProofView>,
    /// The cluster's own certificate authorities. `None`: TLS is off, or the certificates come from elsewhere.
    pub authorities: Option<Authorities>,
    /// The cluster's archiver. It is observed only for hibernation.
    pub archiver: Archiver,
}

/// Why a pod could not start again where it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Misfit {
    /// The spec excludes all machines that reach its volume. So does a spec that may, if machines can't be read.
    Volume,
    /// The spec excludes its machine, or that is cordoned. Another machine reaches its volume, and may have room.
    Machine,
    /// The spec allows machines that reach its volume, but each is cordoned or off.
    Closed,
}

/// The archiver of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Archiver {
    /// No schedule asks for one.
    #[default]
    None,
    /// It has a pod, which may be ending.
    Runs,
    /// It has no pod.
    Stopped,
}

/// The members of the first ring. They have an object of their own, because they can't be computed again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Founders {
    /// The number of members in each zone.
    pub zones: BTreeMap<String, u32>,
}

/// A machine of Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HostView {
    /// Its zone, if it has the label.
    pub zone: Option<String>,
    /// Whether it has the out-of-service taint, by which a person says that the machine is off.
    pub out_of_service: bool,
    /// Whether it takes none of the cluster's pods: it is cordoned, has not been ready for long, or has taints or
    /// labels that do not fit them.
    pub closed: bool,
    /// Whether Kubernetes reports it as not ready, for however long.
    pub not_ready: bool,
}

/// A StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetView {
    /// Tells it from an earlier object of the same name.
    pub uid: Uid,
    /// Changes with each write to the object.
    pub version: Version,
    /// The generation of its spec (`metadata.generation`).
    pub generation: u64,
    /// The zone that its label names.
    pub zone: String,
    /// The number of its first pod (`ordinals.start`).
    pub start: u32,
    /// How many pods it is to have.
    pub replicas: u32,
    /// Its partition, as the number of a pod: lower pods restart from the revision that they had. Kubernetes counts it
    /// from `start` instead.
    pub partition: u32,
    /// The name of its template, from its label.
    pub template: String,
    /// The size in its claim template, in bytes.
    pub storage_bytes: u64,
    /// The storage class in its claim template.
    pub storage_class: Option<String>,
    /// Whether its template names each zone's pod 0 as a seed, as release 0.5 rendered it.
    pub has_fixed_seeds: bool,
    /// Whether the controller has seen this generation. Until then it is not known whether the StatefulSet is rolled.
    pub is_current: bool,
    /// Whether the controller's current revision is the update revision. Pods that restart then get the present
    /// template. Running pods may still be older, if the StatefulSet was created again around them.
    pub rolled: bool,
}

impl SetView {
    /// The numbers of its pods.
    pub fn ordinals(&self) -> Range<u32> {
        self.start..self.start.saturating_add(self.replicas)
    }

    /// The pod's number at which Kubernetes' `partition` stands.
    pub fn partition_from_spec(start: u32, partition: u32) -> u32 {
        start.saturating_add(partition).min(PARKED)
    }

    /// Kubernetes' `partition` for a pod's number.
    pub fn partition_for_spec(start: u32, ordinal: u32) -> u32 {
        if ordinal == PARKED { PARKED } else { ordinal.saturating_sub(start) }
    }
}

/// A pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodView {
    /// Tells it from an earlier object of the same name.
    pub uid: Uid,
    /// The machine that it is assigned to.
    pub host: Option<String>,
    /// Whether it is ready.
    pub ready: bool,
    /// The name of the template that it was created from, from its label.
    pub template: String,
    /// Whether it is being deleted.
    pub deleting: bool,
}

/// A claim on a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimView {
    /// Tells it from an earlier object of the same name.
    pub uid: Uid,
    /// Changes with each write to the object.
    pub version: Version,
    /// The size that it asks for, in bytes.
    pub size_bytes: u64,
    /// The size that its volume has. 0: it has none.
    pub capacity_bytes: u64,
    /// Its storage class.
    pub storage_class: Option<String>,
    /// Why its disk is not needed any more. The operator records this in an annotation.
    pub mark: Option<Mark>,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Whether Kubernetes reports its volume as lost.
    pub lost: bool,
    /// The only machine that can reach its volume, if there is only one.
    pub pinned_to: Option<String>,
}

impl ClaimView {
    /// Whether it is neither marked as not needed nor being deleted.
    pub fn is_in_use(&self) -> bool {
        self.mark.is_none() && !self.deleting
    }
}

/// Why a disk is not needed any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// The disk's node left the ring with a proof of decommission.
    Left {
        /// The incarnation that left.
        incarnation: u64,
        /// Whether the disk is kept, as the policy said when the node left. A later change of the policy does not
        /// alter this.
        kept: bool,
    },
    /// The node was never in the ring, or its join was cancelled and it reported that it has no data.
    NeverJoined,
    /// The disk is gone or was given up: for example, its machine is gone for good.
    Lost,
}

/// The ring, its nodes, and the change that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RingView {
    /// The register's version.
    pub version: u64,
    /// The ring's epoch.
    pub epoch: u64,
    /// Whether a majority of the members confirmed that this version is the newest. The response of a node that is cut
    /// off may be old.
    pub confirmed: bool,
    /// The members and their weights.
    pub members: BTreeMap<PodId, u32>,
    /// The members that do not vote on the ring.
    pub non_voters: BTreeSet<PodId>,
    /// The distinct preference lists.
    pub replicas: BTreeSet<Vec<PodId>>,
    /// The ring change that is under way.
    pub change: Option<ChangeView>,
    /// Nodes that are no members any more, but may still hold data for others.
    pub leavers: BTreeSet<PodId>,
    /// For each pod, the last incarnation of its disk that must not return, because it left or was removed.
    pub gone: BTreeMap<PodId, u64>,
    /// Members that do not know this epoch yet.
    pub behind: BTreeSet<PodId>,
    /// What is known of each node, whether it is a member or not.
    pub nodes: BTreeMap<PodId, NodeView>,
    /// The largest R or W of the buckets. So many replicas of each range have to answer.
    pub quorum: u32,
    /// The largest max(R, N - R + 1) of the buckets. So many complete replicas together have every acknowledged write.
    pub sources: u32,
    /// The possible loss that the nodes report.
    pub loss: Option<LossView>,
}

/// More disks were lost than the replicas can bear. The nodes report that until a person accepts it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LossView {
    /// The nodes' name for this loss.
    pub id: String,
    /// The facts, in the nodes' words.
    pub summary: String,
    /// When the nodes noticed it, in seconds since 1970.
    pub noticed_s: u64,
    /// The number of partitions in which acknowledged writes may be missing.
    pub partitions: u32,
}

/// A change of the ring.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChangeView {
    /// The change's number.
    pub id: u64,
    /// The nodes that join.
    pub joins: BTreeSet<PodId>,
    /// The nodes that leave.
    pub leaves: BTreeSet<PodId>,
    /// Whether it is being cancelled.
    pub cancelled: bool,
    /// Why it is stuck, in the nodes' words.
    pub blocked_by: Vec<String>,
}

impl ChangeView {
    /// The change in words, for people.
    pub fn in_words(&self) -> String {
        let words = self.joins.iter().map(|pod| format!("{pod} joins"));
        let words: Vec<String> = words.chain(self.leaves.iter().map(|pod| format!("{pod} leaves"))).collect();
        if words.is_empty() { "the ring is being balanced".to_owned() } else { listed(words) }
    }
}

/// What is known of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeView {
    /// Whether the other nodes reach it.
    pub up: bool,
    /// Whether most other nodes find it much slower than the rest, or that it keeps going silent.
    pub sick: bool,
    /// The nodes to which its link is cut or slow, in either direction.
    pub bad_links: BTreeSet<PodId>,
    /// The incarnation of its disk. 0: no node has heard of it.
    pub incarnation: u64,
    /// The number of partitions that it is not complete in.
    pub refilling: u32,
    /// The number of hints that it holds for others.
    pub hints: u64,
    /// Whether it refuses writes, because its disk is full or failing.
    pub disk_refuses: bool,
    /// The size of its records, before compression.
    pub data_bytes: u64,
    /// The free space of its volume.
    pub free_bytes: u64,
    /// The fingerprints of the authorities that it has loaded and trusts.
    pub trusts: BTreeSet<String>,
    /// The fingerprint of the authority that signed the certificate it shows.
    pub signed_by: Option<String>,
}

/// What a node that is to be removed says about the data it still has.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProofView {
    /// Whether it has nothing left to hand over.
    pub complete: bool,
    /// The incarnation of the disk that this is said of.
    pub incarnation: u64,
    /// What it still has to do, in its words.
    pub missing: Vec<String>,
}

impl Observed {
    /// Whether a machine is gone for good: it was deleted, or a person gave it the out-of-service taint. A machine
    /// that is only not ready is not gone.
    pub fn is_gone(&self, host: &str) -> bool {
        let Some(hosts) = &self.hosts else { return false };
        hosts.get(host).is_none_or(|host| host.out_of_service)
    }

    /// What is known of a pod's node.
    pub fn node(&self, pod: &PodId) -> Option<&NodeView> {
        self.ring.as_ref()?.nodes.get(pod)
    }

    /// Whether a pod's node is a member of the ring.
    pub(crate) fn is_member(&self, pod: &PodId) -> bool {
        self.ring.as_ref().is_some_and(|ring| ring.members.contains_key(pod))
    }

    /// Why a pod could not start again where it is. A disk whose machine is gone is replaced instead.
    pub(crate) fn misfit(&self, pod: &PodId) -> Option<Misfit> {
        let pinned_to = self.claims.get(pod).and_then(|claim| claim.pinned_to.as_ref());
        if pinned_to.is_some_and(|host| self.is_gone(host)) { None } else { self.misfits.get(pod).copied() }
    }

    /// The ring, if a majority of its members has confirmed it.
    pub(crate) fn confirmed_ring(&self) -> Option<&RingView> {
        self.ring.as_ref().filter(|ring| ring.confirmed)
    }

    /// Whether a pod exists, is ready, and is not being deleted.
    pub(crate) fn is_ready(&self, pod: &PodId) -> bool {
        self.pods.get(pod).is_some_and(|view| view.ready && !view.deleting)
    }

    /// Whether a pod's claim was deleted, so that its disk lasts only as long as the pod. A claim whose finalizer a
    /// user has removed is gone while its pod still runs.
    pub(crate) fn loses_disk_with_pod(&self, pod: &PodId) -> bool {
        self.claims.get(pod).is_none_or(|claim| claim.deleting)
    }

    /// Pods of a StatefulSet, lowest first.
    pub fn pods_of(&self, set: &str) -> impl DoubleEndedIterator<Item = (&PodId, &PodView)> {
        self.pods.range(PodId::new(set, 0)..=PodId::new(set, u32::MAX))
    }

    /// Claims of a StatefulSet's pods, lowest first.
    pub fn claims_of(&self, set: &str) -> impl DoubleEndedIterator<Item = (&PodId, &ClaimView)> {
        self.claims.range(PodId::new(set, 0)..=PodId::new(set, u32::MAX))
    }
}

impl RingView {
    /// Whether the other nodes reach a pod's node.
    pub(crate) fn is_up(&self, pod: &PodId) -> bool {
        self.nodes.get(pod).is_some_and(|node| node.up)
    }

    /// Whether a pod's node is up, and has all the data that it should have.
    pub(crate) fn is_complete(&self, pod: &PodId) -> bool {
        self.nodes.get(pod).is_some_and(|node| node.up && node.refilling == 0)
    }

    /// Whether an incarnation of a pod's disk must not return. Incarnations count up, so all that are older than one
    /// that is gone are gone, too.
    pub fn is_gone(&self, pod: &PodId, incarnation: u64) -> bool {
        self.gone.get(pod).is_some_and(|gone| *gone >= incarnation)
    }

    /// Whether the ring still involves a node: it is a member, joins, leaves, or still hands over.
    pub fn concerns(&self, pod: &PodId) -> bool {
        let moves = |change: &ChangeView| change.joins.contains(pod) || change.leaves.contains(pod);
        self.members.contains_key(pod) || self.leavers.contains(pod) || self.change.as_ref().is_some_and(moves)
    }
}
