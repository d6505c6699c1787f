//! The service for clients: unary calls, batches, and the description of the ring (§4.1, 6.4).
//!
//! It decides nothing. Each request gets its own permit, also in a batch, and goes to [`requests::call`].

use std::sync::Arc;

use dynamo_bucket_requests::{ClientRequest, ClientResponse, ClientResult, Refused};
use dynamo_wire::v1::{
    BatchGetRequest, BatchGetResponse, BatchPutRequest, BatchPutResponse, DeleteRequest, DeleteResponse,
    DescribeRingRequest, DescribeRingResponse, ErrorCode, GetRequest, GetResponse, PutRequest, PutResponse,
    batch_get_response, batch_put_response, kv_server::Kv,
};
use tonic::{Request, Response, Status};

use super::{admin::describe_ring, identified};
use crate::{
    front::{self, Principal},
    requests,
    requests::reply::{failure, status},
    service::NodeService,
};

impl NodeService {
    async fn call<T>(&self, request: Request<T>, wrap: fn(T) -> ClientRequest) -> ClientResult {
        let (principal, message) = identified(request);
        front::call(&self.node, &principal, wrap(message)).await
    }

    async fn get_in_batch(&self, principal: &Arc<Principal>, get: GetRequest) -> ClientResult {
        let request = ClientRequest::Get(get);
        let permit = front::admit_request(&self.node, principal, &request).await?;
        requests::call_in_batch(&self.node, permit, request).await
    }

    fn check_batch_size(&self, items: usize) -> Result<(), Status> {
        let limit = self.node.limits.batch_items;
        if items <= limit {
            return Ok(());
        }
        Err(status(Refused::new(
            ErrorCode::InvalidArgument,
            format!("a batch of {items} items is over the limit of {limit}: nothing was done; send several batches"),
        )))
    }
}

fn written(response: ClientResult) -> Result<PutResponse, Refused> {
    match response? {
        ClientResponse::Written { context, siblings } => Ok(PutResponse { context, siblings }),
        _ => unreachable!("a write is answered as a write"),
    }
}

fn found(response: ClientResult) -> Result<GetResponse, Refused> {
    match response? {
        ClientResponse::Get(get) => Ok(get),
        _ => unreachable!("a get is answered as a get"),
    }
}

#[tonic::async_trait]
impl Kv for NodeService {
    async fn get(&self, request: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        found(self.call(request, ClientRequest::Get).await).map(Response::new).map_err(status)
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        written(self.call(request, ClientRequest::Put).await).map(Response::new).map_err(status)
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> Result<Response<DeleteResponse>, Status> {
        let written = written(self.call(request, ClientRequest::Delete).await).map_err(status)?;
        Ok(Response::new(DeleteResponse { context: written.context }))
    }

    async fn batch_get(&self, request: Request<BatchGetRequest>) -> Result<Response<BatchGetResponse>, Status> {
        use batch_get_response::{Result as Item, result::Result as Outcome};
        let (principal, BatchGetRequest { gets }) = identified(request);
        self.check_batch_size(gets.len())?;
        let responses = gets.into_iter().map(|get| self.get_in_batch(&principal, get));
        let results = futures_util::future::join_all(responses).await.into_iter().map(|response| Item {
            result: Some(match found(response) {
                Ok(response) => Outcome::Found(response),
                Err(refused) => Outcome::Failure(failure(refused)),
            }),
        });
        Ok(Response::new(BatchGetResponse { results: results.collect() }))
    }

    async fn batch_put(&self, request: Request<BatchPutRequest>) -> Result<Response<BatchPutResponse>, Status> {
        use batch_put_response::{Result as Item, result::Result as Outcome};
        let (principal, BatchPutRequest { puts }) = identified(request);
        self.check_batch_size(puts.len())?;
        let responses = puts.into_iter().map(|put| front::call(&self.node, &principal, ClientRequest::Put(put)));
        let results = futures_util::future::join_all(responses).await.into_iter().map(|response| Item {
            result: Some(match written(response) {
                Ok(response) => Outcome::Written(response),
                Err(refused) => Outcome::Failure(failure(refused)),
            }),
        });
        Ok(Response::new(BatchPutResponse { results: results.collect() }))
    }

    async fn describe_ring(&self, _: Request<DescribeRingRequest>) -> Result<Response<DescribeRingResponse>, Status> {
        Ok(Response::new(describe_ring(&self.node, &self.membership)))
    }
}
