//! A lower bound for the number of walks that skip a token, whichever nodes own the tokens. H is the number of
//! replicas.
//!
//! - With exactly H zones (or H nodes), walks avoid skips only if the zones repeat in a fixed order. If H does not
//!   divide Q, that order breaks somewhere, and H - 1 walks across the break skip. Three zones and 256 tokens are an
//!   example.
//! - With fewer zones, one of them may be so small that all its nodes are in every list. These nodes come every H-th
//!   token. If H does not divide Q, some walk skips.
//! - Every node owns a token. If a walk without skips takes at most k of a zone's tokens, Q such walks pass at most Q·k
//!   of them. But H walks pass each token. Walks that skip account for the surplus.

use super::shape::Shape;
use crate::{position::PartitionCount, ring::Member};

/// A lower bound for the number of walks that skip a token.
pub fn skips_forced(members: &[Member], partitions: PartitionCount, n: u8) -> usize {
    let shape = Shape::new(members, partitions, n);
    skips_at_seam(&shape).max(skips_in_crowded_zone(&shape))
}

/// The first two cases above: a pattern of H tokens does not fit the ring.
fn skips_at_seam(shape: &Shape) -> usize {
    let replicas = shape.replicas;
    if shape.tokens.is_multiple_of(replicas) {
        return 0;
    }
    if shape.nodes() == replicas || shape.zones.len() == replicas {
        return replicas - 1;
    }
    let has_small_zone = shape.zones.iter().any(|nodes| nodes.len() <= shape.rounds && nodes.len() < replicas);
    usize::from(has_small_zone)
}

/// The third case above: a zone has more nodes than its capacity has tokens.
fn skips_in_crowded_zone(shape: &Shape) -> usize {
    let skips_in = |nodes: &Vec<u16>| {
        let taken_per_walk = nodes.len().min(shape.rounds + usize::from(shape.last_round_replicas > 0));
        let surplus = (nodes.len() * shape.replicas).saturating_sub(shape.tokens * taken_per_walk);
        surplus.div_ceil((shape.replicas - taken_per_walk).max(1))
    };
    shape.zones.iter().map(skips_in).max().unwrap_or(0)
}
