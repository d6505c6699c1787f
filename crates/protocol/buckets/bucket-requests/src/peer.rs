//! What a node believes about a peer, and how the streams to it end (§4.8.3).

use dynamo_gossip::{Disk, Failure, NodeInfo, PeerState, Phase};

/// The state of a member, as requests use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// Takes reads and writes.
    Up = 0,
    /// Gets no requests. The exception: there is no majority without it, and the stream to it is open.
    Down = 1,
    /// Its disk takes only deletions, or nothing.
    ReadOnly = 2,
    /// Answered slowly of late. It gets requests only if too few other nodes are left.
    Suspect = 3,
}

impl Standing {
    /// The standing of a peer, from the failure detector and from what the peer says about itself.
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
    /// Its state.
    pub standing: Standing,
    /// The moving average of its response times. 0 until it has answered.
    pub latency_us: u32,
}

/// Adds a response time to an average. With a weight of 1/8 it follows a slow peer within about ten answers.
pub fn average_latency_us(average_us: u32, took_us: u64) -> u32 {
    let took_us = u32::try_from(took_us).unwrap_or(u32::MAX);
    if average_us == 0 { took_us } else { average_us - average_us / 8 + took_us / 8 }.max(1)
}

/// One of the two streams to a peer. With two, a request never queues behind background work (§6.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// For requests that clients wait for, and for their read repairs.
    Foreground,
    /// For hinted handoff and maintenance.
    Background,
}

/// Why a connection failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lost {
    /// Nothing listens there, the peer closed the connection, or it refuses this node. No request can be sent there.
    Refused,
    /// There was no response in time, no route or no address. The peer may be well.
    Timeout,
    /// The connection was open, and the peer ended it in order. It has begun none of the requests without a reply.
    Ended,
    /// The connection was open, and broke. The next attempt to connect shows whether the peer runs. A node that was
    /// paused finds all its connections broken, and all its peers well.
    Broke,
}

impl Lost {
    /// What this means to the failure detector, if anything.
    pub fn failure(self) -> Option<Failure> {
        match self {
            Self::Refused | Self::Ended => Some(Failure::Refused),
            Self::Timeout => Some(Failure::Timeout),
            Self::Broke => None,
        }
    }
}
