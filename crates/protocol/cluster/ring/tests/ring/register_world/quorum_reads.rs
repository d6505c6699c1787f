//! Nodes that read the register without writing anything.

use dynamo_ring::register::{Ballot, PaxosResponse, QuorumRead, ReadOutcome, RegisterResponse};

use super::{Broken, Packet, World};

/// A read of a node.
#[derive(Debug)]
pub struct PendingRead {
    quorum_read: QuorumRead,
    /// A version that was known to be chosen when the read began.
    least: u64,
}

impl World {
    /// A node begins a read, repeats its requests, or starts the read again.
    pub(super) fn pending_read(&mut self, node: usize) {
        if !self.nodes[node].up {
            return;
        }
        let begins = self.nodes[node].pending_read.is_none();
        let forgets = self.rng.percent(30);
        if begins {
            self.payloads += 1;
            // Each read has another name, and no proposer has such a ballot.
            let name = Ballot { counter: u64::MAX - self.payloads, proposer: self.nodes[node].voter };
            let least = self.judge.newest().version();
            self.nodes[node].pending_read = Some(PendingRead { quorum_read: QuorumRead::new(name), least });
        }
        let known = self.nodes[node].known.clone();
        let Some(pending_read) = &mut self.nodes[node].pending_read else { return };
        if forgets {
            pending_read.quorum_read.begin_again();
        }
        let again = pending_read.quorum_read.ask_again(&known);
        self.network.extend(again.into_iter().map(|request| Packet::Request { from: node, request }));
        self.continue_reading(node);
    }

    /// A node reads, and nothing goes wrong.
    pub fn read_once(&mut self, node: usize) {
        self.pending_read(node);
        self.drain();
    }

    /// How many disks hold anything.
    pub fn disks_written(&self) -> usize {
        self.nodes.iter().filter(|node| node.disk.is_some() || !node.writes.is_empty()).count()
    }

    /// A voter's response, if it belongs to a read.
    pub(super) fn seen(&mut self, to: usize, reply: &RegisterResponse) {
        let Some(pending_read) = &mut self.nodes[to].pending_read else { return };
        if !pending_read.quorum_read.on_reply(reply.clone()) {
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
        let Some(pending_read) = &mut self.nodes[node].pending_read else { return };
        match pending_read.quorum_read.outcome(&known) {
            ReadOutcome::Newest => {
                let least = pending_read.least;
                self.nodes[node].pending_read = None;
                self.read_results += 1;
                self.judge.tell(&known, least);
            }
            ReadOutcome::Chosen(value) => {
                self.learn(node, value, 0);
                self.continue_reading(node);
            }
            ReadOutcome::HalfDone | ReadOutcome::Waiting { .. } => {
                let asked = pending_read.quorum_read.ask(&known);
                self.network.extend(asked.into_iter().map(|request| Packet::Request { from: node, request }));
            }
        }
    }
}
