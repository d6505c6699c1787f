//! The conditions that every cluster has, from what was observed and what the plan waits for.
//!
//! The planner does not know their names in Kubernetes. The header of `operator/src/status/mod.rs` says how to add one.

use crate::{
    action::Plan,
    names::{PodId, listed, pluralize},
    observed::{LossView, Observed},
    quorum,
    why::Why,
    words::about,
};

/// The reason of `Degraded` if nodes do not serve and no person has to do anything.
pub const NODES_ABSENT: &str = "NodesAbsent";
/// The reason of `Available=False` if too few replicas of a range can serve.
pub const QUORUM_LOST: &str = "QuorumLost";

/// The reason of `DataSafe` if a member is down or being filled.
pub const REPLICAS_MISSING: &str = "ReplicasMissing";
/// The reason of `DataSafe` if nodes hold writes for others.
pub const HINTS_UNDELIVERED: &str = "HintsUndelivered";
/// The reason of `DataSafe` if a node that has left still has data.
pub const HANDING_OVER: &str = "HandingOver";

/// The reason of all conditions while the archiver and the nodes stop for hibernation.
pub const HIBERNATING: &str = "Hibernating";

/// The reason of all conditions while the cluster sleeps.
pub const HIBERNATED: &str = "Hibernated";

/// The state of one condition of the resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Whether it holds.
    pub holds: bool,
    /// Why, in one CamelCase word.
    pub reason: String,
    /// Why, in words.
    pub message: String,
}

impl Condition {
    fn new(holds: bool, reason: &str, message: String) -> Condition {
        Condition { holds, reason: reason.to_owned(), message }
    }
}

/// The conditions that every cluster has.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the function of the same name describes each")]
pub struct ClusterConditions {
    pub available: Condition,
    pub progressing: Condition,
    pub degraded: Condition,
    pub ring_settled: Condition,
    pub data_safe: Condition,
}

/// Computes all conditions.
pub fn conditions(observed: &Observed, plan: &Plan) -> ClusterConditions {
    if let Some(why) = plan.hibernation() {
        return in_hibernation(observed, plan, why);
    }
    ClusterConditions {
        available: available(observed),
        progressing: progressing(observed, plan),
        degraded: degraded(observed, plan),
        ring_settled: ring_settled(observed),
        data_safe: data_safe(observed),
    }
}

/// The conditions while the cluster stops or sleeps. They give that as their reason.
fn in_hibernation(observed: &Observed, plan: &Plan, why: &Why) -> ClusterConditions {
    let condition = |holds| Condition::new(holds, &why.name(), why.to_string());
    // Nodes that are meant to be away are no fault. A refused write still is one.
    let has_refusal = plan.waits.iter().any(|why| matches!(why, Why::Refused { .. }));
    ClusterConditions {
        available: condition(false),
        progressing: condition(*why == Why::Hibernating),
        degraded: if has_refusal { degraded(observed, plan) } else { condition(false) },
        ring_settled: condition(false),
        data_safe: condition(false),
    }
}

/// Whether every range has its quorum.
fn available(observed: &Observed) -> Condition {
    let Some(ring) = &observed.ring else {
        return Condition::new(false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    let absent = quorum::absent(observed);
    if quorum::is_available(ring, &absent) {
        return Condition::new(true, "QuorumEverywhere", "every range has its quorum".to_owned());
    }
    let message = format!("ranges lack their quorum while {} can't serve", listed(&absent));
    Condition::new(false, QUORUM_LOST, message)
}

/// Whether work is under way or waits.
fn progressing(observed: &Observed, plan: &Plan) -> Condition {
    if let Some(why) = plan.waits.iter().find(|why| !why.is_notice()) {
        return Condition::new(true, &why.name(), why.to_string());
    }
    if let Some(slot) = &observed.slot.current {
        return Condition::new(true, "InTurn", slot.work.in_words());
    }
    if let Some(change) = observed.ring.as_ref().and_then(|ring| ring.change.as_ref()) {
        return Condition::new(true, "RingChanges", change.in_words());
    }
    if let Some(action) = plan.actions.first() {
        return Condition::new(true, "Acting", action.to_string());
    }
    let absent = quorum::absent(observed);
    let message = if absent.is_empty() {
        "everything is as it is wanted".to_owned()
    } else {
        format!("nothing is left to do but to wait for {}", listed(&absent))
    };
    Condition::new(false, "Settled", message)
}

/// Whether a person has to act, or nodes do not serve.
fn degraded(observed: &Observed, plan: &Plan) -> Condition {
    if let Some(why) = plan.waits.iter().find(|why| why.wants_a_person()) {
        return Condition::new(true, &why.name(), why.to_string());
    }
    if observed.ring.is_none() {
        return Condition::new(true, NODES_ABSENT, "no node answers".to_owned());
    }
    let absent = quorum::absent(observed);
    if absent.is_empty() {
        return Condition::new(false, "AllServe", "all nodes serve".to_owned());
    }
    let mut message = format!("{} can't serve", listed(&absent));
    for why in &plan.waits {
        if let Why::MachineDown { host, .. } = why {
            message += &format!("; machine {host} is down");
        }
    }
    Condition::new(true, NODES_ABSENT, message)
}

/// Whether no ring change is under way.
fn ring_settled(observed: &Observed) -> Condition {
    let Some(ring) = &observed.ring else {
        return Condition::new(false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    match &ring.change {
        Some(change) => {
            let why = Why::ChangeUnderWay { id: change.id, what: "everything else" };
            Condition::new(false, "ChangeUnderWay", why.to_string())
        }
        None => Condition::new(true, "Settled", format!("settled at epoch {}", ring.epoch)),
    }
}

/// Whether no write may be lost, every replica of every range is up and complete, and no node holds data for others.
fn data_safe(observed: &Observed) -> Condition {
    let Some(ring) = &observed.ring else {
        return Condition::new(false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    if let Some(LossView { id, summary, .. }) = ring.loss.clone().filter(|loss| loss.partitions > 0) {
        let why = Why::PossibleLoss { id, summary };
        return Condition::new(false, &why.name(), why.to_string());
    }
    let lacking: Vec<&PodId> = ring.members.keys().filter(|pod| !ring.is_complete(pod)).collect();
    if !lacking.is_empty() {
        let has_not = pluralize(lacking.len(), "has not all that it", "have not all that they");
        return Condition::new(false, REPLICAS_MISSING, format!("{} {has_not} should", listed(&lacking)));
    }
    let hints: u64 = ring.nodes.values().map(|node| node.hints).sum();
    if hints > 0 {
        return Condition::new(false, HINTS_UNDELIVERED, format!("{} hints are not delivered yet", about(hints)));
    }
    if !ring.leavers.is_empty() {
        let hand_over = pluralize(ring.leavers.len(), "has left and still hands over", "have left and still hand over");
        let message = format!("{} {hand_over}", listed(&ring.leavers));
        return Condition::new(false, HANDING_OVER, message);
    }
    Condition::new(true, "AllReplicas", "every replica of every range is there".to_owned())
}
