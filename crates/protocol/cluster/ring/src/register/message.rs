//! The messages between proposers and voters. A message may be lost, late, doubled or out of order.

use super::{
    ballot::{Ballot, Voter},
    value::Value,
};

/// A value that a voter accepted, and in which attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accepted {
    /// The attempt in which the voter accepted it.
    pub ballot: Ballot,
    /// The value that the voter has accepted.
    pub value: Value,
}

/// A proposer's message to a voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterRequest {
    /// The voter for which it is meant. Another incarnation of the same disk does not answer in its place.
    pub to: Voter,
    /// The ballot of the proposer's attempt.
    pub ballot: Ballot,
    /// What the voter is asked.
    pub body: PaxosRequest,
}

/// What a proposer asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PaxosRequest {
    /// Phase 1: take part in no earlier attempt any more, and report what was accepted so far.
    Prepare,
    /// Phase 2: accept a value.
    Accept(Value),
    /// Report what was accepted last, if that is newer. The voter promises nothing, and the ballot only names the
    /// request.
    QuorumRead {
        /// Newer than this version.
        newer_than: u64,
    },
}

/// A voter's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegisterResponse {
    /// The voter that was asked.
    pub from: Voter,
    /// The attempt. Its proposer is the receiver.
    pub ballot: Ballot,
    /// What the voter says.
    pub body: PaxosResponse,
}

/// What a voter answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PaxosResponse {
    /// The voter promised, and its promise is on disk.
    Promised {
        /// The value that it accepted last.
        accepted: Option<Accepted>,
    },
    /// The voter accepted the value, and that is on disk.
    Accepted,
    /// The voter has promised a later attempt to ignore this one.
    Refused {
        /// That later attempt.
        promised: Ballot,
    },
    /// The response to [`PaxosRequest::QuorumRead`].
    Seen {
        /// What the voter accepted last, if that is newer than the version that the request named.
        accepted: Option<Accepted>,
    },
    /// The voter that was asked is not here, or not any more.
    Elsewhere {
        /// The voter that is here instead.
        me: Voter,
    },
}
