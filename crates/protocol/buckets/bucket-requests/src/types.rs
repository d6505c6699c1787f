//! Translates between the messages about sets, maps and counters, and the entries of a record.

use bytes::Bytes;
use dynamo_version::{SiblingSet, Size, Update};
use dynamo_wire::{
    DataType, Typed,
    v1::{ErrorCode, UpdateRequest},
};

use crate::{NodeContext, Refused, Settings, buckets::BucketSettings};

/// Both sides of a network partition may fill a key, and a merge is never refused. So a restore, and the names of a
/// removal, may be this many times as large as the limits of a key.
pub const MERGED_TIMES: usize = 8;

/// What a reader gets of a state.
pub fn value_of(data_type: DataType, set: &SiblingSet) -> Typed {
    let entries = || set.entries().into_iter();
    let copy = Bytes::copy_from_slice;
    match data_type {
        DataType::Set => Typed::Set(entries().map(|(member, _)| copy(member)).collect()),
        DataType::Map => {
            Typed::Map(entries().map(|(name, value)| (String::from_utf8_lossy(name).into(), copy(value))).collect())
        }
        DataType::Counter => Typed::Counter(set.counter()),
    }
}

/// The context of a client that has read this state of a key, in a bucket of any mode.
pub fn context_of(bucket: &BucketSettings, key: &[u8], set: &SiblingSet, node: &impl NodeContext) -> Vec<u8> {
    if has_baselines(bucket, node) {
        node.contexts().seal_counter(bucket.stored_name(), key, set)
    } else {
        node.contexts().seal(bucket.stored_name(), key, set.causality(), set.max_timestamp())
    }
}

/// Whether a deletion in this bucket has to leave baselines.
pub(crate) fn has_baselines(bucket: &BucketSettings, node: &impl NodeContext) -> bool {
    bucket.data_type == Some(DataType::Counter) && node.knows_baselines()
}

/// The changes for [`ClientRequest::Restore`](crate::ClientRequest::Restore). A counter becomes a base, which is an
/// entry. As an increment, it would double if the restore is repeated.
pub fn replacing_with(value: Option<Typed>) -> UpdateRequest {
    let mut update = UpdateRequest { clear: true, ..UpdateRequest::default() };
    match value {
        Some(Typed::Set(members)) => update.add.extend(members),
        Some(Typed::Map(entries)) => update.put = entries,
        Some(Typed::Counter(sum)) => update.put = [(String::new(), sum.to_string().into())].into(),
        None => {}
    }
    update
}

/// The refusal of a call that the bucket's mode does not have.
#[cold]
pub fn wrong_mode(bucket: &BucketSettings) -> Refused {
    let name = &bucket.name;
    let mode = bucket.to_wire().mode_name();
    let (lack, advice) = match bucket.data_type {
        Some(_) => ("no plain values", "use `dynamo update`, HTTP's POST, or the service Types"),
        None => ("no sets, maps or counters", "create a bucket for them (dynamo bucket create NAME --mode map)"),
    };
    invalid(format!("bucket {name:?} has the mode {mode}, and holds {lack}: nothing was read or written; {advice}"))
}

/// Checks an update without reading its key. Returns the key's limits.
pub(crate) fn check(
    request: &UpdateRequest,
    restores: bool,
    bucket: &BucketSettings,
    settings: &Settings,
) -> Result<Size, Refused> {
    let UpdateRequest { add, put, remove, increment, .. } = request;
    let data_type = bucket.data_type.ok_or_else(|| wrong_mode(bucket))?;
    let (allowed_fields, has_other_field): (&[&str], _) = match data_type {
        DataType::Set => (&["add", "remove"], !put.is_empty() || increment.is_some()),
        DataType::Map => (&["put", "remove"], !add.is_empty() || increment.is_some()),
        // A restore puts a counter's base.
        DataType::Counter => (&["increment"], !add.is_empty() || !remove.is_empty() || (!put.is_empty() && !restores)),
    };
    if has_other_field {
        return Err(invalid(format!(
            "the update does not fit bucket {:?}, which holds {data_type}s: nothing was written; use only {} and clear",
            bucket.name,
            allowed_fields.join(", ")
        )));
    }
    if !add.is_empty() || !put.is_empty() || increment.is_some() {
        bucket.check_takes_values()?;
    }

    let key_limit = Size { entries: settings.entries_max, bytes: settings.value_bytes };
    let merged_limit = Size { entries: key_limit.entries * MERGED_TIMES, bytes: key_limit.bytes * MERGED_TIMES };
    let limit = if restores { merged_limit } else { key_limit };
    check_size("writes", Size { entries: add.len() + put.len(), bytes: request.written_bytes() }, limit)?;
    let removed = Size { entries: remove.len(), bytes: remove.iter().map(Bytes::len).sum() };
    check_size("removes", removed, merged_limit)?;
    Ok(limit)
}

fn check_size(verb: &str, size: Size, limit: Size) -> Result<(), Refused> {
    let (count, unit, limit, key) = match size {
        Size { entries, .. } if entries > limit.entries => (entries, "entries", limit.entries, "entries_max"),
        Size { bytes, .. } if bytes > limit.bytes => (bytes, "bytes", limit.bytes, "value_bytes"),
        _ => return Ok(()),
    };
    Err(invalid(format!(
        "the update {verb} {count} {unit}, and limits.{key} allows {limit}: nothing was written; use several keys, or \
         raise the limit"
    )))
}

/// The update for the store, still without its context.
pub(crate) fn changes(request: &UpdateRequest) -> Update {
    let mut update = Update { clears: request.clear, increment: request.increment, ..Update::default() };
    update.removes.clone_from(&request.remove);
    update.puts.extend(request.add.iter().map(|member| (member.clone(), Bytes::new())));
    update.puts.extend(request.put.iter().map(|(name, value)| (name.clone().into(), value.clone())));
    update
}

fn invalid(message: String) -> Refused {
    Refused::new(ErrorCode::InvalidArgument, message)
}
