//! The access keys that the operator generates for the DynamoDB API.
//!
//! The Secret `<cluster>-generated-keys` has a key file for each id in `spec.dynamodb.generatedKeys`, and one for each
//! DynamoAccessKey, which the module `declared` keeps. It stays when the API is turned off, because pods mount it until
//! they have restarted. The operator never reads the user's own keys.

use std::collections::BTreeMap;

use dynamo_crd::{DynamoCluster, names};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::{
    context_key,
    objects::{AuthorityError, DataObject, Objects},
    state::Data,
};

/// How the entries of DynamoAccessKeys begin.
pub(crate) const DECLARED: &str = "declared-";
const SECRET_LINE: &str = "aws_secret_access_key = ";

/// A generated key. It has no `Debug`, so its secret can't get into a log.
pub(super) struct AccessKey {
    pub(super) id: String,
    pub(super) secret: String,
}

/// Generates the missing keys, and removes those that are not listed. Returns the key that applications get.
pub(super) async fn ensure(objects: &Objects, cluster: &DynamoCluster) -> Result<Option<AccessKey>, AuthorityError> {
    let Some(dynamodb) = &cluster.spec.dynamodb else { return Ok(None) };
    let name = names::generated_keys(&objects.cluster);
    let found: Option<Secret> = objects.get(&name).await?;
    let mut present = found.as_ref().map(DataObject::data).unwrap_or_default();
    // The entries of DynamoAccessKeys are neither compared nor written here.
    present.retain(|entry, _| !entry.starts_with(DECLARED));

    let mut wanted = Data::new();
    for id in &dynamodb.generated_keys {
        let secret = match secret_in(&present, id) {
            Some(secret) => secret,
            None => context_key::random_hex()?,
        };
        wanted.insert(entry(id), key_file(id, &secret));
    }
    let first = dynamodb.generated_keys.first();
    let first = first.and_then(|id| Some(AccessKey { id: id.clone(), secret: secret_in(&wanted, id)? }));

    if present == wanted && found.as_ref().is_some_and(|found| objects.is_rightly_owned(found)) {
        return Ok(first);
    }
    if !objects.are_wanted(cluster).await? {
        return Ok(None);
    }
    // `None` removes an entry, unless it is wanted.
    let mut entries: BTreeMap<_, _> = present.into_keys().map(|entry| (entry, None)).collect();
    entries.extend(wanted.into_iter().map(|(entry, text)| (entry, Some(text))));
    objects.put::<Secret>(&name, found.and_then(|found| found.resource_version()).as_deref(), entries).await?;
    Ok(first)
}

/// The prefix keeps these files apart from the user's, which are in the same folder.
fn entry(id: &str) -> String {
    format!("generated-{id}")
}

fn key_file(id: &str, secret: &str) -> String {
    format!("[{id}]\naws_access_key_id = {id}\n{SECRET_LINE}{secret}\nread = *\nwrite = *\nmanage = *\n")
}

fn secret_in(data: &Data, id: &str) -> Option<String> {
    let secret = data.get(&entry(id))?.lines().find_map(|line| line.strip_prefix(SECRET_LINE))?;
    context_key::is_key(secret).then(|| secret.to_owned())
}
