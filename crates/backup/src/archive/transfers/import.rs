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
use dynamo_database::archive::transfer::{Compression, Csv, Import};
use dynamo_dynamodb::portable::ItemFormat;
use dynamo_exchange::{
    import::object::{read_csv, read_json},
    input::Text,
};
use dynamo_wire::v1::{Dataset, DynamoDbTable, Record};
use flate2::read::MultiGzDecoder;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Job, Stop};
use crate::{
    Error,
    location::{Location, Object},
    tasks::{LARGE, compute},
};

const READ_BYTES: u64 = 8 << 20;
const BATCH_RECORDS: usize = 2000;
const BATCH_BYTES: usize = 2 << 20;
const ERRORS_LISTED: usize = 5;

#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    errors: Vec<String>,
    bytes: usize,
}

pub(super) async fn run(job: Job, import: Import, table: DynamoDbTable) -> Result<(), Stop> {
    let (folder, begin) = job.open(None).await?;
    let format =
        ItemFormat::of_definition(&table.definition).map_err(|error| Stop::Passing(error.message().to_owned()))?;
    let dataset = Dataset::from(table.clone());
    let done = job.state.lock().objects;
    for object in list(&job, &folder, begin).await?.into_iter().skip(done) {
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
            compute(move || decoder.run(Chunks { chunks, current: Bytes::new() }, &batch_sender)).await;
            Ok(())
        };
        // A failed download ends all three before a batch can take it for the end of the object.
        tokio::try_join!(download(&folder, &object, chunk_sender), decode, store_all(&job, &dataset, batches))?;
        let mut state = job.state.lock();
        state.objects += 1;
        state.records = 0;
    }
    list(&job, &folder, begin).await.map(drop)
}

fn changed() -> Stop {
    Stop::Final("S3ObjectsChanged", "the objects have changed during the import; start it again".to_owned())
}

/// Fails unless the objects are those of the first listing.
async fn list(job: &Job, folder: &Location, begin: &str) -> Result<Vec<Object>, Stop> {
    let mut objects = folder.list("").await?;
    objects.retain(|object| object.name.starts_with(begin) && object.bytes > 0);
    let add = |hash, Object { name, bytes, modified }: &Object| {
        xxh3_64_with_seed(format!("{name} {bytes} {modified}").as_bytes(), hash)
    };
    let hash = objects.iter().fold(0, add);
    if *job.state.lock().listing.get_or_insert(hash) == hash { Ok(objects) } else { Err(changed()) }
}

async fn download(folder: &Location, object: &Object, to: mpsc::Sender<Bytes>) -> Result<(), Stop> {
    for start in (0..object.bytes).step_by(READ_BYTES as usize) {
        let length = READ_BYTES.min(object.bytes - start);
        let chunk = folder.get_range(&object.name, start..start + length).await?;
        if to.send(chunk.filter(|chunk| chunk.len() as u64 == length).ok_or_else(changed)?).await.is_err() {
            break;
        }
    }
    Ok(())
}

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
    let mut keys = BTreeSet::new();
    let mut records = batch.records.clone();
    records.retain(|record| keys.insert((record.key.clone(), record.sort_key.clone())));
    let results = job.cluster.store(dataset, records, true).await.map_err(Error::from)?;
    match results.into_iter().find_map(Result::err) {
        Some(error) => Err(Stop::Final("ItemRefused", format!("the cluster has refused an item: {error}"))),
        None => Ok(batch),
    }
}

struct Chunks {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for Chunks {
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
    fn run(&self, from: Chunks, to: &mpsc::Sender<Batch>) {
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
        if let Some(why) = ended.err().filter(|_| seen >= self.done) {
            batch.errors.push(format!(
                "{:?} can't be read behind {seen} records, in the given format and compression: {:.300}",
                self.name,
                why.to_string()
            ));
        }
        let _ = to.blocking_send(batch);
    }

    fn read(&self, from: Chunks, each: impl FnMut(u64, Text) -> ControlFlow<()>) -> io::Result<()> {
        let from: Box<dyn Read> = match self.import.compression {
            None => Box::new(from),
            Some(Compression::Gzip) => Box::new(MultiGzDecoder::new(from)),
            Some(Compression::Zstd) => Box::new(zstd::Decoder::new(from)?),
        };
        match &self.import.csv {
            None => read_json(from, each),
            Some(Csv { delimiter, header_list }) => {
                read_csv(from, &self.definition, *delimiter, header_list.as_deref(), each)
            }
        }
    }

    fn add(&self, line: u64, text: Text, batch: &mut Batch) {
        batch.bytes += text.as_ref().map_or(0, Bytes::len);
        let check = |text: Bytes| {
            let (key, item) = self.format.from_json(&text)?;
            self.format.misfit(&item).map_or(Ok((key, item)), Err)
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
