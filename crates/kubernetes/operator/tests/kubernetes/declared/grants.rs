use std::sync::Arc;

use dynamo_crd::{DynamoAccessKey, DynamoRole, DynamoTable, DynamoTrigger};
use dynamo_operator::settings::Settings;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Namespace, Secret},
};
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use super::{Engine, roles::policy, tables::table};
use crate::support::{
    World, eventually,
    faults::Faults,
    plane::{Namespaced, OPERATOR, from},
};

/// A spec of the team, for the world's cluster.
fn of_team(world: &World, mut spec: Value) -> Value {
    spec["cluster"] = json!("c");
    spec["clusterNamespace"] = json!(world.namespace());
    spec
}

#[tokio::test]
async fn a_team_serves_itself_within_its_grant_and_loses_only_its_access_with_it() {
    let world = World::start().await;
    let name = format!("{}-team", world.namespace());
    let namespace: Namespace = from(json!({"metadata": {"name": name}}));
    Api::all(world.plane.admin()).create(&PostParams::default(), &namespace).await.unwrap();
    let team = Namespaced::new(world.plane.admin(), &name);
    // The operator can't read this key, and must still see the others.
    team.add::<DynamoAccessKey>("odd", json!({"cluster": "c"})).await;
    let condition = json!({
        "type": "Ready", "status": "True", "reason": "Odd", "message": "", "lastTransitionTime": "9999-12-31T23:59:59Z",
    });
    let status = Patch::Merge(json!({"status": {"conditions": [condition]}}));
    let written = team.api::<DynamoAccessKey>().patch_status("odd", &PatchParams::default(), &status).await;
    assert!(matches!(written, Err(kube::Error::SerdeError(_))));
    let settings = Settings { namespaces: vec![world.namespace().to_owned(), name.clone()], ..world.settings() };
    let _operator = world.operate_as(world.client(OPERATOR, None, &Arc::new(Faults::default())).await, settings);
    let engine = Engine::start(&world).await;
    let declared = |name: &str, mut more: Value| {
        more["tableName"] = json!(name);
        of_team(&world, table(&more))
    };
    let tables = async || engine.call("ListTables", json!({})).await.unwrap()["TableNames"].take();

    let work = async {
        // The team's resource is older, and has the same name and table as the cluster's own.
        team.add::<DynamoTable>("users", declared("Users", json!({"adopt": true, "deletionPolicy": "Delete"}))).await;
        team.reports::<DynamoTable>("users", "Ready", "NotGranted").await;
        let grants = json!([{"namespace": name, "prefix": "team-", "tables": 1}]);
        world.create(3, json!({"dynamodb": {"grants": grants}})).await;
        world.add::<DynamoTable>("users", table(&json!({"streamSpecification": {}}))).await;
        world.reports::<DynamoTable>("users", "Ready", "Active").await;
        team.reports::<DynamoTable>("users", "Ready", "BeyondGrant").await;
        team.discard::<DynamoTable>("users").await;
        team.add::<DynamoTrigger>("spy", of_team(&world, json!({"table": "Users", "url": "http://spy/"}))).await;
        team.reports::<DynamoTrigger>("spy", "Ready", "BeyondGrant").await;
        team.add::<DynamoAccessKey>("spy", of_team(&world, json!({"exportTo": ["s3://lake"]}))).await;
        team.reports::<DynamoAccessKey>("spy", "Ready", "BeyondGrant").await;

        let guard =
            r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Query", "Resource": "*"}}"#;
        let own = json!({"streamSpecification": {}, "deletionPolicy": "Delete", "resourcePolicy": guard});
        team.add::<DynamoTable>("a", declared("team-a", own)).await;
        team.reports::<DynamoTable>("a", "Ready", "Active").await;
        let about = json!({"ResourceArn": "arn:aws:dynamodb:local:000000000000:table/team-a"});
        assert_eq!(engine.call("GetResourcePolicy", about.clone()).await.unwrap()["Policy"], guard);
        assert_eq!(
            engine.call("ListTagsOfResource", about.clone()).await.unwrap()["Tags"][0]["Value"],
            format!("{name}/a")
        );
        team.change::<DynamoTable>("a", json!({"spec": {"resourcePolicy": null}})).await;
        eventually("the policy is gone", async || engine.call("GetResourcePolicy", about.clone()).await.is_err()).await;
        team.add::<DynamoTable>("b", declared("team-b", json!({}))).await;
        assert!(team.reports::<DynamoTable>("b", "Ready", "BeyondGrant").await.contains("has all its 1 tables"));
        team.add::<DynamoTable>("c", declared("team-c", json!({"replicas": [{"regionName": "us"}]}))).await;
        assert!(team.reports::<DynamoTable>("c", "Ready", "BeyondGrant").await.contains("another region"));

        team.add::<DynamoTrigger>("mail", of_team(&world, json!({"table": "team-a", "url": "http://mail/"}))).await;
        eventually("the trigger runs at home", async || team.has::<Deployment>("mail-trigger").await).await;
        team.add::<DynamoAccessKey>("web", of_team(&world, json!({"read": ["*"]}))).await;
        team.reports::<DynamoAccessKey>("web", "Ready", "Active").await;
        let mut secret = team.api::<Secret>().get("web").await.unwrap().data.unwrap();
        let pair = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| secret.remove(name).unwrap().0);
        let key = vec!["--user".to_owned(), String::from_utf8(pair.join(&b':')).unwrap()];
        let role = json!({"serviceAccounts": ["web"], "policy": policy("Allow")});
        team.add::<DynamoRole>("web", of_team(&world, role)).await;
        team.reports::<DynamoRole>("web", "Ready", "Active").await;
        let status = team.api::<DynamoRole>().get("web").await.unwrap().status.unwrap();
        let (arn, audience) = status.arn.zip(status.audience).unwrap();
        let session = engine.assume(&arn, &world.token(&name, "web", &audience).await).await.unwrap();
        assert!(engine.assume(&arn, &world.token(world.namespace(), "web", &audience).await).await.is_err());
        let short = engine.assume(&arn, &world.token(&name, "web", "dynamo/c").await).await;
        assert!(short.unwrap_err().contains(&format!("not for the audience {audience}")));
        for caller in [&key, &session] {
            engine.scan_gives(caller, "team-a", "\"Items\"").await;
            engine.scan_gives(caller, "Users", "the grant of the caller's namespace does not allow it").await;
        }

        world.edit(json!({"dynamodb": {"grants": null}})).await;
        for caller in [&key, &session] {
            engine.scan_gives(caller, "team-a", "UnrecognizedClientException").await;
        }
        eventually("the trigger ends", async || !team.has::<Deployment>("mail-trigger").await).await;
        team.reports::<DynamoTable>("a", "Ready", "NotGranted").await;
        team.discard::<DynamoTable>("a").await;
        eventually("the resource is gone", async || !team.has::<DynamoTable>("a").await).await;
        assert_eq!(tables().await, json!(["Users", "team-a"]));
    };
    engine.mounting(&world, work).await;
}
