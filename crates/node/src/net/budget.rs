//! Pools of memory, and the budget that bounds the memory of all HTTP requests of a port together.
//!
//! A signature can be checked only after the whole body has arrived. So bodies have a pool of their own, and take from
//! it as their bytes arrive. A client that stalls, or has no valid key, takes nothing from the calls that run.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_bucket_requests::memory::{BUFFERED_BYTES, holding};
use futures_util::FutureExt;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::unconstrained,
    time::timeout,
};

use crate::system::memory_pressure;

/// How long a call waits for memory. Calls reserve for their largest response, so a burst fills the pool for a moment.
/// Each connection has at most one waiting call.
const TIMEOUT: Duration = Duration::from_secs(1);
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

/// The memory of one HTTP API.
pub struct Budget {
    /// For bodies, until their calls begin.
    pub bodies: Pool,
    /// For calls, until their responses are sent.
    pub calls: Pool,
}

impl Budget {
    pub fn new(bytes: usize) -> Self {
        Self { bodies: Pool::new(bytes / 4), calls: Pool::new(bytes - bytes / 4) }
    }

    /// The bytes for bodies in a budget of so many MiB.
    pub fn for_bodies(mib: u64) -> usize {
        Self::new((mib as usize) << 20).bodies.bytes()
    }

    pub fn reserved_bytes(&self) -> usize {
        self.bodies.reserved_bytes() + self.calls.reserved_bytes()
    }
}

/// An amount of memory from which requests reserve. It only counts, and allocates nothing. Clones share the amount.
#[derive(Clone)]
pub struct Pool {
    free: Arc<Semaphore>,
    units: usize,
}

impl Pool {
    pub fn new(bytes: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(bytes / UNIT)), units: bytes / UNIT }
    }

    pub fn bytes(&self) -> usize {
        self.units * UNIT
    }

    pub fn reserved_bytes(&self) -> usize {
        (self.units - self.free.available_permits()) * UNIT
    }

    /// A request takes at most three quarters of the pool. So every valid request can run, the largest one at a time.
    fn units_for(&self, bytes: usize) -> u32 {
        bytes.div_ceil(UNIT).min(self.units / 4 * 3) as u32
    }

    /// What new work has to find free. It is more while the process is short of memory.
    fn units_to_begin(&self, bytes: usize) -> u32 {
        self.units_for(if bytes <= BUFFERED_BYTES { bytes } else { bytes.saturating_mul(memory_pressure::factor()) })
    }

    /// Waits a short time for memory, in the order of arrival.
    pub async fn reserve(&self, bytes: usize) -> Result<Reservation, Overrun> {
        timeout(TIMEOUT, self.queue(bytes)).await.map_err(|_| Overrun::Memory)
    }

    /// Waits for memory without a limit on the time. Nothing else gets memory while this waits.
    pub fn queue(&self, bytes: usize) -> impl Future<Output = Reservation> + Send + use<> {
        self.queue_for(self.units_to_begin(bytes))
    }

    fn queue_for(&self, units: u32) -> impl Future<Output = Reservation> + Send + use<> {
        self.free.clone().acquire_many_owned(units).map(|permit| Reservation(permit.ok()))
    }

    /// Takes memory that is free now.
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        let permit = self.free.clone().try_acquire_many_owned(self.units_to_begin(bytes)).ok()?;
        Some(Reservation(Some(permit)))
    }

    /// Counts memory that is in use already, until the result is dropped. If the pool lacks it, the pool grants nothing
    /// more until others have returned that much.
    pub fn owe(&self, bytes: usize) -> impl Send + use<> {
        // One poll either gets the memory, or enters the semaphore's queue, which then collects what comes back. The
        // result keeps both. `unconstrained` keeps tokio from skipping that poll for a task that has run for long.
        let mut queued = Box::pin(unconstrained(self.queue_for(self.units_for(bytes))));
        let granted = queued.as_mut().now_or_never();
        (granted, queued)
    }

    /// Enlarges a reservation to `bytes`. It does not wait, because growing reservations would wait for each other.
    pub fn grow(&self, reservation: &mut Reservation, bytes: usize) -> Result<(), Overrun> {
        let missing = self.units_for(bytes).saturating_sub(reservation.units() as u32);
        if missing == 0 {
            return Ok(());
        }
        let more = self.free.clone().try_acquire_many_owned(missing).map_err(|_| Overrun::Memory)?;
        match &mut reservation.0 {
            Some(permit) => permit.merge(more),
            None => reservation.0 = Some(more),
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

    /// Keeps the response's share until the returned bytes are dropped, and frees the rest now.
    pub fn attach(self, response: Bytes) -> Bytes {
        let units = response.len().div_ceil(UNIT).min(self.units());
        holding(response, self.0.and_then(|mut permit| permit.split(units)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_keeps_its_share_until_its_last_byte_is_dropped() {
        let budget = Budget::new(1 << 20);
        let response = budget.calls.reserve(usize::MAX).await.unwrap().attach(vec![0; 4096].into());
        let rest = response.slice(4095..);
        drop(response);
        assert_eq!(budget.reserved_bytes(), 4096);
        drop(rest);
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[test]
    fn a_pool_in_debt_grants_nothing_until_the_debt_is_covered() {
        let pool = Pool::new(100 << 10);
        let first = pool.try_reserve(60 << 10);
        let debt = pool.owe(70 << 10);
        assert!(pool.try_reserve(1).is_none());
        drop(first);
        assert_eq!(pool.reserved_bytes(), 70 << 10);
        drop(debt);
        assert_eq!(pool.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn bodies_that_fill_their_pool_hold_up_no_call() {
        let budget = Budget::new(1 << 20);
        let mut first = Reservation::default();
        let mut second = Reservation::default();
        budget.bodies.grow(&mut first, 100 << 10).unwrap();
        budget.bodies.grow(&mut first, 16 << 20).unwrap();
        assert_eq!(budget.bodies.grow(&mut second, 100 << 10), Err(Overrun::Memory));
        assert!(budget.calls.reserve(16 << 20).await.is_ok());
        drop(first);
        budget.bodies.grow(&mut second, 100 << 10).unwrap();
    }
}
