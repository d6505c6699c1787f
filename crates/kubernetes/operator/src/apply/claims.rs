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

use super::{ApplyError, Call, Live, Work};
use crate::render::{claim_metadata, owner};

impl Work<'_> {
    pub(super) async fn keep_claims(&mut self, live: &impl Live) -> Result<(), ApplyError> {
        let storage = &self.inputs.cluster.spec.storage;
        let mut owner = owner(self.inputs.cluster);
        // The resource is not the controller of the claims, only an owner.
        owner.controller = None;
        for claim in live.claims(&self.namespace(), &self.cluster()) {
            let mut metadata = claim_metadata::patch(storage, &claim.metadata);
            let owned = claim.owner_references().iter().any(|of| of.uid == owner.uid);
            if owned != (storage.reclaim.on_delete == ReclaimPolicy::Delete) {
                let others = claim.owner_references().iter().filter(|of| of.uid != owner.uid);
                let owners: Vec<_> = others.chain((!owned).then_some(&owner)).collect();
                metadata.get_or_insert_default()["ownerReferences"] = json!(owners);
            }
            let Some(metadata) = metadata.filter(|_| claim.metadata.deletion_timestamp.is_none()) else { continue };
            if self.is_wanted().await? {
                let done = self.patch_claim(&claim, metadata).await;
                self.note(done);
            }
        }
        Ok(())
    }

    /// The version that was observed is a precondition.
    async fn patch_claim(&mut self, claim: &PersistentVolumeClaim, mut metadata: Value) -> Result<(), ApplyError> {
        let name = claim.name_any();
        metadata["resourceVersion"] = json!(claim.resource_version());
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace());
        let resource = "persistentvolumeclaims";
        let namespace = self.namespace();
        let call = Call { verb: "patch", resource, namespace, name: name.clone() };
        let params = PatchParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        match claims.patch(&name, &params, &Patch::Merge(json!({"metadata": metadata}))).await {
            Ok(_) => self.changed.applied.push(call),
            // The claim has changed, and that causes another pass.
            Err(kube::Error::Api(status)) if status.code == 409 => {}
            Err(source) => return Err(ApplyError::of(call, source)),
        }
        Ok(())
    }
}
