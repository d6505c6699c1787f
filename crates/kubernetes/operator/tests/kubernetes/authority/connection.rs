//! Tests the Secrets that applications connect with: the endpoint, and certificates for clients.

use std::collections::BTreeMap;

use dynamo_crd::{ClientRole, TlsClient, TlsMode, names};
use dynamo_operator::authority::{Authority, AuthorityError, TRUST_KEY};
use dynamo_operator_planner::certificates::Step;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};
use x509_parser::parse_x509_certificate;

use super::stage::{CALLED, NOW_S, Stage};
use crate::support::plane::from;

const DAY_S: u64 = 86_400;

impl Stage {
    /// Runs one reconcile of an operator that has just started.
    async fn connect(&self, wall_s: u64) -> Result<(), AuthorityError> {
        let operator = Authority::new(self.client.clone(), self.serving.clone());
        let authorities = operator.observe(&self.cluster).await?;
        operator.ensure_client_secrets(&self.cluster, CALLED, &authorities, wall_s).await
    }

    async fn data(&self, name: &str) -> Option<BTreeMap<String, String>> {
        let secret: Secret = self.api().get_opt(name).await.unwrap()?;
        let text = |(key, bytes): (String, k8s_openapi::ByteString)| (key, String::from_utf8(bytes.0).unwrap());
        Some(secret.data.unwrap_or_default().into_iter().map(text).collect())
    }

    /// Sets `spec.dynamodb`. Returns the Secret of the generated key if there is one, and the key files that nodes
    /// mount.
    async fn with_dynamodb(&mut self, spec: Value) -> (BTreeMap<String, String>, Vec<String>) {
        self.cluster.spec.dynamodb = from(spec);
        self.connect(NOW_S).await.unwrap();
        let mark = self.plane.mark();
        self.connect(NOW_S).await.unwrap();
        assert!(self.plane.writes_since(mark).is_empty(), "a settled cluster was written to");
        let files = self.data(&names::generated_keys("shop")).await.unwrap();
        let connection = self.data(&names::connection("shop")).await.unwrap();
        assert!(connection.keys().all(|entry| !entry.contains("key")), "it has credentials: {:?}", connection.keys());
        assert_eq!(connection.contains_key("dynamodb-endpoint"), self.cluster.spec.dynamodb.is_some());
        (self.data(&names::admin_key("shop")).await.unwrap_or_default(), files.into_values().collect())
    }

    async fn bundle(&self) -> String {
        self.trust().await.unwrap().data.unwrap()[TRUST_KEY].clone()
    }
}

fn web(role: ClientRole) -> TlsClient {
    TlsClient { name: "web".to_owned(), role }
}

/// Whom a certificate identifies, and in how many days it expires.
fn says(data: &BTreeMap<String, String>, now_s: u64) -> (String, u64) {
    let der = CertificateDer::from_pem_slice(data["tls.crt"].as_bytes()).unwrap();
    let (_, parsed) = parse_x509_certificate(&der).unwrap();
    let names = &parsed.subject_alternative_name().unwrap().unwrap().value.general_names;
    let until_s = u64::try_from(parsed.validity().not_after.timestamp()).unwrap();
    (names.iter().map(ToString::to_string).collect(), (until_s - now_s) / DAY_S)
}

#[tokio::test]
async fn applications_find_the_endpoint_and_whom_to_trust_in_a_secret_that_goes_with_the_cluster() {
    let mut stage = Stage::set().await;
    let name = names::connection("shop");
    stage.connect(NOW_S).await.unwrap();
    assert_eq!(stage.data(&name).await, None, "pods that mount it would start without an authority");
    stage.settle(NOW_S).await;
    stage.connect(NOW_S).await.unwrap();
    let data = stage.data(&name).await.unwrap();
    let host = stage.host("shop");
    let endpoint = format!("{host}:7400");
    let entries = ["host", "port", "endpoint"].map(|key| data[key].as_str());
    assert_eq!(entries, [&host, "7400", &endpoint]);
    assert_eq!(data["ca.crt"], stage.bundle().await);
    let profile: Value = serde_json::from_str(&data["profile.json"]).unwrap();
    assert_eq!(profile, json!({"endpoint": endpoint, "tls_ca": "ca.crt"}));
    let secret: Secret = stage.api().get(&name).await.unwrap();
    assert_eq!(secret.owner_references()[0].uid, stage.cluster.uid().unwrap(), "it goes though volumes are kept");

    let mark = stage.plane.mark();
    stage.connect(NOW_S + 1000).await.unwrap();
    assert!(stage.plane.writes_since(mark).is_empty(), "a settled cluster was written to");

    // What is edited is corrected, what is added stays, and what is deleted comes back.
    let edit = Patch::Merge(json!({"stringData": {"endpoint": "elsewhere:1", "theirs": "stays"}}));
    stage.api::<Secret>().patch(&name, &PatchParams::default(), &edit).await.unwrap();
    stage.connect(NOW_S).await.unwrap();
    let repaired = stage.data(&name).await.unwrap();
    assert_eq!((repaired["endpoint"].as_str(), repaired["theirs"].as_str()), (endpoint.as_str(), "stays"));
    stage.api::<Secret>().delete(&name, &DeleteParams::default()).await.unwrap();
    stage.connect(NOW_S).await.unwrap();
    assert_eq!(stage.data(&name).await, Some(data));

    access_keys_are_generated_rotated_and_revoked(&mut stage).await;

    // With plaintext there are no authorities to trust.
    stage.api::<Secret>().delete(&name, &DeleteParams::default()).await.unwrap();
    stage.cluster.spec.tls.mode = TlsMode::Plaintext;
    stage.connect(NOW_S).await.unwrap();
    let plain = stage.data(&name).await.unwrap();
    assert_eq!((plain.contains_key("ca.crt"), plain["profile.json"].contains("tls_ca")), (false, false));
    for (spec, scheme) in [(json!({}), "http"), (json!({"certificateSecretName": "theirs"}), "https")] {
        assert_eq!(stage.with_dynamodb(spec).await.0["dynamodb-endpoint"], format!("{scheme}://{host}:8000"));
    }
}

async fn access_keys_are_generated_rotated_and_revoked(stage: &mut Stage) {
    const ID: &str = "dynamodb-access-key-id";
    const SECRET: &str = "dynamodb-secret-access-key";
    assert_eq!(stage.data(&names::generated_keys("shop")).await, None);

    let (first, files) = stage.with_dynamodb(json!({})).await;
    assert_eq!([&first["dynamodb-endpoint"], &first[ID]], [&format!("https://{}:8000", stage.host("shop")), "key1"]);
    assert!(files.len() == 1 && files[0].contains(&first[SECRET]));

    // Nodes get the new key before applications do, and keep the old one until it is removed.
    let (unchanged, both) = stage.with_dynamodb(json!({"generatedKeys": ["key1", "key2"]})).await;
    assert_eq!((&unchanged, &both[0]), (&first, &files[0]));
    let (second, files) = stage.with_dynamodb(json!({"generatedKeys": ["key2", "key1"]})).await;
    assert!(files == both && second[ID] == "key2" && both[1].contains(&second[SECRET]));
    assert_ne!(second[SECRET], first[SECRET]);
    assert_eq!(stage.with_dynamodb(json!({"generatedKeys": ["key2"]})).await, (second, both[1..].to_vec()));

    let (off, files) = stage.with_dynamodb(Value::Null).await;
    assert!(off.is_empty() && files == both[1..], "older pods still mount the keys");
    let (keyless, files) = stage.with_dynamodb(json!({"generatedKeys": []})).await;
    assert!(files.is_empty() && keyless.is_empty());
}

#[tokio::test]
async fn a_client_that_is_listed_has_a_certificate_of_its_role_until_it_is_not_listed_any_more() {
    let mut stage = Stage::set().await;
    stage.settle(NOW_S).await;
    stage.cluster.spec.tls.clients = vec![web(ClientRole::Client)];
    stage.connect(NOW_S).await.unwrap();
    let name = names::client("shop", "web");
    let first = stage.data(&name).await.unwrap();
    assert_eq!(says(&first, NOW_S), ("URI(dynamo:/prod%2Fshop%2F1a2b3c4d/client/web)".to_owned(), 90));
    assert_eq!(
        (first["ca.crt"].clone(), first["endpoint"].clone()),
        (stage.bundle().await, stage.host("shop") + ":7400")
    );
    let profile: Value = serde_json::from_str(&first["profile.json"]).unwrap();
    assert_eq!((&profile["tls_cert"], &profile["tls_key"]), (&json!("tls.crt"), &json!("tls.key")));
    let secret: Secret = stage.api().get(&name).await.unwrap();
    assert_eq!(secret.type_.as_deref(), Some("kubernetes.io/tls"));

    // The certificate is kept for two thirds of its life, and then renewed.
    let mark = stage.plane.mark();
    stage.connect(NOW_S + 59 * DAY_S).await.unwrap();
    assert!(stage.plane.writes_since(mark).is_empty());
    stage.connect(NOW_S + 61 * DAY_S).await.unwrap();
    let second = stage.data(&name).await.unwrap();
    assert_eq!(says(&second, NOW_S + 61 * DAY_S).1, 90);
    assert_ne!(second["tls.key"], first["tls.key"]);

    stage.cluster.spec.tls.clients = vec![web(ClientRole::Admin)];
    stage.connect(NOW_S + 61 * DAY_S).await.unwrap();
    assert!(says(&stage.data(&name).await.unwrap(), NOW_S).0.contains("/admin/web"));
    // The key does not belong to the certificate, so both are replaced.
    let edit = Patch::Merge(json!({"stringData": {"tls.key": first["tls.key"]}}));
    stage.api::<Secret>().patch(&name, &PatchParams::default(), &edit).await.unwrap();
    stage.connect(NOW_S + 61 * DAY_S).await.unwrap();
    assert_ne!(stage.data(&name).await.unwrap()["tls.key"], first["tls.key"]);

    // Only what the operator created for a client is deleted.
    let foreign: Secret = from(json!({"metadata": {"name": "theirs", "labels": {"dynamo-k8s.io/client": "web"}}}));
    stage.api::<Secret>().create(&PostParams::default(), &foreign).await.unwrap();
    stage.cluster.spec.tls.clients = vec![];
    stage.connect(NOW_S).await.unwrap();
    assert_eq!(stage.data(&name).await, None);
    assert!(stage.api::<Secret>().get_opt("theirs").await.unwrap().is_some());
    assert!(stage.data(&names::connection("shop")).await.is_some());
}

#[tokio::test]
async fn a_first_client_the_plugin_and_prometheus_get_certificates_without_an_entry() {
    let mut stage = Stage::set().await;
    stage.settle(NOW_S).await;
    let holder = async |stage: &Stage, secret: &str| {
        stage.connect(NOW_S).await.unwrap();
        let (uri, _) = says(&stage.data(secret).await?, NOW_S);
        Some(uri.split_once("1a2b3c4d/").unwrap().1.trim_end_matches(')').to_owned())
    };
    assert_eq!(holder(&stage, "shop-client-default").await.unwrap(), "client/default");
    assert_eq!(holder(&stage, "shop-client-kubectl").await.unwrap(), "admin/kubectl");
    assert_eq!(holder(&stage, "shop-metrics").await, None);

    stage.cluster.spec.service_monitor = true;
    stage.cluster.status = from(json!({"version": "0.5.0"}));
    assert_eq!(holder(&stage, "shop-metrics").await.unwrap(), "client/prometheus");
    stage.cluster.status = from(json!({"version": "0.6.0"}));
    assert_eq!(holder(&stage, "shop-metrics").await.unwrap(), "metrics/prometheus");
    stage.cluster.spec.service_monitor = false;
    assert_eq!(holder(&stage, "shop-metrics").await, None);

    stage.cluster.spec.tls.clients = vec![TlsClient { name: "kubectl".to_owned(), role: ClientRole::Backup }];
    assert_eq!(holder(&stage, "shop-client-kubectl").await.unwrap(), "backup/kubectl");
}

#[tokio::test]
async fn clients_have_a_certificate_of_the_new_authority_as_soon_as_it_signs() {
    let mut stage = Stage::set().await;
    stage.settle(NOW_S).await;
    stage.cluster.spec.tls.clients = vec![web(ClientRole::Client)];
    stage.connect(NOW_S).await.unwrap();
    let name = names::client("shop", "web");
    let first = stage.data(&name).await.unwrap();
    let step = async |stage: &Stage, step: fn(String) -> Step, of: &str| {
        let operator = Authority::new(stage.client.clone(), stage.serving.clone());
        let authorities = operator.ensure(&stage.cluster).await.unwrap();
        operator.step(&stage.cluster, &authorities, &step(of.to_owned()), NOW_S + 100).await.unwrap();
        operator.ensure(&stage.cluster).await.unwrap();
        stage.connect(NOW_S + 100).await.unwrap();
        stage.data(&names::client("shop", "web")).await.unwrap()
    };
    step(&stage, |_| Step::Make, "").await;
    let newest = newest(&stage).await;
    let trusting = step(&stage, Step::Trust, &newest).await;
    assert_eq!(trusting["ca.crt"].matches("BEGIN CERTIFICATE").count(), 2, "both are trusted first");
    assert_eq!(trusting["tls.crt"], first["tls.crt"]);
    let signed = step(&stage, Step::Sign, &newest).await;
    assert_ne!(signed["tls.crt"], first["tls.crt"]);
    assert_eq!(signed["ca.crt"], stage.bundle().await);
}

/// The newest authority.
async fn newest(stage: &Stage) -> String {
    let operator = Authority::new(stage.client.clone(), stage.serving.clone());
    let authorities = operator.observe(&stage.cluster).await.unwrap();
    operator.observed(&stage.cluster, &authorities, NOW_S).unwrap().newest().unwrap().clone()
}

#[tokio::test]
async fn a_secret_that_somebody_has_made_is_left_and_stops_only_what_was_asked_for() {
    let mut stage = Stage::set().await;
    stage.settle(NOW_S).await;
    for name in [names::connection("shop"), names::client("shop", "web")] {
        let foreign: Secret = from(json!({"metadata": {"name": name}, "stringData": {"a": "b"}}));
        stage.api::<Secret>().create(&PostParams::default(), &foreign).await.unwrap();
    }
    // A cluster from before this release may have a Secret of that name beside it.
    stage.connect(NOW_S).await.unwrap();
    stage.cluster.spec.tls.clients = vec![web(ClientRole::Client)];
    match stage.connect(NOW_S).await {
        Err(AuthorityError::NotOurs { kind: "Secret", name }) => assert_eq!(name, names::client("shop", "web")),
        other => panic!("{other:?}"),
    }
    for name in [names::connection("shop"), names::client("shop", "web")] {
        assert_eq!(stage.data(&name).await.unwrap()["a"], "b");
    }
}
