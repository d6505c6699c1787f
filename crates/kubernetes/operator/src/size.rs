//! Fills in `spec.replicas` if a manifest has none. This is the only edit that the operator makes to a spec.
//!
//! The API server's default could only be a constant, so a cluster whose manifest loses the key would shrink. The key
//! can't stay away either, because an autoscaler fails to read a resource without it.

use dynamo_crd::DynamoCluster;
use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    api_errors::is_stale,
    context::{Context, id_of},
    dependent::api,
    observe::ANNOTATION_LEFT,
};

/// The field manager of that edit.
const MANAGER: &str = "dynamo-operator-default";

/// Makes the next edit that `spec.replicas` needs. Returns whether it needed one: `cluster` is outdated then.
/// The cache of claims must be filled.
pub(crate) async fn fill_in(context: &Context, cluster: &DynamoCluster) -> Result<bool, kube::Error> {
    let mut other_managers = cluster.managed_fields().to_vec();
    other_managers.retain(|entry| entry.manager.as_deref() != Some(MANAGER));
    let mut patch = if cluster.spec.replicas.is_none() {
        json!({"spec": {"replicas": present_size(context, cluster)}})
    } else if other_managers.len() < cluster.managed_fields().len() {
        // Like a default, the value must have no owner. A server-side apply of another number would conflict with it.
        // An empty list would change nothing, and one empty entry clears the list.
        let managed_fields = if other_managers.is_empty() { json!([{}]) } else { json!(other_managers) };
        json!({"metadata": {"managedFields": managed_fields}})
    } else {
        return Ok(false);
    };

    patch["metadata"]["resourceVersion"] = json!(cluster.resource_version());
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    match api::<DynamoCluster>(context, cluster).patch(&cluster.name_any(), &params, &Patch::Merge(patch)).await {
        Ok(_) => Ok(true),
        // The resource has changed, and that triggers the next reconcile.
        Err(error) if is_stale(&error) => Ok(true),
        Err(error) => Err(error),
    }
}

/// The size that the last spec asked for. A resource that was created again has only its claims to tell.
fn present_size(context: &Context, cluster: &DynamoCluster) -> u32 {
    let recorded: u32 = cluster.status.iter().flat_map(|status| &status.zones).map(|zone| zone.replicas).sum();
    if recorded > 0 {
        return recorded;
    }
    let (namespace, name) = id_of(cluster);
    let mut claims = context.caches.claims.of(&namespace, &name);
    claims.retain(|_, claim| !claim.annotations().contains_key(ANNOTATION_LEFT));
    cluster.spec.nodes().max(u32::try_from(claims.len()).unwrap_or(u32::MAX))
}
