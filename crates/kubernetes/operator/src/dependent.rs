//! What the resources share that name a cluster: backups, schedules, tables, keys, roles and triggers. That is to find
//! the cluster, to write and delete objects, and to build conditions with [`Conditions`], which clusters use too.

use std::{sync::Arc, time::Duration};

use dynamo_crd::{DynamoCluster, names};
use k8s_openapi::{
    NamespaceResourceScope,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
};
use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;

use crate::{
    api_errors::{api_message, is_stale, missing_permission},
    caches::Kind,
    context::Context,
    status::{ReportedError, cut, time},
};

/// The longest time for one object, so that a request without a response does not stop the others for good.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The longest message of a condition, in characters.
const MESSAGE_MAX: usize = 2048;

/// Runs the work for one object, and fails if it takes longer than [`TIMEOUT`].
pub async fn with_timeout<T>(work: impl Future<Output = Result<T, ReportedError>>) -> Result<T, ReportedError> {
    match timeout(TIMEOUT, work).await {
        Ok(outcome) => outcome,
        Err(_) => Err(reported_error("Unreached", "the API server did not answer in time: the operator tries again")),
    }
}

/// Whether this operator now reconciles the resources that name a cluster: no other installation manages that cluster.
pub fn is_mine(context: &Context, namespace: &str, cluster: &str) -> bool {
    let caches = &context.caches;
    let is_known = caches.clusters.is_known(namespace).and(caches.are_known(namespace)).is_ok();
    let manager = caches.clusters.get(namespace, cluster).and_then(|found| found.status.as_ref()?.operator.clone());
    is_known && manager.is_none_or(|manager| manager == context.settings.installation())
}

/// The cluster that a resource names.
pub fn cluster_of(context: &Context, object: &impl Kind, name: &str) -> Result<Arc<DynamoCluster>, ReportedError> {
    let found = context.caches.clusters.get(&object.namespace().unwrap_or_default(), name);
    match found {
        Some(cluster) if cluster.metadata.deletion_timestamp.is_none() => Ok(cluster),
        _ => Err(reported_error("ClusterNotFound", format!("waiting for DynamoCluster {name}, which does not exist"))),
    }
}

/// The API of a kind, in the namespace of `neighbour`.
pub fn api<K: Kind + Resource<Scope = NamespaceResourceScope>>(context: &Context, neighbour: &impl Kind) -> Api<K> {
    Api::namespaced(context.client.clone(), &neighbour.namespace().unwrap_or_default())
}

/// The result of a write. `None`: the object has changed, come or gone meanwhile, and the next reconcile sees that.
pub fn unless_stale<T>(written: Result<T, kube::Error>) -> Result<Option<T>, ReportedError> {
    match written {
        Err(error) if is_stale(&error) => Ok(None),
        written => Ok(Some(written?)),
    }
}

/// Deletes this very object, and never another one of its name. Kubernetes then deletes what the object owns.
pub async fn delete<K>(context: &Context, object: &K) -> Result<(), ReportedError>
where
    K: Kind + Resource<Scope = NamespaceResourceScope>,
{
    let params = DeleteParams::background().preconditions(Preconditions { uid: object.uid(), resource_version: None });
    unless_stale(api::<K>(context, object).delete(&object.name_any(), &params).await)?;
    Ok(())
}

pub fn is_owned_by(object: &impl Kind, owner: &impl Kind) -> bool {
    object.owner_references().iter().any(|reference| Some(&reference.uid) == owner.meta().uid.as_ref())
}

/// A time as seconds since 1970.
pub fn seconds(time: &Time) -> u64 {
    u64::try_from(time.0.as_second()).unwrap_or_default()
}

pub fn created_s(object: &impl Kind) -> u64 {
    object.meta().creation_timestamp.as_ref().map_or(0, seconds)
}

pub fn reported_error(reason: &str, message: impl Into<String>) -> ReportedError {
    ReportedError { reason: reason.to_owned(), message: message.into() }
}

/// The error for an object that has a name which the operator needs.
pub fn name_is_taken<K: Kind>(name: &str) -> ReportedError {
    let kind = K::kind(&());
    reported_error(
        "NameIsTaken",
        format!("{kind} {name} belongs to something else, and was left alone: rename or delete it"),
    )
}

impl From<kube::Error> for ReportedError {
    fn from(error: kube::Error) -> ReportedError {
        match (missing_permission(&error), &error) {
            (Some(right), _) => {
                reported_error("Forbidden", format!("{right}: give the operator's ServiceAccount that right"))
            }
            (None, kube::Error::Api(_)) => reported_error("Refused", api_message(&error)),
            (None, _) => reported_error("Unreached", api_message(&error)),
        }
    }
}

/// Builds the conditions of one object. A condition keeps its transition time while its status stays.
pub struct Conditions<'a> {
    /// The conditions in the object's present status.
    pub before: &'a [Condition],
    /// The generation of the spec that was reconciled.
    pub generation: Option<i64>,
    pub now_s: u64,
}

impl<'a> Conditions<'a> {
    /// Builds the conditions of a cluster.
    pub fn of_cluster(cluster: &'a DynamoCluster, now_s: u64) -> Self {
        let before = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        Conditions { before, generation: cluster.metadata.generation, now_s }
    }

    /// A condition. `holds` is `None` if that is not known yet.
    pub fn make(&self, kind: &str, holds: Option<bool>, reason: &str, message: &str) -> Condition {
        let status = match holds {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let former = find(self.before, kind).filter(|former| former.status == status);
        Condition {
            type_: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: cut(message, MESSAGE_MAX),
            observed_generation: self.generation,
            last_transition_time: former.map_or_else(|| time(self.now_s), |former| former.last_transition_time.clone()),
        }
    }

    /// A condition that does not hold because of this problem.
    pub fn failing(&self, kind: &str, why: &ReportedError) -> Condition {
        self.make(kind, Some(false), &why.reason, &why.message)
    }

    /// Whether the condition's reason has changed, so that it deserves an event.
    pub fn is_news(&self, condition: &Condition) -> bool {
        find(self.before, &condition.type_).is_none_or(|former| former.reason != condition.reason)
    }
}

/// The condition of this type.
pub fn find<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == kind)
}

/// Writes a status, unless the object has changed since it was read. So an old cache can't take a result back. Returns
/// whether it was written.
pub async fn write<K>(context: &Context, object: &K, status: &(impl Serialize + Sync)) -> Result<bool, ReportedError>
where
    K: Kind + Resource<Scope = NamespaceResourceScope>,
{
    let name = object.name_any();
    let patch = Patch::Apply(json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": name, "resourceVersion": object.resource_version()},
        "status": status,
    }));
    let params = PatchParams::apply(names::FIELD_MANAGER).force();
    Ok(unless_stale(api::<K>(context, object).patch_status(&name, &params, &patch).await)?.is_some())
}
