//! Writes to StatefulSets.

use std::{collections::BTreeMap, ops::Range};

use dynamo_crd::names::LABEL_CLUSTER;
use dynamo_operator_planner::{PARKED, SetView};
use k8s_openapi::api::apps::v1::{
    RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetOrdinals, StatefulSetUpdateStrategy,
};
use kube::{
    Resource, ResourceExt,
    api::{ListParams, PostParams},
};
use serde_json::{Value, json};

use super::{
    failure::{ActError, Dropped, Failure},
    write::{Dependents, Writer},
};
use crate::{
    observe::{belongs, owns_template},
    render::{self, LABEL_TEMPLATE, PlacedZone},
};

const SETS: &str = "statefulsets";

fn strategy(start: u32, partition: u32) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"partition": SetView::partition_for_spec(start, partition)}})
}

impl Writer<'_> {
    pub fn zone(&self, zone: &str) -> Result<&PlacedZone, Failure> {
        let unknown = || ActError::Impossible(format!("zone {zone} is not known: nothing was written for it"));
        Ok(self.observation.zone(zone).ok_or_else(unknown)?)
    }

    fn rendered(&self, zone: &str, pods: &Range<u32>, storage_bytes: u64) -> Result<StatefulSet, Failure> {
        let mut set = render::stateful_set(&self.inputs(), self.zone(zone)?, pods.len() as u32, PARKED, storage_bytes);
        if let Some(spec) = &mut set.spec
            && pods.start > 0
        {
            spec.ordinals = Some(StatefulSetOrdinals { start: i32::try_from(pods.start).ok() });
        }
        Ok(set)
    }

    pub async fn create_set(&self, name: &str, zone: &str, pods: &Range<u32>, storage: u64) -> Result<(), Failure> {
        let set = self.rendered(zone, pods, storage)?;
        match self.create(SETS, &set).await {
            Err(Failure::Dropped(stale)) => self.relabel_existing(name, stale).await,
            outcome => outcome,
        }
    }

    /// Handles a StatefulSet that exists though it was not observed. Either it does not belong to this cluster, or it
    /// lost the label by which the operator finds it, and gets it back.
    async fn relabel_existing(&self, name: &str, stale: Dropped) -> Result<(), Failure> {
        let found = self.api::<StatefulSet>().get_opt(name).await;
        let Some(set) = found.map_err(|error| self.failed("get", SETS, name, error))? else { return Err(stale.into()) };
        if !belongs(&set, self.cluster) {
            return Err(ActError::NotOurs { kind: "StatefulSet", name: name.to_owned() }.into());
        }
        if set.labels().get(LABEL_CLUSTER) == Some(&self.resource_name()) {
            return Err(stale.into());
        }
        let patch = json!({"metadata": {
            "resourceVersion": set.resource_version(),
            "labels": {LABEL_CLUSTER: self.resource_name()},
        }});
        self.merge::<StatefulSet>(SETS, name, patch).await
    }

    /// Sets the numbers of a StatefulSet's pods. Its `partition` counts from the first, so it is in the same write.
    pub async fn scale(&self, name: &str, pods: &Range<u32>, partition: u32, version: &str) -> Result<(), Failure> {
        let mut spec = json!({"replicas": pods.len(), "updateStrategy": strategy(pods.start, partition)});
        if pods.start != self.observation.observed.sets[name].start {
            spec["ordinals"] = json!({"start": pods.start});
        }
        self.merge::<StatefulSet>(SETS, name, json!({"metadata": {"resourceVersion": version}, "spec": spec})).await
    }

    /// Sets the `partition` of the rolling update: pods from this number on may be recreated.
    pub async fn partition(&self, name: &str, partition: u32, version: &str) -> Result<(), Failure> {
        let strategy = strategy(self.observation.observed.sets[name].start, partition);
        let patch = json!({"metadata": {"resourceVersion": version}, "spec": {"updateStrategy": strategy}});
        self.merge::<StatefulSet>(SETS, name, patch).await
    }

    /// Replaces the whole template. Fields that others added are removed, and so is their ownership of the template's
    /// fields.
    pub async fn set_template(&self, name: &str, version: &str) -> Result<(), Failure> {
        let observed =
            self.observation.objects.sets.get(name).filter(|set| set.resource_version().as_deref() == Some(version));
        let Some(observed) = observed else {
            return Err(Dropped::Stale(format!("StatefulSet {name} has changed")).into());
        };
        let view = &self.observation.observed.sets[name];
        let rendered = self.rendered(&view.zone, &view.ordinals(), view.storage_bytes)?;

        let mut set = StatefulSet::clone(observed);
        let label = rendered.labels().get(LABEL_TEMPLATE).cloned().unwrap_or_default();
        set.labels_mut().insert(LABEL_TEMPLATE.to_owned(), label);
        set.managed_fields_mut().retain(|entry| !owns_template(entry));
        if let (Some(spec), Some(rendered)) = (&mut set.spec, rendered.spec) {
            spec.template = rendered.template;
            // Parked in the same write, so that the new template restarts no pod.
            spec.update_strategy = Some(StatefulSetUpdateStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(RollingUpdateStatefulSetStrategy {
                    partition: i32::try_from(PARKED).ok(),
                    ..RollingUpdateStatefulSetStrategy::default()
                }),
            });
        }
        self.replace(SETS, &set).await
    }

    pub async fn delete_set(&self, name: &str, uid: &str, version: &str, orphan: bool) -> Result<(), Failure> {
        if orphan {
            self.check_recreation(name).await?;
        }
        let dependents = if orphan { Dependents::Orphan } else { Dependents::Delete };
        self.delete::<StatefulSet>(SETS, name, uid, version, dependents).await
    }

    /// Asks the API server with a dry run whether it would accept the StatefulSet that is to replace this one.
    /// Without a StatefulSet, no pod that fails comes back.
    async fn check_recreation(&self, name: &str) -> Result<(), Failure> {
        let view = &self.observation.observed.sets[name];
        let storage = self.observation.zone(&view.zone).map_or(view.storage_bytes, |zone| zone.storage_bytes);
        let next = self.rendered(&view.zone, &view.ordinals(), storage)?;
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        match self.api::<StatefulSet>().create(&dry_run, &next).await {
            // Admission checks ran before the name was looked up, and accepted it.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            // A quota can only count StatefulSets here, and the old one is gone by then. Only the API server's text
            // tells a quota from a missing permission.
            Err(kube::Error::Api(status)) if status.message.contains("exceeded quota") => Ok(()),
            Err(error) => Err(self.failed("create", SETS, name, error)),
            Ok(_) => Ok(()),
        }
    }

    /// Checks with the API server, not the cache, that each StatefulSet has the generation that was observed.
    pub async fn check_sets(&self, observed: &BTreeMap<String, u64>) -> Result<(), Failure> {
        let labels = format!("{LABEL_CLUSTER}={}", self.resource_name());
        let listed = self.api::<StatefulSet>().list(&ListParams::default().labels(&labels)).await;
        let listed = listed.map_err(|error| self.failed("list", SETS, "of the cluster", error))?;
        let ours = |set: &&StatefulSet| belongs(*set, self.cluster) && set.meta().deletion_timestamp.is_none();
        let generation = |set: &StatefulSet| set.meta().generation.unwrap_or_default().unsigned_abs();
        let present: BTreeMap<String, u64> =
            listed.items.iter().filter(ours).map(|set| (set.name_any(), generation(set))).collect();
        if present == *observed { Ok(()) } else { Err(Dropped::Stale("a StatefulSet has changed".to_owned()).into()) }
    }
}
