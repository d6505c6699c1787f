//! The DynamoDB API's part of a run: begins the planned calls, and checks the end.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_history::{
    tables::{self, Operation, TableCallOutcome},
    transactions,
};
use dynamo_item::{TableId, clock::AGREE_US, log};
use dynamo_ring::Partition;

use super::{Event, Kernel, World};
use crate::{
    api_client::CallRecord,
    api_plan::{ApiCall, BANK, CallKind, TAGGED},
    check::{check_archive, check_catalog, check_expiry, check_indexes, check_stream},
    coverage::cover,
    fault::{Fault, TimedFault},
    history::Violation,
    regions::{Work, wire::Via},
};

/// The time that the background tasks of a settled cluster get for their work.
const TASKS_US: u64 = 12_000_000;
/// The time for a call to a settled cluster.
const CALL_US: u64 = 1_000_000;
/// Fewer than a node takes.
const CALLS_AT_ONCE: usize = 800;
/// How often a client reads its own write in the indexes, and how soon after the response at the latest.
const OWN_WRITES: u16 = 4;
const AT_ONCE_US: u64 = 100;
/// The reader of a stream gets so many steps to catch up, each of this time.
const FOLLOW_STEPS: usize = 20_000;
const FOLLOW_US: u64 = 3_000;
/// The same for the archiver, which may need a new backup.
const ARCHIVE_STEPS: usize = 200;
const ARCHIVE_US: u64 = 40_000;

impl Kernel {
    /// How far the cluster's time may be off. `None` if a node has started with a wrong clock that no other outvotes.
    pub fn time_error_us(&self) -> Option<u64> {
        let plan = &self.shape.plan;
        let error = |fault: &TimedFault| {
            if let Fault::Clock { by_ms, .. } = fault.what { Some(by_ms.unsigned_abs()) } else { None }
        };
        let (large, small): (Vec<u64>, Vec<u64>) = plan.faults.iter().filter_map(error).partition(|ms| *ms > 1000);
        let is_outvoted = large.len() == 1 && plan.cluster.replication > 1 && plan.cluster.nodes > 1;
        // An outvoted node knows the time only as exactly as its pings are quick.
        let ping_us = if self.has_wrong_start { AGREE_US } else { 1000 };
        (is_outvoted || !self.has_wrong_start).then_some(small.iter().sum::<u64>() * 1000 + ping_us)
    }
}

impl World {
    pub(super) fn plan_calls(&mut self) {
        let shape = self.kernel.shape.clone();
        for call in shape.plan.calls.iter().filter(|call| call.at_ms < shape.plan.run_ms) {
            self.kernel.at(u64::from(call.at_ms) * 1000, Event::ApiCall(*call));
        }
    }

    pub(super) fn api_call(&mut self, call: ApiCall) {
        // With most clocks wrong, a token is not promised its time.
        if call.what == CallKind::Repeat && self.kernel.time_error_us().is_none() {
            return;
        }
        let Some(via) = self.serving_from(call.via) else { return };
        if let Some(((node, call), kernel)) = self.awake(via, Event::ApiCall, ApiCall { via, ..call }) {
            node.begin_call(call, kernel);
        }
    }

    /// Gives a node a call of [regions](crate::regions). Returns whether one has taken it.
    pub fn give_work(&mut self, number: u64, via: Via, work: Work) -> bool {
        let (Via::Exactly(first) | Via::AnyFrom(first)) = via;
        let Some(node) = self.serving_from(first % self.kernel.shape.nodes()) else { return false };
        if matches!(via, Via::Exactly(wanted) if wanted != node) {
            return false;
        }
        let host = &mut self.hosts[usize::from(node)];
        // A paused node never answers.
        if let Some(node) = host.node.as_mut().filter(|_| host.paused_until <= self.kernel.now) {
            node.begin_work(number, work, &mut self.kernel);
        }
        true
    }

    /// Lets the background tasks finish, reads all items, and judges all calls.
    pub fn check_api(&mut self, is_settled: bool) -> Option<Violation> {
        use CallKind::*;
        self.kernel.shape.plan.calls.first()?;
        // Calls under way end first.
        self.run_until(self.kernel.now + TASKS_US);
        if self.kernel.shape.plan.calls_table(BANK) {
            return is_settled.then(|| self.check_bank()).flatten();
        }
        if self.kernel.shape.plan.calls_table(TAGGED) {
            return is_settled.then(|| self.check_stream().or_else(|| self.check_tagged())).flatten();
        }
        self.last_calls([(CreateNumbers, 0), (CreateSessions, 0)]);
        self.last_calls([(EnableExpiry, 0)]);
        self.run_until(self.kernel.now + TASKS_US);
        let calls = self.kernel.api_clients.calls.iter().map(|called| called.call);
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
            let failed = last.iter().find(|read| !matches!(read.outcome, TableCallOutcome::Done(_)) && !read.no_table);
            let failed = failed.map(|read| format!("{:?} fails in a settled cluster", read.call));
            let failed = failed.map(|what| Violation::new("availability", None, what));
            failed
                .or_else(|| check_catalog(calls, last))
                .or_else(|| self.kernel.time_error_us().and_then(|_| check_expiry(calls, last)))
                .or_else(|| self.unpurged())
        })
    }

    fn last_calls(&mut self, calls: impl IntoIterator<Item = (CallKind, u16)>) {
        for calls in Vec::from_iter(calls).chunks(CALLS_AT_ONCE) {
            self.begin_calls(calls.iter().copied());
            self.run_until(self.kernel.now + CALL_US);
        }
    }

    /// All go to the same node.
    fn begin_calls(&mut self, calls: impl IntoIterator<Item = (CallKind, u16)>) {
        let via = self.reader.unwrap_or(self.kernel.newest().walk(Partition(0))[0]);
        calls.into_iter().for_each(|(what, item)| self.api_call(ApiCall { at_ms: 0, what, item, via }));
    }

    /// No request has met the last locks, so the leaders must have ended them by themselves.
    fn check_bank(&mut self) -> Option<Violation> {
        self.run_until(self.kernel.now + TASKS_US);
        // Decisions that wrong clocks have dated stay until the time has caught up.
        let may_keep = self.kernel.has_wrong_start;
        let is_left = |table: &TableId| table.is_locks() || *table == TableId::DECISIONS && !may_keep;
        let left = self.tables_by_partition().find(|(_, tables)| tables.keys().any(is_left));
        let left = left.map(|(partition, _)| format!("p{partition} keeps locks or decisions"));
        if may_keep && self.tables_by_partition().any(|(_, tables)| tables.contains_key(&TableId::DECISIONS)) {
            cover!("transaction.decisions_kept");
        }
        let accounts = self.kernel.shape.plan.calls.iter().map(|call| call.item + 1).max().unwrap_or(0);
        self.last_calls([(CallKind::CreateBank, accounts)]);
        self.last_calls([(CallKind::Audit, 0)]);
        let bank = &self.kernel.api_clients.bank;
        if !matches!(bank.history.last()?.outcome, transactions::TransactionOutcome::Done(_)) {
            return Some(Violation::new("availability", None, "an audit fails in a settled cluster".into()));
        }
        let sum = bank.sums.iter().find(|sum| **sum != 0).map(|sum| format!("an audit finds the sum {sum}"));
        let broken =
            sum.map(|what| Violation::new("atomic", None, what)).or_else(|| transactions::check(&bank.history));
        if broken.is_some() && self.kernel.losses.were_accepted() {
            // The cluster has reported a possible loss, so missing transfers are no fault.
            cover!("loss.bank_excused");
            return None;
        }
        broken.or(left.map(|what| Violation::new("settle", None, what))).or_else(|| self.check_archive())
    }

    fn check_archive(&mut self) -> Option<Violation> {
        self.kernel.shape.plan.calls.iter().find(|call| call.what == CallKind::Archive)?;
        for _ in 0..ARCHIVE_STEPS {
            self.begin_calls([(CallKind::Archive, 0)]);
            self.run_until(self.kernel.now + ARCHIVE_US);
        }
        let clients = &self.kernel.api_clients;
        check_archive(
            &clients.archiver.record(),
            &clients.bank.history,
            self.kernel.time_error_us(),
            self.kernel.losses.were_accepted(),
        )
        .map(|what| Violation::new("archive", None, what))
    }

    /// After a possible loss a stream may be wrong, but then its reader must have come to its end.
    pub(super) fn check_stream(&mut self) -> Option<Violation> {
        use CallKind::*;
        self.kernel.shape.plan.calls.iter().find(|call| call.what == Follow)?;
        self.last_calls([(CreateTagged, 0)]);
        self.last_calls([(ScanTagged, 0)]);
        let scan = self.kernel.api_clients.calls.last()?.response.clone();
        let mut pauses = 0;
        for _ in 0..FOLLOW_STEPS {
            self.begin_calls([(Follow, 0)]);
            self.run_until(self.kernel.now + FOLLOW_US);
            let stream = &self.kernel.api_clients.stream;
            // The first round may have begun before the last record was there.
            pauses += u32::from(stream.is_idle);
            if pauses > 1 || stream.has_ended || stream.problem.is_some() {
                break;
            }
        }
        let clients = &self.kernel.api_clients;
        let has_noticed = clients.stream.has_ended || clients.stream.problem.is_some();
        let wrong = check_stream(clients, &scan).filter(|_| !(has_noticed && self.kernel.losses.were_accepted()));
        wrong.map(|what| Violation::new("stream", None, what))
    }

    /// A loss may have taken the table or its index, and a plan may end without either.
    fn check_tagged(&mut self) -> Option<Violation> {
        use CallKind::*;
        self.last_calls([(CreateTagged, 0)]);
        self.last_calls([(AddIndex, 0)]);
        self.run_until(self.kernel.now + 2 * TASKS_US);
        let wrong = self.compare_indexes().or_else(|| {
            let clients = &self.kernel.api_clients;
            // A table that the catalog has lost keeps its log.
            (!self.kernel.losses.were_accepted()).then_some(())?;
            let repaired = (clients.repairs > 0).then(|| "a checker has found a wrong entry without a loss".to_owned());
            let is_untrimmed = |(table, items): (&TableId, &u64)| table.is_log() && *items > log::EMPTY_RECORDS;
            let untrimmed = || self.tables_by_partition().find(|(_, tables)| tables.iter().any(is_untrimmed));
            repaired.or_else(|| untrimmed().map(|(partition, _)| format!("p{partition} never trims its log")))
        });
        let wrong = wrong.map(|what| Violation::new("index", None, what)).or_else(|| self.unpurged());
        wrong.or_else(|| (0..OWN_WRITES).find_map(|item| self.check_own_write(item)))
    }

    pub(super) fn compare_indexes(&mut self) -> Option<String> {
        use CallKind::*;
        let first = self.kernel.api_clients.calls.len();
        self.last_calls([(DescribeTagged, 0), (ScanTagged, 0), (ScanTagged, 1), (ScanTagged, 2)]);
        check_indexes(std::array::from_fn(|at| &self.kernel.api_clients.calls[first + at].response))
    }

    /// Writes an item, and reads the indexes at the same node as soon as the write is answered.
    fn check_own_write(&mut self, item: u16) -> Option<Violation> {
        let write = self.kernel.api_clients.calls.len();
        let until_us = self.kernel.now + CALL_US;
        self.begin_calls([(CallKind::Tag, item)]);
        while !matches!(self.kernel.api_clients.calls[write].outcome, TableCallOutcome::Done(_)) {
            if self.kernel.now >= until_us {
                return Some(Violation::new("availability", None, "a write fails in a settled cluster".into()));
            }
            self.run_until(self.kernel.now + AT_ONCE_US);
        }
        self.compare_indexes().map(|what| Violation::new("own-write", None, what))
    }

    /// The number of each table's items, at each partition's first replica.
    pub fn tables_by_partition(&self) -> impl Iterator<Item = (u16, BTreeMap<TableId, u64>)> {
        let newest = self.kernel.newest();
        newest.ring().partitions().iter().filter_map(move |partition| {
            let replica = self.hosts[usize::from(newest.replicas(partition)[0])].node.as_ref()?;
            Some((partition.0, replica.tables_in(partition.0)))
        })
    }

    /// A partition that still has items of a deleted table.
    fn unpurged(&self) -> Option<Violation> {
        self.tables_by_partition().find_map(|(partition, tables)| {
            let is_left = |marked: TableId| {
                tables.contains_key(&marked) || marked.companions().any(|id| tables.contains_key(&id))
            };
            let table = tables.keys().find(|table| table.marks().is_some_and(is_left))?;
            Some(Violation::new("catalog", None, format!("p{partition} keeps the items that {table:?} marks")))
        })
    }
}

fn operation(&CallRecord { call, command, outcome, began_us, ended_us, .. }: &CallRecord) -> Option<Operation> {
    Some(Operation { item: call.item, command: command?, outcome, began_us, ended_us })
}
