//! Takes over objects that an earlier resource of the same name left behind.
//!
//! `kubectl delete --cascade=orphan` leaves the objects without an owner, or, until the garbage collector has handled
//! them, with an owner that does not exist any more. If the resource is created again, it takes them over.
//!
//! An object is left alone if another controller or an existing resource owns it, if it lacks the labels, or if no
//! operator made it.

use dynamo_crd::{DynamoCluster, GROUP, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{
    Api, ResourceExt,
    api::{DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{APPLIED, Applier, ApplyError};
use crate::render::{Kind, owner};

impl Applier<'_> {
    /// Takes over an object if it was left behind. Returns whether it did.
    pub(super) async fn adopt(&mut self, kind: Kind, name: &str, found: &Value) -> Result<bool, ApplyError> {
        if !is_orphan(found, self.inputs.cluster) || !self.is_wanted().await? {
            return Ok(false);
        }

        let owners = owners(found).into_iter().filter(|reference| reference.controller != Some(true));
        let owners: Vec<OwnerReference> = owners.chain([owner(self.inputs.cluster)]).collect();
        let uid = &found["metadata"]["uid"];
        let version = &found["metadata"]["resourceVersion"];
        let patch = json!({"metadata": {"uid": uid, "resourceVersion": version, "ownerReferences": owners}});
        let params = PatchParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PatchParams::default() };

        let call = self.call("patch", kind, name);
        let api: Api<DynamicObject> = self.api(kind);
        let outcome = api.patch(name, &params, &Patch::Merge(&patch)).await;
        outcome.map_err(|source| ApplyError::of(call.clone(), source))?;

        tracing::info!(
            target: "dynamo_operator::apply::left",
            cluster = self.cluster(),
            namespace = self.namespace(),
            %call,
            "adopting an object that an earlier resource of this name left"
        );
        self.changed.applied.push(call);
        Ok(true)
    }
}

/// Whether an operator made the object for a resource of this name, and no other controller owns it now.
fn is_orphan(found: &Value, cluster: &DynamoCluster) -> bool {
    let metadata = &found["metadata"];
    let labelled = names::labels(&cluster.name_any()).iter().all(|(key, value)| metadata["labels"][key] == **value);
    let is_made_by_operator = !metadata["annotations"][APPLIED].is_null() && metadata["deletionTimestamp"].is_null();
    let is_earlier_resource = |reference: &OwnerReference| {
        reference.kind == "DynamoCluster"
            && reference.api_version.starts_with(&format!("{GROUP}/"))
            && reference.name == cluster.name_any()
            && Some(&reference.uid) != cluster.uid().as_ref()
    };
    let mut controllers = owners(found).into_iter().filter(|reference| reference.controller == Some(true));
    labelled && is_made_by_operator && controllers.all(|reference| is_earlier_resource(&reference))
}

fn owners(found: &Value) -> Vec<OwnerReference> {
    serde_json::from_value(found["metadata"]["ownerReferences"].clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::samples::Sample;

    #[test]
    fn only_what_nobody_owns_any_more_was_left() {
        let sample = Sample::of(json!({}));
        let cluster = &sample.cluster;
        let object = |owners: Value| {
            json!({"metadata": {"labels": names::labels(&cluster.name_any()), "annotations": {APPLIED: "x"},
                "ownerReferences": owners}})
        };
        let by = |kind: &str, name: &str, uid: &str| {
            json!([{
                "apiVersion": "dynamo-k8s.io/v1alpha1",
                "kind": kind,
                "name": name,
                "uid": uid,
                "controller": true
            }])
        };
        let name = cluster.name_any();
        assert!(is_orphan(&object(Value::Null), cluster));
        assert!(is_orphan(&object(by("DynamoCluster", &name, "gone")), cluster));
        let mine = cluster.uid().unwrap();
        for owners in
            [by("DynamoCluster", &name, &mine), by("DynamoCluster", "other", "gone"), by("ReplicaSet", &name, "x")]
        {
            assert!(!is_orphan(&object(owners.clone()), cluster), "{owners}");
        }
        let mut foreign = object(Value::Null);
        foreign["metadata"]["labels"][names::LABEL_CLUSTER] = json!("other");
        assert!(!is_orphan(&foreign, cluster));
        let mut by_hand = object(Value::Null);
        by_hand["metadata"]["annotations"] = Value::Null;
        assert!(!is_orphan(&by_hand, cluster));
    }
}
