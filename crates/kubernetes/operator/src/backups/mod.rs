//! Backups, their schedules, restore drills, and the restore into a new cluster. Jobs move the data. The operator never
//! reads, writes or deletes backup data itself.
//!
//! Backups and schedules have a loop of their own, because they outlive their cluster. The clusters' loop does not
//! depend on it, so clusters are reconciled while these kinds or their rights are not installed.
//!
//! - `single`, `schedule`, `archiver`, `drill`, `restore`: one reconciliation of each.
//! - [`calendar`]: cron expressions and time zones.
//! - `jobs`: starts, supplies and stops a Job. `progress` reads its state, and `sidecars` ends it in a mesh.
//! - `status`, `gauges`: what people see.

pub(crate) mod archiver;
pub mod calendar;
mod drill;
pub(crate) mod gauges;
mod jobs;
mod progress;
pub mod restore;
mod schedule;
mod sidecars;
mod single;
mod status;

use std::{collections::BTreeMap, time::Duration};

use dynamo_crd::DynamoBackup;
use kube::ResourceExt;
use tokio::time::sleep;

pub(crate) use drill::is_drill;

use crate::{
    caches::Kind,
    context::Context,
    dependent::{
        api, cluster_of, created_s, delete, is_mine, is_owned_by, name_is_taken, reported_error, seconds, unless_stale,
        with_timeout,
    },
    status::ReportedError,
};

/// The pause between two rounds. A round sends requests only for the backups and drills that are under way.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long an object that needs a person is left alone, unless its spec is edited.
const BLOCKED_S: u64 = 15;

/// Reconciles all backups and schedules until it is dropped. It takes one at a time, so two backups never both find
/// their destination free.
pub async fn run(context: &Context) {
    let mut back_off = BackOff::default();
    loop {
        let mut backups = context.caches.backups.everywhere();
        backups.retain(|backup| is_reconciled(context, &**backup, &backup.spec.cluster));
        backups.sort_by_key(|backup| backup.creation_timestamp());
        gauges::of_single_backups(&backups);

        let is_done = |backup: &DynamoBackup| {
            let observed = backup.status.as_ref().and_then(|status| status.observed_generation);
            backup.phase().is_final() && observed == backup.metadata.generation
        };
        for backup in backups.iter().filter(|backup| !is_done(backup)) {
            back_off.reconcile(context, &**backup, single::reconcile(context, backup)).await;
        }

        for schedule in context.caches.schedules.everywhere() {
            if is_reconciled(context, &*schedule, &schedule.spec.cluster) {
                context.gauges.show(&*schedule, gauges::of_schedule(&schedule));
                back_off.reconcile(context, &*schedule, schedule::reconcile(context, &schedule)).await;
            }
        }
        sleep(context.clock.pause(POLL_INTERVAL)).await;
    }
}

/// Leaves objects alone for a while after their reconcile has failed.
#[derive(Default)]
struct BackOff {
    /// Until when, by uid and generation.
    until_s: BTreeMap<(Option<String>, Option<i64>), u64>,
}

impl BackOff {
    /// Runs `reconcile`, unless the object is still to be left alone.
    async fn reconcile<K: Kind>(
        &mut self,
        context: &Context,
        object: &K,
        reconcile: impl Future<Output = Result<(), ReportedError>>,
    ) {
        let key = (object.uid(), object.meta().generation);
        self.until_s.retain(|_, until_s| *until_s > context.clock.now_s());
        if self.until_s.contains_key(&key) {
            return;
        }
        if let Err(ReportedError { reason, message }) = with_timeout(reconcile).await {
            let namespace = object.namespace();
            let kind = K::kind(&());
            let name = object.name_any();
            tracing::warn!(namespace, %kind, name, reason, "{message}");
            self.until_s.insert(key, context.clock.now_s() + BLOCKED_S);
        }
    }
}

/// Whether it is this operator's job to reconcile the object.
fn is_reconciled(context: &Context, object: &impl Kind, cluster: &str) -> bool {
    object.meta().deletion_timestamp.is_none() && is_mine(context, &object.namespace().unwrap_or_default(), cluster)
}

/// Enough of a uid to tell apart objects that have the same name one after the other.
fn short_uid(object: &impl Kind) -> String {
    object.uid().unwrap_or_default().chars().take(8).collect()
}
