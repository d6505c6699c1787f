//! Tests single backups: their Jobs, their credentials, and their status.

use dynamo_crd::{DynamoBackup, DynamoCluster, names};
use dynamo_operator::authority::uri;
use dynamo_wire::v1::PossibleLoss;
use k8s_openapi::{
    api::{batch::v1::Job, core::v1::Namespace, events::v1::Event},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::Api;

use super::*;

impl World {
    /// The files that the Job of this backup gets.
    async fn credentials(&self, backup: &str) -> Value {
        let name = format!("{backup}-backup-credentials");
        eventually("the Job has credentials", async || self.has::<Secret>(&name).await).await;
        let data = self.api::<Secret>().get(&name).await.unwrap().data.unwrap();
        data.into_iter().map(|(key, bytes)| (key, String::from_utf8(bytes.0).unwrap())).collect()
    }

    async fn backup_reports(&self, name: &str, reason: &str) -> String {
        self.reports::<DynamoBackup>(name, "Complete", reason).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_says_what_it_waits_for_and_runs_with_credentials_of_its_own() {
    let world = World::secured().await;
    let restricted =
        Patch::Merge(json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}));
    Api::<Namespace>::all(world.plane.admin())
        .patch(world.namespace(), &PatchParams::default(), &restricted)
        .await
        .unwrap();
    let _operator = world.operator().await;
    let spec = json!({"cluster": "c", "destination": s3("c"), "retention": {"keepLast": 2}});
    world.add::<DynamoBackup>("first", spec.clone()).await;
    world.backup_reports("first", "ClusterNotFound").await;
    world.create(3, json!({"tls": {"mode": "OperatorCA"}})).await;
    assert!(world.backup_reports("first", "SecretNotFound").await.contains("Secret keys"));
    world.add_keys().await;

    let pod = world.job_pod("first").await;
    assert!(has_argument(&pod, "--keep-last=2") && !has_argument(&pod, "--new-cluster"));
    assert_eq!(pod.spec.as_ref().unwrap().automount_service_account_token, Some(false));
    let nodes = world.api::<Pod>().list(&ListParams::default().labels(&names::selector_text("c"))).await.unwrap();
    assert_eq!((nodes.items.len(), world.pods().await.len()), (3, 3), "the Job's pod counts as a node");
    let files = world.credentials("first").await;
    let (_, certificate) = x509_parser::pem::parse_x509_pem(files["tls.crt"].as_str().unwrap().as_bytes()).unwrap();
    let called = world.resource().await.status.unwrap().cluster_name.unwrap();
    assert!(String::from_utf8_lossy(&certificate.contents).contains(&uri(&called, "backup", "first-backup")));

    world.add::<DynamoBackup>("second", spec).await;
    world.backup_reports("second", "Queued").await;
    world.set_state(&pod, "Pending", json!({"waiting": {"reason": "ErrImagePull", "message": "no such image"}})).await;
    assert!(world.backup_reports("first", "PodNotStarted").await.contains("no such image"));
    world.succeed(&pod).await;
    assert!(world.backup_reports("first", "Completed").await.contains("keys: 60000"));
    assert!(!world.has::<Secret>("first-backup-credentials").await);
    world.fail(&world.job_pod("second").await, "the bucket is full").await;
    assert!(world.backup_reports("second", "JobFailed").await.contains("the bucket is full"));

    assert!(
        !json!(pod.spec).to_string().contains("--s3-addressing") && !json!(pod.spec).to_string().contains("--s3-kms")
    );
    takes_the_user_s_settings(&world).await;
    takes_the_user_s_credentials_and_never_the_nodes(&world, files).await;
    world.discard::<DynamoCluster>("c").await;
    world.backup_reports("token", "ClusterDeleted").await;
    assert!(!world.has::<Job>("token-backup").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_possible_loss_shows_and_holds_up_backups_until_the_spec_accepts_it_by_its_name() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({"maintenance": {"acceptLoss": "loss-earlier"}})).await;
    world.settles_at(3).await;
    eventually("the founding is recorded", async || world.config_map("c-founded").await.is_some()).await;
    let id = "loss-1".to_owned();
    let summary = "two disks were lost".to_owned();
    *world.cluster.loss.lock().unwrap() =
        Some(PossibleLoss { id, summary, partitions: vec![3], ..PossibleLoss::default() });
    world.edit(json!({"maintenance": {"acceptLoss": "loss-another"}})).await;
    let message = world.reports::<DynamoCluster>("c", "Degraded", "PossibleLoss").await;
    assert!(
        message.contains("two disks were lost") && message.contains("kubectl dynamo accept-loss loss-1"),
        "{message}"
    );
    world.reports::<DynamoCluster>("c", "DataSafe", "PossibleLoss").await;
    world.add_keys().await;
    world.add::<DynamoBackup>("first", json!({"cluster": "c", "destination": s3("c")})).await;
    world.backup_reports("first", "PossibleLoss").await;
    assert!(!world.has::<Job>("first-backup").await);

    world.edit(json!({"maintenance": {"acceptLoss": "loss-1"}})).await;
    world.job_pod("first").await;
    assert_eq!(world.resource().await.status.unwrap().possible_loss, None);
    eventually("events tell both", async || {
        let events = world.api::<Event>().list(&ListParams::default()).await.unwrap().items;
        ["PossibleLoss", "LossAccepted"].iter().all(|reason| {
            let is_of_cluster = |event: &&Event| event.regarding.as_ref().unwrap().name.as_deref() == Some("c");
            events.iter().filter(is_of_cluster).any(|event| event.reason.as_deref() == Some(reason))
        })
    })
    .await;
}

async fn takes_the_user_s_settings(world: &World) {
    let s3 = json!({"url": "s3://backups/own", "endpoint": "http://127.0.0.1:9", "addressing": "VirtualHosted",
        "kmsKey": "alias/backups"});
    let mut spec = json!({"cluster": "c", "destination": {"s3": s3}});
    world.add::<DynamoBackup>("keyless", spec.clone()).await;
    assert!(world.backup_reports("keyless", "NoCredentials").await.contains("s3.credentialsSecretName"));
    spec["job"] = own_settings();
    world.add_account().await;
    world.add::<DynamoBackup>("identity", spec).await;
    let pod = world.job_pod("identity").await;
    assert_own_settings(&pod);
    let job = world.api::<Job>().get("identity-backup").await.unwrap();
    assert_eq!((job.labels()["team"].as_str(), job.annotations()["mesh"].as_str()), ("shop", "off"));
    assert!(has_argument(&pod, "--s3-addressing=virtual-hosted") && has_argument(&pod, "--s3-kms-key=alias/backups"));
    assert!(!json!(pod.spec).to_string().contains("/etc/dynamo/s3"), "keys would hide the web identity");

    world.set_state(&pod, "Failed", json!({"terminated": {"exitCode": 2, "message": "no such key"}})).await;
    assert!(world.backup_reports("identity", "JobFailed").await.contains("no such key"));
}

async fn takes_the_user_s_credentials_and_never_the_nodes(world: &World, files: Value) {
    world.add_secret("nodes", files).await;
    world.add_secret("tokens", json!({"admin": "not-for-jobs", "backup": "\u{feff}# nightly\n\none\r\ntwo\n"})).await;
    world.add_secret("own", json!({"tls.crt": "certificate", "tls.key": "key"})).await;
    world.edit(json!({"tls": {"mode": "Secret", "secretName": "nodes"}, "maintenance": {"pause": true}})).await;
    eventually("the operator has seen the edit", async || {
        let cluster = world.resource().await;
        cluster.status.unwrap().observed_generation == cluster.metadata.generation
    })
    .await;
    world.add::<DynamoBackup>("token", json!({"cluster": "c", "destination": s3("token")})).await;
    world.backup_reports("token", "NoCredentials").await;
    world.edit(json!({"tls": {"clientAuth": "Token", "tokensSecretName": "tokens"}})).await;
    let files = world.credentials("token").await;
    assert_eq!((&files["token"], &files["tls.key"]), (&json!("one"), &Value::Null));
    let job = json!({"certificateSecretName": "own"});
    world.add::<DynamoBackup>("pair", json!({"cluster": "c", "destination": s3("pair"), "job": job})).await;
    assert_eq!(world.credentials("pair").await["tls.key"], "key");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_are_reconciled_before_the_definitions_of_backups_are_installed() {
    let world = World::alone().await;
    let definitions = Api::<CustomResourceDefinition>::all(world.plane.admin());
    let new = dynamo_crd::backup_definitions().map(from::<CustomResourceDefinition>);
    for name in new.iter().map(ResourceExt::name_any) {
        definitions.delete(&name, &DeleteParams::default()).await.unwrap();
        eventually("the definition is gone", async || definitions.get_opt(&name).await.unwrap().is_none()).await;
    }
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    definitions.create(&PostParams::default(), &new[0]).await.unwrap();
    eventually("backups are served", async || world.api::<DynamoBackup>().list(&Default::default()).await.is_ok())
        .await;
    world.add::<DynamoBackup>("b", json!({"cluster": "c", "destination": {"volume": {"claimName": "nfs"}}})).await;
    world.backup_reports("b", "ClaimNotFound").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_timeout_ends_a_job_that_stalls_or_never_starts_and_none_that_runs() {
    let world = World::secured().await;
    let _operator = world.operator().await;
    world.create(3, json!({"tls": {"mode": "OperatorCA"}})).await;
    world.add_keys().await;
    let job = json!({"timeoutSeconds": 10, "resources": {"limits": {"memory": "2Gi"}}});
    let spec = |path| json!({"cluster": "c", "destination": s3(path), "job": job});
    world.add::<DynamoBackup>("long", spec("long")).await;
    let pod = world.job_pod("long").await;
    world.set_state(&pod, "Running", json!({"running": {}})).await;
    let variables = &json!(pod.spec)["containers"][0]["env"];
    assert_eq!(variables[0], json!({"name": "DYNAMO_STALL_TIMEOUT", "value": "10"}));
    assert_eq!(variables[1]["valueFrom"]["resourceFieldRef"]["resource"], "limits.memory");

    eventually("the Job has outlived its timeout", async || {
        let job = world.api::<Job>().get("long-backup").await.unwrap();
        assert_eq!(job.spec.as_ref().unwrap().active_deadline_seconds, None);
        let ran_s = job.annotations().get("dynamo-k8s.io/ran-at").map(|text| text.parse::<i64>().unwrap());
        ran_s > Some(job.creation_timestamp().unwrap().0.as_second() + 10)
    })
    .await;
    world.set_state(&pod, "Failed", json!({"terminated": {"exitCode": 124}})).await;
    assert!(world.backup_reports("long", "TimedOut").await.contains("no progress"));

    world.add::<DynamoBackup>("stuck", spec("stuck")).await;
    world.backup_reports("stuck", "TimedOut").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_to_azure_or_google_has_a_secret_or_the_identity_of_its_pod() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_account().await;
    world.add_secret("clouds", json!({"AZURE_STORAGE_SAS_TOKEN": "sig=dummy", "key.json": "{}"})).await;
    world.create(3, json!({})).await;
    for (store, url, with_secret, by_identity) in [
        ("azure", "https://account.blob.localhost/backups", "--azure-credentials=/etc/dynamo/azure", None),
        ("gcs", "gs://backups", "--gcs-credentials=/etc/dynamo/gcs/key.json", Some("--gcs-metadata")),
    ] {
        let add = async |name: &str, secret: Option<&str>, account: Option<&str>| {
            let place = json!({"url": format!("{url}/{name}"), "credentialsSecretName": secret});
            let spec = json!({"cluster": "c", "destination": {store: place}, "job": {"serviceAccountName": account}});
            world.add::<DynamoBackup>(&format!("{store}-{name}"), spec).await.name_any()
        };
        world.backup_reports(&add("nothing", None, None).await, "NoCredentials").await;
        let pod = world.job_pod(&add("secret", Some("clouds"), None).await).await;
        assert!(has_argument(&pod, with_secret) && has_argument(&pod, &format!("--to={url}/secret")));
        assert!(!has_argument(&pod, "--gcs-metadata"));
        assert_eq!(json!(pod)["spec"]["volumes"][1]["secret"]["secretName"], "clouds");
        let pod = world.job_pod(&add("identity", None, Some("backups")).await).await;
        match by_identity {
            Some(flag) => assert!(has_argument(&pod, flag)),
            None => assert_eq!(pod.labels()["azure.workload.identity/use"], "true"),
        }
    }
}
