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
//! `sets`, `claims` and `records` write the kinds of objects. `ownership` undoes edits by others that could cost data,
//! which needs no plan. `refresh_mounts` lets kubelets bring new certificates sooner.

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
    observe::{self, Seen},
    ring::ChangeError,
};

use failure::Failure;
pub use failure::{ActError, Dropped, is_replaced, right_that_lacks, said};
pub use refresh_mounts::ANNOTATION_TRUST;
use write::{Writer, once};

/// How long observations may be acted on.
const VALID: Duration = Duration::from_secs(VALID_S);
/// How long a write may take that belongs to no slot.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a plan was carried out.
#[derive(Debug, Default)]
pub struct Done {
    /// The number of writes.
    pub written: usize,
    /// The actions that were carried out.
    pub actions: Vec<Action>,
    /// Why the rest of the plan was dropped, if it was.
    pub dropped: Option<Dropped>,
    /// How many writes the API server refused. [`dynamo_operator_planner::Memory`] reports those of the plan.
    pub refused: usize,
    /// Why edits by others could not be undone.
    pub not_mended: Vec<ActError>,
    /// The StatefulSets among these. Their controller may still be told to delete disks.
    pub off: BTreeSet<String>,
    /// Whether some nodes have not loaded the present certificates yet.
    pub certificates_load: bool,
    /// Why the operator could not write to all pods that have old certificates. These pods get the new ones later.
    pub mounts_not_refreshed: Option<ActError>,
}

/// Carries out a plan. If `rendered` is false, objects that pods refer to are missing, and no StatefulSet is written
/// that would create pods from them.
///
/// # Errors
/// The API server was not reached before the first action.
pub async fn carry_out(
    context: &Context,
    cluster: &DynamoCluster,
    seen: &Seen,
    plan: &Plan,
    rendered: bool,
) -> Result<Done, ActError> {
    let writer = Writer::new(context, cluster, seen);
    let mut done = writer.restore_ownership().await?;
    if done.written > 0 {
        // The writes changed the versions that the plan was made on.
        done.dropped = Some(Dropped::Mended);
        return Ok(done);
    }
    if !plan.actions.is_empty() && !writer.is_wanted().await? {
        done.dropped = Some(Dropped::Deleted);
        return Ok(done);
    }
    let mut refused: Vec<&Action> = Vec::new();
    for action in &plan.actions {
        let is_off = match action {
            Action::ShrinkSet { set, .. } | Action::StopSet { set, .. } | Action::DeleteSet { set, .. } => {
                done.off.contains(set)
            }
            _ => false,
        };
        if is_off || refused.iter().any(|earlier| action.needs(earlier)) || writer.rests(action) {
            refused.push(action);
            continue;
        }
        let outcome = match before(seen, action, rendered) {
            Some(dropped) => Err(Failure::Dropped(dropped)),
            None => writer.act(action).await,
        };
        match outcome {
            Ok(()) => {
                writer.accepted(action);
                if !matches!(action, Action::CheckSets(_)) {
                    tracing::info!(namespace = writer.namespace(), cluster = writer.cluster_name(), ?action, "done");
                    done.written += 1;
                    done.actions.push(action.clone());
                }
            }
            Err(Failure::Dropped(dropped)) => {
                tracing::info!(
                    namespace = writer.namespace(),
                    cluster = writer.cluster_name(),
                    ?action,
                    %dropped,
                    "not done"
                );
                if dropped == Dropped::NotRendered {
                    refused.push(action);
                    continue;
                }
                done.dropped = Some(dropped);
                break;
            }
            Err(Failure::Error(error)) => {
                writer.refused(action, &error);
                if error.is_unreached() {
                    done.dropped = Some(Dropped::Late);
                    break;
                }
                done.refused += usize::from(!matches!(error, ActError::Ring(_)));
                refused.push(action);
            }
        }
    }
    let behind = writer.behind();
    done.certificates_load = !behind.is_empty();
    match writer.refresh_mounts(&behind).await {
        Ok(written) => done.written += written,
        Err(error) => done.mounts_not_refreshed = Some(error),
    }
    Ok(done)
}

/// Why an action must not be tried, if so.
fn before(seen: &Seen, action: &Action, rendered: bool) -> Option<Dropped> {
    if seen.taken.elapsed() >= VALID {
        return Some(Dropped::Late);
    }
    // A StatefulSet that is recreated is deleted first, and its pods have no controller until the next one exists.
    let refers = matches!(action, Action::CreateSet { .. } | Action::SetTemplate { .. } | Action::DeleteSet { .. });
    (refers && !rendered).then_some(Dropped::NotRendered)
}

impl Writer<'_> {
    /// Asks the API server whether the resource exists and is not being deleted. The garbage collector deletes
    /// objects whose owner is gone, but objects that are created while the owner is being deleted may stay behind.
    async fn is_wanted(&self) -> Result<bool, ActError> {
        let asked = async {
            let wanted = self.context.is_wanted(self.cluster).await;
            wanted.map_err(|error| self.failed("get", "dynamoclusters", &self.cluster_name(), error))
        };
        match once(TIMEOUT, asked).await {
            Ok(wanted) => Ok(wanted),
            Err(Failure::Dropped(_)) => Ok(false),
            Err(Failure::Error(error)) => Err(error),
        }
    }

    /// Whether an action was refused a moment ago.
    fn rests(&self, action: &Action) -> bool {
        let now_s = self.context.clock.now_s();
        self.context.memories.with(self.cluster, |memory| memory.rests(action, now_s))
    }

    fn accepted(&self, action: &Action) {
        self.context.memories.with(self.cluster, |memory| memory.accept(action));
    }

    fn refused(&self, action: &Action, error: &ActError) {
        tracing::warn!(namespace = self.namespace(), cluster = self.cluster_name(), ?action, %error, "refused");
        metrics::failed(error.reason());
        let slot = self.seen.observed.slot.current.as_ref();
        let now_s = self.context.clock.now_s();
        let advice = match action {
            Action::GrowClaim { .. } if !error.is_unreached() => {
                "; raise what limits it, or set spec.storage.size back"
            }
            _ => "",
        };
        let why = (error.reason(), format!("{error}{advice}"));
        self.context.memories.with(self.cluster, |memory| memory.refuse(action, slot, why, now_s));
    }

    async fn act(&self, action: &Action) -> Result<(), Failure> {
        let timeout = match action.under() {
            None => TIMEOUT,
            Some(slot) => {
                let read = Instant::now();
                once(VALID, self.stands(slot)).await?;
                VALID.saturating_sub(read.elapsed())
            }
        };
        if timeout.is_zero() {
            return Err(Dropped::Late.into());
        }
        once(timeout, self.write(action)).await
    }

    /// Checks with the API server, not the cache, that the slot is still under way.
    async fn stands(&self, id: u64) -> Result<(), Failure> {
        let name = observe::slot_name(&self.cluster_name());
        let object = self.api::<ConfigMap>().get_opt(&name).await;
        let object = object.map_err(|error| self.failed("get", "configmaps", &name, error))?;
        let record = observe::slot(object.as_ref()).map_err(|error| ActError::Record(error.to_string()))?;
        let stands = record.current.is_some_and(|slot| slot.id == id);
        if stands { Ok(()) } else { Err(Dropped::SlotIsOver.into()) }
    }

    async fn write(&self, action: &Action) -> Result<(), Failure> {
        match action {
            Action::RecordZones(_) => self.record_zones().await,
            Action::CreateFounders(founders) => self.create_founders(founders).await,
            Action::CreateSet { set, zone, replicas, storage_bytes, .. } => {
                self.create_set(set, zone, *replicas, *storage_bytes).await
            }
            Action::RaiseSet { set, to, version } | Action::ShrinkSet { set, to, version, .. } => {
                self.scale(set, *to, version).await
            }
            Action::StopSet { set, version, .. } => self.scale(set, 0, version).await,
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
        let seen = self.seen.objects.pods.get(pod).filter(|seen| seen.uid().as_deref() == Some(uid));
        let Some(version) = seen.and_then(|seen| seen.resource_version()) else {
            return Err(Dropped::Stale(format!("pod {pod} was replaced")).into());
        };
        self.delete::<Pod>("pods", &pod.to_string(), (uid, &version), false).await
    }

    async fn change_ring(&self, action: &Action) -> Result<(), Failure> {
        // There is a ring, or no change would have been planned.
        let Some(heard) = &self.seen.ring else { return Err(Dropped::Stale("no node answers".to_owned()).into()) };
        let nodes = self.context.rings.nodes(self.id(), self.seen.targets.clone(), self.seen.security.clone());
        let outcome = match action {
            Action::ChangeRing { version, edits, fewer_zones, .. } => {
                nodes.change(&heard.asked, *version, edits, *fewer_zones).await
            }
            Action::CancelChange { id } => nodes.cancel(&heard.asked, *id).await,
            _ => Ok(()),
        };
        outcome.map_err(|error| match error {
            ChangeError::Refused(why) => ActError::Ring(why).into(),
            ChangeError::Lost(why) => Dropped::Stale(why).into(),
        })
    }
}
