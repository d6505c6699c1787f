//! Kubernetes events: what a person on call would ask about, each reported once.
//!
//! Actions are reported when they are done, and observations when the status changes. Both are changes, so a state
//! that lasts does not repeat its event. If the same change comes back within some minutes, it raises the count of
//! the existing event.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use dynamo_crd::{
    DynamoCluster, DynamoClusterStatus,
    status::{ConditionExt, ConditionKind, DiskState, NodeState, NodeStatus, RotationPhase},
};
use dynamo_operator_planner::{
    Action, HANDING_OVER, HIBERNATED, HIBERNATING, HINTS_UNDELIVERED, NODES_ABSENT, QUORUM_LOST, REPLICAS_MISSING,
    certificates::Step, disruption_slot::Work,
};
use k8s_openapi::{
    api::events::v1::{Event, EventSeries},
    apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, ObjectMeta},
    jiff::Timestamp,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use crate::{api_errors::is_not_found, caches::Kind, status::STARTING};

/// How long a repeated event raises the count of the existing one.
const SERIES_WINDOW: Duration = Duration::from_secs(600);
/// How many sent events are remembered.
const REMEMBERED_MAX: usize = 1024;
/// The longest note that Kubernetes accepts, in bytes.
const NOTE_MAX: usize = 1024;
/// The longest name of a reporting instance, in bytes.
const INSTANCE_MAX: usize = 128;

/// Shortens a text to at most so many bytes, with an ellipsis if something is missing.
fn cut(text: &str, bytes: usize) -> String {
    const MORE: &str = "…";
    if text.len() <= bytes {
        return text.to_owned();
    }
    let shortened = &text[..text.floor_char_boundary(bytes - MORE.len())];
    format!("{shortened}{MORE}")
}

/// An event to send.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notice {
    /// Whether its type is `Warning`.
    pub warning: bool,
    /// The reason, in one CamelCase word.
    pub reason: String,
    /// The note, as a sentence.
    pub note: String,
}

impl Notice {
    pub(crate) fn normal(reason: &str, note: impl Into<String>) -> Notice {
        Notice { warning: false, reason: reason.to_owned(), note: note.into() }
    }

    pub(crate) fn warning(reason: &str, note: impl Into<String>) -> Notice {
        Notice { warning: true, ..Notice::normal(reason, note) }
    }

    /// The event that repeats a condition's reason and message.
    pub(crate) fn of_condition(condition: &Condition, warning: bool) -> Notice {
        Notice { warning, reason: condition.reason.clone(), note: condition.message.clone() }
    }
}

/// The event for an action that was carried out. `None`: the action is of no interest, or its result is reported
/// instead.
pub fn of_action(action: &Action) -> Option<Notice> {
    let reason = match action {
        Action::CreateFounders(_) => "Founded",
        Action::CreateSet { .. } | Action::RaiseSet { .. } => "ScalingUp",
        Action::ShrinkSet { .. } => "ScaledDown",
        Action::GrowClaim { .. } => "GrowingVolumes",
        Action::DeleteSet { orphan: true, .. } => "SetRecreated",
        Action::DeleteSet { .. } => "ZoneRemoved",
        Action::SetTemplate { .. } => "TemplateChanged",
        Action::DeletePod { .. } => "PodRestarted",
        Action::DeleteClaim { .. } => "DiskDeleted",
        Action::ChangeRing { .. } => "RingChange",
        Action::CancelChange { .. } => "RingChangeCancelled",
        Action::Certificates(Step::Make | Step::Trust(_) | Step::Sign(_) | Step::Distrust(_)) => "CertificateAuthority",
        Action::TakeSlot { slot, .. } => match &slot.work {
            Work::Restart { .. } => "Restarting",
            Work::Replace { .. } => "ReplacingDisk",
            Work::Hibernate => "Hibernating",
            Work::Ring | Work::Shrink { .. } => return None,
        },
        _ => return None,
    };
    Some(Notice::normal(reason, action.to_string()))
}

/// The event for nodes that stop although their archiver has not ended.
pub fn of_undrained_archive() -> Notice {
    let note = "the archiver did not end in time, so the archive may lack the last writes: they are on the volumes; \
        wake the cluster to archive them";
    Notice::warning("ArchiveNotDrained", note)
}

/// The event for a bucket that was created.
pub fn of_bucket(name: &str) -> Notice {
    Notice::normal("BucketCreated", format!("bucket {name} was created"))
}

/// A condition whose changes cause events.
struct Transition {
    kind: ConditionKind,
    /// The event's reason when the condition turns true.
    on_true: &'static str,
    /// The event's reason when it turns false.
    on_false: &'static str,
    /// Whether it means a problem if it is true.
    true_is_bad: bool,
}

const TRANSITIONS: [Transition; 3] = [
    Transition { kind: ConditionKind::Available, on_true: "Available", on_false: "Unavailable", true_is_bad: false },
    Transition { kind: ConditionKind::DataSafe, on_true: "DataSafe", on_false: "DataAtRisk", true_is_bad: false },
    Transition { kind: ConditionKind::Degraded, on_true: "Degraded", on_false: "Recovered", true_is_bad: true },
];

/// The events for the changes between two statuses. The first status of a cluster causes none. `work` is that of the
/// disruption slot. What it is meant to cause is no warning.
pub fn of_status(before: &DynamoClusterStatus, after: &DynamoClusterStatus, work: Option<&Work>) -> Vec<Notice> {
    let mut notices = Vec::new();
    notices.extend(loss(before, after));

    if let Some(available) = after.condition(ConditionKind::Available)
        && [HIBERNATING, HIBERNATED].contains(&available.reason.as_str())
    {
        // The nodes are meant to be away, so the only news is that all have stopped.
        let was_awake = before.condition(ConditionKind::Available).is_some_and(|former| former.reason != HIBERNATED);
        if was_awake && available.reason == HIBERNATED {
            notices.push(Notice::normal(HIBERNATED, &available.message));
        }
        return notices;
    }

    for transition in &TRANSITIONS {
        if let Some(mut notice) = transition.notice(before, after) {
            notice.warning &= !is_expected(transition.kind, before, after, work);
            notices.push(notice);
        }
    }
    notices.extend(certificates(before, after));

    // While a new cluster starts, it is normal that its nodes come one by one and everything waits for them.
    if is_starting(before) || is_starting(after) {
        return notices;
    }
    notices.extend(ring(before, after));
    for node in &after.nodes {
        if let Some(former) = before.nodes.iter().find(|former| former.name == node.name) {
            notices.extend(node_state(former, node, is_restarting(node, work)));
            notices.extend(disk_state(former, node));
        }
    }
    notices.extend(waits(before, after));
    notices
}

/// Whether a condition has turned bad for a reason that needs no attention.
fn is_expected(
    kind: ConditionKind,
    before: &DynamoClusterStatus,
    after: &DynamoClusterStatus,
    work: Option<&Work>,
) -> bool {
    match after.condition(kind).map(|condition| condition.reason.as_str()) {
        Some(REPLICAS_MISSING) if is_starting(before) || is_starting(after) => true,
        Some(NODES_ABSENT | REPLICAS_MISSING | QUORUM_LOST) if only_catch_up(before, after) => true,
        Some(NODES_ABSENT | REPLICAS_MISSING) => only_restarts(after, work),
        // These follow a leave, or the absence of a node, which had its own event.
        Some(HANDING_OVER | HINTS_UNDELIVERED) => true,
        _ => false,
    }
}

/// Whether the disruption slot restarts this node.
fn is_restarting(node: &NodeStatus, work: Option<&Work>) -> bool {
    let Some(Work::Restart { pods, .. }) = work else { return false };
    node.name.parse().is_ok_and(|pod| pods.contains_key(&pod))
}

/// Whether a restart is under way that explains each absent node.
fn only_restarts(status: &DynamoClusterStatus, work: Option<&Work>) -> bool {
    let is_absent =
        |node: &&NodeStatus| matches!(node.state, NodeState::Down | NodeState::Suspect) || node.receiving > 0;
    status.nodes.iter().any(|node| is_restarting(node, work))
        && status.nodes.iter().filter(is_absent).all(|node| is_restarting(node, work))
}

fn loss(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Option<Notice> {
    match (&before.possible_loss, &after.possible_loss) {
        (Some(former), Some(now)) if former.id == now.id => None,
        (_, Some(now)) => Some(Notice::warning("PossibleLoss", format!("{}: {}", now.id, now.message))),
        (Some(former), None) => Some(Notice::normal("LossAccepted", format!("{} is accepted", former.id))),
        (None, None) => None,
    }
}

/// Whether nodes that were whole catch up, although none was away or has another disk. All do so for some seconds after
/// a cluster's first table was created.
fn only_catch_up(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> bool {
    let has_stayed = |(former, node): (&NodeStatus, &NodeStatus)| {
        let serves = [former.state, node.state] == [NodeState::Serving; 2];
        serves && former.receiving == 0 && (&former.name, former.incarnation) == (&node.name, node.incarnation)
    };
    before.nodes.iter().zip(&after.nodes).all(has_stayed) && after.nodes.iter().any(|node| node.receiving > 0)
}

fn is_starting(status: &DynamoClusterStatus) -> bool {
    status.condition(ConditionKind::Available).is_some_and(|available| available.reason == STARTING)
}

impl Transition {
    /// The event if the condition has changed. While a bad condition holds, a new reason counts as a change, too.
    fn notice(&self, before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Option<Notice> {
        let former = before.condition(self.kind)?;
        let now = after.condition(self.kind)?;
        let holds = now.is_true();
        let is_new_problem = self.true_is_bad && holds && former.reason != now.reason;
        if former.status == now.status && !is_new_problem {
            return None;
        }
        let reason = if holds { self.on_true } else { self.on_false };
        Some(Notice { warning: holds == self.true_is_bad, reason: reason.to_owned(), note: now.message.clone() })
    }
}

/// The event for a ring change that has ended, or has just become blocked.
fn ring(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Option<Notice> {
    let former_change = before.ring.as_ref()?.change.as_ref();
    let ring = after.ring.as_ref()?;
    let Some(change) = &ring.change else {
        let ended = former_change?;
        let how = if ended.cancelled { "was taken back" } else { "is done" };
        return Some(Notice::normal(
            "RingSettled",
            format!("ring change ({}) {how}: epoch {}", ended.what, ring.epoch),
        ));
    };
    let was_blocked = former_change.is_some_and(|former| !former.waits_for.is_empty());
    if was_blocked {
        return None;
    }
    let why = change.waits_for.first()?;
    Some(Notice::warning("RingChangeBlocked", format!("ring change ({}) is blocked: {why}", change.what)))
}

fn node_state(former: &NodeStatus, node: &NodeStatus, is_restarting: bool) -> Option<Notice> {
    let name = &node.name;
    let absent = |reason, note: String| {
        if is_restarting {
            Notice::normal(reason, format!("{name} restarts, as planned: others stand in for it"))
        } else {
            Notice::warning(reason, note)
        }
    };
    match (former.state, node.state) {
        // A node that has left has nothing to stand in for. One that fails on its way holds up a step of the plan.
        (NodeState::Leaving | NodeState::Left, NodeState::Down) => None,
        (before, NodeState::Down) if before != NodeState::Down => {
            Some(absent("NodeDown", format!("no node reaches {name}: others stand in for it")))
        }
        (before, NodeState::Suspect) if ![NodeState::Down, NodeState::Suspect].contains(&before) => {
            Some(absent("NodeSuspect", format!("some nodes do not reach {name}: it is not relied on")))
        }
        (NodeState::Down | NodeState::Suspect, NodeState::Serving) => {
            Some(Notice::normal("NodeBack", format!("{name} serves again")))
        }
        (NodeState::Joining, NodeState::Serving) => Some(Notice::normal("NodeJoined", format!("{name} has joined"))),
        (NodeState::Leaving, NodeState::Left) => {
            Some(Notice::normal("NodeLeft", format!("{name} has left: all it had is on other nodes")))
        }
        _ => None,
    }
}

fn disk_state(former: &NodeStatus, node: &NodeStatus) -> Option<Notice> {
    let name = &node.name;
    match (former.disk, node.disk) {
        (before, DiskState::Full) if before != DiskState::Full => Some(Notice::warning(
            "DiskFull",
            format!("the volume of {name} is full: it refuses writes and goes on reading; raise spec.storage.size"),
        )),
        (before, DiskState::Failing) if before != DiskState::Failing => Some(Notice::warning(
            "DiskFailing",
            format!(
                "the volume of {name} fails: `kubectl dynamo replace {name}` gives it an empty one, filled from \
                the others"
            ),
        )),
        (DiskState::Full | DiskState::Failing, DiskState::Ok) => {
            Some(Notice::normal("DiskOk", format!("the volume of {name} takes writes again")))
        }
        _ => None,
    }
}

/// The events for steps of the plan that wait now and did not wait before.
fn waits(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Vec<Notice> {
    let steps = |status: &DynamoClusterStatus| -> BTreeMap<String, Vec<String>> {
        let plan = status.plan.clone().unwrap_or_default();
        plan.steps.into_iter().map(|step| (step.what, step.waits_for)).collect()
    };
    let former = steps(before);
    let mut notices = Vec::new();
    for (what, waits_for) in steps(after) {
        // A step that still waits causes no further event. The status says what it waits for.
        let has_waited = former.get(&what).is_some_and(|waits_for| !waits_for.is_empty());
        if !has_waited && let Some(first) = waits_for.first() {
            notices.push(Notice::normal("Waiting", format!("{what}: {first}")));
        }
    }
    notices
}

fn certificates(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Option<Notice> {
    let former = before.tls.as_ref()?.phase;
    let now = after.tls.as_ref()?.phase;
    let ended = former != RotationPhase::Settled && now == RotationPhase::Settled;
    ended.then(|| Notice::normal("CertificateAuthority", "all nodes trust the new certificate authority alone"))
}

/// Sends events.
pub struct Recorder {
    client: kube::Client,
    instance: String,
    /// The recent events, by the uid of their object and their content.
    sent: Mutex<BTreeMap<(String, Notice), SentEvent>>,
}

#[derive(Debug, Clone)]
struct SentEvent {
    name: String,
    count: i32,
    at: Timestamp,
}

impl SentEvent {
    fn is_recent(&self, now: Timestamp) -> bool {
        now.duration_since(self.at).unsigned_abs() < SERIES_WINDOW
    }
}

impl Recorder {
    /// `instance` names this operator among its replicas.
    pub fn new(client: kube::Client, instance: &str) -> Recorder {
        Recorder { client, instance: instance.to_owned(), sent: Mutex::default() }
    }

    /// Sends events. A failure is only logged, and nothing waits for it.
    pub async fn send<K: Kind>(&self, object: &K, notices: impl IntoIterator<Item = Notice>) {
        let is_cluster = K::kind(&()) == DynamoCluster::kind(&());
        for notice in notices {
            tracing::info!(
                namespace = object.namespace(),
                cluster = is_cluster.then(|| object.name_any()),
                name = (!is_cluster).then(|| object.name_any()),
                reason = notice.reason,
                "{}",
                notice.note
            );
            if let Err(error) = self.send_one(object, &notice).await {
                tracing::warn!("an event was not sent: {error}");
            }
        }
    }

    async fn send_one(&self, object: &impl Kind, notice: &Notice) -> Result<(), kube::Error> {
        let namespace = object.namespace().unwrap_or_default();
        let events: Api<Event> = Api::namespaced(self.client.clone(), &namespace);
        let key = (object.uid().unwrap_or_default(), notice.clone());
        let now = Timestamp::now();

        let former = self.sent.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        let repeated = match former {
            Some(former) if former.is_recent(now) => raise_count(&events, former, now).await?,
            _ => None,
        };
        let sent = match repeated {
            Some(sent) => sent,
            None => {
                let event = self.event(object, notice, now);
                events.create(&PostParams::default(), &event).await?;
                SentEvent { name: event.name_any(), count: 1, at: now }
            }
        };

        let mut all = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(key, sent);
        if all.len() > REMEMBERED_MAX {
            all.retain(|_, sent| sent.is_recent(now));
        }
        Ok(())
    }

    fn event(&self, object: &impl Kind, notice: &Notice, now: Timestamp) -> Event {
        Event {
            action: Some(notice.reason.clone()),
            event_time: Some(MicroTime(now)),
            metadata: ObjectMeta {
                name: Some(format!("{}.{:x}", object.name_any(), now.as_nanosecond())),
                namespace: object.namespace(),
                ..ObjectMeta::default()
            },
            note: Some(cut(&notice.note, NOTE_MAX)),
            reason: Some(notice.reason.clone()),
            regarding: Some(object.object_ref(&())),
            reporting_controller: Some("dynamo-k8s.io/operator".to_owned()),
            reporting_instance: Some(cut(&self.instance, INSTANCE_MAX)),
            type_: Some(if notice.warning { "Warning" } else { "Normal" }.to_owned()),
            ..Event::default()
        }
    }
}

/// Counts a repetition in an earlier event. `None`: that event was deleted.
async fn raise_count(events: &Api<Event>, former: SentEvent, now: Timestamp) -> Result<Option<SentEvent>, kube::Error> {
    let count = former.count + 1;
    let series = EventSeries { count, last_observed_time: MicroTime(now) };
    let patch = Patch::Merge(json!({ "series": series }));
    match events.patch(&former.name, &PatchParams::default(), &patch).await {
        Ok(_) => Ok(Some(SentEvent { count, ..former })),
        Err(error) if is_not_found(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
