//! `TransactWriteItems` and `TransactGetItems`. `dynamo_database::transactions` makes them atomic.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use dynamo_database::{
    DatabaseError,
    transactions::{self, Ending, Identity, Snapshot},
};
use dynamo_item::{
    Error, Key, TableId,
    codec::Codec,
    partition_of,
    transaction::{Intent, Reason},
};
use serde::Deserialize;

use super::{
    capacity::{Collection, Consumed, Detail},
    input::Input,
    single::{Write, WriteKind},
};
use crate::{
    Operation,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    parameters::{Clipped, check_bounds, check_list, check_text, one_of, parse, required},
    program::Written,
    rights::Access,
    value::{Document, JsonWriter},
};

const ITEMS_MAX: usize = 100;
const SIZE_MAX: usize = 4 << 20;
const TOO_LARGE: &str = "Collection size of items exceeded, which can also be caused by the aggregate size of the \
                         items in the transaction exceeding the 4MB limit";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TransactInput {
    transact_items: Option<Clipped<TransactItem, ITEMS_MAX>>,
    client_request_token: Option<String>,
    return_consumed_capacity: Option<String>,
    return_item_collection_metrics: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TransactItem {
    condition_check: Option<Box<Input>>,
    put: Option<Box<Input>>,
    delete: Option<Box<Input>>,
    update: Option<Box<Input>>,
    get: Option<Box<Input>>,
}

impl TransactInput {
    fn items(&self) -> Result<&[TransactItem]> {
        let Clipped(items) = required(self.transact_items.as_ref(), "transactItems")?;
        if items.is_empty() {
            check_list(&[], "transactItems", 1..=ITEMS_MAX as i64)?;
        }
        check_bounds(Some(items.len() as i64), "transactItems", "length", 1..=ITEMS_MAX as i64).map(|()| &items[..])
    }
}

impl TransactItem {
    /// Its parameters, and the write that they describe. `number` counts from 1.
    fn write(&self, number: usize, detail: Detail) -> Result<(&Input, Write<'_>)> {
        let all = [
            (&self.condition_check, "conditionCheck", Operation::DeleteItem),
            (&self.put, "put", Operation::PutItem),
            (&self.delete, "delete", Operation::DeleteItem),
            (&self.update, "update", Operation::UpdateItem),
        ];
        let mut given =
            all.into_iter().filter_map(|(input, name, operation)| Some((input.as_deref()?, name, operation)));
        let Some((input, name, operation)) = given.next() else {
            refuse!("Invalid Request: TransactWriteRequest should contain Delete or Put or Update request");
        };
        ensure!(given.next().is_none(), "TransactItems can only contain one of Check, Put, Update or Delete");
        let at = |member: &str| format!("transactItems.{number}.member.{name}.{member}");
        let on_failure = input.return_values_on_condition_check_failure.as_deref();
        if on_failure.is_some() {
            one_of(on_failure, &at("returnValuesOnConditionCheckFailure"), &["ALL_OLD", "NONE"])?;
        }
        if self.update.is_some() && input.update_expression.is_none() {
            return required(None, &at("updateExpression"));
        }
        if self.condition_check.is_some() && input.condition_expression.is_none() {
            return required(None, &at("conditionExpression"));
        }
        let mut write = Write::parse(operation, input, detail)?;
        write.wanted.values = Default::default();
        if self.condition_check.is_some() {
            write.kind = WriteKind::Check;
        }
        Ok((input, write))
    }
}

/// The items of a transaction, each with its table.
#[derive(Default)]
struct Subjects(Vec<(Arc<Table>, Key)>);

impl Subjects {
    fn add(&mut self, table: Arc<Table>, key: Key) -> Result<()> {
        let is_new = self.0.iter().all(|(other, its)| other.id != table.id || *its != key);
        ensure!(is_new, "Transaction request cannot include multiple operations on one item");
        self.0.push((table, key));
        Ok(())
    }

    /// `consumed` has what a plain request would have used for each item. A transaction counts that twice.
    fn finish(&self, consumed: Vec<Consumed>, detail: Detail, kind: &'static str, mut json: JsonWriter) -> Bytes {
        if detail == Detail::None {
            return json.finish();
        }
        let mut sums: Vec<(&Table, Consumed)> = Vec::new();
        for ((table, _), consumed) in self.0.iter().zip(consumed) {
            let at = sums.iter().position(|(known, _)| known.id == table.id).unwrap_or(sums.len());
            sums.resize(sums.len().max(at + 1), (table, Consumed::default()));
            sums[at].1.add_transacted(&consumed);
        }
        json.key("ConsumedCapacity").open(b'[');
        sums.iter().for_each(|(table, sum)| sum.write_as(table, detail, Some(kind), &mut json));
        json.close(b']');
        json.finish()
    }
}

fn failure(error: DatabaseError) -> ApiError {
    if error == Error::Invalid.into() { ApiError::validation(TOO_LARGE) } else { error.into() }
}

/// An item does not fit its table's keys or indexes.
fn unfit(error: ApiError, place: usize, items: usize) -> ApiError {
    let mut reasons = vec![("None", None); items];
    reasons[place] = ("ValidationError", Some(error));
    ApiError { kind: ErrorKind::Unfit, ..ApiError::cancelled(reasons) }
}

fn cancelled(reasons: Vec<Reason>) -> ApiError {
    let explain = |reason| match reason {
        Reason::None => ("None", None),
        Reason::Conflict => {
            ("TransactionConflict", Some(ApiError::new(ErrorKind::Cancelled, "Transaction is ongoing for the item")))
        }
        // A decision keeps no long answer, and only an item makes one long.
        Reason::Refused(answer) => match Written::from_answer(answer).err().unwrap_or(ApiError::condition_failed(None))
        {
            error if error.kind == ErrorKind::ConditionFailed => ("ConditionalCheckFailed", Some(error)),
            error => ("ValidationError", Some(error)),
        },
    };
    ApiError::cancelled(reasons.into_iter().map(explain).collect())
}

pub(crate) async fn transact_write(context: &mut Context<'_>) -> Result<Bytes> {
    let (input, arrived_ms) = (parse::<TransactInput>(&context.call.body)?, context.backend.now_ms());
    let (items, detail) = (input.items()?, Detail::parse(input.return_consumed_capacity.as_deref())?);
    Collection::is_wanted(input.return_item_collection_metrics.as_deref())?;
    let token = input.client_request_token.as_deref();
    token.iter().try_for_each(|token| check_text(token, "clientRequestToken", 1..=36))?;
    let writes = (1..).zip(items).map(|(number, item)| item.write(number, detail)).collect::<Result<Vec<_>>>()?;
    ensure!(writes.iter().map(|(_, write)| write.subject.size()).sum::<usize>() <= SIZE_MAX, "{TOO_LARGE}");

    let (mut subjects, mut intents, mut meaning) = (Subjects::default(), Vec::new(), Vec::new());
    for (input, write) in writes {
        let access = if matches!(write.kind, WriteKind::Check) { Access::Read } else { Access::Write };
        let table = context.table(input.table_name.as_deref(), access).await?;
        if write.wanted.item_on_failure {
            context.call.rights.check(Access::Read, &table.name)?;
        }
        let (key, program) = write.into_program(&table.schema).map_err(|error| match error.message() {
            // DynamoDB refuses these two as a plain write's.
            text if text.contains("cannot contain an empty") || text == crate::value::TOO_LARGE => error,
            _ => unfit(error, intents.len(), items.len()),
        })?;
        // A repeated call may order its JSON differently, and may meet other indexes.
        (Bytes::copy_from_slice(table.name.as_bytes()), program.wanted.item_on_failure).put(&mut meaning);
        key.put(&mut meaning);
        program.condition.put(&mut meaning);
        program.change.put(&mut meaning);
        let mutation = Some(program.to_mutation(&table.schema.globals)?);
        intents.push(Intent { table: table.id, key: key.clone(), mutation });
        subjects.add(table, key)?;
    }
    let hash = u128::from_be_bytes(*digest(&SHA256, &meaning).as_ref().first_chunk().expect("it has 32 bytes"));
    drop(meaning);
    let identity = Identity { token: token.map(str::as_bytes), request_hash: hash, arrived_ms };

    let answers = match transactions::write(context.backend, identity, intents).await.map_err(failure)? {
        Ending::Committed(answers) => answers,
        Ending::Cancelled(reasons) => return Err(cancelled(reasons)),
        Ending::OtherRequest => {
            let message = "the ClientRequestToken was used for another request: nothing was written; use a new token";
            return Err(ApiError::new(ErrorKind::OtherRequest, message));
        }
    };
    let mut consumed = Vec::new();
    for (at, (table, key)) in subjects.0.iter().enumerate() {
        let answer = answers.as_ref().and_then(|answers| Written::from_answer(answers[at].clone()).ok());
        let (written, touches) = answer.unwrap_or_default();
        if !touches.is_empty() {
            context.note_touches(table, partition_of(context.backend.partitions(), &key.partition_key), touches);
        }
        consumed.push(Consumed::default());
        // A repeated call only reads.
        consumed[at].add_write(if answers.is_some() { &written.units } else { &[1] });
    }
    let kind = if answers.is_some() { "WriteCapacityUnits" } else { "ReadCapacityUnits" };
    Ok(subjects.finish(consumed, detail, kind, JsonWriter::object()))
}

pub(crate) async fn transact_get(context: &mut Context<'_>) -> Result<Bytes> {
    let input: TransactInput = parse(&context.call.body)?;
    let (items, detail) = (input.items()?, Detail::parse(input.return_consumed_capacity.as_deref())?);
    let (mut subjects, mut projections) = (Subjects::default(), Vec::new());
    for (number, item) in (1..).zip(items) {
        let get = required(item.get.as_deref(), &format!("transactItems.{number}.member.get"))?;
        projections.push(get.only_projection()?);
        let table = context.table(get.table_name.as_deref(), Access::Read).await?;
        let key = table
            .schema
            .key(required(get.key.as_ref(), "key")?)
            .map_err(|error| unfit(error, number - 1, items.len()))?;
        subjects.add(table, key)?;
    }
    let keys: Vec<(TableId, Key)> = subjects.0.iter().map(|(table, key)| (table.id, key.clone())).collect();
    let items = match transactions::read(context.backend, keys).await.map_err(failure)? {
        Snapshot::Taken(items) => items,
        Snapshot::Cancelled(reasons) => return Err(cancelled(reasons)),
    };

    let (mut json, mut consumed, mut size) = (JsonWriter::object(), vec![Consumed::default(); items.len()], 0);
    json.key("Responses").open(b'[');
    for ((item, projection), consumed) in items.into_iter().zip(projections).zip(&mut consumed) {
        let item = item.map(|item| Document::open(item.value)).transpose()?;
        consumed.add_read(None, item.as_ref().map_or(0, Document::size), true);
        json.open(b'{');
        if let Some(item) = item {
            size += item.size();
            ensure!(size <= SIZE_MAX, "{TOO_LARGE}");
            let shown = projection.map(|projection| projection.apply(&item)).unwrap_or(item);
            if shown.size() > 0 {
                json.key("Item").document(&shown);
            }
        }
        json.close(b'}');
    }
    json.close(b']');
    Ok(subjects.finish(consumed, detail, "ReadCapacityUnits", json))
}
