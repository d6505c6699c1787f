//! During a grey failure, the calls at healthy nodes succeed in time, reads are fresh, and the leaders stay.
//!
//! Only a plan with a [`ProgressPlan`] promises that. `world/progress.rs` checks what needs the nodes themselves.

use std::collections::BTreeMap;

use dynamo_bucket_requests::{ClientResponse, ClientResult};
use dynamo_history::tables::{Operation, TableCallOutcome};
use dynamo_wire::v1::ErrorCode;

use crate::{
    Plan,
    api_client::CallRecord,
    progress_plan::ProgressPlan,
    table_plan::{RequestKind, TableRequest},
};

/// An eventually consistent read shows each write that has ended so long before it. An idle leader tells its followers
/// once a second what is chosen.
const FRESH_US: u64 = 1_500_000;

/// The open requests to buckets that have a promise.
#[derive(Default)]
pub struct Progress {
    /// When each has reached its node, by client and attempt.
    arrived_us: BTreeMap<(u8, u32), u64>,
}

/// The promises for a call that begins at this node and time, if it has any.
fn promise(plan: &Plan, node: u8, began_us: u64) -> Option<&ProgressPlan> {
    let promise = plan.progress.as_ref()?;
    let window = u64::from(promise.from_ms) * 1000..promise.until_us(plan.run_ms);
    (window.contains(&began_us) && promise.sick != Some(node)).then_some(promise)
}

impl Progress {
    /// A client's request to a bucket reaches its node.
    pub fn on_request(&mut self, plan: &Plan, node: u8, client: u8, attempt: u32, now_us: u64) {
        if promise(plan, node, now_us).is_some() {
            self.arrived_us.insert((client, attempt), now_us);
        }
    }

    /// The response reaches the client. Returns a violation.
    pub fn on_response(
        &mut self,
        plan: &Plan,
        client: u8,
        attempt: u32,
        response: &ClientResult,
        now_us: u64,
    ) -> Option<String> {
        let took_ms = (now_us - self.arrived_us.remove(&(client, attempt))?) / 1000;
        let promise = plan.progress.as_ref()?;
        let limit_ms = match response {
            Ok(ClientResponse::Get(_)) => promise.read_ms,
            Err(refused) if refused.code == ErrorCode::Overloaded && promise.throttles => promise.write_ms,
            Err(refused) if refused.code != ErrorCode::TooManySiblings => {
                return Some(format!("a request of client-{client} fails with {:?}", refused.code));
            }
            _ => promise.write_ms,
        };
        (took_ms > limit_ms.into()).then(|| format!("a request of client-{client} takes {took_ms} ms"))
    }

    /// A request to a bucket that has got no response by the end.
    pub fn unanswered(&self) -> Option<String> {
        let ((client, _), arrived_us) = self.arrived_us.first_key_value()?;
        Some(format!("the request of client-{client} at {} ms gets no response", arrived_us / 1000))
    }

    /// A request to the table has ended. Returns a violation.
    pub fn on_table_result(
        plan: &Plan,
        request: &TableRequest,
        operation: &Operation,
        history: &[Operation],
    ) -> Option<String> {
        let promise = promise(plan, request.via, operation.began_us)?;
        if matches!(operation.outcome, TableCallOutcome::Unknown | TableCallOutcome::Refused) {
            return Some(format!("{operation} fails at node-{}", request.via));
        }

        let writes = || history.iter().filter(|write| write.item == operation.item && write.command.is_write());
        // On slow disks a write may still be open after its deadline.
        let has_ended_before =
            |write: &Operation| write.outcome != TableCallOutcome::Unknown && write.ended_us < operation.began_us;
        // A query, and a get that finds nothing, show the whole partition, and wait for all its writes.
        let is_idle_read = matches!(request.what, RequestKind::Get | RequestKind::EventualGet)
            && matches!(operation.outcome, TableCallOutcome::Done(Some(_)))
            && writes().all(has_ended_before);
        let limit_ms = if is_idle_read { promise.read_ms } else { promise.write_ms };
        let took_ms = (operation.ended_us - operation.began_us) / 1000;
        if took_ms > limit_ms.into() {
            return Some(format!("{operation} takes {took_ms} ms at node-{}", request.via));
        }

        // A follower with a slow disk has a write later than the leader.
        let fresh_us = FRESH_US + u64::from(promise.write_ms) * 1000;
        let is_stale = is_stale(operation, writes(), operation.began_us.saturating_sub(fresh_us));
        (request.what == RequestKind::EventualGet && is_stale)
            .then(|| format!("{operation} is stale at node-{}", request.via))
    }

    /// A call of the DynamoDB API has ended. Returns a violation.
    pub fn on_api_result(plan: &Plan, record: &CallRecord) -> Option<String> {
        promise(plan, record.call.via, record.began_us)?;
        (record.outcome == TableCallOutcome::Unknown).then(|| format!("{:?} fails", record.call))
    }

    /// A node has won an election. Returns a violation.
    pub fn on_election(plan: &Plan, node: u8, now_us: u64) -> Option<String> {
        let stable = u64::from(plan.progress.as_ref()?.stable_from_ms) * 1000..plan.run_us();
        stable.contains(&now_us).then(|| format!("node-{node} is elected, although the leaders should stay"))
    }
}

/// Whether a read shows a value that a write had certainly replaced at `by_us`.
fn is_stale<'a>(read: &Operation, writes: impl Iterator<Item = &'a Operation> + Clone, by_us: u64) -> bool {
    let is_done = |write: &&Operation| matches!(write.outcome, TableCallOutcome::Done(_));
    let ended = writes.clone().filter(is_done).filter(|write| write.ended_us < by_us);
    let Some(last_began_us) = ended.map(|write| write.began_us).max() else { return false };
    let mut not_replaced = writes.filter(|write| write.ended_us >= last_began_us);
    !not_replaced.any(|write| write.outcome == read.outcome || write.outcome == TableCallOutcome::Unknown)
}
