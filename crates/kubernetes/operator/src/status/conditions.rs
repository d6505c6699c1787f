//! The conditions in the status. This module adds the operator's own problems and the transition times to the planner's
//! conditions.

use dynamo_crd::{DynamoCluster, status::ConditionKind};
use dynamo_operator_planner::{HIBERNATED, NODES_ABSENT, conditions as planned};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{ReportedError, StatusInputs, cut, time};

/// The longest message that Kubernetes accepts.
const MESSAGE_MAX: usize = 1024;
/// The reason if the nodes of a new cluster do not serve yet.
pub const STARTING: &str = "Starting";
/// After this time, a new cluster is reported like any other.
const STARTING_MAX_S: u64 = 300;

/// Marks a cluster as degraded, and leaves its other conditions as they are.
pub(super) fn degrade(cluster: &DynamoCluster, conditions: &mut Vec<Condition>, error: &ReportedError, wall_s: u64) {
    let kind = ConditionKind::Degraded.as_str();
    let former = conditions.iter().position(|condition| condition.type_ == kind).map(|index| conditions.remove(index));
    let since = former.filter(|former| former.status == "True").map(|former| former.last_transition_time);
    conditions.push(Condition {
        type_: kind.to_owned(),
        status: "True".to_owned(),
        reason: error.reason.clone(),
        message: cut(&error.message, MESSAGE_MAX),
        observed_generation: cluster.metadata.generation,
        last_transition_time: since.unwrap_or_else(|| time(wall_s)),
    });
    let place = |condition: &Condition| ConditionKind::ALL.iter().position(|kind| kind.as_str() == condition.type_);
    conditions.sort_by_key(place);
}

pub(super) fn conditions(inputs: &StatusInputs<'_>, before: &[Condition]) -> Vec<Condition> {
    let mut found = planned(inputs.observed, inputs.plan);
    if inputs.plan.hibernation().is_none() {
        found.iter_mut().for_each(|condition| excuse(condition, before, inputs.wall_s));
    }
    for condition in found.iter_mut().filter(|condition| condition.kind == ConditionKind::Degraded.as_str()) {
        // Why pods do not start says more than that nodes do not serve. What the planner asks of a person says more
        // than either.
        let asks = condition.holds && condition.reason != NODES_ABSENT;
        if !asks {
            put_before(condition, inputs.pod_problems);
        } else if !inputs.pod_problems.is_empty() {
            condition.message = format!("{}; {}", condition.message, words(inputs.pod_problems));
        }
        put_before(condition, inputs.errors);
    }
    let condition = |condition: dynamo_operator_planner::Condition| {
        let status = if condition.holds { "True" } else { "False" };
        let former = before.iter().find(|former| former.type_ == condition.kind && former.status == status);
        // A cluster that wakes gets its time to start from now on.
        let former = former.filter(|former| former.reason != HIBERNATED || condition.reason == HIBERNATED);
        Condition {
            type_: condition.kind.to_owned(),
            status: status.to_owned(),
            reason: condition.reason,
            message: cut(&condition.message, MESSAGE_MAX),
            observed_generation: inputs.cluster.metadata.generation,
            last_transition_time: former
                .map_or_else(|| time(inputs.wall_s), |former| former.last_transition_time.clone()),
        }
    };
    found.into_iter().map(condition).collect()
}

/// Reports a cluster that is new or wakes as starting instead of degraded, as long as its nodes have not served yet and
/// have not had much time.
fn excuse(condition: &mut dynamo_operator_planner::Condition, before: &[Condition], wall_s: u64) {
    let is_absence = match condition.kind {
        kind if kind == ConditionKind::Available.as_str() => !condition.holds,
        _ => condition.reason == NODES_ABSENT,
    };
    let is_new = before.iter().find(|former| former.type_ == condition.kind).is_none_or(|former| {
        let since = u64::try_from(former.last_transition_time.0.as_second()).unwrap_or_default();
        former.reason == HIBERNATED || (former.reason == STARTING && wall_s < since + STARTING_MAX_S)
    });
    if is_absence && is_new {
        let message = "the first nodes have not all started yet".to_owned();
        condition.holds = false;
        condition.reason = STARTING.to_owned();
        condition.message = message;
    }
}

/// Puts these problems before the planner's message.
fn put_before(condition: &mut dynamo_operator_planner::Condition, errors: &[ReportedError]) {
    let Some(error) = errors.first() else { return };
    let mut message = words(errors);
    if condition.holds {
        message = format!("{message}; {}", condition.message);
    }
    condition.holds = true;
    condition.reason = error.reason.clone();
    condition.message = message;
}

fn words(errors: &[ReportedError]) -> String {
    errors.iter().map(|error| error.message.as_str()).collect::<Vec<_>>().join("; ")
}
