//! Applies the objects that need no decision (Services, accounts, policies, configuration), and writes only what
//! differs.
//!
//! It uses server-side apply with one field manager. Fields that others add stay, fields of ours that they changed
//! are changed back, and fields that are not rendered any more are removed. An object that is not wanted any more is
//! deleted, but only if an operator made it for this resource. If an object of the same name belongs to something
//! else, the operator leaves it and reports it.
//!
//! - `contained`: whether a live object differs from the rendered one.
//! - `claims`: the owners, labels and annotations of volume claims.
//! - `configs`: which old ConfigMaps are still needed.
//! - `orphans`: adopts what an earlier resource left behind.
//! - `kinds`: how the API server names the kinds.

mod claims;
mod configs;
mod contained;
mod kinds;
mod orphans;

use std::collections::BTreeSet;

use dynamo_crd::names;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, Preconditions},
};
use serde_json::{Value, json};

use crate::{
    api_errors::{api_message, is_replaced, is_stale, missing_permission},
    context,
    render::{Kind, RenderInputs, Rendered, objects},
};

pub use configs::mounted_by;
pub use contained::{contained, difference};
pub use kinds::Call;
pub(crate) use kinds::{fnv1a, hash};

/// The annotation with a hash of what was applied last. It shows when a field is not rendered any more. An object
/// without it was not made by an operator, and is never deleted.
pub const APPLIED: &str = "dynamo-k8s.io/applied";

/// The objects in Kubernetes, from caches that may be old.
pub trait Live {
    /// The object of this name, if it belongs to a cluster.
    fn get(&self, kind: Kind, namespace: &str, name: &str) -> Option<Value>;
    /// All objects that have this cluster's label.
    fn of(&self, kind: Kind, namespace: &str, cluster: &str) -> Vec<Value>;
    /// The ConfigMaps that the cluster's StatefulSets and pods mount.
    fn mounted(&self, namespace: &str, cluster: &str) -> BTreeSet<String>;
    /// The claims of the cluster's pods.
    fn claims(&self, namespace: &str, cluster: &str) -> Vec<PersistentVolumeClaim>;
}

/// The writes that were made.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Changed {
    /// The objects that were applied.
    pub applied: Vec<Call>,
    /// The objects that were deleted.
    pub deleted: Vec<Call>,
}

impl Changed {
    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.applied.is_empty() && self.deleted.is_empty()
    }
}

/// The result of [`apply_all`].
#[derive(Debug)]
pub struct Applied {
    /// The writes that were made.
    pub changed: Changed,
    /// The objects that could not be written. All others are as they should be.
    pub failed: Vec<ApplyError>,
    /// Whether everything exists that pods refer to, or that protects them.
    pub pods_may_start: bool,
}

/// Why an object could not be written.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The API server refused, or was not reached.
    #[error("{call}: {}", api_message(source))]
    Api {
        /// What the operator has tried to do, for the message.
        call: Call,
        /// The API server's response.
        source: Box<kube::Error>,
    },
    /// The operator lacks a right.
    #[error("{0}: the object was left as it is; give the operator's ServiceAccount that right")]
    Forbidden(String),
    /// An object of this name does not belong to the cluster.
    #[error(
        "{resource} {name} is there and is not this cluster's: it was left as it is; rename or delete it, and the \
         operator makes its own (one of a cluster of this name that was deleted goes by itself)"
    )]
    NotOurs {
        /// The object's kind, in plural.
        resource: &'static str,
        /// The name that the operator needs for an object of its own.
        name: String,
    },
}

impl ApplyError {
    fn of(call: Call, source: kube::Error) -> ApplyError {
        match missing_permission(&source) {
            Some(right) => ApplyError::Forbidden(right.to_owned()),
            None => ApplyError::Api { call, source: Box::new(source) },
        }
    }

    /// The error in one CamelCase word.
    pub fn reason(&self) -> &'static str {
        match self {
            ApplyError::Forbidden(_) => "Forbidden",
            ApplyError::Api { .. } | ApplyError::NotOurs { .. } => "NotApplied",
        }
    }
}

/// Applies and deletes all objects of a cluster that need no decision. If one is refused, the others still follow.
pub async fn apply_all(client: &Client, live: &impl Live, inputs: &RenderInputs<'_>) -> Applied {
    let mut applier = Applier { client, inputs, changed: Changed::default(), failed: Vec::new(), is_wanted: None };
    let wanted = objects(inputs);
    let mut pods_may_start = true;
    for rendered in &wanted {
        let outcome = applier.ensure(rendered, live).await;
        if outcome.is_err() && applier.is_needed_by_pods(rendered) {
            pods_may_start = false;
        }
        applier.note_failure(outcome);
    }

    for kind in Kind::ALL {
        let names: BTreeSet<&str> =
            wanted.iter().filter(|rendered| rendered.kind == kind).map(|rendered| rendered.name.as_str()).collect();
        let outcome = applier.prune(kind, &names, live).await;
        applier.note_failure(outcome);
    }

    let outcome = applier.ensure_claims(live).await;
    applier.note_failure(outcome);
    Applied { changed: applier.changed, failed: applier.failed, pods_may_start }
}

/// The state of one call of [`apply_all`].
struct Applier<'a> {
    client: &'a Client,
    inputs: &'a RenderInputs<'a>,
    changed: Changed,
    failed: Vec<ApplyError>,
    /// Whether the resource exists and is not being deleted. This is asked once, before the first write.
    is_wanted: Option<bool>,
}

/// An object to delete.
struct Unwanted {
    name: String,
    uid: String,
}

impl Applier<'_> {
    fn note_failure(&mut self, outcome: Result<(), ApplyError>) {
        let Err(error) = outcome else { return };
        tracing::warn!(
            cluster = self.cluster(),
            namespace = self.namespace(),
            %error,
            "an object could not be applied"
        );
        self.failed.push(error);
    }

    /// Whether pods need this object before they start. Nodes find each other by the headless Service. The clients'
    /// Service and the ServiceMonitor may come later.
    fn is_needed_by_pods(&self, rendered: &Rendered) -> bool {
        match rendered.kind {
            Kind::ConfigMap | Kind::ServiceAccount | Kind::NetworkPolicy => true,
            Kind::Service => rendered.name == names::nodes_service(&self.cluster()),
            Kind::ServiceMonitor => false,
        }
    }

    /// Asks the API server whether this very resource exists and is not being deleted. The garbage collector deletes
    /// objects whose owner is gone, even those that `kubectl delete --cascade=orphan` kept.
    async fn is_wanted(&mut self) -> Result<bool, ApplyError> {
        if let Some(is_wanted) = self.is_wanted {
            return Ok(is_wanted);
        }
        let response = context::is_wanted(self.client, self.inputs.cluster).await;
        let call =
            || Call { verb: "get", resource: "dynamoclusters", namespace: self.namespace(), name: self.cluster() };
        let is_wanted = response.map_err(|source| ApplyError::of(call(), source))?;
        self.is_wanted = Some(is_wanted);
        Ok(is_wanted)
    }

    fn namespace(&self) -> String {
        self.inputs.cluster.namespace().unwrap_or_default()
    }

    fn cluster(&self) -> String {
        self.inputs.cluster.name_any()
    }

    fn uid(&self) -> String {
        self.inputs.cluster.uid().unwrap_or_default()
    }

    /// Creates, adopts or updates one object.
    async fn ensure(&mut self, rendered: &Rendered, live: &impl Live) -> Result<(), ApplyError> {
        let cached = live.get(rendered.kind, &self.namespace(), &rendered.name);
        // An object that is not in the cache may be new, or belong to something else.
        let live_object = match cached {
            Some(live_object) => Some(live_object),
            None => self.read(rendered.kind, &rendered.name).await?,
        };
        let Some(live_object) = live_object else { return self.apply(rendered, None).await };

        let Some(uid) = self.uid_if_owned(&live_object) else {
            // The next reconcile finds that it belongs to this cluster, and corrects the rest.
            if self.adopt(rendered.kind, &rendered.name, &live_object).await? {
                return Ok(());
            }
            return Err(ApplyError::NotOurs { resource: rendered.kind.plural(), name: rendered.name.clone() });
        };

        let Some(differs) = self.difference(rendered, &live_object) else { return Ok(()) };
        let cluster = self.cluster();
        let namespace = self.namespace();
        let resource = rendered.kind.plural();
        tracing::info!(cluster, namespace, resource, name = rendered.name, differs, "applying it anew");
        self.apply(rendered, Some(uid)).await
    }

    /// The object's uid, if it belongs to this very resource.
    fn uid_if_owned(&self, live_object: &Value) -> Option<String> {
        let owners = live_object["metadata"]["ownerReferences"].as_array()?;
        let owned = owners.iter().any(|owner| owner["uid"] == self.uid() && owner["controller"] == true);
        owned.then(|| live_object["metadata"]["uid"].as_str().unwrap_or_default().to_owned())
    }

    fn difference(&self, rendered: &Rendered, live_object: &Value) -> Option<String> {
        if live_object["immutable"] == true {
            // An immutable object stays as the operator rendered it that created it.
            return None;
        }
        difference(rendered.kind, &with_hash(rendered), live_object)
    }

    /// Applies an object. If none existed, the write is not forced: a user may have created one in the meantime,
    /// who then keeps it.
    async fn apply(&mut self, rendered: &Rendered, uid: Option<String>) -> Result<(), ApplyError> {
        if !self.is_wanted().await? {
            return Ok(());
        }
        let mut object = with_hash(rendered);
        let mut params = PatchParams::apply(names::FIELD_MANAGER);
        if let Some(uid) = uid {
            object["metadata"]["uid"] = json!(uid);
            params = params.force();
        }
        let call = self.call("patch", rendered.kind, &rendered.name);
        match self.api(rendered.kind).patch(&rendered.name, &params, &Patch::Apply(&object)).await {
            Ok(_) => self.changed.applied.push(call),
            // The next reconcile sees the new object.
            Err(source) if is_replaced(&source) => {}
            Err(source) => return Err(ApplyError::of(call, source)),
        }
        Ok(())
    }

    async fn read(&self, kind: Kind, name: &str) -> Result<Option<Value>, ApplyError> {
        let live_object = self.api(kind).get_opt(name).await;
        let live_object = live_object.map_err(|source| ApplyError::of(self.call("get", kind, name), source))?;
        Ok(live_object.map(|object| serde_json::to_value(object).expect("what was read can be written")))
    }

    /// Deletes the objects that an operator made for this resource and that are not wanted any more.
    async fn prune(&mut self, kind: Kind, wanted: &BTreeSet<&str>, live: &impl Live) -> Result<(), ApplyError> {
        let mut unwanted = Vec::new();
        for object in self.existing(kind, live).await? {
            let metadata = &object["metadata"];
            let name = metadata["name"].as_str().unwrap_or_default().to_owned();
            let is_made_by_operator = metadata["annotations"].get(APPLIED).is_some();
            if !is_made_by_operator || wanted.contains(name.as_str()) {
                continue;
            }
            match self.uid_if_owned(&object) {
                Some(uid) if metadata["deletionTimestamp"].is_null() => unwanted.push(Unwanted { name, uid }),
                Some(_) => {}
                // An orphan is adopted now, and deleted by the next reconcile.
                None => {
                    if let Err(error) = self.adopt(kind, &name, &object).await {
                        self.note_failure(Err(error));
                    }
                }
            }
        }

        if kind == Kind::ConfigMap {
            self.retain_unreferenced(&mut unwanted, live).await?;
        }
        for Unwanted { name, uid } in unwanted {
            let outcome = self.delete(kind, &name, uid).await;
            self.note_failure(outcome);
        }
        Ok(())
    }

    async fn existing(&self, kind: Kind, live: &impl Live) -> Result<Vec<Value>, ApplyError> {
        match kind {
            // ServiceMonitors are not watched: a cluster has only one, and the API server may not know the kind.
            Kind::ServiceMonitor if self.inputs.service_monitors => {
                Ok(self.read(kind, &self.cluster()).await?.into_iter().collect())
            }
            Kind::ServiceMonitor => Ok(Vec::new()),
            _ => Ok(live.of(kind, &self.namespace(), &self.cluster())),
        }
    }

    async fn delete(&mut self, kind: Kind, name: &str, uid: String) -> Result<(), ApplyError> {
        let params = DeleteParams::default().preconditions(Preconditions { uid: Some(uid), resource_version: None });
        let call = self.call("delete", kind, name);
        match self.api(kind).delete(name, &params).await {
            Ok(_) => self.changed.deleted.push(call),
            // It is gone, or was replaced by another object.
            Err(source) if is_stale(&source) => {}
            Err(source) => return Err(ApplyError::of(call, source)),
        }
        Ok(())
    }

    fn api(&self, kind: Kind) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.namespace(), &kind.resource())
    }

    fn call(&self, verb: &'static str, kind: Kind, name: &str) -> Call {
        Call { verb, resource: kind.plural(), namespace: self.namespace(), name: name.to_owned() }
    }
}

/// The document that is applied: what was rendered, with its hash.
fn with_hash(rendered: &Rendered) -> Value {
    let mut object = rendered.object.clone();
    let hash = kinds::hash(&object);
    let metadata = &mut object["metadata"];
    if metadata["annotations"].is_null() {
        metadata["annotations"] = json!({});
    }
    metadata["annotations"][APPLIED] = json!(hash);
    object
}
