//! Determines what a client can expect of a write (§2.3, 4.6), from which nodes reach each other when the write
//! begins.
//!
//! There is only a guarantee if the response is clear. Nothing may have changed for so long that every node should know
//! the situation. The nodes that reach each other must form a group in which each reaches each, and no node outside
//! may reach any of them in even one direction.

use dynamo_history::Guarantee;

use crate::world::Kernel;

/// How long nothing may have changed, microseconds. In this time, nodes notice silence, and suspects become down.
const CALM_US: u64 = 30_000_000;

/// What a client can expect of a write that begins now at this node.
pub fn guarantee_of(kernel: &Kernel, client: u8, node: u8, key: u16) -> Guarantee {
    let shape = &kernel.shape;
    let endpoint = shape.nodes() + client;
    if !kernel.calm_for(CALM_US) || !kernel.is_on(node) || !kernel.network.connected(endpoint, node) {
        return Guarantee::None;
    }
    // A later node with an empty disk takes no requests for as long as it is cut off from the members.
    if kernel.starting.contains(&node) {
        return Guarantee::None;
    }
    let Some(clique) = clique_of(kernel, node) else { return Guarantee::None };

    let bucket = shape.bucket_of(key);
    let view = kernel.newest();
    let partition = shape.partition(key);
    let walk = view.walk(partition);
    let replicas = view.replicas(partition);
    let reached = |nodes: &[u8]| nodes.iter().filter(|one| clique.contains(*one)).count();
    let w = usize::from(bucket.w);
    if reached(replicas) >= w {
        return Guarantee::Succeeds;
    }
    if bucket.strict {
        return Guarantee::FailsAtOnce;
    }
    // In a sloppy bucket the fallbacks count too, and so does a coordinator outside the ring.
    let is_outsider = !walk.contains(&node);
    if reached(walk) + usize::from(is_outsider) >= w { Guarantee::Succeeds } else { Guarantee::None }
}

/// The group of live nodes that reach this one. None if they do not all reach each other, or if another live node
/// reaches one of them in one direction.
fn clique_of(kernel: &Kernel, node: u8) -> Option<Vec<u8>> {
    let live: Vec<u8> = (0..kernel.shape.nodes()).filter(|one| kernel.is_on(*one)).collect();
    let reaches = |one: u8, other: u8| one == other || kernel.network.connected(one, other);
    let (clique, others): (Vec<u8>, Vec<u8>) = live.iter().partition(|one| reaches(node, **one));
    let is_connected = clique.iter().all(|one| clique.iter().all(|other| reaches(*one, *other)));
    let is_cut_both_ways = |one: u8, other: u8| kernel.network.is_cut(one, other) && kernel.network.is_cut(other, one);
    let is_isolated = clique.iter().all(|one| others.iter().all(|other| is_cut_both_ways(*one, *other)));
    (is_connected && is_isolated).then_some(clique)
}
