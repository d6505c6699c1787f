//! A node to make calls to. Calls are about the table `things`, unless they name another one.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use dynamo_dynamodb_server::{
    Api, ApiError, Backend, BoxFuture, Call, CallEnvironment, Database, Operation, Rights, attempt::CallAttempt,
};
use dynamo_item::{Error, partition_of};
use dynamo_policy::{Policy, PolicyKind, TableLists};
use dynamo_table_layer::tasks::{StepOutcome, TaskReport};
use parking_lot::MutexGuard;
pub use serde_json::{Value as Json, json};

use crate::{
    limits::Counted,
    memory::{Memory, State},
};

pub const MINUTE_MS: u64 = 60_000;

pub struct Node {
    pub rights: Rights,
    /// The region for which calls are signed. They may be relayed to it.
    pub signed_for: Option<&'static str>,
    pub meter: Option<Counted>,
    pub arrived_ms: Option<u64>,
    pub attempt: Option<CallAttempt>,
    memory: Arc<Memory>,
    pub api: Api,
}

/// Time passes while the future waits.
fn finish<T>(memory: &Memory, mut future: BoxFuture<'_, T>) -> T {
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
        let mut state = memory.0.lock();
        state.now_ms += u64::from(std::mem::take(&mut state.is_awaited));
    }
}

pub fn with(mut object: Json, more: Json) -> Json {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

pub fn operation_named(name: &str) -> Result<Operation, ApiError> {
    let of_streams = Operation::from_target(&format!("DynamoDBStreams_20120810.{name}"));
    of_streams.or_else(|_| Operation::from_target(&format!("DynamoDB_20120810.{name}")))
}

/// Those of these parameters that the operation has.
pub fn taken_by(operation: &str, mut parameters: Json) -> Json {
    let operation = operation_named(operation);
    parameters.as_object_mut().unwrap().retain(|name, _| operation.as_ref().is_ok_and(|known| known.has_field(name)));
    parameters
}

pub fn about_things(operation: &str) -> Json {
    taken_by(operation, json!({"TableName": "things"}))
}

pub fn parsed(text: &str) -> Json {
    serde_json::from_str(text).unwrap()
}

/// The keys are `p`, a string, and `s`. The index `by_i` has the key `i`, and shows `shown`.
pub fn definition(sort_type: &str) -> Json {
    let attribute = |name, kind| json!({"AttributeName": name, "AttributeType": kind});
    let keys = |sort| json!([{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]);
    let projection = json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": ["shown"]});
    json!({
        "AttributeDefinitions": [attribute("p", "S"), attribute("s", sort_type), attribute("i", sort_type)],
        "KeySchema": keys("s"),
        "LocalSecondaryIndexes": [{"IndexName": "by_i", "KeySchema": keys("i"), "Projection": projection}],
        "BillingMode": "PAY_PER_REQUEST",
    })
}

/// The rights of a key with the lists `read`, `write` and `manage`.
pub fn lists(read: &[&str], write: &[&str], manage: &[&str]) -> Rights {
    let [read, write, manage] = [read, write, manage].map(|names| names.iter().map(ToString::to_string).collect());
    Rights::of_policy("user/app", TableLists { read, write, manage }.policy())
}

pub fn policy_text(statements: &Json) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// The rights of the role `app` with these statements.
pub fn role(statements: &Json) -> Rights {
    Rights::of_policy("role/app", Policy::parse(&policy_text(statements), PolicyKind::Identity).unwrap())
}

pub fn key(partition: &str, sort: usize) -> Json {
    json!({"p": {"S": partition}, "s": {"N": sort.to_string()}})
}

impl Node {
    pub fn empty() -> Node {
        Node {
            rights: Rights::all(),
            signed_for: None,
            meter: None,
            arrived_ms: None,
            attempt: None,
            memory: Arc::default(),
            api: Api::default(),
        }
    }

    pub fn with_table(sort_type: &str) -> Node {
        let node = Node::empty();
        node.ok("CreateTable", definition(sort_type));
        node
    }

    /// Another node of the same cluster.
    pub fn peer(&self) -> Node {
        Node { memory: self.memory.clone(), ..Node::empty() }
    }

    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.memory.0.lock()
    }

    pub fn fail(&self, partition_key: &str, error: Error) {
        self.state().failing.insert(partition_of(self.memory.partitions(), partition_key.as_bytes()), error);
    }

    pub fn raw(&self, operation: &str, body: Vec<u8>) -> Result<Json, ApiError> {
        let outcome = self.outcome(operation_named(operation)?, body);
        outcome.result.map(|response| serde_json::from_slice(&response).unwrap())
    }

    /// The result of a call, and its report.
    pub fn outcome(&self, operation: Operation, body: Vec<u8>) -> dynamo_dynamodb_server::CallOutcome {
        let setting = &CallEnvironment {
            host: "node:1",
            may_relay: self.signed_for.is_some(),
            arrived_ms: self.arrived_ms,
            attempt: self.attempt,
            ..CallEnvironment::of_region(self.signed_for.unwrap_or("here"))
        };
        let meter = self.meter.as_ref().map(|meter| meter as _);
        let call = Call { operation, body: body.into(), rights: &self.rights, meter, setting };
        finish(&self.memory, self.api.call(&*self.memory, call))
    }

    /// Runs work that is no call of the API.
    pub fn run<'a, T>(&'a self, work: impl FnOnce(&'a Database, &'a dyn Backend) -> BoxFuture<'a, T>) -> T {
        finish(&self.memory, work(&self.api.database, &*self.memory))
    }

    pub fn call(&self, operation: &str, parameters: Json) -> Result<Json, ApiError> {
        self.raw(operation, with(about_things(operation), parameters).to_string().into())
    }

    #[track_caller]
    pub fn ok(&self, operation: &str, parameters: Json) -> Json {
        self.call(operation, parameters).unwrap()
    }

    /// The call must fail, with this text in the error's name or message.
    #[track_caller]
    pub fn refuses(&self, operation: &str, parameters: Json, text: &str) -> ApiError {
        let error = self.call(operation, parameters).expect_err(text);
        assert!(error.to_string().contains(text), "{text:?} is not in {error}");
        error
    }

    #[track_caller]
    pub fn put(&self, item: Json) {
        self.ok("PutItem", json!({"Item": item}));
    }

    #[track_caller]
    pub fn get(&self, key: Json) -> Json {
        self.ok("GetItem", json!({"Key": key}))["Item"].take()
    }

    /// The items of each page.
    pub fn pages(&self, operation: &str, mut parameters: Json) -> Vec<Vec<Json>> {
        let mut pages = Vec::new();
        while pages.is_empty() || !parameters["ExclusiveStartKey"].is_null() {
            let mut page = self.ok(operation, parameters.clone());
            parameters["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            pages.push(page["Items"].as_array().unwrap().clone());
        }
        pages
    }

    /// One step of the background tasks, and the pause after it.
    pub fn work(&self) -> StepOutcome {
        let worked = finish(&self.memory, self.api.database.work(&*self.memory));
        self.state().now_ms += worked.pause_ms;
        worked
    }

    /// Lets time pass like [`Node::sweep`], while the node also keeps the indexes. Each call starts new loops.
    pub fn keep_indexes(&self, duration_ms: u64) {
        self.go_on(&mut self.api.database.run_delivery(&*self.memory), duration_ms);
    }

    /// The same with loops that have run before.
    pub fn go_on(&self, indexes: &mut BoxFuture<'_, ()>, duration_ms: u64) {
        let mut work_ms = 0;
        let until_ms = self.memory.now_ms() + duration_ms;
        for now_ms in (self.memory.now_ms()..until_ms).step_by(10) {
            self.state().now_ms = now_ms;
            while now_ms >= work_ms {
                work_ms = now_ms + finish(&self.memory, self.api.database.work(&*self.memory)).pause_ms;
            }
            let logged = std::mem::take(&mut self.state().logged);
            for logged in logged {
                self.api.database.on_logged(logged, now_ms);
            }
            for _ in 0..10 {
                assert!(indexes.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            }
        }
    }

    pub fn tasks(&self) -> Vec<TaskReport> {
        self.api.database.reports(self.memory.now_ms())
    }

    /// Lets time pass, while the node leads all partitions.
    pub fn sweep(&self, duration_ms: u64) -> Vec<StepOutcome> {
        let until_ms = self.memory.now_ms() + duration_ms;
        std::iter::from_fn(|| (self.memory.now_ms() < until_ms).then(|| self.work())).collect()
    }
}
