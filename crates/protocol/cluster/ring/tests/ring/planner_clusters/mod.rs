//! Clusters to plan for, and the measures of a plan. All of it is computed from preference lists and members alone, in
//! another way than the planner does.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Ring, planner};
use proptest::{collection, prelude::*};

pub fn member(index: usize, zone: usize, weight: u32) -> Member {
    let name = format!("node-{index}");
    Member { id: NodeId::initial("blue", &name), name, zone: format!("zone-{zone}"), weight }
}

pub fn partitions(count: usize) -> PartitionCount {
    PartitionCount::try_from(count as u32).expect("a power of two")
}

pub fn ring(n: u8, count: usize, members: &[Member]) -> Ring {
    Ring::bootstrap(n, partitions(count), members.to_vec()).expect("members that make a ring")
}

/// How the nodes of a cluster are spread and weighted.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    pub n: u8,
    pub zones: usize,
    /// Whether zones have similar sizes and nodes similar weights. If not, zones are larger and smaller, and weights go
    /// from 1 to 8.
    pub even: bool,
    /// The most nodes.
    pub nodes: usize,
    /// The fewest tokens for each node, as a power of two.
    pub tokens: u32,
}

impl Kind {
    /// Q.
    pub fn count(self) -> usize {
        (self.nodes.next_power_of_two() << self.tokens).clamp(8, 8192)
    }

    /// A member made from random numbers.
    pub fn member(self, index: usize, (one, other, weight): (usize, usize, u32)) -> Member {
        if self.even {
            member(index, one % self.zones, 1)
        } else {
            member(index, (one % self.zones).min(other % self.zones), weight)
        }
    }
}

pub type Draw = (usize, usize, u32);

pub fn draws() -> impl Strategy<Value = Draw> {
    (0..420_usize, 0..420_usize, 1..=8_u32)
}

/// Up to `nodes` nodes with at least `2^tokens` tokens for each.
pub fn kinds(nodes: usize, tokens: std::ops::RangeInclusive<u32>) -> impl Strategy<Value = Kind> {
    let nodes = prop_oneof![1..=8.min(nodes), 1..=40.min(nodes), 1..=nodes];
    (1..=5_u8, 1..=7_usize, any::<bool>(), nodes, tokens).prop_map(|(n, zones, even, nodes, tokens)| Kind {
        n,
        zones,
        even,
        nodes,
        tokens,
    })
}

/// As many members as the kind allows.
pub fn clusters(kinds: impl Strategy<Value = Kind>) -> impl Strategy<Value = (Kind, Vec<Member>)> {
    kinds.prop_flat_map(|kind| {
        let members = collection::vec(draws(), kind.nodes);
        members.prop_map(move |draws| {
            (kind, draws.into_iter().enumerate().map(|(index, draw)| kind.member(index, draw)).collect())
        })
    })
}

/// One join, leave or change of weight. The numbers decide which.
#[derive(Debug, Clone, Copy)]
pub struct Event {
    what: u8,
    whom: usize,
    draw: Draw,
}

pub fn events(count: impl Into<collection::SizeRange>) -> impl Strategy<Value = Vec<Event>> {
    let event = (0..3_u8, 0..10_000_usize, draws()).prop_map(|(what, whom, draw)| Event { what, whom, draw });
    collection::vec(event, count)
}

impl Event {
    /// The members after the change. The cluster never has more nodes than its kind allows, nor fewer than one.
    pub fn apply(self, kind: Kind, members: &mut Vec<Member>, next: &mut usize) {
        let whom = self.whom % members.len();
        match self.what {
            0 if members.len() < kind.nodes => {
                members.push(kind.member(*next, self.draw));
                *next += 1;
            }
            1 if members.len() > 1 => drop(members.remove(whom)),
            _ => members[whom].weight = if kind.even { 1 } else { self.draw.2 },
        }
    }
}

pub fn zones(members: &[Member]) -> BTreeMap<&str, usize> {
    let mut zones = BTreeMap::new();
    for member in members.iter() {
        *zones.entry(member.zone.as_str()).or_default() += 1;
    }
    zones
}

/// Whether every preference list has all the nodes and zones that it can have.
pub fn keeps_its_promises(ring: &Ring) -> bool {
    let n = usize::from(ring.n());
    let zones = zones(ring.members()).len();
    ring.partitions().iter().all(|partition| {
        let list = ring.preference_list(partition);
        let nodes: BTreeSet<_> = list.iter().collect();
        let spread: BTreeSet<_> = list.iter().map(|id| &ring.member(*id).expect("a member").zone).collect();
        list.len() == nodes.len() && nodes.len() == ring.members().len().min(n) && spread.len() == zones.min(n)
    })
}

/// By node: the number of partitions that have it in their preference list.
pub fn held(ring: &Ring) -> BTreeMap<NodeId, usize> {
    let mut held: BTreeMap<NodeId, usize> = ring.members().iter().map(|member| (member.id, 0)).collect();
    for partition in ring.partitions().iter() {
        for id in ring.preference_list(partition) {
            *held.get_mut(&id).expect("a member") += 1;
        }
    }
    held
}

/// By how many replicas the node that is furthest from its fair share is off it.
pub fn off(ring: &Ring) -> f64 {
    let fair = planner::fair_shares(ring.members(), ring.partitions(), ring.n());
    let held = held(ring);
    let off = ring.members().iter().zip(fair).map(|(member, fair)| (held[&member.id] as f64 - fair).abs());
    off.fold(0.0, f64::max)
}

/// Partitions whose replicas are not the owners of the next tokens.
pub fn skipping(ring: &Ring) -> usize {
    let count = ring.partitions().get() as usize;
    let owner = |token: usize| ring.owner(Partition((token % count) as u16)).id;
    (0..count)
        .filter(|start| {
            let replicas: BTreeSet<_> = ring.preference_list(Partition(*start as u16)).into_iter().collect();
            replicas != (*start..start + replicas.len()).map(owner).collect()
        })
        .count()
}

/// Pairs of a partition and a node that stores it after the change and not before.
pub fn gained(before: &Ring, after: &Ring) -> usize {
    let gained = |partition: Partition| {
        let before = before.preference_list(partition);
        after.preference_list(partition).iter().filter(|id| !before.contains(id)).count()
    };
    before.partitions().iter().map(gained).sum()
}

/// A lower bound for the number of walks that skip a token, from counting alone. No ring of these members has fewer,
/// whichever nodes own the tokens.
///
/// - With as many zones as replicas (or as many nodes), no walk skips only while zones follow each other in one order,
///   over and over. If their number does not divide Q, that order breaks somewhere, and all walks over the break but
///   one skip: H - 1. (Found by trying all rings of up to 40 tokens.)
/// - With fewer zones, one of them may be so small that all its nodes are in every list. These nodes come every H-th
///   token. If H does not divide Q, some walk skips.
/// - Every node owns a token. A walk that skips none takes at most `most` of a zone's tokens, so `walks` walks see at
///   most `walks` times that many. But each token is seen by H walks. The surplus is seen by walks that skip, at most H
///   each.
pub fn skips_forced(ring: &Ring) -> usize {
    let members = ring.members();
    let count = ring.partitions().get() as usize;
    let replicas = members.len().min(ring.n().into());
    let sizes: Vec<usize> = zones(members).into_values().collect();
    let sizes = if sizes.len() == 1 { vec![1; members.len()] } else { sizes };
    let rounds = rounds(&sizes, replicas);
    let breaks = !count.is_multiple_of(replicas);
    let taken = |rounds: usize| sizes.iter().map(|nodes| (*nodes).min(rounds)).sum::<usize>();
    let crowd = |nodes: &usize| {
        let most = (*nodes).min(if taken(rounds) == replicas { rounds } else { rounds + 1 });
        let over = (nodes * replicas).saturating_sub(count * most);
        over.div_ceil((replicas - most).max(1))
    };
    let crowded = sizes.iter().map(crowd).max().unwrap_or(0);
    let small = sizes.iter().any(|nodes| *nodes <= rounds && *nodes < replicas);
    let seam = if breaks && (members.len() == replicas || sizes.len() == replicas) {
        replicas - 1
    } else {
        usize::from(breaks && small)
    };
    seam.max(crowded)
}

/// How many nodes every list has of each zone that is large enough.
pub fn rounds(sizes: &[usize], replicas: usize) -> usize {
    let taken = |rounds: usize| sizes.iter().map(|nodes| (*nodes).min(rounds)).sum::<usize>();
    (0..=replicas).rev().find(|rounds| taken(*rounds) <= replicas).unwrap_or(0)
}

/// The largest part of its possible places that a zone has as its fair share. If it is nodes that have to be apart,
/// this applies to nodes. 0 if zones follow each other in turn. From 1/2 on a token may find no place unless another
/// one makes way.
pub fn crowding(ring: &Ring) -> f64 {
    let members = ring.members();
    let n = usize::from(ring.n());
    let count = f64::from(ring.partitions().get());
    let fair = planner::fair_shares(members, ring.partitions(), ring.n());
    let mut by_zone: BTreeMap<&str, (f64, f64)> = BTreeMap::new();
    for (member, share) in members.iter().zip(fair) {
        let (most, all) = by_zone.entry(&member.zone).or_default();
        *most = most.max(share);
        *all += share;
    }
    let part = |(most, all): &(f64, f64)| match by_zone.len() {
        1 => most / count,
        zones if zones > n => all / count,
        zones if zones == n => 0.0,
        zones => most * (n as f64 / zones as f64).ceil() / all,
    };
    by_zone.values().map(part).fold(0.0, f64::max)
}
