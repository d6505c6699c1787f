//! Handles writes that the API server or the nodes refuse for a lasting reason: an exhausted quota, an admission
//! webhook, or a missing right.
//!
//! The operator reports each refusal and goes on with everything that does not need the refused write:
//! - [`Action::needs`] says which later actions of a plan are dropped together with a refused one.
//! - A refused action is retried with a growing backoff, up to [`BACK_OFF_MAX_S`]. An action that protects pods (the
//!   disruption budget, or a StatefulSet's `partition` that holds back a rollout) is retried every [`BACK_OFF_S`].
//! - A disruption slot ends when its work is refused. That work gets no new slot during the backoff, so that less
//!   urgent work can run.
//! - A write without a response counts as refused until the operator observes its effect.
//!
//! Like the rest of [`Memory`] this is lost with the process. The next operator sends the write, and is refused, once
//! more.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::{Action, Plan},
    disruption_slot::{DisruptionSlot, Kind, Work},
    memory::Memory,
    names::PodId,
    observed::Observed,
    why::Why,
};

/// How long a write that was refused for the first time is not sent again.
const BACK_OFF_S: u64 = 5;
/// The longest time for which it is not sent again.
const BACK_OFF_MAX_S: u64 = 60;
/// How long the refusal of a slot's action is reported: by then the work has had another slot.
const REPORTED_S: u64 = 180;

/// What was refused, by the action in words. The words name the object and what it was to become, but no version of
/// it: the same write is the same action also after another writer has written to the object.
pub type Refused = BTreeMap<String, Refusal>;

/// A write that was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    action: Action,
    /// Why it was refused, in one CamelCase word.
    reason: String,
    /// Why, as a sentence that says what to do.
    message: String,
    /// What it was for, if it belongs to a slot.
    work: Option<BlockedWork>,
    /// When it was last refused.
    last_s: u64,
    /// How often in a row.
    times: u32,
}

/// The part of a slot's work that can't go on without a refused action.
#[derive(Debug, Clone, PartialEq, Eq)]
struct BlockedWork {
    kind: Kind,
    pods: BTreeSet<PodId>,
}

impl Refusal {
    fn is_backing_off(&self, now_s: u64) -> bool {
        // Each refusal doubles the time.
        let back_off_s = BACK_OFF_S.saturating_mul(2u64.saturating_pow(self.times - 1)).min(BACK_OFF_MAX_S);
        now_s < self.last_s + back_off_s
    }
}

impl Memory {
    /// Notes that an action was refused, with the reason in one CamelCase word and the sentence for people.
    pub fn refuse(
        &mut self,
        action: &Action,
        slot: Option<&DisruptionSlot>,
        (reason, message): (&str, String),
        now_s: u64,
    ) {
        let key = action.to_string();
        let protects = matches!(action, Action::SetBudget(_) | Action::ParkPartition { .. });
        let times = match self.refused.get(&key) {
            Some(former) if !protects => former.times + 1,
            _ => 1,
        };
        let work = slot.filter(|slot| action.under() == Some(slot.id)).map(|slot| blocked_work(action, &slot.work));
        let refusal =
            Refusal { action: action.clone(), reason: reason.to_owned(), message, work, last_s: now_s, times };
        self.refused.insert(key, refusal);
    }

    /// Notes that an action was carried out.
    pub fn accept(&mut self, action: &Action) {
        self.refused.remove(&action.to_string());
    }

    /// Forgets the refusals of writes that have taken effect after all, such as one whose answer came too late.
    pub(crate) fn forget_effective_refusals(&mut self, observed: &Observed) {
        self.refused.retain(|_, refusal| !refusal.action.has_happened(observed));
    }

    /// Forgets all refusals, so that everything is tried again at once: the spec has changed.
    pub fn forget_refusals(&mut self) {
        self.refused.clear();
    }

    /// Whether an action was refused a moment ago and is not to be sent again yet.
    pub fn is_backing_off(&self, action: &Action, now_s: u64) -> bool {
        self.refused.get(&action.to_string()).is_some_and(|refusal| refusal.is_backing_off(now_s))
    }

    /// Adds to a plan what was refused of it: one sentence for all actions of a kind that were refused for one reason.
    /// Forgets what is not planned any more.
    pub fn report_refusals(&mut self, plan: &mut Plan, now_s: u64) {
        let planned: BTreeSet<String> = plan.actions.iter().map(ToString::to_string).collect();
        let recent = |refusal: &Refusal| refusal.work.is_some() && now_s < refusal.last_s + REPORTED_S;
        self.refused.retain(|action, refusal| planned.contains(action) || recent(refusal));

        let mut groups: BTreeMap<(String, &String), Vec<&Refusal>> = BTreeMap::new();
        for refusal in self.refused.values() {
            groups.entry((refusal.action.kind(), &refusal.reason)).or_default().push(refusal);
        }
        for group in groups.values() {
            let first = group[0];
            plan.wait(Why::Refused {
                reason: first.reason.clone(),
                action: first.action.to_string(),
                message: first.message.clone(),
                others: group.len() - 1,
            });
        }
    }

    /// Whether work of this kind on a pod was refused a moment ago: no slot is taken for it now. None: work that is
    /// on no pod.
    pub(crate) fn is_refused(&self, kind: Kind, pod: Option<&PodId>, now_s: u64) -> bool {
        let concerns = |work: &BlockedWork| work.kind == kind && pod.is_none_or(|pod| work.pods.contains(pod));
        self.refused
            .values()
            .any(|refusal| refusal.work.as_ref().is_some_and(concerns) && refusal.is_backing_off(now_s))
    }
}

/// The pods of a slot that can't go on without this action.
fn blocked_work(action: &Action, work: &Work) -> BlockedWork {
    let all: BTreeSet<PodId> = match work {
        Work::Restart { pods, .. } => pods.keys().cloned().collect(),
        Work::Ring | Work::Hibernate => BTreeSet::new(),
        Work::Shrink { pods } => pods.clone(),
        Work::Replace { pod, .. } => [pod.clone()].into(),
    };
    let pods = match action {
        Action::DeletePod { pod, .. } | Action::MarkClaim { pod, .. } | Action::DeleteClaim { pod, .. } => {
            [pod.clone()].into()
        }
        Action::LowerPartition { set, .. } | Action::ShrinkSet { set, .. } => {
            all.into_iter().filter(|pod| pod.set == *set).collect()
        }
        _ => all,
    };
    BlockedWork { kind: work.kind(), pods }
}

impl Action {
    /// Whether this action must not be sent because an earlier one of the same plan was refused.
    ///
    /// All other actions of a plan are independent: each names the version of its object, and the plan was made so
    /// that it may end after any of them.
    pub fn needs(&self, refused: &Action) -> bool {
        match refused {
            // It is unknown then whether a StatefulSet's controller restarts pods.
            Action::CheckSets(_) => self.under().is_some() || matches!(self, Action::ReleaseSlot { .. }),
            // With more pods and the old budget, evictions could take several at once.
            Action::SetBudget(_) => matches!(self, Action::RaiseSet { .. }),
            // A node has to be told that its disk left before it starts on that disk.
            Action::Retire(_) => matches!(self, Action::CreateSet { .. } | Action::RaiseSet { .. }),
            // The pod would come back on the disk that was to be given up.
            Action::DeleteClaim { pod: refused_pod, .. } => {
                matches!(self, Action::DeletePod { pod, .. } if pod == refused_pod)
            }
            // No node can be asked for the proof of decommission once the pod is gone.
            Action::MarkClaim { pod: refused_pod, .. } => match self {
                Action::ShrinkSet { cleared, .. } => cleared.iter().any(|cleared| cleared.pod() == refused_pod),
                Action::DeleteClaim { pod, .. } => pod == refused_pod,
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether the effect of a slot's action is there. Other actions need no such check: their refusals are forgotten
    /// as soon as they are not planned any more.
    fn has_happened(&self, observed: &Observed) -> bool {
        match self {
            Action::ShrinkSet { set, to, .. } => {
                observed.sets.get(set).is_some_and(|view| view.replicas as usize <= to.len())
            }
            Action::StopSet { set, .. } => observed.sets.get(set).is_none_or(|view| view.replicas == 0),
            Action::LowerPartition { set, to, .. } => observed.sets.get(set).is_some_and(|view| view.partition <= *to),
            Action::DeletePod { pod, uid, .. } => {
                observed.pods.get(pod).is_none_or(|view| view.deleting || view.uid != *uid)
            }
            Action::DeleteClaim { pod, uid, .. } => {
                observed.claims.get(pod).is_none_or(|view| view.deleting || view.uid != *uid)
            }
            Action::MarkClaim { pod, mark, .. } => observed.claims.get(pod).is_none_or(|view| view.mark == *mark),
            Action::ChangeRing { version, .. } => observed.ring.as_ref().is_some_and(|ring| ring.version > *version),
            _ => false,
        }
    }

    /// What kind of write it is, whatever it is about.
    fn kind(&self) -> String {
        format!("{self:?}").split([' ', '(']).next().unwrap_or_default().to_owned()
    }
}
