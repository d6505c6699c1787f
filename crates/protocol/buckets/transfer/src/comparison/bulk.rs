//! Copies a whole partition to a node that has nothing of it: pages in order of keys, without looking at trees.
//!
//! One page is asked for at a time, and the next as soon as one came. Meanwhile the pages that came are merged. The
//! exchange that follows finds what was written behind the copy's position.

use std::collections::VecDeque;

use dynamo_merkle::{Key, PeerError};

use super::requester::Requester;
use super::{ComparisonEffect, ComparisonEffects};
use crate::message::{Page, Record, SyncRequestBody, fitting};

#[derive(Debug)]
struct PendingRequest {
    io_id: u32,
    reserved: u32,
    due: u64,
}

#[derive(Debug)]
struct Merging {
    io_id: u32,
    keys: u32,
    bytes: u64,
    up_to: Option<Key>,
    done: bool,
}

/// A bulk copy. It has at most `in_flight` pages in memory.
#[derive(Debug)]
pub(super) struct Bulk {
    after: Option<Key>,
    pending: Option<PendingRequest>,
    /// In order of keys.
    merging: VecDeque<Merging>,
    end: bool,
    /// All keys up to this one are merged durably.
    merged_up_to: Option<Key>,
    /// Records that could not be read or merged.
    pub(super) lost: u64,
}

impl Bulk {
    pub(super) fn new(after: Option<Key>) -> Bulk {
        Bulk { merged_up_to: after.clone(), after, pending: None, merging: VecDeque::new(), end: false, lost: 0 }
    }

    pub(super) fn is_done(&self) -> bool {
        self.end && self.merging.is_empty()
    }

    pub(super) fn merged_up_to(&self) -> Option<&Key> {
        self.merged_up_to.as_ref()
    }

    pub(super) fn next_time(&self) -> Option<u64> {
        self.pending.as_ref().map(|pending| pending.due)
    }

    /// Asks for the next page if there is room for it. Returns whether only budget is missing.
    pub(super) fn advance(&mut self, requester: &mut Requester, now: u64, effects: &mut ComparisonEffects) -> bool {
        if self.end || self.pending.is_some() || self.merging.len() >= requester.settings.in_flight {
            return false;
        }
        let Some(reserved) = requester.reserve() else { return true };
        let io_id = requester.ask(SyncRequestBody::Page { after: self.after.clone(), bytes_max: reserved }, effects);
        self.pending = Some(PendingRequest { io_id, reserved, due: requester.due(now) });
        false
    }

    /// The page that was asked for. Returns whether it had anything.
    pub(super) fn on_page(
        &mut self,
        io_id: u32,
        page: Page,
        requester: &mut Requester,
        effects: &mut ComparisonEffects,
    ) -> Result<bool, PeerError> {
        let Some(PendingRequest { reserved, .. }) = self.pending.take_if(|pending| pending.io_id == io_id) else {
            return Ok(false);
        };
        let Page { records, damaged, go_on } = page;
        if fitting(records.iter().map(Record::bytes), reserved) < records.len() {
            return Err(PeerError::TooMuch);
        }
        self.check_order(&records, go_on.as_ref())?;
        let bytes = records.iter().map(Record::bytes).sum();
        requester.budget.settle(reserved, bytes);
        self.lost += u64::from(damaged);
        self.end = go_on.is_none();
        self.after.clone_from(&go_on);
        let found = damaged > 0 || !records.is_empty();
        let done = records.is_empty();
        let io_id = requester.io_id();
        self.merging.push_back(Merging { io_id, keys: records.len() as u32, bytes, up_to: go_on, done });
        if done {
            self.take_merged();
        } else {
            effects.push(ComparisonEffect::Merge { io_id, records });
        }
        Ok(found)
    }

    /// A page was merged, except for `refused` of its records.
    pub(super) fn on_merged(&mut self, io_id: u32, refused: u32, requester: &mut Requester) {
        let of_io_id = |merging: &&mut Merging| merging.io_id == io_id && !merging.done;
        let Some(merging) = self.merging.iter_mut().find(of_io_id) else { return };
        merging.done = true;
        self.lost += u64::from(refused);
        requester.moved.fetched += u64::from(merging.keys.saturating_sub(refused));
        requester.moved.fetched_bytes += merging.bytes;
        self.take_merged();
    }

    fn take_merged(&mut self) {
        while let Some(Merging { up_to, .. }) = self.merging.pop_front_if(|merging| merging.done) {
            if up_to.is_some() {
                self.merged_up_to = up_to;
            }
        }
    }

    /// Checks that the page begins where it was asked to, and moves on.
    fn check_order(&self, records: &[Record], go_on: Option<&Key>) -> Result<(), PeerError> {
        let beyond = |key: &Key| self.after.as_ref().is_none_or(|after| key > after);
        if !records.is_sorted_by(|one, next| one.key < next.key)
            || !records.first().is_none_or(|first| beyond(&first.key))
        {
            return Err(PeerError::Unsorted);
        }
        let last = records.last().map(|last| &last.key);
        let moves_on = |go_on: &Key| beyond(go_on) && last.is_none_or(|last| last <= go_on);
        if go_on.is_none_or(moves_on) { Ok(()) } else { Err(PeerError::Contradiction) }
    }
}
