//! Serves a client's session (§6.4): many requests over one connection. When the session ends, the node first answers
//! each request that it has begun, and then sends a last message. The client then knows that the node has not begun
//! any request without a response, and asks another node. So a node that stops in order leaves no client in doubt.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use dynamo_admission::{Intent, Kind, Right, Scope};
use dynamo_bucket_requests::{ClientRequest, Refused};
use dynamo_frames::{Exchange, Incoming, Limits, Opened, Queue};
use dynamo_wire::{
    CLUSTER_METADATA, SESSION_PATH,
    v1::{ErrorCode, SessionEnd, SessionRequest, SessionResponse, session_request, session_response::Response},
};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue};
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;

use super::{ListenerKind, Principal, admit_then, check, cluster_check, intent_of, intent_of_write};
use crate::{
    local_node::LocalNode,
    memory::Inflow,
    net::{
        connections::{Connection, Framed},
        graceful_close::{GracefulClose, Open},
        idle::Activity,
    },
    requests,
    requests::reply::{Destination, ReplyPermit, ReplyTo, WriteKind, status},
    tls::TlsPeer,
};

/// A silent client is pinged after this time.
const PING_AFTER: Duration = Duration::from_secs(20);

/// Serves sessions.
pub struct SessionService {
    node: Arc<LocalNode>,
    closing: GracefulClose,
    limits: Limits,
}

impl SessionService {
    /// The service in front of `node`. `message_bytes` is the largest request.
    pub fn new(node: Arc<LocalNode>, closing: GracefulClose, message_bytes: usize) -> Self {
        Self { node, closing, limits: Limits { message_bytes, idle_timeout: PING_AFTER } }
    }
}

/// A client that has opened a session.
pub struct Session {
    open: Open,
    principal: Arc<Principal>,
    activity: Arc<Activity>,
}

impl Framed for SessionService {
    const PATH: &'static str = SESSION_PATH;
    type Caller = Session;

    fn admit(&self, tls_peer: &TlsPeer, headers: &HeaderMap) -> Result<(Session, HeaderMap), Status> {
        let cluster = &self.node.cluster.name;
        cluster_check::check(cluster, headers).map_err(status)?;
        // Each request of the session is admitted by itself.
        let principal = self.node.front.identify(ListenerKind::Frames, tls_peer, headers);
        let intent =
            Intent { scope: Scope::AnyClient, ..Intent::new("session", Kind::Describe, "").needing(Right::Read) };
        check(&self.node, &principal, &intent)?;
        // The client compares the names, too. The configuration allows only names that are valid header values.
        let ours = HeaderValue::from_str(cluster).ok().map(|name| (HeaderName::from_static(CLUSTER_METADATA), name));
        let activity = tls_peer.activity.clone().expect("the clients' port counts the calls of each connection");
        Ok((Session { open: self.closing.admit()?, principal, activity }, ours.into_iter().collect()))
    }

    /// Serves a session until the client closes it or is lost, its credentials become invalid, or the node stops, is
    /// demoted or needs its place. Requests that have begun are finished.
    async fn serve(&self, session: Session, opened: Opened<Connection>) -> Result<(), Status> {
        let Session { open, principal, activity } = session;
        let (responses, queue) = mpsc::channel(self.node.limits.session_inflight);
        let inflow = Inflow::of_session(&self.node.memory);
        let requests = Requests {
            node: self.node.clone(),
            inflow,
            responses: Some(responses),
            principal,
            opened: Instant::now(),
            activity: activity.clone(),
        };
        // The queue ends once each reserved permit was used. So the last message follows all responses.
        let end = SessionResponse { id: 0, response: Some(Response::End(SessionEnd {})) };
        let responses = Queue::new(queue).inspect(|_| activity.end_call()).chain(stream::iter([end]));
        open.run(Exchange::new(opened, self.limits, requests, responses)).await
    }
}

/// Receives a client's requests.
struct Requests {
    node: Arc<LocalNode>,
    inflow: Inflow,
    /// Where answers go. When this is `None`, the session ends: requests that still arrive are read but not begun,
    /// until the client has read the last message and closes the connection.
    responses: Option<mpsc::Sender<SessionResponse>>,
    principal: Arc<Principal>,
    opened: Instant,
    /// Each request is a call until its response leaves the queue.
    activity: Arc<Activity>,
}

impl Incoming for Requests {
    type Message = SessionRequest;

    /// A request is taken only if the queue has room for its response. So the node stops reading from a client that
    /// does not read its responses. Only this type reserves room, and each response that is sent frees some.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        match &self.responses {
            Some(responses) if responses.capacity() == 0 => Poll::Pending,
            _ => Poll::Ready(()),
        }
    }

    fn poll_memory(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        self.inflow.poll_room(cx, bytes)
    }

    fn on_message(&mut self, request: SessionRequest) {
        let memory = self.inflow.take();
        // A session outlives its token, so each request checks it. Without any right, the session ends.
        self.node.front.renew(&mut self.principal);
        if self.principal.caller.check(Right::Read, Scope::AnyClient, "").is_err() {
            self.responses = None;
        }
        // The client then sends this request to another node, and reads in the ring that this one is demoted.
        if self.node.demotion.ends_connection(self.opened) {
            self.responses = None;
        }
        let Some(responses) = self.responses.clone() else { return };
        let permit = responses.try_reserve_owned().expect("`poll_ready` has seen room in the queue");
        self.activity.begin_call();
        let reply_permit = ReplyPermit::new(request.id, write_kind(&request), permit, memory);
        begin(&self.node, &self.principal, request, reply_permit);
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        self.responses = None;
        Ok(())
    }
}

/// The type of response that the request gets if it is a write.
fn write_kind(request: &SessionRequest) -> WriteKind {
    match request.request {
        Some(session_request::Request::Delete(_)) => WriteKind::Delete,
        Some(session_request::Request::Update(_)) => WriteKind::Update,
        _ => WriteKind::Put,
    }
}

/// Has the request admitted, and begins it then. It does not wait, because it runs on the task of the connection.
fn begin(node: &Arc<LocalNode>, principal: &Arc<Principal>, request: SessionRequest, reply_permit: ReplyPermit) {
    let request = match request.request {
        Some(session_request::Request::Get(get)) => ClientRequest::Get(get),
        Some(session_request::Request::Fetch(fetch)) => ClientRequest::Fetch(fetch),
        Some(session_request::Request::Put(put)) => ClientRequest::Put(put),
        Some(session_request::Request::Delete(delete)) => ClientRequest::Delete(delete),
        Some(session_request::Request::Update(update)) => ClientRequest::Update(update),
        Some(session_request::Request::Write(write)) => {
            return admit_then(node, principal, write, intent_of_write, |node, write, admitted| match admitted {
                Ok(permit) => requests::begin_write(node, permit, write, |response| reply_permit.fill_write(response)),
                Err(refusal) => reply_permit.fill(Err(requests::count_refusal(node, refusal.into()))),
            });
        }
        None => {
            let why = "a session request without get, put or delete: nothing was done; is the client newer than the \
                       node?";
            let refused = requests::count_refusal(node, Refused::new(ErrorCode::InvalidArgument, why));
            return reply_permit.fill(Err(refused));
        }
    };
    admit_then(node, principal, request, intent_of, |node, request, admitted| match admitted {
        Ok(permit) => requests::begin(node, request, ReplyTo::Client(permit, Destination::Session(reply_permit))),
        Err(refusal) => reply_permit.fill(Err(requests::count_refusal(node, refusal.into()))),
    });
}
