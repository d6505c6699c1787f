//! One address for applications, which outlives any node. It gives each connection to the next node that is ready, as
//! a Service in Kubernetes does. It passes bytes on unread, so TLS and signatures work as they do without it.

use std::{
    convert::Infallible,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use super::probe;
use crate::{args::LOCAL_PORT, failure::Failure};

/// The default cluster's port. It and the 35 above it are beyond those of all nodes.
const DEFAULT_PORT: u16 = 65_500;
const OTHER_PORTS: u16 = u16::MAX - DEFAULT_PORT;

/// A node that can take connections.
pub struct Target {
    /// The address of its DynamoDB API.
    pub api: String,
    /// The address of its `/readyz`.
    pub http: String,
}

/// Opens the port: the given one, or else the first free one for the cluster with this client port.
pub async fn listen(given: Option<u16>, client_port: u16) -> Result<TcpListener, Failure> {
    let default = (client_port == LOCAL_PORT).then_some(DEFAULT_PORT);
    let others = (0..OTHER_PORTS).map(|step| DEFAULT_PORT + 1 + (client_port % OTHER_PORTS + step) % OTHER_PORTS);
    let choices = given.map_or_else(|| default.into_iter().chain(others).chain([0]).collect(), |port| vec![port]);
    let addresses = Vec::from_iter(choices.iter().map(|port| (Ipv4Addr::LOCALHOST, *port).into()));
    TcpListener::bind(&addresses[..]).await.map_err(|error| {
        Failure::usage(format!(
            "can't listen on port {}: {error}. Nothing was started. Choose another --api-port",
            choices[0]
        ))
    })
}

/// The same port at `[::1]`, to which `localhost` may lead. A machine need not have IPv6.
pub async fn twin(address: SocketAddr) -> Option<TcpListener> {
    let is_local = address.ip() == Ipv4Addr::LOCALHOST || address.ip() == Ipv4Addr::UNSPECIFIED;
    if is_local { TcpListener::bind((Ipv6Addr::LOCALHOST, address.port())).await.ok() } else { None }
}

/// `targets` gives the present nodes.
pub async fn serve(listener: Option<TcpListener>, targets: impl Fn() -> Vec<Target>) -> Infallible {
    let Some(listener) = listener else { return std::future::pending().await };
    for turn in (0..usize::MAX).cycle() {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(pass_on(client, targets(), turn))),
            // The process may be out of file handles.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    unreachable!("a cycle has no end")
}

/// If no node is ready, the connection is closed, and the SDK tries again.
async fn pass_on(mut client: TcpStream, targets: Vec<Target>, turn: usize) {
    for target in (0..targets.len()).map(|step| &targets[(turn % targets.len() + step) % targets.len()]) {
        if probe::is_ready(&target.http).await
            && let Ok(mut node) = TcpStream::connect(&target.api).await
        {
            let _ = client.set_nodelay(true).and(node.set_nodelay(true));
            // Either side may close the connection at any time.
            let _ = copy_bidirectional(&mut client, &mut node).await;
            return;
        }
    }
}
