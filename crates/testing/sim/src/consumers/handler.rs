//! A trigger's handler. It fails in many ways, and works on when its caller has gone.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    rc::Rc,
};

use dynamo_copy_and_trigger::host::{HandlerClient, Invocation};
use dynamo_dynamodb_client::{
    host::{Host, HttpResponse, LocalBoxFuture},
    json::{list, text},
};
use serde_json::{Value, json};

use super::{application::number, stage::Stage};

/// No call takes longer. That is more than the lease.
pub const CALL_MAX_MS: u64 = 15_000;

pub struct SimHandler {
    stage: Rc<Stage>,
    /// Of a thousand calls, how many fail, and how many are slow.
    pub failing: Cell<u32>,
    pub slow: Cell<u32>,
    /// The ids of the records that it has applied, in that order.
    pub applied: RefCell<Vec<String>>,
    /// The items of the calls that are under way.
    busy: RefCell<BTreeSet<u64>>,
    /// An item that two calls have had at once.
    pub contested: Cell<Option<u64>>,
}

pub fn item_of(record: &Value) -> u64 {
    number(&record["dynamodb"]["Keys"]["id"]).expect("a record has its key")
}

impl SimHandler {
    pub fn new(stage: &Rc<Stage>) -> Rc<Self> {
        Rc::new(Self {
            stage: stage.clone(),
            failing: stage.pick(&[0, 100, 400]).into(),
            slow: stage.pick(&[0, 10, 60]).into(),
            applied: RefCell::default(),
            busy: RefCell::default(),
            contested: None.into(),
        })
    }

    /// Applies a batch. If the call fails, it applies only a prefix, and reports that in one of several ways.
    async fn work(&self, event: &Value, takes_ms: u64) -> Invocation {
        let stage = &self.stage;
        let records = Vec::from_iter(list(&event["Records"]));
        let items = BTreeSet::from_iter(records.iter().copied().map(item_of));
        for item in &items {
            if !self.busy.borrow_mut().insert(*item) {
                stage.note(&format!("two calls have the item {item}"));
                self.contested.set(Some(*item));
            }
        }
        stage.sleep(takes_ms).await;
        self.busy.borrow_mut().retain(|item| !items.contains(item));

        let count = records.len();
        let done = if stage.permille(self.failing.get()) { stage.below(count as u64) as usize } else { count };
        self.applied.borrow_mut().extend(records[..done].iter().map(|record| text(&record["eventID"]).to_owned()));
        let response = |status, is_error, body: &str| Invocation::Answered {
            response: HttpResponse { status, body: body.to_owned().into() },
            is_error,
        };
        let Some(failed) = records.get(done) else { return response(200, false, stage.pick(&["", "null", "{}"])) };
        let failures = json!({ "batchItemFailures": [{ "itemIdentifier": failed["dynamodb"]["SequenceNumber"] }] });
        match stage.below(8) {
            0 => response(200, false, r#"{"errorMessage":"\ud83d"}"#),
            1 => response(200, false, r#"{"errorMessage":"no"}"#),
            2 => response(200, true, "{}"),
            3 => response(stage.pick(&[400, 429, 500]), false, ""),
            4 => Invocation::BrokenOff("it has crashed".to_owned()),
            _ => response(200, false, &failures.to_string()),
        }
    }
}

/// The connection of one process to the handler.
pub struct SimFunction(pub Rc<SimHandler>);

impl HandlerClient for SimFunction {
    fn post(&self, body: String) -> LocalBoxFuture<'_, Invocation> {
        let handler = self.0.clone();
        let stage = &self.0.stage;
        let takes_ms = stage.below(if stage.permille(handler.slow.get()) { CALL_MAX_MS - 100 } else { 40 });
        let response = Rc::new(RefCell::new(None));
        let result = response.clone();

        // The handler works in a task of its own, so that it goes on if the caller is killed.
        stage.spawn(async move {
            let event = serde_json::from_str(&body).expect("an event is JSON");
            result.replace(Some(handler.work(&event, takes_ms).await));
        });
        Box::pin(async move {
            stage.sleep(takes_ms).await;
            loop {
                stage.sleep(5).await;
                if let Some(reply) = response.take() {
                    return reply;
                }
            }
        })
    }

    fn redacted_address(&self) -> String {
        "the handler".to_owned()
    }
}
