//! A cluster that holds a register: nodes with disks, a network and a scheduler, all driven by one seed.
//!
//! Messages are lost, doubled and reordered, nodes crash and lose what is not on their disks, disks are wiped, and
//! proposers go on from old values.

mod broken;
mod faults;
mod jobs;
mod judge;
mod quorum_reads;

use std::collections::{BTreeSet, VecDeque};

pub use broken::Broken;
use dynamo_ring::{
    NodeId,
    register::{
        Acceptor, AcceptorEffect, AttemptOutcome, PaxosRequest, ProposerEffect, RegisterRequest, RegisterResponse,
        State, Value, Voter,
    },
};
use dynamo_test_support::random::SeededRng;
pub use jobs::Job;
pub use judge::Judge;

/// A message under way.
#[derive(Debug, Clone)]
enum Packet {
    Request { from: usize, request: RegisterRequest },
    Reply { to: usize, reply: RegisterResponse },
    Gossip { from: usize, to: usize, value: Value },
}

impl Packet {
    fn ends(&self) -> (usize, usize) {
        match self {
            Packet::Request { from, request } => (*from, index(request.to)),
            Packet::Reply { to, reply } => (index(reply.from), *to),
            Packet::Gossip { from, to, .. } => (*from, *to),
        }
    }
}

#[derive(Debug)]
pub struct Node {
    pub voter: Voter,
    pub up: bool,
    /// Whether the node is in the other part of a cut network.
    apart: bool,
    acceptor: Acceptor,
    disk: Option<Vec<u8>>,
    /// Writes that are not on disk yet.
    writes: VecDeque<(u64, State)>,
    /// A chosen value, perhaps an old one.
    pub known: Value,
    pub job: Option<Job>,
    pending_read: Option<quorum_reads::PendingRead>,
    /// The counter of its ballots, if that rule is broken.
    counter: u64,
}

pub struct World {
    pub rng: SeededRng,
    pub nodes: Vec<Node>,
    pub judge: Judge,
    pub broken: Broken,
    /// How many of the nodes propose.
    pub proposers: usize,
    /// In percent of packets.
    pub loss: u64,
    /// How fast disks are, how often something goes wrong, how often that concerns a disk, how often nodes gossip, and
    /// how often proposers want something. All in percent of the possible cases.
    disks: u64,
    faults: u64,
    /// How often something goes wrong in delicate phases.
    tension: u64,
    wipes: u64,
    gossip: u64,
    haste: u64,
    network: Vec<Packet>,
    /// For how many more steps faults and rivals come often. An attempt is in its last phase then, where they do the
    /// most harm.
    delicate: usize,
    /// Values that were sent to be accepted.
    sent: Vec<Value>,
    /// Voters whose disks are gone.
    dead: BTreeSet<Voter>,
    payloads: u64,
    /// How often a mere reader confirmed the register's value.
    pub read_results: usize,
    /// How attempts ended.
    pub endings: Vec<AttemptOutcome>,
}

fn id(index: usize) -> NodeId {
    NodeId(index as u128 + 1)
}

fn index(voter: Voter) -> usize {
    voter.id.0 as usize - 1
}

impl World {
    /// 3 to 7 voters and some more nodes, 2 to 4 of which propose.
    pub fn new(seed: u64, broken: Broken) -> World {
        let mut rng = SeededRng(seed);
        let voters = [3, 3, 3, 4, 5, 6, 7][rng.index(7)];
        let count = voters + 1 + rng.index(4);
        let proposers = 2 + rng.index(3);
        let incarnations: Vec<Voter> = (0..count).map(|index| Voter { id: id(index), incarnation: 1 }).collect();
        let first = Value::first(incarnations[..voters].to_vec(), b"first".to_vec()).expect("a value");
        let node = |voter: &Voter| Node {
            voter: *voter,
            up: true,
            apart: false,
            acceptor: Acceptor::new(*voter, None),
            disk: None,
            writes: VecDeque::new(),
            known: first.clone(),
            job: None,
            pending_read: None,
            counter: 0,
        };
        World {
            loss: rng.below(15),
            disks: 10 + rng.below(90),
            faults: 1 + [10, 40, 99][rng.index(3)] * rng.below(100) / 100,
            tension: rng.below(15),
            wipes: rng.below(60),
            gossip: 10 + rng.below(90),
            haste: 5 + rng.below(70),
            rng,
            nodes: incarnations.iter().map(node).collect(),
            judge: Judge::new(first.clone()),
            broken,
            proposers,
            network: Vec::new(),
            delicate: 0,
            sent: Vec::new(),
            dead: BTreeSet::new(),
            payloads: 0,
            read_results: 0,
            endings: Vec::new(),
        }
    }

    /// One thing happens.
    pub fn step(&mut self) {
        let proposer = self.rng.index(self.proposers);
        let node = self.rng.index(self.nodes.len());
        self.delicate = self.delicate.saturating_sub(1);
        if self.delicate > 0 && self.faults > 0 && self.rng.percent(self.tension) {
            return match self.rng.index(4) {
                0 => self.cut(),
                1 => self.fault(),
                _ => self.begin(proposer),
            };
        }
        match self.rng.index(1000) {
            0..650 => self.deliver(),
            650..850 if self.rng.percent(self.disks) => self.some_write(),
            850..890 if self.rng.percent(self.haste) => self.begin(proposer),
            890..920 => self.resend(proposer),
            920..926 => self.give_up(proposer),
            926..940 if self.rng.percent(self.gossip) => {
                let value = self.nodes[proposer].known.clone();
                self.network.push(Packet::Gossip { from: proposer, to: node, value });
            }
            940..950 => self.pending_read(node),
            950..956 if self.faults > 0 => self.cut(),
            956.. if self.rng.percent(self.faults) => self.fault(),
            _ => {}
        }
    }

    /// The network is cut in two, or heals. Messages between the parts wait.
    fn cut(&mut self) {
        let whole = self.rng.percent(70);
        for node in 0..self.nodes.len() {
            self.nodes[node].apart = !whole && self.rng.percent(40);
        }
    }

    fn deliver(&mut self) {
        if self.network.is_empty() {
            return;
        }
        let reachable = |packet: &Packet| {
            let (from, to) = packet.ends();
            self.nodes[from].apart == self.nodes[to].apart
        };
        let tries: [usize; 4] = std::array::from_fn(|_| self.rng.index(self.network.len()));
        let Some(at) = tries.into_iter().find(|at| reachable(&self.network[*at])) else { return };
        if self.loss > 0 && self.rng.percent(self.loss) {
            self.network.swap_remove(at);
            return;
        }
        let doubled = self.loss > 0 && self.rng.percent(10);
        let packet = if doubled { self.network[at].clone() } else { self.network.swap_remove(at) };
        match packet {
            Packet::Request { from, request } => self.deliver_request(from, request),
            Packet::Reply { to, reply } => {
                self.seen(to, &reply);
                self.hear(to, reply.clone());
                self.hear_what_nobody_said(to, reply);
            }
            Packet::Gossip { to, value, .. } => {
                let node = &mut self.nodes[to];
                if node.up && value.is_newer(&node.known) {
                    node.known = value;
                }
            }
        }
    }

    fn deliver_request(&mut self, from: usize, request: RegisterRequest) {
        let to = index(request.to);
        if self.nodes[to].up {
            let mut effects = Vec::new();
            self.nodes[to].acceptor.on_request(from as u64, request, &mut effects);
            self.carry_out(to, effects);
        }
    }

    fn carry_out(&mut self, node: usize, effects: Vec<AcceptorEffect>) {
        for effect in effects {
            match effect {
                AcceptorEffect::Persist { io_id, state } => {
                    self.nodes[node].writes.push_back((io_id, state));
                    if self.broken == Broken::ReplyBeforePersist {
                        let mut more = Vec::new();
                        self.nodes[node].acceptor.on_persisted(io_id, &mut more);
                        self.carry_out(node, more);
                    }
                }
                AcceptorEffect::Reply { call, reply } => {
                    self.network.push(Packet::Reply { to: call as usize, reply });
                }
                AcceptorEffect::Minted(ballot) => self.minted(node, ballot),
            }
        }
    }

    fn some_write(&mut self) {
        let busy = |node: &&usize| self.nodes[**node].up && !self.nodes[**node].writes.is_empty();
        let nodes: Vec<usize> = (0..self.nodes.len()).collect();
        let busy: Vec<usize> = nodes.iter().filter(busy).copied().collect();
        if let Some(node) = self.rng.pick(&busy) {
            self.write(node);
        }
    }

    /// A disk finishes some of its writes.
    fn write(&mut self, node: usize) {
        let count = self.nodes[node].writes.len();
        if !self.nodes[node].up || count == 0 {
            return;
        }
        let done = 1 + self.rng.index(count);
        let io_id = self.put_on_disk(node, done);
        let mut effects = Vec::new();
        self.nodes[node].acceptor.on_persisted(io_id, &mut effects);
        self.carry_out(node, effects);
    }

    /// Puts this many writes on the disk. Returns the I/O id of the last one.
    fn put_on_disk(&mut self, node: usize, count: usize) -> u64 {
        let mut last = 0;
        for (io_id, state) in self.nodes[node].writes.drain(..count).collect::<Vec<_>>() {
            if let Some(accepted) = state.accepted() {
                self.judge.on_disk(state.me(), accepted);
            }
            self.nodes[node].disk = Some(state.encode());
            last = io_id;
        }
        last
    }

    fn hear(&mut self, node: usize, reply: RegisterResponse) {
        let mut effects = Vec::new();
        if let Some(Job { machine: Some(machine), .. }) = &mut self.nodes[node].job {
            machine.on_reply(reply, &mut effects);
        }
        self.follow(node, effects);
    }

    /// Carries out what a proposer wants.
    fn follow(&mut self, node: usize, effects: Vec<ProposerEffect>) {
        for effect in effects {
            match effect {
                ProposerEffect::Send(request) => {
                    if let PaxosRequest::Accept(value) = &request.body {
                        let job = self.nodes[node].job.as_mut().expect("the sender");
                        job.sent_own |= job.payload.as_deref() == Some(value.payload());
                        if job.sending.replace(value.clone()).is_none() {
                            self.delicate = 40;
                        }
                        if !self.sent.contains(value) {
                            self.sent.push(value.clone());
                        }
                    }
                    self.network.push(Packet::Request { from: node, request });
                }
                ProposerEffect::Finished(outcome) => self.finished(node, outcome),
            }
        }
    }
}
