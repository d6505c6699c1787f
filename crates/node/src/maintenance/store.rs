//! Translates the keeper's requests into engine operations, and their results back, with the help of [`Task`]. Runs on
//! the engine's threads.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_keeping::{Asked, KEYS, Task, meta_key};
use dynamo_maintenance::{Kept, StoreAsk, StoreDone, Trees, registry};
use dynamo_merkle::Tree;
use dynamo_ring::{Partition, ring_config::RingConfig};
use dynamo_storage::{Outcome, Read, StoreError};
use dynamo_version::Mode;
use parking_lot::Mutex;

use super::{MaintenanceEvent, MaintenanceQueue};
use crate::{
    local_node::LocalNode,
    store::{Done, LocalStore},
};

/// The hash trees of the engine.
pub struct LocalTrees<'a>(pub &'a LocalStore);

impl Trees for LocalTrees<'_> {
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree)) {
        self.0.with_tree(Partition(partition), read);
    }
}

/// Reads the keeper's state from the disk. The second part is for rollback detection: what the node remembers of other
/// nodes' starts, which of its incarnations is free of suspicion, and the nonces of its own starts.
///
/// # Errors
/// It can't be read.
pub fn kept(node: &LocalNode, first: &RingConfig) -> anyhow::Result<(Kept, [Option<Bytes>; 3])> {
    let get = |key: &str| match node.store.read_now(&Read::Meta { key: meta_key(key) }) {
        Ok(Outcome::Meta(value)) => Ok(value),
        Ok(_) => unreachable!("meta is answered with meta"),
        Err(error) => Err(anyhow::Error::new(error).context("the ring's value on this disk can't be read")),
    };
    let [state, known, lives, whole, starts, clear, lots] = KEYS.map(get);
    let fences = first.ring().partitions().iter().map(|partition| node.store.fence(partition)).collect();
    let register = registry::Kept { state: state?, known: known?, lives: lives? };
    Ok((Kept { register, whole: whole?, fences }, [starts?, clear?, lots?]))
}

/// One request of the keeper. The engine may need several operations for it.
#[derive(Debug)]
pub struct Pending {
    events: MaintenanceQueue,
    ticket: u64,
    task: Mutex<Task>,
}

impl std::fmt::Debug for MaintenanceQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KeeperEvents")
    }
}

impl Pending {
    /// Starts the request. The maintenance task is told about the end.
    pub fn begin(node: &Arc<LocalNode>, events: &MaintenanceQueue, ticket: u64, ask: StoreAsk) {
        if let StoreAsk::Spent { retired, .. } = &ask
            && retired.is_empty()
            && node.store.counters().tombstones() == 0
        {
            // If no key was ever deleted and no node is gone, few names can be removed. Reading all records for them
            // is not worth it.
            let nothing = StoreDone::Spent { items: vec![], go_on: None, bytes: 0 };
            return events.send(MaintenanceEvent::Stored(ticket, nothing));
        }
        let mode_of = |bucket: &str| node.buckets.get(bucket).map_or(Mode::Siblings, |bucket| bucket.mode);
        let (task, asked) = match Task::begin(ask, mode_of) {
            Ok(begun) => begun,
            Err(done) => return events.send(MaintenanceEvent::Stored(ticket, done)),
        };
        let pending = Arc::new(Pending { events: events.clone(), ticket, task: Mutex::new(task) });
        for asked in asked {
            let done = Done::Maintenance(pending.clone());
            let taken = match asked {
                Asked::Op(op) => node.store.submit(op, done),
                Asked::Read(read) => node.store.read(read, done),
            };
            if let Err((done, busy)) = taken {
                done.not_taken(busy);
            }
        }
    }

    /// The engine has finished one of the operations. Called on the engine's threads.
    pub fn done(&self, result: Result<Outcome, StoreError>) {
        if let Err(error) = &result {
            tracing::debug!(target: "dynamo_node::keeping::store", %error, "the store failed the keeper");
        }
        let done = self.task.lock().done(result);
        if let Some(done) = done {
            self.events.send(MaintenanceEvent::Stored(self.ticket, done));
        }
    }
}
