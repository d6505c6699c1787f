//! Reports pods that a StatefulSet should have but that the API server refuses to create. The cause may be a quota, a
//! LimitRange, Pod Security or an admission webhook. Such a pod does not exist, so only the StatefulSet's events say
//! why.

use std::collections::BTreeMap;

use dynamo_crd::DynamoCluster;
use dynamo_operator_planner::{Observed, PodId, listed};
use k8s_openapi::api::events::v1::Event;
use kube::{Api, ResourceExt, api::ListParams};

use super::ReportedError;
use crate::context::Context;

/// How long a pod must be missing before this is reported. A pod that restarts is missing for a moment, too.
const MISSING_S: u64 = 8;
const FAILED_CREATES: &str = "reason=FailedCreate,regarding.kind=StatefulSet";

/// Reports why pods are missing for longer than it takes to create them.
pub async fn refused_pods(context: &Context, cluster: &DynamoCluster, observed: &Observed) -> Vec<ReportedError> {
    let missing = context.memories.missing_for_s(cluster, missing(observed), context.clock.now_s());
    let late: Vec<PodId> = missing.into_iter().filter(|(_, for_s)| *for_s >= MISSING_S).map(|(pod, _)| pod).collect();
    if late.is_empty() {
        return Vec::new();
    }
    let events: Api<Event> = Api::namespaced(context.client.clone(), &cluster.namespace().unwrap_or_default());
    let listed = events.list(&ListParams::default().fields(FAILED_CREATES)).await;
    let listed = listed.inspect_err(|error| tracing::debug!(%error, "the StatefulSets' events were not read"));
    describe(&late, &listed.map(|list| list.items).unwrap_or_default())
}

fn missing(observed: &Observed) -> Vec<PodId> {
    let wanted = observed.sets.iter().flat_map(|(set, view)| PodId::each(set, view.ordinals()));
    wanted.filter(|pod| !observed.pods.contains_key(pod)).collect()
}

/// A cause that several pods share is reported once.
fn describe(late: &[PodId], events: &[Event]) -> Vec<ReportedError> {
    let mut causes: BTreeMap<String, Vec<&PodId>> = BTreeMap::new();
    for pod in late {
        let of_set = events.iter().filter(|event| {
            event.regarding.as_ref().is_some_and(|regarding| regarding.name.as_deref() == Some(pod.set.as_str()))
        });
        let last = of_set.max_by_key(|event| last_seen(event)).and_then(|event| event.note.as_deref());
        let unknown = || format!("kubectl describe statefulset {} says why", pod.set);
        causes.entry(last.map_or_else(unknown, cause)).or_default().push(pod);
    }
    let error = |(cause, pods): (String, Vec<&PodId>)| ReportedError {
        reason: "PodNotCreated".to_owned(),
        message: format!("{} can't be created: {cause}", listed(&pods)),
    };
    causes.into_iter().map(error).collect()
}

pub(crate) fn last_seen(event: &Event) -> Option<i64> {
    let series = event.series.as_ref().map(|series| series.last_observed_time.0.as_second());
    let legacy = event.deprecated_last_timestamp.as_ref().map(|time| time.0.as_second());
    series.or(legacy).or_else(|| event.event_time.as_ref().map(|time| time.0.as_second()))
}

/// The cause in an event's note, without what names the pod. A note looks like this: `create Pod x in StatefulSet y
/// failed error: pods "x" is forbidden: exceeded quota: ...`
fn cause(note: &str) -> String {
    let error = note.split_once("failed error: ").map_or(note, |(_, error)| error);
    error.split_once("is forbidden: ").map_or(error, |(_, why)| why).to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(set: &str, at: &str, note: &str) -> Event {
        let event = json!({"metadata": {"name": note.len().to_string()}, "eventTime": null, "reason": "FailedCreate",
            "regarding": {"kind": "StatefulSet", "name": set}, "note": note, "deprecatedLastTimestamp": at});
        serde_json::from_value(event).unwrap()
    }

    #[test]
    fn the_last_event_of_its_statefulset_says_why_a_pod_is_missing() {
        let quota = |pod: &str| {
            format!(
                "create Pod {pod} in StatefulSet x failed error: pods \"{pod}\" is forbidden: exceeded quota: small, \
                 requested: pods=1, used: pods=3, limited: pods=3"
            )
        };
        let late = ["c-a-1", "c-b-1", "c-c-1"].map(|pod| pod.parse::<PodId>().unwrap());
        let events = [
            event("c-a", "2026-01-01T00:00:09Z", &quota("c-a-1")),
            event("c-a", "2026-01-01T00:00:00Z", "create Pod c-a-1 in StatefulSet c-a failed error: something else"),
            event("c-b", "2026-01-01T00:00:00Z", &quota("c-b-1")),
        ];
        let describe: Vec<String> = describe(&late, &events).into_iter().map(|error| error.message).collect();
        assert_eq!(
            describe,
            [
                "c-a-1 and c-b-1 can't be created: exceeded quota: small, requested: pods=1, used: pods=3, limited: \
                 pods=3",
                "c-c-1 can't be created: kubectl describe statefulset c-c says why",
            ]
        );
    }
}
