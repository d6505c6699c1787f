//! Detects silent nodes by their connections. A paused process or a lost machine refuses nothing: its connections stay
//! open, and the only sign is that no data arrives. A busy node that takes long for one answer still sends others.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts what a connection receives, so that no clock has to be read each time.
pub(crate) struct Liveness {
    /// How often data has arrived.
    received: AtomicU64,
    /// The value of `received` when the node was found silent.
    silent_at: AtomicU64,
}

impl Liveness {
    pub(crate) fn new() -> Self {
        Self { received: AtomicU64::new(0), silent_at: AtomicU64::new(u64::MAX) }
    }

    /// Data has arrived.
    pub(crate) fn note_received(&self) {
        self.received.fetch_add(1, Relaxed);
    }

    /// The present count, to compare with later.
    pub(crate) fn count(&self) -> u64 {
        self.received.load(Relaxed)
    }

    /// Whether no data has arrived since `count` was read. The caller has waited long enough by then, so the node
    /// counts as silent until data arrives.
    pub(crate) fn none_since(&self, count: u64) -> bool {
        let is_silent = self.count() == count;
        if is_silent {
            self.silent_at.store(count, Relaxed);
        }
        is_silent
    }

    /// Whether the node was found silent, and no data has arrived since.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent_at.load(Relaxed) == self.count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_counts_as_silent_until_data_arrives() {
        let liveness = Liveness::new();
        assert!(!liveness.is_silent());
        let before = liveness.count();
        liveness.note_received();
        assert!(!liveness.none_since(before) && !liveness.is_silent());
        assert!(liveness.none_since(liveness.count()) && liveness.is_silent());
        liveness.note_received();
        assert!(!liveness.is_silent());
    }
}
