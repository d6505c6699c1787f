//! In a ring over several sites without faults, a request waits for another site only if its quorum needs that.

use std::collections::BTreeMap;

use dynamo_history::tables::{Command, Operation, TableCallOutcome};

use crate::Plan;

/// The nodes have met by then, and have elected their leaders.
const BEGIN_US: u64 = 8_000_000;
/// An item is settled this long after a write has begun.
const SETTLED_US: u64 = 2_000_000;

/// When the requests to buckets have reached their nodes, by client and attempt.
#[derive(Default)]
pub struct Distance {
    arrived_us: BTreeMap<(u8, u32), u64>,
}

/// How long a round trip between two sites takes, if the plan promises to avoid it.
fn round_trip_us(plan: &Plan) -> Option<u64> {
    let needs_one = plan.buckets.iter().all(|bucket| (bucket.r, bucket.w) == (Some(1), Some(1)));
    (plan.network.zone_us > 0 && plan.faults.is_empty() && needs_one).then(|| 2 * u64::from(plan.network.zone_us))
}

impl Distance {
    /// A client's request reaches its node.
    pub fn on_request(&mut self, plan: &Plan, client: u8, attempt: u32, now_us: u64) {
        if now_us >= BEGIN_US && round_trip_us(plan).is_some() {
            self.arrived_us.insert((client, attempt), now_us);
        }
    }

    /// The response reaches the client. Returns a violation if it took as long as a round trip between sites.
    pub fn on_response(&mut self, plan: &Plan, client: u8, attempt: u32, now_us: u64) -> Option<String> {
        let took_us = now_us - self.arrived_us.remove(&(client, attempt))?;
        (took_us >= round_trip_us(plan)?).then(|| format!("a request of client-{client} takes {} ms", took_us / 1000))
    }

    /// The first eventually consistent read of a settled item that has waited.
    pub fn slow_read(plan: &Plan, history: &[Operation]) -> Option<String> {
        let round_trip_us = round_trip_us(plan)?;
        let is_settled = |read: &Operation| {
            let is_near =
                |write: &Operation| write.began_us < read.ended_us && read.began_us < write.began_us + SETTLED_US;
            !history.iter().any(|write| write.item == read.item && write.command.is_write() && is_near(write))
        };
        let is_slow = |read: &&Operation| {
            let has_item =
                read.command == Command::EventualGet && matches!(read.outcome, TableCallOutcome::Done(Some(_)));
            has_item && read.began_us >= BEGIN_US && read.ended_us - read.began_us >= round_trip_us && is_settled(read)
        };
        history.iter().find(is_slow).map(|read| format!("{read} waits for another site"))
    }
}
