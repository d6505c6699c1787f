//! The book-keeping that all shards share: the number of the last commit, the totals, and the notes of changed leaves.
//!
//! Shards plan their batches side by side. Only a batch's [`Entry`] in the ledger is made in the order of the log.

use dynamo_engine::{Batch, InOrder};
use parking_lot::Mutex;

use crate::{counters::Totals, live::Live, plan::Planned, trees::notes::Notes};

/// Never call the engine while this is locked: a commit locks it from within the engine.
pub(crate) struct Ledger {
    pub totals: Totals,
    pub notes: Notes,
}

/// Enters one batch.
pub(crate) struct Entry<'a> {
    live: &'a Live,
    ledger: &'a Mutex<Ledger>,
    planned: &'a Planned,
    /// The totals after the batch, once it is complete.
    totals: Option<Totals>,
}

impl<'a> Entry<'a> {
    pub fn new(live: &'a Live, ledger: &'a Mutex<Ledger>, planned: &'a Planned) -> Entry<'a> {
        Entry { live, ledger, planned, totals: None }
    }
}

impl InOrder for Entry<'_> {
    fn complete(&mut self, batch: &mut Batch) {
        let ledger = self.ledger.lock();
        ledger.notes.store(&self.planned.leaves, &self.live.trees, batch);
        let totals = self.totals.insert(ledger.totals.next(&self.planned.totals_before, &self.planned.totals));
        totals.store(&ledger.totals, batch);
    }

    /// Readers may see the new state in memory only now that the engine has it.
    fn on_logged(&mut self) {
        let Planned { leaves, fences, watermark, .. } = self.planned;
        let mut ledger = self.ledger.lock();
        let totals = self.totals.take().expect("the batch was completed");
        assert_eq!(totals.commit, ledger.totals.commit + 1, "each batch has the next commit number");
        self.live.counters.publish(&totals);
        ledger.totals = totals;
        // Before the next batch, which may store a page with these leaves.
        self.live.trees.on_committed(leaves);
        ledger.notes.on_committed(leaves);
        for (&partition, &epoch) in fences {
            self.live.fences.raise(partition, epoch);
        }
        self.live.fences.raise_watermark(*watermark);
    }
}
