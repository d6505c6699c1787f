//! Tests schedules, their metrics and their drills.

use dynamo_crd::{DynamoBackup, DynamoBackupSchedule as Schedule, DynamoCluster, backup::DynamoBackupScheduleStatus};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use metrics_exporter_prometheus::PrometheusHandle;

use super::*;
use crate::support::{
    OPERATOR,
    kubelet::Kubelet,
    plane::{Id, SPEED, kubelet, resource},
    stub::Cluster,
};

/// Only `immediate` starts a run of this schedule during a test.
const RARELY: &str = "0 0 29 2 *";

impl World {
    async fn schedule_status(&self, name: &str) -> DynamoBackupScheduleStatus {
        self.api::<Schedule>().get(name).await.unwrap().status.unwrap_or_default()
    }

    async fn backup_names(&self) -> Vec<String> {
        self.api::<DynamoBackup>()
            .list(&ListParams::default())
            .await
            .unwrap()
            .iter()
            .map(|one| one.name_any())
            .collect()
    }

    /// Grants what the chart's value `drills.namespaces` grants.
    async fn allow_drills(&self) {
        let rule =
            json!({"apiGroups": ["dynamo-k8s.io"], "resources": ["dynamoclusters"], "verbs": ["create", "delete"]});
        let role: Role = from(json!({"metadata": {"name": "drills"}, "rules": [rule]}));
        let binding: RoleBinding = from(json!({
            "metadata": {"name": "drills"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "drills"},
            "subjects": [{"kind": "User", "name": OPERATOR}],
        }));
        self.api().create(&PostParams::default(), &role).await.unwrap();
        self.api().create(&PostParams::default(), &binding).await.unwrap();
    }

    /// Plays the node of a schedule's drill, in a loopback network of its own. Returns the cluster's name.
    async fn host_drill(&self, schedule: &str, net: u8) -> (String, Kubelet) {
        self.reports::<Schedule>(schedule, "DrillPassed", "Running").await;
        let name = self.schedule_status(schedule).await.drill_cluster.unwrap();
        let nodes = Cluster::new(Id::new(self.namespace(), &name), (net, self.cluster.port), 1, SPEED);
        (name, kubelet(&self.plane, &nodes).await)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_runs_one_backup_at_a_time_and_keeps_a_short_history() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.create(3, json!({})).await;
    let mut spec = json!({"cluster": "c", "schedule": RARELY, "timeZone": "Berlin", "immediate": true,
        "destination": s3("c"), "historyLimit": 1});
    spec["destination"]["s3"]["credentialsSecretName"] = json!("typo");
    world.add::<Schedule>("often", spec).await;
    let edit = async |spec: Value| world.change::<Schedule>("often", json!({"spec": spec})).await;
    world.reports::<Schedule>("often", "Ready", "InvalidSchedule").await;
    edit(json!({"timeZone": "Europe/Berlin"})).await;
    world.reports::<Schedule>("often", "Ready", "SecretNotFound").await;
    edit(json!({"destination": s3("c")})).await;
    let pod = world.job_pod("often").await;

    let next = async || world.schedule_status("often").await.next_schedule_time;
    let far = next().await;
    edit(json!({"schedule": "* * * * *"})).await;
    eventually("the edit is seen", async || next().await != far).await;
    let near = next().await;
    eventually("a scheduled time passes", async || next().await > near).await;
    let first = world.backup_names().await;
    assert_eq!(first.len(), 1);
    world.succeed(&pod).await;
    let pod = world.job_pod("often").await;
    edit(json!({"pause": true})).await;
    world.reports::<Schedule>("often", "Ready", "Paused").await;
    world.succeed(&pod).await;
    eventually("the older object is deleted", async || !world.has::<DynamoBackup>(&first[0]).await).await;
    assert_eq!(world.backup_names().await.len(), 1);
}

/// Waits for the figures of the last backup, and for each backup metric that the chart's alerts and dashboard use.
async fn has_all_metrics(metrics: &PrometheusHandle, namespace: &str) {
    let chart = concat!(
        include_str!("../../../../../../charts/dynamo-operator/alerts/rules.yaml"),
        include_str!("../../../../../../charts/dynamo-operator/dashboards/cluster.json"),
    );
    let words = chart.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let used = words.filter(|word| word.starts_with("dynamo_backup_")).map(|name| (name, ""));
    let known = [("last_success_timestamp_seconds", "1767225600"), ("last_success_stored_bytes", "700")];
    for (name, value) in used.chain(known) {
        let line = format!(r#"{name}{{namespace="{namespace}",cluster="c",schedule="passes"}} {value}"#);
        eventually(&line, async || metrics.render().contains(&line)).await;
    }
}

#[tokio::test]
async fn a_drill_removes_its_own_cluster_however_it_ends_and_no_other() {
    let world = World::start().await;
    let operator = world.operator().await;
    world.add_keys().await;
    world.create(3, json!({})).await;
    world.add_account().await;
    let names = ["passes", "fails", "hangs"];
    for name in names {
        let spec = json!({"cluster": "c", "schedule": RARELY, "immediate": true, "destination": s3(name),
            "drill": {"schedule": RARELY}, "job": own_settings()});
        world.add::<Schedule>(name, spec).await;
    }
    assert!(world.reports::<Schedule>("passes", "DrillPassed", "DrillForbidden").await.contains("drills.namespaces"));
    world.allow_drills().await;
    for name in names {
        world.succeed(&world.job_pod(name).await).await;
    }
    let passes = world.host_drill("passes", 2).await;
    let fails = world.host_drill("fails", 3).await;
    let good = world.job_pod(&passes.0).await;
    let bad = world.job_pod(&fails.0).await;
    assert!(has_argument(&good, "--verify") && has_argument(&good, "--no-ttl"));
    assert_own_settings(&good);
    let last = world.schedule_status("passes").await.last_backup.unwrap().id.unwrap();
    assert!(has_argument(&good, &format!("--backup={last}")), "the drill could fall back to an older backup");

    let original = world.api::<DynamoCluster>().get(&passes.0).await.unwrap().metadata;
    let mut copy = resource("drill-copy-1", 3, &json!({"maintenance": {"planOnly": true}}));
    copy.metadata.labels = original.labels;
    copy.metadata.owner_references = original.owner_references;
    world.api().create(&PostParams::default(), &copy).await.unwrap();
    drop(operator);
    let recorder = dynamo_operator::metrics::builder().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    world.succeed(&good).await;
    world.fail(&bad, "a part is damaged").await;
    world.change::<Schedule>("hangs", json!({"spec": {"drill": {"timeoutSeconds": 10}}})).await;
    let _operator = world.operator().await;

    assert!(world.reports::<Schedule>("passes", "DrillPassed", "Passed").await.contains("backup b1"));
    assert!(world.reports::<Schedule>("fails", "DrillPassed", "Failed").await.contains("a part is damaged"));
    assert!(world.reports::<Schedule>("hangs", "DrillPassed", "Failed").await.contains("drill.timeoutSeconds"));
    eventually("the drills' disks are gone", async || world.claims().await.len() == 3).await;
    let clusters = world.api::<DynamoCluster>().list(&ListParams::default()).await.unwrap();
    assert_eq!(clusters.iter().map(ResourceExt::name_any).collect::<Vec<_>>(), ["c", "drill-copy-1"]);
    has_all_metrics(&recorder.handle(), world.namespace()).await;
}

#[tokio::test]
async fn a_drill_fails_if_the_archive_s_latest_time_is_old() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.allow_drills().await;
    world.create(3, json!({})).await;
    let spec = json!({"cluster": "c", "schedule": RARELY, "immediate": true, "destination": s3("c"), "archive": {},
        "drill": {"schedule": RARELY}});
    world.add::<Schedule>("stale", spec).await;
    world.succeed(&world.job_pod("stale").await).await;
    let (drill, _kubelet) = world.host_drill("stale", 2).await;
    world.succeed_with(&world.job_pod(&drill).await, json!({"time": "2020-01-01T00:00:00Z"})).await;
    let message = world.reports::<Schedule>("stale", "DrillPassed", "Failed").await;
    assert!(message.contains("the state of 2020-01-01T00:00:00Z") && message.contains("newer writes"), "{message}");
}
