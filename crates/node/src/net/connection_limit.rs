//! Decides how many connections a port keeps: up to its limit, and fewer while the node is nearly out of memory.
//!
//! At its limit, a port for clients closes an [idle](super::idle) connection to take a new one. It refuses the new one
//! only if all are in use.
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
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{self, sleep_until},
};

use super::idle::{Activity, Choice, IDLE_MIN, IdleConnections};
use crate::system::memory_pressure;

/// The name of the peers' port. It neither sheds a connection, nor closes an idle one.
pub const PEER_PORT: &str = "peer";

/// So few connections are not what fills the memory, and they stay.
const NEVER_SHED: usize = 64;

/// How long a new connection waits for a chosen one to close. A session that waits for memory does not read.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Refused and closed connections are logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The permits of one port.
pub struct ConnectionLimit {
    port: &'static str,
    free: Arc<Semaphore>,
    /// The port sheds connections only while fewer permits than this are free.
    crowded_below: usize,
    /// `None` for the peers' port.
    idle: Option<Arc<IdleConnections>>,
    /// Until then no new connection waits for one to become idle, because the last one has done so in vain.
    no_waiting_until: Mutex<time::Instant>,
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
            "New connections that were closed because the port had its limit, and none was idle"
        );
        describe_counter!("dynamo_connections_shed_total", "Connections closed because memory was nearly used up");
        Arc::new(Self {
            port,
            free: Arc::new(Semaphore::new(limit)),
            crowded_below: if port == PEER_PORT { 0 } else { limit.saturating_sub(NEVER_SHED) },
            idle: if port == PEER_PORT { None } else { Some(IdleConnections::new(port)) },
            no_waiting_until: Mutex::new(time::Instant::now()),
            open: gauge!("dynamo_connections", "port" => port),
            refused: counter!("dynamo_connections_refused_total", "port" => port),
            shed: counter!("dynamo_connections_shed_total", "port" => port),
            last_logged: Mutex::new(None),
        })
    }

    /// A permit for a new connection. `None` if the port has its limit, and no connection is idle.
    pub async fn take(self: &Arc<Self>) -> Option<ConnectionPermit> {
        let permit = match (self.free.clone().try_acquire_owned(), &self.idle) {
            (Ok(permit), _) => Some(permit),
            (Err(_), Some(idle)) => self.make_room(idle).await,
            (Err(_), None) => None,
        };
        let Some(permit) = permit else {
            self.report_refusal();
            return None;
        };
        self.open.increment(1);
        let activity = self.idle.as_ref().map(IdleConnections::add);
        Some(ConnectionPermit { limit: self.clone(), activity, is_shed: false, _permit: permit })
    }

    /// Closes an idle connection, and takes its permit. If they have all just been used, it waits to see whether one
    /// stays idle.
    async fn make_room(&self, idle: &IdleConnections) -> Option<OwnedSemaphorePermit> {
        let arrived = time::Instant::now();
        let may_wait = arrived >= *self.no_waiting_until.lock();
        loop {
            let until = match idle.choose() {
                Choice::Chosen => time::Instant::now() + CLOSE_TIMEOUT,
                Choice::NotBefore(time) if may_wait && time <= arrived + IDLE_MIN => time,
                Choice::NotBefore(_) | Choice::AllBusy => break,
            };
            tokio::select! {
                biased;
                permit = self.free.clone().acquire_owned() => return permit.ok(),
                () = idle.spared() => {}
                () = sleep_until(until) => {}
            }
        }

        // The connections in the backlog are refused at once. Otherwise each would wait behind all the others.
        if may_wait {
            *self.no_waiting_until.lock() = time::Instant::now() + arrived.elapsed();
        }
        None
    }

    fn report_refusal(&self) {
        self.refused.increment(1);
        if is_log_due(&self.last_logged) {
            tracing::warn!(
                target: "dynamo_node::connections",
                port = self.port,
                "the port has its limit of connections and all are in use, so new ones are closed (not each is \
                 logged): nothing was read from them; raise limits.connections or dynamodb.connections, or the limit \
                 of open files"
            );
        }
    }
}

/// Counts a connection towards its port's limit.
pub struct ConnectionPermit {
    limit: Arc<ConnectionLimit>,
    /// `None` on the peers' port.
    pub activity: Option<Arc<Activity>>,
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
        if let Some(activity) = &self.activity {
            activity.forget();
        }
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

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_waits_until_another_has_stayed_idle_and_takes_its_place() {
        let limit = ConnectionLimit::new("test", 1);
        let first = limit.take().await.unwrap();
        let activity = first.activity.clone().unwrap();
        let closing = async {
            poll_fn(|cx| activity.poll_closed(cx)).await;
            drop(first);
        };
        let began = time::Instant::now();
        assert!(tokio::join!(limit.take(), closing).0.is_some());
        assert_eq!(began.elapsed(), IDLE_MIN);
    }

    #[tokio::test(start_paused = true)]
    async fn after_one_new_connection_has_waited_in_vain_the_next_are_refused_at_once() {
        let limit = ConnectionLimit::new("test", 1);
        let first = limit.take().await.unwrap();
        let activity = first.activity.clone().unwrap();
        tokio::spawn(async move {
            loop {
                time::sleep(IDLE_MIN / 10).await;
                drop(activity.call());
            }
        });
        let began = time::Instant::now();
        for _ in 0..3 {
            assert!(limit.take().await.is_none());
        }
        assert_eq!(began.elapsed(), IDLE_MIN);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_link_of_a_peer_stays() {
        let limit = ConnectionLimit::new(PEER_PORT, 1);
        let link = limit.take().await.unwrap();
        time::advance(10 * IDLE_MIN).await;
        assert!(limit.take().await.is_none() && link.activity.is_none());
    }
}
