//! Tests clusters that an API server has stored with the open defaults of release 0.5, after the definition's upgrade.

use dynamo_crd::{
    ClientAuth, DynamoCluster,
    rules::{ANONYMOUS_IS_ASKED_FOR, ANONYMOUS_STAYS_INSIDE, CLOSING_IS_ASKED_FOR, Check},
};
use dynamo_test_apiserver::{ControlPlane, Controllers};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::{
    server::{self, apply, message_of},
    stored::{merge, upgrade_definition, without_rules},
};

/// A definition that fills in `clientAuth: None`.
fn with_the_former_default() -> CustomResourceDefinition {
    let text = json!(without_rules()).to_string();
    let text = text.replace(r#""clientAuth":"Certificate""#, r#""clientAuth":"None""#);
    serde_json::from_str(&text.replace(r#""default":"Certificate""#, r#""default":"None""#)).unwrap()
}

#[track_caller]
fn is_refused(response: Result<DynamoCluster, String>, check: Check) {
    let outcome = response.expect_err(check.name);
    assert!(outcome.contains(check.message), "{outcome}");
}

#[tokio::test]
async fn a_stored_cluster_takes_edits_and_is_closed_only_on_request() {
    let plane = ControlPlane::start(Controllers::None).await;
    let clusters = server::install(&plane.admin(), &with_the_former_default()).await;
    let manifests = [
        ("bare", json!({})),
        ("listed", json!({"tls": {"clients": [{"name": "web"}]}})),
        ("plain", json!({"tls": {"mode": "Plaintext"}})),
        ("outside", json!({"clients": {"serviceType": "LoadBalancer"}})),
    ];
    for (name, spec) in &manifests {
        assert_eq!(apply(&clusters, name, spec).await.unwrap().spec.tls.client_auth, ClientAuth::None);
    }
    upgrade_definition(&plane, &clusters).await;

    // A GitOps tool applies the old manifests again, with an edit.
    for (name, mut spec) in manifests {
        spec["replicas"] = json!(4);
        assert_eq!(apply(&clusters, name, &spec).await.expect(name).spec.tls.client_auth, ClientAuth::None, "{name}");
        clusters
            .patch_scale(name, &PatchParams::default(), &Patch::Merge(json!({"spec": {"replicas": 5}})))
            .await
            .unwrap();
    }
    let mut replacement = clusters.get("bare").await.unwrap();
    replacement.spec = serde_json::from_value(json!({})).unwrap();
    let replaced = clusters.replace("bare", &PostParams::default(), &replacement).await;
    is_refused(replaced.map_err(|error| message_of(&error)), CLOSING_IS_ASKED_FOR);

    let edit = async |name: &str, spec: Value| merge(&clusters, name, &json!({"spec": spec})).await;
    is_refused(edit("bare", json!({"clients": {"serviceType": "NodePort"}})).await, ANONYMOUS_STAYS_INSIDE);
    let close = json!({"clients": {"anonymous": false}, "tls": {"clientAuth": "Certificate"}});
    is_refused(edit("bare", json!({"clients": {"anonymous": false}})).await, ANONYMOUS_IS_ASKED_FOR);
    is_refused(edit("plain", close.clone()).await, ANONYMOUS_IS_ASKED_FOR);
    edit("bare", close).await.unwrap();
    for name in ["plain", "outside"] {
        edit(name, json!({"clients": {"anonymous": true}})).await.expect(name);
        is_refused(edit(name, json!({"clients": {"anonymous": null}})).await, ANONYMOUS_IS_ASKED_FOR);
    }
}
