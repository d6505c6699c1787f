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
    attempt::{Failed, Kind, Next, Timeouts},
    channel::NodeChannel,
    connect::{Connector, unreachable},
    error::cause_of,
    large::{self, LARGE, bytes_of},
    liveness::Liveness,
    pending::{Pending, RequestOutcome, Waiting},
};

/// No node sends a larger answer. A silent node is pinged, and the connection ends if it does not answer that either.
const LIMITS: Limits = Limits { message_bytes: 256 << 20, silence: Duration::from_secs(5) };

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
    pub(crate) async fn ask(&self, request: Request, timeout: Timeouts) -> Result<Response, Failed> {
        let kind = Kind::of(&request);
        let response = if bytes_of(&request) > LARGE {
            self.ask_large(request, timeout).await?
        } else {
            let waiting = self.pending.enter(request).map_err(|why| Failed::closed_before(&self.node, &why))?;
            let outcome = self.wait(waiting, kind, timeout).await?;
            self.answer(outcome, kind)?
        };
        match response {
            Response::Failure(failure) => Err(Failed::answered(failure.code, failure.message)),
            response if kind.is_answered_by(&response) => Ok(response),
            _ => Err(Failed::nonsense(&self.node, kind)),
        }
    }

    /// Sends a large request. The connection of the last one may have ended since. Then nothing was sent, and this
    /// opens a new one.
    async fn ask_large(&self, request: Request, timeout: Timeouts) -> Result<Response, Failed> {
        let channel = self.channel(timeout).await?;
        match large::ask(&channel, &self.node, request.clone(), timeout).await {
            Err(Failed { next: Next::Elsewhere, .. }) if channel.has_ended() => {
                large::ask(&self.channel(timeout).await?, &self.node, request, timeout).await
            }
            asked => asked,
        }
    }

    async fn channel(&self, timeout: Timeouts) -> Result<NodeChannel, Failed> {
        let cell = {
            let mut cell = self.channel.lock();
            if cell.get().is_some_and(NodeChannel::has_ended) {
                *cell = Arc::default();
            }
            cell.clone()
        };
        let connecting = cell.get_or_try_init(|| self.connector.channel(&self.node));
        match timeout_at(timeout.to_send, connecting).await {
            Ok(channel) => channel.cloned().map_err(Failed::unsent),
            Err(_) => Err(Failed::unsent(unreachable(&self.node, "not connected in time"))),
        }
    }

    async fn wait(&self, mut waiting: Waiting<'_>, kind: Kind, timeout: Timeouts) -> Result<RequestOutcome, Failed> {
        loop {
            let heard = self.liveness.count();
            let look = Instant::now() + timeout.silence;
            if let Ok(outcome) = timeout_at(look.min(timeout.to_answer), &mut waiting.outcome).await {
                return Ok(outcome.expect(GIVEN));
            }
            let now = Instant::now();
            let is_silent = now >= look && self.liveness.none_since(heard);
            if (is_silent || now >= timeout.to_send) && waiting.take_back() {
                return Err(Failed::stalled(&self.node));
            }
            if is_silent && kind.reads() || now >= timeout.to_answer {
                return Err(Failed::silent(&self.node, kind));
            }
        }
    }

    fn answer(&self, outcome: RequestOutcome, kind: Kind) -> Result<Response, Failed> {
        match outcome {
            RequestOutcome::Answered(Some(response)) => Ok(response),
            RequestOutcome::Answered(None) => Err(Failed::nonsense(&self.node, kind)),
            RequestOutcome::Closed { why, in_doubt: true } => Err(Failed::lost(&self.node, &why, kind)),
            RequestOutcome::Closed { why, in_doubt: false } => Err(Failed::closed_before(&self.node, &why)),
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
const GIVEN: &str = "whoever takes an entry out of the table gives it its outcome";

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

    fn heard(&mut self) {
        self.liveness.heard();
    }

    fn take(&mut self, SessionResponse { id, response }: SessionResponse) {
        match response {
            Some(Response::End(_)) => self.pending.close_answered(ENDED),
            response => self.pending.answered(id, response),
        }
    }

    fn ended(&mut self) -> Result<(), Status> {
        // This is in order if the node has announced the end before.
        if self.pending.is_open() { Err(Status::unavailable(CLOSED)) } else { Ok(()) }
    }
}
