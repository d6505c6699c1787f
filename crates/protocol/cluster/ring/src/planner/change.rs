//! Matches the nodes and zones of the current ring with the wanted ones.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::shape::{Shape, VACANT};
use crate::ring::{Member, Ring};

/// The change from the members of a ring to other members.
pub struct MemberChange {
    /// By current member: its index among the wanted members, or [`VACANT`].
    pub new_index: Vec<u16>,
    /// The same, but only for members that stay in their zone. A node that moves to another zone leaves and joins.
    pub new_index_in_zone: Vec<u16>,
    /// By the name of a current zone: its name among the wanted members.
    zone_names: BTreeMap<String, String>,
}

impl MemberChange {
    /// The change from a ring to members that are sorted by id.
    pub fn new(current: &Ring, wanted: &[Member]) -> Self {
        let zone_names = match_zones(current, wanted);
        let mut new_index = vec![VACANT; current.members().len()];
        let mut new_index_in_zone = new_index.clone();
        for (old, member) in current.members().iter().enumerate() {
            let Some(new) = index_of(member, wanted) else { continue };
            new_index[old] = new as u16;
            if zone_names.get(&member.zone) == Some(&wanted[new].zone) {
                new_index_in_zone[old] = new as u16;
            }
        }
        Self { new_index, new_index_in_zone, zone_names }
    }

    /// The name that a current zone has afterwards.
    pub fn new_zone_name<'a>(&'a self, zone: &'a str) -> &'a str {
        self.zone_names.get(zone).map_or(zone, String::as_str)
    }

    /// Whether the zones are the same afterwards.
    pub fn keeps_zones(&self, current: &Ring, wanted: &[Member]) -> bool {
        let before: BTreeSet<&str> = current.members().iter().map(|member| self.new_zone_name(&member.zone)).collect();
        before == wanted.iter().map(|member| member.zone.as_str()).collect()
    }

    /// By token: its owner among the wanted members, or [`VACANT`].
    pub fn owners(&self, current: &Ring) -> Vec<u16> {
        current.owners().iter().map(|owner| self.new_index_in_zone[usize::from(*owner)]).collect()
    }

    /// By partition: its replicas, the same number for each partition. A replica is an index among the wanted members,
    /// or [`VACANT`].
    pub fn replicas(&self, current: &Ring) -> Vec<u16> {
        let lists = current.partitions().iter().map(|partition| &current.walk_ids(partition)[..current.replicas()]);
        lists.flatten().map(|node| self.new_index[usize::from(*node)]).collect()
    }

    /// By wanted zone: the tokens of nodes that leave it.
    pub fn vacated_tokens(&self, current: &Ring, wanted: &[Member], shape: &Shape) -> Vec<usize> {
        let mut vacated = vec![0; shape.zones.len()];
        if !shape.zoned {
            // Each node counts as a zone of its own, so a node that leaves takes its zone with it.
            return vacated;
        }

        let zone_numbers: BTreeMap<&str, u16> =
            wanted.iter().zip(&shape.node_zone).map(|(member, zone)| (member.zone.as_str(), *zone)).collect();
        for owner in current.owners().iter().map(|owner| usize::from(*owner)) {
            if self.new_index_in_zone[owner] == VACANT
                && let Some(zone) = zone_numbers.get(self.new_zone_name(&current.members()[owner].zone))
            {
                vacated[usize::from(*zone)] += 1;
            }
        }
        vacated
    }
}

fn index_of(member: &Member, wanted: &[Member]) -> Option<usize> {
    wanted.binary_search_by_key(&member.id, |other| other.id).ok()
}

/// Maps the names of current zones to those of wanted ones. A zone may be renamed while its nodes stay where they are.
/// So two zones count as the same if neither has more nodes in common with any other.
fn match_zones(current: &Ring, wanted: &[Member]) -> BTreeMap<String, String> {
    let mut common_nodes: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for member in current.members() {
        if let Some(index) = index_of(member, wanted) {
            *common_nodes.entry((&member.zone, &wanted[index].zone)).or_default() += 1;
        }
    }

    let mut names = BTreeMap::new();
    for (&(old, new), &nodes) in &common_nodes {
        // Among pairs with equally many nodes in common, the first by name wins.
        let score = (nodes, Reverse((old, new)));
        let mut rivals =
            common_nodes.iter().filter(|((rival_old, rival_new), _)| *rival_old == old || *rival_new == new);
        if rivals.all(|(rival, rival_nodes)| (*rival_nodes, Reverse(*rival)) <= score) {
            names.insert(old.to_owned(), new.to_owned());
        }
    }
    names
}

/// By member: how many replicas it holds.
pub fn replicas_held(ring: &Ring) -> Vec<usize> {
    let mut held = vec![0; ring.members().len()];
    for partition in ring.partitions().iter() {
        for node in &ring.walk_ids(partition)[..ring.replicas()] {
            held[usize::from(*node)] += 1;
        }
    }
    held
}

/// By wanted member: how many replicas it holds in `current`. `new_index` is one of the two mappings of a
/// [`MemberChange`].
pub fn replicas_by_new_index(current: &Ring, new_index: &[u16], wanted_nodes: usize) -> Vec<i64> {
    let mut held = vec![0; wanted_nodes];
    for (replicas, &node) in replicas_held(current).into_iter().zip(new_index) {
        if node != VACANT {
            held[usize::from(node)] = replicas as i64;
        }
    }
    held
}
