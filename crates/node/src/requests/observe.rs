//! Turns what the request path reports into metrics and log lines.

use std::sync::Arc;

use dynamo_admission::Kind;
use dynamo_bucket_requests::Observation;

use crate::{
    front::{Permit, SlowPart},
    insight::Usage,
    local_node::LocalNode,
};

/// `permit` is that of a client's request that the step has answered.
pub fn observe(observation: Observation<'_>, node: &Arc<LocalNode>, permit: Option<&Permit>) {
    let metrics = &node.metrics;
    match observation {
        Observation::Got { took_us, diverged } => {
            metrics.record_get(took_us);
            if diverged {
                metrics.diverged.increment(1);
            }
        }
        Observation::Slow { operation, bucket, partition, took_us, late } => {
            let part = SlowPart { partition, took_us, late: late.to_vec() };
            match permit {
                Some(permit) => permit.note_slow(part),
                None => {
                    // A peer has forwarded the write. This permit ends at once, and so writes the slow log's line.
                    let bucket = if bucket.is_empty() { dynamo_wire::DEFAULT_BUCKET } else { bucket };
                    Permit::of_node(node, operation, Kind::Write, bucket).note_slow(part);
                }
            }
        }
        Observation::Found { bucket, key, set, values, context_bytes } => {
            if node.sampler.is_on() {
                let entries = set.entries().into_iter().map(|(name, value)| name.len() + value.len());
                let bytes = set.values().iter().map(|value| value.len()).chain(entries).sum();
                node.sampler.count_in_bucket(bucket, key, Usage::Found(bytes));
            }
            metrics.record_context(context_bytes, if bucket.data_type.is_some() { 1 } else { set.siblings().len() });
            if values > 1 {
                metrics.siblings_read.increment(1);
            }
        }
        Observation::Minted { siblings, context_bytes } => metrics.record_context(context_bytes, siblings),
        Observation::Acknowledged { took_us, .. } => metrics.record_put(took_us),
        Observation::Hedged => metrics.hedged.increment(1),
        Observation::Repair { .. } => metrics.repairs.increment(1),
        Observation::Forwarded => metrics.forwarded.increment(1),
        Observation::WriteSent { hint_for: Some(_), .. } => metrics.hinted.increment(1),
        Observation::KeptHint { stored: true } => metrics.hints_kept.increment(1),
        Observation::KeptHint { stored: false } => metrics.hints_lost.increment(1),
        Observation::HintConfirmed { dropped: true } => metrics.hints_delivered.increment(1),
        Observation::Retry { .. } => metrics.tried_again.increment(1),
        Observation::StoreFailed => metrics.engine_errors.increment(1),
        Observation::RepairFailed(error) => tracing::debug!(
            target: "dynamo_node::completion",
            %error,
            "this node's own copy was not repaired; the next read tries again"
        ),
        Observation::HintUnreadable { target, error } => {
            tracing::warn!(target: "dynamo_node::handoff", %target, %error, "a hint can't be read");
        }
        Observation::HintNotMerged { target, error } => {
            tracing::debug!(target: "dynamo_node::handoff", %target, %error, "a hint can't be merged on this node");
        }
        _ => {}
    }
}
