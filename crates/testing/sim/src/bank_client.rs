//! The calls about the table `bank`, as JSON, and what they have seen.
//!
//! An account has a balance `n`, and a list `l` to which each write appends its own number. So a read shows exactly
//! which writes came before it.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb_server::{ApiError, Operation};
use dynamo_history::transactions::{Transaction, TransactionOutcome};
use serde_json::{Value as Json, json};

use crate::{
    api_plan::{ApiCall, BANK, CallKind},
    chance::Chance,
};

/// Short, so that decisions are forgotten during a run.
pub const TOKEN_MS: u64 = 5000;

#[derive(Default)]
pub struct BankClients {
    pub history: Vec<Transaction>,
    /// The sum of the balances in each audit.
    pub sums: Vec<i64>,
    /// As the plan has them. An audit needs all, also if no node was up for the first `CreateBank`.
    pub accounts: u16,
    /// For each call: its place in the history.
    calls: BTreeMap<usize, usize>,
    /// The places and bodies of the transfers.
    transfers: Vec<(usize, Json)>,
    /// How long each account's list was when a client last saw it.
    lengths: BTreeMap<u16, usize>,
}

fn key(account: u16) -> Json {
    json!({ "k": { "N": account.to_string() } })
}

fn update(account: u16, place: usize, amount: i64) -> Json {
    let values =
        json!({ ":n": { "N": amount.to_string() }, ":l": { "L": [{ "N": place.to_string() }] }, ":e": { "L": [] } });
    let expression = "ADD n :n SET l = list_append(if_not_exists(l, :e), :l)";
    let key = key(account);
    json!({ "TableName": BANK, "Key": key, "UpdateExpression": expression, "ExpressionAttributeValues": values })
}

impl BankClients {
    pub fn compose(&mut self, number: usize, call: ApiCall, chance: &mut Chance, now_us: u64) -> (Operation, Json) {
        let recent =
            self.transfers.iter().rev().take_while(|(at, _)| now_us < self.history[*at].began_us + 900 * TOKEN_MS);
        let recent: Vec<_> = recent.collect();
        if call.what == CallKind::Repeat && !recent.is_empty() {
            let is_open = |(at, _): &&&(usize, Json)| self.history[*at].outcome == TransactionOutcome::Unknown;
            let (place, body) = recent.iter().rev().find(is_open).unwrap_or(chance.pick(&recent));
            self.calls.insert(number, *place);
            return (Operation::TransactWriteItems, body.clone());
        }
        if call.what == CallKind::CreateBank {
            self.accounts = call.item;
            let attributes = json!([{ "AttributeName": "k", "AttributeType": "N" }]);
            let keys = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
            let table =
                json!({ "AttributeDefinitions": attributes, "KeySchema": keys, "BillingMode": "PAY_PER_REQUEST" });
            return (Operation::CreateTable, table);
        }
        let place = self.history.len();
        let accounts = self.accounts.max(call.item + 1).max(3);
        let mut transaction = Transaction::begin(now_us);
        let composed = match call.what {
            CallKind::Transfer => {
                let others: Vec<u16> = (0..accounts).filter(|account| *account != call.item).collect();
                let at = chance.below(others.len() as u64) as usize;
                let amount = chance.between(1, 100) as i64;
                let to = others[at];
                let checked = others[(at + 1) % others.len()];
                let mut items = vec![
                    json!({ "Update": update(call.item, place, -amount) }),
                    json!({ "Update": update(to, place, amount) }),
                ];
                transaction.writes = vec![call.item, to];
                if let Some(length) = self.lengths.get(&checked).filter(|length| **length > 0 && chance.permille(400)) {
                    let mut check =
                        json!({ "TableName": BANK, "Key": key(checked), "ConditionExpression": "size(l) = :s" });
                    check["ExpressionAttributeValues"] = json!({ ":s": { "N": length.to_string() } });
                    items.push(json!({ "ConditionCheck": check }));
                    transaction.checks = vec![(checked, *length)];
                }
                let mut body = json!({ "TransactItems": items });
                // Without a token, a transfer within one partition takes one round.
                if !place.is_multiple_of(4) {
                    body["ClientRequestToken"] = format!("token-{place}").into();
                    self.transfers.push((place, body.clone()));
                }
                (Operation::TransactWriteItems, body)
            }
            CallKind::Note => {
                transaction.writes = vec![call.item];
                (Operation::UpdateItem, update(call.item, place, 0))
            }
            CallKind::Audit => {
                transaction.reads = (0..accounts).map(|account| (account, Vec::new())).collect();
                let get = |account| json!({ "Get": { "TableName": BANK, "Key": key(account) } });
                (Operation::TransactGetItems, json!({ "TransactItems": Json::from_iter((0..accounts).map(get)) }))
            }
            _ => {
                transaction.reads = vec![(call.item, Vec::new())];
                (Operation::GetItem, json!({ "Key": key(call.item), "ConsistentRead": true }))
            }
        };
        self.calls.insert(number, place);
        self.history.push(transaction);
        composed
    }

    pub fn answer(&mut self, number: usize, result: &Result<Bytes, ApiError>, now_us: u64) {
        let Some(&place) = self.calls.get(&number) else { return };
        let transaction = &mut self.history[place];
        match result {
            Ok(response) => {
                let reply: Json = serde_json::from_slice(response).expect("an answer is JSON");
                let items = reply["Responses"].as_array().map_or(std::slice::from_ref(&reply), Vec::as_slice);
                let number = |value: &Json| value["N"].as_str().map_or(0, |text| text.parse().expect("it is whole"));
                for ((account, seen), item) in transaction.reads.iter_mut().zip(items) {
                    let list = item["Item"]["l"]["L"].as_array().into_iter().flatten();
                    *seen = list.map(|place| number(place) as usize).collect();
                    self.lengths.insert(*account, seen.len());
                }
                if transaction.reads.len() > 1 {
                    self.sums.push(items.iter().map(|item| -> i64 { number(&item["Item"]["n"]) }).sum());
                }
                transaction.hear(TransactionOutcome::Done(now_us));
            }
            Err(error) if error.name() == "TransactionCanceledException" => {
                transaction.hear(TransactionOutcome::Refused)
            }
            // A repetition may follow, so only a plain write is surely over.
            Err(error) if error.status() != 500 && transaction.writes.len() == 1 => {
                transaction.hear(TransactionOutcome::Refused);
            }
            Err(_) => {}
        }
    }
}
