//! Finds ports for the nodes that a test starts.

use std::{
    net::TcpListener,
    sync::atomic::{AtomicU16, Ordering},
};

/// A run gives each of its clusters the next port.
const CLUSTERS_MAX: u16 = 10;

/// The first of some ports that are free on the addresses of this many nodes. No two tests of this process share one.
pub fn free(nodes: u16) -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let first = 3100 + (std::process::id() % 80) as u16 * 10;
    let is_free = |port: u16| {
        let addresses =
            (1..=nodes).flat_map(|host| [0, 1000, 2000].map(|above| format!("127.0.0.{host}:{}", port + above)));
        addresses.into_iter().all(|address| TcpListener::bind(address).is_ok())
    };
    let mut starts = (0..50).map(|_| first + NEXT.fetch_add(CLUSTERS_MAX, Ordering::Relaxed));
    starts.find(|start| (*start..start + CLUSTERS_MAX).all(is_free)).expect("a free port")
}
