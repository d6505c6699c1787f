//! Tests how the operator explains behaviour that users may not expect.

use dynamo_crd::{DynamoCluster, names, status::ConditionKind};
use dynamo_operator::{
    apply,
    caches::{Caches, Watches},
    context::{Clock, Context},
    observe::{self, Observation},
    settings::Settings,
};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Secret},
    events::v1::Event,
};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PropagationPolicy},
};
use serde_json::json;

use crate::support::{
    OPERATOR, SECOND, World, eventually,
    faults::Faults,
    plane::{Operator, SPEED},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_restarts_a_statefulset_is_told_what_restarts_nodes() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    let pods: Vec<_> = world.pods().await.iter().map(ResourceExt::uid).collect();
    // `kubectl rollout restart` does it like this.
    let manager = PatchParams { field_manager: Some("kubectl-rollout".into()), ..PatchParams::default() };
    let annotations = json!({"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"});
    let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
    world.api::<StatefulSet>().patch("c-a", &manager, &Patch::Strategic(patch)).await.unwrap();
    eventually("it is told", async || {
        let steps = world.resource().await.status.and_then(|status| status.plan).unwrap_or_default().steps;
        steps.iter().flat_map(|step| &step.waits_for).any(|why| why.contains("kubectl dynamo restart"))
    })
    .await;
    assert_eq!(world.pods().await.iter().map(ResourceExt::uid).collect::<Vec<_>>(), pods);
    eventually("nothing else goes on", async || {
        world.resource().await.status.unwrap().reason.as_deref() == Some("settled")
    })
    .await;
}

/// Starts an operator of another installation, in another namespace.
async fn another(world: &World) -> Operator {
    let settings = Settings { namespace: "another".to_owned(), ..world.settings() };
    world.operate_as(world.client(SECOND, None, &Faults::each(0)).await, settings)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_operators_one_steps_back_and_both_say_so() {
    let mut world = World::start().await;
    let first = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    // By a fast clock, the second one's claim could succeed before the first one has seen it.
    world.speed = 1;
    let second = another(&world).await;
    eventually("the one that tends the cluster tells of the other", async || {
        let condition = world.condition(ConditionKind::Degraded).await;
        condition.is_some_and(|(holds, reason, message)| {
            holds && reason == "AnotherOperator" && message.contains("another/dynamo-operator")
        })
    })
    .await;
    eventually("the other one says that it steps back", async || {
        let events = world.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        let reported =
            |event: &Event| event.note.clone().unwrap_or_default().contains("another/dynamo-operator steps back");
        events.iter().any(|event| event.reason.as_deref() == Some("AnotherOperator") && reported(event))
    })
    .await;
    // Only one of the two does what the spec asks for.
    let mark = world.plane.mark();
    world.edit(json!({"replicas": 4})).await;
    eventually("a node joins", async || world.cluster.members().len() == 4).await;
    let says = |resource: &str| resource.starts_with("dynamoclusters") || resource == "events";
    let written = world.plane.writes_since(mark).of(SECOND);
    let written = written.that(|write| write.namespace == world.namespace() && !says(&write.resource));
    assert!(written.is_empty(), "{written}");

    // The first operator is uninstalled. The second one restarts, so that it does not rest for ten minutes.
    drop((first, second));
    world.speed = SPEED;
    let _second = another(&world).await;
    world.edit(json!({"replicas": 3})).await;
    world.settles_at(3).await;
}

/// A slow operator that has already observed a cluster.
async fn slow(world: &World) -> (Context, DynamoCluster, Observation, Watches) {
    let client = world.client(OPERATOR, None, &Faults::each(0)).await;
    let (caches, watches) = Caches::start(&client, &world.settings());
    let context = Context::new(client, caches, world.settings(), Clock::fast(SPEED));
    context.serving.ensure(context.clock.now_s()).await.unwrap();
    let cluster = world.resource().await;
    let mut observation = None;
    eventually("it sees the cluster", async || {
        observation = observe::observe(&context, &cluster)
            .await
            .ok()
            .filter(|observation| observation.objects.founders.is_some());
        observation.is_some()
    })
    .await;
    (context, cluster, observation.unwrap(), watches)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_of_a_cluster_that_was_deleted_do_not_come_back() {
    let world = World::start().await;
    {
        let _operator = world.operator().await;
        world.create(3, json!({})).await;
        world.settles_at(3).await;
    }
    let (context, cluster, observation, _watches) = slow(&world).await;
    world.api::<DynamoCluster>().delete("c", &DeleteParams::default()).await.unwrap();
    eventually("the resource is gone", async || world.api::<DynamoCluster>().get_opt("c").await.unwrap().is_none())
        .await;
    let keys = [names::authority("c"), names::context_key("c")];
    for name in &keys {
        world.api::<Secret>().delete(name, &DeleteParams::default()).await.unwrap();
    }
    eventually("it has heard that they are gone, and goes by the resource as it saw it before", async || {
        keys.iter().all(|name| context.caches.secrets.get(world.namespace(), name).is_none())
    })
    .await;
    context.authority.repair(&cluster, &observation.authority).await.unwrap();
    apply::apply_all(&context.client, &context.caches, &observation.inputs(&cluster)).await;
    for name in &keys {
        assert!(world.api::<Secret>().get_opt(name).await.unwrap().is_none(), "{name} came back");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_kept_of_a_cluster_is_not_given_back_to_it_and_deleted() {
    let world = World::start().await;
    {
        let _operator = world.operator().await;
        let storage = json!({"size": "1Gi", "storageClassName": "static", "reclaim": {"onDelete": "Delete"}});
        world.create(3, json!({"storage": storage})).await;
        world.settles_at(3).await;
        eventually("the claims go with the resource", async || {
            world.claims().await.iter().all(|claim| !claim.owner_references().is_empty())
        })
        .await;
    }
    let orphan = DeleteParams { propagation_policy: Some(PropagationPolicy::Orphan), ..DeleteParams::default() };
    let cluster = world.resource().await;
    world.api::<DynamoCluster>().delete("c", &orphan).await.unwrap();
    eventually("the resource is gone", async || world.api::<DynamoCluster>().get_opt("c").await.unwrap().is_none())
        .await;
    // The claims have no owner. An operator that has not heard of the deletion would become their owner again.
    let client = world.client(OPERATOR, None, &Faults::each(0)).await;
    let (caches, _watches) = Caches::start(&client, &world.settings());
    let context = Context::new(client, caches, world.settings(), Clock::fast(SPEED));
    let mut observation = None;
    eventually("it sees the cluster", async || {
        observation =
            observe::observe(&context, &cluster).await.ok().filter(|observation| observation.objects.claims.len() == 3);
        observation.is_some()
    })
    .await;
    let observation = observation.unwrap();
    apply::apply_all(&context.client, &context.caches, &observation.inputs(&cluster)).await;
    let claims: Vec<PersistentVolumeClaim> = world.claims().await;
    assert_eq!(claims.len(), 3);
    assert!(claims.iter().all(|claim| claim.owner_references().is_empty()), "{claims:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planned_work_sends_no_warning() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(4, json!({})).await;
    world.settles_at(4).await;
    world.rests().await;
    let events = async || {
        world.api::<Event>().list(&ListParams::default().fields("regarding.kind=DynamoCluster")).await.unwrap()
    };
    let before: Vec<_> = events().await.iter().map(ResourceExt::uid).collect();
    world.edit(json!({"maintenance": {"restartRequestedAt": "2026-01-01T00:00:00Z"}})).await;
    world.settles_at(4).await;
    world.edit(json!({"replicas": 3})).await;
    world.settles_at(3).await;
    let new: Vec<Event> = events().await.into_iter().filter(|event| !before.contains(&event.uid())).collect();
    assert!(new.iter().any(|event| event.reason.as_deref() == Some("Restarting")));
    let warnings = new.iter().filter(|event| event.type_.as_deref() == Some("Warning"));
    assert_eq!(Vec::from_iter(warnings.map(|event| (&event.reason, &event.note))), []);
}
