//! The two sequences with which a node goes away in order.
//!
//! A [`Drain`] turns peers and load balancers to other nodes, while this node still answers requests. Kubernetes asks
//! for it with a `preStop` hook. A [`Shutdown`] follows when the process is told to stop, with or without a drain. A
//! node that is killed without either loses nothing: it keeps its hints, and delivers them after its next start.
//!
//! The host carries out each [`Action`] of a [`Sequence`], and waits until that one is done before it asks for the
//! next. After a shutdown it ends the streams of its peers, and closes the store.

use dynamo_bucket_requests::Availability;
use dynamo_ring::NodeId;

/// The time limit for telling all peers.
const ANNOUNCE_US: u64 = 1_000_000;
/// How often the node checks whether it has handed over its partitions.
const HANDOVER_POLL_US: u64 = 10_000;
/// How often a drain checks the hints and the requests.
const DRAIN_POLL_US: u64 = 20_000;
/// How often a shutdown checks the requests.
const SHUTDOWN_POLL_US: u64 = 5_000;
/// A drain ends when the node has had no requests for this long. A short pause between requests does not count.
const QUIET_US: u64 = 200_000;

/// What a stopping node knows. No method waits or changes anything.
pub trait Host {
    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// The number of partitions that this node leads, and that another replica could take over.
    fn transferable_partitions(&self) -> usize;
    /// The number of unfinished requests of clients, including calls that wait for their turn.
    fn requests_in_flight(&self) -> usize;
    /// The nodes for which this one holds hints.
    fn hint_targets(&self) -> Vec<NodeId>;
    /// The state of a member of the ring, as requests use it. `None` if the node is no member.
    fn availability_of_member(&self, node: NodeId) -> Option<Availability>;
}

/// What the host has to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Wait for so many microseconds.
    Sleep(u64),
    /// Report that the node is not ready. Then announce [`Phase::Draining`](dynamo_gossip::Phase::Draining), and wait
    /// for the peers' receipts.
    Announce {
        /// The longest wait.
        timeout_us: u64,
    },
    /// Tell the tables that the node is not serving, so that they pass its partitions to other leaders.
    StopLeading,
    /// Wait until the port of the DynamoDB API has had no call for its configured time, if the node has that port.
    AwaitQuietPort {
        /// The longest wait.
        timeout_us: u64,
    },
    /// Refuse new requests of clients, and begin to close their connections.
    RefuseRequests,
    /// Log that requests were not finished in time.
    ReportUnfinished,
}

/// A [`Drain`] or a [`Shutdown`].
pub trait Sequence {
    /// What the host has to do next. `None` at the end.
    fn next_action(&mut self, host: &impl Host) -> Option<Action>;
}

/// Hands over, delivers the hints for nodes that are up, and waits until clients have turned to other nodes. The node
/// keeps answering requests, so clients that have not noticed yet see no failure.
pub struct Drain {
    stage: DrainStage,
    /// The time limit of all stages together.
    until_us: u64,
}

enum DrainStage {
    Announce,
    StopLeading,
    HandOver,
    DeliverHints,
    /// The port is quiet, and the wait for the other requests begins.
    PortIsQuiet,
    AwaitQuiet {
        since_us: u64,
    },
}

impl Drain {
    /// A drain that takes at most `time_limit_us`.
    pub fn new(time_limit_us: u64, now_us: u64) -> Self {
        Self { stage: DrainStage::Announce, until_us: now_us + time_limit_us }
    }
}

impl Sequence for Drain {
    fn next_action(&mut self, host: &impl Host) -> Option<Action> {
        let now = host.now_us();
        let left_us = self.until_us.saturating_sub(now);
        loop {
            match &mut self.stage {
                DrainStage::Announce => {
                    self.stage = DrainStage::StopLeading;
                    return Some(Action::Announce { timeout_us: ANNOUNCE_US.min(left_us) });
                }
                DrainStage::StopLeading => {
                    self.stage = DrainStage::HandOver;
                    return Some(Action::StopLeading);
                }
                DrainStage::HandOver if left_us > 0 && host.transferable_partitions() > 0 => {
                    return Some(Action::Sleep(HANDOVER_POLL_US));
                }
                DrainStage::HandOver => self.stage = DrainStage::DeliverHints,
                DrainStage::DeliverHints if left_us > 0 && has_deliverable_hints(host) => {
                    return Some(Action::Sleep(DRAIN_POLL_US));
                }
                DrainStage::DeliverHints => {
                    self.stage = DrainStage::PortIsQuiet;
                    // SDKs know only a load balancer, which goes on to send them here for a while.
                    return Some(Action::AwaitQuietPort { timeout_us: left_us });
                }
                DrainStage::PortIsQuiet => self.stage = DrainStage::AwaitQuiet { since_us: now },
                DrainStage::AwaitQuiet { since_us } => {
                    if host.requests_in_flight() > 0 {
                        *since_us = now;
                    }
                    let is_over = left_us == 0 || now >= *since_us + QUIET_US;
                    return if is_over { None } else { Some(Action::Sleep(DRAIN_POLL_US)) };
                }
            }
        }
    }
}

/// Whether the node holds hints for nodes that are up, or for nodes that have left the ring, whose keys have other
/// replicas now.
fn has_deliverable_hints(host: &impl Host) -> bool {
    let is_deliverable =
        |target| host.availability_of_member(target).is_none_or(|availability| availability == Availability::Up);
    host.hint_targets().into_iter().any(is_deliverable)
}

/// Hands over, then refuses new requests, and finishes those in flight.
pub struct Shutdown {
    stage: ShutdownStage,
    /// The time limit of the handover, and again of the requests.
    timeout_us: u64,
}

enum ShutdownStage {
    Announce,
    StopLeading,
    HandOver { until_us: u64 },
    FinishRequests { until_us: u64 },
    Done,
}

impl Shutdown {
    /// A shutdown that waits at most `timeout_us` for the handover, and as long again for the requests.
    pub fn new(timeout_us: u64) -> Self {
        Self { stage: ShutdownStage::Announce, timeout_us }
    }
}

impl Sequence for Shutdown {
    fn next_action(&mut self, host: &impl Host) -> Option<Action> {
        let now = host.now_us();
        match self.stage {
            ShutdownStage::Announce => {
                self.stage = ShutdownStage::StopLeading;
                Some(Action::Announce { timeout_us: ANNOUNCE_US })
            }
            ShutdownStage::StopLeading => {
                self.stage = ShutdownStage::HandOver { until_us: now + self.timeout_us };
                Some(Action::StopLeading)
            }
            ShutdownStage::HandOver { until_us } if now < until_us && host.transferable_partitions() > 0 => {
                Some(Action::Sleep(HANDOVER_POLL_US))
            }
            ShutdownStage::HandOver { .. } => {
                self.stage = ShutdownStage::FinishRequests { until_us: now + self.timeout_us };
                Some(Action::RefuseRequests)
            }
            ShutdownStage::FinishRequests { .. } if host.requests_in_flight() == 0 => None,
            ShutdownStage::FinishRequests { until_us } if now < until_us => Some(Action::Sleep(SHUTDOWN_POLL_US)),
            ShutdownStage::FinishRequests { .. } => {
                self.stage = ShutdownStage::Done;
                Some(Action::ReportUnfinished)
            }
            ShutdownStage::Done => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// A node that leads, has requests and holds a hint until the given times.
    #[derive(Default)]
    struct Node {
        now_us: u64,
        leads_until_us: u64,
        is_busy_until_us: u64,
        has_hint_until_us: u64,
        hint_target: Option<Availability>,
    }

    impl Host for Node {
        fn now_us(&self) -> u64 {
            self.now_us
        }

        fn transferable_partitions(&self) -> usize {
            usize::from(self.now_us < self.leads_until_us)
        }

        fn requests_in_flight(&self) -> usize {
            usize::from(self.now_us < self.is_busy_until_us)
        }

        fn hint_targets(&self) -> Vec<NodeId> {
            if self.now_us < self.has_hint_until_us { vec![NodeId(2)] } else { Vec::new() }
        }

        fn availability_of_member(&self, _: NodeId) -> Option<Availability> {
            self.hint_target
        }
    }

    /// Returns the actions other than sleeps with their times, and the time of the end.
    fn run(mut sequence: impl Sequence, mut node: Node) -> (Vec<(u64, Action)>, u64) {
        let mut actions = Vec::new();
        while let Some(action) = sequence.next_action(&node) {
            match action {
                Action::Sleep(us) => node.now_us += us,
                action => actions.push((node.now_us, action)),
            }
        }
        (actions, node.now_us)
    }

    #[test]
    fn a_shutdown_refuses_requests_only_after_the_handover() {
        let node = Node { leads_until_us: SECOND, is_busy_until_us: 2 * SECOND, ..Node::default() };
        let expected = vec![
            (0, Action::Announce { timeout_us: SECOND }),
            (0, Action::StopLeading),
            (SECOND, Action::RefuseRequests),
        ];
        assert_eq!(run(Shutdown::new(5 * SECOND), node), (expected, 2 * SECOND));
    }

    #[test]
    fn a_shutdown_gives_the_handover_and_the_requests_each_the_whole_timeout() {
        let node = Node { leads_until_us: u64::MAX, is_busy_until_us: u64::MAX, ..Node::default() };
        let (actions, _) = run(Shutdown::new(5 * SECOND), node);
        assert_eq!(actions[2..], [(5 * SECOND, Action::RefuseRequests), (10 * SECOND, Action::ReportUnfinished)]);
    }

    #[test]
    fn a_drain_waits_only_for_hints_that_it_can_deliver() {
        for (hint_target, delivered_us) in
            [(Some(Availability::Up), SECOND), (None, SECOND), (Some(Availability::Down), 0)]
        {
            let node = Node { has_hint_until_us: SECOND, hint_target, ..Node::default() };
            assert_eq!(run(Drain::new(5 * SECOND, 0), node).1, delivered_us + QUIET_US, "{hint_target:?}");
        }
    }

    #[test]
    fn a_drain_ends_at_its_time_limit_and_refuses_no_request() {
        let node = Node { leads_until_us: u64::MAX, is_busy_until_us: u64::MAX, ..Node::default() };
        let (actions, ended_us) = run(Drain::new(5 * SECOND, 0), node);
        assert_eq!(ended_us, 5 * SECOND);
        assert!(actions.iter().all(|(_, action)| *action != Action::RefuseRequests));
    }
}
