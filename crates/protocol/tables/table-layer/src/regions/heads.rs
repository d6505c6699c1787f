//! Tells the replicator which of the logs that this node leads have grown. News may get lost with the node, so the
//! replicator also asks each partition now and then.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use dynamo_item::{TableId, log::Logged};
use futures_util::future::select;
use parking_lot::Mutex;

use super::calls::Grown;
use crate::{Backend, delivery::waiting::Signal};

/// How long a watch waits for news.
const WAIT_MS: u64 = 1000;

/// The last positions of the logs that a replicator has asked about.
#[derive(Default)]
pub struct Heads {
    is_watched: AtomicBool,
    state: Mutex<State>,
    has_grown: Signal,
}

#[derive(Default)]
struct State {
    /// A random number of this process, which shows a restart to the replicator. 0 until the first watch.
    process: u64,
    /// How often a watched log has grown.
    updates: u64,
    /// By log and partition.
    logs: BTreeMap<TableId, BTreeMap<u16, Head>>,
}

struct Head {
    /// The log's last position.
    last: u64,
    /// [`State::updates`] when the log reached it.
    update: u64,
}

impl Heads {
    /// A write has appended to a log.
    pub fn on_logged(&self, Logged { partition, log, last, .. }: Logged) {
        if !self.is_watched.load(Ordering::Relaxed) {
            return;
        }
        let State { updates, logs, .. } = &mut *self.state.lock();
        if let Some(partitions) = logs.get_mut(&log) {
            *updates += 1;
            partitions.insert(partition, Head { last, update: *updates });
            self.has_grown.raise();
        }
    }

    /// See [`LocalCall::Watch`](super::calls::LocalCall::Watch). `since` is the process and its count of updates, as
    /// the last response had them.
    pub async fn watch(
        &self,
        backend: &dyn Backend,
        tables: &[TableId],
        since: (u64, u64),
    ) -> ((u64, u64), Vec<Grown>) {
        self.is_watched.store(!tables.is_empty(), Ordering::Relaxed);
        let has_changes = {
            let State { process, updates, logs } = &mut *self.state.lock();
            if *process == 0 {
                *process = backend.random() | 1;
            }
            // Forgets the logs that the replicator no longer watches.
            *logs = tables.iter().map(|id| (id.log(), logs.remove(&id.log()).unwrap_or_default())).collect();
            (*process, *updates) != since
        };
        if !has_changes {
            select(Box::pin(self.has_grown.wait()), backend.sleep(WAIT_MS)).await;
        }

        let state = self.state.lock();
        let (known_process, known_updates) = since;
        let known_updates = if known_process == state.process { known_updates } else { 0 };
        let mut grown = Vec::new();
        for (log, partitions) in &state.logs {
            for (partition, head) in partitions {
                if head.update > known_updates {
                    grown.push(((*log, *partition), head.last));
                }
            }
        }
        ((state.process, state.updates), grown)
    }
}
