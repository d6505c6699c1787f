//! Opens connections: TCP, then a TLS handshake with the credentials that are loaded at that moment.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tower_service::Service;

use crate::{Name, WrongPeer, names_of};

/// An open connection.
pub type Stream = TokioIo<TlsStream<TcpStream>>;

/// Returns the configuration that is loaded now.
type CurrentConfig = Arc<dyn Fn() -> Result<Arc<ClientConfig>, String> + Send + Sync>;
/// Checks that the names in a certificate belong to the expected node. If not, returns why.
type PeerCheck = Arc<dyn Fn(&[Name]) -> Result<(), String> + Send + Sync>;

/// Which server a connection expects.
#[derive(Clone)]
pub enum Dial {
    /// Any server whose certificate names the host. With a name here, the certificate has to have that name instead,
    /// for example behind a forwarded port.
    Host(Option<ServerName<'static>>),
    /// A node whose certificate passes this check, at any address.
    Node(PeerCheck),
}

/// Opens connections, in the form that tonic takes. Each connection uses the credentials that are loaded at that time.
#[derive(Clone)]
pub struct Connector {
    current: CurrentConfig,
    dial: Dial,
}

impl Connector {
    /// `current` returns the configuration for each connection.
    pub fn new(current: impl Fn() -> Result<Arc<ClientConfig>, String> + Send + Sync + 'static, dial: Dial) -> Self {
        Self { current: Arc::new(current), dial }
    }

    /// Connects to a port of a host.
    ///
    /// # Errors
    /// The host can't be reached, or the server is not the expected one.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<TlsStream<TcpStream>> {
        let config = (self.current)().map_err(io::Error::other)?;
        let stream = TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        let server_name = match &self.dial {
            Dial::Host(Some(name)) => name.clone(),
            _ => ServerName::try_from(host.to_owned())
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("{host}: {error}")))?,
        };
        let stream = TlsConnector::from(config).connect(server_name, stream).await?;

        // The handshake with a node checks only that its certificate is trusted, and not whose it is.
        if let Dial::Node(check) = &self.dial {
            let (_, session) = stream.get_ref();
            let certificate = session.peer_certificates().and_then(|chain| chain.first());
            let names = certificate.map(names_of).unwrap_or_default();
            check(&names).map_err(|why| io::Error::other(WrongPeer(why)))?;
        }
        Ok(stream)
    }
}

impl Service<Uri> for Connector {
    type Response = Stream;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let host = uri.host().unwrap_or_default();
            // In a URI, an IPv6 address is in brackets.
            let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
            connector.connect(host, uri.port_u16().unwrap_or(443)).await.map(TokioIo::new)
        })
    }
}
