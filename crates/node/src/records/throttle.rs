//! Makes scans yield to requests (§6.5). While this node has clients, its pages keep to their share of the background
//! rate. Otherwise they go at the highest rate. A step of a leader's background task counts as a page.
//!
//! Only a page's coordinator waits, before it asks any peer. So a low rate never makes a peer look lost.

use std::{mem::take, time::Duration};

use dynamo_bucket_requests::Refused;
use parking_lot::Mutex;
use tokio::{
    sync::{Mutex as Queue, MutexGuard},
    time::{Instant, sleep, timeout},
};

use crate::config::BackgroundConfig;

/// No page waits longer, so no client runs into its timeout.
const DELAY_MAX: Duration = Duration::from_secs(10);
/// How often the first waiting page checks the allowance.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A node has no clients if it has answered at most one request in this time. A page may make that one itself.
/// The controller of the background rate needs up to twelve seconds to notice such a silence.
const QUIET: Duration = Duration::from_secs(1);
/// The allowance grows to this many seconds of the lowest rate, so a small listing never waits.
const RESERVE_S: f64 = 8.0;
/// Pages that have waited for [`DELAY_MAX`] overdraw the allowance. It falls to at most this many bytes below zero.
const DEBT_MAX: f64 = (16 << 20) as f64;

/// Delays the pages of one node.
pub struct Throttle {
    allowance: Mutex<Allowance>,
    /// The waiting pages, in their order. The limit of open calls bounds them.
    queue: Queue<()>,
}

/// A token bucket of bytes.
struct Allowance {
    /// Negative while pages have overdrawn it.
    bytes: f64,
    /// The most that `bytes` grows to.
    reserve: f64,
    refilled: Instant,
    /// The rate in bytes per second while the node has clients.
    share: u64,
    /// The rate while it has none.
    highest: u64,
    /// Bytes that were taken from the share since maintenance last asked.
    taken_from_share: u64,
    /// The node's count of requests.
    requests: u64,
    /// When that count last rose.
    last_request: Instant,
    /// The node counts as one with clients until this time.
    clients_until: Instant,
    /// Until this time its requests count as those of a restore or a bulk delete.
    stores_until: Instant,
}

impl Throttle {
    /// Starts with the full reserve.
    pub fn new(config: &BackgroundConfig) -> Self {
        let now = Instant::now();
        let reserve = config.rate_min_bytes_per_s as f64 * RESERVE_S;
        let allowance = Allowance {
            bytes: reserve,
            reserve,
            refilled: now,
            share: config.rate_min_bytes_per_s,
            highest: config.rate_max_bytes_per_s,
            taken_from_share: 0,
            requests: 0,
            last_request: now,
            clients_until: now,
            stores_until: now,
        };
        Self { allowance: Mutex::new(allowance), queue: Queue::new(()) }
    }

    /// The maintenance task calls this on each tick, with the number of requests since the start. While scans yield,
    /// `share` gets the bytes that they have read since the last call, and returns their new rate.
    pub fn update(&self, requests: u64, share: impl FnOnce(u64) -> u64) {
        let mut allowance = self.allowance.lock();
        let now = allowance.refill();
        if requests > allowance.requests {
            // One request alone may be a page's own. So the quiet time counts from the last request but one.
            let last_but_one = if requests > allowance.requests + 1 { now } else { allowance.last_request };
            allowance.clients_until = last_but_one + QUIET;
            allowance.requests = requests;
            allowance.last_request = now;
        }

        let is_exhausted = allowance.yields(now) && allowance.bytes <= 0.0;
        if allowance.taken_from_share > 0 || is_exhausted {
            allowance.share = share(take(&mut allowance.taken_from_share));
        }
    }

    /// Waits until a page may be read, or until `check` fails. While scans yield, the result keeps the next page
    /// waiting: the size of a page is known only afterwards, so all of them would otherwise begin at once.
    pub(crate) async fn wait_for_allowance(
        &self,
        check: impl Fn() -> Result<(), Refused>,
    ) -> Result<Option<MutexGuard<'_, ()>>, Refused> {
        let wait = async {
            let first = self.queue.lock().await;
            loop {
                check()?;
                match self.yields_if_allowed() {
                    Some(yields) => return Ok(yields.then_some(first)),
                    None => sleep(POLL_INTERVAL).await,
                }
            }
        };
        timeout(DELAY_MAX, wait).await.unwrap_or(Ok(None))
    }

    /// Waits until a step of background work may run. It keeps no other step waiting meanwhile.
    pub(crate) async fn wait(&self) {
        // Only the check can fail.
        let _ = self.wait_for_allowance(|| Ok(())).await;
    }

    /// Whether scans yield at present. `None` while the allowance is used up.
    fn yields_if_allowed(&self) -> Option<bool> {
        let mut allowance = self.allowance.lock();
        let now = allowance.refill();
        if allowance.bytes > 0.0 { Some(allowance.yields(now)) } else { None }
    }

    /// The present rate.
    pub(crate) fn bytes_per_s(&self) -> u64 {
        self.allowance.lock().rate(Instant::now())
    }

    /// This many bytes were read for a page.
    pub(crate) fn charge(&self, bytes: usize) {
        let mut allowance = self.allowance.lock();
        let now = allowance.refill();
        let taken = (bytes as f64).min(allowance.bytes + DEBT_MAX);
        allowance.bytes -= taken;
        if allowance.yields(now) {
            allowance.taken_from_share += taken as u64;
        }
    }

    /// A record was stored. Such writes keep the disk busy, so they look like slow requests of clients. The scans of
    /// the same restore or bulk delete must not yield to them.
    pub(super) fn note_store(&self) {
        // Longer than `QUIET`, because maintenance counts the requests a tick later.
        self.allowance.lock().stores_until = Instant::now() + QUIET * 3 / 2;
    }
}

impl Allowance {
    /// Whether scans have to keep to their share: the node has clients, and stores no records.
    fn yields(&self, now: Instant) -> bool {
        (self.stores_until..self.clients_until).contains(&now)
    }

    fn rate(&self, now: Instant) -> u64 {
        if self.yields(now) { self.share } else { self.highest }
    }

    /// Adds what was earned since the last call. Returns the time.
    fn refill(&mut self) -> Instant {
        let now = Instant::now();
        let rate = self.rate(now);
        self.bytes = (self.bytes + rate as f64 * (now - self.refilled).as_secs_f64()).min(self.reserve);
        self.refilled = now;
        now
    }
}
