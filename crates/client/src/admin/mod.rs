//! Reads the cluster's status and its ring. Any node can answer these calls, and they can be repeated. Buckets are in
//! [`buckets`]. Ring changes are in [`ring`]: those can't simply be repeated.

mod bucket_deletion;
mod buckets;
pub(crate) mod insight;
mod policies;
pub(crate) mod ring;

use dynamo_wire::v1::{
    self, StatusRequest, admin_client::AdminClient, losses_client::LossesClient, tasks_client::TasksClient,
};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Response, Status};

use crate::{
    channel::NodeChannel,
    client::Client,
    error::{Code, Error, no_known_node},
    ring_map::describe,
};

/// The largest answer. A cluster with the most buckets that it can have stays far below it.
const RESPONSE_BYTES: usize = 64 << 20;

impl Client {
    /// The cluster as the first node that answers sees it.
    ///
    /// # Errors
    /// No node answers.
    pub async fn status(&self) -> Result<v1::StatusResponse, Error> {
        let status =
            async |mut admin: AdminClient<NodeChannel>| admin.status(StatusRequest {}).await.map(Response::into_inner);
        self.admin(status).await
    }

    /// The cluster as the node with this client address sees it.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn status_at(&self, address: &str) -> Result<v1::StatusResponse, Error> {
        let service = |channel| AdminClient::new(channel).max_decoding_message_size(RESPONSE_BYTES);
        let status =
            async |mut admin: AdminClient<NodeChannel>| admin.status(StatusRequest {}).await.map(Response::into_inner);
        self.call_at(address, service, &status).await
    }

    /// Accepts the possible loss that [`Client::status`] reports under this id. That ends the report, and recovers no
    /// data. It succeeds if the cluster reports none.
    ///
    /// # Errors
    /// No node answers, or the cluster reports another loss by now.
    pub async fn accept_loss(&self, id: &str) -> Result<(), Error> {
        let request = v1::AcceptLossRequest { id: id.to_owned() };
        self.call_any(LossesClient::new, async |mut losses| losses.accept(request.clone()).await).await?;
        Ok(())
    }

    /// The background work of the node with this client address. It is never `None`.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn tasks(&self, address: &str) -> Result<Option<v1::ListTasksResponse>, Error> {
        let list = async |mut tasks: TasksClient<NodeChannel>| {
            tasks.list(v1::ListTasksRequest {}).await.map(Response::into_inner)
        };
        self.call_at(address, TasksClient::new, &list).await.map(Some)
    }

    /// The ring and its members.
    ///
    /// # Errors
    /// No node answers.
    pub async fn describe_ring(&self) -> Result<v1::DescribeRingResponse, Error> {
        let deadline = self.shared.deadline();
        let mut last_error = no_known_node();
        for (address, time_limit) in self.shared.all_addresses_with_timeout() {
            let described = describe(&self.shared.nodes.connector, &address, time_limit);
            match timeout_at(deadline, described).await {
                Ok(Ok(description)) => return Ok(description),
                Ok(Err(error)) => last_error = last_error.followed_by(error),
                Err(_) => break,
            }
        }
        Err(last_error)
    }

    /// Calls the `Admin` service at one node after the other. Only for calls that can be repeated.
    async fn admin<T>(&self, call: impl AsyncFn(AdminClient<NodeChannel>) -> Result<T, Status>) -> Result<T, Error> {
        self.call_any(|channel| AdminClient::new(channel).max_decoding_message_size(RESPONSE_BYTES), call).await
    }

    /// The same for any service.
    async fn call_any<S, T>(
        &self,
        service: fn(NodeChannel) -> S,
        call: impl AsyncFn(S) -> Result<T, Status>,
    ) -> Result<T, Error> {
        let deadline = self.shared.deadline();
        let mut last_error = no_known_node();
        for address in self.shared.all_addresses() {
            let attempt_until = self.shared.attempt_deadline(deadline);
            match timeout_at(attempt_until, self.call_one(&address, service, &call)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => last_error = last_error.followed_by(error),
                Err(_) => {
                    let message =
                        format!("{address} did not answer in time: a change may or may not have been made; try again");
                    last_error = Error::new(Code::Timeout, message);
                }
            }

            match last_error.code {
                Code::Unreachable | Code::Timeout | Code::CoordinatorLost | Code::BadEndpoint | Code::Untrusted => {
                    self.shared.nodes.failed(&address);
                }
                // The node is alive, so other requests need not avoid it.
                Code::NotReady | Code::Overloaded => {}
                // Any other node would refuse the call too.
                _ => break,
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(last_error)
    }

    /// Calls the node at `address`, and waits as long as one attempt may take.
    async fn call_at<S, T>(
        &self,
        address: &str,
        service: fn(NodeChannel) -> S,
        call: &impl AsyncFn(S) -> Result<T, Status>,
    ) -> Result<T, Error> {
        match timeout(self.shared.attempt_timeout(), self.call_one(address, service, call)).await {
            Ok(result) => result,
            Err(_) => Err(Error::new(Code::Timeout, format!("{address} did not answer in time"))),
        }
    }

    /// Connects to a node and calls it, without a time limit.
    async fn call_one<S, T>(
        &self,
        address: &str,
        service: fn(NodeChannel) -> S,
        call: &impl AsyncFn(S) -> Result<T, Status>,
    ) -> Result<T, Error> {
        let client = service(self.shared.nodes.channel(address).await?);
        call(client).await.map_err(|status| Error::from_status(&status, address))
    }
}
