//! The kinds of a [`HealthProblem`].

use crate::v1::HealthProblem;

impl HealthProblem {
    /// The kind of a node about which most others complain.
    pub const SICK_NODE: &str = "sick-node";
    /// The kind of a link between two nodes that are not sick.
    pub const BAD_LINK: &str = "bad-link";

    /// The name of the sick node, if the problem is one.
    pub fn sick_node(&self) -> Option<&str> {
        if self.kind == Self::SICK_NODE { self.nodes.first().map(String::as_str) } else { None }
    }

    /// The other end of the bad link, if the problem is one of this node's links.
    pub fn link_from(&self, node: &str) -> Option<&str> {
        match self.nodes.as_slice() {
            [near, far] | [far, near] if self.kind == Self::BAD_LINK && near == node => Some(far),
            _ => None,
        }
    }
}
