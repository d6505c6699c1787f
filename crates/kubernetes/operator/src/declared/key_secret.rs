//! The Secret of a DynamoAccessKey, and the pods that use it.

use dynamo_crd::{DynamoAccessKey, DynamoCluster, DynamoTrigger, names};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Resource, ResourceExt, api::ListParams};
use serde_json::{Value, json};

use super::{
    key_file::KeyPair,
    published::{self, TRUSTED_FOLDERS},
};
use crate::{
    authority::DataObject,
    context::Context,
    dependent::{api, seconds},
    status::ReportedError,
};

const ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
/// How many pods are listed in one request.
const PAGE_SIZE: u32 = 200;

/// The resource's Secret, if it exists.
pub(super) async fn find(context: &Context, key: &DynamoAccessKey) -> Result<Option<Secret>, ReportedError> {
    let name = key.secret_name();
    let is_ours = |secret: &Secret| name != names::connection(&key.spec.cluster) && pair_in(secret).is_some();
    published::find(context, &context.caches.secrets, key, &name, is_ours).await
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
    let mut data = published::variables(context, cluster, &key.spec.mount_path)?;
    data.extend([(ID.to_owned(), pair.id.clone()), (SECRET.to_owned(), pair.secret.clone())]);
    if !gets_trusted_folders(key, found.as_ref()) {
        data.remove(TRUSTED_FOLDERS);
    }
    published::ensure(context, key, &key.secret_name(), data, found).await
}

/// Whether the Secret gets [`TRUSTED_FOLDERS`]. All TLS clients of a process read that variable. So an application that
/// runs without it does not get it. Nor does a trigger, whose `caSecretName` names the only authorities for its
/// handler.
fn gets_trusted_folders(key: &DynamoAccessKey, found: Option<&Secret>) -> bool {
    let is_of_trigger = key.owner_references().iter().any(|owner| owner.kind == DynamoTrigger::kind(&()));
    !is_of_trigger && found.is_none_or(|found| found.data().contains_key(TRUSTED_FOLDERS))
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
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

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
