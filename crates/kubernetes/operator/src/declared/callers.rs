//! Reconciles the DynamoAccessKeys and DynamoRoles of one cluster.
//!
//! They are entries of the Secret `<cluster>-generated-keys`, which the nodes already mount. An entry is named after
//! its resource's uid, and goes when that resource or its grant does. So revoking needs no finalizer.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_crd::{
    DynamoAccessKey, DynamoCluster, DynamoRole,
    declared::{Declared, Grant},
    names,
};
use dynamo_operator_planner::{PodId, listed};
use dynamo_wire::v1::ListAccessKeysResponse;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use super::{
    BLOCKED_S, Due, SETTLED_S,
    entries::{Entries, Files, setting, stem},
    gauge_of,
    grants::{Reach, grants_of},
    keys::KeyReconciler,
    of_cluster, roles, serving,
    sessions::Sessions,
};
use crate::{
    apply::hash,
    authority::{DECLARED, DataObject},
    caches::{Cache, Kind},
    context::{ClusterId, Context, id_of},
    dependent::{api, is_mine, reported_error, unless_stale, with_timeout},
    observe::is_ready,
    ring::CallError,
    status::ReportedError,
};

/// A pod's annotation with a hash of the entries for which the operator last wrote to the pod.
const ANNOTATION_KEYS: &str = "dynamo-k8s.io/access-keys";

/// The Secret that the nodes mount.
fn mounted(context: &Context, (namespace, cluster): &ClusterId) -> Option<Arc<Secret>> {
    context.caches.secrets.get(namespace, &names::generated_keys(cluster))
}

fn entries_of(secret: &Secret) -> Files {
    secret.data().into_iter().filter(|(name, _)| name.starts_with(DECLARED)).collect()
}

/// Whether a cluster's nodes get keys or roles of resources.
pub(super) fn are_given_out(context: &Context, id: &ClusterId) -> bool {
    let secret = mounted(context, id);
    secret.iter().flat_map(|secret| secret.data.iter().flatten()).any(|(name, _)| name.starts_with(DECLARED))
}

/// Whether they get files that a node of release 0.5 refuses.
pub(crate) fn has_policies(context: &Context, id: &ClusterId) -> bool {
    let entries = mounted(context, id).as_deref().map(entries_of).unwrap_or_default();
    entries.values().any(|text| setting(text, "revision").is_some())
}

/// The cluster's resources of one kind that are not being deleted.
fn staying<K: Declared + Kind>(context: &Context, cache: &Cache<K>, id: &ClusterId) -> Vec<Arc<K>> {
    let mut all = of_cluster(cache, id);
    all.retain(|resource| resource.meta().deletion_timestamp.is_none());
    for resource in &all {
        context.gauges.show(&**resource, gauge_of(&**resource, resource.conditions()));
    }
    all
}

/// Reconciles the cluster's keys and roles if something has changed, or it is time. Returns whether there are any.
pub(super) async fn reconcile_if_due(context: &Context, id: &ClusterId, due: &mut Due) -> bool {
    let caches = &context.caches;
    let (namespace, name) = id;
    // A list that is not known yet would revoke all keys.
    if caches.keys.is_known(namespace).is_err() || !is_mine(context, namespace, name) {
        return false;
    }
    let cluster = caches.clusters.get(namespace, name).filter(|cluster| cluster.metadata.deletion_timestamp.is_none());
    // Before the lists are read: a list that becomes known in between then only keeps its entries for one more round.
    let unlisted = cluster.as_ref().map(|cluster| unlisted(context, cluster)).unwrap_or_default();
    let keys = staying(context, &caches.keys, id);
    let roles = staying(context, &caches.roles, id);

    let has_any = !keys.is_empty() || !roles.is_empty() || (cluster.is_some() && are_given_out(context, id));
    let metadata = keys.iter().map(|key| &key.metadata).chain(roles.iter().map(|role| &role.metadata));
    let specs = Vec::from_iter(metadata.map(|meta| (&meta.uid, meta.generation)));
    let mut objects = Vec::new();
    for namespace in
        cluster.iter().flat_map(|cluster| grants_of(cluster)).map(|grant| &grant.namespace).chain([namespace])
    {
        objects.extend(caches.secrets.of(namespace, name).values().map(|secret| secret.resource_version()));
    }
    for role in &roles {
        let found = caches.config_maps.get(&role.namespace().unwrap_or_default(), &role.config_map_name());
        objects.push(found.and_then(|found| found.resource_version()));
    }
    let state = cluster.as_ref().map(|cluster| (cluster.metadata.generation, serving(cluster).is_ok()));
    let inputs = format!("{:?}", (specs, objects, state, unlisted.len()));
    if has_any && (inputs != due.inputs || due.at_s <= context.clock.now_s()) {
        let pause_s = reconcile(context, id, cluster, Resources { keys, roles, unlisted }).await;
        *due = Due { inputs, at_s: context.clock.now_s() + pause_s, ..Due::default() };
    }
    has_any
}

struct Resources {
    keys: Vec<Arc<DynamoAccessKey>>,
    roles: Vec<Arc<DynamoRole>>,
    /// How the entries begin whose resources the operator can't list now, each with their grant.
    unlisted: Vec<(String, Option<Grant>)>,
}

fn unlisted(context: &Context, cluster: &DynamoCluster) -> Vec<(String, Option<Grant>)> {
    let caches = &context.caches;
    let granted = grants_of(cluster).map(|grant| (grant.namespace.clone(), Some(grant.clone())));
    let mut unlisted = Vec::new();
    for (namespace, grant) in granted.chain([(id_of(cluster).0, None)]) {
        for (kind, known) in [("key", caches.keys.is_known(&namespace)), ("role", caches.roles.is_known(&namespace))] {
            if known.is_err() {
                unlisted.push((stem(kind, &namespace), grant.clone()));
            }
        }
    }
    unlisted
}

/// What the ready nodes have loaded, or why that is not known.
pub(super) struct Loaded(Result<BTreeMap<PodId, ListAccessKeysResponse>, ReportedError>);

impl Loaded {
    /// Checks that each ready node `has` something, which a message calls `what`.
    pub fn check(&self, what: &str, has: impl Fn(&ListAccessKeysResponse) -> bool) -> Result<(), ReportedError> {
        let nodes = self.0.as_ref().map_err(ReportedError::clone)?.iter();
        let behind: Vec<&PodId> = nodes.filter(|(_, loaded)| !has(loaded)).map(|(pod, _)| pod).collect();
        if behind.is_empty() {
            return Ok(());
        }
        Err(reported_error("Loading", format!("waiting for {} to load {what}", listed(behind))))
    }

    /// The same for the section with this revision.
    pub fn check_revision(&self, what: &str, revision: &str) -> Result<(), ReportedError> {
        self.check(what, |loaded| loaded.revisions.iter().any(|other| other == revision))
    }
}

/// Checks that the cluster's nodes get the Secret.
pub(super) fn check_mounted(context: &Context, cluster: &DynamoCluster) -> Result<(), ReportedError> {
    if cluster.spec.dynamodb.is_none() {
        return Err(reported_error("ApiIsOff", "the cluster has no DynamoDB API: set its spec.dynamodb to {}"));
    }
    match mounted(context, &id_of(cluster)) {
        Some(_) => Ok(()),
        None => Err(reported_error("ClusterNotReady", "waiting until the cluster has started")),
    }
}

/// Advances all resources, stores their entries in one write, and then reports on each. Returns the seconds until the
/// next reconcile.
async fn reconcile(
    context: &Context,
    id: &ClusterId,
    cluster: Option<Arc<DynamoCluster>>,
    resources: Resources,
) -> u64 {
    let warn = |why: ReportedError| {
        tracing::warn!(namespace = id.0, cluster = id.1, reason = why.reason, "keys and roles: {}", why.message);
    };
    let secret = mounted(context, id);
    let mut entries = Entries::new(secret.as_deref().map(entries_of).unwrap_or_default());
    let loaded = Loaded(loaded(context, cluster.as_deref()).await);
    for (stem, grant) in resources.unlisted {
        let cluster = cluster.clone().expect("only a cluster has namespaces");
        entries.keep(&stem, &Reach { cluster, grant });
    }

    let mut keys = Vec::new();
    for key in &resources.keys {
        keys.push(KeyReconciler::run(context, key, &mut entries, &loaded).await);
    }
    let mut sessions = Sessions::advance(context, cluster.as_deref(), &resources.roles, &mut entries, &loaded).await;
    let mut outcomes = Vec::new();
    for role in &resources.roles {
        outcomes.push(with_timeout(roles::advance(context, role, &sessions, &mut entries, &loaded)).await);
    }

    if let (Some(secret), Some(cluster)) = (&secret, &cluster) {
        match with_timeout(write_entries(context, secret, &entries.before, &entries.after)).await {
            // The Secret has changed, and that causes the next reconcile.
            Ok(false) => return 0,
            Ok(true) => {
                with_timeout(refresh_mounts(context, cluster, &entries.after)).await.unwrap_or_else(warn);
                context.recorder.send(&**cluster, std::mem::take(&mut sessions.notices)).await;
            }
            Err(why) => {
                // The entries were not stored, so the steps have not happened.
                keys.iter_mut().for_each(|key| key.fail(&why));
                outcomes.fill(Err(why.clone()));
                warn(why);
            }
        }
    }

    // A namespace that refuses a status holds up no other.
    let mut pauses = Vec::new();
    for key in keys {
        pauses.push(with_timeout(key.report()).await);
    }
    for (role, outcome) in resources.roles.iter().zip(outcomes) {
        pauses.push(with_timeout(roles::report(context, role, outcome, &sessions)).await);
    }
    pauses.into_iter().map(|pause| pause.map_err(warn).unwrap_or(BLOCKED_S)).fold(SETTLED_S, u64::min)
}

/// Asks each ready node what it has loaded.
async fn loaded(
    context: &Context,
    cluster: Option<&DynamoCluster>,
) -> Result<BTreeMap<PodId, ListAccessKeysResponse>, ReportedError> {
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
    before: &Files,
    after: &Files,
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
            tracing::info!(namespace = secret.namespace(), entry, "took an entry from the nodes");
        }
    }
    Ok(unless_stale(replaced)?.is_some())
}

/// A kubelet updates a mounted Secret after a minute or two, or as soon as the pod is written to.
async fn refresh_mounts(context: &Context, cluster: &DynamoCluster, entries: &Files) -> Result<(), ReportedError> {
    let (namespace, name) = id_of(cluster);
    // Readers of pods must learn nothing about the secrets.
    let is_secret =
        |line: &&str| ["# ", "aws_secret_access_key", "sealing_key"].iter().any(|start| line.starts_with(start));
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
