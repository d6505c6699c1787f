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
    status::{ConditionKind, DiskState, NodeState, NodeStatus, RotationPhase},
};
use dynamo_operator_planner::{
    Action, HANDING_OVER, HIBERNATED, HIBERNATING, HINTS_UNDELIVERED, NODES_ABSENT, QUORUM_LOST, REPLICAS_MISSING,
    certificates::Step, disruption_slot::Work,
};
use k8s_openapi::{
    api::events::v1::{Event, EventSeries},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
    jiff::Timestamp,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::json;

use crate::{caches::Kind, status::STARTING};

/// How long a repeated event raises the count of the existing one.
const SERIES: Duration = Duration::from_secs(600);
/// How many sent events are remembered.
const REMEMBERED_MAX: usize = 1024;
/// The longest note that Kubernetes accepts, in bytes.
const NOTE_MAX: usize = 1024;

/// Shortens a text to at most so many bytes, with an ellipsis if something is missing.
fn cut(text: &str, bytes: usize) -> String {
    const MORE: &str = "…";
    if text.len() <= bytes {
        return text.to_owned();
    }
    let kept = &text[..text.floor_char_boundary(bytes - MORE.len())];
    format!("{kept}{MORE}")
}

/// An event to send.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notice {
    /// Whether somebody should look at it.
    pub warning: bool,
    /// The reason, in one CamelCase word.
    pub reason: String,
    /// The note, as a sentence.
    pub note: String,
}

impl Notice {
    fn normal(reason: &str, note: impl Into<String>) -> Notice {
        Notice { warning: false, reason: reason.to_owned(), note: note.into() }
    }

    fn warning(reason: &str, note: impl Into<String>) -> Notice {
        Notice { warning: true, ..Notice::normal(reason, note) }
    }
}

/// The event for an action that was carried out. `None`: the action is of no interest, or its result is reported
/// instead.
pub fn of_action(action: &Action) -> Option<Notice> {
    let reason = match action {
        Action::CreateFounders(_) => "Founded",
        Action::CreateSet { .. } | Action::RaiseSet { .. } => "ScalingUp",
        Action::ShrinkSet { .. } => "ScaledDown",
        Action::DeleteSet { orphan: true, .. } | Action::GrowClaim { .. } => "GrowingVolumes",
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

/// The events for the changes between two statuses. The first status of a cluster causes none. `work` is that of the
/// disruption slot. What it is meant to cause is no warning.
pub fn of_status(before: &DynamoClusterStatus, after: &DynamoClusterStatus, work: Option<&Work>) -> Vec<Notice> {
    let restarts = |node: &NodeStatus| match work {
        Some(Work::Restart { pods, .. }) => node.name.parse().is_ok_and(|pod| pods.contains_key(&pod)),
        _ => false,
    };
    let is_away = |node: &&NodeStatus| matches!(node.state, NodeState::Down | NodeState::Suspect) || node.receiving > 0;
    let only_restarts = after.nodes.iter().any(restarts) && after.nodes.iter().filter(is_away).all(restarts);
    // While a new cluster starts, it is normal that its nodes come one by one and everything waits for them.
    let starts = [before, after].into_iter().any(is_starting);
    let is_planned = |kind| match after.condition(kind).map(|condition| condition.reason.as_str()) {
        Some(REPLICAS_MISSING) if starts => true,
        Some(NODES_ABSENT | REPLICAS_MISSING | QUORUM_LOST) if only_catch_up(before, after) => true,
        Some(NODES_ABSENT | REPLICAS_MISSING) => only_restarts,
        // These follow a leave, or the absence of a node, which had its own event.
        Some(HANDING_OVER | HINTS_UNDELIVERED) => true,
        _ => false,
    };
    let turned = |kind, holds, fails, bad| {
        let notice = turned(before, after, kind, holds, fails, bad)?;
        Some(Notice { warning: notice.warning && !is_planned(kind), ..notice })
    };
    let mut notices = Vec::new();
    notices.extend(loss(before, after));
    let available = after.condition(ConditionKind::Available);
    if let Some(available) =
        available.filter(|condition| [HIBERNATING, HIBERNATED].contains(&condition.reason.as_str()))
    {
        // The nodes are meant to be away.
        let is_news = before.condition(ConditionKind::Available).is_some_and(|former| former.reason != HIBERNATED);
        notices.extend(
            (is_news && available.reason == HIBERNATED).then(|| Notice::normal(HIBERNATED, &available.message)),
        );
        return notices;
    }
    notices.extend(turned(ConditionKind::Available, "Available", "Unavailable", false));
    notices.extend(turned(ConditionKind::DataSafe, "DataSafe", "DataAtRisk", false));
    notices.extend(turned(ConditionKind::Degraded, "Degraded", "Recovered", true));
    notices.extend(certificates(before, after));
    if starts {
        return notices;
    }
    notices.extend(ring(before, after));
    for node in &after.nodes {
        if let Some(former) = before.nodes.iter().find(|former| former.name == node.name) {
            notices.extend(of_node(former, node, restarts(node)));
        }
    }
    notices.extend(waits(before, after));
    notices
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

/// The event for a condition that changed. If the condition is bad when it holds, a new reason counts as a change,
/// too.
fn turned(
    before: &DynamoClusterStatus,
    after: &DynamoClusterStatus,
    kind: ConditionKind,
    holds: &str,
    fails: &str,
    bad: bool,
) -> Option<Notice> {
    let former = before.condition(kind)?;
    let now = after.condition(kind)?;
    let is = now.status == "True";
    if former.status == now.status && !(bad && is && former.reason != now.reason) {
        return None;
    }
    let reason = if is { holds } else { fails };
    Some(if is == bad { Notice::warning(reason, &now.message) } else { Notice::normal(reason, &now.message) })
}

fn ring(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Option<Notice> {
    let former = before.ring.as_ref()?;
    let now = after.ring.as_ref()?;
    let ended = former.change.as_ref().filter(|_| now.change.is_none());
    if let Some(change) = ended {
        let note = if change.cancelled { "was taken back" } else { "is done" };
        return Some(Notice::normal(
            "RingSettled",
            format!("ring change ({}) {note}: epoch {}", change.what, now.epoch),
        ));
    }
    let (change, blocked) = (now.change.as_ref()?, former.change.as_ref().map(|change| !change.waits_for.is_empty()));
    let why = change.waits_for.first().filter(|_| blocked != Some(true))?;
    Some(Notice::warning("RingChangeBlocked", format!("ring change ({}) is blocked: {why}", change.what)))
}

fn of_node(former: &NodeStatus, node: &NodeStatus, restarts: bool) -> Vec<Notice> {
    let mut notices = Vec::new();
    let name = &node.name;
    let away = |reason, note: String| match restarts {
        true => Notice::normal(reason, format!("{name} restarts, as planned: others stand in for it")),
        false => Notice::warning(reason, note),
    };
    match (former.state, node.state) {
        // A node that has left has nothing to stand in for. One that fails on its way holds up a step of the plan.
        (NodeState::Leaving | NodeState::Left, NodeState::Down) => {}
        (before, NodeState::Down) if before != NodeState::Down => {
            notices.push(away("NodeDown", format!("no node reaches {name}: others stand in for it")));
        }
        (before, NodeState::Suspect) if ![NodeState::Down, NodeState::Suspect].contains(&before) => {
            notices.push(away("NodeSuspect", format!("some nodes do not reach {name}: it is not relied on")));
        }
        (NodeState::Down | NodeState::Suspect, NodeState::Serving) => {
            notices.push(Notice::normal("NodeBack", format!("{name} serves again")));
        }
        (NodeState::Joining, NodeState::Serving) => {
            notices.push(Notice::normal("NodeJoined", format!("{name} has joined")));
        }
        (NodeState::Leaving, NodeState::Left) => {
            notices.push(Notice::normal("NodeLeft", format!("{name} has left: all it had is on other nodes")));
        }
        _ => {}
    }
    match (former.disk, node.disk) {
        (before, DiskState::Full) if before != DiskState::Full => notices.push(Notice::warning(
            "DiskFull",
            format!("the volume of {name} is full: it refuses writes and goes on reading; raise spec.storage.size"),
        )),
        (before, DiskState::Failing) if before != DiskState::Failing => notices.push(Notice::warning(
            "DiskFailing",
            format!(
                "the volume of {name} fails: `kubectl dynamo replace {name}` gives it an empty one, filled from \
                the others"
            ),
        )),
        (DiskState::Full | DiskState::Failing, DiskState::Ok) => {
            notices.push(Notice::normal("DiskOk", format!("the volume of {name} takes writes again")));
        }
        _ => {}
    }
    notices
}

/// The events for steps of the plan that wait now and did not wait before.
fn waits(before: &DynamoClusterStatus, after: &DynamoClusterStatus) -> Vec<Notice> {
    let steps = |status: &DynamoClusterStatus| -> BTreeMap<String, Vec<String>> {
        let plan = status.plan.clone().unwrap_or_default();
        plan.steps.into_iter().map(|step| (step.what, step.waits_for)).collect()
    };
    let former = steps(before);
    let is_new = |(what, waits): (String, Vec<String>)| {
        let first = waits.first()?.clone();
        // The same step still waits. The status says what for.
        let waited = former.get(&what).is_some_and(|waits| !waits.is_empty());
        (!waited).then(|| Notice::normal("Waiting", format!("{what}: {first}")))
    };
    steps(after).into_iter().filter_map(is_new).collect()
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
    sent: Mutex<BTreeMap<(String, Notice), Sent>>,
}

#[derive(Debug, Clone)]
struct Sent {
    name: String,
    count: i32,
    at: Timestamp,
}

impl Recorder {
    /// `instance` names this operator among its replicas.
    pub fn new(client: kube::Client, instance: &str) -> Recorder {
        Recorder { client, instance: instance.to_owned(), sent: Mutex::default() }
    }

    /// Sends events. A failure is only logged, and nothing waits for it.
    pub async fn send<K: Kind>(&self, object: &K, told: impl IntoIterator<Item = Notice>) {
        let is_cluster = K::kind(&()) == DynamoCluster::kind(&());
        for notice in told {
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
        let recent = former.filter(|former| now.duration_since(former.at).unsigned_abs() < SERIES);
        let mut repeated = None;
        if let Some(former) = recent {
            let count = former.count + 1;
            let series = EventSeries { count, last_observed_time: MicroTime(now) };
            let patch = Patch::Merge(json!({ "series": series }));
            match events.patch(&former.name, &PatchParams::default(), &patch).await {
                // The earlier event was deleted.
                Err(kube::Error::Api(refused)) if refused.code == 404 => {}
                patched => repeated = patched.map(|_| Some(Sent { count, ..former }))?,
            }
        }
        let sent = match repeated {
            Some(sent) => sent,
            None => {
                let event = self.event(object, notice, now);
                events.create(&PostParams::default(), &event).await?;
                Sent { name: event.name_any(), count: 1, at: now }
            }
        };
        let mut all = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(key, sent);
        if all.len() > REMEMBERED_MAX {
            all.retain(|_, sent| now.duration_since(sent.at).unsigned_abs() < SERIES);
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
            reporting_instance: Some(cut(&self.instance, 128)),
            type_: Some(if notice.warning { "Warning" } else { "Normal" }.to_owned()),
            ..Event::default()
        }
    }
}

#[cfg(test)]
mod tests;
