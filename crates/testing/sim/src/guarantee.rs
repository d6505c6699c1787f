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
    let outsider = !walk.contains(&node);
    match (bucket.strict, reached(replicas) >= w) {
        (true, true) => Guarantee::Succeeds,
        (true, false) => Guarantee::FailsAtOnce,
        (false, _) if reached(walk) + usize::from(outsider) >= w => Guarantee::Succeeds,
        (false, _) => Guarantee::None,
    }
}

/// The group of live nodes that reach this one. None if they do not all reach each other, or if another live node
/// reaches one of them in one direction.
fn clique_of(kernel: &Kernel, node: u8) -> Option<Vec<u8>> {
    let live: Vec<u8> = (0..kernel.shape.nodes()).filter(|one| kernel.is_on(*one)).collect();
    let reaches = |one: u8, other: u8| one == other || kernel.network.connected(one, other);
    let (clique, others): (Vec<u8>, Vec<u8>) = live.iter().partition(|one| reaches(node, **one));
    let whole = clique.iter().all(|one| clique.iter().all(|other| reaches(*one, *other)));
    let half = |one: u8, other: u8| !kernel.network.is_cut(one, other) || !kernel.network.is_cut(other, one);
    let apart = clique.iter().all(|one| others.iter().all(|other| !half(*one, *other)));
    (whole && apart).then_some(clique)
}
