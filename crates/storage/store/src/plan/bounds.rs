//! Bounds the memory of a batch. A small operation can make a large record, so the size of the operations says little.

use dynamo_item::{Response, transaction::Finding};

use crate::{
    apply::Next,
    error::StoreError,
    record::Record,
    store::OpOutcome,
    tables::{Change, Detail},
};

/// The memory that a batch may take.
pub(crate) struct Bounds<'a> {
    /// See [`Settings::siblings_bytes_max`](crate::Settings::siblings_bytes_max).
    pub siblings_bytes_max: usize,
    /// The batch ends with the operation whose result reaches this size.
    pub results_bytes_max: usize,
    /// Takes the index of an operation and the bytes of its new record. Returns whether it has reserved that memory.
    pub reserve: &'a mut dyn FnMut(usize, usize) -> bool,
}

impl Bounds<'_> {
    /// Whether a client's write makes a key's siblings too large. A write that leaves one version or shrinks the
    /// record never does, so a client can always merge the siblings.
    pub(super) fn is_outgrown(&self, current: Option<&Record>, next: &Next) -> bool {
        let bytes = next.record.set.len();
        bytes > self.siblings_bytes_max && next.siblings > 1 && current.is_some_and(|old| bytes > old.set.len())
    }

    /// Refuses a large hint with siblings. Hints lie among the small values, and a merge of the engine's files holds
    /// one value of each file.
    pub(super) fn check_hint(&self, next: &Next) -> Result<(), StoreError> {
        let is_large = next.record.set.len() > self.siblings_bytes_max / 4 && next.siblings > 1;
        if is_large { Err(StoreError::NoMemory) } else { Ok(()) }
    }
}

/// The memory that a result holds until its batch is done.
pub(crate) fn bytes_of(outcome: &OpOutcome) -> usize {
    let finding_bytes = |finding: &Finding| if let Finding::Refused(response) = finding { response.len() } else { 0 };
    match outcome {
        OpOutcome::Applied(applied) => applied.set.len(),
        OpOutcome::Table(outcome) => {
            let Detail::Served { result, changes, .. } = &outcome.detail else { return 0 };
            let response = match result {
                Ok(Response::Written { response, .. }) => response.len(),
                Ok(Response::Locked { findings, .. }) => findings.iter().map(finding_bytes).sum(),
                _ => 0,
            };
            response + changes.iter().map(Change::bytes).sum::<usize>()
        }
        _ => 0,
    }
}
