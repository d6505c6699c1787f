//! Tests backups, schedules, drills and restores. The real Job controller creates pods, and the tests end them.

mod archiver;
mod replicator;
mod restores;
mod schedules;
mod sidecars;
mod single;

use k8s_openapi::api::core::v1::{Pod, Secret, ServiceAccount};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::support::{World, eventually, plane::from};

pub fn s3(path: &str) -> Value {
    let url = format!("s3://backups/{path}");
    json!({"s3": {"url": url, "endpoint": "http://127.0.0.1:9", "credentialsSecretName": "keys"}})
}

pub fn has_argument(pod: &Pod, argument: &str) -> bool {
    pod.spec.as_ref().unwrap().containers[0].args.iter().flatten().any(|found| found == argument)
}

/// What a user sets for a Job behind a proxy, with a workload identity.
fn own_settings() -> Value {
    json!({
        "labels": {"team": "shop"}, "annotations": {"mesh": "off"},
        "env": [{"name": "HTTPS_PROXY", "value": "http://127.0.0.1:9"}],
        "envFrom": [{"configMapRef": {"name": "proxy"}}],
        "serviceAccountName": "backups", "priorityClassName": "system-cluster-critical",
    })
}

fn assert_own_settings(pod: &Pod) {
    let wanted = own_settings();
    let spec = json!(pod.spec);
    assert_eq!((pod.labels()["team"].as_str(), pod.annotations()["mesh"].as_str()), ("shop", "off"));
    for key in ["serviceAccountName", "priorityClassName"] {
        assert_eq!(spec[key], wanted[key]);
    }
    for key in ["env", "envFrom"] {
        // Kubernetes adds this one to a Job's pod.
        let mut ours = spec["containers"][0][key].as_array().unwrap().iter();
        assert_eq!(ours.rfind(|entry| entry["name"] != "JOB_COMPLETION_INDEX"), Some(&wanted[key][0]));
    }
}

impl World {
    async fn add_account(&self) {
        let account: ServiceAccount = from(json!({"metadata": {"name": "backups"}}));
        self.api().create(&PostParams::default(), &account).await.unwrap();
    }

    async fn add_secret(&self, name: &str, data: Value) {
        let secret: Secret = from(json!({"metadata": {"name": name}, "stringData": data}));
        self.api().create(&PostParams::default(), &secret).await.unwrap();
    }

    pub async fn add_keys(&self) {
        self.add_secret("keys", json!({"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy"})).await;
    }

    /// Waits for a new pod of a Job whose name begins like this.
    pub async fn job_pod(&self, prefix: &str) -> Pod {
        let pending = ListParams::default().labels("job-name").fields("status.phase=Pending");
        let mut found = None;
        eventually(&format!("a pod of {prefix}"), async || {
            let mut pods = self.api::<Pod>().list(&pending).await.unwrap().into_iter();
            found = pods.find(|pod| pod.name_any().starts_with(prefix) && pod.metadata.deletion_timestamp.is_none());
            found.is_some()
        })
        .await;
        found.unwrap()
    }

    /// Waits for a pod of a Deployment with this argument.
    pub async fn pod_of(&self, deployment: &str, argument: &str) -> Pod {
        let own = ListParams::default().labels(&format!("dynamo-k8s.io/job={deployment}"));
        let mut found = None;
        eventually(&format!("a pod of {deployment} with {argument}"), async || {
            found = self.api::<Pod>().list(&own).await.unwrap().into_iter().find(|pod| has_argument(pod, argument));
            found.is_some()
        })
        .await;
        found.unwrap()
    }

    pub async fn set_state(&self, pod: &Pod, phase: &str, state: Value) {
        let container =
            json!({"name": "dynamo", "image": "i", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let patch = Patch::Merge(json!({"status": {"phase": phase, "containerStatuses": [container]}}));
        self.api::<Pod>().patch_status(&pod.name_any(), &PatchParams::default(), &patch).await.unwrap();
    }

    pub async fn succeed(&self, pod: &Pod) {
        self.succeed_with(pod, json!({})).await;
    }

    /// Ends a pod with the usual report, in which `more` replaces some keys.
    async fn succeed_with(&self, pod: &Pod, more: Value) {
        let mut report = json!({"backup": "b1", "started": "2026-01-01T00:00:00.25Z", "keys": 60_000,
            "finished": "2026-01-01T00:01:00Z", "bytes": 5000, "stored_bytes": 700, "written_bytes": 70, "pruned": 0});
        report.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.set_state(pod, "Succeeded", json!({"terminated": {"exitCode": 0, "message": report.to_string()}})).await;
    }

    async fn fail(&self, pod: &Pod, error: &str) {
        let report = json!({"error": error}).to_string();
        self.set_state(pod, "Failed", json!({"terminated": {"exitCode": 2, "message": report}})).await;
    }
}
