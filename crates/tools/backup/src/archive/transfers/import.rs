//! Streams the objects of an import into its table.
//!
//! No write replaces an item. So an attempt can repeat the records since the last report, and a late write of a killed
//! archiver does not undo a client's update.

use std::{
    collections::BTreeSet,
    io::{self, Read},
    mem,
    ops::ControlFlow,
};

use bytes::{Buf, Bytes};
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_import_export::{
    import::object::{read_csv, read_json},
    input::Text,
};
use dynamo_table_layer::archive::transfer::{Compression, Csv, Import};
use dynamo_wire::v1::{Dataset, DynamoDbTable, Record};
use flate2::read::MultiGzDecoder;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Job, Stop};
use crate::{
    Error,
    location::{
        Object,
        bucket::{Listing, S3Bucket, check_key},
    },
    tasks::{LARGE, compute},
};

const READ_BYTES: u64 = 8 << 20;
const BATCH_RECORDS: usize = 2000;
const BATCH_BYTES: usize = 2 << 20;
const ERRORS_LISTED: usize = 5;

/// Some consecutive records of an object: the good ones, and the errors for the others.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    errors: Vec<String>,
    bytes: usize,
}

pub(super) async fn run(job: Job, import: Import, table: DynamoDbTable) -> Result<(), Stop> {
    let bucket = job.open(None).await?;
    let format =
        ItemFormat::of_definition(&table.definition).map_err(|error| Stop::Transient(error.message().to_owned()))?;
    let dataset = Dataset::from(table.clone());
    ObjectPass::new(&job, &bucket).check().await?;

    let mut objects = ObjectPass::new(&job, &bucket);
    let done = job.state.lock().objects;
    // An earlier attempt has imported these objects.
    for _ in 0..done {
        objects.next().await?;
    }
    while let Some(object) = objects.next().await? {
        // Three steps run at once: the download, the decoding on a thread of its own, and the writes.
        let (chunk_sender, chunks) = mpsc::channel(1);
        let (batch_sender, batches) = mpsc::channel(1);
        let decoder = Decoder {
            name: object.name.clone(),
            import: import.clone(),
            definition: table.definition.clone(),
            format: format.clone(),
            done: job.state.lock().records,
        };
        let decode = async {
            compute(move || decoder.run(ChunkReader { chunks, current: Bytes::new() }, &batch_sender)).await;
            Ok(())
        };
        // A failed download ends all three before a batch can take it for the end of the object.
        tokio::try_join!(download(&bucket, &object, chunk_sender), decode, store_all(&job, &dataset, batches))?;
        let mut state = job.state.lock();
        state.objects += 1;
        state.records = 0;
    }
    objects.check().await?;
    // An object may have changed after its page was listed.
    ObjectPass::new(&job, &bucket).check().await
}

fn objects_changed() -> Stop {
    Stop::Final("S3ObjectsChanged", "the objects have changed during the import; start it again".to_owned())
}

/// One pass over the objects that are not empty. It keeps only a hash of those that it has seen.
struct ObjectPass<'a> {
    job: &'a Job,
    listing: Listing<'a>,
    hash: u64,
}

impl<'a> ObjectPass<'a> {
    fn new(job: &'a Job, bucket: &'a S3Bucket) -> Self {
        Self { job, listing: bucket.list(&job.order.prefix), hash: 0 }
    }

    async fn next(&mut self) -> Result<Option<Object>, Stop> {
        while let Some(object) = self.listing.next().await? {
            if object.bytes > 0 {
                check_key(&object.name)?;
                // The hash is stored with the order, and has the names below the prefix's folder.
                let folder_length = self.job.order.prefix.rfind('/').map_or(0, |slash| slash + 1);
                let name = &object.name[folder_length..];
                let entry = format!("{name} {} {}", object.bytes, object.modified);
                self.hash = xxh3_64_with_seed(entry.as_bytes(), self.hash);
                return Ok(Some(object));
            }
        }
        Ok(None)
    }

    /// Ends the pass. Fails unless it has seen the objects of the import's first one.
    async fn check(mut self) -> Result<(), Stop> {
        while self.next().await?.is_some() {}
        let first_hash = *self.job.state.lock().listing.get_or_insert(self.hash);
        if first_hash == self.hash { Ok(()) } else { Err(objects_changed()) }
    }
}

async fn download(bucket: &S3Bucket, object: &Object, to: mpsc::Sender<Bytes>) -> Result<(), Stop> {
    for start in (0..object.bytes).step_by(READ_BYTES as usize) {
        let length = READ_BYTES.min(object.bytes - start);
        let chunk = bucket.get_range(&object.name, start..start + length).await?;
        let chunk = chunk.filter(|chunk| chunk.len() as u64 == length).ok_or_else(objects_changed)?;
        if to.send(chunk).await.is_err() {
            // The decoder has stopped reading.
            break;
        }
    }
    Ok(())
}

/// Stores several batches at once, but counts them in their order. So the count says where to resume.
async fn store_all(job: &Job, dataset: &Dataset, mut batches: mpsc::Receiver<Batch>) -> Result<(), Stop> {
    let mut stored = stream::poll_fn(move |context| batches.poll_recv(context))
        .map(|batch| store(job, dataset, batch))
        .buffered(LARGE)
        .boxed();
    while let Some(Batch { records, errors, bytes }) = stored.next().await.transpose()? {
        let mut state = job.state.lock();
        state.records += (records.len() + errors.len()) as u64;
        state.items += records.len() as u64;
        state.bytes += bytes as u64;
        state.errors += errors.len() as u64;
        state.first_errors.extend(errors);
        state.first_errors.truncate(ERRORS_LISTED);
    }
    Ok(())
}

async fn store(job: &Job, dataset: &Dataset, batch: Batch) -> Result<Batch, Stop> {
    // Of several records with one key, the first one stays.
    let mut keys = BTreeSet::new();
    let mut records = batch.records.clone();
    records.retain(|record| keys.insert((record.key.clone(), record.sort_key.clone())));
    let results = job.cluster.store(dataset, records, true).await.map_err(Error::from)?;
    match results.into_iter().find_map(Result::err) {
        Some(error) => Err(Stop::Final("ItemRefused", format!("the cluster has refused an item: {error}"))),
        None => Ok(batch),
    }
}

/// The chunks of a download as one blocking reader.
struct ChunkReader {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.current.is_empty() {
            self.current = self.chunks.blocking_recv().unwrap_or_default();
        }
        (&mut self.current).reader().read(into)
    }
}

/// Turns one object into batches.
struct Decoder {
    name: String,
    import: Import,
    definition: String,
    format: ItemFormat,
    /// The records that an earlier attempt has counted.
    done: u64,
}

impl Decoder {
    fn run(&self, from: ChunkReader, to: &mpsc::Sender<Batch>) {
        let mut batch = Batch::default();
        let mut seen = 0;
        let ended = self.read(from, |line, text| {
            seen += 1;
            if seen > self.done {
                self.add(line, text, &mut batch);
            }
            if batch.records.len() + batch.errors.len() >= BATCH_RECORDS || batch.bytes >= BATCH_BYTES {
                let _ = to.blocking_send(mem::take(&mut batch));
            }
            if to.is_closed() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        // An earlier attempt that has counted more than can be read has reported this error already.
        if let Err(why) = ended
            && seen >= self.done
        {
            batch.errors.push(format!(
                "all of {:?} behind its first {seen} records is left out, because it can't be read in the given format \
                 and compression: {:.300}",
                self.name,
                why.to_string()
            ));
        }
        let _ = to.blocking_send(batch);
    }

    fn read(&self, from: ChunkReader, visit: impl FnMut(u64, Text) -> ControlFlow<()>) -> io::Result<()> {
        let from: Box<dyn Read> = match self.import.compression {
            None => Box::new(from),
            Some(Compression::Gzip) => Box::new(MultiGzDecoder::new(from)),
            Some(Compression::Zstd) => Box::new(zstd::Decoder::new(from)?),
        };
        match &self.import.csv {
            None => read_json(from, visit),
            Some(Csv { delimiter, header_list }) => {
                read_csv(from, &self.definition, *delimiter, header_list.as_deref(), visit)
            }
        }
    }

    fn add(&self, line: u64, text: Text, batch: &mut Batch) {
        batch.bytes += text.as_ref().map_or(0, Bytes::len);
        let check = |text: Bytes| {
            let (key, item) = self.format.from_json(&text)?;
            match self.format.misfit(&item) {
                Some(error) => Err(error),
                None => Ok((key, item)),
            }
        };
        match text.and_then(|text| check(text).map_err(|error| error.message().to_owned())) {
            Ok((key, item)) => batch.records.push(Record {
                key: key.partition_key,
                sort_key: key.sort_key,
                values: vec![item],
                ..Record::default()
            }),
            Err(why) => batch.errors.push(format!("{:?}, line {line}: {why:.300}", self.name)),
        }
    }
}
