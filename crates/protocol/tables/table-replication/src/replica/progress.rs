//! What a leader knows about one other replica, and the stream of writes to it.

use dynamo_item::Ballot;
use dynamo_ring::NodeId;

use crate::{message::Status, node::Node};

/// How often an idle leader probes a replica. Followers rely on it for three times as long.
pub(super) const PROBE_US: u64 = 1_000_000;
/// The first pause before a broken stream begins again. It doubles five times.
const RETRY_US: u64 = 30_000;

pub(super) struct Progress {
    pub node: NodeId,
    pub stream: Stream,
    /// Its last response, unless a later call has failed.
    pub status: Option<Status>,
    /// The leader's writes that it has durably, as a voter.
    pub acked: Option<u64>,
    /// The last round in which it had promised no higher ballot, and whether it was a voter then.
    pub confirmed: (u64, bool),
    /// Whether it had caught up when it last answered about the present stream.
    pub in_sync: bool,
    /// Whether it was last told that clients wait for it.
    pub urgent: bool,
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
    /// The replica can follow. A disk without a vote must wait until a quorum has confirmed this round: it may have
    /// forgotten that it promised a higher ballot.
    Wanted { blank: Option<(u64, u64)> },
    /// The replica gets all writes.
    Open { id: u64 },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Seal {
    NotAsked,
    Asked,
    Done { voter: bool },
}

impl Progress {
    pub fn new(node: NodeId) -> Progress {
        let stream = Stream::Closed;
        let seal = Seal::NotAsked;
        let (status, acked, confirmed, in_sync, urgent, probing, probe_at, failures) = Default::default();
        Progress {
            node,
            stream,
            status,
            acked,
            confirmed,
            in_sync,
            urgent,
            probing,
            probe_at,
            seal,
            failures,
            retry_at: 0,
            probed: 0,
        }
    }

    /// 0 while no stream is open.
    pub fn stream_id(&self) -> u64 {
        if let Stream::Open { id } = self.stream { id } else { 0 }
    }

    /// `Some` if the replica is reachable and accepts the ballot: whether it is a voter.
    pub fn vote(&self, ballot: Ballot) -> Option<bool> {
        self.status.filter(|status| status.promised <= ballot).map(|status| status.blank.is_none())
    }

    /// The replica has missed writes, or can't take them.
    pub fn close(&mut self, node: &Node) {
        self.stream = Stream::Closed;
        self.in_sync = false;
        self.retry_at = node.now + (RETRY_US << self.failures.min(5));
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
                self.failures = if self.in_sync { 0 } else { self.failures };
            }
            (Stream::Closed, _) if node.now < self.retry_at => self.probe_at = self.retry_at,
            (Stream::Wanted { blank: Some((known, _)) }, Some(nonce)) if known == nonce => {}
            (_, Some(nonce)) => {
                *round += 1;
                self.stream = Stream::Wanted { blank: Some((nonce, *round)) };
                self.acked = None;
            }
            (_, None) => self.stream = Stream::Wanted { blank: None },
        }
    }
}
