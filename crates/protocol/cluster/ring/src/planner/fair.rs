//! Fair shares, by water-filling.
//!
//! All nodes together hold Q·H replicas (H = N, or the number of nodes if that is less). By weight alone a zone might
//! get more than the preference lists have room for, or a node less than the one token that every node owns. So each
//! share is level × weight, clamped between a minimum and a maximum. The common level rises, like water in connected
//! vessels, until the shares add up to the total.
//!
//! 1. Zones come first. The maximum is [`Shape::capacity`] × Q. That is Q with N zones or more. With fewer zones it is
//!    Q·N/zones, so that all zones are full, however their weights differ. It is never more than Q × the zone's nodes.
//!    The minimum is one token for each of the zone's nodes, worth H replicas.
//! 2. Then come the nodes of each zone. The maximum is the zone's share divided by [`Shape::spacing`], so that no walk
//!    meets a node twice: the whole share with N zones or more, and 1/N of it with a single zone. The minimum is one
//!    token, worth H replicas, or an equal part of the zone's share if that is less.

use super::shape::Shape;

/// Fair shares in replicas, by node and by zone.
pub struct FairShares {
    /// By node.
    pub nodes: Vec<f64>,
    /// By zone.
    pub zones: Vec<f64>,
}

impl FairShares {
    /// The fair shares for a ring of this shape.
    pub fn of(shape: &Shape) -> Self {
        let tokens = shape.tokens as f64;
        let replicas = shape.replicas as f64;
        let weight_of = |node: &u16| f64::from(shape.weight[usize::from(*node)]);

        let mut zone_vessels = Vec::with_capacity(shape.zones.len());
        for (zone, nodes) in shape.zones.iter().enumerate() {
            let max = shape.capacity(zone) * tokens;
            let min = (nodes.len() as f64 * replicas).min(max);
            zone_vessels.push(Vessel { weight: nodes.iter().map(weight_of).sum(), min, max });
        }
        let zone_shares = fill(&zone_vessels, tokens * replicas);

        let mut node_shares = vec![0.0; shape.nodes()];
        for (zone, &zone_share) in zone_shares.iter().enumerate() {
            let nodes = &shape.zones[zone];
            let min = replicas.min(zone_share / nodes.len() as f64);
            let max = zone_share / shape.spacing(zone) as f64;
            let vessels: Vec<Vessel> = nodes.iter().map(|node| Vessel { weight: weight_of(node), min, max }).collect();
            for (node, share) in nodes.iter().zip(fill(&vessels, zone_share)) {
                node_shares[usize::from(*node)] = share;
            }
        }
        Self { nodes: node_shares, zones: zone_shares }
    }
}

/// A zone or a node. It holds level × weight, but no less than `min` and no more than `max`.
struct Vessel {
    weight: f64,
    min: f64,
    max: f64,
}

/// A level at which a vessel begins to fill beyond its minimum, or becomes full.
struct Breakpoint {
    level: f64,
    becomes_full: bool,
    vessel: usize,
}

/// How much is in each vessel after `total` is poured in. The minimums add up to no more than `total`, and the maximums
/// to no less, apart from rounding.
fn fill(vessels: &[Vessel], total: f64) -> Vec<f64> {
    let level = level_for(vessels, total);
    vessels.iter().map(|vessel| (level * vessel.weight).min(vessel.max).max(vessel.min)).collect()
}

/// The level at which the vessels hold `total`. It is infinite if they can't hold that much.
fn level_for(vessels: &[Vessel], total: f64) -> f64 {
    let mut breakpoints = Vec::with_capacity(2 * vessels.len());
    for (vessel, Vessel { weight, min, max }) in vessels.iter().enumerate() {
        breakpoints.push(Breakpoint { level: min / weight, becomes_full: false, vessel });
        breakpoints.push(Breakpoint { level: max.max(*min) / weight, becomes_full: true, vessel });
    }
    breakpoints.sort_by(|one, other| {
        let by_level = one.level.total_cmp(&other.level);
        by_level.then(one.becomes_full.cmp(&other.becomes_full)).then(one.vessel.cmp(&other.vessel))
    });

    // Between two breakpoints, the vessels hold `clamped + filling_weight * level` in all.
    let mut clamped: f64 = vessels.iter().map(|vessel| vessel.min).sum();
    let mut filling_weight = 0.0;
    for Breakpoint { level, becomes_full, vessel } in breakpoints {
        if clamped + filling_weight * level >= total {
            return if filling_weight > 0.0 { ((total - clamped) / filling_weight).min(level) } else { level };
        }
        let vessel = &vessels[vessel];
        if becomes_full {
            clamped += vessel.max.max(vessel.min);
            filling_weight -= vessel.weight;
        } else {
            clamped -= vessel.min;
            filling_weight += vessel.weight;
        }
    }
    f64::INFINITY
}
