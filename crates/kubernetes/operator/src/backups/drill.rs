//! The restore drill of a schedule. It creates a temporary DynamoCluster with `spec.bootstrap`, records how the restore
//! ended, and deletes the cluster. So a drill takes the same path as the recovery from a disaster.
//!
//! The operator remembers nothing: the cluster's name has the schedule's uid and the scheduled time.

use dynamo_crd::{
    Clients, DynamoBackupSchedule, DynamoCluster, DynamoClusterSpec, DynamoDb, PodOverrides, Reclaim, ReclaimPolicy,
    Replication, Storage, Tls, TlsMode, Zone,
    backup::{
        Bootstrap, Drill, DrillResult, DynamoBackupScheduleStatus as Status, JobSettings, RestoreFrom,
        condition::{DRILL_PASSED, RESTORED},
    },
    names,
    status::ConditionExt,
};
use dynamo_operator_planner::{
    backups::{self, DrillStep, DrillView},
    quantity,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt, api::PostParams};

use super::{
    api,
    calendar::Calendar,
    cluster_of, created_s, delete, is_owned_by, jobs, name_is_taken, progress, reported_error, restore, schedule,
    seconds, short_uid,
    status::{self, Conditions},
    unless_stale,
};
use crate::{
    context::{Context, id_of},
    old_release,
    status::{ReportedError, time},
};

/// The reason of the condition after a failed drill.
pub(super) const FAILED: &str = "Failed";

/// Whether a cluster belongs to a drill.
pub(crate) fn is_drill(cluster: &DynamoCluster) -> bool {
    cluster.owner_references().iter().any(|owner| owner.kind == DynamoBackupSchedule::kind(&()))
}

fn name(schedule: &DynamoBackupSchedule, scheduled_s: u64) -> String {
    format!("drill-{}-{scheduled_s:x}", short_uid(schedule))
}

/// The scheduled time of the drill that created this cluster. Owner and name must both fit, because a user's copy of a
/// drill's cluster has the owner, too.
fn scheduled_s(cluster: &DynamoCluster, schedule: &DynamoBackupSchedule) -> Option<u64> {
    let found = cluster.name_any();
    let scheduled_s = u64::from_str_radix(found.rsplit('-').next()?, 16).ok()?;
    (is_owned_by(cluster, schedule) && found == name(schedule, scheduled_s)).then_some(scheduled_s)
}

pub(super) async fn reconcile(
    context: &Context,
    schedule: &DynamoBackupSchedule,
    status: &mut Status,
) -> Result<(), ReportedError> {
    let namespace = schedule.namespace().unwrap_or_default();
    let clusters = context.caches.clusters.within(&namespace).into_iter();
    let drill_clusters = clusters.filter_map(|cluster| Some((scheduled_s(&cluster, schedule)?, cluster)));
    let oldest = drill_clusters.min_by_key(|(scheduled_s, _)| *scheduled_s);
    status.drill_cluster = oldest.as_ref().map(|(_, cluster)| cluster.name_any());

    let outcome = match oldest {
        Some((scheduled_s, cluster)) => follow(context, schedule, scheduled_s, &cluster, status).await,
        None => start(context, schedule, status).await,
    };
    outcome.map_err(|why| match why.reason.as_str() {
        "Forbidden" => reported_error(
            "DrillForbidden",
            format!(
                "the operator may not create and delete DynamoClusters here: add {namespace} to the value \
                 drills.namespaces of its chart"
            ),
        ),
        _ => why,
    })
}

/// Creates the cluster of a drill that is due.
async fn start(context: &Context, schedule: &DynamoBackupSchedule, status: &mut Status) -> Result<(), ReportedError> {
    let Some(drill) = &schedule.spec.drill else { return Ok(()) };
    let calendar = Calendar::new(&drill.schedule, &schedule.spec.time_zone)?;
    let last = status.last_drill.as_ref().map(|last| &last.scheduled_at);
    let due = match status.last_backup {
        Some(_) => schedule::due(schedule, &calendar, last, None, context.clock.now_s()),
        // There is nothing to restore yet.
        None => None,
    };
    let Ok(source) = cluster_of(context, schedule, &schedule.spec.cluster) else { return Ok(()) };
    old_release::check_status(&source)?;

    // A dry run after each edit shows a missing right or a refused cluster now, and not next Sunday.
    let is_checked = status::find(&status.conditions, DRILL_PASSED).is_some_and(|found| {
        found.observed_generation == schedule.metadata.generation && (!found.is_false() || found.reason == FAILED)
    });
    if due.is_none() && is_checked {
        return Ok(());
    }

    let name = name(schedule, due.unwrap_or_default());
    let found = context.caches.clusters.get(&schedule.namespace().unwrap_or_default(), &name);
    if found.is_some_and(|found| !is_owned_by(&*found, schedule)) {
        return Err(name_is_taken::<DynamoCluster>(&name));
    }
    let metadata = schedule::child(schedule, name.clone());
    // Without an id, the restore could take another backup in the destination.
    let backup = status.last_backup.as_ref().and_then(|last| last.id.clone());
    let cluster = DynamoCluster { metadata, spec: spec(schedule, drill, &source, backup), status: None };
    let params = PostParams { dry_run: due.is_none(), ..PostParams::default() };
    unless_stale(api(context, schedule).create(&params, &cluster).await)?;
    status.drill_cluster = due.map(|_| name);
    Ok(())
}

/// Records the result of a drill once it has one, and deletes its cluster in a later reconcile.
async fn follow(
    context: &Context,
    schedule: &DynamoBackupSchedule,
    scheduled_s: u64,
    cluster: &DynamoCluster,
    status: &mut Status,
) -> Result<(), ReportedError> {
    assert!(is_owned_by(cluster, schedule), "a drill deletes only a cluster that its schedule owns");
    let cluster_status = cluster.status.clone().unwrap_or_default();
    let now_s = context.clock.now_s();
    let restored = status::find(&cluster_status.conditions, RESTORED);
    let ended = restored.filter(|restored| restored.is_true() || restored.reason == restore::FAILED);
    let source = cluster_of(context, schedule, &schedule.spec.cluster);
    // The archive of a cluster that hibernates stands still.
    let hibernates = source.is_ok_and(|source| source.spec.maintenance.hibernate);
    let restored_time =
        if hibernates { None } else { cluster_status.restore.as_ref().and_then(|restore| restore.time.as_ref()) };
    // The drill's timeout counts from the last sign of life of its Job.
    let active_s = match jobs::find(context, cluster, &names::restore_job(&cluster.name_any())).await? {
        Some(job) => progress::last_ran_s(&job, &jobs::pods_of(context, &job).await?, now_s),
        None => created_s(cluster),
    };

    let view = DrillView {
        behind_s: restored_time.map(|time| created_s(cluster).saturating_sub(seconds(time))),
        scheduled_s,
        deadline_s: schedule.spec.drill.as_ref().map(|drill| active_s + u64::from(drill.timeout_seconds)),
        restored: ended.map(ConditionExt::is_true),
    };
    let step = backups::drill(view, status.last_drill.as_ref().map(|last| seconds(&last.scheduled_at)), now_s);
    let message = match step {
        DrillStep::Wait => return Ok(()),
        DrillStep::Remove => return remove(context, cluster).await,
        DrillStep::Pass => {
            status::sentence(&cluster_status.restore.clone().unwrap_or_default(), "was restored and verified")
        }
        DrillStep::Stale => format!(
            "{}, but the drill began {} minutes after that time, so a restore would lack the newer writes: read the \
             condition Archiving and the archiver's log",
            status::sentence(&cluster_status.restore.clone().unwrap_or_default(), "was restored"),
            view.behind_s.unwrap_or_default() / 60
        ),
        DrillStep::Fail => ended.map(|ended| ended.message.clone()).unwrap_or_default(),
        DrillStep::TimeOut => {
            format!("the drill made no progress within drill.timeoutSeconds: {}", cluster_status.summary)
        }
    };

    let passed = step == DrillStep::Pass;
    let scheduled_at = time(scheduled_s);
    let finished_at = time(now_s);
    if passed {
        status.last_passed_drill_time = Some(finished_at.clone());
    }
    status.last_drill =
        Some(DrillResult { passed, message, scheduled_at, finished_at, restore: cluster_status.restore });
    Ok(())
}

/// Deletes a drill's cluster. Its claims go with it, except for new ones that it does not own yet.
async fn remove(context: &Context, cluster: &DynamoCluster) -> Result<(), ReportedError> {
    let (namespace, name) = id_of(cluster);
    for claim in context.caches.claims.of(&namespace, &name).into_values() {
        if claim.owner_references().is_empty() {
            delete(context, &*claim).await?;
        }
    }
    delete(context, cluster).await
}

/// A small cluster with the image and the configuration of the backed-up one.
fn spec(
    schedule: &DynamoBackupSchedule,
    drill: &Drill,
    source: &DynamoCluster,
    backup: Option<String>,
) -> DynamoClusterSpec {
    let original = source.spec.clone();
    let image = source.status.as_ref().and_then(|status| status.image.clone()).or(original.image);
    let restore_from = RestoreFrom {
        source: schedule.spec.destination.clone(),
        // With an archive, the drill restores the latest time instead of a backup.
        backup: if schedule.spec.archive.is_some() { None } else { backup },
        time: schedule.spec.archive.as_ref().map(|_| "latest".to_owned()),
        history: None,
        allow_partial: false,
        ignore_clocks: false,
        optional: false,
        verify: true,
        // Items that expire during the drill would look like a loss.
        disable_ttl: true,
        job: JobSettings { timeout_seconds: drill.timeout_seconds, ..schedule.spec.job.clone() },
    };
    // A user's certificates name another cluster. Beside a cluster in plaintext, the operator may be unable to sign.
    let is_plaintext = original.tls.mode == TlsMode::Plaintext;
    let mode = if is_plaintext { TlsMode::Plaintext } else { TlsMode::OperatorCA };
    DynamoClusterSpec {
        replicas: Some(drill.replicas),
        // The comparison then reads each part of the backup the fewest times.
        partitions: original.partitions.max(drill.replicas.next_power_of_two()),
        zones: vec![Zone { node_label_value: Some(String::new()), ..Zone::named("a") }],
        replication: Replication { n: 1, ..Replication::default() },
        storage: storage(drill, source),
        version: if image.is_some() { None } else { original.version },
        image,
        resources: drill.resources.clone().or(original.resources),
        tls: Tls { mode, ..Tls::default() },
        dynamodb: original.dynamodb.map(|api| DynamoDb {
            keys_secret_name: None,
            certificate_secret_name: None,
            service: None,
            generated_keys: Vec::new(),
            allow_from: Some(Vec::new()),
            grants: Vec::new(),
            ..api
        }),
        network_policies: original.network_policies,
        // The cluster holds real data, and only its Job has to reach it.
        clients: Clients { anonymous: Some(is_plaintext), allow_from: Some(Vec::new()), ..Clients::default() },
        // With the user's labels, the user's Services could lead to these pods.
        pod_template: PodOverrides { labels: Default::default(), ..original.pod_template },
        config: original.config,
        bootstrap: Some(Bootstrap { restore_from }),
        ..DynamoClusterSpec::default()
    }
}

/// Volumes that are large enough for one copy of the data.
fn storage(drill: &Drill, source: &DynamoCluster) -> Storage {
    let original = &source.spec;
    let any = Zone::named("a");
    let largest = original.zones.iter().max_by_key(|zone| original.volume_bytes(zone).ok()).unwrap_or(&any);
    // So many volumes of the original fit on one of the drill.
    let volumes = original.nodes().div_ceil(u32::from(original.replication.n) * drill.replicas);
    // They may have grown by themselves.
    let grown =
        source.status.as_ref().and_then(|status| dynamo_crd::quantity::bytes(status.volume_size.as_ref()?).ok());
    let enough = original.volume_bytes(largest).ok().max(grown).unwrap_or_default().saturating_mul(volumes.into());
    Storage {
        size: drill.storage_size.clone().unwrap_or_else(|| quantity(enough)),
        storage_class_name: drill.storage_class_name.as_deref().or(original.storage_class(largest)).map(str::to_owned),
        reclaim: Reclaim { on_delete: ReclaimPolicy::Delete, on_scale_down: ReclaimPolicy::Delete },
        // A provisioner may need the annotations. With the labels, the user's tools could take these claims for real.
        annotations: original.storage.annotations.clone(),
        labels: Default::default(),
        max_size: None,
    }
}

/// The condition `DrillPassed`. `None`: the schedule has no drills.
pub(super) fn condition(
    schedule: &DynamoBackupSchedule,
    status: &Status,
    reconciled: &Result<(), ReportedError>,
    conditions: &Conditions<'_>,
) -> Option<Condition> {
    if let Err(why) = reconciled {
        return Some(conditions.failing(DRILL_PASSED, why));
    }
    schedule.spec.drill.as_ref()?;
    let (holds, reason, message) = match (&status.last_drill, &status.drill_cluster) {
        (Some(last), _) => (Some(last.passed), if last.passed { "Passed" } else { FAILED }, last.message.as_str()),
        (None, Some(_)) => (None, "Running", "the first drill runs"),
        (None, None) => (None, "NoDrillYet", "no drill has run yet"),
    };
    Some(conditions.make(DRILL_PASSED, holds, reason, message))
}
