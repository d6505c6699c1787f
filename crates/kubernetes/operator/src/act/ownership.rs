//! Undoes edits by others that could cost data. This needs no plan, because there is nothing to decide.
//!
//! It keeps the owners, labels and annotations of the cluster's objects right. It also makes sure that no StatefulSet
//! tells its controller to delete disks, or to restart pods without the operator.

use std::collections::BTreeMap;

use dynamo_crd::{GROUP, ReclaimPolicy, names};
use dynamo_operator_planner::PARKED;
use k8s_openapi::{
    api::{apps::v1::StatefulSet, core::v1::ConfigMap},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    Execution, TIMEOUT,
    failure::{ActError, Dropped, Failure},
    write::{Writer, Written, once},
};
use crate::render;

const KIND: &str = "DynamoCluster";

impl Writer<'_> {
    /// Undoes what others have edited. Returns how many objects it wrote, and what could not be undone.
    ///
    /// # Errors
    /// The API server was not reached.
    pub async fn restore_ownership(&self) -> Result<Execution, ActError> {
        let mut execution = Execution::default();
        let maintenance = &self.cluster.spec.maintenance;
        if maintenance.pause || maintenance.plan_only {
            return Ok(execution);
        }

        for (name, set) in &self.observation.objects.sets {
            if let Some(patch) = self.set_patch(set) {
                tracing::info!(
                    target: "dynamo_operator::act::tend",
                    set = name,
                    "a StatefulSet was edited: the operator undoes the edit"
                );
                let errors_before = execution.repair_errors.len();
                self.run_repair(&mut execution, self.repair::<StatefulSet>("statefulsets", name, patch)).await?;
                if execution.repair_errors.len() > errors_before {
                    execution.unrepaired_sets.insert(name.clone());
                }
            }
        }

        // The planner has no founders if their record is that of an earlier cluster, which must not be adopted.
        if self.observation.observed.founders.is_some()
            && let Some(founders) = &self.observation.objects.founders
        {
            self.run_repair(&mut execution, self.own_founders(founders)).await?;
        }
        for record in [&self.observation.objects.slot, &self.observation.objects.retired].into_iter().flatten() {
            self.run_repair(&mut execution, self.own_record(record)).await?;
        }

        let caches = &self.context.caches;
        let (namespace, name) = self.id();
        for map in caches.config_maps.of(&namespace, &name).values() {
            self.run_repair(&mut execution, self.keep_from_pruning("configmaps", &**map)).await?;
        }
        for secret in caches.secrets.of(&namespace, &name).values() {
            self.run_repair(&mut execution, self.keep_from_pruning("secrets", &**secret)).await?;
        }

        self.run_repair(&mut execution, self.repair_budget()).await?;
        Ok(execution)
    }

    /// Runs a repair, which returns its number of writes. If one is refused, the others still go on.
    async fn run_repair(
        &self,
        execution: &mut Execution,
        repair: impl Future<Output = Result<usize, Failure>>,
    ) -> Result<(), ActError> {
        match once(TIMEOUT, repair).await {
            Ok(written) => execution.written += written,
            // The object has changed. That counts as a write, so that the plan is dropped.
            Err(Failure::Dropped(dropped)) => {
                tracing::debug!(target: "dynamo_operator::act::tend", %dropped, "an edit could not be undone");
                execution.written += 1;
            }
            Err(Failure::Error(error)) if matches!(error, ActError::Unreached { .. }) => return Err(error),
            Err(Failure::Error(error)) => {
                tracing::warn!(
                    target: "dynamo_operator::act::tend",
                    namespace = self.namespace(),
                    cluster = self.resource_name(),
                    %error,
                    "an edit could not be undone"
                );
                execution.repair_errors.push(error);
            }
        }
        Ok(())
    }

    /// Writes a repair, but only while the resource exists. The garbage collector would delete an object that is
    /// given to a resource which is gone.
    async fn repair<K: Written>(&self, resource: &'static str, name: &str, patch: Value) -> Result<usize, Failure> {
        if !self.is_wanted().await? {
            return Err(Dropped::Deleted.into());
        }
        self.merge::<K>(resource, name, patch).await?;
        Ok(1)
    }

    /// Makes this resource the owner of a record that has no controller, such as one that an earlier resource of this
    /// name left behind.
    async fn own_record(&self, record: &ConfigMap) -> Result<usize, Failure> {
        let controlled = record.owner_references().iter().any(|reference| reference.controller == Some(true));
        if controlled || !contains(record.labels(), &names::labels(&self.resource_name())) {
            return Ok(0);
        }
        let others = record.owner_references().iter().cloned();
        let owners: Vec<OwnerReference> = others.chain([render::owner(self.cluster)]).collect();
        let patch = json!({"metadata": {"resourceVersion": record.resource_version(), "ownerReferences": owners}});
        self.repair::<ConfigMap>("configmaps", &record.name_any(), patch).await
    }

    /// Gives an object without an owner the annotations against pruning. Values that a user has set stay.
    async fn keep_from_pruning<K: Written>(&self, resource: &'static str, object: &K) -> Result<usize, Failure> {
        let mut missing = names::never_pruned();
        missing.retain(|key, _| !object.annotations().contains_key(key));
        let is_kept =
            object.owner_references().is_empty() && contains(object.labels(), &names::labels(&self.resource_name()));
        if missing.is_empty() || !is_kept {
            return Ok(0);
        }
        let mut object = object.clone();
        object.annotations_mut().extend(missing);
        self.replace(resource, &object).await?;
        Ok(1)
    }

    /// The merge patch that restores a StatefulSet's labels, owner, retention policy and update strategy. `None`: all
    /// of them are right.
    fn set_patch(&self, set: &StatefulSet) -> Option<Value> {
        let spec = set.spec.as_ref()?;
        let zone = &self.observation.observed.sets.get(&set.name_any())?.zone;
        let mut metadata = serde_json::Map::new();
        let mut changes = serde_json::Map::new();
        let labels = names::zone_labels(&self.resource_name(), zone);
        if !contains(set.labels(), &labels) {
            metadata.insert("labels".to_owned(), json!(labels));
        }

        let owner = render::owner(self.cluster);
        if !set
            .owner_references()
            .iter()
            .any(|reference| reference.uid == owner.uid && reference.controller == Some(true))
        {
            let others = set.owner_references().iter().filter(|reference| reference.uid != owner.uid).cloned();
            let owners: Vec<OwnerReference> = others.chain([owner.clone()]).collect();
            metadata.insert("ownerReferences".to_owned(), json!(owners));
        }

        let retains = |policy: &Option<String>| policy.as_deref().is_none_or(|policy| policy == "Retain");
        if let Some(retention) = &spec.persistent_volume_claim_retention_policy
            && !(retains(&retention.when_deleted) && retains(&retention.when_scaled))
        {
            let retain = json!({"whenDeleted": "Retain", "whenScaled": "Retain"});
            changes.insert("persistentVolumeClaimRetentionPolicy".to_owned(), retain);
        }

        let strategy = spec.update_strategy.as_ref().and_then(|strategy| strategy.type_.as_deref());
        if strategy != Some("RollingUpdate") {
            let parked = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": PARKED}});
            changes.insert("updateStrategy".to_owned(), parked);
        }

        if metadata.is_empty() && changes.is_empty() {
            return None;
        }
        metadata.insert("resourceVersion".to_owned(), json!(set.resource_version()));
        Some(json!({"metadata": metadata, "spec": changes}))
    }

    /// Makes the resource the owner of the founders' record only if the volumes are deleted with it. A cluster that
    /// uses the volumes again needs the record.
    async fn own_founders(&self, founders: &ConfigMap) -> Result<usize, Failure> {
        let delete = self.cluster.spec.storage.reclaim.on_delete == ReclaimPolicy::Delete;
        let wanted = delete.then(|| render::owner(self.cluster));
        let is_cluster = |owner: &&OwnerReference| owner.kind == KIND && owner.api_version.starts_with(GROUP);
        let (cluster_owners, others): (Vec<_>, Vec<_>) = founders.owner_references().iter().partition(is_cluster);
        let is_right = match &wanted {
            Some(wanted) => matches!(cluster_owners.as_slice(), [reference] if reference.uid == wanted.uid),
            None => cluster_owners.is_empty(),
        };
        if is_right {
            return Ok(0);
        }
        let owners: Vec<OwnerReference> = others.into_iter().cloned().chain(wanted).collect();
        let patch = json!({"metadata": {"resourceVersion": founders.resource_version(), "ownerReferences": owners}});
        self.repair::<ConfigMap>("configmaps", &founders.name_any(), patch).await
    }

    /// Corrects the disruption budget, except for its number, which the planner sets.
    async fn repair_budget(&self) -> Result<usize, Failure> {
        let (Some(live), Some(allowed)) = (&self.observation.objects.budget, self.observation.observed.budget) else {
            return Ok(0);
        };
        let rendered = render::budget(&self.inputs(), allowed);
        let owned = rendered
            .owner_references()
            .iter()
            .all(|owner| live.owner_references().iter().any(|reference| reference.uid == owner.uid));
        if live.spec == rendered.spec && contains(live.labels(), rendered.labels()) && owned {
            return Ok(0);
        }
        if !crate::observe::belongs(&**live, self.cluster) {
            let name = live.name_any();
            return Err(ActError::NotOurs { kind: "PodDisruptionBudget", name }.into());
        }
        if !self.is_wanted().await? {
            return Err(Dropped::Deleted.into());
        }
        self.set_budget(allowed).await?;
        Ok(1)
    }
}

fn contains(live: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>) -> bool {
    wanted.iter().all(|(key, value)| live.get(key) == Some(value))
}
