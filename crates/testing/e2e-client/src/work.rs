//! The load of a test client: several writers share keys. They read, write with and without a context, merge siblings,
//! and delete. Failed requests are not repeated here, because the tests look at how the client library handles
//! faults.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use bytes::Bytes;
use clap::Args;
use dynamo_client::{Client, Config, Delete, Error, Put};
use dynamo_history::{Bucket, WriteId, value_of};
use dynamo_process::signals;
use dynamo_wire::v1;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    sync::watch,
    time::{Instant, interval, sleep, sleep_until},
};

use crate::{
    line::{Failed, Line, now_us},
    record::{Recorder, Recording, VALUE_BYTES, Values, classify_values, key_name, stop_file},
};

/// The buckets. Keys are distributed over them in turn.
fn buckets() -> Vec<(String, Bucket)> {
    vec![("e2e-sloppy".into(), Bucket::DEFAULT), ("e2e-strict".into(), Bucket::STRICT)]
}

/// How much is written.
#[derive(Debug, Clone, Args)]
pub struct Load {
    /// Writers
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u8).range(1..))]
    writers: u8,
    /// Operations a second of all writers, while they are answered fast
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Keys in use at once
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..))]
    keys: u16,
    /// Writes of a key, before another one is used in its place
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..))]
    writes: u16,
    /// A request's time, milliseconds
    #[arg(long, default_value_t = 10_000)]
    timeout_ms: u64,
}

/// Writes and reads until the test client is told to stop.
pub async fn run(mut config: Config, load: &Load, path: &Path) -> anyhow::Result<()> {
    config.timeout = Duration::from_millis(load.timeout_ms);
    let is_restart = path.metadata().is_ok_and(|file| file.len() > 0);
    let run = if is_restart { Recording::load(path)?.run } else { format!("{:08x}", rand::random::<u32>()) };
    let recorder = Arc::new(Recorder::open(path, load.keys, load.writes)?);
    let mut stop = watch_for_stop(stop_file(path))?;
    recorder.append(&Line::Begins { at: now_us(), run: run.clone(), buckets: buckets() })?;

    if let Some(client) = wait_for_cluster(&config, &mut stop).await {
        let counters = Arc::new(Counters::default());
        let logger = tokio::spawn(log_progress(counters.clone()));
        let mean_interval = Duration::from_secs(1) * u32::from(load.writers) / load.rate;
        let mut writers = Vec::new();
        for number in 0..load.writers {
            let writer = Writer {
                number,
                client: client.clone(),
                recorder: recorder.clone(),
                run: run.clone(),
                counters: counters.clone(),
                contexts: HashMap::new(),
            };
            writers.push(tokio::spawn(writer.work(mean_interval, stop.clone())));
        }
        for writer in writers {
            writer.await.context("a writer failed")??;
        }
        logger.abort();
    }

    recorder.append(&Line::Ends { at: now_us() })?;
    dynamo_output::errln!("stopped");
    // After a stop by file the process keeps running, because its machine may be needed to read the history.
    while *stop.borrow() == Stop::AndWait {
        stop.changed().await?;
    }
    Ok(())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    No,
    /// The stop file exists: stop the load, and wait for a signal.
    AndWait,
    /// A signal has come.
    AndExit,
}

/// Watches for signals, and for the stop file.
fn watch_for_stop(file: PathBuf) -> anyhow::Result<watch::Receiver<Stop>> {
    let mut signals = signals::Stop::listen()?;
    let (sender, receiver) = watch::channel(Stop::No);
    tokio::spawn(async move {
        let mut poll = interval(Duration::from_millis(100));
        loop {
            tokio::select! {
                _ = signals.received() => break,
                _ = poll.tick() => {}
            }
            if *sender.borrow() == Stop::No && file.exists() {
                sender.send_replace(Stop::AndWait);
            }
        }
        sender.send_replace(Stop::AndExit);
    });
    Ok(receiver)
}

/// Connects, and creates the buckets. Waits as long as there is no cluster.
async fn wait_for_cluster(config: &Config, stop: &mut watch::Receiver<Stop>) -> Option<Client> {
    let mut last_logged = None;
    loop {
        let error = match connect_and_create_buckets(config).await {
            Ok(client) => return Some(client),
            Err(error) => error.message,
        };
        if last_logged.as_ref() != Some(&error) {
            dynamo_output::errln!("waiting for the cluster: {error}");
            last_logged = Some(error);
        }
        tokio::select! {
            _ = stop.wait_for(|stop| *stop != Stop::No) => return None,
            () = sleep(Duration::from_millis(500)) => {}
        }
    }
}

async fn connect_and_create_buckets(config: &Config) -> Result<Client, Error> {
    let client = Client::connect(config.clone()).await?;
    // The caller may have no right to create buckets. Existing ones need no such right.
    let existing = client.list_buckets().await?;
    for (name, Bucket { strict, .. }) in buckets() {
        if existing.iter().any(|bucket| bucket.name == name && bucket.strict == strict) {
            continue;
        }
        let mode = v1::BucketMode::Siblings.into();
        client.create_bucket(v1::Bucket { name, mode, r: 0, w: 0, strict }).await?;
    }
    Ok(client)
}

#[derive(Default)]
struct Counters {
    writes: AtomicU64,
    reads: AtomicU64,
    failed: AtomicU64,
}

/// Logs progress every two seconds.
async fn log_progress(counters: Arc<Counters>) {
    let mut every = interval(Duration::from_secs(2));
    loop {
        every.tick().await;
        let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
        dynamo_output::errln!(
            "{} writes, {} reads, {} failed",
            load(&counters.writes),
            load(&counters.reads),
            load(&counters.failed)
        );
    }
}

/// What a writer has of a key: a context, and the writes that it had really seen when it got that.
#[derive(Clone, Default)]
struct KeyContext {
    context: Bytes,
    seen: Vec<WriteId>,
}

struct Writer {
    number: u8,
    client: Client,
    recorder: Arc<Recorder>,
    run: String,
    counters: Arc<Counters>,
    contexts: HashMap<u16, KeyContext>,
}

impl Writer {
    async fn work(mut self, mean_interval: Duration, mut stop: watch::Receiver<Stop>) -> anyhow::Result<()> {
        let mut random = StdRng::seed_from_u64(rand::random());
        loop {
            let next = Instant::now() + mean_interval.mul_f64(random.random_range(0.5..1.5));
            let key = self.recorder.key(random.random_range(0..usize::from(u16::MAX)));
            self.operate(key, random.random_range(0..100)).await?;
            tokio::select! {
                _ = stop.wait_for(|stop| *stop != Stop::No) => return Ok(()),
                () = sleep_until(next) => {}
            }
        }
    }

    /// Makes one operation. `percentile` is a random number below 100, which chooses its kind.
    async fn operate(&mut self, key: u16, percentile: u32) -> anyhow::Result<()> {
        match percentile {
            0..25 => {
                self.read(key).await?;
            }
            // A write with the context of this writer's last request, which may be outdated.
            25..50 => {
                let context = self.contexts.get(&key).cloned().unwrap_or_default();
                self.write(key, context, false).await?;
            }
            // A write without a context, which becomes a sibling.
            50..60 => self.write(key, KeyContext::default(), false).await?,
            // A read, and then a write or a delete that replaces all siblings.
            _ => {
                let Some(values) = self.read(key).await? else { return Ok(()) };
                let delete = percentile >= 95;
                if values > 0 || !delete {
                    self.write(key, self.contexts[&key].clone(), delete).await?;
                }
            }
        }
        Ok(())
    }

    fn bucket(&self, key: u16) -> String {
        let buckets = buckets();
        buckets[usize::from(key) % buckets.len()].0.clone()
    }

    /// Reads a key, and keeps the context. Returns the number of its values, if the read succeeded.
    async fn read(&mut self, key: u16) -> anyhow::Result<Option<usize>> {
        let client = self.number;
        let began = now_us();
        let outcome = self.client.get(&self.bucket(key), key_name(&self.run, key), None).await;
        let at = now_us();
        match outcome {
            Ok(read) => {
                let Values { found, strange } = classify_values(&read.values);
                self.counters.reads.fetch_add(1, Ordering::Relaxed);
                self.contexts.insert(key, KeyContext { context: read.context, seen: found.clone() });
                self.recorder.append(&Line::Read { at, began, client, key, found, strange })?;
                Ok(Some(read.values.len()))
            }
            Err(error) => {
                self.counters.failed.fetch_add(1, Ordering::Relaxed);
                self.recorder.append(&Line::Unread { at, began, client, key, failed: Failed::from(&error) })?;
                Ok(None)
            }
        }
    }

    async fn write(&mut self, key: u16, key_context: KeyContext, delete: bool) -> anyhow::Result<()> {
        let bucket = self.bucket(key);
        let name = key_name(&self.run, key);
        let KeyContext { context, seen } = key_context;
        let id = self.recorder.begin_write(self.number, key, delete, &seen)?;
        let outcome = if delete {
            self.client.delete(Delete { bucket, key: name, context, w: None }).await
        } else {
            let value = value_of(id, VALUE_BYTES);
            self.client.put(Put { bucket, key: name, value, context, w: None }).await
        };

        let at = now_us();
        match outcome {
            Ok(written) => {
                self.counters.writes.fetch_add(1, Ordering::Relaxed);
                self.contexts.insert(key, KeyContext { context: written.context, seen: vec![id] });
                self.recorder.append(&Line::Written { id, at, failed: None })?;
            }
            Err(error) => {
                self.counters.failed.fetch_add(1, Ordering::Relaxed);
                dynamo_output::errln!("client-{}: write {id} failed: {error}", self.number);
                self.recorder.append(&Line::Written { id, at, failed: Some(Failed::from(&error)) })?;
            }
        }
        Ok(())
    }
}
