//! The one type behind all gRPC services that need nothing but the node and its membership.
//!
//! For each further type with an async trait, the compiler proves anew that [`LocalNode`] is `Sync`. That takes about
//! four seconds of a build.

use std::sync::Arc;

use crate::{cluster::membership::Membership, local_node::LocalNode};

/// Each service implements its trait for this.
#[derive(Clone)]
pub struct NodeService {
    /// This node.
    pub node: Arc<LocalNode>,
    /// Knows the other nodes.
    pub membership: Arc<Membership>,
}
