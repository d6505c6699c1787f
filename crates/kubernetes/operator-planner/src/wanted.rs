//! What a DynamoCluster asks for, as far as the planner needs it.
//!
//! The operator fills this in from the resource. It applies what needs no decision (Services, accounts, policies)
//! without the planner.

use std::collections::BTreeMap;

use crate::names::{PodId, Uid};

/// What is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The resource's name. Its StatefulSets are called `<cluster>-<zone>`.
    pub cluster: String,
    /// Whether the spec names the cluster that the volumes belong to.
    pub has_identity: bool,
    /// The number of nodes in the whole cluster.
    pub replicas: u32,
    /// The zones, in the order in which they are filled. `None`: the zones that were found when the cluster was
    /// founded.
    pub zones: Option<Vec<ZoneWanted>>,
    /// N: the number of replicas of each key.
    pub n: u32,
    /// The name of the pods' template: a hash of the parts of the spec that pods are rendered from. It does not
    /// depend on the rendered result, so a new operator release that renders differently restarts no pod.
    pub template: String,
    /// The size of the nodes' volumes, and what becomes of those that are not needed.
    pub storage: StorageWanted,
    /// What a person asks for in `spec.maintenance`.
    pub maintenance: Maintenance,
    /// How many seconds a machine has to be gone before the disk on it is given up.
    pub replace_after_s: u64,
    /// Set if each node's memory limit is lower than its settings need.
    pub memory_short: Option<MemoryShort>,
}

/// A memory limit under which a node is killed when it has load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryShort {
    /// The limit of a node's container.
    pub limit_bytes: u64,
    /// What the settings need.
    pub needed_bytes: u64,
}

/// A zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneWanted {
    /// Its name: the value of the label on machines. It can be a part of a DNS name.
    pub name: String,
    /// The weight of each of its nodes in the ring.
    pub weight: u32,
    /// The size of its volumes, if it differs from the other zones'.
    pub storage_bytes: Option<u64>,
    /// The storage class of its volumes, if it differs from the other zones'.
    pub storage_class: Option<String>,
}

/// Volumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageWanted {
    /// The size of each volume, unless its zone has another.
    pub size_bytes: u64,
    /// The size up to which volumes grow by themselves, and which none may exceed. `None`: they do not.
    pub max_bytes: Option<u64>,
    /// The space that each node keeps free.
    pub reserve_bytes: u64,
    /// The storage class of each volume, unless its zone has another. `None`: any, and the default for new volumes.
    pub class: Option<String>,
    /// What happens to a volume after its node has left.
    pub on_scale_down: Reclaim,
}

/// What happens to a volume that is not needed any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reclaim {
    /// It is deleted.
    Delete,
    /// It stays. If its pod is wanted again, the node empties it and begins a new incarnation.
    Retain,
}

/// What a person asks for in `spec.maintenance`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Maintenance {
    /// Only report what would be done.
    pub plan_only: bool,
    /// Do nothing that moves data or stops a pod.
    pub paused: bool,
    /// Stop all pods, and keep their disks.
    pub hibernate: bool,
    /// Disks to give up now, each with its claim's uid, so that this happens only once.
    pub replace: BTreeMap<PodId, Uid>,
    /// Nodes that hand their data to a successor, each with its claim's uid.
    pub moves: BTreeMap<PodId, Uid>,
    /// Restart pods for this template one at a time, even if a range loses its quorum meanwhile.
    pub restart_anyway: Option<String>,
}
