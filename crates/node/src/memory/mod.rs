//! The memory for the requests of buckets, of scans and of peers: `limits.memory_mib` (docs/internals/ENGINE.md). The
//! two HTTP APIs have a [`Budget`](crate::net::budget::Budget) each for their bodies and responses.
//!
//! The memory is divided into pools, by what makes it come back. A request may hold memory of one pool while it waits
//! for a later one in [`NodeMemory`], and never the other way round. So no requests wait for each other in a circle.

pub mod grpc;
mod inflow;
mod known_sizes;

use std::time::Duration;

use bytes::Bytes;
use dynamo_bucket_requests::{
    Refused,
    memory::{BUFFERED_BYTES, UNCOUNTED_BYTES, holding, when_sent},
};
use tokio::time::{sleep, timeout};

pub use self::{inflow::Inflow, known_sizes::KnownSizes};
use crate::{
    config::LimitsConfig,
    net::budget::{Pool, Reservation},
};

/// How often a task checks for free memory.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The pools of a node.
pub struct NodeMemory {
    /// For the messages of sessions, until they are answered.
    sessions: Pool,
    /// The same for gRPC calls.
    calls: Pool,
    /// For the records that this node coordinates, until the client has its response.
    records: Pool,
    /// For the records that peers have asked for, until they are sent.
    replies: Pool,
    /// For the large messages of peers, while they arrive.
    from_peers: Pool,
    /// Small amounts come from here first, so that large ones don't keep them out. Nothing waits for this pool.
    small: Pool,
    /// The size of each link's pool for the writes that wait in its queue.
    pub link_bytes: usize,
    /// The sizes of large records.
    pub known: KnownSizes,
}

impl NodeMemory {
    pub fn new(limits: &LimitsConfig) -> Self {
        let sixteenth_bytes = ((limits.request_mib() as usize) << 20) / 16;
        Self {
            sessions: Pool::new(2 * sixteenth_bytes),
            calls: Pool::new(3 * sixteenth_bytes),
            records: Pool::new(6 * sixteenth_bytes),
            replies: Pool::new(3 * sixteenth_bytes),
            from_peers: Pool::new(sixteenth_bytes),
            small: Pool::new(sixteenth_bytes),
            link_bytes: 3 * sixteenth_bytes,
            known: KnownSizes::new(),
        }
    }

    /// The memory for the messages of gRPC calls.
    pub fn for_calls_bytes(&self) -> usize {
        self.calls.bytes()
    }

    pub fn reserved_bytes(&self) -> usize {
        let Self { sessions, calls, records, replies, from_peers, small, .. } = self;
        [sessions, calls, records, replies, from_peers, small].into_iter().map(Pool::reserved_bytes).sum()
    }

    fn try_reserve(&self, pool: &Pool, bytes: usize) -> Option<Reservation> {
        if bytes <= BUFFERED_BYTES
            && let Some(reservation) = self.small.try_reserve(bytes)
        {
            return Some(reservation);
        }
        pool.try_reserve(bytes)
    }

    /// Polls for memory. A large amount at the head of a queue would keep out all the requests that can't queue.
    async fn wait(&self, pool: &Pool, bytes: usize, time_limit: Duration) -> Result<Reservation, Refused> {
        let granted = async {
            loop {
                match self.try_reserve(pool, bytes) {
                    Some(reservation) => return reservation,
                    None => sleep(POLL_INTERVAL).await,
                }
            }
        };
        timeout(time_limit, granted).await.map_err(|_| Refused::no_memory())
    }

    /// Memory for a request that this node coordinates, if it is free now.
    pub fn for_request(&self, bytes: usize) -> Option<Reservation> {
        self.try_reserve(&self.records, bytes)
    }

    /// Waits for the memory of a request that this node coordinates. The request must hold none meanwhile.
    pub async fn wait_for_request(&self, bytes: usize, timeout: Duration) -> Result<Reservation, Refused> {
        self.wait(&self.records, bytes, timeout).await
    }

    /// Counts a part of a reply to a peer, with the copy that is sent. Returns false if there is no memory for it.
    #[inline]
    pub fn hold_reply(&self, part: &mut Bytes) -> bool {
        if part.len() <= UNCOUNTED_BYTES {
            return true;
        }
        let Some(reservation) = self.try_reserve(&self.replies, when_sent(part.len(), 1)) else { return false };
        *part = holding(std::mem::take(part), reservation);
        true
    }

    /// Waits for memory for a reply.
    pub async fn wait_for_reply(&self, bytes: usize, timeout: Duration) -> Result<Reservation, Refused> {
        self.wait(&self.replies, bytes, timeout).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn of_16_mib() -> NodeMemory {
        NodeMemory::new(&LimitsConfig { memory_mib: 16, ..LimitsConfig::default() })
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_keep_out_neither_small_ones_nor_peers() {
        let memory = of_16_mib();
        let full = [memory.for_request(1 << 30).unwrap(), memory.for_request(3 << 19).unwrap()];
        assert_eq!(memory.wait_for_request(1 << 20, POLL_INTERVAL * 100).await.err(), Some(Refused::no_memory()));
        assert!(memory.for_request(BUFFERED_BYTES).is_some() && memory.hold_reply(&mut vec![0; 1 << 20].into()));
        let (granted, ()) = tokio::join!(memory.wait_for_request(1 << 30, POLL_INTERVAL * 100), async { drop(full) });
        drop(granted.unwrap());
        assert_eq!(memory.reserved_bytes(), 0);
    }

    #[test]
    fn a_reply_counts_with_its_copy_until_it_is_dropped() {
        let memory = of_16_mib();
        let mut first = Bytes::from(vec![0; 1 << 20]);
        let mut second = first.clone();
        assert!(memory.hold_reply(&mut first) && !memory.hold_reply(&mut second));
        assert_eq!(memory.reserved_bytes(), 2 << 20);
        drop(first);
        assert!(memory.hold_reply(&mut second));
    }
}
