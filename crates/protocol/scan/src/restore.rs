//! Writes a record into a bucket as new versions, with ordinary requests.
//!
//! Each value is put with the same context. So the values replace what the key had, and stay siblings of each other.
//! A set, a map or a counter is one update, which first removes all that the context covers.

use bytes::Bytes;
use dynamo_bucket_requests::{
    ClientRequest, ClientResponse, ClientResult, Refused, Standing, Surroundings, buckets::BucketSettings, types,
};
use dynamo_ring::Position;
use dynamo_version::Mode;
use dynamo_wire::{
    DataType, Typed,
    v1::{DeleteRequest, ErrorCode, FetchRequest, GetRequest, GetResponse, PutRequest, Record, UpdateRequest},
};

use crate::page::invalid;

/// What has happened to a record.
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
    /// It coordinates this request, and passes the response to the next step.
    Request(ClientRequest),
    /// It reports the result, and makes no further step.
    Done(Result<Stored, Refused>),
}

/// Stores one record in a bucket that is no table. It can be repeated after any failure.
#[derive(Debug)]
pub struct Restore {
    bucket: String,
    /// Its values are those that are still to be put.
    record: Record,
    is_typed: bool,
    keep_existing: bool,
    /// The R of the read that is under way or comes first. 0: the bucket's R.
    r: u32,
    written: usize,
}

impl Restore {
    /// Checks all values first, so a value that is too large does not leave the key with half of its siblings.
    pub fn new(
        bucket: &str,
        mut record: Record,
        keep_existing: bool,
        node: &impl Surroundings,
    ) -> Result<Self, Refused> {
        let settings = node.bucket(bucket)?;
        record.values.sort_unstable();
        record.values.dedup();
        match settings.data_type {
            None => record.values.iter().try_for_each(|value| node.settings().check_value(value.len()))?,
            Some(data_type) => check_typed(&record.values, data_type)?,
        }
        if !record.sort_key.is_empty() {
            return Err(invalid("the record has a sort key, and a bucket has none", "store it in a DynamoDB table"));
        }
        if settings.mode == Mode::LastWriteWins && record.values.len() > 1 {
            let what = format!("the record has {} values, and bucket {bucket:?} keeps only one", record.values.len());
            return Err(invalid(what, "store it in a bucket that keeps siblings"));
        }
        let r = widest_read(&settings, &record.key, node);
        Ok(Self {
            bucket: bucket.to_owned(),
            record,
            is_typed: settings.data_type.is_some(),
            keep_existing,
            r,
            written: 0,
        })
    }

    /// What its read would be answered, for a key that a [`Vacancy`](crate::Vacancy) has just found vacant. Pass it to
    /// the first step.
    pub fn nothing_found() -> ClientResult {
        Ok(ClientResponse::Get(GetResponse::default()))
    }

    /// Takes the response to the last step's request: none at first.
    pub fn step(&mut self, response: Option<ClientResult>) -> RestoreStep {
        let was_wide = response.is_some() && std::mem::take(&mut self.r) > 0;
        match response {
            None if self.keep_existing || self.record.context.is_empty() => self.get(),
            None => {
                self.r = 0;
                self.write()
            }
            Some(Err(refused)) if was_wide && refused.code == ErrorCode::NotEnoughReplicas => self.get(),
            Some(Err(refused)) => RestoreStep::Done(Err(self.explain(refused))),
            Some(Ok(ClientResponse::Get(found))) => self.on_found(found),
            Some(Ok(ClientResponse::Fetched(found))) => {
                let dynamo_wire::Fetched { value, context, exists } = *found;
                self.on_found(GetResponse { values: Vec::from_iter(exists.then(|| value.encode())), context })
            }
            Some(Ok(ClientResponse::Written { .. })) => {
                self.written += 1;
                self.write()
            }
        }
    }

    fn get(&self) -> RestoreStep {
        let bucket = self.bucket.clone();
        let key = self.record.key.clone();
        RestoreStep::Request(match self.is_typed {
            true => ClientRequest::Fetch(FetchRequest { bucket, key, r: self.r }),
            false => ClientRequest::Get(GetRequest { bucket, key, r: self.r }),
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

    fn write(&mut self) -> RestoreStep {
        let bucket = self.bucket.clone();
        let key = self.record.key.clone();
        let context = self.record.context.clone();
        RestoreStep::Request(match self.record.values.pop() {
            None if self.written > 0 || context.is_empty() => return RestoreStep::Done(Ok(Stored::Written)),
            value if self.is_typed => {
                let changes = types::replacing_with(value.and_then(Typed::decode));
                ClientRequest::Restore(Box::new(UpdateRequest { bucket, key, context, ..changes }))
            }
            Some(value) => ClientRequest::Put(PutRequest { bucket, key, value, context, w: 0 }),
            None => ClientRequest::Delete(DeleteRequest { bucket, key, context, w: 0 }),
        })
    }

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

fn check_typed(values: &[Bytes], data_type: DataType) -> Result<(), Refused> {
    let fits = |value: &Bytes| Typed::decode(value.clone()).is_some_and(|value| value.data_type() == data_type);
    if values.len() <= 1 && values.iter().all(fits) {
        return Ok(());
    }
    Err(invalid(format!("the bucket holds {data_type}s, and the record is none"), "store it in a bucket of its mode"))
}

/// The R that reaches all replicas that are up, or 0 if the bucket's R is no lower. A version that the read misses
/// would stay beside the restored ones.
fn widest_read(bucket: &BucketSettings, key: &[u8], node: &impl Surroundings) -> u32 {
    let ring = node.ring();
    let walk = ring.walk_ids(ring.partitions().partition_of(Position::of(key)));
    let replicas = if bucket.strict { &walk[..ring.replicas()] } else { walk };
    let is_up = |index: &&u16| matches!(node.member(usize::from(**index)).standing, Standing::Up | Standing::ReadOnly);
    let up = replicas.iter().filter(is_up).take(ring.replicas()).count() as u32;
    if up > u32::from(bucket.r.unwrap_or(ring.n() / 2 + 1)) { up } else { 0 }
}
