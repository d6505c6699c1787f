//! Tests writes that the API server refuses because of a quota or an admission policy. They are reported, can be
//! undone, and stop nothing else.

use dynamo_crd::status::ConditionKind;
use k8s_openapi::api::{
    admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding},
    core::v1::{ConfigMap, Pod, ResourceQuota},
};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::support::{World, eventually, plane::from};

async fn quota(world: &World, hard: Value) {
    let quota: ResourceQuota = from(json!({"metadata": {"name": "small"}, "spec": {"hard": hard}}));
    let quotas = world.api::<ResourceQuota>();
    quotas.create(&PostParams::default(), &quota).await.unwrap();
    eventually("the quota counts", async || {
        let status = quotas.get("small").await.unwrap().status.unwrap_or_default();
        status.used.is_some_and(|used| !used.is_empty())
    })
    .await;
}

/// Creates an admission policy that refuses these writes to the operator, as an admission webhook might.
async fn forbid(world: &World, (group, resource): (&str, &str), verb: &str) {
    let admin = world.plane.admin();
    let name = world.namespace();
    let policy: ValidatingAdmissionPolicy = from(json!({"metadata": {"name": name}, "spec": {
        "failurePolicy": "Fail",
        "matchConstraints": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
            "resourceRules": [
            {"apiGroups": [group], "apiVersions": ["v1"], "operations": [verb], "resources": [resource]},
            {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}]},
        "validations": [{
            "expression":
                "request.resource.resource == 'configmaps' ? request.name != 'probe' : request.userInfo.username != \
                 'operator'",
            "message": "not by this house's rules",
        }],
    }}));
    let binding: ValidatingAdmissionPolicyBinding =
        from(json!({"metadata": {"name": name}, "spec": {"policyName": name, "validationActions": ["Deny"]}}));
    Api::all(admin.clone()).create(&PostParams::default(), &policy).await.unwrap();
    Api::all(admin.clone()).create(&PostParams::default(), &binding).await.unwrap();
    // The API server applies a new policy a moment later.
    let probe = from(json!({"metadata": {"name": "probe"}}));
    let dry = PostParams { dry_run: true, ..PostParams::default() };
    let maps = Api::<ConfigMap>::namespaced(admin, name);
    eventually("the policy is in force", async || maps.create(&dry, &probe).await.is_err()).await;
}

async fn allow(world: &World) {
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(world.plane.admin());
    bindings.delete(world.namespace(), &DeleteParams::default()).await.unwrap();
}

async fn is_reported(world: &World, reason: &str, part: &str) -> String {
    let mut reported = String::new();
    eventually("what is refused is told", async || {
        let condition = world.condition(ConditionKind::Degraded).await;
        reported = format!("{condition:?}");
        condition.is_some_and(|(holds, found, message)| holds && found == reason && message.contains(part))
    })
    .await;
    reported
}

async fn is_no_longer_told(world: &World) {
    eventually("it is no longer told", async || {
        world.condition(ConditionKind::Degraded).await.is_some_and(|(holds, ..)| !holds)
    })
    .await;
}

fn image(pod: &Pod) -> Option<String> {
    pod.spec.as_ref()?.containers.first()?.image.clone()
}

async fn all_run(world: &World, wanted: &str) {
    eventually("all pods run it", async || world.pods().await.iter().all(|pod| image(pod).as_deref() == Some(wanted)))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_that_a_quota_keeps_small_stop_nothing_else_and_their_size_can_be_set_back() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({"image": "example.com/node:one"})).await;
    world.settles_at(3).await;
    quota(&world, json!({"requests.storage": "4Gi"})).await;
    world.edit(json!({"storage": {"size": "3Gi"}})).await;
    let reported = is_reported(&world, "Refused", "exceeded quota: small").await;
    assert!(reported.contains("set spec.storage.size back"), "{reported}");
    // A fourth node fits into the quota, and all nodes get another image.
    world.edit(json!({"replicas": 4, "image": "example.com/node:two"})).await;
    eventually("a node joins", async || world.cluster.members().len() == 4).await;
    all_run(&world, "example.com/node:two").await;
    assert_eq!(world.resource().await.status.unwrap().volume_size.as_deref(), Some("1Gi"));

    world.edit(json!({"storage": {"size": "1Gi"}})).await;
    is_no_longer_told(&world).await;
    world.settles_at(4).await;
    world.rests().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_a_quota_refuses_is_told_with_the_quota() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    quota(&world, json!({"pods": "3"})).await;
    world.edit(json!({"replicas": 4})).await;
    let reported = is_reported(&world, "PodNotCreated", "exceeded quota: small").await;
    assert!(reported.contains("c-a-1 can't be created"), "{reported}");
    let status = world.resource().await.status.unwrap();
    assert_eq!(status.reason.as_deref(), Some("PodNotCreated"), "{}", status.summary);
    let more = Patch::Merge(json!({"spec": {"hard": {"pods": "9"}}}));
    world.api::<ResourceQuota>().patch("small", &PatchParams::default(), &more).await.unwrap();
    world.settles_at(4).await;
    is_no_longer_told(&world).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statefulset_that_could_not_be_remade_is_not_deleted() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    let before: Vec<_> = world.sets().await.iter().map(ResourceExt::uid).collect();
    forbid(&world, ("apps", "statefulsets"), "CREATE").await;
    world.edit(json!({"storage": {"size": "2Gi"}})).await;
    is_reported(&world, "Refused", "not by this house's rules").await;
    assert_eq!(world.sets().await.iter().map(ResourceExt::uid).collect::<Vec<_>>(), before);
    allow(&world).await;
    eventually("they are remade", async || {
        let sets = world.sets().await;
        sets.len() == 3 && sets.iter().all(|set| !before.contains(&set.uid()))
    })
    .await;
    world.settles_at(3).await;
    is_no_longer_told(&world).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claims_that_nobody_may_delete_keep_nodes_from_neither_leaving_nor_restarting() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(4, json!({"image": "example.com/node:one"})).await;
    world.settles_at(4).await;
    forbid(&world, ("", "persistentvolumeclaims"), "DELETE").await;
    world.edit(json!({"replicas": 3})).await;
    is_reported(&world, "Refused", "not by this house's rules").await;
    eventually("the pod is gone", async || world.pods().await.len() == 3).await;
    world.edit(json!({"image": "example.com/node:two"})).await;
    all_run(&world, "example.com/node:two").await;
    assert_eq!(world.claims().await.len(), 4);
    allow(&world).await;
    world.settles_at(3).await;
    is_no_longer_told(&world).await;
}
