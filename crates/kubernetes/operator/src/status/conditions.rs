//! Turns the planner's conditions into those of the status. It adds the operator's own problems to `Degraded`, and the
//! transition times. The header of [`super`] says where a new condition goes.

use dynamo_crd::{
    DynamoCluster,
    status::{ConditionExt, ConditionKind},
};
use dynamo_operator_planner::{
    ClusterConditions, Condition as PlannedCondition, HIBERNATED, NODES_ABSENT, Observed, Plan,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{ReportedError, StatusInputs, cut, time};

/// The longest message of a condition, in characters.
const MESSAGE_MAX: usize = 1024;
/// The reason if the nodes of a new cluster do not serve yet.
pub const STARTING: &str = "Starting";
/// After this time, a new cluster is reported like any other.
const STARTING_MAX_S: u64 = 300;

/// Marks a cluster as degraded, and leaves its other conditions as they are.
pub(super) fn degrade(cluster: &DynamoCluster, conditions: &mut Vec<Condition>, error: &ReportedError, wall_s: u64) {
    let kind = ConditionKind::Degraded.as_str();
    let former = conditions.iter().position(|condition| condition.type_ == kind).map(|index| conditions.remove(index));
    let since = former.filter(ConditionExt::is_true).map(|former| former.last_transition_time);
    conditions.push(Condition {
        type_: kind.to_owned(),
        status: "True".to_owned(),
        reason: error.reason.clone(),
        message: cut(&error.message, MESSAGE_MAX),
        observed_generation: cluster.metadata.generation,
        last_transition_time: since.unwrap_or_else(|| time(wall_s)),
    });
    let position = |condition: &Condition| ConditionKind::ALL.iter().position(|kind| kind.as_str() == condition.type_);
    conditions.sort_by_key(position);
}

/// The planner's conditions with their kinds, in the order of [`ConditionKind::ALL`].
pub(crate) fn planned_conditions(
    observed: &Observed,
    plan: &Plan,
) -> [(ConditionKind, PlannedCondition); ConditionKind::ALL.len()] {
    let ClusterConditions { available, progressing, degraded, ring_settled, data_safe } =
        dynamo_operator_planner::conditions(observed, plan);
    [
        (ConditionKind::Available, available),
        (ConditionKind::Progressing, progressing),
        (ConditionKind::Degraded, degraded),
        (ConditionKind::RingSettled, ring_settled),
        (ConditionKind::DataSafe, data_safe),
    ]
}

/// The conditions that every cluster has. `before` are those of the present status.
pub(super) fn conditions(inputs: &StatusInputs<'_>, before: &[Condition]) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (kind, mut condition) in planned_conditions(inputs.observed, inputs.plan) {
        if inputs.plan.hibernation().is_none() {
            report_as_starting(kind, &mut condition, before, inputs.wall_s);
        }
        if kind == ConditionKind::Degraded {
            add_problems(&mut condition, inputs);
        }
        conditions.push(with_transition_time(kind, condition, before, inputs));
    }
    conditions
}

/// Adds the problems of pods and of the operator to `Degraded`. The most telling one gives the reason.
fn add_problems(degraded: &mut PlannedCondition, inputs: &StatusInputs<'_>) {
    // Why pods do not start says more than that nodes do not serve. What the planner asks of a person says more than
    // either.
    let needs_a_person = degraded.holds && degraded.reason != NODES_ABSENT;
    if !needs_a_person {
        prepend(degraded, inputs.pod_problems);
    } else if !inputs.pod_problems.is_empty() {
        degraded.message = format!("{}; {}", degraded.message, joined_messages(inputs.pod_problems));
    }
    prepend(degraded, inputs.errors);
}

/// The condition in Kubernetes' form. It keeps its transition time while its status stays.
fn with_transition_time(
    kind: ConditionKind,
    condition: PlannedCondition,
    before: &[Condition],
    inputs: &StatusInputs<'_>,
) -> Condition {
    let status = if condition.holds { "True" } else { "False" };
    let former = before.iter().find(|former| former.type_ == kind.as_str() && former.status == status);
    let last_transition_time = match former {
        // A cluster that wakes gets its time to start from now on.
        Some(former) if former.reason == HIBERNATED && condition.reason != HIBERNATED => time(inputs.wall_s),
        Some(former) => former.last_transition_time.clone(),
        None => time(inputs.wall_s),
    };
    Condition {
        type_: kind.as_str().to_owned(),
        status: status.to_owned(),
        reason: condition.reason,
        message: cut(&condition.message, MESSAGE_MAX),
        observed_generation: inputs.cluster.metadata.generation,
        last_transition_time,
    }
}

/// Reports a cluster that is new or wakes as starting instead of degraded, as long as its nodes have not served yet and
/// have not had much time.
fn report_as_starting(kind: ConditionKind, condition: &mut PlannedCondition, before: &[Condition], wall_s: u64) {
    let is_available = kind == ConditionKind::Available;
    let is_absence = if is_available { !condition.holds } else { condition.reason == NODES_ABSENT };
    let is_new = before.iter().find(|former| former.type_ == kind.as_str()).is_none_or(|former| {
        let since = u64::try_from(former.last_transition_time.0.as_second()).unwrap_or_default();
        former.reason == HIBERNATED || (former.reason == STARTING && wall_s < since + STARTING_MAX_S)
    });
    if is_absence && is_new {
        condition.holds = false;
        condition.reason = STARTING.to_owned();
        condition.message = "the first nodes have not all started yet".to_owned();
    }
}

/// Puts these problems before the planner's message.
fn prepend(condition: &mut PlannedCondition, errors: &[ReportedError]) {
    let Some(error) = errors.first() else { return };
    let mut message = joined_messages(errors);
    if condition.holds {
        message = format!("{message}; {}", condition.message);
    }
    condition.holds = true;
    condition.reason = error.reason.clone();
    condition.message = message;
}

fn joined_messages(errors: &[ReportedError]) -> String {
    errors.iter().map(|error| error.message.as_str()).collect::<Vec<_>>().join("; ")
}
