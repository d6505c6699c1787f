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
    authority::AuthorityError,
    backups::restore,
    observe::{self, ANNOTATION_NAME, ANNOTATION_UID, ANNOTATION_VERSION, belongs},
    render,
};

const MAPS: &str = "configmaps";
const BUDGETS: &str = "poddisruptionbudgets";

impl Writer<'_> {
    /// A ConfigMap that belongs to the cluster.
    fn map(&self, name: String, data: record::Data) -> ConfigMap {
        let metadata = ObjectMeta {
            name: Some(name),
            namespace: self.cluster.namespace(),
            labels: Some(names::labels(&self.cluster_name())),
            owner_references: Some(vec![render::owner(self.cluster)]),
            ..ObjectMeta::default()
        };
        ConfigMap { metadata, data: Some(data), ..ConfigMap::default() }
    }

    /// The founders' record. It stays as long as the volumes do, because a cluster that uses them again needs it.
    fn founders(&self, founders: &Founders) -> ConfigMap {
        let mut map = self.map(names::founders(&self.cluster_name()), record::founders_to_data(founders));
        if self.cluster.spec.storage.reclaim.on_delete == ReclaimPolicy::Retain {
            map.metadata.owner_references = None;
        }
        map.annotations_mut().extend(names::never_pruned());
        let uid = self.cluster.uid().unwrap_or_default();
        let version = self.seen.release.version.clone();
        let annotations =
            [(ANNOTATION_NAME, self.seen.name.clone()), (ANNOTATION_VERSION, version), (ANNOTATION_UID, uid)];
        map.annotations_mut().extend(annotations.map(|(key, value)| (key.to_owned(), value)));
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
        let is_new = self.cluster.spec.identity.is_none();
        if let Some(claim) = claims.items.iter().find(|claim| is_new && is_of(claim, self.cluster)) {
            let message = format!(
                "claim {} may hold data of this cluster, and its founders are not recorded: nothing was founded; \
                 restore ConfigMap {}, set spec.identity, or delete the claim if nothing on it is needed",
                claim.name_any(),
                names::founders(&self.cluster_name())
            );
            return Err(ActError::Impossible(message).into());
        }
        let mut map = self.founders(founders);
        match self.create(MAPS, &map).await {
            Err(Failure::Dropped(stale)) => {
                map.metadata.resource_version = self.replaceable_founders(stale).await?;
                self.replace(MAPS, &map).await
            }
            outcome => outcome,
        }
    }

    /// The version of an existing founders' record, if it was written for an earlier resource that is gone.
    async fn replaceable_founders(&self, stale: Dropped) -> Result<Option<String>, Failure> {
        let name = names::founders(&self.cluster_name());
        let found = self.api::<ConfigMap>().get_opt(&name).await;
        let Some(map) = found.map_err(|error| self.failed("get", MAPS, &name, error))? else {
            return Err(stale.into());
        };
        if !belongs(&map, self.cluster) {
            return Err(ActError::NotOurs { kind: "ConfigMap", name }.into());
        }
        let other =
            map.annotations().get(ANNOTATION_UID).is_some_and(|uid| Some(uid) != self.cluster.meta().uid.as_ref());
        if other {
            return Ok(map.resource_version());
        }
        if map.labels().get(names::LABEL_CLUSTER) != Some(&self.cluster_name()) {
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
        let mut map = self.map(observe::slot_name(&self.cluster_name()), record::slot_to_data(last, slot));
        map.metadata.resource_version = version.map(str::to_owned);
        if version.is_some() { self.replace(MAPS, &map).await } else { self.create(MAPS, &map).await }
    }

    pub async fn retire(&self, incarnations: &BTreeMap<PodId, u64>) -> Result<(), Failure> {
        let mut map =
            self.map(render::retired::config_map_name(&self.cluster_name()), render::retired::data(incarnations));
        let Some(before) = &self.seen.objects.retired else { return self.create(MAPS, &map).await };
        map.metadata.resource_version = before.resource_version();
        self.replace(MAPS, &map).await
    }

    pub async fn set_budget(&self, stay: u32) -> Result<(), Failure> {
        // A budget can have only one of the two numbers. Server-side apply removes the other one only if this
        // operator had applied it.
        let by_hand = |live: &&Arc<PodDisruptionBudget>| live.managed_fields().iter().any(is_by_hand);
        if let Some(live) = self.seen.objects.budget.as_ref().filter(by_hand) {
            let patch = json!({"spec": {"maxUnavailable": null, "minAvailable": stay}});
            return self.merge::<PodDisruptionBudget>(BUDGETS, &live.name_any(), patch).await;
        }
        self.apply(BUDGETS, &render::budget(&self.inputs(), stay)).await
    }

    pub async fn record_zones(&self) -> Result<(), Failure> {
        let zones = &self.seen.zones;
        let name = self.cluster_name();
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
        patched.map(drop).map_err(|error| self.failed("patch", "dynamoclusters/status", &name, error))
    }

    pub async fn certificates(&self, step: &Step) -> Result<(), Failure> {
        let seen = &self.seen.authority;
        let wall_s = self.context.clock.now_s();
        let done = self.context.authority.step(self.cluster, seen, step, wall_s).await;
        done.map_err(|error| match error {
            AuthorityError::Api { call, source: kube::Error::Api(status) } if matches!(status.code, 404 | 409) => {
                Dropped::Stale(format!("{call}: {}", status.message)).into()
            }
            AuthorityError::Api { call, source } => self.failed(call.verb, call.resource, &call.name, source),
            error => ActError::Impossible(error.to_string()).into(),
        })
    }
}

/// Whether a claim is for one of the cluster's pods. The label decides, or the name if there is no label.
fn is_of(claim: &PersistentVolumeClaim, cluster: &DynamoCluster) -> bool {
    let name = cluster.name_any();
    let Ok(pod) = observe::pod_of_claim(&claim.name_any()) else { return false };
    match claim.labels().get(names::LABEL_CLUSTER) {
        Some(of) => *of == name,
        None => pod.set.starts_with(&format!("{name}-")) && belongs(claim, cluster),
    }
}

/// Whether `maxUnavailable` of a budget was written by anything other than this operator's server-side apply.
fn is_by_hand(entry: &ManagedFieldsEntry) -> bool {
    let applied = entry.manager.as_deref() == Some(names::FIELD_MANAGER) && entry.operation.as_deref() == Some("Apply");
    let writes = |fields: &serde_json::Value| fields.pointer("/f:spec/f:maxUnavailable").is_some();
    !applied && entry.fields_v1.as_ref().is_some_and(|fields| writes(&fields.0))
}
