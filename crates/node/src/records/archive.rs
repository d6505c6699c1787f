//! Answers the archiver's calls.

use bytes::Bytes;
use dynamo_bucket_requests::Refused;
use dynamo_dynamodb_server::recovery;
use dynamo_item::{TableId, codec::Codec};
use dynamo_table_layer::archive::{Collect, collect, count};
use dynamo_wire::v1::{ArchiveRequest, ArchiveResponse, archive_request::Call};

use super::{NodeRecords, datasets::api_refusal, invalid};
use crate::front::Permit;

impl NodeRecords {
    /// The archiver does not yield to clients, because their writes make its work. Nor does it count as one.
    pub(super) async fn archive(&self, permit: &Permit, request: ArchiveRequest) -> Result<ArchiveResponse, Refused> {
        self.check_serving()?;
        let database = self.dynamodb.database();
        let backend = &self.dynamodb.background();
        let unknown = || invalid("this node does not know the archiver's call", "use the same release for both");

        // Only the response to a collection reports the clock.
        let mut clock = Bytes::new();
        let answer = match request.call.ok_or_else(unknown)? {
            Call::Collect(body) => {
                let call = Collect::decode(body).ok_or_else(unknown)?;
                let collected = collect(backend, call, request.archived_us).await;
                let (collected, clock_report) = collected.map_err(|error| api_refusal(error.into()))?;
                clock = clock_report.encode();
                collected.encode()
            }
            Call::Count(table) if TableId(table).is_dynamodb() => {
                count(backend, TableId(table)).await.map_err(|error| api_refusal(error.into()))?.encode()
            }
            Call::Count(_) => return Err(unknown()),
            Call::Report(body) => {
                let report = serde_json::from_slice(&body).map_err(|_| unknown())?;
                let orders = recovery::report(database, backend, report).await.map_err(api_refusal)?;
                serde_json::to_vec(&orders).expect("orders are JSON").into()
            }
            Call::Release(location) => {
                permit.note_change("release the archive".to_owned());
                recovery::release(database, backend, &location).await.map_err(api_refusal)?;
                Bytes::new()
            }
        };
        Ok(ArchiveResponse { answer, clock })
    }
}
