//! Reads and writes the objects that hold a cluster's authorities. Each write names the version that it was planned
//! on.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{DynamoCluster, ReclaimPolicy, names};
use k8s_openapi::{
    ByteString,
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::{Api, Resource, ResourceExt, api::PostParams};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    ca::Unusable,
    state::{Data, State, Write},
};
use crate::{api_errors::api_message, caches::Cache, context::is_wanted};

/// A request to the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// `get`, `create`, `update`.
    pub verb: &'static str,
    /// `secrets`, `configmaps` and so on.
    pub resource: &'static str,
    /// The object's namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
}

impl std::fmt::Display for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {} in namespace {}", self.verb, self.resource, self.name, self.namespace)
    }
}

/// Why certificates could not be maintained. Nodes keep the ones that they have.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The API server refused, or was not reached.
    #[error("{call}: {}", api_message(source))]
    Api {
        /// What the operator has tried to do, for the message.
        call: Box<Call>,
        /// The API server's response.
        source: kube::Error,
    },
    /// An object of this name does not belong to the cluster.
    #[error("{kind} {name} is there and belongs to somebody else: rename or delete it, and the operator makes its own")]
    NotOurs {
        /// The object's kind.
        kind: &'static str,
        /// The name that the operator needs for an object of its own.
        name: String,
    },
    /// A certificate or a key can't be used.
    #[error("{0}")]
    Unusable(#[from] Unusable),
    /// The resource lacks a namespace or a uid.
    #[error("the resource has no namespace or no uid: it was not read from an API server")]
    Nameless,
}

/// The caches of the kinds that this module reads and writes.
#[derive(Clone)]
pub struct Watched {
    /// Secrets, with the keys.
    pub secrets: Cache<Secret>,
    /// ConfigMaps, with the trusted certificates.
    pub config_maps: Cache<ConfigMap>,
}

/// The certificate objects of one cluster.
pub(super) struct Objects {
    client: kube::Client,
    /// Caches to read from. `None`: everything is read from the API server.
    pub(super) watched: Option<Watched>,
    pub(super) namespace: String,
    pub(super) cluster: String,
    owner: OwnerReference,
    /// Whether the objects are deleted with the resource. If the volumes stay, these objects stay, too. A cluster
    /// that uses the volumes again then keeps its authority, and can open the contexts that clients hold.
    pub(super) is_deleted_with_resource: bool,
}

/// A kind of object whose data this module writes.
pub(crate) trait DataObject:
    Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
    const RESOURCE: &'static str;
    const KIND: &'static str;

    fn cached(watched: &Watched, namespace: &str, name: &str) -> Option<Arc<Self>>;
    /// Its entries that are text.
    fn data(&self) -> Data;
    /// Replaces all entries.
    fn set(&mut self, data: Data);
    fn empty(metadata: ObjectMeta) -> Self;
}

impl DataObject for Secret {
    const RESOURCE: &'static str = "secrets";
    const KIND: &'static str = "Secret";

    fn cached(watched: &Watched, namespace: &str, name: &str) -> Option<Arc<Self>> {
        watched.secrets.get(namespace, name)
    }

    fn data(&self) -> Data {
        let text = |(key, bytes): (&String, &ByteString)| Some((key.clone(), String::from_utf8(bytes.0.clone()).ok()?));
        self.data.iter().flatten().filter_map(text).collect()
    }

    fn set(&mut self, data: Data) {
        self.data = Some(data.into_iter().map(|(key, text)| (key, ByteString(text.into_bytes()))).collect());
    }

    fn empty(metadata: ObjectMeta) -> Self {
        Secret { metadata, ..Secret::default() }
    }
}

impl DataObject for ConfigMap {
    const RESOURCE: &'static str = "configmaps";
    const KIND: &'static str = "ConfigMap";

    fn cached(watched: &Watched, namespace: &str, name: &str) -> Option<Arc<Self>> {
        watched.config_maps.get(namespace, name)
    }

    fn data(&self) -> Data {
        self.data.clone().unwrap_or_default()
    }

    fn set(&mut self, data: Data) {
        self.data = Some(data);
    }

    fn empty(metadata: ObjectMeta) -> Self {
        ConfigMap { metadata, ..ConfigMap::default() }
    }
}

impl Objects {
    pub(super) fn of(client: &kube::Client, cluster: &DynamoCluster) -> Result<Self, AuthorityError> {
        let owner = cluster.controller_owner_ref(&()).ok_or(AuthorityError::Nameless)?;
        let namespace = cluster.namespace().ok_or(AuthorityError::Nameless)?;
        let is_deleted_with_resource = cluster.spec.storage.reclaim.on_delete == ReclaimPolicy::Delete;
        Ok(Self {
            client: client.clone(),
            watched: None,
            namespace,
            cluster: cluster.name_any(),
            owner,
            is_deleted_with_resource,
        })
    }

    /// Reads from these caches. Each write still names the version that it was planned on.
    pub(super) fn watched(self, watched: Option<Watched>) -> Self {
        Self { watched, ..self }
    }

    /// Asks the API server, not the cache, whether the resource exists and is not being deleted.
    pub(super) async fn are_wanted(&self, cluster: &DynamoCluster) -> Result<bool, AuthorityError> {
        is_wanted(&self.client, cluster).await.map_err(|source| {
            let call = Call {
                verb: "get",
                resource: "dynamoclusters",
                namespace: self.namespace.clone(),
                name: self.cluster.clone(),
            };
            AuthorityError::Api { call: Box::new(call), source }
        })
    }

    pub(super) async fn read(&self) -> Result<State, AuthorityError> {
        let secret: Option<Secret> = self.get(&names::authority(&self.cluster)).await?;
        let trust: Option<ConfigMap> = self.get(&names::trust(&self.cluster)).await?;
        let mut state = State::read(
            &secret.as_ref().map(DataObject::data).unwrap_or_default(),
            &trust.as_ref().map(DataObject::data).unwrap_or_default(),
        );
        state.trust_has_wrong_owner = trust.as_ref().is_some_and(|trust| self.corrected_owners(trust).is_some());
        state.secret_version = secret.and_then(|secret| secret.resource_version());
        state.trust_version = trust.and_then(|trust| trust.resource_version());
        Ok(state)
    }

    pub(super) async fn write(&self, state: &State, write: Write) -> Result<(), AuthorityError> {
        match write {
            Write::Secret(entries) => {
                self.put::<Secret>(&names::authority(&self.cluster), state.secret_version.as_deref(), entries).await
            }
            Write::Trust(entries) => {
                let entries = entries.into_iter().map(|(key, text)| (key, Some(text))).collect();
                self.put::<ConfigMap>(&names::trust(&self.cluster), state.trust_version.as_deref(), entries).await
            }
        }
    }

    /// Reads an object from the cache, or from the API server if the cache does not have it. The object may belong to
    /// something else, or may have lost its label and thus not be watched. The cache may be old, so each write names
    /// the version that it was planned on.
    pub(super) async fn get<K: DataObject>(&self, name: &str) -> Result<Option<K>, AuthorityError> {
        let cached = self.watched.as_ref().and_then(|watched| K::cached(watched, &self.namespace, name));
        match cached.filter(|cached| self.owns(&**cached)) {
            Some(cached) => Ok(Some(Arc::unwrap_or_clone(cached))),
            None => self.read_uncached(name).await,
        }
    }

    async fn read_uncached<K: DataObject>(&self, name: &str) -> Result<Option<K>, AuthorityError> {
        let found = self.api::<K>().get_opt(name).await.map_err(|error| self.refused::<K>("get", name, error))?;
        match found {
            Some(found) if !self.owns(&found) => Err(AuthorityError::NotOurs { kind: K::KIND, name: name.to_owned() }),
            found => Ok(found),
        }
    }

    /// Creates the object if there was none when it was read. Otherwise changes only these entries of it. An entry with
    /// `None` is removed.
    pub(super) async fn put<K: DataObject>(
        &self,
        name: &str,
        version: Option<&str>,
        entries: BTreeMap<String, Option<String>>,
    ) -> Result<(), AuthorityError> {
        let Some(version) = version else {
            let mut object = K::empty(self.metadata(name));
            object.set(entries.into_iter().filter_map(|(key, text)| Some((key, text?))).collect());
            let created = self.api::<K>().create(&params(), &object).await;
            created.map_err(|error| self.refused::<K>("create", name, error))?;
            return Ok(());
        };

        let Some(mut object) = self.read_uncached::<K>(name).await? else { return Ok(()) };
        // With the version that the caller has read, the write fails if the object has changed since.
        object.meta_mut().resource_version = Some(version.to_owned());
        if let Some(owners) = self.corrected_owners(&object) {
            object.meta_mut().owner_references = Some(owners);
        }
        let mut data = object.data();
        for (key, text) in entries {
            match text {
                Some(text) => data.insert(key, text),
                None => data.remove(&key),
            };
        }
        object.set(data);
        let replaced = self.api::<K>().replace(name, &params(), &object).await;
        replaced.map_err(|error| self.refused::<K>("update", name, error))?;
        Ok(())
    }

    pub(super) async fn correct_trust_owners(&self) -> Result<bool, AuthorityError> {
        match self.get::<ConfigMap>(&names::trust(&self.cluster)).await? {
            Some(trust) => self.correct_owners(&trust).await,
            None => Ok(false),
        }
    }

    /// Corrects the owners of an object. Returns whether they were wrong.
    pub(super) async fn correct_owners<K: DataObject>(&self, found: &K) -> Result<bool, AuthorityError> {
        let Some(owners) = self.corrected_owners(found) else { return Ok(false) };
        let mut object = found.clone();
        object.meta_mut().owner_references = Some(owners);
        let name = object.name_any();
        let replaced = self.api::<K>().replace(&name, &params(), &object).await;
        replaced.map(|_| true).map_err(|error| self.refused::<K>("update", &name, error))
    }

    pub(super) fn is_rightly_owned(&self, object: &impl Resource) -> bool {
        self.corrected_owners(object).is_none()
    }

    /// Whether an object belongs to this cluster: by its owner, or by its label if it was kept without an owner. A
    /// cluster that is created again does not take over what the former resource still owns, because the garbage
    /// collector is about to delete that.
    pub(super) fn owns(&self, object: &impl Resource) -> bool {
        let owners = object.owner_references();
        let is_retained = owners.is_empty() && object.labels().get(names::LABEL_CLUSTER) == Some(&self.cluster);
        is_retained || owners.iter().any(|owner| owner.uid == self.owner.uid)
    }

    /// The owners that the object should have. `None`: they are right.
    fn corrected_owners(&self, object: &impl Resource) -> Option<Vec<OwnerReference>> {
        let mut owners = object.owner_references().to_vec();
        let is_owned = owners.iter().any(|owner| owner.uid == self.owner.uid);
        if is_owned == self.is_deleted_with_resource {
            return None;
        }
        if is_owned {
            owners.retain(|owner| owner.uid != self.owner.uid);
        } else {
            owners.push(self.owner.clone());
        }
        Some(owners)
    }

    pub(super) fn metadata(&self, name: &str) -> ObjectMeta {
        ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(self.namespace.clone()),
            labels: Some(names::labels(&self.cluster)),
            annotations: Some(names::never_pruned()),
            owner_references: self.is_deleted_with_resource.then(|| vec![self.owner.clone()]),
            ..ObjectMeta::default()
        }
    }

    pub(super) fn api<K: DataObject>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub(super) fn refused<K: DataObject>(&self, verb: &'static str, name: &str, source: kube::Error) -> AuthorityError {
        let call = Call { verb, resource: K::RESOURCE, namespace: self.namespace.clone(), name: name.to_owned() };
        AuthorityError::Api { call: Box::new(call), source }
    }
}

pub(super) fn params() -> PostParams {
    PostParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PostParams::default() }
}
