//! `GetItem`, `PutItem`, `UpdateItem` and `DeleteItem`, and the [`Write`] that batches, transactions and statements use
//! too.

use bytes::Bytes;
use dynamo_item::{Error, Key, Mutation, Response};
use dynamo_policy::Action;
use dynamo_table_layer::{
    backend::{ResponseExt, get_request, write_request},
    streams::blocks_deletions,
    transactions::request_past_locks,
};

use super::{
    capacity::{Collection, Consumed, Detail},
    input::Input,
};
use crate::{
    Operation,
    access::{ItemAccess, Keys},
    api::Context,
    definition::Table,
    error::{ApiError, INVALID, Result, refuse},
    expression::{Condition, Projection, Update, legacy},
    limits::Need,
    parameters::{check_all, one_of, required, table_name},
    program::{Change, Program, ReturnOptions, ReturnValues, Written},
    schema::{ItemSource, Schema, index_keys},
    value::{Document, ITEM_SIZE_MAX, JsonWriter, TOO_LARGE, text},
};

pub(crate) async fn get(context: &mut Context<'_>) -> Result<Bytes> {
    let input: Input = context.input()?;
    input.check_has_name()?;
    let key = required(input.key.as_ref(), "key")?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref())?;
    let projection = input.only_projection()?;
    let access = ItemAccess::get(Action::GetItem, key, projection.as_ref(), detail);
    let table = context.table(input.table_name.as_deref(), [access]).await?;
    let request = get_request(context.backend, table.id, table.schema.key(key)?, input.is_consistent());
    context.reserve_units(&[Need::to_read(&table, input.is_consistent())])?;
    let item = open_item(request_past_locks(context.backend, request).await)?;

    let mut json = JsonWriter::object();
    let mut consumed = Consumed::default();
    consumed.add_read(None, item.as_ref().map_or(0, Document::size), input.is_consistent());
    if let Some(item) = item {
        json.key("Item").document(&project(projection.as_ref(), item));
    }
    Ok(consumed.finish(context, &table, detail, json))
}

/// The item in the response to a read, if it exists.
pub(super) fn open_item(response: Result<Response, Error>) -> Result<Option<Document>> {
    let Some(item) = response.item()? else { return Ok(None) };
    Ok(Some(Document::open(item.value)?))
}

/// What a read returns of an item.
pub(super) fn project(projection: Option<&Projection>, item: Document) -> Document {
    match projection {
        Some(projection) => projection.apply(&item),
        None => item,
    }
}

pub(crate) async fn write(context: &mut Context<'_>) -> Result<Bytes> {
    let input: Input = context.input().map_err(ApiError::detected)?;
    check_members(context.call.operation, &input)?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref())?;
    let wants_collection = Collection::is_wanted(input.return_item_collection_metrics.as_deref())?;
    let write = Write::parse(context.call.operation, &input).map_err(ApiError::detected)?;
    let table = context.table(input.table_name.as_deref(), [write.access(detail)]).await?;
    let backend = context.backend;
    let subject = write.subject;
    let written = match write.run(context, &table).await {
        Err(error) if input.attribute_updates.is_some() => return Err(legacy::reworded(error)),
        written => written?,
    };

    let mut json = JsonWriter::object();
    let mut consumed = Consumed::default();
    consumed.add_write(&written.units);
    if let Some(attributes) = written.attributes {
        json.key("Attributes").document(&Document::open(attributes).map_err(|_| ApiError::strange_response())?);
    }
    if wants_collection && let Some(collection) = Collection::measure(backend, &table, subject).await {
        collection.write(json.key("ItemCollectionMetrics"));
    }
    Ok(consumed.finish(context, &table, detail, json))
}

/// Checks each parameter of a write by itself. The order and the words are DynamoDB's, with its `UPDATE_NEW`.
fn check_members(operation: Operation, input: &Input) -> Result<()> {
    input.check_has_name()?;
    let name = table_name(input.table_name.as_deref()).map(drop);
    let subject = subject(operation, input).map(drop);
    let capacity = Detail::parse(input.return_consumed_capacity.as_deref()).map(drop);
    let values = match input.return_values.as_deref() {
        None | Some("NONE" | "ALL_OLD" | "UPDATED_OLD" | "ALL_NEW" | "UPDATED_NEW") => Ok(()),
        Some(_) => Err(ApiError::validation(
            "Failed to satisfy constraint: Member must satisfy enum value set: [ALL_OLD, UPDATED_OLD, ALL_NEW, \
             UPDATE_NEW, NONE]",
        )),
    };
    let metrics = Collection::is_wanted(input.return_item_collection_metrics.as_deref()).map(drop);
    let on_failure = input.return_values_on_condition_check_failure.as_deref();
    let on_failure = one_of(on_failure, "returnValuesOnConditionCheckFailure", &["ALL_OLD", "NONE"]).map(drop);
    if operation != Operation::UpdateItem {
        return check_all([name, subject, capacity, values, metrics, on_failure]);
    }
    // An update reports only its first fault, and some faults without the usual prefix.
    name.and(subject).and(values).map_err(ApiError::detected)?;
    on_failure.map_err(ApiError::bare)?;
    metrics?;
    capacity.map_err(ApiError::bare)
}

/// See [`Write::subject`].
fn subject(operation: Operation, input: &Input) -> Result<&Document> {
    match operation {
        Operation::PutItem => required(input.item.as_ref(), "item"),
        _ => required(input.key.as_ref(), "key"),
    }
}

/// A write that has not been checked against its table yet.
pub(super) struct Write<'a> {
    /// The item of a put, or else the key.
    pub subject: &'a Document,
    pub kind: WriteKind,
    pub condition: Condition,
    pub wanted: ReturnOptions,
}

pub(super) enum WriteKind {
    Put,
    /// A put of an item that may be older than a global index. An index that it does not fit leaves it out.
    Copy,
    Delete,
    /// A transaction's `ConditionCheck`.
    Check,
    Update(Update),
}

impl<'a> Write<'a> {
    pub fn parse(operation: Operation, input: &'a Input) -> Result<Self> {
        let subject = subject(operation, input)?;
        let wanted = wanted(operation, input)?;
        let mut placeholders = input.placeholders()?;
        let kind = match (operation, &input.update_expression) {
            (Operation::PutItem, _) => WriteKind::Put,
            (Operation::DeleteItem, _) => WriteKind::Delete,
            (_, Some(text)) => WriteKind::Update(placeholders.update(text)?),
            (_, None) => WriteKind::Update(legacy::update(input.attribute_updates.as_deref().unwrap_or_default())?),
        };
        let condition = match &input.condition_expression {
            Some(text) => placeholders.condition("ConditionExpression", text)?,
            None => input.legacy_condition(input.expected.as_ref())?,
        };
        placeholders.finish()?;
        Ok(Write { subject, kind, condition, wanted })
    }

    /// What the policies judge, if the write is a call or an item of a transaction.
    pub fn access(&self, detail: Detail) -> ItemAccess<'_> {
        let (action, update) = match &self.kind {
            WriteKind::Put | WriteKind::Copy => (Action::PutItem, None),
            WriteKind::Delete => (Action::DeleteItem, None),
            WriteKind::Check => (Action::ConditionCheckItem, None),
            WriteKind::Update(update) => (Action::UpdateItem, Some(update)),
        };
        ItemAccess {
            condition: Some(&self.condition),
            update,
            returned: Some(self.wanted),
            ..ItemAccess::new(action, Keys::In(self.subject), detail)
        }
    }

    /// Refuses a deletion that would free nothing on full disks. They refuse all other writes by themselves.
    pub fn check_room(&self, context: &Context<'_>, table: &Table) -> Result<()> {
        let is_blocked = || table.definition.stream().is_some_and(|stream| blocks_deletions(context.backend, stream));
        if matches!(self.kind, WriteKind::Delete) && is_blocked() {
            return Err(ApiError::unavailable(format!(
                "The disks are full, and the stream of the table {} keeps a copy of each deleted item: nothing was \
                 deleted; make room, or disable the stream first",
                table.name
            )));
        }
        Ok(())
    }

    /// Makes the write as a request of its own.
    pub async fn run(self, context: &Context<'_>, table: &Table) -> Result<Written> {
        self.check_room(context, table)?;
        let size = self.subject.size();
        let (key, program) = self.into_program(&table.schema)?;
        let mutation = program.to_charged_mutation(&table.schema.globals)?;
        // The mutation has a copy of the item, and the request may take long.
        drop(program);
        context.reserve_units(&[Need::to_write(table, size)])?;

        let invocation = context.call.setting.attempt.map(|attempt| attempt.write_to(table.id, &key));
        let mut request = write_request(context.backend, table.id, key, mutation);
        if let Some(invocation) = invocation {
            request = request.once(invocation);
        }
        let partition = request.partition;
        let result = Written::from_response(request_past_locks(context.backend, request).await);
        if let Err(error) = &result
            && error.has_used_units()
        {
            context.charge_failed(table, size, Some(error));
        }
        let (written, touches) = result?;
        context.note_touches(table, partition, touches);
        Ok(written)
    }

    /// The key and the mutation for a batch, whose writes have no condition.
    pub fn compile(self, schema: &Schema) -> Result<(Key, Mutation)> {
        let (key, program) = self.into_program(schema)?;
        Ok((key, program.to_mutation(&schema.globals)?))
    }

    /// Checks the write against its table's keys and indexes.
    pub fn into_program(self, schema: &Schema) -> Result<(Key, Program)> {
        let Write { subject, kind, condition, wanted } = self;
        let key = if matches!(kind, WriteKind::Put | WriteKind::Copy) {
            schema.key_of_item(subject)?
        } else {
            schema.key(subject)?
        };

        let needs_indexes = wanted.units || matches!(kind, WriteKind::Update(_));
        let change = match kind {
            WriteKind::Put | WriteKind::Copy => {
                if subject.size() > ITEM_SIZE_MAX {
                    return Err(ApiError::never_valid(TOO_LARGE));
                }
                let index_keys = index_keys(&schema.indexes, subject, &key.sort_key, ItemSource::Put)?;
                if matches!(kind, WriteKind::Put) {
                    for index in &schema.globals {
                        index.check(subject, ItemSource::Put, |_| true)?;
                    }
                }
                Change::Put { value: subject.bytes().clone(), index_keys }
            }
            WriteKind::Delete => Change::Delete,
            WriteKind::Check => Change::Check,
            WriteKind::Update(update) => {
                if let Some(part) = schema.key_attributes().find(|part| update.changes(&part.name)) {
                    let name = text(&part.name);
                    refuse!("{INVALID} Cannot update attribute {name}. This attribute is part of the key");
                }
                Change::Update { key: subject.bytes().clone(), sort_key: key.sort_key.clone(), update }
            }
        };

        let indexes = if needs_indexes { schema.indexes.clone() } else { Vec::new() };
        Ok((key, Program { condition, wanted, indexes, change }))
    }
}

/// The input has passed [`check_members`], or is an item of a transaction.
fn wanted(operation: Operation, input: &Input) -> Result<ReturnOptions> {
    let values = match input.return_values.as_deref() {
        None | Some("NONE") => ReturnValues::None,
        Some("ALL_OLD") => ReturnValues::AllOld,
        _ if operation != Operation::UpdateItem => refuse!("ReturnValues can only be ALL_OLD or NONE"),
        Some("ALL_NEW") => ReturnValues::AllNew,
        Some("UPDATED_OLD") => ReturnValues::UpdatedOld,
        Some(_) => ReturnValues::UpdatedNew,
    };
    let on_failure = input.return_values_on_condition_check_failure.as_deref();
    Ok(ReturnOptions { values, item_on_failure: on_failure == Some("ALL_OLD"), units: true })
}
