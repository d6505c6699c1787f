//! A fake node's script. It returns prepared plans, and a ring change advances each time a client asks for progress.

use std::sync::{Arc, Mutex};

use dynamo_fake_node::{Node, RingCall, RingReply, RingResponse};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring};
use dynamo_wire::v1::{
    ApplyRequest, ApplyResponse, CancelRequest, CancelResponse, DescribeRingResponse, NodeStatus, PlanRequest,
    PlanResponse, PlannedNode, PlannedZone, ProgressResponse, ReceiptResponse, RingChange, RingMember,
};
use tonic::Status;

/// The prepared answers, and the requests that came.
pub struct State {
    pub version: u64,
    pub epoch: u64,
    /// The plan for any edits. Its version is that of the ring.
    pub plan: PlanResponse,
    /// The progress of an applied change, one response for each question.
    pub course: Vec<RingChange>,
    /// The rest of that progress.
    pub ahead: Vec<RingChange>,
    /// An error instead of responses to plans and changes.
    pub refuses: Option<Status>,
    /// Applies a change without ever answering.
    pub loses_answers: bool,
    /// How often the version of the ring configuration rises just before a change is applied, and the plan after that,
    /// if it differs.
    pub moves_on: u32,
    pub moves_on_to: Option<PlanResponse>,
    /// The receipts. The last one is repeated.
    pub receipts: Vec<ReceiptResponse>,
    /// The members before and after a change.
    pub members: Vec<&'static str>,
    pub members_after: Vec<&'static str>,
    /// The members that are down, and the number of partitions to be filled, one response for each question.
    pub down: Vec<&'static str>,
    pub refilling: Vec<u32>,
    /// The nodes that tombstone collection waits for.
    pub waited_for: Vec<&'static str>,
    /// How many plans are refused because the members have not heard of the node yet.
    pub unheard: u32,
    pub planned: Vec<PlanRequest>,
    pub applied: Vec<ApplyRequest>,
    pub cancelled: Vec<CancelRequest>,
}

/// A fake node that serves until the test ends.
#[derive(Clone)]
pub struct Fake {
    pub address: String,
    node: Arc<Node>,
    state: Arc<Mutex<State>>,
}

pub const VERSION: u64 = 12;
/// The number of the applied change.
pub const CHANGE: u64 = VERSION + 1;

impl Fake {
    pub async fn start() -> Self {
        let node = Arc::new(Node::start("node-1").await);
        let state = State {
            version: VERSION,
            epoch: 9,
            plan: plan(),
            course: vec![at(0, 0), at(0, 20), at(1, 0), at(1, 39)],
            ahead: Vec::new(),
            refuses: None,
            loses_answers: false,
            moves_on: 0,
            moves_on_to: None,
            receipts: vec![receipt(true)],
            members: vec!["node-1", "node-2", "node-3"],
            members_after: vec!["node-1", "node-2", "node-3", "node-4"],
            down: Vec::new(),
            refilling: Vec::new(),
            waited_for: Vec::new(),
            unheard: 0,
            planned: Vec::new(),
            applied: Vec::new(),
            cancelled: Vec::new(),
        };
        state.show(&node);
        let fake = Self { address: node.address.clone(), node, state: Arc::new(Mutex::new(state)) };
        let script = fake.clone();
        fake.node.does_to_the_ring(move |call| {
            script.with(|state| state.answer(call)).map_or_else(RingReply::Refuse, RingReply::Respond)
        });
        fake
    }

    /// Reads or changes the state.
    pub fn with<T>(&self, look: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().unwrap();
        let result = look(&mut state);
        state.show(&self.node);
        result
    }
}

/// A change in its first or second step.
pub fn at(steps_done: u32, copies_done: u32) -> RingChange {
    RingChange {
        accept_loss: false,
        change: CHANGE,
        what: "node-4 joins".into(),
        cancelled: false,
        steps: 2,
        steps_done,
        phase: "copying".into(),
        copies: 40,
        copies_done,
        bytes_moved: u64::from(copies_done) << 20,
        bytes_expected: 80 << 20,
        blocked_by: Vec::new(),
    }
}

pub fn receipt(complete: bool) -> ReceiptResponse {
    let missing = if complete { vec![] } else { vec!["17 hints wait for node-3, which is down".to_owned()] };
    let hints = if complete { 0 } else { 17 };
    ReceiptResponse { node: "node-1".into(), complete, epoch: 10, hints, missing, ..ReceiptResponse::default() }
}

fn plan() -> PlanResponse {
    let node = |name: &str, zone: &str, change: &str, tokens: (u32, u32)| PlannedNode {
        name: name.into(),
        zone: zone.into(),
        weight: 1,
        tokens_before: tokens.0,
        tokens_after: tokens.1,
        replicas_before: tokens.0 * 3,
        replicas_after: tokens.1 * 3,
        fair_after: 48.0,
        change: change.into(),
        bytes: u64::from(tokens.0) * 7_654_321,
    };
    let zone = |name: &str, before: u32, after: u32| PlannedZone {
        name: name.into(),
        tokens_before: before,
        tokens_after: after,
        replicas_before: before * 3,
        replicas_after: after * 3,
    };
    PlanResponse {
        epoch: 9,
        n: 3,
        partitions: 64,
        nodes: vec![
            node("node-1", "zone-a", "stays", (22, 16)),
            node("node-2", "zone-b", "stays", (21, 21)),
            node("node-3", "zone-c", "stays", (21, 16)),
            node("node-4", "zone-a", "joins", (0, 11)),
        ],
        zones: vec![zone("zone-a", 22, 27), zone("zone-b", 21, 21), zone("zone-c", 21, 16)],
        tokens_moved: 11,
        replicas_moved: 40,
        replicas_least: 38,
        bytes_moved: 80 << 20,
        seconds: 130,
        seconds_at_most: 900,
        steps: 2,
        warnings: vec!["zone-c has one node only.".into()],
        ..PlanResponse::default()
    }
}

impl State {
    fn answer(&mut self, call: &RingCall) -> Result<RingResponse, Status> {
        match call.clone() {
            RingCall::Plan(request) => self.plan(request).map(RingResponse::Plan),
            RingCall::Apply(request) => self.apply(request).map(RingResponse::Apply),
            RingCall::Cancel(request) => self.cancel(request).map(RingResponse::Cancel),
            RingCall::Progress => Ok(RingResponse::Progress(self.progress())),
            RingCall::Receipt(request) => self.receipt(request.node).map(RingResponse::Receipt),
            RingCall::View(_) => Err(Status::unimplemented("no command asks for it")),
        }
    }

    fn plan(&mut self, request: PlanRequest) -> Result<PlanResponse, Status> {
        self.planned.push(request);
        if self.unheard > 0 {
            self.unheard -= 1;
            return Err(Status::not_found("nobody has heard of a node \"node-4\""));
        }
        self.refuses.clone().map_or_else(|| Ok(PlanResponse { version: self.version, ..self.plan.clone() }), Err)
    }

    fn apply(&mut self, request: ApplyRequest) -> Result<ApplyResponse, Status> {
        if self.moves_on > 0 {
            self.moves_on -= 1;
            self.version += 1;
            self.plan = self.moves_on_to.take().unwrap_or_else(|| self.plan.clone());
        }
        if request.version != self.version {
            return Err(Status::failed_precondition("the ring has moved on"));
        }
        self.applied.push(request);
        if self.course.is_empty() {
            return Ok(ApplyResponse::default());
        }
        self.version += 1;
        self.ahead = self.course.clone();
        if self.loses_answers {
            return Err(Status::unknown("the connection broke"));
        }
        Ok(ApplyResponse { change: CHANGE, steps: 2 })
    }

    fn cancel(&mut self, request: CancelRequest) -> Result<CancelResponse, Status> {
        self.cancelled.push(request);
        if self.ahead.is_empty() {
            return Err(Status::failed_precondition("no change is under way: the ring is settled at epoch 9"));
        }
        self.version += 1;
        self.ahead = vec![RingChange { cancelled: true, ..at(1, 10) }];
        Ok(CancelResponse { change: CHANGE, steps: 1 })
    }

    fn progress(&mut self) -> ProgressResponse {
        let change = if self.ahead.is_empty() { None } else { Some(self.ahead.remove(0)) };
        let version = self.version;
        let epoch = self.epoch;
        if change.is_some() && self.ahead.is_empty() {
            self.version = version + 1;
            self.epoch = epoch + 1;
            if !change.as_ref().is_some_and(|change| change.cancelled) {
                self.members = self.members_after.clone();
            }
            return ProgressResponse { version, epoch: 9, change, ..ProgressResponse::default() };
        }
        let refilling = if self.refilling.is_empty() { 0 } else { self.refilling.remove(0) };
        let collecting_waits_for = self.waited_for.iter().map(ToString::to_string).collect();
        ProgressResponse { version, epoch, change, refilling, collecting_waits_for, ..ProgressResponse::default() }
    }

    fn receipt(&mut self, node: String) -> Result<ReceiptResponse, Status> {
        if node == "ghost" {
            return Err(Status::not_found("no node has the name \"ghost\"; there are node-1, node-2, node-3"));
        }
        let receipt = if self.receipts.len() > 1 { self.receipts.remove(0) } else { self.receipts[0].clone() };
        Ok(ReceiptResponse { node, ..receipt })
    }

    /// Puts the members into the node's status and its description of the ring.
    fn show(&self, node: &Node) {
        let mut founders = Vec::new();
        let mut members = Vec::new();
        let mut nodes = Vec::new();
        for &name in &self.members {
            let id = NodeId::initial("fake", name);
            let zone = format!("zone of {name}");
            let state = if self.down.contains(&name) { "down" } else { "up" };
            founders.push(Member { id, name: name.into(), zone, weight: 1 });
            members.push(RingMember { name: name.into(), state: state.into(), ..RingMember::default() });
            nodes.push(NodeStatus { name: name.into(), state: state.into(), ..NodeStatus::default() });
        }
        let replicas = founders.len().min(3) as u8;
        let ring = Ring::bootstrap(replicas, PartitionCount::try_from(64).unwrap(), founders).unwrap().encode().into();
        let description = DescribeRingResponse { cluster: "fake".into(), ring, members, ..Default::default() };
        *node.state.description.lock().unwrap() = Ok(description);
        *node.state.nodes.lock().unwrap() = nodes;
    }
}
