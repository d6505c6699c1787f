//! Local failure detection (§4.8.3): a node considers a peer down if the peer does not answer this node.
//!
//! Nodes do not vote on this, and do not tell each other. A node asks others about a silent peer (indirect probes) only
//! so that people can tell a dead node from a bad link.

/// What this node thinks of a peer (§4.8.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PeerState {
    /// The peer has not answered this node yet.
    #[default]
    Unknown,
    /// The peer answers.
    Up,
    /// Three requests in a row timed out. Requests go elsewhere meanwhile.
    Suspect,
    /// The peer refuses connections, or was silent for too long. It stays down until it answers.
    Down,
}

/// How an attempt to reach a peer failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The connection was refused or reset: nothing listens there.
    Refused,
    /// There was no response in time, or no way to ask. The cause may be this node's own network.
    Timeout,
}

const TIMEOUTS_BEFORE_SUSPECT: u32 = 3;

/// What this node remembers about one peer (§4.8.3). All times are in microseconds, by the caller's clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct Detector {
    state: PeerState,
    since_us: u64,
    last_response_us: u64,
    /// Timeouts since the last response.
    timeouts: u32,
    last_indirect_response_us: u64,
}

impl Detector {
    /// What this node thinks of the peer.
    pub fn state(&self) -> PeerState {
        self.state
    }

    /// Since when it has this state, in microseconds. 0 means from the beginning.
    pub fn since_us(&self) -> u64 {
        self.since_us
    }

    /// When the peer last answered, in microseconds. 0 means never.
    pub fn last_response_us(&self) -> u64 {
        self.last_response_us
    }

    /// When another node last said that the peer answers it, in microseconds. 0 means never.
    pub fn last_indirect_response_us(&self) -> u64 {
        self.last_indirect_response_us
    }

    /// The peer answered at `now`, in microseconds.
    pub fn on_response(&mut self, now: u64) {
        self.last_response_us = now;
        self.timeouts = 0;
        self.set_state(PeerState::Up, now);
    }

    /// The peer did not answer, as this node noticed at `now`, in microseconds.
    pub fn failed(&mut self, failure: Failure, now: u64) {
        match failure {
            Failure::Refused => self.set_state(PeerState::Down, now),
            Failure::Timeout => {
                self.timeouts = self.timeouts.saturating_add(1);
                // Silence may be this node's own fault, so it only leads to a suspicion.
                if self.timeouts >= TIMEOUTS_BEFORE_SUSPECT && self.state != PeerState::Down {
                    self.set_state(PeerState::Suspect, now);
                }
            }
        }
    }

    /// Another node said at `now`, in microseconds, that the peer answers it.
    pub fn on_indirect_response(&mut self, now: u64) {
        self.last_indirect_response_us = now;
    }

    /// Time has passed. A suspect that stays silent for `down_after_us` microseconds counts as down.
    pub fn tick(&mut self, now: u64, down_after_us: u64) {
        if self.state == PeerState::Suspect && now.saturating_sub(self.since_us) >= down_after_us {
            self.set_state(PeerState::Down, now);
        }
    }

    fn set_state(&mut self, state: PeerState, now: u64) {
        if self.state != state {
            self.state = state;
            self.since_us = now;
        }
    }
}
