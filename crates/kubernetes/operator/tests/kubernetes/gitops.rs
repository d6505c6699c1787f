//! Tests what tools do that apply manifests, wait for them, and prune them.

use std::{fs, path::Path, process::Command};

use dynamo_crd::{DynamoAccessKey, DynamoBackup, DynamoBackupSchedule, DynamoCluster, DynamoTable};
use dynamo_test_apiserver::ADMIN;
use dynamo_test_support::tools;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret};
use kube::{
    ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::{
    backups::s3,
    objects::Object,
    support::{
        World, eventually,
        plane::{from, resource},
    },
};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../charts/dynamo-cluster");
/// For a helm that should succeed, and for one that should still be waiting when its time is up.
const LONG: &str = "--timeout=600s";
const SHORT: &str = "--timeout=5s";
const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";

impl World {
    /// Installs or upgrades a release, and waits for it. The error is what helm printed.
    async fn helm(&self, release: &str, chart: &Path, more: &[&str]) -> Result<(), String> {
        let replica = tempfile::tempdir().unwrap();
        let mut helm = Command::new(tools::kubernetes("helm"));
        helm.args(["upgrade", "--install", "--wait", "--namespace", self.namespace(), release]).arg(chart).args(more);
        helm.env("KUBECONFIG", self.plane.kubeconfig(ADMIN, Some("system:masters"))).env("HOME", replica.path());
        helm.env_remove("XDG_CACHE_HOME");
        let output = spawn_blocking(move || helm.output().unwrap()).await.unwrap();
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    }

    /// The same for the chart of a cluster.
    async fn helm_cluster(&self, more: &[&str]) -> Result<(), String> {
        let zones = r#"--set-json=zones=[{"name": "a"}, {"name": "b"}, {"name": "c"}]"#;
        let plaintext = "--set=tls.mode=Plaintext,clients.anonymous=true";
        let values = [zones, plaintext, "--set=storage.size=1Gi,storage.storageClassName=static"];
        self.helm("c", Path::new(CHART), &[&values, more].concat()).await
    }

    /// The objects that an Application `c` would prune, if Argo CD tracks by label.
    async fn prunable<K: Object>(&self) -> Vec<String> {
        let tracked =
            self.api::<K>().list(&ListParams::default().labels("app.kubernetes.io/instance=c")).await.unwrap();
        let is_protected = |object: &K| {
            let options = object.annotations().get(SYNC_OPTIONS);
            !object.owner_references().is_empty()
                || options.is_some_and(|options| options == "Prune=false,Delete=false")
        };
        tracked.iter().filter(|object| !is_protected(object)).map(ResourceExt::name_any).collect()
    }

    /// Applies the cluster's manifest on the server, with this number of nodes or without any.
    async fn apply(&self, replicas: Option<u32>) {
        let spec = json!(resource("c", 3, &json!({})).spec);
        let mut spec =
            json!({"zones": spec["zones"], "tls": spec["tls"], "clients": spec["clients"], "storage": spec["storage"]});
        if let Some(replicas) = replicas {
            spec["replicas"] = json!(replicas);
        }
        let manifest = json!({"apiVersion": "dynamo-k8s.io/v1alpha1", "kind": "DynamoCluster",
            "metadata": {"name": "c"}, "spec": spec});
        self.api::<DynamoCluster>().patch("c", &PatchParams::apply("git"), &Patch::Apply(manifest)).await.unwrap();
    }
}

#[tokio::test]
async fn a_cluster_keeps_its_size_when_its_manifest_loses_replicas() {
    let world = World::start().await;
    let _operator = world.operator().await;
    // An autoscaler reads the size like this.
    let has_size = async |size: i32| {
        eventually(&format!("the spec has {size} nodes"), async || {
            let scale = world.api::<DynamoCluster>().get_scale("c").await;
            scale.is_ok_and(|scale| scale.spec.unwrap().replicas == Some(size))
        })
        .await;
        world.settles_at(size as usize).await;
    };
    world.apply(None).await;
    has_size(3).await;
    // This fails if the operator owns the key.
    world.apply(Some(5)).await;
    has_size(5).await;

    world.apply(None).await;
    has_size(5).await;
    world.edit(json!({"replicas": null})).await;
    has_size(5).await;
    world.discard::<DynamoCluster>("c").await;
    eventually("the pods are gone", async || world.pods().await.is_empty()).await;
    world.apply(None).await;
    has_size(5).await;
    assert_eq!(world.cluster.changes(), 1, "only the join");
}

#[tokio::test]
async fn a_manifest_with_fewer_replicas_does_not_overfill_the_volumes() {
    let world = World::start().await;
    let _operator = world.operator().await;
    *world.cluster.disk.lock().unwrap() = (600 << 20, 400 << 20);
    world.apply(Some(5)).await;
    world.settles_at(5).await;
    world.apply(Some(3)).await;
    let advice = world.reports::<DynamoCluster>("c", "Degraded", "DataWouldNotFit").await;
    assert!(advice.contains("c-a-0") && advice.contains("take the edit back"), "{advice}");
}

#[tokio::test]
async fn argo_cd_is_told_to_keep_all_that_outlives_the_resource() {
    let world = World::secured().await;
    let operator = world.operator().await;
    world.create(3, json!({"tls": {"mode": "OperatorCA"}, "dynamodb": {}})).await;
    world.settles_at(3).await;
    let prunable = async || {
        let claims = world.prunable::<PersistentVolumeClaim>().await;
        [claims, world.prunable::<ConfigMap>().await, world.prunable::<Secret>().await].concat()
    };
    assert_eq!(prunable().await, [""; 0]);

    // The objects of a cluster of 0.5.0 lack the annotation.
    drop(operator);
    let without = json!({"metadata": {"annotations": {SYNC_OPTIONS: null}}});
    world.change::<PersistentVolumeClaim>("data-c-a-0", without.clone()).await;
    world.change::<ConfigMap>("c-founders", without.clone()).await;
    world.change::<Secret>("c-ca", without).await;
    assert_eq!(prunable().await, ["data-c-a-0", "c-founders", "c-ca"]);
    let _operator = world.operator().await;
    eventually("all are protected", async || prunable().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn helm_waits_for_an_install_and_an_upgrade_and_fails_with_a_bad_image() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let images =
        async || Vec::from_iter(world.pods().await.into_iter().map(|pod| pod.spec?.containers[0].image.clone()));
    world.helm_cluster(&[LONG, "--set=image=example.com/one"]).await.unwrap();
    assert_eq!(world.resource().await.status.unwrap().ready_replicas, 3);

    assert!(world.helm_cluster(&[SHORT, "--set=image=example.com/bad"]).await.unwrap_err().contains("not ready"));
    world.reports::<DynamoCluster>("c", "Stalled", "UpdatedNotReady").await;
    world.helm_cluster(&[LONG, "--set=image=example.com/two"]).await.unwrap();
    assert_eq!(images().await, vec![Some("example.com/two".to_owned()); 3]);

    world.helm_cluster(&[LONG, "--set=image=example.com/two,maintenance.hibernate=true"]).await.unwrap();
    assert_eq!(images().await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn helm_fails_without_a_storage_class() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let error = world.helm_cluster(&[SHORT, "--set=storage.storageClassName=missing"]).await.unwrap_err();
    assert!(error.contains("not ready"), "{error}");
    world.reports::<DynamoCluster>("c", "Stalled", "StorageClassMissing").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_resource_counts_as_ready_without_an_operator_or_without_its_cluster() {
    let world = World::start().await;
    let chart = tempfile::tempdir().unwrap();
    fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: all, version: 1.0.0}").unwrap();
    fs::create_dir(chart.path().join("templates")).unwrap();
    let table = json!({"cluster": "none", "attributeDefinitions": [{"attributeName": "id", "attributeType": "S"}],
        "keySchema": [{"attributeName": "id", "keyType": "HASH"}]});
    let all: [(&str, Value); 5] = [
        ("DynamoCluster", json!({"maintenance": {"planOnly": true}})),
        ("DynamoTable", table),
        ("DynamoAccessKey", json!({"cluster": "none"})),
        ("DynamoBackup", json!({"cluster": "none", "destination": s3("c")})),
        ("DynamoBackupSchedule", json!({"cluster": "none", "schedule": "@yearly", "destination": s3("c")})),
    ];
    for (kind, spec) in &all {
        let manifest =
            json!({"apiVersion": "dynamo-k8s.io/v1alpha1", "kind": kind, "metadata": {"name": "one"}, "spec": spec});
        fs::write(chart.path().join(format!("templates/{kind}.yaml")), serde_yaml::to_string(&manifest).unwrap())
            .unwrap();
    }
    let waits_for_all = async || {
        let error = world.helm("all", chart.path(), &[SHORT]).await.unwrap_err();
        for (kind, _) in &all {
            assert!(error.contains(&format!("{kind}/{}/one not ready", world.namespace())), "{error}");
        }
    };
    waits_for_all().await;
    let _operator = world.operator().await;
    world.reports::<DynamoTable>("one", "Stalled", "ClusterNotFound").await;
    world.reports::<DynamoAccessKey>("one", "Stalled", "ClusterNotFound").await;
    world.reports::<DynamoBackup>("one", "Stalled", "ClusterNotFound").await;
    world.reports::<DynamoBackupSchedule>("one", "Stalled", "ClusterNotFound").await;
    waits_for_all().await;

    world.change::<DynamoBackupSchedule>("one", json!({"spec": {"pause": true}})).await;
    eventually("a paused schedule is as its spec says", async || {
        let status = world.api::<DynamoBackupSchedule>().get("one").await.unwrap().status.unwrap();
        let holding = status.conditions.iter().filter(|condition| condition.status == "True");
        Vec::from_iter(holding.map(|condition| condition.type_.as_str())) == ["Ready"]
    })
    .await;
}

#[tokio::test]
async fn a_backup_that_failed_under_an_earlier_release_is_stalled() {
    let world = World::start().await;
    world.add::<DynamoBackup>("old", json!({"cluster": "c", "destination": s3("c")})).await;
    let complete = json!({"type": "Complete", "status": "False", "reason": "JobFailed", "message": "no room",
        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let mut stored = world.api::<DynamoBackup>().get("old").await.unwrap();
    stored.status = Some(from(json!({"phase": "Failed", "conditions": [complete]})));
    world.api().replace_status("old", &PostParams::default(), &stored).await.unwrap();
    let _operator = world.operator().await;
    assert_eq!(world.reports::<DynamoBackup>("old", "Stalled", "JobFailed").await, "no room");
}
