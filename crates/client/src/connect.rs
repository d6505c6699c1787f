//! Opens connections to nodes. There are two kinds: frames for a session, and gRPC for everything else.

use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use dynamo_frames::{Call, open};
use dynamo_tls::Caller;
use dynamo_wire::{CLUSTER_METADATA, SESSION_PATH};
use http::{HeaderValue, header::AUTHORIZATION};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tonic::{Status, transport::Endpoint};

use crate::{
    channel::NodeChannel,
    config::host_and_port,
    error::{Code, Error, cause_of, not_a_node_message},
    one_connection::OneTimeConnector,
    ring_map::describe_over,
    session::Session,
};

/// HTTP/2's flow control windows.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// The interval of HTTP/2 pings, and the time limit of their answers.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Opens connections, and explains failures.
#[derive(Clone)]
pub(crate) struct Connector {
    /// The time limit of a connection, with the node's first answer. The callers have to enforce it.
    pub(crate) timeout: Duration,
    /// The client's credentials. `None` in plaintext.
    pub(crate) caller: Option<Arc<Caller>>,
    /// The name of the client's cluster, once it is known. Nodes of other clusters refuse it.
    cluster: Arc<OnceLock<String>>,
}

impl Connector {
    pub(crate) fn new(timeout: Duration, caller: Option<Arc<Caller>>) -> Self {
        Self { timeout, caller, cluster: Arc::default() }
    }

    /// A number that changes whenever the credentials are replaced.
    pub(crate) fn credentials_generation(&self) -> u64 {
        self.caller.as_ref().map_or(0, |caller| caller.generation())
    }

    /// Sets the client's cluster. Nodes of other clusters are refused from now on. Only the first call has an effect.
    pub(crate) fn set_cluster(&self, cluster: &str) {
        self.cluster.get_or_init(|| cluster.to_owned());
    }

    /// The header that names the client's cluster.
    fn cluster_header(&self) -> Option<HeaderValue> {
        HeaderValue::from_str(self.cluster.get()?).ok()
    }

    /// Checks that a node of the cluster `theirs` belongs to the client's cluster.
    ///
    /// # Errors
    /// It belongs to another one.
    pub(crate) fn check_cluster(&self, address: &str, theirs: &str) -> Result<(), Error> {
        match self.cluster.get() {
            Some(ours) if ours != theirs => Err(another_cluster(address, theirs, ours)),
            _ => Ok(()),
        }
    }

    /// Opens a session.
    pub(crate) async fn session(&self, address: &str) -> Result<Session, Error> {
        let (host, port) = host_and_port(address).ok_or_else(|| bad_endpoint(address))?;
        let failed = |error: io::Error| connect_error(address, &error);
        match &self.caller {
            None => {
                let stream = TcpStream::connect((host, port)).await.map_err(failed)?;
                stream.set_nodelay(true).map_err(failed)?;
                self.open(stream, address).await
            }
            Some(caller) => {
                let stream = caller.connector().connect(host, port).await.map_err(failed)?;
                self.open(stream, address).await
            }
        }
    }

    async fn open<T>(&self, stream: T, address: &str) -> Result<Session, Error>
    where
        T: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let mut call = Call { path: SESSION_PATH.to_owned(), ..Call::default() };
        if let Some(token) = self.caller.as_ref().and_then(|caller| caller.authorization()) {
            call.headers.insert(AUTHORIZATION, token);
        }
        if let Some(cluster) = self.cluster_header() {
            call.headers.insert(CLUSTER_METADATA, cluster);
        }
        match open(stream, &call).await {
            Ok((opened, headers)) => {
                if let Some(theirs) = headers.get(CLUSTER_METADATA) {
                    self.check_cluster(address, &String::from_utf8_lossy(theirs.as_bytes()))?;
                }
                Ok(Session::new(opened, self.clone(), address))
            }
            Err(status) => Err(session_refused(address, &status)),
        }
    }

    /// Opens a connection for gRPC calls. Once the client knows its cluster, it first asks the node for its own. So a
    /// node of another cluster, or one that hangs, is found before a request is sent whose outcome would be unknown.
    pub(crate) async fn channel(&self, address: &str) -> Result<NodeChannel, Error> {
        let channel = self.unchecked_channel(address).await?;
        if self.cluster.get().is_some() {
            describe_over(&channel, self, address, self.timeout).await?;
        }
        Ok(channel)
    }

    /// The same, without a check of the node's cluster.
    pub(crate) async fn unchecked_channel(&self, address: &str) -> Result<NodeChannel, Error> {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| bad_endpoint(address))?;
        let (host, port) = host_and_port(address).ok_or_else(|| bad_endpoint(address))?;
        let endpoint = endpoint
            .connect_timeout(self.timeout)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE);
        let connector = OneTimeConnector::new(host, port, self.caller.clone());
        let connection = connector.connection();
        let channel =
            endpoint.connect_with_connector(connector).await.map_err(|error| connect_error(address, &error))?;
        Ok(NodeChannel::new(channel, connection, self.caller.clone(), self.cluster_header()))
    }
}

/// The error of a failed TCP connection or TLS handshake.
fn connect_error(address: &str, error: &(dyn std::error::Error + 'static)) -> Error {
    match dynamo_tls::refusal(error) {
        Some(why) => untrusted(address, &why),
        None => unreachable(address, &cause_of(error)),
    }
}

/// The error if the connection is open, but no session begins on it.
fn session_refused(address: &str, status: &Status) -> Error {
    let error = Error::from_status(status, address);
    if error.code != Code::CoordinatorLost {
        return error;
    }
    match status.code() {
        // The answer is no frame, so this is no node.
        tonic::Code::OutOfRange | tonic::Code::Internal => Error::new(Code::BadEndpoint, not_a_node_message(address)),
        // No request was sent yet, so nothing can have happened.
        _ => unreachable(address, &cause_of(status)),
    }
}

/// The TLS handshake failed.
pub(crate) fn untrusted(address: &str, why: &str) -> Error {
    Error::new(Code::Untrusted, format!("{address}: {why}; nothing was read or written"))
}

/// The address belongs to a node of another cluster now.
fn another_cluster(address: &str, theirs: &str, ours: &str) -> Error {
    let message = format!(
        "{address} is a node of cluster {theirs:?} now, and this client belongs to cluster {ours:?}: nothing was read \
         or written; start {ours:?} again or give its new address, or restart the client to use {theirs:?}"
    );
    Error::new(Code::BadEndpoint, message)
}

/// The node can't be reached.
pub(crate) fn unreachable(address: &str, why: &str) -> Error {
    let message = format!(
        "{address} can't be reached ({why}): nothing was read or written; is the node running? Start it, or name \
         another endpoint"
    );
    Error::new(Code::Unreachable, message)
}

/// The text is no address.
pub(crate) fn bad_endpoint(address: &str) -> Error {
    Error::new(Code::BadEndpoint, format!("{address:?} is no endpoint: expected host:port, for example 127.0.0.1:7400"))
}
