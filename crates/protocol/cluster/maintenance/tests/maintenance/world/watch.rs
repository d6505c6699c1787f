//! Observations of background work.

use std::collections::BTreeMap;

use dynamo_maintenance::MaintenanceResponse;
use dynamo_ring::NodeId;
use dynamo_transfer::{Record, Stored, SyncResponseBody};

/// Observations of background work.
#[derive(Default)]
pub struct Watch {
    pub given: Vec<Transfer>,
    pub forgotten: Vec<Deletion>,
    /// The most comparisons that a node began in one step.
    pub begun_at_once: BTreeMap<NodeId, usize>,
}

/// A node has given records to another one.
pub struct Transfer {
    pub at_us: u64,
    pub from: NodeId,
    pub bytes: u64,
    pub was_sealed: bool,
}

/// A node has deleted records of a partition.
#[derive(Debug)]
pub struct Deletion {
    pub node: NodeId,
    pub partition: u16,
    pub are_records_left: bool,
}

impl Watch {
    pub(super) fn answered(&mut self, now: u64, node: NodeId, response: &MaintenanceResponse) {
        let MaintenanceResponse::Compare(compared) = response else { return };
        let bytes: u64 = match &compared.body {
            SyncResponseBody::Fetched(found) => found.iter().map(Stored::set_bytes).sum(),
            SyncResponseBody::Page(page) => page.records.iter().map(Record::bytes).sum(),
            SyncResponseBody::Tree(_) | SyncResponseBody::Pushed { .. } | SyncResponseBody::Refused(_) => return,
        };
        self.given.push(Transfer { at_us: now, from: node, bytes, was_sealed: compared.sealed });
    }
}
