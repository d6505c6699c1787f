//! Copies a whole partition to a node that has nothing of it: pages in order of keys, without looking at trees.
//!
//! One page is asked for at a time, and the next as soon as one came. Meanwhile the pages that came are merged. The
//! exchange that follows finds what was written behind the copy's position.

use std::collections::VecDeque;

use dynamo_merkle::{Key, PeerError};

use super::requester::Requester;
use super::{ComparisonEffect, ComparisonEffects};
use crate::message::{Page, Record, SyncRequestBody, count_fitting};

/// The request for the next page.
#[derive(Debug)]
struct PendingRequest {
    io_id: u32,
    /// The budget that is set aside for the page.
    reserved: u32,
    due: u64,
}

/// A page that has arrived. Merges may end in any order.
#[derive(Debug)]
struct MergingPage {
    io_id: u32,
    keys: u32,
    bytes: u64,
    /// The end of the page's range. None for the last page.
    up_to: Option<Key>,
    is_merged: bool,
}

/// A bulk copy. It has at most `in_flight` pages in memory.
#[derive(Debug)]
pub(super) struct Bulk {
    /// The next page begins after this key.
    after: Option<Key>,
    pending: Option<PendingRequest>,
    /// In order of keys.
    merging: VecDeque<MergingPage>,
    /// Whether the last page has arrived.
    end: bool,
    /// All keys up to this one are merged durably.
    merged_up_to: Option<Key>,
    /// Records that could not be read or merged.
    pub(super) failed_keys: u64,
}

impl Bulk {
    pub(super) fn new(after: Option<Key>) -> Bulk {
        Bulk { merged_up_to: after.clone(), after, pending: None, merging: VecDeque::new(), end: false, failed_keys: 0 }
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
        let io_id =
            requester.request(SyncRequestBody::Page { after: self.after.clone(), bytes_max: reserved }, effects);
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
        let Page { records, damaged, resume_after: go_on } = page;
        if count_fitting(records.iter().map(Record::bytes), reserved) < records.len() {
            return Err(PeerError::TooMuch);
        }
        self.check_order(&records, go_on.as_ref())?;

        let bytes = records.iter().map(Record::bytes).sum();
        requester.budget.settle(reserved, bytes);
        self.failed_keys += u64::from(damaged);
        self.end = go_on.is_none();
        self.after.clone_from(&go_on);

        let has_records = !records.is_empty();
        let io_id = requester.io_id();
        let keys = records.len() as u32;
        self.merging.push_back(MergingPage { io_id, keys, bytes, up_to: go_on, is_merged: !has_records });
        if has_records {
            effects.push(ComparisonEffect::Merge { io_id, records });
        } else {
            self.retire_merged_pages();
        }
        Ok(has_records || damaged > 0)
    }

    /// A page was merged, except for `refused` of its records.
    pub(super) fn on_merged(&mut self, io_id: u32, refused: u32, requester: &mut Requester) {
        let Some(page) = self.merging.iter_mut().find(|page| page.io_id == io_id && !page.is_merged) else { return };
        page.is_merged = true;
        self.failed_keys += u64::from(refused);
        requester.moved.fetched += u64::from(page.keys.saturating_sub(refused));
        requester.moved.fetched_bytes += page.bytes;
        self.retire_merged_pages();
    }

    /// Moves `merged_up_to` past the merged pages, but past no gap: an interrupted copy goes on from there.
    fn retire_merged_pages(&mut self) {
        while let Some(page) = self.merging.pop_front_if(|page| page.is_merged) {
            if page.up_to.is_some() {
                self.merged_up_to = page.up_to;
            }
        }
    }

    /// Checks that the page begins where it was asked to, and moves on.
    fn check_order(&self, records: &[Record], page_end: Option<&Key>) -> Result<(), PeerError> {
        let is_after_start = |key: &Key| self.after.as_ref().is_none_or(|after| key > after);
        let is_sorted = records.is_sorted_by(|one, next| one.key < next.key);
        if !is_sorted || records.first().is_some_and(|first| !is_after_start(&first.key)) {
            return Err(PeerError::Unsorted);
        }
        if let Some(page_end) = page_end
            && (!is_after_start(page_end) || records.last().is_some_and(|last| last.key > *page_end))
        {
            return Err(PeerError::Contradiction);
        }
        Ok(())
    }
}
