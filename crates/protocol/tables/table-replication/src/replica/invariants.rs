//! What holds for a replica between any two events. A broken rule stops the simulator where it breaks, and stops a
//! node before it answers wrongly.
//!
//! All of this follows from the node's own steps. Nothing here depends on what peers say, because a peer may run on an
//! old copy of its disk.

use dynamo_item::Ballot;

use super::{Replica, Role, handover::Ending};
use crate::node::Node;

impl Replica {
    pub fn assert_invariants(&self, node: &Node) {
        let disk = &self.durable;
        assert!(disk.promised <= self.promised, "a promise is in memory before it is on disk");
        assert!(disk.applied.ballot <= disk.promised, "a replica applies only writes of ballots that it has promised");
        assert!(disk.complete <= disk.applied, "a replica is complete only up to a write that it has applied");
        match &self.role {
            Role::Idle => {}
            Role::Leader(leader) => {
                let is_sealing = matches!(leader.ending, Some(Ending::Sealing { .. }));
                let promised = if is_sealing { Ballot::seal(leader.group.epoch) } else { leader.ballot };
                assert_eq!(self.promised, promised, "a leader has promised nothing but its own ballot or seal");
                assert!(self.group.is_present(node.me()), "only a replica leads");
                assert!(leader.durable <= leader.last, "a leader sends each write before it is durable");
                assert!(!is_sealing || !leader.requests.has_writes(), "a leader seals with no write under way");
                assert!(leader.other(node.me()).is_none(), "a leader counts itself once");
            }
            Role::Follower(follower) => {
                assert_eq!(follower.received.ballot, self.promised, "a follower follows the ballot of its promise");
                if let Some(catch_up) = &follower.catch_up {
                    assert!(self.readable.is_none(), "a follower that catches up answers no read");
                    let awaited = catch_up.awaited();
                    assert!(awaited.is_none_or(|at| at > follower.received), "a response waits only for later writes");
                }
            }
        }
    }
}
