//! Decides whether the volume claims are deleted together with the resource. If so, they get the resource as their
//! owner, and Kubernetes' garbage collector deletes them, even while no operator runs. Also keeps the labels and
//! annotations that the spec gives them.

use dynamo_crd::{ReclaimPolicy, names};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{Applier, ApplyError, Call, Live};
use crate::{
    api_errors::is_conflict,
    render::{claim_metadata, owner},
};

impl Applier<'_> {
    pub(super) async fn ensure_claims(&mut self, live: &impl Live) -> Result<(), ApplyError> {
        let storage = &self.inputs.cluster.spec.storage;
        let mut owner = owner(self.inputs.cluster);
        // The resource is not the controller of the claims, only an owner.
        owner.controller = None;
        for claim in live.claims(&self.namespace(), &self.cluster()) {
            if claim.metadata.deletion_timestamp.is_some() {
                continue;
            }
            let mut metadata = claim_metadata::patch(storage, &claim.metadata);

            let is_owned = claim.owner_references().iter().any(|reference| reference.uid == owner.uid);
            let should_be_owned = storage.reclaim.on_delete == ReclaimPolicy::Delete;
            if is_owned != should_be_owned {
                let mut owners = claim.owner_references().to_vec();
                owners.retain(|reference| reference.uid != owner.uid);
                if should_be_owned {
                    owners.push(owner.clone());
                }
                metadata.get_or_insert_default()["ownerReferences"] = json!(owners);
            }

            if let Some(metadata) = metadata
                && self.is_wanted().await?
            {
                let outcome = self.patch_claim(&claim, metadata).await;
                self.note_failure(outcome);
            }
        }
        Ok(())
    }

    /// Patches a claim's metadata. The version that was observed is a precondition.
    async fn patch_claim(&mut self, claim: &PersistentVolumeClaim, mut metadata: Value) -> Result<(), ApplyError> {
        let name = claim.name_any();
        metadata["resourceVersion"] = json!(claim.resource_version());
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace());
        let call =
            Call { verb: "patch", resource: "persistentvolumeclaims", namespace: self.namespace(), name: name.clone() };
        let params = PatchParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        match claims.patch(&name, &params, &Patch::Merge(json!({"metadata": metadata}))).await {
            Ok(_) => self.changed.applied.push(call),
            // The claim has changed, and that triggers another reconcile.
            Err(source) if is_conflict(&source) => {}
            Err(source) => return Err(ApplyError::of(call, source)),
        }
        Ok(())
    }
}
