//! Drains the node before its process is told to stop. Kubernetes asks for this with a `preStop` hook. Peers and load
//! balancers turn to other nodes, and this node delivers the hints that it keeps for nodes that are up.
//!
//! The node keeps answering requests, so clients that have not noticed yet see no failure. A node that is stopped
//! without this loses nothing: it keeps its hints, and delivers them after its next start.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use dynamo_bucket_requests::Standing;
use dynamo_gossip::Phase;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::probes::Readiness;
use crate::{cluster::membership::Membership, front::dynamodb::Port, local_node::LocalNode};

/// How often the node checks whether it is done.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The time limit for telling all peers.
const TELL: Duration = Duration::from_secs(1);
/// The node must have no requests for this long. A short pause between requests does not count.
const QUIET: Duration = Duration::from_millis(200);
/// The longest time that a caller may allow.
pub const TIMEOUT_MAX_S: u64 = 3600;

/// The parts of the node that draining needs.
pub struct Drain {
    /// For hints and requests.
    pub node: Arc<LocalNode>,
    /// To tell the peers.
    pub membership: Arc<Membership>,
    /// To tell load balancers.
    pub readiness: Arc<Readiness>,
    /// The port of the DynamoDB API, if the node has it.
    pub dynamodb: Option<Arc<Port>>,
}

impl Drain {
    /// Drains the node, for at most `time_limit`. Returns the result as a message for users.
    pub async fn run(&self, time_limit: Duration) -> String {
        let until = Instant::now() + time_limit;
        tracing::info!(target: "dynamo_node::handover", seconds = time_limit.as_secs(), "handing over before a stop");
        self.readiness.draining().await;
        let _ = timeout(TELL.min(time_limit), self.membership.announce(Phase::Draining)).await;
        self.node.tables.hand_over(until).await;
        while self.deliverable() > 0 && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
        }
        // SDKs know only a load balancer, which goes on to send them here for a while.
        if let Some(port) = &self.dynamodb {
            let _ = timeout_at(until, port.until_quiet()).await;
        }
        let mut quiet_since = Instant::now();
        while quiet_since.elapsed() < QUIET && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
            if self.node.in_flight() > 0 {
                quiet_since = Instant::now();
            }
        }
        let hints = self.node.store.counters().hints();
        let requests = self.node.in_flight();
        tracing::info!(target: "dynamo_node::handover", hints, requests, "handed over: waiting to be told to stop");
        format!(
            "handed over: {hints} hints are held still, for nodes that are down, and {requests} requests are in \
             flight\n"
        )
    }

    /// The number of hints that can be delivered: those for nodes that are up, and for nodes that have left the ring,
    /// whose keys have other replicas now.
    fn deliverable(&self) -> u64 {
        let view = self.node.cluster.view();
        let held = self.node.store.counters().hints_by_target();
        let up =
            |id| view.ring().member(id).is_none() || view.peer(id).is_some_and(|peer| peer.standing() == Standing::Up);
        held.iter().filter(|(target, _)| up(**target)).map(|(_, held)| held.count).sum()
    }
}

/// Both ends of a connection to the HTTP port.
#[derive(Debug, Clone, Copy)]
pub struct Ends {
    /// The caller's address.
    pub from: SocketAddr,
    /// The address of this node's end. `None` if it is not known.
    pub at: Option<SocketAddr>,
}

impl Ends {
    /// Whether the caller is on this machine: it has a loopback address, or the same address as this node's end.
    pub fn are_here(&self) -> bool {
        let from = canonical(self.from);
        from.is_loopback() || self.at.is_some_and(|at| canonical(at) == from && !from.is_unspecified())
    }
}

/// An IPv4 address may be written as an IPv6 one.
fn canonical(address: SocketAddr) -> IpAddr {
    address.ip().to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_here() {
        let ends = |from: &str, at: &str| Ends { from: from.parse().unwrap(), at: Some(at.parse().unwrap()) };
        for (from, at) in [
            ("127.0.0.1:5", "127.0.0.1:9400"),
            ("[::1]:5", "[::1]:9400"),
            ("[::ffff:127.0.0.1]:5", "[::ffff:127.0.0.1]:9400"),
            ("10.0.0.7:5", "10.0.0.7:9400"),
            ("[::ffff:10.0.0.7]:5", "10.0.0.7:9400"),
        ] {
            assert!(ends(from, at).are_here(), "{from}");
        }
        for (from, at) in
            [("10.0.0.8:5", "10.0.0.7:9400"), ("[fd00::1]:5", "[fd00::2]:9400"), ("0.0.0.0:5", "0.0.0.0:9400")]
        {
            assert!(!ends(from, at).are_here(), "{from}");
        }
        assert!(!Ends { from: "10.0.0.8:5".parse().unwrap(), at: None }.are_here());
    }
}
