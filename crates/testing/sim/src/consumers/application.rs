//! The application of a story: its table, and its writers. Each put has a value `v` that no other has.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use dynamo_dynamodb_client::{
    host::Host,
    json::{list, text},
};
use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use super::{Finding, stage::Stage};

/// A lull begins and ends this long before the writers stop.
const LULL_MS: u64 = 3000;
const LAST_WRITES_MS: u64 = 20;

/// Writes to a table, and remembers which puts were acknowledged.
pub struct Application {
    stage: Rc<Stage>,
    pub items: u64,
    pub next_value: Cell<u64>,
    /// The values of the acknowledged puts.
    pub acknowledged: RefCell<BTreeSet<u64>>,
    in_flight: Cell<u32>,
}

pub fn key(item: u64) -> Value {
    json!({ "id": { "N": item.to_string() } })
}

/// The value of an attribute that is a number.
pub fn number(attribute: &Value) -> Option<u64> {
    text(&attribute["N"]).parse().ok()
}

/// The definition of a global index on one attribute.
pub fn index(name: &str, attribute: &str) -> Value {
    let key = json!([{ "AttributeName": attribute, "KeyType": "HASH" }]);
    json!({ "IndexName": name, "KeySchema": key, "Projection": { "ProjectionType": "KEYS_ONLY" } })
}

pub fn stream() -> Value {
    json!({ "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" })
}

impl Application {
    pub fn new(stage: &Rc<Stage>, items: u64) -> Rc<Self> {
        let stage = stage.clone();
        Rc::new(Self { stage, items, next_value: 0.into(), acknowledged: RefCell::default(), in_flight: 0.into() })
    }

    /// Changes a table's definition. A refusal is ignored: either an earlier attempt has succeeded, or the story's next
    /// steps fail.
    pub async fn change(&self, operation: Operation, table: &str, mut call: Value) {
        call["TableName"] = table.into();
        self.stage.note(&format!("{operation:?} {call}"));
        self.stage.call_with_retries(operation, &call).await.ok();
        self.stage.aws.forget_descriptions();
    }

    pub async fn create(&self, table: &str, has_stream: bool) {
        let call = json!({
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "BillingMode": "PAY_PER_REQUEST",
            "StreamSpecification": has_stream.then(stream),
        });
        self.change(Operation::CreateTable, table, call).await;
    }

    pub async fn add_index(&self, table: &str, name: &str, attribute: &str) {
        let call = json!({
            "AttributeDefinitions": [{ "AttributeName": attribute, "AttributeType": "N" }],
            "GlobalSecondaryIndexUpdates": [{ "Create": index(name, attribute) }],
        });
        self.change(Operation::UpdateTable, table, call).await;
    }

    /// An item with a new value. A few items do not fit an index on `g`, and a few expire soon.
    pub fn item(&self, id: u64) -> Value {
        let value = self.next_value.replace(self.next_value.get() + 1);
        let mut item = key(id);
        item["v"] = json!({ "N": value.to_string() });
        item["g"] = if self.stage.permille(30) { json!({ "S": "unfit" }) } else { json!({ "N": "1" }) };
        if self.stage.permille(50) {
            item["until"] = json!({ "N": (self.stage.wall_ms() / 1000 + self.stage.below(30)).to_string() });
        }
        item
    }

    /// Begins one write, and does not wait for it.
    fn begin(self: &Rc<Self>, operation: Operation, call: Value, first_value: u64) {
        let values = first_value..self.next_value.get();
        let application = self.clone();
        self.in_flight.update(|count| count + 1);
        self.stage.spawn(async move {
            if application.stage.call(operation, &call).await.is_ok() {
                application.acknowledged.borrow_mut().extend(values);
            }
            application.in_flight.update(|count| count - 1);
        });
    }

    /// Puts each item once.
    pub async fn fill(self: &Rc<Self>, table: &str) {
        for id in 0..self.items {
            let value = self.next_value.get();
            self.begin(Operation::PutItem, json!({ "TableName": table, "Item": self.item(id) }), value);
        }
        self.stage.host().within(2000, self.until_idle()).await;
    }

    /// Writes until a time, and most busily just before it. Then AWS hides what is written.
    pub async fn write_until(self: &Rc<Self>, table: &str, until_ms: u64) {
        let stage = &self.stage;
        stage.aws.hides_from_ms.set(until_ms.saturating_sub(stage.pick(&[300, 1500])));
        let pause_ms = stage.pick(&[60, 250, 250]);
        while let left_ms @ 1.. = until_ms.saturating_sub(stage.now_ms()) {
            if stage.plan.has_lull && (LAST_WRITES_MS + 1..LULL_MS).contains(&left_ms) {
                stage.sleep(left_ms - LAST_WRITES_MS).await;
                continue;
            }
            let id = stage.below(self.items);
            let value = self.next_value.get();
            let put = |id| json!({ "TableName": table, "Item": self.item(id) });

            // A fifth of the writes are deletions, and two fifths are transactions of two puts.
            match stage.below(5) {
                0 => self.begin(Operation::DeleteItem, json!({ "TableName": table, "Key": key(id) }), value),
                1 | 2 => {
                    let puts = [id, (id + 1) % self.items].map(|id| json!({ "Put": put(id) }));
                    self.begin(Operation::TransactWriteItems, json!({ "TransactItems": puts }), value);
                }
                _ => self.begin(Operation::PutItem, put(id), value),
            }
            stage.sleep(stage.below(pause_ms.min(left_ms / 3))).await;
        }
    }

    pub async fn until_idle(&self) {
        self.stage.host().until(|| self.in_flight.get() == 0).await;
    }

    /// The items of a table, by their ids.
    pub async fn scan(&self, table: &str) -> Result<BTreeMap<u64, Value>, Finding> {
        let mut call = json!({ "TableName": table, "ConsistentRead": true });
        let mut items = BTreeMap::new();
        loop {
            let page = self.stage.must_call(Operation::Scan, &call).await?;
            items.extend(list(&page["Items"]).map(|item| (number(&item["id"]).expect("it is the key"), item.clone())));
            call["ExclusiveStartKey"] = page["LastEvaluatedKey"].clone();
            if call["ExclusiveStartKey"].is_null() {
                return Ok(items);
            }
        }
    }
}
