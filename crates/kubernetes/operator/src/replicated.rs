//! The condition `Replicated` of a cluster and of a table. It shows the first of the problems that `dynamo region
//! status` names. It is no part of `Ready`, because another region's outage must not hold up a deployment in this one.

use dynamo_crd::{
    DynamoCluster,
    declared::{REPLICATED, needs_a_person},
};
use dynamo_dynamodb_server::regions::{RegionProblem, RegionStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::{
    context::{Context, id_of},
    dependent::Conditions,
    events::Notice,
    observe::Seen,
};

/// What the nodes know about the regions. `None` if the cluster is no region, or they do not answer.
pub(crate) async fn ask(context: &Context, cluster: &DynamoCluster, seen: &Seen) -> Option<RegionStatus> {
    cluster.spec.region.as_ref().and(seen.observed.ring.as_ref())?;
    context.rings.nodes(id_of(cluster), seen.targets.clone(), seen.security.clone()).regions().await.ok()
}

/// That of a cluster, with its event. `None` if the cluster is no region.
pub(crate) fn of_cluster(
    context: &Context,
    cluster: &DynamoCluster,
    status: Option<&RegionStatus>,
) -> Option<(Condition, Option<Notice>)> {
    cluster.spec.region.as_ref()?;
    let before = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let conditions = Conditions { before, generation: cluster.metadata.generation, now_s: context.clock.now_s() };
    let condition = match status {
        None => unknown(&conditions),
        Some(RegionStatus { site: None, .. }) => {
            conditions.make(REPLICATED, Some(false), "Starting", "the replicator has not reported yet")
        }
        Some(status) => of_problems(&conditions, &status.problems()),
    };
    let warning = needs_a_person(&condition);
    let is_told = conditions.is_news(&condition) && (warning || condition.status == "True");
    let told = is_told.then(|| Notice { warning, reason: condition.reason.clone(), note: condition.message.clone() });
    Some((condition, told))
}

/// The condition while the nodes can't be asked.
pub(crate) fn unknown(conditions: &Conditions<'_>) -> Condition {
    conditions.make(REPLICATED, None, "ClusterNotReady", "the nodes do not tell the state of the regions")
}

pub(crate) fn of_problems(conditions: &Conditions<'_>, problems: &[RegionProblem]) -> Condition {
    match problems.first() {
        Some(problem) => conditions.make(REPLICATED, Some(false), &problem.reason.name(), &problem.message),
        None => conditions.make(REPLICATED, Some(true), "InSync", "the regions exchange their writes"),
    }
}
