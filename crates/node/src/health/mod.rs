//! Shows the [verdict on the cluster's health](dynamo_health) to people, load balancers and clients. It decides nothing
//! about the health of a node.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `problems` | the verdict with names and sentences, for the admin API and the log |
//! | `observe` | the log and the metrics |
//! | `demotion` | whether this node is demoted, and when it then ends a client's connection |

mod demotion;
mod observe;
mod problems;

use std::sync::Arc;

use dynamo_wire::v1::HealthProblem;
use tokio::sync::watch;

pub use self::demotion::Demotion;
use self::observe::Observer;
use crate::{cluster::membership::Membership, lifecycle::probes::Readiness, local_node::LocalNode};

/// The sick nodes and the bad links, as this node sees them now.
pub fn problems(membership: &Membership) -> Vec<HealthProblem> {
    // Gossip sets the verdict under the lock that guards the names, so the verdict must not stay borrowed.
    let verdict = membership.verdict().borrow().clone();
    problems::of(&verdict, |id| membership.name_of(id))
}

/// Follows each change of the verdict, until `end` turns true.
pub async fn run(
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    readiness: Arc<Readiness>,
    mut end: watch::Receiver<bool>,
) {
    let mut verdicts = membership.verdict();
    let mut observer = Observer::new(membership.name_of(node.cluster.me));
    loop {
        let verdict = verdicts.borrow_and_update().clone();
        let is_demoted = verdict.is_demoted(node.cluster.me);
        node.demotion.set(is_demoted);
        readiness.set_demoted(is_demoted).await;
        observer.observe(problems::of(&verdict, |id| membership.name_of(id)));
        tokio::select! {
            _ = end.wait_for(|end| *end) => return,
            Ok(()) = verdicts.changed() => {}
        }
    }
}
