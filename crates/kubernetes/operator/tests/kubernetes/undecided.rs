//! Tests the way of a cluster of release 0.5 from its open defaults to release 0.6.

use dynamo_crd::{Access, DynamoCluster};
use k8s_openapi::{
    api::{core::v1::Secret, networking::v1::NetworkPolicy},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::support::{
    World,
    plane::{eventually, from, resource},
};

impl World {
    /// Stores a cluster as the definition of release 0.5 did. The present rules would refuse it.
    async fn store(&self, spec: Value) {
        let rules = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/x-kubernetes-validations";
        let definitions = Api::<CustomResourceDefinition>::all(self.plane.admin());
        let name = "dynamoclusters.dynamo-k8s.io";
        let mut definition = json!(definitions.get(name).await.unwrap());
        *definition.pointer_mut(rules).unwrap() = json!([]);
        definitions.replace(name, &PostParams::default(), &from(definition)).await.unwrap();
        let mut cluster = resource("c", 3, &spec);
        cluster.spec.clients.anonymous = None;
        eventually("the cluster is stored", async || self.api().create(&PostParams::default(), &cluster).await.is_ok())
            .await;
    }

    async fn images(&self) -> Vec<String> {
        let pods = self.pods().await.into_iter();
        pods.map(|pod| pod.spec.unwrap().containers[0].image.clone().unwrap()).collect()
    }

    async fn pod_uids(&self) -> Vec<Option<String>> {
        self.pods().await.iter().map(ResourceExt::uid).collect()
    }

    async fn admits_all(&self) -> bool {
        let policy: NetworkPolicy = self.api().get("c").await.unwrap();
        policy.spec.unwrap().ingress.unwrap().iter().any(|rule| rule.from.is_none())
    }

    async fn has_access_key_in(&self, secret: &str) -> bool {
        let secret: Secret = self.api().get(secret).await.unwrap();
        secret.data.unwrap().contains_key("dynamodb-secret-access-key")
    }

    /// Carries out the first `kubectl patch` of a message.
    async fn follow(&self, advice: &str) {
        let (_, command) = advice.split_once("patch dc c --type merge -p '").expect(advice);
        let patch: Value = serde_json::from_str(command.split('\'').next().unwrap()).unwrap();
        self.api::<DynamoCluster>().patch("c", &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    }

    async fn is_upgraded(&self, replicas: usize) {
        let upgraded = vec!["example.com/node:0.6.0".to_owned(); replicas];
        eventually("all nodes are upgraded", async || self.images().await == upgraded).await;
        self.settles_at(replicas).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_upgrade_of_an_open_cluster_waits_for_its_owner_and_other_work_does_not() {
    let world = World::alone().await;
    world.store(json!({"version": "0.5.0", "dynamodb": {}, "tls": {"mode": "Plaintext", "clientAuth": "None"}})).await;
    let _operator = world.operator().await;
    world.settles_at(3).await;
    let advice = world.reports::<DynamoCluster>("c", "Closed", "Undecided").await;
    world.reports::<DynamoCluster>("c", "Ready", "Settled").await;
    assert!(world.admits_all().await && world.has_access_key_in("c-connection").await);
    assert!(world.has_access_key_in("c-admin-key").await, "applications can't move to the new Secret");

    let pods = world.pod_uids().await;
    world.edit(json!({"version": "0.6.0", "replicas": 4})).await;
    world.reports::<DynamoCluster>("c", "Degraded", "UpgradeWaits").await;
    world.settles_at(4).await;
    world.rests().await;
    assert_eq!(world.images().await, ["example.com/node:0.5.0"; 4]);
    let now = world.pod_uids().await;
    assert!(pods.iter().all(|pod| now.contains(pod)), "a node was restarted");

    world.follow(&advice).await;
    world.is_upgraded(4).await;
    assert_eq!(world.resource().await.status.unwrap().access, Some(Access::Open));
    assert!(world.admits_all().await && !world.has_access_key_in("c-connection").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_0_5_that_demands_certificates_keeps_its_policy_until_it_is_closed() {
    let world = World::secured().await;
    let operator = world.operator().await;
    world.create(3, json!({"version": "0.5.0", "dynamodb": {}, "tls": {}})).await;
    world.settles_at(3).await;
    assert!(!world.admits_all().await && !world.has_access_key_in("c-connection").await, "a new cluster is open");
    world.rests().await;
    drop(operator);

    // The status as an operator of release 0.5 writes it.
    let status = Patch::Merge(json!({"status": {"access": null}}));
    world.api::<DynamoCluster>().patch_status("c", &PatchParams::default(), &status).await.unwrap();
    world.edit(json!({"version": "0.6.0"})).await;
    let _operator = world.operator().await;
    world.reports::<DynamoCluster>("c", "Degraded", "UpgradeWaits").await;
    let advice = world.reports::<DynamoCluster>("c", "Closed", "Undecided").await;
    world.rests().await;
    assert!(world.admits_all().await && world.has_access_key_in("c-connection").await);
    assert_eq!(world.images().await, ["example.com/node:0.5.0"; 3]);

    world.follow(&advice).await;
    world.is_upgraded(3).await;
    let status = world.resource().await.status.unwrap();
    assert_eq!(status.access, Some(Access::Closed));
    assert!(status.conditions.iter().all(|condition| condition.type_ != "Closed"), "{status:?}");
    assert!(!world.admits_all().await && !world.has_access_key_in("c-connection").await);
}
