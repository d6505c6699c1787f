//! Translates between a DynamoTable, the DynamoDB API, and the planner's definitions and changes.
//!
//! A spec has the API's own words. With capital first letters it reads like the parameters of `CreateTable`.

use std::borrow::Borrow;

use dynamo_crd::{
    DynamoTable,
    declared::{Declared, TAG_RESOURCE},
};
use dynamo_dynamodb_client::{
    DynamoDb, Error,
    definition::Definition,
    json::list,
    types::{
        Call, DeleteResourcePolicy, DeleteTable, PutResourcePolicy, ReplicaDescription, Request, TableDescription, Tag,
        TagResource, UntagResource, UpdateContinuousBackups, UpdateTable, UpdateTimeToLive,
    },
};
use dynamo_dynamodb_server::{
    Operation,
    table_status::{ACTIVE, CREATING, CREATION_FAILED, DELETING},
};
use dynamo_operator_planner::tables::{Change, Found};
use serde_json::{Value, json};

use crate::{
    dependent::reported_error,
    ring::{CallError, Nodes},
    status::ReportedError,
};

/// The members of a spec that `CreateTable` takes as they are. A stream that begins with its table has the first
/// write. The planner adds the other settings afterwards, each by a [`Change`].
const CREATED_WITH: [&str; 7] = [
    "KeySchema",
    "LocalSecondaryIndexes",
    "GlobalSecondaryIndexes",
    "StreamSpecification",
    "OnDemandThroughput",
    "DeletionProtectionEnabled",
    "ResourcePolicy",
];

/// A failed call, both as the client classifies it and as a status reports it.
pub struct TableCallError {
    error: Error,
    reported: ReportedError,
}

impl From<CallError> for TableCallError {
    fn from(failure: CallError) -> Self {
        let error = match &failure {
            CallError::Api(error) => Error::Api { name: error.name.clone(), message: error.message.clone() },
            CallError::Unanswered(why) => Error::Unavailable(why.clone()),
        };
        Self { error, reported: failure.into() }
    }
}

/// For a response that the client can't read.
impl From<Error> for TableCallError {
    fn from(error: Error) -> Self {
        Self { reported: reported_error("ClusterNotReady", error.to_string()), error }
    }
}

impl Borrow<Error> for TableCallError {
    fn borrow(&self) -> &Error {
        &self.error
    }
}

impl From<TableCallError> for ReportedError {
    fn from(error: TableCallError) -> Self {
        error.reported
    }
}

/// The operator repeats no call. The next reconcile reads the table again.
impl DynamoDb for Nodes<'_> {
    type Error = TableCallError;

    async fn call(&self, operation: Operation, parameters: &Value) -> Result<Value, TableCallError> {
        Ok(Nodes::call(self, operation.name(), parameters).await?)
    }
}

/// What the spec asks for.
pub(super) fn wanted(table: &DynamoTable) -> Definition {
    definition(&TableDescription::from_json(spec(table)).expect("a spec has the types of the API"))
}

/// The table's description, with its TTL, recovery and tags. `None`: there is no such table.
pub(super) async fn describe(
    nodes: &Nodes<'_>,
    name: &str,
    with_policy: bool,
) -> Result<Option<TableDescription>, TableCallError> {
    let read = async {
        let mut table = nodes.describe_table(name).await?;
        nodes.add_ttl_and_tags(&mut table).await?;
        if with_policy {
            nodes.add_policy(&mut table).await?;
        }
        if table.table_status == ACTIVE {
            nodes.add_recovery(&mut table).await?;
        }
        Ok(table)
    };
    match read.await {
        // The table may go between two calls, and the call about recovery has its own name for that.
        Err(TableCallError { error: Error::Api { name, .. }, .. }) if name.ends_with("NotFoundException") => Ok(None),
        read => read.map(Some),
    }
}

/// A description as the planner needs it.
pub(super) fn found(table: &TableDescription) -> Found {
    let mut definition = definition(table);
    // A description lists no regions if the table has none. A spec lists none if they are to stay as they are.
    definition.replicas.get_or_insert_default();
    let regions = |statuses: &[&str]| {
        let has_status = |replica: &&ReplicaDescription| statuses.contains(&replica.replica_status.as_str());
        Vec::from_iter(table.replicas().iter().filter(has_status).map(|replica| replica.region_name.clone()))
    };
    let failed = table.replicas().iter().find(|replica| replica.replica_status == CREATION_FAILED);
    let filling = table.global_secondary_indexes.iter().filter(|index| index.is_being_created());
    Found {
        moving: regions(&[CREATING, DELETING]),
        leaving: regions(&[DELETING]),
        failed: regions(&[CREATION_FAILED]),
        failure: failed.map(|replica| replica.replica_status_description.clone()),
        split: table.split_description.clone(),
        owner: definition.tags.remove(TAG_RESOURCE),
        definition,
        status: table.table_status.clone(),
        filling: filling.map(|index| index.index_name.clone()).collect(),
    }
}

/// The call that makes a change. `description` is empty if the table does not exist.
pub(super) fn call(change: &Change, table: &DynamoTable, description: &TableDescription) -> Call {
    let name = &table.table_name();
    let resource_arn = description.table_arn.clone();
    match change {
        Change::Create => Call { operation: Operation::CreateTable, parameters: creation(table) },
        Change::Delete => DeleteTable { table_name: name.clone() }.to_call(),
        Change::Adopt => TagResource { resource_arn, tags: vec![owner_tag(table)] }.to_call(),
        Change::Tag(tags) => {
            TagResource { resource_arn, tags: tags.iter().map(|(key, value)| Tag::new(key, value)).collect() }.to_call()
        }
        Change::Untag(keys) => UntagResource { resource_arn, tag_keys: keys.clone() }.to_call(),
        Change::SetDeletionProtection(is_on) => UpdateTable::set_deletion_protection(name, *is_on).to_call(),
        Change::Limit(limits) => UpdateTable::set_throughput(name, *limits).to_call(),
        Change::EndTtl(attribute) => UpdateTimeToLive::disable(name, attribute).to_call(),
        Change::StartTtl(attribute) => UpdateTimeToLive::enable(name, attribute).to_call(),
        Change::EndStream => UpdateTable::set_stream(name, None).to_call(),
        Change::StartStream(view) => UpdateTable::set_stream(name, Some(view)).to_call(),
        Change::RemoveIndex(index) => UpdateTable::delete_index(name, index).to_call(),
        Change::AddIndex(index) => {
            let mut index = wanted(table).index(index).expect("the planner adds only indexes of the spec").clone();
            // An adopted table may be provisioned, and then its indexes have to be.
            index.throughput = index.throughput.billed_like(Definition::of(description).throughput);
            UpdateTable::create_index(name, &index).to_call()
        }
        Change::RemoveReplica(region) => UpdateTable::delete_replica(name, region).to_call(),
        Change::AddReplica(region) => UpdateTable::create_replica(name, region).to_call(),
        Change::SetPolicy(Some(policy)) => PutResourcePolicy { resource_arn, policy: policy.clone() }.to_call(),
        Change::SetPolicy(None) => DeleteResourcePolicy { resource_arn }.to_call(),
        Change::SetRecovery(days) => UpdateContinuousBackups::set_days(name, *days).to_call(),
    }
}

/// The tag that says which resource manages the table.
fn owner_tag(table: &DynamoTable) -> Tag {
    Tag::new(TAG_RESOURCE, &table.qualified_name())
}

/// The parameters of `CreateTable`.
fn creation(table: &DynamoTable) -> Value {
    let spec = spec(table);
    // The API refuses the definition of an attribute that is in no key.
    let indexes = list(&spec["LocalSecondaryIndexes"]).chain(list(&spec["GlobalSecondaryIndexes"]));
    let key_owners = indexes.chain([&spec]);
    let keys = Vec::from_iter(key_owners.flat_map(|owner| list(&owner["KeySchema"])));
    let is_key = |attribute: &&Value| keys.iter().any(|key| key["AttributeName"] == attribute["AttributeName"]);
    let owner_tag = json!(owner_tag(table));

    let mut parameters = json!({
        "TableName": table.table_name(),
        "AttributeDefinitions": Vec::from_iter(list(&spec["AttributeDefinitions"]).filter(is_key)),
        "BillingMode": "PAY_PER_REQUEST",
        "Tags": Vec::from_iter(list(&spec["Tags"]).chain([&owner_tag])),
    });
    for member in CREATED_WITH {
        parameters[member] = spec[member].clone();
    }
    parameters
}

/// The spec in the API's spelling.
fn spec(table: &DynamoTable) -> Value {
    let mut spec = capitalised(json!(table.spec));
    // This names the DynamoCluster. A description has another member of that name.
    spec["Cluster"] = Value::Null;
    spec
}

fn capitalised(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let member = |(key, value): (String, Value)| (key[..1].to_uppercase() + &key[1..], capitalised(value));
            Value::Object(members.into_iter().map(member).collect())
        }
        Value::Array(values) => values.into_iter().map(capitalised).collect(),
        plain => plain,
    }
}

fn definition(table: &TableDescription) -> Definition {
    let mut definition = Definition::of(table);
    // The operator leaves this tag alone. Without it, a copy into the table would stop.
    definition.tags.remove(dynamo_wire::COPY_TAG);
    definition
}
