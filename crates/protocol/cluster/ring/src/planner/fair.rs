//! Fair shares, by water-filling.
//!
//! All nodes together hold Q·H replicas (H = N, or the number of nodes if that is less). By weight alone a zone might
//! get more than the preference lists have room for, or a node less than the one token that every node owns. So each
//! share is level × weight, clamped between a minimum (its *floor*) and a maximum (its *brim*). The common level rises,
//! like water in connected vessels, until the shares add up to the total.
//!
//! 1. Zones come first. The brim is [`Shape::places`] × Q. That is Q with N zones or more. With fewer zones it is
//!    Q·N/zones, so that all zones are full, however their weights differ. It is never more than Q × the zone's nodes.
//!    The floor is one token for each of the zone's nodes, worth H replicas.
//! 2. Then come the nodes of each zone. The brim is the zone's share divided by [`Shape::apart`], so that no walk meets
//!    a node twice: the whole share with N zones or more, and 1/N of it with a single zone. The floor is one token,
//!    worth H replicas, or an equal part of the zone's share if that is less.

use super::shape::Shape;

/// Fair shares in replicas, by node and by zone.
pub struct Fair {
    /// By node.
    pub nodes: Vec<f64>,
    /// By zone.
    pub zones: Vec<f64>,
}

impl Fair {
    /// The fair shares for a ring of this shape.
    pub fn of(shape: &Shape) -> Self {
        let tokens = shape.tokens as f64;
        let replicas = shape.replicas as f64;
        let vessels = shape.zones.iter().enumerate().map(|(zone, nodes)| {
            let brim = shape.places(zone) * tokens;
            let weight = nodes.iter().map(|node| f64::from(shape.weight[usize::from(*node)])).sum();
            Vessel { weight, floor: (nodes.len() as f64 * replicas).min(brim), brim }
        });
        let zones = fill(&vessels.collect::<Vec<_>>(), tokens * replicas);
        let mut nodes = vec![0.0; shape.nodes()];
        for (zone, share) in zones.iter().enumerate() {
            let inside = &shape.zones[zone];
            let floor = replicas.min(share / inside.len() as f64);
            let brim = share / shape.apart(zone) as f64;
            let vessel = |node: &u16| Vessel { weight: f64::from(shape.weight[usize::from(*node)]), floor, brim };
            let shares = fill(&inside.iter().map(vessel).collect::<Vec<_>>(), *share);
            for (node, share) in inside.iter().zip(shares) {
                nodes[usize::from(*node)] = share;
            }
        }
        Self { nodes, zones }
    }
}

struct Vessel {
    weight: f64,
    floor: f64,
    brim: f64,
}

/// How much is in each vessel after `total` is poured in. The floors add up to no more than `total`, and the brims to
/// no less (but for rounding).
fn fill(vessels: &[Vessel], total: f64) -> Vec<f64> {
    // When the level leaves a floor, another vessel begins to fill. When it reaches a brim, a vessel stops filling.
    let mut levels: Vec<(f64, bool, usize)> = Vec::with_capacity(2 * vessels.len());
    for (at, vessel) in vessels.iter().enumerate() {
        levels.push((vessel.floor / vessel.weight, false, at));
        levels.push((vessel.brim.max(vessel.floor) / vessel.weight, true, at));
    }
    levels.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)).then(one.2.cmp(&other.2)));
    let mut still = vessels.iter().map(|vessel| vessel.floor).sum::<f64>();
    let mut filling = 0.0;
    let mut level = f64::INFINITY;
    for (next, full, at) in levels {
        if still + filling * next >= total {
            level = if filling > 0.0 { ((total - still) / filling).min(next) } else { next };
            break;
        }
        let vessel = &vessels[at];
        if full {
            still += vessel.brim.max(vessel.floor);
            filling -= vessel.weight;
        } else {
            still -= vessel.floor;
            filling += vessel.weight;
        }
    }
    vessels.iter().map(|vessel| (level * vessel.weight).min(vessel.brim).max(vessel.floor)).collect()
}
