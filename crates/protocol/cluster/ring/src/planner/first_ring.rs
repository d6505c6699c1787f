//! Deals the tokens of the first ring. Nothing has to move yet, so tokens are dealt as evenly as possible.
//!
//! With N zones or more, tokens go to zones, no zone twice within N tokens, and then each zone's tokens to its nodes.
//! With fewer zones every preference list has nodes of all zones. So zones alternate, and nodes have to be apart within
//! their zone. A *small* zone has so few nodes that each is in every list. Each of these nodes has every H-th token,
//! and the other zones share the tokens in between.

use super::{deal::deal, shape::Shape};

/// Returns the owner of each token. `token_counts` says how many tokens each node gets.
pub fn deal_tokens(shape: &Shape, token_counts: &[usize]) -> Vec<u16> {
    let count_of = |node: &u16| token_counts[usize::from(*node)];
    let zone_counts: Vec<usize> = shape.zones.iter().map(|nodes| nodes.iter().map(count_of).sum()).collect();

    let has_enough_zones = shape.rounds == 0 || (shape.rounds == 1 && shape.zones.len() == shape.replicas);
    let token_zones = if has_enough_zones {
        let seeds: Vec<u64> = shape.zones.iter().map(|nodes| shape.seed[usize::from(nodes[0])]).collect();
        deal(&zone_counts, &seeds, shape.replicas, shape.zoned)
    } else {
        alternate_zones(shape, zone_counts)
    };
    deal_to_nodes(shape, token_counts, &token_zones)
}

/// Returns the zone of each token, for fewer zones than replicas. `remaining` says how many tokens each zone gets.
fn alternate_zones(shape: &Shape, mut remaining: Vec<usize>) -> Vec<u16> {
    let pattern = small_zone_pattern(shape);
    let large_zones: Vec<usize> =
        (0..shape.zones.len()).filter(|zone| shape.zones[*zone].len() > shape.rounds).collect();
    let mut next_large = 0;

    let mut token_zones = Vec::with_capacity(shape.tokens);
    for token in 0..shape.tokens {
        let mut round_robin = (0..large_zones.len()).map(|step| (next_large + step) % large_zones.len());
        let zone = if let Some(small_zone) = pattern[token % pattern.len()]
            && remaining[small_zone] > 0
        {
            small_zone
        } else if let Some(index) = round_robin.find(|index| remaining[large_zones[*index]] > 0) {
            next_large = index + 1;
            large_zones[index]
        } else {
            // All large zones have their tokens, so a small zone gets one outside of the pattern.
            (0..remaining.len()).max_by_key(|zone| (remaining[*zone], *zone)).expect("there is a zone")
        };
        remaining[zone] -= 1;
        token_zones.push(zone as u16);
    }
    token_zones
}

/// The pattern of H tokens that repeats around the ring. It has one entry for each node of a small zone, evenly spread.
/// The entries between them are `None`, and go to the large zones.
fn small_zone_pattern(shape: &Shape) -> Vec<Option<usize>> {
    let mut entries = Vec::new();
    for round in 0..shape.rounds {
        for (zone, nodes) in shape.zones.iter().enumerate() {
            if nodes.len() <= shape.rounds && round < nodes.len() {
                entries.push(zone);
            }
        }
    }

    let mut pattern = vec![None; shape.replicas];
    let mut used = 0;
    for (index, entry) in pattern.iter_mut().enumerate() {
        // The next entry is due when a smaller part of the entries is used than of the pattern.
        if entries.len() * (index + 1) > used * shape.replicas {
            *entry = Some(entries[used]);
            used += 1;
        }
    }
    pattern
}

/// Deals each zone's tokens to its nodes, and returns the owner of each token.
fn deal_to_nodes(shape: &Shape, token_counts: &[usize], token_zones: &[u16]) -> Vec<u16> {
    let mut owners_by_zone = Vec::with_capacity(shape.zones.len());
    for (zone, nodes) in shape.zones.iter().enumerate() {
        let counts: Vec<usize> = nodes.iter().map(|node| token_counts[usize::from(*node)]).collect();
        let seeds: Vec<u64> = nodes.iter().map(|node| shape.seed[usize::from(*node)]).collect();
        let colours = deal(&counts, &seeds, shape.spacing(zone), false);
        owners_by_zone.push(colours.into_iter().map(|colour| nodes[usize::from(colour)]));
    }

    let next_owner =
        |zone: &u16| owners_by_zone[usize::from(*zone)].next().expect("a zone has as many tokens as its nodes");
    token_zones.iter().map(next_owner).collect()
}
