//! Serves clients' requests at a replica (TABLES.md, "Replication", rules 4 to 6).
//!
//! The leader evaluates a write against its newest items, chosen or not. It holds each response back until everything
//! that the response shows is chosen. A consistent read also waits for a round that began after the request came, and
//! so does a write that changed nothing.

use std::collections::{BTreeSet, VecDeque};

use dynamo_item::{Action, Ballot, Error, LogPosition, Request, Response, TableId, log::Logged};
use dynamo_ring::NodeId;
use dynamo_store::{
    StoreError,
    tables::{Change, Detail, ReplicaState, TableOp, TableOutcome, TableRead},
};

use super::{Replica, Role, leader::Leader, retries::OtherAttempt};
use crate::{
    Event,
    effect::Effect,
    idempotency::IdempotencyRecord,
    lineage::Lineage,
    message::{Health, ReplicaView, Served},
    node::{Node, ReplyTo, UnappliedWrite, Waiter},
    replica_group::Vote,
};

/// The leader begins no write unless a majority has less than this many bytes of unanswered writes.
const BACKLOG_BUSY: usize = 16 << 20;

/// The voter that has forwarded a request, and its promise after the request came. With three replicas, it and the
/// leader are a majority, so a consistent read needs no round.
#[derive(Clone, Copy)]
pub(crate) struct Witness {
    pub replica: NodeId,
    pub promised: Ballot,
}

/// The requests that a leader has begun.
#[derive(Default)]
pub(super) struct Requests {
    /// The numbers of the writes that the store has neither applied nor refused yet.
    unapplied: BTreeSet<u64>,
    /// Consistent reads that wait for the writes before them. The client of such a write may have given up, and the
    /// write must not appear after the read.
    queued: VecDeque<QueuedRead>,
    held: Vec<HeldResponse>,
}

struct QueuedRead {
    /// The writes with lower numbers have to be applied first.
    after: u64,
    request: Request,
    reply_to: ReplyTo,
    round: u64,
}

/// A response that waits for a majority.
struct HeldResponse {
    reply_to: ReplyTo,
    result: Result<Response, Error>,
    /// The last write that the result may show.
    shows: LogPosition,
    /// The round that a majority has to confirm. 0 if it needs none.
    round: u64,
    /// Whether the request has changed an item, so that it must not be repeated.
    wrote: bool,
    /// The logs to which the write has appended, each with its last position.
    logged: Vec<(TableId, u64)>,
    since: u64,
}

/// The result of a request that the leader can't finish.
fn abandoned(wrote: bool) -> Served {
    if wrote { Served::failed(Error::MayBeWritten) } else { Served::retry(None) }
}

impl Requests {
    /// Whether a write is under way.
    pub fn has_writes(&self) -> bool {
        !self.unapplied.is_empty() || self.held.iter().any(|held| held.wrote)
    }

    /// Sends the responses whose writes are chosen, and whose rounds are confirmed.
    pub fn release(&mut self, partition: u16, chosen: LogPosition, confirmed: u64, node: &mut Node) {
        let ready = self.held.extract_if(.., |held| held.shows <= chosen && held.round <= confirmed);
        for HeldResponse { reply_to, result, logged, .. } in ready {
            node.finish(reply_to, Served::Done { result, chosen });
            for (log, last) in logged {
                node.effects.push_back(Effect::Logged(Logged { partition, ballot: chosen.ballot, log, last }));
            }
        }
    }

    /// Drops the responses for which no client waits any more. Their writes stay, and are chosen later.
    pub fn expire(&mut self, node: &mut Node) {
        let now = node.now;
        let timeout_us = node.result_timeout_us();
        for held in self.held.extract_if(.., |held| now >= held.since + timeout_us) {
            node.finish(held.reply_to, abandoned(held.wrote));
        }
    }
}

/// The last write that a result may show.
fn shown_by(result: &Result<Response, Error>, state: &ReplicaState) -> LogPosition {
    match result {
        Ok(Response::Item(Some(item))) => item.version,
        _ => state.applied,
    }
}

/// Why a read or an unapplied write has no result.
fn refusal(result: Result<&TableOutcome, &StoreError>) -> Served {
    let why = match result {
        Ok(TableOutcome { detail: Detail::Damaged(_), .. }) => Error::Damaged,
        Err(StoreError::InDoubt(_)) => return Served::failed(Error::MayBeWritten),
        Err(StoreError::Overloaded) => Error::Overloaded,
        Err(StoreError::DiskFull | StoreError::DiskFailing(_)) => Error::DiskFull,
        _ => Error::NoMajority,
    };
    Served::Retry { leader: None, why }
}

impl Leader {
    /// Refuses a request that the leader could not finish now. Its client then knows that nothing was written.
    fn admit(&self, request: &Request, node: &Node) -> Result<(), Served> {
        let later = |why| Err(Served::Retry { leader: Some(node.me()), why });
        if self.ending.is_some() || self.chosen.is_none() || node.is_absent(node.me()) {
            return later(Error::NoMajority);
        }
        if !request.is_write() {
            let confirms =
                request.is_eventual() || self.has_majority(|other| other.vote(self.ballot) == Some(Vote::Voter));
            return if confirms { Ok(()) } else { later(Error::NoMajority) };
        }

        // Rule 11: only deletions and changes to definitions may use a disk's reserve.
        let has_room = |replica| node.health(replica) != Health::ReadOnly;
        let takes = |replica| has_room(replica) || request.may_use_reserve(node.settings.is_deletion);
        let are_most_full = node.are_most_full(&self.group);
        if are_most_full && !request.may_use_reserve(node.settings.is_deletion) {
            Err(Served::failed(Error::DiskFull))
        } else if !self.has_majority(|other| other.in_sync && !node.is_absent(other.node) && takes(other.node)) {
            later(if are_most_full { Error::DiskFull } else { Error::NoMajority })
        } else if !self.has_majority(|other| other.in_sync && node.peers.backlog(other.node) < BACKLOG_BUSY) {
            later(Error::Overloaded)
        } else if node.awaits_clocks() {
            later(Error::NoMajority)
        } else {
            Ok(())
        }
    }

    /// Answers with the result of another attempt, as soon as that is chosen.
    fn repeat(&mut self, record: &IdempotencyRecord, reply_to: ReplyTo, node: &mut Node) {
        node.observe(self.partition, Event::Deduplicated);
        self.requests.held.push(HeldResponse {
            reply_to,
            result: record.result(),
            shows: self.ballot.at(self.last),
            round: 0,
            wrote: true,
            logged: Vec::new(),
            since: node.now,
        });
    }

    fn begin(
        &mut self,
        request: Request,
        witness: Option<Witness>,
        reply_to: ReplyTo,
        lineage: &Lineage,
        node: &mut Node,
    ) {
        if request.is_write() {
            self.begin_write(request, reply_to, lineage, node);
        } else if request.consistent {
            self.begin_consistent_read(request, witness, reply_to, node);
        } else {
            let waiter = Waiter::LeaderRead { ballot: self.ballot, reply_to, round: 0 };
            node.read(self.partition, TableRead::Serve(request), waiter);
        }
    }

    fn begin_write(&mut self, request: Request, reply_to: ReplyTo, lineage: &Lineage, node: &mut Node) {
        // Rule 13: another attempt of this write may have written already.
        let invocation =
            if let Action::WriteOnce { invocation, .. } = request.action { Some(invocation) } else { None };
        match invocation.map(|invocation| self.other_attempt(invocation, lineage, node)) {
            None | Some(OtherAttempt::None) => {}
            Some(OtherAttempt::Undecided) => return node.finish(reply_to, Served::retry(Some(node.me()))),
            Some(OtherAttempt::Wrote(record)) => return self.repeat(&record, reply_to, node),
        }

        let ballot = self.ballot;
        let table = request.table;
        let evaluate = node.settings.evaluate;
        let uses_reserve = !node.fitness.writable && request.may_use_reserve(node.settings.is_deletion);
        let op = match request.action {
            Action::Purge => TableOp::Purge { ballot, table },
            action => {
                TableOp::Write { ballot, table, action, evaluate, uses_reserve, clock: node.clocks.read(node.now) }
            }
        };
        let number = node.next_id();
        self.requests.unapplied.insert(number);
        if let Some(invocation) = invocation {
            node.idempotency_records.add_unapplied(number, invocation);
        }
        node.submit(self.partition, op, Waiter::Write { ballot, unapplied: Some(UnappliedWrite { number, reply_to }) });
    }

    /// Rule 5: a majority has to confirm, after the request has come, that it knows no higher ballot.
    fn begin_consistent_read(
        &mut self,
        request: Request,
        witness: Option<Witness>,
        reply_to: ReplyTo,
        node: &mut Node,
    ) {
        let confirming = witness.filter(|witness| witness.promised <= self.ballot).map(|witness| witness.replica);
        let round = if self.has_majority(|other| Some(other.node) == confirming) {
            0
        } else {
            self.round += 1;
            self.round
        };
        self.requests.queued.push_back(QueuedRead { after: node.next_id(), request, reply_to, round });
        self.start_reads(node);
    }

    /// Gives the store the consistent reads whose earlier writes are all applied.
    fn start_reads(&mut self, node: &mut Node) {
        let ballot = self.ballot;
        let first = self.requests.unapplied.first().copied().unwrap_or(u64::MAX);
        while let Some(read) = self.requests.queued.pop_front_if(|read| read.after < first) {
            let QueuedRead { request, reply_to, round, .. } = read;
            node.read(self.partition, TableRead::Serve(request), Waiter::LeaderRead { ballot, reply_to, round });
        }
    }

    /// Answers all requests of a leader that steps down.
    pub fn end(&self, node: &mut Node) {
        for held in &self.requests.held {
            node.finish(held.reply_to, abandoned(held.wrote));
        }
        for read in &self.requests.queued {
            node.finish(read.reply_to, Served::retry(None));
        }
    }
}

impl Replica {
    /// Whether this node leads, and too few replicas have room for other writes than deletions.
    pub fn leads_full_replicas(&self, node: &Node) -> bool {
        matches!(&self.role, Role::Leader(leader) if node.are_most_full(&leader.group))
    }

    /// This replica's response to a [search](crate::emptiness). `empty_at` is the store's [`Detail::Empty`]. It counts
    /// only if no write is under way.
    pub fn view(&self, empty_at: Option<LogPosition>, node: &Node) -> ReplicaView {
        let (last_begun, leads) = match &self.role {
            Role::Leader(leader) if leader.ending.is_none() && leader.requests.unapplied.is_empty() => {
                (Some(leader.ballot.at(leader.last)), true)
            }
            Role::Follower(follower) if self.is_in_touch(node) => (Some(follower.received), false),
            _ => (None, false),
        };
        let is_settled = empty_at == last_begun && empty_at <= self.readable && !node.is_absent(node.me());
        let promised = self.promise_as_voter(node);
        let empty_at = if is_settled { empty_at } else { None };
        ReplicaView { partition: self.partition, promised, empty_at, leads }
    }

    /// Begins a request at once, or refuses it.
    pub fn serve(
        &mut self,
        request: Request,
        at_least: LogPosition,
        witness: Option<Witness>,
        reply_to: ReplyTo,
        node: &mut Node,
    ) {
        let refused = match &mut self.role {
            Role::Leader(leader) if leader.ballot >= at_least.ballot => match leader.admit(&request, node) {
                Ok(()) => {
                    leader.begin(request, witness, reply_to, &self.lineage, node);
                    return self.lead(node);
                }
                Err(refused) => refused,
            },
            _ => Served::retry(self.known_leader(node)),
        };

        // Rule 6: this replica may still answer an eventually consistent read from what it knows to be chosen.
        if request.is_eventual() && self.readable >= Some(at_least) && !node.is_absent(node.me()) {
            node.read(
                self.partition,
                TableRead::Serve(request),
                Waiter::FollowerRead { session: self.session, reply_to },
            );
        } else {
            node.finish(reply_to, refused);
        }
    }

    /// The store has evaluated a write, and the operating system has the result.
    pub fn on_written(
        &mut self,
        ballot: Ballot,
        UnappliedWrite { number, reply_to }: UnappliedWrite,
        outcome: &TableOutcome,
        node: &mut Node,
    ) {
        let wrote = matches!(&outcome.detail, Detail::Served { changes, .. } if !changes.is_empty());
        let record = match (node.idempotency_records.remove_unapplied(number), &outcome.detail) {
            (Some(invocation), Detail::Served { result: Ok(response), .. }) if wrote => {
                IdempotencyRecord::new(invocation, outcome.state.applied, response)
            }
            _ => None,
        };
        // The node keeps the record also if it has stepped down: it may be elected again with this write.
        if let Some(idempotency_record) = &record {
            node.idempotency_records.keep(idempotency_record, node.now);
        }

        let Some(leader) = self.leading(ballot) else { return node.finish(reply_to, abandoned(wrote)) };
        assert!(leader.requests.unapplied.remove(&number), "the store applies a write once");
        leader.start_reads(node);
        if let Detail::Served { result, changes, replaced } = &outcome.detail {
            if wrote {
                leader.replicate(changes, replaced, record.as_ref(), node);
                assert_eq!(outcome.state.applied, ballot.at(leader.last), "followers get a write's own log position");
            } else {
                // Rule 5: a write that has changed nothing, such as one with a failed condition, is a consistent read.
                leader.round += 1;
            }
            let shows = outcome.state.applied;
            let round = if wrote { 0 } else { leader.round };
            let result = result.clone();
            let logged = changes.iter().filter_map(Change::log_head).collect();
            leader.requests.held.push(HeldResponse { reply_to, result, shows, round, wrote, logged, since: node.now });
        } else {
            node.finish(reply_to, refusal(Ok(outcome)));
        }
        if outcome.state.leading { self.lead(node) } else { self.resign(node) }
    }

    /// A write is durable, or has failed. `unapplied` is set if the store never applied it.
    pub(super) fn on_write_stored(
        &mut self,
        ballot: Ballot,
        unapplied: Option<UnappliedWrite>,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) {
        if let Some(UnappliedWrite { number, reply_to }) = unapplied {
            node.idempotency_records.remove_unapplied(number);
            node.finish(reply_to, refusal(result.as_ref()));
        }
        let Some(leader) = self.leading(ballot) else { return };
        match (result, unapplied) {
            (Ok(TableOutcome { state, .. }), _) if state.applied.ballot == ballot => {
                leader.durable = leader.durable.max(state.applied.sequence);
            }
            // The store has refused the write as a whole, so the leader can go on.
            (Err(StoreError::Overloaded | StoreError::DiskFull), Some(UnappliedWrite { number, .. })) => {
                leader.requests.unapplied.remove(&number);
                leader.start_reads(node);
            }
            // The store may have a write that was not sent, or may lose one that was.
            _ => return self.resign(node),
        }
        self.lead(node);
    }

    /// The store has read for a client. The response waits like that of a write.
    pub(super) fn on_leader_read(
        &mut self,
        ballot: Ballot,
        reply_to: ReplyTo,
        round: u64,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) {
        match (self.leading(ballot), result) {
            (Some(leader), Ok(TableOutcome { state, detail: Detail::Served { result, .. } })) if state.leading => {
                let shows = shown_by(&result, &state);
                let held =
                    HeldResponse { reply_to, result, shows, round, wrote: false, logged: Vec::new(), since: node.now };
                leader.requests.held.push(held);
                self.lead(node);
            }
            (_, result) => node.finish(reply_to, refusal(result.as_ref())),
        }
    }

    /// A replica answers an eventually consistent read only if it knows that everything in the response is chosen.
    pub(super) fn on_follower_read(
        &mut self,
        session: u64,
        reply_to: ReplyTo,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) {
        let served = match (self.readable, result) {
            (Some(chosen), Ok(TableOutcome { state, detail: Detail::Served { result, .. } }))
                if session == self.session && shown_by(&result, &state) <= chosen =>
            {
                node.observe(self.partition, Event::ReadAsFollower);
                Served::Done { result, chosen }
            }
            _ => Served::retry(self.leader(node)),
        };
        node.finish(reply_to, served);
    }
}
