//! Plans the writes, updates and merges of a bucket's key, as the node's own record or as a hint for another node.
//! [`crate::apply`] computes the new state. This module checks the limits, and stores it.

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_ring::NodeId;
use dynamo_version::{Minter, Size, Update};

use super::{Planner, apply_error, decode};
use crate::{
    apply::{self, ApplyError, MergeInput, Next, WriteInput},
    counters::RecordSize,
    error::StoreError,
    key::{RecordKey, hint_key},
    record::{HEAD_BYTES, Record},
    store::Applied,
};

/// If a record is larger than this, and has more versions than the limit on siblings, equal versions are joined.
/// Otherwise each further write would store and send all of them.
const UNJOINED_BYTES_MAX: usize = 64 << 10;
/// The result of a larger write shares its memory with the engine's record.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// The entry that an operation changes, as it is now.
struct Destination {
    /// `None` for the node's own record.
    hint: Option<HintDestination>,
    /// The bytes that the entry takes, key included. `None` if it does not exist.
    stored_bytes: Option<usize>,
    /// The state on which the operation builds.
    current: Option<Record>,
}

struct HintDestination {
    target: NodeId,
    storage_key: Bytes,
    /// The entry is a note, which has no body.
    is_note: bool,
}

impl Planner<'_> {
    pub(super) fn write(
        &mut self,
        key: &RecordKey,
        hint_for: Option<NodeId>,
        input: WriteInput<'_>,
    ) -> Result<Applied, StoreError> {
        let destination = self.destination(key, hint_for)?;
        let current = destination.current.as_ref();
        let minter = self.minter();
        // Only a large record may need a second attempt, so only then the input is copied.
        let large = current.filter(|record| record.set.len() > UNJOINED_BYTES_MAX);
        let second_attempt = large.map(|record| (record, input.clone()));

        // One key epoch is reserved for each operation. Both attempts may use the same one, because the first result
        // is not stored if there is a second. An epoch that is taken and not used does no harm.
        let mut taken = None;
        let mut next =
            apply::write(current, input, &minter, || *taken.get_or_insert_with(|| self.epochs.lock().take()));
        self.check_siblings(&next)?;
        if let Some((record, input)) = second_attempt
            && next.as_ref().is_ok_and(|next| self.exceeds_siblings(next) || self.has_large_copies(record, next))
        {
            let mut take_epoch = || *taken.get_or_insert_with(|| self.epochs.lock().take());
            next = apply::join_equal(record, &input, &minter, &mut take_epoch)
                .and_then(|joined| apply::write(Some(&joined), input, &minter, &mut take_epoch));
        }

        if next.as_ref().is_ok_and(|next| self.bounds.is_outgrown(current, next)) {
            return Err(StoreError::SiblingsTooLarge { limit_mib: self.bounds.siblings_bytes_max >> 20 });
        }
        self.store_next(destination, key, next)
    }

    pub(super) fn update(
        &mut self,
        key: &RecordKey,
        hint_for: Option<NodeId>,
        update: &Update,
        limit: Size,
        wall_ms: u64,
    ) -> Result<Applied, StoreError> {
        let destination = self.destination(key, hint_for)?;
        let minter = self.minter();
        let next =
            apply::update(destination.current.as_ref(), update, limit, wall_ms, &minter, || self.epochs.lock().take());
        self.store_next(destination, key, next)
    }

    pub(super) fn merge(
        &mut self,
        key: &RecordKey,
        hint_for: Option<NodeId>,
        input: MergeInput,
    ) -> Result<Applied, StoreError> {
        let destination = self.destination(key, hint_for)?;
        let next = apply::merge(destination.current.as_ref(), input);
        self.store_next(destination, key, next)
    }

    fn minter(&self) -> Minter {
        Minter {
            node: self.settings.node,
            incarnation: self.settings.incarnation,
            epoch_watermark: self.epochs.lock().watermark(),
        }
    }

    /// Whether the record has outgrown its memory, and joining equal versions may help.
    fn has_large_copies(&self, current: &Record, next: &Next) -> bool {
        next.siblings > next.values && self.bounds.is_outgrown(Some(current), next)
    }

    /// Whether the write brought the key above the limit on siblings, and replaced none.
    fn exceeds_siblings(&self, next: &Next) -> bool {
        next.siblings > self.settings.siblings_max && next.superseded == 0
    }

    /// Refuses a client's write if the key would have too many siblings. What another replica has accepted is never
    /// refused.
    ///
    /// Equal values count once, and so do deletions, because a reader does not see the copies. The store keeps the
    /// copies while they take little room, because the writer of each may not have seen the others.
    fn check_siblings(&self, next: &Result<Next, ApplyError>) -> Result<(), StoreError> {
        let limit = self.settings.siblings_max;
        match next {
            Ok(next) if self.exceeds_siblings(next) && next.values > limit => {
                Err(StoreError::TooManySiblings { siblings: next.siblings - 1, limit })
            }
            _ => Ok(()),
        }
    }

    /// Finds where a write of `key` goes, and what is there now.
    fn destination(&self, key: &RecordKey, hint_for: Option<NodeId>) -> Result<Destination, StoreError> {
        let Some(target) = hint_for else {
            let own = self.own_record(key)?;
            let stored_bytes = own.as_ref().map(|own| own.stored_bytes);
            return Ok(Destination { hint: None, stored_bytes, current: own.map(|own| own.record) });
        };

        let storage_key = hint_key(target, key);
        let stored = self.get(Space::Hints, &storage_key)?;
        let stored_bytes = stored.as_ref().map(|body| storage_key.len() + body.len());
        let is_note = stored.as_ref().is_some_and(|body| body.is_empty());
        let current = match stored {
            None => None,
            // A note has promised to deliver the node's own record. So the copy that replaces it must contain that
            // record. Only the own record keeps its key epoch: two records with one key epoch could mint the same dot
            // twice.
            Some(_) if is_note => self.own_record(key)?.map(|own| Record { own_epoch: None, ..own.record }),
            Some(body) => Some(decode(&storage_key, body, key)?),
        };
        Ok(Destination { hint: Some(HintDestination { target, storage_key, is_note }), stored_bytes, current })
    }

    /// Puts the new state of a record into the overlay, and counts it.
    fn store_next(
        &mut self,
        destination: Destination,
        key: &RecordKey,
        next: Result<Next, ApplyError>,
    ) -> Result<Applied, StoreError> {
        let mut next = next.map_err(|error| apply_error(error, key))?;
        if !(self.bounds.reserve)(self.op_count, next.record.set.len()) {
            return Err(StoreError::NoMemory);
        }

        let Destination { hint, stored_bytes, current } = destination;
        // A note becomes a copy even if the state stays the same.
        if next.changed || hint.as_ref().is_some_and(|hint| hint.is_note) {
            let storage_key = hint.as_ref().map_or(key.as_bytes(), |hint| &hint.storage_key);
            let (storage_key, value) = next.record.encode_with_key(storage_key);
            let bytes = storage_key.len() + value.len();
            if bytes > SHARED_BYTES_MIN {
                next.record.set = value.slice(HEAD_BYTES..);
            }
            if let Some(HintDestination { target, .. }) = hint {
                self.bounds.check_hint(&next)?;
                self.check_hint_bound(stored_bytes.unwrap_or(0), bytes)?;
                self.totals.hint_changed(target, stored_bytes, Some(bytes));
                self.overlay.set(Space::Hints, storage_key, Some(value));
            } else {
                let digest_before = current.as_ref().map(|record| record.digest);
                self.leaves.record_changed(&self.live.trees, key, digest_before, Some(next.record.digest));
                let size_before = stored_bytes.map(|bytes| RecordSize { bytes, deleted: next.was_deleted });
                self.totals.record_changed(size_before, Some(RecordSize { bytes, deleted: next.deleted }));
                self.overlay.set(Space::Data, storage_key, Some(value));
            }
        }
        let Next { record, changed, dot, timestamp, siblings, values, .. } = next;
        Ok(Applied { set: record.set, digest: record.digest, dot, timestamp, siblings, values, changed })
    }
}
