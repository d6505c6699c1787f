//! Delivers the hints for one target (§4.6).
//!
//! A *pass* reads the target's hints in key order, page by page, and sends them within a window and a rate. A hint is
//! dropped (compared and deleted) only after the target has confirmed that very state as durable. If the target goes
//! down, the pass continues at the same key when the target returns. Hints that were stored, left behind or changed
//! meanwhile cause another pass. When a pass leaves nothing, the machine is idle. After a crash of this node only the
//! sends that were not confirmed are repeated.
//!
//! Bounds: at most a page plus a window of hints are in memory. The rest stays on disk and is read later.

use std::collections::VecDeque;

use bytes::Bytes;
use dynamo_ring::NodeId;
use smallvec::SmallVec;

use crate::rate::Rate;

/// Limits for delivering hints to one target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DeliverySettings {
    /// The most hints that are sent and not yet dropped; at least 1. Each event looks at all of them, so use hundreds,
    /// not thousands.
    pub window: usize,
    /// How many hints are read at once; at least 1.
    pub page: usize,
    /// The rate, in bytes per second of the hints' sizes ([`HintMeta::bytes`]).
    pub bytes_per_s: u64,
    /// How many bytes may be sent at once after a rest. A single hint that is larger is sent all the same, and paid off
    /// afterwards.
    pub burst_bytes: u64,
    /// The first pause after a failure, in microseconds. It doubles with each failure that follows without a success. A
    /// pause lasts at least half of this, and the rest is random.
    pub backoff_min_us: u64,
    /// The longest pause, in microseconds.
    pub backoff_max_us: u64,
    /// How long a sent hint may stay unanswered, in microseconds. After that it counts as refused.
    pub confirm_timeout_us: u64,
}

/// A hint as the store lists it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HintMeta {
    /// The record's key, as the hint store has it. Pages are sorted by it.
    pub key: Bytes,
    /// Digest of the state to deliver, as far as the list knows it. It is returned in [`Effect::Send`], and nothing
    /// relies on it.
    pub digest: u64,
    /// Its size for the rate, in bytes.
    pub bytes: u32,
}

/// Why a hint was not delivered. The first three reasons apply to all hints, so delivery pauses. With the others, only
/// this hint waits for the next pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The target cannot be reached.
    Unreachable,
    /// The target's disk is full.
    DiskFull,
    /// The target has too much to do.
    Overloaded,
    /// The target is no longer a replica of the key.
    Sealed,
    /// The hint's own record is damaged.
    Corrupt,
    /// The target cannot make sense of this hint.
    Invalid,
}

impl Refusal {
    /// Whether other hints would be refused, too.
    fn concerns_target(self) -> bool {
        matches!(self, Refusal::Unreachable | Refusal::DiskFull | Refusal::Overloaded)
    }
}

/// What the driver has to do for a [`Delivery`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Read the next hints for the target, sorted by key. Answer with [`Delivery::on_page`] or
    /// [`Delivery::on_page_failed`].
    ReadPage {
        /// Only keys greater than this. None means from the first.
        after: Option<Bytes>,
        /// At most this many hints.
        limit: usize,
    },
    /// Send the hint as it is stored now. The target has to make it durable before it confirms. Answer with
    /// [`Delivery::on_confirmed`] and the digest of what was sent, with [`Delivery::on_refused`], or with
    /// [`Delivery::on_dropped`] if the hint is gone.
    Send {
        /// The record's key.
        key: Bytes,
        /// The digest from the list.
        digest: u64,
    },
    /// Delete the hint if it would still deliver a state with this digest. Answer with [`Delivery::on_dropped`].
    Drop {
        /// The record's key.
        key: Bytes,
        /// Digest of the state that the target confirmed.
        digest: u64,
    },
    /// Nothing is left to deliver, as far as is known. The driver has nothing to do.
    Idle,
}

/// Effects in the order in which to carry them out.
pub type Effects = SmallVec<Effect, 4>;

/// What was done so far, for people and metrics.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Hints that the target confirmed. A hint that changed meanwhile and was sent again counts again.
    pub delivered: u64,
    /// Their sizes together, in bytes.
    pub delivered_bytes: u64,
    /// Hints that were refused or not answered in time.
    pub refused: u64,
    /// Hints that were sent and not answered yet.
    pub in_flight: usize,
}

/// A hint that was sent and is not answered yet.
#[derive(Debug)]
struct InFlight {
    hint: HintMeta,
    due: u64,
}

/// How far the present pass has read the store's hints.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Listing {
    /// The next page is to be read.
    More,
    /// A page is being read.
    Reading,
    /// The last page has been read.
    End,
}

/// Delivers the hints for one target (§4.6).
///
/// Times are microseconds of the driver's monotonic clock. `random` is any number, a new one each time. It makes the
/// pauses of nodes that fail together differ.
///
/// ```
/// use bytes::Bytes;
/// use dynamo_ring::NodeId;
/// use dynamo_transfer::{Delivery, DeliverySettings, Effect, Effects, HintMeta};
///
/// let settings = DeliverySettings {
///     window: 64,
///     page: 128,
///     bytes_per_s: 16 << 20,
///     burst_bytes: 4 << 20,
///     backoff_min_us: 100_000,
///     backoff_max_us: 10_000_000,
///     confirm_timeout_us: 5_000_000,
/// };
/// let mut delivery = Delivery::new(NodeId(3), settings, 0);
/// let mut effects = Effects::new();
/// let drain = |effects: &mut Effects| effects.drain(..).collect::<Vec<_>>();
///
/// delivery.on_target_up(10, &mut effects);
/// assert_eq!(drain(&mut effects), [Effect::ReadPage { after: None, limit: 128 }]);
/// let key = Bytes::from("cart/17");
/// delivery.on_page(vec![HintMeta { key: key.clone(), digest: 5, bytes: 300 }], true, 20, &mut effects);
/// assert_eq!(drain(&mut effects), [Effect::Send { key: key.clone(), digest: 5 }]);
///
/// // A newer write of the record was kept meanwhile, and that was sent: state 6 may be dropped, and nothing else.
/// delivery.on_confirmed(&key, 6, 30, &mut effects);
/// assert_eq!(drain(&mut effects), [Effect::Drop { key: key.clone(), digest: 6 }]);
/// delivery.on_dropped(&key, true, 40, &mut effects);
/// assert_eq!(drain(&mut effects), [Effect::Idle]);
/// assert_eq!(delivery.progress().delivered, 1);
/// ```
#[derive(Debug)]
pub struct Delivery {
    target: NodeId,
    settings: DeliverySettings,
    is_target_up: bool,
    idle: bool,
    listing: Listing,
    /// The last key that was listed in this pass.
    after: Option<Bytes>,
    /// Hints that were listed, and wait to be sent.
    queue: VecDeque<HintMeta>,
    in_flight: Vec<InFlight>,
    /// Keys of confirmed hints whose `Drop` is not answered yet.
    dropping: Vec<Bytes>,
    /// Whether another pass is needed because something was stored or changed.
    needs_another_pass: bool,
    /// Set if another pass is needed after a pause, because hints were left behind. Holds the random number for that
    /// pause.
    left_behind: Option<u64>,
    /// Failures in a row.
    failures: u32,
    /// Nothing is sent, and no pass begins, before this time.
    pause_until: u64,
    rate: Rate,
    progress: Progress,
}

impl Delivery {
    /// A machine that begins as soon as the target is up ([`Delivery::on_target_up`]). It finds out by itself which
    /// hints there are.
    pub fn new(target: NodeId, settings: DeliverySettings, now: u64) -> Delivery {
        Delivery {
            target,
            settings,
            is_target_up: false,
            idle: false,
            listing: Listing::More,
            after: None,
            queue: VecDeque::new(),
            in_flight: Vec::new(),
            dropping: Vec::new(),
            needs_another_pass: false,
            left_behind: None,
            failures: 0,
            pause_until: 0,
            rate: Rate::new(settings.bytes_per_s, settings.burst_bytes, now),
            progress: Progress::default(),
        }
    }

    /// The target of the hints.
    pub fn target(&self) -> NodeId {
        self.target
    }

    /// What was done so far.
    pub fn progress(&self) -> Progress {
        Progress { in_flight: self.in_flight.len(), ..self.progress }
    }

    /// Whether nothing is left to deliver, as far as is known.
    pub fn is_idle(&self) -> bool {
        self.idle
    }

    /// Changes the rate, in bytes per second. A controller that yields to foreground work uses this (§6.5).
    pub fn set_rate(&mut self, bytes_per_s: u64, now: u64) {
        self.rate.set(bytes_per_s, now);
    }

    /// The target can be reached. A pause after earlier failures ends.
    pub fn on_target_up(&mut self, now: u64, effects: &mut Effects) {
        if !self.is_target_up {
            self.is_target_up = true;
            self.failures = 0;
            self.pause_until = 0;
        }
        self.advance(now, effects);
    }

    /// The target cannot be reached. Hints that were sent and not confirmed are sent again when it is up.
    pub fn on_target_down(&mut self) {
        self.is_target_up = false;
        while let Some(sent) = self.in_flight.pop() {
            self.queue.push_front(sent.hint);
        }
    }

    /// A hint for the target was stored.
    pub fn on_hint_stored(&mut self, now: u64, effects: &mut Effects) {
        self.needs_another_pass = true;
        self.idle = false;
        self.advance(now, effects);
    }

    /// The response to [`Effect::ReadPage`], sorted by key. `end` says that there are no more. A page that was not
    /// asked for is ignored.
    pub fn on_page(&mut self, page: Vec<HintMeta>, end: bool, now: u64, effects: &mut Effects) {
        if self.listing != Listing::Reading {
            return;
        }
        if let Some(last) = page.last() {
            self.after = Some(last.key.clone());
        }
        self.listing = if end || page.is_empty() { Listing::End } else { Listing::More };
        self.queue.extend(page);
        self.advance(now, effects);
    }

    /// The page could not be read. It is read again after a pause.
    pub fn on_page_failed(&mut self, now: u64, random: u64, effects: &mut Effects) {
        if self.listing == Listing::Reading {
            self.listing = Listing::More;
            self.back_off(now, random);
            self.advance(now, effects);
        }
    }

    /// The target holds the state with this digest, as durably as it was asked to. Late confirmations count, and
    /// duplicates do no harm.
    pub fn on_confirmed(&mut self, key: &[u8], digest: u64, now: u64, effects: &mut Effects) {
        let Some(hint) = self.remove_hint(key) else { return };
        self.failures = 0;
        self.progress.delivered += 1;
        self.progress.delivered_bytes += u64::from(hint.bytes);
        self.dropping.push(hint.key.clone());
        effects.push(Effect::Drop { key: hint.key, digest });
        self.advance(now, effects);
    }

    /// The target, or this node's own disk, refused a hint. If the reason concerns this hint alone, it is left for the
    /// next pass, so that it does not hold up the others. A refusal of a hint that is not under way is ignored.
    pub fn on_refused(&mut self, key: &[u8], refusal: Refusal, now: u64, random: u64, effects: &mut Effects) {
        let Some(hint) = self.remove_in_flight(key) else { return };
        self.progress.refused += 1;
        if refusal.concerns_target() {
            self.queue.push_front(hint);
            self.back_off(now, random);
        } else {
            self.left_behind = Some(random);
        }
        self.advance(now, effects);
    }

    /// The response to [`Effect::Drop`], or to [`Effect::Send`] if the hint is gone. `dropped` is false if the stored
    /// hint has another digest by now, or could not be deleted. Another pass then sends it again.
    pub fn on_dropped(&mut self, key: &[u8], dropped: bool, now: u64, effects: &mut Effects) {
        if let Some(position) = self.dropping.iter().position(|dropping| dropping == key) {
            self.dropping.swap_remove(position);
        } else if self.remove_hint(key).is_none() {
            return;
        }
        if !dropped {
            self.needs_another_pass = true;
            // If the store fails to delete, this must not become a tight loop.
            self.pause_until = self.pause_until.max(now.saturating_add(self.settings.backoff_min_us));
        }
        self.advance(now, effects);
    }

    /// Time has passed; see [`Delivery::next_time`]. A call that is too early does nothing. Hints that stayed
    /// unanswered for too long are sent again after a pause, in their order.
    pub fn on_time(&mut self, now: u64, random: u64, effects: &mut Effects) {
        let timed_out: Vec<InFlight> = self.in_flight.extract_if(.., |sent| sent.due <= now).collect();
        if !timed_out.is_empty() {
            self.progress.refused += timed_out.len() as u64;
            for sent in timed_out.into_iter().rev() {
                self.queue.push_front(sent.hint);
            }
            self.back_off(now, random);
        }
        self.advance(now, effects);
    }

    /// When to call [`Delivery::on_time`] next, in microseconds. None while only an event from outside can help.
    pub fn next_time(&self) -> Option<u64> {
        if !self.is_target_up {
            return None;
        }
        let next_timeout = self.in_flight.iter().map(|sent| sent.due).min();
        [next_timeout, self.next_work_time()].into_iter().flatten().min()
    }

    /// When `advance` will have something to do, if no event comes before.
    fn next_work_time(&self) -> Option<u64> {
        if !self.queue.is_empty() && self.has_room_in_window() {
            return Some(self.pause_until.max(self.rate.allowed_at()));
        }
        let has_to_list = self.queue.is_empty() && self.listing == Listing::More;
        let has_to_end_pass =
            self.is_pass_done() && (self.needs_another_pass || self.left_behind.is_some() || !self.idle);
        (has_to_list || has_to_end_pass).then_some(self.pause_until)
    }

    /// Removes a hint whose delivery has ended, whether it is in flight or waits to be sent again.
    fn remove_hint(&mut self, key: &[u8]) -> Option<HintMeta> {
        if let Some(hint) = self.remove_in_flight(key) {
            return Some(hint);
        }
        let position = self.queue.iter().position(|hint| hint.key == key)?;
        self.queue.remove(position)
    }

    fn remove_in_flight(&mut self, key: &[u8]) -> Option<HintMeta> {
        let position = self.in_flight.iter().position(|sent| sent.hint.key == key)?;
        Some(self.in_flight.remove(position).hint)
    }

    fn has_room_in_window(&self) -> bool {
        self.in_flight.len() + self.dropping.len() < self.settings.window.max(1)
    }

    fn is_pass_done(&self) -> bool {
        self.listing == Listing::End && self.queue.is_empty() && self.in_flight.is_empty() && self.dropping.is_empty()
    }

    /// Ends or begins a pass, reads the next page, and sends hints, as far as each is due.
    fn advance(&mut self, now: u64, effects: &mut Effects) {
        if !self.is_target_up || now < self.pause_until {
            return;
        }

        if self.is_pass_done() {
            if let Some(random) = self.left_behind.take() {
                // The target would refuse the same hints again at once, so the next pass comes after a pause.
                self.needs_another_pass = true;
                return self.back_off(now, random);
            }
            if self.needs_another_pass {
                self.needs_another_pass = false;
                self.after = None;
                self.listing = Listing::More;
            } else if !self.idle {
                self.idle = true;
                effects.push(Effect::Idle);
            }
        }

        if self.listing == Listing::More && self.queue.is_empty() {
            self.listing = Listing::Reading;
            effects.push(Effect::ReadPage { after: self.after.clone(), limit: self.settings.page.max(1) });
        }
        self.send(now, effects);
    }

    fn send(&mut self, now: u64, effects: &mut Effects) {
        self.rate.refill(now);
        while self.has_room_in_window() && self.rate.allows() {
            let Some(hint) = self.queue.pop_front() else { break };
            self.rate.spend(hint.bytes);
            effects.push(Effect::Send { key: hint.key.clone(), digest: hint.digest });
            self.in_flight.push(InFlight { hint, due: now.saturating_add(self.settings.confirm_timeout_us) });
        }
    }

    /// Exponential back-off. The upper half of each pause is random.
    fn back_off(&mut self, now: u64, random: u64) {
        // Many sends of one window fail together. They count as one failure.
        if now < self.pause_until {
            return;
        }
        let doubled = self.settings.backoff_min_us.saturating_mul(1 << self.failures.min(32));
        let longest = doubled.min(self.settings.backoff_max_us).max(1);
        self.failures = self.failures.saturating_add(1);
        self.pause_until = now.saturating_add(longest / 2 + random % (longest / 2 + 1));
    }
}
