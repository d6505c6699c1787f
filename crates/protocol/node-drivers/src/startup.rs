//! Lets a node that starts find its peers before it takes requests (§4.8).
//!
//! A node without connections to its peers would find too few replicas for its first requests. A node never waits long,
//! because one has to be the first, and it may be the only one. The exception is a later node with an empty disk: it
//! waits until it has the ring.
//!
//! The host first greets the nodes of its configuration, and starts its links, gossip and maintenance. Then it carries
//! out each [`Action`] of [`Startup::next_action`], and waits until that one is done before it asks for the next.

use dynamo_bucket_requests::Availability;
use dynamo_gossip::{Gossip, PeerState};
use dynamo_maintenance::start::{Start, Verdict};
use dynamo_ring::NodeId;

use crate::maintenance::FIRST_VERSION;

/// How often the node checks what it waits for.
const POLL_US: u64 = 5_000;
/// How long a member of the first ring waits for gossip, if a node has answered it. Each round tries another seed.
const GOSSIP_US: u64 = 10_000_000;
/// How often the log says that the node still lacks the ring.
const REMINDER_US: u64 = 30_000_000;

/// What a starting node knows. No method waits or changes anything.
pub trait Host {
    /// This node.
    fn me(&self) -> NodeId;
    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// Reads from gossip. `read` may run under a lock, and calls no other method.
    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T;
    /// What rollback detection has found about the disk.
    fn verdict(&self) -> Verdict;
    /// The version of the ring configuration by which requests go.
    fn ring_version(&self) -> u64;
    /// The members of that ring.
    fn ring_members(&self) -> Vec<NodeId>;
    /// The other nodes in the view.
    fn peers(&self) -> Vec<PeerLink>;
    /// Whether the node was told to stop. It then waits no longer.
    fn is_stopping(&self) -> bool;
}

/// A peer to which the node has links.
#[derive(Debug, Clone, Copy)]
pub struct PeerLink {
    /// The node at the other end of the link.
    pub id: NodeId,
    /// Its state, as requests use it.
    pub availability: Availability,
    /// Whether the foreground stream to it is open.
    pub is_open: bool,
}

/// What the host has to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Wait for so many microseconds.
    Sleep(u64),
    /// Log that no peer answers yet.
    ReportAlone,
    /// Log that the node has not learnt the cluster's ring yet.
    ReportNoRing,
    /// Take the requests of clients from now on.
    TakeRequests,
    /// Let the tables lead, announce [`Phase::Serving`](dynamo_gossip::Phase::Serving), and then report readiness. A
    /// node that was told to drain meanwhile does none of this.
    BecomeReady,
}

/// The start of a node.
pub struct Startup {
    stage: Stage,
    /// The peers that have answered the greeting.
    greeted: Vec<NodeId>,
    /// Whether the node knows only the ring of its configuration, and has no data of that ring.
    lacks_ring: bool,
    connect_timeout_us: u64,
}

#[derive(Debug, Clone, Copy)]
enum Stage {
    /// The node waits for streams to the peers that have answered the greeting, and for the verdict on its disk. Peers
    /// that are up soon report what they remember about the disk.
    ConnectGreeted(PeerWait),
    /// No peer answers. The node waits for as long as it suspects itself, because its machine may not be on the network
    /// yet. Until then any other node serves clients better.
    Alone,
    /// The node is no longer alone. Where one peer has answered, others are usually up as well.
    ConnectOthers(PeerWait),
    /// A node with an empty disk waits until it goes by the cluster's ring. Under the first ring it would look for keys
    /// on nodes that have left, and would report that it has nothing to fetch.
    LearnRing(RingWait),
    /// The cluster's ring may have members that the first ring has not.
    ConnectMembers {
        until_us: u64,
    },
    TakeRequests,
    BecomeReady,
    Done,
}

/// A wait for the peers and for the verdict on the disk.
#[derive(Debug, Clone, Copy)]
struct PeerWait {
    until_us: u64,
    /// Stays set, so that a peer that fails later does not hold up the start.
    were_peers_ready: bool,
}

#[derive(Debug, Clone, Copy)]
struct RingWait {
    /// When a founder starts on the first ring after all. `None` for a later node, which never does.
    give_up_at_us: Option<u64>,
    remind_at_us: u64,
}

/// Whether a node knows only the ring of its configuration, and has no data of that ring. A *founder* is a member of
/// that ring.
pub fn lacks_ring(ring_version: u64, start: &Start, is_founder: bool) -> bool {
    ring_version == FIRST_VERSION && (start.empty || !is_founder)
}

impl Startup {
    /// `greeted` are the peers that have answered the greeting. See [`lacks_ring`].
    pub fn new(greeted: Vec<NodeId>, lacks_ring: bool, connect_timeout_us: u64, now_us: u64) -> Self {
        let stage = Stage::ConnectGreeted(PeerWait::until(now_us + connect_timeout_us));
        Self { stage, greeted, lacks_ring, connect_timeout_us }
    }

    /// What the host has to do next. `None` once the node has started.
    pub fn next_action(&mut self, host: &impl Host) -> Option<Action> {
        let is_waiting = !matches!(self.stage, Stage::TakeRequests | Stage::BecomeReady | Stage::Done);
        if is_waiting && host.is_stopping() {
            self.stage = Stage::TakeRequests;
        }
        while !matches!(self.stage, Stage::Done) {
            if let Some(action) = self.advance(host) {
                return Some(action);
            }
        }
        None
    }

    /// Returns the stage's action, or else moves on to another stage.
    fn advance(&mut self, host: &impl Host) -> Option<Action> {
        let now = host.now_us();
        let timeout_at_us = now + self.connect_timeout_us;
        match &mut self.stage {
            Stage::ConnectGreeted(wait) => {
                let is_awaited =
                    |peer: &PeerLink| self.greeted.contains(&peer.id) && peer.availability == Availability::Down;
                if !wait.is_over(!host.peers().iter().any(is_awaited), host) {
                    return Some(Action::Sleep(POLL_US));
                }
                if is_alone(host) {
                    self.stage = Stage::Alone;
                    return Some(Action::ReportAlone);
                }
                self.stage = self.stage_after_peers(host);
            }
            Stage::Alone if is_alone(host) => return Some(Action::Sleep(POLL_US)),
            Stage::Alone => self.stage = Stage::ConnectOthers(PeerWait::until(timeout_at_us)),
            Stage::ConnectOthers(wait) => {
                if !wait.is_over(are_peers_settled(host), host) {
                    return Some(Action::Sleep(POLL_US));
                }
                self.stage = self.stage_after_peers(host);
            }
            Stage::LearnRing(wait) if wait.is_over(host) => {
                let is_first_ring = host.ring_version() == FIRST_VERSION;
                self.stage =
                    if is_first_ring { Stage::TakeRequests } else { Stage::ConnectMembers { until_us: timeout_at_us } };
            }
            // Such a disk never adopts a ring. The node stops right after its start, and begins another incarnation.
            Stage::LearnRing(_) if host.verdict().ends_incarnation() => self.stage = Stage::TakeRequests,
            Stage::LearnRing(wait) if now >= wait.remind_at_us => {
                wait.remind_at_us = now + REMINDER_US;
                return Some(Action::ReportNoRing);
            }
            Stage::LearnRing(_) => return Some(Action::Sleep(POLL_US)),
            Stage::ConnectMembers { until_us } => {
                if now < *until_us && !are_peers_settled(host) {
                    return Some(Action::Sleep(POLL_US));
                }
                self.stage = Stage::TakeRequests;
            }
            Stage::TakeRequests => {
                self.stage = Stage::BecomeReady;
                return Some(Action::TakeRequests);
            }
            Stage::BecomeReady => {
                self.stage = Stage::Done;
                return Some(Action::BecomeReady);
            }
            Stage::Done => {}
        }
        None
    }

    fn stage_after_peers(&self, host: &impl Host) -> Stage {
        if !self.lacks_ring {
            return Stage::TakeRequests;
        }
        let now = host.now_us();
        let is_founder = host.ring_members().contains(&host.me());
        let give_up_at_us = match (is_founder, self.has_any_response(host)) {
            (false, _) => None,
            (true, true) => Some(now + GOSSIP_US),
            // The node may be the first of a new cluster.
            (true, false) => Some(now),
        };
        Stage::LearnRing(RingWait { give_up_at_us, remind_at_us: now + self.connect_timeout_us })
    }

    /// Whether any other node has answered. Gossip may not know a seed yet that has.
    fn has_any_response(&self, host: &impl Host) -> bool {
        let me = host.me();
        let is_any_up = host.with_gossip(|gossip| {
            gossip.members().any(|(info, detector)| info.id != me && detector.state() == PeerState::Up)
        });
        is_any_up || self.greeted.iter().any(|id| *id != me)
    }
}

impl PeerWait {
    fn until(until_us: u64) -> Self {
        Self { until_us, were_peers_ready: false }
    }

    fn is_over(&mut self, are_peers_ready: bool, host: &impl Host) -> bool {
        self.were_peers_ready |= are_peers_ready;
        (self.were_peers_ready && host.verdict() != Verdict::Pending) || host.now_us() >= self.until_us
    }
}

impl RingWait {
    fn is_over(&self, host: &impl Host) -> bool {
        let version = host.ring_version();
        let is_behind = host.with_gossip(|gossip| gossip.ahead_of(version).next().is_some());
        let gives_up = self.give_up_at_us.is_some_and(|at_us| host.now_us() >= at_us);
        !is_behind && (version > FIRST_VERSION || has_reached_member(host) || gives_up)
    }
}

/// Whether the node has peers, and none has answered since its recent start.
fn is_alone(host: &impl Host) -> bool {
    let now = host.now_us();
    !host.peers().is_empty() && host.with_gossip(|gossip| gossip.suspects_itself(now))
}

/// Whether the node knows of each peer if it is up, and is connected to it if so.
fn are_peers_settled(host: &impl Host) -> bool {
    let peers = host.peers();
    host.with_gossip(|gossip| {
        peers.iter().all(|peer| match gossip.state(peer.id) {
            PeerState::Unknown => false,
            PeerState::Up => peer.is_open,
            PeerState::Suspect | PeerState::Down => true,
        })
    })
}

/// Whether another member of this node's ring is up, and gossip has said by which ring it goes.
fn has_reached_member(host: &impl Host) -> bool {
    let me = host.me();
    let mut others = host.ring_members().into_iter().filter(|id| *id != me);
    host.with_gossip(|gossip| {
        others.any(|id| gossip.state(id) == PeerState::Up && gossip.info(id).is_some_and(|info| info.ring_version > 0))
    })
}

#[cfg(test)]
mod tests {
    use dynamo_gossip::{Effects, NodeInfo, Settings};

    use super::*;

    const ME: NodeId = NodeId(1);
    const PEER: NodeId = NodeId(2);
    const SECOND: u64 = 1_000_000;
    const DOWN_AFTER_US: u64 = 5 * SECOND;

    /// A node with one peer, which does not answer at first.
    struct Node {
        now_us: u64,
        gossip: Gossip,
        peer: PeerLink,
        ring_members: Vec<NodeId>,
        is_stopping: bool,
    }

    impl Node {
        fn in_ring_of(ring_members: &[NodeId]) -> Self {
            let info = |id| NodeInfo { id, ..NodeInfo::default() };
            let settings = Settings { down_after_us: DOWN_AFTER_US };
            let mut gossip = Gossip::new(info(ME), 1, Vec::new(), vec![info(PEER)], settings);
            gossip.on_tick(0, 0, &mut Effects::new());
            let peer = PeerLink { id: PEER, availability: Availability::Down, is_open: false };
            Self { now_us: 0, gossip, peer, ring_members: ring_members.to_vec(), is_stopping: false }
        }

        fn connect(&mut self) {
            self.gossip.on_response_from(PEER, self.now_us, &mut Effects::new());
            self.peer = PeerLink { id: PEER, availability: Availability::Up, is_open: true };
        }

        /// Runs until the node has started, or for `limit_us`. Returns the actions other than sleeps.
        fn run(&mut self, startup: &mut Startup, limit_us: u64) -> Vec<Action> {
            let until_us = self.now_us + limit_us;
            let mut actions = Vec::new();
            while self.now_us < until_us {
                match startup.next_action(self) {
                    Some(Action::Sleep(us)) => self.now_us += us,
                    Some(action) => actions.push(action),
                    None => break,
                }
            }
            actions
        }
    }

    impl Host for Node {
        fn me(&self) -> NodeId {
            ME
        }

        fn now_us(&self) -> u64 {
            self.now_us
        }

        fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
            read(&self.gossip)
        }

        fn verdict(&self) -> Verdict {
            Verdict::Verified
        }

        fn ring_version(&self) -> u64 {
            FIRST_VERSION
        }

        fn ring_members(&self) -> Vec<NodeId> {
            self.ring_members.clone()
        }

        fn peers(&self) -> Vec<PeerLink> {
            vec![self.peer]
        }

        fn is_stopping(&self) -> bool {
            self.is_stopping
        }
    }

    #[test]
    fn a_node_takes_requests_once_the_greeted_peer_is_connected() {
        let mut node = Node::in_ring_of(&[ME, PEER]);
        let mut startup = Startup::new(vec![PEER], false, SECOND, 0);
        assert_eq!(node.run(&mut startup, SECOND / 2), []);

        node.connect();
        assert_eq!(node.run(&mut startup, SECOND), [Action::TakeRequests, Action::BecomeReady]);
        assert_eq!(node.now_us, SECOND / 2);
    }

    #[test]
    fn a_founder_that_no_peer_answers_starts_alone_after_a_short_wait() {
        let mut node = Node::in_ring_of(&[ME, PEER]);
        let actions = node.run(&mut Startup::new(Vec::new(), true, SECOND, 0), 60 * SECOND);
        assert_eq!(actions, [Action::ReportAlone, Action::TakeRequests, Action::BecomeReady]);
        assert_eq!(node.now_us, DOWN_AFTER_US + SECOND);
    }

    #[test]
    fn a_later_node_without_the_ring_waits_until_it_is_told_to_stop() {
        let mut node = Node::in_ring_of(&[PEER]);
        let mut startup = Startup::new(Vec::new(), true, SECOND, 0);
        assert_eq!(
            node.run(&mut startup, 60 * SECOND),
            [Action::ReportAlone, Action::ReportNoRing, Action::ReportNoRing]
        );

        node.is_stopping = true;
        assert_eq!(node.run(&mut startup, SECOND), [Action::TakeRequests, Action::BecomeReady]);
    }
}
