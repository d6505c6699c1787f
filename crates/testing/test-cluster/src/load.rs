//! A load that runs while a test changes the cluster, and is judged at its end. 40 clients read and replace hot and
//! cold keys, in a strict and in a sloppy bucket.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Error, Put};
use dynamo_history::WriteId;
use dynamo_load_generator::workload::for_each_key;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{runtime::Runtime, task::JoinHandle};

use crate::{
    cluster::TIMEOUT,
    nodes::Nodes,
    recorder::{BUCKETS, COLD_KEYS, HOT_KEYS, Recorder, bucket_of},
};

const CLIENTS: u8 = 40;
/// How many keys are read at once at the end.
const FINAL_READERS: usize = 16;
/// The longest pause between two operations of a client. The nodes share a few cores with other processes.
const PAUSE_MS: u64 = 60;

/// The requests of all clients, also of earlier ones.
pub type SharedRecorder = Arc<Mutex<Recorder>>;

/// Running clients.
pub struct Load {
    runtime: Runtime,
    recorder: SharedRecorder,
    stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    /// Creates the buckets, and starts the clients.
    pub fn begin(nodes: &Nodes) -> Self {
        for (name, bucket) in BUCKETS {
            let flags: &[&str] = if bucket.strict { &["--strict"] } else { &[] };
            nodes.ok(&[&["bucket", "create", name], flags].concat());
        }
        Self::go_on_with(nodes, Arc::default())
    }

    /// Starts clients that continue the history of earlier ones.
    pub fn go_on_with(nodes: &Nodes, recorder: SharedRecorder) -> Self {
        let runtime = new_runtime();
        let stop = Arc::<AtomicBool>::default();
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            let config = nodes.client_config();
            let recorder = recorder.clone();
            let stop = stop.clone();
            clients.push(runtime.spawn(async move {
                let client = Client::connect(config).await.expect("the nodes are up");
                RecordedClient { client, number, recorder }.run(&stop).await;
            }));
        }
        let load = Self { runtime, recorder, stop, clients };
        load.go_on(100);
        load
    }

    /// Waits for this many more acknowledged writes. The cluster must accept them, whatever goes on.
    pub fn go_on(&self, writes: usize) {
        let before = self.writes();
        let deadline = Instant::now() + TIMEOUT;
        while self.writes() < before + writes {
            assert!(Instant::now() < deadline, "no {writes} writes in time: {}", self.writes());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The number of acknowledged writes so far.
    pub fn writes(&self) -> usize {
        self.recorder.lock().unwrap().acknowledged
    }

    /// The number of failed reads and writes so far, by reason.
    pub fn failed(&self) -> BTreeMap<String, usize> {
        self.recorder.lock().unwrap().failed.clone()
    }

    /// Stops the clients.
    pub fn stop(self) -> SharedRecorder {
        self.stop.store(true, Ordering::Relaxed);
        for client in self.clients {
            self.runtime.block_on(client).expect("a client does not panic");
        }
        self.recorder
    }

    /// Stops the clients. Once the ring is settled and all replicas are complete, reads everything that was written.
    /// There must be no violation.
    pub fn end(self, nodes: &Nodes) {
        let recorder = self.stop();
        nodes.until_settled();
        nodes.until_hints_drained();
        new_runtime().block_on(async {
            let client = Client::connect(nodes.client_config()).await.expect("the nodes are up");
            let reader = RecordedClient { client, number: CLIENTS, recorder: recorder.clone() };
            reader.read_written_keys().await.expect("all nodes are up");
        });

        let recorder = recorder.lock().unwrap();
        println!("{} acknowledged writes, {} reads", recorder.acknowledged, recorder.reads());
        println!("failed: {:?}", recorder.failed);
        let violations = recorder.violations(nodes.names().len());
        assert!(violations.is_empty(), "{violations:#?}");
    }
}

fn new_runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

/// A client whose requests go into the history.
#[derive(Clone)]
struct RecordedClient {
    client: Client,
    number: u8,
    recorder: SharedRecorder,
}

impl RecordedClient {
    async fn run(&self, stop: &AtomicBool) {
        let mut random = StdRng::seed_from_u64(self.number.into());
        while !stop.load(Ordering::Relaxed) {
            let key = if random.random() {
                self.recorder.lock().unwrap().hot_key(random.random_range(0..HOT_KEYS))
            } else {
                random.random_range(0..COLD_KEYS)
            };
            let only_reads = random.random_ratio(1, 3);
            let error = if only_reads { self.read(key).await.err() } else { self.replace(key).await.err() };
            if let Some(error) = error {
                let reason = format!("{} {:?}", bucket_of(key), error.code);
                *self.recorder.lock().unwrap().failed.entry(reason).or_default() += 1;
            }
            tokio::time::sleep(Duration::from_millis(random.random_range(1..PAUSE_MS))).await;
        }
    }

    /// Returns the writes that it has found, and the context that replaces them.
    async fn read(&self, key: u16) -> Result<(Vec<WriteId>, Bytes), Error> {
        let began_us = self.recorder.lock().unwrap().now_us();
        let found = self.client.get(bucket_of(key), key.to_string(), None).await?;
        let writes = self.recorder.lock().unwrap().read(self.number, key, began_us, &found.values);
        Ok((writes, found.context))
    }

    /// Reads a key, and replaces what it has found.
    async fn replace(&self, key: u16) -> Result<(), Error> {
        let (seen, context) = self.read(key).await?;
        let (id, value) = self.recorder.lock().unwrap().begin_write(self.number, key, seen);
        let written = self.client.put(Put { context, ..Put::new(bucket_of(key), key.to_string(), value) }).await;
        self.recorder.lock().unwrap().end_write(id, written.as_ref().err());
        written?;
        Ok(())
    }

    async fn read_written_keys(self) -> Result<(), Error> {
        let keys: Arc<[u16]> = self.recorder.lock().unwrap().written_keys().into();
        for_each_key(keys.len() as u64, FINAL_READERS, move |_, index| {
            let reader = self.clone();
            let key = keys[index as usize];
            async move {
                reader.read(key).await?;
                Ok(())
            }
        })
        .await
    }
}
