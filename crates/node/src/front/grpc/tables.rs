//! Serves the calls that only buckets of the mode `table` have (`tables.proto`).

use dynamo_bucket_requests::buckets::BucketSettings;
use dynamo_wire::v1::{CreateBucketResponse, CreateTableRequest, WriteRequest, WriteResponse, tables_server::Tables};
use tonic::{Request, Response, Status};

use super::{admitted, identified};
use crate::{
    cluster::bucket_creation::create_bucket,
    front,
    requests::{self, reply::status},
    service::NodeService,
};

#[tonic::async_trait]
impl Tables for NodeService {
    async fn create(&self, request: Request<CreateTableRequest>) -> Result<Response<CreateBucketResponse>, Status> {
        let (permit, CreateTableRequest { name }) = admitted(request);
        let settings = BucketSettings::table(&name).map_err(status)?;
        create_bucket(&self.node, &self.membership, &permit, settings).await.map(Response::new).map_err(status)
    }

    async fn write(&self, request: Request<WriteRequest>) -> Result<Response<WriteResponse>, Status> {
        let (principal, write) = identified(request);
        let permit = front::admit(&self.node, &principal, front::intent_of_write(&write)).await;
        let call_permit = permit.map_err(|refusal| status(requests::count_refusal(&self.node, refusal.into())))?;
        requests::write(&self.node, call_permit, write).await.map(Response::new).map_err(status)
    }
}
