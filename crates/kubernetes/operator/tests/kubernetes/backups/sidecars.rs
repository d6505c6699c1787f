//! Tests Jobs whose pods have a sidecar that never ends.

use dynamo_crd::DynamoBackup;
use k8s_openapi::api::batch::v1::Job;

use super::*;

impl World {
    async fn end_beside_a_sidecar(&self, pod: &Pod, phase: &str, code: i32, report: Value) {
        let container = |name: &str, state: Value| {
            let image = "image";
            json!({"name": name, "image": image, "imageID": "", "ready": false, "restartCount": 0, "state": state})
        };
        let ended = json!({"terminated": {"exitCode": code, "message": report.to_string()}});
        let containers = [container("a-proxy", json!({"running": {}})), container("dynamo", ended)];
        let patch = Patch::Merge(json!({"status": {"phase": phase, "containerStatuses": containers}}));
        self.api::<Pod>().patch_status(&pod.name_any(), &PatchParams::default(), &patch).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_ends_with_its_program() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.add_keys().await;
    world.create(3, json!({})).await;
    let spec = json!({"cluster": "c", "destination": s3("c")});
    // No pod of an indexed Job can have a dot in its name.
    for (name, end) in [("first", "Complete"), ("with.dot", "Failed")] {
        world.add::<DynamoBackup>(name, spec.clone()).await;
        let pod = world.job_pod(name).await;
        world.end_beside_a_sidecar(&pod, "Running", 0, json!({"backup": "b1", "keys": 7})).await;
        let has_ended = async || {
            let job = world.api::<Job>().get(&format!("{name}-backup")).await.unwrap();
            job.status
                .unwrap()
                .conditions
                .iter()
                .flatten()
                .any(|condition| condition.type_ == end && condition.status == "True")
        };
        eventually("the Job ends", has_ended).await;
        let result =
            async || world.api::<DynamoBackup>().get(name).await.unwrap().result().and_then(|summary| summary.keys);
        eventually("the backup has its result", async || result().await == Some(7)).await;
        eventually("the pod goes", async || !world.has::<Pod>(&pod.name_any()).await).await;
    }

    world.add::<DynamoBackup>("refused", spec).await;
    let pod = world.job_pod("refused").await;
    let error = json!({"error": "no such bucket"});
    world.end_beside_a_sidecar(&pod, "Running", 2, error.clone()).await;
    let deadline = async || world.api::<Pod>().get(&pod.name_any()).await.unwrap().spec?.active_deadline_seconds;
    eventually("the kubelet is told to end the pod", async || deadline().await.is_some()).await;
    world.end_beside_a_sidecar(&pod, "Failed", 2, error).await;
    assert!(world.reports::<DynamoBackup>("refused", "Complete", "JobFailed").await.contains("no such bucket"));
}
