//! Nodes that answer at once, for trying single attempts.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{
    NodeId,
    register::{
        Acceptor, AcceptorEffect, AttemptOutcome, Ballot, Change, PaxosRequest, Proposer, ProposerEffect,
        RegisterRequest, RegisterResponse, Value, Voter,
    },
};

pub fn voter(id: u128) -> Voter {
    Voter { id: NodeId(id), incarnation: 1 }
}

pub fn voters(ids: impl IntoIterator<Item = u128>) -> Vec<Voter> {
    ids.into_iter().map(voter).collect()
}

pub fn first(ids: impl IntoIterator<Item = u128>) -> Value {
    Value::first(voters(ids), b"first".to_vec()).expect("a value")
}

pub fn ballot(counter: u64, id: u128) -> Ballot {
    Ballot { counter, proposer: voter(id) }
}

pub fn change(ballot: Ballot, known: &Value, ids: impl IntoIterator<Item = u128>, payload: &str) -> Proposer {
    let change = Change { expected_version: known.version(), voters: voters(ids), payload: payload.into() };
    Proposer::change(ballot, known.clone(), change).expect("a change")
}

/// Nodes 1 to 9, whose disks finish each write at once.
pub struct Cluster {
    pub nodes: BTreeMap<Voter, Acceptor>,
    /// Nodes that receive nothing.
    pub deaf: BTreeSet<Voter>,
    /// Nodes that do not receive requests to accept a value.
    pub forgetful: BTreeSet<Voter>,
    /// What the attempt has asked.
    pub asked: Vec<RegisterRequest>,
}

impl Cluster {
    pub fn new() -> Cluster {
        let nodes = (1..=9).map(|id| (voter(id), Acceptor::new(voter(id), None))).collect();
        Cluster { nodes, deaf: BTreeSet::new(), forgetful: BTreeSet::new(), asked: Vec::new() }
    }

    /// Runs an attempt until nothing is under way. If it has not ended by then, gives it up.
    pub fn run(&mut self, mut proposer: Proposer) -> AttemptOutcome {
        let mut effects = Vec::new();
        self.asked.clear();
        proposer.start(&mut effects);
        let mut gave_up = false;
        loop {
            for effect in std::mem::take(&mut effects) {
                match effect {
                    ProposerEffect::Finished(outcome) => return outcome,
                    ProposerEffect::Send(request) => {
                        self.asked.push(request.clone());
                        if let Some(reply) = self.ask(request) {
                            proposer.on_reply(reply, &mut effects);
                        }
                    }
                }
            }
            if effects.is_empty() {
                assert!(!std::mem::replace(&mut gave_up, true), "it goes on when it was given up");
                proposer.give_up(&mut effects);
            }
        }
    }

    pub fn ask(&mut self, request: RegisterRequest) -> Option<RegisterResponse> {
        let to = request.to;
        let lost = matches!(request.body, PaxosRequest::Accept(_)) && self.forgetful.contains(&to);
        let node = self.nodes.iter_mut().find(|(voter, _)| voter.id == to.id).map(|(_, node)| node)?;
        if lost || self.deaf.contains(&to) {
            return None;
        }
        let mut effects = Vec::new();
        let mut replies = Vec::new();
        node.on_request(0, request, &mut effects);
        while let Some(effect) = effects.pop() {
            match effect {
                AcceptorEffect::Persist { io_id, .. } => node.on_persisted(io_id, &mut effects),
                AcceptorEffect::Reply { reply, .. } => replies.push(reply),
                AcceptorEffect::Minted(_) => {}
            }
        }
        replies.pop()
    }

    pub fn accepts_sent(&self) -> usize {
        self.asked.iter().filter(|request| matches!(request.body, PaxosRequest::Accept(_))).count()
    }

    /// Makes these nodes accept nothing for now.
    pub fn forget(&mut self, ids: impl IntoIterator<Item = u128>) {
        self.forgetful = voters(ids).into_iter().collect();
    }

    pub fn silence(&mut self, ids: impl IntoIterator<Item = u128>) {
        self.deaf = voters(ids).into_iter().collect();
    }
}

pub fn chosen(outcome: AttemptOutcome) -> Value {
    match outcome {
        AttemptOutcome::Chosen(value) => value,
        other => panic!("{other:?}"),
    }
}
