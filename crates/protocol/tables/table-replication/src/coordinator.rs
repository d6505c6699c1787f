//! Takes a client's request to the partition's leader (TABLES.md, "Replication", rules 6 and 7). Any node does this,
//! also one that is no replica. [`route`](crate::route) chooses where each attempt goes.
//!
//! The coordinator repeats a write only if it knows that the last attempt wrote nothing. Requests wait here during an
//! election, and never at a replica.
//!
//! A forwarded write could reach the leader after its client has given up and read the item. So each attempt names a
//! time on the leader's clock after which it must not begin. The client hears of an unknown outcome only after that.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::{Ballot, Error, LogPosition, Request, Response};
use dynamo_ring::{NodeId, Partition, Ring};

use crate::{
    Attempts,
    effect::Effect,
    message::{Moment, ReplicationRequest, Served},
    node::{Node, PendingRequest, ReplyTo},
    replica::Replica,
    route::{Destination, destination},
};

/// How long a forwarded write may travel at first. It doubles each time that the leader finds it too late.
const WINDOW_US: u64 = 300_000;
/// So many attempts follow each other without a pause. They are usually redirections.
const ATTEMPTS_WITHOUT_PAUSE: u32 = 3;
/// The pause before a later attempt doubles with every second attempt, up to the limit.
const PAUSE_UNIT_US: u64 = 1_000;
const PAUSE_DOUBLINGS_MAX: u32 = 6;
/// After this time, an eventually consistent read accepts a state older than one that this node has shown.
const FRESH_US: u64 = 300_000;
/// A request fails after this time if most replicas seem to be down. The client then tries another node sooner.
const MINORITY_US: u64 = 1_000_000;
/// For this long after its start a node may still look for its peers at old addresses, so they only seem to be down.
const CONNECTING_US: u64 = 3_000_000;

/// A client's request that has no result yet.
struct Pending {
    caller: u64,
    request: Request,
    /// Set for the request of a background task. Only this node serves it, and only under this ballot.
    as_leader: Option<Ballot>,
    began: u64,
    /// [`Route::seen`] when it began.
    seen: LogPosition,
    attempts: u32,
    destinations: Option<Attempts>,
    /// How long the next forwarded attempt may travel.
    window_us: u64,
    /// Set while an attempt may have written: the time after which it can't begin any more.
    unknown_after: Option<u64>,
    /// The error for the client, if no attempt succeeds.
    last_error: Error,
}

/// What the coordinator has learnt about a partition from earlier requests.
#[derive(Default, Clone, Copy)]
struct Route {
    leader: Option<NodeId>,
    /// With this, a client that keeps to one node reads its own writes, even by eventually consistent reads.
    seen: LogPosition,
}

/// The requests that this node coordinates.
#[derive(Default)]
pub(crate) struct Coordinator {
    /// The oldest first.
    pending: BTreeMap<u64, Pending>,
    /// The time of each request's next attempt, and its key in `pending`.
    waiting: BTreeSet<(u64, u64)>,
    routes: BTreeMap<u16, Route>,
}

impl Coordinator {
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn begin(&mut self, caller: u64, request: Request, as_leader: Option<Ballot>, node: &mut Node) {
        let id = node.next_id();
        let seen = self.routes.get(&request.partition).map(|route| route.seen).unwrap_or_default();
        let pending = Pending {
            caller,
            request,
            as_leader,
            began: node.now,
            seen,
            attempts: 0,
            destinations: None,
            window_us: WINDOW_US,
            unknown_after: None,
            last_error: Error::NoMajority,
        };
        self.pending.insert(id, pending);
        self.waiting.insert((node.now, id));
    }

    /// Goes on with one request whose time has come. Returns whether there was one.
    pub fn resume(&mut self, ring: &Ring, replicas: &mut BTreeMap<u16, Replica>, node: &mut Node) -> bool {
        let Some(&(_, id)) = self.waiting.first().filter(|(at, _)| *at <= node.now) else { return false };
        self.waiting.pop_first();
        if let Err(error) = self.attempt(id, ring, replicas, node) {
            self.reply(id, Err(error), node);
        }
        true
    }

    /// Makes a request's next attempt. An error ends the request.
    fn attempt(
        &mut self,
        id: u64,
        ring: &Ring,
        replicas: &mut BTreeMap<u16, Replica>,
        node: &mut Node,
    ) -> Result<(), Error> {
        let Some(pending) = self.pending.get_mut(&id) else { return Ok(()) };
        let age = node.now - pending.began;
        let partition = pending.request.partition;

        // A request comes here with `unknown_after` when its last attempt was lost, and can't begin any more. That
        // attempt may have written, so it is not repeated (rule 7).
        if pending.unknown_after.is_some() || pending.is_hopeless(ring, node) || age >= node.settings.deadline_us {
            return Err(pending.error(ring, node));
        }

        let own_replica = replicas.get_mut(&partition);
        if let Some(ballot) = pending.as_leader {
            return pending.serve_as_leader(id, ballot, own_replica.ok_or(Error::NotReady)?, node);
        }

        let route = self.routes.get(&partition).copied().unwrap_or_default();
        let at_least = if age < FRESH_US { route.seen } else { LogPosition::default() };
        let destination =
            destination(&pending.request, pending.attempts, route.leader, own_replica.as_deref(), ring, node);
        pending.attempts += 1;
        if let Some(Destination { replica: last, .. }) = destination {
            let first = pending.destinations.map_or(last, |destinations| destinations.first);
            pending.destinations = Some(Attempts { first, last, last_after_us: age, count: pending.attempts });
        }

        match (destination, own_replica) {
            (Some(to), own_replica) if to.replica != node.me() => {
                pending.send(id, to, at_least, own_replica.as_deref(), node);
            }
            (Some(to), Some(replica)) if !to.needs_touch || replica.is_in_touch(node) => {
                pending.serve_here(id, at_least, replica, node);
            }
            _ => self.retry(id, node),
        }
        Ok(())
    }

    /// A replica has answered an attempt, or a relay has for it.
    pub fn on_served(&mut self, id: u64, from: NodeId, served: Served, node: &mut Node) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        let route = self.routes.entry(pending.request.partition).or_default();
        match served {
            Served::Done { result, chosen } => {
                // After a loss of disks the log positions may go back. Each request would then wait for a leader that
                // is gone.
                let went_back = result.is_ok() && !pending.request.is_eventual() && chosen < pending.seen;
                route.seen = if went_back { chosen } else { route.seen.max(chosen) };
                if !pending.request.is_eventual() {
                    route.leader = Some(from);
                }
                return self.reply(id, result, node);
            }
            Served::Retry { leader, why } => {
                // A replica that is behind may know no leader, while this node does.
                let keeps_leader = pending.request.is_eventual() && route.leader != Some(from);
                if leader.is_some() || !keeps_leader {
                    route.leader = leader;
                }
                // Each other reason says more than this one.
                if why != Error::NoMajority {
                    pending.last_error = why;
                }
            }
            Served::Late(clock) => {
                node.peers.on_clock(from, clock, node.now);
                // Only an attempt that named a time was slow. Without one, this node just lacked the leader's clock.
                if pending.unknown_after.is_some() {
                    pending.window_us = pending.window_us.saturating_mul(2);
                }
            }
        }
        self.retry(id, node);
    }

    /// Whether a client may see the state after this write, because this node has shown no later one (rule 6). Notes
    /// that the state is shown.
    pub fn may_show(&mut self, partition: u16, chosen: LogPosition) -> bool {
        let seen = &mut self.routes.entry(partition).or_default().seen;
        *seen = chosen.max(*seen);
        *seen == chosen
    }

    /// A forwarded request will get no response.
    pub fn on_lost(&mut self, id: u64, maybe_begun: bool, node: &mut Node) {
        let unknown_after = self.pending.get(&id).and_then(|pending| pending.unknown_after);
        match unknown_after {
            // The client gets its error only when the write can't begin any more (rule 7).
            Some(at) if maybe_begun => {
                self.waiting.insert((at, id));
            }
            _ => self.retry(id, node),
        }
    }

    /// Ends the requests whose time is up.
    pub fn expire(&mut self, ring: &Ring, node: &mut Node) {
        while let Some((&id, pending)) = self.pending.first_key_value()
            && node.now >= pending.began + node.result_timeout_us()
        {
            self.reply(id, Err(pending.error(ring, node)), node);
        }
    }

    /// Schedules the next attempt. The last one has certainly written nothing.
    fn retry(&mut self, id: u64, node: &Node) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        pending.unknown_after = None;
        self.waiting.insert((node.now + pause_us(pending.attempts), id));
    }

    fn reply(&mut self, id: u64, result: Result<Response, Error>, node: &mut Node) {
        if let Some(Pending { caller, destinations, .. }) = self.pending.remove(&id) {
            node.effects.push_back(Effect::Reply { caller, result, attempts: destinations });
        }
    }
}

fn pause_us(attempts: u32) -> u64 {
    if attempts <= ATTEMPTS_WITHOUT_PAUSE {
        return 0;
    }
    PAUSE_UNIT_US << (attempts / 2).min(PAUSE_DOUBLINGS_MAX)
}

impl Pending {
    /// Sends an attempt to another node.
    fn send(
        &mut self,
        id: u64,
        to: Destination,
        at_least: LogPosition,
        own_replica: Option<&Replica>,
        node: &mut Node,
    ) {
        let partition = self.request.partition;
        let request = self.request.clone();
        // With a read, any time means that only a replica in touch with its leader should answer.
        let before = if to.needs_touch { Some(node.clock()) } else { self.start_window(to.replica, node) };
        let pending = PendingRequest::Forward { request: id, to: to.replica };
        if let Some(relay) = to.relay {
            // The leader's clock comes by the relay, and is kept only for a peer that is in use.
            node.peers.on_call(to.replica, 0, node.now);
            let leader = to.replica;
            node.call(relay, partition, ReplicationRequest::Relay { leader, request, at_least, before }, pending);
        } else {
            let promised = own_replica.and_then(|replica| replica.promise_as_voter(node));
            let forward = ReplicationRequest::Forward { request, at_least, before, promised };
            node.call(to.replica, partition, forward, pending);
        }
    }

    /// Returns the time on the receiver's clock after which a forwarded write must not begin (rule 7).
    ///
    /// `None` for a read, and while that clock is unknown. The receiver then refuses the write, and sends its clock.
    fn start_window(&mut self, to: NodeId, node: &Node) -> Option<Moment> {
        if !self.request.is_write() {
            return None;
        }
        let window_us = self.window_us.min(node.settings.deadline_us - (node.now - self.began));
        let before = node.peers.clock_after(to, node.now, window_us)?;
        self.unknown_after = Some(node.now + window_us);
        Some(before)
    }

    /// Serves the request of a background task, if this node still leads under the task's ballot.
    fn serve_as_leader(
        &mut self,
        id: u64,
        ballot: Ballot,
        replica: &mut Replica,
        node: &mut Node,
    ) -> Result<(), Error> {
        let leadership = replica.leadership().filter(|leadership| leadership.chosen.ballot == ballot);
        let chosen = leadership.ok_or(Error::NotReady)?.chosen;
        self.attempts += 1;
        // With this log position, a read shows all chosen writes even while the leader begins no requests.
        self.serve_here(id, chosen, replica, node);
        Ok(())
    }

    fn serve_here(&mut self, id: u64, at_least: LogPosition, replica: &mut Replica, node: &mut Node) {
        // The write does not travel, so it begins now or never.
        self.unknown_after = self.request.is_write().then_some(node.now);
        replica.serve(self.request.clone(), at_least, None, ReplyTo::Here(id), node);
    }

    /// Whether the request needs a majority, and has waited long enough for one to come up.
    fn is_hopeless(&self, ring: &Ring, node: &Node) -> bool {
        let has_waited = node.now - self.began >= MINORITY_US && node.now >= node.started_at + CONNECTING_US;
        has_waited && !self.request.is_eventual() && !self.reaches_majority(ring, node)
    }

    fn reaches_majority(&self, ring: &Ring, node: &Node) -> bool {
        let replicas = ring.preference_list(Partition(self.request.partition));
        2 * replicas.iter().filter(|replica| !node.peers.is_down(**replica)).count() > ring.replicas()
    }

    /// The error with which the request ends now.
    fn error(&self, ring: &Ring, node: &Node) -> Error {
        if self.unknown_after.is_some() {
            Error::MayBeWritten
        } else if self.last_error == Error::NoMajority && self.reaches_majority(ring, node) {
            Error::TimedOut
        } else {
            self.last_error
        }
    }
}
