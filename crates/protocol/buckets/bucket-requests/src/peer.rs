//! What a node believes about a peer (§4.8.3).

use dynamo_gossip::{Disk, NodeInfo, PeerState, Phase};

/// The state of a member, as requests use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Availability {
    /// Takes reads and writes.
    Up = 0,
    /// Gets no requests. The exception: there is no majority without it, and the stream to it is open.
    Down = 1,
    /// Its disk takes only deletions, or nothing.
    ReadOnly = 2,
    /// Answered slowly of late, or is sick. It gets requests only if too few other nodes are left.
    Suspect = 3,
}

impl Availability {
    /// The availability of a peer, from the failure detector and from what the peer says about itself.
    pub fn of(state: PeerState, info: &NodeInfo) -> Self {
        match (state, info.phase, info.disk) {
            (_, Phase::Draining, _) => Self::Down,
            (PeerState::Up, _, Disk::Ok) => Self::Up,
            (PeerState::Up, ..) => Self::ReadOnly,
            (PeerState::Suspect, _, Disk::Ok) => Self::Suspect,
            _ => Self::Down,
        }
    }
}

/// What a node believes about a member.
#[derive(Clone, Copy, Debug)]
pub struct PeerStatus {
    /// Whether the peer takes reads and writes, as this node sees it.
    pub availability: Availability,
    /// The moving average of its response times. 0 until it has answered.
    pub latency_us: u32,
}

/// A new response time counts for one part in so many. The average then follows a slow peer within about ten responses.
const LATENCY_PARTS: u32 = 8;

/// Adds a response time to an average. The result is never 0, which means that there is no average yet.
pub fn average_latency_us(average_us: u32, took_us: u64) -> u32 {
    let took_us = u32::try_from(took_us).unwrap_or(u32::MAX);
    let average_us =
        if average_us == 0 { took_us } else { average_us - average_us / LATENCY_PARTS + took_us / LATENCY_PARTS };
    average_us.max(1)
}
