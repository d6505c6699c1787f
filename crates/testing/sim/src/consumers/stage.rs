//! What all actors of a story share: the clock, the random numbers, and the connection to the cluster.

use std::{
    cell::{RefCell, RefMut},
    ops::Range,
    rc::Rc,
};

use bytes::Bytes;
use dynamo_dynamodb_client::{
    Client, Error, Result, Rule,
    host::{Host, HttpResponse, LocalBoxFuture, Transport},
};
use dynamo_dynamodb_server::Operation;
use dynamo_table_layer::regions::replicator::ReplicatorHost;
use serde_json::{Value, json};

use super::{Finding, aws::Aws};
use crate::{
    Plan,
    consumer_plan::ConsumerPlan,
    known_bad::KnownBad,
    regions::{
        Work,
        wire::{CallError, RegionClient},
    },
    rng::{Purpose, Rng},
    world::EPOCH_MS,
};

const TIMEOUT_MS: u64 = 120_000;
/// A write whose connection has broken arrives this late at most. In a way back, a later one would look like a
/// forgotten writer's.
const LOST_WRITE_MS: u64 = 9000;
const LOST_WRITE_BACK_MS: u64 = 3000;

/// The host on which the copy, the trigger and the application run.
pub struct Stage {
    pub plan: ConsumerPlan,
    /// When the cluster's faults end.
    pub calm_ms: u64,
    pub aws: Aws,
    region: RegionClient,
    rng: RefCell<Rng>,
    broken_rule: Option<Rule>,
    spawned: RefCell<Vec<LocalBoxFuture<'static, ()>>>,
}

impl Stage {
    pub fn new(region: RegionClient, run_plan: &Plan, plan: ConsumerPlan, known_bad: Option<KnownBad>) -> Self {
        let mut rng = Rng::new(run_plan.seed, Purpose::Consumers, 0);
        Self {
            plan,
            calm_ms: run_plan.run_ms.into(),
            aws: Aws::new(&mut rng),
            region,
            rng: rng.into(),
            broken_rule: if let Some(KnownBad::Consumers(rule)) = known_bad { Some(rule) } else { None },
            spawned: RefCell::default(),
        }
    }

    fn rng(&self) -> RefMut<'_, Rng> {
        self.rng.borrow_mut()
    }

    pub fn permille(&self, chances: u32) -> bool {
        self.rng().permille(chances)
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.rng().below(bound)
    }

    pub fn pick<T: Copy>(&self, from: &[T]) -> T {
        *self.rng().pick(from)
    }

    pub fn host(&self) -> &dyn Host {
        self
    }

    /// Begins work that outlives its caller.
    pub fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        self.spawned.borrow_mut().push(Box::pin(work));
    }

    pub fn take_spawned(&self) -> Vec<LocalBoxFuture<'static, ()>> {
        self.spawned.take()
    }

    /// Makes one call to any node.
    pub async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        match self.region.call(0, None, Work::Api(operation, parameters.to_string().into())).await {
            Ok(json) => Ok(serde_json::from_slice(&json).expect("the API answers with JSON")),
            Err(CallError::Api(error)) => {
                Err(Error::Api { name: error.name().to_owned(), message: error.message().to_owned() })
            }
            Err(error @ (CallError::NoNode | CallError::TimedOut)) => Err(Error::Unavailable(error.to_string())),
        }
    }

    /// Makes a call, and repeats it after each transient error.
    pub async fn call_with_retries(&self, operation: Operation, parameters: &Value) -> Result<Value> {
        loop {
            match self.call(operation, parameters).await {
                Err(error) if error.is_transient() => self.sleep(200).await,
                response => return response,
            }
        }
    }

    /// Like [`Stage::call_with_retries`], for a call that has to succeed. An error is a violation.
    pub async fn must_call(&self, operation: Operation, parameters: &Value) -> Result<Value, Finding> {
        let refused = |error| Finding::new("availability", format!("{operation:?} fails: {error}"));
        self.call_with_retries(operation, parameters).await.map_err(refused)
    }

    /// A client of the product's own kind, with a new connection.
    pub fn client(self: &Rc<Self>, is_aws: bool) -> Client {
        let stage = self.clone();
        let transport = Box::new(Connection::new(self, is_aws));
        Client {
            host: self.clone(),
            transport,
            timeout_ms: TIMEOUT_MS,
            on_wait: Box::new(move |why| stage.waiting(why)),
        }
    }
}

impl Host for Stage {
    fn now_ms(&self) -> u64 {
        self.region.now_ms()
    }

    fn wall_ms(&self) -> u64 {
        EPOCH_MS + self.now_ms()
    }

    fn sleep(&self, ms: u64) -> LocalBoxFuture<'_, ()> {
        self.region.sleep(ms)
    }

    fn random(&self) -> u64 {
        self.rng().next()
    }

    fn note(&self, line: &str) {
        super::copy::count_branches(line);
        self.region.wire.lock().messages.push(line.to_owned());
    }

    fn waiting(&self, why: &str) {
        self.note(&format!("waiting: {why}"));
    }

    fn broken_rule(&self) -> Option<Rule> {
        self.broken_rule
    }
}

/// The connection of one process to the cluster, or to the model of AWS in front of it.
pub struct Connection {
    stage: Rc<Stage>,
    is_aws: bool,
    id: u64,
    /// In this time, no call gets through.
    pub cut_ms: Range<u64>,
}

impl Connection {
    pub fn new(stage: &Rc<Stage>, is_aws: bool) -> Self {
        Self { stage: stage.clone(), is_aws, id: stage.random(), cut_ms: 0..0 }
    }

    async fn exchange(&self, operation: Operation, parameters: Value) -> Result<HttpResponse> {
        let stage = &self.stage;
        let broken = || Err(Error::Unavailable("the connection has broken".to_owned()));
        if self.cut_ms.contains(&stage.now_ms()) {
            return broken();
        }

        // The caller sees a broken connection, but its write still arrives later.
        if operation == Operation::BatchWriteItem && stage.permille(stage.plan.lost_writes) {
            let later = stage.clone();
            let is_back = parameters["RequestItems"].get(super::copy::OLD).is_some();
            stage.spawn(async move {
                later.sleep(later.below(if is_back { LOST_WRITE_BACK_MS } else { LOST_WRITE_MS })).await;
                later.call(operation, &parameters).await.ok();
            });
            return broken();
        }

        let response = if self.is_aws {
            stage.aws.serve(stage, self.id, operation, parameters).await
        } else {
            stage.call(operation, &parameters).await
        };
        Ok(match response {
            Ok(Value::Null) => HttpResponse { status: 200, body: Bytes::new() },
            Ok(response) => HttpResponse { status: 200, body: response.to_string().into() },
            Err(Error::Api { name, message }) => {
                HttpResponse { status: 400, body: json!({ "__type": name, "message": message }).to_string().into() }
            }
            Err(lost) => return Err(lost),
        })
    }
}

impl Transport for Connection {
    fn send<'a>(&'a self, operation: Operation, parameters: &'a Value) -> LocalBoxFuture<'a, Result<HttpResponse>> {
        Box::pin(self.exchange(operation, parameters.clone()))
    }

    fn can_renew(&self) -> bool {
        false
    }
}
