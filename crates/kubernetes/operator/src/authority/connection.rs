//! The Secrets that applications mount to connect to a cluster.
//!
//! `<cluster>-connection` has the endpoints and the authorities of the nodes' certificates, and no credentials.
//! The other Secrets have the same, and one credential each:
//!
//! - `<cluster>-admin-key`: the generated access key of the DynamoDB API.
//! - `<cluster>-client-<name>`: a certificate, for each client in `spec.tls.clients`, a first one, and the plugin.
//! - `<cluster>-metrics`: a certificate for Prometheus.
//!
//! Each Secret has a `profile.json`, which `dynamo --profile` reads from the mounted folder.
//!
//! All of them are deleted with the resource. A certificate is replaced after two thirds of its life, when another
//! authority signs, and when its client gets another role. While no authority signs, nothing is written. Pods that
//! mount the Secret then wait for it, which is better than starting without a certificate.

use std::collections::BTreeMap;

use dynamo_crd::{Access, ClientAuth, ClientRole, DynamoCluster, TlsClient, TlsMode, names};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, Preconditions},
};
use rcgen::KeyPair;
use serde_json::json;

use super::{
    access_keys::AccessKey,
    ca::{Anchor, Ca, Leaf, Unusable, generate_key},
    credentials,
    names::client,
    objects::{AuthorityError, DataObject, Objects},
    state::Data,
};
use crate::{
    api_errors::is_stale,
    render::{CLIENT_PORT, DYNAMODB_PORT},
    undecided::is_release_0_5,
};

/// The label that names a Secret's client.
pub const LABEL_CLIENT: &str = "dynamo-k8s.io/client";
/// The label of the Secrets that the operator issues although the spec does not list them.
const LABEL_ISSUED: &str = "dynamo-k8s.io/issued";

/// The entries for the endpoint.
const HOST: &str = "host";
const PORT: &str = "port";
const ENDPOINT: &str = "endpoint";
const PROFILE: &str = "profile.json";
/// The entries for certificates, named as in every Secret of the type `kubernetes.io/tls`.
pub(crate) const TRUST: &str = "ca.crt";
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
/// The entries for the DynamoDB API. They do not have AWS's names, because an application may have AWS keys, too.
pub(crate) const DYNAMODB_ENDPOINT: &str = "dynamodb-endpoint";
const DYNAMODB_KEY_ID: &str = "dynamodb-access-key-id";
const DYNAMODB_SECRET: &str = "dynamodb-secret-access-key";

/// A Secret that should exist.
struct WantedSecret {
    name: String,
    /// The client whose certificate it has.
    client: Option<TlsClient>,
    /// Whether it has the generated access key.
    has_access_key: bool,
    /// Whether `spec.tls.clients` asks for it.
    is_listed: bool,
}

/// What the Secrets of a cluster are made from.
pub(super) struct SecretInputs<'a> {
    pub(super) cluster: &'a DynamoCluster,
    /// The nodes' name for their cluster.
    pub(super) cluster_name: &'a str,
    /// The authorities of the nodes' certificates, in PEM. `None`: the nodes use plaintext.
    pub(super) trust: Option<&'a str>,
    /// The authority that signs clients' certificates. `None`: there is none at the moment.
    pub(super) signer: Option<&'a Ca>,
    /// The generated key for the DynamoDB API, if there is one.
    pub(super) access_key: Option<AccessKey>,
    pub(super) wall_s: u64,
}

impl SecretInputs<'_> {
    /// Writes the Secrets that differ, and deletes those that are not wanted any more.
    pub(super) async fn ensure(&self, objects: &Objects) -> Result<(), AuthorityError> {
        let secrets = self.secrets();
        for secret in &secrets {
            match self.ensure_one(objects, secret).await {
                // The spec does not ask for this Secret, and a user may already have one of this name.
                Err(AuthorityError::NotOurs { .. }) if !secret.is_listed => {
                    tracing::warn!(
                        namespace = objects.namespace,
                        cluster = objects.cluster,
                        secret = secret.name,
                        "somebody else's Secret has the name of one that the operator issues: it was left as it is; \
                         rename or delete it, and the operator makes its own"
                    );
                }
                outcome => outcome?,
            }
        }
        prune(objects, &secrets).await
    }

    fn secrets(&self) -> Vec<WantedSecret> {
        let cluster = self.cluster.name_any();
        let spec = &self.cluster.spec;
        let plain = |name, has_access_key| WantedSecret { name, client: None, has_access_key, is_listed: false };
        let mut secrets = Vec::new();
        // It comes first, so that the key is in one of the two Secrets at all times.
        if self.access_key.is_some() {
            secrets.push(plain(names::admin_key(&cluster), true));
        }
        // Applications of release 0.5 read the key from this Secret, and would not start without it.
        secrets.push(plain(names::connection(&cluster), self.cluster.access() == Access::Undecided));
        for client in &spec.tls.clients {
            let name = names::client(&cluster, &client.name);
            secrets.push(WantedSecret { name, client: Some(client.clone()), has_access_key: false, is_listed: true });
        }
        if spec.tls.mode != TlsMode::OperatorCA {
            return secrets;
        }

        // The operator also issues some certificates that the spec does not list.
        let mut issue = |name: String, client: &str, role| {
            if secrets.iter().all(|secret| secret.name != name) {
                let client = Some(TlsClient { name: client.to_owned(), role });
                secrets.push(WantedSecret { name, client, has_access_key: false, is_listed: false });
            }
        };
        issue(names::client(&cluster, names::DEFAULT_CLIENT), names::DEFAULT_CLIENT, ClientRole::Client);
        issue(names::client(&cluster, names::PLUGIN_CLIENT), names::PLUGIN_CLIENT, ClientRole::Admin);
        if spec.service_monitor && spec.required_auth() == ClientAuth::Certificate {
            // Nodes of release 0.5 know no certificate of the role `metrics`.
            let version = self.cluster.status.as_ref().and_then(|status| status.version.as_deref());
            let role = if version.is_some_and(is_release_0_5) { ClientRole::Client } else { ClientRole::Metrics };
            issue(names::metrics(&cluster), "prometheus", role);
        }
        secrets
    }

    async fn ensure_one(&self, objects: &Objects, secret_spec: &WantedSecret) -> Result<(), AuthorityError> {
        let name = &secret_spec.name;
        let found: Option<Secret> = objects.get(name).await?;
        let present = found.as_ref().map(DataObject::data).unwrap_or_default();
        let Some(wanted) = self.wanted(secret_spec, &present)? else { return Ok(()) };

        let Some(found) = found else {
            let mut metadata = objects.metadata(name);
            let (label, value) = match &secret_spec.client {
                Some(client) if secret_spec.is_listed => (LABEL_CLIENT, client.name.as_str()),
                _ => (LABEL_ISSUED, "true"),
            };
            metadata.labels.get_or_insert_default().insert(label.to_owned(), value.to_owned());
            let type_ = if secret_spec.client.is_some() { "kubernetes.io/tls" } else { "Opaque" };
            let mut secret = Secret { metadata, type_: Some(type_.to_owned()), ..Secret::default() };
            secret.set(wanted);
            return objects.create(&secret).await;
        };

        // These entries are removed unless they are wanted.
        let optional = [DYNAMODB_ENDPOINT, DYNAMODB_KEY_ID, DYNAMODB_SECRET];
        let mut entries = BTreeMap::from(optional.map(|key| (key.to_owned(), None)));
        entries.extend(wanted.into_iter().map(|(key, text)| (key, Some(text))));
        let is_up_to_date = entries.iter().all(|(key, text)| present.get(key) == text.as_ref());
        if is_up_to_date && objects.is_rightly_owned(&found) {
            return Ok(());
        }
        objects.put::<Secret>(name, found.resource_version().as_deref(), entries).await
    }

    /// What the Secret should contain. `None`: it can't be made now.
    fn wanted(&self, secret_spec: &WantedSecret, present: &Data) -> Result<Option<Data>, Unusable> {
        let host = format!("{}.{}.svc", names::client_service(&self.cluster.name_any()), self.namespace());
        let endpoint = format!("{host}:{CLIENT_PORT}");
        let mut profile = json!({"endpoint": endpoint});
        let mut data: Data = [(HOST, host.clone()), (PORT, CLIENT_PORT.to_string()), (ENDPOINT, endpoint)]
            .map(|(key, text)| (key.to_owned(), text))
            .into();

        if let Some(trust) = self.trust {
            profile["tls_ca"] = json!(TRUST);
            data.insert(TRUST.to_owned(), trust.to_owned());
        }
        if let Some(client) = &secret_spec.client {
            let Some((certificate, key)) = self.key_pair(client, present)? else { return Ok(None) };
            profile["tls_cert"] = json!(CERTIFICATE);
            profile["tls_key"] = json!(KEY);
            data.extend([(CERTIFICATE.to_owned(), certificate), (KEY.to_owned(), key)]);
        } else {
            data.extend(self.dynamodb(&host, secret_spec));
        }

        data.insert(PROFILE.to_owned(), format!("{profile}\n"));
        Ok(Some(data))
    }

    /// The entries for the DynamoDB API.
    fn dynamodb(&self, host: &str, secret_spec: &WantedSecret) -> Data {
        let Some(dynamodb) = &self.cluster.spec.dynamodb else { return Data::new() };
        let scheme = if self.trust.is_some() || dynamodb.certificate_secret_name.is_some() { "https" } else { "http" };
        let mut data = Data::from([(DYNAMODB_ENDPOINT.to_owned(), format!("{scheme}://{host}:{DYNAMODB_PORT}"))]);
        if let Some(AccessKey { id, secret }) = &self.access_key
            && secret_spec.has_access_key
        {
            data.extend([(DYNAMODB_KEY_ID.to_owned(), id.clone()), (DYNAMODB_SECRET.to_owned(), secret.clone())]);
        }
        data
    }

    /// A client's certificate and key. The present ones stay as long as they are good.
    pub(super) fn key_pair(
        &self,
        tls_client: &TlsClient,
        present: &Data,
    ) -> Result<Option<(String, String)>, Unusable> {
        let leaf = client(self.cluster_name, tls_client, self.cluster.spec.tls.certificate_days);
        let present_pair = present.get(CERTIFICATE).cloned().zip(present.get(KEY).cloned());
        let Some(signer) = self.signer else { return Ok(present_pair) };
        if let Some((certificate, key)) = &present_pair
            && is_current(certificate, key, signer, &leaf, self.wall_s)
        {
            return Ok(present_pair);
        }

        // Another region has a copy of a link's key, and gets only the new certificate.
        let reused_key = match present_pair {
            Some((_, key)) if tls_client.role == ClientRole::Link => KeyPair::from_pem(&key).ok(),
            _ => None,
        };
        let key = match reused_key {
            Some(key) => key,
            None => generate_key()?,
        };
        Ok(Some((signer.sign(&key, &leaf, self.wall_s)?, key.serialize_pem())))
    }

    fn namespace(&self) -> String {
        self.cluster.namespace().unwrap_or_default()
    }
}

/// Deletes the Secrets that are not wanted any more. Copies of a certificate stay valid until they expire.
async fn prune(objects: &Objects, wanted: &[WantedSecret]) -> Result<(), AuthorityError> {
    for label in [LABEL_CLIENT, LABEL_ISSUED] {
        for secret in objects.secrets_with(label).await? {
            if wanted.iter().all(|wanted| wanted.name != secret.name_any()) {
                objects.delete(&secret).await?;
            }
        }
    }
    Ok(())
}

/// Whether a certificate is like one that would be signed now, and still has a third of its life left.
fn is_current(certificate: &str, key: &str, signer: &Ca, leaf: &Leaf, wall_s: u64) -> bool {
    let Ok(chain) = credentials::chain_of(certificate) else { return false };
    let Some(parsed) = Anchor::all_of(certificate).into_iter().next() else { return false };
    let lifetime = parsed.lifetime;
    let wanted_s = leaf.seconds.min(lifetime.until_s.saturating_sub(lifetime.from_s));
    let is_young = wall_s < lifetime.from_s + wanted_s / 3 * 2;
    let uris = credentials::uris_of(&chain[0]);
    is_young
        && leaf.uri.as_ref().is_some_and(|uri| uris == [uri.clone()])
        && credentials::is_pair(&chain[0], key)
        && credentials::is_signed_by(&chain[0], &signer.anchor.certificate, wall_s)
}

impl Objects {
    /// Makes the resource the owner of the objects, even if the volumes stay.
    pub(super) fn deleted_with_resource(mut self) -> Self {
        self.is_deleted_with_resource = true;
        self
    }

    async fn create(&self, secret: &Secret) -> Result<(), AuthorityError> {
        let created = self.api::<Secret>().create(&super::objects::params(), secret).await;
        created.map_err(|error| self.refused::<Secret>("create", &secret.name_any(), error))?;
        Ok(())
    }

    /// This resource's Secrets that have a label.
    async fn secrets_with(&self, label: &str) -> Result<Vec<Secret>, AuthorityError> {
        let found: Vec<Secret> = match &self.watched {
            Some(watched) => {
                let all: BTreeMap<_, _> = watched.secrets.of(&self.namespace, &self.cluster);
                all.into_values()
                    .filter(|secret| secret.labels().contains_key(label))
                    .map(|secret| (*secret).clone())
                    .collect()
            }
            None => {
                let selector = format!("{label},{}={}", names::LABEL_CLUSTER, self.cluster);
                let listed = self.api::<Secret>().list(&ListParams::default().labels(&selector)).await;
                listed.map_err(|error| self.refused::<Secret>("list", "", error))?.items
            }
        };
        Ok(found.into_iter().filter(|secret| self.owns(secret)).collect())
    }

    async fn delete(&self, secret: &Secret) -> Result<(), AuthorityError> {
        let preconditions = Preconditions { uid: secret.uid(), resource_version: None };
        let params = DeleteParams::default().preconditions(preconditions);
        let secrets: Api<Secret> = self.api();
        match secrets.delete(&secret.name_any(), &params).await {
            Ok(_) => Ok(()),
            // It is gone, or was replaced by another object.
            Err(error) if is_stale(&error) => Ok(()),
            Err(error) => Err(self.refused::<Secret>("delete", &secret.name_any(), error)),
        }
    }
}
