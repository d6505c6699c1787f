//! Observations of background work.

use std::collections::BTreeMap;

use dynamo_maintenance::MaintenanceResponse;
use dynamo_ring::NodeId;
use dynamo_transfer::{Record, Stored, SyncResponseBody};

/// Observations of background work.
#[derive(Default)]
pub struct Watch {
    /// When a node gave another one records, how many bytes, and whether it had sealed them.
    pub given: Vec<(u64, NodeId, u64, bool)>,
    /// Which node deleted records of which partition, and whether any were left there.
    pub forgotten: Vec<(NodeId, u16, bool)>,
    /// The most comparisons that a node began in one step.
    pub begun_at_once: BTreeMap<NodeId, usize>,
}

impl Watch {
    pub(super) fn answered(&mut self, now: u64, node: NodeId, response: &MaintenanceResponse) {
        let MaintenanceResponse::Compare(compared) = response else { return };
        let bytes: u64 = match &compared.body {
            SyncResponseBody::Fetched(found) => found.iter().map(Stored::set_bytes).sum(),
            SyncResponseBody::Page(page) => page.records.iter().map(Record::bytes).sum(),
            SyncResponseBody::Tree(_) | SyncResponseBody::Pushed { .. } | SyncResponseBody::Refused(_) => return,
        };
        self.given.push((now, node, bytes, compared.sealed));
    }
}
