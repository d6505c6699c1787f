//! The known-bad variant in which a missing vote counts as agreement. The host forges that vote just before the driver
//! would give up on the call. Without the variant, nothing here changes anything.

use std::collections::BTreeMap;

use dynamo_maintenance::{CALL_TIMEOUT_US, MaintenanceRequest, MaintenanceResponse};
use dynamo_node_drivers::maintenance::{Event, response_to_wire};
use dynamo_ring::{
    NodeId,
    register::{PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
};

use crate::{known_bad::KnownBad, message::ReplyStream};

/// A vote for each request for one, by call. The driver ignores it if the true vote has come before.
pub struct ForgedVotes {
    is_on: bool,
    votes: BTreeMap<u64, ForgedVote>,
}

struct ForgedVote {
    peer: NodeId,
    sent_us: u64,
    response: MaintenanceResponse,
}

impl ForgedVotes {
    pub fn new(known_bad: Option<KnownBad>) -> Self {
        Self { is_on: known_bad == Some(KnownBad::TwoRegisters), votes: BTreeMap::new() }
    }

    /// Prepares the consent to a request.
    pub fn on_request(&mut self, peer: NodeId, call: u64, request: &MaintenanceRequest, now_us: u64) {
        if !self.is_on {
            return;
        }
        let MaintenanceRequest::Vote(RegisterRequest { to, ballot, body }) = request else { return };
        let body = match body {
            PaxosRequest::Prepare => PaxosResponse::Promised { accepted: None },
            PaxosRequest::Accept(_) => PaxosResponse::Accepted,
            PaxosRequest::QuorumRead { .. } => return,
        };
        let response = MaintenanceResponse::Vote(RegisterResponse { from: *to, ballot: *ballot, body });
        self.votes.insert(call, ForgedVote { peer, sent_us: now_us, response });
    }

    pub fn of_unsent_call(&mut self, call: u64) -> Option<Event<ReplyStream>> {
        self.votes.remove_entry(&call).map(reply)
    }

    pub fn of_lost_calls(&mut self, peer: NodeId) -> Vec<Event<ReplyStream>> {
        self.votes.extract_if(.., |_, vote| vote.peer == peer).map(reply).collect()
    }

    pub fn of_late_calls(&mut self, now_us: u64) -> Vec<Event<ReplyStream>> {
        self.votes.extract_if(.., |_, vote| now_us > vote.sent_us + CALL_TIMEOUT_US).map(reply).collect()
    }
}

fn reply((call, vote): (u64, ForgedVote)) -> Event<ReplyStream> {
    Event::Reply { call, reply: response_to_wire(call, &vote.response).reply }
}
