//! Tests the rules of `DynamoTable`, `DynamoAccessKey`, `DynamoRole` and `DynamoTrigger` against a real API server.

use dynamo_crd::declared::rules;
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::server::{self, message_of, person, until};

const TABLE: &str = include_str!("../../../../../docs/examples/twitter/kubernetes/table.yaml");
const ROLE: &str = include_str!("../../../../../docs/examples/twitter/kubernetes/role.yaml");
const KEY: &str = "{apiVersion: dynamo-k8s.io/v1alpha1, kind: DynamoAccessKey, metadata: {name: twitter}, \
    spec: {cluster: shop}}";
const TRIGGER: &str = include_str!("../../../../../docs/examples/twitter/kubernetes/trigger.yaml");

/// An edit of the spec, and a part of the response. An empty one: it is accepted.
type Edit = (Value, &'static str);

fn keys(attributes: &[(&str, &str)]) -> Value {
    attributes.iter().map(|(name, role)| json!({"attributeName": name, "keyType": role})).collect()
}

fn index(name: &str, key: &str, projection: &str) -> Value {
    json!([{"indexName": name, "keySchema": keys(&[(key, "HASH")]), "projection": {"projectionType": projection}}])
}

fn of_table() -> Vec<Edit> {
    let numbers = ["PK", "SK", "tag", "tweet_id"].map(|name| json!({"attributeName": name, "attributeType": "N"}));
    vec![
        (json!({"cluster": "other"}), rules::CLUSTER_IS_FIXED.message),
        (json!({"tableName": "other"}), rules::TABLE_NAME_IS_FIXED.message),
        (json!({"tableName": "twitter"}), ""),
        (json!({"keySchema": keys(&[("PK", "HASH")])}), rules::KEYS_ARE_FIXED.message),
        (json!({"keySchema": keys(&[("SK", "RANGE"), ("PK", "HASH")])}), rules::KEY_SCHEMA.message),
        (json!({"attributeDefinitions": numbers}), rules::TYPE_IS_FIXED.message),
        (json!({"localSecondaryIndexes": index("local", "PK", "ALL")}), rules::LOCAL_INDEXES_ARE_FIXED.message),
        (json!({"globalSecondaryIndexes": index("by-tag", "tag", "ALL")}), rules::INDEX_IS_FIXED.message),
        (json!({"globalSecondaryIndexes": index("new", "author", "ALL")}), rules::KEYS_ARE_DEFINED.message),
        (json!({"globalSecondaryIndexes": index("new", "tag", "INCLUDE")}), rules::PROJECTION.message),
        (json!({"globalSecondaryIndexes": index("new", "tag", "KEYS_ONLY")}), ""),
        (json!({"globalSecondaryIndexes": null, "streamSpecification": null}), ""),
        (json!({"tags": [{"key": "dynamo-k8s.io/resource", "value": "other"}]}), rules::TAG_OF_OTHERS.message),
    ]
}

fn of_key() -> Vec<Edit> {
    vec![
        (json!({"cluster": "other"}), rules::CLUSTER_IS_FIXED.message),
        (json!({"secretName": "other"}), rules::SECRET_NAME_IS_FIXED.message),
        (json!({"secretName": "twitter", "read": ["*", "shop-*"]}), ""),
        // In a key file, these would be further rights.
        (json!({"read": ["twitter\nmanage = *"]}), "spec.read[0]"),
        (json!({"write": ["twitter, other"]}), "spec.write[0]"),
    ]
}

fn of_role() -> Vec<Edit> {
    vec![
        (json!({"clusterNamespace": "other"}), rules::CLUSTER_IS_FIXED.message),
        (json!({"sessionTags": ["tenant"], "trustedRoles": ["web"], "policy": "{}"}), ""),
        // In a role's file, these would trust other namespaces.
        (json!({"serviceAccounts": ["web, *"]}), "spec.serviceAccounts[0]"),
        (json!({"trustedKeys": ["other/web"]}), "spec.trustedKeys[0]"),
        (json!({"policy": " ".repeat(20_481)}), "spec.policy"),
    ]
}

fn of_trigger() -> Vec<Edit> {
    vec![
        (json!({"cluster": "other"}), rules::CLUSTER_IS_FIXED.message),
        (json!({"startingPosition": "LATEST", "maximumRetryAttempts": -1, "batchSize": 10_000}), ""),
        // As a right of its key, this would be all tables.
        (json!({"table": "twi*"}), "spec.table"),
        (json!({"url": "file:///etc/passwd"}), "spec.url"),
        (json!({"batchSize": 0}), "spec.batchSize"),
        (json!({"parallelizationFactor": 10, "graceSeconds": 0, "startAfter": "2027-01-01T00:00:00.000/1,2"}), ""),
        (json!({"parallelizationFactor": 0}), "spec.parallelizationFactor"),
        (json!({"parallelizationFactor": 11}), "spec.parallelizationFactor"),
        (json!({"graceSeconds": 901}), "spec.graceSeconds"),
        (json!({"startAfter": "yesterday"}), "spec.startAfter"),
        (json!({"startAfter": "1".repeat(1025)}), "spec.startAfter"),
    ]
}

#[tokio::test]
async fn the_example_is_accepted_and_each_mistake_is_refused_with_its_reason() {
    let (plane, _) = server::start().await;
    let mut responses = String::new();
    for (text, edits) in [(TABLE, of_table()), (KEY, of_key()), (ROLE, of_role()), (TRIGGER, of_trigger())] {
        let mut object: Value = serde_yaml::from_str(text).unwrap();
        let kind = GroupVersionKind::gvk(dynamo_crd::GROUP, dynamo_crd::VERSION, object["kind"].as_str().unwrap());
        let api = Api::<DynamicObject>::default_namespaced_with(plane.admin(), &ApiResource::from_gvk(&kind));
        until("the kind is served", async || api.list(&Default::default()).await.is_ok()).await;
        api.patch("twitter", &person(), &Patch::Apply(&object)).await.unwrap();
        for (spec, says) in edits {
            let edited = api.patch("twitter", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await;
            let outcome = edited.err().map(|error| message_of(&error)).unwrap_or_default();
            assert!(outcome.contains(says) && outcome.is_empty() == says.is_empty(), "{spec}: {outcome}");
            responses += &outcome;
        }
        for name in ["ab".to_owned(), "a".repeat(65)] {
            object["metadata"]["name"] = json!(name);
            responses.extend(api.patch(&name, &person(), &Patch::Apply(&object)).await.err().as_ref().map(message_of));
        }
    }
    for rule in rules::ALL {
        assert!(responses.contains(rule.message), "nothing has broken the rule: {}", rule.name);
    }
}
