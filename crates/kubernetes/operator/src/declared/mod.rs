//! Tables, access keys and triggers that are declared as resources. The operator asks the nodes as any administrator
//! could, and the planner decides each step.
//!
//! Each cluster has a loop for each of these kinds. So a cluster that does not answer holds up no other, and slow
//! tables hold up no revocation. The clusters' own loop depends on none of them, and goes on while these kinds or
//! their rights are not installed.
//!
//! - `table`: one reconciliation of a DynamoTable. `table_api` translates to and from the DynamoDB API.
//! - `keys`: one reconciliation of all DynamoAccessKeys of a cluster. `key_file` has the format that nodes load, and
//!   `key_secret` the Secret that applications get.
//! - `trigger`: one reconciliation of a DynamoTrigger.

mod key_file;
mod key_secret;
mod keys;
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
    declared::{REPLICATED, needs_a_person},
    status::ConditionKind,
};
use dynamo_operator_planner::{HIBERNATED, HIBERNATING};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::{
    caches::Kind,
    context::{ClusterId, Context, id_of},
    dependent::{Conditions, find, is_mine, reported_error},
    events::Notice,
    gauges::Samples,
    old_release,
    readiness::TIMEOUT_S,
    ring::CallError,
    status::ReportedError,
};

/// The pause between two passes over the caches.
const PASS: Duration = Duration::from_secs(1);
/// When a resource is looked at again: while it changes, while it needs a person, and while it is as it should be.
const SOON_S: u64 = 2;
const BLOCKED_S: u64 = 15;
const SETTLED_S: u64 = 60;
/// The most unchanged tables that a pass looks at. Describing a table asks every partition for its count.
const TABLES_A_PASS: usize = 4;

/// Reconciles all tables, keys and triggers until it is dropped.
pub async fn run(context: &Context) {
    let caches = &context.caches;
    let named = |namespace: Option<String>, cluster: &String| (namespace.unwrap_or_default(), cluster.clone());
    let with_tables =
        || caches.tables.everywhere().iter().map(|table| named(table.namespace(), &table.spec.cluster)).collect();
    let with_keys = || {
        let declared = caches.keys.everywhere().into_iter().map(|key| named(key.namespace(), &key.spec.cluster));
        // Their resources may be gone.
        let existing = caches.clusters.everywhere().into_iter().map(|cluster| id_of(&cluster));
        declared.chain(existing.filter(|id| keys::are_given_out(context, id))).collect()
    };
    let with_triggers = || {
        caches.triggers.everywhere().iter().map(|trigger| named(trigger.namespace(), &trigger.spec.cluster)).collect()
    };
    tokio::join!(
        for_each_cluster(context, with_triggers, |id| reconcile_triggers(context, id).boxed()),
        for_each_cluster(context, with_tables, |id| reconcile_tables(context, id).boxed()),
        for_each_cluster(context, with_keys, |id| reconcile_keys(context, id).boxed()),
    );
}

/// Keeps one loop running for each of the clusters. A loop ends when its cluster has nothing to reconcile.
async fn for_each_cluster<Loop: Future<Output = ClusterId>>(
    context: &Context,
    clusters: impl Fn() -> BTreeSet<ClusterId>,
    reconcile: impl Fn(ClusterId) -> Loop,
) {
    let mut loops = FuturesUnordered::new();
    let mut running = BTreeSet::new();
    let mut passes = interval(context.clock.pause(PASS));
    passes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(id) = loops.next() => drop(running.remove(&id)),
            _ = passes.tick() => {
                loops.extend(clusters().into_iter().filter(|id| running.insert(id.clone())).map(&reconcile));
            }
        }
    }
}

async fn reconcile_keys(context: &Context, id: ClusterId) -> ClusterId {
    let mut due = Due::default();
    while keys::pass(context, &id, &mut due).await {
        sleep(context.clock.pause(PASS)).await;
    }
    id
}

async fn reconcile_triggers(context: &Context, id: ClusterId) -> ClusterId {
    let mut due = BTreeMap::new();
    loop {
        let mut triggers = context.caches.triggers.within(&id.0);
        triggers.retain(|trigger| trigger.spec.cluster == id.1 && trigger.metadata.deletion_timestamp.is_none());
        if triggers.is_empty() || !is_mine(context, &id.0, &id.1) {
            return id;
        }
        due.retain(|_, at_s| *at_s > context.clock.now_s());
        for trigger in triggers {
            if let Entry::Vacant(entry) = due.entry((trigger.uid(), trigger.metadata.generation)) {
                entry.insert(trigger::reconcile(context, &trigger).await + context.clock.now_s());
            }
        }
        sleep(context.clock.pause(PASS)).await;
    }
}

async fn reconcile_tables(context: &Context, id: ClusterId) -> ClusterId {
    let mut due = BTreeMap::new();
    loop {
        let mut tables = context.caches.tables.within(&id.0);
        tables.retain(|table| table.spec.cluster == id.1);
        if tables.is_empty() || !is_mine(context, &id.0, &id.1) {
            return id;
        }
        pass_over_tables(context, &id, tables, &mut due).await;
        sleep(context.clock.pause(PASS)).await;
    }
}

/// When to look again, unless the inputs change before.
#[derive(Debug, Clone, Default)]
struct Due {
    inputs: String,
    /// When the operator first looked with these inputs.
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

async fn pass_over_tables(
    context: &Context,
    id: &ClusterId,
    mut tables: Vec<Arc<DynamoTable>>,
    due: &mut BTreeMap<Option<String>, Due>,
) {
    tables.sort_by_key(|table| (table.creation_timestamp(), table.name_any()));
    let mut claimants: BTreeMap<String, Claimants> = BTreeMap::new();
    for table in &tables {
        let Claimants { all, leaving } = claimants.entry(table.table_name()).or_default();
        all.push(table.name_any());
        leaving.extend(table.metadata.deletion_timestamp.as_ref().map(|_| table.name_any()));
        context.gauges.show(&**table, gauge_of(&**table, &id.1, table.conditions()));
    }
    let cluster = context.caches.clusters.get(&id.0, &id.1);
    // A table's condition follows that of its cluster at once.
    let status = cluster.as_ref().and_then(|cluster| cluster.status.as_ref());
    let replicated =
        status.and_then(|status| find(&status.conditions, REPLICATED)).map(|condition| condition.reason.clone());
    let state = cluster.map(|cluster| (cluster.metadata.generation, serving(&cluster).map_err(|why| why.reason)));
    let inputs = |table: &DynamoTable| {
        let meta = &table.metadata;
        let claimants = &claimants[&table.table_name()];
        let replicated = replicated.as_ref().filter(|_| meta.deletion_timestamp.is_none());
        format!("{:?}", (meta.generation, &meta.finalizers, &meta.deletion_timestamp, claimants, &state, replicated))
    };
    *due = tables.iter().filter_map(|table| due.remove_entry(&table.uid())).collect();
    // Edits come first, then other changes, and then the checks for drift.
    let urgency = |table: &DynamoTable| {
        let is_seen = table
            .status
            .as_ref()
            .is_some_and(|dynamo_table| dynamo_table.observed_generation == table.metadata.generation);
        due.get(&table.uid()).filter(|due| due.inputs == inputs(table)).map_or(u64::from(is_seen), |due| due.at_s)
    };
    let now_s = context.clock.now_s();
    let mut chosen: Vec<_> = tables.iter().map(|table| (urgency(table), table)).filter(|its| its.0 <= now_s).collect();
    chosen.sort_by_key(|(urgency, _)| *urgency);
    let edited = chosen.iter().filter(|(urgency, _)| *urgency == 0).count().min(8 * TABLES_A_PASS);
    for (_, table) in chosen.into_iter().take(edited + TABLES_A_PASS) {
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
        Some(available) if available.status == "True" => Ok(()),
        Some(available) if [HIBERNATING, HIBERNATED].contains(&available.reason.as_str()) => {
            Err(reported_error(HIBERNATED, format!("waiting until cluster {name} wakes")))
        }
        _ => Err(reported_error("ClusterNotReady", format!("waiting until cluster {name} is available"))),
    }
}

/// The condition for a problem. Its status is `Unknown` if the operator only can't look at present.
fn condition_of(conditions: &Conditions<'_>, kind: &str, why: &ReportedError) -> Condition {
    // Nothing changes while the cluster hibernates, so what held for this spec still does.
    let held = |former: &Condition| former.status == "True" && former.observed_generation == conditions.generation;
    if why.reason == HIBERNATED && find(conditions.before, kind).is_some_and(held) {
        return conditions.make(kind, Some(true), &why.reason, &why.message);
    }
    let is_known = ![HIBERNATED, "ClusterNotReady", "Paused", "Unreached"].contains(&why.reason.as_str());
    conditions.make(kind, is_known.then_some(false), &why.reason, &why.message)
}

/// The condition `Reconciling` or `Stalled`, unless the resource is ready.
fn unready(conditions: &Conditions<'_>, ready: &Condition) -> Option<Condition> {
    (ready.status != "True").then(|| conditions.unready(ready, needs_a_person(ready).then_some(TIMEOUT_S)))
}

/// How soon to look again at a resource with these conditions.
fn pause_s(conditions: &[Condition]) -> u64 {
    let of = |condition: &Condition| match condition.reason.as_str() {
        _ if condition.status == "True" => SETTLED_S,
        HIBERNATED | "Paused" => SETTLED_S,
        "Overlap" | "GracePeriod" | "ReplicaGracePeriod" | "StillDeclared" => BLOCKED_S,
        _ if needs_a_person(condition) => BLOCKED_S,
        _ => SOON_S,
    };
    conditions.iter().map(of).min().unwrap_or(SOON_S)
}

/// The warnings for the conditions that have begun to need a person.
fn warnings(before: &Conditions<'_>, now: &[Condition]) -> Vec<Notice> {
    let new = now.iter().filter(|condition| needs_a_person(condition) && before.is_news(condition));
    new.map(|condition| Notice { warning: true, reason: condition.reason.clone(), note: condition.message.clone() })
        .collect()
}

fn gauge_of<K: Kind>(resource: &K, cluster: &str, conditions: &[Condition]) -> Samples {
    let labels = [
        ("namespace", resource.namespace().unwrap_or_default()),
        ("cluster", cluster.to_owned()),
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
