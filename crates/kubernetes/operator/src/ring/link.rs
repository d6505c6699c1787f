//! Connections to nodes: one for each pod, kept as long as the pod and the operator's certificate are the same.
//!
//! A connection goes to the pod's IP address. The node's certificate has to be for its stable name, because addresses
//! are reused.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dynamo_operator_planner::PodId;
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::context::ClusterId;

/// The timeout for a new connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a connection in use is checked, and how long the response may take.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// A pod that can be asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The pod, whose node has the same name.
    pub pod: PodId,
    /// The pod's uid.
    pub uid: String,
    /// The pod's IP address.
    pub address: IpAddr,
    /// The host name that its certificate has to be for.
    pub host: String,
    /// Whether the pod is ready. Ready pods are asked first.
    pub ready: bool,
}

/// The certificates to connect with. `None`: plaintext.
pub type Security = Option<Arc<ClientConfig>>;

struct Link {
    target: Target,
    security: Security,
    channel: Channel,
}

/// The connections of all clusters.
#[derive(Default)]
pub struct Links {
    open: Mutex<BTreeMap<(ClusterId, PodId), Link>>,
}

impl Links {
    /// The connection to a pod. It is opened by the first call, and again after it broke.
    pub fn to(&self, cluster: &ClusterId, target: &Target, port: u16, security: &Security) -> Channel {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (cluster.clone(), target.pod.clone());
        let is_current = |link: &&Link| {
            let same_credentials = link.security.as_ref().map(Arc::as_ptr) == security.as_ref().map(Arc::as_ptr);
            same_credentials && link.target.uid == target.uid && link.target.address == target.address
        };
        if let Some(link) = open.get(&key).filter(is_current) {
            return link.channel.clone();
        }
        let channel = connect(SocketAddr::new(target.address, port), &target.host, security.clone());
        let link = Link { target: target.clone(), security: security.clone(), channel: channel.clone() };
        open.insert(key, link);
        channel
    }

    /// Drops the connection to a pod that did not answer, so that the next call opens another one.
    pub fn drop_one(&self, cluster: &ClusterId, pod: &PodId) {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).remove(&(cluster.clone(), pod.clone()));
    }

    /// Drops a cluster's connections to all other pods than these.
    pub fn retain(&self, cluster: &ClusterId, targets: &[Target]) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|(link_cluster, pod), _| {
            link_cluster != cluster || targets.iter().any(|target| target.pod == *pod)
        });
    }
}

fn connect(address: SocketAddr, host: &str, security: Security) -> Channel {
    // The connector adds TLS, so the address never says https.
    let uri: Uri = format!("http://{address}").parse().expect("an address makes a URI");
    let host = host.to_owned();
    let connector = tower::service_fn(move |_: Uri| {
        let host = host.clone();
        let security = security.clone();
        async move { open_stream(address, host, security).await.map(TokioIo::new) }
    });
    Endpoint::from(uri)
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .connect_with_connector_lazy(connector)
}

async fn open_stream(address: SocketAddr, host: String, security: Security) -> io::Result<Box<dyn Stream>> {
    let tcp = TcpStream::connect(address).await?;
    let Some(config) = security else { return Ok(Box::new(tcp)) };
    let name = ServerName::try_from(host).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Ok(Box::new(TlsConnector::from(config).connect(name, tcp).await?))
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}
