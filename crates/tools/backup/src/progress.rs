//! Tells the caller how far a command is.

use std::sync::Arc;

use parking_lot::Mutex;

/// What a command is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// It scans the cluster and writes parts.
    Backup,
    /// It reads parts back.
    Verify,
    /// It compares the cluster with a backup.
    Compare,
    /// It writes records into the cluster.
    Restore,
    /// It waits until the archive has reached the time to restore.
    Wait,
    /// It reads log segments of the archive, and checks them.
    CheckLog,
    /// It writes the changes of these log segments into the cluster.
    Replay,
}

/// The totals since a phase began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The phase that is under way.
    pub phase: Phase,
    /// The steps that are done. Their unit depends on the phase.
    pub done: u64,
    /// All steps of the phase.
    pub total: u64,
    /// The keys that were handled, changed or not.
    pub keys: u64,
    /// The bytes of these keys and their values.
    pub bytes: u64,
}

pub(crate) type Listener = Arc<dyn Fn(Progress) + Send + Sync>;

/// Adds up the progress of one phase.
pub(crate) struct Meter {
    listener: Listener,
    progress: Mutex<Progress>,
}

impl Meter {
    pub fn start(listener: &Listener, phase: Phase, total: u64) -> Self {
        let progress = Progress { phase, done: 0, total, keys: 0, bytes: 0 };
        listener(progress);
        Self { listener: listener.clone(), progress: Mutex::new(progress) }
    }

    /// A part of a long step is done, so the command has not stalled.
    pub fn report_activity(&self) {
        self.add(0, 0, 0);
    }

    pub fn add(&self, steps: u64, keys: u64, bytes: u64) {
        let mut progress = self.progress.lock();
        progress.done += steps;
        progress.keys += keys;
        progress.bytes += bytes;
        (self.listener)(*progress);
    }
}
