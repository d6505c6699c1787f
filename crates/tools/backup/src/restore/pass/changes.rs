//! The part of a pass that concerns the items which have changed since the backup. Their values are in the log.

use bytes::Bytes;
use dynamo_ring::Position;
use dynamo_wire::v1::Record;
use futures_util::TryStreamExt;
use parking_lot::Mutex;

use super::{Action, BATCH_RECORDS, Pass};
use crate::{
    Error, Phase,
    error::Result,
    progress::Meter,
    restore::{
        overlay::{Change, ChangeLog, Item, Overlay, Overlays, Status},
        target::Expiry,
    },
    tasks::{LARGE, concurrently},
};

/// The pass gathers so many changes, and then writes them sorted by partition.
const GATHERED_RECORDS: usize = 32 << 10;
const GATHERED_BYTES: usize = 32 << 20;

impl Pass<'_> {
    /// Goes through the backup and the log, one overlay at a time.
    pub(super) async fn compare_with_changes(&self, overlays: &Overlays) -> Result<()> {
        let mut number = 0;
        while let Some(overlay) = overlays.load(number, self.action.outcome()).await? {
            let overlay = Mutex::new(overlay);
            self.compare_groups(Some(&overlay)).await?;
            let mut overlay = overlay.into_inner();
            self.count_changed(&overlay);
            self.act_on_changed(&*overlays.log, &mut overlay).await?;
            overlays.give_back(overlay);
            number += 1;
        }
        Ok(())
    }

    fn count_changed(&self, overlay: &Overlay) {
        let mut tally = self.tally.lock();
        for item in overlay.items() {
            let target = item.target as usize;
            match item.status {
                Status::Deleted => continue,
                Status::Unchanged => tally.counts[target].unchanged += 1,
                Status::Changed => tally.counts[target].changed += 1,
                Status::Missing => {
                    tally.counts[target].deleted += 1;
                    tally.needs.bytes += u64::from(item.bytes);
                }
                Status::Taken => unreachable!("a pass counts before it takes values"),
            }
            tally.bytes += u64::from(item.bytes);
        }
    }

    /// Reads the log for the final values that the action needs.
    async fn act_on_changed(&self, log: &dyn ChangeLog, overlay: &mut Overlay) -> Result<()> {
        let expiries = Vec::from_iter(self.targets.iter().map(|target| Expiry::of(&target.dataset)));
        let is_wanted = |item: &Item| match (self.action, item.status) {
            (Action::Write { .. }, Status::Missing) => true,
            (Action::Write { overwrite, .. }, Status::Changed) => overwrite,
            (Action::Check, Status::Missing) => expiries[item.target as usize].is_some(),
            _ => false,
        };
        let mut wanted = overlay.items().filter(|item| is_wanted(item)).count();
        if wanted == 0 {
            return Ok(());
        }
        let phase = if self.action == Action::Check { Phase::CheckLog } else { Phase::Replay };
        let meter = Meter::start(&self.restore.repository.listener, phase, log.batches());
        let mut batches = log.read(self.action.outcome());
        let mut gathered = Vec::new();
        let mut gathered_bytes = 0;
        while wanted > 0 {
            let Some(mut batch) = batches.try_next().await? else {
                let outcome = self.action.outcome();
                return Err(Error::Failed(format!("the archive has changed meanwhile: {outcome}; run it again")));
            };
            batch.retain(|change| overlay.take(change, is_wanted));
            wanted -= batch.len();
            let bytes: usize = batch.iter().map(|change| change.record.bytes()).sum();
            meter.add(1, batch.len() as u64, bytes as u64);
            let Action::Write { overwrite, .. } = self.action else {
                // A check wants only missing items, to see whether they have expired.
                for Change { target, record } in batch {
                    if expiries[target].as_ref().is_some_and(|expiry| expiry.has_passed(&record)) {
                        self.tally.lock().excuse_expired(target, 1);
                    }
                }
                continue;
            };
            gathered.extend(batch.iter().map(|change| (change.target, copy(&change.record))));
            gathered_bytes += bytes;
            if wanted == 0 || gathered.len() >= GATHERED_RECORDS || gathered_bytes >= GATHERED_BYTES {
                self.write_gathered(std::mem::take(&mut gathered), !overwrite, &meter).await?;
                gathered_bytes = 0;
            }
        }
        Ok(())
    }

    /// Each item is written once, so the batches need no order.
    async fn write_gathered(
        &self,
        mut records: Vec<(usize, Record)>,
        keep_existing: bool,
        meter: &Meter,
    ) -> Result<()> {
        // Records of one partition share a write if they are in the same call.
        records.sort_by_cached_key(|(target, record)| (*target, Position::of(&record.key)));
        let batches = Vec::from_iter(records.chunks(BATCH_RECORDS).map(<[_]>::to_vec));
        concurrently(LARGE, batches.into_iter().map(|batch| self.write(batch, keep_existing, meter))).await?;
        Ok(())
    }
}

/// Without a copy, a small change would keep its whole batch in memory.
fn copy(record: &Record) -> Record {
    Record {
        key: Bytes::copy_from_slice(&record.key),
        sort_key: Bytes::copy_from_slice(&record.sort_key),
        values: record.values.iter().map(|value| Bytes::copy_from_slice(value)).collect(),
        ..Record::default()
    }
}
