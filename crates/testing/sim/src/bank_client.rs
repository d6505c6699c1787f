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
    rng::Rng,
};

/// Short, so that decisions are forgotten during a run.
pub const TOKEN_MS: u64 = 5000;
/// A client repeats a transfer only within nine tenths of its token's lifetime.
const REPEAT_WITHIN_US: u64 = 900 * TOKEN_MS;

/// The clients of the table `bank`, and the history that the checker of transactions gets.
#[derive(Default)]
pub struct BankClients {
    pub history: Vec<Transaction>,
    /// The sum of the balances in each audit.
    pub sums: Vec<i64>,
    /// As the plan has them. An audit needs all, also if no node was up for the first `CreateBank`.
    pub accounts: u16,
    /// For each call: the index of its transaction in the history.
    calls: BTreeMap<usize, usize>,
    /// The transfers that have a token, so that a client can repeat them.
    transfers: Vec<Transfer>,
    /// How long each account's list was when a client last saw it.
    lengths: BTreeMap<u16, usize>,
}

struct Transfer {
    /// The index of its transaction in the history.
    index: usize,
    body: Json,
}

fn key(account: u16) -> Json {
    json!({ "k": { "N": account.to_string() } })
}

/// Adds an amount to an account, and appends the transaction's index to the account's list.
fn update(account: u16, index: usize, amount: i64) -> Json {
    let values =
        json!({ ":n": { "N": amount.to_string() }, ":l": { "L": [{ "N": index.to_string() }] }, ":e": { "L": [] } });
    let expression = "ADD n :n SET l = list_append(if_not_exists(l, :e), :l)";
    let key = key(account);
    json!({ "TableName": BANK, "Key": key, "UpdateExpression": expression, "ExpressionAttributeValues": values })
}

impl BankClients {
    /// Builds the request of the call with this number, and records its transaction.
    pub fn compose(&mut self, number: usize, call: ApiCall, rng: &mut Rng, now_us: u64) -> (Operation, Json) {
        if call.what == CallKind::Repeat
            && let Some(transfer) = self.transfer_to_repeat(rng, now_us)
        {
            let body = transfer.body.clone();
            let index = transfer.index;
            self.calls.insert(number, index);
            return (Operation::TransactWriteItems, body);
        }
        if call.what == CallKind::CreateBank {
            self.accounts = call.item;
            let attributes = json!([{ "AttributeName": "k", "AttributeType": "N" }]);
            let keys = json!([{ "AttributeName": "k", "KeyType": "HASH" }]);
            let table =
                json!({ "AttributeDefinitions": attributes, "KeySchema": keys, "BillingMode": "PAY_PER_REQUEST" });
            return (Operation::CreateTable, table);
        }

        let index = self.history.len();
        // A transfer needs three accounts: two that it changes, and one that it checks.
        let accounts = self.accounts.max(call.item + 1).max(3);
        let mut transaction = Transaction::begin(now_us);
        let request = match call.what {
            CallKind::Transfer => {
                (Operation::TransactWriteItems, self.transfer(call.item, accounts, &mut transaction, rng))
            }
            CallKind::Note => {
                transaction.writes = vec![call.item];
                (Operation::UpdateItem, update(call.item, index, 0))
            }
            CallKind::Audit => {
                transaction.reads = (0..accounts).map(|account| (account, Vec::new())).collect();
                let get = |account| json!({ "Get": { "TableName": BANK, "Key": key(account) } });
                (Operation::TransactGetItems, json!({ "TransactItems": Json::from_iter((0..accounts).map(get)) }))
            }
            // `Balance`, or `Repeat` without a recent transfer.
            _ => {
                transaction.reads = vec![(call.item, Vec::new())];
                (Operation::GetItem, json!({ "Key": key(call.item), "ConsistentRead": true }))
            }
        };
        self.calls.insert(number, index);
        self.history.push(transaction);
        request
    }

    /// The oldest recent transfer of unknown outcome, or else any recent one.
    fn transfer_to_repeat(&self, rng: &mut Rng, now_us: u64) -> Option<&Transfer> {
        let is_recent = |transfer: &&Transfer| now_us < self.history[transfer.index].began_us + REPEAT_WITHIN_US;
        let newest_first: Vec<&Transfer> = self.transfers.iter().rev().take_while(is_recent).collect();
        if newest_first.is_empty() {
            return None;
        }
        let random = *rng.pick(&newest_first);
        let is_open = |transfer: &&Transfer| self.history[transfer.index].outcome == TransactionOutcome::Unknown;
        Some(newest_first.into_iter().rfind(is_open).unwrap_or(random))
    }

    /// Builds a transfer to a random account. `transaction` becomes the next one of the history.
    fn transfer(&mut self, from: u16, accounts: u16, transaction: &mut Transaction, rng: &mut Rng) -> Json {
        let index = self.history.len();
        let others: Vec<u16> = (0..accounts).filter(|account| *account != from).collect();
        let at = rng.index(others.len());
        let amount = rng.between(1, 100) as i64;
        let to = others[at];
        let mut items =
            vec![json!({ "Update": update(from, index, -amount) }), json!({ "Update": update(to, index, amount) })];
        transaction.writes = vec![from, to];

        // Some transfers happen only if a third account is still as a client last saw it.
        let checked = others[(at + 1) % others.len()];
        let length = self.lengths.get(&checked).copied().unwrap_or(0);
        if length > 0 && rng.permille(400) {
            let mut check = json!({ "TableName": BANK, "Key": key(checked), "ConditionExpression": "size(l) = :s" });
            check["ExpressionAttributeValues"] = json!({ ":s": { "N": length.to_string() } });
            items.push(json!({ "ConditionCheck": check }));
            transaction.checks = vec![(checked, length)];
        }

        let mut body = json!({ "TransactItems": items });
        // Every fourth transfer has no token. Within one partition it then takes only one round.
        if !index.is_multiple_of(4) {
            body["ClientRequestToken"] = format!("token-{index}").into();
            self.transfers.push(Transfer { index, body: body.clone() });
        }
        body
    }

    /// Records the result of the call with this number.
    pub fn on_response(&mut self, number: usize, result: &Result<Bytes, ApiError>, now_us: u64) {
        let Some(&index) = self.calls.get(&number) else { return };
        let transaction = &mut self.history[index];
        match result {
            Ok(response) => {
                let reply: Json = serde_json::from_slice(response).expect("an answer is JSON");
                let items = reply["Responses"].as_array().map_or(std::slice::from_ref(&reply), Vec::as_slice);
                let number = |value: &Json| value["N"].as_str().map_or(0, |text| text.parse().expect("it is whole"));
                for ((account, seen), item) in transaction.reads.iter_mut().zip(items) {
                    let list = item["Item"]["l"]["L"].as_array().into_iter().flatten();
                    *seen = list.map(|index| number(index) as usize).collect();
                    self.lengths.insert(*account, seen.len());
                }
                if transaction.reads.len() > 1 {
                    self.sums.push(items.iter().map(|item| -> i64 { number(&item["Item"]["n"]) }).sum());
                }
                transaction.record_result(TransactionOutcome::Done(now_us));
            }
            Err(error) if error.name() == "TransactionCanceledException" => {
                transaction.record_result(TransactionOutcome::Refused)
            }
            // A repetition may follow, so only a plain write is surely over.
            Err(error) if error.status() != 500 && transaction.writes.len() == 1 => {
                transaction.record_result(TransactionOutcome::Refused);
            }
            Err(_) => {}
        }
    }
}
