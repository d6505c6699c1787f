//! Chooses where the next attempt of a request goes (TABLES.md, "Replication", rules 6 and 14). The choice concerns
//! only speed and freshness: a replica refuses what it may not serve.

use dynamo_item::{Action, Request};
use dynamo_ring::{NodeId, Partition, Ring};

use crate::{message::Health, node::Node, replica::Replica};

/// Two nodes may name each other as the leader. So one in so many attempts goes to the next replica instead.
const ATTEMPTS_PER_REPLICA: u32 = 3;

/// Where an attempt goes.
#[derive(Clone, Copy)]
pub(crate) struct Destination {
    pub replica: NodeId,
    /// The replica that passes the attempt on, if this node has no good link to the leader.
    pub relay: Option<NodeId>,
    /// Whether it is an eventually consistent read that only a replica in touch with its leader should answer.
    pub needs_touch: bool,
}

/// The destination after so many `attempts`. `last_leader` is the one that earlier requests have found. `None` if all
/// replicas are down.
pub(crate) fn destination(
    request: &Request,
    attempts: u32,
    last_leader: Option<NodeId>,
    own_replica: Option<&Replica>,
    ring: &Ring,
    node: &Node,
) -> Option<Destination> {
    let partition = Partition(request.partition);
    // Any replica may answer an eventually consistent read (rule 6), so the first attempt spares the leader.
    if attempts == 0
        && request.is_eventual()
        && let Some(replica) = first_reader(request, own_replica, ring, node)
    {
        return Some(Destination { replica, relay: None, needs_touch: true });
    }

    let mut reachable = ring.preference_list(partition);
    reachable.retain(|replica| !node.peers.is_down(*replica));
    if node.avoids_any() {
        reachable.sort_by_key(|replica| node.avoids(*replica));
    }
    let turn = (attempts / ATTEMPTS_PER_REPLICA) as usize;
    // A replica that is cut off from its leader answers only when each replica has had its turn.
    let needs_touch = request.is_eventual() && turn < reachable.len();

    let leader = own_replica.and_then(|replica| replica.leader(node)).or(last_leader);
    let leader = leader.or_else(|| own_replica?.reported_leader(node));
    let skips_leader = (attempts + 1).is_multiple_of(ATTEMPTS_PER_REPLICA);
    if let Some(leader) = leader
        && !skips_leader
    {
        let relay = relay(leader, &reachable, turn, node);
        if relay.is_some() || reachable.contains(&leader) {
            return Some(Destination { replica: leader, relay, needs_touch });
        }
    }
    let replica = reachable.iter().copied().cycle().nth(turn)?;
    Some(Destination { replica, relay: None, needs_touch })
}

/// The replica that gets the first attempt of an eventually consistent read, if it is fit for that.
fn first_reader(request: &Request, own_replica: Option<&Replica>, ring: &Ring, node: &Node) -> Option<NodeId> {
    if own_replica.is_some_and(|replica| replica.is_in_touch(node)) && !node.is_demoted() {
        return Some(node.me());
    }
    if !matches!(request.action, Action::Get(_) | Action::Query(_) | Action::Scan { .. } | Action::Count) {
        return None;
    }
    let replica = replica_for_reads(ring, Partition(request.partition), node.me())?;
    (node.health(replica) == Health::Ready && !node.avoids(replica)).then_some(replica)
}

/// A replica to which this node has a better link than to the leader. `None` if the direct link is good.
fn relay(leader: NodeId, reachable: &[NodeId], turn: usize, node: &Node) -> Option<NodeId> {
    let is_cut = !reachable.contains(&leader);
    if leader == node.me() || !(is_cut || node.avoids(leader)) {
        return None;
    }
    let can_relay = |replica: &NodeId| *replica != node.me() && (is_cut || !node.avoids(*replica));
    reachable.iter().copied().filter(can_relay).cycle().nth(turn)
}

/// The replica that a member asks first for eventually consistent reads. `None` if it is a replica itself, or no
/// member.
///
/// The members are spread evenly over the replicas of their zone, or else over all replicas.
pub(crate) fn replica_for_reads(ring: &Ring, partition: Partition, me: NodeId) -> Option<NodeId> {
    let members = ring.members();
    let replica_indexes = &ring.walk_ids(partition)[..ring.replicas()];
    let own_index = members.binary_search_by_key(&me, |member| member.id).ok()?;
    if replica_indexes.contains(&(own_index as u16)) {
        return None;
    }

    // The rank among the members that are no replicas.
    let rank = own_index - replica_indexes.iter().filter(|index| usize::from(**index) < own_index).count();
    // The first replica comes last, because it usually leads.
    let choice = rank + 1;
    let replicas = || replica_indexes.iter().map(|index| &members[usize::from(*index)]);
    let in_own_zone = || replicas().filter(|replica| replica.zone == members[own_index].zone);
    let replica = match in_own_zone().count() {
        0 => replicas().nth(choice % replica_indexes.len()),
        count => in_own_zone().nth(choice % count),
    };
    replica.map(|replica| replica.id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
