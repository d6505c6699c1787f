//! Operations on hints (§4.6): remember that another replica misses a record, and delete a hint that was delivered.

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_ring::NodeId;

use super::{Planner, apply_error, decode};
use crate::{
    apply,
    error::StoreError,
    key::{RecordKey, hint_key},
    record::Record,
    store::OpOutcome,
};

impl Planner<'_> {
    /// Stores a *note*: a hint without a body, which stands for the node's own record.
    pub(super) fn keep_hint(&mut self, target: NodeId, key: &RecordKey) -> Result<OpOutcome, StoreError> {
        let storage_key = hint_key(target, key);
        match self.get(Space::Hints, &storage_key)? {
            // A note is there already.
            Some(body) if body.is_empty() => {}
            Some(body) => {
                // There is already a copy for this target. The node's own record is merged into it, so one delivery
                // brings both.
                if let Some(own) = self.own_record(key)? {
                    let before = storage_key.len() + body.len();
                    let held = decode(&storage_key, body, key)?;
                    let joined = apply::join(&held, &own.record).map_err(|error| apply_error(error, key))?;
                    let value = joined.encode(&storage_key);
                    let after = storage_key.len() + value.len();
                    self.check_hint_bound(before, after)?;
                    self.totals.hint_changed(target, Some(before), Some(after));
                    self.overlay.set(Space::Hints, storage_key, Some(value));
                }
            }
            None => {
                self.check_hint_bound(0, storage_key.len())?;
                self.totals.hint_changed(target, None, Some(storage_key.len()));
                self.overlay.set(Space::Hints, storage_key, Some(Bytes::new()));
            }
        }
        Ok(OpOutcome::HintKept)
    }

    /// Deletes a hint if it still has the digest that was delivered.
    pub(super) fn drop_hint(&mut self, target: NodeId, key: &RecordKey, digest: u64) -> Result<OpOutcome, StoreError> {
        let storage_key = hint_key(target, key);
        let Some(body) = self.get(Space::Hints, &storage_key)? else {
            return Ok(OpOutcome::HintDropped(true));
        };
        let current_digest = if body.is_empty() {
            self.own_record(key)?.map_or(0, |own| own.record.digest)
        } else {
            // A damaged hint can never be delivered. Digest 0 lets the node delete it.
            match Record::decode(&storage_key, body.clone()) {
                Ok(record) => record.digest,
                Err(_) => 0,
            }
        };
        if current_digest != digest {
            return Ok(OpOutcome::HintDropped(false));
        }
        self.totals.hint_changed(target, Some(storage_key.len() + body.len()), None);
        self.overlay.set(Space::Hints, storage_key, None);
        Ok(OpOutcome::HintDropped(true))
    }

    /// Refuses to let a hint grow from `before` to `after` bytes, if all hints would then exceed their limit.
    pub(super) fn check_hint_bound(&self, before: usize, after: usize) -> Result<(), StoreError> {
        let held = self.totals.hint_bytes();
        if after > before && held + (after - before) as u64 > self.settings.hints_bytes_max {
            return Err(StoreError::HintsFull { held });
        }
        Ok(())
    }
}
