//! The usual load: reads and writes of numbered keys, whose values have one size. It knows no store.

use bytes::Bytes;
use tokio::task::JoinSet;

use crate::{Completion, Popularity, Random, RequestError, Requests};

/// A request for the key with this number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Read the key.
    Read(u64),
    /// Write the key.
    Write(u64),
}

/// Which keys are requested, and how many requests are reads.
#[derive(Debug, Clone)]
pub struct Mix {
    /// How often each key is requested.
    pub popularity: Popularity,
    /// The share of reads, 0 to 100.
    pub read_percent: u32,
}

impl Mix {
    /// Chooses the next request.
    pub fn next(&self, random: &mut Random) -> Operation {
        let key = self.popularity.next(random);
        if random.below(100) < u64::from(self.read_percent) { Operation::Read(key) } else { Operation::Write(key) }
    }
}

/// Values of one size. Each is a slice of one pool, so making it takes no time.
#[derive(Debug, Clone)]
pub struct Values {
    pool: Bytes,
    value_bytes: usize,
}

impl Values {
    /// Values that can't be compressed. The pool has room for this many different ones.
    pub fn random(value_bytes: usize, different: usize) -> Self {
        let pool_bytes = value_bytes + different;
        let mut random = Random::new(42);
        let mut pool = Vec::with_capacity(pool_bytes + size_of::<u64>());
        while pool.len() < pool_bytes {
            pool.extend_from_slice(&random.bits().to_le_bytes());
        }
        Self::cut_from(value_bytes, pool.into())
    }

    /// Values that are parts of this text. It has to be longer than a value.
    pub fn cut_from(value_bytes: usize, text: Bytes) -> Self {
        assert!(text.len() > value_bytes, "the text has no {value_bytes} bytes");
        Self { pool: text, value_bytes }
    }

    /// Chooses the next value.
    pub fn next(&self, random: &mut Random) -> Bytes {
        let start = random.index(self.pool.len() - self.value_bytes);
        self.pool.slice(start..start + self.value_bytes)
    }
}

/// Where a [`Workload`] goes. All clients share one store.
pub trait Store: Send + Sync + 'static {
    /// Reads the key with this number.
    fn read(&self, key: u64) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// Replaces the value of the key with this number.
    fn write(&self, client: usize, key: u64, value: Bytes) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// See [`Requests::after_request`].
    fn after_request(&self, _client: usize) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// The reads and writes of all clients.
pub struct Workload<S> {
    /// Where they go.
    pub store: S,
    /// Which requests the clients send.
    pub mix: Mix,
    /// What they write.
    pub values: Values,
    /// The number of clients.
    pub clients: usize,
}

impl<S: Store> Requests for Workload<S> {
    fn clients(&self) -> usize {
        self.clients
    }

    async fn send(&self, client: usize, random: &mut Random) -> Result<Completion, RequestError> {
        match self.mix.next(random) {
            Operation::Read(key) => {
                self.store.read(key).await?;
                Ok(Completion::Read)
            }
            Operation::Write(key) => {
                self.store.write(client, key, self.values.next(random)).await?;
                Ok(Completion::Written)
            }
        }
    }

    async fn after_request(&self, client: usize) {
        self.store.after_request(client).await;
    }
}

/// The name of the key with this number: decimal digits, with leading zeros.
pub fn key_name(key: u64, digits: usize) -> String {
    format!("{key:0digits$}")
}

/// Calls `request` once for each key, with the numbers of a client and of the key. This fills a store before a run.
///
/// # Errors
/// That of the first request that has failed. The other clients are stopped.
pub async fn for_each_key<F, E>(
    keys: u64,
    clients: usize,
    request: impl Fn(usize, u64) -> F + Clone + Send + 'static,
) -> Result<(), E>
where
    F: Future<Output = Result<(), E>> + Send,
    E: Send + 'static,
{
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        let request = request.clone();
        tasks.spawn(async move {
            for key in (client as u64..keys).step_by(clients) {
                request(client, key).await?;
            }
            Ok::<(), E>(())
        });
    }
    while let Some(ended) = tasks.join_next().await {
        ended.expect("requests do not panic")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn reads_have_their_share() {
        let mut random = Random::new(7);
        for (read_percent, expected) in [(0, 0..=0), (95, 9_400..=9_600), (100, 10_000..=10_000)] {
            let mix = Mix { popularity: Popularity::uniform(100), read_percent };
            let reads = (0..10_000).filter(|_| matches!(mix.next(&mut random), Operation::Read(_))).count();
            assert!(expected.contains(&reads), "{reads} reads at {read_percent} %");
        }
    }

    #[test]
    fn values_and_keys_have_their_size() {
        let mut random = Random::new(1);
        for size in [0, 5, 4096] {
            assert_eq!(Values::random(size, 100).next(&mut random).len(), size);
        }
        assert_eq!(key_name(42, 16), "0000000000000042");
    }

    #[tokio::test]
    async fn each_key_is_requested_once_and_an_error_is_returned() {
        let requested = Arc::new(Mutex::new(Vec::new()));
        let record = {
            let requested = requested.clone();
            move |_, key| {
                requested.lock().push(key);
                async { Ok::<(), ()>(()) }
            }
        };
        for_each_key(10, 3, record).await.unwrap();
        requested.lock().sort_unstable();
        assert_eq!(*requested.lock(), Vec::from_iter(0..10));

        let refuse_seven = |_, key| async move { if key == 7 { Err(key) } else { Ok(()) } };
        assert_eq!(for_each_key(10, 3, refuse_seven).await, Err(7));
    }
}
