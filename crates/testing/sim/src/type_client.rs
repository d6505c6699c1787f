//! What a client's operations mean for sets, maps and counters. `client` sends them, and repeats them.

use bytes::Bytes;
use dynamo_wire::{DataType, v1::UpdateRequest};

use crate::{
    check::types::Attempt,
    history::WriteId,
    plan::{OpKind, PlannedOp},
    rng::{Purpose, Rng},
    world::{Kernel, say},
};

/// There are more names than a key may have, so the sides of a cut can exceed the limit together.
const NAMES: &[u8] = b"abcdefg";
pub const ENTRIES_MAX: usize = 5;

/// Chooses the changes of a write, and notes them for the checker. `read` is what the client's context covers.
pub fn changes(op: PlannedOp, write: WriteId, read: Option<&[WriteId]>, kernel: &mut Kernel) -> UpdateRequest {
    let data_type = kernel.shape.bucket_of(op.key).data_type;
    // It does not depend on other operations, so a failing run can shrink.
    let mut rng = Rng::new(kernel.shape.plan.seed, Purpose::Clients, u64::from(op.at_ms) << 16 | u64::from(op.key));
    let mut attempt =
        Attempt { has_context: read.is_some(), read: read.unwrap_or_default().into(), ..Attempt::default() };
    let one = Some(*rng.pick(NAMES));
    let other = Some(*rng.pick(NAMES));
    let is_counter = data_type == Some(DataType::Counter);
    match (op.what, is_counter, rng.below(10)) {
        // Every other counter is never deleted, so its sum is exact.
        (OpKind::Delete, true, _) if op.key % 2 == 1 => attempt.clears = true,
        (_, true, _) => attempt.increment = rng.between(1, 3) as i64,
        (OpKind::Delete, _, ..5) | (OpKind::Put, _, 0) => attempt.clears = true,
        (OpKind::Delete, ..) | (_, _, ..3) => attempt.remove = one,
        (_, _, 3) => {
            attempt.remove = one;
            attempt.put = other;
        }
        _ => attempt.put = one,
    }

    let bytes = |name: u8| Bytes::from(vec![name]);
    let mut request = UpdateRequest { clear: attempt.clears, ..UpdateRequest::default() };
    request.increment = Some(attempt.increment).filter(|amount| *amount > 0);
    request.remove.extend(attempt.remove.map(bytes));
    match data_type {
        Some(DataType::Set) => request.add.extend(attempt.put.map(bytes)),
        _ => request.put.extend(attempt.put.map(|name| (char::from(name).into(), write.to_string().into()))),
    }

    say!(kernel, "write {write} is {attempt:?}");
    kernel.typed(op.key).attempts.insert(write, attempt);
    request
}
