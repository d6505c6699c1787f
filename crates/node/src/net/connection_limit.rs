//! Decides how many connections a port keeps: up to its limit, and fewer while the node is nearly out of memory.
//!
//! No pool counts the buffers and the small requests of a connection, and a crowd of busy ones can outgrow any limit.
//! Closing connections gives that memory back.

use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::system::memory_pressure;

/// The name of the peers' port. It never sheds a connection.
pub const PEER_PORT: &str = "peer";

/// So few connections are not what fills the memory, and they stay.
const NEVER_SHED: usize = 64;

/// Refused and shed connections are logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The permits of one port.
pub struct ConnectionLimit {
    port: &'static str,
    free: Arc<Semaphore>,
    /// The port sheds connections only while fewer permits than this are free.
    crowded_below: usize,
    open: Gauge,
    refused: Counter,
    shed: Counter,
    last_logged: Mutex<Option<Instant>>,
}

impl ConnectionLimit {
    pub fn new(port: &'static str, limit: usize) -> Arc<Self> {
        describe_gauge!("dynamo_connections", "Open connections, by port");
        describe_counter!(
            "dynamo_connections_refused_total",
            "Connections closed at once because the port had its limit"
        );
        describe_counter!("dynamo_connections_shed_total", "Connections closed because memory was nearly used up");
        Arc::new(Self {
            port,
            free: Arc::new(Semaphore::new(limit)),
            crowded_below: if port == PEER_PORT { 0 } else { limit.saturating_sub(NEVER_SHED) },
            open: gauge!("dynamo_connections", "port" => port),
            refused: counter!("dynamo_connections_refused_total", "port" => port),
            shed: counter!("dynamo_connections_shed_total", "port" => port),
            last_logged: Mutex::new(None),
        })
    }

    /// `None` if the port has its limit.
    pub fn take(self: &Arc<Self>) -> Option<ConnectionPermit> {
        let Ok(permit) = self.free.clone().try_acquire_owned() else {
            self.refused.increment(1);
            return None;
        };
        self.open.increment(1);
        Some(ConnectionPermit { limit: self.clone(), is_shed: false, _permit: permit })
    }
}

/// Counts a connection towards its port's limit.
pub struct ConnectionPermit {
    limit: Arc<ConnectionLimit>,
    is_shed: bool,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionPermit {
    /// Sheds the connection if memory is nearly used up. Call it before each read, so that busy connections go first.
    ///
    /// # Errors
    /// The connection has to end.
    pub fn may_read(&mut self) -> io::Result<()> {
        let ConnectionLimit { port, free, crowded_below, shed, last_logged, .. } = &*self.limit;
        if !self.is_shed && free.available_permits() < *crowded_below && memory_pressure::is_critical() {
            self.is_shed = true;
            shed.increment(1);
            if is_log_due(last_logged) {
                tracing::warn!(
                    target: "dynamo_node::connections",
                    port,
                    "memory is nearly used up, so busy connections are closed: raise the memory limit, or let clients \
                     open fewer connections"
                );
            }
        }
        if self.is_shed { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok(()) }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.limit.open.decrement(1);
    }
}

/// Whether enough time has passed to log again.
pub(super) fn is_log_due(last_logged: &Mutex<Option<Instant>>) -> bool {
    let mut last_logged = last_logged.lock();
    let is_due = last_logged.is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
    if is_due {
        *last_logged = Some(Instant::now());
    }
    is_due
}
