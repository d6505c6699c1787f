//! Serves the calls for sets, maps and counters (`types.proto`).

use dynamo_bucket_requests::{ClientRequest, ClientResponse, Refused, buckets::BucketSettings};
use dynamo_wire::v1::{
    CreateBucketRequest, CreateBucketResponse, ErrorCode, FetchRequest, FetchResponse, UpdateRequest, UpdateResponse,
    types_server::Types,
};
use tonic::{Request, Response, Status};

use super::{admitted, identified};
use crate::{cluster::bucket_creation::create_bucket, front, requests::reply::status, service::NodeService};

#[tonic::async_trait]
impl Types for NodeService {
    async fn create(&self, request: Request<CreateBucketRequest>) -> Result<Response<CreateBucketResponse>, Status> {
        let (permit, CreateBucketRequest { bucket }) = admitted(request);
        let Some(bucket) = bucket.filter(|bucket| bucket.data_type().is_some()) else {
            let why = "the mode is neither set, map nor counter: nothing was created; call Admin.CreateBucket";
            return Err(status(Refused::new(ErrorCode::InvalidArgument, why)));
        };
        let settings = BucketSettings::from_wire(&bucket, self.node.cluster.view().ring().n()).map_err(status)?;
        create_bucket(&self.node, &self.membership, &permit, settings).await.map(Response::new).map_err(status)
    }

    async fn fetch(&self, request: Request<FetchRequest>) -> Result<Response<FetchResponse>, Status> {
        let (principal, fetch) = identified(request);
        match front::call(&self.node, &principal, ClientRequest::Fetch(fetch)).await.map_err(status)? {
            ClientResponse::Fetched(fetched) => Ok(Response::new(fetched.into_response())),
            _ => unreachable!("a fetch is answered as a fetch"),
        }
    }

    async fn update(&self, request: Request<UpdateRequest>) -> Result<Response<UpdateResponse>, Status> {
        let (principal, update) = identified(request);
        front::call(&self.node, &principal, ClientRequest::Update(Box::new(update))).await.map_err(status)?;
        Ok(Response::new(UpdateResponse {}))
    }
}
