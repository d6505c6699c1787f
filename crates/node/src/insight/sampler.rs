//! Counts the requests of this node's own clients by key, while a user asks for hot keys. At other times a request
//! only reads a flag.
//!
//! A request only appends its key to its thread's batch. If it updated the sketches, it would wait for their lock, and
//! for memory that the processor's cache has lost since the last request.

use std::{
    collections::HashMap,
    mem::take,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_dynamodb_server::KeySpace;
use dynamo_item::{Action, ConsumerKind, Mutation, Request, Response, TableId, partition_of, transaction::Step};
use dynamo_wire::v1::{ErrorCode, HotKey, NodeSample};
use parking_lot::Mutex;
use slab::Slab;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::sketch::Sketch;
use crate::local_node::LocalNode;

pub(super) const MEASURES: [&str; 3] = ["reads", "writes", "bytes"];
/// Each sample adds to the cost of every request.
const SAMPLES_MAX: usize = 4;
/// Further threads share the batches.
const BATCHES: usize = 16;
/// A batch is full with this many keys, or with this many bytes of them.
const BATCH_KEYS: usize = 4096;
const BATCH_BYTES: usize = 128 << 10;

static THREADS: AtomicUsize = AtomicUsize::new(0);
thread_local!(static OWN_BATCH: usize = THREADS.fetch_add(1, Ordering::Relaxed) % BATCHES);

/// What a client does with a key.
#[derive(Clone, Copy)]
pub enum Usage {
    /// It asks for a read.
    Read,
    /// Its read has found so many bytes.
    Found(usize),
    /// It writes so many bytes.
    Write(usize),
}

/// The running samples.
#[derive(Default)]
pub struct Sampler {
    is_on: AtomicBool,
    /// Lock a batch before the samples.
    batches: [Mutex<Batch>; BATCHES],
    samples: Mutex<Slab<Sample>>,
}

struct Sample {
    /// It counts only these datasets, or else all.
    only: Option<Vec<TableId>>,
    sketches: [Sketch; MEASURES.len()],
}

/// What the sketches have not counted yet. No two batches share a line of the cache.
#[derive(Default)]
#[repr(align(64))]
struct Batch {
    hits: Vec<Hit>,
    /// The keys of the hits, one after the other.
    keys: Vec<u8>,
}

/// One use of a key.
struct Hit {
    dataset: TableId,
    key_length: usize,
    usage: Usage,
}

/// Ends its sample when it is dropped, also if the user has gone away.
struct Running<'a> {
    sampler: &'a Sampler,
    /// Its key in [`Sampler::samples`].
    index: usize,
}

impl Running<'_> {
    fn end(self) -> [Sketch; MEASURES.len()] {
        self.sampler.flush_all();
        take(&mut self.sampler.samples.lock()[self.index].sketches)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.sampler.flush_all();
        let mut samples = self.sampler.samples.lock();
        samples.remove(self.index);
        self.sampler.is_on.store(!samples.is_empty(), Ordering::Relaxed);
    }
}

impl Sampler {
    /// Whether requests should be counted.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// `None` if too many samples are running.
    fn begin(&self, only: Option<Vec<TableId>>) -> Option<Running<'_>> {
        // What the batches hold by now belongs to the earlier samples alone.
        self.flush_all();
        let mut samples = self.samples.lock();
        self.is_on.store(true, Ordering::Relaxed);
        if samples.len() >= SAMPLES_MAX {
            return None;
        }
        let index = samples.insert(Sample { only, sketches: Default::default() });
        Some(Running { sampler: self, index })
    }

    fn count(&self, dataset: TableId, key: &[u8], usage: Usage) {
        if !dataset.is_bucket() && !dataset.is_dynamodb() && !dataset.is(ConsumerKind::Index) {
            return;
        }
        let mut batch = self.batches[OWN_BATCH.with(|own| *own)].lock();
        batch.hits.push(Hit { dataset, key_length: key.len(), usage });
        batch.keys.extend_from_slice(key);
        if batch.hits.len() >= BATCH_KEYS || batch.keys.len() >= BATCH_BYTES {
            self.flush(&mut batch);
        }
    }

    /// Moves a batch into the sketches of each sample.
    #[cold]
    fn flush(&self, batch: &mut Batch) {
        let mut samples = self.samples.lock();
        let mut keys = &batch.keys[..];
        for Hit { dataset, key_length, usage } in batch.hits.drain(..) {
            let key = keys.split_off(..key_length).expect("each hit has its key");
            // In the order of `MEASURES`.
            let amounts: [usize; MEASURES.len()] = match usage {
                Usage::Read => [1, 0, 0],
                Usage::Found(bytes) => [0, 0, bytes],
                Usage::Write(bytes) => [0, 1, bytes],
            };
            let hash = xxh3_64_with_seed(key, dataset.0);
            for (_, Sample { only, sketches }) in samples.iter_mut() {
                if only.as_ref().is_some_and(|only| !only.contains(&dataset)) {
                    continue;
                }
                for (sketch, amount) in sketches.iter_mut().zip(amounts).filter(|(_, amount)| *amount > 0) {
                    sketch.add(hash, dataset, key, amount as u64);
                }
            }
        }
        batch.keys.clear();
    }

    /// Flushes each batch, and frees its memory.
    fn flush_all(&self) {
        for batch in &self.batches {
            self.flush(&mut take(&mut batch.lock()));
        }
    }

    /// Counts for a bucket that is no table.
    pub fn count_in_bucket(&self, bucket: &BucketSettings, key: &[u8], usage: Usage) {
        self.count(dataset_of(bucket), key, usage);
    }

    /// Counts each item of a request to a table. For a read, returns the key for [`Sampler::count_response`].
    pub fn count_request(&self, request: &Request) -> Option<(TableId, Bytes)> {
        let usage =
            |mutation: Option<&Mutation>| mutation.map_or(Usage::Read, |mutation| Usage::Write(mutation.bytes()));
        for (key, mutation) in request.action.mutations() {
            self.count(request.table, &key.partition_key, usage(Some(mutation)));
        }
        if let Action::Transact(step) = &request.action
            && let Step::Lock { intents, .. } | Step::AtOnce { intents, .. } = &**step
        {
            for intent in intents {
                self.count(intent.table, &intent.key.partition_key, usage(intent.mutation.as_ref()));
            }
        }

        let key = match request.action.without_wrapper() {
            Action::Get(key) => &key.partition_key,
            Action::Query(query) => &query.partition_key,
            _ => return None,
        };
        if !matches!(request.action, Action::PastLocks(_)) {
            self.count(request.table, key, Usage::Read);
        }
        Some((request.table, key.clone()))
    }

    /// Counts the bytes that a read of a table has found.
    pub fn count_response(&self, (table, key): &(TableId, Bytes), response: &Response) {
        let bytes = match response {
            Response::Item(Some(item)) => item.value.len(),
            Response::Page { items, .. } => items.iter().map(|(_, item)| item.value.len()).sum(),
            _ => 0,
        };
        self.count(*table, key, Usage::Found(bytes));
    }
}

/// A bucket's number in the sketches. That of a table takes an MD5, which costs about as much as the counting.
fn dataset_of(bucket: &BucketSettings) -> TableId {
    const BUCKET: u64 = 1 << 63;
    let name = bucket.stored_name();
    if bucket.table { TableId::of_bucket(name) } else { TableId(BUCKET | xxh3_64(name.as_bytes()) >> 2) }
}

/// Counts for a while: the DynamoDB table with this name, or everything if the name is empty.
pub(super) async fn sample(node: &LocalNode, duration: Duration, table: &str) -> Result<NodeSample, Refused> {
    let only = if table.is_empty() {
        None
    } else {
        // The table and its indexes.
        let spaces = KeySpace::all(&node.tables.database).into_iter().filter(|space| *space.table == *table);
        Some(spaces.map(|space| space.id).collect())
    };
    let busy = format!("{SAMPLES_MAX} other samples are running: nothing was counted; try again in a minute");
    let running = node.sampler.begin(only).ok_or(Refused::new(ErrorCode::Overloaded, busy))?;
    tokio::time::sleep(duration).await;
    let sketches = running.end();

    // The sketches know datasets by their numbers, and keys as they are stored. The user gets names and readable keys.
    let buckets = node.buckets.all().into_iter().map(|bucket| (dataset_of(&bucket), bucket));
    let buckets: HashMap<_, _> = buckets.collect();
    let tables: HashMap<_, _> =
        KeySpace::all(&node.tables.database).into_iter().map(|space| (space.id, space)).collect();
    let partitions = node.cluster.view().ring().partitions();
    let describe = |id: TableId, stored: &[u8]| {
        let table = tables.get(&id);
        let dataset = table.map(|space| &*space.table).or(buckets.get(&id).map(|settings| &*settings.name));
        HotKey {
            dataset: dataset.unwrap_or("(deleted)").to_owned(),
            dynamodb: !id.is_bucket(),
            index: table.and_then(|space| space.index.clone()).unwrap_or_default(),
            key: table.map_or_else(|| stored.to_vec(), |space| space.readable(stored)).into(),
            partition: partition_of(partitions, stored).into(),
            ..HotKey::default()
        }
    };
    let rankings = sketches.into_iter().zip(MEASURES).map(|(sketch, measure)| sketch.ranking(measure, describe));
    Ok(NodeSample { rankings: rankings.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_has_exactly_the_requests_of_its_time_from_all_threads() {
        let sampler = Sampler::default();
        let bucket = BucketSettings::default_bucket();
        let read =
            |key: &str, times| (0..times).for_each(|_| sampler.count_in_bucket(&bucket, key.as_ref(), Usage::Read));
        let reads = |running: Running| {
            let [reads, ..] = running.end();
            let ranking = reads.ranking("reads", |_, key| HotKey { key: key.to_vec().into(), ..HotKey::default() });
            HashMap::<_, _>::from_iter(ranking.keys.into_iter().map(|key| (key.key, key.count as usize)))
        };
        let long = sampler.begin(None).unwrap();
        read("before", 1);
        let short = sampler.begin(None).unwrap();
        std::thread::scope(|scope| (0..=BATCHES).for_each(|_| drop(scope.spawn(|| read("both", BATCH_KEYS + 1)))));
        let both = (Bytes::from("both"), (BATCHES + 1) * (BATCH_KEYS + 1));
        assert_eq!(reads(short), [both.clone()].into());
        read("after", 2);
        assert_eq!(reads(long), [("before".into(), 1), both, ("after".into(), 2)].into());
    }

    #[test]
    fn the_samples_are_limited_and_counting_ends_with_the_last_one() {
        let sampler = Sampler::default();
        let mut running = Vec::from_iter(std::iter::from_fn(|| sampler.begin(None)));
        assert_eq!(running.len(), SAMPLES_MAX);
        running.truncate(1);
        assert!(sampler.is_on());
        running.clear();
        assert!(!sampler.is_on());
    }
}
