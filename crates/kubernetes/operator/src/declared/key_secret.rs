//! The Secret of a DynamoAccessKey, which `envFrom` turns into an SDK's configuration, and the pods that use it.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoAccessKey, DynamoCluster, DynamoTrigger, names};
use k8s_openapi::{
    api::core::v1::{Pod, Secret},
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::{
    Resource, ResourceExt,
    api::{ListParams, PostParams},
};
use serde_json::{Value, json};

use super::key_file::KeyPair;
use crate::{
    api_errors::is_conflict,
    authority::{DYNAMODB_ENDPOINT, DataObject, TRUST},
    context::{Context, id_of},
    dependent::{api, is_owned_by, name_is_taken, reported_error, seconds},
    status::ReportedError,
};

const ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
/// The AWS SDK for Rust ignores `AWS_CA_BUNDLE`, and so do the libraries that wrap it. It reads the folders in this
/// variable. `SSL_CERT_FILE` would do too, but the whole process would then trust no public authority.
const TRUSTED_FOLDERS: &str = "SSL_CERT_DIR";
/// Where Linux distributions keep the public authorities.
const SYSTEM_FOLDERS: &str = "/etc/ssl/certs:/etc/pki/tls/certs";
/// How many pods are listed in one request.
const PAGE_SIZE: u32 = 200;

/// The resource's Secret, if it exists. The API server is asked unless the cache has the resource's own.
pub(super) async fn find(context: &Context, key: &DynamoAccessKey) -> Result<Option<Secret>, ReportedError> {
    let name = key.secret_name();
    let cached = context.caches.secrets.get(&key.namespace().unwrap_or_default(), &name);
    if let Some(cached) = cached.filter(|cached| is_owned_by(&**cached, key)) {
        return Ok(Some(Secret::clone(&cached)));
    }
    match api::<Secret>(context, key).get_opt(&name).await? {
        Some(found) if !is_owned_by(&found, key) && !is_orphan(&found, key) => Err(name_is_taken::<Secret>(&name)),
        found => Ok(found),
    }
}

/// Whether the operator wrote this Secret for a key of the cluster, and it has lost its owner. Tools that restore
/// objects remove their owners. A Secret with the owner of a deleted resource is no orphan: its key may have leaked.
fn is_orphan(secret: &Secret, key: &DynamoAccessKey) -> bool {
    secret.owner_references().is_empty()
        && secret.labels().get(names::LABEL_CLUSTER) == Some(&key.spec.cluster)
        && secret.name_any() != names::connection(&key.spec.cluster)
        && pair_in(secret).is_some()
}

/// The key in a resource's Secret.
pub(super) fn pair_in(secret: &Secret) -> Option<KeyPair> {
    let mut data = secret.data();
    Some(KeyPair { id: data.remove(ID)?, secret: data.remove(SECRET)? }).filter(KeyPair::is_well_formed)
}

/// Writes the Secret unless `found` has its owner, this key, and the present endpoint and authorities.
pub(super) async fn ensure(
    context: &Context,
    key: &DynamoAccessKey,
    cluster: &DynamoCluster,
    pair: &KeyPair,
    found: &mut Option<Secret>,
) -> Result<(), ReportedError> {
    let mut data = data(context, key, cluster, pair)?;
    if !gets_trusted_folders(key, found.as_ref()) {
        data.remove(TRUSTED_FOLDERS);
    }
    if found.as_ref().is_some_and(|found| found.data() == data && is_owned_by(found, key)) {
        return Ok(());
    }

    let owner = key.owner_ref(&()).map(|owner| OwnerReference { controller: Some(true), ..owner });
    let metadata = ObjectMeta { name: Some(key.secret_name()), ..ObjectMeta::default() };
    let mut secret = found.clone().unwrap_or_else(|| Secret::empty(metadata));
    if !is_owned_by(&secret, key) {
        secret.owner_references_mut().extend(owner);
    }
    secret.labels_mut().insert(names::LABEL_CLUSTER.to_owned(), cluster.name_any());
    secret.set(data);

    let secrets = api::<Secret>(context, key);
    let params = PostParams::default();
    let written = match found {
        Some(_) => secrets.replace(&key.secret_name(), &params, &secret).await,
        None => secrets.create(&params, &secret).await,
    };
    match written {
        Err(error) if is_conflict(&error) => {
            return Err(reported_error("Updating", "the Secret has changed meanwhile: the operator looks again"));
        }
        written => *found = Some(written?),
    }
    Ok(())
}

/// Whether the Secret gets [`TRUSTED_FOLDERS`]. All TLS clients of a process read that variable. So an application that
/// runs without it does not get it. Nor does a trigger, whose `caSecretName` names the only authorities for its
/// handler.
fn gets_trusted_folders(key: &DynamoAccessKey, found: Option<&Secret>) -> bool {
    let is_of_trigger = key.owner_references().iter().any(|owner| owner.kind == DynamoTrigger::kind(&()));
    !is_of_trigger && found.is_none_or(|found| found.data().contains_key(TRUSTED_FOLDERS))
}

/// The variables and files that the Secret should have.
fn data(
    context: &Context,
    key: &DynamoAccessKey,
    cluster: &DynamoCluster,
    pair: &KeyPair,
) -> Result<BTreeMap<String, String>, ReportedError> {
    let (namespace, name) = id_of(cluster);
    let name = names::connection(&name);
    let connection = context.caches.secrets.get(&namespace, &name).map(|secret| secret.data()).unwrap_or_default();
    let not_ready = || reported_error("ClusterNotReady", format!("waiting until Secret {name} has the API's endpoint"));
    let endpoint = connection.get(DYNAMODB_ENDPOINT).ok_or_else(not_ready)?;
    let region = cluster.spec.region.as_ref().map_or("us-east-1", |region| &region.name);
    let mut data = vec![
        (ID, pair.id.as_str()),
        (SECRET, &pair.secret),
        ("AWS_ENDPOINT_URL_DYNAMODB", endpoint),
        ("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", endpoint),
        ("AWS_REGION", region),
        ("AWS_DEFAULT_REGION", region),
        // Retries get past a lost node.
        ("AWS_RETRY_MODE", "standard"),
        ("AWS_MAX_ATTEMPTS", "10"),
    ];

    let path = format!("{}/{TRUST}", key.spec.mount_path);
    let folders = format!("{}:{SYSTEM_FOLDERS}", key.spec.mount_path);
    // The operator does not know the authority of the user's own certificate.
    let has_own_certificate = cluster.spec.dynamodb.as_ref().is_some_and(|api| api.certificate_secret_name.is_some());
    if let Some(trust) = connection.get(TRUST)
        && !has_own_certificate
    {
        data.extend([(TRUST, trust.as_str()), ("AWS_CA_BUNDLE", &path), ("NODE_EXTRA_CA_CERTS", &path)]);
        data.push((TRUSTED_FOLDERS, &folders));
    }
    Ok(data.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect())
}

/// The pods that refer to the Secret, and have a container that runs since `until_s` or longer. A container reads its
/// variables only when it starts.
pub(super) async fn old_pods(
    context: &Context,
    key: &DynamoAccessKey,
    until_s: u64,
) -> Result<Vec<String>, ReportedError> {
    let pods = api::<Pod>(context, key);
    let name = key.secret_name();
    let is_old = |pod: &&Pod| {
        let statuses = pod.status.iter().flat_map(|pod| [&pod.container_statuses, &pod.init_container_statuses]);
        let running = statuses.flatten().flatten().filter_map(|container| container.state.as_ref()?.running.as_ref());
        let is_old = running.filter_map(|running| running.started_at.as_ref()).any(|start| seconds(start) <= until_s);
        is_old && refers_to(&json!(pod.spec), &name)
    };
    // In pages, because these pods are in no cache, and a namespace may have thousands.
    let mut old = Vec::new();
    let mut page = ListParams::default().limit(PAGE_SIZE);
    loop {
        let listed = pods.list(&page).await?;
        old.extend(listed.items.iter().filter(is_old).map(ResourceExt::name_any));
        page.continue_token = listed.metadata.continue_.filter(|token| !token.is_empty());
        if page.continue_token.is_none() {
            return Ok(old);
        }
    }
}

/// Whether a part of a pod's spec uses the Secret: in `envFrom`, in `env`, or as a volume.
fn refers_to(part: &Value, secret: &str) -> bool {
    match part {
        Value::Object(map) => map.iter().any(|(key, value)| {
            let is_reference = ["secretRef", "secretKeyRef", "secret"].contains(&key.as_str());
            (is_reference && (value["name"] == secret || value["secretName"] == secret)) || refers_to(value, secret)
        }),
        Value::Array(values) => values.iter().any(|value| refers_to(value, secret)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_new_secret_of_an_application_changes_which_folders_it_trusts() {
        let mut key = DynamoAccessKey::new("web", serde_json::from_value(json!({"cluster": "shop"})).unwrap());
        let mut secret = Secret::default();
        assert!(gets_trusted_folders(&key, None) && !gets_trusted_folders(&key, Some(&secret)));
        secret.set([(TRUSTED_FOLDERS.to_owned(), "/etc/dynamo".to_owned())].into());
        assert!(gets_trusted_folders(&key, Some(&secret)));
        key.owner_references_mut().push(OwnerReference { kind: "DynamoTrigger".to_owned(), ..Default::default() });
        assert!(!gets_trusted_folders(&key, None));
    }

    #[test]
    fn a_pod_uses_a_secret_through_its_variables_or_its_volumes() {
        for spec in [
            json!({"containers": [{"envFrom": [{"secretRef": {"name": "web"}}]}]}),
            json!({"initContainers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "web", "key": ID}}}]}]}),
            json!({"volumes": [{"secret": {"secretName": "web"}}]}),
            json!({"volumes": [{"projected": {"sources": [{"secret": {"name": "web"}}]}}]}),
        ] {
            assert!(refers_to(&spec, "web") && !refers_to(&spec, "other"), "{spec}");
        }
        let others = json!({"containers": [{"name": "web", "envFrom": [{"configMapRef": {"name": "web"}}]}]});
        assert!(!refers_to(&others, "web"));
    }
}
