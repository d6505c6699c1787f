//! Lists the keys of a bucket: one message for each page, one partition after the other. The node reads the next page
//! only when the connection has room for it.
//!
//! A listing's cursor is the number of a partition in two bytes, and then a scan's cursor in that partition.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use dynamo_admission::{Intent, Kind, Right, Scope};
use dynamo_bucket_requests::Refused;
use dynamo_wire::v1::{Bucket, ErrorCode, ListKeysRequest, ListKeysResponse, ScanRequest, ScanResponse};
use futures_util::{Stream, stream};
use tokio::task::JoinSet;

use super::{NodeRecords, invalid};
use crate::front::{self, Permit};

/// A listing that is under way.
pub struct Listing {
    records: Arc<NodeRecords>,
    /// Asks for the next page.
    request: ScanRequest,
    partitions: u32,
    permit: Permit,
}

impl Listing {
    pub fn new(records: Arc<NodeRecords>, permit: Permit, request: ListKeysRequest) -> Result<Self, Refused> {
        let ListKeysRequest { bucket, prefix, mut cursor } = request;
        let intent = Intent::new("list", Kind::Bulk, front::bucket_or_default(&bucket)).needing_for_bucket(Right::List);
        front::check(&records.node, permit.principal(), &intent)?;
        let partitions = records.node.cluster.view().ring().partitions().get();
        // This takes the partition's number off the cursor. The rest is the scan's.
        let partition = if cursor.is_empty() { Some(0) } else { cursor.try_get_u16().ok().map(u32::from) };
        let Some(partition) = partition.filter(|partition| *partition < partitions) else {
            return Err(invalid("the cursor is damaged, or belongs to another cluster", "begin again without one"));
        };
        let request = ScanRequest {
            scan: rand::random(),
            datasets: vec![Bucket { name: bucket, ..Bucket::default() }.into()],
            partition,
            after: cursor,
            prefix,
            without_values: true,
            ..ScanRequest::default()
        };
        Ok(Self { records, request, partitions, permit })
    }

    pub fn into_stream(self) -> impl Stream<Item = Result<ListKeysResponse, Refused>> + Send {
        stream::try_unfold(self, |mut listing| async move {
            if listing.has_ended() {
                return Ok(None);
            }
            let keys = listing.next().await?;
            Ok(Some((keys, listing)))
        })
    }

    fn has_ended(&self) -> bool {
        self.request.partition == self.partitions
    }

    /// Reads the page in a task. The stream is not polled while its client pauses, and a page that stood still would
    /// keep its permits from all other scans.
    async fn page(&self) -> Result<ScanResponse, Refused> {
        let records = self.records.clone();
        let permit = self.permit.clone();
        let request = self.request.clone();
        let mut task = JoinSet::new();
        task.spawn(async move { records.page(&permit, request).await });
        task.join_next().await.and_then(Result::ok).unwrap_or_else(|| Err(Refused::lost()))
    }

    async fn next(&mut self) -> Result<ListKeysResponse, Refused> {
        assert!(self.request.partition < self.partitions, "a listing that has ended reads no page");
        let page = self.page().await?;

        // A listing may outlive its token.
        let mut principal = self.permit.principal().clone();
        self.records.node.front.renew(&mut principal);
        let bucket = front::bucket_or_default(self.request.datasets[0].name());
        if principal.caller.check(Right::List, Scope::Bucket, bucket).is_err() {
            // Not `NotAllowed`: a client that has a newer token by now goes on with that one.
            let why = "the token of this listing has ended: keys are missing; go on from the last cursor with a \
                       valid token";
            return Err(Refused::new(ErrorCode::NotReady, why));
        }

        if page.next.is_empty() {
            self.request.partition += 1;
        }
        self.request.after = page.next;
        let cursor = [&(self.request.partition as u16).to_be_bytes()[..], &self.request.after].concat();
        Ok(ListKeysResponse {
            keys: page.records.into_iter().map(|record| record.key).collect(),
            cursor: if self.has_ended() { Bytes::new() } else { cursor.into() },
            partitions_done: self.request.partition,
            partitions: self.partitions,
        })
    }
}
