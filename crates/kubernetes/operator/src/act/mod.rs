//! Carries out the planner's actions, as writes to Kubernetes and to the nodes.
//!
//! This module makes no decisions. Each write has preconditions that name the object version which the plan saw. If the
//! object has changed, the operator drops the rest of the plan. If a write is refused, the operator reports that and
//! goes on with the others.
//!
//! *Invariants:*
//! - An action of a disruption slot is sent within five seconds of reading the slot from the API server, or not at all.
//! - Nothing is sent that was planned more than five seconds ago.
//! - No write is repeated automatically.
//! - Nothing is written for a resource that is being deleted.
//!
//! `sets`, `claims` and `records` write the kinds of objects, with the requests in `write`. `ownership` undoes edits by
//! others that could cost data, which needs no plan. `refresh_mounts` lets kubelets bring new certificates sooner.

mod claims;
mod failure;
mod ownership;
mod records;
mod refresh_mounts;
mod sets;
mod write;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use dynamo_crd::DynamoCluster;
use dynamo_operator_planner::{Action, Plan, PodId, disruption_slot::VALID_S};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;

use crate::{
    context::Context,
    metrics,
    observe::{self, Observation},
    ring::ChangeError,
};

use failure::Failure;
pub use failure::{ActError, Dropped};
pub use refresh_mounts::ANNOTATION_TRUST;
use write::{Dependents, Writer, once};

/// How long observations may be acted on.
const VALID: Duration = Duration::from_secs(VALID_S);
/// How long a write may take that belongs to no slot.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a plan was carried out.
#[derive(Debug, Default)]
pub struct Execution {
    /// The number of writes.
    pub written: usize,
    /// The actions that were carried out.
    pub actions: Vec<Action>,
    /// Why the rest of the plan was dropped, if it was.
    pub dropped: Option<Dropped>,
    /// How many writes the API server refused. [`dynamo_operator_planner::Memory`] reports those of the plan.
    pub refused: usize,
    /// Why edits by others could not be undone.
    pub repair_errors: Vec<ActError>,
    /// The StatefulSets whose edits could not be undone. Their controller may still be told to delete disks.
    pub unrepaired_sets: BTreeSet<String>,
    /// Whether some nodes have not loaded the present certificates yet.
    pub certificates_pending: bool,
    /// Why the operator could not write to all pods that have old certificates. These pods get the new ones later.
    pub mounts_not_refreshed: Option<ActError>,
}

/// Carries out a plan. If `pods_may_start` is false, objects that pods refer to are missing, and no StatefulSet is
/// written that would create pods from them.
///
/// # Errors
/// The API server was not reached before the first action.
pub async fn carry_out(
    context: &Context,
    cluster: &DynamoCluster,
    observation: &Observation,
    plan: &Plan,
    pods_may_start: bool,
) -> Result<Execution, ActError> {
    let writer = Writer::new(context, cluster, observation);
    let mut execution = writer.restore_ownership().await?;
    if execution.written > 0 {
        // The writes changed the versions that the plan was made on.
        execution.dropped = Some(Dropped::Repaired);
        return Ok(execution);
    }
    if !plan.actions.is_empty() && !writer.is_wanted().await? {
        execution.dropped = Some(Dropped::Deleted);
        return Ok(execution);
    }

    writer.run_actions(&plan.actions, pods_may_start, &mut execution).await;

    let behind = writer.pods_with_old_certificates();
    execution.certificates_pending = !behind.is_empty();
    match writer.refresh_mounts(&behind).await {
        Ok(written) => execution.written += written,
        Err(error) => execution.mounts_not_refreshed = Some(error),
    }
    Ok(execution)
}

/// Whether an action removes pods of one of these StatefulSets, whose controller might then delete their disks.
fn removes_pods_of(action: &Action, sets: &BTreeSet<String>) -> bool {
    match action {
        Action::ShrinkSet { set, .. } | Action::StopSet { set, .. } | Action::DeleteSet { set, .. } => {
            sets.contains(set)
        }
        _ => false,
    }
}

/// Why an action must not be tried, if so.
fn reason_to_drop(observation: &Observation, action: &Action, pods_may_start: bool) -> Option<Dropped> {
    if observation.started_at.elapsed() >= VALID {
        return Some(Dropped::Late);
    }
    // A StatefulSet that is recreated is deleted first, and its pods have no controller until the next one exists.
    let needs_objects =
        matches!(action, Action::CreateSet { .. } | Action::SetTemplate { .. } | Action::DeleteSet { .. });
    if needs_objects && !pods_may_start {
        return Some(Dropped::NotRendered);
    }
    None
}

impl Writer<'_> {
    /// Sends the actions in order, until one shows that the plan is out of date.
    async fn run_actions(&self, actions: &[Action], pods_may_start: bool, execution: &mut Execution) {
        // The actions that were refused or left out. Later ones that need them are left out, too.
        let mut skipped: Vec<&Action> = Vec::new();
        for action in actions {
            if removes_pods_of(action, &execution.unrepaired_sets)
                || skipped.iter().any(|earlier| action.needs(earlier))
                || self.is_backing_off(action)
            {
                skipped.push(action);
                continue;
            }

            let outcome = match reason_to_drop(self.observation, action, pods_may_start) {
                Some(dropped) => Err(Failure::Dropped(dropped)),
                None => self.act(action).await,
            };
            match outcome {
                Ok(()) => {
                    self.note_accepted(action);
                    // That action only reads.
                    if !matches!(action, Action::CheckSets(_)) {
                        tracing::info!(namespace = self.namespace(), cluster = self.resource_name(), ?action, "done");
                        execution.written += 1;
                        execution.actions.push(action.clone());
                    }
                }
                Err(Failure::Dropped(dropped)) => {
                    tracing::info!(
                        namespace = self.namespace(),
                        cluster = self.resource_name(),
                        ?action,
                        %dropped,
                        "not done"
                    );
                    if dropped != Dropped::NotRendered {
                        execution.dropped = Some(dropped);
                        return;
                    }
                    skipped.push(action);
                }
                Err(Failure::Error(error)) => {
                    self.note_refused(action, &error);
                    if error.is_unreached() {
                        execution.dropped = Some(Dropped::Late);
                        return;
                    }
                    if !matches!(error, ActError::Ring(_)) {
                        execution.refused += 1;
                    }
                    skipped.push(action);
                }
            }
        }
    }

    /// Asks the API server whether the resource exists and is not being deleted. The garbage collector deletes
    /// objects whose owner is gone, but objects that are created while the owner is being deleted may stay behind.
    async fn is_wanted(&self) -> Result<bool, ActError> {
        let request = async {
            let wanted = self.context.is_wanted(self.cluster).await;
            wanted.map_err(|error| self.failed("get", "dynamoclusters", &self.resource_name(), error))
        };
        match once(TIMEOUT, request).await {
            Ok(wanted) => Ok(wanted),
            Err(Failure::Dropped(_)) => Ok(false),
            Err(Failure::Error(error)) => Err(error),
        }
    }

    /// Whether an action was refused a moment ago, and is not to be repeated yet.
    fn is_backing_off(&self, action: &Action) -> bool {
        let now_s = self.context.clock.now_s();
        self.context.memories.with(self.cluster, |memory| memory.is_backing_off(action, now_s))
    }

    fn note_accepted(&self, action: &Action) {
        self.context.memories.with(self.cluster, |memory| memory.accept(action));
    }

    fn note_refused(&self, action: &Action, error: &ActError) {
        tracing::warn!(namespace = self.namespace(), cluster = self.resource_name(), ?action, %error, "refused");
        metrics::failed(error.reason());
        let slot = self.observation.observed.slot.current.as_ref();
        let now_s = self.context.clock.now_s();
        let advice = match action {
            Action::GrowClaim { .. } if !error.is_unreached() => {
                "; raise what limits it, or set spec.storage.size back"
            }
            _ => "",
        };
        let message = format!("{error}{advice}");
        self.context
            .memories
            .with(self.cluster, |memory| memory.refuse(action, slot, (error.reason(), message), now_s));
    }

    /// Sends one action, within the time in which it is valid.
    async fn act(&self, action: &Action) -> Result<(), Failure> {
        let timeout = match action.under() {
            None => TIMEOUT,
            Some(slot) => {
                // The time counts from before the read, because the slot may be released right after it.
                let read_at = Instant::now();
                once(VALID, self.check_slot(slot)).await?;
                VALID.saturating_sub(read_at.elapsed())
            }
        };
        if timeout.is_zero() {
            return Err(Dropped::Late.into());
        }
        once(timeout, self.write(action)).await
    }

    /// Checks with the API server, not the cache, that the slot is still under way.
    async fn check_slot(&self, id: u64) -> Result<(), Failure> {
        let name = observe::slot_name(&self.resource_name());
        let object = self.api::<ConfigMap>().get_opt(&name).await;
        let object = object.map_err(|error| self.failed("get", "configmaps", &name, error))?;
        let record = observe::slot(object.as_ref()).map_err(|error| ActError::Record(error.to_string()))?;
        let is_current = record.current.is_some_and(|slot| slot.id == id);
        if is_current { Ok(()) } else { Err(Dropped::SlotIsOver.into()) }
    }

    async fn write(&self, action: &Action) -> Result<(), Failure> {
        match action {
            Action::RecordZones(_) => self.record_zones().await,
            Action::CreateFounders(founders) => self.create_founders(founders).await,
            Action::CreateSet { set, zone, pods, storage_bytes, .. } => {
                self.create_set(set, zone, pods, *storage_bytes).await
            }
            Action::RaiseSet { set, to, partition, version } => self.scale(set, to, *partition, version).await,
            Action::ShrinkSet { set, to, version, .. } => {
                self.scale(set, to, self.observation.observed.sets[set].partition, version).await
            }
            Action::StopSet { set, version, .. } => {
                let view = &self.observation.observed.sets[set];
                self.scale(set, &(view.start..view.start), view.partition, version).await
            }
            Action::DeleteSet { set, uid, version, orphan } => self.delete_set(set, uid, version, *orphan).await,
            Action::SetTemplate { set, version, .. } => self.set_template(set, version).await,
            Action::LowerPartition { set, to, version, .. } => self.partition(set, *to, version).await,
            Action::ParkPartition { set, version } => {
                self.partition(set, dynamo_operator_planner::PARKED, version).await
            }
            Action::CheckSets(generations) => self.check_sets(generations).await,
            Action::DeletePod { pod, uid, .. } => self.delete_pod(pod, uid).await,
            Action::MarkClaim { pod, version, mark, .. } => self.mark_claim(pod, version, *mark).await,
            Action::DeleteClaim { pod, uid, version, .. } => self.delete_claim(pod, uid, version).await,
            Action::CreateClaim { pod, zone, size_bytes, .. } => self.create_claim(pod, zone, *size_bytes).await,
            Action::GrowClaim { pod, version, to_bytes } => self.grow_claim(pod, version, *to_bytes).await,
            Action::Retire(incarnations) => self.retire(incarnations).await,
            Action::TakeSlot { version, slot } => self.write_slot(version.as_deref(), slot.id, Some(slot)).await,
            Action::ReleaseSlot { version, id } => self.write_slot(Some(version), *id, None).await,
            Action::SetBudget(allowed) => self.set_budget(*allowed).await,
            Action::ChangeRing { .. } | Action::CancelChange { .. } => self.change_ring(action).await,
            Action::Certificates(step) => self.certificates(step).await,
        }
    }

    /// Deletes a pod only if it is as it was observed. A broken pod that has become ready since is not restarted.
    async fn delete_pod(&self, pod: &PodId, uid: &str) -> Result<(), Failure> {
        let object = self.observation.objects.pods.get(pod).filter(|object| object.uid().as_deref() == Some(uid));
        let Some(version) = object.and_then(|object| object.resource_version()) else {
            return Err(Dropped::Stale(format!("pod {pod} was replaced")).into());
        };
        self.delete::<Pod>("pods", &pod.to_string(), uid, &version, Dependents::Delete).await
    }

    async fn change_ring(&self, action: &Action) -> Result<(), Failure> {
        // There is a ring, or no change would have been planned.
        let Some(response) = &self.observation.ring else {
            return Err(Dropped::Stale("no node answers".to_owned()).into());
        };
        let nodes = self.observation.nodes(self.context, self.cluster);
        let outcome = match action {
            Action::ChangeRing { version, edits, fewer_zones, .. } => {
                nodes.change(&response.responder, *version, edits, *fewer_zones).await
            }
            Action::CancelChange { id } => nodes.cancel(&response.responder, *id).await,
            _ => Ok(()),
        };
        outcome.map_err(|error| match error {
            ChangeError::Refused(why) => ActError::Ring(why).into(),
            ChangeError::Lost(why) => Dropped::Stale(why).into(),
        })
    }
}
