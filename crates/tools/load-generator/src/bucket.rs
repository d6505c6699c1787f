//! Sends a [workload](crate::workload) to a bucket, through the client library.
//!
//! A write passes the newest context that was seen of its key, as the paper's clients do (§4.1). So it replaces the
//! present value. Two concurrent writes make siblings, which a write after the next read replaces.

use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use bytes::Bytes;
use dynamo_client::{Client, Error, Put};
use parking_lot::Mutex;

use crate::{
    RequestError,
    workload::{Store, key_name},
};

/// A key with more siblings is read after its write, and that read is not measured. Otherwise a run without reads would
/// collect siblings until the cluster refuses the writes.
const SIBLINGS_MAX: u32 = 8;
const PRELOAD_RETRIES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(200)).with_max_times(4);

/// Which keys of which bucket get the load.
#[derive(Debug, Clone)]
pub struct BucketSettings {
    /// The bucket's name. The load overwrites its keys.
    pub name: String,
    /// The number of keys.
    pub keys: u64,
    /// The length of a key.
    pub key_bytes: usize,
    /// The R of reads. `None`: the bucket's.
    pub r: Option<u32>,
    /// The W of writes. `None`: the bucket's.
    pub w: Option<u32>,
}

/// A bucket, and what the load knows of its keys.
pub struct BucketStore {
    client: Client,
    settings: BucketSettings,
    /// The newest context of each key.
    contexts: Vec<Mutex<Bytes>>,
    /// For each client of the load: the key of its last write, if that key has too many siblings.
    crowded_keys: Vec<Mutex<Option<u64>>>,
}

impl BucketStore {
    /// A store for a load with this many clients.
    pub fn new(client: Client, settings: BucketSettings, clients: usize) -> Self {
        Self {
            client,
            contexts: (0..settings.keys).map(|_| Mutex::default()).collect(),
            crowded_keys: (0..clients).map(|_| Mutex::default()).collect(),
            settings,
        }
    }

    /// Writes a key before the run. Unlike a measured write, it is repeated while nodes come and go.
    ///
    /// # Errors
    /// That of the last attempt.
    pub async fn preload(&self, key: u64, value: Bytes) -> Result<(), Error> {
        (|| self.put(key, value.clone())).retry(PRELOAD_RETRIES).when(Error::is_transient).await?;
        Ok(())
    }

    /// Returns the number of siblings.
    async fn put(&self, key: u64, value: Bytes) -> Result<u32, Error> {
        let context = self.contexts[key as usize].lock().clone();
        let put = Put { context, w: self.settings.w, ..Put::new(&self.settings.name, self.name_of(key), value) };
        let written = self.client.put(put).await?;
        self.remember(key, written.context);
        Ok(written.siblings)
    }

    fn name_of(&self, key: u64) -> Bytes {
        key_name(key, self.settings.key_bytes).into()
    }

    fn remember(&self, key: u64, context: Bytes) {
        // In a table the context would be a condition, and writers of one key would refuse each other.
        if !dynamo_wire::is_table_context(&context) {
            *self.contexts[key as usize].lock() = context;
        }
    }
}

impl Store for BucketStore {
    async fn read(&self, key: u64) -> Result<(), RequestError> {
        let found = self.client.get(&self.settings.name, self.name_of(key), self.settings.r).await?;
        self.remember(key, found.context);
        Ok(())
    }

    async fn write(&self, client: usize, key: u64, value: Bytes) -> Result<(), RequestError> {
        if self.put(key, value).await? > SIBLINGS_MAX {
            *self.crowded_keys[client].lock() = Some(key);
        }
        Ok(())
    }

    async fn after_request(&self, client: usize) {
        let crowded_key = self.crowded_keys[client].lock().take();
        if let Some(key) = crowded_key {
            // If this read fails, the key's next write finds too many siblings again.
            let _ = self.read(key).await;
        }
    }
}
