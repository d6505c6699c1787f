//! Asks for hot keys and the nodes' load, and makes requests that explain themselves.

use std::time::Duration;

use bytes::Bytes;
use dynamo_ring::Position;
use dynamo_wire::v1::{self, explanation, insight_client::InsightClient};
use tokio::time::timeout;
use tonic::{Response, Status};

use crate::{
    Client, Code, Error, Fetched, Found, Put, Update, Written, channel::NodeChannel, client::check_quorum,
    error::no_known_node, large::RESPONSE_BYTES, types::fetched,
};

/// The result of a request, and how it came about.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Explained<T> {
    /// What the plain request would have returned from this node.
    pub result: Result<T, Error>,
    /// The timeline. Its own `result` is empty.
    pub explanation: v1::Explanation,
}

impl Client {
    /// Counts the requests of the whole cluster for `duration`, and names the `top` keys by reads, writes and bytes.
    ///
    /// # Errors
    /// No node answers, or the numbers are outside their limits.
    pub async fn hot_keys(&self, duration: Duration, top: u32) -> Result<v1::HotKeysResponse, Error> {
        self.hot_keys_of_table("", duration, top).await
    }

    /// The same for one DynamoDB table and its indexes.
    ///
    /// # Errors
    /// As for [`Client::hot_keys`].
    pub async fn hot_keys_of_table(
        &self,
        table: &str,
        duration: Duration,
        top: u32,
    ) -> Result<v1::HotKeysResponse, Error> {
        let duration_ms = duration.as_millis().try_into().unwrap_or(u32::MAX);
        let request = v1::HotKeysRequest { duration_ms, top, table: table.to_owned() };
        // The node also waits for its slowest peer.
        let extra_time = duration.saturating_add(duration / 5);
        self.call_once(None, extra_time, |mut node| async move { node.hot_keys(request).await }).await
    }

    /// The load of the nodes that answer.
    ///
    /// # Errors
    /// No node answers.
    pub async fn load(&self) -> Result<Vec<v1::NodeLoad>, Error> {
        let load = async |mut node: InsightClient<NodeChannel>| node.load(v1::LoadRequest {}).await;
        Ok(self.call_any(InsightClient::new, load).await?.into_inner().nodes)
    }

    /// [`Client::get`] with the coordinator's timeline. It goes to one node only.
    ///
    /// # Errors
    /// The node does not answer. If it refuses the request, the error is in the result.
    pub async fn explain_get(&self, bucket: &str, key: Bytes, r: Option<u32>) -> Result<Explained<Found>, Error> {
        check_quorum('R', r)?;
        let request = v1::GetRequest { bucket: bucket.to_owned(), key: key.clone(), r: r.unwrap_or(0) };
        let call = |mut node: InsightClient<_>| async move { node.explain_get(request).await };
        let mut explanation = self.call_once(Some(&key), Duration::ZERO, call).await?;
        let result = match explanation.result.take() {
            Some(explanation::Result::Get(get)) => Ok(Found { values: get.values, context: get.context }),
            other => Err(error_in(other)),
        };
        Ok(Explained { result, explanation })
    }

    /// The same for [`Client::put`].
    ///
    /// # Errors
    /// As for [`Client::explain_get`].
    pub async fn explain_put(&self, put: Put) -> Result<Explained<Written>, Error> {
        let Put { bucket, key, value, context, w } = put;
        check_quorum('W', w)?;
        let request = v1::PutRequest { bucket, key: key.clone(), value, context, w: w.unwrap_or(0) };
        let call = |mut node: InsightClient<_>| async move { node.explain_put(request).await };
        let mut explanation = self.call_once(Some(&key), Duration::ZERO, call).await?;
        let result = match explanation.result.take() {
            Some(explanation::Result::Put(put)) => Ok(Written { context: put.context, siblings: put.siblings }),
            other => Err(error_in(other)),
        };
        Ok(Explained { result, explanation })
    }

    /// The same for [`Client::fetch`].
    ///
    /// # Errors
    /// As for [`Client::explain_get`].
    pub async fn explain_fetch(&self, bucket: &str, key: Bytes, r: Option<u32>) -> Result<Explained<Fetched>, Error> {
        check_quorum('R', r)?;
        let request = v1::FetchRequest { bucket: bucket.to_owned(), key: key.clone(), r: r.unwrap_or(0) };
        let call = |mut node: InsightClient<_>| async move { node.explain_fetch(request).await };
        let mut explanation = self.call_once(Some(&key), Duration::ZERO, call).await?;
        let result = match explanation.result.take() {
            Some(explanation::Result::Fetch(response)) => fetched(response),
            other => Err(error_in(other)),
        };
        Ok(Explained { result, explanation })
    }

    /// The same for [`Client::apply`].
    ///
    /// # Errors
    /// As for [`Client::explain_get`].
    pub async fn explain_apply(&self, Update(request): Update) -> Result<Explained<()>, Error> {
        let key = request.key.clone();
        let call = |mut node: InsightClient<_>| async move { node.explain_update(request).await };
        let mut explanation = self.call_once(Some(&key), Duration::ZERO, call).await?;
        let result = match explanation.result.take() {
            Some(explanation::Result::Put(_)) => Ok(()),
            other => Err(error_in(other)),
        };
        Ok(Explained { result, explanation })
    }

    /// Calls the first node that takes a connection. The replicas of the key come first.
    async fn call_once<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        key: Option<&[u8]>,
        extra_time: Duration,
        call: impl FnOnce(InsightClient<NodeChannel>) -> F,
    ) -> Result<T, Error> {
        let shared = &self.shared;
        let mut last_error = no_known_node();
        let partition = key.map(|key| self.ring().partitions().partition_of(Position::of(key)));
        for address in shared.nodes_for(partition) {
            let node = match shared.nodes.channel(&address).await {
                Ok(channel) => InsightClient::new(channel).max_decoding_message_size(RESPONSE_BYTES),
                Err(error) => {
                    last_error = last_error.followed_by(error);
                    continue;
                }
            };

            // The request may be a write, so it goes to no other node from here on.
            let timeout_message =
                format!("{address} did not answer in time: a write may or may not have happened; try again");
            let response = timeout(shared.config.timeout.saturating_add(extra_time), call(node)).await;
            let reply = response.map_err(|_| Error::new(Code::Timeout, timeout_message))?;
            return reply.map(Response::into_inner).map_err(|status| Error::from_status(&status, &address));
        }
        Err(last_error)
    }
}

/// The error of an explained request that has no result of the expected kind.
fn error_in(result: Option<explanation::Result>) -> Error {
    match result {
        Some(explanation::Result::Failure(failure)) => Error::from_code(failure.code, failure.message),
        _ => Error::new(Code::Internal, "the answer does not fit the request: a write may or may not have happened"),
    }
}
