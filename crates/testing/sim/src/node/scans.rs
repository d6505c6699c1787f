//! Lends a node's ring, store and surveys to the machines of [`dynamo_scan`]. `world/backups` carries their messages.

use dynamo_bucket_requests::Notice;
use dynamo_ring::NodeId;
use dynamo_scan::{BucketScan, NodeScanRequest, NodeScanResponse, Reading, Served, Step};
use dynamo_store::{OpOutcome, StoreError};

use super::{Node, SimHost};
use crate::world::Kernel;

impl Node {
    pub fn step_scan(
        &mut self,
        scan: &mut BucketScan,
        responses: Vec<(NodeId, Option<NodeScanResponse>)>,
        kernel: &mut Kernel,
    ) -> Step {
        let mut surveys = std::mem::take(&mut self.surveys);
        let step = scan.step(responses, &mut surveys, &SimHost::new(self, kernel));
        self.surveys = surveys;
        step
    }

    pub fn serve_scan(&mut self, request: NodeScanRequest, kernel: &mut Kernel) -> Served {
        let host = SimHost::new(self, kernel);
        dynamo_scan::serve(request, &host, host.core())
    }

    pub fn finish_scan(
        &mut self,
        reading: Reading,
        result: Result<OpOutcome, StoreError>,
        kernel: &mut Kernel,
    ) -> NodeScanResponse {
        let host = SimHost::new(self, kernel);
        let (response, damaged) = reading.finish(result, &host, host.core());
        damaged.into_iter().for_each(|record| self.on_notice(Notice::Damaged(record), kernel));
        response
    }
}
