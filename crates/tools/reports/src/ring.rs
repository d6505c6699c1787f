//! The progress of a change of the ring.

use dynamo_wire::v1::ProgressResponse;
use serde_json::{Value, json};

/// The progress, for programs.
pub fn document(progress: &ProgressResponse) -> Value {
    let change = progress.change.as_ref().map(|change| {
        json!({
            "change": change.change, "what": change.what, "cancelled": change.cancelled,
            "steps": change.steps, "steps_done": change.steps_done, "phase": change.phase,
            "copies": change.copies, "copies_done": change.copies_done,
            "bytes_moved": change.bytes_moved, "bytes_expected": change.bytes_expected,
            "blocked_by": change.blocked_by, "accept_loss": change.accept_loss,
        })
    });
    json!({
        "settled": change.is_none(), "version": progress.version, "epoch": progress.epoch, "change": change,
        "behind": progress.behind, "leftovers": progress.leftovers, "refilling": progress.refilling,
        "collecting_waits_for": progress.collecting_waits_for, "non_voters": progress.non_voters,
    })
}
