//! Serves the calls for sets, maps and counters (`types.proto`).

use std::sync::Arc;

use dynamo_request::{ClientRequest, ClientResponse, Refused, buckets::BucketSettings};
use dynamo_wire::v1::{
    CreateBucketRequest, CreateBucketResponse, ErrorCode, FetchRequest, FetchResponse, UpdateRequest, UpdateResponse,
    types_server::Types,
};
use tonic::{Request, Response, Status};

use super::admin::create_bucket;
use crate::{
    cluster::membership::Membership,
    local_node::LocalNode,
    requests::{self, reply::status},
};

/// Serves `dynamo.v1.Types`.
pub struct TypesService {
    pub node: Arc<LocalNode>,
    pub membership: Arc<Membership>,
}

#[tonic::async_trait]
impl Types for TypesService {
    async fn create(&self, request: Request<CreateBucketRequest>) -> Result<Response<CreateBucketResponse>, Status> {
        let Some(bucket) = request.into_inner().bucket.filter(|bucket| bucket.data_type().is_some()) else {
            let why = "the mode is neither set, map nor counter: nothing was created; call Admin.CreateBucket";
            return Err(status(Refused::new(ErrorCode::InvalidArgument, why)));
        };
        let settings = BucketSettings::from_wire(&bucket, self.node.cluster.view().ring().n()).map_err(status)?;
        create_bucket(&self.node, &self.membership, settings).await.map(Response::new).map_err(status)
    }

    async fn fetch(&self, request: Request<FetchRequest>) -> Result<Response<FetchResponse>, Status> {
        match requests::call(&self.node, ClientRequest::Fetch(request.into_inner())).await.map_err(status)? {
            ClientResponse::Fetched(fetched) => Ok(Response::new(fetched.into_response())),
            _ => unreachable!("a fetch is answered as a fetch"),
        }
    }

    async fn update(&self, request: Request<UpdateRequest>) -> Result<Response<UpdateResponse>, Status> {
        requests::call(&self.node, ClientRequest::Update(Box::new(request.into_inner()))).await.map_err(status)?;
        Ok(Response::new(UpdateResponse {}))
    }
}
