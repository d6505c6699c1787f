//! Accepts TLS connections, and identifies the caller by its certificate.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use dynamo_ring::NodeId;
use dynamo_tls::{Name, ServerConfig, names_of, tokio_rustls::TlsAcceptor};
use tokio::{io::AsyncWriteExt, net::TcpStream};
use tonic::Status;

use super::{NodeTls, Socket};
use crate::{
    config::ClientAuth,
    net::idle::{Activity, CallUnderWay},
};

/// A connection that has not finished the handshake by then is no client of ours.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a refused caller may take to read the reason.
const CLOSE_WAIT: Duration = Duration::from_secs(1);

/// The caller of a connection, by the names in its certificate.
#[derive(Debug, Clone, Default)]
pub struct TlsPeer {
    /// The names. `None` if TLS is off.
    pub names: Option<Arc<[Name]>>,
    /// The other end of the connection.
    pub address: Option<SocketAddr>,
    /// Counts the calls of the connection, if its port closes idle ones.
    pub activity: Option<Arc<Activity>>,
}

impl TlsPeer {
    /// Keeps the connection from being closed as idle, until the result is dropped.
    pub fn begin_call(&self) -> Option<CallUnderWay> {
        self.activity.as_ref().map(Activity::call)
    }

    /// Checks that a peer is the node that it claims to be. In plaintext this can't be checked.
    ///
    /// # Errors
    /// The certificate belongs to another node.
    pub fn check(&self, cluster: &str, claimed: NodeId) -> Result<(), Status> {
        let Some(names) = &self.names else { return Ok(()) };
        let is_claimed = |name: &str| NodeId::initial(cluster, name) == claimed;
        if names.iter().any(|name| name.is_node(cluster, is_claimed)) {
            return Ok(());
        }
        let names: Vec<String> = names.iter().map(Name::to_string).collect();
        Err(Status::failed_precondition(format!(
            "the caller says that it is node {claimed} of cluster {cluster:?}, and shows a certificate for {names:?}: \
             nothing was exchanged; give each node a certificate of its own name"
        )))
    }
}

/// Why a connection was not accepted.
#[derive(Debug)]
pub enum AcceptError {
    /// One side refused the other's credentials.
    Refused(String),
    /// The caller closed the connection, as a port probe does, or sent nothing.
    Left(String),
}

/// Does the TLS handshakes of a port.
#[derive(Clone)]
pub struct Acceptor {
    config: Arc<dyn Fn() -> Arc<ServerConfig> + Send + Sync>,
    /// If set, only the nodes of this cluster are accepted.
    nodes_of: Option<String>,
    on_refusal: Option<Arc<dyn Fn(Option<SocketAddr>) + Send + Sync>>,
}

impl NodeTls {
    /// For the peers' port, which only nodes of this cluster may use.
    pub fn for_peers(self: &Arc<Self>) -> Acceptor {
        let tls = self.clone();
        Acceptor {
            nodes_of: Some(self.cluster.clone()),
            ..Acceptor::new(move || tls.loaded.load().certificate_required.clone())
        }
    }

    /// For the clients' port. What a caller may do there is checked with each request. It needs no certificate if
    /// the port takes the tokens of a file, or while `takes_tokens` says that it takes those of web identities.
    pub fn for_clients(self: &Arc<Self>, takes_tokens: impl Fn() -> bool + Send + Sync + 'static) -> Acceptor {
        let tls = self.clone();
        Acceptor::new(move || {
            let loaded = tls.loaded.load();
            let needs_certificate = tls.settings.client_auth == ClientAuth::Certificate && !takes_tokens();
            if needs_certificate { loaded.certificate_required.clone() } else { loaded.certificate_optional.clone() }
        })
    }

    /// For the DynamoDB API, whose callers sign their requests and show no certificate.
    pub fn for_dynamodb(self: &Arc<Self>) -> Acceptor {
        let tls = self.clone();
        Acceptor::new(move || tls.loaded.load().dynamodb.clone())
    }
}

impl Acceptor {
    /// `config` is asked for each connection, so the certificate can change.
    pub fn new(config: impl Fn() -> Arc<ServerConfig> + Send + Sync + 'static) -> Self {
        Self { config: Arc::new(config), nodes_of: None, on_refusal: None }
    }

    /// `callback` gets the address of each caller with which the credentials did not fit.
    pub fn on_refusal(self, callback: impl Fn(Option<SocketAddr>) + Send + Sync + 'static) -> Self {
        Self { on_refusal: Some(Arc::new(callback)), ..self }
    }

    /// Does the handshake. Returns the connection inside TLS, and its caller.
    ///
    /// # Errors
    /// Why the connection was not accepted.
    pub async fn accept(&self, stream: TcpStream) -> Result<(Socket, TlsPeer), AcceptError> {
        let address = stream.peer_addr().ok();
        let accepted = self.handshake(stream, address).await;
        if let (Err(AcceptError::Refused(_)), Some(callback)) = (&accepted, &self.on_refusal) {
            callback(address);
        }
        accepted
    }

    async fn handshake(
        &self,
        stream: TcpStream,
        address: Option<SocketAddr>,
    ) -> Result<(Socket, TlsPeer), AcceptError> {
        let accepting = TlsAcceptor::from((self.config)()).accept(stream).into_fallible();
        let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepting).await;
        let accepted = accepted.map_err(|_| AcceptError::Left("no handshake in time".to_owned()))?;
        let stream = match accepted {
            Ok(stream) => stream,
            Err((error, stream)) => {
                close_gracefully(stream).await;
                let gone = || AcceptError::Left(error.to_string());
                return Err(dynamo_tls::refusal(&error).map_or_else(gone, AcceptError::Refused));
            }
        };

        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(|chain| chain.first());
        let names: Arc<[Name]> = certificate.map(names_of).unwrap_or_default().into();
        if let Some(cluster) = &self.nodes_of
            && !names.iter().any(|name| name.is_node(cluster, |_| true))
        {
            let names: Vec<String> = names.iter().map(Name::to_string).collect();
            let why = format!("a certificate for {names:?} does not belong to a node of cluster {cluster:?}");
            return Err(AcceptError::Refused(why));
        }
        Ok((Socket::Tls(Box::new(stream.into())), TlsPeer { names: Some(names), address, activity: None }))
    }
}

/// Closes the connection so that the caller learns the reason. Its handshake ends before ours, so it may already have
/// sent its first request. If the connection were closed with unread data, it would be reset, and the alert with the
/// reason would be lost.
async fn close_gracefully(mut stream: TcpStream) {
    let closing = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    // The result does not matter: the connection is over in any case.
    let _ = tokio::time::timeout(CLOSE_WAIT, closing).await;
}
