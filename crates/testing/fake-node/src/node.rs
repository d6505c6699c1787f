//! One fake node: its port, its connections, its start and its end.

use std::{
    io::Write,
    net::{Shutdown, TcpStream as StdStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use dynamo_wire::v1::{
    DescribeRingResponse, NodeStatus, ProgressResponse, admin_server::AdminServer, kv_server::KvServer,
    ring_admin_server::RingAdminServer, session_request::Request, session_response::Response,
};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    sync::{mpsc, watch},
    task::JoinHandle,
};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::{
    ring::{RingCall, RingReply, RingResponse, RingScript},
    script::{Reply, Script, key_of, normal},
    service::Service,
    until,
};

/// The default limit of a real node.
const MESSAGE_BYTES: usize = 16 << 20;

/// The state that the node's services and the test share.
pub struct State {
    pub script: Mutex<Script>,
    /// The requests in the order of their arrival. True for those that came as calls of their own, and not in a
    /// session.
    pub seen: Mutex<Vec<(Request, bool)>>,
    /// The description of the ring, or an error instead.
    pub description: Mutex<Result<DescribeRingResponse, Status>>,
    /// The nodes in its status.
    pub nodes: Mutex<Vec<NodeStatus>>,
    /// An error instead of responses to admin calls.
    pub admin: Mutex<Option<Status>>,
    /// The reaction to calls for ring changes, and the calls that came.
    pub ring: Mutex<RingScript>,
    pub ring_calls: Mutex<Vec<RingCall>>,
    /// An error instead of a session.
    pub no_session: Mutex<Option<Status>>,
    /// Whether the node reads from its sessions.
    pub reads: watch::Sender<bool>,
    /// How often the ring was asked for.
    pub described: AtomicUsize,
    pub sessions: AtomicUsize,
    /// The number of sessions that the client has aborted.
    pub broken_off: AtomicUsize,
    /// The number of accepted connections.
    pub accepted: AtomicUsize,
    connections: Mutex<Vec<StdStream>>,
}

impl State {
    /// Ends all connections at once.
    pub fn cut(&self) {
        for connection in self.connections.lock().unwrap().drain(..) {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }

    /// Ends only the newest connection, and waits until the client has closed it, too.
    pub async fn cut_last(&self) {
        let last = self.connections.lock().unwrap().pop().expect("there is one");
        last.shutdown(Shutdown::Write).unwrap();
        until("the client has closed it", || matches!(last.peek(&mut [0]), Ok(0))).await;
    }

    /// Sends bytes that belong to no protocol over all connections.
    pub fn babble(&self) {
        for mut connection in self.connections.lock().unwrap().iter() {
            let _ = connection.write_all(&[0xee; 64]);
        }
    }

    /// Keeps a second handle of a new connection, for the three methods above.
    fn accept(&self, stream: TcpStream) -> std::io::Result<TcpStream> {
        let stream = stream.into_std()?;
        self.accepted.fetch_add(1, Ordering::Relaxed);
        self.connections.lock().unwrap().push(stream.try_clone()?);
        TcpStream::from_std(stream)
    }
}

/// A socket that does not listen yet. Several sockets may share a port. Only those that listen get connections.
fn bound(address: &str) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.set_reuseport(true).unwrap();
    socket.bind(address.parse().unwrap()).unwrap();
    socket
}

/// Connections for a gRPC server.
type Calls = mpsc::UnboundedSender<std::io::Result<TcpStream>>;

/// Serves sessions here, and gives other connections to a gRPC server. The first byte tells them apart.
async fn serve_one(stream: TcpStream, service: Service, message_bytes: usize, calls: Calls) {
    let mut first = [0];
    match stream.peek(&mut first).await {
        Ok(1) if first == *b"D" => {
            let _ = service.serve_session(stream, message_bytes).await;
        }
        Ok(1) => {
            let _ = calls.send(Ok(stream));
        }
        _ => {}
    }
}

/// A fake node.
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its host and port.
    pub address: String,
    /// What it shares with the test.
    pub state: Arc<State>,
    message_bytes: usize,
    serving: Mutex<Option<JoinHandle<()>>>,
    /// Keeps the port while the node does not listen. Otherwise a node of another test could get it.
    _port: TcpSocket,
}

impl Node {
    /// Starts on a free port, and answers normally until the test changes that.
    pub async fn start(name: &str) -> Self {
        let port = bound("127.0.0.1:0");
        let address = port.local_addr().unwrap().to_string();
        let state = State {
            script: Mutex::new(Arc::new(|request: &Request| Reply::Respond(normal(request)))),
            seen: Mutex::default(),
            description: Mutex::new(Ok(DescribeRingResponse::default())),
            nodes: Mutex::default(),
            admin: Mutex::default(),
            ring: Mutex::new(Arc::new(|_| RingReply::Respond(RingResponse::Progress(ProgressResponse::default())))),
            ring_calls: Mutex::default(),
            no_session: Mutex::default(),
            reads: watch::channel(true).0,
            described: AtomicUsize::default(),
            sessions: AtomicUsize::default(),
            broken_off: AtomicUsize::default(),
            accepted: AtomicUsize::default(),
            connections: Mutex::default(),
        };
        let node = Self {
            name: name.to_owned(),
            address,
            _port: port,
            state: Arc::new(state),
            message_bytes: MESSAGE_BYTES,
            serving: Mutex::default(),
        };
        node.come_back();
        node
    }

    /// Sets the largest message that the node accepts, for new connections.
    pub async fn limit_messages(&mut self, bytes: usize) {
        self.message_bytes = bytes;
        self.die().await;
        self.come_back();
    }

    /// The node's services.
    pub fn service(&self) -> Service {
        Service { name: self.name.clone(), state: self.state.clone() }
    }

    fn serve(&self, listener: TcpListener) {
        let (calls, incoming) = mpsc::unbounded_channel();
        let service = self.service();
        let kv = KvServer::new(service.clone())
            .max_decoding_message_size(self.message_bytes)
            .max_encoding_message_size(256 << 20);
        let router = tonic::transport::Server::builder()
            .add_service(kv)
            .add_service(RingAdminServer::new(service.clone()))
            .add_service(AdminServer::new(service.clone()));

        let message_bytes = self.message_bytes;
        let accepting = async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                if let Ok(stream) = service.state.accept(stream) {
                    tokio::spawn(serve_one(stream, service.clone(), message_bytes, calls.clone()));
                }
            }
        };
        let serving = tokio::spawn(async move {
            tokio::select! {
                served = router.serve_with_incoming(UnboundedReceiverStream::new(incoming)) => served.unwrap(),
                () = accepting => {}
            }
        });
        *self.serving.lock().unwrap() = Some(serving);
    }

    /// Stops listening, and ends all connections.
    pub async fn die(&self) {
        let serving = self.serving.lock().unwrap().take().expect("it is alive");
        serving.abort();
        let _ = serving.await;
        self.state.cut();
    }

    /// Listens again on the same port.
    pub fn come_back(&self) {
        self.serve(self.listener());
    }

    /// From now on the kernel accepts connections, and no program answers, until the result is dropped.
    pub async fn fall_silent(&self) -> TcpListener {
        self.die().await;
        self.listener()
    }

    fn listener(&self) -> TcpListener {
        bound(&self.address).listen(1024).unwrap()
    }

    /// Reacts to each request with this script from now on.
    pub fn set_script(&self, script: impl Fn(&Request) -> Reply + Send + Sync + 'static) {
        *self.state.script.lock().unwrap() = Arc::new(script);
    }

    /// Answers each request with this response from now on.
    pub fn always_respond(&self, response: Response) {
        self.set_script(move |_| Reply::Respond(response.clone()));
    }

    /// Reacts to the first request with `reply`, and answers the others normally.
    pub fn does_once(&self, reply: Reply) {
        let first = Mutex::new(Some(reply));
        self.set_script(move |request| first.lock().unwrap().take().unwrap_or_else(|| Reply::Respond(normal(request))));
    }

    /// Reacts to each call for ring changes with this script from now on.
    pub fn does_to_the_ring(&self, script: impl Fn(&RingCall) -> RingReply + Send + Sync + 'static) {
        *self.state.ring.lock().unwrap() = Arc::new(script);
    }

    /// The calls for ring changes that came.
    pub fn ring_calls(&self) -> Vec<RingCall> {
        self.state.ring_calls.lock().unwrap().clone()
    }

    /// The keys of the requests, in the order of their arrival.
    pub fn keys(&self) -> Vec<Bytes> {
        self.state.seen.lock().unwrap().iter().map(|(request, _)| key_of(request).clone()).collect()
    }

    /// The number of requests.
    pub fn request_count(&self) -> usize {
        self.state.seen.lock().unwrap().len()
    }

    /// The number of requests that came as calls of their own, and not in a session.
    pub fn single_request_count(&self) -> usize {
        self.state.seen.lock().unwrap().iter().filter(|(_, alone)| *alone).count()
    }

    /// The number of sessions that were begun.
    pub fn sessions(&self) -> usize {
        self.state.sessions.load(Ordering::Relaxed)
    }

    /// Forgets all requests so far.
    pub fn forget(&self) {
        self.state.seen.lock().unwrap().clear();
    }
}
