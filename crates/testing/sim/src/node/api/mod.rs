//! Runs the DynamoDB API and the background tasks, as `node/src/dynamodb/backend.rs` does in a real node.
//!
//! This is a small executor. It polls a woken future after a random delay, so other events come between any two polls.
//! The futures end with the node's process.

mod backend;

use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use dynamo_database::tasks::{TaskKind, Worked};
use dynamo_dynamodb::{Api, BoxFuture, Call, Outcome, Rights};
use dynamo_item::{Action, Condition, Error, Mutation, Request, Response, TableId};
use parking_lot::Mutex;

use self::backend::SimBackend;
use super::Node;
use crate::{
    api_plan::ApiCall,
    chance::{Chance, For},
    coverage::cover,
    known_bad::{BadTable, KnownBad},
    world::{Kernel, NodeEvent, Shape, say},
};

/// Marks the callers of the requests that the API makes.
pub const API_CALLER: u64 = 1 << 59;
/// The longest times for which a woken future may wait for a thread.
const DELAYS_US: &[u64] = &[50, 50, 50, 50, 50, 50, 2_000, 30_000];
/// How often the background tasks check whether the node serves tables.
const IDLE_US: u64 = 1_000_000;

/// Names a future.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A client's call, by its number.
    Call(usize),
    /// A step of the background tasks.
    Tasks,
}

enum Output {
    Call(usize, Outcome),
    Tasks(Worked),
}

/// The API of a node, and its futures.
pub struct ApiTask {
    api: Arc<Api>,
    backend: SimBackend,
    futures: BTreeMap<Owner, BoxFuture<'static, Output>>,
    woken: Arc<Mutex<Vec<Owner>>>,
}

struct OwnerWaker(Owner, Arc<Mutex<Vec<Owner>>>);

impl Wake for OwnerWaker {
    fn wake(self: Arc<Self>) {
        self.1.lock().push(self.0);
    }
}

impl ApiTask {
    pub fn new(shape: &Shape, stream: u64) -> Self {
        let backend = SimBackend::new(shape.ring.partitions(), Chance::new(shape.plan.seed, For::Api, stream + 2));
        Self { api: Arc::default(), backend, futures: BTreeMap::new(), woken: Arc::default() }
    }
}

impl Node {
    pub fn begin_call(&mut self, planned: ApiCall, kernel: &mut Kernel) {
        let Some((number, operation, body)) = kernel.api_call(planned) else { return };
        let (api, backend) = (self.api.api.clone(), self.api.backend.clone());
        let future = async move {
            let rights = &Rights::all();
            let call = Call { operation, body, rights, region: "sim", host: "sim", volumes_encrypted: false };
            Output::Call(number, api.call(&backend, call).await)
        };
        self.api.futures.insert(Owner::Call(number), Box::pin(future));
        self.poll_api(Owner::Call(number), kernel);
    }

    /// Begins the next step of the background tasks.
    pub(super) fn api_work(&mut self, kernel: &mut Kernel) {
        if self.stopping || !self.serves_tables() {
            return kernel.node_after(IDLE_US, self.me, self.life, NodeEvent::ApiWork);
        }
        let (api, backend) = (self.api.api.clone(), self.api.backend.clone());
        self.api.futures.insert(Owner::Tasks, Box::pin(async move { Output::Tasks(api.work(&backend).await) }));
        self.poll_api(Owner::Tasks, kernel);
    }

    pub(super) fn api_replied(&mut self, caller: u64, result: Result<Response, Error>, kernel: &mut Kernel) {
        self.api.backend.answer(caller & !API_CALLER, result);
        self.poll_woken_later(kernel);
    }

    fn poll_woken_later(&mut self, kernel: &mut Kernel) {
        for owner in std::mem::take(&mut *self.api.woken.lock()) {
            let chance = &mut self.api.backend.0.lock().chance;
            let longest = *chance.pick(DELAYS_US);
            kernel.node_after(chance.below(longest), self.me, self.life, NodeEvent::ApiPoll(owner));
        }
    }

    pub(super) fn poll_api(&mut self, owner: Owner, kernel: &mut Kernel) {
        let Some(future) = self.api.futures.get_mut(&owner) else { return };
        let mut mailbox = self.api.backend.0.lock();
        (mailbox.now_ms, mailbox.wall_ms) = (kernel.clock_us() / 1000, kernel.wall_ms(self.me));
        mailbox.leaderships = self.tables.machine.leaderships();
        drop(mailbox);
        let waker = Waker::from(Arc::new(OwnerWaker(owner, self.api.woken.clone())));
        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));

        let sent = std::mem::take(&mut self.api.backend.0.lock().sent);
        for (number, mut request, leader) in sent {
            if let Owner::Call(call) = owner {
                kernel.api_goes_on(call);
            }
            tamper(kernel.known_bad, &mut request);
            self.drive_tables(kernel, |tables, now| tables.begin_as(API_CALLER | number, request, leader, now));
        }
        self.poll_woken_later(kernel);
        let Poll::Ready(output) = polled else { return };
        self.api.futures.remove(&owner);
        match output {
            Output::Call(number, outcome) => kernel.api_answer(number, &outcome.result),
            Output::Tasks(worked) => {
                self.observe_tasks(&worked, kernel);
                kernel.node_after(worked.pause_ms * 1000, self.me, self.life, NodeEvent::ApiWork);
            }
        }
    }

    fn observe_tasks(&self, worked: &Worked, kernel: &mut Kernel) {
        if let Some((table, items)) = &worked.expired {
            say!(kernel, "node-{} deletes {items} expired items of {table}", self.me);
            cover!("task.expired");
        }
        for report in if worked.surveyed { self.api.api.tasks() } else { Vec::new() } {
            say!(kernel, "node-{} has {report:?}", self.me);
            match report.kind {
                TaskKind::Deletion => cover!("task.deletion"),
                TaskKind::Purge => cover!("task.purge"),
                TaskKind::Expiry | TaskKind::Marker => {}
            }
        }
    }
}

/// The known-bad variants of the catalog and of expiry.
fn tamper(known_bad: Option<KnownBad>, request: &mut Request) {
    match (known_bad, &mut request.action) {
        (Some(KnownBad::Table(BadTable::ExpiryUnconditional)), Action::WriteMany(writes)) => {
            writes.iter_mut().for_each(|(_, mutation)| *mutation = Mutation::Delete(Condition::Always));
        }
        (Some(KnownBad::Table(BadTable::NoDropMarkers)), _) if request.table.marks().is_some() => {
            request.table = TableId::of_bucket("elsewhere");
        }
        _ => {}
    }
}
