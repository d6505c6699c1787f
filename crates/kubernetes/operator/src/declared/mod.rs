//! Tables, access keys, roles and triggers that are declared as resources. The operator asks the nodes as any
//! administrator could, and the planner decides each step.
//!
//! Each cluster has a loop for its tables, one for its triggers, and one for its keys and roles. So a cluster that does
//! not answer holds up no other, and slow tables hold up no revocation. The clusters' own loop depends on none of them,
//! and goes on while these kinds or their rights are not installed.
//!
//! - `grants`: what a resource may reach from its namespace.
//! - `table`: one reconciliation of a DynamoTable. `table_api` translates to and from the DynamoDB API.
//! - `callers`: one reconciliation of all keys and roles of a cluster. `entries` has the files that nodes load, and
//!   `published` the objects that applications get.
//! - `keys`: one DynamoAccessKey, with its `key_file` and its `key_secret`.
//! - `roles`: one DynamoRole. `sessions` has what all roles share.
//! - `trigger`: one reconciliation of a DynamoTrigger.

mod callers;
mod entries;
mod grants;
mod key_file;
mod key_secret;
mod keys;
mod published;
mod roles;
mod sessions;
mod table;
mod table_api;
mod trigger;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use dynamo_crd::{
    DynamoCluster, DynamoTable,
    declared::{Declared, REPLICATED, needs_a_person},
    status::{ConditionExt, ConditionKind},
};
use dynamo_operator_planner::{HIBERNATED, HIBERNATING};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use tokio::time::{MissedTickBehavior, interval, sleep};

pub(crate) use self::callers::has_policies;
use self::grants::Reach;
use crate::{
    caches::{Cache, Kind},
    context::{ClusterId, Context, id_of},
    dependent::{Conditions, find, is_mine, reported_error},
    events::Notice,
    gauges::Samples,
    old_release,
    readiness::TIMEOUT_S,
    ring::CallError,
    status::ReportedError,
};

/// The pause between two rounds over the caches.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// When a resource is reconciled again: while it changes, while it needs a person, and while it is as it should be.
const SOON_S: u64 = 2;
const BLOCKED_S: u64 = 15;
const SETTLED_S: u64 = 60;
/// The most unchanged tables that a round reconciles. Describing a table asks every partition for its count.
const TABLES_PER_ROUND: usize = 4;
/// The most edited tables that a round reconciles beside these.
const EDITED_PER_ROUND: usize = 32;
/// The urgency of a table whose spec was edited, and of one whose other inputs have changed. Any other table has the
/// time at which it is due, which is a larger number.
const EDITED: u64 = 0;
const INPUTS_CHANGED: u64 = 1;

/// Reconciles all tables, keys, roles and triggers until it is dropped.
pub async fn run(context: &Context) {
    let caches = &context.caches;
    let with_callers = || {
        // A cluster may still have the keys of resources that are gone, and these have to be revoked.
        let existing = caches.clusters.everywhere().into_iter().map(|cluster| id_of(&cluster));
        let given_out = existing.filter(|id| callers::are_given_out(context, id));
        given_out.chain(named(&caches.keys)).chain(named(&caches.roles)).collect()
    };
    tokio::join!(
        for_each_cluster(context, || named(&caches.triggers), |id| reconcile_triggers(context, id).boxed()),
        for_each_cluster(context, || named(&caches.tables), |id| reconcile_tables(context, id).boxed()),
        for_each_cluster(context, with_callers, |id| reconcile_callers(context, id).boxed()),
    );
}

/// The clusters that resources of a kind name.
fn named<K: Declared + Kind>(cache: &Cache<K>) -> BTreeSet<ClusterId> {
    cache.everywhere().iter().map(|resource| resource.cluster_id()).collect()
}

/// The resources that name a cluster, in all namespaces, the oldest first. They may have no grant.
fn of_cluster<K: Declared + Kind>(cache: &Cache<K>, id: &ClusterId) -> Vec<Arc<K>> {
    let mut all = cache.everywhere();
    all.retain(|resource| resource.cluster_id() == *id);
    all.sort_by_cached_key(|resource| (resource.creation_timestamp(), resource.qualified_name()));
    all
}

/// Keeps one loop running for each of the clusters. A loop ends when its cluster has nothing to reconcile.
async fn for_each_cluster<Loop: Future<Output = ClusterId>>(
    context: &Context,
    clusters: impl Fn() -> BTreeSet<ClusterId>,
    reconcile: impl Fn(ClusterId) -> Loop,
) {
    let mut loops = FuturesUnordered::new();
    let mut running = BTreeSet::new();
    let mut ticks = interval(context.clock.pause(POLL_INTERVAL));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(id) = loops.next() => { running.remove(&id); }
            _ = ticks.tick() => {
                for id in clusters() {
                    if running.insert(id.clone()) {
                        loops.push(reconcile(id));
                    }
                }
            }
        }
    }
}

async fn reconcile_callers(context: &Context, id: ClusterId) -> ClusterId {
    let mut due = Due::default();
    while callers::reconcile_if_due(context, &id, &mut due).await {
        sleep(context.clock.pause(POLL_INTERVAL)).await;
    }
    id
}

async fn reconcile_triggers(context: &Context, id: ClusterId) -> ClusterId {
    let (namespace, name) = &id;
    // When each trigger is due again, by its uid and generation. So an edited trigger is due at once.
    let mut due = BTreeMap::new();
    loop {
        let mut triggers = of_cluster(&context.caches.triggers, &id);
        triggers.retain(|trigger| trigger.metadata.deletion_timestamp.is_none());
        if triggers.is_empty() || !is_mine(context, namespace, name) {
            return id;
        }
        due.retain(|_, at_s| *at_s > context.clock.now_s());
        for trigger in triggers {
            if let Entry::Vacant(entry) = due.entry((trigger.uid(), trigger.metadata.generation)) {
                entry.insert(trigger::reconcile(context, &trigger).await + context.clock.now_s());
            }
        }
        sleep(context.clock.pause(POLL_INTERVAL)).await;
    }
}

async fn reconcile_tables(context: &Context, id: ClusterId) -> ClusterId {
    let (namespace, name) = &id;
    let mut due = BTreeMap::new();
    loop {
        let tables = of_cluster(&context.caches.tables, &id);
        if tables.is_empty() || !is_mine(context, namespace, name) {
            return id;
        }
        reconcile_due_tables(context, &id, tables, &mut due).await;
        sleep(context.clock.pause(POLL_INTERVAL)).await;
    }
}

/// When to reconcile again, unless the inputs change before.
#[derive(Debug, Clone, Default)]
struct Due {
    /// All that the last reconcile depended on, as text. It is only compared.
    inputs: String,
    /// When the operator first reconciled with these inputs.
    since_s: u64,
    at_s: u64,
}

/// The names of the resources for one table, the oldest first.
#[derive(Debug, Clone, Default)]
struct Claimants {
    all: Vec<String>,
    /// Those that are being deleted.
    leaving: Vec<String>,
}

/// One round over a cluster's tables. `due` is by their uids.
async fn reconcile_due_tables(
    context: &Context,
    (namespace, cluster_name): &ClusterId,
    tables: Vec<Arc<DynamoTable>>,
    due: &mut BTreeMap<Option<String>, Due>,
) {
    let is_stranger =
        |table: &DynamoTable| table.is_guest() && Reach::of_table(context, table, &table.table_name()).is_err();
    let mut claimants: BTreeMap<String, Claimants> = BTreeMap::new();
    for table in &tables {
        let Claimants { all, leaving } = claimants.entry(table.table_name()).or_default();
        // A stranger could otherwise keep a table from its owner.
        if !is_stranger(table) {
            all.push(table.qualified_name());
            leaving.extend(table.metadata.deletion_timestamp.as_ref().map(|_| table.qualified_name()));
        }
        context.gauges.show(&**table, gauge_of(&**table, table.conditions()));
    }

    let cluster = context.caches.clusters.get(namespace, cluster_name);
    // A table's condition follows that of its cluster at once.
    let status = cluster.as_ref().and_then(|cluster| cluster.status.as_ref());
    let replicated =
        status.and_then(|status| find(&status.conditions, REPLICATED)).map(|condition| condition.reason.clone());
    let state = cluster.map(|cluster| (cluster.metadata.generation, serving(&cluster).map_err(|why| why.reason)));
    let inputs = |table: &DynamoTable| {
        let meta = &table.metadata;
        let claimants = &claimants[&table.table_name()];
        let replicated = if meta.deletion_timestamp.is_some() { None } else { replicated.as_ref() };
        format!("{:?}", (meta.generation, &meta.finalizers, &meta.deletion_timestamp, claimants, &state, replicated))
    };

    // Forget the tables that are gone.
    *due = tables.iter().filter_map(|table| due.remove_entry(&table.uid())).collect();
    // Edits come first, then other changes, and then the checks for drift.
    let urgency = |table: &DynamoTable| {
        let is_observed =
            table.status.as_ref().is_some_and(|status| status.observed_generation == table.metadata.generation);
        match due.get(&table.uid()) {
            Some(due) if due.inputs == inputs(table) => due.at_s,
            _ if is_observed => INPUTS_CHANGED,
            _ => EDITED,
        }
    };
    let now_s = context.clock.now_s();
    let mut chosen: Vec<_> = tables.iter().map(|table| (urgency(table), table)).collect();
    chosen.retain(|(urgency, _)| *urgency <= now_s);
    chosen.sort_by_key(|(urgency, _)| *urgency);
    // These call no node, so they take no turn from the others.
    let (strangers, chosen): (Vec<_>, Vec<_>) = chosen.into_iter().partition(|(_, table)| is_stranger(table));
    let edited = chosen.iter().filter(|(urgency, _)| *urgency == EDITED).count().min(EDITED_PER_ROUND);

    for (_, table) in
        chosen.into_iter().take(edited + TABLES_PER_ROUND).chain(strangers.into_iter().take(EDITED_PER_ROUND))
    {
        let inputs = inputs(table);
        let since_s = due.get(&table.uid()).filter(|due| due.inputs == inputs).map_or(now_s, |due| due.since_s);
        let pause_s = table::reconcile(context, table, &claimants[&table.table_name()], now_s - since_s).await;
        due.insert(table.uid(), Due { inputs, since_s, at_s: context.clock.now_s() + pause_s });
    }
}

/// Checks that a cluster can be asked. One that is being restored is not available yet.
fn serving(cluster: &DynamoCluster) -> Result<(), ReportedError> {
    old_release::check_status(cluster)?;
    let name = cluster.name_any();
    match cluster.status.as_ref().and_then(|status| status.condition(ConditionKind::Available)) {
        Some(available) if available.is_true() => Ok(()),
        Some(available) if [HIBERNATING, HIBERNATED].contains(&available.reason.as_str()) => {
            Err(reported_error(HIBERNATED, format!("waiting until cluster {name} wakes")))
        }
        _ => Err(reported_error("ClusterNotReady", format!("waiting until cluster {name} is available"))),
    }
}

/// The condition for a problem. Its status is `Unknown` if the operator only can't observe the resource at present.
fn condition_of(conditions: &Conditions<'_>, kind: &str, why: &ReportedError) -> Condition {
    // Nothing changes while the cluster hibernates, so what held for this spec still does.
    let held = |former: &Condition| former.is_true() && former.observed_generation == conditions.generation;
    if why.reason == HIBERNATED && find(conditions.before, kind).is_some_and(held) {
        return conditions.make(kind, Some(true), &why.reason, &why.message);
    }
    let is_known = ![HIBERNATED, "ClusterNotReady", "Paused", "Unreached"].contains(&why.reason.as_str());
    conditions.make(kind, is_known.then_some(false), &why.reason, &why.message)
}

/// The condition `Reconciling` or `Stalled`, unless the resource is ready.
fn unready(conditions: &Conditions<'_>, ready: &Condition) -> Option<Condition> {
    if ready.is_true() {
        return None;
    }
    let timeout_s = needs_a_person(ready).then_some(TIMEOUT_S);
    Some(conditions.unready(ready, timeout_s))
}

/// How soon to reconcile again a resource with these conditions.
fn pause_s(conditions: &[Condition]) -> u64 {
    let pause_for = |condition: &Condition| match condition.reason.as_str() {
        _ if condition.is_true() => SETTLED_S,
        HIBERNATED | "Paused" => SETTLED_S,
        "Overlap" | "GracePeriod" | "ReplicaGracePeriod" | "StillDeclared" => BLOCKED_S,
        _ if needs_a_person(condition) => BLOCKED_S,
        _ => SOON_S,
    };
    conditions.iter().map(pause_for).min().unwrap_or(SOON_S)
}

/// The warnings for the conditions that have begun to need a person.
fn warnings(before: &Conditions<'_>, now: &[Condition]) -> Vec<Notice> {
    let new = now.iter().filter(|condition| needs_a_person(condition) && before.is_news(condition));
    new.map(|condition| Notice::of_condition(condition, true)).collect()
}

/// The gauge that says whether a resource needs a person.
fn gauge_of<K: Declared + Kind>(resource: &K, conditions: &[Condition]) -> Samples {
    let labels = [
        ("namespace", resource.namespace().unwrap_or_default()),
        ("cluster", resource.cluster_id().1),
        ("kind", K::kind(&()).into_owned()),
        ("name", resource.name_any()),
    ];
    // Regions have their own alerts.
    let is_blocked = |condition: &Condition| condition.type_ != REPLICATED && needs_a_person(condition);
    let mut samples = Samples::default();
    samples.set("dynamo_resource_blocked", &labels, f64::from(conditions.iter().any(is_blocked)));
    samples
}

impl From<CallError> for ReportedError {
    fn from(error: CallError) -> ReportedError {
        match error {
            CallError::Api(error) if !error.may_pass => reported_error("Refused", error.message),
            CallError::Api(error) => reported_error("ClusterNotReady", error.message),
            CallError::Unanswered(why) => reported_error("ClusterNotReady", format!("{why}; the operator asks again")),
        }
    }
}
