//! Tests a cluster whose nodes use certificates of the operator's authority, and accept no others.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator::authority::{SIGNING_KEY, TRUST_KEY};
use dynamo_test_support::authority::Authority;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    ResourceExt,
    api::{DeleteParams, PostParams},
};
use serde_json::json;

use crate::support::{World, eventually, plane::from, tls::Loaded};

impl World {
    /// Creates three nodes with certificates, and waits until nothing is left to do.
    async fn secure(&self) -> DynamoCluster {
        self.create(3, json!({"tls": {"mode": "OperatorCA"}})).await;
        self.settles_at(3).await;
        eventually("one authority has signed for all", async || self.signer().await.is_some()).await;
        self.resource().await
    }

    fn loaded(&self) -> BTreeMap<String, Loaded> {
        self.cluster.tls.as_ref().expect("it was started with certificates").all()
    }

    /// The signing authority, once all nodes trust only this one and show its certificates.
    async fn signer(&self) -> Option<String> {
        let secret = self.api::<Secret>().get_opt("c-ca").await.unwrap()?;
        let signing = String::from_utf8(secret.data?.remove(SIGNING_KEY)?.0).unwrap();
        let is_alone = |node: &Loaded| node.trusts == [signing.clone()] && node.signed_by.as_ref() == Some(&signing);
        let loaded = self.loaded();
        (loaded.len() == 3 && loaded.values().all(is_alone)).then_some(signing)
    }

    /// Creates the trust bundle of an earlier cluster, whose keys are gone.
    async fn leave_a_bundle(&self) {
        let bundle = Authority::new("earlier").pem;
        let metadata = json!({"name": "c-trust", "labels": names::labels("c")});
        let left: ConfigMap = from(json!({"metadata": metadata, "data": {TRUST_KEY: bundle}}));
        self.api().create(&PostParams::default(), &left).await.unwrap();
    }

    /// Checks that each node accepts the certificate of every other.
    fn nobody_is_cut_off(&self) {
        let loaded = self.loaded();
        for (node, shown) in loaded.iter().filter_map(|(node, has)| Some((node, has.signed_by.as_ref()?))) {
            for (other, has) in &loaded {
                assert!(has.trusts.contains(shown), "{other} refuses {node}: {loaded:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_settled_cluster_with_certificates_is_not_written_to_for_ten_minutes() {
    let mut world = World::secured().await;
    world.speed = 30;
    let _operator = world.operator().await;
    world.secure().await;
    world.is_left_alone(10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_that_are_deleted_are_followed_by_others_and_no_node_is_cut_off() {
    let world = World::secured().await;
    // First the keys of an earlier cluster are gone, then those of the running one.
    world.leave_a_bundle().await;
    let _operator = world.operator().await;
    world.secure().await;
    let first = world.signer().await.unwrap();
    let pods: Vec<_> = world.pods().await.iter().map(ResourceExt::uid).collect();
    let sealed = world.api::<Secret>().get("c-secret").await.unwrap().data;

    world.api::<Secret>().delete("c-ca", &DeleteParams::default()).await.unwrap();
    let mut bundles = Vec::new();
    eventually("another authority has signed for all", async || {
        world.nobody_is_cut_off();
        let trust = world.config_map("c-trust").await.and_then(|map| map.data).unwrap_or_default();
        let trusted = trust.get(TRUST_KEY).map_or(0, |bundle| bundle.matches("BEGIN CERTIFICATE").count());
        if bundles.last() != Some(&trusted) {
            bundles.push(trusted);
        }
        world.signer().await.is_some_and(|signer| signer != first)
    })
    .await;
    world.nobody_is_cut_off();
    assert_eq!(bundles, [1, 2, 1], "both are trusted in between");
    world.settles_at(3).await;
    let keys = world.api::<Secret>().get("c-ca").await.unwrap().data.unwrap();
    assert_eq!(keys.keys().filter(|name| name.ends_with(".key")).count(), 1, "{:?}", keys.keys());
    assert_eq!(world.pods().await.iter().map(ResourceExt::uid).collect::<Vec<_>>(), pods, "no pod restarted by it");
    assert_eq!(
        world.api::<Secret>().get("c-secret").await.unwrap().data,
        sealed,
        "contexts are sealed by the same key"
    );
}
