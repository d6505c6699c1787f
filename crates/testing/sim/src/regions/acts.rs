//! What clients and administrators do with the table `shared`.
//!
//! | attribute | value |
//! | --- | --- |
//! | `k` | the item's number, which is the table's key |
//! | `v` | the number of the write: its position in [`History::writes`] |
//! | `g`, `h` | the keys of the indexes `by_g` and `by_h`. They follow from `v`, so writes move items in the indexes |
//! | `until` | when the item expires, in seconds since 1970 |

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_dynamodb_server::Operation;
use dynamo_table_layer::regions::{
    Event,
    calls::{Json, LinkCall, LocalCall},
    records::Check,
};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{
    Work,
    claims::{self, FalseClaim},
    name, person,
    settings::{Setting, SettingChange},
    wire::{CallError, RegionClient},
};
use crate::{
    coverage::cover,
    region_plan::{Act, ActKind, FIRST_SESSION},
    world::EPOCH_MS,
};

pub const TABLE: &str = "shared";

/// How many different keys each index has.
const G_KEYS: u64 = 3;
const H_KEYS: u64 = 5;
/// Both lifetimes outlast a run. See [`FIRST_SESSION`].
const SESSION_LIFETIME_S: u64 = 30 * 60;
const ITEM_LIFETIME_S: u64 = 30 * 86_400;

/// A write of one item that a client has begun, whatever has become of it.
#[derive(Debug, Clone)]
pub struct Write {
    pub region: usize,
    pub item: u16,
    /// Whether the item is still there long after it.
    pub is_lasting: bool,
    pub began_us: u64,
    /// Set once it is acknowledged.
    pub ended_us: Option<u64>,
    /// The write whose value it has replaced.
    pub replaced: Option<usize>,
    /// Whether it has surely had no effect. After any other failure, it may have.
    pub is_refused: bool,
}

/// What the regions' clients, administrators and replicators have done, for the checks at the end.
#[derive(Default)]
pub struct History {
    pub writes: Vec<Write>,
    pub settings: Vec<SettingChange>,
    pub false_claims: Vec<FalseClaim>,
    /// The last comparison that each replicator has reported for each link, and any with differences.
    pub checks: BTreeMap<(String, String), Check>,
    pub difference: Option<String>,
    /// The items of the last backup.
    pub backup: Vec<Value>,
    /// The regions that may have replaced their table, and the writes that they have saved from it.
    pub rejoined: BTreeSet<usize>,
    pub saved: BTreeSet<usize>,
    /// Whether a person has made a table serve that may lack any item.
    pub is_loss_accepted: bool,
    /// The regions whose replicators have found their disks too old.
    pub too_old: BTreeSet<usize>,
}

impl History {
    /// Notes what a replicator's call shows: old disks, revived items, and the results of comparisons.
    pub fn watch(&mut self, region: usize, work: &Work) {
        if let Work::Local(LocalCall::Decide { event: Json(Event::OldDisks(_)), .. }) = work {
            cover!("region.too_old");
            self.too_old.insert(region);
        }
        if let Work::Link(LinkCall::Receive(batches)) = work
            && batches.iter().flat_map(|batch| &batch.versions).any(|version| version.is_revival())
        {
            cover!("region.revived");
        }
        let Work::Local(LocalCall::Survey { site: Json(site), .. }) = work else { return };
        for (link, check) in site.links.iter().filter_map(|link| Some((link, link.tables.first()?.check.as_ref()?))) {
            if check.differences > 0 {
                self.difference =
                    Some(format!("{} finds that {} differs in {:?}", site.region, link.region, check.examples));
            }
            self.checks.insert((site.region.clone(), link.region.clone()), check.clone());
        }
    }
}

impl RegionClient {
    /// A call about the table in this region.
    pub async fn api(&self, operation: Operation, mut parameters: Value) -> Result<Value, CallError> {
        if operation.has_field("TableName") {
            parameters["TableName"] = TABLE.into();
        }
        let response = self.call(self.region, None, Work::Api(operation, parameters.to_string().into())).await?;
        Ok(serde_json::from_slice(&response).expect("an answer is JSON"))
    }

    /// Makes a call in this region, and ignores its result.
    pub async fn try_once(&self, work: Work) {
        self.call(self.region, None, work).await.ok();
    }

    /// Tries to add a region to the table (`Create`), or to remove one (`Delete`).
    pub async fn update_replicas(&self, verb: &str, region: &str) {
        self.api(Operation::UpdateTable, json!({ "ReplicaUpdates": [{ verb: { "RegionName": region } }] })).await.ok();
    }

    async fn has_active_replica(&self, region: &str) -> bool {
        let description = self.api(Operation::DescribeTable, json!({})).await.unwrap_or_default();
        let mut replicas = description["Table"]["Replicas"].as_array().into_iter().flatten();
        replicas.any(|replica| replica["RegionName"] == region && replica["ReplicaStatus"] == "ACTIVE")
    }
}

pub fn attribute(name: &str) -> Value {
    json!({ "AttributeName": name, "AttributeType": "N" })
}

pub fn index(key: &str, projection: &str) -> Value {
    let keys = [json!({ "AttributeName": key, "KeyType": "HASH" })];
    json!({ "IndexName": format!("by_{key}"), "KeySchema": keys, "Projection": { "ProjectionType": projection } })
}

/// The parameters of `CreateTable`.
pub fn definition() -> Value {
    json!({
        "AttributeDefinitions": [attribute("k"), attribute("g")], "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{ "AttributeName": "k", "KeyType": "HASH" }],
        "GlobalSecondaryIndexes": [index("g", "ALL")],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
    })
}

/// An attribute that is a number.
pub fn number(value: &Value) -> Option<usize> {
    value["N"].as_str()?.parse().ok()
}

/// Carries out an act that is no fault. A failure is ignored, because the plan repeats what has to happen.
pub async fn carry_out(act: Act, client: RegionClient, history: Arc<Mutex<History>>) {
    let other = name(act.other_region());
    match act.what {
        ActKind::Put | ActKind::StalePut | ActKind::Lease | ActKind::Delete | ActKind::Transact => {
            write(act.what, act.item(), &client, &history).await
        }
        ActKind::Create => {
            client.api(Operation::CreateTable, definition()).await.ok();
            Setting::Ttl.enable(&client, &history).await;
        }
        ActKind::SwitchIndex => Setting::Index.switch(&client, &history).await,
        ActKind::SwitchTtl => Setting::Ttl.switch(&client, &history).await,
        ActKind::SetLimit => {
            // The act's time serves as the limit, so the final value shows which act has won.
            let limit = u64::from(act.at_ms);
            Setting::Limit.set(limit, &client, &history).await
        }
        ActKind::Audit => claims::audit(&client, &history).await,
        ActKind::Add => client.update_replicas("Create", &other).await,
        ActKind::Remove => {
            if client.has_active_replica(&other).await {
                client.update_replicas("Delete", &other).await;
            }
        }
        ActKind::DeleteTable => {
            client.api(Operation::DeleteTable, json!({})).await.ok();
        }
        ActKind::Force => client.try_once(Work::Order(Event::Remove(other))).await,
        ActKind::Repair => client.try_once(Work::Order(Event::Restart(None))).await,
        ActKind::Check => client.try_once(Work::Order(Event::Check)).await,
        ActKind::Overflow => client.try_once(Work::DropCursors(act.partition())).await,
        ActKind::BackUp => {
            let scan = client.api(Operation::Scan, json!({})).await.unwrap_or_default();
            history.lock().backup = scan["Items"].as_array().cloned().unwrap_or_default();
        }
        ActKind::Rejoin => {
            person::rejoin(&client, &history, None).await.ok();
        }
        ActKind::Keep => {
            person::keep(&client, &history).await.ok();
        }
        ActKind::Restore | ActKind::Cut | ActKind::Heal | ActKind::RestartReplicator | ActKind::Destroy => {
            unreachable!("these are faults")
        }
    }
}

/// The attribute value of a number.
fn number_attribute(number: u64) -> Value {
    json!({ "N": number.to_string() })
}

/// What the write with this number stores in an item.
fn item_json(item: u16, write: u64, expires_s: u64) -> Value {
    json!({
        "k": number_attribute(item.into()),
        "v": number_attribute(write),
        "g": number_attribute(write % G_KEYS),
        "h": number_attribute(write % H_KEYS),
        "until": number_attribute(expires_s),
    })
}

/// Writes an item, and records the write. A transaction also writes the next item.
async fn write(what: ActKind, item: u16, client: &RegionClient, history: &Mutex<History>) {
    let began_us = client.now_us();
    let first = history.lock().writes.len();
    let items = item..=item + u16::from(what == ActKind::Transact);
    let is_lasting = matches!(what, ActKind::Put | ActKind::StalePut | ActKind::Transact);
    let begun = |item| Write {
        region: client.region,
        item,
        is_lasting,
        began_us,
        ended_us: None,
        replaced: None,
        is_refused: false,
    };
    history.lock().writes.extend(items.clone().map(begun));

    let began_s = (EPOCH_MS + began_us / 1000) / 1000;
    let lifetime_s = if item >= FIRST_SESSION { SESSION_LIFETIME_S } else { ITEM_LIFETIME_S };
    let expires_s = if is_lasting { began_s + lifetime_s } else { began_s };
    let values = Vec::from_iter(items.zip(first as u64..).map(|(item, write)| item_json(item, write, expires_s)));

    let (operation, parameters) = match what {
        ActKind::Delete => {
            (Operation::DeleteItem, json!({ "Key": { "k": number_attribute(item.into()) }, "ReturnValues": "ALL_OLD" }))
        }
        ActKind::Transact => {
            let puts =
                Value::from_iter(values.iter().map(|item| json!({ "Put": { "TableName": TABLE, "Item": item } })));
            (Operation::TransactWriteItems, json!({ "TransactItems": puts }))
        }
        _ => (Operation::PutItem, json!({ "Item": values[0], "ReturnValues": "ALL_OLD" })),
    };
    let response = if what == ActKind::StalePut {
        let line = json!({ "Item": values[0] }).to_string();
        client.call(client.region, None, Work::StalePut(line)).await.map(|_| Value::Null)
    } else {
        client.api(operation, parameters).await
    };

    let ended_us = client.now_us();
    for write in &mut history.lock().writes[first..first + values.len()] {
        match &response {
            Ok(response) => {
                write.ended_us = Some(ended_us);
                write.replaced = number(&response["Attributes"]["v"]);
            }
            Err(error) => write.is_refused = error.is_not_found() || *error == CallError::NoNode,
        }
    }
}
