//! Runs the DynamoDB API and the background tasks, as `node/src/dynamodb/backend.rs` does in a real node.
//!
//! This is a small executor. It polls a woken future after a random delay, so other events come between any two polls.
//! The futures end with the node's process.

mod backend;
mod tamper;

use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use dynamo_dynamodb_server::{Api, ApiError, BoxFuture, Call, CallEnvironment, CallOutcome, Operation, Rights};
use dynamo_item::{
    Action, ConsumerKind, Error, Response, WallClock,
    log::{LogAction, Logged},
    region::RegionStep,
    stream::ShardAction,
    transaction::{Decided, Step, Verdict},
};
use dynamo_table_layer::{
    DatabaseError,
    tasks::{StepOutcome, TaskKind},
};
use parking_lot::Mutex;

use self::{
    backend::{SentRequest, SimBackend, Timer},
    tamper::Tamper,
};
use super::{CallId, IncomingCall, Node, TableCaller};
use crate::{
    api_plan::{ApiCall, CallKind},
    archiver::{ArchiveResponse, Tick},
    bank_client::TOKEN_MS,
    coverage::cover,
    known_bad::{BadTable, KnownBad},
    regions::Work,
    rng::{Purpose, Rng},
    world::{Kernel, NodeEvent, Shape, say},
};

/// The longest times for which a woken future may wait for a thread.
const DELAYS_US: &[u64] = &[50, 50, 50, 50, 50, 50, 2_000, 30_000];
/// How often the background tasks check whether the node serves tables.
const IDLE_US: u64 = 1_000_000;
/// Only an outage keeps a commit's lock for this long.
const LATE_UNLOCK_US: u64 = 2_000_000;

/// Names a future.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A client's call, by its number.
    Call(usize),
    /// A request of the archiver, by its number.
    Archiver(u64),
    /// A call of a replicator, a region's client, a copy or a trigger. The node numbers these.
    Region(u64),
    /// A step of the background tasks.
    Tasks,
    /// The work for global indexes, which never ends.
    Indexes,
}

enum Output {
    Call(usize, CallOutcome),
    Archiver(u64, Result<ArchiveResponse, ApiError>),
    Region(u64, Result<Bytes, ApiError>),
    Tasks(StepOutcome),
}

/// The API of a node, and its futures.
pub struct ApiTask {
    api: Arc<Api>,
    backend: SimBackend,
    futures: BTreeMap<Owner, BoxFuture<'static, Output>>,
    woken: Arc<Mutex<Vec<Owner>>>,
    tamper: Tamper,
    region_calls: u64,
}

struct OwnerWaker(Owner, Arc<Mutex<Vec<Owner>>>);

impl Wake for OwnerWaker {
    fn wake(self: Arc<Self>) {
        self.1.lock().push(self.0);
    }
}

impl ApiTask {
    pub fn new(shape: &Shape, stream: u64) -> Self {
        let backend = SimBackend::new(shape.ring.partitions(), Rng::new(shape.plan.seed, Purpose::Api, stream + 2));
        backend.0.lock().has_long_shards = shape.plan.consumer.is_some_and(|consumer| consumer.has_long_shards);
        Self {
            api: Arc::default(),
            backend,
            futures: BTreeMap::new(),
            woken: Arc::default(),
            tamper: Tamper::default(),
            region_calls: 0,
        }
    }
}

impl Node {
    pub fn begin_call(&mut self, planned: ApiCall, kernel: &mut Kernel) {
        if planned.what == CallKind::Archive {
            return self.tick_archiver(kernel);
        }
        let Some((number, operation, body)) = kernel.api_call(planned) else { return };
        // The calls with which a run is checked come in crowds, and have no time in the plan.
        let arrived_ms = kernel.clock_us() / 1000;
        match planned.at_ms {
            0 => self.run_call(number, operation, body, arrived_ms, kernel),
            _ => self.on_call(IncomingCall::Api { number, operation, body, arrived_ms }, kernel),
        }
    }

    pub(super) fn run_call(
        &mut self,
        number: usize,
        operation: Operation,
        body: Bytes,
        arrived_ms: u64,
        kernel: &mut Kernel,
    ) {
        let api = self.api.api.clone();
        let backend = self.api.backend.clone();
        let has_waited = kernel.clock_us() / 1000 > arrived_ms + TOKEN_MS / 10;
        let future = async move {
            let rights = &Rights::all();
            let setting = &CallEnvironment { arrived_ms: Some(arrived_ms), ..CallEnvironment::of_region("sim") };
            let outcome = api.call(&backend, Call { operation, body, rights, meter: None, setting }).await;
            let too_old = || ApiError::from(DatabaseError::TooOld);
            if has_waited && outcome.result.as_ref().is_err_and(|error| error.message() == too_old().message()) {
                cover!("transaction.too_old_after_turn");
            }
            Output::Call(number, outcome)
        };
        self.api.futures.insert(Owner::Call(number), Box::pin(future));
        self.poll_api(Owner::Call(number), kernel);
    }

    pub fn begin_work(&mut self, number: u64, work: Work, kernel: &mut Kernel) {
        let api = self.api.api.clone();
        let backend = self.api.backend.clone();
        self.api.region_calls += 1;
        let owner = Owner::Region(self.api.region_calls);
        self.api.futures.insert(owner, Box::pin(async move { Output::Region(number, work.run(&api, &backend).await) }));
        self.poll_api(owner, kernel);
    }

    fn tick_archiver(&mut self, kernel: &mut Kernel) {
        let tick = Tick {
            now_us: kernel.now,
            partitions: self.shape.ring.partitions().get() as u16,
            may_fail: kernel.now < u64::from(self.shape.plan.run_ms) * 1000,
            known_bad: kernel.known_bad,
        };
        for (number, request) in kernel.api_clients.archiver.tick(tick) {
            say!(kernel, "node-{} gets request {number} of the archiver: {request:?}", self.me);
            let api = self.api.api.clone();
            let backend = self.api.backend.clone();
            let future = async move { Output::Archiver(number, request.serve(&api.database, &backend).await) };
            self.api.futures.insert(Owner::Archiver(number), Box::pin(future));
            self.poll_api(Owner::Archiver(number), kernel);
        }
    }

    /// Begins the next step of the background tasks.
    pub(super) fn api_work(&mut self, kernel: &mut Kernel) {
        if !self.lifecycle.is_serving || !self.view.ring_config.has_tables() {
            return kernel.node_after(IDLE_US, self.me, self.boot, NodeEvent::ApiWork);
        }
        let api = self.api.api.clone();
        let backend = self.api.backend.clone();
        self.api
            .futures
            .insert(Owner::Tasks, Box::pin(async move { Output::Tasks(api.database.work(&backend).await) }));
        self.poll_api(Owner::Tasks, kernel);
        if !self.api.futures.contains_key(&Owner::Indexes) && self.shape.plan.has_indexes() {
            let api = self.api.api.clone();
            let backend = self.api.backend.clone();
            let future = async move {
                api.database.run_delivery(&backend).await;
                unreachable!("the work for indexes never ends")
            };
            self.api.futures.insert(Owner::Indexes, Box::pin(future));
            self.poll_api(Owner::Indexes, kernel);
        }
    }

    pub(super) fn api_logged(&mut self, logged: Logged, kernel: &mut Kernel) {
        self.api.api.database.on_logged(logged, kernel.clock_us() / 1000);
        self.poll_woken_later(kernel);
    }

    pub(super) fn api_timer(&mut self, number: u64, kernel: &mut Kernel) {
        self.api.backend.answer(number, Err(Error::TimedOut));
        self.poll_woken_later(kernel);
    }

    pub(super) fn api_replied(&mut self, number: u64, mut result: Result<Response, Error>, kernel: &mut Kernel) {
        self.api.tamper.result(kernel.known_bad, number, &mut result);
        let extra =
            self.api.tamper.extra.drain(..).map(|(number, request)| SentRequest { number, request, leader: None });
        self.api.backend.0.lock().sent.extend(extra);
        self.api.backend.answer(number, result);
        self.poll_woken_later(kernel);
    }

    fn poll_woken_later(&mut self, kernel: &mut Kernel) {
        for owner in std::mem::take(&mut *self.api.woken.lock()) {
            let rng = &mut self.api.backend.0.lock().rng;
            let longest = *rng.pick(DELAYS_US);
            kernel.node_after(rng.below(longest), self.me, self.boot, NodeEvent::ApiPoll(owner));
        }
    }

    pub(super) fn poll_api(&mut self, owner: Owner, kernel: &mut Kernel) {
        let awaits_acceptance = self.possible_loss().is_some();
        let Some(future) = self.api.futures.get_mut(&owner) else { return };
        let mut mailbox = self.api.backend.0.lock();
        mailbox.now_ms = kernel.clock_us() / 1000;
        mailbox.leaderships = self.tables.driver().leaderships();
        let heeds_losses =
            !matches!(kernel.known_bad, Some(KnownBad::Table(BadTable::IndexNotRebuilt | BadTable::StreamNotReplaced)));
        mailbox.losses = if heeds_losses { self.maintenance.machine().extent_of_losses() } else { 0 };
        mailbox.wall_clock = match kernel.known_bad {
            Some(KnownBad::Table(BadTable::ExpiryByOwnClock)) => WallClock::certain(kernel.wall_us(self.me)),
            _ => self.tables.driver().wall_clock(kernel.clock_us()),
        };
        mailbox.awaits_acceptance = awaits_acceptance;
        mailbox.full = self.tables.driver().full_partitions();
        mailbox.is_strained = self.slow_disk > 1;
        drop(mailbox);
        let waker = Waker::from(Arc::new(OwnerWaker(owner, self.api.woken.clone())));
        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));

        for Timer { number, ms } in std::mem::take(&mut self.api.backend.0.lock().timers) {
            kernel.node_after(ms * 1000, self.me, self.boot, NodeEvent::ApiTimer(number));
        }
        let sent = std::mem::take(&mut self.api.backend.0.lock().sent);
        for SentRequest { number, mut request, leader } in sent {
            if let Owner::Call(call) = owner {
                kernel.api_goes_on(call);
            }
            if matches!(
                request.action,
                Action::Log(_)
                    | Action::Deliver { .. }
                    | Action::Transact(_)
                    | Action::PastLocks(_)
                    | Action::Shard { .. }
                    | Action::Region(_)
            ) {
                say!(kernel, "node-{} in p{}: request {number}: {:?}", self.me, request.partition, request.action);
                count(&request.action, kernel.wall_us(self.me));
            }
            if let Some(result) = tamper::withheld(kernel.known_bad, owner, &request) {
                self.api.backend.answer(number, result);
                continue;
            }
            self.api.tamper.request(kernel.known_bad, number, &mut request, kernel.now);
            self.begin_table_request(TableCaller::Api(number), request, leader, kernel);
        }
        self.poll_woken_later(kernel);
        let Poll::Ready(output) = polled else { return };
        self.api.futures.remove(&owner);
        match output {
            Output::Call(number, outcome) => {
                self.end_call(CallId::Api(number), kernel);
                kernel.api_response(number, &outcome.result);
            }
            Output::Archiver(number, response) => kernel.api_clients.archiver.on_response(number, response, kernel.now),
            Output::Region(number, response) => kernel.region_responses.push((number, response)),
            Output::Tasks(worked) => {
                self.observe_tasks(&worked, kernel);
                kernel.node_after(worked.pause_ms * 1000, self.me, self.boot, NodeEvent::ApiWork);
            }
        }
    }

    fn observe_tasks(&self, worked: &StepOutcome, kernel: &mut Kernel) {
        if let Some((table, items)) = &worked.expired {
            say!(kernel, "node-{} deletes {items} expired items of {table}", self.me);
            cover!("task.expired");
        }
        kernel.api_clients.repairs += self.api.api.database.take_repairs().into_values().sum::<u64>();
        for report in if worked.surveyed { self.api.api.database.reports(kernel.clock_us() / 1000) } else { Vec::new() }
        {
            say!(kernel, "node-{} has {report:?}", self.me);
            match report.kind {
                TaskKind::Deletion => cover!("task.deletion"),
                TaskKind::Purge => cover!("task.purge"),
                TaskKind::Upkeep if self.maintenance.machine().extent_of_losses() > 0 => cover!("index.rebuilt"),
                TaskKind::StreamSwitch => cover!("stream.switched_by_task"),
                _ => {}
            }
        }
    }
}

fn count(action: &Action, wall_us: u64) {
    match action {
        Action::Deliver { shipments, .. } if shipments.is_empty() => cover!("index.probed"),
        Action::Deliver { shipments, .. } if shipments[0].index.is(ConsumerKind::Stream) => cover!("stream.delivered"),
        Action::Deliver { .. } => cover!("index.delivered"),
        Action::Shard { change: ShardAction::Close, .. } => cover!("stream.shard_closed"),
        Action::Log(action) if matches!(**action, LogAction::Copy { .. }) => cover!("index.copied"),
        Action::Log(action) if matches!(**action, LogAction::Unsubscribe(_)) => cover!("index.unsubscribed"),
        Action::Region(step) if matches!(**step, RegionStep::Forget(_)) => cover!("region.tombstones_dropped"),
        Action::PastLocks(_) => cover!("transaction.read_waited"),
        Action::Transact(step) => match &**step {
            Step::Decide(Decided { verdict: Verdict::Commit(_), .. }) => cover!("transaction.committed"),
            Step::Decide(Decided { verdict: Verdict::Abort(reasons), .. }) if reasons.is_empty() => {
                cover!("transaction.resolved")
            }
            Step::Unlock { commit: true, time_us: time_us @ 1.., .. } if time_us + LATE_UNLOCK_US < wall_us => {
                cover!("transaction.late_unlock")
            }
            Step::AtOnce { .. } => cover!("transaction.at_once"),
            Step::Forget { .. } => cover!("transaction.forgotten"),
            _ => {}
        },
        _ => {}
    }
}
