//! Runs the [drain and the shutdown of a node](dynamo_node_drivers::stop), and says which callers may ask for a drain.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use dynamo_bucket_requests::Availability;
use dynamo_gossip::Phase;
use dynamo_node_drivers::stop::{self, Action, Host, Sequence, Shutdown};
use dynamo_ring::NodeId;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::probes::Readiness;
use crate::{cluster::membership::Membership, front::dynamodb::Port, local_node::LocalNode};

/// The longest time that a caller may allow.
pub const TIMEOUT_MAX_S: u64 = 3600;

/// The parts of the node that a drain and a shutdown need.
#[derive(Clone)]
pub struct StoppingNode {
    /// For hints and requests.
    pub node: Arc<LocalNode>,
    /// To tell the peers.
    pub membership: Arc<Membership>,
    /// To tell load balancers.
    pub readiness: Arc<Readiness>,
    /// The port of the DynamoDB API, if the node has it.
    pub dynamodb: Option<Arc<Port>>,
}

impl StoppingNode {
    /// Drains the node, for at most `time_limit`. Returns the result as a message for users.
    pub async fn drain(&self, time_limit: Duration) -> String {
        tracing::info!(target: "dynamo_node::handover", seconds = time_limit.as_secs(), "handing over before a stop");
        let mut drain = stop::Drain::new(time_limit.as_micros() as u64, self.now_us());
        while let Some(action) = drain.next_action(self) {
            self.carry_out(action).await;
        }

        let hints = self.node.store.counters().hints();
        let requests = self.node.in_flight();
        tracing::info!(target: "dynamo_node::handover", hints, requests, "handed over: waiting to be told to stop");
        format!(
            "handed over: {hints} hints are held still, for nodes that are down, and {requests} requests are in \
             flight\n"
        )
    }

    /// Hands over, refuses new requests, and finishes those in flight. `close_sessions` runs beside that last step.
    pub async fn shut_down(&self, time_limit: Duration, close_sessions: impl Future<Output = ()> + Send + 'static) {
        let mut shutdown = Shutdown::new(time_limit.as_micros() as u64);
        let mut close_sessions = Some(close_sessions);
        let mut closing = JoinSet::new();
        while let Some(action) = shutdown.next_action(self) {
            self.carry_out(action).await;
            if action == Action::RefuseRequests {
                closing.spawn(close_sessions.take().expect("a shutdown begins to refuse requests once"));
                if let Some(port) = self.dynamodb.clone() {
                    closing.spawn(async move { port.close(time_limit).await });
                }
            }
        }
        closing.join_all().await;
    }

    async fn carry_out(&self, action: Action) {
        match action {
            Action::Sleep(us) => sleep(Duration::from_micros(us)).await,
            Action::Announce { timeout_us } => {
                self.readiness.draining().await;
                let _ = timeout(Duration::from_micros(timeout_us), self.membership.announce(Phase::Draining)).await;
            }
            Action::StopLeading => self.node.tables.stop_leading(),
            Action::AwaitQuietPort { timeout_us } => {
                if let Some(port) = &self.dynamodb {
                    let _ = timeout(Duration::from_micros(timeout_us), port.until_quiet()).await;
                }
            }
            Action::RefuseRequests => self.node.requests.stop(),
            Action::ReportUnfinished => tracing::warn!(
                target: "dynamo_node::server",
                requests = self.node.in_flight(),
                "requests were not finished in time; their clients see the connection close"
            ),
        }
    }
}

impl Host for StoppingNode {
    fn now_us(&self) -> u64 {
        self.node.clock.now_us()
    }

    fn transferable_partitions(&self) -> usize {
        self.node.tables.summary().transferable
    }

    fn requests_in_flight(&self) -> usize {
        self.node.in_flight()
    }

    fn hint_targets(&self) -> Vec<NodeId> {
        let held = self.node.store.counters().hints_by_target();
        held.iter().filter(|(_, hints)| hints.count > 0).map(|(target, _)| *target).collect()
    }

    fn availability_of_member(&self, node: NodeId) -> Option<Availability> {
        let view = self.node.cluster.view();
        view.ring().member(node)?;
        view.peer(node).map(|peer| peer.availability())
    }
}

/// Both ends of a connection to the HTTP port.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionEnds {
    /// The caller's address.
    pub from: SocketAddr,
    /// The address of this node's end. `None` if it is not known.
    pub at: Option<SocketAddr>,
}

impl ConnectionEnds {
    /// Whether the caller is on this machine: it has a loopback address, or the same address as this node's end.
    pub fn is_local(&self) -> bool {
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
    fn only_a_caller_on_this_machine_is_local() {
        let ends = |from: &str, at: &str| ConnectionEnds { from: from.parse().unwrap(), at: Some(at.parse().unwrap()) };
        for (from, at) in [
            ("127.0.0.1:5", "127.0.0.1:9400"),
            ("[::1]:5", "[::1]:9400"),
            ("[::ffff:127.0.0.1]:5", "[::ffff:127.0.0.1]:9400"),
            ("10.0.0.7:5", "10.0.0.7:9400"),
            ("[::ffff:10.0.0.7]:5", "10.0.0.7:9400"),
        ] {
            assert!(ends(from, at).is_local(), "{from}");
        }
        for (from, at) in
            [("10.0.0.8:5", "10.0.0.7:9400"), ("[fd00::1]:5", "[fd00::2]:9400"), ("0.0.0.0:5", "0.0.0.0:9400")]
        {
            assert!(!ends(from, at).is_local(), "{from}");
        }
        assert!(!ConnectionEnds { from: "10.0.0.8:5".parse().unwrap(), at: None }.is_local());
    }
}
