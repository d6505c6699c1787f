//! This project's store, through its client library.
//!
//! By default, the library sends each request to a replica of the key, with one session for each node. For comparison,
//! requests can go to all nodes in turn, as a load balancer does that does not know the ring (§6.4).
//!
//! A put sends the newest context that was seen of its key, as the paper's clients do (§4.1), so it replaces the
//! present value. Two concurrent puts make siblings, which the next put replaces.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::Result;
use bytes::Bytes;
use dynamo_client::{CallerFiles, Client, Config, Found, Put, Routing, Version, Written};
use dynamo_wire::v1;
use parking_lot::Mutex;

use crate::workload::{Driver, draw::key};

/// The bucket that gets the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bucket {
    /// Siblings and sloppy quorums.
    Default,
    /// Siblings and strict quorums.
    Strict,
    /// A table. Each write has the condition that the item is unchanged.
    Table,
}

impl Bucket {
    pub(super) fn name(self) -> &'static str {
        if self == Self::Default { "default" } else { "bench" }
    }
}

/// The newest context of each key, or its version in a table. It outlives connections.
#[derive(Clone)]
pub struct Contexts {
    contexts: Arc<Vec<Mutex<Bytes>>>,
    versions: Arc<Mutex<HashMap<u64, Option<Version>>>>,
}

impl Contexts {
    /// Nothing was read or written yet.
    pub fn new(keys: u64) -> Self {
        Self { contexts: Arc::new((0..keys).map(|_| Mutex::default()).collect()), versions: Arc::default() }
    }

    pub(super) fn of(&self, key: u64) -> Bytes {
        self.contexts[key as usize].lock().clone()
    }

    pub(super) fn remember(&self, key: u64, context: Bytes) {
        *self.contexts[key as usize].lock() = context;
    }
}

/// A connected client.
#[derive(Clone)]
pub struct Ours {
    /// One client. With server-driven routing there is one for each node.
    clients: Vec<Client>,
    next_client: Arc<AtomicUsize>,
    bucket: Bucket,
    contexts: Contexts,
}

impl Ours {
    /// Connects to nodes that are ready.
    ///
    /// # Errors
    /// No node answers.
    pub async fn connect(
        endpoints: Vec<String>,
        tls: Option<CallerFiles>,
        routing: Routing,
        bucket: Bucket,
        contexts: Contexts,
    ) -> Result<Self> {
        let starts = if routing == Routing::Server { endpoints.len() } else { 1 };
        let mut clients = Vec::new();
        for start in 0..starts {
            // With this routing, a client uses the first endpoint, and the others only if that fails.
            let mut endpoints = endpoints.clone();
            endpoints.rotate_left(start);
            clients.push(Client::connect(Config { tls: tls.clone(), routing, ..Config::new(endpoints) }).await?);
        }
        Ok(Self { clients, next_client: Arc::default(), bucket, contexts })
    }

    /// Creates the bucket, unless it exists.
    ///
    /// # Errors
    /// Those of the client library.
    pub async fn create(&self) -> Result<()> {
        let table = v1::Bucket::table(self.bucket.name());
        let bucket = match self.bucket {
            Bucket::Default => return Ok(()),
            Bucket::Strict => v1::Bucket { mode: v1::BucketMode::Siblings.into(), strict: true, ..table },
            Bucket::Table => table,
        };
        self.client().create_bucket(bucket).await?;
        Ok(())
    }

    /// Tries again if another client was faster. So only writes that were applied count as operations.
    async fn put_if_unchanged(&self, number: u64, value: Bytes) -> Result<()> {
        loop {
            let table = self.bucket.name();
            let key = key(number).to_vec();
            let value = value.clone();
            let version = self.contexts.versions.lock().get(&number).cloned().flatten();
            let written = match version {
                Some(version) => self.client().put_if_version(table, key, value, version).await?,
                None => self.client().put_if_absent(table, key, value).await?,
            };
            self.contexts.versions.lock().insert(number, written.version);
            if written.applied {
                return Ok(());
            }
        }
    }

    fn client(&self) -> &Client {
        match &self.clients[..] {
            [client] => client,
            clients => &clients[self.next_client.fetch_add(1, Ordering::Relaxed) % clients.len()],
        }
    }

    /// All versions of a key, and the context that replaces them.
    ///
    /// # Errors
    /// Those of the client library.
    pub async fn read(&self, number: u64) -> Result<Found> {
        Ok(self.client().get(self.bucket.name(), key(number).to_vec(), None).await?)
    }

    /// Writes with the caller's context, which need not be the newest.
    ///
    /// # Errors
    /// Those of the client library.
    pub async fn put_after(&self, number: u64, value: Bytes, context: Bytes) -> Result<Written> {
        Ok(self.client().put(Put { context, ..Put::new(self.bucket.name(), key(number).to_vec(), value) }).await?)
    }

    /// Reads from all three replicas, and waits for all of them.
    ///
    /// # Errors
    /// Those of the client library.
    pub async fn all_replicas(&self, number: u64) -> Result<()> {
        self.client().get(self.bucket.name(), key(number).to_vec(), Some(3)).await?;
        Ok(())
    }

    /// All versions of a key.
    ///
    /// # Errors
    /// Those of the client library.
    pub async fn siblings(&self, number: u64) -> Result<Vec<Bytes>> {
        Ok(self.read(number).await?.values)
    }
}

impl Driver for Ours {
    async fn get(&self, _: usize, number: u64) -> Result<Option<usize>> {
        let found = self.read(number).await?;
        let length = found.values.first().map(Bytes::len);
        self.contexts.remember(number, found.context);
        Ok(length)
    }

    async fn put(&self, _: usize, number: u64, value: Bytes) -> Result<()> {
        if self.bucket == Bucket::Table {
            return self.put_if_unchanged(number, value).await;
        }
        let written = self.put_after(number, value, self.contexts.of(number)).await?;
        self.contexts.remember(number, written.context);
        Ok(())
    }
}
