//! The control loop. It observes each cluster that has changed, plans, acts, and reports in the status. The code calls
//! one such reconciliation a *look*. Two reconciles of the same cluster never overlap.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use dynamo_crd::{DynamoCluster, names};
use dynamo_operator_planner::{Observed, Plan, Why, conditions, plan, suspends_api};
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
    act::{self, ActError, Done, right_that_lacks},
    apply::{self, ApplyError},
    authority::AuthorityError,
    backups::{self, restore::Record},
    caches::{Missing, Queue, Watches},
    context::{Context, id_of},
    declared, losses,
    metrics::{self, Ended},
    observe::{self, ObserveError, Seen},
    old_release,
    render::RenderInputs,
    report,
    rivals::{Rivals, Signed, Verdict},
    size,
    status::ReportedError,
    undecided,
};

/// How long a reconcile waits after the event that causes it, so that a burst of events leads to one reconcile. Later
/// events do not extend this time. Otherwise a large cluster whose pods change all the time would never be looked at.
const GATHER: Duration = Duration::from_millis(300);
/// How many clusters are looked at at once.
const AT_ONCE: u16 = 32;
/// If an observation is older than this, the operator observes again before it decides.
const FRESH: Duration = Duration::from_secs(2);
/// How long to wait for the next reconcile, depending on what is under way.
const AGAIN: Duration = Duration::from_secs(1);
const IN_SLOT: Duration = Duration::from_secs(2);
const WAITING: Duration = Duration::from_secs(10);
const SETTLED: Duration = Duration::from_secs(60);
/// How often to check which optional kinds the API server knows.
const KINDS: Duration = Duration::from_secs(600);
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
    #[error("spec.replicas is not set and could not be filled in, so nothing was done: {}", act::said(.0))]
    Size(kube::Error),
    /// The status could not be written.
    #[error("the status was not written: {0}")]
    Status(kube::Error),
}

/// Reconciles all clusters until it is dropped.
pub async fn run(context: Arc<Context>, mut watches: Watches) {
    // Otherwise each start would take a field from the Services, and give it back.
    timeout(WAITING, context.discover_kinds()).await.ok();
    let queues = watches.queues().into_iter().map(|queue| reconcile_all(&context, queue).boxed());
    let mut outcomes = stream::select_all(queues);
    let kinds = async {
        loop {
            sleep(KINDS).await;
            context.discover_kinds().await;
        }
    };
    tokio::select! {
        () = kinds => {}
        () = backups::run(&context).boxed() => {}
        () = declared::run(&context).boxed() => {}
        () = context.gauges.forget_deleted(&context.caches) => {}
        () = context.serving.clone().run() => {}
        () = async { while outcomes.next().await.is_some() {} } => {}
    }
    drop(watches);
}

fn reconcile_all(context: &Arc<Context>, queue: Queue) -> impl stream::Stream<Item = ()> + Send + 'static {
    let Queue { store, wakes } = queue;
    let wakes = stream::unfold(wakes, async |mut wakes| {
        let cluster: ObjectRef<DynamoCluster> = wakes.recv().await?;
        Some((Ok::<_, std::convert::Infallible>(cluster), wakes))
    });
    let config = controller::Config::default().concurrency(AT_ONCE);
    let outcomes = applier(
        spawned,
        |cluster, error, context| failed(&cluster, error, &context),
        Arc::clone(context),
        store,
        wakes,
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

fn spawned(cluster: Arc<DynamoCluster>, context: Arc<Context>) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    async move {
        sleep(GATHER).await;
        let (namespace, name) = id_of(&cluster);
        match context.caches.clusters.get(&namespace, &name) {
            Some(cluster) => reconcile(&context, &cluster).await,
            None => Ok(Action::await_change()),
        }
    }
    .boxed()
}

fn failed(cluster: &DynamoCluster, error: &ReconcileError, context: &Context) -> Action {
    let failures = context.memories.failed(cluster);
    let (namespace, name) = id_of(cluster);
    let pause = context.clock.pause(back_off(failures));
    tracing::warn!(namespace, cluster = name, %error, failures, ?pause, "the cluster was not reconciled: trying again");
    Action::requeue(pause)
}

fn back_off(failures: u32) -> Duration {
    (AGAIN * 2u32.saturating_pow(failures.saturating_sub(1).min(10))).min(BACK_OFF_MAX)
}

/// Looks at a cluster once, and does what can be done now.
///
/// # Errors
/// A reconcile failed, and looking again at once would not help. The status says why.
pub async fn reconcile(context: &Context, cluster: &DynamoCluster) -> Result<Action, ReconcileError> {
    if cluster.meta().deletion_timestamp.is_some() {
        // Its objects are deleted through their owner references.
        context.forget(&id_of(cluster));
        return Ok(Action::await_change());
    }
    let rival = match stands(context, cluster) {
        Verdict::Reconciles(rival) => rival,
        Verdict::Waits(for_s) => return Ok(Action::requeue(context.clock.pause(Duration::from_secs(for_s)))),
        Verdict::Claims(for_s) => {
            if let Err(error) = report::claims(context, cluster).await {
                // The other installation's signature is still there, and does not tell whether that operator is gone.
                context.memories.rivals(cluster, |rivals| *rivals = Rivals::default());
                return Err(ReconcileError::Status(error));
            }
            return Ok(Action::requeue(context.clock.pause(Duration::from_secs(for_s))));
        }
        Verdict::StepsBack(other) => {
            report::steps_back(context, cluster, &other).await;
            return Ok(Action::requeue(AGAIN));
        }
    };
    let began = Instant::now();
    let without_upgrade = undecided::without_upgrade(context, cluster);
    let cluster = without_upgrade.as_ref().unwrap_or(cluster);
    let mut outcome = match fill_in_size(context, cluster).await {
        Ok(true) => return Ok(Action::requeue(AGAIN)),
        Ok(false) => observe_and_act(context, cluster, rival).await,
        Err(error) => Err(error),
    };
    if let Ok(looked) = &mut outcome
        && without_upgrade.is_some()
    {
        looked.errors.push(undecided::upgrade_waits());
    }
    metrics::reconciled(ended(&outcome), began.elapsed());
    if let Err(ReconcileError::Observe(ObserveError::Missing(Missing::Unheard(kind)))) = &outcome {
        tracing::debug!(kind, "nothing is done until the API server answers");
        return Ok(Action::requeue(AGAIN));
    }
    let told = match &outcome {
        Ok(looked) => {
            let Reconciled { seen, plan, done, errors } = looked;
            report::looked(context, cluster, (seen, plan), done, errors).await
        }
        Err(error) => {
            metrics::failed(reason(error));
            let problem = ReportedError { reason: reason(error).to_owned(), message: error.to_string() };
            report::failed(context, cluster, &problem).await
        }
    };
    let looked = outcome?;
    told.map_err(ReconcileError::Status)?;
    context.memories.succeeded(cluster);
    Ok(Action::requeue(context.clock.pause(next_reconcile(cluster, &looked))))
}

fn ended(outcome: &Result<Reconciled, ReconcileError>) -> Ended {
    match outcome {
        Err(_) => Ended::Failed,
        Ok(looked) if looked.done.refused > 0 || !looked.errors.is_empty() => Ended::Failed,
        Ok(looked) if looked.done.written > 0 => Ended::Acted,
        Ok(looked) if looked.plan.waits.is_empty() => Ended::Settled,
        Ok(_) => Ended::Waits,
    }
}

struct Reconciled {
    seen: Seen,
    plan: Plan,
    done: Done,
    /// What could not be written of the objects that need no plan, and other problems to report.
    errors: Vec<ReportedError>,
}

/// Whether this operator or another installation reconciles the cluster.
fn stands(context: &Context, cluster: &DynamoCluster) -> Verdict {
    let me = context.settings.installation();
    let signed = match cluster.status.as_ref().and_then(|status| status.operator.as_deref()) {
        None => Signed::Not,
        Some(operator) if operator == me => Signed::Mine,
        Some(operator) => Signed::By(operator),
    };
    if matches!(signed, Signed::By(_)) && old_release::check_status(cluster).is_err() {
        // The other operator may be the one that takes this cluster to 0.5.
        return Verdict::Waits(SETTLED.as_secs());
    }
    context.memories.rivals(cluster, |rivals| rivals.reconcile_once(&me, signed, context.clock.now_s()))
}

/// Returns whether the resource had to be edited.
async fn fill_in_size(context: &Context, cluster: &DynamoCluster) -> Result<bool, ReconcileError> {
    context.caches.are_known(&id_of(cluster).0).map_err(ObserveError::Missing)?;
    size::fill_in(context, cluster).await.map_err(ReconcileError::Size)
}

async fn observe_and_act(
    context: &Context,
    cluster: &DynamoCluster,
    rival: Option<String>,
) -> Result<Reconciled, ReconcileError> {
    let id = id_of(cluster);
    context.rings.set_name(&id, founded_as(context, cluster));
    let mut seen = observe::observe(context, cluster).await?;
    let (pods_may_come, errors) = beside(context, cluster, &seen).await;
    if seen.taken.elapsed() >= FRESH {
        // An admission webhook that does not answer costs seconds for each object, and an old observation must not be
        // acted on.
        seen = observe::observe(context, cluster).await?;
    }
    let mut plan = context.memories.with(cluster, |memory| {
        memory.observe(&seen.observed);
        plan(&seen.wanted, &seen.observed, memory)
    });
    let done = act::carry_out(context, cluster, &seen, &plan, pods_may_come).await?;
    if suspends_api(&seen.wanted, &seen.observed) {
        context.rings.nodes(id.clone(), seen.targets.clone(), seen.security.clone()).suspend_api().await;
    }
    let now_s = context.clock.now_s();
    context.memories.with(cluster, |memory| memory.tell_refusals(&mut plan, now_s));
    let sets = seen.objects.sets.iter().map(|(name, set)| (name, &**set));
    plan.waits.extend(context.memories.edited(cluster, |edited| edited.reconcile(sets, now_s)));
    let problems = errors.iter().map(|error| {
        metrics::failed(reason(error));
        ReportedError { reason: reason(error).to_owned(), message: error.to_string() }
    });
    let errors = problems.chain(done.not_mended.iter().map(ReportedError::from));
    let problems = errors.chain(rival.as_deref().map(report::another_operator));
    let foreign_nodes = context.rings.foreign_nodes(&id);
    let strangers = foreign_nodes.map(|message| ReportedError { reason: "AnotherCluster".to_owned(), message });
    let errors = problems.chain(strangers).collect();
    Ok(Reconciled { seen, plan, done, errors })
}

/// The nodes' name for their cluster, as it was recorded when the cluster was founded.
fn founded_as(context: &Context, cluster: &DynamoCluster) -> Option<String> {
    let (namespace, name) = id_of(cluster);
    let founders = context.caches.config_maps.get(&namespace, &names::founders(&name))?;
    founders.annotations().get(observe::ANNOTATION_NAME).cloned()
}

/// Applies the objects that need no decision, once the founders are recorded. A refusal is reported, and does not
/// stop anything else, except that no pods are created which would refer to a missing object.
async fn beside(context: &Context, cluster: &DynamoCluster, seen: &Seen) -> (bool, Vec<ReconcileError>) {
    if cluster.spec.maintenance.plan_only || seen.observed.founders.is_none() {
        return (true, Vec::new());
    }
    let mended = context.authority.mend(cluster, &seen.authority).await;
    let inputs = RenderInputs {
        service_monitors: context.service_monitors.load(Ordering::Relaxed),
        traffic_distribution: context.traffic_distribution.load(Ordering::Relaxed),
        ..seen.inputs(cluster)
    };
    let applied = apply::beside(&context.client, &context.caches, &inputs).await;
    tracing::trace!(changed = ?applied.changed, "applied");
    let adopted = losses::record_earlier_founding(context, cluster, seen).await.map_err(ReconcileError::Founding);
    let pods_may_come = applied.pods_may_come && mended.is_ok() && adopted.is_ok();
    // The Secrets that applications connect with.
    let now_s = context.clock.now_s();
    let connected = context.authority.connect((cluster, inputs.name), &seen.authority, now_s).await;
    let errors =
        [mended.err(), connected.err()].into_iter().flatten().map(ReconcileError::Authority).chain(adopted.err());
    (pods_may_come, errors.chain(applied.failed.into_iter().map(ReconcileError::Apply)).collect())
}

fn next_reconcile(cluster: &DynamoCluster, looked: &Reconciled) -> Duration {
    let Reconciled { seen, plan, done, errors } = looked;
    if done.dropped.is_some() {
        return AGAIN;
    }
    // A watch reports what was written.
    let waits = plan.waits.iter().any(|why| !why.is_notice());
    match () {
        () if seen.observed.slot.current.is_some() || done.written > 0 => IN_SLOT,
        () if plan.hibernation() == Some(&Why::Hibernated) => SETTLED,
        // Nodes do not report by themselves that they serve or are complete.
        () if done.certificates_load || !is_well(&seen.observed, plan) => WAITING / 2,
        // The Job of a restore is not watched.
        () if seen.restore == Record::Pending => WAITING / 2,
        // A replicator that has stopped reporting changes no object.
        () if cluster.spec.region.is_some() => WAITING,
        () if waits || !plan.waits.is_empty() || !errors.is_empty() => WAITING,
        () => SETTLED,
    }
}

/// Whether all nodes serve, the ring is settled, and every replica is complete.
pub(crate) fn is_well(observed: &Observed, plan: &Plan) -> bool {
    let good = |kind| ["Available", "RingSettled", "DataSafe"].contains(&kind);
    conditions(observed, plan).iter().all(|condition| condition.holds || !good(condition.kind))
}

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
            AuthorityError::Api { source, .. } if right_that_lacks(source).is_some() => "Forbidden",
            AuthorityError::NotOurs { .. } => "NotOurs",
            _ => "Certificates",
        },
        ReconcileError::Size(error) if right_that_lacks(error).is_some() => "Forbidden",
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
        assert!(is_well(&observed, &Plan::default()));
        observed.ring.as_mut().unwrap().nodes.get_mut(&pod).unwrap().up = false;
        assert!(!is_well(&observed, &Plan::default()));
        assert!(!is_well(&Observed::default(), &Plan::default()), "no node has answered");
    }
}
