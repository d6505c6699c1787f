//! The known-bad variants of a scan of buckets. Each falsifies answers, so that the real coordinator acts as if it
//! lacked a rule. Without a variant, nothing here changes anything.

use std::collections::BTreeMap;

use dynamo_scan::{Found, NodeScanRequest, NodeScanResponse, Range, ScanRequestKind, Served};
use dynamo_version::SiblingSet;

use crate::{
    known_bad::{BadBackup, KnownBad},
    world::World,
};

/// In the variant that reads the replicas first, the holders are read this much later.
const HOLDERS_LATER_US: u64 = 500_000;

pub(super) struct Tamper {
    variant: Option<BadBackup>,
    wanted: ScanRequestKind,
    /// What the nodes had as replicas before the holders were read.
    early: BTreeMap<u8, NodeScanResponse>,
}

impl Tamper {
    pub fn new(known_bad: Option<KnownBad>) -> Self {
        let variant = if let Some(KnownBad::Backup(variant)) = known_bad { Some(variant) } else { None };
        Self { variant, wanted: ScanRequestKind::Survey, early: BTreeMap::new() }
    }

    /// Sees the request of a step. Returns by how much it is delayed.
    pub fn before(&mut self, request: &NodeScanRequest, world: &mut World) -> u64 {
        let Some(variant) = self.variant else { return 0 };
        self.wanted = request.wanted.clone();
        let (BadBackup::ReplicasFirst, ScanRequestKind::Held(range)) = (variant, &request.wanted) else { return 0 };
        let peer_request =
            NodeScanRequest { wanted: ScanRequestKind::States(Range { bytes: u32::MAX, ..range.clone() }), ..*request };
        for node in world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
            if let Served::Read(read, reading) = node.serve_scan(peer_request.clone(), &mut world.kernel) {
                let result = node.read_now(&read);
                self.early.insert(node.me, node.finish_scan(reading, result, &mut world.kernel));
            }
        }
        HOLDERS_LATER_US
    }

    /// Falsifies a node's response.
    pub fn answer(&mut self, from: u8, response: Option<NodeScanResponse>) -> Option<NodeScanResponse> {
        let Some(variant) = self.variant else { return response };
        Some(match (variant, &self.wanted, response) {
            (BadBackup::OneReplica, ScanRequestKind::Digests { .. }, _) => NodeScanResponse::Same,
            (BadBackup::HintsIgnored, ScanRequestKind::Survey, Some(_)) => NodeScanResponse::Holds(Vec::new()),
            (BadBackup::ReplicasFirst, ScanRequestKind::States(_) | ScanRequestKind::Digests { .. }, Some(late)) => {
                self.early.remove(&from).unwrap_or(late)
            }
            (BadBackup::IncompleteCounted, _, Some(NodeScanResponse::Found(found))) => {
                NodeScanResponse::Found(Found { complete: true, ..found })
            }
            (BadBackup::TombstonesIgnored, _, Some(NodeScanResponse::Found(mut found))) => {
                found.entries.retain(|entry| !SiblingSet::decode(entry.set.clone()).is_ok_and(|set| set.is_deleted()));
                NodeScanResponse::Found(found)
            }
            (_, _, response) => response?,
        })
    }
}
