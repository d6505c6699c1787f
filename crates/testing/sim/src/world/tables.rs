//! The table's part of a run: switches tables on, begins the planned requests, and checks the end.

use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_ring::{Partition, ring_config::TABLE_PARTITIONS_MAX};

use super::{Event, World};
use crate::{
    history::Violation,
    node::TableCaller,
    table_client::DEADLINE_US,
    table_plan::{RequestKind, TableRequest},
};

/// How often the switch is tried.
const SWITCH_US: u64 = 500_000;
/// How often the last requests are checked.
const STEP_US: u64 = 100_000;

impl World {
    /// Schedules the switch that turns tables on, and the plan's requests.
    pub(super) fn plan_table(&mut self) {
        let shape = self.kernel.shape.clone();
        let Some(table) = &shape.plan.table else { return };
        self.kernel.after(2 * SWITCH_US, Event::SwitchTablesOn);
        for request in table.requests.iter().filter(|request| request.at_ms < shape.plan.run_ms) {
            self.kernel.at(u64::from(request.at_ms) * 1000, Event::TableRequest(*request));
        }
    }

    /// As in a real node, the switch needs all members.
    pub(super) fn switch_tables_on(&mut self) {
        let newest = self.kernel.newest().clone();
        if newest.ring_config.has_tables() {
            return;
        }
        self.kernel.after(SWITCH_US, Event::SwitchTablesOn);
        let members = newest.walk(Partition(0));
        let host = &mut self.hosts[usize::from(members[0])];
        if let Some(node) = host.node.as_mut().filter(|node| node.believes_all_up(members))
            && host.paused_until <= self.kernel.now
        {
            node.switch_tables_on(&mut self.kernel);
        }
    }

    /// The first node from this one on that serves tables.
    pub(super) fn serving_from(&self, first: u8) -> Option<u8> {
        let nodes = self.kernel.shape.nodes();
        let serves = |node: &u8| self.hosts[usize::from(*node)].node.as_ref().is_some_and(|node| node.serves_tables());
        (0..nodes).map(|step| (first + step) % nodes).find(serves)
    }

    pub(super) fn table_request(&mut self, request: TableRequest) {
        let Some(via) = self.serving_from(request.via) else { return };
        if let Some(((node, request), kernel)) = self.awake(via, Event::TableRequest, TableRequest { via, ..request })
            // These clients pass no listener, so they leave out what it would hold.
            && !(node.holds_writes() && request.what.is_write())
            && let Some((caller, request)) = kernel.table_request(request)
        {
            node.begin_table_request(TableCaller::Client(caller), request, None, kernel);
        }
    }

    pub(super) fn table_retry(&mut self, attempt: u64) {
        // The attempt's number picks the node, so a retry needs no random number.
        let Some(via) = self.serving_from((attempt % 251) as u8 % self.kernel.shape.nodes()) else { return };
        if let Some(((node, attempt), kernel)) = self.awake(via, Event::TableRetry, attempt)
            && let Some((caller, request)) = kernel.table_retry(attempt)
        {
            node.begin_table_request(TableCaller::Client(caller), request, None, kernel);
        }
    }

    /// Reads each item for the checkers, and writes to each partition. In a settled cluster all of that must succeed.
    pub fn last_table_requests(&mut self, must_succeed: bool) -> Option<Violation> {
        let shape = self.kernel.shape.clone();
        let items = shape.plan.table.as_ref()?.items;
        let via = self.kernel.newest().walk(Partition(0))[0];
        for item in 0..items + shape.plan.cluster.partitions as u16 {
            let what = if item < items { RequestKind::Get } else { RequestKind::Add };
            self.table_request(TableRequest { at_ms: 0, item, what, via, must_succeed });
        }
        for _ in 0..=DEADLINE_US / STEP_US {
            self.run_until(self.kernel.now + STEP_US);
            if self.hosts.iter().filter_map(|host| host.node.as_ref()).all(|node| node.requests_in_flight() == 0) {
                return None;
            }
        }
        Some(Violation::new("settle", None, "a request to the table is open after its deadline".into()))
    }

    /// The numbers in all items that running nodes have set aside.
    pub fn quarantine(&self) -> Vec<i64> {
        self.hosts.iter().filter_map(|host| host.node.as_ref()).flat_map(|node| node.quarantine()).collect()
    }

    /// The first partition whose replicas have different items, or that has items at another node.
    pub(super) fn table_difference(&self) -> Option<Violation> {
        self.kernel.shape.plan.table.as_ref()?;
        let newest = self.kernel.newest();
        let what = newest.ring().partitions().iter().find_map(|partition| {
            // The storage keys of tables begin with the partition's number and this bit.
            let prefix = &(partition.0 | TABLE_PARTITIONS_MAX as u16).to_be_bytes();
            let stored = |node: u8, space| {
                let limit = usize::MAX;
                let bytes_max = usize::MAX;
                let scan = Scan { space, prefix, after: None, until: None, limit, bytes_max };
                self.hosts[usize::from(node)].disk.scan(scan).expect("a simulated disk can be read").entries
            };
            let items = |node: u8| stored(node, Space::Data);
            let replicas = newest.replicas(partition);
            let number = partition.0;
            if let Some(other) = replicas.iter().find(|replica| items(**replica) != items(replicas[0])) {
                return Some(format!("node-{} and node-{other} have different items in p{number}", replicas[0]));
            }
            // Followers change these without a look at their own records.
            let tree = Partition(u16::from_be_bytes(*prefix));
            let derived = |node: u8| {
                let root = self.hosts[usize::from(node)].node.as_ref().map(|node| node.root_of(tree));
                (root, stored(node, Space::Indexes))
            };
            if let Some(other) = replicas.iter().find(|replica| derived(**replica) != derived(replicas[0])) {
                return Some(format!(
                    "node-{} and node-{other} have other leaves or indexes in p{number}",
                    replicas[0]
                ));
            }
            let mut others =
                (0..self.kernel.shape.nodes()).filter(|node| !replicas.contains(node) && !self.is_away(*node));
            let stray = others.find(|node| !items(*node).is_empty())?;
            Some(format!("node-{stray} is no home of p{number}, and keeps items of it"))
        });
        what.map(|what| Violation::new("convergence", None, what))
    }
}
