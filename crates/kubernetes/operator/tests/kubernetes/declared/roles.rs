use dynamo_crd::{DynamoCluster, DynamoRole};
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::{Api, api::PostParams};
use serde_json::{Value, json};

use super::Engine;
use crate::support::{World, eventually, plane::from};

impl World {
    /// A token of the real API server, for a ServiceAccount that is created if it is missing.
    pub async fn token(&self, namespace: &str, account: &str, audience: &str) -> String {
        let accounts = Api::<ServiceAccount>::namespaced(self.plane.admin(), namespace);
        if accounts.get_opt(account).await.unwrap().is_none() {
            accounts.create(&PostParams::default(), &from(json!({"metadata": {"name": account}}))).await.unwrap();
        }
        let request = from(json!({"spec": {"audiences": [audience]}}));
        let response = accounts.create_token_request(account, &PostParams::default(), &request).await.unwrap();
        json!(response)["status"]["token"].as_str().unwrap().to_owned()
    }

    async fn role_is(&self, kind: &str, reason: &str) -> String {
        self.reports::<DynamoRole>("web", kind, reason).await
    }

    async fn sealing_keys(&self) -> Vec<String> {
        let mut entries = self.api::<Secret>().get("c-generated-keys").await.unwrap().data.unwrap();
        let text = String::from_utf8(entries.remove("declared-sealing-keys").unwrap_or_default().0).unwrap();
        text.lines().filter_map(|line| line.strip_prefix("sealing_key = ")).map(str::to_owned).collect()
    }
}

impl Engine {
    /// The credentials of a new session.
    pub async fn assume(&self, arn: &str, token: &str) -> Result<Vec<String>, String> {
        let form = format!("Action=AssumeRoleWithWebIdentity&RoleArn={arn}&WebIdentityToken={token}");
        let xml = self.post(&["-d", &form]).await?;
        let text = |name: &str| xml.split(&format!("<{name}>")).nth(1).unwrap().split('<').next().unwrap().to_owned();
        let user = format!("{}:{}", text("AccessKeyId"), text("SecretAccessKey"));
        Ok(vec!["--user".into(), user, "-H".into(), format!("X-Amz-Security-Token: {}", text("SessionToken"))])
    }

    /// Waits until a Scan gets a response with this text.
    pub async fn scan_gives(&self, credentials: &[String], table: &str, text: &str) {
        eventually(&format!("a Scan of {table} gives {text}"), async || {
            let (Ok(body) | Err(body)) = self.signed_call(credentials, "Scan", &json!({"TableName": table})).await;
            body.contains(text)
        })
        .await;
    }
}

pub fn policy(effect: &str) -> Value {
    json!({"Statement": {"Effect": effect, "Action": "dynamodb:Scan", "Resource": "*"}}).to_string().into()
}

#[tokio::test]
async fn a_pod_gets_sessions_that_outlive_the_operator_and_a_rotation_and_end_with_their_role() {
    // The table does not exist, so this is the answer to a call that is allowed.
    const ALLOWED: &str = "ResourceNotFoundException";
    let world = World::secured().await;
    let operator = world.operator().await;
    let engine = Engine::start(&world).await;
    let namespace = world.namespace();
    let spec = json!({"cluster": "c", "serviceAccounts": ["web"], "policy": policy("Allow")});
    world.add::<DynamoRole>("web", spec.clone()).await;
    world.role_is("Ready", "ClusterNotFound").await;
    world.create(3, json!({"dynamodb": {}, "tls": {}})).await;
    world.role_is("Ready", "Loading").await;
    assert_eq!(world.config_map("web-role").await, None);

    let work = async {
        world.role_is("Ready", "Active").await;
        let data = world.config_map("web-role").await.unwrap().data.unwrap();
        let arn = &data["AWS_ROLE_ARN"];
        assert_eq!(*arn, format!("arn:aws:iam::000000000000:role/{namespace}/web"));
        assert_eq!(data["AWS_ENDPOINT_URL_STS"], format!("https://c.{namespace}.svc:8000"));
        assert!(data["aws-config"].contains("\nweb_identity_token_file = /etc/dynamo/token\n"));
        assert!(data["ca.crt"].contains("BEGIN CERTIFICATE") && data["profile.json"].contains("token_file"));

        drop(operator);
        let audience = world.api::<DynamoRole>().get("web").await.unwrap().status.unwrap().audience.unwrap();
        let token = world.token(namespace, "web", &audience).await;
        let first = engine.assume(arn, &token).await.unwrap();
        engine.scan_gives(&first, "Users", ALLOWED).await;
        for (account, audience, cause) in [("other", &*audience, "does not trust"), ("web", "other", "audience")] {
            let token = world.token(namespace, account, audience).await;
            assert!(engine.assume(arn, &token).await.unwrap_err().contains(cause));
        }

        let _successor = world.operator().await;
        let before = world.sealing_keys().await;
        world.edit(json!({"maintenance": {"sealingKeyRequestedAt": "2026-01-02T00:00:00Z"}})).await;
        world.role_is("Rotated", "Overlap").await;
        assert_eq!(world.sealing_keys().await[1..], before);
        engine.scan_gives(&first, "Users", ALLOWED).await;

        world.change::<DynamoRole>("web", json!({"spec": {"policy": policy("Maybe")}})).await;
        let why = world.role_is("Ready", "Invalid").await;
        assert!(
            why.starts_with("policy: statement 1: its Effect") && why.ends_with("keeps its former rights"),
            "{why}"
        );
        engine.scan_gives(&first, "Users", ALLOWED).await;
        world.change::<DynamoRole>("web", json!({"spec": {"policy": policy("Deny")}})).await;
        engine.scan_gives(&first, "Users", "statement 1 of the caller's policy denies it").await;

        world.edit(json!({"version": "0.5.0"})).await;
        assert!(world.reports::<DynamoCluster>("c", "Degraded", "NodesTooOld").await.contains("delete those first"));
        world.edit(json!({"version": null})).await;

        // A second role keeps the sealing keys.
        world.add::<DynamoRole>("other", json!({"cluster": "c"})).await;
        world.reports::<DynamoRole>("other", "Ready", "Active").await;
        world.discard::<DynamoRole>("web").await;
        eventually("its ConfigMap is gone", async || world.config_map("web-role").await.is_none()).await;
        world.add::<DynamoRole>("web", spec).await;
        world.role_is("Ready", "Active").await;
        engine.scan_gives(&engine.assume(arn, &token).await.unwrap(), "Users", ALLOWED).await;
        engine.scan_gives(&first, "Users", "was deleted").await;
    };
    engine.mounting(&world, work).await;
}
