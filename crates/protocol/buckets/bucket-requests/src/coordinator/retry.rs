//! Decides whether and when a request is tried again, without the client noticing.
//!
//! Two obstacles last only a moment. One is an epoch switch (§4.9): a partition that moves is sealed for some
//! milliseconds. Its replicas accept nothing of the old epoch any more, and the new epoch has not arrived yet. The
//! other is broken streams to peers: a node that was paused finds all of them broken, and opens them again.
//!
//! A request also waits for [memory](crate::memory), at this node and at its replicas.

use dynamo_peer_link::Class;
use dynamo_quorum::{NotEnough, Refusal};

use super::{request::Call, timeline::TimelineStep};
use crate::{Availability, Host, NodeContext, Observation};

/// The shortest pause before the next attempt. Later pauses last a quarter of the time that has passed.
const PAUSE_US: u64 = 10_000;
/// The shortest and the longest pause before a request looks for free memory again. Between them, a pause lasts an
/// eighth of the time that has passed.
const POLL_MIN_US: u64 = 2_000;
const POLL_MAX_US: u64 = 20_000;
/// On a machine that is not overloaded, a broken stream is open again after this time.
const REOPEN_US: u64 = 1_000_000;

/// When to try again after a missed quorum. `None` if the obstacle will last, or the time is up.
pub(super) fn after_failure<H: Host>(error: &NotEnough, call: &mut Call<H::Caller>, host: &mut H) -> Option<u64> {
    let sealed = error.refusals.count(Refusal::Sealed) > 0;
    let is_transient = sealed || (error.refusals.count(Refusal::Unreachable) > 0 && is_reconnecting(host));
    if is_transient { schedule(sealed, call, host) } else { None }
}

/// When to try again after an epoch switch. `None` if the time is up.
pub(super) fn after_seal<H: Host>(call: &mut Call<H::Caller>, host: &mut H) -> Option<u64> {
    schedule(true, call, host)
}

/// When to look for free memory again. `None` if the time is up.
#[cold]
pub(super) fn for_memory<H: Host>(call: &mut Call<H::Caller>, host: &H) -> Option<u64> {
    without_memory(|passed_us| (passed_us / 8).clamp(POLL_MIN_US, POLL_MAX_US), call, host)
}

/// When to read again from replicas that had no memory. Each attempt makes them read the record, so pauses are longer.
#[cold]
pub(super) fn for_busy_replicas<H: Host>(call: &mut Call<H::Caller>, host: &H) -> Option<u64> {
    without_memory(|passed_us| PAUSE_US.max(passed_us / 4), call, host)
}

/// Gives the request's memory back, because no request waits while it holds any. Returns when to go on.
fn without_memory<H: Host>(pause_us: fn(u64) -> u64, call: &mut Call<H::Caller>, host: &H) -> Option<u64> {
    call.memory.release();
    let due_us = host.now_us() + pause_us(call.waiting_time_us(host)?);
    (due_us + PAUSE_US < call.deadline_us && call.has_attempts_left()).then_some(due_us)
}

fn schedule<H: Host>(sealed: bool, call: &mut Call<H::Caller>, host: &mut H) -> Option<u64> {
    let now = host.now_us();
    if now + PAUSE_US >= call.deadline_us || !call.has_attempts_left() {
        return None;
    }
    host.observe(Observation::Retry { sealed });
    call.record_step(TimelineStep::Retry { sealed }, host);

    let began_us = call.deadline_us - host.settings().deadline_us;
    let pause_us = PAUSE_US.max(now.saturating_sub(began_us) / 4);
    // The last attempt still gets a moment before the deadline.
    Some((now + pause_us).min(call.deadline_us - PAUSE_US))
}

/// Whether a stream has just broken, or is not open although its peer is up. Either it opens in a moment, or the peer
/// is found to be down.
fn is_reconnecting(node: &impl NodeContext) -> bool {
    let mut peers = node.ring().members().iter().enumerate().filter(|(_, member)| member.id != node.me());
    node.last_break_us().is_some_and(|broke_us| node.now_us() <= broke_us + REOPEN_US)
        || peers.any(|(index, member)| {
            node.member(index).availability == Availability::Up && !node.is_connected(member.id, Class::Foreground)
        })
}
