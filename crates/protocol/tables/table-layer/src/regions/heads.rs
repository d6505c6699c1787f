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
    /// A random number of this process, and how much news it has had.
    count: (u64, u64),
    /// By log and partition: the last position, and the number of that news.
    logs: BTreeMap<TableId, BTreeMap<u16, (u64, u64)>>,
}

impl Heads {
    /// A write has appended to a log.
    pub fn on_logged(&self, Logged { partition, log, last, .. }: Logged) {
        if !self.is_watched.load(Ordering::Relaxed) {
            return;
        }
        let State { count, logs } = &mut *self.state.lock();
        if let Some(partitions) = logs.get_mut(&log) {
            count.1 += 1;
            partitions.insert(partition, (last, count.1));
            self.has_grown.raise();
        }
    }

    /// See [`LocalCall::Watch`](super::calls::LocalCall::Watch).
    pub async fn watch(
        &self,
        backend: &dyn Backend,
        tables: &[TableId],
        since: (u64, u64),
    ) -> ((u64, u64), Vec<Grown>) {
        self.is_watched.store(!tables.is_empty(), Ordering::Relaxed);
        let has_news = {
            let State { count, logs } = &mut *self.state.lock();
            count.0 = if count.0 == 0 { backend.random() | 1 } else { count.0 };
            *logs = tables.iter().map(|id| (id.log(), logs.remove(&id.log()).unwrap_or_default())).collect();
            *count != since
        };
        if !has_news {
            select(Box::pin(self.has_grown.wait()), backend.sleep(WAIT_MS)).await;
        }
        let state = self.state.lock();
        let after = if state.count.0 == since.0 { since.1 } else { 0 };
        let heads =
            state.logs.iter().flat_map(|(log, its)| its.iter().map(|(partition, head)| (*log, *partition, *head)));
        let grown = heads.filter(|(.., (_, number))| *number > after);
        (state.count, grown.map(|(log, partition, (last, _))| ((log, partition), last)).collect())
    }
}
