//! Turns the differences between a table and its definition into sentences for the user, and into calls.

use dynamo_dynamodb_client::{
    DynamoDb,
    definition::{Changed, Definition, Diff, Throughput, diff},
    types::{
        Call, Request, TableDescription, Tag, TagResource, UntagResource, UpdateContinuousBackups, UpdateTable,
        UpdateTimeToLive,
    },
};
use dynamo_dynamodb_http::Api;
use dynamo_import_export::definitions::TableDefinition;
use dynamo_terminal::failure::Failure;

/// The tags of AWS, of the audit log, of copies and of the operator stay, unless the definition gives them a value.
const KEPT_TAG_PREFIXES: [&str; 3] = ["aws:", "dynamo:", "dynamo-k8s.io/"];

/// One difference.
pub struct TableChange {
    /// What its calls do, such as "add the index by_city".
    pub sentence: String,
    /// None if only a new table can have it.
    pub calls: Vec<Call>,
    /// Whether it deletes an index, or switches a feature off.
    pub removes: bool,
}

/// The differences, in the order in which they can be made.
pub async fn between(
    api: &Api,
    mut table: TableDescription,
    file: &TableDefinition,
) -> Result<Vec<TableChange>, Failure> {
    api.add_ttl_and_tags(&mut table).await?;
    api.add_recovery(&mut table).await?;
    let current = Definition::of(&table);
    let mut wanted = file.definition.clone();
    wanted.inherit(&current, &file.unstated);

    let diff = diff(&current, &wanted);
    let mut planner = Planner { table: &table, diff: &diff, changes: Vec::new() };
    planner.keys(&current, &wanted);
    // An index that goes needs no new throughput, and a new one has to find the table in its billing mode.
    planner.delete_indexes();
    planner.throughput(wanted.throughput);
    planner.add_indexes();
    planner.stream();
    planner.ttl();
    planner.recovery();
    planner.protection();
    planner.class();
    planner.tags();
    Ok(planner.changes)
}

struct Planner<'a> {
    table: &'a TableDescription,
    diff: &'a Diff,
    changes: Vec<TableChange>,
}

impl Planner<'_> {
    fn add(&mut self, sentence: String, calls: Vec<Call>) -> &mut TableChange {
        self.changes.push_mut(TableChange { sentence, calls, removes: false })
    }

    fn keys(&mut self, current: &Definition, wanted: &Definition) {
        if let Some(Changed { from, to }) = &self.diff.key {
            self.add(format!("change the key from {from} to {to}"), Vec::new());
        }
        if self.diff.changes_local_indexes() {
            let from = show_local_indexes(current);
            let to = show_local_indexes(wanted);
            self.add(format!("change the local indexes from {from} to {to}"), Vec::new());
        }
    }

    fn delete_indexes(&mut self) {
        for index in self.diff.removed_indexes.iter().filter(|index| index.is_global) {
            let call = UpdateTable::delete_index(self.table.name(), &index.name).to_call();
            let sentence = format!("delete the index {} {}, so that its queries fail", index.name, index.shape());
            self.add(sentence, vec![call]).removes = true;
        }
    }

    fn add_indexes(&mut self) {
        for index in self.diff.added_indexes.iter().filter(|index| index.is_global) {
            let call = UpdateTable::create_index(self.table.name(), index).to_call();
            self.add(format!("add the index {} {}", index.name, index.shape()), vec![call]);
        }
    }

    /// One call, because a table and its indexes change their billing mode together.
    fn throughput(&mut self, wanted: Throughput) {
        let describe = |owner: &str, change: &Changed<Throughput>| {
            format!("of {owner} from {} to {}", show_throughput(change.from), show_throughput(change.to))
        };
        let mut update = UpdateTable::set_throughput(self.table.name(), wanted);
        let mut parts = Vec::new();
        if let Some(change) = &self.diff.throughput {
            parts.push(describe("the table", change));
        }
        for (index, change) in &self.diff.index_throughputs {
            parts.push(describe(index, change));
            update.add_index_throughput(index, change.to);
        }
        if !parts.is_empty() {
            self.add(format!("change the throughput {}", parts.join(", and ")), vec![update.to_call()]);
        }
    }

    /// A stream has to be switched off before the table takes one with another view type.
    fn stream(&mut self) {
        let Some(Changed { from, to }) = &self.diff.stream else { return };
        let mut calls = Vec::new();
        if from.is_some() {
            calls.push(UpdateTable::set_stream(self.table.name(), None).to_call());
        }
        if let Some(view) = to {
            calls.push(UpdateTable::set_stream(self.table.name(), Some(view)).to_call());
        }
        self.add(format!("change the stream from {} to {}", or_off(from), or_off(to)), calls).removes = from.is_some();
    }

    /// The TTL has to be switched off before it takes another attribute.
    fn ttl(&mut self) {
        let Some(Changed { from, to }) = &self.diff.ttl else { return };
        let mut calls = Vec::new();
        if let Some(attribute) = from {
            calls.push(UpdateTimeToLive::disable(self.table.name(), attribute).to_call());
        }
        if let Some(attribute) = to {
            calls.push(UpdateTimeToLive::enable(self.table.name(), attribute).to_call());
        }
        self.add(format!("change the TTL from {} to {}", or_off(from), or_off(to)), calls).removes = from.is_some();
    }

    fn recovery(&mut self) {
        let Some(Changed { from, to }) = self.diff.recovery_days else { return };
        let show = |days: Option<u64>| days.map_or("off".to_owned(), |days| format!("{days} days"));
        let call = UpdateContinuousBackups::set_days(self.table.name(), to).to_call();
        self.add(format!("change the recovery from {} to {}", show(from), show(to)), vec![call]).removes = to.is_none();
    }

    fn protection(&mut self) {
        let Some(Changed { from, to }) = self.diff.protected else { return };
        let call = UpdateTable::set_protection(self.table.name(), to).to_call();
        self.add(format!("change DeletionProtectionEnabled from {from} to {to}"), vec![call]).removes = !to;
    }

    fn class(&mut self) {
        let Some(Changed { from, to }) = &self.diff.class else { return };
        let call = UpdateTable::set_class(self.table.name(), to).to_call();
        self.add(format!("change TableClass from {from} to {to}"), vec![call]);
    }

    fn tags(&mut self) {
        let arn = &self.table.table_arn;
        let is_kept = |key: &str| KEPT_TAG_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        for key in self.diff.removed_tags.iter().filter(|key| !is_kept(key)) {
            let untag = UntagResource { resource_arn: arn.clone(), tag_keys: vec![key.clone()] };
            self.add(format!("remove the tag {key}"), vec![untag.to_call()]);
        }
        for (key, value) in &self.diff.set_tags {
            let tag = TagResource { resource_arn: arn.clone(), tags: vec![Tag::new(key, value)] };
            self.add(format!("set the tag {key} to {value:?}"), vec![tag.to_call()]);
        }
    }
}

fn or_off(setting: &Option<String>) -> &str {
    setting.as_deref().unwrap_or("off")
}

fn show_local_indexes(table: &Definition) -> String {
    let locals = table.indexes.iter().filter(|index| !index.is_global);
    let mut shown = Vec::from_iter(locals.map(|index| format!("{} {}", index.name, index.shape())));
    shown.sort();
    format!("[{}]", shown.join(", "))
}

/// In the words of a template.
fn show_throughput(throughput: Throughput) -> String {
    match throughput {
        Throughput::Provisioned { read, write } => {
            format!("{{ProvisionedThroughput:{{ReadCapacityUnits:{read},WriteCapacityUnits:{write}}}}}")
        }
        Throughput::OnDemand { read, write } => {
            let [read, write] = [read, write].map(|units| units.map_or("unlimited".to_owned(), |max| max.to_string()));
            format!("{{OnDemandThroughput:{{MaxReadRequestUnits:{read},MaxWriteRequestUnits:{write}}}}}")
        }
    }
}
