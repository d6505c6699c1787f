use dynamo_crd::{DynamoCluster, DynamoTable, declared::Declared};
use kube::ResourceExt;
use metrics_exporter_prometheus::PrometheusBuilder;
use serde_json::{Value, json};

use super::Engine;
use crate::{
    backups::s3,
    support::{World, eventually},
};

fn index(attribute: &str) -> Value {
    json!({"indexName": format!("by-{attribute}"), "projection": {"projectionType": "KEYS_ONLY"},
        "keySchema": [{"attributeName": attribute, "keyType": "HASH"}]})
}

pub fn table(more: &Value) -> Value {
    let attributes = ["id", "city", "age"].map(|name| json!({"attributeName": name, "attributeType": "S"}));
    let mut spec = json!({"cluster": "c", "tableName": "Users", "attributeDefinitions": attributes,
        "keySchema": [{"attributeName": "id", "keyType": "HASH"}]});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    spec
}

impl Engine {
    async fn users(&self, operation: &str, mut parameters: Value) -> Result<Value, String> {
        parameters["TableName"] = json!("Users");
        self.call(operation, parameters).await
    }

    async fn described(&self) -> Value {
        self.users("DescribeTable", json!({})).await.map(|mut response| response["Table"].take()).unwrap_or_default()
    }
}

impl World {
    async fn table_is(&self, name: &str, reason: &str) -> String {
        eventually("the operator has seen the spec", async || {
            let table = self.api::<DynamoTable>().get(name).await.unwrap();
            table.status.is_some_and(|status| status.observed_generation == table.metadata.generation)
        })
        .await;
        self.reports::<DynamoTable>(name, "Ready", reason).await
    }

    async fn edit_table(&self, name: &str, spec: Value, reason: &str) -> String {
        self.change::<DynamoTable>(name, json!({"spec": spec})).await;
        self.table_is(name, reason).await
    }

    async fn table_is_gone(&self, name: &str) {
        eventually("the resource is gone", async || !self.has::<DynamoTable>(name).await).await;
    }
}

#[tokio::test]
async fn a_table_follows_its_spec_and_outlives_its_resource() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let mut local = index("age");
    local["keySchema"] =
        json!([{"attributeName": "id", "keyType": "HASH"}, {"attributeName": "age", "keyType": "RANGE"}]);
    let spec = table(&json!({
        "keySchema": [{"attributeName": "id", "keyType": "HASH"}, {"attributeName": "city", "keyType": "RANGE"}],
        "localSecondaryIndexes": [local], "globalSecondaryIndexes": [index("city")],
        "timeToLiveSpecification": {"attributeName": "until"}, "streamSpecification": {},
        "tags": [{"key": "team", "value": "shop"}], "deletionProtectionEnabled": true,
    }));
    world.add::<DynamoTable>("users", spec.clone()).await;
    world.table_is("users", "ClusterNotFound").await;
    world.create(3, json!({"dynamodb": {"tableLimits": "Ignore"}})).await;
    world.table_is("users", "ClusterNotReady").await;
    let engine = Engine::start(&world).await;
    world.table_is("users", "Active").await;
    let first = engine.described().await;
    assert_eq!(first["StreamSpecification"]["StreamViewType"], "NEW_AND_OLD_IMAGES");
    assert_eq!(first["LocalSecondaryIndexes"][0]["IndexName"], "by-age");
    assert_eq!(engine.users("DeleteTable", json!({})).await.unwrap_err(), "ValidationException");
    let expiry = async || engine.users("DescribeTimeToLive", json!({})).await.unwrap()["TimeToLiveDescription"].take();
    assert_eq!(expiry().await, json!({"TimeToLiveStatus": "ENABLED", "AttributeName": "until"}));

    let mut other = index("age");
    other["indexName"] = json!("all-ages");
    let edit = json!({"globalSecondaryIndexes": [other], "streamSpecification": {"streamViewType": "KEYS_ONLY"},
        "timeToLiveSpecification": {"attributeName": "end"}, "tags": null});
    world.edit(json!({"maintenance": {"pause": true}})).await;
    eventually("the pause is seen", async || {
        let cluster = world.resource().await;
        cluster.status.unwrap().observed_generation == cluster.metadata.generation
    })
    .await;
    world.edit_table("users", edit, "Paused").await;
    assert_eq!(engine.described().await["StreamSpecification"], first["StreamSpecification"]);
    world.edit(json!({"maintenance": {"pause": false}})).await;
    world.table_is("users", "Active").await;
    let status = json!(world.api::<DynamoTable>().get("users").await.unwrap().status);
    assert_eq!(
        status["globalSecondaryIndexes"],
        json!([{"indexName": "all-ages", "indexStatus": "ACTIVE", "itemCount": 0}])
    );
    assert_ne!(status["latestStreamArn"], first["LatestStreamArn"]);
    assert_eq!(expiry().await["AttributeName"], "end");
    let tags = engine.call("ListTagsOfResource", json!({"ResourceArn": first["TableArn"]})).await.unwrap();
    assert_eq!(tags["Tags"], json!([{"Key": "dynamo-k8s.io/resource", "Value": "users"}]));

    let limits = |units| json!({"onDemandThroughput": {"maxReadRequestUnits": 9, "maxWriteRequestUnits": units}});
    assert!(world.edit_table("users", limits(json!(7)), "Active").await.contains("limits nothing"));
    assert_eq!(engine.described().await["OnDemandThroughput"]["MaxWriteRequestUnits"], 7);
    world.edit_table("users", limits(Value::Null), "Active").await;
    let left = json!({"MaxReadRequestUnits": 9});
    assert_eq!(engine.described().await["OnDemandThroughput"], left);

    engine.users("UpdateTable", json!({"DeletionProtectionEnabled": false})).await.unwrap();
    eventually("the drift is mended", async || engine.described().await["DeletionProtectionEnabled"] == true).await;

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    world.table_is("users", "Hibernated").await;
    assert_eq!(world.api::<DynamoTable>().get("users").await.unwrap().conditions()[0].status, "True");
    world.edit(json!({"maintenance": {"hibernate": false}})).await;
    world.table_is("users", "Active").await;

    // This cluster has no archiver.
    world.edit_table("users", json!({"pointInTimeRecoverySpecification": {}}), "Refused").await;

    world.discard::<DynamoTable>("users").await;
    world.table_is_gone("users").await;
    world.add::<DynamoTable>("users", spec).await;
    world.table_is("users", "Active").await;
    assert_eq!(engine.described().await["TableId"], first["TableId"]);
}

#[tokio::test]
async fn only_one_resource_adopts_and_deletes_a_table_and_none_waits_for_a_deleted_cluster() {
    let world = World::start().await;
    let recorder = PrometheusBuilder::new().build_recorder();
    let _of_this_thread = metrics::set_default_local_recorder(&recorder);
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.create(3, json!({"dynamodb": {}})).await;
    let create = json!({"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "Tags": [{"Key": "team", "Value": "shop"}],
        "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}});
    let id = engine.users("CreateTable", create).await.unwrap()["TableDescription"]["TableId"].take();
    let deletes = table(&json!({"deletionPolicy": "Delete", "globalSecondaryIndexes": [index("city")]}));
    world.add::<DynamoTable>("one", deletes.clone()).await;
    world.table_is("one", "TableExists").await;
    assert!(world.edit_table("one", json!({"adopt": true}), "WouldRemove").await.contains("remove the tags team"));
    let protected = json!({"tags": [{"key": "team", "value": "shop"}], "deletionProtectionEnabled": true});
    world.edit_table("one", protected, "Active").await;

    world.add::<DynamoTable>("another", table(&json!({"deletionPolicy": "Delete", "adopt": true}))).await;
    assert!(world.table_is("another", "Conflict").await.contains("DynamoTable one"));
    let labels = format!(r#"namespace="{}",cluster="c",kind="DynamoTable",name="another""#, world.namespace());
    let blocked = &format!("dynamo_resource_blocked{{{labels}}} 1");
    eventually(blocked, async || recorder.handle().render().contains(blocked)).await;
    world.discard::<DynamoTable>("another").await;
    world.table_is_gone("another").await;
    let found = engine.described().await;
    assert_eq!((&found["TableId"], &found["GlobalSecondaryIndexes"][0]["IndexName"]), (&id, &json!("by-city")));

    world.discard::<DynamoTable>("one").await;
    world.table_is("one", "DeletionProtected").await;
    world.change::<DynamoTable>("one", json!({"spec": {"deletionProtectionEnabled": false}})).await;
    world.table_is_gone("one").await;
    eventually("the table is gone", async || engine.described().await.is_null()).await;

    world.add::<DynamoTable>("one", deletes).await;
    world.table_is("one", "Active").await;
    assert_eq!(world.api::<DynamoTable>().get("one").await.unwrap().finalizers().len(), 1);
    world.discard::<DynamoCluster>("c").await;
    world.table_is("one", "ClusterNotFound").await;
    world.discard::<DynamoTable>("one").await;
    world.table_is_gone("one").await;
    assert_eq!(engine.described().await["TableStatus"], "ACTIVE");
}

#[tokio::test]
async fn a_table_that_was_restored_without_its_ttl_keeps_its_items_until_they_are_released() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.add_keys().await;
    let bootstrap = json!({"restoreFrom": {"source": s3("c"), "disableTtl": true}});
    world.create(3, json!({"dynamodb": {}, "bootstrap": bootstrap})).await;
    let restored = json!({"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "BillingMode": "PAY_PER_REQUEST",
        "Tags": [{"Key": "dynamo-k8s.io/resource", "Value": "users"}]});
    engine.users("CreateTable", restored).await.unwrap();
    world.succeed(&world.job_pod("c-restore").await).await;
    world.reports::<DynamoCluster>("c", "Restored", "Restored").await;
    world.edit(json!({"bootstrap": null})).await;

    let ttl = json!({"attributeName": "until"});
    world.add::<DynamoTable>("users", table(&json!({"timeToLiveSpecification": ttl}))).await;
    world.add::<DynamoTable>("new", table(&json!({"tableName": "New", "timeToLiveSpecification": ttl}))).await;
    let advice = world.table_is("users", "TtlHeld").await;
    world.table_is("new", "Active").await;
    let expiry = async || engine.users("DescribeTimeToLive", json!({})).await.unwrap()["TimeToLiveDescription"].take();
    assert_eq!(expiry().await["TimeToLiveStatus"], "DISABLED");

    let (key, value) = advice.rsplit(' ').next().unwrap().split_once('=').unwrap();
    world.change::<DynamoTable>("users", json!({"metadata": {"annotations": {key: value}}})).await;
    world.table_is("users", "Active").await;
    assert_eq!(expiry().await["TimeToLiveStatus"], "ENABLED");
}

#[tokio::test]
async fn a_table_that_a_client_has_deleted_stays_away_until_a_person_asks_for_an_empty_one() {
    let world = World::start().await;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.create(3, json!({"dynamodb": {}})).await;
    world.add::<DynamoTable>("users", table(&json!({}))).await;
    world.table_is("users", "Active").await;
    // The first request must not cover the second deletion.
    for _ in 0..2 {
        engine.users("DeleteTable", json!({})).await.unwrap();
        let advice = world.table_is("users", "TableMissing").await;
        assert_eq!(engine.described().await, Value::Null);

        let (key, value) = advice.rsplit(' ').next().unwrap().split_once('=').unwrap();
        world.change::<DynamoTable>("users", json!({"metadata": {"annotations": {key: value}}})).await;
        world.table_is("users", "Active").await;
        assert_eq!(engine.described().await["TableStatus"], "ACTIVE");
    }
}

#[tokio::test]
async fn a_renamed_resource_keeps_its_table_in_any_order() {
    let mut world = World::start().await;
    // A busy machine must not reach the end of the grace period.
    world.speed = 2;
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    world.create(3, json!({"dynamodb": {}})).await;
    let spec = table(&json!({"deletionPolicy": "Delete", "tags": [{"key": "team", "value": "shop"}]}));
    world.add::<DynamoTable>("one", spec.clone()).await;
    world.table_is("one", "Active").await;
    let id = engine.described().await["TableId"].take();

    world.discard::<DynamoTable>("one").await;
    world.table_is("one", "GracePeriod").await;
    world.add::<DynamoTable>("two", spec.clone()).await;
    world.table_is("two", "Active").await;
    world.table_is_gone("one").await;

    world.add::<DynamoTable>("three", table(&json!({}))).await;
    world.table_is("three", "Conflict").await;
    world.discard::<DynamoTable>("two").await;
    world.table_is("three", "WouldRemove").await;
    world.table_is("two", "StillDeclared").await;
    world.discard::<DynamoTable>("three").await;
    world.table_is("two", "GracePeriod").await;
    world.add::<DynamoTable>("three", spec).await;
    world.table_is("three", "Active").await;
    world.table_is_gone("two").await;
    assert_eq!(engine.described().await["TableId"], id);
}
