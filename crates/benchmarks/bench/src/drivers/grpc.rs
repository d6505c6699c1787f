//! A bucket of this project's store, through the gRPC calls of one node. Unlike the client library, it repeats no
//! request and asks no other node, so each failure shows.

use anyhow::Result;
use bytes::Bytes;
use dynamo_wire::v1::{GetRequest, GetResponse, PutRequest, kv_client::KvClient};
use tonic::transport::{Channel, Endpoint};

use super::ours::{Bucket, Contexts};
use crate::workload::{Driver, draw::key};

/// A connection to one node.
#[derive(Clone)]
pub struct Grpc {
    client: KvClient<Channel>,
    bucket: Bucket,
    contexts: Contexts,
}

impl Grpc {
    /// Connects without TLS.
    ///
    /// # Errors
    /// The node does not answer. The same holds for the other methods, or it refuses.
    pub async fn connect(address: &str, bucket: Bucket, contexts: Contexts) -> Result<Self> {
        let channel = Endpoint::from_shared(format!("http://{address}"))?.tcp_nodelay(true).connect().await?;
        Ok(Self { client: KvClient::new(channel), bucket, contexts })
    }

    /// All versions of a key.
    pub async fn siblings(&self, number: u64) -> Result<Vec<Bytes>> {
        let request = GetRequest { bucket: self.bucket.name().to_owned(), key: key(number).to_vec().into(), r: 0 };
        let GetResponse { values, context } = self.client.clone().get(request).await?.into_inner();
        self.contexts.remember(number, context);
        Ok(values)
    }
}

impl Driver for Grpc {
    async fn get(&self, _: usize, number: u64) -> Result<Option<usize>> {
        Ok(self.siblings(number).await?.first().map(Bytes::len))
    }

    async fn put(&self, _: usize, number: u64, value: Bytes) -> Result<()> {
        let request = PutRequest {
            bucket: self.bucket.name().to_owned(),
            key: key(number).to_vec().into(),
            value,
            context: self.contexts.of(number),
            w: 0,
        };
        let written = self.client.clone().put(request).await?.into_inner();
        self.contexts.remember(number, written.context);
        Ok(())
    }
}
