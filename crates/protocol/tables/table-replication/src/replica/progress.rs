//! What a leader knows about one other replica, and the stream of writes to it.

use dynamo_item::Ballot;
use dynamo_ring::NodeId;

use crate::{message::Status, node::Node, replica_group::Vote};

/// How often an idle leader probes a replica. Followers rely on it for three times as long.
pub(super) const PROBE_US: u64 = 1_000_000;
/// The first pause before a broken stream begins again, and how often it doubles.
const RETRY_US: u64 = 30_000;
const RETRY_DOUBLINGS_MAX: u32 = 5;

pub(super) struct Progress {
    pub node: NodeId,
    pub stream: Stream,
    /// Its last response, unless a later call has failed.
    pub status: Option<Status>,
    /// The leader's writes that it has durably, as a voter.
    pub acked: Option<u64>,
    /// The last round in which it had promised no higher ballot.
    pub confirmed_round: u64,
    /// Whether it was a voter in that round.
    pub confirmed_as: Vote,
    /// Whether it had caught up when it last answered about the present stream.
    pub in_sync: bool,
    /// Whether the leader's last message to it said that clients wait.
    pub urgent: bool,
    /// Whether a probe is under way.
    pub probing: bool,
    /// The round of the last probe.
    pub probed: u64,
    pub probe_at: u64,
    pub seal: Seal,
    failures: u32,
    /// A broken stream does not begin again before this time.
    retry_at: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    /// The replica gets no writes. The next probe shows whether it can follow.
    Closed,
    /// The replica is a voter, and can follow.
    Wanted,
    /// The replica can follow once a quorum has confirmed this round. Its disk is blank, and may have forgotten that it
    /// promised a higher ballot (TABLES.md, "Replication", rule 8).
    WantedByBlank { nonce: u64, round: u64 },
    /// The replica gets all writes.
    Open { id: u64 },
}

/// How far the replica is with its seal in a ring change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Seal {
    NotAsked,
    Asked,
    Done(Vote),
}

impl Seal {
    pub fn vote(self) -> Option<Vote> {
        if let Seal::Done(vote) = self { Some(vote) } else { None }
    }
}

impl Progress {
    pub fn new(node: NodeId) -> Progress {
        Progress {
            node,
            stream: Stream::Closed,
            status: None,
            acked: None,
            confirmed_round: 0,
            confirmed_as: Vote::Blank,
            in_sync: false,
            urgent: false,
            probing: false,
            probed: 0,
            probe_at: 0,
            seal: Seal::NotAsked,
            failures: 0,
            retry_at: 0,
        }
    }

    /// 0 while no stream is open.
    pub fn stream_id(&self) -> u64 {
        if let Stream::Open { id } = self.stream { id } else { 0 }
    }

    /// The replica's vote, if it is reachable and accepts the ballot.
    pub fn vote(&self, ballot: Ballot) -> Option<Vote> {
        self.status.as_ref().filter(|status| status.promised <= ballot).map(Vote::of)
    }

    /// The replica's vote, if it has confirmed this round or a later one.
    pub fn vote_in(&self, round: u64) -> Option<Vote> {
        (self.confirmed_round >= round).then_some(self.confirmed_as)
    }

    /// The last round that the replica has confirmed, if it was a voter then.
    pub fn round_as_voter(&self) -> Option<u64> {
        (self.confirmed_as == Vote::Voter).then_some(self.confirmed_round)
    }

    /// The replica has missed writes, or can't take them.
    pub fn close(&mut self, node: &Node) {
        self.stream = Stream::Closed;
        self.in_sync = false;
        self.retry_at = node.now + (RETRY_US << self.failures.min(RETRY_DOUBLINGS_MAX));
        self.probe_at = self.retry_at;
        self.failures = self.failures.saturating_add(1);
    }

    /// The peer is down. It is probed as soon as it is back.
    pub fn on_down(&mut self) {
        self.stream = Stream::Closed;
        self.in_sync = false;
        self.status = None;
        self.probe_at = 0;
        self.retry_at = 0;
        self.failures = 0;
    }

    /// Takes the response to a call that was made during the stream with this id. `round` is the leader's last round.
    pub fn on_status(&mut self, ballot: Ballot, stream: u64, status: Option<Status>, round: &mut u64, node: &Node) {
        // What a voter has durably counts also if the stream has ended since.
        if let Some(Status { complete, blank: None, .. }) = status.filter(|status| status.complete.ballot == ballot) {
            self.acked = self.acked.max(Some(complete.sequence));
        }
        if stream != self.stream_id() {
            return;
        }

        self.status = status;
        let Some(status) = status.filter(|status| status.promised <= ballot) else { return self.close(node) };
        match (self.stream, status.blank) {
            (Stream::Open { .. }, _) if !status.following || status.promised != ballot => self.close(node),
            (Stream::Open { .. }, _) => {
                self.in_sync = !status.catching_up;
                if self.in_sync {
                    self.failures = 0;
                }
            }
            (Stream::Closed, _) if node.now < self.retry_at => self.probe_at = self.retry_at,
            (Stream::WantedByBlank { nonce: known, .. }, Some(nonce)) if known == nonce => {}
            (_, Some(nonce)) => {
                // Only a round that begins now is surely later than the start with this nonce.
                *round += 1;
                self.stream = Stream::WantedByBlank { nonce, round: *round };
                self.acked = None;
            }
            (_, None) => self.stream = Stream::Wanted,
        }
    }
}
