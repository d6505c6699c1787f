//! Lets a client that keeps to one node read its own writes in an index.
//!
//! DynamoDB does not promise that. But there the network hides the lag, and applications and their tests rely on it.
//! So a node remembers which keys of an index its last writes have touched. Before it reads such a key, it delivers
//! the logs of these writes itself. Other reads are not delayed.

use std::collections::{BTreeSet, VecDeque};

use dynamo_item::{TableId, partition_of};
use futures_util::{StreamExt, future::select, stream};
use parking_lot::Mutex;

use crate::delivery::shipping::{ShipmentsByTarget, Target, load_missing, send};
use crate::{
    Backend, TableSchema,
    backend::CONCURRENCY,
    definition::{Consumer, Table},
};

const TOUCHES_MAX: usize = 1024;
/// An older write has reached its indexes, unless the cluster is in trouble.
const RECENT_MS: u64 = 2000;
/// A read delivers the logs of the newest writes only. Once in `RECENT_MS` it may deliver all, as after a test's load.
const LOGS_MAX: usize = 32;
/// How many logs a read loads at a time.
const READS_IN_FLIGHT: usize = 8;
/// It loads no more once it has this much to send.
const SHIPMENTS_BYTES: usize = 2 << 20;
/// After this time the read goes on with the index as it is.
const WAIT_MS: u64 = 1000;

/// Stands for a partition key of an index. Nodes exchange these numbers.
pub fn key_hash(partition_key: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(partition_key)
}

/// The last writes that this node has coordinated.
#[derive(Default)]
pub struct OwnWrites(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    /// The oldest first.
    touches: VecDeque<Touch>,
    /// The number of the last one.
    last_number: u64,
    /// From when on a read may deliver more than `LOGS_MAX` logs.
    unlimited_from_ms: u64,
}

/// A write's change of one key of an index.
struct Touch {
    number: u64,
    index: TableId,
    key_hash: u64,
    /// The partition of the written item.
    from: u16,
    at_ms: u64,
}

impl OwnWrites {
    /// A write to a partition has changed an entry of an index, under a partition key with this [`key_hash`].
    pub fn note(&self, index: TableId, key_hash: u64, from: u16, now_ms: u64) {
        let Recent { touches, last_number, .. } = &mut *self.0.lock();
        *last_number += 1;
        if touches.len() == TOUCHES_MAX {
            touches.pop_front();
        }
        touches.push_back(Touch { number: *last_number, index, key_hash, from, at_ms: now_ms });
    }

    /// Prepares the read of one partition key of an index, or of all. A failure only leaves the index as it is.
    pub async fn deliver<S: TableSchema>(
        &self,
        backend: &dyn Backend,
        table: &Table<S>,
        consumer: Consumer,
        partition_key: Option<&[u8]>,
    ) {
        let key_hash = partition_key.map(key_hash);
        // The read need not wait for writes that come after this point.
        let last_number = self.0.lock().last_number;
        let is_relevant = |touch: &Touch| {
            touch.index == consumer.id
                && key_hash.is_none_or(|hash| hash == touch.key_hash)
                && touch.number <= last_number
        };
        let logs = self.0.lock().logs(is_relevant, backend.now_ms());
        if !logs.is_empty() {
            let only = partition_key.map(|key| partition_of(backend.partitions(), key));
            select(Box::pin(deliver_logs(backend, table, consumer, logs, only)), backend.sleep(WAIT_MS)).await;
            // Only now, because a second read of the key must not overtake the delivery.
            self.0.lock().touches.retain(|touch| !is_relevant(touch));
        }
    }
}

/// Sends to one target, or to all.
async fn deliver_logs<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    consumer: Consumer,
    logs: BTreeSet<u16>,
    only: Option<u16>,
) {
    let load = |from| load_missing(backend, table, consumer, from);
    let mut loads = stream::iter(logs).map(load).buffer_unordered(READS_IN_FLIGHT).boxed();
    let mut by_target = ShipmentsByTarget::new();
    let mut bytes = 0;
    while let Some(loaded) = loads.next().await
        && bytes < SHIPMENTS_BYTES
    {
        let (shipments, _) = loaded.unwrap_or_default();
        for (target, shipment) in shipments {
            if only.is_none_or(|only| only == target.partition) {
                bytes += shipment.bytes();
                by_target.entry(target).or_default().push(shipment);
            }
        }
    }
    let send = |(target, shipments): (Target, _)| send(backend, target.partition, shipments, false);
    stream::iter(by_target).map(send).buffer_unordered(CONCURRENCY).boxed().count().await;
}

impl Recent {
    /// The partitions whose logs have the relevant touches.
    fn logs(&mut self, is_relevant: impl Fn(&Touch) -> bool, now_ms: u64) -> BTreeSet<u16> {
        while self.touches.pop_front_if(|touch| touch.at_ms + RECENT_MS < now_ms).is_some() {}
        let limit = if now_ms >= self.unlimited_from_ms { TOUCHES_MAX } else { LOGS_MAX };
        let newest = self.touches.iter().rev().filter(|touch| is_relevant(touch)).take(limit);
        let logs: BTreeSet<u16> = newest.map(|touch| touch.from).collect();
        if logs.len() > LOGS_MAX {
            self.unlimited_from_ms = now_ms + RECENT_MS;
        }
        logs
    }
}
