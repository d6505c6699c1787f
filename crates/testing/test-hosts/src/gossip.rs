//! A network of gossiping nodes in virtual time, driven by a seed. Each run of a seed loses, doubles, delays and cuts
//! the same messages.
//!
//! The world plays the driver. If a message arrives, its sender gets an acknowledgement, as from a remote call. If
//! not, the sender gets an error.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_gossip::{Effect, Effects, Failure, Gossip, Message, NodeInfo, PeerState, Phase, Settings, Target};
use dynamo_ring::NodeId;
use dynamo_test_support::random::SeededRng;

/// Microseconds between a node's rounds.
pub const ROUND: u64 = 1_000_000;
/// Microseconds after which a sender stops waiting for an acknowledgement.
pub const TIMEOUT: u64 = ROUND / 2;
/// Microseconds of suspicion after which a peer counts as down.
pub const DOWN_AFTER: u64 = 5 * ROUND;
pub const SETTINGS: Settings = Settings { down_after_us: DOWN_AFTER };

/// What is at a node's address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Health {
    Running,
    /// The process is dead and its host is up: connections are refused.
    Crashed,
    /// The host is dead: nothing answers.
    Gone,
}

struct Node {
    id: NodeId,
    gossip: Gossip,
    address: String,
    health: Health,
    incarnation: u64,
}

enum Event {
    Tick { node: usize },
    Arrive { from: usize, to: Target, address: String, message: Message, acknowledge: bool },
    Acknowledge { node: usize, peer: NodeId },
    Fail { node: usize, peer: Target, failure: Failure },
}

struct Scheduled {
    event: Event,
    /// The incarnation of the node that waits for the event. After a stop or a restart, only messages still arrive.
    incarnation: u64,
}

/// All nodes, and the network between them. A node is named by its index.
pub struct World {
    pub now: u64,
    pub rng: SeededRng,
    /// Percent of messages, and of acknowledgements, that vanish.
    pub loss: u64,
    /// Percent of messages that come twice.
    pub doubled: u64,
    /// The longest time that a message takes, in microseconds.
    pub delay: u64,
    /// What was sent, and by which node, since the test last cleared this.
    pub sent: Vec<(NodeId, Target, Message)>,
    /// Each node that has changed its opinion of a peer, with the peer and its new state. Tests clear this.
    pub state_changes: Vec<StateChange>,
    nodes: Vec<Node>,
    cuts: BTreeSet<(usize, usize)>,
    /// Nodes whose own machine refuses everything that they send.
    without_network: BTreeSet<usize>,
    /// By time, and then in the order in which they were scheduled.
    events: BTreeMap<(u64, u64), Scheduled>,
    events_scheduled: u64,
}

/// The id of a node by its index.
pub fn id(node: usize) -> NodeId {
    NodeId(node as u128 + 1)
}

pub fn address(node: usize) -> String {
    format!("node-{node}:7000")
}

/// What a node says about itself when it starts.
pub fn info(node: usize) -> NodeInfo {
    NodeInfo {
        id: id(node),
        name: format!("node-{node}"),
        zone: format!("zone-{}", node % 3),
        weight: 1,
        incarnation: 1_000,
        peer_addr: address(node),
        phase: Phase::Serving,
        ..NodeInfo::default()
    }
}

/// A node's failure detector has changed its view of a peer.
#[derive(Debug)]
pub struct StateChange {
    /// The node whose detector it is.
    pub observer: NodeId,
    /// The node that it watches.
    pub peer: NodeId,
    /// The peer's new state.
    pub to: PeerState,
}

impl World {
    /// Nodes that know no others, only the addresses of some seeds.
    pub fn of_seeded(nodes: usize, seeds: &[usize], seed: u64) -> World {
        let seeds: Vec<String> = seeds.iter().map(|seed| address(*seed)).collect();
        Self::of((0..nodes).map(|node| Gossip::new(info(node), 1, seeds.clone(), Vec::new(), SETTINGS)), seed)
    }

    /// Nodes that know each other from their configuration.
    pub fn of_members(nodes: usize, seed: u64) -> World {
        let known: Vec<NodeInfo> = (0..nodes).map(configured).collect();
        let others = |node: usize| known.iter().filter(|info| info.id != id(node)).cloned().collect();
        Self::of((0..nodes).map(|node| Gossip::new(info(node), 1, Vec::new(), others(node), SETTINGS)), seed)
    }

    pub fn of(machines: impl Iterator<Item = Gossip>, seed: u64) -> World {
        let node = |(node, gossip)| Node {
            id: id(node),
            gossip,
            address: address(node),
            health: Health::Running,
            incarnation: 1,
        };
        let mut world = World {
            now: ROUND,
            rng: SeededRng(seed),
            loss: 0,
            doubled: 0,
            delay: ROUND / 20,
            sent: Vec::new(),
            state_changes: Vec::new(),
            nodes: machines.enumerate().map(node).collect(),
            cuts: BTreeSet::new(),
            without_network: BTreeSet::new(),
            events: BTreeMap::new(),
            events_scheduled: 0,
        };
        for node in 0..world.nodes.len() {
            world.schedule_first_tick(node);
        }
        world
    }

    #[allow(clippy::len_without_is_empty, reason = "a world has nodes")]
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn gossip(&self, node: usize) -> &Gossip {
        &self.nodes[node].gossip
    }

    pub fn state(&self, node: usize, of: usize) -> PeerState {
        self.nodes[node].gossip.state(id(of))
    }

    /// Does something at a node and carries out what follows.
    pub fn at<T>(&mut self, node: usize, act: impl FnOnce(&mut Gossip, u64, &mut Effects) -> T) -> T {
        let mut effects = Effects::new();
        let result = act(&mut self.nodes[node].gossip, self.now, &mut effects);
        self.carry_out(node, effects);
        result
    }

    /// Nothing that `from` sends reaches `to` any more; the other way stays open.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    pub fn cut_both_ways(&mut self, one: usize, other: usize) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// A node's machine has no network. Everything that the node asks for is refused, and no node reaches it.
    pub fn take_network(&mut self, node: usize) {
        self.without_network.insert(node);
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            self.cut(other, node);
        }
    }

    pub fn heal(&mut self) {
        self.cuts.clear();
        self.without_network.clear();
    }

    pub fn stop(&mut self, node: usize, health: Health) {
        self.nodes[node].health = health;
        self.nodes[node].incarnation += 1;
    }

    /// Restarts a node. It loses everything that it knew.
    pub fn restart(&mut self, node: usize, gossip: Gossip) {
        self.restart_as(node, id(node), gossip);
    }

    /// Starts another node in place of this one.
    pub fn restart_as(&mut self, node: usize, id: NodeId, gossip: Gossip) {
        self.nodes[node].id = id;
        self.nodes[node].address = gossip.info(id).expect("a node knows itself").peer_addr.clone();
        self.nodes[node].gossip = gossip;
        self.nodes[node].health = Health::Running;
        self.nodes[node].incarnation += 1;
        self.schedule_first_tick(node);
    }

    /// From now on a running node has another address. It announces the address itself.
    pub fn move_to(&mut self, node: usize, address: &str) {
        self.nodes[node].address = address.to_owned();
        self.nodes[node].gossip.set_self(|info| info.peer_addr = address.to_owned());
    }

    /// Runs this many rounds of every node.
    pub fn run(&mut self, rounds: u64) {
        let end = self.now + rounds * ROUND;
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= end) {
            let ((time, _), Scheduled { event, incarnation }) = entry.remove_entry();
            self.now = time;
            self.handle(event, incarnation);
        }
        self.now = end;
    }

    /// Rounds that pass until something holds; panics when it does not within `bound`.
    pub fn rounds_until(&mut self, bound: u64, what: &str, holds: impl Fn(&World) -> bool) -> u64 {
        for round in 0..=bound {
            if holds(self) {
                return round;
            }
            self.run(1);
        }
        panic!("not within {bound} rounds: {what}");
    }

    /// Whether each running node knows of every running node what it says of itself.
    pub fn all_know_all(&self) -> bool {
        let running = || self.nodes.iter().filter(|node| node.health == Health::Running);
        running().all(|observer| running().all(|of| observer.gossip.info(of.id) == of.gossip.info(of.id)))
    }

    /// Whether all nodes have the same table of buckets.
    pub fn same_buckets(&self) -> bool {
        (1..self.len()).all(|node| self.gossip(node).buckets() == self.gossip(0).buckets())
    }

    fn schedule_first_tick(&mut self, node: usize) {
        let offset = self.rng.below(ROUND);
        self.schedule(offset, node, Event::Tick { node });
    }

    fn schedule(&mut self, after: u64, owner: usize, event: Event) {
        self.events_scheduled += 1;
        self.events.insert(
            (self.now + after, self.events_scheduled),
            Scheduled { event, incarnation: self.nodes[owner].incarnation },
        );
    }

    fn handle(&mut self, event: Event, incarnation: u64) {
        match event {
            Event::Arrive { from, to, address, message, acknowledge } => {
                self.arrive(from, to, &address, message, acknowledge)
            }
            Event::Tick { node } if self.nodes[node].incarnation == incarnation => {
                self.schedule(ROUND, node, Event::Tick { node });
                let random = self.rng.draw();
                self.at(node, |gossip, now, effects| gossip.on_tick(now, random, effects));
            }
            Event::Acknowledge { node, peer } if self.nodes[node].incarnation == incarnation => {
                self.at(node, |gossip, now, effects| gossip.on_response_from(peer, now, effects));
            }
            Event::Fail { node, peer: Target::Node(peer), failure } if self.nodes[node].incarnation == incarnation => {
                self.at(node, |gossip, now, effects| gossip.failed(peer, failure, now, effects));
            }
            _ => {}
        }
    }

    fn carry_out(&mut self, node: usize, effects: Effects) {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => {
                    self.sent.push((self.nodes[node].id, to.clone(), message.clone()));
                    self.send(node, to, message);
                }
                Effect::StateChanged { id: of, to, .. } => {
                    self.state_changes.push(StateChange { observer: self.nodes[node].id, peer: of, to })
                }
                Effect::MembersChanged | Effect::BucketsChanged => {}
            }
        }
    }

    fn send(&mut self, from: usize, to: Target, message: Message) {
        let address = match &to {
            Target::Address(address) => address.clone(),
            Target::Node(peer) => {
                self.gossip(from).info(*peer).expect("a node sends only to peers that it knows").peer_addr.clone()
            }
        };
        // The sender does not know of the duplicate, so it hears nothing about it.
        if self.rng.percent(self.doubled) {
            let to = to.clone();
            let address = address.clone();
            let message = message.clone();
            self.schedule_arrival(from, Event::Arrive { from, to, address, message, acknowledge: false });
        }
        self.schedule_arrival(from, Event::Arrive { from, to, address, message, acknowledge: true });
    }

    fn schedule_arrival(&mut self, from: usize, event: Event) {
        let delay = self.rng.below(self.delay);
        self.schedule(delay, from, event);
    }

    fn arrive(&mut self, from: usize, to: Target, address: &str, message: Message, acknowledge: bool) {
        match self.receiver(from, address) {
            Ok(receiver) => {
                let sender = self.nodes[from].id;
                self.at(receiver, |gossip, now, effects| gossip.on_message(sender, message, now, effects));
                if acknowledge {
                    self.acknowledge_to_sender(receiver, from, to);
                }
            }
            Err(failure) if acknowledge => self.schedule_failure(from, to, failure),
            Err(_) => {}
        }
    }

    /// The node that gets a message to this address, or how its sender sees the message fail.
    fn receiver(&mut self, from: usize, address: &str) -> Result<usize, Failure> {
        if self.without_network.contains(&from) {
            return Err(Failure::Refused);
        }
        let receiver = self.nodes.iter().position(|node| node.address == address).ok_or(Failure::Refused)?;
        if self.cuts.contains(&(from, receiver)) || self.rng.percent(self.loss) {
            return Err(Failure::Timeout);
        }
        match self.nodes[receiver].health {
            Health::Running => Ok(receiver),
            Health::Crashed => Err(Failure::Refused),
            Health::Gone => Err(Failure::Timeout),
        }
    }

    fn acknowledge_to_sender(&mut self, from: usize, to: usize, target: Target) {
        if self.cuts.contains(&(from, to)) || self.rng.percent(self.loss) {
            self.schedule_failure(to, target, Failure::Timeout);
        } else {
            let delay = self.rng.below(self.delay);
            self.schedule(delay, to, Event::Acknowledge { node: to, peer: self.nodes[from].id });
        }
    }

    fn schedule_failure(&mut self, node: usize, peer: Target, failure: Failure) {
        let after = if failure == Failure::Timeout { TIMEOUT } else { 0 };
        self.schedule(after, node, Event::Fail { node, peer, failure });
    }
}

/// What the others' configuration says of a node before it speaks for itself.
pub fn configured(node: usize) -> NodeInfo {
    NodeInfo { id: id(node), name: format!("node-{node}"), weight: 1, peer_addr: address(node), ..NodeInfo::default() }
}

/// What an effect sends.
pub fn message_of(effect: Effect) -> Option<Message> {
    match effect {
        Effect::Send { message, .. } => Some(message),
        _ => None,
    }
}

/// What an effect sends to a node that is known.
pub fn sent_to_node(effect: Effect) -> Option<(NodeId, Message)> {
    match effect {
        Effect::Send { to: Target::Node(id), message } => Some((id, message)),
        _ => None,
    }
}
