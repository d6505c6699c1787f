//! The load, which is the same for every store. It knows no store: each implements [`Driver`].
//!
//! - [`draw`]: the keys, and what is written
//! - [`repeated`]: any other request as a load
//! - [`measure`]: runs a load, and samples what the servers use

pub mod draw;
pub mod measure;
pub mod repeated;

use std::{ops::Range, sync::Arc};

use anyhow::{Context, Result};
use bytes::Bytes;
use dynamo_history::ledger::Ledger;
use dynamo_load_generator::{
    Completion, Popularity, Random, RequestError, Requests,
    workload::{Mix, Operation, for_each_key},
};

use self::draw::Values;
use crate::{drivers::request_error, stores::check::with_retries};

/// How many keys are written at once before a run.
const PRELOAD_CLIENTS: usize = 64;

/// The operations that a store needs for the load. All clients share one value.
pub trait Driver: Send + Sync + 'static {
    /// The length of this key's value. None if the key does not exist.
    fn get(&self, client: usize, key: u64) -> impl Future<Output = Result<Option<usize>>> + Send;
    /// Replaces whatever the key has.
    fn put(&self, client: usize, key: u64, value: Bytes) -> impl Future<Output = Result<()>> + Send;
}

/// The size and kind of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Load {
    /// The number of keys.
    pub keys: u64,
    /// The size of each value.
    pub value_bytes: usize,
    /// The share of reads, 0 to 100.
    pub read_percent: u32,
    /// The number of clients.
    pub clients: usize,
}

/// Shared by all clients of a run.
pub struct SharedLoad<D> {
    /// Sends the operations to the measured store.
    pub driver: D,
    /// The acknowledged writes of all runs of this store.
    pub ledger: Arc<Ledger>,
    /// The values to write.
    pub values: Values,
    /// The size and kind of the load.
    pub load: Load,
}

impl<D: Driver> SharedLoad<D> {
    /// Writes every key once, and calls `done` after each.
    ///
    /// # Errors
    /// A key could not be written after all tries.
    pub async fn preload(self: Arc<Self>, done: impl Fn() + Clone + Send + 'static) -> Result<()> {
        for_each_key(self.load.keys, PRELOAD_CLIENTS, move |client, key| {
            let shared = self.clone();
            let done = done.clone();
            async move {
                let write = || async { shared.write(client, key, &mut Random::new(key)).await };
                let written = with_retries(write).await;
                written.with_context(|| format!("key {key} could not be written, before anything was measured"))?;
                done();
                Ok(())
            }
        })
        .await
    }

    /// Sends the next request of a client, for one of these keys.
    ///
    /// # Errors
    /// That of the store.
    pub async fn send_within(
        &self,
        keys: &Range<u64>,
        client: usize,
        random: &mut Random,
    ) -> Result<Completion, RequestError> {
        let mix = Mix { popularity: Popularity::uniform(keys.end - keys.start), read_percent: self.load.read_percent };
        let result = match mix.next(random) {
            Operation::Read(key) => self.read(client, keys.start + key).await,
            Operation::Write(key) => self.write(client, keys.start + key, random).await,
        };
        result.map_err(request_error)
    }

    async fn read(&self, client: usize, key: u64) -> Result<Completion> {
        let length = self.driver.get(client, key).await?;
        Ok(if length == Some(self.load.value_bytes) { Completion::Read } else { Completion::Missing })
    }

    /// A write that fails stays under way in the ledger, because it may become visible later.
    async fn write(&self, client: usize, key: u64, random: &mut Random) -> Result<Completion> {
        let write = self.ledger.begin(key);
        self.driver.put(client, key, self.values.stamped(random, key, write.timestamp())).await?;
        self.ledger.acknowledged(write);
        Ok(Completion::Written)
    }
}

impl<D: Driver> Requests for SharedLoad<D> {
    fn clients(&self) -> usize {
        self.load.clients
    }

    async fn send(&self, client: usize, random: &mut Random) -> Result<Completion, RequestError> {
        self.send_within(&(0..self.load.keys), client, random).await
    }
}
