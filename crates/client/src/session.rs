//! One connection to a node, shared by all requests to it (§6.4). Requests are sent as they come, and under load many
//! go out in one write. Answers arrive in any order, and are matched by their numbers. One task does all of this.
//!
//! Large requests are gRPC calls over a connection of their own. If one is larger than the node accepts, only that one
//! fails.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use dynamo_frames::{Exchange, Incoming, Limits, Opened};
use dynamo_wire::v1::{SessionRequest, SessionResponse, session_request::Request, session_response::Response};
use futures_util::Stream;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::OnceCell,
    task::AbortHandle,
    time::{Instant, timeout_at},
};
use tonic::Status;

use crate::{
    attempt::{FailedAttempt, Kind, Retry, Timeouts},
    channel::NodeChannel,
    connect::{Connector, unreachable},
    error::cause_of,
    large::{self, SESSION_REQUEST_BYTES_MAX, bytes_of},
    liveness::Liveness,
    pending::{Pending, RequestOutcome, Waiting},
};

/// No node sends a larger answer. A silent node is pinged, and the connection ends if it does not answer that either.
const LIMITS: Limits = Limits { message_bytes: 256 << 20, idle_timeout: Duration::from_secs(5) };

/// An open session.
pub(crate) struct Session {
    pending: Arc<Pending>,
    liveness: Arc<Liveness>,
    task: AbortHandle,
    node: String,
    connector: Connector,
    /// The connection for large requests. It is opened for the first of them, and replaced after it was lost.
    channel: Mutex<Arc<OnceCell<NodeChannel>>>,
}

impl Session {
    /// Starts a session over a connection that the node has accepted.
    pub(crate) fn new<T>(opened: Opened<T>, connector: Connector, node: &str) -> Self
    where
        T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let pending = Arc::new(Pending::new());
        let liveness = Arc::new(Liveness::new());
        let responses = Responses { pending: pending.clone(), liveness: liveness.clone() };
        let exchange = Exchange::new(opened, LIMITS, responses, Requests(pending.clone()));
        let run = {
            let pending = pending.clone();
            async move {
                let ended = exchange.await;
                pending.close(&ended.map_or_else(|status| cause_of(&status), |()| CLOSED.to_owned()));
            }
        };
        let task = tokio::spawn(run).abort_handle();
        Self { pending, liveness, task, node: node.to_owned(), connector, channel: Mutex::default() }
    }

    /// Whether the session still takes requests.
    pub(crate) fn is_open(&self) -> bool {
        self.pending.is_open()
    }

    /// Whether the node sends nothing, although requests wait for it.
    pub(crate) fn is_silent(&self) -> bool {
        self.liveness.is_silent()
    }

    /// The number of requests without an answer.
    pub(crate) fn in_flight(&self) -> usize {
        self.pending.len()
    }

    /// Sends a request, and waits for the answer.
    pub(crate) async fn send(&self, request: Request, timeouts: Timeouts) -> Result<Response, FailedAttempt> {
        let kind = Kind::of(&request);
        let response = if bytes_of(&request) > SESSION_REQUEST_BYTES_MAX {
            self.send_large(request, timeouts).await?
        } else {
            let waiting =
                self.pending.enqueue(request).map_err(|why| FailedAttempt::closed_before(&self.node, &why))?;
            let outcome = self.wait(waiting, kind, timeouts).await?;
            self.response_of(outcome, kind)?
        };
        match response {
            Response::Failure(failure) => Err(FailedAttempt::answered(failure.code, failure.message)),
            response if kind.is_answered_by(&response) => Ok(response),
            _ => Err(FailedAttempt::unexpected_response(&self.node, kind)),
        }
    }

    /// Sends a large request. The connection of the last one may have ended since. Then nothing was sent, and this
    /// opens a new one.
    async fn send_large(&self, request: Request, timeouts: Timeouts) -> Result<Response, FailedAttempt> {
        let channel = self.channel(timeouts).await?;
        match large::send(&channel, &self.node, request.clone(), timeouts).await {
            Err(FailedAttempt { retry: Retry::AnyNode, .. }) if channel.has_ended() => {
                large::send(&self.channel(timeouts).await?, &self.node, request, timeouts).await
            }
            result => result,
        }
    }

    /// The connection for large requests. Concurrent callers share the attempt to open it.
    async fn channel(&self, timeouts: Timeouts) -> Result<NodeChannel, FailedAttempt> {
        let cell = {
            let mut cell = self.channel.lock();
            if cell.get().is_some_and(NodeChannel::has_ended) {
                *cell = Arc::default();
            }
            cell.clone()
        };
        let connecting = cell.get_or_try_init(|| self.connector.channel(&self.node));
        match timeout_at(timeouts.send_deadline, connecting).await {
            Ok(channel) => channel.cloned().map_err(FailedAttempt::unsent),
            Err(_) => Err(FailedAttempt::unsent(unreachable(&self.node, "not connected in time"))),
        }
    }

    /// Waits for the outcome of a queued request. It wakes up after each period of `timeouts.silence`, to check whether
    /// the node has sent anything.
    async fn wait(
        &self,
        mut waiting: Waiting<'_>,
        kind: Kind,
        timeouts: Timeouts,
    ) -> Result<RequestOutcome, FailedAttempt> {
        loop {
            let received = self.liveness.count();
            let silence_deadline = Instant::now() + timeouts.silence;
            if let Ok(outcome) =
                timeout_at(silence_deadline.min(timeouts.response_deadline), &mut waiting.outcome).await
            {
                return Ok(outcome.expect(OUTCOME_IS_SENT));
            }

            let now = Instant::now();
            let is_silent = now >= silence_deadline && self.liveness.none_since(received);
            // A request that is still in the queue can safely go to another node.
            if (is_silent || now >= timeouts.send_deadline) && waiting.take_back() {
                return Err(FailedAttempt::stalled(&self.node));
            }
            // A write that was sent can't go to another node, so it waits until its deadline.
            if (is_silent && kind.is_read()) || now >= timeouts.response_deadline {
                return Err(FailedAttempt::silent(&self.node, kind));
            }
        }
    }

    fn response_of(&self, outcome: RequestOutcome, kind: Kind) -> Result<Response, FailedAttempt> {
        match outcome {
            RequestOutcome::Answered(Some(response)) => Ok(response),
            RequestOutcome::Answered(None) => Err(FailedAttempt::unexpected_response(&self.node, kind)),
            RequestOutcome::Closed { why, may_have_begun: true } => Err(FailedAttempt::lost(&self.node, &why, kind)),
            RequestOutcome::Closed { why, may_have_begun: false } => {
                Err(FailedAttempt::closed_before(&self.node, &why))
            }
        }
    }
}

impl Drop for Session {
    /// No caller waits any more, so the connection is not needed. Without this, a node that never closes it would keep
    /// it open.
    fn drop(&mut self) {
        self.task.abort();
    }
}

const CLOSED: &str = "it closed the connection";
const ENDED: &str = "it ended the session";
/// The reason why a caller that waits always gets an outcome.
const OUTCOME_IS_SENT: &str = "an entry is removed only by its caller, or together with sending its outcome";

/// The requests to send, in order. The stream ends with the session.
struct Requests(Arc<Pending>);

impl Stream for Requests {
    type Item = SessionRequest;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<SessionRequest>> {
        self.0.poll_next(cx)
    }
}

/// Gives each answer to its caller.
struct Responses {
    pending: Arc<Pending>,
    liveness: Arc<Liveness>,
}

impl Incoming for Responses {
    type Message = SessionResponse;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn on_bytes_received(&mut self) {
        self.liveness.note_received();
    }

    fn on_message(&mut self, SessionResponse { id, response }: SessionResponse) {
        match response {
            Some(Response::End(_)) => self.pending.close_answered(ENDED),
            response => self.pending.answered(id, response),
        }
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        // The end of the stream is no error if the node has announced it, which has closed `pending`.
        if self.pending.is_open() { Err(Status::unavailable(CLOSED)) } else { Ok(()) }
    }
}
