//! Takes a client's request to the partition's leader. Any node does this, also one that is no replica.
//!
//! The coordinator repeats a write only if it knows that the last attempt wrote nothing. Requests wait here during an
//! election, and never at a replica.
//!
//! A forwarded write could reach the leader after its client has given up and read the item. So each attempt names a
//! time on the leader's clock after which it must not begin. The client hears of an unknown outcome only after that.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::{Action, Ballot, Error, LogPosition, Request, Response};
use dynamo_ring::{NodeId, Partition, Ring};

use crate::{
    Attempts,
    effect::Effect,
    message::{Health, ReplicationRequest, Served},
    node::{Node, PendingRequest, ReplyTo},
    replica::Replica,
};

/// How long a forwarded write may travel at first. It doubles each time that the leader finds it too late.
const WINDOW_US: u64 = 300_000;
const PAUSE_MAX_US: u64 = 64_000;
/// After this time, an eventually consistent read accepts a state older than one that this node has shown.
const FRESH_US: u64 = 300_000;
/// A request fails after this time if most replicas seem to be down. The client then tries another node sooner.
const MINORITY_US: u64 = 1_000_000;
/// For this long after its start a node may still look for its peers at old addresses, so they only seem to be down.
const CONNECTING_US: u64 = 3_000_000;

struct Pending {
    caller: u64,
    request: Request,
    /// Set for the request of a background task. Only this node serves it, and only under this ballot.
    as_leader: Option<Ballot>,
    began: u64,
    /// [`Route::seen`] when it began.
    seen: LogPosition,
    attempts: u32,
    asked: Option<Attempts>,
    window_us: u64,
    /// Set while an attempt may have written: from when on it can't begin any more.
    unknown_after: Option<u64>,
    why: Error,
}

/// What the coordinator has learnt about a partition from earlier requests.
#[derive(Default, Clone, Copy)]
struct Route {
    leader: Option<NodeId>,
    /// With this, a client that keeps to one node reads its own writes, even by eventually consistent reads.
    seen: LogPosition,
}

#[derive(Default)]
pub(crate) struct Coordinator {
    /// The oldest first.
    pending: BTreeMap<u64, Pending>,
    /// When to go on with which request.
    waiting: BTreeSet<(u64, u64)>,
    routes: BTreeMap<u16, Route>,
}

impl Coordinator {
    pub fn in_flight(&self) -> usize {
        self.pending.len()
    }

    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn begin(&mut self, caller: u64, request: Request, as_leader: Option<Ballot>, node: &mut Node) {
        let id = node.fresh();
        let began = node.now;
        let why = Error::NoMajority;
        let seen = self.routes.get(&request.partition).map(|route| route.seen).unwrap_or_default();
        let attempts = 0;
        let asked = None;
        let window_us = WINDOW_US;
        let unknown_after = None;
        let pending =
            Pending { caller, request, as_leader, began, seen, attempts, asked, window_us, unknown_after, why };
        self.pending.insert(id, pending);
        self.waiting.insert((began, id));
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

    fn attempt(
        &mut self,
        id: u64,
        ring: &Ring,
        replicas: &mut BTreeMap<u16, Replica>,
        node: &mut Node,
    ) -> Result<(), Error> {
        let Some(pending) = self.pending.get_mut(&id) else { return Ok(()) };
        let age = node.now - pending.began;
        let request = pending.request.clone();
        let partition = request.partition;
        let mut replica_nodes = ring.preference_list(Partition(partition));
        replica_nodes.retain(|replica| !node.peers.is_down(*replica));
        let waited = age >= MINORITY_US && node.now >= node.started_at + CONNECTING_US;
        let hopeless = waited && !request.is_eventual() && !pending.reaches_majority(ring, node);
        if pending.unknown_after.is_some() || hopeless || age >= node.settings.deadline_us {
            return Err(pending.error(ring, node));
        }

        if let Some(ballot) = pending.as_leader {
            let leads = |replica: &&mut Replica| {
                replica.leadership().is_some_and(|leadership| leadership.chosen.ballot == ballot)
            };
            let replica = replicas.get_mut(&partition).filter(leads).ok_or(Error::NotReady)?;
            pending.attempts += 1;
            pending.unknown_after = request.is_write().then_some(node.now);
            // With this log position, a read shows all chosen writes even while the leader begins no requests.
            let chosen = replica.leadership().map(|leadership| leadership.chosen).unwrap_or_default();
            replica.serve(request, chosen, None, ReplyTo::Here(id), node);
            return Ok(());
        }

        let route = self.routes.get(&partition).copied().unwrap_or_default();
        let at_least = if age < FRESH_US { route.seen } else { LogPosition::default() };
        let replica = replicas.get_mut(&partition);
        let here = replica.as_ref().filter(|replica| pending.attempts == 0 && replica.is_up_to_date());
        let here = here.filter(|_| request.is_eventual()).map(|_| node.me());
        let spreads = pending.attempts == 0
            && request.is_eventual()
            && matches!(request.action, Action::Get(_) | Action::Query(_) | Action::Scan { .. } | Action::Count);
        let is_ready =
            |replica_node: &NodeId| replica_nodes.contains(replica_node) && node.health(*replica_node) == Health::Ready;
        let assigned =
            spreads.then(|| replica_for_reads(ring, Partition(partition), node.me())).flatten().filter(is_ready);
        // Two nodes may name each other as the leader, so each third attempt asks the next replica instead.
        let leader = replica.as_ref().and_then(|replica| replica.leader(node)).or(route.leader);
        let leader = leader.filter(|leader| replica_nodes.contains(leader) && pending.attempts % 3 != 2);
        let next_replica = replica_nodes.iter().copied().cycle().nth(pending.attempts as usize / 3);
        pending.attempts += 1;
        let to = here.or(assigned).or(leader).or(next_replica);
        if let Some(last) = to {
            let first = pending.asked.map_or(last, |asked| asked.first);
            pending.asked = Some(Attempts { first, last, last_after_us: age, count: pending.attempts });
        }

        match (to, replica) {
            (Some(to), replica) if to != node.me() => {
                let promised = replica.and_then(|replica| replica.promise_as_voter(node));
                let window_us = pending.window_us.min(node.settings.deadline_us - age);
                let before = node.peers.clock_after(to, node.now, window_us).filter(|_| request.is_write());
                // Without a time the leader refuses the write, and tells its clock.
                pending.unknown_after = before.map(|_| node.now + window_us);
                let before = before.or(assigned.map(|_| node.clock()));
                node.call(
                    to,
                    partition,
                    ReplicationRequest::Forward { request, at_least, before, promised },
                    PendingRequest::Forward { request: id },
                );
            }
            (Some(_), Some(replica)) => {
                pending.unknown_after = request.is_write().then_some(node.now);
                replica.serve(request, at_least, None, ReplyTo::Here(id), node);
            }
            _ => self.retry(id, node),
        }
        Ok(())
    }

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
                route.leader = leader.or(route.leader.filter(|known| *known != from && pending.request.is_eventual()));
                // The other reasons say more.
                pending.why = if why == Error::NoMajority { pending.why } else { why };
            }
            Served::Late(clock) => {
                node.peers.on_clock(from, clock, node.now);
                if pending.unknown_after.is_some() {
                    pending.window_us = pending.window_us.saturating_mul(2);
                }
            }
        }
        self.retry(id, node);
    }

    /// Whether a client may see the state after this write, because it has seen no later one here. Notes that it has.
    pub fn may_show(&mut self, partition: u16, chosen: LogPosition) -> bool {
        let seen = &mut self.routes.entry(partition).or_default().seen;
        *seen = chosen.max(*seen);
        *seen == chosen
    }

    /// A forwarded request will get no response.
    pub fn on_lost(&mut self, id: u64, maybe_begun: bool, node: &mut Node) {
        match self.pending.get(&id).and_then(|pending| pending.unknown_after).filter(|_| maybe_begun) {
            Some(at) => drop(self.waiting.insert((at, id))),
            None => self.retry(id, node),
        }
    }

    /// Ends the requests whose time is up.
    pub fn expire(&mut self, ring: &Ring, node: &mut Node) {
        while let Some((&id, pending)) = self.pending.first_key_value()
            && node.now >= pending.began + node.settings.deadline_us
        {
            self.reply(id, Err(pending.error(ring, node)), node);
        }
    }

    /// The last attempt has written nothing. The first redirections need no pause.
    fn retry(&mut self, id: u64, node: &Node) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        pending.unknown_after = None;
        let pause = if pending.attempts <= 3 { 0 } else { (1000 << (pending.attempts / 2).min(10)).min(PAUSE_MAX_US) };
        self.waiting.insert((node.now + pause, id));
    }

    fn reply(&mut self, id: u64, result: Result<Response, Error>, node: &mut Node) {
        if let Some(Pending { caller, asked: attempts, .. }) = self.pending.remove(&id) {
            node.effects.push_back(Effect::Reply { caller, result, attempts });
        }
    }
}

/// The replica that a member asks first for eventually consistent reads, unless it is a replica itself. The other
/// members take the replicas of their zone in turn, or else all replicas. The first replica comes last, because it
/// usually leads.
pub(crate) fn replica_for_reads(ring: &Ring, partition: Partition, me: NodeId) -> Option<NodeId> {
    let replicas = &ring.walk_ids(partition)[..ring.replicas()];
    let members = ring.members();
    let own =
        members.binary_search_by_key(&me, |member| member.id).ok().filter(|own| !replicas.contains(&(*own as u16)))?;
    let rank = own - replicas.iter().filter(|replica| usize::from(**replica) < own).count();
    let all = || replicas.iter().map(|replica| &members[usize::from(*replica)]);
    let near = || all().filter(|replica| replica.zone == members[own].zone);
    let replica = match near().count() {
        0 => all().nth((rank + 1) % replicas.len()),
        count => near().nth((rank + 1) % count),
    };
    replica.map(|replica| replica.id)
}

impl Pending {
    fn reaches_majority(&self, ring: &Ring, node: &Node) -> bool {
        let replicas = ring.preference_list(Partition(self.request.partition));
        2 * replicas.iter().filter(|replica| !node.peers.is_down(**replica)).count() > ring.replicas()
    }

    fn error(&self, ring: &Ring, node: &Node) -> Error {
        match self.why {
            _ if self.unknown_after.is_some() => Error::MayBeWritten,
            Error::NoMajority if self.reaches_majority(ring, node) => Error::TimedOut,
            why => why,
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_ring::{Member, PartitionCount};

    use super::*;

    fn zone(node: NodeId) -> String {
        format!("z{}", node.0 % 3)
    }

    fn ring_of(nodes: u128) -> Ring {
        let member = |id: NodeId| Member { id, name: id.0.to_string(), zone: zone(id), weight: 1 };
        let members = (1..=nodes).map(NodeId).map(member).collect();
        Ring::bootstrap(3, PartitionCount::try_from(64).unwrap(), members).unwrap()
    }

    #[test]
    fn a_member_reads_in_its_own_zone() {
        for nodes in 4..=20 {
            let ring = ring_of(nodes);
            for partition in ring.partitions().iter() {
                for me in (1..=nodes).map(NodeId).filter(|me| !ring.is_replica(partition, *me)) {
                    assert_eq!(replica_for_reads(&ring, partition, me).map(zone), Some(zone(me)));
                }
            }
        }
    }

    #[test]
    fn no_replica_gets_the_reads_of_more_than_half_of_the_nodes() {
        for nodes in 3..=20 {
            let ring = ring_of(nodes);
            for partition in ring.partitions().iter() {
                let mut readers = BTreeMap::<NodeId, u128>::new();
                for me in (1..=nodes).map(NodeId) {
                    *readers.entry(replica_for_reads(&ring, partition, me).unwrap_or(me)).or_default() += 1;
                }
                assert!(
                    readers
                        .iter()
                        .all(|(replica, count)| ring.is_replica(partition, *replica) && *count <= nodes.div_ceil(3))
                );
            }
        }
    }
}
