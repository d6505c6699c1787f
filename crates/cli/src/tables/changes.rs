//! Compares a table with a definition, and finds the calls that make them equal.

use std::collections::BTreeMap;

use dynamo_dynamodb_server::{Operation, portable::settings};
use serde_json::{Value, json};

use super::{
    api::Api,
    description::{self, Description, list, text},
};
use crate::{exchange::definitions::TableDefinition, failure::Failure};

/// One difference.
pub struct TableChange {
    /// What its calls do, such as "add the index by_city".
    pub sentence: String,
    /// None if only a new table can have it.
    pub calls: Vec<(Operation, Value)>,
    /// Whether it deletes an index, or switches a feature off.
    pub removes: bool,
}

/// The differences, in the order in which they can be made.
pub async fn between(api: &Api, mut table: Description, wanted: &TableDefinition) -> Result<Vec<TableChange>, Failure> {
    description::complete(api, &mut table).await?;
    description::add_recovery(api, &mut table).await?;
    let own = Description(settings::read(table.name(), &table.0, &mut Vec::new()).map_err(Failure::usage)?);
    let mut plan = Planner { own: &own, wanted: &Description(wanted.settings.clone()), changes: Vec::new() };
    plan.keys();
    plan.delete_indexes();
    plan.throughput();
    plan.add_indexes();
    plan.stream();
    plan.expiry();
    plan.recovery();
    plan.plain_settings();
    plan.tags(&table.0["TableArn"]);
    Ok(plan.changes)
}

struct Planner<'a> {
    own: &'a Description,
    wanted: &'a Description,
    changes: Vec<TableChange>,
}

fn globals(table: &Description) -> impl Iterator<Item = &Value> {
    list(&table.0["GlobalSecondaryIndexes"])
}

/// The other table's index with the same name, key and attributes.
fn twin<'a>(table: &Description, index: &Value, other: &'a Description) -> Option<&'a Value> {
    globals(other)
        .find(|value| value["IndexName"] == index["IndexName"] && other.shape_of(value) == table.shape_of(index))
}

/// The throughput of a table or an index, as `UpdateTable` takes it.
fn units(of: &Value) -> Value {
    if let Some(units) = of.get("ProvisionedThroughput") {
        return json!({ "ProvisionedThroughput": units });
    }
    let limits = ["MaxReadRequestUnits", "MaxWriteRequestUnits"]
        .map(|name| (name, of["OnDemandThroughput"][name].as_i64().unwrap_or(-1)));
    json!({ "OnDemandThroughput": Value::from_iter(limits) })
}

fn shown(value: &Value) -> String {
    if value.is_null() { "off".to_owned() } else { value.to_string().replace('"', "").replace(":-1", ":unlimited") }
}

impl<'a> Planner<'a> {
    fn both(&self, setting: &str) -> [&'a Value; 2] {
        [&self.own.0[setting], &self.wanted.0[setting]]
    }

    fn add(
        &mut self,
        sentence: String,
        operation: Operation,
        calls: impl IntoIterator<Item = Value>,
    ) -> &mut TableChange {
        let named = |mut call: Value| {
            if operation.has_field("TableName") {
                call["TableName"] = self.own.name().into();
            }
            (operation, call)
        };
        self.changes.push_mut(TableChange { sentence, calls: calls.into_iter().map(named).collect(), removes: false })
    }

    fn keys(&mut self) {
        let tables = [self.own, self.wanted];
        let locals = tables.map(|table| {
            let mut all = Vec::from_iter(
                list(&table.0["LocalSecondaryIndexes"])
                    .map(|value| format!("{} {}", text(&value["IndexName"]), table.shape_of(value))),
            );
            all.sort();
            format!("[{}]", all.join(", "))
        });
        for (what, [own, wanted]) in [("key", tables.map(|table| table.key_of(&table.0))), ("local indexes", locals)] {
            if own != wanted {
                self.add(format!("change the {what} from {own} to {wanted}"), Operation::UpdateTable, []);
            }
        }
    }

    fn delete_indexes(&mut self) {
        let Self { own, wanted, .. } = *self;
        for index in globals(own).filter(|index| twin(own, index, wanted).is_none()) {
            let name = text(&index["IndexName"]);
            let call = json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": name } }] });
            let sentence = format!("delete the index {name} {}, so that its queries fail", own.shape_of(index));
            self.add(sentence, Operation::UpdateTable, [call]).removes = true;
        }
    }

    fn add_indexes(&mut self) {
        let Self { own, wanted, .. } = *self;
        for index in globals(wanted).filter(|index| twin(wanted, index, own).is_none()) {
            let mut call = json!({ "GlobalSecondaryIndexUpdates": [{ "Create": index }] });
            call["AttributeDefinitions"] = wanted.0["AttributeDefinitions"].clone();
            self.add(
                format!("add the index {} {}", text(&index["IndexName"]), wanted.shape_of(index)),
                Operation::UpdateTable,
                [call],
            );
        }
    }

    /// One call, because a table and its indexes change their billing mode together.
    fn throughput(&mut self) {
        let Self { own, wanted, .. } = *self;
        let mut parts = Vec::new();
        let mut differs = |name: &str, own: &Value, wanted: &Value| {
            let [own, wanted] = [own, wanted].map(units);
            parts.extend((own != wanted).then(|| format!("of {name} from {} to {}", shown(&own), shown(&wanted))));
            own != wanted
        };
        differs("the table", &own.0, &wanted.0);
        let mut updates = Vec::new();
        for index in globals(wanted) {
            if twin(wanted, index, own).is_some_and(|old| differs(text(&index["IndexName"]), old, index)) {
                let mut update = units(index);
                update["IndexName"] = index["IndexName"].clone();
                updates.push(json!({ "Update": update }));
            }
        }
        if !parts.is_empty() {
            let mut call = units(&wanted.0);
            call["BillingMode"] = wanted.0["BillingMode"].clone();
            call["GlobalSecondaryIndexUpdates"] = Some(updates).filter(|updates| !updates.is_empty()).into();
            self.add(format!("change the throughput {}", parts.join(", and ")), Operation::UpdateTable, [call]);
        }
    }

    fn stream(&mut self) {
        self.switch(
            "the stream",
            ["StreamSpecification", "StreamViewType"],
            Operation::UpdateTable,
            json!({ "StreamEnabled": false }),
        );
    }

    fn expiry(&mut self) {
        let section = "TimeToLiveSpecification";
        let off = json!({ "Enabled": false, "AttributeName": self.own.0[section]["AttributeName"] });
        self.switch("the TTL", [section, "AttributeName"], Operation::UpdateTimeToLive, off);
    }

    /// A setting that has to be switched off before it takes another value.
    fn switch(&mut self, what: &str, [section, member]: [&str; 2], operation: Operation, off: Value) {
        let [own, wanted] = self.both(section);
        if own != wanted {
            let steps = [own.is_object().then_some(&off), wanted.is_object().then_some(wanted)];
            let calls = steps.into_iter().flatten().map(|step| json!({ section: step }));
            let sentence = format!("change {what} from {} to {}", shown(&own[member]), shown(&wanted[member]));
            self.add(sentence, operation, calls).removes = own.is_object();
        }
    }

    fn recovery(&mut self) {
        let section = "PointInTimeRecoverySpecification";
        let [own, wanted] = self
            .both(section)
            .map(|value| value.is_object().then(|| value["RecoveryPeriodInDays"].as_u64().unwrap_or(35)));
        if own != wanted {
            let call =
                json!({ section: { "PointInTimeRecoveryEnabled": wanted.is_some(), "RecoveryPeriodInDays": wanted } });
            let [from, to] = [own, wanted].map(|days| days.map_or("off".to_owned(), |days| format!("{days} days")));
            let sentence = format!("change the recovery from {from} to {to}");
            self.add(sentence, Operation::UpdateContinuousBackups, [call]).removes = wanted.is_none();
        }
    }

    fn plain_settings(&mut self) {
        for (setting, default) in [("DeletionProtectionEnabled", json!(false)), ("TableClass", json!("STANDARD"))] {
            let [own, wanted] = self.both(setting).map(|value| if value.is_null() { &default } else { value });
            if own != wanted {
                let sentence = format!("change {setting} from {} to {}", shown(own), shown(wanted));
                self.add(sentence, Operation::UpdateTable, [json!({ setting: wanted })]).removes = *wanted == false;
            }
        }
    }

    /// The tags of the audit log, of copies and of the operator stay, unless the definition gives them a value.
    fn tags(&mut self, arn: &Value) {
        let [own, wanted] = self
            .both("Tags")
            .map(|tags| BTreeMap::from_iter(list(tags).map(|tag| (text(&tag["Key"]), text(&tag["Value"])))));
        let is_ours = |key: &str| key.starts_with("dynamo:") || key.starts_with("dynamo-k8s.io/");
        for key in own.keys().filter(|key| !wanted.contains_key(*key) && !is_ours(key)) {
            self.add(
                format!("remove the tag {key}"),
                Operation::UntagResource,
                [json!({ "ResourceArn": arn, "TagKeys": [key] })],
            );
        }
        for (key, value) in wanted.iter().filter(|(key, value)| own.get(*key) != Some(value)) {
            let call = json!({ "ResourceArn": arn, "Tags": [{ "Key": key, "Value": value }] });
            self.add(format!("set the tag {key} to {value:?}"), Operation::TagResource, [call]);
        }
    }
}
