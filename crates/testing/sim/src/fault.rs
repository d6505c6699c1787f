//! Faults, as data: what goes wrong, where, when, and for how long.
//!
//! Nodes are numbered from 0. For the network, the clients are further endpoints, numbered after the nodes.

use serde::{Deserialize, Serialize};

/// A fault and its time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedFault {
    /// When it begins, milliseconds.
    pub at_ms: u32,
    /// How long it lasts, milliseconds. All faults end when the run does.
    pub for_ms: u32,
    /// What goes wrong.
    pub what: Fault,
}

/// A kind of fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// A node crashes, and is started again at the end.
    Crash {
        /// The node's number in the plan, from 0.
        node: u8,
        /// Whether its host fails, too. Data that was not synced may then be lost, and peers get no refused
        /// connections.
        power: bool,
    },
    /// A node is stopped in order, and is started again at the end.
    Restart {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node's process is paused, and goes on at the end without noticing.
    Pause {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// No message gets from some endpoints to others.
    Cut {
        /// The numbers of the sending nodes.
        from: Vec<u8>,
        /// The numbers of the receiving nodes.
        to: Vec<u8>,
        /// Whether the opposite direction is cut, too.
        both: bool,
        /// The period with which the cut comes and goes, milliseconds. 0: it lasts all the time.
        flap_ms: u32,
    },
    /// The path from some endpoints to others is slow or unreliable.
    Bad {
        /// The numbers of the sending nodes.
        from: Vec<u8>,
        /// The numbers of the receiving nodes.
        to: Vec<u8>,
        /// Extra time for each message, microseconds.
        slow_us: u32,
        /// Of a thousand messages, how many are lost. A stream sends them again, gossip does not.
        loss: u32,
        /// Of a thousand gossip messages, how many arrive twice.
        duplicate: u32,
        /// Of a thousand gossip messages, how many are overtaken by later ones.
        reorder: u32,
    },
    /// The connections between two nodes are reset.
    Reset {
        /// One node.
        one: u8,
        /// The other node.
        other: u8,
    },
    /// A node's disk is full.
    DiskFull {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node's disk has only its reserve left.
    DiskAtReserve {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node's disk fails to sync.
    DiskFailing {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node's disk is slow.
    DiskSlow {
        /// The node's number in the plan, from 0.
        node: u8,
        /// By which factor.
        times: u32,
    },
    /// Each sync of a node's disk takes longer. Its reads and its other writes do not.
    SlowSyncs {
        /// The node's number in the plan, from 0.
        node: u8,
        /// By how many milliseconds.
        ms: u32,
    },
    /// A node has a small quota of processor time. Once that is used up, it stands still until the next period.
    Starved {
        /// The node's number in the plan, from 0.
        node: u8,
        /// The most events that it handles in each 100 ms.
        events: u32,
    },
    /// Bits flip in some values on a node's disk.
    BitFlips {
        /// The node's number in the plan, from 0.
        node: u8,
        /// How many values.
        count: u32,
    },
    /// A node crashes and loses its disk. It is started again at the end with an empty one.
    Wipe {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node crashes, and is started again at the end with older files of its engine: those from the beginning of the
    /// previous fault of this kind. The high-water file beside them is current, and shows the loss. The first such
    /// fault only takes the copy.
    RollBack {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node crashes, and is started again at the end with an older copy of its whole disk: the one from the
    /// beginning of the previous fault of this kind. Nothing on it shows what came later. The first such fault only
    /// takes the copy.
    PutBack {
        /// The node's number in the plan, from 0.
        node: u8,
    },
    /// A node crashes, and is started again at the end with a copy of another node's disk. It refuses that disk, and
    /// gets its own back two seconds later.
    Clone {
        /// The node's number in the plan, from 0.
        node: u8,
        /// The node whose disk is copied.
        of: u8,
    },
    /// Nodes get other addresses: new ones, or those of each other. The nodes concerned are stopped, and are started
    /// again at the end. The configuration still names the first addresses.
    Move {
        /// The address of each node, as a number. A node's first address is its own number.
        places: Vec<u8>,
    },
    /// A node's wall clock jumps, and jumps back at the end.
    Clock {
        /// The node's number in the plan, from 0.
        node: u8,
        /// By how many milliseconds.
        by_ms: i64,
    },
    /// One caller floods the cluster with calls. A plan has one flood at a time.
    Overload {
        /// Its calls, in percent of what the cluster can do.
        percent: u32,
        /// The nodes that get them in turn.
        doors: Vec<u8>,
    },
}

impl Fault {
    /// Whether the fault is possible in a cluster with this many nodes and endpoints.
    pub(crate) fn fits(&self, nodes: u8, endpoints: u8) -> bool {
        match self {
            Self::Crash { node, .. }
            | Self::Restart { node }
            | Self::Pause { node }
            | Self::DiskFull { node }
            | Self::DiskAtReserve { node }
            | Self::DiskFailing { node }
            | Self::DiskSlow { node, .. }
            | Self::SlowSyncs { node, .. }
            | Self::Starved { node, .. }
            | Self::BitFlips { node, .. }
            | Self::Wipe { node }
            | Self::RollBack { node }
            | Self::PutBack { node }
            | Self::Clock { node, .. } => *node < nodes,
            Self::Clone { node, of } => node.max(of) < &nodes && node != of,
            Self::Move { places } => {
                let is_repeated = |at: usize| places[..at].contains(&places[at]);
                places.len() == usize::from(nodes) && !(0..places.len()).any(is_repeated)
            }
            Self::Overload { percent, doors: listeners } => {
                *percent > 0 && listeners.iter().max().is_some_and(|node| *node < nodes)
            }
            Self::Reset { one, other } => one.max(other) < &nodes && one != other,
            Self::Cut { from, to, .. } | Self::Bad { from, to, .. } => {
                from.iter().chain(to).all(|endpoint| *endpoint < endpoints)
            }
        }
    }
}
