//! Records what a coordinator does for one request, if the client has asked for that. It decides nothing.

use dynamo_quorum::Refusal;
use dynamo_ring::NodeId;
use dynamo_wire::v1::TimelineEvent;

use super::Event;
use crate::{ClientResult, NodeContext};

/// A longer timeline keeps its beginning and its end.
const EVENTS_MAX: usize = 64;

/// What the coordinator does by itself. An [`Event`] is what it receives.
#[derive(Clone, Copy)]
pub(super) enum TimelineStep {
    Read { to: NodeId, digest: bool },
    Hedge,
    Repair(NodeId),
    Forward(NodeId),
    Mint { hint_for: Option<NodeId> },
    Write { to: NodeId, hint_for: Option<NodeId> },
    KeepHint(NodeId),
    Retry { sealed: bool },
}

#[derive(Default)]
pub(super) struct Timeline {
    began_us: Option<u64>,
    pub events: Vec<TimelineEvent>,
    /// It waits for the request's end, so that the timeline has the late replies, too.
    pub response: Option<ClientResult>,
    /// How many events were dropped from the middle.
    left_out: usize,
}

impl Timeline {
    #[cold]
    pub fn record_step(&mut self, step: TimelineStep, node: &dyn NodeContext) {
        let as_hint =
            |replica: Option<NodeId>| replica.map(|replica| format!(", as a hint for {}", name(replica, node)));
        let (kind, subject, note) = match step {
            TimelineStep::Read { to, digest: true } => ("ask", Some(to), "is asked for a digest".to_owned()),
            TimelineStep::Read { to, digest: false } => ("ask", Some(to), "is asked for the versions".to_owned()),
            TimelineStep::Hedge => {
                ("hedge", None, "the replies are late, so the coordinator asks another node".to_owned())
            }
            TimelineStep::Repair(to) => ("repair", Some(to), "is stale, and is sent the merged versions".to_owned()),
            TimelineStep::Forward(to) => ("forward", Some(to), "is asked to coordinate the write".to_owned()),
            TimelineStep::Mint { hint_for } => {
                ("ask", Some(node.me()), format!("creates the version{}", as_hint(hint_for).unwrap_or_default()))
            }
            TimelineStep::Write { to, hint_for: None } => ("ask", Some(to), "is sent the write".to_owned()),
            TimelineStep::Write { to, hint_for } => {
                ("hint", Some(to), format!("is sent the write{}", as_hint(hint_for).unwrap_or_default()))
            }
            TimelineStep::KeepHint(replica) => {
                ("hint", Some(node.me()), format!("keeps a hint for {}", name(replica, node)))
            }
            TimelineStep::Retry { sealed: true } => ("retry", None, "the request waits for the next ring".to_owned()),
            TimelineStep::Retry { sealed: false } => ("retry", None, "the request waits for a connection".to_owned()),
        };
        self.push(kind, subject, note, node);
    }

    #[cold]
    pub fn record_event(&mut self, event: &Event<'_>, node: &dyn NodeContext) {
        let (kind, note) = match event {
            Event::Time | Event::Growing { .. } | Event::Minted(_) => return,
            Event::NotStored(error) => ("refusal", format!("can't store it: {error}")),
            Event::Acked { durable: true, .. } => ("reply", "has the write on disk".to_owned()),
            Event::Acked { durable: false, .. } => ("reply", "has the write in memory".to_owned()),
            Event::State { state: None, .. } => ("reply", "does not have the key".to_owned()),
            Event::State { state: Some((_, digest)), .. } => ("reply", format!("has the state {:08x}", digest >> 32)),
            Event::Refused { refusal: Refusal::Unreachable, .. } => ("refusal", "can't be reached".to_owned()),
            Event::Refused { refusal, .. } => ("refusal", format!("refuses ({refusal:?})")),
            Event::Coordinated { result, .. } if result.error == 0 => ("reply", "has coordinated it".to_owned()),
            Event::Coordinated { result, .. } => ("refusal", result.message.clone()),
        };
        self.push(kind, event.sender(node.me()), note, node);
    }

    #[cold]
    pub fn record_response(&mut self, response: ClientResult, node: &dyn NodeContext) {
        if self.response.is_none() {
            let note = if response.is_ok() { "the answer is ready" } else { "the request fails" };
            self.push("answer", None, note.to_owned(), node);
            self.response = Some(response);
        }
    }

    #[cold]
    pub fn record_silence(&mut self, silent: &[NodeId], node: &dyn NodeContext) {
        for id in silent {
            self.push("silence", Some(*id), "has not replied".to_owned(), node);
        }
    }

    fn push(&mut self, kind: &str, subject: Option<NodeId>, note: String, node: &dyn NodeContext) {
        // One event in the middle stands for all that were dropped, and for the one that it has replaced.
        if self.events.len() == EVENTS_MAX {
            self.left_out += 1;
            let at_us = self.events.remove(EVENTS_MAX / 2).at_us;
            let note = format!("{} more events", self.left_out + 1);
            self.events[EVENTS_MAX / 2] = TimelineEvent { at_us, kind: "gap".to_owned(), node: String::new(), note };
        }
        let now_us = node.now_us();
        let at_us = now_us - *self.began_us.get_or_insert(now_us);
        let node = subject.map(|id| name(id, node));
        self.events.push(TimelineEvent { at_us, kind: kind.to_owned(), node: node.unwrap_or_default(), note });
    }
}

/// A node's name, or its id if it is no member.
pub(super) fn name(id: NodeId, node: &dyn NodeContext) -> String {
    node.ring().member(id).map_or_else(|| id.to_string(), |member| member.name.clone())
}
