//! Lends a node's ring, store and surveys to the machines of [`dynamo_scan`]. `world/backups` carries their messages.

use dynamo_bucket_requests::Notice;
use dynamo_ring::NodeId;
use dynamo_scan::{BucketScan, NodeScanRequest, NodeScanResponse, PendingPage, Served, Step};
use dynamo_store::{OpOutcome, StoreError};

use super::{Node, SimHost};
use crate::world::Kernel;

impl Node {
    /// Gives the responses of the last step to a scan that this node coordinates.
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

    /// Takes a coordinator's request. The result is a response, or a read that the caller has to make.
    pub fn serve_scan(&mut self, request: NodeScanRequest, kernel: &mut Kernel) -> Served {
        let host = SimHost::new(self, kernel);
        dynamo_scan::serve(request, &host, host.core())
    }

    /// Turns the result of that read into the response, and reports damaged records to maintenance.
    pub fn finish_scan(
        &mut self,
        reading: PendingPage,
        result: Result<OpOutcome, StoreError>,
        kernel: &mut Kernel,
    ) -> NodeScanResponse {
        let host = SimHost::new(self, kernel);
        let (response, damaged) = reading.finish(result, &host, host.core());
        for record in damaged {
            self.on_notice(Notice::Damaged(record), kernel);
        }
        response
    }
}
