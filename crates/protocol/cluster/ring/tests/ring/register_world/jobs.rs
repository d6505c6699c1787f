//! The drivers of proposers: they start attempts, repeat them, and remember what they were told.

use dynamo_ring::register::{AttemptOutcome, Ballot, Change, Proposer, ProposerEffect, Value, Voter};

use super::{Broken, Node, World, broken::Responses, index};

const TRIES: usize = 4;

/// A change or read of a node, with one attempt after the other.
#[derive(Debug)]
pub struct Job {
    /// Different from every other payload. None for a read.
    pub payload: Option<Vec<u8>>,
    voters: Vec<Voter>,
    /// The value for which the change was planned.
    against: Value,
    /// The value that is reported as the register's must have at least this version.
    least: u64,
    tries: usize,
    /// Set between two attempts. Holds the ballot that the next attempt has to exceed.
    pausing: Option<Option<Ballot>>,
    pub machine: Option<Proposer>,
    pub sending: Option<Value>,
    pub sent_own: bool,
    pub responses: Responses,
}

impl Job {
    /// The value that the change would make.
    pub(super) fn value(&self) -> Option<Value> {
        let payload = self.payload.clone()?;
        Some(self.against.next(self.voters.clone(), payload).expect("a value"))
    }
}

impl World {
    /// If a node has nothing to do, it begins a change, or at times a read. If it pauses between attempts, it makes the
    /// next one.
    pub fn begin(&mut self, node: usize) {
        match &mut self.nodes[node] {
            Node { up: false, .. } => {}
            Node { job: Some(job), .. } => {
                if let Some(beyond) = job.pausing.take() {
                    self.mint(node, beyond);
                }
            }
            _ if self.rng.percent(20) => self.begin_read(node),
            _ => {
                let voters = self.some_voters(node);
                self.begin_change(node, voters);
            }
        }
    }

    pub fn begin_read(&mut self, node: usize) {
        self.begin_job(node, None, Vec::new());
    }

    pub fn begin_change(&mut self, node: usize, voters: Vec<Voter>) {
        self.payloads += 1;
        let payload = self.payloads.to_be_bytes().to_vec();
        self.judge.proposed(&self.nodes[node].known, &payload);
        self.begin_job(node, Some(payload), voters);
    }

    fn begin_job(&mut self, node: usize, payload: Option<Vec<u8>>, voters: Vec<Voter>) {
        self.nodes[node].job = Some(Job {
            payload,
            voters,
            against: self.nodes[node].known.clone(),
            least: 0,
            tries: 0,
            pausing: None,
            machine: None,
            sending: None,
            sent_own: false,
            responses: Responses::default(),
        });
        self.mint(node, None);
    }

    /// The present voters, with none, one, several or all of them replaced.
    fn some_voters(&mut self, node: usize) -> Vec<Voter> {
        let mut voters = self.nodes[node].known.voters().to_vec();
        let mut others: Vec<Voter> =
            self.nodes.iter().map(|node| node.voter).filter(|voter| !voters.contains(voter)).collect();
        if self.rng.percent(30) && !others.is_empty() {
            let count = 1 + self.rng.index(4);
            while others.len() > count {
                others.swap_remove(self.rng.index(others.len()));
            }
            return others;
        }
        if self.rng.percent(50) {
            for voter in voters.iter_mut() {
                *voter = self.nodes[index(*voter)].voter;
            }
        }
        for _ in 0..self.rng.index(4) {
            if voters.len() > 1 && self.rng.percent(80) {
                voters.swap_remove(self.rng.index(voters.len()));
            }
            let new = self.rng.index(self.nodes.len());
            let new = self.nodes[new].voter;
            voters.retain(|voter| voter.id != new.id);
            voters.push(new);
        }
        voters
    }

    fn mint(&mut self, node: usize, beyond: Option<Ballot>) {
        let Self { nodes, broken, .. } = self;
        let state = &mut nodes[node];
        if *broken == Broken::BallotsForgotten {
            state.counter = state.counter.max(beyond.map_or(0, |ballot| ballot.counter)) + 1;
            let proposer = Voter { id: state.voter.id, incarnation: 0 };
            return self.minted(node, Ballot { counter: self.nodes[node].counter, proposer });
        }
        let mut effects = Vec::new();
        state.acceptor.mint(beyond, &mut effects).expect("a ballot");
        self.carry_out(node, effects);
    }

    /// An attempt has its ballot.
    pub(super) fn minted(&mut self, node: usize, ballot: Ballot) {
        let newest = self.judge.newest().version();
        let state = &mut self.nodes[node];
        let Some(job) = state.job.as_mut().filter(|job| job.machine.is_none()) else { return };
        let known = state.known.clone();
        let mut machine = match &job.payload {
            None => Proposer::read(ballot, known),
            Some(payload) => {
                let voters = job.voters.clone();
                let payload = payload.clone();
                let change = Change { expected_version: job.against.version(), voters, payload };
                Proposer::change(ballot, known, change).expect("a change")
            }
        };
        let mut effects = Vec::new();
        machine.start(&mut effects);
        // If gossip has already told the end of the attempt, no version is required.
        job.least = if machine.is_finished() { 0 } else { newest };
        job.machine = Some(machine);
        job.sending = None;
        job.sent_own = false;
        job.responses = Responses::default();
        job.tries += 1;
        self.follow(node, effects);
    }

    pub(super) fn finished(&mut self, node: usize, outcome: AttemptOutcome) {
        let Some(mut job) = self.nodes[node].job.take() else { return };
        self.endings.push(outcome.clone());
        if job.sent_own && matches!(outcome, AttemptOutcome::NoMajority { .. } | AttemptOutcome::Preempted { .. }) {
            self.judge.wrong.push(format!("{outcome} after its own value was sent"));
        }
        let beyond = match outcome {
            AttemptOutcome::Chosen(value) => {
                if job.payload.as_ref().is_some_and(|payload| value.payload() != payload) {
                    self.judge.wrong.push("a change was told as made that is another".into());
                }
                return self.learn(node, value, job.least);
            }
            AttemptOutcome::Outdated { current } => {
                let payload = job.payload.as_deref().expect("a change");
                let same_version = current.version() == job.against.version() + 1;
                if current.version() <= job.against.version() {
                    self.judge.wrong.push("outdated by an older value".into());
                } else if same_version {
                    self.judge.deny(payload);
                }
                return self.learn(node, current, job.least);
            }
            AttemptOutcome::NoMajority { .. } => None,
            AttemptOutcome::Preempted { by } => Some(by),
            AttemptOutcome::Unknown { by, .. } => by,
        };
        if job.tries < TRIES {
            job.machine = None;
            job.pausing = Some(beyond);
            self.nodes[node].job = Some(job);
        }
    }

    pub(super) fn learn(&mut self, node: usize, value: Value, least: u64) {
        self.judge.tell(&value, least);
        if value.is_newer(&self.nodes[node].known) {
            self.nodes[node].known = value;
        }
    }

    pub fn resend(&mut self, node: usize) {
        self.drive(node, |machine, effects| machine.resend(effects));
    }

    /// A driver stops waiting. Its attempt must end now.
    pub fn give_up(&mut self, node: usize) {
        let ends = self.endings.len();
        let running = self.drive(node, |machine, effects| machine.give_up(effects));
        assert!(!running || self.endings.len() > ends, "an attempt that was given up goes on");
    }

    fn drive(&mut self, node: usize, call: impl FnOnce(&mut Proposer, &mut Vec<ProposerEffect>)) -> bool {
        let mut effects = Vec::new();
        let Some(Job { machine: Some(machine), .. }) = &mut self.nodes[node].job else { return false };
        call(machine, &mut effects);
        self.follow(node, effects);
        true
    }
}
