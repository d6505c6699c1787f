//! Writes a record into a bucket as new versions, with ordinary requests.
//!
//! Each value is put with the same context. So the values replace what the key had, and stay siblings of each other.
//! A set, a map or a counter is one update, which first removes all that the context covers.

use bytes::Bytes;
use dynamo_bucket_requests::{
    Availability, ClientRequest, ClientResponse, ClientResult, NodeContext, Refused, buckets::BucketSettings, types,
};
use dynamo_ring::Position;
use dynamo_version::Mode;
use dynamo_wire::{
    DataType, Fetched, Typed,
    v1::{DeleteRequest, ErrorCode, FetchRequest, GetRequest, GetResponse, PutRequest, Record, UpdateRequest},
};

use crate::page::invalid;

/// The result of storing a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored {
    /// It was written.
    Written,
    /// With `keep_existing`: nothing was written, because the key has exactly the record's values.
    Equal,
    /// With `keep_existing`: nothing was written, because the key has a value that the record does not have.
    Kept,
}

/// What the driver of a [`Restore`] does next.
#[derive(Debug)]
pub enum RestoreStep {
    /// Coordinate this request, and pass the response to the next step.
    Request(ClientRequest),
    /// Report the result, and make no further step.
    Done(Result<Stored, Refused>),
}

/// Stores one record in a bucket that is not a table. It can be repeated after any failure.
#[derive(Debug)]
pub struct Restore {
    bucket: String,
    /// Its values are those that are still to be put.
    record: Record,
    is_typed: bool,
    keep_existing: bool,
    /// The R of the first read, if that is above the bucket's R. It is 0 afterwards, which means the bucket's R.
    wide_r: u32,
    /// How many writes have succeeded.
    written: usize,
}

impl Restore {
    /// Checks all values first, so a value that is too large does not leave the key with half of its siblings.
    pub fn new(
        bucket: &str,
        mut record: Record,
        keep_existing: bool,
        node: &impl NodeContext,
    ) -> Result<Self, Refused> {
        let settings = node.bucket(bucket)?;
        record.values.sort_unstable();
        record.values.dedup();
        match settings.data_type {
            None => {
                for value in &record.values {
                    node.settings().check_value(value.len())?;
                }
            }
            Some(data_type) => check_typed(&record.values, data_type)?,
        }
        if !record.sort_key.is_empty() {
            return Err(invalid("the record has a sort key, and a bucket has none", "store it in a DynamoDB table"));
        }
        if settings.mode == Mode::LastWriteWins && record.values.len() > 1 {
            let what = format!("the record has {} values, and bucket {bucket:?} keeps only one", record.values.len());
            return Err(invalid(what, "store it in a bucket that keeps siblings"));
        }

        Ok(Self {
            bucket: bucket.to_owned(),
            wide_r: widest_read(&settings, &record.key, node),
            record,
            is_typed: settings.data_type.is_some(),
            keep_existing,
            written: 0,
        })
    }

    /// The result of reading a key that does not exist. Pass it to the first step to skip the read, if a
    /// [`Vacancy`](crate::Vacancy) has just found the key vacant.
    pub fn nothing_found() -> ClientResult {
        Ok(ClientResponse::Get(GetResponse::default()))
    }

    /// Takes the response to the last step's request: none at first.
    pub fn step(&mut self, response: Option<ClientResult>) -> RestoreStep {
        let Some(response) = response else { return self.begin() };
        let was_wide_read = std::mem::take(&mut self.wide_r) > 0;
        match response {
            // A replica that seemed to be up has not answered. The second read has the bucket's R.
            Err(refused) if was_wide_read && refused.code == ErrorCode::NotEnoughReplicas => self.read(),
            Err(refused) => RestoreStep::Done(Err(self.explain(refused))),
            Ok(ClientResponse::Get(found)) => self.on_found(found),
            Ok(ClientResponse::Fetched(found)) => {
                let Fetched { value, context, exists } = *found;
                let values = if exists { vec![value.encode()] } else { Vec::new() };
                self.on_found(GetResponse { values, context })
            }
            Ok(ClientResponse::Written { .. }) => {
                self.written += 1;
                self.write()
            }
        }
    }

    fn begin(&mut self) -> RestoreStep {
        if self.keep_existing || self.record.context.is_empty() {
            return self.read();
        }
        // The caller has brought a context, so no read is needed.
        self.wide_r = 0;
        self.write()
    }

    fn read(&self) -> RestoreStep {
        let bucket = self.bucket.clone();
        let key = self.record.key.clone();
        let r = self.wide_r;
        RestoreStep::Request(if self.is_typed {
            ClientRequest::Fetch(FetchRequest { bucket, key, r })
        } else {
            ClientRequest::Get(GetRequest { bucket, key, r })
        })
    }

    /// Without `keep_existing` it also writes values that look equal: a deletion that the read missed may cover them.
    fn on_found(&mut self, found: GetResponse) -> RestoreStep {
        let Record { values, context, .. } = &mut self.record;
        if context.is_empty() {
            // A copy, because the response's context keeps the memory of the read reserved.
            *context = Bytes::copy_from_slice(&found.context);
        }
        if self.keep_existing {
            if found.values.iter().any(|value| values.binary_search(value).is_err()) {
                return RestoreStep::Done(Ok(Stored::Kept));
            }
            values.retain(|value| !found.values.contains(value));
            if values.is_empty() {
                return RestoreStep::Done(Ok(Stored::Equal));
            }
            // An earlier attempt may have stopped between two siblings. The others join them, and replace nothing.
            if !found.values.is_empty() {
                *context = Bytes::new();
            }
        }
        self.write()
    }

    /// Makes the next write, or ends if there is none.
    fn write(&mut self) -> RestoreStep {
        let value = self.record.values.pop();
        // A record without values needs one write, which deletes what its context covers.
        let has_to_delete = self.written == 0 && !self.record.context.is_empty();
        if value.is_none() && !has_to_delete {
            return RestoreStep::Done(Ok(Stored::Written));
        }

        let bucket = self.bucket.clone();
        let key = self.record.key.clone();
        let context = self.record.context.clone();
        RestoreStep::Request(if self.is_typed {
            let changes = types::replacing_with(value.and_then(Typed::decode));
            ClientRequest::Restore(Box::new(UpdateRequest { bucket, key, context, ..changes }))
        } else if let Some(value) = value {
            ClientRequest::Put(PutRequest { bucket, key, value, context, w: 0 })
        } else {
            ClientRequest::Delete(DeleteRequest { bucket, key, context, w: 0 })
        })
    }

    /// Adds to a refusal that a part of the values was written.
    fn explain(&self, refused: Refused) -> Refused {
        if self.written == 0 {
            return refused;
        }
        let written = self.written;
        let all = self.written + 1 + self.record.values.len();
        let message =
            format!("the key got {written} of its {all} values, and the next one failed: {}", refused.message);
        Refused::new(refused.code, message)
    }
}

/// A record of a set, a map or a counter has at most one value, which is of the bucket's type.
fn check_typed(values: &[Bytes], data_type: DataType) -> Result<(), Refused> {
    let fits = |value: &Bytes| Typed::decode(value.clone()).is_some_and(|value| value.data_type() == data_type);
    if values.len() <= 1 && values.iter().all(fits) {
        return Ok(());
    }
    Err(invalid(format!("the bucket holds {data_type}s, and the record is none"), "store it in a bucket of its mode"))
}

/// The R that reaches all replicas that are up, or 0 if the bucket's R is no lower. A version that the read misses
/// would stay beside the restored ones.
fn widest_read(bucket: &BucketSettings, key: &[u8], node: &impl NodeContext) -> u32 {
    let ring = node.ring();
    let walk = ring.walk_ids(ring.partitions().partition_of(Position::of(key)));
    let candidates = if bucket.strict { &walk[..ring.replicas()] } else { walk };
    let is_up = |index: &&u16| {
        matches!(node.member(usize::from(**index)).availability, Availability::Up | Availability::ReadOnly)
    };
    let reachable = candidates.iter().filter(is_up).take(ring.replicas()).count() as u32;
    let bucket_r = u32::from(bucket.r.unwrap_or(ring.n() / 2 + 1));
    if reachable > bucket_r { reachable } else { 0 }
}
