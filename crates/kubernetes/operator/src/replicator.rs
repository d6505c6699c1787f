//! The replicator of a cluster: a Deployment, for as long as `spec.region` is set and the cluster is awake.
//!
//! It stores nothing, and two at once do no harm. So a new Deployment does not wait for the pod of the old one.
//! `status.region` is the operator's record that there may be one to remove.

use dynamo_crd::{DynamoCluster, Region, names};
use dynamo_dynamodb_server::regions::RegionStatus;
use kube::ResourceExt;

use crate::{
    backups::restore::Record,
    context::Context,
    dependent::reported_error,
    observe::Observation,
    render::job::Task,
    status::ReportedError,
    workloads::{
        credentials,
        deployment::{self, Health, Reports},
    },
};

/// What the cluster's status says about the replicator.
pub(crate) struct ReplicatorStatus {
    /// The value of `status.region`.
    pub region: Option<String>,
    /// What needs a person.
    pub error: Option<ReportedError>,
}

/// Starts, follows or stops the replicator. `regions` is `None` if the nodes have not answered.
pub(crate) async fn reconcile(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    regions: Option<&RegionStatus>,
) -> ReplicatorStatus {
    let recorded = cluster.status.as_ref().and_then(|status| status.region.clone());
    let maintenance = &cluster.spec.maintenance;
    let wanted = cluster.spec.region.as_ref();
    if maintenance.pause || maintenance.plan_only || (wanted.is_none() && recorded.is_none()) {
        return ReplicatorStatus { region: recorded, error: None };
    }

    let is_silent = |regions: &RegionStatus| regions.site.as_ref().is_none_or(|site| !site.is_alive(regions.now_ms));
    let reports = if regions.is_some_and(is_silent) { Reports::Nothing } else { Reports::Progress };
    let may_run = !maintenance.hibernate && observation.restore != Record::Pending;
    let outcome = match wanted {
        Some(region) if may_run => run(context, cluster, &observation.cluster_name, region, reports).await,
        _ => stop(context, cluster).await,
    };

    let region = match wanted {
        Some(region) => Some(region.name.clone()),
        // The record stays until the Deployment is removed.
        None if outcome.is_err() => recorded,
        None => None,
    };
    ReplicatorStatus { region, error: outcome.err() }
}

async fn stop(context: &Context, cluster: &DynamoCluster) -> Result<(), ReportedError> {
    let name = names::replicator(&cluster.name_any());
    deployment::remove(context, cluster, &name).await?;
    credentials::remove(context, cluster, &name).await
}

async fn run(
    context: &Context,
    cluster: &DynamoCluster,
    cluster_name: &str,
    region: &Region,
    reports: Reports,
) -> Result<(), ReportedError> {
    let founded = cluster.status.as_ref().filter(|status| status.ring.is_some());
    let Some(image) = founded.and_then(|status| status.image.as_deref()) else { return Ok(()) };

    let task = Task::replicate(region, cluster, cluster_name, image);
    credentials::ensure(context, &task, cluster).await?;
    match deployment::ensure(context, &task, cluster, reports).await? {
        Health::Starting | Health::Working => {}
        Health::Silent(advice) => {
            let message = format!("the replicator does not report, so no write reaches another region: {advice}");
            return Err(reported_error("ReplicatorSilent", message));
        }
        Health::Failed(why) => {
            let message = format!("the replicator has failed, and is started again; writes wait for it: {why}");
            return Err(reported_error("ReplicatorFailed", message));
        }
    }

    // A link's missing Secret is reported last, because the other links work without it.
    for name in region.links.iter().filter_map(|link| link.secret_name.as_ref()) {
        credentials::entries(context, cluster, name, &["ca.crt"]).await?;
    }
    Ok(())
}
