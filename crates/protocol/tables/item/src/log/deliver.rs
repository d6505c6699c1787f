//! How the leader of a partition of an index takes shipments.
//!
//! It stores the highest position that it has from each log, in the write that changes the index. It skips shipments
//! up to there. So a late or repeated shipment does no harm, and any node may send one.

use super::{Shipment, decode, write::store};
use crate::{Draft, IfDamaged, Item};

pub(crate) fn deliver<D: Draft>(draft: &mut D, shipments: &[Shipment]) -> Result<(), D::Failure> {
    for run in shipments.chunk_by(|one, next| (one.index, one.from) == (next.index, next.from)) {
        let index = run[0].index;
        let source = run[0].position_key();
        if draft.count(index.drop_marker()).items > 0 {
            continue;
        }
        let before: u64 = draft.get(index.positions(), &source, IfDamaged::Fail)?.map_or(Ok(0), decode)?;
        let mut reached = before;
        for Shipment { position, delete, put, .. } in run {
            if *position <= before {
                continue;
            }
            reached = *position;
            if let Some(key) = delete {
                draft.set(index, key, None)?;
            }
            if let Some((key, value)) = put {
                let entry = Item::new(draft.position(), value.clone());
                draft.set(index, key, Some(entry))?;
            }
        }
        if reached > before {
            store(draft, index.positions(), &source, &reached)?;
        }
    }
    Ok(())
}
