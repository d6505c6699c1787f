//! Tests the rules of `DynamoBackup` and `DynamoBackupSchedule` against a real API server, starting from the example.

use dynamo_crd::backup::rules;
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::server::{self, message_of, person, until};

const EXAMPLE: &str = include_str!("../../../../../manifests/examples/backups.yaml");

#[tokio::test]
async fn the_example_is_accepted_and_each_mistake_is_refused_with_its_reason() {
    let (plane, _) = server::start().await;
    let of_schedule = vec![
        (json!({"cluster": "other"}), rules::CLUSTER_IS_FIXED.message),
        (json!({"schedule": "0 30 2 * * *"}), rules::CRON_HAS_FIVE_FIELDS.message),
        (json!({"drill": {"schedule": "@every 1h"}}), rules::CRON_HAS_FIVE_FIELDS.message),
        (json!({"destination": {"s3": null}}), rules::ONE_LOCATION.message),
        (json!({"retention": {"keepLast": null, "keepWithin": null}}), rules::RETENTION_HAS_A_RULE.message),
        (json!({"retention": {"keepWithin": "6m"}}), "keepWithin"),
        (json!({"job": {"labels": {"dynamo-k8s.io/cluster": "shop"}}}), "reserved for the operator"),
        (json!({"destination": {"s3": {"addressing": "virtual"}}}), "VirtualHosted"),
        (json!({"destination": {"s3": {"kmsKey": ""}}}), "s3.kmsKey"),
        (json!({"destination": {"s3": {"url": "backups/shop"}}}), "s3.url"),
        (json!({"destination": {"s3": null, "volume": {"claimName": "v", "path": "a/../.."}}}), "volume.path"),
    ];
    let of_backup = vec![(json!({"buckets": ["carts"]}), rules::BACKUP_IS_FIXED.message)];
    let kinds = [(40, rules::SCHEDULE_NAME, of_schedule), (56, rules::BACKUP_NAME, of_backup)];
    for (text, (longest, name_rule, edits)) in EXAMPLE.split("\n---\n").zip(kinds) {
        let mut object: Value = serde_yaml::from_str(text).unwrap();
        let kind = GroupVersionKind::gvk(dynamo_crd::GROUP, dynamo_crd::VERSION, object["kind"].as_str().unwrap());
        let api = Api::<DynamicObject>::default_namespaced_with(plane.admin(), &ApiResource::from_gvk(&kind));
        until("the kind is served", async || api.list(&Default::default()).await.is_ok()).await;
        let mut apply = async |name: &str| {
            object["metadata"]["name"] = json!(name);
            api.patch(name, &person(), &Patch::Apply(&object)).await
        };
        assert!(message_of(&apply(&"n".repeat(longest + 1)).await.unwrap_err()).contains(name_rule.message));
        let name = "n".repeat(longest);
        apply(&name).await.unwrap();
        for (spec, says) in edits {
            let refused = api.patch(&name, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await;
            let outcome = message_of(&refused.unwrap_err());
            assert!(outcome.contains(says), "{spec}: {outcome}");
        }
    }
}
