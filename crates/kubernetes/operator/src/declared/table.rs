//! Reconciles one DynamoTable: makes the calls that the planner decides on, and reports the table in the status.

use dynamo_crd::{
    DynamoCluster, DynamoTable, ReclaimPolicy, TableLimits,
    declared::{
        ANNOTATION_RECREATE, ANNOTATION_RESUME_TTL, Declared as _, DynamoTableStatus, FINALIZER, Grant, IndexStatus,
        READY, REPLICATED,
    },
};
use dynamo_dynamodb_client::{
    DynamoDb,
    definition::Throughput,
    types::{IndexDescription, TableDescription},
};
use dynamo_operator_planner::tables::{self, Change, Declared, Finalizer, Hold, Next};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{
    Claimants, SOON_S, condition_of,
    grants::{Reach, beyond, grants_of},
    pause_s, serving, table_api, unready, warnings,
};
use crate::{
    backups::restore::Record,
    context::{Context, id_of},
    dependent::{self, Conditions, api, reported_error, unless_stale, with_timeout},
    events::Notice,
    old_release, replicated,
    ring::Nodes,
    status::ReportedError,
};

/// The most calls that change a table in one reconcile. A client that undoes each of them can't keep the operator busy.
const CHANGES_MAX: usize = 16;

/// Returns the seconds until the next reconcile. The resource and the `claimants` have been so for `unchanged_s`.
pub(super) async fn reconcile(context: &Context, table: &DynamoTable, claimants: &Claimants, unchanged_s: u64) -> u64 {
    let before = table.status.clone().unwrap_or_default();
    let mut status = DynamoTableStatus {
        observed_generation: table.metadata.generation,
        table_name: Some(table.table_name()),
        ..before.clone()
    };
    let generation = table.metadata.generation;
    let now_s = context.clock.now_s();
    let conditions = Conditions { before: &before.conditions, generation, now_s };
    let ready = match advance(context, table, claimants, unchanged_s, &mut status).await {
        Ok(TableProgress::Ready(message)) => conditions.make(READY, Some(true), "Active", message),
        Ok(TableProgress::Outdated) => return SOON_S,
        Err(why) => condition_of(&conditions, READY, &why),
    };
    let unready = unready(&conditions, &ready);
    let replicated = replicated(context, table, &conditions).await;
    status.conditions = [ready].into_iter().chain(unready).chain(replicated).collect();
    if status != before {
        match with_timeout(dependent::write(context, table, &status)).await {
            Ok(true) => context.recorder.send(table, warnings(&conditions, &status.conditions)).await,
            Ok(false) => return 0,
            Err(why) => tracing::warn!(namespace = table.namespace(), name = table.name_any(), "{}", why.message),
        }
    }
    pause_s(&status.conditions)
}

/// `None` unless the table has other regions, or is split from them.
async fn replicated(context: &Context, table: &DynamoTable, conditions: &Conditions<'_>) -> Option<Condition> {
    let unknown = dependent::find(conditions.before, REPLICATED).map(|_| replicated::unknown(conditions));
    let Some(cluster) = Reach::of_table(context, table, &table.table_name()).ok().map(|reach| reach.cluster) else {
        return unknown;
    };
    if serving(&cluster).is_err() {
        return unknown;
    }
    if cluster.spec.region.is_none() && unknown.is_none() {
        return None;
    }
    let Ok(regions) = context.rings.last_seen(id_of(&cluster)).regions().await else { return unknown };
    Some(replicated::of_problems(conditions, &regions.problems_of(regions.table(&table.table_name())?)))
}

enum TableProgress {
    Ready(&'static str),
    /// The resource has changed or is going, so it gets no status now.
    Outdated,
}

async fn advance(
    context: &Context,
    table: &DynamoTable,
    claimants: &Claimants,
    unchanged_s: u64,
    status: &mut DynamoTableStatus,
) -> Result<TableProgress, ReportedError> {
    // Without its grant a resource is as without its cluster: it can go, and its table stays.
    let reach = Reach::of_table(context, table, &table.table_name());
    let has_finalizer = table.finalizers().iter().any(|name| name == FINALIZER);
    let is_deleted = table.metadata.deletion_timestamp.is_some();
    let deletes = table.spec.deletion_policy == ReclaimPolicy::Delete;
    match tables::finalizer(has_finalizer, deletes, is_deleted, reach.is_err()) {
        Finalizer::Add => return set_finalizer(context, table, true).await,
        Finalizer::Remove => return set_finalizer(context, table, false).await,
        Finalizer::Ignore => return Ok(TableProgress::Outdated),
        Finalizer::Keep => {}
    }
    let Reach { cluster, grant } = reach?;
    if grant.is_some() && table.spec.replicas.is_some() && !is_deleted {
        return Err(beyond(
            "another region is beyond a grant, so nothing was changed: remove spec.replicas".to_owned(),
        ));
    }
    serving(&cluster)?;
    let has_policies = old_release::check_has_policies(&cluster);
    if (grant.is_some() || table.spec.resource_policy.is_some()) && !is_deleted {
        has_policies.clone()?;
    }
    let nodes = context.rings.last_seen(id_of(&cluster));
    let mut release = ttl_release(context, table, &cluster);
    let mut declared = Declared {
        name: table.qualified_name(),
        claimants: claimants.all.clone(),
        leaving: claimants.leaving.clone(),
        unchanged_s,
        adopts: table.spec.adopt,
        is_deleted,
        ttl_held_until: release.as_ref().map(|value| format!("{ANNOTATION_RESUME_TTL}={value}")),
        creation_held_until: creation_hold(table, status),
        unheard: Vec::new(),
        wanted: table_api::wanted(table),
    };
    // Before the description: a region that has reported has brought its tables.
    if let Some(regions) = declared.wanted.replicas.as_ref().filter(|regions| !regions.is_empty() && !is_deleted) {
        let peers = nodes.regions().await?.peers;
        declared.unheard.extend(regions.iter().filter(|region| !peers.contains(region)).cloned());
    }
    for _ in 0..CHANGES_MAX {
        let description = table_api::describe(&nodes, &table.table_name(), has_policies.is_ok()).await?;
        let found = description.as_ref().map(table_api::found);
        let description = description.unwrap_or_default();
        if found.as_ref().is_some_and(|found| found.owner.as_ref() == Some(&declared.name)) {
            report(&description, status);
            declared.creation_held_until = creation_hold(table, status);
        }
        match tables::next(&declared, found.as_ref()) {
            Next::Ready => return Ok(TableProgress::Ready(ready_message(&cluster, &declared))),
            Next::Release => return set_finalizer(context, table, false).await,
            Next::Wait(hold) => {
                if let Hold::Backfilling { indexes } = &hold {
                    status.backfill = Some(backfill(&nodes, &description, indexes).await);
                }
                return Err(reported_error(&hold.name(), hold.to_string()));
            }
            Next::Make(change) => {
                may_change(&cluster, &change)?;
                if !is_current(context, table).await? || (is_deleted && !is_alone(context, table, &cluster).await?) {
                    return Ok(TableProgress::Outdated);
                }
                if let Some(grant) = grant.as_ref().filter(|_| change == Change::Create) {
                    check_room(&nodes, grant).await?;
                }
                // A table that the restore did not bring has nothing to rescue.
                if let Some(value) = release.take_if(|_| change == Change::Create) {
                    if !patch(context, table, json!({"annotations": {ANNOTATION_RESUME_TTL: value}})).await? {
                        return Ok(TableProgress::Outdated);
                    }
                    declared.ttl_held_until = None;
                }
                let call = table_api::call(&change, table, &description);
                let failed =
                    |why: ReportedError| ReportedError { message: format!("{change}: {}", why.message), ..why };
                nodes.call(call.operation.name(), &call.parameters).await.map_err(|error| failed(error.into()))?;
                let event = Notice { warning: false, reason: "TableChanged".to_owned(), note: change.to_string() };
                context.recorder.send(table, [event]).await;
            }
        }
    }
    Err(reported_error("Updating", "the operator is changing the table"))
}

fn ready_message(cluster: &DynamoCluster, declared: &Declared) -> &'static str {
    match cluster.spec.dynamodb.as_ref().and_then(|dynamodb| dynamodb.table_limits) {
        Some(TableLimits::Ignore) if declared.wanted.throughput != Throughput::default() => {
            "the table is as its spec says, but onDemandThroughput limits nothing: set the cluster's \
             spec.dynamodb.tableLimits to OnDemand"
        }
        _ => "the table is as its spec says",
    }
}

/// The annotation that a missing table waits for. `None`: the resource has had no table, or has the annotation.
fn creation_hold(table: &DynamoTable, status: &DynamoTableStatus) -> Option<String> {
    let id = status.table_id.as_ref()?;
    let is_requested = table.annotations().get(ANNOTATION_RECREATE) == Some(id);
    (!is_requested).then(|| format!("{ANNOTATION_RECREATE}={id}"))
}

/// The value of the annotation that the table's TTL waits for. `None`: it does not wait.
fn ttl_release(context: &Context, table: &DynamoTable, cluster: &DynamoCluster) -> Option<String> {
    let cluster_name = cluster.status.as_ref()?.cluster_name.as_ref()?;
    let is_released = table.annotations().get(ANNOTATION_RESUME_TTL) == Some(cluster_name);
    (!is_released && Record::cached(context, cluster).has_rescued_items(cluster)).then(|| cluster_name.clone())
}

/// Asks the API server, because an old spec in the cache could delete what the present one keeps.
async fn is_current(context: &Context, table: &DynamoTable) -> Result<bool, ReportedError> {
    let read = async { Ok(api::<DynamoTable>(context, table).get_opt(&table.name_any()).await?) };
    Ok(with_timeout(read).await?.is_some_and(|now| now.uid() == table.uid() && now.spec == table.spec))
}

/// Whether no other resource declares the table. The cache may lack one that was just created.
async fn is_alone(context: &Context, table: &DynamoTable, cluster: &DynamoCluster) -> Result<bool, ReportedError> {
    let name = table.table_name();
    let granted = grants_of(cluster).filter(|grant| name.starts_with(&grant.prefix)).map(|grant| &grant.namespace);
    let is_rival = |other: &DynamoTable| {
        other.cluster_id() == id_of(cluster) && other.table_name() == name && other.uid() != table.uid()
    };
    for namespace in granted.chain(&cluster.metadata.namespace) {
        let tables = Api::<DynamoTable>::namespaced(context.client.clone(), namespace);
        let all = async { Ok(tables.list(&ListParams::default()).await?) };
        if context.caches.tables.watches(namespace) && with_timeout(all).await?.iter().any(is_rival) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Checks that the grant has room for another table. The nodes check that only for the team's own calls.
async fn check_room(nodes: &Nodes<'_>, grant: &Grant) -> Result<(), ReportedError> {
    let Grant { prefix, tables: Some(most), .. } = grant else { return Ok(()) };
    if nodes.table_names().await?.iter().filter(|name| name.starts_with(prefix)).count() < *most as usize {
        return Ok(());
    }
    Err(beyond(format!("this namespace has all its {most} tables: delete one, or ask the cluster's owner for more")))
}

fn may_change(cluster: &DynamoCluster, change: &Change) -> Result<(), ReportedError> {
    let maintenance = &cluster.spec.maintenance;
    let name = cluster.name_any();
    if maintenance.pause || maintenance.plan_only {
        return Err(reported_error("Paused", format!("the operator will {change} when cluster {name} is resumed")));
    }
    match cluster.status.as_ref().and_then(|status| status.possible_loss.as_ref()) {
        // An empty table in place of a lost one would hide the loss from applications, and hinder a restore.
        Some(loss) if *change == Change::Create => Err(reported_error(
            "PossibleLoss",
            format!(
                "the table does not exist, and the cluster reports {}: restore what you need, then run `kubectl dynamo \
                 accept-loss`",
                loss.id
            ),
        )),
        _ => Ok(()),
    }
}

async fn set_finalizer(
    context: &Context,
    table: &DynamoTable,
    is_wanted: bool,
) -> Result<TableProgress, ReportedError> {
    let others = table.finalizers().iter().map(String::as_str).filter(|name| *name != FINALIZER);
    let finalizers: Vec<&str> = others.chain(is_wanted.then_some(FINALIZER)).collect();
    patch(context, table, json!({"finalizers": finalizers})).await.map(|_| TableProgress::Outdated)
}

/// Changes the resource's metadata, unless it has changed since it was read. Returns whether it was written.
async fn patch(context: &Context, table: &DynamoTable, mut metadata: Value) -> Result<bool, ReportedError> {
    metadata["resourceVersion"] = json!(table.resource_version());
    let patch = Patch::Merge(json!({"metadata": metadata}));
    let tables = api::<DynamoTable>(context, table);
    let name = table.name_any();
    let write = async { unless_stale(tables.patch(&name, &PatchParams::default(), &patch).await) };
    Ok(with_timeout(write).await?.is_some())
}

fn report(table: &TableDescription, status: &mut DynamoTableStatus) {
    let index = |index: &IndexDescription| IndexStatus {
        index_name: index.index_name.clone(),
        index_status: index.index_status.clone(),
        item_count: index.item_count,
    };
    status.table_id = Some(table.table_id.clone());
    // Counts that are too small would look like a loss, so the status keeps the last whole ones.
    if !table.counts_are_incomplete {
        status.item_count = Some(table.item_count);
        status.table_size_bytes = Some(table.table_size_bytes);
    }
    status.latest_stream_arn.clone_from(&table.latest_stream_arn);
    status.global_secondary_indexes = table.global_secondary_indexes.iter().map(index).collect();
    status.backfill = None;
    let replicas = table.replicas().iter();
    status.replicas = replicas.map(|replica| (replica.region_name.clone(), replica.replica_status.clone())).collect();
}

/// The share of the items that are copied into these indexes. The nodes report none left before they begin, too.
async fn backfill(nodes: &Nodes<'_>, table: &TableDescription, indexes: &[String]) -> String {
    let left = nodes.left_to_fill(table.name()).await;
    let all = table.item_count * indexes.len() as u64;
    let has_begun = table.indexes().any(|index| indexes.contains(&index.index_name) && index.item_count > 0);
    let percent = if left > 0 || has_begun { all.saturating_sub(left) * 100 / all.max(1) } else { 0 };
    format!("{}%", percent.min(99))
}
