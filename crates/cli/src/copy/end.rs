//! One end of a copy: a server of the DynamoDB API. Each call waits through throttling and outages.

use std::{cell::Cell, time::Duration};

use dynamo_dynamodb::Operation;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    failure::Failure,
    tables::{
        api::{Api, CallError, Insistence},
        cells::inert,
        description::{Description, list, text},
    },
};

/// The most items of a `BatchWriteItem`.
pub const BATCH_ITEMS: usize = 25;
/// As JSON they take much more, and a request has at most 16 MiB.
const BATCH_BYTES: usize = 1 << 20;
const UNIT_BYTES: usize = 4096;
/// The most read units of one page of a scan.
const PAGE_UNITS: f64 = 256.0;

/// Spreads reads over time. A call is paid for in advance, by an estimate that is corrected afterwards.
pub struct Budget {
    units_per_s: Option<f64>,
    paid_until: Cell<Instant>,
}

impl Budget {
    /// `None`: no limit.
    pub fn new(units_per_s: Option<u32>) -> Self {
        Self { units_per_s: units_per_s.map(f64::from), paid_until: Cell::new(Instant::now()) }
    }

    /// What one call should cost at most.
    fn portion(&self) -> f64 {
        self.units_per_s.map_or(PAGE_UNITS, |units| (units / 4.0).clamp(1.0, PAGE_UNITS))
    }

    async fn take(&self, units: f64) {
        // Another call may be corrected meanwhile.
        while self.paid_until.get() > Instant::now() {
            sleep_until(self.paid_until.get()).await;
        }
        self.paid_until.set(Instant::now());
        self.correct(units);
    }

    fn correct(&self, units: f64) {
        let Some(per_s) = self.units_per_s else { return };
        let (time, until) = (Duration::from_secs_f64(units.abs() / per_s), self.paid_until.get());
        self.paid_until.set(if units > 0.0 { until + time } else { until.checked_sub(time).unwrap_or(until) });
    }
}

/// The source or the target.
pub struct End {
    /// "source" or "target".
    pub role: &'static str,
    /// The start of its flags.
    pub flag: &'static str,
    pub api: Api,
    pub streams: Api,
    pub how: Insistence,
    pub budget: Budget,
    pub is_aws: bool,
}

/// One segment of a scan.
pub struct Pages {
    call: Value,
    /// With a budget, a page has only as many items as one portion pays for.
    limit: f64,
}

impl Pages {
    /// `after` is the last key of the page before, or null.
    pub fn new(table: &str, (segment, segments): (usize, usize), after: Value) -> Self {
        let mut call = json!({
            "TableName": table, "ConsistentRead": true, "ReturnConsumedCapacity": "TOTAL",
            "Segment": segment, "TotalSegments": segments,
        });
        if !after.is_null() {
            call["ExclusiveStartKey"] = after;
        }
        Self { call, limit: 1.0 }
    }

    /// The last key of the last page. It is null at the end.
    pub fn after(&self) -> &Value {
        &self.call["ExclusiveStartKey"]
    }
}

impl End {
    pub async fn try_call(&self, operation: Operation, parameters: &Value) -> Result<Value, CallError> {
        let api = if operation == Operation::DescribeStream { &self.streams } else { &self.api };
        api.insist(&self.how, operation, parameters).await
    }

    pub async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, Failure> {
        self.try_call(operation, parameters).await.map_err(|error| self.failure(operation, error))
    }

    pub fn failure(&self, operation: Operation, error: CallError) -> Failure {
        let is_of_keys = ["UnrecognizedClientException", "InvalidSignatureException"].iter().any(|its| error.is(its));
        let failure = match error {
            CallError::Refused { message, .. } if is_of_keys => {
                Failure::usage(inert(&message)).and(&format!("Name its credentials with {}-profile", self.flag))
            }
            CallError::Refused { name, message } if name == "ResourceNotFoundException" => {
                Failure::usage(inert(&message))
            }
            error => error.into(),
        };
        let Failure::Told(exit, why) = failure else { return failure };
        Failure::Told(exit, format!("{} fails at the {}: {why}", operation.name(), self.role))
    }

    /// `None` if there is no such table.
    pub async fn find(&self, table: &str) -> Result<Option<Description>, Failure> {
        match self.try_call(Operation::DescribeTable, &json!({ "TableName": table })).await {
            Ok(mut answer) => Ok(Some(Description(answer["Table"].take()))),
            Err(error) if error.is("ResourceNotFoundException") => Ok(None),
            Err(error) => Err(self.failure(Operation::DescribeTable, error)),
        }
    }

    /// The table with this [`identity`]. An empty one matches any table.
    pub async fn describe(&self, table: &str, id: &str) -> Result<Description, Failure> {
        let role = self.role;
        match self.find(table).await? {
            Some(found) if id.is_empty() || identity(&found) == id => Ok(found),
            Some(_) => Err(Failure::usage(format!(
                "the {role}'s table {table} is not the one that this copy began with. Check {}, or begin again with \
                 another --state",
                self.flag
            ))),
            None => {
                Err(Failure::usage(format!("the {role} has no table {table}. Check {0} and {0}-region", self.flag)))
            }
        }
    }

    /// Waits until the table takes writes, and its stream records them, if it has one.
    pub async fn until_active(&self, table: &str) -> Result<Description, Failure> {
        let began = Instant::now();
        loop {
            let found = self.describe(table, "").await?;
            let mut is_active = ["ACTIVE", "UPDATING"].contains(&text(&found.0["TableStatus"]));
            if found.0["StreamSpecification"]["StreamEnabled"] == true {
                let call = json!({ "StreamArn": found.stream(), "Limit": 1 });
                is_active &= found.stream().is_some()
                    && match self.try_call(Operation::DescribeStream, &call).await {
                        Err(error) if error.is("ResourceNotFoundException") => false,
                        Err(error) => return Err(self.failure(Operation::DescribeStream, error)),
                        Ok(stream) => stream["StreamDescription"]["StreamStatus"] == "ENABLED",
                    };
            }
            let why = format!("the {}'s table {table} or its stream is not active yet", self.role);
            match began.elapsed() {
                _ if is_active => return Ok(found),
                waited if waited > self.how.patience => return Err(Failure::unavailable(why)),
                waited if waited > Duration::from_secs(3) => (self.how.on_wait)(&why),
                _ => {}
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// The attribute by which its items expire.
    pub async fn ttl(&self, table: &str) -> Result<Option<String>, Failure> {
        let answer = self.call(Operation::DescribeTimeToLive, &json!({ "TableName": table })).await?;
        let ttl = &answer["TimeToLiveDescription"];
        Ok(text(&ttl["TimeToLiveStatus"]).starts_with("ENABL").then(|| text(&ttl["AttributeName"]).to_owned()))
    }

    pub async fn tags(&self, table: &Description) -> Result<Vec<Value>, Failure> {
        let (mut call, mut tags) = (json!({ "ResourceArn": table.0["TableArn"] }), Vec::new());
        loop {
            let mut page = self.call(Operation::ListTagsOfResource, &call).await?;
            tags.extend(list(&page["Tags"]).cloned());
            call["NextToken"] = page["NextToken"].take();
            if call["NextToken"].is_null() {
                return Ok(tags);
            }
        }
    }

    /// The next page of a consistent scan.
    pub async fn scan(&self, pages: &mut Pages) -> Result<Vec<Value>, Failure> {
        let portion = self.budget.portion();
        if portion < PAGE_UNITS {
            pages.call["Limit"] = (pages.limit as u64).into();
        }
        self.budget.take(portion).await;
        let mut page = self.call(Operation::Scan, &pages.call).await?;
        let items = take_list(&mut page["Items"]);
        let used = units(&page["ConsumedCapacity"], items.iter().map(size).sum::<usize>().div_ceil(UNIT_BYTES));
        self.budget.correct(used - portion);
        pages.limit = (items.len() as f64 * portion / used).clamp(1.0, 1e6).min(8.0 * pages.limit);
        pages.call["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
        Ok(items)
    }

    /// Those of the items that exist, read consistently.
    pub async fn get(&self, table: &str, keys: Vec<Value>) -> Result<Vec<Value>, Failure> {
        let mut items = Vec::new();
        for keys in keys.chunks(self.budget.portion() as usize) {
            let attempt = async |keys: Vec<Value>| {
                let (count, wanted) = (keys.len(), json!({ table: { "Keys": keys, "ConsistentRead": true } }));
                self.budget.take(count as f64).await;
                let call = json!({ "RequestItems": wanted, "ReturnConsumedCapacity": "TOTAL" });
                let mut answer = self.call(Operation::BatchGetItem, &call).await?;
                let found = take_list(&mut answer["Responses"][table]);
                let own = found.iter().map(|item| size(item).div_ceil(UNIT_BYTES)).sum();
                self.budget.correct(units(&answer["ConsumedCapacity"][0], own) - count as f64);
                items.extend(found);
                Ok(take_list(&mut answer["UnprocessedKeys"][table]["Keys"]))
            };
            self.until_processed(keys.to_vec(), attempt).await?;
        }
        Ok(items)
    }

    /// Makes the requests of a `BatchWriteItem`. `key_of` shows the key of one that is refused.
    pub async fn write(&self, table: &str, all: Vec<Value>, key_of: impl Fn(&Value) -> String) -> Result<(), Failure> {
        let attempt = async |requests: Vec<Value>| {
            let mut bytes = 0;
            let fits = |request: &&Value| {
                let before = bytes;
                bytes += size(&request["PutRequest"]["Item"]);
                before < BATCH_BYTES
            };
            let (count, mut requests) = (requests.iter().take_while(fits).count(), requests);
            let (mut left, mut call) = (requests.split_off(count), json!({}));
            call["RequestItems"][table] = Value::Array(requests);
            match self.try_call(Operation::BatchWriteItem, &call).await {
                Ok(mut answer) => left.extend(take_list(&mut answer["UnprocessedItems"][table])),
                Err(error) if error.is("ValidationException") => {
                    for request in list(&call["RequestItems"][table]) {
                        let alone = json!({ "RequestItems": { table: [request] } });
                        let advice = || format!("Correct or delete the item {} in the source", key_of(request));
                        self.call(Operation::BatchWriteItem, &alone).await.map_err(|why| why.and(&advice()))?;
                    }
                    return Err(self.failure(Operation::BatchWriteItem, error));
                }
                Err(error) => return Err(self.failure(Operation::BatchWriteItem, error)),
            }
            Ok(left)
        };
        self.until_processed(all, attempt).await
    }

    /// Repeats a batch with what it has left unprocessed.
    async fn until_processed(
        &self,
        mut left: Vec<Value>,
        mut attempt: impl AsyncFnMut(Vec<Value>) -> Result<Vec<Value>, Failure>,
    ) -> Result<(), Failure> {
        let (mut advanced, mut pause) = (Instant::now(), Duration::from_millis(10));
        while !left.is_empty() {
            let before = left.len();
            left = attempt(left).await?;
            let why = || format!("the {} leaves items unprocessed: it is throttled, or partly away", self.role);
            match left.len() {
                0 => break,
                count if count < before => advanced = Instant::now(),
                _ if advanced.elapsed() > self.how.patience => return Err(Failure::unavailable(why())),
                _ => (self.how.on_wait)(&why()),
            }
            sleep(pause).await;
            pause = (2 * pause).min(Duration::from_secs(1));
        }
        Ok(())
    }
}

/// What tells a table from a later one of the same name.
pub fn identity(table: &Description) -> String {
    format!("{} {}", text(&table.0["TableId"]), table.0["CreationDateTime"])
}

fn take_list(list: &mut Value) -> Vec<Value> {
    list.as_array_mut().map(std::mem::take).unwrap_or_default()
}

/// Emulators report too few units, or none.
fn units(reported: &Value, estimate: usize) -> f64 {
    reported["CapacityUnits"].as_f64().unwrap_or_default().max(estimate.max(1) as f64).min(1e6)
}

/// About the size of an item, by DynamoDB's way to count.
fn size(item: &Value) -> usize {
    fn of_value(typed: &Value) -> usize {
        let Some((kind, value)) = typed.as_object().and_then(|typed| typed.iter().next()) else { return 0 };
        let bytes = text(value).len() + list(value).map(|member| text(member).len()).sum::<usize>();
        match kind.as_bytes().first() {
            Some(b'M') => 3 + size(value),
            Some(b'L') => 3 + list(value).map(|element| 1 + of_value(element)).sum::<usize>(),
            Some(b'S') => bytes,
            Some(b'B') => 1 + bytes * 3 / 4,
            _ => 1 + bytes / 2,
        }
    }
    item.as_object().into_iter().flatten().map(|(name, value)| name.len() + of_value(value)).sum()
}
