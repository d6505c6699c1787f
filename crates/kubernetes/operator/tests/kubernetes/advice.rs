//! Follows the status's advice for clusters that can't start.

use dynamo_crd::DynamoCluster;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    backups::s3,
    support::{World, eventually},
};

async fn sets_get_the_class(world: &World) {
    eventually("no StatefulSet has the mistyped class", async || {
        let sets = world.sets().await;
        sets.len() == 3 && !json!(sets).to_string().contains("\"missing\"")
    })
    .await;
}

async fn delete_with_claim(world: &World, pod: &str) {
    world.discard::<PersistentVolumeClaim>(&format!("data-{pod}")).await;
    world.discard::<Pod>(pod).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mistyped_storage_class_can_be_corrected() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({"storage": {"size": "1Gi", "storageClassName": "missing"}})).await;
    let advice = "run `kubectl delete pvc/data-c-a-0 pod/c-a-0 pvc/data-c-b-0 pod/c-b-0 pvc/data-c-c-0 pod/c-c-0`";
    let reported = async || world.reports::<DynamoCluster>("c", "Degraded", "StorageClassMissing").await;
    eventually("it names all claims", async || reported().await.contains(advice)).await;
    world.edit(json!({"storage": {"storageClassName": "static"}})).await;
    sets_get_the_class(&world).await;
    for pod in ["c-a-0", "c-b-0", "c-c-0"] {
        delete_with_claim(&world, pod).await;
    }
    world.settles_at(3).await;

    let zones = |last| json!({"replicas": 4, "zones": [{"name": "a"}, {"name": "b"}, {"name": "c"}, last]});
    let zone = |name, class| json!({"name": name, "nodeLabelValue": "", "storage": {"storageClassName": class}});
    world.edit(zones(zone("d", "missing"))).await;
    assert!(reported().await.contains("or correct storageClassName in the spec"));
    world.edit(zones(zone("d", "static"))).await;
    world.settles_at(4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_class_that_is_mistyped_for_one_founder_can_be_corrected() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let zones =
        |class| json!({"zones": [{"name": "a"}, {"name": "b"}, {"name": "c", "storage": {"storageClassName": class}}]});
    world.create(3, zones("missing")).await;
    eventually("the others answer", async || {
        world.resource().await.status.is_some_and(|cluster| cluster.ring.is_some())
    })
    .await;
    // The advice follows the status before, so it needs one more look.
    world.edit(json!({"replaceAfterSeconds": 1234})).await;
    eventually("the edit is seen", async || {
        let resource = world.resource().await;
        resource.status.unwrap().observed_generation == resource.metadata.generation
    })
    .await;
    let reported = world.reports::<DynamoCluster>("c", "Degraded", "StorageClassMissing").await;
    assert!(reported.contains("and then run `kubectl delete pvc/data-c-c-0 pod/c-c-0`"), "{reported}");
    world.edit(zones("static")).await;
    sets_get_the_class(&world).await;
    delete_with_claim(&world, "c-c-0").await;
    world.settles_at(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_of_a_deleted_namespace_come_back_under_their_identity_and_get_no_restore() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let bootstrap = json!({"restoreFrom": {"source": s3("c"), "optional": true}});
    // The kubelet of these tests does not start this image.
    world.create(3, json!({"image": "bad", "bootstrap": bootstrap})).await;
    eventually("there are pods", async || world.pods().await.len() == 3).await;
    let name = format!("{}/c/1a2b3c4d", world.namespace());
    let log = json!({"message": format!("/data holds the data of node \"c-a-0\" of cluster {name:?}, and this is")});
    let node = json!({"name": "node", "image": "i", "imageID": "", "ready": false, "restartCount": 1,
        "lastState": {"terminated": {"exitCode": 2, "message": log.to_string()}}});
    let patch = Patch::Merge(json!({"status": {"containerStatuses": [node]}}));
    world.api::<Pod>().patch_status("c-a-0", &PatchParams::default(), &patch).await.unwrap();
    let reported = world.reports::<DynamoCluster>("c", "Degraded", "VolumeOfAnotherCluster").await;
    assert!(
        reported.contains("run `kubectl delete dc c`, and apply it with spec.identity: \"1a2b3c4d\""),
        "{reported}"
    );

    // The user does not wait until the pods have gone.
    let set_finalizers = async |names: &[&str]| {
        let patch = Patch::Merge(json!({"metadata": {"finalizers": names}}));
        world.api::<Pod>().patch("c-a-0", &PatchParams::default(), &patch).await.unwrap();
    };
    set_finalizers(&["example.com/slow"]).await;
    world.discard::<DynamoCluster>("c").await;
    let resource = world.create(3, json!({"identity": "1a2b3c4d", "bootstrap": bootstrap})).await;
    eventually("the operator has seen it", async || world.resource().await.status.is_some()).await;
    set_finalizers(&[]).await;
    world.settles_at(3).await;
    let maps = world.api::<ConfigMap>().list(&Default::default()).await.unwrap();
    let configs = Vec::from_iter(maps.iter().filter(|map| map.name_any().starts_with("c-config-")));
    assert!(
        !configs.is_empty() && configs.iter().all(|map| json!(map.data).to_string().contains(&name)),
        "{configs:?}"
    );
    assert_eq!(world.resource().await.status.unwrap().cluster_name, Some(name.clone()));
    assert!(world.reports::<DynamoCluster>("c", "Restored", "RestoreSkipped").await.contains("spec.identity"));
    let founded = world.config_map("c-founded").await.unwrap().data.unwrap();
    let created_ms = resource.creation_timestamp().unwrap().0.as_millisecond();
    assert_eq!(Vec::from_iter(founded.into_values()), [created_ms.to_string()], "a later disk is a replacement");

    world.edit(json!({"identity": "ffffffff"})).await;
    assert!(world.reports::<DynamoCluster>("c", "Degraded", "IdentityDiffers").await.contains("remove spec.identity"));

    world.edit(json!({"identity": null})).await;
    world.settles_at(3).await;
    assert_eq!(world.resource().await.status.unwrap().cluster_name, Some(name));
    world.reports::<DynamoCluster>("c", "Restored", "RestoreSkipped").await;
}
