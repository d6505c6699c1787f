//! The node's side of a session: reacts to each request by the script.

use std::{
    pin::pin,
    sync::atomic::Ordering,
    task::{Context, Poll},
    time::Duration,
};

use dynamo_frames::{Exchange, Incoming, Limits, Pending, read_preface};
use dynamo_wire::{
    CLUSTER_METADATA, CODE_METADATA, SESSION_PATH,
    v1::{ErrorCode, SessionEnd, SessionRequest, SessionResponse, session_response::Response},
};
use futures_util::stream::poll_fn;
use http::{HeaderName, HeaderValue};
use tokio::{net::TcpStream, sync::mpsc};
use tonic::Status;

use super::{
    script::{Reply, fail},
    service::Service,
};

/// The responses to send. `None` ends the stream.
type Responses = mpsc::UnboundedSender<Option<SessionResponse>>;

struct Requests {
    service: Service,
    responses: Responses,
}

impl Service {
    /// Serves a session over a new connection, until the client ends it.
    pub async fn serve_session(self, mut stream: TcpStream, message_bytes: usize) -> Result<(), Status> {
        let (is_frames, read) = read_preface(&mut stream).await?;
        assert!(is_frames, "{read:?} is neither gRPC nor frames");
        let (call, pending) = Pending::read(stream).await?;
        assert_eq!(call.path, SESSION_PATH);
        self.state.sessions.fetch_add(1, Ordering::Relaxed);

        let refusal = self.state.no_session.lock().unwrap().clone();
        if let Some(refusal) = refusal {
            return pending.refuse(&refusal).await;
        }
        let ours = self.cluster();
        if let (Some(ours), Some(expected)) = (&ours, call.headers.get(CLUSTER_METADATA))
            && ours != expected
        {
            return pending.refuse(&other_cluster(ours, expected)).await;
        }
        let cluster_header = ours.map(|ours| (HeaderName::from_static(CLUSTER_METADATA), ours));
        let opened = pending.accept(&cluster_header.into_iter().collect()).await?;

        let (responses, mut queue) = mpsc::unbounded_channel();
        let queue = poll_fn(move |cx| queue.poll_recv(cx).map(Option::flatten));
        let limits = Limits { message_bytes, idle_timeout: Duration::from_secs(3600) };
        let mut reads = self.state.reads.subscribe();
        let mut exchange = pin!(Exchange::new(opened, limits, Requests { service: self, responses }, queue));
        // The exchange is polled only while the test lets the node read.
        loop {
            let _ = reads.wait_for(|reads| *reads).await;
            tokio::select! {
                biased;
                _ = reads.wait_for(|reads| !*reads) => {}
                ended = &mut exchange => return ended,
            }
        }
    }

    /// The header with the node's cluster, if it sends one.
    fn cluster(&self) -> Option<HeaderValue> {
        let description = self.state.description.lock().unwrap().clone();
        description.ok().map(|description| description.cluster.parse().unwrap())
    }
}

fn other_cluster(ours: &HeaderValue, expected: &HeaderValue) -> Status {
    let message = format!("this is {ours:?}, not {expected:?}: nothing was read or written; restart the client");
    let mut status = Status::failed_precondition(message);
    status.metadata_mut().insert(CODE_METADATA, ErrorCode::OtherCluster.as_str_name().parse().unwrap());
    status
}

impl Incoming for Requests {
    type Message = SessionRequest;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }

    fn on_message(&mut self, SessionRequest { id, request }: SessionRequest) {
        let reply = self.service.reply_to(&request.expect("a client asks something"), false);
        self.send_reply(id, reply);
    }

    fn on_closed(&mut self) -> Result<(), Status> {
        self.service.state.broken_off.fetch_add(1, Ordering::Relaxed);
        Err(Status::cancelled("the client needs no more"))
    }
}

impl Requests {
    fn send_reply(&self, id: u64, reply: Reply) {
        match reply {
            Reply::Respond(response) => send(&self.responses, id, Some(response)),
            Reply::Empty => send(&self.responses, id, None),
            Reply::Late(delay, response) => {
                let responses = self.responses.clone();
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    send(&responses, id, Some(response));
                });
            }
            Reply::Never => {}
            Reply::Astray(response) => {
                send(&self.responses, id + 1_000_000, Some(response.clone()));
                send(&self.responses, id, Some(response));
            }
            Reply::Twice(response) => {
                send(&self.responses, id, Some(response));
                send(&self.responses, id, Some(fail(ErrorCode::Internal)));
            }
            Reply::End => send(&self.responses, 0, Some(Response::End(SessionEnd {}))),
            Reply::HangUp => {
                let _ = self.responses.send(None);
            }
            Reply::Cut => self.service.state.cut(),
            Reply::Babble => self.service.state.babble(),
        }
    }
}

fn send(responses: &Responses, id: u64, response: Option<Response>) {
    let _ = responses.send(Some(SessionResponse { id, response }));
}
