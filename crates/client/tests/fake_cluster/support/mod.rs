//! Fake nodes, a cluster of them, and a clock that the test moves.

mod clock;
mod cluster;

use std::{future::Future, time::Duration};

use bytes::Bytes;
use dynamo_client::{Client, Error, Found, Put, Written};
pub use dynamo_fake_node::{LONG, Node, Reply, RingCall, RingReply, RingResponse, fail, key_of as key, normal, until};

pub use self::{
    clock::{Clock, hurried},
    cluster::Cluster,
};

/// Repeats a request until the condition holds.
pub async fn asked_until<F: Future>(what: &str, mut ask: impl FnMut() -> F, is_so: impl Fn() -> bool) {
    let asking = async {
        while !is_so() {
            ask().await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(LONG, asking).await.unwrap_or_else(|_| panic!("it never came to this: {what}"));
}

pub async fn get(client: &Client, key: &str) -> Result<Found, Error> {
    client.get("default", key.to_owned(), None).await
}

pub async fn put(client: &Client, key: &str) -> Result<Written, Error> {
    client.put(Put::new("default", key.to_owned(), "value")).await
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}
