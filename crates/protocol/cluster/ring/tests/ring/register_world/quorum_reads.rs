//! Nodes that read the register without writing anything.

use dynamo_ring::register::{Ballot, PaxosResponse, ReadOutcome, Reading, RegisterResponse};

use super::{Broken, Packet, World};

/// A read of a node.
#[derive(Debug)]
pub struct QuorumRead {
    reading: Reading,
    /// A version that was known to be chosen when the read began.
    least: u64,
}

impl World {
    /// A node begins a read, repeats its requests, or starts the read again.
    pub(super) fn quorum_read(&mut self, node: usize) {
        if !self.nodes[node].up {
            return;
        }
        let begins = self.nodes[node].quorum_read.is_none();
        let forgets = self.chance.percent(30);
        if begins {
            self.payloads += 1;
            // Each read has another name, and no proposer has such a ballot.
            let name = Ballot { counter: u64::MAX - self.payloads, proposer: self.nodes[node].voter };
            let least = self.judge.newest().version();
            self.nodes[node].quorum_read = Some(QuorumRead { reading: Reading::new(name), least });
        }
        let known = self.nodes[node].known.clone();
        let Some(quorum_read) = &mut self.nodes[node].quorum_read else { return };
        if forgets {
            quorum_read.reading.begin_again();
        }
        let again = quorum_read.reading.ask_again(&known);
        self.network.extend(again.into_iter().map(|request| Packet::Request { from: node, request }));
        self.continue_reading(node);
    }

    /// A node reads, and nothing goes wrong.
    pub fn read_once(&mut self, node: usize) {
        self.quorum_read(node);
        self.drain();
    }

    /// How many disks hold anything.
    pub fn disks_written(&self) -> usize {
        self.nodes.iter().filter(|node| node.disk.is_some() || !node.writes.is_empty()).count()
    }

    /// A voter's response, if it belongs to a read.
    pub(super) fn seen(&mut self, to: usize, reply: &RegisterResponse) {
        let Some(quorum_read) = &mut self.nodes[to].quorum_read else { return };
        if !quorum_read.reading.on_reply(reply.clone()) {
            return;
        }
        if let (Broken::ReadsOneVoter, PaxosResponse::Seen { accepted: Some(accepted) }) = (self.broken, &reply.body) {
            let value = accepted.value.clone();
            return self.learn(to, value, 0);
        }
        self.continue_reading(to);
    }

    fn continue_reading(&mut self, node: usize) {
        let known = self.nodes[node].known.clone();
        let Some(quorum_read) = &mut self.nodes[node].quorum_read else { return };
        match quorum_read.reading.outcome(&known) {
            ReadOutcome::Newest => {
                let least = quorum_read.least;
                self.nodes[node].quorum_read = None;
                self.read_results += 1;
                self.judge.tell(&known, least);
            }
            ReadOutcome::Chosen(value) => {
                self.learn(node, value, 0);
                self.continue_reading(node);
            }
            ReadOutcome::HalfDone | ReadOutcome::Waiting { .. } => {
                let asked = quorum_read.reading.ask(&known);
                self.network.extend(asked.into_iter().map(|request| Packet::Request { from: node, request }));
            }
        }
    }
}
