//! Estimates whether the data fits on the nodes that stay when others leave.
//!
//! The estimate follows the ring's placement: nodes get data by their weight, but a zone gets no second replica of a
//! key while another zone has none. It takes all partitions to be of one size, and ignores compression.

use std::collections::BTreeMap;

use crate::{
    names::PodId,
    observed::RingView,
    zones::{Shape, Zone},
};

/// How full a volume may get by a leave. The rest is for the reserve, for compactions, and for uneven partitions.
pub const FULL_PERCENT: u64 = 75;

/// The nodes that would get more data than they have room for, if the ring consisted of `staying`.
pub fn overfilled(shape: &Shape, ring: &RingView, n: u32, staying: &[&PodId]) -> Vec<PodId> {
    let stored = ring.members.keys().filter_map(|pod| ring.nodes.get(pod)).map(|node| u128::from(node.data_bytes));
    let replicas = |nodes: usize| u128::from(n).min(nodes as u128).max(1);
    // The size of one copy of all data.
    let copy_bytes = stored.sum::<u128>() / replicas(ring.members.len());
    let shares = shares(shape, staying, copy_bytes, replicas(staying.len()));

    let is_overfilled = |pod: &&PodId| {
        let (Some(node), Some(share)) = (ring.nodes.get(*pod), shares.get(pod.set.as_str())) else { return false };
        let present_bytes = u128::from(node.data_bytes);
        let volume_bytes = u128::from(node.data_bytes) + u128::from(node.free_bytes);
        // A size of 0 was not reported.
        volume_bytes > 0 && *share > present_bytes && share * 100 > volume_bytes * u128::from(FULL_PERCENT)
    };
    staying.iter().copied().filter(is_overfilled).cloned().collect()
}

/// The bytes that each node gets, by its StatefulSet.
fn shares<'a>(shape: &'a Shape, staying: &[&PodId], copy_bytes: u128, replicas: u128) -> BTreeMap<&'a str, u128> {
    let count = |zone: &Zone| staying.iter().filter(|pod| pod.set == zone.set).count() as u128;
    let weight = |zone: &Zone| count(zone) * u128::from(zone.weight);
    let mut zones: Vec<&Zone> = shape.zones.iter().filter(|zone| weight(zone) > 0).collect();
    let has_enough_zones = zones.len() as u128 >= replicas;
    let most_copies = |zone: &Zone| if has_enough_zones { 1 } else { count(zone) };

    // The zones that reach their limit come first, and the others share what these can't take.
    zones.sort_by_key(|zone| std::cmp::Reverse(weight(zone) / most_copies(zone)));
    let mut bytes_left = copy_bytes * replicas;
    let mut weight_left = zones.iter().map(|zone| weight(zone)).sum::<u128>();
    let mut shares = BTreeMap::new();
    for zone in zones {
        let bytes = (bytes_left * weight(zone) / weight_left).min(copy_bytes * most_copies(zone));
        bytes_left -= bytes;
        weight_left -= weight(zone);
        shares.insert(zone.set.as_str(), bytes / count(zone));
    }
    shares
}
