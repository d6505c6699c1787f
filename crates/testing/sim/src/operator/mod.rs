//! Simulated operators. They use the real planner and the model of Kubernetes from the planner's tests. The model's
//! pods are the hosts of the run.
//!
//! `nodes` is the interface between the model and the nodes, and `world/kubernetes.rs` carries it out.

mod nodes;

use dynamo_operator_planner::RingView;
pub use nodes::{AdminRequest, Change, Nodes, ReportedDisk};

/// This bit marks the numbers of operators' requests. It tells their responses from those for administrators.
pub const OPERATOR_REQUEST: u64 = 1 << 62;

/// A node's response to an operator.
#[derive(Debug)]
pub enum OperatorResponse {
    /// The ring, as the node describes it.
    Ring { request: u64, node: u8, ring: Box<RingView> },
    /// The result of a change.
    Changed { request: u64, made: bool },
}
