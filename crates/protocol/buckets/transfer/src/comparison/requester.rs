//! What all requests of a comparison share: the name, the budget, and the statistics so far.

use dynamo_merkle::Call;

use super::{ComparisonEffect, ComparisonEffects, ComparisonSettings, Moved};
use crate::message::{SyncRequest, SyncRequestBody};

/// Sends the requests of one comparison.
#[derive(Debug)]
pub(super) struct Requester {
    /// Names the partition and the comparison. Its step is the last I/O id.
    call: Call,
    pub(super) epoch: u64,
    pub(super) settings: ComparisonSettings,
    pub(super) budget: Budget,
    pub(super) moved: Moved,
}

impl Requester {
    pub(super) fn new(call: Call, epoch: u64, settings: ComparisonSettings) -> Requester {
        Requester { call, epoch, settings, budget: Budget::default(), moved: Moved::default() }
    }

    /// Whether a response with this name belongs to this comparison.
    pub(super) fn is_own(&self, call: Call) -> bool {
        call.partition == self.call.partition && call.exchange == self.call.exchange
    }

    /// A new number for each request, read and merge. It tells late or repeated results from those that are awaited.
    pub(super) fn io_id(&mut self) -> u32 {
        self.call.step = self.call.step.wrapping_add(1);
        self.call.step
    }

    /// Sends a request under a new I/O id, and returns that id.
    pub(super) fn request(&mut self, body: SyncRequestBody, effects: &mut ComparisonEffects) -> u32 {
        let step = self.io_id();
        let call = Call { step, ..self.call };
        self.send(SyncRequest { call, epoch: self.epoch, body }, effects);
        step
    }

    pub(super) fn send(&mut self, request: SyncRequest, effects: &mut ComparisonEffects) {
        self.moved.requests += 1;
        effects.push(ComparisonEffect::Request(request));
    }

    /// When the response to a request that is sent now is due.
    pub(super) fn due(&self, now: u64) -> u64 {
        now.saturating_add(self.settings.reply_timeout_us)
    }

    /// Reserves bytes for a fetch, a page or a push. Settle this when the real number is known.
    pub(super) fn reserve(&mut self) -> Option<u32> {
        self.budget.reserve(self.settings.fetch_bytes)
    }
}

/// The number of bytes that may still be moved.
#[derive(Debug, Default)]
pub(super) struct Budget {
    /// Negative after a record that was larger than the rest of the budget.
    left: i64,
}

impl Budget {
    pub(super) fn grant(&mut self, bytes: u64) {
        self.left = self.left.saturating_add_unsigned(bytes);
    }

    pub(super) fn left(&self) -> u64 {
        self.left.max(0) as u64
    }

    fn reserve(&mut self, bytes_max: u32) -> Option<u32> {
        if self.left <= 0 {
            return None;
        }
        let reserved = self.left.min(bytes_max.into()) as u32;
        self.left -= i64::from(reserved);
        Some(reserved)
    }

    /// Replaces a reservation by the bytes that were really moved.
    pub(super) fn settle(&mut self, reserved: u32, bytes: u64) {
        self.left = self.left.saturating_add(reserved.into()).saturating_sub_unsigned(bytes);
    }
}
