//! Tests how the objects of a cluster's authorities are created, rotated and repaired.

use dynamo_crd::{DynamoCluster, ReclaimPolicy, names};
use dynamo_operator::authority::{AuthorityError, ClientAuthentication, SIGNER_KEY, SIGNING_KEY, TRUST_KEY};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::stage::{CALLED, NOW_S, Stage};
use crate::support::plane::from;

fn bundle(trust: &ConfigMap) -> String {
    trust.data.as_ref().unwrap()[TRUST_KEY].clone()
}

fn signing(secret: &Secret) -> String {
    String::from_utf8(secret.data.as_ref().unwrap()[SIGNING_KEY].0.clone()).unwrap()
}

#[tokio::test]
async fn an_authority_is_made_once_mended_where_it_was_touched_and_left_alone_otherwise() {
    let stage = Stage::set().await;
    stage.settle(NOW_S).await;
    let secret = stage.secret().await.unwrap();
    let trust = stage.trust().await.unwrap();
    assert!(secret.owner_references().is_empty(), "volumes are kept, and so is what their nodes believe");
    assert_eq!(trust.data.as_ref().unwrap()[SIGNER_KEY], stage.serving.bundle());
    assert!(!bundle(&trust).contains("PRIVATE KEY"), "a key stands where everybody reads");

    let mark = stage.plane.mark();
    stage.settle(NOW_S + 1000).await;
    let writes = stage.plane.writes_since(mark);
    assert!(writes.is_empty(), "a settled cluster was written to:\n{writes}");

    // A user deletes the bundle, and later edits it.
    let maps: Api<ConfigMap> = stage.api();
    maps.delete(&names::trust("shop"), &DeleteParams::default()).await.unwrap();
    stage.settle(NOW_S).await;
    assert_eq!(bundle(&stage.trust().await.unwrap()), bundle(&trust));
    let nonsense = Patch::Merge(json!({ "data": { TRUST_KEY: "nonsense", "theirs": "stays" } }));
    maps.patch(&names::trust("shop"), &PatchParams::default(), &nonsense).await.unwrap();
    stage.settle(NOW_S).await;
    let repaired = stage.trust().await.unwrap();
    assert_eq!((bundle(&repaired), repaired.data.unwrap()["theirs"].as_str()), (bundle(&trust), "stays"));

    // A user deletes the keys. They can't be restored, so another authority follows.
    let secrets: Api<Secret> = stage.api();
    let sealed: Secret = secrets.get(&names::context_key("shop")).await.unwrap();
    secrets.delete(&names::authority("shop"), &DeleteParams::default()).await.unwrap();
    stage.settle(NOW_S).await;
    assert_ne!(signing(&stage.secret().await.unwrap()), signing(&secret));
    assert_ne!(bundle(&stage.trust().await.unwrap()), bundle(&trust));

    // The key that seals contexts never changes, whichever copy was lost.
    for name in [names::context_key("shop"), names::authority("shop")] {
        secrets.delete(&name, &DeleteParams::default()).await.unwrap();
        stage.settle(NOW_S).await;
        assert_eq!(secrets.get(&names::context_key("shop")).await.unwrap().data, sealed.data);
    }
}

#[tokio::test]
async fn what_nodes_believe_goes_with_the_volumes_and_stays_with_them() {
    let mut stage = Stage::set().await;
    stage.settle(NOW_S).await;
    let before = stage.secret().await.unwrap();
    let all = || [names::authority("shop"), names::context_key("shop"), names::trust("shop")];
    stage.cluster.spec.storage.reclaim.on_delete = ReclaimPolicy::Delete;
    stage.settle(NOW_S).await;
    for (kind, owners) in stage.owners(all()).await {
        assert_eq!(owners, [stage.cluster.uid().unwrap()], "{kind}");
    }
    stage.cluster.spec.storage.reclaim.on_delete = ReclaimPolicy::Retain;
    stage.settle(NOW_S).await;
    for (kind, owners) in stage.owners(all()).await {
        assert!(owners.is_empty(), "{kind}");
    }
    // The next resource of this name continues with them.
    stage.cluster.metadata.uid = Some("another".to_owned());
    stage.settle(NOW_S).await;
    assert_eq!(stage.secret().await.unwrap().data, before.data);
    goes_on_with_whichever_objects_are_left(stage).await;
}

/// Deletes the resource with each subset of the objects that outlive it, and creates it again.
async fn goes_on_with_whichever_objects_are_left(mut stage: Stage) {
    let clusters = stage.api::<DynamoCluster>();
    let secrets = stage.api::<Secret>();
    let kept = [names::authority("shop"), names::context_key("shop"), names::generated_keys("shop")];
    let mut former = Vec::new();
    for deleted in 0..16 {
        let is_deleted = |at: usize| deleted & (1 << at) != 0;
        clusters.delete("shop", &DeleteParams::default()).await.unwrap();
        // No garbage collector runs here.
        let issued = ListParams::default().labels("dynamo-k8s.io/issued");
        secrets.delete_collection(&DeleteParams::default(), &issued).await.unwrap();
        for (_, name) in kept.iter().enumerate().filter(|(at, _)| is_deleted(*at)) {
            secrets.delete(name, &DeleteParams::default()).await.unwrap();
        }
        if is_deleted(3) {
            stage.api::<ConfigMap>().delete(&names::trust("shop"), &DeleteParams::default()).await.unwrap();
        }
        let resource = from(json!({"metadata": {"name": "shop"}, "spec": {"dynamodb": {}}}));
        stage.cluster = clusters.create(&PostParams::default(), &resource).await.unwrap();
        stage.settle(NOW_S).await;
        let authorities = stage.authority.ensure(&stage.cluster).await.unwrap();
        stage.authority.ensure_client_secrets(&stage.cluster, CALLED, &authorities, NOW_S).await.unwrap();

        let given = secrets.get("shop-admin-key").await.unwrap().data.unwrap();
        assert!(given.contains_key("ca.crt") && given.contains_key("dynamodb-secret-access-key"), "{deleted:04b}");
        let mut present = Vec::new();
        for (at, name) in kept.iter().enumerate() {
            present.push(secrets.get(name).await.unwrap().data);
            assert!(is_deleted(at) || former.get(at).is_none_or(|was| *was == present[at]), "{deleted:04b}: {name}");
        }
        former = present;
    }
}

#[tokio::test]
async fn who_saw_an_old_authority_writes_nothing_and_what_is_somebody_else_s_stays() {
    let stage = Stage::set().await;
    let early = stage.authority.ensure(&stage.cluster).await.unwrap();
    stage.settle(NOW_S).await;
    let secret = stage.secret().await.unwrap();
    let trust = stage.trust().await.unwrap();
    // An operator slept since before there was an authority.
    let step = dynamo_operator_planner::certificates::Step::Make;
    let late = stage.authority.step(&stage.cluster, &early, &step, NOW_S).await;
    assert!(matches!(late, Err(AuthorityError::Api { .. })), "{late:?}");
    assert_eq!(stage.secret().await.unwrap().data, secret.data);

    let authorities = stage.authority.ensure(&stage.cluster).await.unwrap();
    let Ok(ClientAuthentication::Tls(first)) =
        stage.authority.credentials(&stage.cluster, Some(CALLED), &authorities, NOW_S).await
    else {
        panic!()
    };
    let Ok(ClientAuthentication::Tls(same)) =
        stage.authority.credentials(&stage.cluster, Some(CALLED), &authorities, NOW_S + 3600).await
    else {
        panic!()
    };
    let Ok(ClientAuthentication::Tls(later)) =
        stage.authority.credentials(&stage.cluster, Some(CALLED), &authorities, NOW_S + 50_000).await
    else {
        panic!()
    };
    assert_eq!((first.certificate == same.certificate, first.certificate == later.certificate), (true, false));
    assert!(bundle(&trust).contains(first.trust.trim()));
    assert!(!format!("{first:?}").contains("PRIVATE"));

    let maps: Api<ConfigMap> = stage.api();
    maps.delete(&names::trust("shop"), &DeleteParams::default()).await.unwrap();
    let foreign: ConfigMap = from(json!({ "metadata": { "name": names::trust("shop") }, "data": { "a": "b" } }));
    maps.create(&PostParams::default(), &foreign).await.unwrap();
    match stage.authority.ensure(&stage.cluster).await {
        Err(AuthorityError::NotOurs { kind: "ConfigMap", name }) => assert_eq!(name, names::trust("shop")),
        other => panic!("{other:?}"),
    }
    assert_eq!(stage.trust().await.unwrap().data.unwrap()["a"], "b");
}
