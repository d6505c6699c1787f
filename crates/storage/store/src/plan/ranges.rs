//! Reads ranges of keys for the planner: what the engine has, with the changes of the batch on top.

use bytes::Bytes;
use dynamo_engine::{Scan, Space};

use super::Planner;
use crate::{error::StoreError, record::Head, trees::load::for_each_head};

/// Bytes that one step of a deletion reads, besides its limit on the number of records.
const SWEEP_STEP_BYTES_MAX: usize = 4 << 20;

/// The records that one step of a [sweep](super::Sweeps) deletes.
pub(super) struct SweepStep {
    /// Keys and values, in key order.
    pub records: Vec<(Bytes, Bytes)>,
    /// The key behind which the next step begins. `None` if these records are the last.
    pub resume_after: Option<Bytes>,
}

impl Planner<'_> {
    /// The next records with a prefix. The caller deletes them, and then gives `resume_after` to the sweeps.
    pub(super) fn next_sweep_step(&self, space: Space, prefix: &[u8], limit: usize) -> Result<SweepStep, StoreError> {
        let after = self.sweeps.reached(prefix);
        let scan = Scan { space, prefix, after, until: None, limit, bytes_max: SWEEP_STEP_BYTES_MAX };
        let page = self.live.engine.scan(scan).map_err(|error| StoreError::running(&error))?;
        // A copy, because the sweeps keep the key, which may be a slice of a whole block.
        let resume_after = page.resume_after().map(|storage_key| Bytes::copy_from_slice(storage_key));

        let mut records = page.entries;
        records.retain(|(storage_key, _)| !self.is_changed(space, storage_key));
        for (storage_key, value) in self.changes_in(space, prefix, None, None) {
            if let Some(value) = value {
                records.push((storage_key.clone(), value.clone()));
            }
        }
        records.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        Ok(SweepStep { records, resume_after })
    }

    /// Passes the key and the digest of each record in a range to `visit`. Records with a damaged head are left out.
    pub(super) fn for_each_digest(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        until: Option<&[u8]>,
        mut visit: impl FnMut(&[u8], u64),
    ) -> Result<(), StoreError> {
        let scanned = for_each_head(&*self.live.engine, prefix, after, until, |storage_key, head| {
            if let Ok(head) = head
                && !self.is_changed(Space::Data, &storage_key)
            {
                visit(&storage_key, head.digest);
            }
        });
        scanned.map_err(|error| StoreError::running(&error))?;

        for (storage_key, value) in self.changes_in(Space::Data, prefix, after, until) {
            if let Some(value) = value
                && let Ok(head) = Head::decode(storage_key, value)
            {
                visit(storage_key, head.digest);
            }
        }
        Ok(())
    }

    /// Whether this batch sets or removes the key.
    pub(super) fn is_changed(&self, space: Space, storage_key: &[u8]) -> bool {
        self.overlay.get(space, storage_key).is_some()
    }

    /// The keys in a range that this batch changes, with their new values, in no order.
    fn changes_in<'b>(
        &'b self,
        space: Space,
        prefix: &'b [u8],
        after: Option<&'b [u8]>,
        until: Option<&'b [u8]>,
    ) -> impl Iterator<Item = (&'b Bytes, Option<&'b Bytes>)> {
        let is_in_range = move |key: &[u8]| {
            key.starts_with(prefix) && after.is_none_or(|after| key >= after) && until.is_none_or(|until| key < until)
        };
        let changes = self.overlay.changes().iter().filter(move |change| change.space == space);
        changes.filter(move |change| is_in_range(&change.key)).map(|change| (&change.key, change.value.as_ref()))
    }
}
