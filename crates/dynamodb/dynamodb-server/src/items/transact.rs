//! `TransactWriteItems` and `TransactGetItems`, and the [`Transaction`] that statements use too.
//! `dynamo_table_layer::transactions` makes them atomic.

use std::{borrow::Cow, sync::Arc};

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use dynamo_item::{
    Error, Key, TableId,
    codec::Codec,
    partition_of,
    transaction::{Intent, Reason},
};
use dynamo_policy::Action;
use dynamo_table_layer::{
    DatabaseError,
    transactions::{self, CallIdentity, Snapshot, WriteOutcome},
};
use serde::Deserialize;

use super::{
    capacity::{Collection, Consumed, ConsumedByTable, Detail},
    input::Input,
    single::{Write, WriteKind, project},
};
use crate::{
    Operation,
    access::ItemAccess,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Extra, Result, ensure, refuse},
    limits::Need,
    parameters::{Clipped, check_bounds, check_list, check_text, one_of, required},
    program::{ReturnValues, Written},
    value::{Document, JsonWriter},
};

pub(super) const ITEMS_MAX: usize = 100;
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
        // DynamoDB words the error for an empty list in another way.
        if items.is_empty() {
            check_list(&[], "transactItems", 1..=ITEMS_MAX as i64)?;
        }
        check_bounds(Some(items.len() as i64), "transactItems", "length", 1..=ITEMS_MAX as i64)?;
        Ok(&items[..])
    }
}

impl TransactItem {
    /// Its parameters, and the write that they describe. `number` counts from 1.
    fn write(&self, number: usize) -> Result<(&Input, Write<'_>)> {
        // A check has the parameters of a deletion.
        let members = [
            (&self.condition_check, "conditionCheck", Operation::DeleteItem),
            (&self.put, "put", Operation::PutItem),
            (&self.delete, "delete", Operation::DeleteItem),
            (&self.update, "update", Operation::UpdateItem),
        ];
        let mut given =
            members.into_iter().filter_map(|(input, name, operation)| Some((input.as_deref()?, name, operation)));
        let Some((input, name, operation)) = given.next() else {
            refuse!("Invalid Request: TransactWriteRequest should contain Delete or Put or Update request");
        };
        ensure!(given.next().is_none(), "TransactItems can only contain one of Check, Put, Update or Delete");

        let path = |member: &str| format!("transactItems.{number}.member.{name}.{member}");
        let on_failure = input.return_values_on_condition_check_failure.as_deref();
        if on_failure.is_some() {
            one_of(on_failure, &path("returnValuesOnConditionCheckFailure"), &["ALL_OLD", "NONE"])?;
        }
        if self.update.is_some() && input.update_expression.is_none() {
            return required(None, &path("updateExpression"));
        }
        if self.condition_check.is_some() && input.condition_expression.is_none() {
            return required(None, &path("conditionExpression"));
        }

        let mut write = Write::parse(operation, input)?;
        write.wanted.values = ReturnValues::None;
        if self.condition_check.is_some() {
            write.kind = WriteKind::Check;
        }
        Ok((input, write))
    }
}

fn to_api_error(error: DatabaseError) -> ApiError {
    if error == Error::Invalid.into() { ApiError::validation(TOO_LARGE) } else { error.into() }
}

pub(crate) async fn transact_write(context: &mut Context<'_>) -> Result<Bytes> {
    let input = context.input::<TransactInput>()?;
    let items = input.items()?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref())?;
    let wants_collections = Collection::is_wanted(input.return_item_collection_metrics.as_deref())?;
    let token = checked_token(input.client_request_token.as_deref())?;
    let writes = (1..).zip(items).map(|(number, item)| item.write(number)).collect::<Result<Vec<_>>>()?;
    check_size(writes.iter().map(|(_, write)| write.subject))?;

    let mut transaction = Transaction::default();
    let mut written = Vec::new();
    for (input, write) in writes {
        let is_check = matches!(write.kind, WriteKind::Check);
        let table = context.table(input.table_name.as_deref(), [write.access(detail)]).await?;
        if wants_collections && !is_check {
            written.push((input.table_name.as_deref().unwrap_or_default(), table.clone(), write.subject));
        }
        transaction.add_write(context, table, write)?;
    }
    let (consumed, kind) = transaction.commit(context, token).await?;
    let mut json = JsonWriter::object();
    let written = written.iter().map(|(name, table, item)| (*name, &**table, *item)).collect();
    Collection::write_all(context.backend, written, &mut json).await;
    Ok(consumed.finish(context, detail, Some(kind), json))
}

pub(crate) async fn transact_get(context: &mut Context<'_>) -> Result<Bytes> {
    let input: TransactInput = context.input()?;
    let items = input.items()?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref())?;
    let mut transaction = Transaction::default();
    let mut projections = Vec::new();
    for (number, item) in (1..).zip(items) {
        let get = required(item.get.as_deref(), &format!("transactItems.{number}.member.get"))?;
        let projection = get.only_projection()?;
        let key = required(get.key.as_ref(), "key")?;
        let access = ItemAccess::get(Action::GetItem, key, projection.as_ref(), detail);
        transaction.add_read(context.table(get.table_name.as_deref(), [access]).await?, key)?;
        projections.push(projection);
    }
    let show = |position: usize, item: Document| {
        let shown = project(projections[position].as_ref(), item);
        Ok((shown.size() > 0).then_some(shown))
    };
    transaction.read(context, detail, &show).await
}

pub(super) fn check_size<'a>(subjects: impl Iterator<Item = &'a Document>) -> Result<()> {
    ensure!(subjects.map(Document::size).sum::<usize>() <= SIZE_MAX, "{TOO_LARGE}");
    Ok(())
}

pub(super) fn checked_token(token: Option<&str>) -> Result<Option<&str>> {
    if let Some(token) = token {
        check_text(token, "clientRequestToken", 1..=36)?;
    }
    Ok(token)
}

/// The name under which a token's outcome is kept. If all tenants shared their tokens, one could learn which tokens
/// another has used, and could use them up. No text has the byte 0xff, so no plain token has such a name.
fn token_of_tenant(token: &str, tenant: Option<u128>) -> Cow<'_, [u8]> {
    match tenant {
        Some(tenant) => [&[0xff][..], &tenant.to_be_bytes(), token.as_bytes()].concat().into(),
        None => token.as_bytes().into(),
    }
}

/// The items of a transaction that only reads, or of one that writes.
#[derive(Default)]
pub(super) struct Transaction {
    /// The table and the key of each item.
    subjects: Vec<(Arc<Table>, Key)>,
    intents: Vec<Intent>,
    /// The size of what each write brings.
    sizes: Vec<usize>,
    /// The encoding of what the call asks for. A repeated call with the same token must agree in its hash.
    request_bytes: Vec<u8>,
    /// For each item, why it can't take part. Any reason cancels the transaction before it asks a partition.
    unfit: Vec<Option<ApiError>>,
}

impl Transaction {
    fn add(&mut self, table: Arc<Table>, key: Key) -> Result<()> {
        let is_new =
            self.subjects.iter().all(|(other_table, other_key)| other_table.id != table.id || *other_key != key);
        ensure!(is_new, "Transaction request cannot include multiple operations on one item");
        self.subjects.push((table, key));
        self.unfit.push(None);
        Ok(())
    }

    /// Adds an item that can't take part.
    pub fn add_unfit(&mut self, error: ApiError) {
        self.unfit.push(Some(error));
    }

    pub fn add_read(&mut self, table: Arc<Table>, key: &Document) -> Result<()> {
        match table.schema.key(key) {
            Ok(key) => return self.add(table, key),
            Err(error) => self.add_unfit(error),
        }
        Ok(())
    }

    pub fn add_write(&mut self, context: &Context<'_>, table: Arc<Table>, write: Write<'_>) -> Result<()> {
        write.check_room(context, &table)?;
        self.sizes.push(write.subject.size());
        let (key, program) = match write.into_program(&table.schema) {
            Ok(compiled) => compiled,
            Err(error) if error.extra.as_deref() == Some(&Extra::NeverValid) => return Err(error),
            Err(error) => {
                self.add_unfit(error);
                return Ok(());
            }
        };

        // The hash is of the parsed call, because a repeated one may order its JSON differently, and may meet other
        // indexes.
        (Bytes::copy_from_slice(table.name.as_bytes()), program.wanted.item_on_failure).put(&mut self.request_bytes);
        key.put(&mut self.request_bytes);
        program.condition.put(&mut self.request_bytes);
        program.change.put(&mut self.request_bytes);
        let mutation = Some(program.to_charged_mutation(&table.schema.globals)?);
        self.intents.push(Intent { table: table.id, key: key.clone(), mutation });
        self.add(table, key)
    }

    fn check_fits(&self) -> Result<()> {
        if self.unfit.iter().all(Option::is_none) {
            return Ok(());
        }
        Err(ApiError { kind: ErrorKind::Unfit, ..ApiError::cancelled(self.unfit.clone()) })
    }

    /// Returns the units that it has used, and their kind.
    pub async fn commit(self, context: &Context<'_>, token: Option<&str>) -> Result<(ConsumedByTable, &'static str)> {
        self.check_fits()?;
        let Transaction { subjects, intents, sizes, request_bytes, .. } = self;
        let needs = Vec::from_iter(subjects.iter().zip(&sizes).map(|((table, _), size)| Need::to_write(table, *size)));
        context.reserve_units(&needs)?;

        let request_hash = hash_of(&request_bytes);
        drop(request_bytes);
        let token = token.map(|token| token_of_tenant(token, context.call.rights.tenant));
        let identity = CallIdentity { token: token.as_deref(), request_hash, arrived_ms: context.arrived_ms };
        let responses = match transactions::write(context.backend, identity, intents).await.map_err(to_api_error)? {
            WriteOutcome::Committed(responses) => responses,
            WriteOutcome::Cancelled(reasons) => {
                let errors = errors_of(reasons);
                for (position, ((table, _), size)) in subjects.iter().zip(sizes).enumerate() {
                    context.charge_failed(table, size, errors.get(position).and_then(Option::as_ref));
                }
                return Err(ApiError::cancelled(errors));
            }
            WriteOutcome::OtherRequest => {
                let message =
                    "the ClientRequestToken was used for another request: nothing was written; use a new token";
                return Err(ApiError::new(ErrorKind::OtherRequest, message));
            }
        };

        let mut sums = ConsumedByTable::default();
        for (position, (table, key)) in subjects.iter().enumerate() {
            // The transaction has happened, so an unreadable response must not fail the call.
            let response =
                responses.as_ref().and_then(|responses| Written::decode_response(responses[position].clone()).ok());
            let (written, touches) = response.unwrap_or_default();
            if !touches.is_empty() {
                context.note_touches(table, partition_of(context.backend.partitions(), &key.partition_key), touches);
            }
            let mut plain = Consumed::default();
            // A repeated call only reads.
            plain.add_write(if responses.is_some() { &written.units } else { &[1] });
            sums.of(table).add_transacted(&plain);
        }
        Ok((sums, if responses.is_some() { "WriteCapacityUnits" } else { "ReadCapacityUnits" }))
    }

    /// Returns the response. `show` says what it has of the item at a position.
    pub async fn read(
        self,
        context: &Context<'_>,
        detail: Detail,
        show: &(dyn Fn(usize, Document) -> Result<Option<Document>> + Sync),
    ) -> Result<Bytes> {
        self.check_fits()?;
        context.reserve_units(&Vec::from_iter(self.subjects.iter().map(|(table, _)| Need::to_read(table, true))))?;
        let keys: Vec<(TableId, Key)> = self.subjects.iter().map(|(table, key)| (table.id, key.clone())).collect();
        let items = match transactions::read(context.backend, keys).await.map_err(to_api_error)? {
            Snapshot::Taken(items) => items,
            Snapshot::Cancelled(reasons) => return Err(ApiError::cancelled(errors_of(reasons))),
        };

        let mut json = JsonWriter::object();
        let mut sums = ConsumedByTable::default();
        let mut size = 0;
        json.key("Responses").open(b'[');
        for (position, item) in items.into_iter().enumerate() {
            let item = item.map(|item| Document::open(item.value)).transpose()?;
            let read_size = item.as_ref().map_or(0, Document::size);
            let mut plain = Consumed::default();
            plain.add_read(None, read_size, true);
            sums.of(&self.subjects[position].0).add_transacted(&plain);
            let shown = item.map(|item| show(position, item)).transpose()?.flatten();
            size += read_size.max(shown.as_ref().map_or(0, Document::size));
            ensure!(size <= SIZE_MAX, "{TOO_LARGE}");
            json.open(b'{');
            if let Some(shown) = &shown {
                json.key("Item").document_or_later(shown);
            }
            json.close(b'}');
        }
        json.close(b']');
        Ok(sums.finish(context, detail, Some("ReadCapacityUnits"), json))
    }
}

pub(super) fn hash_of(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(*digest(&SHA256, bytes).as_ref().first_chunk().expect("it has 32 bytes"))
}

/// The error that a plain write of each item would have got.
fn errors_of(reasons: Vec<Reason>) -> Vec<Option<ApiError>> {
    let explain = |reason| match reason {
        Reason::None => None,
        Reason::Conflict => Some(ApiError::new(ErrorKind::Cancelled, "Transaction is ongoing for the item")),
        // A decision keeps no long response, and only the item of a failed condition makes one long.
        Reason::Refused(response) => {
            Some(Written::decode_response(response).err().unwrap_or(ApiError::condition_failed(None)))
        }
    };
    reasons.into_iter().map(explain).collect()
}
