//! Tests the disruption budget with the real disruption controller.

use dynamo_crd::DynamoCluster;
use dynamo_wire::v1::HealthProblem;
use k8s_openapi::{
    api::{apps::v1::StatefulSet, policy::v1::PodDisruptionBudget},
    apimachinery::pkg::util::intstr::IntOrString,
};
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PropagationPolicy},
};
use serde_json::json;

use crate::support::{World, eventually};

async fn budget(world: &World) -> PodDisruptionBudget {
    world.api::<PodDisruptionBudget>().get("c").await.unwrap()
}

/// Waits until so many pods have to stay, and the controller allows so many evictions for the present budget.
async fn is_held(world: &World, stay: i32, allowed: i32) {
    eventually("the budget is counted", async || {
        let budget = budget(world).await;
        let spec = budget.spec.clone().unwrap();
        let status = budget.status.clone().unwrap_or_default();
        spec.min_available == Some(IntOrString::Int(stay))
            && spec.max_unavailable.is_none()
            && status.observed_generation == budget.metadata.generation
            && status.disruptions_allowed == allowed
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_pod_may_be_evicted_whether_its_statefulset_is_there_or_not() {
    let world = World::start().await;
    let operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    is_held(&world, 2, 1).await;

    // The operator is away, and a user deletes a StatefulSet without its pods.
    drop(operator);
    let before = budget(&world).await.status.unwrap();
    let orphan = DeleteParams { propagation_policy: Some(PropagationPolicy::Orphan), ..DeleteParams::default() };
    world.api::<StatefulSet>().delete("c-a", &orphan).await.unwrap();
    eventually("its pod is an orphan", async || {
        let pods = world.pods().await;
        pods.iter().any(|pod| pod.name_any() == "c-a-0" && pod.owner_references().is_empty())
    })
    .await;
    // Any write makes the controller count again.
    let touch = Patch::Merge(json!({"spec": {"unhealthyPodEvictionPolicy": "IfHealthyBudget"}}));
    world.api::<PodDisruptionBudget>().patch("c", &PatchParams::default(), &touch).await.unwrap();
    is_held(&world, 2, 1).await;
    assert_eq!(budget(&world).await.status.unwrap().current_healthy, before.current_healthy);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_link_is_reported_and_holds_evictions_until_it_is_mended() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;

    world.cluster.health.lock().unwrap().push(HealthProblem {
        kind: HealthProblem::BAD_LINK.to_owned(),
        nodes: vec!["c-a-0".to_owned(), "c-b-0".to_owned()],
        summary: "the link between c-a-0 and c-b-0 is bad: it is cut".to_owned(),
        ..HealthProblem::default()
    });
    let message = world.reports::<DynamoCluster>("c", "Healthy", "LinkBad").await;
    assert!(message.contains("it is cut") && message.contains("c-b-0 runs on machine"), "{message}");
    is_held(&world, 3, 0).await;
    world.reports::<DynamoCluster>("c", "Ready", "Settled").await;
    assert_eq!(world.resource().await.status.unwrap().reason.as_deref(), Some("LinkBad"));

    world.cluster.health.lock().unwrap().clear();
    is_held(&world, 2, 1).await;
    eventually("the condition is gone", async || {
        world.resource().await.status.unwrap().conditions.iter().all(|condition| condition.type_ != "Healthy")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_budget_that_says_what_may_be_away_is_changed_in_place() {
    let world = World::start().await;
    let operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    is_held(&world, 2, 1).await;
    let uid = budget(&world).await.uid();
    drop(operator);

    // A person may apply or edit the budget like this.
    let mut old = budget(&world).await;
    old.metadata.managed_fields = None;
    old.metadata.resource_version = None;
    old.status = None;
    let spec = old.spec.as_mut().unwrap();
    spec.min_available = None;
    spec.max_unavailable = Some(IntOrString::Int(1));
    let applied = PatchParams::apply("dynamo-operator").force();
    world.api::<PodDisruptionBudget>().patch("c", &applied, &Patch::Apply(&old)).await.unwrap();
    assert_eq!(budget(&world).await.spec.unwrap().min_available, None);
    let _operator = world.operator().await;
    is_held(&world, 2, 1).await;

    let edit = Patch::Merge(json!({"spec": {"minAvailable": null, "maxUnavailable": 3}}));
    let by_hand = PatchParams { field_manager: Some("by-hand".to_owned()), ..PatchParams::default() };
    world.api::<PodDisruptionBudget>().patch("c", &by_hand, &edit).await.unwrap();
    is_held(&world, 2, 1).await;
    assert_eq!(budget(&world).await.uid(), uid);
    world.rests().await;
}
