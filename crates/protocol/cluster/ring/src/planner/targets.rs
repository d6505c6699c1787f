//! How many tokens each node gains or loses. This brings each node within one token of its fair share, with as few
//! moves as possible.
//!
//! A node that is already within a token of its share stays as it is. The gains and losses of the others may not add
//! up. Then further nodes make up for the difference, as far as they stay within a token of their shares. They are
//! chosen so that few tokens change their zone, because such a token must not lie near the tokens of its new zone.

use super::{
    fair::FairShares,
    shape::{EPSILON, Shape},
};

/// What the wanted nodes and zones have before the change.
pub struct Holdings<'a> {
    /// By node: how many replicas it holds.
    pub replicas: &'a [i64],
    /// By node: how many tokens it owns.
    pub tokens: &'a [usize],
    /// By zone: the tokens of nodes that leave it.
    pub vacated: &'a [usize],
    /// Tokens without an owner: those that were vacated in all zones, including zones that are gone.
    pub vacant: usize,
}

impl Holdings<'_> {
    fn tokens_of(&self, nodes: &[u16]) -> i64 {
        nodes.iter().map(|node| self.tokens[usize::from(*node)] as i64).sum()
    }
}

/// How many tokens a node or zone may gain. A negative number is a loss.
#[derive(Clone, Copy)]
struct Quota {
    /// The gain that moves the least: 0 for a node, and its own vacated tokens for a zone.
    preferred: i64,
    /// The gain that would bring it exactly to its fair share.
    ideal: f64,
    /// A gain from `low` to `high` is fair enough. These bounds give way if the total requires it.
    low: i64,
    high: i64,
    /// This bound never gives way: every node keeps a token.
    hard_min: i64,
}

impl Quota {
    /// The gain within the bounds that is closest to the preferred one.
    fn initial_gain(&self) -> i64 {
        self.preferred.clamp(self.low, self.high)
    }
}

/// By node: tokens to gain, or to lose if negative. They add up to the vacant ones.
pub fn targets(shape: &Shape, fair: &FairShares, holdings: &Holdings) -> Vec<i64> {
    // By zone: the quotas of its nodes.
    let quotas: Vec<Vec<Quota>> = shape
        .zones
        .iter()
        .map(|nodes| nodes.iter().map(|node| node_quota(shape, fair, holdings, usize::from(*node))).collect())
        .collect();
    let zone_gains = distribute(&zone_quotas(shape, fair, holdings, &quotas), holdings.vacant as i64);

    let mut targets = vec![0; shape.nodes()];
    for (zone, mut quotas) in quotas.into_iter().enumerate() {
        let nodes = &shape.zones[zone];
        if shape.rounds > 0 {
            // If a node's tokens have to be apart, it can own only so many of the zone's tokens.
            let zone_tokens = holdings.tokens_of(nodes) + zone_gains[zone];
            let tokens_max = (zone_tokens / shape.spacing(zone) as i64).max(1);
            for (quota, node) in quotas.iter_mut().zip(nodes) {
                quota.high = quota.high.min(tokens_max - holdings.tokens_of(&[*node])).max(quota.hard_min);
                quota.low = quota.low.min(quota.high);
            }
        }
        for (node, gain) in nodes.iter().zip(distribute(&quotas, zone_gains[zone])) {
            targets[usize::from(*node)] = gain;
        }
    }
    targets
}

/// The gains that leave a node less than one token from its fair share.
fn node_quota(shape: &Shape, fair: &FairShares, holdings: &Holdings, node: usize) -> Quota {
    let ideal = (fair.nodes[node] - holdings.replicas[node] as f64) / shape.replicas as f64;
    let hard_min = 1 - holdings.tokens[node] as i64;
    let low = ((ideal - 1.0 + EPSILON).floor() as i64 + 1).max(hard_min);
    let high = ((ideal + 1.0 - EPSILON).ceil() as i64 - 1).max(low);
    Quota { preferred: 0, ideal, low, high, hard_min }
}

/// The quota of each zone: the sum of its nodes' quotas, narrowed to what the preference lists allow.
fn zone_quotas(shape: &Shape, fair: &FairShares, holdings: &Holdings, node_quotas: &[Vec<Quota>]) -> Vec<Quota> {
    let mut quotas = Vec::with_capacity(shape.zones.len());
    for (nodes, vacated) in node_quotas.iter().zip(holdings.vacated) {
        let mut sum = Quota { preferred: *vacated as i64, ideal: 0.0, low: 0, high: 0, hard_min: 0 };
        for node in nodes {
            sum.ideal += node.ideal;
            sum.low += node.low;
            sum.high += node.high;
            sum.hard_min += node.hard_min;
        }
        quotas.push(sum);
    }

    if shape.rounds > 0 {
        pin_zones(&mut quotas, shape, fair, holdings);
    } else {
        narrow_to_needs(&mut quotas, shape, holdings, node_quotas);
    }
    quotas
}

/// For rings in which every list has nodes of every zone. No zone can make up for what another lacks. So each zone
/// keeps its tokens if all can, and otherwise gets its fair share, rounded either way.
fn pin_zones(quotas: &mut [Quota], shape: &Shape, fair: &FairShares, holdings: &Holdings) {
    let all_keep_their_tokens = quotas.iter().all(|quota| (quota.low..=quota.high).contains(&quota.preferred));
    for (zone, quota) in quotas.iter_mut().enumerate() {
        if all_keep_their_tokens {
            quota.low = quota.preferred;
            quota.high = quota.preferred;
        } else {
            let fair_tokens = fair.zones[zone] / shape.replicas as f64;
            let owned = holdings.tokens_of(&shape.zones[zone]);
            quota.low = ((fair_tokens + EPSILON).floor() as i64 - owned).max(quota.hard_min);
            quota.high = ((fair_tokens - EPSILON).ceil() as i64 - owned).max(quota.hard_min);
        }
    }
}

/// For rings with more zones than replicas. A zone's *need* is its gain if each of its nodes changes as little as it
/// may. If the needs take up all vacant tokens, no zone gains more than its need. Otherwise none gains less.
fn narrow_to_needs(quotas: &mut [Quota], shape: &Shape, holdings: &Holdings, node_quotas: &[Vec<Quota>]) {
    let needs: Vec<i64> = node_quotas.iter().map(|nodes| nodes.iter().map(Quota::initial_gain).sum()).collect();
    let needs_cover_vacant = needs.iter().sum::<i64>() >= holdings.vacant as i64;
    for (zone, quota) in quotas.iter_mut().enumerate() {
        // A zone's tokens have to be N apart.
        let room = (shape.tokens / shape.replicas) as i64 - holdings.tokens_of(&shape.zones[zone]);
        quota.high = quota.high.min(room).max(quota.low);
        if needs_cover_vacant {
            quota.high = quota.high.min(needs[zone]).max(quota.low);
        } else {
            quota.low = quota.low.max(needs[zone]).min(quota.high);
        }
    }
}

/// Returns a gain for each quota. The gains add up to `total`.
fn distribute(quotas: &[Quota], total: i64) -> Vec<i64> {
    let mut gains: Vec<i64> = quotas.iter().map(Quota::initial_gain).collect();
    loop {
        let shortfall = total - gains.iter().sum::<i64>();
        if shortfall == 0 {
            return gains;
        }

        // Changes some gains by one. It leaves the bounds only if no quota has room within them.
        let step = shortfall.signum();
        let has_room = |&index: &usize| {
            if step > 0 { gains[index] < quotas[index].high } else { gains[index] > quotas[index].low }
        };
        let mut adjustable: Vec<usize> = (0..gains.len()).filter(has_room).collect();
        if adjustable.is_empty() {
            adjustable = (0..gains.len()).filter(|&index| step > 0 || gains[index] > quotas[index].hard_min).collect();
        }

        // Those that are furthest from their share come first.
        let overshoot = |index: usize| (gains[index] as f64 - quotas[index].ideal) * step as f64;
        adjustable.sort_by(|one, other| overshoot(*one).total_cmp(&overshoot(*other)).then(one.cmp(other)));
        for index in adjustable.into_iter().take(shortfall.unsigned_abs() as usize) {
            gains[index] += step;
        }
    }
}
