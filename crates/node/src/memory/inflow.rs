//! Reserves the memory of a message in frames before its connection reads it.

use std::{
    task::{Context, Poll, ready},
    time::Duration,
};

use dynamo_bucket_requests::memory::{BUFFERED_BYTES, UNCOUNTED_BYTES};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::timeout;

use super::NodeMemory;
use crate::net::budget::{Pool, Reservation};

/// A smaller message of a peer counts as a buffer of its link. The ring limits the number of links.
const LINK_BUFFER_BYTES: usize = 2 << 20;
/// A peer's message is read after this time in any case. Otherwise a peer that hangs in the middle of a message would
/// hold up the links of the others.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// The memory for the next message of one connection.
pub struct Inflow {
    pool: Pool,
    /// Small messages try this pool first.
    small: Pool,
    /// A message up to this size needs no reservation.
    uncounted_bytes: usize,
    /// After this time, the message is read without a reservation.
    timeout: Duration,
    /// The wait in the queue of `pool`, while it lasts.
    waiting: Option<BoxFuture<'static, Reservation>>,
    reserved: Option<Reservation>,
}

impl Inflow {
    pub fn of_session(memory: &NodeMemory) -> Self {
        let pool = memory.sessions.clone();
        let small = memory.small.clone();
        Self { pool, small, uncounted_bytes: UNCOUNTED_BYTES, timeout: Duration::MAX, waiting: None, reserved: None }
    }

    pub fn of_peer(memory: &NodeMemory) -> Self {
        let pool = memory.from_peers.clone();
        Self { pool, uncounted_bytes: LINK_BUFFER_BYTES, timeout: PEER_TIMEOUT, ..Self::of_session(memory) }
    }

    /// For [`Incoming::poll_memory`](dynamo_frames::Incoming::poll_memory).
    #[inline]
    pub fn poll_room(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        if bytes <= self.uncounted_bytes || self.reserved.is_some() { Poll::Ready(()) } else { self.reserve(cx, bytes) }
    }

    fn reserve(&mut self, cx: &mut Context<'_>, bytes: usize) -> Poll<()> {
        if self.waiting.is_none() {
            if bytes <= BUFFERED_BYTES {
                self.reserved = self.small.try_reserve(bytes);
            }
            if self.reserved.is_none() {
                self.reserved = self.pool.try_reserve(bytes);
            }
            if self.reserved.is_some() {
                return Poll::Ready(());
            }
        }

        // A timeout gives an empty reservation.
        let queue = || timeout(self.timeout, self.pool.queue(bytes)).map(Result::unwrap_or_default).boxed();
        self.reserved = Some(ready!(self.waiting.get_or_insert_with(queue).poll_unpin(cx)));
        self.waiting = None;
        Poll::Ready(())
    }

    /// The memory of the message that has just arrived.
    #[inline]
    pub fn take(&mut self) -> Option<Reservation> {
        self.reserved.take()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::memory::tests::of_16_mib;

    async fn gets_room(inflow: &mut Inflow, bytes: usize) -> bool {
        timeout(PEER_TIMEOUT * 100, poll_fn(|cx| inflow.poll_room(cx, bytes))).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_waits_until_an_earlier_message_is_answered_and_a_peer_goes_on() {
        let memory = of_16_mib();
        let [mut first, mut second, mut third] = [(); 3].map(|()| Inflow::of_session(&memory));
        assert!(gets_room(&mut first, 3 << 20).await);
        let unanswered = first.take();
        assert!(!gets_room(&mut second, 1 << 20).await && gets_room(&mut third, BUFFERED_BYTES).await);
        drop(unanswered);
        assert!(gets_room(&mut second, 1 << 20).await);

        let [mut hanging, mut other] = [(); 2].map(|()| Inflow::of_peer(&memory));
        assert!(gets_room(&mut hanging, 3 << 20).await && gets_room(&mut other, 3 << 20).await);
    }
}
