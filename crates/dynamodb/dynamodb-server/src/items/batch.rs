//! `BatchGetItem` and `BatchWriteItem`. What fails comes back as unprocessed, unless everything fails.
//!
//! A batch is not atomic. Each of its *entries* is a request of its own, and they run side by side.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{Action, Error, Key, Request, TableId};
use dynamo_policy::Action::{BatchGetItem, BatchWriteItem, UpdateTable};
use dynamo_table_layer::backend::{get_request, send_all, write_request};
use futures_util::StreamExt;
use serde::Deserialize;

use super::{
    capacity::{Collection, ConsumedByTable, Detail},
    input::Input,
    single::{Write, WriteKind, open_item, project},
};
use crate::{
    access::{ItemAccess, Keys},
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    expression::{Condition, Projection},
    limits::Need,
    parameters::{Clipped, Members, check_all, check_bounds, required},
    program::{ReturnOptions, Written},
    value::{Document, JsonWriter},
};

pub(super) const GETS_MAX: usize = 100;
const WRITES_MAX: usize = 25;
const GETS_IN_FLIGHT: usize = 20;
/// A response ends with the item that reaches this size.
const ITEM_BYTES_MAX: usize = 16_000_000;
/// Enough for [`ITEM_BYTES_MAX`] in Base64.
const JSON_BYTES_MAX: usize = 22 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchInput<T> {
    request_items: Option<Members<T, GETS_MAX>>,
    return_consumed_capacity: Option<String>,
    return_item_collection_metrics: Option<String>,
    /// Our own parameter, for `dynamo copy`.
    allow_index_key_violations: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct WriteRequest {
    put_request: Option<Subject>,
    delete_request: Option<Subject>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Subject {
    item: Option<Document>,
    key: Option<Document>,
}

impl WriteRequest {
    /// A malformed request is refused afterwards, and names no key here.
    fn access(&self, detail: Detail) -> ItemAccess<'_> {
        let keys = self.subject_and_kind(false).map_or(Keys::All, |(subject, _)| Keys::In(subject));
        ItemAccess::new(BatchWriteItem, keys, detail)
    }

    fn subject_and_kind(&self, is_copy: bool) -> Result<(&Document, WriteKind)> {
        match (&self.put_request, &self.delete_request) {
            (Some(put), None) => {
                let kind = if is_copy { WriteKind::Copy } else { WriteKind::Put };
                Ok((required(put.item.as_ref(), "putRequest.item")?, kind))
            }
            (None, Some(delete)) => Ok((required(delete.key.as_ref(), "deleteRequest.key")?, WriteKind::Delete)),
            _ => refuse!("A WriteRequest must have exactly one of PutRequest and DeleteRequest"),
        }
    }
}

/// The part of a batch that is about one table.
struct Part<'a> {
    /// As in the request, where it may be an ARN.
    name: &'a str,
    table: Arc<Table>,
}

/// One key or item of a batch.
struct Entry<'a> {
    /// Its index in [`Batch::parts`].
    part: usize,
    /// The item of a put, or else the key.
    subject: &'a Document,
    is_put: bool,
    is_done: bool,
    /// What a read returns of its item.
    found: Option<Document>,
}

/// A batch while it runs.
#[derive(Default)]
struct Batch<'a> {
    parts: Vec<Part<'a>>,
    /// Sorted by part.
    entries: Vec<Entry<'a>>,
    /// One for each entry, until they are sent.
    requests: Vec<Request>,
    errors: Vec<ApiError>,
    consumed: ConsumedByTable,
}

pub(crate) async fn batch_get(context: &mut Context<'_>) -> Result<Bytes> {
    let input: BatchInput<Input> = context.input()?;
    let tables = required(input.request_items.as_deref(), "requestItems")?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref())?;
    check_key_counts(tables)?;
    let projections = tables.iter().map(|(_, input)| input.only_projection()).collect::<Result<Vec<_>>>()?;

    let mut batch = Batch::default();
    for ((name, input), projection) in tables.iter().zip(&projections) {
        let access = |key| ItemAccess::get(BatchGetItem, key, projection.as_ref(), detail);
        let accesses = Vec::from_iter(input.keys().iter().map(access));
        let table = batch.begin_part(name, context.table(Some(name), accesses).await?);
        for key in input.keys() {
            let request = get_request(context.backend, table.id, table.schema.key(key)?, input.is_consistent());
            batch.add(key, false, request)?;
        }
    }
    batch.read(context, tables, &projections).await?;

    let mut json = JsonWriter::object();
    batch.write_found(json.key("Responses"));
    batch.write_unprocessed_keys(tables, json.key("UnprocessedKeys"));
    Ok(batch.consumed.finish(context, detail, None, json))
}

pub(crate) async fn batch_write(context: &mut Context<'_>) -> Result<Bytes> {
    let input: BatchInput<Clipped<WriteRequest, WRITES_MAX>> = context.input()?;
    let tables = required(input.request_items.as_deref(), "requestItems")?;
    ensure!(!tables.is_empty(), "The requestItems parameter is required for BatchWriteItem");
    let detail = Detail::parse(input.return_consumed_capacity.as_deref());
    let wants_collections = Collection::is_wanted(input.return_item_collection_metrics.as_deref());
    check_all([check_write_counts(tables), detail.clone().map(drop), wants_collections.clone().map(drop)])?;
    let detail = detail?;
    let wants_collections = wants_collections?;

    let mut batch = Batch::default();
    let wanted = ReturnOptions { units: true, ..ReturnOptions::default() };
    for (name, writes) in tables {
        let accesses = Vec::from_iter(writes.0.iter().map(|request| request.access(detail)));
        let table = batch.begin_part(name, context.table(Some(name), accesses).await?);
        let is_copy = input.allow_index_key_violations == Some(true);
        if is_copy {
            // With this right, the caller could also delete the index and add it again.
            context.authorize_with(UpdateTable, &table.name, Some(&table))?;
        }
        for request in &writes.0 {
            let (subject, kind) = request.subject_and_kind(is_copy)?;
            // Only here DynamoDB does not say what is wrong with an item's key.
            table.schema.key_in(subject)?;
            let write = Write { subject, kind, condition: Condition::default(), wanted };
            write.check_room(context, &table)?;
            let (key, mutation) = write.compile(&table.schema)?;
            batch.add(
                subject,
                request.put_request.is_some(),
                write_request(context.backend, table.id, key, mutation),
            )?;
        }
    }
    batch.write(context).await?;
    if batch.entries.iter().any(|entry| !entry.is_done) {
        context.report.lock().failed_part = Some("UnprocessedItems");
    }

    let mut json = JsonWriter::object();
    batch.write_unprocessed_items(json.key("UnprocessedItems"));
    if wants_collections {
        let done = batch.entries.iter().filter(|entry| entry.is_done);
        let items = done.map(|entry| (batch.parts[entry.part].name, &*batch.parts[entry.part].table, entry.subject));
        Collection::write_all(context.backend, items.collect(), &mut json).await;
    }
    Ok(batch.consumed.finish(context, detail, None, json))
}

fn check_key_counts(tables: &[(String, Input)]) -> Result<()> {
    check_bounds(Some(tables.len() as i64), "RequestItems", "length", 1..=i64::MAX)?;
    for (name, input) in tables {
        let path = format!("RequestItems.{name:.1024}.member.Keys");
        check_bounds(Some(input.keys().len() as i64), &path, "length", 1..=GETS_MAX as i64)?;
    }
    let keys: usize = tables.iter().map(|(_, input)| input.keys().len()).sum();
    ensure!(keys <= GETS_MAX, "Too many items requested for the BatchGetItem call");
    Ok(())
}

fn check_write_counts(tables: &[(String, Clipped<WriteRequest, WRITES_MAX>)]) -> Result<()> {
    let counts = || tables.iter().map(|(_, writes)| writes.0.len());
    if counts().all(|count| count > 0) && counts().sum::<usize>() <= WRITES_MAX {
        return Ok(());
    }
    // DynamoDB repeats all the writes here.
    let shown =
        tables.iter().map(|(name, writes)| format!("{name:.255}=[{}]", if writes.0.is_empty() { "" } else { "..." }));
    refuse!(
        "Value '{{{:.1024}}}' at 'requestItems' failed to satisfy constraint: Map value must satisfy constraint: \
         [Member must have length less than or equal to {WRITES_MAX}, Member must have length greater than or equal \
         to 1]",
        Vec::from_iter(shown).join(", ")
    );
}

fn item_of(request: &Request) -> Option<(TableId, &Key)> {
    let (Action::Get(key) | Action::Write { key, .. }) = &request.action else { return None };
    Some((request.table, key))
}

impl<'a> Batch<'a> {
    fn begin_part(&mut self, name: &'a str, table: Arc<Table>) -> Arc<Table> {
        self.parts.push(Part { name, table: table.clone() });
        // `ConsumedCapacity` lists each table, in the order of the request.
        self.consumed.of(&table);
        table
    }

    fn add(&mut self, subject: &'a Document, is_put: bool, request: Request) -> Result<()> {
        let is_new = self.requests.iter().all(|other| item_of(other) != item_of(&request));
        ensure!(is_new, "Provided list of item keys contains duplicates");
        self.entries.push(Entry { part: self.parts.len() - 1, subject, is_put, is_done: false, found: None });
        self.requests.push(request);
        Ok(())
    }

    /// Takes the requests that the limits allow, and the positions of their entries. The others stay unprocessed.
    fn take_allowed(&mut self, context: &Context<'_>) -> (Vec<usize>, Vec<Request>) {
        let requests = std::mem::take(&mut self.requests);
        let mut positions = Vec::with_capacity(requests.len());
        let mut allowed = Vec::with_capacity(requests.len());
        let mut last_refusal = None;
        for (position, request) in requests.into_iter().enumerate() {
            let entry = &self.entries[position];
            let table = &self.parts[entry.part].table;
            let need = if request.is_write() {
                Need::to_write(table, entry.subject.size())
            } else {
                Need::to_read(table, request.consistent)
            };
            match context.reserve_units(&[need]) {
                Ok(()) => {
                    positions.push(position);
                    allowed.push(request);
                }
                Err(error) => last_refusal = Some(error),
            }
        }
        self.errors.extend(last_refusal);
        (positions, allowed)
    }

    async fn read(
        &mut self,
        context: &Context<'_>,
        inputs: &[(String, Input)],
        projections: &[Option<Projection>],
    ) -> Result<()> {
        let (positions, requests) = self.take_allowed(context);
        let mut responses = send_all(context.backend, requests, GETS_IN_FLIGHT);
        let mut bytes = 0;
        // It gives up after many failures, because each may have taken a whole deadline.
        while bytes < ITEM_BYTES_MAX && self.errors.len() < GETS_IN_FLIGHT {
            let Some((sent, response)) = responses.next().await else { break };
            let item = match open_item(response) {
                Ok(item) => item,
                // The call starts again with new definitions.
                Err(error) if error.kind == ErrorKind::NotFound => return Err(error),
                Err(error) => {
                    self.errors.push(error);
                    continue;
                }
            };
            let entry = &mut self.entries[positions[sent]];
            let (_, input) = &inputs[entry.part];
            let size = item.as_ref().map_or(0, Document::size);
            self.consumed.of(&self.parts[entry.part].table).add_read(None, size, input.is_consistent());
            entry.found = item.map(|item| project(projections[entry.part].as_ref(), item));
            entry.is_done = true;
            bytes += entry.found.as_ref().map_or(0, |found| found.bytes().len());
        }
        self.check_progress()
    }

    async fn write(&mut self, context: &Context<'_>) -> Result<()> {
        let partitions: Vec<u16> = self.requests.iter().map(|request| request.partition).collect();
        let (positions, requests) = self.take_allowed(context);
        let mut responses = send_all(context.backend, requests, WRITES_MAX);
        let mut is_uncertain = false;
        while let Some((sent, response)) = responses.next().await {
            let position = positions[sent];
            let part = &self.parts[self.entries[position].part];
            is_uncertain |= response == Err(Error::MayBeWritten);
            // Starting again would repeat the other writes. The client's next call reads the new definition.
            if response == Err(Error::Dropped) {
                context.catalog.forget(&part.table.name);
            }
            match Written::from_response(response) {
                Ok((written, touches)) => {
                    context.note_touches(&part.table, partitions[position], touches);
                    self.consumed.of(&part.table).add_write(&written.units);
                    self.entries[position].is_done = true;
                }
                Err(error) => self.errors.push(error),
            }
        }
        // "Unprocessed" promises that a write has not happened.
        if is_uncertain { Err(Error::MayBeWritten.into()) } else { self.check_progress() }
    }

    /// Fails with the last error if no entry is done.
    fn check_progress(&mut self) -> Result<()> {
        match self.errors.pop() {
            Some(error) if self.entries.iter().all(|entry| !entry.is_done) => Err(error),
            _ => Ok(()),
        }
    }

    /// The entries that are not done, for each part that has any.
    fn unprocessed(&self) -> Vec<(usize, Vec<&Entry<'a>>)> {
        let entries: Vec<_> = self.entries.iter().filter(|entry| !entry.is_done).collect();
        entries.chunk_by(|one, next| one.part == next.part).map(|group| (group[0].part, group.to_vec())).collect()
    }

    fn write_found(&mut self, json: &mut JsonWriter) {
        json.open(b'{');
        for entries in self.entries.chunk_by_mut(|one, next| one.part == next.part) {
            json.name(self.parts[entries[0].part].name.as_bytes()).open(b'[');
            for entry in entries {
                // An item for which the response has no room becomes an unprocessed key.
                entry.is_done &= json.written_bytes() < JSON_BYTES_MAX;
                if let Some(item) = entry.found.take()
                    && entry.is_done
                {
                    json.document(&item);
                }
            }
            json.close(b']');
        }
        json.close(b'}');
    }

    /// Repeats each table's parameters with its unprocessed keys, so that a client can send them again as they are.
    fn write_unprocessed_keys(&self, inputs: &[(String, Input)], json: &mut JsonWriter) {
        json.open(b'{');
        for (part, entries) in self.unprocessed() {
            let (name, input) = &inputs[part];
            json.name(name.as_bytes()).open(b'{').key("ConsistentRead").plain(&input.is_consistent());
            json.key("Keys").open(b'[');
            for entry in entries {
                json.document(entry.subject);
            }
            json.close(b']');
            if let Some(expression) = &input.projection_expression {
                json.key("ProjectionExpression").string(expression.as_bytes());
            }
            if let Some(names) = &input.expression_attribute_names {
                json.key("ExpressionAttributeNames").open(b'{');
                for (placeholder, name) in names.iter() {
                    json.name(placeholder.as_bytes()).string(name.as_bytes());
                }
                json.close(b'}');
            }
            if let Some(names) = &input.attributes_to_get {
                json.key("AttributesToGet").open(b'[');
                for name in names.iter() {
                    json.string(name.as_bytes());
                }
                json.close(b']');
            }
            json.close(b'}');
        }
        json.close(b'}');
    }

    fn write_unprocessed_items(&self, json: &mut JsonWriter) {
        json.open(b'{');
        for (part, entries) in self.unprocessed() {
            json.name(self.parts[part].name.as_bytes()).open(b'[');
            for entry in entries {
                let (request, subject) = if entry.is_put { ("PutRequest", "Item") } else { ("DeleteRequest", "Key") };
                json.open(b'{').key(request).open(b'{').key(subject).document(entry.subject).close(b'}').close(b'}');
            }
            json.close(b']');
        }
        json.close(b'}');
    }
}
