//! The load, which is the same for every store. It knows no store: each implements [`Driver`].
//!
//! - [`draw`]: which key comes next, and what is written
//! - [`ledger`]: which writes were acknowledged
//! - [`preload`]: writes all keys once
//! - [`repeated`]: any other request as a load
//! - [`closed`]: a number of clients with one request each
//! - [`open`]: a constant rate of requests
//! - [`tally`]: the results

pub mod closed;
pub mod draw;
pub mod ledger;
pub mod open;
pub mod preload;
pub mod repeated;
pub mod tally;

use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;

use self::{
    draw::{Draws, NextRequest, Values},
    ledger::Ledger,
};

/// The operations that a store needs for the load. All clients share one value.
pub trait Driver: Send + Sync + 'static {
    /// The length of this key's value. None if the key does not exist.
    fn get(&self, client: usize, key: u64) -> impl Future<Output = Result<Option<usize>>> + Send;
    /// Replaces whatever the key has.
    fn put(&self, client: usize, key: u64, value: Bytes) -> impl Future<Output = Result<()>> + Send;
}

/// What a closed or an open loop sends. To measure loads side by side, await several loops at once.
pub trait Requests: Send + Sync + 'static {
    /// How many requests may be under way at once.
    fn clients(&self) -> usize;
    /// Sends the next request of a client.
    fn send(&self, client: usize, draws: &mut Draws) -> impl Future<Output = Result<Completion>> + Send;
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

/// How a request ended, if not with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completion {
    /// A read found a value of the right length.
    Read,
    /// A read found no value, or one of another length. All keys were written before.
    Missing,
    /// The write was acknowledged.
    Written,
}

/// Shared by all clients of a run.
pub struct SharedLoad<D> {
    /// The store.
    pub driver: D,
    /// The acknowledged writes of all runs of this store.
    pub ledger: Arc<Ledger>,
    /// The values to write.
    pub values: Values,
    /// The size and kind of the load.
    pub load: Load,
}

impl<D: Driver> SharedLoad<D> {
    /// Sends one request. A write that fails stays in doubt, because it may become visible later.
    async fn ask(&self, client: usize, request: NextRequest, draws: &mut Draws) -> Result<Completion> {
        match request {
            NextRequest::Read(key) => match self.driver.get(client, key).await? {
                Some(length) if length == self.load.value_bytes => Ok(Completion::Read),
                _ => Ok(Completion::Missing),
            },
            NextRequest::Write(key) => {
                let write = self.ledger.begin(key);
                self.driver.put(client, key, self.values.stamped(draws, key, write.stamp())).await?;
                self.ledger.acknowledged(write);
                Ok(Completion::Written)
            }
        }
    }
}

impl<D: Driver> Requests for SharedLoad<D> {
    fn clients(&self) -> usize {
        self.load.clients
    }

    async fn send(&self, client: usize, draws: &mut Draws) -> Result<Completion> {
        self.ask(client, draws.request(self.load.keys, self.load.read_percent), draws).await
    }
}
