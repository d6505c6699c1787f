//! The state of a table's triggers, in the table `NAME.triggers`. So the rights on tables guard it, and dead letters
//! reach no caller that may only read buckets. docs/internals/FORMATS.md lists its items.

use std::{cell::Cell, time::Duration};

use dynamo_dynamodb::Operation;
use dynamo_wire::TRIGGERS_SUFFIX;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use super::{LEASE, handler::Event, tell};
use crate::{
    failure::Failure,
    tables::{
        api::{Api, CallError, Insistence},
        description::{list, text},
        reading::{Position, now_ms},
    },
};

/// The partition keys of all triggers' states, and the starts of those of a trigger's dead letters and their content.
const STATES: &str = "triggers";
const LETTERS: &str = "letters#";
const CONTENT: &str = "content#";
/// A record with two images does not fit into one item.
const PIECE_BYTES: usize = 380_000;
const CALLS_AT_ONCE: usize = 8;

/// What the holder of the lease stores.
pub struct Report {
    pub position: Position,
    pub gap: Option<&'static str>,
    pub problem: Option<String>,
    pub handler: String,
    pub delivered: u64,
    pub dead_letters: u64,
}

/// A trigger's state, as it is stored.
#[derive(Default)]
pub struct State {
    pub name: String,
    holder: String,
    beat: u64,
    /// `None` until the trigger has a fixed place in a stream.
    pub position: Option<Position>,
    pub seen_ms: u64,
    complete_ms: u64,
    /// Why records were missed, and when that was first seen.
    pub gap: Option<(String, u64)>,
    pub problem: String,
    pub handler: String,
    pub delivered: u64,
    pub dead_letters: u64,
}

/// A dead letter, without its content.
pub struct Letter {
    id: String,
    pieces: u64,
    pub why: String,
}

fn number(attribute: &Value) -> u64 {
    text(&attribute["N"]).parse().unwrap_or_default()
}

fn numeric(number: u64) -> Value {
    json!({ "N": number.to_string() })
}

fn key(partition: &str, sort: &str) -> Value {
    json!({ "kind": { "S": partition }, "name": { "S": sort } })
}

impl State {
    fn of(item: &Value) -> Result<Self, Failure> {
        let string = |name: &str| text(&item[name]["S"]).to_owned();
        let unreadable =
            |why| Failure::usage(format!("the position of the trigger {} can't be read: {why}", string("name")));
        Ok(Self {
            name: string("name"),
            holder: string("holder"),
            beat: number(&item["beat"]),
            position: item["position"]["S"].as_str().map(serde_json::from_str).transpose().map_err(unreadable)?,
            seen_ms: number(&item["seen_ms"]),
            complete_ms: number(&item["complete_ms"]),
            gap: item.get("gap").map(|_| (string("gap"), number(&item["gap_ms"]))),
            problem: string("problem"),
            handler: string("handler"),
            delivered: number(&item["delivered"]),
            dead_letters: number(&item["dead_letters"]),
        })
    }

    pub fn is_running(&self) -> bool {
        !self.holder.is_empty() && now_ms() < self.seen_ms + LEASE.as_millis() as u64
    }

    /// The age of the oldest record that waits. Without a process, that of the oldest one that may wait.
    pub fn waiting_ms(&self) -> u64 {
        if self.is_running() { self.seen_ms } else { now_ms() }.saturating_sub(self.complete_ms)
    }
}

/// The items of one trigger.
pub struct Store {
    pub api: Api,
    pub how: Insistence,
    table: String,
    name: String,
    /// This process.
    holder: String,
    /// Rises with each write of the state.
    beat: Cell<u64>,
}

impl Store {
    pub fn new(api: Api, how: Insistence, (table, name): (&str, &str), holder: u64) -> Self {
        let (table, name, holder) = (format!("{table}{TRIGGERS_SUFFIX}"), name.to_owned(), format!("{holder:016x}"));
        Self { api, how, table, name, holder, beat: Cell::new(0) }
    }

    async fn call(&self, operation: Operation, mut parameters: Value) -> Result<Value, CallError> {
        parameters["TableName"] = self.table.as_str().into();
        self.api.insist(&self.how, operation, &parameters).await
    }

    fn failure(&self, error: CallError) -> Failure {
        let advice =
            format!("A trigger keeps its state in {}, so its key has to read, write and manage that", self.table);
        if error.is("AccessDeniedException") { Failure::from(error).and(&advice) } else { error.into() }
    }

    /// Creates the table unless it exists.
    pub async fn prepare(&self) -> Result<(), Failure> {
        if self.call(Operation::DescribeTable, json!({})).await.is_ok() {
            return Ok(());
        }
        let attribute = |name: &str| json!({ "AttributeName": name, "AttributeType": "S" });
        let schema =
            [("kind", "HASH"), ("name", "RANGE")].map(|(name, role)| json!({ "AttributeName": name, "KeyType": role }));
        let attributes = [attribute("kind"), attribute("name")];
        let call = json!({ "AttributeDefinitions": attributes, "KeySchema": schema, "BillingMode": "PAY_PER_REQUEST" });
        match self.call(Operation::CreateTable, call).await {
            Err(error) if !error.is("ResourceInUseException") => Err(self.failure(error)),
            _ => Ok(()),
        }
    }

    /// One page of a partition's items that begin with `prefix`. A missing table has none.
    async fn query(&self, partition: &str, prefix: &str, mut call: Value) -> Result<Value, Failure> {
        let (mut condition, mut values) = ("#kind = :kind".to_owned(), json!({ ":kind": { "S": partition } }));
        call["ExpressionAttributeNames"] = json!({ "#kind": "kind" });
        if !prefix.is_empty() {
            condition += " AND begins_with(#name, :prefix)";
            (call["ExpressionAttributeNames"]["#name"], values[":prefix"]) = ("name".into(), json!({ "S": prefix }));
        }
        (call["KeyConditionExpression"], call["ExpressionAttributeValues"]) = (condition.into(), values);
        call["ConsistentRead"] = true.into();
        match self.call(Operation::Query, call).await {
            Err(error) if error.is("ResourceNotFoundException") => Ok(Value::Null),
            answer => answer.map_err(|error| self.failure(error)),
        }
    }

    async fn all(&self, partition: &str, prefix: &str) -> Result<Vec<Value>, Failure> {
        let (mut items, mut after) = (Vec::new(), Value::Null);
        loop {
            let page = self.query(partition, prefix, json!({ "ExclusiveStartKey": after })).await?;
            items.extend(list(&page["Items"]).cloned());
            after = page["LastEvaluatedKey"].clone();
            if after.is_null() {
                return Ok(items);
            }
        }
    }

    /// The state of this trigger. If it has no name, those of all.
    pub async fn states(&self) -> Result<Vec<State>, Failure> {
        let all = self.all(STATES, &self.name).await?;
        all.iter().filter(|item| self.name.is_empty() || item["name"]["S"] == self.name).map(State::of).collect()
    }

    /// Sets attributes of the state, and returns whether the condition held. `more` is the rest of the expression.
    async fn update(&self, set: Value, more: &str, condition: &str, mut values: Value) -> Result<bool, CallError> {
        let (mut names, mut parts) = (Map::new(), Vec::new());
        for (name, value) in set.as_object().into_iter().flatten() {
            names.insert(format!("#{name}"), name.as_str().into());
            values[format!(":{name}")] = value.clone();
            parts.push(format!("#{name} = :{name}"));
        }
        let call = json!({
            "Key": key(STATES, &self.name), "UpdateExpression": format!("SET {}{more}", parts.join(", ")),
            "ConditionExpression": condition, "ExpressionAttributeNames": names, "ExpressionAttributeValues": values,
        });
        match self.call(Operation::UpdateItem, call).await {
            Err(error) if error.is("ConditionalCheckFailedException") => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    /// Waits for the lease, by this process's own clock. Returns when that began, and the state before.
    pub async fn acquire(&self) -> Result<(Instant, State), Failure> {
        let mut seen: Option<(u64, Instant)> = None;
        loop {
            let (state, began) = (self.states().await?.pop().unwrap_or_default(), Instant::now());
            let is_free = state.holder.is_empty() || state.holder == self.holder;
            if !is_free && seen.is_none() {
                tell(format_args!(
                    "another process has this trigger. This one takes over when that is silent for {LEASE:?}"
                ));
            }
            seen = seen.filter(|(beat, _)| *beat == state.beat).or(Some((state.beat, began)));
            if is_free || seen.is_some_and(|(_, since)| since.elapsed() > LEASE) {
                self.beat.set(state.beat + 1);
                let set = json!({ "holder": { "S": self.holder }, "beat": numeric(state.beat + 1) });
                let condition = "attribute_not_exists(#beat) OR #beat = :before";
                match self.update(set, "", condition, json!({ ":before": numeric(state.beat) })).await {
                    Ok(true) => return Ok((began, state)),
                    Ok(false) => {}
                    Err(error) if error.is("ResourceNotFoundException") => self.prepare().await?,
                    Err(error) => return Err(self.failure(error)),
                }
            }
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Renews the lease, or gives it up. An attempt that arrives late changes nothing.
    pub async fn save(&self, report: &Report, gives_up: bool) -> Result<(), Failure> {
        self.beat.set(self.beat.get() + 1);
        let mut set = json!({
            "holder": { "S": if gives_up { "" } else { &self.holder } }, "beat": numeric(self.beat.get()),
            "seen_ms": numeric(now_ms()), "complete_ms": numeric(report.position.complete_ms),
            "problem": { "S": report.problem.as_deref().unwrap_or_default() }, "handler": { "S": report.handler },
            "delivered": numeric(report.delivered), "dead_letters": numeric(report.dead_letters),
        });
        if report.position.bookmark.is_fixed() {
            set["position"] = json!({ "S": json!(report.position).to_string() });
        }
        report.gap.into_iter().for_each(|why| set["gap"] = json!({ "S": why }));
        let more = if report.gap.is_some() { ", gap_ms = if_not_exists(gap_ms, :seen_ms)" } else { "" };
        let saved =
            self.update(set, more, "#holder = :own AND #beat <= :beat", json!({ ":own": { "S": self.holder } }));
        match saved.await.map_err(|error| self.failure(error))? {
            true => Ok(()),
            false => Err(Failure::unavailable("another process has taken the trigger over, or its state was deleted")),
        }
    }

    /// Forgets the gap that was first seen at this time.
    pub async fn accept_gap(&self, gap_ms: u64) -> Result<(), Failure> {
        let (set, values) = (json!({ "accepted_ms": numeric(now_ms()) }), json!({ ":gap": numeric(gap_ms) }));
        self.update(set, " REMOVE gap, gap_ms", "gap_ms = :gap", values)
            .await
            .map(drop)
            .map_err(|its| self.failure(its))
    }

    /// Stores dead letters. Their order is that of the stream, and one that is stored again replaces itself.
    pub async fn bury(&self, events: &[Event], why: &str) -> Result<(), Failure> {
        let put = async |partition: &str, id: String, attributes: Value| {
            let mut item = key(&format!("{partition}{}", self.name), &id);
            attributes.as_object().into_iter().flatten().for_each(|(name, value)| item[name] = value.clone());
            self.call(Operation::PutItem, json!({ "Item": item })).await.map(drop).map_err(|error| self.failure(error))
        };
        let bury = async |event: &Event| {
            let (id, mut rest, mut pieces) =
                (format!("{:013}-{:0>40}", event.time_ms, event.sequence), &event.json[..], 0);
            while !rest.is_empty() {
                let piece;
                (piece, rest) = rest.split_at(rest.floor_char_boundary(PIECE_BYTES));
                put(CONTENT, format!("{id}-{pieces:03}"), json!({ "json": { "S": piece } })).await?;
                pieces += 1;
            }
            put(LETTERS, id, json!({ "pieces": numeric(pieces), "why": { "S": why } })).await
        };
        stream::iter(events).map(Ok).try_for_each_concurrent(CALLS_AT_ONCE, bury).await
    }

    /// It stops counting after some thousands.
    pub async fn count_dead_letters(&self) -> Result<u64, Failure> {
        let page = self.query(&format!("{LETTERS}{}", self.name), "", json!({ "Select": "COUNT" })).await?;
        Ok(page["Count"].as_u64().unwrap_or_default())
    }

    /// Up to so many dead letters, the oldest first.
    pub async fn letters(&self, after: Option<&Letter>, most: usize) -> Result<Vec<Letter>, Failure> {
        let partition = format!("{LETTERS}{}", self.name);
        let call = json!({ "Limit": most, "ExclusiveStartKey": after.map(|letter| key(&partition, &letter.id)) });
        let letter = |item: &Value| {
            let [id, why] = ["name", "why"].map(|name| text(&item[name]["S"]).to_owned());
            Letter { id, pieces: number(&item["pieces"]), why }
        };
        Ok(list(&self.query(&partition, "", call).await?["Items"]).map(letter).collect())
    }

    pub async fn open(&self, letter: &Letter) -> Result<Event, Failure> {
        let pieces = self.all(&format!("{CONTENT}{}", self.name), &letter.id).await?;
        let json: String = pieces.iter().map(|piece| text(&piece["json"]["S"])).collect();
        let damaged = |_| Failure::unavailable(format!("the dead letter {} is incomplete", letter.id));
        Ok(Event::of(&serde_json::from_str(&json).map_err(damaged)?))
    }

    async fn delete(&self, partition: &str, sort: &str) -> Result<(), Failure> {
        let call = json!({ "Key": key(partition, sort) });
        self.call(Operation::DeleteItem, call).await.map(drop).map_err(|error| self.failure(error))
    }

    pub async fn forget(&self, letters: &[Letter]) -> Result<(), Failure> {
        let forget = async |Letter { id, pieces, .. }: &Letter| {
            self.delete(&format!("{LETTERS}{}", self.name), id).await?;
            for piece in 0..*pieces {
                self.delete(&format!("{CONTENT}{}", self.name), &format!("{id}-{piece:03}")).await?;
            }
            Ok(())
        };
        stream::iter(letters).map(Ok).try_for_each_concurrent(CALLS_AT_ONCE, forget).await
    }

    /// Deletes the state and the dead letters.
    pub async fn remove(&self) -> Result<(), Failure> {
        loop {
            match &self.letters(None, 1000).await?[..] {
                [] => return self.delete(STATES, &self.name).await,
                letters => self.forget(letters).await?,
            }
        }
    }
}
