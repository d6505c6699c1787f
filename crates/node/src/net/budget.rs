//! Bounds the memory of all HTTP requests of a port together.
//!
//! A signature can be checked only after the whole body has arrived. So bodies have a pool of their own, and take from
//! it as their bytes arrive. A client that stalls, or has no valid key, takes nothing from the calls that run.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// How long a call waits for memory. Calls reserve for their largest answer, so a burst fills the pool for a moment.
/// Each connection has at most one waiting call.
const PATIENCE: Duration = Duration::from_secs(1);
/// The bytes of one permit.
const UNIT: usize = 1024;

/// The limit that a request has met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overrun {
    /// Its body is too large.
    Size,
    /// Its body did not arrive in time.
    Time,
    /// Its body is cut off, or is not valid HTTP.
    Framing,
    /// Other requests use the memory.
    Memory,
}

pub struct Budget {
    /// For bodies, until their calls begin.
    pub bodies: Pool,
    /// For calls, until their answers are sent.
    pub calls: Pool,
}

impl Budget {
    pub fn new(bytes: usize) -> Self {
        Self { bodies: Pool::new(bytes / 4), calls: Pool::new(bytes - bytes / 4) }
    }

    pub fn reserved_bytes(&self) -> usize {
        [&self.bodies, &self.calls].iter().map(|pool| (pool.units - pool.free.available_permits()) * UNIT).sum()
    }
}

#[derive(Clone)]
pub struct Pool {
    free: Arc<Semaphore>,
    units: usize,
}

impl Pool {
    fn new(bytes: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(bytes / UNIT)), units: bytes / UNIT }
    }

    /// A request takes at most three quarters of the pool. So every valid request can run, the largest one at a time.
    fn units_for(&self, bytes: usize) -> u32 {
        bytes.div_ceil(UNIT).min(self.units / 4 * 3) as u32
    }

    /// Waits for memory, in the order of arrival.
    pub async fn reserve(&self, bytes: usize) -> Result<Reservation, Overrun> {
        match timeout(PATIENCE, self.free.clone().acquire_many_owned(self.units_for(bytes))).await {
            Ok(Ok(permit)) => Ok(Reservation(Some(permit))),
            _ => Err(Overrun::Memory),
        }
    }

    /// Enlarges a reservation to `bytes`. It does not wait, because growing reservations would wait for each other.
    pub fn grow(&self, reservation: &mut Reservation, bytes: usize) -> Result<(), Overrun> {
        let missing = self.units_for(bytes).saturating_sub(reservation.units() as u32);
        let more = self.free.clone().try_acquire_many_owned(missing).map_err(|_| Overrun::Memory)?;
        match &mut reservation.0 {
            Some(permit) => permit.merge(more),
            none => *none = Some(more),
        }
        Ok(())
    }
}

/// Memory that returns to its pool when this is dropped.
#[derive(Default)]
pub struct Reservation(Option<OwnedSemaphorePermit>);

impl Reservation {
    fn units(&self) -> usize {
        self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Keeps the answer's share until the returned bytes are dropped, and frees the rest now.
    pub fn attach(self, answer: Bytes) -> Bytes {
        let units = answer.len().div_ceil(UNIT).min(self.units());
        let _share = self.0.and_then(|mut permit| permit.split(units));
        Bytes::from_owner(Attached { answer, _share })
    }
}

struct Attached {
    answer: Bytes,
    _share: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Attached {
    fn as_ref(&self) -> &[u8] {
        &self.answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_keeps_its_share_until_its_last_byte_is_dropped() {
        let budget = Budget::new(1 << 20);
        let answer = budget.calls.reserve(usize::MAX).await.unwrap().attach(vec![0; 4096].into());
        let rest = answer.slice(4095..);
        drop(answer);
        assert_eq!(budget.reserved_bytes(), 4096);
        drop(rest);
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn bodies_that_fill_their_pool_hold_up_no_call() {
        let (budget, mut first, mut second) = (Budget::new(1 << 20), Reservation::default(), Reservation::default());
        budget.bodies.grow(&mut first, 100 << 10).unwrap();
        budget.bodies.grow(&mut first, 16 << 20).unwrap();
        assert_eq!(budget.bodies.grow(&mut second, 100 << 10), Err(Overrun::Memory));
        assert!(budget.calls.reserve(16 << 20).await.is_ok());
        drop(first);
        budget.bodies.grow(&mut second, 100 << 10).unwrap();
    }
}
