//! `GetShardIterator` and `GetRecords`.
//!
//! An iterator names a position in a shard, and no node stores anything about it. So any node can serve the next call.

use bytes::Bytes;
use dynamo_item::{
    Error, PageSize,
    stream::{Event, Record, ShardState},
};
use dynamo_table_layer::{
    definition::TypedAttribute,
    delivery::catch_up_shard,
    streams::{Shard, approximate_now_ms, ended::ReadableStream, shards},
};

use super::{
    Input, find,
    names::{Sequence, ShardIterator, shard_id, view_name},
};
use crate::{
    api::Context,
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    parameters::{one_of, required, within},
    value::{Document, JsonWriter, Type, Value, write_bytes},
};

/// As on AWS, an iterator expires after this time.
const ITERATOR_MS: u64 = 15 * 60 * 1000;
/// How long a new iterator waits for the changes that are still in the table's logs. Then it goes on without
/// them, because a reader that gets too much is better off than one that can't begin.
const CATCH_UP_MS: u64 = 4000;
/// How far a client's clock may be ahead, so that its "now" is not refused.
const CLOCK_AHEAD_MS: u64 = 10_000;
const PAGE_BYTES: u32 = 1 << 20;
const ITERATOR_TYPES: [&str; 5] =
    ["AFTER_SEQUENCE_NUMBER", "LATEST", "AT_SEQUENCE_NUMBER", "TRIM_HORIZON", "AT_TIMESTAMP"];

fn trimmed() -> ApiError {
    let message = "the records at this position were deleted because of their age: nothing was read; go on with an \
                   iterator of the type TRIM_HORIZON, and scan the table for what you have missed";
    ApiError::new(ErrorKind::Trimmed, message)
}

/// A stream, and the shard that `is_wanted` picks. The node's cache may not know a new shard yet.
async fn find_shard(
    context: &mut Context<'_>,
    arn: &str,
    is_wanted: &(dyn Fn(&Shard) -> bool + Sync),
    mut is_newest: bool,
) -> Result<(ReadableStream, Option<Shard>)> {
    loop {
        let found = find(context, arn, is_newest).await?;
        let shard = found.stream.shards.iter().find(|shard| is_wanted(shard)).cloned();
        if shard.is_some() || is_newest {
            return Ok((found, shard));
        }
        is_newest = true;
    }
}

/// The newest state of a shard. With `catches_up`, the shard first gets the changes that its sources have logged.
async fn state_of(
    context: &Context<'_>,
    found: &ReadableStream,
    shard: &Shard,
    catches_up: bool,
) -> Result<ShardState> {
    let backend = context.backend;
    let stream = &found.stream;
    let state = shards::state(backend, stream, shard).await?.ok_or_else(trimmed)?;
    if state.is_closed {
        return Ok(state);
    }
    let wait_ms = match context.delivery_ms {
        Some(wait_ms) => wait_ms,
        None if catches_up => CATCH_UP_MS,
        None => return Ok(state),
    };
    let Some(table) = context.catalog.cached(&found.table, backend.now_ms()) else { return Ok(state) };
    catch_up_shard(backend, &table, (stream, shard, &state), wait_ms).await;
    shards::state(backend, stream, shard).await?.ok_or_else(trimmed)
}

/// The time of `AT_TIMESTAMP`. That of a record is never in the future, even if the clocks were set back since.
fn checked_time_us(seconds: f64, state: &ShardState, now_ms: u64) -> Result<u64> {
    let time_us = (seconds * 1e6) as u64;
    ensure!(
        time_us <= state.time_us.max((now_ms + CLOCK_AHEAD_MS) * 1000),
        "the Timestamp {seconds} lies in the future, because the cluster's time is {} seconds since 1970: no iterator \
         was made; give an earlier time, or use the type LATEST",
        now_ms / 1000
    );
    Ok(time_us)
}

pub(super) async fn iterator(context: &mut Context<'_>, input: &Input) -> Result<Bytes> {
    let arn = required(input.stream_arn.as_deref(), "streamArn")?;
    let id = required(input.shard_id.as_deref(), "shardId")?;
    let kind = one_of(input.shard_iterator_type.as_deref(), "shardIteratorType", &ITERATOR_TYPES)?;
    let kind = required(kind, "shardIteratorType")?;
    let (found, shard) = find_shard(context, arn, &|shard| shard_id(shard.name) == id, false).await?;
    let Some(shard) = shard else {
        return Err(ApiError::new(ErrorKind::NotFound, "Requested resource not found: Shard does not exist"));
    };

    let stream = &found.stream;
    let is_by_time = matches!(kind, "LATEST" | "AT_TIMESTAMP");
    let state = state_of(context, &found, &shard, is_by_time).await?;
    // The iterator reads on after this position.
    let position = match (kind, input.sequence_number.as_deref(), input.timestamp) {
        ("TRIM_HORIZON", None, None) => state.trimmed,
        ("LATEST", None, None) => state.last,
        ("AT_TIMESTAMP", None, Some(seconds)) => {
            let time_us = checked_time_us(seconds, &state, approximate_now_ms(context.backend))?;
            shards::position_before(context.backend, stream, &shard, &state, time_us).await?
        }
        ("AT_SEQUENCE_NUMBER" | "AFTER_SEQUENCE_NUMBER", Some(text), None) => {
            let known = Sequence::parse(text)
                .filter(|sequence| sequence.shard == shard.name.number && sequence.position <= state.last);
            let Some(Sequence { position, .. }) = known else {
                refuse!("Invalid SequenceNumber for the shard {id}: it has no record with the number {text:.64}");
            };
            if kind == "AT_SEQUENCE_NUMBER" { position.saturating_sub(1) } else { position }
        }
        _ => refuse!(
            "the ShardIteratorType {kind} does not fit the other parameters: AT_SEQUENCE_NUMBER and \
             AFTER_SEQUENCE_NUMBER need a SequenceNumber, AT_TIMESTAMP needs a Timestamp, and the others take neither"
        ),
    };
    if position < state.trimmed {
        return Err(trimmed());
    }

    let after = Sequence { shard: shard.name.number, position };
    let issued_ms = approximate_now_ms(context.backend);
    let iterator = ShardIterator { arn, after, is_horizon: kind == "TRIM_HORIZON", issued_ms };
    let mut json = JsonWriter::object();
    json.key("ShardIterator").string(iterator.seal(stream.id).as_bytes());
    Ok(json.finish())
}

pub(super) async fn get(context: &mut Context<'_>, input: &Input) -> Result<Bytes> {
    const INVALID: &str = "Invalid ShardIterator: nothing was read; get a new one with GetShardIterator";
    let items = within(input.limit, "limit", 1..=1000)?.unwrap_or(1000) as u32;
    let text = required(input.shard_iterator.as_deref(), "shardIterator")?;
    let Some(iterator) = ShardIterator::parse(text) else { refuse!("{INVALID}") };

    let Sequence { shard: number, mut position } = iterator.after;
    let is_wanted = |shard: &Shard| shard.name.number == number;
    let (found, shard) = find_shard(context, iterator.arn, &is_wanted, false).await?;
    ensure!(iterator.seal(found.stream.id) == text, "{INVALID}");
    if let Some(table) = context.catalog.cached(&found.table, context.backend.now_ms()) {
        context.note_access(&table, false);
    }
    let now_ms = approximate_now_ms(context.backend);
    if now_ms > iterator.issued_ms.saturating_add(ITERATOR_MS) {
        let message = "the iterator is older than 15 minutes: nothing was read; get a new one with GetShardIterator";
        return Err(ApiError::new(ErrorKind::ExpiredIterator, message));
    }

    let mut shard = shard.ok_or_else(trimmed)?;
    let state = state_of(context, &found, &shard, false).await?;
    if iterator.is_horizon {
        position = position.max(state.trimmed);
    }
    let positions = position + 1..state.last + 1;
    let size = PageSize { items, bytes: PAGE_BYTES };
    let records =
        shards::records(context.backend, &found.stream, &shard, positions, size).await?.ok_or_else(trimmed)?;

    let mut json = JsonWriter::object();
    json.key("Records").open(b'[');
    for record in records {
        position += 1;
        write_record(&found, context.call.setting.region, Sequence { shard: number, position }, record, &mut json)?;
    }
    json.close(b']');

    // A reader learns of the end only when the catalog lists the children.
    if state.is_closed && position >= state.last && shard.end.is_none() {
        let (_, newest) = find_shard(context, iterator.arn, &is_wanted, true).await?;
        shard = newest.unwrap_or(shard);
    }
    // After a loss of disks a shard may never reach its listed end. Its reader must still come to that of the stream.
    if shard.end.is_none_or(|end| position < end.last.min(state.last)) {
        let after = Sequence { shard: number, position };
        let next = ShardIterator { after, is_horizon: false, issued_ms: now_ms, ..iterator };
        json.key("NextShardIterator").string(next.seal(found.stream.id).as_bytes());
    }
    Ok(json.finish())
}

/// The key of a record as an item.
fn key_of(found: &ReadableStream, record: &Record) -> Result<Document> {
    let mut parts = Vec::from_iter(found.keys.iter().zip([&record.key.partition_key, &record.key.sort_key]));
    // A document's attributes are sorted by name.
    parts.sort();
    let mut out = Document::begin(64);
    for (TypedAttribute { name, kind }, payload) in parts {
        write_bytes(name.as_bytes(), &mut out);
        Value { kind: Type::from_name(kind.as_bytes()).ok_or(Error::NewerFormat)?, payload }.write(&mut out);
    }
    Document::finish(out)
}

fn write_record(
    found: &ReadableStream,
    region: &str,
    sequence: Sequence,
    record: Record,
    json: &mut JsonWriter,
) -> Result<()> {
    // The id has 32 digits, so the stream's number loses its first byte.
    let stream_number = found.stream.id & (u64::MAX >> 8);
    let id = format!("{stream_number:014x}{:06x}{:012x}", sequence.shard, sequence.position);
    let name = match record.event {
        Event::Insert => "INSERT",
        Event::Modify => "MODIFY",
        Event::Remove | Event::Expire => "REMOVE",
    };
    json.open(b'{').key("eventID").string(id.as_bytes()).key("eventName").string(name.as_bytes());
    json.key("eventVersion").string(b"1.1").key("eventSource").string(b"aws:dynamodb");
    json.key("awsRegion").string(region.as_bytes());
    if record.event == Event::Expire {
        json.key("userIdentity").open(b'{').key("PrincipalId").string(b"dynamodb.amazonaws.com");
        json.key("Type").string(b"Service").close(b'}');
    }

    let key = key_of(found, &record)?;
    json.key("dynamodb").open(b'{').key("ApproximateCreationDateTime").plain(&(record.time_us / 1_000_000));
    json.key("Keys").document(&key);
    let mut size = key.size();
    for (name, value) in [("NewImage", record.new), ("OldImage", record.old)] {
        if let Some(image) = value.map(Document::open).transpose()? {
            json.key(name).document(&image);
            size += image.size();
        }
    }
    json.key("SequenceNumber").string(sequence.to_string().as_bytes()).key("SizeBytes").plain(&size);
    json.key("StreamViewType").string(view_name(found.stream.view).as_bytes()).close(b'}').close(b'}');
    Ok(())
}
