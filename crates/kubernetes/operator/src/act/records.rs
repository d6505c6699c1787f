//! Writes the operator's records (founders, disruption slots, incarnations that left, zones), the disruption budget,
//! and the steps of a certificate rotation.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{DynamoCluster, ReclaimPolicy, names, status::ZoneStatus};
use dynamo_operator_planner::{Founders, PodId, certificates::Step, disruption_slot::DisruptionSlot, record};
use k8s_openapi::{
    api::{
        core::v1::{ConfigMap, PersistentVolumeClaim},
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta},
};
use kube::{
    Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use super::{
    failure::{ActError, Dropped, Failure},
    write::Writer,
};
use crate::{
    api_errors::{api_message, is_stale},
    authority::AuthorityError,
    backups::restore,
    observe::{self, ANNOTATION_NAME, ANNOTATION_UID, ANNOTATION_VERSION, belongs},
    render,
};

const CONFIG_MAPS: &str = "configmaps";
const BUDGETS: &str = "poddisruptionbudgets";

impl Writer<'_> {
    /// A ConfigMap that belongs to the cluster.
    fn config_map(&self, name: String, data: record::Data) -> ConfigMap {
        let metadata = ObjectMeta {
            name: Some(name),
            namespace: self.cluster.namespace(),
            labels: Some(names::labels(&self.resource_name())),
            owner_references: Some(vec![render::owner(self.cluster)]),
            ..ObjectMeta::default()
        };
        ConfigMap { metadata, data: Some(data), ..ConfigMap::default() }
    }

    /// The founders' record. It stays as long as the volumes do, because a cluster that uses them again needs it.
    fn founders(&self, founders: &Founders) -> ConfigMap {
        let mut map = self.config_map(names::founders(&self.resource_name()), record::founders_to_data(founders));
        if self.cluster.spec.storage.reclaim.on_delete == ReclaimPolicy::Retain {
            map.metadata.owner_references = None;
        }
        map.annotations_mut().extend(names::never_pruned());
        let uid = self.cluster.uid().unwrap_or_default();
        let version = self.observation.release.version.clone();
        let annotations = [
            (ANNOTATION_NAME, self.observation.cluster_name.clone()),
            (ANNOTATION_VERSION, version),
            (ANNOTATION_UID, uid),
        ];
        map.annotations_mut().extend(annotations.map(|(key, value)| (key.to_owned(), value)));
        // The restore is recorded in the same write, so it only ever runs in a cluster that began without volumes.
        if self.cluster.spec.bootstrap.is_some() && self.cluster.spec.identity.is_none() {
            map.annotations_mut().insert(restore::ANNOTATION.to_owned(), restore::PENDING.to_owned());
        }
        map
    }

    pub async fn create_founders(&self, founders: &Founders) -> Result<(), Failure> {
        // Asks the API server for all claims. An old cache, or a claim that lost its label, must not lead to a second
        // cluster beside the first. A cluster is founded only once, so this may be slow.
        let claims = self.api::<PersistentVolumeClaim>().list(&ListParams::default()).await;
        let claims =
            claims.map_err(|error| self.failed("list", "persistentvolumeclaims", "of the namespace", error))?;
        // With a declared identity, the claims are meant to be there.
        if self.cluster.spec.identity.is_none()
            && let Some(claim) = claims.items.iter().find(|claim| is_claim_of(claim, self.cluster))
        {
            let message = format!(
                "claim {} may hold data of this cluster, and its founders are not recorded: nothing was founded; \
                 restore ConfigMap {}, set spec.identity, or delete the claim if nothing on it is needed",
                claim.name_any(),
                names::founders(&self.resource_name())
            );
            return Err(ActError::Impossible(message).into());
        }

        let mut map = self.founders(founders);
        match self.create(CONFIG_MAPS, &map).await {
            // A record exists. Only one that an earlier resource has left may be replaced.
            Err(Failure::Dropped(stale)) => {
                map.metadata.resource_version = self.replaceable_founders(stale).await?;
                self.replace(CONFIG_MAPS, &map).await
            }
            outcome => outcome,
        }
    }

    /// The version of an existing founders' record, if it was written for an earlier resource that is gone.
    async fn replaceable_founders(&self, stale: Dropped) -> Result<Option<String>, Failure> {
        let name = names::founders(&self.resource_name());
        let found = self.api::<ConfigMap>().get_opt(&name).await;
        let Some(map) = found.map_err(|error| self.failed("get", CONFIG_MAPS, &name, error))? else {
            return Err(stale.into());
        };
        if !belongs(&map, self.cluster) {
            return Err(ActError::NotOurs { kind: "ConfigMap", name }.into());
        }
        let is_of_earlier_resource =
            map.annotations().get(ANNOTATION_UID).is_some_and(|uid| Some(uid) != self.cluster.meta().uid.as_ref());
        if is_of_earlier_resource {
            return Ok(map.resource_version());
        }
        if map.labels().get(names::LABEL_CLUSTER) != Some(&self.resource_name()) {
            let message = format!("ConfigMap {name} lacks the label {}: put it back", names::LABEL_CLUSTER);
            return Err(ActError::Impossible(message).into());
        }
        Err(stale.into())
    }

    /// Writes the slot's record. With a version, the record is replaced if it has not changed since. Without one, it
    /// is created.
    pub async fn write_slot(
        &self,
        version: Option<&str>,
        last: u64,
        slot: Option<&DisruptionSlot>,
    ) -> Result<(), Failure> {
        let mut map = self.config_map(observe::slot_name(&self.resource_name()), record::slot_to_data(last, slot));
        map.metadata.resource_version = version.map(str::to_owned);
        if version.is_some() { self.replace(CONFIG_MAPS, &map).await } else { self.create(CONFIG_MAPS, &map).await }
    }

    /// Writes the list of the incarnations that have left the ring.
    pub async fn retire(&self, incarnations: &BTreeMap<PodId, u64>) -> Result<(), Failure> {
        let mut map = self
            .config_map(render::retired::config_map_name(&self.resource_name()), render::retired::data(incarnations));
        let Some(before) = &self.observation.objects.retired else { return self.create(CONFIG_MAPS, &map).await };
        map.metadata.resource_version = before.resource_version();
        self.replace(CONFIG_MAPS, &map).await
    }

    pub async fn set_budget(&self, min_available: u32) -> Result<(), Failure> {
        // A budget can have only one of the two numbers. Server-side apply removes the other one only if this
        // operator had applied it.
        let was_edited =
            |live: &&Arc<PodDisruptionBudget>| live.managed_fields().iter().any(is_foreign_max_unavailable);
        if let Some(live) = self.observation.objects.budget.as_ref().filter(was_edited) {
            let patch = json!({"spec": {"maxUnavailable": null, "minAvailable": min_available}});
            return self.merge::<PodDisruptionBudget>(BUDGETS, &live.name_any(), patch).await;
        }
        self.apply(BUDGETS, &render::budget(&self.inputs(), min_available)).await
    }

    pub async fn record_zones(&self) -> Result<(), Failure> {
        let zones = &self.observation.zones;
        let name = self.resource_name();
        let counts = self.cluster.spec.nodes_by_zone(zones.len());
        let zone = |(zone, replicas): (&render::PlacedZone, u32)| ZoneStatus {
            name: zone.name.clone(),
            node_label_value: zone.label_value.clone().unwrap_or_default(),
            replicas,
            ready_replicas: 0,
        };
        let zones: Vec<ZoneStatus> = zones.iter().zip(counts).map(zone).collect();
        let patch = Patch::Merge(json!({"status": {"zones": zones}}));
        let params = PatchParams { field_manager: Some(names::FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patched = self.api::<DynamoCluster>().patch_status(&name, &params, &patch).await;
        patched.map_err(|error| self.failed("patch", "dynamoclusters/status", &name, error))?;
        Ok(())
    }

    pub async fn certificates(&self, step: &Step) -> Result<(), Failure> {
        let wall_s = self.context.clock.now_s();
        let outcome = self.context.authority.step(self.cluster, &self.observation.authority, step, wall_s).await;
        outcome.map_err(|error| match error {
            AuthorityError::Api { call, source } if is_stale(&source) => {
                Dropped::Stale(format!("{call}: {}", api_message(&source))).into()
            }
            AuthorityError::Api { call, source } => self.failed(call.verb, call.resource, &call.name, source),
            error => ActError::Impossible(error.to_string()).into(),
        })
    }
}

/// Whether a claim is for one of the cluster's pods. The label decides, or the name if there is no label.
fn is_claim_of(claim: &PersistentVolumeClaim, cluster: &DynamoCluster) -> bool {
    let name = cluster.name_any();
    let Ok(pod) = observe::pod_of_claim(&claim.name_any()) else { return false };
    match claim.labels().get(names::LABEL_CLUSTER) {
        Some(label) => *label == name,
        None => pod.set.starts_with(&format!("{name}-")) && belongs(claim, cluster),
    }
}

/// Whether `maxUnavailable` of a budget was written by anything other than this operator's server-side apply.
fn is_foreign_max_unavailable(entry: &ManagedFieldsEntry) -> bool {
    let applied = entry.manager.as_deref() == Some(names::FIELD_MANAGER) && entry.operation.as_deref() == Some("Apply");
    let writes = |fields: &serde_json::Value| fields.pointer("/f:spec/f:maxUnavailable").is_some();
    !applied && entry.fields_v1.as_ref().is_some_and(|fields| writes(&fields.0))
}
