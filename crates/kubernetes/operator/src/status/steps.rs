//! The plan in the status: what is being done, what waits, and why.

use dynamo_crd::status::{PlanStatus, PlannedStep, StepState};
use dynamo_operator_planner::{Action, Why};

use super::{StatusInputs, cut};

const STEPS_MAX: usize = 32;
const WAITS_MAX: usize = 8;
const TEXT_MAX: usize = 512;

pub(super) fn plan(inputs: &StatusInputs<'_>) -> PlanStatus {
    let mut steps = withheld(inputs);
    steps.extend(under_way(inputs));
    let has_served =
        inputs.observed.ring.is_some() || inputs.cluster.status.as_ref().is_some_and(|status| status.ring.is_some());
    for why in &inputs.plan.waits {
        // The waits for one goal are one step.
        let Some(what) = goal(why, has_served) else { continue };
        let step = steps.iter_mut().find(|step| step.what == what && step.state == StepState::Blocked);
        match step {
            Some(step) if step.waits_for.len() < WAITS_MAX => step.waits_for.push(sentence(why)),
            Some(_) => {}
            None => {
                let waits_for = vec![sentence(why)];
                steps.push(PlannedStep { what: what.to_owned(), state: StepState::Blocked, waits_for });
            }
        }
    }
    steps.truncate(STEPS_MAX);
    PlanStatus { steps }
}

/// The actions that are planned but not sent, because of `spec.maintenance`.
fn withheld(inputs: &StatusInputs<'_>) -> Vec<PlannedStep> {
    let hold = inputs.plan.waits.iter().find(|why| matches!(why, Why::Paused | Why::PlanOnly)).map(sentence);
    let actions = inputs.plan.withheld.iter().filter(|action| !matches!(action, Action::CheckSets(_)));
    let step = |(index, action): (usize, &Action)| PlannedStep {
        what: cut(&action.to_string(), TEXT_MAX),
        state: if index == 0 { StepState::Blocked } else { StepState::Later },
        waits_for: if index == 0 { hold.clone().into_iter().collect() } else { vec![] },
    };
    actions.enumerate().map(step).collect()
}

/// The disruption slot that is under way. Actions outside of a slot are no steps, because they are done before anybody
/// reads of them.
fn under_way(inputs: &StatusInputs<'_>) -> Option<PlannedStep> {
    let slot = inputs.observed.slot.current.as_ref()?;
    let what = cut(&slot.work.in_words(), TEXT_MAX);
    Some(PlannedStep { what, state: StepState::UnderWay, waits_for: vec![] })
}

fn sentence(why: &Why) -> String {
    cut(&why.to_string(), TEXT_MAX)
}

/// What the wait holds up. `None`: the wait is reported in another way.
fn goal(why: &Why, has_served: bool) -> Option<&'static str> {
    Some(match why {
        Why::InTurn { .. } | Why::TurnBegins { .. } | Why::Paused | Why::PlanOnly => return None,
        Why::Hibernating | Why::Hibernated => return None,
        Why::HibernationWaits { .. } => "hibernate",
        Why::NoZone | Why::NoHostIn { .. } | Why::ZoneClosed { .. } if has_served => "run nodes in every zone",
        Why::NoZone | Why::NoHostIn { .. } | Why::ZoneClosed { .. } => "found the cluster",
        Why::FoundersLost => "manage the cluster",
        Why::PossibleLoss { .. } => "end the report of a possible loss",
        Why::NewZone { .. } => "use the new zone",
        Why::VolumesElsewhere { .. } => "run nodes in their zone",
        Why::NoNodeAnswers | Why::RingNotConfirmed => "everything that needs the ring",
        Why::PodsNotReady { .. } | Why::DiskLeft { .. } | Why::DiskGoes { .. } => "let new nodes join",
        Why::ChangeUnderWay { .. } | Why::ChangeBlocked { .. } => "change the ring",
        Why::LeaverIsDown { .. }
        | Why::TooFewWouldStay { .. }
        | Why::DataWouldNotFit { .. }
        | Why::StillMember { .. }
        | Why::HandsOver { .. }
        | Why::NoReceipt { .. }
        | Why::PodsGo { .. } => "take nodes away",
        Why::RemovalWouldLose { .. } => "remove a node that is gone for good",
        Why::MachineGone { .. }
        | Why::OnlyCopies { .. }
        | Why::ReplacementWouldBreakQuorum { .. }
        | Why::ReplacementWouldBreakMajority { .. } => "replace a disk",
        Why::Refilling { .. } => "fill disks from their replicas",
        Why::HintsUndelivered { .. }
        | Why::NodesBehind { .. }
        | Why::UpdatedNotReady { .. }
        | Why::UpdatedOutOfMemory { .. }
        | Why::RestartWouldStrand { .. }
        | Why::RestartWouldBreakQuorum { .. } => "restart nodes",
        Why::SuccessorStarts { .. } | Why::NodeMoves { .. } | Why::RoomIsTested { .. } => "move nodes",
        Why::MachineDown { .. } | Why::NodeSilent { .. } | Why::PodStranded { .. } => "get nodes back",
        Why::RequestWaits { .. } => "begin what was asked for",
        Why::VolumesCannotGrow { .. }
        | Why::VolumesAtLimit { .. }
        | Why::VolumesGrow { .. }
        | Why::VolumesResize { .. }
        | Why::GrowthWaitsForRollout { .. } => "grow the volumes",
        Why::DiskRefuses { .. } => "take writes on every disk",
        Why::CertificatesNotLoaded { .. } | Why::SigningKeyLost => "change the certificate authority",
        Why::MemoryShort { .. } => "serve under load",
        Why::EvictionsHeld { .. } => "let pods be evicted",
        Why::SetEdited { restart: true, .. } => "restart nodes",
        Why::SetEdited { .. } => "change the nodes",
        Why::Refused { .. } => "write what was refused",
    })
}
