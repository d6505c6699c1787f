//! The condition `Replicated` of a cluster and of a table. It shows the first of the problems that `dynamo region
//! status` names. It is no part of `Ready`, because another region's outage must not hold up a deployment in this one.

use dynamo_crd::{
    DynamoCluster,
    declared::{REPLICATED, needs_a_person},
    status::ConditionExt,
};
use dynamo_dynamodb_server::regions::{RegionProblem, RegionStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{context::Context, dependent::Conditions, events::Notice, observe::Observation};

/// What the nodes know about the regions. `None` if the cluster is no region, or they do not answer.
pub(crate) async fn fetch_regions(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
) -> Option<RegionStatus> {
    if cluster.spec.region.is_none() || observation.observed.ring.is_none() {
        return None;
    }
    observation.nodes(context, cluster).regions().await.ok()
}

/// The condition of a cluster, and its event if it is new. `None` if the cluster is no region.
pub(crate) fn of_cluster(
    context: &Context,
    cluster: &DynamoCluster,
    status: Option<&RegionStatus>,
) -> Option<(Condition, Option<Notice>)> {
    cluster.spec.region.as_ref()?;
    let conditions = Conditions::of_cluster(cluster, context.clock.now_s());
    let condition = match status {
        None => unknown(&conditions),
        Some(RegionStatus { site: None, .. }) => {
            conditions.make(REPLICATED, Some(false), "Starting", "the replicator has not reported yet")
        }
        Some(status) => of_problems(&conditions, &status.problems()),
    };
    let warning = needs_a_person(&condition);
    // A state that passes by itself gets no event.
    let has_event = conditions.is_news(&condition) && (warning || condition.is_true());
    let notice = has_event.then(|| Notice::of_condition(&condition, warning));
    Some((condition, notice))
}

/// The condition while the nodes can't be asked.
pub(crate) fn unknown(conditions: &Conditions<'_>) -> Condition {
    conditions.make(REPLICATED, None, "ClusterNotReady", "the nodes do not tell the state of the regions")
}

/// The condition for these problems, of which there may be none.
pub(crate) fn of_problems(conditions: &Conditions<'_>, problems: &[RegionProblem]) -> Condition {
    match problems.first() {
        Some(problem) => conditions.make(REPLICATED, Some(false), &problem.reason.name(), &problem.message),
        None => conditions.make(REPLICATED, Some(true), "InSync", "the regions exchange their writes"),
    }
}
