//! The nodes in the status: those that have a pod, and those that the ring knows.

use std::collections::BTreeSet;

use dynamo_crd::status::{NodeState, NodeStatus};
use dynamo_operator_planner::{PodId, RingView};

use super::{NodeFacts, StatusInputs, cut};

/// The largest number of nodes that are listed.
const LISTED_MAX: usize = 2000;
/// Disk usage is rounded up to steps of this size.
const PERCENT_STEP: u32 = 5;
/// The longest name of an image that the resource's schema accepts.
const IMAGE_MAX: usize = 512;

pub(super) fn nodes(inputs: &StatusInputs<'_>) -> Vec<NodeStatus> {
    let ring = inputs.observed.ring.as_ref();
    let mut pods: BTreeSet<&PodId> = inputs.observed.pods.keys().collect();
    if let Some(ring) = ring {
        pods.extend(ring.members.keys().chain(&ring.leavers));
    }
    pods.into_iter().take(LISTED_MAX).map(|pod| node(inputs, pod)).collect()
}

fn node(inputs: &StatusInputs<'_>, pod: &PodId) -> NodeStatus {
    let no_facts = NodeFacts::default();
    let facts = inputs.nodes.get(pod).unwrap_or(&no_facts);
    let view = inputs.observed.node(pod);
    let host = inputs.observed.pods.get(pod).and_then(|view| view.host.clone());
    NodeStatus {
        name: pod.to_string(),
        id: facts.id.clone(),
        zone: zone(inputs, pod),
        kubernetes_node: host,
        state: state(inputs, pod, facts),
        tokens: facts.tokens,
        incarnation: view.map(|view| view.incarnation).filter(|incarnation| *incarnation > 0),
        hints_about: view.map(|view| NodeStatus::about(view.hints)).unwrap_or_default(),
        receiving: view.map(|view| view.refilling).map(coarse).unwrap_or_default(),
        disk: facts.disk,
        disk_used_percent: facts
            .disk_used_percent
            .map(|percent| percent.min(100).div_ceil(PERCENT_STEP) * PERCENT_STEP),
        image: facts.image.as_deref().map(|image| cut(image, IMAGE_MAX)),
    }
}

/// Rounds a number that falls all the time up to a power of two, so that it is 0 only at the end.
fn coarse(count: u32) -> u32 {
    if count == 0 { 0 } else { count.checked_next_power_of_two().unwrap_or(u32::MAX) }
}

fn zone(inputs: &StatusInputs<'_>, pod: &PodId) -> String {
    let set = inputs.observed.sets.get(&pod.set).map(|set| set.zone.clone());
    let named = || {
        let prefix = format!("{}-", inputs.wanted.cluster);
        pod.set.strip_prefix(&prefix).unwrap_or(&pod.set).to_owned()
    };
    set.unwrap_or_else(named)
}

fn state(inputs: &StatusInputs<'_>, pod: &PodId, facts: &NodeFacts) -> NodeState {
    let Some(ring) = &inputs.observed.ring else { return NodeState::Starting };
    let view = inputs.observed.node(pod);
    let transition = transition(ring, pod);
    let up = view.is_some_and(|view| view.up);
    let gone = view.is_some_and(|view| view.incarnation > 0 && ring.is_gone(pod, view.incarnation));
    match transition {
        Some(state) if up => state,
        // The planner counts neither of the two as up, because it does not rely on a node that some others can't
        // reach.
        _ if ring.members.contains_key(pod) && facts.suspect => NodeState::Suspect,
        _ if ring.members.contains_key(pod) && !up => NodeState::Down,
        _ if ring.members.contains_key(pod) => NodeState::Serving,
        Some(NodeState::Leaving) => NodeState::Down,
        _ if gone => NodeState::Left,
        _ => NodeState::Starting,
    }
}

/// `Joining` or `Leaving`, if the node does one of these.
fn transition(ring: &RingView, pod: &PodId) -> Option<NodeState> {
    if ring.leavers.contains(pod) {
        return Some(NodeState::Leaving);
    }
    let change = ring.change.as_ref()?;
    if change.joins.contains(pod) {
        Some(NodeState::Joining)
    } else if change.leaves.contains(pod) {
        Some(NodeState::Leaving)
    } else {
        None
    }
}

/// How many of these nodes serve. Nodes that leave still do. Nodes that join, and nodes that some others can't reach,
/// do not count.
pub(super) fn serving<'a>(nodes: impl IntoIterator<Item = &'a NodeStatus>) -> usize {
    let serves = |node: &&NodeStatus| matches!(node.state, NodeState::Serving | NodeState::Leaving);
    nodes.into_iter().filter(serves).count()
}

/// The image that all nodes run. `None`: they run different ones, or it is not known.
pub(super) fn common_image(nodes: &[NodeStatus]) -> Option<String> {
    let running = nodes.iter().filter(|node| node.image.is_some() || node.kubernetes_node.is_some());
    let images: BTreeSet<_> = running.map(|node| node.image.clone()).collect();
    if images.len() == 1 { images.into_iter().next().flatten() } else { None }
}

/// The largest load of a member for its weight, relative to the mean.
pub(super) fn balance(inputs: &StatusInputs<'_>) -> Option<String> {
    let ring = inputs.observed.ring.as_ref()?;
    let mut all_tokens = 0.0;
    let mut all_weights = 0.0;
    let mut largest_load: f64 = 0.0;
    for (pod, weight) in &ring.members {
        let tokens = f64::from(inputs.nodes.get(pod).map_or(0, |facts| facts.tokens));
        let weight = f64::from((*weight).max(1));
        all_tokens += tokens;
        all_weights += weight;
        largest_load = largest_load.max(tokens / weight);
    }
    if all_tokens == 0.0 {
        return None;
    }
    Some(format!("{:.2}", largest_load / (all_tokens / all_weights)))
}
