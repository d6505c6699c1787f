//! Sums a cluster's conditions up as `Ready`, and as `Reconciling` or `Stalled`.

use dynamo_crd::{
    DynamoCluster, DynamoClusterStatus,
    status::{
        ConditionKind::{Available, Degraded, Progressing, RingSettled},
        readiness::{READY, RECONCILING, STALLED},
    },
};
use dynamo_operator_planner::{HIBERNATED, NODES_ABSENT, Plan};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::STARTING;
use crate::{dependent::Conditions, readiness::TIMEOUT_S};

/// How long a pod may lack a machine, which an autoscaler may be about to add.
const MACHINE_TIMEOUT_S: u64 = 600;

/// Replaces the three conditions. Call it when all others are there. `plan` is `None` if the reconcile has failed.
pub fn sum_up(cluster: &DynamoCluster, status: &mut DynamoClusterStatus, plan: Option<&Plan>, now_s: u64) {
    let before = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let conditions = Conditions { before, generation: cluster.metadata.generation, now_s };
    status.conditions.retain(|condition| ![READY, RECONCILING, STALLED].contains(&condition.type_.as_str()));
    let unready = |reason: &str, message: &str, timeout_s| {
        let ready = conditions.make(READY, Some(false), reason, message);
        vec![ready.clone(), conditions.unready(&ready, timeout_s)]
    };

    let with_status = |kind, value: &str| status.condition(kind).filter(|condition| condition.status == value);
    // Absent nodes come back by themselves. Any other reason of `Degraded` stalls the cluster if it lasts.
    let problem = with_status(Degraded, "True").filter(|degraded| degraded.reason != NODES_ABSENT);
    let hibernated = with_status(Available, "False").filter(|available| available.reason == HIBERNATED);
    // A pause that holds nothing back is what the spec asks for.
    let is_idle = |progressing: &Condition| {
        ["Paused", "PlanOnly"].contains(&progressing.reason.as_str())
            && plan.is_some_and(|plan| plan.withheld.is_empty())
    };
    let unmet = with_status(Available, "False")
        .or(with_status(Progressing, "True").filter(|progressing| !is_idle(progressing)))
        .or(with_status(RingSettled, "False"))
        .or(with_status(Degraded, "True"))
        .or(with_status(Degraded, "False").filter(|degraded| degraded.reason == STARTING));

    let summary = match (problem, hibernated, unmet) {
        (Some(problem), ..) => {
            let lacks_machine = ["PodUnschedulable", "NoHostIn", "ZoneClosed"].contains(&problem.reason.as_str());
            let timeout_s = if lacks_machine { MACHINE_TIMEOUT_S } else { TIMEOUT_S };
            unready(&problem.reason, &problem.message, Some(timeout_s))
        }
        (_, Some(hibernated), _) => vec![conditions.make(READY, Some(true), HIBERNATED, &hibernated.message)],
        (_, _, Some(unmet)) => unready(&unmet.reason, &unmet.message, None),
        _ => match lacking(cluster, status) {
            Some(message) => unready("Incomplete", &message, None),
            None => vec![conditions.make(READY, Some(true), "Settled", "the cluster is as its spec says")],
        },
    };
    status.conditions.extend(summary);
}

/// What the spec asks for and the cluster lacks, although no work waits.
fn lacking(cluster: &DynamoCluster, status: &DynamoClusterStatus) -> Option<String> {
    let wanted = cluster.spec.nodes();
    let serving = status.ready_replicas;
    let pods = status.replicas;
    if serving != wanted || pods != wanted {
        return Some(format!("{serving} of {pods} nodes serve, and the spec asks for {wanted}"));
    }
    let missing = cluster.spec.buckets.iter().find(|bucket| !status.buckets.contains(&bucket.name))?;
    Some(format!("the bucket {} does not exist yet", missing.name))
}
