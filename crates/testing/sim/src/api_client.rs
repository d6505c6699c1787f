//! The clients of the DynamoDB API: turns planned calls into JSON, and keeps their responses for the checkers.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb_server::{ApiError, Operation};
use dynamo_history::tables::{Command, TableCallOutcome, Value};
use serde_json::{Value as Json, json};

use crate::{
    api_plan::{ApiCall, CallKind},
    archiver::SimArchiver,
    bank_client::BankClients,
    check::Progress,
    coverage::cover,
    index_client,
    rng::{Purpose, Rng},
    stream_client::StreamClient,
    table_client::DEADLINE_US,
    world::{EPOCH_MS, Kernel, say},
};

/// How long a session lasts unless it is prolonged.
pub const SESSION_SECONDS: u64 = 2;
/// A write of a number is left out while its item has this many open ones. This bounds the checker's search.
const OPEN_WRITES_MAX: usize = 4;

/// A call, and what its client has heard.
pub struct CallRecord {
    pub call: ApiCall,
    /// Set for a call about an item of `numbers`.
    pub command: Option<Command>,
    /// The item's number is 0 in the other tables.
    pub outcome: TableCallOutcome,
    /// Whether the response says that there is no such table.
    pub no_table: bool,
    /// The response to a successful scan or description of `tagged`.
    pub response: Json,
    pub began_us: u64,
    /// Until it is answered: the deadline of its last request.
    pub ended_us: u64,
}

/// What the clients have done and seen.
pub struct ApiClients {
    pub calls: Vec<CallRecord>,
    /// The items that the nodes' checkers of indexes have had repaired.
    pub repairs: u64,
    pub bank: BankClients,
    pub stream: StreamClient,
    pub archiver: SimArchiver,
    /// The number that each item of `numbers` had in its last response.
    seen: BTreeMap<u16, Value>,
    rng: Rng,
}

impl ApiClients {
    pub fn new(seed: u64) -> Self {
        Self {
            calls: Vec::new(),
            repairs: 0,
            bank: BankClients::default(),
            stream: StreamClient::default(),
            archiver: SimArchiver::new(seed),
            seen: BTreeMap::new(),
            rng: Rng::new(seed, Purpose::Api, 1),
        }
    }

    fn compose(&mut self, call: ApiCall, now_us: u64) -> Option<(Operation, Json, Option<Command>)> {
        use CallKind::*;
        let now_seconds = (EPOCH_MS + now_us / 1000) / 1000;
        let key = json!({ "S": format!("item-{}", call.item) });
        let number = self.rng.below(1 << 48) as i64;
        let n = |number: i64| json!({ "N": number.to_string() });
        let put = json!({ "Item": { "k": key, "n": n(number) } });
        let update = |expression: &str, value: i64| {
            let values = json!({ ":v": n(value) });
            json!({ "Key": { "k": key }, "UpdateExpression": expression, "ExpressionAttributeValues": values })
        };
        let get = json!({ "Key": { "k": key }, "ConsistentRead": call.what != EventualGet });
        let with = |mut object: Json, name: &str, value: Json| {
            object[name] = value;
            object
        };
        Some(match call.what {
            CreateNumbers | CreateSessions | CreateScratch => {
                let attributes = json!([{ "AttributeName": "k", "AttributeType": "S" }]);
                let keys = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
                let table = json!({ "AttributeDefinitions": attributes, "KeySchema": keys });
                (Operation::CreateTable, with(table, "BillingMode", json!("PAY_PER_REQUEST")), None)
            }
            Get => (Operation::GetItem, get, Some(Command::Get)),
            EventualGet => (Operation::GetItem, get, Some(Command::EventualGet)),
            Put => (Operation::PutItem, put, Some(Command::Set(Some(number)))),
            PutIf => {
                let expected = self.seen.get(&call.item).copied().flatten();
                let put = match expected {
                    None => with(put, "ConditionExpression", json!("attribute_not_exists(k)")),
                    Some(seen) => {
                        let put = with(put, "ConditionExpression", json!("n = :v"));
                        with(put, "ExpressionAttributeValues", json!({ ":v": n(seen) }))
                    }
                };
                (Operation::PutItem, put, Some(Command::SetIf { expected, value: Some(number) }))
            }
            Add => {
                let add = with(update("ADD n :v", number), "ReturnValues", json!("ALL_NEW"));
                (Operation::UpdateItem, add, Some(Command::Add(number)))
            }
            Delete => (Operation::DeleteItem, json!({ "Key": { "k": key } }), Some(Command::Set(None))),
            EnableExpiry => {
                let setting = json!({ "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "t" } });
                (Operation::UpdateTimeToLive, setting, None)
            }
            OpenSession => {
                let until = n((now_seconds + SESSION_SECONDS) as i64);
                (Operation::PutItem, json!({ "Item": { "k": key, "n": n(0), "t": until } }), None)
            }
            Prolong => {
                let prolong = update("SET t = :v", now_seconds as i64 + 86_400);
                (Operation::UpdateItem, with(prolong, "ConditionExpression", json!("attribute_exists(k)")), None)
            }
            GetSession | GetScratch => (Operation::GetItem, get, None),
            DeleteScratch => (Operation::DeleteTable, json!({}), None),
            DescribeScratch => (Operation::DescribeTable, json!({}), None),
            PutScratch => (Operation::PutItem, json!({ "Item": { "k": key, "n": n(0) } }), None),
            CreateBank | Transfer | Repeat | Note | Balance | Audit => {
                let (operation, body) = self.bank.compose(self.calls.len(), call, &mut self.rng, now_us);
                (operation, body, None)
            }
            CreateTagged | AddIndex | DeleteIndex | Tag | Retag | Untag | QueryTagged | ScanTagged | DescribeTagged => {
                let (operation, body) = index_client::compose(call, &mut self.rng);
                self.stream.note_write(self.calls.len(), &body);
                (operation, body, None)
            }
            Archive => return None,
            RestartArchiver => {
                self.archiver.restart();
                return None;
            }
            CreateStreamed | EnableStream | DisableStream | Follow => {
                let (operation, body) = self.stream.compose(self.calls.len(), call, &mut self.rng, now_us)?;
                (operation, body, None)
            }
        })
    }

    fn is_crowded(&self, item: u16, now: u64) -> bool {
        let is_open = |called: &&CallRecord| called.ended_us > now && called.call.item == item;
        self.calls.iter().filter(is_open).filter(|called| called.command.is_some_and(Command::is_write)).count()
            >= OPEN_WRITES_MAX
    }
}

/// The number that the item has after a successful call. A table that is being deleted counts as `None`.
fn value_in(response: &Json, called: &CallRecord) -> Value {
    let item = if response["Item"].is_null() { &response["Attributes"] } else { &response["Item"] };
    match (called.command, called.call.what) {
        (Some(Command::Set(value) | Command::SetIf { value, .. }), _) => value,
        (_, CallKind::DescribeScratch) => (response["Table"]["TableStatus"] == "ACTIVE").then_some(0),
        _ => item["n"]["N"].as_str().map(|number| number.parse().expect("clients write only whole numbers")),
    }
}

impl Kernel {
    /// Records the beginning of a call, and returns its number and body. Until it is answered, its outcome is unknown.
    pub fn api_call(&mut self, call: ApiCall) -> Option<(usize, Operation, Bytes)> {
        let clients = &mut self.api_clients;
        let now = self.now;
        if let Some(create) = self.shape.plan.calls.iter().find(|call| call.what == CallKind::CreateBank) {
            clients.bank.accounts = clients.bank.accounts.max(create.item);
        }
        let (operation, mut body, command) = clients.compose(call, now)?;
        if command.is_some_and(Command::is_write) && clients.is_crowded(call.item, now) {
            return None;
        }
        if operation.has_field("TableName") {
            body["TableName"] = call.what.table().into();
        }
        let number = clients.calls.len();
        let outcome = TableCallOutcome::Unknown;
        clients.calls.push(CallRecord {
            call,
            command,
            outcome,
            no_table: false,
            response: Json::Null,
            began_us: now,
            ended_us: now,
        });
        say!(self, "node-{} begins call {number}: {operation:?} {body}", call.via);
        Some((number, operation, body.to_string().into()))
    }

    /// The call makes a request to a partition. That may take effect until its deadline, even if the node dies.
    pub fn api_goes_on(&mut self, number: usize) {
        self.api_clients.calls[number].ended_us = self.now + DEADLINE_US;
    }

    /// Records a call's response.
    pub fn api_response(&mut self, number: usize, result: &Result<Bytes, ApiError>) {
        say!(self, "call {number} is answered: {result:?}");
        self.api_clients.bank.on_response(number, result, self.now);
        self.api_clients.stream.on_response(number, result, self.now);
        let calls = &self.api_clients.calls;
        let is_audit = result.is_ok() && calls[number].call.what == CallKind::Audit;
        if is_audit && calls[..number].iter().all(|earlier| earlier.call.what != CallKind::CreateBank) {
            cover!("transaction.early_audit");
        }
        let called = &mut self.api_clients.calls[number];
        called.ended_us = self.now;
        called.outcome = match result {
            Ok(response) => {
                TableCallOutcome::Done(value_in(&serde_json::from_slice(response).expect("an answer is JSON"), called))
            }
            Err(error) if error.name() == "ConditionalCheckFailedException" => TableCallOutcome::ConditionFailed,
            Err(error) if error.status() == 500 => TableCallOutcome::Unknown,
            Err(_) => TableCallOutcome::Refused,
        };
        if let (Ok(response), CallKind::ScanTagged | CallKind::DescribeTagged) = (result, called.call.what) {
            called.response = serde_json::from_slice(response).expect("an answer is JSON");
        }
        called.no_table = result.as_ref().is_err_and(|error| error.name() == "ResourceNotFoundException");
        if let (TableCallOutcome::Done(value), Some(_)) = (called.outcome, called.command) {
            self.api_clients.seen.insert(called.call.item, value);
        }
        if let Some(what) = Progress::on_api_result(&self.shape.plan, &self.api_clients.calls[number]) {
            self.report_violation("progress", what);
        }
    }
}
