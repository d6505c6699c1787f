//! etcd, through its gRPC service.

use anyhow::{Context, Result};
use bytes::Bytes;
use tonic::transport::{Channel, Endpoint};

use self::api::{PutRequest, RangeRequest, RequestOp, TxnRequest, kv_client::KvClient};
use crate::workload::{Driver, draw::key};

/// The messages and the client, generated from proto/etcd.proto.
mod api {
    tonic::include_proto!("etcdserverpb");
}

/// Connections to each node. Other measurements of it use the same number.
const CONNECTIONS: usize = 2;

/// The consistency of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// A read sees every write that was acknowledged before.
    Linearizable,
    /// A read returns what the asked node has.
    Serializable,
}

/// Connected clients.
#[derive(Clone)]
pub struct Etcd {
    clients: Vec<KvClient<Channel>>,
    reads: Reads,
}

impl Etcd {
    /// Connects to each node. A client always uses the same connection, as a pod would.
    ///
    /// # Errors
    /// A node does not answer.
    pub async fn connect(endpoints: &[&str], reads: Reads) -> Result<Self> {
        let mut clients = Vec::new();
        for _ in 0..CONNECTIONS {
            for endpoint in endpoints {
                let channel = Endpoint::from_shared(format!("http://{endpoint}"))?.tcp_nodelay(true).connect().await;
                clients.push(KvClient::new(channel.with_context(|| format!("etcd can't be reached at {endpoint}"))?));
            }
        }
        Ok(Self { clients, reads })
    }

    /// Writes several keys in one transaction, or a single one without.
    ///
    /// # Errors
    /// etcd refuses.
    pub async fn put_together(&self, client: usize, entries: Vec<(u64, Bytes)>) -> Result<()> {
        if let [(number, value)] = &entries[..] {
            return self.put(client, *number, value.clone()).await;
        }
        let put = |(number, value)| PutRequest { key: Bytes::copy_from_slice(&key(number)), value };
        let success = entries.into_iter().map(|entry| RequestOp { request_put: Some(put(entry)) }).collect();
        self.client(client).txn(TxnRequest { success }).await?;
        Ok(())
    }

    /// The value of a key, if it exists.
    ///
    /// # Errors
    /// etcd refuses.
    pub async fn value(&self, client: usize, number: u64) -> Result<Option<Bytes>> {
        let serializable = self.reads == Reads::Serializable;
        let request = RangeRequest { key: Bytes::copy_from_slice(&key(number)), serializable };
        Ok(self.client(client).range(request).await?.into_inner().kvs.pop().map(|found| found.value))
    }

    fn client(&self, number: usize) -> KvClient<Channel> {
        self.clients[number % self.clients.len()].clone()
    }
}

impl Driver for Etcd {
    async fn get(&self, client: usize, number: u64) -> Result<Option<usize>> {
        Ok(self.value(client, number).await?.map(|value| value.len()))
    }

    async fn put(&self, client: usize, number: u64, value: Bytes) -> Result<()> {
        self.client(client).put(PutRequest { key: Bytes::copy_from_slice(&key(number)), value }).await?;
        Ok(())
    }
}
