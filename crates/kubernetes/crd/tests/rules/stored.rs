//! Tests objects that are already stored, against a real API server with the current definition.

use std::{fs, path::PathBuf};

use dynamo_crd::{
    DynamoAccessKey, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoTable, DynamoTrigger, backup_definitions,
    declared_definitions, definition, definition_yaml_value, names, rules,
};
use dynamo_test_apiserver::{ControlPlane, Controllers};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::server::{self, apply, message_of};

/// The objects that older versions stored.
fn stored() -> Vec<Value> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/stored");
    let texts = fs::read_dir(folder).unwrap().map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
    let objects = |text: String| Vec::from_iter(text.split("\n---\n").map(|one| serde_yaml::from_str(one).unwrap()));
    texts.flat_map(objects).collect()
}

/// Whether `now` has each key of `old`, with the same value.
fn has_all(now: &Value, old: &Value) -> bool {
    match (now, old) {
        (_, Value::Object(old)) => old.iter().all(|(key, old)| has_all(&now[key], old)),
        (Value::Array(now), Value::Array(old)) => {
            now.len() == old.len() && now.iter().zip(old).all(|(now, old)| has_all(now, old))
        }
        _ => now == old,
    }
}

/// Stores an object as it is written. Our types would drop a key that they no longer know, and hide the loss.
async fn is_kept_whole(client: Client, name: &str, old: &Value) {
    let kind = GroupVersionKind::gvk(dynamo_crd::GROUP, dynamo_crd::VERSION, old["kind"].as_str().unwrap());
    let api = Api::<DynamicObject>::default_namespaced_with(client, &ApiResource::from_gvk(&kind));
    server::until("the kind is served", async || api.list(&Default::default()).await.is_ok()).await;
    let mut old = old.clone();
    old["metadata"]["name"] = json!(name);
    api.patch(name, &server::person(), &Patch::Apply(&old)).await.expect("the spec is taken");
    let status = Patch::Merge(json!({ "status": old["status"] }));
    let now = json!(api.patch_status(name, &PatchParams::default(), &status).await.expect("the status is taken"));
    assert!(has_all(&now, &old), "{old:#} has become {now:#}");
    match kind.kind.as_str() {
        "DynamoBackup" => drop(serde_json::from_value::<DynamoBackup>(now).unwrap()),
        "DynamoBackupSchedule" => drop(serde_json::from_value::<DynamoBackupSchedule>(now).unwrap()),
        "DynamoTable" => drop(serde_json::from_value::<DynamoTable>(now).unwrap()),
        "DynamoAccessKey" => drop(serde_json::from_value::<DynamoAccessKey>(now).unwrap()),
        "DynamoTrigger" => drop(serde_json::from_value::<DynamoTrigger>(now).unwrap()),
        _ => drop(serde_json::from_value::<DynamoCluster>(now).unwrap()),
    }
}

pub async fn merge(clusters: &Api<DynamoCluster>, name: &str, change: &Value) -> Result<DynamoCluster, String> {
    let patched = clusters.patch(name, &PatchParams::default(), &Patch::Merge(change)).await;
    patched.map_err(|error| message_of(&error))
}

#[tokio::test]
async fn what_older_versions_stored_is_kept_whole_and_takes_edits() {
    let plane = ControlPlane::start(Controllers::None).await;
    // The present rules refuse the open defaults of release 0.5 in a new resource.
    let clusters = server::install(&plane.admin(), &without_rules()).await;
    for other in backup_definitions().into_iter().chain(declared_definitions()) {
        server::install(&plane.admin(), &serde_json::from_value(other).unwrap()).await;
    }
    let all = stored();
    assert!(all.len() >= 4, "{all:?}");
    let mut stored_clusters = Vec::new();
    for (number, mut old) in all.into_iter().enumerate() {
        old["metadata"]["namespace"] = json!(plane.namespace());
        is_kept_whole(plane.admin(), &format!("written-{number}"), &old).await;
        if old["kind"] == "DynamoCluster" {
            let mut old: DynamoCluster = serde_json::from_value(old).unwrap();
            let name = format!("old-{number}");
            old.metadata.name = Some(name.clone());
            clusters.create(&PostParams::default(), &old).await.expect("the spec is taken");
            stored_clusters.push((name, old));
        }
    }
    upgrade_definition(&plane, &clusters).await;
    for (name, old) in stored_clusters {
        let mut status = json!({ "status": old.status });
        // A stored status does not have the default of a new resource.
        status["status"]["observedGeneration"] =
            json!(old.status.as_ref().and_then(|cluster| cluster.observed_generation));
        clusters
            .patch_status(&name, &PatchParams::default(), &Patch::Merge(&status))
            .await
            .expect("the status is taken");
        let now = clusters.get(&name).await.unwrap();
        assert_eq!((&now.spec, &now.status), (&old.spec, &old.status));

        // Read and written back as our types have it, nothing is lost.
        let back = clusters.replace(&name, &PostParams::default(), &now).await.unwrap();
        assert_eq!(back.metadata.resource_version, now.metadata.resource_version);

        for change in [
            json!({ "replicas": 7 }),
            json!({ "storage": { "size": "30Gi" } }),
            json!({ "version": "0.5.0" }),
            json!({ "maintenance": { "restartRequestedAt": "2026-02-01T12:00:00Z" } }),
            json!({
                "clients": { "anonymous": false }, "tls": { "clientAuth": "Certificate", "tokensSecretName": null },
            }),
        ] {
            let edited = merge(&clusters, &name, &json!({ "spec": change })).await;
            edited.unwrap_or_else(|outcome| panic!("{change}: {outcome}"));
        }
        let refused = merge(&clusters, &name, &json!({ "spec": { "partitions": 512 } })).await.unwrap_err();
        assert!(refused.contains(rules::PARTITIONS_ARE_FIXED.message), "{refused}");
    }
}

/// The definition as a version would have had it that knew no rules.
pub fn without_rules() -> CustomResourceDefinition {
    fn strip(value: &mut Value) {
        match value {
            Value::Object(map) => {
                map.remove("x-kubernetes-validations");
                map.values_mut().for_each(strip);
            }
            Value::Array(values) => values.iter_mut().for_each(strip),
            _ => {}
        }
    }
    let mut document = definition_yaml_value();
    strip(&mut document);
    serde_json::from_value(document).unwrap()
}

/// Installs the present definition over another one, and waits until its rules count.
pub async fn upgrade_definition(plane: &ControlPlane, clusters: &Api<DynamoCluster>) {
    let definitions = Api::<CustomResourceDefinition>::all(plane.admin());
    let update = PatchParams::apply("helm").force();
    let name = definition().metadata.name.unwrap();
    definitions.patch(&name, &update, &Patch::Apply(definition())).await.unwrap();
    // Another name each time: what was taken before the rules counted is not held against them.
    let names = std::cell::Cell::new(0);
    let refused = async || {
        names.set(names.get() + 1);
        apply(clusters, &format!("other-{}", names.get()), &json!({ "partitions": 3 })).await.is_err()
    };
    server::until("the rules count", refused).await;
}

#[tokio::test]
async fn what_a_new_rule_refuses_is_still_told_of_and_can_be_mended() {
    let plane = ControlPlane::start(Controllers::None).await;
    let clusters = server::install(&plane.admin(), &without_rules()).await;
    let wrong = json!({ "image": "dynamo-node:1", "version": "0.1.0" });
    apply(&clusters, "shop", &wrong).await.unwrap();

    upgrade_definition(&plane, &clusters).await;

    // The operator goes on telling, and a person is told what to do until it is done.
    let status = json!({
        "apiVersion": "dynamo-k8s.io/v1alpha1", "kind": "DynamoCluster", "status": { "summary": "waits for a person" },
    });
    let told_so =
        clusters.patch_status("shop", &PatchParams::apply(names::FIELD_MANAGER), &Patch::Apply(&status)).await;
    assert_eq!(told_so.expect("a status is taken").status.unwrap().summary, "waits for a person");
    let outcome = merge(&clusters, "shop", &json!({ "spec": { "replicas": 4 } })).await.unwrap_err();
    assert!(outcome.contains(rules::IMAGE_OR_VERSION.message), "{outcome}");
    let corrected = merge(&clusters, "shop", &json!({ "spec": { "replicas": 4, "version": null } })).await.unwrap();
    assert_eq!((corrected.spec.replicas, corrected.spec.version), (Some(4), None));
}
