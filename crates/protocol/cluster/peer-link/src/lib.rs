//! The words for the link between two nodes: its two streams, and how they end (§4.8.3).
//!
//! Buckets, tables and maintenance share these streams. This crate has no message and opens no connection.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

use dynamo_gossip::Failure;

/// A request was not sent, because the stream is closed or its queue is full.
#[derive(Debug)]
pub struct Unsent;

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
