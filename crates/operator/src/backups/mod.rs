//! Backups, their schedules, restore drills, and the restore into a new cluster. Jobs move the data. The operator never
//! reads, writes or deletes backup data itself.
//!
//! Backups and schedules have a loop of their own, because they outlive their cluster. The clusters' loop does not
//! depend on it, so clusters are tended while these kinds or their rights are not installed.
//!
//! - `single`, `schedule`, `archiver`, `drill`, `restore`: one reconciliation of each.
//! - [`calendar`]: cron expressions and time zones.
//! - `jobs`: starts, supplies and stops a Job. `progress` reads its state, and `credentials` makes its Secret.
//! - `status`, `gauges`: what people see.

mod archiver;
pub mod calendar;
mod credentials;
mod drill;
pub(crate) mod gauges;
mod jobs;
mod progress;
pub mod restore;
mod schedule;
mod single;
mod status;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dynamo_crd::DynamoCluster;
use k8s_openapi::{NamespaceResourceScope, apimachinery::pkg::apis::meta::v1::Time};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, Preconditions},
};
use tokio::time::{sleep, timeout};

pub(crate) use drill::is_drill;

use crate::{
    act::{right_that_lacks, said},
    caches::Kind,
    context::Context,
    status::Trouble,
};

/// The pause between two passes. A pass sends requests only for the backups and drills that are under way.
const PASS: Duration = Duration::from_secs(3);
/// How long an object that needs a person is left alone, unless its spec is edited.
const BLOCKED_S: u64 = 15;
/// The longest time for one object, so that a request without an answer does not stop the others for good.
const PATIENCE: Duration = Duration::from_secs(20);

/// Tends all backups and schedules until it is dropped. It takes one at a time, so two backups never both find their
/// destination free.
pub async fn run(context: &Context) {
    let mut pace = Pace::default();
    loop {
        let mut backups = context.caches.backups.everywhere();
        backups.retain(|backup| is_mine(context, &**backup, &backup.spec.cluster));
        backups.sort_by_key(|backup| backup.creation_timestamp());
        gauges::of_single_backups(&backups);
        for backup in backups.iter().filter(|backup| !backup.phase().is_final()) {
            pace.look(context, &**backup, single::tend(context, backup)).await;
        }
        for schedule in context.caches.schedules.everywhere() {
            if is_mine(context, &*schedule, &schedule.spec.cluster) {
                gauges::of_schedule(&schedule);
                pace.look(context, &*schedule, schedule::tend(context, &schedule)).await;
            }
        }
        sleep(context.clock.pause(PASS)).await;
    }
}

/// Until when blocked objects are left alone, by uid and generation.
#[derive(Default)]
struct Pace(BTreeMap<(Option<String>, Option<i64>), u64>);

impl Pace {
    async fn look<K: Kind>(&mut self, context: &Context, object: &K, tend: impl Future<Output = Result<(), Trouble>>) {
        let key = (object.uid(), object.meta().generation);
        self.0.retain(|_, until_s| *until_s > context.clock.now_s());
        if self.0.contains_key(&key) {
            return;
        }
        if let Err(Trouble { reason, message }) = patiently(tend).await {
            let (namespace, kind, name) = (object.namespace(), K::kind(&()), object.name_any());
            tracing::warn!(namespace, %kind, name, reason, "{message}");
            self.0.insert(key, context.clock.now_s() + BLOCKED_S);
        }
    }
}

async fn patiently<T>(work: impl Future<Output = Result<T, Trouble>>) -> Result<T, Trouble> {
    let late = |_| Err(trouble("Unreached", "the API server did not answer in time: the operator tries again"));
    timeout(PATIENCE, work).await.unwrap_or_else(late)
}

/// Whether this operator tends the object now. The installation that manages a cluster also manages its backups.
fn is_mine(context: &Context, object: &impl Kind, cluster: &str) -> bool {
    let (namespace, caches) = (object.namespace().unwrap_or_default(), &context.caches);
    let is_known = caches.clusters.is_known(&namespace).and(caches.are_known(&namespace)).is_ok();
    let manager = caches.clusters.get(&namespace, cluster).and_then(|found| found.status.as_ref()?.operator.clone());
    is_known
        && object.meta().deletion_timestamp.is_none()
        && manager.is_none_or(|manager| manager == context.settings.installation())
}

/// The cluster that a backup or a schedule names.
fn cluster_of(context: &Context, object: &impl Kind, name: &str) -> Result<Arc<DynamoCluster>, Trouble> {
    let found = context.caches.clusters.get(&object.namespace().unwrap_or_default(), name);
    let missing = || trouble("ClusterNotFound", format!("waiting for DynamoCluster {name}, which does not exist"));
    found.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()).ok_or_else(missing)
}

/// The API of a kind, in the namespace of `beside`.
fn api<K: Kind + Resource<Scope = NamespaceResourceScope>>(context: &Context, beside: &impl Kind) -> Api<K> {
    Api::namespaced(context.client.clone(), &beside.namespace().unwrap_or_default())
}

/// Deletes this very object, and never another one of its name. Kubernetes then deletes what the object owns.
async fn delete<K>(context: &Context, object: &K) -> Result<(), Trouble>
where
    K: Kind + Resource<Scope = NamespaceResourceScope>,
{
    let params = DeleteParams::background().preconditions(Preconditions { uid: object.uid(), resource_version: None });
    unless_stale(api::<K>(context, object).delete(&object.name_any(), &params).await).map(drop)
}

/// The result of a write. `None`: the object has changed, come or gone meanwhile, and the next pass sees that.
fn unless_stale<T>(written: Result<T, kube::Error>) -> Result<Option<T>, Trouble> {
    match written {
        Err(kube::Error::Api(status)) if [404, 409].contains(&status.code) => Ok(None),
        written => Ok(Some(written?)),
    }
}

fn is_owned_by(object: &impl Kind, owner: &impl Kind) -> bool {
    object.owner_references().iter().any(|found| Some(&found.uid) == owner.meta().uid.as_ref())
}

/// Enough of a uid to tell apart objects that have the same name one after the other.
fn short_uid(object: &impl Kind) -> String {
    object.uid().unwrap_or_default().chars().take(8).collect()
}

fn seconds(time: &Time) -> u64 {
    u64::try_from(time.0.as_second()).unwrap_or_default()
}

fn created_s(object: &impl Kind) -> u64 {
    object.meta().creation_timestamp.as_ref().map_or(0, seconds)
}

fn trouble(reason: &str, message: impl Into<String>) -> Trouble {
    Trouble { reason: reason.to_owned(), message: message.into() }
}

fn name_is_taken<K: Kind>(name: &str) -> Trouble {
    let kind = K::kind(&());
    trouble("NameIsTaken", format!("{kind} {name} belongs to something else, and was left alone: rename or delete it"))
}

impl From<kube::Error> for Trouble {
    fn from(error: kube::Error) -> Trouble {
        match (right_that_lacks(&error), &error) {
            (Some(right), _) => trouble("Forbidden", format!("{right}: give the operator's ServiceAccount that right")),
            (None, kube::Error::Api(_)) => trouble("Refused", said(&error)),
            (None, _) => trouble("Unreached", said(&error)),
        }
    }
}
