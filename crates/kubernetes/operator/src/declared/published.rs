//! What applications get: the Secret of a key, or the ConfigMap of a role. `envFrom` turns either into the
//! configuration of an SDK.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoCluster, declared::Declared, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{ResourceExt, api::PostParams};

use crate::{
    api_errors::is_conflict,
    authority::{DYNAMODB_ENDPOINT, DataObject, TRUST},
    caches::{Cache, Kind},
    context::{Context, id_of},
    dependent::{api, is_owned_by, name_is_taken, reported_error},
    status::ReportedError,
};

pub(super) const ENDPOINT: &str = "AWS_ENDPOINT_URL_DYNAMODB";
/// The AWS SDK for Rust ignores `AWS_CA_BUNDLE`, and so do the libraries that wrap it. It reads the folders in this
/// variable. `SSL_CERT_FILE` would do too, but the whole process would then trust no public authority.
pub(super) const TRUSTED_FOLDERS: &str = "SSL_CERT_DIR";
/// Where Linux distributions keep the public authorities.
const SYSTEM_FOLDERS: &str = "/etc/ssl/certs:/etc/pki/tls/certs";

pub(super) type Data = BTreeMap<String, String>;

/// The object of a resource, if it exists. The API server is asked unless the cache has the resource's own.
///
/// Tools that restore objects remove their owners. So an object without one counts too, if it has the cluster's label
/// and `is_ours`. One with the owner of a deleted resource does not: its key may have leaked.
pub(super) async fn find<K: DataObject + Kind>(
    context: &Context,
    cache: &Cache<K>,
    resource: &(impl Declared + Kind),
    name: &str,
    is_ours: impl Fn(&K) -> bool,
) -> Result<Option<K>, ReportedError> {
    let cached = cache.get(&resource.namespace().unwrap_or_default(), name);
    if let Some(cached) = cached.filter(|cached| is_owned_by(&**cached, resource)) {
        return Ok(Some(K::clone(&cached)));
    }
    let is_orphan = |found: &K| {
        let has_label = found.labels().get(names::LABEL_CLUSTER) == Some(&resource.cluster_id().1);
        found.owner_references().is_empty() && has_label && is_ours(found)
    };
    match api::<K>(context, resource).get_opt(name).await? {
        Some(found) if !is_owned_by(&found, resource) && !is_orphan(&found) => Err(name_is_taken::<K>(name)),
        found => Ok(found),
    }
}

/// Writes the object, unless `found` has its owner and this data.
pub(super) async fn ensure<K: DataObject + Kind>(
    context: &Context,
    resource: &(impl Declared + Kind),
    name: &str,
    data: Data,
    found: &mut Option<K>,
) -> Result<(), ReportedError> {
    if found.as_ref().is_some_and(|found| found.data() == data && is_owned_by(found, resource)) {
        return Ok(());
    }
    let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
    let mut object = found.clone().unwrap_or_else(|| K::empty(metadata));
    if !is_owned_by(&object, resource) {
        object.owner_references_mut().extend(resource.owner_ref(&()).map(|mut owner| {
            owner.controller = Some(true);
            owner
        }));
    }
    object.labels_mut().insert(names::LABEL_CLUSTER.to_owned(), resource.cluster_id().1);
    object.set(data);

    let objects = api::<K>(context, resource);
    let params = PostParams::default();
    let written = match found {
        Some(_) => objects.replace(name, &params, &object).await,
        None => objects.create(&params, &object).await,
    };
    match written {
        Err(error) if is_conflict(&error) => {
            let message = format!("the {} has changed meanwhile: the operator looks again", K::KIND);
            return Err(reported_error("Updating", message));
        }
        written => *found = Some(written?),
    }
    Ok(())
}

/// The entries of the cluster's connection Secret.
pub(super) fn connection(context: &Context, cluster: &DynamoCluster) -> Data {
    let (namespace, name) = id_of(cluster);
    context.caches.secrets.get(&namespace, &names::connection(&name)).map(|secret| secret.data()).unwrap_or_default()
}

/// The endpoint, the region and the authority, for pods that mount the object at this folder.
pub(super) fn variables(context: &Context, cluster: &DynamoCluster, folder: &str) -> Result<Data, ReportedError> {
    let connection = connection(context, cluster);
    let not_ready = || reported_error("ClusterNotReady", "waiting until the cluster has the API's endpoint");
    let endpoint = connection.get(DYNAMODB_ENDPOINT).ok_or_else(not_ready)?;
    let region = cluster.spec.region.as_ref().map_or("us-east-1", |region| &region.name);
    let mut data = vec![
        (ENDPOINT, endpoint.as_str()),
        ("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", endpoint),
        ("AWS_REGION", region),
        ("AWS_DEFAULT_REGION", region),
        // Retries get past a lost node.
        ("AWS_RETRY_MODE", "standard"),
        ("AWS_MAX_ATTEMPTS", "10"),
    ];

    let path = format!("{folder}/{TRUST}");
    let folders = format!("{folder}:{SYSTEM_FOLDERS}");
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
