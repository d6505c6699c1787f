//! How the leader of a partition of an index takes shipments.
//!
//! It stores the highest position that it has from each log, in the write that changes the index. It skips shipments
//! up to there. So a late or repeated shipment does no harm, and any node may send one.

use super::Shipment;
use crate::{Draft, Item, draft::DraftExt};

/// Applies shipments to their indexes. Those for a deleted index are dropped.
pub(crate) fn deliver<D: Draft>(draft: &mut D, shipments: &[Shipment]) -> Result<(), D::Failure> {
    for run in shipments.chunk_by(|one, next| one.index == next.index && one.from == next.from) {
        if !draft.is_dropped(run[0].index) {
            deliver_run(draft, run)?;
        }
    }
    Ok(())
}

/// Applies consecutive shipments from one log to one index.
fn deliver_run<D: Draft>(draft: &mut D, run: &[Shipment]) -> Result<(), D::Failure> {
    let index = run[0].index;
    let position_key = run[0].position_key();
    let applied: u64 = draft.load(index.positions(), &position_key)?.unwrap_or(0);

    let mut reached = applied;
    for Shipment { position, delete, put, .. } in run.iter().filter(|shipment| shipment.position > applied) {
        reached = *position;
        if let Some(key) = delete {
            draft.delete(index, key)?;
        }
        if let Some((key, value)) = put {
            let entry = Item::new(draft.position(), value.clone());
            draft.set(index, key, Some(entry))?;
        }
    }

    if reached > applied {
        draft.store(index.positions(), &position_key, &reached)?;
    }
    Ok(())
}
