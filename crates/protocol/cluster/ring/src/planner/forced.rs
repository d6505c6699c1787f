//! A lower bound for the number of walks that skip a token, whichever nodes own the tokens. H is the number of
//! replicas.
//!
//! - With exactly H zones (or H nodes), walks avoid skips only if the zones repeat in a fixed order. If H does not
//!   divide Q, that order breaks somewhere, and H - 1 walks across the break skip. Three zones and 256 tokens are an
//!   example.
//! - With fewer zones, one of them may be so small that all its nodes are in every list. These nodes come every H-th
//!   token. If H does not divide Q, some walk skips.
//! - Every node owns a token. A walk that skips none takes at most `most` of a zone's tokens, so Q walks see at most
//!   Q·`most` of them. But each token is seen by H walks. The surplus is seen by walks that skip.

use super::shape::Shape;
use crate::{position::PartitionCount, ring::Member};

/// A lower bound for the number of walks that skip a token.
pub fn skips_forced(members: &[Member], partitions: PartitionCount, n: u8) -> usize {
    let shape = Shape::new(members, partitions, n);
    let replicas = shape.replicas;
    let tokens = shape.tokens;
    let crowd = |nodes: &Vec<u16>| {
        let most = nodes.len().min(shape.rounds + usize::from(shape.extra > 0));
        let over = (nodes.len() * replicas).saturating_sub(tokens * most);
        over.div_ceil((replicas - most).max(1))
    };
    let crowded = shape.zones.iter().map(crowd).max().unwrap_or(0);
    let breaks = !tokens.is_multiple_of(replicas);
    let small = shape.zones.iter().any(|nodes| nodes.len() <= shape.rounds && nodes.len() < replicas);
    let seam = if breaks && (members.len() == replicas || shape.zones.len() == replicas) {
        replicas - 1
    } else {
        usize::from(breaks && small)
    };
    seam.max(crowded)
}
