//! The requests that write to the API server. Each is sent once and never repeated.

use std::{fmt::Debug, time::Duration};

use dynamo_crd::{DynamoCluster, names::FIELD_MANAGER};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions, PropagationPolicy},
    core::NamespaceResourceScope,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::time::timeout;

use super::failure::{ActError, Failure, of_kube};
use crate::{
    context::{ClusterId, Context, id_of},
    observe::Seen,
    render::RenderInputs,
};

/// A kind of object that the operator writes.
pub trait Written:
    kube::Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<K> Written for K where
    K: kube::Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

/// Writes for one cluster, based on what was observed of it.
pub struct Writer<'a> {
    pub context: &'a Context,
    pub cluster: &'a DynamoCluster,
    pub seen: &'a Seen,
}

/// Waits for a write, but no longer than `time_limit`: a write that is sent late may be wrong by then.
pub async fn once<T>(time_limit: Duration, write: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let late = || ActError::Unanswered(time_limit.as_secs().max(1));
    timeout(time_limit, write).await.unwrap_or_else(|_| Err(late().into()))
}

impl<'a> Writer<'a> {
    pub fn new(context: &'a Context, cluster: &'a DynamoCluster, seen: &'a Seen) -> Writer<'a> {
        Writer { context, cluster, seen }
    }

    pub fn namespace(&self) -> String {
        self.cluster.namespace().unwrap_or_default()
    }

    pub fn cluster_name(&self) -> String {
        self.cluster.name_any()
    }

    pub fn id(&self) -> ClusterId {
        id_of(self.cluster)
    }

    pub fn inputs(&self) -> RenderInputs<'a> {
        self.seen.inputs(self.cluster)
    }

    pub fn api<K: Written>(&self) -> Api<K> {
        Api::namespaced(self.context.client.clone(), &self.namespace())
    }

    pub fn failed(&self, verb: &'static str, resource: &'static str, name: &str, error: kube::Error) -> Failure {
        of_kube(verb, resource, name, &error)
    }

    pub async fn create<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let made = self.api::<K>().create(&params(), object).await;
        made.map(drop).map_err(|error| self.failed("create", resource, &object.name_any(), error))
    }

    /// Replaces an object. The object contains its version, so the write is refused if somebody has changed it since.
    pub async fn replace<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let name = object.name_any();
        let replaced = self.api::<K>().replace(&name, &params(), object).await;
        replaced.map(drop).map_err(|error| self.failed("update", resource, &name, error))
    }

    pub async fn merge<K: Written>(&self, resource: &'static str, name: &str, patch: Value) -> Result<(), Failure> {
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patched = self.api::<K>().patch(name, &params, &Patch::Merge(patch)).await;
        patched.map(drop).map_err(|error| self.failed("patch", resource, name, error))
    }

    pub async fn apply<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let name = object.name_any();
        let mut whole = serde_json::to_value(object).unwrap_or_default();
        whole["apiVersion"] = K::api_version(&()).into();
        whole["kind"] = K::kind(&()).into();
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let applied = self.api::<K>().patch(&name, &params, &Patch::Apply(whole)).await;
        applied.map(drop).map_err(|error| self.failed("patch", resource, &name, error))
    }

    /// Deletes an object. The request is refused if the object was replaced or has changed since it was observed.
    pub async fn delete<K: Written>(
        &self,
        resource: &'static str,
        name: &str,
        (uid, version): (&str, &str),
        orphan: bool,
    ) -> Result<(), Failure> {
        let policy = if orphan { PropagationPolicy::Orphan } else { PropagationPolicy::Background };
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                resource_version: Some(version.to_owned()),
                uid: Some(uid.to_owned()),
            }),
            propagation_policy: Some(policy),
            ..DeleteParams::default()
        };
        let deleted = self.api::<K>().delete(name, &params).await;
        deleted.map(drop).map_err(|error| self.failed("delete", resource, name, error))
    }
}

fn params() -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() }
}
