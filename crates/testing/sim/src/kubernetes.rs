//! A cluster in Kubernetes, as data: how many operators manage it, what people ask for, and what happens to pods,
//! disks, machines and operators.
//!
//! Node `n` is the pod with number `n / zones` in zone `n % zones`.

use serde::{Deserialize, Serialize};

/// The operators and the events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KubernetesPlan {
    /// How many operators there are. Each believes that it is the only one.
    pub operators: u8,
    /// The events with their times.
    #[serde(rename = "deeds")]
    pub events: Vec<TimedKubernetesEvent>,
}

/// An event and its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedKubernetesEvent {
    /// When it happens, milliseconds.
    pub at_ms: u32,
    /// What happens in Kubernetes.
    #[serde(rename = "deed")]
    pub event: KubernetesEvent,
}

/// Something that people do to the resource or its objects, or that happens to them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum KubernetesEvent {
    /// A person changes the number of nodes.
    Scale {
        /// The new number.
        replicas: u32,
    },
    /// The pods get another template. With the template `bad`, no process starts.
    Roll {
        /// The template's name.
        template: String,
    },
    /// The spec selects another pool of machines.
    Pool {
        /// The pool's name.
        name: String,
        /// How many machines each zone gets in it now. With none, the pool does not exist yet.
        machines: u32,
    },
    /// The spec names another storage class.
    Class {
        /// The class's name.
        name: String,
    },
    /// A person asks a node to move.
    Move {
        /// The node.
        node: u8,
    },
    /// Sets what happens to the disks of nodes that leave.
    Reclaim {
        /// Whether they are deleted.
        delete: bool,
    },
    /// The disks should become larger.
    Grow,
    /// A person gives up a disk.
    GiveUp {
        /// The disk's node.
        node: u8,
    },
    /// A pod is deleted, without any operator's plan.
    DeletePod {
        /// The pod's node.
        node: u8,
    },
    /// All pods are deleted.
    DeleteAllPods,
    /// A pod is deleted, and its next process does not start for a while.
    HoldUp {
        /// The pod's node.
        node: u8,
        /// For how long, seconds.
        for_s: u32,
    },
    /// A volume claim is deleted, if all other disks are complete.
    DeleteClaim {
        /// The claim's node.
        node: u8,
        /// Whether its pod is deleted, too.
        pod: bool,
    },
    /// A pod's machine is lost for good, together with its disk, if all other disks are complete.
    LoseMachine {
        /// The pod's node.
        node: u8,
    },
    /// All machines of a zone are lost with their disks, and new ones come. It happens only to a settled cluster.
    LoseZone {
        /// One of its nodes.
        node: u8,
    },
    /// A person scales a StatefulSet without changing the ring.
    ScaleByHand {
        /// One of its nodes.
        node: u8,
    },
    /// A person edits a StatefulSet's template.
    EditByHand {
        /// One of its nodes.
        node: u8,
    },
    /// An operator dies, with its unfinished write, and comes back later.
    OperatorDies {
        /// The number of the operator's process.
        operator: u8,
        /// After how long, seconds.
        for_s: u32,
    },
    /// An operator is paused in the middle of a write.
    OperatorSleeps {
        /// The number of the operator's process.
        operator: u8,
        /// For how long, seconds.
        for_s: u32,
    },
    /// Operators see old state, write slowly, lose answers, pause and die.
    RoughWeather {
        /// For how long, seconds.
        for_s: u32,
    },
}

impl KubernetesEvent {
    /// Whether the event is possible in a cluster with this many nodes and operators.
    pub(crate) fn fits(&self, nodes: u8, operators: u8) -> bool {
        match self {
            Self::GiveUp { node }
            | Self::Move { node }
            | Self::DeletePod { node }
            | Self::HoldUp { node, .. }
            | Self::DeleteClaim { node, .. }
            | Self::LoseMachine { node }
            | Self::LoseZone { node }
            | Self::ScaleByHand { node }
            | Self::EditByHand { node } => *node < nodes,
            Self::OperatorDies { operator, .. } | Self::OperatorSleeps { operator, .. } => *operator < operators,
            Self::Scale { replicas } => *replicas > 0 && *replicas <= u32::from(nodes),
            Self::Roll { .. }
            | Self::Pool { .. }
            | Self::Class { .. }
            | Self::Reclaim { .. }
            | Self::Grow
            | Self::DeleteAllPods
            | Self::RoughWeather { .. } => true,
        }
    }
}
