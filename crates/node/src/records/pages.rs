//! Coordinates one page of a scan: drives a [`BucketScan`] with the peers, or a [`TableScan`] with the tables.

use std::time::Duration;

use dynamo_admission::Direction;
use dynamo_bucket_requests::{Refused, memory::when_sent};
use dynamo_item::TableId;
use dynamo_ring::NodeId;
use dynamo_scan::{BucketScan, Limits, NodeScanRequest, NodeScanResponse, Step, TableScan};
use dynamo_wire::v1::{Coverage, Dataset, ErrorCode, ScanRequest, ScanResponse, dataset::Kind};
use futures_util::future::join_all;
use tokio::time::{Instant, timeout};

use super::{NodeRecords, datasets::unknown_kind, overloaded};
use crate::{
    front::Permit,
    net::budget::Reservation,
    requests::{NodeHost, table_refusal},
};

/// How long a page waits for one of the node's permits for pages, and for memory.
const QUEUE_TIME: Duration = Duration::from_secs(30);
/// The memory of an ordinary page, with its encoded copy.
const PAGE_BYTES: usize = 3 << 20;

/// A page has met large records, and needs this much memory. It is not free now.
struct Outgrown(usize);

impl NodeRecords {
    /// Reads one page, once the background rate allows it.
    pub async fn page(&self, permit: &Permit, request: ScanRequest) -> Result<ScanResponse, Refused> {
        permit.note_bulk(&Vec::from_iter(request.datasets.iter().map(Dataset::name)).join(","));
        let page = self.throttled_page(request).await;
        let count = if page.is_ok() { &self.metrics.pages } else { &self.metrics.pages_failed };
        count.increment(1);
        page
    }

    async fn throttled_page(&self, request: ScanRequest) -> Result<ScanResponse, Refused> {
        self.check_serving()?;
        let table = self.find_table(&request).await?;

        let arrived = Instant::now();
        let _throttle = self.node.scans.wait_for_allowance(|| self.check_serving()).await?;
        self.metrics.delay.record(arrived.elapsed());
        let _page_permit = timeout(QUEUE_TIME, self.pages.acquire()).await.map_err(|_| overloaded())?;

        // A page that outgrows its memory gives it back, waits for more, and begins again.
        let mut bytes = PAGE_BYTES;
        loop {
            let timeout = QUEUE_TIME.saturating_sub(arrived.elapsed());
            let memory = self.node.memory.wait_for_request(bytes, timeout).await?;
            if let Some(table) = table {
                return self.page_of_table(request, table).await;
            }
            match self.page_of_buckets(request.clone(), memory, bytes).await? {
                Ok(page) => return Ok(page),
                Err(Outgrown(needed)) => bytes = needed,
            }
        }
    }

    /// Looks up the request's datasets. Returns the first table among them.
    async fn find_table(&self, request: &ScanRequest) -> Result<Option<TableId>, Refused> {
        let best_effort = request.coverage() == Coverage::BestEffort;
        for dataset in &request.datasets {
            match dataset.kind.as_ref().ok_or_else(unknown_kind)? {
                Kind::Bucket(bucket) => {
                    let bucket = self.find_bucket(&bucket.name).await?;
                    if bucket.table {
                        return Ok(Some(TableId::of_bucket(bucket.stored_name())));
                    }
                }
                Kind::DynamodbTable(table) => {
                    return match self.open_table(table, Direction::Read).await {
                        // The items may be readable although the catalog is not.
                        Err(refused) if !best_effort || refused.code != ErrorCode::NotEnoughReplicas => Err(refused),
                        _ => Ok(Some(TableId(table.id))),
                    };
                }
            }
        }
        Ok(None)
    }

    /// `memory` has `reserved_bytes`.
    async fn page_of_buckets(
        &self,
        request: ScanRequest,
        mut memory: Reservation,
        mut reserved_bytes: usize,
    ) -> Result<Result<ScanResponse, Outgrown>, Refused> {
        let mut scan = BucketScan::new(request, Limits::default(), &NodeHost::new(&self.node))?;
        let mut responses = Vec::new();
        let mut received_bytes = 0;
        loop {
            let step = scan.step(responses, &mut self.surveys.lock(), &NodeHost::new(&self.node));
            responses = match step {
                Step::Request(requests) => {
                    join_all(requests.into_iter().map(|(to, request)| self.request_from(to, request))).await
                }
                Step::Done(page) => {
                    self.count_read(scan.bytes_read());
                    return page.map(Ok);
                }
            };

            received_bytes +=
                responses.iter().flat_map(|(_, response)| response).map(NodeScanResponse::bytes).sum::<usize>();
            let needed = when_sent(received_bytes, 1);
            if needed > reserved_bytes {
                // First, so that the larger reservation can have this memory too.
                drop(memory);
                let Some(more) = self.node.memory.for_request(needed) else { return Ok(Err(Outgrown(needed))) };
                memory = more;
                reserved_bytes = needed;
            }
        }
    }

    /// Gets the response of a peer, or of this node's own store. `None` if the peer does not answer.
    pub(super) async fn request_from(
        &self,
        to: NodeId,
        request: NodeScanRequest,
    ) -> (NodeId, Option<NodeScanResponse>) {
        if to == self.node.cluster.me {
            let (response, _reader_permit) = self.serve_locally(request).await;
            return (to, Some(response));
        }
        (to, self.peers.ask(to, request).await)
    }

    async fn page_of_table(&self, request: ScanRequest, table: TableId) -> Result<ScanResponse, Refused> {
        let mut scan = TableScan::new(request, table, Limits::default(), &NodeHost::new(&self.node))?;
        loop {
            let result = self.dynamodb.request_in_background(scan.request()).await;
            if let Some(page) = scan.on_result(result) {
                self.count_read(scan.bytes_read());
                return page.map_err(table_refusal);
            }
        }
    }

    fn count_read(&self, bytes: usize) {
        self.node.scans.charge(bytes);
        self.metrics.read_bytes.increment(bytes as u64);
    }
}
