//! Turns the differences between a table and its definition into sentences for the user, and into calls.

use std::collections::BTreeMap;

use dynamo_dynamodb_client::{
    DynamoDb,
    definition::{Changed, Definition, Diff, Index, Key, Throughput, diff},
    types::{
        Call, PutResourcePolicy, Request, TableDescription, Tag, TagResource, UntagResource, UpdateContinuousBackups,
        UpdateTable, UpdateTimeToLive,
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
    // A file without a policy leaves that of the table alone, so that an old file takes no guard away.
    if file.definition.policy.is_some() {
        api.add_policy(&mut table).await?;
    }
    let current = Definition::of(&table);
    let mut wanted = file.definition.clone();
    wanted.inherit(&current, &file.unstated);

    let diff = diff(&current, &wanted);
    // Without `..`, so that the compiler asks for each new setting.
    let Diff {
        key,
        removed_indexes,
        added_indexes,
        throughput,
        index_throughputs,
        stream,
        ttl,
        recovery_days,
        deletion_protection_enabled,
        class,
        removed_tags,
        set_tags,
        policy,
        // `dynamo region` adds and removes regions.
        removed_replicas: _,
        added_replicas: _,
    } = &diff;

    let mut planner = Planner { table: &table, changes: Vec::new() };
    planner.key(key.as_ref());
    if diff.changes_local_indexes() {
        planner.local_indexes(&current, &wanted);
    }
    // An index that goes needs no new throughput, and a new one has to find the table in its billing mode.
    planner.delete_indexes(removed_indexes);
    planner.throughput(wanted.throughput, throughput.as_ref(), index_throughputs);
    planner.add_indexes(added_indexes);
    planner.stream(stream.as_ref());
    planner.ttl(ttl.as_ref());
    planner.recovery(recovery_days.as_ref());
    planner.deletion_protection(deletion_protection_enabled.as_ref());
    planner.class(class.as_ref());
    planner.tags(removed_tags, set_tags);
    // It comes last, because it may deny the other calls.
    planner.policy(policy.as_ref());
    Ok(planner.changes)
}

struct Planner<'a> {
    table: &'a TableDescription,
    changes: Vec<TableChange>,
}

impl Planner<'_> {
    fn add(&mut self, sentence: String, calls: Vec<Call>) -> &mut TableChange {
        self.changes.push_mut(TableChange { sentence, calls, removes: false })
    }

    fn key(&mut self, change: Option<&Changed<Key>>) {
        let Some(Changed { from, to }) = change else { return };
        self.add(format!("change the key from {from} to {to}"), Vec::new());
    }

    fn local_indexes(&mut self, current: &Definition, wanted: &Definition) {
        let from = show_local_indexes(current);
        let to = show_local_indexes(wanted);
        self.add(format!("change the local indexes from {from} to {to}"), Vec::new());
    }

    fn delete_indexes(&mut self, removed: &[Index]) {
        for index in removed.iter().filter(|index| index.is_global) {
            let call = UpdateTable::delete_index(self.table.name(), &index.name).to_call();
            let sentence = format!("delete the index {} {}, so that its queries fail", index.name, index.shape());
            self.add(sentence, vec![call]).removes = true;
        }
    }

    fn add_indexes(&mut self, added: &[Index]) {
        for index in added.iter().filter(|index| index.is_global) {
            let call = UpdateTable::create_index(self.table.name(), index).to_call();
            self.add(format!("add the index {} {}", index.name, index.shape()), vec![call]);
        }
    }

    /// One call, because a table and its indexes change their billing mode together.
    fn throughput(
        &mut self,
        wanted: Throughput,
        of_table: Option<&Changed<Throughput>>,
        of_indexes: &[(String, Changed<Throughput>)],
    ) {
        let describe = |owner: &str, change: &Changed<Throughput>| {
            format!("of {owner} from {} to {}", show_throughput(change.from), show_throughput(change.to))
        };
        let mut update = UpdateTable::set_throughput(self.table.name(), wanted);
        let mut parts = Vec::new();
        if let Some(change) = of_table {
            parts.push(describe("the table", change));
        }
        for (index, change) in of_indexes {
            parts.push(describe(index, change));
            update.add_index_throughput(index, change.to);
        }
        if !parts.is_empty() {
            self.add(format!("change the throughput {}", parts.join(", and ")), vec![update.to_call()]);
        }
    }

    /// A stream has to be switched off before the table takes one with another view type.
    fn stream(&mut self, change: Option<&Changed<Option<String>>>) {
        let Some(Changed { from, to }) = change else { return };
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
    fn ttl(&mut self, change: Option<&Changed<Option<String>>>) {
        let Some(Changed { from, to }) = change else { return };
        let mut calls = Vec::new();
        if let Some(attribute) = from {
            calls.push(UpdateTimeToLive::disable(self.table.name(), attribute).to_call());
        }
        if let Some(attribute) = to {
            calls.push(UpdateTimeToLive::enable(self.table.name(), attribute).to_call());
        }
        self.add(format!("change the TTL from {} to {}", or_off(from), or_off(to)), calls).removes = from.is_some();
    }

    fn recovery(&mut self, change: Option<&Changed<Option<u64>>>) {
        let Some(&Changed { from, to }) = change else { return };
        let show = |days: Option<u64>| days.map_or("off".to_owned(), |days| format!("{days} days"));
        let call = UpdateContinuousBackups::set_days(self.table.name(), to).to_call();
        self.add(format!("change the recovery from {} to {}", show(from), show(to)), vec![call]).removes = to.is_none();
    }

    fn deletion_protection(&mut self, change: Option<&Changed<bool>>) {
        let Some(&Changed { from, to }) = change else { return };
        let call = UpdateTable::set_deletion_protection(self.table.name(), to).to_call();
        self.add(format!("change DeletionProtectionEnabled from {from} to {to}"), vec![call]).removes = !to;
    }

    fn class(&mut self, change: Option<&Changed<String>>) {
        let Some(Changed { from, to }) = change else { return };
        let call = UpdateTable::set_class(self.table.name(), to).to_call();
        self.add(format!("change TableClass from {from} to {to}"), vec![call]);
    }

    fn policy(&mut self, change: Option<&Changed<Option<String>>>) {
        let Some(Changed { from, to: Some(to) }) = change else { return };
        let call = PutResourcePolicy { resource_arn: self.table.table_arn.clone(), policy: to.clone() }.to_call();
        let sentence = if from.is_some() { "replace the table's policy" } else { "give the table a policy" };
        self.add(sentence.to_owned(), vec![call]).removes = from.is_some();
    }

    fn tags(&mut self, removed: &[String], set: &BTreeMap<String, String>) {
        let arn = &self.table.table_arn;
        let is_kept = |key: &str| KEPT_TAG_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        for key in removed.iter().filter(|key| !is_kept(key)) {
            let untag = UntagResource { resource_arn: arn.clone(), tag_keys: vec![key.clone()] };
            self.add(format!("remove the tag {key}"), vec![untag.to_call()]);
        }
        for (key, value) in set {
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
