//! Keeps and follows the Deployment of an archiver, a replicator or a trigger.
//!
//! Each of these programs reports its progress to the cluster, and that decides its health. A pod on a lost machine
//! still looks as if it ran. The pods only tell why there is no progress, and that the present spec has started at all.

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::{ResourceExt, api::PostParams};

use super::{is_orphan, pods};
use crate::{
    caches::Kind,
    context::Context,
    dependent::{api, created_s, delete, is_owned_by, name_is_taken, reported_error, seconds, unless_stale},
    render::{deployment::ANNOTATION_POD, job::Task},
    status::ReportedError,
};

/// A program that has failed counts as running again after this time.
const RECOVERED_S: u64 = 30;
/// A program gets so long for its first report.
const FIRST_REPORT_S: u64 = 30;

/// Whether a program's reports reach the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reports {
    /// It reports, or the nodes can't tell.
    Progress,
    /// The nodes have had no recent report.
    Nothing,
}

/// What the program of a Deployment does.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Starting,
    Working,
    /// A pod seems to run, and makes no progress. The text says what to look at.
    Silent(String),
    /// With its last error. It is started again.
    Failed(String),
}

/// Differs between two Deployments whose pods differ.
pub(crate) fn pod_hash(deployment: &Deployment) -> Option<&String> {
    deployment.annotations().get(ANNOTATION_POD)
}

/// Creates the task's Deployment, or replaces one that differs. The new pod does not wait for the old one.
pub(crate) async fn ensure(
    context: &Context,
    task: &Task<'_>,
    owner: &impl Kind,
    reports: Reports,
) -> Result<Health, ReportedError> {
    let deployments = api::<Deployment>(context, owner);
    let wanted = task.deployment();
    match deployments.get_opt(&task.name).await? {
        Some(found) if is_orphan(&found) => delete(context, &found).await?,
        Some(found) if !is_owned_by(&found, owner) => return Err(name_is_taken::<Deployment>(&task.name)),
        Some(found) if pod_hash(&found) == pod_hash(&wanted) => return health(context, &found, reports).await,
        Some(outdated) => delete(context, &outdated).await?,
        None => {}
    }
    unless_stale(deployments.create(&PostParams::default(), &wanted).await)?;
    Ok(Health::Starting)
}

/// Deletes the Deployment, unless it belongs to something else.
pub(crate) async fn remove(context: &Context, owner: &impl Kind, name: &str) -> Result<(), ReportedError> {
    match api::<Deployment>(context, owner).get_opt(name).await? {
        Some(found) if is_owned_by(&found, owner) || is_orphan(&found) => delete(context, &found).await,
        _ => Ok(()),
    }
}

/// The health of a Deployment's program. Fails if something keeps the pods from starting.
pub(crate) async fn health(
    context: &Context,
    deployment: &Deployment,
    reports: Reports,
) -> Result<Health, ReportedError> {
    let name = deployment.name_any();
    let now_s = context.clock.now_s();
    let mut pods = pods::list(context, deployment, &name).await?;
    // Older pods belong to a Deployment that was replaced.
    pods.retain(|pod| pod.metadata.deletion_timestamp.is_none() && created_s(pod) >= created_s(deployment));
    if let Some(health) = of_pods(&name, &pods, reports, now_s) {
        return Ok(health);
    }

    let newest = pods.iter().max_by_key(|pod| pod.creation_timestamp());
    if now_s < newest.map_or(created_s(deployment), created_s) + pods::START_S {
        return Ok(Health::Starting);
    }
    let conditions = deployment.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
    let refused = conditions
        .iter()
        .find(|condition| condition.type_ == "ReplicaFailure")
        .and_then(|condition| condition.message.clone());
    match refused.or(pods::start_problem(context, deployment, newest).await?) {
        Some(why) => {
            Err(reported_error("PodNotStarted", format!("the pod of Deployment {name} does not start: {why}")))
        }
        None => Ok(Health::Starting),
    }
}

/// `None` if no program has started.
fn of_pods(name: &str, pods: &[Pod], reports: Reports, now_s: u64) -> Option<Health> {
    // How long the oldest program runs that has not failed lately.
    let mut longest_s = None;
    let mut failure = None;
    for container in pods.iter().filter_map(pods::container) {
        let running = container.state.as_ref().and_then(|state| state.running.as_ref());
        let running_s = running.map(|running| now_s.saturating_sub(running.started_at.as_ref().map_or(0, seconds)));
        let ended = container.state.iter().chain(&container.last_state).find_map(|state| state.terminated.as_ref());
        match ended {
            Some(ended) if running_s < Some(RECOVERED_S) => failure = Some(pods::error(ended)),
            _ => longest_s = longest_s.max(running_s),
        }
    }
    Some(match (longest_s, failure) {
        (Some(_), _) if reports == Reports::Progress => Health::Working,
        (_, Some(failure)) => Health::Failed(failure),
        (Some(FIRST_REPORT_S..), None) => Health::Silent(format!(
            "its machine may be lost, or a network policy may block it; see kubectl logs deployment/{name}"
        )),
        (Some(_), None) => Health::Starting,
        (None, None) => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::status::time;

    const NOW_S: u64 = 1_800_000_000;

    fn running(for_s: u64) -> Value {
        json!({"state": {"running": {"startedAt": time(NOW_S - for_s)}}})
    }

    fn failed() -> Value {
        json!({"lastState": {"terminated": {"exitCode": 2, "message": r#"{"error": "why"}"#}}})
    }

    fn of(containers: &[Value], reports: Reports) -> Option<Health> {
        let pod = |container: &Value| {
            let mut container = container.clone();
            container["name"] = json!("dynamo");
            let mut sidecar = running(999);
            sidecar["name"] = json!("proxy");
            serde_json::from_value(json!({"status": {"containerStatuses": [sidecar, container]}})).unwrap()
        };
        of_pods("it", &Vec::from_iter(containers.iter().map(pod)), reports, NOW_S)
    }

    #[test]
    fn a_pod_that_runs_is_healthy_only_while_the_cluster_hears_of_its_progress() {
        assert_eq!(of(&[running(1)], Reports::Progress), Some(Health::Working));
        assert_eq!(of(&[running(1)], Reports::Nothing), Some(Health::Starting));
        assert!(matches!(of(&[running(1), running(99)], Reports::Nothing), Some(Health::Silent(_))));
        assert_eq!(of(&[json!({})], Reports::Progress), None, "those are the reports of an earlier spec");
    }

    #[test]
    fn a_failed_pod_counts_only_if_no_other_one_works() {
        let failure = Some(Health::Failed("why".to_owned()));
        assert_eq!(of(&[failed(), running(99)], Reports::Progress), Some(Health::Working));
        assert_eq!(of(&[failed(), running(99)], Reports::Nothing), failure);
        let again = |for_s| json!({"state": running(for_s)["state"], "lastState": failed()["lastState"]});
        assert_eq!(of(&[again(1)], Reports::Progress), failure);
        assert_eq!(of(&[again(RECOVERED_S)], Reports::Progress), Some(Health::Working));
    }
}
