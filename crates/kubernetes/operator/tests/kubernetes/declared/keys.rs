use dynamo_crd::DynamoAccessKey;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::Engine;
use crate::support::{World, eventually, plane::from};

impl World {
    async fn variable(&self, name: &str) -> Option<String> {
        let data = self.api::<Secret>().get_opt("web").await.unwrap()?.data?.remove(name)?;
        Some(String::from_utf8(data.0).unwrap())
    }

    async fn key_id(&self) -> Option<String> {
        self.variable("AWS_ACCESS_KEY_ID").await
    }

    async fn key_is(&self, kind: &str, reason: &str) -> String {
        self.reports::<DynamoAccessKey>("web", kind, reason).await
    }

    async fn run_old_pod(&self) {
        let container = json!({"name": "web", "image": "web", "envFrom": [{"secretRef": {"name": "web"}}]});
        self.add::<Pod>("old", json!({"containers": [container]})).await;
        let state = json!({"running": {"startedAt": "2026-01-01T00:00:00Z"}});
        let status = json!({"containerStatuses": [{"name": "web", "image": "web", "state": state}]});
        let patch = Patch::Merge(json!({"status": status}));
        self.api::<Pod>().patch_status("old", &PatchParams::default(), &patch).await.unwrap();
    }
}

#[tokio::test]
async fn a_key_reaches_the_nodes_before_applications_and_stays_while_they_may_use_it() {
    let world = World::secured().await;
    let operator = world.operator().await;
    let engine = Engine::start(&world).await;
    let spec = json!({
        "cluster": "c", "read": ["Users"], "readUnits": 50, "overlapSeconds": 0,
        "exportTo": ["s3://lake/shop"], "importFrom": ["s3://lake/shop/", "s3://incoming"],
    });
    world.add::<DynamoAccessKey>("web", spec).await;
    world.key_is("Ready", "ClusterNotFound").await;
    world.create(3, json!({"dynamodb": {}, "tls": {}})).await;
    world.key_is("Ready", "Loading").await;
    assert_eq!(world.key_id().await, None);
    let first = engine.loads(&world, 1).await.pop();
    world.key_is("Ready", "Active").await;
    assert_eq!(world.key_id().await, first);
    assert!(
        world
            .variable("AWS_ENDPOINT_URL_DYNAMODB")
            .await
            .unwrap()
            .starts_with(&format!("https://c.{}.svc", world.namespace()))
    );
    assert_eq!(world.variable("AWS_CA_BUNDLE").await.unwrap(), "/etc/dynamo/ca.crt");
    assert!(world.variable("SSL_CERT_DIR").await.unwrap().starts_with("/etc/dynamo:/etc/ssl/certs"));
    assert!(world.variable("ca.crt").await.unwrap().contains("BEGIN CERTIFICATE"));

    // Either Secret is enough to restore the other one.
    for lost in ["web", "c-generated-keys"] {
        world.discard::<Secret>(lost).await;
        eventually("the key is in both Secrets again", async || {
            let mounted =
                world.api::<Secret>().get_opt("c-generated-keys").await.unwrap().and_then(|secret| secret.data);
            mounted.unwrap_or_default().len() == 2 && world.key_id().await == first
        })
        .await;
    }

    world.run_old_pod().await;
    world.change::<DynamoAccessKey>("web", json!({"spec": {"rotationRequestedAt": "2026-01-02T00:00:00Z"}})).await;
    world.key_is("Rotated", "Loading").await;
    drop(operator);
    let _successor = world.operator().await;
    assert_eq!(world.key_id().await, first);
    let both = engine.loads(&world, 2).await;
    assert!(world.key_is("Rotated", "OldKeyInUse").await.ends_with("restart old"));
    let second = world.key_id().await.unwrap();
    assert!(both.contains(&second) && Some(&second) != first.as_ref());
    assert_eq!(engine.loads(&world, 2).await, both);
    world.discard::<Pod>("old").await;
    world.key_is("Rotated", "Done").await;
    assert_eq!(engine.loads(&world, 1).await, [second]);

    let other: Secret = from(json!({"metadata": {"name": "other"}, "stringData": {"password": "kept"}}));
    let other = world.api().create(&PostParams::default(), &other).await.unwrap();
    world.add::<DynamoAccessKey>("other", json!({"cluster": "c"})).await;
    world.reports::<DynamoAccessKey>("other", "Ready", "NameIsTaken").await;
    assert_eq!(world.api::<Secret>().get("other").await.unwrap(), other);

    world.discard::<DynamoAccessKey>("web").await;
    engine.loads(&world, 0).await;
    eventually("its Secret is gone", async || world.key_id().await.is_none()).await;
}

#[tokio::test]
async fn a_key_that_is_restored_without_owners_stays_valid() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    let spec = json!({"cluster": "c", "read": ["Users"]});
    world.create(3, json!({"dynamodb": {}})).await;
    world.add::<DynamoAccessKey>("web", spec.clone()).await;
    let ids = engine.loads(&world, 1).await;
    world.key_is("Ready", "Active").await;
    let saved = world.api::<Secret>().get("web").await.unwrap();
    world.discard::<DynamoAccessKey>("web").await;
    engine.loads(&world, 0).await;
    eventually("its Secret is gone", async || world.key_id().await.is_none()).await;

    let copy: Secret = from(json!({"metadata": {"name": "web", "labels": saved.labels()}, "data": saved.data}));
    world.api().create(&PostParams::default(), &copy).await.unwrap();
    let key = world.add::<DynamoAccessKey>("web", spec).await;
    assert_eq!(engine.loads(&world, 1).await, ids);
    world.key_is("Ready", "Active").await;
    let adopted = world.api::<Secret>().get("web").await.unwrap();
    assert_eq!((adopted.owner_references()[0].uid.clone(), adopted.data), (key.uid().unwrap(), saved.data));
}
