//! Translates requests to a bucket of the mode `table` into requests to [`tables`], and their results into responses.
//!
//! The context of a plain put or delete is its condition. So a client that reads, changes and writes loses no update,
//! even if it knows nothing of tables.

mod version;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_bucket_requests::{
    ClientRequest, ClientResponse, ClientResult, NodeContext, Refused,
    buckets::BucketSettings,
    coordinator::{admit, quorum},
    memory::{UNCOUNTED_BYTES, holding, when_sent},
    types::wrong_mode,
};
use dynamo_item::{Action, Condition, Error, Key, Mutation, Request, Response, TableId, partition_of};
use dynamo_wire::v1::{
    ErrorCode, GetResponse, WriteRequest, WriteResponse,
    write_request::{self, Change},
};

use self::version::Contexts;
use super::{NodeHost, reply::ReplyTo};
use crate::{
    front::Permit,
    local_node::LocalNode,
    net::budget::Reservation,
    tables::{self, RequestTrace},
};

/// A request that has passed all checks, and the contexts of its key.
#[derive(Clone)]
struct ItemRequest {
    request: Request,
    contexts: Contexts,
}

type Checked = Result<ItemRequest, Refused>;

/// The memory that a get has waited for, before it runs again.
struct ValueMemory {
    reservation: Reservation,
    bytes: usize,
}

/// Begins a plain get, put or delete of a table.
pub(super) fn begin_plain(node: &Arc<LocalNode>, bucket: &BucketSettings, request: ClientRequest, reply: ReplyTo) {
    run_plain(node, check_plain(bucket, request, &NodeHost::new(node)), reply, None);
}

/// A get learns the size of its value by reading it. If there is no memory for the value, the get drops it, waits for
/// the memory, and runs again with it `reserved`.
fn run_plain(node: &Arc<LocalNode>, checked: Checked, reply: ReplyTo, reserved: Option<ValueMemory>) {
    let get = checked.as_ref().ok().filter(|checked| !checked.request.is_write()).cloned();
    run(node, checked, reply.permit().cloned(), plain_response, move |mut response, trace, node| {
        if let (Ok(ClientResponse::Get(GetResponse { values, context })), Some(get)) = (&mut response, get)
            && let Some(value) = values.first_mut().filter(|value| value.len() > UNCOUNTED_BYTES)
        {
            let bytes = when_sent(value.len(), 1);
            let enough = reserved.filter(|memory| memory.bytes >= bytes).map(|memory| memory.reservation);
            let Some(reservation) = enough.or_else(|| node.memory.for_request(bytes)) else {
                node.runtime.spawn(get_with_memory(node.clone(), get, reply, bytes));
                return;
            };
            // A copy, because the value may hold the memory for replies, and a slow client must not keep that.
            *value = Bytes::copy_from_slice(value);
            *context = holding(std::mem::take(context), reservation);
        }
        let has_succeeded = response.is_ok();
        reply.give(response, || trace.map(|trace| trace.timeline(has_succeeded, node)).unwrap_or_default());
    });
}

async fn get_with_memory(node: Arc<LocalNode>, get: ItemRequest, reply: ReplyTo, bytes: usize) {
    let timeout = Duration::from_micros(reply.timeout_us().min(node.requests.settings.deadline_us));
    match node.memory.wait_for_request(bytes, timeout).await {
        Ok(reservation) => run_plain(&node, Ok(get), reply, Some(ValueMemory { reservation, bytes })),
        Err(refused) => super::refuse(&node, refused, reply),
    }
}

/// Begins a conditional write or an add. `reply` gets the response on any thread, and must not block.
pub fn begin_write(
    node: &Arc<LocalNode>,
    permit: Permit,
    request: WriteRequest,
    reply: impl FnOnce(Result<WriteResponse, Refused>) + Send + 'static,
) {
    let response = if matches!(request.change, Some(Change::Add(_))) { add_response } else { write_response };
    let checked = check_write(request, &NodeHost::new(node));
    run(node, checked, Some(permit), response, |response, _, _| reply(response));
}

/// Runs a request, or passes on the refusal of its check. `translate` turns the table's response into the client's.
fn run<T: 'static>(
    node: &Arc<LocalNode>,
    checked: Checked,
    permit: Option<Permit>,
    translate: fn(Response, Contexts) -> Result<T, Refused>,
    reply: impl FnOnce(Result<T, Refused>, Option<RequestTrace>, &Arc<LocalNode>) + Send + 'static,
) {
    let ItemRequest { request, contexts } = match checked {
        Ok(checked) => checked,
        Err(refused) => {
            node.metrics.record_refusal(refused.code);
            return reply(Err(refused), None, node);
        }
    };
    let shared = node.clone();
    tables::begin(node, request, move |result, trace| {
        if let Some(permit) = &permit {
            trace.note_if_slow(permit);
        }
        // A conflict between clients is ordinary use, so what `translate` refuses is not counted and raises no alert.
        let response = result.map_err(refusal).inspect_err(|refused| shared.metrics.record_refusal(refused.code));
        reply(response.and_then(|response| translate(response, contexts)), Some(trace), &shared);
    });
}

/// A valid key of a table.
struct Target {
    table: TableId,
    partition: u16,
    key: Key,
    contexts: Contexts,
}

impl Target {
    fn new(bucket: &BucketSettings, key: Bytes, host: &NodeHost<'_>) -> Result<Self, Refused> {
        host.settings().check_key(&key)?;
        let table = TableId::of_bucket(bucket.stored_name());
        let partition = partition_of(host.ring().partitions(), &key);
        let contexts = Contexts::of(table, &key);
        Ok(Self { table, partition, key: Key { partition_key: key, sort_key: Bytes::new() }, contexts })
    }

    fn read(self, consistent: bool) -> ItemRequest {
        let Self { table, partition, key, contexts } = self;
        ItemRequest { request: Request { partition, table, consistent, action: Action::Get(key) }, contexts }
    }

    fn write(self, mutation: Mutation, host: &NodeHost<'_>) -> Checked {
        host.settings().check_value(mutation.bytes())?;
        let Self { table, partition, key, contexts } = self;
        let request = Request { partition, table, consistent: true, action: Action::Write { key, mutation } };
        Ok(ItemRequest { request, contexts })
    }
}

fn check_plain(bucket: &BucketSettings, request: ClientRequest, host: &NodeHost<'_>) -> Checked {
    admit(host)?;
    let (key, value, context, w) = match request {
        ClientRequest::Get(get) => {
            quorum('R', get.r, None, host.ring().n())?;
            // With R = 1 the client accepts an old value.
            let consistent = get.r != 1;
            return Ok(Target::new(bucket, get.key, host)?.read(consistent));
        }
        ClientRequest::Put(put) => {
            bucket.check_takes_values()?;
            (put.key, Some(put.value), put.context, put.w)
        }
        ClientRequest::Delete(delete) => (delete.key, None, delete.context, delete.w),
        ClientRequest::Fetch(_) | ClientRequest::Update(_) | ClientRequest::Restore(_) => {
            return Err(wrong_mode(bucket));
        }
        ClientRequest::Forwarded(_) | ClientRequest::ForwardedUpdate { .. } => {
            unreachable!("a peer's write goes straight to the coordinator")
        }
    };

    let majority = host.ring().replicas() / 2 + 1;
    if w as usize > majority {
        return Err(invalid(format!(
            "W = {w} is more than the majority of {majority} for which a table waits: nothing was written; leave W out"
        )));
    }
    let target = Target::new(bucket, key, host)?;
    let condition = if context.is_empty() { Condition::Always } else { target.contexts.condition(&context)? };
    let mutation = match value {
        Some(value) => Mutation::Put { condition, value },
        None => Mutation::Delete(condition),
    };
    target.write(mutation, host)
}

fn check_write(WriteRequest { bucket, key, change, condition }: WriteRequest, host: &NodeHost<'_>) -> Checked {
    admit(host)?;
    let bucket = host.bucket(&bucket)?;
    if !bucket.table {
        return Err(invalid(format!(
            "conditions and counters need a table, and bucket {:?} is none: nothing was written; create one (dynamo \
             bucket create NAME --mode table)",
            bucket.name
        )));
    }
    bucket.check_takes_values()?;
    let target = Target::new(&bucket, key, host)?;
    let condition = match condition {
        None => Condition::Always,
        Some(write_request::Condition::IfVersion(version)) => target.contexts.condition(&version)?,
        Some(write_request::Condition::IfAbsent(true)) => Condition::Absent,
        Some(write_request::Condition::IfAbsent(false)) => {
            return Err(invalid("if_absent is false: nothing was written; set it to true, or leave it out"));
        }
    };
    let mutation = match change {
        Some(Change::Put(value)) => Mutation::Put { condition, value },
        Some(Change::Delete(true)) => Mutation::Delete(condition),
        Some(Change::Add(amount)) if condition == Condition::Always => Mutation::Add(amount),
        _ => return Err(invalid("a write needs a put, a delete, or an add without a condition: nothing was written")),
    };
    target.write(mutation, host)
}

fn plain_response(response: Response, contexts: Contexts) -> ClientResult {
    match response {
        Response::Item(item) => {
            let context = contexts.encode(item.as_ref().map(|item| item.version));
            Ok(ClientResponse::Get(GetResponse { values: item.into_iter().map(|item| item.value).collect(), context }))
        }
        Response::Written { applied: true, version, .. } => {
            Ok(ClientResponse::Written { context: contexts.encode(version), siblings: version.is_some().into() })
        }
        // With this code, the updates of all releases of the client library read again.
        Response::Written { .. } => Err(Refused::new(
            ErrorCode::BadContext,
            "the item has changed since its context was read, and a table keeps no siblings: nothing was written; get \
             the key again and repeat the change",
        )),
        _ => Err(unexpected()),
    }
}

fn write_response(response: Response, contexts: Contexts) -> Result<WriteResponse, Refused> {
    let Response::Written { applied, version, response: reply } = response else { return Err(unexpected()) };
    // An add returns its sum as decimal digits.
    let counter = std::str::from_utf8(&reply).ok().and_then(|digits| digits.parse().ok()).unwrap_or(0);
    let version = if version.is_some() { contexts.encode(version) } else { Bytes::new() };
    Ok(WriteResponse { applied, version, counter })
}

fn add_response(response: Response, contexts: Contexts) -> Result<WriteResponse, Refused> {
    let written = write_response(response, contexts)?;
    if !written.applied {
        return Err(invalid(
            "the value is no whole number, or the sum does not fit into 64 bits: nothing was written; get the key to \
             see its value",
        ));
    }
    Ok(written)
}

/// The error of a table, as a client of a bucket gets it.
pub fn refusal(error: Error) -> Refused {
    let code = match error {
        Error::NoMajority | Error::TimedOut => ErrorCode::NotEnoughReplicas,
        Error::MayBeWritten => ErrorCode::MayBeWritten,
        Error::Overloaded | Error::Behind | Error::ShardClosed => ErrorCode::Overloaded,
        Error::DiskFull => ErrorCode::DiskFull,
        Error::NotReady => ErrorCode::NotReady,
        Error::Dropped => ErrorCode::UnknownBucket,
        Error::Damaged | Error::NewerFormat => ErrorCode::Internal,
        Error::Invalid | Error::OtherGeneration => ErrorCode::InvalidArgument,
    };
    Refused::new(code, error.to_string())
}

fn invalid(why: impl Into<String>) -> Refused {
    Refused::new(ErrorCode::InvalidArgument, why)
}

fn unexpected() -> Refused {
    let why = "the leader's answer does not fit the request: a write may or may not have happened; read the key";
    Refused::new(ErrorCode::Internal, why)
}
