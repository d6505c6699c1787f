//! The control loop. It observes each cluster that has changed, plans, acts, and reports in the status. Two reconciles
//! of the same cluster never overlap.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator_planner::{ClusterConditions, Observed, Plan, Why, conditions, plan, suspends_api};
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream};
use kube::{
    Resource, ResourceExt,
    runtime::{
        applier,
        controller::{self, Action},
        reflector::ObjectRef,
    },
};
use tokio::time::{sleep, timeout};

use crate::{
    act::{self, ActError, Execution},
    api_errors::{api_message, missing_permission},
    apply::{self, ApplyError},
    authority::AuthorityError,
    backups::{self, restore::Record},
    caches::{Missing, Queue, Watches},
    context::{Context, id_of},
    declared,
    dependent::reported_error,
    losses,
    metrics::{self, Ended},
    observe::{self, Observation, ObserveError},
    old_release,
    render::RenderInputs,
    report,
    rivals::{Rivals, Signed, Verdict},
    size,
    status::ReportedError,
    undecided,
};

/// How long a reconcile waits after the event that causes it, so that a burst of events leads to one reconcile. Later
/// events do not extend this time. Otherwise a large cluster whose pods change all the time would never be reconciled.
const DEBOUNCE: Duration = Duration::from_millis(300);
/// How many clusters are reconciled at once.
const CONCURRENCY: u16 = 32;
/// If an observation is older than this, the operator observes again before it decides.
const OBSERVATION_AGE_MAX: Duration = Duration::from_secs(2);
/// The plan was dropped, or the resource was edited.
const REQUEUE_SOON: Duration = Duration::from_secs(1);
/// A disruption is under way, or something was written.
const REQUEUE_IN_SLOT: Duration = Duration::from_secs(2);
/// The cluster waits for something that no watch reports.
const REQUEUE_POLLING: Duration = Duration::from_secs(5);
/// Work waits, or there is a problem.
const REQUEUE_WAITING: Duration = Duration::from_secs(10);
/// Nothing is to be done.
const REQUEUE_SETTLED: Duration = Duration::from_secs(60);
/// How long the first reconcile waits for the discovery of optional kinds.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to check which optional kinds the API server knows.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(600);
/// The longest pause after failures. Each failure doubles the pause.
const BACK_OFF_MAX: Duration = Duration::from_secs(60);

/// Why a reconcile of a cluster failed.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// The state of the cluster could not be observed.
    #[error(transparent)]
    Observe(#[from] ObserveError),
    /// An action failed.
    #[error(transparent)]
    Act(#[from] ActError),
    /// An object that needs no plan could not be written.
    #[error(transparent)]
    Apply(#[from] ApplyError),
    /// The certificates could not be maintained.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// The nodes could not be told that their cluster is older than its resource.
    #[error("the time of the founding was not recorded, so no node starts: {0}")]
    Founding(kube::Error),
    /// The spec has no size.
    #[error("spec.replicas is not set and could not be filled in, so nothing was done: {}", api_message(.0))]
    Size(kube::Error),
    /// The status could not be written.
    #[error("the status was not written: {0}")]
    Status(kube::Error),
}

/// Reconciles all clusters until it is dropped.
pub async fn run(context: Arc<Context>, mut watches: Watches) {
    // Discover first. Otherwise each start would remove `trafficDistribution` from the Services, and add it again.
    timeout(DISCOVERY_TIMEOUT, context.discover_kinds()).await.ok();

    let queues = watches.queues().into_iter().map(|queue| reconcile_all(&context, queue).boxed());
    let mut outcomes = stream::select_all(queues);
    let discovery = async {
        loop {
            sleep(DISCOVERY_INTERVAL).await;
            context.discover_kinds().await;
        }
    };
    tokio::select! {
        () = discovery => {}
        () = backups::run(&context).boxed() => {}
        () = declared::run(&context).boxed() => {}
        () = context.gauges.forget_deleted(&context.caches) => {}
        () = context.serving.clone().run() => {}
        () = async { while outcomes.next().await.is_some() {} } => {}
    }
    drop(watches);
}

/// Reconciles the clusters of one queue, for as long as the stream is polled.
fn reconcile_all(context: &Arc<Context>, queue: Queue) -> impl stream::Stream<Item = ()> + Send + 'static {
    let Queue { store, triggers } = queue;
    let triggers = stream::unfold(triggers, async |mut triggers| {
        let cluster: ObjectRef<DynamoCluster> = triggers.recv().await?;
        Some((Ok::<_, !>(cluster), triggers))
    });
    let config = controller::Config::default().concurrency(CONCURRENCY);
    let outcomes = applier(
        reconcile_debounced,
        |cluster, error, context| error_policy(&cluster, error, &context),
        Arc::clone(context),
        store,
        triggers,
        config,
    );
    let context = Arc::clone(context);
    outcomes.map(move |outcome| {
        if let Err(controller::Error::ObjectNotFound(gone)) = outcome {
            let id = (gone.namespace.clone().unwrap_or_default(), gone.name.clone());
            context.forget(&id);
        }
    })
}

fn reconcile_debounced(
    cluster: Arc<DynamoCluster>,
    context: Arc<Context>,
) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    async move {
        sleep(DEBOUNCE).await;
        // The resource may have changed during the pause.
        let (namespace, name) = id_of(&cluster);
        match context.caches.clusters.get(&namespace, &name) {
            Some(cluster) => reconcile(&context, &cluster).await,
            None => Ok(Action::await_change()),
        }
    }
    .boxed()
}

fn error_policy(cluster: &DynamoCluster, error: &ReconcileError, context: &Context) -> Action {
    let failures = context.memories.failed(cluster);
    let (namespace, name) = id_of(cluster);
    let pause = context.clock.pause(back_off(failures));
    tracing::warn!(namespace, cluster = name, %error, failures, ?pause, "the cluster was not reconciled: trying again");
    Action::requeue(pause)
}

fn back_off(failures: u32) -> Duration {
    let factor = 2u32.saturating_pow(failures.saturating_sub(1));
    REQUEUE_SOON.saturating_mul(factor).min(BACK_OFF_MAX)
}

/// Reconciles a cluster once: does what can be done now, and says when to come back.
///
/// # Errors
/// The reconcile failed, and repeating it at once would not help. The status says why.
pub async fn reconcile(context: &Context, cluster: &DynamoCluster) -> Result<Action, ReconcileError> {
    if cluster.meta().deletion_timestamp.is_some() {
        // Its objects are deleted through their owner references.
        context.forget(&id_of(cluster));
        return Ok(Action::await_change());
    }

    let requeue_after_s = |seconds| Action::requeue(context.clock.pause(Duration::from_secs(seconds)));
    match verdict(context, cluster) {
        Verdict::Reconciles(rival) => reconcile_managed(context, cluster, rival).await,
        Verdict::Waits(seconds) => Ok(requeue_after_s(seconds)),
        Verdict::Claims(seconds) => {
            if let Err(error) = report::sign(context, cluster).await {
                // The other installation's signature is still there, and does not tell whether that operator is gone.
                context.memories.rivals(cluster, |rivals| *rivals = Rivals::default());
                return Err(ReconcileError::Status(error));
            }
            Ok(requeue_after_s(seconds))
        }
        Verdict::StepsBack(other) => {
            report::steps_back(context, cluster, &other).await;
            Ok(Action::requeue(REQUEUE_SOON))
        }
    }
}

/// Reconciles a cluster that this installation manages. `rival` names another one that wants to.
async fn reconcile_managed(
    context: &Context,
    cluster: &DynamoCluster,
    rival: Option<String>,
) -> Result<Action, ReconcileError> {
    let began = Instant::now();
    // While an upgrade has to wait, all steps work on a copy of the resource that has the present image.
    let without_upgrade = undecided::without_upgrade(context, cluster);
    let cluster = without_upgrade.as_ref().unwrap_or(cluster);

    let mut outcome = match fill_in_size(context, cluster).await {
        // The edit has made `cluster` outdated.
        Ok(true) => return Ok(Action::requeue(REQUEUE_SOON)),
        Ok(false) => observe_and_act(context, cluster, rival).await,
        Err(error) => Err(error),
    };
    if let Ok(reconciled) = &mut outcome
        && without_upgrade.is_some()
    {
        reconciled.errors.push(undecided::upgrade_waits());
    }
    metrics::reconciled(ended(&outcome), began.elapsed());

    match outcome {
        Ok(reconciled) => {
            report::reconciled(context, cluster, &reconciled).await.map_err(ReconcileError::Status)?;
            context.memories.succeeded(cluster);
            Ok(Action::requeue(context.clock.pause(requeue_delay(cluster, &reconciled))))
        }
        // The caches are still filling. That is no problem of the cluster, so its status stays.
        Err(ReconcileError::Observe(ObserveError::Missing(Missing::NotListed(kind)))) => {
            tracing::debug!(kind, "nothing is done until the API server answers");
            Ok(Action::requeue(REQUEUE_SOON))
        }
        Err(error) => {
            // If the status can't be written either, the first error is the one to log.
            report::failed(context, cluster, &count_error(&error)).await.ok();
            Err(error)
        }
    }
}

/// Counts an error in the metrics, and returns it as the status shows it.
fn count_error(error: &ReconcileError) -> ReportedError {
    metrics::failed(reason(error));
    reported_error(reason(error), error.to_string())
}

fn ended(outcome: &Result<Reconciled, ReconcileError>) -> Ended {
    match outcome {
        Err(_) => Ended::Failed,
        Ok(reconciled) if reconciled.execution.refused > 0 || !reconciled.errors.is_empty() => Ended::Failed,
        Ok(reconciled) if reconciled.execution.written > 0 => Ended::Acted,
        Ok(reconciled) if reconciled.plan.waits.is_empty() => Ended::Settled,
        Ok(_) => Ended::Waits,
    }
}

/// What a reconcile has observed, planned and done, for the report.
pub(crate) struct Reconciled {
    pub observation: Observation,
    pub plan: Plan,
    pub execution: Execution,
    /// What could not be written of the objects that need no plan, and other problems to report.
    pub errors: Vec<ReportedError>,
}

/// Whether this operator or another installation reconciles the cluster.
fn verdict(context: &Context, cluster: &DynamoCluster) -> Verdict {
    let installation = context.settings.installation();
    let signed = match cluster.status.as_ref().and_then(|status| status.operator.as_deref()) {
        None => Signed::Not,
        Some(operator) if operator == installation => Signed::Mine,
        Some(operator) => Signed::By(operator),
    };
    if matches!(signed, Signed::By(_)) && old_release::check_status(cluster).is_err() {
        // The other operator may be the one that takes this cluster to 0.5.
        return Verdict::Waits(REQUEUE_SETTLED.as_secs());
    }
    context.memories.rivals(cluster, |rivals| rivals.decide(&installation, signed, context.clock.now_s()))
}

/// Returns whether the resource had to be edited.
async fn fill_in_size(context: &Context, cluster: &DynamoCluster) -> Result<bool, ReconcileError> {
    let (namespace, _) = id_of(cluster);
    context.caches.are_known(&namespace).map_err(ObserveError::Missing)?;
    size::fill_in(context, cluster).await.map_err(ReconcileError::Size)
}

async fn observe_and_act(
    context: &Context,
    cluster: &DynamoCluster,
    rival: Option<String>,
) -> Result<Reconciled, ReconcileError> {
    let id = id_of(cluster);
    context.rings.set_name(&id, recorded_cluster_name(context, cluster));
    let mut observation = observe::observe(context, cluster).await?;

    let applied = apply_unplanned(context, cluster, &observation).await;
    if observation.started_at.elapsed() >= OBSERVATION_AGE_MAX {
        // An admission webhook that does not answer costs seconds for each object, and an old observation must not be
        // acted on.
        observation = observe::observe(context, cluster).await?;
    }

    let mut plan = context.memories.with(cluster, |memory| {
        memory.observe(&observation.observed);
        plan(&observation.wanted, &observation.observed, memory)
    });

    let execution = act::carry_out(context, cluster, &observation, &plan, applied.pods_may_start).await?;
    if suspends_api(&observation.wanted, &observation.observed) {
        observation.nodes(context, cluster).suspend_api().await;
    }

    // The status also shows which writes were refused, and which edits with kubectl were undone.
    let now_s = context.clock.now_s();
    context.memories.with(cluster, |memory| memory.report_refusals(&mut plan, now_s));
    let sets = observation.objects.sets.iter().map(|(name, set)| (name, &**set));
    plan.waits.extend(context.memories.edited(cluster, |edited| edited.update(sets, now_s)));

    let mut errors: Vec<ReportedError> = applied.errors.iter().map(count_error).collect();
    errors.extend(execution.repair_errors.iter().map(ReportedError::from));
    if let Some(rival) = rival {
        errors.push(report::another_operator(&rival));
    }
    if let Some(message) = context.rings.foreign_nodes(&id) {
        errors.push(reported_error("AnotherCluster", message));
    }
    Ok(Reconciled { observation, plan, execution, errors })
}

/// The nodes' name for their cluster, as it was recorded when the cluster was founded.
fn recorded_cluster_name(context: &Context, cluster: &DynamoCluster) -> Option<String> {
    let (namespace, name) = id_of(cluster);
    let founders = context.caches.config_maps.get(&namespace, &names::founders(&name))?;
    founders.annotations().get(observe::ANNOTATION_NAME).cloned()
}

/// The result of [`apply_unplanned`].
struct ApplyOutcome {
    /// Whether everything exists that pods refer to.
    pods_may_start: bool,
    errors: Vec<ReconcileError>,
}

/// Applies the objects that need no decision, once the founders are recorded. A refusal is reported, and does not
/// stop anything else, except that no pods are created which would refer to a missing object.
async fn apply_unplanned(context: &Context, cluster: &DynamoCluster, observation: &Observation) -> ApplyOutcome {
    if cluster.spec.maintenance.plan_only || observation.observed.founders.is_none() {
        return ApplyOutcome { pods_may_start: true, errors: Vec::new() };
    }
    let repaired = context.authority.repair(cluster, &observation.authority).await;

    let inputs = RenderInputs {
        service_monitors: context.service_monitors.load(Ordering::Relaxed),
        traffic_distribution: context.traffic_distribution.load(Ordering::Relaxed),
        ..observation.inputs(cluster)
    };
    let applied = apply::apply_all(&context.client, &context.caches, &inputs).await;
    tracing::trace!(changed = ?applied.changed, "applied");

    let recorded = losses::record_earlier_founding(context, cluster, observation).await;
    let pods_may_start = applied.pods_may_start && repaired.is_ok() && recorded.is_ok();

    // Only applications need these Secrets, so the nodes do not wait for them.
    let now_s = context.clock.now_s();
    let secrets = context.authority.ensure_client_secrets(cluster, inputs.name, &observation.authority, now_s).await;

    let mut errors = Vec::new();
    errors.extend(repaired.err().map(ReconcileError::Authority));
    errors.extend(secrets.err().map(ReconcileError::Authority));
    errors.extend(recorded.err().map(ReconcileError::Founding));
    errors.extend(applied.failed.into_iter().map(ReconcileError::Apply));
    ApplyOutcome { pods_may_start, errors }
}

/// When to reconcile again, unless a watch reports a change before.
fn requeue_delay(cluster: &DynamoCluster, reconciled: &Reconciled) -> Duration {
    let Reconciled { observation, plan, execution, errors } = reconciled;
    if execution.dropped.is_some() {
        return REQUEUE_SOON;
    }
    if observation.observed.slot.current.is_some() || execution.written > 0 {
        return REQUEUE_IN_SLOT;
    }
    if plan.hibernation() == Some(&Why::Hibernated) {
        return REQUEUE_SETTLED;
    }
    // Nodes do not report by themselves that they serve or are complete, and the Job of a restore is not watched.
    if execution.certificates_pending
        || !is_healthy(&observation.observed, plan)
        || observation.restore == Record::Pending
    {
        return REQUEUE_POLLING;
    }
    // A region's replicator that has stopped reporting changes no object.
    if cluster.spec.region.is_some() || !plan.waits.is_empty() || !errors.is_empty() {
        return REQUEUE_WAITING;
    }
    REQUEUE_SETTLED
}

/// Whether all nodes serve, the ring is settled, and every replica is complete.
pub(crate) fn is_healthy(observed: &Observed, plan: &Plan) -> bool {
    let ClusterConditions { available, ring_settled, data_safe, progressing: _, degraded: _ } =
        conditions(observed, plan);
    available.holds && ring_settled.holds && data_safe.holds
}

/// The reason under which the status and the metrics show an error.
fn reason(error: &ReconcileError) -> &'static str {
    match error {
        ReconcileError::Observe(ObserveError::Missing(Missing::Forbidden(_))) => "Forbidden",
        ReconcileError::Observe(ObserveError::Missing(_)) => "NotHeardYet",
        ReconcileError::Observe(ObserveError::Record { .. }) => "RecordUnreadable",
        ReconcileError::Observe(ObserveError::ForeignNode(_)) => "StrangerInRing",
        ReconcileError::Observe(ObserveError::Size(_)) => "SizeUnreadable",
        ReconcileError::Observe(ObserveError::Clash(_)) => "NameIsTaken",
        ReconcileError::Observe(ObserveError::TooOld(_)) => old_release::REASON,
        ReconcileError::Act(error) => error.reason(),
        ReconcileError::Apply(error) => error.reason(),
        ReconcileError::Authority(error) | ReconcileError::Observe(ObserveError::Authority(error)) => match error {
            AuthorityError::Api { source, .. } if missing_permission(source).is_some() => "Forbidden",
            AuthorityError::NotOurs { .. } => "NotOurs",
            _ => "Certificates",
        },
        ReconcileError::Size(error) if missing_permission(error).is_some() => "Forbidden",
        ReconcileError::Size(_) => "NotApplied",
        ReconcileError::Founding(_) => "FoundingNotRecorded",
        ReconcileError::Status(_) => "StatusNotWritten",
    }
}

#[cfg(test)]
mod tests {
    use dynamo_operator_planner::{NodeView, PodId, PodView, RingView};

    use super::*;

    #[test]
    fn each_failure_doubles_the_pause_until_it_is_a_minute() {
        let pauses: Vec<u64> = [1, 2, 3, 6, 7, 100].map(|failures| back_off(failures).as_secs()).into();
        assert_eq!(pauses, [1, 2, 4, 32, 60, 60]);
    }

    #[test]
    fn what_is_not_well_yet_is_looked_at_again_though_nothing_is_to_be_done() {
        let pod: PodId = "shop-a-0".parse().unwrap();
        let node = NodeView { up: true, incarnation: 1, ..NodeView::default() };
        let ring = RingView {
            members: [(pod.clone(), 1)].into(),
            nodes: [(pod.clone(), node)].into(),
            replicas: [[pod.clone()].into()].into(),
            confirmed: true,
            quorum: 1,
            ..RingView::default()
        };
        let uid = String::new();
        let template = String::new();
        let view = PodView { uid, host: None, ready: true, template, deleting: false };
        let mut observed = Observed { ring: Some(ring), pods: [(pod.clone(), view)].into(), ..Observed::default() };
        assert!(is_healthy(&observed, &Plan::default()));
        observed.ring.as_mut().unwrap().nodes.get_mut(&pod).unwrap().up = false;
        assert!(!is_healthy(&observed, &Plan::default()));
        assert!(!is_healthy(&Observed::default(), &Plan::default()), "no node has answered");
    }
}
