//! Detects silent nodes by their connections. A paused process or a lost machine refuses nothing: its connections stay
//! open, and the only sign is that no data arrives. A busy node that takes long for one answer still sends others.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts what a connection receives, so that no clock has to be read each time.
pub(crate) struct Liveness {
    /// How often data has arrived.
    heard: AtomicU64,
    /// The value of `heard` when the node was found silent.
    silent_at: AtomicU64,
}

impl Liveness {
    pub(crate) fn new() -> Self {
        Self { heard: AtomicU64::new(0), silent_at: AtomicU64::new(u64::MAX) }
    }

    /// Data has arrived.
    pub(crate) fn heard(&self) {
        self.heard.fetch_add(1, Relaxed);
    }

    /// The present count, to compare with later.
    pub(crate) fn count(&self) -> u64 {
        self.heard.load(Relaxed)
    }

    /// Whether no data has arrived since `count` was read. The caller has waited long enough by then, so the node
    /// counts as silent until data arrives.
    pub(crate) fn none_since(&self, count: u64) -> bool {
        let none = self.count() == count;
        if none {
            self.silent_at.store(count, Relaxed);
        }
        none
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
        liveness.heard();
        assert!(!liveness.none_since(before) && !liveness.is_silent());
        assert!(liveness.none_since(liveness.count()) && liveness.is_silent());
        liveness.heard();
        assert!(!liveness.is_silent());
    }
}
