//! Clients that raise shared counters, by adds and by conditional writes, and check each response.
//!
//! No two writes may reach the same value, no response may be older than one that came before its request, and no
//! counter may exceed the number of writes that can have happened.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dynamo_client::{Client, Config, Error, Routing, Version};
use tokio::{runtime::Runtime, task::JoinHandle};

use crate::nodes::Nodes;
use crate::tables::TABLE;

const KEYS: usize = 16;
/// Leaves the processor to other tests.
const PAUSE: Duration = Duration::from_millis(60);

#[derive(Default)]
struct Observed {
    /// The highest value in any response.
    highest: i64,
    /// The writes that were begun, and are not known to have changed nothing.
    possible: i64,
    acknowledged: BTreeSet<i64>,
    errors: Vec<Error>,
    /// Its clients begin no request.
    is_paused: bool,
}

struct Counter {
    key: String,
    observed: Mutex<Observed>,
}

impl Counter {
    fn with<T>(&self, act: impl FnOnce(&mut Observed) -> T) -> T {
        act(&mut self.observed.lock().unwrap())
    }

    /// Checks a value in a response. `at_least` follows from the responses that came before its request.
    fn check(&self, value: i64, at_least: i64) {
        self.with(|observed| {
            let allowed = at_least..=observed.possible;
            assert!(allowed.contains(&value), "{} is {value}, which is not in {allowed:?}", self.key);
            observed.highest = observed.highest.max(value);
        });
    }

    async fn read(&self, client: &Client) -> Result<(i64, Option<Version>), Error> {
        let before = self.with(|observed| observed.highest);
        let found = client.get(TABLE, self.key.clone(), None).await?;
        let value = found.values.first().map_or(0, |value| std::str::from_utf8(value).unwrap().parse().unwrap());
        self.check(value, before);
        Ok((value, found.version()))
    }

    /// `write` returns the new value, or `None` if its condition did not hold.
    async fn increment(&self, write: impl Future<Output = Result<Option<i64>, Error>>) -> Result<(), Error> {
        let before = self.with(|observed| observed.highest);
        self.with(|observed| observed.possible += 1);
        let result = write.await;
        match &result {
            Ok(Some(value)) => {
                self.check(*value, before + 1);
                assert!(
                    self.with(|observed| observed.acknowledged.insert(*value)),
                    "{} became {value} twice",
                    self.key
                );
            }
            Err(error) if error.may_have_happened() => {}
            Ok(None) | Err(_) => self.with(|observed| observed.possible -= 1),
        }
        result?;
        Ok(())
    }

    async fn add(&self, client: &Client) -> Result<(), Error> {
        self.increment(async { Ok(Some(client.add(TABLE, self.key.clone(), 1).await?.value)) }).await
    }

    async fn compare_and_set(&self, client: &Client) -> Result<(), Error> {
        let (value, version) = self.read(client).await?;
        let key = self.key.clone();
        let next = (value + 1).to_string();
        let write = async {
            let result = match version {
                Some(version) => client.put_if_version(TABLE, key, next, version).await?,
                None => client.put_if_absent(TABLE, key, next).await?,
            };
            Ok(result.applied.then_some(value + 1))
        };
        self.increment(write).await
    }

    async fn work(self: Arc<Self>, client: Client, stop: Arc<AtomicBool>) {
        while !stop.load(Ordering::Relaxed) {
            if !self.with(|observed| observed.is_paused) {
                let result = if rand::random() { self.add(&client).await } else { self.compare_and_set(&client).await };
                if let Err(error) = result {
                    self.with(|observed| observed.errors.push(error));
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Two clients for each counter. One sends to the key's replicas, and the other through any node.
pub struct Counters {
    runtime: Runtime,
    counters: Vec<Arc<Counter>>,
    workers: Vec<JoinHandle<()>>,
    stop: Arc<AtomicBool>,
}

impl Counters {
    pub fn start(nodes: &Nodes, timeout: Duration) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let counter = |number| Arc::new(Counter { key: format!("counter-{number}"), observed: Mutex::default() });
        let counters: Vec<_> = (0..KEYS).map(counter).collect();
        let mut workers = Vec::new();
        let stop = Arc::new(AtomicBool::new(false));
        for routing in [Routing::Coordinator, Routing::Server] {
            let config = Config { routing, timeout, ..nodes.client_config() };
            let client = runtime.block_on(Client::connect(config)).unwrap();
            for counter in &counters {
                workers.push(runtime.spawn(counter.clone().work(client.clone(), stop.clone())));
            }
        }
        let started = Self { runtime, counters, workers, stop };
        started.go_on(nodes, "at the start");
        started
    }

    /// Waits until each counter has taken more writes than were under way.
    pub fn go_on(&self, nodes: &Nodes, when: &str) {
        let writes = || self.counters.iter().map(|counter| counter.with(|observed| observed.acknowledged.len()));
        let before: Vec<usize> = writes().collect();
        nodes.until(&format!("writes go on {when}"), || {
            assert!(!self.workers.iter().any(JoinHandle::is_finished), "a client got a wrong answer {when}");
            // Each counter has two clients, so up to two writes were under way.
            writes().zip(&before).all(|(now, before)| now > before + 2)
        });
    }

    /// Lets the clients rest during `work`.
    pub fn pause_for(&self, work: impl FnOnce()) {
        self.set_paused(true);
        work();
        self.set_paused(false);
    }

    fn set_paused(&self, is_paused: bool) {
        for counter in &self.counters {
            counter.with(|observed| observed.is_paused = is_paused);
        }
    }

    /// Stops the clients, and returns the errors that they got.
    pub fn end(self) -> Vec<Error> {
        self.stop.store(true, Ordering::Relaxed);
        for worker in self.workers {
            self.runtime.block_on(worker).unwrap();
        }
        self.counters.iter().flat_map(|counter| counter.with(|observed| observed.errors.clone())).collect()
    }
}
