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

struct Allowance {
    bytes: f64,
    reserve: f64,
    refilled: Instant,
    /// In bytes per second: the rate while the node has clients, and while it has none.
    share: u64,
    highest: u64,
    /// Bytes that were taken from the share since maintenance last asked.
    moved: u64,
    /// The node's count of requests, and when it last rose.
    requests: (u64, Instant),
    clients_until: Instant,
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
            moved: 0,
            requests: (0, now),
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
        let (before, rose) = allowance.requests;
        if requests > before {
            let last_but_one = if requests > before + 1 { now } else { rose };
            allowance.requests = (requests, now);
            allowance.clients_until = last_but_one + QUIET;
        }
        if allowance.moved > 0 || allowance.yields(now) && allowance.bytes <= 0.0 {
            allowance.share = share(take(&mut allowance.moved));
        }
    }

    /// Waits until a page may be read, or until `check` fails. While scans yield, the result keeps the next page
    /// waiting: the size of a page is known only afterwards, so all of them would otherwise begin at once.
    pub(crate) async fn turn(
        &self,
        check: impl Fn() -> Result<(), Refused>,
    ) -> Result<Option<MutexGuard<'_, ()>>, Refused> {
        let wait = async {
            let first = self.queue.lock().await;
            loop {
                check()?;
                match self.allows() {
                    Some(yields) => return Ok(yields.then_some(first)),
                    None => sleep(POLL_INTERVAL).await,
                }
            }
        };
        timeout(DELAY_MAX, wait).await.unwrap_or(Ok(None))
    }

    /// If something is left: whether scans yield at present.
    fn allows(&self) -> Option<bool> {
        let mut allowance = self.allowance.lock();
        let now = allowance.refill();
        (allowance.bytes > 0.0).then(|| allowance.yields(now))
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
            allowance.moved += taken as u64;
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
