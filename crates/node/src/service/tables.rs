//! Serves the calls that only buckets of the mode `table` have (`tables.proto`).

use std::sync::Arc;

use dynamo_request::{Refused, buckets::BucketSettings};
use dynamo_wire::v1::{CreateBucketResponse, CreateTableRequest, WriteRequest, WriteResponse, tables_server::Tables};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::admin::create_bucket;
use crate::{
    cluster::membership::Membership,
    local_node::LocalNode,
    requests::{self, reply::status},
};

/// Serves `dynamo.v1.Tables`.
pub struct TablesService {
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
}

impl TablesService {
    /// The service in front of `node`.
    pub fn new(node: Arc<LocalNode>, membership: Arc<Membership>) -> Self {
        Self { node, membership }
    }
}

#[tonic::async_trait]
impl Tables for TablesService {
    async fn create(&self, request: Request<CreateTableRequest>) -> Result<Response<CreateBucketResponse>, Status> {
        let settings = BucketSettings::table(&request.into_inner().name).map_err(status)?;
        create_bucket(&self.node, &self.membership, settings).await.map(Response::new).map_err(status)
    }

    async fn write(&self, request: Request<WriteRequest>) -> Result<Response<WriteResponse>, Status> {
        let (caller, answer) = oneshot::channel();
        requests::begin_write(&self.node, request.into_inner(), |answer| drop(caller.send(answer)));
        answer.await.unwrap_or_else(|_| Err(Refused::lost())).map(Response::new).map_err(status)
    }
}
