//! Reconciles the DynamoAccessKeys of one cluster.
//!
//! Their keys are entries of the Secret `<cluster>-generated-keys`, which the nodes already mount. An entry is named
//! after its resource's uid, and goes when that resource does. So revoking needs no finalizer.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{
    DynamoAccessKey, DynamoCluster,
    declared::{DynamoAccessKeyStatus, READY, ROTATED},
    names,
};
use dynamo_operator_planner::{
    PodId,
    access_keys::{self, KeyStep, KeysView},
    listed,
};
use dynamo_wire::v1::AccessKeyRights;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::{
    BLOCKED_S, Due, SETTLED_S, condition_of, gauge_of,
    key_file::{KeyPair, KeyRecord},
    key_secret, pause_s, serving, unready, warnings,
};
use crate::{
    apply::hash,
    authority::{DECLARED, DataObject, wall_s},
    context::{ClusterId, Context, id_of},
    dependent::{self, Conditions, api, cluster_of, is_mine, reported_error, unless_stale, with_timeout},
    events::Notice,
    observe::is_ready,
    ring::CallError,
    status::{ReportedError, time},
};

/// A pod's annotation with a hash of the entries for which the operator last wrote to the pod.
const ANNOTATION_KEYS: &str = "dynamo-k8s.io/access-keys";

type Entries = BTreeMap<String, String>;

/// The Secret that the nodes mount.
fn mounted(context: &Context, (namespace, cluster): &ClusterId) -> Option<Arc<Secret>> {
    context.caches.secrets.get(namespace, &names::generated_keys(cluster))
}

fn entries_of(secret: &Secret) -> Entries {
    secret.data().into_iter().filter(|(name, _)| name.starts_with(DECLARED)).collect()
}

/// Whether a cluster's nodes get keys of resources.
pub(super) fn are_given_out(context: &Context, id: &ClusterId) -> bool {
    let secret = mounted(context, id);
    secret.iter().flat_map(|secret| secret.data.iter().flatten()).any(|(name, _)| name.starts_with(DECLARED))
}

/// Reconciles the cluster's keys if something has changed, or it is time. Returns whether there are any.
pub(super) async fn reconcile_if_due(context: &Context, id: &ClusterId, due: &mut Due) -> bool {
    let caches = &context.caches;
    let (namespace, name) = id;
    // A list that is not known yet would revoke all keys.
    if caches.keys.is_known(namespace).is_err() || !is_mine(context, namespace, name) {
        return false;
    }
    let mut keys = caches.keys.within(namespace);
    keys.retain(|key| key.spec.cluster == *name && key.metadata.deletion_timestamp.is_none());
    keys.sort_by_key(|key| key.name_any());
    for key in &keys {
        context.gauges.show(&**key, gauge_of(&**key, name, key.conditions()));
    }

    let cluster = caches.clusters.get(namespace, name).filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
    let has_keys = !keys.is_empty() || (cluster.is_some() && are_given_out(context, id));
    let specs = Vec::from_iter(keys.iter().map(|key| (key.uid(), key.metadata.generation)));
    let secrets = Vec::from_iter(caches.secrets.of(namespace, name).values().map(|secret| secret.resource_version()));
    let state = cluster.as_ref().map(|cluster| (cluster.metadata.generation, serving(cluster).is_ok()));
    let inputs = format!("{:?}", (specs, secrets, state));
    if has_keys && (inputs != due.inputs || due.at_s <= context.clock.now_s()) {
        let pause_s = reconcile(context, id, &keys, cluster.as_deref()).await.unwrap_or_else(|why| {
            tracing::warn!(namespace, cluster = name, reason = why.reason, "access keys: {}", why.message);
            BLOCKED_S
        });
        *due = Due { inputs, at_s: context.clock.now_s() + pause_s, ..Due::default() };
    }
    has_keys
}

/// What the ready nodes have loaded, or why that is not known.
type Loaded = Result<BTreeMap<PodId, Vec<AccessKeyRights>>, ReportedError>;

/// Advances all keys, stores their records in one write, and then reports on each. Returns the seconds until the next
/// reconcile.
async fn reconcile(
    context: &Context,
    id: &ClusterId,
    keys: &[Arc<DynamoAccessKey>],
    cluster: Option<&DynamoCluster>,
) -> Result<u64, ReportedError> {
    let secret = mounted(context, id);
    let before = secret.as_deref().map(entries_of).unwrap_or_default();
    let loaded = loaded(context, cluster).await;

    let mut after = Entries::new();
    let mut reconcilers = Vec::new();
    for key in keys {
        let entry = format!("{DECLARED}{}", key.uid().unwrap_or_default());
        let record = before.get(&entry).and_then(|entry| KeyRecord::parse(entry)).unwrap_or_default();
        let mut reconciler = KeyReconciler { context, key, record, notices: Vec::new(), rotation: None };
        let outcome = with_timeout(reconciler.advance(secret.is_some(), &loaded)).await;
        if reconciler.record != KeyRecord::default() {
            after.insert(entry, reconciler.record.entry(key));
        }
        reconcilers.push((reconciler, outcome));
    }

    if let (Some(secret), Some(cluster)) = (&secret, cluster) {
        let written = match with_timeout(write_entries(context, secret, &before, &after)).await {
            // The Secret has changed, and that causes the next reconcile.
            Ok(false) => return Ok(0),
            Ok(true) => with_timeout(refresh_mounts(context, cluster, &after)).await,
            Err(why) => {
                // The records were not stored, so the steps have not happened.
                for (reconciler, outcome) in &mut reconcilers {
                    reconciler.notices = Vec::new();
                    *outcome = Err(why.clone());
                }
                Err(why)
            }
        };
        if let Err(why) = written {
            tracing::warn!(namespace = id.0, cluster = id.1, reason = why.reason, "access keys: {}", why.message);
        }
    }

    let mut pause_s = SETTLED_S;
    for (reconciler, outcome) in reconcilers {
        pause_s = pause_s.min(with_timeout(reconciler.report(outcome)).await?);
    }
    Ok(pause_s)
}

/// Asks each ready node which keys it has loaded.
async fn loaded(context: &Context, cluster: Option<&DynamoCluster>) -> Loaded {
    let cluster = cluster.ok_or_else(|| reported_error("ClusterNotReady", "waiting for the cluster"))?;
    serving(cluster)?;
    let (namespace, name) = id_of(cluster);
    let mut responses = context.rings.last_seen(id_of(cluster)).access_keys().await;
    let mut loaded = BTreeMap::new();
    // These are the pods that the Services lead to. Another one loads the present keys before it is ready, or is
    // demoted. It then loads them as soon as it can, and no key waits for a sick node.
    for (pod, _) in context.caches.pods.of(&namespace, &name).into_iter().filter(|(_, pod)| is_ready(pod)) {
        let Ok(pod) = pod.parse::<PodId>() else { continue };
        let response = responses.remove(&pod).unwrap_or_else(|| Err(CallError::Unanswered(format!("{pod} is new"))));
        loaded.insert(pod, response?);
    }
    if loaded.is_empty() {
        Err(reported_error("ClusterNotReady", "no pod of the cluster is ready"))
    } else {
        Ok(loaded)
    }
}

/// Returns whether the Secret has these entries now.
async fn write_entries(
    context: &Context,
    secret: &Secret,
    before: &Entries,
    after: &Entries,
) -> Result<bool, ReportedError> {
    if before == after {
        return Ok(true);
    }
    let mut written = secret.clone();
    let others = secret.data().into_iter().filter(|(name, _)| !before.contains_key(name));
    written.set(others.chain(after.clone()).collect());
    let replaced = api::<Secret>(context, secret).replace(&secret.name_any(), &PostParams::default(), &written).await;
    if replaced.is_ok() {
        for entry in before.keys().filter(|entry| !after.contains_key(*entry)) {
            tracing::info!(namespace = secret.namespace(), entry, "revoked the keys of a deleted DynamoAccessKey");
        }
    }
    Ok(unless_stale(replaced)?.is_some())
}

/// A kubelet updates a mounted Secret after a minute or two, or as soon as the pod is written to.
async fn refresh_mounts(context: &Context, cluster: &DynamoCluster, entries: &Entries) -> Result<(), ReportedError> {
    let (namespace, name) = id_of(cluster);
    // Readers of pods must learn nothing about the secrets.
    let is_secret = |line: &&str| line.starts_with("# ") || line.starts_with("aws_secret_access_key");
    let lines = entries.values().flat_map(|entry| entry.lines()).filter(|line| !is_secret(line));
    let entries_hash = hash(&json!(Vec::from_iter(lines)));
    for (name, pod) in context.caches.pods.of(&namespace, &name) {
        if pod.annotations().get(ANNOTATION_KEYS) != Some(&entries_hash) {
            let patch = Patch::Merge(json!({"metadata": {"annotations": {ANNOTATION_KEYS: entries_hash}}}));
            unless_stale(api::<Pod>(context, cluster).patch(&name, &PatchParams::default(), &patch).await)?;
        }
    }
    Ok(())
}

/// One reconcile of one resource.
struct KeyReconciler<'a> {
    context: &'a Context,
    key: &'a DynamoAccessKey,
    record: KeyRecord,
    notices: Vec<Notice>,
    /// What a rotation waits for.
    rotation: Option<ReportedError>,
}

impl KeyReconciler<'_> {
    /// Takes all steps that are possible now. The caller stores the record afterwards.
    async fn advance(&mut self, is_mounted: bool, loaded: &Loaded) -> Result<(), ReportedError> {
        let context = self.context;
        let key = self.key;
        let cluster = cluster_of(context, key, &key.spec.cluster)?;
        if cluster.spec.dynamodb.is_none() {
            return Err(reported_error("ApiIsOff", "the cluster has no DynamoDB API: set its spec.dynamodb to {}"));
        }
        if !is_mounted {
            return Err(reported_error("ClusterNotReady", "waiting until the cluster has started"));
        }

        let mut secret = key_secret::find(context, key).await?;
        let published = secret.as_ref().and_then(key_secret::pair_in);
        if self.record == KeyRecord::default() {
            // The cluster is new, or its Secret was deleted. Applications keep the key that they have.
            self.record.current.clone_from(&published);
            self.record.requested_at.clone_from(&key.spec.rotation_requested_at);
        }

        let mut old_pods = None;
        loop {
            match access_keys::next(&self.view(loaded, published.as_ref(), old_pods.take())) {
                KeyStep::Generate => {
                    assert!(self.record.previous.is_none(), "at most two keys of a resource are valid");
                    self.record.next = Some(KeyPair::generate()?);
                    self.record.requested_at.clone_from(&key.spec.rotation_requested_at);
                }
                KeyStep::Publish => {
                    let next = self.record.next.clone().expect("the planner publishes only a next key");
                    key_secret::ensure(context, key, &cluster, &next, &mut secret).await?;
                    self.notify("KeyPublished", format!("Secret {} has the key {}", key.secret_name(), next.id));
                    self.record.previous = std::mem::replace(&mut self.record.current, self.record.next.take());
                    self.record.published_s = wall_s();
                }
                KeyStep::FindPods => {
                    old_pods = Some(key_secret::old_pods(context, key, self.record.published_s).await?);
                }
                KeyStep::Revoke => {
                    let id = self.record.previous.take().map(|previous| previous.id).unwrap_or_default();
                    self.notify("KeyRevoked", format!("the previous key {id} is revoked"));
                }
                wait => {
                    self.rotation = self.explain(wait, loaded);
                    break;
                }
            }
        }

        let Some(current) = &self.record.current else {
            // The first key is on its way, and the resource is not ready before it has arrived.
            return self.rotation.take().map_or(Ok(()), Err);
        };
        key_secret::ensure(context, key, &cluster, current, &mut secret).await?;
        self.check_loaded(current, loaded)
    }

    fn view(&self, loaded: &Loaded, published: Option<&KeyPair>, old_pods: Option<Vec<String>>) -> KeysView {
        let record = &self.record;
        let requested_at = &self.key.spec.rotation_requested_at;
        let is_loaded = |next| published == Some(next) || self.check_loaded(next, loaded).is_ok();
        KeysView {
            has_current: record.current.is_some(),
            next_is_loaded: record.next.as_ref().map(is_loaded),
            overlap_left_s: record.previous.as_ref().map(|_| self.overlap_end_s().saturating_sub(wall_s())),
            old_pods,
            is_rotation_asked: requested_at.is_some() && *requested_at != record.requested_at,
        }
    }

    fn overlap_end_s(&self) -> u64 {
        self.record.published_s + u64::from(self.key.spec.overlap_seconds)
    }

    /// Checks that all ready nodes give a key the rights and limits of the spec.
    fn check_loaded(&self, pair: &KeyPair, loaded: &Loaded) -> Result<(), ReportedError> {
        let spec = self.key.spec.clone();
        let wanted = AccessKeyRights {
            id: pair.id.clone(),
            read: spec.read,
            write: spec.write,
            manage: spec.manage,
            read_units: spec.read_units.unwrap_or(0).into(),
            write_units: spec.write_units.unwrap_or(0).into(),
            export_to: spec.export_to,
            import_from: spec.import_from,
        };
        let nodes = loaded.as_ref().map_err(ReportedError::clone)?.iter();
        let behind: Vec<&PodId> = nodes.filter(|(_, keys)| !keys.contains(&wanted)).map(|(pod, _)| pod).collect();
        if behind.is_empty() {
            return Ok(());
        }
        Err(reported_error("Loading", format!("waiting for {} to load the key {}", listed(behind), pair.id)))
    }

    /// What a step waits for, for the status.
    fn explain(&self, step: KeyStep, loaded: &Loaded) -> Option<ReportedError> {
        let until = time(self.overlap_end_s()).0;
        match step {
            KeyStep::AwaitNodes => self.check_loaded(self.record.next.as_ref()?, loaded).err(),
            KeyStep::AwaitOverlap => Some(reported_error(
                "Overlap",
                format!(
                    "the Secret has the new key: restart the applications; the previous key is valid until {until}"
                ),
            )),
            KeyStep::AwaitPods(pods) => Some(reported_error(
                "OldKeyInUse",
                format!("the previous key stays valid for pods that have started with it: restart {}", listed(pods)),
            )),
            _ => None,
        }
    }

    fn notify(&mut self, reason: &str, note: String) {
        self.notices.push(Notice::normal(reason, note));
    }

    /// Writes the status, and returns the seconds until the next reconcile.
    async fn report(mut self, outcome: Result<(), ReportedError>) -> Result<u64, ReportedError> {
        let context = self.context;
        let key = self.key;
        let record = &self.record;
        let generation = key.metadata.generation;
        let now_s = context.clock.now_s();
        let conditions = Conditions { before: key.conditions(), generation, now_s };
        let condition = |kind, why: Option<&ReportedError>, reason, message| match why {
            Some(why) => condition_of(&conditions, kind, why),
            None => conditions.make(kind, Some(true), reason, message),
        };

        let why = outcome.as_ref().err();
        let is_rotated = record.current.is_some() && record.next.is_none() && record.previous.is_none();
        let is_rotation_open = !is_rotated || key.spec.rotation_requested_at != record.requested_at;
        // What keeps the resource from being ready also holds up a rotation.
        let rotation = match &self.rotation {
            None if is_rotation_open => why,
            rotation => rotation.as_ref(),
        };
        let id = |pair: &Option<KeyPair>| pair.as_ref().map(|pair| pair.id.clone());

        let mut status = DynamoAccessKeyStatus {
            observed_generation: generation,
            conditions: vec![
                condition(READY, why, "Active", "the Secret has a key that all nodes accept"),
                condition(ROTATED, rotation, "Done", "only the key in the Secret is valid"),
            ],
            secret_name: Some(key.secret_name()),
            access_key_id: id(&record.current),
            previous_access_key_id: id(&record.previous),
        };

        status.conditions.extend(unready(&conditions, &status.conditions[0]));
        let is_stale = key.status.as_ref() != Some(&status) && !dependent::write(context, key, &status).await?;
        if !is_stale {
            self.notices.extend(warnings(&conditions, &status.conditions));
            self.notices.dedup();
        }
        context.recorder.send(key, self.notices).await;
        Ok(if is_stale { 0 } else { pause_s(&status.conditions) })
    }
}
