//! Tests that a missing right is reported by its name and stops nothing else, and that nodes have no rights.

use std::sync::Arc;

use dynamo_crd::status::ConditionKind;
use k8s_openapi::api::{
    authorization::v1::SubjectAccessReview,
    core::v1::Secret,
    rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding},
};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::support::{
    World, eventually,
    faults::Faults,
    plane::{Operator, from},
};

/// All rights that the operator needs, except for writing this resource.
fn rules_without(read_only: &str) -> Value {
    let core = [
        "configmaps",
        "services",
        "pods",
        "persistentvolumeclaims",
        "persistentvolumes",
        "nodes",
        "secrets",
        "serviceaccounts",
        "events",
    ];
    let verbs = |resource: &str| if resource == read_only { json!(["get", "list", "watch"]) } else { json!(["*"]) };
    let mut rules = vec![
        json!({"apiGroups": ["dynamo-k8s.io"], "resources": ["*"], "verbs": ["*"]}),
        json!({
            "apiGroups": ["apps", "policy", "networking.k8s.io", "storage.k8s.io"],
            "resources": ["*"],
            "verbs": ["*"]
        }),
    ];
    rules.extend(core.map(|resource| json!({"apiGroups": [""], "resources": [resource], "verbs": verbs(resource)})));
    json!(rules)
}

/// Starts an operator that may not write objects of this kind. Its user and role have the namespace's name.
async fn limited(world: &World, resource: &str) -> Operator {
    let roles = Api::<ClusterRole>::all(world.plane.admin());
    let put = PostParams::default();
    let role = json!({"metadata": {"name": world.namespace()}, "rules": rules_without(resource)});
    roles.create(&put, &from(role)).await.unwrap();
    let binding: ClusterRoleBinding = from(json!({
        "metadata": {"name": world.namespace()},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": world.namespace()},
        "subjects": [{"kind": "User", "name": world.namespace(), "apiGroup": "rbac.authorization.k8s.io"}],
    }));
    Api::<ClusterRoleBinding>::all(world.plane.admin()).create(&put, &binding).await.unwrap();
    world.operate(world.client(world.namespace(), None, &Arc::new(Faults::default())).await)
}

/// Gives it the missing right.
async fn unlimited(world: &World) {
    let patch = Patch::Merge(json!({"rules": rules_without("none of them")}));
    let roles = Api::<ClusterRole>::all(world.plane.admin());
    roles.patch(world.namespace(), &PatchParams::default(), &patch).await.unwrap();
}

/// Checks that an operator reports a missing right until it has that right.
async fn lacks(resource: &str, verb: &str) {
    let world = World::start().await;
    let _operator = limited(&world, resource).await;
    world.create(3, json!({})).await;
    let mut reported = (String::new(), String::new());
    let lacks_it = [format!("cannot {verb}"), format!("\"{resource}\""), format!("namespace {:?}", world.namespace())];
    eventually("what lacks is told", async || {
        let condition = world.condition(ConditionKind::Degraded).await;
        let Some((true, reason, message)) = condition else { return false };
        let names_it = lacks_it.iter().all(|part| message.contains(part));
        reported = (reason, message);
        names_it
    })
    .await;
    assert_eq!(reported.0, "Forbidden", "{}", reported.1);
    assert!(reported.1.contains("give the operator's ServiceAccount that right"), "{}", reported.1);
    unlimited(&world).await;
    world.settles_at(3).await;
    is_no_longer_told(&world).await;
}

/// Waits for the operator's next reconcile, because the status is only as new as the last one.
async fn is_no_longer_told(world: &World) {
    eventually("it is no longer told", async || {
        world.condition(ConditionKind::Degraded).await.is_some_and(|(holds, ..)| !holds)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_right_that_lacks_is_a_condition_that_names_it_until_it_is_given() {
    lacks("configmaps", "create").await;
}

/// Objects that need no plan are written in another way: by server-side apply.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_right_that_lacks_where_something_is_applied_is_told_the_same() {
    lacks("services", "patch").await;
}

/// An operator may have the rights of a release that did not write to pods for this. New certificates then come
/// later, and the status is reported as usual.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_may_not_call_kubelets_says_so_beside_all_else() {
    let world = World::secured().await;
    let _operator = limited(&world, "pods").await;
    world.create(3, json!({"tls": {"mode": "OperatorCA"}})).await;
    world.settles_at(3).await;
    world.api::<Secret>().delete("c-ca", &DeleteParams::default()).await.unwrap();
    eventually("the right that lacks is told beside the rotation", async || {
        let degraded = world.condition(ConditionKind::Degraded).await;
        let progressing = world.condition(ConditionKind::Progressing).await;
        let reported = degraded.is_some_and(|(holds, reason, message)| {
            holds && reason == "Forbidden" && message.contains("cannot patch") && message.contains("\"pods\"")
        });
        reported && progressing.is_some_and(|(holds, ..)| holds)
    })
    .await;
    unlimited(&world).await;
    world.settles_at(3).await;
    is_no_longer_told(&world).await;
}

/// Asks the API server whether an account has this right on Secrets.
async fn may(world: &World, account: &str, verb: &str, name: &str) -> bool {
    let namespace = &world.cluster.id.namespace;
    let review: SubjectAccessReview = from(json!({"metadata": {}, "spec": {
        "user": format!("system:serviceaccount:{namespace}:{account}"),
        "groups": ["system:serviceaccounts", format!("system:serviceaccounts:{namespace}"), "system:authenticated"],
        "resourceAttributes": {"namespace": namespace, "verb": verb, "resource": "secrets", "name": name},
    }}));
    let reviews = Api::<SubjectAccessReview>::all(world.plane.admin());
    reviews.create(&PostParams::default(), &review).await.unwrap().status.unwrap().allowed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_account_that_nodes_run_as_reads_no_secret() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    let pods = world.pods().await;
    let accounts: Vec<_> = pods.iter().map(|pod| pod.spec.as_ref().unwrap().service_account_name.clone()).collect();
    assert_eq!(accounts, vec![Some("c-node".to_owned()); 3]);
    for verb in ["get", "list", "watch", "create", "update", "patch", "delete", "*"] {
        for name in ["c-ca", "c-secret", ""] {
            assert!(!may(&world, "c-node", verb, name).await, "{verb} {name}");
        }
    }
    // Tries it with a token like that of a node's pod, on a Secret that exists.
    let node = world.plane.service_account(world.namespace(), "c-node").await;
    assert!(world.api::<Secret>().get_opt("c-secret").await.unwrap().is_some());
    for refused in [
        Api::<Secret>::namespaced(node.clone(), world.namespace()).get("c-secret").await.map(drop),
        Api::<Secret>::namespaced(node, world.namespace()).list(&Default::default()).await.map(drop),
    ] {
        assert!(matches!(&refused, Err(kube::Error::Api(status)) if status.code == 403), "{refused:?}");
    }

    // If the account gets the right, the response is a different one. So the check above works.
    let role: Role = from(json!({"metadata": {"name": "too-much"},
        "rules": [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]}));
    world.api().create(&PostParams::default(), &role).await.unwrap();
    let binding: RoleBinding = from(json!({
        "metadata": {"name": "too-much"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "too-much"},
        "subjects": [{"kind": "ServiceAccount", "name": "c-node", "namespace": world.namespace()}],
    }));
    world.api().create(&PostParams::default(), &binding).await.unwrap();
    eventually("it is let", async || may(&world, "c-node", "get", "c-ca").await).await;
}
