//! The conditions that every cluster has, from what was observed and what the plan waits for.
//!
//! To add one, write a function like `available`, list it in [`conditions`], and add its type to `ConditionKind` in
//! the crate `crd`. The header of `operator/src/status/mod.rs` has the other kinds of conditions.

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

/// A condition of the resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Its name.
    pub kind: &'static str,
    /// Whether it holds.
    pub holds: bool,
    /// Why, in one CamelCase word.
    pub reason: String,
    /// Why, in words.
    pub message: String,
}

impl Condition {
    fn new(kind: &'static str, holds: bool, reason: &str, message: String) -> Condition {
        Condition { kind, holds, reason: reason.to_owned(), message }
    }
}

/// All conditions, always in the same order.
pub fn conditions(observed: &Observed, plan: &Plan) -> Vec<Condition> {
    let mut all = vec![
        available(observed),
        progressing(observed, plan),
        degraded(observed, plan),
        ring_settled(observed),
        data_safe(observed),
    ];
    if let Some(why) = plan.hibernation() {
        // Nodes that are meant to be away are no fault. A refused write still is one.
        let has_refusal = plan.waits.iter().any(|why| matches!(why, Why::Refused { .. }));
        for condition in all.iter_mut().filter(|condition| condition.kind != "Degraded" || !has_refusal) {
            let holds = condition.kind == "Progressing" && *why == Why::Hibernating;
            *condition = Condition::new(condition.kind, holds, &why.name(), why.to_string());
        }
    }
    all
}

/// Whether every range has its quorum.
fn available(observed: &Observed) -> Condition {
    let Some(ring) = &observed.ring else {
        return Condition::new("Available", false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    let absent = quorum::absent(observed);
    if quorum::keeps(ring, &absent) {
        return Condition::new("Available", true, "QuorumEverywhere", "every range has its quorum".to_owned());
    }
    let message = format!("ranges lack their quorum while {} can't serve", listed(&absent));
    Condition::new("Available", false, QUORUM_LOST, message)
}

/// Whether work is under way or waits.
fn progressing(observed: &Observed, plan: &Plan) -> Condition {
    if let Some(why) = plan.waits.iter().find(|why| !why.is_notice()) {
        return Condition::new("Progressing", true, &why.name(), why.to_string());
    }
    if let Some(slot) = &observed.slot.current {
        return Condition::new("Progressing", true, "InTurn", slot.work.in_words());
    }
    if let Some(change) = observed.ring.as_ref().and_then(|ring| ring.change.as_ref()) {
        return Condition::new("Progressing", true, "RingChanges", change.in_words());
    }
    if let Some(action) = plan.actions.first() {
        return Condition::new("Progressing", true, "Acting", action.to_string());
    }
    let absent = quorum::absent(observed);
    let message = if absent.is_empty() {
        "everything is as it is wanted".to_owned()
    } else {
        format!("nothing is left to do but to wait for {}", listed(&absent))
    };
    Condition::new("Progressing", false, "Settled", message)
}

/// Whether a person has to act, or nodes do not serve.
fn degraded(observed: &Observed, plan: &Plan) -> Condition {
    if let Some(why) = plan.waits.iter().find(|why| why.wants_a_person()) {
        return Condition::new("Degraded", true, &why.name(), why.to_string());
    }
    if observed.ring.is_none() {
        return Condition::new("Degraded", true, NODES_ABSENT, "no node answers".to_owned());
    }
    let absent = quorum::absent(observed);
    if absent.is_empty() {
        return Condition::new("Degraded", false, "AllServe", "all nodes serve".to_owned());
    }
    Condition::new("Degraded", true, NODES_ABSENT, format!("{} can't serve", listed(&absent)))
}

/// Whether no ring change is under way.
fn ring_settled(observed: &Observed) -> Condition {
    let kind = "RingSettled";
    let Some(ring) = &observed.ring else {
        return Condition::new(kind, false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    match &ring.change {
        Some(change) => {
            let why = Why::ChangeUnderWay { id: change.id, what: "everything else" };
            Condition::new(kind, false, "ChangeUnderWay", why.to_string())
        }
        None => Condition::new(kind, true, "Settled", format!("settled at epoch {}", ring.epoch)),
    }
}

/// Whether no write may be lost, every replica of every range is up and complete, and no node holds data for others.
fn data_safe(observed: &Observed) -> Condition {
    let kind = "DataSafe";
    let Some(ring) = &observed.ring else {
        return Condition::new(kind, false, "NoNodeAnswers", Why::NoNodeAnswers.to_string());
    };
    if let Some(LossView { id, summary, .. }) = ring.loss.clone().filter(|loss| loss.partitions > 0) {
        let why = Why::PossibleLoss { id, summary };
        return Condition::new(kind, false, &why.name(), why.to_string());
    }
    let lacking: Vec<&PodId> = ring.members.keys().filter(|pod| !ring.is_complete(pod)).collect();
    if !lacking.is_empty() {
        let has_not = pluralize(lacking.len(), "has not all that it", "have not all that they");
        return Condition::new(kind, false, REPLICAS_MISSING, format!("{} {has_not} should", listed(&lacking)));
    }
    let hints: u64 = ring.nodes.values().map(|node| node.hints).sum();
    if hints > 0 {
        return Condition::new(kind, false, HINTS_UNDELIVERED, format!("{} hints are not delivered yet", about(hints)));
    }
    if !ring.leavers.is_empty() {
        let hand_over = pluralize(ring.leavers.len(), "has left and still hands over", "have left and still hand over");
        let message = format!("{} {hand_over}", listed(&ring.leavers));
        return Condition::new(kind, false, HANDING_OVER, message);
    }
    Condition::new(kind, true, "AllReplicas", "every replica of every range is there".to_owned())
}
