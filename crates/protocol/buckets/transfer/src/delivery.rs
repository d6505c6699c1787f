//! Delivers the hints for one target (§4.6).
//!
//! A *pass* reads the target's hints in key order, page by page, and sends them within a window and a rate. A hint is
//! dropped (compared and deleted) only after the target has confirmed that very state as durable. If the target goes
//! down, the pass continues from the same place when the target returns. Hints that were stored, left behind or changed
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
pub type Effects = SmallVec<[Effect; 4]>;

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

#[derive(Debug)]
struct InFlight {
    hint: HintMeta,
    due: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Listing {
    /// The next page is to be read.
    More,
    Reading,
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
/// let told = |effects: &mut Effects| effects.drain(..).collect::<Vec<_>>();
///
/// delivery.on_target_up(10, &mut effects);
/// assert_eq!(told(&mut effects), [Effect::ReadPage { after: None, limit: 128 }]);
/// let key = Bytes::from("cart/17");
/// delivery.on_page(vec![HintMeta { key: key.clone(), digest: 5, bytes: 300 }], true, 20, &mut effects);
/// assert_eq!(told(&mut effects), [Effect::Send { key: key.clone(), digest: 5 }]);
///
/// // A newer write of the record was kept meanwhile, and that was sent: state 6 may be dropped, and nothing else.
/// delivery.on_confirmed(&key, 6, 30, &mut effects);
/// assert_eq!(told(&mut effects), [Effect::Drop { key: key.clone(), digest: 6 }]);
/// delivery.on_dropped(&key, true, 40, &mut effects);
/// assert_eq!(told(&mut effects), [Effect::Idle]);
/// assert_eq!(delivery.progress().delivered, 1);
/// ```
#[derive(Debug)]
pub struct Delivery {
    target: NodeId,
    settings: DeliverySettings,
    up: bool,
    idle: bool,
    listing: Listing,
    /// The last key that was listed in this pass.
    after: Option<Bytes>,
    queue: VecDeque<HintMeta>,
    in_flight: Vec<InFlight>,
    /// Keys of confirmed hints whose `Drop` is not answered yet.
    dropping: Vec<Bytes>,
    /// Whether another pass is needed because something was stored or changed.
    again: bool,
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
            up: false,
            idle: false,
            listing: Listing::More,
            after: None,
            queue: VecDeque::new(),
            in_flight: Vec::new(),
            dropping: Vec::new(),
            again: false,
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
        if !self.up {
            self.up = true;
            self.failures = 0;
            self.pause_until = 0;
        }
        self.advance(now, effects);
    }

    /// The target cannot be reached. Hints that were sent and not confirmed are sent again when it is up.
    pub fn on_target_down(&mut self) {
        self.up = false;
        while let Some(sent) = self.in_flight.pop() {
            self.queue.push_front(sent.hint);
        }
    }

    /// A hint for the target was stored.
    pub fn on_hint_stored(&mut self, now: u64, effects: &mut Effects) {
        self.again = true;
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
        let Some(hint) = self.take(key) else { return };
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
        let Some(position) = self.in_flight.iter().position(|sent| sent.hint.key == key) else { return };
        let hint = self.in_flight.remove(position).hint;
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
        } else if self.take(key).is_none() {
            return;
        }
        if !dropped {
            self.again = true;
            // If the store fails to delete, this must not become a tight loop.
            self.pause_until = self.pause_until.max(now.saturating_add(self.settings.backoff_min_us));
        }
        self.advance(now, effects);
    }

    /// Time has passed; see [`Delivery::next_time`]. A call that is too early does nothing. Hints that stayed
    /// unanswered for too long are sent again after a pause, in their order.
    pub fn on_time(&mut self, now: u64, random: u64, effects: &mut Effects) {
        let silent: Vec<InFlight> = self.in_flight.extract_if(.., |sent| sent.due <= now).collect();
        if !silent.is_empty() {
            self.progress.refused += silent.len() as u64;
            for sent in silent.into_iter().rev() {
                self.queue.push_front(sent.hint);
            }
            self.back_off(now, random);
        }
        self.advance(now, effects);
    }

    /// When to call [`Delivery::on_time`] next, in microseconds. None while only an event from outside can help.
    pub fn next_time(&self) -> Option<u64> {
        if !self.up {
            return None;
        }
        let silence = self.in_flight.iter().map(|sent| sent.due).min();
        let room = self.in_flight.len() + self.dropping.len() < self.settings.window.max(1);
        let to_send = !self.queue.is_empty() && room;
        let to_list = self.queue.is_empty() && self.listing == Listing::More;
        let to_begin = self.pass_done() && (self.again || self.left_behind.is_some() || !self.idle);
        let work = if to_send {
            Some(self.pause_until.max(self.rate.allowed_at()))
        } else {
            (to_list || to_begin).then_some(self.pause_until)
        };
        silence.into_iter().chain(work).min()
    }

    /// Removes a hint whose delivery has ended, whether it is in flight or waits to be sent again.
    fn take(&mut self, key: &[u8]) -> Option<HintMeta> {
        if let Some(position) = self.in_flight.iter().position(|sent| sent.hint.key == key) {
            return Some(self.in_flight.remove(position).hint);
        }
        let position = self.queue.iter().position(|hint| hint.key == key)?;
        self.queue.remove(position)
    }

    fn pass_done(&self) -> bool {
        let nothing = self.queue.is_empty() && self.in_flight.is_empty() && self.dropping.is_empty();
        nothing && self.listing == Listing::End
    }

    fn advance(&mut self, now: u64, effects: &mut Effects) {
        if !self.up || now < self.pause_until {
            return;
        }
        if self.pass_done() {
            if let Some(random) = self.left_behind.take() {
                self.again = true;
                return self.back_off(now, random);
            }
            if self.again {
                self.again = false;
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
        while self.in_flight.len() + self.dropping.len() < self.settings.window.max(1) && self.rate.allows() {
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
