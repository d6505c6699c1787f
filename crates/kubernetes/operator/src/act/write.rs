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
    observe::Observation,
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

/// What becomes of the objects that a deleted object owns.
pub enum Dependents {
    Delete,
    Orphan,
}

/// Writes for one cluster, based on what was observed of it.
pub struct Writer<'a> {
    pub context: &'a Context,
    pub cluster: &'a DynamoCluster,
    pub observation: &'a Observation,
}

/// Waits for a write, but no longer than `time_limit`: a write that is sent late may be wrong by then.
pub async fn once<T>(time_limit: Duration, write: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    match timeout(time_limit, write).await {
        Ok(outcome) => outcome,
        Err(_) => Err(ActError::Unanswered(time_limit.as_secs().max(1)).into()),
    }
}

impl<'a> Writer<'a> {
    pub fn new(context: &'a Context, cluster: &'a DynamoCluster, observation: &'a Observation) -> Writer<'a> {
        Writer { context, cluster, observation }
    }

    pub fn namespace(&self) -> String {
        self.cluster.namespace().unwrap_or_default()
    }

    pub fn resource_name(&self) -> String {
        self.cluster.name_any()
    }

    pub fn id(&self) -> ClusterId {
        id_of(self.cluster)
    }

    pub fn inputs(&self) -> RenderInputs<'a> {
        self.observation.inputs(self.cluster)
    }

    pub fn api<K: Written>(&self) -> Api<K> {
        Api::namespaced(self.context.client.clone(), &self.namespace())
    }

    pub fn failed(&self, verb: &'static str, resource: &'static str, name: &str, error: kube::Error) -> Failure {
        of_kube(verb, resource, name, &error)
    }

    pub async fn create<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let created = self.api::<K>().create(&params(), object).await;
        created.map_err(|error| self.failed("create", resource, &object.name_any(), error))?;
        Ok(())
    }

    /// Replaces an object. The object contains its version, so the write is refused if another writer has changed it
    /// since.
    pub async fn replace<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let name = object.name_any();
        let replaced = self.api::<K>().replace(&name, &params(), object).await;
        replaced.map_err(|error| self.failed("update", resource, &name, error))?;
        Ok(())
    }

    /// Sends a merge patch. The caller puts its precondition into the patch.
    pub async fn merge<K: Written>(&self, resource: &'static str, name: &str, patch: Value) -> Result<(), Failure> {
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patched = self.api::<K>().patch(name, &params, &Patch::Merge(patch)).await;
        patched.map_err(|error| self.failed("patch", resource, name, error))?;
        Ok(())
    }

    /// Writes an object by server-side apply, and takes its fields over from other managers.
    pub async fn apply<K: Written>(&self, resource: &'static str, object: &K) -> Result<(), Failure> {
        let name = object.name_any();
        let mut document = serde_json::to_value(object).unwrap_or_default();
        document["apiVersion"] = K::api_version(&()).into();
        document["kind"] = K::kind(&()).into();
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let applied = self.api::<K>().patch(&name, &params, &Patch::Apply(document)).await;
        applied.map_err(|error| self.failed("patch", resource, &name, error))?;
        Ok(())
    }

    /// Deletes an object. The request is refused if the object was replaced or has changed since it was observed.
    pub async fn delete<K: Written>(
        &self,
        resource: &'static str,
        name: &str,
        uid: &str,
        version: &str,
        dependents: Dependents,
    ) -> Result<(), Failure> {
        let policy = match dependents {
            Dependents::Delete => PropagationPolicy::Background,
            Dependents::Orphan => PropagationPolicy::Orphan,
        };
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                resource_version: Some(version.to_owned()),
                uid: Some(uid.to_owned()),
            }),
            propagation_policy: Some(policy),
            ..DeleteParams::default()
        };
        let deleted = self.api::<K>().delete(name, &params).await;
        deleted.map_err(|error| self.failed("delete", resource, name, error))?;
        Ok(())
    }
}

fn params() -> PostParams {
    PostParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PostParams::default() }
}
