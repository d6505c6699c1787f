//! The port of the DynamoDB API: HTTP/1.1 connections, with or without TLS, and their end.
//!
//! HTTP/1.1 can't tell an idle client that its connection will close, and a request that crosses the close fails. So
//! the port ends a connection with a response wherever it can: when the connection is old, and when the node is demoted
//! or stops.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use dynamo_credentials::Directory;
use dynamo_dynamodb_server::ApiError;
use futures_util::{FutureExt, Stream, StreamExt};
use hyper::service::service_fn;
use parking_lot::Mutex;
use tokio::{
    net::TcpListener,
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tonic::transport::server::Connected;

use super::{credentials::Credentials, origins::Origins, sts};
use crate::{
    config::Config,
    dynamodb::NodeApi,
    net::{
        budget::Budget,
        connections::{Connection, Handshakes, accepted},
        http1::{self, Http1Limits},
    },
    system::files_open::FilesOpen,
    tls::NodeTls,
};

/// The port's name in metrics and logs.
const NAME: &str = "dynamodb";
/// A connection's buffer for reading. A request's headers have to fit into it.
const BUFFER_BYTES: usize = 32 << 10;

/// A port that is bound and not served yet.
pub struct Listener {
    socket: TcpListener,
    credentials: Arc<Credentials>,
    /// The most connections that it accepts.
    pub connections: usize,
}

impl Listener {
    /// Loads the credentials.
    ///
    /// # Errors
    /// A file can't be used.
    pub fn new(config: &Config, socket: TcpListener) -> anyhow::Result<Self> {
        let credentials = Credentials::load(&config.dynamodb)?;
        let address = config.dynamodb.listen.as_deref();
        let connections = FilesOpen::here().for_dynamodb(config.dynamodb.connections, config.limits.connections);
        tracing::info!(target: "dynamo_node::dynamodb", address, connections, "listening for the DynamoDB API");
        Ok(Self { socket, credentials, connections })
    }

    /// The access keys and the roles, as they are loaded at any time.
    pub fn directory(&self) -> Arc<ArcSwap<Directory>> {
        self.credentials.directory.clone()
    }

    /// Serves the port in `tasks`, until `end` turns true. It answers 503 until [`Port::open`].
    pub fn serve(
        self,
        config: &Config,
        api: Arc<NodeApi>,
        tls: Option<&Arc<NodeTls>>,
        tasks: &mut JoinSet<()>,
        mut end: watch::Receiver<bool>,
    ) -> Arc<Port> {
        let Self { socket, credentials, connections } = self;
        sts::describe_metrics();
        let client_address: Option<SocketAddr> = config.node.client_listen.parse().ok();
        let port = Arc::new(Port {
            api,
            budget: Budget::new((config.dynamodb.memory_mib as usize) << 20),
            handshakes: Handshakes::new(NAME, credentials.acceptor().or_else(|| tls.map(NodeTls::for_dynamodb))),
            credentials: credentials.clone(),
            idle: Duration::from_millis(config.dynamodb.idle_ms),
            transfer: Duration::from_millis(config.dynamodb.transfer_ms),
            origins: Origins::new(&config.dynamodb),
            allow_unused_attributes: config.dynamodb.allow_unused_attributes,
            client_port_on_loopback: client_address.filter(|address| address.ip().is_loopback()),
            max_age: Duration::from_millis(config.dynamodb.max_age_ms),
            quiet: Duration::from_millis(config.dynamodb.quiet_ms),
            grace: Duration::from_millis(config.timeouts.drain_ms) / 5,
            last_call: Mutex::new(Instant::now()),
            is_open: AtomicBool::new(false),
            suspended_until_us: AtomicU64::new(0),
            closing: watch::Sender::new(false),
        });

        let served = port.clone();
        let reload = Duration::from_millis(config.tls.reload_ms);
        tasks.spawn(async move {
            tokio::select! {
                () = served.accept(accepted(socket, NAME, connections)) => {}
                () = served.sample_memory() => {}
                () = credentials.watch(reload, served.api.node.clone()) => {}
                _ = end.wait_for(|end| *end) => {}
            }
        });
        port
    }
}

async fn until_closing(closing: &mut watch::Receiver<bool>) {
    let _ = closing.wait_for(|closing| *closing).await;
}

/// What the connections of the port share.
pub struct Port {
    pub(super) api: Arc<NodeApi>,
    pub(super) budget: Budget,
    pub(super) credentials: Arc<Credentials>,
    pub(super) transfer: Duration,
    pub(super) origins: Origins,
    pub(super) allow_unused_attributes: bool,
    /// The address of the clients' port, if only this machine can reach it.
    pub(super) client_port_on_loopback: Option<SocketAddr>,
    /// A connection ends after this time without a request.
    idle: Duration,
    /// A connection ends with its first response after this time, or after as little as half of it.
    max_age: Duration,
    /// See [`Port::until_quiet`].
    quiet: Duration,
    /// How long a connection may still begin a call after the port has closed.
    grace: Duration,
    /// When the last call began while the node was not serving.
    last_call: Mutex<Instant>,
    handshakes: Handshakes,
    is_open: AtomicBool,
    suspended_until_us: AtomicU64,
    /// Turns true when the node stops. Each connection and each call holds a receiver.
    closing: watch::Sender<bool>,
}

impl Port {
    /// Takes calls from now on.
    pub fn open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
    }

    /// Runs no further call for this time.
    pub(super) fn suspend(&self, seconds: u32) {
        let until_us = self.api.node.clock.now_us() + u64::from(seconds) * 1_000_000;
        self.suspended_until_us.store(until_us, Ordering::Relaxed);
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.api.node.clock.now_us() < self.suspended_until_us.load(Ordering::Relaxed)
    }

    /// Waits until no call has begun for `dynamodb.quiet_ms`, from now on. The node is handing over.
    pub async fn until_quiet(&self) {
        let mut until = Instant::now() + self.quiet;
        while Instant::now() < until {
            sleep_until(until).await;
            until = *self.last_call.lock() + self.quiet;
        }
    }

    pub(super) fn note_call(&self, began: Instant) {
        if !self.api.is_serving() {
            *self.last_call.lock() = began;
        }
    }

    /// Takes no more connections, and one more call on each open one. Waits until all calls are answered.
    pub async fn close(&self, timeout: Duration) {
        self.closing.send_replace(true);
        if tokio::time::timeout(timeout, self.closing.closed()).await.is_err() {
            tracing::warn!(
                target: "dynamo_node::dynamodb",
                "calls were not finished in time (timeouts.drain_ms); their clients see the connection close"
            );
        }
    }

    pub(super) fn check_open(&self) -> Result<(), ApiError> {
        let why = "the node is starting: nothing was read or written; try again, or ask another node";
        if self.is_open.load(Ordering::Relaxed) { Ok(()) } else { Err(ApiError::unavailable(why)) }
    }

    async fn sample_memory(&self) {
        loop {
            self.api.metrics.reserved.set(self.budget.reserved_bytes() as f64);
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Serves each connection in a task, until the port closes and all of them have ended.
    async fn accept(self: &Arc<Self>, incoming: impl Stream<Item = Connection>) {
        let mut incoming = Box::pin(incoming);
        let mut closing = self.closing.subscribe();
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(connection) = incoming.next() => {
                    connections.spawn(self.clone().serve(connection, closing.clone()));
                }
                Some(_) = connections.join_next() => {}
                () = until_closing(&mut closing) => break,
            }
        }

        // Closing the socket resets the connections that wait in it, and their clients may have sent a call.
        while let Some(Some(connection)) = incoming.next().now_or_never() {
            connections.spawn(self.clone().serve(connection, closing.clone()));
        }
        drop((incoming, closing));
        while connections.join_next().await.is_some() {}
    }

    async fn serve(self: Arc<Self>, connection: Connection, mut closing: watch::Receiver<bool>) {
        let opened = Instant::now();
        // Clients that have connected together do not come back together.
        let expires = opened + self.max_age.mul_f64(rand::random_range(0.5..=1.0));
        let mut grace_ends = pin!(until_closing(&mut closing).then(|()| sleep(self.grace)));
        let connection = tokio::select! {
            connection = self.handshakes.complete(connection) => connection,
            () = &mut grace_ends => None,
        };
        let Some(connection) = connection else { return };

        let from = connection.connect_info().address;
        let service = service_fn(|request| {
            let port = self.clone();
            let begun = self.closing.subscribe();
            // A task of its own outlives the connection, so a client that leaves does not cut a batch in half.
            tokio::spawn(async move {
                // `Port::close` waits for this receiver.
                let _begun = begun;
                port.exchange(request, from, opened, expires).await
            })
        });
        let limits = Http1Limits { idle: self.idle, transfer: self.transfer, buffer_bytes: BUFFER_BYTES };
        http1::serve(connection, limits, service, grace_ends).await;
    }
}
