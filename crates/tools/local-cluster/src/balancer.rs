//! One address for applications, which outlives any node. It gives each connection to the next node that is ready, as
//! a Service in Kubernetes does. It passes bytes on unread, so TLS and signatures work as they do without it.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use dynamo_node_launcher::is_ready;
use dynamo_terminal::failure::Failure;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use crate::DEFAULT_CLIENT_PORT;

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
    let choices = given.map_or_else(|| port_choices(client_port), |port| vec![port]);
    let addresses = Vec::from_iter(choices.iter().map(|port| (Ipv4Addr::LOCALHOST, *port).into()));
    TcpListener::bind(&addresses[..]).await.map_err(|error| {
        Failure::usage(format!(
            "can't listen on port {}: {error}. Nothing was started. Choose another --api-port",
            choices[0]
        ))
    })
}

/// The ports for the cluster with this client port, the best first. A cluster gets the same one at each start.
fn port_choices(client_port: u16) -> Vec<u16> {
    let mut choices = Vec::new();
    if client_port == DEFAULT_CLIENT_PORT {
        choices.push(DEFAULT_PORT);
    }
    choices.extend((0..OTHER_PORTS).map(|step| DEFAULT_PORT + 1 + (client_port % OTHER_PORTS + step) % OTHER_PORTS));
    // If all these are taken, the system chooses one.
    choices.push(0);
    choices
}

/// The same port at `[::1]`, to which `localhost` may lead. A machine need not have IPv6.
pub async fn twin(address: SocketAddr) -> Option<TcpListener> {
    let is_local = address.ip() == Ipv4Addr::LOCALHOST || address.ip() == Ipv4Addr::UNSPECIFIED;
    if is_local { TcpListener::bind((Ipv6Addr::LOCALHOST, address.port())).await.ok() } else { None }
}

/// Passes each connection on to a node. `targets` gives the present nodes. Without a listener it only waits.
pub async fn serve(listener: Option<TcpListener>, targets: impl Fn() -> Vec<Target>) -> ! {
    let Some(listener) = listener else { std::future::pending().await };
    let mut connections: usize = 0;
    loop {
        match listener.accept().await {
            Ok((client, _)) => {
                let mut targets = targets();
                let first = connections.checked_rem(targets.len()).unwrap_or(0);
                targets.rotate_left(first);
                tokio::spawn(pass_on(client, targets));
                connections = connections.wrapping_add(1);
            }
            // The process may be out of file handles.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Connects the client with the first node that is ready. Without one it closes the connection, and an SDK tries again.
async fn pass_on(mut client: TcpStream, targets: Vec<Target>) {
    for target in targets {
        if is_ready(&target.http).await
            && let Ok(mut node) = TcpStream::connect(&target.api).await
        {
            let _ = client.set_nodelay(true).and(node.set_nodelay(true));
            // Either side may close the connection at any time.
            let _ = copy_bidirectional(&mut client, &mut node).await;
            return;
        }
    }
}
