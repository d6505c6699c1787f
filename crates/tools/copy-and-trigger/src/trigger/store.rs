//! The state of a table's triggers, in the table `NAME.triggers`. So the rights on tables guard it, and dead letters
//! reach no caller that may only read buckets. docs/internals/FORMATS.md lists its items.

use dynamo_dynamodb_client::{
    Client, DynamoDb, Error, Result,
    json::text,
    stream::Position,
    types::{DeleteItem, Query, QueryPage},
};
use dynamo_dynamodb_server::Operation;
use dynamo_wire::TRIGGERS_SUFFIX;
use serde_json::{Map, Value, json};

use super::LEASE_MS;

/// The partition key of all triggers' states.
const STATES: &str = "triggers";

/// What the holder of the lease stores.
pub(super) struct Report {
    pub position: Position,
    pub gap: Option<&'static str>,
    pub problem: Option<String>,
    pub handler: String,
    pub delivered: u64,
    pub dead_letters: u64,
    pub longest_call_ms: u64,
}

/// A trigger's state, as it is stored.
#[derive(Debug, Default)]
pub struct State {
    /// The trigger's name.
    pub name: String,
    /// The process that has the lease. It is empty after a stop.
    pub(super) holder: String,
    pub(super) beat: u64,
    /// `None` until the trigger has a fixed position in a stream.
    pub position: Option<Position>,
    /// When the holder has last reported.
    pub seen_ms: u64,
    /// All records before about this time are settled.
    pub complete_ms: u64,
    /// Set from when records were missed until that is accepted.
    pub gap: Option<Gap>,
    /// What holds records up. It is empty if nothing does.
    pub problem: String,
    /// The handler's address.
    pub handler: String,
    /// How many records the handler has taken.
    pub delivered: u64,
    /// How many dead letters are stored.
    pub dead_letters: u64,
    pub(super) longest_call_ms: u64,
}

/// Records that the handler has missed.
#[derive(Debug)]
pub struct Gap {
    /// Why they were missed, as a text for the user.
    pub why: String,
    /// When the trigger first saw that.
    pub since_ms: u64,
}

pub(super) fn number(attribute: &Value) -> u64 {
    text(&attribute["N"]).parse().unwrap_or_default()
}

pub(super) fn numeric(number: u64) -> Value {
    json!({ "N": number.to_string() })
}

pub(super) fn key(partition: &str, sort: &str) -> Value {
    json!({ "kind": { "S": partition }, "name": { "S": sort } })
}

impl State {
    /// The key of the item with a trigger's state.
    pub fn key(name: &str) -> Value {
        key(STATES, name)
    }

    /// Reads that item.
    pub fn of(item: &Value) -> Result<Self> {
        let string = |name: &str| text(&item[name]["S"]).to_owned();
        let unreadable =
            |why| Error::Usage(format!("the position of the trigger {} can't be read: {why}", string("name")));
        Ok(Self {
            name: string("name"),
            holder: string("holder"),
            beat: number(&item["beat"]),
            position: item["position"]["S"].as_str().map(serde_json::from_str).transpose().map_err(unreadable)?,
            seen_ms: number(&item["seen_ms"]),
            complete_ms: number(&item["complete_ms"]),
            gap: item.get("gap").map(|_| Gap { why: string("gap"), since_ms: number(&item["gap_ms"]) }),
            problem: string("problem"),
            handler: string("handler"),
            delivered: number(&item["delivered"]),
            dead_letters: number(&item["dead_letters"]),
            longest_call_ms: number(&item["longest_call_ms"]),
        })
    }

    /// Whether a process holds the lease at this time.
    pub fn is_running(&self, wall_ms: u64) -> bool {
        !self.holder.is_empty() && wall_ms < self.seen_ms.saturating_add(LEASE_MS)
    }

    /// The age of the oldest record that waits. Without a process, that of the oldest one that may wait.
    pub fn waiting_ms(&self, wall_ms: u64) -> u64 {
        let known_ms = if self.is_running(wall_ms) { self.seen_ms } else { wall_ms };
        known_ms.saturating_sub(self.complete_ms)
    }
}

/// The items of one trigger.
pub struct Store {
    pub(super) client: Client,
    table: String,
    pub(super) name: String,
}

/// A conditional write of the state.
struct StateUpdate<'a> {
    /// The attributes to set. The expressions know each as `#NAME` and `:NAME`.
    set: Value,
    /// The rest of the update expression.
    rest: &'a str,
    condition: &'a str,
    /// The further values of the expressions.
    values: Value,
}

impl Store {
    /// With an empty name, it can only list the states of all triggers of the table.
    pub fn new(client: Client, table: &str, name: &str) -> Self {
        Self { client, table: format!("{table}{TRIGGERS_SUFFIX}"), name: name.to_owned() }
    }

    /// Makes an untyped call to the table of the states.
    pub(super) async fn call(&self, operation: Operation, mut parameters: Value) -> Result<Value> {
        parameters["TableName"] = self.table.as_str().into();
        self.client.call(operation, &parameters).await.map_err(|error| self.explain(error))
    }

    /// The user may not know that a trigger has a table of its own.
    fn explain(&self, error: Error) -> Error {
        if !error.is("AccessDeniedException") {
            return error;
        }
        let table = &self.table;
        error.and(&format!("A trigger keeps its state in {table}, so its key has to read, write and manage that"))
    }

    pub(super) async fn delete(&self, key: Value) -> Result<()> {
        let request = DeleteItem { table_name: self.table.clone(), key, return_values: None };
        self.client.send(&request).await.map_err(|error| self.explain(error))?;
        Ok(())
    }

    /// Creates the table unless it exists.
    pub(super) async fn create_table(&self) -> Result<()> {
        if self.call(Operation::DescribeTable, json!({})).await.is_ok() {
            return Ok(());
        }
        let attributes = ["kind", "name"].map(|name| json!({ "AttributeName": name, "AttributeType": "S" }));
        let schema =
            [("kind", "HASH"), ("name", "RANGE")].map(|(name, role)| json!({ "AttributeName": name, "KeyType": role }));
        let call = json!({ "AttributeDefinitions": attributes, "KeySchema": schema, "BillingMode": "PAY_PER_REQUEST" });
        match self.call(Operation::CreateTable, call).await {
            Err(error) if !error.is("ResourceInUseException") => Err(error),
            _ => Ok(()),
        }
    }

    /// A consistent query for a partition's items whose names begin with `prefix`.
    pub(super) fn query(&self, partition: &str, prefix: &str) -> Query {
        let mut query = Query {
            table_name: self.table.clone(),
            consistent_read: true,
            key_condition_expression: "#kind = :kind",
            expression_attribute_names: [("#kind", "kind")].into(),
            expression_attribute_values: [(":kind", json!({ "S": partition }))].into(),
            ..Query::default()
        };
        if !prefix.is_empty() {
            query.key_condition_expression = "#kind = :kind AND begins_with(#name, :prefix)";
            query.expression_attribute_names.insert("#name", "name");
            query.expression_attribute_values.insert(":prefix", json!({ "S": prefix }));
        }
        query
    }

    /// One page of a query. A missing table has no items.
    pub(super) async fn page(&self, query: &Query) -> Result<QueryPage> {
        match self.client.send(query).await {
            Ok(page) => Ok(page),
            Err(error) if error.is_not_found() => Ok(QueryPage::default()),
            Err(error) => Err(self.explain(error)),
        }
    }

    /// The items of all pages of [`Store::query`].
    pub(super) async fn all(&self, partition: &str, prefix: &str) -> Result<Vec<Value>> {
        let mut query = self.query(partition, prefix);
        let mut items = Vec::new();
        loop {
            let page = self.page(&query).await?;
            items.extend(page.items);
            query.exclusive_start_key = page.last_evaluated_key;
            if query.exclusive_start_key.is_none() {
                return Ok(items);
            }
        }
    }

    /// The state of this trigger. If it has no name, those of all.
    pub async fn states(&self) -> Result<Vec<State>> {
        let all = self.all(STATES, &self.name).await?;
        all.iter().filter(|item| self.name.is_empty() || item["name"]["S"] == self.name).map(State::of).collect()
    }

    /// Returns whether the condition has held.
    async fn update(&self, StateUpdate { set, rest, condition, mut values }: StateUpdate<'_>) -> Result<bool> {
        let mut names = Map::new();
        let mut parts = Vec::new();
        for (name, value) in set.as_object().into_iter().flatten() {
            names.insert(format!("#{name}"), name.as_str().into());
            values[format!(":{name}")] = value.clone();
            parts.push(format!("#{name} = :{name}"));
        }
        let call = json!({
            "Key": State::key(&self.name),
            "UpdateExpression": format!("SET {}{rest}", parts.join(", ")),
            "ConditionExpression": condition,
            "ExpressionAttributeNames": names,
            "ExpressionAttributeValues": values,
        });
        match self.call(Operation::UpdateItem, call).await {
            Err(error) if error.is("ConditionalCheckFailedException") => Ok(false),
            response => response.map(|_| true),
        }
    }

    /// Takes the lease if the state still has this beat. Returns whether it is known to have succeeded.
    pub(super) async fn take(&self, holder: &str, beat: u64) -> Result<bool> {
        let update = StateUpdate {
            set: json!({ "holder": { "S": holder }, "beat": numeric(beat + 1) }),
            rest: "",
            condition: "attribute_not_exists(#beat) OR #beat = :before",
            values: json!({ ":before": numeric(beat) }),
        };
        match self.update(update).await {
            Err(error) if error.is_not_found() => {
                self.create_table().await?;
                Ok(false)
            }
            is_taken => is_taken,
        }
    }

    /// Renews the lease, or releases it. An attempt that arrives after a later one changes nothing.
    pub(super) async fn save(&self, holder: &str, beat: u64, report: &Report, releases: bool) -> Result<()> {
        let mut set = json!({
            "holder": { "S": if releases { "" } else { holder } },
            "beat": numeric(beat),
            "seen_ms": numeric(self.client.host.wall_ms()),
            "complete_ms": numeric(report.position.complete_ms),
            "problem": { "S": report.problem.as_deref().unwrap_or_default() },
            "handler": { "S": report.handler },
            "delivered": numeric(report.delivered),
            "dead_letters": numeric(report.dead_letters),
            "longest_call_ms": numeric(report.longest_call_ms),
        });
        if report.position.bookmark.is_fixed() {
            set["position"] = json!({ "S": json!(report.position).to_string() });
        }
        let mut rest = "";
        if let Some(why) = report.gap {
            set["gap"] = json!({ "S": why });
            rest = ", gap_ms = if_not_exists(gap_ms, :seen_ms)";
        }
        let condition = "#holder = :own AND #beat <= :beat";
        if self.update(StateUpdate { set, rest, condition, values: json!({ ":own": { "S": holder } }) }).await? {
            return Ok(());
        }
        Err(Error::Unavailable("another process has taken the trigger over, or its state was deleted".to_owned()))
    }

    /// Forgets a gap.
    pub async fn accept_gap(&self, gap: &Gap) -> Result<()> {
        let update = StateUpdate {
            set: json!({ "accepted_ms": numeric(self.client.host.wall_ms()) }),
            rest: " REMOVE gap, gap_ms",
            condition: "gap_ms = :gap",
            values: json!({ ":gap": numeric(gap.since_ms) }),
        };
        self.update(update).await?;
        Ok(())
    }
}
