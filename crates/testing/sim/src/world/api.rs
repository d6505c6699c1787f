//! The DynamoDB API's part of a run: begins the planned calls, and checks the end.

use std::collections::BTreeSet;

use dynamo_history::tables::{self, Operation, Outcome};
use dynamo_ring::Partition;

use super::{Event, World};
use crate::{
    api_client::Called,
    api_plan::{ApiCall, CallKind},
    check::{check_catalog, check_expiry},
    history::Violation,
};

/// The time that the background tasks of a settled cluster get for their work.
const TASKS_US: u64 = 12_000_000;
/// The time for a call to a settled cluster.
const CALL_US: u64 = 1_000_000;

impl World {
    pub(super) fn plan_calls(&mut self) {
        let shape = self.kernel.shape.clone();
        for call in shape.plan.calls.iter().filter(|call| call.at_ms < shape.plan.run_ms) {
            self.kernel.at(u64::from(call.at_ms) * 1000, Event::ApiCall(*call));
        }
    }

    pub(super) fn api_call(&mut self, call: ApiCall) {
        let Some(via) = self.serving_from(call.via) else { return };
        if let Some(((node, call), kernel)) = self.awake(via, Event::ApiCall, ApiCall { via, ..call }) {
            node.begin_call(call, kernel);
        }
    }

    /// Lets the background tasks finish, reads all items, and judges all calls.
    pub fn check_api(&mut self, is_settled: bool) -> Option<Violation> {
        use CallKind::*;
        self.kernel.shape.plan.calls.first()?;
        // Calls under way end first.
        self.run_until(self.kernel.now + TASKS_US);
        self.last_calls([(CreateNumbers, 0), (CreateSessions, 0)]);
        self.last_calls([(EnableExpiry, 0)]);
        self.run_until(self.kernel.now + TASKS_US);
        let calls = self.kernel.api_clients.calls.iter().map(|its| its.call);
        let written: BTreeSet<_> = calls.map(|call| (call.what.table(), call.item)).collect();
        let read = |table| [Get, GetSession, GetScratch].into_iter().find(|read| read.table() == table);
        let planned = self.kernel.api_clients.calls.len();
        let reads = written.into_iter().filter_map(|(table, item)| Some((read(table)?, item)));
        self.last_calls(reads.chain([(DescribeScratch, 0)]));

        let all = &self.kernel.api_clients.calls;
        let operations: Vec<Operation> = all.iter().filter_map(operation).collect();
        let (calls, last) = all.split_at(planned);
        tables::check(&operations).or_else(|| {
            is_settled.then_some(())?;
            let failed = last.iter().find(|read| !matches!(read.outcome, Outcome::Done(_)) && !read.no_table);
            let failed = failed.map(|read| format!("{:?} fails in a settled cluster", read.call));
            let failed = failed.map(|what| Violation::new("availability", None, what));
            failed
                .or_else(|| check_catalog(calls, last))
                .or_else(|| check_expiry(calls, last))
                .or_else(|| self.unpurged())
        })
    }

    fn last_calls(&mut self, calls: impl IntoIterator<Item = (CallKind, u16)>) {
        let via = self.kernel.newest().walk(Partition(0))[0];
        calls.into_iter().for_each(|(what, item)| self.api_call(ApiCall { at_ms: 0, what, item, via }));
        self.run_until(self.kernel.now + CALL_US);
    }

    /// A partition that still has items of a deleted table.
    fn unpurged(&self) -> Option<Violation> {
        let newest = self.kernel.newest();
        newest.ring().partitions().iter().find_map(|partition| {
            let tables = self.hosts[usize::from(newest.homes(partition)[0])].node.as_ref()?.tables_in(partition.0);
            let table = tables.iter().find(|table| table.marks().is_some_and(|marked| tables.contains(&marked)))?;
            Some(Violation::new("catalog", None, format!("p{} keeps the items that {table:?} marks", partition.0)))
        })
    }
}

fn operation(&Called { call, command, outcome, began_us, ended_us, .. }: &Called) -> Option<Operation> {
    Some(Operation { item: call.item, command: command?, outcome, began_us, ended_us })
}
