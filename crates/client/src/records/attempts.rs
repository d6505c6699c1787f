//! Repeats a call at one node after the other, until it succeeds, a failure is final, or the retry timeout is over.

use std::{sync::Arc, time::Duration};

use dynamo_ring::Partition;
use dynamo_wire::v1::records_client::RecordsClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Response, Status};

use super::Records;
use crate::{
    channel::NodeChannel,
    connect::unreachable,
    error::{Code, Error},
    routing::Backoff,
};

/// The time limit of one answer. A busy node delays a page for much less. Pings find a lost node sooner.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);
/// The largest page: one key with the most siblings that nodes can exchange, behind other records.
pub(crate) const RESPONSE_BYTES: usize = 320 << 20;
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// A node that has failed is asked last for this long. Each attempt at a lost machine costs seconds.
const AVOID_DURATION: Duration = Duration::from_secs(30);
/// Shorter waits are not reported.
const REPORTED_WAIT_MIN: Duration = Duration::from_secs(1);
/// A round ends after this many nodes have refused. The others would most likely say the same.
const REFUSALS_MAX: usize = 3;

/// The attempts of one call. They come in rounds with pauses between them, and a round asks no node twice.
pub(crate) struct Attempts {
    records: Records,
    partition: Option<Partition>,
    /// The nodes that this round has not asked yet, the next one last.
    untried: Vec<Arc<str>>,
    /// The node that was asked last.
    address: Arc<str>,
    /// What the nodes of this round have refused with. That says more than a node that can't be reached.
    refusals: Vec<Error>,
    failing_since: Option<Instant>,
    backoff: Backoff,
}

impl Attempts {
    /// With a partition, its replicas are asked first.
    pub(crate) fn new(records: &Records, partition: Option<Partition>) -> Self {
        Self {
            records: records.clone(),
            partition,
            untried: Vec::new(),
            address: Arc::default(),
            refusals: Vec::new(),
            failing_since: None,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
        }
    }

    /// With a retry timeout of zero, only this node is asked.
    pub(crate) fn at(records: &Records, address: Arc<str>) -> Self {
        Self { untried: vec![address], ..Self::new(records, None) }
    }

    /// Sends the request until a node answers it.
    pub(super) async fn call<R: Clone, T, F: Future<Output = Result<Response<T>, Status>>>(
        &mut self,
        request: &R,
        send: impl Fn(RecordsClient<NodeChannel>, R) -> F,
    ) -> Result<T, Error> {
        let client = |channel| RecordsClient::new(channel).max_decoding_message_size(RESPONSE_BYTES);
        self.call_over(request, move |channel, request| send(client(channel), request)).await
    }

    /// The same for any service.
    pub(crate) async fn call_over<R: Clone, T, F: Future<Output = Result<Response<T>, Status>>>(
        &mut self,
        request: &R,
        send: impl Fn(NodeChannel, R) -> F,
    ) -> Result<T, Error> {
        loop {
            if self.untried.is_empty() {
                self.begin_round();
            }
            self.address = self.untried.pop().expect("a client has an endpoint");
            let response = match self.channel().await {
                Ok(channel) => self.answer(send(channel, request.clone())).await,
                Err(error) => Err(error),
            };
            match response {
                Ok(response) => return Ok(response.into_inner()),
                Err(error) => self.failed(error).await?,
            }
        }
    }

    /// Waits for an answer of the node that was asked last.
    pub(super) async fn answer<T>(&self, response: impl Future<Output = Result<T, Status>>) -> Result<T, Error> {
        let address = &self.address;
        let status = match timeout(RESPONSE_TIMEOUT, response).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(status)) => status,
            Err(_) => return Err(Error::new(Code::Timeout, format!("{address} did not answer in time; try again"))),
        };
        Err(match status.code() {
            tonic::Code::OutOfRange => {
                let why = status.message();
                let message = format!("{address} refuses a request of this size ({why}): nothing was read or written");
                Error::new(Code::InvalidArgument, message)
            }
            _ => Error::from_status(&status, address),
        })
    }

    /// Notes progress, which restarts the retry timeout and the pauses.
    pub(super) fn progressed(&mut self) {
        self.failing_since = None;
        self.backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        self.refusals.clear();
    }

    /// Notes a failure of the node that was asked last. Returns when the next attempt is due, or with the final error.
    pub(super) async fn failed(&mut self, error: Error) -> Result<(), Error> {
        match error.code {
            // Addresses are reused, so another program at one of them says nothing about the others.
            Code::Unreachable | Code::Timeout | Code::CoordinatorLost | Code::BadEndpoint | Code::Untrusted => {
                self.avoid();
            }
            Code::NotReady => {
                self.avoid();
                self.refusals.push(error.clone());
            }
            _ if error.is_transient() => self.refusals.push(error.clone()),
            _ => return Err(error),
        }
        self.records.client.shared.refresh_soon();
        let failing_for = self.failing_since.get_or_insert_with(Instant::now).elapsed();
        if !self.untried.is_empty() && self.refusals.len() < REFUSALS_MAX {
            return Ok(());
        }

        // The round is over. Report a refusal if there is one, and "not ready" only if there is no other.
        self.untried.clear();
        let error = self.refusals.drain(..).min_by_key(|refusal| refusal.code == Code::NotReady).unwrap_or(error);
        if failing_for >= self.records.timeout {
            return Err(error);
        }
        if failing_for >= REPORTED_WAIT_MIN {
            (self.records.on_wait)(&error);
        }
        sleep(self.backoff.next_pause().min(self.records.timeout - failing_for)).await;
        Ok(())
    }

    /// Orders the nodes for a round. Those that have failed lately come last, and the latest failure at the very end.
    fn begin_round(&mut self) {
        self.untried = self.records.client.shared.nodes_for(self.partition);
        let mut failures = self.records.failures.lock();
        failures.retain(|_, failed| failed.elapsed() < AVOID_DURATION);
        self.untried.sort_by_key(|address| failures.get(address).copied());
        self.untried.reverse();
    }

    /// Makes later rounds ask this node last. It also drops the connection, because a node that starts again within
    /// its process serves only new ones.
    fn avoid(&self) {
        self.records.channels.lock().remove(&self.address);
        self.records.failures.lock().insert(self.address.clone(), Instant::now());
    }

    async fn channel(&self) -> Result<NodeChannel, Error> {
        let nodes = &self.records.client.shared.nodes;
        let address = &self.address;
        let cell = self.records.channels.lock().entry(address.clone()).or_default().clone();
        let open = || async {
            let opened = timeout(nodes.connector.timeout, nodes.channel(address)).await;
            let opened = opened.unwrap_or_else(|_| Err(unreachable(address, "not connected in time")));
            if opened.is_err() {
                // The callers that wait now share this error. The next one connects again.
                self.records.channels.lock().remove(address);
            }
            opened
        };
        cell.get_or_init(open).await.clone()
    }
}
