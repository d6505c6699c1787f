use dynamo_crd::{DynamoAccessKey, DynamoTrigger};
use dynamo_dynamodb_client::stream::Position;
use dynamo_operator::gauges::without_withdrawn;
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{Patch, PatchParams};
use metrics_exporter_prometheus::PrometheusBuilder;
use serde_json::{Value, json};

use super::Engine;
use crate::{
    backups::has_argument,
    support::{World, eventually},
};

fn table(name: &str, keys: &[&str]) -> Value {
    let schema = keys.iter().zip(["HASH", "RANGE"]).map(|(key, role)| json!({"AttributeName": key, "KeyType": role}));
    let types = keys.iter().map(|key| json!({"AttributeName": key, "AttributeType": "S"}));
    let schema = Value::from_iter(schema);
    let types = Value::from_iter(types);
    json!({"TableName": name, "KeySchema": schema, "AttributeDefinitions": types, "BillingMode": "PAY_PER_REQUEST"})
}

/// Plays `dynamo trigger`, whose oldest record is of the year 2001.
async fn report(engine: &Engine, more: &[(&str, &str)]) {
    let position = json!(Position::default()).to_string();
    let mut item = json!({
        "kind": {"S": "triggers"}, "name": {"S": "mail"}, "holder": {"S": "a"}, "position": {"S": position},
        "seen_ms": {"N": "9000000000000"}, "complete_ms": {"N": "1000000000000"}, "dead_letters": {"N": "2"},
    });
    more.iter().for_each(|(name, text)| item[name] = json!({"S": text}));
    assert!(engine.client_calls("PutItem", &json!({"TableName": "Orders.triggers", "Item": item})).await);
}

#[tokio::test]
async fn a_trigger_gets_a_key_for_its_table_alone_and_shows_what_its_command_stores() {
    let world = World::start().await;
    let recorder = PrometheusBuilder::new().build_recorder();
    let _of_this_thread = metrics::set_default_local_recorder(&recorder);
    let labels = format!(r#"{{namespace="{}",cluster="c",name="mail"}}"#, world.namespace());
    let shows = |name, value| recorder.handle().render().contains(&format!("dynamo_trigger_{name}{labels} {value}\n"));
    let _operator = world.operator().await;
    let engine = Engine::start(&world).await;
    let is = async |kind, reason| world.reports::<DynamoTrigger>("mail", kind, reason).await;
    let filters = json!({"filters": [{"pattern": r#"{"a": ["$(AWS_SECRET_ACCESS_KEY)"]}"#}]});
    let spec = json!({"cluster": "c", "table": "Orders", "url": "http://mail/", "filterCriteria": filters});
    world.add::<DynamoTrigger>("mail", spec).await;
    is("Ready", "ClusterNotFound").await;
    world.create(3, json!({"dynamodb": {}})).await;
    engine.loads(&world, 1).await;
    is("Ready", "TableNotFound").await;
    let key = world.api::<DynamoAccessKey>().get("mail-trigger").await.unwrap().spec.rights;
    assert_eq!([key.read, key.write].map(|tables| tables.join(" ")), ["Orders Orders.triggers", "Orders.triggers"]);
    engine.call("CreateTable", table("Orders", &["id"])).await.unwrap();
    is("Ready", "NoStream").await;
    assert!(!world.has::<Deployment>("mail-trigger").await);

    let stream = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    engine.call("UpdateTable", json!({"TableName": "Orders", "StreamSpecification": stream})).await.unwrap();
    let pod = world.pod_of("mail-trigger", "--table=Orders").await;
    assert!(has_argument(&pod, r#"--filter={"a": ["$$(AWS_SECRET_ACCESS_KEY)"]}"#));
    world.set_state(&pod, "Running", json!({"terminated": {"exitCode": 2, "message": "a bad pattern"}})).await;
    assert!(is("Ready", "TriggerFailed").await.contains("a bad pattern"));
    let edit =
        Patch::Merge(json!({"spec": {"startingPosition": "LATEST", "parallelizationFactor": 4, "graceSeconds": 5,
            "headersSecretName": "password"}}));
    world.api::<DynamoTrigger>().patch("mail", &PatchParams::default(), &edit).await.unwrap();
    let pod = world.pod_of("mail-trigger", "--starting-position=LATEST").await;
    assert!(has_argument(&pod, "--parallelization-factor=4") && has_argument(&pod, "--grace=5s"));
    assert_eq!(json!(pod)["spec"]["terminationGracePeriodSeconds"], 75);
    world.set_state(&pod, "Running", json!({"running": {}})).await;
    assert_eq!(json!(pod)["spec"]["volumes"][1]["secret"]["secretName"], "password");
    assert_eq!(json!(world.api::<Deployment>().get("mail-trigger").await.unwrap())["spec"]["replicas"], 2);
    is("Ready", "TriggerSilent").await;

    engine.call("CreateTable", table("Orders.triggers", &["kind", "name"])).await.unwrap();
    report(&engine, &[("problem", "the handler has failed")]).await;
    is("Ready", "Running").await;
    assert_eq!(is("Delivering", "Retrying").await, "the handler has failed");
    let status = json!(world.api::<DynamoTrigger>().get("mail").await.unwrap().status);
    assert_eq!([&status["oldestWaiting"], &status["deadLetters"]], [&json!("2001-09-09T01:46:40Z"), &json!(2)]);
    assert!(shows("oldest_record_age_seconds", 8_000_000_000_u64));
    assert!(shows("dead_letters", 2) && shows("missed_records", 0));
    report(&engine, &[("gap", "of a test")]).await;
    assert!(is("Delivering", "RecordsMissed").await.contains("dynamo trigger mail --table Orders --accept-gap"));
    assert!(shows("missed_records", 1));
    is("Stalled", "RecordsMissed").await;

    world.edit(json!({"maintenance": {"hibernate": true}})).await;
    eventually("its pod goes", async || !world.has::<Deployment>("mail-trigger").await).await;
    world.discard::<DynamoTrigger>("mail").await;
    eventually("its alert ends", async || !without_withdrawn(&recorder.handle().render()).contains(&labels)).await;
}
