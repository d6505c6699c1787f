//! The known-bad variants of tables. Each falsifies messages or store operations, so that the real state machine acts
//! as if it lacked a rule. Without a variant, nothing here changes anything.

use std::collections::BTreeMap;

use dynamo_health::Advice;
use dynamo_item::{Error, Item, LogPosition, Response};
use dynamo_maintenance::{Maintenance, TableReport};
use dynamo_peer_link::Lost;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_store::{
    OpOutcome, Read,
    tables::{Change, Detail, TableOp, TableRead},
};
use dynamo_table_replication::message::{PartitionRequest, ReplicationRequest, ReplicationResponse, Served, Status};

use crate::{
    known_bad::{BadTable, KnownBad},
    node::store::Store,
};

pub struct Tamper {
    variant: Option<BadTable>,
    /// The open requests to replicas, by call.
    open_requests: BTreeMap<u64, PartitionRequest>,
    /// Whether a ring change is under way.
    changing: bool,
}

impl Tamper {
    pub fn new(known_bad: Option<KnownBad>) -> Self {
        let variant = if let Some(KnownBad::Table(variant)) = known_bad { Some(variant) } else { None };
        Self { variant, open_requests: BTreeMap::new(), changing: false }
    }

    pub fn incarnation(&self, incarnation: u64) -> u64 {
        if self.variant == Some(BadTable::OldDiskVotes) { 0 } else { incarnation }
    }

    pub fn lost(&self, lost: Lost) -> Lost {
        if self.variant == Some(BadTable::UnknownRetried) { Lost::Ended } else { lost }
    }

    pub fn advice(&self, advice: &mut Advice, me: NodeId) {
        match self.variant {
            Some(BadTable::SickNodeLeads) => advice.demoted.clear(),
            Some(BadTable::SickNodeIsNotDeposed) => advice.demoted.retain(|node| *node == me),
            Some(BadTable::SickNodeIsAsked) => {
                advice.demoted.retain(|node| *node == me);
                advice.avoided.clear();
            }
            Some(BadTable::FixedTimeouts) => advice.usual_disk_us = 0,
            _ => {}
        }
    }

    pub fn note_ring(&mut self, ring_config: &RingConfig) {
        self.changing = ring_config.change().is_some();
    }

    pub fn report(&self, maintenance: &mut Maintenance) {
        if self.variant == Some(BadTable::NoHandover) {
            let all: Vec<u16> =
                maintenance.ring_config().ring().partitions().iter().map(|partition| partition.0).collect();
            let report = TableReport { caught_up: all.clone(), handed_over: all.clone(), sealed: false };
            maintenance.on_tables(report, all.into_iter().collect());
        }
    }

    /// Falsifies a request to a peer, and remembers it for [`Tamper::response`].
    pub fn request(&mut self, call: u64, request: &mut ReplicationRequest) {
        let Some(variant) = self.variant else { return };
        if let ReplicationRequest::Replica { request, .. } = request {
            self.open_requests.insert(call, request.clone());
            if let PartitionRequest::Follow { vouched, .. } = request
                && variant == BadTable::NoHandover
                && self.changing
            {
                *vouched = None;
            }
        }
        falsify_request(variant, request);
    }

    /// Falsifies an operation of the store.
    pub fn op(&self, op: &mut TableOp, store: &Store) {
        let Some(variant) = self.variant else { return };
        match (variant, &mut *op) {
            (BadTable::NotSetAside, TableOp::Copy { quarantine, .. } | TableOp::Append { quarantine, .. }) => {
                *quarantine = false;
            }
            (BadTable::CopyKeepsDeleted, TableOp::Copy { changes, .. }) => {
                changes.retain(|change| change.record.is_some());
            }
            (BadTable::HigherStampWins, TableOp::Copy { changes, .. }) => {
                changes.retain(|change| !is_older(change, store));
            }
            (BadTable::MinorityHasNoTime, TableOp::Write { clock, .. }) if !clock.is_confirmed => clock.us = 0,
            (BadTable::NoUndo, TableOp::Revert { ballot, .. }) => *op = TableOp::Promise(*ballot),
            _ => {}
        }
    }

    /// Falsifies the result for a client.
    pub fn result(&self, result: &mut Result<Response, Error>) {
        if self.variant == Some(BadTable::UnknownCalledRefused) && matches!(result, Err(Error::MayBeWritten)) {
            *result = Err(Error::NoMajority);
        }
    }

    pub fn clock_jump_us(&self, right_us: u64) -> u64 {
        if self.variant == Some(BadTable::JumpBelievedAtOnce) { 0 } else { right_us }
    }

    /// Falsifies a peer's response.
    pub fn response(&mut self, call: u64, response: &mut ReplicationResponse) {
        match (self.variant, self.open_requests.remove(&call), response) {
            (Some(variant), Some(body), ReplicationResponse::Status(status)) => falsify_status(variant, &body, status),
            (
                Some(BadTable::AnyReceiptCounts),
                _,
                ReplicationResponse::Recalled { idempotency_record: Some(record), lineage },
            ) => lineage.chosen.push((record.position.ballot, record.position.sequence)),
            (Some(BadTable::RelayHidesLoss), _, response @ ReplicationResponse::RelayLost) => {
                *response = ReplicationResponse::Served(Served::Retry { leader: None, why: Error::NoMajority });
            }
            (Some(BadTable::TreesMissItems), _, ReplicationResponse::Outline { leaves, .. }) => *leaves = None,
            (Some(BadTable::HistoryUnchecked), _, ReplicationResponse::History(page)) => {
                // The sums are right, and the key is not.
                if let Some(transition) = page.transitions.first_mut() {
                    transition.storage_key = [&transition.storage_key[..], b"?"].concat().into();
                }
            }
            (
                Some(BadTable::CopiesFromTheFuture),
                _,
                ReplicationResponse::Outline { at, .. } | ReplicationResponse::Difference { at, .. },
            ) => {
                *at = LogPosition::default();
            }
            _ => {}
        }
    }

    /// Makes what a read has found look chosen.
    pub fn read(&self, read: &Read, outcome: &mut OpOutcome) {
        if let (Read::Table(_, read), OpOutcome::Table(outcome)) = (read, outcome)
            && let TableRead::Serve(request) = &**read
            && self.variant == Some(if request.consistent { BadTable::UnchosenRead } else { BadTable::DirtyRead })
        {
            outcome.state.applied = LogPosition::default();
            if let Detail::Served { result: Ok(Response::Item(Some(item))), .. } = &mut outcome.detail {
                item.version = LogPosition::default();
            }
        }
    }
}

/// Whether a copied record is older than the one that the disk has.
fn is_older(change: &Change, store: &Store) -> bool {
    let version = |record| Item::from_record(record).ok().map(|item| item.version);
    change
        .record
        .clone()
        .is_some_and(|(record, _)| version(record) < store.record(&change.storage_key).and_then(version))
}

fn falsify_request(variant: BadTable, request: &mut ReplicationRequest) {
    match (variant, request) {
        (
            BadTable::ReceiptsNotSent,
            ReplicationRequest::Replica {
                request: PartitionRequest::AppendOnce { idempotency_record: record, .. },
                ..
            },
        ) => record.id = u128::MAX,
        (BadTable::LateWritesTaken, ReplicationRequest::Forward { before: Some(before), .. }) => before.us = u64::MAX,
        (BadTable::RelayDropsDeadline, ReplicationRequest::Relay { before: Some(before), .. }) => before.us = u64::MAX,
        (BadTable::NoRelay, request @ ReplicationRequest::Relay { .. }) => {
            let ReplicationRequest::Relay { request: inner, at_least, .. } = request.clone() else { return };
            *request = ReplicationRequest::Forward { request: inner, at_least, before: None, promised: None };
        }
        (BadTable::CutOffReplicaReads, ReplicationRequest::Forward { request, at_least, before, .. })
            if request.is_eventual() =>
        {
            *at_least = Default::default();
            *before = None;
        }
        (
            BadTable::CandidatesDuel,
            ReplicationRequest::Replica { request: PartitionRequest::Prepare { successor, .. }, .. },
        ) => *successor = true,
        _ => {}
    }
}

fn falsify_status(variant: BadTable, body: &PartitionRequest, status: &mut Status) {
    match (variant, body) {
        (BadTable::PromiseBroken, PartitionRequest::Append { position, .. }) if status.promised > position.ballot => {
            status.complete = *position
        }
        (BadTable::AnyReplicaLeads, PartitionRequest::Poll { .. } | PartitionRequest::Prepare { .. }) => {
            status.complete = LogPosition::default()
        }
        (BadTable::ServesTooEarly, PartitionRequest::Probe { ballot, .. }) => {
            status.complete = status.complete.max(ballot.at(0))
        }
        (BadTable::LeaderAlone, PartitionRequest::Append { position, .. }) => {
            status.complete = position.ballot.at(u64::MAX)
        }
        (BadTable::UnconfirmedRead, PartitionRequest::Probe { ballot, .. }) => {
            status.promised = status.promised.min(*ballot)
        }
        (BadTable::EmptyDiskVotes, PartitionRequest::Poll { .. } | PartitionRequest::Prepare { .. }) => {
            status.blank = None
        }
        (BadTable::CandidatesDuel, PartitionRequest::Poll { .. }) => {
            status.leader = None;
            status.complete = LogPosition::default();
        }
        _ => {}
    }
}
